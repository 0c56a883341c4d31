# SPDX-License-Identifier: Apache-2.0
"""Files behave like local files, commit atomically, and travel between real nodes as asked."""

import codecs
import contextlib
import io
import math
import os
import pickle
import random
import threading
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import meshsync as ms

pytestmark = pytest.mark.filterwarnings("error")
MIB = 1 << 20


def noise(size, seed=0):
    return random.Random(seed).randbytes(size)


TREE = {"config.json": b"{}", "empty": b"", "onnx/m.json": noise(5000), "w.bin": noise(2 * MIB),
        "数据/é \udcff": b"x", "/".join(["n" * 200] * 3): noise(200)}


def make(root, tree):
    for name, data in tree.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(data)
    return root


def tree_of(root):
    return {str(path.relative_to(root)): path.read_bytes() for path in Path(root).rglob("*")
            if path.is_file() and ".meshsync" not in path.parts}


def eventually(condition):
    until = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < until
        time.sleep(0.05)


@pytest.fixture
def files(space):
    return space.files("t")


@pytest.fixture
def lazy(pair):
    """Two nodes, of which the second knows the files of TREE but has not fetched them."""
    here, there = pair
    there.contents.want("ask")
    with here.txn():
        for name, data in TREE.items():
            here.files("t").write(f"m/{name}", data)
    there.wait(here.tag("v1"))
    return pair


@pytest.mark.parametrize("size", [100, 200_000, 9 * MIB])
@pytest.mark.parametrize("mode", ["rb", "r+b", "w+b", "a+b"])
def test_file_objects_agree_with_local_files(files, tmp_path, mode, size):
    rng = random.Random(size)
    files.add(make(tmp_path, {"a": noise(size)}) / "a")

    def readinto(file, count):
        buffer = bytearray(count)
        return file.readinto(buffer), buffer

    actions = [readinto, lambda file, n: file.read(n), lambda file, n: file.readline(n),
               lambda file, n: file.seek(n * 7919 % (size + 50)), lambda file, n: file.readline()]
    if mode != "rb":
        actions[-1] = actions[2] = lambda file, n: file.write(noise(n))
        actions.append(lambda file, n: file.truncate(max(size - n, 0)))
    with files.open("a", mode) as ours, open(tmp_path / "a", mode, buffering=0) as real:
        for _ in range(150):
            action, count = rng.choice(actions), rng.randrange(rng.choice([3, 300, 90_000]))
            assert (action(ours, count), ours.tell()) == (action(real, count), real.tell())
    assert files.read("a") == (tmp_path / "a").read_bytes()
    with pytest.raises(ValueError, match="closed"):
        ours.read()


def test_other_libraries_accept_the_file_objects(files):
    np = pytest.importorskip("numpy")
    for save in (np.save, np.savez):
        with files.open(save.__name__, "wb") as file:
            save(file, np.arange(50_000))
    assert np.load(files.open("save"))[-1] == np.load(files.open("savez"))["arr_0"][-1] == 49_999
    with files.open("text", "w") as file:
        print("ü\nb", file=file)
    assert list(files.open("text", "r")) == ["ü\n", "b\n"]
    assert not zipfile.is_zipfile(files.open("text"))


@pytest.mark.parametrize("mode, data", [("wb", b"new"), ("w", "new")])
def test_only_closing_commits_a_file(files, mode, data):
    files.write("a", "old")
    with pytest.raises(InterruptedError), files.open("a", mode) as file:
        file.write(data)
        raise InterruptedError
    with pytest.warns(RuntimeWarning, match="never closed"):
        files.open("a", mode).write(data)
    assert files.read("a") == b"old"


@pytest.mark.parametrize("mode, error", [("xb", FileExistsError), ("ab", ms.Conflict)])
def test_a_concurrent_write_is_not_lost(files, mode, error):
    with pytest.raises(error), files.open("a", mode):
        files.write("a", b"first")
    assert files.read("a") == b"first"


