# SPDX-License-Identifier: Apache-2.0
"""An independent reader opens the envelopes on a relay with a member's key and no other. A
recipient cannot rewrite one, and the kept sample of a relayed space stays usable."""

import os
import tarfile
from pathlib import Path

import envelope_reader
from diagnosis import do, id_of, run_scenes
from support import ROOT, main
from test_relayed_spaces import admit, begin, status, sync, value


def seed_of(node):
    return Path(node.folder, "identity.key").read_bytes()[8:40]


def opens(data, node):
    try:
        return bool(envelope_reader.read(data, seed_of(node)))
    except LookupError:
        return False


def on_the_relay(scene, checks):
    hub, a = begin(scene)
    b, revoked = admit(scene, a, "b"), admit(scene, a, "r")
    do(a, "access", "revoke", "s", id_of(revoked))
    text = os.urandom(50000).hex()  # A large envelope has a file of its own.
    do(a, "put", "s", "c", "k", text)
    c = admit(scene, a, "c")
    (path,) = (path for path in Path(hub.folder).glob("*/**/*")
               if path.is_file() and path.read_bytes().startswith(b"meshsync bundle"))
    data = path.read_bytes()
    checks.equal([opens(data, node) for node in (a, b, c, revoked, hub)], [True] * 3 + [False] * 2,
                 "only members open an envelope")
    header, plain, signature = envelope_reader.read(data, seed_of(c))
    checks.equal((header[24:56].hex(), plain[:17].hex(), text.encode() in plain),
                 (id_of(a), do(a, "space", "info", "s")["id"] + "01", True), "its contents")
    end = 21 + int.from_bytes(plain[17:21], "big")
    envelope_reader.verify(header, b"meshsync preface 1", plain[:end], plain[end:end + 64])
    checks.that(envelope_reader.rewrite(data, seed_of(c), plain, signature) == data,
                "the second writer produces the same bytes")
    forged = plain[:-1] + bytes([plain[-1] ^ 1])
    path.write_bytes(envelope_reader.rewrite(data, seed_of(c), forged, signature))
    checks.that("forged" in b.run("sync").err and not value(b, "k"),
                "nothing of a rewritten envelope is applied")
    sync(a, b)
    checks.that(value(b, "k") == text, "the members repair the mailbox")


def kept_sample(scene, checks):
    """The mailbox has an envelope and a join request that its administrator has not read."""
    with tarfile.open(Path(ROOT, "tests/vectors/relayed-1.tar.gz")) as archive:
        archive.extractall(scene.place.folder)
    hub, a = scene.place.node("hub"), scene.place.node("a")
    assert hub.start()
    checks.equal(status(a)["unsent"], 0, "the ledger is read")
    do(a, "relay", "add", "s", do(hub, "relay", "ticket", "box")["ticket"])
    sync(a)
    checks.equal((value(a, "k"), do(a, "space", "info", "s")["members"], status(a)["faults"]),
                 ("kept", 3, 0), "the envelope and the request are read")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, on_the_relay, kept_sample))
