# SPDX-License-Identifier: Apache-2.0
"""Generates the C API reference, one page for each public header. It needs clang, and runs in
the root of the repository."""

import functools
import os
import re
import sys
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bindings"))
from generate import Node, syntax_tree  # noqa: E402

FOLDER = "docs/c-api"
INDEX = f"{FOLDER}/README.md"
HEADERS = Path("include/meshsync")
COLUMNS = 100
# The sections of the index. The headers of libmeshsync-ml and any that are not listed follow them.
TOPICS = {
    "Basics": "meshsync core types status node options space write read watch merge",
    "Replication": "sync contact bundle space_relay relay",
    "Access and encryption": "access roles encryption secret rotation",
    "History": "version diff undo erase compact",
    "Tables": "table cell array arrow",
    "Files": "content folder",
    "Embedding and monitoring": "loop queue interrupt stats outlook export",
    "Simulation": "sim",
}
KINDS = ("Functions", "Types", "Macros")
DOC = r"/\*\*((?:(?!\*/).)*)\*/"
MACRO = re.compile(rf"^(?:{DOC}\n)?(#define (\w+)[ (](?:\\\n|[^\n])*)\n", re.DOTALL | re.MULTILINE)
X_ROW = re.compile(r'X\((\w+), ([\w-]+), "(.*?)"\)')
TAG = re.compile(r"(?:^|(?<=\s))@(?!p\b)([a-z]+)")
# The parts of a comment that are not plain prose.
MARKUP = re.compile(r"""`(?P<code>[^`]+)` | @p\ (?P<parameter>\w+(?:(?:->|\.)\w+)*)
    | (?P<page>docs/[\w/-]+\.md) | (?:meshsync/)?\b(?P<header>\w+)\.h\b
    | \b(?P<name>(?:meshsync|MESHSYNC|ARROW)_\w+(?:\(\)|\.\w+)?)
    | (?P<member>\b\w+(?:->\w+(?:\.\w+)*)+) | (?P<special>[*<\[\\~$]|\b_|_\b)""", re.VERBOSE)


@dataclass
class Entry:
    """A declaration with a heading of its own."""
    name: str
    kind: str
    code: str
    comment: str
    members: list[tuple[str, str, str]] = field(default_factory=list)  # Name, type or value, text.
    is_enum: bool = False
    anchor: str = ""


def unframed(comment: str) -> str:
    return re.sub(r"^ *\*(?: |$)", "", comment.removeprefix("<"), flags=re.MULTILINE).strip()


def tagged(comment: str) -> list[tuple[str, str]]:
    """Splits a comment into (tag, text) pairs. Paragraphs and list items have the tag ""."""
    found = []
    for paragraph in re.split(r"\n\n|\n(?=- )", comment):
        parts = ["", *TAG.split(" ".join(paragraph.split()))]
        found += [(tag, text.strip()) for tag, text in zip(parts[::2], parts[1::2]) if text]
    return found


def summary(comment: str) -> str:
    return re.split(r"(?<=\.)\s|:\n- |\n\n", comment)[0]


def place(location: Node) -> Node:
    return location.get("expansionLoc", location)


def prototype(code: str) -> str:
    """Drops the attribute macros, and gives each parameter a line if they do not fit in one."""
    code = " ".join(re.sub(r"MESHSYNC_(API|NODISCARD)", "", code).split()).replace("( ", "(") + ";"
    if len(code) <= COLUMNS:
        return code
    return re.sub(r"\((?!\*)", "(\n    ", code, count=1).replace(", ", ",\n    ")


