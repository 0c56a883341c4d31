#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests every command and option that `meshnode help` lists. Each option must have an effect,
produce a warning or be rejected, whether it is given alone, repeated or with another option. A
rejected command must change nothing."""

import functools
import itertools
import json
import os
import re
import shlex
import shutil
import socket
import struct
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from option_table import COMMANDS
from support import VERSION_1, ROOT, Answer, Place, command, main, until

# Members that differ from run to run; only whether they are set is compared.
VOLATILE = {"version", "hlc", "id", "ticket", "recovery_key", "actor", "context", "digest",
            "made_ms", "due_ms", "held_ms", "readable_ms", "file", "path", "bytes", "cursor",
            "load", "meshsync.load", "outlook"}
WITHOUT_NODE = ("demo", "version", "config check", "completion", "git install", "git uninstall",
                "git hook")
START = time.time()


def listed():
    """{command: {option: (takes a value, may be repeated)}}, from the program's own help."""
    names = re.findall(r"^  ([a-z]+(?: [a-z-]+(?= |$))?)(?: |$)",
                       command(None, "help", "--all").out, re.M)
    found = {}
    for name in names:
        lines = re.findall(r"^  (?:-\w,|   ) --([a-z0-9-]+)( [A-Z])?(.*)$",
                           command(None, "help", *name.split()).out.split("\noptions:")[1], re.M)
        found[name] = {option: (value != "", rest.endswith("may be repeated"))
                       for option, value, rest in lines
                       if option not in ("dir", "json", "help", "secret-file", "secret-command")}
    return found


