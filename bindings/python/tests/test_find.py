# SPDX-License-Identifier: Apache-2.0
"""find(), index() and nearest() agree with a scan for every type, and read only what changed."""

import math
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta
from datetime import time as time_of_day
from decimal import Decimal

import pytest
from federated_kit import Sites
from query_kit import check_find, check_nearest, rows_read, selected

import meshsync as ms

np = pytest.importorskip("numpy")
FLOATS = [-math.inf, -2.5, -0.0, 0.0, 2.0**-24, 1.0, math.inf, math.nan]
TEXTS = ["", "a", "a\0", "é", "z", "x" * 8, "x" * 16, "x" * 17, "x" * 40 + "a", "x" * 40 + "b"]
# For each type, the values to store and further ones to ask for.
VALUES = {
    "bool": ([False, True], []),
    "i1": ([-128, 0, 1, 127], [300, -0.5, Decimal("0.5"), math.inf]),
    "i8": ([-2**63, -2**53 - 1, -2**53, 0, 2**53, 2**53 + 1, 2**63 - 1],
           [2.0**53, 2.0**63, 2**63, Decimal(2**53 + 1)]),
    "u8": ([0, 2**63, 2**64 - 2, 2**64 - 1], [-1, 2.0**64]),
    "f2": (FLOATS, [1e9]), "f4": (FLOATS, [1, 1e300]), "f8": ([*FLOATS, 2.0**53], [2**53 + 1]),
    "str": (TEXTS, ["x"]), "bytes": ([*map(str.encode, TEXTS), b"\xff"], []),
    "date": ([date(1, 1, 1), date(1969, 12, 31), date(2026, 7, 1)], []),
    "time": ([datetime(year, 1, 1, tzinfo=UTC) for year in (1, 1970, 9999)], []),
    "time_ns": ([np.datetime64(n, "ns") for n in (-1001, -1000, -1, 0, 1, 1000)], []),
    "local_time": ([datetime.min, datetime.max], []),
    "time_of_day": ([time_of_day(0), time_of_day(23, 59)], []),
    "duration": ([timedelta(-1), timedelta(0), timedelta(microseconds=1)], []),
    "decimal(38,2)": ([*map(Decimal, ["-10", "-1.5", "-1.05", "0", "0.01", "0.5", "1", "9" * 36])],
                      [1, 0.5, 1e300, 2.0**-70, -math.inf, math.inf, Decimal("0.005")]),
}


@pytest.fixture
def table(space):
    made = space.table("t", {"n": "i8", "s": "str", "v": "f4[3]"}, key={"id": "i8"})
    made.update({i: {"n": i % 50, "s": f"{i % 7:020}", "v": [i % 11, i % 13, 1]}
                 for i in range(700)})
    return made


def test_every_type_compares_as_in_python(space):
    for at, (kind, (stored, others)) in enumerate(VALUES.items()):
        table = space.table(f"t{at}", {"x": kind})
        table.update({str(i): {"x": x} for i, x in enumerate([*stored[::-1], *[None] * 12])})
        rows = dict(table.items())
        for _ in ("without an index", "with one"):
            for x in [None, [], stored[::2], *stored, *others]:
                check_find(table, rows, {"x": x})
            for x in stored + others:
                for how in ("gt", "ge", "lt", "le") if x == x else ():
                    check_find(table, rows, {"x": ms.Range(**{how: x})})
            table.index("x")


def test_a_list_of_every_type_contains_its_items(space):
    for at, (kind, (stored, others)) in enumerate(VALUES.items()):
        table = space.table(f"t{at}", {"x": f"list[{kind}]"})
        lists = [None, [], [None], stored, *([x, x] for x in stored)]
        rows = {f"{i:02}": {"x": x} for i, x in enumerate(lists)}
        table.update(rows)
        for wanted in [*map(ms.Contains, [None, [], stored[::2], *stored, *others]),
                       ms.Contains(*stored[:2]), None]:
            assert list(table.find(x=wanted)) == list(selected(rows, {"x": wanted})), wanted


def test_contains_refuses_what_it_cannot_search(space):
    table = space.table("t")
    table.update(a={"x": [1, 2.5]}, b={"x": ["1"]}, c={"x": []}, d={})
    assert list(table.find(x=ms.Contains(1))) == ["a"]
    for value in ("1", [1, "1"], np.ones(2)):
        table["e"] = {"x": value}
        with pytest.raises(ms.WrongType, match='key "e", column "x": .* not a list'):
            table.find(x=ms.Contains(1))


