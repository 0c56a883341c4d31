# SPDX-License-Identifier: Apache-2.0
"""Loads keep the keys of exported files, and tell where a key, a type or a value is at risk."""

import io
import json
import shutil
import subprocess
from datetime import date, timedelta
from decimal import Decimal

import meshsync as ms
import pytest

KEYS = ["b64:YQ", "b64:", "b64:_w", b"\xff\0", " a ", "#b", "NA", "007", 'q",\n', "=1", "x/y",
        " ", "\n", "\t"]


def meshnode(folder, *arguments):
    if shutil.which("meshnode") is None:
        pytest.skip("meshnode is not on the PATH")
    return subprocess.run(["meshnode", "--dir", folder, *arguments], capture_output=True,
                          check=True, timeout=60)


@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_export_and_import_keep_keys(tmp_path, form):
    folder, file = tmp_path / "node", tmp_path / f"rows.{form}"
    with ms.open(folder, network=False) as node:
        node.space("lab").table("a", {"s": "str"}).update({key: {"s": "x"} for key in KEYS})
        node.space("lab").table("b", {"s": "str"})
    file.write_bytes(meshnode(folder, "export", "lab", "a", "--format", form).stdout)
    meshnode(folder, "import", "lab", "b", file)
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        assert dict(space.table("b")) == dict(space.table("a"))
        for copy in space.table("declared", {"s": "str"}), space.table("new"):
            copy.load(file)
            assert dict(copy) == dict(space.table("a"))


def test_a_key_that_export_would_not_encode_is_kept(space):
    space.table("t").load(io.StringIO("key,v\nb64:YQ,1\nb64:!,2\n"))
    assert set(space.table("t")) == {"b64:YQ", "b64:!"}


def test_value_is_a_column_unless_it_holds_exported_rows(space):
    space.table("a").load(io.StringIO('{"key":"k","value":5}\n'))
    assert space.table("a")["k"] == {"value": 5}
    space.table("b").load(io.StringIO('{"key":"k","value":{"x":1}}\n'), key="key")
    assert space.table("b")["k"] == {"value": {"x": 1}}
    space.table("c").load(io.StringIO('{"key":"k","value":{"x":1},"due_ms":99999999999000}\n'))
    assert space.table("c")["k"] == {"x": 1} and space.table("c").due("k") is not None


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("by_column", [False, True])
@pytest.mark.parametrize("empty, later, kind, value", [
    ([{"id": 1, "v": None, "w": 1}], "id,v\n2,5\n", "i8", 5),
    ("id,v,w\n1,,1\n", [{"id": 2, "v": 0.5}], "f8", 0.5),
    ('"id","v"\n"1",""\n', "id,v\n2,x\n", "str", "x"),
    ('{"id":1,"v":null}\n', [{"id": 2, "v": True}], "bool", True)])
def test_a_column_without_values_gets_its_type_later(space, by_column, empty, later, kind, value):
    table = space.table("t", {"w": "i8"}, by_column=by_column)
    table["1"] = {"w": 1}
    for at, source in enumerate([empty, empty, later, empty]):
        space.table("t").load(io.StringIO(source) if isinstance(source, str) else source, key="id",
                              add_columns=at == 0)
        assert table["1"] == {"w": 1, "v": None}
    assert dict(table.columns_kinds) == {"w": "i8", "v": kind} and not table.clashes
    assert table["2"]["v"] == value and table.columns().rows == 2


def test_a_declaration_or_a_row_also_gives_the_type(space):
    for name in "ab":
        space.table(name).load([{"id": 1, "v": None}], key="id")
        assert dict(space.table(name)) == {1: {"v": None}}
    space.table("a", {"v": "f4"})
    assert space.table("a").columns_kinds == (("v", "f4"),)
    space.table("b")[2] = {"v": "x"}
    with pytest.raises(ms.WrongType):
        space.table("b").load([{"id": 3, "v": 1}], key="id")


def test_a_column_of_missing_value_markers_is_text(space):
    space.table("a").load(io.StringIO("id,v\n1,NA\n"), key="id")
    space.table("b").load(io.StringIO("id,v\n1,NA\n"), key="id", missing="NA")
    space.table("b").load(io.StringIO("id,v\n2,3\n"), key="id")
    assert (space.table("a")[1], space.table("b")[2]) == ({"v": "NA"}, {"v": 3})


