# SPDX-License-Identifier: Apache-2.0
"""A tag holds a consistent state of each file that is being written, or it is not made."""

import contextlib
import os
import shutil
import sqlite3
import subprocess
import sys
import time
import warnings

import pytest
from test_files import MIB, noise

import meshsync as ms

BANK = """
import select, sqlite3, sys
path, mode, reconnects = sys.argv[1:]
def connect():
    db = sqlite3.connect(path, timeout=0)
    db.executescript(f"pragma journal_mode={mode}; pragma wal_autocheckpoint=100")
    return db
db, step = connect(), 0
while not select.select([sys.stdin], [], [], 0.01)[0]:
    step += 1
    with db:
        for sign, key in (1, step % 100), (-1, 100 + step * 7 % 100):
            db.execute("update t set n = n + ?, pad = randomblob(900) where k = ?", (sign, key))
    if reconnects == "True":
        db.close()
        db = connect()
    if step == 1:
        print(flush=True)
"""


def eventually(condition):
    end = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


def tag(space, name, **options):
    """Returns "" for a whole tag. Otherwise it insists, and returns the warning."""
    try:
        space.tag(name, **options)
    except ms.WrongState as error:
        assert name not in [one.name for one in space.tags()]
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            space.tag(name, anyway=True, **options)
        return "".join(str(one.message) for one in caught) or str(error)
    return ""


def tagged(space, name):
    with space.at(name) as snapshot:
        files = snapshot.files("data")
        return {path: files.read(path) for path in files}


def committed(space, data):
    space.add_folder(data).sync()
    return space.version


def create(path, mode):
    db = sqlite3.connect(path)
    db.executescript(f"pragma journal_mode={mode}; create table t(k integer primary key, n, pad);"
                     "create index by_pad on t(pad)")
    with db:
        db.executemany("insert into t values (?, 0, randomblob(900))", zip(range(200)))
    return db


def totals(tmp_path, image):
    (tmp_path / "image").write_bytes(image)
    with contextlib.closing(sqlite3.connect(tmp_path / "image")) as db:
        assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
        return db.execute("select count(*), sum(n) from t").fetchone()


@pytest.fixture
def data(tmp_path):
    (tmp_path / "data").mkdir()
    return tmp_path / "data"


@pytest.fixture
def lab(tmp_path, data):
    with ms.open(tmp_path / "alone", network=False) as node:
        space = node.space("lab")
        space.add_folder(data)
        yield space


def test_an_open_log_is_tagged_as_it_was(lab, data):
    name, whole, sizes = "model.pt", noise(MIB), (50, 300_000, 700_000)
    (data / name).write_bytes(whole[:10])
    committed(lab, data)
    with open(data / name, "ab", 0) as log:
        for size in sizes:
            log.write(whole[log.tell():size])
            assert not tag(lab, f"v{size}")
    (data / name).unlink()
    for size in sizes:
        assert tagged(lab, f"v{size}") == {name: whole[:size]}


def test_half_written_files_are_named(lab, data):
    before = noise(9000)
    (data / "state").write_bytes(before)
    assert not tag(lab, "v1")
    with open(data / "state", "wb", 0) as state, open(data / "last.pt", "wb", 0) as checkpoint:
        state.write(b"s" * 10_000)
        checkpoint.write(b"c" * 10_000)
        warning = tag(lab, "v2")
    assert "data/state" in warning and "data/last.pt" in warning
    assert tagged(lab, "v2") == {"state": before}


def test_an_unusable_prefix_is_named_and_not_committed(lab, data):
    halves = {"rows.csv": b"1,2\n" * 99, "train.log": noise(9000), "empty": b"", "shrunk": b"s"}
    (data / "shrunk").write_bytes(b"whole")
    committed(lab, data)
    with contextlib.ExitStack() as stack:
        for name, half in halves.items():
            stack.enter_context(open(data / name, "wb", 0)).write(half)
        for version, synced in ("busy", {}), ("idle", halves), ("still-idle", halves):
            warning = tag(lab, version)
            assert all(f"data/{name} (" in warning for name in halves)
            assert tagged(lab, version) == {**synced, "shrunk": b"whole"}
            for name in halves:
                os.utime(data / name, (1000, 1000))  # The writers have been idle for long.
            with pytest.raises(ms.WrongState):
                committed(lab, data)
    assert not tag(lab, "v2")
    assert tagged(lab, "v2") == halves


def test_a_truncated_file_is_named_once(lab, data):
    (data / "rows.csv").write_bytes(b"1,2\n" * 9000)
    committed(lab, data)
    with open(data / "rows.csv", "wb", 0) as file:
        file.write(b"3,4\n" * 99)
        assert tag(lab, "v1").count("data/rows.csv") == 1


