# SPDX-License-Identifier: Apache-2.0
"""An erasure leaves no derived copy in a node's folder, and names the commands for the others."""

import contextlib
import json
import pickle
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import meshsync as ms

MARK = "Ann-of-1-Old-Street"
pytestmark = [pytest.mark.filterwarnings("ignore::meshsync.ArgumentWarning"),
              pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is missing")]


def cli(folder, *words, code=0):
    done = subprocess.run(["meshnode", "-d", folder, *words], capture_output=True, text=True,
                          timeout=120)
    assert done.returncode == code, done.stderr
    return done


def shell(*commands):
    """Run the commands that remove copies. All but the last may still find another copy."""
    script = " || [ $? = 1 ]\n".join(commands)
    subprocess.run(["sh", "-ec", script], check=True, timeout=120)


def printed(done):
    return [line.partition(", run: ")[2] for line in done.stderr.splitlines()]


def marked(folder):
    """Return the top-level entries of a folder that contain the marker."""
    while True:
        with contextlib.suppress(FileNotFoundError):  # A running node may be deleting files.
            return {path.relative_to(folder).parts[0] for path in Path(folder).rglob("*")
                    if path.is_file() and "lock" not in path.name
                    and MARK.encode() in path.read_bytes()}


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def assert_clean(folder):
    assert not marked(folder)


@contextlib.contextmanager
def daemon(folder, *words):
    with subprocess.Popen(["meshnode", "-d", folder, "run", "--listen", "127.0.0.1:0", *words],
                          stdout=subprocess.PIPE, text=True) as process:
        try:
            assert "ready\n" in process.stdout  # The control socket exists before clients can open.
            yield
        finally:
            process.terminate()
            process.stdout.read()


def fill(space):
    people = space.table("people", {"address": str})
    for key in "abcde":  # The first commits bypass the journal.
        people[key] = {"address": "elsewhere"}
    people["ann"] = {"address": MARK}
    space.files("docs").write("d/ann", MARK.encode() * 10_000)
    return space.tag("v1")


def freeze(space, table="people"):
    with space.snapshot() as snapshot:
        return Path(snapshot.freeze(table).path)


def derive(space):
    folder = Path(space.node.path)
    shutil.copytree(freeze(space), folder / "frozen" / f".meshsync-{'0' * 16}")  # As after a crash.
    space.files("docs").checkout("d")
    assert marked(folder) >= {"frozen", "content"}


def erase(space, **options):
    space.erase("people", "ann", **options)
    space.erase("docs", "d/ann", **options)


@pytest.mark.parametrize("way", [erase, lambda space: space.leave(erase=True, force=True)])
def test_a_local_erasure_removes_only_its_own_copies(node, space, way):
    other = node.space("other")
    other.table("people", {"address": str})["ben"] = {"address": "kept"}
    kept = freeze(other)
    fill(space)
    derive(space)
    way(space)
    assert marked(node.path) <= {"data.mdb"} and kept.exists()
    node.close()
    assert_clean(node.path)


@pytest.mark.parametrize("route", ["daemon", "sync", "bundle"])
def test_an_erasure_arrives_without_python(tmp_path, route):
    two = tmp_path / "two"
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one:
        here = one.space("lab")
        version = fill(here)
        with ms.open(two) as node:
            there = node.join(here.invite(), wait=120)
            there.wait(version, timeout=120)
            derive(there)
            here.wait(there.version, timeout=120)
        erase(here)
        if route == "daemon":
            with daemon(two):
                until(lambda: marked(two) <= {"data.mdb"})
        elif route == "sync":
            cli(two, "sync")
        else:
            here.create_bundle(tmp_path / "bundle", encrypt=False)
            cli(two, "bundle", "apply", tmp_path / "bundle", "--trust")
    assert_clean(two)


def test_a_handled_erasure_deletes_nothing_later(node, space):
    fill(space)
    space.table("people-2", {"n": int})["ann"] = {"n": 1}
    kept = [freeze(space, "people-2")]
    with space.snapshot() as before:
        erase(space, allow_pending=True)
        assert before.freeze("people").rows == 6 and "frozen" not in marked(node.path)
    kept.append(freeze(space))
    node.close()
    cli(node.path, "erase", "lab")
    assert all(path.exists() for path in kept)


def test_a_store_that_was_set_aside_is_listed_and_kept(node, space):
    fill(space)
    files = [Path(node.path, name) for name in ("data.mdb.damaged-1", "journal.damaged-1")]
    for file in files:
        file.write_text(MARK)
    copies = space.erase("people", "ann", allow_pending=True).copies
    assert space.erase(allow_pending=True).waits_for == "damaged"
    assert all(file.exists() for file in files)
    shell(*(one.command for one in copies if one.kind == "damaged"))
    assert not any(file.exists() for file in files) and space.erase().waits_for is None


@pytest.mark.parametrize("end", ["erase", "close", "reopen"])
def test_a_reader_in_another_process_keeps_its_snapshot(node, space, end):
    values = {"small": MARK, "large": MARK * 1000}
    space.table("t").update(values)
    node.close()
    code = """if True:
        import sys, meshsync as ms
        with ms.open(sys.argv[1], read_only=True) as node, node.space("lab").snapshot() as old:
            input("open\\n")
            print(len(old["t"]["small"]), old["t"]["large"].count(sys.argv[2]))"""
    with subprocess.Popen([sys.executable, "-c", code, node.path, MARK], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as reader, \
            ms.open(node.path, network=False) as owner:
        assert reader.stdout.readline() == "open\n"
        with pytest.raises(ms.ErasurePending, match="committed.*allow_pending") as pending:
            owner.space("lab").erase("t", *values)
        assert pending.value.reason == ms.Reason.ERASURE_PENDING
        assert (pending.value.erased.values, pending.value.erased.waits_for) == (2, "reader")
        with pytest.raises(ms.ErasurePending):
            owner.space("lab").erase()
        if end == "reopen":
            owner.close()
        assert reader.communicate("\n", 120)[0] == f"{len(MARK)} 1000\n"
        assert marked(node.path) == {"data.mdb"}
        if end == "erase":
            assert owner.space("lab").erase().waits_for is None and not marked(node.path)
    if end == "reopen":
        ms.open(node.path, network=False).close()
    assert_clean(node.path)


def test_an_erasure_that_arrives_again_at_a_replaced_store(pair, tmp_path):
    here, there = pair
    folder = Path(there.node.path)
    there.wait(fill(here), timeout=120)
    here.wait(there.version, timeout=120)
    there.node.close()
    shutil.copy(folder / "data.mdb", tmp_path / "old")
    here.erase("people", "ann")
    cli(folder, "sync")
    (folder / "data.mdb").rename(folder / "data.mdb.damaged-1")
    shutil.copy(tmp_path / "old", folder / "data.mdb")
    with ms.open(folder, network=False) as node:
        frozen = freeze(node.space("lab"))
    assert "frozen" in marked(folder)
    cli(folder, "sync")
    assert not frozen.exists() and (folder / "data.mdb.damaged-1").exists()


def test_an_old_version_that_was_added_again_for_another_key(node, space):
    fill(space)
    space.files("docs").write("d/ann", bytes(10_000))
    space.erase()  # Waits until the replacement is indexed.
    time.sleep(0.01)
    content = space.contents.add(MARK.encode() * 10_000)
    erase(space)
    space.table("docs")["other"] = content
    assert space.files("docs").read("other") == MARK.encode() * 10_000


def test_an_old_version_that_a_stale_folder_added_again(node, space, tmp_path):
    fill(space)
    space.files("docs").write("d/ann", bytes(10_000))
    node.close()
    stale = tmp_path / "stale/d/ann"
    stale.parent.mkdir(parents=True)
    stale.write_text(MARK * 10_000)
    cli(node.path, "folder", "add", "lab", stale.parents[1], "--collection", "docs")
    cli(node.path, "folder", "sync", "lab")
    assert stale.read_bytes() == bytes(10_000) and "content" in marked(node.path)
    cli(node.path, "erase", "lab", "docs", "d/ann")
    assert "content" not in marked(node.path)


def test_the_commit_of_an_erased_add_fails(node, space):
    fill(space)
    content = space.contents.add(MARK.encode() * 10_000)
    with (ThreadPoolExecutor() as pool, pytest.raises(ms.NotFound, match="add its bytes again"),
          space.txn()):
        space.table("docs")["other"] = content
        pool.submit(erase, space).result()
    space.contents.clean()
    with pytest.raises(ms.NotFound, match="add its bytes again"):
        space.table("docs")["other"] = content
    assert "other" not in space.table("docs") and "content" not in marked(node.path)
    space.files("docs").write("other", MARK.encode() * 10_000)
    assert space.files("docs").read("other") == MARK.encode() * 10_000


@pytest.mark.parametrize("client", [False, True])
def test_a_copy_that_races_an_erasure_fails_or_is_readable(node, space, client):
    node.close()
    with (daemon(Path(node.path)) if client else contextlib.nullcontext(),
          ms.open(node.path, client=client) as opened, ThreadPoolExecutor() as pool):
        space = opened.space("lab")
        files, table = space.files("docs"), space.table("docs")
        for at in range(12):
            files.write("ann", bytes([at]) * 5000)
            content = table["ann"]
            if at == 1:
                table[str(at)] = content
            # A copy that comes first keeps the erasure pending.
            erasure = pool.submit(space.erase, "docs", "ann", allow_pending=True)
            if at == 0:
                erasure.result()
            time.sleep(at / 1000)  # Any order is valid.
            with contextlib.suppress(ms.NotFound):
                table[str(at)] = content
            erasure.result()
            assert str(at) not in table or (at > 0 and files.read(str(at)) == bytes([at]) * 5000)


@pytest.mark.parametrize(("renames", "repeats"), [(False, 1000), (True, 1000), (True, 1)])
def test_a_copy_from_an_offline_device_is_reported(pair, caplog, renames, repeats):
    here, there = pair
    here.files("docs").write("ann", MARK.encode() * repeats)
    for name in ("ben", "known copy"):
        here.files("docs").write(name, bytes(5000))
    there.wait(here.version, timeout=120)
    assert there.files("docs").read("ann")
    here.wait(there.version, timeout=120)
    folder = there.node.path
    there.node.close()
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        assert not space.erase().copies
        docs = space.table("docs")
        with space.txn():
            docs["new"] = docs["ann"]
            if renames:
                del docs["ann"]
    assert len(here.erase("docs", "ann", "ben", allow_pending=True).copies) == 1
    with ms.open(folder) as node:
        space = node.space("lab")
        space.wait(here.version, timeout=120)
        here.wait(space.version, timeout=120)
        until(lambda: space.erase(allow_pending=True).waits_for == "copy")
        until(lambda: repeats == 1 or "a copy of an erased file remains" in caplog.text)
        assert len(space.erase(allow_pending=True).copies) == 1
    (command,) = printed(cli(folder, "erase", "lab", code=1))
    assert command.endswith(" erase lab docs new")
    assert len(here.erase(allow_pending=True).copies) == 1 + renames  # With the known copy.
    here.erase("docs", "new", "known copy")
    with ms.open(folder) as node:
        space = node.space("lab")
        space.wait(here.version, timeout=120)
        until(lambda: space.erase(allow_pending=True).waits_for is None)
        assert not space.erase().copies and not here.erase().copies
    assert_clean(folder)


def test_the_kept_note_of_a_copy(tmp_path):
    """Never write the archive again."""
    kept = Path(__file__).parents[3] / "tests/vectors/contents-erased-1.tar.gz"
    subprocess.run(["tar", "-xzf", kept, "-C", tmp_path], check=True)
    (command,) = printed(cli(tmp_path / "node", "erase", "lab", code=1))
    assert command.endswith(" erase lab docs new")


def test_histories_hide_a_value_while_its_erasure_waits(pair, tmp_path):
    here, there = pair
    here.table("t").update({"ann": MARK, "ben": "neighbour"})
    there.wait(here.version, timeout=120)
    here.node.close()
    with pytest.raises(ms.ErasurePending, match="administrator"):
        there.erase("t", "ann")
    there.table("t")["ann"] = "written later"
    folder, export = there.node.path, tmp_path / "export"
    there.node.close()
    history = cli(folder, "history", "lab", "t", "ann", "--json").stdout
    assert MARK not in history and "written later" in history and '"erased"' in history
    feed = cli(folder, "watch", "lab", "--from", "start", "--limit", "4", "--json").stdout
    assert MARK not in feed and "written later" in feed and "neighbour" in feed
    report = json.loads(cli(folder, "audit", "export", "lab", export, "--json").stdout)
    assert not report["complete"]
    assert MARK.encode() not in export.read_bytes() and b"neighbour" in export.read_bytes()
    cli(tmp_path / "auditor", "audit", "verify", export, "--allow-gaps",
        "--space", report["space"], "--digest", report["digest"])


def test_the_stored_list_of_erasures(node, space):
    """Its entries have eight bytes, and a torn one is overwritten."""
    stored, sample = Path(node.path, "erasures"), bytes.fromhex("9c41d07be25a6f13")
    stored.write_bytes(sample + b"cut")
    fill(space)
    space.erase("people", "ann")
    found = stored.read_bytes()
    assert found.startswith(sample) and len(found) in (16, 24) and found[-1] & 1


def test_a_failed_removal_fails_the_erasure(node, space):
    fill(space)
    Path(node.path, "frozen").symlink_to("frozen")
    with pytest.raises(ms.Error, match="copies of erased values remain"):
        space.erase("people", "ann")
    Path(node.path, "frozen").unlink()
    assert space.erase().waits_for is None


@pytest.mark.parametrize("way", ["python", "json"])
def test_a_failed_erasure_lists_the_copies(node, space, caplog, way):
    space.table("people")["ann"] = space.table("export")["ann"] = MARK
    Path(node.path, "frozen").symlink_to("frozen")
    if way == "python":
        with pytest.raises(ms.Error, match="copies of erased values remain"):
            space.erase("people", "ann")
        assert "erase lab export ann" in caplog.text
    else:
        done = subprocess.run(["meshnode", "-d", node.path, *"--json erase lab people ann".split()],
                              capture_output=True, timeout=120)
        (copy,) = json.loads(done.stderr)["error"]["copies"]
        assert copy["command"].endswith("erase lab export ann")


@pytest.mark.parametrize("compacted", [False, True])
def test_a_tag_hides_a_value_while_its_erasure_waits(pair, compacted):
    here, there = pair
    fill(here)
    here.table("people")["ann"] = {"address": "moved"}
    if compacted:
        here.compact()
    there.wait(here.version, timeout=120)
    if compacted:
        there.compact()
    here.node.close()
    assert there.erase("people", "ann", allow_pending=True).waits_for is not None
    with there.at("v1") as tagged:
        assert list(tagged["people"]) == list("abcde") and "ann" not in tagged["people"]
        assert tagged["people"].columns().rows == 5
    assert MARK not in repr(list(there.diff("v1")))


def test_histories_hide_values_while_a_large_erasure_waits(pair):
    here, there = pair
    keys = [f"{key:05}" for key in range(1000)]
    with here.txn():
        for key in keys:
            here.table("many")[key] = MARK + key
    there.wait(here.version, timeout=120)
    here.node.close()
    assert there.erase("many", *keys[1:], allow_pending=True).waits_for is not None
    shown = [key for key in keys[::-1] if MARK in repr(list(there.table("many").history(key)))]
    assert shown == keys[:1]


def test_a_checkout_goes_while_its_erasure_waits(pair):
    here, there = pair
    there.wait(fill(here), timeout=120)
    checkout = Path(there.files("docs").checkout("d"))
    here.node.close()
    assert there.erase("docs", "d/ann", allow_pending=True).waits_for is not None
    assert not checkout.exists()
    there.files("docs").write("d/ann", bytes(10_000))
    checkout = Path(there.files("docs").checkout("d"))
    assert there.erase(allow_pending=True).waits_for is not None and checkout.exists()


@pytest.mark.parametrize("compacted", [False, True])
@pytest.mark.parametrize("key", [None, {"id": "i8"}, {"id": "i8", "site": str}])
@pytest.mark.parametrize("spares", [False, True])
def test_an_erasure_reaches_all_branches(node, space, compacted, key, spares):
    ann = "-7" if key is None else -7 if len(key) == 1 else (-7, "a")
    space.table("people", {"address": str}, key=key)[ann] = {"address": MARK}
    space.table("unrelated", {"address": str}, key=key)[ann] = {"address": "elsewhere"}
    for source, name in (("people", "b"), ("b", "c"), ("c", "gone")):
        space.branch(source, name)
    space.table("gone")[ann] = {"address": f"{MARK}, edited"}
    space.tag("v1")
    space.delete_branch("gone", mass=True)
    if compacted:
        space.compact()
    node.close()
    done = cli(node.path, "erase", "--json", *["--only-here"] * spares, "lab", "b", "--",
               "-7/a" if ann == (-7, "a") else "-7")
    report = json.loads(done.stdout)
    assert [one["collection"] for one in report["copies"]] == ["c", "gone", "people"] * spares
    assert report["searched_all"]
    shell(*(one["command"] for one in report["copies"]))
    assert "elsewhere" in cli(node.path, "scan", "lab", "unrelated").stdout
    assert_clean(node.path)


@pytest.mark.parametrize("end", ["kept", "deleted", "undone", "reused"])
def test_a_copy_that_only_a_peer_remembers(pair, end):
    here, there = pair
    here.table("people")["bob"] = "stays"
    here.tag("before")
    here.branch("people", "b")
    here.table("b")["ann"] = MARK
    here.table("people")["ann"] = "short"
    del here.table("b")["ann"]
    if end != "kept":
        here.delete_branch("b")
    if end == "undone":
        here.undo(to="before", mass=True)
    if end == "reused":
        here.table("b")["other"] = 1
    there.wait(here.version, timeout=120)
    here.compact(keep=0, force=True)
    erased = here.erase("people", "ann", if_present=end == "undone", allow_pending=True)
    copies = erased.copies
    assert erased.waits_for == ("copy" if end == "reused" else None)
    assert [(one.kind, one.table) for one in copies] == [("dropped", "b")] * (end == "reused")
    if copies:
        assert MARK in cli(there.node.path, "history", "lab", "b", "ann").stdout
        assert not here.erase("b", "ann", if_present=True).copies
    there.wait(here.version, timeout=120)
    until(lambda: there.erase(allow_pending=True).waits_for is None)
    there.node.close()
    assert_clean(there.node.path)


@pytest.mark.parametrize("compacted", [False, True])
def test_a_reused_branch_name_relates_no_sources(space, compacted):
    for source in ("people", "orders"):
        space.table(source)["1"] = source
        space.branch(source, "trial")
        space.delete_branch("trial")
    if compacted:
        space.compact(keep=0, force=True)
    assert not space.erase("people", "1").copies and space.table("orders")["1"] == "orders"


def test_a_key_is_listed_again_after_new_writes(space):
    def spare():
        return space.erase("people", "ann", if_present=True, only_here=True)

    space.table("people")
    space.branch("people", "b")
    for _ in range(2):
        space.table("b")["ann"] = MARK
        del space.table("b")["ann"]
        space.compact(keep=0, force=True)
        assert [one.table for one in spare().copies] == ["b"]
        space.erase("b", "ann", if_present=True)
        assert not spare().copies


@pytest.mark.parametrize("compacted", [False, True])
def test_a_dropped_table_with_a_typed_key(node, space, compacted):
    space.table("t", {"address": str}, key={"id": "i8"})[7] = {"address": MARK}
    space.tag("v1")
    space.drop("t")
    if compacted:
        space.compact(keep=0, force=True)
    with pytest.raises(ms.NotFound, match=r"\(8\) is nowhere"):
        space.erase("t", 8)
    space.erase("t", 7)
    assert_clean(node.path)


def test_awkward_keys_and_fields(tmp_path, caplog):
    keys = ["it's $HOME `x` *", "--why", "-", "a\nb", "a\\b", "é\u202e", b"\xff\0", "ü ü", ""]
    fields = [("k", "a.b"), ("k", "-x y")]
    folder = tmp_path / "a node's folder"
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        space.table("t").update(dict.fromkeys(keys, MARK))
        space.maps("m")["k"] = {"a.b": MARK, "-x y": MARK, "kept": 1}
        space.branch("t", "t2"), space.branch("m", "m2")
        erased = space.erase("t", *keys, only_here=True)
        assert all(one.command in caplog.text for one in erased.copies)
        assert len(erased) == 4 and pickle.loads(pickle.dumps(erased)).copies == erased.copies
        copies = erased.copies + space.erase("m", *fields, only_here=True).copies
    assert len(copies) == len(keys + fields) and all(one.command.isprintable() for one in copies)
    shell(*(one.command for one in copies))
    assert_clean(folder)
    assert "kept" in cli(folder, "mget", "lab", "m2", "k").stdout


@pytest.mark.parametrize("compacted", [False, True])
def test_renamed_files_and_profiles(node, space, compacted):
    fill(space)
    docs = space.table("docs")
    docs["new name"] = space.table("archive")["copy"] = docs["d/ann"]
    del docs["d/ann"]
    published = node.space("fleet").table("profiles")
    published["paris"] = bytes(ms.Profile.from_rows(space.table("people").values()))
    published["other"] = bytes(ms.Profile.from_rows([{"speed": 1}]))
    if compacted:
        space.compact()
    node.close()
    files = printed(cli(node.path, "erase", "lab", "docs", "new name", code=1))
    profiles = printed(cli(node.path, "erase", "lab", "people", "ann", code=1))
    assert (len(files), len(profiles)) == (2, 1)
    shell(*files, *profiles)
    assert_clean(node.path)


@pytest.mark.parametrize("event", ["delete", "compact", "drop profiles", "drop people"])
def test_earlier_profiles(node, space, event):
    space.table("people", {"address": str})["ann"] = {"address": MARK}
    fleet = node.space("fleet")
    fleet.table("profiles")["paris"] = bytes(space.profile("people"))
    fleet.tag("v1")
    if event == "drop people":
        space.drop("people")
    elif event == "drop profiles":
        fleet.drop("profiles")
    else:
        del fleet.table("profiles")["paris"]
    if event == "compact":
        fleet.compact()
    with pytest.raises(ms.ErasurePending, match="listed copies") as pending:
        space.erase("people", "ann")
    (copy,) = pending.value.erased.copies
    node.close()
    shell(copy.command)
    assert_clean(node.path)


def test_a_long_path(node, space):
    path = "directory/" * 60 + "ann"
    space.files("docs").write(path, MARK.encode() * 1000)
    node.close()
    cli(node.path, "erase", "lab", "docs", path)
    assert_clean(node.path)


def test_a_client_learns_of_remaining_copies(node, space):
    fill(space)
    node.close()
    folder = Path(node.path)
    with daemon(folder), ms.open(folder, client=True) as client:
        (folder / "erasures").mkdir()
        with pytest.raises(ms.Error, match="copies of erased values remain"):
            client.space("lab").erase("people", "ann")
        (folder / "erasures").rmdir()
        client.space("lab").erase("people", "ann")


def test_the_founder_rejoins_from_a_later_member(tmp_path):
    with ms.open(tmp_path / "member", listen="127.0.0.1:0") as member:
        with ms.open(tmp_path / "founder", listen="127.0.0.1:0") as founder:
            space = founder.space("lab")
            space.table("people").update({"ann": MARK, "bob": "kept"})
            space.erase("people", "ann")
            ticket = member.join(space.invite(), wait=120).invite()
        cli(founder.path, "space", "leave", "lab", "--erase", "--force")
        with ms.open(founder.path) as founder:
            assert dict(founder.join(ticket, wait=60).table("people")) == {"bob": "kept"}


def source_of(tmp_path, ages):
    """Return the configuration of a source with these invalid ages, and a malformed message."""
    driver, config = tmp_path / "driver", tmp_path / "config"
    lines = [*({"op": "put", "collection": "people", "key": key, "value": {"age": age}}
               for key, age in ages),
             {"reject": "x", "reason": "malformed", "raw": "?"}, {"commit": "1"}]
    driver.write_text("#!/bin/sh\nread -r start\ncat <<'END'\n" + "\n".join(map(json.dumps, lines))
                      + "\nEND\ncat >/dev/null\n")
    driver.chmod(0o700)
    config.write_text(f"[source in]\ndriver = {driver}\nspace = lab\n")
    config.chmod(0o600)
    return config


@pytest.mark.parametrize(("columns", "key", "text"), [
    (None, 'a"/é', 'a"/é'), (None, b"\xff", {"b64": "_w"}),
    ({"id": "i8", "site": str}, (7, "a/b"), "7/a\\/b")])
def test_python_alone_removes_dead_letters(node, space, tmp_path, columns, key, text):
    space.table("people", {"age": int}, key=columns)
    node.close()

    def count():
        return len(cli(node.path, "connector", "dead-letters", "--json").stdout.splitlines())

    with daemon(Path(node.path), "--config", source_of(tmp_path, [(text, MARK), ("8/c", "old")])):
        until(lambda: count() == 3)
    with ms.open(node.path, network=False) as alone:
        alone.space("lab").erase("people", key)
    assert_clean(node.path)
    assert count() == 2
    with ms.open(node.path, network=False) as alone:
        alone.space("lab").leave(erase=True, force=True)
    assert count() == 0


def test_dead_letters(node, space, tmp_path):
    space.table("people", {"age": int}, key={"id": "i8"})
    node.close()
    folder = Path(node.path)
    config = source_of(tmp_path, [("7", MARK), ("8", "of ripe age")])

    def letters():
        return cli(folder, "connector", "dead-letters", "--json").stdout.splitlines()

    with daemon(folder, "--config", config):
        until(lambda: len(letters()) == 3)
        with ms.open(folder, client=True) as client:
            client.space("lab").erase("people", 7)
        until(lambda: len(letters()) == 2 and marked(folder) <= {"data.mdb"})
    assert_clean(folder)
    with ms.open(shutil.copytree(folder, tmp_path / "copy"), network=False) as alone:
        copies = alone.space("lab").erase("people", 8).copies
    assert [one.kind for one in copies] == ["letter"]
    assert b"of ripe age" not in Path(alone.path, "data.mdb").read_bytes()
    shell(*(one.command for one in copies))
    assert not cli(alone.path, "connector", "dead-letters", "--json").stdout
    (command,) = printed(cli(folder, "erase", "lab", "people", "8"))
    assert "connector discard" in command and command.endswith("source/in")
    assert len(letters()) == 1
    assert printed(cli(folder, "erase", "lab", code=1)) == [command]
    copy = shutil.copytree(folder, tmp_path / "discarded")
    cli(copy, "connector", "discard", "source/in")
    assert "complete" in cli(copy, "erase", "lab").stdout
    cli(folder, "space", "leave", "lab", "--erase", "--force")
    assert not letters()


def test_a_drop_names_what_stays(node, space, tmp_path, caplog):
    for name in "tu":
        space.table(name)
        space.branch(name, f"{name}2")
    space.set_rules("t", {"type": "object"})
    space.set_policy("t", ttl=500)
    space.drop("u")
    assert '"u2" is still a branch' in caplog.text
    node.close()
    (tmp_path / "dir").mkdir()
    cli(node.path, "content", "want", "lab", "t", "ask", "--match", "a *", "--min-size", "5")
    cli(node.path, "folder", "add", "lab", tmp_path / "dir", "--collection", "t")
    commands = printed(cli(node.path, "collection", "lab", "t", "--drop"))
    assert len(commands) == 5
    shell(*(one for one in commands if "--ttl" not in one))
    cli(node.path, "collection", "lab", "t", "--type", "register")
    shell(*(one for one in commands if "--ttl" in one))
    assert not cli(node.path, "collection", "lab", "t", "--drop").stderr


@contextlib.contextmanager
def doomed_device(tmp_path, exchange):
    """Yield a founder, a member, and a function that excludes what the member has done since."""
    with ms.open(tmp_path / "one", network=False) as one, \
            ms.open(tmp_path / "two", network=False) as two:
        here = one.space("lab")
        here.files("docs").write("ann", MARK.encode() * 500)
        there = two.join(here.invite())
        exchange(here, there)

        def revoke():
            there.create_bundle(tmp_path / "late", encrypt=False)
            here.revoke(two.id)
            with pytest.raises(ms.Error, match="excluded, and without effect"):
                one.apply_bundle(tmp_path / "late")
        yield here, there, revoke


def test_the_copies_of_a_revoked_device_are_listed(tmp_path, exchange):
    with doomed_device(tmp_path, exchange) as (here, there, revoke):
        for name in ("docs", "own"):
            there.files(name).write("copy", MARK.encode() * 500)
        there.table("meshsync.publications")["docs/" + "0" * 32] = "s3://lake/docs\nabcd\n"
        revoke()
        assert "copy" not in here.table("docs")
        copies = here.erase("docs", "ann", allow_pending=True).copies
        assert [copy.kind for copy in copies] == ["copy", "copy", "published"]
        assert [copy.command.split(" erase ")[1] for copy in copies[:2]] == [
            "lab docs copy", "lab own copy"]
        assert ["create it again" in copy.reason for copy in copies] == [False, True, False]
        assert copies[2].command.endswith("'s3://lake/docs'/")


@pytest.mark.parametrize("key", ["ann", "renamed"])
def test_a_concurrent_write_of_a_revoked_device_is_listed(tmp_path, exchange, key):
    with doomed_device(tmp_path, exchange) as (here, there, revoke):
        docs = there.table("docs")
        with there.txn():
            file = docs["ann"]
            del docs["ann"]
            docs[key] = file
        here.erase("docs", "ann")
        revoke()
        with pytest.raises(ms.ErasurePending) as pending:
            here.erase()
        copy, = pending.value.erased.copies
        assert copy.command.endswith(f" erase lab docs {key}")
        here.erase("docs", key)
        here.erase()
        assert_clean(tmp_path / "one")


def test_a_reinstated_erasure_empties_a_folder(tmp_path, exchange):
    with doomed_device(tmp_path, exchange) as (here, there, revoke):
        folder = here.add_folder(tmp_path / "folder", "docs")
        folder.sync()
        there.erase("docs", "ann", allow_pending=True)
        revoke()
        here.files("docs").write("ben", b"other")
        here.erase("docs", "ben")
        folder.sync()
        assert marked(tmp_path / "folder")
        with here.snapshot() as before:
            version = before._erased()
        here.grant(there.node.id, "member")
        assert here.erase().waits_for is None
        folder.sync()
        assert not marked(tmp_path / "folder")
        with here.snapshot() as after:
            assert after._erased() != version
            here.wait(after._erased(), timeout=120)


def test_a_wait_for_files_skips_a_tagged_file_whose_erasure_is_unfinished(tmp_path):
    def send(source, node):
        source.create_bundle(tmp_path / "bundle", content=False)
        node.apply_bundle(tmp_path / "bundle")
        (tmp_path / "bundle").unlink()

    with ms.open(tmp_path / "a", network=False) as a, ms.open(tmp_path / "b") as b:
        here = a.space("lab")
        there = b.join(here.invite())
        send(there, a)
        here.grant("ab" * 32, "admin")  # The erasure waits for this device.
        for name in ("first", "second"):
            here.files("f").write(name, name.encode() * 1000)
        here.tag("v1")
        for name in ("first", "second"):
            here.files("f").delete(name)
        for name in ("first", "second"):
            send(here, b)
            with pytest.raises(ms.Timeout):
                there.contents.wait(timeout=1)
            assert here.erase("f", name, allow_pending=True).waits_for
        send(here, b)
        there.contents.wait(timeout=30)
