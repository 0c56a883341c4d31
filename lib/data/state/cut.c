/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a cut (a causally closed set of changes) from a list of tips, which is valid on every
 * node, into a set of LSNs in this node's log. */
#include "state/cut.h"

#include "base/limits.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/tag_slices.h"
#include "wire/change.h"
#include "wire/msgpack_check.h"

enum { CUT_GAPS_BYTES_MAX = 1 << 30 };
/* The `touched` filter has 32 bits per op. It is not built if the changes missing from the cut have
 * this many ops or more. */
enum { CUT_TOUCHED_OPS_MAX = 16384, CUT_TOUCHED_BYTES = CUT_TOUCHED_OPS_MAX * 4 };

void msy_cut_init(struct msy_cut *cut, struct msy_alloc *alloc)
{
    msy_buf_init(&cut->gaps, alloc, CUT_GAPS_BYTES_MAX);
    msy_buf_init(&cut->touched, alloc, CUT_TOUCHED_BYTES);
    msy_buf_init(&cut->excluded, alloc, CUT_GAPS_BYTES_MAX);
    cut->epochs = NULL;
    msy_cut_until(cut, 0);
}

void msy_cut_fini(struct msy_cut *cut)
{
    msy_buf_fini(&cut->gaps);
    msy_buf_fini(&cut->touched);
    msy_buf_fini(&cut->excluded);
}

void msy_cut_until(struct msy_cut *cut, uint64_t last)
{
    msy_buf_reset(&cut->gaps);
    msy_buf_reset(&cut->touched);
    cut->from = last + 1;
    cut->last = last;
    cut->proven = 0;
    cut->flipped = UINT64_MAX;
    cut->tagged = false;
    cut->lists_excluded = false;
    msy_buf_reset(&cut->excluded);
}

meshsync_status msy_cut_copy(struct msy_cut *to, const struct msy_cut *from)
{
    msy_cut_until(to, from->last);
    to->from = from->from;
    to->proven = from->proven;
    to->flipped = from->flipped;
    to->tagged = from->tagged;
    to->lists_excluded = from->lists_excluded;
    if (from->tagged) {
        memcpy(to->tag, from->tag, sizeof to->tag);
    }
    meshsync_status status = msy_buf_append(&to->gaps, from->gaps.data, from->gaps.len);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&to->excluded, from->excluded.data, from->excluded.len);
    }
    return status == MESHSYNC_OK
               ? msy_buf_append(&to->touched, from->touched.data, from->touched.len)
               : status;
}

bool msy_cut_has(const struct msy_cut *cut, uint64_t lsn)
{
    if (lsn < cut->from || lsn > cut->last) {
        return lsn < cut->from;
    }
    const uint64_t at = lsn - cut->from;
    return at / 8 >= cut->gaps.len || (cut->gaps.data[at / 8] >> (at % 8) & 1) == 0;
}

static bool cut_includes(const void *user, uint64_t lsn, bool holds)
{
    return holds && msy_cut_has((const struct msy_cut *)user, lsn);
}

meshsync_status msy_cut_retained(const struct msy_cut *cut, struct msy_store_txn *txn,
                                 uint32_t space, uint32_t collection)
{
    struct msy_pinned_tag entry;
    meshsync_status status = msy_cut_in_log(cut, txn, space, collection);
    if (status == MESHSYNC_E_FORGOTTEN && cut->tagged) {
        status = msy_tag_table_lookup(txn, space, cut->tag, &entry);
        return status == MESHSYNC_OK && entry.state != MSY_PIN_HELD ? MESHSYNC_E_FORGOTTEN : status;
    }
    return status;
}

meshsync_status msy_cut_in_log(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               uint32_t collection)
{
    struct msy_watermark watermark;
    struct msy_invalidation marked = {.at = 0};
    meshsync_status status = msy_watermarks_read(txn, space, collection, &watermark);
    if (status == MESHSYNC_OK && cut->proven != 0) {
        status = msy_history_invalidation(txn, space, &marked);
    }
    /* A change before `past` cannot be rewound: what it superseded may never have been here. */
    const bool intact = cut->from >= watermark.past && cut->flipped >= watermark.past;
    const bool kept = cut->from >= watermark.lsn && (intact || cut->proven == marked.at + 1);
    return status == MESHSYNC_OK && !kept ? MESHSYNC_E_FORGOTTEN : status;
}

