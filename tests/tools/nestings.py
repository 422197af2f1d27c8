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
STEP_OPTIONS = ('--reenter', '--owned', '--token-file')
RUN_KINDS = ('run', '-l', '--any') + STEP_OPTIONS
ACQUIRE_KINDS = ('shell', 'token', 'file')

Lock = collections.namedtuple('Lock', 'store prefix name')


def lock_arguments(lock):
    return f"-u '{lock.store}' --prefix '{lock.prefix}' {lock.name}"


@dataclasses.dataclass(eq=False)
class Grant:
    kind: str
    locks: list
    hours: int
    share: str
    file: pathlib.Path


class Model:
    """Predicts from the manual's rules which lock a command acts on, without modelling the environment variables."""

    def __init__(self):
        self.store, self.prefix, self.prefix_is_set = STORES[0], '', False
        self.grants = []  # all grants that currently hold a lock
        self.inherited = []  # the grants of the enclosing runs, and those that these runs have inherited
        self.supervised = []
        self.variable = self.file = None

    def own_grants(self):
        return [grant for grant in (self.file, self.variable) if grant]

    def visible_grants(self):
        return self.own_grants() + self.inherited[::-1]

    @staticmethod
    def find_grant(lock, grants):
        return next((grant for grant in grants if lock in grant.locks), None)

    def enter_run(self, grant, lock):
        self.inherited += self.own_grants() + [grant]
        self.supervised.append(grant)
        self.variable, self.file = grant, None
        self.store, self.prefix = lock.store, lock.prefix

    def resolve_name(self, name):
        """Returns the lock that a bare NAME refers to, or None if the settings and a token file contradict each
        other."""
        default_lock = Lock(self.store, self.prefix, name)
        named = {grant for grant in self.visible_grants()
                 if grant.kind == 'token' or name in (lock.name for lock in grant.locks)}
        files = [grant for grant in named if grant.kind == 'file' and grant.locks != [default_lock]]
        if not files:
            return default_lock
        lock = files[0].locks[0]
        disagree = (self.inherited and lock.store != self.store) or (self.prefix_is_set and lock.prefix != self.prefix)
        return None if len(named) > 1 or disagree else lock


