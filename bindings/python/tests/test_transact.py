# SPDX-License-Identifier: Apache-2.0
"""A transaction fails exactly if a change has touched what it read, and transact() repeats it until
it succeeds."""

import contextvars
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import numpy as np
import pytest
from conftest import start
from test_docs import read_page

import meshsync as ms


def outside(function, *args):
    return contextvars.Context().run(function, *args)


def commits(space, body, rival):
    try:
        with space.txn():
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

        stale = key in points or low <= key < high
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
    log = space.table("log")
    for i, read in enumerate(reads):
        assert commits(space, read, put), i
        assert not commits(space, lambda read=read: (read(), put()), put), i
        assert not commits(space, lambda read=read: (read(), log.put("k", 1)), put), i
        assert commits(space, lambda read=read: (read(), put()), lambda: log.put("k", 1)), i
    for i, write in enumerate([*blind, lambda: table.pop("k"), table.clear]):
        assert not commits(space, lambda write=write: (table["k"], write()), put), i
    for i, write in enumerate(blind):
        assert commits(space, write, put), i
        assert commits(space, lambda write=write: (table.get("other"), write()), put), i


def test_a_patch_keeps_other_cells_and_reading_them_counts(space):
    table, log = space.table("t", {"n": "i8", "m": "i8"}), space.table("log")
    table["k"] = {"n": 0, "m": 0}
    assert commits(space, lambda: table.patch("k", {"n": 1}), lambda: table.patch("k", {"m": 1}))
    assert table["k"] == {"n": 1, "m": 1}
    for before in (dict, lambda: log.get("k")):
        assert not commits(
            space, lambda before=before: (before(), table.patch("k", {"n": 2}),
                                          log.put("k", table["k"]["m"])),
            lambda: table.patch("k", {"m": table["k"]["m"] + 1}))
    assert commits(space, lambda: (table.put("k", {"n": 3, "m": 3}), log.put("k", table["k"]["m"])),
                   lambda: table.patch("k", {"m": 9}))


@pytest.mark.parametrize("reverse", [False, True])
def test_a_scan_reads_only_as_far_as_it_got(space, table, reverse):
    row, log = {"n": 0, "m": 0}, space.table("log")
    for key in "abcdefg":
        table.clear()
        table.update(b=row, d=row, f=row)
        good = commits(
            space, lambda: (list(table.values(reverse=reverse, limit=1)), log.put("k", 1)),
            lambda key=key: table.put(key, {"n": 0, "m": 1}))
        assert good == (key < "f" if reverse else key > "b"), key


def test_a_missing_table_is_read_too(space):
    log, absent = space.table("log"), ms._core.Table(space, "absent", None, None, None)

    def body():
        with pytest.raises(ms.NotFound):
            absent["k"]
        log["k"] = 1

    assert commits(space, body, lambda: space.table("absent").put("other", 1))
    absent = ms._core.Table(space, "later", None, None, None)
    assert not commits(space, body, lambda: space.table("later").put("k", 1))


def test_documents_counters_and_sets(space):
    maps, counters, sets = space.maps("m"), space.counters("c"), space.sets("s")
    maps["k"] = {"n": 0, "m": 0}
    doc = maps["k"]
    assert commits(space, lambda: doc.update(n=doc["n"] + 1), lambda: doc.update(m=1))
    assert not commits(space, lambda: doc.update(n=doc["n"] + 1), lambda: doc.update(n=7))
    assert not commits(space, lambda: maps.update(j=doc.plain()), lambda: doc.update(x={"y": 1}))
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


