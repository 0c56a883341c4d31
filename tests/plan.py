# SPDX-License-Identifier: Apache-2.0
"""Defines the plans that tests/run.py runs. A plan is a sequence of stages, and a stage is a set of
jobs that run in parallel."""

import glob
import os
import shutil
import subprocess
import sys
import zlib

BUILD = "build"
CORE = ("base clock wire secure store log leaf access state undo verify replica peer presence sync "
        "mesh couple").split()
# Minimum line and branch coverage of the core, in percent. Never lower these.
COVERAGE_LINES_MIN = 96.0
COVERAGE_BRANCHES_MIN = 85.2

RELEASES = ("0.2", "0.1")
# The seed of every plan but a soak. Nothing in CI depends on the date or on the machine's speed.
SEED = 20260301

# The randomized programs, each with the number of tries that takes about one second per loop. A
# plan sets MESHSYNC_TRIES to a multiple of it.
TRIES = {
    "fault/test_alloc_replica": 40, "fault/test_damage": 300, "fault/test_read_fails": 1,
    "fault/test_store_fails": 40, "history/test_history": 400, "laws/test_compact_revoke": 22,
    "laws/test_compacted_reads": 60, "laws/test_compacted_store": 47, "laws/test_compaction": 28,
    "laws/test_decisions": 1400, "laws/test_delivery_order": 35, "laws/test_diff": 120,
    "laws/test_exclude": 80, "laws/test_forks": 4, "laws/test_no_resurrection": 75,
    "laws/test_past_reads": 80, "laws/test_repair": 80, "laws/test_revocation": 45,
    "laws/test_schedules": 160, "laws/test_undo": 70, "sim/test_access_decisions": 2,
    "sim/test_checkpoints": 3, "sim/test_compaction": 4, "sim/test_histories": 22,
    "sim/test_malicious": 7, "sim/test_pairwise_sync": 14, "sim/test_revocation": 3,
    "sim/test_sim": 3, "sim/test_ttl": 12, "sim/test_undo_model": 60, "sim/test_upgrade": 2,
    "unit/sync/test_compact_random": 7, "unit/sync/test_compare_since": 12,
    "unit/table/test_table_model": 2, "laws/test_image": 60, "sim/test_folded_counters": 6,
    "sim/test_snapshot_schedules": 100, "unit/transfer/test_swarm": 60,
    "conform/test_store_encrypted": 3, "sim/test_relays": 6,
}
# Programs that choose their faults by the seed, and have no entry in TRIES.
STRIDED = ("sim/test_contents", "unit/folder/test_folder_model", "fault/test_key_changes",
           "fault/test_alloc_api", "fault/test_kill_syscalls", "fault/test_mesh_fails",
           "fault/test_power_loss", "fault/test_syscalls", "fault/test_content_crash")
# Revocation and compaction can lose data, so a campaign gives these programs many more tries.
DEEP = ("laws/test_compact_revoke", "laws/test_compaction", "laws/test_revocation",
        "sim/test_snapshot_schedules")

# Sizes of the tests. A test that has no variable here uses its own default.
CHECK = {"MESHSYNC_SCHEDULES": 10000, "MESHSYNC_SEEDS": 300, "MESHSYNC_STEPS": 3,
         "MESHSYNC_DAMAGES": 400, "MESHSYNC_HISTORIES": 2000, "MESHSYNC_ROUTES": 600,
         "MESHSYNC_POWER_STATES": 150, "MESHSYNC_KILLS": 30, "MESHSYNC_KILL_STRIDE": 30,
         "MESHSYNC_MESH_FAILS_STRIDE": 20, "MESHSYNC_STRIDE": 11}
LESS = {"MESHSYNC_HISTORIES": 100, "MESHSYNC_ROUTES": 24, "MESHSYNC_HISTORY_SEEDS": 5,
        "MESHSYNC_MALICE_SEEDS": 3, "MESHSYNC_FORKS_SEEDS": 2, "MESHSYNC_STORE_FAILS": 100,
        "MESHSYNC_MEETINGS": 3, "MESHSYNC_READ_FAILS": 1, "MESHSYNC_REPAIRS": 20,
        "MESHSYNC_SINCE": 4, "MESHSYNC_BEHIND": 1000, "MESHSYNC_MESH_FAILS_STRIDE": 25,
        "MESHSYNC_STRIDE": 25, "MESHSYNC_DAMAGES": 60, "MESHSYNC_POWER_STATES": 60,
        "MESHSYNC_KILL_STRIDE": 60, "MESHSYNC_STEPS": 2, "MESHSYNC_DECISIONS": 100,
        "MESHSYNC_EXPIRIES": 3, "MESHSYNC_SCHEDULES": 1500, "MESHSYNC_SEEDS": 60}
