# SPDX-License-Identifier: Apache-2.0
"""Generates bindings/api.json, a machine-readable description of the public C API.

The file lists the constants, errors, struct layouts and functions of the headers, for use by
bindings in any language. The raw layers of the bindings in RAW_LAYERS are generated from it.

usage: python3 bindings/generate.py [--check]

With --check, the script only reports whether the files are up to date.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import raw_go
import raw_rust

FILE = "bindings/api.json"
# Each function takes the description, and returns the text of its files by path.
RAW_LAYERS = (raw_go.files, raw_rust.files)
Node = dict[str, Any]


def text_of(comment: Node) -> Iterator[str]:
    if comment["kind"] == "TextComment":
        yield comment["text"].strip()
    for part in comment.get("inner", ()):
        yield from text_of(part)


def summary(node: Node) -> str:
    """Return the first paragraph of a declaration's doc comment."""
    for inner in node.get("inner", ()):
        if inner["kind"] == "FullComment":
            for part in inner.get("inner", ()):
                found = " ".join(text for text in text_of(part) if text)
                if found:
                    return found
    return ""


def includes() -> str:
    """Include the headers of both libraries, except those of the simulator."""
    names = sorted(name for name in os.listdir("include/meshsync") if name.endswith(".h"))
    return "".join(f"#include <meshsync/{name}>\n" for name in ["meshsync.h", *names]
                   if name != "sim.h")


def syntax_tree(source: str) -> list[Node]:
    """Return the top-level declarations of a C source. The C API reference also uses this."""
    file = ""

    def with_file(node: Node) -> Node:
        nonlocal file
        if "offset" in node:  # clang omits a location's file if the previous one has the same.
            file = node.setdefault("file", file)
        return node
    tree = subprocess.run(
        ["clang", "-std=c11", "-Iinclude", "-fsyntax-only", "-Xclang", "-ast-dump=json", "-x", "c",
         "-"], input=source, stdout=subprocess.PIPE, check=True, text=True,
        env={**os.environ, "CCACHE_DISABLE": "1"})  # ccache would return a stale syntax tree.
    nodes: list[Node] = json.loads(tree.stdout, object_hook=with_file)["inner"]
    return nodes


def declarations() -> list[Node]:
    return [node for node in syntax_tree(includes())
            if node.get("name", "").startswith("meshsync_")]


def members(record: Node) -> list[Node]:
    return [{"name": field["name"], "type": field["type"]["qualType"], "words": summary(field)}
            for field in record.get("inner", ()) if field["kind"] == "FieldDecl"]


def numbers(expressions: list[str]) -> dict[str, int]:
    """Evaluate constant C expressions, such as offsets, by compiling and running them."""
    lines = "".join(f'    printf("%lld\\n", (long long)({text}));\n' for text in expressions)
    program = (f"{includes()}#include <stddef.h>\n#include <stdio.h>\n"
               f"int main(void)\n{{\n{lines}    return 0;\n}}\n")
    with tempfile.TemporaryDirectory() as folder:
        tool = os.path.join(folder, "numbers")
        subprocess.run(["clang", "-std=c11", "-Iinclude", "-w", "-x", "c", "-", "-o", tool],
                       input=program.encode(), check=True)
        output = subprocess.run([tool], stdout=subprocess.PIPE, check=True).stdout.split()
    return dict(zip(expressions, map(int, output), strict=True))


def constants() -> dict[str, int | float]:
    """Return the macros that are numbers."""
    output = subprocess.run(["clang", "-std=c11", "-Iinclude", "-dM", "-E", "-x", "c", "-"],
                            input=includes(), stdout=subprocess.PIPE, check=True, text=True)
    names = re.findall(r"^#define (MESHSYNC_[A-Z0-9_]+) \(?-?[0-9]", output.stdout, re.MULTILINE)
    reals = re.findall(r"^#define (MESHSYNC_\w+) \(?(-?\d+[.eE].*?)\)?$", output.stdout, re.M)
    return {**numbers(sorted(names)), **{name: float(text) for name, text in reals}}


def api() -> Node:
    found = declarations()
    structs: dict[str, Node] = {}
    for node in found:
        if node["kind"] == "RecordDecl" and node.get("completeDefinition"):
            structs[node["name"]] = {"words": summary(node), "members": members(node)}
    sizes = numbers([f"sizeof(struct {name})" for name in structs]
                    + [f"offsetof(struct {name}, {member['name']})"
                       for name, struct in structs.items() for member in struct["members"]])
    for name, struct in structs.items():
        struct["size"] = sizes[f"sizeof(struct {name})"]
        for member in struct["members"]:
            member["offset"] = sizes[f"offsetof(struct {name}, {member['name']})"]
    values = {node["name"]: [value["name"] for value in node["inner"]
                             if value["kind"] == "EnumConstantDecl"]
              for node in found if node["kind"] == "EnumDecl"}
    known = numbers([name for names in values.values() for name in names])
    opaque = {node["name"] for node in found if node["kind"] == "RecordDecl"} - set(structs)
    return {
        "constants": constants(),
        "enums": {name: {value: known[value] for value in names}
                  for name, names in values.items()},
        "structs": structs,
        "handles": sorted(opaque),
        "callbacks": {node["name"]: {"type": node["type"]["qualType"], "words": summary(node)}
                      for node in found
                      if node["kind"] == "TypedefDecl" and "(*)" in node["type"]["qualType"]},
        "functions": {
            node["name"]: {
                "returns": node["type"]["qualType"].split("(")[0].strip(),
                "parameters": [{"name": part["name"], "type": part["type"]["qualType"]}
                               for part in node.get("inner", ()) if part["kind"] == "ParmVarDecl"],
                "inline": bool(node.get("inline")),
                "words": summary(node),
            } for node in found if node["kind"] == "FunctionDecl"},
    }


def main() -> int:
    described = api()
    files = {FILE: json.dumps(described, indent=1) + "\n"}
    for layer in RAW_LAYERS:
        files.update(layer(described))
    stale = [path for path, text in files.items()
             if not os.path.exists(path) or Path(path).read_text(encoding="utf-8") != text]
    if "--check" in sys.argv:
        for path in stale:
            print(f"{path} is out of date: run python3 bindings/generate.py")
        return 1 if stale else 0
    for path in stale:
        Path(path).write_text(files[path], encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
