#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that the C API still has everything that each release had, with the same values and
layouts, and that each function's @since tag names the first release that had the function."""

import glob
import json
import os
import re
import sys

from releases import COMMITS, ROOT, source_tree

FUNCTION = re.compile(r"@since (\S+)(?:(?!@since).)*?\*/[^;(]*?\b(meshsync_\w+)\s*\(", re.DOTALL)
ROOM_TO_GROW = re.compile(r"struct \w+(\.reserved at \d+)? size \d+")


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def functions(tree):
    """The @since tag of each public function, by name."""
    return {name: since for path in glob.glob(f"{tree}/include/meshsync/*.h")
            for since, name in FUNCTION.findall(read(path))}


def wrong_tags():
    version = re.search(r'VERSION_STRING "(\d+\.\d+)', read(f"{ROOT}/include/meshsync/export.h"))
    released = {release: functions(source_tree(release)) for release in COMMITS}
    current = functions(ROOT)
    for name in read(f"{ROOT}/tests/abi/symbols.golden").split():
        if name not in current:
            yield f"{name} has no @since tag"
    for name, since in sorted(current.items()):
        first = next((release for release in COMMITS if name in released[release]), version[1])
        if since != first:
            yield f"{name} says @since {since}, but first appeared in {first}"


def lost_lines(release):
    """Accepting a new interface must not hide a break. Structs carry a size, so they may grow, and
    new members may take reserved bytes."""
    for golden in ("symbols", "symbols-ml", "status", "layout"):
        if golden == "symbols-ml" and release in ("0.1", "0.2"):
            continue
        current = set(read(f"{ROOT}/tests/abi/{golden}.golden").splitlines())
        for line in read(f"{source_tree(release)}/tests/abi/{golden}.golden").splitlines():
            if line not in current and not ROOM_TO_GROW.fullmatch(line):
                yield f"release {release} had: {line}"


def declarations(tree: str) -> set[str]:
    """The types of functions, callbacks and members, which the golden files do not record."""
    api = json.loads(read(f"{tree}/bindings/api.json"))
    return {*(f"{one['returns']} {name}({', '.join(p['type'] for p in one['parameters'])})"
              for name, one in api["functions"].items()),
            *(f"{one['type']} {name}" for name, one in api["callbacks"].items()),
            *(f"{member['type']} {name}.{member['name']}" for name, one in api["structs"].items()
              for member in one["members"] if not member["name"].startswith("reserved"))}


def lost_declarations(release: str) -> list[str]:
    tree = source_tree(release)
    if not os.path.exists(f"{tree}/bindings/api.json"):
        return []
    return [f"release {release} had: {line}"
            for line in sorted(declarations(tree) - declarations(ROOT))]


def main():
    problems = [*wrong_tags(), *(line for release in COMMITS
                                 for line in (*lost_lines(release), *lost_declarations(release)))]
    print("\n".join([*problems, f"interface: {len(problems)} problems"]))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
