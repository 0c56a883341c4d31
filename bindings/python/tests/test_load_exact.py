# SPDX-License-Identifier: Apache-2.0
"""create_table() and a first load() keep the types of every source."""

import io
import json
from datetime import UTC, date, datetime
from decimal import Decimal
from zoneinfo import ZoneInfo

import numpy as np
import pytest

import meshsync as ms

pa, pq, pd, pl = map(pytest.importorskip, ("pyarrow", "pyarrow.parquet", "pandas", "polars"))
pytestmark = pytest.mark.filterwarnings("error::UserWarning")

NOON = datetime(2026, 7, 1, 12)
CHATS = [{"turns": [{"role": "user", "n": 1}, None], "id": 2, "at": NOON, "v": [0.5, 1.5]},
         {"turns": [], "id": 10, "at": None, "v": [2.5, 3.5]}]
SOURCES = {
    "rows": list, "iterator": iter, "arrow": pa.Table.from_pylist, "polars": pl.DataFrame,
    "reader": lambda rows: pa.Table.from_pylist(rows).to_reader(), "pandas": pd.DataFrame,
    "columns": lambda rows: pa.Table.from_pylist(rows).to_pydict(),
    "series": lambda rows: dict(pd.DataFrame(rows).items()),
    "jsonl": lambda rows: json_lines(rows),
    "json": lambda rows: io.StringIO(json.dumps(rows, default=datetime.isoformat))}


def json_lines(rows):
    file = io.StringIO("".join(json.dumps(row, default=datetime.isoformat) + "\n" for row in rows))
    file.name = "rows.jsonl"
    return file


@pytest.mark.parametrize("source", SOURCES)
def test_every_source_creates_and_extends_a_table(space, source):
    table = space.create_table("t", SOURCES[source](CHATS[::-1]), key="id")
    assert table.to_arrow().to_pylist() == CHATS and table.to_arrow().column_names == list(CHATS[0])
    assert table[2]["turns"] == CHATS[0]["turns"]
    assert table.lazy().filter(pl.col("id") == 2).collect().to_dicts() == CHATS[:1]
    for later in SOURCES.values():
        assert table.load(later(CHATS)).unchanged == 2
    table.load(SOURCES[source]([{"id": 2, "new": {"a": 1}}]), add_columns=True)
    assert dict(table.columns_kinds)["new"] == "struct[a:i8]"
    for wrong in {"turns": [{"other": 1}]}, {"turns": [{"n": 1.5}]}, {"at": NOON.astimezone(UTC)}:
        with pytest.raises(ms.Error, match=next(iter(wrong))):
            table.load(SOURCES[source]([{"id": 2, **wrong}]))


def test_a_pandas_frame_returns_with_its_dtypes(space):
    times = pd.to_datetime(["2026-01-01 23:30", None, "2026-07-01 00:00"])
    frame = pd.DataFrame({
        "size": pd.Categorical(["s", None, "l"], ["s", "m", "l"], ordered=True), "local": times,
        "zoned": times.tz_localize("Asia/Tokyo"), "n": pd.array([2**60 + 1, None, 1], "Int64"),
        "full": pd.array([1, 2, 3], "UInt8"), "f": np.float32([1, np.nan, 2]), "s": ["a", None, ""],
        "b": pd.array([True, None, False]), "day": [date(2026, 1, 1), None, None], "none": np.nan,
        "gap": times - times[0], "month": times.to_period("M"), "d": [Decimal("1.50"), None, None],
        "bins": pd.interval_range(0, 3), "text": pd.array(["a", None, "b"], "string"),
        "arrow": pd.array([1, None, 2], "int16[pyarrow]"), "e": list(np.eye(3, dtype="f4")),
        "o": [{"n": 2**60 + 1}, {"n": None}, None]}).rename_axis("id")
    table = space.create_table("t", frame[::-1])
    pd.testing.assert_frame_equal(table.to_pandas(), frame, check_exact=True)
    assert table.load(table.to_pandas()).unchanged == 3
    pd.testing.assert_frame_equal(space.create_table("u", frame[["size"]][:0]).to_pandas(),
                                  frame[["size"]][:0])


