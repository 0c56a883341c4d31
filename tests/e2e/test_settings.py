# SPDX-License-Identifier: Apache-2.0
"""A configuration sets folders, the device name and every node option, and --help is grouped."""

import json
import os
import re
from datetime import UTC, datetime
from pathlib import Path

from support import ROOT, Place, command, converged, main, until

OPTIONS = {"--store-bytes-max": "100GiB", "--store-map-bytes": "101GiB", "--readers-max": "99",
           "--memory-bytes-max": "1GiB", "--snapshot-ms-max": "1h", "--busy-wait-ms": "9s",
           "--keepalive-ms": "5s", "--retry-ms-max": "500", "--clock-ahead-ms-max": "2min",
           "--compression": "3"}
# The names that take several kinds of values. Scripts rely on each use, so none can be renamed.
HOMONYMS = {
    # The same thing, of which one command can use only some forms.
    "at": {"TAG", "VERSION"},  # A pin names a pushed version or a tag, and no other moment.
    "space": {"SPACE", "ID"},  # 'audit verify' has no node that could know a name.
    "columns": {"NAME:TYPE,...", "NAME,..."},  # Only a declaration has types.
    "key": {"FIELD", "NAME:TYPE,..."},  # Likewise.
    # One command sets the thing, and 'wait' waits for it.
    "relay": {"", "TICKET"}, "storage": {"", "URL"},
    # Different things.
    "as": {"NAME", "OTHER"},  # A space's local name, or the target of an alias.
    "base": {"KEY", "VERSION"},  # A similar file, or the text that was edited.
    "budget": {"BYTES", "NAME"},  # Of traffic, or of privacy.
    "from": {"K", "CURSOR", "VERSION"},  # The start of a scan, a watch or a branch.
    "keep": {"", "N", "SPAN"},  # The demo's folders, pushed versions, or a period of history.
    "list": {"", "NAME", "KIND"},  # Tickets, an array in JSON input, or a folder's paths.
    "publish": {"", "SPACE/COLLECTION/KEY"},  # Held files, or a profile.
    "since": {"VERSION", "T", "BUNDLE"},  # The first two share the forms below.
    "to": {"URL", "VERSION"},  # A storage, or the target of an undo.
    "until": {"K", "T"},  # A number of copies, or a time.
    "version": {"N", "TOKEN"},  # Of the space, or of its data.
}
# For an option that several commands parse: its forms, a wrong value, and the commands.
UNLIMITED = ("off", "none", "never")
PAST = ("2h", "1h30min", "PT90M", "1ms", "{now}")
FORMS = {
    "since": ((*PAST, "100y"), "5m", ("undo s --dry-run --by {me}", "audit log", "lineage s a")),
    "until": (PAST, "5m", ("undo s --dry-run --by {me}", "audit log")),
    "history": (("30d", "P1D", "500ms", "100y", "live", "all", "off"), "30",
                ("collection s empty", "run")),
    "expires": (("90", "1h30min", "P1D", "9999-01-01", *UNLIMITED), "2001-01-01",
                ("space invite s", "token create t- --role read", "share {pushed}")),
    "ttl": (("90s", "1.5d", "P1D", *UNLIMITED), "90",
            ("collection s empty", "put s empty k v", "mset s m k f v", "txn s",
             "import s empty -")),
    "guard": (("7", *UNLIMITED), "0", ("collection s empty",)),
    "audit": (("on", "off", "yes", "No", "true", "false", "1", "0"), "never", ("run",)),
}
FOLDER = "[folder f]\nspace = s\npath = here\n"


def grouped_help(checks):
    def names(text):
        return re.findall(r"^  ([a-z]+(?: [a-z-]+(?= |$))?)(?: |$)", text, re.M)

    screen = command(None, "--help").out
    lines = screen.splitlines()
    checks.that(len(lines) < 24 and max(map(len, lines)) <= 80, "--help fits one screen", screen)
    checks.that({"push", "pull", "share", "clone"} <= set(names(screen)), "everyday commands")
    groups = [names(command(None, "help", topic).out)
              for topic in re.findall(r"\w+", re.search(r"Topics:([^']*)", screen)[1])]
    listed = sum(groups, [])
    checks.equal(listed, names(command(None, "help", "--all").out), "the topics are all commands")
    checks.equal(sorted(listed), sorted(line["name"] for line in
                                        command(None, "help", "--json").lines()),
                 "each command is listed once")
    checks.equal(sorted(groups[-1]), ["completion", "config check", "demo", "doctor", "id", "init",
                                      "reload", "run", "status", "ui", "version"],
                 "every other command has a subject")