def test_overwritten_bytes_of_an_earlier_version_are_named(lab, data):
    (data / "f").write_bytes(noise(9000))
    version = committed(lab, data)
    (data / "f").write_bytes(b"x" * 5000)
    assert "data/f" in tag(lab, "v1", version=version)


def test_deleting_a_tag_frees_its_copies(lab, data):
    for name in "kept", "edited":
        (data / name).write_bytes(os.urandom(2 * MIB))
    assert not tag(lab, "v1")
    (data / "edited").write_bytes(b"short")
    assert not tag(lab, "v2")
    assert lab.contents.status().stored_bytes >= 4 * MIB
    lab.untag("v1")
    eventually(lambda: 2 * MIB <= lab.contents.status().stored_bytes < 3 * MIB)
    lab.untag("v2")
    eventually(lambda: lab.contents.status().stored_bytes < MIB)
    assert lab.files("data").read("kept") == (data / "kept").read_bytes()


@pytest.mark.parametrize("mode", ["delete", "persist", "wal"])
def test_a_database_is_tagged_with_its_commits_only(lab, data, tmp_path, mode):
    with contextlib.closing(create(data / "db", mode)) as db:
        for n in 1, 2:
            with db:
                db.execute("update t set n = ?", (n,))
            db.execute("update t set n = 99")
            assert not tag(lab, f"v{n}")
            db.rollback()
            (image,) = tagged(lab, f"v{n}").values()
            assert totals(tmp_path, image) == (200, 200 * n)


@pytest.mark.parametrize("mode", ["delete", "wal"])
def test_a_database_whose_program_crashed(lab, data, tmp_path, mode):
    with contextlib.closing(create(tmp_path / "db", mode)) as db:
        db.execute("pragma cache_size = 5")
        db.execute("update t set n = 1, pad = randomblob(900)")
        for path in tmp_path.glob("db*"):
            shutil.copy(path, data)
    warning = tag(lab, "v1")
    if mode == "wal":
        assert not warning and totals(tmp_path, tagged(lab, "v1")["db"]) == (200, 0)
    else:
        assert "data/db" in warning and not tagged(lab, "v1")


@pytest.mark.parametrize("reconnects", [False, True])
@pytest.mark.parametrize("mode", ["delete", "wal"])
def test_a_busy_database_is_never_torn(lab, data, tmp_path, mode, reconnects):
    create(data / "db", mode).close()
    command = [sys.executable, "-c", BANK, data / "db", mode, str(reconnects)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
        assert writer.stdout.readline()
        promised = [name for name in "abcdef" if not tag(lab, name)]
    assert writer.returncode == 0 and promised
    for name in promised:
        (image,) = tagged(lab, name).values()
        assert totals(tmp_path, image) == (200, 0)


def test_a_change_waits_for_an_open_database(lab, data):
    folder = lab.add_folder(data)
    with contextlib.closing(create(data / "db", "delete")):
        assert not tag(lab, "v1")
        lab.files("data").write("db", b"replaced")
        with pytest.raises(ms.WrongState, match="database is in use"):
            folder.sync()
        assert (data / "db").stat().st_size > 1000
    folder.sync()
    assert (data / "db").read_bytes() == b"replaced"


def test_the_holder_is_another_node(pair, data):
    here, there = pair
    there.contents.want("ask")
    before = noise(9000)
    (data / "f").write_bytes(before)
    there.wait(committed(here, data))
    names = (f"v{n}" for n in range(10))
    promised = next(name for name in names if not tag(there, name))
    (data / "f").write_bytes(b"x" * 5000)
    assert tagged(there, promised) == {"f": before}
    there.wait(committed(here, data))
    here.node.close()
    assert "data/f" in tag(there, "offline")


def test_logs_and_databases_reach_a_peer_without_a_tag(pair, data, tmp_path):
    copy = tmp_path / "copy"
    copy.mkdir()
    pair[0].add_folder(data)
    pair[1].add_folder(copy, "data")
    names = "events.out.tfevents.1", "reopened", "db"

    def step():
        held.write(b"x" * 200)
        with open(data / "reopened", "ab") as log:
            log.write(b"x" * 200)
        with db:
            db.execute("update t set pad = randomblob(900) where k = 1")
        return set(os.listdir(copy)) == {".meshsync", *names}

    with contextlib.closing(create(data / "db", "wal")) as db:
        with open(data / names[0], "wb", 0) as held:
            eventually(step)
        assert totals(tmp_path, (copy / "db").read_bytes()) == (200, 0)
