// program.js - finds the program vlock for the job. It takes the first of these:
//
//   1. the file that the input `program` names;
//   2. bin/ beside this file. A wrong checksum there is an error, and never leads to a download;
//   3. the static program from the release of the action's own repository, if that repository is
//      known to be on the job's server.
//
// The program is put into a folder of RUNNER_TEMP, which the runner empties after the job. Later
// steps and post.js use it from there, so they need neither the network nor the workspace.
"use strict";

const { createHash } = require("node:crypto");
const {
    existsSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync,
} = require("node:fs");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { gunzipSync } = require("node:zlib");
const { digest, say } = require("./lib.js");

const MACHINES = { x64: "x86_64", arm64: "aarch64" };
const ADVICE = "use the tag of a release, or give the path of a vlock as the input 'program'";
const ATTEMPTS = 3, BACKOFF_MS = 1000, TIMEOUT_MS = 120000;
const TAR_BLOCK = 512;
const SOURCE = path.join(__dirname, "..", "..");

function sha256(bytes) {
    return createHash("sha256").update(bytes).digest("hex");
}

// Returns whether the text of a SHA256SUMS file has the checksum of `bytes` for `name`.
function isListed(sums, name, bytes) {
    return sums.toString().split("\n").includes(`${sha256(bytes)}  ${name}`);
}

// Returns the path of `vlock` in the folder for `source`. Unless an earlier step of the job has
// made that file, calls `make` with the path at which to write it.
async function install(source, make) {
    const file = path.join(process.env.RUNNER_TEMP, `vlock.${digest(source)}`, "vlock");
    const draft = `${file}.${process.pid}`;

    if (!existsSync(file)) {
        mkdirSync(path.dirname(file), { recursive: true });
        await make(draft);
        renameSync(draft, file);
    }
    return file;
}

function writeProgram(file, bytes) {
    writeFileSync(file, bytes, { mode: 0o755 });
}

// A copy, because a later checkout may remove the file, and an artifact has no executable bit.
function fromInput(given) {
    let bytes;

    try {
        bytes = readFileSync(given);
    } catch (error) {
        throw new Error(`the input 'program' is wrong: ${error.message}: give the path of vlock`);
    }
    return install(sha256(bytes), (draft) => writeProgram(draft, bytes));
}

// Returns the program in `folder`, or throws if it is not the one that was released.
function fromBin(folder) {
    const name = `linux-${process.arch}`;
    const file = path.join(folder, name), sums = path.join(folder, "SHA256SUMS");

    if (!existsSync(file) || !existsSync(sums))
        throw new Error(`'${file}' or its SHA256SUMS is missing: ${ADVICE}`);
    if (!isListed(readFileSync(sums), name, readFileSync(file)))
        throw new Error(`'${file}' was not run: SHA256SUMS has another checksum`);
    return file;
}

// Returns the text of a file in the source tree around the action, "" if it cannot be read.
function readSource(name) {
    try {
        return readFileSync(path.join(SOURCE, name), "utf8");
    } catch {
        return "";
    }
}

// GitHub's runner fetches an action from the job's server. Those of Gitea and Forgejo fetch it from
// any server, and no variable says from which. GITEA_TOKEN and the like do not identify them,
// because a job on GitHub may have those too.
function isGiteaOrForgejo() {
    return Object.keys(process.env).some((name) =>
        /^(GITEA|FORGEJO)_ACTIONS(_RUNNER_VERSION)?$/.test(name) && process.env[name]);
}

