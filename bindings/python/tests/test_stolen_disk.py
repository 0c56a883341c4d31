# SPDX-License-Identifier: Apache-2.0
"""What someone with the disk or a backup of an encrypted node finds, and what stays hidden.

The same work on an unencrypted node is the control, on which every marker must be found.
"""

import contextlib
import gzip
import http.client
import io
import json
import os
import random
import runpy
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

import meshsync as ms
from meshsync._temporary import temporary_file

ROOT = Path(__file__).parents[3]
search = runpy.run_path(str(ROOT / "tests/e2e/marker_search.py"))["search"]
read_keys = runpy.run_path(str(ROOT / "tests/e2e/key_file.py"))["read"]
MIB = 1 << 20
STORED = ("space table key value old column cell tag path tiny packed large received partial pin "
          "rule folder synced client imported token upload source event mailbox").split()
SPACE, TABLE = "mark_space_7q", "mark_table_7q"


def mark(name):
    return f"mark_{name}_7q"


def data(name, size):
    """Bytes with a marker, which no backup compresses."""
    noise = random.Random(name).randbytes(size)
    return noise[:20] + mark(name).encode() + noise[20:]


FILES = {mark("path"): data("tiny", 30), "packed": data("packed", 5000),
         "large": data("large", MIB)}


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


class Disk:
    """A directory with a node, its temporary files and its backups. All else is beside it."""

    def __init__(self, root, encrypted):
        self.root, self.path, self.node = root, root / "disk", root / "disk/node"
        self.encrypted, self.secret = encrypted, root / "secret"
        self.secret.write_text(os.urandom(32).hex())
        self.path.mkdir()
        self.open(**({"encrypt": True, "cost": "minimal"} if encrypted else {})).close()

    def unlock(self):
        return {"secret_file": self.secret} if self.encrypted else {}

    def open(self, **options):
        return ms.open(self.node, **self.unlock(), **options)

    def command(self, *args):
        return ["meshnode", "-d", self.node, *args,
                *(["--secret-file", self.secret] if self.encrypted else [])]

    def run(self, *args, stdin=None):
        done = subprocess.run(self.command(*args), input=stdin, capture_output=True, timeout=120,
                              check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def convert(self):
        self.encrypted = True
        self.run("encrypt", "--cost", "minimal")

    def expect(self, markers, path=None, pids=()):
        found = search(markers, [path or self.path], pids)
        assert found == {} if self.encrypted else set(found) == set(markers)


@pytest.fixture(params=[False, True], ids=["control", "encrypted"])
def disk(request, tmp_path, monkeypatch):
    made = Disk(tmp_path, request.param)
    for name in ("TMPDIR", "HOME", "XDG_CACHE_HOME"):
        monkeypatch.setenv(name, str(made.path))
    monkeypatch.setattr(tempfile, "tempdir", None)
    return made


def use_the_library(disk):
    """Return the markers that the nodes have chosen."""
    synced = disk.root / mark("folder")
    synced.mkdir()
    (synced / mark("synced")).write_bytes(bytes(500))
    with (ms.open(disk.root / "peer", listen="127.0.0.1:0") as peer,
          disk.open(listen="127.0.0.1:0") as node):
        far = peer.space(SPACE)
        for value in ("old", "value"):
            far.table(TABLE)[mark("key")] = mark(value)
        space = node.join(far.invite(), wait=120)
        relayed = peer.space("relayed")
        relayed.add_relay(node.create_mailbox(mark("mailbox")))
        relayed.wait_relay(120)
        space.contents.want("ask", "far")
        space.contents.want("none", match=mark("rule"))
        for name, size in (("received", 5000), ("partial", 3 * MIB)):
            far.files("far").write(name, data(name, size))
        until(lambda: "far" in space.tables() and len(space.files("far").list()) == 2)
        space.files("far").pin(mark("pin"), "received")
        space.files("far").fetch("received")
        with space.files("far").open("partial") as file:
            assert file.read(100) == data("partial", 3 * MIB)[:100]
        space.table("rows", {mark("column"): "str"})["k"] = {mark("column"): mark("cell")}
        files = space.files("files")
        for name, content in FILES.items():
            files.write(name, content)
        space.add_folder(synced, "synced").sync()
        space.table("imported")
        space.tag(mark("tag"))
        outside = disk.root / "outside" if disk.encrypted else None
        assert Path(files.checkout(folder=outside), "large").read_bytes() == FILES["large"]
        with space.snapshot() as snapshot:
            assert len(snapshot.freeze("rows", outside)[mark("column")]) == 1
        return [bytes.fromhex(one) for one in
                (space.id, node.id, peer.id, files.info("packed").content.id)]


@contextlib.contextmanager
def killed_daemon(disk):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    events, config = disk.root / "events", disk.root / "node.conf"
    events.write_bytes(b'\xff\n"%s"\n' % mark("event").encode())  # The first is a dead letter.
    config.write_text(f"[source {mark('source')}]\ndriver = {ROOT}/examples/tail_driver.py\n"
                      f"space = {SPACE}\npath = {events}\n")
    config.chmod(0o600)
    token = disk.run("token", "create", mark("token"), "--role", "write", "--space", SPACE)
    command = disk.command("run", "--config", config, "--http", str(port), "--metrics",
                           "127.0.0.1:0")
    with (open(disk.root / "log", "wb") as log,
          subprocess.Popen(command, stdout=log, stderr=log) as daemon):
        def upload():
            assert daemon.poll() is None, (disk.root / "log").read_text()
            with (contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, 120)) as api,
                  contextlib.suppress(ConnectionRefusedError)):
                api.request("PUT", f"/v1/spaces/{SPACE}/collections/files/files/upload",
                            data("upload", 5000), {"Authorization": b"Bearer " + token.strip()})
                return api.getresponse().status == 200

        def pieces():
            yield data("client", MIB)
            assert unlinked_bytes("self") >= MIB
            disk.expect([mark("client")], pids=[os.getpid()])
            yield b"end"

        try:
            until(upload)
            disk.run("import", SPACE, "imported", "-", "--format", "csv", "--key", "k",
                     "--infer-types", stdin=f"k,v\n1,{mark('imported')}\n".encode())
            with disk.open(client=True) as node:
                space = node.space(SPACE)
                space.files("files").write("client", space.contents.add(pieces()))
                assert space.files("files").read("client") == data("client", MIB) + b"end"
                until(lambda: mark("source") in space.tables()
                      and len(space.table(mark("source"))))
            yield daemon
        finally:
            daemon.kill()


