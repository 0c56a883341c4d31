# SPDX-License-Identifier: Apache-2.0
"""Compares profiles with Apache DataSketches, and drift reports with Evidently, on nycflights13."""

import importlib.metadata
import os
import tempfile
import warnings

import datasketches
import harness
import numpy as np
import pandas as pd

import meshsync as ms

NUMBERS = ["dep_delay", "arr_delay", "air_time", "distance"]
STRINGS = ["carrier", "origin", "dest", "tailnum"]
SAMPLE_ROWS = (100, 300, 1000, 2000, 20000)
PAIRS = 20


def sketch(columns):
    """Quantiles or frequent strings, and distinct values. Only KLL accepts whole arrays."""
    for name, (array, values) in columns.items():
        updates = [datasketches.hll_sketch(12).update]
        if name in NUMBERS:
            datasketches.kll_doubles_sketch(200).update(array)
        else:
            updates.append(datasketches.frequent_strings_sketch(7).update)
        for update in updates:
            for value in values:
                update(value)


def speed(flights):
    present = {name: flights[name].dropna() for name in flights}
    columns = {name: (one.to_numpy(float, copy=True) if name in NUMBERS else None, one.tolist())
               for name, one in present.items()}
    with tempfile.TemporaryDirectory() as folder:
        with ms.open(folder, network=False) as node:
            node.space("lab").table("rows").load(flights.reset_index(), key="index")
        with ms.open(folder, network=False) as node:
            space = node.space("lab")
            assert space.profile("rows").rows == len(flights)
            own, theirs = harness.cpu_seconds(lambda: space.profile("rows"),
                                              lambda: sketch(columns), rounds=5)
    return harness.result("Profiling, including the scan", "ms", own * 1e3, "DataSketches",
                          theirs * 1e3, at_most=0.5)


def evidently_drift(before, after):
    os.environ["DO_NOT_TRACK"] = "1"
    from evidently import Report
    from evidently.metrics import DriftedColumnsCount
    with warnings.catch_warnings(action="ignore"):
        report = Report([DriftedColumnsCount()]).run(after, before)
    return report.dict()["metrics"][0]["value"]["count"] > 0


def alarms(title, pairs, **target):
    own = np.mean([bool(ms.drift(*map(ms.Profile.from_rows, pair)).drifted) for pair in pairs])
    theirs = np.mean([evidently_drift(*pair) for pair in pairs])
    return harness.result(title, "% of reports", 100 * own, "Evidently", 100 * theirs, **target)


def main():
    package = importlib.metadata.distribution("nycflights13")
    flights = pd.read_csv(package.locate_file("nycflights13/data/flights.csv.zip"),
                          usecols=NUMBERS + STRINGS)
    rng = np.random.default_rng(1)

    def samples(frame, rows):
        return [frame.sample(rows, random_state=rng, replace=True, ignore_index=True)
                for _ in range(2)]

    results = [speed(flights)]
    features = flights.drop(columns="tailnum")  # Nobody would monitor an identifier for drift.
    pairs = [samples(features, SAMPLE_ROWS[i % len(SAMPLE_ROWS)]) for i in range(PAIRS)]
    results.append(alarms("False alarms", pairs, at_most=0.05))
    for rows in (100, 1000):
        pairs = [samples(flights[["air_time"]], rows) for _ in range(PAIRS)]
        results.append(alarms(f"Finding a 25% scale error in {rows:,} rows",
                              [(before, after * 1.25) for before, after in pairs]))
    harness.record("profile", results)


if __name__ == "__main__":
    main()
