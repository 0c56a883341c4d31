#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the benchmark programs, stores their results in bench/results/, and regenerates the tables
of docs/reference/performance.md. Each table lies between <!-- figures: NAME --> and
<!-- figures end -->.

usage: bench/run.py [--build build] [--dir FOLDER] [--large] [--only NAME] [--document] [-- OPTIONS]
The stores are created in FOLDER, so the results depend on that disk."""

import argparse
import datetime
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import textwrap

import monitored
import nodes
import sinks
import webhook
from ml import harness
from peers import cdc_table, files_table, http_table, kafka_table
from peers import table as table_of_peers

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(HERE)
DOCUMENT = os.path.join(ROOT, "docs", "reference", "performance.md")
MARKS = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- figures end -->)", re.DOTALL)
PLOT = "performance.svg"
PROGRAMS = ("local", "read", "replicate", "catchup", "heal", "memory", "idle", "session",
            "encrypted", "encrypted_files",
            "turns", "client", "arrow", "monitored", "sinks", "webhook",
            "relay")
LARGE = ("read", "memory", "catchup", "heal")
SIZE_BYTES_MAX = 3 << 19
SIZES = {"normal": ["--puts", "10000", "--rounds", "10"],
         "large": ["--puts", "1000000", "--batch", "10000", "--rounds", "10", "--sorted", "1"],
         # Each round sets up two spaces of 20 members, and waits for thousands of commits.
         "relay": ["--puts", "10000", "--rounds", "5"]}
# For each result with a target: the number of the target, and the ratio to reach.
TARGETS = {
    "local: batched": ("1", 0.75),
    "read: batched puts on top": ("1", 0.75),
    "local: batches in flight": ("1b", 2),
    "local: 64 threads singly": ("2", 0.5),
    "local: single": ("3", 0.8),
    "read: random get": ("4", 0.6),
    "read: ordered scan": ("4", 0.4),
    "replicate: throughput, pipelined": ("5", 2),
    "replicate: 64 threads singly": ("6", 0.5),
    "replicate: put to visible": ("7", 1 / 1.3),
    "replicate: put to visible, p99": ("7", 0.5),
    "replicate: wire, batches of 64": ("9", 116 / 142),
    "replicate: wire, singly": ("9", 116 / 396),
    "catchup: bytes of 10, much in common": ("8", 1160 / (1160 * 1.25 + 500)),
    "catchup: bytes of 1000, little in common": ("8", 116000 / (116000 * 1.25 + 500)),
    "catchup: bytes of 1000, much in common": ("8", 116000 / (116000 * 1.25 + 500)),
    "catchup: bytes of 100000, much in common": ("8", 1 / 1.25),
    "catchup: time of 10, much in common": ("8", 0.8),
    "catchup: time of 1000, much in common": ("8", 0.8),
    "catchup: time of 100000, much in common": ("8", 0.8),
    "catchup: bytes of 10, 10 M in common": ("8", 1160 / (1160 * 1.25 + 500)),
    "catchup: bytes of 1000, 10 M in common": ("8", 116000 / (116000 * 1.25 + 500)),
    "catchup: time of 10, 10 M in common": ("8", 0.8),
    "catchup: time of 1000, 10 M in common": ("8", 0.8),
    "heal: increments of 5 nodes": ("11", 1),
    "memory: an idle node, private": ("12", 1),
    "memory: 100 k keys, private": ("12", 1),
    "memory: 10 M keys, private": ("12", 1),
    "read: disk": ("13", 1 / 2.3),
    "memory: 10 M keys, opening": ("13", 1),
    "size: shared library, stripped": ("14", 1),
    "idle: processor with 10 peers": ("14", 1),
    "meshnode: idle processor with 10 peers": ("14", 1),
    "meshnode: private memory with 10 peers": ("12", 1),
    "session: records in bulk": ("15", 0.9),
    "idle: many spaces, processor": ("16", 1),
    "idle: many spaces, traffic": ("16", 1),
    "idle: many spaces, put to visible": ("16", 1 / 1.2),
    "turns: keys of ten devices": ("18", 1 / 1.5),
    "catchup: single ops of 50 actors": ("17", 0.5),
    "catchup: single ops of 1000 actors": ("17", 0.5),
    "client: single": ("19", 0.8),
    "client: batched": ("19", 0.8),
    "client: 64 threads singly": ("19", 0.8),
    "monitored: replication": ("20", 0.95),
    "sinks: stalled, commits": ("21", 0.95),
    "webhook: requests": ("21", 0.4),
    "relay: catch-up, one backlog": ("22", 1 / 1.5),
    "relay: catch-up, small envelopes": ("22", 1 / 1.5),
    "relay: put to visible": ("22", 1 / 3),
    "encrypted: single": ("22", 1 / 1.5),
    "encrypted: batched": ("22", 1 / 3),
    "encrypted: cached get": ("22", 1 / 1.3),
    "encrypted: cached scan": ("22", 1 / 2.5),
    "encrypted: uncached get": ("22", 1 / 4),
    "encrypted: uncached scan": ("22", 1 / 2.5),
}

# The tables of the manual. Each maps the name of a result to its title and its baseline.
TABLES = {
    "writes": {
        "local: batched": ("Batches, one at a time", "LMDB, same batches"),
        "local: batches in flight": ("Batches, 100 in flight", "LMDB, one commit per batch"),
        "local: batches in flight, grouped":
            ("Batches, 100 in flight", "LMDB, one commit for all batches"),
        "read: batched puts on top": ("Batches into a loaded store", "LMDB, same batches"),
        "local: single": ("Single puts, one at a time", "LMDB, one commit per put"),
        "local: flowing": ("Single puts, 1,000 in flight", "LMDB, 1,000 puts per commit"),
        "local: 64 threads singly": ("Single puts, 64 threads", "meshsync, batches"),
        "turns: keys of ten devices": ("Shared keys, single puts", "meshsync, unshared keys"),
        "turns: keys of ten devices, 20 together":
            ("Shared keys, batches of 20", "meshsync, unshared keys"),
        "client: single": ("Client process, single puts", "Owner with a reader attached"),
        "client: batched": ("Client process, batches", "Owner with a reader attached"),
        "client: 64 threads singly":
            ("Client process, single puts, 64 threads", "Owner with a reader attached"),
        "arrow: load of shuffled rows": ("Table load from Arrow", "meshsync, sorted puts"),
    },
    "reads": {
        "read: random get": ("Random get", "LMDB with checksums"),
        "read: random get, 2 threads": ("Random get, 2 threads", "meshsync, 1 thread"),
        "read: ordered scan": ("Ordered scan", "LMDB with checksums"),
        "arrow: read as Arrow arrays": ("Table read as Arrow", "meshsync, scan of plain values"),
    },
    "encrypted": {
        f"{bench}: {what}": (f"{subject}, {title}", baseline)
        for what, title in (("single", "single puts"), ("batched", "batches"),
                            *((f"{cache} {read}",) * 2 for cache in ("cached", "uncached")
                              for read in ("get", "scan")))
        for bench, subject, baseline in (("encrypted", "Encrypted node", "Plain node"),
                                         ("sqlcipher", "SQLCipher", "SQLite"))
    } | {
        f"encrypted_files: {what}": (f"Encrypted node, {what}", "Plain node")
        for what in ("adding a large file", "reading a large file", "reading 4 KiB at random")
    },
    "replication": {
        "replicate: throughput, pipelined": ("Replication, 100 batches in flight", "Copy loop"),
        "replicate: throughput, pipelined, grouped":
            ("Replication, 100 batches in flight", "Copy loop with group commit"),
        "replicate: throughput, each waiting": ("Replication, one batch at a time", "Copy loop"),
        "replicate: 64 threads singly":
            ("Replication, single puts, 64 threads", "meshsync, 100 batches in flight"),
        "replicate: put to visible": ("Replication latency, median", "Copy loop"),
        "replicate: put to visible, p99": ("Replication latency, p99", "Copy loop"),
        **{f"relay: {what}": (f"Through a relay: {what}", "A trusted hub")
           for what in ("upload of a backlog", "catch-up, one backlog", "catch-up, small envelopes",
                        "put to visible", "upload of a file", "catch-up, one file")},
        "monitored: replication": ("Replication with metrics and audit", "meshnode without them"),
        "sinks: stalled, commits": ("Local commits with a stalled sink", "No sink"),
        "webhook: requests": ("Signed webhook to nginx", "`wrk` with one connection"),
        "sinks: stalled, memory": ("Memory with a sink stalled for 1 M changes", "No sink"),
        **{f"sinks: events, {kind}": (f"Events for a sink, {kind}", "`meshnode watch`")
           for kind in ("text", "JSON", "rows")},
    },
    "network": {
        "replicate: wire, batches of 64": ("Bytes per put, batches of 64", "Payload size"),
        "replicate: wire, singly": ("Bytes per put, single puts", "Payload size"),
        "replicate: wire, batches of 64, compressed":
            ("Bytes per put, batches of 64, compressed", "Payload size"),
        "replicate: wire, singly, compressed":
            ("Bytes per put, single puts, compressed", "Payload size"),
        "session: records in bulk": ("Encrypted transport", "libsodium over a socket"),
        "session: values of 64 KiB, node to node":
            ("Replication of 64 KiB values", "libsodium over a socket"),
    },
    "catchup": {
        "catchup: time of 1000, little in common":
            ("Catch-up rate, 1,000 puts, small store", "Live replication"),
        "catchup: time of 10, much in common": ("Catch-up rate, 10 puts", "Live replication"),
        "catchup: time of 1000, much in common": ("Catch-up rate, 1,000 puts", "Live replication"),
        "catchup: time of 100000, much in common":
            ("Catch-up rate, 100,000 puts", "Live replication"),
        "catchup: single ops of 50 actors": ("Catch-up rate, 50 actors", "Live replication"),
        "catchup: bytes of a session, nothing to fetch": ("Catch-up bytes, no puts", "Budget"),
        "catchup: bytes of 1000, little in common":
            ("Catch-up bytes, 1,000 puts, small store", "Payload size"),
        "catchup: bytes of 10, much in common": ("Catch-up bytes, 10 puts", "Payload size"),
        "catchup: bytes of 1000, much in common": ("Catch-up bytes, 1,000 puts", "Payload size"),
        "catchup: bytes of 100000, much in common":
            ("Catch-up bytes, 100,000 puts", "Payload size"),
    },
    "concurrent": {
        "heal: keys written on both sides of a cut": ("Healing a partition", "Copy loop"),
        "heal: increments of 5 nodes": ("Counter increments on 5 nodes", "Live replication"),
    },
    "resources": {
        "read: disk": ("Disk space", "LMDB, no history"),
        "read: closing and opening": ("Close and reopen", "LMDB"),
        "memory: an idle node, opening": ("Open, empty node", "Budget"),
        "memory: 100 k keys, opening": ("Open, 100,000 keys", "Budget"),
        "memory: an idle node, private": ("Memory, empty node", "Budget"),
        "memory: 100 k keys, private": ("Memory, 100,000 keys", "Budget"),
        "read: private memory with the node open":
            ("Memory of the read benchmark", "Same process, node closed"),
        "meshnode: private memory with 10 peers": ("Memory of meshnode, 10 peers", "Budget"),
        "size: shared library, stripped": ("Size of the stripped shared library", "Budget"),
    },
    "idle": {
        "idle: processor with 10 peers": ("Idle CPU, 10 peers", "Budget"),
        "meshnode: idle processor with 10 peers": ("Idle CPU of meshnode, 10 peers", "Budget"),
        "idle: traffic with 10 peers": ("Idle traffic, 10 peers", "Budget for 1,000 nodes"),
        "idle: many spaces, processor": ("Idle CPU, 1,000 spaces", "meshsync, one space"),
        "idle: many spaces, traffic": ("Idle traffic, 1,000 spaces", "meshsync, one space"),
        "idle: many spaces, put to visible":
            ("Replication latency, 1,000 spaces", "meshsync, one space"),
    },
}
# Titles and baselines of all results, including those that only a run with --large produces.
LABELS = {
    **{name: label for labels in TABLES.values() for name, label in labels.items()},
    "memory: 10 M keys, private": ("Memory", "Budget"),
    "memory: 10 M keys, opening": ("Open", "Budget"),
    "catchup: bytes of 10, 10 M in common": ("Catch-up bytes, 10 puts", "Payload size"),
    "catchup: time of 10, 10 M in common": ("Catch-up rate, 10 puts", "Live replication"),
    "catchup: bytes of 1000, 10 M in common": ("Catch-up bytes, 1,000 puts", "Payload size"),
    "catchup: time of 1000, 10 M in common": ("Catch-up rate, 1,000 puts", "Live replication"),
    "catchup: single ops of 1000 actors": ("Catch-up rate, 1,000 actors", "Live replication"),
}
# Titles of the workloads of bench/profile.py.
WORKLOADS = {"batched": "Put in a batch", "threads": "Single put, 64 threads",
             "single": "Single put", "get": "Get", "absent": "Get of an absent key",
             "newest": "Get from a renewed snapshot", "scan": "Scan, per entry",
             "take": "Batched scan, per entry", "replicate": "Replicated put in a batch",
             "visible": "Replicated single put", "catchup": "Catch-up", "heal": "Healing",
             "counters": "Counter increment", "chained": "Catch-up of single puts"}


def processor():
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        for line in file:
            if line.startswith("model name"):
                return line.split(":", 1)[1].strip()
    return platform.machine()


def commit():
    try:
        found = subprocess.run(["git", "rev-parse", "--short", "HEAD"], cwd=ROOT, check=True,
                               capture_output=True, text=True)
    except (OSError, subprocess.CalledProcessError):
        return "unknown"
    return found.stdout.strip()


def file_system(folder):
    """The type of the file system. findmnt distinguishes ext2, ext3 and ext4; stat -f does not."""
    found = subprocess.run(["findmnt", "--noheadings", "--output", "FSTYPE", "--target", folder],
                           check=True, capture_output=True, text=True)
    return found.stdout.split()[-1]


def measure(program, folder, options):
    environment = dict(os.environ, TMPDIR=folder)
    found = subprocess.run([program] + options, check=True, stdout=subprocess.PIPE, text=True,
                           env=environment)
    return [json.loads(line) for line in found.stdout.splitlines()]


def number(value):
    return f"{value:,.0f}" if value >= 100 else f"{value:.2f}"


def name_of(result):
    return f"{result['bench']}: {result['what']}"


def label_of(result):
    """The title and the baseline of a result. Unknown results keep the program's own labels."""
    return LABELS.get(name_of(result), (name_of(result), result["against"]))


