#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that a reply to a bundle request costs what changed, and that a reader without the base
gets the whole file in a later round."""

import hashlib
import os
import pathlib

from support import ENCRYPTED, Answer, Checks, Node, Place, main, until

SIZE = 1_500_000


def version(step: int) -> bytes:
    """Each step changes every chunk, so copying chunks would save nothing."""
    data = bytearray(hashlib.shake_128(b"weights").digest(SIZE))
    for done in range(step):
        data[done::5000] = bytes(byte ^ 1 for byte in data[done::5000])
    return bytes(data)


def must(node: Node, *words: str, data: bytes = b"") -> Answer:
    answer = node.run(*words, data=data)
    assert answer.code == 0, (words, answer)
    return answer


def put(node: Node, key: str, step: int) -> None:
    must(node, "put", "s", "f", key, "--content", "--file", "-", data=version(step))


def read(node: Node, key: str) -> bytes:
    return must(node, "get", "s", "f", key, "--file", "-").raw


def reply(writer: Node, reader: Node) -> bytes:
    request = must(reader, "bundle", "request", "s", "-").raw
    return must(writer, "bundle", "create", "s", "-", "--since", "-", data=request).raw


def apply(reader: Node, bundle: bytes) -> tuple[int, int]:
    report = must(reader, "--json", "bundle", "apply", "-", data=bundle).one()
    return report.get("files", 0), report.get("files_missing", 0)


def follows(checks: Checks, a: Node, b: Node) -> None:
    def arrives(key: str, step: int) -> None:
        bundle = reply(a, b)
        checks.that(len(bundle) < SIZE / 100, f"step {step} is a patch", len(bundle))
        checks.equal(apply(b, bundle), (1, 0), "it counts as its file")
        checks.that(read(b, key) == version(step), "and yields its bytes")
        checks.equal(apply(b, bundle), (0, 0), "applying it again does nothing")

    put(a, "model", 1)
    arrives("model", 1)
    assert a.start()
    put(a, "model", 2)
    put(a, "model", 3)
    arrives("model", 3)
    put(a, "next/model", 4)
    until(lambda: len(reply(a, b)) < SIZE / 100, 60, 0.2)  # The node links it in the background.
    arrives("next/model", 4)
    a.stop()


def loses_the_base(checks: Checks, a: Node, b: Node) -> None:
    put(a, "model", 5)
    bundle = reply(a, b)
    checks.that(len(bundle) < SIZE / 100, "the reply counts on the base", len(bundle))
    for stored in pathlib.Path(b.folder).rglob("*.bin"):
        stored.chmod(0o600)
        stored.write_bytes(version(0)[::-1])
    files, missing = apply(b, bundle)
    checks.that(files == 0 and missing > 0, "a damaged base leaves the file missing", missing)
    apply(b, reply(a, b))  # It may count on the other file, whose damage is not yet known.
    checks.equal(apply(b, reply(a, b))[1], 0, "further rounds complete it")
    checks.that(read(b, "model") == version(5), "with the right bytes")


def erases(checks: Checks, a: Node, b: Node) -> None:
    secret = b"Ann-of-1-Old-Street"

    def holders(node: Node) -> list[pathlib.Path]:
        return [path for path in pathlib.Path(node.folder).rglob("*")
                if path.is_file() and secret in path.read_bytes()]

    must(a, "put", "s", "f", "model", "--content", "--file", "-", data=version(5) + secret)
    bundle = reply(a, b)
    checks.equal(apply(b, bundle), (1, 0), "the value arrives")
    checks.that(len(bundle) < SIZE / 100, "as a patch", len(bundle))
    stored = [any(path.suffix == ".pack" for path in holders(node)) for node in (a, b)]
    checks.equal(stored, [not ENCRYPTED] * 2, "both nodes store that patch")
    must(a, "erase", "s", "f", "model")
    must(b, "bundle", "apply", "-", "--trust", data=reply(a, b))
    apply(b, bundle)
    for node in (a, b):
        checks.equal(holders(node), [], "no patch keeps erased bytes, or brings them back")
        checks.that(read(node, "next/model") == version(4), "a dependant stays readable")


def test(checks: Checks) -> None:
    os.environ["MESHSYNC_UNFINISHED"] = "patches"
    with Place("bundle-patches") as place:
        a, b = place.node("a"), place.node("b")
        must(a, "space", "create", "s")
        must(a, "collection", "s", "f", "--type", "register")
        must(b, "space", "join", "-", data=must(a, "space", "invite", "s").raw)
        put(a, "model", 0)
        apply(a, must(b, "bundle", "create", "s", "-", "--plaintext").raw)
        apply(b, reply(a, b))
        apply(a, reply(b, a))
        follows(checks, a, b)
        loses_the_base(checks, a, b)
        erases(checks, a, b)


if __name__ == "__main__":
    main(test)
