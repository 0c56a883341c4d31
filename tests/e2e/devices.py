# SPDX-License-Identifier: Apache-2.0
"""Short forms for tests in which several devices share a space "s" with a register "r"."""

import base64
import hashlib

from support import until

WAIT_SECONDS = 60


def do(node, *words, **more):
    """Run a command that must succeed, and return its JSON lines."""
    answer = node.json(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer.lines()


def id_of(node):
    return do(node, "id")[0]["id"]


def found(node, *options):
    """Create the space, and return its recovery key."""
    key = do(node, "space", "create", "s", *options)[0].get("recovery_key")
    do(node, "collection", "s", "r", "--type", "register")
    return key


def ticket(node, *options):
    return do(node, "space", "invite", "s", *options)[0]["ticket"]


def without_label(text):
    """Edit a ticket that ends with the label "eu" into a valid one of the earlier form."""
    raw = base64.urlsafe_b64decode(text[4:] + "==")
    assert text.startswith("mst3") and raw[-8:-4] == b"\0\2eu"
    raw = bytes([raw[0] & 63]) + raw[1:-8]
    raw += hashlib.blake2b(b"meshsync ticket 1" + raw, digest_size=16).digest()[:4]
    return "mst2" + base64.urlsafe_b64encode(raw).decode().rstrip("=")


def has(node, key):
    return node.run("get", "s", "r", key).code == 0


def gets(node, key):
    return until(lambda: has(node, key), WAIT_SECONDS, 0.1)


def access(node, device):
    return next((line for line in do(node, "access", "s") if line["id"] == device), {})


def shows(node, device, reason):
    return until(lambda: access(node, device).get("reason") == reason, WAIT_SECONDS, 0.1)


def says(node, text, command="status"):
    return until(lambda: text in node.run(command).out, WAIT_SECONDS, 0.1)
