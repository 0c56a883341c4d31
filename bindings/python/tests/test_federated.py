# SPDX-License-Identifier: Apache-2.0
"""Federated tasks: sums are exact, each key answers once, and no budget is overspent."""

import io
import json
import os
import random
import re
import shutil
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import start
from federated_kit import NOISE, ROOT, VALID, Sites, digest

import meshsync as ms

np = pytest.importorskip("numpy")
ROWS = {1: [1, 2], 2: [3, 4]}
SECRET = "5e" * 32


@pytest.fixture
def sites(tmp_path):
    with Sites(tmp_path) as opened:
        for node in opened.nodes:
            node.set_budget("people", **NOISE)
        yield opened


def test_sums_are_exact_under_dropouts_partitions_and_restarts(tmp_path):
    rng = random.Random(31)
    with Sites(tmp_path, 5) as sites:
        sites.create(rounds=6, minimum=3)
        inputs = {}
        while sites.task(0).status().phase != "finished":
            site, other = rng.sample(range(5), 2)
            sites.send(other, site)
            if rng.random() < 0.05:
                sites.reopen(site)
            now = sites.task(site).status()
            if now.phase == "open" and not now.submitted and rng.random() < 0.7:
                row, weight = np.array([rng.uniform(-700, 700), rng.random()]), rng.randint(1, 999)
                sites.task(site).submit(now.round, row, weight=weight)
                inputs[now.round, site] = np.r_[np.trunc(row * 2**20), 2**28].astype(int) * weight
            if site < 2:
                sites.task(site).aggregate(once=True)
        sites.aggregate()
        for step in sites.task(4):
            listed = [i for i in range(5) if sites.task(i).result(step.round).included]
            expected = sum(inputs.pop((step.round, i)) for i in listed)
            stored = sites.records(4, step.round)
            assert list(stored) == ["result"] and not step.open
            assert list(stored["result"][sites.ids[0]]["0"]) == list(expected)
            assert step.result().inputs == len(listed) >= 3
            assert np.allclose(step.result().sum * 2**20, expected[:2], rtol=1e-14)


def test_a_round_waits_for_everyone_and_a_late_step_only_warns(sites):
    sites.create(wait="1h")
    with pytest.raises(ms.Timeout, match="round 1: 2 of 3 inputs, waiting for a$"):
        sites.run(1, ROWS)
    assert list(sites.run(1, {0: [2, 0]}).mean) == [2, 2]
    sites.create()
    step = next(iter(sites.task(0)))
    sites.run(1, ROWS)
    with pytest.warns(RuntimeWarning, match="closed before"):
        assert step.open and step.submit([9, 9]) is None
    assert not step.result().included
    assert [later.round for later in sites.task(0).steps(4)] == []
    with pytest.raises(ms.Timeout):
        sites.task(0).aggregate(timeout=0)


def test_batches_clipping_and_the_largest_weights(sites):
    sites.create(clip=5)
    batches = (np.array(rows, kind) for rows, kind in [([[30, 40], [3, 4]], ">i2"), ([1, 0], "f2")])
    assert sites.task(0).submit(1, batches) == (3, 1)
    assert np.allclose(sites.run(1, {1: []}).sum, [7, 8])
    most = 2**32 // 3
    with pytest.raises(ms.Limit):
        sites.task(0).submit(2, [1, 1], weight=most + 1)
    assert list(sites.run(2, dict.fromkeys(range(3), (-5, 0)), [most] * 3).mean) == [-5, 0]


def test_a_vector_of_several_commits(tmp_path):
    row = np.arange(3 * 2**18) % 7
    with Sites(tmp_path, 2) as sites:
        task = sites[0].create_task("t", size=len(row), clip=2**20, rounds=1,
                                    contributors=sites.ids, aggregators="a")
        task.aggregate(once=True)
        sites.send(0, 1)
        sites[1].task(task.id).submit(1, row)
        sites.send(1, 0)
        task.submit(1, row + 2)
        assert task.aggregate() and np.array_equal(task.result(1).mean, row + 1)


