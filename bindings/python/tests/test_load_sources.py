# SPDX-License-Identifier: Apache-2.0
"""One record loads alike from every source, or the load fails with a remedy that works."""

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
def test_typed_sources_agree_on_a_key(space, value, key, other):
    table, typed = space.table("t", {"v": int}), space.table("typed", key={"id": type(value)})
    for by in "id", lambda row: row["id"]:
        for source in *sources(id=value, v=1), io.StringIO(f"id,v\n{key},1\n"):
            table.load(source, key=by, add_columns=True)
    assert list(table) == [key]
    is_respelled = other != "1.50"  # As text, that is another id, like the version 1.10.
    if is_respelled:
        with pytest.raises(ms.Invalid, match=f'line 2.*spells this one "{key}"'):
            table.load(io.StringIO(f"id,v\n{other},1\n"), key="id")
    table.load(io.StringIO(f"id,v\n{other},1\n"), key="id", rewrite=is_respelled)
    assert set(table) == {key, other}
    for source in sources(id=value, v=1):
        typed.load(source)
    typed.load(io.StringIO(f"id,v\n{other},1\n"), decimal=None if is_respelled else ".")
    assert list(typed) == [value]


def test_words_codes_and_prices_do_not_warn(space):
    space.table("t").load(io.StringIO("id,price,x\ntrue,1.10,1.5\n12e3,2.25,1.25\n1.2.0,3,2.0\n"),
                          key="id")


def test_a_narrow_float_has_one_key(space):
    keys = numpy.array([1e-4, 0.1, 1234567.5], "f4")
    for source in *frames(id=keys, v=[1] * 3), {"id": [*keys, "a"], "v": [1] * 4}:
        space.table("t", {"v": int}).load(source, key="id")
    assert list(space.table("t")) == ["0.0001", "0.1", "1234567.5", "a"]


def test_decimal_keys_agree(space):
    typed = space.table("typed", key={"id": "decimal(9,3)"})
    for source in frames(id=[Decimal("1.50"), Decimal(2)], v=[1, 1]):
        space.table("t").load(source, key="id")
        typed.load(source)
    assert list(typed) == list(space.table("t")) == [1.5, 2]


@pytest.mark.parametrize("kind, limit", [("f8", 2**53), ("f4", 2**24)])
def test_a_float_that_may_be_a_rounded_id_is_no_key(space, kind, limit):
    def inputs(number):
        return (sources(id=float(number), v=1) if kind == "f8" else
                frames(id=numpy.array([number], kind), v=[1]))

    for table in space.table("t", {"v": int}), space.table("ints", key={"id": int}):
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


def test_lists_keep_their_missing_items(space):
    for at, source in enumerate(sources(id=1, e=[0.5, None])):
        space.table(f"t{at}").load(source, key="id")
        assert space.table(f"t{at}")[1] == {"e": [0.5, None]}
    for at, source in enumerate(sources(id=1, e=[0.5, numpy.nan])):
        space.table(f"v{at}").load(source, key="id")
        assert space.table(f"v{at}").columns_kinds == (("e", "list[f8]"),)
    for source in sources(id=1, e=[0.5, None]):
        space.table("declared", {"e": "list[f8]"}).load(source, key="id")


@pytest.mark.parametrize("name, values", [("x", ["1.9", "1.10"]), ("x", ["3.10", "3.1"]),
                                          ("x", ["1,2", "3,10"])])
@pytest.mark.filterwarnings("error")
def test_numbers_that_may_be_text_stay_text(space, name, values):
    text = f'id,{name}\na,"{values[0]}"\nb,"{values[1]}"\n'
    space.table("inferred").load(io.StringIO(text), key="id")
    assert [row[name] for row in space.table("inferred").values()] == values
    space.table("t", {name: str}).load(io.StringIO(text), key="id")
    assert [row[name] for row in space.table("t").values()] == values
    space.table("numbers", {name: float}).load(io.StringIO(text), key="id")


def test_columns_without_values_fix_a_type_only_if_the_source_has_one(space, tmp_path):
    frame = pandas.DataFrame({"id": [1], "x": numpy.nan, "y": 0.5, "z": [[]]})
    frame.to_parquet(tmp_path / "t")
    later = polars.DataFrame({"id": [2], "x": ["a"], "z": [[1]]})
    for name, source in ("frame", frame), ("file", tmp_path / "t"):
        table = space.table(name)
        table.load(source, key="id")
        assert numpy.isnan(table.columns()["x"][0])
        if name == "file":
            with pytest.raises(ms.WrongType, match="does not fit f8"):
                table.load(later)
            table = space.table(name, {"x": str}, widen=True)
        table.load(later)
        table = space.table(name)
        assert dict(table.columns_kinds) == {"x": "str", "y": "f8", "z": "list[i8]"}
        assert table[1] == {"x": None, "y": 0.5, "z": []}
        assert table.to_pandas()["x"][2] == "a"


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
    for at, source in enumerate([arrow, polars.DataFrame(rows), rows]):
        space.table(f"struct{at}").load(source, key="id")
        assert space.table(f"struct{at}")[1] == {"image": {"bytes": b"\xff"}}
    keyed = numbered.rename(columns={0: "key"})
    for name, source, remedy, corrected in [
            ("0", numbered, r"rename\(columns=str", numbered.rename(columns=str)),
            ("pitch", keyed, "rename", keyed.rename(columns={"key": "pitch"}))]:
        table = space.table(f"t{name}", {name: bytes})
        with pytest.raises((ms.Error, TypeError), match=remedy):
            table.load(source, key="id", add_columns=True)
        table.load(corrected, key="id")
        assert table["1"] == {name: b"\xff"}
