#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a device without a space's required label receives none of its data by any route, and
that granting and withdrawing the label work."""

import os
import tarfile
from pathlib import Path

from devices import WAIT_SECONDS, do, found, gets, has, id_of, says, shows, ticket, without_label
from marker_search import search
from support import VERSION_1, ROOT, Place, main, until

VALUE, CONTENT = "marker-of-a-value", "marker-of-a-content"


def refused(checks, answer, text):
    checks.that(answer.code != 0 and text in answer.err, f"refused: {text}", answer)


def routes(place, checks):
    founder = place.node("founder")
    key = found(founder, "--require-label", "eu")
    for value in ("old", VALUE):
        do(founder, "put", "s", "r", "secret", value)
    do(founder, "put", "s", "r", "file", "--content", "--file",
       place.write("file", CONTENT.encode() + os.urandom(100000)))
    do(founder, "space", "compact", "s", "--force")
    founder.start()
    tickets = {"paris": ticket(founder, "--uses", 1), "open": ticket(founder),
               "mine": ticket(founder, "--mine"), "edited": without_label(ticket(founder))}
    paris, *others = nodes = [place.node(name) for name in tickets]
    for node, text in zip(nodes, tickets.values(), strict=True):
        said = node.run("space", "join", text).out
        node.id = id_of(node)
        waiting = f"grant the label eu to this device, {node.id}"
        node.start(peers=[paris.address()] if node is not paris else [])
        checks.that(shows(founder, node.id, "unlabelled"), "the administrator sees who waits")
        if text.startswith("mst3"):
            checks.that(waiting in said and says(node, waiting) and says(node, waiting, "doctor"),
                        "the newcomer sees what it waits for")

    grant = ("access", "grant", "s", paris.id[:8])
    refused(checks, founder.run(*grant, "writer"), "pass --label")
    refused(checks, founder.run(*grant, "writer", "--label", "EU"), "requires the label eu")
    do(founder, *grant, "reader", "--label", "eu")
    checks.that(gets(paris, "secret"), "the grant brings the data")
    checks.that(CONTENT in paris.run("get", "s", "r", "file", "--file", "-").out, "and the files")
    do(founder, *grant, "member")
    do(founder, "put", "s", "r", "promoted", "x")
    checks.that(gets(paris, "promoted"), "a member keeps the label with a new role")

    other = others[0]
    refused(checks, paris.run("access", "grant", "s", other.id, "reader", "--label", "eu"),
            "no administrator")
    refused(checks, founder.run("access", "replace", "s", paris.id, other.id), "pass --label")
    refused(checks, other.run("access", "recover", "s", "--label", "eu", data=key),
            "on a device that has the label")
    other.run("survey", "s", "--timeout", "0.2")
    bundle = place.path("bundle")
    do(founder, "bundle", "create", "s", bundle, "--content")
    checks.that(other.run("bundle", "apply", bundle).code != 0, "a bundle does not open")
    for words, text in ((("bundle", "create", "--plaintext"), "must be encrypted"),
                        (("audit", "export"), "pass --label eu")):
        refused(checks, founder.run(*words, "s", place.path("plain")), text)
    do(founder, "audit", "export", "s", place.path("plain"), "--label", "eu")
    do(paris, "bundle", "apply", bundle)
    checks.equal(search([VALUE, CONTENT], [bundle, *(node.folder for node in others)]), {},
                 "nothing reached the devices without the label")
    checks.that(VALUE in search([VALUE], [paris.folder]), "the search would find it")
    checks.that(VALUE in paris.run("export", "s", "r").out, "a member can still copy the data")

    do(founder, "access", "replace", "s", paris.id, other.id, "--label", "eu")
    do(founder, "put", "s", "r", "later", "x")
    checks.that(gets(other, "later") and shows(paris, paris.id, "removed"), "the label moves")
    checks.that(has(paris, "secret") and not has(paris, "later"), "only earlier data stays")
    refused(checks, founder.run(*grant, "writer"), "pass --label")
    refused(checks, paris.run("access", "recover", "s", data=key), "pass --label")
    do(paris, "access", "recover", "s", "--label", "eu", data=key)
    checks.that(gets(paris, "later"), "the recovery key can grant the label")


def through_a_relay(place, checks):
    relay, founder, guest = (place.node(name) for name in ("relay", "sender", "guest"))
    relay.start()
    mailbox = do(relay, "relay", "create", "--quota", "10MiB")[0]["ticket"]
    found(founder, "--require-label", "eu")
    do(founder, "put", "s", "r", "secret", VALUE)
    refused(checks, founder.run("relay", "add", "s", mailbox), "label")
    do(founder, "relay", "add", "s", mailbox, "--label", "eu")
    do(guest, "space", "join", ticket(founder))
    for node in (founder, guest):
        node.start(listen=())
    checks.that(shows(founder, id_of(guest), "unlabelled"), "the request arrives")
    do(founder, "wait", "s", "--relay")
    checks.equal(search([VALUE], [guest.folder, relay.folder]), {}, "but no data")
    do(founder, "access", "grant", "s", id_of(guest), "reader", "--label", "eu")
    checks.that(gets(guest, "secret"), "until the label is granted")


def configuration(place, checks):
    node = place.node("service")
    found(node, "--require-label", "eu")
    refused(checks,
            node.run("space", "create", "t", "--version", VERSION_1, "--require-label", "eu"),
            "version 1")
    file = place.write("conf", b"[space s]\nrequire_label = us\n")
    refused(checks, node.run("run", "--config", file), "does not require the label us")
    place.write("ticket", ticket(node).encode())
    file = place.write("conf", b"[space s]\nrequire_label = us\nticket_file = ticket\n")
    misled = place.node("misled")
    do(misled, "init")
    refused(checks, misled.run("run", "--config", file), "does not require the label us")
    checks.equal(do(misled, "space", "list"), [], "a wrong ticket leaves no space behind")
    started = place.path("started")
    driver = place.write("driver", f"""#!/bin/sh