def test_a_directory_is_added_selected_saved_and_deleted(space, files, tmp_path):
    source = make(tmp_path / "source", TREE)
    (source / "w.bin").chmod(0o755)
    reports = []
    files.add(source, "m", progress=reports.append)
    assert reports[-1][:4] == (sum(map(len, TREE.values())),) * 2 + (len(TREE),) * 2
    files.write("m2/other", b"")
    files.save("m/", tmp_path / "copy")
    assert tree_of(tmp_path / "copy") == TREE and os.access(tmp_path / "copy/w.bin", os.X_OK)
    for include, exclude, expected in (("*.json", None, ["config.json", "onnx/m.json"]),
                                       ("/*.json", None, ["config.json"]),
                                       (["*.json", "w.*"], "onnx/", ["config.json", "w.bin"]),
                                       ("**/onnx", None, ["onnx/m.json"]), ("empty/", None, [])):
        found = files.list("m", include=include, exclude=exclude)
        assert [file.path for file in found] == [f"m/{name}" for name in expected]
    before = space.version
    files.add(source, "m")
    assert space.version == before
    for name in ("empty", "w.bin"):
        (source / name).unlink()
    files.add(source, "m", delete=True, exclude="*.bin")
    assert "m/empty" not in files and "m/w.bin" in files
    with pytest.raises(IsADirectoryError, match="recursive"):
        files.delete("m")
    files.delete("m", recursive=True)
    assert list(space.table("t")) == ["m2/other"]


def test_many_files_take_several_commits_unless_in_a_transaction(space, tmp_path, monkeypatch):
    monkeypatch.setattr(ms._files, "_COMMIT_FILES_MAX", 30)
    tree = {f"{n % 3}/{n}": noise(200, n) for n in range(70)}
    space.files("a").add(make(tmp_path / "source", tree))
    with space.txn():
        for name in "bc":
            space.files(name).add(tmp_path / "source")
    for name, commits in (("a", 3), ("c", 1)):
        assert len({next(space.table(name).history(key)).version for key in tree}) == commits
        reports = []
        assert tree_of(space.files(name).checkout(progress=reports.append)) == tree
        assert str(reports[-1]).startswith("checking out: 14.0 kB of 14.0 kB, 70 of 70 files")


def test_mistakes_change_nothing(space, files, tmp_path):
    files.write("d/a", b"1")
    space.table("t")["number"] = 1
    space.table("rows", {"n": int})
    space.tag("v1")
    for name in ("empty", "loop", "pipe"):
        (tmp_path / name).mkdir()
    (tmp_path / "loop/up").symlink_to(".")
    os.mkfifo(tmp_path / "pipe/fifo")
    before = space.version
    for error, call in (
            (FileNotFoundError, lambda: files.open("typo")),
            (FileNotFoundError, lambda: files.checkout("d", include="*.json")),
            (FileNotFoundError, lambda: files.add(tmp_path / "empty", delete=True)),
            (FileNotFoundError, lambda: files.write("b", b"", base="typo")),
            (IsADirectoryError, lambda: files.open("d")),
            (IsADirectoryError, lambda: files.write("d", b"")),
            (IsADirectoryError, lambda: files.add(__file__, "d")),
            (NotADirectoryError, lambda: files.open("d/a/b", "wb")),
            (OSError, lambda: files.add(tmp_path / "loop")),
            (ms.Invalid, lambda: files.add(tmp_path / "pipe")),
            (ms.Invalid, lambda: files.add(tmp_path, exclude=["loop", "pipe/"])),  # Has the node.
            (ms.Invalid, lambda: files.write("../a", b"")),
            (ms.Invalid, lambda: files.write("b", space.node.space("far").contents.add(b""))),
            (ms.WrongType, lambda: files.read("number")),
            (ms.WrongType, lambda: space.files("rows")),
            (ms.ReadOnly, lambda: space.at("v1").files("t").open("a", "wb")),
            (TypeError, lambda: space.table("t").put("b", [files.info("d/a").content]))):
        with pytest.raises(error):
            call()
    with pytest.raises(ms.Limit, match="space.files"):
        space.table("t")["b"] = bytes(5 * MIB)
    with pytest.raises(InterruptedError), space.txn():
        files.write("b", noise(999))
        files.delete("d/a")
        assert list(files) == ["b"] and files.read("b") == noise(999)
        raise InterruptedError
    assert space.version == before


