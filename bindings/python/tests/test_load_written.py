# SPDX-License-Identifier: Apache-2.0
"""A value of a text file is stored as written, or refused by line and column."""

import math
import random
from datetime import date, datetime, timedelta
from decimal import Decimal

import meshsync as ms
import pytest


@pytest.fixture
def write(tmp_path):
    def write(name, text):
        path = tmp_path / "files" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path
    return write


def text_of(name, values, start=1):
    if name.endswith(".csv"):
        return "id,x\n" + "".join(f"{at},{one}\n" for at, one in enumerate(values, start))
    return "".join(f'{{"id":{at},"x":{one}}}\n' for at, one in enumerate(values, start))


def created(space, write, name, values, **options):
    return space.create_table("t", write(name, text_of(name, values)), key="id", **options)


def cells(table):
    return [getattr(row["x"], "tolist", lambda row=row: row["x"])() for row in table.values()]


@pytest.mark.parametrize("name, values, kind, read", [
    ("a.csv", ["3.10", "12.50", "7"], "f8", [3.1, 12.5, 7]),
    ("a.csv", ["3.10", "2.5"], "f8", [3.1, 2.5]),
    ("a.csv", ['"3,05"', '"2,5"'], "f8", [3.05, 2.5]),
    ("a.csv", ["2024-01-31 09:00"], "local_time", [datetime(2024, 1, 31, 9)]),
    ("a.csv", ['"Dear Ada,\nhello, again"'], "str", ["Dear Ada,\nhello, again"]),
    ("a.csv", ['"a,b"', '"c\n3,d"'], "str", ["a,b", "c\n3,d"]),
    ("a.csv", ["90071992547409.93", "1.5"], "decimal(38,2)",
     [Decimal("90071992547409.93"), Decimal("1.5")]),
    ("a.csv", ["90071992547409.94", "883406386745030.2", "5.960464477539063e-08"], "f8",
     [90071992547409.9375, 883406386745030.25, 2**-24]),
    ("a.csv", ["883406386745030.3"], "decimal(38,1)", [Decimal("883406386745030.3")]),
    ("a.jsonl", ["1234567890123.4567"], "decimal(38,4)", [Decimal("1234567890123.4567")]),
    ("a.csv", ["1700000000.0999999"], "decimal(38,17)", [Decimal("1700000000.0999999")]),
    ("a.csv", ["0.10000000000000001", "1.000000000000000056e-01"], "f8", [0.1, 0.1]),
    ("a.csv", ["1700000000.0999999", "inf"], "f8", [1700000000.1, math.inf]),
    ("a.jsonl", ["[1700000000.0999999]"], "json", [[1700000000.1]]),
    ("a.jsonl", ["3.9", "3.10"], "f8", [3.9, 3.1]),
    ("a.jsonl", ['"1"', '"2.5"'], "str", ["1", "2.5"]),
    ("a.jsonl", ["0.66666666666666666667", "1e3"], "decimal(38,20)",
     [Decimal("0.66666666666666666667"), 1000]),
    ("a.jsonl", ["1" + "0" * 25, "-1"], "decimal(38,0)", [10**25, -1]),
    ("a.jsonl", ["1" * 40, "2"], "json", [int("1" * 40), 2]),
    ("a.jsonl", ['{"a":1}', '{"b":["NaN"],"a":-Infinity}'], "struct[a:f8,b:list[str]]",
     [{"a": 1, "b": None}, {"a": -math.inf, "b": ["NaN"]}]),
])
def test_a_new_column_keeps_its_values(space, write, name, values, kind, read):
    table = created(space, write, name, values)
    assert (dict(table.columns_kinds)["x"], cells(table)) == (kind, read)


@pytest.mark.parametrize("values, decimal, numbers", [
    (["3.9", "3.10"], ".", [3.9, 3.1]), (['"1,2"', '"30,4"'], ",", [1.2, 30.4])])
def test_doubtful_numbers_stay_text(space, write, values, decimal, numbers):
    assert cells(created(space, write, "a.csv", values)) == [one.strip('"') for one in values]
    space.drop("t")
    assert cells(created(space, write, "a.csv", values, decimal=decimal)) == numbers


