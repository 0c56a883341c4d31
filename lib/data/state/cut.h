/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cut is a causally closed set of changes. A tag stores a cut as a list of tips, which is valid
 * on every node. In contrast, struct msy_cut uses the LSNs of this node's log. It describes the cut
 * as all changes up to some LSN, except for gaps. A gap is a change that the creator of the cut had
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
    /* Owned. Hash filter of the paths written by the changes in `gaps`. Empty if there are too many
     * paths. */
    struct msy_buf touched;
    /* The remaining members are set for the cut of a tag. If the tag is pinned, the members above
     * may describe the empty cut, and only msy_cut_open() can read it. */
    bool tagged;
    bool lists_excluded;
    uint64_t flipped; /* See msy_tag_excluded_compare(). UINT64_MAX for other cuts. */
    uint8_t tag[MSY_TAG_ID_BYTES];
    struct msy_buf excluded; /* Owned. As in struct msy_tag. */
    /* Borrowed, and normally NULL. A caller that needs only the bounds of many cuts, without a
     * change to the log in between, supplies an empty buffer. Each epoch is then read only once. */
    struct msy_buf *epochs;
};

/* Initializes an empty cut. */
void msy_cut_init(struct msy_cut *cut, struct msy_alloc *alloc);
void msy_cut_fini(struct msy_cut *cut);
/* Sets the cut to all changes up to and including LSN `last`. */
void msy_cut_until(struct msy_cut *cut, uint64_t last);
meshsync_status msy_cut_copy(struct msy_cut *to, const struct msy_cut *from);
/* Returns true if the cut contains the change at this LSN. The change must belong to the cut's
 * space. */
bool msy_cut_has(const struct msy_cut *cut, uint64_t lsn);
/* Checks that a collection can still be read at the cut. Returns E_FORGOTTEN if compaction has
 * removed the necessary history. Repeat the check in every transaction. */
meshsync_status msy_cut_retained(const struct msy_cut *cut, struct msy_store_txn *txn,
                                 uint32_t space, uint32_t collection);
/* Like msy_cut_retained(), but does not count a pinned tag as readable. */
meshsync_status msy_cut_in_log(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               uint32_t collection);
/*
 * Makes msy_cut_retained() accept the cut even though the history that it needs may have gaps. The
 * caller must confirm with the tag's digest that the node still has all of the cut's data. The cut
 * is rejected again once a value is removed by an access decision.
 */
meshsync_status msy_cut_trust(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space);
/* Configures a rewind to include only the changes in the cut. The rewind borrows the cut. */
void msy_cut_apply(const struct msy_cut *cut, struct msy_rewind *rewind);
/* Prepares the rewind for one key, and must be called before reading that key. If no change in
 * cut->gaps wrote the path, only the changes after cut->last need to be rewound. Most leaves can
 * then be used as stored. */
void msy_cut_enter(const struct msy_cut *cut, meshsync_bytes key, struct msy_rewind *rewind);

/* Parses the array of tips in a control record. Returns false if it is malformed. */
bool msy_cut_parse_tips(struct msy_cursor *cursor, struct msy_decision_list *tips);
/*
 * Builds the cut that consists of the tips and all their ancestors. Sets *missing to the number of
 * tips that this node lacks. The cut is valid only if *missing is 0. Returns E_FORGOTTEN if
 * compaction has removed history that the cut needs. After success, the caller must still call
 * msy_cut_retained().
 */
meshsync_status msy_cut_find(struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                             const struct msy_decision_list *tips, uint64_t *missing);
/* Gets the LSN of the space's first stored change that is neither a tip nor an ancestor of a tip.
 * The result is UINT64_MAX if there is no such change. Tips that this node lacks are ignored. */
meshsync_status msy_cut_first_beyond(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                     uint32_t space, const struct msy_decision_list *tips,
                                     uint64_t *lsn);
/* Like msy_cut_first_beyond(), for a version vector that was read from this node's log. */
meshsync_status msy_cut_first_lacking(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_vector *tips, uint64_t *lsn);
/* Gets the LSN of the first stored change that the cut `more` has and `less` lacks, or UINT64_MAX.
 * Sets *any if there is such a change, even a discarded one. */
meshsync_status msy_cut_first_extra(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                    uint32_t space, const struct msy_decision_list less_more[2],
                                    uint64_t *lsn, bool *any);
/* Appends the tips of the log up to LSN `last`, in the format of a control record. Returns E_LIMIT
 * if there are more than MSY_CUT_TIPS_MAX, or E_FORGOTTEN if a tip may have been discarded. */
meshsync_status msy_cut_write(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                              struct msy_buf *out);

/* Computes the digest of all collections at the cut by reading every value. The digest is computed
 * as in docs/internals/protocol.md, section 9, but without the version vector. *entries receives
 * the number of live dots. */
meshsync_status msy_cut_digest(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               uint8_t digest[MESHSYNC_DIGEST_BYTES], uint64_t *entries);
/* Like msy_cut_digest(), but starts from the current digest if few changes follow the cut. */
meshsync_status msy_cut_digest_derive(const struct msy_cut *cut, struct msy_store_txn *txn,
                                      uint32_t space, uint8_t digest[MESHSYNC_DIGEST_BYTES]);
/* Computes the current LtHash sum of a collection from its leaves. Counters contribute their
 * totals, so no increments are read. */
meshsync_status msy_cut_sum_leaves(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t space, uint32_t collection, struct msy_lthash *sums,
                                   uint64_t *entries);

/* ---- Slices (state/tag_slices.h) ---- */

struct msy_cut_search;
void msy_cut_search_init(struct msy_cut_search *search, struct msy_alloc *alloc);
void msy_cut_search_fini(struct msy_cut_search *search);
/* Like msy_cut_find(), for the first two stages. */
meshsync_status msy_cut_find_some(struct msy_cut_search *search, struct msy_store_txn *txn,
                                  uint32_t space, const struct msy_decision_list *tips,
                                  uint64_t *missing);
/* Like msy_cut_write(), for the current tips of one device. */
meshsync_status msy_cut_write_device(struct msy_store_txn *txn, uint32_t space,
                                     const uint8_t device[32], struct msy_buf *out);

#endif
