# SPDX-License-Identifier: Apache-2.0
"""Measures and stores the benchmarks of libmeshsync-ml. `make bench-ml` runs every bench_*.py in
this folder, and bench/pages.py puts their results into bench/results/ml.md."""

import json
import os
import statistics
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("MESHSYNC_BUILD", ROOT / "build"))
RESULTS = ROOT / "bench" / "results"
SUBJECTS = ("rules", "profile", "branch", "rollout", "lineage", "text", "federated", "outlook",
            "drift", "faults", "queries", "sql", "publish", "cold", "disk", "row")


def cpu_seconds(*functions, rounds=3):
    """The median CPU time of each function, over all threads. The functions take turns, so that
    other load on the machine affects them equally."""
    times = [[] for _ in functions]
    for _ in range(rounds):
        for function, found in zip(functions, times, strict=True):
            start = time.process_time()
            function()
            found.append(time.process_time() - start)
    return [statistics.median(found) for found in times]


def result(title, unit, own, peer, theirs, *, at_most=None, at_least=None):
    """One comparison with `peer`. The target applies to the ratio own / theirs."""
    return {"title": title, "unit": unit, "meshsync": float(own), "peer": peer,
            "theirs": float(theirs), "at_most": at_most, "at_least": at_least}


def number(value):
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def table(results):
    rows = [["Benchmark", "Unit", "meshsync", "Baseline", "Ratio", "Target"], ["---"] * 6]
    for one in results:
        own, theirs, target = one["meshsync"], one["theirs"], ""
        if (limit := one["at_most"]) is not None:
            target = f"at most {limit:.4g}: {'met' if own <= limit * theirs else 'missed'}"
        elif (limit := one["at_least"]) is not None:
            target = f"at least {limit:.4g}: {'met' if own >= limit * theirs else 'missed'}"
        rows.append([one["title"], one["unit"], number(own), f"{one['peer']}: {number(theirs)}",
                     number(own / theirs) if theirs else "", target])
    return ["| " + " | ".join(row) + " |" for row in rows]


def record(subject, results):
    """Replaces the stored results of a subject, and prints them."""
    if subject not in SUBJECTS:
        raise ValueError(f"add {subject!r} to SUBJECTS and to bench/results/ml.md")
    stored = {"load": round(os.getloadavg()[0], 1), "results": results}
    (RESULTS / f"ml-{subject}.json").write_text(json.dumps(stored, indent=1) + "\n")
    print("\n".join(table(results)))


def document():
    """The tables of bench/results/ml.md, by name."""
    return {f"ml_{subject}": table(json.loads(path.read_text())["results"])
            for subject in SUBJECTS if (path := RESULTS / f"ml-{subject}.json").exists()}
