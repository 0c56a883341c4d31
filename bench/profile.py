#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Counts the system calls, allocations and instructions per operation of each workload. It takes
the difference between a run of N operations and a run of 3N, which cancels the cost of opening and
closing. For workloads with two nodes, both nodes are counted.

usage: bench/profile.py [--build build] [--dir FOLDER] [--perf] [WORKLOAD ...]
Requires strace and valgrind. With --perf, it prints a CPU profile from perf instead."""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(HERE)
OPS = {True: 100, False: 4000}  # N for workloads with single operations, and with batches.
CALLS_SHOWN = 3
PERF_OPS = 50000  # Fits in one transaction.


def run(command, folder):
    environment = dict(os.environ, TMPDIR=folder)
    found = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                           env=environment, check=False)
    if found.returncode != 0:
        sys.exit(f"{' '.join(command)}:\n{found.stdout}")
    return found.stdout


def calls(command, folder):
    """The number of system calls in one run, by name."""
    with tempfile.NamedTemporaryFile("r") as file:
        run(["strace", "-f", "-c", "-o", file.name] + command, folder)
        lines = [line.split() for line in file.read().splitlines()]
    return {line[-1]: int(line[3]) for line in lines
            if len(line) >= 5 and line[3].isdigit() and line[-1] != "total"}


def allocations(command, folder):
    text = run(["valgrind", "--tool=memcheck", "--undef-value-errors=no"] + command, folder)
    return int(re.search(r"total heap usage: ([\d,]+) allocs", text).group(1).replace(",", ""))


def instructions(command, folder):
    with tempfile.NamedTemporaryFile() as file:
        text = run(["valgrind", "--tool=callgrind", "--callgrind-out-file=" + file.name] + command,
                   folder)
    return int(re.search(r"Collected : (\d+)", text).group(1))


def profile(program, folder, name, step):
    few = max(OPS[step == 1], step)
    sides = [[program, name, str(few)], [program, name, str(few * 3)]]
    made = [calls(side, folder) for side in sides]
    by_name = {key: round((made[1][key] - made[0].get(key, 0)) / (few * 2), 4) for key in made[1]}
    counted = {kind.__name__: [kind(side, folder) for side in sides]
               for kind in (allocations, instructions)}
    result = {"name": name, "ops": few * 2, "calls": round(sum(by_name.values()), 4),
              "by_name": dict(sorted(by_name.items(), key=lambda one: -one[1])[:CALLS_SHOWN])}
    for key, (less, more) in counted.items():
        result[key] = round((more - less) / (few * 2), 3)
    return result


def perf(program, folder, name):
    """Prints the functions with the most samples across all threads."""
    with tempfile.NamedTemporaryFile() as file:
        run(["perf", "record", "-q", "-o", file.name, program, name, str(PERF_OPS)], folder)
        text = run(["perf", "report", "-i", file.name, "--stdio", "--percent-limit", "2",
                    "--sort", "symbol"], folder)
    print(f"{name}, {PERF_OPS:,} ops")
    for line in text.splitlines():
        if line.strip() and not line.startswith("#"):
            print("  " + line.strip())


def main():
    parser = argparse.ArgumentParser(description="Counts the cost of one operation.")
    parser.add_argument("--build", default=os.path.join(ROOT, "build"))
    parser.add_argument("--dir", default=os.environ.get("TMPDIR", "/tmp"))
    parser.add_argument("--perf", action="store_true", help="print a CPU profile instead")
    parser.add_argument("workloads", nargs="*", help="default: all")
    given = parser.parse_args()
    program = os.path.join(given.build, "bench", "bench_profile")
    listed = [line.split() for line in run([program, "--list"], given.dir).splitlines()]
    for name, step in listed:
        if given.workloads and name not in given.workloads:
            continue
        if given.perf:
            perf(program, given.dir, name)
            continue
        print(json.dumps(profile(program, given.dir, name, int(step))), flush=True)


if __name__ == "__main__":
    main()
