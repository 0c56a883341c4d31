/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a reply carry patches. A bundle cannot ask its reader for a base, so the reader's own bundle
 * lists the large files that it holds. Call these functions without the turn. */
#ifndef MSY_ARCHIVE_BUNDLE_PATCHES_H
#define MSY_ARCHIVE_BUNDLE_PATCHES_H

#include "archive/contents.h"

/* Appends the HELD message of this node. `store` may be NULL. */
meshsync_status msy_bundle_put_held(struct msy_cstore *store, struct msy_buf *out);

/* The contents that both the reader and this node have. */
struct msy_bundle_bases {
    struct msy_buf roots;  /* Sorted. */
    struct msy_buf places; /* Their uses, sorted by the hash of the place. */
};
void msy_bundle_bases_init(struct msy_bundle_bases *bases, struct msy_alloc *alloc);
void msy_bundle_bases_fini(struct msy_bundle_bases *bases);
/* Reads a HELD message. Returns E_PROTOCOL if it is malformed, or not the first. */
meshsync_status msy_bundle_bases_read(struct msy_bundle_bases *bases, struct msy_cstore *store,
                                      meshsync_bytes held);

/* Writes a content as a patch. Returns E_NOT_FOUND if the caller must write it whole instead.
 * `named` is the base that the reader has asked for, or has a size of 0. */
meshsync_status msy_bundle_put_patch(struct msy_files_archive *archive, struct msy_cstore *store,
                                     const struct msy_bundle_bases *bases,
                                     const struct msy_content_root *target,
                                     const struct msy_content_root *named);

#endif
