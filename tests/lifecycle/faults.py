# SPDX-License-Identifier: Apache-2.0
"""Shows that the checks can fail. Each function changes real nodes, without telling the model, as a
faulty product would. It returns the check that must notice, and a part of that check's message."""

import json
import re
from collections.abc import Callable
from typing import Any

from events import add_newcomer, go_offline, lose_store, notify
from features.cells import Row
from features.transactions import Series, operations
from sequence import search_log
from shell import Mismatch, Shell
from storage_events import stop_all, survive_damage
from world import World

Proof = tuple[Callable[[], None], str]


def on_founder(world: World, message: str) -> Proof:
    return lambda: world.features[0].check(world.founder), message


def lost_sibling(world: World, feature: Any) -> Proof:
    office, laptop = world.devices[:2]
    key = feature.keys[0]
    go_offline(laptop)
    for device in (laptop, office):
        feature.put(device, key, world.word())
    world.sync(world.devices)
    winner = feature.read(office)[key]
    feature.write(office, key, None)
    feature.write(office, key, winner)
    return on_founder(world, "the siblings|the directory")


def edit_apart(world: World, feature: Any, first: Row, second: Row) -> None:
    office, laptop = world.devices[:2]
    go_offline(laptop)
    feature.edit(laptop, "r1", first)
    feature.edit(office, "r1", second)


def hidden_edit(world: World, feature: Any) -> Proof:
    """The last writer's row wins."""
    old = feature.view(world.founder)["r1"]
    edit_apart(world, feature, feature.words("a"), new := feature.words("b"))
    world.sync(world.devices)
    feature.assign(world.founder, "r1", old | new)
    return on_founder(world, "^the values")


def unlisted_value(world: World, feature: Any) -> Proof:
    edit_apart(world, feature, feature.words("a"), winner := feature.words("a"))
    world.sync(world.devices)
    feature.patch(world.founder, "r1", winner)
    return on_founder(world, "the listed values of r1.a")


def needless_conflict(world: World, feature: Any) -> Proof:
    """An edit also writes a cell that it has not changed."""
    office, laptop = world.devices[:2]
    go_offline(laptop)
    feature.patch(laptop, "r1", {"a": feature.view(laptop)["r1"]["a"]})
    feature.edit(office, "r1", feature.words("a"))
    feature.check_siblings, check = lambda _: None, feature.check_siblings
    world.sync(world.devices)
    return lambda: check(office), "the listed values of r1.a"


def undo_of_whole_row(world: World, feature: Any) -> Proof:
    old = feature.view(world.founder)["r1"]
    feature.try_undo = lambda device, _: feature.assign(device, "r1", old)
    for column in "ab":
        feature.edit(world.founder, "r1", feature.words(column))
    feature.revert_edit(world.founder, world.model.facts[-2])
    return on_founder(world, "^the values")


def removal_wins(world: World, feature: Any) -> Proof:
    office, laptop = world.devices[:2]
    go_offline(laptop)
    feature.put(laptop, "e1", world.word())
    feature.put(office, "e1", None)
    world.sync(world.devices)
    feature.write(office, "e1", None)
    return on_founder(world, "the elements")


def rename_copies(world: World, feature: Any) -> Proof:
    feature.rename(world.founder, "k1", "moved")
    world.sync(world.devices)
    feature.write(world.founder, "k1", feature.view(world.founder)["moved"])
    return on_founder(world, "the values")


def lost_correction(world: World, feature: Any) -> Proof:
    feature.correct(world.founder)
    world.sync(world.devices)
    feature.edit(world.founder, "proof", lambda text: text.replace("the", "teh"))
    return on_founder(world, "the corrected text")


def partial_transaction(world: World, feature: Any) -> Proof:
    feature.record(world.founder, "series", Series(0, 1))
    world.founder.cli("txn lab", json.dumps(json.loads(operations("series", 0))[1:]))
    return on_founder(world, "the orders")


def lost_transaction(world: World, feature: Any) -> Proof:
    world.founder.cli("tag lab before")
    feature.interrupt(world.founder)
    world.start(world.founder)
    world.founder.cli("undo lab --to before")
    return on_founder(world, "^0 transactions")


def late_transaction(world: World, feature: Any) -> Proof:
    feature.record(world.founder, "series", Series(0, 1))
    world.sync(world.devices)
    world.founder.cli("txn lab", operations("series", 0))
    return on_founder(world, "^1 transactions")


def lost_unsent_file(world: World, feature: Any) -> Proof:
    laptop = world.devices[1]
    go_offline(laptop)
    feature.put(laptop, "k4", world.word())
    laptop.cli("space leave --erase lab --force")
    lose_store(world, laptop, set())
    notify(world, "leave --erase", laptop)
    world.join(laptop, world.founder)
    world.sync(world.devices)
    feature.write(world.founder, "k4", None)
    return on_founder(world, "the directory")


