# SPDX-License-Identifier: Apache-2.0
"""Nobody reads what nobody wrote, under random schedules of concurrent edits of texts and lists.
MESHSYNC_TEXT_SEEDS sets the number of schedules."""

import contextlib
import itertools
import os
import random

import pytest

import meshsync as ms

SEEDS = range(int(os.environ.get("MESHSYNC_TEXT_SEEDS", "2")))
KEYS = [str(n) for n in range(12)]


@pytest.fixture
def sites(tmp_path, space, exchange):
    space.texts("t"), space.lists("l")
    with contextlib.ExitStack() as stack:
        others = [stack.enter_context(ms.open(tmp_path / name, network=False)).join(space.invite())
                  for name in ("second", "third")]
        exchange(space, *others)
        yield [space, *others]


def gaps(*texts):
    """Split lists of unique words at those that all have. Yields each gap's words in each list."""
    anchors = set.intersection(*map(set, texts))
    assert len({tuple(word for word in words if word in anchors) for words in texts}) == 1
    split = [" ".join("|" if word in anchors else word for word in words).split("|")
             for words in texts]
    return ([part.split() for part in parts] for parts in zip(*split, strict=True))


def is_clean_merge(base, read, *sides):
    return all(len({tuple(one) for one in written if one != old} | {tuple(new)}) == 1
               and new in written for old, new, *written in gaps(base, read, *sides))


def check_merge(base, sides, merged):
    """Between two words that no side changed, the merge has the words of a side that changed them,
    or of two sides that do not contradict each other. Returns whether a side's words are hidden."""
    assert set(base.split()).intersection(*map(str.split, sides)) <= set(merged.split())
    hidden = False
    for old, read, *written in gaps(*map(str.split, (base, merged, *sides))):
        changed = [one for one in written if one != old]
        assert read in (changed or [old]) or any(
            is_clean_merge(old, read, *pair) for pair in itertools.combinations(changed, 2)), (
                base, sides, merged)
        hidden |= not is_clean_merge(old, read, *written)
    return hidden


def edit(rng, names, text):
    """Change some words between the first and last of a line, which keep the lines apart."""
    lines = [line.split(" ") for line in text.split("\n")]
    words = rng.choice(lines)
    at = rng.randint(1, len(words) - 1)
    words[at:min(at + rng.randrange(3), len(words) - 1)] = itertools.islice(names, rng.randrange(3))
    return "\n".join(map(" ".join, lines))


def create(rng, names, texts):
    for key in KEYS:
        texts[key] = "\n".join(" ".join(itertools.islice(names, 6))
                               for _ in range(rng.randint(1, 2)))


def listed(site):
    return {one.key: sorted(one.values) for one in site.conflicts()}


def check_without_history(site):
    """A branch has the same fields, but none of their history."""
    site.branch("t", "copy")
    original, copy = ((dict(texts), [(one.values, one.partial) for one in texts.conflicts()])
                      for texts in map(site.texts, ("t", "copy")))
    assert copy == original and "[...]" not in repr(copy)
    site.delete_branch("copy")


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("writers", [2, 3])
def test_offline_edits_read_as_one_side(sites, exchange, seed, writers):
    rng, names = random.Random(seed), (f"w{n}" for n in itertools.count())
    create(rng, names, sites[0].texts("t"))
    exchange(*sites)
    for _ in range(3):
        bases, views = dict(sites[0].texts("t")), []
        for site in rng.sample(sites, writers):
            views.append(view := dict(bases))
            for _ in range(rng.randint(1, 2)):
                with site.txn():
                    for key in KEYS:
                        site.texts("t")[key] = view[key] = edit(rng, names, view[key])
                assert dict(site.texts("t")) == view
        exchange(*rng.sample(sites, 3))
        merged, found = dict(sites[0].texts("t")), listed(sites[0])
        assert [(dict(site.texts("t")), listed(site)) for site in sites] == [(merged, found)] * 3
        for key in KEYS:
            if check_merge(bases[key], [view[key] for view in views], merged[key]):
                assert key in found
        # An edit elsewhere changes nothing else, and a resolution is final.
        texts, top = rng.choice(sites).texts("t"), " ".join(itertools.islice(names, 2))
        for key in found:
            texts[key] = f"{top}\n{merged[key]}"
            assert texts[key] == f"{top}\n{merged[key]}"
        assert listed(texts.space) == {key: [f"{top}\n{one}" for one in values]
                                       for key, values in found.items()}
        check_without_history(texts.space)
        for one in texts.conflicts():
            one.resolve(chosen := rng.choice([one.text, *one.values]))
            assert (texts[one.key], texts.review(one.key)) == (chosen, [])
        exchange(*sites)