class Header:
    """The comments and declarations of one header."""

    def __init__(self, path: Path, nodes: list[Node]) -> None:
        self.name, self.raw = path.stem, path.read_bytes()
        self.text = self.raw.decode()
        opening = unframed(re.findall(DOC, self.text, re.DOTALL)[0])
        opening = re.sub(r"@file \S+\s+(@brief )?", "", opening)
        self.brief = summary(opening)
        # A plain block comment applies to several declarations, so it joins the introduction.
        notes = re.findall(r"^/\*\n(.*?)\*/", self.text, re.DOTALL | re.MULTILINE)
        self.comment = "\n\n".join([opening, *map(unframed, notes)])
        self.library = ("libmeshsync-ml" if Path("lib/ml", self.name).is_dir() else
                        "libmeshsync-sim" if self.name == "sim" else "libmeshsync")
        entries: dict[str, Entry] = {}
        for entry in (*self.declarations(nodes), *self.macros()):
            entries.setdefault(entry.name, entry)  # A struct precedes its typedef.
        self.entries = sorted(entries.values(), key=lambda entry: KINDS.index(entry.kind))
        seen: Counter[str] = Counter()
        for entry in self.entries:  # Anchors ignore case, and repeats are numbered.
            base = entry.name.lower()
            entry.anchor = f"{base}-{seen[base]}" if seen[base] else base
            seen[base] += 1

    def source(self, node: Node) -> str:
        begin, end = (place(node["range"][side]) for side in ("begin", "end"))
        return self.raw[begin["offset"]:end["offset"] + end["tokLen"]].decode()

    def comment_of(self, node: Node) -> str:
        for inner in node.get("inner", ()):
            if inner["kind"] == "FullComment":
                start = self.raw.rindex(b"/**", 0, inner["range"]["begin"]["offset"]) + 3
                return unframed(self.raw[start:self.raw.index(b"*/", start)].decode())
        return ""

    def members(self, node: Node) -> Iterator[tuple[str, str, str]]:
        rows = {name: (second, text) for name, second, text in X_ROW.findall(self.text)}
        for member in node["inner"]:
            if member["kind"] not in ("FieldDecl", "EnumConstantDecl"):
                continue
            name = member["name"]
            if "expansionLoc" not in member["loc"]:
                rest = re.sub(rf" ?\b{name}\b( = )?", "", " ".join(self.source(member).split()))
                before = self.raw[:place(member["range"]["begin"])["offset"]].splitlines()[-2]
                if note := re.fullmatch(r" +/\* (.*) \*/", before.decode()):
                    yield "", "", note[1]
                yield name, rest, re.sub(r"@since\s+(\S+)", r"Since \1.", self.comment_of(member))
            elif member["kind"] == "FieldDecl":
                yield name, member["type"]["qualType"], ": ".join(rows[name])
            else:
                yield name, *rows[name]

    def declarations(self, nodes: list[Node]) -> Iterator[Entry]:
        typedefs = {node["name"] for node in nodes if node["kind"] == "TypedefDecl"}
        for node in nodes:
            name, comment = node["name"], self.comment_of(node)
            if node["kind"] == "EnumDecl" or node.get("completeDefinition"):
                code = f"{node.get('tagUsed', 'enum')} {name} {{ ... }}"
                yield Entry(name, "Types", f"typedef {code} {name};" if name in typedefs else
                            f"{code};", comment, list(self.members(node)), "tagUsed" not in node)
            elif node["kind"] != "RecordDecl":
                kind = {"FunctionDecl": "Functions", "TypedefDecl": "Types"}[node["kind"]]
                yield Entry(name, kind, prototype(self.source(node)), comment)

    def macros(self) -> Iterator[Entry]:
        """The syntax tree has no macros. A comment covers the definitions directly below it."""
        comment, end = "", 0
        for match in MACRO.finditer(self.text):
            own, code, name = match.groups()
            comment = unframed(own) if own else comment if match.start() == end else ""
            end = match.end()
            if f"#undef {name}\n" not in self.text:
                # The rows of an X macro appear in the type that it generates.
                code = re.sub(r"\(X\) .*", "(X) ...", code, flags=re.DOTALL)
                yield Entry(name, "Macros", re.sub(r" +\\\n", " \\\\\n", code), comment)


def table(titles: Iterable[str], rows: Iterable[Iterable[str]]) -> str:
    head = list(titles)
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |"
                     for row in (head, ["---"] * len(head), *rows))


def wrapped(text: str) -> str:
    """Wraps only before a word, a link or code, so that no new line looks like a list item."""
    indent = "  " if text.startswith("- ") else ""
    return textwrap.fill(re.sub(r" (?![A-Za-z\[`\"(])", "\0", text), COLUMNS,
                         subsequent_indent=indent, break_long_words=False,
                         break_on_hyphens=False).replace("\0", " ")