def spread(figures):
    """The median, followed by the range if the rounds differ."""
    low, median, high = (number(figures[key]) for key in ("min", "median", "max"))
    return median if low == high else f"{median} ({low} to {high})"


def table(results):
    rows = []
    for result in results:
        title, baseline = label_of(result)
        target_number, target = TARGETS.get(name_of(result), ("", None))
        own = spread(result["meshsync"])
        if name_of(result).startswith("catchup: time"):  # Small catch-ups are bound by latency.
            own += f"; {number(1000 * result['n'] / result['meshsync']['median'])} ms in total"
        verdict = "" if target is None else \
            f"{target:.2f}, {'met' if result['ratio'] >= target else 'missed'} (T{target_number})"
        rows.append([title, result["unit"], own, f"{baseline}: {spread(result['bare'])}",
                     f"{result['ratio']:.2f}", verdict, str(result["meshsync"]["rounds"])])
    return table_of_peers.lines_of(
        ["Benchmark", "Unit", "meshsync", "Baseline", "Ratio", "Target", "Rounds"], rows)


def grouped(results):
    """The results of each table, in order. Results that TABLES lacks go into the last table."""
    found = {name_of(result): result for result in results}
    groups = {group: [found.pop(name) for name in names if name in found]
              for group, names in TABLES.items()}
    groups[list(groups)[-1]] += found.values()
    return groups


