# SPDX-License-Identifier: Apache-2.0
"""A revoked device's cells do not survive in the rows that other devices have edited since."""

import contextlib

import pytest

import meshsync as ms

SCHEMA = {"a": int, "b": int}


class Story:
    """The founder does not see what `bad` writes, until it has revoked that device."""

    def __init__(self, nodes, folder, exchange):
        self.folder, self.exchange, self.spare = folder, exchange, nodes[3]
        self.founder = nodes[0].space("lab")
        self.honest, self.bad = (node.join(self.founder.invite()) for node in nodes[1:3])
        self.founder.table("t", SCHEMA).update({f"k{n}": {"a": 1, "b": 1} for n in range(40)})
        exchange(self.founder, self.honest, self.bad)

    def edit(self, key="k0"):
        self.exchange(self.bad, self.honest)
        self.honest.table("t").patch(key, {"b": 2})

    def revoke(self):
        self.founder.revoke(self.bad.node.id, offline=True)
        self.exchange(self.founder, self.honest)
        return self.founder.table("t")

    def reinstate(self):
        self.founder.grant(self.bad.node.id, "writer")


@pytest.fixture
def story(tmp_path, exchange):
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "abcd"]
        yield Story(nodes, tmp_path, exchange)


def test_every_route_reads_the_last_authorized_value(story):
    for value in (666, 667):
        story.bad.table("t").patch("k0", {"a": value})
    story.edit()
    story.honest.tag("before")
    table, right = story.revoke(), {"a": 1, "b": 2}
    story.honest.tag("after")
    assert table["k0"] == story.honest.table("t")["k0"] == dict(table.items())["k0"] == right
    assert not list(story.founder.conflicts())
    assert story.honest.at("before")["t"]["k0"] == {"a": 667, "b": 2}
    assert [one.after for one in story.honest.diff("before", "after")] == [right]
    assert table.load([{"key": "k0", **right}]).unchanged == 1
    table.patch("k0", {"b": 3})
    with table.watch(prefix="k0", since="") as watch:
        assert [next(watch).value for _ in range(3)] == [{"a": 1, "b": b} for b in (1, 2, 3)]
    story.reinstate()
    assert table["k0"] == {"a": 667, "b": 3} and not list(story.founder.conflicts())
    assert story.honest.at("after")["t"]["k0"] == right


def test_the_value_outlasts_compaction_and_reaches_a_newcomer(story):
    story.bad.table("t").patch("k0", {"a": 666})
    story.edit()
    table = story.revoke()
    table.update({f"k{n}": {"a": 5, "b": 5} for n in range(1, 40)})
    story.founder.tag("after")
    story.founder.table("other")["x"] = 1
    story.exchange(story.founder, story.honest)
    assert story.founder.compact(keep=0).changes > 0
    late = story.spare.join(story.founder.invite())
    story.exchange(story.founder, late)
    late.compact(keep=0)
    for space in (story.founder, late):
        assert space.table("t")["k0"] == space.at("after")["t"]["k0"] == {"a": 1, "b": 2}
        assert not list(space.conflicts())


@pytest.mark.parametrize("second", [False, True])
def test_assigning_the_excluded_value_writes_it(story, second):
    story.bad.table("t").patch("k0", {"a": 666})
    story.edit()
    table = story.revoke()
    with story.founder.txn():
        if second:
            table.patch("k0", {"b": 2})
        table["k0"] = {"a": 666, "b": 2}
    assert table["k0"] == {"a": 666, "b": 2}


def test_an_undo_does_not_restore_the_excluded_value(story):
    story.bad.table("t").patch("k0", {"a": 666})
    story.edit()
    table = story.revoke()
    table.patch("k0", {"a": 5})
    story.founder.undo(commit=next(iter(table.history("k0"))).version)
    assert table["k0"] == {"a": 1, "b": 2}


def test_the_members_of_a_dict_are_restored_too(story):
    story.founder.table("dicts")["k"] = {"a": 1, "b": 1}
    story.exchange(story.founder, story.honest, story.bad)
    story.bad.table("dicts")["k"] = {"a": 666, "b": 1, "c": 666}
    story.exchange(story.bad, story.honest)
    story.honest.table("dicts").patch("k", {"b": 2})
    story.revoke()
    table = story.founder.table("dicts")
    assert table["k"] == {"a": 1, "b": 2}
    table["k"] = {"a": 1, "b": 3}
    assert table["k"] == {"a": 1, "b": 3}
    story.reinstate()
    assert table["k"] == {"a": 666, "b": 3, "c": 666}