class Reference:
    """Formats the headers as pages that link to each other."""

    def __init__(self) -> None:
        paths = sorted(HEADERS.glob("*.h"))
        nodes = syntax_tree("".join(f"#include <meshsync/{path.name}>\n" for path in paths))
        self.headers = {path.stem: Header(path, [node for node in nodes if
                                                 place(node["loc"]).get("file") == str(path)])
                        for path in paths}
        self.targets: dict[str, str] = {}
        for header in self.headers.values():
            for entry in header.entries:
                constants = [name for name, _, _ in entry.members if name and entry.is_enum]
                for name in (entry.name, *constants):
                    self.targets.setdefault(name, f"{header.name}.md#{entry.anchor}")

    def code(self, text: str) -> str:
        """Formats text as code that links to the first public name in it."""
        for name in re.findall(r"\w+", text):
            if name in self.targets:
                return f"[`{text}`]({self.targets[name]})"
        return f"`{text}`" if text else ""

    def prose(self, text: str) -> str:
        def replace(match: re.Match[str]) -> str:
            if match["page"]:
                return f"[{match[0]}]({os.path.relpath(match[0], FOLDER)})"
            if match["header"]:
                known = match["header"] in self.headers
                return f"[{match[0]}]({match['header']}.md)" if known else match[0]
            if match["special"]:
                return "\\" + match[0]
            return self.code(match["code"] or match["parameter"] or match[0])
        return MARKUP.sub(replace, " ".join(text.split()))

    def description(self, comment: str) -> Iterator[str]:
        parameters, statuses, facts = [], [], []
        for tag, text in tagged(comment):
            if not tag:
                yield wrapped(self.prose(text))
            elif tag == "param":
                direction, name, text = re.findall(r"(?:\[(\S+)\] )?(\S+) ?(.*)", text)[0]
                parameters.append([f"`{name}`" + (f" ({direction})" if "out" in direction else ""),
                                   self.prose(text)])
            elif tag == "retval":
                name, _, text = text.partition(" ")
                statuses.append([f"`{name}`", self.prose(text) or self.status_text(name)])
            elif tag in ("return", "threads", "since"):
                title = "Returns" if tag == "return" else tag.capitalize()
                facts.append(wrapped(f"- **{title}:** {self.prose(text)}"))
            else:
                sys.exit(f"{__file__} cannot format '@{tag} {text}': add the tag to description()")
        if parameters:
            yield table(["Parameter", "Description"], parameters)
        if statuses:
            yield table([f"[Status]({self.targets['MESHSYNC_OK']})", "Meaning"], statuses)
        if facts:
            yield "\n".join(facts)

    def status_text(self, name: str) -> str:
        rows = X_ROW.findall(self.headers["status"].text)
        return "".join(f"{text.capitalize()}." for status, _, text in rows if status == name)

    def section(self, entry: Entry) -> Iterator[str]:
        yield f"### {entry.name}\n\n```c\n{entry.code}\n```"
        text = "\n\n".join(self.description(entry.comment))
        # A code block cannot hold links. Nearly every function uses the two omitted types.
        used = [self.code(name) for name in dict.fromkeys(re.findall(r"\w+", entry.code))
                if name in self.targets
                and name not in (entry.name, "meshsync_status", "meshsync_error")]
        if used:
            text += "\n" if entry.kind == "Functions" else "\n\n"
            text += wrapped(f"- **Uses:** {', '.join(used)}")
        if text:
            yield text
        if entry.members:
            yield self.members(entry)

    def members(self, entry: Entry) -> str:
        titles = ("Constant", "Value") if entry.is_enum else ("Member", "Type")
        return table([*titles, "Description"], (
            [name and f"`{name}`", self.code(rest), self.prose(words)]
            for name, rest, words in entry.members))

    def page(self, header: Header) -> Iterator[str]:
        yield f"# {header.name}.h"
        yield (f"[C API](README.md) · [All names](names.md) · "
               f"`#include <meshsync/{header.name}.h>` · `{header.library}`")
        yield from self.description(header.comment)
        groups = {kind: entries for kind in KINDS
                  if (entries := [entry for entry in header.entries if entry.kind == kind])}
        for kind, entries in groups.items():
            yield table([kind, "Summary"], (
                [f"[`{entry.name}`](#{entry.anchor})", self.prose(summary(entry.comment))]
                for entry in entries))
        for kind, entries in groups.items():
            yield f"## {kind}"
            for entry in entries:
                yield from self.section(entry)

    def index(self) -> Iterator[str]:
        yield Path(INDEX).read_text("utf-8").rstrip()
        yield "To look up a function, type or constant, use [that list](names.md)."
        topics = {title: names.split() for title, names in TOPICS.items()}
        listed = " ".join(TOPICS.values()).split()
        for title, library in (("ML workflows", "libmeshsync-ml"), ("Other", "libmeshsync")):
            topics[title] = [name for name, header in self.headers.items()
                             if header.library == library and name not in listed]
        for title, names in topics.items():
            yield f"## {title}"
            yield table(["Header", "Contents"], (
                map(self.prose, (f"{name}.h", self.headers[name].brief)) for name in names))

    def names(self) -> Iterator[str]:
        def key(name: str) -> str:
            return name.upper().removeprefix("MESHSYNC_")
        letters: dict[str, list[str]] = {}
        for name in sorted(self.targets, key=key):
            letters.setdefault(key(name)[0], []).append(f"- {self.code(name)}")
        yield "# All names"
        yield "The functions, types and constants of the [C API](README.md), sorted without prefix."
        yield wrapped(" ".join(f"[{letter}](#{letter.lower()})" for letter in letters))
        for letter, lines in letters.items():
            yield "\n".join([f"## {letter}\n", *lines])


@functools.cache
def reference() -> Reference:
    return Reference()


def page_of(path: str) -> str | None:
    """Returns the page that replaces a public header as the target of a link in the site."""
    header = Path(path)
    is_public = header.parent == HEADERS and header.suffix == ".h"
    return f"{FOLDER}/{header.stem}.md" if is_public else None


def pages() -> dict[str, str]:
    """Returns the Markdown of each page by its path, starting with the index."""
    api = reference()
    found = {"README": api.index(), "names": api.names(),
             **{name: api.page(header) for name, header in api.headers.items()}}
    return {f"{FOLDER}/{name}.md": "\n\n".join(blocks).replace(f"]({name}.md#", "](#") + "\n"
            for name, blocks in found.items()}
