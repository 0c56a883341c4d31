# SPDX-License-Identifier: Apache-2.0
"""Defines the plans that tests/run.py runs. A plan is a set of jobs, each of which names the make
targets and the other jobs that it needs."""

import dataclasses
import fnmatch
import functools
import glob
import os
import shutil
import subprocess
import sys
from pathlib import Path

from compat.releases import BRIDGE
from compat.releases import COMMITS as RELEASES
from extended import EXTENDED
from runner.command import Plan
from runner.jobs import BUILD, Job, folder_of, targets
from tidy.rules import CORE
from tidy.source import LAYERS

# Minimum line and branch coverage of the core, in percent. Never lower these.
COVERAGE_LINES_MIN = 96.0
COVERAGE_BRANCHES_MIN = 85.2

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
    "sim/test_cell_schedules": 20,
    "sim/test_sim": 3, "sim/test_ttl": 12, "sim/test_undo_model": 60, "sim/test_upgrade": 2,
    "unit/sync/test_compact_random": 7, "unit/sync/test_compare_since": 12,
    "unit/table/test_table_model": 2, "laws/test_image": 60, "sim/test_folded_counters": 6,
    "sim/test_snapshot_schedules": 100, "unit/transfer/test_swarm": 60,
    "conform/test_store_encrypted": 3, "sim/test_relays": 6,
}
# Programs that choose their faults by the seed, and have no entry in TRIES.
STRIDED = ("unit/storage/test_log_model",
           "sim/test_contents", "unit/folder/test_folder_model", "fault/test_key_changes",
           "fault/test_alloc_api", "fault/test_kill_syscalls", "fault/test_mesh_fails",
           "fault/test_power_loss", "fault/test_syscalls", "fault/test_content_crash")
# Revocation and compaction can lose data, so a campaign gives these programs many more tries.
DEEP = ("laws/test_compact_revoke", "laws/test_compaction", "laws/test_revocation",
        "sim/test_snapshot_schedules")

# Sizes of the tests. A test that has no variable here uses its own default.
CHECK = {"MESHSYNC_SCHEDULES": 10000, "MESHSYNC_SEEDS": 300, "MESHSYNC_STEPS": 3,
         "MESHSYNC_DAMAGES": 400, "MESHSYNC_HISTORIES": 2000, "MESHSYNC_ROUTES": 600,
         "MESHSYNC_POWER_STATES": 150, "MESHSYNC_KILLS": 30, "MESHSYNC_KILL_STRIDE": 30,
         "MESHSYNC_MESH_FAILS_STRIDE": 20, "MESHSYNC_STRIDE": 11, "MESHSYNC_SPARSE": 2}
LESS = {"MESHSYNC_HISTORIES": 100, "MESHSYNC_ROUTES": 24, "MESHSYNC_HISTORY_SEEDS": 5,
        "MESHSYNC_MALICE_SEEDS": 3, "MESHSYNC_FORKS_SEEDS": 2, "MESHSYNC_STORE_FAILS": 100,
        "MESHSYNC_MEETINGS": 3, "MESHSYNC_READ_FAILS": 1, "MESHSYNC_REPAIRS": 20,
        "MESHSYNC_SINCE": 4, "MESHSYNC_BEHIND": 1000, "MESHSYNC_MESH_FAILS_STRIDE": 25,
        "MESHSYNC_STRIDE": 25, "MESHSYNC_DAMAGES": 60, "MESHSYNC_POWER_STATES": 60,
        "MESHSYNC_KILL_STRIDE": 60, "MESHSYNC_STEPS": 2, "MESHSYNC_DECISIONS": 100,
        "MESHSYNC_EXPIRIES": 3, "MESHSYNC_SCHEDULES": 1500, "MESHSYNC_SEEDS": 60,
        "MESHSYNC_SPARSE": 2}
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

# The extended plan runs a fixed sample under the slowest tools; a long soak runs everything.
TSAN_SAMPLE = ("fault/test_pipeline",
               "conform/test_store_threads", "unit/files/", "unit/folder/test_folder_lifecycle",
               "unit/api/", "unit/node/", "unit/relay/", "unit/content_store/")
TSAN_E2E = ("test_relayed_files",)
# These spend their time on bulk data, in the same threads as the others.
TSAN_LONG = ("unit/api/test_encrypted_memory", "unit/api/test_encrypted_reads",
             "unit/api/test_bundle", "unit/api/test_erase", "unit/api/test_store_full",
             "unit/api/test_guard", "unit/api/test_undo", "unit/files/test_cold",
             "unit/api/test_history_cost", "unit/api/test_bundle_snapshots",
             "unit/files/test_peers", "unit/content_store/test_content_store",
             "unit/content_store/test_split")
VALGRIND_SAMPLE = ("unit/base/", "unit/clock/", "unit/access/", "unit/leaf/",
                   "unit/wire/test_vectors", "unit/secure/test_crypto")  # Valgrind has no AVX-512.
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
# Existing tests that also run on encrypted nodes: a sample in a campaign, and all in a soak.
E2E_ENCRYPTED_SAMPLE = ("test_files", "test_http", "test_signers", "test_sql", "test_tables")
E2E_ENCRYPTED = (*E2E_ENCRYPTED_SAMPLE, "test_folder_use", "test_ttl", "test_undo",
                 "test_metered_files")
# The tests of formats and cryptography, which also run on an emulated Arm processor.
ARM_PROGRAMS = ("unit/base/", "unit/clock/", "unit/content/", "unit/leaf/", "unit/secure/",
                "unit/wire/", "unit/store/test_journal", "unit/table/test_cells",
                "unit/api/test_vectors", "laws/test_image_vectors")
ARM_NODE = f"{BUILD}/aarch64/qemu/meshnode"
# The files that are linted as one unit per folder, and those whose names conflict with the others'.
LINT_UNITED = ("lib/", "programs/meshnode/")
LINT_SEPARATE = ("lib/network/net/link_pacing.c", "programs/meshnode/http/disabled.c")
INCLUDES = ("-Iinclude", *(f"-Ilib/{layer}" for layer in LAYERS), "-Ilib", "-Iprograms",
            "-Iprograms/meshnode")
# The tests of tests/connect.
CONNECT_ASAN = ("test_kills", "test_exec", "test_webhook")
# These run thousands of commands, which start slowly under ASan, so only their drivers have it.
CONNECT_ASAN_DRIVERS = ("test_kafka", "test_formats", "test_nats", "test_mqtt",
                        "test_broker_limits")
