# SPDX-License-Identifier: Apache-2.0
"""Writes one store of each kind with one meshnode, and checks the stores with another. Each store
has the space "lab". The expected contents are the writer's own answers, by store and command."""

import contextlib
import hashlib
import json
import os
import shutil
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import ml_site
from ml_site import do
from support import ROOT, Checks, Node, Place, converged
from test_old_stores import said

Answers = dict[str, Any]

VECTORS = Path(ROOT, "tests", "vectors")
SECRET = "5e" * 32
RELAY = "unix:relay.sock"  # The stores remember this address, so it must be valid wherever they go.
SECONDS = 50
KILL_ATTEMPTS = 10
WRITES = (
    "collection lab words --type register", "collection lab hits --type counter",
    "collection lab sets --type set", "collection lab maps --type map",
    "collection lab files --type register",
    "collection lab table --key site:str,day:i8 --columns x:f8,label:str",
    "collection lab cells --key site:str,day:i8 --columns x:f8,label:str --by-column",
    "put lab words hello world", "put lab words gone soon", "tag lab first",
    "put lab words hello wörld --why spelling", "del lab words gone",
    "put lab words timed late --ttl 36500d", "incr lab hits page 7", "add lab sets fruit fig pear",
    "remove lab sets fruit pear", "mset lab maps ann address.city Rome")
TABLE = "site,day,x,label\noslo,-1,0.5,cold\noslo,2,,\nlima,10,1e300,warm\n"
READS = ("digest lab", "collection list lab", "tag lab", "scan lab words --at first",
         "history lab words hello", "get lab files small --file -")
ML_READS = ("rules lab rows", "profile lab/profiles/here", "text lab prompts system",
            "list lab prompts queue", "lineage lab models --upstream", "merge lab trial --dry-run",
            "rollout lab prod", "task ledger lab", "budget people", "token list",
            *(f"export lab {name}" for name in ml_site.INTERNAL))


class Site(Place):
    """The working directory of nodes that run one program and find the secret."""

    def __init__(self, program: str) -> None:
        super().__init__("stores")
        self.program = program

    def node(self, name: str) -> Node:
        node = super().node(name)
        node.program = self.program
        return node

    def unpack(self, release: str) -> dict[str, Answers]:
        with tarfile.open(VECTORS / f"released-{release}.tar.xz") as archive:
            archive.extractall(self.folder)
        return json.loads((VECTORS / f"released-{release}.json").read_text(encoding="utf-8"))


@contextlib.contextmanager
def site_of(program: str) -> Iterator[Site]:
    with Site(program) as site, contextlib.chdir(site.folder):
        site.write("meshsync.secret", SECRET)
        os.environ["CREDENTIALS_DIRECTORY"] = site.folder
        yield site


def read(node: Node, line: str) -> Any:
    """The JSON lines of a command, or the hash of a file."""
    is_file = line.endswith("--file -")
    answer = (node.run if is_file else node.json)(*line.split())
    assert answer.code == 0, f"{node.folder}: {line}: {answer}"
    if is_file:
        return hashlib.sha256(answer.raw).hexdigest()
    # The last digits of a privacy budget depend on the math library.
    return [json.loads(one, parse_float=lambda text: round(float(text), 6))
            for one in answer.out.splitlines()]


def contents(node: Node, *more: str) -> Answers:
    exports = [f"export lab {one['name']}" for one in read(node, "collection list lab")]
    return {line: read(node, line) for line in (*READS, *exports, *more)}


def create(site: Site, name: str) -> Node:
    node = site.node(name)
    do(node, "space create lab" + (" --encrypt --cost minimal" if "encrypted" in name else ""))
    return node


def fill(node: Node) -> None:
    for line in WRITES:
        do(node, line)
    for table in ("table", "cells"):
        do(node, f"import lab {table} - --format csv", TABLE)
    do(node, "put lab files small --content --file -", bytes(range(256)) * 8)


def copy(site: Site, node: Node, *without: str) -> Node:
    other = site.node("copy")
    shutil.rmtree(other.folder, ignore_errors=True)
    shutil.copytree(node.folder, other.folder, ignore=shutil.ignore_patterns("*.sock", *without))
    return other


def rows_outside_journal(site: Site, node: Node) -> int:
    return len(read(copy(site, node, "journal", "journal.encrypted"), "export lab words"))


def write_closed(site: Site, name: str) -> Answers:
    node, partner = create(site, name), site.node(name + "-partner")
    assert node.start(listen=())
    fill(node)
    do(partner, "init")
    do(node, f"access grant lab {do(partner, 'id')} writer")
    ml_site.populate(node, partner)
    do(node, "token create app --role read")
    assert node.stop() == 0
    do(node, "shrink")
    return contents(node, *ML_READS)


