#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs one end-to-end test from a release's tree. The test's assertions stay as they are, with two
exceptions: JSON objects may have new members, and the checks in CORRECTED may fail. For reworded
messages, see REWORDED in old_programs.py.
usage: run_released_test.py RELEASE PATH [ARGUMENT...]"""

import os
import re
import runpy
import sys

# Checks of a result that a later version corrected on purpose, as patterns of their messages.
CORRECTED = (
    # 0.2 stores integers of any size, and serves more commands at once.
    r"put \S+ registers json 9{20} --json-value",
    r"too many commands at once",
    # 0.2 reports an unknown lag as null. 0.1 reported 0, which reads as "in sync".
    r".*: (status\.)?peers\.lag is NoneType",
    # 0.3 reads a stray quote in an unquoted field, so that file is imported whole.
    r"import \S+ bad \S+/bad.csv --key code .*: code 0,",
    r"bad.csv: what is there: {}",
    r"the rows before an error are there, whole transactions: got 1501,",
    # 0.3 refuses a time before the space existed.
    r"scan \S+ registers --at 2020-01-01",
    r"(what was not there then|before the space there was nothing):",
    # 0.3 stores a file of over 4 MiB instead of refusing it. A later backup warns of that file.
    r"put \S+ registers k --file \S+/large.bin .*: code 0,",
    r"backup copy-.*: standard error: got '[^']*\"1 file left out; [^'}]*}}\\n', wanted ''",
)


def main():
    release, path = sys.argv[1:3]
    corrected = CORRECTED if release in ("0.1", "0.2") else ()
    sys.path[:1] = [os.path.dirname(path), os.path.join(os.path.dirname(path), "..", "e2e")]
    import support  # The release's own.

    strict = support.Shapes.differ

    def differ(self, got, shape, *rest):
        if isinstance(got, dict) and isinstance(shape, dict) and shape:
            got = {key: value for key, value in got.items() if key in shape}
        return strict(self, got, shape, *rest)

    check = support.Checks.that

    def that(self, holds, what, detail=""):
        if not holds and any(re.match(pattern, f"{what}: {detail}") for pattern in corrected):
            return False
        return check(self, holds, what, detail)

    support.Shapes.differ = differ
    support.Checks.that = that
    sys.argv = sys.argv[2:]
    runpy.run_path(path, run_name="__main__")


if __name__ == "__main__":
    main()