KAFKA_SAMPLE = ("lost_position", "committed_transactions", "dead_letters", "cloudevents",
                "a_bridge_reproduces", "tls_and_sasl", "refused_batch", "compacted_deletes")
# The cases of test_kills that run under TSan, which cannot follow client libraries.
CONNECT_TSAN = ("exec", "schedule")
# The make targets that a script needs besides meshnode and its drivers.
SCRIPT_TARGETS = {"connect/test_many_spaces": ("python",),
                  "e2e/test_api_misuse": ("lib", "ml"), "e2e/test_examples": ("examples",),
                  "e2e/test_core": ("examples", f"{BUILD}/tests/core/mesh_node"),
                  "e2e/test_consistency": (f"{BUILD}/tests/history/test_history",),
                  "e2e/root_gvisor": ("python",), "e2e/test_share_evidence": ("python",),
                  "e2e/test_absent_members": ("python",), "e2e/test_share_edits": ("lib",),
                  "operate/test_diagnosis": ("python",), "operate/test_packages": ("lib", "ml"),
                  "operate/test_operating": ("lib", "ml"), "portability/test_systems": ("python",)}
# The Python tests that need more packages than NumPy, and those that also run with the newest ones.
PYTHON_WHEEL_ONLY = ("batches captured_tables feast* files_torch fsspec* load_slices load_sources "
                     "federated_models hidden_values load_exact oracle_* round_trips cluster_* "
                     "spark")
PYTHON_NEW = "fsspec* load_frames load_sources"
PYTHON_NEW_AGAIN = "columns integrations lineage load_* round_trip* rows sites"

# Long scenarios of whole meshes. They reach the same code as the other simulations.
SIM_LONG = ("sim/test_membership", "sim/test_neighbours", "sim/test_priority", "sim/test_scenarios",
            "sim/test_parallel_fetch", "sim/test_resume", "sim/test_message_storm")
# These run in the campaign instead of the check, which has a quicker test of each feature.
SLOW = (*SIM_LONG, "conform/test_store_random", "e2e/test_consistency", "e2e/test_deltas",
        "e2e/test_fifty_nodes", "e2e/test_folder_kept", "e2e/test_folder_order",
        "e2e/test_folder_retention", "e2e/test_folder_restore",
        "e2e/test_absent_members", "e2e/test_sync_results",
        "e2e/test_folder_layout", "e2e/test_projects", "e2e/test_pull", "e2e/test_pull_faults",
        "e2e/test_project_commands",
        "e2e/test_read_keys", "e2e/test_http_versions", "e2e/test_http_limits", "e2e/test_gateway",
        "e2e/test_folder_private", "e2e/test_folder_stale", "e2e/test_kept_copies",
        "e2e/test_old_versions", "e2e/test_options", "e2e/test_relay_lifecycle",
        "python/test_find_random", "python/test_text_merges", "python/test_text_conflicts",
        "python/test_text_schedules",
        "python/test_versions_model", "python/test_push_cases",
        "e2e/test_late_rights", "e2e/test_released_stores", "e2e/test_session_refusals",
        "e2e/test_pinned_tags", "e2e/test_streams", "e2e/test_times", "fault/test_shrink",
        "history/test_history", "unit/api/test_store_full", "unit/files/test_peers",
        "unit/content_store/test_content_store", "e2e/test_port_mapping", "e2e/test_start",
        "python/test_federated", "python/test_ctrl_c", "python/test_fleet_guide",
        "python/test_idle", "python/test_slow_links", "python/test_bulk_transfer",
        "e2e/test_relayed_spaces", "e2e/test_untrusted_relay",
        "e2e/test_blob_secrets", "e2e/test_bundle_snapshots", "e2e/test_import_formats",
        "unit/folder/test_folder_lifecycle", "python/test_files", "python/test_processes",
        "python/test_transact", "e2e/test_metered_files",
        "e2e/test_relayed_files", "e2e/test_outlook", "e2e/test_repair_state", "e2e/test_rotation",
        "python/test_push_pull", "e2e/test_stored_spaces",
        "e2e/test_storage_devices", "unit/storage/test_log", "unit/storage/test_key_rules",
        "unit/storage/test_log_model",
        "unit/files/test_cold_reads",
        "unit/files/test_cold_recovery", "unit/folder/test_folders", "python/test_files_faults",
        "e2e/test_http_retries", "e2e/test_networks", "e2e/test_share", "e2e/test_share_hosts",
        "e2e/test_share_evidence", "e2e/test_share_kept", "e2e/test_share_lasting",
        "e2e/test_push_to", "e2e/test_git_history",
        "e2e/test_git_hooks", "e2e/test_git_twin", "e2e/test_cache",
        "e2e/test_moving_in", "e2e/test_read_versions", "e2e/test_one_team",
        "e2e/test_share_results", "e2e/test_version_commands", "e2e/test_versions_guide",
        "e2e/test_health", "e2e/test_small_devices", "e2e/test_sql_random", "e2e/test_sql_readers",
        "e2e/test_packs", "e2e/test_storage_races", "e2e/test_old_history",
        "e2e/test_stored_patches",
        "e2e/test_project_storage", "e2e/test_write_keys",
        "e2e/test_summary", "e2e/test_spares", "python/test_storage_files",
        "e2e/test_relay_links", "python/test_many_members",
        "e2e/test_compressed_envelopes", "e2e/test_resumed_envelopes",
        "e2e/test_relay_setbacks", "e2e/test_terminal", "fault/test_alloc_api",
        "fault/test_alloc_replica", "fault/test_background_flush", "fault/test_catch_up_crash",
        "fault/test_damage", "fault/test_key_changes", "fault/test_kill_syscalls",
        "fault/test_mesh_fails", "fault/test_power_loss", "fault/test_store_fails",
        "fault/test_syscalls", "laws/test_compact_revoke", "laws/test_image", "laws/test_repair",
        "laws/test_undo", "python/test_erased_copies",
        "python/test_federated_names", "python/test_file_links",
        "python/test_branch_history",
        "python/test_lineage_kept", "python/test_key_histories", "e2e/test_resync",
        "e2e/test_compacted_clocks",
        "python/test_journal", "python/test_local_program", "python/test_many_writers",
        "python/test_misuse", "python/test_signatures", "python/test_stolen_disk",
        "python/test_tag_promise", "sim/test_checkpoints", "sim/test_contents",
        "sim/test_folded_counters", "sim/test_revocation_races", "sim/test_snapshot_schedules",
        "sim/test_cell_schedules",
        "sim/test_undo_model", "unit/api/test_encrypted_memory", "unit/api/test_encrypted_reads",
        "unit/content_store/test_split", "unit/folder/test_folder_guard",
        "unit/folder/test_folder_model", "unit/replica/test_pinned_tags",
        "unit/replica/test_step_size", "unit/transfer/test_swarm",
        "e2e/test_archived_paths", "e2e/test_audit_export", "e2e/test_estimators",
        "e2e/test_folder_deletions", "e2e/test_folder_results", "e2e/test_import",
        "e2e/test_lost_rights", "e2e/test_only_copy", "e2e/test_publishing",
        "e2e/test_repeated_opens", "e2e/test_restored_access", "e2e/test_share_edits",
        "e2e/test_sql_results", "e2e/test_store_health", "laws/test_past_reads",
        "python/test_branch_cells", "python/test_bulk_rows", "python/test_by_column",
        "python/test_catch_up", "python/test_cells_revoked", "python/test_clashes",
        "python/test_column_changes", "python/test_dependent_state", "python/test_dicts",
        "python/test_frozen", "python/test_grant_revoke", "python/test_load_written",
        "python/test_long_history", "python/test_outlook", "python/test_partial_writes",
        "python/test_profile", "python/test_reload", "python/test_shared_folders",
        "python/test_sites", "python/test_tag_neighbours", "python/test_text",
        "python/test_undo_cells", "python/test_wait_for_files", "unit/access/test_append",
        "unit/api/test_history_cost", "unit/files/test_cold", "unit/files/test_tag_cost",
        "unit/ml/test_federated", "unit/replica/test_access_update", "unit/replica/test_bulk_cost",
        "unit/replica/test_install_faults", "unit/replica/test_install_schedules",
        "unit/replica/test_supersede", "unit/sync/test_compare_sketch")
