# SPDX-License-Identifier: Apache-2.0
"""Randomized scenarios on three nodes with partitions, compared with a dict model, and randomized
values.
"""

import contextlib
import os
import struct
import tempfile
from itertools import count, islice

import pytest

import meshsync as ms
from meshsync import _core

# Otherwise Hypothesis caches its Unicode tables in the working directory.
os.environ.setdefault("HYPOTHESIS_STORAGE_DIRECTORY", os.path.join(tempfile.gettempdir(),
                                                                   "hypothesis"))
pytest.importorskip("hypothesis")
from hypothesis import HealthCheck, given, settings  # noqa: E402
from hypothesis import strategies as st  # noqa: E402

EXAMPLES = int(os.environ.get("MESHSYNC_EXAMPLES", "20"))
SETTINGS = settings(max_examples=EXAMPLES, derandomize=not os.environ.get("MESHSYNC_RANDOM"),
                    deadline=None, database=None, suppress_health_check=list(HealthCheck))
PLAIN = st.one_of(st.none(), st.booleans(), st.integers(-2**63, 2**63 - 1), st.text(max_size=40),
                  st.floats(allow_nan=False), st.binary(max_size=40))
VALUES = st.recursive(PLAIN, lambda below: st.one_of(
    st.lists(below, max_size=4), st.dictionaries(st.text(max_size=5), below, max_size=4)),
    max_leaves=8)
KEYS = st.one_of(st.sampled_from(["a", "b", "c"]), st.text(min_size=1, max_size=3))
NODES = st.integers(0, 2)
STEP = st.one_of(
    st.tuples(st.just("put"), NODES, KEYS, VALUES), st.tuples(st.just("put"), NODES, KEYS, VALUES),
    st.tuples(st.just("delete"), NODES, KEYS, st.none()),
    st.tuples(st.just("add"), NODES, KEYS, st.integers(-9, 9)),
    st.tuples(st.sampled_from(["cut", "join"]), st.integers(1, 2), st.none(), st.none()))


def told(value):
    """A value together with its types. Dicts are read back sorted by key."""
    if isinstance(value, dict):
        return repr({key: told(value[key]) for key in sorted(value)})
    return repr([told(one) for one in value]) if isinstance(value, list) else repr(value)


class Place:
    """The expected state of one node: the writes that it knows, and which of them are live."""

    def __init__(self):
        self.seen, self.live, self.added = {}, {}, {}

    def put(self, key, number, value):
        self.seen[number] = value
        self.live[key] = {number}

    def merge(self, other):
        """A write stays live unless either node has already superseded it."""
        for key in self.live.keys() | other.live.keys():
            mine, yours = self.live.get(key, set()), other.live.get(key, set())
            self.live[key] = ((mine & yours) | {one for one in mine if one not in other.seen}
                              | {one for one in yours if one not in self.seen})
        self.seen |= other.seen
        self.added |= other.added

    def values(self):
        return {key: sorted([told(self.seen[one]) for one in live])
                for key, live in self.live.items() if live}

    def sums(self):
        found = {}
        for key, number in self.added.values():
            found[key] = found.get(key, 0) + number
        return found