@pytest.mark.parametrize("seed", SEEDS)
def test_stale_writes_read_as_one_side(space, seed):
    rng, names = random.Random(seed), (f"w{n}" for n in itertools.count())
    create(rng, names, texts := space.texts("t"))
    for key in KEYS * 3:
        base = texts.read(key)
        sides = [edit(rng, names, base.text) for _ in range(rng.randint(2, 3))]
        for side in sides[:2]:
            texts.write(key, side, base=base.version)
        before = texts.review(key)
        try:
            texts.write(key, sides[-1], base=base.version) if len(sides) > 2 else None
        except ms.Conflict:  # A third write cannot change words that are in conflict.
            assert before and sides.pop()
        merged = texts.read(key)
        if key == KEYS[-1]:
            check_without_history(space)
        if check_merge(base.text, sides, merged.text):
            assert texts.review(key), (base.text, sides, merged.text)
        texts.write(key, merged.text, base=merged.version)
        assert (texts[key], texts.review(key)) == (merged.text, [])


@pytest.mark.parametrize("seed", SEEDS)
def test_edits_among_open_conflicts_read_back(sites, exchange, seed):
    """Few different words, whole lines, partial syncs, and no resolutions."""
    rng = random.Random(seed)
    for _ in range(12):
        for site in rng.sample(sites, 2):
            texts = site.texts("t")
            with site.txn():
                for key in KEYS[:6]:
                    old = texts.read(key).text
                    words, at = old.split(" "), rng.randint(0, old.count(" "))
                    words[at:at + rng.randrange(3)] = rng.choices([*"abcdefg", "x\ny", "\n"],
                                                                  k=rng.randrange(4))
                    texts[key] = " ".join(words)
                    assert texts[key] == " ".join(words), old
        exchange(*(pair := rng.sample(sites, 2)))
        assert dict(pair[0].texts("t")) == dict(pair[1].texts("t"))
    check_without_history(pair[0])


def edit_list(rng, names, stored, model):
    at, to = (rng.randrange(len(model)) if model else 0 for _ in "ab")
    step = rng.randrange(8) if model else 0
    if step == 0:
        stored.extend(added := list(itertools.islice(names, rng.randint(1, 4))))
        model.extend(added)
    elif step == 1:
        stored[at:at + to % 2] = model[at:at + to % 2] = [*itertools.islice(names, 1 + to % 2)]
    elif step == 2:
        assert stored.pop(at - len(model) * (to % 2)) == model.pop(at)
    elif step == 3:
        stored.move(at, to)
        model.insert(to, model.pop(at))
    elif step == 4:
        for one in stored, model:
            one.sort(key=lambda item: item * (at + 1) % 11)
    elif step == 5:
        stored.reverse(), model.reverse()
    else:
        part = slice(None) if step == 6 else slice(at, at + 4)
        values = [*model[part][to % 2:], *itertools.islice(names, at % 2 * (1 + to % 2))]
        stored[part] = model[part] = rng.sample(values, len(values))
    assert (stored[:], stored[at:at + 2], stored[-2:], len(stored)) == (
        model, model[at:at + 2], model[-2:], len(model))


