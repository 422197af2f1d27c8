"""nestings.py VLOCK SEED COUNT URL URL: builds COUNT random nestings of three locks in real shells, and checks
against a model which lock each command inside acts on, and with which TTL. Prints each difference, and then fails.

The first URL goes into vlock.conf in $HOME. Every grant of a nesting has a TTL of its own.
"""
import collections
import dataclasses
import json
import os
import pathlib
import random
import subprocess
import sys

VLOCK, SEED, COUNT, *STORES = sys.argv[1:]
PREFIXES = ('', 'p:')
HOUR_MS, DEFAULT_TTL = 3600_000, '60s'
REPL = 'repl() { while echo "END $?" && read -r line; do eval "$line"; done; }; repl'
STEPS = ('--reenter', '--owned', '--token-file')
RUNS = ('run', '-l', '--any') + STEPS
ACQUIRES = ('shell', 'token', 'file')

Lock = collections.namedtuple('Lock', 'store prefix name')


def words(lock):
    return f"-u '{lock.store}' --prefix '{lock.prefix}' {lock.name}"


@dataclasses.dataclass(eq=False)
class Grant:
    kind: str
    locks: list
    hours: int
    share: str
    file: pathlib.Path


class Model:
    """What the manual promises, without the variables that bring it about."""

    def __init__(self):
        self.store, self.prefix, self.prefix_is_set = STORES[0], '', False
        self.grants = []  # all that hold a lock
        self.around = []  # those of the runs, and those that the runs have found
        self.supervised = []
        self.variable = self.file = None

    def own(self):
        return [grant for grant in (self.file, self.variable) if grant]

    def known(self):
        return self.own() + self.around[::-1]

    @staticmethod
    def holder(lock, grants):
        return next((grant for grant in grants if lock in grant.locks), None)

    def enter(self, grant, lock):
        self.around += self.own() + [grant]
        self.supervised.append(grant)
        self.variable, self.file = grant, None
        self.store, self.prefix = lock.store, lock.prefix

    def meant(self, name):
        """The lock of a command that needs a token and has no options. None: the settings and a file disagree."""
        usual = Lock(self.store, self.prefix, name)
        named = {grant for grant in self.known()
                 if grant.kind == 'token' or name in (lock.name for lock in grant.locks)}
        files = [grant for grant in named if grant.kind == 'file' and grant.locks != [usual]]
        if not files:
            return usual
        lock = files[0].locks[0]
        disagree = (self.around and lock.store != self.store) or (self.prefix_is_set and lock.prefix != self.prefix)
        return None if len(named) > 1 or disagree else lock


