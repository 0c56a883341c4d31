# SPDX-License-Identifier: Apache-2.0
"""A damaged journal costs only the damaged commits, and readers of the data file can read it."""

import contextlib
import json
import os
import shutil
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import meshsync as ms
import pytest

MESHNODE = shutil.which("meshnode") or "meshnode"
ROWS = 12
NOBODY = 65534
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="changes the user")


def secret(folder: Path) -> dict[str, Any]:
    path = folder.with_name("secret")
    return {"secret_file": str(path)} if path.exists() else {}


def cli(folder: Path, *words: str, **env: str) -> str:
    flags = [f"--secret-file={path}" for path in secret(folder).values()]
    done = subprocess.run([MESHNODE, "-d", folder, *flags, *words], env={**os.environ, **env},
                          capture_output=True, text=True, timeout=120, check=False)
    return done.stdout or done.stderr


def write(node: Any, value: int) -> None:
    for i in range(ROWS):
        node.space("s").table("t")[f"k{i:02}"] = value


def write_and_die(folder: Path, value: int) -> Path:
    program = (f"import os, meshsync\n"
               f"t = meshsync.open({str(folder)!r}, **{secret(folder)}).space('s').table('t')\n"
               f"for i in range({ROWS}): t[f'k{{i:02}}'] = {value}\nos._exit(0)")
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)
    return next(folder.glob("journal*"))


def count(folder: Path) -> int:
    with ms.open(folder, read_only=True, **secret(folder)) as node:
        return len(node.space("s").table("t"))


@pytest.fixture(scope="module", params=["plain", "encrypted"])
def crashed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("crashed") / "node"
    if request.param == "encrypted":
        folder.with_name("secret").touch(0o600)
        folder.with_name("secret").write_text(os.urandom(32).hex())
        ms.open(folder, encrypt=True, cost="minimal", **secret(folder)).close()
    return write_and_die(folder, 1)


@pytest.fixture
def journal(crashed: Path, tmp_path: Path) -> Path:
    shutil.copytree(crashed.parents[1], tmp_path / "copy")
    return tmp_path / "copy" / "node" / crashed.name


def records(journal: Path) -> list[int]:
    data = journal.read_bytes()
    return [at for at in range(0, len(data), 4096) if data[at + 8:at + 16] == data[8:16]]


def flip(journal: Path, record: int, at: int, bits: int) -> None:
    data = bytearray(journal.read_bytes())
    data[records(journal)[record] + at] ^= bits
    journal.write_bytes(data)


def repair(folder: Path) -> tuple[int, int]:
    result = json.loads(cli(folder, "--json", "repair"))
    assert "journal" not in cli(folder, "doctor").replace(str(folder), "")
    return result["lost_commits"], result["corrected_commits"]


