# SPDX-License-Identifier: Apache-2.0
"""Runs bindings/vectors.json, the conformance cases that all language bindings share."""

import json
import os
import shutil
import subprocess
from datetime import datetime

import pytest

import meshsync as ms
from meshsync import _core

FILE = os.path.join(os.path.dirname(__file__), "..", "..", "vectors.json")
with open(FILE, encoding="utf-8") as file:
    VECTORS = json.load(file)


def part_of(part):
    """A key or key part. Bytes that are not UTF-8 are read back as surrogates."""
    if isinstance(part, str):
        return part
    data = bytes(part["zeros"]) if "zeros" in part else bytes.fromhex(part["bytes"])
    return data.decode("utf-8", "surrogateescape")


def value_of(typed):
    """Convert {type: content} to a Python value."""
    (kind, content), = typed.items()
    if kind == "array":
        np = pytest.importorskip("numpy")
        return np.frombuffer(bytes.fromhex(content["bytes"]), content["kind"]).reshape(
            content["shape"])
    return {"nil": lambda: None, "bool": lambda: content, "int": lambda: int(content),
            "float": lambda: float(content), "string": lambda: content,
            "bytes": lambda: bytes.fromhex(content), "zeros": lambda: bytes(content),
            "msgpack": lambda: _core.unpack(bytes.fromhex(content)),
            "list": lambda: [value_of(one) for one in content],
            "map": lambda: {key: value_of(one) for key, one in content},
            "time": lambda: datetime.fromisoformat(content)}[kind]()


def write(tables, op):
    name, *path = op["at"]
    table, path, what = tables[name], [part_of(part) for part in path], op["do"]
    if isinstance(table, ms.Maps) and len(path) > 1:
        table = ms.Fields(table, tuple(path[:-1]))  # Its first field creates it.
    if what == "put" and isinstance(table, (ms.Table, ms.Counters)):
        key = path[0] if len(path) == 1 else tuple(path)
        put = table.put if isinstance(table, ms.Table) else table._put
        put(key, value_of(op["value"]), **({"if_absent": True} if "if" in op else {}))
    elif what == "put":
        table[path[-1]] = value_of(op["value"])
    elif what == "delete":
        del table[path[-1]]
    elif what == "add":
        table.add(path[0], int(op["number"]))
    else:
        element = part_of(op["element"]).encode("utf-8", "surrogateescape")
        (table[path[0]].add if what == "set_add" else table[path[0]].discard)(element)


def leaves(table, path=()):
    """The whole content, in the form of a scenario's expected state."""
    if isinstance(table, ms.Elements):
        return [((*path, one), None) for one in table]
    if not isinstance(table, (ms.Table, ms.Counters, ms.Sets, ms.Maps, ms.Fields)):
        return [(path, table)]
    return [leaf for key, value in table.items() for leaf in leaves(value, (*path, key))]


@pytest.mark.parametrize("story", VECTORS["stories"], ids=lambda story: story["name"])
def test_story(space, story):
    make = {"register": space.table, "counter": space.counters, "set": space.sets,
            "map": space.maps}
    tables = {name: make[kind](name) for name, kind in VECTORS["collections"].items()}
    for step in story["steps"]:
        ended = "MESHSYNC_OK"
        try:
            with space.txn():
                for op in step["txn"]:
                    write(tables, op)
        except ms.Error as error:
            ended = error.name
        assert ended == step.get("error", "MESHSYNC_OK")
    for name, table in tables.items():
        wanted = [(tuple(map(part_of, leaf["at"])),
                   value_of(leaf["value"]) if "value" in leaf else None)
                  for leaf in story["state"].get(name, ())]
        assert repr(leaves(table)) == repr(wanted)
    for scan in story.get("scans", ()):
        part = {"prefix": scan.get("prefix"), "start": scan.get("from"), "stop": scan.get("until"),
                "reverse": "descending" in scan, "limit": scan.get("limit") or None}
        assert list(tables[scan["in"]].keys(**part)) == list(map(part_of, scan["keys"]))


@pytest.mark.parametrize("vector", VECTORS["packed"], ids=lambda vector: vector["msgpack"][:20])
def test_packed(vector):
    value, data = value_of(vector["value"]), bytes.fromhex(vector["msgpack"])
    assert _core.pack(value) == data
    assert _core.pack(_core.unpack(data)) == data


def row_of(vector):
    """The cells of a row as they are read. Its floats are in columns of type f4."""
    return [pytest.approx(value_of(one), rel=1e-6) if "float" in one else value_of(one)
            for one in vector["row"]]


@pytest.mark.parametrize("vector", VECTORS["rows"], ids=("full", "empty"))
def test_rows(space, vector):
    """A row has the same encoding, whichever language writes it."""
    if shutil.which("meshnode") is None:
        pytest.skip("meshnode is not in PATH")
    rows = space.table("rows", dict(vector["columns"]))
    subprocess.run(["meshnode", "-d", space.node.path, "put", "lab", "rows", "a", "--msgpack",
                    "--file", "-"], input=bytes.fromhex(vector["msgpack"]), check=True, timeout=60)
    assert list(rows["a"].values()) == row_of(vector)
    before = space.version
    rows["a"] = tuple(map(value_of, vector["row"]))
    assert space.version != before and not list(space.diff(before)), "the bytes are the same"


@pytest.mark.parametrize("vector", VECTORS["rows"], ids=("full", "empty"))
def test_rows_of_release_0_2(space, vector):
    """Release 0.2 stored a row as an array, and the schema as a value of a reserved table."""
    space.table("rows")
    space.table("meshsync.schemas")["rows"] = {"columns": vector["columns"]}
    _core.Table(space, "rows", None, None, None)["a"] = _core.unpack(bytes.fromhex(vector["0.2"]))
    assert space.table("rows")["a"] == dict(zip(dict(vector["columns"]), row_of(vector)))
