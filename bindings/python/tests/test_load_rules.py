# SPDX-License-Identifier: Apache-2.0
"""Ordinary input is stored as written, and a damaged copy of a stored row is refused."""

import json
import re
import subprocess
from datetime import UTC, datetime
from decimal import Decimal

import pytest

import meshsync as ms

pytestmark = pytest.mark.optional
SONGS = [{"id": 1, "key": "C", "tempo": 120}, {"id": 2, "key": None, "tempo": 90}]


def cli(folder, *words):
    return subprocess.run(["meshnode", "-d", folder, *words], capture_output=True, text=True,
                          timeout=120)


@pytest.mark.parametrize("by_column", [False, True])
def test_a_column_named_key_is_an_ordinary_column(space, tmp_path, by_column):
    parquet, polars = pytest.importorskip("pyarrow.parquet"), pytest.importorskip("polars")
    table = space.create_table("songs", SONGS, key="id", by_column=by_column)
    assert table.to_arrow().to_pylist() == table.to_polars().to_dicts() == SONGS
    assert table[1] == {"key": "C", "tempo": 120} and table.to_pandas()["key"][1] == "C"
    assert list(table.columns()["key"]) == ["C", None]
    frozen = space.snapshot().freeze("songs", tmp_path / "frozen")
    assert (frozen["id"][0], frozen["key"][0]) == (1, "C")
    space.tag("v1")
    table.publish(tmp_path / "out", tag="v1")
    assert polars.from_arrow(parquet.read_table(tmp_path / "out")).to_dicts() == SONGS
    assert space.create_table("copy", tmp_path / "out").to_arrow().to_pylist() == SONGS

    table.load([{"id": 1, "tempo": 60}, {"id": 3, "key": "D"}])
    space.branch("songs", "draft")
    assert space.table("draft")[1] == table[1] == {"key": "C", "tempo": 60}
    table.rename_column("key", "tonic")
    table.rename_column("tonic", "key")
    assert table[3]["key"] == "D"
    table.drop_column("key")
    table.add_column("key", int)
    table.load([{"id": 3, "key": 5}])
    assert table[3] == {"tempo": None, "key": 5}


def test_only_text_keys_reserve_the_name_key(space):
    space.table("declared", {"key": str}, key={"id": int})[1] = {"key": "C"}
    table = space.create_table("chosen", [{"id": 1, "key": 1}], key="id", schema={"key": float})
    assert table.columns_kinds == (("key", "f8"),)
    with pytest.raises(ValueError, match="reserved"):
        space.table("text", {"key": str})
    with pytest.raises(ms.Invalid, match="reserved"):
        space.table("text", {"tempo": int}).load(SONGS, key="id", add_columns=True)


@pytest.mark.parametrize("suffix", ["csv", "jsonl"])
def test_commands_keep_a_column_named_key(tmp_path, suffix):
    pytest.importorskip("pyarrow")
    with ms.open(tmp_path / "a", network=False) as node:
        node.space("lab").create_table("songs", SONGS, key="id")
    found = cli(tmp_path / "a", "sql", "lab", "SELECT * FROM songs", "--format", "jsonl")
    assert [json.loads(line) for line in found.stdout.splitlines()] == SONGS, found.stderr
    path = tmp_path / f"songs.{suffix}"
    path.write_text(cli(tmp_path / "a", "export", "lab", "songs", "--format", suffix).stdout)
    with ms.open(tmp_path / "a", network=False) as node:
        node.space("lab").table("songs")[1] = {"key": "changed"}
    done = cli(tmp_path / "a", "import", "lab", "songs", path)
    with ms.open(tmp_path / "a", network=False) as node:
        assert node.space("lab").table("songs").to_arrow().to_pylist() == SONGS, done.stderr


def test_commands_refuse_a_time_without_an_offset(tmp_path):
    pa = pytest.importorskip("pyarrow")
    at = pa.array([datetime(2026, 7, 1, 13, tzinfo=UTC)], pa.timestamp("us", "America/New_York"))
    with ms.open(tmp_path / "a", network=False) as node:
        node.space("lab").create_table("t", pa.table({
            "id": [1], "at": at, "log": pa.StructArray.from_arrays([at], ["at"])}), key="id")
        node.space("lab").create_table("series", pa.table({"at": at, "n": [1]}), key="at")
    (tmp_path / "t.csv").write_text("id,at\n2,2026-07-02T09:00-04:00\n3,2026-07-02 09:00\n")
    (tmp_path / "t.jsonl").write_text('{"id": 2, "log": {"at": "2026-07-02 09:00"}}\n')
    (tmp_path / "series.csv").write_text("at,n\n2026-07-02,1\n")
    for words in (("put", "lab", "t", "2", '{"at": "2026-07-02 09:00"}'),
                  ("put", "lab", "t", "1", '{"log": {"at": "2026-07-02"}}'),
                  ("put", "lab", "series", "2026-07-02 09:00", '{"n": 2}'),
                  ("import", "lab", "t", tmp_path / "t.csv"),
                  ("import", "lab", "t", tmp_path / "t.jsonl"),
                  ("import", "lab", "series", tmp_path / "series.csv")):
        done = cli(tmp_path / "a", *words)
        assert done.returncode != 0 and re.search("zone|offset", done.stderr), (words, done.stderr)
    key = json.loads(cli(tmp_path / "a", "scan", "lab", "series", "--json").stdout)["key"]
    assert key == "2026-07-01T13:00:00Z"
    assert cli(tmp_path / "a", "put", "lab", "series", key, '{"n": 2}').returncode == 0
    with ms.open(tmp_path / "a", network=False) as node:
        assert [len(node.space("lab").table(name)) for name in ("t", "series")] == [1, 1]


def test_pandas_times_need_a_zone_also_without_pyarrow(space, monkeypatch):
    pandas = pytest.importorskip("pandas")
    local = pandas.DataFrame({"id": [1], "at": pandas.to_datetime(["2026-07-01 09:00"])})
    monkeypatch.setattr("meshsync._load_frames.installed", lambda _: None)
    table = space.create_table("t", local.assign(at=local["at"].dt.tz_localize("Asia/Tokyo")), "id")
    with pytest.raises(ms.WrongType, match="no time zone"):
        table.load(local)
    assert table[1] == {"at": datetime(2026, 7, 1, tzinfo=UTC)}


def test_a_less_exact_copy_needs_rewrite(space):
    pa = pytest.importorskip("pyarrow")
    long = Decimal("12345678901234567890.12")
    table = space.create_table("t", pa.table({"id": [1], "sum": [long]}), key="id")
    floats = pa.table({"id": [1], "sum": [float(long)]})
    with pytest.raises(ms.WrongType, match='row 0, key "1", column "sum".*less exact'):
        table.load(floats)
    table.load(pa.table({"id": [1], "sum": [long + Decimal("0.01")]}))
    assert table[1]["sum"] == long + Decimal("0.01")
    assert table.load(floats, rewrite=True).changed == 1


def test_new_columns_must_hold_the_stored_members(space):
    space.table("t")["a"] = {"code": "007", "name": "x"}
    with pytest.raises(ms.WrongType, match="stored rows do not fit.*007"):
        space.table("t").load([{"id": "b", "code": 8}], key="id")
    space.table("t").load([{"id": "b", "n": 8}], key="id")
    with pytest.raises(ms.WrongType, match="stored rows do not fit.*007"):
        space.table("t").load([{"id": "b", "code": 8}], key="id", add_columns=True)
    assert space.table("t")["a"]["code"] == "007"
