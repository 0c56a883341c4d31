/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes the store's own files to index them again. Both functions return E_CONFLICT for bytes that
 * are not worth indexing: damaged, partial or duplicate ones. */
#ifndef MSY_CONTENT_STORE_INGEST_H
#define MSY_CONTENT_STORE_INGEST_H

#include "content_store/index.h"

meshsync_status msy_cs_adopt_file(struct msy_cstore *store, const struct msy_cs_file *file);
meshsync_status msy_cs_adopt_entry(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint64_t pack, uint64_t offset, meshsync_bytes bytes);

#endif