LESS_COVERAGE = {"MESHSYNC_HISTORIES": 100, "MESHSYNC_ROUTES": 24, "MESHSYNC_SCHEDULES": 300,
                 "MESHSYNC_SEEDS": 12, "MESHSYNC_STEPS": 2, "MESHSYNC_DAMAGES": 60,
                 "MESHSYNC_STORE_FAILS": 200, "MESHSYNC_READ_FAILS": 1,
                 "MESHSYNC_MESH_FAILS_STRIDE": 5, "MESHSYNC_STRIDE": 25,
                 "MESHSYNC_POWER_STATES": 60, "MESHSYNC_KILL_STRIDE": 60}
# The exhaustive sizes, which a long soak runs first.
PROOFS = {"MESHSYNC_SCHEDULES": 100000, "MESHSYNC_SEEDS": 1000, "MESHSYNC_STEPS": 4,
          "MESHSYNC_HISTORIES": 10000, "MESHSYNC_HISTORY_SEEDS": 400, "MESHSYNC_ROUTES": 5000,
          "MESHSYNC_MALICE_SEEDS": 400, "MESHSYNC_MEETINGS": 400, "MESHSYNC_FORKS_SEEDS": 400,
          "MESHSYNC_OVERLAY_NODES": 1000, "MESHSYNC_MEMBERS_NODES": 300,
          "MESHSYNC_BEHIND": 100000, "MESHSYNC_REPAIRS": 5000, "MESHSYNC_SINCE": 200,
          "MESHSYNC_DAMAGES": 5000, "MESHSYNC_STORE_FAILS": 1500, "MESHSYNC_READ_FAILS": 12,
          "MESHSYNC_MESH_FAILS_STRIDE": 1, "MESHSYNC_STRIDE": 1,
          "MESHSYNC_POWER_STATES": 10000, "MESHSYNC_KILLS": 1000, "MESHSYNC_KILL_STRIDE": 1,
          "MESHSYNC_DECISIONS": 50000, "MESHSYNC_EXPIRIES": 2000}
SOAK_ROUND = {**PROOFS, "MESHSYNC_MESH_FAILS_STRIDE": 8, "MESHSYNC_STRIDE": 7,
              "MESHSYNC_POWER_STATES": 300, "MESHSYNC_KILL_STRIDE": 20}

# A campaign runs a fixed sample under the slowest tools; a long soak runs everything.
ANALYSED_SHARE = 40  # One file in this many goes through the static analysers.
TSAN_SAMPLE = ("fault/test_pipeline",
               "conform/test_store_threads", "unit/files/", "unit/folder/test_folders",
               "unit/api/", "unit/node/", "unit/relay/", "unit/content_store/")
TSAN_E2E = ("test_relayed_files",)
# These spend their time on bulk data, in the same threads as the others.
TSAN_LONG = ("unit/api/test_encrypted_memory", "unit/api/test_encrypted_reads",
             "unit/api/test_bundle", "unit/api/test_erase", "unit/api/test_store_full",
             "unit/api/test_guard", "unit/api/test_undo")
VALGRIND_SAMPLE = ("unit/base/", "unit/clock/", "unit/access/", "unit/leaf/",
                   "unit/wire/test_vectors")
# A soak runs these again on encrypted stores (tests/encrypted.h), and a campaign a sample.
ENCRYPTED = ("unit/api/", "unit/table/",
             *("conform/test_store" + name for name in (
                 "", "_damaged", "_journaled", "_lmdb", "_lmdb_readers", "_random", "_repack",
                 "_sorted_runs", "_tail")),
             *("fault/test_" + name for name in (
                 "background_flush",
                 "alloc_api", "catch_up_crash", "damage", "journal", "kill_syscalls", "power_loss",
                 "pipeline", "resource_limits", "shrink", "syscalls")))
ENCRYPTED_SAMPLE = (*("conform/test_store" + name for name in (
                        "", "_journaled", "_lmdb", "_lmdb_readers", "_repack", "_tail")),
                    "fault/test_damage", "fault/test_journal", "fault/test_shrink",
                    *("unit/api/test_" + name for name in (
                        "backup", "compacted_reads", "diff", "feed", "history", "read", "share",
                        "tags", "write")))
# These choose for themselves which nodes to encrypt.
ENCRYPTED_EXCLUDED = ("unit/api/test_encrypted_memory", "unit/api/test_encrypted_reads",
                      "unit/api/test_protection")
# The tests of tests/connect.
CONNECT_ASAN = ("test_kills", "test_source", "test_exec", "test_webhook")
# These run thousands of commands, which start slowly under ASan, so only their drivers have it.
CONNECT_ASAN_DRIVERS = ("test_kafka", "test_nats", "test_mqtt")
# The cases of test_kills that run under TSan, which cannot follow client libraries.
CONNECT_TSAN = ("exec", "schedule")
TSAN_ENGINE = ("meshnode", *(f"{BUILD}/tsan/meshnode-{name}" for name in CONNECT_TSAN))

