# SPDX-License-Identifier: Apache-2.0
"""The cases of test_cli.py for history, past versions, tags, diffs, undo and delete guards."""

import json


def looking_back(case, space):
    """Writes that say why, the history of a key, and reads of earlier versions."""
    said = ("--why", "a reason", "--job", "clean", "--run", "7",
            "--input", "raw/a", "--input", "https://example.org/b")
    first = case.one("write", "put", space, "registers", "past", "one", *said)["version"]
    case.node.run("put", space, "registers", "past", "two")
    case.node.run("del", space, "registers", "past")
    told = case.done("history", "history", space, "registers", "past")
    case.checks.equal([line["ops"][0]["op"] for line in told], ["del", "put", "put"], "history")
    case.checks.equal([line.get("why") for line in told], [None, None, "a reason"], "why")
    case.checks.equal((told[2]["job"], told[2]["run"], told[2]["inputs"], told[2]["version"]),
                      ("clean", "7", ["raw/a", "https://example.org/b"], first), "from what")
    case.checks.equal(len(case.done("history", "history", space, "registers", "past", "--limit",
                                    "1")), 1, "history, limited")
    words = case.node.run("history", space, "registers", "past").out
    case.checks.that("why: a reason" in words and "input: raw/a" in words, "in words", words)
    then = f"{space}/registers@{first}"
    count = case.one("profile", "profile", space, "registers", "--at", first)["rows"]
    drift = case.node.json("drift", then, then)
    case.checks.equal((drift.code, drift.one()["rows"]), (1, [count] * 2), "too few rows for drift")
    case.checks.that(not case.shapes.wrong("drift", drift.one()), "drift's shape", drift)
    for start in (("registers", "--upstream"), ("raw/a", "--downstream")):
        steps = case.one("lineage", "lineage", space, *start)["steps"]
        case.checks.equal([step["version"] for step in steps if step.get("input") == "raw/a"],
                          [first], f"lineage {start[1]}")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "lineage", space, "never", says="never")
    case.checks.equal(case.one("get", "get", space, "registers", "past", "--at", first)["value"],
                      "one", "get at a version")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "get", space, "registers", "past")
    case.fails(2, "MESHSYNC_E_INVALID", "scan", space, "registers", "--at", "2020-01-01",
               says="before the space was created")
    rows = case.done("export", "export", space, "registers", "--at", first)
    case.checks.that({"key": "past", "value": "one"} in rows, "export at a version", rows[:3])
    for line in ('{"op":"add","collection":"sets","key":"past","value":"e"}',
                 '{"op":"mset","collection":"maps","key":"past","field":["f"],"value":1}'):
        case.done("txn", "txn", space, "--why", "by lines", data=line + "\n")
    version = case.one("space-info", "space", "info", space)["version"]
    case.node.run("remove", space, "sets", "past", "e")
    case.node.run("mdel", space, "maps", "past", "f")
    case.checks.equal(case.done("members", "members", space, "sets", "past", "--at", version),
                      [{"element": "e"}], "members at a version")
    case.checks.equal(case.one("mget", "mget", space, "maps", "past", "--at", version)["value"],
                      {"f": 1}, "mget at a version")
    told = case.done("history", "history", space, "sets", "past", "e")
    case.checks.equal([line["ops"][0]["op"] for line in told], ["remove", "add"], "of an element")
    case.done("conflicts", "conflicts", space, "--at", version)
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "get", space, "registers", "past", "--at", "yesterday",
               says="no tag")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "history", space, "registers", "never", says="never")
    case.fails(2, "MESHSYNC_E_LIMIT", "put", space, "registers", "past", "x", "--why", "y" * 5000,
               says="4096")


