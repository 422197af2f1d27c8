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
def running_topology(kind, **options):
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        topology = kind(folder, **options)
        try:
            yield topology
        finally:
            topology.stop()


def print_table_header(*headings):
    print("\n| " + " | ".join(headings) + " |\n| --- |" + " --: |" * (len(headings) - 1))


def print_row(*cells):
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

    def send_for_each_lock(self, request, word, count=LOCKS):
        """Sends the request `count` times, with the index in place of {0}. If `word` is set, waits for that many such
        replies."""
        writer = threading.Thread(target=self.write, args=["".join(f"{request.format(i)}\n" for i in range(count))])
        writer.start()
        self.expect_replies(word, count * bool(word))
        writer.join()

    def expect_replies(self, word, count):
        while count:
            line = self.process.stdout.readline()
            if not line.startswith("!"):
                if line.split()[2:3] != [word]:
                    raise SystemExit(f"the session has answered '{line.strip()}', not {word}")
                count -= 1

    def memory_bytes(self):
        with open(f"/proc/{self.process.pid}/status") as status:
            return 1024 * int(re.search(r"RssAnon:\s+(\d+)", status.read())[1])


def measure_round_trips(single_server, cluster, sentinel):
    owner = cluster.primary("job")
    other = next(node for node in cluster.primaries() if node is not owner)
    for topology in cluster, sentinel:
        trips.measure(VLOCK, "-u", topology.url(), "job")  # a replica is in sync once it has acknowledged a write
        rig.wait_until(lambda: ",offset=0," not in topology.primary("job").ask("INFO", "replication"),
                       "the replicas are in sync")
    print_table_header("before CMD starts", "connections", "round trips")
    for title, *options in [("one server", single_server.url()),
                            ("cluster, the URL names the lock's node", cluster.plain_url(owner)),
                            ("cluster, the plain URL of another node", cluster.plain_url(other)),
                            ("cluster, +cluster with another node", cluster.cluster_url(other)),
                            ("three Sentinels", sentinel.url()),
                            ("one primary, --min-replicas 2", sentinel.plain_url(sentinel.primary()),
                             "--min-replicas=2")]:
        trips.measure(VLOCK, "-u", *options, "job")  # warm up the server's script cache
        print_row(title, *trips.measure(VLOCK, "-u", *options, "job"))


def last_logged_ms(node, words):
    with open(f"{node.dir}/log") as log:
        when, ms = re.findall(rf"(\d+ \w+ \d+ [\d:]+)\.(\d+) . (?:{words})", log.read())[-1]
    return 1000 * time.mktime(time.strptime(when, "%d %b %Y %H:%M:%S")) + int(ms)


def time_grant_after_failover(topology):
    """Kills the primary while a client asks for a free lock. Returns the ms from the promotion to the grant, and with
    Sentinel also from the first announcement.

    The fencing token gives the time of the grant. The restart grace period is turned off, because it would apply only
    since these servers have just started."""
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


def measure_failovers(cluster, sentinel):
    print_table_header("until a free lock is had, after kill -9", "median", "longest")

    def measure(topology, *titles):
        for title, times in zip(titles, zip(*(time_grant_after_failover(topology) for _ in range(ROUNDS)))):
            print_row(title, f"{statistics.median(times):.0f} ms", f"{max(times):.0f} ms")
    measure(cluster, "cluster, from the promotion")
    measure(sentinel, "Sentinel, from the promotion", "Sentinel, from the first announcement")
    for node in sentinel.watchers:
        node.ask("ACL", "SETUSER", "default", "-sentinel|info-cache")
    measure(sentinel, "the same without INFO-CACHE, from the promotion",
            "the same without INFO-CACHE, from the first announcement")