def plot(results):
    """An SVG chart with one bar per target. A bar's length is the ratio divided by the target."""
    rows = [result for result in results if name_of(result) in TARGETS]
    height = 30 + 24 * len(rows)
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="760" height="{height}" '
             'font-family="sans-serif" font-size="13">',
             f'<rect width="760" height="{height}" fill="#ffffff"/>']
    for i, result in enumerate(rows):
        _, target = TARGETS[name_of(result)]
        part = result["ratio"] / target
        top = 10 + 24 * i
        colour = "#2a7f4f" if part >= 1 else "#b0562a"
        lines.append(f'<text x="270" y="{top + 14}" text-anchor="end">'
                     f'{label_of(result)[0]}</text>')
        lines.append(f'<rect x="280" y="{top}" width="{min(part, 2) * 180:.0f}" height="18" '
                     f'fill="{colour}"/>')
        lines.append(f'<text x="{288 + min(part, 2) * 180:.0f}" y="{top + 14}">'
                     f'{result["ratio"]:.2f}</text>')
    lines.append(f'<line x1="460" y1="4" x2="460" y2="{height - 18}" stroke="#333333"/>')
    lines.append(f'<text x="460" y="{height - 4}" text-anchor="middle">target</text>')
    return "\n".join(lines + ["</svg>", ""])


