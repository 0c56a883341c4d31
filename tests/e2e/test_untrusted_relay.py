# SPDX-License-Identifier: Apache-2.0
"""What a relay learns, and that one which omits, reorders, truncates, alters or replays can only
delay the members."""

import hashlib
import os
from pathlib import Path

import envelope_reader
from diagnosis import SECONDS, do, id_of, run_scenes
from marker_search import search
from mock_relay import MockRelay, ticket_for
from support import digests, main, until
from test_envelopes import seed_of


def sync(*nodes):
    for node in nodes:
        answer = node.json("sync", "--timeout", SECONDS, seconds=SECONDS)
        assert answer.code >= 0, answer  # It may report the relay's lies, but must not crash.


def pair(scene, ticket):
    a = scene.founder()
    do(a, "relay", "add", "s", ticket)
    b = scene.join(a, "b")
    sync(a, b, a, b, a)
    return a, b


def rows(node):
    return {row["key"]: row["value"] for row in node.json("scan", "s", "c").lines()}


def write_markers(scene, checks, a, b):
    """Sends secrets of each kind from a to b, and returns them."""
    markers = [f"marker-{kind}-{os.urandom(6).hex()}" for kind in range(7)]
    collection, key, value, name, why, tag, text = markers
    file = b"".join(text.encode() + os.urandom(999) for _ in range(300))
    do(a, "collection", "s", collection, "--type", "register")
    do(a, "put", "s", collection, key, value, "--why", why)
    do(a, "put", "s", "c", "large", "--file", scene.place.write("file", file))
    do(a, "put", "s", "c", "file", "--content", "--file", scene.place.path("file"))
    do(a, "tag", "s", tag)
    do(b, "access", "name", "s", name)
    sync(a, b, a)
    markers.append(bytes.fromhex(do(a, "space", "info", "s")["id"]))
    checks.equal(set(search(markers, paths=[b.folder])), set(markers), "the member has them all")
    checks.that(fetch(scene, b, "file") == file, "and the file")
    return [*markers, bytes.fromhex(do(a, "get", "s", "c", "file")["value"]["content"])]


def fetch(scene, node, key):
    path = Path(scene.place.path("fetched"))
    path.unlink(missing_ok=True)
    node.run("get", "s", "c", key, "--file", path, "--timeout", "0")
    return path.read_bytes() if path.exists() else None


def disk(scene, checks):
    hub = scene.place.node("hub")
    assert hub.start(extra=["--log-level", "debug"])
    a, b = pair(scene, do(hub, "relay", "create")["ticket"])
    markers = write_markers(scene, checks, a, b)
    checks.equal(search(markers, paths=[hub.folder], pids=[hub.process.pid]), {}, "a running relay")
    hub.kill()
    checks.equal(search(markers, paths=[hub.folder, hub.log]), {}, "a killed relay")
    keys = [bytes.fromhex(id_of(node)) for node in (a, b)]
    checks.equal(set(search(keys, paths=[hub.folder])), set(keys), "device keys leak")
    box = do(hub, "relay", "list")
    checks.that(box["stored_bytes"] > 600000 and box["written_ms"], "sizes and times leak", box)


def wire(scene, checks):
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        assert a.start()
        markers = [a.address(), *write_markers(scene, checks, a, b)]
        checks.equal(search(markers, paths=[scene.place.write("heard", b"".join(relay.heard))]), {},
                     "nothing that the relay hears has a marker")
        checks.that(all(160 <= message[0] <= 165 for message in relay.heard), "no other messages")
        checks.equal({key.hex() for key in relay.greetings}, {id_of(a), id_of(b)},
                     "a greeting has the device's key and nothing else")
        checks.that(any(item.is_join for item in relay.items + relay.dropped), "joining leaks")
        envelope = relay.items[-1].data
        checks.that(all(bytes.fromhex(id_of(node))[:8] in envelope for node in (a, b)),
                    "the recipients leak")
        checks.that(300000 < sum(map(len, relay.blobs.values())) < 340000, "a file's size leaks")
        a.stop()

        file, known = os.urandom(300000), set(relay.blobs)
        do(a, "put", "s", "c", "other", "--content", "--file", scene.place.write("other", file))
        sync(a)
        honest = dict(relay.blobs)
        *_, one, other = sorted(set(honest) - known, key=lambda name: len(honest[name]))
        relay.blobs.update({one: honest[other], other: honest[other][:-1]})
        sync(b)
        checks.that(fetch(scene, b, "other") is None, "swapped and truncated blobs are refused")
        relay.blobs.update(honest)
        sync(b)
        checks.that(fetch(scene, b, "other") == file, "the right ones are accepted later")


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 1]) + data[at:][1:]


# Each gets three new envelopes and all earlier ones.
LIES = {
    "omits": lambda new, old: [new[0], new[2]],
    "reorders": lambda new, old: new[::-1],
    "truncates": lambda new, old: [new[0], new[1][:-1], new[2][:40]],
    "alters": lambda new, old: [flipped(new[0], 50), flipped(new[1], -90), new[2] + b"x"],
    "replays": lambda new, old: new + new[:1] + old,
    "withholds the end": lambda new, old: new[:1],
}