@pytest.mark.parametrize("view_bytes", ["1GiB", 1])
def test_a_limit_keeps_the_first_keys(table, view_bytes):
    table.limit_view(view_bytes)
    assert list(table.find(n=1, limit=2)) == [1, 51]
    del table[1], table[2]
    table[-1] = {"n": 1}
    assert list(table.find(n=1, limit=2)) == [-1, 51]
    assert view_bytes == 1 or rows_read(table) == 0
    rows = dict(table.items())
    for limit in (0, 1, 9, 300, 699, 10**30):
        for where in ({}, {"n": [1, 2]}):
            check_find(table, rows, where, limit)


@pytest.mark.parametrize("schema", [None, {"limit": "i8"}])
def test_a_column_named_limit_stays_a_condition(space, schema):
    table = space.table("t", schema)
    assert table.find(limit=1) == {}
    table.update(a={"limit": 5}, b={"limit": 1}, c={"limit": 1})
    with pytest.warns(ms.ArgumentWarning, match="limit= is a condition"):
        assert list(table.find(limit=1)) == ["b", "c"]
    assert list(table.find({"limit": 1}, 1)) == ["b"]


@pytest.mark.parametrize("metric", ["cosine", "dot", "l2"])
def test_a_batch_equals_its_single_searches(table, metric):
    batch = np.random.default_rng(0).normal(size=(35, 3))
    options = {"k": 3, "metric": metric, "where": {"n": ms.Range(lt=40)}}
    each = [table.nearest("v", vector, **options) for vector in batch]
    assert table.nearest("v", batch[:1], **options) == each[0]
    assert table.nearest("v", vectors=batch[:2], where={"n": -1}) == [[], []]
    for count in (0, 1, 35):
        assert table.nearest("v", vectors=batch[:count], **options) == each[:count]
    table.limit_view(1)
    assert table.nearest("v", vectors=batch.tolist(), **options) == each


def test_a_float_is_found_as_it_was_written(space):
    table = space.table("t", {"a": "f2", "b": "f4", "c": "decimal(9,7)"})
    for x in (0.1, 1e-7, -33.3):
        table["k"] = dict.fromkeys("abc", x)
        assert list(table.find(a=x, b=x, c=x)) == ["k"]


def test_rows_without_a_schema(space):
    table = space.table("t")
    assert table.find(x=1) == {} and table.nearest("v", [1]) == []
    table.update(a={"x": 1, "v": [1, 2.5]}, b={"x": "1", "v": []}, c={"x": 1.0, "where": {"y": 1}},
                 d={"v": np.ones(2, "f4")}, e={"x": [1], "v": [1, 2, 3]})
    assert table.find(x=1) == {key: table[key] for key in "ac"}
    assert list(table.find(x=None)) == ["d"]
    assert list(table.find({"key": ms.Range(gt="a")}, key=ms.Range(le="c"), where=None)) == ["b"]
    with pytest.raises(ms.Invalid, match='length 2, but column "v" has the length 3 at key "e"'):
        table.nearest("v", [1, 1])
    assert [key for key, _ in table.nearest("v", [1, 1], where={"x": [1, "1", None]})] == ["d", "a"]
    assert table.nearest("v", [1, 2, 3], prefix="e") == [("e", 0)]
    del table["c"]
    with pytest.raises(ms.Invalid, match='no column "where"'):
        table.find(where=None)
    table["plain"] = 3
    with pytest.raises(ms.WrongType, match='"plain" holds a plain value'):
        table.find(x=1)
    del table["plain"]
    assert list(table.find(x=1)) == ["a"]


def test_vectors_that_a_function_decodes(space):
    table = space.table("t", merge="max")
    table.update(a=b"\1\2", b=b"\4\6", c=b"")
    assert table._nearest_decoded(list, [1, 2], 5, "l2") == [("a", 0), ("b", 5)]
    del table["a"]
    assert table._nearest_decoded(list, [1, 2], 5, "l2") == [("b", 5)]
    with pytest.raises(ZeroDivisionError):
        table._nearest_decoded(lambda _: 1 / 0, [1, 2], 5, "l2")


