# SPDX-License-Identifier: Apache-2.0
"""One record loads alike from every source, or the load warns or fails with a remedy that works."""

import io
import json
import zipfile
from decimal import Decimal

import pytest

import meshsync as ms

numpy, pandas, polars, pyarrow = map(pytest.importorskip, ("numpy", "pandas", "polars", "pyarrow"))
pytestmark = pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")


def frames(**columns):
    return [make(columns) for make in (dict, pandas.DataFrame, polars.DataFrame, pyarrow.table)]


def sources(**row):
    return [io.StringIO(json.dumps(row)), *frames(**{name: [cell] for name, cell in row.items()})]


@pytest.mark.parametrize("value, key, other", [
    (True, "True", "true"), (False, "False", "FALSE"), (1e-7, "1e-07", "1e-7"),
    (1e-5, "1e-05", "0.00001"), (1.5, "1.5", "1.50"), (1e5, "100000", "1e+05")])
def test_typed_sources_agree_and_other_text_warns(space, value, key, other):
    table, typed = space.table("t"), space.table("typed", key={"id": type(value)})
    for by in "id", lambda row: row["id"]:
        for source in *sources(id=value, v=1), io.StringIO(f"id,v\n{key},1\n"):
            table.load(source, key=by, add_columns=True)
    assert list(table) == [key]
    with pytest.warns(ms.ArgumentWarning, match=f"line 2 is kept as written.*'{key}'.*typed key"):
        table.load(io.StringIO(f"id,v\n{other},1\n"), key="id")
    assert set(table) == {key, other}
    for source in *sources(id=value, v=1), io.StringIO(f"id,v\n{other},1\n"):
        typed.load(source)
    assert list(typed) == [value]


def test_words_codes_and_prices_do_not_warn(space):
    space.table("t").load(io.StringIO("id,price,x\ntrue,1.10,1.5\n12e3,2.25,1.25\n1.2.0,3,2.0\n"),
                          key="id")


def test_a_narrow_float_has_one_key(space):
    keys = numpy.array([1e-4, 0.1, 1234567.5], "f4")
    for source in *frames(id=keys, v=[1] * 3), {"id": [*keys, "a"], "v": [1] * 4}:
        space.table("t").load(source, key="id")
    assert list(space.table("t")) == ["0.0001", "0.1", "1234567.5", "a"]


def test_decimal_keys_warn_unless_the_key_is_typed(space):
    typed = space.table("typed", key={"id": "decimal(9,3)"})
    for source in frames(id=[Decimal("1.50"), Decimal(2)], v=[1, 1]):
        with pytest.warns(ms.ArgumentWarning, match="trailing zeros.*typed key"):
            space.table("t").load(source, key="id")
        typed.load(source)
    assert list(typed) == [1.5, 2]


@pytest.mark.parametrize("kind, limit", [("f8", 2**53), ("f4", 2**24)])
def test_a_float_that_may_be_a_rounded_id_is_no_key(space, kind, limit):
    def inputs(number):
        return (sources(id=float(number), v=1) if kind == "f8" else
                frames(id=numpy.array([number], kind), v=[1]))

    for table in space.table("t"), space.table("ints", key={"id": int}):
        for source in *inputs(limit + 1), *inputs(-limit - 1):
            with pytest.raises(ms.Invalid, match="rounded id"):
                table.load(source, key="id")
        for source in inputs(limit - 1):
            table.load(source, key="id")
        assert list(map(int, table)) == [limit - 1]
    with pytest.raises(ms.Invalid, match="rounded id"):
        space.table("t").load({"id": ["a", numpy.dtype(kind).type(limit)], "v": [1, 1]}, key="id")
    for source in inputs(limit):
        assert space.table("floats", key={"id": kind}).load(source) == 1


def test_embeddings_with_missing_items_warn(space):
    for at, source in enumerate(sources(id=1, e=[0.5, None])):
        with pytest.warns(ms.ArgumentWarning, match="'e' became a list.*NaN"):
            space.table(f"t{at}").load(source, key="id")
        assert space.table(f"t{at}")["1"] == {"e": [0.5, None]}
    for at, source in enumerate(sources(id=1, e=[0.5, numpy.nan])):
        space.table(f"v{at}").load(source, key="id")
        assert space.table(f"v{at}").columns_kinds == (("e", "f8[2]"),)
    for source in sources(id=1, e=[0.5, None]):
        space.table("declared", {"e": "list[f8]"}).load(source, key="id")


@pytest.mark.parametrize("name, values", [("x", ["1.9", "1.10"]), ("version", ["3.10", "3.11"]),
                                          ("x", ["1,2", "3,10"])])
def test_numbers_that_may_be_text_warn(space, name, values):
    text = f'id,{name}\na,"{values[0]}"\nb,"{values[1]}"\n'
    with pytest.warns(ms.ArgumentWarning, match="undo the load and declare the column as str"):
        space.undo(load=space.table("t").load(io.StringIO(text), key="id"))
    space.table("t", {name: str}).load(io.StringIO(text), key="id")
    assert [row[name] for row in space.table("t").values()] == values
    space.table("numbers", {name: float}).load(io.StringIO(text), key="id")


def test_columns_without_values_in_parquet_fix_no_type(space, tmp_path):
    pandas.DataFrame({"id": [1], "x": numpy.nan, "y": 0.5, "z": [[]]}).to_parquet(tmp_path / "t")
    table = space.table("t")
    table.load(tmp_path / "t", key="id")
    assert numpy.isnan(table.columns()["x"][0])
    table.load(polars.DataFrame({"id": [2], "x": ["a"], "z": [[1]]}), key="id")
    assert table.columns_kinds == (("x", "str"), ("y", "f8"), ("z", "list[i8]"))
    assert table["1"] == {"x": None, "y": 0.5, "z": []}


def test_a_zip_archive(space, tmp_path):
    path, table = tmp_path / "t.zip", space.table("t")
    pandas.DataFrame({"id": ["007"], "v": [1]}).to_csv(path, index=False)
    table.load(path, key="id")
    with zipfile.ZipFile(path, "a") as archive:
        archive.writestr("b.jsonl", '{"id":"b","v":2}')
    with pytest.raises(ms.Invalid, match=r"2 files.*open\(name\)"):
        table.load(path, key="id")
    with zipfile.ZipFile(path) as archive:
        table.load(archive.open("b.jsonl"), key="id")
    with pytest.raises(ms.Invalid, match="damaged"):
        table.load(io.BytesIO(path.read_bytes()[:60]), key="id")
    assert dict(table) == {"007": {"v": 1}, "b": {"v": 2}}


def test_refused_columns_name_a_remedy(space):
    rows = [{"id": 1, "image": {"bytes": b"\xff"}}]
    arrow, numbered = pyarrow.Table.from_pylist(rows), pandas.DataFrame({"id": [1], 0: [b"\xff"]})
    keyed = numbered.rename(columns={0: "key"})
    for at, (source, remedy, corrected) in enumerate([
            (arrow, "flatten", arrow.flatten()),
            (polars.DataFrame(rows), "unnest", polars.DataFrame(rows).unnest("image")),
            (rows, "json_normalize", pandas.json_normalize(rows)),
            (numbered, r"rename\(columns=str", numbered.rename(columns=str)),
            (keyed, "rename the column", keyed.rename(columns={"key": "pitch"}))]):
        with pytest.raises((ms.Error, TypeError), match=remedy):
            space.table(f"t{at}").load(source, key="id")
        space.table(f"t{at}").load(corrected, key="id")
        assert list(space.table(f"t{at}")["1"].values()) == [b"\xff"]
