# SPDX-License-Identifier: Apache-2.0
"""Frozen tables: their digest, column types, missing values, formats and deletion."""

import gc
import os
import pickle
import signal
import tarfile
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from time import sleep

import pytest
from conftest import start

import meshsync as ms
from meshsync import _freeze
from meshsync._freeze import content_digest

np = pytest.importorskip("numpy")

VECTORS = Path(__file__).parents[3] / "tests" / "vectors"
CELLS = {"bool": True, "i1": -1, "u8": 2**64 - 1, "f2": 0.5, "f8": 0.1, "str": "ü",
         "bytes": b"\xff", "json": {"a": [1]}, "time": datetime(2026, 1, 2, tzinfo=UTC),
         "date": date(2026, 1, 2), "time_of_day": time(1, 2), "duration": timedelta(seconds=3),
         "decimal(5,2)": Decimal("1.25"), "f4[2]": [1.0, 2.0], "u1[2,2]": [[1, 2], [3, 4]],
         "list[str]": ["a", None], "list[list[i8]]": [[1], [], None]}


def freeze(table, folder=None):
    with table.space.snapshot() as snapshot:
        return snapshot.freeze(table.name, folder)


def every_type(space):
    """A table with a typed key, in which every third row after the first 70 is all missing."""
    table = space.table("types", {kind: kind for kind in CELLS}, key={"site": "str", "id": "i8"})
    table.update({("a", i): {} if i >= 70 and i % 3 == 0 else CELLS for i in range(80)})
    return table


def check_every_type(frozen):
    assert frozen.key_names == ("site", "id") and frozen["id"].tolist() == list(range(80))
    assert frozen["f4[2]"].shape == (80, 2) and frozen["u1[2,2]"].shape == (80, 2, 2)
    for kind, value in CELLS.items():
        column = frozen[kind].tolist()
        assert column[1] == column[79] == (value.replace(tzinfo=None) if kind == "time" else value)
        assert np.flatnonzero(~frozen.present(kind)).tolist() == [72, 75, 78]
        if kind[0] == "f":
            assert np.isnan(column[72]).all()
        else:
            assert column[72] == ([[None] * 2] * 2 if kind == "u1[2,2]" else None)
        filled = frozen.filled(kind, np.array(value, "u8") if kind == "u8" else
                               np.timedelta64(value) if kind == "duration" else
                               np.datetime64(value) if kind == "date" else value).tolist()
        assert filled[72] == column[1]


def test_every_type_freezes(space):
    check_every_type(freeze(every_type(space)))


def test_the_kept_sample_of_format_2(space, tmp_path):
    with tarfile.open(VECTORS / "frozen-0.3.tar.gz") as archive:
        archive.extractall(tmp_path / "kept")
    (path,) = (tmp_path / "kept").iterdir()
    check_every_type(ms.Frozen(path))
    assert os.path.basename(freeze(every_type(space)).path) == path.name


def test_equal_rows_have_one_digest(node, tmp_path):
    rows = {f"{i:03}": {"a": i, "b": i / 2, "c": f"t{i}"} for i in range(200)}
    schema = {"a": "i8", "b": "f8", "c": "str"}
    tables = [node.space("packed").table("t", schema), node.space("dicts").table("t"),
              node.space("fields").table("t", schema, by_column=True),
              node.space("swapped").table("t", dict(reversed(schema.items())))]
    tables[0].update({"gone": {"a": 1}, "000": {"a": 9}})
    del tables[0]["gone"]
    for table in tables:
        table.update(rows)
    digests = {content_digest(table) for table in tables}
    frozen = [freeze(table, tmp_path / "f") for table in tables]
    space = tables[0].space
    space.tag("v1")
    tables[0]["000"] = {"a": 0, "b": 0.0}
    assert content_digest(tables[0]) == freeze(tables[0]).digest != frozen[0].digest
    digests |= {content_digest(space.at("v1")["t"]), space.at("v1").freeze("t").digest}
    assert digests == {one.digest for one in frozen} and len(digests) == 1
    assert [one.space for one in frozen] == ["packed", "dicts", "fields", "swapped"]
    assert len({one.path for one in frozen[:3]}) == 1
    assert list(frozen[3]) == ["key", "c", "b", "a"]  # Each site keeps its order of features.


