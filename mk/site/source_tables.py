# SPDX-License-Identifier: Apache-2.0
"""Generates the tables that a page asks for with one of these comments, from the C sources:

<!-- table: struct NAME -->    the members of a public struct
<!-- table: rows MACRO -->     the X(name, kind, "meaning") rows of a public macro
<!-- table: metrics HEADER --> the metrics that meshnode makes of the statistics in a header
<!-- table: limits FOLDER -->  the limits that the files in and below a folder define"""

import functools
import os
import re
from collections.abc import Iterator
from pathlib import Path

import c_reference

MARK = re.compile(r"<!-- table: (struct|rows|metrics|limits) (\S+) -->")
COMMENT = r"/\*+<?(?P<{}>(?:(?!\*/).)*)\*/"
CONSTANT = re.compile(
    rf"(?:^ *{COMMENT.format('above')}\n|^)(?:#define |enum {{ | +(?=\w+ = ))(?P<name>[A-Z]\w+)"
    rf" +(?:= )?(?P<value>(?:[-+*/\\]\n|(?!/\*)[^\n,}}])+),? *(?:}};)? *"
    rf"(?:{COMMENT.format('beside')})?[^\n]*\n", re.DOTALL | re.MULTILINE)
LIMIT = re.compile(r"(MSY|MESHSYNC)_\w+_(MAX|MIN|MS|BYTES)")


@functools.cache
def constants() -> dict[Path, list[tuple[str, str, str]]]:
    """Returns the (name, expression, comment) of the constants in each file."""
    found: dict[Path, list[tuple[str, str, str]]] = {}
    for path in sorted((*Path("include").glob("**/*.h"), *Path("lib").glob("**/*.[ch]"))):
        found[path], shared, end = [], "", 0
        for match in CONSTANT.finditer(path.read_text("utf-8")):
            # A comment covers the definitions directly below it.
            shared = match["above"] or (shared if match.start() == end else "")
            end = match.end()
            comment = c_reference.unframed(match["beside"] or shared).partition("@since")[0]
            found[path].append((match["name"], match["value"], comment))
    return found


@functools.cache
def expressions(path: Path | None) -> dict[str, str]:
    """Returns the constants of one file, or of all."""
    return {name: expression for source, rows in constants().items() if path in (None, source)
            for name, expression, _ in rows}


def value(path: Path, expression: str) -> int | None:
    """Returns None if the expression needs a compiler, as sizeof does."""
    def number(name: re.Match[str]) -> str:
        known = expressions(path).get(name[0]) or expressions(None).get(name[0], "?")
        return str(value(path, known))

    plain = re.sub(r"\(\w+_t\)|U?INT\d+_C|(?<=\d)[uUlL]+\b|\\\n", "", expression)
    plain = " ".join(re.sub(r"\b[A-Z]\w+", number, plain).split())
    if not re.fullmatch(r"(0x[\da-fA-F]+|[\d\s()+*/<-])+", plain):
        return None
    return int(eval(plain.replace("/", "//")))  # Safe: it has only digits and operators.


def limits(folder: str) -> Iterator[str]:
    prose = c_reference.reference().prose
    modules: dict[str, list[list[str]]] = {}
    for path, rows in constants().items():
        for name, expression, comment in rows if path.is_relative_to(folder) else ():
            if LIMIT.fullmatch(name) and (number := value(path, expression)) is not None:
                modules.setdefault(str(path.parent), []).append(
                    [f"`{name}`", f"{number:,}", prose(comment), f"`{path.name}`"])
    for module, cells in modules.items():
        yield f"In `{module}`:"
        yield c_reference.table(["Constant", "Value", "Meaning", "File"], cells)


def struct(name: str) -> Iterator[str]:
    reference = c_reference.reference()
    for header in reference.headers.values():
        yield from (reference.members(entry) for entry in header.entries if entry.name == name)


def rows(name: str) -> Iterator[str]:
    for header in c_reference.reference().headers.values():
        for body in re.findall(rf"#define {name}\(X\)(.*?[^\\])\n", header.text, re.DOTALL):
            yield c_reference.table(["Member", "Kind", "Meaning"], (
                [f"`{member}`", kind.lower(), meaning]
                for member, kind, meaning in c_reference.X_ROW.findall(body)))


def statistics(header: Path) -> dict[str, str]:
    """Returns the meaning of each statistic, by the name of its metric."""
    return {f"{name}_total" if kind == "TOTAL" else re.sub(r"_ms$", "_seconds", name): meaning
            for name, kind, meaning in c_reference.X_ROW.findall(header.read_text("utf-8"))}


def metrics(header: str) -> Iterator[str]:
    yield c_reference.table(["Metric", "Meaning"], (
        [f"`{name}`", meaning] for name, meaning in statistics(Path(header)).items()))


def expand(page: str, text: str) -> str:
    def rebased(link: re.Match[str]) -> str:
        return os.path.relpath(f"{c_reference.FOLDER}/{link[0]}", os.path.dirname(page))

    def table(mark: re.Match[str]) -> str:
        makers = {"struct": struct, "rows": rows, "metrics": metrics, "limits": limits}
        blocks = list(makers[mark[1]](mark[2]))
        if not blocks:
            raise LookupError(f"{page}: the sources have nothing for {mark[0]}")
        return re.sub(r"(?<=\]\()[\w./-]+\.md", rebased, "\n\n".join(blocks))

    return MARK.sub(table, text)


def pages() -> dict[str, str]:
    """Returns the Markdown of each page that asks for a table, by its path."""
    texts = {str(path): path.read_text("utf-8") for path in Path("docs").glob("**/*.md")}
    return {page: expand(page, text) for page, text in texts.items() if MARK.search(text)}