def check_whole(disk, folder):
    with ms.open(folder, network=False, **disk.unlock()) as node:
        space = node.space(SPACE)
        assert space.table(TABLE)[mark("key")] == mark("value")
        assert {name: space.files("files").read(name) for name in FILES} == FILES
        assert space.files("far").read("received") == data("received", 5000)
        assert mark("pin") in [pin.name for pin in space.contents.pins()]
        assert len(space.contents.rules()) == 2
        assert list(space.folders()) == ["synced"]


def test_no_marker_is_on_the_disk_or_in_a_backup(disk):
    markers = [*use_the_library(disk), *map(mark, STORED)]
    backup = disk.root / "backup"
    with killed_daemon(disk) as daemon:
        backup.write_bytes(disk.run("backup", "-", "--content"))
        disk.expect(markers, pids=[daemon.pid])
    disk.expect(markers)
    disk.expect([one for one in markers if one not in (mark("partial"), mark("mailbox"))], backup)
    ms.restore(backup, disk.root / "restored", **disk.unlock())
    disk.expect([SPACE, mark("large"), mark("pin")], disk.root / "restored")
    check_whole(disk, disk.root / "restored")

    before = next(disk.node.glob("content/*/data/*.pack")).read_bytes()[200:232]
    disk.convert()
    disk.expect([*markers, before])
    check_whole(disk, disk.node)
    with disk.open(network=False) as node, node.space(SPACE).files("far").open("partial") as file:
        assert file.read(100) == data("partial", 3 * MIB)[:100]
        assert [one.name for one in node.mailboxes()] == [mark("mailbox")]
    shutil.rmtree(next(disk.node.glob("content/*/index")))
    check_whole(disk, disk.node)


def fill(space):
    """Write a tagged value, a current one and a file. Return their markers and the space's."""
    space.table(TABLE)[mark("key")] = mark("old")
    space.tag(mark("tag"))
    space.table(TABLE)[mark("key")] = mark("value")
    space.files("files").write(mark("path"), FILES["large"])
    return [SPACE, TABLE, *map(mark, ("key", "old", "tag", "value", "path", "large")),
            bytes.fromhex(space.id),
            bytes.fromhex(space.files("files").info(mark("path")).content.id)]


def check_filled(space):
    assert space.table(TABLE)[mark("key")] == mark("value")
    assert space.files("files").read(mark("path")) == FILES["large"]


