# SPDX-License-Identifier: Apache-2.0
"""A checked transaction fails exactly if a local commit changed a key that it read and wrote, and
transact() repeats it until it succeeds."""

import contextvars
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
from conftest import start
from test_docs import read_page

import meshsync as ms


def outside(function, *args):
    return contextvars.Context().run(function, *args)


def commits(space, body, rival):
    try:
        with space.txn(checked=True):
            body()
            outside(rival)
    except ms.Conflict as error:
        assert "outdated" in str(error)
        return False
    return True


@pytest.fixture(params=["plain", "rows", "by_column"])
def table(request, space):
    if request.param == "plain":
        return space.table("t")
    return space.table("t", {"n": "i8", "m": "i8"}, by_column=request.param == "by_column")


def test_random_transactions_agree_with_a_model(space, table):
    rng, keys, model = random.Random(1), ["a", "ab", "b", "c", "d"], {}

    def write(key, number):
        if number is None:
            del table[key]
        else:
            table[key] = {"n": number, "m": 0}

    def attempt(step):
        points, (low, high) = rng.sample(keys, rng.randrange(3)), sorted(rng.choices(keys, k=2))
        ours = dict.fromkeys(rng.sample(keys, 2), step)
        key = rng.choice(keys)
        theirs = None if key in model and rng.random() < 0.4 else -step

        def body():
            for one in points:
                rng.choice([table.get, table.__contains__])(one)
            for _ in rng.choice([table.items, table.keys])(start=low, stop=high):
                pass
            for pair in ours.items():
                write(*pair)

        stale = key in ours and (key in points or low <= key < high)
        assert commits(space, body, lambda: write(key, theirs)) != stale, step
        return {**model, key: theirs, **({} if stale else ours)}

    for step in range(1, 120):
        model = {key: number for key, number in attempt(step).items() if number is not None}
        assert {key: row["n"] for key, row in table.items()} == model


def test_every_way_to_read_and_write_a_row(space, table):
    numbers = iter(range(1000))

    def put():
        table["k"] = {"n": next(numbers), "m": 0}

    put()
    table.find(m=0)  # The later calls use a cached index.
    reads = [lambda: table["k"], lambda: len(table),
             lambda: table.find(m=0), lambda: table.find(m=7), table.columns,
             lambda: next(iter(table.keys(reverse=True, limit=1)))]
    blind = [put, lambda: table.update({"k": {"n": -1, "m": 0}}), lambda: (put(), put())]
    if not isinstance(table, ms.ByColumn):
        reads += [lambda: table.entry("k")]
    if table.columns_kinds:
        reads += [lambda: table.gather(["k"]), lambda: list(table.batches())]
        blind += [lambda: table.patch("k", {"n": -2}), lambda: table.load(
            {"id": ["k"], "n": np.array([-3]), "m": np.array([0])}, key="id")]
    for i, read in enumerate(reads):
        assert commits(space, read, put), i
        assert not commits(space, lambda read=read: (read(), put()), put), i
    for i, write in enumerate([*blind, lambda: table.pop("k"), table.clear]):
        assert not commits(space, lambda write=write: (table["k"], write()), put), i
    for i, write in enumerate(blind):
        assert commits(space, lambda write=write: (table.get("other"), write()), put), i


def test_a_scan_reads_only_as_far_as_it_got(space):
    table = space.table("t")
    table.update(b=1, d=1, f=1)
    for reverse, key, good in [(False, "d", True), (True, "d", True), (False, "a", False),
                               (True, "g", False)]:
        def body(reverse=reverse, key=key):
            table[key] = next(iter(table.keys(reverse=reverse, limit=1)))
        assert commits(space, body, lambda key=key: table.put(key, 0)) == good


def test_documents_counters_and_sets(space):
    maps, counters, sets = space.maps("m"), space.counters("c"), space.sets("s")
    maps["k"] = {"n": 0, "m": 0}
    doc = maps["k"]
    assert commits(space, lambda: doc.update(n=doc["n"] + 1), lambda: doc.update(m=1))
    assert not commits(space, lambda: doc.update(n=doc["n"] + 1), lambda: doc.update(n=7))
    assert not commits(space, lambda: maps.update(k=doc.plain()), lambda: doc.update(x={"y": 1}))
    assert not commits(space, lambda: doc.update(n=doc["n"] + 1), lambda: maps.__delitem__("k"))
    assert commits(space, lambda: counters.add("k"), lambda: counters.add("k"))
    assert not commits(space, lambda: counters.add("k", -counters["k"]), lambda: counters.add("k"))
    tags = sets["k"]
    assert commits(space, lambda: "a" in tags or tags.add("a"), lambda: tags.add("b"))
    assert not commits(space, lambda: "c" in tags or tags.add("c"), lambda: tags.add("c"))


