# SPDX-License-Identifier: Apache-2.0
"""Each path of a project has its own files and versions, also where all have the same names."""

import pickle
import shutil
import subprocess
from pathlib import Path

import pytest

import meshsync as ms


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("MESHNODE_DIR", "MESHNODE_KEY"):
        monkeypatch.delenv(name, raising=False)
    subprocess.run(["git", "init", "-q", tmp_path / "p"], check=True)
    monkeypatch.chdir(tmp_path / "p")
    created = ms.create_project(to=tmp_path / "bucket")
    assert (created.created, created.space, created.collection) == (True, "p", "")
    for number in (1, 2):
        for path in ("images", "data/model"):
            Path(path).mkdir(parents=True, exist_ok=True)
            Path(path, "a").write_text(f"{path} {number}")
            assert ms.push(path, tag=f"v{number}").space == "p"
    return created


def test_pull_and_files(project):
    shutil.rmtree("images")
    reports = pickle.loads(pickle.dumps(ms.pull()))
    assert Path("images/a").read_text() == "images 2"
    assert reports[1].collection == ms.diff("images").collection == "images"
    with ms.open(project.directory, network=False) as node:
        space = node.space("p")
        for report in reports:
            files = pickle.loads(pickle.dumps(space.files(report.collection)))
            assert files.read("a") == f"{report.path} 2".encode()
            assert Path(files.checkout(), "a").read_text() == f"{report.path} 2"
            with pytest.raises(ms.ReadOnly):
                files.write("a", b"")
        assert space.at("images:v1").files("images").read("a") == b"images 1"
        assert space.at("images:main").files("images").read("a") == b"images 2"
        with pytest.raises(ms.NotFound, match="own table"):
            space.at("main")
        for version in ("images:v1", reports[1].version):
            with pytest.raises(ms.NotFound):
                space.at(version).files(reports[0].collection)


@pytest.mark.optional
@pytest.mark.parametrize("place", ["p", "."])
@pytest.mark.parametrize("has_node", [False, True])
def test_urls(project, place, has_node, tmp_path, monkeypatch):
    other = ms.pull("data/model", at="v1").version
    monkeypatch.chdir(tmp_path / place)
    fs = pytest.importorskip("fsspec").filesystem(
        "meshsync", skip_instance_cache=True, node=project.directory if has_node else None)
    assert fs.cat("model/files/a") == (b"data/model 1" if place == "p" else b"data/model 2")
    assert fs.cat("images@v1/files/a") == fs.cat("p.images@v1/files/a") == b"images 1"
    assert fs.cat("model@main/files/a") == b"data/model 2"
    assert fs.find("images") == ["images/files/a"]
    for url in (f"images@{other}/files/a", "model/images/a", "p/images/a", "p/files/a"):
        assert not fs.exists(url)
    if has_node:
        assert len(fs.find("")) == 2
        with pytest.raises(ms.ReadOnly):
            fs.pipe("images/files/b", b"")
        with pytest.raises(ms.ReadOnly):
            fs.mkdir("images/new")
        shutil.rmtree(tmp_path / "p/images")
        fs.erase("images/files/a", allow_pending=True)
        fs.invalidate_cache()
        assert fs.cat("model@v2/files/a") == b"data/model 2"
        assert not fs.exists("images@v1/files/a")


@pytest.mark.optional
def test_urls_with_only_a_key(project, tmp_path, monkeypatch):
    with ms.open(project.directory) as node:
        monkeypatch.setenv("MESHNODE_KEY", node.space("p").create_read_key("ci"))
    shutil.rmtree(project.directory)
    fs = pytest.importorskip("fsspec").filesystem("meshsync", skip_instance_cache=True)
    assert fs.cat("model@v1/files/a") == b"data/model 1"
    monkeypatch.chdir(tmp_path)
    assert fs.cat("p.images/files/a") == fs.cat("images/files/a") == b"images 2"
    assert fs.cat("model@v1/files/a") == b"data/model 1"
    assert not fs.exists("data/files/a")
