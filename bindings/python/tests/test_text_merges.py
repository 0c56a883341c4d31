# SPDX-License-Identifier: Apache-2.0
"""Edits of a text stay on their lines, from a stale base and between offline devices.
MESHSYNC_TEXT_PAIRS sets the number of random pairs."""

import contextlib
import os
import random
import re
import shutil
import subprocess

import pytest

import meshsync as ms

PAIRS = int(os.environ.get("MESHSYNC_TEXT_PAIRS", "100"))


@pytest.fixture
def sites(tmp_path, space, exchange):
    space.texts("t")
    with contextlib.ExitStack() as stack:
        others = [stack.enter_context(ms.open(tmp_path / name, network=False)).join(space.invite())
                  for name in ("second", "third")]
        exchange(space, *others)
        yield [space, *others]


def write_all(site, texts, base=None, first=0):
    with site.txn():
        for key, text in enumerate(texts, first):
            site.texts("t").write(str(key), text, base=base)


def write_as_release_0_3(site, texts, _base, first):
    with site.txn():
        for key, text in enumerate(texts, first):
            words = re.findall(r"\s*[!-~]+|\s+|.", " " + text)
            site.maps("t")[str(key)] = {f",9AAAAAs{n + 100}": word for n, word in enumerate(words)}


def words_of(site, key):
    return dict(site.maps("t")[key])


@pytest.fixture(params=["stale", "offline"])
def merge(request, sites, exchange):
    """Merge cases that consist of a base and its edited versions."""
    def merge_them(cases, create=write_all):
        group = sites[:len(cases[0]) - 1] if request.param == "offline" else sites[:1]
        batches = {first: list(zip(*cases[first:first + 20], strict=True))
                   for first in range(0, len(cases), 20)}
        for first, (bases, *_) in batches.items():
            create(group[0], bases, None, first)
        exchange(*group)
        for first, (_, *sides) in batches.items():
            base = group[0].texts("t").read("0").version if len(group) == 1 else None
            for number, texts in enumerate(sides):
                write_all(group[number % len(group)], texts, base, first)
        exchange(*group)
        return [group[-1].texts("t")[str(key)] for key in range(len(cases))]
    return merge_them


def random_case(rng, distance=1, blanks=0):
    """Return a base, edits of two of its similar lines, and the text with both edits."""
    names = iter(rng.sample(range(100, 1000), 40))
    space, ending = rng.choice([" ", " ", " ", ""]), rng.choice(["\n", "\n", "\r\n"])

    def word():
        return f"w{next(names)}" if space else chr(0x4E00 + next(names))

    def line():
        start = rng.choice(["Do not give", "Do not", "- Do", "  if"]) if space else "不 要"
        return [*start.rsplit(" ", start.strip().count(" ")), word(), word()]

    def edit(old):
        at, gap = rng.randrange(len(old)), rng.randint(0, len(old))
        changed = rng.choice([[*old[:at], word(), *old[at + 1:]], old[:at] + old[at + 1:],
                              [*old[:gap], word(), *old[gap:]]])
        return rng.choice([[], [changed], [changed], [line(), old], [line(), changed]])

    def render(*edited):
        return "".join(space.join(words) + ending for n, old in enumerate(lines)
                       for words in gaps[n] + (edits[n] if n in edited else [old]))

    lines = [line() for _ in range(rng.randint(distance + 1, 5))]
    gaps = [[[]] if blanks and rng.random() < blanks else [] for _ in lines]
    first = rng.randrange(len(lines) - distance)
    one, other = rng.sample([first, first + distance], 2)
    edits = {n: edit(lines[n]) for n in (one, other)}
    return render(), render(one), render(other), render(one, other)


def wrong_merges(merge, cases, create=write_all):
    merged = merge([case[:-1] for case in cases], create)
    return [(*case, text) for case, text in zip(cases, merged, strict=True)
            if text not in case[-1].split("|")]


def random_cases(seed, count):
    """Every other case has no final newline."""
    rng = random.Random(seed)
    return [tuple(re.sub(r"\r?\n\Z", "", text) if n % 2 else text
                  for text in random_case(rng, blanks=0.2)) for n in range(count)]


