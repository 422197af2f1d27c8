// lib.js - what main.js and post.js share: the program vlock, its settings, and the job's log.
"use strict";

const { spawn } = require("node:child_process");
const { createHash } = require("node:crypto");
const { existsSync, readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");

// The variables that decide which store vlock asks, how it logs in, and which libraries it loads.
const SETTING = /^(VLOCK_|XDG_|HOME$|SSL_|OPENSSL_|LD_)/;

let program;

// The file beside the token file in which main.js leaves what post.js needs. It may hold a password.
function settingsFile(tokenFile) {
    return `${tokenFile}.settings`;
}

// The file beside the token file that holds the input `cacert`, if that is no path.
function caFile(tokenFile) {
    return `${tokenFile}.ca`;
}

// Returns the name of the lock that the token file is for, undefined if there is no file.
function nameIn(tokenFile) {
    return existsSync(tokenFile) ? /\nname=([^\n]*)/.exec(readFileSync(tokenFile, "utf8"))?.[1] :
        undefined;
}

// Returns 32 hexadecimal digits that stand for `values`.
function digest(...values) {
    return createHash("sha256").update(JSON.stringify(values)).digest("hex").slice(0, 32);
}

// Returns a digest of the token in the file, by which post.js recognizes the grant of main.js.
function grantIn(tokenFile) {
    return digest(/\ntoken=([^\n]*)/.exec(readFileSync(tokenFile, "utf8"))?.[1]);
}

// Returns `text` without anything that the runner would obey. The runner takes `##[...]` for a
// command wherever it stands in a line, and the note of a holder can be anybody's text.
function harmless(text) {
    return text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, "?").replaceAll("##[", "## [");
}

// The prefix also keeps `::`, another mark of a command, from the beginning of the line.
function say(text) {
    console.log(`vlock: ${harmless(text)}`);
}

function escapeData(text) {
    return text.replaceAll("%", "%25").replaceAll("\r", "%0D").replaceAll("\n", "%0A");
}

// Hides `secret` in the log of the job.
function mask(secret) {
    console.log(`::add-mask::${escapeData(secret)}`);
}

// Shows `text` on the page of the run. `level` is warning or error.
function annotate(level, title, text) {
    const property = escapeData(harmless(title)).replaceAll(":", "%3A").replaceAll(",", "%2C");

    console.log(`::${level} title=${property}::${escapeData(harmless(text))}`);
}

// Fails the step, and shows why.
function fail(title, text) {
    annotate("error", title, text);
    process.exitCode = 1;
}

// Sets the program that the functions below run. main.js finds it (program.js), and post.js takes
// the same.
function useProgram(file) {
    program = file;
}

// Returns the variables of this step whose names pass `test`.
function variables(test) {
    return Object.fromEntries(Object.entries(process.env).filter(([name]) => test(name)));
}

function settingsOfStep() {
    return variables((name) => SETTING.test(name));
}

// Returns the environment of vlock, with `settings` in place of those of this step. It carries the
// secrets, because every user of the machine can read the arguments of a process.
function environment(settings) {
    const env = variables((name) => !SETTING.test(name) && !name.startsWith("INPUT_"));

    // At the end of a job the runner kills each process that has this variable. The process that
    // keeps the lock must live longer if the lock could not be released by then.
    delete env.RUNNER_TRACKING_ID;
    return { ...env, ...settings };
}

function parse(line) {
    try {
        return JSON.parse(line);
    } catch {
        return { level: "note", message: line }; // the system's words, not those of vlock
    }
}

// Runs vlock, and shows its messages while it runs. Calls `started` with the process. Returns
// { status, output, error, superseded, removed }: the exit status, or the name of the signal that
// ended vlock; its standard output; its error message, which is left to the caller; whether a newer
// waiter took its place; and whether an operator removed it from the queue.
function vlock(settings, args, started = () => {}) {
    return new Promise((resolve, reject) => {
        const stdio = ["ignore", "pipe", "pipe"];
        const child = spawn(program, ["--json", ...args], { env: environment(settings), stdio });
        const result = { output: "", error: "", superseded: false };

        child.on("error", reject);
        child.on("close", (code, signal) => resolve({ ...result, status: code ?? signal }));
        child.stdout.setEncoding("utf8").on("data", (text) => result.output += text);
        createInterface({ input: child.stderr }).on("line", (line) => {
            const { level, name, message, superseded, removed } = parse(line);

            if (level === "error")
                Object.assign(result, { error: message, superseded, removed });
            else
                say(name ? `${name}: ${message}` : message);
        });
        if (child.pid)
            started(child);
    });
}

module.exports = {
    annotate, caFile, digest, environment, fail, grantIn, mask, nameIn, say, settingsFile,
    settingsOfStep, useProgram, vlock,
};
