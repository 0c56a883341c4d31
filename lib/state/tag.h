/* SPDX-License-Identifier: Apache-2.0 */
/* Tags: named versions of a space, and aliases of them, as control records
 * (docs/internals/format.md, section 7). Pure functions of a store transaction. */
#ifndef MSY_STATE_TAG_H
#define MSY_STATE_TAG_H

#include "base/buf.h"
#include "state/cut.h"

struct msy_tag {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char of[MESHSYNC_NAME_BYTES_MAX + 1]; /* What an alias stands for; "": this is a tag. */
    struct msy_decision_list tips;        /* Of its cut; lent by the transaction, as the note. */
    meshsync_bytes note;
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /* Of all collections in the cut, says the maker. */
    uint64_t lsn;                          /* Of its record. */
    bool clash; /* Another one of this name was made at the same time, and means something else. */
};

/* E_NOT_FOUND. */
meshsync_status msy_tag_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                             struct msy_tag *tag);
/* Gets the tag or alias after `after`, in order of names; begin with an empty one. E_END. */
meshsync_status msy_tag_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                             struct msy_tag *tag);
/* Finds a tag by its name, or by that of an alias. Failures have words: E_NOT_FOUND, E_CONFLICT,
 * E_STATE (aliases that lead in a circle). */
meshsync_status msy_tag_resolve(struct msy_store_txn *txn, uint32_t space, const char *name,
                                struct msy_tag *tag, meshsync_error *error);
/* What a tag shows at this node. Failures have words: E_NOT_FOUND (some of its changes are not here
 * yet), E_FORGOTTEN. */
meshsync_status msy_tag_cut(struct msy_store_txn *txn, uint32_t space, const struct msy_tag *tag,
                            struct msy_cut *cut, meshsync_error *error);
/* The same by the name of a tag or an alias. */
meshsync_status msy_tag_find_cut(struct msy_store_txn *txn, uint32_t space, const char *name,
                                 struct msy_cut *cut, meshsync_error *error);
/* The context of all records at a name, for conditions of a write. E_NOT_FOUND: there are none. */
meshsync_status msy_tag_context(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_buf *out);
/* Encodes the path of a name; returns its length. An empty name: that of all tags. */
size_t msy_tag_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes name);

#endif
