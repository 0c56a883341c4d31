# SPDX-License-Identifier: Apache-2.0
"""Table.load() takes frames, columns and dicts exactly, and its result undoes it."""

import io
import json
import signal
import uuid
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import meshsync as ms
import pytest

np = pytest.importorskip("numpy")

AT = datetime(2024, 1, 5, 10, tzinfo=UTC)
ROW = {"b": True, "i": -1, "u": 2**63, "f": 0.1, "s": "ü", "y": b"\0", "t": AT, "d": AT.date(),
       "c": time(1, 2, 3), "p": timedelta(days=-1, microseconds=1), "m": Decimal("1.50"),
       "l": ["a", None], "n": [[1], []], "j": {"a": [1, None]}}


def plain(row):
    return {name: value.tolist() if isinstance(value, np.ndarray) else value
            for name, value in row.items()}


def sources(rows):
    """Yields the rows in each form that needs no file."""
    columns = {name: [row[name] for row in rows] for name in rows[0]}
    yield from (rows, iter(rows), columns)
    for module, make in (("pandas", lambda m: m.DataFrame(columns, dtype=object)),
                         ("polars", lambda m: m.DataFrame(columns).lazy()),
                         ("pyarrow", lambda m: m.table(columns).to_reader())):
        try:
            yield make(__import__(module))
        except ImportError:
            continue


def test_python_values_keep_their_types(space):
    table = space.table("t")
    assert table.load([{"id": "a"}, {"id": "b", **ROW}], key="id") == 2
    assert dict(table) == {"a": dict.fromkeys(ROW), "b": ROW}
    assert [kind for _, kind in table.columns_kinds] == [
        "bool", "i8", "u8", "f8", "str", "bytes", "time", "date", "time_of_day", "duration",
        "decimal(38,2)", "list[str]", "list[list[i8]]", "struct[a:list[i8]]"]


@pytest.mark.optional
def test_one_record_gets_one_key_and_one_row(space):
    rows = [{"n": 7, "day": date(2024, 1, 5), "s": "007", "v": [0.5, 1.5], "x": None},
            {"n": 8, "day": date(2024, 1, 6), "s": "a", "v": [2.5, 3.5], "x": 1.5}]
    files = [io.StringIO(json.dumps(rows, default=str)), io.StringIO(
        "n,day,s,v,x\n7,2024-01-05,007,[0.5 1.5],\n8,2024-01-06,a,[2.5 3.5],1.5\n")]
    for number, source in enumerate([*sources(rows), *files]):
        table = space.table(f"t{number}")
        table.load(source, key=["n", "day", "s"])
        assert table.columns_kinds == (("v", "list[f8]"), ("x", "f8")), source
        assert {key: plain(row) for key, row in table.items()} == {
            (7, date(2024, 1, 5), "007"): {"v": [0.5, 1.5], "x": None},
            (8, date(2024, 1, 6), "a"): {"v": [2.5, 3.5], "x": 1.5}}
    for number, source in enumerate(sources(rows)):
        table = space.table(f"f{number}", key={"a": "i8", "b": "date"})
        table.load(source, key=lambda row: (row["n"] * 2, row["day"]))
        assert list(table) == [(14, date(2024, 1, 5)), (16, date(2024, 1, 6))]


@pytest.mark.optional
def test_booleans_fit_a_declared_number(space):
    for number, source in enumerate(sources([{"id": "a", "i": True, "f": False}])):
        table = space.table(f"t{number}", {"i": "i1", "f": "f4"})
        table.load(source, key="id")
        assert table["a"] == {"i": 1, "f": 0.0}


def test_numpy_columns(space):
    table = space.table("t")
    table.load({"k": np.array([1.0, 2.0]), "v": np.arange(8, dtype=">f4").reshape(2, 2, 2),
                "m": np.ma.array([1, 2], "i2", mask=[0, 1]), "h": np.ones(2, "f2"),
                "t": np.array(["2024-01-05T10", "NaT"], "M8[ns]"), "ns": np.array([1, 2], "m8[ns]"),
                "a": [np.zeros(3, "u1"), None], "r": [np.ones(1, "f4"), np.ones(2, "f4")]}, key="k")
    assert dict(table.columns_kinds) == {"v": "f4[2,2]", "m": "i2", "h": "f2", "t": "local_time",
                                         "ns": "duration_ns", "a": "u1[3]", "r": "list[f4]"}
    row = plain(table[2])
    assert [row[name] for name in "vmtar"] == [[[4, 5], [6, 7]], None, None, None, [1, 1]]
    assert table[1]["t"] == AT.replace(tzinfo=None)


