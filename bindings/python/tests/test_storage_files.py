# SPDX-License-Identifier: Apache-2.0
"""Every way of reading a file finds it in the space's storage, with nobody else online."""

import random
import warnings

import pytest

import meshsync as ms

MIB = 1 << 20
noise = random.Random(1).randbytes
FILES = {"large": noise(12 * MIB), **{f"small/{i}": noise(3000) for i in range(20)}}


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    folder = tmp_path_factory.mktemp("stored")
    with ms.open(folder / "author", network=False) as node:
        space = node.space("lab")
        space.add_storage(folder / "disk")
        for name, data in FILES.items():
            space.files("f").write(name, data)
        space.sync_storage()
        return space.invite(), folder / "disk"


def joined(node, stored):
    space = node.join(stored[0])
    space.contents.set_rules([ms.Rule("ask")])
    space.sync_storage()
    return space


def test_ranges_and_files_beyond_the_cache(tmp_path, stored):
    with ms.open(tmp_path / "node", network=False, content_bytes_max=6 * MIB) as node:
        files = joined(node, stored).files("f")
        with files.open("large") as file:
            for offset in random.Random(2).sample(range(12 * MIB), 10):
                file.seek(offset)
                assert file.read(99999) == FILES["large"][offset:offset + 99999]
        files.save("large", tmp_path / "saved")
        assert (tmp_path / "saved").read_bytes() == FILES["large"]
        assert all(files.read(name) == data for name, data in FILES.items())


def test_pins_tags_and_an_unmounted_disk(tmp_path, node, stored):
    space = joined(node, stored)
    files, disk = space.files("f"), stored[1]
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        space.tag("v1")
    files.pin("offline", "small")
    space.contents.wait()
    disk.rename(tmp_path / "away")
    try:
        assert files.read("small/7") == FILES["small/7"]
        with pytest.raises(ms.Error, match="mount"):
            files.read("large")
    finally:
        (tmp_path / "away").rename(disk)
    assert files.read("large") == FILES["large"]


def test_a_client_reads_through_the_owner(tmp_path, stored, run):
    with ms.open(tmp_path / "node") as node:
        joined(node, stored)
        assert run("""
            import sys, meshsync as ms
            with ms.open(sys.argv[1], client=True) as node:
                print(node.space("lab").files("f").read("large")[-9:].hex())
            """, tmp_path / "node").strip() == FILES["large"][-9:].hex()


def test_a_client_catches_up(tmp_path, stored, run):
    with ms.open(tmp_path / "node", network=False) as node:
        node.join(stored[0])
        assert run("""
            import sys, meshsync as ms
            with ms.open(sys.argv[1], client=True) as node:
                node.space("lab").sync_storage()
                print(node.space("lab").catch_up_state().route)
            """, tmp_path / "node").strip() == "storage"
