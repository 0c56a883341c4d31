# SPDX-License-Identifier: Apache-2.0
"""Edits of the same or adjacent words conflict, as `git merge-file` finds with one word per line.
MESHSYNC_TEXT_PAIRS sets the number of random pairs."""

import itertools
import os
import random
import shutil
import subprocess
from pathlib import Path

import pytest

import meshsync as ms

PAIRS = int(os.environ.get("MESHSYNC_TEXT_PAIRS", "40"))
ADJACENT = ("pay 50 euros now", "pay 20 euros now", "pay 50 yen now")
# A base and two edits whose differences all conflict.
OVERLAPS = [
    ("Refund at most 50 euros.\n", "Refund at most 20 euros.\n", "Refund at most 100 euros.\n"),
    ("Do give advice.", "Never give advice.", "Do not give advice."),
    ("a\r\nDo it\r\n", "a\r\nPlease Do it\r\n", "a\r\nSkip it\r\n"),
    ("Do not ever lie", "Do ever lie", "Do not lie"),
    ("a\nb c d\ne\n", "a\ne\n", "a\nb C d\ne\n"),
    ("a\nb c d\ne\n", "a\ne\n", "a\nb d\ne\n"),
    ("b c d\ne", "e", "c d\ne"),
    ("a\nyes\nz", "a\nno\nz", "a\nok\nz"),
    ("a\nb c\nz", "a\nx\nz", "a\nb\nz"),
    ("a\n不要说谎", "a\n不要说话", "a\n不要撒谎"),
]


@pytest.fixture
def other(tmp_path, space):
    space.texts("t")
    with ms.open(tmp_path / "other", network=False) as node:
        yield node.join(space.invite())


@pytest.fixture(scope="module")
def cases(tmp_path_factory):
    """A base, two edits, and the merges that prefer the first and the second."""
    if not shutil.which("git"):
        pytest.skip("needs Git")
    folder, rng = tmp_path_factory.mktemp("git"), random.Random(1)
    names = (f"w{n}" for n in itertools.count())

    def edit(words):
        at = rng.randint(0, len(words))
        return words[:at] + [next(names) for _ in range(rng.randrange(3))] + words[
            at + rng.randrange(3):]

    def case():
        base = [[next(names) for _ in range(6)] for _ in range(rng.randint(1, 3))]
        ours = [edit(line) for line in base]
        theirs = [new if rng.random() < 0.15 else edit(old)
                  for old, new in zip(base, ours, strict=True)]
        for name, lines in (("base", base), ("ours", ours), ("theirs", theirs)):
            # Git joins conflicts that are up to three lines apart, except with --diff3.
            (folder / name).write_text("".join("\n".join([*line, f"end{n}", ""])
                                               for n, line in enumerate(lines)))
        texts = [base, ours, theirs]
        for side in ("--ours", "--theirs"):
            words = subprocess.check_output(
                ["git", "merge-file", "-p", "--diff3", side, "ours", "base", "theirs"],
                cwd=folder, text=True).split()
            texts.append([list(line) for end, line
                          in itertools.groupby(words, lambda word: "end" in word) if not end])
        ending = rng.choice(["\n", "\r\n"])
        last = rng.choice([ending, ""])
        return [ending.join(map(" ".join, lines)) + last for lines in texts]

    fixed = [(*one, *one[1:]) for one in OVERLAPS] + [
        ("a b\nc d\ne", "a x\ne", "a y\nc d\ne", "a x\ne", "a y\ne"),
        ("a b\nc d e", "x d e", "a b\ny d e", "x d e", "y d e"),
        ("a b\nc d e", "a\nc d e", "a b x\nd e", "a\nd e", "a b x\nd e"),
        ("a b c", "new\nx b c", "y b c", "new\nx b c", "new\ny b c"),
        ("a b c", "new\na b c", "x b c", *["new\nx b c"] * 2),
        ("a b\nc d", "a b\nnew\nc d", "a x\ny d", *["a x\nnew\ny d"] * 2),
        ("a b\nc d\ne f", "a b\ne f", "a x\nc d\ny f", *["a x\ny f"] * 2)]
    fixed += [(a, c, b, e, d) for a, b, c, d, e in fixed]
    return {str(n): one for n, one in enumerate(fixed + [case() for _ in range(PAIRS)])}


