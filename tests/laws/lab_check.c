/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the state of a lab replica with the model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "laws/lab.h"
#include "laws/read_state.h"
#include "log/history.h"
#include "state/rewind.h"
#include "verify/verify.h"

enum { LAB_LINES_MAX = 512 };

/* One at a time; too large for a stack. */
static struct show lab_reader;
static meshsync_bytes lab_paths_found[LAB_LINES_MAX];

static void reader_open(struct lab *lab, uint32_t at)
{
    if (!show_open(&lab_reader, &lab->alloc, lab->replicas[at].store, lab->replicas[at].space,
                   lab_table, LAB_COLLECTIONS)) {
        lab_fail(lab, "replica %u: %s", at, lab_reader.words);
    }
}

static void reader_close(struct lab *lab)
{
    lab->reached.siblings += lab_reader.conflicts;
    show_close(&lab_reader);
}

static void lab_compare(struct lab *lab, uint32_t at, const char *what)
{
    if (!msy_bytes_equal(msy_buf_bytes(&lab->ours), msy_buf_bytes(&lab->theirs))) {
        char words[1600];
        model_explain(msy_buf_bytes(&lab->ours), msy_buf_bytes(&lab->theirs), words, sizeof words);
        lab_fail(lab, "%s of replica %u: %s", what, at, words);
    }
}

static void lab_show_set(struct lab *lab, const struct model_set *set)
{
    model_live(&lab->model, set, lab_table, LAB_COLLECTIONS, &lab->lives);
    msy_buf_reset(&lab->ours);
    model_show(&lab->lives, lab_table, MODEL_FULL, &lab->ours);
}

static void lab_show_model(struct lab *lab, uint32_t at)
{
    lab->model.holes = &lab->replicas[at].holes;
    lab_show_set(lab, &lab->replicas[at].accepted);
    lab->model.holes = NULL;
}

void lab_check(struct lab *lab, uint32_t at)
{
    lab_show_model(lab, at);
    msy_buf_reset(&lab->theirs);
    reader_open(lab, at);
    if (!show_all(&lab_reader, &lab->theirs)) {
        lab_fail(lab, "replica %u: %s", at, lab_reader.words);
    }
    reader_close(lab);
    lab_compare(lab, at, "scans");
}

/* The paths of one collection that live by the model, each once. */
static uint32_t lab_paths(const struct lab *lab, uint32_t collection, meshsync_bytes *paths)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < lab->lives.count; i++) {
        const struct model_live *live = &lab->lives.items[i];
        if (live->collection == collection &&
            (count == 0 || !msy_bytes_equal(paths[count - 1], live->path))) {
            assert_true(count < LAB_LINES_MAX);
            paths[count++] = live->path;
        }
    }
    return count;
}

/* Every path again by a get of its own; and a path where nothing lives. */
static void lab_check_gets(struct lab *lab, struct show *reader, uint32_t at)
{
    meshsync_bytes *paths = lab_paths_found;
    msy_buf_reset(&lab->theirs);
    for (uint32_t i = 0; i < LAB_COLLECTIONS; i++) {
        meshsync_bytes name = msy_key_name(lab_table[i].name);
        uint32_t count = lab_paths(lab, i, paths);
        for (uint32_t k = 0; k < count; k++) {
            meshsync_entry entry;
            meshsync_error error = {0};
            if (lab_table[i].type == MESHSYNC_SET && msy_path_parts_count(paths[k]) == 2 &&
                msy_view_contains(&reader->view, name, paths[k], &error) != MESHSYNC_OK) {
                lab_fail(lab, "an element of a set is not found at replica %u", at);
            }
            if (msy_view_get(&reader->view, name, paths[k], &entry, &error) != MESHSYNC_OK) {
                lab_fail(lab, "a get in %s at replica %u: %s", lab_table[i].name, at,
                         error.message);
            }
            if (!show_line(reader, i, &entry, &lab->theirs)) {
                lab_fail(lab, "replica %u: %s", at, reader->words);
            }
        }
        struct lab_op nothing;
        const char *part = "nobody wrote here";
        meshsync_entry entry;
        lab_path(&nothing, &part, 1);
        if (msy_view_get(&reader->view, name, msy_bytes(nothing.path, nothing.path_len), &entry,
                         NULL) != MESHSYNC_E_NOT_FOUND) {
            lab_fail(lab, "something is read where nothing was written");
        }
    }
    lab_compare(lab, at, "gets");
}