def test_every_aggregator_adds_fresh_full_noise(sites):
    sites.create(size=10000, clip=2, **NOISE)
    sigma = sites.task(0).definition["sigma"] * 2 / 2**30
    first, second = (sites.run(n, dict.fromkeys((0, 2), np.zeros(10000))) for n in (1, 2))
    assert sites.task(0).status().noise == pytest.approx(2**0.5 * sigma)
    assert first.sum.var() == pytest.approx(2 * sigma**2, rel=0.1)  # Seven standard errors.
    assert abs(np.corrcoef(first.sum, second.sum)[0, 1]) < 0.07 and 2 != first.count != second.count


def submit_all(sites):
    for site in range(3):
        sites.task(site).submit(1, [site, 0])
    sites.sync()


def ask(sites, listed, author=0):
    """Delete site 1's share, publish a list as the leader would, and return the new share."""
    records = sites.records(author)
    records.pop("share", None)
    records.pop("list", None)  # An equal list would not be written, and keep its author.
    records["list"] = {sites.ids[0]: {"head": VALID + b"".join(
        i.to_bytes(2, "big") + digest(records["input"][sites.ids[i]]["head"]) for i in listed)}}
    sites.sync()
    sites.task(1).aggregate(once=True)
    sites.sync()
    share = records.plain().get("share", {}).get(sites.ids[1], {})
    return share.get("head"), list(share.get("0", ()))


def repair(sites, site):
    def lose_store(folder):
        for file in (folder / "data.mdb", *folder.glob("journal*")):
            file.rename(f"{file}.damaged-1")
    sites.reopen(site, lose_store)
    sites.nodes[site].join(sites.ticket)
    sites.send(0, site)


def encrypt(sites, site):
    sites.reopen(site, lambda at: ms.encrypt(at, secret=SECRET, cost="minimal"), secret=SECRET)
    sites.reopen(site, lambda at: ms.encrypt(at, secret=SECRET), secret=SECRET)


def rotate(sites, site):
    sites.reopen(site, ms.rotate_key)
    sites.sync()
    sites[0].replace(sites.ids[site], sites.nodes[site].id)
    sites.sync()


EVENTS = pytest.mark.parametrize("event", [Sites.reopen, repair, encrypt, rotate])


@EVENTS
def test_a_second_list_gets_the_first_answer(sites, event):
    sites.create(**NOISE)
    submit_all(sites)
    first = ask(sites, [0, 1, 2])
    event(sites, 1)
    assert len(first[1]) == 3 and ask(sites, [0, 1]) == first
    sites.aggregate()
    result = sites.task(2).result(1)
    assert "a published a list" in result.void and result.void in repr(result)
    for values in ("mean", "sum", "vector", "named"):
        with pytest.raises(ms.Invalid, match="round 1 is void"):
            getattr(result, values)
    if shutil.which("meshnode"):
        command = ["meshnode", "-d", sites.nodes[2].path, "task", "result", sites[2].name, sites.id]
        done = subprocess.run([*command, "1"], capture_output=True, timeout=60)
        assert done.returncode != 0 and not done.stdout and b"is void" in done.stderr
    assert sites.run(2, ROWS).inputs == 2


def test_a_restored_aggregator_cannot_answer_again(sites):
    sites.create()
    sites.nodes[1].backup(sites.folder / "backup")
    submit_all(sites)
    assert ask(sites, [0, 1, 2])[1]
    sites.restore(1)
    assert ask(sites, [0, 1]) == (b"\1\1\0\1", [])
    assert "b has lost the round's key" in sites.run(1, {}).void
    assert list(sites.run(2, ROWS).mean) == [2, 3]


