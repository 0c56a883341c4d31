# SPDX-License-Identifier: Apache-2.0
"""Compaction keeps the lineage of a tag, or the result says that steps may be missing."""

import random

import pytest
from test_lineage_queries import runs, write

import meshsync as ms


def traced(space, tags):
    results = {(tag, table): space.upstream(table, at=tag) for tag in tags for table in "abc"}
    assert all(steps.compacted is None for steps in results.values())
    return {key: list(steps) for key, steps in results.items()}


@pytest.mark.parametrize("seed", range(2))
def test_random_pipelines_survive_compaction_and_reach_a_newcomer(pair, tmp_path, seed):
    draw, here = random.Random(seed), pair[0]
    versions, tags = ["@" + write(here, table, "first", key="k") for table in "abc"], []
    for _ in range(2):
        for _ in range(15):
            space, other = draw.sample(list(pair), 2)
            space.wait(other.version)
            source = f"lab/{draw.choice('abc')}{draw.choice(['', draw.choice(versions)])}"
            token = write(space, draw.choice("abc"), str(len(versions)), source, key="k")
            versions.append(f"@{token}")
            if draw.random() < 0.3:
                tags.append(f"v{len(tags)}")
                space.tag(tags[-1])
                versions.append(f"@{tags[-1]}")
        here.wait(pair[1].version)
        tags.append(f"v{len(tags)}")
        here.wait(here.tag(tags[-1]), peers=1)
        expected, made = traced(here, tags), runs(here.downstream("a"))
        here.compact(force=True)
        assert traced(here, tags) == expected and runs(here.downstream("a")) == made
    assert here.upstream("a").compacted is not None
    with ms.open(tmp_path / "late") as node:
        late = node.join(here.invite(role="reader"), wait=60)
        late.wait(here.version)
        assert traced(late, tags) == expected


def test_lineage_that_was_discarded_before_the_tag_is_reported(space):
    for run in "12":
        write(space, "raw", run, key="k")
    write(space, "models", "3", "raw")
    space.compact()
    space.tag("v1")
    steps = space.upstream("models", at="v1")
    assert runs(steps) == ["3", "2"] and steps.compacted is not None


def test_lineage_goes_with_the_last_tag_that_includes_it(space):
    for run in "123":
        write(space, "models", run, key="k")
        space.tag(f"v{run}")
    write(space, "models", "4", key="k")
    for tag, left in (("v1", "4321"), ("v3", "421"), ("v2", "4")):
        space.untag(tag)
        space.compact()
        assert runs(space.upstream("models")) == list(left)


def test_a_busy_collection_neither_fills_the_record_nor_hides_the_model(space):
    write(space, "models", "1", "s3://data", key="k")
    for _ in range(150):
        write(space, "samples", "same", key="k")
    space.tag("v1")
    write(space, "models", "2", "s3://data", key="k")
    for run in range(150):
        write(space, "samples", str(run), "x" * 4000, key="k")
    space.tag("v2")
    write(space, "models", "3", key="k")
    before, = space.upstream("samples", at="v1")
    space.compact()
    after, = space.upstream("samples", at="v1")
    assert (after.first, after.version, after.commits) == (before.first, before.version, 64)
    assert space.upstream("models", at="v1").compacted is None
    steps = space.upstream("models", at="v2")
    assert runs(steps) == ["2", "1"] and steps.compacted is not None


@pytest.mark.filterwarnings("ignore:many single writes")
def test_compaction_keeps_the_lineage_of_a_tag_that_has_no_record(space):
    write(space, "models", "1", key="k")
    models = space.table("models")
    for count in range(1030):  # Tagging looks no further back for the first lineage.
        models["k"] = count
    space.tag("v1")
    assert space.compact().changes > 1000
    steps = space.upstream("models", at="v1")
    assert runs(steps)[1:] == ["1"] and steps.compacted is None


