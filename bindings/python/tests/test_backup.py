# SPDX-License-Identifier: Apache-2.0
"""Backups through streams, and the peers that a restored node knows."""

import os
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
