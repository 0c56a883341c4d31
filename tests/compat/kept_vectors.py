#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that everything in the archives of tests/vectors opens, verifies and syncs. The nodes,
backups, bundles, mailboxes, storages and pins are found by their contents, so none can be left out.

Each must read as tests/vectors/readings.json says. With --keep, a release's binary records the
named archives, or those that this file lacks. The clock starts YEARS after the time at which the
archive was written, so today's date has no effect. The nodes remember addresses, and therefore run
in a network of their own.
usage: kept_vectors.py YEARS [ARCHIVE...], or kept_vectors.py --keep RELEASE|current [ARCHIVE...]"""

import contextlib
import glob
import gzip
import hashlib
import json
import lzma
import os
import re
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import releases

sys.path += [f"{releases.ROOT}/tests/{name}" for name in ("e2e", "cold")]
from cold_kit import s3_server, s3_servers  # noqa: E402
from support import MESHNODE, Checks, Node, Place, command, converged, main, until  # noqa: E402
from working_copies import read_tree  # noqa: E402

VECTORS = Path(releases.ROOT, "tests/vectors")
READINGS = VECTORS / "readings.json"
SECONDS = 30
YEAR_S = 366 * 86400
APART = ("--no-remember", "--exchange", "none")
SECRETS = {"keys-2": "the secret of the kept protected nodes",
           "contents-2": "the secret of the kept node with encrypted files"}
SECRET = "5e" * 32
# These archives have no dates of their own.
UNDATED_S = 1_798_500_000
# Databases that were kept without their node, and the tests that open them through the library.
PARTS = {"contents-1/kept": "unit/content_store/test_content_store.c",
         "contents-erased-1/adds": "unit/content_store/test_content_store.c",
         "contents-pieces-1/kept": "unit/content_store/test_split.c",
         **{f"stubs-0.2/{name}": "laws/test_image_stubs.c"
            for name in ("full", "compacted", "newcomer")}}
# These nodes cannot serve a newcomer alone, so another node of their archive runs beside them.
PARTNERS = {"compressed-1/c": "a", "labelled-1/member": "founder",  # They have not joined yet.
            "sharing-0.5/member/meshnode-data": "plain/meshnode-data",
            "sharing-0.5/guest/meshnode-data": "owner/meshnode-data",  # They may not invite.
            "shares-1/b/meshnode-data": "a/meshnode-data",
            "redactions-1/lacks": "holder", "redactions-1/twin": "holder",  # They lack values.
            "diverged-1/wrong": "right"}  # It has the wrong state.
# These nodes no longer find the bytes of a deleted or replaced file in their folder. The first
# verification says so, unless that version has expired.
LOST_FILES = ("folders-1/kept/node", "folders-2/second", "folders-3/first")
# The verification of a pushed path reads its storage, which has moved with the archive.
STORAGES = {"spares-1/node": "storage"}
# A newcomer gets the history that release 0.2 has compacted only in a snapshot that an
# administrator has signed. This archive lacks its administrator, so a newcomer can only join.
UNSIGNED = "store-final"
# The node's ticket was withdrawn before it got any data of this space.
NOT_ADMITTED = ("store-undone", "other")
# The names of these files are computed, by test_drift.py and test_released_stores.py.
COMPUTED_NAMES = ("profile-extended.bin", "profile-text-0.3.bin", "profile-prices-0.3.bin",
                  "profile-prices-0.4.bin", *(f"released-0.{minor}.json" for minor in (3, 4, 5)))


def name_of(vector: Path) -> str:
    return re.sub(r"(\.[a-z]+)+$", "", vector.name)


def digest_of(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:12]


def do(node: Node, *words: object, data: str | None = None) -> list[dict[str, Any]]:
    answer = node.json(*words, data=data)
    assert answer.code == 0, f"{node.folder}: {words}: {answer}"
    return answer.lines()


def sync_once(node: Node, *words: object) -> None:
    """One round through a relay, which may leave a request that another node has yet to answer."""
    answer = node.json(*words)
    assert (answer.code == 0 or answer.error().get("reason") == "MESHSYNC_REASON_SYNC_INCOMPLETE"
            ), f"{node.folder}: {words}: {answer}"


def spaces(node: Node) -> list[str]:
    return [space["name"] for space in do(node, "space", "list")]


def rows(node: Node, space: str) -> dict[str, str]:
    """The number and the hash of each collection's keys and values."""
    found = {}
    for name in (one["name"] for one in do(node, "collection", "list", space)):
        answer = node.json("export", space, name)
        if answer.code != 0 and answer.error().get("reason") == "MESHSYNC_REASON_UNPROVEN":
            found[name] = "unproven"
            continue
        # Release 0.2 could write a row that fits several schemas, and no release guesses.
        assert answer.code == 0 or answer.error().get("name") == "MESHSYNC_E_TYPE", answer
        lines = [{member: value for member, value in line.items() if member != "types"}
                 for line in answer.lines()]  # The types of the columns are not stored in rows.
        found[name] = "refused" if answer.code else f"{len(lines)} {digest_of(lines)}"
    return found