def test_a_restored_leader_does_not_replace_a_result(sites):
    sites.create()
    submit_all(sites)
    ask(sites, [0, 1, 2])
    sites.nodes[0].backup(sites.folder / "backup")
    sites.aggregate()
    sites.restore(0)
    sites.task(0).aggregate(once=True)
    assert list(sites.run(1, {}).mean) == [1, 0]


@pytest.mark.parametrize("listed", [[], [2], [2, 2], [0, 2, 0]], ids=str)
def test_a_short_or_repetitive_list_uses_up_the_key(sites, listed):
    sites.create()
    submit_all(sites)
    assert ask(sites, listed) == ask(sites, [0, 1, 2]) == (b"\1\2\0\0", [])


def test_records_signed_by_another_device_do_not_count(sites):
    sites.create()
    records, (a, b, c) = sites.records(2), sites.ids
    records["key"][b]["head"] = VALID + bytes([9] * 32)
    records["result"] = {a: {"head": b"\1\1\0\0"}}
    sites.sync()
    with pytest.raises(ms.Busy):
        sites.task(0).submit(1, [1, 1])
    sites.aggregate()
    sites.task(2).submit(1, [0, 0])
    records["input"][b] = records["input"][c].plain()
    assert all(abs(records["input"][c]["0"]) > 2**30)
    assert ask(sites, [1, 2], author=2) == (None, [])
    assert sites.task(0).status()[:3] == (1, "open", 1)
    assert ask(sites, [1, 2]) == (b"\1\4\0\1", [])


def test_copied_seeds_and_altered_vectors_void_the_round(sites):
    sites.create()
    _, b, c = sites.ids
    sites.task(1).submit(1, [5, 5])
    sites.sync()
    sites.records(2)["input"][c] = sites.records(2)["input"][b].plain()
    sites.sync()
    assert ask(sites, [1, 2]) == (b"\1\5\0\2", [])
    assert "c sent a seed that is not its own" in sites.run(1, {}).void
    sites.task(2).submit(2, [5, 5])
    sites.records(2, 2)["input"][c]["0"] = np.zeros(3, "i8")
    assert "c has a listed input" in sites.run(2, {1: [1, 1]}).void


def test_deleting_records_does_not_repeat_a_round(sites):
    sites.create()
    sites.run(1, ROWS)
    sites.records(0).clear()
    sites.sync()
    for site in (0, 1):
        with pytest.raises(ms.WrongState, match="has finished round 1"):
            sites.task(site).aggregate(once=True)
        shutil.rmtree(sites.folder / sites.names[site] / "private")
    sites.aggregate()
    with pytest.raises(ms.Exists):
        sites.task(2).submit(1, [1, 1])


def test_writers_take_part_in_a_compacted_space_and_readers_are_not_charged(sites):
    sites.create(**NOISE)
    sites[0].grant(sites.ids[1], "writer")
    sites[0].set_policy("meshsync.tasks", history="live")
    first = sites.run(1, ROWS)
    sites[0].grant(sites.ids[2], "reader")
    sites.sync()
    sites[0].compact(force=True)
    before = sites.nodes[2].budget("people")
    with pytest.raises(ms.Refused, match="may not write"):
        sites.task(2).submit(2, [1, 1])
    assert sites.nodes[2].budget("people") == before
    assert sites.run(2, {0: [1, 1], 1: [1, 1]}).inputs == 2
    assert list(sites.task(0).result(1).mean) == list(first.mean)
    for roles in ({}, {"contributors": ["a", "b"], "aggregators": ["c"]}):
        with pytest.raises(ms.Invalid, match='"c" may not write'):
            sites.create(**roles)


