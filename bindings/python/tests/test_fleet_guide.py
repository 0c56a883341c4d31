# SPDX-License-Identifier: Apache-2.0
"""Runs the guide "A fleet on one hub" against a real hub, with enough spaces that it lists only the
shared ones."""

import re
import shutil
import subprocess
import sys
from contextlib import ExitStack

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
                                 for name in tickets], rows
assert hub.space("device-pump1").table("readings").due("08:00") is not None
for name, device in devices.items():
    assert sorted(device.spaces()) == [f"device-{name}", "models"]
"""


@pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is missing")
def test_the_guide_runs(tmp_path):
    page = read_page("guides/fleet.md")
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
