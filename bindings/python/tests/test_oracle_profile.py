# SPDX-License-Identifier: Apache-2.0
"""Profiles and drift agree with SciPy and NumPy."""

from collections import Counter

import numpy as np
import pytest
from scipy import spatial, stats

import meshsync as ms

SHAPES = {
    "normal": lambda rng, n: rng.normal(size=n),
    "heavy tails": lambda rng, n: rng.standard_cauchy(n),
    "ties": lambda rng, n: rng.poisson(20, n) - 20,
    "integers": lambda rng, n: rng.integers(-10**5, 10**5, n),
    "timestamps": lambda rng, n: 1.8e9 + rng.uniform(0, 86400, n),
    "mostly zero": lambda rng, n: rng.lognormal(size=n) * (rng.random(n) < 0.3),
    "saturated": lambda rng, n: 1 / (1 + np.exp(-rng.normal(5, 8, n))),
}


def of(values):
    """Profile three parts separately, so that packing and merging are checked too."""
    parts = (ms.Profile.from_rows({"x": x} for x in part.tolist())
             for part in np.array_split(values, 3))
    return ms.Profile.merge(ms.Profile(bytes(part)) for part in parts)


@pytest.mark.parametrize("sizes", [(2, 7), (1024, 1024), (300, 1025), (20000, 9000)])
@pytest.mark.parametrize("shape", SHAPES)
def test_numbers(shape, sizes):
    rng = np.random.default_rng(1)
    a, b = (SHAPES[shape](rng, size) for size in sizes)
    b = np.maximum(b, rng.permutation(b))
    before, after = of(a), of(b)
    x, found = before["x"], ms.drift(before, after)["x"]
    true = stats.ks_2samp(a, b, method="asymp").statistic
    exact = max(len(set(a)), len(set(b))) <= 1024
    assert -1e-12 <= true - found.distance <= (1e-12 if exact else 0.02)
    assert x.exact == (len(set(a)) <= 1024) and (x.min, x.max) == (a.min(), a.max())
    assert (x.mean, x.variance) == pytest.approx((a.mean(), a.var(ddof=1)), rel=1e-9)
    for share in np.arange(101) / 100:
        low, high = x.quantile_bounds(share)
        assert low <= np.quantile(a, share, method="inverted_cdf") <= high
        assert low <= x.quantile(share) <= high and (low == high or not x.exact)
    assert tuple(np.sum([counts for _, *counts in found.bins], axis=0)) == sizes
    for label, count, _ in found.bins:
        if " to " in label and shape != "saturated":
            low, high = map(float, label.split(" to "))
            assert abs(count - np.sum((low <= a) & (a < high))) <= (0 if exact else 0.01 * len(a))


@pytest.mark.parametrize("categories", (3, 200, 1000, 50000))
def test_strings(categories):
    rng = np.random.default_rng(2)
    a, b = (rng.zipf(skew, 20000) % categories for skew in (1.2, 1.4))
    words = [np.char.add("c", side.astype(str)) for side in (a, b)]
    before = of(words[0])
    x, found = before["x"], ms.drift(before, of(words[1]))["x"]
    p, q = (np.bincount(side, minlength=categories) / len(side) for side in (a, b))
    assert -1e-12 <= spatial.distance.cityblock(p, q) / 2 - found.distance <= (
        1e-12 if categories <= 1024 else 0.1)
    frequent = dict(x.frequent)
    for text, count in Counter(words[0]).items():
        slack = 0 if x.exact and text in frequent else len(a) / 65
        assert count - slack <= frequent.get(text, 0) <= count
    if categories == 3:
        assert found.psi == pytest.approx(stats.entropy(p, q) + stats.entropy(q, p))


@pytest.mark.parametrize("distinct", (1025, 4000, 11000, 60000))
@pytest.mark.parametrize("kind", (int, str))
def test_distinct_values(distinct, kind):
    values = np.tile(np.arange(distinct), 2).astype(kind)
    assert of(values)["x"].distinct == pytest.approx(distinct, rel=3 * 0.016)


@pytest.mark.parametrize("size", (100, 1000))
def test_the_margin_is_scipys_critical_value(size):
    """One column has two tests, which share the 1%."""
    values = np.arange(size)
    margin = ms.drift(of(values), of(values))["x"].margin
    assert margin == pytest.approx(stats.kstwobign.isf(0.005) * np.sqrt(2 / size))
    assert stats.ks_2samp(values, values + int(margin * size) + 1, method="exact").pvalue < 0.005


@pytest.mark.parametrize("shape", [*SHAPES, "near one"])
def test_stable_means_within_the_threshold(shape):
    rng = np.random.default_rng(3)
    draw = SHAPES.get(shape, lambda rng, n: 1 / (1 + np.exp(-rng.normal(20, 12, n))))
    a, b = draw(rng, 4000), np.maximum(draw(rng, 4000), draw(rng, 4000))
    true = stats.ks_2samp(a, b, method="asymp").statistic
    assert ms.drift(of(a), of(b), threshold=true - 1e-9)["x"].verdict in ("drift", "undecided")
    for convert in (float, str):
        sides = (ms.Profile.from_rows({"x": list(map(convert, x.tolist()))}) for x in (a, b))
        assert ms.drift(*sides)["x"].distance == pytest.approx(true)


@pytest.mark.parametrize(("shift", "scale", "verdict"),
                         [(0, 1, "stable"), (0.4, 1, "drift"), (0, 2, "drift")])
def test_the_energy_distance(shift, scale, verdict):
    rng = np.random.default_rng(4)
    a, b = rng.normal(size=(200, 16)), rng.normal(shift, scale, (150, 16))
    found = ms.drift(*(ms.Profile.from_rows({"x": x}, embeddings="x") for x in (a, b)))["x"]
    within = spatial.distance.pdist(a).mean() + spatial.distance.pdist(b).mean()
    true = 1 - within / (2 * spatial.distance.cdist(a, b).mean())
    assert (found.distance**2, found.verdict) == (pytest.approx(max(0, true)), verdict)