def comparing(case, space):
    """What changed between two versions, and the exit codes that scripts use."""
    def differ(*words):
        answer = case.node.json("diff", space, *words)
        what = f"diff {words} {case.how}"
        case.checks.equal(answer.code, 1, f"{what}: exit code")
        for line in answer.lines():
            case.checks.equal(case.shapes.wrong("diff", line), "", what)
        return answer.lines()

    case.node.run("put", space, "registers", "diff/a", "1")
    case.node.run("add", space, "sets", "diff/s", "x")
    first = case.one("write", "mset", space, "maps", "diff/m", "f.g", "1")["version"]
    case.checks.equal(case.done("diff", "diff", space, first), [], "nothing changed")
    case.node.run("put", space, "registers", "diff/a", "2")
    case.node.run("put", space, "registers", "diff/b", "1")
    case.node.run("remove", space, "sets", "diff/s", "x")
    second = case.one("write", "del", space, "maps", "diff/m")["version"]
    expected = [
        {"collection": "maps", "change": "removed", "key": "diff/m", "field": ["f", "g"],
         "before": {"value": "1"}},
        {"collection": "registers", "change": "changed", "key": "diff/a",
         "before": {"value": "1"}, "after": {"value": "2"}},
        {"collection": "registers", "change": "added", "key": "diff/b", "after": {"value": "1"}},
        {"collection": "sets", "change": "removed", "key": "diff/s", "before": {"value": "x"}}]
    case.checks.equal(differ(first), expected, "diff with now")
    case.node.run("put", space, "registers", "diff/c", "1")
    case.checks.equal(differ(first, second), expected, "diff of two old versions")
    case.checks.equal(differ(first, second, "--collection", "registers", "--prefix", "diff/b"),
                      expected[2:3], "diff of a part")
    words = case.node.run("diff", space, first, second)
    case.checks.equal((words.code, words.out.splitlines()), (1, [
        "removed  maps diff/m f.g  1", "changed  registers diff/a  1 -> 2",
        "added    registers diff/b  1", "removed  sets diff/s x"]), "diff in words")
    case.fails(2, "MESHSYNC_E_NOT_FOUND", "diff", space, first, "--collection", "none", says="none")
    case.fails(2, "MESHSYNC_E_NOT_FOUND", "diff", "none", first, says="none")
    case.fails(2, "MESHSYNC_E_NOT_FOUND", "diff", space, "yesterday", says="no tag")


def guards(case, space):
    """Deletes that would take too much, and how to go on."""
    name = f"guarded {case.how}"  # What was removed lately outlives this.
    case.node.run("collection", space, name, "--type", "register")
    told = case.one("collection", "collection", space, name, "--guard", "3")
    case.checks.equal(told.get("guard"), {"keys": 3, "percent": 50}, "a guard")
    lines = "".join(json.dumps({"op": "put", "collection": name, "key": f"k{i}", "value": i})
                    + "\n" for i in range(10))
    case.done("txn", "txn", space, data=lines)
    for i in range(5):
        case.node.run("del", space, name, f"k{i}")
    case.fails(5, "MESHSYNC_E_REFUSED", "del", space, name, "k5", says="6 of 10 keys")
    case.one("write", "del", space, name, "k5", "--mass")
    removing = lines.replace('"put"', '"del"')
    case.fails(5, "MESHSYNC_E_REFUSED", "txn", space, data=removing, says="mass")
    case.done("txn", "txn", space, "--mass", data=removing)
    told = case.one("collection", "collection", space, name, "--guard", "7", "20")
    case.checks.equal(told.get("guard"), {"keys": 7, "percent": 20}, "another guard")
    case.checks.that("guard 7 keys, 20 %" in case.node.run("collection", "list", space).out,
                     "the guard in words")
    told = case.one("collection", "collection", space, name, "--guard", "off")
    case.checks.equal(told.get("guard"), None, "no guard")
    case.fails(2, "MESHSYNC_E_INVALID", "collection", space, name, "--guard", "0", says="off")
    case.fails(2, "MESHSYNC_E_INVALID", "collection", space, name, "9", says="too many")


