# SPDX-License-Identifier: Apache-2.0
"""A push records exactly the files or fails, says truly where they are held, and survives other
members' races, losses and forged records. Kept versions stay readable."""

import hashlib
import os
import pickle
import shutil
import struct
import subprocess
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import meshsync as ms

BIG = bytes(range(256)) * 4
RECORDS = "meshsync.versions"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("MESHNODE_DIR", "MESHNODE_KEY"):
        monkeypatch.delenv(name, raising=False)


def write(root, **files):
    for name, data in files.items():
        Path(root, name).parent.mkdir(parents=True, exist_ok=True)
        Path(root, name).write_bytes(data)


def tree(root):
    return {str(path.relative_to(root)): path.read_bytes()
            for path in Path(root).rglob("*") if path.is_file()}


def pulled(at, node=None):
    shutil.rmtree("fresh", ignore_errors=True)
    shutil.copy("d.mesh", "fresh.mesh")
    ms.pull("fresh", at=at, node=node, force=True)
    return tree("fresh")


@pytest.fixture
def owner():
    """A running node that has pushed "d", of which "copy" is a clone."""
    with ms.open("owner", listen="127.0.0.1:0") as node:
        write("d", a=BIG, b=b"b")
        space = node.space(ms.push("d", node=node).space)
        ms.clone(space.invite(role="member"), "copy", node="clone")
        yield node


def test_a_refused_first_push_creates_no_node():
    with pytest.raises(ms.NotFound):
        ms.push("d")
    assert not os.listdir()
    os.makedirs("d/empty")
    with pytest.raises(ValueError, match="empty"):
        ms.push("d")
    write("d", a=b"1")
    for options, says in (({"tag": "main"}, "cannot be"), ({"message": "x" * 1025}, "1024"),
                          ({"only": "b"}, "no file"), ({"force": True, "detach": True}, "one")):
        with pytest.raises(ValueError, match=says):
            ms.push("d", **options)
    Path("d/.meshignore").write_text("secret", "utf-16")
    with pytest.raises(ValueError, match="UTF-8"):
        ms.push("d")
    assert not Path("meshnode-data").exists() and not Path("d.mesh").exists()


def test_what_a_version_leaves_out():
    kept = {".meshignore": b"*.tmp\n", "/".join(["n" * 200] * 3): BIG}
    write("d", **kept, **{"cache/x.tmp": b"", "sub/.git/config": b""})
    os.mkfifo("d/pipe")
    ms.open("d/node").close()
    assert "pipe" in ms.push("d").notes[0]
    assert pulled("main") == kept and len(os.listdir("fresh")) == 2

    write("outside", x=BIG)
    os.symlink("../outside", "d/link")
    with pytest.raises(ValueError, match="link leads outside"):
        ms.push("d")
    ms.push("d", copy_links=True)
    assert pulled("main") == kept | {"link/x": BIG} and not ms.status("d").files
    os.symlink(".", "outside/loop")
    with pytest.raises(ValueError, match="contains it"):
        ms.push("d", copy_links=True)


def test_a_listing_that_exceeds_the_heap_limit():
    deep = "/".join(["n" * 250] * 14)
    write("d", **{f"{deep}/{number}": b"%d" % number for number in range(1200)})
    ms.push("d", tag="v1")
    write("d", **{f"{deep}/7": b"new"})
    assert ms.push("d").modified == 1
    assert [file.path for file in ms.diff("d", "v1", "main").files] == [f"{deep}/7"]
    assert len(list(Path(".meshwork/d").glob("listing-*"))) == 1


def test_the_listing_hash_is_the_documented_one():
    write("d", **{"a/b": BIG, "a.b": b"1"})
    os.chmod("d/a.b", 0o700)
    ms.push("d")

    def digest(data):
        return hashlib.blake2b(data, digest_size=32).digest()
    chain = digest(b"meshsync listing 1 directory")
    for name, data in sorted(tree("d").items()):
        summary = struct.pack(">B?Q", 1, name == "a.b", len(data)) + digest(data)
        chain = digest(chain + summary + name.encode())
    assert chain.hex() in Path("d.mesh").read_text()


def test_a_changing_file_fails_the_push():
    write("d", a=BIG, b=BIG)

    def change(_):
        write("d", b=Path("d/b").read_bytes() + b"+")
        time.sleep(0.12)  # The next report is then due.
    with pytest.raises(ms.Error, match="b changed"):
        ms.push("d", progress=change)
    assert not Path("d.mesh").exists()
    ms.push("d")
    assert pulled("main") == tree("d")


