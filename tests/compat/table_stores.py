#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes stores with tables and checks what is read from them, with whichever release of the Python
package is in PYTHONPATH. The write actions made tests/vectors/tables-*.tar.gz.
usage: table_stores.py ACTION FOLDER, where ACTION names a function in ACTIONS"""

import contextlib
import importlib.util
import pathlib
import sys
import tempfile
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import meshsync as ms

WAIT_S = 120
AT = datetime(2026, 1, 2, 3, 4, 5, 6, UTC)
# Each column is named after its type.
OLD_ROW = {"f4": 0.5, "f8": 0.1, "i1": -128, "i2": -32768, "i4": 2**31 - 1, "i8": -2**63, "u1": 255,
           "u2": 65535, "u4": 2**32 - 1, "bool": True, "time": AT, "str": "ü", "bytes": b"\0\xff"}
NEW_ROW = {**OLD_ROW, "f2": 1.5, "u8": 2**64 - 1, "json": {"a": [1, None]}, "time_ns": AT,
           "date": date(1969, 12, 31), "time_of_day": time(1, 2, 3, 4),
           "duration": timedelta(days=-1, microseconds=1), "duration_ns": timedelta(seconds=2),
           "decimal(38,2)": Decimal("-123456789012345678901234567890.12"), "f4[3]": [1, 2, 3.5],
           "u1[2,2]": [[1, 2], [3, 4]], "list[str]": ["a", None, ""],
           "list[f4[2]]": [[1, 2], [3, 4]]}
ANN, BOB = {"height": 170.0, "weight": 60.0}, {"height": 180.0, "weight": 90.0}
PERSON = {"height": "f8", "weight": "f8"}
SWAPPED = {"weight": "f8", "height": "f8"}
KEY = {"n": "i8", "day": "date", "name": "str"}
KEYS = [(-10, date(2026, 1, 2), "b"), (2, date(1960, 1, 1), ""), (2, date(2026, 1, 2), "a\0"),
        (10, date(2026, 1, 2), "ü")]
FILES = {"lab/t/small": b"one value",
         "lab/t/d/large": b"".join(bytes([number]) * 500_000 for number in range(9))}


def types_of(row):
    return {name: name for name in row}


def plain(value):
    """Convert arrays and numpy's scalars, so that values can be compared."""
    if isinstance(value, dict):
        return {name: plain(item) for name, item in value.items()}
    if isinstance(value, list):
        return [plain(item) for item in value]
    dtype = str(getattr(value, "dtype", ""))
    if dtype.startswith("datetime64") and dtype != "datetime64[D]":
        return value.astype("M8[us]").item().replace(tzinfo=UTC)
    if dtype.startswith("timedelta64"):
        return value.astype("m8[us]").item()
    return value.tolist() if dtype else value


def expect(what, found, wanted):
    if found != wanted:
        raise AssertionError(f"{what}: read {found!r}, expected {wanted!r}")


def readers(snapshot, name, column, folder):
    """Functions that each read one column of all rows in another way, by their names."""
    def table():
        return snapshot[name]

    def of_arrays(arrays):
        return [plain(value) for value in arrays[column]]

    found = {"get": lambda: [plain(table()[key][column]) for key in table()],
             "items": lambda: [plain(row[column]) for _, row in table().items()],
             "columns": lambda: of_arrays(table().columns()),
             "freeze": lambda: of_arrays(snapshot.freeze(name, folder))}
    if importlib.util.find_spec("pandas") and importlib.util.find_spec("pyarrow"):
        found["to_pandas"] = lambda: [plain(value) for value in table().to_pandas()[column]]
    return found


def check_people(snapshot, name, people, may_raise=()):
    """Every reader must give the right heights and weights, or raise one of `may_raise`."""
    with tempfile.TemporaryDirectory() as folder:
        for column in PERSON:
            for how, read in readers(snapshot, name, column, folder).items():
                try:
                    found = read()
                except may_raise:
                    continue
                expect(f"{how} of {name}.{column}", found, [one[column] for one in people])


def sync(here, there):
    there.wait(here.version, timeout=WAIT_S)
    here.wait(there.version, timeout=WAIT_S)


