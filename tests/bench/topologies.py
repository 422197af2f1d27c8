#!/usr/bin/env python3
"""topologies.py VLOCK [ROUNDS [LOCKS]]: what a cluster, Sentinels and --min-replicas cost, beside one server.

It prints the round trips of a run, the time from a promotion to the next lock, the throughput and the
memory of a session with LOCKS locks (10000), and the server's time for each script. Times are the
medians of ROUNDS rounds (5). Needs valkey-server and strace.
"""
import contextlib
import os
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402
import trips  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
ROUNDS = int(sys.argv[2]) if len(sys.argv) > 2 else 5
LOCKS = int(sys.argv[3]) if len(sys.argv) > 3 else 10000


@contextlib.contextmanager
def started(kind, **options):
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        topology = kind(folder, **options)
        try:
            yield topology
        finally:
            topology.stop()


def table(*heads):
    print("\n| " + " | ".join(heads) + " |\n| --- |" + " --: |" * (len(heads) - 1))


def row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


class Session:
    def __init__(self, url, *options):
        self.process = subprocess.Popen([VLOCK, "session", "-q", "-t", "1h", "-u", url, *options],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.communicate()

    def write(self, text):
        self.process.stdin.write(text)
        self.process.stdin.flush()

    def each(self, request, word, count=LOCKS):
        """Sends the request for each number, which stands for {0} in it. With a word, it awaits these answers."""
        writer = threading.Thread(target=self.write, args=["".join(f"{request.format(i)}\n" for i in range(count))])
        writer.start()
        self.hear(word, count * bool(word))
        writer.join()

    def hear(self, word, count):
        while count:
            line = self.process.stdout.readline()
            if not line.startswith("!"):
                if line.split()[2:3] != [word]:
                    raise SystemExit(f"the session has answered '{line.strip()}', not {word}")
                count -= 1

    def bytes(self):
        with open(f"/proc/{self.process.pid}/status") as status:
            return 1024 * int(re.search(r"RssAnon:\s+(\d+)", status.read())[1])


def round_trips(one, cluster, sentinel):
    owner = cluster.primary("job")
    other = next(node for node in cluster.primaries() if node is not owner)
    table("before CMD starts", "connections", "round trips")
    for title, *options in [("one server", one.url()),
                            ("cluster, the URL names the lock's node", cluster.plain_url(owner)),
                            ("cluster, the plain URL of another node", cluster.plain_url(other)),
                            ("cluster, +cluster with another node", cluster.cluster_url(other)),
                            ("three Sentinels", sentinel.url()),
                            ("one primary, --min-replicas 2", sentinel.plain_url(sentinel.primary()),
                             "--min-replicas=2")]:
        trips.measure(VLOCK, "-u", *options, "job")  # the server gets the scripts
        row(title, *trips.measure(VLOCK, "-u", *options, "job"))


def last_logged_ms(node, words):
    with open(f"{node.dir}/log") as log:
        when, ms = re.findall(rf"(\d+ \w+ \d+ [\d:]+)\.(\d+) . (?:{words})", log.read())[-1]
    return 1000 * time.mktime(time.strptime(when, "%d %b %Y %H:%M:%S")) + int(ms)


def after_a_promotion(topology):
    """A client asks for a free lock while its primary is dead. Its fence is the time of the grant.
    It has no restart-grace, which would apply only because these servers are new.

    Returns the ms since the promotion, and with Sentinels those since the first of them announced it."""
    old = topology.primary("job")
    topology.kill(old)
    client = subprocess.Popen([VLOCK, "-q", "-u", topology.url(), "run", "--restart-grace=0", "-w", "3m", "job",
                               "--", "printenv", "VLOCK_FENCE"], stdout=subprocess.PIPE)
    new = topology.replace(old)
    granted_ms = int(client.communicate()[0]) / 1000
    since = [last_logged_ms(new, r"\w+ MODE enabled|Failover election won")]
    if topology.watchers:
        since.append(min(last_logged_ms(node, r"\+switch-master") for node in topology.watchers))
    topology.heal()
    return [granted_ms - ms for ms in since]


def promotions(cluster, sentinel):
    table("until a free lock is had, after kill -9", "median", "longest")

    def measure(topology, *titles):
        for title, times in zip(titles, zip(*(after_a_promotion(topology) for _ in range(ROUNDS)))):
            row(title, f"{statistics.median(times):.0f} ms", f"{max(times):.0f} ms")
    measure(cluster, "cluster, from the promotion")
    measure(sentinel, "Sentinel, from the promotion", "Sentinel, from the first announcement")
    for node in sentinel.watchers:
        node.ask("ACL", "SETUSER", "default", "-sentinel|info-cache")
    measure(sentinel, "the same without INFO-CACHE, from the promotion",
            "the same without INFO-CACHE, from the first announcement")


def one_session(*arguments):
    """Returns the locks that it acquires and releases in a second, and its bytes for each lock."""
    with Session(*arguments) as session:
        session.each("a{0} acquire warm{0}", "acquired", 30)
        session.each("r{0} release warm{0}", "released", 30)
        before, began = session.bytes(), time.monotonic()
        session.each("a{0} acquire job{0}", "acquired")
        held = session.bytes()
        session.each("r{0} release job{0}", "released")
        return LOCKS / (time.monotonic() - began), (held - before) / LOCKS


def sessions(stores):
    rounds = [[one_session(*arguments) for arguments in stores.values()] for _ in range(ROUNDS)]
    table(f"a session with {LOCKS:,} locks", "acquired and released", "times one server", "memory a lock")
    for i, title in enumerate(stores):
        row(title, f"{statistics.median(it[i][0] for it in rounds):,.0f} a second",
            f"{statistics.median(it[i][0] / it[0][0] for it in rounds):.2f}",
            f"{statistics.median(it[i][1] for it in rounds):,.0f} bytes")


def script_costs(node, url):
    """The processor time of the server for each request, in µs: the script, and reading and writing for it."""
    costs = {}

    def used_us():
        cpu = node.info("cpu")
        return 1e6 * (float(cpu["used_cpu_sys_main_thread"]) + float(cpu["used_cpu_user_main_thread"]))

    @contextlib.contextmanager
    def cost(title):
        before = used_us()
        yield
        costs[title] = (used_us() - before) / LOCKS

    def scripts_run():
        return sum(map(int, re.findall(r"cmdstat_eval(?:sha)?:calls=(\d+)", node.ask("INFO", "commandstats"))))

    with Session(url) as holder, Session(url) as waiter:
        with cost("acquire a free lock"):
            holder.each("a{0} acquire job{0}", "acquired")
        with cost("renew"):
            holder.each("e{0} reacquire job{0}", "reset")
        with cost("status"):
            waiter.each("s{0} status job{0}", "held")
        with cost("join the queue"):
            enough = scripts_run() + LOCKS
            waiter.each("a{0} acquire job{0}", None)
            rig.until(lambda: scripts_run() >= enough, "the waiters have their places")
        with cost("release, hand off and confirm"):
            holder.each("r{0} release job{0}", "released")
            waiter.hear("acquired", LOCKS)
        with cost("release"):
            waiter.each("r{0} release job{0}", "released")
    with cost("a whole run, with its connection"):
        for _ in range(LOCKS // 50):
            subprocess.run([VLOCK, "-u", url, "run", "job", "true"], check=True)
    costs["a whole run, with its connection"] *= LOCKS / (LOCKS // 50)
    return costs


def scripts(shard):
    rounds = [script_costs(shard.primary(), shard.url()) for _ in range(ROUNDS)]
    table("processor time of a primary with one replica", "each", "a second, on one core")
    for title in rounds[0]:
        us = statistics.median(costs[title] for costs in rounds)
        row(title, f"{us:.0f} µs", f"{round(1e6 / us, -2):,.0f}")


def main():
    with started(rig.Replicated, replicas=1) as one, started(rig.Cluster) as cluster, \
            started(rig.Sentinel) as sentinel:
        round_trips(one, cluster, sentinel)
        sessions({"one server with a replica": [one.url()], "three shards, each with a replica": [cluster.url()],
                  "three shards, --min-replicas 1": [cluster.url(), "--min-replicas=1"]})
        for topology in one, cluster:
            topology.cli("FLUSHALL")
        promotions(cluster, sentinel)
    with started(rig.Cluster, shards=1) as shard:
        scripts(shard)


main()
