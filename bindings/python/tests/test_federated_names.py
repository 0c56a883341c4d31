# SPDX-License-Identifier: Apache-2.0
"""Federated inputs are matched by name, results keep their form, and heavy losses are reported."""

import json
import random
import sqlite3
import subprocess
import tarfile
import warnings
from collections import Counter, OrderedDict, namedtuple
from contextlib import closing

import pytest
from federated_kit import NOISE, ROOT, Sites

import meshsync as ms

np = pytest.importorskip("numpy")
pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")
XY, YX = namedtuple("XY", "x y"), namedtuple("YX", "y x")


@pytest.fixture
def sites(tmp_path):
    with Sites(tmp_path) as opened:
        for node in opened.nodes:
            node.set_budget("people", **NOISE)
        yield opened


def test_offline_sites_are_matched_by_name_and_read_in_their_own_order(sites):
    rng, shapes = random.Random(5), {"w": (2, 3), "b": (3,), 7: (), ("a", 1): (1,), "none": (0, 2)}
    sites.create(size=11)
    for number in (1, 2, 3):
        rows = {site: [{key: np.arange(np.prod(shapes[key]), dtype="f8").reshape(shapes[key])
                        + rng.randrange(99) for key in rng.sample(list(shapes), 5)}
                       for _ in range(2)] for site in range(3)}
        sites.run(number, rows, [1, 1, 2])
        for site in range(3):
            result = sites.task(site).result(number)
            assert list(result.mean) == list(rows[site][0])
            for key in shapes:
                total = sum(row[key] for row in rows[0] + rows[1] + rows[2] * 2)
                assert np.array_equal(result.sum[key], total)


@pytest.mark.parametrize("declared", [False, True])
def test_a_device_that_submitted_nothing_gets_the_form(sites, declared):
    half = np.array([[1, 2]], "f2")
    for number, row in enumerate([
            OrderedDict(z={"w": half, "steps": np.array(3)}), [half, np.ones(1, "?")],
            ({"w": half}, {"w": 3.0}), Counter(a=1.0, b=2.0, c=3.0), {"a": [[1.0], [2.0]], 2: 3.0},
            [(half,), np.int32(3)], np.array((1, [2, 3]), [("b", "f8"), ("a", "f8", 2)])]):
        sites.create(str(number), **{"size": None, "like": row} if declared else {"size": 3})
        assert repr(sites.run(1, {0: row, 1: [row, row]}).mean) == repr(row)


def test_counts_are_not_rounded_and_an_empty_input_fits(sites):
    sites.create()
    result = sites.run(1, {0: {"n": np.array([1, 2])}, 1: {"n": np.array([2, 2])}})
    assert list(result.mean["n"]) == list(result.vector) == [1.5, 2]
    assert sites.run(2, {0: [], 1: {"n": [3, 4]}}).inputs == 2


def test_forms_that_were_arrays_still_mix_with_arrays(sites):
    sites.create(rounds=4)
    result = sites.run(1, {0: XY(1, 10), 2: YX(30, 3)})
    assert list(result.mean) == [20, 2] and result.named.x == 2
    with pytest.warns(RuntimeWarning, match="has the order of a"):
        assert sites.task(1).result(1).named == (2, 20)
    assert list(sites.run(2, {0: XY(1, 10), 1: XY(1, 10)}).mean) == [10, 1]
    with warnings.catch_warnings(action="error"):
        assert list(sites.run(3, {0: XY(1, 10), 2: [3, 30]}).mean) == [2, 20]
    with pytest.raises(ms.Invalid, match="b has none"):
        sites.run(4, {0: XY(1, 10), 1: [1, 10], 2: YX(10, 1)})


@pytest.mark.parametrize(("other", "problem"), [
    ({"v": [1, 2]}, 'b has "v", but a does not'), ([1, 2], "b has none"),
    ({"w": [[1], [2]]}, r"shape \[2, 1\], but a has \[2\]")])
