#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Installs other databases and libraries by package, runs each on loopback on the same work as this
library, and prints one JSON object per system. A system that fails is marked as not run.

usage: bench/peers/run.py [--build build] [--dir FOLDER] [--no-install] [--only NAME] [--small]"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile

import etcd
import kit
import libraries
import nats
import postgres
import redis
import servers
import writes

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
OPTIONS = {"puts": 30000, "batch": 1000, "single": 100, "rounds": 3, "flights": 100, "pace_ms": 5,
           "heal": 10000}
SMALL = {"puts": 2000, "single": 20, "rounds": 1, "heal": 1000}
# Those that take milliseconds for a put, or more the more they hold.
SLOW_PUTS = 5000
SERVERS = ((redis, redis.Redis), (postgres, postgres.Postgres), (etcd, etcd.Etcd),
           (nats, nats.NatsTwo), (nats, nats.Nats), (nats, nats.NatsSynced))
LIBRARIES = (("Yjs", "yjs", False), ("Loro", "loro", False), ("Automerge", "automerge", True),
             ("Hyperbee on hypercore", "hyperbee", True), ("Autobase", "autobase", True))
SERVICES = {"redis-server": "redis-server", "postgresql": "postgresql", "etcd-server": "etcd",
            "nats-server": "nats-server"}


def install_servers():
    """What Debian has and is missing here. A server that its package starts is stopped again."""
    wanted = {module.PROGRAM: module.PACKAGE for module, _ in SERVERS}
    wanted.update(psql="postgresql-client", pip3="python3-pip", node="nodejs", npm="npm",
                  ss="iproute2")
    kit.install(wanted, SERVICES)


def own_round(options, build):
    """Writes as many puts to new stores as a server gets in all rounds, so that flushes count."""
    bulk = kit.entries(options["puts"] * options["rounds"], "bulk")
    few = bulk[:options["single"]]
    found = {key: len(work) / sum(writes.native(build, workload, work))
             for key, workload, work in (("batched", "batches", bulk), ("single", "single", few),
                                         ("in_flight", "flight", bulk),
                                         ("replicated", "replicated", bulk))}
    times = writes.native(build, "latency", few)
    return found | {f"seen_p{part}": 1000 * servers.quantile(times, part / 100)
                    for part in (50, 99)}


def own_figure(build, program, puts, what):
    """One result of a program in bench/."""
    text = subprocess.run(
        [os.path.join(build, "bench", program), "--puts", str(puts), "--single", "1", "--rounds",
         "1"], check=True, stdout=subprocess.PIPE, text=True,
        env=dict(os.environ, TMPDIR=tempfile.gettempdir())).stdout
    return next(result["meshsync"]["median"] for result in map(json.loads, text.splitlines())
                if result["what"] == what)


def one(name, run):
    """Whatever happens to one, the others are still measured."""
    print(f"measuring {name}", file=sys.stderr)
    folder = tempfile.mkdtemp(prefix="meshsync-peer-")
    os.chmod(folder, 0o755)
    try:
        result = run(folder)
    except Exception as error:  # pylint: disable=broad-exception-caught
        result = {"not_run": " ".join(f"{type(error).__name__}: {error}".split())[:200]}
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return {"name": name, **result}


def server(module, make, options):
    if kit.find(module.PROGRAM) is None:
        return lambda folder: {"not_run": f"the package {module.PACKAGE} cannot be had here"}
    version = kit.version(module.PROGRAM)
    if make is nats.NatsSynced and not nats.can_sync():
        return lambda folder: {"not_run": f"{version} cannot sync before it answers, 2.10 can"}
    return lambda folder: {"version": version, **servers.measure(make, folder, options)}


def library(module, options, build):
    def run(folder):
        place = libraries.install(module, os.path.join(build, "peers"))
        return libraries.measure(place, module, folder, options)
    return run


def measure(given, options):
    chosen = [(make.name, server(module, make, options)) for module, make in SERVERS]
    slowly = {**options, "puts": min(options["puts"], SLOW_PUTS), "rounds": 1}
    chosen += [(name, library(module, slowly if slow else options, given.build))
               for name, module, slow in LIBRARIES]
    chosen = [one for one in chosen if given.only.lower() in one[0].lower()]
    results = []
    ours = [own_round(options, given.build)]
    for i, (name, run) in enumerate(chosen):
        results.append(one(name, run))
        if i == len(chosen) // 2:
            ours.append(own_round(options, given.build))
    ours.append(own_round(options, given.build))
    return [{"name": "meshsync", "durability": "synced at each node before it is shown",
             "synced": True, "heals": "both, as siblings", "kept": options["heal"], "nodes": 2,
             **{key: statistics.median(run[key] for run in ours) for key in ours[0]},
             "wire": own_figure(given.build, "bench_replicate", options["batch"], "wire, singly"),
             "heal": own_figure(given.build, "bench_heal", options["heal"],
                                "keys written on both sides of a cut")}, *results]


def main():
    parser = argparse.ArgumentParser(description="Runs peers beside this library.")
    parser.add_argument("--build", default=os.path.join(ROOT, "build"))
    parser.add_argument("--dir", default=tempfile.gettempdir(), help="where the stores are")
    parser.add_argument("--no-install", action="store_true")
    parser.add_argument("--only", default="", help="peers with this in their name")
    parser.add_argument("--small", action="store_true", help="to see that it works")
    given = parser.parse_args()
    given.build = os.path.abspath(given.build)
    tempfile.tempdir = os.path.abspath(given.dir)
    if not given.no_install:
        install_servers()
        kit.install_python(os.path.join(given.build, "peers", "python"), "grpc", etcd.GRPC)
    options = {**OPTIONS, **(SMALL if given.small else {})}
    for result in measure(given, options):
        print(json.dumps(result))


if __name__ == "__main__":
    sys.exit(main())
