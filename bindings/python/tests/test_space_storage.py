# SPDX-License-Identifier: Apache-2.0
"""Nodes without a network sync tables, files and folders through a directory."""

import os

import meshsync as ms
import pytest


@pytest.fixture
def spaces(tmp_path):
    with ms.open(tmp_path / "a", network=False) as a, ms.open(tmp_path / "b", network=False) as b:
        here = a.space("lab")
        here.table("t")["k"] = "first"
        assert here.storage() is None
        here.add_storage(tmp_path / "disk")
        there = b.join(here.invite(), wait=60)
        here.sync_storage()
        yield here, there


def test_tables_files_and_folders(spaces, tmp_path):
    here, there = spaces
    data = os.urandom(300_000)
    (tmp_path / "in").mkdir()
    here.add_folder(tmp_path / "in", "f")
    (tmp_path / "in/x").write_bytes(data)
    here.table("t")["a"], there.table("t")["b"] = 1, 2
    there.contents.want("ask")
    here.sync_storage()
    there.catch_up()
    assert there.storage().unsent == 1
    assert there.files("f").read("x") == data
    there.sync_storage()
    here.sync_storage(compact=True)
    assert dict(here.table("t")) == dict(there.table("t")) == {"k": "first", "a": 1, "b": 2}
    assert here.storage().envelopes == 1


def test_started_node_joins_by_itself(spaces, tmp_path):
    with ms.open(tmp_path / "c") as node:
        assert node.join(spaces[0].invite(), wait=60).table("t")["k"] == "first"


def test_moved_disk(spaces, tmp_path):
    here, there = spaces
    moved = (tmp_path / "disk").rename(tmp_path / "moved")
    with pytest.raises(ms.Error, match="disk"):
        there.catch_up()
    assert there.storage().problem
    there.locate_storage(moved)
    there.catch_up()
    assert there.storage()[:3] == (str(tmp_path / "disk"), str(moved), None)
    with pytest.raises(ms.WrongState, match="only copy"):
        here.remove_storage()
    here.locate_storage(moved)
    here.remove_storage()
    with pytest.raises(ms.NotFound):
        here.sync_storage()


def test_erasure_awaits_each_writer(spaces, caplog):
    here, there = spaces
    assert here.erase("t", "k", allow_pending=True).waits_for == there.node.id
    assert here.storage().erasure_pending
    here.revoke(there.node.id, withdraw_tickets=True)
    assert here.erase().waits_for is None and not here.storage().erasure_pending
    assert "credentials" in caplog.text and "backups" in caplog.text


def test_closing_uploads_or_warns(spaces, tmp_path, caplog):
    here, there = spaces
    data = os.urandom(300_000)
    here.node.start()
    for name in "xy":
        here.files("f").write(name, data)
    here.node.close()
    there.sync_storage()
    assert there.files("f").read("y") == data
    assert "lacks changes" not in caplog.text
    (tmp_path / "disk").rename(tmp_path / "away")
    there.table("t")["k"] = "stranded"
    there.node.start()
    there.node.close()
    assert "lacks changes" in caplog.text


def test_restored_node_needs_no_peer(spaces, tmp_path, caplog):
    spaces[0].node.backup(tmp_path / "backup")
    ms.restore(tmp_path / "backup", tmp_path / "new")
    assert "knows no peer" not in caplog.text


def test_storage_does_not_store_itself(tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "link").symlink_to("in")
    (tmp_path / "inner").mkdir()
    with ms.open(tmp_path / "a", network=False) as node:
        space = node.space("lab")
        space.add_folder(tmp_path / "in", "f")
        with pytest.raises(ms.Invalid, match="store itself"):
            space.add_storage(tmp_path / "link/disk")
        space.add_storage(tmp_path / "inner/disk")
        space.add_folder(tmp_path / "inner", "g")
        with pytest.raises(ms.Invalid, match="store itself"):
            space.sync_storage()


def test_recovery_key_and_storage_suffice(tmp_path):
    with ms.open(tmp_path / "lost", network=False) as node:
        (space, key), (_, other) = (node.create_administered(name) for name in ("lab", "other"))
        space.table("t")["k"] = "kept"
        space.add_storage(tmp_path / "disk")
    with ms.open(tmp_path / "new", network=False) as node:
        with pytest.raises(ms.Error, match="recovery key"):
            node.recover_storage("lab", tmp_path / "disk", other)
        assert node.recover_storage("lab", tmp_path / "disk", key).table("t")["k"] == "kept"


def test_full_node_uploads(spaces, tmp_path):
    here, there = spaces
    data = os.urandom(300_000)
    with ms.open(tmp_path / "c", network=False, store_bytes_max=1 << 20) as node:
        full = node.join(here.invite(), wait=60)
        for space in here, there, full:
            space.sync_storage()
        full.files("f").write("x", data)
        for size in 20_000, 1000, 10:
            with pytest.raises(ms.Error, match="full|limit"):
                for i in range(9999):
                    full.table("t")[f"{size} {i}"] = os.urandom(size)
        here.table("large")["k"] = os.urandom(500_000)
        here.sync_storage()
        with pytest.raises(ms.Error, match="^this node has no space"):
            full.sync_storage()
        there.sync_storage()
        assert dict(there.table("t")) == dict(full.table("t"))
        assert there.files("f").read("x") == data

        here.revoke(there.node.id, withdraw_tickets=True)
        objects = set(tmp_path.glob("disk/*/*"))
        with pytest.raises(ms.Error, match="nothing was uploaded"):
            full.sync_storage()
        assert set(tmp_path.glob("disk/*/*")) == objects