def tags(case, space):
    """Tags and aliases."""
    case.one("collection", "collection", space, "tagged", "--type", "register")
    put = ("put", space, "tagged", "k")
    case.one("write", *put, "1")
    case.one("write", "tag", space, "v1", "--note", "the first")
    case.one("write", *put, "2")
    case.one("write", "tag", space, "prod", "--as", "v1")
    listed = case.done("tag", "tag", space)
    case.checks.equal([(tag["name"], tag.get("of"), tag.get("note")) for tag in listed],
                      [("prod", "v1", None), ("v1", None, "the first")], f"tags {case.how}")
    said = case.node.run("tag", space).out
    case.checks.that("prod -> v1" in said and "the first" in said, f"tags in words {case.how}",
                     said)
    for version, value in (("v1", "1"), ("prod", "1")):
        got = case.node.run("get", space, "tagged", "k", "--at", version)
        case.checks.equal(got.out, value + "\n", f"read at {version} {case.how}")
    case.one("tag-check", "tag", space, "prod", "--check")
    checked = case.node.run("tag", space, "v1", "--check")
    case.checks.that("matches its creator's data" in checked.out, "a check in words")
    case.fails(5, "MESHSYNC_E_EXISTS", "tag", space, "v1", says="never change")
    case.fails(5, "MESHSYNC_E_EXISTS", "tag", space, "v1", "--as", "prod")
    case.fails(5, "MESHSYNC_E_STATE", "tag", space, "v1", "--delete", says="prod")
    case.fails(2, "MESHSYNC_E_INVALID", "tag", space, "2026-07-01", says="begin it")
    case.fails(2, "MESHSYNC_E_INVALID", "tag", space, "x", "--as", "v1", "--delete", says="--as")
    case.fails(2, "MESHSYNC_E_INVALID", "tag", space, "--check", says="NAME")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "tag", space, "none", "--check", says="arrived")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "get", space, "tagged", "k", "--at", "none", says="none")
    case.one("write", "tag", space, "v2", "--at", "prod")
    case.one("write", "tag", space, "v3")
    case.checks.equal(case.done("diff", "diff", space, "v1", "v2"), [], "equal tags")
    changed = case.node.run("diff", space, "prod", "v3", "--collection", "tagged")
    case.checks.equal((changed.code, changed.out), (1, "changed  tagged k  1 -> 2\n"), "a diff")
    for name in ("prod", "v1", "v2", "v3"):
        case.one("write", "tag", space, name, "--delete")
    case.checks.equal(case.done("tag", "tag", space), [], f"no tags {case.how}")


def undoing(case, space):
    """A commit, a device's writes and everything since a version are taken back."""
    case.node.run("put", space, "registers", "undo/a", "1")
    first = case.one("write", "incr", space, "counters", "undo/n", "5")["version"]
    case.node.run("put", space, "registers", "undo/a", "wrong")
    wrong = case.one("write", "incr", space, "counters", "undo/n", "1000")["version"]
    case.node.run("incr", space, "counters", "undo/n")
    told = case.one("undo", "undo", space, wrong, "--dry-run")
    case.checks.equal((told["changed"], told["commits"], "version" in told), (1, 0, False),
                      "a dry run")
    told = case.one("undo", "undo", space, wrong, "--why", "a slip")
    case.checks.equal((told["changed"], told["commits"]), (1, 1), "undo of a commit")
    case.checks.equal(case.one("get", "get", space, "counters", "undo/n")["value"], 6, "without it")
    line = case.done("history", "history", space, "counters", "undo/n")[0]
    case.checks.equal((line["why"], line["notes"]["undo"]), ("a slip", f"commit {wrong}"), "why")
    own = case.one("id", "id")["id"]
    words = case.node.run("undo", space, "--to", first, "--prefix", "undo/", "--by", own[:12])
    case.checks.that(words.code == 0 and "changed places:    2, " in words.out, "in words", words)
    case.checks.equal(case.one("get", "get", space, "registers", "undo/a")["value"], "1", "back")
    case.checks.equal(case.one("get", "get", space, "counters", "undo/n")["value"], 5, "back")
    case.fails(2, "MESHSYNC_E_INVALID", "undo", space, says="nothing is selected")
    case.fails(2, "MESHSYNC_E_INVALID", "undo", space, "yesterday", says="--to")
    case.fails(2, "MESHSYNC_E_INVALID", "undo", space, "--since", "soon", says="2026")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "undo", space, "--to", first, "--collection", "none",
               says="none")