def test_calls_that_only_write_do_not_fail(space, tmp_path):
    texts, lists, files = space.texts("t"), space.lists("l"), space.files("f")
    maps, counters, sets = space.maps("m"), space.counters("c"), space.sets("s")
    rows, log = space.table("rows", {"n": "i8", "m": "i8"}), space.table("log")
    texts["k"], lists["k"], rows["k"] = "one two three", [0], {"n": 0, "m": 0}
    events = space.table("events", {"n": "i8"})
    (tmp_path / "a").write_text("a")
    numbers = iter(range(1, 1000))

    def load(**options):
        rows.load({"id": ["k", "k"], "n": np.array([0, next(numbers)])}, key="id",
                  duplicates="last", **options)

    def twice(write):
        return write, write

    for i, (ours, theirs) in enumerate([
            twice(lambda: lists["k"].append(next(numbers))),
            twice(lambda: lists["k"].insert(1, next(numbers))),
            twice(lambda: files.write("d/k", str(next(numbers)))),
            twice(lambda: files.add(tmp_path / "a", "d/a")),
            twice(lambda: maps.update(k={"n": next(numbers), "x": {"y": 1}})),
            twice(lambda: maps["k"].update(x={"y": next(numbers)})),
            twice(lambda: counters.add("k")),
            twice(lambda: sets["k"].add("a")),
            twice(lambda: sets["k"].discard("a")),
            twice(lambda: rows.put("k", {"n": next(numbers), "m": 0}, ttl=3600)),
            twice(lambda: load(mode="update")),
            twice(lambda: events.load({"n": np.array([1])}, generate_keys=True))]):
        assert commits(space, ours, theirs), i
        assert commits(space, lambda ours=ours: (log.get("k"), ours()), theirs), i
    assert commits(space, lambda: texts.write("k", "one two 3"),
                   lambda: texts.write("k", "1 two three"))
    assert len(lists["k"]) == 9 and texts["k"] == "1 two 3" and counters["k"] == 4
    assert not commits(space, lambda: (lists["k"].append(0), lists["k"].pop(0)),
                       lambda: lists["k"].insert(0, -1))
    assert commits(space, lambda: lists["k"].pop(), lambda: lists["other"].append(0))


def test_transact_repeats_an_edit_that_lost_a_race(space):
    lists, rivals = space.lists("l"), [1]
    lists["k"] = [0]

    def edit():
        lists["k"][0] = 2
        if rivals:
            outside(lists["k"].__setitem__, 0, rivals.pop())

    space.transact(edit)
    assert lists["k"][:] == [2]


def test_a_peer_fails_a_commit_as_a_thread_does(pair):
    here, there = pair
    ours = here.table("t", {"n": "i8", "m": "i8"})
    ours["k"] = {"n": 0, "m": 0}

    def rival(key):
        there.wait(here.version)
        here.wait(there.table("t").put(key, {"n": 9, "m": 9}))

    def body():
        ours.patch("k", {"n": ours["k"]["n"] + 1 + len(list(ours.keys(prefix="p")))})

    for key, good in [("other", True), ("k", False), ("p1", False), ("q", True)]:
        assert commits(here, body, lambda key=key: rival(key)) == good, key
    assert ours["k"] == {"n": 11, "m": 9}


def test_compaction_hides_no_delete(space):
    table, busy = space.table("t"), space.table("busy")
    space.set_policy("t", history="live")
    space.set_policy("busy", history="all")
    table.update(k=1, other=1, p=1)
    for key in ("other", "k"):
        assert commits(space, lambda: table.put("k", table["k"] + 1),
                       lambda key=key: (table.pop(key), space.compact())) == (key != "k")
    assert not commits(space, lambda: busy.put("k", len(table)),
                       lambda: (table.pop("p"), space.compact()))
    # The history of one table is no obstacle for the reads of another.
    assert commits(space, lambda: busy.put("k", len(busy)),
                   lambda: (table.put("k", 1), table.pop("k"), space.compact()))
    assert not commits(space, lambda: table.put("k", len(busy)), lambda: (
        space.transact(lambda: (table.put("k", 1), busy.put("new", 1))), table.pop("k"),
        space.compact()))


def test_an_erased_value_is_not_copied(space, table):
    copies = space.table("copies")
    for read in (lambda: table["k"], lambda: dict(table.items(prefix="k"))["k"]):
        for key in ("other", "k"):
            table.update(k={"n": 1, "m": 0}, other={"n": 2, "m": 0})
            good = commits(space, lambda read=read: copies.put("k", read()["n"]),
                           lambda key=key: space.erase("t", key, allow_pending=True))
            assert good == (key != "k")


def test_a_value_that_a_revocation_excludes_is_not_copied(tmp_path):
    def send(source, target):
        source.create_bundle(path := tmp_path / f"{next(numbers)}.bundle")
        target.node.apply_bundle(path)

    numbers = iter(range(100))
    with ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "abc"]
        admin = nodes[0].space("lab")
        admin.table("t"), admin.table("copies")
        here, rogue = (node.join(admin.invite()) for node in nodes[1:])
        for _ in range(2):
            for other in (here, rogue):
                send(admin, other), send(other, admin)
        send(admin, here), send(admin, rogue)
        rogue.table("t")["k"] = 1
        send(rogue, here)
        admin.revoke(rogue.node.id, offline=True)
        table, copies = here.table("t"), here.table("copies")
        assert not commits(here, lambda: copies.put("k", table["k"]), lambda: send(admin, here))
        assert "k" not in table and "k" not in copies


