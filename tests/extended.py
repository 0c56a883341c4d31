# SPDX-License-Identifier: Apache-2.0
"""The jobs that a soak runs instead of CI, as patterns of job names. Each one repeats in another
configuration what a job of CI tests. Never list a feature's only test, or that of a kept store."""


def each(prefix: str, names: str) -> list[str]:
    return [prefix + name for name in names.split()]


EXTENDED = (
    # More seeds, and longer runs of features that have shorter tests.
    "more *", "swarm 2 *", "plain sim/test_neighbours", "plain sim/test_message_storm",
    "asan connect/test_kafka", "compat rollback_with_release 0.3 interruptions", "bench *",
    # CI runs these without a sanitizer, and other tests of their modules with it.
    *each("asan sim/test_", "[!ms]* scale"),
    *each("asan laws/test_", "compact_revoke compacted_* image_* no_resurrection repair"),
    "asan unit/api/test_*_cpp",
    *each("asan fault/test_", "background_flush kill_syscalls syscalls"),
    *each("asan unit/", "api/test_encrypted_reads content_store/test_content_store "
          "files/test_cold_recovery files/test_peers files/test_reinstated folder/test_folders "
          "folder/test_folder_guard presence/test_neighbours replica/test_access_update "
          "replica/test_install_schedules replica/test_many_rows sync/test_fetch_parallel "
          "sync/test_pace_*"),
    "tsan connect/*", "tsan e2e/*",
    *each("tsan unit/", "api/test_[!fpqsw]* api/test_*_cpp api/test_pro* files/test_[!o]* folder/* "
          "node/test_hash_thread relay/*"),
    "valgrind unit/access/*", "valgrind unit/base/*",
    "encrypted fault/test_shrink", "encrypted e2e/test_files",
    # CI keeps the programs, stores, mixed meshes and upgrades of the two oldest releases.
    "compat old_programs 0.[12] cli", "compat old_programs 0.2 integrations",
    "compat *_with_release 0.1",
    # Other releases of the Python packages, another way to install, and more HTTP clients.
    "wheel new python again", "python from git", "plain operate/test_http_generated",
)
