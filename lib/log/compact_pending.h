/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a node lacks that took names of forgotten changes (log/compact_progress.h). A value that
 * one of these had written is dead, but what had killed it may still be on its way. So the node
 * owes an answer for the ground of the names, too. While one of these is not here the node is
 * incomplete: it may lack values that live.
 */
#ifndef MSY_LOG_COMPACT_PENDING_H
#define MSY_LOG_COMPACT_PENDING_H

#include "base/buf.h"
#include "store/store.h"

/* An incomplete node tells nobody what lives, and judges nothing by what lives elsewhere. */
meshsync_status msy_history_complete(struct msy_store_txn *txn, uint32_t space, bool *complete);

/*
 * A roll call tells of the values that live. Of one that was dead anyway it does not tell whether a
 * forgotten change had killed it, too. So when a decision may have brought such a value back, the
 * node owes a new roll call as a whole. That debt is noted under an id that no actor has, with a
 * number that grows; only a node that owes nothing settles it.
 */
bool msy_owing_is_whole(const uint8_t *actor);
/* Changes from an LSN on begin or cease to count. Notes that debt, unless no name was ever taken,
 * or all were settled before these changes came. last: the log's last LSN. */
meshsync_status msy_owing_again(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                uint64_t last);

/* A row of names as nodes send them: actor 16, be64 number of the first change, hash 32 of the one
 * before, be32 count, so many hashes of 32 bytes. With count 0 the number is that of a last change
 * of the sender. In place of the hash there is a be64, which no stamp of a change that the sender
 * has exceeds: names do not tell their stamps, and what follows from them must have later ones. */
enum { MSY_NAMES_HEAD_BYTES = 60 };

/* Appends, in that form, the ground of this node's names: its last changes before the floor or up
 * to msy_history_erased(), and what it was told with names. Nothing else: a peer waits for each of
 * these, and a change that only this node has may be lost with it. They go before the first names
 * that a peer gets, and again when the floor's `past` or that LSN has grown since. */
meshsync_status msy_names_tips(struct msy_store_txn *txn, uint32_t space, struct msy_buf *out);

#endif