def expect_while_running(disk, markers, *command):
    """Search all that a command writes to the disk, including the files that it deletes again."""
    trace, written = disk.root / "trace", disk.root / "written"
    done = subprocess.run(
        ["/usr/bin/strace", "-f", "-y", "-xx", "-s", str(16 * MIB), "-o", trace, "-e",
         "trace=write,writev,pwrite64,pwritev,pwritev2", *disk.command(*command)],
        capture_output=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    below = "<" + os.fsencode(disk.path.resolve()).hex()
    written.write_bytes(b"".join(
        bytes.fromhex(part) for line in trace.read_text().replace("\\x", "").splitlines()
        if below in line for part in line.split('"')[1::2]))
    assert written.stat().st_size > 0
    disk.expect(markers, written)
    disk.expect(markers)
    return done.stdout


def test_a_rotation_leaves_no_marker(disk):
    with disk.open(network=False) as node:
        markers, old = fill(node.space(SPACE)), bytes.fromhex(node.id)
    assert not (disk.node / "succession").exists()
    expect_while_running(disk, [old], "key", "rotate", "--anyway")
    assert (disk.node / "succession").exists()  # Only the fact of the rotation leaks.
    keys = read_keys((disk.node / "identity.key").read_bytes(),
                     disk.secret.read_bytes() if disk.encrypted else None)
    with disk.open(network=False) as node:
        check_filled(node.space(SPACE))
        node.backup(disk.root / "backup", content=True)
        assert bytes.fromhex(node.id) != old
        markers += [old, bytes.fromhex(node.id), keys.seed, keys.previous[0]]
    disk.expect(markers)
    disk.expect(markers, disk.root / "backup")


@pytest.mark.parametrize(("encrypt", "snapshot"), [(False, False), (True, True)])
def test_bundles_leave_no_marker(disk, encrypt, snapshot):
    bundle = disk.root / "bundle"
    with ms.open(disk.root / "peer", network=False) as peer, disk.open(network=False) as node:
        far = peer.space(SPACE)
        markers = fill(far)
        node.join(far.invite())
        far.grant(node.id, "writer")
        if snapshot:
            far.compact(force=True)
        far.create_bundle(bundle, content=True, encrypt=encrypt)
    report = expect_while_running(disk, markers, "bundle", "apply", bundle, "--json")
    assert json.loads(report).get("installed", 0) == snapshot
    with disk.open(network=False) as node:
        check_filled(node.space(SPACE))
    expect_while_running(disk, markers[1:], "bundle", "create", SPACE, disk.path / "bundle",
                         "--content")


def test_a_snapshot_from_a_peer_leaves_no_marker(disk):
    with ms.open(disk.root / "peer", listen="127.0.0.1:0") as peer:
        far = peer.space(SPACE)
        markers = [*fill(far), bytes.fromhex(peer.id)]
        far.table(TABLE)["k"] = mark("compacted")
        far.table(TABLE)["k"] = ""
        assert far.compact(force=True).changes > 0
        disk.run("space", "join", far.invite())
        expect_while_running(disk, markers, "sync", "--timeout", "100")
    assert not search([mark("compacted")], [disk.path])
    with disk.open(network=False) as node:
        check_filled(node.space(SPACE))


def test_a_member_that_uses_a_relay_keeps_no_marker(disk):
    with (ms.open(disk.root / "hub", listen="127.0.0.1:0") as hub,
          ms.open(disk.root / "peer") as peer):  # Neither member listens.
        far = peer.space(SPACE)
        far.add_relay(hub.create_mailbox("box"))
        far.wait_relay(120)
        with disk.open() as node:
            node.join(far.invite(), wait=120)
        markers = [*fill(far)[1:], bytes.fromhex(peer.id)]
        far.wait_relay(120)
        with disk.open(network=False) as node:
            node.space(SPACE).table("sent")["k"] = data("sent", 200_000)
            node.space(SPACE).files("own").write("f", data("upload", 200_000))
        expect_while_running(disk, markers, "sync", "--timeout", "100")
        until(lambda: "own" in far.tables() and far.files("own").list())
        assert far.files("own").read("f") == data("upload", 200_000)
        sent = [mark("sent"), mark("upload"), bytes.fromhex(hub.id), far.relay().address]
    disk.expect(sent)
    assert not disk.encrypted or not search(sent, [disk.root / "written"])
    with disk.open(network=False) as node:
        check_filled(node.space(SPACE))


def test_hosted_envelopes_show_their_devices_if_they_are_large(tmp_path):
    disk = Disk(tmp_path, True)
    with (disk.open(listen="127.0.0.1:0") as hub, ms.open(tmp_path / "a") as sender,
          ms.open(tmp_path / "b") as recipient):
        space = sender.space(SPACE)
        space.add_relay(hub.create_mailbox("box"))
        space.wait_relay(120)
        recipient.join(space.invite(), wait=120)
        devices = {bytes.fromhex(sender.id), bytes.fromhex(recipient.id)[:8]}
        disk.expect(devices)
        space.table(TABLE)["k"] = data("value", 200_000)
        space.wait_relay(120)
        assert set(search(devices, [disk.path])) == devices
        disk.expect([SPACE, TABLE, mark("value"), bytes.fromhex(space.id),
                     bytes.fromhex(recipient.id)])


def test_the_size_of_a_backup_shows_how_well_files_compress(tmp_path):
    noise, sizes = random.Random(1).randbytes(MIB), {}
    for name, content in (("noise", noise), ("text", noise.hex().encode()[:MIB])):
        (tmp_path / name).mkdir()
        with Disk(tmp_path / name, True).open(network=False) as node:
            node.space("lab").files("files").write("f", content)
            node.backup(tmp_path / name / "backup", content=True)
        assert not search([content[:32]], [tmp_path / name])
        sizes[name] = (tmp_path / name / "backup").stat().st_size
    assert sizes["noise"] - sizes["text"] > MIB // 4


def test_a_conversion_does_not_cover_earlier_backups(tmp_path):
    disk = Disk(tmp_path, False)
    with disk.open(network=False) as node:
        fill(node.space(SPACE))
        node.backup(tmp_path / "backup", content=True)
    disk.convert()
    ms.restore(tmp_path / "backup", tmp_path / "copy")
    with ms.open(tmp_path / "copy", network=False) as copy, disk.open(network=False) as node:
        check_filled(copy.space(SPACE))
        assert copy.id == node.id


def test_temporary_files_hold_no_marker(disk, monkeypatch):
    monkeypatch.setattr("meshsync._file_io._MEMORY_BYTES_MAX", 1000)
    monkeypatch.setattr("meshsync._load._SPOOL_BYTES", 1000)
    with disk.open(network=False) as node:
        space = node.space("lab")

        def spooled(name):
            found = search([mark(name)], pids=[os.getpid()])
            assert bool(found) != disk.encrypted, found

        with space.files("files").open("f", "wb") as file:
            file.write(data("writer", MIB))
            spooled("writer")
        assert space.files("files").read("f") == data("writer", MIB)
        rows = [{"k": at, "v": mark("load")} for at in range(2000)]
        text = "k,v\n" + "".join(f"{row['k']},{row['v']}\n" for row in rows)
        for at, source in enumerate((io.BytesIO(gzip.compress(text.encode())), iter(rows))):
            reports = []
            space.table(f"t{at}").load(source, key="k",
                                       progress=lambda *_, to=reports: to.append(spooled("load")))
            assert reports and len(space.table(f"t{at}")) == len(rows)


def unlinked_bytes(pid):
    total = 0
    for entry in os.scandir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            total += entry.stat().st_size if entry.stat().st_nlink == 0 else 0
    return total


def test_spools_of_meshnode_hold_no_marker(disk):
    command = ("import", "lab", "t", "-", "--format", "csv", "--key", "k", "--infer-types")
    text = ("k,v\n" + "".join(f"{at},{mark('spool') * 300}\n" for at in range(700))).encode()
    with disk.open(network=False) as node:
        space = node.space("lab")
        space.table("t")
        with subprocess.Popen(disk.command(*command), stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL) as client:
            client.stdin.write(text)
            until(lambda: unlinked_bytes(client.pid) >= MIB)
            disk.expect([mark("spool")], pids=[client.pid])
        assert client.returncode == 0
        assert len(space.table("t")) == 700


def test_an_encrypted_temporary_file_behaves_like_a_plain_one(tmp_path):
    choices = random.Random(1)
    with temporary_file(str(tmp_path)) as file, tempfile.TemporaryFile() as model:
        for _ in range(300):
            at, size = choices.randrange(100_000), choices.choice((0, 1, 100, 40_000, 300_000))
            name, argument = choices.choice(
                [("read", size), ("write", choices.randbytes(size)), ("truncate", at)])
            assert file.seek(at) == model.seek(at)
            assert getattr(file, name)(argument) == getattr(model, name)(argument)


def test_exports_need_a_folder_outside_the_node(tmp_path):
    disk = Disk(tmp_path, True)
    (tmp_path / "link").symlink_to(disk.node)
    with disk.open(network=False) as node:
        space = node.space("lab")
        space.table("rows", {"v": "str"})["k"] = {"v": mark("cell")}
        files = space.files("files")
        files.write("f", FILES["large"])
        with space.snapshot() as snapshot:
            for export in (files.checkout, lambda folder: snapshot.freeze("rows", folder)):
                for folder in (None, disk.node, disk.node / "x", tmp_path / "link/x"):
                    with pytest.raises(ms.Invalid, match="outside the node's folder"):
                        export(folder=folder)
                export(folder=tmp_path / "out")
        assert files.checkout(folder=tmp_path / "out") == files.checkout(folder=tmp_path / "out")
    disk.expect([mark("cell"), mark("large")])
    assert len(search([mark("cell"), mark("large")], [tmp_path / "out"])) == 2


def test_sizes_holes_and_changes_are_visible(tmp_path):
    disk, size = Disk(tmp_path, True), 8 * MIB
    with disk.open(network=False) as node:
        node.space("lab").files("files").write("f", data("large", 100).ljust(size, b"\0"))
    (stored,) = disk.node.glob("content/*/data/*")
    assert stored.stat().st_size == size + size // 32768 * 168
    assert not any(stored.read_bytes()[MIB:MIB + 1000])
    before = stored.read_bytes(), (disk.node / "data.mdb").read_bytes()
    with disk.open(network=False) as node:
        node.space("lab").table("t")["k"] = 1
    assert stored.read_bytes() == before[0] and (disk.node / "data.mdb").read_bytes() != before[1]
    (disk.node / "data.mdb").write_bytes(before[1])  # Nothing reveals a return to an older copy.
    with disk.open(network=False) as node:
        assert "t" not in node.space("lab").tables()


def test_an_altered_backup_is_refused(tmp_path):
    disk, backup = Disk(tmp_path, True), tmp_path / "backup"
    with disk.open(network=False) as node:
        node.space("lab").files("files").write("f", FILES["packed"])
        node.backup(backup, content=True)
    whole = backup.read_bytes()
    for altered in (whole[:-49], whole[:-140] + whole[-49:],  # Without the last frames.
                    whole[:-999] + bytes([whole[-999] ^ 1]) + whole[-998:]):
        backup.write_bytes(altered)
        with pytest.raises(ms.Error, match=r"damaged|truncated"):
            ms.restore(backup, tmp_path / "restored", **disk.unlock())
        assert not (tmp_path / "restored").exists()


def test_conversion_leaves_no_files_behind(tmp_path):
    disk = Disk(tmp_path, False)
    contents = disk.path / "contents"
    with disk.open(network=False, content_path=contents) as node:
        node.space("lab").files("files").write("f", FILES["packed"])
    (own,) = contents.iterdir()
    lost = shutil.copytree(own, contents / ("0" * 32))  # As a repair leaves it.

    def refused(message):
        done = subprocess.run(disk.command("encrypt", "--cost", "minimal", "--secret-file",
                                           disk.secret), capture_output=True, check=False)
        assert done.returncode != 0 and message in done.stderr
        disk.open(network=False).close()

    refused(b"join the space again")
    contents.rename(tmp_path / "unmounted")
    refused(b"cannot open")
    (tmp_path / "unmounted").rename(contents)
    for directory in (own, lost):  # As a crash leaves them, before and after a space is erased.
        directory.with_suffix(".leaving").touch()
    disk.convert()
    disk.expect([mark("packed"), own.name])
    with disk.open(network=False) as node:
        assert node.space("lab").files("files").read("f") == FILES["packed"]


def test_the_kept_files_open(tmp_path):
    """The archive has a node with received files, and its backup. Never write it again."""
    subprocess.run(["/bin/tar", "-xf", "-", "-C", tmp_path], check=True, input=gzip.decompress(
        (ROOT / "tests/vectors/contents-2.tar.gz").read_bytes()))
    secret = "the secret of the kept node with encrypted files"
    ms.restore(tmp_path / "backup", tmp_path / "restored", secret=secret)
    for name in ("restored", "node", "node"):
        with ms.open(tmp_path / name, secret=secret, network=False) as node:
            space = node.space("lab")
            assert space.files("files").read("packed") == b"".join(
                b"%d," % at for at in range(18000))
            assert space.files("files").read("large") == bytes(6 * 196608) + b"end"
            assert [pin.name for pin in space.contents.pins()] == ["pin"]
        shutil.rmtree(next((tmp_path / name).glob("content/*/index")))
