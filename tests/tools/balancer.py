#!/usr/bin/env python3
"""balancer.py DIR MS PORT...: a load balancer that passes each PORT of 127.0.0.3 on to that port of 127.0.0.1.

It adds MS to each round trip, and passes TLS through. DIR/ready says that it listens. DIR/log gets the port of each
connection. If DIR/close-PORT holds a number, that many further connections to PORT are closed after their first bytes,
as if the balancer had picked a dead backend."""
import asyncio
import pathlib
import sys

DIRECTORY, DELAY_S = pathlib.Path(sys.argv[1]), int(sys.argv[2]) / 2000


async def forward(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    later = asyncio.get_running_loop().call_later
    try:
        while data := await source.read(1 << 18):
            later(DELAY_S, target.write, data)
    except ConnectionError:
        pass
    later(DELAY_S, target.close)


def must_close(port: int) -> bool:
    order = DIRECTORY / f"close-{port}"
    count = int(order.read_text()) if order.exists() else 0
    if count:
        order.write_text(f"{count - 1}\n")
    return count > 0


async def serve(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    port = to_client.get_extra_info("sockname")[1]
    with open(DIRECTORY / "log", "a") as log:
        print(port, file=log)
    if must_close(port):
        await from_client.read(1 << 18)
        to_client.close()
        return
    from_server, to_server = await asyncio.open_connection("127.0.0.1", port)
    await asyncio.gather(forward(from_client, to_server), forward(from_server, to_client))


async def main() -> None:
    servers = [await asyncio.start_server(serve, "127.0.0.3", port) for port in sys.argv[3:]]
    (DIRECTORY / "ready").touch()
    await servers[0].serve_forever()


asyncio.run(main())
