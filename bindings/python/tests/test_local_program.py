# SPDX-License-Identifier: Apache-2.0
"""A node keeps the locks of its process and the permissions of its folders, and reports when
inotify fails it."""

import fcntl
import json
import os
import shutil
import struct
import subprocess
import sys
import time
from pathlib import Path

import pytest

import meshsync as ms

GROUP = 54321 if os.getuid() == 0 else max([os.getgid(), *os.getgroups()])
ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
# Refuses the calls that have a file in the working directory, as an old kernel or a limit does.
SHIM = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
int access(const char *, int);
#define SHIM(type, name, when, code) type name(long a, long b, long c, long d, long e, long f) { \
    if ((when) && access(#name, 0) == 0) { errno = code; return -1; } \
    return ((type (*)(long, ...))dlsym(RTLD_NEXT, #name))(a, b, c, d, e, f, 0L); }
SHIM(long, syscall, a == 436, ENOSYS)
SHIM(int, unshare, 1, EPERM)
int clone(long a, long b, long c, long d, long e, long f, long g) { /* As in musl 1.2.5. */
    if ((c & 0x10000) && access("clone", 0) == 0) { errno = EINVAL; return -1; }
    return ((int (*)(long, ...))dlsym(RTLD_NEXT, "clone"))(a, b, c, d, e, f, g); }
SHIM(int, inotify_init1, 1, EMFILE)
SHIM(int, inotify_add_watch, 1, ENOSPC)
"""


@pytest.fixture(scope="module")
def shim(tmp_path_factory):
    path = tmp_path_factory.mktemp("shim") / "shim.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", path], input=SHIM, text=True,
                   check=True)
    return {**os.environ, "LD_PRELOAD": f"{os.environ.get('LD_PRELOAD', '')} {path}"}


def write(path, size):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data := os.urandom(size))
    os.utime(path, (time.time() - 3600,) * 2)  # Settled, even while it is open.
    return data


def is_locked(file):
    asked = struct.pack("hhqqq", fcntl.F_WRLCK, 0, 0, 0, 0)
    return struct.unpack("hhqqq", fcntl.fcntl(file, fcntl.F_OFD_GETLK, asked))[0] != fcntl.F_UNLCK


def locks():
    path = Path("out/db").absolute()
    data = write(path, 1_200_000)
    reader, writer = os.pipe2(os.O_NONBLOCK)
    with open(path, "r+b") as file, ms.open("node") as node:
        fcntl.lockf(file, fcntl.LOCK_SH)
        space = node.space("lab")
        folder = space.add_folder("out")
        with pytest.raises(ms.WrongState, match="'db' is not synced"):  # It stays open.
            folder.sync()
        assert space.files("out").read("db") == data and is_locked(file)
        os.close(writer)
        assert os.read(reader, 1) == b"", "no thread keeps a copy of the program's descriptors"
        if (child := os.fork()) == 0:
            is_kept = False
            try:
                fcntl.lockf(file, fcntl.LOCK_SH)
                with ms.open("node", client=True) as client:
                    assert client.space("lab").files("out").read("db") == data
                    client.space("lab").contents.add(path)
                is_kept = "POSIX" in Path(f"/proc/self/fdinfo/{file.fileno()}").read_text()
            finally:
                os._exit(not is_kept)
        assert os.waitpid(child, 0)[1] == 0 and is_locked(file)
        for step in (lambda: space.tag("t", anyway=True),
                     *[lambda: space.files("up").add(path, "db")] * 2,
                     lambda: space.files("out").write("db", b"replaced"), folder.sync):
            step()
            assert is_locked(file)
        os.close(os.dup(file.fileno()))
        assert not is_locked(file), "an ordinary close does release the lock"


@pytest.mark.parametrize("refused", [(), ("syscall",), ("syscall", "unshare"),
                                     ("syscall", "unshare", "clone")])
def test_locks_are_kept(tmp_path, shim, refused):
    for name in refused:
        (tmp_path / name).touch()
    subprocess.run([sys.executable, __file__, "locks"], cwd=tmp_path, env=shim, check=True,
                   timeout=120)


def watches():
    limits = {"inotify_init1": "max_user_instances", "inotify_add_watch": "max_user_watches"}
    for name in limits:
        Path(name).touch()
    with ms.open("node") as node:
        folder = node.space("lab").add_folder("out")
        for count, (name, limit) in enumerate(limits.items(), 1):
            write(Path("out", name), 10)
            folder.sync()
            assert limit in folder.status().reason and folder.status().files == count
            os.unlink(name)
        folder.sync()
        assert folder.status().reason == ""


def test_missing_watches_are_reported_until_they_return(tmp_path, shim):
    subprocess.run([sys.executable, "-Werror", __file__, "watches"], cwd=tmp_path, env=shim,
                   check=True, timeout=120)


def finds(run, code):
    findings = json.loads(run("doctor", "--json", check=False).stdout)["findings"]
    return next(finding for finding in findings if finding["code"] == code)


def test_meshnode_reports_missing_watches(tmp_path, shim):
    command = [os.environ["MESHNODE"], "-d", tmp_path / "node"]

    def run(*words, check=True):
        return subprocess.run([*command, *words], capture_output=True, text=True, check=check,
                              timeout=120)

    (tmp_path / "inotify_add_watch").touch()
    run("space", "create", "lab")
    run("folder", "add", "lab", tmp_path / "out")
    with subprocess.Popen([*command, "run", "--listen", "127.0.0.1:0"], cwd=tmp_path,
                          env=shim) as daemon:
        try:
            until(lambda: run("peers", check=False).returncode == 0)
            folder, = json.loads(run("folder", "sync", "lab", "--json").stdout)["folders"]
            for text in (folder["reason"], run("folder", "status", "lab").stdout,
                         finds(run, "folder-unwatched")["evidence"][0]):
                assert "fs.inotify.max_user_watches" in text
        finally:
            daemon.terminate()


def until(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.1)


def access(path):
    return (oct(path.stat().st_mode), path.stat().st_gid,
            {name: os.getxattr(path, name) for name in os.listxattr(path) if "acl" in name})


def restrict(path, mode, acl=None):
    os.chown(path, -1, GROUP)
    if acl:  # One user may read, and the group may not.
        entries = (1, 7, -1), (2, 5, 4242), (4, 0, -1), (16, 5, -1), (32, 0, -1)
        os.setxattr(path, acl, b"\2\0\0\0" + b"".join(struct.pack("<HHi", *e) for e in entries))
    path.chmod(mode)
    return access(path)


class Pair:
    """Two connected nodes with a folder each."""

    def __init__(self, top, a, b, modes):
        self.top, self.here, self.there = top, top / "here", top / "there"
        self.a = a.space("lab")
        self.b = b.join(self.a.invite())
        self.mine = self.a.add_folder(self.here, "f", all_modes=modes)
        self.theirs = self.b.add_folder(self.there, "f", all_modes=modes)

    def settle(self):
        def tree(top):
            return {path.relative_to(top): path.is_dir() or path.read_bytes()
                    for path in top.rglob("*") if ".meshsync" not in path.parts}

        def is_equal():
            self.theirs.sync()
            self.mine.sync()
            try:
                return tree(self.here) == tree(self.there)
            except FileNotFoundError:
                return False

        until(is_equal)


@pytest.fixture(params=[False, True], ids=["plain", "modes"])
def pair(tmp_path, request):
    umask = os.umask(0o022)
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as a, ms.open(tmp_path / "b") as b:
        yield Pair(tmp_path, a, b, request.param)
    os.umask(umask)


def test_permissions_outlast_the_changes_of_a_peer(pair):
    here, there = pair.here, pair.there
    sizes = {"tiny": 9, "small": 900, "large": 1_200_000}
    for name, size in sizes.items():
        for path in (name, f"{name}.d/sub/file", f"vault/{name}"):
            write(here / path, size)
    (here / "empty").mkdir()
    kept = {name: restrict(here / name, 0o640, ACL) for name in sizes}
    kept |= {f"{name}.d": restrict(here / f"{name}.d", 0o2750, ACL) for name in sizes}
    kept["empty"] = restrict(here / "empty", 0o700)
    restrict(here / "vault", 0o700)
    pair.settle()

    def check(prefix):
        pair.settle()
        assert {name: access(here / (prefix + name)) for name in kept} == kept

    for name, size in sizes.items():
        (there / name).chmod(0o666)
        write(there / name, size)
    check("")
    for name in kept:
        (there / name).rename(there / f"new-{name}")
    for name in sizes:
        (there / "vault" / name).rename(there / f"out-{name}")
    check("new-")
    assert [(here / f"out-{name}").stat().st_mode & 0o077 for name in sizes] == [0, 0, 0]
    # Renamed and edited in one transaction.
    table = pair.b.table("f")
    with pair.b.txn():
        table["new-tiny.2"] = b"edited"
        del table["new-tiny"]
    until((here / "new-tiny.2").exists)
    pair.settle()
    assert access(here / "new-tiny.2") == kept["tiny"]
    for deleter in (there, here):
        (here / ".meshsync").chmod(0o755)
        subprocess.run(["rm", "-rf", *(deleter / f"new-{name}" for name in kept)], check=True)
        pair.settle()
        (there / "new-empty").mkdir()
        for name, size in sizes.items():
            write(there / f"new-{name}", size)
            write(there / f"new-{name}.d/other", size)
        check("new-")
        assert (here / ".meshsync").stat().st_mode & 0o077 == 0
    (here / "new-small").unlink()
    pair.settle()
    assert pair.mine.restore("new-small") == 1
    until((here / "new-small").exists)
    check("new-")
    subprocess.run(["rm", "-r", there / "new-small.d"], check=True)
    pair.settle()
    write(there / "late/other", 10)  # The second half of a rename.
    pair.settle()
    assert (here / "late").stat().st_mode & 0o007 == 0


def test_private_bytes_stay_private_under_another_name(pair):
    table = pair.b.table("f")
    # The old path, what it holds afterwards, the new path, and the bytes that are appended.
    moves = [("notes.txt", None, "diary.md", b"+"), ("key", None, "sub/key", b"+" * 70),
             ("vault/pin", None, "pin", b"+"), ("draft", None, "public", b""),
             ("pay", b"new", "earlier", b""), ("log", b"next", "log.1", b"+"),
             ("memo", None, "far/away.md", b"+" * 200), ("vault/tan", None, "code", b"+")]
    data = {name: write(pair.here / name, 30)
            for name in ("public", "vault/stays", *(move[0] for move in moves))}
    for old, *_ in moves:
        (pair.here / old.split("/")[0]).chmod(0o700 if "/" in old else 0o600)
    pair.settle()
    for number, (old, successor, new, added) in enumerate(moves):
        with pair.b.txn():
            table[new] = data[old] + added
            table[f"unrelated{number}"] = b"%d" % number
            if successor is None:
                del table[old]
            else:
                table[old] = successor
        until((pair.here / f"unrelated{number}").exists)
        pair.settle()
        assert (pair.here / new).stat().st_mode & 0o077 == 0, new
        assert (pair.here / f"unrelated{number}").stat().st_mode & 0o044 == 0o044


def test_a_restriction_passes_to_what_may_be_the_same_file(pair):
    here, table = pair.here, pair.b.table("f")
    data = {name: write(here / name, 60) for name in ("one", "two", "three", "four", "open")}
    private, *_ = [restrict(here / name, 0o640, ACL) for name in data if name != "open"]
    pair.settle()

    def change(old, new):
        with pair.b.txn():
            for name, value in new.items():
                table[name] = value
            if old:
                del table[old]
        until(lambda: not (here / old).exists() if old else all((here / n).exists() for n in new))
        pair.settle()
        return {name for name in new if not (here / name).stat().st_mode & 0o004}

    assert change("one", {"a/rewritten": b"short"}) == {"a/rewritten"}
    assert access(here / "a/rewritten") == private
    assert change("two", {f"set/{i}": os.urandom(60) for i in range(20)}) == set()
    assert change(None, {"late": b"title" + data["two"], "news": os.urandom(60)}) == {"late"}
    many = {f"{i}.txt": os.urandom(60) for i in range(20)}
    assert change("three", {**many, "b/grown": data["three"] * 3}) == {"b/grown"}
    assert change("four", {"open": data["four"] + b"+"}) == {"open"}


def test_a_restored_node_keeps_permissions_through_renames(tmp_path, request):
    umask = os.umask(0o022)
    request.addfinalizer(lambda: os.umask(umask))
    with ms.open(tmp_path / "b", listen="127.0.0.1:0") as b:
        with ms.open(tmp_path / "a") as a:
            pair = Pair(tmp_path, b, a, False)
            write(pair.here / "first", 9)
            pair.settle()
        source, restored = pair.here, pair.there
        shutil.copytree(tmp_path / "a", tmp_path / "backup")
        for name, size in {"vault/sub/large": 200_000, "vault/tiny": 9, "memo": 900}.items():
            write(source / name, size)
        with ms.open(tmp_path / "a") as a:
            pair.theirs = a.space("lab").add_folder(restored, "f")
            pair.settle()
        kept = restrict(restored / "vault", 0o750), restrict(restored / "memo", 0o640)
        (source / "vault").rename(source / "attic")
        (source / "letter").write_bytes((source / "memo").read_bytes() * 3)
        (source / "memo").unlink()
        write(source / "public/file", 5000)
        pair.mine.sync()
        with ms.open(tmp_path / "backup") as a:
            a.space("lab").add_folder(restored, "f")
            until(lambda: all((restored / name).exists() for name in ("attic", "letter", "public")))
        assert (access(restored / "attic"), access(restored / "letter")) == kept
        assert (restored / "public").stat().st_mode & 0o055 == 0o055


def test_new_files_and_conflict_copies_inherit(pair):
    here, there = pair.here, pair.there
    (here / "team").mkdir()
    restrict(here / "team", 0o2770, DEFAULT_ACL)
    write(here / "team/own/file", 9)
    names = {"tiny": 9, "large": 1_200_000, **{f"a/b/{i}": 900 for i in range(10)}}
    for name, size in names.items():
        write(there / "team" / name, size)
    pair.settle()
    for name in (*names, "a", "a/b"):
        model = "team/own/file" if name in names else "team/own"
        assert access(here / "team" / name) == access(here / model), name

    pair.theirs.remove()
    write(pair.top / "pay", 900)
    private = restrict(pair.top / "pay", 0o640, ACL)
    (pair.top / "pay").rename(here / "pay")
    pair.mine.sync()
    write(there / "pay", 901)
    pair.theirs = pair.b.add_folder(there, "f")
    until(lambda: len(list(here.glob("pay*"))) == 2)
    pair.settle()
    assert [access(path) for path in here.glob("pay*")] == [private] * 2


if __name__ == "__main__":
    globals()[sys.argv[1]]()
