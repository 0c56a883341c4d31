#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prints the public interface of the meshsync package in PYTHONPATH, one fact per line, for
program_interface.py."""

import ast
import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import meshsync

PROTOCOLS = re.compile(
    r"__(init|call|a?enter|a?exit|a?iter|a?next|len|contains|reversed|...item|arrow_\w+|array)__")


def is_public(name: str) -> bool:
    return not name.startswith("_") or PROTOCOLS.fullmatch(name) is not None


def parameters(name: str, function: Any) -> Iterator[str]:
    for position, one in enumerate(inspect.signature(function).parameters.values()):
        if one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            yield f"{name} takes {one.kind.description} arguments"
            continue
        if one.kind != one.KEYWORD_ONLY:
            yield f"{name} takes {one.name} at position {position}"
        if one.kind != one.POSITIONAL_ONLY:
            yield f"{name} takes the keyword {one.name}"
        if one.default is one.empty:
            # The package constructs results, which may grow. A method in C shows no `self`.
            if not name.endswith("__init__") and one.name != "self":
                yield f"{name} requires {one.name}"
        elif isinstance(one.default, int | float | str | bytes | tuple | None):
            yield f"{name} has the default {one.name}={one.default!r}"


def describe(name: str, value: Any) -> Iterator[str]:
    yield name
    if inspect.isfunction(value) or inspect.ismethod(value):
        yield from parameters(name, value)
    elif inspect.isclass(value) and "." not in name:
        for base in value.__mro__:
            if base.__name__ in meshsync.__all__ or not base.__module__.startswith("meshsync"):
                yield f"{name} is a {base.__name__}"
        for position, field in enumerate(getattr(value, "_fields", ())):
            yield f"{name}[{position}] is {field}"
        for member in filter(is_public, {*dir(value), *inspect.get_annotations(value)}):
            yield from describe(f"{name}.{member}", getattr(value, member, None))


def describe_source(name: str, node: ast.Module | ast.ClassDef) -> Iterator[str]:
    """The integrations cannot be imported without large packages, so their source is read."""
    for child in node.body:
        if isinstance(child, ast.ClassDef | ast.FunctionDef) and is_public(child.name):
            inner = f"{name}.{child.name}"
            yield inner
            if isinstance(child, ast.ClassDef):
                yield from describe_source(inner, child)
                continue
            for position, one in enumerate(child.args.posonlyargs + child.args.args):
                yield f"{inner} takes {one.arg} at position {position}"
            for one in child.args.args + child.args.kwonlyargs:
                yield f"{inner} takes the keyword {one.arg}"


if __name__ == "__main__":
    for exported in meshsync.__all__:
        print(*describe(exported, getattr(meshsync, exported)), sep="\n")
    for path in Path(meshsync.__file__).parent.glob("[a-z]*.py"):
        print(*describe_source(path.stem, ast.parse(path.read_bytes())), sep="\n")
