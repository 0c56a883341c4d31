/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tags that make a collection a branch. Both have the note "branch of SOURCE".
 *
 * NAME.base exists while the branch is complete, and only then can it be merged. NAME.part exists
 * while it is being created or deleted. It also fixes the version that a resumed copy reads.
 */
#ifndef MSY_ML_BRANCH_REGISTRY_H
#define MSY_ML_BRANCH_REGISTRY_H

#include <meshsync/branch.h>

#include "ml/branch/side.h"

/* What earlier releases have written since a branch was created. Free `merges` at the end. */
struct msy_branch_old {
    uint64_t changes;             /* In the whole space, including discarded ones. */
    meshsync_history_change last; /* Their last merge. Its `lsn` is 0 for none. */
    uint64_t *merges;             /* The log positions of their stored merges, newest first. */
    size_t count, capacity;
};

struct msy_branch_tags {
    char base[MESHSYNC_NAME_BYTES_MAX + 1], part[MESHSYNC_NAME_BYTES_MAX + 1];
    char source[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t hlc; /* Of NAME.base. It tells apart branches that had the same name. */
    bool has_base, has_part;
    bool taken; /* True if a tag of another kind has one of the names. */
};

/* Checks the name, and succeeds whether or not it is a branch. */
meshsync_status msy_branch_tags_read(const struct msy_branch_call *call, const char *name,
                                     struct msy_branch_tags *tags);
/* Like msy_branch_tags_read(), but returns E_NOT_FOUND if neither tag exists. */
meshsync_status msy_branch_tags_find(const struct msy_branch_call *call, const char *name,
                                     struct msy_branch_tags *tags);
meshsync_status msy_branch_tag_create(const struct msy_branch_call *call, const char *tag,
                                      const char *source);
/* Returns the text that describes the selection of an undo, or NULL for another change. */
const char *msy_branch_undo_note(const meshsync_history_change *change);
/* Finds the merges of release 0.3. The pointers in old->last are not valid. */
meshsync_status msy_branch_old_merge(const struct msy_branch_call *call, const char *name,
                                     const struct msy_branch_tags *tags,
                                     struct msy_branch_old *old);
/* Looks between NAME.part and NAME.base for a write to the branch that is not part of the copy. */
meshsync_status msy_branch_find_early_write(const struct msy_branch_call *call, const char *name,
                                            const struct msy_branch_tags *tags, bool *found);
/* Fails unless this device may tag and has the given rights. */
meshsync_status msy_branch_may_tag(const struct msy_branch_call *call, uint64_t rights);

#endif
