# SPDX-License-Identifier: Apache-2.0
"""Backups through streams, and the peers that a restored node knows."""

import os
import shutil
import signal
import subprocess

import pytest

import meshsync as ms


def test_a_restored_node_syncs_again(tmp_path, caplog):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        space.table("t")["first"] = 1
        with ms.open(tmp_path / "laptop") as laptop:
            laptop.join(space.invite()).catch_up()
            laptop.backup(tmp_path / "backup")
        ms.restore(tmp_path / "backup", tmp_path / "restored")
        assert "knows no peer" not in caplog.text
        space.table("t")["second"] = 2
        with ms.open(tmp_path / "restored") as restored:
            restored.space("lab").wait(space.version)
            assert restored.space("lab").table("t")["second"] == 2


def test_a_backup_goes_through_a_pipe_and_a_fifo(node, space, tmp_path, caplog):
    space.table("t")["large"] = value = os.urandom(1_500_000)
    os.mkfifo(tmp_path / "fifo")
    env = {"PATH": os.defpath}  # The tests of the wheel run without the system's programs in PATH.
    with subprocess.Popen(["sh", "-c", 'gzip -1 >"$0.gz"',
                           tmp_path / "copy"], stdin=subprocess.PIPE, env=env) as pack:
        node.backup(f"/dev/fd/{pack.stdin.fileno()}")
    with subprocess.Popen(["sh", "-c", 'gzip -d <"$0" >"$1"', tmp_path / "copy.gz",
                           tmp_path / "fifo"], env=env):
        ms.restore(tmp_path / "fifo", tmp_path / "restored")
    assert "knows no peer" in caplog.text
    with ms.open(tmp_path / "restored", network=False) as restored:
        assert restored.id == node.id and restored.space("lab").table("t")["large"] == value


def test_a_closed_pipe_is_an_error_and_no_signal(node):
    reader, writer = os.pipe()
    os.close(reader)
    raised = []
    before = signal.signal(signal.SIGPIPE, lambda *_: raised.append(True))
    try:
        with pytest.raises(ms.Error, match="Broken pipe"):
            node.backup(f"/dev/fd/{writer}")
    finally:
        signal.signal(signal.SIGPIPE, before)
        os.close(writer)
    assert not raised


def test_directories_and_terminals_are_named(node, tmp_path):
    with pytest.raises(ms.Exists, match="directory"):
        node.backup(tmp_path)
    with pytest.raises(ms.Error, match="directory"):
        ms.restore(tmp_path, tmp_path / "restored")
    assert not (tmp_path / "restored").exists()
    master, terminal = os.openpty()
    with pytest.raises(ms.Invalid, match="terminal"):
        node.backup(f"/dev/fd/{terminal}")
    os.close(master)
    os.close(terminal)


def test_a_backup_has_files_by_default(node, space, tmp_path, caplog):
    space.files("f").write("model", data := os.urandom(1_500_000))
    assert node.backup(tmp_path / "plain", content=False).files_omitted == 1
    assert "left out" not in caplog.text
    seen = []
    assert node.backup(tmp_path / "full", progress=seen.append).files == 1
    assert seen[0].done_bytes < seen[-1].done_bytes == len(data)
    with pytest.raises(ZeroDivisionError):
        ms.restore(tmp_path / "full", tmp_path / "restored", progress=lambda _: 1 / 0)
    assert ms.restore(tmp_path / "full", tmp_path / "restored").file_bytes == len(data)
    with ms.open(tmp_path / "restored", network=False) as restored:
        assert restored.space("lab").files("f").read("model") == data


def test_a_backup_is_refused_where_it_would_be_published(node, space, tmp_path):
    space.add_folder(tmp_path / "data").sync()
    with pytest.raises(ms.Refused, match="would publish"):
        node.backup(tmp_path / "data" / "monday")
    assert not (tmp_path / "data" / "monday").exists()


def test_a_stranger_adopts_bundles(tmp_path):
    with ms.open(tmp_path / "a", network=False) as a, ms.open(tmp_path / "b", network=False) as b:
        ours = a.space("lab")
        ours.create_bundle(tmp_path / "1")
        ours.table("t")["k"] = 1
        ours.create_bundle(tmp_path / "2", since=tmp_path / "1")
        with pytest.raises(ms.Error, match="incremental"):
            b.adopt_bundle(tmp_path / "2", "copy")
        copy = b.adopt_bundle(tmp_path / "1", "copy")
        b.apply_bundle(tmp_path / "2")
        assert (copy.table("t")["k"], copy.digest) == (1, ours.digest)


def test_bundles_carry_files_between_offline_nodes(tmp_path, caplog):
    with ms.open(tmp_path / "a", network=False) as a, ms.open(tmp_path / "b", network=False) as b:
        ours = a.space("lab")
        ours.files("f").write("model", data := os.urandom(5000))
        theirs = b.join(ours.invite())
        assert ours.create_bundle(tmp_path / "1", content=False).files_omitted == 1
        assert b.apply_bundle(tmp_path / "1").files_missing == 1
        assert "1 file still missing" in caplog.text
        theirs.request_bundle(tmp_path / "request")
        ours.create_bundle(tmp_path / "2", since=tmp_path / "request")
        assert b.apply_bundle(tmp_path / "2") == (0, 0, 0, 1, len(data), 0, 0)
        assert theirs.files("f").read("model") == data


def test_a_read_only_node_cannot_vouch_for_its_folder(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        for name in "edited", "mirror":
            (tmp_path / name).mkdir()
            node.space(name).add_folder(tmp_path / name, receive_only=name == "mirror")
    (tmp_path / "edited/new").write_bytes(os.urandom(5000))
    with ms.open(tmp_path / "node", read_only=True) as node:
        with pytest.raises(ms.WrongState, match="usable.*edited.*open the node for writing"):
            node.space("edited").create_bundle(tmp_path / "stale")
        with pytest.raises(ms.ReadOnly):
            node.backup(tmp_path / "backup")
        with pytest.raises(ms.ReadOnly):
            node.space("edited").tag("v1")
        node.space("edited").create_bundle(tmp_path / "changes", content=False)
        with pytest.raises(ms.WrongState, match="usable.*mirror.*open the node for writing"):
            node.space("mirror").create_bundle(tmp_path / "may-have-local-files")
    with ms.open(tmp_path / "node", network=False) as node:
        assert node.space("edited").create_bundle(tmp_path / "whole").files == 1


@pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is missing")
def test_a_restore_names_what_does_not_work_yet(tmp_path, caplog):
    def restored(name):
        caplog.clear()
        with ms.open(tmp_path / "node", network=False) as node:
            node.backup(tmp_path / f"{name}.backup")
        ms.restore(tmp_path / f"{name}.backup", tmp_path / name)
        return [text in caplog.text for text in ("token enable", "no mailboxes", "are paused")]

    def meshnode(*words):
        subprocess.run(["meshnode", "-d", tmp_path / "node", *words], check=True)

    (tmp_path / "live").mkdir()
    meshnode("space", "create", "lab")
    assert restored("plain") == [False, False, False]
    meshnode("token", "create", "ci", "--role", "read")
    assert restored("token") == [True, False, False]
    meshnode("token", "revoke", "ci")
    meshnode("relay", "create", "box", "--address", "unix:relay")
    assert restored("relay") == [False, True, False]
    meshnode("folder", "add", "lab", tmp_path / "live")
    assert restored("folder") == [False, True, True]
