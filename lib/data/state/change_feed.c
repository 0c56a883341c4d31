/* SPDX-License-Identifier: Apache-2.0 */
/* The change feed, which turns each op in the log into an event. Declared in state/state.h. */
#include "base/error.h"
#include "base/path_encoding.h"
#include "base/text_note.h"
#include "leaf/control.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/feed_row.h"
#include "state/read_error.h"
#include "state/state.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

enum { CURSOR_STORE_BYTES = 8 };

static void feed_cursor(const uint8_t *store_id, uint32_t space, uint64_t lsn, uint32_t op,
                        meshsync_cursor *cursor)
{
    memset(cursor, 0, sizeof *cursor);
    cursor->len = MSY_CURSOR_BYTES;
    memcpy(cursor->bytes, store_id, CURSOR_STORE_BYTES);
    msy_put_be32(cursor->bytes + 8, space);
    msy_put_be64(cursor->bytes + 12, lsn);
    msy_put_be32(cursor->bytes + 20, op);
}

/*
 * Appends marked_at to a cursor. marked_at identifies the last invalidation of earlier changes that
 * the feed has seen (struct msy_invalidation). It cannot be derived from the cursor's LSN, because
 * an invalidation can occur without a new log record. A value of 0 means that an OVERFLOW event is
 * still pending.
 */
static void feed_cursor_marked(meshsync_cursor *cursor, uint64_t marked_at)
{
    cursor->len = MSY_CURSOR_MARKED_BYTES;
    msy_put_be64(cursor->bytes + MSY_CURSOR_BYTES, marked_at);
}

/* Sets feed->outdated if changes that the feed has already delivered have since been invalidated
 * (struct msy_invalidation). */
static meshsync_status feed_check_marks(struct msy_feed_reader *feed, struct msy_store_txn *txn)
{
    struct msy_invalidation marked;
    meshsync_status status = msy_history_invalidation(txn, feed->space, &marked);
    if (status == MESHSYNC_OK && marked.at > feed->marked_at) {
        feed->marked_at = marked.at;
        feed->outdated = feed->outdated || marked.from < feed->next_lsn ||
                         (marked.from == feed->next_lsn && feed->next_op > 0);
    }
    return status;
}

/* Starts a feed without a cursor. Such a feed has delivered no events, so earlier invalidations do
 * not affect it. */
static meshsync_status feed_fresh(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                  meshsync_error *error)
{
    struct msy_watermark watermark;
    meshsync_status status = feed_check_marks(feed, txn);
    feed->outdated = false;
    if (status == MESHSYNC_OK) {
        struct msy_schema schema;
        status = msy_schema_next(txn, feed->space, msy_bytes(NULL, 0), &schema);
        feed->was_empty = status == MESHSYNC_E_END;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = msy_watermarks_read(txn, feed->space, MSY_WATERMARKS_LOWEST, &watermark);
        feed->watermark = watermark.lsn;
    }
    if (status == MESHSYNC_OK) {
        status = msy_watermarks_progress(txn, feed->space, &feed->moves);
    }
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

static meshsync_status feed_from(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                 const meshsync_feed_options *options, meshsync_error *error)
{
    const meshsync_cursor *from = &options->from;
    uint64_t last = 0;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the log cannot be read");
    }
    feed->next_lsn = options->from_now != 0 ? last + 1 : 1;
    if (from->len == 0) {
        return feed_fresh(feed, txn, error);
    }
    if (from->len != MSY_CURSOR_BYTES && from->len != MSY_CURSOR_MARKED_BYTES) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the cursor is malformed");
    }
    if (memcmp(from->bytes, feed->store_id, CURSOR_STORE_BYTES) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the cursor is for another store");
    }
    if (msy_get_be32(from->bytes + 8) != feed->first) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the cursor is for another space");
    }
    feed->next_lsn = msy_get_be64(from->bytes + 12);
    feed->next_op = msy_get_be32(from->bytes + 20);
    feed->marked_at = feed->next_lsn - 1;
    if (from->len == MSY_CURSOR_MARKED_BYTES) {
        feed->marked_at = msy_get_be64(from->bytes + MSY_CURSOR_BYTES);
        feed->outdated = feed->marked_at == 0;
    }
    if (feed->next_lsn > last + 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the cursor is ahead of this store");
    }
    feed->space = 0; /* The cursor may be from before a swap. */
    return MESHSYNC_OK;
}

