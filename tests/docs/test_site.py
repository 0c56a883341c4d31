#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that 'make docs' builds a site that renders as on GitHub, covers the Python package, and
can be searched from file:// without a network.

usage: tests/docs/test_site.py BUILD MAKE..."""

import html
import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(sys.argv[1]).resolve()
SITE = BUILD / "site"
sys.path += [str(ROOT / "tests/operate"), str(ROOT / "mk/site"), str(BUILD / "python")]
import command_reference  # noqa: E402
import docs  # noqa: E402
import meshsync  # noqa: E402
import web_tools  # noqa: E402

SEARCHES = {"how do I roll back": "docs/guides/upgrading.html#roll-back",
            "meshsync_node_open()": "docs/c-api/node.html#meshsync_node_open",
            "C++": "docs/reference/cpp.html#c-api",
            "Table.load": "docs/reference/python-signatures/table.html#tableload"}


def check_rendering():
    """Each page has the same blocks as with an independent CommonMark renderer."""
    sys.path += map(str, BUILD.glob("venv-docs/lib/*/site-packages"))
    from markdown_it import MarkdownIt

    def blocks(markup):
        return Counter(re.findall(r"<(ol|ul|li|pre|table|td|h\d|blockquote)\b", markup))

    renderer = MarkdownIt().enable("table")
    pages = {path: path.read_text("utf-8")
             for path in (*Path("docs").glob("**/*.md"), Path("README.md"))}
    pages |= {Path(path): text for path, text in docs.generated().items()}
    cli = Path(command_reference.PAGE)
    pages[cli] = command_reference.expand(pages[cli])
    for source, text in pages.items():
        if source.stem == "python-signatures":  # check_python() covers this page.
            continue
        name = source.with_name(source.stem.replace("README", "index") + ".html")
        found = blocks((SITE / name).read_text("utf-8"))
        wanted = blocks(renderer.render(text))
        if found != wanted:
            yield f"{name} lacks {dict(wanted - found)}, and adds {dict(found - wanted)}"


def check_python():
    """The reference has the names that the imported package has."""
    text = "".join(page.read_text("utf-8")
                   for page in SITE.glob("docs/reference/python-signatures/*.html"))
    if re.search(r"(Args|Raises|Attributes):\s", text):
        yield "a section of a docstring is rendered as running text"
    for name in meshsync.__all__:
        methods = {f"{name}.{key}" for base in getattr(getattr(meshsync, name), "__mro__", ())
                   if base.__module__.startswith("meshsync")
                   for key, value in vars(base).items() if callable(value) and key[0] != "_"}
        for wanted in (f"meshsync.{name}", *methods):
            if f"<code>{wanted}</code>" not in text:
                yield f"the Python reference lacks {wanted}"


def check_commands():
    """The section of each command has the options of its --help, and its samples of JSON."""
    page = (SITE / "docs/reference/cli.html").read_text("utf-8")
    sections = {name: part for part in re.split(r"<h[23] ", page)
                for name in re.findall(r">([^<]+)</a></h3>", part) for name in name.split(", ")}
    common = {"--dir", "--json", "--help", "--secret-file", "--secret-command"}
    for name in re.findall(r"^  ([a-z]+(?: [a-z-]+(?= |$))?)(?: |$)", help_of("--all"), re.M):
        options = set(re.findall(r"^  .{4}(--\S+)", help_of(*name.split()), re.MULTILINE)) - common
        for wanted in (f"meshnode {name}", *options):
            if wanted not in sections.get(name, ""):
                yield f"the section of {name} lacks {wanted}"
    plain = html.unescape(re.sub(r"<[^>]*>", "", page))
    yield from (f"the command reference lacks the sample {sample['name']}"
                for sample in command_reference.samples() if sample["sample"] not in plain)


def help_of(*words):
    return subprocess.check_output([BUILD / "meshnode", "help", *words], text=True)


def check_search():
    errors = []
    with web_tools.playwright().sync_playwright() as driver:
        page = web_tools.chromium(driver).new_page(offline=True)
        page.set_default_timeout(120_000)
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("requestfailed", lambda request: errors.append(f"cannot load {request.url}"))
        page.goto((SITE / "index.html").as_uri())
        for query, wanted in SEARCHES.items():
            page.fill("input", query)
            page.press("input", "Enter")
            page.click(f"#results li:nth-child(-n+5) a[href='{wanted}']")
            page.wait_for_url(f"{SITE.as_uri()}/{wanted}")
    return errors


def main():
    os.chdir(ROOT)
    os.environ["MESHNODE"] = str(BUILD / "meshnode")
    subprocess.run(sys.argv[2:], check=True)
    problems = [*check_rendering(), *check_python(), *check_commands(), *check_search()]
    print(*problems, f"site: {len(problems)} problems", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
