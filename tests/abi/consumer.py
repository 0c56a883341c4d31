#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Installs the library and builds C and C++ programs against it with pkg-config and with CMake:
linked to the shared library, to the static library, and fully statically. The CMake build is also
tried from a git repository. Also checks that DESTDIR and the directory variables are respected,
that uninstall leaves no files, and that missing packages are reported by name.
usage: consumer.py MAKE [ARGUMENT...]"""

import glob
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.join(HERE, "..", "..")
DOCUMENTS = "share/doc/meshsync/"  # Below it lies what lies in the tree.


class Failed(Exception):
    pass


def run(argv, **env):
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.STDOUT, env={**os.environ, **env}, check=False)
    if done.returncode != 0:
        raise Failed(f"{' '.join(argv)}: exit code {done.returncode}\n{done.stdout}")
    return done.stdout


def files_below(folder):
    return sorted(os.path.relpath(os.path.join(at, name), folder)
                  for at, _, names in os.walk(folder) for name in names)


def expected_files():
    names = []
    with open(os.path.join(HERE, "installed.golden"), encoding="utf-8") as file:
        for line in file.read().split():
            if "*" in line:
                folder = DOCUMENTS if line.startswith(DOCUMENTS) else ""
                names += [folder + path for path in glob.glob(line[len(folder):])]
            else:
                names.append(line)
    return sorted(names)


def check_staged(make, scratch):
    """DESTDIR: what goes where, and that uninstall takes all of it away."""
    stage = os.path.join(scratch, "stage")
    where = [f"DESTDIR={stage}", "PREFIX=/opt/mesh", "libdir=/opt/mesh/lib/deep"]
    run([*make, *where, "install"])
    found = [path.replace("opt/mesh/lib/deep/", "opt/mesh/lib/") for path in files_below(stage)]
    wanted = [f"opt/mesh/{path}" for path in expected_files()]
    if sorted(found) != wanted:
        raise Failed(f"installed: missing {sorted(set(wanted) - set(found))}, "
                     f"not expected {sorted(set(found) - set(wanted))}")
    with open(f"{stage}/opt/mesh/lib/deep/pkgconfig/meshsync.pc", encoding="utf-8") as file:
        text = file.read()
    if "libdir=/opt/mesh/lib/deep\n" not in text or stage in text or "@" in text:
        raise Failed(f"meshsync.pc:\n{text}")
    check_manual(f"{stage}/opt/mesh")
    run([*make, *where, "uninstall"])
    if files_below(stage):
        raise Failed(f"uninstall left {files_below(stage)}")


def check_core_alone(make, scratch):
    """The core installs without libmeshsync-ml and its dependencies, and CMake says so."""
    prefix = os.path.join(scratch, "core")
    run([*make, f"PREFIX={prefix}", "install-lib"])
    found = run(["readelf", "-d", f"{prefix}/lib/libmeshsync.so"]) + " ".join(files_below(prefix))
    if extra := re.findall(r"jansson|pcre|meshsync-ml|rules\.h", found):
        raise Failed(f"the core alone has {extra}")
    try:
        check_cmake("core-only", scratch, f"-DCMAKE_PREFIX_PATH={prefix}")
    except Failed as problem:
        if "libmeshsync-ml is not installed" in str(problem):
            return
        raise
    raise Failed("CMake finds the component ml, which is not installed")


def check_manual(prefix):
    """The manual page has every command with its options, and says where the manual is."""
    with open(f"{prefix}/share/man/man1/meshnode.1", encoding="utf-8") as file:
        page = file.read().replace("\\-", "-")
    commands = [json.loads(line)
                for line in run([f"{prefix}/bin/meshnode", "help", "--json"]).splitlines()]
    sections = {part.partition("\n")[0].strip(): part for part in page.split("\n.SS meshnode ")}
    missing = [(command["name"], wanted) for command in commands
               for wanted in (command["name"], *(f"--{option['name']}\\fR" for option in
                                                 command["options"] if not option["common"]))
               if wanted not in sections.get("{name} {arguments}".format(**command).strip(), "")]
    odd = re.findall(r"^(?:'|\.(?!\w\w\b)).*$", page, re.MULTILINE)
    if not commands or missing or odd or "/opt/mesh/share/doc/meshsync" not in page:
        raise Failed(f"meshnode.1: missing {missing}, odd {odd}")


def build_and_run(name, argv, scratch, **env):
    """Compiles a copy of the program far from the tree, runs it on a new folder."""
    program = os.path.join(scratch, name)
    run([*argv, "-o", program], **env)
    print(f"{name}: {run([program, os.path.join(scratch, name + '-data')], **env).strip()}")
    return program


def check_consumers(make, scratch):
    prefix = os.path.join(scratch, "usr")
    run([*make, f"PREFIX={prefix}", "install"])
    lib = os.path.join(prefix, "lib")
    env = {"PKG_CONFIG_PATH": os.path.join(lib, "pkgconfig")}
    source = shutil.copy(os.path.join(HERE, "consumer", "main.c"), scratch)
    strict = "-Wall -Wextra -Wpedantic -Werror".split()

    def flags(*options, package="meshsync"):
        return run(["pkg-config", *options, package], **env).split()

    shared = flags("--cflags", "--libs")
    if any(flag in shared for flag in ("-luv", "-llmdb", "-lsodium")):
        raise Failed(f"a user of the shared library is told of its insides: {shared}")
    c = ["cc", "-std=c11", *strict, source]
    cxx = ["c++", "-std=c++17", *strict, "-xc++", source, "-xnone"]
    program = build_and_run("shared-c", c + shared, scratch, LD_LIBRARY_PATH=lib, **env)
    if "libmeshsync.so.0" not in run(["readelf", "-d", program]):
        raise Failed("the program does not ask for libmeshsync.so.0")
    build_and_run("shared-cxx", cxx + shared, scratch, LD_LIBRARY_PATH=lib, **env)
    ml = ["cc", "-std=c11", *strict, shutil.copy(os.path.join(HERE, "consumer", "ml.c"), scratch)]
    build_and_run("shared-ml", ml + flags("--cflags", "--libs", package="meshsync-ml"), scratch,
                  LD_LIBRARY_PATH=lib)
    check_cmake("installed", scratch, f"-DCMAKE_PREFIX_PATH={prefix}")

    # Without the shared library there, -lmeshsync is the static one.
    for path in glob.glob(os.path.join(lib, "libmeshsync*.so*")):
        os.unlink(path)
    static = flags("--static", "--cflags", "--libs")
    build_and_run("static-c", c + static, scratch, **env)
    build_and_run("static-ml", ml + flags("--static", "--cflags", "--libs", package="meshsync-ml"),
                  scratch)
    notes = ["c++", "-std=c++17", *strict, "examples/notes.cpp"]
    build_and_run("static-cxx-header", notes + static, scratch, **env)
    # The C library warns that looking up names still takes shared parts of it: no -Werror here.
    build_and_run("all-static-c", ["cc", "-std=c11", source, "-static"] + static, scratch, **env)


def check_cmake(name, scratch, where, prepare=None):
    """Builds the CMake project of the consumer, and runs its programs."""
    folder = os.path.join(scratch, name)
    run(["cmake", "-S", os.path.join(HERE, "consumer"), "-B", folder, where])
    if prepare:
        prepare(folder)
    run(["cmake", "--build", folder])
    for program in ("shared", "static", "ml", "ml_static"):
        run([f"{folder}/{program}", f"{folder}/{program}-data"])
        print(f"cmake, {name}, {program}: runs")


def check_fetched(scratch):
    """FetchContent from a git repository that has what the library is made of, and no more."""
    repository = os.path.join(scratch, "repository")
    for folder in ("cmake", "include", "lib", "mk", "pkgconfig"):
        shutil.copytree(folder, os.path.join(repository, folder))
    shutil.copy("Makefile", repository)
    git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    run(["git", "init", "-q", "-b", "main", repository])
    run([*git, "add", "."])
    run([*git, "commit", "-q", "-m", "All"])

    def take_objects(folder):
        """The same objects as here, so that they need not be compiled once more."""
        out = f"{folder}/_deps/meshsync-build/make"
        with open(f"{folder}/CMakeCache.txt", encoding="utf-8") as file:
            compiler = re.search(r"^CMAKE_C_COMPILER:\w+=(.*)$", file.read(), re.MULTILINE).group(1)
        run(["make", f"O={out}", f"CC={compiler}", f"{out}/flags"])
        for path in glob.glob("build/hot-sections"):
            shutil.copy(path, out)
        shutil.copytree("build/obj/lib", f"{out}/obj/lib", copy_function=shutil.copyfile)
        for path in glob.glob(f"{out}/obj/**/*.o", recursive=True):
            os.utime(path)  # Newer than the generated sources beside them.
    check_cmake("fetched", scratch, f"-DREPOSITORY=file://{repository}", take_objects)


def check_missing_named(make, scratch):
    """All that is missing is named at once, before anything is built, and only what is needed."""
    for goal, ml in (("install-lib", False), ("install-ml", True), ("all", True)):
        ask = [*make, f"O={scratch}/nothing", "-n", goal]
        done = subprocess.run(ask, env={**os.environ, "PKG_CONFIG_LIBDIR": scratch}, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        wanted = ["liblmdb-dev", "libmsgpack-dev", "libsodium-dev", "libuv1-dev", "libzstd-dev"]
        if (done.returncode == 0 or any(name not in done.stdout for name in wanted)
                or any((name in done.stdout) != ml for name in ("libjansson-dev", "libpcre2-dev"))):
            raise Failed(f"make {goal} without packages:\n{done.stdout}")


def check_probed_again(make, scratch):
    """What was installed after a first build is found by the next: 'make demo', 'make check'."""
    config = os.path.join(scratch, "late", "config.mk")
    status = os.path.join(scratch, "status")
    ask = [*make, f"O={os.path.dirname(config)}", f"PACKAGES_STATUS={status}", "-s", "driver-list"]
    run(ask)
    with open(config, "r+", encoding="utf-8") as file:
        lines = file.readlines()
        file.seek(0)
        file.writelines(line for line in lines if "CMOCKA" not in line)
        file.truncate()
    # As old as a first build may be: younger than its rule, older than the packages.
    os.utime(config, (os.path.getmtime("mk/probe.sh") + 0.01,) * 2)
    with open(status, "w", encoding="utf-8"):
        pass
    run(ask)
    with open(config, encoding="utf-8") as file:
        if file.readlines() != lines:
            raise Failed("config.mk does not learn of packages that came after it")


def check_own_flags(make, scratch):
    """Warnings are errors in checks alone, for other compilers warn of more."""
    make = [word for word in make if not word.startswith("WERROR=")]
    for own in ([], ["WERROR=1"]):
        plan = run([*make, "-n", f"O={scratch}/flags", "CFLAGS=-O3", *own, "lib"],
                   WERROR="")
        if ("-Werror" in plan) != bool(own) or "-O3" not in plan:
            raise Failed(f"make CFLAGS=-O3 {' '.join(own)}: -Werror is "
                         f"{'missing' if own else 'there'}, or -O3 is not")


def main():
    make = sys.argv[1:] or ["make"]
    os.chdir(TOP)
    scratch = tempfile.mkdtemp(prefix="msy-")
    try:
        check_probed_again(make, scratch)
        check_own_flags(make, scratch)
        check_missing_named(make, scratch)
        check_staged(make, scratch)
        check_core_alone(make, scratch)
        check_consumers(make, scratch)
        check_fetched(scratch)
    except Failed as problem:
        print(problem)
        return 1
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