def test_mistakes_are_named(table):
    one = [1, 1, 1]
    for call, kind, message in [
        (lambda: table.find(nn=1), ms.Invalid, 'no column "nn"'),
        (lambda: table.index("nn"), ms.Invalid, 'no column "nn"'),
        (lambda: table.nearest("vv", one), ms.Invalid, 'no column "vv"'),
        (lambda: table.nearest("v", [1, 2]), ms.Invalid, r'length 2.*"v".*f4\[3\]'),
        (lambda: table.nearest("v", []), ms.Invalid, "length 0"),
        (lambda: table.nearest("v", [0, 0, 0]), ms.Invalid, "zero vector"),
        (lambda: table.nearest("v", [0, math.nan, 0]), ms.Invalid, "NaN"),
        (lambda: table.nearest("v", "a text"), TypeError, "vector must be"),
        (lambda: table.nearest("v"), TypeError, "either a vector"),
        (lambda: table.nearest("v", np.ones((2, 3))), ms.Invalid, "vectors="),
        (lambda: table.nearest("v", vectors=one), TypeError, "vector="),
        (lambda: table.nearest("v", vectors=[one, [1]]), ms.Invalid, r"vectors\[1\] has"),
        (lambda: table.nearest("v", vectors=[one, [0] * 3]), ms.Invalid, "index 1 .* zero"),
        (lambda: table.find(s=ms.Contains("0")), ms.WrongType, "str: .* list of scalars"),
        (lambda: table.find(limit=-1), ms.Invalid, "limit=-1"),
        (lambda: table.nearest("v", one, -1), ms.Invalid, "k=-1"),
        (lambda: table.nearest("v", one, metric="L1"), ms.Invalid, "metric='L1'"),
        (lambda: table.nearest("s", one), ms.WrongType, '"s" has the type str'),
        (lambda: table.index("v"), ms.WrongType, '"v" is not scalar'),
        (lambda: table.find(v=[np.ones(3)]), ms.WrongType, "cannot be compared"),
        (lambda: table.find(n="1"), ms.WrongType, '"n" has the type i8.*str'),
        (lambda: table.find(n=object()), TypeError, "column n: .* valid i8$"),
        (lambda: table.find(n=(1, 5)), TypeError, "ambiguous"),
        (lambda: table.find(n=ms.Range()), ms.Invalid, "no bound"),
        (lambda: table.find(n=ms.Range(lt=math.nan)), ms.Invalid, "NaN"),
        (lambda: table.find("n = 1"), TypeError, "where must be"),
        (lambda: table.find({f"c{i}": 1 for i in range(65)}), ms.Limit, "64 conditions"),
    ]:
        with pytest.raises(kind, match=message):
            call()
        assert len(table.find(n=1)) == 14
    table.space.node.close()
    with pytest.raises(ms.Closed):
        table.find(n=1)


@pytest.mark.parametrize(("kind", "length", "centre", "spread"), [
    ("f4", 131, 0, 1), ("f4", 2, 74, 1e-3), ("f8", 17, 1, 1e-5), ("f8", 5, 0, 1e60),
    ("f8", 5, 0, 1e-60), ("f2", 16, 0, 1e-4), ("i1", 9, 0, 20), ("u8", 3, 1e19, 1e17),
    ("list", 33, 0, 1)])
def test_search_is_exact_where_rounding_would_reorder(space, kind, length, centre, spread):
    table = space.table("t", {"v": "list[f8]" if kind == "list" else f"{kind}[{length}]"},
                        key={"id": "i8"})
    vectors = np.random.default_rng(length).normal(centre, spread, (120, length))
    stored = [*vectors[1:].astype(kind.replace("list", "f8")), None, [0] * length]
    stored += stored[:20] + [[bad] * length for bad in (math.nan, math.inf) if kind[0] in "fl"]
    table.update({-i: {"v": v} for i, v in enumerate(stored)})
    rows = dict(table.items())
    for metric in ("cosine", "dot", "l2") if length > 2 else ("l2",):
        for k in (0, 7, 10**30):
            check_nearest(table, rows, vectors[0], k, metric)
    check_nearest(table, rows, [0] * length, 5, "l2")


