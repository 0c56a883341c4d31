# SPDX-License-Identifier: Apache-2.0
"""Adapts GitHub's Markdown to Python-Markdown, which MkDocs uses."""

import re

ITEM = re.compile(r"(?:[-*]|\d+\.) +")


def slug(heading: str, separator: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def convert(markdown: str) -> str:
    """Indents each level of a list by four spaces, and puts a blank line before each item."""
    lines = []
    margins = [0]  # The column at which the text of each open item starts.
    fence = ""
    previous = ""
    for line in markdown.splitlines():
        text = line.lstrip(" ")
        indent = len(line) - len(text)
        depth = len(margins)
        while text and not fence and indent < margins[-1]:
            margins.pop()
        converted = "    " * (len(margins) - 1) + line[margins[-1]:]
        # A wrapped sentence can put a number at the start of a line.
        may_start = not previous or len(margins) < depth or text.startswith(("-", "*", "1."))
        if fence:
            fence = "" if text.startswith(fence) else fence
        elif opening := re.match("```+", text):
            fence = opening[0]
        elif (item := ITEM.match(text)) and may_start and indent < margins[-1] + 4:
            lines.append("")
            margins.append(indent + item.end())
        lines.append(converted)
        previous = text
    return "\n".join(lines)
