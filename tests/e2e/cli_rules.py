# SPDX-License-Identifier: Apache-2.0
"""The part of test_cli.py for 'rules' and 'quarantine', and their effect on other commands."""

import json

RULES = {"type": "object", "title": "Zürich", "properties": {"n": {"minimum": 0}}}
GOOD, BAD = '{"n":1}', '{"n":-4}'


def rules(case, space):
    schema = case.place.write("schema.json", json.dumps(RULES, ensure_ascii=False).encode("utf-16"))
    for name, *shape in (("ruled", "--type", "register"), ("ruled-rows", "--columns", "n:i8")):
        at = space, name
        case.node.run("collection", *at, *shape)
        for key in "79":
            case.node.run("put", *at, key, "--json-value", BAD)
        case.node.run("tag", space, "before-" + name)
        case.fails(5, "MESHSYNC_E_REFUSED", "rules", *at, schema, says="pass --force")
        case.one("rules", "rules", *at, schema, "--force")
        case.checks.equal(json.loads(case.node.run("rules", *at).out), RULES, "the rules in words")
        case.one("write", "put", *at, "1", "--json-value", "--file", "-", data=GOOD)
        line = json.dumps({"op": "put", "collection": name, "key": "8", "value": {"n": -4}})
        for words, data in ((("put", *at, "8", "--json-value", BAD), None), (("txn", space), line),
                            (("import", *at, "-", "--key", "id"), '{"id":"8","n":-4}')):
            case.fails(5, "MESHSYNC_E_REFUSED", *words, data=data, says="n -4 < minimum 0")
        if name == "ruled":
            case.fails(5, "MESHSYNC_E_REFUSED", "put", *at, "8", "--json-value", '{"n":-1e100}',
                       says="n -1e+100 ")
        case.fails(1, "MESHSYNC_E_NOT_FOUND", "get", *at, "7", says="hidden by the rules")
        for command in ("scan", "export"):
            case.checks.equal([line["key"] for line in case.node.json(command, *at).lines()], ["1"],
                              f"{command} skips the bad row")
        answer = case.node.json("quarantine", *at, "--limit", "1")
        case.checks.equal((answer.code, case.shapes.wrong("quarantine", answer.one()),
                           answer.one()["reason"]), (1, "", "n -4 < minimum 0"), "the quarantine")
        [state] = [one for one in case.node.json("status").one()["spaces"] if one["name"] == space]
        case.checks.equal((state["quarantined"], state["rules"]), (2, [
            {"collection": name, "quarantined": 2, "exact": True, "warnings": []}]), "the count")
        then = *at, "--at", "before-" + name
        case.checks.equal((case.done("quarantine", "quarantine", *then),
                           case.one("rules", "rules", *then)["rules"]), ([], {}),
                          "a tag has its own rules")
        case.one("rules", "rules", *at, "-", data="{}")
        case.one("get", "get", *at, "7")
        case.node.run("tag", space, "before-" + name, "--delete")
    misspelled = '{"properties": {"m": {"minimum": 0}}}'
    answer = case.node.run("rules", *at, "-", data=misspelled)
    case.checks.that(answer.code == 5 and "pass --force" in answer.err, "an unknown column", answer)
    answer = case.node.run("rules", *at, "-", "--force", data=misspelled)
    case.checks.that(answer.code == 0 and "no column 'm'" in answer.err, "a misspelling", answer)
    for words, data in ((("collection", *at, *shape), None), (("status",), None),
                        (("import", *at, "-", "--key", "id"), '{"id":"8","n":4}')):
        answer = case.node.run(*words, data=data)
        case.checks.that(answer.code == 0 and "no column 'm'" in answer.err + answer.out,
                         f"{words[0]} repeats the warning", answer)
    case.one("rules", "rules", *at, "-", data="{}")
    case.fails(2, "MESHSYNC_E_INVALID", "rules", *at, "-", data='{"a":\n1,}', says="line 2")
    case.fails(2, "MESHSYNC_E_INVALID", "rules", *at, "-", data="", says="is empty")
    for command, code in (("rules", 1), ("quarantine", 2)):
        case.fails(code, "MESHSYNC_E_NOT_FOUND", command, space, "nothing", says="nothing")