def test_only_changed_rows_are_read_again(space, table):
    table.index("n")
    space.tag("before")
    with space.snapshot() as older:
        table.patch(3, {"n": 99})
        space.table("other")["k"] = 1
        assert list(space.table("t").find(n=99)) == [3] and rows_read(table) == 1
        assert not older["t"].find(n=99) and rows_read(table) == 1
    with space.at("before") as tag:
        assert not tag["t"].find(n=99) and tag["t"].find(n=3) and rows_read(tag["t"]) == 0
    with pytest.raises(ZeroDivisionError), space.txn():
        del table[3]
        table[1000] = {"n": 99}
        assert list(table.find(n=99)) == [1000] and rows_read(table) == 1
        raise ZeroDivisionError
    assert list(table.find(n=99)) == [3] and rows_read(table) == 1
    table.nearest("v", [1, 2, 3])
    table.patch(5, {"v": [-1, -2, -3]})
    assert table.nearest("v", [-1, -2, -3], 1) == [(5, 0)] and rows_read(table) == 2
    table.update({i: {"n": 98} for i in range(1500)})
    assert list(table.find(n=98)) == list(range(1500))


def test_a_transaction_reads_each_of_its_writes_once(space, table):
    table.index("n")
    rows = dict(table.items())
    for first in (0, 20):  # The second transaction has the same length, but other keys.
        with pytest.raises(ZeroDivisionError), space.txn():
            for key in range(first, first + 20):
                table.patch(key, {"n": 99})
                assert list(table.find(n=99)) == list(range(first, key + 1))
                assert key == first or rows_read(table) == 1
            with ThreadPoolExecutor(1) as pool:
                assert not pool.submit(table.find, n=99).result()
            assert len(table.find(n=99)) == 20
            del table[first]
            assert len(table.find(n=99)) == 19 and rows_read(table) == 0
            raise ZeroDivisionError
    check_find(table, rows, {"n": ms.Range(lt=99)})


def test_a_scan_steps_over_every_type_in_every_layout(space):
    stored = {kind: values for kind, (values, _) in VALUES.items()}
    stored |= {"list[str]": [[], ["a", None]], "f4[2]": [[1, 2]], "json": [{"a": 1}]}
    kinds = {f"c{at}": kind for at, kind in enumerate(stored)}
    for start, more in enumerate([{}, {"x": "i2"}, {"x": "i8", "y": "str"}]):
        table = space.table("t", kinds | more, key={"id": "i8"}, widen=True)
        table.update({20 * start + i: {name: [*stored[kind], None][i % (len(stored[kind]) + 1)]
                                       for name, kind in kinds.items()}
                      | ({"x": i % 3} if more else {}) for i in range(20)})
    rows = dict(table.items())
    for where in [{"x": 1}, {"x": None}, *({name: None} for name in reversed(kinds))]:
        check_find(table, rows, where)


def test_arrays_and_dict_keys_are_lists_of_values(table):
    for values in (np.array([3, 4]), {3: 0, 4: 0}.keys()):
        assert list(table.find(id=values)) == [3, 4]


def test_a_frozen_table_names_the_table_to_query(space, table):
    with space.snapshot() as snapshot:
        frozen = snapshot.freeze("t")
    del table[3]
    with pytest.raises(AttributeError, match=r"space.at\(frozen.version\)\[frozen.table\]"):
        frozen.find(id=3)
    assert list(space.at(frozen.version)[frozen.table].find(id=3)) == [3]


@pytest.mark.parametrize("scale", [1, 2.0**-600])
def test_near_duplicates_and_tiny_vectors_keep_their_order(space, scale):
    table = space.table("t", {"v": "f8[2]"}, key={"id": "i8"})
    table.update({-i: {"v": [scale, scale * i * 1e-10]} for i in range(9)})
    for metric, size, apart in [("cosine", 1, 5e-21), ("cosine", scale, 5e-21),
                                ("l2", scale, scale * 1e-10)]:
        assert table.nearest("v", [size, 0], 2, metric=metric) == [
            (0, 0), (-1, pytest.approx(apart, rel=1e-9, abs=0))]


