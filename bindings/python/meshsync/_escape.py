# SPDX-License-Identifier: Apache-2.0
"""Escapes control characters so that text from other devices is safe to print on a terminal.

The rules match those of the library and meshnode.
"""

from __future__ import annotations

import re

# Unicode's categories Cc, Zl, Zp and Cs (undecodable bytes) and its property Bidi_Control.
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069"
                      r"\ud800-\udfff]")


def escaped(text: str) -> str:
    """Replace each control character, including newlines, with an escape such as \\u001B."""
    return _CONTROL.sub(lambda found: f"\\u{ord(found[0]):04X}", text)