def write(texts, cases, column, base=None):
    keys = list(cases)
    for start in range(0, len(keys), 20):
        with texts.space.txn():
            for key in keys[start:start + 20]:
                texts.write(key, cases[key][column], base=base)


def conflicting(cases):
    return {key: set(case[3:]) for key, case in cases.items() if case[3] != case[4]}


def listed(space):
    return {one.key: set(one.values) for one in space.text_conflicts()}


def records(space, key):
    """The fields with removed words, which only their history names."""
    maps = space.maps("t")
    names = {op.key[-1] for change in maps.history(key) for op in change.ops}
    found = {name: maps[key].get(name) for name in names
             if name.startswith("\udcffedit:\0\0\0\0\0")}
    return {name: value for name, value in found.items() if value is not None}


def diverge(space, other, exchange, cases):
    write(space.texts("t"), cases, 0)
    exchange(space, other)
    write(space.texts("t"), cases, 1)
    write(other.texts("t"), cases, 2)
    exchange(space, other)


def test_offline_edits_conflict_as_in_git(space, other, exchange, cases):
    diverge(space, other, exchange, cases)
    assert listed(space) == conflicting(cases)
    assert repr(space.text_conflicts()) == repr(other.text_conflicts())
    assert repr([one for one in space.conflicts() if isinstance(one, ms.TextConflict)]) == repr(
        space.text_conflicts())
    assert dict(space.texts("t")) == dict(other.texts("t"))
    for key, text in space.texts("t").items():  # Each line has at most one conflict.
        assert set(text.splitlines()) <= {*cases[key][3].splitlines(), *cases[key][4].splitlines()}
    for one in other.text_conflicts():
        assert not one.partial
        one.resolve(cases[one.key][3])
    exchange(space, other)
    assert dict(space.texts("t")) == {key: case[3] for key, case in cases.items()}
    assert listed(space) == {}


def test_stale_writes_conflict_as_in_git(space, cases):
    texts = space.texts("t")
    cases = {key: case for key, case in cases.items()  # Two appends are no conflict here.
             if not all(f"{case[0].split()[-1]} w" in side for side in case[1:3])}
    write(texts, cases, 0)
    base = texts.read("0").version
    write(texts, cases, 1)
    write(texts, cases, 2, base)
    assert [cases[key] for key in listed(space).keys() ^ conflicting(cases).keys()] == []
    assert listed(space)["0"] == set(cases["0"][3:])


@pytest.mark.parametrize(("prefer", "column"), [("target", 3), ("branch", 4)])
def test_branch_merges_equal_gits(space, cases, prefer, column):
    write(texts := space.texts("t"), cases, 0)
    space.branch("t", "draft")
    write(texts, cases, 1)
    write(space.texts("draft"), cases, 2)
    assert space.merge("draft", dry_run=True).conflicts == sorted(conflicting(cases))
    with pytest.raises(ms.Conflict):
        space.merge("draft")
    assert dict(texts) == {key: case[1] for key, case in cases.items()}
    space.compact(keep=0)
    assert space.merge("draft", prefer=prefer).conflicts == sorted(conflicting(cases))
    assert dict(texts) == {key: case[column] for key, case in cases.items()}
    assert listed(space) == {}
    write(space.texts("draft"), {key: ["Top line\n" + case[2]] for key, case in cases.items()}, 0)
    assert {key: cases[key] for key in space.merge("draft", dry_run=True).conflicts} == {}
    space.merge("draft")
    assert {key: sorted(text.splitlines()) for key, text in texts.items()} == {
        key: sorted(["Top line", *case[column].splitlines()]) for key, case in cases.items()}


