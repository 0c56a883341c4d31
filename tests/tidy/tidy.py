#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the project rules that compilers do not: layering, lengths, names, banned calls, comments
and terminology. With --canaries, checks that each rule rejects a file written to break it."""

import argparse
import functools
import glob
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import bindings  # noqa: E402
import messages  # noqa: E402
import rules  # noqa: E402
import terms  # noqa: E402
from source import LAYERS, Source, find, include_name, load, module_of  # noqa: E402

ROOTS = ("include", "lib", "programs", "examples", "tests", "bench", "bindings", "mk", "pkgconfig",
         ".ci")
SKIPPED = ("__pycache__", "corpus", "build")
TEXTS = (".c", ".h", ".py", ".sh", ".mk", ".mjs")
GATES = []
# A variable at the left margin that is neither const nor only declared.
KEPT = re.compile(r"(?:static\s+)?(?!const\b|inline\b|typedef\b|extern\b)"
                  r"(?:(?:struct|enum|unsigned|volatile)\s+)?(?!const\b|struct\b|enum\b)"
                  r"\w+\s+\**(\w+)"
                  r"(?:\[[^\]]*\])*\s*(?:=|;)")


def gate(function):
    """Registers a gate: given a Source and all paths, it yields (line number, complaint)."""
    GATES.append(function)
    return function


# Layering.

def is_internal(header, paths):
    return any(f"{root}/{header}" in paths for root in ("lib", *(f"lib/{name}" for name in LAYERS)))


def may_include(folder, header):
    target = header.split("/")[0]
    allowed = rules.MAY_INCLUDE.get(folder, ())
    return target == folder or target in allowed or header in allowed


@gate
def layer(source, paths):
    folder = source.folder()
    if folder is None:
        return
    for number, _, header in source.includes():
        ours = is_internal(header, paths) or header.split("/")[0] in rules.MAY_INCLUDE
        if ours and not may_include(folder, header):
            yield number, f"the module {folder} may not include {header}"


@gate
def public_api_only(source, paths):
    if not source.path.startswith(("programs/", "examples/", "bindings/")):
        return
    for number, _, header in source.includes() if source.is_c else ():
        shared = source.path.startswith("programs/meshnode/") and header in rules.MESHNODE_UTILITIES
        shared |= source.path.startswith("bindings/python/") and header in rules.PYTHON_UTILITIES
        if is_internal(header, paths) and not shared and not may_include("reader", header):
            yield number, f"{header} is internal to the library: use the public API"


@gate
def foreign(source, paths):
    del paths
    folder = source.folder()
    if folder is None:
        return
    for number, _, header in source.includes():
        home = rules.FOREIGN.get(header) or rules.FOREIGN.get(header.split("/")[0])
        homes = (home,) if isinstance(home, str) else home
        if homes is not None and folder not in homes:
            yield number, f"only {' and '.join(homes)} may include {header}"
        if header in rules.FOREIGN_NEVER:
            yield number, f"nothing in lib/ may include {header}"
        if (folder in rules.CORE and header in rules.NOT_IN_CORE
                and source.path not in rules.CORE_PORTS):
            yield number, f"the core may not include {header}: no threads, clocks or sockets"


@gate
def dotdot(source, paths):
    del paths
    for number, _, header in source.includes() if source.is_c else ():
        if ".." in header.split("/"):
            yield number, f"an include path has '..': {header}"


@gate
def own_header_first(source, paths):
    if source.folder() is None or not source.path.endswith(".c"):
        return
    own = source.path[:-2] + ".h"
    includes = source.includes()
    if own in paths and (not includes or includes[0][2] != include_name(own)):
        yield (includes[0][0] if includes else 1), f"the first include must be {include_name(own)}"


@gate
def public_includes(source, paths):
    del paths
    if not source.path.startswith("include/"):
        return
    for number, _, header in source.includes():
        if not header.startswith("meshsync/") and header not in rules.PUBLIC_MAY_INCLUDE:
            yield number, f"a public header may not include {header}"


# Ownership of state.

@gate
def owners(source, paths):
    del paths
    # lib/contents/transfer cannot include the mesh, and has fetches of its own.
    if source.folder() in (None, "transfer"):
        return
    for number, line in enumerate(source.code, 1):
        for subject in re.findall(r"(?:->|\.)(\w+)->", line):
            homes = rules.OWNERS.get(subject)
            if homes is not None and not source.path.startswith(homes):
                yield number, f"the state of {subject} belongs to {homes[0]}*: use a function"


# Where a function is declared.

@functools.cache
def headers_of_functions():
    """The headers of lib/ that declare each function, by name."""
    headers = {}
    for path in (*(found for name in LAYERS for found in glob.glob(f"lib/{name}/*/*.h")),
                 *glob.glob("lib/sim/*.h")):
        for line in load(path).code:
            match = re.match(r"(?!static|typedef|#| )[\w ]+[ *](msy_\w+)\(", line)
            if match:
                headers.setdefault(match.group(1), set()).add(path)
    return headers


@gate
def declared_in_own_header(source, paths):
    """A function is declared in the header of its own file, or in its module header. A file
    without a header shares one with related files."""
    folder = source.folder()
    if folder is None or not source.path.endswith(".c"):
        return
    own = source.path[:-2] + ".h"
    module_header = f"{os.path.dirname(source.path)}/{folder}.h"
    shared = None
    for function in source.functions():
        found = headers_of_functions().get(function.name(), set())
        if function.signature.startswith("static ") or not found or {own, module_header} & found:
            continue
        header = sorted(found)[0]
        shared = shared or header
        if own in paths or header != shared or module_of(header) != folder:
            yield function.line, f"{function.name()}() is declared in {include_name(header)}"


# Call cycles.

NAMES = re.compile(r"(?<!struct )\b(?:msy|meshsync)_\w+")  # A struct tag is not a call.


@functools.cache
def files_called():
    """The file of lib/ that defines each function, and the files that each file calls."""
    homes = {}
    sources = []
    for path in glob.glob("lib/**/*.c", recursive=True):
        sources.append(load(path))
        for function in sources[-1].functions():
            if not function.signature.startswith("static "):
                homes[function.name()] = path
    return homes, {source.path: called_from(source, homes) for source in sources}


def called_from(source, homes):
    names = set(NAMES.findall("\n".join(source.code)))
    return {homes[name] for name in names if name in homes} - {source.path}


def reached(calls, start):
    """The files that are called from start, or from a file that is."""
    found = set()
    todo = [start]
    while todo:
        fresh = calls.get(todo.pop(), set()) - found
        found |= fresh
        todo.extend(fresh)
    return found


@gate
def circle(source, paths):
    """Files that call each other, directly or through others, are limited to three."""
    del paths
    if source.folder() is None or not source.path.endswith(".c"):
        return
    homes, calls = files_called()
    calls = {**calls, source.path: called_from(source, homes)}
    below = reached(calls, source.path)
    if source.path not in below:
        return
    callers = {}
    for path in below:
        for called in calls.get(path, ()):
            callers.setdefault(called, set()).add(path)
    both = reached(callers, source.path)
    if len(both) > rules.CIRCLE_FILES_MAX:
        yield 1, "these files call each other in a cycle: " + " ".join(sorted(both))


@gate
def upward_calls(source, paths):
    """The include rules miss a call through a public header."""
    del paths
    order = list(rules.MAY_INCLUDE)
    if source.folder() not in order or not source.path.endswith(".c"):
        return
    above = order[order.index(source.folder()) + 1:]
    homes, _ = files_called()
    for number, match in source.find_in_code(NAMES):
        home = homes.get(match[0], "")
        if module_of(home) in above and home not in rules.CALLED_FROM_BELOW:
            yield number, f"{match[0]}() is in {home}, above {source.folder()}"


# Size and shape.

@gate
def file_length(source, paths):
    del paths
    limit = rules.TEST_LINES_MAX if source.path.startswith("tests/") else rules.FILE_LINES_MAX
    if len(source.lines) > limit:
        yield limit, f"{len(source.lines)} lines, over {limit}"


@gate
def line_shape(source, paths):
    del paths
    for number, line in enumerate(source.lines, 1):
        if len(line) > rules.LINE_COLUMNS_MAX:
            yield number, f"{len(line)} columns, over {rules.LINE_COLUMNS_MAX}"
        if line != line.rstrip():
            yield number, "white space at the end"
        if "\t" in line and not source.path.endswith(("Makefile", ".mk")):
            yield number, "a tab"
    if source.text and not source.text.endswith("\n"):
        yield len(source.lines), "no end of line at the end of the file"


@gate
def function_shape(source, paths):
    del paths
    for function in source.functions() if source.path.endswith(".c") else ():
        lines = len(function.body) - 1
        if lines > rules.FUNCTION_LINES_MAX:
            yield function.line, (f"{function.name()} has {lines} lines, "
                                  f"over {rules.FUNCTION_LINES_MAX}")
        # The error output and a callback's user pointer are not counted.
        count = sum(1 for text in function.parameters()
                    if not text.endswith(("*error", "*user")))
        if (count > rules.PARAMETERS_MAX and not source.path.startswith("tests/")
                and function.name() not in rules.FOREIGN_SIGNATURES):
            yield function.line, (f"{function.name()} has {count} parameters, "
                                  f"over {rules.PARAMETERS_MAX}")
        if function.levels() > rules.LEVELS_MAX:
            yield function.line, (f"{function.name()} is nested {function.levels()} levels deep, "
                                  f"over {rules.LEVELS_MAX}")


@gate
def jumps(source, paths):
    del paths
    for number, match in source.find_in_code(r"goto(?<!\wgoto)\s+(\w+)"):
        if match.group(1) != "out":
            yield number, f"goto {match.group(1)}: the one label is out"


@gate
def macros(source, paths):
    del paths
    inside = False
    for number, line in enumerate(source.code, 1):
        inside = inside or ("#" in line and bool(re.match(r"\s*#\s*define\b", line)))
        if inside and re.search(r"\b(return|goto)\b", line):
            yield number, "a macro that leaves its function"
        inside = inside and line.endswith("\\")


# Names and calls.

CALL = re.compile(r"(?<![\w.>])(\w+)\b *\(")


@gate
def calls(source, paths):
    del paths
    folder = source.folder()
    banned = dict(rules.BANNED_ANYWHERE)
    if folder is not None:
        banned.update(rules.BANNED_IN_LIB)
    if folder in rules.CORE:
        banned.update(rules.BANNED_IN_CORE)
    outside = rules.OUTSIDE_MAY_CALL if folder in rules.OUTSIDE else ()
    for name in (*outside, *rules.MAY_CALL.get(source.path, ())):
        banned.pop(name, None)
    for number, match in source.find_in_code(CALL):
        if match[1] in banned:
            yield number, f"{match[1]}(): {banned[match[1]]}"


@gate
def file_calls(source, paths):
    del paths
    if source.folder() in (None, "fs"):
        return
    names = "|".join(rules.FILE_CALLS)
    pattern = rf"(?<![\w.>])(?:(?:uv_fs_)?({names})\s*\(|SYS_({names})\b)"
    made = [(number, match[1] or match[2]) for number, match in source.find_in_code(pattern)]
    allowed, _ = rules.FILE_CALL_EXCEPTIONS.get(source.path, ((), ""))
    for number, name in made:
        if name not in allowed:
            yield number, f"{name}(): sync and replace files with the functions of fs/fs.h"
    for name in sorted(set(allowed) - {name for _, name in made}):
        yield 1, f"the file does not call {name}(): remove it from FILE_CALL_EXCEPTIONS"


@gate
def reserved_names(source, paths):
    del paths
    if source.folder() is None and not source.path.startswith(("include/", "programs/",
                                                               "examples/")):
        return
    fine = re.compile("|".join(f"(?:{pattern})$" for pattern in rules.RESERVED_OK))
    for number, line in enumerate(source.code, 1):
        if "_" not in line or re.match(r"\s*#\s*include", line):
            continue
        for name in re.findall(r"(?<![\w.])(?:_\w+|[A-Za-z]\w*__\w*)", line):
            if not fine.match(name):
                yield number, f"{name}: names that start with _ or contain __ are reserved"


@gate
def kept_variables(source, paths):
    del paths
    if source.folder() not in rules.CORE:
        return
    for number, line in enumerate(source.code, 1):
        match = KEPT.match(line)
        if match and match.group(1) not in rules.MAY_KEEP.get(source.path, ()):
            yield number, f"{match.group(1)}: the core has no variables outside functions"


def static_variables(source):
    """The line of each static variable outside a function, by name."""
    pattern = re.compile(r"(?:static [^(=]*[ *]|\} )(\w+)(?:\[[^\]]*\])*\s*[=;]")
    return {match[1]: number for number, line in enumerate(source.code, 1)
            if line.startswith(("static ", "} ")) and (match := pattern.match(line))}


@functools.cache
def static_variables_in(folder):
    return {path: static_variables(load(path)) for path in glob.glob(f"{folder}/*.c")}


@gate
def merged_variables(source, paths):
    """A folder is compiled as one unit, in which C silently merges variables of the same name."""
    del paths
    if source.path.startswith(("lib/", "programs/meshnode/", "bindings/")) and source.is_c:
        own = static_variables(source)
        for path, names in static_variables_in(os.path.dirname(source.path)).items():
            for name in own.keys() & names.keys() if path != source.path else ():
                yield own[name], f"{path} also has a variable {name}: rename one"


# Comments.

@gate
def spdx(source, paths):
    del paths
    # Built from two parts, so that this line does not count as a licence tag.
    tag = "SPDX-License-" + "Identifier: Apache-2.0"
    if source.is_c:
        if not source.lines or source.lines[0] != f"/* {tag} */":
            yield 1, "the first line must be the licence"
    elif not any(line in (f"# {tag}", f"// {tag}") for line in source.lines[:2]):
        yield 1, "one of the first two lines must be the licence"


@gate
def comment_style(source, paths):
    del paths
    for number, line in enumerate(source.code, 1):
        if "//" in line:
            yield number, "a comment with //"


@gate
def unfinished(source, paths):
    del paths
    words = "|".join(("TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"))
    for number, match in find(rf"\b({words})\b(?!\(#\d+\))", source.text):
        yield number, f"{match.group(1)} without the number of an issue"


@gate
def machine_paths(source, paths):
    del paths
    for number, match in find(r"/(?<![\w.]/)(?:work|root|home|farm)/\w*", source.text):
        yield number, f"{match.group(0)}: a path of one machine"


@gate
def message_searches(source, paths):
    del paths
    yield from messages.complaints(source.path, source.text)


@gate
def message_flags(source, paths):
    del paths
    yield from messages.command_lines(source.path, source.text)


@gate
def retired_terms(source, paths):
    del paths
    yield from terms.retired(source.path, source.text)


@gate
def opening_comment(source, paths):
    del paths
    name = os.path.basename(source.path)
    is_test = source.path.startswith("tests/") and name.startswith("test_")
    in_scope = is_test or source.path.startswith(("include/", "lib/", "programs/", "examples/",
                                                  "bindings/"))
    if not in_scope or not name.endswith((".c", ".h", ".py")):
        return
    rest = [line for line in source.lines[1:] if line.strip() and "SPDX" not in line]
    if not "".join(rest).startswith(("/*", '"""')):
        yield 2, "a file must start with a comment that says what it is for"


