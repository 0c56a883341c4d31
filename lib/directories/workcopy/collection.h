/* SPDX-License-Identifier: Apache-2.0 */
/* The collections of a project's paths, which qualify its names (docs/internals/versions.md).
 * Wherever a collection is optional, "" stands for a space with one path, in MSY_WC_FILES. */
#ifndef MSY_WORKCOPY_COLLECTION_H
#define MSY_WORKCOPY_COLLECTION_H

#include <stdbool.h>

#include <meshsync/types.h>

#define MSY_WC_FILES "files"
enum {
    MSY_WC_NAME_BYTES = MESHSYNC_NAME_BYTES_MAX + 1,
    MSY_WC_COLLECTION_BYTES = 24 /* A qualified tag can still be the 40 digits of a Git commit. */
};

static inline const char *msy_wc_files_of(const char *collection)
{
    return collection[0] != '\0' ? collection : MSY_WC_FILES;
}
/* True for a lowercase letter, followed by such letters, digits, '_' and '-', but not "files". */
bool msy_wc_is_collection(const char *name);
/* Names the collection for a path that is relative to the top of its work tree. Each path and
 * `attempt` give another name, which is the same on all machines. */
void msy_wc_collection_for(const char *path, unsigned attempt, char name[MSY_WC_COLLECTION_BYTES]);

/* Gets the name "COLLECTION:NAME" under which a path's tag, alias or key is stored. An id is stored
 * as it is. Returns false if the result is too long. `name` must not be `stored`. */
bool msy_wc_qualify(const char *collection, const char *name, char stored[MSY_WC_NAME_BYTES]);
/* The reverse. Returns NULL for a name of another path. Only its record tells whose an id is. */
const char *msy_wc_unqualify(const char *collection, const char *stored);

#endif