/* Shallow scans show each first part once, in order, and the same backwards. */
static void lab_check_scans(struct lab *lab, struct show *reader, uint32_t at)
{
    meshsync_bytes *paths = lab_paths_found;
    for (uint32_t i = 0; i < LAB_COLLECTIONS; i++) {
        uint32_t count = lab_paths(lab, i, paths);
        uint32_t keys = 0;
        for (uint32_t k = 0; k < count; k++) {
            paths[k].len = msy_path_first_bytes(paths[k]);
            if (keys == 0 || !msy_bytes_equal(paths[keys - 1], paths[k])) {
                paths[keys++] = paths[k];
            }
        }
        for (int32_t direction = 0; direction < 2; direction++) {
            meshsync_scan_options options = {.size = sizeof options, .direction = direction};
            struct msy_scanner walk;
            meshsync_entry entry;
            uint32_t seen = 0;
            if (msy_scanner_open(&walk, &reader->view, msy_key_name(lab_table[i].name), &options,
                                 NULL) != MESHSYNC_OK) {
                lab_fail(lab, "scan of %s at replica %u", lab_table[i].name, at);
            }
            while (msy_scanner_next(&walk, &entry, NULL) == MESHSYNC_OK) {
                uint32_t want = direction == 0 ? seen : keys - 1 - seen;
                if (seen >= keys || !msy_bytes_equal(entry.key, paths[want])) {
                    lab_fail(lab, "scan of %s, direction %d, step %u at replica %u",
                             lab_table[i].name, direction, seen, at);
                }
                seen += 1;
            }
            msy_scanner_close(&walk);
            if (seen != keys) {
                lab_fail(lab, "scan of %s, direction %d gave %u keys of %u at replica %u",
                         lab_table[i].name, direction, seen, keys, at);
            }
        }
    }
}

/* The conflict walk lists exactly the paths with more than one sibling. */
static void lab_check_conflicts(struct lab *lab, struct show *reader, uint32_t at)
{
    uint32_t expected = 0;
    uint32_t found = 0;
    struct msy_scanner walk;
    meshsync_entry entry;
    for (uint32_t i = 0; i < lab->lives.count;) {
        const struct model_live *first = &lab->lives.items[i];
        uint32_t values = 0;
        for (; i < lab->lives.count && lab->lives.items[i].collection == first->collection &&
               msy_bytes_equal(lab->lives.items[i].path, first->path);
             i++) {
            values += lab->lives.items[i].kind == MSY_OP_VALUE ? 1 : 0;
        }
        expected += values > 1 ? 1 : 0;
    }
    if (msy_scanner_conflicts(&walk, &reader->view, NULL) != MESHSYNC_OK) {
        lab_fail(lab, "the conflict walk of replica %u", at);
    }
    while (msy_scanner_next(&walk, &entry, NULL) == MESHSYNC_OK) {
        found += 1;
        if (entry.siblings_count < 2) {
            lab_fail(lab, "the conflict walk of replica %u gave an entry without conflict", at);
        }
    }
    msy_scanner_close(&walk);
    if (found != expected) {
        lab_fail(lab, "replica %u lists %u conflicts of %u", at, found, expected);
    }
}

static int32_t feed_event_type(uint32_t kind)
{
    switch (kind) {
    case MSY_OP_ERASE: return MESHSYNC_EVENT_DELETE;
    case MSY_OP_VALUE: return MESHSYNC_EVENT_PUT;
    case MSY_OP_ADD: return MESHSYNC_EVENT_ADD;
    case MSY_OP_RESET: return MESHSYNC_EVENT_RESET;
    case MSY_OP_MEMBER: return MESHSYNC_EVENT_SET_ADD;
    case MSY_OP_MARKER: return MESHSYNC_EVENT_TOUCH;
    case MSY_OP_CLEAR: return MESHSYNC_EVENT_CLEAR;
    default: return MESHSYNC_EVENT_OTHER; /* Kinds that no version knows yet. */
    }
}

