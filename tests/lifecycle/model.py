# SPDX-License-Identifier: Apache-2.0
"""The model: a list of facts, of which each device knows a subset. The facts about one key that no
known fact replaces are siblings, and the latest of them wins. The model never learns from the
product which facts have arrived."""

import dataclasses
from typing import Any


@dataclasses.dataclass(eq=False, repr=False)
class Fact:
    topic: str
    key: str
    value: Any  # None for a deletion or an erasure.
    author: str
    replaces: set[Fact]
    may_replace: set[Fact] = dataclasses.field(default_factory=set)  # They were on their way.
    version: str = ""  # The commit, if the test may undo it.
    ahead_s: int = 0  # It is dated this far in the future.
    synced: bool = False  # Its author has been through a sync since.
    erased_by: set[Fact] = dataclasses.field(default_factory=set)
    holds: set[str] = dataclasses.field(default_factory=set)  # All words of an edited row.


class Model:
    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self.excluded: list[Fact] = []  # Nodes keep these, in case their author is reinstated.

    def discard(self, facts: set[Fact]) -> None:
        self.facts = [fact for fact in self.facts if fact not in facts]
        for fact in self.facts:
            fact.erased_by -= facts

    def exclude(self, facts: list[Fact]) -> None:
        self.excluded += facts
        self.discard(set(facts))

    def destroyed(self) -> list[str]:
        """The erased values. A copy that had not reached the erasing node survives an erasure."""
        copies = [fact.value for fact in self.excluded]
        copies += [word for fact in self.facts + self.excluded for word in fact.holds
                   if not fact.erased_by or fact in self.excluded]
        return sorted({word for fact in self.facts if fact.erased_by and fact.value
                       for word in fact.holds or [fact.value] if word not in copies})

    def about(self, topic: str, key: str | None = None) -> list[Fact]:
        return [fact for fact in self.facts if fact.topic == topic and key in (None, fact.key)]

    def siblings(self, topic: str, known: set[Fact],
                 at: set[Fact] | None = None) -> dict[str, list[Fact]]:
        """The live facts on a device that knows some, now or at the version that `at` forms."""
        visible = [fact for fact in self.about(topic) if fact in (known if at is None else at)]
        replaced = {old for fact in visible for old in fact.replaces}
        live: dict[str, list[Fact]] = {}
        for fact in sorted(visible, key=lambda fact: fact.ahead_s):
            if fact.value is not None and fact not in replaced and not fact.erased_by & known:
                live.setdefault(fact.key, []).append(fact)
        return dict(sorted(live.items()))

    def view(self, topic: str, known: set[Fact], at: set[Fact] | None = None) -> dict[str, Any]:
        return {key: facts[-1].value for key, facts in self.siblings(topic, known, at).items()}