# These repeat on bulk data the code paths that shorter tests run under ASan.
ASAN_LONG = (*SIM_LONG, "sim/test_checkpoints", "sim/test_revocation_races",
             "fault/test_catch_up_crash", "fault/test_power_loss", "unit/api/test_undo",
             "unit/replica/test_step_size", "unit/replica/test_supersede",
             "unit/replica/test_pinned_tags", "unit/sync/test_snapshots",
             "conform/test_store_random", "fault/test_shrink", "history/test_history",
             "sim/test_contents", "sim/test_folded_counters", "sim/test_revocation",
             "sim/test_signers", "sim/test_snapshot_schedules", "sim/test_ttl", "sim/test_upgrade",
             "unit/api/test_encrypted_memory", "unit/api/test_history_cost",
             "unit/api/test_store_full", "unit/files/test_cold", "unit/folder/test_folder_model",
             "unit/replica/test_bulk_cost", "unit/transfer/test_swarm")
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
    known = [*programs(), *(path[:-3] for path in glob.glob("*/*.py", root_dir="tests")),
             *("python/" + name for name in python_files("*"))]
    names = (*TRIES, *STRIDED, *DEEP, *TSAN_SAMPLE, *TSAN_LONG, *VALGRIND_SAMPLE, *SLOW,
             *SCRIPT_TARGETS, *ASAN_LONG, *SINGLE_THREADED, *TSAN_EXCLUDED, *VALGRIND_EXCLUDED,
             *ENCRYPTED, *ENCRYPTED_SAMPLE, *ENCRYPTED_EXCLUDED, *ARM_PROGRAMS,
             *("e2e/" + name for name in E2E_ENCRYPTED + TSAN_E2E),
             *("connect/" + name for name in CONNECT_ASAN + CONNECT_ASAN_DRIVERS))
    return sorted({name for name in names if name not in known and not (
        name.endswith("/") and any(program.startswith(name) for program in known))})


