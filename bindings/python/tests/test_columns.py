# SPDX-License-Identifier: Apache-2.0
"""Columnar reads and bulk loads, frozen tables, and resumable batches."""

import hashlib
import json
import os
import signal
import subprocess
from datetime import datetime, UTC

import pytest

import meshsync as ms
from conftest import start

np = pytest.importorskip("numpy")

SCHEMA = {"delay": "f4", "count": "i2", "carrier": str, "late": bool, "at": datetime, "raw": bytes}
AT = datetime(2013, 1, 1, 10, 5, tzinfo=UTC)
COUNT = 1003


@pytest.fixture
def rows(space):
    table = space.table("rows", SCHEMA)
    table.update((f"{i:05}", (i / 7, i, f"c{i % 5}ü", i % 3 == 0, AT, b"\0" * (i % 4)))
                 for i in range(COUNT))
    return table


def test_columns(rows):
    columns = rows.columns()
    assert columns.rows == COUNT and list(columns) == ["key", *SCHEMA]
    assert columns["count"].tolist() == list(range(COUNT)) and columns["count"].dtype == "i2"
    assert (columns["delay"] == (np.arange(COUNT) / 7).astype("f4")).all()
    assert columns["carrier"][7] == "c2ü" and columns["raw"][3] == b"\0\0\0"
    assert columns["late"][:4].tolist() == [True, False, False, True]
    assert columns["at"][0] == np.datetime64("2013-01-01T10:05")
    assert columns["key"][-1] == f"{COUNT - 1:05}"
    assert rows.columns(prefix="0000").rows == 10


@pytest.mark.parametrize("dtype", ["?", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f2", "f4",
                                   "f8", ">f4", ">i2"])
def test_arrays(space, dtype):
    """A top-level array is an ARRAY value that C can read. In a list it has the same bytes."""
    given = np.arange(24).reshape(2, 3, 4).astype(dtype)
    table = space.table("arrays")
    table.update(alone=given, inside=[given, {"a": given[:, :, 0]}], none=given[:0])
    for read in (table["alone"], table["inside"][0]):
        assert read.dtype == given.dtype.newbyteorder("<") and (read == given).all()
    assert table["inside"][1]["a"].tolist() == given[:, :, 0].tolist()
    assert table["none"].shape == (0, 3, 4)


def test_arrays_that_cannot_be_stored(space):
    for array in (np.array([1j]), np.array(["a"]), np.array([AT.replace(tzinfo=None)], "M8[us]")):
        with pytest.raises(TypeError, match="arrays of"):
            space.table("arrays")["a"] = array


def test_arrays_in_other_forms():
    """Legacy arrays are readable, and a malformed array does not hide the values beside it."""
    def inside(data):
        return ms._core.unpack(b"\x92" + bytes([0xc7, len(data), 5]) + data + b"\x07")

    found, beside = inside(ms._core.pack(["f4", [2, 1], np.array([1, 2], "f4").tobytes()]))
    assert found.tolist() == [[1.0], [2.0]] and found.dtype == "f4" and beside == 7
    for data in (b"", b"\x05", b"\x05\x02abc", b"\x63\x00abcd", b"\x93abc", b"\x93ab",
                 b"\x05\x00abc"):
        assert inside(data) == [(5, data), 7]


def test_arrays_of_c(space):
    """Python stores an array in the same form as meshnode."""
    table = space.table("arrays")
    table["a"] = np.array([[1.5, 2.5]], "f4")
    assert table.entry("a").value.tolist() == [[1.5, 2.5]]
    packed = ms._core.pack(np.array([[1.5, 2.5]], "f4"))
    assert packed.endswith(bytes([5, 11, 2, *(1).to_bytes(8, "little"), *(2).to_bytes(8, "little"),
                                  0, 0, 0xc0, 0x3f, 0, 0, 0x20, 0x40]))


def test_what_is_missing(rows):
    rows["x"] = {"delay": 1.0}
    columns = rows.columns()
    assert np.isnan(rows.gather(["x", "none"])["delay"]).tolist() == [False, True]
    with pytest.raises(ValueError, match=r"filled\('count'"):
        columns["count"]
    assert columns.filled("count", -1)[-1] == -1 and columns["carrier"][-1] is None
    assert columns.present("count").sum() == COUNT
    assert rows.space.table("plain")._put("a", 1)
    with pytest.raises(ms.WrongType, match="schema"):
        rows.space.table("plain").columns()


def test_gather(rows):
    out = np.zeros((3, 2), "f4")
    only = rows.space.table("numbers", {"a": "f4", "b": "f8"})
    only.update(x=(1, 2), y=(3, 4))
    assert only.gather(["y", "x", "y"], out=out).tolist() == [[3, 4], [1, 2], [3, 4]]
    assert rows.gather(["00005", "00002"])["count"].tolist() == [5, 2]


