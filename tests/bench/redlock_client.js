// redlock_client.js MODULES RETRY_MS URL...: wraps npm's redlock in the protocol of `vlock session`, for quorum.py.
// It answers "TAG acquire NAME" and "TAG release NAME" on stdin.
// With RETRY_MS 0 the library retries by itself, and keeps its partial locks. Otherwise each attempt that fails
// is undone, and the next follows about RETRY_MS later.
const [modules, retry, ...urls] = process.argv.slice(2);
const Redis = require(`${modules}/ioredis`);
const Redlock = require(`${modules}/redlock`).default;

const TTL_MS = 2000;
const servers = urls.map((url) => new Redis(url.replace(/^valkey/, "redis")));
const redlock = new Redlock(servers, { retryCount: Number(retry) ? 0 : -1 });
let lock;

async function acquire(name) {
  for (;;) {
    try {
      return await redlock.acquire([name], TTL_MS);
    } catch {
      await new Promise((go) => setTimeout(go, Number(retry) * (0.5 + Math.random())));
    }
  }
}

redlock.on("error", () => {});
require("readline").createInterface({ input: process.stdin })
  .on("line", async (line) => {
    const [tag, request, name] = line.split(" ");
    if (request === "acquire") {
      lock = await acquire(name);
    } else {
      await lock.release().catch(() => {});
    }
    process.stdout.write(`${tag} 0 done\n`);
  })
  .on("close", () => process.exit(0));
