# SPDX-License-Identifier: Apache-2.0
"""Tables whose keys or rows have other types than the table."""

import contextlib
from datetime import date

import pytest

import meshsync as ms

pytest.importorskip("numpy")
Sites = pytest.importorskip("test_sites").Sites

KEYS = [({"id": "i8"}, 7), ({"id": "str"}, "007"), ({"id": "bytes"}, b"007"), (None, "007"),
        ({"id": "f8"}, 7.0), ({"id": "date"}, date(2024, 1, 1)), ({"id": "i1"}, 1),
        ({"id": "i8"}, 300), ({"id": "i8", "part": "str"}, (7, "a"))]


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 2)) as made:
        yield made


@pytest.fixture
def lab(tmp_path):
    with ms.open(tmp_path / "lab", network=False) as node:
        yield node.space("lab")


def test_every_key_of_a_clash_can_be_passed_back(sites):
    pairs = [(a, b) for i, a in enumerate(KEYS) for b in KEYS[:i] if a[0] != b[0]]
    for site, space in enumerate(sites.spaces):
        for i, pair in enumerate(pairs):
            kinds, key = pair[site]
            space.table(f"t{i}", {"x": int}, key=kinds, by_column=i % 2 == 1)[key] = {"x": site}
    sites.sync()
    space = sites.spaces[0]
    for i, pair in enumerate(pairs):
        for kinds in (None, pair[0][0], pair[1][0]):
            table = space.table(f"t{i}", key=kinds)
            assert sorted(row["x"] for row in dict(table).values()) == [0, 1], (pair, kinds)
            assert table.clashes == {"key": tuple(kind for _, kind in table.key_kinds)}
        for key in list(table):
            del table[key]
        assert len(table) == 0