# Long scenarios of whole meshes. They reach the same code as the other simulations.
SIM_LONG = ("sim/test_membership", "sim/test_neighbours", "sim/test_priority", "sim/test_scenarios",
            "sim/test_parallel_fetch", "sim/test_message_storm")
# These mostly wait, and would leave the processors idle at the end of a stage.
STARTED_FIRST = ("unit/folder/test_folder_model", "unit/folder/test_folders")
E2E_LONG = ("test_fifty_nodes",)
# These repeat on bulk data the code paths that shorter tests run under ASan.
ASAN_LONG = (*SIM_LONG, "sim/test_checkpoints", "sim/test_revocation_races",
             "fault/test_catch_up_crash", "fault/test_power_loss", "unit/api/test_undo",
             "unit/replica/test_step_size", "unit/replica/test_supersede",
             "unit/sync/test_snapshots")
# Single-threaded programs, which cannot have data races.
SINGLE_THREADED = ("history/", "laws/", "sim/", "unit/mesh/", "unit/presence/", "unit/sync/",
                   "unit/transfer/", "unit/content/", "unit/folder/test_paths",
                   "unit/replica/", "unit/couple/", "fault/test_alloc_replica",
                   "fault/test_mesh_fails", "fault/test_store_fails", "fault/test_read_fails",
                   "conform/test_store_random")
# TSan cannot follow programs that fork and kill, or that interpose system calls. Other programs
# exercise the same threads.
TSAN_EXCLUDED = ("unit/folder/test_folder_model", "fault/test_mailbox_crash",
                 "fault/test_power_loss", "fault/test_kill_syscalls", "fault/test_syscalls",
                 "fault/test_pages_per_commit", "conform/test_store_upgrade",
                 "fault/test_resource_limits", "fault/test_catch_up_crash", "fault/test_shrink",
                 "fault/test_rotation",
                 "unit/api/test_folder_check", "fault/test_content_crash")
# Valgrind refuses the default 64 GiB map of the manual's programs, and serializes the threads of
# race tests (TSan covers those). Also excluded: tests whose children exit without freeing memory,
# the test that uses ptrace, and the long simulations, which would take minutes each.
VALGRIND_EXCLUDED = ("conform/test_store_encrypted", "unit/api/test_encrypted_memory",
                     "unit/api/test_encrypted_reads",
                     "unit/api/test_embedding", "conform/test_store_threads",
                     "conform/test_store_lmdb", "conform/test_store_lmdb_readers",
                     "conform/test_store_tail",
                     "fault/test_pipeline", "unit/folder/test_folder_model",  # Children are killed.
                     "unit/node/test_steady_state", *SIM_LONG)


def stale_names():
    """The entries of the lists above that match no test, for example after a test was renamed."""
    programs = [os.path.splitext(path)[0][len("tests/"):]
                for pattern in ("c", "cpp", "py")
                for path in glob.glob(f"tests/**/test_*.{pattern}", recursive=True)]
    names = (*TRIES, *STRIDED, *DEEP, *TSAN_SAMPLE, *TSAN_LONG, *VALGRIND_SAMPLE, *SIM_LONG,
             *STARTED_FIRST, *ASAN_LONG, *SINGLE_THREADED, *TSAN_EXCLUDED, *VALGRIND_EXCLUDED,
             *ENCRYPTED, *ENCRYPTED_SAMPLE, *ENCRYPTED_EXCLUDED,
             *("e2e/" + name for name in E2E_LONG + TSAN_E2E),
             *("connect/" + name for name in CONNECT_ASAN + CONNECT_ASAN_DRIVERS))
    return sorted({name for name in names if name not in programs and not (
        name.endswith("/") and any(program.startswith(name) for program in programs))})


class Job:
    """A named command. It passes if it exits with 0 before its timeout."""

    def __init__(self, name, argv, timeout_s=300, env=None, shows=False):
        self.name = name
        self.argv = argv
        self.timeout_s = timeout_s
        self.env = env or {}
        self.shows = shows  # Print the job's output even if it passes.


class Stage:
    """A group of jobs. The list is computed only after the earlier stages, which may build them."""

    def __init__(self, name, jobs):
        self.name = name
        self.jobs = jobs


class Plan:
    def __init__(self, minutes_max, *stages):
        self.minutes_max = minutes_max
        self.stages = stages


