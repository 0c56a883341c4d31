# SPDX-License-Identifier: Apache-2.0
"""The online store answers like Feast's own SQLite store, and Feast's commands run on it."""

import itertools
import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import time
import urllib.request
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta, timezone

import pytest

import meshsync as ms

os.environ.update(FEAST_USAGE="False", DO_NOT_TRACK="1")
feast = pytest.importorskip("feast")
pd = pytest.importorskip("pandas")

from feast.infra.key_encoding_utils import serialize_entity_key  # noqa: E402
from feast.protos.feast.types.EntityKey_pb2 import EntityKey  # noqa: E402
from feast.protos.feast.types.Value_pb2 import Value  # noqa: E402

DAY = datetime(2026, 1, 2, tzinfo=UTC)
HOUR = timedelta(hours=1)
ENTITY = feast.Entity(name="url", join_keys=["url"], value_type=feast.ValueType.STRING)


def view(name, *features):
    return feast.FeatureView(
        name=name, entities=[ENTITY], source=feast.FileSource(
            name="s", path="none.parquet", timestamp_field="at"),
        schema=[feast.Field(name="url", dtype=feast.types.String),
                *(feast.Field(name=one, dtype=feast.types.Int64) for one in features or "a")])


def key(text):
    return EntityKey(join_keys=["url"], entity_values=[Value(string_val=text)])


class Store:
    """Calls the online store of a feature repository directly."""

    def __init__(self, folder, online, **registry):
        folder.mkdir()
        self.feast = feast.FeatureStore(config=feast.RepoConfig(
            project="shop", provider="local", repo_path=folder, online_store=online,
            registry={"path": str(folder / "registry.db"), **registry},
            entity_key_serialization_version=3))
        self.online = self.feast._get_provider().online_store

    def update(self, keep=(), delete=()):
        self.online.update(self.feast.config, delete, keep, [], [], False)

    def write(self, table, *rows):
        done = []
        self.online.online_write_batch(self.feast.config, table, [
            (key(name), {feature: Value(int64_val=value) if isinstance(value, int) else value
                         for feature, value in features.items()}, event, created)
            for name, features, event, created in rows], done.append)
        assert sum(done) == len(rows)

    def read(self, table, *names):
        return self.online.online_read(self.feast.config, table, list(map(key, names)))

    def number(self, table, name="k"):
        return self.read(table, name)[0][1]["a"].int64_val


def both(tmp_path, node, **registry):
    return (Store(tmp_path / "ours", {"type": "meshsync.feast.MeshOnlineStore", "node": node.path,
                                      "space": "lab", "network": False}, **registry),
            Store(tmp_path / "theirs", {"type": "sqlite"}, **registry))


def every_type():
    """One value for each member of Feast's Value message, and the missing value."""
    def example(field):
        return {field.TYPE_STRING: "ü\0", field.TYPE_BYTES: b"\xff\0", field.TYPE_BOOL: True,
                field.TYPE_ENUM: 0}.get(field.type, -7)

    values = {"missing": Value()}
    for field in Value.DESCRIPTOR.fields:
        value = values[field.name] = Value()
        if field.message_type is None:
            setattr(value, field.name, example(field))
            continue
        getattr(value, field.name).SetInParent()
        items = field.message_type.fields_by_name.get("val")
        if items is not None and items.message_type is None:
            getattr(value, field.name).val.append(example(items))
    return values


def test_each_feature_keeps_its_newest_value_in_any_order(tmp_path, node):
    store, table = both(tmp_path, node)[0], view("v", "a", "b")
    writes = [({"a": 1, "b": 1}, DAY, None), ({"a": 2}, DAY + HOUR, DAY),
              ({"a": 3}, DAY + HOUR, DAY + HOUR), ({"b": 4}, DAY + 2 * HOUR, None)]
    for number, order in enumerate(itertools.permutations(writes)):
        store.write(table, *((f"batch{number}", *write) for write in order))
        for write in order:
            store.write(table, (f"single{number}", *write))
        assert store.read(table, f"batch{number}", f"single{number}") == 2 * [
            (DAY + 2 * HOUR, {"a": Value(int64_val=3), "b": Value(int64_val=4)})]


