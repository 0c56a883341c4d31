# SPDX-License-Identifier: Apache-2.0
"""The jobs that a soak runs instead of CI, as patterns of job names. Each one repeats in another
configuration what a job of CI tests. Never list a feature's only test, or that of a kept store."""


def each(prefix: str, names: str) -> list[str]:
    return [prefix + name for name in names.split()]


EXTENDED = (
    # More seeds, and longer runs of features that have shorter tests.
    "more *", "swarm *", "bench *", "asan connect/test_kafka", "cold/test_guide",
    "wheel torch python large tutorial",
    *each("plain ", "sim/test_neighbours sim/test_message_storm e2e/test_fifty_nodes "
          "connect/test_postgres_journey"),
    # CI runs these without instrumentation. ASan keeps the parsers, the stores, most of the public
    # API, the allocation sweep and the saved inputs of every fuzzer.
    "tsan *", "valgrind *", "asan sim/test_[!m]*", "asan laws/test_[!s]*",
    *each("asan fault/test_", "[!adj]* alloc_replica"),
    *each("asan unit/", "api/test_*_cpp api/test_encrypted_reads content_store/test_content_store "
          "files/test_[!o]* folder/test_folder* ml/test_federated presence/* replica/* sync/* "
          "transfer/*"),
    *each("asan unit/", "access/test_append api/test_guard node/test_hash_thread "
          "storage/test_log_model table/test_mirror table/test_old_rows"),
    "encrypted conform/*", "encrypted fault/*", "encrypted e2e/test_files",
    *each("aarch64 unit/", "base/* wire/test_trim"),
    # Other releases of the Python packages, another way to install, and more HTTP clients.
    "wheel new python again", "python from git", "plain operate/test_http_generated",
    "gateway/test_clients",
    # Installing DVC takes longer than its test. CI runs the same guide with Git LFS.
    "dvc e2e/test_moving_in",
)
