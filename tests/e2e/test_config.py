# SPDX-License-Identifier: Apache-2.0
"""The configuration file: its syntax as editors save it, its errors, joining spaces, and reloads
that apply everything or nothing."""

import json
import os
import signal
import socket
import subprocess
import urllib.error
import urllib.request

from support import MESHNODE, Place, Shapes, command, converged, main, until

PLAIN = """[node]
log_level = info
no_remember = yes
peer = unix:one
peer = unix:two
"""
SAME = {
    "CRLF": PLAIN.replace("\n", "\r\n"),
    "CR": PLAIN.replace("\n", "\r"),
    "a byte order mark": PLAIN.encode("utf-8-sig"),
    "UTF-16": PLAIN.encode("utf-16"),
    "a Latin-1 comment": ("# Zürich\n" + PLAIN).encode("latin-1"),
    "no final newline": PLAIN.strip(),
    "indentation": PLAIN.replace("\n", "\n\t"),
    "uneven indentation": PLAIN.replace("peer = unix:two", "  peer = unix:two"),
    "comments": PLAIN.replace("\n", "  # it's a = b\n; c\n"),
    "semicolon comments": PLAIN.replace("\n", " ;note\n"),
    "a long comment": "#" + " " * 300 + "rate = 1MB\n" + PLAIN,
    "a long line": PLAIN.replace("one\npeer =", "one," + " " * 5000),
    "quotes": PLAIN.replace("info", '"info"').replace("unix:one", "'unix:one'"),
    "a quoted list": PLAIN.replace("unix:one\npeer = unix:two", '"unix:one, unix:two"'),
    "colons": PLAIN.replace(" =", ":"),
    "case": PLAIN.replace("node", " Node ").replace("no_remember = yes", "No-Remember=TRUE"),
    "no-break spaces": PLAIN.replace(" ", "\xa0").replace("\n", "\xa0\n"),
    "continuation lines": PLAIN.replace("= unix:one\npeer =", "=\n  unix:one,\n# c\n "),
    "a backslash": PLAIN.replace("\npeer = unix:two", " \\\n  unix:two"),
    "a section in two parts": PLAIN.replace("yes\n", "yes\n[http]\n[node]\nmap_ports = no\n"),
}
SECRET = "mst2" + "s3cret" * 8
# The last line of each has the problem.
WRONG = {
    "[node]\n\npeers = a:1": "unknown key 'peers'",
    "[node]\nconfig = other": "unknown key",
    "[nodes]": "unknown section",
    "[space]": "unknown section",
    "[node": "alone on its line",
    "[node] rate = 1MB": "alone on its line",
    "rate = 1MB": "no section",
    "[node]\nno_create": "KEY = VALUE",
    "[node]\nno_create = maybe": "yes or no",
    "[node]\ndir =": "empty",
    "[node]\ndir = a\n  b": "KEY = VALUE",
    '[node]\ndir = "a': "closing quote",
    '[node]\ndir = "a" b': "closing quote",
    "[node]\ndir = \u201ca\u201d": "typographic",
    b"[node]\ndir = Z\xfcrich": "UTF-8",
    "[node]\nrate = fast": "40kB",
    "[node]\nlog_level = loud": "error, warn",
    "[node]\nrate = 1MB\n[node]\nrate = 2MB": "line 2",
    "[node]\npeer = [::1]:1\n  [::1]:2\n  host": "HOST:PORT",
    "[node]\npeer = tcp://host:1": "HOST:PORT",
    "[node]\npeer = host:0": "HOST:PORT",
    "[node]\nlisten = ::1:7001": "HOST:PORT",
    "[node]\nhttp = 1\n[http]\nlisten = 2": "same setting",
    "[http]\ntoken_file = missing": "No such file",
    "[http]\ntoken_role = root": "read, write or admin",
    f"[http]\ntoken_file = {SECRET}": "not shown",
    f"[space a]\nticket = {SECRET}": "ticket_file",
    f"[space a]\n{SECRET}": "KEY = VALUE",
    "[space a]\n[space a]": "line 1",
    "[node]\npeer =" + " a:1" * 5000: "more than 4096",
}
UNCHANGED = {"applied": [], "needs_restart": [], "overridden": []}