@pytest.mark.parametrize("prefer", ["target", "branch"])
def test_repeated_merges_and_new_keys(space, prefer):
    space.texts("t")["k"] = "pay 50 euros"
    space.branch("t", "draft")
    sides = {"target": space.texts("t"), "branch": space.texts("draft")}
    for n in range(3):
        sides["target"].update({"k": f"pay 2{n} euros", f"new{n}": "be brief"})
        sides["branch"].update({"k": f"pay 10{n} euros", f"new{n}": "be very kind"})
        wanted = [sides[prefer][key] for key in ("k", f"new{n}")]
        assert space.merge("draft", prefer=prefer).conflicts == ["k", f"new{n}"]
        assert [sides["target"][key] for key in ("k", f"new{n}")] == wanted
    sides["target"]["k"] = sides["branch"]["k"] = "pay no more euros"
    assert space.merge("draft").conflicts == []
    assert (sides["target"]["k"], listed(space)) == ("pay no more euros", {})


def test_an_earlier_conflict_is_not_the_merges(space, other, exchange):
    diverge(space, other, exchange, {"k": ("a b c d e", "a x c d e", "a y c d e")})
    space.branch("t", "draft")
    for name in ("t", "draft"):
        space.texts(name)["k"] = space.texts(name)["k"].replace("e", name)
    space.merge("draft", prefer="branch")
    space.delete_branch("draft")
    assert listed(space) == {"k": {"a x c d draft", "a y c d draft"}}


def test_later_edits_erasure_and_compaction(space, other, exchange, tmp_path):
    space.texts("t")["1"] = OVERLAPS[1][0]
    first_word = min(space.maps("t")["1"])
    diverge(space, other, exchange, {"0": OVERLAPS[0], "1": OVERLAPS[1]})
    space.lists("t")["list"].append(1)
    for key in "01":
        space.texts("t")[key] += "\nBye."
    wanted = {key: {side + "\nBye." for side in OVERLAPS[int(key)][1:]} for key in "01"}
    assert listed(space) == wanted
    space.erase("t", ("1", first_word))
    wanted["1"] = {side.replace("Do", "[...]") for side in wanted["1"]}
    assert listed(space) == wanted
    space.compact(keep=0)
    space.create_bundle(tmp_path / "bundle", encrypt=False)
    space.node.backup(tmp_path / "backup")
    ms.restore(tmp_path / "backup", tmp_path / "restored")
    with ms.open(tmp_path / "restored", network=False) as node:
        assert listed(node.space("lab")) == wanted
    with ms.open(tmp_path / "late", network=False) as node:
        late = node.join(space.invite())
        for site in (other, late):
            site.node.apply_bundle(tmp_path / "bundle", trust=True)
        assert listed(space) == listed(other) == listed(late) == wanted
        assert [one.partial for one in late.text_conflicts()] == [False, True]
        with pytest.raises(ms.Invalid, match="erased words"):
            late.text_conflicts()[1].resolve(max(wanted["1"]))


def test_opposite_resolutions_conflict_again(space, other, exchange):
    diverge(space, other, exchange, {"k": OVERLAPS[0]})
    for site, text in zip((space, other), OVERLAPS[0][1:], strict=True):
        next(site.conflicts()).resolve(text)
    exchange(space, other)
    assert listed(space) == {"k": set(OVERLAPS[0][1:])}


def test_three_devices_with_several_commits(space, other, exchange, tmp_path):
    space.texts("t")["k"] = "pay 50 euros"
    with ms.open(tmp_path / "third", network=False) as node:
        exchange(*(sites := [space, other, node.join(space.invite())]))
        for n, site in enumerate(sites):
            site.texts("t")["k"] = f"pay x{n} euros"
            site.texts("t")["k"] = f"pay {n} euros"
        exchange(*sites)
        assert [listed(site) for site in sites] == [{"k": {f"pay {n} euros" for n in "012"}}] * 3


