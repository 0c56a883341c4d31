/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers shared by the undo code: per-change flags, writing ops within the limits of a change, and
 * walking the history of a path. */
#include "undo/helpers.h"

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "wire/discarded_dot.h"

/* Estimated encoded sizes of a change reference and a dot reference. */
enum { UNDO_REF_BYTES = 40, UNDO_DOT_BYTES = 10, UNDO_SLACK_BYTES = 1 << 20 };
/* Maximum size of an undo record that lists no undone changes. */
enum { UNDO_RECORD_BYTES = MESHSYNC_PATH_BYTES_MAX + 32 };

meshsync_status msy_undo_poll(struct msy_undo *undo, uint64_t work)
{
    enum { POLL_WORK = 1024 }; /* About a millisecond. */
    undo->work += work;
    if (undo->work < POLL_WORK || undo->cancelled == NULL) {
        return MESHSYNC_OK;
    }
    undo->work = 0;
    return undo->cancelled(undo->user) ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

static int undo_page_order(const void *item, const void *first_lsn)
{
    const uint64_t own = ((const struct msy_undo_page *)item)->first_lsn;
    return (own < *(const uint64_t *)first_lsn) - (own > *(const uint64_t *)first_lsn);
}

static bool undo_find_page(const struct msy_undo *undo, uint64_t lsn, uint32_t *at)
{
    const uint64_t first_lsn = lsn - lsn % MSY_UNDO_PAGE_LSNS;
    return msy_array_find(undo->pages, undo->pages_count, sizeof *undo->pages, &first_lsn,
                          undo_page_order, at);
}

uint8_t *msy_undo_flags_at(const struct msy_undo *undo, uint64_t lsn)
{
    uint32_t at = 0;
    return undo_find_page(undo, lsn, &at)
               ? &undo->flags.data[undo->pages[at].at + lsn % MSY_UNDO_PAGE_LSNS]
               : NULL;
}

uint8_t msy_undo_flags(const struct msy_undo *undo, uint64_t lsn)
{
    const uint8_t *flags = msy_undo_flags_at(undo, lsn);
    return flags != NULL ? *flags : 0;
}

meshsync_status msy_undo_mark(struct msy_undo *undo, uint64_t lsn, uint8_t flags)
{
    static const uint8_t empty[MSY_UNDO_PAGE_LSNS];
    uint32_t at = 0;
    if (!undo_find_page(undo, lsn, &at)) {
        const struct msy_undo_page page = {lsn - lsn % MSY_UNDO_PAGE_LSNS, undo->flags.len};
        const meshsync_status status = msy_array_grow(undo->alloc, &undo->pages, &undo->pages_cap,
                                                      undo->pages_count + 1, sizeof *undo->pages)
                                           ? msy_buf_append(&undo->flags, empty, sizeof empty)
                                           : MESHSYNC_E_NO_MEMORY;
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_array_open_gap(undo->pages, undo->pages_count, at, sizeof *undo->pages);
        undo->pages[at] = page;
        undo->pages_count += 1;
    }
    undo->from = lsn < undo->from ? lsn : undo->from;
    undo->flags.data[undo->pages[at].at + lsn % MSY_UNDO_PAGE_LSNS] |= flags;
    return MESHSYNC_OK;
}

bool msy_undo_omits(const struct msy_undo *undo, uint64_t lsn)
{
    const uint8_t flags = msy_undo_flags(undo, lsn);
    return (flags & (MSY_UNDO_OFF | MSY_UNDO_RECORDED)) != 0 &&
           (flags & (MSY_UNDO_ERASURE | MSY_UNDO_KEPT)) == 0;
}

bool msy_undo_switches(const struct msy_undo *undo, uint64_t lsn)
{
    const int flags = msy_undo_flags(undo, lsn) &
                      (MSY_UNDO_WAS_OFF | MSY_UNDO_OFF | MSY_UNDO_RECORDED | MSY_UNDO_ERASURE);
    return flags == MSY_UNDO_WAS_OFF || flags == MSY_UNDO_OFF;
}

meshsync_status msy_undo_dots_add(struct msy_alloc *alloc, struct msy_undo_dots *dots, uint64_t lsn,
                                  uint32_t index)
{
    if (!msy_array_grow(alloc, &dots->items, &dots->cap, dots->count + 1, sizeof *dots->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    dots->items[dots->count] = (struct msy_undo_dot){lsn, index};
    dots->count += 1;
    return MESHSYNC_OK;
}

meshsync_status msy_undo_dot_add(struct msy_undo_path *at, struct msy_undo_dots *dots, uint64_t lsn,
                                 uint32_t index)
{
    return msy_undo_dots_add(at->alloc, dots, lsn, index);
}

bool msy_undo_has_counter(const struct msy_leaf *leaf)
{
    struct msy_leaf counter = *leaf;
    counter.entries_count = 0;
    return !msy_leaf_empty(&counter);
}

/* Counts a reference to a change, so that the size of the request can be checked. The same change
 * may be counted more than once. */
static void undo_count_ref(struct msy_undo_path *at, uint64_t lsn)
{
    uint64_t *slot = &at->refs[lsn % MSY_UNDO_REF_SLOTS];
    at->refs_count += *slot == lsn && lsn != 0 ? 0 : 1;
    *slot = lsn;
    at->dots_count += 1;
}

static bool undo_fits(const struct msy_undo_path *at)
{
    const size_t bytes = at->request->bytes.len + (size_t)at->refs_count * UNDO_REF_BYTES +
                         (size_t)at->dots_count * UNDO_DOT_BYTES;
    const uint32_t ops = at->request->intents_count;
    /* When writing a data op, leave room in the request for the undo record that is added last. */
    const bool spare =
        at->schema.name[0] == '\0' ||
        (ops < MESHSYNC_TXN_OPS_MAX && at->collections_count < MSY_CHANGE_COLLECTIONS_MAX &&
         at->request->bytes.len + UNDO_RECORD_BYTES <= MESHSYNC_TXN_BYTES_MAX);
    return spare && at->refs_count <= MSY_CHANGE_REFS_MAX &&
           at->dots_count <= MSY_CHANGE_KILLS_MAX &&
           (ops <= at->undo->ops_max || at->request_begun == 0) &&
           bytes <= MESHSYNC_TXN_BYTES_MAX + UNDO_SLACK_BYTES / 2;
}

meshsync_status msy_undo_write(struct msy_undo_path *at, uint32_t kind, meshsync_bytes payload)
{
    struct msy_buf *context = &at->context;
    struct msy_intent intent = {.type = MSY_INTENT_EXACT,
                                .exact = true,
                                .condition = MESHSYNC_IF_ANY,
                                .collection = msy_key_name(at->schema.name),
                                .path = at->path,
                                .payload = payload,
                                .ttl_origin = at->ttl_origin};
    at->ttl_origin = MSY_ORIGIN_NEVER;
    msy_buf_reset(context);
    const size_t start = msy_buf_begin(context);
    (void)msy_buf_append_varint(context, kind);
    /* A data op must fail if its path was written after read_lsn. The undo record needs no such
     * precondition, because concurrent undo records do not conflict. */
    (void)msy_buf_append_varint(context, intent.collection.len > 0 ? at->read_lsn : INT64_MAX);
    for (uint32_t i = 0; i < at->dots.count; i++) {
        (void)msy_buf_append_varint(context, at->dots.items[i].lsn);
        (void)msy_buf_append_varint(context, at->dots.items[i].index);
        if (at->dots.items[i].lsn == 0) {
            msy_discarded_dot_write(context, &at->discarded);
        }
        undo_count_ref(at, at->dots.items[i].lsn);
    }
    at->dots.count = 0;
    meshsync_status status = msy_buf_end(context, start);
    if (status == MESHSYNC_OK) {
        intent.context = msy_buf_bytes(context);
        status = msy_request_add(at->request, &intent);
    }
    at->effect.changed = true;
    at->collections_count += at->collection != at->collection_written ? 1 : 0;
    at->collection_written = at->collection;
    return status == MESHSYNC_OK && !undo_fits(at) ? MESHSYNC_E_LIMIT : status;
}

meshsync_status msy_undo_header(struct msy_undo_path *at, uint64_t lsn)
{
    struct msy_record record;
    if (at->header_lsn == lsn && at->header_releases == msy_store_releases(at->txn)) {
        return MESHSYNC_OK;
    }
    at->header_lsn = 0;
    meshsync_status status = msy_history_record_head(at->txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(at->txn, lsn, msy_control_header(&record, at->header));
    }
    if (status == MESHSYNC_OK) {
        at->header_lsn = lsn;
        at->header_releases = msy_store_releases(at->txn);
        at->header_hash = msy_get_be64(record.hash);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_undo_order(struct msy_undo_path *at, struct msy_undo_dot dot,
                               struct msy_sibling_order *order)
{
    const meshsync_status status = msy_undo_header(at, dot.lsn);
    *order = (struct msy_sibling_order){.hlc = at->header->hlc,
                                        .actor = at->header->actor,
                                        .seq = at->header->seq,
                                        .index = dot.index,
                                        .hash_prefix = at->header_hash};
    return status;
}

meshsync_status msy_undo_wrote(struct msy_undo_path *at, uint64_t lsn, bool *wrote)
{
    meshsync_bytes text;
    meshsync_status status = msy_undo_header(at, lsn);
    *wrote = status == MESHSYNC_OK && msy_undo_note(at->header->meta, &text);
    return status;
}

meshsync_status msy_undo_follows(struct msy_undo_path *at, uint64_t later, uint64_t earlier,
                                 bool *follows)
{
    const uint64_t horizon = at->rewind.horizon > 0 ? at->rewind.horizon : 1;
    const uint64_t from = earlier < at->undo->from ? horizon : at->undo->from;
    if (earlier < horizon) {
        *follows = true; /* Every node had it before it was compacted. */
        return MESHSYNC_OK;
    }
    if (at->has_causality && from < at->causality_from) {
        msy_causality_fini(&at->causality);
        at->has_causality = false;
    }
    if (!at->has_causality) {
        at->has_causality = true;
        at->causality_from = from;
        meshsync_status status =
            msy_causality_init(&at->causality, at->alloc, at->txn, at->undo->space, from);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return msy_causality_follows(&at->causality, later, earlier, follows);
}

meshsync_status msy_undo_ops(struct msy_undo_path *at, meshsync_bytes path, uint64_t lsn,
                             uint64_t down_to, msy_undo_visit visit, void *user)
{
    const meshsync_bytes collection = msy_key_name(at->schema.name);
    meshsync_status status = MESHSYNC_OK;
    bool stop = false;
    const uint32_t mark = msy_store_mark(at->txn);
    while (lsn != 0 && lsn >= down_to && !stop && status == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        uint64_t before = 0;
        bool step = false;
        status = msy_pathlog_excerpt(&at->rewind.pathlog, lsn, collection, path, &found);
        if (status == MESHSYNC_OK && lsn > at->undo->last && path.len < at->path.len) {
            /* A value that an earlier step restored at an ancestor is not a newer write. */
            status = msy_undo_wrote(at, lsn, &step);
        }
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, collection, path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && !stop && status == MESHSYNC_OK; i--) {
            struct msy_undo_op op = {.change = found,
                                     .op = &ops[i - 1],
                                     .omitted = step || msy_undo_omits(at->undo, lsn)};
            msy_pathlog_read(found, op.op, &op.decoded);
            before = op.op->before > before ? op.op->before : before;
            /* Skip excluded changes. */
            status = found->authorized ? visit(user, &op, &stop) : MESHSYNC_OK;
        }
        lsn = before;
    }
    return status;
}

meshsync_status msy_undo_ops_at(struct msy_undo_path *at, meshsync_bytes key, msy_undo_visit visit,
                                void *user)
{
    const meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES,
                                 key.len - MSY_STATE_PREFIX_BYTES};
    struct msy_leaf leaf;
    meshsync_bytes value;
    meshsync_status status = msy_store_get(at->txn, MSY_TABLE_STATE, key, &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_leaf_init(&leaf, at->alloc);
    status = msy_store_flag_leaf(at->txn, key, msy_leaf_read(&leaf, key, value));
    const uint64_t last = leaf.last_lsn;
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_OK ? msy_undo_ops(at, path, last, at->undo->from, visit, user)
                                 : status;
}

meshsync_status msy_undo_ops_above(struct msy_undo_path *at, msy_undo_visit visit, void *user)
{
    const meshsync_bytes path = at->path;
    meshsync_status status = MESHSYNC_OK;
    for (size_t len = msy_path_first_bytes(path); len < path.len && status == MESHSYNC_OK;
         len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len))) {
        status =
            msy_undo_ops_at(at, msy_bytes(at->key.data, MSY_STATE_PREFIX_BYTES + len), visit, user);
    }
    return status;
}
