# SPDX-License-Identifier: Apache-2.0
"""Secrets unlock a node from every source, process and integration, and long reads of an encrypted
node stay within the memory for decrypted pages."""

import getpass
import multiprocessing
import operator
import os
import pickle
import subprocess
from multiprocessing.reduction import ForkingPickler

import pytest

import meshsync as ms

SECRET = "pässword 🔑 9f8e7d6c5b4a39281706f5e4d3c2b1a0 "
OTHER = b"\xff\x00 a binary secret keeps its line ending \r\n"


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "secret").write_bytes((SECRET + "\r\n").encode("utf-16"))
    (tmp_path / "other").write_bytes(OTHER)


def create(**options):
    node = ms.open("vault", encrypt=True, secret=SECRET, cost="minimal", **options)
    node.space("lab").table("notes")["k"] = b"marker"
    return node


def read(folder="vault", **options):
    with ms.open(folder, **options) as node:
        return node.space("lab").table("notes")["k"]


def test_sources(tmp_path, monkeypatch):
    create().close()
    for source in ({"secret": SECRET + "\n"}, {"secret": SECRET.encode("utf-8-sig")},
                   {"secret": lambda: SECRET}, {"secret_file": tmp_path / "secret"},
                   {"secret_command": "/bin/cat secret"},
                   {"secret_command": ["/bin/cat", "secret"]}):
        assert read(**source) == read(read_only=True, **source) == b"marker"
    for source, message in (({}, "secret_file="), ({"secret": SECRET.strip()}, "wrong"),
                            ({"secret": "\n"}, "empty"), ({"secret_file": SECRET}, "No such"),
                            ({"secret_file": "/dev/zero"}, "too long"),
                            ({"secret_command": "/bin/cat secret; exit 3"}, "status 3")):
        with pytest.raises(ms.SecretError, match=message) as raised:
            read(**source)
        assert SECRET.strip() not in str(raised.value)
    for source in ({"secret": 1}, {"secret": tmp_path}, {"secret": lambda: None}):
        with pytest.raises(TypeError):
            read(**source)
    with pytest.raises(ValueError, match="only one"):
        read(secret=SECRET, secret_file="secret")
    with pytest.raises(ZeroDivisionError):
        read(secret=lambda: 1 / 0)
    os.rename("secret", "meshsync.secret")
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))
    assert read() == b"marker"


def test_prompt(monkeypatch):
    answers = [SECRET, "typo", SECRET, SECRET, SECRET]
    monkeypatch.setattr(getpass, "getpass", lambda prompt: answers.pop(0))
    with pytest.raises(ms.SecretError, match="differ"):
        ms.open("vault", encrypt=True, secret=ms.PROMPT)
    assert not os.path.exists("vault")
    for _ in range(2):
        ms.open("vault", encrypt=True, secret=ms.PROMPT, cost="minimal", client="auto").close()
    assert not answers


def test_protect_convert_and_restore():
    with pytest.raises(ms.Invalid, match="encrypt=True"):
        ms.open("vault", secret=SECRET)
    with ms.open("vault") as node:
        node.space("lab").table("notes")["k"] = b"marker"
        for mode in ({}, {"read_only": True}, {"client": True}):
            with pytest.raises(ms.WrongState, match=r"meshsync\.encrypt"):
                ms.open("vault", encrypt=True, secret=SECRET, **mode)
    with pytest.warns(ms.ArgumentWarning, match="no effect"):
        read(secret=SECRET)
    ms.protect("vault", new_secret=SECRET, cost="minimal")
    assert ms.protection("vault")[:3] == (True, False, "minimal")
    ms.unprotect("vault", secret=SECRET)
    assert ms.protection("vault")[:3] == (False, False, None)
    ms.encrypt("vault", secret=SECRET, cost="minimal")
    with ms.open("vault", secret=SECRET) as node:
        node.backup("backup")
    ms.protect("vault", secret=SECRET, new_secret=OTHER, cost="minimal")
    assert ms.protection("vault")[:3] == (True, True, "minimal")
    for function in (read, ms.shrink, ms.encrypt):
        with pytest.raises(ms.SecretError):
            function("vault", secret=OTHER.rstrip())
        function("vault", secret_file="other")
    with pytest.raises(ms.SecretError):
        ms.restore("backup", "copy")
    ms.restore("backup", "copy", secret=SECRET)
    for folder, file in (("vault", "other"), ("copy", "secret")):
        assert b"marker" in subprocess.check_output(
            ["meshnode", "-d", folder, "get", "lab", "notes", "k", "--secret-file", file])


