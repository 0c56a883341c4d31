# SPDX-License-Identifier: Apache-2.0
"""A revoked device that has the relay's help cannot confirm later files, while members and
newcomers get all files. Dropping blobs spares an upload, and stored mailboxes stay readable."""

import base64
import hashlib
import os
import tarfile
import threading
from pathlib import Path

import blob_reader
from diagnosis import SECONDS, do, id_of, run_scenes
from mock_relay import MockRelay
from support import ROOT, converged, main
from test_envelopes import seed_of
from test_relayed_files import MB, get, put, stored
from test_relayed_spaces import admit, begin, sync
from test_untrusted_relay import pair

HAVE, LIST = (161, 1), (161, 2)


def part_of(node, key, data):
    """Describes a file of one chunk, as someone who has guessed it can."""
    content = do(node, "get", "s", "c", key)["value"]["content"]
    return bytes.fromhex(content) + len(data).to_bytes(8, "big") + b"\0"


def secrets_of(relay, node):
    return {blob_reader.secret_in(item.data, seed_of(node))
            for item in relay.dropped + relay.items if not item.is_join} - {b""}


def ticket_parts(node):
    raw = base64.urlsafe_b64decode(do(node, "space", "invite", "s")["ticket"][4:] + "==")
    return {raw[at:at + 32] for at in range(len(raw))}


def confirms(relay, secrets, part):
    """True if any device has ever stored, or asked for, a name that these secrets give."""
    heard = b"".join(relay.heard)
    return any(blob_reader.name_and_key(secret, heard[6:22], part)[0] in heard
               for secret in secrets)


def revoked(scene, checks):
    with MockRelay() as relay:
        a, thief = pair(scene, relay.ticket)
        b, ticket = admit(scene, a, "member"), ticket_parts(a)
        files = {"old": put(scene, b, "old", os.urandom(999))}
        sync(b, a, thief)
        old, names = part_of(a, "old", files["old"]), set(relay.blobs)
        checks.that(not confirms(relay, ticket, old), "a ticket confirms no file")
        checks.equal([blob_reader.read(relay.blobs, secret, relay.heard[0][6:22], old)
                      for secret in secrets_of(relay, thief)], [files["old"]], "a member opens it")
        files["unsent"] = put(scene, b, "unsent", os.urandom(999))
        do(a, "access", "revoke", "s", id_of(thief))
        files["new"] = put(scene, a, "new", os.urandom(999))
        sync(a, b, a)
        late = admit(scene, a, "late")
        for key in "unsent", "new":
            part = part_of(a, key, files[key])
            checks.that(not confirms(relay, ticket | secrets_of(relay, thief), part),
                        f"the revoked device cannot confirm a correct guess: {key}")
            checks.that(confirms(relay, secrets_of(relay, b), part), "although a member can")
        for node in a, b, late:
            checks.that({key: get(scene, node, key) for key in files} == files, "all files arrive")
        checks.equal((len(relay.blobs), names & set(relay.blobs)), (3, set()), "old blobs go")
        checks.equal(len(secrets_of(relay, b)), 2, "only the revocation renews the secret")


def during_an_upload(scene, checks):
    with MockRelay() as relay:
        a, thief = pair(scene, relay.ticket)
        device, reached, resume = id_of(thief), threading.Event(), threading.Event()
        relay.before[HAVE] = lambda: (reached.set(), resume.wait(SECONDS))
        assert a.start(listen=())
        put(scene, a, "first", os.urandom(999))
        assert reached.wait(SECONDS)
        do(a, "access", "revoke", "s", device, "--offline")  # The relay is held up.
        part = part_of(a, "next", put(scene, a, "next", os.urandom(999)))
        resume.set()
        do(a, "wait", "s", "--relay")
        checks.equal([confirms(relay, secrets_of(relay, node), part) for node in (a, thief)],
                     [True, False], "the next batch has a new secret")


def overtaken(scene, checks):
    """The administrator finishes a change of secret just before blobs arrive under the old one."""
    with MockRelay() as relay:
        a, thief = pair(scene, relay.ticket)
        b = admit(scene, a, "member")
        data = put(scene, b, "file", os.urandom(999))
        relay.before[160, 3] = lambda: (do(a, "access", "revoke", "s", id_of(thief)), sync(a))
        do(b, "wait", "s", "--relay", "--timeout", SECONDS, seconds=SECONDS)
        sync(a)
        checks.that(get(scene, a, "file") == data, "the wait includes a second upload")


def direct_newcomer(scene, checks):
    """An administrator that can open no envelope yet creates a secret of its own."""
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        old = put(scene, b, "old", os.urandom(2 * MB))
        sync(b)
        names, resume = set(relay.blobs), threading.Event()
        relay.before[162, 0] = lambda: resume.wait(SECONDS)  # Keeps a from announcing it.
        assert a.start()
        late = scene.join(a, "late")
        assert late.start() and converged([a, late], "s", SECONDS)
        do(a, "access", "grant", "s", id_of(late), "admin")
        assert converged([a, late], "s", SECONDS)
        a.kill()
        resume.set()
        new = put(scene, late, "new", os.urandom(999))
        do(late, "wait", "s", "--relay")
        late.stop()
        checks.that(names < set(relay.blobs), "it drops no files of the others")
        checks.that(any(item.sender.hex() == id_of(b) for item in relay.items), "nor envelopes")
        sync(b, late, b)
        checks.that((get(scene, late, "old"), get(scene, b, "new")) == (old, new), "they agree")
        checks.that(len(relay.blobs) <= len(names) + 2, "on the older secret")


def crowded(scene, checks):
    hub, a = begin(scene, quota="3MB")
    b, gone = admit(scene, a, "b"), admit(scene, a, "gone")
    data = put(scene, a, "file", os.urandom(2 * MB))
    sync(a)
    do(a, "access", "revoke", "s", id_of(gone))
    sync(a, b)
    checks.that(get(scene, b, "file") == data and stored(hub) < 2.5 * MB, "no room for two copies")


def upload_while_collecting(scene, checks):
    """A file's blobs arrive between the marking and the sweep, and their sender leaves."""
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        do(a, "content", "want", "s", "ask")
        relay.blobs[os.urandom(32)] = bytes(2 * MB)
        sync(b)
        garbage = dict(relay.blobs)
        put(scene, b, "file", os.urandom(300000))
        sync(b)
        late = {name: relay.blobs.pop(name) for name in set(relay.blobs) - set(garbage)}

        def arrive():
            relay.blobs.update(late)
            relay.version += 1

        relay.before[LIST] = arrive
        sync(a, a)
        checks.equal(set(relay.blobs), set(late), "only the unused blob is dropped")


def kept_sample(scene, checks):
    """The mailbox has a file that b has not fetched, and whose sender is gone."""
    with tarfile.open(Path(ROOT, "tests/vectors/relayed-files-1.tar.gz")) as archive:
        archive.extractall(scene.place.folder)
    hub, b = scene.place.node("hub"), scene.place.node("b")
    assert hub.start()
    do(b, "relay", "add", "s", do(hub, "relay", "ticket", "box")["ticket"])
    sync(b)
    checks.that(get(scene, b, "file") == hashlib.shake_128(b"kept").digest(90000),
                "the stored secret opens the stored blobs")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, revoked, during_an_upload, direct_newcomer, crowded,
                                   overtaken, upload_while_collecting, kept_sample))
