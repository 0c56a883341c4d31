# SPDX-License-Identifier: Apache-2.0
"""Table.load() reads CSV, JSON, xlsx and Parquet files exactly, or says what is wrong and where."""

import bz2
import gzip
import io
import json
import math
import os
import pathlib
import re
import subprocess
import sys
import threading
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import meshsync as ms
import pytest


def column(space, fields, kind=None, separator=",", **options):
    """Loads the fields as a column of a new table, and returns its type and values."""
    table = space.table(f"t{len(space.tables())}", kind and {"x": kind})
    lines = [f"id{separator}x", *(f"k{at}{separator}{field}" for at, field in enumerate(fields))]
    assert table.load(io.StringIO("\n".join(lines)), key="id", **options) == len(fields)
    values = [row["x"] for row in table.values()]
    return dict(table.columns_kinds)["x"], [getattr(v, "tolist", lambda v=v: v)() for v in values]


def at(*parts):
    return datetime(*parts, tzinfo=UTC)


def test_types_are_inferred_from_everyday_forms(space):
    pytest.importorskip("numpy")
    for fields, separator, kind, values in [
        (["1", " -2 ", "NA", ""], ",", "i8", [1, -2, None, None]),
        (["18446744073709551615", "0"], ",", "u8", [2**64 - 1, 0]),
        (["1", "2.50", "1e-05", ".5", "-inf"], ",", "f8", [1.0, 2.5, 1e-5, 0.5, -math.inf]),
        (["1.234"], ",", "f8", [1.234]),
        (["1.000000000000000056e-01"], ",", "f8", [0.1]),
        (["1.234", "2,5"], ";", "f8", [1234.0, 2.5]),
        (["1,234", "0,125"], ";", "f8", [1.234, 0.125]),
        (['"1,234"', '"1,234,567"'], ",", "i8", [1234, 1234567]),
        (["1 234,5", "1\u00a0000"], ";", "f8", [1234.5, 1000.0]),
        (["TRUE", "false", ""], ",", "bool", [True, False, None]),
        (["WAHR", "FALSCH", "true"], ",", "str", ["WAHR", "FALSCH", "true"]),
        (["2024-01-05", "5 Feb 2024"], ",", "date", [date(2024, 1, 5), date(2024, 2, 5)]),
        (["01.02.2024"], ";", "date", [date(2024, 2, 1)]),
        (["01/02/2024", "13/02/2024"], ",", "date", [date(2024, 2, 1), date(2024, 2, 13)]),
        (["1/2/2024 9:30 PM", "2/13/2024"], ",", "local_time",
         [datetime(2024, 1, 2, 21, 30), datetime(2024, 2, 13)]),
        (["2024-01-05 10:00:00-05:00", "2024-01-05T10:00:00.123456000Z"], ",", "time",
         [at(2024, 1, 5, 15), at(2024, 1, 5, 10, 0, 0, 123456)]),
        (['"[0.1, 0.2]"', "[ 1.  -2.5e-01]", ""], ",", "list[f8]",
         [[0.1, 0.2], [1.0, -0.25], None]),
        (["[0.5]", "[1.5 2]", "[]"], ",", "list[f8]", [[0.5], [1.5, 2.0], []]),
        (["[1 2]", "[3 4]"], ",", "list[i8]", [[1, 2], [3, 4]]),
        (["NA", "x", '""', ""], ",", "str", ["NA", "x", "", None]),
    ]:
        assert column(space, fields, separator=separator) == (kind, values), fields
    assert column(space, ["2024-01-05T10:00:00.000000001"])[0] == "local_time_ns"


def test_a_column_stays_text_if_a_type_would_alter_it(space):
    for fields in (["007", "7"], ["1_23"], ["+1"], ["555 123 456"], ["192.168.100.200"], ["12E3"],
                   ["18446744073709551616"], ["-1", "18446744073709551615"], ["1e999"], ["1."],
                   ["0." + "123456789" * 5], ["1.2.10"], ["Nan"],
                   ["2024-02-30"], ["NA"], ["1", "true"], ["[0.1 ... 0.9]", "a"], ["1/2/24"]):
        assert column(space, fields) == ("str", fields)
    for fields, scale in (["9007199254740993", "0.5"], 1), (["0.1234567890123456789"], 19):
        assert column(space, fields) == (f"decimal(38,{scale})", list(map(Decimal, fields)))


