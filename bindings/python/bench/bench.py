# SPDX-License-Identifier: Apache-2.0
"""Benchmarks the package against py-lmdb, sqlite3 and redis-py.

The benchmark measures CPU time in interleaved rounds, so that other load on the machine affects all
stores equally. For each store it prints the mean of the fastest tenth of the rounds, and for
meshsync the ratio to py-lmdb. Redis runs as a separate process on a Unix socket, and its CPU time
is included.

usage: PYTHONPATH=build/python python bindings/python/bench/bench.py [ROUNDS]
"""

import glob
import os
import random
import shutil
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
import warnings

import lmdb
import numpy as np
import redis

import meshsync as ms

COUNT = 50_000
KEYS = [f"key {i:012}" for i in range(COUNT)]
VALUE = b"v" * 100
ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 40
ONE_IN = 4  # Each round reads one key in this many.
AT_ONCE = 256
WHO = ("meshsync", "py-lmdb", "sqlite3", "redis-py")


class Redis:
    """A Redis server that syncs every write to disk, as the other stores do."""

    def __init__(self, folder):
        program = shutil.which("redis-server")
        if program is None:
            sys.exit("bench: no redis-server in PATH: install the Debian package redis-server")
        path = f"{folder}/redis.sock"
        self.process = subprocess.Popen(
            [program, "--port", "0", "--unixsocket", path, "--dir", folder, "--save", "",
             "--appendonly", "yes", "--appendfsync", "always"], stdout=subprocess.DEVNULL)
        self.client = redis.Redis(unix_socket_path=path)
        for _ in range(500):
            try:
                self.client.ping()
                return
            except redis.ConnectionError:
                time.sleep(0.01)
        self.close()
        sys.exit("bench: redis-server does not answer")

    def seconds(self):
        """Return the CPU time that all threads of the server have used."""
        total = 0
        for file in glob.glob(f"/proc/{self.process.pid}/task/*/schedstat"):
            with open(file, encoding="ascii") as task:
                total += int(task.read().split()[0])
        return total / 1e9

    def close(self):
        self.process.terminate()
        self.process.wait()


def stores(folder, server):
    """Create all stores and fill them with the same rows."""
    node = ms.open(f"{folder}/mesh", network=False)
    table = node.space("bench").table("rows")
    table.update((key, VALUE) for key in KEYS)
    environment = lmdb.open(f"{folder}/lmdb", map_size=1 << 30)
    with environment.begin(write=True) as txn:
        for key in KEYS:
            txn.put(key.encode(), VALUE)
    database = sqlite3.connect(f"{folder}/sqlite", isolation_level=None)
    database.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;"
                           "CREATE TABLE rows (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID;")
    database.execute("BEGIN")
    database.executemany("INSERT INTO rows VALUES (?, ?)", ((key, VALUE) for key in KEYS))
    database.execute("COMMIT")
    client = server.client
    for begin in range(0, COUNT, 1000):
        client.mset(dict.fromkeys(KEYS[begin:begin + 1000], VALUE))
    return node, table, environment, database, client


