"""Locks for the tasks of asyncio, through vlock-session(1)."""
import asyncio
import contextlib
import itertools
import json
import re


class Session:
    async def start(self, *options):
        self.process = await asyncio.create_subprocess_exec(
            "vlock", "session", "--json", *options, limit=1 << 20,
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE)
        self.ids, self.asked, self.tasks = itertools.count(1), {}, {}
        self.reader = asyncio.create_task(self.read())
        return self

    async def read(self):
        async for line in self.process.stdout:
            said = json.loads(line)
            if said.get("id") in self.asked:
                answer = self.asked.pop(said["id"])
                answer.cancelled() or answer.set_result(said)
            elif said.get("event") == "lost" and said["handle"] in self.tasks:
                self.tasks[said["handle"]].cancel("the lock was lost")
        for task in self.tasks.values():  # it died: no lock is ours any more
            task.cancel("the session is gone")
        for answer in self.asked.values():
            answer.cancel()

    async def ask(self, *words):
        if self.reader.done():
            raise ConnectionError("the session is gone")
        id, answer = str(next(self.ids)), asyncio.get_running_loop().create_future()
        words = [id, *map(str, words)]
        line = ("\t".join(words) + "\n").encode()
        if re.search(r"[\x00-\x1f]", "".join(words)) or len(line) > 4096:
            raise ValueError(f"bad request: {words}")
        self.asked[id] = answer
        self.process.stdin.write(line)
        try:
            return await asyncio.shield(answer)
        except asyncio.CancelledError:  # whatever has become of it: give it back
            self.process.stdin.write(f"c{id}\tcancel\t{id}\n".encode())
            raise

    @contextlib.asynccontextmanager
    async def lock(self, name, *options):
        handle = f"{name}#{next(self.ids)}"  # the tasks of one program compete, too
        self.tasks[handle] = asyncio.current_task()  # is cancelled if the lock is lost
        held = False
        try:
            got = await self.ask("acquire", "--as", handle, *options, "--", name)
            held = got["status"] == 0
            if not held:
                error = TimeoutError if got["word"] == "busy" else RuntimeError
                raise error(got.get("message", got["word"]))
            yield got["fence"]
        finally:
            del self.tasks[handle]
            if held and (await self.ask("release", "--", handle))["status"] == 79:
                raise RuntimeError(f"the lock {name} was lost")


async def main():
    session = await Session().start()
    async with session.lock("deploy", "-w", "30s") as fence:
        print("deploying under fence", fence)


asyncio.run(main())