static meshsync_status feed_store_id(struct msy_store_txn *txn, meshsync_bytes *id)
{
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), id);
    bool damaged = status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && id->len != 16);
    return damaged ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_feed_after(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               meshsync_cursor *cursor)
{
    meshsync_bytes id;
    uint32_t first = 0;
    meshsync_status status = msy_space_first(txn, space, &first);
    status = status == MESHSYNC_OK ? feed_store_id(txn, &id) : status;
    if (status == MESHSYNC_OK) {
        feed_cursor(id.data, first, lsn + 1, 0, cursor);
    }
    return status;
}

meshsync_status msy_feed_end(struct msy_store_txn *txn, uint32_t space, meshsync_cursor *cursor)
{
    struct msy_invalidation marked;
    uint64_t last = 0;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    if (status == MESHSYNC_OK) {
        status = msy_history_invalidation(txn, space, &marked);
    }
    if (status == MESHSYNC_OK) {
        status = msy_feed_after(txn, space, last, cursor);
    }
    if (status == MESHSYNC_OK && marked.at > last) {
        feed_cursor_marked(cursor, marked.at);
    }
    return status;
}

meshsync_status msy_feed_init(struct msy_feed_reader *feed, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, uint32_t space,
                              const meshsync_feed_options *options, meshsync_error *error)
{
    meshsync_feed_options all = {.size = sizeof all};
    meshsync_bytes id;
    memset(feed, 0, sizeof *feed);
    options = options == NULL ? &all : options;
    feed->alloc = alloc;
    feed->space = space;
    feed->control = options->control != 0;
    feed->excluded = options->excluded != 0;
    msy_buf_init(&feed->copy, alloc, MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&feed->hashes, alloc, (size_t)MSY_CHANGE_OPS_MAX * MSY_CHANGE_HASH_BYTES);
    if (options->collection != NULL) {
        if (strlen(options->collection) > MESHSYNC_NAME_BYTES_MAX) {
            return msy_fail(error, MESHSYNC_E_LIMIT, "the collection's name is too long");
        }
        memcpy(feed->collection, options->collection, strlen(options->collection));
    }
    if (options->must_exist != 0) {
        struct msy_schema schema;
        meshsync_status found =
            msy_schema_find(txn, space, msy_key_name(feed->collection), &schema);
        if (found != MESHSYNC_OK) {
            return found == MESHSYNC_E_NOT_FOUND
                       ? msy_fail_because(error, found, MESHSYNC_REASON_NO_TABLE,
                                          "there is no collection \"%s\"", feed->collection)
                       : msy_fail(error, found, "the collection's schema cannot be read");
        }
    }
    if (!msy_path_append_prefix(feed->prefix, &feed->prefix_len, sizeof feed->prefix,
                                options->prefix)) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the prefix is longer than any key");
    }
    meshsync_status status = msy_space_first(txn, space, &feed->first);
    status = status == MESHSYNC_OK ? feed_store_id(txn, &id) : status;
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the store's id cannot be read");
    }
    memcpy(feed->store_id, id.data, sizeof feed->store_id);
    feed->change = (struct msy_change *)msy_new(alloc, sizeof *feed->change);
    if (feed->change == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the feed");
    }
    msy_change_init(feed->change, alloc);
    return feed_from(feed, txn, options, error);
}

void msy_feed_fini(struct msy_feed_reader *feed)
{
    if (feed->change != NULL) {
        msy_change_fini(feed->change);
        msy_free(feed->alloc, feed->change, sizeof *feed->change);
        feed->change = NULL;
    }
    msy_feed_rows_free(feed);
    msy_erasure_mask_free(feed->erasures.mask);
    feed->erasures.mask = NULL;
    msy_buf_fini(&feed->copy);
    msy_buf_fini(&feed->hashes);
}

/* Sets feed->outdated if this node has discarded a change since the feed started, and the feed has
 * not delivered it. The change may have deleted a value that the feed has already delivered. */
static meshsync_status feed_check_hole(struct msy_feed_reader *feed, struct msy_store_txn *txn)
{
    uint64_t moves = feed->moves;
    uint64_t last = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!feed->outdated && msy_store_has_compacted(txn)) {
        status = msy_history_last_discarded(txn, feed->space, !feed->control, &last);
    }
    if (status == MESHSYNC_OK && last != 0 && last >= feed->next_lsn && last >= feed->watermark) {
        status = msy_watermarks_progress(txn, feed->space, &moves);
    }
    feed->outdated = feed->outdated || moves != feed->moves;
    return status;
}

