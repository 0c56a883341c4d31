/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The roll call. A node that took only the names of forgotten changes does not know what these had
 * killed. It asks a peer which values live there, range by range. A value that this node has, that
 * the peer had, and that does not live there any more is dead: whatever a vector covers and the
 * state does not hold was killed.
 *
 * Ranges go by names of collections, then paths, because local numbers differ. Control records have
 * no part in this, since changes with them are never forgotten. Question and answer are bytes whose
 * form only this file knows. All functions need a read transaction and keep nothing.
 */
#ifndef MSY_STATE_COMPACT_LIVE_SET_H
#define MSY_STATE_COMPACT_LIVE_SET_H

#include "base/buf.h"
#include "store/store.h"

/* Longest question: place of a path, with the length of its collection's name. */
enum { MSY_LIVING_ASK_BYTES_MAX = 1 + MESHSYNC_NAME_BYTES_MAX + MESHSYNC_PATH_BYTES_MAX };

/* Appends what is owed for names in the space (log/compact_progress.h), in the form of
 * MSY_REPLICA_RECONCILED. A pass begins with this, and with an empty question. */
meshsync_status msy_living_owed(struct msy_store_txn *txn, uint32_t space, struct msy_buf *owed);

/* Appends the answer to a question: what lives here from there on, in about bytes_max bytes, beside
 * the vector. E_PROTOCOL: the question is malformed. E_BUSY: this node is incomplete
 * (log/compact_pending.h), or its state is being repaired. E_STORE_CORRUPT: nothing may be said. */
meshsync_status msy_living_write(struct msy_store_txn *txn, uint32_t space, meshsync_bytes ask,
                                 size_t bytes_max, struct msy_buf *answer);

struct msy_living_pass {
    bool anyway;          /* In: nobody could vouch for long, so whoever has the names may. */
    struct msy_buf *owed; /* In, out: what the peer cannot vouch for is taken out. */
    struct msy_buf *dead; /* Out: is appended to, in the form of MSY_REPLICA_SUPERSEDED. */
    struct msy_buf *ask;  /* In: the question. Out: the next one; empty: the pass is over. */
};
/*
 * Compares this node's state with an answer. At the end of a pass, after everything in dead was
 * removed, what is left in owed is settled.
 *
 * E_BUSY: this node is incomplete or being repaired, or lacks changes that the peer had when it
 * answered, or the peer lacked a decision. What had killed a value might be among them, so nothing
 * is judged, and pass is unchanged. Call again with the same answer when more changes have come, or
 * ask again. E_PROTOCOL: the answer is malformed, or to another question.
 */
meshsync_status msy_living_compare(struct msy_store_txn *txn, uint32_t space, meshsync_bytes answer,
                                   const struct msy_living_pass *pass);

#endif
