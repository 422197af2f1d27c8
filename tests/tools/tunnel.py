#!/usr/bin/env python3
"""tunnel.py PORT [COUNT]: forwards connections to PORT, and prints its own port.

After SIGUSR1 it closes all connections, and each new one that begins with HELLO, or only the first COUNT of these. This
imitates a tunnel whose server is down, and comes back just when the client retries without HELLO."""
import asyncio
import contextlib
import itertools
import signal
import sys

clients, server_is_down = [], asyncio.Event()
remaining_cuts = itertools.repeat(True, *map(int, sys.argv[2:]))


async def forward(source, target):
    with contextlib.suppress(ConnectionError), contextlib.closing(target):
        while data := await source.read(1 << 16):
            target.write(data)


async def serve(from_client, to_client):
    clients.append(to_client)
    first_request = await from_client.read(1 << 16)
    if server_is_down.is_set() and b"HELLO" in first_request and next(remaining_cuts, False):
        to_client.close()
        return
    await asyncio.sleep(0.5 * server_is_down.is_set())  # give the client time to pipeline more requests
    from_server, to_server = await asyncio.open_connection("127.0.0.1", sys.argv[1])
    to_server.write(first_request)
    await asyncio.gather(forward(from_client, to_server), forward(from_server, to_client))


async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, server_is_down.set)
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await server_is_down.wait()
    for client in clients:
        client.close()
    await server.serve_forever()


asyncio.run(main())