def reading(node: Node) -> dict[str, Any]:
    """What the node reads in each space, whose state must match its log."""
    found = {}
    for space in spaces(node):
        do(node, "verify", space)
        found[space] = {"rows": rows(node, space),
                        "tags": [tag["name"] for tag in do(node, "tag", space)],
                        "files": do(node, "content", "info", space)[0]["count"]}
    return found


def verified(archive: str, node: Node) -> dict[str, Any]:
    for space in spaces(node):
        answer = node.run("content", "verify", space)
        # An early default backup had no files, and its space has no member to supply them.
        missing = {"archives-1": 1, "cold-1": 2}.get(archive)
        lacks = f"found {missing} missing content" in answer.err
        assert answer.code == 0 or lacks, answer
    return reading(node)


def starts_with(path: Path, start: bytes) -> bool:
    with path.open("rb") as file:
        return file.read(len(start)) == start


class Site(Place):
    """A copy of an archive. The paths of its parts are relative to it."""

    def __init__(self, archive: Path, program: str) -> None:
        super().__init__("kept")
        self.name, self.program = name_of(archive), program
        self.root = Path(self.path(self.name))
        self.root.mkdir(mode=0o700)
        subprocess.run(["tar", "-xpof", archive, "-C", self.root], check=True)
        self.write("meshsync.secret", SECRETS.get(self.name, SECRET))
        for key in self.root.rglob("identity.key"):
            key.parent.chmod(0o700)

    def kept(self, path: Path) -> Node:
        node = self.node(str(self.root / path))
        node.program = self.program
        return node

    def new(self) -> Node:
        return self.kept(Path(self.path(f"new-{len(self.nodes)}")))

    def find(self, pattern: str, start: bytes = b"") -> list[Path]:
        return sorted(path.relative_to(self.root) for path in self.root.rglob(pattern)
                      if path.is_file() and starts_with(path, start))

    def folders(self) -> list[Path]:
        """The folders of the nodes."""
        return [key.parent for key in self.find("identity.key")]

    def loose(self, start: bytes) -> list[Path]:
        """The files of one kind. Those inside a node or a storage are read with it."""
        owners = {*self.folders(), *self.storages()}
        return [path for path in self.find("*", start) if not {*path.parents} & owners]

    def storages(self) -> list[Path]:
        return [path.parent for path in self.find("id", b"meshsync storage")]

    def member(self, path: Path) -> Node:
        """A kept node. One that has only a key first joins with the kept ticket."""
        node = self.kept(path)
        if not (self.root / path / "data.mdb").exists():
            do(node, "space", "join", "-", data=(self.root / "ticket").read_text())
        return node

    def attach_folders(self, node: Node) -> None:
        """Tells the node where its synced directories are now, since they hold its files."""
        for space in spaces(node):
            for folder in do(node, "folder", "status", space)[0]["folders"]:
                names = Path(folder["directory"]).parts
                moved = next(path for at in range(1, len(names))
                             if (path := self.root.joinpath(*names[at:])).is_dir())
                do(node, "folder", "add", space, moved, "--collection", folder["collection"])
                node.run("folder", "sync", space)  # It fails if an update needs a peer.

    def restored(self, backup: Path) -> Node:
        node = self.new()
        do(node, "restore", self.root / backup)
        return node


def admit(inviter: Node, space: str, node: Node) -> None:
    """A ticket does not suffice for a space that requires a label."""
    if label := do(inviter, "space", "info", space)[0].get("label"):
        do(inviter, "access", "grant", space, do(node, "id")[0]["id"], "writer", "--label", label)


def invited(site: Site, inviter: Node, space: str) -> Node:
    peer = site.new()
    # The nodes run at the date of their archive, but a storage's directory has today's.
    ticket = do(inviter, "space", "invite", space, "--expires", "never")[0]["ticket"]
    do(peer, "space", "join", ticket)
    admit(inviter, space, peer)
    return peer


