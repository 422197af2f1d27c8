#!/usr/bin/env python3
"""tunnel.py PORT [COUNT]: passes connections on to that port, and prints its own port.

After SIGUSR1 it ends its connections, and closes each new one that begins with HELLO. A client sees the
same of a tunnel whose server is away, and comes back just when the client tries a greeting without HELLO.
With COUNT it closes only so many.
"""
import asyncio
import contextlib
import itertools
import signal
import sys

clients, away = [], asyncio.Event()
cuts = itertools.repeat(True, *map(int, sys.argv[2:]))


async def copy(source, target):
    with contextlib.suppress(ConnectionError), contextlib.closing(target):
        while data := await source.read(1 << 16):
            target.write(data)


async def serve(from_client, to_client):
    clients.append(to_client)
    first = await from_client.read(1 << 16)
    if away.is_set() and b"HELLO" in first and next(cuts, False):
        to_client.close()
        return
    await asyncio.sleep(0.5 * away.is_set())  # more requests are sent before the first is answered
    from_server, to_server = await asyncio.open_connection("127.0.0.1", sys.argv[1])
    to_server.write(first)
    await asyncio.gather(copy(from_client, to_server), copy(from_server, to_client))


async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, away.set)
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await away.wait()
    for client in clients:
        client.close()
    await server.serve_forever()


asyncio.run(main())
