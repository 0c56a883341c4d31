# SPDX-License-Identifier: Apache-2.0
"""Roll-outs select devices and fall back, across partitions, crashes and forged records."""

import contextlib
import hashlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

import meshsync as ms


def publish(space):
    for tag in ("v7", "v8", "v9"):
        space.table("models")["m"] = tag
        space.tag(tag)
    space.alias("prod", "v7")
    return space


def load(space):
    with space.trial("prod") as snapshot:
        return snapshot["models"]["m"]


def fail(space, error=None):
    error = error or ValueError("low accuracy")
    with pytest.raises(type(error)), space.trial("prod"):
        raise error


def stored(space, field):
    return space.maps("meshsync.rollouts")["prod"][field]


def forge(space, field, record):
    space.maps("meshsync.rollouts")["prod"][field] = json.dumps(record)


@pytest.fixture
def fleet(tmp_path, space, exchange):
    """Makes an office and vans with the given roles, which are partitioned until they exchange."""
    def make(*roles):
        spaces = [publish(space)]
        for i, role in enumerate(roles):
            node = stack.enter_context(ms.open(tmp_path / f"van-{i}", network=False))
            spaces.append(node.join(space.invite(role=role)))
            exchange(space, spaces[-1])
            spaces[-1].name_device(f"van-{i}")
        exchange(*spaces)
        return spaces

    with contextlib.ExitStack() as stack:
        yield make


def test_selection_follows_the_documented_hash_and_only_grows(space):
    publish(space)
    devices = [space.node.id] + [hashlib.sha256(bytes([i])).hexdigest() for i in range(60)]
    for device in devices[1:]:
        space.grant(device, "reader")
    space.rollout("prod", "v8", devices=space.node.id[:8])
    plan = bytes.fromhex(stored(space, "plan")["id"])
    for percent in (0.07, 10, 50, 100):
        hashes = {one: hashlib.blake2b(plan + bytes.fromhex(one), digest_size=16).hexdigest()
                  for one in devices}
        expected = {one for one in devices if int(hashes[one][:16], 16) % 10000
                    < round(percent * 100)} | {space.node.id}
        assert {one.device for one in space.rollout("prod", "v8", percent=percent).devices
                } == expected
    with pytest.raises(ms.WrongState, match="can only grow"):
        space.rollout("prod", "v8", percent=10)


def test_failures_in_a_partition_roll_back_when_it_heals(fleet, exchange):
    office, a, b, c, reader = spaces = fleet("writer", "writer", "writer", "reader")
    office.rollout("prod", "v8", devices="van-*", max_failures=2)
    exchange(*spaces)
    fail(a), fail(b), fail(reader)
    assert [load(one) for one in spaces] == ["v7", "v7", "v7", "v8", "v7"]
    assert c.at("prod")["models"]["m"] == "v7"
    exchange(office, a, c)
    assert office.rollout("prod", "v8", percent=100)[:4] == ("active", "v8", "v7", "v8")
    exchange(*spaces)
    for one in spaces:
        found = one.rollout("prod")
        assert (found.state, found.healthy, found.failed, load(one)) == ("rolled back", 1, 3, "v7")
    assert ("van-0", "failed", "ValueError: low accuracy") in [one[1:] for one in found.devices]
    office.revoke(a.node.id)
    with pytest.raises(ms.WrongState, match="was rolled back"):
        office.rollout("prod", "v8", max_failures=9)
    office.rollout("prod", abort=True)
    office.rollout("prod", "v8", percent=100)
    exchange(office, b)
    assert load(b) == "v8"


def test_a_crash_loop_ends_after_one_crash(tmp_path, run):
    with ms.open(tmp_path / "n", network=False) as node:
        publish(node.space("lab")).rollout("prod", "v8", percent=100, max_failures=5)
    program = """
        import os, sys, meshsync as ms
        with ms.open(sys.argv[1], network=False) as node, node.space("lab").trial("prod") as at:
            if at.tag == "v8":
                os.kill(os.getpid(), 9)
        """
    run(program, tmp_path / "n", code=-9)
    run(program, tmp_path / "n")
    with ms.open(tmp_path / "n", read_only=True) as node:
        assert "without a result" in node.space("lab").rollout("prod").devices[0].why


