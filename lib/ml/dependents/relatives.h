/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the collections that an erasure could leave copies in, and finds those that are or were
 * related to the erased one by branches. */
#ifndef MSY_ML_DEPENDENTS_RELATIVES_H
#define MSY_ML_DEPENDENTS_RELATIVES_H

#include "ml/dependents/versions.h"

/* REUSED is a relation through a deleted branch whose name another collection has now. */
enum msy_relation { MSY_RELATION_NONE, MSY_RELATION_REUSED, MSY_RELATION_BRANCH };

struct msy_relative {
    /* First, so that a visitor can cast its pointer. The type is 0 if only excluded changes have
     * the collection. */
    meshsync_erasable info;
    meshsync_space *space;
    struct msy_relative *next;
    struct msy_relative_source *sources;
    enum msy_relation relation;        /* To the erased collection. */
    const struct msy_relative *source; /* Its related source, or NULL if it is an origin. */
    bool is_ancestor;                  /* Of the erased collection, or that collection itself. */
    size_t order;
};

struct msy_relatives {
    const struct msy_command *call;
    struct msy_ml_arena *arena;
    struct msy_relative *all, *erased; /* `all` is the list for all spaces. */
    bool has_dropped;                  /* True if a dropped collection has an erased key. */
};

meshsync_status msy_relatives_add(struct msy_relatives *search, meshsync_space *space,
                                  const meshsync_erasable *info);
/* Adds all registers and maps of a space. */
meshsync_status msy_relatives_list(struct msy_relatives *search, meshsync_space *space);
/* Returns NULL if the collection is not listed. */
struct msy_relative *msy_relatives_named(const struct msy_relatives *search,
                                         const meshsync_space *space, const char *name);
/* Notes the source if the lineage, which may be NULL, is that of a branch's copy. */
meshsync_status msy_relatives_read_lineage(struct msy_relatives *search, const char *name,
                                           const meshsync_lineage *lineage);
/* Sets `relation` and `source` of each collection. */
meshsync_status msy_relatives_mark(struct msy_relatives *search);

#endif