def test_a_push_that_is_overtaken_becomes_a_second_head(owner):
    write("d", b=b"owner", c=BIG * 2)
    write("copy", b=b"clone", e=BIG * 3)

    def overtake(now):
        if now.phase == "recording" and ms.status("copy").files:
            ms.push("copy")
    report = ms.push("d", node=owner, progress=overtake)
    theirs = ms.status("copy").version
    assert report.heads == 2 and theirs in report.notes[-1]
    assert (pulled(report.version, owner), pulled(theirs, owner)) == (tree("d"), tree("copy"))
    assert not ms.prune("d", keep=0, node=owner).versions  # The merge needs the first version.


def test_simultaneous_pushes_create_one_node():
    paths = [f"{number}/d" for number in range(3)]
    for path in paths:
        write(path, a=path.encode() * 100)
    with ThreadPoolExecutor() as pool:
        assert {report.space for report in pool.map(ms.push, paths)} == {"d", "d-2", "d-3"}


def test_a_clone_pins_only_what_is_delivered(owner):
    pin = Path("copy.mesh").read_text()
    owner.close()
    write("copy", c=BIG * 2)
    with pytest.raises(ms.Timeout, match="only on this machine") as late:
        ms.push("copy", tag="v2", timeout=1)
    assert Path("copy.mesh").read_text() == pin
    with ms.open("owner") as node:
        report = ms.push("copy", tag="v2", peers=node.listen("127.0.0.1:0"))
        assert (report.pinned, report.copies) == (late.value.reports[0].version, 1)
    assert pulled("v2", "owner") == tree("copy")


def test_a_push_delivers_earlier_offline_versions(owner):
    large = os.urandom(20_000_000)
    write("copy", b=large)
    earlier = ms.push("copy", offline=True).version
    assert "only on this machine" in ms.status("copy").notes[0]
    write("copy", b=b"small")
    ms.push("copy")
    assert not ms.status("copy").notes and pulled(earlier, owner) == {"a": BIG, "b": large}


def test_a_clone_supplies_bytes_that_a_prune_has_freed(owner):
    write("copy", b=b"offline")
    mine = ms.push("copy", offline=True, detach=True).version
    write("d", a=BIG * 2)
    ms.push("d", node=owner)
    assert ms.prune("d", keep=1, node=owner).bytes == len(BIG)
    assert any(ms.push("copy", detach=True, timeout=seconds).copies for seconds in (1, 30))
    assert pulled(mine, owner) == tree("copy")


def test_a_newcomer_gets_compacted_versions():
    with ms.open("owner", listen="127.0.0.1:0") as node:
        for number in range(1, 4):
            write("d", a=BIG * number)
            ms.push("d", node=node, tag=f"v{number}")
        node.space("d").compact()
        ms.clone(node.space("d").invite(role="member"), "copy", node="clone", at="v1")
        assert tree("copy") == {"a": BIG}
        assert ms.diff("copy", "v2", "main").modified == 1
        assert ms.push("copy", force=True).copies == 1 and pulled("main", node) == {"a": BIG}


def test_erased_files_do_not_return(owner):
    owner.space("d").erase("files", "a")
    for name, cause in ("a", "was"), ("renamed", "may come from a file that was"):
        os.rename("copy/a", f"copy/{name}")
        with pytest.raises(ms.Refused, match=f"{name} in copy {cause} erased"):
            ms.push("copy", force=True)
    os.remove("copy/renamed")
    assert pulled(ms.push("copy").version, owner) == {"b": b"b"}


def test_readers_and_revoked_members_cannot_push(owner):
    space = owner.space("d")
    ms.clone(space.invite(role="reader"), "read", node="reader")
    with pytest.raises(ms.Refused, match="may not push"):
        ms.push("read")
    write("copy", b=b"before")
    kept = ms.push("copy").version
    with ms.open("clone", network=False) as clone:
        space.revoke(clone.id)
    with pytest.raises(ms.Refused, match="revoked"):
        ms.push("copy")
    assert ms.pull("d", at="main", node=owner).version == kept


