"""nested_runs.py VLOCK SOCKET [--sample N] [--seed N] [--match REGEX] [-v]: tries the combinations of a run inside
another run or step, in the current directory. SOCKET is the unix socket of a server.

Each cell is one deploy: an outer run or step, an inner run, and one event. A rival waits for the lock meanwhile.
No cell has an expected result. All are judged by these rules, apart from the LIMITS that the manual states:
  (a) The inner work never runs beside the rival. A flock(2) is the witness.
  (b) Work that is cut off, or that went on without its lock, never ends with 0 in silence.
  (c) TERM comes before KILL.
  (d) Nothing hangs, and the lock is free in the end.
  (e) Work is not refused or stopped without a fault, nor for a fault that --on-lost tells vlock to tolerate.

Some cells need a lease that runs out, which a slow machine can lose too early. So a cell that fails is tried again
with longer times. A lasting overlap is never tried again: the work does not end by itself, so no delay explains it.
"""
import argparse
import contextlib
import ctypes
import fcntl
import itertools
import json
import multiprocessing
import os
import random
import re
import select
import signal
import socket
import subprocess as sp
import sys
import tempfile
import threading
import time
import zlib
from pathlib import Path
from typing import Callable, Iterator, NamedTuple

SHORT_TTL_S, LONG_TTL_S = 6, 3600  # with the short one, --kill-after is one second
LASTING_S = 40  # work that is being stopped gets KILL after at most five seconds
PATIENCE_S = 90
TRIES = ((1, 32), (5, 8))  # by how much the times are stretched, and how many cells run side by side

OUTERS = {  # how the deploy acquires the lock, the options of the outer run, and how the deploy releases
    'run': (':', '-t $TTL', ':'),
    'file step': ('vlock acquire -t $TTL --token-file token $N', '--token-file token',
                  'vlock release --token-file token $N'),
    'bare step': ('export VLOCK_TOKEN="$(vlock acquire -t $TTL $N)"', '--owned -t $TTL', 'vlock release $N'),
    'keeper step': ('export VLOCK_TOKEN_FILE="$PWD/token"; vlock acquire -t $TTL --keep-alive=$$ --token-file token $N',
                    '--owned', 'echo 0 >release.status; exit'),
}
CHILDREN = {'no option': '', 'wait': '--wait-children', 'leave': '--leave-children', 'stop': '--stop-children'}
INNERS = {'script': 'sh ../script', 'owned': 'vlock run --owned $N -- sh ../work',
          'reenter': 'vlock run --reenter $N -- sh ../work'}
# The last two have a copy of the environment, as from at(1) or tmux: after the outer run has ended, and while it runs.
WHENS = ('foreground', 'background', 'late', 'elsewhere')
NO_FAULT = ('no event', 'long work')
OUTAGES = ('outage', 'outage at the end')  # in the second, the outer command ends meanwhile
EVENTS = NO_FAULT + ('deploy releases', 'command releases', 'work releases', 'break', 'stop', 'kill -9') + OUTAGES
ON_LOST = {'default': EVENTS, 'stop-if-taken': ('deploy releases', 'break') + OUTAGES,
           'warn': ('deploy releases', 'break', 'outage')}

SCRIPTS = {  # The deploy, the outer command and the work are shells that take their lines from a named pipe.
    'obey': 'while :; do read -r line && eval "$line"; done <>"$1.pipe"',
    'inner': 'trap : TERM; $INNER 2>>messages; status=$?; echo $status >inner.status; exit $status',
    'script': 'eval "$(vlock script $N) exit 1"\n. ../work',
    'work': '''exec 9>witness; flock 9; trap 'trap "" TERM; echo >asked; sleep $CLEANUP; exit 0' TERM
        echo >began; set work; . ../obey''',
    'rival': '''echo >rival.began
        if flock -sn witness true; then echo no; elif flock -sw $LASTING witness true; then echo brief
        else echo lasting; fi >overlap''',
}


