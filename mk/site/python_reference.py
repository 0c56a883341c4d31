# SPDX-License-Identifier: Apache-2.0
"""Generates the Python reference from signatures and docstrings. It only parses the package, so it
needs neither the C extension nor the optional dependencies."""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import griffe

INDEX = "docs/reference/python-signatures.md"
FOLDER = "python-signatures"
LINE_COLUMNS_MAX = 88
SHARED_PAGE_METHODS_MAX = 5  # A class with more methods gets its own page.
OPERATORS = {f"__{name}__" for name in
             ("getitem", "setitem", "delitem", "contains", "iter", "aiter", "len", "bool", "enter")}
Kind = griffe.ParameterKind


def section(match: re.Match[str]) -> str:
    """Formats a section such as "Args:", with a list item for each name."""
    title, body = match[1], textwrap.dedent(match[2])
    if title.startswith("Example"):
        body = match[2]
    elif title not in ("Returns", "Yields"):
        body = re.sub(r"^([\w*][\w*., ]*):", r"- `\1`:", re.sub(r"\n +", " ", body),
                      flags=re.MULTILINE)
    return f"\n{title}:\n\n{body}\n"


def docstring(item: Any) -> str:
    """Docstrings are plain text, apart from Google-style sections, indented examples and `code`."""
    text = item.docstring.value if item.docstring else ""
    text = re.sub(r"^(\w+):\n((?:    .*\n?)+)", section, text, flags=re.MULTILINE)
    return re.sub(r"(?<=\n\n)(?:    .*\n?)+|`[^`]*`|([<*_\[\\])",
                  lambda match: f"&#{ord(match[1])};" if match[1] else match[0], text)


def signature(name: str, function: Any) -> str:
    parts: list[str] = []
    parameters = [one for one in function.parameters if one.name not in ("self", "cls")]
    for one in parameters:
        stars = {Kind.var_positional: "*", Kind.var_keyword: "**"}.get(one.kind, "")
        if one.kind is Kind.keyword_only and not any(part[0] == "*" for part in parts):
            parts.append("*")
        annotation = f": {one.annotation}" if one.annotation else ""
        default = f" = {one.default}" if one.default is not None and not stars else ""
        parts.append(stars + one.name + annotation + default)
    if positional := sum(one.kind is Kind.positional_only for one in parameters):
        parts.insert(positional, "/")
    start = f"async {name}(" if "async" in function.labels else f"{name}("
    end = f") -> {function.returns}" if function.returns and function.name != "__init__" else ")"
    line = start + ", ".join(parts) + end
    if len(line) > LINE_COLUMNS_MAX:
        line = start + "".join(f"\n    {part}," for part in parts) + "\n" + end
    return f"```python\n{line}\n```"


def members(owner: Any) -> dict[str, Any]:
    """Includes inherited members, except for exceptions, which name their public bases."""
    found = owner.members if is_exception(owner) else owner.all_members
    return {name: member for name, member in found.items()
            if not name.startswith("_") or (name in OPERATORS and member.is_function)}


def describe(name: str, item: Any, level: int) -> Iterator[str]:
    yield f"{'#' * level} `{name}`"
    if item.is_function:
        yield signature(item.name, item)
    elif item.is_attribute and item.annotation:
        yield f"```python\n{item.name}: {item.annotation}\n```"
    text = docstring(item)
    yield text
    if not item.is_class:
        return
    if is_exception(item):
        yield "Derives from " + ", ".join(f"`{base}`" for base in item.bases) + "."
    # Programs construct the classes of integrations. The package returns all others.
    if name.count(".") > 1 and "__init__" in item.members:
        yield signature(item.name, item["__init__"])
        yield docstring(item["__init__"])
    public = members(item)
    fields = {key: one for key, one in public.items() if one.is_attribute and not one.docstring}
    yield "\n".join(f"- `{key}: {one.annotation}`" if one.annotation else f"- `{key}`"
                    for key, one in fields.items() if f"- `{key}`:" not in text)
    for key in sorted(public.keys() - fields.keys(), key=lambda key: (key in OPERATORS, key)):
        yield from describe(f"{item.name}.{key}", public[key], level + 1)


def is_exception(item: Any) -> bool:
    return any(str(base).endswith(("Error", "Exception", "Warning"))
               for one in (item, *item.mro()) for base in one.bases)


def exports(module: Any) -> list[str]:
    return sorted(module.exports or (
        name for name, item in module.members.items()
        if not name.startswith("_") and not item.is_alias and not item.is_attribute))


def page_title(item: Any) -> str:
    if not item.is_class:
        return "Functions and constants"
    if is_exception(item):
        return "Exceptions"
    methods = sum(member.is_function for member in members(item).values())
    return item.name if methods > SHARED_PAGE_METHODS_MAX else "Other classes"


def pages(root: Path) -> dict[str, str]:
    """Returns the Markdown of each page by its path, starting with the index."""
    package = griffe.load("meshsync", search_paths=[root / "bindings/python"],
                          allow_inspection=False)
    groups: dict[str, list[Any]] = {}
    for name in exports(package):
        groups.setdefault(page_title(package[name]), []).append(package[name])
    for source in (root / "bindings/python/meshsync").glob("[a-z]*.py"):
        module = package[source.stem]
        groups[module.path] = [module[name] for name in exports(module)]
    found = {INDEX: (root / INDEX).read_text("utf-8") + "\n| Page | Names |\n| --- | --- |\n"}
    for title, items in sorted(groups.items()):
        link = f"{FOLDER}/{title.lower().replace(' ', '-')}.md"
        blocks = [] if title == items[0].name else [f"# {title}"]
        if items[0].parent is not package:
            blocks.append(docstring(items[0].parent))
        level = 2 if blocks else 1
        for item in items:
            blocks += describe(item.path, item, level)
        found[str(Path(INDEX).parent / link)] = "\n\n".join(blocks)
        names = (f"[`{item.name}`]({link}#{item.path.replace('.', '').lower()})" for item in items)
        found[INDEX] += f"| [{title}]({link}) | {', '.join(names)} |\n"
    return found
