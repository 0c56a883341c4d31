# SPDX-License-Identifier: Apache-2.0
"""Edits of a text stay on their lines, from a stale base and between offline devices.
MESHSYNC_TEXT_PAIRS sets the number of random pairs."""

import contextlib
import os
import random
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


@pytest.fixture(params=["stale", "offline"])
def merge(request, sites, exchange):
    """Merge cases that consist of a base and its edited versions."""
    def merge_them(cases):
        group = sites[:len(cases[0]) - 1] if request.param == "offline" else sites[:1]
        batches = {first: list(zip(*cases[first:first + 20], strict=True))
                   for first in range(0, len(cases), 20)}
        for first, (bases, *_) in batches.items():
            write_all(group[0], bases, None, first)
        exchange(*group)
        for first, (_, *sides) in batches.items():
            base = group[0].texts("t").read("0").version if len(group) == 1 else None
            for number, texts in enumerate(sides):
                write_all(group[number % len(group)], texts, base, first)
        exchange(*group)
        return [group[-1].texts("t")[str(key)] for key in range(len(cases))]
    return merge_them


def random_case(rng, distance=1):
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
                       for words in (edits[n] if n in edited else [old]))

    lines = [line() for _ in range(rng.randint(distance + 1, 5))]
    first = rng.randrange(len(lines) - distance)
    one, other = rng.sample([first, first + distance], 2)
    edits = {n: edit(lines[n]) for n in (one, other)}
    return render(), render(one), render(other), render(one, other)


def wrong_merges(merge, cases):
    merged = merge([case[:-1] for case in cases])
    return [(*case, text) for case, text in zip(cases, merged, strict=True)
            if text not in case[-1].split("|")]


def test_random_edits_of_neighbouring_lines(merge):
    rng = random.Random(1)
    assert wrong_merges(merge, [random_case(rng) for _ in range(PAIRS)]) == []


def test_a_shared_edit_appears_once(merge):
    rng = random.Random(2)
    cases = [random_case(rng, 2) for _ in range(PAIRS // 2)]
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


@pytest.mark.filterwarnings("ignore:concurrent edits")
def test_edits_that_meet(merge):
    cases = [
        ("No tips.\n", "No jokes.\nNo tips.\n", "Give tips.\n", "No jokes.\nGive tips.\n"),
        ("a b\nc d", "a b\nc d\ne", "a b\nc d too", "a b\nc d too\ne"),
        ("a b c\nd e", "a b c", "a B c\nd e", "a B c"),
        ("a b\r\nc d", "a b\r\nc d\r\n", "a b\r\nc D", "a b\r\nc D\r\n"),
        ("a b\n\nc d\n", "a b\n\nnew\n\nc d\n", "a b\n\nC d\n", "a b\n\nnew\n\nC d\n"),
        ("a b c\nd e f\n", "a b\nc d\ne f\n", "a b c\nd e F\n", "a b\nc d\ne F\n"),
        ("x y\nx y\nx y\n", "x 1\nx y\nx y\n", "x y\nx 2\nx y\n", "x 1\nx 2\nx y\n"),
        ("Do it\n", "Try it\n", "Say it\n", "Try Say it\n|Say Try it\n"),
        ("a\nyes\n", "a\nno\n", "a\nok\n", "a\nno ok\n|a\nok no\n|a\nno\nok\n|a\nok\nno\n"),
        ("a\nyes", "a\nno", "a\nok", "a\nno ok|a\nok no|a\nno\nok|a\nok\nno"),
        ("a Việt", "a Niệt", "a Việc", "a Niệt Việc|a Việc Niệt"),
        ("a 학교", "a 학생", "a 종교", "a 학생 종교|a 종교 학생"),
        ("see teh cat", "see the cat", "see the dog", "see the dog"),
        ("Teh cat\n", "The cat\n", "The dog\n", "The dog\n|The dog\n\n"),
        ("Teh cat sat\n", "The cat sat\n", "The dog sat\n", "The dog sat\n"),
        # Offline, a replaced phrase stays whole, so overlapping replacements are both kept.
        ("in red ink", "in blue ink", "in blue paint", "in blue paint|in blue blue paint"),
        ("in red", "in blue", "in blue too", "in blue too"),
        ("a the the b c", "a the b c", "A the b c", "A the b c"),
        ("a b\n", "a b\nc d\n", "a B\nc d\n", "a B\nc d\n"),
    ]
    assert wrong_merges(merge, cases + [(a, c, b, d) for a, b, c, d in cases]) == []


@pytest.mark.filterwarnings("ignore:concurrent edits")
def test_a_removed_line_leaves_its_neighbours_alone(merge):
    (text,) = merge([("a\nb c d\ne\n", "a\ne\n", "a\nb C d\ne\n")])
    assert text in ("a\nb C d\ne\n", "a\n C\ne\n")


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
        names.append(set(space.maps("t")[key]))
    assert len(names[0] ^ names[1]) == 2


def test_a_shared_edit_after_an_erasure_in_the_same_commit(sites, exchange):
    write_all(sites[0], ["see teh cat", "private"])
    exchange(*sites)
    sites[0].erase("t", "1")
    sites[0].compact()
    for site in sites[:2]:
        site.texts("t")["0"] = "see the cat"
    assert set(sites[0].maps("t")["0"]) == set(sites[1].maps("t")["0"])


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
    theirs = base.replace("not say 301", "say 301")
    assert merge([(base, ours, theirs)]) == [ours.replace("not tell 301", "tell 301")]


@pytest.mark.parametrize("kind", ["unterminated", "shared"])
@pytest.mark.filterwarnings("ignore:concurrent edits")
def test_a_merge_is_right_or_its_review_is(merge, space, kind):
    rng = random.Random(7)
    cases = [random_case(rng) for _ in range(PAIRS // 5)]
    cases = [(case[0], case[1], case[3], case[3]) if kind == "shared"
             else tuple(text.rstrip() for text in case) for case in cases]
    cases.append(("a b\nc\n", "a b\na x\nc\n", "a x\nc\n", "a x\nc\n"))
    for key, text in enumerate(merge([case[:-1] for case in cases])):
        proposed = space.texts("t").review(str(key))
        assert (proposed.text if proposed else text) == cases[key][-1]


@pytest.mark.parametrize("old_fields", [False, True])
def test_a_conflict_is_reported_until_it_is_resolved(sites, exchange, old_fields):
    texts = [site.texts("t") for site in sites]
    if old_fields:
        words = [" a", " b", " c", "\nd", " e", "\nf", "\n"]
        sites[0].maps("t")["k"].update({f",9AAAAA{chr(65 + n)}": w for n, w in enumerate(words)})
    else:
        texts[0]["k"] = "a b c\nd e\nf\n"
    exchange(*sites)
    texts[0]["k"] = "d e\nf\n"
    texts[1]["k"] = "a B c\nd e\nf\n"
    texts[1]["k"] = "a B c\nd E\nf\n"
    texts[2]["k"] = "a b c\nd e\nf g\n"
    exchange(*sites)
    wanted = "a B c\nd E\nf g\n"
    sites[0].tag("served")
    for one in (sites[0].at("served").texts("t"), *texts):
        with pytest.warns(Warning, match="concurrent edits of the text 'k'"):
            assert one["k"] != wanted
        assert one.review("k").text == wanted
    for one in texts[:2]:
        one.write("k", wanted, base=one.review("k").version)
    exchange(*sites)
    assert [(one["k"], one.review("k")) for one in texts] == [(wanted, None)] * 3
