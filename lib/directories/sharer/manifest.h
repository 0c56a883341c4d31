/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the manifest of a share, which any writer of the space can replace. */
#ifndef MSY_SHARER_MANIFEST_H
#define MSY_SHARER_MANIFEST_H

#include <limits.h>
#include <stdbool.h>

#include <meshsync/types.h>

/* The members that the sharer needs. docs/internals/shares.md describes all of them. */
struct msy_share_manifest {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    char name[NAME_MAX + 1];
    char format[16];
    bool is_ready;
};

/* Returns false, with an empty manifest, unless the bytes are a JSON object that names its data. */
bool msy_share_manifest_parse(meshsync_bytes bytes, struct msy_share_manifest *manifest);

#endif
