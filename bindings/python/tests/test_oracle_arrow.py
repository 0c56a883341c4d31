# SPDX-License-Identifier: Apache-2.0
"""Tables with random Arrow schemas return from another node as they were created.

MESHSYNC_SEEDS=first:last chooses other seeds.
"""

import os
import random
import re
from datetime import datetime, timedelta
from decimal import Decimal
import uuid

import duckdb
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import meshsync as ms

SEEDS = range(*map(int, os.environ.get("MESHSYNC_SEEDS", "0:40").split(":")))
NAMES = ["a", "A", "role", "é 日本", 'q"[,:]\\', "a.b", "value", "0", "x" * 90]
TEXTS = ["", "a", "NA", "null", "007", "é\0\n", '{"a":1}', "longer than a view's twelve bytes"]
INTEGERS = [pa.type_for_alias(f"{sign}int{bits}") for sign in ("", "u") for bits in (8, 16, 32, 64)]
UNITS = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}


def scalars(rng, count):
    """Returns a random type that is not nested, and values for it."""
    def among(*values):
        return [rng.choice(values) for _ in range(count)]

    def between(low, high):
        return among(low, high, 0, *(rng.randint(low, high) for _ in range(5)))

    unit, integer, digits = rng.choice(list(UNITS)), rng.choice(INTEGERS), rng.randint(1, 38)
    limits, scale = np.iinfo(str(integer)), rng.randint(0, digits)
    return rng.choice([
        (pa.bool_(), among(False, True)),
        (integer, between(int(limits.min), int(limits.max))),
        (rng.choice([pa.float16(), pa.float32(), pa.float64()]), among(0, -1.5, np.inf, 2**-14)),
        (rng.choice([pa.string(), pa.large_string(), pa.string_view()]), among(*TEXTS)),
        (rng.choice([pa.binary(), pa.large_binary(), pa.binary_view()]),
         among(b"", b"\xff\0", rng.randbytes(300))),
        (rng.choice([pa.binary(16), pa.uuid()]), among(bytes(16), rng.randbytes(16))),
        (pa.timestamp(unit, rng.choice([None, None, "UTC", "America/New_York", "+05:30"])),
         between(-10**9 * UNITS[unit], 4 * 10**9 * UNITS[unit])),
        (pa.duration(unit), between(-10**9, 10**9)),
        rng.choice([(pa.date32(), between(-10**5, 10**5)), (pa.date64(), among(0, -86400000))]),
        (rng.choice([pa.time32("s"), pa.time32("ms"), pa.time64("us"), pa.time64("ns")]),
         among(0, 1000, 86000)),
        (pa.decimal128(digits, scale),
         [Decimal(f"{one}E-{scale}") for one in between(1 - 10**digits, 10**digits - 1)])])


def field_of(rng, name, array):
    nullable = array.null_count > 0 or array.type == "null" or rng.random() < 0.8
    return pa.field(name, array.type, nullable, rng.choice([None, None, {"unit": b"\xb5m"}]))


def array_of(rng, count, depth):
    share = rng.choice([0, 0, 0.3, 0.3, 1])
    gaps = [rng.random() < share for _ in range(count)]
    mask, kind = pa.array(gaps, pa.bool_()), rng.randrange(12 if depth else 6)
    lengths = [0 if gap else rng.randrange(4) for gap in gaps]
    offsets = np.cumsum([0, *lengths]).tolist()
    if kind == 0 and share == 1:
        return pa.nulls(count)
    if kind < 4:
        found, values = scalars(rng, count)
        return pa.array([None if gap else one for gap, one in zip(gaps, values)], found)
    if kind == 4:
        codes = pa.array([None if gap else rng.randrange(3) for gap in gaps], rng.choice(INTEGERS))
        return pa.DictionaryArray.from_arrays(codes, rng.sample(rng.choice([TEXTS, range(9)]), 4),
                                              ordered=rng.random() < 0.5)
    if kind == 5:
        items = pa.array(range(3 * count)).cast(rng.choice(["float", "int32", "string"]))
        return pa.FixedSizeListArray.from_arrays(items, 3, mask=mask)
    if kind < 8:
        members = [array_of(rng, count, depth - 1) for _ in range(rng.randint(1, 3))]
        return pa.StructArray.from_arrays(members, mask=mask, fields=[
            field_of(rng, name, one) for name, one in zip(rng.sample(NAMES, 3), members)])
    items = array_of(rng, offsets[-1], depth - 1)
    if kind < 10:
        return rng.choice([pa.ListArray, pa.LargeListArray]).from_arrays(offsets, items, mask=mask)
    keys = pa.array([key for length in lengths for key in rng.sample(range(9), length)], "int32")
    return pa.MapArray.from_arrays(offsets, keys.cast(rng.choice(["string", "int8", "date32"])),
                                   items, mask=mask)


