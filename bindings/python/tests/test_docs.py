# SPDX-License-Identifier: Apache-2.0
"""The first hour of docs/reference/python.md, step by step, in the terminals that it names."""

import importlib.metadata
import importlib.util
import os
import re
import select
import socket
import subprocess
import sys
import time

import pytest

PAGE = os.path.join(os.path.dirname(__file__), "..", "..", "..", "docs", "reference", "python.md")
BLOCK = re.compile(r"<!-- terminal (\d) ?(\w*) -->\n```python\n(.*?)```", re.DOTALL)
# Runs what comes up to a line "#run", and says when it is done.
TERMINAL = """
import sys, traceback
scope = {"__name__": "__main__"}
while True:
    lines = []
    while (line := sys.stdin.readline()) != "#run\\n":
        if not line:
            sys.exit()
        lines.append(line)
    try:
        exec(compile("".join(lines), "docs/reference/python.md", "exec"), scope)
    except BaseException:
        traceback.print_exc(file=sys.stdout)
        print("#failed", flush=True)
    print("#done", flush=True)
"""


class Terminal:
    def __init__(self, home):
        self.process = subprocess.Popen(
            [sys.executable, "-c", TERMINAL], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL, env={**os.environ, "HOME": str(home)})

    def run(self, text, timeout=120):
        self.process.stdin.write(text.encode() + b"\n#run\n")
        self.process.stdin.flush()
        said, until = b"", time.monotonic() + timeout
        while not said.endswith(b"#done\n"):
            assert time.monotonic() < until, f"hangs:\n{text}\n{said.decode()}"
            if select.select([self.process.stdout], [], [], 1)[0]:
                part = os.read(self.process.stdout.fileno(), 65536)
                assert part, f"ended:\n{text}\n{said.decode()}"
                said += part
        words = said.decode().removesuffix("#done\n")
        assert "#failed" not in words, f"{text}\n{words}"
        return words

    def run_until(self, text, words):
        """A person looks again when something is still on its way."""
        until = time.monotonic() + 30
        while words not in (said := self.run(text)) and time.monotonic() < until:
            time.sleep(0.05)
        return said

    def kill(self):
        self.process.kill()
        self.process.communicate()


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def test_the_first_hour(tmp_path):
    with open(PAGE, encoding="utf-8") as file:
        blocks = BLOCK.findall(file.read())
    assert len(blocks) == 11
    address = f"127.0.0.1:{free_port()}"
    ticket, said, skipped = "", [], []
    terminals = {}
    try:
        for number, needs, text in blocks:
            if needs == "again":
                terminals.pop(number).kill()
            elif needs and importlib.util.find_spec(needs) is None:
                skipped.append(needs)
                said.append("")
                continue
            # What a person types differs from place to place.
            text = text.replace("0.0.0.0:7001", address).replace('input("ticket: ")', repr(ticket))
            text = text.replace("300_000", os.environ.get("MESHSYNC_ROWS", "20_000"))
            if number not in terminals:
                terminals[number] = Terminal(tmp_path)
            awaited = {2: "'second': 2", 10: "and written at the first"}.get(len(said), "")
            said.append(terminals[number].run_until(text, awaited))
            ticket = ticket or said[-1].strip()
    finally:
        for terminal in terminals.values():
            terminal.kill()
    first, joined, both, _, _, _, _, conflict, _, resumed, again = said
    assert first.startswith("mst2") and joined.splitlines()[0] == "{'any': ['value']}"
    assert both.splitlines() == ["{'first': {'any': ['value']}, 'second': 2}",
                                 joined.splitlines()[-1]]
    assert "notes first ['written at the second', 'written at the first']" in conflict
    assert conflict.splitlines()[-1] == "written at the second and written at the first"
    assert "torch" in skipped or "torch.Size([256, 2])" in resumed
    assert "'second': 2" in again and "and written at the first" in again
    if skipped:
        pytest.skip(f"all but the parts for {', '.join(sorted(set(skipped)))} ran")


def test_the_program_that_decides(tmp_path):
    with open(PAGE, encoding="utf-8") as file:
        (program,) = re.findall(r"<!-- program -->\n```python\n(.*?)```", file.read(), re.DOTALL)
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, timeout=60, text=True,
                          env={**os.environ, "HOME": str(tmp_path)}, stdout=subprocess.PIPE)
    key, would_go, let_in, granted, removed = done.stdout.splitlines()
    assert done.returncode == 0 and key.startswith("msr1") and " may " in would_go
    assert let_in.endswith(" read") and granted.endswith(" read, write, delete")
    assert " removed " in removed


def test_the_page_of_integrations(tmp_path):
    """Its examples run in one program, as they stand there, beside a node like that of the page."""
    for name in ("fsspec", "mlflow", "openlineage", "numpy"):
        pytest.importorskip(name)
    try:
        importlib.metadata.distribution("pymeshsync")
    except importlib.metadata.PackageNotFoundError:
        pytest.skip("pymeshsync is not installed, and so nobody finds its entry points")
    page = os.path.join(os.path.dirname(PAGE), "..", "guides", "integrations.md")
    with open(page, encoding="utf-8") as file:
        blocks = re.findall(r"```python\n(.*?)```", file.read(), re.DOTALL)
    assert len(blocks) == 3
    program = "import meshsync as ms\nms.open('~/mesh').space('lab')\n" + "\n".join(blocks)
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, timeout=120, text=True,
                          env={**os.environ, "HOME": str(tmp_path), "DO_NOT_TRACK": "true",
                               "MLFLOW_DISABLE_TELEMETRY": "true", "OPENLINEAGE_DISABLED": "false",
                               "MLFLOW_ALLOW_FILE_STORE": "true",
                               "MLFLOW_TRACKING_URI": f"file://{tmp_path}/runs"},
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, done.stdout
    assert "'lab/models/best/b', 'lab/models/best/weights.bin']" in done.stdout
    assert "[1.]" in done.stdout


def test_the_smallest_program(tmp_path):
    program = os.path.abspath(os.path.join(os.path.dirname(PAGE), "..", "examples", "hello.py"))
    package = importlib.util.find_spec("meshsync").submodule_search_locations[0]
    for _ in range(2):
        done = subprocess.run([sys.executable, program], cwd=tmp_path, timeout=60, check=True,
                              env={**os.environ, "PYTHONPATH": os.path.dirname(package)},
                              stdout=subprocess.PIPE)
        assert done.stdout == b"hello, mesh\n"
