/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the cold contents of an archive last and in the order of their objects, so that each block
 * is downloaded once. */
#ifndef MSY_ARCHIVE_CONTENT_ORDER_H
#define MSY_ARCHIVE_CONTENT_ORDER_H

#include "archive/contents.h"

struct msy_archive_order {
    struct msy_files_archive *archive;
    struct msy_cstore *store;
    struct msy_buf deferred;
};
void msy_archive_order_begin(struct msy_archive_order *order, struct msy_files_archive *archive,
                             struct msy_cstore *store);
/* Like msy_files_archive_put(). */
meshsync_status msy_archive_order_put(struct msy_archive_order *order,
                                      const struct msy_cstore_info *info,
                                      const struct msy_content_root *base);
/* Always call this. It writes the rest if `status` is OK, and otherwise returns that. */
meshsync_status msy_archive_order_end(struct msy_archive_order *order, meshsync_status status);

#endif