def environment_of(flavour, **more):
    """The environment of a test: paths, test sizes and sanitizer options."""
    env = {
        "MESHSYNC_FLAVOUR": flavour,
        "https_proxy": "",  # No test sends its made-up addresses to the machine's proxy.
        "MESHSYNC_BUILD": os.path.abspath(BUILD),
        "MESHNODE": os.path.abspath(os.path.join(folder_of(flavour), "meshnode")),
        # Without a cache, each interpreter would compile meshsync and the packages of its venv.
        "PYTHONDONTWRITEBYTECODE": "",
        "PYTHONPYCACHEPREFIX": os.path.abspath(f"{BUILD}/bytecode"),
        # The idle threads of PyTorch and NumPy would spin, while other jobs wait for a processor.
        "OMP_WAIT_POLICY": "PASSIVE",
        "OPENBLAS_NUM_THREADS": "1",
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


def seed():
    return int(os.environ["MESHSYNC_SEED"])


def stems(pattern):
    """The names of the matching files, without their folder and extension."""
    return sorted(os.path.splitext(os.path.basename(path))[0] for path in glob.glob(pattern))


def without(names, excluded):
    return [name for name in names if name not in excluded]


def plain(*names):
    return targets("plain", *names)


def script(name, path, *arguments, timeout_s=900, env=None, python=sys.executable, **more):
    return Job(name, [python, path, *arguments], timeout_s, environment_of("plain", **env or {}),
               **more)


@functools.cache
def works(*argv):
    return shutil.which(argv[0]) and subprocess.run(argv, capture_output=True).returncode == 0


def tested_python():
    """The Python that has the test packages, also if the runner was started by hand."""
    has_packages = works(sys.executable, "-c", "import numpy, pytest")
    return sys.executable if has_packages else os.path.abspath(f"{BUILD}/venv-test/bin/python")


def wrapper_of(flavour):
    """TSan cannot start with the address space randomization of some kernels."""
    return ("setarch", "-R") if flavour == "tsan" and works("setarch", "-R", "true") else ()


# Test programs.

def programs(*chosen):
    """The names of the test programs: all, or those that are chosen by name or by folder."""
    names = sorted(os.path.splitext(path)[0] for suffix in ("c", "cpp")
                   for path in glob.glob(f"**/test_*.{suffix}", root_dir="tests", recursive=True))
    folders = tuple(name for name in chosen if name.endswith("/"))
    return [name for name in names if not chosen or name in chosen or name.startswith(folders)]


def tests(flavour, names, timeout_s=900, wrapper=(), label=None, effort=None, **env):
    """Randomized programs get effort times their TRIES, or no limit if effort is None."""
    def job(name):
        program = f"{folder_of(flavour)}/tests/{name}"
        environment = environment_of(flavour, **env)
        if effort is not None and name in TRIES:
            environment["MESHSYNC_TRIES"] = str(max(1, round(TRIES[name] * effort)))
        return Job(f"{label or flavour} {name}", [*wrapper_of(flavour), *wrapper, program],
                   timeout_s, environment, targets(flavour, program))

    return [job(name) for name in names]


def encrypted_tests(chosen):
    return tests("plain", without(programs(*chosen), ENCRYPTED_EXCLUDED), label="encrypted",
                 effort=0.2, **LESS, MESHSYNC_ENCRYPTED=1)


def swarm(seeds, timeout_s):
    """Long mesh simulations in two processes, each of which runs the given number of seeds."""
    return [job for part in range(2)
            for job in tests("plain", ["sim/test_sim"], timeout_s, label=f"swarm {part + 1}",
                             MESHSYNC_PROFILE="long", MESHSYNC_SEEDS=seeds,
                             MESHSYNC_SEED=seed() + part * seeds)]


def proofs():
    """The property tests, fault injection and simulations at their exhaustive sizes."""
    names = without(programs("fault/", "history/", "laws/", "sim/"), ["sim/test_sim"])
    return [*kills(**PROOFS), *tests("plain", names, 5 * 3600, label="proof", **PROOFS)]


def bench_small(make):
    """Runs the benchmarks with their smallest parameters, to check that they work."""
    def job(name):
        program = f"{BUILD}/bench/{name}"
        helper = [sys.executable, "tests/small_rules_bench.py"] if name == "bench_rules" else []
        return Job(f"bench {name}", [*helper, program], 300,
                   environment_of("plain", MESHSYNC_BENCH_SMALL=1, PYTHONPATH=f"{BUILD}/python"),
                   plain(program, *(["python"] if helper else []),
                         *(["meshnode"] if name == "bench_fleet" else [])))

    def data_job(name, goal, options="--small", **more):
        return script(f"bench {name}.py", f"bench/{name}.py", "--build", BUILD, *options.split(),
                      targets=plain(goal), **more)

    counted = f"{BUILD}/bench/bench_profile"
    sites = data_job("sites", "meshnode", "--scale 0.01 --rounds 1 --links loopback ocean")
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        sites = Job(sites.name, ["sh", "-c", "echo this needs root and /dev/net/tun; exit 77"])
    return [*map(job, stems("bench/bench_*.c")), sites, data_job("sql", "meshnode"),
            data_job("epoch", "python", needs=[venv(make, "torch")]),
            data_job("start", "python-programs"),
            Job("linear deletes", [sys.executable, "tests/linear_deletes.py", counted], 300,
                environment_of("plain"), plain(counted))]


# Scripts that run real nodes.

def scripts(folder, names, flavour="plain", label=None, arguments=(), timeout_s=900, **env):
    return [Job(f"{label or flavour} {folder}/{name}",
                [*wrapper_of(flavour), sys.executable, f"tests/{folder}/{name}.py", *arguments],
                timeout_s, environment_of(flavour, **env),
                (*targets(flavour, "meshnode", "drivers"),
                 *plain(*SCRIPT_TARGETS.get(f"{folder}/{name}", ()))))
            for name in names]


def kills(**numbers):
    """The kill test of the real binary, with the given sizes and another seed than the check's."""
    return scripts("e2e", ["test_kill"], label="more", timeout_s=1800, **numbers,
                   MESHSYNC_SEED=seed() + 1)


def lifecycle(seeds, *options, name="lifecycle"):
    """Random sequences of features and events on real nodes, from the plan's seed on."""
    return script(name, "tests/lifecycle/test_lifecycle.py", f"--seeds={seeds}", *options,
                  timeout_s=3600, targets=plain("meshnode", "drivers", "python"))


def storage_lifecycle(name, features, events):
    """One sequence through a storage. The fixed seed reaches the hard cases of each event."""
    return lifecycle(1, "--storage", "--in-order", *["--all-pairs"] if seed() == SEED else [],
                     *(f"--feature={feature}" for feature in features.split(",")),
                     *(f"--event={event}" for event in events.split(",")), name=f"lifecycle {name}")


def stored_month(storage, jobs):
    return scripts("e2e", ["test_versions_guide"], label=storage, arguments=[storage, str(jobs)])


def cold_hub(server):
    return script(f"cold/test_hub {server}", "tests/cold/test_hub.py", python=tested_python(),
                  env={"MESHSYNC_S3_SERVER": server},
                  targets=plain("meshnode", "drivers", "python"))


def gateway(make):
    """Real S3 and Hub clients. Only the environment "torch" has torch."""
    return [script(f"gateway/{name}", f"tests/gateway/{name}.py", needs=[venv(make, where)],
                   python=os.path.abspath(f"{BUILD}/venv-{where}/bin/python"),
                   targets=plain("meshnode"))
            for name, where in (("test_guide", "torch"), ("test_clients", "clients"))]


def cold_guide(make):
    return script("cold/test_guide", "tests/cold/test_guide.py", needs=[venv(make, "new")],
                  python=os.path.abspath(f"{BUILD}/venv-new/bin/python"),
                  targets=plain("meshnode", "drivers", "python"))


def e2e_encrypted(names):
    return scripts("e2e", names, label="encrypted", MESHSYNC_ENCRYPTED=1)


def connectors(names, flavour="plain", **more):
    return scripts("connect", names, flavour, timeout_s=1800, **more)


def connectors_sample():
    """Each test runs either plain or under ASan, so that no server starts twice."""
    # meshnode finds the drivers beside itself.
    folder = f"{BUILD}/asan/plain-node"
    copy = f"mkdir -p {folder} && cp -f {BUILD}/meshnode {BUILD}/asan/meshnode-* {folder}"
    mixed = Job("plain meshnode with ASan drivers", ["sh", "-c", copy],
                targets=(*plain("meshnode"), *targets("asan", "drivers")))
    others = without(stems("tests/connect/test_*.py"), CONNECT_ASAN + CONNECT_ASAN_DRIVERS)
    meshnode = os.path.abspath(f"{folder}/meshnode")
    drivers = [*connectors(CONNECT_ASAN_DRIVERS, "asan", MESHNODE=meshnode),
               *connectors(["test_kafka"], "asan", label="asan sample", arguments=KAFKA_SAMPLE,
                           MESHNODE=meshnode)]
    return [*(dataclasses.replace(job, targets=(), needs=[mixed]) for job in drivers),
            *connectors(others), *connectors(CONNECT_ASAN, "asan"),
            *connectors(["test_postgres_stale"], label="more", MESHSYNC_PROFILE="long"),
            *connectors(["test_kills"], "tsan", arguments=CONNECT_TSAN)]


def s3(server, label=None):
    """The client runs under ASan, and its backups with the plain meshnode."""
    def job(name, flavour, *goals):
        return dataclasses.replace(
            scripts("s3", [name], flavour, label, MESHSYNC_S3_SERVER=server)[0],
            targets=targets(flavour, "meshnode", "drivers", *goals))

    return [job("test_client", "asan", f"{BUILD}/asan/s3-client"), job("test_backup", "plain"),
            *(job(name, "plain") for name in ("test_objects", "test_throttling")
              if server == "Minio")]


def arm():
    """Test programs and a node under qemu. mk/qemu.mk says which parts are optimized."""
    return [*tests("aarch64", programs(*ARM_PROGRAMS), wrapper=[f"{BUILD}/aarch64/qemu/run"],
                   **LESS),
            script("aarch64 platforms/test_arm_node", "tests/platforms/test_arm_node.py",
                   targets=(*plain("meshnode"), *targets("aarch64", ARM_NODE)))]


def in_arm_machine(name, *arguments, goals=(), **more):
    """A test that boots the Arm kernel with pages of 16 KiB."""
    return script(f"aarch64 {name}", f"tests/{name}.py", *arguments, timeout_s=3600, **more,
                  targets=(*plain("meshnode"), *targets("aarch64", "aarch64-guest", *goals)))


def packaging(make):
    """The packages, images, wheels and the chart with the real tools, and moves between releases
    and page sizes."""
    wheels = Job("manylinux wheels", make.argv("wheels") if shutil.which("micromamba") else [
        "sh", "-c", "echo micromamba is missing; exit 77"], 7200)
    native = without(stems("tests/packaging/test_*.py"), ("test_arm_image", "test_wheels"))
    return [*(dataclasses.replace(job, targets=plain("deb", "image"))
              for job in scripts("packaging", native, timeout_s=3600)),
            script("x86_64 packaging/test_wheels", "tests/packaging/test_wheels.py", "x86_64",
                   needs=[wheels], targets=plain("meshnode")),
            in_arm_machine("packaging/test_wheels", "aarch64", needs=[wheels]),
            in_arm_machine("packaging/test_arm_image", goals=["image"]),
            in_arm_machine("platforms/test_page_sizes", goals=["meshnode"]),
            script("bindings/test_go slow", "tests/bindings/test_go.py", "--slow", timeout_s=1800,
                   targets=plain("lib", "ml")),
            script("bindings/test_rust more crates", "tests/bindings/test_rust.py", "--more-crates",
                   timeout_s=1800, targets=plain("lib", "ml", "meshnode")),
            script("bindings/test_rust from source", "tests/bindings/test_rust.py", "--from-source",
                   timeout_s=1800, targets=plain("lib")),
            with_release("rolling_upgrade", BRIDGE)]


def portability(make):
    """Other compilers, C libraries and releases of the dependencies, the source distribution, and
    a large hub."""
    return [Job("python sdist", make.argv("python-sdist"), 1800),
            *(Job(f"toolchain {name}", ["sh", "tests/portability/toolchain.sh", name], 3600)
              for name in ("gcc", "clang", "musl")),
            *scripts("portability", ["test_systems"], label="more", arguments=["many_spaces"],
                     timeout_s=3600, MESHSYNC_SPACES=1000)]


# Earlier releases.

def compat(name, *arguments, **more):
    return script(" ".join(("compat", name, *arguments)), f"tests/compat/{name}.py", *arguments,
                  **more)


def with_release(name, release, *arguments, goals=(), **more):
    """A test that runs the release's own binaries, and those that connect it with current nodes."""
    builds = [compat("releases", one, timeout_s=1800) for one in sorted({release, BRIDGE})]
    return compat(name, release, *arguments, needs=builds, targets=plain("meshnode", *goals),
                  **more)


# The releases with which each tests/compat/*_with_release.py runs.
WITH_RELEASES = {
    "branches": "0.3", "cells": "0.5", "dialects": "0.3", "envelopes": "0.3 0.4", "files": "0.2",
    "folders": "0.3 0.4", "lineage": "0.5", "members": "0.4", "ml": "0.5", "pipeline": "0.5",
    "positions": "0.4", "profiles": "0.3", "read_keys": "0.4", "renames": "0.4", "rules": "0.2",
    "shares": "0.4 0.5", "snapshots": "0.2", "stores": "0.1 0.2", "tokens": "0.3 0.4",
    "undo": "0.1 0.2 0.4", "widening": "0.5",
}


def kept_vectors():
    """These need no history."""
    drivers = plain("meshnode", "drivers")
    return [*(compat("kept_vectors", years, targets=drivers, timeout_s=1800)
              for years in ("0", "10")),
            *(compat("kept_features", release, targets=drivers) for release in ("0.4", "0.5")),
            compat("kept_sharing", "0.5", targets=(*drivers, *plain("python")),
                   python=tested_python()),
            *(compat(name, targets=drivers) for name in ("kept_defaults", "kept_git")),
            compat("kept_write_keys", targets=plain("meshnode")),
            *(compat(name, targets=plain("meshnode")) for name in ("kept_flush", "kept_fragments"))]


def compatibility():
    return [*kept_vectors(),
            *(with_release("older_peers", release) for release in without(RELEASES, [BRIDGE])),
            *(with_release("upgraded_store", release, goals=["python"]) for release in RELEASES),
            *(with_release(name, BRIDGE) for name in ("mixed_mesh", "rolling_upgrade")),
            with_release("kept_text", "0.5"),
            with_release("older_clients", BRIDGE, goals=["python"]),
            *(with_release(f"{name}_with_release", release)
              for name, releases in WITH_RELEASES.items() for release in releases.split()),
            *(with_release("tables_with_release", release, goals=["python"], python=tested_python())
              for release in without(RELEASES, ["0.1"])),
            *(with_release(f"{name}_with_release", BRIDGE, goals=["drivers"])
              for name in ("cold", "versions")),
            with_release("postgres_with_release", "0.3", goals=["drivers"], timeout_s=1800),
            with_release("postgres_with_release", "0.4", "recreated", goals=["drivers"]),
            with_release("postgres_with_release", "0.5", "pipeline", goals=["drivers"])]


# The Python package.

def python_files(patterns):
    return [name for pattern in patterns.split()
            for name in stems(f"bindings/python/tests/test_{pattern}.py")]


def pytest(name, python, files, *options, env, **more):
    return script(name, "-m", "pytest", "-q", "-p", "no:cacheprovider", *options,
                  *(f"bindings/python/tests/{file}.py" for file in files), python=python,
                  timeout_s=1800, env=env, **more)


def python_tests(label="plain", **env):
    """The tests on the build folder, with NumPy as the only optional package."""
    build = os.path.abspath(BUILD)
    env.update(PATH=f"{build}:{os.environ['PATH']}", PYTHONPATH=f"{build}/python",
               MESHSYNC_WITHOUT="torch polars pandas pyarrow", MESHSYNC_MARKED=1,
               PYTEST_DISABLE_PLUGIN_AUTOLOAD=1)
    return [pytest(f"{label} python/{name}", tested_python(), [name], env=env,
                   targets=plain("python", "meshnode", "drivers"))
            for name in without(python_files("*"), python_files(PYTHON_WHEEL_ONLY))]


def venv(make, name, **more):
    """Installs one of the environments of mk/python.mk."""
    return Job(f"venv {name}", make.argv(f"{BUILD}/venv-{name}/packages"), 1800, **more)


def wheel(make):
    return Job("wheel", make.argv("wheel"), 900, needs=[venv(make, "tools")],
               targets=plain("python-programs"))


def with_wheel(make, name):
    """The tests of pins need git, and their PATH has only the environment's programs."""
    folder = f"{BUILD}/venv-{name}/bin"
    return Job(f"wheel {name} install",
               ["sh", "-c", 'ln -sf "$(command -v git)" "$0/git" && exec "$0/pip" "$@"', folder,
                "install", "-q", "--no-index", "--no-deps", "--force-reinstall", "--find-links",
                f"{BUILD}/wheel", "pymeshsync"],
               needs=[wheel(make), venv(make, name)])


def python_campaign(make):
    """Types, the ways to install, and the tests with optional packages. Those run on the wheel,
    where no compiler is in PATH."""
    def on_wheel(name, part, files, *options, **env):
        folder = os.path.abspath(f"{BUILD}/venv-{name}/bin")
        return pytest(f"wheel {name} {part}", f"{folder}/python", files, *options,
                      needs=[with_wheel(make, name)],
                      env={"PATH": folder, "MESHSYNC_WITH_ALL": 1, "MESHSYNC_ROWS": 20_000,
                           "MESHSYNC_EXAMPLES": 100, **env})

    def typing(name, *arguments, **more):
        return script(f"python {name}", "-m", *arguments, python=f"{BUILD}/venv-torch/bin/python",
                      needs=[with_wheel(make, "torch")], **more)

    # pip makes a partial clone, which never finishes if its source is shallow.
    is_full_clone = os.path.exists(".git") and not os.path.exists(".git/shallow")
    from_git = make.argv("python-git") if is_full_clone else [
        "sh", "-c", "echo this is not a full git clone; exit 77"]
    marked = [name for name in python_files("*")
              if "mark.optional" in Path(f"bindings/python/tests/{name}.py").read_text()]
    elsewhere = python_files("feast* fsspec* oracle_* cluster_* spark")
    # Importing the optional packages takes seconds, so a job has many files.
    return [on_wheel("torch", "python optional", marked, "-m", "optional"),
            on_wheel("torch", "python large tutorial", ["test_docs"], "-k", "test_tutorial",
                     MESHSYNC_ROWS=300_000),
            on_wheel("torch", "python",
                     without(python_files(f"{PYTHON_WHEEL_ONLY} packaging"), elsewhere)),
            on_wheel("new", "python", python_files(PYTHON_NEW), "-k", "not resume"),
            on_wheel("new", "python again", python_files(PYTHON_NEW_AGAIN), "-k", "not resume"),
            on_wheel("new", "python/test_oracle_*", python_files("oracle_*")),
            on_wheel("new", "python/test_cluster_*", python_files("cluster_*"),
                     PATH=f"{os.path.abspath(BUILD)}/venv-new/bin:{os.environ['PATH']}"),
            on_wheel("feast", "python", python_files("feast*")),
            *(script(f"operate/{name}", f"tests/operate/{name}.py",
                     python=os.path.abspath(f"{BUILD}/venv-torch/bin/python"),
                     needs=[venv(make, "torch")], targets=plain("meshnode"))
              for name in ("training_job", "real_programs")),
            typing("types", "mypy", "--cache-dir", f"{BUILD}/mypy"),
            typing("stubs", "mypy.stubtest", "meshsync._core", "--ignore-disjoint-bases",
                   "--mypy-config-file", "pyproject.toml",  # It skips the types of PyTorch.
                   env={"PYTHONPATH": f"{BUILD}/python"}),
            Job("python from git", from_git, 900, targets=wheel(make).targets)]


def clusters(make):
    """Spark, and the tests of buckets on a second S3 server."""
    def job(name, label, files, **env):
        return pytest(f"{label} python", f"{BUILD}/venv-{name}/bin/python", python_files(files),
                      env={"PYTHONPATH": os.path.abspath(f"{BUILD}/python"), **env},
                      needs=[venv(make, name)], targets=plain("python", "meshnode"))

    return [job("spark", "spark", "spark"),
            job("new", "seaweedfs", "cluster_publish cluster_load", MESHSYNC_S3_SERVER="SeaweedFS")]


# The other language bindings.

def bindings(make):
    def job(name, **more):
        return script(f"bindings/{name}", f"tests/bindings/{name}.py", timeout_s=1800, **more)

    own = [job(name, targets=plain("lib", "ml", "meshnode"))
           for name in without(stems("tests/bindings/test_*.py"),
                               ["test_languages", "test_one_answer"])]
    return [*own,
            job("test_one_answer", python=os.path.abspath(f"{BUILD}/venv-new/bin/python"),
                needs=[*own, venv(make, "new")], targets=plain("python", "drivers")),
            job("test_languages", python=tested_python(), needs=own,
                targets=(*plain("python"), *targets("aarch64", ARM_NODE)))]


def released_examples(make):
    """The examples in the manual of the last release."""
    def job(part, python=None, **more):
        return compat("released_examples", part, python=python or tested_python(), timeout_s=1800,
                      targets=plain("lib", "ml", "meshnode", "drivers", "python"), **more)

    # Go and Rust reuse the dependencies that the language's own job has compiled.
    own = {one.name: one for one in bindings(make)}
    return [*map(job, ("blocks", "pages", "scripts", "c")),
            *(job(part, needs=[own[f"bindings/test_{part}"]]) for part in ("go", "rust")),
            *(job(part, os.path.abspath(f"{BUILD}/venv-{name}/bin/python"),
                  needs=[with_wheel(make, name)])
              for part, name in (("packages", "new"), ("torch", "torch")))]


# Rules and contracts.

def source_rules(make):
    files = sorted(path for root in ("include", "lib", "programs", "examples", "tests", "bench",
                                     "bindings")
                   for path in glob.glob(f"{root}/**/*.*", recursive=True)
                   if path.endswith((".c", ".h", ".cpp", ".hpp")))
    return [script("tidy", "tests/tidy/tidy.py", first=True),
            script("tidy canaries", "tests/tidy/tidy.py", "--canaries"),
            Job("format", ["clang-format", "--dry-run", "-Werror", *files], first=True),
            Job("ruff", [f"{BUILD}/venv-lint/bin/ruff", "check", "-q", "--output-format=concise",
                         "--no-cache", "setup.py", "mk", "bindings", "programs", "examples",
                         "tests", "bench"],
                needs=[venv(make, "lint", first=True)], first=True)]


def contracts():
    return [script("docs", "tests/docs/docs.py", first=True),
            script("generated API description", "bindings/generate.py", "--check", first=True),
            script("abi: symbols and status numbers", "tests/abi/abi.py", "--lib",
                   f"{BUILD}/libmeshsync.so", targets=plain("lib", "ml")),
            compat("missing_history"),
            script("independent reader of the change format", "tests/docs/second_reader.py"),
            script("independent content ids", "tests/docs/content_ids.py")]


def tooling():
    return [script(f"tooling/{name}", "-m", "pytest", "-q", "-p", "no:cacheprovider",
                   f"tests/tooling/{name}.py", python=tested_python())
            for name in stems("tests/tooling/test_*.py")]


def consumers(make):
    """Compiles the public headers and the installed library as an application would."""
    return [script("headers alone, C11 and C++17", "tests/abi/headers.py"),
            script("consumer outside the tree", "tests/abi/consumer.py", *make.argv(),
                   targets=plain("all"))]


def clang_tidy(name, files, *options, standard="c2x", included=()):
    return Job(name, ["clang-tidy", "--quiet", *options, *files, "--", f"-std={standard}",
                      "-D_GNU_SOURCE", *INCLUDES,
                      "-isystem", "/usr/include/postgresql",
                      *(f"--include={path}" for path in included)], 900)


def linted_files():
    return sorted(path for root in ("lib", "programs", "examples")
                  for path in glob.glob(f"{root}/**/*.c", recursive=True))


def lint():
    """Lints all files. As in the build, a folder is one unit, so its headers are parsed once."""
    units = {}
    for path in linted_files():
        is_united = path.startswith(LINT_UNITED) and not path.startswith(LINT_SEPARATE)
        units.setdefault(os.path.dirname(path) if is_united else path, []).append(path)
    quick = "--checks=-clang-analyzer-*,-bugprone-suspicious-include"
    return [*(clang_tidy(f"clang-tidy {name}", files[-1:], quick,
                         r"--header-filter=(lib|include)/|\.c$", included=files[:-1])
              for name, files in units.items()),
            clang_tidy("clang-tidy C++", sorted(glob.glob("examples/*.cpp")), quick,
                       standard="c++17")]


def analysers():
    """The Clang analyser and cppcheck take twenty times as long as the other checks together."""
    files = linted_files()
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
                                *INCLUDES,
                                *files], 900)
    return [cppcheck, *(clang_tidy(f"analyser {at // 8 + 1}", files[at:at + 8])
                        for at in range(0, len(files), 8))]