def test_load(space, tmp_path):
    file = tmp_path / "flights.csv"
    file.write_text("origin,flight,delay,at\nEWR,UA1,2.5,2013-01-01T10:00\nJFK,AA2,NA,\n")
    table = space.table("flights")
    told = []
    assert table.load(file, key=["origin", "flight"], progress=lambda *one: told.append(one)) == 2
    assert table["EWR", "UA1"] == {"delay": 2.5, "at": datetime(2013, 1, 1, 10)}
    assert table["JFK", "AA2"] == {"delay": None, "at": None} and told == [(2, None)]
    dicts = space.table("dicts")
    assert dicts.load([{"id": 1, "x": 0.5}, {"id": 2}], key="id") == 2
    assert dict(dicts) == {1: {"x": 0.5}, 2: {"x": None}}
    with pytest.raises(ms.Invalid, match="no columns for"):
        dicts.load([{"id": 1, "y": 0.5}], key="id")
    with pytest.raises(ms.Invalid, match="no column"):
        dicts.load([{"id": 1}], key="name")
    arrays = space.table("arrays")
    arrays.load({"k": np.arange(3), "v": np.arange(3, dtype="f4")}, key=lambda row: f"k{row['k']}")
    assert arrays["k2"] == {"k": 2, "v": 2.0}


def test_a_refused_load_leaves_no_schema(space):
    table = space.table("notes")
    table["a"] = 1
    for frame in ([{"id": "a"}], [{"id": 1, "x": {1}}], {"id": [1], "c": np.array([1j])}):
        with pytest.raises((TypeError, ValueError)):
            table.load(frame, key="id")
    with pytest.raises(ms.ReadOnly):
        space.snapshot()["notes"].load([{"id": 1, "x": 1}], key="id")
    assert space.table("notes").columns_kinds is None and dict(table) == {"a": 1}
    wide = {"id": [1, 2], "u": np.array([1, 2**63], "u8"), "s": np.array(["a", "b"])}
    table.load(wide, key="id")
    assert dict(table.columns_kinds) == {"u": "u8", "s": "str"} and table["2"]["u"] == 2**63


@pytest.mark.optional
def test_frames_of_polars(rows):
    pytest.importorskip("polars")
    frame = rows.to_polars()
    assert frame.height == COUNT and frame["count"].sum() == sum(range(COUNT))
    assert frame["at"][0] == AT and frame["late"][:4].to_list() == [True, False, False, True]
    again = rows.space.table("again")
    again.load(frame, key="key")
    assert again.columns_kinds == rows.columns_kinds
    assert again.to_polars().equals(frame)


@pytest.mark.optional
def test_frames_of_pandas(rows):
    pandas = pytest.importorskip("pandas")
    rows["x"] = {"delay": 1.0}
    frame = rows.to_pandas()
    assert frame.loc["00007", "carrier"] == "c2ü" and frame.loc["00007", "at"] == AT
    assert pandas.isna(frame.loc["x", "count"]) and frame["count"].dtype == "Int16"
    again = rows.space.table("again")
    again.load(frame, key="key")
    assert again["00007"] == rows["00007"] and again["x"] == rows["x"]


@pytest.mark.optional
def test_tables_of_arrow(rows):
    pyarrow = pytest.importorskip("pyarrow")
    table = rows.to_arrow()
    assert table.num_rows == COUNT and table["carrier"][7].as_py() == "c2ü"
    table.validate(full=True)
    kept = table["late"]
    del table
    assert kept.to_pylist()[:4] == [True, False, False, True]
    again = rows.space.table("again")
    again.load(pyarrow.table(rows), key="key")
    assert dict(again.items(limit=20)) == dict(rows.items(limit=20))


def test_freeze(rows):
    with rows.space.snapshot() as snapshot:
        rows["00000"] = {"delay": 99}
        frozen = snapshot.freeze("rows")
        assert snapshot.freeze("rows").path == frozen.path
    assert frozen["delay"][0] == 0 and frozen.rows == COUNT and frozen.digest in frozen.path
    assert frozen["count"].tolist() == list(range(COUNT))
    assert frozen["carrier"][7] == "c2ü" and frozen["key"][1] == "00001"
    later = rows.space.snapshot().freeze("rows")
    assert later.digest != frozen.digest and later["delay"][0] == 99
    assert later.present("count").tolist() == [False] + [True] * (COUNT - 1)
    folder = os.path.dirname(frozen.path)
    assert ms.clean(folder, keep=1) == 1 and os.listdir(folder) == [os.path.basename(later.path)]
    with pytest.raises(ms.NotFound):
        ms.Frozen(frozen.path)
    empty = rows.space.table("empty", {"x": "f4"})
    assert empty.space.snapshot().freeze("empty")["x"].tolist() == []
    rows.space.maps("maps")["a"]["x"] = 1
    with pytest.raises(ms.Invalid, match="only a table with a schema"):
        rows.space.snapshot().freeze("maps")


def batches(data, workers=0, context=None):
    torch = pytest.importorskip("torch")
    loader = torch.utils.data.DataLoader(data, batch_size=None, num_workers=workers,
                                         multiprocessing_context=context)
    return [batch.numpy().tobytes() for batch in loader]