meshsync_status msy_cut_trust(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space)
{
    struct msy_invalidation marked = {.at = 0};
    meshsync_status status = msy_history_invalidation(txn, space, &marked);
    cut->proven = status == MESHSYNC_OK ? marked.at + 1 : 0;
    return status;
}

void msy_cut_apply(const struct msy_cut *cut, struct msy_rewind *rewind)
{
    rewind->from = cut->from;
    rewind->until = cut->last + 1;
    rewind->counts = cut->gaps.len > 0 ? cut_includes : NULL;
    rewind->absent = cut->gaps.len > 0;
    rewind->user = cut;
    rewind->tag = cut->lists_excluded ? cut : NULL;
}

/* ---- Paths written by changes outside the cut ---- */

static uint8_t *cut_bit(const struct msy_cut *cut, meshsync_bytes key, uint8_t *bit)
{
    static const uint8_t seed[] = "paths beside cut";
    const uint64_t hash = msy_hash_short(seed, key);
    *bit = (uint8_t)(1u << (hash & 7));
    return &cut->touched.data[(hash >> 3) % CUT_TOUCHED_BYTES];
}

void msy_cut_enter(const struct msy_cut *cut, meshsync_bytes key, struct msy_rewind *rewind)
{
    bool touched = cut->touched.len == 0;
    /* Check the ancestor paths too, because a CLEAR op at an ancestor also affects this path. */
    for (size_t len = MSY_STATE_PREFIX_BYTES; len < key.len && !touched;) {
        uint8_t bit = 0;
        len += msy_path_first_bytes(msy_bytes(key.data + len, key.len - len));
        touched = (*cut_bit(cut, msy_bytes(key.data, len), &bit) & bit) != 0;
    }
    rewind->from = touched ? cut->from : cut->last + 1;
}

/* Adds the paths that one change wrote to the cut->touched filter. *left is the number of ops that
 * the filter can still take. */
static meshsync_status cut_touch_change(struct msy_cut *cut, struct msy_store_txn *txn,
                                        uint32_t space, uint64_t lsn, struct msy_change *change,
                                        uint32_t *left)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(change, record.change, NULL);
    }
    if (status != MESHSYNC_OK || change->ops_count > *left) {
        *left = 0;
        return status;
    }
    *left -= change->ops_count;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        uint8_t bytes[MSY_KEY_BYTES_MAX];
        uint32_t number = 0;
        uint8_t bit = 0;
        status = msy_control_number(txn, space, change->collections[op->collection], &number);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        uint8_t *byte = cut_bit(cut, msy_key_state(bytes, space, number, op->path), &bit);
        *byte |= bit;
    }
    return MESHSYNC_OK;
}

static meshsync_status cut_touch(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space)
{
    struct msy_alloc *alloc = cut->gaps.alloc;
    struct msy_change *change = (struct msy_change *)msy_new(alloc, sizeof *change);
    uint32_t left = CUT_TOUCHED_OPS_MAX;
    meshsync_status status =
        change == NULL ? MESHSYNC_E_NO_MEMORY : msy_buf_reserve(&cut->touched, CUT_TOUCHED_BYTES);
    if (status != MESHSYNC_OK) {
        msy_free(alloc, change, sizeof *change);
        return status;
    }
    msy_change_init(change, alloc);
    memset(cut->touched.data, 0, CUT_TOUCHED_BYTES);
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = cut->from; lsn <= cut->last && status == MESHSYNC_OK && left > 0; lsn++) {
        msy_store_release(txn, mark);
        if ((lsn - cut->from) / 8 >= cut->gaps.len) {
            break;
        }
        if (!msy_cut_has(cut, lsn)) {
            status = cut_touch_change(cut, txn, space, lsn, change, &left);
        }
    }
    cut->touched.len = left > 0 ? CUT_TOUCHED_BYTES : 0;
    msy_change_fini(change);
    msy_free(alloc, change, sizeof *change);
    return status;
}

/* ---- From tips to LSNs ---- */