def test_references_are_ordinary_values(space, files, tmp_path):
    table, content = space.table("t"), space.contents.add(iter([noise(999), b"end"]))
    space.tag("before")
    with table.watch() as watch:
        table["a"] = content
        assert watch.next(20).value == content == pickle.loads(pickle.dumps(content))
    assert [table["a"]] == list(table.values()) == [content] and content.size == 1002
    assert next(table.history("a")).ops[0].value == next(space.diff("before")).after == content
    table.put("b", content, ttl=3600)
    space.maps("m")["k"] = {"weights": content}
    assert space.maps("m")["k"]["weights"] == table["b"] == content
    space.undo(files.delete("a"))
    space.contents.save(table["a"], tmp_path / "a")
    assert (tmp_path / "a").read_bytes() == files.read("b") == noise(999) + b"end"


def test_a_checkout_is_reused_repaired_and_removed(lazy):
    here, there = lazy
    here.alias("prod", "v1")
    there.wait(here.files("t").write("m/config.json", b"newer"))
    with ThreadPoolExecutor(3) as pool:
        path, = set(pool.map(lambda _: there.at("prod").files("t").checkout("m"), range(3)))
    large, small = Path(path, "w.bin"), Path(path, "config.json")
    assert tree_of(path) == TREE and large.stat().st_nlink == 1
    assert not (large.stat().st_mode | small.stat().st_mode) & 0o222
    assert [pin.name for pin in there.contents.pins()] == [os.path.basename(path)]
    for changed in (small, large):
        changed.chmod(0o644)
        changed.write_bytes(bytes(changed.stat().st_size))
        assert there.at("v1").files("t").checkout("m") == path and tree_of(path) == TREE
    there.contents.clean(cache=True, replaced=True)
    there.node.close()
    with ms.open(there.node.path, read_only=True) as node:
        assert node.space("lab").at("v1").files("t").checkout("m") == path
    with ms.open(there.node.path, network=False) as node:
        newer = node.space("lab").files("t").checkout("m")
        node.space("lab").contents.unpin(path)
    assert not os.path.exists(path) and tree_of(newer) == {**TREE, "config.json": b"newer"}


@pytest.mark.parametrize("name", ["plain", "tiny", "large"])
def test_erasure_removes_checkouts(space, files, name):
    space.table("t")["m/plain"] = "text"
    files.write("m/tiny", b"1")
    files.write("m/large", noise(2 * MIB))
    path = files.checkout("m")
    space.erase("t", f"m/{name}")
    assert not os.path.exists(path) and len(tree_of(files.checkout("m"))) == 2


def test_stored_names_cannot_leave_the_target(space, tmp_path):
    source = make(tmp_path / "t", {"d/a": b"1"})
    (source / "d/link").symlink_to("../d/a")
    space.add_folder(source).sync()
    space.table("dots")["../out"] = b""
    space.table("both").update({"a": b"", "a/b": b""})
    assert tree_of(space.files("t").checkout()) == {"d/a": b"1", "d/link": b"1"}
    for name, path in (("dots", ""), ("both", "")):
        with pytest.raises(ms.Invalid):
            space.files(name).save(path, tmp_path / "target/inner")
    assert not (tmp_path / "target").exists()


def test_save_enters_no_link_and_no_state_of_a_folder(space, tmp_path):
    space.table("t").update({"d/a": b"1", ".meshsync/id": b"2"})
    files, target = space.files("t"), make(tmp_path / "target", {".meshsync/id": b"own"})
    (tmp_path / "outside").mkdir()
    (target / "d").symlink_to("../outside")
    for excluded, message in (("d", "reserved"), (".meshsync", "target/d is a symbolic link")):
        with pytest.raises(ms.Invalid, match=message):
            files.save("", target, exclude=excluded)
    assert (target / ".meshsync/id").read_bytes() == b"own" and not os.listdir(tmp_path / "outside")
    files.save("", tmp_path / "new")
    assert (tmp_path / "new/.meshsync/id").read_bytes() == b"2"