def test_a_crash_raises_no_alarm(journal: Path) -> None:
    data = journal.read_bytes()
    last = records(journal)[-1]
    torn = data[last:last + 24] + struct.pack(">QI", len(records(journal)) + 1, 3000)
    end = last + -(-int.from_bytes(data[last + 32:last + 36], "big") // 4096) * 4096
    journal.write_bytes(data[:end] + torn + bytes(4096))
    assert "journal-damaged" not in cli(journal.parent, "doctor")
    assert "nothing to repair" in cli(journal.parent, "repair")
    assert count(journal.parent) == ROWS


def test_single_bits_are_corrected(journal: Path) -> None:
    for record, at in ((0, 1), (-1, 100), (-2, 34), (-3, 5), (-4, 31)):
        flip(journal, record, at, 4)
    assert count(journal.parent) == ROWS
    assert repair(journal.parent) == (0, 5)
    assert count(journal.parent) == ROWS


def test_repair_keeps_the_start_and_a_peer_returns_the_rest(journal: Path) -> None:
    folder = journal.parent
    bundle = str(folder.with_name("bundle"))
    cli(shutil.copytree(folder, folder.with_name("whole")), "bundle", "create", "s", bundle)
    flip(journal, -3, 100, 0xff)
    damaged = journal.read_bytes()
    assert "meshnode repair" in cli(folder, "put", "s", "t", "k", "1")
    assert repair(folder) == (3, 0)
    assert count(folder) == ROWS - 3
    assert next(folder.glob("journal*.damaged-*")).read_bytes() == damaged
    with ms.open(folder, **secret(folder)) as node:
        assert node.space("s").catch_up_state().cause == "repaired"
        node.space("s").table("t")["new"] = 1
    applied = cli(folder, "bundle", "apply", bundle)
    assert count(folder) == ROWS + 1, applied
    assert "nothing to repair" in cli(folder, "repair")


@pytest.mark.parametrize("how", ["garbled", "truncated", "missing"])
def test_a_lost_end_is_reported(journal: Path, how: str) -> None:
    folder = journal.parent
    lost = {"garbled": 1, "truncated": 2, "missing": len(records(journal))}[how]
    if how == "garbled":
        flip(journal, -1, 100, 0xff)
    elif how == "truncated":
        os.truncate(journal, records(journal)[-2])
    else:
        journal.unlink()
    assert f"lost the last {lost} commit" in cli(folder, "get", "s", "t", f"k{ROWS - 1}")
    assert f"lost the last {lost} commit" in cli(folder, "doctor")
    logged = subprocess.run([sys.executable, "-c", "import logging, meshsync; logging.basicConfig()"
                             f"\nmeshsync.open({str(folder)!r}, **{secret(folder)}).close()"],
                            capture_output=True, text=True, timeout=120, check=True).stderr
    assert f"lost the last {lost} commit" in logged
    assert f"lost the last {lost} commit" in cli(folder, "doctor")
    assert repair(folder) == (lost, 0)


def test_a_lost_end_is_reported_without_the_lock_file(journal: Path) -> None:
    folder = journal.parent
    (folder / "writer.lock").unlink()
    assert ms.salvage(shutil.copytree(folder, folder.with_name("whole")), **secret(folder)) == 0
    flip(journal, -1, 100, 0xff)
    assert "lost the last 1 commit" in cli(folder, "get", "s", "t", f"k{ROWS - 1}")
    assert repair(folder) == (1, 0)


def await_refusal(call: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    with pytest.raises(ms.WrongState, match="replaced"):
        while time.monotonic() < deadline:
            call()
            time.sleep(0.01)


def test_salvage_and_check(journal: Path) -> None:
    folder = journal.parent
    flip(journal, -3, 100, 0xff)
    with pytest.raises(ms.Corrupt, match=r"meshsync\.salvage"):
        ms.open(folder, **secret(folder))
    assert [ms.salvage(folder, **secret(folder)) for _ in range(2)] == [3, 0]
    with ms.open(folder, network=False, **secret(folder)) as node:
        assert len(node.space("s").table("t")) == ROWS - 3
        node.check()
        (folder / "data.mdb").unlink()
        await_refusal(node.check)


@pytest.mark.parametrize("line", [
    "rm -r node", "mv node/data.mdb node/aside", "mv node aside && cp -a old node",
    "cp old/data.mdb node", ": > node/data.mdb", "salvage"])
def test_a_reader_notices_a_replaced_store(journal: Path, line: str) -> None:
    folder = journal.parent
    shutil.copytree(folder, folder.with_name("old"))
    write_and_die(folder, 2)
    with ms.open(folder, read_only=True, **secret(folder)) as node:
        table = node.space("s").table("t")
        assert table["k11"] == 2
        if line == "salvage":
            flip(journal, -1, 100, 0xff)
            assert ms.salvage(folder, **secret(folder)) == 1
        else:
            subprocess.run(line, shell=True, check=True, cwd=folder.parent)
        time.sleep(0.05)  # The next read checks the files before it touches the map.
        for call in (lambda: table["k11"], lambda: table.get("none"), lambda: list(table),
                     node.spaces, node.check):
            with pytest.raises(ms.WrongState, match="open it again"):
                call()


def test_a_reader_follows_a_moved_store(journal: Path) -> None:
    folder = journal.parent
    with ms.open(folder, read_only=True, **secret(folder)) as node:
        write_and_die(folder.rename(folder.with_name("moved")), 2)
        assert node.space("s").table("t")["k11"] == 2


def test_the_stored_count_of_records(journal: Path) -> None:
    note = (journal.parent / "writer.lock").read_bytes()
    assert note[:-4] == journal.read_bytes()[16:24] + struct.pack(">Q", len(records(journal)))


@as_root
def test_a_backup_from_read_only_media(journal: Path, tmp_path: Path) -> None:
    folder, scratch, file = journal.parent, tmp_path / "scratch", str(tmp_path / "backup")
    if subprocess.run(["unshare", "-m", "true"], check=False).returncode:
        pytest.skip("needs a mount namespace")

    def backup() -> str:
        return subprocess.run(
            ["unshare", "-m", "sh", "-c", 'mount --bind -o ro "$0" "$0" && exec "$@"', folder,
             MESHNODE, "-d", folder, "backup", "--content", file,
             *(f"--secret-file={path}" for path in secret(folder).values())],
            env={**os.environ, "TMPDIR": str(scratch)}, capture_output=True, text=True,
            timeout=120, check=False).stderr

    scratch.mkdir()
    with ms.open(folder, network=False, **secret(folder)) as node:
        node.space("s").files("f").write("x", b"x" * 100_000)
        assert "another process is writing" in backup()
    (folder / "content").symlink_to((folder / "content").rename(tmp_path / "content"))
    write_and_die(folder, 2)
    assert not backup() and not list(scratch.iterdir())
    cli(folder.with_name("new"), "restore", file)
    with ms.open(folder.with_name("new"), network=False, **secret(folder)) as node:
        assert list(node.space("s").table("t").values()) == [2] * ROWS
        assert node.space("s").files("f").read("x") == b"x" * 100_000


def preload(folder: Path, source: str) -> str:
    library = str(folder.with_name("preload.so"))
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", library, "-"], input=source, text=True,
                   check=True)
    return f"{os.environ.get('LD_PRELOAD', '')} {library}"


def test_media_that_cannot_sync(journal: Path) -> None:
    library = preload(journal.parent,
                      "#include <errno.h>\nint fdatasync(int fd) { errno = EINVAL; return -1; }")
    assert "k11" in cli(journal.parent, "export", "s", "t", LD_PRELOAD=library)


@pytest.mark.parametrize("version", [(1, 0, 2), (0, 9, 90)])
def test_another_lmdb_is_refused(journal: Path, version: tuple[int, int, int]) -> None:
    library = preload(journal.parent, "char *mdb_version(int *a, int *b, int *c) "
                      "{{ *a = {}; *b = {}; *c = {}; return 0; }}".format(*version))
    assert "install a release of LMDB 0.9" in cli(journal.parent, "repair", LD_PRELOAD=library)
    assert count(journal.parent) == ROWS


@contextlib.contextmanager
def reader(folder: Path, before: str, after: str) -> Iterator[Callable[[], str]]:
    program = (f"import os, sys, meshsync\n{before}\n"
               f"t = meshsync.open({str(folder)!r}, read_only=True).space('s').table('t')\n"
               f"t['k11']\n{after}\nfor _ in sys.stdin: print(t['k11'], flush=True)")
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as child:
        def read() -> str:
            assert child.stdout is not None
            print(file=child.stdin, flush=True)
            return str(child.stdout.readline().strip())
        yield read


@as_root
@pytest.mark.parametrize("running", [False, True])
def test_a_reader_may_drop_its_privileges(tmp_path: Path, running: bool) -> None:
    folder = tmp_path / "node"
    node = ms.open(folder)
    write(node, 0)
    if not running:
        node.close()
    with reader(folder, "", f"os.chroot('/usr'); os.chdir('/'); os.setuid({NOBODY})") as read:
        assert read() == "0"
        node.close()
        write_and_die(folder, 1)
        assert read() == "1"
        for value in (2, 3):
            with ms.open(folder) as node:
                write(node, value)
                assert read() == str(value)
            assert read() == str(value)
            (folder / "journal").unlink()  # As release 0.3 does.


@as_root
def test_permissions_follow_the_data_file(tmp_path: Path) -> None:
    def access(path: Path) -> tuple[object, ...]:
        info = path.stat()
        return info.st_mode, info.st_uid, info.st_gid, [os.getxattr(path, name)
                                                        for name in os.listxattr(path)]

    data, name = tmp_path / "data.mdb", "system.posix_acl_access"
    entries = ((1, 6, -1), (2, 4, 1234), (4, 0, -1), (16, 4, -1), (32, 0, -1))
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    changes: list[Callable[[], None]] = [
        lambda: data.chmod(0o640), lambda: os.chown(data, NOBODY, NOBODY),
        lambda: data.chmod(0o600), lambda: os.setxattr(data, name, acl),
        lambda: os.removexattr(data, name)]
    with ms.open(tmp_path) as node:
        for value, change in enumerate(changes):
            change()
            write(node, value)
            assert access(tmp_path / "journal") == access(data)


def test_a_deleted_key_raises_an_alarm(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with ms.open(tmp_path / "node", network=False):
        (tmp_path / "node" / "identity.key").unlink()
        deadline = time.monotonic() + 120
        while "identity.key is missing" not in caplog.text:
            assert time.monotonic() < deadline
            time.sleep(0.1)


@pytest.mark.parametrize("moved", ["parent", "parent/node"])
def test_a_moved_node_keeps_writing(tmp_path: Path, caplog: pytest.LogCaptureFixture,
                                    moved: str) -> None:
    folder, deadline = tmp_path / "parent/node", time.monotonic() + 120
    folder.parent.mkdir()
    with ms.open(folder, network=False) as node:
        files = node.space("s").files("f")
        files.write("before", b"1" * 10_000)
        (tmp_path / moved).rename(tmp_path / "away")
        while "folder was moved" not in caplog.text:
            assert time.monotonic() < deadline
            time.sleep(0.1)
        write(node, 1)
        files.write("during", b"2" * 10_000)
        with pytest.raises(ms.Error, match="move it back"):
            node.space("other").contents.add(bytes(10_000))
        (tmp_path / "away").rename(tmp_path / moved)
        files.write("after", b"3" * 10_000)
        assert files.read("during") == b"2" * 10_000
        (folder / "content").rename(tmp_path / "away")
        while "writing has stopped" not in caplog.text:
            assert time.monotonic() < deadline
            time.sleep(0.1)
    assert count(folder) == ROWS and caplog.text.count("nothing is lost") == 1
