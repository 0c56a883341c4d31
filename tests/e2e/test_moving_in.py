#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs docs/guides/moving-in.md on a repository of the real tool: Git LFS, or DVC with the argument
`dvc`. Everybody must end with the original files, and old commits must still work."""

import os
import re
import subprocess
import sys
from pathlib import Path

from support import MESHNODE, ROOT, Place, command, main
from working_copies import User, noise

sys.path.append(str(Path(ROOT, "tests/operate")))
from web_tools import installed  # noqa: E402

TREE = {"labels.csv": b"a,cat\n", "train/a.jpg": noise(1), "train/b.jpg": noise(2, 100_000)}
TOOLS = {
    "lfs": {"title": "From Git LFS", "pull": "git lfs install --local && git lfs pull",
            "start": "git lfs install --local && git lfs track 'images/**'"},
    "dvc": {"title": "From DVC", "pull": "dvc pull",
            "start": "dvc init && dvc config cache.type symlink && "
                     "dvc remote add -d old ~/../old && dvc add images && dvc push"}}


def install_dvc(folder):
    subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    subprocess.run([folder / "bin/pip", "install", "-q", "--no-compile", "dvc"], check=True)


def person(checks, place, name, programs):
    user = User(checks, place, name)
    user.env.pop("PYTHONDONTWRITEBYTECODE", None)
    user.env.update(PATH=os.pathsep.join([*programs, os.environ["PATH"]]), GIT_CONFIG_NOSYSTEM="1",
                    DVC_NO_ANALYTICS="1", DVC_SITE_CACHE_DIR=str(user.home / "site"), CI="1")
    user.write(".gitconfig", f"[user]\nname={name}\nemail={name}@example.com\n"
                             "[init]\ndefaultBranch=main\n[maintenance]\nauto=false\n")
    return user


def shell(user, line, cwd="p"):
    answer = command(None, "-c", line, program="bash", cwd=user.home / cwd, env=user.env,
                     seconds=600)
    assert answer.code == 0, (line, answer)
    return answer.out


def pointers(ada):
    """A checkout without `git lfs pull` has only pointers, of which one fits in a reference."""
    for name in TREE:
        answer = ada.run("push", "images", "--only", name, cwd="p")
        ada.checks.that(answer.code == 5 and "git lfs pull" in answer.err and name in answer.err
                        and not (ada.home / "p/images.mesh").exists(), "a pointer", answer)
    pointer = ada.text("p/images/labels.csv").encode()
    ada.push({"about.md": b"A pointer is:\n" + pointer, "short": pointer[:60]}, path="notes")
    ada.add({"sample": pointer.replace(b"\n", b"\r\n")}, "notes")
    ada.checks.equal(ada.run("push", "notes").code, 5, "a pointer with CRLF")
    ada.must("push", "notes", "--approve")
    ada.add({"more": b"1"}, "notes")
    ada.must("push", "notes")


def test(checks):
    name = "dvc" if "dvc" in sys.argv else "lfs"
    tool, programs = TOOLS[name], [os.path.dirname(MESHNODE)]
    if name == "dvc":
        programs.append(str(installed("venv-dvc", f"dvc {sys.version}", install_dvc) / "bin"))
    guide = Path(ROOT, "docs/guides/moving-in.md").read_text(encoding="utf-8")
    sections = dict(part.split("\n", 1) for part in guide.split("\n## ")[1:])
    with Place("moving") as place:
        people = {who: person(checks, place, who, programs) for who in ("ada", "ben", "cy")}
        ada, ben, cy = people.values()
        clone, ticket = f"git clone file://{place.path('origin')} p", ""
        shell(ben, f"git init --bare {place.path('origin')} && {clone}", ".")
        ben.make(TREE, "p/images")
        shell(ben, f"{tool['start']} && git add . && git commit -m Start && git push")
        shell(ada, clone, ".")
        if name == "lfs":
            pointers(ada)
            shell(ada, "git lfs install --local")
        steps = sections[tool["title"]] + sections["Push"]
        for who, line in re.findall(r"(?m)^(\w+)\$ (.*)", steps):
            out = shell(people[who], line.replace("STORAGE", place.path("new"))
                        .replace("TICKET", ticket))
            ticket = out.split()[2] if "meshnode share" in line else ticket
        for user in (ada, ben):
            user.has(TREE, "the files have moved", "p/images")
            checks.equal(shell(user, "git status --porcelain && git ls-files 'images*'"),
                         "images.mesh\n", "Git has only the pin")
        shell(cy, f"{clone} && cd p && git checkout HEAD~ && {tool['pull']}", ".")
        checks.equal({file: (cy.home / "p/images" / file).read_bytes() for file in TREE}, TREE,
                     "an old commit works with the old tool")


if __name__ == "__main__":
    main(test)
