# SPDX-License-Identifier: Apache-2.0
"""A real SIGINT stops each long call before it completes, and the call can then be repeated."""

import asyncio
import ctypes
import operator
import os
import signal
import sys
import threading
import time
import types
from functools import partial

import pytest

import meshsync as ms
from meshsync import _core

KEYS = [f"{i:05}" for i in range(3000)]


@pytest.fixture(autouse=True)
def default_handler():
    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # A shell's jobs ignore it.
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture
def press(monkeypatch):
    """Make SIGINT arrive as an extension function starts. Returns the list of its results."""
    def arm(owner, name):
        results, real = [], getattr(owner, name)

        def pressed(*args):
            monkeypatch.undo()
            time.sleep(0.03)  # Signals are checked at most every 20 ms.
            # No bytecode runs between the two calls, so Python cannot handle the signal first.
            calls = map(operator.call, [partial(ctypes.CDLL(None)["raise"], int(signal.SIGINT)),
                                        partial(real, *args)])
            results.extend(filter(partial(operator.is_not, 0), calls))
            return results[0]
        monkeypatch.setattr(owner, name, pressed)
        return results
    return arm


@pytest.fixture
def table(space):
    """A table whose keys were all overwritten with equal values after the tag "v1"."""
    table = space.table("t")
    table.first = table.put("first", 1)
    table.update((key, 1) for key in KEYS)
    space.tag("v1")
    table.update((key, 1) for key in KEYS)
    return table


@pytest.mark.parametrize("function, call", [
    ("tag", lambda table: table.space.tag("v0", version=table.first)),
    ("tag_check", lambda table: table.space.check("v1")),
    ("diff_next", lambda table: list(table.space.diff("v1"))),
    ("compact", lambda table: table.space.compact()),
    ("erase", lambda table: table.space.erase("t", *KEYS[:40])),
])
def test_calls_of_a_space(table, press, function, call):
    version, results = table.space.version, press(_core, function)
    with pytest.raises(KeyboardInterrupt):
        call(table)
    assert not results and table.space.version == version
    call(table)


@pytest.mark.parametrize("schema", [None, {"n": int}])
def test_a_loop_that_passes_over_later_keys(space, schema):
    table = space.table("t", schema)
    table["z"] = {"n": 1}
    space.tag("early")
    table.update((f"{i:05}", {"n": 2}) for i in range(60_000))
    scan, seen = iter(space.at("early")["t"].items()), []
    before = signal.signal(signal.SIGALRM, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.001)
            seen.extend(scan)
            time.sleep(60)
    finally:
        signal.signal(signal.SIGALRM, before)
    assert seen + list(scan) == [("z", {"n": 1})]


def test_the_search_for_conflicts(table, press):
    with table.space.snapshot() as now:
        calls = types.SimpleNamespace(conflicts=now._conflicts)
        results = press(calls, "conflicts")
        with pytest.raises(KeyboardInterrupt):
            calls.conflicts()
        assert not results and calls.conflicts() == []


def test_history(space, press):
    fields = space.maps("m")
    with space.txn():
        for key in KEYS:
            fields["wide"][key] = 1
    results = press(_core, "history")
    with pytest.raises(KeyboardInterrupt):
        list(fields.history("wide"))
    assert not results and len(list(fields.history("wide"))) == 1


@pytest.mark.filterwarnings("ignore:many single writes")
def test_the_search_for_a_time(space, press):
    table = space.table("t")
    for key in KEYS[:300]:
        table[key] = 1
    results = press(sys.modules[type(space).__module__], "Snapshot")
    with pytest.raises(KeyboardInterrupt):
        space.at("2001-01-01T00:00Z")
    assert not results


def test_leave(table, press):
    results = press(type(table.space), "_leave")
    with pytest.raises(KeyboardInterrupt):
        table.space.leave(erase=True, force=True)
    assert not results and table.space.node.spaces() == []


def test_backup_restore_and_shrink(table, press, tmp_path):
    node, digest = table.space.node, table.space.digest
    press(_core, "backup")
    with pytest.raises(KeyboardInterrupt):
        node.backup(tmp_path / "backup")
    assert not (tmp_path / "backup").exists()
    node.backup(tmp_path / "backup")
    node.close()
    press(_core, "restore")
    with pytest.raises(KeyboardInterrupt):
        ms.restore(tmp_path / "backup", tmp_path / "copy")
    assert not (tmp_path / "copy").exists()
    ms.restore(tmp_path / "backup", tmp_path / "copy")
    files = {entry.name: entry.inode() for entry in os.scandir(node.path)}
    press(_core, "maintain")
    with pytest.raises(KeyboardInterrupt):
        ms.shrink(node.path)
    assert os.stat(f"{node.path}/data.mdb").st_ino == files["data.mdb"]
    assert set(os.listdir(node.path)) <= set(files)
    for folder in (node.path, tmp_path / "copy"):
        with ms.open(folder, network=False) as again:
            assert again.space("lab").digest == digest


