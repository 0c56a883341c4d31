/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes a commit's metadata (meshsync_lineage), which records why a change was made
 * and from which inputs. The metadata is stored as the `meta` map of the change header
 * (docs/internals/format.md, section 3). */
#ifndef MSY_WIRE_CHANGE_LINEAGE_H
#define MSY_WIRE_CHANGE_LINEAGE_H

#include <meshsync/write.h>

#include "base/buf.h"
#include "base/limits.h"

/* Encodes a commit's metadata into `out`, replacing the previous content. If there is no metadata,
 * `out` is left empty. Fails with E_INVALID, E_LIMIT or E_NO_MEMORY, and sets the error message. */
meshsync_status msy_lineage_write(const meshsync_lineage *lineage, struct msy_buf *out,
                                  meshsync_error *error);

/* Storage for the strings and arrays that a decoded meshsync_lineage points to. */
struct msy_lineage_storage {
    struct msy_buf text;
    const char **inputs;
    meshsync_note *notes;
    uint32_t inputs_cap, notes_cap;
    struct msy_alloc *alloc;
};
void msy_lineage_init(struct msy_lineage_storage *storage, struct msy_alloc *alloc);
void msy_lineage_fini(struct msy_lineage_storage *storage);
/* Decodes the validated `meta` map of a header, which may be empty. Entries with unexpected types
 * are skipped. Sets every member of *lineage except `size`. The result borrows from `storage` until
 * the next call. */
meshsync_status msy_lineage_read(struct msy_lineage_storage *storage, meshsync_bytes meta,
                                 meshsync_lineage *lineage);

#endif
