# SPDX-License-Identifier: Apache-2.0
"""Compaction frees replaced tags, policies and table definitions, and reports what must stay."""

import os
import time
from datetime import timedelta

import meshsync as ms
import pytest


def move_alias(space, n):
    space.alias("prod", f"v{n % 2}")


def tag_and_untag(space, n):
    space.tag(f"run{n}")
    space.untag(f"run{n}")


def change_policy(space, n):
    space.set_policy("kept", ttl=timedelta(days=n + 1))


def reuse_table(space, n, name="scratch"):
    space.table(name, {"a": "i4"}).update({str(key): {"a": n} for key in range(9)})
    space.drop(name)


def drop_new_table(space, n):
    reuse_table(space, n, f"day{n}")


def delete_new_counter(space, n):
    space.counters("hits").add(str(n), 1)
    del space.counters("hits")[str(n)]


def growth(path, action, count=120):
    """The bytes that one action adds to the compacted file, and to the reported permanent bytes."""
    sizes = []
    for numbers in range(10), range(10, 10 + count):
        with ms.open(path, network=False) as node:
            space = node.space("lab")
            if not sizes:
                space.table("kept")["key"] = 1
                space.tag("v0")
                space.tag("v1")
            for n in numbers:
                action(space, n)
            reported = space.compact().permanent_bytes
        ms.shrink(path)
        sizes.append((os.path.getsize(path / "data.mdb"), reported))
    return [(after - before) / count for before, after in zip(*sizes)]


@pytest.mark.parametrize("action", [move_alias, tag_and_untag, change_policy, reuse_table])
def test_repeating_leaves_nothing(tmp_path, action):
    stored, reported = growth(tmp_path / "node", action)
    assert stored < 150 and reported < 5  # The file grows by pages. A change has over 350 bytes.


@pytest.mark.parametrize("action", [drop_new_table, delete_new_counter])
def test_what_stays_is_reported(tmp_path, action):
    stored, reported = growth(tmp_path / "node", action)
    assert stored / 3 < reported < min(stored, 1500)  # The pages of the file are not full.


def three_generations(space):
    """Create and drop one table with other columns each time. Yield its rows before each drop."""
    for n, column in enumerate("abc"):
        space.table("t", {column: "i4"}, by_column=n == 1)["key"] = {column: n}
        yield {"key": {column: n}}
        space.drop("t")


def test_tags_keep_the_definitions_of_their_tables(tmp_path):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as hub, ms.open(tmp_path / "b") as new:
        space = hub.space("lab")
        tags = {}
        for n, rows in enumerate(three_generations(space)):
            space.tag(f"v{n}")
            tags[f"v{n}"] = rows
        space.compact()
        joined = new.join(space.invite())
        joined.wait(space.version, timeout=30)
        for reader in space, joined:
            assert {tag: dict(reader.at(tag)["t"].items()) for tag in tags} == tags
        joined.undo(to="v0")
        assert dict(joined.table("t").items()) == tags["v0"]


@pytest.mark.parametrize("retained", ["t", "other"])
def test_definitions_follow_the_retention_of_their_table(space, retained):
    space.table("other")["key"] = 0
    versions = {}
    for rows in three_generations(space):
        space.set_policy(retained, history=timedelta(days=1))
        space.table("other")["key"] = len(versions)
        versions[space.version] = rows
    assert space.compact().changes > 0
    for version, rows in versions.items():
        if retained == "t":
            assert dict(space.at(version)["t"].items()) == rows
        else:
            with pytest.raises(ms.Error, match="keeps history only"):
                dict(space.at(version)["t"].items())


def test_the_values_of_an_excluded_tag_are_reported(tmp_path):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as founder:
        space = founder.space("lab")
        space.table("t")["key"] = os.urandom(100_000)
        join_all(space, tmp_path / "hub", tmp_path / "thief")
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        with ms.open(tmp_path / "thief", peers=hub.addresses) as thief:
            device = thief.id
            thief.space("lab").tag("theirs")
            hub.space("lab").wait(thief.space("lab").version, timeout=30)
        with ms.open(tmp_path / "a", network=False) as founder:
            founder.space("lab").revoke(device)
        with ms.open(tmp_path / "a", peers=hub.addresses) as founder:
            space = founder.space("lab")
            space.table("t")["key"] = b""
            space.wait(peers=1, agreed=True, timeout=30)
            assert space.tags() == [] and space.compact().permanent_bytes > 100_000


def join_all(space, *paths):
    for path in paths + paths[:-1]:  # The second visit tells a node about the later ones.
        with ms.open(path) as node:
            joined = node.space("lab") if node.spaces() else node.join(space.invite(), wait=30)
            joined.wait(space.version, timeout=30)
            space.wait(joined.version, timeout=30)


def test_the_remedies_for_sealed_writes_work_after_compaction(tmp_path, caplog):
    with ms.open(tmp_path / "hub", network=False) as hub:
        signer = hub.id
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as founder:
        space = founder.space("lab")
        space.table("t").update({"changed": 1, "deleted": 2, "same": 3})
        space.tag("good")
        space.grant(signer, "member")
        space.grant(signer, "signer")
        join_all(space, tmp_path / "hub", tmp_path / "thief")
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        with ms.open(tmp_path / "thief", peers=hub.addresses) as thief:
            device = thief.id
            thief.space("lab").table("t").update({"changed": -1, "added": -1})
            del thief.space("lab").table("t")["deleted"]
            space.wait(thief.space("lab").version, timeout=30)
        space.compact()
        with ms.open(tmp_path / "a", network=False) as founder:
            founder.space("lab").revoke(device)
        with ms.open(tmp_path / "a", peers=hub.addresses):
            deadline = time.monotonic() + 30
            while "undo to a tag or rewrite the keys" not in caplog.text or space.compact().held_by:
                assert time.monotonic() < deadline
                time.sleep(0.05)
        with pytest.raises(ms.Error, match="undo to a tag or rewrite the keys"):
            space.undo(device=device, since="2020-01-01")
        table = space.table("t")
        assert [k for k in table if next(table.history(k)).device == device] == ["added", "changed"]
        space.undo(to="good")
        assert dict(table.items()) == {"changed": 1, "deleted": 2, "same": 3}
