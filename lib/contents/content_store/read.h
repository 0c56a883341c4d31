/* SPDX-License-Identifier: Apache-2.0 */
/* What the content store and its servers need beyond content_store.h. */
#ifndef MSY_CONTENT_STORE_READ_H
#define MSY_CONTENT_STORE_READ_H

#include "content_store/content_store.h"

/* Like msy_cstore_check(), but does not read the cold tier. */
meshsync_status msy_cs_check_local(struct msy_cstore *store, const struct msy_content_root *root,
                                   const struct msy_cstore_progress *progress);
/* Like msy_cstore_read(), but may stop at the end of any chunk, so that it can verify whole chunks
 * in `buffer` itself. The buffer's bytes from *got on are unverified. */
meshsync_status msy_cstore_read_part(struct msy_cstore_reader *reader, uint64_t offset,
                                     void *buffer, size_t len, size_t *got);
/* Like msy_cstore_read_raw(), but does not read the cold tier, and is not counted. */
meshsync_status msy_cs_read_local(struct msy_cstore *store, const struct msy_content_root *root,
                                  uint64_t offset, void *buffer, size_t len);
/* Empties the reader's buffer of verified chunks. */
void msy_cs_reader_forget(struct msy_cstore_reader *reader);

#endif