/* The change of an event. An actor that forked has several with one number, perhaps even of one
 * stamp: then the first that was not shown yet, and is like all events since the last whole change.
 * unlike: those that are not. */
static int32_t feed_find(const struct lab *lab, const meshsync_event *event, uint64_t seq,
                         const struct model_set *shown, struct model_set *unlike)
{
    int32_t found = -1;
    for (uint32_t i = 0; i < lab->model.count; i++) {
        const struct msy_change *change = &lab->model.changes[i].parsed;
        if (change->header.seq != seq || change->header.hlc != event->hlc ||
            memcmp(change->header.actor.id, event->actor, sizeof event->actor) != 0) {
            continue;
        }
        if (event->ops_count != change->ops_count || event->op_index >= change->ops_count ||
            feed_event_type(change->ops[event->op_index].kind) != event->type ||
            !msy_bytes_equal(change->ops[event->op_index].path, event->key)) {
            model_set_put(unlike, i);
        } else if (found < 0 && !model_set_has(shown, i) && !model_set_has(unlike, i)) {
            found = (int32_t)i;
        }
    }
    return found;
}

/* Does a feed show anything of a change? */
static bool feed_shows(const struct model_change *change)
{
    bool shows = false;
    for (uint32_t i = 0; i < change->parsed.ops_count && !shows; i++) {
        shows = change->parsed.collections[change->parsed.ops[i].collection].len > 0;
    }
    return shows;
}

static void feed_check_event(struct lab *lab, const struct lab_replica *replica,
                             const meshsync_event *event, struct model_set *shown,
                             struct model_set *unlike)
{
    struct msy_tip tip;
    uint32_t tips = 0;
    if (msy_token_read(&event->version, &tip, &tips) != MESHSYNC_OK || tips != 1) {
        lab_fail(lab, "an event's version cannot be read");
    }
    int32_t index = feed_find(lab, event, tip.seq, shown, unlike);
    if (index < 0 || !model_set_has(&replica->accepted, (uint32_t)index)) {
        lab_fail(lab, "an event of a change that is not here");
    }
    const struct model_change *change = &lab->model.changes[index];
    if (event->op_index >= change->parsed.ops_count ||
        event->ops_count != change->parsed.ops_count) {
        lab_fail(lab, "event %u of %u ops", event->op_index, event->ops_count);
    }
    const struct msy_op *op = &change->parsed.ops[event->op_index];
    if (event->type != feed_event_type(op->kind) || !msy_bytes_equal(event->key, op->path) ||
        event->hlc != change->parsed.header.hlc ||
        memcmp(event->device, change->device, sizeof event->device) != 0) {
        lab_fail(lab, "an event differs from its op: type %d, kind %u", event->type, op->kind);
    }
    /* Of changes that are alike it is not known which was shown. */
    for (uint32_t i = 0; i < change->causes_count && !lab->forks; i++) {
        if (change->causes[i] >= (int32_t)lab->base_count &&
            !model_set_has(&replica->holes, (uint32_t)change->causes[i]) &&
            feed_shows(&lab->model.changes[change->causes[i]]) &&
            !model_set_has(shown, (uint32_t)change->causes[i])) {
            lab_fail(lab, "the feed shows a change before its cause");
        }
    }
    if (event->op_index + 1 == event->ops_count) {
        model_set_put(shown, (uint32_t)index);
        model_set_clear(unlike);
    }
}

/* The whole feed, once from the beginning and once by leaving and resuming at a random place:
 * the same number of events, each equal to its op, causes first. */
