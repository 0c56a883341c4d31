#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Installs other databases and libraries by package, runs each on loopback on the same work as this
library, and writes bench/results/peers.json. What cannot be had or fails is marked so.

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

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
RESULT = os.path.join(ROOT, "bench", "results", "peers.json")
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
OWN = {"local: batched": "batched", "local: batches in flight": "in_flight",
       "local: single": "single", "replicate: throughput, pipelined": "replicated",
       "replicate: put to visible": "seen_p50", "replicate: put to visible, p99": "seen_p99",
       "replicate: wire, singly": "wire", "heal: keys written on both sides of a cut": "heal"}


def install_servers():
    """What Debian has and is missing here. A server that its package starts is stopped again."""
    wanted = {module.PROGRAM: module.PACKAGE for module, _ in SERVERS}
    wanted.update(psql="postgresql-client", pip3="python3-pip", node="nodejs", npm="npm",
                  ss="iproute2")
    kit.install(wanted, SERVICES)


def own(options, folder, build):
    """This library and the bare loop, measured by the programs of bench/, on the same disk."""
    found = {"meshsync": {}, "bare": {}}
    for program in ("local", "replicate", "heal"):
        # What is in flight or replicated is that of all rounds together.
        puts = str(options["heal"] if program == "heal" else options["puts"] // options["rounds"])
        text = subprocess.run(
            [os.path.join(build, "bench", "bench_" + program), "--puts", puts, "--single",
             str(options["single"]), "--rounds", str(options["rounds"])], check=True,
            stdout=subprocess.PIPE, text=True, env=dict(os.environ, TMPDIR=folder)).stdout
        for result in map(json.loads, text.splitlines()):
            key = OWN.get(f"{result['bench']}: {result['what']}")
            if key:
                for side, figures in found.items():
                    figures[key] = result[side]["median"]
    return found


def one(name, run):
    """Whatever happens to one, the others are still measured."""
    print(name, end=": ", flush=True)
    folder = tempfile.mkdtemp(prefix="meshsync-peer-")
    os.chmod(folder, 0o755)
    try:
        result = run(folder)
    except Exception as error:  # pylint: disable=broad-exception-caught
        result = {"not_run": " ".join(f"{type(error).__name__}: {error}".split())[:200]}
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    print(json.dumps(result), flush=True)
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
    ours = []

    def again(folder):
        ours.append(own(options, folder, given.build))
        return ours[-1]["meshsync"]
    chosen = [(make.name, server(module, make, options)) for module, make in SERVERS]
    slowly = {**options, "puts": min(options["puts"], SLOW_PUTS)}
    chosen += [(name, library(module, slowly if slow else options, given.build))
               for name, module, slow in LIBRARIES]
    chosen = [one for one in chosen if given.only.lower() in one[0].lower()]
    results = []
    one("meshsync", again)
    for i, (name, run) in enumerate(chosen):
        results.append(one(name, run))
        if i == len(chosen) // 2:
            one("meshsync", again)
    one("meshsync", again)
    sides = {side: {key: statistics.median(run[side][key] for run in ours) for key in OWN.values()}
             for side in ("meshsync", "bare")}
    return [{"name": "meshsync", "durability": "synced at each node before it is shown",
             "synced": True, "heals": "both, as siblings", "kept": options["heal"], "nodes": 2,
             **sides["meshsync"]},
            {"name": "bare loop", "durability": "the same, by LMDB, TCP and msgpack alone",
             "synced": True, "heals": "copies, and overwrites", "nodes": 2, **sides["bare"],
             "wire": None}] + results


def main():
    parser = argparse.ArgumentParser(description="Runs peers beside this library.")
    parser.add_argument("--build", default=os.path.join(ROOT, "build"))
    parser.add_argument("--dir", default=tempfile.gettempdir(), help="where the stores are")
    parser.add_argument("--no-install", action="store_true")
    parser.add_argument("--only", default="", help="peers with this in their name, not written")
    parser.add_argument("--small", action="store_true", help="to see that it works")
    given = parser.parse_args()
    given.build = os.path.abspath(given.build)
    tempfile.tempdir = os.path.abspath(given.dir)
    if not given.no_install:
        install_servers()
        kit.install_python(os.path.join(given.build, "peers", "python"), "grpc", etcd.GRPC)
    options = {**OPTIONS, **(SMALL if given.small else {})}
    results = measure(given, options)
    if given.only:
        return
    found = {"options": options, "load": round(os.getloadavg()[2], 1), "peers": results}
    with open(RESULT, "w", encoding="utf-8") as file:
        json.dump(found, file, indent=1)
        file.write("\n")


if __name__ == "__main__":
    sys.exit(main())
