#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The exec sink runs programs without a shell, isolates a poison event, and leaves no process
behind. The example in docs/guides/connectors.md works as printed."""

import json
import os
import re
import subprocess
from functools import partial
from pathlib import Path

from harness import MESHNODE, ROOT, Place, concurrently, main, section, wait
from sink_support import put, txn


def lines(place, name):
    path = Path(place.path(name))
    return path.read_text().split("\n")[:-1] if path.exists() else []


def keys(place, name):
    return [json.loads(line)["data"]["key"] for line in lines(place, name)]


def trigger(place, name, script, arguments="", **settings):
    place.write(name + ".sh", script)
    return place.node(name).configure(section("sink", "x", settings, driver="exec",
                                              command=f"sh {name}.sh {arguments}")).start()


def processed(node, count):
    return wait(lambda: node.connector("x")["processed"] == count)


def has_ended(pid):
    try:
        return ") Z " in Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return True


def guide(checks, place):
    text = Path(ROOT, "docs/guides/connectors.md").read_text()
    text = text.split("## Run a program\n")[1].split("\n##")[0]
    for name, content in re.findall(r"<!-- file: (\S+) -->\n```\w+\n(.*?)```", text, re.DOTALL):
        place.write(name, content)
    node = place.node("guide", space=None)
    node.config = place.path("trigger.conf")
    node.start()

    def gives(line, output):
        done = subprocess.run(["bash", "-c", 'meshnode() { "$0" "$@"; }\n' + line, MESHNODE],
                              cwd=place.folder, env={**os.environ, "MESHNODE_DIR": node.folder},
                              capture_output=True, text=True, check=False)
        pattern = ".*".join(map(re.escape, output.split("...")))
        return done.returncode == 0 and re.fullmatch(pattern, done.stdout, re.DOTALL)
    for line, output in re.findall(r"(?m)^\$ (.*)\n((?:[^$`].*\n)*)", text):
        checks.that(wait(partial(gives, line, output)) if output else gives(line, "..."), line)


def quoting(checks, place):
    node = trigger(place, "quoting", 'printf "%s\\n" "$@" > words; cat > input',
                   r"""a\ b "c \"d\" \n" '' '$HOME|*' e'f g'h é""")
    txn(node, [put("$(echo a); `b`", 1)])
    processed(node, 1)
    checks.equal(lines(place, "words"), ["a b", r'c "d" \n', "", "$HOME|*", "ef gh", "é"], "words")
    checks.equal(keys(place, "input"), ["$(echo a); `b`"], "keys arrive as data")
    os.chmod(place.write("my program", "#!/bin/sh\n"), 0o755)
    for command, more, problem in (
            ("\"'./my program' '#channel'\"", {}, ""), ("cat > f", {}, "without a shell"),
            ('echo "$HOME"', {}, "without a shell"), ("sh -c 'a ; b'", {}, "unclosed quote"),
            ("./quoting.sh", {}, "not an executable"), ("true" + " a" * 256, {}, "too many"),
            ("true \\", {}, "backslash"), (None, {}, "command"), ("true", {"batch": 0}, "batch"),
            ("true", {"timeout": 0}, "timeout"), ("true", {"shell": "yes"}, "shell")):
        node.configure(section("sink", "x", more, driver="exec", command=command))
        answer = node.run("config", "check", node.config)
        checks.that(bool(answer.code) == bool(problem) and problem in answer.err, command, answer)


def poison(checks, place):
    node = trigger(place, "poison", r"""
        cat > batch
        echo >> runs
        if grep -q bad! batch; then printf 'first\nno \377good'; exit 2; fi
        if grep -q crash! batch; then kill -USR1 $$; fi
        cat batch >> accepted""")
    txn(node, [put(f"{i:03}", {77: "bad!", 199: "crash!"}.get(i)) for i in range(200)])
    wait(lambda: len(node.dead_letters("x")) >= 2)
    checks.equal([(letter["key"], letter["reason"]) for letter in node.dead_letters("x")],
                 [("077", "the program exited with code 2: no \ufffdgood"),
                  ("199", "the program was ended by signal 10")], "one letter for each poison")
    checks.equal(keys(place, "accepted"), [f"{i:03}" for i in range(199) if i != 77], "the others")
    checks.that(len(lines(place, "runs")) <= 32, "the search is binary")


def temporary_failure(checks, place):
    node = trigger(place, "later", """
        mkdir once && exit 75
        mkdir twice && kill -KILL $$
        wc -l >> counts""", batch=2)
    txn(node, [put(key, 1) for key in "abcde"])
    processed(node, 5)
    checks.equal((lines(place, "counts"), node.dead_letters("x")), (["2", "2", "1"], []),
                 "events are tried again, in runs of `batch`")


def ignored_input(checks, place):
    node = trigger(place, "deaf", "sleep 600 & echo $! >> background; seq 50000")
    txn(node, [put(str(i), "\1" * 10_000) for i in range(150)])
    checks.that(processed(node, 150), "unread input, much output and a child block nothing")
    node.kill()
    checks.that(wait(lambda: all(map(has_ended, lines(place, "background")))),
                "the program's children end with a killed node")


def timeout(checks, place):
    node = trigger(place, "slow", """
        test -s hung.pid && exit 0
        trap '' TERM
        sleep 600 & echo $! >> hung.pid
        wait""", timeout="1s")
    txn(node, [put("k", 1)])
    checks.that(wait(lambda: lines(place, "hung.pid") and has_ended(lines(place, "hung.pid")[0])
                     and "timed out" in Path(node.log).read_text()), "a timeout ends the group")
    checks.that(processed(node, 1) and not node.dead_letters("x"), "and the event is tried again")


def hanging_events(checks, place):
    node = trigger(place, "hang", """
        read -r event
        case $event in *hang!*) exec sleep 600;; esac""", timeout="500ms", batch=1)
    txn(node, [put(key, "hang!" if key in "abd" else 1) for key in "abcde"])
    checks.that(processed(node, 2), "an event that always times out blocks no other")
    checks.equal([(x["key"], "timed out" in x["reason"]) for x in node.dead_letters("x")],
                 [(key, True) for key in "abd"], "it becomes one letter")
    checks.that(wait(lambda: sum("timed out" in line and "dead letter" not in line
                                 for line in lines(place, node.log)) >= 3 + 6 + 3),
                "the second letter in a row takes twice as many tries")


def shutdown(checks, place):
    node = trigger(place, "stop", "trap 'exit 0' TERM; cat >> begun; sleep 600 & wait")
    txn(node, [put("k", 1)])
    wait(lambda: lines(place, "begun"))
    checks.equal(node.stop(), 0, "the node stops during a run")
    node.start()
    checks.that(wait(lambda: keys(place, "begun") == ["k", "k"]), "an interrupted run is repeated")


def test(checks):
    with Place("exec") as place:
        concurrently(checks, [guide, quoting, poison, temporary_failure, ignored_input, timeout,
                              hanging_events, shutdown], place)


main(test)
