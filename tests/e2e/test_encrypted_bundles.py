#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that only the members can open an encrypted bundle, as a file or a stream, and that a
damaged one changes nothing."""

import contextlib
import os
import pathlib
import subprocess

import envelope_reader
from devices import WAIT_SECONDS, do, found, has, id_of, ticket
from marker_search import search
from support import MESHNODE, Place, main, until
from test_envelopes import seed_of

VALUE, CONTENT = "marker-of-a-value", "marker-of-a-content"


def piped(node, *words, data=b""):
    return subprocess.run([MESHNODE, "-d", node.folder, *words], input=data, check=True,
                          capture_output=True, timeout=WAIT_SECONDS).stdout


def members_only(place, checks):
    founder, member = place.node("founder"), place.node("member")
    found(founder)
    content = CONTENT.encode() + os.urandom(1500000)
    do(founder, "put", "s", "r", "secret", VALUE)
    do(founder, "put", "s", "r", "file", "--content", "--file", place.write("file", content))
    do(member, "space", "join", ticket(founder))
    create = ("bundle", "create", "s", "--encrypt", "--content")
    request, bundle = place.path("request"), place.path("bundle")
    do(member, "bundle", "request", "s", request)
    checks.that("not a known member" in founder.run(*create, bundle, "--since", request).err
                and not os.path.exists(bundle), "a request does not make a recipient")
    piped(founder, "bundle", "apply", "-", data=piped(member, *create, "-"))
    report = do(founder, *create, bundle, "--since", request)[0]
    whole = pathlib.Path(bundle).read_bytes()
    checks.equal((report["recipients"], report["bytes"]), (2, len(whole)), "the report")
    checks.equal(search([VALUE, CONTENT], [bundle]), {}, "the data is hidden")
    checks.that(bytes.fromhex(id_of(founder)) in whole and bytes.fromhex(id_of(member)[:16])
                in whole, "the devices are not")
    flipped = [whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1:]
               for at in (19, 23, 30, 60, 90, 120, 180, 300, len(whole) // 2, len(whole) - 1)]
    for damaged in (*flipped, whole[:200], whole[:-81], whole[:-1], whole + b"x"):
        checks.that(member.run("bundle", "apply", place.write("damaged", damaged)).code > 0
                    and not has(member, "secret"), "a damaged bundle changes nothing")
    piped(member, "bundle", "apply", "-", data=whole)
    checks.that(piped(member, "get", "s", "r", "file", "--file", "-") == content, "files arrive")
    do(founder, "access", "revoke", "s", id_of(member))
    checks.equal(do(founder, *create, place.path("next"), "--since", bundle)[0]["changes"], 1,
                 "an encrypted bundle is a base")
    checks.that("for other devices" in member.run("bundle", "apply", place.path("next")).err,
                "a revoked device cannot open a later bundle")


def granted(place):
    """Return a founder and a newcomer that has sent it nothing but its id."""
    founder, member = place.node("founder"), place.node("member")
    found(founder)
    do(member, "space", "join", ticket(founder))
    do(founder, "access", "grant", "s", id_of(member), "writer")
    return founder, member


def compacted(place, checks):
    founder, member = granted(place)
    old, new = os.urandom(100000), os.urandom(100000)
    do(founder, "put", "s", "r", "file", "--content", "--file", place.write("old", old))
    do(founder, "tag", "s", "v1")
    do(founder, "put", "s", "r", "file", "--content", "--file", place.write("new", new))
    do(founder, "space", "compact", "s")
    whole = piped(founder, "bundle", "create", "s", "-", "--encrypt", "--content")
    _, _, signature = envelope_reader.read(whole, seed_of(member))
    other = piped(founder, "bundle", "create", "s", "-", "--plaintext")
    forged = envelope_reader.rewrite(whole, seed_of(member), other, signature)
    checks.that("damaged" in member.run("bundle", "apply", "-", data=forged).err,
                "a recipient cannot substitute another valid bundle")
    checks.equal(do(member, "bundle", "apply", "-", data=whole)[0]["installed"], 1, "a snapshot")
    get = ("get", "s", "r", "file", "--file", "-")
    checks.that(piped(member, *get) == new, "the current file arrives")
    checks.that(piped(member, *get, "--at", "v1") == old, "and the tagged one")


def revoked_meanwhile(place, checks):
    """A full pipe holds the creator between the changes and the files."""
    founder, member = granted(place)
    do(founder, "put", "s", "r", "first", "--content", "--file", place.write("first", b"x" * 999))
    do(founder, "put", "s", "r", "k", "--file",
       place.write("value", VALUE.encode() + os.urandom(3000000)))
    assert founder.start()
    with subprocess.Popen([MESHNODE, "-d", founder.folder, "bundle", "create", "s", "-",
                           "--encrypt", "--content"], bufsize=0, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as process:
        data = process.stdout.read(1)
        do(founder, "access", "revoke", "s", id_of(member))
        do(founder, "put", "s", "r", "later", "--content", "--file",
           place.write("later", CONTENT.encode() + os.urandom(300000)))
        rest, error = process.communicate(timeout=WAIT_SECONDS)
    checks.that(process.returncode > 0 and b"revoked meanwhile" in error, "it fails", error)
    data, plain = data + rest, b""
    with contextlib.suppress(ValueError):
        for part in envelope_reader.segments(data, *envelope_reader.stream(data, seed_of(member))):
            plain += part
    checks.equal((VALUE.encode() in plain, CONTENT.encode() in plain), (True, False),
                 "the unfinished stream has nothing from after the revocation")


def with_a_secret(place, checks):
    node = place.node("node")
    secret = place.write("secret", os.urandom(32).hex().encode())
    os.chmod(secret, 0o600)
    unlock = ("--secret-file", secret)
    create = ("bundle", "create", "s", "-", *unlock)
    found(node)
    do(node, "put", "s", "r", "k", "--file", place.write("value", VALUE.encode() * 100000))
    do(node, "key", "protect", "--new-secret-file", secret, "--cost", "minimal")
    checks.that(VALUE.encode() not in piped(node, *create, "--encrypt"), "a protected key signs")
    do(node, "encrypt", *unlock)
    checks.that(VALUE.encode() not in piped(node, *create), "an encrypted node encrypts by default")
    plain = piped(node, *create, "--plaintext", "--no-content")
    checks.that(VALUE.encode() in plain, "unless it is told not to")
    with subprocess.Popen([MESHNODE, "-d", node.folder, "bundle", "apply", "-", *unlock],
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        def spooled():
            return any(".spool-" in os.path.realpath(fd) and fd.stat().st_size >= 1 << 20
                       for fd in pathlib.Path(f"/proc/{process.pid}/fd").iterdir())
        process.stdin.write(plain[:-1])
        process.stdin.flush()
        checks.that(until(spooled, WAIT_SECONDS) and not search([VALUE], pids=[process.pid]),
                    "a plain stream is encrypted while it is buffered")
        process.stdin.write(plain[-1:])
    checks.equal(process.returncode, 0, "and is then applied")


def test(checks):
    for part in (members_only, compacted, revoked_meanwhile, with_a_secret):
        with Place("encrypted-bundles") as place:
            part(place, checks)


if __name__ == "__main__":
    main(test)