def write_back(node: Node, peer: Node, space: str, sync: Callable[[], object]) -> None:
    """The new peer gets the node's rows, and the node gets the peer's write."""
    def has_rows() -> bool:
        sync()
        found = rows(node, space)
        return rows(peer, space) == found and "unproven" not in found.values()

    assert until(has_rows, SECONDS), "the new peer's rows"
    do(peer, "collection", space, "newcomer", "--type", "register")
    do(peer, "put", space, "newcomer", "key", "written")
    sync()
    assert do(node, "get", space, "newcomer", "key")[0]["value"] == "written"
    for one in (node, peer):
        do(one, "verify", space)


def serve_newcomer(site: Site, node: Node, space: str, inviter: Node) -> None:
    peer = invited(site, inviter, space)
    assert peer.start(listen=(), peers=node.addresses, extra=APART)
    if site.name == UNSIGNED:
        device = do(peer, "id")[0]["id"]
        assert until(lambda: device in node.json("access", space).out, SECONDS), "it joins"
        assert "cannot sign" in node.run("status").out, "the node names the cause"
        return

    def sync() -> None:
        assert converged((node, peer), space, SECONDS), f"{space} differs"

    write_back(node, peer, space, sync)
    files = do(node, "content", "info", space)[0]
    if files["count"] and not files["missing"]:
        do(peer, "wait", space, "--content", "--timeout", SECONDS)
        do(peer, "content", "verify", space)
    assert peer.stop() == 0


def sync_directly(site: Site, node: Node, partner: Node | None = None) -> None:
    assert not partner or partner.start(extra=APART)
    assert node.start(peers=partner.addresses if partner else (), extra=APART)
    if node.folder.endswith("diverged-1/wrong"):
        assert until(lambda: node.run("space", "resync", "s").code == 0, SECONDS)
    for space in spaces(node):
        if (site.name, space) != NOT_ADMITTED:
            serve_newcomer(site, node, space, partner or node)
    assert node.stop() == 0


def check_node(site: Site, path: Path) -> Any:
    node, partner = site.member(path), PARTNERS.get(f"{site.name}/{path}")
    if f"{site.name}/{path}" == "cold-1/0":  # A test of the library wrote it, without a URL.
        do(node, "init", "--cold-tier", "s3://bucket/objects")
    with contextlib.chdir(Path(node.folder).parent):
        found = reading(node)
        site.attach_folders(node)
        for space in found:
            if f"{site.name}/{path}" in LOST_FILES:
                node.run("content", "verify", space)
            if storage := STORAGES.get(f"{site.name}/{path}"):
                do(node, "storage", "locate", space, site.root / storage)
            do(node, "content", "verify", space)
        sync_directly(site, node, site.kept(Path(partner)) if partner else None)
    return found


def check_backup(site: Site, path: Path) -> Any:
    node = site.restored(path)
    found = verified(site.name, node)
    sync_directly(site, node)
    return found


def check_bundle(site: Site, path: Path) -> Any:
    """What each node of the archive, and a holder of its ticket, reads if it accepts the bundle."""
    readers = {str(folder): site.member(folder) for folder in site.folders()}
    if not readers:
        readers = {str(one): site.restored(one) for one in site.loose(b"meshsync backup")}
    if (ticket := site.root / path.with_name("ticket")).exists():
        readers["ticket"] = site.new()
        do(readers["ticket"], "space", "join", "-", data=ticket.read_text())
    found = {name: verified(site.name, node) for name, node in readers.items()
             if node.run("bundle", "apply", site.root / path, "--trust").code == 0}
    assert found, "no node accepts the bundle"
    return found


def through(site: Site, node: Node, space: str, *sync: object) -> None:
    """Syncs with a new peer while neither runs."""
    peer = invited(site, node, space)
    write_back(node, peer, space, lambda: [sync_once(one, *sync) for one in (node, peer) * 2])


def check_mailboxes(site: Site, path: Path) -> Any:
    relay = site.kept(path.parent)
    do(relay, "init")
    found: dict[str, Any] = {"mailboxes": [(box["name"], box["envelopes"], box["blobs"])
                                           for box in do(relay, "relay", "list")]}
    members = {str(folder): site.kept(folder) for folder in site.folders() if folder != path.parent}
    routes = [(name, space, status.one()["address"]) for name, node in members.items()
              for space in spaces(node) if not (status := node.json("relay", "status", space)).code]
    assert relay.start(listen={address for *_, address in routes} or ["127.0.0.1:0"], extra=APART)
    for name, _, _ in routes * 2:
        sync_once(members[name], "sync")
    found |= {name: verified(site.name, members[name]) for name, _, _ in routes}
    for name, space, _ in routes[:1]:
        node = members[name]
        do(node, "collection", space, "later", "--type", "register")
        do(node, "sync")
        assert do(node, "relay", "status", space)[0]["unsent"] == 0, "the relay takes a write"
        if site.name != "relayed-files-1":  # It lacks the administrator who would admit a device.
            through(site, node, space, "sync")
    assert relay.stop() == 0
    return found