static void lab_check_feed(struct lab *lab, uint32_t at)
{
    struct lab_replica *replica = &lab->replicas[at];
    meshsync_feed_options options = {.size = sizeof options};
    uint64_t expected = 0;
    uint64_t seen = 0;
    uint64_t leave_at = 0;
    struct model_set shown;
    struct model_set unlike;
    struct msy_store_txn *txn = NULL;
    model_set_clear(&shown);
    model_set_clear(&unlike);
    for (uint32_t i = 0; i < lab->model.count; i++) {
        const struct msy_change *change = &lab->model.changes[i].parsed;
        bool shown_too = model_set_has(&replica->accepted, i) && !model_set_has(&replica->holes, i);
        for (uint32_t k = 0; shown_too && k < change->ops_count; k++) {
            expected += change->collections[change->ops[k].collection].len > 0 ? 1 : 0;
        }
    }
    leave_at = msy_prng_below(&lab->prng, expected + 1);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint32_t leg = 0; leg < 2; leg++) {
        struct msy_feed_reader feed;
        meshsync_event event;
        if (msy_feed_init(&feed, &lab->alloc, txn, replica->space, &options, NULL) != MESHSYNC_OK) {
            lab_fail(lab, "the feed of replica %u cannot be opened", at);
        }
        while ((leg == 1 || seen < leave_at) &&
               msy_feed_read(&feed, txn, &event, NULL) == MESHSYNC_OK) {
            if (event.type == MESHSYNC_EVENT_OVERFLOW) {
                lab->reached.outdated += 1;
                continue;
            }
            feed_check_event(lab, replica, &event, &shown, &unlike);
            options.from = event.cursor;
            seen += 1;
        }
        msy_feed_fini(&feed);
        if (msy_prng_below(&lab->prng, 2) == 0 && options.from.len > MSY_CURSOR_BYTES) {
            options.from.len = MSY_CURSOR_BYTES; /* Of a reader who did not know of later marks. */
        }
    }
    msy_store_abort(txn);
    if (seen != expected) {
        lab_fail(lab, "the feed of replica %u gave %llu events of %llu", at,
                 (unsigned long long)seen, (unsigned long long)expected);
    }
    lab->reached.feeds += 1;
}

void lab_check_deep(struct lab *lab, uint32_t at)
{
    lab_show_model(lab, at);
    reader_open(lab, at);
    lab_check_gets(lab, &lab_reader, at);
    lab_check_scans(lab, &lab_reader, at);
    lab_check_conflicts(lab, &lab_reader, at);
    const bool whole = !msy_store_has_compacted(lab_reader.txn);
    reader_close(lab);
    if (whole) { /* Of a log with names not every op is shown: laws/test_compacted_reads.c. */
        lab_check_feed(lab, at);
    }
}

/* Changes after an LSN count by this draw. */
struct lab_some {
    uint64_t salt;
    uint32_t percent;
};

static bool lab_counts_some(const void *user, uint64_t lsn, bool holds)
{
    if (!holds) {
        return false;
    }
    const struct lab_some *some = user;
    struct msy_prng prng;
    msy_prng_init(&prng, some->salt + lsn);
    return msy_prng_below(&prng, 100) < some->percent;
}

/* What the log had up to an LSN, and some of what came later. */
static void lab_accepted_at(const struct lab *lab, uint32_t at, uint64_t last,
                            const struct lab_some *some, struct model_set *set)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    *set = lab->replicas[at].accepted; /* A discarded change came before any readable LSN. */
    assert_int_equal(msy_store_begin(lab->replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        int32_t index = model_find_hash(&lab->model, record.hash);
        assert_true(index >= 0);
        if (record.space == lab->replicas[at].space && lsn > last &&
            !lab_counts_some(some, lsn, true)) {
            set->words[index / 64] &= ~(UINT64_C(1) << index % 64);
        }
    }
    msy_store_abort(txn);
}

/* What the model says when of the changes that are there only those of a set count. */
static void lab_show_counting(struct lab *lab, uint32_t at, const struct model_set *there,
                              const struct model_set *counting)
{
    struct model_set holes = lab->replicas[at].holes;
    for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
        holes.words[i] |= there->words[i] & ~counting->words[i];
    }
    lab->model.holes = &holes;
    lab_show_set(lab, there);
    lab->model.holes = NULL;
}

/* What is read when some changes do not count, or are not there, against the model's lines. */
static void lab_check_reads_without(struct lab *lab, uint32_t at, const struct msy_rewind *how,
                                    const struct msy_cut *cut)
{
    struct msy_rewind without;
    msy_buf_reset(&lab->theirs);
    reader_open(lab, at);
    assert_int_equal(
        msy_rewind_init(&without, &lab->alloc, lab_reader.txn, lab->replicas[at].space),
        MESHSYNC_OK);
    without.from = how->from;
    without.until = how->until;
    without.counts = how->counts;
    without.absent = how->absent;
    without.user = how->user;
    lab_reader.view.rewind = &without;
    lab_reader.view.cut = cut;
    if (!show_all(&lab_reader, &lab->theirs)) {
        lab_fail(lab, "replica %u from %llu: %s", at, (unsigned long long)how->from,
                 lab_reader.words);
    }
    lab_compare(lab, at, "scans without some changes");
    lab_check_gets(lab, &lab_reader, at);
    lab_check_scans(lab, &lab_reader, at);
    lab_check_conflicts(lab, &lab_reader, at);
    msy_rewind_fini(&without);
    reader_close(lab);
}

