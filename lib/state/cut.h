/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cut is a set of changes together with all their causes. A tag names it by its tips, so that
 * every node means the same. Here it is seen from this node's log: up to which LSN it goes, and
 * which changes before that are not in it, because its maker did not have them.
 */
#ifndef MSY_STATE_CUT_H
#define MSY_STATE_CUT_H

#include "access/decision.h"
#include "base/buf.h"
#include "secure/crypto.h"
#include "state/rewind.h"
#include "store/store.h"

struct msy_cut {
    uint64_t from;       /* Every change of the space before this LSN is in the cut. */
    uint64_t last;       /* No change after this LSN is. */
    uint64_t proven;     /* 0, or what msy_cut_trust() has noted. */
    struct msy_buf gaps; /* Owned. A bit for each LSN from `from` on: the cut lacks the change. */
    /* Owned. Bits by the hashes of the paths that those changes wrote; empty: of too many. */
    struct msy_buf touched;
};

/* The empty cut. */
void msy_cut_init(struct msy_cut *cut, struct msy_alloc *alloc);
void msy_cut_fini(struct msy_cut *cut);
/* Everything that the log has up to an LSN. */
void msy_cut_until(struct msy_cut *cut, uint64_t last);
meshsync_status msy_cut_copy(struct msy_cut *to, const struct msy_cut *from);
/* Whether the change at an LSN of the space is in the cut. */
bool msy_cut_has(const struct msy_cut *cut, uint64_t lsn);
/* Does this node still have all that a cut shows of a collection (log/compact_collections.h)? Ask
 * in each transaction. E_FORGOTTEN. */
meshsync_status msy_cut_kept(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                             uint32_t collection);
/* A node that took names after the cut may have all that it shows; the digest of a tag tells. From
 * now on the cut counts as kept, until a roll call or a decision takes a value away. */
meshsync_status msy_cut_trust(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space);
/* Makes reads without some changes show only those of the cut, which is lent to them. */
void msy_cut_apply(const struct msy_cut *cut, struct msy_without *without);
/* The same before the read of one state key: where nothing that the cut lacks has written, only
 * what came after the cut needs to be left out, and most paths read as they are. */
void msy_cut_enter(const struct msy_cut *cut, meshsync_bytes key, struct msy_without *without);

/* Reads a record's array of tips from a cursor. False: it is none. */
bool msy_cut_take(struct msy_cursor *cursor, struct msy_decision_list *tips);
/* Finds the changes that the tips imply. *missing: how many of the tips this node lacks; the cut is
 * then of no use. E_FORGOTTEN: some of it was forgotten here. Else ask msy_cut_kept(). */
meshsync_status msy_cut_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                             const struct msy_decision_list *tips, uint64_t *missing);
/* Finds just the first LSN of the space that the tips do not imply; UINT64_MAX: they imply all.
 * Tips that this node lacks imply nothing. */
meshsync_status msy_cut_first_beyond(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                     uint32_t space, const struct msy_decision_list *tips,
                                     uint64_t *lsn);
/* The same for tips of a vector, named as this node's log names them. */
meshsync_status msy_cut_first_lacking(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_vector *tips, uint64_t *lsn);
/* Appends the tips of what the log has up to an LSN, as a record has them. E_LIMIT. */
meshsync_status msy_cut_write(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                              struct msy_buf *out);

/* Digest of all collections as they are in the cut, worked out from each of their values:
 * docs/internals/protocol.md, section 9, without tips. *entries: how many live dots it sums. */
meshsync_status msy_cut_digest(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               uint8_t digest[MESHSYNC_DIGEST_BYTES], uint64_t *entries);
/* The sums of a collection as it is now, with the totals of its counters. No increment is read. */
meshsync_status msy_cut_sum_leaves(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t space, uint32_t collection, struct msy_lthash *sums,
                                   uint64_t *entries);

#endif