def check_storage(site: Site, path: Path) -> Any:
    """What a new node reads from the storage alone."""
    def uses_storage(node: Node, space: str) -> bool:
        return (node.run("storage", "locate", space, site.root / path).code == 0
                and node.run("storage", "sync", space).code == 0)

    owners = [site.kept(one) for one in site.folders() if f"{site.name}/{one}" not in PARTNERS]
    node, space = next((node, space) for node in owners for space in spaces(node)
                       if uses_storage(node, space))
    peer = invited(site, node, space)
    do(peer, "storage", "locate", space, site.root / path)
    write_back(node, peer, space,
               lambda: [do(one, "storage", "sync", space) for one in (node, peer) * 2])
    return verified(site.name, peer)


def check_pin(site: Site, path: Path) -> Any:
    """The pinned files, from the node beside the pin. The working copy then takes a new version."""
    [folder] = [folder for folder in site.folders() if folder.parent == path.parent]
    node, copy = site.kept(folder), site.root / path.with_suffix("")
    with contextlib.chdir(copy.parent):
        do(node, "pull", copy, "--force", "--only", "**")
        pinned, before = read_tree(copy), (site.root / path).read_text()
        (copy / "added" if copy.is_dir() else copy).write_text("a new version")
        do(node, "push", copy, "--force", "--offline")
        (site.root / path).write_text(before)
        do(node, "pull", copy)
        assert read_tree(copy) == pinned, "the old pin gives other files"
    return {name: digest_of(entry) for name, entry in sorted(pinned.items())}


Check = Callable[[Site, Path], Any]


def parts_of(site: Site) -> dict[Path, Check]:
    mailboxes = [path.parent for path in site.find("mailboxes/data.mdb")]
    for database in site.find("data.mdb"):
        assert ({*database.parents} & {*site.folders(), *mailboxes} or any(
            f"{site.name}/{folder}" in PARTS for folder in database.parents)), database
    return {path: check for check, paths in (
        (check_node, site.folders()), (check_backup, site.loose(b"meshsync backup")),
        (check_bundle, site.loose(b"meshsync bundle")), (check_mailboxes, mailboxes),
        (check_storage, site.storages()), (check_pin, site.find("*.mesh"))) for path in paths}


@contextlib.contextmanager
def bucket_of(site: Site) -> Iterator[None]:
    """Serves the archive's objects, if it has any."""
    objects = {str(path.relative_to("bucket")): path for path in site.find("bucket/**/*")}
    objects |= {str(path).replace("_", "/"): path for path in site.find("objects/*")}
    with s3_server() if objects else contextlib.nullcontext() as server:
        for key, path in objects.items():
            server.put(key, (site.root / path).read_bytes())
        yield


def clock_of(archive: Path, years: int) -> dict[str, str]:
    with tarfile.open(archive) as members:
        written = max(member.mtime for member in members) or UNDATED_S
    return {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME": f"{written + 600 + years * YEAR_S - time.time():+.0f}", "NO_FAKE_STAT": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0"}


def read_archive(checks: Checks, archive: Path, program: str, years: int) -> dict[str, Any]:
    """Each part gets a new copy of the archive, so it is decompressed only once."""
    decompress = {".gz": gzip.decompress, ".xz": lzma.decompress}[archive.suffix]
    with Place("unpacked") as place:
        plain = Path(place.write(archive.stem, decompress(archive.read_bytes())))
        return read_parts(checks, plain, program, years)


def read_parts(checks: Checks, archive: Path, program: str, years: int) -> dict[str, Any]:
    with Site(archive, program) as site:
        parts = parts_of(site)
    found = {}
    for path, check in parts.items():
        uses_bucket = re.search("cold|cloud", f"{archive.name}/{path}")
        with (Site(archive, program) as site, contextlib.chdir(site.root),
              bucket_of(site) if uses_bucket else contextlib.nullcontext(),
              mock.patch.dict(os.environ, clock_of(archive, years), HOME=site.folder,
                              CREDENTIALS_DIRECTORY=site.folder)):
            try:
                found[str(path)] = json.loads(json.dumps(check(site, path)))
            except AssertionError as error:
                checks.that(False, f"{archive.name}: {path}", error)
    return found


