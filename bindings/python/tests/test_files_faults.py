# SPDX-License-Identifier: Apache-2.0
"""Files that are damaged, gone or too large for the store are reported, and nothing is lost."""

import os
import shutil
from pathlib import Path

import pytest
from test_files import MIB, eventually, make, noise
from test_load_keys import meshnode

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


@pytest.mark.parametrize("size", [5000, 110_000, 3 * MIB])
def test_a_whole_read_of_a_damaged_file_gives_no_wrong_bytes(space, size):
    files, buffer = space.files("t"), bytearray(size)
    files.write("f", noise(size))
    assert files.read("f") == noise(size)
    damage(space)
    with files.open("f") as file, pytest.raises(ms.Error):
        file.readinto(buffer)
    assert b"damage" not in buffer
    with pytest.raises(ms.Error):
        files.read("f")


def test_tagging_a_folder_needs_room(tmp_path):
    with ms.open(tmp_path / "n", network=False, content_bytes_max="2MiB") as node:
        space = node.space("lab")
        folder = space.add_folder(make(tmp_path / "data", {"f": noise(3 * MIB)}))
        folder.sync()
        with pytest.raises(ms.DiskFull, match="no tag was made"):
            space.tag("v1")
        assert not space.tags()
        with pytest.raises(ms.DiskFull, match="the tag was created"):
            space.tag("v1", anyway=True)
        space.untag("v1")
        make(tmp_path / "data", {"f": noise(5000)})
        folder.sync()
        space.tag("v2")


def test_undo_warns_of_files_that_are_gone(space):
    files = space.files("t")
    files.write("f", noise(5000))
    version = files.delete("f")
    space.undo(version, dry_run=True)
    space.contents.clean(replaced=True)
    for dry_run in (True, False):
        with pytest.warns(ms.ArgumentWarning, match="1 file of this undo"):
            assert space.undo(version, dry_run=dry_run).restored == 1


def test_checking_a_tag_verifies_its_files(pair):
    here, there = pair
    there.contents.want("ask")
    here.files("t").write("f", noise(5000))
    here.tag("v1")
    there.wait(here.alias("prod", "v1"))
    with pytest.raises(ms.NotFound, match="does not store 1 "):
        there.check("prod")
    there.files("t").read("f")
    assert here.check("v1") == there.check("prod")
    damage(here)
    with pytest.raises(ms.NotFound, match="no intact copy of 1 "):
        here.check("v1")


def test_a_reference_stays_in_its_space(node, space):
    other = node.space("other")
    space.files("t").write("f", noise(5000))
    with pytest.raises(ms.Invalid, match="another space"):
        other.table("t")["f"] = space.table("t")["f"]
    other.files("t").write("g", noise(5000))
    other.table("t")["f"] = space.table("t")["f"]
    assert other.files("t").read("f") == noise(5000)


@pytest.mark.parametrize("want", ["ask", "all"])
def test_saving_a_file_larger_than_the_cache(tmp_path, want):
    with (ms.open(tmp_path / "a", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "b", content_bytes_max="2MiB") as two):
        there = two.join(one.space("lab").invite())
        there.contents.want(want)
        there.wait(one.space("lab").files("t").write("f", noise(5 * MIB + 1)))
        there.contents.save(there.table("t")["f"], tmp_path / "f")
    assert (tmp_path / "f").read_bytes() == noise(5 * MIB + 1)


def test_only_abandoned_contents_make_room(tmp_path):
    with ms.open(tmp_path / "n", network=False, content_bytes_max="4MiB") as node:
        store = node.space("lab").contents
        for content in [store.add(noise(MIB)), store.add(noise(MIB))]:
            with pytest.raises(ms.DiskFull):
                store.add(noise(3 * MIB))
            store.abandon([content])
        node.space("lab").table("t")["f"] = content = store.add(noise(3 * MIB))
        store.abandon([content])
        with pytest.raises(ms.DiskFull):
            store.add(noise(MIB))