def test_a_polars_frame_returns_with_its_dtypes(space):
    frame = pl.DataFrame(CHATS).with_columns(
        zoned=pl.col("at").dt.replace_time_zone("Asia/Tokyo").dt.cast_time_unit("ms"),
        size=pl.Series(["l", "s"], dtype=pl.Enum(["s", "m", "l"])), clock=pl.col("at").dt.time(),
        kind=pl.Series(["b", "a"], dtype=pl.Categorical), e=pl.col("v").list.to_array(2), no=None)
    table = space.create_table("t", frame.lazy().reverse(), key="id")
    for found in table.to_polars(), table.lazy().collect(), next(table.batches()).to_polars():
        assert found.schema == frame.schema and found.equals(frame)


def test_the_range_index_of_a_file_stays_with_its_rows(space, tmp_path):
    frame = pd.DataFrame({"id": [2, 1]}).rename_axis("row")
    frame.to_parquet(tmp_path / "f")
    found = space.create_table("t", tmp_path / "f", key="id").to_arrow().to_pandas()
    pd.testing.assert_frame_equal(found, frame[::-1])


@pytest.mark.parametrize("values, kind", [
    ([{1: "a"}, {}], "map[i8,str]"), ([{}, None], "json"),
    ([{"c": "a"}, {"c": [{"t": 1}]}], "struct[c:json]"), ([[1, "a"], []], "list[json]"),
    ([{"b": b"\xff", "at": NOON}], "struct[b:bytes,at:local_time]"),
    ([{str(at): 1} for at in range(300)], "json"), ([[[[[[1]]]]]], "list[" * 5 + "i8" + "]" * 5),
    ([NOON.replace(tzinfo=ZoneInfo("Asia/Tokyo"))], "time")])
def test_python_values_return_unchanged(space, values, kind):
    table = space.create_table("t", {"id": range(len(values)), "v": values}, key="id")
    assert table.columns_kinds == (("v", kind),)
    assert [row["v"] for row in table.values()] == values
    assert table.load(table.to_pandas()).unchanged == len(values)


@pytest.mark.parametrize("data", [
    {"id": [1, 2], "bad": [NOON, NOON.astimezone(UTC)]}, {"id": [1, 2], "bad": [{1: 1}, {"a": 1}]},
    pd.DataFrame({"id": [1, 2], "bad": ["a", b"b"]}), pd.DataFrame({"id": [1], "bad": [1j]}),
    pd.DataFrame({"id": [1, 2], "bad": [NOON.date(), NOON]}),
    {"id": [1, 2], "bad": [{"a": b"x"}, {"a": 1}]}, [{"id": 1, "bad": {"a\0b": 1}}],
    [{"id": 1, "bad": Decimal("NaN")}],
    pa.table({"id": [1], "bad": pa.array([(1, 2, 3)], pa.month_day_nano_interval())}),
    io.StringIO("id,bad\n1,2026-01-01 10:00\n2,2026-01-01 10:00Z\n")])
def test_a_column_that_would_change_is_refused_and_leaves_no_table(space, data):
    with pytest.raises(ms.Error, match="column .bad"):
        space.create_table("t", data, key="id")
    assert not space.tables()


def test_an_existing_table_is_refused_until_it_is_dropped(space):
    space.table("t")
    space.create_table("t", CHATS, key="id")
    with pytest.raises(ms.Exists, match="load"):
        space.create_table("t", CHATS, key="id")
    space.drop("t")
    with space.txn():
        assert space.create_table("t", [{"k": "a", "v": 1}], key="k")["a"] == {"v": 1}


@pytest.mark.parametrize("text, key", [
    ("7", 7), ("007", "007"), ("12e3", "12e3"),
    ("31.01.2026", date(2026, 1, 31)), ("2026-07-01 12:00", NOON)])
def test_the_key_of_a_csv_file(space, text, key):
    assert list(space.create_table("t", io.StringIO(f"id,v\n{text},1\n"), key="id")) == [key]


def test_a_key_whose_type_a_csv_file_leaves_open(space):
    assert list(space.create_table("t", io.StringIO("id\n2301.100\n"), "id")) == ["2301.100"]
    with pytest.raises(ms.Invalid, match="'id': the key has no values"):
        space.create_table("u", io.StringIO("id,v\n"), "id")
    assert space.create_table("u", io.StringIO("id,v\n"), "id", schema={"id": int}).key_kinds


