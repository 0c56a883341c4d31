# SPDX-License-Identifier: Apache-2.0
"""Relays and encrypted bundles serve a space with more members than an envelope can address."""

import contextlib
import shutil
import socket
import time

import pytest

import meshsync as ms

JOBS = 256


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    """Three devices with a relay, and a bundle with the silent jobs that joined after them."""
    root = tmp_path_factory.mktemp("members")
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    with ms.open(root / "relay", listen=address) as relay, ms.open(root / "office") as office:
        space = office.space("lab")
        space.table("t")["k"] = "old"
        space.add_relay(relay.create_mailbox("lab", address=address))
        for name, role in ("laptop", "writer"), ("viewer", "reader"):
            with ms.open(root / name) as node:
                node.join(space.invite(role=role), wait=60).wait_relay(60)
        ticket = space.invite(role="writer")
        space.wait_relay(60)
        space.create_bundle(root / "first")
    with ms.open(root / "collector", network=False) as collector:
        space = collector.join(ticket)
        collector.apply_bundle(root / "first")
        for _ in range(JOBS):
            with ms.open(root / "job", network=False) as job:
                job.join(ticket).create_bundle(root / "job" / "joined")
            collector.apply_bundle(root / "job" / "joined")
            shutil.rmtree(root / "job")
        space.create_bundle(root / "jobs")
    return root, address, ticket


@pytest.fixture
def ticket(template, tmp_path, monkeypatch):
    root, address, ticket = template
    monkeypatch.chdir(shutil.copytree(root, tmp_path / "mesh"))
    with ms.open("relay", listen=address):
        yield ticket


@contextlib.contextmanager
def offline(name):
    with ms.open(name, network=False) as node:
        yield node.space("lab")


def visit(name):
    with ms.open(name) as node:
        space = node.space("lab")
        space.wait_relay(60)
        assert space.relay().faults == 0
        return dict(space.table("t"))


def is_kept_waiting(name, problem):
    with ms.open(name) as node:
        space = node.space("lab")
        end = time.monotonic() + 60
        while space.relay().state != "waiting" and time.monotonic() < end:
            with pytest.raises(ms.Error):
                space.wait_relay(0.05)
        return problem in space.relay().problem


def stored():
    visit("office")
    with offline("office") as space:
        return space.relay().stored_bytes


def hear_of_jobs(name):
    with offline(name) as space:
        space.node.apply_bundle("jobs")
    visit(name)


def write(name):
    with offline(name) as space:
        space.table("t")[name] = "wrote"


# Only an administrator takes an omitted device off the relay's list.
@pytest.mark.parametrize(("member", "problem"),
                         [("office", "does not list"), ("viewer", "256 most")])
def test_an_omitted_laptop_returns_after_one_visit_of_a_member(ticket, member, problem):
    write("office")
    visit("office")
    hear_of_jobs(member)
    write("laptop")
    assert is_kept_waiting("laptop", problem)
    assert is_kept_waiting("laptop", problem)  # It remembers.
    assert "laptop" not in visit(member)
    for name in "laptop", member, "office":
        assert visit(name) == {"k": "old", "office": "wrote", "laptop": "wrote"}
    visit("laptop"), visit(member)
    before = stored()
    visit("laptop"), visit(member)
    assert stored() == before


def test_a_recent_writer_and_a_newcomer_get_changes_and_files(ticket):
    with offline("laptop") as space:
        space.files("f").write("early", b"x" * 100_000)
    visit("laptop")
    hear_of_jobs("office")
    write("office")
    visit("office")
    assert "office" in visit("laptop")
    with ms.open("office"), ms.open("newcomer") as node:
        files = node.join(ticket, wait=60).files("f")
        assert files.read("early", timeout=60) == b"x" * 100_000
    assert "office" in visit("laptop")


def test_readers_do_not_displace_an_older_writer(ticket):
    with offline("office") as space:
        space.node.apply_bundle("jobs")
        for job in sorted(space.access(), key=lambda member: member.joined)[100:104]:
            space.grant(job, "reader", offline=True)
    write("office")
    visit("office")
    assert "office" in visit("laptop")


def test_a_revoked_device_is_not_recalled(ticket):
    hear_of_jobs("office")
    with offline("office") as space, offline("laptop") as lost:
        space.revoke(lost.node.id, offline=True)
    before = stored()
    assert is_kept_waiting("laptop", "revoked")
    assert stored() == before
    assert is_kept_waiting("laptop", "revoked")


def test_an_encrypted_bundle_includes_its_requester(ticket):
    write("office")
    with offline("office") as here, offline("laptop") as there:
        here.node.apply_bundle("jobs")
        here.create_bundle("unasked", encrypt=True)
        with pytest.raises(ms.Refused, match="bundle request"):
            there.node.apply_bundle("unasked")
        there.request_bundle("request")
        here.create_bundle("asked", since="request", encrypt=True)
        there.node.apply_bundle("asked")
        assert there.table("t")["office"] == "wrote"
