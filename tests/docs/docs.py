#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that the documentation agrees with the code:

- Each C code block is a copy of part of a program that is compiled.
- The identifiers and make targets that a page mentions exist.
- Status codes have the right values, and all of them are listed, as are all options and limits.
- Each link leads to an existing file, and its #anchor to a heading in that file.
- The indexes list every page and every module.
- The benchmark tables, the chart and the README's comparison agree with the stored results.
- The generated pages of the site have valid links, and the C reference has every exported function.

usage: tests/docs/docs.py

A comment before a code block names its source. <!-- example: examples/hello.c --> refers to the
whole program. <!-- example: examples/hello.c part --> refers to the lines between /* [part] */ and
/* [part end] */, or in Python between # [part] and # [part end]. A block that does not come from a
program must not be marked as the language c."""

import functools
import glob
import os
import re
import subprocess
import sys

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
sys.path[:0] = [os.path.join(ROOT, "tests"), os.path.join(ROOT, "mk", "site")]
import c_reference  # noqa: E402
import source_tables  # noqa: E402
from tidy.source import module_of  # noqa: E402

MARK = re.compile(r"<!--\s*example:\s*(\S+)(?:\s+(\S+))?\s*-->")
FENCE = re.compile(r"^(\s*)```(\w*)")
SHARED_LIMITS = ("include/meshsync/types.h", "lib/foundation/base/limits.h")
LIMITS_PAGE = "docs/reference/limits.md"
OPTIONS_PAGE = "docs/reference/options.md"
LINK = re.compile(r"\[[^\]]*\]\(([^)#\s]*)(?:#([^)\s]*))?\)")
HEADING = re.compile(r"^#{1,6} +(.*?) *$", re.MULTILINE)


def documents():
    found = glob.glob("*.md") + glob.glob("docs/**/*.md", recursive=True)
    found += glob.glob("bench/results/*.md") + glob.glob("examples/*.md") + glob.glob("lib/*.md")
    return sorted(found + glob.glob("bindings/**/*.md", recursive=True))


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


@functools.cache
def generated():
    """The pages that 'make docs' generates or extends, by path."""
    return c_reference.pages() | source_tables.pages()


def blocks(text):
    """Returns (line number, language, mark or None, lines) for each fenced code block."""
    found = []
    lines = text.splitlines()
    at = 0
    mark = None
    while at < len(lines):
        marked = MARK.search(lines[at])
        fence = FENCE.match(lines[at])
        if marked:
            mark = marked.groups()
        elif fence:
            start = at + 1
            at = start
            while at < len(lines) and not lines[at].strip().startswith("```"):
                at += 1
            found.append((start, fence.group(2), mark, lines[start:at]))
            mark = None
        elif lines[at].strip():
            mark = None
        at += 1
    return found


def dedent(lines):
    width = min((len(line) - len(line.lstrip()) for line in lines if line.strip()), default=0)
    return [line[width:].rstrip() for line in lines]


def part_of(path, part):
    """Returns the lines of a program or of its named part, or None if the part does not exist."""
    lines = read(path).splitlines()
    if part is None:
        # The documentation omits the licence line.
        return [line.rstrip() for line in lines if "SPDX-License-Identifier" not in line]
    begin, end = f"/* [{part}] */", f"/* [{part} end] */"
    if path.endswith(".py"):
        begin, end = f"# [{part}]", f"# [{part} end]"
    inside = [line.strip() for line in lines]
    if begin not in inside or end not in inside:
        return None
    return dedent(lines[inside.index(begin) + 1:inside.index(end)])


def check_blocks(path, text):
    for line, language, mark, lines in blocks(text):
        if language not in ("c", "C") and mark is None:
            continue
        if mark is None:
            yield line, "C block without a source: add an <!-- example: PROGRAM --> comment"
            continue
        program, part = mark
        if not os.path.exists(program):
            yield line, f"{program} does not exist"
            continue
        wanted = part_of(program, part)
        if wanted is None:
            yield line, f"{program} has no part {part}"
        elif dedent(lines) != wanted:
            yield line, f"code block differs from {program}{' ' + part if part else ''}"


def blank_out(pattern, text):
    """Removes all matches of a pattern, but keeps the line numbers of the remaining text."""
    return re.sub(pattern, lambda match: "\n" * match.group(0).count("\n"), text, flags=re.DOTALL)


@functools.cache
def anchors(path):
    """Returns the anchors of a page's headings, as GitHub derives them from the heading text."""
    found = set()
    for heading in HEADING.findall(blank_out(r"```.*?```", generated().get(path) or read(path))):
        text = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading)
        anchor = base = re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-")
        repeats = 0
        while anchor in found:  # Repeated headings get the suffixes -1, -2 and so on.
            repeats += 1
            anchor = f"{base}-{repeats}"
        found.add(anchor)
    return found


def check_links(path, text, on_site=False):
    """A committed page is also read outside the site, so it links only to committed files."""
    prose = blank_out(r"`[^`\n]*`", blank_out(r"```.*?```", text))  # Code contains no links.
    for link in LINK.finditer(prose):
        target, anchor = link.groups()
        if "://" in target or target.startswith("mailto:"):
            continue
        number = prose.count("\n", 0, link.start()) + 1
        file = os.path.normpath(os.path.join(os.path.dirname(path), target)) if target else path
        shown = c_reference.page_of(file) or file
        if not os.path.exists(file) and not (on_site and file in generated()):
            remedy = "; link to include/meshsync/NAME.h" if file in generated() else ""
            yield number, f"link to {target}: the file does not exist{remedy}"
        elif anchor and shown.endswith(".md") and anchor not in anchors(shown):
            yield number, f"link to {target}#{anchor}: no heading has this anchor"


