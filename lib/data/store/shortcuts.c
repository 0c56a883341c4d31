/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the shortcuts of an open store in bounded memory. */
#include "store/shortcuts.h"

#include <string.h>

#include "base/buf.h"
#include "base/dynamic_array.h"
#include "store/store_ops.h"

/* Maximum number of runs of deleted keys that one list remembers. Each takes about 130 bytes. */
enum { SPANS_MAX = 8192 };

static size_t span_bytes(const struct msy_key_span *span)
{
    return sizeof *span + span->low.len + span->high.len;
}

static int span_order(const void *item, const void *sought)
{
    const struct msy_key_span *span = *(struct msy_key_span *const *)item;
    const meshsync_bytes key = *(const meshsync_bytes *)sought;
    return msy_bytes_compare(span->high, key) <= 0 ? -1 : msy_bytes_compare(span->low, key) > 0;
}

static bool spans_search(const struct msy_key_spans *spans, meshsync_bytes key, uint32_t *at)
{
    return msy_array_find(spans->items, spans->count, sizeof(void *), &key, span_order, at);
}

static struct msy_key_span *spans_take(struct msy_key_spans *spans, uint32_t at)
{
    struct msy_key_span *span = spans->items[at];
    msy_array_close_gap(spans->items, spans->count--, at, sizeof(void *));
    return span;
}

static void spans_keep_longer(struct msy_key_spans *spans, uint64_t rows)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < spans->count; i++) {
        if (spans->items[i]->rows > rows) {
            spans->items[kept++] = spans->items[i];
        } else {
            msy_free(spans->alloc, spans->items[i], span_bytes(spans->items[i]));
        }
    }
    spans->count = kept;
}

struct msy_key_span *msy_key_spans_find(const struct msy_key_spans *spans, meshsync_bytes key)
{
    uint32_t at = 0;
    return spans_search(spans, key, &at) ? spans->items[at] : NULL;
}

void msy_key_spans_add(struct msy_key_spans *spans, const struct msy_key_span *span,
                       struct msy_key_spans *replaced)
{
    uint32_t at = 0;
    if (spans->count == SPANS_MAX) {
        uint64_t rows = 0;
        for (uint32_t i = 0; i < spans->count; i++) {
            rows += spans->items[i]->rows;
        }
        spans_keep_longer(spans, rows / SPANS_MAX);
    }
    if (msy_bytes_compare(span->low, span->high) >= 0 ||
        !msy_array_grow(spans->alloc, &spans->items, &spans->cap, spans->count + 1,
                        sizeof(void *))) {
        return;
    }
    struct msy_key_span *copy = msy_new(spans->alloc, span_bytes(span));
    if (copy == NULL) {
        return;
    }
    uint8_t *keys = (uint8_t *)(copy + 1);
    *copy = *span;
    copy->low.data = memcpy(keys, span->low.data, span->low.len);
    copy->high.data = memcpy(keys + span->low.len, span->high.data, span->high.len);
    (void)spans_search(spans, span->low, &at);
    while (at < spans->count && msy_bytes_compare(spans->items[at]->low, span->high) < 0) {
        struct msy_key_span *old = spans_take(spans, at);
        if (replaced != NULL) {
            msy_key_spans_add(replaced, old, NULL);
        }
        msy_free(spans->alloc, old, span_bytes(old));
    }
    msy_array_open_gap(spans->items, spans->count++, at, sizeof(void *));
    spans->items[at] = copy;
}

void msy_key_spans_cut(struct msy_key_spans *spans, meshsync_bytes key, uint64_t lsn)
{
    uint8_t next[MSY_STORE_KEY_BYTES_MAX + 1];
    uint32_t at = 0;
    if (!spans_search(spans, key, &at) || spans->items[at]->until >= lsn) {
        return;
    }
    struct msy_key_span *whole = spans_take(spans, at);
    struct msy_key_span before = *whole;
    struct msy_key_span after = *whole;
    memcpy(next, key.data, key.len);
    next[key.len] = 0;
    before.high = key;
    after.low = msy_bytes(next, key.len + 1);
    msy_key_spans_add(spans, &before, NULL);
    msy_key_spans_add(spans, &after, NULL);
    msy_free(spans->alloc, whole, span_bytes(whole));
}

static void spans_fini(struct msy_key_spans *spans)
{
    spans_keep_longer(spans, UINT64_MAX);
    msy_free(spans->alloc, spans->items, spans->cap * sizeof(void *));
}

struct msy_shortcuts *msy_store_shortcuts(struct msy_store_txn *txn)
{
    struct msy_shortcuts *known = atomic_load(&txn->store->shortcuts);
    struct msy_alloc alloc; /* Not the node's, so that a shortcut never makes a write fail. */
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_shortcuts *made = known == NULL ? msy_new(&alloc, sizeof *made) : NULL;
    if (made == NULL) {
        return known;
    }
    made->alloc = alloc;
    made->written.alloc = &made->alloc;
    for (size_t i = 0; i < MSY_SPAN_KINDS; i++) {
        made->latest[i].alloc = made->earlier[i].alloc = &made->alloc;
    }
    if (atomic_compare_exchange_strong(&txn->store->shortcuts, &known, made)) {
        return made;
    }
    msy_free(&alloc, made, sizeof *made);
    return known;
}

bool msy_store_is_writing(const struct msy_store_txn *txn)
{
    return txn->mode == MSY_TXN_WRITE;
}

bool msy_store_verifies_values(const struct msy_store_txn *txn)
{
    return txn->checksummed;
}

bool msy_shortcuts_try_lock(struct msy_shortcuts *shortcuts)
{
    return shortcuts != NULL && !atomic_exchange(&shortcuts->busy, true);
}

void msy_shortcuts_unlock(struct msy_shortcuts *shortcuts)
{
    atomic_store(&shortcuts->busy, false);
}

void msy_shortcuts_roll_back(struct msy_store *store)
{
    struct msy_shortcuts *shortcuts = atomic_load(&store->shortcuts);
    if (shortcuts != NULL) {
        (void)atomic_fetch_add(&shortcuts->rollbacks, 1);
    }
}

void msy_shortcuts_free(struct msy_store *store)
{
    struct msy_shortcuts *shortcuts = atomic_exchange(&store->shortcuts, NULL);
    if (shortcuts == NULL) {
        return;
    }
    if (shortcuts->tag_index != NULL) {
        shortcuts->free_tag_index(shortcuts);
    }
    spans_fini(&shortcuts->written);
    for (size_t i = 0; i < MSY_SPAN_KINDS; i++) {
        spans_fini(&shortcuts->latest[i]);
        spans_fini(&shortcuts->earlier[i]);
    }
    struct msy_alloc alloc = shortcuts->alloc;
    msy_free(&alloc, shortcuts->tag_hints, MSY_TAG_HINTS_MAX * sizeof *shortcuts->tag_hints);
    msy_free(&alloc, shortcuts->jumps, MSY_EPOCH_JUMPS_MAX * sizeof *shortcuts->jumps);
    msy_free(&alloc, shortcuts, sizeof *shortcuts);
}