class Scene:
    def __init__(self, number):
        self.dice = random.Random(f'{SEED}/{number}')
        self.names = [f'{letter}{SEED}-{number}' for letter in 'ab']
        self.model, self.lines, self.differences = Model(), [], []
        self.shell = subprocess.Popen(['sh', '-c', REPL], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                      stderr=subprocess.DEVNULL, env={**os.environ, 'REPL': REPL, 'V': VLOCK})
        self.shell.stdout.readline()

    def do(self, line):
        print(line, file=self.shell.stdin, flush=True)
        output = ''
        for said in self.shell.stdout:
            if said.startswith('END '):
                return int(said[4:]), output.strip()
            output += said
        raise EOFError(line)

    def expect(self, what, line, got, wanted):
        if got != wanted:
            self.differences.append('\n    '.join([f'{what}: {got!r} instead of {wanted!r}', *self.lines, line]))

    @staticmethod
    def state(lock):
        command = [VLOCK, 'status', '--json', '-u', lock.store, lock.prefix + lock.name]
        return json.loads(subprocess.run(command, capture_output=True).stdout)

    def hours_left(self, lock):
        return round((self.state(lock)['ttl_ms'] or 0) / HOUR_MS)

    def any_lock(self):
        return Lock(self.dice.choices(STORES, (3, 1))[0], self.dice.choice(PREFIXES), self.dice.choice(self.names))

    def nest(self, depth):
        model, dice, lock = self.model, self.dice, self.any_lock()
        kind, held = dice.choice(RUNS + ACQUIRES), model.holder(lock, model.grants)
        other = lock._replace(name=f'c{depth}{lock.name}')
        fits = {'--reenter': not held or held in model.known(), '--owned': held in model.known(),
                '--token-file': held and held.kind == 'file'}.get(kind, not held)
        if not fits:
            return self.nest(depth)
        file = pathlib.Path(f'{lock.name}.{depth}').absolute()
        share = '' if kind == '--any' else dice.choice(('', '', '--shared', '--slots 2'))
        grant = held or Grant(kind, [other, lock] if kind == '-l' else [lock], 3 * depth, share, file)
        has_options = lock != Lock(model.store, model.prefix, lock.name) or model.meant(lock.name) != lock
        place = words(lock._replace(name='')) if has_options else ''
        options = f"-n {grant.share} {place}" + ('' if held else f' -t {grant.hours}h')
        line = {'run': f'"$V" run {options} {lock.name}',
                '--reenter': f'"$V" run --reenter {options} {lock.name}',
                '--owned': f'"$V" run --owned {options} {lock.name}',
                '--token-file': f'"$V" run --token-file "{grant.file}" {options} {lock.name}',
                '-l': f'"$V" run {options} -l {other.name} -l {lock.name}',
                '--any': f'"$V" acquire -t 1h {words(other)} && "$V" run {options} --any {other.name},{lock.name}',
                'shell': f'eval "$("$V" acquire {options} --format shell {lock.name})"',
                'token': f'VLOCK_TOKEN=$("$V" acquire {options} {lock.name}) && export VLOCK_TOKEN',
                'file': f'"$V" acquire {options} --token-file "{file}" {lock.name} && export VLOCK_TOKEN_FILE="{file}"',
                }[kind]
        line += ' -- sh -c "$REPL"' if kind in RUNS else dice.choice(('', ' && (repl)', ' && sh -c "$REPL"'))
        self.expect(f'{kind} begins', line, self.do(line)[0], 0)
        self.lines.append(line)
        if not held:
            model.grants.append(grant)
        if kind in RUNS:
            model.enter(grant, lock)
            model.prefix_is_set |= has_options
        else:
            setattr(model, 'file' if kind == 'file' else 'variable', grant)

    def spell(self, lock):
        return lock.name if self.model.meant(lock.name) == lock and self.dice.random() < 0.6 else words(lock)

    def step(self, option, lock, spelled, under, statuses):
        """A step runs under the grant `under`, or else under a lock of its own, if it runs at all."""
        line = (f'"$V" run -n -E 9 {option} {under.share if under else ""} {spelled} '
                '-c "printenv VLOCK_FENCE VLOCK_TTL; :"')
        status, output = self.do(line)
        self.expect(option, line, status, status if status in statuses else statuses)
        if status != 0:
            self.expect("a refused step's output", line, output, '')
            return
        fence, _, ttl = output.partition('\n')
        state = self.state(lock)
        self.expect("the step's lock", line, int(fence), (state if under else state['last_run'] or {}).get('fence'))
        if under and under.kind != 'token':  # a bare token has no TTL
            self.expect("the step's TTL", line, ttl, f'{under.hours}h')

    def look(self, lock):
        """owned, acquire and run, which know the locks of all callers"""
        model = self.model
        known, held = model.holder(lock, model.known()), model.holder(lock, model.grants)
        line = f'"$V" owned {self.spell(lock)}'
        self.expect('owned', line, self.do(line)[0] == 0, bool(known))
        self.step('--reenter', lock, self.spell(lock), known, {9 if held and not known else 0})
        self.step('--owned', lock, self.spell(lock), known, {0} if known else {66, 79})
        if held and held.kind == 'file':  # also one that no variable names any more
            self.step(f'--token-file "{held.file}"', lock, words(lock), held, {0})
        line = f'"$V" run -n -E 9 {words(lock)} -- printenv VLOCK_TTL'
        if held and self.dice.random() < 0.5:
            line = f'"$V" acquire -n -E 9 {words(lock)}'
        status, output = self.do(line)
        self.expect('run or acquire', line, status, 75 if known else 9 if held else 0)
        # VLOCK_TTL belongs to a NAME, in any store.
        if not held and not any(each.name == lock.name for grant in model.grants for each in grant.locks):
            self.expect("a new lock's TTL", line, output, DEFAULT_TTL)

    def change(self, lock):
        """extend and reacquire, which know only the locks of the innermost script or run"""
        own, before = self.model.holder(lock, self.model.own()), self.hours_left(lock)
        line = f'"$V" extend {self.spell(lock)} 100h'
        self.expect('extend', line, (self.do(line)[0] == 0, self.hours_left(lock) - before),
                    (bool(own), 100 * bool(own)))
        line = f'"$V" reacquire {self.spell(lock)}'
        self.expect('reacquire', line, self.do(line)[0] == 0, bool(own))
        if own and own.kind != 'token':
            hours = before + 100 if own in self.model.supervised else own.hours
            self.expect("reacquire's TTL", line, self.hours_left(lock), hours)

    def release(self, lock, held):
        own = self.model.holder(lock, self.model.own())
        if own in self.model.supervised and own.kind in ACQUIRES:
            option = '--if-held'  # a release would stop the step, and so this shell
        else:
            option = self.dice.choice(('', '--if-held'))
        line = f'"$V" release {option} {self.spell(lock)}'
        self.do(line)
        freed = [lock] if own and not (option and own in self.model.supervised) else []
        self.expect('release', line, [each for each in held if not self.hours_left(each)], freed)

    def play(self):
        for depth in (1, 2, 3):
            if not self.differences:
                self.nest(depth)
        if not self.differences:
            held = [lock for grant in self.model.grants for lock in grant.locks]
            locks = list(dict.fromkeys(held + [self.any_lock(), self.any_lock()]))
            for step in (self.look, self.change):
                for lock in locks:
                    step(lock)
            self.release(self.dice.choice(locks), held)
        self.shell.communicate()
        return self.differences


def main():
    config = pathlib.Path.home() / '.config/vlock/vlock.conf'
    config.parent.mkdir(parents=True, exist_ok=True)
    config.write_text(f'url = {STORES[0]}\n')
    os.environ.pop('VLOCK_URL', None)
    differences = [difference for number in range(int(COUNT)) for difference in Scene(number).play()]
    print(*differences, f'{COUNT} nestings, {len(differences)} differences', sep='\n')
    return bool(differences)


sys.exit(main())