def fixture(place):
    """Fills the directory "fixture" with a node and input files; returns facts about them."""
    os.mkdir(place.path("fixture"))
    node, guest, second = (place.node(name) for name in ("fixture/node", "guest", "second"))

    def do(who, line, **more):
        answer = who.json(*shlex.split(line), **more)
        assert answer.code == 0, (line, answer)
        return answer.one()

    def write(*ops, space="s"):
        names = ("op", "collection", "key", "value", "field")
        return do(node, f"txn {space}", data="".join(
            json.dumps({k: v for k, v in zip(names, op, strict=False) if v is not None}) + "\n"
            for op in ops))["version"]

    def carry(source, target):
        do(source, f"bundle create s {source.folder}.bundle")
        do(target, f"bundle apply {source.folder}.bundle")
        os.unlink(f"{source.folder}.bundle")

    facts = {"key": do(node, "space create s")["recovery_key"], "self": do(node, "id")["id"]}
    do(node, f"space create v1 --version {VERSION_1}")
    facts["mailbox"] = do(node, "relay create m --address unix:a")["ticket"]
    for line in ("space create {}", "collection {} r --type register", "branch {} r b",
                 "put {} b k v", "tag {} new", "tag {} old", "tag {} prod --as old",
                 "rollout {} prod new --devices *", "rollout {} prod --begin"):
        do(node, line.format("versions"))
    do(node, "collection versions v --type register")
    write(("put", "v", "k", {"value": [0.5, 1.5]}), space="versions")
    do(node, "space create relayed")
    do(node, "relay add relayed " + do(node, "relay create used --address unix:a")["ticket"])
    for words in ("s r --type register", "s c --type counter", "s e --type set", "s m --type map",
                  "s gs --type set --guard 1", "s gm --type map --guard 1", "v1 m --type map"):
        do(node, f"collection {words}")
    for value in "abc":
        write(("mset", "m", "k", value, ["f"]), ("mset", "m", "k", value, ["g"]), space="v1")
    do(guest, "space join " + do(node, "space invite s")["ticket"])
    facts["invite"] = do(node, "space invite s --list")["id"]
    facts["guest"] = do(guest, "id")["id"]
    facts["eu_key"] = do(node, "space create eu --require-label eu")["recovery_key"]
    for device in (facts["guest"], "ab" * 32):
        do(node, f"access grant eu {device} writer --label eu")
    do(node, "collection s gt --type map --guard 1")
    do(node, "text s gt k --file -", data="a b c d e")
    do(node, "collection s gl --type map --guard 1")
    do(node, "list s gl k --insert end a b")
    do(node, "list s gl k --remove 0")
    do(node, "text s m text --file -", data="one")
    facts["guarded"] = write(*[("add", "gs", "k", element) for element in "xyz"],
                             *[("mset", "gm", "k", 1, ["f", part]) for part in "xyz"])
    facts["version"] = write(*[("put", "r", key, 0.5) for key in ("a", "k1", "k2", "k3", "z")],
                             ("add", "e", "k", "x"), ("mset", "m", "k", 1, ["f"]))
    facts["context"] = do(node, "get s r k1")["context"]
    do(node, "collection s t --columns a:i4,b:date")
    facts["load"] = do(node, "import s t - --format csv", data="key,a,b\nk,1,2024-01-01\n")["load"]
    do(node, "tag s old")
    do(node, "text s m text --file -", data="one two")
    do(node, "list s m list --insert end a b")
    carry(node, guest)
    do(second, "space join " + do(guest, "space invite s")["ticket"])
    carry(second, guest)
    for turn in range(2):  # Both devices write both kinds of key before and after {middle}.
        write(*[("put", "r", key, turn + 1.5) for key in ("a", "k1", "k2", "k3", f"z{turn}")],
              ("incr", "c", "k"), ("add", "e", "k", f"y{turn}"), ("mset", "m", "k", 2, ["f"]))
        do(guest, "txn s", data="".join(
            json.dumps({"op": op, "collection": name, "key": f"{key}{turn}", "value": value}) + "\n"
            for op, name, value in (("put", "r", 1.5), ("add", "e", "x")) for key in ("kg", "g")))
        facts.setdefault("middle", f"time:{time.time_ns() // 1_000_000 + 1}")
        until(lambda: time.time_ns() // 1_000_000 > int(facts["middle"][5:]), 1, 0.001)
    do(guest, "put s r a concurrent")
    carry(guest, node)
    facts["foreign"] = do(guest, "put s r later x")["version"]
    do(guest, "space create other")
    facts["ticket"] = do(guest, "space invite other")["ticket"]
    do(guest, "bundle request s " + place.path("fixture/request"))
    place.write("fixture/row.npy", b"\x93NUMPY\1\0\x32\0"
                b"{'descr':'|u1','fortran_order':False,'shape':(1,)}\1")
    facts["task"] = do(node, "task create s " + place.write("fixture/task.json", json.dumps({
        "name": "t", "size": 1, "clip": 1, "rounds": 1, "aggregators": [facts["self"]],
        "contributors": [facts["self"], facts["guest"]]})))["id"]
    place.write("fixture/conf", "[node]")
    place.write("fixture/five", "5")
    place.write("fixture/secret", os.urandom(16).hex())
    os.mkdir(place.path("fixture/lost"))
    place.write("fixture/lost/journal", "")  # All that is left of a node.
    return facts


def stable(value):
    if isinstance(value, list):
        return sorted((stable(item) for item in value), key=repr)
    if not isinstance(value, dict):
        return value
    if str(value.get("b64")).startswith("_2VkaXQ6"):  # The name of a text's note has a nonce.
        return "note"
    return {name: bool(item) if name in VOLATILE else
            item and round((item / 1000 - START) / 3600) if name == "expires_ms" else stable(item)
            for name, item in value.items() if name != "ms"}  # A quick command takes 0 ms.


def shown(answer):
    """The output of a command without what differs from run to run."""
    try:
        lines = [stable(line) for line in answer.lines()]
    except ValueError:
        return answer.out
    return sorted(lines, key=repr) if any("uses" in line for line in lines) else lines


def warnings(answer):
    return re.findall(r'warning(?:: |":\{"message":")(.*)', answer.err)


def idle(answer):
    """Whether the command warned about one of its options."""
    return any(text.startswith("--") for text in warnings(answer))


def ask(folder, words):
    """Runs a command through the control socket, as a program without the binary does."""
    body = b"\1\0" + b"".join(os.fsencode(word) + b"\0" for word in words)
    parts = {b"O": b"", b"X": b"", b"R": b""}
    with socket.socket(socket.AF_UNIX) as link, link.makefile("rb") as stream:
        link.settimeout(60)
        link.connect(os.path.join(folder, "control.sock"))
        link.sendall(struct.pack("<cI", b"A", len(body)) + body + struct.pack("<cI", b"E", 0))
        while not parts[b"R"]:
            kind, size = struct.unpack("<cI", stream.read(5))
            parts[kind] += stream.read(size)
    return Answer(parts[b"R"][0], parts[b"O"], parts[b"X"])


class Trials:
    def __init__(self, checks, place):
        self.checks = checks
        self.place = place
        self.facts = fixture(place)

    def words(self, line):
        return [word.format(**self.facts) for word in shlex.split(line)]

    def copy(self):
        folder = tempfile.mkdtemp(dir=self.place.folder)
        return shutil.copytree(self.place.path("fixture"), folder, dirs_exist_ok=True)

    def run(self, folder, line, data="", node="node"):
        return command(None, *self.words(line), cwd=folder, seconds=30,
                       env={**os.environ, "MESHNODE_DIR": node},
                       data=data.replace("{key}", self.facts["key"]))

    def content(self, folder):
        """The files, the saved addresses, and the counts of changes in the log and each space."""
        status = self.run(folder, "status --json").one()
        files = {os.path.relpath(os.path.join(root, name), folder)
                 for root, folders, names in os.walk(folder) for name in folders + names}
        if "node/control.sock" in files:  # A running node journals the audit records of refusals.
            files.discard("node/journal")
        saved = None
        if "node/addresses.txt" in files:
            with open(os.path.join(folder, "node/addresses.txt"), encoding="utf-8") as file:
                saved = file.read()
        for space in status["spaces"]:
            space.pop("relay", None)  # Its state changes with the first attempt to connect.
        return sorted(files), saved, status["id"], status["stats"]["lsn"], status["spaces"]

    @functools.cache  # noqa: B019 (there is one instance)
    def outcome(self, line, data, probe):
        """Runs a command on a copy of the fixture: (its answer, what it printed and changed)."""
        folder = self.copy()
        answer = self.run(folder, f"{line} --json", data)
        if answer.error() and not answer.out:
            self.checks.equal(self.content(folder), self.untouched, f"{line}: fails, so no change")
        seen = shown(self.run(folder, f"{probe} --json")) if probe and not answer.error() else None
        shutil.rmtree(folder)
        tickets = sorted(text.split()[2] for text in warnings(answer) if text.startswith("ticket "))
        progress = any(not line.startswith("{") for line in answer.err.splitlines())
        return answer, repr((answer.code, shown(answer), progress, seen, tickets))

    @functools.cached_property
    def untouched(self):
        return self.content(self.copy())


def given(name, value):
    return f"--{name}" if value is None else f"--{name}={shlex.quote(value)}"


def setting(spec, option):
    """(command line, standard input, probe) on which an option is tried."""
    return (f"{option.base or spec.base} {option.needs}".strip(), option.data or spec.data,
            option.probe or spec.probe)


def single(trials, name, table):
    """Each option has an effect; the same one twice has the same effect, and a warning."""
    checks, spec = trials.checks, COMMANDS[name]
    for word, option in spec.options.items():
        line, data, probe = setting(spec, option)
        once = given(word, option.value)
        if option.shown_by:
            path, _, text = option.shown_by.partition(" ")
            with open(os.path.join(ROOT, path), encoding="utf-8") as file:
                checks.that((text or f'"--{word}"') in file.read(), f"{path} tests {name} --{word}")
            continue
        answer, result = trials.outcome(f"{line} {once}", data, probe)
        if option.useless:
            checks.that(answer.code == 0 and idle(answer), f"{line} {once} warns", answer)
            continue
        checks.that(answer.code != 2 and not idle(answer), f"{line} {once} is accepted", answer)
        checks.that(result != trials.outcome(line, data, probe)[1], f"{line} {once} has an effect",
                    answer)
        if option.needs:
            alone, _ = trials.outcome(f"{option.base or spec.base} {once}", data, probe)
            checks.that(alone.code == 2 or idle(alone), f"{name} {once} alone", alone)
        if table[word][1]:
            other = given(word, option.other)
            answer, both = trials.outcome(f"{line} {other} {once}", data, probe)
            checks.that(answer.code == 0 and
                        both not in (result, trials.outcome(f"{line} {other}", data, probe)[1]),
                        f"{name} --{word} accumulates", answer)
        elif answer.code == 0:
            again, same = trials.outcome(f"{line} {once} {once}", data, probe)
            checks.that(same == result and f"--{word} is repeated" in "".join(warnings(again)),
                        f"{line} {once} twice", again)


def pairs(trials, name):
    """Of two options that are tried on the same command line, neither hides the other."""
    spec = COMMANDS[name]
    tried = [(word, option) for word, option in spec.options.items()
             if not option.shown_by and not option.probe]
    for (a, first), (b, second) in itertools.combinations(tried, 2):
        line, data, probe = setting(spec, first)
        if setting(spec, second) != (line, data, probe):
            continue
        words = {a: given(a, first.value), b: given(b, second.value)}
        answer, result = trials.outcome(f"{line} {words[a]} {words[b]}", data, probe)
        for one, other in ((a, b), (b, a)):
            if not answer.error() and not idle(answer) and (one, other) not in spec.hides:
                trials.checks.that(result != trials.outcome(f"{line} {words[one]}", data, probe)[1],
                                   f"{line} {words[one]}: --{other} has an effect", answer)


def refusals(name, table):
    """Yields (command line, standard input, text of the error) that must be refused."""
    spec = COMMANDS[name]
    for word, option in spec.options.items():
        line, data, _ = setting(spec, option)
        if option.value is not None and not table[word][1]:
            yield (f"{line} {given(word, option.value)} {given(word, option.other)}", data,
                   f"--{word} was given twice")
        if option.bad is not None:
            # Beside the command's other settings, which must not be applied either.
            good = [given(w, o.value) for w, o in spec.options.items()
                    if w != word and o.base == option.base and name == "collection"]
            yield f"{line} {' '.join(good)} {given(word, option.bad)}", data, ""


def refused(trials, name, table, running):
    """Bad values and contradictory repeats, on the store, in a running node, and without a node."""
    checks, spec, folder = trials.checks, COMMANDS[name], trials.copy()
    cases = [*refusals(name, table), (f"-d node {spec.base} -d lost", "", "--dir was given twice")]
    creates = name in ("init", "run", "space create", "space join", "relay create")
    for line, data, says in cases:
        for node in ("node", "missing") if creates else ("node",):
            answer = trials.run(folder, f"{line} --json", data, node)
            # A node that has started may find the fixture's relay unreachable before it fails.
            answer.err = re.sub(r'\{"time":[^{}]*"component":"relay"[^{}]*\}\n', "", answer.err)
            checks.that(answer.code > 0 and says in answer.error().get("message", "") and
                        answer.error() and answer.out == "", f"{line} is refused", answer)
        if name not in (*WITHOUT_NODE, "run", "restore", "shrink", "repair", "encrypt",
                        "key protect", "key rotate", "key discard", "share", "clone",
                        "audit verify", "migrate", "push", "pull", "log", "ls", "cat",
                        "prune", "project create") and (
                says or not data and "--file" not in line) and not line.startswith("-d"):
            answer = ask(running.folder, [*trials.words(line), "--json"])
            checks.that(answer.code > 0 and says in answer.err, f"{line}, by the socket", answer)
    if not creates and name not in WITHOUT_NODE:
        answer = trials.run(folder, spec.base, spec.data, "missing")
        checks.that(answer.code > 0, f"{spec.base} fails without a node", answer)
    checks.equal(trials.content(folder), trials.untouched, f"refused '{name}' changes nothing")
    shutil.rmtree(folder)


def repeated_elsewhere(trials, name):
    """An option whose effect is tested elsewhere: twice the same is accepted with a warning."""
    spec, folder = COMMANDS[name], trials.copy()
    words = [word for word, option in spec.options.items()
             if option.shown_by and word not in ("listen", "verbose", "ignore")
             and name != "demo"]
    alone = [word for word in words if spec.options[word].alone]
    together = [word for word in words if word not in alone]
    for words in filter(None, (together, *([word] for word in alone))):
        twice = " ".join(given(word, spec.options[word].value) for word in words * 2)
        base = setting(spec, spec.options[words[0]])[0] if words[0] in alone else spec.base
        # --no-create on a missing folder stops a run before it reaches the network.
        answer = trials.run(folder, f"{'sync' if name == 'sync' else base} {twice}", spec.data,
                            "missing" if name in ("run", "share", "clone", "push", "project create")
                            else "node")
        for word in words:
            trials.checks.that(answer.code != 2 and f"--{word} is repeated" in answer.err,
                               f"{name} --{word} twice", answer)
    shutil.rmtree(folder)


def limits(trials):
    """run --peer-rate slows a transfer that --burst lets through at once."""
    targets = {}
    for name, extra in (("slow", ("--burst", "4KiB")), ("fast", ("--burst", "1MiB"))):
        source, target = (trials.place.node(f"{name}-{end}") for end in ("source", "target"))
        source.run("space", "create", "s", "--version", VERSION_1)
        source.run("collection", "s", "r", "--type", "register")
        target.run("space", "join", source.run("space", "invite", "s").out.strip())
        for key in range(3):
            source.run("put", "s", "r", key, "--file", "-", data=os.urandom(300_000))
        source.start(listen=(f"unix:{source.folder}.sock",), extra=("--peer-rate", "16KiB", *extra))
        target.start(listen=(), peers=source.addresses)
        targets[name] = target
    # At 16 KiB/s the third value needs over 35 s.
    trials.checks.that(until(lambda: targets["fast"].run("get", "s", "r", 2).code == 0, 25),
                       "a large burst passes at once")
    trials.checks.equal(targets["slow"].run("get", "s", "r", 2).code, 1, "a small burst does not")


def test(checks):
    table = listed()
    checks.equal({name: {word: takes for word, (takes, _) in options.items()}
                  for name, options in table.items()},
                 {name: {word: option.value is not None for word, option in spec.options.items()}
                  for name, spec in COMMANDS.items()},
                 "option_table.py has every command and option")
    if checks.failed:
        return
    with Place("options") as place:
        trials = Trials(checks, place)
        served = trials.copy()
        running = place.node(os.path.join(served, "node"))
        running.log = place.path("running.log")
        checks.that(running.start(listen=()), "a node runs")
        before = trials.content(served)

        def one(name):
            single(trials, name, table[name])
            pairs(trials, name)
            refused(trials, name, table[name], running)
            repeated_elsewhere(trials, name)
        with ThreadPoolExecutor(4) as pool:
            for job in [pool.submit(limits, trials), *(pool.submit(one, name) for name in table)]:
                job.result()
        checks.equal(trials.content(served), before, "refusals change nothing in a running node")


if __name__ == "__main__":
    main(test)
