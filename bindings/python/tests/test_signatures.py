# SPDX-License-Identifier: Apache-2.0
"""Every parameter of every public function refuses nonsense, and a refused call changes nothing.

The functions and their parameters are read from the package. A new one fails the tests until CALLS
has a valid value for it; the invalid values follow from its annotation."""

import importlib.util
import inspect
import math
import os
import re
import subprocess
import warnings
from collections.abc import Generator, MappingView
from datetime import UTC, datetime, timedelta
from functools import cached_property

import pytest

import meshsync as ms

pytestmark = pytest.mark.optional  # The optional packages add functions.

HOUR = timedelta(hours=1)
OTHER = "ab" * 32
RANGE = {"prefix": "", "start": "a", "stop": "z", "limit": 5}
SELECT = {"path": "d", "include": ["*"], "exclude": "b"}
WAIT = {"timeout": 20, "progress": False}
REMOTE = {"peers": [], "storage": None, "offline": False, "timeout": 20}
NO_SECRET = {"secret": None, "secret_file": None, "secret_command": None}
REASON = {"why": "w", "job": "j", "run": "r", "inputs": ["i"], "notes": {"n": "v"}}
# Classes that programs construct. The package constructs all others.
CONSTRUCTED = ("Frozen", "Batches", "MeshFileSystem", "TorchFiles")
# Parameters for which every object is valid, or which the function only returns.
ANYTHING = {"Sets.get": "default", "Maps.get": "default", "Batches": "seed",
            "Lists.get": "default", "Lists.pop": "default", "Texts.get": "default",
            "Batches.set_epoch": "epoch"}


class World:
    """A node with one object of each public class, named after the class."""

    def __init__(self, folder):
        self.folder = folder
        self.Node = ms.open(folder / "node", listen="127.0.0.1:0")
        self.Space, self.key = self.Node.create_administered("lab", compactable=True)
        self.Table = self.Space.table("t", {"n": int, "s": str})
        self.version = self.Table.put("k", {"n": 1, "s": "x"})
        self.Table["gaps"] = {}
        self.Space.tag("v1")

    @cached_property
    def storage(self):
        self.Node.meter("notes")  # No visit in the background changes the state.
        self.Space.add_storage(self.folder / "disk")
        return self.folder / "disk"

    Columns = cached_property(lambda self: self.Table.columns())
    Counters = cached_property(lambda self: self.Space.counters("hits"))
    Sets = cached_property(lambda self: self.Space.sets("sets"))
    Maps = cached_property(lambda self: self.Space.maps("maps"))
    Lists = cached_property(lambda self: self.Space.lists("lists"))
    List = cached_property(lambda self: self.Lists.setdefault("k", [2, 1]))
    Texts = cached_property(lambda self: self.Space.texts("texts"))
    Elements = cached_property(lambda self: self.Sets["k"])
    Snapshot = cached_property(lambda self: self.Space.snapshot())
    Profile = cached_property(lambda self: self.Space.profile("t"))
    ColumnProfile = cached_property(lambda self: self.Profile["n"])
    Frozen = cached_property(lambda self: self.Snapshot.freeze("t"))
    Watch = cached_property(lambda self: self.Table.watch(since=""))

    @cached_property
    def vectors(self):
        self.Space.table("t", {"v": "list[f4]"})
        return "v"

    @cached_property
    def branch(self):
        self.Space.branch("t", "b")
        return "b"

    @cached_property
    def alias(self):
        self.Space.tag("stable")
        self.Space.alias("prod", "stable")
        return "prod"

    @cached_property
    def task_settings(self):
        self.Space.grant(OTHER, "writer")
        self.Node.set_budget("b", epsilon=1, delta=1e-6)
        return dict(name="t", size=1, clip=1.0, rounds=1, contributors=[self.Node.id, OTHER],
                    aggregators=[self.Node.id], minimum=2, wait=1, epsilon=1.0, delta=1e-6)

    @cached_property
    def Task(self):
        pytest.importorskip("numpy")
        task = self.Space.task(self.Space.create_task(**self.task_settings).id, budget="b")
        task.aggregate(once=True)
        return task

    TaskStep = cached_property(lambda self: next(iter(self.Task)))

    @cached_property
    def TextConflict(self):
        return ms.TextConflict(self.Texts, (b"k", "", None, [], [], False))

    @cached_property
    def Contested(self):
        return ms.Contested(self.Space, "t", "k", [], self.Table.entry("k").seen)

    @cached_property
    def Fields(self):
        self.Maps["k"] = {"f": 1}
        return self.Maps["k"]

    @cached_property
    def Batches(self):
        return importlib.import_module("meshsync.torch").Batches(self.Frozen, 1, mask=True)

    @cached_property
    def MeshFileSystem(self):
        files = importlib.import_module("meshsync.fs").MeshFileSystem(self.Node.path)
        files.pipe_file("lab/files/a", b"data")
        return files

    Contents = cached_property(lambda self: self.Space.contents)
    FileSampler = cached_property(lambda self: self.TorchFiles.batch_sampler(1))
    content = cached_property(lambda self: self.Files.info("d/a").content)

    @cached_property
    def Files(self):
        files = self.Space.files("files")
        files.write("d/a", bytes(200))
        files.pin("pin")
        return files

    @cached_property
    def TorchFiles(self):
        return importlib.import_module("meshsync.torch").Files(self.Files)

    @cached_property
    def Folder(self):
        folder = self.Space.add_folder(self.folder / "synced")
        folder.sync()
        return folder

    def directory(self):
        self.Files.save("d", self.folder / "local")
        return self.folder / "local"

    def bundle(self):
        with ms.open(self.folder / "exporter", network=False) as node:
            node.space("exported").create_bundle(self.folder / "exported")
        return self.folder / "exported"

    def request(self):
        self.Space.request_bundle(self.folder / "request")
        return self.folder / "request"

    def backup(self):
        self.Node.backup(self.folder / "backup")
        return self.folder / "backup"

    def mailbox(self):
        self.Node.create_mailbox("m")
        return "m"

    def closed_node(self):
        ms.open(self.folder / "closed", network=False).close()
        return self.folder / "closed"

    def member(self):
        self.Space.grant(OTHER, "reader")
        return OTHER

    def ticket(self):
        with ms.open(self.folder / "far", network=False) as far:
            return far.space("far").invite()

    def invitation(self):
        self.Space.invite()
        return self.Space.invitations()[0]

    def dialled(self):
        self.Node.add_peer(self.Node.addresses[0])
        return self.Node.addresses[0]

    @cached_property
    def pushed(self):
        """The arguments that name a pushed path."""
        (self.folder / "pushed").write_text("1")
        ms.push(self.folder / "pushed", node=self.Node)
        return dict(path=self.folder / "pushed", node=self.Node)

    @cached_property
    def work_tree(self):
        subprocess.run(["git", "init", "-q", self.folder / "work"], check=True)
        return self.folder / "work"

    def state(self):
        """Return all state that a refused call could have changed."""
        files = {os.path.join(folder, name) for folder, folders, names in os.walk(self.folder)
                 for name in folders + names if not name.startswith(("journal", "addresses"))}
        return files, {name: self.Node.space(name).digest for name in self.Node.spaces()}