@pytest.mark.parametrize("name, first, later", [
    ("a.csv", "10115", "01067"), ("a.csv", "5550100", "+15550101"), ("a.csv", "1.5", "01.10"),
    ("a.csv", "12", "12E3"), ("a.csv", "3.5", "3.10"), ("a.csv", "0.5", "0.66666666666666666667"),
    ("a.csv", "[0.5]", "[0.66666666666666666667]"), ("a.csv", "0.5", "9007199254740993"),
    ("a.csv", "2024-01-31T09:00Z", "2024-01-31 09:00"),
    ("a.csv", "0.5", "-99999999999999.99"), ("a.csv", "0.5", "883406386745030.3"),
    ("a.csv", "0.5", "1234567890123.4567"), ("a.csv", "0.5", "90071992547409.91"),
    ("a.jsonl", '{"a":0.5,"b":1}', '{"b":1,"a":0.66666666666666666667}'),
    ("a.jsonl", '[{"a":{"b":[0.5]}}]', '[{"a":{"b":[1,0.66666666666666666667]}}]'),
    ("a.jsonl", "1", '"2"'), ("a.jsonl", "0.5", "0.66666666666666666667"),
])
def test_a_later_file_that_contradicts_the_first_is_refused(space, write, name, first, later):
    table = created(space, write, name, [first])
    line = 3 if name.endswith(".csv") else 2
    with pytest.raises(ms.Error, match=f"line {line}, .*column .x.: .*nothing was written"):
        table.load(write(name, text_of(name, [first, later], start=2)))
    assert list(table) == [1]


@pytest.mark.parametrize("form", ["", ".17g", ".18e", ".6f"])
def test_a_float_column_takes_floats_as_programs_print_them(space, write, form):
    rng = random.Random(1)
    floats = [rng.uniform(-1, 1) * 10.0**rng.randint(-9, 19) for _ in range(3000)]
    floats += [2.0**n for n in range(-1074, 1024)] + [1000 + n / 2**14 for n in range(99)]
    texts = [format(one, form) for one in floats if form != ".6f" or abs(one) < 1e20]
    table = created(space, write, "a.csv", texts if form == "" else ["0.5"])
    table.load(write("a.csv", text_of("a.csv", texts)))
    assert dict(table.columns_kinds)["x"] == "f8"
    assert cells(table) == [float(one) for one in texts]


def test_a_total_is_refused_unless_it_is_confirmed(space, write):
    path = write("a.csv", "id,x\nNorth,120\nSouth,35.5\nBoth,155.5\n")
    with pytest.raises(ms.Invalid, match="line 4: the last row may be a total.*all_rows"):
        space.create_table("t", path, key="id")
    assert len(space.create_table("t", path, key="id", all_rows=True)) == 3


def test_a_repeated_header_is_never_skipped_on_a_guess(space, tmp_path):
    (path := tmp_path / "a.csv").write_text("id,n\na,1\nid,n\nb,2\n")
    with pytest.raises(ms.Invalid, match="line 3: .*skip_headers.*all_rows"):
        space.create_table("t", path, key="id")
    assert list(space.create_table("t", path, key="id", skip_headers=True)) == ["a", "b"]
    assert list(space.create_table("u", path, key="id", all_rows=True)) == ["a", "b", "id"]


def test_a_struct_may_have_long_integers_beside_floats(space, write):
    table = created(space, write, "a.jsonl", ['{"a":0.5,"n":1,"s":"x"}'])
    later = '{"a":0.25,"n":9007199254740993,"s":"0.66666666666666666667"}'
    table.load(write("a.jsonl", text_of("a.jsonl", [later])))
    assert table[1]["x"]["n"] == 2**53 + 1


@pytest.mark.parametrize("text, read", [
    ('"id","x","y"\n1,NA,TRUE\n2,"NA",NA\n3,"a",FALSE\n', [None, "NA", "a"]),
    ('"id","x","y","z"\n1,NA,"a",Inf\n2,NA,"b",NaN\n', [None, None]),
    ('"id","x","y"\n1,NA,"a"\n2,US,"b"\n', ["NA", "US"]),
    ('"id","x","y"\n1,NA,"a,b"\n', ["NA"]),
    ('id,x,y\n1,NA,"a"\n', ["NA"])])
def test_a_marker_without_quotes_is_missing_if_all_text_has_them(space, write, text, read):
    table = space.create_table("t", write("a.csv", text), key="id")
    assert cells(table) == read
    assert table.load(write("a.csv", text)).unchanged == len(read)


