# SPDX-License-Identifier: Apache-2.0
"""Workers share a trial, readers fall back, and promoting a failed version warns."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import time
import warnings

import pytest
from test_rollout import fail, load, publish

import meshsync as ms

KILLED = """
    import os, sys, meshsync as ms
    with ms.open(sys.argv[1], **{sys.argv[2]: True}).space("lab").trial("prod"):
        os.kill(os.getpid(), 9)
    """
SERVER = """
import os, pathlib, time, meshsync as ms
space, here = ms.open("node", client=True, busy_wait_ms="2min").space("lab"), pathlib.Path()
with space.trial("prod") as at:
    (here / f"{at.tag}.{os.getpid()}").touch()
    while at.tag == "v8" and len(list(here.glob("v8.*"))) < 2:  # The trials overlap.
        time.sleep(0.01)
    if at.tag == "v9":
        os.kill(os.getpid(), 9)
(here / f"serves-{at.tag}.{os.getpid()}").touch()
app = print
"""
REFUSAL = 'failed in a roll-out of "prod".*low accuracy'
FAILURE = "rolled back.*ValueError: low accuracy"


@pytest.fixture
def worker(space, tmp_path):
    """Opens the node once more, as another process would."""
    publish(space).rollout("prod", "v8", percent=100)
    with contextlib.ExitStack() as stack:
        yield lambda mode="client": stack.enter_context(
            ms.open(tmp_path / "node", **{mode: True})).space("lab")


def state(space):
    return space.rollout("prod").devices[0].state


def test_the_last_worker_ends_the_trial_and_keeps_an_earlier_success(space, worker):
    with pytest.raises(SystemExit), space.trial("prod"):
        assert (load(worker()), state(space)) == ("v8", "started")
        raise SystemExit(0)
    assert state(space) == "healthy"


def test_a_success_does_not_hide_a_killed_worker(space, worker, run, tmp_path):
    with space.trial("prod"):
        run(KILLED, tmp_path / "node", "client", code=-9)
    assert (state(space), load(worker())) == ("failed", "v7")


def test_a_worker_with_another_version_does_not_speak_for_the_new_one(space, worker):
    with pytest.raises(KeyError), space.trial("prod"):
        space.rollout("prod", "v9", percent=100)
        assert load(worker()) == "v9"
        raise KeyError
    assert not space.report("prod", False) and state(space) == "healthy"


def test_a_read_only_process_falls_back_after_a_restart(space, worker, run, tmp_path):
    run(KILLED, tmp_path / "node", "read_only", code=-9)
    assert (load(worker("read_only")), load(space), state(space)) == ("v7", "v7", "waiting")
    space.rollout("prod", "v9", percent=100)
    fail(worker("read_only"))
    assert (load(worker("read_only")), load(space), state(space)) == ("v7", "v7", "failed")


def test_a_reader_of_a_protected_folder_remembers_until_it_closes(worker, run, tmp_path):
    assert run("""
        import contextlib, os, sys, meshsync as ms
        space, user = ms.open(sys.argv[1], read_only=True).space("lab"), os.geteuid()
        os.chmod(sys.argv[1], 0o555)
        os.seteuid(user or 65534)
        for _ in range(2):
            with contextlib.suppress(KeyError), space.trial("prod") as at:
                print(at.tag, space.rollout("prod").current)
                raise KeyError
        os.seteuid(user)
        os.chmod(sys.argv[1], 0o700)""", tmp_path / "node") == "v8 v8\nv7 v7\n"
    assert load(worker("read_only")) == "v8"


def test_every_promotion_of_a_failed_version_warns(space):
    publish(space).rollout("prod", "v9", percent=100)
    fail(space)
    with pytest.raises(ms.WrongState, match=FAILURE):
        space.rollout("prod", "v9", percent=100)
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        space.tag("unchanged")
        space.rollout("prod", "v8", percent=100)
        space.table("models")["m"] = "fixed"
        space.tag("fixed")
        space.alias("edge", "fixed")
    space.compact()
    for promote in (lambda: space.tag("copy", version="v9"),
                    lambda: space.rollout("edge", "unchanged", percent=100)):
        with pytest.warns(Warning, match=FAILURE):
            promote()
    for name, of in ("prod", "v9"), ("edge", "prod"):
        with pytest.raises(ms.Refused, match=REFUSAL):
            space.alias(name, of)
        space.alias(name, of, anyway=True)
    for name in ("edge", "prod", "v9"):
        space.untag(name)
    with pytest.raises(ms.Refused, match=REFUSAL):
        space.alias("edge", "copy")


def test_each_of_many_failed_versions_is_recognized(space):
    table = publish(space).table("models")
    states = [{"m": "a", "n": "a"}, {"m": "b", "n": "a"}, {"m": "b", "n": "b"}]
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        for i, state in enumerate(states):
            table.update(state)
            space.tag(f"bad{i}")
            space.rollout("prod", f"bad{i}", percent=100)
            fail(space)
    for i, state in enumerate(states):
        table.update(state)
        space.tag(f"again{i}")
        with pytest.raises(ms.Refused, match=f'has the data of "bad{i}"'):
            space.alias("edge", f"again{i}")


def test_widening_after_a_tolerated_failure_warns(space):
    publish(space).rollout("prod", "v8", devices="*", max_failures=2)
    fail(space)
    with pytest.warns(Warning, match='"v8" failed on 1 device .*low accuracy'):
        space.rollout("prod", "v8", percent=50)


def test_a_failure_that_arrives_after_its_plan_was_replaced_counts(space, exchange, tmp_path):
    with ms.open(tmp_path / "van", network=False) as node:
        van = node.join(space.invite(role="writer"))
        publish(space).rollout("prod", "v8", percent=100)
        exchange(space, van)
        van.name_device("van")
        fail(van)
        space.rollout("prod", "v9", percent=100)
        exchange(space, van)
        assert load(van) == "v9"
        exchange(space, van)
    space.compact(force=True)
    with pytest.raises(ms.Refused, match=REFUSAL):
        space.alias("prod", "v8")


@pytest.mark.optional
def test_gunicorn_workers_share_a_trial_and_leave_a_crash_loop(space, tmp_path):
    pytest.importorskip("gunicorn")
    publish(space).rollout("prod", "v8", percent=100)
    (tmp_path / "web.py").write_text(SERVER)
    path = os.pathsep.join(map(os.path.abspath, sys.path))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = subprocess.Popen(
            [sys.executable, "-m", "gunicorn", "--workers", "2", "--timeout", "120",
             "--bind", f"fd://{listener.fileno()}", "web:app"],
            cwd=tmp_path, pass_fds=[listener.fileno()], start_new_session=True,
            env={**os.environ, "PYTHONPATH": path, "HOME": str(tmp_path)})

    def state_when_serving(tag):
        deadline = time.monotonic() + 120
        while len(list(tmp_path.glob(f"serves-{tag}.*"))) < 2:
            assert server.poll() is None and time.monotonic() < deadline
            time.sleep(0.02)
        return state(space)

    try:
        assert state_when_serving("v8") == "healthy"
        space.rollout("prod", "v9", percent=100)
        for mark in tmp_path.glob("serves-v8.*"):
            os.kill(int(mark.suffix[1:]), signal.SIGKILL)
        assert state_when_serving("v7") == "failed"
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait(120)
