#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that only the local user publishes ignored files, and that ignored files are not
downloaded. Arguments select cases by name."""

import hashlib
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import support
from test_folder_stale import Lab, do, write

RULES = ".env\nward/\n/scans/*\n" + "# Too long to be stored inside its key.\n" * 4
SECRETS = (".env", "scans/x", "ward/list")


def expect(lab: Lab, what: str, sent: str = "", held: tuple[str, ...] = ()) -> None:
    lab.settle()
    items = lab.settle()["items"]
    leaked = [str(path.relative_to(lab.here)) for path in lab.here.rglob("*")
              if ".meshsync" not in path.parts and path.is_file()
              and path.read_bytes().startswith(b"secret")]
    lab.equal(sorted(leaked), sent.split(), f"{what}: the sent files")
    lab.equal([item["path"] for item in items if item["detail"].startswith("held")], sorted(held),
              f"{what}: the held files")


def begin(lab: Lab, *options: str, rules: dict[str, bytes] | None = None) -> None:
    lab.there.mkdir(exist_ok=True)
    for name in SECRETS:
        write(lab.there / name, "secret")
    for name, text in ({".meshignore": RULES.encode()} if rules is None else rules).items():
        (lab.there / name).write_bytes(text)
    do(lab.a, "folder", "sync", "s")
    lab.a.start()
    lab.join()
    lab.add(*options)


def peer(lab: Lab, act: str) -> None:
    begin(lab)
    expect(lab, "at first")
    rules = lab.here / ".meshignore"
    if act == "renames":
        lab.b.kill()
        rules.rename(lab.here / "rules")
    elif act == "erases":
        do(lab.a, "erase", "s", "f", ".meshignore")
    else:
        do(lab.a, "put", "s", "f", ".env", "theirs")
        rules.write_text(RULES + "!*\n")
    expect(lab, "after the change", held=SECRETS)


def holds(lab: Lab) -> None:
    begin(lab)
    lab.settle()
    (lab.here / ".meshignore").write_text("other\n")
    expect(lab, "after the change", held=SECRETS)
    (lab.there / ".env").rename(lab.there / ".env~")
    for name in (".env", "scans/y", "ward/list", "ward/new", "public"):
        write(lab.there / name, "secret 2")
    held = (".env", ".env~", "scans/x", "scans/y", "ward/list", "ward/new")
    expect(lab, "after edits", "public", held)
    do(lab.b, "folder", "approve", "s", "scans", "ward/new", "--publish")
    for name in ("scans/z", "ward/new", "ward/next"):
        write(lab.there / name, "secret 3")
    sent = "public scans/x scans/y scans/z ward/new"
    expect(lab, "after approval", sent, (".env", ".env~", "ward/list", "ward/next"))
    (lab.there / ".meshignore").write_text(".env*\nward\n")
    expect(lab, "ignored again", sent)
    lab.b.stop()
    (lab.there / ".meshignore").write_text(".env~\nward\n")
    expect(lab, "after a local edit", f".env {sent}")


def once_synced(lab: Lab) -> None:
    begin(lab)
    lab.settle()
    (lab.there / ".meshignore").write_text(RULES + "edited\nsame\n")
    lab.settle()
    do(lab.b, "folder", "sync", "s", "--peers", "1")
    write(lab.there / "edited", "secret")
    (lab.here / ".meshignore").write_text(RULES)
    expect(lab, "an edit from while it was ignored", held=("edited",))


def lost_node(lab: Lab) -> None:
    begin(lab)
    lab.settle()
    do(lab.b, "backup", lab.backup)
    lab.add("--ignore", "later")
    write(lab.there / "later", "secret")
    (lab.here / ".meshignore").unlink()
    expect(lab, "after the deletion", held=SECRETS)
    for event in ("restore", "repair", "rejoin"):
        lab.lose_node(event)
        expect(lab, f"after {event}", held=(*SECRETS, "later"))


def conflict(lab: Lab) -> None:
    (lab.here / ".meshignore").write_text(RULES + "!.env\n")
    begin(lab, rules={".meshignore": b".env\n!ward\n"})
    expect(lab, "a newcomer with other rules")
    do(lab.a, "put", "s", "f", ".meshignore", ".env")
    expect(lab, "resolved by the peer", held=SECRETS[1:])


def resolved_here(lab: Lab) -> None:
    begin(lab)
    lab.settle()
    lab.b.stop()
    (lab.there / ".meshignore").write_text(RULES + "mine\n")
    (lab.here / ".meshignore").write_text("theirs\n")
    do(lab.a, "folder", "sync", "s")
    expect(lab, "during the conflict")
    mine, = (path for path in lab.there.glob(".meshignore*") if "mine" in path.read_text())
    mine.unlink()
    expect(lab, "the peer's version remains", held=SECRETS)


def vanished(lab: Lab) -> None:
    begin(lab)
    lab.settle()
    (lab.there / ".meshignore").unlink()
    expect(lab, "without the file", held=SECRETS)
    lab.b.stop()
    moved = (lab.there / ".env").rename(lab.there / "env")
    if int(subprocess.check_output(["stat", "-c%W", moved])) > 0:  # It has a time of birth.
        write(moved, "secret 2")
    expect(lab, "renamed and edited", held=("env", *SECRETS[1:]))


def replaced(lab: Lab) -> None:
    begin(lab, "--ignore", RULES, rules={})
    lab.add("--ignore", ".env")
    expect(lab, "before the first run", held=SECRETS[1:])
    lab.add("--ignore", "other")
    expect(lab, "while running", held=SECRETS)


def link(lab: Lab) -> None:
    lab.there.mkdir()
    (lab.there / ".meshignore").symlink_to(".gitignore")
    do(lab.a, "content", "want", "s", "f", "--match", ".gitignore", "ask")
    begin(lab, rules={".gitignore": RULES.replace("\n", "\r\n").encode("utf-8-sig")})
    expect(lab, "through the link")
    (lab.here / ".gitignore").write_text("")
    expect(lab, "the peer empties the target", held=SECRETS)


def as_saved(lab: Lab) -> None:
    write(lab.there / "privé", "secret")
    begin(lab, rules={".meshignore": ".env\nprivé".encode("latin-1"), "ward/.meshignore": b"/list",
                      "scans/.meshignore": "x".encode("utf-16")})
    expect(lab, "in subdirectories", held=("scans/x",))
    (lab.here / "ward/.meshignore").unlink()
    do(lab.a, "put", "s", "f", ".env", "theirs")
    expect(lab, "one is deleted", held=SECRETS[1:])
    (lab.there / ".meshignore").write_text(".env\nprivé", encoding="utf-16")
    assert support.until(lambda: "UTF-16" in do(lab.b, "folder", "status", "s").out, 60)
    (lab.there / ".meshignore").write_text(".env\nprivé", encoding="utf-8")
    assert support.until(lambda: lab.a.run("folder", "sync", "s").code == 0, 60)
    expect(lab, "after a version in UTF-16", held=SECRETS[1:])


def kept_state(lab: Lab) -> None:
    """The files as release 0.4 leaves them when it is killed after installing a peer's rules."""
    meta = lab.there / ".meshsync"
    begin(lab)
    lab.settle()
    lab.b.stop()
    (meta / "private").mkdir(exist_ok=True)
    (meta / "private" / hashlib.blake2b(b"ward", digest_size=16).hexdigest()[:16]).touch()
    (meta / "patterns").write_bytes(b".env\n\0scans\n\0")
    (meta / "patterns.peer").touch()
    (lab.there / ".meshignore").write_text("other")
    expect(lab, "after the start", held=SECRETS)