# Public headers.

def declarations(source):
    """(line, comment lines in front, text) of each function that the header exports."""
    for number, line in enumerate(source.code, 1):
        if not line.startswith("MESHSYNC_API "):
            continue
        end = number
        while end < len(source.code) and not source.code[end - 1].rstrip().endswith(";"):
            end += 1
        start = number - 1
        if start > 0 and source.lines[start - 1].strip().endswith("*/"):
            while start > 0 and not source.lines[start - 1].lstrip().startswith("/*"):
                start -= 1
            start -= 1
        yield number, source.lines[start:number - 1], " ".join(source.code[number - 1:end])


@gate
def public_functions(source, paths):
    del paths
    if not source.path.startswith("include/"):
        return
    for number, comment, text in declarations(source):
        for tag in ("@since", "@threads"):
            if not any(tag in line for line in comment):
                yield number, f"a public function without {tag}"
        if re.search(r"\b(bool|_Bool)\b", text):
            yield number, "a public function with a bool"
        if "..." in text:
            yield number, "a public function with varargs"
    if not re.search(r"^ \* @file " + re.escape(os.path.basename(source.path)) + "$", source.text,
                     re.MULTILINE):
        yield 2, "a public header says @file with its own name"


@gate
def public_members(source, paths):
    del paths
    if not source.path.startswith("include/"):
        return
    kind = None
    for number, (line, code) in enumerate(zip(source.lines, source.code), 1):
        opened = re.match(r"(?:typedef\s+)?(struct|enum)\b[^;]*\{\s*$", code)
        if opened:
            kind = opened.group(1)
        elif code.startswith("}"):
            kind = None
        elif kind and re.search(r"[;,]\s*$|\w\s*$", code.rstrip()) and not code.startswith("#"):
            if "/**<" not in line and "MESHSYNC_STATUS_MAP" not in line:
                yield number, "a public member without /**<"
            if kind == "enum" and "=" not in code and "MESHSYNC_STATUS_MAP" not in line:
                yield number, "a public enum constant without its number"