def kept(name):
    """The stored results of a program, or an empty list if it has not been run."""
    path = os.path.join(HERE, "results", name + ".json")
    if not os.path.exists(path):
        return []
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def profiles():
    path = os.path.join(HERE, "results", "profile.json")
    if not os.path.exists(path):
        return []
    with open(path, encoding="utf-8") as file:
        found = json.load(file)
    rows = []
    for one in found:
        most = ", ".join(f"{name} {count:.3g}" for name, count in one["by_name"].items())
        rows.append([f"{WORKLOADS.get(one['name'], one['name'])} (`{one['name']}`)",
                     f"{one['ops']:,}", f"{one['instructions']:,.0f}", f"{one['allocations']:.3g}",
                     f"{one['calls']:.3g}", most])
    return table_of_peers.lines_of(["Workload", "Operations", "Instructions", "Allocations",
                                    "System calls", "Most frequent system calls"], rows)


def peers(name, formatter):
    """The tables that compare meshsync with other systems, by name."""
    path = os.path.join(HERE, "results", name + ".json")
    if not os.path.exists(path):
        return {}
    with open(path, encoding="utf-8") as file:
        return formatter.document(json.load(file))


def conditions(results, folder):
    first = results[0]
    load = os.getloadavg()[0]
    return [f"Commit {commit()}, {datetime.date.today().isoformat()}, {first['cpus']} cores of "
            f"{processor()}, Linux {first['kernel']}, file system {file_system(folder)}. The load "
            f"average at the end of the run, including other programs, was {load:.1f}.", ""]