def test_a_view_stays_within_its_limit(table):
    rows = dict(table.items())
    for limit in (0, 40_000, 80_000):
        table.limit_view(limit)
        for where in ({"n": 3}, {"s": f"{3:020}"}, {"id": ms.Range(ge=250, lt=260), "n": [1, 7]}):
            check_find(table, rows, where)
            assert table._view().cost()[1] <= limit
            check_nearest(table, rows, [3, 1, 2], 12, "l2", where)
    table.index("n")
    with pytest.raises(ms.Limit, match="80000 bytes.*limit_view"):
        table.index("s")
    assert table.find(n=3) and table.find(n=4) and rows_read(table) == 0
    table.update({i: {"n": 3} for i in range(1000, 1900)})
    assert len(table.find(n=3)) == 914 and table._view().cost()[1] == 0


def test_threads_see_their_own_writes(table):
    def work(key):
        for n in range(100 * key, 100 * key + 10):
            table.patch(key, {"n": n})
            assert list(table.find(n=n)) == [key]
    table.index("n")
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(work, (1, 2, 3)))


def test_a_merged_row_of_a_dropped_table(tmp_path):
    with Sites(tmp_path) as sites:
        sites.nodes[0].merge("sum")(
            lambda rows: {**rows[0], **rows[1], "x": sum(row["x"] for row in rows)})
        sites[0].table("t", {"x": "f8", "old": str}, merge="sum")
        sites.sync()
        sites[1].table("t")["k"] = {"x": 1.0, "old": "late"}
        sites[0].drop("t")
        table = sites[0].table("t", {"x": "i4"}, merge="sum")
        table["k"] = {"x": 2}
        sites.send(1, 0)
        assert table.find(x=ms.Range(gt=2)) == dict(table) == {"k": {"x": 3, "old": "late"}}


def test_clashing_types_and_merge_functions(tmp_path):
    with Sites(tmp_path, 2) as sites:
        sites.nodes[0].merge("sum")(lambda rows: {"x": sum(row["x"] for row in rows)})
        sites[0].table("m", {"x": "i8"}, merge="sum")
        sites.sync()
        for site, schema in enumerate([{"x": "i8", "y": "str"}, {"x": "f8", "y": "i8"}]):
            sites[site].table("t", schema)[str(site)] = {"x": 2, "y": site or None}
            sites[site].table("m")["k"] = {"x": site + 1}
        sites.sync()
        assert list(sites[0].table("t").find(x=2)) == ["0", "1"]
        with pytest.raises(ms.WrongType, match='"y" has several types'):
            sites[0].table("t").find(y=1)
        assert list(sites[0].table("t", {"y": "i8"}).find(y=1)) == ["1"]
        assert sites[0].table("m").find(x=3) == {"k": {"x": 3}}
        with pytest.raises(ms.MergeMissing):
            sites[1].table("m").find(x=3)


def test_an_erased_vector_leaves_the_memory_of_an_idle_client(tmp_path, run):
    # Only a view holds the vector as 16-bit integers. The pattern does not contain those bytes.
    numbers = [32767, *random.Random(1).sample(range(32767), 31)]
    pattern = re.sub("(..)", r"\\x\1", np.array(numbers, "<i2").tobytes().hex())
    with ms.open(tmp_path / "node", network=False, share=True) as node:
        node.space("lab").table("t", {"v": "f4[32]"})["k"] = {"v": numbers}
        run("""
            import mmap, re, sys, time, meshsync as ms

            def in_memory():
                with open("/proc/self/maps") as maps, open("/proc/self/mem", "rb", 0) as memory:
                    for span, mode, _, _, inode, *_ in map(str.split, maps.readlines()):
                        start, end = (int(part, 16) for part in span.split("-"))
                        if mode == "rw-p" and inode == "0" and end - start < 1 << 28:
                            with mmap.mmap(-1, end - start) as copy:
                                try:
                                    memory.seek(start)
                                    memory.readinto(copy)
                                except OSError:  # It has just been unmapped.
                                    continue
                                if re.search(sys.argv[2].encode(), copy):
                                    return True
                return False

            with ms.open(sys.argv[1], client=True) as node:
                table = node.space("lab").table("t")
                assert table.nearest("v", [1] * 32) and in_memory()
                # Like a peer, it tells no view.
                ms._core.erase(table.space, "t", ("k",), None, 0, False, b".", [])
                while in_memory():
                    time.sleep(0.7)
                assert not table.nearest("v", [1] * 32)
                table["new"] = {"v": [1] * 32}
                assert table.nearest("v", [1] * 32) == [("new", 0)]
        """, node.path, pattern)


