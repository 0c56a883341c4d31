# SPDX-License-Identifier: Apache-2.0
"""The cases of test_cli.py for branches and roll-outs, with the commands of their guides."""

import re
import shlex
from pathlib import Path

GUIDES = Path(__file__).resolve().parents[2] / "docs/guides"


def follow_guide(case, space, name):
    for line in re.findall(r"^    meshnode (.*)", (GUIDES / name).read_text(), re.MULTILINE):
        answer = case.node.run(*(space if word == "lab" else word for word in shlex.split(line)))
        case.checks.that(answer.code == 0, line, answer)


def branches(case, space):
    run, checks = case.node.run, case.checks
    run("collection", space, "rows", "--key", "id:i8", "--columns", "n:i8", "--guard", "1")
    for key in "1234":
        run("put", space, "rows", key, '{"n":0}', "--json-value")
    run("tag", space, "v7")
    follow_guide(case, space, "history.md")
    run("put", space, "rows", "1", '{"n":1}', "--json-value")
    made = case.one("branch", "branch", space, "rows", "b", "--from", "v7")
    checks.equal(case.one("branch", "branch", space), made, "the branch is listed")
    for key in "1234":
        run("del", space, "b", key, "--mass")
    answer = run("merge", space, "b")
    checks.equal((answer.code, answer.out.splitlines()[:2]),
                 (1, ["conflict: 1", "3 to apply, 1 conflict; nothing written"]), "a conflict")
    answer = case.node.json("merge", space, "b", "--prefer", "branch", "--dry-run")
    checks.that(answer.code == 0 and answer.out.startswith('{"conflict":["1"]}'), "as JSON", answer)
    run("put", space, "b", "1", '{"n":1}', "--json-value")
    case.fails(5, "MESHSYNC_E_REFUSED", "merge", space, "b", says="--mass")
    checks.equal(case.one("merge", "merge", space, "b", "--mass", "--why", "tidy")["changes"], 3,
                 "a merge past the guard")
    checks.that("why: tidy" in run("history", space, "rows", "2").out, "its reason is recorded")
    answer = run("erase", space, "rows", "1", "--only-here")
    checks.that('"b" is a branch of "rows"' in answer.err, "erase names the branch", answer)
    run("put", space, "b", "5", '{"n":2}', "--json-value")
    run("put", space, "rows", "5", '{"n":3}', "--json-value")
    checks.equal(run("merge", space, "b").out.splitlines()[0], "conflict: 5 (n)", "its cell")
    checks.equal(case.node.json("merge", space, "b").out.splitlines()[0],
                 '{"conflict":["5"],"columns":["n"]}', "its cell as JSON")
    case.fails(5, "MESHSYNC_E_REFUSED", "branch", space, "b", "--delete", says="--mass")
    run("branch", space, "b", "--delete", "--mass")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "merge", space, "b", says="not a branch")


def rollouts(case, space):
    run, checks = case.node.run, case.checks

    def rollout(*words):
        return case.one("rollout", "rollout", space, "prod", *words)

    run("access", "name", space, "van-3")
    run("tag", space, "v8")
    run("tag", space, "prod", "--as", "v7")
    checks.equal(rollout()["state"], "none", "no plan")
    plan = rollout("v8", "--percent", "0.5", "--devices", "van-?", "--max-failures", "2")
    checks.equal((plan["percent"], plan["max_failures"], plan["waiting"]), (0.5, 2, 1), "a plan")
    rollout("v8", "--max-failures", "1")
    case.fails(5, "MESHSYNC_E_STATE", "rollout", space, "prod", "--failed", says="--begin")
    checks.equal(rollout("--healthy")["recorded"], False, "a plan that arrived after --begin")
    checks.equal(run("rollout", space, "prod", "--begin").out, "v8\n", "the device's tag")
    checks.equal(rollout("--begin", "--worker", "b")["current"], "v8", "a second worker")
    checks.equal(rollout("--healthy", "--worker", "b")["started"], 1, "the first still tries")
    checks.equal(rollout("--healthy")["healthy"], 1, "a healthy device")
    checks.equal(rollout("--failed", "--why", "slow\x1b")["current"], "v7", "a later failure")
    checks.equal(rollout("--failed")["recorded"], False, "a failure of the stable tag")
    answer = run("rollout", space, "prod")
    checks.that(answer.code == 1 and "van-3 failed" in answer.out and "slow" in answer.out and
                "\x1b" not in answer.out, "a roll-back", answer)
    checks.equal(rollout("--abort")["state"], "aborted", "an abort")
    answer = run("tag", space, "edge", "--as", "v8")
    checks.that(answer.code != 0 and "van-3: slow" in answer.err and "\x1b" not in answer.err,
                "promoting a version that has failed", answer)
    checks.equal(run("tag", space, "edge", "--as", "v8", "--anyway").code, 0, "doing so anyway")
    run("collection", space, "models", "--type", "register")
    follow_guide(case, space, "rollouts.md")


def branches_and_rollouts(case, space):
    space += "-versions"
    case.node.run("space", "create", space)
    branches(case, space)
    rollouts(case, space)
    case.node.run("space", "leave", space, "--erase", "--force")
