# SPDX-License-Identifier: Apache-2.0
"""Files that are damaged, gone or too large for the store are reported, and nothing is lost."""

import os
from pathlib import Path

import pytest
from test_files import MIB, eventually, make, noise

import meshsync as ms

pytestmark = pytest.mark.filterwarnings("error")


def damage(space):
    (path,) = Path(space.contents.status().directory, "data").iterdir()
    path.chmod(0o600)
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), b"damage", 1000)


@pytest.mark.parametrize("size", [5000, 17 * MIB])
def test_a_damaged_copy_is_repaired_before_a_hand_over(pair, size):
    here, there = pair
    there.contents.wait(here.files("t").write("f", noise(size)))
    damage(there)
    here.contents.want("none")
    eventually(lambda: here.contents.status().files == 0)
    assert there.contents.verify() == (1, size, 0)


def test_tagging_a_folder_needs_room(tmp_path):
    with ms.open(tmp_path / "n", network=False, content_bytes_max="2MiB") as node:
        space = node.space("lab")
        folder = space.add_folder(make(tmp_path / "data", {"f": noise(3 * MIB)}))
        folder.sync()
        with pytest.raises(ms.DiskFull, match="the tag was created"):
            space.tag("v1")
        space.untag("v1")
        make(tmp_path / "data", {"f": noise(5000)})
        folder.sync()
        space.tag("v2")