def write_tables(path, tables):
    """Replaces the text between each pair of marks with the table of that name."""
    with open(path, encoding="utf-8") as file:
        text = file.read()
    missing = set(tables) - {match.group(2) for match in MARKS.finditer(text)}
    if missing:
        sys.exit(f"{path} has no marks for these tables: {', '.join(sorted(missing))}")

    def replace(match):
        lines = tables.get(match.group(2), [])
        return match.group(1) + "\n" + "\n".join(lines) + "\n\n" + match.group(3)
    with open(path, "w", encoding="utf-8") as file:
        file.write(MARKS.sub(replace, text))


def size(build, like):
    """The size of the stripped shared library, as a result with the same metadata as like."""
    library = os.path.realpath(os.path.join(build, "libmeshsync.so"))
    with tempfile.NamedTemporaryFile() as file:
        subprocess.run(["strip", "--strip-unneeded", "-o", file.name, library], check=True)
        found = os.path.getsize(file.name)
    sides = {"bare": SIZE_BYTES_MAX / 1024, "meshsync": found / 1024}
    result = {key: like[key] for key in ("schema", "library", "kernel", "cpus")}
    result.update(bench="size", what="shared library, stripped", unit="KiB", n=1,
                  against="budget", ratio=round(SIZE_BYTES_MAX / found, 3))
    for side, value in sides.items():
        result[side] = {"rounds": 1, "min": value, "median": value, "max": value}
    return result


