/* SPDX-License-Identifier: Apache-2.0 */
/* What tables keep for an open transaction: a view of the committed rows, an index of its writes,
 * and its layout records. All of it ends with the transaction, so an abort leaves nothing stale. */
#ifndef MSY_TABLE_TXN_ROWS_H
#define MSY_TABLE_TXN_ROWS_H

#include "api/check_arguments.h"
#include "leaf/path_history.h"

struct msy_txn_rows {
    struct msy_txn_hooks hooks; /* Must be the first member. */
    struct msy_view view;       /* view.txn is NULL between calls. */
    bool has_view;
    struct msy_store_gap gap;
    /* What outlasts a pause: a copy of the gap's end, and msy_store_commits() before the view was
     * opened. `vacant` is true if the store had no key from gap.from up to that end. */
    uint8_t gap_end[MSY_STORE_GAP_KEY_BYTES];
    size_t gap_end_len;
    uint64_t commits;
    bool vacant;
    struct msy_pathlog past; /* Reads through view.txn. past.txn is NULL until it is needed. */
    /* While keys are written in order, none of them needs the index. `greatest` has the offset and
     * length of the greatest path in the first `scanned_bytes`, without the layout records. */
    size_t scanned_bytes, greatest_at, greatest_len;
    /* A hash table of the last intent for each path, with two numbers per entry. The
     * transaction's own snapshot would cost far more, and would hide collections created later. */
    uint32_t *slots;
    uint32_t slots_count, slots_cap;
    size_t indexed_bytes; /* The part of the request that `slots` covers. */
    uint32_t *records;    /* The offsets of the layout records. */
    uint32_t records_count, records_cap;
};

/* Gets the state of an acquired transaction, with its view open. `hooks` is copied. */
meshsync_status msy_txn_rows_open(meshsync_txn *txn, const struct msy_txn_hooks *hooks,
                                  struct msy_txn_rows **rows, meshsync_error *error);
/* Ends the view's read transaction, so that an idle transaction does not hold back the store. */
void msy_txn_rows_pause(meshsync_txn *txn);
void msy_txn_rows_release(meshsync_txn *txn);
/* Gets the state with its view paused, if that view has shown that a register has no value at a
 * path, and nothing has written it since. Otherwise returns NULL. */
struct msy_txn_rows *msy_txn_rows_vacant(meshsync_txn *txn, meshsync_bytes collection,
                                         meshsync_bytes path);
/* Gets a reader of the log, which is valid until the view is paused. */
struct msy_pathlog *msy_txn_rows_past(meshsync_txn *txn);

/* Gets the transaction's last write of a path. Returns E_NOT_FOUND if there is none. */
meshsync_status msy_txn_rows_find(meshsync_txn *txn, meshsync_bytes collection, meshsync_bytes path,
                                  struct msy_intent *intent);
meshsync_status msy_txn_rows_add_record(meshsync_txn *txn, const struct msy_intent *record,
                                        meshsync_error *error);
/* Gets a layout record by its index. Returns false after the last. */
bool msy_txn_rows_record(const meshsync_txn *txn, uint32_t index, struct msy_intent *record);

/* A point to which a transaction can be rolled back. */
struct msy_txn_mark {
    size_t bytes;
    uint32_t intents_count;
    uint32_t over_index;
    bool ttl_applied;
};
struct msy_txn_mark msy_txn_rows_mark(const meshsync_txn *txn);
void msy_txn_rows_rollback(meshsync_txn *txn, const struct msy_txn_mark *mark);

#endif