def test_refused_inputs_cost_nothing(sites):
    sites.create(contributors=["b", "c"], **NOISE)
    for rows in ([1, np.nan], [[1, 1], [np.inf, 1]], [1, 2, 3, 4], np.ones((2, 1)), 3,
                 {"a": 1}):
        with pytest.raises(ms.Invalid):
            sites.task(2).submit(1, rows)
    for rows in ("12", [1j, 1], [None, 1], np.ma.array([1, 2], mask=[0, 1])):
        with pytest.raises(TypeError):
            sites.task(2).submit(1, rows)
    with pytest.raises(ms.Invalid, match="one row per person"):
        sites.task(2).submit(1, [1, 1], weight=2)
    for site, budget in ((0, "people"), (2, None), (2, "unset")):
        with pytest.raises(ms.Refused):
            sites[site].task(sites.id, budget=budget).submit(1, [1, 1])
    assert [node.budget("people").spent for node in sites.nodes] == [0, 0, 0]


def open_tasks(sites, count):
    """Return tasks whose rounds each cost a third of the budget."""
    return [sites.create(str(i), **NOISE) for i in range(count)]


def spend(sites, task_id):
    try:
        return bool(sites[2].task(task_id, budget="people").submit(1, [1, 1]))
    except (ms.Refused, ms.Exists):
        return False


def test_threads_and_processes_share_a_budget(sites):
    ids = open_tasks(sites, 6)
    sites.reopen(2, share=True)
    children = [start("""
        import sys, numpy, meshsync as ms
        with ms.open(sys.argv[1], client=True) as node:
            task = node.space("lab").task(sys.argv[2], budget="people")
            input("ready\\n")
            try:
                print(task.submit(1, [1, 1]).rows)
            except (ms.Refused, ms.Exists):
                print(0)
        """, sites.folder / "c", one, stdin=subprocess.PIPE) for one in ids[-2:]]
    assert [child.stdout.readline() for child in children] == ["ready\n"] * 2
    with ThreadPoolExecutor(14) as pool:
        theirs = pool.map(lambda child: int(child.communicate("\n", timeout=60)[0]), children)
        assert sum(pool.map(lambda one: spend(sites, one), ids * 2)) + sum(theirs) == 3
    assert sum(task.status().submitted for task in sites[2].tasks()) == 3
    assert sites[2].ledger() == [sites.nodes[2].budget("people")]


@EVENTS
def test_a_budget_outlasts_its_ledger(sites, event):
    ids = open_tasks(sites, 4)
    assert spend(sites, ids[0]) and spend(sites, ids[1])
    sites.sync()
    ledger = sites[0].maps("meshsync.budgets")
    ledger[sites.ids[2]]["people"] = ledger[sites.ids[2]]["people"][:-8] + bytes(8)
    assert sites[0].ledger() == []
    del ledger[sites.ids[2]]
    sites.sync()
    event(sites, 2)
    sites.nodes[2].set_budget("people", **NOISE, spent=0)
    assert spend(sites, ids[2]) and not spend(sites, ids[3])
    assert 2.999 < sites[2].ledger()[0].spent <= 3
    assert len(os.listdir(sites.folder / "c" / "private")) == 6  # The lock, a budget and four pins.


def test_a_restored_node_continues_from_the_published_total(sites):
    ids = open_tasks(sites, 4)
    sites.nodes[2].backup(sites.folder / "backup")
    assert spend(sites, ids[0]) and spend(sites, ids[1])
    sites.sync()
    sites.restore(2)
    assert not spend(sites, ids[2])
    with pytest.raises(ms.Refused, match="restored from a backup"):
        sites.nodes[2].set_budget("people", **NOISE)
    sites.reopen(0, network=True, listen="127.0.0.1:0", lan=False)
    sites.reopen(2, network=True, peers=sites.nodes[0].addresses, lan=False)
    sites.send(1, 2)
    assert sites.nodes[2].set_budget("people", **NOISE) == sites[0].ledger()[0]
    assert spend(sites, ids[2]) and not spend(sites, ids[3])


