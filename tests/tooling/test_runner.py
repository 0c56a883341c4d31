# SPDX-License-Identifier: Apache-2.0
"""The runner builds and runs exactly the chosen jobs, remembers their results, and never reports
success for a job that did not run."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

ROOT = Path(__file__).resolve().parents[2]
# A job logs its name, and then runs the file of that name if there is one.
PROGRAM = """
import sys
from runner import load
from runner.command import Plan, main
from runner.jobs import Job, targets

load.STAT /= "absent"  # The order of the jobs must not depend on this machine's load.

def job(name, **more):
    return Job(name, ["sh", "-c", f"echo {name} >>ran; test ! -e {name} || . ./{name}"], **more)

JOBS = [job("one", targets=targets("plain", "a")), job("two", targets=targets("plain", "b")),
        job("client", needs=[job("server")])]
sys.exit(main("", {"check": Plan(1, lambda _: JOBS),
                   "other": Plan(1, lambda _: [job("hang", timeout_s=0.2), Job("absent", ["./x"])]),
                   "brief": Plan(0.005, lambda _: [job("hang")])}))
"""
sys.path.insert(0, str(ROOT / "tests"))


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT / "tests"))
    Path("Makefile").write_text("a b:\n\t@echo make-$@ >>ran; test ! -e broken\n")
    Path("lib").mkdir()
    Path("lib/source.c").write_text("1")


def start(*words):
    Path("ran").write_text("")
    return subprocess.Popen([sys.executable, "-c", PROGRAM, "--jobs=1", *words], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def run(*words):
    """The exit code, the output, and the jobs and targets that ran."""
    process = start(*words)
    output = process.communicate(timeout=60)[0]
    return process.returncode, output, Path("ran").read_text().split()


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_a_passing_job_prints_one_line_after_its_needs():
    Path("one").write_text("echo pages of numbers; echo 'SKIP: no router'")
    Path("server").write_text("sleep 0.3; echo listening >>ran")
    code, output, ran = run("check")
    assert code == 0 and "numbers" not in output
    assert output.endswith("0 skipped, and 1 cases in jobs that passed\n5 passed, 0 failed\n")
    assert ran.index("make-a") < ran.index("one") and ran.index("listening") < ran.index("client")


def test_only_builds_what_the_jobs_need():
    assert run("check", "--only", "two")[2] == ["make-b", "two"]
    assert run("check", "--only", "client")[2] == ["server", "client"]


@pytest.mark.parametrize("words, remedy", [
    (["--only", "one", "--only", "tow"], "--list"), (["--only", "absent"], "have one: other"),
    (["--only", "one", "two"], "its own --only"), (["--failed"], "without --failed"),
    (["O=elsewhere"], "omit O=elsewhere")])
def test_a_selection_that_cannot_apply_fails(words, remedy):
    code, output, ran = run("check", *words)
    assert code != 0 and remedy in output and not ran


def test_a_failed_build_fails_its_jobs_until_they_have_run():
    Path("broken").touch()
    code, output, ran = run("check")
    assert code == 1 and output.endswith("2 passed, 3 failed\n") and "one" not in ran
    Path("broken").unlink()
    Path("lib/source.c").write_text("2")
    assert run("check", "--only", "one")[0] == 0
    assert run("check", "--failed")[::2] == (0, ["make-b", "two"])
    assert run("check", "--failed")[::2] == (0, [])


def test_a_skip_is_counted_and_passed_on_with_its_reason():
    Path("server").write_text("echo needs root; exit 77")
    code, output, ran = run("check")
    assert code == 0 and "client" not in ran and output.count("needs root") == 2
    assert "\n2 skipped" in output and output.endswith("3 passed, 0 failed\n")
    Path("server").unlink()
    assert run("check", "--resume")[2] == ["server", "client"]


def test_an_interrupted_run_ends_its_jobs_and_resumes():
    Path("client").write_text("echo $$ $TMPDIR >next; mv next started; exec sleep 100")
    process = start("check")
    results = Path("build/logs/check/results.jsonl")
    wait_until(lambda: Path("started").exists() and results.read_text().count("\n") == 4)
    assert "another run" in run("other")[1]
    process.send_signal(signal.SIGTERM)
    assert "--resume" in process.communicate(timeout=60)[0] and process.returncode == 1
    pid, folder = Path("started").read_text().split()
    assert not os.path.exists(f"/proc/{pid}") and not os.path.exists(folder)

    Path("client").unlink()
    results.write_text(results.read_text() + '["client", "cut sh')
    code, output, ran = run("check", "--resume")
    assert (code, ran) == (0, ["server", "client"]) and output.endswith("5 passed, 0 failed\n")
    assert run("check", "--resume")[::2] == (0, [])


def test_resume_trusts_only_the_same_sources_and_settings(monkeypatch):
    run("check")
    Path("lib/source.c").write_text("2")
    assert "one" in run("check", "--resume")[2]
    monkeypatch.setenv("MESHSYNC_SEED", "another")
    assert "one" in run("check", "--resume")[2]
    assert "one" in run("check", "--resume", "CFLAGS=-O3")[2]
    assert run("check", "--resume", "CFLAGS=-O3")[2] == []


def test_fail_fast_does_not_wait_for_other_jobs():
    Path("server").write_text("sleep 100")
    Path("one").write_text("echo the cause; false")
    code, output, ran = run("check", "--fail-fast")
    assert code == 1 and "| the cause" in output and not {"two", "client"} & set(ran)


def test_a_build_that_stopped_the_run_is_remembered():
    Path("broken").touch()
    assert run("check", "--fail-fast")[0] == run("check", "--failed")[0] == 1


def test_resume_does_not_trust_a_reverted_edit():
    Path("one").write_text("printf 2 >lib/source.c")
    run("check")
    Path("lib/source.c").write_text("1")
    assert "one" in run("check", "--resume")[2]


def test_a_killed_runner_leaves_no_process():
    os.mkfifo("pipe")
    Path("server").write_text("(echo $TMPDIR; sleep 30; echo survived) >pipe & wait")
    with start("check") as process, open("pipe") as pipe:
        folder = pipe.readline().strip()
        next(line for line in process.stdout if line.startswith("ok    one"))
        process.kill()
        assert pipe.read() == ""
    wait_until(lambda: not os.path.exists(folder))


def test_time_limits_and_missing_programs_fail():
    Path("hang").write_text("sleep 100")
    code, output, _ = run("other")
    assert code == 1 and "timed out" in output and output.endswith("0 passed, 2 failed\n")
    code, output, _ = run("brief")
    assert code == 1 and "time limit" in output


def test_cheap_checks_and_prerequisites_precede_the_longest_jobs():
    from runner.jobs import Job
    from runner.results import Duration
    from runner.schedule import in_order
    setup = Job("setup", [])
    jobs = [setup, Job("short", [], needs=[setup]), Job("long", []), Job("tidy", [], first=True)]
    ordered = in_order(jobs, {"long": Duration(9)})
    assert [job.name for job in ordered] == ["tidy", "setup", "long", "short"]


def test_a_job_that_mostly_waits_takes_half_a_slot():
    from runner.jobs import Job
    from runner.results import Duration
    from runner.schedule import slots_of
    durations = {"waits": Duration(10, 1), "computes": Duration(10, 5)}
    assert [slots_of(Job(name, []), durations) for name in (*durations, "new")] == [0.5, 1, 1]


@pytest.mark.parametrize("idle_ticks, seconds, started", [
    (50, 1, ["last", "third"]), (10, 1, []), (50, 60, []), (None, 1, [])])
def test_only_short_jobs_fill_idle_processors(monkeypatch, idle_ticks, seconds, started):
    from runner import load, schedule
    from runner.jobs import Job
    from runner.results import Duration

    def count(samples):
        """Each sample has 100 ticks on each of the two processors, or none."""
        idle, total = (0, 0) if idle_ticks is None else (samples * idle_ticks, samples * 100)
        Path("stat").write_text("".join(f"{name} {total - idle} 0 0 {idle} 0 0 0 0 0 0\n"
                                        for name in ("cpu", "cpu0", "cpu1", "cpu2")))

    monkeypatch.setattr(load, "STAT", Path("stat"))
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 2})
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(schedule, "Process", lambda job, _: SimpleNamespace(job=job))
    count(0)
    scheduler = schedule.Scheduler(SimpleNamespace(log_path=str), None, 2)
    scheduler.waiting = [*(Job(name, []) for name in (*"abcd", "first", "second", "third", "last")),
                         Job("blocked", [], needs=[Job("a", [])])]
    durations = {job.name: Duration(seconds, seconds) for job in scheduler.waiting}
    for samples in range(1, 6):
        count(samples)
        scheduler.fill_gap(durations)
        scheduler.start_ready(durations)
    assert [process.job.name for process in scheduler.running] == [*"abcd", *started]


def test_a_plan_runs_every_test_file(monkeypatch):
    import plan
    from runner.jobs import Make
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("MESHSYNC_SEED", "1")
    make = Make("make", 1, [])
    jobs = [*plan.check(make), *plan.campaign(make)]
    assert len({job.name for job in jobs}) == len(jobs)
    # Only a soak runs these.
    jobs += [*plan.extended(make), *plan.packaging(make), *plan.clusters(make)]
    words = {word.removeprefix("build/").removesuffix(".py") for job in jobs for word in job.argv}
    files = {str(path.with_suffix("")) for root in ("tests", "bindings")
             for pattern in ("test_*", "root_*", "*_with_release.*")
             for path in Path(root).rglob(pattern)
             if path.suffix in (".c", ".cpp", ".py")}
    assert files and not files - words


def test_every_pattern_of_the_extended_plan_matches_a_job(monkeypatch):
    import fnmatch

    import plan
    from runner.jobs import Make
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("MESHSYNC_SEED", "1")
    names = [job.name for job in plan.extended(Make("make", 1, []))]
    assert [pattern for pattern in plan.EXTENDED if not fnmatch.filter(names, pattern)] == []