def test_a_whole_float_as_a_csv_key_does_not_double_a_row(space):
    table = space.table("t", {"v": int})
    table.load([{"id": 2.5, "v": 1}, {"id": 1.0, "v": 2}], key="id")
    with pytest.raises(ms.Invalid, match='line 3.*spells this one "1"'):
        table.load(io.StringIO("id,v\n2.5,1\n1.0,2\n"), key="id")
    assert set(table) == {"1", "2.5"}


def test_a_typed_key_may_hold_an_empty_string(space):
    for at, source in enumerate([[{"s": "", "n": 1, "v": 2}], io.StringIO('s,n,v\n"",1,2\n'),
                                 io.StringIO('{"key":["",1],"value":{"v":2}}\n')]):
        table = space.table(f"t{at}", {"v": "i8"}, key={"s": "str", "n": "i8"})
        table.load(source)
        assert dict(table) == {("", 1): {"v": 2}}
    with pytest.raises(ms.Invalid, match="the key is missing"):
        table.load(io.StringIO("s,n,v\n,1,2\n"))


@pytest.mark.optional
def test_a_named_range_index_is_read_from_files(space, tmp_path):
    pandas, feather = pytest.importorskip("pandas"), pytest.importorskip("pyarrow.feather")
    frame = pandas.DataFrame({"v": [1, 2]}, index=pandas.RangeIndex(5, 9, 2, name="id"))
    frame.to_parquet(tmp_path / "a")
    feather.write_feather(frame, tmp_path / "b")
    for name in "ab":
        space.table(name).load(tmp_path / name, key="id")
        assert dict(space.table(name)) == {5: {"v": 1}, 7: {"v": 2}}


def test_replace_protects_the_members_of_dict_rows(space):
    table = space.table("t")
    table["1"] = {"a": 1}
    with pytest.raises(ms.Invalid, match='column "a": the input lacks'):
        table.load([{"id": 1, "b": 1}], key="id", mode="replace")
    assert table["1"] == {"a": 1}


@pytest.mark.filterwarnings("error")
def test_joined_keys_cannot_collide_across_loads(space):
    table = space.table("t", {"v": int})
    table.load([{"a": "x", "b": "y/z", "v": 1}], key=["a", "b"])
    table.load([{"a": "x/y", "b": 1, "v": 1}], key=["a", "b"])
    for source in ([{"a": "x/y", "b": "z", "v": 2}], io.StringIO("a,b,v\nx/y,z,2\n"),
                   io.StringIO("a,b,v\nx/y,1,3\n")):
        with pytest.raises(ms.Invalid, match="use a typed key.*nothing was written"):
            table.load(source, key=["a", "b"])
    assert dict(table) == {"x/y/1": {"v": 1}, "x/y/z": {"v": 1}}


