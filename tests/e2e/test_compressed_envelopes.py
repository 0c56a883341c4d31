# SPDX-License-Identifier: Apache-2.0
"""Envelopes are compressed when all members accept that, and bundles on request. An independent
reader decodes both, and the kept samples stay usable."""

import ctypes
import ctypes.util
import io
import os
import tarfile
from pathlib import Path

import envelope_reader
from diagnosis import SECONDS, do, run_scenes
from mock_relay import varint
from support import ROOT, converged, main
from test_envelopes import seed_of
from test_relayed_spaces import admit, begin, status, sync, value

ZSTD = ctypes.CDLL(ctypes.util.find_library("zstd"))
TEXT = "".join(f"row {i % 999} of a table;" for i in range(70000))  # Over 1 MiB.


def expand(data):
    """Returns the messages with each COMPRESSED one decoded."""
    stream, out = io.BytesIO(data), b""
    while head := stream.read(5):
        content = stream.read(int.from_bytes(head[1:], "big"))
        if head[0] != 127:
            out += head + content
            continue
        units, frame, size = io.BytesIO(content), b"", 0
        while length := units.read(4):
            unit = io.BytesIO(units.read(int.from_bytes(length, "big")))
            assert unit.read(1) == b"\1"
            size += varint(unit)
            frame += unit.read()
        frame += b"\1\0\0"  # An empty last block.
        plain = ctypes.create_string_buffer(size)
        assert size == ZSTD.ZSTD_decompress(plain, ctypes.c_size_t(size), frame,
                                            ctypes.c_size_t(len(frame)))
        out += plain.raw
    return out


def write(scene, node, key):
    do(node, "put", "s", "c", key, "--file", scene.place.write("value", TEXT.encode()))


def sends_compressed(scene, node, key):
    write(scene, node, key)
    return sync(node)["out_bytes"] < len(TEXT) / 4


def envelopes(scene, checks):
    hub, a = begin(scene)
    write(scene, a, "k")
    for key in "xy":  # The envelope gets a file of its own.
        do(a, "put", "s", "c", key, os.urandom(40000).hex())
    b, c = admit(scene, a, "b"), admit(scene, a, "c")
    (data,) = (path.read_bytes() for path in Path(hub.folder).glob("mailboxes/*.bin"))
    checks.that(len(data) < len(TEXT) / 4 and value(c, "k") == TEXT,
                "a newcomer's first copy is compressed")
    _, plain, _ = envelope_reader.read(data, seed_of(c))
    messages = plain[21 + int.from_bytes(plain[17:21], "big") + 64:]
    checks.that(plain[16] == 5 and TEXT.encode() in expand(messages), "as specified")
    checks.that(sends_compressed(scene, c, "c"), "a newcomer knows what the others accept")
    assert b.start(listen=(), extra=["--compression", "4"])
    do(b, "wait", "s", "--relay", "--timeout", SECONDS)
    b.stop()
    checks.that(not sends_compressed(scene, c, "d"), "one member can decline")
    sync(b)
    checks.that(sends_compressed(scene, c, "e"), "and accept again")
    sync(a, b, c)
    checks.that(converged([a, b, c], "s", 0), "the members agree")


def bundles(scene, checks):
    a = scene.founder()
    b = scene.member(a, "b")

    def create(name, *options):
        do(a, "bundle", "create", "s", scene.place.path(name), *options)
        return Path(scene.place.path(name)).read_bytes()

    write(scene, a, "k")
    plain, packed = create("plain", "--plaintext"), create("packed", "--plaintext", "--compress")
    checks.that((plain[19], packed[19]) == (1, 5) and expand(packed[128:-32]) == plain[128:-32],
                "a compressed bundle has the same messages")
    text = os.urandom(999).hex()
    do(a, "put", "s", "c", "file", "--content", "--file", scene.place.write("file", text.encode()))
    do(a, "space", "compact", "s")
    checks.that(len(create("all", "--compress", "--encrypt", "--content")) < len(TEXT) / 4
                and len(create("next", "--since", scene.place.path("packed"))) < 9999,
                "it can be encrypted, and can be a base")
    do(b, "bundle", "apply", scene.place.path("all"))
    checks.that((value(b, "k"), value(b, "file")) == (TEXT, text), "it is applied")


def kept_samples(scene, checks):
    """Node a has a part of b's compressed envelope, and b has uploaded a part of the next one."""
    with tarfile.open(Path(ROOT, "tests/vectors/compressed-1.tar.gz")) as archive:
        archive.extractall(scene.place.folder)
    hub, a, b, c = map(scene.place.node, ("hub", "a", "b", "c"))
    for layout, key in ((5, "k"), (6, "file")):
        do(c, "bundle", "apply", scene.place.path(f"layout-{layout}"))
        checks.that(value(c, key) == "kept" * 99, f"layout {layout} is read")
    os.chdir(scene.place.folder)  # The relay's address is relative.
    assert hub.start(listen=["unix:relay.sock"])
    checks.that(sync(a)["in_bytes"] < 60_000 and sync(b)["out_bytes"] < 80_000, "the parts count")
    sync(a)
    os.chdir(ROOT)
    checks.that(converged([a, b], "s", 0) and status(a)["faults"] == 0, "the envelopes are read")


def test(checks):
    run_scenes(checks, envelopes, bundles)
    run_scenes(checks, kept_samples)


if __name__ == "__main__":
    main(test)
