# SPDX-License-Identifier: Apache-2.0
"""Faults in a few rows are drift, with figures that NumPy confirms and SciPy finds significant."""

import re

import numpy as np
import pytest
from scipy import stats
from sklearn import datasets
from test_drift import of, stored

import meshsync as ms

SHAPES = {
    "normal": lambda rng: rng.normal(50, 10, 5000),
    "negative": lambda rng: -rng.uniform(10, 500, 5000),
    "skewed": lambda rng: rng.lognormal(3, 1.2, 5000).round(2),
    "whole": lambda rng: rng.integers(300, 900, 5000) * 5.0,
}
FAULTS = {"cents": lambda x: x * 100, "thousandth": lambda x: x / 1000, "zero": lambda x: 0,
          "sentinel": lambda x: -9999, "null": lambda x: np.nan, "sign": lambda x: -x}


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("shape", SHAPES)
def test_faults_and_their_reasons(shape, fault):
    rng = np.random.default_rng(1)
    a, b = SHAPES[shape](rng), SHAPES[shape](rng)
    before = of(a.tolist())
    assert ms.drift(before, of(b.tolist())).passed
    b[:250] = FAULTS[fault](b[:250])
    after = of(b.tolist())
    assert ms.drift(stored(after), stored(before)).drifted
    assert ms.drift(before, after, threshold=0.1).passed
    kind, value, *shares = re.fullmatch(
        r"the share of .*?(\w+) ?(-?\d\S*)? went from (.*)% to (.*)%",
        ms.drift(before, after)["x"].reason).groups()
    test = {"nulls": lambda x, _: np.isnan(x), "value": np.equal, "above": np.greater,
            "below": np.less}[kind]
    assert list(map(float, shares)) == pytest.approx(
        [100 * test(x, float(value or 0)).mean() for x in (a, b)], abs=0.1)


def test_chance_does_not_use_up_the_threshold():
    """3,000 strings, whose true shares differ by a known total variation."""
    rng = np.random.default_rng(1)

    def sample(variation):
        shares = np.tile([1 + 2 * variation, 1 - 2 * variation], 1500) / 3000
        return of(f"N{i}" for i in rng.choice(3000, 60000, p=shares))

    before = sample(0)
    x = ms.drift(before, sample(0.095))["x"]
    assert x.distance > x.margin and x.verdict == "too_few_rows" and "random split" in x.reason
    assert ms.drift(before, sample(0.095), threshold=0).drifted
    assert ms.drift(before, sample(0.25)).drifted


def test_significance_is_the_g_test():
    def column(nulls, rows):
        return of([None] * nulls + [1] * (rows - nulls))

    for nulls in range(25, 60):
        table = [[50, 950], [nulls, 300 - nulls]]
        g = stats.chi2_contingency(table, correction=False, lambda_="log-likelihood")[0]
        drifted = ms.drift(column(50, 1000), column(nulls, 300))["x"].drifted
        assert drifted == (g > 2 * np.log(400))
        assert not drifted or stats.fisher_exact(table)[1] < 0.005


@pytest.mark.filterwarnings("ignore:the report passes")
def test_random_splits_of_real_columns():
    rng = np.random.default_rng(2)
    columns = [*datasets.load_breast_cancer().data.T, *datasets.load_digits().data.T] * 3
    splits = (np.split(rng.permutation(x), [rng.integers(5, len(x) - 5)]) for x in columns)
    alarms = [ms.drift(of(a.tolist()), of(b.tolist()))["x"].drifted for a, b in splits]
    assert np.mean(alarms) < 0.01
