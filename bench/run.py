#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the benchmarks part by part. After each part, it stores the results and their conditions in
bench/results and regenerates the pages. A part that fails keeps its previous results."""

import argparse
import datetime
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import monitored
import nodes
import pages
import sinks
import targets
import webhook
from peers import kit

ROOT = pages.ROOT
PY_LMDB = "lmdb==1.7.5"


def output(*command, **environment):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, cwd=ROOT,
                          env=os.environ | environment).stdout


def results_of(*command, **environment):
    """Runs a program that prints one JSON object per line, and shows the lines as they come."""
    results = []
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=ROOT,
                          env=os.environ | environment) as process:
        for line in process.stdout:
            print(line, end="", flush=True)
            results.append(json.loads(line))
    if process.returncode != 0:
        raise subprocess.CalledProcessError(process.returncode, command)
    return results


def commit():
    if not Path(ROOT, ".git").exists():  # git would report a repository around a source archive.
        return "unknown"
    try:
        changed = output("git", "status", "--porcelain", "--untracked-files=no", "--", ".",
                         ":!bench/results", ":!docs", ":!*.md")
        return output("git", "rev-parse", "--short", "HEAD").strip() + \
            (" with local changes" if changed else "")
    except (OSError, subprocess.CalledProcessError):
        return "unknown"


def machine(folder):
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text(encoding="utf-8"))
    gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    system = output("findmnt", "--noheadings", "--output", "FSTYPE", "--target", folder).split()[-1]
    return (f"{os.cpu_count()} cores of {model[1] if model else platform.machine()}, {gib:.0f} GiB "
            f"of memory, Linux {platform.release()}, {system}")


def budgeted(bench, what, unit, value, budget):
    return {"bench": bench, "what": what, "unit": unit, "n": 1, "against": "budget",
            "bare": nodes.figures([budget]), "meshsync": nodes.figures([value]),
            "ratio": round(budget / value, 3)}


def library_size(build):
    with tempfile.NamedTemporaryFile() as file:
        output("strip", "--strip-unneeded", "-o", file.name, f"{build}/libmeshsync.so")
        return {"bench": "size", "what": "shared library, stripped",
                "kib": round(os.path.getsize(file.name) / 1024)}


def python_reads(build):
    packages = f"{build}/peers/python"
    kit.install_python(packages, "lmdb", PY_LMDB)
    return results_of(sys.executable, "bench/python_read.py",
                      PYTHONPATH=f"{build}/python:{packages}")


def prepare(parts, build):
    """Installs and builds what the group "data" needs, before any part is measured."""
    def run(*command):
        subprocess.run(command, check=True, cwd=ROOT, stdin=subprocess.DEVNULL)
    if set(parts) & set(pages.GROUPS["data"]):
        run("sh", "mk/deps.sh", "build")
        folder = Path(build).relative_to(ROOT) if Path(build).is_relative_to(ROOT) else build
        run("make", f"-j{os.cpu_count()}", f"O={folder}", "python-programs")
    if "sites" in parts:
        run(sys.executable, "bench/sites.py", "--install", "--build", build)


def measure(part, given):
    build, small = given.build, given.trial is not None
    rows = 10000 if small else given.rows

    def program(options="--puts 10000 --rounds 10"):
        path = f"{build}/bench/bench_{part}"
        return results_of(path, MESHSYNC_BENCH_SMALL="1") if small else \
            results_of(path, *options.split())

    def script(command, if_small=""):
        return results_of(sys.executable, *command.split(), *(if_small.split() if small else ()),
                          "--build", build)
    return {
        "sites": lambda: script("bench/sites.py", "--scale 0.01 --rounds 1"),
        "sql": lambda: script("bench/sql.py", "--small"),
        "epoch": lambda: script("bench/epoch.py", "--small"),
        "start": lambda: script("bench/start.py", "--small"),
        "writes": lambda: script("bench/peers/writes.py --json", "--puts 100 --rounds 1"),
        "peers": lambda: script("bench/peers/run.py", "--small"),
        "links": lambda: script("bench/links.py", "--seconds 2"),
        "push": lambda: script("bench/push_pull.py", "--scale 0.02"),
        "bindings": lambda: script("bench/bindings/rates.py --cpu", "--rounds 1"),
        "python": lambda: python_reads(build),
        "instructions": lambda: [
            budgeted(part, one["name"], "instructions", one["instructions"],
                     targets.CEILINGS[f"{part}: {one['name']}"])
            for one in script("bench/profile.py batched replicate")],
        "profile": lambda: script("bench/profile.py", "get"),
        "memory": lambda: [*program(), library_size(build)],
        "idle": lambda: program() + nodes.measure(build),
        # Each round sets up two spaces of 20 members, and waits for thousands of commits.
        "relay": lambda: program("--puts 10000 --rounds 5"),
        "client": lambda: program("--rounds 10"),
        "monitored": lambda: monitored.measure(build, given.dir),
        "sinks": lambda: sinks.measure(build, given.dir),
        "webhook": lambda: webhook.measure(build, given.dir),
        "fleet": lambda: program(""),
        "mesh": lambda: program(""),
        "rows": lambda: program(str(given.rows)),
        "random_rows": lambda: results_of(f"{build}/bench/bench_rows", str(rows),
                                          str(min(rows // 10, 1000000)), "random"),
        "growth": lambda: results_of(sys.executable, "bench/growth.py", "--build", build, "--scale",
                                     "0.1" if small else "1", PYTHONPATH=f"{build}/python"),
    }.get(part, program)()


def record(part, given, root, where):
    start, load = time.monotonic(), os.getloadavg()[0]
    results = measure(part, given)
    seconds = round(time.monotonic() - start)
    (root / pages.RESULTS / f"{part}.json").write_text(
        "".join(json.dumps(result) + "\n" for result in results))
    path = root / pages.CONDITIONS
    conditions = json.loads(path.read_text())
    conditions[part] = {**where, "load": round(load, 1), "seconds": seconds}
    path.write_text(json.dumps(conditions, indent=1, sort_keys=True) + "\n")
    pages.write(root)
    print(f"{part}: stored after {seconds} s", flush=True)


def main():
    choices = "; ".join(f"{group} ({', '.join(parts)})" for group, parts in pages.GROUPS.items())
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=os.path.abspath, default=str(ROOT / "build"))
    parser.add_argument("--dir", type=os.path.abspath, default=tempfile.gettempdir(),
                        help="where the stores are created")
    parser.add_argument("--rows", type=int, default=50000000,
                        help="the size of the parts 'rows' and 'random_rows'")
    parser.add_argument("--trial", type=Path, metavar="FOLDER",
                        help="use small sizes, and write the results and pages to this folder")
    parser.add_argument("parts", nargs="+", help=f"groups or their parts: {choices}")
    given = parser.parse_args()
    parts = [part for name in given.parts for part in pages.GROUPS.get(name, [name])]
    for part in set(parts).difference(*pages.GROUPS.values()):
        parser.error(f"unknown part {part}; choose from {choices}")
    prepare(parts, given.build)
    os.environ["TMPDIR"] = given.dir
    root = given.trial or ROOT
    if given.trial:
        for folder in (pages.RESULTS, pages.PAGE.parent):
            shutil.copytree(ROOT / folder, root / folder, dirs_exist_ok=True)
        shutil.copy(ROOT / pages.README, root)
    where = {"commit": commit(), "date": datetime.date.today().isoformat(),
             "machine": machine(given.dir)}
    failed = []
    for part in parts:
        try:
            record(part, given, root, where)
        except (OSError, subprocess.CalledProcessError) as error:
            print(f"{part}: {error}", file=sys.stderr)
            failed.append(part)
    if failed:
        sys.exit(f"some parts failed; repeat them with: make bench PARTS='{' '.join(failed)}'")


if __name__ == "__main__":
    main()