def rows(count):
    return pytest.importorskip("numpy").empty((count, 2), object)


def no_callback():
    return importlib.import_module("fsspec.callbacks").DEFAULT_CALLBACK


class Client(list):
    """A stand-in for the OpenLineage client."""

    emit = list.append


# Valid arguments, with a value for every parameter.
CALLS = {
    "push": lambda w: dict(w.pushed | REMOTE, tag="v", message="m", only=None, force=False,
                           detach=False, copy_links=False, approve=False, progress=False, to=None,
                           replace_unpulled=False, key=None),
    "pull": lambda w: dict(w.pushed | REMOTE, at="main", only=None, force=False, merge=False,
                           allow_erased=False, no_files=False, fetch=False, key=None,
                           progress=False),
    "clone": lambda w: dict(w.pushed | WAIT, ticket=w.Node.space("pushed").invite(), at="main",
                            path=w.folder / "clone", node=w.folder / "second", only=None,
                            allow_erased=False, no_files=False, peers=[], storage=None),
    "create_project": lambda w: dict(directory=w.work_tree, to=None, node=w.Node, timeout=30),
    "status": lambda w: dict(w.pushed, progress=False),
    "log": lambda w: dict(w.pushed | REMOTE, key=None),
    "diff": lambda w: dict(w.pushed | REMOTE, before="main", after="main", only=None, key=None,
                           lines=False, progress=False),
    "prune": lambda w: dict(w.pushed | REMOTE, keep=1, dry_run=False, grace=0),
    "Space.create_read_key": lambda w: dict(name="ci"),
    "Space.create_write_key": lambda w: w.Space.upgrade(version=4) or dict(name="ci"),
    "Space.revoke_read_key": lambda w: w.Space.create_read_key("ci") and dict(name="ci"),
    "Node.budget": lambda w: w.task_settings and dict(name="b"),
    "Node.set_budget": lambda w: dict(name="b", epsilon=1.0, delta=1e-6, spent=0.5),
    "Space.create_task": lambda w: dict(w.task_settings, like={"a": 0}),
    "Space.task": lambda w: dict(id=w.Task.id, budget="b", timeout=1),
    "Task.aggregate": lambda w: dict(once=True, timeout=math.inf),
    "Task.result": lambda w: dict(round=1, timeout=0),
    "Task.steps": lambda w: dict(start=2, timeout=1),
    "Task.submit": lambda w: dict(round=1, rows=[1], weight=1),
    "TaskStep.submit": lambda w: dict(rows=[1], weight=1),
    "open": lambda w: dict(path=w.folder / "new", listen="127.0.0.1:0", peers=[], lan=False,
                           read_only=False, network=True, client=False, share=True,
                           options={"store_bytes_max": "1GiB"}, **NO_SECRET),
    "restore": lambda w: dict(NO_SECRET, file=w.backup(), folder=w.folder / "restored",
                              content_path=w.folder / "contents", progress=False),
    "salvage": lambda w: dict(NO_SECRET, folder=w.closed_node()),
    "migrate": lambda w: dict(NO_SECRET, folder=w.closed_node(), release="0.5"),
    "shrink": lambda w: dict(NO_SECRET, folder=w.closed_node()),
    "protection": lambda w: dict(folder=w.Node.path),
    "protect": lambda w: dict(NO_SECRET, folder=w.Node.path, new_secret=OTHER, new_secret_file=None,
                              new_secret_command=None, cost="minimal"),
    "rotate_key": lambda w: dict(NO_SECRET, folder=w.closed_node(), anyway=True),
    "discard_keys": lambda w: dict(NO_SECRET, folder=w.closed_node(), anyway=True),
    "unprotect": lambda w: dict(NO_SECRET, folder=w.Node.path),
    "encrypt": lambda w: dict(NO_SECRET, folder=w.closed_node(), secret=OTHER, cost="minimal"),
    "clean": lambda w: dict(folder=os.path.dirname(w.Frozen.path), keep=0),
    "Node.meter": lambda w: dict(mode="notes"),
    "Node.sync": lambda w: w.Node.meter("notes") or dict(budget="2MB", timeout=0.01),
    "Node.listen": lambda w: dict(address="127.0.0.1:0"),
    "Node.add_peer": lambda w: dict(address=w.Node.addresses[0]),
    "Node.remove_peer": lambda w: dict(address=w.dialled()),
    "Node.backup": lambda w: dict(file=w.folder / "backup", content=True, anyway=False,
                                  progress=False),
    "Node.create_mailbox": lambda w: dict(name="m", quota=1 << 20, address="unix:a"),
    "Node.mailbox_ticket": lambda w: dict(name=w.mailbox(), address="unix:a"),
    "Node.set_mailbox_quota": lambda w: dict(name=w.mailbox(), quota="1GiB"),
    "Node.delete_mailbox": lambda w: dict(name=w.mailbox()),
    "Node.recover_storage": lambda w: dict(name="lab", url=w.storage, key=w.key, label=None),
    "Node.adopt_bundle": lambda w: dict(file=w.bundle(), name="new", trust=False, progress=False),
    "Node.apply_bundle": lambda w: dict(file=w.request(), trust=False, progress=False),
    "Space.request_bundle": lambda w: dict(file=w.folder / "request"),
    "Space.create_bundle": lambda w: dict(file=w.folder / "bundle", since=w.request(), content=True,
                                          anyway=False, encrypt=True, compress=True,
                                          progress=False),
    "Node.space": lambda w: dict(name="new", create=True, version=2, require_label=None),
    "Node.create_administered": lambda w: dict(name="new", compactable=True, strict=True,
                                               require_label="eu"),
    "Node.join": lambda w: dict(ticket=w.ticket(), name="new", wait=None),
    "Node.merge": lambda w: dict(name="union", version=1),
    "Space.table": lambda w: dict(name="new", schema={"n": int}, key={"id": int}, merge="max",
                                  by_column=False, widen=False),
    "Space.create_table": lambda w: dict(
        name="new", data=[{"id": 1, "n": 1}], key="id", schema={"n": "i4"}, by_column=False,
        duplicates="error", missing_keys="error", progress=False, ttl=HOUR, generate_keys=False,
        options=REASON),
    "Space.drop": lambda w: dict(name="t", why="w", mass=False),
    "Space.counters": lambda w: dict(name="new"),
    "Space.sets": lambda w: dict(name="new"),
    "Space.maps": lambda w: dict(name="new"),
    "Space.policy": lambda w: dict(table="t"),
    "Space.set_policy": lambda w: dict(table="t", ttl=HOUR, guard_keys=5, guard_percent=10,
                                       history="all"),
    "Space.txn": lambda w: dict(peers=1, timeout=5, ttl=HOUR, mass=True, checked=True, **REASON),
    "Space.transact": lambda w: dict(function=lambda: None, peers=1, timeout=5, ttl=HOUR, mass=True,
                                     **REASON),
    "Space.at": lambda w: dict(version="v1"),
    "Space.tag": lambda w: dict(name="v2", version=w.version, note="n", anyway=False),
    "Space.alias": lambda w: dict(name="prod", of="v1", anyway=True),
    "Space.untag": lambda w: dict(name="v1"),
    "Space.check": lambda w: dict(tag="v1"),
    "Space.diff": lambda w: dict(before="v1", after=None, table="t", prefix="k"),
    "Space.upstream": lambda w: dict(table=w.Table.name, at=w.version),
    "Space.downstream": lambda w: dict(table=w.Table.name, since=w.version),
    "Space.branch": lambda w: dict(source="t", name="b", at="v1"),
    "Space.merge": lambda w: dict(name=w.branch, prefer="branch", dry_run=False, mass=False,
                                  why="w"),
    "Space.delete_branch": lambda w: dict(name=w.branch, mass=True),
    "Space.rollout": lambda w: dict(alias=w.alias, tag="v1", percent=10, devices=["*"],
                                    max_failures=2, abort=False),
    "Space.trial": lambda w: dict(alias=w.alias),
    "Space.report": lambda w: dict(alias=w.alias, healthy=True, why="w"),
    "Space.undo": lambda w: dict(commit=w.version, to=None, device=None, since=None, until=None,
                                 table="t", prefix="k", why="w", dry_run=False, mass=False,
                                 load=None),
    "Space.compact": lambda w: dict(keep=HOUR, dry_run=False, force=False, drop_previous=False),
    "Space.set_rules": lambda w: dict(table="t", rules={"type": "object"}, force=False),
    "Space.rules": lambda w: dict(table="t"),
    "Space.quarantine": lambda w: dict(table="t"),
    "Snapshot.rules": lambda w: dict(table="t"),
    "Snapshot.quarantine": lambda w: dict(table="t"),
    "Space.erase": lambda w: dict(table="t", keys=["k"], why="w", if_present=True, only_here=False,
                                  dismiss=False, allow_pending=False),
    "Space.wait": lambda w: dict(version=w.version, timeout=5, peers=0, agreed=False,
                                 content=True),
    "Space.add_relay": lambda w: dict(ticket=w.Node.create_mailbox("r", address="unix:a"),
                                      label=None),
    "Space.add_storage": lambda w: dict(url=w.folder / "disk", label=None, progress=False),
    "Space.remove_storage": lambda w: w.storage and dict(force=True),
    "Space.locate_storage": lambda w: dict(url=w.storage),
    "Space.confirm_guest": lambda w: w.storage and dict(device=w.Node.id),
    "Space.sync_storage": lambda w: w.storage and dict(
        upload=True, files=True, compact=False, repair=False, timeout=60, progress=False),
    "Space.wait_relay": lambda w: dict(timeout=0),
    "Space.catch_up": lambda w: dict(timeout=0),
    "Space.watch": lambda w: dict(since="", node_events=True),
    "Space.invite": lambda w: dict(expires=datetime.now(UTC) + HOUR, uses=1, role="reader",
                                   mine=False),
    "Space.explain": lambda w: dict(device=w.Node.id, action="read", table="t", key="k"),
    "Space.leave": lambda w: dict(erase=True, force=True),
    "Space.upgrade": lambda w: dict(anyway=True, version=3),
    "Space.name_device": lambda w: dict(name="office"),
    "Space.grant": lambda w: dict(device=OTHER, role="admin", level=3, label=None,
                                  offline=False),
    "Space.revoke": lambda w: dict(device=w.member(), with_invited=True, withdraw_tickets=True,
                                   dry_run=False, stolen=False, offline=False, keep_tickets=False),
    "Space.replace": lambda w: dict(old=w.member(), new="cd" * 32, withdraw_tickets=True,
                                    label=None, offline=False, keep_tickets=False),
    "Space.recover": lambda w: dict(key=w.key, instead=w.member(), withdraw_tickets=True,
                                    label=None, offline=False, keep_tickets=False),
    "Space.withdraw": lambda w: dict(invitation=w.invitation(), offline=False),
    "Space.profile": lambda w: dict(table="t", embeddings=["n"], columns=["n"]),
    "Snapshot.profile": lambda w: dict(table="t", embeddings=["n"], columns=["n"]),
    "ColumnProfile.quantile": lambda w: dict(share=0.5),
    "ColumnProfile.quantile_bounds": lambda w: dict(share=0.5),
    "drift": lambda w: dict(before=w.Profile, after=w.Profile, threshold=0.2, columns=["n"]),
    "Snapshot.freeze": lambda w: dict(table="t", folder=w.folder / "frozen"),
    "Contested.resolve": lambda w: dict(value={"n": 2}),
    "Table.keys": lambda w: dict(RANGE, reverse=True),
    "Table.values": lambda w: dict(RANGE, reverse=True),
    "Table.items": lambda w: dict(RANGE, reverse=True),
    "Table.columns": lambda w: dict(RANGE, names=["n"]),
    "Table.batches": lambda w: dict(RANGE, rows=2, names=["n"]),
    "Table.find": lambda w: dict(where={"n": 1}, limit=1, columns={"s": "x"}),
    "Table.index": lambda w: dict(column="n"),
    "Table.limit_view": lambda w: dict(bytes_max="1MiB"),
    "Table.nearest": lambda w: dict(column=w.vectors, vector=[1, 2], k=1, metric="l2",
                                    where={"n": 1}, prefix="k", vectors=None),
    "Table.lazy": lambda w: dict(prefix="", start="a", stop="z"),
    "Table.to_arrow": lambda w: dict(columns=["n"]),
    "Table.to_pandas": lambda w: dict(columns=["n"]),
    "Table.to_polars": lambda w: dict(columns=["n"]),
    "Table.add_column": lambda w: dict(name="added", kind=int, why="w"),
    "Table.drop_column": lambda w: dict(name="s", why="w"),
    "Table.rename_column": lambda w: dict(name="s", new_name="renamed", why="w"),
    "Table.make_nullable": lambda w: dict(name="s", why="w"),
    "Table.merge_conflicts": lambda w: dict(dry_run=False, why="w"),
    "Table.patch": lambda w: dict(key="k", columns={"n": 2}, ttl=HOUR),
    "Table.entry": lambda w: dict(key="k"),
    "Table.due": lambda w: dict(key="k"),
    "Table.view": lambda w: dict(key="absent"),
    "Table.history": lambda w: dict(key="k"),
    "Table.watch": lambda w: dict(prefix="k", since=""),
    "Table.put": lambda w: dict(key="k", value={"n": 2}, if_absent=False,
                                if_seen=w.Table.entry("k"), ttl=HOUR),
    "Table.update": lambda w: dict(other={"a": {"n": 1}}, more={"b": {"n": 2}}),
    "Table.to_dask": lambda w: dict(columns=["n"], tag="v1", replica=None, rows=10, timeout=5),
    "Table.publish": lambda w: dict(url=w.folder / "published", format="parquet", tag="v1",
                                    columns=["n"], label=None, replace=False, storage_options=None),
    "Table.load": lambda w: dict(frame=[{"id": "a", "n": 1}], key="id", progress=False, ttl=HOUR,
                                 mode="update", duplicates="error", missing_keys="error",
                                 add_columns=False, rewrite=False, generate_keys=False,
                                 mass=False, options=REASON),
    "Table.gather": lambda w: dict(keys=["k"], out=rows(1), names=["n", "s"]),
    "Counters.add": lambda w: dict(key="k", number=2),
    "Sets.get": lambda w: dict(key="k", default=None),
    "Maps.update": lambda w: dict(other={}, more={"b": {"n": 2}}),
    "Maps.get": lambda w: dict(key="k", default=None),
    "Space.lists": lambda w: dict(name="new"),
    "Space.texts": lambda w: dict(name="new"),
    "Snapshot.lists": lambda w: dict(name=w.Lists.name),
    "Snapshot.texts": lambda w: dict(name=w.Texts.name),
    "Lists.get": lambda w: dict(key="k", default=None),
    "Lists.watch": lambda w: dict(prefix="k", since=""),
    "Lists.pop": lambda w: dict(key="k", default=None),
    "Lists.setdefault": lambda w: dict(key="k", default=[1]),
    "List.move": lambda w: dict(index=0, to=1),
    "List.append": lambda w: dict(value=1),
    "List.extend": lambda w: dict(values=[1]),
    "List.index": lambda w: dict(value=1, start=0, stop=2),
    "List.insert": lambda w: dict(index=0, value=1),
    "List.pop": lambda w: dict(index=0),
    "List.remove": lambda w: dict(value=1),
    "List.sort": lambda w: dict(key=abs, reverse=False),
    "TextConflict.resolve": lambda w: dict(value="t"),
    "Texts.get": lambda w: dict(key="k", default=None),
    "Texts.read": lambda w: dict(key="k"),
    "Texts.review": lambda w: dict(key="k"),
    "Texts.write": lambda w: dict(key="k", text="t", base="v1"),
    "Elements.add": lambda w: dict(value="e"),
    "Elements.discard": lambda w: dict(value="e"),
    "Fields.update": lambda w: dict(other={}, more={"b": 2}),
    "Fields.due": lambda w: dict(field="f"),
    "Columns.kind": lambda w: dict(name="n"),
    "Columns.present": lambda w: dict(name="n"),
    "Columns.filled": lambda w: dict(name="n", value=0),
    "Frozen": lambda w: dict(path=w.Frozen.path),
    "Frozen.kind": lambda w: dict(name="n"),
    "Frozen.matrix": lambda w: dict(kind="i8"),
    "Frozen.present": lambda w: dict(name="n"),
    "Frozen.filled": lambda w: dict(name="n", value=0),
    "Frozen.texts": lambda w: dict(name="s", rows=[0]),
    "Watch.next": lambda w: dict(timeout=math.inf),
    "MeshFileSystem": lambda w: dict(node=w.Node.path, read_only=False, network=True, timeout=5,
                                     at="v1", options={"store_bytes_max": 0}),
    "MeshFileSystem.invalidate_cache": lambda w: dict(path="lab/files"),
    "MeshFileSystem.info": lambda w: dict(path="lab/files/a", options={}),
    "MeshFileSystem.ls": lambda w: dict(path="lab/files", detail=False, options={}),
    "MeshFileSystem.exists": lambda w: dict(path="lab/files/a", options={}),
    "MeshFileSystem.isfile": lambda w: dict(path="lab/files/a"),
    "MeshFileSystem.isdir": lambda w: dict(path="lab/files"),
    "MeshFileSystem.glob": lambda w: dict(path="lab/**", maxdepth=2, options={}),
    "MeshFileSystem.find": lambda w: dict(path="lab", maxdepth=2, withdirs=True, detail=True,
                                          options={}),
    "MeshFileSystem.walk": lambda w: dict(path="lab", maxdepth=2, topdown=True, on_error="raise",
                                          options={}),
    "MeshFileSystem.du": lambda w: dict(path="lab", total=True, maxdepth=2, withdirs=True,
                                        options={}),
    "MeshFileSystem.modified": lambda w: dict(path="lab/files/a"),
    "MeshFileSystem.created": lambda w: dict(path="lab/files/a"),
    "MeshFileSystem.cat": lambda w: dict(path="lab/files/a", recursive=False, on_error="raise",
                                         options={}),
    "MeshFileSystem.cat_file": lambda w: dict(path="lab/files/a", start=1, end=-1, options={}),
    "MeshFileSystem.cat_ranges": lambda w: dict(paths=["lab/files/a"], starts=[1], ends=3,
                                                max_gap=None, on_error="raise", options={}),
    "MeshFileSystem.get": lambda w: dict(rpath="lab/files/a", lpath=os.devnull, recursive=False,
                                         callback=no_callback(), maxdepth=2, options={}),
    "MeshFileSystem.pipe_file": lambda w: dict(path="lab/new/b", value=b"", mode="create",
                                               options={}),
    "MeshFileSystem.put_file": lambda w: dict(lpath=__file__, rpath="lab/new/b", mode="create",
                                              callback=no_callback(), options={}),
    "MeshFileSystem.get_file": lambda w: dict(rpath="lab/files/a", lpath=os.devnull, outfile=None,
                                              callback=no_callback(), options={}),
    "MeshFileSystem.rmdir": lambda w: dict(path="lab/files/empty"),
    "MeshFileSystem.mv": lambda w: dict(path1="lab/files/a", path2="lab/new/b", recursive=True,
                                        maxdepth=2, options={}),
    "MeshFileSystem.ukey": lambda w: dict(path="lab/files/a"),
    "MeshFileSystem.erase": lambda w: dict(path="lab/files/a", why="a request",
                                           allow_pending=False),
    "MeshFileSystem.mkdir": lambda w: dict(path="new/t", create_parents=True, options={}),
    "MeshFileSystem.makedirs": lambda w: dict(path="new/t", exist_ok=True),
    "MeshFileSystem.cp_file": lambda w: dict(path1="lab/files/a", path2="lab/new/b", options={}),
    "MeshFileSystem.rm": lambda w: dict(path="lab/files", recursive=True, maxdepth=2),
    "Batches": lambda w: dict(frozen=w.Frozen, batch=1, seed=1, rank=0, world=1, columns=["n"],
                              shuffle=True, fill=0, mask=True),
    "Batches.set_epoch": lambda w: dict(epoch=1),
    "Batches.state": lambda w: dict(steps=1),
    "Batches.load_state": lambda w: dict(state=w.Batches.state(0)),
    "Batches.load_state_dict": lambda w: dict(state=w.Batches.state(0)),
    "Space.files": lambda w: dict(name="new"),
    "Snapshot.files": lambda w: dict(name=w.Files.name),
    "Files.list": lambda w: SELECT,
    "Files.info": lambda w: dict(path="d/a"),
    "Files.ready": lambda w: dict(path="d/a"),
    "Files.read": lambda w: dict(WAIT, path="d/a"),
    "Files.open": lambda w: dict(WAIT, path="d/a", mode="r", encoding="ascii", errors="strict",
                                 newline="", base=None),
    "Files.write": lambda w: dict(path="b", data=b"", base="d/a"),
    "Files.add": lambda w: dict(SELECT, source=w.directory(), delete=True, base="d",
                                progress=False),
    "Files.delete": lambda w: dict(path="d", recursive=True, mass=True),
    "Files.save": lambda w: dict(SELECT | WAIT, target=w.folder / "saved"),
    "Files.checkout": lambda w: dict(SELECT | WAIT, folder=w.folder / "copy"),
    "Files.fetch": lambda w: SELECT | WAIT,
    "Files.prefetch": lambda w: SELECT,
    "Files.pin": lambda w: dict(SELECT, name="new"),
    "Contents.add": lambda w: dict(source=b"", base=w.content, progress=False),
    "Contents.open": lambda w: dict(WAIT, content=w.content),
    "Contents.save": lambda w: dict(WAIT, content=w.content, target=w.folder / "saved"),
    "Contents.info": lambda w: dict(content=w.content, holders=False),
    "Contents.fetch": lambda w: dict(WAIT, contents=[w.content]),
    "Contents.prefetch": lambda w: dict(contents=[w.content]),
    "Contents.abandon": lambda w: dict(contents=[w.content]),
    "Contents.wait": lambda w: dict(WAIT, version=w.version, peers=0),
    "Contents.want": lambda w: dict(want="ask", table="t", match="*", bytes_min=1, bytes_max=2,
                                    until=1),
    "Contents.set_rules": lambda w: dict(rules=[ms.Rule("ask")]),
    "Contents.pin": lambda w: dict(name="new", contents=[w.content]),
    "Contents.unpin": lambda w: dict(name=w.content and "pin"),
    "Contents.flush": lambda w: dict(WAIT),
    "Contents.verify": lambda w: dict(progress=False),
    "Contents.clean": lambda w: dict(cache=True, replaced=True, old=True),
    "Space.add_folder": lambda w: dict(directory=w.folder / "new", table="new", ignore=["*.o"],
                                       all_links=True, all_modes=True, receive_only=False,
                                       guard=False, guard_bytes="5GB", reset=False,
                                       work_dir=w.folder / "work"),
    "Folder.list": lambda w: dict(kinds=["old"]),
    "Folder.sync": lambda w: dict(peers=0, **WAIT),
    **{f"Folder.{name}": lambda w: dict(pattern="*")
       for name in ("get", "restore")},
    "Folder.approve": lambda w: dict(pattern="*", publish=True),
    "Folder.release": lambda w: dict(pattern="*", progress=False),
    "TorchFiles": lambda w: dict(SELECT, files=w.Files, transform=len, label=len, timeout=5),
    "TorchFiles.batch_sampler": lambda w: dict(batch=1, seed=1, rank=0, world=1, shuffle=True),
    "FileSampler.set_epoch": lambda w: dict(epoch=1),
    "FileSampler.state": lambda w: dict(steps=1),
    "FileSampler.load_state": lambda w: dict(state=w.FileSampler.state(0)),
    "digest": lambda w: dict(of=w.Table),
    "facets": lambda w: dict(of=w.Table),
    "emit": lambda w: dict(space=w.Space, job="j", inputs=[w.Table], outputs=[w.Frozen],
                           state="START", run=None, client=Client()),
}
# Calls that raise on the World fixture although their arguments are valid.
RAISES = {"Space.wait_relay": ms.NotFound, "Task.result": ms.Timeout, "Node.sync": ms.Timeout,
          "Space.catch_up": ms.Timeout, "Table.view": ms.NotFound, "Contents.flush": ms.WrongState}
