# SPDX-License-Identifier: Apache-2.0
"""Answers queries in plain Python from the rows of a scan, for comparison with a table's own."""

import math
import operator

import pytest

import meshsync as ms


def meets(value, wanted):
    if isinstance(wanted, ms.Range):
        return value is not None and all(getattr(operator, how)(value, bound)
                                         for how, bound in vars(wanted).items()
                                         if bound is not None)
    if isinstance(wanted, ms.Contains):
        return value is not None and all(any(meets(item, one) for item in value)
                                         for one in wanted.items)
    if isinstance(wanted, (list, set)):
        return any(meets(value, one) for one in wanted)
    if wanted is None:
        return value is None
    return value == wanted or (value != value and wanted != wanted)


def selected(rows, where):
    return {key: row for key, row in rows.items()
            if all(meets(key if name == "id" else row.get(name), wanted)
                   for name, wanted in where.items())}


def distance(a, b, metric):
    a, b = [float(x) for x in (() if a is None else a)], [float(x) for x in b]
    if not a or not all(map(math.isfinite, a)):
        return None
    if metric == "l2":
        return math.sqrt(math.fsum((x - y) ** 2 for x, y in zip(a, b, strict=True)))
    ab, aa, bb = (math.fsum(map(operator.mul, *two)) for two in ((a, b), (a, a), (b, b)))
    return -ab if metric == "dot" else 1 - ab / math.sqrt(aa * bb) if aa else None


def check_find(table, rows, where, limit=None):
    def plain(found):
        return [(key, {name: repr(getattr(value, "tobytes", lambda same=value: same)())
                       for name, value in row.items()}) for key, row in found.items()]
    assert plain(table.find(where, limit)) == plain(selected(rows, where))[:limit], where


def check_nearest(table, rows, vector, k, metric, where=None):
    """The vectors are in the column `v`."""
    best = sorted((far, key) for key, row in selected(rows, where or {}).items()
                  if (far := distance(row.get("v"), vector, metric)) is not None)[:k]
    found = table.nearest("v", vector, k, metric=metric, where=where)
    assert [one.key for one in found] == [key for _, key in best], (vector, k, metric, where)
    assert [one.distance for one in found] == pytest.approx([far for far, _ in best], rel=1e-9)


def rows_read(table):
    """The number of rows that the last query read from the store."""
    return table._view().cost()[0]