def test_a_stalled_pipe(press, tmp_path):
    reader, writer = os.pipe()
    press(_core, "restore")
    with open(reader), open(writer, "w"), pytest.raises(KeyboardInterrupt):
        ms.restore(f"/dev/fd/{reader}", tmp_path / "copy")


def test_a_handler_that_returns_does_not_cancel(table, press):
    seen = []
    signal.signal(signal.SIGINT, lambda *_: seen.append((list(results), table["first"])))
    results = press(_core, "tag_check")
    assert table.space.check("v1") and seen == [([], 1)]


def test_a_handler_may_close_the_node(table, press):
    def stop(*_):
        table.space.node.close()
        raise SystemExit
    signal.signal(signal.SIGINT, stop)
    results = press(_core, "compact")
    with pytest.raises(SystemExit):
        table.space.compact()
    assert not results and table.space.node.closed


def commit(space):
    with space.txn(peers=1, timeout=600):
        space.table("t")["a"] = 1


def commit_in_a_task(space):
    async def main():
        async with space.txn(peers=1, timeout=600):
            space.table("t")["a"] = 1
    asyncio.run(main())


def join(space):
    with ms.open(space.node.path + "-far", network=False) as far:
        ticket = far.space("far").invite()
    space.node.join(ticket, wait=600)


@pytest.mark.parametrize("call", [commit, commit_in_a_task, join, lambda space: space.catch_up(600),
                                  lambda space: space.wait(peers=1, timeout=600)])
def test_waits(tmp_path, monkeypatch, call):
    with ms.open(tmp_path / "node") as node:
        space = node.space("lab")
        real = type(space)._wait_for
        timer = threading.Timer(0.02, signal.pthread_kill, (threading.get_ident(), signal.SIGINT))

        def wait_for(self, ready, timeout, failure):
            timer.start()
            real(self, ready, min(timeout, 60), failure)
        monkeypatch.setattr(type(space), "_wait_for", wait_for)
        started = time.monotonic()
        with pytest.raises(KeyboardInterrupt):
            call(space)
        assert time.monotonic() - started < 60, "the wait ran until its timeout"


@pytest.mark.parametrize("share, options", [(True, {}), (False, {"client": True}),
                                            (False, {"client": "auto"})])
def test_open_while_it_waits_for_another_process(tmp_path, run, share, options):
    with ms.open(tmp_path / "node", share=share):
        assert run(f"""
            import signal, sys, meshsync as ms
            signal.signal(signal.SIGINT, signal.default_int_handler)
            try:
                print(flush=True)
                ms.open(sys.argv[1], busy_wait_ms=60_000, **{options})
            except KeyboardInterrupt:
                print("stopped")""", tmp_path / "node", interrupt=True) == "\nstopped\n"


@pytest.mark.parametrize("call", ["space.wait(peers=1, timeout=600)", "owner.close(); node.peers()",
                                  "owner.close(); table['a'] = 1"])
def test_a_client_that_waits(tmp_path, run, call):
    assert run(f"""
        import signal, sys, meshsync as ms
        signal.signal(signal.SIGINT, signal.default_int_handler)
        owner = ms.open(sys.argv[1])
        node = ms.open(sys.argv[1], client=True, busy_wait_ms=60_000)
        space = node.space("lab")
        table = space.table("t")
        try:
            print(flush=True)
            {call}
        except KeyboardInterrupt:
            print("stopped")""", tmp_path / "node", interrupt=True) == "\nstopped\n"


def test_calls_of_a_table(space, press):
    table, rows = space.table("t"), {"id": range(20000), "v": range(20000)}
    empty = space.version
    for owner, function, call in (
            (_core, "load", lambda: table.load(rows, key="id")), (_core, "columns", table.columns),
            (_core, "columns", lambda: table.gather(iter(rows["id"]))),
            (_core, "undo", lambda: space.undo(to=empty, dry_run=True))):
        results, version = press(owner, function), space.version
        with pytest.raises(KeyboardInterrupt):
            call()
        assert not results and space.version == version
        call()
    assert len(table) == 20000
