/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the names of versions for a server of files, in any space. It reads only this node. A
 * path of a project has its short names, and none of another path. */
#ifndef MSY_WORKCOPY_REVISION_H
#define MSY_WORKCOPY_REVISION_H

#include "workcopy/data_set.h"

struct msy_revision {
    char tag[MSY_WC_NAME_BYTES];    /* Never an alias. */
    char stored[MSY_WC_NAME_BYTES]; /* Its name in the space. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    uint64_t hlc; /* When the name got its present meaning. */
    bool moves;   /* The name is an alias, or the latest version of a pushed path. */
};

/* Resolves a tag or alias. Returns E_NOT_FOUND for an unknown name, E_BUSY if an alias lacks its
 * tag, and E_CONFLICT if it is ambiguous. */
meshsync_status msy_revision_find_tag(const struct msy_data_set *set, const char *name,
                                      struct msy_revision *revision, meshsync_error *error);
/* The same, but for a pushed path it takes any name that a pull accepts. */
meshsync_status msy_revision_find(const struct msy_data_set *set, const char *name,
                                  struct msy_revision *revision, meshsync_error *error);
/* Replaces the name of a path's version with that of its tag in the space, and stores that in
 * `revision`. A token or a time stays. Returns E_NOT_FOUND for a tag that is not the path's. */
meshsync_status msy_revision_translate(const struct msy_data_set *set, const char **name,
                                       struct msy_revision *revision, meshsync_error *error);
/* Like meshsync_tag_next() after tag->name. */
meshsync_status msy_revision_next(const struct msy_data_set *set, meshsync_tag *tag,
                                  meshsync_error *error);
/* Tells whether a version still has all its data. It reads the whole version. */
meshsync_status msy_revision_verify(const struct msy_data_set *set,
                                    const struct msy_revision *revision, bool *is_intact,
                                    meshsync_error *error);
/* Like meshsync_tag_check() for a stored name, but ignores the other paths of a project. */
meshsync_status msy_revision_check(const struct msy_data_set *set, const char *stored,
                                   meshsync_tag_report *report, meshsync_error *error);
/* Replaces `name` with that of the next collection, or returns E_END. This includes dropped
 * collections, which earlier versions still have. */
meshsync_status msy_revision_next_collection(meshsync_space *space,
                                             char name[MESHSYNC_NAME_BYTES_MAX + 1],
                                             meshsync_error *error);

#endif
