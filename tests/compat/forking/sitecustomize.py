# SPDX-License-Identifier: Apache-2.0
"""The examples of 0.5 are for a Python that forks its workers. This is the step for them in
docs/guides/upgrading.md."""

import multiprocessing

multiprocessing.set_start_method("fork")