def test_a_mismatch_is_an_error(sites, other, problem):
    sites.create(minimum=3)
    with pytest.raises(ms.Invalid, match="round 1 failed.*" + problem):
        sites.run(1, {0: {"w": [1, 2]}, 1: other})
    assert list(sites.records(2)["result"][sites.ids[0]]) == ["head"]  # No sum was revealed.
    sites.task(0).submit(2, {"w": [1, 2]})
    sites.sync()
    with pytest.raises(ms.Invalid, match=problem):
        sites.task(1).submit(2, other)
    assert sites.run(2, {1: {"w": [1, 2]}, 2: []}).inputs == 3


def test_an_input_to_a_task_with_noise_publishes_no_names(sites):
    sites.create(clip=1, **NOISE)
    for row in (Counter(flu=1, rare=1), {"flu": 1, "rare": 0}, XY(1, 0)):
        with pytest.raises(ms.Invalid, match="noise would not cover"):
            sites.task(0).submit(1, row)
    assert sites.nodes[0].budget("people").spent == 0
    result = sites.run(1, {0: [[1, 0]] * 200, 1: [], 2: [0, 0]})
    assert list(result.sum) == pytest.approx([200, 0], abs=50) and result.named is None
    assert "layouts" not in sites[2].maps("meshsync.tasks")[sites.id]


def test_database_rows_are_matched_by_name_and_lost_names_are_refused(sites):
    sites.create()
    with closing(sqlite3.connect(":memory:")) as db:
        db.row_factory = sqlite3.Row
        result = sites.run(1, {0: db.execute("select count(*), 10 b"),
                               2: db.execute("select 30 b, count(*)").fetchall()})
    assert result.named == {"count(*)": 1, "b": 20} and list(result.mean) == [20, 1]
    with pytest.raises(ms.Invalid, match="lost some names"):
        sites.task(0).submit(2, namedtuple("Row", ["a x", "b x"], rename=True)(1, 2))


def test_boolean_keys_return_and_a_mean_is_not_rounded_coarsely(sites):
    sites.create()
    result = sites.run(1, {site: {np.True_: np.array([site]), np.False_: np.ones(1)}
                           for site in (0, 1)})
    assert result.sum[True] / result.count == result.mean[True] == 0.5


def test_declared_names_are_checked_offline_and_inputs_publish_none(sites):
    sites.create(like={"flu": 0, "cold": 0}, clip=1, **NOISE)
    for bad, problem in [(Counter(rare=1), '"rare"'), ({"flu": 1}, '"cold"'),
                         ({"cold": np.nan, "flu": 0}, '"cold" in row 0')]:
        with pytest.raises(ms.Invalid, match=problem):
            sites.task(0).submit(1, bad)
    assert sites.nodes[0].budget("people").spent == 0
    total = sites.run(1, {0: [Counter(cold=1)] * 200, 1: [], 2: [range(1, -1, -1)] * 100}).sum
    assert total == pytest.approx({"flu": 100, "cold": 200}, abs=40)
    assert "layouts" not in sites[0].maps("meshsync.tasks")[sites.id]
    with pytest.raises(ms.Invalid, match="size"):
        sites.create(like={"one": 0})


def test_bad_structures_and_records_are_refused(sites):
    sites.create()
    for bad, problem in [({"a": 1}, "size is 2"), ({1: 1, "1": 2}, "twice"), ([[]], "shape"),
                         ([{"a": 1, "b": 2}, {"a": 1, "c": 2}], "earlier row"),
                         ([{"a": 1, "b": 2}, [1, 2]], "has no names")]:
        with pytest.raises(ms.Invalid, match=problem):
            sites.task(0).submit(1, bad)
    with pytest.raises(TypeError, match=r"'a\.b' must hold real"):
        sites.task(0).submit(1, {"a": {"b": "1"}, "c": 1})
    sites.run(1, {0: XY(1, 2), 2: YX(2, 1)})
    del sites.records(2)["order"]  # As if the leader ran release 0.3.
    with pytest.raises(ms.Invalid, match="every aggregator"):
        sites.task(2).result(1)
    sites.task(1).submit(2, XY(1, 2))
    del sites[1].maps("meshsync.tasks")[sites.id]["layouts"][sites.ids[1]]
    with pytest.raises(ms.Invalid, match="names of b are missing"):
        sites.run(2, {0: XY(1, 2)})


