# SPDX-License-Identifier: Apache-2.0
"""Tags and aliases, training at a tag, and what differs between versions."""

from datetime import UTC, datetime, timedelta

import pytest

import meshsync as ms


def test_a_tag_reads_the_same_everywhere(pair):
    here, there = pair
    rows = here.table("rows", {"n": "i4"})
    rows.update({f"k{i}": {"n": i} for i in range(100)})
    version = here.tag("v1", note="the first hundred")
    rows["k7"] = {"n": -1}
    there.wait(version)
    there.table("rows")["k8"] = {"n": -1}
    (tag,) = there.tags()
    assert (tag.name, tag.of, tag.note, tag.clash) == ("v1", "", "the first hundred", False)
    assert tag.device == here.node.id and tag.version == version
    assert abs(datetime.now(UTC) - tag.at) < timedelta(minutes=5)
    for space in pair:
        assert space.check("v1") == tag.digest
        with space.at("v1") as data:
            assert (data.version, data.tag, data.digest) == ("v1", "v1", tag.digest)
            assert data["rows"]["k7"] == {"n": 7} and data["rows"]["k8"] == {"n": 8}


def test_training_data_of_a_tag_has_one_name(pair):
    here, there = pair
    rows = here.table("rows", {"n": "i4"})
    rows.update({f"k{i}": {"n": i} for i in range(100)})
    here.tag("v1")
    rows.update({f"k{i}": {"n": 0} for i in range(50)})
    here.table("rows", {"n": "i4", "more": "f4"})["k1"] = {"n": 1, "more": 2.0}
    there.wait(here.alias("prod", "v1"))
    frozen = [space.at(name).freeze("rows") for space in pair for name in ("v1", "prod")]
    assert len({one.digest for one in frozen}) == 1 and len({one.path for one in frozen}) == 2
    assert all(one["n"].sum() == sum(range(100)) and list(one) == ["key", "n"] for one in frozen)
    here.untag("prod")
    here.untag("v1")
    rows["k9"] = {"n": 0}
    there.wait(here.tag("v1"))  # Reuse the name for different data.
    assert there.at("v1").freeze("rows").digest != frozen[0].digest


def test_an_alias_rolls_out(space):
    notes = space.table("notes")
    notes["a"] = 1
    space.tag("v1")
    notes["a"] = 2
    space.tag("v2")
    space.alias("prod", "v1")
    open_before = space.at("prod")
    space.alias("prod", "v2")
    assert open_before["notes"]["a"] == 1 and space.at("prod")["notes"]["a"] == 2
    assert [(tag.name, tag.of) for tag in space.tags()] == [("prod", "v2"), ("v1", ""), ("v2", "")]
    with pytest.raises(ms.WrongState, match="prod"):
        space.untag("v2")
    with pytest.raises(ms.Exists, match="never change"):
        space.tag("v1")
    with pytest.raises(ms.Invalid, match="begin it"):
        space.tag("2026-07-01")
    with pytest.raises(ms.NotFound, match="arrived"):
        space.at("v3")
    space.tag("old", version="v1")
    assert space.at("old")["notes"]["a"] == 1


def test_what_differs_between_versions(space):
    rows = space.table("rows", {"n": "i4", "at": "time"})
    tags, sums = space.sets("tags"), space.counters("sums")
    day = datetime(2026, 1, 1, tzinfo=UTC)
    rows.update({"a": {"n": 1, "at": day}, "b": {"n": 1, "at": day}})
    tags["x"].add("e")
    space.tag("v1")
    rows["a"] = {"n": 2, "at": day}
    del rows["b"]
    tags["x"].remove("e")
    sums.add("s", 3)
    assert list(space.diff("v1", "v1")) == []
    found = list(space.diff("v1"))
    assert found == [
        ms.Difference("changed", "rows", "a", {"n": 1, "at": day}, {"n": 2, "at": day}),
        ms.Difference("removed", "rows", "b", {"n": 1, "at": day}, None),
        ms.Difference("added", "sums", "s", None, 3),
        ms.Difference("removed", "tags", ("x", "e"), None, None)]
    assert [one.kind for one in space.diff(None, "v1")] == ["changed", "added", "removed", "added"]
    assert list(space.diff("v1", table="rows", prefix="b")) == found[1:2]
    with pytest.raises(ms.NotFound):
        space.diff("v1", table="none").__next__()


