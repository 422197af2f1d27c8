// flags.js - what the jobs of a run tell each other about one grant of the run's lock.
//
// A flag is a lock of its own, which expires with the grant. The host in its token is its value.
//
//   in-use  The job that acquired the grant still runs, or the fence has reached a later job. A
//           release without a usable fence then belongs to another part of the run, and must leave
//           the lock alone. Such a release sets the flag itself, so no job can begin meanwhile.
//   leg     A leg of a matrix has ended, and has left the grant to later jobs. GitHub starts those
//           only when all legs have ended, so another leg that waits for the grant waits in vain.
"use strict";

const { digest } = require("./lib.js");
const { acquireWith, look, releaseWith, survey } = require("./run.js");

const BUSY = 75;
const IN_USE = "in-use", LEG = "leg";
const ACQUIRING = "acquiring", CHECKED = "checked", RELEASING = "releasing";

// Returns what the functions below take as `flags`. `url` is that of the grant's attempt.
function flagsOf({ settings, name }, { url, fence }) {
    return { settings, id: digest(url, name, String(fence)) };
}

const nameOf = ({ id }, kind) => `vlock-${kind}-${id}`;
const tokenOf = ({ id }, value) => `vl1:${id}:0:1:${value}:github-actions`;

// Returns whether the flag was not set before, and is set now.
async function set(flags, kind, value, ttl) {
    const { status } = await acquireWith(flags.settings, nameOf(flags, kind), tokenOf(flags, value),
                                         "-q", `-E${BUSY}`, `--ttl=${ttl}`);

    return status === 0;
}

async function read(flags, kind) {
    return (await look(flags.settings, nameOf(flags, kind))).holders[0]?.host;
}

function clear(flags, kind, value) {
    return releaseWith(flags.settings, nameOf(flags, kind), tokenOf(flags, value));
}

async function remove(flags, kind) {
    const value = await read(flags, kind);

    if (value)
        await clear(flags, kind, value);
}

// Returns false if the grant is being released. After true, check that the grant is still held.
async function use(flags, value, ttl) {
    return await set(flags, IN_USE, value, ttl) || await read(flags, IN_USE) !== RELEASING;
}

// This job has acquired the grant. Returns use().
function beginFirstJob(flags, ttl) {
    return use(flags, ACQUIRING, ttl);
}

// The job that acquired the grant has ended. `leg` is the result of legOf(), or "".
async function endFirstJob(flags, leg, ttl) {
    if (leg)
        await set(flags, LEG, leg, ttl);
    await clear(flags, IN_USE, ACQUIRING);
}

// The fence of the grant has reached this job. Returns use().
function beginLaterJob(flags, ttl) {
    return use(flags, CHECKED, ttl);
}

// Returns whether a step without a usable fence may release the grant.
function beginRelease(flags) {
    return set(flags, IN_USE, RELEASING, "60s");
}

async function removeFlags(flags) {
    await Promise.all([remove(flags, IN_USE), remove(flags, LEG)]);
}

// Returns "JOB.VALUES" for a leg of a matrix, in digits that fit into a token.
function legOf(job, matrix) {
    return `${digest(job).slice(0, 8)}.${digest(matrix).slice(0, 8)}`;
}

// Returns whether this leg waits, and all holders are other legs of its job that have ended. A leg
// with the same values belongs to another call of a reusable workflow, which has its own release.
async function waitsForItself(lock) {
    const { queued, holders } = await survey(lock), [job] = lock.leg.split(".");

    for (const { host, fence } of holders) {
        const flags = flagsOf(lock, { url: lock.run.url, fence });
        const leg = host === "github-actions" ? await read(flags, LEG) : undefined;

        if (!leg?.startsWith(`${job}.`) || leg === lock.leg)
            return false;
    }
    return queued && holders.length > 0;
}

module.exports = {
    beginFirstJob, beginLaterJob, beginRelease, endFirstJob, flagsOf, legOf, removeFlags,
    waitsForItself,
};
