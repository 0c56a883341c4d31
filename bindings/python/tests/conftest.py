# SPDX-License-Identifier: Apache-2.0
"""Fixtures that open nodes in temporary folders and run programs in subprocesses."""

import os
import signal
import subprocess
import sys
import textwrap
import time

import pytest

# Hide the optional packages that only `make python-campaign` tests with.
for name in os.environ.get("MESHSYNC_WITHOUT", "").split():
    sys.modules[name] = None

import meshsync as ms  # noqa: E402


def pytest_sessionfinish(session):
    """Fail the run if a test was skipped although all optional packages are installed."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    skipped = reporter.stats.get("skipped", ()) if os.environ.get("MESHSYNC_WITH_ALL") else ()
    for report in skipped:
        if "not permitted here" in str(report.longrepr):  # No package provides a privilege.
            continue
        print(f"\n{report.nodeid} was skipped, and nothing may be: {report.longrepr}")
        session.exitstatus = 1


@pytest.fixture(scope="session", autouse=True)
def encrypted(tmp_path_factory):
    """With MESHSYNC_ENCRYPTED=1, every node that this process creates is encrypted."""
    if not os.environ.get("MESHSYNC_ENCRYPTED"):
        return
    directory = tmp_path_factory.mktemp("credentials")
    (directory / "meshsync.secret").write_bytes(os.urandom(32))
    os.environ["CREDENTIALS_DIRECTORY"] = str(directory)
    new_node = ms._open._new_node

    def new_encrypted(source, options, read_only):
        exists = os.path.exists(os.path.join(source.folder, "identity.key"))
        return new_node(source, options if exists else {**options, "encrypt": "1", "cost": "2"},
                        read_only)
    ms._open._new_node = new_encrypted


@pytest.fixture
def node(tmp_path):
    with ms.open(tmp_path / "node", network=False) as opened:
        yield opened


@pytest.fixture
def space(node):
    return node.space("lab")


@pytest.fixture
def pair(tmp_path):
    """One space on two connected nodes."""
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one:
        with ms.open(tmp_path / "two") as two:
            here = one.space("lab")
            yield here, two.join(here.invite(), wait=20)


def start(program, *args, **more):
    """Start a program that uses this build of the package, capturing its output."""
    return subprocess.Popen([sys.executable, "-c", textwrap.dedent(program), *map(str, args)],
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **more)


@pytest.fixture
def run():
    """Run a program to completion. `interrupt` sends Ctrl-C after its first line of output."""
    def run_it(program, *args, interrupt=False, code=0):
        process = start(program, *args)
        first = ""
        if interrupt:
            first = process.stdout.readline()
            time.sleep(0.2)  # Give it time to enter the call.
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