def test_only_heavy_losses_warn(sites):
    for number, (clip, rows, warning) in enumerate([
            (10, {"w": [0.3, 0.1], "steps": 225}, "clipping removed 96%.* at steps"),
            (1e9, [0.3, -0.2, 0], "quantization turned 100%"), (1e9, [0.3, 0.1, 225], "67%"),
            (1e10, {"revenue": [1e9, 2e9], "rate": 0.03}, 'most of "rate" into zero'),
            (8192, [{"w": [1, 2], "b": 0}, {"b": 1e-7, "w": [1, 2]}], 'most of "b"'),
            (8192, [{"w": [1, 2], "b": 1}, {"b": 1e-7, "w": [1, 2]}], None),
            (8192, {"w": [1, 1e-7], "b": 1}, None), (8192, {"w": [1, 2], "b": 2**-25}, None),
            (10, [12, 0, 0], None), (10, [0, 0, 0], None), (1, [1, 1e-20, 1e-30], None),
            (1, [[1, 0, 0], [0, 1, 0], [1e6, 0, 0]], None)]):
        task = sites[0].create_task(str(number), size=3, clip=clip, rounds=1,
                                    contributors=sites.ids, aggregators="a")
        task.aggregate(once=True)
        if warning:
            with pytest.warns(RuntimeWarning, match=warning) as caught:
                next(iter(task)).submit(rows)
            assert [one.filename for one in caught] == [__file__]
        else:
            task.submit(1, rows)
        assert task.status().submitted


def test_stored_layouts_are_read(tmp_path):
    """The sample's leader has finished round 1, and has the inputs and the share of round 2."""
    with tarfile.open(ROOT / "tests" / "vectors" / "federated-names.tar.gz") as archive:
        archive.extraction_filter = lambda member, _: member
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "a", network=False) as node:
        tasks = {task.definition["name"]: task for task in node.space("lab").tasks()}
        assert tasks["t"].aggregate(once=True)
        assert [step.result().mean for task in tasks.values() for step in task] == [
            {"x": 2, "y": [20]}] * 3


def test_meshnode_reads_and_writes_names(sites):
    def meshnode(command, *words, data="", code=0):
        done = subprocess.run(["meshnode", "-d", sites.folder / "c", "task", command, "lab",
                               sites.id, *words], input=data, capture_output=True, text=True,
                              timeout=60)
        assert done.returncode == code, done.stderr
        return done

    sites.create()
    sites.reopen(2, share=True)
    for data, problem in [("1,2\n3,4\n", "no name"), ("a,b\n1,\n", '"b" in line 2'),
                          ("a,b\n1\n", "one cell"), ('a,b\n1,"2', "quotes"), ("a,a\n", "twice"),
                          ('{"a": [[1], 2]}', "rectangular"), ('{"a": [1, 2, 3]}', "size is 2"),
                          ('{"a": [1, 2]} x', "valid JSON"), ("[1, 2]", "object")]:
        assert problem in meshnode("submit", "-", data=data, code=2).stderr
    assert not meshnode("submit", "-", data='y,"x,1"\r\n10,1\r\n').stderr
    assert sites.run(1, {0: {"x,1": 3, "y": 30}}).mean == {"y": 20, "x,1": 2}
    assert meshnode("result", "1").stdout == '"y","x,1"\n20.0,2.0\n'
    meshnode("submit", "-", data='{"a": {"w": [[1]]}, "b": 4}\n[{"b": 5, "a": {"w": [[2]]}}]')
    assert sites.run(2, {0: {"b": 6, "a.w": [[3]]}}).mean["a"]["w"].shape == (1, 1)
    assert (json.loads(meshnode("result", "2").stdout) == {"a": {"w": [[2]]}, "b": 5}
            == json.loads(meshnode("result", "2", "--json").stdout)["named"])
    assert "clipping removed" in meshnode("submit", "-", "--json", data='{"a": [1, 1e6]}').stderr
    with pytest.raises(ms.Invalid):
        sites.run(3, {0: {"b": [1, 1]}})
    assert 'c has "a"' in meshnode("result", "3", code=2).stderr
