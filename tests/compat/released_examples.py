#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The examples in the README, tutorials and guides of the last release still run, unchanged, with
the current libraries, packages and meshnode. An intended break must fail, and have an upgrade step.

Every block belongs to a part, unless released_examples_scenes.py gives a reason:
  blocks     counts the blocks, parses the commands of those that are not run, and finds the steps
  pages      the pages that need only meshnode and NumPy
  scripts    the same, for pages that a script of the release follows
  packages   the pages that need the packages of build/venv-new; run it with that Python
  torch      the same for build/venv-torch
  c, go, rust
Each page gets a network namespace, so that it can use its fixed ports and reaches no other host.
usage: released_examples.py PART [PAGE...]"""

import collections
import dataclasses
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import released_examples_programs as programs
import released_examples_scenes as scenes
import releases
from released_examples_pages import Block, Command, pages_of
from released_examples_session import WAIT_SECONDS, Session, Step

ROOT, BUILD = Path(releases.ROOT), Path(releases.BUILD)
sys.path.append(str(ROOT / "tests/support"))

import s3_servers  # noqa: E402

PARTS = ("blocks", "pages", "scripts", "packages", "torch", "c", "go", "rust")
COMPILED = {"c": "c", "cmake": "c", "go": "go", "rust": "rust"}
ALONE = ("unshare", "--user", "--map-root-user", "--net", "sh", "-ec",
         'ip link set lo up; exec "$@"', "sh")
PAGES_AT_ONCE = 3  # They mostly wait.
PAGE_SECONDS_MAX = 600
HUB_SECONDS = min(int(os.environ.get("HF_HUB_ETAG_TIMEOUT", "10")), 300)
INVOCATION = re.compile(r"(?:^|[|(;{&] *|\b(?:do|sudo|exec \w+) |=\S+ )meshnode (.*)")
skipped: list[str] = []  # The scripts that lack something here, such as the model hub.


def key_of(table: dict[str, str], name: str) -> str:
    """The key under which a table lists a name, or ""."""
    return next((key for key, names in table.items() if name in names.split()), "")


def fate_of(block: Block) -> tuple[str, str]:
    """How a block is checked, and by which part or for which reason."""
    if reason := key_of(scenes.NOT_CHECKED, str(block)):
        return "not checked", reason
    if reason := key_of(scenes.NOT_RUN, str(block)):
        return "parsed", reason
    if block.language in COMPILED or block.page == "go":
        return "compiled and run", COMPILED.get(block.language, "go")
    part, languages, _ = scenes.SCRIPTS.get(block.page, ("", "", ""))
    if block.language in languages.split():
        return "run by a script", part
    part = key_of(scenes.PARTS, block.page) or "pages"
    if block.language == "ini":
        return "passes config check", part
    assert block.language in scenes.LANGUAGES or str(block) in scenes.FILES, f"{block}: what is it?"
    return "run", part


def judge(name: str, problem: str) -> Iterator[str]:
    if name in scenes.BREAKS and not problem:
        yield f"{name} is listed as an intended break, but it works"
    if name not in scenes.BREAKS and problem:
        yield f"{name} no longer works:\n{problem}"


def filled(text: str) -> str:
    for pattern, replacement in scenes.PLACEHOLDERS.items():
        text = re.sub(pattern, replacement, text)
    return text


# The part "blocks".

def invocations(command: Command) -> Iterator[list[str]]:
    """The arguments of each meshnode in a command, up to the shell's next operator."""
    text = command.text.replace("\\\n", " ").partition("\n")[0]
    while found := INVOCATION.search(text):
        text = found[1]
        words = shlex.shlex(text, posix=True, punctuation_chars=True)
        words.whitespace_split = True
        arguments = []
        while (word := words.get_token()) and word[0] not in words.punctuation_chars:
            arguments.append(word)
        yield arguments


def parse(command: Command) -> str:
    """The problem with a command that cannot run here, or ""."""
    if goal := re.match(r"make (\w+)", command.text):
        rules = "".join(path.read_text() for path in (ROOT / "Makefile", *ROOT.glob("mk/*.mk")))
        goals = " ".join(re.findall(r"(?m)^([\w -]+):(?!=)", rules)).split()
        return "" if goal[1] in goals else f"make has no goal {goal[1]}"
    # meshnode checks the command and its options before it prints the help.
    return "".join(outcome(["meshnode", *arguments, "--help"], ROOT)
                   for arguments in invocations(command))


