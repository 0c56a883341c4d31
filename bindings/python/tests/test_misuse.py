# SPDX-License-Identifier: Apache-2.0
"""Misuse raises and never crashes: closed and forked nodes, threads, finalizers, process exit."""

import contextlib
import datetime
import gc
import os
import pickle
import random
import sys
import threading
import time

import pytest

import meshsync as ms
from conftest import wait_child


def everything(node):
    """Return a space, an open transaction, and sample calls on every type of object."""
    space = node.space("lab")
    table = space.table("notes")
    table.update((str(i), i) for i in range(100))
    snapshot = space.snapshot()
    txn = space.txn().__enter__()
    watch = table.watch(since="")
    scan = iter(table)
    next(scan)
    held = snapshot["notes"]
    return space, txn, [
        lambda: table["1"], lambda: table.put("1", 1), lambda: list(table), lambda: len(table),
        lambda: held["1"], lambda: next(scan), snapshot._info, lambda: next(watch),
        lambda: space.digest, space.snapshot, lambda: space.table("other"), space.invite,
        lambda: space.wait(timeout=0), node.stats, node.peers, lambda: node.id, txn._commit]


def test_use_after_close(tmp_path):
    node = ms.open(tmp_path / "a", network=False)
    _, _, calls = everything(node)
    node.close()
    node.close()
    for call in calls:
        with pytest.raises((ms.Closed, ms.WrongState)):
            call()
    del calls
    gc.collect()
    with ms.open(tmp_path / "a", network=False) as again:
        assert len(again.space("lab").table("notes")) == 100


def test_use_of_closed_parts(space):
    table = space.table("notes")
    table.update(a=1, b=2)
    snapshot, watch, txn = space.snapshot(), table.watch(), space.txn()
    scan = iter(snapshot["notes"])
    with txn:
        inside = iter(table)
    for part in (snapshot, watch):
        part.close()
        part.close()
    for call in (lambda: next(scan), lambda: next(watch), lambda: next(inside),
                 txn.__enter__, snapshot._info):
        with pytest.raises((ms.Closed, ms.WrongState)):
            call()


def close_while_others_work(node):
    table = node.space("lab").table("notes")
    ended = []

    def work(call):
        try:
            while True:
                call()
        except ms.Closed:
            ended.append(1)

    calls = (lambda: table.put("a", 1), lambda: table.get("a"), lambda: list(table.items()),
             lambda: len(table), lambda: next(table.watch()),
             lambda: node.space("lab").snapshot().close())
    threads = [threading.Thread(target=work, args=(call,)) for call in calls]
    for thread in threads:
        thread.start()
    time.sleep(0.05)
    node.close()
    for thread in threads:
        thread.join(10)
    assert len(ended) == len(threads)


def test_close_while_others_work(tmp_path):
    for _ in range(3):
        close_while_others_work(ms.open(tmp_path / "a", network=False))


