/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the values that a node can still read: now, in the history, or at a tag. A value may be
 * visited several times. */
#ifndef MSY_ML_DEPENDENTS_VERSIONS_H
#define MSY_ML_DEPENDENTS_VERSIONS_H

#include "ml/dependents/command.h"

struct msy_versions {
    const struct msy_command *call;
    meshsync_space *space;
    const meshsync_erasable *collection;
    const meshsync_path *paths; /* NULL for all keys. */
    size_t paths_count;
    /* Receives an encoded path. E_END ends the current scan. */
    meshsync_status (*visit)(const struct msy_versions *at, meshsync_bytes key,
                             const meshsync_value *value);
    void *user;

    /* Set for `visit`. */
    const meshsync_path *path;       /* The one of `paths` that has the value. */
    const meshsync_lineage *lineage; /* NULL unless the value is from the history. */
};

static inline meshsync_status msy_versions_ended(meshsync_status status)
{
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_versions_poll(const struct msy_command *call);
/* Visits the values at a tag, or the current ones if `tag` is NULL. */
meshsync_status msy_versions_at(struct msy_versions *at, const char *tag);
/* Visits the values that a compacted history may lack. */
meshsync_status msy_versions_retained(struct msy_versions *at);
/* Passes the puts that a feed delivers, up to its present end, to `visit_event`. */
meshsync_status msy_versions_of_feed(struct msy_versions *at, const meshsync_feed_options *options,
                                     meshsync_status (*visit_event)(struct msy_versions *at,
                                                                    const meshsync_event *event));
/* Visits all versions of `paths`. */
meshsync_status msy_versions_of_paths(struct msy_versions *at);

#endif
