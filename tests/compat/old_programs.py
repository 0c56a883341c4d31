#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs a release's own examples and tests against the current library, meshnode and Python package,
to check that programs written for the release still work.
usage: old_programs.py RELEASE examples|cli|services|python|integrations|all-cli|all-python"""

import glob
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable

from releases import BUILD, COMMITS, ROOT, built, from_history, source_tree

HERE = os.path.dirname(os.path.abspath(__file__))
# Enums may gain constants, so a switch over one needs a default.
WARNINGS = ("-Wall", "-Wextra", "-Werror", "-Wno-switch")
# Tests of what a script sees: commands, flags, exit codes and JSON.
CLI_TESTS = {
    "0.1": ("cli", "bundle"),
    "0.2": ("cli", "access", "mistake", "files", "upgrade"),
    "0.3": ("cli", "access", "audit", "counts", "encrypted_bundles", "federated", "folder_copies",
            "import", "relay_operation", "residency", "restore", "tables", "times"),
    "0.4": ("settings", "sql", "kept_copies", "folder_deletions", "share", "old_versions"),
}
# Tests of the HTTP API, the configuration file and the driver protocol, with their chosen cases.
SERVICE_TESTS = {
    "0.3": ("http", "rules_http", "config", "source operations dead_letters schedule example",
            "sink values filters rejects start_now"),
    "0.4": ("http_retries", "http_links",
            "ownership foreign paused offline_peer check kept_claims"),
}
PYTHON_TESTS = {
    "0.2": ("access", "by_column", "decide", "docs", "history", "mesh", "policy", "tables",
            "vectors", "versions"),
    "0.3": ("signatures", "arguments", "tables", "history", "versions"),
    "0.4": ("drift", "rules", "reload", "held_files", "catch_up", "quantities", "file_links"),
}
# The tests of tests/connect that need no server.
DRIVER_TESTS = ("engine", "exec", "kept_store", "ownership", "sink", "source", "triggers")
# These test the release's own sources or build, or need its test programs.
NOT_PROGRAMS = ("consistency", "drivers", "estimators", "examples", "ui")
PYTHON_CORRECTED = (
    # It reads at a time before the space existed, which 0.3 refuses.
    "test_an_earlier_version_reads_as_it_was",
    # It expects a tag to hold compaction back. The current test of that name checks the rest.
    "test_old_changes_are_forgotten",
    # It checks the bytes that 0.2 stored for a row. test_rows_of_release_0_2 reads those bytes.
    "(test_vectors and test_rows)")
# The tests of release 0.3 that need MESHSYNC_COMPAT=0.3, for a drift report that judged nothing.
# All others run without it.
NEED_SWITCH = {"e2e": ("cli",), "python": ("profile",)}
# The server's routes are documented in the server's own manual.
CURRENT_HTTP_MANUAL = ('ROOT, "docs/reference/http.md"', f'{ROOT!r}, "docs/reference/http.md"')
# test_signatures.py demands a value for every parameter, also for one that was added later.
ONLY_RELEASED_PARAMETERS = [
    ("sorted(FUNCTIONS)", "sorted(FUNCTIONS.keys() & CALLS.keys())"),
    ("valid.keys() == parameters(", "valid.keys() <= parameters("),
    ("in parameters(function).values():", "in map(parameters(function).get, valid):")]
# Likewise test_options.py. An option that has disappeared still fails it.
ONLY_RELEASED_OPTIONS = (
    "table = listed()",
    "now = listed(); table = {name: {word: now[name][word] for word in spec.options} "
    "for name, spec in COMMANDS.items()}")
# Messages and results that a release's tests expect and that have since changed on purpose, as
# (released fragment, current fragment). The current fragment is substituted, so that the rest of
# the test still applies. A fragment may give a program a new argument only if that program lost or
# leaked data without it.
REWORDED = {
    # load() warns when a JSON number becomes a text key.
    **{(release, "bindings/python/tests/test_load_keys.py"): [
        ('")\ndef test_ordinary_codes', '::meshsync.ArgumentWarning")\ndef test_ordinary_codes')]
       for release in ("0.3", "0.4")},
    # A reader's failure was lost, so its fleet kept the bad version.
    **{(release, "bindings/python/tests/test_rollout.py"): [
        ('("rolled back", 1, 2, "v7")', '("rolled back", 1, 3, "v7")'),
        ('("active", tag, "v7", "v7")', '("rolled back", tag, "v7", "v7")')]
       for release in ("0.3", "0.4")},
    # Rows merge cell by cell, and the base of a further merge is the previous one.
    ("0.3", "bindings/python/tests/test_branch.py"): [
        ('kind in ("maps", "columns"), conflicts)',
         'True, conflicts); conflicts = conflicts if kind != "rows" else '
         'sorted({c[0] if isinstance(c, tuple) else c for c in conflicts})'),
        ('conflicts == ["b", "d"]', 'conflicts == ["a", "b"]'),
        ('conflicts == ["b"]', 'conflicts == ["a", "b"]')],
    # The history hides an erased value at once, so only `erase` shows whether it is redacted.
    **{(release, "tests/e2e/test_erase.py"): [
        ('[op["op"] for', '["put" if op["op"] == "erased" and node.run("erase", "home").code '
                          'else op["op"] for')] for release in ("0.2", "0.3")},
    # A checkout shares no inode with the store, and a link may lead anywhere in its table.
    ("0.3", "bindings/python/tests/test_files.py"): [
        (" + is_plain(there.node.path)", ""), ('(("t", "d"), ("dots"', '(("dots"')],
    # A relay keeps replaced files, which readers lost, so the test needs other garbage.
    ("0.3", "tests/e2e/test_blob_secrets.py"): [
        ('put(scene, b, "file", os.urandom(2 * MB))',
         'relay.blobs[os.urandom(32)] = bytes(2 * MB)')],
    # A plain revocation lost the device's uploaded writes, which this test expects.
    ("0.3", "tests/e2e/test_relayed_spaces.py"): [
        ("id_of(c), *options)", 'id_of(c), "--with-invited", *options)')],
    # The test demands a line for every command, also for one that was added later.
    **{(release, "tests/e2e/test_times.py"): [
        ("list(placeholders.uses())", "[use for use in placeholders.uses() if use[0] in LINES]")]
       for release in ("0.3", "0.4")},
    ("0.4", "tests/e2e/test_terminal.py"): [("commands() ^ set(table)", "set(table) - commands()")],
    ("0.3", "tests/e2e/test_options.py"): [
        ONLY_RELEASED_OPTIONS,
        # The history of a text lists a new field, whose name has a nonce.
        ("return {name: bool(item)",
         'return "note" if str(value.get("b64")).startswith("_2VkaXQ6") else {name: bool(item)')],
    # git_work expects holds and exemptions that were guessed from Git's file names. slow_mistake
    # expects a limit in bytes, which a new folder does not need: its files must still come back.
    ("0.4", "tests/e2e/test_folder_deletions.py"): [
        ("        git_work(pair)\n", ""), ('("c", 1)', '("c", 0)'),
        ("held(pair), 2,", "held(pair), 0,")],
    # These cases expect guesses from the names or the text of open files.
    ("0.4", "tests/e2e/test_folder_order.py"): [("deleted_first, fragments", "fragments")],
    ("0.4", "bindings/python/tests/test_tag_promise.py"): [
        (f"def test_{name}", f"def guessed_{name}") for name in (
            "an_open_log_is_tagged_as_it_was", "an_unusable_prefix_is_named_and_not_committed")],
    # A NaN, which table v2 holds, failed every query that used its column.
    ("0.4", "tests/e2e/test_sql.py"): [
        ("""sql.fails(query.format(table), '"v:text"')""",
         """sql.warns(query.format(table), None) if table == "v2" else """
         """sql.fails(query.format(table), '"v:text"')""")],
    # Sharing a single file without --key was a usage error, and now copies its bytes.
    ("0.4", "tests/e2e/test_share.py"): [
        ('refused(checks, a.run("share", "work/file"), "--key")', "pass")],
    ("0.4", "tests/e2e/test_options.py"): [ONLY_RELEASED_OPTIONS],
    # The test tries every route, also one that was added later. A reader's failure now counts.
    ("0.4", "tests/e2e/test_http.py"): [
        CURRENT_HTTP_MANUAL,
        ('f"a reader after {step}")',
         'f"a reader after {step}")\n        until(lambda: current(api) == "v0", 60)'),
        ('"v100", "a reader rolls back no peer"', '"v0", "a reader rolls back its peer"')],
    ("0.3", "tests/e2e/test_http.py"): [
        CURRENT_HTTP_MANUAL,
        ('elif path.startswith("/v1/spaces"):',
         'elif "/sql" in path: pass\n            elif path.startswith("/v1/spaces"):')],
    # The counts race with the node's own compaction after one second, in the release too.
    **{(release, "tests/e2e/test_counts.py"): [
        ("node.start(listen=())", 'node.start(listen=()); __import__("time").sleep(1.5)')]
       for release in ("0.3", "0.4")},
    # A note about discarded reads, which has no key, may follow the last write, in the release too.
    ("0.3", "tests/e2e/test_audit.py"): [
        ('[0].get("key"), "last"', '[0].get("key", "last"), "last"')],
    # A writer creates its journal when it opens the store, and a later command takes a file.
    ("0.3", "tests/e2e/test_streams.py"): [
        ('("config check", None))', '("config check", None), ("connector check", "--config"))'),
        ("sorted(os.listdir(self.node.folder))", '{*os.listdir(self.node.folder), "journal"}')],
    ("0.2", "tests/e2e/rights.py"): [('says="no id"', 'says="not a device ID"')],
    ("0.2", "tests/e2e/versions.py"): [("as its maker had it", "matches its creator's data")],
    ("0.2", "tests/e2e/test_files.py"): [("no number", "not a number"),
                                         ("no whole number", "not a whole number")],
    # Every interface now accepts the sizes and durations that any of them accepted.
    ("0.3", "tests/e2e/test_cli.py"): [('"1 d"', '"1 day"')],
    ("0.3", "bindings/python/tests/test_signatures.py"): [
        *ONLY_RELEASED_PARAMETERS,
        ('1.5, "1"]', '1.5, "1M" if parameter.name.startswith("bytes_") else "1"]')],
    ("0.4", "bindings/python/tests/test_signatures.py"): ONLY_RELEASED_PARAMETERS,
    # A restored node took a missing ledger entry as proof that nothing was spent, and one member's
    # total as the latest. It could thus spend its privacy budget twice.
    ("0.3", "bindings/python/tests/test_federated.py"): [
        ('set_budget("other", **NOISE)', 'set_budget("other", **NOISE, spent=0)'),
        ('assert sites.nodes[2].set_budget("people", **NOISE) ==',
         'sites.send(1, 2); assert sites.nodes[2].set_budget("people", **NOISE) ==')],
    # A table accepted a date that it could not return.
    ("0.3", "bindings/python/tests/test_rows.py"): [
        ("""with pytest.raises(OverflowError, match="column day.*key 'far'"):""", "if True:")],
    ("0.3", "bindings/python/tests/test_times.py"): [
        (' "1 h",', ""), (' "1h ", ".5h", "1.h",', "")],
    ("0.3", "bindings/python/tests/test_messages.py"): [
        ('"10GB"', '"10G"'), ("_messages.REPLACEMENTS", "()")],  # The latter was private.
    ("0.2", "tests/e2e/test_cli.py"): [
        ('"1 d"', '"1 day"'),
        # A tag no longer holds compaction back.
        ('("tag", "v1"), "a tag holds")', '(None, None), "no tag holds")'),
        ('"tag v1" in said and ', ""),
        ('case.one("space-compact", *compact)["held_by"], "tag",',
         '(first := case.one("space-compact", *compact))["held_by"], None,'),
        ('case.checks.that(0 < told["changes"]',
         'told = first; case.checks.that(0 < told["changes"]')],
    ("0.2", "tests/e2e/test_access.py"): [
        # New default spaces report version 3.
        ('(2, 2), "version 2', '(3, 2), "version 3'),
        # An earlier decision satisfies the released wait, so the next check races with the grant.
        ('mesh.ids[carl] in carl.json("access", "log", "shop").out',
         " >= ".join(f'{node}.json("access", "log", "shop").out.count(mesh.ids[carl])'
                     for node in ("carl", "anna")))],
    ("0.2", "tests/e2e/test_mistake.py"): [("is no version", "is not a version")],
    ("0.2", "bindings/python/tests/test_decide.py"): [
        ("has ended: it let in 1 of 1, to read,", "is closed: admitted 1 of 1, allowed to read,"),
        ('there.info()["space_version"] == 2', 'there.info()["space_version"] == 3'),
        ('version=1).info()["space_version"] == 2', 'version=1).info()["space_version"] == 3')],
    # The test's own reader takes the secret from the end of a note, where a new field now follows.
    **{(release, "tests/e2e/blob_reader.py"): [("rest[-32:]", "rest[-33:-1]")]
       for release in ("0.3", "0.4")},
    # New statistics follow the released ones.
    **{(release, "bindings/python/tests/test_mesh.py"): [
        ("stats()] == members", "stats()][:len(members)] == members")]
       for release in ("0.2", "0.3", "0.4")},
    # A schema with other columns now adds them. Changing a column's type is still refused.
    ("0.2", "bindings/python/tests/test_tables.py"): [
        ("5 is no str", "5 is not a valid str"), ('match="added"', 'match="count"'),
        ('{"other": int}', '{"count": str}')],
    ("0.2", "bindings/python/tests/test_integrations.py"): [
        # Files may now exceed 4 MiB, so both writes succeed.
        ('pytest.raises(ms.Limit, match="over 4 MiB.*in parts")',
         '__import__("contextlib").nullcontext()'),
        ('cat("lab/t/full")) == 4 << 20', 'cat("lab/t/full")) == (4 << 20) + 2'),
        ('match="which node"', 'match="no node given"'),
        # A transaction now reads its own writes. It still commits nothing before it ends.
        ('assert not files.exists("lab/new/a")',
         'assert files.exists("lab/new/a") and space.version == before')],
}


def run(argv, cwd=None, **env):
    print("$", " ".join(os.path.basename(word) for word in argv[:6]), flush=True)
    return subprocess.run(argv, cwd=cwd, env={**os.environ, **env}, check=False).returncode == 0


def packages(*names):
    return subprocess.check_output(["pkg-config", "--cflags", "--libs", *names], text=True).split()


def reworded_tree(release):
    """The release's source tree, with REWORDED applied to its tests."""
    tree = source_tree(release)
    for (of, path), fragments in REWORDED.items():
        if of != release:
            continue
        text = from_history(release, "show", f"{COMMITS[release]}:{path}").decode()
        for released, current in fragments:
            assert released in text, f"{path} of {release} does not contain {released!r}"
            text = text.replace(released, current)
        # Other jobs use the tree concurrently, so the file is replaced atomically.
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", dir=tree, delete=False) as file:
            file.write(text)
        os.replace(file.name, os.path.join(tree, path))
    return tree