@pytest.mark.parametrize("seed", SEEDS)
def test_moves_neither_copy_nor_restore_items(sites, exchange, seed):
    """A site has the items whose insert it has heard of, and whose removal it has not."""
    rng, names = random.Random(seed), itertools.count()
    added, removed = ({site: set() for site in sites} for _ in "ab")
    sites[0].lists("l")["k"] = first = list(itertools.islice(names, 8))
    added[sites[0]] = set(first)
    for step in range(60):
        exchange(*(group := rng.sample(sites, 2 if step % 5 else 3)))
        for known in added, removed:
            known.update(dict.fromkeys(group, set().union(*(known[site] for site in group))))
        for site in group:
            assert site.lists("l")["k"] == group[0].lists("l")["k"]
            assert sorted(site.lists("l")["k"]) == sorted(added[site] - removed[site])
        for site in rng.choices(sites, k=5):
            before = set(model := site.lists("l")["k"][:])
            edit_list(rng, names, site.lists("l")["k"], model)
            added[site] = added[site] | set(model)
            removed[site] = removed[site] | (before - set(model))
    exchange(*sites)
    wanted = sites[0].lists("l")["k"][:]
    sites[0].compact(keep=0)
    assert (sites[0].lists("l")["k"], listed(sites[0])) == (wanted, {})


def permute(rng, items, way):
    """Reorder a stored or plain list. The first four ways take several calls."""
    i, j = rng.randrange(len(items)), rng.randrange(len(items))
    part = slice(min(i, j), max(i, j) + 1)
    if way == 0:
        items[i], items[j] = items[j], items[i]
    elif way == 1:
        rng.shuffle(items)
    elif way == 2:
        items.insert(j, items.pop(i))
    elif way == 3:
        items[i::2] = items[i::2][::-1]
    elif way == 4:
        items[part] = rng.sample(items[part], len(items[part]))
    elif way == 5:
        items.reverse()
    elif way == 6:
        items.sort(key=lambda item: item * (i + 1) % 11)
    elif way == 7:
        items.append(items.pop(i))
    elif way == 8:
        items.extend([items.pop() for _ in range(i)])
    else:
        copy = rng.sample(items[:], len(items))
        items.clear()
        items.extend(copy)


def permute_both(rng, stored, way):
    model, seed = stored[:], rng.random()
    permute(random.Random(seed), model, way), permute(random.Random(seed), stored, way)
    assert stored[:] == model
    return model


@pytest.mark.parametrize("seed", SEEDS)
def test_concurrent_permutations_merge_to_a_permutation(sites, exchange, seed):
    """Odd keys have equal items. A site sometimes also removes or adds an item."""
    rng, names = random.Random(seed), itertools.count(100)
    wanted = {key: [n % 4 if int(key) % 2 else n for n in range(9)] for key in KEYS}
    sites[0].lists("l").update(wanted)
    exchange(*sites)
    for step in range(8):
        for site in sites:
            models = {}
            with site.txn():
                for key in rng.choices(KEYS, k=20):
                    models[key] = permute_both(rng, site.lists("l")[key], rng.randrange(10))
            assert {key: site.lists("l")[key][:] for key in models} == models
        stored = sites[0].lists("l")[key := KEYS[step % 6 * 2]]
        wanted[key].remove(stored.pop(rng.randrange(len(stored))))
        stored.insert(rng.randrange(9), name := next(names)), wanted[key].append(name)
        exchange(*(group := rng.sample(sites, 3)[:2 + step % 2]))
        for key in KEYS if step % 2 else ():
            merged = group[0].lists("l")[key][:]
            assert sorted(merged) == sorted(wanted[key])
            for stored in (site.lists("l")[key] for site in group):
                assert (stored[:], stored[:2], stored[-1]) == (merged, merged[:2], merged[-1])
        assert not list(group[0].conflicts())


@pytest.mark.parametrize("seed", SEEDS)
def test_reordering_in_separate_commits_loses_nothing_silently(sites, exchange, seed):
    rng, start = random.Random(seed), list(range(7))
    sites[0].lists("l").update(dict.fromkeys(KEYS, start))
    exchange(*sites)
    for site, key in itertools.product(sites, KEYS):
        permute_both(rng, site.lists("l")[key], int(key) if int(key) < 4 else rng.randrange(7))
    exchange(*sites)
    conflicts = list(sites[0].conflicts())
    for key in KEYS:
        merged = sites[0].lists("l")[key][:]
        hidden = {value for one in conflicts if one.key[0] == key for value in one.values}
        assert (len(merged), {*merged, *hidden}) == (len(start), set(start))
        assert all(site.lists("l")[key] == merged for site in sites)
