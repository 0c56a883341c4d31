# SPDX-License-Identifier: Apache-2.0
"""Counts false alarms and missed drift on real data sets, against exact distances from SciPy."""

from collections import Counter

import harness
import numpy as np
import pandas as pd
import statsmodels.datasets
from scipy import stats
from sklearn import datasets
from vega_datasets import local_data

import meshsync as ms

SPLITS = 10
THRESHOLD = 0.1


def frames():
    for name in ("breast_cancer", "diabetes", "digits"):
        yield getattr(datasets, f"load_{name}")(as_frame=True).frame
    for name in ("anes96", "co2", "fair", "randhie"):
        yield getattr(statsmodels.datasets, name).load_pandas().data
    for name in ("airports", "cars", "seattle-temps", "seattle-weather", "stocks"):
        yield local_data(name)


def exact(a, b):
    a, b = a.dropna(), b.dropna()
    if a.dtype.kind in "fiM":
        return stats.ks_2samp(pd.to_numeric(a), pd.to_numeric(b), method="asymp").statistic
    shares = [side.value_counts(normalize=True) for side in (a, b)]
    return shares[0].sub(shares[1], fill_value=0).abs().sum() / 2


def reports(*sides):
    profiles = [ms.Profile.from_rows(side) for side in sides]
    yield ms.drift(*profiles)
    yield ms.drift(*(ms.Profile(bytes(profile)) for profile in profiles))
    yield ms.drift(*(ms.Profile.from_rows(side.astype(str)) for side in sides))


def split(rows, rng):
    cut = int(len(rows) * rng.uniform(0.5, 0.9))
    return rows[:cut], rows[cut:]


def embeddings_drift(*sides):
    return bool(ms.drift(*(ms.Profile.from_rows({"x": x}, embeddings="x") for x in sides)).drifted)


def main():
    rng = np.random.default_rng(1)
    alarms, large = [], Counter()
    for frame in frames():
        for _ in range(SPLITS):
            shuffled = frame.sample(frac=1, random_state=rng)
            alarms += [bool(report.drifted) for report in reports(*split(shuffled, rng))]
            a, b = split(shuffled.sort_values(rng.choice(frame.columns), kind="stable"), rng)
            far = [name for name in frame if exact(a[name], b[name]) > 2 * THRESHOLD]
            large.update("drift" if report[name].drifted else report[name].verdict
                         for report in reports(a, b) for name in far)
    images, digits = datasets.load_digits(return_X_y=True)
    found = 0
    for _ in range(SPLITS):
        a, b = split(rng.permutation(len(images)), rng)
        alarms.append(embeddings_drift(images[a], images[b]))
        found += embeddings_drift(images[a], images[b[rng.permutation(10)[digits[b]] < 3]])
    harness.record("drift", [
        harness.result("False alarms", "reports", sum(alarms), "all", len(alarms), at_most=0.01),
        harness.result("Large distances called stable", "columns", large["stable"], "SciPy",
                       large.total(), at_most=0),
        harness.result("Large distances called drift", "columns", large["drift"], "SciPy",
                       large.total()),
        harness.result("Drift found in embeddings", "reports", found, "all", SPLITS)])


if __name__ == "__main__":
    main()