def options(lab: Lab) -> None:
    begin(lab, "--ignore", RULES, "--receive-only", rules={})
    lab.add()
    lab.equal(lab.settle()["receive_only"], True, "a switch stays")
    lab.add("--reset", "--ignore", RULES)
    lab.there = Path(shutil.move(lab.there, lab.old))
    lab.add("--modes")
    expect(lab, "moved, with another option")
    lab.add("--reset")
    expect(lab, "after a reset", " ".join(SECRETS))


def removed(lab: Lab) -> None:
    begin(lab, "--ignore", RULES, rules={})
    do(lab.b, "folder", "remove", "s")
    lab.add()
    expect(lab, "added again without the patterns", held=SECRETS)


def downloads(lab: Lab, route: str, rules: str = "") -> None:
    def has_arrived(name: str) -> bool:
        if route == "direct":
            lab.settle()
        elif route == "relay":
            for node in (lab.b, lab.a, lab.b):
                node.run("sync", "--timeout", "3")
        else:
            for flags in (("--no-content",), ()):
                for path in (lab.old, lab.backup):
                    path.unlink(missing_ok=True)
                do(lab.b, "bundle", "request", "s", lab.old)
                do(lab.a, "bundle", "create", "s", lab.backup, "--since", lab.old, *flags)
                do(lab.b, "bundle", "apply", lab.backup, "--trust")
        return (lab.there / name).exists()

    for name in ("1.ckpt", "2.ckpt"):
        (lab.here / name).write_text(hashlib.shake_128(name.encode()).hexdigest(100_000))
    do(lab.a, "tag", "s", "v1")
    if rules:
        (lab.here / rules).write_text(RULES + "*.ckpt\n")
        if rules != ".meshignore":
            (lab.here / ".meshignore").symlink_to(rules)
        do(lab.a, "folder", "sync", "s")
    if route == "direct":
        lab.a.start()
    elif route == "relay":
        with socket.create_server(("127.0.0.1", 0)) as probe:
            address = f"127.0.0.1:{probe.getsockname()[1]}"
        relay = lab.place.node("relay")
        mailbox = do(relay, "relay", "create", "s", "--address", address).out.strip()
        relay.start(listen=[address])
        do(lab.a, "relay", "add", "s", mailbox)
    lab.join()
    do(lab.a, "access", "grant", "s", do(lab.b, "id").out.strip(), "member")
    lab.add(*(() if rules else ("--ignore", "*.ckpt")))
    assert support.until(lambda: has_arrived(rules or "same"), 60)
    if route == "direct":
        do(lab.b, "wait", "s", "--content")
    stored = do(lab.b, "--json", "content", "info", "s").one()["stored_bytes"]
    lab.equal(stored < 50_000, True, f"ignored files are not among the {stored} stored bytes")
    if route == "direct":
        received = do(lab.b, "--json", "content", "info", "s").one()["received_bytes"]
        lab.equal(received < 50_000, True, f"nor among the {received} received bytes")
        if rules == ".meshignore":
            wait = ("wait", "s", "--content", "--peers", "1", "--timeout", "1")
            assert support.until(lambda: "does not ignore them" in lab.a.run(*wait).err, 60)
        lab.equal(do(lab.b, "get", "s", "f", "2.ckpt").out == (lab.here / "2.ckpt").read_text(),
                  True, "a read fetches the file")
    lab.add("--reset", *(("--ignore", "!1.ckpt") if rules else ()))
    assert support.until(lambda: has_arrived("1.ckpt"), 60)


CASES: list[tuple[Callable[..., None], tuple[str, ...]]] = [
    *((peer, (act,)) for act in ("negates", "renames", "erases")),
    *((case, ()) for case in (holds, once_synced, lost_node, conflict, link, as_saved, kept_state,
                              options, resolved_here, vanished, replaced, removed)),
    *((downloads, case) for case in (("direct", ".meshignore"), ("direct", ".gitignore"),
                                     ("relay", ".meshignore"))),
    *((downloads, (route,)) for route in ("direct", "relay", "bundle"))]


def test(checks: support.Checks) -> None:
    for case, arguments in CASES:
        name = "-".join([case.__name__, *arguments])
        if name.startswith(tuple(sys.argv[1:]) or ""):
            with support.Place("folder-private") as place:
                try:
                    case(Lab(checks, place, name), *arguments)
                except AssertionError as failure:
                    checks.that(False, f"{name} runs to its end", failure)


if __name__ == "__main__":
    support.main(test)
