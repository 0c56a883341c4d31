# SPDX-License-Identifier: Apache-2.0
"""Runs examples/ml_loop.py, which needs scikit-learn, with a bad batch and with a good one."""

import os
import re
import runpy

from test_docs import ROOT, read_page

main = runpy.run_path(os.path.join(ROOT, "examples", "ml_loop.py"))["main"]


def test_the_tutorial_shows_the_output(capsys):
    main()
    printed = capsys.readouterr().out
    shown = re.findall(r"```text\n(.*?)```", read_page("tutorial/ml-loop.md"), re.DOTALL)
    assert re.split(r"\n?^\d\. .*\n", printed, flags=re.MULTILINE)[1:] == shown


def test_the_same_samples_pass_if_they_are_measured_correctly(capsys):
    main(zoom=1)
    printed = capsys.readouterr().out
    assert "\n0 of 300" in printed and "DRIFT" not in printed
    assert all(text in printed for text in ("van serves v1", "clinic serves v2", "is active"))