RAISES |= {f"Table.{method}": ImportError for method, package in (
    ("lazy", "polars"), ("to_arrow", "pyarrow"), ("to_pandas", "pandas"), ("to_polars", "polars"))
    if importlib.util.find_spec(package) is None}
RAISES |= {f"Table.{method}": ms.Unsupported
           for method, package in (("publish", "pyarrow"), ("to_dask", "dask"))
           if importlib.util.find_spec(package) is None}


def public():
    """The package's functions and methods that take arguments, by name. Feast and MLflow define
    the signatures of their plugins, which only they call."""
    found = {name: getattr(ms, name) for name in ms.__all__}
    for name in ("fs", "openlineage", "torch"):
        try:
            module = importlib.import_module(f"meshsync.{name}")
        except ImportError:
            continue
        found |= {name: one for name, one in vars(module).items()
                  if getattr(one, "__module__", "") == module.__name__ and name[0] != "_"}
        if name == "torch":
            found |= {"TorchFiles": module.Files, "FileSampler": module.FileSampler}
    functions = {name: one for name, one in found.items()
                 if inspect.isfunction(one) or name in CONSTRUCTED}
    for name, kind in sorted(found.items(), key=lambda pair: pair[0] != "Table"):
        for method, one in inspect.getmembers(kind, inspect.isfunction):
            if (inspect.isclass(kind) and method[0] != "_" and one not in functions.values()
                    and one.__module__.startswith("meshsync") and len(parameters(one)) > 0):
                functions[f"{name}.{method}"] = one
    return functions


