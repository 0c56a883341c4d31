# SPDX-License-Identifier: Apache-2.0
"""Fills the space "lab" with the records of every ML workflow, and reads them back."""

import json
import struct

INTERNAL = ("meshsync.rules", "meshsync.rollouts", "meshsync.tasks", "meshsync.budgets")
RULES = '{"properties": {"km": {"minimum": 0}}}'


def do(node, line, data=None):
    answer = node.run(*line.split(), data=data)
    assert answer.code == 0, f"{line}: {answer}"
    return answer.out.strip()


def npy(*numbers):
    header = f"{{'descr': '<f8', 'fortran_order': False, 'shape': (1, {len(numbers)}), }}"
    return (b"\x93NUMPY\x01\x00\x76\x00" + header.ljust(117).encode() + b"\n"
            + struct.pack(f"<{len(numbers)}d", *numbers))


def submit(node, task):
    do(node, "budget people --epsilon 8 --delta 1e-6")
    do(node, f"task submit lab {task} - --budget people", npy(0.5, 0.25))


def populate(node, partner):
    """Returns the id of a task whose only round waits for the input of `partner`."""
    for name, kind in (("rows", "register"), ("models", "register"), ("prompts", "map")):
        do(node, f"collection lab {name} --type {kind}")
    do(node, 'put lab rows good {"km":4} --json-value')
    do(node, "tag lab v1")
    do(node, "rules lab rows -", RULES)
    do(node, "put lab models m weights --job train --input lab/rows@v1")
    do(node, "profile lab rows --publish lab/profiles/here")
    do(node, "text lab prompts system --file -", "Answer in one sentence.")
    do(node, "list lab prompts queue --insert end a b")
    do(node, "branch lab rows trial")
    do(node, "tag lab v2")
    do(node, "tag lab prod --as v1")
    do(node, "rollout lab prod v2 --percent 100")
    do(node, "rollout lab prod --begin")
    do(node, "rollout lab prod --healthy")
    devices = [do(one, "id") for one in (node, partner)]
    task = do(node, "task create lab -", json.dumps({
        "name": "sum", "size": 2, "clip": 1, "rounds": 1, "epsilon": 3, "delta": 1e-6,
        "contributors": devices, "aggregators": devices[:1]}))
    do(node, f"task aggregate lab {task} --once")
    submit(node, task)
    return task


def readings(node):
    """What must be the same on every node, by command."""
    return {line: do(node, line) for line in (
        "rules lab rows", "export lab rows", "export lab trial", "profile lab/profiles/here",
        "text lab prompts system", "list lab prompts queue", "lineage lab models --upstream",
        "merge lab trial --dry-run", "rollout lab prod",
        *(f"export lab {name}" for name in INTERNAL))}
