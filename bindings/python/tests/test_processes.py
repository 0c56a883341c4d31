# SPDX-License-Identifier: Apache-2.0
"""Several processes write to one folder: one owns it, and the others are its clients."""

import json
import os
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

import meshsync as ms

MESHNODE = shutil.which("meshnode")
needs_meshnode = pytest.mark.skipif(MESHNODE is None, reason="meshnode is not on the PATH")
OWNER = """
import sys, meshsync as ms
node = ms.open(sys.argv[1], listen="127.0.0.1:0")
node.space("lab").table("t")
print("ready", flush=True)
sys.stdin.read()
"""
INCREMENT = """
def increment(space):
    table = space.table("t")
    while True:
        try:
            if "n" not in table:
                table.put("n", 0, if_absent=True)
            seen = table.entry("n")
            table.put("n", seen.value + 1, if_seen=seen)
            return seen.value + 1
        except ms.Conflict:
            pass
"""


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def end(process):
    process.kill()
    process.communicate()


@pytest.fixture
def start():
    with ExitStack() as stack:
        def start(*argv, ready=True):
            process = subprocess.Popen([str(word) for word in argv], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, text=True)
            stack.callback(lambda: process.stdout.closed or end(process))
            while ready and not (line := process.stdout.readline()).startswith("ready"):
                assert line
            return process
        yield start


@pytest.fixture
def folder(tmp_path):
    (tmp_path / ("long" * 30)).mkdir()  # Longer than a socket address.
    return tmp_path / ("long" * 30) / "node"


def cli(folder, *words):
    return subprocess.run([MESHNODE, "-d", folder, *words], capture_output=True, text=True,
                          timeout=120)


@needs_meshnode
def test_a_script_works_beside_meshnode_run(start, folder, tmp_path):
    owner = start(MESHNODE, "-d", folder, "run", "--listen", "127.0.0.1:0")
    assert stat.S_IMODE((folder / "commit.address").stat().st_mode) == 0o600
    with pytest.raises(ms.Locked, match='client=True or client="auto"'):
        ms.open(folder)
    with ms.open(folder, client=True) as node, ms.open(tmp_path / "b") as other:
        assert node.client and node.owner()["pid"] == owner.pid
        space = node.space("new")
        table = space.table("t", {"x": "i8"})
        watch = space.watch()
        table["a"] = {"x": 1}
        assert table["a"] == {"x": 1}
        until(lambda: watch.next(60).key == "a")
        space.tag("first")
        table["a"] = {"x": 2}
        assert space.at("first")["t"]["a"] == {"x": 1}
        space.undo(to="first")
        assert table["a"] == {"x": 1}

        copy = other.join(space.invite(), wait=60)
        with space.txn(peers=1):
            table["b"] = {"x": 3}
        copy.wait(space.version, timeout=60)
        assert copy.table("t")["b"] == {"x": 3}
        assert [peer["id"] for peer in node.peers()] == [other.id]
        assert [peer["id"] for peer in space.peers()] == [other.id]
        space.catch_up(60)

        other.listen("127.0.0.1:0")
        other.space("theirs").table("t")["k"] = 4
        assert node.join(other.space("theirs").invite(), wait=60).table("t")["k"] == 4
        node.space("theirs").leave(erase=True, force=True)
        assert cli(folder, "space", "create", "later").returncode == 0
        assert node.spaces() == ["new", "later"]

        node.backup(tmp_path / "backup")
        ms.restore(tmp_path / "backup", tmp_path / "restored")
        with ms.open(tmp_path / "restored", network=False) as restored:
            assert restored.id == node.id and restored.space("new").table("t")["b"] == {"x": 3}
        with pytest.raises(ms.ReadOnly, match=rf"process {owner.pid} \(meshnode\)"):
            node.listen("127.0.0.1:0")


def test_a_client_compacts_through_the_owner(folder):
    with ms.open(folder, network=False), ms.open(folder, client=True) as node:
        space = node.space("lab")
        table = space.table("t")
        table["k"] = "tagged"
        space.tag("v1")
        versions = [table.put("k", number) for number in range(10)]
        assert node.client and space.compact(keep=3600).changes == 0
        assert space.at(versions[3])["t"]["k"] == 3
        assert space.compact().changes >= 9
        assert table["k"] == 9 and space.at("v1")["t"]["k"] == "tagged"
        with pytest.raises(ms.Forgotten):
            space.at(versions[3])["t"]["k"]
        with pytest.raises(ms.Error, match="keep all history"):
            node.create_administered("strict")[0].compact()


@needs_meshnode
def test_sync_without_a_peer_does_not_blame_a_space_that_was_left(folder):
    with ms.open(folder, metered="notes") as node:
        node.space("old").leave()
        node.space("lab")
        assert "no peer to sync with" in cli(folder, "sync", "--timeout", "100ms").stderr