# Sanitizers, Valgrind, fuzzers and coverage.

VALGRIND = ("valgrind", "--quiet", "--fair-sched=yes", "--error-exitcode=99", "--leak-check=full",
            "--errors-for-leak-kinds=definite,indirect", "--show-leak-kinds=definite,indirect",
            "--num-callers=25")


def asan_tests(names, effort):
    """The programs, and every saved input of each fuzz target."""
    def replay(name):
        program = f"{BUILD}/asan/tests/replay/{name}"
        return Job(f"replay {name}", [program, *corpus_of(name)], 300, environment_of("asan"),
                   targets("asan", program))

    return [*tests("asan", names, effort=effort, **LESS),
            *map(replay, stems("tests/fuzz/fuzz_*.c"))]


def tsan_tests(names):
    return [*tests("tsan", without(names, programs(*TSAN_EXCLUDED, *SINGLE_THREADED)), 1200,
                   effort=0.2, **LESS),
            *scripts("e2e", TSAN_E2E, "tsan")]


def valgrind_tests(*chosen):
    return tests("plain", without(programs(*chosen), VALGRIND_EXCLUDED), 900, VALGRIND, "valgrind",
                 effort=0.05, **LESS)


def corpus_of(fuzzer):
    return glob.glob(f"tests/fuzz/corpus/{fuzzer.removeprefix('fuzz_')}")