def test_files_are_fetched_only_when_asked_for(lazy):
    here, there = lazy
    files, store = there.files("t"), there.contents
    content = files.info("m/w.bin").content
    assert store.info(content, holders=True) == (0, False, {here.node.id: "retained"})
    with files.open("m/w.bin") as file:
        file.seek(MIB)
        assert file.read(10) == TREE["w.bin"][MIB:][:10]
    assert 0 < store.info(content).local_bytes < MIB / 2
    files.prefetch("m")
    eventually(lambda: store.info(content).complete)
    here.files("t").write("tuned", TREE["w.bin"] + b"more", base="m/w.bin")
    there.wait(here.files("t").write("m/w.bin", noise(999)))
    assert files.ready("m/w.bin") == content
    before = store.status().received_bytes
    files.fetch("tuned")
    assert store.status().received_bytes - before < MIB / 4
    store.want("none", "t", match="m/*")
    store.want("all")
    assert store.rules() == [ms.Rule("none", "t", "m/*"), ms.Rule("all")]
    with pytest.raises(ms.Refused, match="rule"):
        files.read("m/w.bin")
    with pytest.raises(ms.Refused, match="rule"):
        files.prefetch("m")
    files.pin("trip", "m/w.bin")
    store.wait()
    assert store.pins() == [("trip", 1, 999)] and files.ready("m/w.bin").size == 999
    assert [peer.device for peer in store.peers()] == [here.node.id]
    assert store.verify().files >= 3 and store.verify().damaged == 0


def test_a_wait_says_why_and_can_be_ended(lazy, run, capsys):
    here, there = lazy
    here.node.close()
    eventually(lambda: not there.contents.peers())
    files = there.files("t")
    with pytest.raises(ms.Timeout, match="no peer"):
        files.checkout(timeout=0.5, progress=True)
    assert "no peer" in capsys.readouterr().err and there.contents.pins() == []
    with pytest.raises(ZeroDivisionError):
        files.read("m/w.bin", progress=lambda now: 1 / 0)
    assert "interrupted" in run("""
        import signal, sys, meshsync as ms
        signal.signal(signal.SIGINT, signal.default_int_handler)  # A shell's jobs ignore it.
        file = ms.open(sys.argv[1], client=True).space("lab").files("t").open("m/w.bin")
        try:
            print(flush=True)
            file.read()
        except KeyboardInterrupt:
            print("interrupted")
        """, there.node.path, interrupt=True)
    threading.Timer(0.3, there.node.close).start()
    with pytest.raises(ms.Closed):
        files.fetch(timeout=math.inf)


def test_a_client_process_fetches_and_writes(lazy, run):
    here, there = lazy
    path = run("""
        import pickle, sys, meshsync as ms
        path = pickle.loads(bytes.fromhex(sys.argv[2])).checkout("m")
        files = ms.open(sys.argv[1], client=True).space("lab").files("back")
        files.add(path)
        with files.open("big", "wb") as file:
            file.write(b"12" * (5 << 20))
        print(path, end="")
        """, there.node.path, pickle.dumps(there.at("v1").files("t")).hex())
    here.contents.wait(there.version)
    assert tree_of(path) == TREE
    assert tree_of(here.files("back").checkout()) == {**TREE, "big": b"12" * (5 * MIB)}


def test_a_folder_waits_for_peers_only_once_its_files_are_committed(pair, tmp_path):
    here, there = pair
    (tmp_path / "logs").mkdir()
    with open(tmp_path / "logs" / "log", "wb", buffering=0) as log:
        log.write(b"x" * 500)
        folder = here.add_folder(tmp_path / "logs")
        with pytest.raises(ms.WrongState, match="'log' is not synced"):
            folder.sync(peers=1)
    folder.sync(peers=1)
    here.node.close()
    assert there.files("logs").read("log") == b"x" * 500


def test_a_device_hands_its_files_over(pair):
    here, there = pair
    there.contents.want("none", until=1)
    there.files("t").write("a", TREE["w.bin"])
    there.contents.wait(peers=1)
    eventually(lambda: there.contents.info(there.table("t")["a"]).local_bytes == 0)
    there.node.close()
    assert here.files("t").read("a") == TREE["w.bin"]


def test_a_small_cache_on_another_disk(tmp_path):
    tree = {"huge": noise(12 * MIB), **{str(n): noise(400_000, n) for n in range(30)}}
    with (ms.open(tmp_path / "a", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "b", content_path=tmp_path / "disk", content_bytes_max="6MiB") as two):
        assert ms.open(two.path, content_path=f"{tmp_path}/disk/") is two
        with pytest.raises(ms.WrongState, match="content_path"):
            ms.open(two.path, content_path=tmp_path)
        there = two.join(one.space("lab").invite())
        there.contents.want("ask")
        there.wait(one.space("lab").files("t").add(make(tmp_path / "source", tree)))
        with pytest.raises(ms.DiskFull, match="content_bytes_max") as caught:
            there.files("t").checkout()
        assert "24,582,912 bytes, and the limit is 6,291,456" in caught.value.__notes__[0]
        assert there.files("t").read("huge") == tree["huge"]
        there.files("t").save("", tmp_path / "copy")
        assert tree_of(tmp_path / "copy") == tree and os.listdir(tmp_path / "disk")
        assert there.contents.status().stored_bytes <= 6 * MIB