# The whole tree.

def tests_listed(paths):
    """The list of tests is written by hand, so that a deleted test is noticed."""
    with open("mk/tests.mk", encoding="utf-8") as file:
        listed = set(re.findall(r"tests/[\w/.-]+\.c", file.read()))
    kinds = ("tests/unit/", "tests/laws/", "tests/conform/", "tests/sim/", "tests/fault/",
             "tests/history/")
    there = {path for path in paths if path.startswith(kinds) and path.endswith(".c")}
    for path in sorted(there - listed):
        yield f"{path}:1: tests_listed: not in mk/tests.mk"
    for path in sorted(listed - set(paths)):
        yield f"mk/tests.mk:1: tests_listed: {path} is not there"


def retired_terms_elsewhere():
    """Checks the manual and the C++ files, which the other gates do not read."""
    patterns = ("*.md", "docs/**/*.md", "include/**/*.hpp", "examples/*.cpp", "bindings/**/*.pyi",
                "bench/results/*.md")
    for path in sorted(path for pattern in patterns for path in glob.glob(pattern, recursive=True)):
        with open(path, encoding="utf-8") as file:
            for number, complaint in terms.retired(path, file.read()):
                yield f"{path}:{number}: retired_terms: {complaint}"


def message_searches_elsewhere():
    """Checks the languages that the gates do not read."""
    patterns = ("include/**/*.hpp", "bindings/go/**/*.go", "bindings/rust/src/*.rs",
                "programs/**/*.js")
    for path in sorted(path for pattern in patterns for path in glob.glob(pattern, recursive=True)):
        with open(path, encoding="utf-8") as file:
            for number, complaint in messages.complaints(path, file.read()):
                yield f"{path}:{number}: message_searches: {complaint}"