def test_answers_equal_those_of_sqlite(tmp_path, node):
    views = [view(name) for name in ("v", "v" * 59, "v" * 60, "v" * 300, "v" * 300 + "w", "é" * 40)]
    names = ["", "k", "\0" * 300, *("u" * size for size in range(425, 465)), "u" * 70000,
             "u" * 70000 + "v"]
    answers = []
    for store in both(tmp_path, node):
        store.update(keep=views)
        found = [store.read(views[0], "k"), store.read(views[0])]
        for number, table in enumerate(views):
            store.write(table, *((name, {"a": number, "b": at}, DAY, None)
                                 for at, name in enumerate(names)))
        store.write(views[0], ("types", every_type(), DAY.replace(tzinfo=None), DAY),
                    ("k", {"a": 7, "b": 8}, (DAY + HOUR).astimezone(timezone(HOUR)), None),
                    ("twice", {"a": 1, "b": 1}, DAY, None), ("twice", {"a": 2}, DAY, None),
                    ("old", {"a": 1}, datetime(1960, 1, 1), None), ("empty", {}, DAY, None))
        found += [store.read(table, *names, "types", "twice", "old", "empty", "k", "x" * 500)
                  for table in views]
        store.update(delete=views[3:4])
        store.update(keep=views)
        answers.append(found + [store.read(table, "k") for table in views])
        store.online.teardown(store.feast.config, views, [])
    for ours, theirs in zip(*answers, strict=True):
        for one, other in zip(ours, theirs, strict=True):
            assert one == other
    space = node.space("lab")
    assert [len(space.table(name)) for name in space.tables()] == [0] * len(views)


def test_versions_of_a_view_equal_those_of_sqlite(tmp_path, node):
    answers = []
    for store in both(tmp_path, node, enable_online_feature_view_versioning=True):
        found = []
        for number, table in enumerate((view("v", "a"), view("v", "a", "b"))):
            store.feast.apply([ENTITY, table])
            found.append(store.feast.get_online_features(["v:a"], [{"url": "k"}]).to_dict())
            store.feast.write_to_online_store("v", pd.DataFrame(
                {"url": ["k"], "a": [number], "b": [5], "at": [DAY]}))
        answers.append(found + [store.feast.get_online_features([name], [{"url": "k"}]).to_dict()
                                for name in ("v:a", "v@v0:a", "v@v1:a")])
        store.feast.teardown()
    assert answers[0] == answers[1] and [one["a"] for one in answers[0][2:]] == [[1], [0], [1]]
    space = node.space("lab")
    assert [len(space.table(name)) for name in space.tables()] == [0, 0]


def test_the_creation_time_breaks_ties(tmp_path, node):
    store, table = both(tmp_path, node)[0], view("v")
    assert store.read(table, "k") == [(None, None)] and node.spaces() == []
    store.write(table, ("k", {"a": 2}, DAY, DAY + HOUR), ("k", {"a": 1}, DAY, DAY))
    store.write(table, ("k", {"a": 0}, DAY, DAY), ("k", {"a": 0}, DAY - HOUR, DAY + 9 * HOUR))
    assert store.number(table) == 2
    store.write(table, ("k", {"a": 3}, pd.Timestamp(DAY) + pd.Timedelta(1, "ns"), pd.NaT))
    assert store.number(table) == 3