def test_texts_lists_and_files(space):
    texts, lists, files = space.texts("t"), space.lists("l"), space.files("f")
    texts["k"], lists["k"] = "a", [0]
    files.write("k", b"a")
    for grow in (lambda: texts.write("k", texts["k"] + " b"),
                 lambda: lists["k"].append(len(lists["k"])),
                 lambda: files.write("k", files.read("k") + b"b")):
        grow()
        assert not commits(space, grow, grow)


def test_a_peer_neither_fails_a_commit_nor_hides_a_local_one(pair):
    here, there = pair
    ours = here.table("t", {"n": "i8", "m": "i8"})
    there.wait(ours.put("k", {"n": 0, "m": 0}))

    def rival(local_key):
        there.wait(ours.put(local_key, {"n": 5, "m": 0}))
        here.wait(there.table("t").put("k", {"n": 9, "m": 9}))

    def body():
        ours.patch("k", {"n": ours["k"]["n"] + 1})

    assert commits(here, body, lambda: rival("other"))
    assert ours["k"] == {"n": 1, "m": 9}
    assert not commits(here, body, lambda: rival("k"))


def test_compaction_hides_no_delete(space):
    table = space.table("t")
    space.set_policy("t", history="live")
    table.update(k=1, other=1)
    for key in ("other", "k"):
        assert commits(space, lambda: table.put("k", table["k"] + 1),
                       lambda key=key: (table.pop(key), space.compact())) == (key != "k")


def test_the_removal_of_an_expired_value_is_no_update(pair):
    table = pair[0].table("t")
    table.put("k", 1, ttl=0.05)

    def await_removal():
        deadline = time.monotonic() + 60
        while len(list(table.history("k"))) < 2:
            assert time.monotonic() < deadline
            time.sleep(0.02)

    assert commits(pair[0], lambda: table.put("k", table.get("k", 0) + 1), await_removal)


def test_a_full_read_set_still_checks(space):
    table = space.table("t")

    def body():
        for _ in range(25000):
            table.get("x" * 400)
        table["k"] = table.get("k", 0) + 1

    assert not commits(space, body, lambda: table.put("k", 1))


CLIENT = """
    import sys, meshsync as ms
    from concurrent.futures import ThreadPoolExecutor
    with ms.open(sys.argv[1], client=True) as node, ThreadPoolExecutor(4) as pool:
        space = node.space("lab")
        table = space.table("t")
        def draw():
            table["n"] = number = table.get("n", 0) + 1
            return number
        print(*pool.map(space.transact, [draw] * 60))
"""


def test_processes_draw_each_number_once(tmp_path):
    with ms.open(tmp_path / "node", network=False, share=True) as node:
        node.space("lab").table("t")
        clients = [start(CLIENT, tmp_path / "node") for _ in range(3)]
        drawn = [int(word) for one in clients for word in one.communicate(timeout=120)[0].split()]
        assert sorted(drawn) == list(range(1, 181))


def test_a_slow_function_is_not_starved(space):
    table, done, calls = space.table("t"), threading.Event(), []

    def add():
        table["n"] = table.get("n", 0) + 1

    def slow():
        calls.append(add())
        assert len(calls) < 50
        time.sleep(0.02)

    def fast():
        return len([space.transact(add) for _ in iter(done.is_set, True)])

    with ThreadPoolExecutor(3) as pool:
        rivals = [pool.submit(fast) for _ in range(3)]
        try:
            space.transact(slow)
        finally:
            done.set()
    assert table["n"] == 1 + sum(one.result() for one in rivals)


def test_the_guide(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    exec(read_page("guides/transactions.md").split("```python")[1].split("```")[0], {})


@pytest.mark.filterwarnings("ignore:many single writes")
def test_final_failures(space):
    table, calls = space.table("t"), []
    table["k"] = 1
    with pytest.raises(ms.Conflict, match="exists"):
        space.transact(lambda: calls.append(table.put("k", 2, if_absent=True)))
    with pytest.raises(KeyError):
        space.transact(lambda: (table.put("k", 3), table["missing"]))
    with pytest.raises(TypeError, match="plain function"):
        space.transact(lambda: (yield))
    with space.txn(), pytest.raises(ms.WrongState, match="checked=True"):
        space.transact(dict)
    assert len(calls) == 1 and space.transact(lambda: space.transact(lambda: table["k"])) == 1
    with pytest.raises(ms.Conflict, match="outdated"):
        space.transact(lambda: outside(table.put, "k", table.pop("k") + 1))
    assert table["k"] == 1001
