# SPDX-License-Identifier: Apache-2.0
"""Fixtures that open nodes in temporary folders and run programs in subprocesses."""

import functools
import inspect
import multiprocessing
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

os.environ["MESHNODE_CACHE_SIZE"] = "0"  # A pull must not write into the real home.

import meshsync as ms  # noqa: E402

# Otherwise each worker of a DataLoader takes seconds to import it.
multiprocessing.set_forkserver_preload(["torch"])

# These compare with large packages, and run only when named: see `make python-campaign`.
collect_ignore_glob = ["test_oracle_*.py", "test_cluster_*.py", "test_spark.py"]


def pytest_configure(config):
    config.addinivalue_line("markers", "optional: also runs with the packages beyond NumPy")
    config.addinivalue_line("markers", "version3: new spaces get version 3")


def pytest_sessionfinish(session):
    """Fail the run if a test was skipped that no other job runs."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    for report in reporter.stats.get("skipped", ()) if os.environ.get("MESHSYNC_MARKED") else ():
        if "could not import" in str(report.longrepr) and "optional" not in report.keywords:
            print(f"\n{report.nodeid} needs a package: add @pytest.mark.optional")
            session.exitstatus = 1
    skipped = reporter.stats.get("skipped", ()) if os.environ.get("MESHSYNC_WITH_ALL") else ()
    for report in skipped:
        # No package provides a privilege or a network.
        if any(text in str(report.longrepr) for text in ("not permitted here", "unreachable here")):
            continue
        print(f"\n{report.nodeid} was skipped, and nothing may be: {report.longrepr}")
        session.exitstatus = 1


# These choose their own protection, read or edit a node's files, or rely on a plain node's
# defaults: hard links, unencrypted bundles, no page cache, and no secret in another process.
PLAIN_ONLY = ("encrypt", "protect", "rotat", "at_rest", "stolen_disk", "reports_a_damaged_value",
              "a_local_erasure", "an_erasure_arrives",
              "beside_meshnode_run", "a_client_process_fetches", "a_checkout_is_reused", "bundle",
              "test_damaged_keys", "a_damaged_row", "notices_damage", "copied_for_scans",
              "a_stale_folder_added_again", "fleet_guide.py::test_the_guide_runs",
              "may_drop_its_privileges", "permissions_follow_the_data_file",
              "a_saved_public_address", "returns_its_memtables", "test_outlook",
              "an_unchanged_file_that_was_lost")
# These carry bundles to devices that the sender does not know yet.
PLAIN_BUNDLES = ("test_key_histories", "test_long_history", "test_many_writers",
                 "test_tag_neighbours", "test_undo")


@pytest.fixture(autouse=bool(os.environ.get("MESHSYNC_ENCRYPTED")))
def encrypt_new_nodes(request, tmp_path_factory):
    """With MESHSYNC_ENCRYPTED=1, the nodes that this process creates are encrypted."""
    new_node = ms._open._new_node

    def new_encrypted(source, options, read_only):
        exists = os.path.exists(os.path.join(source.folder, "identity.key"))
        return new_node(source, options if exists else {**options, "encrypt": "1", "cost": "2"},
                        read_only)

    with pytest.MonkeyPatch.context() as patch:
        if not any(part in request.node.nodeid for part in PLAIN_ONLY):
            directory = tmp_path_factory.getbasetemp()
            (directory / "meshsync.secret").write_text("ab" * 32)
            patch.setenv("CREDENTIALS_DIRECTORY", str(directory))
            patch.setattr(ms._open, "_new_node", new_encrypted)
            if request.module.__name__ in PLAIN_BUNDLES:
                patch.setattr(ms.Space, "create_bundle",
                              functools.partialmethod(ms.Space.create_bundle, encrypt=False))
            for module in (ms._checkout, ms._freeze):  # The tests use the default folders.
                patch.setattr(module, "check_destination", lambda *_: None)
        yield


@pytest.fixture(autouse=True)
def create_version3(request, monkeypatch):
    """Only spaces before version 4 create tables that are stored by column. A test of those, or
    one with the mark `version3`, gets such spaces unless it asks for a version."""
    params = getattr(getattr(request.node, "callspec", None), "params", {})
    by_column = params.get("by_column", "by_column" in repr(params) + inspect.getsource(
        request.function))
    open_space = ms.Node.space

    def space(node, name, **options):
        is_new = not options and not node.read_only and name not in node.spaces()
        return open_space(node, name, **({"version": 3} if is_new else options))

    if by_column or request.node.get_closest_marker("version3"):
        monkeypatch.setattr(ms.Node, "space", space)


@pytest.fixture
def caplog(caplog):
    """Another thread forwards the library's messages, so each use first drains their queue."""
    class Drained:
        def __getattr__(self, name):
            ms._log.drain()
            return getattr(caplog, name)

    return Drained()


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


@pytest.fixture
def exchange(tmp_path):
    """Give the copies of a space on offline nodes each other's changes, through the first one."""
    def exchange_them(hub, *others):
        outward = [(hub, one) for one in others]
        for sender, receiver in outward + [pair[::-1] for pair in outward] + outward:
            sender.create_bundle(tmp_path / "exchange", encrypt=False)
            receiver.node.apply_bundle(tmp_path / "exchange")
            os.unlink(tmp_path / "exchange")
    return exchange_them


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
