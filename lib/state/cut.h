/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cut is a causally closed set of changes. A tag records a cut as a list of tips, which is valid
 * on every node. struct msy_cut describes a cut by the LSNs of this node's log. The cut consists of
 * all changes up to a last LSN, except for gaps. A gap is a change that the creator of the cut had
 * not received.
 */
#ifndef MSY_STATE_CUT_H
#define MSY_STATE_CUT_H

#include "access/record_encoding.h"
#include "base/buf.h"
#include "secure/crypto.h"
#include "state/rewind.h"
#include "store/store.h"

struct msy_cut {
    uint64_t from;       /* Every change of the space before this LSN is in the cut. */
    uint64_t last;       /* No change after this LSN is in the cut. */
    uint64_t proven;     /* Set by msy_cut_trust(); otherwise 0. */
    struct msy_buf gaps; /* Owned. One bit per LSN starting at `from`, set if the cut omits the
                            change. */
    /* Owned. Hash filter of the paths that the omitted changes wrote; empty if there are too
     * many. */
    struct msy_buf touched;
};

/* Initializes an empty cut. */
void msy_cut_init(struct msy_cut *cut, struct msy_alloc *alloc);
void msy_cut_fini(struct msy_cut *cut);
/* Sets the cut to all changes up to and including LSN `last`. */
void msy_cut_until(struct msy_cut *cut, uint64_t last);
meshsync_status msy_cut_copy(struct msy_cut *to, const struct msy_cut *from);
/* Returns true if the space's change at this LSN is in the cut. */
bool msy_cut_has(const struct msy_cut *cut, uint64_t lsn);
/* Returns E_FORGOTTEN if a collection can no longer be read at the cut because of compaction. The
 * check must be repeated in each transaction. */
meshsync_status msy_cut_retained(const struct msy_cut *cut, struct msy_store_txn *txn,
                                 uint32_t space, uint32_t collection);
/* Makes msy_cut_retained() accept a cut although this node has received stubs since. Such a node
 * can still have all of the cut's data, which the caller must confirm with the tag's digest. The
 * effect ends when a value is removed by live-set reconciliation or by an access decision. */
meshsync_status msy_cut_trust(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space);
/* Configures a rewind to include only the changes in the cut. The rewind borrows the cut. */
void msy_cut_apply(const struct msy_cut *cut, struct msy_rewind *rewind);
/* Optimizes the rewind for one state key; call it before reading that key. If none of the cut's
 * gaps wrote the path, only the changes after the cut need to be rewound. Most leaves can then be
 * used as stored. */
void msy_cut_enter(const struct msy_cut *cut, meshsync_bytes key, struct msy_rewind *rewind);

/* Parses the array of tips in a control record. Returns false if it is malformed. */
bool msy_cut_parse_tips(struct msy_cursor *cursor, struct msy_decision_list *tips);
/* Builds the cut that the tips imply. *missing receives the number of tips that this node lacks;
 * the cut is valid only if that is 0. Returns E_FORGOTTEN if the cut reaches into compacted
 * history. After success the caller must still check msy_cut_retained(). */
meshsync_status msy_cut_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                             const struct msy_decision_list *tips, uint64_t *missing);
/* Gets the first LSN of the space that the tips do not imply, or UINT64_MAX if they imply all
 * changes. Tips that this node lacks are ignored. */
meshsync_status msy_cut_first_beyond(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                     uint32_t space, const struct msy_decision_list *tips,
                                     uint64_t *lsn);
/* Like msy_cut_first_beyond(), for a version vector that was read from this node's log. */
meshsync_status msy_cut_first_lacking(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_vector *tips, uint64_t *lsn);
/* Appends the tips of the log up to LSN `last`, in the format of a control record. Returns E_LIMIT
 * if there are more than MSY_CUT_TIPS_MAX. */
meshsync_status msy_cut_write(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                              struct msy_buf *out);

/* Computes the digest of all collections at the cut by reading every value. The digest is that of
 * docs/internals/protocol.md, section 9, but does not include the version vector. *entries receives
 * the number of live dots. */
meshsync_status msy_cut_digest(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               uint8_t digest[MESHSYNC_DIGEST_BYTES], uint64_t *entries);
/* Computes the current LtHash sum of a collection from its leaves. Counters contribute their
 * totals, so no increments are read. */
meshsync_status msy_cut_sum_leaves(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t space, uint32_t collection, struct msy_lthash *sums,
                                   uint64_t *entries);

#endif