@pytest.mark.optional
def test_pandas_columns(space):
    pd = pytest.importorskip("pandas")
    name = uuid.UUID(int=5)
    frame = pd.DataFrame({
        "c": pd.Categorical(["u", None]), "i": pd.array([1, None], "Int16"), "f": [0.5, np.nan],
        "b": pd.array([True, None], "boolean"), "s": pd.array(["a", None], "string"),
        "t": pd.to_datetime([AT, None]).tz_convert("Asia/Tokyo"), "o": [Decimal(1), np.nan],
        "v": [np.ones(2, "f4"), np.nan]}, pd.Index([name, "x"], name="id"))
    table = space.table("t")
    table.load(frame, key="id")
    assert plain(table[str(name)]) == {"c": "u", "i": 1, "f": 0.5, "b": True, "s": "a", "t": AT,
                                       "o": 1, "v": [1, 1]}
    assert table["x"] == dict.fromkeys(frame.columns)
    assert dict(table.columns_kinds)["v"] == "f4[2]"


@pytest.mark.optional
def test_typed_sources_keep_their_unit_of_time(space):
    columns = {"id": [1, 2], "us": np.array([1000, 0], "M8[ns]"), "ns": np.array([0, 1], "M8[ns]")}
    for module, make in (("pandas", "DataFrame"), ("pyarrow", "table"), ("polars", "DataFrame")):
        table = space.table(module)
        table.load(getattr(pytest.importorskip(module), make)(columns), key="id")
        assert table.columns_kinds == (("us", "local_time_ns"), ("ns", "local_time_ns"))


def test_types_come_from_all_rows(space):
    table = space.table("t")
    rows = ({"id": i, "x": 1} if i < 20_000 else {"id": i, "x": 0.5, "y": "a"}
            for i in range(20_001))
    assert table.load(rows, key="id") == 20_001
    assert (table[0], table[20000]) == ({"x": 1.0, "y": None}, {"x": 0.5, "y": "a"})


def test_what_no_type_holds_is_refused_with_its_place(space):
    table = space.table("t")
    for values, error in (([1, "n/a"], TypeError), ([1, True], TypeError), ([1, {1}], TypeError),
                          ([0.5, 2**53 + 1], TypeError), ([AT.date(), AT], TypeError),
                          ([AT, datetime(2024, 1, 5)], ValueError), (["a", "\ud800"], ValueError),
                          ([{"a": 1}, {1: 2}], TypeError)):
        with pytest.raises(error, match="row 1, column 'x'"):
            table.load({"id": ["a", "b"], "x": values}, key="id")
    assert table.columns_kinds is None
    for at, values in enumerate(([{}, {1: 2}], [[1], ["a"]])):
        space.table(f"held{at}").load({"id": ["a", "b"], "x": values}, key="id")
        assert [row["x"] for row in space.table(f"held{at}").values()] == values
    with pytest.raises(OverflowError):
        space.table("small", {"x": "i1"}).load({"id": ["a"], "x": [128]}, key="id")
    table.load({"id": ["a"], "v": [np.array([0.5, 1.5])]}, key="id")
    with pytest.raises(TypeError, match=r"f8\[2\]"):
        table.load({"id": ["b"], "v": [[0.5]]}, key="id")


def test_rules_for_keys_and_columns(space):
    table = space.table("t")
    rows = [{"id": "a", "x": 1}, {"id": None, "x": 2}, {"id": "a", "x": 3}]
    with pytest.raises(ms.Invalid, match="missing_keys='skip'"):
        table.load(rows, key="id", duplicates="last")
    with pytest.raises(ms.Invalid, match="duplicates='first'"):
        table.load(rows, key="id", missing_keys="skip")
    first = table.load(rows, key="id", duplicates="last", missing_keys="skip")
    assert (first, first.skipped, dict(table)) == (1, 2, {"a": {"x": 3}})
    with pytest.raises(ms.Invalid, match="add_columns=True"):
        table.load([{"id": "a", "y": 1}], key="id")
    with pytest.raises(ms.Invalid, match="mode='update'"):
        table.load([{"id": "a", "y": 1}], key="id", add_columns=True, mode="replace")
    second = table.load([{"id": "a", "y": 1}], key="id", add_columns=True)
    assert table["a"] == {"x": 3, "y": 1}
    space.undo(load=second)
    assert table["a"] == {"x": 3, "y": None}


def test_ctrl_c_stops_a_load_that_can_then_be_undone(space, request):
    # A shell starts background jobs with SIGINT ignored.
    inherited = signal.signal(signal.SIGINT, signal.default_int_handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, inherited))
    table = space.table("t")
    with pytest.raises(KeyboardInterrupt) as caught:
        table.load({"id": np.arange(150_000), "x": np.zeros(150_000)}, key="id",
                   progress=lambda *_: signal.raise_signal(signal.SIGINT))
    assert 0 < caught.value.load == len(table) < 150_000
    space.undo(load=caught.value.load)
    assert len(table) == 0


def test_a_load_joins_the_transaction(space):
    table = space.table("t")
    with pytest.raises(ZeroDivisionError), space.txn():
        table.load(io.StringIO("id,x\na,1\n"), key="id")
        table.load([{"id": "b", "x": 2}], key="id")
        assert dict(table) == {"a": {"x": 1}, "b": {"x": 2}}
        raise ZeroDivisionError
    assert len(table) == 0