bool msy_cut_parse_tips(struct msy_cursor *cursor, struct msy_decision_list *tips)
{
    struct msy_tip tip;
    meshsync_bytes raw;
    if (!msy_mp_raw(cursor, &raw)) {
        return false;
    }
    struct msy_cursor array;
    msy_cursor_init(&array, raw);
    if (!msy_mp_array(&array, &tips->count) || tips->count == 0 || tips->count > MSY_CUT_TIPS_MAX) {
        return false;
    }
    tips->items = msy_bytes(array.at, msy_cursor_left(&array));
    for (struct msy_decision_list left = *tips; left.count > 0;) {
        if (!msy_decision_next_tip(&left, &tip)) {
            return false;
        }
    }
    return true;
}

static meshsync_status cut_mark(struct msy_cut *cut, struct msy_store_txn *txn, uint64_t lsn)
{
    struct msy_record record;
    if (msy_store_has_compacted(txn)) {
        meshsync_status status = msy_history_record_raw(txn, lsn, &record);
        if (status != MESHSYNC_OK || msy_record_lacks_ops(&record)) {
            /* Reading at the cut needs the values that this change superseded, but compaction has
             * discarded them. */
            return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
        }
    }
    const uint64_t at = lsn - cut->from;
    if (at / 8 >= cut->gaps.len) {
        const size_t more = (size_t)(at / 8 + 1) - cut->gaps.len;
        meshsync_status status = msy_buf_reserve(&cut->gaps, more);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memset(cut->gaps.data + cut->gaps.len, 0, more);
        cut->gaps.len += more;
    }
    cut->gaps.data[at / 8] |= (uint8_t)(1u << at % 8);
    return MESHSYNC_OK;
}

/* A search for the changes that a version vector does not cover. */
struct cut_lacking {
    struct msy_store_txn *txn;
    uint32_t space;
    const struct msy_vector *tips;
    uint64_t first;      /* Lowest LSN of these changes, or UINT64_MAX if none is stored. */
    bool forgotten;      /* True if one of them is discarded or has dropped ops. */
    struct msy_cut *cut; /* If not NULL, receives those up to cut->last as gaps. */
    /* If not 0, the search skips intact epochs after this LSN, and ends once `forgotten` is set. */
    uint64_t after;
    uint64_t watermark;            /* A change before this LSN counts as forgotten. */
    struct msy_buf *epochs;        /* As in struct msy_cut. */
    struct msy_cut_search *search; /* If not NULL, receives the gaps as runs. */
};

/* Gets the highest sequence number from `low` to tip->seq that the vector covers in the chain of
 * `tip`. Binary search works, because a vector covers a prefix of each chain. */
static meshsync_status cut_covered(const struct cut_lacking *at, const struct msy_tip *tip,
                                   uint64_t low, uint64_t *covered)
{
    uint64_t high = tip->seq;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; low < high && status == MESHSYNC_OK; i++) {
        /* Most chains are covered completely or not at all, so try both ends first. */
        const uint64_t seq = i == 0 ? high : i == 1 ? low + 1 : low + (high - low + 1) / 2;
        bool covers = false;
        status = msy_history_covers(at->txn, at->space, at->tips, &tip->actor, seq, &covers);
        low = covers ? seq : low;
        high = covers ? high : seq - 1;
    }
    *covered = low;
    return status;
}

/* The changes of a chain from `seq` up to `tip`. */
struct cut_run {
    struct msy_tip tip;
    uint64_t seq;
};

