# SPDX-License-Identifier: Apache-2.0
"""Forms plurals for messages."""

from __future__ import annotations


def counted(number: int, noun: str) -> str:
    """Return a number with a noun in the singular or plural, such as "1 row" or "2 rows"."""
    return f"{number} {noun}{'' if number == 1 else 's'}"