def check(path):
    return command(None, "config", "check", path, "--json")


def dialed(node):
    return sorted(os.path.basename(peer["address"]) for peer in node.json("peers").lines())


def logged(node):
    with open(node.log, encoding="utf-8") as file:
        return file.read()


def errors(checks, place):
    for text, says in WRONG.items():
        answer = check(place.write("bad", text))
        message = answer.error().get("message", "")
        checks.that(answer.code == 2 and f"bad:{len(text.splitlines())}: " in message and
                    says in message and SECRET not in message, repr(text[:50]), answer)
    for mesh, metrics, web, collide in (
            ("0.0.0.0:1", "1", "2", True), ("127.0.0.1:1", "2", "localhost:1", True),
            ("unix:1", "[::]:2", "[::1]:2", True), ("127.0.0.2:1", "1", "[::1]:1", False),
            ("127.0.0.1:0", "0", "0", False)):
        text = f"[node]\nlisten = {mesh}\nmetrics = {metrics}\n[http]\nlisten = {web}"
        answer = check(place.write("ports", text))
        checks.equal((answer.code, "its own port" in answer.err), (2 * collide, collide), text)
    os.mkfifo(place.path("pipe"))
    for path, says in ((place.folder, "directory"), (place.path("none"), "No such"),
                       (place.write("piped", "[http]\ntoken_file = pipe"), "regular"),
                       (place.write("empty", ""), "it is empty"),
                       (place.write("big", "#" * (2**20 + 1)), "1 MiB"),
                       (place.write("zeros", "[node]\n\0rate = 1"), "not text"),
                       (place.write("half", "[http]\ncert_file = half"), "key_file"),
                       (place.write("rule", "[node]\nrouter = 127.0.0.1"), "map-ports")):
        checks.that(says in check(path).error().get("message", ""), says, check(path))
    answer = command(place.path("never"), "run", "--config", place.write("bad", "[node]\na=1\nb"))
    checks.that(answer.code == 2 and 0 < answer.err.find("bad:2") < answer.err.find("bad:3") and
                not os.path.exists(place.path("never")), "run reports every problem", answer)
    answer = check(place.write("idle", "[node]\nburst = 1MB\n[space a]\nticket_file = idle"))
    checks.that("no effect" in answer.err and "no ticket" in answer.err, "warnings", answer)
    checks.equal(Shapes().wrong("config-check", answer.one()), "", "the result's shape")
    path = place.write("dir", '[node]\ndir = "a #b"\nno_create = yes\njson = yes')
    for folder, used in ((None, place.path("a #b")), (place.path("flag"), place.path("flag"))):
        answer = command(folder, "run", "--config", path, env={**os.environ, "MESHNODE_DIR": "x"})
        checks.that(used in answer.error().get("message", ""), f"the directory is {used}", answer)


def secret_files(checks, place):
    place.write("good", bytes(range(256)))
    place.write("blank", "\n")
    place.write("long", "x" * 5000)
    os.mkfifo(place.path("fifo"))
    for key, before in ("secret_file", "#"), ("old_secret_file", "secret_file = good"):
        absent = (2, "No such") if key == "secret_file" else (0, "does not exist")
        for name, code, says in (("good", 0, ""), ("blank", 2, "empty"), ("long", 2, "bytes"),
                                 (".", 2, "directory"), ("good/x", 2, "cannot open"),
                                 ("fifo", 0, "not checked"), (SECRET, *absent)):
            answer = check(place.write("keys", f"[node]\n{before}\n{key} = {name}\nencrypt = yes"))
            checks.that(answer.code == code and says in answer.err and SECRET not in answer.err and
                        (code == 0 or f"keys:3: {key}" in answer.err), f"{key} = {name}", answer)
    answer = check(place.write("keys", "[space a]\nrelay_ticket_file = blank"))
    checks.that("relay_ticket_file" in answer.err, "an empty mailbox ticket", answer)