void lab_check_without(struct lab *lab, uint32_t at, uint64_t last, uint32_t percent)
{
    const struct lab_some some = {.salt = msy_prng_next(&lab->prng), .percent = percent};
    const struct msy_rewind how = {.from = last + 1,
                                   .until = percent == 0 ? last + 1 : UINT64_MAX,
                                   .counts = lab_counts_some,
                                   .user = &some};
    struct model_set set;
    lab_accepted_at(lab, at, last, &some, &set);
    lab_show_counting(lab, at, percent == 0 ? &set : &lab->replicas[at].accepted, &set);
    lab_note(lab, "looking back to %llu at %u, with %u %% of the rest", (unsigned long long)last,
             at, percent);
    lab_check_reads_without(lab, at, &how, NULL);
}

bool lab_check_kept(struct lab *lab, uint32_t at, uint32_t collection)
{
    const uint32_t space = lab->replicas[at].space;
    const struct lab_some none = {.percent = 0};
    const uint64_t highest = lab_forgotten(lab, at);
    struct msy_rewind without;
    struct msy_watermark floor;
    struct model_set set;
    uint32_t number = 0;
    uint32_t count = 0;
    reader_open(lab, at);
    (void)msy_control_number(lab_reader.txn, space, msy_key_name(lab_table[collection].name),
                             &number);
    assert_int_equal(msy_watermarks_read(lab_reader.txn, space, number, &floor), MESHSYNC_OK);
    reader_close(lab);
    if (floor.past + 1 >= highest) {
        return false;
    }
    const uint64_t first = floor.past > 0 ? floor.past - 1 : 0;
    const uint64_t last = first + msy_prng_below(&lab->prng, highest - 1 - first);
    lab_accepted_at(lab, at, last, &none, &set);
    lab_show_counting(lab, at, &set, &set);
    for (uint32_t i = 0; i < lab->lives.count; i++) {
        lab->lives.items[count] = lab->lives.items[i];
        count += lab->lives.items[i].collection == collection ? 1 : 0;
    }
    lab->lives.count = count;
    msy_buf_reset(&lab->ours);
    msy_buf_reset(&lab->theirs);
    model_show(&lab->lives, lab_table, MODEL_FULL, &lab->ours);
    reader_open(lab, at);
    assert_int_equal(msy_rewind_init(&without, &lab->alloc, lab_reader.txn, space), MESHSYNC_OK);
    without.from = without.until = last + 1;
    lab_reader.view.rewind = &without;
    if (!show_collection(&lab_reader, collection, &lab->theirs)) {
        lab_fail(lab, "replica %u at %llu: %s", at, (unsigned long long)last, lab_reader.words);
    }
    lab_compare(lab, at, "a scan before the floor of the space");
    msy_rewind_fini(&without);
    reader_close(lab);
    return true;
}

static bool lab_counts_lsn(const void *user, uint64_t lsn, bool holds)
{
    return holds && model_set_has((const struct model_set *)user, (uint32_t)lsn);
}

void lab_check_counting(struct lab *lab, uint32_t at, const struct model_set *counting)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct model_set lsns; /* The log is as short as the universe. */
    const struct msy_rewind how = {
        .from = 1, .until = UINT64_MAX, .counts = lab_counts_lsn, .user = &lsns};
    model_set_clear(&lsns);
    assert_int_equal(msy_store_begin(lab->replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        int32_t index = model_find_hash(&lab->model, record.hash);
        assert_true(index >= 0 && lsn < MODEL_CHANGES_MAX);
        if (model_set_has(counting, (uint32_t)index)) {
            model_set_put(&lsns, (uint32_t)lsn);
        }
    }
    msy_store_abort(txn);
    lab_show_counting(lab, at, &lab->replicas[at].accepted, counting);
    lab_check_reads_without(lab, at, &how, NULL);
}