def archives(names: list[str]) -> list[Path]:
    return [path for path in sorted(VECTORS.glob("*.tar.*")) if name_of(path) in names or not names]


def keep(checks: Checks) -> None:
    readings = json.loads(READINGS.read_text()) if READINGS.exists() else {}
    program = (MESHNODE if sys.argv[2] == "current"
               else f"{releases.built(sys.argv[2], 'build/meshnode-s3')}/meshnode")
    for archive in archives(sys.argv[3:]):
        if name_of(archive) not in readings or sys.argv[3:]:
            readings[name_of(archive)] = read_archive(checks, archive, program, 0)
    READINGS.write_text("{" + ",\n".join(
        f'"{name}": {{' + ",".join(f'\n "{path}": {json.dumps(reading)}'
                                   for path, reading in parts.items()) + "}"
        for name, parts in sorted(readings.items())) + "}\n")


def check_configuration(checks: Checks, path: Path) -> None:
    with Place("settings") as place:
        node = place.node("node")
        do(node, "space", "create", "lab", "--require-label", "eu")
        place.write("space.ticket", do(node, "space", "invite", "lab")[0]["ticket"])
        place.write("relay.ticket", do(node, "relay", "create", "--address", "unix:r")[0]["ticket"])
        place.write("secret", SECRET)
        answer = command(None, "config", "check", place.write("node.conf", path.read_bytes()))
        checks.that(answer.code == 0, f"{path.name} is valid", answer)


def check_the_rest(checks: Checks, readings: dict[str, Any]) -> None:
    """Every file that holds no node or the like needs a test that names it."""
    root = Path(releases.ROOT)
    sources = "".join(path.read_text(encoding="utf-8") for folder in ("tests", "bindings/python")
                      for path in (root / folder).rglob("*")
                      if path.suffix in (".c", ".py") and path != Path(__file__).resolve())
    checks.equal(sorted(readings), sorted(map(name_of, archives([]))), "the recorded archives")
    for path in sorted(set(VECTORS.iterdir()) - {READINGS}):
        if path.suffix == ".conf":
            check_configuration(checks, path)
        elif path not in archives([]) or not readings.get(name_of(path)):
            # Tests may add the suffix of an archive, or of its description, themselves.
            is_described = name_of(path) in readings
            names = (path.name, f'"{name_of(path)}"') if is_described else (path.name,)
            checks.that(any(name in sources for name in names) or path.name in COMPUTED_NAMES,
                        f"a test names {path.name}")


def correct(readings: dict[str, Any]) -> None:
    """Replaces the false successes that release 0.5 has recorded."""
    redactions = readings["redactions-1"]
    for name in "lacks", "twin":  # 0.5 showed one of three rows. They are whole after the sync.
        for found in redactions[name], redactions["short"][name]:
            found["s"]["rows"]["c"] = "unproven"
    for name in "member/meshnode-data", "ticket":  # They lack the base, and 0.5 applied nothing.
        assert readings["sharing-0.5"]["plain/delta.bundle"].pop(name)["s"]["rows"] == {}


def test(checks: Checks) -> None:
    readings = json.loads(READINGS.read_text())
    correct(readings)
    check_the_rest(checks, readings)
    for archive in archives(sys.argv[2:]):
        found = read_archive(checks, archive, MESHNODE, int(sys.argv[1]))
        wanted = readings.get(name_of(archive), {})
        for path in sorted({*found, *wanted}):
            checks.equal(found.get(path), wanted.get(path), f"{archive.name}: {path}")


def enter_own_network() -> None:
    s3_servers.program("minio-server", "minio")  # Its installation needs the real network.
    alone = ["unshare", "--user", "--map-root-user", "--net"]
    if subprocess.run([*alone, "true"], check=False).returncode != 0:
        print("this test needs the right to create namespaces")
        sys.exit(releases.SKIPPED_CODE)
    os.environ["MESHSYNC_OWN_NETWORK"] = "1"
    os.execvp("unshare", [*alone, "sh", "-c", 'ip link set lo up && exec "$@"', "sh",
                          sys.executable, *sys.argv])


if __name__ == "__main__":
    if "MESHSYNC_OWN_NETWORK" not in os.environ:
        enter_own_network()
    if sys.argv[1] == "--keep":
        keep(Checks())
    else:
        main(test)
