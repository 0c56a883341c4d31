# SPDX-License-Identifier: Apache-2.0
"""Rows on several sites that work offline, compared with plain dictionaries."""

import contextlib
import os
import tempfile
from datetime import date
from decimal import Decimal

import pytest

import meshsync as ms

hypothesis = pytest.importorskip("hypothesis")
st = hypothesis.strategies

COLUMNS = {
    "height": ("f8", st.floats(allow_nan=False)), "weight": ("f8", st.floats(allow_nan=False)),
    "label": ("i2", st.integers(-2**15, 2**15 - 1)), "count": ("u8", st.integers(0, 2**64 - 1)),
    "name": ("str", st.text(max_size=5)), "day": ("date", st.dates()),
    "tags": ("list[str]", st.lists(st.text(max_size=2), max_size=2)),
    "price": ("decimal(6,2)", st.integers(-9999, 9999).map(lambda cents: Decimal(cents) / 100))}
SCHEMAS = st.lists(st.sampled_from(sorted(COLUMNS)), min_size=1, max_size=5, unique=True)


class Sites:
    """Nodes that share a space, and are connected only during sync()."""

    def __init__(self, folder, count):
        self.paths = [f"{folder}/{i}" for i in range(count)]
        with ms.open(self.paths[0], listen="127.0.0.1:0") as first:
            for path in self.paths[1:]:
                with ms.open(path) as node:
                    node.join(first.space("lab").invite(), wait=60)
        self._open()

    def _open(self):
        self.spaces = [ms.open(path, network=False).space("lab") for path in self.paths]

    def sync(self):
        versions = [space.version for space in self.spaces]
        self.close()
        with contextlib.ExitStack() as stack:
            first = stack.enter_context(ms.open(self.paths[0], listen="127.0.0.1:0"))
            others = [stack.enter_context(ms.open(path, peers=first.addresses))
                      for path in self.paths[1:]]
            for node in (first, *others):
                for version in versions:
                    node.space("lab").wait(version, timeout=60)
        self._open()

    def close(self):
        for space in self.spaces:
            space.node.close()


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 2)) as made:
        yield made


def content(table):
    """The rows without their missing cells. Rows and columns must agree."""
    rows = {key: {name: cell for name, cell in row.items() if cell is not None}
            for key, row in table.items()}
    columns = table.columns()
    cells = {name: columns._buffers(name).objects() for name in columns}
    keys = cells.pop(columns.key_names[0])
    assert rows == {key: {name: column[at] for name, column in cells.items()
                          if column[at] is not None} for at, key in enumerate(keys)}
    assert list(rows) == sorted(rows) and len(table) == len(rows)
    return rows


def work_offline(draw, space, options, keys, model, tags):
    """Write to some keys through a random schema. `model` is what this site must then see."""
    names = draw(SCHEMAS)
    table = space.table("t", {name: COLUMNS[name][0] for name in names}, **options)
    for action in draw(st.lists(st.sampled_from(["put", "put", "patch", "delete", "undo", "tag"]),
                                max_size=5)):
        key = draw(st.sampled_from(keys))
        cells = draw(st.fixed_dictionaries(
            {}, optional={name: st.none() | COLUMNS[name][1] for name in names}))
        if action in ("put", "patch"):
            kept = {name: cell for name, cell in model.get(key, {}).items()
                    if action == "patch" or name not in names}
            (table.put if action == "put" else table.patch)(key, cells)
            model[key] = {name: cell for name, cell in {**kept, **cells}.items()
                          if cell is not None}
        elif action == "delete":
            assert (table.pop(key, None) is None) == (model.pop(key, None) is None)
        elif action == "undo":
            before = space.version
            if (version := table.put(key, cells)) != before:
                space.undo(version)
        else:
            space.tag(f"v{len(tags)}")
            tags[f"v{len(tags)}"] = dict(model)
        assert content(table) == model


@hypothesis.settings(max_examples=int(os.environ.get("MESHSYNC_EXAMPLES", "40")) // 8,
                     derandomize=True, deadline=None, database=None,
                     suppress_health_check=list(hypothesis.HealthCheck))
@hypothesis.given(st.data(), st.booleans(), st.booleans())
def test_sites_agree_with_dictionaries(data, by_column, typed):
    pytest.importorskip("numpy")
    options = {"by_column": by_column, "key": {"id": int} if typed else None}
    keys = [key if typed else str(key) for key in (-1, 2, 10, 7, 70, 0)]
    shared, tags = {}, {}
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Sites(folder, 3)) as sites:
        for _ in range(3):
            # In each period, each key has one writer, so that the result does not depend on clocks.
            order = data.draw(st.permutations(keys))
            merged = {}
            for at, space in enumerate(sites.spaces):
                model, own = dict(shared), order[2 * at:2 * at + 2]
                work_offline(data.draw, space, options, own, model, tags)
                merged |= {key: model[key] for key in own if key in model}
            shared = merged
            sites.sync()
            for space in sites.spaces:
                assert content(space.table("t")) == shared and not space.table("t").clashes
                assert {tag: content(space.at(tag)["t"]) for tag in tags} == tags


def test_a_clash_loses_neither_value(sites):
    for space, key, kind, value in zip(sites.spaces, "ab", (int, str), (7, "seven")):
        space.table("t", {"x": kind, "y": int})[key] = {"x": value, "y": 1}
    sites.sync()
    for space in sites.spaces:
        table = space.table("t")
        assert table.clashes == {"x": ("i8", "str")}
        assert dict(table) == {"a": {"x": 7, "y": 1}, "b": {"x": "seven", "y": 1}}
        assert table.columns(names=["y"]).rows == 2
        assert space.table("t", {"x": int}).gather(["a"]).rows == 1
        with pytest.raises(ms.WrongType):
            table.columns()


def test_concurrent_rows_are_merged_and_resolved_by_name(sites):
    pytest.importorskip("numpy")
    for space, schema in zip(sites.spaces, ({"n": int, "day": date}, {"day": date, "n": int})):
        space.table("t", schema, key={"id": int})[1] = {"n": len(space.node.path), "day": date.min}
    sites.sync()
    space = sites.spaces[0]
    row = {"n": len(space.node.path), "day": date.min}
    space.node.merge("sum")(lambda rows: {**rows[0], "n": sum(one["n"] for one in rows)})
    table = space.table("t", merge="sum")
    assert content(table) == {1: {**row, "n": 2 * row["n"]}} and table.entry(1).values == [row, row]
    conflict, = space.conflicts()
    assert conflict.key == 1 and conflict.values == [row, row]
    conflict.resolve({"n": 0})
    assert content(table) == {1: {"n": 0}} and not list(space.conflicts())


def test_a_reader_opens_a_table_with_its_own_schema(pair):
    here, there = pair
    here.table("t", {"x": int})["a"] = {"x": 1}
    here.grant(there.node.id, "reader")
    there.wait(here.version, timeout=60)
    assert there.table("t", {"y": str})["a"] == {"y": None, "x": 1}
    assert there.table("t").columns_kinds == (("x", "i8"),)
