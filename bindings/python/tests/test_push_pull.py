# SPDX-License-Identifier: Apache-2.0
"""push() and pull() move exact versions, and readers of a pushed path see only whole versions."""

import os
import pickle
import shutil
import socket
import tempfile
import threading
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

import meshsync as ms

FIRST = {"a": b"1", "val/b": bytes(range(256)) * 400, "odd\udcff": b""}
SECOND = {"a": b"22", "val/b": FIRST["val/b"], "c": b"3"}


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("MESHNODE_DIR", "MESHNODE_KEY"):
        monkeypatch.delenv(name, raising=False)


def write(root, files):
    shutil.rmtree(root, ignore_errors=True)
    for name, data in files.items():
        Path(root, name).parent.mkdir(parents=True, exist_ok=True)
        Path(root, name).write_bytes(data)


def tree(root):
    return {str(path.relative_to(root)): path.read_bytes()
            for path in Path(root).rglob("*") if path.is_file()}


def push(files, path="d", **options):
    write(path, files)
    return ms.push(path, **options)


def test_versions_on_the_default_node(caplog):
    first = push(FIRST, tag="v1", message="first é")
    assert (first.created, first.added, first.copies, first.bytes) == (True, 3, 0, 102_401)
    assert os.path.samefile(first.directory, "meshnode-data")
    assert "this machine" in caplog.text
    assert not ms.push(Path("~/d.mesh")).created
    write("d", SECOND)
    changes = (("a", "modified", 1, 2), ("c", "added", 0, 1), ("odd\udcff", "removed", 0, 0))
    assert ms.status("d").files == ms.diff("d").files == changes
    with pytest.raises(ms.Conflict, match="force=True") as refused:
        ms.pull("d", at="v1")
    assert "modified: a" in refused.value.__notes__
    assert pickle.loads(pickle.dumps(refused.value)).reports[0].files[0].path == "a"
    second = ms.push("d")
    assert ms.diff("d", "v1", "main", only=["a", "c"]).files == changes[:2]
    new, old = ms.log("d").versions
    assert (new.id, new.parents, new.is_main) == (second.version, (first.version,), True)
    assert (old.message, old.tags, old.files, old.is_head) == ("first é", ("v1",), 3, False)
    assert abs(datetime.now(UTC) - old.time) < timedelta(hours=1)
    push({"a": b"4"})
    for dry_run, left in ((True, 3), (False, 2)):
        assert [one.id for one in ms.prune("d", keep=1, dry_run=dry_run).versions] == [new.id]
        assert len(ms.log("d").versions) == left
    write("d", SECOND)
    assert ms.pull("d", at="v1", force=True).pinned == first.version
    push(SECOND, "sub/e")
    shutil.rmtree("sub/e")
    assert [report.path for report in ms.pull()] == ["d", "sub/e"]
    assert (tree("d"), tree("sub/e")) == (FIRST, SECOND)
    with ms.open("meshnode-data"):  # The call attaches to it.
        assert ms.pull("d", at="main").removed == 2


def test_a_colleague_and_a_job():
    with ms.open("node", listen="127.0.0.1:0") as node:
        space = node.space(push(FIRST, node=node).space)
        ms.clone(space.invite(role="pusher"), "copy", node="other")
        assert tree("copy") == FIRST
        push(SECOND, node="node")
        with pytest.raises(ms.Conflict, match="merge=True"):
            push(FIRST | {"new": b"n"}, "copy")
        ms.pull("copy", at="main", merge=True)
        assert ms.push("copy").copies == 1
        ms.pull("d", at="main", node=node)
        assert tree("d") == SECOND | {"new": b"n"}

        key = space.create_read_key("ci")
        assert str(key) not in repr(key)
        shutil.copy("d.mesh", "job.mesh")
        ms.pull("job", key=key, only="val/**")
        assert tree("job") == {"val/b": FIRST["val/b"]}
        space.revoke_read_key("ci")
        with pytest.raises(ms.Refused):
            ms.pull("job", key=key, only="**")

        key = space.create_write_key("trainer")
        assert "write key" in [member.reason for member in space.access()]
        ms.pull("job", key=key, only="**")
        Path("job/result").write_bytes(b"r" * 3000)
        assert ms.push("job", key=key).copies == 1
        ms.pull("d", at="main", node=node)
        assert tree("d") == tree("job")


@contextmanager
def gate_before(path):
    """Takes the place of a listening socket. One connection passes while the event is set."""
    def pump(source, target):
        with suppress(OSError):
            while (data := source.recv(65536)) and gate.wait(60):
                target.sendall(data)

    def serve():
        with listener.accept()[0] as outer, socket.socket(socket.AF_UNIX) as inner:
            inner.connect(path + "2")
            back = threading.Thread(target=pump, args=(inner, outer), daemon=True)
            back.start()
            pump(outer, inner)
            inner.shutdown(socket.SHUT_RDWR)
            back.join(60)

    gate, server = threading.Event(), threading.Thread(target=serve, daemon=True)
    gate.set()
    os.rename(path, path + "2")
    with socket.create_server(path, family=socket.AF_UNIX) as listener:
        server.start()
        yield gate
        server.join(60)


