# SPDX-License-Identifier: Apache-2.0
"""Runs the guide "A fleet on one hub" against a real hub, with enough spaces that it lists only the
shared ones."""

import re
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from test_docs import read_page

import meshsync as ms

SPACES = """
import meshsync
with meshsync.open("hub", client=True) as early:
    for number in range(8):
        early.space(f"other-{number}")
"""
CHECKS = """
assert weights == b"weights"
assert sorted(rows, key=str) == [{"device": name, "time": "08:00", "celsius": 21.5}
                                 for name in devices], rows
assert not models.explain(devices["pump3"].id, "read") and "pump3" not in tickets
assert hub.space("device-pump1").table("readings").due("08:00") is not None
for name, device in devices.items():
    assert sorted(device.spaces()) == [f"device-{name}", "models"]
"""


@pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is missing")
def test_the_guide_runs(tmp_path):
    page = read_page("guides/deploying.md").split("\n## A fleet on one hub")[1]
    command = re.search(r"```sh\n(.*)", page)[1].replace("0.0.0.0:7001", "127.0.0.1:0")
    program = "".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    with subprocess.Popen([*command.split(), "--json"], cwd=tmp_path,
                          stdout=subprocess.PIPE, text=True) as hub:
        try:
            assert any("ready" in line for line in hub.stdout)
            subprocess.run([sys.executable, "-c", SPACES + program + CHECKS], cwd=tmp_path,
                           check=True, timeout=300)
        finally:
            hub.terminate()


def test_devices_find_a_second_hub_that_joins_their_spaces_one_by_one(tmp_path):
    with ExitStack() as stack:
        hub, second = (stack.enter_context(ms.open(tmp_path / name, listen="127.0.0.1:0"))
                       for name in ("hub", "second"))
        spaces = {name: stack.enter_context(ms.open(tmp_path / name))
                  .join(hub.space(name).invite(), wait=60) for name in ("a", "b", "c")}
        for name, own in spaces.items():
            second.join(hub.space(name).invite(), wait=60)
            own.table("readings")["08:00"] = 21.5
            own.wait(peers=2, timeout=30)


def recover(hub, tickets, retired):
    page = read_page("guides/deploying.md").split("\n## A fleet on one hub")[1]
    retire = re.search(r"(def retire.*?)\n\n\n", page, re.DOTALL)[1]
    loops = re.search(r"## Restore the hub.*?```python\n(.*?)```", page, re.DOTALL)[1]
    exec(f"{retire}\n{loops}", {"hub": hub, "tickets": tickets, "retired": retired})


def test_a_restored_hub_repeats_a_retirement_that_excludes_the_lost_rows(tmp_path, caplog):
    with ms.open(tmp_path / "pump") as device:
        with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
            address = hub.addresses[0]
            own = device.join(hub.space("device-pump").invite(role="writer", uses=1), wait=60)
            own.wait(peers=1, timeout=60)
            hub.backup(tmp_path / "backup")
            own.table("readings")["08:00"] = 21.5
            own.wait(peers=1, timeout=60)
        ms.restore(tmp_path / "backup", tmp_path / "restored")
        with ms.open(tmp_path / "restored", network=False) as hub:
            hub.space("device-pump").revoke(device.id, dry_run=True)
            assert "has not caught up since it was restored" in caplog.text
            with pytest.raises(ms.Refused, match="has not caught up"):
                hub.space("device-pump").revoke(device.id)
            for _ in range(2):
                recover(hub, {}, {"pump": device.id, "unknown": "ab" * 32})
            assert hub.spaces() == ["device-pump"]
            assert not hub.space("device-pump").explain(device.id, "read")
            hub.space("device-pump").grant(device.id, "writer")
        with ms.open(tmp_path / "restored", listen=address) as hub:
            hub.space("device-pump").wait(own.version, timeout=60)
            assert dict(hub.space("device-pump").table("readings")) == {"08:00": 21.5}


