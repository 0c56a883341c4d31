/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes and indexes bytes that are no add of a user. */
#ifndef MSY_CONTENT_STORE_INGEST_H
#define MSY_CONTENT_STORE_INGEST_H

#include "content_store/index.h"

/* Like msy_cstore_writer_new(), but the content's flags do not change. Finishing returns E_CONFLICT
 * unless it has the root `expected`, which is borrowed. A patched content gains a file. */
meshsync_status msy_cs_receiver_new(struct msy_cstore *store,
                                    const struct msy_content_root *expected,
                                    struct msy_cstore_writer **writer);
/* These index the store's own files again. They return E_CONFLICT for bytes that are not worth
 * indexing: damaged, partial or duplicate ones. */
meshsync_status msy_cs_adopt_file(struct msy_cstore *store, const struct msy_cs_file *file);
meshsync_status msy_cs_adopt_entry(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint64_t pack, uint64_t offset, meshsync_bytes bytes);

#endif