def table_of(rng):
    """Returns a table that is sorted by its key "id"."""
    count = rng.choice([0, 1, 9, 9, 40])
    columns = {name: array_of(rng, count, 3) for name in rng.sample(NAMES, rng.randint(0, 5))}
    columns["id"] = pa.array(sorted(rng.sample(range(10, 99), count)), "int64").cast(rng.choice([
        rng.choice(INTEGERS), pa.string(), pa.large_string(), pa.timestamp("ms"), pa.float64(),
        pa.timestamp("ns", "Asia/Tokyo")]))
    names = rng.sample(list(columns), len(columns))
    return pa.table([columns[name] for name in names], schema=pa.schema(
        [field_of(rng, name, columns[name]) for name in names], rng.choice([None, {"by": "é"}])))


def shuffled(rng, table):
    parts = [table.slice(start, 3) for start in range(0, len(table) or 1, 3)]
    return pa.concat_tables(rng.sample(parts, len(parts)))


def check(found, source, seed):
    found.validate(full=True)
    assert found.schema.equals(source.schema, check_metadata=True), seed
    assert found.equals(source), seed


def test_random_tables_are_equal_on_another_node(pair):
    here, there = pair
    sources = {}
    for seed in SEEDS:
        rng = random.Random(seed)
        source = sources[seed] = table_of(rng)
        rows, cut = shuffled(rng, source), rng.choice([4, 99])
        table = here.create_table(f"t{seed}", rows[:cut], key="id", by_column=seed % 5 == 4)
        table.load(rows[cut:])
    there.wait(here.version, timeout=120)
    for seed, source in sources.items():
        table = there.table(f"t{seed}")
        check(table.to_arrow(), source, seed)
        check(pa.table(table.batches(7)), source, seed)
        check(pa.table(table.columns()), source, seed)
        assert table.load(source).unchanged == len(source), seed


def test_the_python_values_of_random_tables_can_be_written_back(space):
    for seed in SEEDS:
        source = table_of(random.Random(seed))
        table = space.create_table(f"t{seed}", source, key="id")
        rows = dict(table)
        with space.snapshot() as snapshot:
            frozen = snapshot.freeze(table.name)
        for name, _ in table.columns_kinds or ():
            assert repr(frozen._buffers(name).objects()) == repr(
                [row[name] for row in rows.values()]), seed
        table.update(rows)
        check(table.to_arrow(), source, seed)
        loaded = table.load({"id": key, **row} for key, row in rows.items())
        assert loaded.unchanged == len(source), seed