class Cell(NamedTuple):
    outer: str
    children: str
    on_lost: str
    inner: str
    when: str
    event: str

    def __str__(self) -> str:
        return ', '.join(self + (self.store,))

    @property
    def store(self) -> str:
        return 'server' if self.event in OUTAGES or zlib.crc32(''.join(self).encode()) % 3 else 'directory'

    @property
    def tolerates_loss(self) -> bool:
        return self.on_lost == 'warn' or (self.on_lost == 'stop-if-taken' and self.event in OUTAGES)

    @property
    def needs_expiry(self) -> bool:
        return self.event in OUTAGES + ('long work', 'stop')

    @property
    def is_awaited(self) -> bool:
        return self.when == 'background' and self.children in ('no option', 'wait')

    @property
    def is_left_behind(self) -> bool:
        return self.when == 'background' and not self.is_awaited


class Seen(NamedTuple):
    work: str = ''  # finished, stopped, killed or refused
    overlap: str = ''  # no, brief or lasting
    inner: str = ''  # this and the next two are exit statuses
    outer: str = ''
    release: str = ''
    said: bool = False
    hang: str = ''


ANY_OVERLAP = ('brief overlap', 'lasting overlap')
LIMITS: list[tuple[str, tuple[str, ...], Callable[[Cell], bool]]] = [  # the page, what it allows, and where
    ('vlock-guarantees(7), Somebody else changes the lock', ('brief overlap',), lambda c: c.event == 'break'),
    ('vlock-acquire(1), A release ends the steps', ('brief overlap',),
     lambda c: c.event == 'command releases'),
    ('vlock-guarantees(7), vlock itself is suspended or killed', ('no TERM',), lambda c: c.event == 'kill -9'),
    ('vlock-guarantees(7), A process outlives the lock', ANY_OVERLAP + ('silence',),
     lambda c: (c.outer, c.inner, c.when) == ('run', 'reenter', 'elsewhere')),
    ('vlock-guarantees(7), A process outlives the lock', ('brief overlap',),
     lambda c: (c.outer, c.when) == ('run', 'elsewhere')),
    ('vlock-acquire(1): a release that names the token frees the lock at once', ANY_OVERLAP + ('silence',),
     lambda c: c.event == 'work releases' or (c.event, c.outer) == ('command releases', 'run')),
    ('vlock-run(1), --on-lost', ANY_OVERLAP, lambda c: c.tolerates_loss),
    ('vlock-run(1), --leave-children', ANY_OVERLAP + ('silence', 'failure'),
     lambda c: (c.children, c.inner) == ('leave', 'reenter') and c.when != 'foreground'),
    ('vlock-run(1), --stop-children', ('cut off',), lambda c: c.children == 'stop'),
    ('vlock-run(1), --owned: there is no token', ('refusal',),
     lambda c: (c.outer, c.when, c.inner) == ('run', 'late', 'owned')),
    ('vlock-script(1), NESTED RUNS', ('cut off',),
     lambda c: c.is_left_behind and c.inner != 'reenter' and (c.outer == 'run' or c.on_lost == 'warn')),
]


def broken_rules(cell: Cell, seen: Seen) -> Iterator[tuple[str, str]]:
    if seen.overlap in ('brief', 'lasting'):
        yield 'a', f'{seen.overlap} overlap'
    if seen.hang:
        yield 'd', f'waited in vain for {seen.hang}'
        return
    if (seen.work != 'finished' or seen.overlap != 'no') and {seen.inner, seen.outer} <= {'0', ''} and not seen.said:
        yield 'b', 'silence'
    if seen.work == 'killed':
        yield 'c', 'no TERM'
    # Work may release its own lock early. Only a step that is still around it takes that for a loss.
    releases_early = cell.event == 'work releases' and (cell.when == 'late' or cell.is_left_behind)
    if cell.event in NO_FAULT or releases_early or (cell.tolerates_loss and cell.event != 'outage at the end'):
        if seen.work != 'finished':
            yield 'e', 'refusal' if seen.work == 'refused' else 'cut off'
        elif cell.event in NO_FAULT and {seen.inner, seen.outer, seen.release} != {'0'}:
            yield 'e', 'failure'