def test_import_refuses_an_ambiguous_key(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        node.space("lab").table("t", {"v": "i8"})
    (tmp_path / "t.csv").write_text("a,b,v\nx/y,z,2\n")
    with pytest.raises(subprocess.CalledProcessError) as failed:
        meshnode(tmp_path / "node", "import", "lab", "t", tmp_path / "t.csv", "--key", "a,b")
    assert b"line 2" in failed.value.stderr and b"typed key" in failed.value.stderr


def test_only_a_table_with_columns_replaces_plain_values(space):
    table = space.table("t")
    table.update({"2": 5, "3": 6})
    with pytest.raises(ms.WrongType, match="not a row.*rewrite"):
        table.load([{"id": 2, "b": 3}], key="id")
    table.load([{"id": 2, "b": 3}], key="id", rewrite=True)
    table.load([{"id": 3, "b": 3}], key="id")
    assert dict(table) == {"2": {"b": 3}, "3": {"b": 3}}


@pytest.mark.optional
def test_decimals_and_embeddings_from_any_source(space, tmp_path):
    pandas, pyarrow = pytest.importorskip("pandas"), pytest.importorskip("pyarrow")
    numpy = pytest.importorskip("numpy")
    vectors = [numpy.array([0.5, numpy.nan], "f4"), None, numpy.array([1, 2], "f4")]
    frame = pandas.DataFrame({"id": [1, 2, 3], "d": [Decimal("1.10")] * 3, "e": vectors})
    frame.to_parquet(tmp_path / "t")
    space.table("frame").load(frame, key="id")
    assert dict(space.table("frame").columns_kinds) == {"d": "decimal(38,2)", "e": "f4[2]"}
    for name, source in zip("abc", (frame, tmp_path / "t", pyarrow.Table.from_pandas(frame))):
        table = space.create_table(name, source, key="id", schema={"e": "f4[2]"})
        assert numpy.isnan(table[1]["e"][1]) and table[2] == {"d": Decimal("1.10"), "e": None}
        assert space.table("frame").load(source).unchanged == 3

    # In a list of doubles, a missing item may also have been None.
    pandas.DataFrame({"id": [1], "e": [numpy.array([0.5, numpy.nan])]}).to_parquet(tmp_path / "t")
    space.table("list").load(tmp_path / "t", key="id")
    assert space.table("list")[1] == {"e": [0.5, None]}
    space.table("vector", {"e": "f8[2]"}).load(tmp_path / "t", key="id")
    assert numpy.isnan(space.table("vector")["1"]["e"][1])


def test_the_loads_of_a_transaction_share_an_id(space):
    tables = [space.table(name) for name in "ab"]
    with space.txn(why="both"):
        results = [table.load([{"id": 1, "v": 1}], key="id") for table in tables]
    assert results[0].id == results[1].id != ""
    assert next(space.table("a").history(1)).why == "both"
    space.undo(load=results[0])
    assert len(space.table("a")) == len(space.table("b")) == 0


def test_export_writes_keys_that_lack_the_types_of_the_key(space):
    table = space.table("t", {"v": "i8"}, key={"a": "i8", "b": "str"})
    table[7, "x"] = {"v": 1}
    ms._core.Table(space, "t", None, None, None)["plain"] = {"v": 2}
    for form, lines in (("csv", [b"a,b,v", b"plain,,2", b"7,x,1"]),
                        ("jsonl", [b'{"key":"plain","value":{"v":2}}',
                                   b'{"key":[7,"x"],"value":{"v":1}}'])):
        done = meshnode(space.node.path, "export", "lab", "t", "--format", form)
        assert done.stdout.splitlines() == lines and b"(1 of them)" in done.stderr
    assert table.clashes == {"key": ("i8", "str")}


def test_a_dropped_table_keeps_its_history(space):
    table = space.table("t", {"v": "i8"})
    table["a"] = {"v": 41}
    space.drop("t")
    assert [change.ops[0].value for change in table.history("a")] == [None, {"v": 41}]
    assert b'{"v":41}' in meshnode(space.node.path, "history", "lab", "t", "a").stdout
    with pytest.raises(subprocess.CalledProcessError) as failed:
        meshnode(space.node.path, "history", "lab", "never", "a")
    assert b"there is no collection" in failed.value.stderr


@pytest.mark.parametrize("value", ["$12.5", "12,50 €", "-£3", "45%", "12.5-", "(12.5)", "3 kg"])
@pytest.mark.filterwarnings("error")
def test_amounts_stay_text(space, value):
    space.table("t").load(io.StringIO(f"id;v\n1;7\n2;{value}\n"), key="id")
    assert space.table("t")[2] == {"v": value}


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", ["x", "version", "Order Date"])
def test_a_name_does_not_decide_a_type(space, name):
    space.table("t").load(io.StringIO(f"id,{name}\n1,3.10\n2,3.11\n"), key="id")
    space.table("u").load(io.StringIO(f"id,{name}\n1,45322\n"), key="id")
    assert (space.table("t")[1], space.table("u")[1]) == ({name: 3.1}, {name: 45322})


def test_a_date_column_refuses_serial_numbers(space):
    text = "id,Order Date\n1,45322\n2,45325.5\n"
    with pytest.raises(ms.Invalid, match="line 2.*serial number"):
        space.table("d", {"Order Date": "date"}).load(io.StringIO(text), key="id")


@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
def test_ordinary_codes_and_numbers_do_not_warn(space):
    space.table("t").load(io.StringIO("id,price,day,zip,phone,ip,seat,street\n"
                                      "1,45322,31,007,555-1234,10.0.0.1,12A,5 Elm Road\n"),
                          key="id")
    space.table("j").load(io.StringIO('{"id":1,"zip":"12345","version":"1.2.3"}\n'), key="id")


@pytest.mark.filterwarnings("error")
def test_a_time_key_in_another_spelling_does_not_double_a_row(space):
    for table in space.table("t", {"v": int}), space.table("typed"):
        table.load(io.StringIO("id,v\n2024-01-31 10:00:00,1\n2024-02-01,1\n"), key="id")
    for text in "id,v\n2024-02-01 00:00:00,1\n", '{"id":"2024-02-01T00:00:00.000","v":1}':
        with pytest.raises(ms.Invalid, match='spells this one "2024-02-01"'):
            space.table("t").load(io.StringIO(text), key="id")
        assert space.table("typed").load(io.StringIO(text), key="id").unchanged == 1


@pytest.mark.parametrize("wrap", ["{}", "[{}]"])
def test_json_may_have_the_nan_and_infinity_that_python_writes(space, wrap):
    def load(name, **row):
        space.table(name).load(io.StringIO(wrap.format(json.dumps(row))), key="id")

    nan, inf = float("nan"), float("inf")
    load("t", id=1, a=nan, b=-inf, c=[inf, -inf, nan, None])
    assert repr(space.table("t")[1]) == "{'a': nan, 'b': -inf, 'c': [inf, -inf, nan, None]}"
    with pytest.raises(ms.Invalid, match="the key is missing"):
        load("t", id=nan, a=1)
    load("u", id=1, a={"nested": nan})
    assert repr(space.table("u")[1]) == "{'a': {'nested': nan}}"
    space.table("v", {"a": "json"})
    with pytest.raises(ms.Error, match="line 1.*column .a."):
        load("v", id=1, a={"nested": nan})


def test_lists_and_durations_as_python_prints_them(space):
    table = space.table("t", {"d": "duration"})
    table.load(io.StringIO("id;d;v\n1;-1 days +23:59:57;[np.float32(0.5), np.int64(2)]\n"
                           "2;-2 days, 23:59:59.750000;[]\n3;-0:00:05;[]\n"), key="id",
               add_columns=True)
    assert [row["d"] for row in table.values()] == [timedelta(0, s) for s in (-3, -86400.25, -5)]
    assert table["1"]["v"] == [0.5, 2]
    shortened = "id,v\n1,[0.1 0.2 ... 0.8 0.9]\n"
    with pytest.raises(ms.Invalid, match="replaces some of its numbers"):
        table.load(io.StringIO(shortened), key="id")
    with pytest.raises(ms.Invalid, match="line 2.*replaces some of its numbers"):
        space.table("u").load(io.StringIO(shortened), key="id")
    assert space.table("u").load(io.StringIO(shortened + "2,words\n"), key="id") == 2


def test_a_file_that_looks_like_a_marker_is_not_skipped(space, tmp_path):
    (folder := tmp_path / "d").mkdir()
    for name in ("_SUCCESS", "a.csv", "_b.csv"):
        (folder / name).write_text(f"id,n\n{name},1\n")
    with pytest.raises(ms.Invalid, match="_b.csv may hold rows"):
        space.table("t").load(folder, key="id")
    space.table("t").load(folder / "*.csv", key="id")
    assert list(space.table("t")) == ["_b.csv", "a.csv"]


@pytest.mark.optional
def test_a_folder_of_parquet_files(space, tmp_path):
    pyarrow, parquet = pytest.importorskip("pyarrow"), pytest.importorskip("pyarrow.parquet")
    parts = {"site": "007", "n": 5, "day": date(2024, 1, 31), "path": "a/b"}
    rows = [{"id": 1, "x": None, **parts}, {"id": 2, "x": 0.5, "y": "new", **parts, "site": "7"}]
    for row in rows:
        parquet.write_to_dataset(pyarrow.Table.from_pylist([row]), tmp_path / "d", list(parts))
    (tmp_path / "d" / "_SUCCESS").touch()
    table = space.table("t", key={"id": int})
    table.load(tmp_path / "d")
    assert dict(table) == {row.pop("id"): {"y": None} | row for row in rows}
    (tmp_path / "d" / "more.csv").touch()
    with pytest.raises(IsADirectoryError, match="more.csv"):
        table.load(tmp_path / "d")


def test_a_decimal_key_does_not_depend_on_other_rows(space):
    keys = [Decimal(text) for text in ("2", "1.50", "NaN")]
    space.table("t", {"v": int}).load({"id": keys, "v": [1, 2, 3]}, key="id", missing_keys="skip")
    assert set(space.table("t")) == {"2", "1.50"}


@pytest.mark.optional
def test_an_index_may_repeat_a_column(space):
    frame = pytest.importorskip("pandas").DataFrame({"id": ["a"], "v": [1]})
    space.table("t").load(frame.set_index("id", drop=False), key="id")
    assert dict(space.table("t")) == {"a": {"v": 1}}
    with pytest.raises(ms.Invalid, match="both named 'id'"):
        space.table("t").load(frame.rename_axis("id"), key="id")