@needs_meshnode
def test_commands_work_beside_a_python_node(folder, tmp_path):
    with ms.open(folder, listen="127.0.0.1:0") as node, ms.open(tmp_path / "b") as other:
        table = node.space("lab").table("t")
        other.join(cli(folder, "space", "invite", "lab").stdout.strip(), wait=60)
        assert cli(folder, "put", "lab", "t", "k", "v", "--ack", "1").returncode == 0
        assert table["k"] in ("v", b"v")
        status = json.loads(cli(folder, "status", "--json").stdout)
        assert status["running"] and status["pid"] == os.getpid()
        assert json.loads(cli(folder, "peers", "--json").stdout)["id"] == other.id
        assert cli(folder, "backup", tmp_path / "backup").returncode == 0
        assert cli(folder, "space", "compact", "lab").returncode == 0
        done = cli(folder, "run")
        assert done.returncode != 0 and f"process {os.getpid()} (" in done.stderr
    for options, why in (({"network": False}, "network off"), ({"share": False}, "not answer")):
        with ms.open(folder, **options):
            for said in (cli(folder, "status").stdout, cli(folder, "peers").stderr):
                assert f"process {os.getpid()} (" in said and why in said


def test_four_processes_lose_no_increment(start, folder):
    script = "import sys, meshsync as ms" + INCREMENT + """
space = ms.open(sys.argv[1], client="auto").space("lab")
print(*(increment(space) for _ in range(50)), flush=True)
sys.stdin.read()
"""
    workers = [start(sys.executable, "-c", script, folder, ready=False) for _ in range(4)]
    numbers = [int(word) for worker in workers for word in worker.stdout.readline().split()]
    assert sorted(numbers) == list(range(1, 201))


def test_a_client_outlives_its_owner(start, folder):
    owner = start(sys.executable, "-c", OWNER, folder)
    with ms.open(folder, client=True, busy_wait_ms=0) as node:
        table = node.space("lab").table("t")
        table["a"] = 1
        end(owner)
        assert table["a"] == 1 and node.owner() is None
        with pytest.raises(ms.Refused, match="no process owns"):
            table["b"] = 2
        with pytest.raises(ms.Refused):
            node.peers()
        start(sys.executable, "-c", OWNER, folder)  # It replaces the stale socket.
        table["c"] = 3
        assert dict(table) == {"a": 1, "c": 3}


def test_a_commit_is_neither_lost_nor_repeated_when_processes_are_killed(start, folder):
    script = """
import sys, meshsync as ms
counters = ms.open(sys.argv[1], client=True).space("lab").counters("c")
counters.add("other", 1)
print("ready", flush=True)
while True:
    counters.add("other", 1)
"""
    owner = start(sys.executable, "-c", OWNER, folder)
    with ms.open(folder, client=True, busy_wait_ms=0) as node, ThreadPoolExecutor(1) as pool:
        counters = node.space("lab").counters("c")
        for number in (signal.SIGSTOP, signal.SIGKILL):
            start(sys.executable, "-c", script, folder).send_signal(number)

        def count():
            done = 0
            while True:
                try:
                    counters.add("n", 1)
                except ms.Error as error:
                    return done, error.name
                done += 1
        counting = pool.submit(count)
        until(lambda: counters["n"] >= 20)
        end(owner)
        done, name = counting.result(120)
        start(sys.executable, "-c", OWNER, folder)
        unknown = {"MESHSYNC_E_IO": 1, "MESHSYNC_E_UNREACHABLE": 0}[name]
        assert done <= counters["n"] <= done + unknown


def test_an_auto_client_takes_over(start, folder):
    owner = start(sys.executable, "-c", OWNER, folder)
    with ms.open(folder, client="auto", listen="127.0.0.1:0", busy_wait_ms="2min") as node:
        table = node.space("lab").table("t")
        assert node.client and node.addresses == []
        end(owner)
        table["a"] = 1
        until(lambda: not node.client)
        assert node.owner()["pid"] == os.getpid() and len(node.addresses) == 1
        assert ms.open(folder) is node
    with ms.open(folder) as node:
        assert node.space("lab").table("t")["a"] == 1


def test_a_replaced_store_is_refused(start, folder):
    owner = start(sys.executable, "-c", OWNER, folder)
    with ms.open(folder, client=True) as node:
        table = node.space("lab").table("t")
        end(owner)
        shutil.copy(folder / "data.mdb", folder / "copy")
        os.replace(folder / "copy", folder / "data.mdb")
        start(sys.executable, "-c", OWNER, folder)
        with pytest.raises(ms.WrongState, match="replaced"):
            table["a"] = 1


def test_a_forked_child_keeps_neither_socket_nor_lock(start, folder):
    owner = start(sys.executable, "-c", OWNER.replace("print(", "import os\nos.fork() or print("),
                  folder)
    with ms.open(folder, client=True, busy_wait_ms=0) as node:
        table = node.space("lab").table("t")
        owner.kill()
        owner.wait()
        with pytest.raises(ms.Refused, match="no process owns"):
            table["a"] = 1
    ms.open(folder).close()