@pytest.mark.parametrize("mode, wrap", [("wb", io.TextIOWrapper), ("w", contextlib.closing)])
def test_a_wrapper_does_not_commit_half_a_file(files, mode, wrap):
    files.write("a", "old")
    with pytest.raises(InterruptedError), files.open("a", mode) as file, wrap(file) as text:
        text.write("half")
        raise InterruptedError
    assert files.read("a") == b"old"
    with files.open("a", mode) as file, contextlib.suppress(InterruptedError), wrap(file) as text:
        text.write("handled")
        raise InterruptedError
    assert files.read("a") == b"handled"


@pytest.mark.parametrize("wrap, data", [
    (io.TextIOWrapper, "new"), (codecs.getwriter("utf-8"), "new"), (io.BufferedWriter, b"new"),
    (contextlib.closing, b"new"), (lambda file: io.TextIOWrapper(io.BufferedWriter(file)), "new")])
def test_a_wrapper_that_owns_the_file_commits_only_on_success(files, wrap, data, monkeypatch):
    # Of two abandoned wrappers, the inner one is closed twice, and Python reports the second time.
    reports = []
    monkeypatch.setattr("sys.unraisablehook", lambda one: reports.append(str(one.exc_value)))
    with pytest.raises(InterruptedError), wrap(files.open("a", "wb")) as file:
        file.write(data)
        raise InterruptedError
    file.close()
    with pytest.warns(RuntimeWarning, match="never closed"):
        wrap(files.open("a", "wb")).__enter__().write(data)
    assert "a" not in files and reports in ([], ["flush of closed file"])
    early = wrap(files.open("b", "wb")).__enter__()
    try:
        raise InterruptedError
    except InterruptedError:
        with wrap(files.open("a", "wb")) as file:
            file.write(data)
        early.write(data)
        early.close()
    assert files.read("a") == files.read("b") == b"new"


@pytest.mark.parametrize("directory", ["", "m/", "n/" * 300], ids=["root", "short", "shortened"])
def test_erasure_spares_the_checkouts_of_other_tables(space, directory):
    both = [space.files(f"the models of team {team}") for team in "ab"]
    for files in both:
        files.write(f"{directory}config.json", files.name.encode())
    kept, erased = (files.checkout(directory) for files in both)
    space.erase(both[1].name, f"{directory}config.json")
    assert os.listdir(kept) == ["config.json"] and not os.path.exists(erased)


def test_a_misspelled_table_is_reported(space):
    space.files("models").write("a", b"1")
    for name in "typo", "modles", "modles":
        files = space.files(name)
        for call in len, iter, type(files).list:
            with pytest.warns(ms.ArgumentWarning, match="did you mean table 'models'"):
                call(files)
        for call in files.read, files.checkout:
            with pytest.raises(FileNotFoundError, match="did you mean table 'models'"):
                call("a")
    files.write("b", b"2")
    assert list(files) == ["b"] and files.list("absent") == []


def test_an_include_pattern_that_matches_nothing_is_reported(files, tmp_path):
    source = make(tmp_path / "source", {"a.json": b"{}", "w.bin": b"1"})
    for call, *args in (files.add, source), (files.checkout,), (files.save, "", tmp_path / "out"):
        with pytest.warns(ms.ArgumentWarning, match="'[*].bim' in include"):
            call(*args, include=["*.json", "*.bim"])
        call(*args, include=["*.json", "a.*"], exclude="absent")


@pytest.mark.parametrize("directory", ["user", "é" * 110 + "/" + "n" * 218, "n/" * 300 + "n"],
                         ids=["short", "longest prefix", "shortened"])
def test_erasure_spares_the_checkouts_of_other_directories(space, files, directory):
    for name in ("model", directory):
        files.write(f"{name}/config.json", name.encode())
    kept, erased = files.checkout("model"), files.checkout(directory)
    with pytest.raises(ms.Invalid, match="directory"):
        space.erase("t", "model")
    files.delete(f"{directory}/config.json")
    assert space.erase("t", f"{directory}/config.json").values == 1
    assert os.listdir(kept) == ["config.json"] and not os.path.exists(erased)
    space.contents.unpin(Path(kept))
    space.contents.unpin(*space.contents.pins())


