# SPDX-License-Identifier: Apache-2.0
"""Lists behave like Python's, texts read back exactly, and concurrent edits of both merge."""

import bisect
import contextlib
import itertools
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import start
from test_docs import read_page

import meshsync as ms


@pytest.fixture
def join(tmp_path, space, exchange):
    """Give `space` to further offline nodes."""
    with contextlib.ExitStack() as stack:
        def join_them(count):
            space.lists("l"), space.texts("t")
            others = [stack.enter_context(ms.open(tmp_path / f"site{n}", network=False))
                      .join(space.invite()) for n in range(count)]
            exchange(space, *others)
            return others
        yield join_them


def outcome(target, method, *args):
    try:
        return getattr(target, method)(*args)
    except (IndexError, ValueError) as error:
        return type(error)


def test_a_list_behaves_like_pythons(space):
    rng, model, stored = random.Random(1), [], space.lists("l")["k"]
    stored.extend(range(3000))  # Removed items make the library cache the bounds of the list.
    stored.clear()
    for _ in range(150):
        with space.txn():
            for _ in range(10):
                at, value = rng.randint(-9, 9), rng.randrange(9)
                part = slice(*(rng.choice([None, rng.randint(-9, 9)]) for _ in "ab"),
                             rng.choice([None, None, None, 1, 2, -1]))
                values = rng.sample(range(9), rng.randrange(6))
                call = rng.choice([
                    ("append", value), ("extend", values), ("insert", at, value), ("pop", at),
                    ("pop",), ("remove", value), ("index", value, at), ("reverse",), ("sort",),
                    ("__getitem__", at), ("__getitem__", part), ("__setitem__", at, value),
                    ("__setitem__", part, values), ("__delitem__", part), ("__len__",)])
                assert outcome(stored, *call) == outcome(model, *call), call
        assert stored == model


def test_the_mappings(space):
    lists, texts = space.lists("l"), space.texts("t")
    values = [None, True, 1, 1.5, "", b"\0", {"a": [1]}]
    lists["a"] = values[:2]
    lists["a"] += values[2:]
    lists.setdefault("b", [1]).append(2)
    assert dict(lists) == {"a": values, "b": [1, 2]} and lists.get("c") is None
    assert (lists.pop("b"), lists.pop("b", 0), lists.popitem()) == ([1, 2], 0, ("a", values))
    texts.update(a="x", b="")
    del texts["a"]
    assert (dict(lists), dict(texts), texts.read("a").text) == ({}, {"b": ""}, "")


def test_bad_edits_change_nothing(space):
    lists, texts = space.lists("c"), space.texts("c")
    lists["list"], texts["text"], space.maps("c")["map"] = [1], "one", {"name": 1}
    before = space.digest
    for error, words, edit in (
            (ms.WrongType, "holds a text", lambda: lists["text"].append(1)),
            (ms.WrongType, "holds a text", lambda: lists["text"].clear()),
            (ms.WrongType, "holds a list", lambda: texts.write("list", "x")),
            (ms.WrongType, 'field "name"', lambda: lists["map"].append(1)),
            (ms.Limit, "shorter key", lambda: lists["k" * 321].append(1)),
            (ms.Limit, "split the edit", lambda: lists.update(list=range(70_000))),
            (ms.Limit, "value", lambda: lists.update(list=[1, bytes(5 << 20)])),
            (ms.Limit, "as a file", lambda: texts.write("text", "x" * (4 << 20) + "x")),
            (ms.NotFound, "nothing", lambda: texts.write("text", "x", base="nothing")),
            (ms.Invalid, "version", lambda: texts.write("text", "x", base="")),
            (ms.ReadOnly, "snapshot", lambda: space.snapshot().texts("c").write("text", "x")),
            (ValueError, "surrogate", lambda: texts.write("text", "\udcff")),
            (TypeError, "brackets", lambda: lists.update(list="abc"))):
        with pytest.raises(error, match=words):
            edit()
    with pytest.raises(ms.WrongState, match="nothing was committed"), space.txn():
        with pytest.raises(ms.Limit):
            lists["list"] = [2, bytes(5 << 20)]
    assert space.digest == before


@pytest.mark.parametrize("key", ["k", "k" * 320], ids=["short", "long"])
@pytest.mark.parametrize("order", ["random", "middle", "front"])
def test_insertion_never_runs_out_of_positions(space, key, order):
    rng, model, stored = random.Random(2), [], space.lists("l")[key]
    for batch in range(10):
        with space.txn():
            for n in range(batch * 50 + 1, batch * 50 + 51):
                value = {"random": rng.random(), "middle": (-1) ** n / n, "front": -n}[order]
                stored.insert(bisect.bisect(model, value), value)
                bisect.insort(model, value)
    assert stored == model


