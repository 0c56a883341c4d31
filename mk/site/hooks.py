# SPDX-License-Identifier: Apache-2.0
"""MkDocs hooks that build the site from the repository's pages, which are written for GitHub.

The site keeps the layout of the repository, so the same relative links work in both."""

import os
import re
from pathlib import Path
from typing import Any

import c_reference
import command_reference
import python_reference
import source_tables
from github_markdown import convert, slug
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
INDEX = "docs/README.md"
LINK = re.compile(r"(?<=\]\()[^():#\s]+(?=[)#])")
ROW = re.compile(r"^\| \[(.*?)\]\((.*?)\)", re.MULTILINE)
DISPLAYED = (".md", ".png", ".svg")


def read(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def resolve(page: str, link: str) -> str:
    return os.path.normpath(os.path.join(os.path.dirname(page), link))


def links(page: str, text: str) -> list[str]:
    paths = (resolve(page, link) for link in LINK.findall(text))
    return [c_reference.page_of(path) or path for path in paths]


def is_source(path: str) -> bool:
    """Browsers would download such a file, so the site shows it in a page."""
    return not path.endswith(DISPLAYED) and (ROOT / path).exists()


def source_page(path: str) -> str:
    source = ROOT / path
    text = "\n".join(sorted(os.listdir(source))) if source.is_dir() else read(path)
    return f"# `{path}`\n\n````{source.suffix[1:]}\n{text}\n````\n"


def navigation(references: list[dict[str, str]]) -> list[dict[str, Any]]:
    """Each section of the index is a part. A folder's README brings the pages that it lists."""
    def entry(page: str) -> str | list[str]:
        for pages in references:
            if page in pages:
                return list(pages)
        if not page.endswith("/README.md"):
            return page
        listed = {path for path in links(page, read(page)) if path.endswith(".md")
                  and path != page and os.path.dirname(path) == os.path.dirname(page)}
        return [page, *sorted(listed)] if listed else page

    parts: list[dict[str, Any]] = [{"Overview": "README.md"}, {"All pages": INDEX}]
    for section in read(INDEX).split("\n## ")[1:]:
        parts.append({section.splitlines()[0]: [{title: entry(resolve(INDEX, link))}
                                                for title, link in ROW.findall(section)]})
    return parts


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs["toc"]["slugify"] = slug


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Collects the manual, the generated pages, and every file that a page links to."""
    references = [c_reference.pages(), python_reference.pages(ROOT)]
    generated = {path: text for pages in references for path, text in pages.items()}
    generated |= source_tables.pages()
    generated[command_reference.PAGE] = command_reference.expand(generated[command_reference.PAGE])
    config.nav = navigation(references)
    site = [file for file in files if file.src_dir != config.docs_dir]
    site += [File.generated(config, path, content=text) for path, text in generated.items()]
    pending = ["README.md", *(f"docs/{file.src_uri}" for file in files.documentation_pages())]
    pending += [link for path, text in generated.items() for link in links(path, text)]
    seen = set(generated)
    while pending:
        path = pending.pop()
        if path in seen or not (ROOT / path).exists():  # MkDocs reports the broken link.
            continue
        seen.add(path)
        if is_source(path):
            site.append(File.generated(config, f"{path}.md", content=source_page(path),
                                       inclusion=InclusionLevel.NOT_IN_NAV))
        else:
            site.append(File(path, str(ROOT), config.site_dir, config.use_directory_urls))
            pending += links(path, read(path)) if path.endswith(".md") else []
    return Files(site)


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    def target(link: re.Match[str]) -> str:
        path = resolve(page.file.src_uri, link[0])
        if reference := c_reference.page_of(path):
            return os.path.relpath(reference, os.path.dirname(page.file.src_uri) or ".")
        return link[0].rstrip("/") + ".md" if is_source(path) else link[0]

    return convert(LINK.sub(target, markdown))


def on_page_content(html: str, **_: object) -> str:
    """In a table, GitHub removes the backslash before a bar even in code."""
    return re.sub(r"<td.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)


def on_post_build(config: MkDocsConfig) -> None:
    """A page from file:// may load a script, but may neither fetch JSON nor start a worker."""
    folder = Path(config.site_dir, "search")
    index = (folder / "search_index.json").read_bytes()
    (folder / "index.js").write_bytes(b"const searchIndex = " + index)
    for unused in ("search_index.json", "main.js", "worker.js"):
        (folder / unused).unlink()