def switch(release: str, kind: str, name: str) -> str:
    """The value of MESHSYNC_COMPAT for a test."""
    return "0.3" if release == "0.3" and name in NEED_SWITCH[kind] else ""


def run_e2e(release, line, **env):
    tree, (name, *cases) = source_tree(release), line.split()
    test = f"{tree}/tests/{'connect' if name in DRIVER_TESTS else 'e2e'}/test_{name}.py"
    return run([sys.executable, os.path.join(HERE, "run_released_test.py"), release, test, *cases],
               tree, MESHSYNC_BUILD=BUILD, PATH=f"{BUILD}:{os.environ['PATH']}",
               MESHSYNC_COMPAT=switch(release, "e2e", name), **env)


def files(folder: str, *patterns: str) -> list[str]:
    return sorted(path for pattern in patterns
                  for path in glob.glob(f"{folder}/{pattern}", recursive=True))


def build(tree, sources, program, objects=()):
    """The sources must compile with the current headers. The program is built with the release's
    headers and the current shared library, like a binary that was never rebuilt.
    `objects` are the sources as the release's build has compiled them."""
    cxx = sources[0].endswith(".cpp")
    compiler = ["c++", "-std=c++17"] if cxx else ["cc", "-std=c11", "-D_GNU_SOURCE"]
    if program.endswith("simulated"):  # The simulator is only a static library.
        libraries = packages(os.path.join(BUILD, "meshsync-sim.pc"))
        libraries = [f"{BUILD}/libmeshsync-sim.a", f"{BUILD}/libmeshsync.a",
                     *(word for word in libraries if word.startswith("-l"))]
    else:
        libraries = [f"-L{BUILD}", f"-Wl,-rpath,{BUILD}", "-lmeshsync-ml", "-lmeshsync", "-lm",
                     *packages("libuv", "jansson", "inih", "libsodium", "sqlite3")]
    if objects:  # meshnode also uses internal helpers, which no shared library exports.
        libraries.append(f"{tree}/build/libmeshsync.a")
    compiler += [f"-I{tree}/examples", f"-I{tree}/examples/meshnode", f"-I{tree}/lib", f"-I{tree}"]
    return (run([*compiler, *WARNINGS, "-fsyntax-only", f"-I{ROOT}/include", *sources])
            and run([*compiler, "-pthread", f"-I{tree}/include", "-o", program,
                     *(objects or sources), *libraries]))