def write_killed(site: Site, name: str) -> Answers:
    node = create(site, name)
    fill(node)
    do(node, "shrink")
    for attempt in range(KILL_ATTEMPTS):  # A node that gets an idle second flushes its journal.
        assert node.start(listen=())
        for row in range(6):
            do(node, f"put lab words tail-{attempt}-{row} acknowledged")
        do(node, "import lab table - --format csv", TABLE.replace("oslo", "rome"))
        rows = read(node, "export lab words")
        node.kill()
        if rows_outside_journal(site, node) < len(rows):
            return {**contents(copy(site, node)), "export lab words": rows}
    raise AssertionError("the node flushed its journal before every kill")


def write_files(site: Site) -> Answers:
    """Inline and chunked files, and a replaced file that a tag keeps through a compaction."""
    node = create(site, "files")
    fill(node)
    large = b"".join(b"%04d" % block * 1000 for block in range(400))
    for key, data in (("empty", b""), ("inline", b"tiny"), ("large", large)):
        do(node, f"put lab files {key} --content --file -", data)
    do(node, "tag lab unedited")
    do(node, "put lab files large --content --file -", large + b"edit")
    do(node, "content pin lab kept files large")
    assert read(node, "space compact lab")[0]["changes"] > 0
    return contents(node, *(f"get lab files {key} --file -"
                            for key in ("empty", "inline", "large", "large --at unedited")))


def write_relay(site: Site) -> dict[str, Answers]:
    """The sender is not kept, so the recipient can get its contents only from the relay."""
    relay, recipient, sender = site.node("relay"), site.node("recipient"), create(site, "sender")
    do(relay, "init")
    assert relay.start(listen=(RELAY,))
    do(sender, "relay add lab -", read(relay, f"relay create box --address {RELAY}")[0]["ticket"])
    do(recipient, "space join -", do(sender, "space invite lab"))
    for node in (sender, recipient, sender, recipient):
        do(node, "sync")
    fill(sender)
    do(sender, "sync")
    assert relay.stop() == 0
    sent = contents(sender)
    for change in sent["history lab words hello"]:
        change["local"] = False
    return {"relay": {"relay list": read(relay, "relay list")}, "recipient": sent}


def write_all(site: Site) -> dict[str, Answers]:
    return {**{name: write_closed(site, name) for name in ("plain", "encrypted")},
            **{name: write_killed(site, name) for name in ("killed", "killed-encrypted")},
            "files": write_files(site), **write_relay(site)}


def compare(checks: Checks, node: Node, expected: Answers) -> None:
    for line, wanted in expected.items():
        got = read(node, line)
        checks.that(said(wanted, got), f"{node.folder}: {line}", f"got {got}, wanted {wanted}")


def check_store(checks: Checks, node: Node, expected: Answers, peer: Node) -> None:
    """Reads everything, verifies it, and exchanges new writes with a new peer."""
    compare(checks, node, expected)
    do(node, "verify lab")
    assert node.start()
    do(peer, "space join -", do(node, "space invite lab"))
    assert peer.start(listen=(), peers=node.addresses)
    checks.that(converged((node, peer), "lab", SECONDS), f"{node.folder} serves a new peer")
    compare(checks, peer, {line: wanted for line, wanted in expected.items()
                           if line.startswith(("export", "get")) and "--at" not in line})
    for one in (node, peer):
        do(one, "incr lab hits page")
    checks.that(converged((node, peer), "lab", SECONDS), f"{node.folder} syncs new writes")
    for one in (peer, node):
        checks.equal(one.stop(), 0, f"{one.folder} stops")
        checks.equal(do(one, "get lab hits page"), "9", f"{one.folder} has both writes")
        do(one, "verify lab")
        do(one, "content verify lab")


def check_all(checks: Checks, site: Site, expected: dict[str, Answers], peer_program: str) -> None:
    relay, recipient = site.node("relay"), site.node("recipient")
    compare(checks, relay, expected["relay"])
    checks.equal(read(recipient, "collection list lab"), [], "the envelopes are undelivered")
    assert relay.start(listen=(RELAY,))
    do(recipient, "sync")
    for name in sorted(expected.keys() - {"relay"}):
        node, peer = site.node(name), site.node(name + "-peer")
        peer.program = peer_program
        checks.equal(read(node, "key status")[0]["encrypted"], "encrypted" in name, name)
        if "killed" in name:
            checks.that(rows_outside_journal(site, node) < len(expected[name]["export lab words"]),
                        f"the journal of {name} has rows that LMDB lacks")
        check_store(checks, node, expected[name], peer)
    do(recipient, "sync")
    checks.equal(read(recipient, "relay status lab")[0]["unsent"], 0, "the relay takes new writes")
