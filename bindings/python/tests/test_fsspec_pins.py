# SPDX-License-Identifier: Apache-2.0
"""A URL of a pushed path reads the pinned or the named version, with a node or only a read key."""

import os
import pickle
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import meshsync as ms

fsspec = pytest.importorskip("fsspec")
pytestmark = pytest.mark.optional

BIG = os.urandom(700_000)
URL = "meshsync://d/files/a"


def push(text, path="d", **options):
    Path(path, "sub").mkdir(parents=True, exist_ok=True)
    Path(path, "a").write_bytes(text)
    Path(path, "sub/big").write_bytes(BIG)
    ms.push(path, **options)
    return Path(f"{path}.mesh").read_text()


def repository(path):
    subprocess.run(["git", "init", "-q", path], check=True)
    (path / "src").mkdir()
    return path


def read(url=URL, **options):
    with fsspec.open(url, **options) as file:
        return file.read()


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(repository(tmp_path / "ada"))
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("MESHNODE_DIR", "MESHNODE_KEY"):
        monkeypatch.delenv(name, raising=False)
    yield
    fsspec.get_filesystem_class("meshsync").clear_instance_cache()


@pytest.fixture(params=["key", "default node", "given node"])
def options(request, tmp_path, monkeypatch):
    """Gives another checkout access to the version "v1", and then pushes "v2" to the storage."""
    os.makedirs("d/sub")
    os.symlink("sub", "d/link")
    pin = push(b"1", tag="v1", to=tmp_path / "disk", node="~/own")
    with ms.open("~/own", network=False) as node:
        space = node.space("d")
        secret = space.create_read_key("ci") if request.param == "key" else space.invite()
    ms.push("d")
    monkeypatch.chdir(repository(tmp_path / "ben"))
    Path("d.mesh").write_text(pin)
    if request.param != "key":
        ms.clone(secret, no_files=True)
    push(b"2", "../ada/d", tag="v2")
    if request.param == "key":
        monkeypatch.setenv("MESHNODE_KEY", secret)
    monkeypatch.chdir("src")
    return {"node": "~/meshnode-data"} if request.param == "given node" else {}


def test_a_url_follows_the_pin(options, tmp_path):
    files = fsspec.filesystem("meshsync", **options)
    assert read(**options) == b"1"
    assert "d/files" in files.ls("d", detail=False)
    with pytest.warns(UserWarning, match="symbolic link"):
        assert files.find("d/files") == ["d/files/a", "d/files/link", "d/files/sub/big"]
    assert files.cat_file("d/files/link/big", 400_000, 400_009) == BIG[400_000:400_009]
    assert files.ls("d/files/link", detail=False) == ["d/files/link/big"]
    assert (files.size("d/files/sub/big"), len(files.ukey("d/files/sub/big"))) == (len(BIG), 64)
    assert not any(map(files.exists, ("d/files/b", "d/other/a", "d@v9/files/a", "e/files/a")))
    with pytest.raises((ms.Invalid, ms.ReadOnly)):
        files.pipe(URL, b"")
    worker = subprocess.run(  # It has no pin.
        [sys.executable, "-c", "import pickle, sys\n"
         f"print(pickle.load(sys.stdin.buffer).cat({URL!r}))"],
        input=pickle.dumps(files), cwd=tmp_path, capture_output=True, timeout=120, check=False)
    assert worker.stdout == b"b'1'\n", worker.stderr
    shutil.copy("../../ada/d.mesh", "..")
    assert read(**options) == b"2"
    assert read("meshsync://d@v1/files/a", **options) == read(at="v1", **options) == b"1"
    assert read("meshsync://d@main/files/sub/big", **options) == BIG


def test_an_unavailable_pin_is_an_error(options, tmp_path):
    shutil.copy("../../ada/d.mesh", "..")
    (tmp_path / "disk").rename(tmp_path / "away")
    files = fsspec.filesystem("meshsync", **options)
    for url in (URL, "meshsync://d@main/files/a"):
        with pytest.raises(ms.Error, match="disk"):
            files.exists(url)


def test_without_a_pin_it_is_the_latest_version(options, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    assert read(**options) == b"2"
    push(b"3", "ada/d")
    fsspec.filesystem("meshsync", **options).invalidate_cache(URL)
    assert read(**options) == b"3"


def test_a_name_means_the_pin_of_this_project(tmp_path, monkeypatch):
    push(b"ada")
    monkeypatch.chdir(repository(tmp_path / "ben"))
    pin = push(b"ben", "data/d")
    assert read(node="~/meshnode-data") == read() == b"ben"
    push(b"later", "data/d")
    Path("src/d.mesh").write_text(pin)
    with pytest.raises(ms.Conflict, match=r"src/d\.mesh"):
        read()


def test_calls_without_a_path(monkeypatch):
    push(b"1")
    push(b"1", "data/e")
    Path("d/a").write_bytes(b"22")
    monkeypatch.chdir("src")
    for call in (ms.status, ms.push):
        assert [(one.path, one.modified) for one in call()] == [("../d", 1), ("../data/e", 0)]
    shutil.rmtree("../data/e")
    assert [one.added for one in ms.pull()] == [0, 2]
