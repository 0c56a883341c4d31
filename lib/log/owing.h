/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a node lacks that took names of forgotten changes (log/floor.h). A value that one of these
 * had written is dead, but what had killed it may still be on its way. So the node owes an answer
 * for the ground of the names, too. While one of these is not here the node is
 * incomplete: it may lack values that live.
 */
#ifndef MSY_LOG_OWING_H
#define MSY_LOG_OWING_H

#include "base/buf.h"
#include "store/store.h"

/* An incomplete node tells nobody what lives, and judges nothing by what lives elsewhere. */
meshsync_status msy_history_complete(struct msy_store_txn *txn, uint32_t space, bool *complete);

/* A row of names as nodes send them: actor 16, be64 number of the first change, hash 32 of the one
 * before, be32 count, so many hashes of 32 bytes. With count 0 the number is that of a last change
 * of the sender. In place of the hash there is a be64, which no stamp of a change that the sender
 * has exceeds: names do not tell their stamps, and what follows from them must have later ones. */
enum { MSY_NAMES_HEAD_BYTES = 60 };

/* Appends, in that form, the ground of this node's names: its last changes before the floor, and
 * what it was told with names. Nothing else: a peer waits for each of these, and a change that
 * only this node has may be lost with it. They go before the first names that a peer gets, and
 * again when the floor's `past` has grown since. */
meshsync_status msy_names_tips(struct msy_store_txn *txn, uint32_t space, struct msy_buf *out);

#endif
