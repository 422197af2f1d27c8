#!/usr/bin/env bats
# vlock session does for a program what redis-py's asyncio Lock does: tools/asynclock.py has the
# interface of that Lock, and asks a session for everything. It is tested by the tests of redis-py
# and of valkey-py, which are fetched for that, and by our own, which need no network.
# bats file_tags=long

load ../lib/helpers

setup_file() {
    # py CODE: asyncio code, in which `lock(...)` is such a Lock and `r` is a client of redis-py
    cat >"$BATS_FILE_TMPDIR/prelude.py" <<'PY'
import asyncio, os, redis
from redis.exceptions import LockError, LockNotOwnedError
from asynclock import Lock
r = redis.Redis(unix_socket_path=os.environ["SOCK"])
name = os.environ["K"]
def lock(**options):
    return Lock(r, name, **options)
async def raises(kind, what, *args):
    try:
        await what(*args)
    except LockError as error:
        return type(error) is kind
    return False
async def is_free():
    # a bound against hanging: what was cancelled may still be on its way back
    other = lock(blocking_timeout=100)
    return await other.acquire() and await other.release() is None
async def test():
PY
    start_server valkey
}

setup_python() {
    find_python
    export LIBRARY=redis VLOCK_URL=unix://$SOCK PYTHONPATH=$TESTS/tools PYTHONDONTWRITEBYTECODE=1
}

# The session, too, must end with success.
py() {
    setup_python
    {
        cat "$BATS_FILE_TMPDIR/prelude.py"
        printf '    %s\n' "${1//$'\n'/$'\n'    }"
        # A test that hangs fails before bats ends it, so that the traceback shows where it waits.
        echo "asyncio.run(asyncio.wait_for(test(), $((BATS_TEST_TIMEOUT * 9 / 10))))"
        echo "assert Lock.session.end() == 0"
    } >py.py
    python py.py
}

# --- the tests of others ---------------------------------------------------------------------

# Those of their tests that measure time, some with 50 ms to spare: on a busy machine they may have
# to be repeated, the others not.
TIMED='timeout or float or context_manager or extend_lock or reacquire_lock'

# theirs LIBRARY SELECTION: runs those of its tests. Their own settings ask for more packages.
theirs() {
    (cd "$SOURCE" && LIBRARY=$1 timeout 600 "$PYTHON" -m pytest -q -c /dev/null --rootdir . \
        --asyncio-mode=auto -p no:cacheprovider -p asynclock "--$1-url=$1://127.0.0.1:$PORT" \
        -k "$2" tests/test_asyncio/test_lock.py) >"$BATS_TEST_TMPDIR/last" 2>&1
}

# passes LIBRARY LEAST: all its tests of the asyncio Lock pass, at least so many.
passes() {
    local try count=0
    setup_python
    "$PYTHON" -c 'import pytest_asyncio' || skip 'there is no pytest-asyncio here'
    SOURCE=$TESTS/../build/python-$1
    sh "$TESTS/fetch/get-lock-tests.sh" "$1" ||
        skip "not fetched: the source of python-$1, which has the tests"
    start_server "$1"
    VLOCK_URL=$1://127.0.0.1:$PORT
    theirs "$1" "not ($TIMED)" || { cat last; return 1; }
    cat last >>all
    for try in 1 2 3 4 5; do
        ! theirs "$1" "$TIMED" || break
        cat last
        [ "$try" -lt 5 ]
    done
    cat last >>all
    count=$(awk '$2 == "passed," { sum += $1 } END { print sum + 0 }' all)
    echo "$count tests passed"
    [ "$count" -ge "$2" ]
}

@test "redis-py's own tests of its asyncio Lock pass" {
    passes redis 50
}

@test "valkey-py's own tests of its asyncio Lock pass" {
    passes valkey 50
}

# --- our own ---------------------------------------------------------------------------------

@test "a lock has a token, its own or a given one, and no end without a timeout" {
    py 'it = lock()
assert await it.acquire(blocking=False)
assert r.get(name) == it.local.token and r.ttl(name) == -1
await it.release()
assert r.get(name) is None and it.local.token is None
assert await it.acquire(token="mine")
assert r.get(name) == it.local.token == b"mine"
await it.release()'
}

