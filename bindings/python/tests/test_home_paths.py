# SPDX-License-Identifier: Apache-2.0
"""Every call that takes a path expands "~", and none creates a folder of that name."""

import os
import time
from pathlib import Path

import pytest

import meshsync as ms

os.environ.update(MLFLOW_DISABLE_TELEMETRY="true", DO_NOT_TRACK="true")


@pytest.fixture
def home(tmp_path, monkeypatch):
    for name in ("home", "work"):
        (tmp_path / name).mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path / "work")
    yield tmp_path / "home"
    assert os.listdir(tmp_path / "work") == []


@pytest.mark.parametrize("path", [str, Path])
def test_the_package(home, path):
    pytest.importorskip("numpy")
    (home / "rows.csv").write_text("id,n\na,1\n")
    with ms.open(path("~/node"), network=False) as node:
        space = node.space("lab")
        assert space.table("t").load(path("~/rows.csv"), key="id") == 1
        name = os.path.basename(space.snapshot().freeze("t", path("~/frozen")).path)
        assert ms.Frozen(path(f"~/frozen/{name}")).rows == 1
        assert ms.clean(path("~/frozen"), keep=0) == 1
        node.backup(path("~/backup"))
    ms.shrink(path("~/node"))
    ms.restore(path("~/backup"), path("~/restored"))
    with ms.open(path("~/restored"), read_only=True) as node:
        assert node.space("lab").table("t")["a"] == {"n": 1}
    assert sorted(os.listdir(home)) == ["backup", "frozen", "node", "restored", "rows.csv"]


@pytest.mark.optional
def test_fsspec(home):
    files = pytest.importorskip("meshsync.fs").MeshFileSystem("~/node", network=False)
    (home / "a").write_text("text")
    with ms.open(home / "node", network=False) as node:
        node.space("lab")
        files.put("~/a", "lab/t/a")
        files.put_file("~/a", "lab/t/b")
        files.get("lab/t/a", "~/b")
        files.get_file("lab/t/b", "~/c")
    assert (home / "b").read_text() == (home / "c").read_text() == "text"


@pytest.mark.optional
def test_mlflow(home):
    source = pytest.importorskip("meshsync._mlflow").MeshDatasetSource
    with ms.open(home / "node", network=False) as node:
        node.space("lab").table("t", {"n": int})["a"] = {"n": 1}
        frozen = node.space("lab").snapshot().freeze("t", home)
    assert source("~/" + os.path.basename(frozen.path), "t", frozen.digest, "").load().rows == 1


def test_unix_sockets(home):
    with ms.open("~/node", listen="unix:~/a", peers="unix:~/b") as node:
        assert node.addresses == [node.listen("unix:~/a")] == [f"unix:{home}/a"]
        node.add_peer("unix:~/c")
        node.add_peer(f"unix:{home}/d")
        for address in (f"unix:{home}/b", f"unix:{home}/c", "unix:~/d"):
            node.remove_peer(address)
        with pytest.raises(ms.NotFound):
            for _ in range(1000):  # The network thread lists the peer until it sees the removal.
                node.remove_peer("unix:~/d")
                time.sleep(0.01)