@pytest.mark.filterwarnings("error")
def test_a_stray_word_keeps_numbers_as_text(space):
    assert column(space, ["1", "#DIV/0!", "2"]) == ("str", ["1", "#DIV/0!", "2"])


def test_a_declared_column_is_parsed_as_its_type(space):
    pytest.importorskip("numpy")
    for kind, fields, values in [
        ("i2", ["007", "+1", "42.0", "NA", "nan"], [7, 1, 42, None, None]),
        ("f4", ["0.5", "1"], [0.5, 1.0]),
        ("str", ["1.0", "NA"], ["1.0", "NA"]),
        ("bool", ["yes", "0", "T"], [True, False, True]),
        ("decimal(8,2)", ['"1,234.50"'], [Decimal("1234.50")]),
        ("date", ["2024-01-05 00:00:00"], [date(2024, 1, 5)]),
        ("time", ["2024-01-05"], [at(2024, 1, 5)]),
        ("time_of_day", ["9:30 PM", "00:00:01.5"], [time(21, 30), time(0, 0, 1, 500000)]),
        ("duration", ["1 days 12:00:00", "36:00:00", "PT36H"], [timedelta(hours=36)] * 3),
        ("bytes", ["abc", "b64:_wA"], [b"abc", b"\xff\0"]),
        ("json", ['"{""a"": 1}"'], [{"a": 1}]),
        ("u1[2,2]", ['"[[1 2]\n [3 4]]"'], [[[1, 2], [3, 4]]]),
        ("list[str]", ['''"['a', ""b'c""]"'''], [["a", "b'c"]]),
    ]:
        assert column(space, fields, kind) == (kind, values)


def test_options_resolve_what_the_messages_name(space):
    for fields, kind, words, options, values in [
        (["1", "1,234"], None, "line 3, column 'x': .*'1,234'.*decimal=','", {"decimal": ","},
         [1.0, 1.234]),
        (["01/02/2024"], None, "line 2, .*'01/02/2024'.*date_order='mdy'", {"date_order": "mdy"},
         [date(2024, 1, 2)]),
        (["13/2/24"], "date", "two-digit", {"date_order": "dmy"}, [date(2024, 2, 13)]),
        (["1", "-"], "i8", "line 3, .*'-'.*missing=", {"missing": "-"}, [1, None]),
    ]:
        with pytest.raises(ms.Invalid, match=words):
            column(space, fields, kind, ";")
        assert column(space, fields, kind, ";", **options)[1] == values
    assert column(space, ["NA", "?"], missing=["?"]) == ("str", ["NA", None])


def test_a_value_that_does_not_fit_is_refused(space):
    for kind, field in (("i1", "128"), ("i8", "1.5"), ("i8", "1.23457E+11"), ("bool", "2"),
                        ("date", "2024-01-05 10:00"), ("f4[2]", "[1 2 3]"), ("json", "{"),
                        ("time", "2024-01-05T00:00:00.000000001"), ("decimal(4,1)", "0.25")):
        with pytest.raises(ms.Error, match="line 2.*x"):
            column(space, [field], kind)


def test_an_integer_out_of_range_is_an_overflow(space):
    with pytest.raises(OverflowError, match="line 2"):
        column(space, ["128"], "i1")


def test_a_header_matches_columns_in_any_case(space):
    table = space.table("t", {"x": int, "y": int})
    table.load(io.StringIO("ID,X,y,Y\na,1,2,3\n"), key="id", add_columns=True)
    assert table["a"] == {"x": 1, "y": 2, "Y": 3}