def test_the_branch_removes_a_word_that_both_sides_added(space):
    space.texts("t").update(dict.fromkeys("abcdef", "Do give advice"))
    space.branch("t", "draft")
    for name in ("t", "draft"):
        space.texts(name).update(dict.fromkeys("abcdef", "Do not give advice"))
    assert space.merge("draft").conflicts == []
    space.texts("draft").update(dict.fromkeys("abcdef", "Do give advice"))
    assert space.merge("draft", prefer="branch").conflicts == list("abcdef")
    assert set(space.texts("t").values()) == {"Do give advice"}


@pytest.mark.parametrize(("busy", "prefer", "column"), [("t", "target", 3), ("draft", "branch", 4)])
def test_merges_equal_gits_after_notes_are_pruned(space, cases, busy, prefer, column):
    cases = dict(list(cases.items())[-PAIRS // 4:])
    base, ours, theirs, wanted = (
        "".join(f"{line}\nend{key}.{n}\n" for key, case in cases.items()
                for n, line in enumerate(case[at].splitlines())) + "run 0 ."
        for at in (0, 1, 2, column))
    (texts := space.texts("t"))["k"] = base
    space.branch("t", "draft")
    texts["k"], space.texts("draft")["k"] = ours, theirs
    for n in range(130):
        space.texts(busy)["k"] = space.texts(busy)["k"].replace(f"run {n}", f"run {n + 1}")
    assert "k" in space.merge("draft", prefer=prefer).conflicts
    assert texts["k"].split("\n") == wanted.replace("run 0", "run 130").split("\n")
    assert listed(space) == {}
    space.texts("draft")["k"] += " Bye"
    assert space.merge("draft").conflicts == []
    assert (texts["k"], listed(space)) == (wanted.replace("run 0", "run 130") + " Bye", {})


def test_line_endings_merge_as_in_release_0_4(space, other, exchange, tmp_path):
    """Nodes of both releases must show one text, even where its line endings could be better."""
    def send(name):
        other.create_bundle(tmp_path / name, encrypt=False)
        space.node.apply_bundle(tmp_path / name, trust=True)

    space.texts("t")["k"] = "a b c"
    exchange(space, other)
    space.texts("t")["k"], other.texts("t")["k"] = "x b c", "b c"
    send("first")
    space.texts("t").write("k", "x b c", base=space.texts("t").read("k").version)
    space.texts("t")["k"], other.texts("t")["k"] = "x b c d", "top\nb c"
    send("second")
    assert space.texts("t")["k"] == "top\nx\nb c d"


def test_a_conflict_outlasts_the_notes_of_later_edits(space, other, exchange):
    diverge(space, other, exchange, {"k": [f"{one}\nrun 0" for one in ADJACENT]})
    texts = space.texts("t")
    first = texts["k"].split("\n")[0]
    with space.txn():
        for n in range(1, 140):
            texts["k"] = f"{first}\nrun {n}"
    exchange(space, other)
    assert other.texts("t")["k"] == f"{first}\nrun 139"
    assert listed(other) == {"k": {f"{one}\nrun 139" for one in ADJACENT[1:]}}


def test_a_tag_recalls_the_words_of_its_own_time(space, other, exchange):
    diverge(space, other, exchange, {"k": ADJACENT})
    space.tag("v1")
    assert (read := space.texts("t").pop("k")) in ADJACENT[1:]
    space.texts("t")["k"] = "other words in those fields"
    assert space.at("v1").texts("t")["k"] == read


@pytest.mark.parametrize("loss", ["erasure", "compaction", "branch"])
def test_a_read_fails_if_the_history_lacks_its_words(space, other, exchange, loss):
    """Without their records, the edits are like those of release 0.5."""
    name, lacking = "t", {"pay 20 [...] now", "pay [...] yen now"}
    space.texts(name)["k"] = ADJACENT[0]
    fields = list(space.maps(name)["k"])
    diverge(space, other, exchange, {"k": ADJACENT, "whole": OVERLAPS[1]})
    for key in ("k", "whole") if loss != "erasure" else ():
        for record in records(space, key):
            del space.maps(name)[key][record]
    space.tag("v1")
    if loss == "erasure":
        for field in fields[1:3]:
            space.erase(name, ("k", field))
    elif loss == "compaction":
        exchange(space, other)
        space.compact(keep=0)
    else:
        space.branch(name, name := "draft")
    texts = space.texts(name)
    assert texts["whole"] == OVERLAPS[1][1]  # The other side needs the history.
    for source in (space,) if loss == "branch" else (space, space.at("v1")):
        with pytest.raises(ms.Error, match="history lacks"):
            source.texts(name)["k"]
        assert (read := source.texts(name).conflicts()[0].text) in lacking
    assert "k" in texts and list(texts) == ["k", "whole"]
    texts["k"] = f"Top\n{read}"
    conflict, _ = texts.conflicts()
    assert conflict.partial and set(conflict.values) == {f"Top\n{one}" for one in lacking}
    with pytest.raises(ms.Conflict, match="replace each"):
        conflict.resolve(conflict.text)
    if loss == "compaction":
        texts["k"] = "pay 20 yen now"
    else:
        conflict.resolve("pay 20 yen now")
    assert (texts["k"], [one.key for one in texts.conflicts()]) == ("pay 20 yen now", ["whole"])


def test_compaction_changes_no_reading(space, other, exchange, cases, tmp_path):
    long = " ".join(f"{n}{'é' * 600}" for n in range(3))
    cases = {**cases, "adjacent": ADJACENT, "long": (f"a {long} b c", "a x b c", f"a {long} y c")}
    diverge(space, other, exchange, cases)
    read, sides = dict(space.texts("t")), listed(space)
    space.tag("v1")
    exchange(space, other)
    space.compact(keep=0)
    space.create_bundle(tmp_path / "bundle", encrypt=False)
    with ms.open(tmp_path / "late", network=False) as node:
        late = node.join(space.invite())
        node.apply_bundle(tmp_path / "bundle", trust=True)
        for source in (space, late, space.at("v1"), late.at("v1")):
            assert dict(source.texts("t")) == read
            assert {one.key: set(one.values) for one in source.texts("t").conflicts()} == sides
    assert sides["long"] == set(cases["long"][1:])
    space.branch("t", "draft")
    assert dict(space.texts("draft")) == read
    del space.texts("t")["adjacent"]
    exchange(space, other)
    space.compact(keep=0)
    assert space.at("v1").texts("t")["adjacent"] == read["adjacent"] in ADJACENT[1:]


def test_a_rival_arrives_after_compaction(space, other, exchange):
    space.texts("t")["k"] = ADJACENT[0]
    exchange(space, other)
    space.texts("t")["k"] = ADJACENT[1]
    exchange(space, other)
    space.texts("t")["k"] = "pay 30 euros now"
    space.compact(keep=0)
    other.texts("t")["k"] = "pay 20 yen now"
    exchange(space, other)
    assert listed(space) == listed(other) == {"k": {"pay 30 euros now", "pay 20 yen now"}}
    assert space.texts("t")["k"] == other.texts("t")["k"] in listed(space)["k"]


def test_the_side_whose_words_are_recorded_is_read(space, other, exchange):
    """Without its record, an edit is like one of release 0.5."""
    space.texts("t").update(dict.fromkeys("ab", ADJACENT[0]))
    exchange(space, other)
    for site, key, side in zip((space, other), "ab", ADJACENT[1:], strict=True):
        site.texts("t").update(dict.fromkeys("ab", side))
        (record,) = records(site, key)
        del site.maps("t")[key][record]
    exchange(space, other)
    space.branch("t", "draft")  # Has no history.
    assert dict(space.texts("draft")) == {"a": ADJACENT[1], "b": ADJACENT[2]}


def test_removed_words_go_with_their_note_or_text(space):
    texts = space.texts("t")
    texts["k"] = "run first"
    texts["k"] += " now"
    assert records(space, "k") == {}
    with space.txn():
        for n in range(128):
            texts["k"] = f"run {n} now"
    assert b" first" in b"".join(records(space, "k").values())
    texts["k"] = "run last now"
    kept = records(space, "k")
    assert len(kept) == 128 and b" first" not in b"".join(kept.values())
    del texts["k"]
    assert records(space, "k") == {}


@pytest.mark.parametrize("erased", ["key", "word"])
def test_an_erasure_destroys_removed_words(space, other, tmp_path, erased):
    """Only the history has one record, and another is concurrent with the erasure."""
    def exchange(*sites):
        for sender, receiver in (sites, sites[::-1], sites):
            sender.create_bundle(bundle := tmp_path / "bundle", encrypt=False)
            receiver.node.apply_bundle(bundle, trust=True)
            bundle.unlink()

    def stores():
        return [site.node.path for site in (space, other)
                if b"hunter2" in Path(site.node.path, "data.mdb").read_bytes()]

    space.texts("t")["k"] = "the hunter2 key"
    path = "k" if erased == "key" else ("k", list(space.maps("t")["k"])[1])
    exchange(space, other)
    space.undo(space.texts("t").write("k", "the key"))
    space.texts("t")["k"] = other.texts("t")["k"] = "the secret key"
    space.erase("t", path, allow_pending=True)
    exchange(space, other)
    (copy,) = space.erase(allow_pending=True).copies
    assert copy.command.endswith(" lab t k") and stores()
    space.erase("t", path, allow_pending=True)
    exchange(space, other)
    assert [site.erase().copies for site in (space, other)] == [(), ()] and stores() == []
    assert other.texts("t").get("k") == (None if erased == "key" else "the secret key")


def test_erasing_a_word_destroys_its_copy_at_a_tag(space):
    space.texts("t")["k"] = "the hunter2 key"
    field = list(space.maps("t")["k"])[1]
    removal = space.texts("t").write("k", "the key")
    space.tag("v1")
    space.undo(removal)
    space.compact(keep=0)
    space.erase("t", ("k", field))
    assert b"hunter2" not in Path(space.node.path, "data.mdb").read_bytes()
    assert space.at("v1").texts("t")["k"] == "the key"


def test_a_word_without_history_cannot_be_erased_alone(space):
    space.texts("t")["k"] = "the hunter2 key"
    fields = list(space.maps("t")["k"])
    space.texts("t")["k"] = "the key"
    space.compact(keep=0)
    with pytest.raises(ms.Error, match="erase the whole text"):
        space.erase("t", ("k", fields[1]), if_present=True)
    space.erase("t", ("k", fields[2]))
    assert (space.texts("t")["k"], records(space, "k")) == ("the", {})


def test_a_resolution_decides_only_what_it_has_seen(space):
    texts = space.texts("t")
    base = texts.write("k", "a 1 b 1 c")
    texts.write("k", "a 2 b 2 c", base=base)
    texts.write("k", "a 3 b 1 c", base=base)
    (conflict,) = texts.conflicts()
    for word in "45":
        texts.write("k", f"a 1 b {word} c", base=base)
    with space.txn():
        conflict.resolve(conflict.text)
    assert (texts["k"], listed(space)) == ("a 2 b 2 c", {"k": {f"a 2 b {n} c" for n in "245"}})


def test_a_stale_write_cannot_remove_an_unseen_conflict(space):
    texts = space.texts("t")
    base = texts.write("k", ADJACENT[0])
    for side in ADJACENT[1:]:
        texts.write("k", side, base=base)
    with pytest.raises(ms.Conflict, match="read the text again"):
        texts.write("k", "pay 50 now", base=base)
    assert (texts["k"], list(listed(space))) == (ADJACENT[1], ["k"])
