# SPDX-License-Identifier: Apache-2.0
"""Finds the code blocks in the README, tutorials and guides of a release, and their commands."""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

BLOCK = re.compile(r"(?:^<!-- (?P<mark>[^\n]*) -->\n)?"
                   r"^ *```(?P<language>\w+)\n(?P<fenced>.*?)^ *```$"
                   r"|(?<=\n\n)(?P<indented>(?:    [^\n]*\n+)+)", re.DOTALL | re.MULTILINE)
PROMPT = re.compile(r"(\w*)\$ ")
# An indented block does not name its language.
SHELL_START = re.compile(r"(\$ |\w+=\S|(meshnode|make|pip|python3|cc) )")


@dataclass(frozen=True)
class Command:
    line: int
    machine: str  # The name in the prompt.
    text: str
    shown: str  # The output that the page shows.


@dataclass(frozen=True)
class Block:
    page: str
    line: int  # The first line of the code.
    language: str
    mark: str  # The comment before the block.
    text: str

    def __str__(self) -> str:
        return f"{self.page}:{self.line}"

    def commands(self) -> Iterator[Command]:
        lines = list(enumerate(self.text.splitlines(keepends=True), self.line))
        has_prompts = any(PROMPT.match(text) for _, text in lines)
        while lines:
            number, text = lines.pop(0)
            if not text.strip() or text.startswith("#"):
                continue
            prompt = PROMPT.match(text)
            text = text[prompt.end():] if prompt else text
            while is_unfinished(text):
                text += lines.pop(0)[1]
            shown = ""
            while has_prompts and lines and not PROMPT.match(lines[0][1]):
                shown += lines.pop(0)[1]
            yield Command(number, prompt[1] if prompt else "", text.rstrip(), shown)


def is_unfinished(text: str) -> bool:
    return (text.endswith("\\\n") or ("<<END" in text and not text.endswith("\nEND\n"))
            or (text.startswith("for ") and not re.search(r"\bdone\b", text)))


def pages_of(tree: Path) -> dict[str, list[Block]]:
    """The blocks of each page, by the page's file name without the suffix."""
    paths = [tree / "README.md", *sorted(tree.glob("docs/tutorial/*.md")),
             *sorted(tree.glob("docs/guides/*.md"))]
    pages = {path.stem: list(blocks_of(path)) for path in paths}
    assert len(pages) == len(paths), "two pages have the same name"
    return pages


def blocks_of(path: Path) -> Iterator[Block]:
    page = path.read_text(encoding="utf-8")
    assert page.count("```") == 2 * sum(bool(found["language"]) for found in BLOCK.finditer(page))
    for found in BLOCK.finditer(page):
        group = "fenced" if found["language"] else "indented"
        text = textwrap.dedent(found[group]).rstrip() + "\n"
        language = found["language"] or ("sh" if SHELL_START.match(text) else "indented")
        yield Block(path.stem, page.count("\n", 0, found.start(group)) + 1,
                    "sh" if language == "console" else language, found["mark"] or "", text)