def fuzz(seconds):
    """Runs each fuzz target. Set FUZZ_SEED to reproduce a run."""
    # libFuzzer treats seed 0 as "use the current time".
    first = int(os.environ.get("FUZZ_SEED", 1 + seed() % 2 ** 31))
    crashes = f"{BUILD}/fuzz/artifacts"

    def job(fuzzer):
        name, program = fuzzer.removeprefix("fuzz_"), f"{BUILD}/fuzz/tests/fuzz/{fuzzer}"
        found = f"{BUILD}/fuzz/corpus/{name}"
        argv = ["sh", "-c", f'mkdir -p {found} {crashes} && exec "$@"', "sh", program, found,
                *corpus_of(fuzzer), f"-max_total_time={seconds}", f"-seed={first}", "-timeout=25",
                "-rss_limit_mb=3000", f"-artifact_prefix={crashes}/{name}-", "-print_final_stats=1",
                "-verbosity=0"]
        return Job(f"fuzz {name}", argv, seconds * 3 + 120, environment_of("fuzz"),
                   targets("fuzz", program))

    return [job(fuzzer) for fuzzer in stems("tests/fuzz/fuzz_*.c")]


def coverage():
    filters = [part for folder in CORE for part in ("--filter", f"lib/[a-z]+/{folder}/")]
    pages = f"{BUILD}/coverage/index.html"
    return [Job("coverage of the core",
                ["gcovr", "--root", ".", "--object-directory", f"{BUILD}/coverage/obj", *filters,
                 "--exclude-unreachable-branches", "--exclude-throw-branches",
                 "--print-summary", "--html-details", pages,
                 "--fail-under-line", str(COVERAGE_LINES_MIN),
                 "--fail-under-branch", str(COVERAGE_BRANCHES_MIN)], 900,
                needs=tests("coverage", programs(), **LESS_COVERAGE), shows=True)]


