# SPDX-License-Identifier: Apache-2.0
"""Wording of messages: replaces the library's C and meshnode terms, and forms plurals."""

from __future__ import annotations

import re

# Fragments of error and log messages that can reach Python, and their replacements.
# tests/test_messages.py fails if a fragment no longer occurs in the library.
REPLACEMENTS = {
    "commit with the option mass": "pass mass=True to space.txn() or space.undo()",
    "or upgrade anyway": "or call space.upgrade(anyway=True)",
    "(space leave --erase)": "with space.leave(erase=True)",
    'pass it as "to"': "call space.undo(to=...)",
    "use meshsync_collection_find()": "pass the result of snapshot.freeze() instead of the table",
    "question: a path needs a collection": "key was given without a table: pass table as well",
    "set that member": "pass it as a keyword argument instead",
    "expires_ms is in the past": "expires is in the past",
    ": it is a Unix time in milliseconds, not a duration": "",
    "with MESHSYNC_MODE_READ": "with read_only=True",
    "run 'space upgrade'": "call space.upgrade()",
    "see 'space upgrade'": "its founder can call space.upgrade()",
    "run 'verify'": "check the store with the command `meshnode verify`",
    "since the context was read": "since table.entry() read it: read it again and retry",
    "the node is read-only": "the node is read-only: to write, open it without read_only=True",
    "a compactable space": "a space created with compactable=True",
}
_NO_COLLECTION = re.compile(r'there is no collection ("[^"]*")|collection ("[^"]*"): not found')


def for_python(message: str) -> str:
    """Return a library message with its C and meshnode terms replaced by Python's."""
    for fragment, replacement in REPLACEMENTS.items():
        message = message.replace(fragment, replacement)
    return _NO_COLLECTION.sub(r"there is no table \1\2", message)


def counted(number: int, noun: str) -> str:
    """Return a number with a noun in the singular or plural, such as "1 row" or "2 rows"."""
    return f"{number} {noun}{'' if number == 1 else 's'}"
