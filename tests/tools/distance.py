"""A TCP proxy that adds latency and jitter, in front of servers on loopback.

A server listens at Network.BACKEND_HOST. The proxy listens at 127.0.0.1 on the same port, so the addresses that nodes
and Sentinels announce lead through it. Each connection has its own random latency. It keeps the order of its bytes, and
delivers all data that was sent before a close."""
import asyncio
import collections
import random
import re
import socket
import threading

MAX_LATENCY = 0.15  # the most seconds that a connection adds to a round trip
MAX_JITTER = 0.03    # the most seconds of further random delay for each write, in each direction
LONGEST_TRIP = MAX_LATENCY + 2 * MAX_JITTER


class DelayedEndpoint(asyncio.Protocol):
    """One side of a proxied connection. `in_flight` queues (due time, bytes) for it, where None stands for a close."""

    def __init__(self, delay):
        self.delay, self.peer, self.transport = delay, None, None
        self.loop, self.in_flight = asyncio.get_running_loop(), collections.deque()

    def connection_made(self, transport):
        self.transport = transport
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.deliver()

    def data_received(self, data):
        self.peer.send(data)

    def connection_lost(self, _):
        self.peer.send(None)

    def send(self, data):
        self.in_flight.append((self.loop.time() + self.delay(), data))
        if len(self.in_flight) == 1 and self.transport:
            self.deliver()

    def deliver(self):
        while self.in_flight and self.in_flight[0][0] <= self.loop.time():
            data = self.in_flight.popleft()[1]
            if data is None:
                self.transport.close()
            elif not self.transport.is_closing():
                self.transport.write(data)
        if self.in_flight:
            self.loop.call_at(self.in_flight[0][0], self.deliver)


class Network:
    BACKEND_HOST = "127.0.0.2"

    def __init__(self, seed):
        self.rand, self.listeners, self.connect_tasks = random.Random(seed), {}, set()
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def listen(self, port):
        asyncio.run_coroutine_threadsafe(self._listen(port), self.loop).result()

    def refuse(self, port):
        """Refuses new connections until listen(). The port stays bound, so no other program takes it."""
        asyncio.run_coroutine_threadsafe(self._refuse(port), self.loop).result()

    async def _listen(self, port):
        if port not in self.listeners:
            self.listeners[port] = socket.create_server(("127.0.0.1", port))
            self.listeners[port].setblocking(False)
        self.listeners[port].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.listeners[port].listen(128)
        self.loop.add_reader(self.listeners[port], self._accept, port)

    async def _refuse(self, port):
        if self.loop.remove_reader(self.listeners[port]):
            # Clear SO_REUSEADDR: with it, another socket could bind this port while nobody listens.
            self.listeners[port].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)
            self.listeners[port].shutdown(socket.SHUT_RD)

    def _accept(self, port):
        try:
            client = self.listeners[port].accept()[0]
        except (BlockingIOError, ConnectionError):
            return
        task = self.loop.create_task(self._connect_to_server(client, port))
        self.connect_tasks.add(task)  # asyncio keeps only weak references to tasks
        task.add_done_callback(self.connect_tasks.discard)

    def _new_endpoints(self):
        latency = self.rand.choice([0, 1, 1]) * self.rand.uniform(0, MAX_LATENCY)
        jitter = self.rand.uniform(0, MAX_JITTER)
        return [DelayedEndpoint(lambda: latency / 2 + self.rand.uniform(0, jitter)) for _ in range(2)]

    async def _connect_to_server(self, client, port):
        client_side, server_side = self._new_endpoints()
        client_side.peer, server_side.peer = server_side, client_side
        try:
            await self.loop.create_connection(lambda: server_side, self.BACKEND_HOST, port)
        except OSError:
            client.close()  # the server is down: accept and then close, as a tunnel does
        else:
            await self.loop.connect_accepted_socket(lambda: client_side, client)


class RelayedEndpoint(DelayedEndpoint):
    """One side of a connection through a Relay. `replica` is the port of the replica at this side, if it is one."""

    def __init__(self, relay):
        super().__init__(lambda: relay.lags.get(self.replica, 0))
        self.relay, self.replica = relay, None

    def data_received(self, data):
        if greeting := re.search(rb"listening-port\r\n\$\d+\r\n(\d+)\r\n", data):
            self.replica = int(greeting[1])
        super().data_received(re.sub(rb"(last-ok-ping-reply\r\n)\$\d+\r\n(\d+)", self.age, data))

    def age(self, field):
        ms = int(field[2])
        text = b"%d" % (ms + self.relay.added_silence_ms if ms > 3000 else ms)
        return b"%s$%d\r\n%s" % (field[1], len(text), text)

    def connection_lost(self, _):
        if self.peer.replica:  # what a primary has not got to its replica dies with it
            self.peer.in_flight.clear()
        super().connection_lost(_)


class Relay(Network):
    """A Network without latency. `lags` has the seconds by which the replica with a port gets its primary's writes
    late. `added_silence_ms` is added where a Sentinel reports a server as silent, which saves waiting that long."""

    def __init__(self):
        super().__init__(seed=0)
        self.lags, self.added_silence_ms = {}, 0

    def _new_endpoints(self):
        return RelayedEndpoint(self), RelayedEndpoint(self)