def check_tables(blocks: list[Block]) -> Iterator[str]:
    lines = {f"{block.page}:{block.line + offset}"
             for block in blocks for offset in range(block.text.count("\n"))}
    names = [*scenes.BREAKS, *scenes.BEFORE, *scenes.BEFORE_IN_PYTHON, *scenes.EXIT_CODES,
             *scenes.FILES, *scenes.SECTIONS, *scenes.OWN_OUTPUT.split(),
             *" ".join([*scenes.NOT_RUN.values(), *scenes.NOT_CHECKED.values()]).split()]
    yield from (f"{name} is in no block" for name in names
                if name not in lines and name not in scenes.SCRIPTS)
    guide = (ROOT / "docs/guides/upgrading.md").read_text(encoding="utf-8")
    section = guide.partition(f"\n## {scenes.UPGRADE_SECTION}\n")[2].partition("\n## ")[0]
    for name, step in scenes.BREAKS.items():
        if step not in " ".join(section.split()):
            yield f"{name}: '{scenes.UPGRADE_SECTION}' in upgrading.md has no step with {step}"


def check_blocks(blocks: list[Block]) -> Iterator[str]:
    for (how, why), count in sorted(collections.Counter(map(fate_of, blocks)).items()):
        print(f"{count:4} {how}: {why}")
    print(f"{len(blocks):4} blocks, with {len(scenes.BREAKS)} intended breaks")
    yield from check_tables(blocks)
    commands = [(block.page, command) for block in blocks if fate_of(block)[0] == "parsed"
                for command in block.commands()]
    print(f"{sum(len(list(invocations(command))) for _, command in commands):4} calls of meshnode "
          "are only parsed")
    for page, command in commands:
        yield from judge(f"{page}:{command.line}", parse(command))


# One page.

def prepare(session: Session, name: str) -> None:
    for line in scenes.BEFORE.get(name, "").splitlines():
        step = session.command(line.strip())
        assert step.code == 0, f"preparing {name}:\n{step}"
    if name in scenes.BEFORE_IN_PYTHON:
        step = session.run("python", scenes.BEFORE_IN_PYTHON[name])
        assert step.code == 0, f"preparing {name}:\n{step}"


def shows(step: Step, shown: str) -> bool:
    pattern = ".*".join(re.escape(part.strip("\n ")) for part in shown.split("..."))
    return bool(re.fullmatch(pattern, step.read(".out").strip("\n "), re.DOTALL))


def run_command(session: Session, name: str, command: Command) -> str:
    shown = "" if name in scenes.OWN_OUTPUT.split() else command.shown
    if command.machine:
        session.command(f"on {command.machine}")
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        step = session.command(filled(command.text))
        if step.code == scenes.EXIT_CODES.get(name, 0) and (not shown or shows(step, shown)):
            return ""
        # A reader repeats a query until the running nodes have caught up.
        may_change = shown and session.has_servers and name not in scenes.BREAKS
        if not may_change or time.monotonic() > deadline:
            return f"{step}\nThe page shows:\n{shown}"
        time.sleep(0.2)


def run_python(session: Session, text: str) -> str:
    """A comment after print() shows its output, unless it is a sentence."""
    step = session.run("python", filled(text))
    shown = re.findall(r"(?m)^ *print\(.*  # (.*[^.\n])$", text)
    missing = [line for line in ", and then ".join(shown).split(", and then ")
               if line not in step.read(".out")]
    return f"{step}\nNot printed: {missing}" if step.code != 0 or missing else ""


def commands_of(block: Block) -> list[Command]:
    if block.language == "synopsis":
        return [Command(block.line, "", re.sub(r"[][]", "", block.text.splitlines()[0]), "")]
    return list(block.commands())


def run_block(session: Session, block: Block) -> Iterator[str]:
    name = str(block)
    if name in scenes.FILES:
        (session.home / scenes.FILES[name]).write_text(block.text)
    if block.language == "ini":
        prepare(session, name)
        (session.home / "example.conf").write_text(scenes.SECTIONS.get(name, "")
                                                   + filled(block.text))
        step = session.command("meshnode config check example.conf")
        yield from judge(name, str(step) if step.code != 0 else "")
        return
    if name in scenes.FILES:
        return
    if block.language == "python":
        prepare(session, name)
        yield from judge(name, run_python(session, block.text))
        return
    for command in commands_of(block):
        name = f"{block.page}:{command.line}"
        prepare(session, name)
        is_python = block.language == "mixed" and not command.text.startswith("meshnode")
        yield from judge(name, run_python(session, command.text) if is_python
                         else run_command(session, name, command))