class Context:
    """The command line options of the run."""

    def __init__(self, make, jobs, variables, only):
        self.make = make
        self.jobs = jobs
        self.variables = variables
        self.only = only

    def wanted(self, name):
        return self.only in name or name.startswith("build")

    def make_argv(self, flavour, *goals, jobs=None):
        argv = self.make.split() + ["--no-print-directory", f"-j{jobs or self.jobs}", "WERROR=1"]
        argv += self.variables
        if flavour != "plain":
            argv += [f"O={BUILD}/{flavour}", f"FLAVOUR={flavour}"]
        return argv + list(goals)

    def lines_of(self, flavour, goal):
        """The lines that a listing goal of the Makefile prints."""
        environment = {key: value for key, value in os.environ.items()
                       if key not in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL")}
        done = subprocess.run(self.make_argv(flavour, "-s", goal, jobs=1), env=environment,
                              stdout=subprocess.PIPE, text=True, check=False)
        return [line for line in done.stdout.splitlines() if line]


def environment_of(flavour, **more):
    """The environment of a test: paths, test sizes and sanitizer options."""
    env = {
        "MESHSYNC_FLAVOUR": flavour,
        "MESHSYNC_BUILD": os.path.abspath(BUILD),
        "MESHNODE": os.path.abspath(os.path.join(BUILD, "meshnode")),
        # msgpack-c allocates up to 128 GiB for a corrupt length, which ASan takes a minute to mark.
        "ASAN_OPTIONS": "detect_stack_use_after_return=1:detect_leaks=1"
                        ":allocator_may_return_null=1:max_allocation_size_mb=1000",
        "UBSAN_OPTIONS": "print_stacktrace=1",
        "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1:allocator_may_return_null=1"
                        ":max_allocation_size_mb=1000"
                        ":suppressions="
                        + os.path.abspath("tests/tsan.supp"),
    }
    vectors = os.environ.get("MESHSYNC_VECTORS_DIR") or os.path.join("..", "shared", "vectors")
    if os.path.isdir(vectors):
        env["MESHSYNC_VECTORS_DIR"] = os.path.abspath(vectors)
    env.update({key: str(value) for key, value in more.items()})
    return env


def name_of(program):
    """build/asan/tests/unit/base/test_buf -> unit/base/test_buf."""
    return program.split("/tests/", 1)[1]


# Builds. They continue after errors, so that one broken test does not hide the others.

def build(flavour, *goals, minutes=35):
    def jobs(context):
        argv = context.make_argv(flavour, "-k", *goals)
        return [Job(f"build {flavour}", argv, minutes * 60)]
    return Stage(f"build {flavour}", jobs)


# Tests.

def tests(flavour, prefixes=("",), timeout_s=300, wrapper=(), label=None, effort=None, **env):
    """Jobs for the test programs whose names start with one of the prefixes. Randomized programs
    get effort times their TRIES, or no limit if effort is None."""
    def job(program):
        name = name_of(program)
        environment = environment_of(flavour, **env)
        if effort is not None and name in TRIES:
            environment["MESHSYNC_TRIES"] = str(max(1, round(TRIES[name] * effort)))
        return Job(f"{label or flavour} {name}", [*wrapper, program], timeout_s, environment,
                   shows=flavour == "plain" and not wrapper)

    return lambda context: [job(program) for program in context.lines_of(flavour, "test-list")
                            if name_of(program).startswith(prefixes)]


def without(jobs, names):
    return lambda context: [job for job in jobs(context) if not job.name.endswith(names)]


def encrypted_tests(names):
    """The programs with these names or in these folders, on encrypted stores."""
    def jobs(context):
        every = tests("plain", names, 900, label="encrypted", effort=0.2, **LESS,
                      MESHSYNC_ENCRYPTED=1)
        return [job for job in without(every, ENCRYPTED_EXCLUDED)(context)
                if job.name.endswith(names) or os.path.dirname(name_of(job.argv[0])) + "/" in names]
    return jobs


def swarm(seeds, timeout_s):
    """Long mesh simulations in two processes, each of which runs the given number of seeds."""
    def jobs(context):
        seed = int(os.environ["MESHSYNC_SEED"])
        return [job for first in (seed, seed + seeds)
                for job in tests("plain", ("sim/test_sim",), timeout_s, label=f"swarm from {first}",
                                 MESHSYNC_PROFILE="long", MESHSYNC_SEEDS=seeds,
                                 MESHSYNC_SEED=first)(context)]
    return jobs


def kills(**numbers):
    """The kill test of the real binary, with the given sizes and another seed than the check's."""
    seed = int(os.environ["MESHSYNC_SEED"]) + 1
    return Job("kills of the real binary", [sys.executable, "tests/e2e/test_kill.py"], 1800,
               environment_of("plain", PYTHONDONTWRITEBYTECODE=1, **numbers, MESHSYNC_SEED=seed),
               shows=True)


def deep_tests(context):
    """Continues from seeds that the check has not reached."""
    seed = int(os.environ["MESHSYNC_SEED"]) + 1000000
    return tests("plain", DEEP, 900, label="more", effort=4, **CHECK, MESHSYNC_SEED=seed)(context)


def proofs(context):
    """The property tests, fault injection and simulations at their exhaustive sizes."""
    jobs = tests("plain", ("fault/", "history/", "laws/", "sim/"), 5 * 3600, label="proof",
                 **PROOFS)(context)
    return [kills(**PROOFS), *(job for job in jobs if not job.name.endswith(" sim/test_sim"))]


def as_root(context):
    """Tests that need mounts or private namespaces. Each skips itself if that is not permitted."""
    del context
    return [Job("e2e " + os.path.basename(path)[:-3], [sys.executable, path], 600,
                environment_of("plain", PYTHONDONTWRITEBYTECODE=1))
            for path in sorted(glob.glob("tests/e2e/root_*.py"))]


def end_to_end(context):
    del context
    return [Job("e2e " + os.path.basename(path)[:-3], [sys.executable, path], 600,
                environment_of("plain", PYTHONDONTWRITEBYTECODE=1, **CHECK),
                shows=path.endswith("test_kill.py"))
            for path in sorted(glob.glob("tests/e2e/test_*.py"))]


def operations(context):
    """The HTTP API, metrics, dashboard and guides with real clients, Prometheus and a browser."""
    del context
    return [Job("operate " + os.path.basename(path)[:-3], [sys.executable, path], 900,
                environment_of("plain", PYTHONDONTWRITEBYTECODE=1))
            for path in sorted(glob.glob("tests/operate/test_*.py"))]


def plain_node_with_drivers(flavour):
    """A copy of the plain meshnode that finds the drivers of another build beside itself."""
    folder = f"{BUILD}/{flavour}/plain-node"
    shutil.rmtree(folder, ignore_errors=True)
    os.makedirs(folder)
    for program in glob.glob(f"{BUILD}/meshnode") + glob.glob(f"{BUILD}/{flavour}/meshnode-*"):
        shutil.copy(program, folder)
    return f"{folder}/meshnode"


def connectors(flavour, names=("test_*",), cases=(), drivers_only=False, **env):
    """Tests of tests/connect, with the meshnode and the drivers of a build."""
    def jobs(context):
        del context
        program = (plain_node_with_drivers(flavour) if drivers_only else
                   os.path.join(BUILD, "" if flavour == "plain" else flavour, "meshnode"))
        wrapper = tsan_wrapper() if flavour == "tsan" else ()
        return [Job(f"{flavour} {path[len('tests/'):-3]}",
                    [*wrapper, sys.executable, path, *cases], 1800,
                    environment_of(flavour, PYTHONDONTWRITEBYTECODE=1, **env,
                                   MESHNODE=os.path.abspath(program)))
                for name in names for path in sorted(glob.glob(f"tests/connect/{name}.py"))]
    return jobs


def connectors_sample(context):
    """Each test runs either plain or under ASan, so that no server starts twice."""
    return [*connectors("asan", CONNECT_ASAN_DRIVERS, drivers_only=True)(context),
            *without(connectors("plain"), CONNECT_ASAN + CONNECT_ASAN_DRIVERS)(context),
            *connectors("asan", CONNECT_ASAN)(context),
            *connectors("tsan", ("test_kills",), CONNECT_TSAN)(context)]


def end_to_end_long(context):
    return [job for job in end_to_end(context) if job.name.endswith(E2E_LONG)]


def compat(script, *arguments):
    return Job(" ".join(("compat", script, *arguments)),
               [sys.executable, f"tests/compat/{script}.py", *arguments], 900,
               environment_of("plain", PYTHONDONTWRITEBYTECODE=1))


def packaging(context):
    """The packages, the image and the chart with the real tools, and rolling upgrades."""
    return [*(Job("packaging " + os.path.basename(path)[:-3], [sys.executable, path], 1800,
                  environment_of("plain", PYTHONDONTWRITEBYTECODE=1))
              for path in sorted(glob.glob("tests/packaging/test_*.py"))),
            *rolling_upgrades(context)]


def rolling_upgrades(context):
    del context
    return [compat("rolling_upgrade", release) for release in RELEASES]


def undo_with_releases(context):
    """Uses the binaries that compatibility() has built, so it belongs in a later stage."""
    del context
    return [compat("files_with_release", "0.2")] + [
        compat(script, release)
        for script in ("undo_with_release", "snapshots_with_release", "keys_with_release",
                       "local_with_release", "relay_with_release", "labels_with_release",
                       "rules_with_release", "ml_with_release", "flush_with_release")
        for release in RELEASES]


def tables_with_releases(context):
    """Like undo_with_releases(), it belongs in a stage after compatibility()."""
    return [Job("compat tables_with_release", context.make_argv("plain", "python-tables-released"),
                900, environment_of("plain", PYTHONDONTWRITEBYTECODE=1))]


def compatibility(context):
    """Programs and nodes of each release against the current code."""
    return [*(compat("mixed_mesh", release) for release in RELEASES),
            *(compat("old_programs", release, part)
              for part in ("cli", "examples") for release in RELEASES),
            Job("compat old_programs 0.2 python", context.make_argv("plain", "python-released"),
                600, environment_of("plain", PYTHONDONTWRITEBYTECODE=1))]


# Existing tests that also run on encrypted nodes: a sample in a campaign, and all in a soak.
E2E_ENCRYPTED_SAMPLE = ("test_files", "test_http", "test_signers", "test_tables")
E2E_ENCRYPTED = (*E2E_ENCRYPTED_SAMPLE, "test_folder_use", "test_ttl", "test_undo")


def e2e_encrypted(names):
    return lambda _: [Job("encrypted " + name, [sys.executable, f"tests/e2e/{name}.py"], 600,
                          environment_of("plain", PYTHONDONTWRITEBYTECODE=1, MESHSYNC_ENCRYPTED=1))
                      for name in names]


def python(goal, timeout_s, **env):
    """The tests of the Python package, run by a goal of mk/python.mk."""
    def jobs(context):
        return [Job(goal, context.make_argv("plain", goal), timeout_s,
                    environment_of("plain", **env), shows=True)]
    return jobs


def bench_small(context):
    """Runs the benchmarks with their smallest parameters, to check that they work."""
    with_store = [sys.executable, "-B", "tests/small_rules_bench.py"]
    return [Job("bench " + os.path.basename(path),
                [*with_store, path] if path.endswith("/bench_rules") else [path], 300,
                environment_of("plain", MESHSYNC_BENCH_SMALL=1, PYTHONPATH=f"{BUILD}/python"))
            for path in context.lines_of("plain", "bench-list")]


def fuzz_replay(context):
    """Runs every saved corpus input through its fuzz target under ASan."""
    jobs = []
    for program in context.lines_of("asan", "replay-list"):
        name = os.path.basename(program)
        corpus = sorted(glob.glob(f"tests/fuzz/corpus/{name[len('fuzz_'):]}"))
        jobs.append(Job(f"replay {name}", [program, *corpus], 300, environment_of("asan")))
    return jobs


# Rules and contracts.

def rules(context):
    lib = os.path.join(BUILD, "libmeshsync.so")
    return [
        Job("tidy", [sys.executable, "tests/tidy/tidy.py"]),
        Job("tidy canaries", [sys.executable, "tests/tidy/tidy.py", "--canaries"]),
        Job("abi: symbols and status numbers",
            [sys.executable, "tests/abi/abi.py", "--lib", lib]),
        compat("interface"),
        Job("docs", [sys.executable, "tests/docs/docs.py"]),
        Job("generated API description", [sys.executable, "bindings/generate.py", "--check"]),
        Job("independent reader of the change format",
            [sys.executable, "tests/docs/second_reader.py"]),
        Job("independent content ids", [sys.executable, "tests/docs/content_ids.py"]),
    ]


def consumers(context):
    """Compiles the public headers and the installed library as an application would."""
    return [Job("headers alone, C11 and C++17", [sys.executable, "tests/abi/headers.py"]),
            Job("consumer outside the tree", [sys.executable, "tests/abi/consumer.py",
                                              *context.make_argv("plain")])]


def format_check(context):
    del context
    files = sorted(path for root in ("include", "lib", "examples", "tests", "bench", "bindings")
                   for path in glob.glob(f"{root}/**/*.*", recursive=True)
                   if path.endswith((".c", ".h", ".cpp", ".hpp")))
    return [Job("format", ["clang-format", "--dry-run", "-Werror", *files])] if files else []


def clang_tidy(name, files, *options, standard="c11"):
    """Splits the files into small jobs, to balance the load between processors."""
    flags = [f"-std={standard}", "-D_GNU_SOURCE", "-Iinclude", "-Ilib", "-Iexamples",
             "-Iexamples/meshnode", "-isystem", "/usr/include/postgresql"]
    return [Job(f"{name} {at // 8 + 1}", ["clang-tidy", "--quiet", *options, *files[at:at + 8],
                                          "--", *flags], 900)
            for at in range(0, len(files), 8)]


def lint(analysed_share):
    """Lints all files. The clang analyser and cppcheck take twenty times as long as the other
    checks together, so they get only one file in analysed_share. Files are sampled by a hash of
    their path, so that adding a file does not change the rest of the sample."""
    def jobs(context):
        files = sorted(path for root in ("lib", "examples")
                       for path in glob.glob(f"{root}/**/*.c", recursive=True))
        some = [path for path in files if zlib.crc32(path.encode()) % analysed_share == 0]
        # cppcheck's uninitialized-value checks ignore status codes; valgrind and clang cover those.
        cppcheck = Job("cppcheck", ["cppcheck", "--quiet", "--error-exitcode=1", "--inline-suppr",
                                    "--enable=warning,performance", "--std=c11",
                                    "--suppress=uninitvar", "--suppress=ctuuninitvar",
                                    "--suppress=legacyUninitvar",
                                    "--suppress=uninitStructMember",
                                    "--suppress=uninitMemberVar",
                                    "--suppress=uninitDerivedMemberVar",
                                    "--suppress=duplicateAssignExpression",
                                    "-D__GNUC__=12", "-D__linux__=1", "-D__SIZEOF_POINTER__=8",
                                    "-Iinclude", "-Ilib", "-Iexamples", "-Iexamples/meshnode",
                                    *some], 900)
        return [*format_check(context), cppcheck,
                *clang_tidy("clang-tidy", files, "--checks=-clang-analyzer-*"),
                *clang_tidy("clang-tidy C++", sorted(glob.glob("examples/*.cpp")),
                            "--checks=-clang-analyzer-*", standard="c++17"),
                *clang_tidy("analyser", some)]
    return jobs


# Sanitizers, Valgrind, fuzzers and coverage.

VALGRIND = ("valgrind", "--quiet", "--fair-sched=yes", "--error-exitcode=99", "--leak-check=full",
            "--errors-for-leak-kinds=definite,indirect", "--show-leak-kinds=definite,indirect",
            "--num-callers=25")


def tsan_wrapper():
    """A command prefix that disables ASLR, if the kernel's ASLR is incompatible with TSan."""
    probe = glob.glob(f"{BUILD}/tsan/tests/unit/base/test_*") + [f"{BUILD}/tsan/meshnode"]
    programs = [path for path in probe if os.access(path, os.X_OK) and os.path.isfile(path)]
    if programs:
        done = subprocess.run([programs[0]], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              check=False)
        if b"unexpected memory mapping" in done.stdout:
            return ("setarch", "-R")
    return ()


def tsan_tests(context, prefixes=("",)):
    """The tests under TSan, except TSAN_EXCLUDED and SINGLE_THREADED."""
    single = tuple("tsan " + prefix for prefix in SINGLE_THREADED)
    jobs = tests("tsan", prefixes, 1200, tsan_wrapper(), effort=0.2, **LESS)(context)
    jobs += [Job(f"tsan e2e/{name}", [*tsan_wrapper(), sys.executable, f"tests/e2e/{name}.py"], 900,
                 environment_of("tsan", PYTHONDONTWRITEBYTECODE=1,
                                MESHNODE=os.path.abspath(f"{BUILD}/tsan/meshnode")))
             for name in TSAN_E2E]
    return [job for job in jobs
            if not job.name.endswith(TSAN_EXCLUDED) and not job.name.startswith(single)]


def build_asan_sample(context):
    programs = [path for path in context.lines_of("asan", "test-list")
                if not path.endswith(ASAN_LONG)]
    return build("asan", "fuzz-replays", "meshnode", "drivers", *programs).jobs(context)


def asan_sample(context):
    return without(tests("asan", timeout_s=900, effort=0.15, **LESS), ASAN_LONG)(context)


def build_tsan_sample(context):
    programs = [path for path in context.lines_of("tsan", "test-list")
                if name_of(path).startswith(TSAN_SAMPLE) and not path.endswith(TSAN_LONG)]
    return build("tsan", *TSAN_ENGINE, *programs).jobs(context)


def tsan_sample(context):
    return [job for job in tsan_tests(context, TSAN_SAMPLE) if not job.name.endswith(TSAN_LONG)]


def fuzz(context):
    """Runs each fuzz target for FUZZ_SECONDS. Set FUZZ_SEED to reproduce a run."""
    jobs = []
    seconds = int(os.environ.get("FUZZ_SECONDS", "60"))
    # libFuzzer treats seed 0 as "use the current time".
    seed = int(os.environ.get("FUZZ_SEED", 1 + int(os.environ["MESHSYNC_SEED"]) % 2 ** 31))
    for program in context.lines_of("fuzz", "fuzz-list"):
        name = os.path.basename(program)[len("fuzz_"):]
        found, crashes = f"{BUILD}/fuzz/corpus/{name}", f"{BUILD}/fuzz/artifacts/{name}-"
        os.makedirs(found, exist_ok=True)
        os.makedirs(os.path.dirname(crashes), exist_ok=True)
        kept = [path for path in (f"tests/fuzz/corpus/{name}",) if os.path.isdir(path)]
        argv = [program, found, *kept, f"-max_total_time={seconds}", f"-seed={seed}",
                "-timeout=25",
                "-rss_limit_mb=3000", f"-artifact_prefix={crashes}", "-print_final_stats=1",
                "-verbosity=0"]
        jobs.append(Job(f"fuzz {name}", argv, seconds * 3 + 120, environment_of("fuzz")))
    return jobs


def coverage_report(context):
    del context
    filters = [part for folder in CORE for part in ("--filter", f"lib/{folder}/")]
    pages = f"{BUILD}/coverage/index.html"
    return [Job("coverage of the core",
                ["gcovr", "--root", ".", "--object-directory", f"{BUILD}/coverage/obj", *filters,
                 "--exclude-unreachable-branches", "--exclude-throw-branches",
                 "--print-summary", "--html-details", pages,
                 "--fail-under-line", str(COVERAGE_LINES_MIN),
                 "--fail-under-branch", str(COVERAGE_BRANCHES_MIN)], 900, shows=True)]


BUILD_PLAIN = build("plain", "all", "tests", "python")
BUILD_BENCHES = build("plain", "all", "tests", "python", "benches")
BUILD_ASAN = build("asan", "tests", "fuzz-replays")
ASAN_TESTS = Stage("tests, ASan and UBSan", tests("asan", timeout_s=900, effort=0.3, **LESS))
REPLAY = Stage("fuzz corpus replay", fuzz_replay)
BUILD_TSAN = build("tsan", "tests", "meshnode")
TSAN_TESTS = Stage("tests, TSan", tsan_tests)


def valgrind_tests(context):
    """The unit, conformance, property and simulation tests under Valgrind."""
    prefixes = ("unit/", "conform/", "laws/", "sim/")
    return [job for job in tests("plain", prefixes, 900, VALGRIND, "valgrind", effort=0.05,
                                 **LESS)(context)
            if not job.name.endswith(VALGRIND_EXCLUDED)]


def valgrind_sample(context):
    return tests("plain", VALGRIND_SAMPLE, 900, VALGRIND, "valgrind", effort=0.05, **LESS)(context)


def together(*kinds):
    """Combines several kinds of jobs in one stage, so that a long job leaves no processor idle."""
    return lambda context: sorted((job for jobs in kinds for job in jobs(context)),
                                  key=lambda job: not job.name.endswith(STARTED_FIRST))


VALGRIND_TESTS = Stage("tests, valgrind", valgrind_tests)
BUILD_FUZZ = build("fuzz", "fuzzers", "CC=clang")
COVERAGE = (build("coverage", "tests"),
            Stage("tests, coverage", tests("coverage", timeout_s=900, **LESS_COVERAGE)),
            Stage("coverage", coverage_report))
PACKAGING = (build("plain", "deb", "image"), Stage("packaging", packaging))

PLANS = {
    # Jobs begin in the order given, so the long ones come first.
    "check": Plan(30, BUILD_PLAIN,
                  Stage("tests and rules",
                        together(python("python-check", 900), without(end_to_end, E2E_LONG),
                                 without(tests("plain", effort=1, **CHECK), SIM_LONG),
                                 rules))),
    "campaign": Plan(75, BUILD_BENCHES,
                     Stage("python, earlier releases, instrumented builds",
                           together(python("python-campaign", 2100), build_asan_sample,
                                    compatibility, build_tsan_sample, operations)),
                     Stage("sanitizers, long tests, lint",
                           together(connectors_sample, as_root,
                                    tests("plain", SIM_LONG, 900, effort=1, **CHECK),
                                    end_to_end_long, consumers, e2e_encrypted(E2E_ENCRYPTED_SAMPLE),
                                    deep_tests, swarm(4, 900), undo_with_releases,
                                    tables_with_releases, rolling_upgrades, tsan_sample,
                                    asan_sample, fuzz_replay, lint(ANALYSED_SHARE),
                                    encrypted_tests(ENCRYPTED_SAMPLE),
                                    valgrind_sample, bench_small))),
    "packaging": Plan(60, *PACKAGING),
    "connectors": Plan(60, build("plain", "all", "python"), build("asan", "meshnode", "drivers"),
                       build("tsan", *TSAN_ENGINE), Stage("connectors", connectors_sample)),
    "tests": Plan(30, BUILD_PLAIN, Stage("tests", tests("plain"))),
    "asan": Plan(60, BUILD_ASAN, ASAN_TESTS, REPLAY),
    "ubsan": Plan(60, build("ubsan", "tests"),
                  Stage("tests, UBSan", tests("ubsan", timeout_s=900, effort=1, **LESS))),
    "tsan": Plan(60, BUILD_TSAN, TSAN_TESTS),
    "valgrind": Plan(60, BUILD_PLAIN, VALGRIND_TESTS),
    "fuzz": Plan(600, BUILD_FUZZ, Stage("fuzzers", fuzz)),
    "coverage": Plan(60, *COVERAGE),
    "lint": Plan(60, Stage("tidy", lambda context: rules(context)[:2]), Stage("lint", lint(1))),
}