@test "locked is true for everybody, owned for the holder alone" {
    py 'it, other = lock(), lock()
assert not await it.locked() and not await it.owned()
assert await it.acquire()
assert await it.locked() and await it.owned()
assert await other.locked() and not await other.owned()
await it.release()
assert not await other.locked() and not await it.owned()'
}

@test "two Lock objects compete, and one of them waits for the other" {
    py 'it, other = lock(), lock()
assert await it.acquire()
assert not await other.acquire(blocking=False)
assert not await it.acquire(blocking=False) and await it.owned()
waiter = asyncio.create_task(other.acquire())
assert not await lock(blocking=False).acquire() and not waiter.done()
await it.release()
assert await waiter and await other.owned() and not await it.owned()
await other.release()'
}

@test "a timeout is the TTL, whole or not, and the lock ends with it" {
    py 'it = lock(timeout=60)
assert await it.acquire()
assert 0 < r.pttl(name) <= 60000
await it.release()
it = lock(timeout=59.5)
assert await it.acquire()
assert 0 < r.pttl(name) <= 59500
await it.release()
it = lock(timeout=0.3)
assert await it.acquire()
assert await is_free()
assert await raises(LockNotOwnedError, it.release)'
}

@test "a blocking timeout ends the wait, also that of a context manager" {
    py 'it = lock()
assert await it.acquire()
assert not await lock(blocking_timeout=2).acquire()
assert not await lock().acquire(blocking_timeout=2)
async def enter():
    async with lock(blocking_timeout=2):
        pass
assert await raises(LockError, enter)
assert await it.owned()
await it.release()
async with lock(blocking_timeout=100) as it:
    assert r.get(name) == it.local.token
assert r.get(name) is None'
}

@test "extend adds to the TTL or replaces it, reacquire resets it" {
    py 'it = lock(timeout=1000)
assert await it.acquire()
assert await it.extend(1000)
assert 1000000 < r.pttl(name) <= 2000000
assert await it.extend(500.5, replace_ttl=True)
assert 0 < r.pttl(name) <= 500500
assert await it.reacquire()
assert 500500 < r.pttl(name) <= 1000000
await it.release()'
}

@test "a lock that is not held, or has no timeout, is neither extended nor reacquired" {
    py 'it = lock(timeout=60)
assert await raises(LockError, it.release)
assert await raises(LockError, it.extend, 60)
assert await raises(LockError, it.reacquire)
it = lock()
assert await it.acquire()
assert await raises(LockError, it.extend, 60)
assert await raises(LockError, it.reacquire)
assert r.ttl(name) == -1
await it.release()
assert await raises(LockError, it.release)'
}

@test "who has lost the lock can change nothing of it" {
    py 'it = lock(timeout=60)
assert await it.acquire()
r.set(name, "another", px=1000000)
assert not await it.owned()
assert await raises(LockNotOwnedError, it.extend, 60)
assert await raises(LockNotOwnedError, it.reacquire)
assert await raises(LockNotOwnedError, it.release)
assert it.local.token is None
assert r.get(name) == b"another" and r.pttl(name) > 60000'
}

@test "a task that is cancelled while it waits for a lock never gets it" {
    py 'async def waiting():
    return (await Lock.session.ask("status", name))["lock"]["waiting"]
it = lock()
assert await it.acquire()
waiter = asyncio.create_task(lock().acquire())
while await waiting() != 1:
    await asyncio.sleep(0.01)
waiter.cancel()
await asyncio.wait([waiter])
assert waiter.cancelled()
while await waiting() != 0:
    await asyncio.sleep(0.01)
await it.release()
assert await is_free()'
}

@test "a task that is cancelled anywhere in acquire or release leaves no lock behind" {
    export TIMES
    TIMES=$(rounds 100 1000)
    py 'async def cut_off(coroutine, turns):
    task = asyncio.create_task(coroutine)
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    return task.cancelled()
cancelled = 0
for turns in range(0, 1000, 1000 // int(os.environ["TIMES"])):
    it = lock()
    if await cut_off(it.acquire(), turns):
        cancelled += 1
    else:
        await it.release()
    assert await is_free(), f"acquire, after {turns} turns"
    assert await it.acquire()
    cancelled += await cut_off(it.release(), turns + 1) # with 0 it would never begin
    assert await is_free(), f"release, after {turns} turns"
print(cancelled)
assert cancelled > 2'
}
