// Holds a lock through vlock-session(1), and aborts the work if the lock is lost.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

const session = spawn("vlock", ["session", "--json"], { stdio: ["pipe", "pipe", "inherit"] });
const asked = new Map(), onLost = new Map();
let last = 0, gone = false;
createInterface({ input: session.stdout }).on("line", line => {
  const said = JSON.parse(line);
  if (said.id !== undefined) { asked.get(said.id)?.(said); asked.delete(said.id); }
  else if (said.event === "lost") onLost.get(said.handle)?.(said);
});
session.on("error", error => console.error(error.message));
session.stdin.on("error", () => {}); // the session has ended, and "close" follows
session.on("close", () => {
  gone = true;
  onLost.forEach(tell => tell({ event: "lost" }));
  asked.forEach(done => done({ status: 69 }));
});
const ask = (...words) => new Promise(done => {
  const id = String(++last), line = [id, ...words].join("\t") + "\n";
  if (/[\x00-\x1f]/.test(words.join("")) || Buffer.byteLength(line) > 4096)
    return done({ status: 64 });
  if (gone) return done({ status: 69 });
  asked.set(id, done);
  session.stdin.write(line);
});

const work = new AbortController(); // give work.signal to all that the lock protects
onLost.set("deploy", () => work.abort());
const got = await ask("acquire", "-w", "30s", "-t", "1m", "--", "deploy");
try {
  if (got.status === 0) console.log("deploying under fence", got.fence);
} finally {
  process.exitCode = got.status || (await ask("release", "--", "deploy")).status;
  session.stdin.end();
}