def test_interruptions_and_readers_are_not_failures(space, tmp_path, run):
    publish(space).rollout("prod", "v8", percent=100)
    fail(space, KeyboardInterrupt("\0")), fail(space, SystemExit(0))
    with space.trial("prod"):
        assert run("""
            import sys, meshsync as ms
            with ms.open(sys.argv[1], read_only=True).space("lab").trial("prod") as at:
                print(at.tag)""", tmp_path / "node") == "v8\n"
    assert space.report("prod", False, why="\udc80" + "é" * 900)
    assert not space.report("prod", True)
    assert space.rollout("prod").devices[0].why.endswith("é...") and load(space) == "v7"


def test_a_file_that_has_not_arrived_is_not_a_failure(tmp_path):
    def read(space, timeout):
        with space.trial("prod") as snapshot:
            return snapshot.files("weights").read("w", timeout=timeout)[:2]

    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as a, ms.open(tmp_path / "b") as b:
        office = a.space("lab")
        van = b.join(office.invite(), wait=20)
        van.contents.want("ask")
        for tag in ("v7", "v8"):
            office.files("weights").write("w", tag.encode() * 200_000)
            office.tag(tag)
        van.wait(office.alias("prod", "v7"))
        assert read(van, 20) == b"v7"
        office.rollout("prod", "v8", devices=b.id)
        van.wait(office.version)
        a.close()
        with pytest.raises(ms.Timeout) as late:
            read(van, 0.05)
        plan = van.rollout("prod")
        assert (plan.state, plan.current, plan.devices[0].state) == ("active", "v8", "waiting")
        assert read(van, 20) == b"v7"
        with pytest.raises(RuntimeError), van.trial("prod"):
            raise RuntimeError("cannot load the model") from late.value
        assert read(van, 20) == b"v7"
        with ms.open(tmp_path / "a", listen="127.0.0.1:0") as again:
            b.join(again.space("lab").invite(), wait=20)
            assert read(van, 20) == b"v8" and van.rollout("prod").healthy == 1
        fail(van, TimeoutError("inference is too slow"))
        assert van.rollout("prod").state == "rolled back"


def test_overlapping_blocks_share_a_trial(space):
    publish(space).rollout("prod", "v8", percent=100)
    with space.trial("prod"), ThreadPoolExecutor(4) as pool:
        assert set(pool.map(load, [space] * 8)) == {"v8"}
        assert space.rollout("prod").devices[0].state == "started"
    assert space.rollout("prod").healthy == 1
    with space.trial("prod"):
        fail(space)
        assert load(space) == "v7"
    assert space.rollout("prod").state == "rolled back"


def test_a_reader_falls_back_at_once(fleet, exchange):
    office, reader = fleet("reader")
    for tag, reject in (("v8", fail), ("v9", lambda one: one.report("prod", False))):
        office.rollout("prod", tag, percent=100)
        exchange(office, reader)
        assert load(reader) == tag
        reject(reader), fail(reader)
        assert reader.rollout("prod")[:4] == ("rolled back", tag, "v7", "v7")
        assert load(reader) == "v7"
    office.alias("prod", "v9")
    exchange(office, reader)
    assert load(reader) == "v9"


def test_the_report_of_a_reader_keeps_an_erasure_unfinished(fleet, exchange):
    office, reader = fleet("reader")
    office.rollout("prod", "v8", percent=100)
    exchange(office, reader)
    fail(reader)
    exchange(office, reader)
    for keys in ("meshsync.rollouts", "prod"), ():
        with pytest.raises(ms.ErasurePending) as pending:
            office.erase(*keys)
        assert [one.kind for one in pending.value.erased.copies] == ["report"]
    assert office.erase(dismiss=True).waits_for is None


def test_readers_roll_back_a_fleet_and_gain_no_right(fleet, exchange):
    office, a, b, c = spaces = fleet("reader", "reader", "reader")
    office.rollout("prod", "v8", devices="van-*", max_failures=2)
    exchange(*spaces)
    fail(a), load(b), load(c)
    exchange(*spaces)
    found = office.rollout("prod")
    assert (found.state, found.healthy, found.failed) == ("active", 2, 1)
    for write in (lambda: forge(b, a.node.id, {}), lambda: b.table("models").put("m", "mine"),
                  lambda: b.rollout("prod", abort=True)):
        with pytest.raises(ms.Refused):
            write()
    assert b.report("prod", False, why="drift")
    exchange(*spaces)
    assert [(one.rollout("prod").state, load(one)) for one in spaces] == [("rolled back", "v7")] * 4
    office.revoke(a.node.id)
    office.grant(b.node.id, "writer")
    assert sorted(one[1:] for one in office.rollout("prod").devices) == [
        ("van-0", "failed", "ValueError: low accuracy"), ("van-1", "failed", "drift"),
        ("van-2", "healthy", "")]
    with pytest.raises(ms.Refused, match='anyway=True, because the version "v8" failed'):
        office.alias("prod", "v8")
    assert [tag.of for tag in office.tags() if tag.name == "prod"] == ["v7"]
    office.alias("prod", "v8", anyway=True)
    assert [tag.of for tag in office.tags() if tag.name == "prod"] == ["v8"]