read hello; case "$hello" in *'"check":true'*) exit;; esac
touch {started}; echo '{{"ready":true}}'; cat >/dev/null
""".encode())
    os.chmod(driver, 0o755)
    text = f"[space s]\nrequire_label = eu\n[sink out]\nspace = s\ndriver = {driver}\n"
    checks.that(node.start(extra=["--config", place.write("conf", text.encode())]), "it starts")
    checks.that(until(lambda: "space_label = eu" in node.json("connector", "list").out,
                      WAIT_SECONDS) and not os.path.exists(started), "a sink needs the label")
    place.write("conf", text.encode() + b"space_label = eu\n")
    do(node, "reload")
    checks.that(until(lambda: os.path.exists(started), WAIT_SECONDS), "and then runs")


def kept_sample(place, checks):
    """The archive has a founder's store, a ticket with a label and a mailbox, an encrypted bundle,
    and the key of a member that has not joined yet. Never write it again."""
    with tarfile.open(Path(ROOT, "tests/vectors/labelled-1.tar.gz")) as archive:
        archive.extractall(place.folder)
    founder, member, guest = (place.node(name) for name in ("founder", "member", "guest"))
    for node in (member, guest):
        said = node.run("space", "join", Path(place.path("ticket")).read_text()).out
        checks.that("grant the label eu" in said, "the ticket has the label", said)
        checks.equal(do(node, "relay", "status", "s")[0]["address"], "127.0.0.1:1", "and the relay")
    refused(checks, guest.run("bundle", "apply", place.path("bundle")), "for other devices")
    do(member, "bundle", "apply", place.path("bundle"))
    for node in (founder, member):
        checks.equal([node.run("get", "s", "r", key, "--file", "-").out
                      for key in ("secret", "file")], [VALUE, CONTENT * 100], "the data is whole")
        do(node, "verify", "s")
    refused(checks, founder.run("access", "grant", "s", id_of(guest), "writer"), "pass --label")
    do(founder, "access", "grant", "s", id_of(member), "reader", "--offline")  # It has the label.


def test(checks):
    for part in (routes, configuration, through_a_relay, kept_sample):
        with Place("residency") as place:
            part(place, checks)


if __name__ == "__main__":
    main(test)