def reads(node, environment, database, client):
    """Return {benchmark: {store: function}}. Each function returns the number of entries read."""
    held = node.space("bench").snapshot()["rows"]
    txn = environment.begin()
    some = random.Random(0).sample(KEYS, COUNT // ONE_IN)
    encoded = [key.encode() for key in some]
    absent = [key + "x" for key in some]
    encoded_absent = [key.encode() for key in absent]
    select = "SELECT value FROM rows WHERE key = ?"

    def each(get, keys):
        for key in keys:
            get(key)
        return len(keys)

    def many(get, keys):
        for begin in range(0, len(keys), AT_ONCE):
            get(keys[begin:begin + AT_ONCE])
        return len(keys)

    def scan_redis():
        keys = list(client.scan_iter(count=1000))
        return many(lambda some: list(zip(some, client.mget(some))), keys)

    return {
        "get": {"meshsync": lambda: each(held.get, some),
                "py-lmdb": lambda: each(txn.get, encoded),
                "sqlite3": lambda: each(lambda key: database.execute(select, (key,)).fetchone(),
                                        some),
                "redis-py": lambda: each(client.get, some[:500])},
        "get, absent": {"meshsync": lambda: each(held.get, absent),
                        "py-lmdb": lambda: each(txn.get, encoded_absent),
                        "sqlite3": lambda: each(
                            lambda key: database.execute(select, (key,)).fetchone(), absent),
                        "redis-py": lambda: each(client.get, absent[:500])},
        f"get {AT_ONCE} keys at once": {
            "meshsync": lambda: many(lambda keys: [held.get(key) for key in keys], some),
            "py-lmdb": lambda: many(txn.cursor().getmulti, encoded),
            "redis-py": lambda: many(client.mget, some)},
        "scan to (key, value)": {
            "meshsync": lambda: sum(1 for _ in held.items()),
            "py-lmdb": lambda: sum(1 for _ in txn.cursor()),
            "sqlite3": lambda: sum(1 for _ in database.execute("SELECT * FROM rows")),
            "redis-py": scan_redis},
    }


def writes(table, environment, database, client):
    """Durable transactions of 1,000 random keys."""
    rng = random.Random(1)

    def some():
        return [(f"new {rng.randrange(10**9)}", VALUE) for _ in range(1000)]

    def to_lmdb():
        with environment.begin(write=True) as txn:
            for key, value in some():
                txn.put(key.encode(), value)
        return 1000

    def to_sqlite():
        database.execute("BEGIN")
        database.executemany("INSERT OR REPLACE INTO rows VALUES (?, ?)", some())
        database.execute("COMMIT")
        return 1000

    def to_mesh():
        table.update(some())
        return 1000

    def to_redis():
        client.mset(dict(some()))
        return 1000
    return {"write 1,000 in a transaction": {"meshsync": to_mesh, "py-lmdb": to_lmdb,
                                             "sqlite3": to_sqlite, "redis-py": to_redis}}


def single_writes(table, environment, database, client):
    """Single writes, each of which waits for the disk."""
    rng = random.Random(2)

    def each(put):
        for _ in range(20):
            put(f"one {rng.randrange(10**9)}")
        return 20

    def to_lmdb(key):
        with environment.begin(write=True) as txn:
            txn.put(key.encode(), VALUE)
    insert = "INSERT OR REPLACE INTO rows VALUES (?, ?)"
    return {"write one": {"meshsync": lambda: each(lambda key: table.put(key, VALUE)),
                          "py-lmdb": lambda: each(to_lmdb),
                          "sqlite3": lambda: each(lambda key: database.execute(insert,
                                                                               (key, VALUE))),
                          "redis-py": lambda: each(lambda key: client.set(key, VALUE))}}


def columns(node):
    """Benchmarks of loading and columnar reads, on a table with three numeric columns."""
    rows = node.space("bench").table("numbers", {"a": "f4", "b": "f4", "c": "i4"})
    frame = {"key": KEYS, "a": [0.5] * COUNT, "b": [1.5] * COUNT, "c": list(range(COUNT))}

    def load():
        return rows.load(frame, key="key")
    load()
    frozen = node.space("bench").snapshot().freeze("numbers")
    order = np.random.default_rng(0).permutation(COUNT)

    def batches():
        matrix = frozen.matrix("f4")
        for begin in range(0, COUNT, 256):
            matrix[order[begin:begin + 256]]
        return COUNT
    return {"load rows": {"meshsync": load},
            "rows to columns": {"meshsync": lambda: rows.columns().rows},
            "shuffled batches of 256 from frozen rows": {"meshsync": batches}}


def measure(runs, server):
    """Return each store's CPU microseconds per entry, averaged over the fastest tenth of rounds."""
    found = {who: [] for who in runs}
    for _ in range(ROUNDS):
        for who, run in runs.items():
            begun = time.process_time() + server.seconds()
            count = run()
            found[who].append((time.process_time() + server.seconds() - begun) / count * 1e6)
    return {who: statistics.fmean(sorted(all_)[:max(1, ROUNDS // 10)])
            for who, all_ in found.items()}


def main():
    warnings.simplefilter("ignore", RuntimeWarning)  # The warning about many single writes.
    with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR")) as folder:
        server = Redis(folder)
        try:
            node, *rest = stores(folder, server)
            print(f"| µs of CPU for each entry | {' | '.join(WHO)} | to py-lmdb |")
            print("| --- | --- | --- | --- | --- | --- |")
            runs = {**reads(node, *rest[1:]), **writes(*rest), **single_writes(*rest),
                    **columns(node)}
            for what, by_whom in runs.items():
                found = measure(by_whom, server)
                cells = [f"{found[who]:.2f}" if who in found else "" for who in WHO]
                ratio = f"{found['meshsync'] / found['py-lmdb']:.1f}" if "py-lmdb" in found else ""
                print(f"| {what} | {' | '.join(cells)} | {ratio} |", flush=True)
            node.close()
        finally:
            server.close()


if __name__ == "__main__":
    main()
