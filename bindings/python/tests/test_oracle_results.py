# SPDX-License-Identifier: Apache-2.0
"""Random tables leave through 'export' and 'sql' in each format, and are loaded back unchanged."""

import datetime as dt
import json
import random
import subprocess
from decimal import Decimal

import meshsync as ms
import pyarrow as pa
import pytest
from test_load_keys import meshnode
from test_oracle_loading import COLUMNS, SEED, TABLES, command, exact, list_of, local, real, zoned

LOOKALIKES = [["7", "-12"], ["1.50", "1e5", "NaN"], ["true", "FALSE"], ["2024-01-31", "1/2/2024"],
              ["2024-01-31T10:00:00Z"], ["12:30:00"], ["PT5S"], ["b64:YQ"], ["[1]"],
              ["NA", "", " 5"], ["1,234", "[1,2]"], ['{"a":1} ']]


def blob(rng):
    return rng.randbytes(rng.randrange(5))


def span(rng):
    return dt.timedelta(microseconds=rng.choice([0, 1, -1_500_000, rng.randint(-10**14, 10**14)]))


def one_of(values):
    return lambda rng: rng.choice(values)


KINDS = {
    **{name: kind[1:3] for name, kind in COLUMNS.items() if name != "id"},
    **{f"like{at}": (pa.string(), one_of(texts)) for at, texts in enumerate(LOOKALIKES)},
    "loss": (pa.float64(), one_of([float("nan"), float("-inf"), 0.5, 2.0])),
    "took": (pa.duration("us"), span),
    "clock": (pa.time64("us"), lambda rng: local(rng).time()),
    "tokyo": (pa.timestamp("us", "Asia/Tokyo"), zoned),
    "data": (pa.binary(), blob),
    "scores": (pa.list_(pa.float64()), lambda rng: [real(rng), float("nan"), 0.5]),
    "point": (pa.struct({"x": pa.int64(), "ok": pa.bool_()}), one_of([{"x": 1, "ok": True}])),
    "parts": (pa.list_(pa.binary()), list_of(blob)),
    "stock": (pa.map_(pa.string(), pa.int64()), one_of([[], [("a", 1)], [("b", None)]]))}
# Each has the function that computes it from the row's cell.
PROJECTIONS = {
    "big": ("n > 0", "n", lambda n: n > 0), "off": ("NOT ok", "ok", lambda ok: not ok),
    "back": ("-took", "took", lambda took: -took), "more": ("price * 3", "price", lambda p: p * 3),
    "since": ("seen - '2000-01-01'", "seen", lambda seen: seen - dt.datetime(2000, 1, 1)),
    "digits": ("CAST(n AS TEXT)", "n", str), "never": ("isnan(loss)", "loss", lambda x: x != x),
    "moment": ("coalesce(sent, sent)", "sent", lambda sent: sent),
    "next": ("day + 1", "day", lambda day: day + dt.timedelta(days=1))}


def plain(value):
    return exact(value.normalize() if isinstance(value, Decimal) else value)


@pytest.mark.parametrize(("query", "form"), [
    (False, "csv"), (False, "jsonl"), (True, "csv"), (True, "jsonl"), (True, "json")])
@pytest.mark.parametrize("number", range(TABLES))
def test_results_load_back(tmp_path, number, query, form):
    rng, folder, file = random.Random(f"{SEED}/{number}"), tmp_path / "node", tmp_path / f"t.{form}"
    # The first row has every cell, since a column without values has no type.
    rows = [{"id": row, **{name: make(rng) if row == 0 or rng.random() < 0.8 else None
                           for name, (_, make) in KINDS.items()}} for row in range(20)]
    rows[0] |= {name: COLUMNS[name][3] for name in ("total", "counts", "tags")}
    rows[0] |= {"parts": [b"a"], "stock": [("a", 1)]}
    schema = pa.schema({"id": pa.int64(), **{name: kind for name, (kind, _) in KINDS.items()}})
    with ms.open(folder, network=False) as node:
        node.space("lab").create_table("t", pa.Table.from_pylist(rows, schema), key="id")

    def leave(columns):
        source = ["sql", "lab", f"SELECT {columns} FROM t"] if query else ["export", "lab", "t"]
        file.write_bytes(command(folder, *source, "--format", form).stdout)

    for columns in ("*", ", ".join(["id", *rng.sample(list(KINDS), 5)])):
        leave(columns)
        again = json.loads(command(folder, "--json", "import", "lab", "t", file).stdout)
        assert again["unchanged"] == len(rows), f"seed {SEED}: {columns}"
    everything = "*, " + ", ".join(f"{sql} AS {name}" for name, (sql, _, _) in PROJECTIONS.items())
    leave(everything)
    lost = ["parts", "stock"] if form == "csv" else []
    for name in lost:
        with pytest.raises(subprocess.CalledProcessError) as refusal:
            meshnode(folder, "import", "lab", "new", file, "--key", "id")
        assert b"--format jsonl" in refusal.value.stderr
        with ms.open(folder, network=False) as node:
            node.space("lab").table("t").drop_column(name)
        leave(everything)
    command(folder, "import", "lab", "new", file, "--key", "id")
    with ms.open(folder, network=False) as node:
        found = node.space("lab").table("new").to_arrow().to_pylist()
    for row, new in zip(rows, found, strict=True):
        for name, (_, source, compute) in PROJECTIONS.items() if query else ():
            row[name] = None if row[source] is None else compute(row[source])
        assert new.keys() == row.keys() - set(lost)
        for name, got in new.items():
            assert plain(got) == plain(row[name]), f"seed {SEED}: {name} of row {row['id']}"
