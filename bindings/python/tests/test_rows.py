# SPDX-License-Identifier: Apache-2.0
"""Column types, typed keys, schemas that grow, patches and dropping, on one node."""

import pickle
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import pytest

import meshsync as ms

np = pytest.importorskip("numpy")

AT = datetime(2013, 1, 1, 10, 5, 0, 7, tzinfo=UTC)
VALUES = {
    "bool": True, "i1": -128, "u1": 255, "i8": -2**63, "u8": 2**64 - 1, "f2": 0.5, "f4": 1.5,
    "f8": 0.1, "str": "ü\0", "bytes": b"\xff", "json": {"a": [1, None, "x"]}, "time": AT,
    "time_ns": np.datetime64("2013-01-01T00:00:00.000000001"), "date": date(1, 1, 1),
    "time_of_day": time(23, 59, 59, 1), "duration": timedelta(days=-1, microseconds=1),
    "duration_ns": np.timedelta64(1, "ns"), "decimal(38,2)": Decimal("-" + "9" * 36 + ".10"),
    "f4[3]": np.array([1, 2, 3], "f4"), "u1[2,2]": np.eye(2, dtype="u1"),
    "bool[3]": np.array([True, False, True]), "list[str]": ["a", None, ""],
    "list[list[i8]]": [[1], [], None], "list[f8[2]]": [np.array([1.0, 2.0])],
    "list[date]": [date(2020, 2, 29)]}


@pytest.fixture(params=[False, pytest.param(True, marks=pytest.mark.version3)],
                ids=["packed", "by column"])
def make(request, space):
    return lambda name, schema, **more: space.table(name, schema, by_column=request.param, **more)


@pytest.fixture
def every(make):
    table = make("every", {kind: kind for kind in VALUES})
    table.update(full=VALUES, none={})
    return table


def test_every_type_reads_back(every):
    assert repr(every["full"]) == repr(VALUES) and every["none"] == dict.fromkeys(VALUES)
    assert repr(list(every.values())) == repr([VALUES, dict.fromkeys(VALUES)])
    assert all(value.flags.aligned for value in every["full"].values()
               if isinstance(value, np.ndarray))
    columns = every.columns()
    for kind, value in VALUES.items():
        assert columns.kind(kind) == kind and columns.present(kind).tolist() == [True, False]
        assert repr(columns._buffers(kind).objects()) == repr([value, None])
    assert columns["f4[3]"].shape == (2, 3) and np.isnan(columns["f4[3]"][1]).all()
    assert columns.filled("u1[2,2]", 9).tolist() == [[[1, 0], [0, 1]], [[9, 9], [9, 9]]]
    assert columns.filled("str", "?").tolist() == ["ü\0", "?"]
    assert columns.filled("date", date(2000, 1, 1))[1] == np.datetime64("2000-01-01")
    assert list(every.columns(names=["u8", "bool"])) == ["key", "u8", "bool"]


@pytest.mark.optional
def test_every_type_in_pandas(every):
    pandas = pytest.importorskip("pandas")
    frame = every.to_pandas()
    assert frame.loc["none"].isna().all()
    for kind, value in VALUES.items():
        found = frame[kind]["full"]
        if kind == "time_ns":
            value = pandas.Timestamp(value, tz="UTC")
        assert np.array_equal(found, value) if "[" in kind[:5] != "list[" else found is not None
        assert "[" in kind or found == value
    every["again"] = {kind: frame[kind]["full"] for kind in VALUES}
    every["nothing"] = {kind: frame[kind]["none"] for kind in ("u8", "bool", "time", "duration")}
    assert repr(every["again"]) == repr(VALUES) and every["nothing"] == every["none"]