@pytest.mark.parametrize("written", [False, True])
def test_the_removal_of_an_expired_value_is_no_update(tmp_path, written):
    def await_removal():
        table.put("k" if written else "other", 1, ttl=0.001)
        deadline = time.monotonic() + 60
        while next(iter(table.history("k"))).why != "expired":
            assert time.monotonic() < deadline
            time.sleep(0.02)

    with ms.open(tmp_path / "node") as node:
        space = node.space("lab")
        table = space.table("t")
        table.put("k", 1, ttl=0.05)
        for read in (lambda: table.get("k", 0), lambda: len(list(table.keys(prefix="k")))):
            good = commits(space, lambda read=read: table.put("j", read()), await_removal)
            assert good != written
            table.put("k", 1, ttl=0.05)


def test_a_full_read_set_still_checks(space):
    table = space.table("t")

    def body():
        for _ in range(25000):
            table.get("x" * 400)
        table["j"] = table.get("k", 0) + 1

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


WITNESS = """
    import random, sys, meshsync as ms
    from concurrent.futures import ThreadPoolExecutor
    with ms.open(sys.argv[1], client=True) as node, ThreadPoolExecutor(3) as pool:
        space = node.space("lab")
        table = space.table("t")
        def run(number):
            point, target, *bounds = random.Random(number).choices("abcdefgh", k=4)
            def body():
                rows = dict(table.items(start=min(bounds), stop=max(bounds)))
                rows[point] = table.get(point)
                table[target] = {"id": number, "saw": {
                    key: (rows.get(key) or {}).get("id") for key in "abcdefgh"
                    if key == point or min(bounds) <= key < max(bounds)}}
            try:
                if number % 3:
                    space.transact(body)
                else:
                    with space.txn():
                        body()
            except ms.Conflict:
                assert number % 3 == 0
                return ""
            return number
        print(*pool.map(run, range(int(sys.argv[2]), int(sys.argv[2]) + 60)))
"""


def test_processes_and_a_peer_agree_with_a_serial_order(tmp_path):
    """Each commit notes the rows that it saw. Replaying the log must show it the same rows."""
    with (ms.open(tmp_path / "one", listen="127.0.0.1:0", share=True) as one,
          ms.open(tmp_path / "two") as two):
        here = one.space("lab")
        table = here.table("t")
        there = two.join(here.invite())
        there.wait(here.version)
        rng, theirs, done = random.Random(2), there.table("t"), []
        with table.watch() as watch:
            clients = [start(WITNESS, tmp_path / "one", 1000 * i) for i in (1, 2)]
            while any(client.poll() is None for client in clients):
                done.append(-len(done) - 1)
                here.wait(theirs.put(rng.choice("abcdefgh"), {"id": done[-1], "saw": {}}))
                time.sleep(0.01)
            for client in clients:
                out, errors = client.communicate()
                assert client.returncode == 0, errors
                done += map(int, out.split())
            events = [next(watch) for _ in done]
        # The events give the order. Of concurrent values, they show only the one that is read.
        written = {(key, change.version): [op.value for op in change.ops if op.key == key]
                   for key in "abcdefgh" for change in table.history(key)}
    events = [event._replace(value=written[event.key, event.version].pop(0)) for event in events]
    assert sorted(event.value["id"] for event in events) == sorted(done)
    # A peer's write may be concurrent with others, and then any of them may be the one read.
    readable = {key: {None} for key in "abcdefgh"}
    for event in events:
        for key, number in event.value["saw"].items():
            assert number in readable[key], (event, key)
        readable[event.key] = {event.value["id"]} | (
            set() if event.local else readable[event.key] - {None})


@pytest.mark.parametrize("reads_range", [False, True])
def test_a_slow_function_is_not_starved(space, reads_range):
    table, done, calls = space.table("t"), threading.Event(), []

    def add():
        table["n"] = table.get("n", 0) + 1

    def slow():
        calls.append(table.put("seen", len(table)) if reads_range else add())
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
    assert table["n"] == (not reads_range) + sum(one.result() for one in rivals)


def test_the_guide(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    section = read_page("guides/tables.md").split("\n## Read, then write")[1]
    exec(section.split("```python")[1].split("```")[0], {})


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
    with pytest.raises(ms.Conflict, match="outdated"), space.txn(checked=True):
        space.transact(lambda: table.put("j", table["k"]))
        outside(table.put, "k", 1)
    with pytest.warns(UserWarning, match="no effect"):
        space.txn(checked=False)
    assert len(calls) == 1 and space.transact(lambda: space.transact(lambda: table["k"])) == 1
    with pytest.raises(ms.Conflict, match="outdated"):
        space.transact(lambda: outside(table.put, "k", table.pop("k") + 1))
    assert table["k"] == 1001
