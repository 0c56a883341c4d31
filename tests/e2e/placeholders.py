# SPDX-License-Identifier: Apache-2.0
"""Finds the arguments and options in meshnode's --help that take a given kind of value."""

import re

from support import command


def uses():
    """(command, option or None, placeholder, description) for each argument and option."""
    for line in command(None, "help", "--all").out.splitlines():
        found = re.match(r"  ([a-z]+(?: [a-z-]+(?= |$))?)(?: (\S.*?))?(?:  |$)", line)
        if found is None:
            continue
        name = found[1]
        for placeholder in dict.fromkeys(re.findall(r"[A-Z]+", found[2] or "")):
            yield name, None, placeholder, ""
        text = command(None, *name.split(), "--help").out
        for option, placeholder, description in re.findall(r"^  .{4}(--\S+) ([A-Z]\S*) +(.*)", text,
                                                           re.MULTILINE):
            yield name, option, placeholder, description


def taking(found, *placeholders):
    """(command, option or None) of each use of these placeholders."""
    return sorted({(name, option) for name, option, placeholder, _ in found
                   if placeholder in placeholders}, key=str)
