#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that every time or duration argument in --help accepts the standard forms, and rejects
ambiguous forms and times before the space existed. bindings/python/tests/test_times.py compares the
parsed values with oracles."""

import os
import re
import subprocess
import time
from datetime import UTC, datetime

import placeholders
from support import Place, main

# A valid command line for each command that has such an option.
LINES = {
    "token create": "t --role read", "audit log": "", "doctor": "s --mesh", "survey": "s",
    "put": "s r k2 v", "get": "s r k", "del": "s r k2", "scan": "s r", "incr": "s n k",
    "add": "s e k2 x", "remove": "s e k2 x", "members": "s e k", "mset": "s m k2 f v",
    "mget": "s m k", "mdel": "s m k2 f", "txn": "s", "import": "s r -", "export": "s r",
    "list": "s m list", "text": "s m text",
    "watch": "s --from start --limit 1", "conflicts": "s", "wait": "s", "sync": "", "run": "",
    "diff": "s", "tag": "s new", "undo": "s --dry-run", "collection": "s policy --type register",
    "lineage": "s r", "profile": "s r", "sql": "s SELECT*FROM\"r\"",
    "share": "no-such-folder", "clone": "no-ticket copy", "project create": "absent",
    "push": "absent/x", "pull": "absent/x", "log": "absent/x", "prune": "absent/x --keep 1",
    "ls": "./absent", "cat": "./absent", "rules": "s r", "quarantine": "s r",
    "branch": "s r copy", "space caught-up": "s", "space resync": "s",
    "task aggregate": f"s {0:064}", "task submit": f"s {0:064} -", "task result": f"s {0:064} 1",
    "space compact": "s --dry-run", "space invite": "s", "content info": "s files k",
    "content flush": "s", "storage sync": "absent",
    "content pin": "s p files", "folder sync": "f", "folder get": "f", "folder restore": "f"}
INPUT = {"txn": '{"op":"put","collection":"r","key":"k2","value":1}\n',
         "import": '{"key":"k2","value":1}\n'}
DURATIONS = ("1h30min", "PT1H30M", "PT1,5H")


def ask(node, name, option, text, *more):
    if (name, option) == ("text", "--base"):  # Against the right base, this changes nothing.
        return node.json(name, *LINES[name].split(), "--file", "-", option, text, data="old")
    answer = node.json(*name.split(), *LINES[name].split(), *more, *filter(None, [option, text]),
                       data=INPUT.get(name))
    if name == "branch" and answer.code == 0:
        answer = node.json("export", "s", "copy")
        node.run("branch", "s", "copy", "--delete")
    if name == "tag" and answer.code == 0:
        answer = node.json("export", "s", "r", "--at", "new")
        node.run("tag", "s", "new", "--delete")
    return answer


def forms(seconds):
    """Spellings of one whole second, most of them by GNU date."""
    at = datetime.fromtimestamp(seconds, UTC)
    return [f"{at:%Y%m%dT%H%M%S}Z", f"{at:%G-W%V-%uT%H:%M:%S}", f"{at:%Y-%jT%H:%M:%S},0+00",
            *(subprocess.check_output(["date", "-d", f"@{seconds}", option], text=True,
                                      env={**os.environ, "TZ": "NST3:30"}).strip()
              for option in ("-Ins", "-R", "--rfc-3339=ns"))]


def versions(checks, node, uses, seconds):
    texts = forms(seconds)
    device = node.json("id").one()["id"]
    for name, option in uses:
        more = ("--by", device) if (name, option) == ("undo", "--until") else ()
        wanted = ask(node, name, option, f"time:{seconds * 1000}", *more)
        checks.that(wanted.code <= 1 and not wanted.error(), f"{name} {option}", wanted)
        for text in texts:
            answer = ask(node, name, option, text, *more)
            checks.that((answer.code, answer.out) == (wanted.code, wanted.out),
                        f"{name} {option} {text}", answer)
        if name == "audit log":  # It concerns no single space.
            continue
        for text, hint in ((f"time:{seconds}", "seconds"), ("2016-07-01T12:00Z", "before")):
            answer = ask(node, name, option, text, *more)
            checks.that(answer.code == 2 and hint in answer.err and
                        re.search(r"created at 2\d{3}-", answer.err), f"{name} {option} {text}",
                        answer)
    checks.equal([node.run("get", "s", "r", "k", "--at", text).out for text in texts],
                 ["old\n"] * len(texts), "all of them are between the two writes")
    checks.equal(node.run("diff", "s", texts[0], "2016-07-01").code, 2, "diff's second version")
    checks.equal(ask(node, "undo", "--since", "2016-07-01", "--by", device).code, 0,
                 "an early bound on the writes of one device is harmless")


def durations(checks, node, uses):
    for index, (name, option) in enumerate(uses):
        for text, hint in (("5m", "min"), ("P1M", "P30D")):
            answer = ask(node, name, option, text)
            checks.that(answer.code == 2 and hint in answer.err and option in answer.err,
                        f"{name} {option} {text}", answer)
        if name == "run":
            checks.that(node.start(extra=(option, "P1DT12H")) and node.stop() == 0, f"run {option}")
        elif name in ("share", "clone", "push", "pull", "log", "ls", "cat", "prune",
                      "project create", "storage sync"):
            # They get as far as their first argument.
            answer = ask(node, name, option, "PT1H30M")
            checks.that(answer.error() and option not in answer.err, f"{name} {option}", answer)
        elif name == "sync":  # Without a peer, it waits for the whole timeout.
            checks.equal(ask(node, name, option, "PT0,05S").error().get("name"),
                         "MESHSYNC_E_TIMEOUT", f"sync {option}")
        else:
            for text in DURATIONS if name == "collection" else [DURATIONS[index % len(DURATIONS)]]:
                answer = ask(node, name, option, text)
                shown = name != "collection" or re.search("5400000|90min", answer.out)
                # These find that the node is not running, or has no such task or no cold tier.
                code = 1 if name.startswith(("doctor", "task")) else 5 * (name == "content flush")
                checks.that(answer.code == code and shown, f"{name} {option} {text}", answer)
            if name == "collection":
                ask(node, name, option, "off")


def expiry(checks, node):
    def expires_ms(text):
        before = {row["id"] for row in node.json("space", "invite", "s", "--list").lines()}
        node.run("space", "invite", "s", "--expires", text)
        rows = node.json("space", "invite", "s", "--list").lines()
        return next((row["expires_ms"] for row in rows if row["id"] not in before), 0)

    for text in forms(4_000_000_000)[::2]:
        checks.equal(expires_ms(text), 4_000_000_000_000, f"--expires {text}")
    for text, seconds in (("P30D", 30 * 86400), ("20269999", 20269999)):
        checks.that(abs(expires_ms(text) / 1000 - time.time() - seconds) < 60, f"--expires {text}")
    for text in ("2016-07-01", "0", str(int(time.time())), f"{datetime.now(UTC):%Y%m%d}"):
        checks.equal(ask(node, "space invite", "--expires", text).code, 2, f"--expires {text}")


def tags(checks, node):
    """Release 0.2 allowed these names, which now also spell a time."""
    for name in ("29260701", "2926-W27", "2926182", "2926-07-01t12:00"):
        checks.equal(node.run("tag", "s", name).code, 0, f"the tag {name}")
        node.run("put", "s", "r", name, "later")
        node.run("tag", "s", f"of-{name}", "--at", name)
        codes = [node.run("get", "s", "r", name, "--at", at).code for at in (name, f"of-{name}")]
        checks.equal(codes, [1, 1], f"{name} is the tag")
        node.run("tag", "s", name, "--delete")
        checks.equal(node.run("get", "s", "r", name, "--at", name).out,
                     "later\n" if ":" in name else "", "a bare date stays the name of a tag")


def test(checks):
    found = list(placeholders.uses())
    duration_uses = placeholders.taking(found, "S", "SPAN")
    # The VERSION argument of undo is the token of a commit, never a time.
    time_uses = [use for use in placeholders.taking(found, "T", "VERSION") if use != ("undo", None)]
    checks.equal({name for name, _ in duration_uses + time_uses}, set(LINES), "all are tested")
    checks.equal([(name, option) for name, option, _, description in found
                  if re.search(r"\b(seconds|duration|time)\b", description)
                  and (name, option) not in duration_uses + time_uses], [],
                 "no other placeholder stands for a time")
    with Place("times") as place:
        node = place.node("node")
        node.run("space", "create", "s")
        for name, kind in (("r", "register"), ("n", "counter"), ("e", "set"), ("m", "map")):
            node.run("collection", "s", name, "--type", kind)
        node.run("collection", "s", "files", "--type", "register")
        node.run("space", "create", "f")
        node.run("folder", "add", "f", place.path("data"))
        for value in ("old", "new"):
            node.run("put", "s", "files", "k", "--content", "--file", "-", data=value)
            node.run("put", "s", "r", "k", value)
            node.run("add", "s", "e", "k", value)
            node.run("mset", "s", "m", "k", "f", value)
            node.run("list", "s", "m", "list", "--insert", "end", value)
            node.run("text", "s", "m", "text", "--file", "-", data=value)
            if value == "old":  # Some forms have no fraction, so a second has to begin.
                seconds = int(time.time() + 0.01) + 1
                time.sleep(max(0, seconds + 0.01 - time.time()))
        versions(checks, node, time_uses, seconds)
        durations(checks, node, duration_uses)
        expiry(checks, node)
        tags(checks, node)


if __name__ == "__main__":
    main(test)