def needless_hold(world: World, feature: Any) -> Proof:
    """The node holds a replaced file, although the model believes that it has the history."""
    office = world.founder
    feature.put(office, "k1", world.word())
    world.sync(world.devices)
    office.cli("erase lab folders k1")
    feature.write(office, "k1", None)
    world.shell.save("upload", feature.view(office)["k1"])
    office.cli("put lab folders k1 --file upload --content")
    add_newcomer(world, "member", office)
    world.group.append(newcomer := world.devices[-1])
    world.shell.run("cp", "-aT", "old-copy", f"{newcomer}/folders")
    feature.inherited[newcomer], newcomer.knows = feature.read(newcomer), office.knows
    world.start(newcomer)
    newcomer.cli("wait lab --agreed --peers 1")
    feature.settle(newcomer)
    newcomer.cli("folder sync lab", check=False)  # It fails because of the held file.
    return lambda: feature.check(newcomer), "held.*found.*'k1', 'value-1-x'"


def readable_history(world: World, feature: Any) -> Proof:
    """The erasure only deletes."""
    feature.erase_key = lambda device, name, key: device.cli(f"del lab {name} {key}")
    feature.erase_keys(world.founder, feature.related(feature.keys[0]))
    return on_founder(world, "the history of")


def readable_reference(world: World, feature: Any) -> Proof:
    readable_history(world, feature)
    return lambda: feature.inspect(world.founder), "old reference"


def value_in_encrypted_log(world: World, feature: Any) -> Proof:
    readable_history(world, feature)
    world.founder.stop()
    world.founder.encrypted = True
    world.founder.cli("encrypt --cost minimal")
    return lambda: search_log(world.founder, world.model.destroyed()), "values in"


def wrong_version(world: World, feature: Any) -> Proof:
    """A pin leads to the files of the next version."""
    feature.act(world.founder)
    old, new = feature.versions(world.founder)
    old.pin = new.pin
    return on_founder(world, "the files of push-")


def missing_source(world: World, feature: Any) -> Proof:
    feature.record(world.founder, "file:///logs/forgotten", True)
    feature.act(world.founder)
    return on_founder(world, "the inputs of")


def unreported_damage(world: World, _: Any) -> Proof:
    """The verification passes without reading anything."""
    stop_all(world)
    notify(world, "jobs", office := world.founder)
    cli = office.cli
    vars(office)["cli"] = lambda line, **more: cli("id" if "verify" in line else line, **more)
    return lambda: survive_damage(world, world.devices[-1], "packs", "lost"), "pull job/lab"


def broken_tag(world: World, feature: Any) -> Proof:
    """The prune overlooks an offline tag, and its author never looks again."""
    stop_all(world)
    notify(world, "jobs", office := world.founder)
    feature.act(office)
    laptop = world.devices[1]
    cli = laptop.cli
    vars(laptop)["cli"] = lambda line, **more: cli(
        "id" if line.endswith("--detach") else line, **more)
    feature.prune(office, laptop, "prune after an offline tag")
    [version] = feature.tags(laptop).values()
    return lambda: feature.run_job(version), "pull job/lab"


FAULTS = {f"{fault.__name__.replace('_', ' ')} in {name}": (fault, name) for fault, names in (
    (lost_sibling, "tables files folders"), (removal_wins, "sets"),
    (hidden_edit, "cells"), (unlisted_value, "cells"), (needless_conflict, "cells"),
    (undo_of_whole_row, "cells"),
    (rename_copies, "files"), (lost_correction, "text"), (partial_transaction, "transactions"),
    (lost_transaction, "transactions"), (late_transaction, "transactions"),
    (lost_unsent_file, "folders"), (needless_hold, "folders"),
    (readable_history, "tables cells files"), (readable_reference, "files"),
    (missing_source, "lineage"), (unreported_damage, "versions"), (broken_tag, "versions"),
    (wrong_version, "versions"), (value_in_encrypted_log, "tables")) for name in names.split()}


def is_noticed(shell: Shell, name: str) -> bool:
    fault, feature = FAULTS[name]
    seed, route = (1, "storage") if fault in (unreported_damage, broken_tag) else (0, "direct")
    world = World(shell, seed, route, only=[feature])
    world.set_up()
    check, message = fault(world, world.features[0])
    shell.is_patient = False
    try:
        check()
    except Mismatch as mismatch:
        if not re.search(message, str(mismatch)):
            raise
        return True
    return False
