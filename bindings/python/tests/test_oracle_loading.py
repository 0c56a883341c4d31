# SPDX-License-Identifier: Apache-2.0
"""Every entry point and format loads, updates and mirrors random tables as a plain model does."""

import contextlib
import datetime as dt
import gzip
import json
import os
import random
import subprocess
from decimal import Decimal

import duckdb
import meshsync as ms
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from test_load_keys import meshnode

SEED = int(os.environ.get("MESHSYNC_SEED", "1"))
TABLES = int(os.environ.get("MESHSYNC_TABLES", "2"))
TEXT_FILES = ["csv", "tsv", "csv.gz", "jsonl"]
FORMATS = [*TEXT_FILES, "parquet", "arrow", "dicts", "pandas", "polars", "duckdb"]
PIECES = ["", "a", "É😀", "007", "1.50", "NA", "null", "true", '"', "'", ",", ";", "\t", "\n",
          "\r\n", " ", "\\", "#", "[1]", "2024-01-31"]
LOOKALIKES = ["1,234", "1,234.5", "[1,2]", '["a"] ', "2024-01-31", "007", "true", "NaN", ""]


def integer(rng):
    return rng.choice([0, -1, 2**53 + 1, 2**63 - 1, -2**63, rng.randint(-10**6, 10**6)])


def real(rng):
    return rng.choice([-0.0, 7.0, 0.125, 1e22, 5e-324, float("inf"), rng.uniform(-1e3, 1e3),
                       rng.random() * 10.0**rng.randint(-300, 300)])


def text(rng):
    return "".join(rng.choices(PIECES, k=rng.randint(1, 3)))


def local(rng):
    return dt.datetime(1900, 1, 1) + dt.timedelta(
        days=rng.randrange(70_000), seconds=rng.choice([0, rng.randrange(86_400)]),
        microseconds=rng.choice([0, 250_000, rng.randrange(10**6)]))


def zoned(rng):
    return local(rng).replace(tzinfo=dt.timezone(dt.timedelta(minutes=rng.choice([0, -300, 345]))))


def list_of(item):
    return lambda rng: [rng.choice([item(rng), item(rng), None]) for _ in range(rng.randrange(4))]