@pytest.mark.parametrize("published", [False, True])
def test_a_restored_budget_counts_a_space_that_the_backup_lacks(sites, published):
    ids = open_tasks(sites, 1)
    assert not published or spend(sites, ids[0])
    sites.nodes[2].backup(sites.folder / "backup")
    other = sites.nodes[2].space("other")
    sites.nodes[0].join(other.invite()).create_bundle(sites.folder / "joined", encrypt=False)
    sites.nodes[2].apply_bundle(sites.folder / "joined")
    task = other.create_task("t", size=2, clip=1, rounds=3, contributors=sites.ids[::2],
                             aggregators=sites.ids[2:], **NOISE)
    task.aggregate(once=True)
    other.task(task.id, budget="people").submit(1, [1, 1])
    before = sites.nodes[2].budget("people")
    sites.sync()
    sites.restore(2)
    sites.sync()
    sites.send(1, 2)
    if published:
        assert sites.nodes[2].set_budget("people", **NOISE) == before
    else:
        assert sites[0].ledger() == []
        with pytest.raises(ms.Refused, match="current total"):
            sites.nodes[2].set_budget("people", **NOISE)


@pytest.mark.parametrize("route", ["bundle", "session", "forwarded write"])
def test_a_restored_budget_waits_for_every_member(sites, route):
    ids = open_tasks(sites, 4)
    assert spend(sites, ids[0])
    sites.sync()
    sites.nodes[2].backup(sites.folder / "backup")
    assert spend(sites, ids[1]) and spend(sites, ids[2])
    before = sites.nodes[2].budget("people")
    sites.send(2, 0)
    sites.restore(2)
    sites.send(1, 2)
    sites.reopen(2)
    with pytest.raises(ms.Refused, match=f"device {sites.ids[0][:16]}.*state what"):
        sites.nodes[2].set_budget("people", **NOISE)
    assert not spend(sites, ids[3])
    if route == "bundle":
        sites.send(0, 2)
    elif route == "session":
        sites.reopen(0, network=True, listen="127.0.0.1:0", lan=False)
        sites.reopen(2, network=True, peers=sites.nodes[0].addresses, lan=False)
        sites[2].wait(sites[0].version, timeout=60)
    else:
        sites[0].name_device("awake")
        sites.send(0, 1)
        sites.send(1, 2)
    assert sites.nodes[2].set_budget("people", **NOISE) == before
    assert not spend(sites, ids[3])


def test_a_restored_budget_rises_with_a_later_total(sites, caplog):
    ids = open_tasks(sites, 4)
    assert spend(sites, ids[0])
    sites.sync()
    sites.nodes[2].backup(sites.folder / "backup")
    assert spend(sites, ids[1])
    sites.send(2, 0)
    sites.restore(2)
    sites.send(1, 2)
    sites.nodes[2].set_budget("people", **NOISE, spent=0)
    assert spend(sites, ids[2])
    before = sites.nodes[2].budget("people").spent
    sites.sync()
    assert sites.nodes[2].budget("people").spent > before
    assert not spend(sites, ids[3])
    sites.reopen(2)
    assert caplog.text.count(f"rises from {before:.4g}") == 1


@pytest.mark.parametrize(("earlier", "snapshot"), [(0, False), (1, True), (33, False), (33, True)])
def test_charges_in_a_copy_of_the_folder_add_up(sites, caplog, earlier, snapshot):
    def put_back(folder):
        if not snapshot:
            (folder / "private/lock").rename(sites.folder / "lock")
        for file in folder.rglob("*"):
            if file.is_file() and file != folder / "private/lock":
                file.unlink()
        shutil.copytree(sites.folder / "copy", folder, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("lock") if snapshot else None)

    def charge():
        task = sites[2].create_task(os.urandom(4).hex(), size=2, clip=1, rounds=earlier + 3,
                                    contributors=sites.ids, aggregators=sites.ids[2:], **NOISE)
        task.aggregate(once=True)
        return spend(sites, task.id)

    assert all(charge() for _ in range(earlier))
    sites.reopen(2, lambda folder: shutil.copytree(folder, sites.folder / "copy"))
    assert charge()
    sites.sync()
    sites.reopen(2, put_back)
    assert charge()
    sites.sync()
    assert charge()
    assert len(sites[2].maps("meshsync.budgets")[sites.ids[2]]["people"]) <= 17 + 16 * 34
    if snapshot and earlier > 32:
        sites.reopen(2)
        assert "may be too low" in caplog.text
    else:
        assert not charge()