def lies(scene, checks):
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        for name, lie in LIES.items():
            start, history = relay.last, [rows(a)]
            for verb, *words in (("put", "gone", name), ("put", name, "v"), ("del", "gone")):
                do(a, verb, "s", "c", *words)
                sync(a)
                history.append(rows(a))
            stored = [item for item in relay.dropped + relay.items if not item.is_join]
            relay.items = [item for item in relay.items if item.seq <= start]
            for data in lie([item.data for item in stored if item.seq > start],
                            [item.data for item in stored if item.seq <= start]):
                relay.append(stored[-1].sender, data)
            sync(b)
            wanted = {"reorders": history, "replays": history[3:], "alters": history[:1]}
            checks.that(rows(b) in wanted.get(name, history[1:2]),
                        f"a relay that {name} shows only a state that existed", rows(b))
            do(a, "put", "s", "c", "after", name)
            sync(a, b, a, b)
            checks.equal(rows(b), {**history[3], "after": name}, f"and delays it: {name}")
            checks.equal(*digests([a, b], "s"), "the digests")
        checks.that(do(b, "relay", "status", "s")["faults"] > 0, "the member reports the lies")
        do(b, "verify", "s")


def chain(scene, checks):
    """A recipient helps the relay to rewrite the middle of a run that shares one signature."""
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        assert a.start(listen=())
        for key in "xyz":
            do(a, "put", "s", "c", key, "v")
            do(a, "wait", "s", "--relay")
        a.stop()
        (header, plain, signature), (_, last, _) = (envelope_reader.read(item.data, seed_of(b))
                                                    for item in relay.items[-2:])
        link = 21 + int.from_bytes(last[17:21], "big")
        checks.equal((last[16], last[link:link + 32]),
                     (2, hashlib.blake2b(header + plain, digest_size=32).digest()), "the link")
        forged = flipped(plain, 21 + int.from_bytes(plain[17:21], "big"))  # Its changes are intact.
        relay.items[-2] = relay.items[-2]._replace(
            data=envelope_reader.rewrite(relay.items[-2].data, seed_of(b), forged, signature))
        sync(b)
        checks.equal(set(rows(b)), {"x"}, "the rewritten envelope is refused")


def runs(scene, checks):
    """Consecutive envelopes share their wrapped keys, but only while the recipients stay."""
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        assert a.start(listen=())

        def send(*command):
            do(a, *command)
            do(a, "wait", "s", "--relay")
            return relay.items[-1].data

        _, one, two = (send("put", "s", "c", key, "v") for key in "xyz")
        header, _, _ = envelope_reader.read(one, seed_of(b))
        checks.equal((two[104:len(header)] == header[104:], two[80:104] == header[80:104]),
                     (True, False), "the entries repeat, and the stream's header does not")
        # The note has 17 fixed bytes and three small varints before its base.
        checks.equal(envelope_reader.read(two, seed_of(b))[1][21 + 20], 1, "the base is one tip")

        def old_key_opens(data):
            body = data[104 + 56 * data[23]:]
            data = header[:80] + data[80:104] + header[104:] + body
            try:
                return any(envelope_reader.segments(data,
                                                    *envelope_reader.stream(data, seed_of(b))))
            except ValueError:
                return False

        assert b.start(listen=())
        do(b, "wait", "s", "--relay")
        send("put", "s", "c", "last", "v")
        checks.that(until(lambda: "last" in rows(b), SECONDS), "a running member receives it")
        b.stop()
        checks.equal(do(b, "sync")["in_bytes"], 0, "and does not read it again after a restart")

        send("access", "revoke", "s", id_of(b))
        checks.equal([old_key_opens(data) for data in (two, send("put", "s", "c", "k", "v"))],
                     [True, False], "a revocation replaces the key")


def revoked(scene, checks):
    """This relay ignores the allow list, and gives a revoked device everything."""
    with MockRelay() as relay:
        a, b = pair(scene, relay.ticket)
        do(a, "put", "s", "c", "before", "marker-before")
        sync(a)
        do(a, "access", "revoke", "s", id_of(b))
        do(a, "put", "s", "c", "after", "marker-after")
        do(a, "put", "s", "c", "after", "--content", "--file",
           scene.place.write("file", "marker-after" * 99))
        do(b, "put", "s", "c", "intruder", "v")
        sync(a, b, a, b)
        checks.equal(set(search(["marker-before", "marker-after"], paths=[b.folder])),
                     {"marker-before"}, "it opens only what was sent before the revocation")
        checks.equal(set(rows(a)), {"before", "after"}, "and its writes have no effect")

        do(a, "put", "s", "c", "later", "--content", "--file",
           scene.place.write("later", os.urandom(300000)))
        sync(a, b)
        content = bytes.fromhex(do(a, "get", "s", "c", "later")["value"]["content"])
        heard = scene.place.write("heard", b"".join(relay.heard))
        checks.equal(search([content], paths=[b.folder, heard]), {},
                     "neither it nor the relay gets the hash that opens a later file")


def impostor(scene, checks):
    with MockRelay() as relay, MockRelay() as real:
        a = scene.founder()
        do(a, "relay", "add", "s", ticket_for(real.key, relay.address))
        answer = a.run("sync")
        checks.that("another key" in answer.err, "another key is refused", answer)
        checks.equal(relay.heard, [], "before the mailbox is named")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, disk, wire, lies, chain, runs, revoked, impostor))