def signature(function):
    """Return a signature. For a class, use __init__, because fsspec's metaclass hides it."""
    if not inspect.isclass(function):
        return inspect.signature(function)
    return inspect.Signature(list(inspect.signature(function.__init__).parameters.values())[1:])


def parameters(function):
    return {name: one for name, one in signature(function).parameters.items() if name != "self"}


def call(function, arguments):
    """Call a function, then enter or iterate its result, since some arguments are checked late."""
    bound = inspect.BoundArguments(signature(function), arguments)
    result = function(*bound.args, **bound.kwargs)
    if isinstance(result, (Generator, MappingView)):
        list(result)
    elif isinstance(result, (ms.Txn, ms.Node, ms.Watch)):
        with result:
            pass


def nonsense(parameter):
    if parameter.kind is parameter.VAR_KEYWORD:
        return [{"no_such_option": object()}]
    if parameter.kind is parameter.VAR_POSITIONAL:
        return [[object()]]
    annotation = str(parameter.annotation)
    types = set(re.findall(r"\w+", re.sub(r"\[.*\]", "", annotation)))
    found = [object()]
    if types & {"bool", "Progress", "Reporter"}:
        found += ["false", ["a"]]
    if "int" in types:
        is_size = parameter.name.startswith(("bytes_", "guard_bytes"))
        found += [-2, 1.5, "1M" if is_size else "1"]
    if types & {"float", "Span", "History"}:
        found += [math.nan, "soon"]
    if "datetime" in types:
        found += [datetime(2030, 1, 1), 1900000000]
    if "Sequence" in annotation or "Patterns" in types:
        found += [[5], ["a\0b"]]
    return found