static meshsync_status cut_visit(struct cut_lacking *at, struct cut_run *run, uint64_t *left)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->txn);
    for (; status == MESHSYNC_OK; run->seq++) {
        msy_store_release(at->txn, mark);
        uint64_t lsn = 0;
        if (*left == 0) {
            return MESHSYNC_E_BUSY;
        }
        *left -= 1;
        status = msy_history_stored_from(at->txn, at->space, &run->tip.actor, &run->seq, &lsn);
        if (status != MESHSYNC_OK || run->seq > run->tip.seq) {
            break;
        }
        at->first = lsn < at->first ? lsn : at->first;
        if (at->cut == NULL || lsn > at->cut->last) {
            break;
        }
        status = lsn >= at->cut->from ? cut_mark(at->cut, at->txn, lsn) : MESHSYNC_E_FORGOTTEN;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Visits the changes of a chain after sequence number `covered`, up to `tip`. */
static meshsync_status cut_lacks(struct cut_lacking *at, const struct msy_tip *tip,
                                 uint64_t covered)
{
    uint64_t floor = 0;
    meshsync_status status = msy_history_floor(at->txn, at->space, &tip->actor, &floor);
    at->forgotten = at->forgotten || floor > covered;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct cut_run run = {*tip, covered + 1};
    uint64_t left = UINT64_MAX;
    return at->cut != NULL && at->search != NULL
               ? msy_buf_append(&at->search->gaps, &run, sizeof run)
               : cut_visit(at, &run, &left);
}

/* Follows a device's chains backwards from `tip`, until the vector covers a change. */
static meshsync_status cut_lacks_from(struct cut_lacking *at, struct msy_tip tip)
{
    for (;;) {
        struct msy_fork_line line = {.seq = 1};
        struct msy_epoch epoch;
        uint64_t covered = 0;
        meshsync_status status = msy_history_fork_line(at->txn, at->space, &tip.actor, &line);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            status = cut_covered(at, &tip, line.seq - 1, &covered);
        }
        if (status == MESHSYNC_OK && covered < tip.seq) {
            status = cut_lacks(at, &tip, covered);
        }
        at->forgotten = at->forgotten || at->first < at->watermark;
        if (status != MESHSYNC_OK || covered >= line.seq || (at->forgotten && at->after != 0)) {
            return status;
        }
        status = msy_history_epoch(at->txn, at->space, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        tip = epoch.predecessor;
    }
}

/* An item of cut->epochs. The first items are those of the version vector. */
struct cut_epoch {
    struct msy_tip tip;
    uint64_t lsn;  /* Of its first change. 0 if not read yet, and 1 if it is never skipped. */
    size_t before; /* Index of its predecessor. */
    bool newest;   /* True for an item of the version vector. */
};

static struct cut_epoch *cut_epoch_at(const struct cut_lacking *at, size_t index)
{
    return (struct cut_epoch *)(void *)at->epochs->data + index;
}

static meshsync_status cut_read_epoch(const struct cut_lacking *at, size_t index)
{
    struct cut_epoch *item = cut_epoch_at(at, index);
    struct msy_epoch epoch = {.has_predecessor = false};
    uint64_t floor = 0;
    if (at->search != NULL) {
        if (at->search->left == 0) {
            return MESHSYNC_E_BUSY;
        }
        at->search->left -= 1;
    }
    item->lsn = 1;
    meshsync_status status = msy_history_floor(at->txn, at->space, &item->tip.actor, &floor);
    if (status == MESHSYNC_OK && floor == 0) {
        status = msy_history_epoch(at->txn, at->space, &item->tip.actor, &epoch);
    }
    if (status == MESHSYNC_OK && epoch.has_predecessor && !epoch.fork_line) {
        const struct cut_epoch before = {.tip = epoch.predecessor};
        uint64_t lsn = 0;
        item->before = at->epochs->len / sizeof before;
        status = msy_history_find(at->txn, at->space, &item->tip.actor, 1, NULL, &lsn);
        status =
            status == MESHSYNC_OK ? msy_buf_append(at->epochs, &before, sizeof before) : status;
        cut_epoch_at(at, index)->lsn = status == MESHSYNC_OK ? lsn : 1;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Replaces `now` with the version vector at the time that the cache was begun, and moves each tip
 * back over the epochs that cannot affect the cut. */
static meshsync_status cut_skip_epochs(const struct cut_lacking *at, struct msy_vector *now)
{
    const size_t cached = at->epochs->len / sizeof(struct cut_epoch);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; cached == 0 && i < now->count && status == MESHSYNC_OK; i++) {
        const struct cut_epoch item = {.tip = now->tips[i], .newest = true};
        status = msy_buf_append(at->epochs, &item, sizeof item);
    }
    if (cached > 0) {
        msy_vector_reset(now);
    }
    for (size_t i = 0; i < cached && cut_epoch_at(at, i)->newest && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(now, &cut_epoch_at(at, i)->tip);
    }
    for (uint32_t i = 0; i < now->count && status == MESHSYNC_OK; i++) {
        for (size_t index = i; status == MESHSYNC_OK; index = cut_epoch_at(at, index)->before) {
            status = cut_epoch_at(at, index)->lsn == 0 ? cut_read_epoch(at, index) : MESHSYNC_OK;
            if (cut_epoch_at(at, index)->lsn <= at->after) {
                now->tips[i] = cut_epoch_at(at, index)->tip;
                break;
            }
        }
    }
    return status;
}

/* Raises at->after until no later change is discarded or has dropped ops. */
static meshsync_status cut_pass_compacted(struct cut_lacking *at)
{
    struct msy_watermark highest = {.lsn = 0};
    uint64_t discarded = 0;
    meshsync_status status =
        msy_watermarks_read(at->txn, at->space, MSY_WATERMARKS_HIGHEST, &highest);
    if (status == MESHSYNC_OK) {
        status = msy_history_last_discarded(at->txn, at->space, false, &discarded);
    }
    at->after = highest.past > at->after ? highest.past : at->after;
    at->after = discarded > at->after ? discarded : at->after;
    return status == MESHSYNC_OK ? msy_history_last_marked(at->txn, at->space, &at->after) : status;
}

static meshsync_status cut_find_lacking(struct cut_lacking *at)
{
    struct msy_vector now;
    msy_vector_init(&now, at->tips->alloc);
    at->first = UINT64_MAX;
    meshsync_status status = msy_history_vector(at->txn, at->space, &now);
    status = status == MESHSYNC_OK && at->epochs != NULL ? cut_skip_epochs(at, &now) : status;
    const bool jumps = at->after != 0 && at->epochs == NULL && !msy_store_forked(at->txn);
    status = status == MESHSYNC_OK && jumps ? cut_pass_compacted(at) : status;
    for (uint32_t i = 0;
         i < now.count && status == MESHSYNC_OK && !(at->forgotten && at->after != 0); i++) {
        if (jumps && msy_vector_get(at->tips, &now.tips[i].actor) == NULL) {
            status = msy_history_skip_epochs(at->txn, at->space, at->after, &now.tips[i]);
        }
        status = status == MESHSYNC_OK ? cut_lacks_from(at, now.tips[i]) : status;
    }
    msy_vector_fini(&now);
    return status;
}

/* Marks the changes up to cut->last that are not in the cut. Returns E_FORGOTTEN unless the cut has
 * every change before the watermark. */
static meshsync_status cut_find_gaps(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_vector *tips, struct msy_cut_search *search)
{
    struct cut_lacking at = {.txn = txn, .space = space, .tips = tips, .search = search};
    struct msy_watermark watermark;
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status == MESHSYNC_OK) {
        at.epochs = cut->epochs;
        at.watermark = watermark.lsn;
        at.after = cut->from > watermark.lsn ? cut->from : watermark.lsn;
        status = cut_find_lacking(&at);
    }
    if (status != MESHSYNC_OK || at.forgotten) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    if (cut->from < watermark.lsn) { /* The cut may end with discarded changes. */
        msy_cut_until(cut, watermark.lsn - 1);
    }
    if (at.first > cut->last) {
        return MESHSYNC_OK;
    }
    cut->from = at.first;
    at.cut = cut;
    return cut_find_lacking(&at);
}

/* Looks up each tip in this node's log and adds it to `tips`. If the tip's actor has forked since
 * the tip was recorded, the tip gets the id of its branch. */
static meshsync_status cut_find_tips(struct msy_store_txn *txn, uint32_t space,
                                     struct msy_decision_list left, struct msy_vector *tips,
                                     uint64_t *last, uint64_t *missing)
{
    struct msy_tip tip;
    while (msy_decision_next_tip(&left, &tip)) {
        uint64_t lsn = 0;
        meshsync_status status = msy_history_find(txn, space, &tip.actor, tip.seq, tip.hash, &lsn);
        if (status == MESHSYNC_E_NOT_FOUND) {
            *missing += 1;
            continue;
        }
        if (status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN) {
            status = msy_history_resolve_tip(txn, space, &tip);
        }
        if (status == MESHSYNC_OK) {
            status = msy_vector_raise(tips, &tip);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        *last = lsn > *last ? lsn : *last;
    }
    return MESHSYNC_OK;
}

static meshsync_status cut_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                                const struct msy_decision_list *tips, struct msy_cut_search *search,
                                uint64_t *missing)
{
    struct msy_vector named;
    uint64_t last = 0;
    *missing = 0;
    msy_vector_init(&named, cut->gaps.alloc);
    meshsync_status status = cut_find_tips(txn, space, *tips, &named, &last, missing);
    msy_cut_until(cut, last);
    if (search != NULL && (search->epochs.len == 0 || last > search->epochs_lsn)) {
        msy_buf_reset(&search->epochs);
        search->epochs_lsn = search->lsn_last;
    }
    if (status == MESHSYNC_OK && *missing == 0) {
        status = cut_find_gaps(cut, txn, space, &named, search);
    }
    if (status == MESHSYNC_OK && cut->gaps.len > 0 && cut->epochs == NULL) {
        status = cut_touch(cut, txn, space);
    }
    msy_vector_fini(&named);
    return status;
}

meshsync_status msy_cut_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                             const struct msy_decision_list *tips, uint64_t *missing)
{
    return cut_find(cut, txn, space, tips, NULL, missing);
}

