# SPDX-License-Identifier: Apache-2.0
"""Creates version 1 spaces, which users still have but can no longer create."""

import meshsync as ms

PLAN_VERSION_1_FOR_TESTS = 101


def version_1_space(node: ms.Node, name: str) -> ms.Space:
    ms._core.access_create(node, name, PLAN_VERSION_1_FOR_TESTS, False, None, False)
    return node.space(name)
