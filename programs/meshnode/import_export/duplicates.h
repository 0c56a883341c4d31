/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the paths of an import, so that no row silently overwrites another. */
#ifndef MESHNODE_IMPORT_EXPORT_DUPLICATES_H
#define MESHNODE_IMPORT_EXPORT_DUPLICATES_H

#include <stdbool.h>

#include <meshsync/meshsync.h>

#include "import_export/hash_set.h"

/* Adds a path to `seen`. Sets *before to true if that has the same path, or a parent whose value
 * this path would replace. */
meshsync_status duplicates_add(struct hash_set *seen, const meshsync_path *path, bool *before);

#endif