def allowed_faults(cell: Cell) -> set[str]:
    return {fault for _, some, applies in LIMITS if applies(cell) for fault in some}


def faults(cell: Cell, seen: Seen) -> str:
    allowed = allowed_faults(cell)
    return ', '.join(f'({rule}) {fault}' for rule, fault in broken_rules(cell, seen) if fault not in allowed)


def is_worth_running(c: Cell) -> bool:
    needs_command = c.event in ('command releases', 'outage at the end')
    return not any((
        c.event not in ON_LOST[c.on_lost],
        # senseless
        c.outer == 'run' and c.event == 'deploy releases',
        c.outer == 'run' and c.when == 'late' and c.event != 'no event',
        needs_command and c.when in ('foreground', 'late'),
        c.event == 'kill -9' and c.when in ('late', 'elsewhere'),
        c.children == 'stop' and not needs_command and c.event != 'no event',
        # thinned
        c.children in ('wait', 'stop') and c.when != 'background',
        c.on_lost != 'default' and (c.inner == 'owned' or c.outer == 'keeper step' or c.when == 'elsewhere'),
        c.when == 'elsewhere' and (c.inner == 'owned' or c.outer == 'keeper step'),
        c.event == 'long work' and c.when in ('foreground', 'elsewhere'),
        # With stretched times, these would outlast the limit of the wait for background processes.
        c.is_awaited and c.children == 'no option' and c.event in OUTAGES + ('long work',),
    ))


def read(name: str) -> str:
    try:
        return Path(name).read_text()
    except OSError:
        return ''


def descendants(pid: int) -> list[int]:
    children = map(int, read(f'/proc/{pid}/task/{pid}/children').split())
    return [p for child in children for p in [child] + descendants(child)]


def expect(what: str, fact: Callable[[], object]) -> None:
    last = time.monotonic() + PATIENCE_S
    while not fact():
        if time.monotonic() > last:
            raise TimeoutError(what)
        time.sleep(0.1)


def tell(shell: str, line: str) -> None:
    """The pipe stays open, so that it keeps the line for a shell that has not started yet."""
    os.write(os.open(f'{shell}.pipe', os.O_RDWR), f'{line}\n'.encode())


def start(line: str) -> 'sp.Popen[bytes]':
    return sp.Popen(['sh', '-c', line], stdin=sp.DEVNULL, stdout=sp.DEVNULL, stderr=sp.DEVNULL, start_new_session=True)