class Story:
    """Three nodes, with the first connected to the others, and the expected state of each."""

    def __init__(self, spaces, name):
        self.spaces = spaces
        self.tables = [spaces[0].table(name)]
        self.counters = [spaces[0].counters(name + "+")]
        self.model = [Place() for _ in spaces]
        self.linked = [True, True, True]
        self.numbers = count()
        self.meet()
        self.tables += [space.table(name) for space in spaces[1:]]
        self.counters += [space.counters(name + "+") for space in spaces[1:]]

    def meet(self):
        """Wait until all connected nodes have converged."""
        far = [i for i in (1, 2) if self.linked[i]]
        for i in far:
            self.spaces[0].wait(self.spaces[i].version, timeout=20)
            self.model[0].merge(self.model[i])
        for i in far:
            self.spaces[i].wait(self.spaces[0].version, timeout=20)
            self.model[i].merge(self.model[0])

    def link(self, far, wanted):
        node, address = self.spaces[far].node, self.spaces[0].node.addresses[0]
        if self.linked[far] != wanted:
            (node.add_peer if wanted else node.remove_peer)(address)
            self.linked[far] = wanted

    def step(self, what, at, key, value):
        number = next(self.numbers)
        table, model = self.tables[at], self.model[at]
        if what in ("cut", "join"):
            self.link(at, what == "join")
        elif what == "put":
            table[key] = value
            model.put(key, number, value)
        elif what == "add":
            self.counters[at].add(key, value)
            model.added[number] = key, value
        elif model.live.get(key):
            del table[key]
            model.live[key] = set()
        else:
            with pytest.raises(KeyError):
                del table[key]
        self.meet()

    def check(self):
        for table, counters, model in zip(self.tables, self.counters, self.model):
            entries = {key: table.entry(key) for key in table}
            assert {key: sorted(map(told, entry.values))
                    for key, entry in entries.items()} == model.values()
            assert all(told(entry.value) in map(told, entry.values) for entry in entries.values())
            assert all(counters[key] == number for key, number in model.sums().items())


def test_three_places_and_a_model(tmp_path):
    with contextlib.ExitStack() as nodes:
        first = nodes.enter_context(ms.open(tmp_path / "0", listen="127.0.0.1:0")).space("lab")
        spaces = [first] + [nodes.enter_context(ms.open(tmp_path / f"{i}")).join(
            first.invite(), wait=20) for i in (1, 2)]
        names = count()

        @SETTINGS
        @given(st.lists(STEP, min_size=1, max_size=16))
        def story(steps):
            told = Story(spaces, f"t{next(names)}")
            try:
                for one in steps:
                    told.step(*one)
                told.check()
            finally:
                for far in (1, 2):
                    told.link(far, True)
                told.meet()
            told.check()
            assert len({space.digest for space in spaces}) == 1

        story()


def test_ranges_beside_a_dict(space):
    names = count()

    @SETTINGS
    @given(st.dictionaries(st.text(min_size=1, max_size=4), VALUES, max_size=40),
           st.text(max_size=1), st.text(max_size=2), st.text(max_size=2), st.booleans(),
           st.integers(0, 20))
    def ranges(rows, prefix, start, stop, reverse, limit):
        table = space.table(f"t{next(names)}")
        table.update(rows)
        assert list(table) == sorted(rows, key=str.encode) and told(dict(table)) == told(rows)
        wanted = [key for key in table if key.startswith(prefix)]
        assert list(table.keys(prefix=prefix, limit=limit or None)) == wanted[:limit or None]
        # In reverse order, `start` is the greatest key.
        wanted = sorted((key for key in rows if not start or (
            key <= start if reverse else key >= start)), key=str.encode, reverse=reverse)
        assert list(table.keys(start=start or None, reverse=reverse)) == wanted
        if stop and not reverse:
            assert list(table.values(stop=stop)) == [
                rows[key] for key in sorted(rows, key=str.encode) if key.encode() < stop.encode()]

    ranges()


@SETTINGS
@given(st.one_of(st.binary(max_size=60), VALUES.map(_core.pack)), st.integers(0, 60), st.binary(
    max_size=4))
def test_bytes_that_are_no_value_raise(data, at, other):
    """Arbitrary bytes that another program stored can be read safely."""
    data = data[:at] + other + data[at + len(other):]
    try:
        value = _core.unpack(data)
    except (ValueError, TypeError, OverflowError, SyntaxError, struct.error):
        return
    repr(value)


def test_the_model_knows_conflicts():
    """In the model, two concurrent writes stay live until a later write supersedes both."""
    here, there = Place(), Place()
    here.put("a", 0, "x")
    there.put("a", 1, "y")
    here.merge(there)
    assert here.values() == {"a": ["'x'", "'y'"]}
    here.put("a", 2, "z")
    there.merge(here)
    assert there.values() == {"a": ["'z'"]} and list(islice(there.seen, 3)) == [1, 0, 2]
