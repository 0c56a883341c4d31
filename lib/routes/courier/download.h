/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a large envelope, and keeps the bytes in a file until it is applied. The file is simply the
 * start of an envelope, and is recognized by its random header. */
#ifndef MSY_COURIER_DOWNLOAD_H
#define MSY_COURIER_DOWNLOAD_H

#include "courier/courier.h"
#include "node/envelope_file.h"

struct msy_download {
    struct msy_courier *courier;
    const struct msy_mailbox_item *item;
    bool keeps;      /* It may use the file. */
    bool is_resumed; /* Some bytes are from an earlier attempt, and may have been damaged here. */
    bool is_whole;   /* The reader wants more than the preface. */
    struct msy_buf head;           /* The first bytes, until then. */
    struct msy_envelope_file file; /* Open if it holds this envelope. */
    meshsync_status status;        /* Of the last read. */
    meshsync_error *error;
};

void msy_download_init(struct msy_download *download, struct msy_courier *courier,
                       const struct msy_mailbox_item *item, bool keeps, meshsync_error *error);
/* Removes the envelope's file if `is_done`. */
void msy_download_fini(struct msy_download *download, bool is_done);
/* The function `read` of a struct msy_envelope_io. */
meshsync_status msy_download_read(void *user, uint64_t offset, void *out, size_t len);
/* Call before reading past the preface. Returns E_END if the budget ends before the envelope. */
meshsync_status msy_download_whole(struct msy_download *download);
/* Lets a joining device, at the end of the mailbox, download what a member is still uploading for
 * it. Sets *has_news if there are new items. */
meshsync_status msy_download_follow(struct msy_courier *courier, bool *has_news,
                                    meshsync_error *error);

#endif