@pytest.mark.optional
def test_batches_resume(space):
    pytest.importorskip("torch")
    from meshsync.torch import Batches

    table = space.table("numbers", {"a": "f4", "b": "f4"})
    table.update((f"{i:05}", (i, -i)) for i in range(COUNT))
    frozen = space.snapshot().freeze("numbers")
    data = Batches(frozen, batch=64, seed=3)
    every = batches(data)
    assert len(every) == len(data) == 16
    seen = np.frombuffer(b"".join(every), "f4").reshape(-1, 2)
    assert sorted(seen[:, 0]) == list(range(COUNT)) and (seen[:, 0] == -seen[:, 1]).all()
    assert batches(data, 2) == every
    state = data.state(5)
    again = Batches(frozen, batch=64)
    again.load_state(state)
    assert batches(again, 3) == every[5:]
    assert again.state(2)["step"] == 7
    again.set_epoch(1)
    assert sorted(batches(again)) != sorted(every) and len(batches(again)) == 16
    ranks = [batches(Batches(frozen, batch=64, seed=3, rank=rank, world=2)) for rank in (0, 1)]
    assert [one for pair in zip(*ranks) for one in pair] == every[:14]
    table["00000"] = (5, 5)
    with pytest.raises(ms.Invalid, match="digest"):
        Batches(space.snapshot().freeze("numbers"), batch=64).load_state(state)


@pytest.mark.optional
@pytest.mark.parametrize("workers", [0, 2, 3])
def test_the_loader_of_torchdata_resumes(space, workers):
    """StatefulDataLoader resumes after the last batch that it returned: in the middle of an
    epoch, at its end, and when the loop itself began in the middle."""
    pytest.importorskip("torch")
    StatefulDataLoader = pytest.importorskip("torchdata.stateful_dataloader").StatefulDataLoader
    from meshsync.torch import Batches

    table = space.table("numbers", {"a": "f4", "b": "f4"})
    table.update((f"{i:05}", (i, -i)) for i in range(COUNT))
    frozen = space.snapshot().freeze("numbers")

    def loader(**more):
        return StatefulDataLoader(Batches(frozen, 64, **more), batch_size=None, num_workers=workers)

    def rest(loop):
        return [batch.numpy().tobytes() for batch in loop]

    first = Batches(frozen, 64, seed=3)
    first.set_epoch(2)
    every = batches(first)
    for taken in (1, 5, 16):
        begun = loader(seed=3)
        begun.dataset.set_epoch(2)
        loop = iter(begun)
        seen = rest(batch for _, batch in zip(range(taken), loop))
        if taken == 16:
            assert next(loop, None) is None
        state = json.loads(json.dumps(begun.state_dict()))
        again = loader()
        again.load_state_dict(state)
        if taken == 16:  # The next epoch is complete.
            assert len(rest(again)) == 16
        else:
            assert seen + rest(again) == every
    other = Batches(frozen, 64, seed=3)
    other.load_state(first.state(4))
    later = StatefulDataLoader(other, batch_size=None, num_workers=workers)
    loop = iter(later)
    assert [next(loop).numpy().tobytes() for _ in range(3)] == every[4:7]
    again = loader()
    again.load_state_dict(later.state_dict())
    assert rest(again) == every[7:]


@pytest.mark.optional
def test_a_killed_run_resumes(space):
    """A killed run resumes with the same batches, even with another number of workers."""
    pytest.importorskip("torch")
    from meshsync.torch import Batches

    table = space.table("numbers", {"a": "f4", "b": "f4"})
    table.update((f"{i:05}", (i, -i)) for i in range(COUNT))
    frozen = space.snapshot().freeze("numbers")
    process = start("""
        import json, sys, hashlib, torch, meshsync as ms
        from meshsync.torch import Batches
        data = Batches(ms.Frozen(sys.argv[1]), batch=64, seed=7)
        loader = torch.utils.data.DataLoader(data, batch_size=None, num_workers=8)
        for step, batch in enumerate(loader):
            digest = hashlib.sha256(batch.numpy().tobytes()).hexdigest()
            print(json.dumps([digest, data.state(step + 1)]), flush=True)
            if step == 4:
                sys.stdin.read()
        """, frozen.path, stdin=subprocess.PIPE, start_new_session=True)
    try:
        seen = [json.loads(process.stdout.readline()) for _ in range(5)]
    finally:
        # Kill the workers too: one that starts late would miss the kill and keep the pipes open.
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate(timeout=60)
    resumed = Batches(frozen, batch=64)
    resumed.load_state(seen[-1][1])
    every = [hashlib.sha256(batch).hexdigest() for batch in batches(Batches(frozen, 64, seed=7))]
    assert [digest for digest, _ in seen] == every[:5]
    assert [hashlib.sha256(batch).hexdigest() for batch in batches(resumed, 2)] == every[5:]
