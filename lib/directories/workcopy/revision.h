/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the names of versions for a server of files, in any space. It reads only this node. */
#ifndef MSY_WORKCOPY_REVISION_H
#define MSY_WORKCOPY_REVISION_H

#include <meshsync/version.h>
#include <stdbool.h>

struct msy_revision {
    char tag[MESHSYNC_NAME_BYTES_MAX + 1]; /* Never an alias. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    uint64_t hlc; /* When the name got its present meaning. */
    bool moves;   /* The name is an alias, or the latest version of a pushed path. */
};

/* Sets *collection to that of a pushed path's files, or to NULL for any other space. */
meshsync_status msy_revision_pushed(meshsync_space *space, const char **collection,
                                    meshsync_error *error);
/* Resolves a tag or alias or, for a pushed path, any name that a pull accepts. Returns E_NOT_FOUND
 * for an unknown name, E_BUSY if an alias lacks its tag, and E_CONFLICT if it is ambiguous. */
meshsync_status msy_revision_find(meshsync_space *space, const char *name, bool is_pushed,
                                  struct msy_revision *revision, meshsync_error *error);
/* Replaces `name` with that of the next collection, or returns E_END. This includes dropped
 * collections, which earlier versions still have. */
meshsync_status msy_revision_next_collection(meshsync_space *space,
                                             char name[MESHSYNC_NAME_BYTES_MAX + 1],
                                             meshsync_error *error);

#endif