def test_a_backup_from_before_a_rotation_counts_later_charges(sites, caplog):
    ids = open_tasks(sites, 2)
    assert spend(sites, ids[0])
    sites.nodes[2].backup(sites.folder / "backup")
    sites.reopen(2, ms.rotate_key)
    assert spend(sites, ids[1])
    spent = sites.nodes[2].budget("people").spent
    sites.sync()
    sites.restore(2)
    sites.sync()
    sites.send(1, 2)
    assert sites.nodes[2].set_budget("people", **NOISE).spent == spent
    assert f"resumes from the published epsilon {spent:.4g}" in caplog.text


@pytest.mark.parametrize("event", ["undo", "delete", "leave", "assume"])
def test_a_restored_budget_trusts_only_a_current_total(sites, event):
    ids = open_tasks(sites, 2)
    assert spend(sites, ids[0])
    sites.nodes[2].backup(sites.folder / "backup")
    early = sites[2].version
    assert spend(sites, ids[1])
    before = sites.nodes[2].budget("people")
    if event == "undo":
        sites[2].undo(to=early)
    elif event == "delete":
        del sites[2].maps("meshsync.budgets")[sites.ids[2]]
    sites.sync()
    sites.restore(2)
    {"leave": lambda: sites[2].leave(force=True),
     "assume": sites[2].assume_caught_up}.get(event, sites.sync)()
    if event == "undo":
        sites.send(1, 2)
        assert sites.nodes[2].set_budget("people", **NOISE) == before
    else:
        with pytest.raises(ms.Refused, match="current total"):
            sites.nodes[2].set_budget("people", **NOISE)


@pytest.mark.parametrize("had_synced", [False, True])
def test_a_repair_does_not_hide_a_restore(sites, had_synced):
    def damage_and_repair(folder):
        (folder / "data.mdb").write_bytes(b"x" * 65536)
        subprocess.run(["meshnode", "-d", folder, "repair"], check=True, timeout=60)

    sites.nodes[2].backup(sites.folder / "backup")
    assert spend(sites, sites.create(**NOISE))
    sites.sync()
    sites.restore(2)
    sites.reopen(0, network=True, listen="127.0.0.1:0", lan=False)
    online = {"network": True, "peers": sites.nodes[0].addresses, "lan": False}
    if had_synced:
        sites.reopen(2, **online)
        sites.nodes[2].set_budget("other", **NOISE, spent=0)
    sites.reopen(2, damage_and_repair)
    with pytest.raises(ms.Refused, match="has no space"):
        sites.nodes[2].set_budget("people", **NOISE)
    sites.nodes[2].join(sites.ticket)
    with pytest.raises(ms.Refused, match="not in sync"):
        sites.nodes[2].set_budget("people", **NOISE)
    sites.reopen(2, **online)
    sites.send(1, 2)
    assert sites.nodes[2].set_budget("people", **NOISE) == sites[0].ledger()[0]


@pytest.mark.filterwarnings("error")
def test_a_budget_that_will_run_out_is_reported_before_it_is_charged(sites):
    sites.create(**NOISE)
    sites.task(2).steps()
    sites.task(2).submit(1, [1, 1])
    sites.task(2).steps()
    sites.create("second", **NOISE)
    with pytest.warns(RuntimeWarning, match="only 2 of the task's 3 remaining"):
        sites.task(2).steps()
    with pytest.warns(RuntimeWarning, match="no budget"):
        sites[2].task(sites.id, budget="unset").steps()


