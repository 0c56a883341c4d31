#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that tokens and folders stay with their space, that a device learns its role when it joins
again, and that one sync round carries the grants of a space with a label."""

import pathlib
import shutil

from devices import WAIT_SECONDS, do, found, gets, has, id_of, shows, ticket
from http_support import Api
from support import Place, main, until


def tokens(place, checks, creator=None):
    """`creator` is the program that writes the tokens, if it is an earlier release."""
    api, team = Api(checks, place), place.node("team")
    node, program = api.node, api.node.program
    node.stop()
    found(team, *(("--version", 3) if creator else ()))
    shutil.rmtree(node.folder)  # An earlier release refuses a node that this one has opened.
    node.program = creator or program
    do(node, "space", "join", ticket(team), "--as", "kept")
    do(node, "space", "create", "taken")
    kept, taken = (api.token(name, "read", "--space", name) for name in ("kept", "taken"))
    do(node, "space", "leave", "taken", "--erase")
    do(node, "space", "create", "taken")
    node.program = program
    api.start()
    api.expect(200, "GET", "/v1/spaces/kept", token=kept)
    api.expect(401, "GET", "/v1/spaces/taken", token=taken)
    checks.equal([one["name"] for one in do(node, "token", "list") if one.get("space_erased")],
                 ["taken"], "the list marks the token")
    do(node, "space", "leave", "kept", "--erase", "--force")
    do(node, "space", "create", "kept")
    api.expect(401, "GET", "/v1/spaces", token=kept)
    do(node, "space", "join", ticket(team), "--as", "renamed")
    api.expect(200, "GET", "/v1/spaces/renamed", token=kept)
    api.expect(403, "GET", "/v1/spaces/kept", token=kept)


def folders(place, checks):
    node, directory = place.node("node"), pathlib.Path(place.path("directory"))
    found(node)
    do(node, "folder", "add", "s", directory)
    (directory / "note").write_text("text")
    do(node, "space", "leave", "s", "--erase", "--force")
    found(node)
    checks.equal(do(node, "folder", "status", "s")[0]["folders"], [], "a new space has no folder")
    checks.that((directory / "note").exists(), "the files stay")


def a_second_ticket(place, checks):
    founder, guest = place.node("founder"), place.node("guest")
    found(founder)
    do(guest, "space", "join", ticket(founder))
    first = do(founder, "space", "invite", "s", "--list")[0]["id"]
    do(founder, "space", "invite", "s", "--withdraw", first)
    do(guest, "collection", "s", "r", "--type", "register")
    do(guest, "put", "s", "r", "early", "x")
    second = ticket(founder, "--role", "reader", "--uses", "1")
    checks.that(guest.run("space", "join", second, "--as", "other").code != 0
                and has(guest, "early"), "a failed join undoes nothing")
    joined = do(guest, "space", "join", second)[0]
    checks.that(not has(guest, "early"), "a reader keeps no write")
    checks.equal(joined["role"], "reader", "join names the role")
    assert founder.start()
    checks.that(until(lambda: "role reader" in guest.run("sync", "--peer", founder.address()).err,
                      WAIT_SECONDS), "and so does the first sync")


def rounds_with_a_label(place, checks):
    founder, hub, laptop = (place.node(name) for name in ("founder", "hub", "laptop"))
    found(founder, "--require-label", "eu")
    do(founder, "put", "s", "r", "first", "x")

    def sync(node, peer):
        return node.run("sync", "--peer", peer.address()).code == 0

    for node in (hub, laptop):
        do(node, "space", "join", ticket(founder))
        do(founder, "access", "grant", "s", id_of(node), "writer", "--label", "eu")
        assert node.start()
        checks.that(sync(founder, node) and gets(node, "first"), "a round reaches a newcomer")
        node.stop()
    do(laptop, "put", "s", "r", "second", "x")
    assert hub.start()
    checks.that(sync(laptop, hub) and gets(hub, "second"), "and a member that lacks our grant")
    keys = do(laptop, "key", "rotate")[0]
    do(hub, "put", "s", "r", "third", "x")
    checks.that(not sync(laptop, hub) and shows(hub, keys["id"], "unlabelled")
                and not has(laptop, "third"), "a new key announces itself, and receives nothing")
    assert sync(founder, hub)
    do(founder, "access", "replace", "s", keys["previous"], keys["id"][:16], "--label", "eu")
    checks.that(sync(founder, hub) and sync(laptop, hub) and has(laptop, "third"), "until now")
    checks.that(f"later key {keys['id'][:16]}" in founder.run(
        "access", "revoke", "s", keys["previous"], "--stolen").err, "revoke names the other key")


def test(checks):
    for part in (tokens, folders, a_second_ticket, rounds_with_a_label):
        with Place("dependent") as place:
            part(place, checks)


if __name__ == "__main__":
    main(test)
