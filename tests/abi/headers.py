#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that each public header compiles on its own without warnings. C headers are compiled as
C11 and C++17. C++ headers are also compiled with a second compiler and standard, with and without
exceptions."""

import glob
import os
import subprocess
import sys

C = "cc -std=c11 -xc".split()
CXX = "c++ -std=c++17 -xc++ -Wold-style-cast -Wzero-as-null-pointer-constant".split()
FLAGS = "-Wall -Wextra -Wpedantic -Wundef -Wshadow -Werror -fsyntax-only -Iinclude".split()
# The test of the headers for C++ uses all of them. The build compiles it by g++ as C++17.
ALL_OF_CXX = "tests/unit/api/test_cpp.cpp"
OTHERS = ("g++ -std=c++20 -fno-exceptions -Wold-style-cast", "clang++ -std=c++17 -Wold-style-cast")


def main():
    os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
    tries = [(compiler.split(), ALL_OF_CXX, "") for compiler in OTHERS]
    for path in sorted(glob.glob("include/meshsync/*.h*")):
        header = path[len("include/"):]
        # Twice, for its guard; and something, for headers of macros alone.
        text = f"#include <{header}>\n#include <{header}>\ntypedef int something;\n"
        compilers = (C, CXX) if path.endswith(".h") else (CXX,)
        tries += [(compiler, "-", text) for compiler in compilers]
    failures = 0
    for compiler, source, text in tries:
        done = subprocess.run([*compiler, *FLAGS, source], input=text, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if done.returncode != 0:
            failures += 1
            print(f"{text or source} with {' '.join(compiler[:2])}:\n{done.stdout}")
    print(f"headers: {len(tries)} compilations, {failures} failed")
    return 1 if failures or not tries else 0


if __name__ == "__main__":
    sys.exit(main())