@pytest.mark.optional
def test_every_type_in_arrow(every):
    pytest.importorskip("pyarrow")
    table = every.to_arrow()
    table.validate(full=True)
    for kind in ("u8", "date", "time", "time_of_day", "duration", "decimal(38,2)", "list[str]"):
        assert table[kind].to_pylist() == [VALUES[kind], None]
    assert table["f4[3]"].to_pylist() == [[1, 2, 3], None]


@pytest.mark.optional
def test_every_type_in_polars(every):
    pytest.importorskip("polars")
    frame = every.to_polars()
    assert frame["u8"].to_list() == [2**64 - 1, None] and frame["f4[3]"][0].to_list() == [1, 2, 3]


def test_spellings_of_types(space):
    for given, kind in ((date, "date"), (timedelta, "duration"), (time, "time_of_day"),
                        (list[str], "list[str]"), (list[list[float]], "list[list[f8]]"),
                        (int | None, "i8"), (dict, "json"), ("uint64", "u8"), (np.float16, "f2"),
                        (np.dtype(("f4", 384)), "f4[384]"), (np.dtype(("?", (2, 3))), "bool[2,3]"),
                        (np.dtype("M8[ns]"), "time_ns"), (np.dtype("M8[D]"), "date"),
                        (np.dtype("m8[s]"), "duration"), (np.dtype("U3"), "str")):
        assert ms._schema.kind_of(given) == kind
    for wrong in (list, complex, "f3", "f4[0]", int | str, np.dtype("c8")):
        with pytest.raises(ValueError, match="not a column type"):
            space.table("t", {"x": wrong})
    assert not space.tables()


@pytest.mark.parametrize(("kind", "value"), [
    ("bool", "no"), ("bool", 2), ("bool", []), ("f4", 1e39), ("f2", 70000.0), ("f8", 2**53 + 1),
    ("i8", 0.5), ("i8", float("nan")), ("u8", -1), ("u8", 2**64), ("i8", 2**63), ("str", b"x"),
    ("time", np.datetime64(1, "ns")), ("time", datetime(2020, 1, 1)), ("time", date(2020, 1, 1)),
    ("time_ns", datetime(1, 1, 1, tzinfo=UTC)), ("date", AT), ("duration", np.timedelta64(1, "M")),
    ("decimal(4,2)", Decimal("0.001")), ("decimal(4,2)", 100), ("decimal(4,2)", Decimal("NaN")),
    ("f4[2]", [1, 2, 3]), ("f4[2]", [1, None]), ("f4[2]", np.ma.array([1, 2], mask=[0, 1])),
    ("i1[2]", np.array([1, 300])), ("f4[2]", 1.0), ("list[i1]", [300]), ("list[str]", "ab"),
    ("json", {1: 2}), ("json", float("inf"))])
def test_nothing_is_coerced(space, kind, value):
    table = space.table("t", {"cell": kind})
    with pytest.raises((TypeError, ValueError, OverflowError)) as caught:
        table["some key"] = {"cell": value}
    assert "some key" in str(caught.value) and "cell" in str(caught.value) and not table


def test_missing_values_of_numpy(space):
    table = space.table("t", {"at": "time", "n": int, "v": "f4[2]", "l": "list[i8]"})
    table["a"] = (np.datetime64("NaT"), np.ma.masked, np.ma.masked_all(2),
                  np.ma.array([1, 2], mask=[0, 1]))
    assert table["a"] == {"at": None, "n": None, "v": None, "l": [1, None]}
    with pytest.raises(ValueError, match="masked"):
        space.table("plain")["a"] = [np.ma.array([1, 2], mask=[0, 1])]


def test_plain_arrays_are_aligned(space):
    table = space.table("t")
    table["a"] = [np.arange(6.0).reshape(2, 3), "odd", {"b": np.arange(3)}]
    table["b"] = np.arange(3.0)
    assert all(one.flags.aligned for one in (table["a"][0], table["a"][2]["b"], table["b"]))