@pytest.mark.optional
@pytest.mark.parametrize("how", ["write", "open", "add", "conflict", "fsspec"])
def test_a_failed_write_gives_up_its_room(tmp_path, how):
    data = noise(5 * MIB)
    with ms.open(tmp_path / "n", network=False, content_bytes_max="8MiB") as node:
        space = node.space("lab")
        files = space.files("t")
        with pytest.raises((ZeroDivisionError, FileExistsError)):
            if how == "fsspec":
                pytest.importorskip("fsspec")
                from meshsync.fs import MeshFileSystem
                fs = MeshFileSystem(node.path, network=False)
                with fs.transaction:
                    with fs.open("lab/t/f", "wb") as file:
                        file.write(data)
                    raise ZeroDivisionError
            if how == "conflict":
                with files.open("f", "xb") as file:
                    file.write(data)
                    files.write("f", b"first")
            with space.txn():
                if how == "write":
                    files.write("f", data)
                elif how == "add":
                    files.add(make(tmp_path / "source", {"f": data}))
                else:
                    with files.open("f", "wb") as file:
                        file.write(data)
                raise ZeroDivisionError
        files.write("g", noise(5 * MIB, 1))


def test_the_budget_is_remembered(tmp_path):
    for size in (4 * MIB, 2 * MIB):
        ms.open(tmp_path / "n", network=False, content_bytes_max=size).close()
        with ms.open(tmp_path / "n", network=False) as node:
            node.space("lab").files("t").write("f", noise(5000))
            assert node.space("lab").contents.status().bytes_max == size


def test_replaced_files_leave_room_for_the_index(tmp_path):
    with ms.open(tmp_path / "n", network=False, content_bytes_max="8MiB") as node:
        space = node.space("lab")
        content, table = space.contents.add(noise(200)), space.table("t")
        with space.txn():
            for n in range(5000):
                table[str(n)] = content
        for n in range(9):
            space.contents.wait(space.files("t").write("f", noise(MIB + 1, n)))
        assert 3 * MIB < space.contents.status().stored_bytes < 7 * MIB


def test_a_broken_content_store_does_not_prevent_a_backup(tmp_path):
    with ms.open(tmp_path / "n", network=False) as node:
        node.space("lab").files("t").write("f", noise(5000))
        data = Path(node.space("lab").contents.status().directory, "data")
    shutil.rmtree(data)
    data.touch()
    with ms.open(tmp_path / "n", network=False) as node:
        with pytest.raises(ms.Error, match="content store"):
            node.backup(tmp_path / "backup")
        node.backup(tmp_path / "backup", content=False)
    meshnode(tmp_path / "n", "bundle", "create", "lab", tmp_path / "bundle", "--no-content")
    ms.restore(tmp_path / "backup", tmp_path / "restored")
    with ms.open(tmp_path / "restored", network=False) as node:
        assert list(node.space("lab").files("t")) == ["f"]


def test_reading_an_erased_file_fails_at_once(pair):
    here, _ = pair
    here.files("t").write("f", noise(5000))
    with here.files("t").open("f") as reader:
        here.erase("t", "f")
        with pytest.raises(ms.NotFound, match="was erased"):
            reader.read()


@pytest.mark.parametrize(("how", "size"),
                         [("write", 3 * MIB), ("add", 3 * MIB), ("write", 200_000)])
def test_a_writer_with_a_full_store_waits_for_hand_overs(tmp_path, how, size):
    tree = {str(n): noise(size, n) for n in range(12 * MIB // size)}
    source = make(tmp_path / "source", tree)
    with (ms.open(tmp_path / "a", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "b", content_bytes_max="4MiB") as two):
        here = one.space("lab")
        there = two.join(here.invite(), wait=60)
        there.contents.want("ask")
        files = there.files("t")
        here.contents.wait(files.write("first", noise(999)))
        for name, data in tree.items():
            version = files.add(source / name) if how == "add" else files.write(name, data)
        here.contents.wait(version)
        assert all(here.files("t").read(name) == data for name, data in tree.items())

        eventually(lambda: there.contents.status().handover_files == 0)
        there.contents.want("ask", until=2)  # No second peer exists.
        files.write("kept", noise(3 * MIB, "kept"))
        with pytest.raises(ms.DiskFull), files.open("late", "wb", timeout=0.2) as file:
            file.write(noise(2 * MIB))
        with (pytest.raises(ZeroDivisionError),
              files.open("late", "wb", timeout=60,
                         progress=lambda now: "no room" in str(now.reason) and 1 / 0) as file):
            file.write(noise(2 * MIB))