void msy_cut_search_init(struct msy_cut_search *search, struct msy_alloc *alloc)
{
    *search = (struct msy_cut_search){.left = UINT64_MAX};
    msy_cut_init(&search->cut, alloc);
    msy_buf_init(&search->epochs, alloc, CUT_GAPS_BYTES_MAX);
    msy_buf_init(&search->gaps, alloc, CUT_GAPS_BYTES_MAX);
    search->cut.epochs = &search->epochs;
}

void msy_cut_search_fini(struct msy_cut_search *search)
{
    msy_cut_fini(&search->cut);
    msy_buf_fini(&search->epochs);
    msy_buf_fini(&search->gaps);
}

meshsync_status msy_cut_find_some(struct msy_cut_search *search, struct msy_store_txn *txn,
                                  uint32_t space, const struct msy_decision_list *tips,
                                  uint64_t *missing)
{
    struct cut_lacking at = {.txn = txn, .space = space, .cut = &search->cut};
    struct msy_buf *gaps = &search->gaps;
    meshsync_status status = MESHSYNC_OK;
    *missing = 0;
    if (search->stage == MSY_SEARCH_EPOCHS) {
        msy_buf_reset(gaps);
        status = cut_find(&search->cut, txn, space, tips, search, missing);
        search->stage = status == MESHSYNC_OK ? MSY_SEARCH_GAPS : search->stage;
    }
    while (status == MESHSYNC_OK && gaps->len > 0) {
        struct cut_run *run = (struct cut_run *)(void *)(gaps->data + gaps->len) - 1;
        status = cut_visit(&at, run, &search->left);
        gaps->len -= status == MESHSYNC_OK ? sizeof *run : 0;
    }
    return status;
}