def whole_lines(checks, place):
    """Another thread can log between any two writes. A packet socket shows their boundaries."""
    config = place.write("lines.conf", "[space a]\nticket_file = absent")
    for words, says in ((["run", "--json", "--config", config], b'{"error"'),
                        (["space", "create", "s"], b"there was no node")):
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with ours:
            with theirs:
                subprocess.run([MESHNODE, "-d", place.path("lines-" + words[0]), *words],
                               stdout=subprocess.DEVNULL, stderr=theirs, timeout=60, check=False)
            writes = []
            while packet := ours.recv(65536):
                writes.append(packet)
        checks.that(says in b"".join(writes) and all(part.endswith(b"\n") for part in writes),
                    f"{words[0]} writes whole lines", writes)


def reloads(checks, place):
    node = place.node("reloads")

    def reload(text):
        place.write("conf", text)
        return node.json("reload")

    assert node.start(listen=(), extra=("--config", place.write("conf", PLAIN)))
    checks.that(until(lambda: dialed(node) == ["one", "two"], 30), "the file's peers are dialed")
    for name, text in SAME.items():
        answer = reload(text)
        checks.that(answer.one() == UNCHANGED, f"the same settings with {name}", answer)
    changed = PLAIN.replace("two", "three").replace("info", "debug")
    many = "peer =" + "".join(f" unix:p{number}" for number in range(1022))
    checks.that("too many peers" in reload(changed + many + " unix:q").err, "the limit of peers")
    for name, rest in (("unknown key", "x = 1"), ("cannot dial", many)):
        node.run("peer", "add", "unix:" + place.path("extra"))  # So the last peer does not fit.
        checks.that(name in reload(changed + rest).err, f"{name}: the reload fails")
        node.run("peer", "remove", "unix:" + place.path("extra"))
        checks.that(until(lambda: dialed(node) == ["one", "two"], 30), f"{name}: the peers stay")
        checks.equal(reload(PLAIN).one(), UNCHANGED, f"{name}: the settings stay")
    node.run("space", "create", "quiet")
    checks.that('"debug"' not in logged(node), "the log level stays")
    for applied in (["peer", "log_level"], []):
        result = reload(changed + "rate = 1MB\n[space new]").one()
        checks.equal(result, {**UNCHANGED, "applied": applied,
                              "needs_restart": ["rate", "[space]"]}, "the report of a reload")
    checks.equal(Shapes().wrong("reload", result), "", "the report's shape")
    checks.that(until(lambda: dialed(node) == ["one", "three"], 30), "the peers change")
    node.run("space", "create", "loud")
    checks.that('"debug"' in logged(node), "the library's log level changes")
    place.write("conf", "[hangup]")
    node.process.send_signal(signal.SIGHUP)
    checks.that(until(lambda: "[hangup]" in logged(node), 30), "SIGHUP logs a problem")
    place.write("conf", PLAIN)
    node.process.send_signal(signal.SIGHUP)
    checks.that(until(lambda: dialed(node) == ["one", "two"], 30), "SIGHUP reloads")
    checks.equal(node.stop(), 0, "the node stops cleanly")

    assert node.start(listen=(), peers=["unix:" + place.path("flag")], extra=(
        "--config", place.write("conf", PLAIN + "rate = 1MB"), "--log-level", "error",
        "--burst", "1MB"))
    checks.equal(node.json("reload").one(), {**UNCHANGED, "overridden": ["log_level", "peer"]},
                 "flags win")
    checks.that(until(lambda: dialed(node) == ["flag"], 30), "--peer replaces the list")
    checks.that("no effect" not in logged(node), "a flag may depend on a key")


