/* SPDX-License-Identifier: Apache-2.0 */
/* Tags, which are named data versions of a space, and their aliases. Both are stored as control
 * records (docs/internals/format.md, section 7). These functions only read a store transaction. */
#ifndef MSY_STATE_TAG_LOOKUP_H
#define MSY_STATE_TAG_LOOKUP_H

#include "base/buf.h"
#include "state/cut.h"

struct msy_tag {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char of[MESHSYNC_NAME_BYTES_MAX + 1]; /* Target of an alias; "" for a tag. */
    struct msy_decision_list tips;        /* Tips of the cut. tips and note are borrowed from the
                                             transaction. */
    meshsync_bytes note;
    bool lists_excluded;     /* True for a tag of a version 3 space (state/tag_excluded.h). */
    meshsync_bytes excluded; /* Borrowed from the transaction. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /* Digest of the cut, as stated by the tag's creator. */
    uint64_t lsn;                          /* LSN of the record. */
    bool clash;     /* True if a concurrent record defines the same name differently. */
    bool dormant;   /* True if the record is in an excluded change, which may be reinstated. */
    uint32_t index; /* Of the op of a dormant record. */
};

/* Gets a tag or alias by name, without following aliases. Returns E_NOT_FOUND if there is none. */
meshsync_status msy_tag_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                             struct msy_tag *tag);
/* Gets the first tag or alias whose name sorts after `after`. Start with an empty name. Returns
 * E_END after the last. */
meshsync_status msy_tag_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                             struct msy_tag *tag);
/* Like msy_tag_next(), for aliases alone. The store remembers the runs of tags between them. */
meshsync_status msy_tag_next_alias(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                   struct msy_tag *alias);
/* Finds a tag by name, following aliases. Returns E_NOT_FOUND if there is no such tag, or
 * E_CONFLICT if concurrent records define the name differently. Returns E_STATE if the aliases form
 * a cycle or too long a chain. Every failure sets an error message. */
meshsync_status msy_tag_resolve(struct msy_store_txn *txn, uint32_t space, const char *name,
                                struct msy_tag *tag, meshsync_error *error);
/* Computes the id that all tags of one data version share. */
void msy_tag_id(const struct msy_tag *tag, uint8_t id[MSY_TAG_ID_BYTES]);
/* Gets the tag after *tag and its id: first those in effect, then the dormant ones. Start with
 * zeros. Returns E_END after the last. Returns E_NOT_FOUND after passing an alias or an excluded
 * change without a tag, so that the caller can pause before it calls again. */
meshsync_status msy_tag_step(struct msy_store_txn *txn, uint32_t space, struct msy_tag *tag,
                             uint8_t id[MSY_TAG_ID_BYTES]);
/* Like msy_tag_step(), but goes on until it has a tag. */
meshsync_status msy_tag_next_version(struct msy_store_txn *txn, uint32_t space, struct msy_tag *tag,
                                     uint8_t id[MSY_TAG_ID_BYTES]);
/* Finds a tag, which may be dormant, by its id, or returns E_NOT_FOUND. It is fast if tag->name is
 * its name or shortly precedes it. That name may also be empty. */
meshsync_status msy_tag_by_id(struct msy_store_txn *txn, uint32_t space,
                              const uint8_t id[MSY_TAG_ID_BYTES], struct msy_tag *tag);
/* Finds a tag's cut in this node's log. Returns E_NOT_FOUND if some of its changes have not
 * arrived, or E_FORGOTTEN if they were compacted. The cut is then empty and not `tagged`. */
meshsync_status msy_tag_log_cut(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_tag *tag, struct msy_cut *cut);
/* Gets a readable cut for a tag, which may be pinned. Returns E_NOT_FOUND if some of its changes
 * have not arrived, E_BUSY while it is being fetched, or E_FORGOTTEN if no peer has it. Every
 * failure sets an error message. */
meshsync_status msy_tag_cut(struct msy_store_txn *txn, uint32_t space, const struct msy_tag *tag,
                            struct msy_cut *cut, meshsync_error *error);
/* Clears *arrived if a peer's change `tip`, which this node has, follows a tag whose data is still
 * being fetched. */
meshsync_status msy_tag_arrived(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_tip *tip, bool *arrived);
/* True if the data of any tag is still being fetched. Damage is left for reads to report. */
bool msy_tag_any_awaited(struct msy_store_txn *txn, uint32_t space);
/* Combines msy_tag_resolve() and msy_tag_cut(). */
meshsync_status msy_tag_find_cut(struct msy_store_txn *txn, uint32_t space, const char *name,
                                 struct msy_cut *cut, meshsync_error *error);
/* Appends a causal context that lists all tag records with this name, for use in a conditional
 * write. Returns E_NOT_FOUND if there are none. */
meshsync_status msy_tag_context(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_buf *out);
/* Encodes the control path of a tag and returns its length. An empty name gives the prefix of all
 * tag paths. */
size_t msy_tag_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes name);

/* Gets the name in the control path of a tag or alias. Returns false for any other path. */
bool msy_tag_name_in(meshsync_bytes path, char name[MESHSYNC_NAME_BYTES_MAX + 1]);
/* Finds the last tag in effect whose record precedes an LSN, or returns E_NOT_FOUND. */
meshsync_status msy_tag_before(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               struct msy_tag *tag);
struct msy_change_header;
/* Returns false if a change has no control ops, without reading its ops. Overwrites `header`. */
bool msy_tag_may_be_in(meshsync_bytes change, struct msy_change_header *header);

/* Freeing the data of deleted tags visits all tags. It may wait for further deletions while a space
 * has this many tags, so that each deletion costs a bounded number of visits. */
static inline uint64_t msy_tags_to_defer(uint64_t deleted)
{
    return 64 + 16 * deleted;
}

/* ---- Slices (state/tag_slices.h) ---- */

/* Like msy_tag_log_cut(), for all stages. Starts again if the search was for another tag. */
meshsync_status msy_tag_log_cut_some(struct msy_cut_search *search, struct msy_store_txn *txn,
                                     uint32_t space, const struct msy_tag *tag);

/* Counts the changes outside a tag that releases before 0.4 wrote. After a restore or a fork, the
 * count can be too high. */
meshsync_status msy_tag_count_old(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, const char *name, uint64_t *count);

#endif
