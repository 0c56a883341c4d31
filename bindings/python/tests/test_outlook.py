# SPDX-License-Identifier: Apache-2.0
"""Node.outlook() and timed syncs."""

import math
import os
import re
import runpy
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

import meshsync as ms

ROOT = Path(__file__).resolve().parents[3]
FILE = runpy.run_path(str(ROOT / "tests/e2e/outlook_file.py"))


@pytest.fixture(autouse=True)
def own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def prepare(data):
    with ms.open("van", network=False) as node:
        assert node.outlook().full_in is None
        assert node.outlook().trends["backlog"] == ms.Trend(None, None, None)
    Path("van/outlook").write_bytes(data)


def test_a_busy_week():
    prepare(FILE["busy_week"]())
    with ms.open("van", metered="notes", syncs_per_day=24, sync_bytes="2MiB") as node:
        outlook = node.outlook()
    assert outlook.full_in == pytest.approx(outlook.free_bytes / 2e6 * 60, abs=0.01)
    assert (outlook.sampled, outlook.backlog, outlook.syncs_available) == (7 * 86400, None, 0)
    assert outlook.trends["changes_in"].unusual.value == 9100


def test_a_reader_uses_the_saved_samples():
    prepare(FILE["encode"](store_growth=[0]))
    with ms.open("van", read_only=True) as node:
        assert node.outlook().full_in == math.inf
    with pytest.raises(ms.Closed):
        node.outlook()


def test_a_metered_node_syncs_by_itself():
    with ms.open("hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        space.table("notes")["a"] = 1
        with ms.open("van", metered="notes", syncs_per_day=4) as van:
            assert van.join(space.invite(), wait=60).table("notes")["a"] == 1
            assert van.outlook().timed_syncs == 1


def test_closing_ends_a_round_and_keeps_its_token_spent():
    with ms.open("hub", listen="127.0.0.1:0", send_bytes_per_s="16KiB") as hub:
        space = hub.space("lab")
        for key in range(50):
            space.table("notes")[str(key)] = os.urandom(100_000)
        with ms.open("van", metered="notes", syncs_per_day=4) as van:
            van.join(space.invite())
            deadline = time.monotonic() + 60
            while van.stats()["changes_in"] == 0:
                assert time.monotonic() < deadline
                time.sleep(0.1)
    with ms.open("van", metered="notes", syncs_per_day=4) as van:
        assert van.outlook().syncs_available == 0


def test_manual_syncs():
    with ms.open("hub", listen="127.0.0.1:0") as hub, ms.open("van", metered="notes") as van:
        space = hub.space("lab")
        for key in range(10):
            space.table("notes")[str(key)] = os.urandom(20_000)
        joined = van.join(space.invite())
        assert van.sync(budget="30kB").more
        assert van.sync().in_bytes > 100_000 and len(joined.table("notes")) == 10
        van.meter("off")
        joined.wait(space.table("notes").put("late", 1), timeout=30)
        assert ms.open("van", metered="off") is van
        with pytest.raises(ms.WrongState, match="not metered"):
            van.sync()


WRITER = """
import os, meshsync as ms
with ms.open("van", content_bytes_max="64MiB") as node:
    space = node.space("lab")
    with space.watch(node_events=True) as events:
        for number in range(600):
            space.files("models").write(str(number), os.urandom(100_000))
            while (event := events.next(30)) is not None:
                if event.kind == "unusual":
                    print(event.value)
                    raise SystemExit
"""


def test_growing_files_raise_an_event_and_fill_their_budget():
    prepare(FILE["encode"](file_growth=[0] * 300))
    clock = FILE["fast_clock"]()
    said = subprocess.check_output([sys.executable, "-c", WRITER], text=True, timeout=120,
                                   env={**os.environ, **clock})
    assert re.fullmatch(r"file_growth \d+/min, weekly range 0 to 0\n", said)
    with ms.open("van", read_only=True) as node:
        found, stored = node.outlook(), 100_000 * len(node.space("lab").files("models"))
    growth = found.trends["file_growth"]
    assert 0 < growth.unusual.value * 5 < 1.1 * stored
    assert 64 * 2**20 - found.file_free_bytes == pytest.approx(stored, rel=0.1)
    assert found.full_in == pytest.approx(found.file_free_bytes / growth.week * 60, rel=0.001)


def test_the_store_and_the_files_share_a_disk():
    prepare(FILE["encode"](store_growth=[1e6], file_growth=[1e6]))
    with ms.open("van", content_bytes_max=2**50) as node:
        node.space("lab").files("models").write("m", os.urandom(100_000))
        found = node.outlook()
    room = min(shutil.disk_usage("van").free / 2, found.free_bytes, found.file_free_bytes)
    assert found.full_in == pytest.approx(room / 1e6 * 60, rel=0.2)


def test_a_client_asks_the_owner():
    prepare(FILE["encode"](tokens=7))
    code = "from meshsync import *; exit(open('van', client=True).outlook().syncs_available - 7)"
    with ms.open("van", metered="notes", syncs_per_day=24):
        subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


@pytest.mark.parametrize("options", [{"syncs_per_day": 3}, {"syncs_per_day": 1441},
                                     {"sync_bytes": 1000}])
def test_invalid_options(options):
    with pytest.raises(ms.Invalid, match="syncs_per_day"):
        ms.open("van", **options)