def test_different_rows_have_different_digests(space):
    table = space.table("t", {"n": "i8", "s": "str", "l": "list[i8]"})
    states = [({}, {}), ({"n": 0}, {}), ({}, {"n": 0}), ({"s": ""}, {}), ({"l": []}, {}),
              ({"s": "ab"}, {"s": ""}), ({"s": "a"}, {"s": "b"}), ({"l": [0]}, {"l": []}),
              ({"l": []}, {"l": [0]}), ({"l": [None]}, {"l": []})]
    digests = set()
    for first, second in states:
        table.update(a=first, b=second)
        digests.add(freeze(table).digest)
    assert len(digests) == len(states)


def test_the_merge_rule_counts(tmp_path):
    with ms.open(tmp_path / "a", network=False) as node:
        table = node.space("lab").table("t", {"n": "i8"})
        table["k"] = {"n": 1}
        snapshot = table.space.snapshot()
        before = _freeze._source(snapshot, snapshot["t"])
        node.merge("first")(lambda values: values[0])
        table.space.table("t", merge="first")
        assert before and _freeze._source(snapshot, snapshot["t"]) is None


def test_plain_values_have_a_digest(space):
    one, other = space.table("one"), space.table("other")
    one.update(a=1, b=np.arange(5000))
    other.update(b=np.arange(5000), a=1)
    assert content_digest(one) == content_digest(other)
    other["b"] = np.where(np.arange(5000) == 2500, 0, np.arange(5000))
    assert content_digest(one) != content_digest(other)
    with pytest.raises(ms.Invalid, match="only a table with a schema"):
        freeze(one)


def test_slices_do_not_show(space, monkeypatch, tmp_path):
    table = space.table("t")
    table.update({f"{i:03}": {"n": i} for i in range(150)})
    table.update({"y": {"n": 0.5}, b"z\xff": {"late": "here"}})
    whole = freeze(table)
    assert whole.kind("n") == "f8" and whole["n"][:151].tolist() == [*range(150), 0.5]
    assert whole["late"].tolist() == [None] * 151 + ["here"] and list(whole["key"]) == list(table)
    for first in (1, 1000):
        monkeypatch.setattr(_freeze, "_FIRST_SLICE_ROWS", first)
        monkeypatch.setattr(_freeze, "_SLICE_BYTES", 300)
        assert freeze(table, tmp_path / str(first)).digest == whole.digest


def test_a_snapshot_may_expire_during_a_freeze(tmp_path, monkeypatch):
    with ms.open(tmp_path / "node", network=False, snapshot_ms_max=1000) as node:
        table = node.space("lab").table("t", {"n": "i8"})
        table.update({f"{i:03}": {"n": i} for i in range(100)})
        add = _freeze._Export._add

        def add_slowly(*args):
            monkeypatch.undo()
            table["099"] = {"n": -1}
            sleep(1.1)
            add(*args)
        monkeypatch.setattr(_freeze._Export, "_add", add_slowly)
        with table.space.snapshot() as snapshot:
            for _ in range(2):
                assert snapshot.freeze("t")["n"].tolist() == list(range(100))


def test_refreezing_reads_no_rows(space, monkeypatch):
    table = space.table("t", {"n": "i8"})
    table["a"] = {"n": 1}
    space.tag("v1")
    paths = {freeze(table).path, space.at("v1").freeze("t").path}
    space.table("other")["a"] = 1
    monkeypatch.setattr(_freeze, "_slices", None)
    assert {freeze(table).path, space.at("v1").freeze("t").path} == paths
    assert content_digest(table) in paths.pop()


def test_missing_integers_are_masked(space):
    table = space.table("t", {"a": "i8", "b": "i8"})
    table.update(x={"a": 0, "b": 1}, y={"b": 2})
    frozen = freeze(table)
    assert frozen.matrix("i8").tolist() == [[0, 1], [None, 2]]
    assert frozen["a"][frozen.present("a")].tolist() == [0]
    for value in (0.5, "1", None, 2**63):
        with pytest.raises(ms.Invalid, match="does not fit"):
            frozen.filled("a", value)


