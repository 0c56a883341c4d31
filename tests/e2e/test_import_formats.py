#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Imports one table and one JSON file in the many encodings and dialects that editors, Windows and
spreadsheets produce. Each variant must either yield the right rows, or fail with a message that
names the cause and write nothing."""

import csv
import gzip
import io
import json
import re

from support import Place, main

NAMES = ("id", "name", "plz", "size", "paid")
ROWS = (("a1", "Anna Müller", "01067", "170,5", "true"), ("a2", "Łukasz", "80331", "12", "false"),
        ("a3", "two\nlines", "", "1.234", "true"))
# Between commas, 170,5 may be a list, so the sizes stay text.
WANTED = {key: {"name": name, "plz": plz or None, "size": size, "paid": paid == "true"}
          for key, name, plz, size, paid in ROWS}
SIZED = {key: {**row, "size": size} for (key, row), size in zip(WANTED.items(), (170.5, 12, 1234))}


def table(rows=ROWS, names=NAMES, separator=",", end="\r\n", always=False):
    def cell(text):
        quoted = always or any(c in text for c in (separator, '"', "\n", "\r"))
        return '"' + text.replace('"', '""') + '"' if quoted else text
    return "".join(separator.join(map(cell, row)) + end for row in (names, *rows))


def utf16(text, mark=b"\xff\xfe", codec="utf-16-le"):
    return mark + text.encode(codec)


PLAIN = table()
WEST = table(ROWS[:1])  # Windows-1252 has no Ł.
FIRST = {"a1": WANTED["a1"]}
BLANK = ("",) * len(NAMES)
SPACED = table(ROWS[:2], tuple(name + " " for name in NAMES))
TWO = {key: WANTED[key] for key in ("a1", "a2")}

# Form, bytes or text, options, rows that are wanted or words that must be in the message.
TABLES = (
    ("as it is", PLAIN, (), WANTED),
    ("byte order mark", b"\xef\xbb\xbf" + PLAIN.encode(), (), WANTED),
    ("UTF-16 of Windows", utf16(PLAIN), (), WANTED),
    ("UTF-16, big endian", utf16(PLAIN, b"\xfe\xff", "utf-16-be"), (), WANTED),
    *((f"{codec} without a mark, {what}", text.encode(codec), options, "--encoding")
      for codec in ("utf-16-le", "utf-16-be", "utf-32-le")
      for what, text, options in (
          ("in German", PLAIN, ()),
          ("in ASCII", "id,n\na,1\n", ()),
          ("with one column", "id\na\n", ()),
          ("with a line feed within a character", "晚上,id\n1,a\n", ()),
          ("named as a code page", "id,n\na,1\n", ("--encoding", "latin1")))),
    ("UTF-16 without a mark, named", utf16(PLAIN, b""), ("--encoding", "UTF-16LE"), WANTED),
    ("zero bytes in a value", "n,id\n\0x\0,a\n", (), {"a": {"n": "\0x\0"}}),
    ("UTF-32", utf16(PLAIN, b"\xff\xfe\0\0", "utf-32-le"), (), WANTED),
    ("Unicode text of Excel", utf16(table(separator="\t")), (), SIZED),
    ("code page without a mark", WEST.encode("cp1252"), (), "--encoding"),
    ("code page that is named", WEST.encode("cp1252"), ("--encoding", "windows-1252"), FIRST),
    ("mark against --encoding", utf16(PLAIN), ("--encoding", "windows-1252"), WANTED),
    ("encoding that nobody knows", PLAIN, ("--encoding", "klingon"), "klingon"),
    ("one byte of a code page", PLAIN.encode().replace("Ł".encode(), b"\xa3"), (), "0xA3"),
    ("byte that the code page lacks", WEST.encode("cp1252") + b"\x81",
     ("--encoding", "windows-1252"), "0x81"),
    ("line feeds", table(end="\n"), (), WANTED),
    ("carriage returns", table(end="\r"), (), WANTED),
    ("no last line end", PLAIN[:-2], (), WANTED),
    ("empty lines", "\r\n" + PLAIN.replace("\r\na2", "\r\n\r\n  \r\na2") + "\r\n\r\n", (), WANTED),
    ("semicolons", table(separator=";"), (), SIZED),
    ("tabs", table(separator="\t"), (), SIZED),
    ("bars", table(separator="|"), (), SIZED),
    ("another separator", table(ROWS[1:2], separator="~"), (), "'id~name"),
    ("another separator, named", table(separator="~"), ("--separator", "~"), SIZED),
    ("no separator", PLAIN, ("--separator", "ab"), "--separator"),
    ("separator in a first line", "sep=;\r\n" + table(separator=";"), (), SIZED),
    ("all in quotes", table(always=True), (), WANTED),
    ("spaces after separators", table(ROWS[:2], separator=", ").replace('"', ""), (),
     "the record has 6 fields"),
    ("spaces before quotes", table(separator=", ", always=True), (), WANTED),
    ("columns in other letters", table(names=("ID", *NAMES[1:])), (), WANTED),
    ("spaces after the names", SPACED, (), TWO),
    ("columns moved", table([row[::-1] for row in ROWS], NAMES[::-1]), (), WANTED),
    ("a column more", table([(*row, "seen") for row in ROWS], (*NAMES, "remarks")), (),
     {key: {**row, "remarks": "seen"} for key, row in WANTED.items()}),
    ("separators at the end", table([(*row, "") for row in ROWS], (*NAMES, "")), (), WANTED),
    ("separators after the rows only", table([(*row, "", "") for row in ROWS]), (), WANTED),
    ("rows of separators", table((*ROWS, BLANK, BLANK)), (), WANTED),
    ("title", "People of the year\r\n\r\n" + PLAIN, (), WANTED),
    ("title with separators", "People,,,,\r\n,,,,\r\n" + PLAIN, (), WANTED),
    ("details above", "Exported,2024-01-31\r\nBy,Ada\r\n" + PLAIN, (), WANTED),
    ("groups above the names", "Person,,Place,,\r\n" + PLAIN, (), WANTED),
    ("name of a column in a row", table(names=("a", "b", "c", "d", "e"),
                                        rows=(("1", "2", "3", "4", "5"), NAMES, *ROWS)), (),
     "'a', 'b', 'c', 'd', 'e'"),
    ("no key", table([(row[0], *row[2:]) for row in ROWS], ("nr", *NAMES[2:])), (),
     "'nr', 'plz', 'size', 'paid'"),
    ("units below the names", table((("", "", "", "cm", ""), *ROWS)), (),
     'line 2, column "id": the key is missing'),
    ("sums without a key", table((*ROWS, ("", "", "", "182,5", ""))), (), "--skip-missing-keys"),
    ("one key twice", table((*ROWS, ROWS[0])), (), 'key "a1"'),
    ("one key twice, let be", table((("a1", "x", "x", "x", "false"), *ROWS)), ("--replace",),
     WANTED),
    ("tables put together", b"\xef\xbb\xbf" + table(ROWS[:2]).encode() + b"\xef\xbb\xbf" +
     table(ROWS[2:]).encode(), ("--skip-headers",), WANTED),
    ("key behind 4,000 columns", "".join(
        ",".join([f"{cell}{i:016}" for i in range(4000)] + [end]) + "\n"
        for cell, end in (("c", "id"), ("v", "a1"))), ("--replace",),
     {"a1": {f"c{i:016}": f"v{i:016}" for i in range(4000)}}),
    ("option of another format", PLAIN, ("--list", "x"), "--list goes with json"),
    ("cut within a character", utf16(PLAIN)[:-1], (), "is damaged"),
    ("row that is cut", PLAIN + "a4,x", (), "2 fields"),
    ("row that is too long", PLAIN + "a4,x,,,,y", (), "6 fields"),
    ("value below no name", table([(*row, "x", "y") for row in ROWS], (*NAMES, "", "")), (),
     "no name"),
    ("one column twice", table(names=("id", "id", "a", "b", "c")), (), "twice: 'id'"),
    ("names alone", table(()), (), {}),
    ("nothing at all", "", (), "columns is missing"),
    ("a code fence", "```csv\n" + PLAIN + "```\n", (), "1 fields"),
    ("a workbook", b"PK\x03\x04\x14\0\x06\0", (), "CSV"),
    ("an old workbook", b"\xd0\xcf\x11\xe0\xa1\xb1", (), "CSV"),
    ("compressed", gzip.compress(PLAIN.encode()), (), WANTED),
    ("compressed in two parts", b"".join(gzip.compress(part.encode())
                                         for part in (PLAIN[:30], PLAIN[30:])), (), WANTED),
    ("compressed and cut", b"\x1f\x8b\x08\0", (), "cut short"),
    ("Parquet", b"PAR1\x15\x04", (), "Parquet file"),
)


def cells(cell, kind, separator=","):
    """An export with one value, as a spreadsheet gives it back."""
    return table([("k", cell, kind)], ("key", "value", "type"), separator)


# Value, its type, separator, options, what it must be or words of the message.
CELLS = (
    *((text, "bool", ";", (), True) for text in ("true", "TRUE", "True", " true ", "1", "yes")),
    *((text, "bool", ";", (), False) for text in ("false", "FALSE", "0")),
    *((text, "bool", ";", (), "write true or false")
      for text in ("WAHR", "VRAI", "ИСТИНА", "FALSCH", "FAUX", "FAŁSZ")),
    *((text, "bool", ",", (), "neither true nor false") for text in ("", "maybe", "2", "truee")),
    ("42", "int", ",", (), 42), (" 42 ", "INT", ",", (), 42), ("-42", "int", ",", (), -42),
    ("\u221242", "int", ",", (), -42), ("42.0", "int", ",", (), 42), ("42,0", "int", ";", (), 42),
    ("1\u00a0234", "int", ";", (), 1234), ("1.234.567", "int", ";", (), 1234567),
    ("1'234", "int", ";", (), 1234), ("4.2E+01", "int", ",", (), 42),
    ("1.23457E+11", "int", ",", (), "shortened"), ("1-234", "int", ",", (), "not a number"),
    ("4.5", "int", ",", (), "not a whole number"), ("", "int", ",", (), "not a number"),
    ("9007199254740993", "int", ",", (), "9007199254740993"),
    ("99999999999999999999", "int", ",", (), "64 bits"),
    ("1.234", "float", ",", (), 1.234), ("1.234", "float", ";", (), "--decimal"),
    ("1,234", "float", ",", (), "--decimal"), ("1.234", "float", ";", ("--decimal", "."), 1.234),
    ("1.234", "float", ";", ("--decimal", ","), 1234.0),
    ("1,234", "float", ";", ("--decimal", ","), 1.234), ("0,125", "float", ";", (), 0.125),
    ("1.234,5", "float", ";", (), 1234.5), ("1,234.5", "float", ";", (), 1234.5),
    ("1234,567", "float", ";", (), 1234.567), ("1,5e3", "float", ";", (), 1500.0),
    ("170 cm", "float", ",", (), "'170 cm' is not a number"),
    ("1,5,2", "float", ";", (), "not a number"),
    ("x", "float", ",", ("--decimal", ";"), "--decimal"),
    ("5", "number", ",", (), "'number' is none of"), ("", "nil", ",", (), None),
    ("NULL", "nil", ",", (), None), ("5", "nil", ",", (), "not null"),
    ("007", "string", ",", (), "007"), ("=1+2", "string", ",", (), "=1+2"),
    ("007", "", ",", (), "007"), ('{"a": 0.10}', "json", ",", (), '{"a": 0.10}'),
)

OWN = table([("name", "Anna", "string"), ("paid", "true", "bool"), ("sum", "0.1", "float")],
            ("key", "value", "type"))
OWN_VALUES = {"name": "Anna", "paid": True, "sum": 0.1}

ROWS_OF_JSON = [{"id": "a1", "name": "Anna Müller", "size": 170.5},
                {"id": "a2", "name": "Łukasz"}]
ARRAY = json.dumps(ROWS_OF_JSON, ensure_ascii=False)
LINES = "".join(json.dumps(row, ensure_ascii=False) + "\n" for row in ROWS_OF_JSON)
OF_JSON = {row["id"]: {"name": row["name"], "size": row.get("size")} for row in ROWS_OF_JSON}
LISTS = ('{"info": {"n": [1]}, "box": [1, 2], "none": [], "cats": [{"id": 1, "n": "c"}], '
         '"dogs": [{"id": 1, "n": "d"}]}')

# Form, name of the file, bytes or text, options, rows that are wanted or words of the message.
JSONS = (
    ("array", "x.json", ARRAY, (), OF_JSON),
    ("lines", "x.jsonl", LINES, (), OF_JSON),
    ("compressed lines", "x.jsonl.gz", gzip.compress(LINES.encode()), (), OF_JSON),
    ("array with a mark", "x.json", b"\xef\xbb\xbf" + ARRAY.encode(), (), OF_JSON),
    ("lines with a mark", "x.jsonl", b"\xef\xbb\xbf" + LINES.encode(), (), OF_JSON),
    ("array in UTF-16", "x.json", utf16(ARRAY), (), OF_JSON),
    ("lines in UTF-16", "x.JSONL", utf16(LINES.replace("\n", "\r\n")), (), OF_JSON),
    ("lines in UTF-16 without a mark", "x.ndjson", utf16(LINES, b"", "utf-16-be"), (),
     "--encoding"),
    ("array in UTF-16 without a mark", "x.json", utf16(ARRAY, b""), (), "--encoding"),
    ("lines in UTF-16 without a mark, named", "x.ndjson", utf16(LINES, b"", "utf-16-be"),
     ("--encoding", "UTF-16BE"), OF_JSON),
    ("lines with carriage returns", "x.jsonl", LINES.replace("\n", "\r"), (), OF_JSON),
    ("lines with empty ones", "x.jsonl", "\n" + LINES.replace("\n", "\r\n \r\n"), (), OF_JSON),
    ("code page", "x.json", ARRAY.encode("cp1250"), (), "--encoding"),
    ("code page, named", "x.json", ARRAY.encode("cp1250"), ("--encoding", "cp1250"), OF_JSON),
    ("lines in a code page", "x.jsonl", LINES.encode("cp1250"), (), "0xFC"),
    ("lines in a code page, named", "x.jsonl", LINES.encode("cp1250"), ("--encoding", "cp1250"),
     OF_JSON),
    ("array on lines", "x.jsonl", json.dumps(ROWS_OF_JSON, indent=1), (), "--format json"),
    ("array on one line", "x.jsonl", ARRAY, (), "--format json"),
    ("lines named json", "x.json", LINES, (), OF_JSON),
    ("list with others beside it", "x.json",
     '{"n": 2, "tags": ["x"], "none": [], "rows": ' + ARRAY + "}", (), OF_JSON),
    ("several lists", "x.json", LISTS, (), "'cats', 'dogs'"),
    ("one of several lists", "x.json", LISTS, ("--list", "dogs"), {"1": {"n": "d"}}),
    ("a list that is not there", "x.json", LISTS, ("--list", "cows"), "'cats', 'dogs'"),
    ("one key twice", "x.json", '[{"id":1},{"id":1}]', (), "the key is repeated"),
    ("one key in two types", "x.json", '[{"id":1},{"id":"1"}]', (), "another JSON type"),
    ("an empty string as the key", "x.json", '[{"id":""}]', (), {"": {}}),
    ("key in other letters", "x.json", '[{"Id":"a","n":1}]', (), 'it has "Id", "n"'),
    ("lines put together", "x.jsonl", LINES.replace("{", "\ufeff{"), (), OF_JSON),
    ("a table named as lines", "x.jsonl", PLAIN, (), "--format csv"),
    ("null as the key", "x.json", '[{"id":null}]', (), "the key is missing"),
    ("a comma too many", "x.json", ARRAY[:-1] + ",]", (), "comma too many"),
    ("a comma too many in lines", "x.jsonl", '{"id":"a",}', (), "comma too many"),
    ("comment", "x.json", "// people\n" + ARRAY, (), "nothing before it"),
    ("not a number", "x.json", '[{"id":"a","n":NaN}]', (), {"a": {"n": "NaN"}}),
    ("number with zeros", "x.json", '[{"id":"a","plz":01067}]', (), "keeps its zeros"),
    ("single quotes", "x.jsonl", "{'id':'a'}", (), "in quotes"),
    ("code fence", "x.json", "```json\n" + ARRAY + "\n```", (), "nothing before it"),
    ("nothing", "x.json", "", (), "array or an object"),
    ("no lines", "x.jsonl", "", (), {}),
)

# JSON as it is given, and as it comes back; equal where one of them is left out.
NUMBERS = (
    ("0.1",), ("0.98",), ("2.675",), ("1e300",), ("-0.5",), ("5e-324",), ("12.50", "12.5"),
    ("2.0",),
    ("1E5", "100000.0"), ("9223372036854775807",), ("9223372036854775808",),
    ("123456789012345678901234567890",), ('{"a":0.10,"b":[1.0,1E5,-0.0]}',),
    ('{"n": 123456789012345678901234567890}', '{"n":123456789012345678901234567890}'),
    ('{"b":1,"a":{"z":null,"y":"\\u00fc\\n"}}', '{"b":1,"a":{"z":null,"y":"ü\\n"}}'),
)

# Texts that spreadsheets take for something else, and some that they leave alone.
CHANGED = ("=1+2", " =1", "\t@SUM(A1)", "- buy milk", "＝1+2", "007", "1-2", "5. März", "１２",
           "MARCH1", "true", "WAHR", "#N/A", '="a"&"b"', '=a""&"', '="', "=two\nlines", "=a;b,c")
KEPT = ("Ada", "", "it's", "12 Main Street\nTown", "two, or; more", 'a "quote"', "x" * 70 + " 7")
LONG = ("=" + "x" * 253, "=" + "x" * 254, "=" + "x" * 255, "+" + '"' * 600, "-" + "x😀" * 400)


class Files:
    """A node, and a collection for each file."""

    def __init__(self, checks, place):
        self.checks = checks
        self.place = place
        self.node = place.node("node")
        self.count = 0
        self.node.run("space", "create", "s")
        self.node.run("collection", "s", "values", "--type", "register")
        self.refused = self.fresh()  # Stays empty.

    def fresh(self, kind="register"):
        self.count += 1
        name = f"c{self.count}"
        self.node.run("collection", "s", name, "--type", kind)
        return name

    def held(self, name):
        lines = self.node.json("scan", "s", name).lines()
        return {line["key"]: line.get("value") for line in lines}

    def check(self, what, file, options, wanted):
        """Imports a file; wanted: what the collection then has, or words of the refusal."""
        name = self.fresh() if isinstance(wanted, dict) else self.refused
        answer = self.node.json("import", "s", name, file, *options)
        if isinstance(wanted, dict):
            good = self.checks.equal((answer.code, self.held(name)), (0, wanted), what)
            said = answer.one().get("rows", 0) - answer.one().get("replaced", 0)
            self.checks.equal(said, len(wanted) if good else said, f"{what}: rows that are told")
        else:
            good = answer.code == 2 and wanted in answer.error().get("message", "")
            self.checks.that(good, f"{what} must be refused with '{wanted}'", answer)
            self.checks.equal(self.held(name), {}, f"{what}: nothing is written")


def tables(files):
    for what, data, options, wanted in TABLES:
        files.check(f"table: {what}", files.place.write("x.csv", data), ("--key", "id", *options),
                    wanted)
    for cell, kind, separator, options, wanted in CELLS:
        refused = isinstance(wanted, str) and wanted not in (cell, cell.strip())
        files.check(f"cell {cell!r} of type {kind!r} between {separator!r}",
                    files.place.write("x.csv", cells(cell, kind, separator)), options,
                    wanted if refused else {"k": wanted})


def jsons(files):
    for what, name, data, options, wanted in JSONS:
        files.check(f"JSON: {what}", files.place.write(name, data), ("--key", "id", *options),
                    wanted)
    for given, *other in NUMBERS:
        wanted = (other or [given])[0] + "\n"
        files.node.run("put", "s", "values", "n", "--json-value", given)
        files.checks.equal(files.node.run("get", "s", "values", "n").out, wanted,
                           f"{given} comes back")
        line = f'{{"key":"n","value":{given}}}\n'
        name = files.fresh()
        files.node.run("import", "s", name, "-", data=line)
        files.checks.equal(files.node.run("get", "s", name, "n").out, wanted,
                           f"{given} comes back from a row")
        exported = files.node.run("export", "s", name)
        again = files.fresh()
        files.node.run("import", "s", again, "-", data=exported.raw)
        files.checks.equal(files.node.run("export", "s", again).out, exported.out,
                           f"{given} is the same after an export")


def exports(files):
    """What export writes comes back, also from a spreadsheet, and text in it stays text."""
    files.check("own table", files.place.write("x.csv", OWN), (), OWN_VALUES)
    rows = [line.split(",") for line in OWN.split("\r\n")[:-1]]
    more = "\r\n".join(",".join((*row, "remarks" if i == 0 else "seen"))
                       for i, row in enumerate(rows))
    moved = "\r\n".join(";".join((row[2].upper(), row[0], row[1])) for row in rows)
    files.check("own table with a column more", files.place.write("x.csv", more), (), "'remarks'")
    files.check("own table with columns moved", files.place.write("x.csv", moved), (), OWN_VALUES)
    words = files.node.run("import", "s", "values", files.place.write("x.csv", "Title\r\n" + OWN))
    files.checks.that("passed over: 1\n" in words.err, "what was passed over is told", words)
    sums = table((*ROWS, ("Total:", "", "", "1416,5", "")), separator=";")
    files.check("a row of sums", files.place.write("x.csv", sums), ("--key", "id"), "--all-rows")


def cells_of(text):
    """What a spreadsheet shows for the values of a table: formulas of texts, joined by &."""
    values = {}
    for key, value, _ in list(csv.reader(io.StringIO(text, newline="")))[1:]:
        pieces = re.findall(r'"((?:[^"]|"")*)"(?:&|$)', value) if value[:1] == "=" else []
        formula = "=" + "&".join(f'"{piece}"' for piece in pieces)
        short = all(len(piece.encode("utf-16-le")) <= 2 * 255 for piece in pieces)
        known = formula == value and short
        values[key] = "".join(pieces).replace('""', '"') if known else value
    return values


def spreadsheets(files):
    """Texts stay texts in a spreadsheet, come back, and stay as they are for programs."""
    node, checks = files.node, files.checks
    texts = {f"k{chr(97 + i // 26)}{chr(97 + i % 26)}": text
             for i, text in enumerate(CHANGED + KEPT + LONG)}
    name = files.fresh()
    node.run("import", "s", name, "-", data="".join(
        json.dumps({"key": key, "value": text}) + "\n" for key, text in texts.items()))
    plain = node.run("export", "s", name, "--format", "csv")
    rows = list(csv.reader(io.StringIO(plain.raw.decode(), newline="")))
    checks.equal({row[0]: row[1] for row in rows[1:]}, texts, "programs get texts as they are")
    checks.that(": 15;" in plain.err and "--spreadsheet" in plain.err, "formulas are told", plain)
    checks.equal(node.json("export", "s", name, "--format", "csv").err, "", "not to programs")
    made = node.run("export", "s", name, "--format", "csv", "--spreadsheet")
    checks.equal((made.raw[:6], made.err), (b"\xef\xbb\xbfkey", ""), "a mark is first")
    text = made.raw.decode("utf-8-sig")
    checks.equal(cells_of(text), texts, "a spreadsheet shows each text")
    bare = {row[1] for row in csv.reader(io.StringIO(text, newline="")) if row[1][:1] != "="}
    checks.equal(bare, {"value", *KEPT}, "texts that no spreadsheet changes are no formulas")
    file = files.place.write("x.csv", made.raw)
    files.check("table for a spreadsheet", file, ("--spreadsheet",), texts)
    for cell, options, wanted in (('="a"x', ("--spreadsheet",), '="a"x'), ('="a"', (), '="a"'),
                                  ('="a"&"b"', ("--spreadsheet",), "ab"),
                                  ('="a"&', ("--spreadsheet",), '="a"&')):
        files.check(f"cell {cell} with {options}",
                    files.place.write("x.csv", cells(cell, "string")), options, {"k": wanted})
    files.check("lines with the option", files.place.write("x.jsonl", LINES), ("--spreadsheet",),
                "goes with csv")
    checks.equal(node.run("export", "s", name, "--spreadsheet").code, 2, "the option needs csv")
    for kind, count, row in (("register", 2, '{"key":"007","value":12345678901234567}\n'),
                             ("map", 3, '{"key":"=k","field":["1-2"],"value":"=v"}\n'),
                             ("set", 2, '{"key":"=k","value":"+1"}\n')):
        first, second = files.fresh(kind), files.fresh(kind)
        node.run("import", "s", first, "-", data=row)
        made = node.run("export", "s", first, "--format", "csv", "--spreadsheet")
        node.run("import", "s", second, "-", "--format", "csv", "--spreadsheet", data=made.raw)
        checks.equal((made.out.count('"=""'), node.run("export", "s", second).out),
                     (count, node.run("export", "s", first).out),
                     f"keys, fields and long numbers of a {kind}, too")
    node.run("import", "s", files.fresh(), "-", data="".join(
        json.dumps({"key": key, "value": value}) + "\n"
        for key, value in (("a;b", "x;y"), ("f", 1.5), ("g", 1e300), ("i", -7), ("t", "1,5"))))
    first = f"c{files.count}"
    for options in ((";", ","), ("tab", "."), ("|", ","), (",", ","), (" ", ".")):
        style = ("--format", "csv", "--separator", options[0], "--decimal", options[1])
        for more in ((), ("--spreadsheet",)):
            second = files.fresh()
            made = node.run("export", "s", first, *style, *more)
            node.run("import", "s", second, "-", *style, *more, data=made.raw)
            checks.equal(node.run("export", "s", second).out, node.run("export", "s", first).out,
                         f"a table with {options} {more}")
    made = node.run("export", "s", first, "--format", "csv", "--separator", ";", "--decimal", ",")
    checks.that('"a;b";"x;y";string\r\nf;1,5;float\r\n' in made.out, "semicolons", made)
    checks.equal(node.run("export", "s", first, "--separator", ";").code, 2, "they need csv")
    node.run("import", "s", name, "-", data=json.dumps({"key": "long", "value": "-" + "x" * 8200}))
    answer = node.json("export", "s", name, "--format", "csv", "--spreadsheet")
    checks.that(answer.code == 2 and "'long'" in answer.err and "without it" in answer.err,
                "a text that is too long for a formula", answer)


def large(files):
    """Keys that come twice are found across transactions, in any order; a late byte is told where
    it is. Neither file writes a row."""
    order = [(i * 7) % 2503 for i in range(2503)]
    text = "".join(f'{{"id":{i},"n":{i}}}\n' for i in order)
    name = files.fresh()
    made = files.node.json("import", "s", name, files.place.write("x.jsonl", text), "--key", "id")
    files.checks.equal(made.one().get("rows"), 2503, "keys in any order")
    again = files.node.json("import", "s", name, files.place.path("x.jsonl"), "--key", "id")
    files.checks.equal(again.code, 0, "the same file again")
    twice = files.place.write("x.jsonl", text + '{"id":7}\n{"id":7,"n":0}\n')
    name = files.fresh()
    answer = files.node.json("import", "s", name, twice, "--key", "id")
    files.checks.that(answer.code == 2 and "line 2504" in answer.err and not files.held(name),
                      "a key from much earlier in the file", answer)
    pairs = "".join(f'{{"key":"{i}","value":1}}\n' for i in (*order, 7))
    answer = files.node.json("import", "s", name, "-", data=pairs)
    files.checks.that(answer.code == 2 and "line 2504" in answer.err and not files.held(name),
                      "a key of an earlier batch, before any write", answer)
    answer = files.node.json("import", "s", files.fresh(), "-", "--replace", data=pairs).one()
    files.checks.equal((answer.get("rows"), answer.get("replaced")), (2504, 1), "replaced values")
    name = files.fresh()
    answer = files.node.json("import", "s", name, twice, "--key", "id", "--replace")
    files.checks.equal((answer.one().get("rows"), answer.one().get("skipped"),
                        len(files.held(name)), files.held(name).get("7")),
                       (2503, 2, 2503, {"n": 0}), "later rows replace earlier ones")
    rows = b"id,n\n" + b"".join(b"%d,x\n" % i for i in range(30000)) + b"z,\xfc\n"
    late = files.place.write("x.csv", rows)
    answer = files.node.json("import", "s", files.refused, late, "--key", "id")
    files.checks.that("line 30002: the byte 0xFC" in answer.err and not files.held(files.refused),
                      "the line of a byte that is no text", answer)
    maps = files.fresh("map")
    fields = '{"key":"m","value":{"a":1}}\n{"key":"m","value":{"b":2}}\n'
    answer = files.node.json("import", "s", maps, "-", data=fields)
    files.checks.equal(answer.code, 0, "two rows with other fields of one map")
    fields += '{"key":"m","value":{"a":3}}\n'
    answer = files.node.json("import", "s", maps, "-", data=fields)
    files.checks.that(answer.code == 2 and "line 3" in answer.err, "one field twice", answer)
    fields = '{"key":"m","field":["a"],"value":1}\n{"key":"m","field":["a","b"],"value":2}\n'
    answer = files.node.json("import", "s", files.fresh("map"), "-", data=fields)
    files.checks.that(answer.code == 2 and "line 2" in answer.err, "a field below a value", answer)


def others(files):
    """Transactions and tickets are read by the same way."""
    line = '{"op":"put","collection":"values","key":"t","value":"ü"}\r\n'
    forms = ((b"\xef\xbb\xbf" + line.encode(), ()), (utf16(line), ()),
             (utf16(line, b""), ("--encoding", "UTF-16LE")),
             (line.encode("cp1252"), ("--encoding", "cp1252")), (line.replace("\n", ""), ()))
    for data, options in forms:
        files.node.run("del", "s", "values", "t")
        answer = files.node.json("txn", "s", *options, data=data)
        files.checks.equal((answer.one().get("ops"), files.node.run("get", "s", "values", "t").out),
                           (1, "ü\n"), f"txn of {data[:12]!r}")
    for data in (line.encode("cp1252"), utf16(line.replace("ü", "u"), b"")):
        answer = files.node.json("txn", "s", data=data)
        files.checks.that(answer.code == 2 and "--encoding" in answer.err, "txn, not UTF-8", answer)
    value = files.place.write("v.json", utf16('{"a":0.10}'))
    files.node.run("put", "s", "values", "t", "--json-value", "--file", value)
    files.checks.equal(files.node.run("get", "s", "values", "t").out, '{"a":0.10}\n',
                       "a value's file")
    ticket = files.node.json("space", "invite", "s").one().get("ticket", "")
    broken = "\n".join(ticket[i:i + 70] for i in range(0, len(ticket), 70))
    kept = (ticket, "\r\n " + ticket + " \r\n", f'"{ticket}"', json.dumps({"ticket": ticket}),
            utf16(ticket + "\r\n"), b"\xef\xbb\xbf" + ticket.encode(), broken,
            ticket + "\nfrom Ada")
    for i, text in enumerate(kept):
        guest = files.place.node(f"guest-{i}")
        answer = guest.json("space", "join", "-", data=text)
        files.checks.equal(answer.code, 0, f"a ticket kept as {text[:12]!r}")
    answer = files.place.node("late").json("space", "join", ticket + "\r")
    files.checks.equal(answer.code, 0, "a ticket with a carriage return as an argument")
    answer = files.place.node("none").json("space", "join", "-", data="mst1 nothing")
    files.checks.that(answer.code == 2 and "ticket" in answer.err, "no ticket", answer)


def test(checks):
    with Place("files") as place:
        files = Files(checks, place)
        files.node.start()  # Commands are quicker in a running node.
        for part in (tables, jsons, exports, spreadsheets, large, others):
            part(files)


if __name__ == "__main__":
    main(test)