def test_settings_are_applied_or_refused(folder):
    with ms.open(folder, share=False) as owner:
        with pytest.raises(ms.Refused, match=f"process {os.getpid()} .* does not share"):
            ms.open(folder, client=True, busy_wait_ms=0)
        assert ms.open(folder, share=True) is owner is ms.open(folder, client="auto")
        for options in ({"share": False}, {"network": False}, {"client": True, "network": False},
                        {"client": "auto", "network": False}, {"store_bytes_max": "1GiB"}):
            with pytest.raises(ms.WrongState, match="cannot be applied"):
                ms.open(folder, **options)
        for options in ({"client": "yes"}, {"client": True, "read_only": True},
                        {"client": True, "mode": 1}, {"client": "auto", "share": False}):
            with pytest.raises(ValueError):
                ms.open(folder, **options)
        with pytest.raises(ms.ReadOnly, match="listen"):
            ms.open(folder, client=True, listen="127.0.0.1:0")
        with pytest.warns(UserWarning, match="history_ms has no effect"):
            client = ms.open(folder, client=True, history_ms=86_400_000)
        with client:
            assert ms.open(folder, mode=2) is client is not owner
            for options in ({"network": False}, {"busy_wait_ms": 1}):
                with pytest.raises(ms.WrongState, match="cannot be applied"):
                    ms.open(folder, client=True, **options)
    assert not (folder / "commit.address").exists()


def test_paths_expand_the_home_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    with ms.open("~/a", network=False) as node:
        node.backup("~/backup")
    ms.restore("~/backup", "~/b")
    ms.shrink("~/b")
    assert {"a", "b", "backup"} <= set(os.listdir(tmp_path))


def test_the_examples_of_the_guide(start, tmp_path):
    guide = Path(__file__).parents[3] / "docs" / "guides" / "embedding.md"
    script, web = re.findall(r"```python\n(.*?)```", guide.read_text(), re.DOTALL)
    start(sys.executable, "-c", OWNER, tmp_path / "lab")
    calls = 'print(app({"PATH_INFO": "/"}, lambda *_: None))'
    printed = subprocess.check_output([sys.executable, "-c", script + web + calls], text=True,
                                      env={**os.environ, "HOME": str(tmp_path)}, timeout=120)
    assert printed == "calibrated\n[b'1']\n"


def test_a_client_gets_the_events_of_the_node(folder, tmp_path):
    with ms.open(folder, listen="127.0.0.1:0") as owner, ms.open(folder, client=True) as node:
        ticket = owner.space("lab").invite()
        watch = node.space("lab").watch(node_events=True)

        def hears_of_a_peer():  # The subscription begins shortly after the watch.
            with ms.open(tmp_path / "b") as other:
                other.join(ticket, wait=60)
            return any(event.kind == "peer_up" for event in iter(lambda: watch.next(0.1), None))
        until(hears_of_a_peer)


def test_a_client_follows_a_store_that_outgrows_its_map(folder):
    with ms.open(folder) as owner, ms.open(folder, client=True, store_map_bytes="4MiB") as node:
        owner.space("lab").table("t")
        table = node.space("lab").table("t")
        for number in range(20):
            table[str(number)] = bytes([number]) * 500_000
        assert all(table[str(number)] == bytes([number]) * 500_000 for number in range(20))


def test_guards_erasure_and_recovery_keys_work_in_a_client(folder):
    with ms.open(folder), ms.open(folder, client=True) as node:
        space, key = node.create_administered("lab", strict=False)
        assert str(key)
        table = space.table("t")
        with space.txn(why="first"):
            table.update({str(number): number for number in range(200)})
        assert next(iter(table.history("1"))).why == "first"
        space.set_policy("t", guard_keys=10)
        with pytest.raises(ms.Refused, match="guard"), space.txn():
            for number in range(200):
                del table[str(number)]
        space.erase("t", "1", why="asked")
        assert len(table) == 199


APPLICATION = "import os, meshsync as ms" + INCREMENT + """
def lab():
    return ms.open("node", client="auto", busy_wait_ms="2min").space("lab")

kept = {os.getpid(): lab()}

def app(environ, respond):
    space = kept.setdefault(os.getpid(), lab())
    respond("200 OK", [])
    return [b"%d" % increment(space)]
"""


@pytest.mark.optional
@pytest.mark.parametrize("flags", [[], ["--preload"]], ids=["plain", "preload"])
def test_gunicorn_with_four_recycled_workers(tmp_path, flags):
    pytest.importorskip("gunicorn")
    (tmp_path / "web.py").write_text(APPLICATION)
    client = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/"
        path = os.pathsep.join(os.path.abspath(entry) for entry in sys.path)
        server = subprocess.Popen(
            [sys.executable, "-m", "gunicorn", "--workers", "4", "--max-requests", "10",
             "--timeout", "120", "--bind", f"fd://{listener.fileno()}", *flags, "web:app"],
            cwd=tmp_path, pass_fds=[listener.fileno()],
            env={**os.environ, "PYTHONPATH": path, "HOME": str(tmp_path)})

        def get(_):
            with client.open(url, timeout=120) as response:
                return int(response.read())
        try:
            with ThreadPoolExecutor(4) as pool:
                assert sorted(pool.map(get, range(60))) == list(range(1, 61))
        finally:
            server.terminate()
            server.wait(120)