def test_its_expiry_time_does_not_apply(story):
    story.bad.table("t").put("k0", {"a": 1, "b": 1}, ttl=3600)
    story.edit()
    assert story.honest.table("t").due("k0") is not None
    table = story.revoke()
    assert table.due("k0") is None
    table.patch("k0", {"b": 3})
    assert table.due("k0") is None


def test_a_row_that_it_created_keeps_only_the_edit(story):
    story.bad.table("t")["new"] = {"a": 666, "b": 666}
    story.edit("new")
    assert story.revoke()["new"] == {"a": None, "b": 2}
    assert not list(story.founder.conflicts())


def test_a_value_that_cannot_be_restored_is_a_conflict(story):
    del story.bad.table("t")["k0"]
    story.bad.table("t")["k0"] = {"a": 666, "b": 666}
    story.edit()
    table = story.revoke()
    table.patch("k0", {"b": 3})
    assert table["k0"] == {"a": None, "b": 3}
    assert [one.cells for one in story.founder.conflicts()] == [{"a": [666, None]}]
    table.patch("k0", {"a": 1})
    assert not list(story.founder.conflicts())


def test_a_new_row_does_not_stand_in_for_an_erased_one(story):
    story.bad.table("t").patch("k0", {"a": 666})
    story.edit()
    story.founder.erase("t", "k0", allow_pending=True)
    story.founder.table("t").patch("k0", {"b": 2})
    story.founder.revoke(story.bad.node.id, offline=True)
    story.honest.create_bundle(story.folder / "edit", encrypt=False)
    story.founder.node.apply_bundle(story.folder / "edit", trust=True)
    assert story.founder.table("t")["k0"] == {"a": None, "b": 2}
    assert [one.cells for one in story.founder.conflicts()] == [{"a": [666, None]}]


def test_an_insert_stays_in_conflict_with_a_creating_patch(story):
    story.honest.table("t")["new"] = {"a": 1, "b": 1}
    story.founder.table("t").patch("new", {"a": 2})
    story.founder.create_bundle(story.folder / "patch", encrypt=False)
    story.bad.node.apply_bundle(story.folder / "patch")
    story.exchange(story.bad, story.honest)
    story.bad.table("t").patch("new", {"a": 666})
    story.edit("new")
    story.revoke()
    assert [sorted(one.cells["a"]) for one in story.founder.conflicts()] == [[1, 2]]


@pytest.mark.parametrize("creator", ["founder", "bad"])
def test_an_edit_keeps_its_whole_row_despite_a_delete(story, creator):
    """The excluded write follows a delete, so it hid the cell without replacing its row."""
    author = getattr(story, creator)
    author.table("t")["new"] = {"a": 1, "b": 1}
    story.exchange(story.founder, story.honest, story.bad)
    story.honest.table("t").patch("new", {"b": 2})
    del author.table("t")["new"]
    if author is story.founder:
        author.table("t").patch("new", {"b": 3})
    other = story.spare.join(story.founder.invite())
    story.exchange(story.founder, story.bad, other)
    story.bad.table("t").patch("new", {"a": 666})
    story.exchange(story.bad, other)
    other.table("t").patch("new", {"b": 4})
    table = story.revoke()
    story.exchange(story.founder, other)
    assert table["new"] == {"a": 1, "b": 4}
    table.patch("new", {"b": 5})
    assert table["new"] == {"a": 1, "b": 5}
    story.reinstate()
    assert table["new"] == {"a": 666, "b": 5}


@pytest.mark.parametrize("schema", [SCHEMA, None])
def test_a_cell_that_an_excluded_write_made_a_merge_drop_is_a_conflict(story, schema):
    """No row that the excluded write replaced has the value, and the one that had it is gone."""
    story.founder.table("u", schema)["new"] = {"a": 1, "b": 1}
    story.exchange(story.founder, story.honest, story.bad)
    table, honest = story.founder.table("u"), story.honest.table("u")
    honest.patch("new", {"b": 2})
    del table["new"]
    table.patch("new", {"b": 3})
    story.exchange(story.founder, story.bad)
    story.bad.table("u").patch("new", {"a": 666})
    story.exchange(story.bad, story.honest)
    honest.patch("new", {"b": 4})
    story.revoke()
    for value in (5, 6):
        assert [set(one.cells["a"]) for one in story.founder.conflicts()] == [{None, 666}]
        table.patch("new", {"b": value})
    assert table["new"].get("a") is None
    table.patch("new", {"a": 7})
    assert table["new"] == {"a": 7, "b": 6} and not list(story.founder.conflicts())
