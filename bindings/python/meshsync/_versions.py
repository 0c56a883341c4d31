# SPDX-License-Identifier: Apache-2.0
"""Keeps the pickles of release 0.2 loadable. They refer to this module by name."""

from ._compaction import Compacted
from ._diff import Difference
from ._erasure import Erased
from ._tags import Tag
from ._undo import Undone

__all__ = ["Compacted", "Difference", "Erased", "Tag", "Undone"]