def test_a_mistake_is_taken_back(space):
    prices = space.table("prices")
    prices.update({"bread": 12, "milk": 1})
    space.tag("good")
    with space.txn() as wrong:
        prices["bread"] = 1200
        prices["beer"] = 9
    told = space.undo(wrong.version, dry_run=True)
    assert (told.changed, told.restored, told.commits, told.version) == (2, 1, 0, "")
    assert prices["bread"] == 1200
    done = space.undo(wrong.version, why="prices were in cents")
    assert (done.changed, done.commits) == (2, 1) and done.version
    assert dict(prices) == {"bread": 12, "milk": 1} and not list(space.diff("good"))
    assert next(prices.history("bread")).why == "prices were in cents"
    del prices["milk"]
    assert space.undo(to="good", table="prices").restored == 1 and prices["milk"] == 1
    since = datetime.now(UTC) - timedelta(minutes=5)
    assert space.undo(device=space.node.id[:8], since=since, table="prices", dry_run=True).changes
    with pytest.raises(ms.Invalid):
        space.undo()
    with pytest.raises(ms.NotFound):
        space.undo(device="0" * 8 if space.node.id[0] != "0" else "1" * 8)


def test_old_changes_are_forgotten(space):
    notes = space.table("notes")
    for n in range(50):
        notes["a"] = n
    space.tag("v1")
    notes["a"] = 50
    told = space.compact(dry_run=True)
    assert (told.changes, told.held_by, told.readable_since) == (0, None, None)
    assert told.looked_at >= 50
    assert space.compact(keep=timedelta(days=1)).held_by == "history"
    before = space.digest
    done = space.compact()
    assert 45 <= done.changes <= 51 and done.bytes >= 0 and done.device == ""
    assert done.readable_since <= datetime.now(UTC)
    assert space.digest == before and notes["a"] == 50 and space.at("v1")["notes"]["a"] == 49
    with pytest.raises(ms.Invalid, match="negative"):
        space.compact(keep=-timedelta(days=1))


def test_shrinking_gives_the_disk_back(tmp_path):
    with ms.open(tmp_path / "n") as node:
        notes = node.space("lab").table("notes")
        for _ in range(10):
            notes["a"] = bytes(100_000)
        notes["a"] = "small"
        node.space("lab").compact()
        with pytest.raises(ms.Locked):
            ms.shrink(tmp_path / "n")
    assert ms.shrink(tmp_path / "n") > 1_000_000
    with ms.open(tmp_path / "n") as node:
        assert node.space("lab").table("notes")["a"] == "small"


def test_erased_rows_leave_tags_histories_and_frozen_tables(pair):
    here, there = pair
    rows = here.table("people", {"age": int})
    rows.update({"ann": {"age": 30}, "ben": {"age": 40}, "eve": {"age": 50}})
    rows["ann"] = {"age": 31}
    there.wait(here.tag("v1"), timeout=20)
    with there.at("v1") as tagged:
        assert tagged.freeze("people")["age"].tolist() == [31, 40, 50]
    done = here.erase("people", "ann", b"eve", why="asked for")
    assert (done.values, done.waits_for) == (3, None)
    there.wait(done.version, timeout=20)
    assert there.erase().waits_for is None
    digests = set()
    for space in pair:
        changes = list(space.table("people").history("ann"))
        assert [op.kind for change in changes[1:] for op in change.ops] == ["erased", "erased"]
        assert changes[0].why == "asked for"
        with space.at("v1") as tagged:
            assert list(tagged["people"]) == ["ben"]
            assert tagged.freeze("people")["age"].tolist() == [40]
            digests.add(tagged.freeze("people").digest)
    assert len(digests) == 1


def test_what_cannot_be_erased(space):
    space.table("notes")["key"] = 1
    space.counters("hits").add("key")
    with pytest.raises(ValueError, match="name the keys"):
        space.erase("notes")
    with pytest.raises(TypeError):
        space.erase("notes", "key", 5)
    with pytest.raises(ms.WrongType):
        space.erase("hits", "key")
    assert space.table("notes")["key"] == 1