def test_a_late_error_is_found_before_anything_is_written(space, tmp_path):
    rows = "".join(f"k{i},{i}\n" for i in range(70_000))
    table = space.table("t", {"x": "i4"})
    for last in ("z,old", "k0,1", ",1", "z,1,2"):
        (tmp_path / "rows.csv").write_text(f"id,x\n{rows}{last}\n")
        with pytest.raises(ms.Invalid, match="rows.csv: .*line 70002") as caught:
            table.load(tmp_path / "rows.csv", key="id")
        assert caught.value.load == len(table) == 0


def test_layouts_encodings_and_containers(space, tmp_path, monkeypatch):
    text = "id,name,n\n007,Zoë,1\n"
    rows = [{"id": "007", "name": "Zoë", "n": 1}]
    monkeypatch.setenv("HOME", str(tmp_path))
    for name, data, options in [
        ("a.csv", ("Report\n\n" + text.replace(",", ";") + ";;\n").encode("utf-8-sig"), {}),
        ("b.txt", text.replace(",", "\t").replace("\n", "\r\n").encode("utf-16"), {}),
        ("c.csv", text.replace("\n", ",\n").encode("latin-1"), {"encoding": "latin_1"}),
        ("d.csv.gz", gzip.compress(text.encode()), {}),
        ("e.jsonl.bz2", bz2.compress(json.dumps(rows[0]).encode()), {}),
        ("f.json", json.dumps({"count": 1, "rows": rows}).encode(), {}),
        ("g", json.dumps(rows).encode(), {}),
    ]:
        (tmp_path / name).write_bytes(data)
        for number, source in enumerate((f"~/{name}", io.BytesIO(data))):
            table = space.table(f"{name}{number}")
            table.load(source, key="id", **options)
            assert dict(table) == {"007": {"name": "Zoë", "n": 1}}, name
    os.mkfifo(tmp_path / "pipe")
    writer = threading.Thread(target=(tmp_path / "pipe").write_bytes, args=(text.encode(),))
    writer.start()
    assert space.table("pipe").load(tmp_path / "pipe", key="id") == 1
    writer.join()
    with pytest.raises(ms.Invalid, match="line 2: .*encoding="):
        space.table("bad").load(tmp_path / "c.csv", key="id")
    with pytest.raises(ms.Invalid, match="separator does not apply"):
        space.table("bad").load(tmp_path / "f.json", key="id", separator=";")


