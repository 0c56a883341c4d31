/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the courier of a space with a relay (courier/blobs.h) which contents to upload and fetch.
 * In other spaces these functions do nothing. */
#ifndef MSY_FILES_RELAYED_H
#define MSY_FILES_RELAYED_H

#include "files/common.h"

/* Maximum number of reads and prefetches that wait for a relay. Further callers ask again. */
#define MSY_RELAYED_WANTS_MAX 8192u

struct msy_relayed_want {
    struct msy_content_root root;
    struct msy_cstore_range range;
};

meshsync_status msy_relayed_open(struct msy_files_space *own);
/* Lists a content that may have become both complete and live or tagged. */
meshsync_status msy_relayed_offer(struct msy_files_space *own, const struct msy_content_root *root);
meshsync_status msy_relayed_withdraw(struct msy_files_space *own,
                                     const struct msy_content_root *root);
/* Asks the relay and the storage for bytes that are not queued, or that a caller waits for. */
void msy_relayed_ask(struct msy_files_space *own, const struct msy_transfer_fetch *fetch);
void msy_relayed_wake(struct msy_files_space *own);
/* Notes that the mailbox has completed a content. A transfer that awaited it ends a little later,
 * and must not list it as unsent. */
void msy_relayed_note_fetched(struct msy_files_space *own, const struct msy_content_root *root);
bool msy_relayed_was_fetched(const struct msy_files_space *own,
                             const struct msy_content_root *root);
/* Adds a struct msy_relayed_want. Returns false if the list has it already, or is full. */
bool msy_relayed_list(struct msy_buf *list, const struct msy_transfer_fetch *fetch);

#endif
