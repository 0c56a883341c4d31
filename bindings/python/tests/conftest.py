# SPDX-License-Identifier: Apache-2.0
"""Nodes in folders of their own, and programs in processes of their own."""

import os
import signal
import subprocess
import sys
import textwrap
import time

import pytest

# What is left to a campaign, as if it was not installed.
for name in os.environ.get("MESHSYNC_WITHOUT", "").split():
    sys.modules[name] = None

import meshsync as ms  # noqa: E402


def pytest_sessionfinish(session):
    """Where all packages are installed, a test that was skipped is a fault."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    skipped = reporter.stats.get("skipped", ()) if os.environ.get("MESHSYNC_WITH_ALL") else ()
    for report in skipped:
        print(f"\n{report.nodeid} was skipped, and nothing may be: {report.longrepr}")
        session.exitstatus = 1


@pytest.fixture
def node(tmp_path):
    with ms.open(tmp_path / "node", network=False) as opened:
        yield opened


@pytest.fixture
def space(node):
    return node.space("lab")


@pytest.fixture
def pair(tmp_path):
    """One space at two nodes that are in touch."""
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one:
        with ms.open(tmp_path / "two") as two:
            here = one.space("lab")
            yield here, two.join(here.invite(), wait=20)


def start(program, *args, **more):
    """A program on this build of the package, with its output."""
    return subprocess.Popen([sys.executable, "-c", textwrap.dedent(program), *map(str, args)],
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **more)


@pytest.fixture
def run():
    """Runs a program to its end; `interrupt` sends Ctrl-C once it has said "ready"."""
    def run_it(program, *args, interrupt=False, code=0):
        process = start(program, *args)
        first = ""
        if interrupt:
            first = process.stdout.readline()
            time.sleep(0.2)  # It is in the call by then.
            process.send_signal(signal.SIGINT)
        out, err = process.communicate(timeout=30)
        assert process.returncode == code and (code or not err), (
            f"{process.returncode}: {first}{out}{err}")
        return first + out
    return run_it


def wait_child(pid):
    """The exit code of a forked child, within ten seconds."""
    for _ in range(1000):
        done, status = os.waitpid(pid, os.WNOHANG)
        if done:
            return os.waitstatus_to_exitcode(status)
        time.sleep(0.01)
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
    return "hangs"
