// run.js - the token of a workflow run, for a lock that one job acquires and another one releases.
//
// Each job computes the token from what names the run, so no job has to pass anything on. The token
// is therefore no secret. It needs to be none: whoever may use the store may also break the lock.
"use strict";

const { createHash } = require("node:crypto");

const NOTE_BYTES = 128;

function required(variable) {
    if (!process.env[variable])
        throw new Error(`${variable} is not set, so this run cannot be told from others`);
    return process.env[variable];
}

// Returns { id, token }. The token has the form of src/lock/token.h, so that others see the URL of
// the run beside the lock. Its process and its time mean nothing.
function tokenOfRun(name, scope) {
    const url = `${required("GITHUB_SERVER_URL")}/${required("GITHUB_REPOSITORY")}/actions/runs/` +
                `${required("GITHUB_RUN_ID")}/attempts/${required("GITHUB_RUN_ATTEMPT")}`;
    const id = createHash("sha256").update(JSON.stringify([url, name, scope])).digest("hex")
        .slice(0, 32);
    const note = url.replace(/\/\/[^/]*@/, "//").replace(/[^\w./:-]/g, "_").slice(0, NOTE_BYTES);

    return { id, token: `vl1:${id}:0:1:github-actions:${note.replaceAll(":", "%3A")}` };
}

module.exports = { tokenOfRun };