uint64_t lab_forgotten(struct lab *lab, uint32_t at)
{
    struct msy_store_txn *txn = NULL;
    struct msy_watermark floor;
    assert_int_equal(msy_store_begin(lab->replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_watermark_read(txn, lab->replicas[at].space, &floor), MESHSYNC_OK);
    msy_store_abort(txn);
    return floor.past;
}

/* The tips that a tag of a replica's log up to an LSN would have; its digest, too. */
static void lab_tag(struct lab *lab, uint32_t maker, uint64_t last, struct msy_buf *tips,
                    uint8_t digest[MESHSYNC_DIGEST_BYTES])
{
    const struct lab_replica *replica = &lab->replicas[maker];
    struct msy_store_txn *txn = NULL;
    struct msy_cut cut;
    uint64_t entries = 0;
    uint64_t newest = 0;
    msy_cut_init(&cut, &lab->alloc);
    msy_cut_until(&cut, last);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_cut_write(txn, replica->space, last, tips), MESHSYNC_OK);
    assert_int_equal(msy_cut_digest(&cut, txn, replica->space, digest, &entries), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &newest), MESHSYNC_OK);
    if (last == newest) { /* What commits keep up to date is the same. */
        uint8_t kept[MESHSYNC_DIGEST_BYTES] = {0};
        uint64_t live = 0;
        assert_int_equal(msy_collections_digest(txn, replica->space, kept, &live), MESHSYNC_OK);
        if (live != entries || memcmp(kept, digest, sizeof kept) != 0) {
            lab_fail(lab, "the digest of replica %u is not that of what it shows", maker);
        }
    }
    msy_store_abort(txn);
    msy_cut_fini(&cut);
}

/* The cut at a replica, and the digest of what it shows there. E_NOT_FOUND: it lacks some of it.
 * E_FORGOTTEN. */
static meshsync_status lab_find_tag(struct lab *lab, uint32_t at, const struct msy_buf *tips,
                                    struct msy_cut *cut, uint8_t digest[MESHSYNC_DIGEST_BYTES])
{
    const struct lab_replica *replica = &lab->replicas[at];
    struct msy_store_txn *txn = NULL;
    struct msy_decision_list list;
    struct msy_cursor cursor;
    uint64_t missing = 0;
    uint64_t entries = 0;
    msy_cursor_init(&cursor, msy_buf_bytes(tips));
    assert_true(msy_cut_parse_tips(&cursor, &list) && msy_cursor_left(&cursor) == 0);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    meshsync_status status = msy_cut_find(cut, txn, replica->space, &list, &missing);
    if (status == MESHSYNC_OK) {
        status = missing == 0 ? msy_cut_digest(cut, txn, replica->space, digest, &entries)
                              : MESHSYNC_E_NOT_FOUND;
    }
    msy_store_abort(txn);
    return status;
}

bool lab_check_tag(struct lab *lab, uint32_t maker, uint64_t last, uint32_t at)
{
    const struct lab_some none = {.percent = 0};
    uint8_t expected[MESHSYNC_DIGEST_BYTES];
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    struct model_set set;
    struct model_set here;
    struct msy_cut cut;
    struct msy_buf tips;
    bool has = true;
    lab_accepted_at(lab, maker, last, &none, &set);
    lab_accepted_at(lab, at, UINT64_MAX, &none, &here);
    for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
        has = has && (set.words[i] & ~here.words[i]) == 0;
    }
    lab_note(lab, "reading at a tag of %u up to %llu at %u", maker, (unsigned long long)last, at);
    msy_cut_init(&cut, &lab->alloc);
    msy_buf_init(&tips, &lab->alloc, 1 << 20);
    lab_tag(lab, maker, last, &tips, expected);
    const meshsync_status found = lab_find_tag(lab, at, &tips, &cut, digest);
    bool passed = false; /* The watermark has passed a change that the tag lacks. */
    const uint64_t watermark = lab_forgotten(lab, at);
    lab_accepted_at(lab, at, watermark > 0 ? watermark - 1 : 0, &none, &here);
    for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
        passed = passed || (here.words[i] & ~set.words[i]) != 0;
    }
    if (found != (has ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND) &&
        (!has || found != MESHSYNC_E_FORGOTTEN || !passed)) {
        lab_fail(lab, "replica %u answers %d where a part of a tag may be missing", at, found);
    }
    has = found == MESHSYNC_OK;
    if (has) {
        lab->reached.gaps += cut.gaps.len > 0 ? 1 : 0;
        struct msy_rewind how;
        msy_cut_apply(&cut, &how);
        lab_show_set(lab, &set);
        lab_check_reads_without(lab, at, &how, &cut);
        if (memcmp(digest, expected, sizeof digest) != 0) {
            lab_fail(lab, "replica %u has another digest at the tag than %u", at, maker);
        }
    }
    msy_buf_fini(&tips);
    msy_cut_fini(&cut);
    return has;
}