def help_agrees_with_readme(checks):
    start = command(None, "--help").out.split("\n\n")[0]
    section = Path(ROOT, "README.md").read_text().split("## Choose what")[1].split("\n## ")[0]
    checks.equal(sorted(re.findall(r"'((?:push|share) .*?)'", start)),
                 sorted(re.findall(r"`((?:push|share) .*?)`", section)), "the README's choices")


def options(checks, place):
    page = Path(ROOT, "docs/reference/options.md").read_text()
    header = Path(ROOT, "include/meshsync/options.h").read_text()
    plain = re.findall(r"^    (?:u?int\d+_t |const char \*)(\w+);", header, re.M)
    checks.equal([name for name in re.findall(r"^\| \[?`(\w+)`\S* \| None \|$", page, re.M)
                  if name in plain], ["mode", "protect", "reserved"], "options without a flag")
    node = place.node("options")
    for flags, limit in (({"--store-bytes-max": "70GiB"}, 70), (OPTIONS, 100)):
        text = "[node]\n" + "".join(f"{flag[2:]} = {value}\n" for flag, value in flags.items())
        assert node.start(extra=("--config", place.write("options.conf", text)))
        stats = node.json("status").one()["stats"]
        checks.equal(stats["store_bytes_max"], limit << 30, "the limit is raised")
        node.stop()
    checks.equal(stats["store_map_bytes"], 101 << 30, "the map has its own size")
    os.truncate(f"{node.folder}/data.mdb", 65 << 30)
    checks.that(node.json("status").one()["stats"]["store_bytes_max"] > 65 << 30,
                "commands have room in a stopped store that is above the default")


def same_values(checks, place):
    """An option takes the values that it takes in other commands."""
    node = place.node("values")
    node.run("space", "create", "s")
    checks.equal(node.json("token", "create", "t", "--role", "writer").one().get("role"), "write",
                 "a token takes the role of a device")
    node.run("space", "invite", "s", "--role", "read")
    checks.equal(node.json("space", "invite", "s", "--list").one().get("rights"), ["read"],
                 "a ticket takes the role of a token")
    node.run("collection", "s", "empty", "--type", "register")
    checks.equal(node.run("export", "s", "empty", "--format", "json").out, "[]\n", "no rows")
    node.run("put", "s", "empty", "k", "v")
    checks.equal(json.loads(node.run("export", "s", "empty", "--format", "json").out),
                 [{"key": "k", "value": "v"}], "values as one array")
    node.run("import", "s", "a", "-", "--key", "id", data='{"id":1,"x":"p"}\n{"id":2,"x":"q"}\n')
    node.run("collection", "s", "b", "--key", "id:i8", "--columns", "x:str")
    array = node.run("export", "s", "a", "--format", "json").out
    node.run("import", "s", "b", "-", "--format", "json", data=array)
    checks.equal(node.run("export", "s", "b", "--format", "csv").out.split(),
                 ["id,x", "1,p", "2,q"], "a table survives --format json")
    undo = ("undo", "s", "--dry-run", "--by", node.json("id").one()["id"], "--collection", "a")
    checks.equal([node.json(*undo, option, "1d").one().get("changes", -1) > 0
                  for option in ("--since", "--until")], [True, False], "so long ago")
    same_forms(checks, place, node)
    no_limits(checks, place, node)


def no_limits(checks, place, node):
    """Each word for "no limit" lifts the limit, except where it could also mean the opposite."""
    def policy(*options):
        found = node.json("collection", "s", "limited", "--type", "register", *options).one()
        return found.get("ttl_ms"), (found.get("guard") or {}).get("keys")

    lifted = policy()
    for word in UNLIMITED:
        checks.equal(policy("--ttl", "1h", "--guard", "7"), (3_600_000, 7), "limits are set")
        checks.equal(policy("--ttl", word, "--guard", word), lifted, f"{word} lifts them")
        node.run("token", "create", word, "--role", "read", "--expires", word)
        config = place.write("guard.conf", f"{FOLDER}guard_bytes = {word}")
        checks.equal([command(None, "config", "check", config).code,
                      node.run("folder", "add", "s", place.path("guarded"), "--guard-bytes", word,
                               "--guard-bytes", "off").code], [0, 0], f"--guard-bytes {word}")
        checks.equal(node.run("collection", "s", "limited", "--history", word).code,
                     0 if word == "off" else 2, f"--history {word}")
    checks.equal({token["name"]: token["expires_ms"] for token in node.json("token", "list").lines()
                  if token["name"] in UNLIMITED}, dict.fromkeys(UNLIMITED), "no token expires")