@pytest.mark.parametrize("invited", ["before the backup", "after the backup"])
def test_a_restored_hub_keeps_out_a_retired_device_that_it_has_forgotten(tmp_path, invited):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        address, models = hub.addresses[0], hub.space("models")
        tickets = {"before the backup": models.invite(role="writer", uses=1)}
        hub.backup(tmp_path / "backup")
        tickets["after the backup"] = models.invite(role="writer", uses=1)
        with ms.open(tmp_path / "pump") as device:
            device.join(tickets[invited], wait=60).wait(peers=1, timeout=60)
            retired = {"pump": device.id}
        recover(hub, {}, retired)
    ms.restore(tmp_path / "backup", tmp_path / "restored")
    with ms.open(tmp_path / "restored", network=False) as hub:
        with pytest.raises(ms.NotFound, match="grant it a role and then revoke it"):
            hub.space("models").revoke(retired["pump"])
        for _ in range(2):
            recover(hub, {}, retired)
        hub.space("models").table("weights")["new"] = 1
    with ms.open(tmp_path / "pump", network=False) as device:
        device.space("models").table("weights")["late"] = 2
    with ms.open(tmp_path / "restored", listen=address) as hub, \
            ms.open(tmp_path / "pump") as device:
        theirs = device.space("models")
        deadline = time.monotonic() + 30
        while theirs.refusal() is None:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        assert "new" not in theirs.table("weights")
        assert dict(hub.space("models").table("weights")) == {"new": 1}
        assert not hub.space("models").explain(device.id, "read")


def test_a_restored_hub_joins_a_later_space_with_its_expired_ticket(tmp_path):
    with ms.open(tmp_path / "pump") as device, ms.open(tmp_path / "stranger") as stranger:
        with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
            address = hub.addresses[0]
            hub.backup(tmp_path / "backup")
            space = hub.space("device-pump")
            own = device.join(space.invite(role="writer", uses=1), wait=60)
            ticket = space.invite(role="writer", uses=1, expires="1s")
            own.table("readings")["08:00"] = 21.5
            own.wait(peers=1, timeout=60)
        time.sleep(1.1)
        with pytest.raises(ms.Invalid, match="expired"):
            stranger.join(ticket)
        ms.restore(tmp_path / "backup", tmp_path / "restored")
        with ms.open(tmp_path / "restored", listen=address) as hub:
            for _ in range(2):
                recover(hub, {"pump": (ticket, None)}, {})
            own.table("readings")["09:00"] = 22.0
            space = hub.space("device-pump")
            space.wait(own.version, timeout=60)
            assert dict(space.table("readings").items()) == {"08:00": 21.5, "09:00": 22.0}
            space.table("readings")["10:00"] = 0.0
            own.wait(space.version, timeout=60)


def memory_and_reads():
    """The anonymous memory of this process in MiB, and the number of its read calls."""
    text = Path("/proc/self/status").read_text() + Path("/proc/self/io").read_text()
    return (int(re.search(r"RssAnon:\s*(\d+)", text)[1]) / 1024,
            int(re.search(r"syscr: (\d+)", text)[1]))


def test_the_files_of_other_spaces_cost_little_memory_and_no_work_per_commit(tmp_path):
    spaces, commits = 60, 30
    with ms.open(tmp_path / "hub", network=False) as hub:
        hub.space("first").files("models").write("model", bytes(5000))
        readings = hub.space("first").table("readings", {"celsius": float})
        before, _ = memory_and_reads()
        for number in range(spaces):
            hub.space(f"device-{number}").files("models").write("model", bytes(5000))
        memory, reads = memory_and_reads()
        assert (memory - before) / spaces < 1
        for number in range(commits):
            readings["now"] = {"celsius": float(number)}
            time.sleep(0.02)
        # A visit of the file worker checks the space's store, which takes a read call.
        assert (memory_and_reads()[1] - reads) / commits < spaces / 2