def is_working() -> bool:
    with open('witness', 'a') as witness:
        try:
            fcntl.flock(witness, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def has_rival_arrived() -> bool:
    status = sp.run(['vlock', '-u', os.environ['STORE'], 'status', '--json', os.environ['N']], capture_output=True)
    return bool(read('overlap') or json.loads(status.stdout or '{}').get('waiters'))


def relay(listener: socket.socket, link: threading.Event) -> None:
    """Carries the deploy's connections to the server, but nothing while `link` is clear."""
    peers: dict[socket.socket, socket.socket] = {}
    while True:
        ready = select.select([listener, *peers], [], [])[0][0]
        link.wait()
        if ready is listener:
            client, server = listener.accept()[0], socket.socket(socket.AF_UNIX)
            server.connect(os.environ['SOCKET'])
            peers.update({client: server, server: client})
            continue
        with contextlib.suppress(OSError):
            if data := ready.recv(65536):
                peers[ready].sendall(data)
                continue
        peers[ready].close()
        peers.pop(peers.pop(ready)).close()


def end_command(cell: Cell) -> None:
    tell('command', 'exit 0')
    if not cell.is_awaited:
        expect('the end of the outer run', lambda: read('outer.status'))


def release(cell: Cell) -> None:
    tell('deploy', f'{OUTERS[cell.outer][2]}; echo $? >release.status; exit')
    expect('the release', lambda: read('release.status'))


def arrange(cell: Cell, ttl_s: int) -> None:
    """Starts the deploy, the outer run, the inner run and the rival."""
    acquire, options, _ = OUTERS[cell.outer]
    on_lost = '' if cell.on_lost == 'default' else f'--on-lost {cell.on_lost}'
    start('exec sh ../obey deploy')
    tell('deploy', f'{acquire}; {{ vlock run {options} {CHILDREN[cell.children]} {on_lost} $N -- '
                   'sh ../obey command 2>>messages & echo $! >outer.pid; wait $!; echo $? >outer.status; } &')
    tell('command', 'export -p >environment; echo >ready')
    expect('the outer command', lambda: read('ready'))
    if cell.when == 'late':
        end_command(cell)
    if cell.event in OUTAGES:
        time.sleep(ttl_s / 6)  # If both runs renew, the outer one has the later lease when the link fails.
    if cell.when in ('late', 'elsewhere'):
        start('. ./environment; exec sh ../inner')
    else:
        tell('command', 'sh ../inner &' if cell.when == 'background' else 'sh ../inner; exit')
    expect('the start of the work', lambda: read('began') or read('inner.status'))
    start('exec vlock -u $STORE run $N -- sh ../rival')
    expect('the arrival of the rival', has_rival_arrived)
    if cell.event in OUTAGES:
        time.sleep(ttl_s / 4)
    if cell.when == 'background' and cell.event not in ('command releases', 'outage at the end'):
        if cell.event != 'kill -9' or cell.is_awaited:
            end_command(cell)


def disturb(cell: Cell, ttl_s: int, link: threading.Event) -> None:
    """Causes the event, and returns when it has had its effect."""
    if cell.event in NO_FAULT:
        time.sleep(1.5 * ttl_s if cell.event == 'long work' and is_working() else 0.5)
        if read('rival.began'):
            expect('the result of the rival', lambda: read('overlap'))
        return
    if cell.event == 'deploy releases':
        release(cell)
    elif cell.event.endswith('releases'):
        tell(cell.event.split()[0], 'vlock release --token "$VLOCK_TOKEN" $N')
    elif cell.event == 'kill -9':
        os.kill(int(read('outer.pid')), signal.SIGKILL)
    elif cell.event in OUTAGES:
        link.clear()
    elif not (cell.outer == 'run' and read('outer.status')):  # That would hit the rival.
        start('. ./environment; exec env -i PATH="$PATH" HOME="$HOME" '
              f'vlock -u $STORE {cell.event} --fence $VLOCK_FENCE $N')
    if cell.event == 'outage at the end':
        time.sleep(ttl_s + 1 if cell.tolerates_loss else ttl_s / 2)
        end_command(cell)
    if (cell.event, cell.outer) == ('stop', 'keeper step') and 'lasting overlap' in allowed_faults(cell):
        time.sleep(1.5 * ttl_s)  # Nothing may stop this work, and the keeper holds the stop until the deploy ends.
        return
    expect('the rival, or the end of the work', lambda: read('overlap') or not is_working())


def finish(cell: Cell, link: threading.Event) -> None:
    """Lets the work end. The deploy waits for it, and then releases the lock."""
    def has_all_ended() -> bool:
        return not any(read(f'/proc/{pid}/cmdline') for pid in descendants(os.getpid()))

    tell('work', 'echo >finished; exit 0')
    expect('the end of the work', lambda: not is_working())
    link.set()
    if read('finished'):
        expect('the end of the inner run', lambda: read('inner.status'))
    tell('command', 'exit 0')
    expect('the end of the outer run', lambda: read('outer.status'))
    release(cell)
    expect('the rival', lambda: read('overlap'))
    expect('the end of all processes', has_all_ended)
    expect('a free lock', lambda: start('exec vlock -u $STORE locked $N').wait() == 1)


def observe(cell: Cell, stretch: int) -> Seen:
    """Each cell has a process of its own, which adopts orphans."""
    ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)  # PR_SET_CHILD_SUBREAPER
    os.chdir(tempfile.mkdtemp(dir='.'))
    name, ttl_s = Path.cwd().name, SHORT_TTL_S * stretch if cell.needs_expiry else LONG_TTL_S
    url = f'unix://{os.environ["SOCKET"]}' if cell.store == 'server' else f'local:{os.getcwd()}/locks'
    os.environ.update(N=name, STORE=url, VLOCK_URL=url, TTL=f'{ttl_s}s', INNER=INNERS[cell.inner].replace('$N', name),
                      CLEANUP='0.4', LASTING=str(2 if 'lasting overlap' in allowed_faults(cell) else LASTING_S))
    for shell in 'deploy', 'command', 'work':
        os.mkfifo(f'{shell}.pipe')
    link = threading.Event()
    link.set()
    if cell.event in OUTAGES:  # Here the work is so slow to stop that it needs KILL.
        os.environ.update(VLOCK_URL=f'unix://{os.getcwd()}/link', CLEANUP='600')
        listener = socket.create_server('link', family=socket.AF_UNIX)
        threading.Thread(target=relay, args=(listener, link), daemon=True).start()
    try:
        arrange(cell, ttl_s)
        disturb(cell, ttl_s, link)
        finish(cell, link)
    except TimeoutError as what:
        return Seen(overlap=read('overlap').strip(), hang=str(what))
    finally:
        for pid in descendants(os.getpid()):
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)
    ends = {'finished': 'finished', 'asked': 'stopped', 'began': 'killed'}
    work = next((end for file, end in ends.items() if read(file)), 'refused')
    results = (read(file).strip() for file in ('overlap', 'inner.status', 'outer.status', 'release.status'))
    return Seen(work, *results, said='vlock:' in read('messages'))