def measure_all(given):
    names = [name for name in (LARGE if given.large else PROGRAMS) if given.only in name]
    os.makedirs(os.path.join(HERE, "results"), exist_ok=True)
    results = []
    for name in names:
        options = given.options or SIZES.get(name, SIZES["large" if given.large else "normal"])
        program = os.path.join(given.build, "bench", "bench_" + name)
        if name == "monitored":
            program = os.path.join(given.build, "unaudited", "meshnode")
        if name == "sinks":
            program = os.path.join(given.build, "meshnode-exec")
        if name == "webhook":
            program = os.path.join(given.build, "meshnode-webhook")
        if not os.access(program, os.X_OK):
            sys.exit(f"{program} does not exist: run 'make benches'")
        found = (monitored.measure(given.build, given.dir) if name == "monitored"
                 else sinks.measure(given.build, given.dir) if name == "sinks"
                 else webhook.measure(given.build, given.dir) if name == "webhook"
                 else measure(program, given.dir, options))
        if name == "memory" and not given.large:
            found.append(size(given.build, found[0]))
        if name == "idle" and not given.large:
            found += nodes.measure(given.build, found[0])
        file_name = name + ("-large" if given.large else "") + ".json"
        with open(os.path.join(HERE, "results", file_name), "w", encoding="utf-8") as file:
            for result in found:
                file.write(json.dumps(result) + "\n")
        results += found
    if not given.large and not given.only:
        with open(os.path.join(HERE, "results", "conditions.txt"), "w",
                  encoding="utf-8") as file:
            file.write("\n".join(conditions(results, given.dir)))


def main():
    parser = argparse.ArgumentParser(description="Runs the benchmarks and updates the manual.")
    parser.add_argument("--build", default=os.path.join(ROOT, "build"))
    parser.add_argument("--dir", default=os.environ.get("TMPDIR", "/tmp"))
    parser.add_argument("--large", action="store_true", help="use 10 million keys, loaded in order")
    parser.add_argument("--only", default="", help="run only programs whose name contains this")
    parser.add_argument("--document", action="store_true",
                        help="only regenerate the tables from the stored results")
    parser.add_argument("options", nargs="*", help="options for the programs, after --")
    given = parser.parse_args()
    if not given.document:
        measure_all(given)
    results = [result for name in PROGRAMS for result in kept(name)]
    with open(os.path.join(HERE, "results", "conditions.txt"), encoding="utf-8") as file:
        where = file.read()
    groups = grouped(results)
    with open(os.path.join(ROOT, "docs", "reference", PLOT), "w", encoding="utf-8") as file:
        file.write(plot([result for group in groups.values() for result in group]))
    write_tables(DOCUMENT, {
        "conditions": textwrap.wrap(where, 98, initial_indent="> ", subsequent_indent="> "),
        **{name: table(group) for name, group in groups.items()},
        "large": table([result for name in LARGE for result in kept(name + "-large")]),
        "profile": profiles(), **peers("peers", table_of_peers), **peers("files", files_table),
        **peers("http", http_table), **peers("kafka", kafka_table), **peers("cdc", cdc_table),
        **harness.document()})
    for line in table(results):
        print(line)


if __name__ == "__main__":
    main()
