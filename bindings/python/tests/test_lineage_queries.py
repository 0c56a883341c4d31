# SPDX-License-Identifier: Apache-2.0
"""upstream() and downstream() follow inputs across nodes, tags, compaction and revocation."""

import pickle
import re
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
from test_docs import read_page

import meshsync as ms


def write(space, table, run, *inputs, key=None):
    rows = space.table(table)
    with space.txn(run=run, inputs=inputs):
        rows[key or run] = run
    return next(rows.history(key or run)).version


def runs(steps):
    return [step.run for step in steps]


def carry(source, target, folder):
    source.create_bundle(folder / "bundle", encrypt=False)
    target.node.apply_bundle(folder / "bundle")
    (folder / "bundle").unlink()


def join_offline(space, node, folder, name="lab"):
    joined = node.join(space.invite(), name)
    carry(space, joined, folder)
    carry(joined, space, folder)
    return joined


@pytest.fixture
def remote(space, tmp_path):
    """The space on a second node, under another name. Only carry() syncs it."""
    with ms.open(tmp_path / "remote", network=False) as node:
        yield join_offline(space, node, tmp_path, "field")


def test_the_guide(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    page = read_page("guides/training.md").split("\n## Lineage")[1]
    exec("".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL)), {})
    assert "".join("    " + line for line in capsys.readouterr().out.splitlines(True)) in page


def test_a_tag_omits_a_concurrent_write_on_every_node(space, remote, tmp_path):
    write(space, "raw", "seen")
    unseen = write(remote, "raw", "unseen")
    space.tag("v1")
    write(space, "models", "train", space.at("v1")["raw"])
    carry(space, remote, tmp_path)
    carry(remote, space, tmp_path)
    for one in (space, remote):
        assert runs(one.upstream("models")) == ["train", "seen"]
        assert one.downstream("raw", since=unseen) == []


def test_a_moved_alias_or_missing_tag_hides_no_source(space):
    for tag in ("v1", "v2"):
        write(space, "raw", tag)
        space.tag(tag)
    space.alias("stable", "v2")
    space.alias("prod", "stable")
    write(space, "a", "a", "lab/raw@prod")
    write(space, "b", "b", space.at("prod")["raw"])
    write(space, "c", "c", "lab/raw@typo")
    assert not space.upstream("a")[0].unknown_version
    space.alias("stable", "v1")
    write(space, "raw", "late")
    for name in "abc":
        steps = space.upstream(name)
        assert runs(steps) == [name, "v2", "v1"] and steps[0].unknown_version == (name != "b")


def test_forms_of_inputs(space):
    for name in ("a", "a/b", "a@b"):
        write(space, name, name)
    space.tag("v1")
    sources = {"lab/a/b": "a/b", "lab/a/bc": "a", "lab/a@b@v1": "a@b", "lab/a/x@y.org@v1": "a",
               f"{space.id}/a": "a", "lab/none/k": "none", "a": "a", "lab/": None, "lab/@": None,
               "a@v1": "a", "a/b@v1": "a/b", "a/x.csv": None, "none": None, Path("x.csv"): None,
               "other/a": None, "lab/" + "é" * 50: None}
    write(space, "out", "\x1b[2J", *sources)
    steps = space.upstream("out")
    assert [step.source for step in steps if step.depth == 0] == list(sources.values())
    assert not any(step.unknown_version for step in steps) and "\x1b" not in repr(steps)


def test_collections_of_every_kind_are_inputs(space, tmp_path):
    pytest.importorskip("numpy")
    space.table("rows").load({"id": [1, 2], "x": [0.5, 1.5]}, key="id", inputs=["rows.csv"])
    space.counters("hits").add("k", 1)
    space.files("files").write("a", b"x")
    space.tag("v1")
    with space.at("v1") as seen:
        frozen = pickle.loads(pickle.dumps(seen.freeze("rows", tmp_path / "frozen")))
        space.table("out").load({"id": [1], "y": [2]}, key="id",
                                inputs=[frozen, seen["hits"], seen.files("files")])
        single = space.table("single")
        with space.txn(inputs=seen["rows"]):
            single["k"] = 1
    assert [step.input for step in space.upstream("out")] == [
        "rows@v1", "rows.csv", "hits@v1", None, "files@v1", None]
    assert [step.table for step in space.downstream("rows.csv")] == ["rows", "out", "single"]
    with pytest.raises(TypeError, match="inputs"):
        space.txn(inputs=[7])


def test_equal_commits_share_a_step_and_other_spaces_stay_out(space, node):
    versions = [write(space, "raw", "load") for _ in range(3)]
    write(node.space("other"), "raw", "load")
    [step] = space.upstream("raw")
    assert (step.commits, step.first, step.version) == (3, versions[0], versions[2])


def test_branches_are_followed(space):
    write(space, "rows", "load")
    space.branch("rows", "draft")
    write(space, "draft", "edit", "fixes.csv")
    space.merge("draft")
    assert "load" in runs(space.upstream("draft"))
    assert [step.table for step in space.downstream("fixes.csv")] == ["draft", "rows"]


def test_times_and_mistakes(space):
    write(space, "out", "early", "lab/raw")
    write(space, "raw", "raw")
    time.sleep(0.005)
    middle = datetime.now(UTC)
    time.sleep(0.005)
    write(space, "out", "late", "lab/raw")
    assert runs(space.upstream("out", at=middle)) == ["early"]
    assert runs(space.downstream("raw", since=middle)) == ["late"]
    for query in (space.upstream, space.downstream, lambda at: space.upstream("out", at=at)):
        with pytest.raises(ms.NotFound, match="typo"):
            query("typo")
    for query, name in ((space.upstream, "out@v1"), (space.downstream, "lab/raw")):
        with pytest.raises(ms.NotFound, match="version separately"):
            query(name)


@pytest.mark.optional
def test_a_data_frame_is_not_a_list_of_inputs(space):
    frame = pytest.importorskip("pandas").DataFrame({"x": [1]})
    with pytest.raises(TypeError, match="not DataFrame"):
        space.txn(inputs=frame)


def test_excluded_commits_do_not_count(space, remote, tmp_path):
    write(space, "raw", "good")
    write(remote, "raw", "late")
    assert runs(remote.upstream("raw")) == ["late"]
    space.revoke(remote.node.id)
    carry(space, remote, tmp_path)
    assert runs(remote.upstream("raw")) == ["good"]


def test_compaction_is_reported_and_live_commits_stay_linked(pair, tmp_path):
    here, there = pair
    for stage in range(8):  # The devices alternate, so only a causal order of the log works.
        space, other = pair[stage % 2], pair[1 - stage % 2]
        space.wait(other.version)
        token = write(space, "scratch", "discarded", key="k")
        space.tag(f"v{stage}")
        version = ("", f"@v{stage}", f"@{token}")[stage % 3]
        write(space, f"t{stage + 1}", str(stage), f"lab/t{stage}{version}")
        write(space, f"t{stage}", "too late")
    here.wait(there.version, peers=1)
    assert here.upstream("t8").compacted is None
    assert here.compact(force=True).changes > 0
    with ms.open(tmp_path / "late") as node:
        late = node.join(here.invite(role="reader"), wait=30)
        late.wait(here.version)
        for space in (here, late):
            steps = space.upstream("t8")
            assert runs(steps) == list("76543210") and "may be missing" in repr(steps)
            assert runs(space.downstream("t0")) == list("01234567")
            assert runs(space.upstream("t4", at="v4")) == list("3210")
            assert runs(space.downstream("t4", since="v4")) == list("4567")