def test_a_value_that_python_lacks_is_read_with_numpy(space):
    table = space.table("t", {"day": date})
    table.update(far=(np.datetime64("10000-01-01"),), near=(date.max,))
    assert table["far"] == {"day": np.datetime64("10000-01-01")}
    assert table["near"] == {"day": date.max} and "far" in table
    assert table.columns()["day"][0] == np.datetime64("10000-01-01")
    table.patch("far", {"day": date.min})
    assert table["far"] == {"day": date.min}


def test_older_objects_see_and_keep_new_columns(space, make):
    early = make("t", {"b": int, "a": int})
    bare = space.table("t")
    space.table("t", {"c": str, "a": int})["k"] = {"a": 1, "b": 2, "c": "kept"}
    for table in (early, bare):
        table["k"] = {"a": 3}
        assert list(table["k"].items()) == [("b", None), ("a", 3), ("c", "kept")]
        assert [name for name, _ in table.columns_kinds] == ["b", "a", "c"] and "'c'" in repr(table)
    early["k"] = (5, 6)
    assert early.gather(["k"], np.zeros((1, 2))).tolist() == [[5, 6]]
    assert list(space.table("t", {"c": str, "a": int}).columns()) == ["key", "c", "a", "b"]
    early["k"] = {**early["k"], "c": None}
    assert bare["k"] == {"b": 5, "a": 6, "c": None}
    with pytest.raises(ms.WrongType):
        space.table("t", {"a": str})


def test_an_object_notices_that_its_table_has_got_columns(space):
    early = space.table("t")
    assert early.get("a") is None
    space.table("t", {"x": int}, key={"id": str})["a"] = {"x": 1}
    assert early["a"] == {"x": 1} and list(early) == ["a"]


def test_dicts_read_as_columns(space):
    table = space.table("t")
    table.update(a={"x": 1, "s": "t"}, b={"x": 2**62 + 1})
    assert table.columns()["x"].tolist() == [1, 2**62 + 1] and table.columns_kinds is None
    assert table["b"] == {"x": 2**62 + 1}
    table.patch("b", {"s": "u"})
    assert table.columns()["s"].tolist() == ["t", "u"]


def test_a_tag_from_before_the_first_schema_gets_its_types(space):
    space.table("t")["a"] = {"x": 1}
    space.tag("v1")
    space.table("t", {"x": "f4"})
    assert space.at("v1")["t"].columns()["x"].dtype == "f4"


def test_gather_into_an_array(make):
    table = make("t", {"v": "f4[2]", "n": int, "image": "u1[2,2]"})
    table.update(a=([1, 2], 3, [[4, 5], [6, 7]]), b=(np.array([8.0, 9.0]), 2**24 + 1, np.eye(2)))
    assert table.gather(["a"], np.zeros((1, 7), "f4")).tolist() == [[1, 2, 3, 4, 5, 6, 7]]
    assert table.gather(["b", "a"], np.zeros((2, 2)), names=["v"]).tolist() == [[8, 9], [1, 2]]
    assert table.gather(["a"], np.zeros((1, 2, 2)), names="image").tolist() == [[[4, 5], [6, 7]]]
    with pytest.raises(ms.Invalid, match="column 'n'"):
        table.gather(["b"], np.zeros((1, 7), "f4"))


def test_patch(make):
    table = make("t", {f"c{i}": int for i in range(8)})
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda i: table.patch("k", {f"c{i}": i}), range(8)))
    assert table["k"] == {f"c{i}": i for i in range(8)}
    with table.space.txn():
        assert table.patch("k", {"c0": None}) is None
    assert table["k"]["c0"] is None and table["k"]["c7"] == 7
    with pytest.raises(ValueError, match="no column"):
        table.patch("k", {"other": 1})