@pytest.mark.parametrize("size", [1, 3000])
def test_a_job_stays_until_its_version_is_readable(size):
    """The member discards the version's history while its changes are held up."""
    with tempfile.TemporaryDirectory() as short, ms.open("node", listen=f"unix:{short}/s") as node:
        space = node.space(push({"a": b"1"}, node=node).space)
        key, phases = space.create_write_key("ci"), set()

        def interfere(now):
            if now.phase == "reading":
                gate.clear()
            elif now.phase == "sending" and now.phase not in phases:
                push({"a": b"2"}, node=node, offline=True)
                push({"a": b"3"}, node=node, offline=True)
                space.compact()
                gate.set()
            phases.add(now.phase)

        shutil.copy("d.mesh", "job.mesh")
        result = {"result": b"r" * size}
        with gate_before(f"{short}/s") as gate:
            version = push(result, "job", key=key, detach=True, progress=interfere).version
        ms.pull("d", at=version, node=node, offline=True)
        assert tree("d") == result


def test_an_encrypted_node():
    with ms.open("node", secret="ab" * 32, encrypt=True, cost="minimal") as node:
        push(FIRST, node="node")
        shutil.rmtree("d")
        ms.pull("d", node=node)
    assert tree("d") == FIRST
    with pytest.raises(ms.SecretError, match=r"node=meshsync\.open"):
        ms.push("d")
    with pytest.raises(ms.Closed):
        ms.push("d", node=node)


def test_progress_reports_and_cancels(node, capsys):
    with pytest.raises(ZeroDivisionError):
        push(FIRST, node=node, progress=lambda _: 1 / 0)
    with pytest.raises(ms.WrongState):
        ms.push("d", node=node, progress=lambda _: node.close())
    assert not os.path.exists("d.mesh")
    seen = []
    assert ms.push("d", node=node, progress=seen.append).created
    assert "reading" in {one.phase for one in seen}
    shutil.rmtree("d")
    ms.pull("d", node=node, progress=True)
    assert "installing: 3 of 3 files" in capsys.readouterr().err


@pytest.mark.parametrize("progress", ["False", "lambda _: None"])
def test_ctrl_c_ends_a_wait(node, run, progress):
    """The child waits for the path, which this process's push has locked."""
    program = f"""
        import signal
        import meshsync as ms
        signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores it.
        try:
            print(flush=True)
            ms.push("d", node="node", timeout=600, progress={progress})
        except KeyboardInterrupt:
            print("interrupted")"""
    outputs = []
    push(FIRST, node=node, progress=lambda now: now.phase != "reading" or outputs
         or outputs.append(run(program, interrupt=True)))
    assert outputs == ["\ninterrupted\n"]


def test_files_follow_main(node, exchange):
    space = node.space(push(FIRST, node=node).space)
    files = space.files("files")
    assert tree(files.checkout()) == FIRST
    push(SECOND, node=node)
    push({"a": b"branch"}, node=node, detach=True)
    for one in (files, pickle.loads(pickle.dumps(files))):
        assert {path: one.read(path) for path in one} == tree(one.checkout()) == SECOND
    for change in (lambda: files.write("a", b""), lambda: files.delete("a"),
                   lambda: files.add("d")):
        with pytest.raises(ms.ReadOnly, match="push"):
            change()

    space.alias("main", ms.log("d", node=node).versions[-1].id)
    assert files.read("a") == b"1"

    with ms.open("other", network=False) as other:
        copy = other.join(space.invite(role="member"))
        exchange(space, copy)
        shutil.copy("d.mesh", "e.mesh")
        theirs = push({"a": b"theirs"}, "e", node=other, force=True, offline=True).version
        push({"a": b"ours"}, node=node, force=True, offline=True)
        exchange(space, copy)
    for read in (files.checkout, lambda: space.at("main")):
        with pytest.raises(ms.Conflict, match=theirs):
            read()
    assert space.at(theirs).files("files").read("a") == b"theirs"


@pytest.mark.optional
def test_fsspec_follows_the_pin_or_else_main(node):
    pytest.importorskip("fsspec")
    from meshsync.fs import MeshFileSystem
    push(FIRST, node=node, tag="v1")
    push(SECOND, node=node)
    push({"a": b"branch"}, node=node, detach=True)
    fs = MeshFileSystem(node.path, network=False)
    assert fs.cat("d/files/a") == b"branch"
    os.remove("d.mesh")
    assert fs.cat(fs.find("d/files")) == {f"d/files/{name}": data for name, data in SECOND.items()}
    assert fs.open("d/files/val/b").read() == SECOND["val/b"]
    assert fs.cat("d@v1/files/a") == b"1"
    for change in (lambda: fs.pipe("d/files/a", b""), lambda: fs.rm("d/files/a")):
        with pytest.raises(ms.ReadOnly, match="push"):
            change()
    fs.erase("d/files/a")
    assert not fs.exists("d@v1/files/a")


def test_a_fetch_fills_the_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("MESHNODE_CACHE", str(tmp_path / "cache"))
    monkeypatch.delenv("MESHNODE_CACHE_SIZE")
    old, new = {"a": bytes(range(200))}, {"a": b"2" * 200}
    push(old, tag="v1", to="disk")
    push(new)
    assert ms.pull("d", at="v1", fetch=True).added == 1
    assert tree("d") == new
    shutil.rmtree("disk")
    ms.pull("d", at="v1", offline=True)
    assert tree("d") == old
    ms.pull("d", at="main", offline=True)
    assert tree("d") == new