meshsync_status msy_cut_first_lacking(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_vector *tips, uint64_t *lsn)
{
    struct cut_lacking at = {.txn = txn, .space = space, .tips = tips};
    const meshsync_status status = cut_find_lacking(&at);
    *lsn = status == MESHSYNC_OK ? at.first : *lsn;
    return status;
}

meshsync_status msy_cut_first_beyond(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                     uint32_t space, const struct msy_decision_list *tips,
                                     uint64_t *lsn)
{
    struct msy_vector named;
    uint64_t last = 0;
    uint64_t missing = 0;
    msy_vector_init(&named, alloc);
    meshsync_status status = cut_find_tips(txn, space, *tips, &named, &last, &missing);
    if (status == MESHSYNC_OK) {
        status = msy_cut_first_lacking(txn, space, &named, lsn);
    }
    msy_vector_fini(&named);
    return status;
}

meshsync_status msy_cut_first_extra(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                    uint32_t space, const struct msy_decision_list less_more[2],
                                    uint64_t *lsn, bool *any)
{
    struct msy_vector tips[2];
    uint64_t last = 0;
    uint64_t missing = 0;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < 2; i++) {
        msy_vector_init(&tips[i], alloc);
        if (status == MESHSYNC_OK) {
            status = cut_find_tips(txn, space, less_more[i], &tips[i], &last, &missing);
        }
    }
    struct cut_lacking at = {.txn = txn, .space = space, .tips = &tips[0], .first = UINT64_MAX};
    for (uint32_t i = 0; i < tips[1].count && status == MESHSYNC_OK; i++) {
        status = cut_lacks_from(&at, tips[1].tips[i]);
    }
    *lsn = at.first;
    *any = at.first != UINT64_MAX || at.forgotten || missing > 0;
    msy_vector_fini(&tips[0]);
    msy_vector_fini(&tips[1]);
    return status;
}
