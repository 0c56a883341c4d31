# SPDX-License-Identifier: Apache-2.0
"""Pressing Tab in real bash, zsh and fish completes commands, options, values and paths."""

import os
import pty
import re
import select
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
from support import MESHNODE, Place, command, main

# Each shell loads the script, and binds Ctrl-T to print and clear the line.
ZSH_KEY = "show() { print -r -- \"<<$BUFFER>>\"; BUFFER=; }; zle -N show; bindkey -e '^T' show"
SHELLS = [
    ("bash --norc", """source <(meshnode completion bash)
        bind -x '"\\C-t": echo "<<$READLINE_LINE>>"; READLINE_LINE='"""),
    ("zsh -f", f"autoload compinit; compinit -u -D; source <(meshnode completion zsh); {ZSH_KEY}"),
    ("zsh -f", f"""meshnode completion zsh >_meshnode; fpath=($PWD $fpath)
        autoload compinit; compinit -u -D; {ZSH_KEY}"""),
    ("fish --no-config", """meshnode completion fish | source
        bind \\ct 'echo "<<"(commandline)">>"; commandline ""'"""),
]
# The text before "|" is typed, and Tab adds the rest.
CASES = [
    "relo|ad", "space inv|ite", "config |check", "help spa|ce", "-d run --json space cr|eate",
    "run --no-cr|eate", "run --peer host:1 --log-level d|ebug", "run --exchange=o|wn",
    "run --exchange |", "meter cr|itical", "run --config sam|ple.conf", "run --config=sam|ple.conf",
    "config check two|\\ words", "import s --key id 'c d' sam|ple.conf", "-d fol|der",
    "import s a:b sam|ple.conf", "get sam|", "get --no-cr|", "run -- --no-cr|",
    "token create t --role a|dmin",
]


def shown(terminal):
    text = b""
    while not (found := re.search(rb"<<(.*?)>>", text)):
        assert select.select([terminal], [], [], 60)[0], text
        text += os.read(terminal, 65536)
    return found[1].decode()


def try_shell(checks, place, shell, setup):
    place.write("setup", setup + "\necho '<<ready>>'\n")
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(place.folder)
        os.execve("/usr/bin/env", ["env", *shell.split()], {
            "HOME": place.folder, "TERM": "xterm", "LANG": "C.UTF-8",
            "PATH": os.path.dirname(MESHNODE) + ":" + os.environ["PATH"]})
    try:
        os.write(terminal, b"source ./setup\n")
        shown(terminal)
        for case in CASES:
            typed, added = f"meshnode {case}".split("|")
            os.write(terminal, f"{typed}\t\x14".encode())
            checks.equal(shown(terminal).rstrip(" /"), (typed + added).rstrip(), f"{shell}: {case}")
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(terminal)


def offered(*words):
    answer = command(None, "completion", "bash", "--", *words)
    return [line.split("\t")[0] for line in answer.out.splitlines()]


def test(checks):
    with Place("completion") as place:
        for name in ("sample.conf", "two words", "folio"):
            place.write(name, "")
        # Without the second folder, fish starts a background job that reads all manual pages.
        for name in ("folder", ".local/share/fish/generated_completions"):
            os.makedirs(place.path(name))
        for shell, setup in SHELLS:
            try_shell(checks, place, shell, setup)
    everything = command(None, "help", "--all").out
    for name in re.findall(r"^  ([a-z]+(?: [a-z-]+)?) ", everything, re.M):
        *group, word = name.split()
        checks.equal(offered(*group, "").count(word), 1, f"{name} is offered once")
        listed = re.findall(r"^  (?:-\w,|   ) (--[\w-]+)", command(None, "help", *group, word).out,
                            re.MULTILINE)
        checks.equal(offered(*group, word, "-"), listed, f"the options of {name}")
    checks.equal(command(None, "completion", "csh").code, 2, "another shell is refused")


main(test)