// Returns whether the runner has cloned the action from `url`. It gives the job either the clone,
// or (Forgejo) a work tree whose file .git names a folder that is called after the hash of the URL.
function isClonedFrom(url) {
    const [, origin = ""] = /^\[remote "origin"\][^[]*?^\s*url = (\S+)/m
        .exec(readSource(".git/config")) ?? [];
    const normalize = (text) => text.replace(/\/\/[^/]*@/, "//").replace(/\.git$/, "");
    const hash = sha256(url);

    return normalize(origin) === normalize(url) ||
        readSource(".git").includes(`/${hash.slice(0, 2)}/${hash.slice(2)}/worktrees/`);
}

// Returns the URL of the release's folder, and the name of the tarball for this machine. The
// version comes from the source around the action, because its ref may be a branch or a commit.
function releaseOfAction() {
    const { GITHUB_SERVER_URL: server, GITHUB_ACTION_REPOSITORY: repository } = process.env;
    const [, version] = /^project\(vlock VERSION ([\d.]+)/m
        .exec(readSource("CMakeLists.txt")) ?? [];

    if (!server || !repository || !version)
        throw new Error(`'${path.join(__dirname, "bin")}' is missing: ${ADVICE}`);
    if (!MACHINES[process.arch])
        throw new Error(`no release has a program for ${process.arch}: build vlock, and give its ` +
                        "path as the input 'program'");
    const home = `${server.replace(/\/$/, "")}/${repository}`;

    if (isGiteaOrForgejo() && !isClonedFrom(home))
        throw new Error("the runner does not show that the action came from this server, where " +
                        `${repository} may belong to anybody, so nothing is downloaded: give the ` +
                        "path of a vlock as the input 'program'");
    const folder = new URL(`${home}/releases/download/v${version}/`);

    folder.username = folder.password = "";
    return { folder, name: `vlock-static-${version}-linux-${MACHINES[process.arch]}` };
}

// Returns the body of `url`. The request has no credentials, so no redirect can pass any on. Tries
// again after a broken connection or an error of the server.
async function download(url) {
    for (let attempt = 1; ; attempt++) {
        let reason, isFinal = attempt === ATTEMPTS;

        try {
            const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
            const body = Buffer.from(await response.arrayBuffer());

            if (response.ok)
                return body;
            reason = `HTTP status ${response.status}`;
            isFinal = isFinal || (response.status < 500 && response.status !== 429);
        } catch (error) {
            reason = error.cause?.message || error.message;
        }
        if (isFinal)
            throw new Error(`cannot download ${url}: ${reason}: ${ADVICE}`);
        await sleep(attempt * BACKOFF_MS);
    }
}

// Returns the file `name` of a tar archive, undefined if there is none. The image of a job may lack
// the program tar. A header has the name in its first 100 bytes, and the size in octal at byte 124.
function extract(tar, name) {
    const field = (from, length) => tar.toString("latin1", from, from + length).split("\0")[0];

    for (let at = 0; field(at, 100) !== "";) {
        const size = parseInt(field(at + 124, 12), 8), begin = at + TAR_BLOCK;

        if (!(size >= 0))
            break;
        if (field(at, 100) === name)
            return tar.subarray(begin, begin + size);
        at = begin + Math.ceil(size / TAR_BLOCK) * TAR_BLOCK;
    }
    return undefined;
}

function fromRelease() {
    const { folder, name } = releaseOfAction(), url = new URL(`${name}.tar.gz`, folder);

    return install(url, async (draft) => {
        const sums = await download(new URL("SHA256SUMS", folder)), tarball = await download(url);

        if (!isListed(sums, `${name}.tar.gz`, tarball))
            throw new Error(`${url} was not run: SHA256SUMS has another checksum: ${ADVICE}`);
        const bytes = extract(gunzipSync(tarball), `${name}/bin/vlock`);

        if (!bytes)
            throw new Error(`${url} has no ${name}/bin/vlock: ${ADVICE}`);
        writeProgram(draft, bytes);
        say(`downloaded ${url}`);
    });
}

// Returns { program, folder }: the file to run, and a folder for PATH that has it as `vlock`.
// `given` is the input `program`, or "".
async function findProgram(given) {
    const bin = path.join(__dirname, "bin");

    if (!given && existsSync(bin)) {
        const program = fromBin(bin);
        const link = await install(program, (draft) => symlinkSync(program, draft));

        return { program, folder: path.dirname(link) };
    }
    const program = await (given ? fromInput(given) : fromRelease());

    return { program, folder: path.dirname(program) };
}

module.exports = { findProgram, isGiteaOrForgejo };