def test_typed_keys_everywhere(space, make):
    table = make("t", {"x": int}, key={"id": "i8"})
    before, watch = space.version, table.watch(prefix=0)
    table.update((i, {"x": i}) for i in (10, -1, 0, 2))
    path = (0, "x") if isinstance(table, ms.ByColumn) else 0
    assert list(table) == [-1, 0, 2, 10] and table[np.int32(2)] == {"x": 2} and 3 not in table
    assert list(table.keys(start=0, stop=10)) == [0, 2] and len(table.items(stop=0)) == 1
    assert table.gather([10, 5])["id"].tolist() == [10, 5] and table.key_kinds == (("id", "i8"),)
    assert watch.next(timeout=0).key == path and watch.next(timeout=0) is None
    assert [op.key for change in table.history(0) for op in change.ops] == [path]
    assert [one.key for one in space.diff(before, table="t", prefix=0)] == [path]
    assert pickle.loads(pickle.dumps(table))[10] == {"x": 10} and table.due(0) is None
    space.erase("t", 10)
    del table[-1]
    assert list(space.snapshot()["t"]) == [0, 2]
    with pytest.raises(TypeError, match="key '0'"):
        table["0"]
    table.clear()
    assert not table


@pytest.mark.optional
def test_keys_of_several_columns(make):
    table = make("t", {"x": int}, key={"site": str, "day": date})
    keys = [(site, date(2026, month, 1)) for site in ("a", "ab", "b") for month in (2, 10)]
    table.update((key, (1,)) for key in reversed(keys))
    assert list(table) == keys and list(table.keys(prefix=("a",))) == keys[:2]
    assert list(table.keys(prefix="a")) == keys[:4] and list(table.keys(start=("ab",))) == keys[2:]
    with pytest.raises(TypeError, match="not a key"):
        table["a"]
    pytest.importorskip("pandas")
    index = table.to_pandas().index
    assert index.names == ["site", "day"] and index.tolist() == keys


def test_changes_show_rows(space):
    table = space.table("t", {"day": date})
    before, watch = space.version, space.watch()
    row = table.setdefault("a", {"day": date.min})
    assert watch.next(timeout=0).value == next(table.history("a")).ops[0].value == row
    assert [one.after for one in space.diff(before)] == [row] == table.entry("a").values


def test_drop(space, make):
    make("t", {"x": int}, key={"id": int})[1] = {"x": 1}
    space.tag("v1")
    assert space.drop("t", why="redesign") == space.version and not space.tables()
    assert dict(space.at("v1")["t"]) == {1: {"x": 1}}
    assert [one.kind for one in space.diff("v1")] == ["removed"]
    with pytest.raises(ms.NotFound):
        space.drop("t")
    space.table("t", {"x": str})["a"] = {"x": "new"}
    assert dict(space.table("t")) == {"a": {"x": "new"}}
    assert dict(space.at("v1")["t"]) == {1: {"x": 1}}


def test_the_merge_rule_can_be_reset(space):
    space.table("t", merge="all")["a"] = 1
    assert space.table("t")["a"] == [1] and space.table("t", merge="last")["a"] == 1
    assert space.table("t")["a"] == 1


def test_reading_writes_nothing(node, space, make):
    make("t", {"x": int})["a"] = {"x": 1}
    version = space.version
    for table in (space.table("t"), space.table("t", {"x": int}), space.snapshot()["t"]):
        assert table.columns().rows == len(table) == 1 and repr(table) and space._repr_html_()
    with ms.open(node.path, read_only=True) as reader:
        assert reader.space("lab").table("t", {"y": str})["a"] == {"y": None, "x": 1}
        absent = reader.space("lab").table("absent")
        assert list(absent) == [] and absent.get("a") is None and space.version == version
        space.table("absent", {"x": int})["a"] = (2,)
        assert absent["a"] == {"x": 2}


def test_tables_opened_between_the_writes_of_a_transaction(space):
    with space.txn():
        for name in "ab":
            space.table(name, {"x": int})["k"] = {"x": 1}
    assert space.table("a")["k"] == space.table("b")["k"] == {"x": 1}
