# SPDX-License-Identifier: Apache-2.0
"""The model: a list of facts, of which each device knows a subset. Of the facts about one key, the
latest applies. The model never learns from the product which facts have arrived."""

import dataclasses
from typing import Any


@dataclasses.dataclass(eq=False)
class Fact:
    topic: str
    key: str
    value: Any  # None for a deletion or an erasure.
    author: str
    version: str = ""  # The commit, if the test may undo it.
    concurrent: bool = False  # Its author may have lacked an earlier fact about the key.
    synced: bool = False  # Its author has been through a sync since.
    erased_by: "Fact | None" = None


class Model:
    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self.excluded: list[Fact] = []  # Nodes keep these, in case their author is reinstated.

    def exclude(self, facts: list[Fact]) -> None:
        self.excluded += facts
        self.facts = [fact for fact in self.facts if fact not in facts]

    def destroyed(self) -> list[str]:
        """The erased values. A copy that had not reached the erasing node survives an erasure."""
        copies = [fact.value for fact in self.excluded]
        return sorted({fact.value for fact in self.facts
                       if fact.erased_by and fact.value and fact.value not in copies})

    def about(self, topic: str, key: str | None = None) -> list[Fact]:
        return [fact for fact in self.facts if fact.topic == topic and key in (None, fact.key)]

    def view(self, topic: str, known: set[Fact], at: set[Fact] | None = None) -> dict[str, Any]:
        """The values on a device that knows some facts, now or at the version that `at` forms."""
        visible = known if at is None else at
        latest = {fact.key: fact for fact in self.about(topic) if fact in visible}
        return {key: fact.value for key, fact in sorted(latest.items())
                if fact.value is not None and fact.erased_by not in known}