def examples(release):
    tree = source_tree(release)
    with tempfile.TemporaryDirectory() as out:
        programs = {os.path.basename(path).split(".")[0]: [path]
                    for path in sorted(glob.glob(f"{tree}/examples/*.c*"))}
        programs.update(("ml", [path]) for path in files(tree, "tests/abi/consumer/ml.c"))
        objects = files(f"{built(release)}/obj", "*.o", "examples/meshnode/**/*.o", "*/reader/*.o")
        # From 0.4 on, the build joins the files of each folder, which then compile much faster.
        programs["meshnode"] = (files(tree, "build/obj/examples/meshnode/**/unity.c")
                                or files(tree, "examples/meshnode/**/*.c"))
        if not all([build(tree, sources, f"{out}/{name}", objects if name == "meshnode" else ())
                    for name, sources in programs.items()]):
            return False
        # The third test uses every workflow of libmeshsync-ml.
        names = ["examples", "bundle"] + (["internal_collections"] if "ml" in programs else [])
        results = [run_e2e(release, name, MESHNODE=f"{out}/meshnode", MESHSYNC_EXAMPLES=out)
                   for name in names]
        results += [run([f"{out}/{name}", f"{out}/{name}-data"])
                    for name in ("notes", "ml") if name in programs]
        return all(results)