def known_names():
    names = set()
    for path in glob.glob("include/meshsync/*.h") + glob.glob("lib/**/*.[ch]", recursive=True):
        names |= set(re.findall(r"\b(?:meshsync|MESHSYNC|MSY)_\w+", read(path)))
    # Environment variables and build switches.
    for path in glob.glob("tests/**/*.[chp]*", recursive=True) + ["mk/flags.mk"]:
        if os.path.isfile(path) and path.endswith((".c", ".h", ".py", ".mk")):
            names |= set(re.findall(r"\b(?:MESHSYNC|MSY)_[A-Z]\w+", read(path)))
    return names


def check_names(names):
    def check(path, text):
        del path
        for number, line in enumerate(text.splitlines(), 1):
            for name in re.findall(r"\b(?:meshsync_\w+(?=\()|MESHSYNC_E_\w+|MESHSYNC_[A-Z]\w+"
                                   r"|MSY_[A-Z]\w+)", line):
                # A name that ends in an underscore, such as MSY_MESH_, is a prefix.
                if name not in names and not name.endswith("_"):
                    yield number, f"{name} does not exist"
    return check


@functools.cache
def make_targets():
    known = set()
    for makefile in ["Makefile"] + glob.glob("mk/*.mk"):
        for line in re.findall(r"^([\w -]+):(?!=)", read(makefile), re.MULTILINE):
            known |= set(line.split())
    return known


def check_targets(path, text):
    del path
    for number, line in enumerate(text.splitlines(), 1):
        for target in re.findall(r"(?:`|^\s*\$?\s*)make ([a-z][\w-]*)", line):
            if target not in make_targets():
                yield number, f"make {target}: there is no such target"


def status_numbers():
    text = read("include/meshsync/status.h")
    return dict(re.findall(r"X\((MESHSYNC_\w+), (-?\d+), ", text))


def check_status(path, text):
    """Checks the number in each table row that starts with a status and a number."""
    del path
    numbers = status_numbers()
    row = re.compile(r"^\|\s*`?(MESHSYNC_(?:E_\w+|OK))`?\s*\|\s*`?(-?\d+)`?\s*\|")
    for number, line in enumerate(text.splitlines(), 1):
        match = row.match(line)
        if match and numbers.get(match.group(1)) != match.group(2):
            yield number, f"{match.group(1)} is {numbers.get(match.group(1))}, not {match.group(2)}"


def check_all_statuses():
    """If the documentation has a table of statuses, every status must be mentioned somewhere."""
    everything = "\n".join(read(path) for path in documents())
    if re.search(r"^\|\s*`?MESHSYNC_E_", everything, re.MULTILINE):
        for name in status_numbers():
            if name not in everything:
                yield f"docs: {name} is not mentioned on any page"


def check_all_limits():
    """The site must show a value and a meaning for each public or shared limit."""
    for header in SHARED_LIMITS:
        for name in re.findall(r"^#define (\w+_(?:MAX|MIN)) ", read(header), re.MULTILINE):
            if not re.search(rf"^\| `{name}` \| [\d,]+ \| \w", generated()[LIMITS_PAGE], re.M):
                yield f"{header}: {name} needs a comment, and a value that is plain arithmetic"


def check_all_options():
    """Every node option must have a table row that starts with its name."""
    code = blank_out(r"/\*.*?\*/", read("include/meshsync/options.h"))
    body = re.search(r"typedef struct meshsync_options {(.*?)}", code, re.DOTALL).group(1)
    for name in re.findall(r"(\w+);", body):
        if not re.search(rf"^\| \[?`{name}`", read(OPTIONS_PAGE), re.MULTILINE):
            yield f"{OPTIONS_PAGE}: no row for {name}"


def check_indexes():
    """A page is in the site's navigation if its folder's README, or else the index, lists it."""
    for path in glob.glob("docs/*/**/*.md", recursive=True):
        index = os.path.join(os.path.dirname(path), "README.md")
        if index == path or not os.path.exists(index):
            index = "docs/README.md"
        if f"]({os.path.relpath(path, os.path.dirname(index))})" not in read(index):
            yield f"{index}: no row for {path}"
    for module in {module_of(path) for path in glob.glob("lib/**/*.[ch]", recursive=True)}:
        if f"| `{module}` |" not in read("lib/README.md"):
            yield f"lib/README.md: no row for {module}"


def check_generated():
    for path, text in generated().items():
        for line, message in check_links(path, text, on_site=True):
            yield f"{path} (generated):{line}: {message}"
    headings = set(re.findall(r"^### (\w+)$", "".join(generated().values()), re.MULTILINE))
    for golden in sorted(glob.glob("tests/abi/symbols*.golden")):
        for name in sorted(set(read(golden).split()) - headings):
            yield f"{golden}: the C reference lacks {name}: declare it in a public header"


def check_figures():
    return subprocess.run([sys.executable, "-B", "bench/pages.py", "--check"], check=True,
                          stdout=subprocess.PIPE, text=True).stdout.splitlines()


def main():
    os.chdir(ROOT)
    checks = [check_blocks, check_links, check_names(known_names()), check_targets, check_status]
    found = []
    paths = documents()
    for path in paths:
        text = read(path)
        for check in checks:
            found += [f"{path}:{line}: {message}" for line, message in check(path, text)]
    found += [*check_all_statuses(), *check_all_limits(), *check_all_options(), *check_figures(),
              *check_indexes(), *check_generated()]
    for line in found:
        print(line)
    print(f"docs: {len(paths)} documents, {len(found)} problems")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
