# SPDX-License-Identifier: Apache-2.0
"""Runs the Python examples in the manual: the tutorial, the reference and the integrations."""

import code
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

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
# A tutorial block is marked with its terminal, and optionally with the package that it needs or
# with "again", which restarts the terminal first.
BLOCK = re.compile(r"<!-- terminal (\d) ?(\w*) -->\n```python\n(.*?)```", re.DOTALL)
# An interpreter that executes its input up to each "#run" line and then prints "#done".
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
        exec(compile("".join(lines), "docs/tutorial/python.md", "exec"), scope)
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

    def run(self, text, timeout=600):
        self.process.stdin.write(text.encode() + b"\n#run\n")
        self.process.stdin.flush()
        output, until = b"", time.monotonic() + timeout
        while not output.endswith(b"#done\n"):
            assert time.monotonic() < until, f"timed out:\n{text}\n{output.decode()}"
            if select.select([self.process.stdout], [], [], 1)[0]:
                part = os.read(self.process.stdout.fileno(), 65536)
                assert part, f"exited:\n{text}\n{output.decode()}"
                output += part
        printed = output.decode().removesuffix("#done\n")
        assert "#failed" not in printed, f"{text}\n{printed}"
        return printed

    def run_until(self, text, expected):
        """Repeats a block until it prints the expected text, since replication takes time."""
        until = time.monotonic() + 30
        while expected not in (output := self.run(text)) and time.monotonic() < until:
            time.sleep(0.05)
        return output

    def kill(self):
        self.process.kill()
        self.process.communicate()


def read_page(name):
    with open(os.path.join(ROOT, "docs", name), encoding="utf-8") as file:
        return file.read()


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@pytest.mark.optional
def test_tutorial(tmp_path):
    blocks = BLOCK.findall(read_page("tutorial/python.md"))
    assert len(blocks) == 12
    address = f"127.0.0.1:{free_port()}"
    ticket, output, skipped = "", [], []
    terminals = {}
    try:
        for number, needs, text in blocks:
            if needs == "again":
                terminals.pop(number).kill()
            elif needs and importlib.util.find_spec(needs) is None:
                skipped.append(needs)
                output.append("")
                continue
            # Substitute a free loopback port, the ticket and a smaller row count.
            text = text.replace("0.0.0.0:7001", address).replace('input("ticket: ")', repr(ticket))
            text = text.replace("20_000", os.environ.get("MESHSYNC_ROWS", "3_200"))
            if number not in terminals:
                terminals[number] = Terminal(tmp_path)
            awaited = {10: "and written at the first"}.get(len(output), "")
            output.append(terminals[number].run_until(text, awaited))
            ticket = ticket or output[-1].strip()
    finally:
        for terminal in terminals.values():
            terminal.kill()
    first, joined, both, _, loaded, _, resumed, _, _, conflict, again, client = output
    assert first.startswith("mst2") and joined.splitlines()[0] == "{'any': ['value']}"
    assert both.splitlines() == ["{'first': {'any': ['value']}, 'second': 2}",
                                 joined.splitlines()[-1]]
    assert "notes first ['written at the second', 'written at the first']" in conflict
    assert conflict.splitlines()[-1] == "written at the second and written at the first"
    assert "numpy" in skipped or loaded.splitlines()[1] == "None (3, 8)"
    assert "numpy" in skipped or client == "1 None\n"
    if "torch" not in skipped:
        (first, _), (second, loss) = re.findall(r"(\d+) steps, loss (\S+)", resumed)
        assert int(first) + 10 == int(second) == -(-int(loaded.split()[0]) // 64)
        assert float(loss) < 0.6  # Guessing gives 0.69.
    assert "'second': 2" in again and "and written at the first" in again
    if skipped:
        pytest.skip(f"ran all blocks except those that need {', '.join(sorted(set(skipped)))}")


def test_tutorial_can_be_entered_at_the_prompt():
    """The prompt of Python 3.11 needs an empty line after each compound statement."""
    for _, _, text in BLOCK.findall(read_page("tutorial/python.md")):
        entered = []
        for line in text.split("\n"):
            entered.append(line)
            if code.compile_command("\n".join(entered)):
                entered = []
        assert not entered, text


def programs_of(page):
    return re.findall(r"<!-- program -->\n```python\n(.*?)```", read_page(page), re.DOTALL)


@pytest.mark.parametrize("page", ("reference/python.md", "guides/tables.md"))
def test_table_example(tmp_path, page):
    """The first program of each page asserts its own result."""
    program = programs_of(page)[0]
    assert "assert " in program
    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, timeout=60, check=True,
                   env={**os.environ, "HOME": str(tmp_path)})


def test_access_control_example(tmp_path):
    _, program = programs_of("reference/python.md")
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, timeout=60, text=True,
                          env={**os.environ, "HOME": str(tmp_path)}, stdout=subprocess.PIPE)
    key, preview, admitted, granted, removed = done.stdout.splitlines()
    assert done.returncode == 0 and key.startswith("msr1") and " may " in preview
    assert admitted.endswith(" read") and granted.endswith(" read, write, delete")
    assert " removed " in removed


@pytest.mark.optional
def test_integrations(tmp_path):
    """Runs the examples of the page unchanged, as one program, on the node that they assume."""
    for name in ("fsspec", "mlflow", "openlineage", "numpy"):
        pytest.importorskip(name)
    try:
        importlib.metadata.distribution("pymeshsync")
    except importlib.metadata.PackageNotFoundError:
        pytest.skip("pymeshsync is not installed, so its entry points are not registered")
    page = read_page("guides/integrations.md").split("\n## Spark, Dask")[0]
    blocks = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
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


@pytest.mark.optional
def test_training_guide(tmp_path):
    pytest.importorskip("torch")
    page = read_page("guides/training.md").split("\n## Lineage")[0]
    program = "\n".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    done = subprocess.run([sys.executable, "-c", program], timeout=120, check=True, text=True,
                          env={**os.environ, "HOME": str(tmp_path)}, stdout=subprocess.PIPE)
    assert done.stdout.splitlines() == ["(100, 4) [None, 1.0, 2.0]", "1 2", "2 7"]


def test_readme(tmp_path):
    (program,) = re.findall(r"```python\n(.*?)```", read_page("../README.md"), re.DOTALL)
    package = importlib.util.find_spec("meshsync").submodule_search_locations[0]
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, timeout=120, check=True,
                          env={**os.environ, "PYTHONPATH": os.path.dirname(package)}, text=True,
                          stdout=subprocess.PIPE)
    assert done.stdout.splitlines() == re.findall(r"print.*# (.*)", program) != []


@pytest.mark.parametrize("name, output", (("hello.py", b"hello, mesh\n"),
                                          ("two_nodes.py", b"{'eggs': 6, 'milk': 1}\n" * 2)),
                         ids=("hello", "two_nodes"))
def test_small_example(tmp_path, name, output):
    program = os.path.join(ROOT, "examples", name)
    package = importlib.util.find_spec("meshsync").submodule_search_locations[0]
    for _ in range(2):
        done = subprocess.run([sys.executable, program], cwd=tmp_path, timeout=60, check=True,
                              env={**os.environ, "PYTHONPATH": os.path.dirname(package)},
                              stdout=subprocess.PIPE)
        assert done.stdout == output