def test_a_forked_process_uses_inherited_files(lazy, run):
    here, there = lazy
    there.wait(here.files("t").write("m/onnx/m.json", noise(999)))
    assert run("""
        import os, sys, warnings, meshsync as ms
        warnings.simplefilter("ignore", DeprecationWarning)
        space = ms.open(sys.argv[1], client=True).space("lab")
        both = space.at("v1").files("t"), space.files("t")
        if os.fork() == 0:
            print(*(len(files.read("m/onnx/m.json")) for files in both), flush=True)
            os._exit(0)
        os.wait()
        """, there.node.path).split() == ["5000", "999"]


def test_writing_keeps_the_permissions(files, tmp_path):
    (make(tmp_path, {"run": b"1"}) / "run").chmod(0o700)
    files.add(tmp_path / "run")
    files.write("run", noise(999))
    with files.open("run", "ab") as file:
        file.write(b"2")
    assert files.info("run").content.mode == 0o700
    with pytest.raises(TypeError, match="add"):
        files.write("run", tmp_path / "run")


def test_a_repeated_or_oversized_add_takes_no_room(tmp_path):
    large = make(tmp_path / "large", {name: noise(MIB, name) for name in "abcde"})
    equal = make(tmp_path / "equal", dict.fromkeys("abcde", noise(MIB)))
    with ms.open(tmp_path / "n", network=False, content_bytes_max="4MiB") as node:
        files, store = node.space("lab").files("t"), node.space("lab").contents
        with pytest.raises(ms.DiskFull, match="content_bytes_max"):
            files.add(large)
        assert store.status().files == 0
        files.add(equal)
        files.add(make(equal, {"e": noise(MIB)[:-3] + b"end"}))
        assert files.read("e").endswith(b"end")
        files.delete("", recursive=True)
        assert store.clean(replaced=True).files == 2


def test_pins_leave_a_small_cache(tmp_path):
    with (ms.open(tmp_path / "a", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "b", content_bytes_max="8MiB") as two):
        there = two.join(one.space("lab").invite())
        there.contents.want("ask")
        tree = {"pinned": noise(7 * MIB), "read": noise(3 * MIB, 1),
                **{f"d/{name}": noise(3 * MIB, name) for name in "abc"}}
        there.wait(one.space("lab").files("t").add(make(tmp_path / "source", tree)))
        with pytest.raises(ms.Error, match="do not fit in the cache"):
            there.files("t").fetch("d")
        there.files("t").checkout("pinned")
        assert there.files("t").read("read") == tree["read"]


def test_a_client_manages_folders(space, tmp_path, run):
    many = {f"many/{number:0200}": b"" for number in range(700)}  # Three pages of a list.
    make(tmp_path / "data", {"w.bin": TREE["w.bin"], "a.o": b"", **many})
    run("""
        import os, sys, meshsync as ms, pytest
        space = ms.open(sys.argv[1], client=True).space("lab")
        os.chdir(sys.argv[2])
        assert space.folders() == {}
        folder, reports = space.add_folder("data", ignore="*.o"), []
        status = folder.sync()
        assert status.files == len(space.files("data")) == 701 and not status.receive_only
        assert status.work_done_bytes == status.work_total_bytes >= 2 << 20
        assert folder.release("w.bin", progress=reports.append) == 1
        assert reports[-1].done_bytes >= 2 << 20 and folder.release() == 700
        assert [one.path for one in folder.list(["held", "absent"])] == list(space.files("data"))
        assert folder.get("w.*") == 1 and folder.sync().files == 1
        assert folder.approve() == folder.restore() == 0
        with pytest.raises(ms.Error, match="overlaps"):
            space.add_folder("data/inner")
        with pytest.raises(ms.Invalid, match="owner sees another directory"):
            os.chdir("data")
            ms._core.folder_add(space, "x", b"/proc/self/task/%d/cwd" % os.getpid(), b"", *[0] * 4)
        ms._core.folder_add(space, "other", b"../new/other", b"", False, False, True, False)
        other = space.folders()["other"]
        assert other.status().receive_only and os.path.samefile(other.directory, "../new/other")
        other.remove()
        with pytest.raises(ms.NotFound, match="no folder"):
            other.sync()
        """, space.node.path, tmp_path)
    assert list(space.folders()) == ["data"]
    assert (tmp_path / "data/w.bin").read_bytes() == TREE["w.bin"]


