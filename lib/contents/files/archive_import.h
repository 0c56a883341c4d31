/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies and stores the records of a DATA frame, which are foreign input. A frame stands alone,
 * so a client can pass it to the owner in one repeatable request. Call this without the turn. */
#ifndef MSY_FILES_ARCHIVE_IMPORT_H
#define MSY_FILES_ARCHIVE_IMPORT_H

#include "content_store/links.h"
#include "files/common.h"

enum msy_files_archive_record {
    MSY_ARCHIVE_CONTENT = 1,
    MSY_ARCHIVE_LIST = 2,
    MSY_ARCHIVE_CHUNK = 3,
    MSY_ARCHIVE_COPY = 4
};
enum {
    MSY_ARCHIVE_STORE_FLAGS = MSY_CSTORE_KEEP | MSY_CSTORE_OWN_COPY,
    MSY_ARCHIVE_CONTINUED = 4, /* The content began in an earlier frame. */
    MSY_ARCHIVE_PATCH = 8      /* The content is a patch, which only a bundle may have. */
};

/* As the members of meshsync_bundle_info. */
struct msy_files_archive_counts {
    uint64_t files, bytes, omitted, missing;
};

/* Adds to `counts`. For a bundle, the uses and rules of the space decide what is stored. For a
 * restore, `own` has only a store and an allocator, and everything is stored. Returns E_PROTOCOL if
 * a record is malformed or has the wrong hash. */
meshsync_status msy_files_archive_import(struct msy_files_space *own, meshsync_bytes records,
                                         struct msy_files_archive_counts *counts);
/* Gets the link for the roots of a target and its base, and builds it if need be. A process that
 * writes a bundle cannot do that itself unless it owns the node. */
meshsync_status msy_files_archive_link(struct msy_files_space *own, meshsync_bytes roots,
                                       const struct msy_cstore_progress *progress,
                                       struct msy_cstore_link *link);

#endif
