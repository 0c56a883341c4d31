# SPDX-License-Identifier: Apache-2.0
"""Completes the command reference. A heading that names commands gets their synopses, help and
options from meshnode's own tables, and their samples of JSON output. The comment
<!-- commands: A, B --> stands for the headings of commands whose help needs no addition."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from c_reference import table

PAGE = "docs/reference/cli.md"
SAMPLES = Path("programs/meshnode/output_samples.txt")
Command = dict[str, Any]


def samples() -> list[dict[str, str]]:
    return [{"commands": "", "when": "", "sample": record[record.index("\n{") + 1:].rstrip(),
             **dict(re.findall(r"^([a-z]+): (.*)", record, re.MULTILINE))}
            for record in SAMPLES.read_text("utf-8").split("\n\n") if record.startswith("name: ")]


def prose(text: str) -> str:
    """Help is plain text, in which quotes and dashes mark code."""
    return re.sub(r"(?<!\w)'([^']+)'(?!\w)|(--[a-z-]+|\$\w+)|([*<_\[])",
                  lambda match: f"&#{ord(match[3])};" if match[3] else f"`{match[1] or match[2]}`",
                  text)


def own_options(command: Command) -> list[dict[str, Any]]:
    return [option for option in command["options"] if not option["common"]]


def synopsis(command: Command) -> str:
    options = "[options]" if own_options(command) else ""
    return "    " + " ".join(f"meshnode {command['name']} {command['arguments']} {options}".split())


def help_blocks(commands: list[Command]) -> Iterator[str]:
    """Yields the help of the commands as blocks. Help with indented lines keeps its layout."""
    for command in commands:
        subject = f"`{command['name']}`: " if len(commands) > 1 else ""
        yield f"{subject}{prose(command['summary'])}."
    for details in dict.fromkeys(filter(None, (command["details"] for command in commands))):
        if re.search(r"^ ", details, re.MULTILINE):
            yield f"```text\n{details.rstrip()}\n```"
        else:
            yield prose(" ".join(details.split()))


def option_rows(commands: list[Command], described: set[str]) -> Iterator[list[str]]:
    users: dict[tuple[str, str], list[str]] = {}
    for command in commands:
        for option in own_options(command):
            if option["name"] in described:
                continue
            usage = " ".join(filter(None, (option["letter"] and f"-{option['letter']},",
                                           f"--{option['name']}", option["argument"])))
            text = prose(option["help"]) + ("; may be repeated" if option["repeatable"] else "")
            users.setdefault((usage, text), []).append(f"`{command['name']}`")
    for (usage, text), names in users.items():
        text = text if len(names) == len(commands) else f"for {', '.join(names)}: {text}"
        yield [f"`{usage}`", f"{text[0].upper()}{text[1:]}."]


def shown(sample: dict[str, str]) -> str:
    caption = f"JSON output {prose(sample['when'])}".rstrip()
    return f"{caption}:\n\n```json\n{sample['sample']}\n```"


def section(text: str, commands: list[Command]) -> str:
    heading, *blocks = text.strip().split("\n\n")
    # A section opens with its own synopsis if a command has several forms.
    if not blocks or not blocks[0].startswith("    "):
        blocks.insert(0, "\n".join(map(synopsis, commands)))
    opening = [blocks.pop(0), *help_blocks(commands)]

    def place(start: str) -> int:
        return next((at for at, block in enumerate(blocks) if re.match(start, block)), len(blocks))

    names = {command["name"] for command in commands}
    at = place(r"\| (JSON key|Value of)|[^|]*\bJSON (output|key)")
    blocks[at:at] = [shown(one) for one in samples() if names & set(one["commands"].split(", "))]
    # The page has rows only for the options about which it says more than the help.
    described = {name for cell in re.findall(r"^\| `-.*? \| ", text, re.MULTILINE)
                 for name in re.findall(r"--([\w-]+)", cell)}
    if rows := list(option_rows(commands, described)):
        head, rule, added = table(["Option", "Details"], rows).split("\n", 2)
        at = place(re.escape(head))
        if at < place("#"):
            blocks[at] += "\n" + added
        else:
            blocks.insert(place("JSON output|#"), "\n".join([head, rule, added]))
    return "\n\n".join([heading, *opening, *blocks]) + "\n\n"


def expand(text: str) -> str:
    """Needs the path of the program in $MESHNODE."""
    lines = subprocess.check_output([os.environ["MESHNODE"], "help", "--json"]).splitlines()
    missing = {command["name"]: command for command in map(json.loads, lines)}
    text = re.sub(r"<!-- commands: (.*) -->",
                  lambda mark: "\n\n".join(f"### {name}" for name in mark[1].split(", ")), text)
    parts = re.split(r"^(?=#{2,3} )", text, flags=re.MULTILINE)
    for at, part in enumerate(parts):
        names = part.partition("\n")[0].removeprefix("### ").split(", ")
        if commands := [missing.pop(name) for name in names if name in missing]:
            parts[at] = section(part, commands)
    if missing:
        raise LookupError(f"{PAGE} has no heading for these commands: {', '.join(missing)}")
    by_name = {sample["name"]: sample for sample in samples()}
    return re.sub(r"<!-- sample: (\S+) -->", lambda mark: shown(by_name[mark[1]]), "".join(parts))