def test_typing_in_the_middle_never_runs_out_of_positions(space):
    words, texts = [], space.texts("t")
    for n in range(150):
        words.insert(len(words) // 2, str(n))
        texts["k" * 300] = " ".join(words)
        assert texts["k" * 300] == " ".join(words)


def test_a_list_that_exceeds_a_transaction(space):
    stored = space.lists("l")["k"]
    stored.extend(range(66_000))
    assert stored == list(range(66_000))
    stored.clear()
    assert not stored


def test_an_old_queue_finds_items_before_its_head(space, join, exchange):
    """Thousands of removed items make the library remember where the list begins."""
    queue, (other,) = space.lists("l")["k"], join(1)
    queue.append("first")
    exchange(space, other)
    other.lists("l")["k"].insert(0, "remote")
    with space.txn() as removal:
        queue.pop()
    queue.extend(range(8000))
    with space.snapshot() as earlier:
        del queue[:7998]
        assert (queue[0], earlier.lists("l")["k"][0], queue[0]) == (7998, 0, 7998)
    with contextlib.suppress(ZeroDivisionError), space.txn():
        assert (queue.pop(0), queue.pop(0), len(queue)) == (7998, 7999, 0)
        space.maps("l")["k"]["+9AAAAA9"] = "field"
        queue.append("last")
        assert queue == ["field", "last"]
        raise ZeroDivisionError
    assert queue == [7998, 7999]
    space.undo(removal.version)
    queue.remove("first")
    other.create_bundle(bundle := space.node.path + ".bundle")
    assert queue[0] == 7998
    space.node.apply_bundle(bundle)
    assert queue == ["remote", 7998, 7999]


WORKER = """
def work(space, name):
    queue, texts, taken = space.lists("l")["k"], space.texts("t"), []
    for n in range(15):
        with space.txn():
            queue.append(f"{name}{n}")
        taken.append(queue.pop(0))
        old = texts.read("k")
        texts.write("k", f"{old.text} {name}{n}", base=old.version)
    return taken
"""


def test_threads_and_processes_of_one_device(tmp_path):
    exec(WORKER, scope := {})
    with ms.open(tmp_path / "node") as node, ThreadPoolExecutor() as pool:
        space = node.space("lab")
        space.lists("l"), space.texts("t").write("k", "log")
        with start(WORKER + "import sys, meshsync\n"
                   "with meshsync.open(sys.argv[1], client=True) as node:\n"
                   "    print(flush=True)\n"
                   "    print(*work(node.space('lab'), 'p'))", node.path) as child:
            child.stdout.readline()
            taken = [*itertools.chain(*pool.map(scope["work"], [space] * 3, "abc"))]
            taken += child.stdout.read().split()
            assert not child.stderr.read()
        expected = sorted(f"{name}{n}" for name in "abcp" for n in range(15))
        assert sorted(taken) == sorted(space.texts("t")["k"].split()[1:]) == expected
        assert not list(space.conflicts())


def test_random_concurrent_splices(space, join, exchange):
    rng, sites, names = random.Random(3), [space, *join(2)], map(str, itertools.count())
    alive = set()
    for _ in range(10):
        views = []
        for site in sites:
            for _ in range(3):
                items = site.lists("l")["k"][:]
                part = slice(at := rng.randint(0, len(items)), at + rng.randrange(3))
                count = rng.choice([n for n in range(5) if n != len(items[part])])  # No assignment.
                added = [next(names) for _ in range(count)]
                alive = alive - set(items[part]) | set(added)
                items[part] = site.lists("l")["k"][part] = added
            views.append((site, items))
        exchange(*sites)
        for site, items in views:
            merged = site.lists("l")["k"][:]
            assert space.lists("l")["k"] == merged and sorted(merged) == sorted(alive)
            assert [one for one in merged if one in items] == [
                one for one in items if one in merged]
    assert not list(space.conflicts())


def test_concurrent_sorts_and_moves(space, join, exchange):
    (other,) = join(1)
    start = [3, 1, 4, 5, 2]
    cases = [  # The edits of two sites, and the possible results.
        (ms.List.sort, ms.List.sort, [[1, 2, 3, 4, 5]]),
        (ms.List.sort, ms.List.reverse, [[1, 2, 3, 4, 5], [2, 5, 4, 1, 3]]),
        (ms.List.sort, lambda items: items.remove(4), [[1, 2, 3, 5]]),
        (ms.List.sort, ms.List.clear, [[]]),
        (ms.List.sort, lambda items: items.append(0), [[1, 2, 3, 4, 5, 0]]),
        (ms.List.sort, lambda items: items.insert(0, 9), [[9, 1, 2, 3, 4, 5]]),
        (*[lambda items: items.__setitem__(slice(None), sorted(items))] * 2, [[1, 2, 3, 4, 5]]),
        (lambda items: items.move(0, 2), lambda items: items.move(-1, 1), [[2, 1, 4, 3, 5]]),
        (lambda items: items.move(2, 0), lambda items: items.move(2, -1),
         [[4, 3, 1, 5, 2], [3, 1, 5, 2, 4]]),
        (lambda items: items.move(2, 0), lambda items: items.pop(2), [[3, 1, 5, 2]])]
    space.lists("l").update({str(n): start for n in range(len(cases))})
    exchange(space, other)
    for n, (ours, theirs, _) in enumerate(cases):
        ours(space.lists("l")[str(n)]), theirs(other.lists("l")[str(n)])
    exchange(space, other)
    for n, (*_, results) in enumerate(cases):
        assert space.lists("l")[str(n)] == other.lists("l")[str(n)][:] in results, n


def assign(*changes):
    def edit(items):
        for index, value in changes:
            items[index] = value
    return edit


def test_an_item_keeps_its_identity(space, join, exchange):
    (other,) = join(1)
    swap, swap_last = assign((0, 1), (1, 3)), assign((3, 2), (4, 5))
    cases = [  # The transactions of two sites, and the possible results.
        (assign((1, 7)), assign((1, 8)), [[3, 7, 4, 5, 2], [3, 8, 4, 5, 2]]),
        (assign((slice(1, 3), [7, 4])), assign((slice(None), [3, 8, 4, 5, 9])),
         [[3, 7, 4, 5, 9], [3, 8, 4, 5, 9]]),
        (assign((0, 7)), ms.List.sort, [[1, 2, 7, 4, 5]]),
        (assign((0, 7)), swap, [[1, 7, 4, 5, 2]]),
        (assign((0, 7)), lambda items: items.pop(0), [[7, 1, 4, 5, 2]]),
        (swap, swap, [[1, 3, 4, 5, 2]]),
        (swap, swap_last, [[1, 3, 4, 2, 5]]),
        (swap, lambda items: items.pop(0), [[1, 4, 5, 2]]),
        (assign((0, 1), (2, 9), (1, 3)), assign((0, 7)), [[1, 7, 9, 5, 2]]),
        (assign((0, 1), (1, 9)), assign((2, 7)), [[1, 9, 7, 5, 2]]),
        (assign((0, 9), (1, 3)), ms.List.reverse, [[2, 5, 4, 3, 9]]),  # The 3 is a coincidence.
        (lambda items: items.insert(3, items.pop(0)), lambda items: items.pop(0), [[1, 4, 5, 2]])]
    space.lists("l").update({str(n): [3, 1, 4, 5, 2] for n in range(len(cases))})
    exchange(space, other)
    for side, site in enumerate([space, other]):
        with site.txn():
            for n, case in enumerate(cases):
                case[side](site.lists("l")[str(n)])
    exchange(space, other)
    for n, (*_, results) in enumerate(cases):
        assert space.lists("l")[str(n)] == other.lists("l")[str(n)][:] in results, n
    conflicts = list(space.conflicts())
    assert [(one.key[0], sorted(one.values)) for one in conflicts] == [("0", [7, 8]), ("1", [7, 8])]
    conflicts[0].resolve(6)
    assert (space.lists("l")["0"], len(space.lists("l")["0"])) == ([3, 6, 4, 5, 2], 5)


def test_a_reordering_leaves_the_other_writes_of_its_transaction(space):
    lists, rows = space.lists("l"), space.table("rows")
    lists.update(k=[1, 2], kk=[1, 2], gone=[1, 2])
    with space.txn():
        lists["k"][0], rows["a"], lists["kk"][0] = 2, {"x": 1}, 2
        lists["k"][1], rows["b"] = 1, {"y": 2}
        rows.patch("a", {"z": 3})
        del lists["gone"]
        lists["gone"] += [2, 1]
    assert {key: items[:] for key, items in lists.items()} == {
        "k": [2, 1], "kk": [2, 2], "gone": [2, 1]}
    assert (rows["a"]["x"], rows["a"]["z"], rows["b"]["y"]) == (1, 3, 2)
    assert len(space.maps("l")["k"]) == len(space.maps("l")["gone"]) == 2 + 2  # With a record.
    with space.txn(ttl=3600):  # A move would not expire.
        lists["kk"].append(lists["kk"].pop(0) + 1), lists["kk"].append(lists["kk"].pop(0))
    assert list(space.maps("l")["kk"].values()) == [3, 2]
    lists["kk"].insert(0, lists["kk"].pop(0))  # Putting an item back needs no record.
    assert list(space.maps("l")["kk"].values()) == [3, 2]


def test_making_room_for_inserts_copies_no_item(space, join, exchange):
    (other,), key = join(1), "k" * 320
    space.lists("l")[key] = [-1, 2, 3]
    exchange(space, other)
    values = [(-1) ** n / n for n in range(2, 150)]
    for site, sign in (space, 1), (other, -1):
        stored = site.lists("l")[key]
        with site.txn():
            for value in values:
                stored.insert(bisect.bisect(stored[:], value * sign), value * sign)
        assert any(field.startswith("!") for field in site.maps("l")[key])
    exchange(space, other)
    assert sorted(space.lists("l")[key]) == sorted([-1, 2, 3, *values, *(-one for one in values)])


def test_an_order_with_undo_tags_branches_and_rules(space):
    stored = space.lists("l")["k"]
    stored.extend([3, 1, 2])
    space.set_rules("l", {"additionalProperties": {"type": "integer"}})
    stored.sort()
    space.tag("sorted")
    space.branch("l", "draft")
    with space.txn() as reversal:
        stored.reverse()
    stored.append(4)
    assert len(space.maps("l")["k"]) == 4 + 2  # The first record is gone.
    space.undo(reversal.version)
    assert stored == [1, 2, 3, 4]
    space.lists("draft")["k"].reverse()
    stored.remove(2)
    assert space.merge("draft").conflicts == []
    space.compact(keep=0)
    assert (stored, space.at("sorted").lists("l")["k"]) == ([3, 1, 4], [1, 2, 3])
    del stored[:2]
    assert list(space.maps("l")["k"].values()) == [4]


@pytest.mark.parametrize("batch", [1, 7])
def test_windows_of_a_long_moved_list(space, join, exchange, batch):
    """Long enough for partial reads and remembered bounds, which other writes must widen."""
    (other,) = join(1)
    rng, stored = random.Random(batch), space.lists("l")["k"]
    stored.extend(model := rng.sample(range(400), 400))
    stored.sort(), model.sort()
    exchange(space, other)
    for step in range(150 // batch):
        with space.txn() as txn:
            for end in rng.choices([0, -1], k=batch):
                assert stored.pop(end) == model.pop(end)
        at, to = rng.randrange(-5, 5), rng.randrange(-5, 5)
        if step % 5 == 0:
            stored.insert(at, -step - 1), model.insert(at, -step - 1)
        elif step % 5 == 1:
            stored.move(at, to)
            model.insert(to % len(model), model.pop(at))
        elif step % 10 == 2:
            space.undo(txn.version)
            model = stored[:]
        elif step % 50 == 3:
            other.lists("l")["k"].insert(at, 1000 + step)
            exchange(space, other)
            model = stored[:]
        assert (stored[:6], stored[-6:], stored[40:42]) == (model[:6], model[-6:], model[40:42])
    assert stored[:] == model
    with space.txn():
        assert [stored.pop(0) for _ in model] == model
    assert not space.maps("l").get("k")


def test_pops_notice_each_change_of_a_remembered_order(space, join, exchange):
    (other,), stored = join(1), space.lists("l")["k"]
    stored.extend(range(3000))
    stored.reverse()

    def pops():
        return [stored.pop(0), stored.pop(0), stored[0], stored[-1]]
    assert pops() == [2999, 2998, 2997, 0]
    with space.snapshot() as earlier:
        stored.move(-1, 0)
        assert (pops(), earlier.lists("l")["k"][0]) == ([0, 2997, 2996, 1], 2997)
    with contextlib.suppress(KeyError), space.txn():
        stored.reverse()
        raise KeyError(pops())
    assert pops() == [2996, 2995, 2994, 1]
    with space.txn() as move:
        stored.move(0, -1)
    assert stored[-1] == 2994
    space.undo(move.version)
    assert pops() == [2994, 2993, 2992, 1]
    exchange(space, other)
    assert pops() == [2992, 2991, 2990, 1]
    other.lists("l")["k"].sort()
    exchange(space, other)
    assert pops() == [1, 2, 3, 2990]


def test_the_ends_of_a_moved_list_read_no_other_fields(space):
    (stored := space.lists("l")["k"]).extend(range(200))
    stored.reverse()
    space.maps("l")["k"][sorted(space.maps("l")["k"])[100] + "?"] = "no item"
    assert (stored.pop(0), stored.pop(), stored[1]) == (199, 0, 197)
    with pytest.raises(ms.WrongType):
        stored[:]


def test_a_stored_order(space):
    """A sample of the format. The later record decides the place of the first item."""
    fields, name = space.maps("l")["k"], "order-needs-0.6:00000000000{}abcdef01"
    fields.update({"+9AAAAA9": "a", "+9AAAAAA": "b", "+9AAAAAB": "c",
                   "!" + name.format(1): b"\0\10+9AAAAA9\0\10+9AAAAAB\7\1B\7\0019",
                   "~" + name.format(1): b"+9AAAAAB",
                   "!" + name.format(2): b"\0\10+9AAAAA9\0\10+AAAAAA9",
                   "~" + name.format(2): b"+AAAAAA9"})
    stored = space.lists("l")["k"]
    assert (stored, stored[0], stored[-1], len(stored)) == (["c", "b", "a"], "c", "a", 3)
    fields["!" + name.format(2)] = b"\0\10+9AAAAA9\0\10+8"
    with pytest.raises(ms.WrongType, match="malformed"):
        stored.pop()
    stored.clear()


MERGES = [
    ("a quick brown fox", "a very slow brown fox", "a quick brown cat", {"a very slow brown cat"}),
    ("a b c", "a new b c", "a B c", {"a new b c", "a B c"}),
    ("a b c", "a B c", "a new b c", {"a new b c", "a B c"}),
    ("a b c d", "a c d", "a d", {"a c d", "a d"}),
    ("a b c z", "a 1 2 z", "a 3 4 z", {"a 1 2 z", "a 3 4 z"}),
    ("end", "1 2 end", "3 4 end", {"1 2 end", "3 4 end"}),
    ("one\r\ntwo\r\n", "1\r\ntwo\r\n", "one\r\ntwo\r\n3\r\n", {"1\r\ntwo\r\n3\r\n"}),
    ("今天天气很好。", "明天天气很好。", "今天天气不好🙂", {"明天天气不好🙂"}),
]


def test_concurrent_and_stale_edits_merge(space, join, exchange):
    (other,) = join(1)
    here, there = space.texts("t"), other.texts("t")
    for n, (base, ours, theirs, merged) in enumerate(MERGES):
        version = here.write(f"stale{n}", base)
        here.write(f"stale{n}", ours, base=version)
        here.write(f"stale{n}", theirs, base=version)
        assert here[f"stale{n}"] in merged
        here[str(n)] = base
    exchange(space, other)
    for n, (_, ours, theirs, _) in enumerate(MERGES):
        here[str(n)], there[str(n)] = ours, theirs
    for n in range(3):
        space.lists("l")["k"].append(n)
        other.lists("l")["k"].append(n)
    exchange(space, other)
    assert space.lists("l")["k"] == [0, 1, 2, 0, 1, 2]
    for n, (*_, merged) in enumerate(MERGES):
        assert here[str(n)] == there[str(n)] in merged


def test_a_base_with_more_heads_than_a_token_holds(space, join, tmp_path):
    for n, other in enumerate(join(11)):
        other.texts("t")["k"] = "word\n"
        other.create_bundle(tmp_path / f"bundle{n}")
        space.node.apply_bundle(tmp_path / f"bundle{n}")
    texts = space.texts("t")
    old = texts.read("k")
    texts.write("k", old.text + "last", base=old.version)
    texts.write("k", "first " + old.text, base=old.version)
    assert texts["k"] == f"first {old.text}last"


def test_random_texts_read_back_exactly(space):
    rng, texts, text = random.Random(4), space.texts("t"), ""
    for _ in range(100):
        with space.txn():
            for _ in range(rng.randint(1, 4)):
                at = rng.randint(0, len(text))
                added = rng.choices([*"ab  \n\t\0é語🙂\ufeff", "\r\n", "é" * 600],
                                    k=rng.randrange(6))
                text = text[:at] + "".join(added) + text[at + rng.choice([0, 3, 900]):]
                texts.write("k", text, base=texts.read("k").version)
        assert texts["k"] == text


def test_large_and_rewritten_texts(space):
    rng, texts = random.Random(5), space.texts("t")
    text = "".join(map(chr, rng.choices(range(0x4E00, 0x5000), k=70_000)))
    base = texts.write("k", text)
    texts.write("k", text[:30_001] + "middle" + text[30_001:], base=base)
    added = " word" * 33_000
    texts.write("k", "start" + text[3000:] + added, base=base)
    assert texts["k"] == "start" + text[3000:30_001] + "middle" + text[30_001:] + added
    texts["k"] = "Too many words to delete one by one."
    assert texts["k"] == "Too many words to delete one by one."


def test_undo_tags_and_compaction(space):
    texts, stored = space.texts("t"), space.lists("l")["k"]
    first = texts.write("k", "one two")
    second = texts.write("k", "one and a half two")
    stored.append(1)
    space.tag("v1")
    stored.append(2)
    texts["k"] = "one and a good half 2"
    space.undo(second)
    assert texts["k"] == "one good 2"
    space.compact(keep=0)
    with space.at("v1") as tagged:
        assert tagged.lists("l")["k"] == [1]
        old = tagged.texts("t").read("k")
    texts.write("k", "zero " + old.text, base=old.version)
    assert texts["k"] == "zero one good 2"
    with pytest.raises(ms.Forgotten, match="read the text again"):
        texts.write("k", "x", base=first)


def test_removing_a_device_removes_only_its_edits(space, join, exchange):
    removed, honest = join(2)
    space.texts("t")["k"] = "be very polite"
    exchange(space, removed, honest)
    space.revoke(removed.node.id)
    removed.texts("t")["k"] = "be quite rude"
    exchange(removed, honest)
    honest.texts("t")["k"] = "be quite always rude"
    exchange(space, honest)
    assert space.texts("t")["k"] == honest.texts("t")["k"] == "be very polite always"


def test_concurrent_values_from_before_version_4_are_all_items(node, tmp_path, exchange):
    space = node.space("old", version=3)
    space.lists("l"), space.texts("t")
    with ms.open(tmp_path / "other", network=False) as second:
        check_concurrent_values(space, second.join(space.invite()), exchange)


def check_concurrent_values(space, other, exchange):
    exchange(space, other)
    for site, word in ((space, " a"), (other, " b")):
        site.maps("l")["k"].update({"+9AAAAA9": word, "+9AAAAAA": "same"})
        site.maps("t")["k"][",9AAAAA9"] = word
    exchange(space, other)
    stored = space.lists("l")["k"]
    first, second, _ = stored
    space.tag("before")
    time.sleep(0.002)  # The upgrade must be in a later millisecond.
    space.upgrade(version=4, anyway=True)
    assert space.at("before").lists("l")["k"] == stored == [first, second, "same"]
    assert (stored.pop(-2), stored) == (second, [first, "same"])
    space.texts("t")["k"] = text = space.texts("t")["k"].replace(" ", " and ")
    assert space.texts("t")["k"] == text in ("a and b", "b and a")


def test_guards_and_roles_apply(space, join, exchange):
    (reader,) = join(1)
    stored = space.lists("l")["k"]
    stored.extend(range(10))
    space.set_policy("l", guard_keys=4)
    del stored[:4]
    with pytest.raises(ms.Refused):
        del stored[:4]
    space.grant(reader.node.id, "reader")
    exchange(space, reader)
    with pytest.raises(ms.Refused):
        reader.lists("l")["k"].pop()
    assert reader.lists("l")["k"] == [4, 5, 6, 7, 8, 9]


def test_the_guide(space, capsys):
    program = "".join(re.findall(r"```python\n(.*?)```", read_page("guides/text.md"), re.DOTALL))
    exec(program, {"space": space})
    assert capsys.readouterr().out.splitlines() == re.findall(r"print.*# (.*)", program) != []


def test_copies_are_plain_lists(space):
    stored = space.lists("l").setdefault("k", [1])
    copies = [stored.copy(), stored + stored[:], stored + stored]
    stored.clear()
    assert copies == [[1], [1, 1], [1, 1]]


def test_edits_can_be_watched(space):
    for opened, value in (space.texts("t"), "word"), (space.lists("l"), [1]):
        with opened.watch(prefix="sys") as edits:
            opened["other"] = opened["system"] = value
            assert edits.next(30).key[0] == "system"
