# SPDX-License-Identifier: Apache-2.0
"""Federated tasks, which sum vectors from several sites securely, and privacy budgets."""

from __future__ import annotations

import json
import logging
import math
import numbers
import sys
import time
import warnings
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, NamedTuple

from . import _arguments, _core
from ._arguments import U64_MAX, flag, integer, span, text, texts, warn
from ._errors import Invalid, NotFound, Refused, Timeout, WrongState
from ._escape import escaped
from ._task_forms import batches, layout_of, rebuild

_PHASES = ("starting", "open", "closed", "finished")


class Budget(NamedTuple):
    """A limit on what all tasks together reveal about each person in a device's data set."""

    name: str
    device: str
    epsilon: float
    delta: float
    spent: float
    """The epsilon of all submissions so far."""
    remaining: float
    """The largest epsilon of one more task. It exceeds epsilon - spent, as costs add up slowly."""


class TaskStatus(NamedTuple):
    """The progress of a task, as far as this node knows."""

    round: int
    phase: str
    """"starting", "open" for inputs, "closed", or "finished" after the last round."""
    inputs: int
    contributes: bool
    """Whether this device is a contributor."""
    submitted: bool
    """Whether it has an input in this round."""
    noise: float
    """The standard deviation of the noise in each value of a sum."""
    summary: str

    def __str__(self) -> str:
        return escaped(self.summary)


class Submitted(NamedTuple):
    """The exact numbers of submitted and clipped rows. Noise does not cover them."""

    rows: int
    clipped: int


@dataclass(frozen=True, eq=False)
class TaskResult:
    """The outcome of a round."""

    mean: Any
    """The sum divided by max(count, 1), in the form of the inputs.
    Tables, Series and named tuples give a float64 array, unless the task has `like`."""
    count: float
    """The total weight, with noise if the task has any."""
    inputs: int
    """The number of contributors in the sum."""
    included: bool
    """Whether this device is one of them."""
    void: str | None
    """Why the round has no sum, or None. Reading the values of such a round raises Invalid."""
    _vector: Any = field(default=None, repr=False)
    _layout: dict[str, Any] | None = field(default=None, repr=False)

    @property
    def vector(self) -> Any:
        """The mean as one float64 array, without rounding to the dtypes of the inputs."""
        return self.mean if self._vector is None else self._vector

    @property
    def named(self) -> Any:
        """The mean with its names, for every form of input, or None if it has no names."""
        return rebuild(self._layout, self.vector, typed=True) if self._layout else None

    @property
    def sum(self) -> Any:
        """The weighted sum of the clipped rows, with noise if the task has any, in float64."""
        total = self.vector * max(self.count, 1)
        if self._layout is None or self._layout.get("positional"):
            return total
        return rebuild(self._layout, total, typed=False)


class _VoidResult(TaskResult):
    """Raises only when its values are read, so that a loop can test `void` and continue."""

    def __init__(self, round: int, inputs: int, included: bool, void: str) -> None:
        vars(self).update(_round=round, count=0.0, inputs=inputs, included=included, void=void)

    def __repr__(self) -> str:
        return f"TaskResult(void={self.void!r})"

    @property
    def mean(self) -> Any:
        raise Invalid(escaped(f"round {vars(self)['_round']} is void, so it has no mean: "
                              f"{self.void}; test result.void to skip such a round"))

    named = mean


def _real(name: str, value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, numbers.Real):
        raise TypeError(f"{name} must be a number, not {value!r}")
    if not math.isfinite(value):
        raise Invalid(f"{name} must be finite, not {value!r}")
    return float(value)


def _notify(message: str) -> None:
    level = 2
    while sys._getframe(level - 1).f_back and sys._getframe(level - 1).f_globals is globals():
        level += 1
    warnings.warn(escaped(message), RuntimeWarning, stacklevel=level)


def _poll(ready: Callable[[], object], timeout: float) -> bool:
    """Call `ready` until it returns a true value, less often the longer that takes."""
    start = time.monotonic()
    while not ready():
        waited = time.monotonic() - start
        if waited >= timeout:
            return False
        time.sleep(min(0.005 + waited / 10, 0.2))
    return True


@dataclass(frozen=True)
class TaskStep:
    """One round in the iteration over a Task."""

    round: int
    open: bool
    """Whether the round was waiting for this device's input when the iteration reached it."""
    _task: Task = field(repr=False)
    _timeout: float = field(repr=False)

    def submit(self, rows: Any, *, weight: int = 1) -> Submitted | None:
        """Like Task.submit(), but only warns, and returns None, if the round has closed."""
        try:
            return self._task.submit(self.round, rows, weight=weight)
        except WrongState:
            now = self._task.status()
            if (now.round, now.phase) == (self.round, "open"):
                raise
        _notify(f"round {self.round} closed before this input was ready, so it was not submitted")
        return None

    def result(self) -> TaskResult:
        """Wait for the round's result."""
        return self._task.result(self.round, timeout=self._timeout)