def with_meshnode(release: str, names: Iterable[str]) -> bool:
    reworded_tree(release)
    failed = [name for name in names if not run_e2e(release, name, MESHNODE=f"{BUILD}/meshnode")]
    if failed:
        print(f"failed tests of release {release}: {', '.join(failed)}")
    return not failed


def cli(release):
    return with_meshnode(release, CLI_TESTS[release])


def services(release: str) -> bool:
    return with_meshnode(release, SERVICE_TESTS[release])


def tests_in(release: str, folder: str) -> list[str]:
    return [os.path.basename(path)[len("test_"):-len(".py")]
            for path in files(source_tree(release), f"{folder}/test_*.py")]


def all_cli(release: str) -> bool:
    names = [name for name in tests_in(release, "tests/e2e") if name not in NOT_PROGRAMS]
    return with_meshnode(release, names + [name for name in tests_in(release, "tests/connect")
                                           if name in DRIVER_TESTS])


def run_python(arguments, cwd, **env):
    return run([sys.executable, *arguments], cwd, PYTHONPATH=f"{BUILD}/python",
               PATH=f"{BUILD}:{os.environ['PATH']}", **env)


def run_pytest(release, names, **env):
    groups = {}
    for name in names:
        groups.setdefault(switch(release, "python", name), []).append(
            f"bindings/python/tests/test_{name}.py")
    chosen = ["-k", f"not ({' or '.join(PYTHON_CORRECTED)})"] if release == "0.2" else []
    return all([run_python(["-m", "pytest", "-q", "-p", "no:cacheprovider", *tests, *chosen],
                           reworded_tree(release), MESHSYNC_COMPAT=compat, **env)
                for compat, tests in groups.items()])


def python(release, names=()):
    with tempfile.TemporaryDirectory() as folder:
        return all([run_pytest(release, names or PYTHON_TESTS[release],
                               MESHSYNC_WITHOUT="torch polars pandas pyarrow"),
                    run_python([f"{source_tree(release)}/examples/hello.py"], folder)])


def all_python(release: str) -> bool:
    return python(release, [name for name in tests_in(release, "bindings/python/tests")
                            if not name.startswith(("oracle_", "cluster_", "spark"))])


def integrations(release):
    """Needs a Python that has fsspec, MLflow and OpenLineage."""
    return run_pytest(release, ["integrations"], MESHSYNC_WITH_ALL="1")


if __name__ == "__main__":
    part = {"examples": examples, "cli": cli, "services": services, "python": python,
            "integrations": integrations, "all-cli": all_cli, "all-python": all_python}[sys.argv[2]]
    sys.exit(0 if part(sys.argv[1]) else 1)
