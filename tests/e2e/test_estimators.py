# SPDX-License-Identifier: Apache-2.0
"""The estimators agree with a Python implementation of the formulas in docs/internals/outlook.md,
on random series with bursts, shifts and gaps."""

import math
import random
from fractions import Fraction
from itertools import pairwise
from statistics import fmean

import estimators
from support import main

STEP = 300_000


def outside(series, now, oldest):
    earlier = [value for at, value in series.items() if oldest <= at < now]
    if now not in series or len(earlier) < 288:
        return False
    low, high = min(earlier), max(earlier)
    return not low - (high - low) / 20 <= series[now] <= high + (high - low) / 20


def weekly_range(checks, rng):
    samples, values, hours = estimators.Samples(), {}, {}
    now, expected, found, causes, wrong = 1000, [-math.inf], [], set(), []
    for step in range(3000):
        now += rng.randrange(2, 60) if rng.random() < 0.004 else 1
        shift = 300 if 1500 < step < 1520 else -400 if 2800 < step < 2820 else 0
        values[now] = rng.randrange(100) + shift + (rng.random() < 0.004) * rng.randrange(2000)
        if all(now - back in values for back in range(12)):
            hours[now] = fmean(values[now - back] for back in range(12))
        cause = outside(values, now, now - 2015), outside(hours, now, now - 2004)
        if any(cause) and now - expected[-1] >= 72:
            expected.append(now)
            causes.add(cause.index(True))
        if samples.add(now * STEP, values[now]):
            found.append(now)
        for count in (12, 288, 2016) if step % 50 == 0 else ():
            later = now + rng.randrange(20)
            known = [value for at, value in values.items() if at > later - count]
            mean = samples.mean(later * STEP, count)
            if not (math.isclose(mean, fmean(known)) if known else math.isnan(mean)):
                wrong.append((now, count))
    checks.equal(found, expected[1:], "the unusual samples")
    checks.equal(causes, {0, 1}, "both samples and hourly means were unusual")
    checks.equal(wrong, [], "the means")
    samples.add(STEP, 0)
    checks.that(samples.mean(STEP, 2016) > 10, "a clock that is set back erases nothing")


def catching_up(checks, rng):
    points, rate, expected = [(0, 10**6)], None, []
    for _ in range(200):
        ms, done = rng.randrange(500, 5000), rng.randrange(1, 3000)
        points.append((points[-1][0] + ms, points[-1][1] - done))
        rate = done / ms if rate is None else rate + (1 - 0.75**(ms / 1000)) * (done / ms - rate)
        expected.append(points[-1][1] / rate)
    first, *found, stalled, empty = estimators.caught_up(
        [*points, (10**7, points[-1][1]), (10**7, 0)])
    checks.that(all(abs(a - b) <= 1 for a, b in zip(found, expected, strict=True)), "the forecasts")
    checks.equal((first, stalled, empty), (2**64 - 1, 2**64 - 2, 0), "unknown, never and now")


def reference_rounds(changes, per_day):
    tokens, backlog, waited, rate, capacity = 0, 0, 0, 0, Fraction(per_day, 2)
    for minute, count in enumerate(changes):
        if minute % 5 == 4:
            rate = fmean(changes[max(0, minute - 1439):minute + 1]) / 60
        tokens = min(capacity, tokens + Fraction(per_day, 1440))
        backlog += count
        waited += backlog * 60
        if backlog and tokens >= 1 and (tokens == capacity or waited >= (
                rate * (86400 / per_day)**2 / 2 * 4**float(1 - 2 * tokens / capacity))):
            tokens, backlog, waited = tokens - 1, 0, 0
            yield minute


def timing(checks, rng):
    changes = [5 * int(rng.paretovariate(1.2) - 1) * (minute % 2500 < 1200)
               for minute in range(7 * 1440)]
    for per_day in 4, 5, 24, 500:
        rounds = estimators.sync_minutes(changes, per_day)
        checks.equal(rounds, list(reference_rounds(changes, per_day)), f"{per_day} rounds a day")
        checks.that(2 * per_day < len(rounds) <= 7 * per_day and all(
            last - first >= 1440
            for first, last in zip(rounds, rounds[per_day * 3 // 2:], strict=False)), "the budget")
    polls = estimators.sync_minutes(changes, 24, relay=True)
    checks.that(len(polls) <= 7 * 24 and max(b - a for a, b in pairwise(polls)) <= 240,
                "a relay is asked within four intervals")


def test(checks):
    for part in weekly_range, catching_up, timing:
        part(checks, random.Random(1))


if __name__ == "__main__":
    main(test)