class Task:
    """A federated task, from Space.create_task() or Space.task(). Iterating yields its steps()."""

    id: str
    """The hash of the definition."""
    definition: dict[str, Any]
    """The settings, which each site should review before it takes part."""

    def __init__(self, space: _core.Space, id: str, budget: str | None) -> None:
        self._key = (space, id, budget)
        self.id, self.definition = id.lower(), json.loads(_core.task_definition(self._key))
        self._size, self._rounds = int(self.definition["size"]), int(self.definition["rounds"])

    def __repr__(self) -> str:
        return f"<Task {self.definition['name']!r} {self.id}>"

    def __iter__(self) -> Iterator[TaskStep]:
        return self.steps()

    def status(self) -> TaskStatus:
        """Return the current round, and what it waits for."""
        number, phase, inputs, contributes, submitted, noise, summary = _core.task_status(self._key)
        return TaskStatus(number, _PHASES[phase], inputs, bool(contributes), bool(submitted), noise,
                          summary)

    def _reach(self, number: int, phase: str, timeout: float) -> None:
        goal = (number, _PHASES.index(phase))
        if not _poll(lambda: _core.task_status(self._key)[:2] >= goal, timeout):
            raise Timeout(f"timed out after {timeout:g} s in {self.status()}")

    def _step(self, number: int, timeout: float) -> TaskStep:
        self._reach(number, "open", timeout)
        now = self.status()
        is_open = (now.round, now.phase) == (number, "open")
        return TaskStep(number, is_open and now.contributes and not now.submitted, self, timeout)

    def steps(self, start: int = 1, *, timeout: float = math.inf) -> Iterator[TaskStep]:
        """Yield each round from `start` once it has opened, including those that have finished.

        `timeout` limits each wait for a round or its result, in seconds. Warns at once if the
        budget cannot pay for all remaining rounds.
        """
        timeout, end = _arguments.timeout("timeout", timeout), self._rounds + 1
        try:
            _core.task_check_budget(self._key)
        except (NotFound, Refused) as error:
            _notify(str(error))
        return (self._step(number, timeout)
                for number in range(integer("start", start, 1, end), end))

    def submit(self, round: int, rows: Any, *, weight: int = 1) -> Submitted:
        """Clip, mask and publish this device's input to an open round, and charge its budget.

        Warns if clipping or quantization destroys most of the input.

        Args:
            round: The round, counting from 1.
            rows: A vector, a matrix, a table, one row as a mapping such as a state_dict or as a
                list of arrays, or an iterable of these. Names are matched. Each row is clipped
                separately. With noise, each person must have at most one row.
            weight: How many times each row counts. It must be 1 with noise.

        Raises:
            Invalid: The names or shapes differ from the task's or from another site's.
            Busy: The round is not open yet.
            WrongState: The round is closed.
            Exists: This device has already submitted to it.
            Refused: This device is no contributor, or its budget is missing or spent.
        """
        count, clipped, warning = _core.task_submit(
            self._key, integer("round", round, 1, self._rounds), batches(rows, self.definition),
            integer("weight", weight, 1, U64_MAX))
        if warning:
            _notify(warning)
        return Submitted(count, clipped)

    def result(self, round: int, *, timeout: float = math.inf) -> TaskResult:
        """Wait up to `timeout` seconds for the result of a round.

        Raises Invalid if the inputs of the round differ in their names or shapes.
        """
        import numpy as np

        number = integer("round", round, 1, self._rounds)
        self._reach(number, "finished", _arguments.timeout("timeout", timeout))
        mean = np.empty(self._size)
        count, inputs, included, reason, names, warning = _core.task_result(self._key, number, mean)
        if reason:
            return _VoidResult(number, inputs, bool(included), reason)
        if warning:
            _notify(warning)
        layout = json.loads(names) if names else None
        plain = layout and layout.get("positional")
        return TaskResult(mean if plain or not layout else rebuild(layout, mean, typed=True), count,
                          inputs, bool(included), None, mean, layout)

    def aggregate(self, *, once: bool = False, timeout: float = math.inf) -> bool:
        """Do this aggregator's work until the task is finished, and return whether it is.

        Args:
            once: Do only the work that is due now.
            timeout: Raise Timeout if a round takes longer than this many seconds.
        """
        timeout = _arguments.timeout("timeout", timeout)
        if flag("once", once):
            if timeout != math.inf:
                warn("timeout has no effect with once=True")
            return _core.task_aggregate(self._key)

        def advanced() -> bool:
            return _core.task_aggregate(self._key) or self.status().round > number
        while not _core.task_aggregate(self._key):
            number = self.status().round
            if not _poll(advanced, timeout):
                raise Timeout(f"timed out after {timeout:g} s in {self.status()}")
        return True