def test_no_value_lies_beneath_a_mask(space):
    table = space.table("t", {"n": "i8", "large": "u8", "ok": "bool", "day": "date"})
    table.update(x={"n": -2**53, "large": 2**53 + 1, "ok": False, "day": date(1970, 1, 1)}, y={})
    frozen = freeze(table)
    np.testing.assert_equal(np.asarray(frozen["n"]), [-2**53, np.nan])
    np.testing.assert_equal(np.asarray(frozen.matrix("bool")), [[0], [np.nan]])
    assert np.asarray(frozen["large"]).tolist() == [2**53 + 1, None]
    assert np.asarray(frozen["day"]).tolist() == [date(1970, 1, 1), None]


@pytest.fixture
def frozen(space, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    table = space.table("t", {"n": "i8"})
    table["a"] = {"n": 1}
    found = freeze(table, "~/f")
    assert ms.Frozen(f"~/f/t-{found.digest}").path == str(tmp_path / "f" / f"t-{found.digest}")
    return found


def test_clean_spares_another_process(frozen):
    process = start("import sys, meshsync as ms; held = ms.Frozen(sys.argv[1]); print(flush=True); "
                    "input()", frozen.path, stdin=-1)
    process.stdout.readline()
    try:
        assert ms.clean("~/f", keep=0) == 0
    finally:
        process.kill()
        process.communicate()
    assert ms.clean("~/f", keep=0) == 1
    assert frozen["n"].tolist() == [1]  # This process has mapped the files.


def test_clean_spares_a_table_on_its_way_to_a_worker(space, tmp_path):
    table = space.table("t", {"n": "i8"})
    table["a"] = {"n": 1}
    pickled = pickle.dumps(freeze(table, tmp_path / "f"))
    gc.collect()
    assert ms.clean(tmp_path / "f", keep=0) == 0
    assert pickle.loads(pickled)["n"].tolist() == [1]
    assert ms.clean(tmp_path / "f", keep=0) == 1


def test_clean_spares_foreign_folders(frozen, tmp_path):
    base = tmp_path / "f"
    for name, text in (("model", '{"format": 1}'), ("broken", "{"), (".hidden", "[]")):
        (base / name).mkdir()
        (base / name / "meta.json").write_text(text)
    (base / "file").touch()
    os.rename(frozen.path, base / "renamed")
    os.symlink(base / "renamed", frozen.path)
    before = sorted(os.listdir(base))
    assert ms.clean(base, keep=0) == 0 and sorted(os.listdir(base)) == before


def test_a_killed_freeze_leaves_nothing_for_long(tmp_path):
    process = start("""
        import sys, meshsync as ms
        from meshsync import _freeze
        _freeze._Export.finish = lambda *_: (print(flush=True), input())
        space = ms.open(sys.argv[1] + "/node", network=False).space("lab")
        space.table("t", {"n": "i8"})["a"] = {"n": 1}
        space.snapshot().freeze("t", sys.argv[1] + "/f")
        """, tmp_path, stdin=-1)
    process.stdout.readline()
    try:
        ms.clean(tmp_path / "f", keep=0)
        assert len(os.listdir(tmp_path / "f")) == 1  # A freeze that is running is spared.
    finally:
        process.kill()
        process.communicate()
    ms.clean(tmp_path / "f", keep=0)
    assert os.listdir(tmp_path / "f") == []


def test_ctrl_c_leaves_nothing(space, tmp_path, monkeypatch):
    table = space.table("t", {"n": "i8"})
    table["a"] = {"n": 1}
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    monkeypatch.setattr(_freeze._Export, "finish", lambda *_: signal.raise_signal(signal.SIGINT))
    with pytest.raises(KeyboardInterrupt):
        freeze(table, tmp_path / "f")
    signal.signal(signal.SIGINT, before)
    assert os.listdir(tmp_path / "f") == []


def test_a_frozen_folder_is_synced_around_its_rename(space, monkeypatch):
    space.table("t").load({"id": [1], "v": [2]}, key="id")
    synced = []
    monkeypatch.setattr(os, "fsync", lambda fd: synced.append(os.readlink(f"/proc/self/fd/{fd}")))
    frozen = space.snapshot().freeze("t")
    meta, staged, base = synced[-3:]
    assert meta == f"{staged}/meta.json" and os.path.samefile(base, os.path.dirname(frozen.path))