def write_0_2(folder):
    with tempfile.TemporaryDirectory() as other:
        with ms.open(folder, listen="127.0.0.1:0") as one, ms.open(other) as two:
            sync(one.space("lab"), two.join(one.space("lab").invite(), wait=WAIT_S))
        for path, schema, key, row in ((folder, PERSON, "ann", ANN), (other, SWAPPED, "bob", BOB)):
            with ms.open(path, network=False) as node:
                for name in ("swapped", "swapped cells"):
                    node.space("lab").table(name, schema, by_column="cells" in name)[key] = row
                node.space("lab").table("agreed", PERSON)[key] = row
        with ms.open(folder, listen="127.0.0.1:0") as one:
            with ms.open(other, peers=one.addresses) as two:
                sync(one.space("lab"), two.space("lab"))
    with ms.open(folder, network=False) as node:
        for space in (node.space("lab"), node.space("compacted")):
            for name in ("types", "cells"):
                space.table(name, types_of(OLD_ROW), by_column=name == "cells").update(
                    {"all": OLD_ROW, "one": {"i1": 0}})
            space.table("grown", {"height": "f8"}).update({"ann": {"height": 1}, "bob": {}})
            space.table("grown")["ann"] = {"height": 170}
            if space.name == "lab":
                space.tag("narrow")
            space.table("grown", PERSON)["bob"] = BOB
            space.table("values").update({"list": [1, 2], "dict": {"a": 1}, "file": b"data"})
            undone = space.table("undone", PERSON)
            schema_commit = space.version
            undone["ann"] = ANN
            space.undo(commit=schema_commit)
            space.table("redone", PERSON)["ann"] = ANN
            space.undo(commit=next(space.table("meshsync.schemas").history("redone")).version)
            space.table("redone", SWAPPED)["bob"] = BOB
        node.space("lab").tag("wide")
        assert node.space("compacted").compact(keep=timedelta(0)).changes > 0


def check_0_2(folder):
    with ms.open(folder, network=False) as node:
        lab, compacted = node.space("lab"), node.space("compacted")
        digests = lab.digest, compacted.digest
        for snapshot in (lab.snapshot(), lab.at("wide"), compacted.snapshot()):
            for name in ("types", "cells"):
                expect(name, plain(dict(snapshot[name])),
                       {"all": OLD_ROW, "one": {**dict.fromkeys(OLD_ROW), "i1": 0}})
                expect(name, dict(snapshot[name].columns_kinds), types_of(OLD_ROW))
            expect("grown", dict(snapshot["grown"]), {"ann": {**ANN, "weight": None}, "bob": BOB})
            expect("values", dict(snapshot["values"]),
                   {"list": [1, 2], "dict": {"a": 1}, "file": b"data"})
            check_people(snapshot, "redone", [ANN, BOB], ms.Error)
            if snapshot.space is lab:
                check_people(snapshot, "undone", [ANN])
                check_people(snapshot, "agreed", [ANN, BOB])
                check_people(snapshot, "swapped cells", [ANN, BOB])
                check_people(snapshot, "swapped", [ANN, BOB])
            else:  # Compaction removed every trace of the schema, so the cells have no names.
                expect("undone", snapshot["undone"]["ann"], list(ANN.values()))
        expect("grown at a tag", dict(lab.at("narrow")["grown"]),
               {"ann": {"height": 170}, "bob": {"height": None}})
        expect("digests after reading", (lab.digest, compacted.digest), digests)
        lab.table("agreed", SWAPPED)["cy"] = BOB
        check_people(lab.snapshot(), "agreed", [ANN, BOB, BOB])