def test_schema_overrides_types_and_errors_name_the_line(space):
    text = 'id,zip,e\n1,12345,"[0.5,1]"\n'
    table = space.create_table("t", io.StringIO(text), key="id",
                               schema={"id": str, "zip": str, "e": "f4[2]"})
    assert table["1"]["zip"] == "12345" and table.to_arrow()["e"].type.list_size == 2
    table = space.create_table("u", pa.Table.from_pylist(CHATS), key="id", schema={"v": "f4[2]"})
    assert table.to_arrow()["v"].type.list_size == 2
    with pytest.raises(ms.Invalid, match="line 3"):
        space.create_table("v", io.StringIO(text + "1,2,\n"), key="id")
    with pytest.raises(ms.Invalid, match="zpi"):
        space.create_table("v", io.StringIO(text), key="id", schema={"zpi": str})


def test_several_text_files_get_the_types_of_all_their_rows(space, tmp_path):
    for name, text in {"a": "id,n,zip,at,e\n1,1,123,2026-07-01,\n", "c": "id,n\n",
                       "b": "n,id,zip,at,e,x\n1.5,2,007,2026-07-01 12:00,[1],true\n"}.items():
        (tmp_path / f"{name}.csv").write_text(text)
    table = space.create_table("t", tmp_path / "*.csv", key="id")
    assert dict(table) == {
        1: {"n": 1, "zip": "123", "at": datetime(2026, 7, 1), "e": None, "x": None},
        2: {"n": 1.5, "zip": "007", "at": NOON, "e": [1], "x": True}}
    assert table.load(sorted(tmp_path.glob("*.csv"))).unchanged == 2
    (tmp_path / "d.csv").write_text("id,n\n3,many\n")
    with pytest.raises(ms.Invalid, match=r"d\.csv: line 2"):
        table.load(tmp_path / "*.csv")
    with pytest.raises(FileNotFoundError, match="no local file matches"):
        table.load(tmp_path / "*.tsv")


def test_a_glob_selects_parquet_files(space, tmp_path):
    source = pa.Table.from_pylist(CHATS)
    for name, rows in {"train-0": source[:1], "train-1": source[1:], "test-0": source}.items():
        pq.write_table(rows, tmp_path / f"{name}.parquet")
    assert space.create_table("t", f"{tmp_path}/train-*", key="id").to_arrow().equals(source)


def test_json_numbers_that_no_type_holds_stay_json(space):
    text = '{"id":1,"a":{"n":0.12345678901234567890123},"b":[123456789012345678901234567890]}'
    table = space.create_table("t", io.StringIO(text), key="id", format="jsonl")
    assert table.to_arrow()["a"][0].as_py() == '{"n":0.12345678901234567890123}'
    listed = space.create_table("u", io.StringIO("id,v\n1,[0.12345678901234567890123]\n"), "id")
    assert listed[1] == {"v": "[0.12345678901234567890123]"}
    assert table[1]["b"] == [123456789012345678901234567890]


def test_nan_in_a_json_list_stays_a_number(space):
    table = space.create_table("t", json_lines([{"id": 1, "v": [np.nan, -np.inf]}]), key="id")
    assert repr(table[1]) == "{'v': [nan, -inf]}"


def test_text_without_an_offset_is_refused_in_a_column_with_a_zone(space):
    table = space.create_table("t", [{"id": 1, "at": NOON.astimezone(UTC)}], key="id")
    with pytest.raises(ms.WrongType, match='line 1.*column "at".*no time zone'):
        table.load(json_lines([{"id": 2, "at": NOON}]))
    assert list(table) == [1]


@pytest.mark.parametrize("source", ["arrow", "pandas", "polars", "jsonl"])
def test_a_first_load_equals_create_table(space, source):
    space.table("t").load(SOURCES[source](CHATS), key="id")
    created = space.create_table("u", SOURCES[source](CHATS), key="id").to_arrow()
    assert space.table("t").to_arrow().equals(created, check_metadata=True)
    assert created.to_pylist() == CHATS