@pytest.mark.parametrize("name", ["meshsync.tasks", "meshsync.budgets"])
def test_undo_and_branches_leave_the_records_alone(sites, name):
    def records():
        return repr({key: value.plain() for key, value in space.maps(name).items()})

    sites.create(**NOISE)
    space, start = sites[0], sites[0].version
    space.tag("start")
    submit_all(sites)
    with space.txn() as deletion:
        del space.maps(name)[next(iter(space.maps(name)))]
    before = records()
    for selection in ({"to": start}, {"to": "start"}, {"device": sites.ids[2]}):
        assert space.undo(**selection).commits == 0
        with pytest.raises(ms.Refused):
            space.undo(**selection, table=name)
    assert space.undo(deletion.version).commits == 0
    copy = space.maps("copy")
    for source, branch in ((name, "copy"), ("copy", name)):
        with pytest.raises(ms.Invalid, match="belong to the library"):
            space.branch(source, branch)
        space.tag(f"{branch}.base", note=f"branch of {source}")
        copy["key"] = {"field": branch}
        for call in (space.merge, space.delete_branch):
            with pytest.raises(ms.NotFound, match="not a branch"):
                call(branch)
    assert records() == before


def test_costs_from_before_a_restore_and_rotation_are_added_when_they_arrive(sites):
    ids = open_tasks(sites, 4)
    sites.nodes[2].backup(sites.folder / "backup")
    assert spend(sites, ids[0]) and spend(sites, ids[1])
    sites.sync()
    sites.restore(2)
    sites.nodes[2].set_budget("people", **NOISE, spent=0)
    assert spend(sites, ids[2])
    rotate(sites, 2)
    assert not spend(sites, ids[3])


def test_a_damaged_budget_is_never_taken_for_a_new_one(sites):
    (file,) = (sites.folder / "c" / "private").glob("?" * 32)
    good, node = file.read_bytes(), sites.nodes[2]
    for at in range(len(good)):
        for bad in (good[:at], good[:at] + bytes([good[at] ^ 1]) + good[at + 1:]):
            file.write_bytes(bad)
            with pytest.raises(ms.Corrupt, match="state what it has spent"):
                node.set_budget("people", **NOISE)
    assert node.set_budget("people", **NOISE, spent=2).spent == pytest.approx(2)


def test_definitions_are_checked_when_created_and_when_opened(sites):
    for setting in ({"size": 2**24 + 1}, {"clip": 0}, {"minimum": 1}, {"minimum": 4}, {"wait": -1},
                    {"epsilon": 1}, {"delta": 1e-6}, {"contributors": ["a", sites.ids[0]]},
                    {"aggregators": []}, {"rounds": 10**6}):
        with pytest.raises(ms.Invalid, match=next(iter(setting))):
            sites.create(**setting)
    assert sites.create(**NOISE) == sites.create(**NOISE, contributors=sites.ids)
    good, stored = sites.task(0).definition, sites[0].maps("meshsync.tasks")
    for change in ({"sigma": good["sigma"] - 1000}, {"sigma": 0}, {"minimum": 1}, {"format": 2},
                   {"space": "0" * 32}, {"more": 1}):
        text = json.dumps(good | change)
        stored[digest(text.encode()).hex()] = {"definition": text}
        with pytest.raises(ms.Invalid):
            sites[0].task(digest(text.encode()).hex())
    with pytest.warns(RuntimeWarning, match="malformed"):
        assert [task.id for task in sites[0].tasks()] == [sites.id]
    stored[sites.id]["definition"] = json.dumps(good | {"name": "other"})
    with pytest.raises(ms.NotFound):
        sites[0].task(sites.id, timeout=0.01)
    sites[0].name_device("b")
    with pytest.raises(ms.Invalid, match="several members"):
        sites.create(contributors=["b", "c"])