def test_rolling_tags_keep_a_bounded_history_and_the_sources_of_their_data(space):
    tags = []

    def roll(table, run, *inputs):
        version = write(space, table, run, *inputs, key="k")
        tags.append(f"v{len(tags)}")
        space.tag(tags[-1])
        if len(tags) > 1:
            space.untag(tags[-2])
        return version

    roll("raw", "unused")
    used = roll("raw", "used")
    roll("raw", "later")
    roll("features", "clean", f"lab/raw@{used}")
    roll("models", "train", "features@v3")  # That tag is deleted.
    roll("samples", "first", "a@")
    space.tag("release")
    for table in ("raw", "features", "models"):
        roll(table, "new")
    for count in (270, 5, 0):
        for _ in range(count):
            roll("samples", str(len(tags)))
        space.compact()
        steps = space.upstream("samples", at=tags[-1])
        newest = [str(len(tags) - 1 - back) for back in range(257)]
        assert runs(steps) == [*newest, "first"] and steps.compacted is not None
        assert runs(space.upstream("models", at="release")) == ["train", "clean", "used"]
    space.untag("release")
    for _ in range(2):
        space.compact()
        assert runs(space.upstream("models", at=tags[-1])) == ["new"]
    roll("samples", "last")
    space.compact()
    assert runs(space.upstream("samples", at=tags[-1])) == ["last", *newest[:-1]]


def test_a_collection_that_is_its_own_input_keeps_a_bounded_history(space):
    for run in range(530):
        write(space, "models", str(run), "models", key="k")
        space.tag(f"v{run}")
        if run > 0:
            space.untag(f"v{run - 1}")
    space.compact()
    steps = space.upstream("models", at="v529")
    assert len(steps) == 1 + 256 + 256 and steps.compacted is not None


@pytest.mark.parametrize("order", ["tag erase", "erase tag", "tag compact erase"])
def test_a_tag_does_not_keep_the_notes_of_erased_commits(space, tmp_path, exchange, order):
    people = space.table("people")
    with space.txn(run="load", why="SECRET", inputs=["s3://all"]):
        people.update(dict.fromkeys("abcde", 0))
    with space.txn(run="one", why="SECRET", inputs=["s3://SECRET"]):
        people["a"] = 1
    with space.txn(run="other", why="public"):
        people["b"] = 1
    people.update(dict.fromkeys("abcde", 2))
    for step in order.split():
        {"tag": lambda: space.tag("v1"), "compact": space.compact,
         "erase": lambda: space.erase("people", "a")}[step]()
    write(space, "people", "later", key="a")
    if "compact" not in order:
        assert "one" in runs(space.upstream("people"))  # The history has it too.
        space.compact()
    assert "SECRET" not in [step.why for step in space.upstream("people", at="v1")]
    space.compact()
    space.tag("v2")
    people["a"] = 3
    space.untag("v1")
    space.compact()
    space.create_bundle(tmp_path / "all", encrypt=False)
    stored = (tmp_path / "all").read_bytes()
    assert b"public" in stored and b"SECRET" not in stored
    with ms.open(tmp_path / "late", network=False) as node:
        late = node.join(space.invite(role="reader"))
        exchange(space, late)
        for steps in (site.upstream("people", at="v2") for site in (space, late)):
            assert [(step.run, step.why) for step in steps if step.run] == [
                ("later", None), ("other", "public"), ("load", None)]
            assert steps.compacted is not None


def test_tags_from_many_openings_keep_their_lineage(tmp_path):
    tags = []
    for n in range(48):
        with ms.open(tmp_path / "node", network=False) as node:
            space = node.space("lab")
            for table in "abc" if n == 0 else "abc"[n % 3]:
                write(space, table, f"run{n}", "lab/a", key="k")
            if n % 7 < 6:  # Some tags cover two openings, and one names an earlier version.
                tags.append(f"v{n}")
                space.tag(tags[-1], version="v40" if n == 44 else None)
    with ms.open(tmp_path / "node", network=False) as node:
        space = node.space("lab")
        expected = traced(space, tags[-8:])
        space.compact(force=True)
        assert traced(space, tags[-8:]) == expected