class NestingTest:
    def __init__(self, number):
        self.rng = random.Random(f'{SEED}/{number}')
        self.names = [f'{letter}{SEED}-{number}' for letter in 'ab']
        self.model, self.lines, self.differences = Model(), [], []
        self.shell = subprocess.Popen(['sh', '-c', REPL], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                      stderr=subprocess.DEVNULL, env={**os.environ, 'REPL': REPL, 'V': VLOCK})
        self.shell.stdout.readline()

    def run_in_shell(self, line):
        print(line, file=self.shell.stdin, flush=True)
        output = ''
        for output_line in self.shell.stdout:
            if output_line.startswith('END '):
                return int(output_line[4:]), output.strip()
            output += output_line
        raise EOFError(line)

    def expect(self, what, line, got, wanted):
        if got != wanted:
            self.differences.append('\n    '.join([f'{what}: {got!r} instead of {wanted!r}', *self.lines, line]))

    @staticmethod
    def lock_status(lock):
        command = [VLOCK, 'status', '--json', '-u', lock.store, lock.prefix + lock.name]
        return json.loads(subprocess.run(command, capture_output=True).stdout)

    def hours_left(self, lock):
        return round((self.lock_status(lock)['ttl_ms'] or 0) / HOUR_MS)

    def random_lock(self):
        return Lock(self.rng.choices(STORES, (3, 1))[0], self.rng.choice(PREFIXES), self.rng.choice(self.names))

    def add_nesting_level(self, depth):
        model, rng, lock = self.model, self.rng, self.random_lock()
        kind, held = rng.choice(RUN_KINDS + ACQUIRE_KINDS), model.find_grant(lock, model.grants)
        other = lock._replace(name=f'c{depth}{lock.name}')
        is_possible = {'--reenter': not held or
                       held in model.visible_grants(), '--owned': held in model.visible_grants(),
                       '--token-file': held and held.kind == 'file'}.get(kind, not held)
        if not is_possible:
            return self.add_nesting_level(depth)
        file = pathlib.Path(f'{lock.name}.{depth}').absolute()
        share = '' if kind == '--any' else rng.choice(('', '', '--shared', '--slots 2'))
        grant = held or Grant(kind, [other, lock] if kind == '-l' else [lock], 3 * depth, share, file)
        has_options = lock != Lock(model.store, model.prefix, lock.name) or model.resolve_name(lock.name) != lock
        store_options = lock_arguments(lock._replace(name='')) if has_options else ''
        options = f"-n {grant.share} {store_options}" + ('' if held else f' -t {grant.hours}h')
        line = {
            'run': f'"$V" run {options} {lock.name}', '--reenter': f'"$V" run --reenter {options} {lock.name}',
            '--owned': f'"$V" run --owned {options} {lock.name}',
            '--token-file': f'"$V" run --token-file "{grant.file}" {options} {lock.name}',
            '-l': f'"$V" run {options} -l {other.name} -l {lock.name}',
            '--any': f'"$V" acquire -t 1h {lock_arguments(other)} && "$V" run {options} --any {other.name},{lock.name}',
            'shell': f'eval "$("$V" acquire {options} --format shell {lock.name})"',
            'token': f'VLOCK_TOKEN=$("$V" acquire {options} {lock.name}) && export VLOCK_TOKEN',
            'file': f'"$V" acquire {options} --token-file "{file}" {lock.name} && export VLOCK_TOKEN_FILE="{file}"',
            }[kind]
        line += ' -- sh -c "$REPL"' if kind in RUN_KINDS else rng.choice(('', ' && (repl)', ' && sh -c "$REPL"'))
        self.expect(f'{kind} begins', line, self.run_in_shell(line)[0], 0)
        self.lines.append(line)
        if not held:
            model.grants.append(grant)
        if kind in RUN_KINDS:
            model.enter_run(grant, lock)
            model.prefix_is_set |= has_options
        else:
            setattr(model, 'file' if kind == 'file' else 'variable', grant)

    def random_lock_arguments(self, lock):
        return lock.name \
            if self.model.resolve_name(lock.name) == lock and self.rng.random() < 0.6 else lock_arguments(lock)

    def check_step(self, option, lock, arguments, outer_grant, statuses):
        """Runs a nested `vlock run`. If it succeeds, it must have used `outer_grant`, or a new grant if that is
        None."""
        line = (f'"$V" run -n -E 9 {option} {outer_grant.share if outer_grant else ""} {arguments} '
                '-c "printenv VLOCK_FENCE VLOCK_TTL; :"')
        status, output = self.run_in_shell(line)
        self.expect(option, line, status, status if status in statuses else statuses)
        if status != 0:
            self.expect("a refused step's output", line, output, '')
            return
        fence, _, ttl = output.partition('\n')
        state = self.lock_status(lock)
        self.expect("the step's lock", line, int(fence),
                    (state if outer_grant else state['last_run'] or {}).get('fence'))
        if outer_grant:
            self.expect("the step's TTL", line, ttl, f'{outer_grant.hours}h')

    def check_inherited_lock(self, lock):
        """Checks `owned`, `acquire` and `run`, which must recognize the locks of all enclosing runs and scripts."""
        model = self.model
        known, held = model.find_grant(lock, model.visible_grants()), model.find_grant(lock, model.grants)
        line = f'"$V" owned {self.random_lock_arguments(lock)}'
        self.expect('owned', line, self.run_in_shell(line)[0] == 0, bool(known))
        self.check_step('--reenter', lock, self.random_lock_arguments(lock), known, {9 if held and not known else 0})
        self.check_step('--owned', lock, self.random_lock_arguments(lock), known, {0} if known else {66, 79})
        if held and held.kind == 'file':  # a token file must work even if VLOCK_TOKEN_FILE no longer names it
            self.check_step(f'--token-file "{held.file}"', lock, lock_arguments(lock), held, {0})
        line = f'"$V" run -n -E 9 {lock_arguments(lock)} -- printenv VLOCK_TTL'
        if held and self.rng.random() < 0.5:
            line = f'"$V" acquire -t 1h -n -E 9 {lock_arguments(lock)}'
        status, output = self.run_in_shell(line)
        self.expect('run or acquire', line, status, 75 if known else 9 if held else 0)
        # VLOCK_TTL is inherited by any lock with the same name, even in another store.
        if not held and not any(each.name == lock.name for grant in model.grants for each in grant.locks):
            self.expect("a new lock's TTL", line, output, DEFAULT_TTL)

    def check_lease_changes(self, lock):
        """Checks `extend` and `reacquire`, which must act only on the locks of the innermost script or run."""
        own, before = self.model.find_grant(lock, self.model.own_grants()), self.hours_left(lock)
        line = f'"$V" extend {self.random_lock_arguments(lock)} 100h'
        self.expect('extend', line, (self.run_in_shell(line)[0] == 0, self.hours_left(lock) - before),
                    (bool(own), 100 * bool(own)))
        line = f'"$V" reacquire {self.random_lock_arguments(lock)}'
        self.expect('reacquire', line, self.run_in_shell(line)[0] == 0, bool(own))
        if own:
            hours = before + 100 if own in self.model.supervised else own.hours
            self.expect("reacquire's TTL", line, self.hours_left(lock), hours)

    def check_release(self, lock, held):
        own = self.model.find_grant(lock, self.model.own_grants())
        option = self.rng.choice(('', '--if-held'))
        line = f'"$V" release {option} {self.random_lock_arguments(lock)}'
        self.run_in_shell(line)
        freed = [lock] if own and own not in self.model.supervised else []
        self.expect('release', line, [each for each in held if not self.hours_left(each)], freed)

    def run_checks(self):
        for depth in (1, 2, 3):
            if not self.differences:
                self.add_nesting_level(depth)
        if not self.differences:
            held = [lock for grant in self.model.grants for lock in grant.locks]
            locks = list(dict.fromkeys(held + [self.random_lock(), self.random_lock()]))
            for step in (self.check_inherited_lock, self.check_lease_changes):
                for lock in locks:
                    step(lock)
            self.check_release(self.rng.choice(locks), held)
        self.shell.communicate()
        return self.differences


def main():
    config = pathlib.Path.home() / '.config/vlock/vlock.conf'
    config.parent.mkdir(parents=True, exist_ok=True)
    config.write_text(f'url = {STORES[0]}\n')
    os.environ.pop('VLOCK_URL', None)
    differences = [difference for number in range(int(COUNT)) for difference in NestingTest(number).run_checks()]
    print(*differences, f'{COUNT} nestings, {len(differences)} differences', sep='\n')
    return bool(differences)


sys.exit(main())