def test_rows_of_release_0_2_are_read_and_updated(tmp_path, space):
    store, table = both(tmp_path, space.node)[0], view("v" * 59)
    longest = next(name for name in ("u" * size for size in range(478, 0, -1)) if len(
        (data := serialize_entity_key(key(name), 3)) + bytes(data.count(0))) <= 478)
    rows = space.table("shop." + table.name, merge="max")
    stored = serialize_entity_key(key(longest), 3)
    rows[stored] = (struct.pack(">Q", 2**63 + int(DAY.timestamp()) * 10**6)
                    + ms._core.pack({"a": Value(int64_val=5).SerializeToString()}))
    store.write(table, (longest, {"b": 6}, DAY, DAY))
    assert store.read(table, longest) == [(DAY, {"a": Value(int64_val=5), "b": Value(int64_val=6)})]
    for value in ms._core.unpack(rows[stored][8:]).values():  # As release 0.2 reads a row.
        Value().ParseFromString(value)


REPOSITORY = """
from feast import Entity, FeatureView, Field, FileSource, ValueType, types
url = Entity(name="url", join_keys=["url"], value_type=ValueType.STRING)
pages = FeatureView(name="pages", entities=[url], schema=[Field(name="a", dtype=types.Int64)],
                    source=FileSource(path="rows.parquet", timestamp_field="at"))
"""
FEAST = [sys.executable, "-c", "from feast.cli.cli import cli; cli()"]


def until(condition, process):
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline and process.poll() is None
        time.sleep(0.1)


def stop(process):
    process.send_signal(signal.SIGTERM)
    process.wait(120)


@pytest.mark.parametrize("daemon", [False, True], ids=["alone", "beside meshnode"])
def test_the_commands_of_feast(tmp_path, daemon):
    (tmp_path / "features.py").write_text(REPOSITORY)
    (tmp_path / "feature_store.yaml").write_text(json.dumps({
        "project": "shop", "provider": "local", "registry": "registry.db",
        "entity_key_serialization_version": 3,
        "online_store": {"type": "meshsync.feast.MeshOnlineStore", "node": "node"}}))
    pd.DataFrame({"url": ["k"], "a": [1], "at": [DAY]}).to_parquet(tmp_path / "rows.parquet")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    client = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def post(route, **body):
        with client.open(urllib.request.Request(
                f"http://127.0.0.1:{port}/{route}", json.dumps(body).encode(),
                {"Content-Type": "application/json"}), timeout=120) as response:
            return json.load(response)

    def served():
        found = post("get-online-features", features=["pages:a"], entities={"url": ["k"]})
        return found["results"][1]["values"][0]

    with ExitStack() as stack:
        log = stack.enter_context(open(tmp_path / "log", "w"))
        stack.callback(lambda: print((tmp_path / "log").read_text()))

        def start(*argv):
            process = subprocess.Popen(argv, cwd=tmp_path, stdout=log, stderr=log)
            stack.callback(stop, process)
            return process

        if daemon:
            ms.open(tmp_path / "node", network=False).close()
            owner = start(shutil.which("meshnode"), "-d", "node", "run", "--listen", "127.0.0.1:0")
            until((tmp_path / "node" / "commit.address").exists, owner)
        assert start(*FEAST, "apply").wait(300) == 0
        server = start(*FEAST, "serve", "--workers", "2", "--port", str(port))
        until(lambda: (tmp_path / "log").read_text().count("startup complete") >= 2, server)
        assert served() is None
        assert start(*FEAST, "materialize", "2026-01-01", "2026-01-03").wait(300) == 0
        assert served() == 1
        for number in range(2, 12):
            post("write-to-online-store", feature_view_name="pages",
                 df={"url": ["k"], "a": [number], "at": [(DAY + number * HOUR).isoformat()]})
            assert served() == number


def test_the_folder_may_start_with_a_tilde(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "home").mkdir()
    feast.FeatureStore(config=feast.RepoConfig(
        project="shop", provider="local", registry=str(tmp_path / "registry.db"), repo_path=".",
        entity_key_serialization_version=3,
        online_store={"type": "meshsync.feast.MeshOnlineStore", "node": "~/node",
                      "network": False})).apply([])
    assert (tmp_path / "home" / "node" / "data.mdb").exists() and not (tmp_path / "~").exists()
    ms.open("~/node", network=False).close()
