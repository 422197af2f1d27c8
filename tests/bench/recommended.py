#!/usr/bin/env python3
"""recommended.py VLOCK [ROUNDS]: the cost of a run and the server's capacity, with the setup of docs/setup.md.

The server has TLS, a user with a password, and `appendfsync always`. etcd, if it is installed, has TLS too. Both keep
their data in /var/tmp, which must be on a disk. All programs use OpenSSL's default configuration.
"""
import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time

VLOCK = os.path.abspath(sys.argv[1])
ROUNDS = sys.argv[2] if sys.argv[2:] else "200"
ROUNDS_SOURCE = pathlib.Path(__file__).resolve().with_name("rounds.c")
QUIET = dict(stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
CLIENTS, RUNS = 8, 1000

PREPARE = """
new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1'
$new -subj /CN=CA -keyout ca.key -out ca.crt
$new -subj /CN=server -CA ca.crt -CAkey ca.key -keyout server.key -out server.crt \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
cat /etc/ssl/certs/ca-certificates.crt ca.crt >bundle.crt
mkdir hashed && cp /etc/ssl/certs/*.pem ca.crt hashed && openssl rehash hashed
echo 'int main(void) { return 0; }' | gcc -O2 -static -x c -o nothing -
gcc -O2 -static -D_GNU_SOURCE -o rounds "$0"
"""


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def start_server(cleanup, command, client):
    """Starts a server, and returns its PID once the command `client` succeeds."""
    server = cleanup.enter_context(subprocess.Popen(command, **QUIET))
    cleanup.callback(server.kill)
    for _ in range(50):
        if subprocess.run(client, **QUIET).returncode == 0:
            return server.pid
        time.sleep(0.2)
    sys.exit(f"{command[0]} does not start")


def processor_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def print_capacity(label, pid, locker):
    """Several clients run jobs at the same time, each job under a lock of its own."""
    used, began = processor_seconds(pid), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(lambda n: subprocess.run([*locker, f"job{n}", "./nothing"], check=True, **QUIET), range(RUNS)))
    print(f"{label}: {RUNS / (time.monotonic() - began):.0f} runs a second, "
          f"{(processor_seconds(pid) - used) * 1000 / RUNS:.2f} ms of the server's processor time for each")


def print_sync_time():
    with open("synced", "wb", buffering=0) as file:
        began = time.monotonic()
        for _ in range(200):
            file.write(b"x" * 500)
            os.fdatasync(file.fileno())
    print(f"one append with fdatasync: {(time.monotonic() - began) * 1000 / 200:.2f} ms")


def measure(cleanup):
    port, job = free_port(), ["job", "./nothing"]
    run = ["run", "-u", f"valkeys://vlock@127.0.0.1:{port}"]
    lockers = {"flock(1)": ["flock", "-x"], "vlock": [VLOCK, *run, "--cacert", "ca.crt"],
               "vlock, a bundle": [VLOCK, *run, "--cacert", "bundle.crt"], "vlock, a hashed directory": [VLOCK, *run]}
    static = os.path.join(os.path.dirname(VLOCK), "static", "vlock")
    if os.path.exists(static):
        lockers["the static vlock"] = [static, *lockers["vlock"][1:]]
    valkey = (f"valkey-server --port 0 --bind 127.0.0.1 --tls-port {port} --tls-cert-file server.crt "
              "--tls-key-file server.key --tls-auth-clients no --appendonly yes --appendfsync always "
              "--user vlock on >secret ~* &vlock:* +@all")
    pids = {"vlock": start_server(cleanup, valkey.split(), lockers["vlock"] + job)}
    if shutil.which("etcd") and shutil.which("etcdctl"):
        url, peer = f"https://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        lockers["etcdctl lock"] = ["etcdctl", "--endpoints", url, "--cacert", "ca.crt", "lock"]
        etcd = (f"etcd --data-dir etcd --cert-file server.crt --key-file server.key --listen-client-urls {url} "
                f"--advertise-client-urls {url} --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} "
                f"--initial-cluster default={peer}")
        pids["etcdctl lock"] = start_server(cleanup, etcd.split(), lockers["etcdctl lock"] + job)
    cases = [word for label, locker in lockers.items() for word in ["--", label, *locker, *job]]
    subprocess.run(["./rounds", ROUNDS, *cases], check=True)
    for label, pid in pids.items():
        print_capacity(label, pid, lockers[label])
    print_sync_time()


with tempfile.TemporaryDirectory(dir="/var/tmp") as work, contextlib.ExitStack() as servers:
    os.chdir(work)
    subprocess.run(["sh", "-ec", PREPARE, ROUNDS_SOURCE], check=True, **QUIET)
    os.environ.update(OPENSSL_CONF="/dev/null", VLOCK_PASSWORD="secret", SSL_CERT_DIR=f"{work}/hashed")
    os.environ.pop("SSL_CERT_FILE", None)
    measure(servers)
