# SPDX-License-Identifier: Apache-2.0
"""The cases of test_cli.py for the commands that list and explain access rights."""


def access(case, space):
    """Who may do what: this node founded the space, and nobody else is in it."""
    node_id = case.one("id", "id")["id"]
    lines = case.node.json("access", space).lines()
    case.checks.equal([(line["reason"], case.shapes.wrong("access", line)) for line in lines],
                      [("founder", ""), ("recovery", "")], "the founder and its recovery key")
    listed = lines[0]
    case.checks.equal((listed.get("id"), listed.get("reason"), listed.get("self"),
                       listed.get("rights"), listed.get("invited_by")),
                      (node_id, "founder", True, ["read", "write", "delete", "tag", "invite"],
                       None), "the founder")
    case.checks.that(listed.get("joined_ms", 0) > 1600000000000, "since when", listed)
    case.checks.that(f"{node_id[:16]}  everything  founder" in
                     case.node.run("access", space).out, "access in words")
    explain = ("access", "explain", space)
    for words in (("read",), ("delete", "registers"), ("write", "registers", "k"), ("invite",)):
        answer = case.one("access-explain", *explain, node_id[:6].upper(), *words)
        case.checks.equal((answer.get("allowed"), answer.get("id")), (True, node_id), words)
    said = case.node.run(*explain, node_id, "write", "registers", "k").out
    case.checks.equal(said, f'{node_id[:16]} may write in "registers" of "{space}": '
                            "it created the space\n", "explain in words")
    stranger = case.node.json(*explain, "ab" * 32, "read")
    case.checks.that(stranger.code == 1 and stranger.one().get("allowed") is False and
                     case.shapes.wrong("access-explain", stranger.one()) == "", "a stranger",
                     stranger)
    other = min(set("012") - {line["id"][0] for line in lines})
    case.fails(1, "MESHSYNC_E_NOT_FOUND", *explain, other, "read", says="begins with")
    case.fails(2, "MESHSYNC_E_INVALID", *explain, "nobody", "read", says="nobody")
    case.fails(2, "MESHSYNC_E_INVALID", *explain, node_id + "00", "read", says="not a device ID")
    case.fails(2, "MESHSYNC_E_INVALID", *explain, node_id, "dance", says="dance")
    case.fails(2, "MESHSYNC_E_INVALID", *explain, node_id, "read", "n" * 65)
    case.fails(1, "MESHSYNC_E_NOT_FOUND", "access", "nowhere", says="nowhere")