# The declared type, the Arrow type, a generator, and a value that shows the type in a text file.
COLUMNS = {
    "id": ("i8", pa.int64(), lambda rng: rng.randint(-30, 30), 2**53 + 1),
    "code": ("str", pa.string(), lambda rng: f"{rng.randrange(30):0{rng.randint(1, 3)}}", "0099"),
    "n": ("i8", pa.int64(), integer, 9),
    "x": ("f8", pa.float64(), real, 0.5),
    "price": ("decimal(12,2)", pa.decimal128(12, 2),
              lambda rng: Decimal(rng.randint(-9999, 9999)).scaleb(-2), Decimal("0.05")),
    "total": ("decimal(28,4)", pa.decimal128(28, 4),
              lambda rng: Decimal(rng.randint(-10**27, 10**27) // 10**rng.randrange(27)).scaleb(-4),
              Decimal("123456789012345678901.2345")),
    "zip": ("str", pa.string(), lambda rng: f"{rng.randrange(20_000):05}", "01067"),
    "note": ("str", pa.string(), text, 'say "hi",\nthen go'),
    "ok": ("bool", pa.bool_(), lambda rng: rng.random() < 0.5, True),
    "day": ("date", pa.date32(), lambda rng: local(rng).date(), dt.date(2024, 2, 29)),
    "seen": ("local_time", pa.timestamp("us"), local, dt.datetime(2024, 3, 31, 2, 30)),
    "sent": ("time", pa.timestamp("us", "UTC"), zoned, dt.datetime(2024, 1, 1, tzinfo=dt.UTC)),
    "counts": ("list[i8]", pa.list_(pa.int64()), list_of(integer), [1, 2]),
    "tags": ("list[str]", pa.list_(pa.string()), list_of(text), ["a"]),
}
KEYS, LISTS = ["id", "code"], ["counts", "tags"]


def random_rows(rng, key, names, count):
    """The result has one row whose values settle the types, at a random place."""
    keys = dict.fromkeys(COLUMNS[key][2](rng) for _ in range(count))
    rows = [{key: one, **{name: COLUMNS[name][2](rng) if rng.random() < 0.75 else None
                          for name in names}} for one in keys]
    rows.insert(rng.randint(0, len(rows)), {name: COLUMNS[name][3] for name in [key, *names]})
    return rows


def scenario(number):
    """A key, and the steps: the first load, three updates, and a mirror with other columns."""
    rng = random.Random(f"{SEED}/{number}")
    key = KEYS[number % 2]
    names = [name for name in COLUMNS if name not in KEYS]
    rng.shuffle(names)
    later = names.pop()
    steps = [("first", random_rows(rng, key, names, rng.randint(10, 40)))]
    for _ in range(3):
        rows = random_rows(rng, key, rng.sample(names, rng.randint(1, len(names))), 15)
        # Without the settling row, a column may have only nulls, or look like another type.
        rows = [row for row in rows if row[key] != COLUMNS[key][3]][:rng.choice([1, 3, 15, 15])]
        steps.append(("update", rows))
    steps.append(("mirror", random_rows(rng, key, [*names[1:], later], 20)))
    return rng, key, steps


def fit(rng, key, mode, rows, form):
    """CSV has no lists, and only objects can each name other columns."""
    def keep(name):
        if form in ("jsonl", "dicts"):
            return mode == "first" or name == key or rng.random() < 0.7
        return form not in TEXT_FILES or name not in LISTS

    return [{name: value for name, value in row.items()
             if keep(name) or (form in ("jsonl", "dicts") and row[key] == COLUMNS[key][3])}
            for row in rows]


class Model:
    def __init__(self, key):
        self.key, self.names, self.cells = key, [], {}

    def apply(self, mode, rows):
        if mode == "mirror":
            self.names, self.cells = [], {}
        for row in rows:
            self.names += [name for name in row if name not in self.names]
            self.cells.setdefault(row[self.key], {}).update(row)

    def rows(self):
        return [{name: self.cells[key].get(name) for name in self.names}
                for key in sorted(self.cells)]

    def check(self, table, guessed_from, where):
        """`guessed_from` is the format from which the table has its types, or None."""
        expected = [{name: exact(as_inferred(name, value, guessed_from))
                     for name, value in row.items()} for row in self.rows()]
        found = [{name: exact(value) for name, value in row.items()}
                 for row in table.to_arrow().to_pylist()]
        assert found == expected, f"seed {SEED}: {where}"


def as_inferred(name, value, form):
    """Text files do not mark decimals: short ones are floats, and long ones are decimals."""
    return float(value) if name == "price" and value is not None and form in TEXT_FILES else value


def exact(value):
    """Tell apart what Python takes for equal, such as 1, 1.0 and True, or 0.0 and -0.0."""
    if isinstance(value, list):
        return [exact(item) for item in value]
    return type(value), repr(value) if isinstance(value, float) else value


def csv_field(value, separator):
    if value is None:
        return ""
    if isinstance(value, str):
        plain = value and value == value.strip() and not set(value) & set(separator + '"\r\n')
        return value if plain else '"' + value.replace('"', '""') + '"'
    return str(value)


def json_value(value):
    if isinstance(value, Decimal):
        return str(value)
    return json.dumps(value, default=lambda time: time.isoformat(), ensure_ascii=False)


def text_file(rows, form, path):
    if form == "jsonl":
        lines = ["{" + ",".join(f'"{name}":{json_value(value)}' for name, value in row.items())
                 + "}" for row in rows]
    else:
        separator = "\t" if form == "tsv" else ","
        lines = [separator.join(csv_field(value, separator) for value in row)
                 for row in [rows[0], *(row.values() for row in rows)]]
    data = "".join(line + "\n" for line in lines).encode()
    path.write_bytes(gzip.compress(data) if form.endswith(".gz") else data)
    return path


def source(rows, form, folder):
    path = folder / f"rows.{form}"
    if form in TEXT_FILES:
        return text_file(rows, form, path)
    if form == "dicts":
        return rows
    if form == "pandas":
        dtypes = {"i8": "Int64", "f8": "float64", "bool": "boolean",
                  "local_time": "datetime64[us]", "time": "datetime64[us, UTC]"}
        return pd.DataFrame({name: pd.Series([row[name] for row in rows],
                                             dtype=dtypes.get(COLUMNS[name][0], object))
                             for name in rows[0]})
    table = pa.Table.from_pylist(rows, pa.schema([(name, COLUMNS[name][1]) for name in rows[0]]))
    if form == "parquet":
        pq.write_table(table, path, row_group_size=7)
    elif form == "arrow":
        with pa.ipc.new_file(path, table.schema) as writer:
            writer.write_table(table, max_chunksize=7)
    else:
        return pl.from_arrow(table) if form == "polars" else duckdb.from_arrow(table)
    return path


def declare(space, name, model):
    return space.table(name, {one: COLUMNS[one][0] for one in model.names if one != model.key},
                       key={model.key: COLUMNS[model.key][0]})


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("entry", ["create_table", "blank", "declared"])
def test_python(space, tmp_path, entry, form):
    for number in range(TABLES):
        rng, key, steps = scenario(number)
        model, name = Model(key), f"t{number}"
        for step, (mode, rows) in enumerate(steps):
            rows, before = fit(rng, key, mode, rows, form), set(model.cells)
            model.apply(mode, rows)
            data = source(rows, form, tmp_path)
            if entry == "declared" and mode != "update":
                declare(space, name, model)
            if entry == "create_table" and mode == "first":
                space.create_table(name, data, key=key)
            else:
                options = {"first": {"key": key}, "update": {}, "mirror": {"mode": mode}}[mode]
                result = space.table(name).load(data, **options)
                assert (result.added, result.removed) == (
                    len(model.cells.keys() - before), len(before - model.cells.keys()))
            model.check(space.table(name), None if entry == "declared" else form,
                        f"table {number}, step {step}")


@pytest.mark.parametrize("form", FORMATS)
def test_updates_in_other_formats(space, tmp_path, form):
    for number in range(TABLES):
        rng, key, steps = scenario(number)
        model = Model(key)
        model.apply(*steps[0])
        table = space.create_table(f"t{number}", source(steps[0][1], "parquet", tmp_path), key=key)
        for step, (mode, rows) in enumerate(steps[1:-1], 1):
            rows = fit(rng, key, mode, rows, form)
            model.apply(mode, rows)
            table.load(source(rows, form, tmp_path))
            model.check(table, None, f"table {number}, step {step}")
            assert table.load(source(rows, form, tmp_path)).unchanged == len(rows)


def command(*arguments):
    try:
        return meshnode(*arguments)
    except subprocess.CalledProcessError as error:
        pytest.fail(f"seed {SEED}: {arguments[1]}: {error.stderr.decode()}")


@pytest.mark.parametrize("form", TEXT_FILES)
def test_import(tmp_path, form):
    folder = tmp_path / "node"
    with ms.open(folder, network=False) as node:
        node.space("lab")
    for number in range(TABLES):
        rng, key, steps = scenario(number)
        model, name = Model(key), f"t{number}"
        for step, (mode, rows) in enumerate(steps):
            rows = fit(rng, key, mode, rows, form)
            model.apply(mode, rows)
            options = {"first": ["--key", key], "update": [], "mirror": ["--mirror"]}[mode]
            command(folder, "import", "lab", name, source(rows, form, tmp_path), *options)
            with ms.open(folder, network=False) as node:
                model.check(node.space("lab").table(name), form, f"table {number}, step {step}")


@pytest.mark.parametrize("number", range(TABLES))
def test_results_into_new_tables(space, tmp_path, number):
    """A small result may have only values that resemble another type."""
    rng, key, steps = scenario(number)
    folder, model = tmp_path / "writer", Model(key)
    model.apply(*steps[0])
    for row in model.cells.values():
        row["note"] = rng.choice([row.get("note"), *LOOKALIKES])
    with ms.open(folder, network=False) as node:
        declare(node.space("lab"), "t", model).load(model.rows())
    at = rng.randrange(len(model.cells))
    part = Model(key)
    part.apply("first", model.rows()[at:at + 1])
    writers = [(model, ["export", "lab", "t"]), (model, ["sql", "lab", "SELECT * FROM t"]),
               (part, ["sql", "lab", f"SELECT * FROM t ORDER BY {key} LIMIT 1 OFFSET {at}"])]
    for way, (wanted, writer) in enumerate(writers):
        for form in ("csv", "jsonl", "json"):
            name, path = f"{form}{way}", tmp_path / f"result.{form}"
            path.write_bytes(command(folder, *writer, "--format", form).stdout)
            wanted.check(space.create_table(name, path, key=key), None, f"{writer} as {form}")
            command(folder, "import", "lab", name, path, "--key", key)
            with ms.open(folder, network=False) as node:
                wanted.check(node.space("lab").table(name), None, f"import of {writer} as {form}")


@contextlib.contextmanager
def sharing(folder, *arguments):
    command(folder, "init")
    with subprocess.Popen(["meshnode", "--dir", folder, "--json", "share", *arguments,
                           "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE) as process:
        try:
            yield json.loads(process.stdout.readline())
        finally:
            process.terminate()


@pytest.mark.parametrize("form", TEXT_FILES)
@pytest.mark.parametrize("number", range(2))
def test_share_and_clone(space, tmp_path, number, form):
    """The sharer edits the file, and a colleague imports the last update, which the file lacks."""
    rng, key, steps = scenario(number)
    steps = [(mode, fit(rng, key, mode, rows, form)) for mode, rows in steps]
    sharer, colleague, edits = tmp_path / "sharer", tmp_path / "colleague", tmp_path / "edits"
    copy = tmp_path / f"copy.{form.removesuffix('.gz')}"  # A clone names its space after it.
    model, in_file = Model(key), Model(key)
    edits.mkdir()
    arguments = [source(steps[0][1], form, tmp_path), "--key", key, "--write"]
    with sharing(sharer, *arguments) as share:
        for step, (mode, rows) in enumerate(steps):
            model.apply(mode, rows)
            if step == 3:
                command(colleague, "import", copy.stem, share["collection"],
                        source(rows, form, edits))
                command(colleague, "clone", share["ticket"], copy)
            else:
                in_file.apply(mode, rows)
            # Another order makes it another file, even if none of its cells has changed.
            source(rng.sample(in_file.rows(), len(in_file.cells)), form, tmp_path)
            command(sharer, "share", *arguments, *["--overwrite"] * (mode == "mirror"))
            command(colleague, "clone", share["ticket"], copy)
            with ms.open(colleague, network=False) as node:
                table = node.space(copy.stem).table(share["collection"])
                model.check(table, form, f"step {step}")
            again = declare(space, f"copy{step}", model)
            again.load(copy)
            model.check(again, None, f"the copy after step {step}")