def streams(checks, place):
    for name in ("-", "/dev/stdin"):
        answer = command(None, "config", "check", name, data="[node]\nx = 1")
        checks.that(f"{name}:2: unknown key" in answer.err, f"a check of {name}", answer)
    node = place.node("streams")
    node.within = ("bash", "-c", 'exec "$@" --config <(echo "$0")',
                   "[node]\npeer = unix:" + place.path("one"))
    assert node.start(listen=())
    checks.that("came from a pipe" in node.run("reload").err, "a pipe cannot be reloaded")
    checks.that(until(lambda: dialed(node) == ["one"], 30), "the settings from a pipe apply")


def http(checks, place):
    node = place.node("http")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    old, new = "a1" * 24, "b2" * 24

    def status(token):
        try:
            with opener.open(urllib.request.Request(
                    url + "/v1/status", headers={"Authorization": f"Bearer {token}"}), timeout=60):
                return 200
        except urllib.error.HTTPError as error:
            return error.code

    text = "[http]\nlisten = 0\ntoken_file = token\n"
    assert node.start(listen=(), extra=("--config", place.write("http.conf", "[node]")))
    place.write("token", (old + "\r\n").encode("utf-16"))
    place.write("http.conf", text)
    assert node.json("reload").one()["applied"] == ["[http]"]
    url = json.loads(node.process.stdout.readline())["http"]
    place.write("token", new)
    with socket.create_server(("127.0.0.1", 0)) as busy:
        place.write("http.conf", text.replace("0", str(busy.getsockname()[1])) + PLAIN)
        checks.equal(node.json("reload").code, 2, "a port in use fails the reload")
    checks.equal((status(old), status(new), dialed(node)), (200, 401, []), "nothing changed")
    place.write("http.conf", text)
    checks.equal(node.json("reload").one()["applied"], ["[http]"], "a new secret is a change")
    checks.equal((status(old), status(new)), (401, 200), "the token is replaced")


def spaces(checks, place):
    founder, node = place.node("founder"), place.node("joiner")
    name = "field data " + "x" * 53
    assert founder.start()
    checks.that("--config" in founder.run("reload").err, "a reload needs a file")
    founder.run("space", "create", name)
    ticket = founder.run("space", "invite", name).out
    extra = ("--config", place.write("join", f"[space {name}]\nticket_file = ticket\n[space b]"))
    place.write("ticket", ticket[:60])
    answer = node.run("run", *extra)
    checks.that(answer.code == 2 and "ticket_file" in answer.err and ticket[:60] not in answer.err
                and not os.path.exists(node.folder), "a bad ticket leaves no node", answer)
    place.write("ticket", f"{ticket[:60]}\r\n{ticket[60:]}".encode("utf-16"))
    invite = founder.json("space", "invite", name, "--list").one()["id"]
    founder.run("space", "invite", name, "--withdraw", invite)
    assert node.start(extra=extra)
    checks.that(until(lambda: "withdrawn" in logged(node), 30), "the ticket is presented")
    node.stop()
    place.write("ticket", founder.json("space", "invite", name).out)
    assert node.start(extra=extra)
    checks.that(converged([founder, node], name), "a new ticket replaces a refused one")
    checks.that("[space b]: this node has no such" in logged(node), "an absent space is logged")
    node.run("space", "leave", name)
    node.stop()
    assert node.start(extra=extra)
    checks.that(node.json("space", "info", name).one()["left"], "a space that was left stays left")
    founder.stop()
    os.unlink(place.path("ticket"))
    checks.that(founder.start(extra=extra), "a member needs no ticket")


def test(checks):
    with Place("config") as place:
        for part in (errors, secret_files, whole_lines, reloads, streams, spaces, http):
            part(checks, place)


main(test)