def test_a_result_counts_only_for_the_plan_that_began(space):
    publish(space)
    for tag in ("v8", "v9"):
        with pytest.raises(KeyError), space.trial("prod"):
            space.rollout("prod", tag, percent=100)
            raise KeyError
        assert space.rollout("prod").failed == 0


def test_forged_records_do_not_count(fleet, exchange):
    office, van, forger = spaces = fleet("writer", "writer")
    office.rollout("prod", "v8", devices="van-0")
    exchange(*spaces)
    plan = stored(forger, "plan")
    report = {"format": 1, "plan": plan["id"], "state": "failed", "why": ""}
    forge(forger, van.node.id, report)
    forge(forger, forger.node.id, report)  # It is not selected.
    exchange(*spaces)
    assert office.rollout("prod").state == "active"
    forge(van, van.node.id, report)
    exchange(*spaces)
    forge(forger, van.node.id, {**report, "state": "healthy"})
    exchange(*spaces)
    assert office.rollout("prod").state == "rolled back"
    del forger.maps("meshsync.rollouts")["prod"][van.node.id]
    exchange(*spaces)
    assert office.rollout("prod").state == "rolled back"
    with pytest.raises(ms.Refused, match="right to tag"):
        forger.rollout("prod", "v9", percent=100)
    forge(forger, "plan", {**plan, "id": "00" * 16, "share": 10000})
    exchange(*spaces)
    assert (office.rollout("prod").state, load(van)) == ("invalid", "v7")
    office.rollout("prod", "v9", percent=100)
    forge(forger, "plan", plan)  # Concurrent, and later.
    exchange(*spaces)
    assert load(van) == "v9"


def test_concurrent_widenings_add_up_and_an_abort_wins(fleet, exchange):
    office, other, _ = spaces = fleet("member", "writer")
    office.rollout("prod", "v8", devices=office.node.id)
    exchange(*spaces)
    office.rollout("prod", "v8", devices="van-0")
    other.rollout("prod", "v8", devices="van-1")
    exchange(*spaces)
    assert {load(one) for one in spaces} == {"v8"}
    office.rollout("prod", abort=True)
    other.rollout("prod", "v8", percent=100)
    exchange(*spaces)
    assert {load(one) for one in spaces} == {"v7"}


def test_moving_the_alias_back_or_replacing_the_tag_revives_no_plan(space):
    publish(space).rollout("prod", "v8", percent=100)
    for tag in ("v8", "v7"):
        space.alias("prod", tag)
        assert (space.rollout("prod").state, load(space)) == ("ended", tag)
    space.rollout("prod", "v8", percent=100)
    space.untag("v8")
    assert load(space) == "v7"
    space.tag("v8")
    assert load(space) == "v7"


def test_a_device_that_joins_after_compaction_follows_the_plan(tmp_path):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as a, ms.open(tmp_path / "b") as b:
        office = publish(a.space("lab"))
        office.rollout("prod", "v8", percent=100, max_failures=2)
        fail(office)
        office.compact()
        van = b.join(office.invite(), wait=20)
        assert (load(office), load(van), van.rollout("prod").failed) == ("v7", "v8", 1)


def test_bad_plans_write_nothing(space):
    before = publish(space).digest
    for error, args, more in [
            (ms.NotFound, ("v7", "v8"), {"percent": 1}), (ms.NotFound, ("none",), {}),
            (ms.NotFound, ("prod", "v0"), {"percent": 1}), (ms.Invalid, ("prod", "v8"), {}),
            (ms.NotFound, ("prod", "v8"), {"devices": ["*", "van-*"]}),
            (ms.NotFound, ("prod",), {"abort": True}), (ms.Invalid, ("prod",), {"percent": 1}),
            (ms.Invalid, ("prod", "v7"), {"percent": 1}),
            *((ms.Invalid, ("prod", "v8"), {"percent": p}) for p in (0, 101, 0.001, float("nan")))]:
        with pytest.raises(error):
            space.rollout(*args, **more)
    assert space.digest == before