# The plans.

def functional(slow):
    """The plain C, end-to-end and Python tests: those in SLOW, or the others."""
    jobs = [*tests("plain", programs(), effort=1, **CHECK),
            *scripts("e2e", stems("tests/e2e/test_*.py"), **CHECK), *python_tests()]
    return [job for job in jobs if (job.name.removeprefix("plain ") in SLOW) == slow]


def check(make):
    return [*source_rules(make), *contracts(), *functional(slow=False)]


def beyond_check(make):
    """The jobs of the plans "campaign" and "extended"."""
    slow = [job for job in functional(slow=True) if job.name != "plain fault/test_alloc_api"]
    return [*slow, *python_campaign(make), *compatibility(), *consumers(make), *tooling(),
            script("safeguards of the merge by cell", "tests/sim/cell_safeguards.py", BUILD,
                   targets=plain(f"{BUILD}/tests/sim/test_cell_schedules")),
            # Real HTTP clients, Prometheus and a browser.
            *scripts("operate", stems("tests/operate/test_*.py")), *gateway(make),
            script("docs site", "tests/docs/test_site.py", BUILD, *make.argv("docs"),
                   targets=plain("python", "meshnode")),
            *scripts("portability", ["test_systems"]),
            # Each of these skips itself without the right to mount or to create namespaces.
            *scripts("e2e", stems("tests/e2e/root_*.py")),
            *bindings(make), *connectors_sample(), *s3("Minio"), *swarm(4, 900), *arm(),
            *scripts("e2e", ["test_push_to", "test_recovery_key"], label="bucket",
                     arguments=["bucket"]),
            *stored_month("directory", 4),
            *scripts("e2e", ["test_moving_in"], label="dvc", arguments=["dvc"]),
            cold_hub("Minio"), cold_guide(make), *released_examples(make),
            script("s3/test_installed", "tests/s3/test_installed.py", *make.argv(), timeout_s=1800,
                   targets=plain("all", "python-programs")),
            # Only the fixed seeds are known to cover every pair.
            lifecycle(8, *["--all-pairs"] if seed() == SEED else []),
            lifecycle(2, "--storage", name="lifecycle storage"),
            lifecycle(2, "--feature=versions", name="lifecycle versions"),
            storage_lifecycle("only copy", "versions",
                              "fast clock,racing prune,damaged storage,lost founder"),
            storage_lifecycle("clocks", "branches,folders,lineage,files",
                              "fast clock,slow clock,compaction,damaged storage"),
            script("lifecycle faults", "tests/lifecycle/test_lifecycle.py", "--faults",
                   targets=plain("meshnode", "drivers", "python")),
            *tests("plain", ["fault/test_alloc_api"], MESHSYNC_FIRST=2),  # ASan has the sweep.
            *tests("plain", ["fault/test_syscalls"], 1800, label="more", MESHSYNC_STRIDE=11),
            *tests("asan", ["fault/test_alloc_api"], 1800, label="more", MESHSYNC_STRIDE=25),
            # Seeds that the check has not reached.
            *(job for job in python_tests("more", MESHSYNC_KEY_SEEDS="2:60",
                                          MESHSYNC_VERSION_SEEDS="1:16")
              if job.name.endswith(("test_key_histories", "test_versions_model"))),
            *scripts("e2e", ["test_write_keys"], label="more", arguments=["--all"], timeout_s=1800),
            *scripts("e2e", ["test_pull_faults"], label="more", arguments=["--all"],
                     timeout_s=900),
            *scripts("e2e", ["test_storage_races"], label="more", timeout_s=1800,
                     arguments=["--all", "--seeds", str(seed()), str(seed() + 40)]),
            *scripts("e2e", ["test_pull"], label="more", arguments=["model"], PULL_ROUNDS=300,
                     PULL_SEED=seed()),
            *tests("plain", DEEP, label="more", effort=2, **CHECK, MESHSYNC_SEED=seed() + 1000000),
            *e2e_encrypted(E2E_ENCRYPTED_SAMPLE), *encrypted_tests(ENCRYPTED_SAMPLE),
            *asan_tests(without(programs(), ASAN_LONG), 0.15),
            *tsan_tests(without(programs(*TSAN_SAMPLE), TSAN_LONG)),
            *valgrind_tests(*VALGRIND_SAMPLE), *lint(), *bench_small(make)]


