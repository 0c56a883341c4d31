# SPDX-License-Identifier: Apache-2.0
"""Every reader follows the links in a table as the kernel does, and checkouts share no inode."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from test_files import MIB, eventually, make, noise

import meshsync as ms

pytestmark = pytest.mark.filterwarnings("error")
LONG = "/".join(["n" * 200] * 3)
FILES = {"blobs/big": noise(5000), "blobs/tiny": b"{}", "blobs/unused": noise(900, 1),
         "runs/5/w.bin": noise(700, 2), "runs/note": b"inner", "note": b"outer",
         f"{LONG}/f": noise(600, 3)}
LINKS = {"snap/w.bin": "../blobs/big", "snap/c.json": "../blobs/tiny", "snap/run": "../best",
         "snap/again": "../runs/5/", "snap/long": f"../{LONG}/f", "snap/note": "run/../note",
         "best": "latest", "latest": "runs/5", "cycle/up": "../cycle", "cycle/f": ".././/note",
         "bad/loop": "../bad/loop", "bad/gone": "../nothing", "bad/slash": "../note/",
         "bad/through": "../nothing/../note", "bad/good": "../note",
         "out/up": "../../note", "out/back": "../../t/note", "out/root": "/note",
         "out/sly": "../cycle/up/../../note"}
PATHS = [*LINKS, "best/w.bin", "snap/run/w.bin", "cycle/up/up/f", "latest/no", "snap/w.bin/x"]


def sync(space, root, files, links):
    make(root, files)
    for name, target in links.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).symlink_to(target)
    space.add_folder(root).sync()
    return space.files(root.name)


def seen(root):
    """Return the files as a program sees them, and check that no link leaves the directory."""
    found = {}
    for directory, _, names in os.walk(root, followlinks=True):
        for path in (Path(directory, name) for name in names):
            assert path.resolve().is_relative_to(Path(root).resolve())
            found[str(path.relative_to(root))] = path.read_bytes()
    return found


def meshnode(space, *words):
    if shutil.which("meshnode") is None:
        pytest.skip("needs meshnode")
    return subprocess.run(["meshnode", "-d", space.node.path, *words], capture_output=True,
                          timeout=120, check=False)


SNAP = {"w.bin": FILES["blobs/big"], "c.json": b"{}", "long": FILES[f"{LONG}/f"], "note": b"inner",
        "run/w.bin": FILES["runs/5/w.bin"], "again/w.bin": FILES["runs/5/w.bin"]}


@pytest.fixture
def files(space, tmp_path):
    (tmp_path / "note").write_bytes(b"outside")
    return sync(space, tmp_path / "t", FILES, LINKS)


@pytest.mark.optional
@pytest.mark.parametrize("reader", ["files", "fsspec", "meshnode"])
def test_reading_agrees_with_the_kernel(space, files, tmp_path, reader):
    def read(path):
        if reader == "meshnode":
            done = meshnode(space, "get", "lab", "t", path)
            assert done.returncode == 0 or b"symbolic" in done.stderr or b"not in" in done.stderr
            return done.stdout or None
        try:
            return files.read(path) if reader == "files" else fs_of(space).cat_file(f"lab/t/{path}")
        except (OSError, ms.WrongType):
            return None

    for path in PATHS:
        local = tmp_path / "t" / path
        is_file = not path.startswith("out/") and local.is_file()
        assert read(path) == (local.read_bytes() if is_file else None), path


def test_a_checkout_brings_the_targets_along(space, files, tmp_path):
    space.tag("v1")
    files.write("blobs/big", b"newer")
    tagged = space.at("v1").files("t")
    assert seen(tagged.checkout("snap")) == SNAP
    assert seen(tagged.checkout("snap", folder=tmp_path / "outside")) == SNAP
    for source, weights in (tagged, SNAP["w.bin"]), (files, b"newer"):
        source.save("snap", tmp_path / "copy")
        assert seen(tmp_path / "copy") == SNAP | {"w.bin": weights}
    assert files.checkout("best") == files.checkout("runs/5")
    assert seen(files.checkout("snap/c.json")) == {"c.json": b"{}"}
    assert set(seen(files.checkout("snap", include="*.bin", exclude="again/"))) == {
        "w.bin", "run/w.bin"}
    assert set(seen(files.checkout(include=["best/", "*.json"]))) == {"best/w.bin", "snap/c.json"}
    assert Path(files.checkout("cycle"), "up/up/f").read_bytes() == b"outer"
    with pytest.warns(ms.ArgumentWarning, match="4 left out"):
        assert seen(files.checkout("bad")) == {"good": b"outer"}
    for name in "up", "back", "root", "sly":
        with pytest.raises(ms.Invalid, match="leaves the table"):
            files.checkout("out", include=name)


def test_an_erased_link_to_a_directory_lists_its_files(space, files):
    erased = space.erase("t", "best", allow_pending=True)
    copies = [one for one in erased.copies if one.kind == "link"]
    assert [one.command.split()[-1] for one in copies] == ["runs/5/w.bin"]


def test_listing_and_deleting_take_a_link_as_itself(space, files):
    assert [file.kind for file in files.list("best")] == [files.info("best").kind] == ["link"]
    assert files.list("best/") == files.list("best/w.bin") == [files.info("best/w.bin")]
    assert "best/w.bin" in files and files.ready("snap/w.bin").size == 5000
    with pytest.raises(ms.FileNotFound, match="runs/5/w"):
        files.delete("best/w.bin")
    erased = space.erase("t", "snap/w.bin", allow_pending=True)
    (copy,) = [one for one in erased.copies if one.kind == "link"]
    assert copy.command.endswith("blobs/big")
    assert space.erase(allow_pending=True).waits_for == "copy"
    files.delete("best/", recursive=True)
    assert "best" not in files and "latest/w.bin" in files
    assert b"lab t blobs/tiny" in meshnode(space, "erase", "lab", "t", "snap/c.json").stderr


@pytest.mark.parametrize("pattern", ["snap", "alias/*"])
def test_a_folder_gets_the_targets(pair, tmp_path, pattern):
    here, there = pair
    there.contents.want("ask")
    sync(here, tmp_path / "t", FILES, {"alias": "snap", "self": ".", "loop": "loop"} | {
        name: LINKS[name] for name in ("snap/w.bin", "snap/run", "best", "latest")})
    there.wait(here.version)
    folder = there.add_folder(tmp_path / "far", "t")
    folder.sync()
    assert folder.get("loop") == 1
    assert meshnode(there, "folder", "get", "lab", pattern).returncode == 0
    for name in "w.bin", "run/w.bin":
        assert (tmp_path / "far/snap" / name).read_bytes() == SNAP[name]
    assert "blobs/unused" in [one.path for one in folder.list("absent")]
    assert folder.get("self") > 1 and folder.list("absent") == []


@pytest.mark.parametrize("how", ["pin", "checkout", "snap", "--prefix=alias/"])
def test_a_pin_has_the_targets_offline(pair, tmp_path, how):
    here, there = pair
    there.contents.want("none")
    sync(here, tmp_path / "t", FILES, LINKS | {"alias": "snap"})
    there.wait(here.version)
    files = there.files("t")
    if how == "pin":
        files.pin("trip", "alias")
    elif how == "checkout":
        files.checkout("alias")
    else:
        done = meshnode(there, "content", "pin", "lab", "trip", "t", how)
        assert done.returncode == 0, done.stderr
    there.contents.wait()
    here.node.close()
    there.contents.clean(cache=True)
    assert [pin.files for pin in there.contents.pins()] == [4]  # With the long link.
    assert seen(files.checkout("snap")) == SNAP


@pytest.mark.parametrize("key", ["blobs/tiny", "blobs/big", "runs/note"])
def test_erasing_a_target_deletes_the_checkout(space, files, key):
    erased, kept = Path(files.checkout("snap")), Path(files.checkout("cycle"))
    assert (kept.parent.parent / "sources" / kept.name).read_bytes() == hashlib.blake2b(
        b"t\0note", digest_size=32).digest()
    space.erase("t", key)
    assert kept.exists() and not erased.exists()
    with pytest.warns(ms.ArgumentWarning, match=key):
        assert len(seen(files.checkout("snap"))) == len(SNAP) - 1


def test_links_cannot_multiply_the_work(space, tmp_path, monkeypatch):
    monkeypatch.setattr(ms._file_links, "_VISITS_MAX", 10)
    files = sync(space, tmp_path / "t", {"30/f": noise(200)},
                 {f"{n}/{name}": f"../{n + 1}" for n in range(30) for name in "ab"})
    assert Path(files.checkout("0"), "a/b/" * 15, "f").read_bytes() == noise(200)
    with pytest.raises(ms.Limit, match="exclude"):
        files.checkout("0", include="f")
    assert meshnode(space, "content", "pin", "lab", "p", "t", "0").returncode == 0


def fs_of(space):
    pytest.importorskip("fsspec")
    from meshsync.fs import MeshFileSystem
    return MeshFileSystem(node=space.node.path, network=False)


@pytest.mark.optional
def test_fsspec_reads_through_links_and_changes_nothing_behind_them(space, files, tmp_path):
    fs = fs_of(space)
    assert fs.isdir("lab/t/best") and fs.size("lab/t/best/w.bin") == 700
    assert fs.glob("lab/t/best/*.bin") == fs.find("lab/t/best") == ["lab/t/best/w.bin"]
    fs.get("lab/t/best", str(tmp_path / "got"), recursive=True)
    assert seen(tmp_path / "got") == {"w.bin": FILES["runs/5/w.bin"]}
    with pytest.warns(ms.ArgumentWarning, match="cycle/up"):
        assert len(fs.find("lab/t/cycle")) == 2
    for change in fs.rm, fs.rm_file, fs.touch, lambda path: fs.mv(path, "lab/t/new"):
        with pytest.raises((FileNotFoundError, NotADirectoryError)):
            change("lab/t/best/w.bin")
    fs.rm(["lab/t/snap", "lab/t/best"], recursive=True)
    assert set(FILES) < set(files) and "best" not in files and files.list("snap") == []


@pytest.mark.optional
def test_a_dataset_has_a_sample_for_each_name(files):
    pytest.importorskip("torch")
    from meshsync.torch import Files
    assert {path[5:]: data for data, path in Files(files, "snap", label=str)} == SNAP
    assert list(Files(files, "cycle/up", label=str)) == [(b"outer", "cycle/up/f")]
    with pytest.raises(ms.FileNotFound, match="outside"):
        Files(files, "out")


@pytest.mark.parametrize("is_owned", [True, False])
def test_a_changed_checkout_spares_the_store_and_is_replaced(space, tmp_path, is_owned):
    files, data = space.files("t"), noise(MIB + 1)
    files.write("w", data)
    options = {} if is_owned else {"folder": tmp_path / "outside"}
    file = Path(files.checkout(**options), "w")

    def hidden_write():
        before = file.stat()
        file.write_bytes(bytes(len(data)))
        file.chmod(before.st_mode & 0o555)
        os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))

    for change in hidden_write, lambda: os.truncate(file, 0), file.unlink, lambda: None:
        file.chmod(0o644)
        change()
        assert files.read("w") == data and seen(files.checkout(**options)) == {"w": data}
        assert not file.stat().st_mode & 0o222
    file.with_name("added").touch()
    assert seen(files.checkout(**options)) == {"w": data}
    file.with_name("__pycache__").mkdir()
    os.utime(file)
    assert "__pycache__" in os.listdir(files.checkout(**options))


def test_opening_separates_the_hard_links_of_release_0_3(space, caplog):
    data = noise(MIB) + bytes(MIB) + b"middle" + bytes(MIB)
    space.files("t").write("w", data)
    file = Path(space.files("t").checkout(), "w")
    space.node.close()
    stored, = file.parents[2].glob("data/*.bin")
    if stored.read_bytes() != data:
        pytest.skip("an encrypted store has no hard links")
    file.unlink()
    os.link(stored, file)
    with (ms.open(space.node.path, read_only=True) as node,
          pytest.warns(ms.ArgumentWarning, match="hard links")):
        assert node.space("lab").files("t").checkout() == str(file.parent)
    obstacle = stored.with_name("unshare.tmp")  # Fails the copy, as a full disk would.
    obstacle.mkdir()
    with ms.open(space.node.path, network=False) as node:
        assert node.space("lab").files("t").read("w") == data
        eventually(lambda: "cannot replace its hard links" in caplog.text)
    obstacle.rmdir()
    with ms.open(space.node.path, network=False) as node:
        file.chmod(0o644)
        file.write_bytes(b"")
        assert node.space("lab").files("t").read("w") == data