def follow(page: str, blocks: list[Block], folder: Path) -> Iterator[str]:
    """Stops at the first problem, because the later examples build on the earlier ones."""
    signal.signal(signal.SIGALRM, signal.default_int_handler)  # Ends the session's processes too.
    signal.alarm(PAGE_SECONDS_MAX)
    with Session(folder, dict(os.environ)) as session:
        if page in scenes.BUCKETS:
            server = session.enter_context(s3_servers.Minio(scenes.BUCKETS[page]))
            session.variables |= server.environment()
        for block in blocks:
            if block.page == page and fate_of(block)[0] in ("run", "passes config check"):
                for problem in run_block(session, block):
                    yield problem
                    return


# The parts.

def outcome(argv: list[str], cwd: Path) -> str:
    done = subprocess.run(argv, cwd=cwd, text=True, stdin=subprocess.DEVNULL, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=PAGE_SECONDS_MAX + 30)
    if done.returncode == releases.SKIPPED_CODE:
        skipped.append(f"skipped {shlex.join(argv)}: {done.stdout}")
        return ""
    return f"{done.stdout}exit {done.returncode}" if done.returncode != 0 else ""


def run_part(part: str, tree: Path, blocks: list[Block], folder: Path) -> Iterator[str]:
    def chosen(*fates: str) -> list[Block]:
        return [block for block in blocks if fate_of(block) in [(how, part) for how in fates]]

    compiled = chosen("compiled and run")
    if part == "c":
        os.environ.update(variables := programs.install(folder / "usr"))
        programs.c(tree, compiled, folder, variables)
    elif compiled:
        {"go": programs.go, "rust": programs.rust}[part](compiled, folder)
    pages = sorted({block.page for block in chosen("run", "passes config check")})
    scripted = sorted({block.page for block in chosen("run by a script")})
    if scenes.BUCKETS.keys() & pages or scripted:
        s3_servers.program("minio-server", "minio")  # Installing it needs the network.
        share_tools(tree)
    if pages and outcome([*ALONE, "true"], ROOT):
        print("this needs the right to create a network namespace, and the program ip")
        sys.exit(releases.SKIPPED_CODE)
    with ThreadPoolExecutor(PAGES_AT_ONCE) as pool:
        yield from filter(None, pool.map(
            lambda page: outcome([*ALONE, sys.executable, __file__, "--page", page], ROOT), pages))
    for page in scripted:
        yield from judge(page, outcome([sys.executable, *scenes.SCRIPTS[page][2].split()], tree))
    print(f"{part}: {len(compiled)} compiled blocks, and {len({*pages, *scripted})} other pages")


def share_tools(tree: Path) -> None:
    """The release's scripts would otherwise download the same servers and clients again."""
    link = tree / "build/s3-tools"
    with releases.locked(str(link)):
        for name in scenes.REPLACED:
            shutil.copy(ROOT / name, tree / "new").replace(tree / name)
        for name, old, new in scenes.EDITS:
            (tree / "new").write_text((tree / name).read_text().replace(old, new))
            (tree / "new").replace(tree / name)
        if not link.exists():
            link.unlink(missing_ok=True)
            link.symlink_to(ROOT / "build/s3-tools")


def main(part: str, *pages: str) -> int:
    tree = Path(releases.source_tree(scenes.RELEASE))
    blocks = [dataclasses.replace(block, language=key_of(scenes.LANGUAGES, str(block))
                                  or block.language)
              for page, found in pages_of(tree).items() if not pages or page in pages
              for block in found]
    os.environ.update(
        PATH=f"{BUILD}:{Path(sys.executable).parent}:{os.environ['PATH']}", RELEASED=str(tree),
        PYTHONPATH=str(BUILD / "python"), MESHNODE=str(BUILD / "meshnode"),
        MESHSYNC_BUILD=str(BUILD), MESHSYNC_WITH_ALL="1", no_proxy="127.0.0.1,localhost",
        HF_HUB_ETAG_TIMEOUT=str(HUB_SECONDS))
    if part == "torch":
        os.environ["PYTHONPATH"] += f":{ROOT}/tests/compat/forking"
    with tempfile.TemporaryDirectory(prefix="meshsync-released-") as folder:
        if part == "--page":
            problems = list(follow(pages[0], blocks, Path(folder)))
        elif part == "blocks":
            problems = list(check_blocks(blocks))
        else:
            problems = list(run_part(part, tree, blocks, Path(folder)))
    for line in (*skipped, *problems):
        print(line)
    return 1 if problems else releases.SKIPPED_CODE if skipped else 0


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1] not in (*PARTS, "--page"):
        sys.exit(f"usage: released_examples.py {'|'.join(PARTS)} [PAGE...]")
    sys.exit(main(*sys.argv[1:]))