def same_forms(checks, place, node):
    """Walks the option table. A new meaning of a name, or a new user of an option that is in FORMS,
    must be listed above."""
    def refuses(line, option, value):
        if line == "run":  # Starting a node for each value would take too long.
            config = place.write("forms.conf", f"[node]\n{option} = {value}")
            return command(None, "config", "check", config).code != 0
        words = line.format(pushed=place.path("pushed"), me=me).split()
        return node.run(*words, f"--{option}", value, data="").code != 0

    me = node.json("id").one()["id"]
    users = {}
    for line in command(None, "help", "--json").lines():
        for option in line["options"]:
            kinds = users.setdefault(option["name"], {})
            kinds.setdefault(option["argument"] or "", []).append(line["name"])
    checks.equal({name: set(kinds) for name, kinds in users.items() if len(kinds) > 1}, HOMONYMS,
                 "each other name takes one kind of value")
    node.run("collection", "s", "m", "--type", "map")
    node.run("push", place.write("pushed", "x"), "--to", place.path("storage"))
    now = datetime.now(UTC).isoformat()
    for option, (forms, wrong, lines) in FORMS.items():
        names = [name for kind, names in users[option].items() if kind not in ("BUNDLE", "K")
                 for name in names]
        checks.equal([name for name in names if not any(line.startswith(name) for line in lines)],
                     [], f"all commands with --{option} are tried")
        for line in lines:
            checks.equal([value for value in (*forms, wrong)
                          if refuses(line, option, value.format(now=now))], [wrong],
                         f"{line} --{option}")
    node.run("put", "s", "empty", "k", "w", "--input", "s/a")
    node.run("put", "s", "a", "3", '{"x":"r"}')
    node.run("tag", "s", "2h")
    checks.equal([len(node.json("lineage", "s", "a", "--since", value).one().get("steps", ()))
                  for value in ("1h", "2h")], [1, 0], "a tag precedes a duration of its name")


def problems(checks, place):
    for text, words in {
            "[node]\nkeepalive_ms = 1": "100 to 60000",
            "[node]\nstore_bytes_max = 2GiB\nstore_map_bytes = 1GiB": "exceeds",
            "[node]\nname = " + "x" * 300: "UTF-8",
            "[folder f]\nspace = s": "needs a space and a path",
            FOLDER + "ignore = *.key, *.pem": "one pattern",
            FOLDER + "links = some": "inside or all",
            FOLDER + "[folder g]\nspace = s\npath = b\ncollection = f": "same collection"}.items():
        answer = command(None, "config", "check", place.write("wrong.conf", text))
        checks.that(answer.code == 2 and words in answer.err, words, answer)


def folders_and_names(checks, place):
    def published():
        assert hub.run("folder", "sync", "s").code == 0
        return [row["key"] for row in hub.json("scan", "s", "f").lines()]

    hub, edge = place.node("hub"), place.node("edge")
    assert hub.run("space", "create", "s").code == 0
    assert hub.run("folder", "add", "s", place.path("here"), "--collection", "f").code == 0
    for name in ("a", "b.key", "c d"):
        place.write(f"here/{name}", name)
    extra = ("--name", "the hub", "--config",
             place.write("hub.conf", FOLDER + 'ignore = *.key\nignore = c[ ]d'))
    assert hub.start(extra=extra)
    checks.equal(published(), ["a"], "new patterns apply before the first scan")
    place.write("ticket", hub.run("space", "invite", "s").out)
    theirs = ("--config", place.write("edge.conf", (
        "[node]\nname = camera 7\n[space s]\nticket_file = ticket\n"
        "[folder copy]\nspace = s\npath = there\ncollection = f\nreceive_only = yes")))
    assert edge.start(extra=theirs)
    checks.that(until(Path(place.path("there/a")).exists, 60), "a new node gets the folder")
    checks.that(until(lambda: {row.get("name") for row in hub.json("access", "s").lines()} >=
                      {"the hub", "camera 7"}, 60), "both devices have their names")
    for text, keys in ((FOLDER, ["a"]), (FOLDER + "reset = yes", ["a", "b.key", "c d"])):
        place.write("hub.conf", text)
        checks.equal(hub.json("reload").one()["applied"], ["[folder]"], "a reload applies it")
        checks.equal(published(), keys, "only a reset drops patterns")
    assert converged([hub, edge], "s")
    assert hub.run("access", "revoke", "s", edge.json("id").one()["id"]).code == 0
    checks.that(until(lambda: "device-removed" in edge.run("doctor").out, 60), "it is revoked")
    edge.stop()
    checks.that(edge.start(extra=theirs), "a revoked node still starts")
    edge.stop()
    before = hub.json("digest", "s").one()
    hub.stop()
    assert hub.start(extra=extra)
    checks.equal(hub.json("digest", "s").one(), before, "a second start writes nothing")


def test(checks):
    grouped_help(checks)
    help_agrees_with_readme(checks)
    with Place("settings") as place:
        for part in (options, same_values, problems, folders_and_names):
            part(checks, place)


main(test)
