#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the PostgreSQL source with PostgreSQL's own subscriber on pgbench's tables, and updates
bench/results/cdc.json. A run with any size option is not stored."""

import argparse
import importlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SIZES = {"scale": 10, "transactions": 50_000, "samples": 15_000, "rounds": 3}
WARM_UP = 200  # Transactions before latency counts.
# The history row is a transaction's last, so `sent` is the time just before its commit.
HISTORY = """alter table pgbench_history add id serial primary key,
             add sent float8 default extract(epoch from clock_timestamp())"""


def pgbench(server, *words):
    return [f"{server.bin}/pgbench", server.conninfo(), *map(str, words)]


def run(argv, **more):
    subprocess.run(argv, check=True, capture_output=True, **more)


class Connector:
    def __init__(self, harness, origin):
        self.node = origin.place.node("node").configure(harness.section(
            "source", "pg", driver="postgres", publication="p",
            conninfo_file=origin.place.write("conninfo", origin.conninfo())))
        self.start, self.stop, self.folder = self.node.start, self.node.stop, self.node.folder

    def copied(self):
        records = self.node.values("meshsync.connectors").values()
        return any(record.get("position") and not record.get("partial") for record in records)

    def has(self, number):
        return self.node.run("get", "s", "pgbench_history", number).code == 0

    def arrivals(self):
        watch = self.node.place.adopt(subprocess.Popen(
            [self.node.program, "-d", self.folder, "watch", "s", "--collection", "pgbench_history"],
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        return (json.loads(line)["value"]["sent"] for line in watch.stdout)

    def close(self):
        self.stop()


class Subscriber:
    def __init__(self, server, origin, synced):
        self.server, self.folder = server, server.folder
        run(pgbench(server, "-i", "-I", "dtp"))
        self.client = importlib.import_module("psycopg").connect(server.conninfo(), autocommit=True)
        server.sql(f"""{HISTORY}; create subscription s connection '{origin.conninfo()}'
            publication p with (enabled = false, synchronous_commit = {synced})""")

    def start(self):
        self.client.execute("alter subscription s enable")

    def stop(self):
        self.client.execute("alter subscription s disable")

    def copied(self):
        """The handover to the apply worker, which can idle for a second, is not counted."""
        return self.client.execute("select bool_and(srsubstate in ('f', 's', 'r')) "
                                   "from pg_subscription_rel").fetchone()[0]

    def has(self, number):
        return self.client.execute(f"select from pgbench_history where id = {number}").rowcount

    def arrivals(self):
        self.client.execute("""create function arrived() returns trigger language plpgsql as
            $$begin perform pg_notify('arrived', new.sent::text); return null; end$$;
            create trigger arrived after insert on pgbench_history for each row
            execute function arrived();
            alter table pgbench_history enable always trigger arrived; listen arrived""")
        return (float(notice.payload) for notice in self.client.notifies())

    def close(self):
        self.client.close()
        self.server.kill()


def latency(origin, system, samples):
    """One long run, because a short one would either miss or overweight a flush of the memtable."""
    arrivals = system.arrivals()
    load = origin.place.adopt(subprocess.Popen(pgbench(origin, "-n", "-R", 200, "-T", 3600),
                                               stdout=subprocess.DEVNULL))
    delays = [(time.time() - sent) * 1000 for _, sent in
              zip(range(WARM_UP + samples), arrivals, strict=False)][WARM_UP:]
    load.kill()
    load.wait()
    arrivals.close()
    return {"median": statistics.median(delays), "p99": statistics.quantiles(delays, n=100)[98],
            "max": max(delays)}


def measure(harness, origin, system, sizes, samples):
    def wait(condition):
        if not harness.wait(condition, 0.05):
            raise RuntimeError(f"{type(system).__name__} did not finish")

    def seconds(done):
        origin.sql("checkpoint")
        begin = time.monotonic()
        system.start()
        wait(done)
        return time.monotonic() - begin

    def wait_stopped():
        wait(lambda: not origin.sql("select 1 from pg_replication_slots where active"))

    origin.sql("truncate pgbench_history restart identity; vacuum analyze")
    found = {"snapshot": sizes["scale"] * 100_011 / seconds(system.copied)}
    origin.sql("insert into pgbench_history (id) values (0)")
    wait(lambda: system.has(0) and origin.sql("select count(*) from pg_replication_slots") == "1")
    system.stop()
    wait_stopped()
    count = sizes["transactions"]
    run(pgbench(origin, "-n", "-M", "prepared", "-t", count),
        env=dict(os.environ, PGOPTIONS="-c synchronous_commit=off"))
    found["catch-up"] = count / seconds(lambda: system.has(count))
    if samples:
        found.update(latency(origin, system, samples))
    system.close()
    wait_stopped()
    origin.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots")
    shutil.rmtree(system.folder)
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=ROOT / "build")
    parser.add_argument("--dir", type=os.path.abspath, help="where to create the stores")
    for name, default in SIZES.items():
        parser.add_argument(f"--{name}", type=int, default=default, help=f"default: {default}")
    given = parser.parse_args()
    sizes = {name: getattr(given, name) for name in SIZES}
    os.environ["MESHNODE"] = str(given.build / "meshnode")
    tempfile.tempdir = given.dir
    sys.path.insert(0, str(ROOT / "tests/connect"))
    harness, servers = map(importlib.import_module, ("harness", "servers"))
    harness.clients()
    found = {"conditions": {**sizes, "load": round(os.getloadavg()[0], 1)}}
    with harness.Place("cdc") as place:
        def server(level):
            # By default, a subscriber may wait 5 s before it starts a worker.
            return servers.Postgres(place, fsync="on", shared_buffers="512MB", max_wal_size="4GB",
                                    wal_retrieve_retry_interval="20ms", wal_level=level).start()

        origin = server("logical")
        run(pgbench(origin, "-i", "-s", given.scale))
        origin.sql(f"{HISTORY}; create publication p for all tables")
        systems = {"meshsync": lambda: Connector(harness, origin),
                   "default": lambda: Subscriber(server("replica"), origin, "off"),
                   "synced": lambda: Subscriber(server("replica"), origin, "on")}
        rounds = {name: [] for name in systems}
        for name in list(systems) * given.rounds:
            samples = 0 if rounds[name] else given.samples
            rounds[name].append(measure(harness, origin, systems[name](), sizes, samples))
            print(name, json.dumps(rounds[name][-1]), flush=True)
    for name, results in rounds.items():
        found[name] = {key: round(statistics.median(one[key] for one in results if key in one), 2)
                       for key in results[0]}
    if sizes == SIZES:
        (ROOT / "bench/results/cdc.json").write_text(json.dumps(found, indent=1) + "\n")


if __name__ == "__main__":
    main()