def test_negative_durations_as_pandas_writes_them_to_json(space, write):
    values = ['"P-1DT23H59M59S"', '"P-2DT0H0M0S"', '"P-1DT2H3M4.25S"']
    assert cells(created(space, write, "a.jsonl", values, schema={"x": "duration"})) == [
        timedelta(seconds=-1), timedelta(days=-2), timedelta(days=-1, seconds=7384.25)]


def test_a_type_that_the_call_declares_is_meant(space, write):
    assert cells(created(space, write, "a.csv", ["01", "+2"], schema={"x": int})) == [1, 2]


def test_escapes_and_stray_quotes_are_refused(space, write):
    with pytest.raises(ms.Invalid, match="line 2, column 'x'.*escapes"):
        created(space, write, "a.csv", [r"\x89PNG"], schema={"x": "bytes"})
    with pytest.raises(ms.Invalid, match="line 2: a field starts with a quote"):
        created(space, write, "a.csv", ['"big', "small", '5"'])
    assert cells(created(space, write, "a.csv", ['"big', '5"'], quote="none")) == ['"big', '5"']


def test_each_file_has_its_own_notation_and_columns(space, write):
    files = [write("a.csv", "id,p,day\n1,1.5,01/13/2024\n"), write("b.csv", "P;id\nx;2\n"),
             write("c.csv", "day;p;ID;;\n14/01/2024;1.002,5;3;;\n"),
             write("d.jsonl", '{"id":4,"p":7}')]
    assert [list(row.values()) for row in space.create_table("t", files, key="id").values()] == [
        [1.5, date(2024, 1, 13), None], [None, None, "x"], [1002.5, date(2024, 1, 14), None],
        [7, None, None]]


def test_an_update_keeps_what_a_row_or_a_file_does_not_name(space, write):
    table = space.create_table("t", [{"id": at, "a": 1, "b": 2} for at in (1, 2, 3)], key="id")
    table.load([write("a.jsonl", '{"id":1,"a":5}\n{"id":2,"a":null}'),
                write("b.csv", "id,b\n3,\n")])
    assert list(table.values()) == [{"a": 5, "b": 2}, {"a": None, "b": 2}, {"a": 1, "b": None}]


def test_an_error_names_one_of_several_files(space, write):
    files = [write(f"{name}.csv", text_of("a.csv", [1, 2], start))
             for name, start in (("a", 1), ("b", 2), ("c", 7))]
    with pytest.raises(ms.Invalid, match=r"line 2 of \S*b.csv.*repeated from line 3 of \S*a.csv"):
        space.create_table("t", files, key="id")
    write("b.csv", "id,x\n3,1\n4\n")
    with pytest.raises(ms.Invalid, match="b.csv: line 3: the record has 1 fields"):
        space.create_table("t", files, key="id")


def test_partition_folders_become_columns(space, write, tmp_path):
    write("land=NA/month=01/year=2024/a.csv", "id,p\n1,5\n")
    write("land=a%2Fb/month=11/year=__HIVE_DEFAULT_PARTITION__/a.csv", "id,p,month\n1,6,11\n")
    files = f"{tmp_path}/files/**/*.csv"
    assert dict(space.create_table("t", files, key=["land", "id"])) == {
        ("NA", 1): {"p": 5, "month": "01", "year": 2024},
        ("a/b", 1): {"p": 6, "month": "11", "year": None}}
    write("land=DE/a.csv", "id,land\n1,FR\n")
    with pytest.raises(ms.Invalid, match="line 2: column 'land' holds 'FR', but .* says 'DE'"):
        space.table("t").load(files)


def test_long_fractions_of_a_csv_file_are_decimals(space, write):
    table = space.table("t")
    table.load(write("t.csv", text_of(".csv", ["82544000000000707.52", "9.5"])), key="id")
    assert [row["x"] for row in table.values()] == [Decimal("82544000000000707.52"), Decimal("9.5")]


@pytest.mark.parametrize("values", [[7], [7, 8], ['[{"id":5}]', '[{"id":6}]']])
def test_json_lines_may_be_named_json(space, write, values):
    table = space.table("t")
    table.load(write("t.json", text_of(".json", values)), key="id")
    assert list(table) == list(range(1, len(values) + 1))


def test_an_object_that_may_be_a_row_or_hold_rows_is_refused(space, write):
    with pytest.raises(ms.Error, match="may be a row"):
        space.table("t").load(write("t.json", text_of(".json", ['[{"id":5}]'])), key="id")