def test_other_engines_read_nested_values_and_local_times(space, tmp_path):
    late = datetime(2026, 1, 1, 1, 30)
    source = pa.table({
        "turns": pa.array([[{"n": 200, "at": late}], None], pa.list_(
            pa.struct({"n": pa.uint8(), "at": pa.timestamp("ns")}))),
        "id": [1, 2], "sold": [late, None], "kind": pa.array(["b", "a"]).dictionary_encode(),
        "tags": pa.array([{"a": 1}, {}], pa.map_(pa.string(), pa.uint64())),
        "zoned": pa.array([0, 1], pa.timestamp("s", "Asia/Tokyo"))})
    table = space.create_table("t", source, key="id")
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as engine:
        engine.sql("SET TimeZone = 'America/New_York'")
        found, expected = (pa.table(engine.from_arrow(one).select("*, sold::DATE"))
                           for one in (table, source))
    assert found.equals(expected) and table.load(found.select(range(6))).unchanged == 2
    space.tag("v1")
    assert pa.table(table.to_dask(tag="v1").compute()).to_pylist() == source.to_pylist()
    table.publish(tmp_path / "older", "delta", tag="v1", columns=["tags"])
    with pytest.raises(ms.Exists, match="local times"):
        table.publish(tmp_path / "older", "delta", tag="v1")
    for written in True, False:
        assert table.publish(tmp_path / "delta", "delta", tag="v1").written == written
    again = space.create_table("again", tmp_path / "delta")
    assert again.columns_kinds == table.columns_kinds and dict(again) == dict(table)


def test_random_tables_are_published_as_their_source_would_be(space, tmp_path):
    sources = {seed: table_of(random.Random(seed)) for seed in SEEDS}
    for seed, source in sources.items():
        space.create_table(f"t{seed}", source, key="id")
    space.tag("v1")
    for seed, source in sources.items():
        space.table(f"t{seed}").publish(tmp_path / str(seed), tag="v1")
        found = pq.read_table(tmp_path / str(seed))
        assert found.to_pylist() == source.to_pylist(), seed
        # pyarrow can neither write nested views nor read missing lists of a fixed size.
        names = [one.name for one in source.schema
                 if not re.search("_view|fixed_size_list", str(one.type))]
        pq.write_table(source.select(names), tmp_path / "source")
        assert found.select(names).schema == pq.read_schema(tmp_path / "source"), seed
        assert space.create_table(f"u{seed}", tmp_path / str(seed)).to_arrow().equals(found), seed


@pytest.mark.parametrize("tool", ["pandas", "polars", "duckdb"])
def test_a_table_takes_its_own_output(space, tool):
    tensor = pa.fixed_shape_tensor(pa.float32(), [2, 2])
    ids = pa.array([uuid.UUID(int=7).bytes, None], pa.uuid())
    source = pa.table({
        "id": [1, 2], "uuid": ids,
        "tensor": tensor.wrap_array(pa.array([[1, 2, 3, 4], None], tensor.storage_type)),
        "times": pa.array([[{"t": 2**60 + 1}], [{}]],
                          pa.list_(pa.struct({"t": pa.timestamp("ns")})))})
    table = space.create_table("t", source, key="id")
    output = (duckdb.from_arrow(table.to_arrow()) if tool == "duckdb" else
              getattr(table, f"to_{tool}")())
    assert table.load(output).unchanged == 2


def test_the_types_of_other_tools_are_accepted(space):
    duckdb, polars = pytest.importorskip("duckdb"), pytest.importorskip("polars")
    table = space.table("duck")
    table.load(duckdb.sql("""
        SELECT 1 AS id, TIMESTAMP '2026-03-02 10:00' - TIMESTAMP '2026-01-01' AS took,
               [INTERVAL 90 SECOND] AS laps, 5::HUGEINT AS total, 'b'::ENUM('a', 'b') AS kind,
               NULL AS nothing, MAP {1: 'x'} AS names, {'a': 1.5} AS point"""), key="id")
    assert table.to_arrow().to_pylist() == [{
        "id": 1, "took": timedelta(days=60, hours=10), "laps": [timedelta(seconds=90)],
        "total": 5, "kind": "b", "nothing": None, "names": [(1, "x")],
        "point": {"a": Decimal("1.5")}}]
    with pytest.raises(ms.WrongType, match='column "took".*months'):
        table.load(duckdb.sql("SELECT 1 AS id, INTERVAL 1 MONTH AS took"))
    frame = polars.DataFrame({"id": [1], "wide": polars.Series([2**100], dtype=polars.Int128)})
    assert space.create_table("polars", frame, key="id")[1] == {"wide": 2**100}
