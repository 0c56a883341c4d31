# SPDX-License-Identifier: Apache-2.0
"""Wording of messages: replaces the library's C and meshnode terms, and forms plurals."""

from __future__ import annotations

# Fragments of error and log messages that can reach Python, and their replacements.
# tests/test_messages.py fails if a fragment no longer occurs in the library.
REPLACEMENTS = {
    "commit with the option mass": "pass mass=True to space.txn() or space.undo()",
    "or upgrade anyway": "or call space.upgrade(anyway=True)",
    'pass it as "to"': "call space.undo(to=...)",
    "use meshsync_collection_find()": "pass the result of snapshot.freeze() instead of the table",
    "question: a path needs a collection": "key was given without a table: pass table as well",
    "set that member": "pass it as a keyword argument instead",
    "expires_ms is in the past": "expires is in the past",
    ": it is a Unix time in milliseconds, not a duration": "",
    "with MESHSYNC_MODE_READ": "with read_only=True",
    "upgrade it to version 3": "call space.upgrade(version=3)",
    "do a space upgrade": "call space.upgrade()",
    "verify the space to find out": "run the command `meshnode verify` to find out",
    "since it was read: read it again": "since table.entry() read it: read it again",
    "reopen it for writing": "to write, open it without read_only=True",
    "created with the compactable option": "created with compactable=True",
    "open a new one, or raise snapshot_ms_max":
        "take another snapshot, or raise snapshot_ms_max in meshsync.open()",
    "there is no collection ": "there is no table ",
}


def for_python(message: str) -> str:
    """Return a library message with its C and meshnode terms replaced by Python's."""
    for fragment, replacement in REPLACEMENTS.items():
        message = message.replace(fragment, replacement)
    return message


def counted(number: int, noun: str) -> str:
    """Return a number with a noun in the singular or plural, such as "1 row" or "2 rows"."""
    return f"{number} {noun}{'' if number == 1 else 's'}"