def test_a_relay_holds_the_version():
    write("d", a=BIG)
    ms.push("d")
    with ms.open("relay", listen="127.0.0.1:0") as relay:
        with ms.open("meshnode-data") as node:
            node.space("d").add_relay(relay.create_mailbox("box"))
            ms.clone(node.space("d").invite(role="member"), "copy", node="clone")
        assert "relay" in ms.push("d").notes[0]
        write("copy", b=BIG * 2)
        assert ms.push("copy").copies == 1
        assert pulled("main") == {"a": BIG, "b": BIG * 2}


def test_a_moved_alias_is_main(node):
    for text in (b"1", b"2"):
        write("d", a=text)
        ms.push("d", node=node, tag=f"v{text.decode()}")
    with pytest.raises(ms.Error, match="already has the tag"):
        ms.push("d", node=node, tag="v1")
    node.space("d").alias("main", "v1")
    with pytest.raises(ms.Conflict):
        ms.push("d", node=node)
    assert pulled("main", node) == {"a": b"1"}
    write("fresh", a=b"3")
    assert ms.push("fresh", node=node).heads == 1


def record(depth, parent):
    return b"\1\0" + bytes(32) + depth + b"\0\0\1\x15" + parent.encode() + bytes(3)


def test_a_forced_push_overcomes_forged_records(node):
    write("d", a=BIG)
    space = node.space(ms.push("d", node=node).space)
    forged = "push-" + "0" * 16
    space.tag(forged)
    for value in (b"", b"\2", 7, record(b"\x7f", forged), record(b"\xff" * 9 + b"\1", forged)):
        space.table(RECORDS).update({forged: value, "head": forged})
        space.alias("main", forged)
        space.table("files")["../x"] = "no file"
        with pytest.raises(ms.Conflict):
            ms.push("d", node=node)
        with pytest.raises(ms.Error, match=forged):
            ms.pull("d", at="main", merge=True, node=node)
        good = ms.push("d", node=node, force=True).version
        assert ms.log("d", node=node).latest == good and pulled("main", node) == {"a": BIG}


def test_kept_versions():
    """Release 0.5 pushed v1, a version that it pruned, a common base, a branch and two heads."""
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/versions-1.tar.xz") as archive:
        archive.extractall(**{"filter": "tar"} if hasattr(tarfile, "tar_filter") else {})
    with ms.open("node", network=False) as node:
        log = ms.log("d", node=node).versions
        assert [(one.message, one.tags, one.is_head, one.is_detached) for one in log] == [
            ("ours", (), True, False), ("theirs", (), True, False), ("branch", (), False, True),
            ("base", (), False, False), ("first é", ("v1",), False, False)]
        assert not ms.status("d", node=node).files
        assert pulled("v1", node) == {"a": BIG}
        with pytest.raises(ms.Error, match="pruned"):
            pulled(log[3].parents[0], node)
        ms.pull("d", at="main", merge=True, node=node)
        assert len(ms.push("d", node=node).versions[0].parents) == 2
        assert pulled("main", node) == {"a": BIG * 3, "ours": b"1", "theirs": BIG * 4}


def test_a_directory_holds_the_versions():
    for _ in range(2):
        write("d", a=os.urandom(100_000))
        assert ms.push("d", to=Path("disk")).copies == 1
    assert ms.prune("d", keep=1).bytes < 100_000 <= ms.prune("d", keep=1, grace=0).bytes
    with ms.open("meshnode-data", network=False) as node:
        ticket, key = node.space("d").invite(), node.space("d").create_read_key("ci")
        assert node.space("d").files("files").read("a") == tree("d")["a"]
    os.rename("disk", "moved")
    ms.clone(ticket, "copy", node="other", storage="moved")
    ms.clone(key, "job", storage="moved")
    assert tree("copy") == tree("job") == tree("d")


def test_a_diff_of_git_revisions_has_renames_and_lines():
    def git(*words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *words],
                       check=True, capture_output=True, timeout=60)

    git("init", "p")
    for files in ({"old": BIG, "t": b"one\n"}, {"new": BIG, "t": b"two \xff\n"}):
        shutil.rmtree("p/d", ignore_errors=True)
        write("p/d", **files)
        ms.push("p/d")
        git("-C", "p", "add", "-A")
        git("-C", "p", "commit", "-m", "data")
    found = ms.diff("p/d", "HEAD~", "HEAD", lines=True)
    assert found.renames == pickle.loads(pickle.dumps(found)).renames == {"old": "new"}
    assert b"-one\n+two \xff\n" in os.fsencode(found.patch)
    assert len(found) == len(ms.status("p/d")) and ms.diff("p/d", "HEAD~").patch == ""