class FederatedMixin(_core.Space):
    """Adds federated tasks to Space."""

    def create_task(self, name: str, *, size: int | None = None, clip: float, rounds: int,
                    contributors: Iterable[str], aggregators: Iterable[str],
                    minimum: int | None = None, wait: float | timedelta | str = 600,
                    epsilon: float | None = None, delta: float | None = None,
                    like: Any = None) -> Task:
        """Publish a task that sums the vectors of several devices, and reveals only the sums.

        The same arguments give the same task, so choose a new name for a new run.

        Args:
            name: A label for people.
            size: The number of values in a vector.
            clip: Rows with a larger L2 norm are scaled down to it.
            rounds: The number of sums.
            contributors: The IDs or names of the devices that submit inputs.
            aggregators: Those that unmask each sum. One must be honest. The first is the leader.
            minimum: The fewest inputs in a sum. The default is all contributors.
            wait: How long after its first input a round may close without some contributors.
            epsilon: With `delta`, adds noise for differential privacy over all rounds together.
            delta: It should be well below one divided by the number of people.
            like: An example input, such as a state_dict, in place of `size`. The task declares its
                names, shapes and form, but not its values.
        """
        settings = {"name": text("name", name),
                    "clip": _real("clip", clip), "rounds": integer("rounds", rounds, 1),
                    "contributors": texts("contributors", contributors),
                    "aggregators": texts("aggregators", aggregators),
                    "wait": span("wait", wait).total_seconds()}
        if size is None and like is None:
            raise TypeError("create_task() needs size, or an example input as like")
        if size is not None:
            settings["size"] = integer("size", size, 1)
        if like is not None:
            settings["layout"] = layout_of(like)
        if minimum is not None:
            settings["minimum"] = integer("minimum", minimum, 2)
        for key, value in (("epsilon", epsilon), ("delta", delta)):
            if value is not None:
                settings[key] = _real(key, value)
        return Task(self, _core.task_create(self, json.dumps(settings)), None)

    def task(self, id: str, *, budget: str | None = None, timeout: float = 0) -> Task:
        """Open a task. Passing an ID means trusting the definition that has this hash.

        Args:
            id: The whole ID.
            budget: The budget that pays for submissions. A task without noise is then refused.
            timeout: How long to wait for the definition to arrive, in seconds.
        """
        key = (self, text("id", id), None if budget is None else text("budget", budget))

        def arrived() -> bool:
            try:
                return bool(_core.task_definition(key))
            except NotFound:
                return False
        _poll(arrived, _arguments.timeout("timeout", timeout))
        return Task(*key)

    def tasks(self) -> list[Task]:
        """Return the tasks that any member has published. Warns of malformed ones."""
        found, last = [], ""
        while last := _core.task_next(self, last) or "":
            try:
                found.append(Task(self, last, None))
            except Invalid as error:
                _notify(f"task {last} is malformed: {error}")
        return found

    def ledger(self) -> list[Budget]:
        """Return each budget as its device signed it with its latest input to this space."""
        found = []
        for entry in _core.ledger(self):
            if isinstance(entry, str):
                _notify(entry)
            else:
                found.append(Budget(*entry))
        return found


class BudgetMixin(_core.Node):
    """Adds privacy budgets to Node."""

    def budget(self, name: str) -> Budget:
        """Return one of this device's privacy budgets. Raises NotFound if it is not set."""
        return Budget(*_core.budget(self, text("name", name)))

    def set_budget(self, name: str, *, epsilon: float, delta: float,
                   spent: float | None = None) -> Budget:
        """Create a privacy budget or change its limit. This never lowers what it has spent.

        A restored node must have heard from every member and find a published total,
        unless `spent` gives the epsilon that the budget is known to have used.
        """
        known = () if spent is None else (_real("spent", spent),)
        may_resume = False
        if spent is None:
            try:
                self.budget(name)
            except NotFound:
                may_resume = True
        budget = Budget(*_core.budget(self, text("name", name), _real("epsilon", epsilon),
                                      _real("delta", delta), *known))
        if may_resume and budget.spent > 0:
            logging.getLogger("meshsync").warning(
                "budget %r resumes from the published epsilon %.4g; if this device has spent "
                "more, set it again with spent=", name, budget.spent)
        return budget