def test_threads_on_one_object(space):
    table = space.table("notes")
    table.update((str(i), i) for i in range(300))
    snapshot = space.snapshot()
    held = snapshot["notes"]
    scan = iter(held)
    wrong, seen = [], []

    def work():
        try:
            for i in range(300):
                assert held[str(i)] == i and len(held) == 300
            for key in scan:
                seen.append(key)
        except Exception as error:  # Report it to the main thread.
            wrong.append(error)

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)  # Switch threads as often as possible.
    try:
        threads = [threading.Thread(target=work) for _ in range(6)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    finally:
        sys.setswitchinterval(interval)
    assert wrong == [] and sorted(seen) == sorted(map(str, range(300)))


def test_a_finaliser_in_the_middle_of_a_call(space):
    """The garbage collector runs a finalizer during a read, which reads the same snapshot."""
    table = space.table("notes")
    # The collector runs only in Python code, such as the code that decodes a time.
    days = [[datetime.datetime(2000 + i, 1, 1, tzinfo=datetime.UTC), {"x": [i]}] for i in range(50)]
    table["a"] = days
    held = space.snapshot()["notes"]
    told = []

    def again(phase, info):
        try:
            told.append(held["a"])
        except ms.WrongState as error:
            told.append(error)

    before = gc.get_threshold()
    gc.callbacks.append(again)
    gc.set_threshold(5)
    try:
        assert held["a"] == days
    finally:
        gc.callbacks.remove(again)
        gc.set_threshold(*before)
    assert any(isinstance(one, ms.WrongState) for one in told)


def test_views(tmp_path):
    """The memory behind a view stays unchanged until the view is released."""
    node = ms.open(tmp_path / "a", network=False, snapshot_ms_max=1000)
    table = node.space("lab").table("notes")
    table["a"] = b"x" * 10000
    with node.space("lab").snapshot() as snapshot:
        held = snapshot["notes"].view("a")
    live = table.view("a")
    for i in range(300):
        table[f"{i % 7}"] = bytes([i % 256]) * 20000
    table["a"] = b"y"
    assert held == live == b"x" * 10000 and held.readonly
    with pytest.raises(BufferError, match="2 views"):
        node.close()
    with pytest.raises(ms.WrongType):
        table["n"] = 5
        table.view("n")
    del held, live
    node.close()


def test_views_past_the_age_of_a_snapshot(tmp_path):
    """A view keeps its snapshot from expiring while the store is being written."""
    with ms.open(tmp_path / "a", network=False, snapshot_ms_max=300) as node:
        space = node.space("lab")
        table = space.table("notes")
        table["a"] = b"x" * 10000
        table.update((f"k{i:03}", i) for i in range(100))
        kept, left = space.snapshot(), space.snapshot()
        view, left_notes = kept["notes"].view("a"), left["notes"]
        scan = iter(space.snapshot()["notes"].items())
        begun = [next(scan) for _ in range(3)]
        until = time.monotonic() + 0.6
        while time.monotonic() < until:
            table.update({"a": b"y" * 10000, **{f"k{i:03}": -i for i in range(100)}})
        assert view == b"x" * 10000 and kept["notes"]["k005"] == 5
        with pytest.raises(ms.Expired, match="take another"):
            left_notes["a"]
        begun.extend(scan)
        assert begun[0] == ("a", b"x" * 10000)
        assert begun[1:] == [(f"k{i:03}", i) for i in range(100)]
        view.release()


def test_threads_on_everything(tmp_path):
    """Threads share objects of every type. Each call either succeeds or raises a clear error."""
    with ms.open(tmp_path / "a", network=False) as node:
        space = node.space("lab")
        notes, rows = space.table("notes"), space.table("rows", {"x": int}, by_column=True)
        notes.update((f"{i:03}", i) for i in range(200))
        rows.update((f"{i:03}", (i,)) for i in range(50))
        shared = {"snapshot": space.snapshot(), "scan": iter(notes), "txn": space.txn()}
        watch = space.watch(since="")
        until, wrong, done = time.monotonic() + 2, [], set()

        def renew(name, make):
            old, shared[name] = shared[name], make()
            close = getattr(old, "close", None)
            if close is not None:
                close()

        def write():
            with shared["txn"]:
                notes["t"] = 1
                notes["u"] = 1

        calls = [
            lambda: renew("snapshot", space.snapshot), lambda: renew("scan", lambda: iter(notes)),
            lambda: renew("txn", space.txn), lambda: write(), lambda: next(shared["scan"], None),
            lambda: shared["snapshot"]["notes"]["007"], lambda: list(shared["snapshot"]["rows"]),
            lambda: shared["snapshot"]["rows"].items(), lambda: watch.next(timeout=0),
            lambda: rows.put("new", {"x": 1}), lambda: notes.entry("007"), lambda: space.digest,
            lambda: list(space.conflicts()), lambda: bytes(notes.view("text")), node.stats,
            lambda: notes.put("text", "t" * 100), space.tables, lambda: rows.get("007"),
            lambda: notes.update(a=1, b=2), lambda: space.wait(timeout=0)]

        def work(seed):
            drawn = random.Random(seed)
            while time.monotonic() < until:
                call = drawn.choice(calls)
                try:
                    call()
                    done.add(calls.index(call))
                except (ms.Error, StopIteration):
                    pass
                except BaseException as error:  # Report it to the main thread.
                    wrong.append((calls.index(call), error))
                    return

        threads = [threading.Thread(target=work, args=(seed,)) for seed in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(20)
        assert len(done) == len(calls), "each of them works, too"
        assert not wrong and not any(thread.is_alive() for thread in threads)
        assert notes["007"] == 7 and rows["007"] == {"x": 7}


def test_a_forked_child(tmp_path):
    node = ms.open(tmp_path / "a", network=False)
    _, txn, calls = everything(node)
    child = os.fork()
    if child == 0:
        code = 1
        try:
            refused = 0
            for call in calls:
                try:
                    call()
                except ms.Forked:
                    refused += 1
            with ms.open(tmp_path / "b", network=False) as own:
                own.space("lab").table("notes")["a"] = 1
            with ms.open(tmp_path / "a", read_only=True) as parents:
                assert len(parents.space("lab").table("notes")) == 100
            code = 0 if refused == len(calls) else 2
            del calls, txn, call
            gc.collect()
        finally:
            os._exit(code)
    assert wait_child(child) == 0
    txn.__exit__(None, None, None)
    node.space("lab").table("notes")["after"] = 1
    node.close()


def test_workers_while_the_parent_writes(tmp_path):
    """The parent forks while its threads use the node, and each child reads the node's folder."""
    with ms.open(tmp_path / "a", network=False) as node:
        table = node.space("lab").table("notes")
        table["a"] = 0
        going = True

        def write():
            count = 0
            while going:
                count += 1
                table.update(a=count, b=count)
                with node.space("lab").snapshot() as seen:
                    assert seen["notes"]["a"] == seen["notes"]["b"]

        writers = [threading.Thread(target=write) for _ in range(2)]
        for writer in writers:
            writer.start()
        children = []
        for _ in range(8):
            time.sleep(0.01)
            children.append(os.fork())
            if children[-1] == 0:
                code = 1
                try:
                    with ms.open(tmp_path / "a", read_only=True) as beside:
                        with beside.space("lab").snapshot() as seen:
                            code = 0 if seen["notes"]["a"] == seen["notes"].get("b", 0) else 2
                finally:
                    os._exit(code)
        codes = [wait_child(child) for child in children]
        going = False
        for writer in writers:
            writer.join()
        assert codes == [0] * 8


def test_nothing_is_kept(space):
    """Hundreds of calls of each kind, failing ones included, leave no object behind."""
    table, rows = space.table("notes"), space.table("rows", {"x": float, "s": str})
    table["a"] = {"b": [1, 2.5, "c", None]}
    rows["a"] = {"x": 1, "s": "t"}
    table["text"] = "t" * 100
    held = space.snapshot()
    tags = space.sets("tags")["a"]
    apart = space.table("apart", {"x": float, "s": str}, by_column=True)
    apart.update(a=(1, "t"), b=(2, None))

    def refused(call, *args):
        try:  # pytest.raises() would itself retain objects.
            call(*args)
        except (TypeError, ValueError, KeyError, OverflowError):
            return
        raise AssertionError(args)

    def inside():
        with contextlib.suppress(ZeroDivisionError), space.txn():
            table["a"] = {"b": 1}
            rows["b"] = (2, "s")
            assert table["a"] == {"b": 1} and list(tags) == []
            raise ZeroDivisionError

    calls = [lambda: table["a"], lambda: list(table.items()), lambda: rows["a"], inside,
             lambda: table.entry("a"), lambda: rows.columns()["s"], lambda: rows.gather(["a", "x"]),
             lambda: rows.__arrow_c_stream__(), lambda: bytes(table.view("text")),
             lambda: space.snapshot().close(), space.info, space.tables, space.node.stats,
             lambda: next(table.watch(since="")), lambda: list(space.conflicts()),
             lambda: held["notes"]["a"], lambda: refused(table.__getitem__, "x"),
             lambda: refused(rows.put, "x", {"y": 1}), lambda: refused(rows.put, "x", {"x": "s"}),
             lambda: refused(table.put, "x", [object()]), lambda: refused(table.view, "x"),
             lambda: refused(table.put, "x", {"k" * 40: [b"x" * 90, 2**70]}),
             lambda: list(apart.items()), lambda: apart.columns()["s"], lambda: apart.get("x"),
             lambda: apart.put("a", (1, "t")), lambda: refused(apart.put, "a", {"s": 5}),
             lambda: next(iter(table.items())), lambda: refused(table.update, [("a",)])]
    for call in calls:
        grown = []
        while len(grown) < 4 and min(grown, default=100) >= 100:  # Allow for caches that grow.
            gc.collect()
            before = sys.getallocatedblocks()
            for _ in range(200):
                call()
            gc.collect()
            grown.append(sys.getallocatedblocks() - before)
        assert min(grown) < 100, (calls.index(call), grown)


def test_a_table_in_another_process(run, tmp_path):
    with ms.open(tmp_path / "a", network=False) as node:
        rows = node.space("lab").table("rows", {"x": int})
        rows["a"] = {"x": 1}
        told = run("""
            import pickle, sys
            table = pickle.loads(bytes.fromhex(sys.argv[1]))
            print(table["a"], table.space.node.read_only)
            """, pickle.dumps(rows).hex())
        assert told == "{'x': 1} True\n"
        with pytest.raises(TypeError, match="freeze"):
            pickle.dumps(node.space("lab").snapshot()["rows"])


def test_the_end_in_the_middle(run, tmp_path):
    assert "over" in run("""
        import sys, threading, meshsync as ms
        node = ms.open(sys.argv[1], listen="127.0.0.1:0")
        table = node.space("lab").table("notes")
        table["a"] = 1
        watch, snapshot = table.watch(), node.space("lab").snapshot()
        txn = node.space("lab").txn().__enter__()
        def work(call):
            while True:
                call()
        for call in (lambda: table.get("a"), lambda: list(table), lambda: next(watch)):
            threading.Thread(target=work, args=(call,), daemon=True).start()
        print("over")
        """, tmp_path / "a")


@pytest.mark.parametrize("call", ["space.wait('', peers=3, timeout=30)", "next(table.watch())",
                                  "[len(list(table)) for _ in range(10**9)]",
                                  "node.join(other, wait=30)", "space.catch_up(timeout=30)",
                                  "table.update(zip(map(str, count()), count()))",
                                  "asyncio.run(follow(table))"])
def test_interrupt(run, tmp_path, call):
    started = time.monotonic()
    told = run(f"""
        import asyncio, signal, sys, meshsync as ms
        from itertools import count
        signal.signal(signal.SIGINT, signal.default_int_handler)  # A shell's jobs may ignore it.
        async def follow(table):
            async for event in table.watch():
                pass
        node = ms.open(sys.argv[1])
        with ms.open(sys.argv[1] + "x", network=False) as far:
            other = far.space("far").invite()
        space = node.space("lab")
        table = space.table("notes")
        table.update((str(i), i) for i in range(1000))
        print("ready", flush=True)
        try:
            {call}
        except KeyboardInterrupt:
            print("interrupted")
        """, tmp_path / "a", interrupt=True)
    assert "interrupted" in told and time.monotonic() - started < 10


def test_another_process_has_the_folder(run, tmp_path):
    with ms.open(tmp_path / "a", network=False) as node:
        node.space("lab").table("notes")["a"] = 1
        told = run("""
            import asyncio, sys, meshsync as ms
            try:
                ms.open(sys.argv[1])
            except ms.Locked as error:
                print(error)
            node = ms.open(sys.argv[1], read_only=True)
            table = node.space("lab").table("notes")
            print(table["a"])
            try:
                table["a"] = 2
            except ms.ReadOnly as error:
                print("refused")
            async def follow():
                async for event in table.watch(since=""):
                    return event.key
            print(asyncio.run(follow()))
            """, tmp_path / "a")
    assert "read_only=True" in told and "1\nrefused\na" in told