void lab_check_verify(struct lab *lab, uint32_t at)
{
    struct lab_replica *replica = &lab->replicas[at];
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    if (msy_store_has_compacted(txn)) {
        msy_store_abort(txn);
        return;
    }
    meshsync_status status =
        msy_verify_space_once(&lab->alloc, txn, replica->space, lab->verified, &report, &error);
    msy_store_abort(txn);
    if (status != MESHSYNC_OK || report.changes != model_set_count(&replica->accepted)) {
        lab_fail(lab, "verify of replica %u: %s: %s; %llu changes of %u", at,
                 meshsync_status_name(status), error.message, (unsigned long long)report.changes,
                 model_set_count(&replica->accepted));
    }
    lab->reached.verified += 1;
}

void lab_check_digests(struct lab *lab)
{
    meshsync_digest digests[LAB_REPLICAS_MAX];
    for (uint32_t i = 0; i < lab->count; i++) {
        struct msy_store_txn *txn = NULL;
        memset(&digests[i], 0, sizeof digests[i]);
        digests[i].size = sizeof digests[i];
        assert_int_equal(msy_store_begin(lab->replicas[i].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        if (msy_space_digest(txn, lab->replicas[i].space, &digests[i]) != MESHSYNC_OK) {
            lab_fail(lab, "the digest of replica %u", i);
        }
        msy_store_abort(txn);
    }
    for (uint32_t i = 1; i < lab->count; i++) {
        bool sets = model_set_equal(&lab->replicas[0].accepted, &lab->replicas[i].accepted);
        bool holes = model_set_equal(&lab->replicas[0].holes, &lab->replicas[i].holes);
        bool same = memcmp(digests[0].digest, digests[i].digest, MESHSYNC_DIGEST_BYTES) == 0;
        bool clocks = memcmp(digests[0].clock, digests[i].clock, MESHSYNC_DIGEST_BYTES) == 0;
        if ((sets != same && holes) || sets != clocks) {
            lab_fail(lab, "replicas 0 and %u: sets are %s, digests are %s, clocks are %s", i,
                     sets ? "equal" : "different", same ? "equal" : "different",
                     clocks ? "equal" : "different");
        }
    }
}

const struct lab_context *lab_read_context(struct lab *lab, uint32_t at, const struct lab_op *op)
{
    struct lab_context *context = &lab->contexts[lab->contexts_count % LAB_CONTEXTS_MAX];
    meshsync_entry entry;
    lab->contexts_count += 1;
    reader_open(lab, at);
    meshsync_status status =
        msy_view_get(&lab_reader.view, msy_key_name(lab_table[op->collection].name),
                     msy_bytes(op->path, op->path_len), &entry, NULL);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        lab_fail(lab, "a get for its context: %s", meshsync_status_name(status));
    }
    if (entry.context.len == 0 || entry.context.len > sizeof context->bytes) {
        lab_fail(lab, "a context of %zu bytes", entry.context.len);
    }
    context->replica = at;
    context->collection = op->collection;
    context->path_len = op->path_len;
    memcpy(context->path, op->path, op->path_len);
    context->bytes_len = entry.context.len;
    memcpy(context->bytes, entry.context.data, entry.context.len);
    context->accepted = lab->replicas[at].accepted;
    reader_close(lab);
    lab->reached.contexts += 1;
    return context;
}