def test_a_task_stored_in_format_1_continues(tmp_path):
    """The leader of the sample has all records of round 2, but has not answered yet."""
    with tarfile.open(ROOT / "tests" / "vectors" / "federated-1.tar.gz") as archive:
        archive.extraction_filter = lambda member, _: member
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "a", network=False) as node:
        (task,) = node.space("lab").tasks()
        assert task.aggregate(once=True)
        assert np.allclose([step.result().mean for step in task], [[1, 2], [3, 4]], atol=0.01)
        assert node.budget("people") in node.space("lab").ledger()
        assert node.budget("people").spent == pytest.approx(3)


def test_meshnode_reads_and_writes_what_numpy_does(sites):
    def meshnode(*arguments, data=b""):
        return subprocess.run(["meshnode", "-d", sites.folder / "c", "task", *arguments],
                              input=data, capture_output=True, timeout=60)

    def saved(array, version=None):
        np.lib.format.write_array(file := io.BytesIO(), np.asanyarray(array), version)
        return file.getvalue()

    kinds = ["<f8", ">f4", "<f2", "i1", ">i8", "<u2", "?"]
    sites.create(rounds=len(kinds))
    sites.reopen(2, share=True)
    assert b"timed out" in meshnode("result", "lab", sites.id, "1", "--timeout", "0.1").stderr
    good = saved([1.0, 2.0])
    for data, problem in [(b"1,2\n", "not a .npy"), (good[:-1], "truncated"), (good * 2, "after"),
                          (saved([1j, 2]), "real"), (saved([None, 1]), "real"),
                          (saved([[[1, 2]]]), "dimensions"), (saved([[1], [2]]), "size, 2"),
                          (saved(np.array([1, np.inf], "f2")), "infinite")]:
        assert problem in meshnode("submit", "lab", sites.id, "-", data=data).stderr.decode()
    for number, kind in enumerate(kinds, 1):
        rows = np.array([[1.5, 2**-16], [7, 100], [3 if "u" in kind else -3, 0]])
        rows = rows.astype(kind, order="CF"[number % 2])
        done = meshnode("submit", "lab", sites.id, "-", "--weight", "2",
                        data=saved(rows, (number % 3 + 1, 0)))
        assert done.returncode == 0, done.stderr
        sites.run(number, {0: np.zeros((2, 2))})
        mean = np.load(io.BytesIO(meshnode("result", "lab", sites.id, str(number)).stdout))
        assert list(mean) == list(rows.astype(float).sum(axis=0) / 4)


def test_the_guide(tmp_path):
    guide = (ROOT / "docs" / "guides" / "federated.md").read_text()
    guide = guide.split("## Models and named inputs")[0]
    create, aggregate, learn, private, count = re.findall(r"```python\n(.*?)```", guide, re.S)
    with ThreadPoolExecutor(5) as pool, Sites(tmp_path) as sites:
        for site, name in enumerate(["paris", "oslo", "rome"]):
            sites[site].name_device(name)
        sites.sync()
        for site in range(3):
            sites.reopen(site, network=True, listen="127.0.0.1:0", lan=False,
                         peers=sites.nodes[0].addresses if site else ())
        for first, second in ((create, learn), (private, count)):
            exec(first, scope := {"space": sites[0]})
            scopes = [{"np": np, "space": sites[i % 3], "node": sites.nodes[i % 3], "data": [0] * 9,
                       "task_id": scope["task"].id, "train": lambda model: model + 0.125,
                       "ages": np.full(500, 42)} for i in range(5)]
            list(pool.map(exec, [second] * 3 + [aggregate] * 2, scopes, timeout=120))
            if second is learn:
                assert np.allclose(scopes[2]["model"], 1.25)
        assert np.allclose(scopes[2]["histogram"], np.eye(10)[4] * 1500, atol=50)