def paths_of_tree():
    paths = ["Makefile"]
    for root in ROOTS:
        for folder, folders, files in os.walk(root):
            folders[:] = [name for name in folders if name not in SKIPPED]
            paths += [os.path.join(folder, name) for name in files]
    scripts = [path for path in paths if path.startswith(".ci/")]
    return sorted(path for path in paths
                  if path.endswith(TEXTS) or path == "Makefile" or path in scripts)


def complaints_of(source, paths):
    for check in GATES:
        for number, words in check(source, paths):
            yield check.__name__, number, words


def check_tree():
    paths = paths_of_tree()
    known = set(paths)
    found = []
    for path in paths:
        found += [f"{path}:{number}: {name}: {words}"
                  for name, number, words in complaints_of(load(path), known)]
    found += tests_listed(known)
    found += bindings.complaints()
    found += retired_terms_elsewhere()
    found += message_searches_elsewhere()
    for line in found:
        print(line)
    print(f"tidy: {len(paths)} files, {len(GATES) + 1} gates, {len(found)} complaints")
    return 1 if found else 0


def canary(path):
    """A canary's first line names the gate and the path it stands for; '@repeat N' repeats the
    line after it. Returns what is wrong with the gate, or None."""
    with open(path, encoding="utf-8") as file:
        head, *lines = file.read().splitlines()
    name, stands_for = head.split()
    text = []
    times = 1
    for line in lines:
        if line.startswith("@repeat "):
            times = int(line.split()[1])
            continue
        text += [line.replace("@tab", "\t").replace("@space", " ")] * times
        times = 1
    source = Source(stands_for, "\n".join(text) + "\n")
    known = {stands_for, "lib/foundation/base/buf.h", "lib/data/store/store.h",
             "lib/data/leaf/leaf.h"}
    if stands_for.endswith(".c"):
        known.add(stands_for[:-2] + ".h")
    found = {gate_name for gate_name, _, _ in complaints_of(source, known)}
    if name == "nothing":
        return f"complains of {', '.join(sorted(found))}" if found else None
    return None if name in found else f"{name} let it pass"


def check_canaries():
    failures = 0
    tried = set()
    paths = sorted(glob.glob(os.path.join("tests", "tidy", "canaries", "*.canary")))
    for path in paths:
        with open(path, encoding="utf-8") as file:
            tried.add(file.readline().split()[0])
        problem = canary(path)
        if problem is not None:
            failures += 1
            print(f"{path}: {problem}")
    for check in GATES:
        if check.__name__ not in tried:
            failures += 1
            print(f"no canary for the gate {check.__name__}")
    for problem in bindings.canary_problems():
        failures += 1
        print(problem)
    listed = list(tests_listed({"tests/unit/test_that_nobody_lists.c"}))
    if not any("nobody_lists" in line for line in listed):
        failures += 1
        print("tests_listed let it pass")
    print(f"tidy: {len(paths)} canaries, {failures} problems")
    return 1 if failures else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--canaries", action="store_true", help="try the gates on bad files")
    args = parser.parse_args()
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
    return check_canaries() if args.canaries else check_tree()


if __name__ == "__main__":
    sys.exit(main())