/*
 * Sets *counts to true if the log record has events to deliver. Also sets feed->outdated if this
 * node has compacted any of the record's ops since the feed started. A compacted op may have
 * deleted a value that the feed has already delivered. If a peer compacted the ops,
 * feed_check_marks() detects that instead.
 */
static meshsync_status feed_has_events(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                       uint64_t lsn, const struct msy_record *record, bool *counts)
{
    struct msy_watermark watermark;
    *counts = record->space == feed->space;
    meshsync_status status = MESHSYNC_OK;
    if (*counts && msy_record_lacks_ops(record)) {
        uint64_t moves = feed->moves;
        status = msy_watermark_read(txn, feed->space, &watermark);
        if (status == MESHSYNC_OK && !feed->outdated && lsn >= feed->watermark &&
            lsn < watermark.lsn) {
            status = msy_watermarks_progress(txn, feed->space, &moves);
        }
        feed->outdated = feed->outdated || moves != feed->moves;
        *counts = !msy_record_is_stub(record);
    }
    return status == MESHSYNC_OK && *counts && !feed->excluded
               ? msy_history_authorized(txn, feed->space, lsn, counts)
               : status;
}

/* Gets the first record from *lsn on that the feed may deliver. */
static meshsync_status feed_next_record(const struct msy_feed_reader *feed,
                                        struct msy_store_txn *txn, uint64_t *lsn,
                                        struct msy_record *record)
{
    for (;;) {
        meshsync_status status =
            feed->excluded ? msy_tag_excluded_from(txn, feed->space, lsn) : MESHSYNC_OK;
        const uint64_t wanted = *lsn;
        status = status == MESHSYNC_OK ? msy_history_record_from(txn, lsn, record) : status;
        if (status != MESHSYNC_OK || !feed->excluded || *lsn == wanted) {
            return status;
        }
    }
}

/* Loads the next change of the space by copying its bytes and parsing the copy. Returns E_END at
 * the end of the log. */
