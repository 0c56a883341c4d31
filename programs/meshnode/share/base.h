/* SPDX-License-Identifier: Apache-2.0 */
/* The base of a shared table: the loader's fingerprints of the file as it was last shared, from
 * which the next share finds the owner's edits. They are in the local space "_shares", so they are
 * encrypted and backed up with the node, and compaction does not touch them. */
#ifndef MESHNODE_SHARE_BASE_H
#define MESHNODE_SHARE_BASE_H

#include <meshsync/arrow.h>

#include "share/sharing.h"

enum { BASE_VERSION_BYTES = 2 * MESHSYNC_TOKEN_BYTES_MAX + 1 };

/* Stored as it is. All zeros if the share is new, or from an earlier release. */
struct base_record {
    uint64_t generation; /* Part of the keys of the fingerprints. */
    uint64_t bytes;      /* Their size. With 0, the table holds nothing that must survive. */
    uint64_t is_edited;  /* 1 if the table may have edits that are not from the file. */
    char load[MESHSYNC_LOAD_ID_BYTES]; /* The id of the load of that file. */
    char version[BASE_VERSION_BYTES];  /* Of the last commit that the base accounts for, or "". */
};

/* The caller frees *fingerprints, also after a failure. */
meshsync_status base_read(struct sharing *sharing, struct base_record *record,
                          uint8_t **fingerprints);
/* Replaces the base atomically. Sets the record's generation and size. */
meshsync_status base_write(struct sharing *sharing, struct base_record *record,
                           meshsync_bytes fingerprints);
/* Deletes the base of a space, if there is one. */
meshsync_status base_discard(meshsync_node *node, const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                             meshsync_error *error);

#endif