FUNCTIONS = public()


@pytest.mark.parametrize("name", sorted(FUNCTIONS))
def test_each_parameter_refuses_nonsense(name, tmp_path):
    assert name in CALLS, f"add valid arguments for {name}() to CALLS"
    world = World(tmp_path)
    with world.Node, warnings.catch_warnings():
        warnings.simplefilter("error", ms.ArgumentWarning)
        owner, _, method = name.rpartition(".")
        function = getattr(getattr(world, owner), method) if owner else FUNCTIONS[name]
        valid = CALLS[name](world)
        assert valid.keys() == parameters(function).keys(), "give each parameter a value in CALLS"
        before = world.state()
        for parameter in parameters(function).values():
            for value in nonsense(parameter) if ANYTHING.get(name) != parameter.name else ():
                case = f"{name}({parameter.name}={value!r})"
                try:
                    call(function, {**valid, parameter.name: value})
                except ms.Timeout:
                    pytest.fail(f"{case} was accepted, and timed out")
                except ms.ArgumentWarning:
                    assert parameter.kind is parameter.VAR_KEYWORD, f"{case} only gave a warning"
                except (ms.Error, TypeError, ValueError, LookupError, AttributeError, OSError):
                    assert world.state() == before, f"{case} left something behind"
                else:
                    pytest.fail(f"{case} was accepted")
        if name in RAISES:
            with pytest.raises(RAISES[name]):
                call(function, valid)
        else:
            call(function, valid)
