# SPDX-License-Identifier: Apache-2.0
"""Tasks, threads and callbacks take part in a transaction only while it is open."""

import asyncio
import contextlib
import contextvars
from concurrent.futures import ThreadPoolExecutor

import pytest

import meshsync as ms


@pytest.mark.parametrize("fails", [False, True])
def test_a_copied_context_is_free_after_the_block(space, fails):
    table = space.table("t")
    with contextlib.suppress(ZeroDivisionError), space.txn():
        with space.txn():
            copied = contextvars.copy_context()
        copied.run(table.put, "inside", 1)  # The nested block has ended, but not the outer one.
        assert "inside" not in space.snapshot()["t"]
        if fails:
            raise ZeroDivisionError

    def later():
        assert table.get("inside") == (None if fails else 1)
        assert table.put("single", 1) is not None
        table.update(bulk=1)
        space.table("new")
        with space.txn(why="of its own") as txn:
            table["own"] = 1
        with pytest.raises(ZeroDivisionError), space.txn():
            table["half"] = 1
            raise ZeroDivisionError
        return txn.version

    with space.txn(), ThreadPoolExecutor(1) as pool:  # Another transaction is open meanwhile.
        assert pool.submit(copied.run, later).result() is not None
    assert set(table) - {"inside"} == {"single", "bulk", "own"}


def test_a_callback_runs_outside(space):
    table = space.table("t")

    async def main():
        done = asyncio.get_running_loop().create_future()
        with space.txn():
            asyncio.get_running_loop().call_soon(lambda: done.set_result(table.put("late", 1)))
        async with space.txn():
            return await asyncio.wait_for(done, 20)
    assert asyncio.run(main()) is not None and table["late"] == 1


@pytest.mark.parametrize("fails", [False, True])
def test_awaited_tasks_take_part(space, fails):
    table = space.table("t")

    async def write(key):
        async with space.txn():
            await asyncio.sleep(0)
            table[key] = 1

    async def main():
        with contextlib.suppress(ZeroDivisionError):
            async with space.txn():
                await asyncio.gather(write("a"), write("b"), asyncio.to_thread(table.update, c=1))
                if fails:
                    raise ZeroDivisionError
    asyncio.run(main())
    assert set(table) == (set() if fails else {"a", "b", "c"})


@pytest.mark.parametrize("writes_early", [False, True])
@pytest.mark.parametrize("fails", [False, True])
def test_a_block_that_outlives_the_outer_one_is_atomic(space, writes_early, fails):
    table = space.table("t")

    async def child(go):
        async with space.txn():
            async with space.txn(ttl=1000):
                if writes_early:
                    table["first"] = 1
                await go.wait()
                table["second"] = 1
            table["third"] = 1
            if fails:
                raise ZeroDivisionError

    async def main():
        go = asyncio.Event()
        with (pytest.raises(ms.WrongState, match="Await the task") if writes_early
              else contextlib.nullcontext()):
            async with space.txn():
                table["parent"] = 1
                task = asyncio.create_task(child(go))
                await asyncio.sleep(0)
        go.set()
        return (await asyncio.gather(task, return_exceptions=True))[0]

    result = asyncio.run(main())
    if writes_early:
        assert isinstance(result, ms.WrongState) and not table
    elif fails:
        assert isinstance(result, ZeroDivisionError) and set(table) == {"parent"}
    else:
        assert result is None and set(table) == {"parent", "second", "third"}
        assert table.due("second") is not None and table.due("third") is None


def test_a_block_may_end_in_another_context(space):
    table = space.table("t")
    entered, txn = contextvars.copy_context(), space.txn()
    entered.run(txn.__enter__)
    entered.run(table.put, "a", 1)
    txn.__exit__(None, None, None)
    assert entered.run(table.put, "b", 1) is not None and set(table) == {"a", "b"}
