#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the sources of a node's secret, the commands that set it, every kind of command on a locked
node, and reads of ten times the memory for decrypted pages."""

import json
import os
import pty
import select
import shlex
import signal
import termios
from pathlib import Path

from support import COMMAND_SECONDS, MESHNODE, Place, Shapes, main, until

SECRET = "pässword 🔑 ５ 9f8e7d6c5b4a39281706f5e4d3c2b1a0 "
OTHER = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGH"
CHEAP = ("--cost", "minimal")
FIRST, SECOND = ("--secret-file", "first"), ("--secret-file", "second")


def do(node, *words, **more):
    answer = node.json(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer


def files_of(node):
    return {path: path.read_bytes() for path in Path(node.folder).rglob("*")
            if path.is_file() and "lock" not in path.name}


def refused(checks, node, words, message, code=5, **more):
    before = files_of(node), os.path.exists(node.folder)
    answer = node.run(*words, **more)
    checks.that(answer.code == code and message in answer.err and OTHER not in answer.err,
                f"{words} is refused with '{message}'", answer)
    checks.that((files_of(node), os.path.exists(node.folder)) == before, f"{words} changes nothing")


def filled(place, name, *secret):
    node = place.node(name)
    do(node, "space", "create", "s", *(("--encrypt", *CHEAP, *secret) if secret else ()))
    do(node, "collection", "s", "r", "--type", "register", *secret)
    do(node, "put", "s", "r", "k", "marker-value", *secret)
    return node


def opens(node, *secret, **more):
    return node.run("get", "s", "r", "k", *secret, **more).out == "marker-value\n"


def sources(checks, place, node):
    for ending in ("", "\n", "\r\n", "\r", "\n\n"):
        for data in ((SECRET + ending).encode(), *(("\ufeff" + SECRET + ending).encode(name)
                                                  for name in ("utf-8", "utf-16le", "utf-16be"))):
            checks.that(opens(node, "--secret-file", place.write("variant", data)), f"{data}")
    checks.that(opens(node, "--secret-file", "-", data=SECRET), "standard input")
    do(node, *FIRST, "id")
    do(node, "put", "s", "r", "piped", "--file", "-", "--secret-command",
       "cat; cat first; echo >>calls", data="data")
    checks.equal(node.run("get", "s", "r", "piped", *FIRST).out, "data", "the input is kept")
    do(node, "status", "--secret-command", "cat first; echo >>calls")
    checks.equal(Path("calls").read_text(), "\n\n", "each command asks once")
    place.write("meshsync.secret", SECRET)
    systemd = {**os.environ, "CREDENTIALS_DIRECTORY": place.folder}
    checks.that(opens(node, env=systemd), "the systemd credential")
    refused(checks, node, ("verify", "s", *SECOND), "wrong", env=systemd)
    for option, value, message in (
            ("file", OTHER, "No such file"), ("file", ".", "directory"),
            ("file", place.write("empty", "\r\n"), "empty"), ("file", "/dev/zero", "too long"),
            ("file", place.write("trimmed", SECRET.strip()), "wrong"),
            ("command", f"cat first; exit 3 # {OTHER}", "status 3"), ("command", "true", "empty")):
        refused(checks, node, ("verify", "s", "--secret-" + option, value), message)
    refused(checks, node, ("id", *FIRST, "--secret-command", "true"), "one source", 2)
    for words in (("txn", "s"), ("put", "s", "r", "k", "--file", "-"), ("restore", "/dev/stdin")):
        refused(checks, node, (*words, "--secret-file", "-"), "standard input", 2, data=SECRET)


def on_terminal(line, *answers):
    """Runs a shell line, in which $0 is meshnode. Returns its code, screen and echo flag."""
    pid, fd = pty.fork()
    if pid == 0:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        os.execv("/bin/sh", ["sh", "-c", line, MESHNODE])
    screen, answered = b"", 0
    while select.select([fd], [], [], COMMAND_SECONDS)[0]:
        try:
            screen += os.read(fd, 4096)
        except OSError:
            break
        if screen.count(b"ecret for ") + screen.count(b"Repeat") > answered:
            os.write(fd, (*answers, "\n")[answered].encode())
            answered += 1
    echoes = bool(termios.tcgetattr(fd)[3] & termios.ECHO)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    os.close(fd)
    return code, screen.decode(), echoes


def terminal(checks, place, node):
    typed = SECRET + "\n"
    create = 'exec "$0" -d typed init --encrypt --cost minimal'
    code, screen, _ = on_terminal(create, typed, OTHER + "\n")
    checks.that(code == 5 and "differ" in screen and not os.path.exists("typed"), "a typo", screen)
    checks.equal(on_terminal(create, "\x03")[::2], (-signal.SIGINT, True), "Ctrl-C restores echo")
    code, screen, echoes = on_terminal(create, typed, typed)
    checks.that(code == 0 and SECRET not in screen and echoes, "a new secret is hidden", screen)
    do(place.node("typed"), "status", *FIRST)
    at = f'"$0" -d {shlex.quote(node.folder)}'
    code, screen, echoes = on_terminal(f"{at} get s r k --file - | {at} put s r copy --file -",
                                       typed, typed)
    checks.that(code == 0 and SECRET not in screen and echoes, "a pipeline takes turns", screen)
    checks.equal(node.run("get", "s", "r", "copy", *FIRST).out, "marker-value", "with its data")
    on_terminal('"$0" -d typed key protect --cost minimal', typed, OTHER + "\n", OTHER + "\n")
    do(place.node("typed"), "status", *SECOND)


def locked(checks, place, node):
    for line in ("status", "doctor", "repair", "shrink", "encrypt", "init", "run", "put s r k x",
                 "space create new", "backup out", "key protect --new-secret-file second"):
        refused(checks, node, line.split(), "--secret-file")
        refused(checks, node, (*line.split(), *SECOND), "wrong")
    refused(checks, node, ("peers",), "no node is running", 3)
    checks.that("--secret-file" in node.run("completion", "bash", "--", "get", "--").out, "Tab")
    state = do(node, "key", "status").one()
    checks.equal(Shapes().wrong("key-status", state), "", "the documented JSON")
    checks.equal((state["protected"], state["encrypted"], state["cost"]), (True, True, "minimal"),
                 "the state needs no secret")
    checks.that("not-running" in node.json("doctor", *FIRST).out, "doctor examines it")
    for line in ("repair", "shrink", "encrypt", "backup out"):
        do(node, *line.split(), *FIRST)
    copy = place.node("restored")
    refused(checks, copy, ("restore", "out"), "--secret-file")
    refused(checks, copy, ("restore", "out", *SECOND), "wrong")
    do(copy, "restore", "-", *FIRST, data=Path("out").read_bytes())
    checks.that(opens(copy, *FIRST), "a restored node")
    Path(copy.folder, "data.mdb").write_bytes(b"damage" * 10000)
    checks.that("aside" in do(copy, "repair", *FIRST).one(), "repair finds the damage")
    do(copy, "space", "create", "again", *FIRST)
    checks.that(do(copy, "status", *FIRST).one()["encrypted"], "the next store is encrypted too")
    checks.that(node.start(extra=FIRST) and opens(node), "a running node needs no secret")
    checks.that(opens(node, "--secret-command", "exit 1"), "and reads no source")
    refused_code = node.run("encrypt", *FIRST).code
    checks.that(refused_code != 0 and opens(node), "a running node is not rekeyed")
    node.stop()
    before = Path(node.folder, "addresses.txt").read_bytes()
    node.run("run", "--listen", "127.0.0.1:0", "--peer", "nowhere", *FIRST)
    checks.equal(Path(node.folder, "addresses.txt").read_bytes(), before, "a failed start")


def protection(checks, place):
    new = place.node("new")
    refused(checks, new, ("init", "--encrypt"), "--secret-file")
    refused(checks, new, ("init", *FIRST), "--encrypt", 2)
    refused(checks, new, ("init", "--encrypt", *CHEAP, "--secret-command", "echo a"), "minimal", 2)
    refused(checks, new, ("space", "join", "bad", "--encrypt", *CHEAP, *FIRST), "ticket", 2)
    node = filled(place, "plain")
    checks.that("no effect" in node.run("id", *FIRST).err, "a needless secret is reported")
    refused(checks, node, ("init", "--encrypt", *FIRST), "meshnode encrypt")
    node.start()
    checks.equal(node.run("space", "create", "x", "--encrypt").code, 5, "also while it runs")
    node.stop()
    do(node, "key", "protect", *FIRST, *CHEAP)
    refused(checks, node, ("put", "s", "r", "k", "x"), "locked")
    refused(checks, node, ("key", "protect", *FIRST), "--new-secret-file")
    state = do(node, "key", "protect", *FIRST, *CHEAP, "--new-secret-command", "cat second").one()
    checks.equal((state["encrypted"], state["cost"]), (False, "minimal"), "the data stays plain")
    refused(checks, node, ("key", "unprotect", *FIRST), "wrong")
    do(node, "key", "unprotect", *SECOND)
    do(node, "put", "s", "r", "other", "x")
    do(node, "encrypt", *FIRST, *CHEAP)
    checks.that(opens(node, *FIRST) and b"marker-value" not in b"".join(files_of(node).values()),
                "a converted node")
    refused(checks, node, ("key", "unprotect", *FIRST), "encrypted")
    log = do(node, "audit", "log", *FIRST).out
    checks.that(all(f'"{name}"' in log for name in ("key protect", "key unprotect", "encrypt"))
                and "cat second" not in log, "the audit log has the changes", log)


def beside_the_data(checks, place):
    node = filled(place, "beside")
    inside = Path(node.folder, "secret")
    inside.write_text(OTHER + "\n")
    os.symlink(inside, "link")
    for source in (("--secret-file", str(inside)), ("--secret-file", "link"),
                   ("--secret-command", f"cat {inside}")):
        refused(checks, node, ("encrypt", *CHEAP, *source), "'secret' in the node's folder")
    refused(checks, node, ("key", "protect", *CHEAP, *SECOND), "in the node's folder")
    do(node, "encrypt", *CHEAP, *FIRST)
    inside.unlink()
    inside.symlink_to(place.path("first"))
    checks.that(opens(node, "--secret-file", str(inside)), "a link to a file elsewhere is safe")
    copy = Path(node.folder, "etc/keys/copy")
    copy.parent.mkdir(parents=True)
    copy.write_text(SECRET + "\r\n", encoding="utf-16")
    refused(checks, node, ("get", "s", "r", "k", *FIRST), "'copy' in the node's folder")
    copy.rename("moved")
    checks.that(opens(node, "--secret-file", "moved"), "moving the file is the remedy")
    new = place.node("unborn")
    os.makedirs(new.folder, exist_ok=True)
    Path(new.folder, "secret").write_text(OTHER)
    refused(checks, new, ("init", "--encrypt", *CHEAP, *SECOND), "in the node's folder")


def configuration(checks, place):
    def config(text):
        return "--config", place.write("etc/conf", f"[node]\nencrypt = yes\ncost = minimal\n{text}")

    os.mkdir("etc")
    node = filled(place, "served")
    refused(checks, node, ("run", *config("secret_file = ../first")), "not encrypted")
    changing = "secret_command = cat second\nold_secret_file = ../first\nconvert = yes"
    for text, secret in (("secret_file = ../first\nconvert = yes", FIRST), (changing, SECOND),
                         (changing, SECOND), (changing.replace("first", "deleted"), SECOND)):
        checks.that(node.start(extra=config(text)), text, Path(node.log).read_text())
        checks.that(do(node, "status").one()["encrypted"] and do(node, "reload"), "it is encrypted")
        node.stop()
        checks.that(opens(node, *secret), "and has the configured secret")
    checks.equal(do(node, "audit", "log", *SECOND).out.count("at the start"), 2, "both are audited")
    checks.that(node.start(extra=(*config("secret_command = false"), *SECOND)), "an option wins")
    node.stop()
    refused(checks, node, ("run", *config("secret_file = ../trimmed\nold_secret_file = ../first")),
            "wrong")
    node = filled(place, "reloaded")
    node.start(extra=("--config", place.write("etc/conf", "[node]")))
    config("secret_file = ../first")
    checks.that("encrypt" in node.run("reload").out, "a reload says that it did not encrypt")


def long_reads(checks, place):
    node = filled(place, "large", *FIRST)
    count, text = 1000, "x" * 10500
    node.start(extra=FIRST)
    do(node, "tag", "s", "before")
    do(node, "collection", "s", "t", "--columns", "text:str")
    do(node, "collection", "s", "m", "--type", "map")
    for part in range(0, count, 100):
        do(node, "txn", "s", data="".join(json.dumps(op) + "\n" for i in range(part, part + 100)
                                          for op in (
            {"op": "put", "collection": "t", "key": f"{i}", "value": {"text": text}},
            {"op": "mset", "collection": "m", "key": "k", "field": [f"{i}"], "value": text})))
    do(node, "tag", "s", "after")
    do(node, "put", "s", "r", "later", "x")
    node.stop()
    checks.that(node.start(extra=(*FIRST, "--decrypted-max", "1MiB")), "a small limit")
    for line in ("scan s t", "scan s t --reverse --at after", "export s t --format csv",
                 "export s m", "mget s m k", "diff s before --collection t --json",
                 f"watch s --from start --collection t --limit {count}"):
        answer = node.run(*line.split())
        checks.that(answer.out.count(text) >= count and not answer.err, line, answer.err)
    for line in ("verify s", "doctor", "bundle create s large.bundle"):
        answer = node.run(*line.split())
        checks.that(answer.code == 0, line, answer)
    node.stop()
    # A sink reads every row, and a source's snapshot compares each with the store.
    place.write("lines", "".join(json.dumps(line) + "\n" for line in (
        {"snapshot": ["t"]}, *({"op": "put", "collection": "t", "key": f"{i}",
                                "value": {"text": text}} for i in range(1, count)), {"commit": 1})))
    for role, work, done in (
            ("sink", """echo '{"ready":true}'; exec cat 3>&1 >events""",
             lambda: Path("events").read_text().count(text) >= count),
            ("source", "cat lines; exec cat 3>&1 >events",
             lambda: node.run("get", "s", "t", "0").code == 1)):
        place.write("events", "")
        os.chmod(place.write(role, f"""#!/bin/sh
read -r hello; case $hello in *'"check"'*) exit 0;; esac
cd {shlex.quote(place.folder)}; {work}"""), 0o700)
        node.start(extra=(*FIRST, "--decrypted-max", "1MiB", "--config", place.write(
            "conf", f"[{role} a]\ndriver = {place.path(role)}\nspace = s\ncollections = t")))
        checks.that(until(done, COMMAND_SECONDS, 0.2), f"a {role}", node.run("connector", "list"))
        node.kill()


def test(checks):
    with Place("encryption") as place:
        os.chdir(place.folder)
        place.write("first", SECRET + "\n")
        place.write("second", OTHER)
        node = filled(place, "node", *FIRST)
        for part in (sources, terminal, locked):
            part(checks, place, node)
        for part in (protection, beside_the_data, configuration, long_reads):
            part(checks, place)


if __name__ == "__main__":
    main(test)