static meshsync_status feed_load(struct msy_feed_reader *feed, struct msy_store_txn *txn)
{
    struct msy_record record;
    struct msy_epoch epoch;
    const uint32_t mark = msy_store_mark(txn);
    for (;;) {
        msy_store_release(txn, mark);
        uint64_t lsn = feed->next_lsn;
        meshsync_status status = feed_next_record(feed, txn, &lsn, &record);
        if (status == MESHSYNC_OK && lsn != feed->next_lsn) {
            status = feed_check_hole(feed, txn);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (lsn != feed->next_lsn) {
            feed->next_lsn = lsn;
            feed->next_op = 0;
        }
        bool counts = false;
        status = feed_has_events(feed, txn, lsn, &record, &counts);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (counts) {
            break;
        }
        feed->next_lsn += 1;
        feed->next_op = 0;
    }
    msy_buf_reset(&feed->copy);
    meshsync_status status = msy_buf_append(&feed->copy, record.change.data, record.change.len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_change_parse(feed->change, msy_buf_bytes(&feed->copy), NULL);
    if (status == MESHSYNC_OK && !msy_record_has_checksum(&record)) {
        status = msy_change_check(&msy_hasher_default, feed->change, record.hash, &feed->hashes);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY
                   ? status
                   : msy_store_suspect(txn, feed->next_lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    status = msy_history_epoch(txn, feed->space, &feed->change->header.actor, &epoch);
    /* If the actor's epoch is missing, the store is corrupt, because an actor's first change always
     * arrives before its other changes. */
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    struct msy_tip tip = {.actor = feed->change->header.actor, .seq = feed->change->header.seq};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    status = msy_history_resolve_tip(txn, feed->space, &tip);
    if (status != MESHSYNC_OK) {
        return status;
    }
    feed->chain = tip.actor;
    memcpy(feed->device, epoch.device, sizeof feed->device);
    feed->local = (record.flags & MSY_RECORD_LOCAL) != 0;
    feed->parsed_lsn = feed->next_lsn;
    return MESHSYNC_OK;
}

int32_t msy_feed_type(uint32_t kind, bool control)
{
    if (control) {
        return MESHSYNC_EVENT_CONTROL;
    }
    switch (kind) {
    case MSY_OP_ERASE: return MESHSYNC_EVENT_DELETE;
    case MSY_OP_VALUE: return MESHSYNC_EVENT_PUT;
    case MSY_OP_ADD: return MESHSYNC_EVENT_ADD;
    case MSY_OP_RESET: return MESHSYNC_EVENT_RESET;
    case MSY_OP_MEMBER: return MESHSYNC_EVENT_SET_ADD;
    case MSY_OP_MARKER: return MESHSYNC_EVENT_TOUCH;
    case MSY_OP_CLEAR: return MESHSYNC_EVENT_CLEAR;
    default: return MESHSYNC_EVENT_OTHER;
    }
}

static bool feed_wants(const struct msy_feed_reader *feed, meshsync_bytes collection,
                       meshsync_bytes path)
{
    if (collection.len == 0) {
        return feed->control;
    }
    /* Rules, roll-outs and tasks count as control records, so that an audit sees them. */
    const bool everything = feed->control && feed->collection[0] == '\0' &&
                            !msy_bytes_equal(collection, msy_key_name(MESHSYNC_SURVEY_COLLECTION));
    return (everything || msy_collection_matches(collection, msy_key_name(feed->collection))) &&
           path.len >= feed->prefix_len && memcmp(path.data, feed->prefix, feed->prefix_len) == 0 &&
           (feed->control || !msy_is_text_note_path(path));
}

/* Omits hidden notes at the end, so that a reader still recognizes a commit's last event. */
static uint32_t feed_ops_count(const struct msy_feed_reader *feed)
{
    enum { NOTES_MAX = 1024 };
    const struct msy_change *change = feed->change;
    uint32_t count = change->ops_count;
    while (!feed->control && count > feed->next_op && change->ops_count - count < NOTES_MAX &&
           msy_is_text_note_path(change->ops[count - 1].path)) {
        count--;
    }
    return count;
}

static meshsync_status feed_fill(struct msy_feed_reader *feed, uint32_t index,
                                 meshsync_event *event)
{
    const struct msy_change *change = feed->change;
    const struct msy_op *op = &change->ops[index];
    meshsync_bytes name = change->collections[op->collection];
    struct msy_tip tip = {.actor = feed->chain, .seq = change->header.seq};
    memset(event, 0, sizeof *event);
    memset(feed->name, 0, sizeof feed->name);
    if (name.len > 0) {
        memcpy(feed->name, name.data, name.len);
    }
    event->size = sizeof *event;
    event->collection = feed->name;
    event->key = op->path;
    event->type = msy_feed_type(op->kind, name.len == 0);
    (void)msy_value_decode_timed(op->payload, &event->value);
    event->hlc = change->header.hlc;
    event->lsn = feed->parsed_lsn;
    event->op_index = index;
    event->ops_count = feed_ops_count(feed);
    event->local = feed->local ? 1 : 0;
    memcpy(event->actor, change->header.actor.id, sizeof event->actor);
    memcpy(event->device, feed->device, sizeof event->device);
    bool last = index + 1 == event->ops_count;
    const uint64_t next_lsn = last ? feed->parsed_lsn + 1 : feed->parsed_lsn;
    feed->was_empty = false;
    feed_cursor(feed->store_id, feed->first, next_lsn, last ? 0 : index + 1, &event->cursor);
    if (feed->outdated || feed->marked_at >= next_lsn) {
        feed_cursor_marked(&event->cursor, feed->outdated ? 0 : feed->marked_at);
    }
    return msy_token_make(&tip, 1, &event->version);
}

static meshsync_status feed_deliver(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                    uint32_t index, meshsync_event *event, meshsync_error *error)
{
    meshsync_status status = feed_fill(feed, index, event);
    if (status == MESHSYNC_OK && feed->rows != NULL &&
        (status = msy_feed_rows_show(feed, txn, event, error)) != MESHSYNC_OK) {
        feed->next_op = index; /* The next call tries again, so that no event is lost. */
    }
    return status;
}

static void feed_overflow(struct msy_feed_reader *feed, meshsync_event *event)
{
    memset(event, 0, sizeof *event);
    memset(feed->name, 0, sizeof feed->name);
    event->size = sizeof *event;
    event->type = MESHSYNC_EVENT_OVERFLOW;
    event->collection = feed->name;
}

/*
 * Moves the feed to the space's current copy. If a snapshot was installed after the feed's
 * position, the feed continues after the swap, and *swapped asks for an OVERFLOW event. A feed that
 * has seen only an empty space first delivers all that was installed.
 */
static meshsync_status feed_follow(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                   bool *swapped)
{
    struct msy_space_origin origin;
    uint32_t copy = 0;
    *swapped = false;
    meshsync_status status = msy_space_copy(txn, feed->first, &copy);
    if (status != MESHSYNC_OK || copy == feed->space) {
        return status;
    }
    status = msy_space_origin(txn, copy, &origin);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool behind = feed->space != 0 || feed->marked_at < origin.swap_lsn;
    feed->space = copy;
    if (behind && (feed->next_lsn <= origin.swap_lsn || feed->was_empty)) {
        *swapped = !feed->was_empty;
        feed->next_lsn = feed->was_empty ? 1 : origin.swap_lsn + 1;
        feed->next_op = 0;
        feed->parsed_lsn = 0;
        feed->marked_at = origin.swap_lsn;
        feed->outdated = feed->was_empty;
    }
    return MESHSYNC_OK;
}

/* Handles the end of the log. If feed->outdated is set, delivers an OVERFLOW event, which tells the
 * application to reread the state. Otherwise returns E_END. */
static meshsync_status feed_end(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                meshsync_event *event, meshsync_error *error)
{
    if (!feed->outdated) {
        return MESHSYNC_E_END;
    }
    feed_overflow(feed, event);
    meshsync_status status = msy_feed_end(txn, feed->space, &event->cursor);
    feed->outdated = status != MESHSYNC_OK;
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

/* Finds the erasures and changes of rules that affect the change that was just loaded. */
static meshsync_status feed_load_effects(struct msy_feed_reader *feed, struct msy_store_txn *txn)
{
    const uint64_t marked_at = feed->erasures.marked_at;
    meshsync_status status =
        feed->shows_erased
            ? MESHSYNC_OK
            : msy_erasure_filter_update(&feed->erasures, feed->alloc, txn, feed->space);
    if (feed->has_hidden && feed->erasures.marked_at != marked_at) {
        feed->outdated = true; /* A revocation may have cancelled the erasure. */
        feed->has_hidden = false;
    }
    for (uint32_t i = feed->next_op;
         feed->rows != NULL && i < feed->change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &feed->change->ops[i];
        status = msy_feed_rows_note(feed, txn, feed->change->collections[op->collection], op->path);
    }
    feed->parsed_lsn = status == MESHSYNC_OK ? feed->parsed_lsn : 0;
    return status;
}

meshsync_status msy_feed_read(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                              meshsync_event *event, meshsync_error *error)
{
    bool swapped = false;
    meshsync_status looked = feed_follow(feed, txn, &swapped);
    if (swapped) {
        feed_overflow(feed, event);
        feed_cursor(feed->store_id, feed->first, feed->next_lsn, 0, &event->cursor);
        return MESHSYNC_OK;
    }
    looked = looked == MESHSYNC_OK ? feed_check_marks(feed, txn) : looked;
    if (looked != MESHSYNC_OK) {
        return msy_fail(error, looked, "the log cannot be read");
    }
    const uint32_t mark = msy_store_mark(txn);
    for (;;) {
        msy_store_release(txn, mark);
        if (feed->parsed_lsn != feed->next_lsn) {
            meshsync_status status = feed_load(feed, txn);
            status = status == MESHSYNC_OK ? feed_load_effects(feed, txn) : status;
            if (status == MESHSYNC_E_END) {
                return feed_end(feed, txn, event, error);
            }
            if (status != MESHSYNC_OK) {
                return msy_fail_read(error, status, "a log record is damaged");
            }
        }
        const struct msy_change *change = feed->change;
        while (feed->next_op < change->ops_count) {
            uint32_t index = feed->next_op;
            feed->next_op += 1;
            const struct msy_op *op = &change->ops[index];
            if (!feed_wants(feed, change->collections[op->collection], op->path)) {
                continue;
            }
            bool dead = false; /* Skip an op that was superseded by a compacted op, because the feed
                                  could not report that it was superseded. */
            meshsync_status status =
                msy_history_dead(txn, feed->space, feed->parsed_lsn, index, &dead);
            if (status == MESHSYNC_OK && !dead && feed->erasures.mask != NULL &&
                op->kind == MSY_OP_VALUE) {
                const struct msy_tip tip = {.actor = change->header.actor,
                                            .seq = change->header.seq};
                status = msy_erasure_mask_covers(feed->erasures.mask, txn,
                                                 change->collections[op->collection], op->path,
                                                 &tip, &dead);
                feed->has_hidden = feed->has_hidden || dead;
            }
            if (status != MESHSYNC_OK) {
                return msy_fail(error, status, "the log cannot be read");
            }
            /* The feed may have delivered the ops that a marked CLEAR op superseded. */
            if (!dead || (op->kind == MSY_OP_CLEAR && op->form == MSY_OP_INTACT)) {
                return feed_deliver(feed, txn, index, event, error);
            }
        }
        feed->next_lsn += 1;
        feed->next_op = 0;
    }
}