def write_0_3(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for suffix, by_column in (("", False), (" by column", True)):
            space.table(f"types{suffix}", types_of(NEW_ROW), by_column=by_column).update(
                {"all": NEW_ROW, "one": {"i1": 0}})
            space.table(f"keys{suffix}", PERSON, key=KEY, by_column=by_column).update(
                dict.fromkeys(reversed(KEYS), ANN))
            for name in (f"people{suffix}", f"shared{suffix}"):
                space.table(name, PERSON, by_column=by_column)["ann"] = ANN
                space.table(name, SWAPPED)["bob"] = BOB
        space.tag("before")
        space.table("people", {"age": "u1"})["ann"] = {**ANN, "age": 30}


def check_0_3(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for snapshot in (space.snapshot(), space.at("before")):
            for suffix in ("", " by column"):
                types, keys = snapshot[f"types{suffix}"], snapshot[f"keys{suffix}"]
                expect(types.name, dict(types.columns_kinds), types_of(NEW_ROW))
                expect(types.name, plain(dict(types)),
                       {"all": NEW_ROW, "one": {**dict.fromkeys(NEW_ROW), "i1": 0}})
                expect(keys.name, dict(keys.key_kinds), KEY)
                expect(keys.name, list(keys.items()), [(key, ANN) for key in KEYS])
                check_people(snapshot, f"people{suffix}", [ANN, BOB])
        expect("an added column", space.table("people")["ann"], {**ANN, "age": 30})
        expect("at the tag", space.at("before")["people"]["ann"], ANN)


def write_files_0_3(folder):
    from meshsync.fs import MeshFileSystem
    with ms.open(folder, network=False):
        files = MeshFileSystem(folder, network=False)
        files.mkdir("lab")
        files.pipe(FILES)


def check_files_0_3(folder):
    from meshsync.fs import MeshFileSystem
    with ms.open(folder, network=False) as node:
        files = MeshFileSystem(folder, network=False)
        expect("files", files.find("lab"), sorted(FILES))
        expect("equal contents", files.cat(list(FILES)) == FILES, True)
        expect("erased values", files.erase("lab/t/d/large").values, 6)
        expect("keys", list(node.space("lab").table("t")), ["small"])


def write_altered_0_3(folder):
    """Write widened, tentative and undone columns, and a trimmed record that lists its offsets."""
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        table = space.table("t")
        table.load([{"id": "a", "wide": 1, "tentative": []}], key="id")
        space.undo(load=table.load([{"id": "b", "undone": "x"}], key="id", add_columns=True))
        space.table("t", {"wide": "f8"}, widen=True)
        for count, times in ((1300, 80), (700, 1)):
            space.table("texts").load(
                [{"id": at, "text": f"{at:04}" * times} for at in range(count)], key="id")
        space.compact()
    ms.shrink(folder)


def check_altered_0_3(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        table = space.table("t")
        table.load([{"id": "b", "wide": 2.5, "tentative": [1], "undone": 7}], key="id")
        expect("types", dict(table.columns_kinds),
               {"wide": "f8", "tentative": "list[i8]", "undone": "i8"})
        expect("the first row", table["a"], {"wide": 1.0, "tentative": [], "undone": None})
        expect("texts", dict(space.table("texts")),
               {str(at): {"text": f"{at:04}" * (1 if at < 700 else 80)} for at in range(1300)})


def bulk_row(key):
    return {"text": "new" if key < 1400 else "old" * (100 if key % 8 else 9)}


def write_bulk_0_4(folder):
    """Write short and long rows in large commits, one of which is then trimmed."""
    with ms.open(folder, network=False) as node:
        table = node.space("lab").table("t")
        table.load([{"id": at, **bulk_row(at + 1400)} for at in range(2100)], key="id")
        table.load([{"id": at, **bulk_row(at)} for at in range(1400)], key="id")
        node.space("lab").compact()
    ms.shrink(folder)


def check_bulk_0_4(folder):
    with ms.open(folder, read_only=True) as node:  # A writer would repair the state.
        expect("rows", dict(node.space("lab").table("t")),
               {str(at): bulk_row(at) for at in range(2100)})


LOCAL = AT.replace(tzinfo=None)
FLAT_ROW = {"label": "cat", "at": AT.replace(microsecond=0)}
NESTED_ROW = {"messages": [{"role": "user", "image": b"\0\xff"}, None], "scores": {7: 0.5},
              "sent": LOCAL, "deep": [[[["a"]]]]}


def exact_sources():
    import pyarrow as pa
    labels = pa.DictionaryArray.from_arrays(pa.array([1], pa.int8()), ["dog", "cat"])
    flat = pa.table({"label": labels, "id": pa.array([1], pa.int16()),
                     "at": pa.array([FLAT_ROW["at"]], pa.timestamp("s", "Europe/Paris"))},
                    metadata={"source": "camera"})
    message = pa.struct([pa.field("role", pa.string(), False), ("image", pa.binary())])
    nested = pa.Table.from_pylist([{"id": 1, **NESTED_ROW}], pa.schema({
        "id": pa.int64(), "messages": pa.list_(message), "scores": pa.map_(pa.int8(), pa.float32()),
        "sent": pa.timestamp("us"), "deep": pa.list_(pa.list_(pa.list_(pa.list_(pa.string()))))}))
    return {"flat": flat, "nested": nested, "nested by column": nested}


def named_rows():
    import pyarrow as pa
    codes = pa.array([1, 0], pa.int8())
    return pa.table({"id": [1, 2],
                     "name": pa.DictionaryArray.from_arrays(codes, ["kept name", "erased name"]),
                     "rank": pa.DictionaryArray.from_arrays(codes, [*"cba"], ordered=True)})


def write_exact_0_5(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for name, source in exact_sources().items():
            space.create_table(name, source, key="id", by_column="column" in name)
        space.create_table("names", named_rows(), key="id")[3] = {"name": "undone name"}


def check_exact_0_5(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for name in ("flat", "nested", "nested by column"):
            expect(name, dict(space.table(name)), {1: FLAT_ROW if name == "flat" else NESTED_ROW})
            if importlib.util.find_spec("pyarrow"):
                found = space.table(name).to_arrow()
                expect(found, found.equals(exact_sources()[name], check_metadata=True), True)
        if importlib.util.find_spec("pyarrow"):
            found = space.table("names").to_arrow()
            expect("categories", [found[name].chunk(0).dictionary.to_pylist()
                                  for name in ("name", "rank")],
                   [["kept name", "erased name", "undone name"], [*"cba"]])


def erase_before_0_5(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        space.undo(commit=next(space.table("names").history(3)).version)
        space.erase("names", 1, 3)


def finish_erasure(folder):
    """The earlier release has erased rows, but knew nothing of their categories."""
    with ms.open(folder, network=False) as node:
        node.space("lab").erase()
    ms.shrink(folder)
    stored = b"".join(one.read_bytes() for one in pathlib.Path(folder).rglob("*") if one.is_file())
    expect("names", [name for name in (b"kept name", b"erased name", b"undone name")
                     if name in stored], [b"kept name"])


def use_exact_before_0_5(folder):
    """Flat tables work. Any use of the others fails, and with a key it names the remedy."""
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        expect("flat", dict(space.table("flat")), {1: FLAT_ROW})
        space.table("flat")[2] = {"label": "bird", "at": AT}
        table = space.table("nested")
        for use, arguments in ((table.get, [1]), (table.update, [{1: {}}]), (table.columns, []),
                               (lambda: list(table.items()), []),
                               (lambda: space.table("nested by column").columns(), [])):
            try:
                found = use(*arguments)
            except (ms.Error, TypeError, ValueError) as error:
                expect(error, not arguments or "upgrade to meshsync 0.5" in str(error), True)
            else:
                raise AssertionError(f"{use} returned {found!r}")
        (cells,) = space.maps("nested by column").values()
        expect("as a map", {type(cell).__name__ for cell in cells.values()}, {"Extension"})


def check_exact_mixed(folder):
    """The earlier release has written a time that the column's Arrow type cannot hold."""
    with ms.open(folder, network=False) as node:
        table = node.space("lab").table("flat")
        expect("the new row", table[2], {"label": "bird", "at": AT})
        if importlib.util.find_spec("pyarrow"):
            expect("in Arrow", table.to_arrow().to_pylist()[1], {"id": 2, **table[2]})


# The declared key of each table, a row that gets a struct, and one that does not.
EXTENDED = {"typed": ({"id": "i8"}, 1, 2), "plain": (None, "a", "b")}


def write_unextended(folder):
    with ms.open(folder, network=False) as node:
        for name, (key, *rows) in EXTENDED.items():
            node.space("lab").table(name, {"n": "i8"}, key=key).update({k: {"n": 0} for k in rows})


def extend(folder):
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for name, (_, first, _) in EXTENDED.items():
            space.table(name, {"n": "i8", "s": "struct[x:i8]"})[first] = {"n": 1, "s": {"x": 7}}
        space.create_bundle(f"{folder}/../extended.bundle")


def use_extended_before_0_5(folder):
    """No handle replaces a row with a struct, even one that was opened before the column came."""
    refusals = (ms.Error, TypeError, ValueError)
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        early = {name: [space.table(name), space.table(name, key=key),
                        space.table(name, {"n": "i8"}, key=key)]
                 for name, (key, _, _) in EXTENDED.items()}
        node.apply_bundle(f"{folder}/../extended.bundle")
        for name, (key, first, second) in EXTENDED.items():
            for at, table in enumerate([space.table(name), space.table(name, {"n": "i8"}, key=key),
                                        *early[name]]):
                try:
                    table[first] = {"n": 2}
                except refusals as error:
                    expect(error, at > 0 or "upgrade to meshsync 0.5" in str(error), True)
                else:
                    raise AssertionError(f"handle {at} replaced a row of {name}")
                with contextlib.suppress(*refusals):  # If this works, the row must stay readable.
                    table[second] = {"n": 0}


def check_extended(folder):
    with ms.open(folder, network=False) as node:
        for name, (_, first, second) in EXTENDED.items():
            expect(name, dict(node.space("lab").table(name)),
                   {first: {"n": 1, "s": {"x": 7}}, second: {"n": 0, "s": None}})


def read_as_0_2(folder):
    """Read a replica of write_0_3(). Rows must be right or raise, with any schema or none."""
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for schemas in (False, True):
            for suffix, by_column in (("", False), (" by column", True)):
                if schemas:
                    # Release 0.2 refuses a schema for existing maps, but one can arrive by sync.
                    for name, schema in (("shared", SWAPPED), ("keys", PERSON),
                                         ("types", types_of(OLD_ROW))):
                        space.table("meshsync.schemas")[name + suffix] = {
                            "columns": [list(column) for column in schema.items()]}
                with space.snapshot() as now:
                    errors = (ms.Error, TypeError, ValueError, KeyError, OverflowError,
                              AttributeError)  # Maps have no columns().
                    check_people(now, f"shared{suffix}", [ANN, BOB], errors)
                    check_people(now, f"keys{suffix}", [ANN] * len(KEYS), errors)
                    check_types_as_0_2(now, f"types{suffix}", errors, by_column and not schemas)
        for name in ("shared", "shared by column"):
            space.table(name)["cy"] = ANN


def check_mixed(folder):
    """Read the tables to which read_as_0_2() has added a row, with a schema in another order."""
    with ms.open(folder, network=False) as node:
        for name in ("shared", "shared by column"):
            check_people(node.space("lab").snapshot(), name, [ANN, BOB, ANN])


def check_types_as_0_2(snapshot, name, errors, as_map):
    with tempfile.TemporaryDirectory() as folder:
        for column, wanted in OLD_ROW.items():
            ways = readers(snapshot, name, column, folder)
            ways["one key"] = lambda column=column: [snapshot[name]["all"][column]]
            for how, read in ways.items():
                try:
                    found = read()[0]
                except errors:
                    continue
                # A map shows a value of an unknown type as an opaque object.
                if not (as_map and type(found).__module__.startswith("meshsync")):
                    expect(f"{how} of {name}.{column}", found, wanted)


ACTIONS = {action.__name__: action for action in (
    write_0_2, check_0_2, write_0_3, check_0_3, write_files_0_3, check_files_0_3, read_as_0_2,
    check_mixed, write_altered_0_3, check_altered_0_3, write_bulk_0_4, check_bulk_0_4,
    write_exact_0_5, check_exact_0_5, use_exact_before_0_5, check_exact_mixed, write_unextended,
    extend, use_extended_before_0_5, check_extended, erase_before_0_5, finish_erasure)}

if __name__ == "__main__":
    ACTIONS[sys.argv[1]](sys.argv[2])