def test_a_sibling_returns_when_the_winner_expires(tmp_path):
    with Sites(tmp_path, 2) as sites:
        table = sites[0].table("t", {"x": "i8"})
        table["k"] = {"x": 1}
        time.sleep(0.003)
        sites[1].table("t", {"x": "i8"}).put("k", {"x": 2}, ttl=1)
        sites.send(1, 0)
        with sites[0].snapshot() as before:
            rows = dict(before["t"].items())
            check_find(before["t"], rows, {"x": 2})
            while table["k"]["x"] == 2:
                time.sleep(0.02)
            assert list(table.find(x=1)) == ["k"]
            check_find(before["t"], rows, {"x": 2})


def test_a_revocation_changes_which_sibling_the_rules_prefer(tmp_path):
    with Sites(tmp_path, 2) as sites:
        table = sites[0].table("t", {"x": "i8"})
        sites[0].set_rules("t", {"x-prefer": {"devices": [sites.ids[1]]}})
        sites.sync()
        sites.nodes[1].close()
        ms.rotate_key(tmp_path / "b")
        sites.nodes[1] = ms.open(tmp_path / "b", network=False)
        sites.sync()
        sites[1].table("t")["k"] = {"x": 1}
        time.sleep(0.003)
        table["k"] = {"x": 0}
        sites.sync()
        assert table.find(x=1)
        with sites[0].txn(why="other control records cost nothing"):
            sites[0].table("other")["k"] = 1
        assert table.find(x=1) and rows_read(table) == 0
        sites[0].revoke(sites.nodes[1].id)
        assert table["k"] == {"x": 0} and table.find(x=0)


def test_a_past_version_of_a_dropped_table_with_rules(tmp_path):
    with Sites(tmp_path, 2) as sites:
        sites[0].table("t", {"x": "i8"})
        sites[0].set_rules("t", {"properties": {"x": {"minimum": 0}}})
        sites.sync()
        sites[0].drop("t")
        sites[1].table("t")["k"] = {"x": 1}
        sites.sync()
        sites[0].tag("survived")
        sites[0].table("t")["k"] = {"x": 2}
        with sites[0].at("survived") as past:
            assert dict(past["t"].items()) == past["t"].find(x=1) == {"k": {"x": 1}}


@pytest.mark.parametrize("options", [{}, {"by_column": True}, {"merge": "sum"}], ids=str)
def test_quarantined_values_that_expire(tmp_path, options):
    with Sites(tmp_path, 2) as sites:
        sites.nodes[0].merge("sum")(lambda rows: {**rows[0], "x": sum(row["x"] for row in rows)})
        table = sites[0].table("t", {"x": "i8", "y": "i8"}, **options)
        table["cell"] = {"x": 1, "y": 1}
        sites.sync()
        sites[0].set_rules("t", {"properties": {"x": {"maximum": 5}}})
        table.update(sibling={"x": 1, "y": 1}, merged={"x": 4, "y": 1})
        for key, x in {"cell": 9, "sibling": 9, "merged": 4, "last": 1}.items():
            sites[1].table("t").patch(key, {"x": x}, ttl=1)
        sites.send(1, 0)
        rows = {"last": None}
        while "last" in rows:
            with sites[0].snapshot() as now:
                rows = dict(now["t"].items())
                for where in ({}, {"x": [1, 4]}):
                    check_find(now["t"], rows, where)
            time.sleep(0.1)


def test_a_view_follows_a_catch_up_from_a_snapshot(tmp_path):
    with Sites(tmp_path, 2) as sites:
        far = sites[0].table("t", {"x": "i8"})
        far.update({key: {"x": 1} for key in "ab"})
        version = far.put("c", {"x": 1})
        sites.sync()
        table = sites[1].table("t")
        table.index("x")
        table["before"] = far["d"] = {"x": 1}
        far["a"] = {"x": 2}
        del far["b"], far["d"]
        time.sleep(0.003)
        sites[0].compact(keep=0, force=True)
        sites.send(0, 1)
        with pytest.raises(ms.Forgotten):  # It has received a snapshot, not the changes.
            sites[1].at(version)
        table["after"] = {"x": 1}
        assert list(table.find(x=1)) == ["after", "before", "c"]