def is_extended(job):
    return any(fnmatch.fnmatchcase(job.name, pattern) for pattern in EXTENDED)


def campaign(make):
    return [job for job in beyond_check(make) if not is_extended(job)]


def extended(make):
    return [job for job in beyond_check(make) if is_extended(job)]


PLANS = {
    "check": Plan(30, check),
    "campaign": Plan(85, campaign),
    "extended": Plan(85, extended),
    "packaging": Plan(150, packaging),
    "clusters": Plan(30, clusters),
    "connectors": Plan(60, lambda _: connectors_sample()),
    "tests": Plan(30, lambda _: tests("plain", programs())),
    "asan": Plan(60, lambda _: asan_tests(programs(), 0.3)),
    "ubsan": Plan(60, lambda _: tests("ubsan", programs(), effort=1, **LESS)),
    "tsan": Plan(60, lambda _: tsan_tests(programs())),
    "valgrind": Plan(60, lambda _: valgrind_tests("unit/", "conform/", "laws/", "sim/")),
    "fuzz": Plan(600, lambda _: fuzz(int(os.environ.get("FUZZ_SECONDS", "60")))),
    "coverage": Plan(60, lambda _: coverage()),
    "lint": Plan(60, lambda make: [*source_rules(make), *lint(), *analysers()]),
}