def count_failures(cells: list[Cell], is_verbose: bool) -> int:
    lasting = 0
    for stretch, side_by_side in TRIES:
        cells = sorted(cells, key=lambda cell: not cell.needs_expiry)  # the long ones first
        with multiprocessing.get_context('fork').Pool(side_by_side, maxtasksperchild=1) as pool:
            results = list(zip(cells, pool.starmap(observe, [(cell, stretch) for cell in cells], chunksize=1)))
        cells = []
        for cell, seen in results:
            found = faults(cell, seen)
            if found or is_verbose or stretch > 1:
                print(f'{"again: " if stretch > 1 else ""}{cell}: {found or "holds"}: {seen}', flush=True)
            if 'lasting overlap' in found:
                lasting += 1
            elif found:
                cells.append(cell)
    return lasting + len(cells)


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument('vlock', type=os.path.abspath)
    parser.add_argument('socket', type=os.path.abspath)
    parser.add_argument('--sample', type=int, default=0)
    parser.add_argument('--seed', type=int, default=1)
    parser.add_argument('--match', default='')
    parser.add_argument('-v', action='store_true')
    args = parser.parse_args()
    cells = [cell for cell in map(Cell._make, itertools.product(OUTERS, CHILDREN, ON_LOST, INNERS, WHENS, EVENTS))
             if is_worth_running(cell) and re.search(args.match, str(cell))]
    cells = random.Random(args.seed).sample(cells, min(args.sample or len(cells), len(cells)))
    os.mkdir('bin')
    os.symlink(args.vlock, 'bin/vlock')
    for name, text in SCRIPTS.items():
        Path(name).write_text(text + '\n')
    os.environ.update(SOCKET=args.socket, PATH=f'{os.getcwd()}/bin:{os.environ["PATH"]}')
    failures = count_failures(cells, args.v)
    print(f'{len(cells) - failures} of {len(cells)} hold')
    return int(failures > 0 or not cells)


if __name__ == '__main__':
    sys.exit(main())