def test_a_known_folder_keeps_its_options(pair, tmp_path):
    here, data = pair[0], make(tmp_path / "data", {"a.c": b"", "a.o": b""})
    here.add_folder(data, ignore="*.o")
    here.add_folder(data, receive_only=True)
    assert here.add_folder(data, all_modes=True).sync().receive_only
    assert here.add_folder(data, receive_only=False).sync().files == 1
    assert here.add_folder(data, reset=True).sync().files == 2


def test_a_folder_awaits_no_copies_of_ignored_files(pair, tmp_path):
    here, there = pair
    there.contents.want("none")
    folder = here.add_folder(make(tmp_path / "data", {"a.o": bytes(1000)}))
    assert folder.sync().files == 1
    here.add_folder(folder.directory, ignore="*.o").sync(peers=1)


def test_synced_folders(pair, tmp_path):
    here, there = pair
    near = here.add_folder(make(tmp_path / "data", {**TREE, "a.o": b""}), ignore="*.o")
    near.sync()
    there.wait(here.version)
    far, reports = there.add_folder(tmp_path / "far", "data"), []
    assert far.sync(progress=reports.append).files == reports[-1].done_files == len(TREE)
    assert tree_of(far.directory) == TREE and set(there.files("data")) == set(TREE)
    assert far.release("*.bin") == 1 and [one.path for one in far.list("absent")] == ["w.bin"]
    assert far.get() == 1
    there.wait(here.files("data").write("/".join(["p" * 250] * 2), b"long"))
    assert far.sync().state == "idle" and far.list() == []
    assert tree_of(far.directory) == {**TREE, "/".join(["p" * 250] * 2): b"long"}
    there.folders()["data"].remove()
    assert there.folders() == {}


def test_rules_select_the_same_files_as_include(pair):
    here, there = pair
    there.contents.want("ask")
    paths = ["a.json", "b/c.json", "b/d/e", "bb/e", "x/b", "y/b/f"]
    for number, (pattern, expected) in enumerate({
            "*.json": [0, 1], "/*.json": [0], "b": [1, 2, 4, 5], "b/": [1, 2, 5], "/b/": [1, 2],
            "./b": [1, 2], "b/*": [1, 2], "b/**": [1, 2], "b/d": [2], "d/e": []}.items()):
        files = here.files(f"t{number}")
        with here.txn():
            for path in paths:
                files.write(path, noise(200, pattern + path))
        there.contents.want("all", files.name, match=pattern)
        there.contents.wait(here.version)
        fetched = [one.path for one in files.list() if there.contents.info(one.content).complete]
        assert fetched == [paths[at] for at in expected], pattern
        assert fetched == [one.path for one in files.list(include=pattern)], pattern


def test_mistyped_rules_and_paths_are_reported(space):
    files = space.files("images")
    files.write("a/b.png", b"")
    with pytest.warns(ms.ArgumentWarning, match="did you mean 'images'"):
        space.contents.want("ask", "image")
    space.contents.want("ask", "later")
    with pytest.warns(ms.ArgumentWarning, match="include="):
        assert files.list("a/*.png") == []
    with pytest.raises(ms.FileNotFound, match="include="):
        files.checkout("a/*.png")
    with pytest.raises(ms.FileNotFound, match="a/c"):
        files.ready("a/c")


def test_readers_and_revoked_devices_learn_why_they_fail(lazy, tmp_path):
    here, there = lazy
    files = there.files("t")
    here.grant(there.node.id, "reader")
    there.wait(here.version)
    with pytest.raises(ms.Refused, match="administrator"):
        files.open("new", "wb")
    with pytest.raises(ms.Refused, match="administrator"):
        files.add(make(tmp_path / "source", TREE))
    assert there.contents.status().stored_bytes == 0
    here.revoke(there.node.id)
    eventually(lambda: not there.explain(there.node.id, "read"))

    def is_explained():
        with pytest.raises(ms.Timeout) as caught:
            files.read("m/w.bin", timeout=0.1)
        return "revoked" in str(caught.value)
    eventually(is_explained)
