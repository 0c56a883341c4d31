#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures gets and batched puts in each binding against C. The languages take turns.

Each language has a program `rates FOLDER`, which opens a new node without networking. It answers
each request with the number of value bytes that it handled:

    ready   Do nothing.
    put     Write 50,000 values of 100 bytes, in durable transactions of 1,000.
    get     Read them from one snapshot.
    append  Only in Go: read them into one buffer.
"""

import argparse
import json
import os
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import closing
from pathlib import Path

KEYS, VALUE_BYTES = 50_000, 100
WORKLOADS = {"put": ("batched puts", "puts/s"), "get": ("gets", "reads/s"),
             "append": ("gets into a buffer", "reads/s")}


def figures(rates: list[float]) -> dict[str, int]:
    return {"rounds": len(rates), "min": round(min(rates)),
            "median": round(statistics.median(rates)), "max": round(max(rates))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--build", default="build")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--cpu", action="store_true", help="measure CPU time, on a busy machine")
    given = parser.parse_args()
    os.environ["MESHSYNC_BUILD"] = given.build
    sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/bindings"))
    from toolchains import LANGUAGES, Program

    programs = [(language, build("rates")) for language, build in LANGUAGES.items()]
    rates = defaultdict(list)
    for _ in range(given.rounds):
        programs.append(programs.pop(0))
        for language, path in programs:
            with tempfile.TemporaryDirectory() as folder, closing(Program(path, folder)) as program:
                # This is clock_getcpuclockid(), which Python lacks.
                clock = ~program.process.pid << 3 | 2 if given.cpu else time.CLOCK_MONOTONIC
                program.ask("ready")
                reads = ["get", "append"] if language == "Go" else ["get"]
                for request in ["put", *reads * 3]:
                    start = time.clock_gettime(clock)
                    if int(program.ask(request)) != KEYS * VALUE_BYTES:
                        sys.exit(f"{language} did not {request} all values")
                    rates[language, request].append(KEYS / (time.clock_gettime(clock) - start))
    for (language, request), found in rates.items():
        if language != "C":
            what, unit = WORKLOADS[request]
            own, bare = figures(found), figures(rates["C", "put" if request == "put" else "get"])
            print(json.dumps({
                "schema": "meshsync.bench/1", "bench": "bindings", "what": f"{language} {what}",
                "unit": unit, "n": KEYS, "against": "C", "bare": bare, "meshsync": own,
                "ratio": round(own["median"] / bare["median"], 3)}))


if __name__ == "__main__":
    main()
