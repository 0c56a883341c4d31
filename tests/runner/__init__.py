# SPDX-License-Identifier: Apache-2.0
"""Runs the jobs that tests/plan.py defines, for tests/run.py and tests/soak.py."""
