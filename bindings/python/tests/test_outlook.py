# SPDX-License-Identifier: Apache-2.0
"""Node.outlook() and timed syncs."""

import math
import os
import re
import runpy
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


def test_the_guide(capsys):
    prepare(FILE["busy_week"]())
    guide = (ROOT / "docs/guides/forecasts.md").read_text()
    names = {"ms": ms}
    exec(re.search(r"```python\n(.*?)```", guide, re.S)[1], names)
    outlook = names["outlook"]
    assert outlook.full_in == pytest.approx(outlook.free_bytes / 2e6 * 60, abs=0.01)
    assert (outlook.sampled, outlook.backlog, outlook.syncs_available) == (7 * 86400, None, 0)
    assert "changes_in 9100.0" in capsys.readouterr().out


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