def measure_session(*arguments):
    """Returns how many locks a session acquires and releases per second, and its memory per lock in bytes."""
    with Session(*arguments) as session:
        session.send_for_each_lock("a{0} acquire warm{0}", "acquired", 30)
        session.send_for_each_lock("r{0} release warm{0}", "released", 30)
        before, began = session.memory_bytes(), time.monotonic()
        session.send_for_each_lock("a{0} acquire job{0}", "acquired")
        held = session.memory_bytes()
        session.send_for_each_lock("r{0} release job{0}", "released")
        return LOCKS / (time.monotonic() - began), (held - before) / LOCKS


def compare_sessions(stores):
    rounds = [[measure_session(*arguments) for arguments in stores.values()] for _ in range(ROUNDS)]
    print_table_header(f"a session with {LOCKS:,} locks", "acquired and released", "times one server", "memory a lock")
    for i, title in enumerate(stores):
        print_row(title, f"{statistics.median(it[i][0] for it in rounds):,.0f} a second",
                  f"{statistics.median(it[i][0] / it[0][0] for it in rounds):.2f}",
                  f"{statistics.median(it[i][1] for it in rounds):,.0f} bytes")


def script_costs(node, url):
    """The processor time of the server for each request, in µs: the script, and reading and writing for it."""
    costs = {}

    def cpu_time_us():
        cpu = node.info("cpu")
        return 1e6 * (float(cpu["used_cpu_sys_main_thread"]) + float(cpu["used_cpu_user_main_thread"]))

    @contextlib.contextmanager
    def measuring(title):
        before = cpu_time_us()
        yield
        costs[title] = (cpu_time_us() - before) / LOCKS

    def scripts_run():
        return sum(map(int, re.findall(r"cmdstat_eval(?:sha)?:calls=(\d+)", node.ask("INFO", "commandstats"))))

    with Session(url) as holder, Session(url) as waiter:
        with measuring("acquire a free lock"):
            holder.send_for_each_lock("a{0} acquire job{0}", "acquired")
        with measuring("renew"):
            holder.send_for_each_lock("e{0} reacquire job{0}", "reset")
        with measuring("status"):
            waiter.send_for_each_lock("s{0} status job{0}", "held")
        with measuring("join the queue"):
            enough = scripts_run() + LOCKS
            waiter.send_for_each_lock("a{0} acquire job{0}", None)
            rig.wait_until(lambda: scripts_run() >= enough, "the waiters have their places")
        with measuring("release, hand off and confirm"):
            holder.send_for_each_lock("r{0} release job{0}", "released")
            waiter.expect_replies("acquired", LOCKS)
        with measuring("release"):
            waiter.send_for_each_lock("r{0} release job{0}", "released")
    with measuring("a whole run, with its connection"):
        for _ in range(LOCKS // 50):
            subprocess.run([VLOCK, "-u", url, "run", "job", "true"], check=True)
    costs["a whole run, with its connection"] *= LOCKS / (LOCKS // 50)
    return costs


def print_script_costs(shard):
    rounds = [script_costs(shard.primary(), shard.url()) for _ in range(ROUNDS)]
    print_table_header("processor time of a primary with one replica", "each", "a second, on one core")
    for title in rounds[0]:
        us = statistics.median(costs[title] for costs in rounds)
        print_row(title, f"{us:.0f} µs", f"{round(1e6 / us, -2):,.0f}")


def main():
    with running_topology(rig.Replicated, replicas=1) as single_server, running_topology(rig.Cluster) as cluster, \
            running_topology(rig.Sentinel) as sentinel:
        measure_round_trips(single_server, cluster, sentinel)
        compare_sessions({"one server with a replica": [single_server.url()],
                          "three shards, each with a replica": [cluster.url()],
                          "three shards, --min-replicas 1": [cluster.url(), "--min-replicas=1"]})
        for topology in single_server, cluster:
            topology.cli("FLUSHALL")
        measure_failovers(cluster, sentinel)
    with running_topology(rig.Cluster, shards=1) as shard:
        print_script_costs(shard)


main()