def test_an_open_node_unlocks_its_folder(run):
    with create() as node:
        assert ms.open("vault") is ms.open("vault", secret_file="secret") is node
        assert read(read_only=True) == read(client=True) == b"marker"
        with pytest.raises(ms.SecretError):
            ms.open("vault", secret=OTHER)
        run("""import meshsync as ms
node = ms.open("vault", client="auto", secret_file="secret")
node.space("lab").table("notes")["client"] = 1""")
        subprocess.check_call("meshnode -d vault put lab notes cli 1 --secret-file secret".split())
        assert len(node.space("lab").table("notes")) == 3
    with pytest.raises(ms.SecretError):
        read()


@pytest.mark.parametrize("method", ("fork", "spawn"))
def test_workers_that_started_before_the_node(method):
    with multiprocessing.get_context(method).Pool(1, maxtasksperchild=1) as pool, create() as node:
        lab = node.space("lab")
        lab.files("docs").write("a", b"file")
        for task, wanted in (((operator.getitem, (lab.table("notes"), "k")), b"marker"),
                             ((ms.Files.read, (lab.files("docs"), "a")), b"file")):
            assert pool.apply_async(*task).get(120) == wanted


@pytest.mark.optional
@pytest.mark.parametrize("method", ("fork", "spawn"))
def test_data_loader(method):
    torch = pytest.importorskip("torch")
    from meshsync.torch import Files
    with create() as node:
        files = node.space("lab").files("docs")
        files.write("a", b"file")
        loader = torch.utils.data.DataLoader(Files(files, transform=len), batch_size=None,
                                             num_workers=1, multiprocessing_context=method)
        assert list(loader) == [4]


def test_pickles_hold_no_key():
    with create() as node:
        table = node.space("lab").table("notes")
        reading, writing = os.pipe()
        with open(reading, "rb") as pipe:
            ms._core.secret_write(node._location.key, writing)
            os.close(writing)
            key = pipe.read()
        plain, shared = pickle.dumps(table), bytes(ForkingPickler.dumps(table))
        assert not any(key[-16:] in data or SECRET.encode() in data for data in (plain, shared))
    with pytest.raises(ms.SecretError):
        pickle.loads(plain)
    with ms.open("vault", secret_file="secret") as node:
        named = pickle.dumps(node.space("lab").table("notes"))
    for data in (named, shared):
        table = pickle.loads(data)
        with table.space.node:
            assert table["k"] == b"marker"


@pytest.mark.optional
def test_fsspec():
    fsspec = pytest.importorskip("fsspec")
    with pytest.raises(ms.Invalid, match="secret_file"):
        fsspec.filesystem("meshsync", node="vault", secret=SECRET)
    with create(), multiprocessing.get_context("spawn").Pool(1) as pool:
        files = fsspec.filesystem("meshsync", node="vault")
        assert pool.apply_async(files.cat_file, ("lab/notes/k",)).get(120) == b"marker"
    with fsspec.open("meshsync://lab/notes/k", node="vault", secret_file="secret") as file:
        assert file.read() == b"marker"
    ms.open("vault", secret=SECRET).close()


@pytest.mark.optional
def test_mlflow():
    pytest.importorskip("mlflow")
    from meshsync._mlflow import MeshDatasetSource
    with create() as node:
        table = node.space("lab").table("rows", {"a": "i8"})
        table["k"] = {"a": 1}
        source = MeshDatasetSource._resolve(table)
    with pytest.raises(ms.SecretError):
        source.load("frozen")
    assert list(source.load("frozen", secret=SECRET)["a"]) == [1]


def test_reads_of_ten_times_the_limit():
    values = {f"{i:04}": f"{i:04}" * 2700 for i in range(1000)}
    with create() as node:
        lab = node.space("lab")
        lab.tag("before")
        lab.table("values").update(values)
        lab.table("rows", {"text": "str"}).update({k: {"text": values[k]} for k in values})
    with ms.open("vault", secret=SECRET, pinned_bytes_max="1MiB") as node:
        lab = node.space("lab")
        table = lab.table("values")
        assert dict(table.items()) == values and len(table) == len(values)
        assert [row["text"] for row in lab.table("rows").values()] == list(values.values())
        assert list(lab.table("rows").columns()["text"]) == list(values.values())
        assert sum(1 for _ in lab.diff("before")) == 2 * len(values)
        assert all(table[key] == values[key] for key in values)
        with lab.txn():
            assert all(table[key] == values[key] for key in values)
        with lab.snapshot() as snapshot:
            views = [snapshot["values"].view(key) for key in snapshot["values"]]
        assert [bytes(view).decode() for view in views] == list(values.values())
        del views