@pytest.mark.parametrize("codec", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("text", ["id,n\na,1\n", "晚上,id\n1,a\n", '{"id":"a","n":1}\n',
                                  '[{"id":"a","n":1}]'])
def test_wide_text_without_a_mark_needs_its_encoding(space, codec, text):
    table = space.table("t")
    for options in ({}, {"key": "id"}, {"encoding": "utf-8"}, {"encoding": "latin_1"}):
        with pytest.raises(ms.Invalid, match="encoding="):
            table.load(io.BytesIO(text.encode(codec)), **options)
    assert table.load(io.BytesIO(text.encode(codec)), key="id", encoding=codec) == 1
    assert list(table) == ["a"]


@pytest.mark.parametrize("word", ["WAHR", "FALSCH", "VRAI", "ЛОЖЬ"])
def test_a_boolean_column_refuses_the_words_of_other_languages(space, word):
    table = space.table("t", {"paid": "bool"})
    table["b"] = {"paid": True}
    with pytest.raises(ms.Invalid, match=f"line 3.*'paid'.*{word}.*write true or false"):
        table.load(io.StringIO(f"id,paid\na,true\nb,{word}\n"), key="id")
    assert table["b"] == {"paid": True}


def test_json_keeps_its_own_types(space):
    rows = [{"id": 7.0, "s": "1", "day": "2024-01-05", "tags": ["a"], "more": {"a": 1}},
            {"id": "x", "n": 2**63}]
    with pytest.raises(ms.Invalid, match="column 'id': the value 'x' has another JSON type"):
        space.table("t").load(io.StringIO(json.dumps(rows)), key="id")
    table = space.table("t", key={"id": str})
    table.load(io.StringIO(json.dumps(rows)), key="id")
    assert table["7"] == {"s": "1", "day": date(2024, 1, 5), "tags": ["a"], "more": {"a": 1},
                          "n": None}
    assert table["x"]["n"] == 2**63
    with pytest.raises(ms.Invalid, match="line 2, column 'x'"):
        space.table("u").load(io.StringIO('{"id":1,"x":1}\n{"id":2,"x":"a"}\n'), key="id")


def test_keys_of_files(space):
    text = "id,x\n007,1\n7,2\n"
    both = space.table("both", {"id": int, "x": int})
    both.load(io.StringIO(text), key="id")
    assert dict(both) == {"007": {"id": 7, "x": 1}, "7": {"id": 7, "x": 2}}
    typed = space.table("typed", {"x": int}, key={"id": "i8"})
    with pytest.raises(ms.Invalid, match="line 2, column 'id'.*007"):
        typed.load(io.StringIO(text))
    typed.load(io.StringIO("id,x\n10,1\n9,2\n"))
    typed.load(io.StringIO("x\n5\n"), key=lambda row: row["x"] + 1)
    assert list(typed) == [6, 9, 10]
    seen = []
    space.table("made").load(io.StringIO(text), key=lambda row: seen.append(row) or f"r{len(seen)}")
    assert seen == [{"id": "007", "x": 1}, {"id": "7", "x": 2}]


@pytest.mark.optional
def test_workbooks(space, tmp_path):
    openpyxl = pytest.importorskip("openpyxl")
    book = openpyxl.Workbook()
    data = book.active
    for row in (["Measurements"], [], ["id", "day", "x", "note", "ok"],
                [7, datetime(2024, 1, 5), 1.234, "two\nlines", True], [8.0, None, 2, "2,5", False]):
        data.append(row)
    data["A5"].number_format = "000"
    book.create_sheet("other", 0).append(["Read me"])
    book.save(path := tmp_path / "book.xlsx")
    table = space.table("t")
    table.load(path, key="id")
    assert dict(table) == {
        "7": {"day": date(2024, 1, 5), "x": 1.234, "note": "two\nlines", "ok": True},
        "008": {"day": None, "x": 2.0, "note": "2,5", "ok": False}}
    data["C5"] = "many"
    book["other"].append(["id", "x"])
    book["other"].append([1, "=1+1"])
    book.save(path)
    for sheet, words in ((None, "several sheets"), (1, "row 5, column 'x'"), ("other", "B3")):
        with pytest.raises(ms.Invalid, match=words):
            table.load(path, key="id", sheet=sheet)


@pytest.mark.optional
def test_parquet(space, tmp_path):
    pyarrow, parquet = pytest.importorskip("pyarrow"), pytest.importorskip("pyarrow.parquet")
    parquet.write_table(pyarrow.table({
        "id": [1, 2, 3], "v": [[0.5, 1.0], None, [2.0, 3.0]], "r": [[0.5, 1.0], None, [2.0]],
        "t": pyarrow.array([1000, None, 0], "timestamp[ns]")}), tmp_path / "a", row_group_size=1)
    table = space.table("t")
    assert table.load(tmp_path / "a", key="id") == 3
    assert dict(table.columns_kinds) == {"v": "list[f8]", "r": "list[f8]", "t": "local_time_ns"}
    assert table[2]["v"] is None and list(table[3]["v"]) == [2.0, 3.0]


@pytest.mark.parametrize("block", [0, 1])
def test_the_example_of_the_guide(tmp_path, block):
    pytest.importorskip("numpy")
    guide = pathlib.Path(__file__).parents[3] / "docs" / "guides" / "loading.md"
    program = re.findall(r"```python\n(.*?)```", guide.read_text(), re.DOTALL)[block]
    package = str(pathlib.Path(ms.__file__).parents[1])
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, timeout=120, text=True,
                          env={**os.environ, "HOME": str(tmp_path), "PYTHONPATH": package},
                          stdout=subprocess.PIPE, check=True)
    assert done.stdout.splitlines() == re.findall(r"  # (.*)", program)
