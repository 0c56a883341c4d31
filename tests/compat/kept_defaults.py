#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the kept records with which release 0.6 protects data: the restore of a token, a backup's
relay flag, withdrawn tickets, an erasure's copies and marks, a folder's holds, a push's
reservation, a share's files, a sink's pending reset, a large dead letter, and the receipts for
delivered files. Release 0.5 wrote the parts that are named after it. With --keep, this build writes
them into tests/vectors instead. The receipts have their own archive, and --keep-receipts.
So do a bundle's receipt and the record of writes that precede a TTL, with --keep-courier.
So do the exceptions to that record, with --keep-origins.

Some records hold absolute paths, so the test mounts a directory of its own at a fixed path. Its
clock starts a year after the archive's date.
usage: kept_defaults.py [--keep | --keep-receipts | --keep-courier]"""

import json
import os
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path
from unittest import mock

import releases
from kept_vectors import clock_of

sys.path.append(f"{releases.ROOT}/tests/connect")
from harness import MESHNODE, WAIT_SECONDS, Node, Place, main, section, wait
from puppet import Puppet
from support import Checks
from test_erase import on_disk
from test_kept_store import event
from test_restore import accepted

KEPT = Path(releases.ROOT, "tests/vectors/defaults-0.6.tar.xz")
RECEIPTS = Path(releases.ROOT, "tests/vectors/file-receipts-1.txz")
COURIER = Path(releases.ROOT, "tests/vectors/courier-1.txz")
ORIGINS = Path(releases.ROOT, "tests/vectors/origins-1.txz")
TOP = Path("/var/local")
MESSAGE = "".join(f"{block:04}" * 1000 for block in range(75))  # 0.5 kept 64 KiB of a message.


def node_in(place: Place, name: str, program: str = MESHNODE) -> Node:
    node = Node(place, str(TOP / name))
    node.program = program
    node.listen = f"unix:{place.path(name)}.sock"
    place.nodes.append(node)
    return node


def write_files(files: dict[str, str]) -> None:
    for name, text in files.items():
        (TOP / name).parent.mkdir(parents=True, exist_ok=True)
        (TOP / name).write_text(text)


def create_token(node: Node, name: str, *options: str) -> dict[str, str]:
    return {name: node.must("token", "create", name, "--role", "admin", *options).one()["token"]}


def write_tokens(place: Place) -> None:
    relay, restored = node_in(place, "relay"), node_in(place, "restored")
    relay.must("relay", "create", "box", "--address", "unix:relay")
    secrets = create_token(relay, "suspended") | create_token(relay, "enabled", "--s3")
    relay.must("backup", TOP / "relay.backup")
    restored.must("restore", TOP / "relay.backup")
    restored.must("token", "enable", "enabled")
    secrets |= create_token(restored, "new")
    first, second = (node_in(place, name, releases.meshnode("0.5"))
                     for name in ("first-0.5", "restored-0.5"))
    first.must("init")
    secrets |= create_token(first, "old")
    first.must("backup", TOP / "first-0.5.backup")
    second.must("restore", TOP / "first-0.5.backup")
    second.must("backup", TOP / "restored-0.5.backup")
    for node in relay, first:
        shutil.rmtree(node.folder)
    write_files({"tokens.json": json.dumps(secrets)})


def check_tokens(checks: Checks, place: Place) -> None:
    secrets = json.loads((TOP / "tokens.json").read_text())
    restored = node_in(place, "restored")
    checks.equal(accepted(restored, secrets), {"enabled", "new"}, "the tokens of this restore")
    checks.equal(accepted(node_in(place, "restored-0.5"), secrets), {"old"},
                 "a restore by 0.5 has suspended nothing")
    for name, token in ("relay", "enabled"), ("first-0.5", "old"), ("restored-0.5", "old"):
        node = node_in(place, f"from-{name}")
        told = node.run("restore", TOP / f"{name}.backup").err
        checks.equal(("token enable" in told, "relay create" in told), (True, name == "relay"),
                     f"{name}: what the restore reports")
        checks.equal(accepted(node, secrets), set(), f"{name}: the tokens are suspended")
        node.must("token", "enable", token)
        checks.equal(accepted(node, secrets), {token}, f"{name}: until one is enabled")


def carry(source: Node, target: Node) -> None:
    target.must("bundle", "apply", "-", data=source.run("bundle", "create", "s", "-").raw)


def invite(node: Node) -> str:
    return node.must("space", "invite", "s", "--expires", "never").one()["ticket"]


def invitations(node: Node) -> list[dict[str, object]]:
    found = node.must("space", "invite", "s", "--list").lines()
    return sorted(found, key=lambda one: one["made_ms"])


def write_tickets(place: Place) -> None:
    admin, hub, guest = (node_in(place, name) for name in ("admin", "hub", "guest"))
    admin.must("space", "create", "s")
    admin.must("collection", "s", "c", "--type", "register")
    admin.must("put", "s", "c", "k", "private")
    hub.must("space", "join", invite(admin))
    carry(admin, hub)
    tickets = {name: invite(hub) for name in ("withdrawn", "used", "open")}
    guest.must("space", "join", tickets["used"])
    carry(hub, guest)
    carry(guest, admin)
    admin.must("space", "invite", "s", "--withdraw", invitations(admin)[1]["id"])
    admin.must("access", "revoke", "s", guest.must("id").one()["id"])
    carry(admin, hub)
    shutil.rmtree(guest.folder)
    write_files({"tickets.json": json.dumps(tickets)})


def check_tickets(checks: Checks, place: Place) -> None:
    admin, hub = node_in(place, "admin"), node_in(place, "hub")
    for node in admin, hub:
        checks.equal([one["open"] for one in invitations(node)], [True, False, False, True],
                     f"{node.folder}: an administrator has closed two of the hub's tickets")
    hub.start()
    for name, ticket in json.loads((TOP / "tickets.json").read_text()).items():
        guest = node_in(place, f"guest-{name}")
        guest.must("space", "join", ticket)
        answer = guest.run("sync", "--peer", hub.listen,
                           "--timeout", str(WAIT_SECONDS if name == "open" else 3))
        checks.equal((guest.values("c"), "withdrawn" in answer.err),
                     ({"k": "private"}, False) if name == "open" else ({}, True), f"ticket {name}")
    hub.stop()


def write_erasures(place: Place) -> None:
    node = node_in(place, "erased")
    write_files({"scans/a": "A" * 9000, "scans/a-twin": "A" * 9000,
                 "scans/b": "B" * 9000, "scans/b-twin": "B" * 9000})
    node.must("push", TOP / "scans")
    node.run("erase", "scans", "files", "a")  # Each fails, because its twin remains.
    node.must("erase", "scans", "--dismiss")
    node.run("erase", "scans", "files", "b")
    assert {"erasures", "scrubbed"} <= set(os.listdir(node.folder))
    (TOP / "scans.mesh").rename(TOP / "scans.pin")  # kept_vectors.py needs one node beside a pin.
    old = node_in(place, "erased-0.5", releases.meshnode("0.5"))
    old.must("space", "create", "s")
    old.must("collection", "s", "c", "--type", "register")
    old.must("put", "s", "c", "k", "SECRET" * 9000)
    old.must("put", "s", "c", "other", "stays")
    old.must("erase", "s", "c", "k")


def check_erasures(checks: Checks, place: Place) -> None:
    node, old = node_in(place, "erased"), node_in(place, "erased-0.5")
    (TOP / "scans.pin").rename(TOP / "scans.mesh")
    told = node.json("erase", "scans")
    copies = {one["kind"]: one["command"] for one in told.one()["copies"]}
    checks.that(told.code == 1 and len(told.one()["copies"]) == 2 and "b-twin" in copies["copy"]
                and str(TOP / "scans/b") in copies["file"], "the copies but the dismissed", told)
    checks.equal(node.run("erase", "scans", "--dismiss").code, 0, "nothing else is pending")
    checks.equal(on_disk(old.folder, b"SECRET"), ["data.mdb"], "0.5 has left the erased bytes")
    old.must("put", "s", "c", "later", "x")
    checks.equal((on_disk(old.folder, b"SECRET"), Path(old.folder, "scrubbed").exists()),
                 ([], True), "without the mark, the store is scrubbed")
    checks.equal(old.values("c"), {"other": "stays", "later": "x"}, "and keeps its data")


def write_share(place: Place) -> None:
    node = node_in(place, "sharer")
    write_files({"people.csv": "id,name\n1,Ann\n2,Bob\n"})
    share = [MESHNODE, "-d", node.folder, "--json", "share", str(TOP / "people.csv"), "--key", "id"]
    with subprocess.Popen([*share, "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE) as process:
        assert process.stdout and any(b'"ticket"' in line for line in process.stdout)
        process.terminate()


def check_share(checks: Checks, place: Place) -> None:
    node = node_in(place, "sharer")
    node.run("erase", "people", "people", "1")
    told = node.json("erase", "people")
    checks.that(told.code == 1 and str(TOP / "people.csv") in told.out,
                "the source of a share is a copy", told)


def write_folder(place: Place) -> None:
    node = node_in(place, "synced")
    node.must("space", "create", "s")
    write_files({"live/sub/.meshignore": "private\n", "live/sub/private": "1", "live/public": "2"})
    node_in(place, "live/node").must("init")
    (TOP / "live/node.conf").unlink()
    node.must("folder", "add", "s", TOP / "live")
    node.run("folder", "sync", "s")


def check_folder(checks: Checks, place: Place) -> None:
    node = node_in(place, "synced")
    node.must("folder", "add", "s", TOP / "live")  # It was unpacked.
    node.run("folder", "sync", "s")
    listed = node.run("folder", "status", "s").out
    checks.that("node/data.mdb" in listed and "private" not in listed, "the problems", listed)
    node.must("del", "s", "live", "sub/.meshignore")
    node.run("folder", "sync", "s")
    checks.equal(sorted(node.values("live")), ["public"], "the held files stay private")
    node.must("folder", "approve", "s", "--publish", "sub/private")
    node.run("folder", "sync", "s")
    checks.equal(sorted(node.values("live")), ["public", "sub/private"], "until an approval")


def write_reservation(place: Place) -> None:
    """Leaves a reservation and an empty space, like a push that is killed once it has made both."""
    node = node_in(place, "reserved")
    write_files({"data/file": "1"})
    node.must("push", TOP / "data")
    node.must("space", "leave", "data", "--erase", "--force")
    node.must("space", "create", "data")
    (TOP / "data.mesh").unlink()
    for name in "data", ".meshwork":
        shutil.rmtree(TOP / name)


def check_reservation(checks: Checks, place: Place) -> None:
    node = node_in(place, "reserved")
    write_files({"data/file": "1", "elsewhere/data/file": "2"})
    for path in "elsewhere/data", "data":
        node.must("push", TOP / path)
        # The unused space has no saved recovery key, so a new one takes its name.
        checks.equal(sorted(one["name"] for one in node.must("space", "list").lines()),
                     ["data", "data-2"], f"{path}: only the reserved path gets the unused name")


def start_connectors(place: Place, node: Node) -> tuple[Puppet, Puppet]:
    source, sink = (Puppet(place.path(f"{name}.sock"), WAIT_SECONDS) for name in ("in", "out"))
    node.configure(section("source", "in", source.settings),
                   section("sink", "out", sink.settings, collections="t")).start()
    source.accept()
    sink.accept()
    return source, sink


def until_reset(sink: Puppet) -> list[tuple[str, object]]:
    """Acknowledges the events up to the end of a reset, and returns their operations and rows."""
    found: list[tuple[str, object]] = []
    while not found or found[-1][0] != "reset.end":
        line = event(sink)
        sink.send({"ack": line["id"]})
        found.append((line["data"]["op"], line["data"].get("current", {}).get("value")))
    return found


def write_connectors(place: Place) -> None:
    node = node_in(place, "connectors")
    node.must("space", "create", "s")
    node.must("collection", "s", "t", "--key", "id:i8", "--columns", "x:i8")
    source, sink = start_connectors(place, node)
    source.send({"reject": "large", "reason": "malformed", "raw": MESSAGE}, {"commit": 1})
    assert source.receive() == {"ack": 1}
    until_reset(sink)
    node.must("put", "s", "t", "1", '{"x": 1}')
    first = event(sink)  # The reset waits for the acknowledgement of all events.
    node.must("collection", "s", "t", "--rename-column", "x=y")
    for key in 2, 3:
        node.must("put", "s", "t", str(key), json.dumps({"y": key}))
    second = event(sink)
    event(sink)
    sink.send({"ack": first["id"]}, {"ack": second["id"]})
    assert wait(lambda: on_disk(node.folder, b'"altered":true'))
    node.kill()
    node.must("verify", "s")


def check_connectors(checks: Checks, place: Place) -> None:
    node = node_in(place, "connectors")
    checks.that([(one["message"], one["truncated"]) for one in node.dead_letters("in")]
                == [(MESSAGE, False)], "the letter is whole, and has not expired")
    _, sink = start_connectors(place, node)
    rows = [("snapshot", {"y": key}) for key in (1, 2, 3)]
    checks.equal(until_reset(sink),
                 [("put", {"y": 3}), ("reset", None), *rows, ("reset.end", None)],
                 "the sink resumes after the rename, and then sends all rows again")
    node.kill()


def write_receipts(place: Place) -> None:
    """The hub has the changes of both jobs, but the file of only one."""
    hub = node_in(place, "receiver")
    hub.must("space", "create", "s")
    for name in "delivered", "undelivered":
        job = node_in(place, name)
        job.must("space", "join", invite(hub))
        hub.start()
        job.must("sync", "--peer", hub.listen)
        write_files({f"{name}-files/file": name * 30_000})
        job.must("folder", "add", "s", TOP / f"{name}-files", "--collection", name)
        job.must("folder", "sync", "s")
        if name == "undelivered":
            hub.must("content", "want", "s", "none")
            job.start(peers=[hub.listen])
            job.must("wait", "s", "--peers", "1", "--no-content")
            job.stop()
        else:
            job.must("sync", "--peer", hub.listen)
        hub.stop()
    shutil.rmtree(hub.folder)


def check_receipts(checks: Checks, place: Place) -> None:
    for name, code in ("delivered", 0), ("undelivered", 5):
        job = node_in(place, name)
        job.must("folder", "add", "s", TOP / f"{name}-files", "--collection", name)
        job.must("folder", "sync", "s")
        told = job.run("space", "leave", "s")
        checks.that(told.code == code and ("only copy of files" in told.err) == (code != 0),
                    f"only a receipt lets a node leave offline: {name}", told)


def write_courier(place: Place) -> None:
    """Two devices sync only by bundles. One has a reply, and the other has yet to get the TTL."""
    hub, answered, early = (node_in(place, name) for name in ("depot", "answered", "early"))
    hub.must("space", "create", "s")
    hub.must("collection", "s", "c", "--type", "register", "--ttl", "1s")
    for device in answered, early:
        device.must("space", "join", invite(hub))
        device.must("collection", "s", "c", "--type", "register")
    answered.must("put", "s", "c", "stays", "1", "--ttl", "off")
    early.must("put", "s", "c", "early", "2")
    for device in answered, early:
        carry(device, hub)
    carry(hub, answered)
    hub.must("bundle", "create", "s", TOP / "reply.bundle")
    shutil.rmtree(hub.folder)


def check_courier(checks: Checks, place: Place) -> None:
    answered, early = node_in(place, "answered"), node_in(place, "early")
    checks.equal(answered.run("space", "leave", "s").code, 0, "a reply lets a node leave")
    early.must("bundle", "apply", TOP / "reply.bundle")
    early.start()
    checks.that(wait(lambda: early.values("c") == {"stays": "1"}), "the early value expires")
    early.stop()


def write_origins(place: Place) -> None:
    """A device has yet to get the TTL, which must spare its last value."""
    hub, device = node_in(place, "ruler"), node_in(place, "mixed")
    hub.must("space", "create", "s")
    hub.must("collection", "s", "c", "--type", "register", "--ttl", "1s")
    device.must("space", "join", invite(hub))
    device.must("collection", "s", "c", "--type", "register")
    device.must("put", "s", "c", "early", "2")
    device.must("put", "s", "c", "stays", "1", "--ttl", "off")
    carry(device, hub)
    hub.must("bundle", "create", "s", TOP / "policy.bundle")
    shutil.rmtree(hub.folder)


def check_origins(checks: Checks, place: Place) -> None:
    device = node_in(place, "mixed")
    device.must("bundle", "apply", TOP / "policy.bundle")
    device.start()
    checks.that(wait(lambda: device.values("c") == {"stays": "1"}), "only the early value expires")
    device.stop()


def keep(kept: Path, *writers: Callable[[Place], None]) -> None:
    with Place("defaults") as place:
        for write in writers:
            write(place)
    with tarfile.open(kept, "w:xz") as archive:
        for path in sorted(TOP.iterdir()):
            if path.suffix not in (".conf", ".log"):
                archive.add(path, path.name)


def test(checks: Checks) -> None:
    for kept in KEPT, RECEIPTS, COURIER, ORIGINS:
        subprocess.run(["tar", "-xpof", kept, "-C", TOP], check=True)
    with Place("defaults") as place, mock.patch.dict(os.environ, clock_of(KEPT, 1)):
        for check in (check_tokens, check_tickets, check_erasures, check_folder, check_reservation,
                      check_connectors, check_share):
            check(checks, place)
    with Place("receipts") as place, mock.patch.dict(os.environ, clock_of(RECEIPTS, 1)):
        check_receipts(checks, place)
    with Place("courier") as place, mock.patch.dict(os.environ, clock_of(COURIER, 0)):
        check_courier(checks, place)
    with Place("origins") as place, mock.patch.dict(os.environ, clock_of(ORIGINS, 0)):
        check_origins(checks, place)


def enter_own_mount() -> None:
    alone = ["unshare", "--user", "--map-root-user", "--net", "--mount", "sh", "-c",
             f'ip link set lo up && mount -t tmpfs -o mode=700 kept {TOP} && exec "$@"', "sh"]
    if subprocess.run([*alone, "true"], check=False).returncode != 0:
        print("this test needs the right to create namespaces")
        sys.exit(releases.SKIPPED_CODE)
    os.environ["MESHSYNC_OWN_MOUNT"] = "1"
    os.execvp("unshare", [*alone, sys.executable, *sys.argv])


if __name__ == "__main__":
    if "MESHSYNC_OWN_MOUNT" not in os.environ:
        enter_own_mount()
    if sys.argv[1:] == ["--keep"]:
        keep(KEPT, write_reservation, write_tokens, write_tickets, write_erasures, write_folder,
             write_connectors, write_share)
    elif sys.argv[1:] == ["--keep-receipts"]:
        keep(RECEIPTS, write_receipts)
    elif sys.argv[1:] == ["--keep-courier"]:
        keep(COURIER, write_courier)
    elif sys.argv[1:] == ["--keep-origins"]:
        keep(ORIGINS, write_origins)
    else:
        main(test)