@pytest.mark.parametrize("create", [write_all, write_as_release_0_3])
def test_random_edits_of_neighbouring_lines(merge, create):
    assert wrong_merges(merge, random_cases(1, PAIRS // 2), create) == []


def test_a_shared_edit_appears_once(merge):
    cases = random_cases(2, PAIRS // 2)
    assert wrong_merges(merge, [(base, one, both, both) for base, one, _, both in cases]) == []


@pytest.mark.skipif(not shutil.which("git"), reason="needs Git")
def test_clean_merges_equal_gits(merge, tmp_path):
    rng, cases = random.Random(3), []

    def edit(lines):
        lines = list(lines)
        for _ in range(rng.randint(1, 2)):
            old = lines.pop(at := rng.randrange(len(lines)))
            new = f"Do not say {rng.random()}"
            if rng.random() < 0.2:
                lines.insert(rng.randint(0, len(lines)), old)
            else:
                lines[at:at] = rng.choice([[], [old, new], [new], [old[3:]], [old + " now"]])
        return lines

    for _ in range(PAIRS // 2):
        base, end = [f"Do not say {n}" for n in range(12)], rng.choice(["\n", ""])
        texts = ["\n".join(lines) + end for lines in (base, edit(base), edit(base))]
        for name, text in zip(("base", "ours", "theirs"), texts, strict=True):
            (tmp_path / name).write_text(text)
        git = subprocess.run(["git", "merge-file", "-p", "ours", "base", "theirs"], cwd=tmp_path,
                             capture_output=True, text=True, check=False)
        if git.returncode == 0:
            cases.append((*texts, git.stdout))
    assert len(cases) > PAIRS // 10
    assert wrong_merges(merge, cases) == []


def test_edits_that_meet(merge, space):
    cases = [
        ("No tips.\n", "No jokes.\nNo tips.\n", "Give tips.\n", "No jokes.\nGive tips.\n"),
        ("a b\nc d", "a b\nc d\ne", "a b\nc d too", "a b\nc d too\ne"),
        ("a b c\nd e", "a b c", "a B c\nd e", "a B c"),
        ("a b\r\nc d", "a b\r\nc d\r\n", "a b\r\nc D", "a b\r\nc D\r\n"),
        ("a b\n\nc d\n", "a b\n\nnew\n\nc d\n", "a b\n\nC d\n", "a b\n\nnew\n\nC d\n"),
        ("a b c\nd e f\n", "a b\nc d\ne f\n", "a b c\nd e F\n", "a b\nc d\ne F\n"),
        ("x y\nx y\nx y\n", "x 1\nx y\nx y\n", "x y\nx 2\nx y\n", "x 1\nx 2\nx y\n"),
        ("Do it\n", "Try it\n", "Say it\n", "Try it\n|Say it\n"),
        ("a\nyes\n", "a\nno\n", "a\nok\n", "a\nno\n|a\nok\n"),
        ("a\nyes", "a\nno", "a\nok", "a\nno|a\nok"),
        ("a Việt", "a Niệt", "a Việc", "a Niệt|a Việc"),
        ("a 학교", "a 학생", "a 종교", "a 학생|a 종교"),
        ("see teh cat", "see the cat", "see the dog", "see the dog"),
        ("Teh cat\n", "The cat\n", "The dog\n", "The dog\n"),
        ("Teh cat sat\n", "The cat sat\n", "The dog sat\n", "The dog sat\n"),
        ("in red ink", "in blue ink", "in blue paint", "in blue paint"),
        ("a b\nc\n", "a b\na x\nc\n", "a x\nc\n", "a x\nc\n"),
        ("a\nb\nc", "a\nc", "a\nb", "a"),
        ("a b\nc d", "a b\nx c d", "x c d", "x c d"),
        ("不要说谎\n不要迟到", "不要吸烟\n不要说话\n不要迟到", *["不要吸烟\n不要说话"] * 2),
        ("a", "", "a\nb", "b"),
        ("a b c", "a x c", "a b x", "a x c|a b x"),
        ("a b\nc d", "a b x\nc d", "a b\nx c d", "a b x\nx c d"),
        ("a b c d", "a b\nc d", "a b C d", "a b\nC d|a b\nc d"),
        ("a b\nc d", "a b c d", "a b\nC d", "a b C d|a b c d|a b\nC d"),
        ("a\nz", "a\nb c\nz", "a\nb c\nd e\nz", "a\nb c\nd e\nz"),
        ("we recieve it", "we receive it", "we often receive all of it",
         "we often receive all of it|we receive it"),
        ("in red", "in blue", "in blue too", "in blue too|in blue"),
        ("a the the b c", "a the b c", "A the b c", "A the b c"),
        ("a b\n", "a b\nc d\n", "a B\nc d\n", "a B\nc d\n"),
    ]
    cases += [(a, c, b, d) for a, b, c, d in cases]
    assert wrong_merges(merge, cases) == []
    for n, (*_, wanted) in enumerate(cases):  # The first outcome has both edits, or conflicts too.
        assert space.texts("t")[str(n)] == wanted.split("|")[0] or space.texts("t").review(str(n))


def test_conflicts_read_as_one_side_and_are_reported(merge, space):
    cases = [
        ("a\nb c d\ne\n", "a\ne\n", "a\nb C d\ne\n"),
        ("b c\ne", "e", "B c\ne"),
        ("a\nb c", "a", "a\nb c d"),
        ("a b\nc\nd\n", "c\nd\na b\n", "a B\nc\nd\n"),
        ("a b\nc\nd\n", "c\nd\na b\n", "So a b\nc\nd\n"),
        ("Do not lie\nc\nd\n", "c\nd\nDo not lie\n", "Do lie\nc\nd\n"),
        ("a cold tone", "a warm tone", "a dry tone"),
        ("a cold tone", "a tone", "a dry tone"),
        ("Hi. Be brief. Bye.", "Hi. Bye.", "Hi. Be very brief. Bye."),
        ("pay 50 euros now", "pay 20 euros now", "pay 50 yen now"),
        ("a b c d e", "a d e", "a b c X Y e"),
        ('{"a": 1}', '{"a": 2}', '{"a": 3, "b": 4}'),
    ]
    cases = [(a, *sides, f"{b}|{c}") for a, b, c in cases for sides in ((b, c), (c, b))]
    assert wrong_merges(merge, cases) == []
    assert [case for n, case in enumerate(cases) if not space.texts("t").review(str(n))] == []


def test_edits_beside_a_conflict_of_removals_apply(merge):
    cases = [("a b c d e f", "a d e f", "a c d X f", "a d X f|a c d X f"),
             ("a b c d e f", "a b c f", "a X c d f", "a X c f|a X c d f")]
    assert wrong_merges(merge, cases + [(a, c, b, d) for a, b, c, d in cases]) == []


def test_three_devices_and_a_later_repetition(merge, space):
    (text,) = merge([("be\nend\n", "be\nok\nend\n", "be\nno\nend\n", "be\nok\nend\n")])
    assert text in ("be\nok\nno\nend\n", "be\nno\nok\nend\n")
    space.texts("t")["0"] = text = text.replace("ok\n", "ok\nok\n")
    assert space.texts("t")["0"] == text


def test_rounds_of_several_commits(sites, exchange):
    """Each device owns every third line, and adds lines after its own."""
    rng, names = random.Random(4), (f"w{n}" for n in range(10**6))
    blocks = [[["Do", "not", next(names), next(names)]] for _ in range(6)]

    def render(view):
        return "".join(" ".join(words) + "\n" for block in view for words in block)

    sites[0].texts("t")["k"] = render(blocks)
    exchange(*sites)
    for _ in range(4):
        start = list(blocks)
        for number, site in enumerate(sites):
            view = list(start)
            for own in rng.choices([number, number + 3], k=4):
                view[own] = blocks[own] = block = [list(words) for words in view[own]]
                words = rng.choice(block)
                at = rng.randint(0, len(words))
                if rng.random() < 0.7:
                    words[at:at + rng.randrange(2)] = [next(names)]
                elif len(block) > 2:
                    del block[rng.randint(1, 2)]
                else:
                    block.append(["Do", "not", next(names)])
                site.texts("t")["k"] = render(view)
        exchange(*sites)
        assert [site.texts("t")["k"] for site in sites] == [render(blocks)] * 3


def test_the_fields_of_release_0_3(sites, exchange):
    here, there = (site.texts("t") for site in sites[:2])
    words = [" Hi.", "\nDo", " not", " swear.", "\nDo", " not", " joke.", "\n\nBye.", "\n"]
    sites[0].maps("t")["k"].update({f",9AAAAA{chr(65 + n)}": word for n, word in enumerate(words)})
    exchange(*sites)
    here["k"] = "Hi.\nDo not joke.\nBe brief.\n\nBye.\n"
    there["k"] = "Hi.\nDo not swear.\nNever joke.\n\nBye.\n"
    exchange(*sites)
    assert here["k"] == there["k"] == "Hi.\nNever joke.\nBe brief.\n\nBye.\n"


def test_field_names_do_not_confirm_a_guess(space):
    """Erasure keeps the names, so repeating an edit elsewhere must not reproduce them."""
    texts, names = space.texts("t"), []
    for key in "ab":
        texts[key] = "The PIN is 1234"
        texts[key] = "The PIN is 5678"
        names.append(set(words_of(space, key)))
    assert len(names[0] ^ names[1]) == 2


def test_a_shared_edit_after_an_erasure_in_the_same_commit(sites, exchange):
    write_all(sites[0], ["see teh cat", "private"])
    exchange(*sites)
    sites[0].erase("t", "1")
    sites[0].compact()
    for site in sites[:2]:
        site.texts("t")["0"] = "see the cat"
    assert words_of(sites[0], "0") == words_of(sites[1], "0")


def test_undoing_one_of_two_edits_of_a_line(space):
    texts = space.texts("t")
    texts["k"] = "a b c d\ne\n"
    first = texts.write("k", "a B c d\ne\n")
    texts["k"] = "a B c D\ne\n"
    space.undo(first)
    assert texts["k"] == "a b c D\ne\n"


def test_a_change_of_every_line_of_a_long_text(merge):
    base = "".join(f"Do not say {n} now\n" for n in range(600))
    ours = base.replace("Do not say 300 now\n", "").replace("say", "tell")
    theirs = base.replace("Do not say 301", "not say 301")
    assert merge([(base, ours, theirs)]) == [ours.replace("Do not tell 301", "not tell 301")]


@pytest.mark.parametrize("create", [write_all, write_as_release_0_3])
def test_a_conflict_is_reported_until_it_is_resolved(sites, exchange, tmp_path, create):
    texts = [site.texts("t") for site in sites]
    create(sites[0], ["top\n\na b c\nd e\nf"] * 2, None, 0)
    exchange(*sites)
    write_all(sites[0], ["top\n\nd e\nf"] * 2)
    write_all(sites[1], ["top\n\na B c\nd e\nf"] * 2)
    write_all(sites[1], ["top\n\na B c\nd E\nf"] * 2)
    write_all(sites[2], ["top\n\na b c\nd e\nf g"] * 2)
    exchange(*sites)
    wanted = "top\n\nd E\nf g"
    sites[0].tag("served")
    sites[0].compact(keep=0)
    with ms.open(tmp_path / "late", network=False) as node:
        exchange(sites[0], late := node.join(sites[0].invite()))
        for one in (sites[0].at("served").texts("t"), late.texts("t"), *texts):
            assert (one["0"], one.review("0")) == (wanted, [""])
    write_all(sites[0], [wanted := wanted + " h"] * 2)
    assert "".join(words_of(sites[0], "0").values()).endswith("B\nd E\nf g h")
    exchange(*sites)
    assert texts[1].review("0") == texts[1].review("1") == [""]
    texts[1].write("0", wanted, base=texts[1].read("0").version)
    texts[1]["1"] = wanted.replace("d E", "x\nd E")
    write_all(sites[2], ["On " + wanted] * 2)
    exchange(*sites)
    for one in texts:
        assert one["0"] == one["1"].replace("x\n", "") == "On " + wanted
        assert one.review("0") == one.review("1") == []


def test_notes_are_hidden_from_maps_watches_and_diffs(space):
    texts = space.texts("t")
    before = texts.write("k", "top\nsecret number 1")
    with texts.watch() as edits:
        texts["k"] = "top\nsecret number 2"
        assert len(list(space.diff(before))) == 2
        texts["last"] = "x"
        assert [edits.next(30).key[0] for _ in range(3)] == ["k", "k", "last"]
    assert "".join(words_of(space, "k").values()) == " " + texts["k"]
    assert [len(fields) for fields in space.maps("t").values()] == [4, 1]


def test_a_removed_or_erased_word_stays_away(sites, exchange):
    here, there = (site.texts("t") for site in sites[:2])
    here["k"] = "top\nthe hunter2 key\nend"
    (field,) = (name for name, word in words_of(sites[0], "k").items() if "hunter2" in word)
    exchange(*sites)
    here["k"], there["k"] = "top\nend", "top\nthe hunter2 token\nend"
    exchange(*sites)
    assert (there["k"], there.review("k")) == ("top\nend", [""])
    assert "hunter2" in repr(list(sites[0].maps("t").history("k")))
    sites[0].erase("t", ("k", field))
    assert "hunter2" not in repr(list(sites[0].maps("t").history("k")))


def test_concurrent_creation(sites, exchange):
    for site, word in zip(sites, ["kind", "brief", "kind"], strict=True):
        write_all(site, ["Hi.\n\nBe kind.\n", f"Be {word}."])
    exchange(*sites)
    texts = sites[0].texts("t")
    assert (texts["0"], texts.review("0")) == ("Hi.\n\nBe kind.\n", [])
    assert texts.review("1") == [texts["1"]]
    (conflict,) = texts.conflicts()
    assert texts["1"] in {"Be brief.", "Be kind."} <= set(conflict.values)


@pytest.mark.parametrize("how", ["undo", "delete", "release 0.3", "pruned"])
def test_a_conflict_with_an_edit_without_notes(sites, exchange, how):
    here, there = (site.texts("t") for site in sites[:2])
    here["k"] = "a cold tone\nend"
    version = here.write("k", "a warm tone\nend")
    exchange(*sites)
    there["k"] = "a hot tone\nend"
    there["k"] = "So a hot tone\nend"
    if how == "undo":
        sites[0].undo(version)
    elif how == "delete":
        del here["k"]
    elif how == "release 0.3":
        sites[0].maps("t")["k"][list(words_of(sites[0], "k"))[1]] = " dry"
    else:
        with sites[0].txn():
            for n in range(130):
                here["k"] = f"a dry tone\nend {n}"
    assert here.review("k") == []
    exchange(*sites)
    assert "hot" in str(here.conflicts()) and here.review("k") == there.review("k") != []
    wanted = {"delete": "", "pruned": "So a hot tone\nend 129"}.get(how, "So a hot tone\nend")
    assert here["k"] == there["k"] == wanted
    here.write("k", here["k"], base=here.read("k").version)
    exchange(*sites)
    assert there.review("k") == []


def test_stored_notes(space):
    """A sample of the format: one device removed the line in which another replaced a word."""
    removal, edit = "\udcffedit:\0\0\0\0\1AAAAAxyz", "\udcffedit:\0\0\0\0\1BBBBBxyz"
    space.maps("t")["k"] = {
        ",9AAAAA9": " a", ",9AAAAAB9BBBBB9": " C",
        removal: b"\0\1\0\0\10,9AAAAAA\20\7\1B\10",
        edit: b"\0\3\0\0\10,9AAAAAB\10\10\0079BBBBB9\1\7\1A\100\0\0\115"}
    assert (space.texts("t")["k"], space.texts("t").review("k")) == ("a", [""])
    del space.maps("t")["k"][removal]
    assert (space.texts("t")["k"], space.texts("t").review("k")) == ("a C", ["C"])
    space.maps("t")["k"][edit] = b"\0\3\0\0\10,9"
    with pytest.raises(ms.WrongType, match="malformed"):
        space.texts("t").read("k")


def test_stored_removed_words(space):
    """A sample of the format: two devices replaced the adjacent words of "a b"."""
    record = "\udcffedit:\0\0\0\0\0AAAAAxyz\0\1"
    space.maps("t")["k"] = {
        ",9AAAAA99AAAAA9": " A", ",9AAAAAA9BBBBB9": " B",
        "\udcffedit:\0\0\0\0\1AAAAAxyz\1": b"\0\2\0\0\10,9AAAAA9\10\10\0079AAAAA9\1",
        "\udcffedit:\0\0\0\0\1BBBBBxyz\1": b"\0\2\0\0\10,9AAAAAA\10\10\0079BBBBB9\1",
        record: b"\0\0\0\0\5\0\10,9A@\0\10AAAA9\2 a@"}
    assert space.texts("t")["k"] == "a B"
    for chunk in (b"\0\0\0", b"\0\0\1\xff", b"\0\0\1\n", b"\0\0\2a", b"\1\0\1a"):
        space.maps("t")["k"][record] = b"\0\0\0\0%c%b@" % (len(chunk), chunk)
        with pytest.raises(ms.WrongType, match="malformed"):
            space.texts("t").read("k")


@pytest.mark.parametrize(("prefer", "wanted"),
                         [("target", "a\ne f"), ("branch", "a\nb c new d\ne f")])
def test_words_added_to_a_removed_line_need_a_preference(space, prefer, wanted):
    space.texts("t")["k"] = "a\nb c d\ne"
    space.branch("t", "draft")
    space.texts("draft")["k"] = "a\nb c new d\ne"
    space.texts("t")["k"] = "a\ne"
    space.texts("t")["k"] = "a\ne f"
    with pytest.raises(ms.Conflict):
        space.merge("draft")
    assert space.texts("t")["k"] == "a\ne f"
    assert space.merge("draft", prefer=prefer).conflicts == ["k"]
    assert space.texts("t")["k"] == wanted
    assert space.texts("t").review("k") == []


def test_rules_for_words_do_not_refuse_an_edit(space):
    space.texts("t")["k"] = "a b"
    space.set_rules("t", {"additionalProperties": {"maxLength": 8}})
    base = space.texts("t").read("k").version
    for text in ("a c", "a d"):
        space.texts("t").write("k", text, base=base)
    assert space.texts("t").review("k") == ["c"]
    with pytest.raises(ms.Refused):
        space.texts("t")["k"] = "a forbidden"
