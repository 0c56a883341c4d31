/* SPDX-License-Identifier: Apache-2.0 */
/* Feeds the persistent fetch queue and the list of prefetches to the transfer, which holds only a
 * bounded number of fetches. */
#ifndef MSY_FILES_FETCH_QUEUE_H
#define MSY_FILES_FETCH_QUEUE_H

#include "files/ignore_gate.h"

meshsync_status msy_fetch_queue_open(struct msy_files_space *own);
void msy_fetch_queue_close(struct msy_files_space *own);
/* True if the space has more to fetch once a fetch of any space ends. */
bool msy_fetch_queue_awaits_room(const struct msy_files_space *own);
/* Does a bounded amount of work, and lowers *due_ms to the time of the next step. */
meshsync_status msy_fetch_queue_step(struct msy_files_space *own, uint64_t *due_ms);
/* These two implement the `finished` and `retry` ports of the transfer. */
void msy_fetch_queue_finished(struct msy_files_space *own, const struct msy_content_root *root,
                              meshsync_status status);
void msy_fetch_queue_rewind(struct msy_files_space *own);
/* For a relay, which reads the same queue. */
struct msy_ignore_gate *msy_fetch_queue_gate(struct msy_files_space *own);
/* Returns the error with which storing fetched bytes keeps failing, or OK. */
meshsync_status msy_fetch_queue_failure(const struct msy_files_space *own);
/* True if a queued content has not fitted into the store. */
bool msy_fetch_queue_lacks_room(const struct msy_files_space *own,
                                const struct msy_content_root *root);
/* Appends valid encoded roots to the prefetches, or drops those that wait if there are none. */
meshsync_status msy_fetch_queue_prefetch(struct msy_files_space *own, meshsync_bytes roots,
                                         meshsync_error *error);
/* A reader has overtaken the prefetch of this content. */
void msy_fetch_queue_overtaken(struct msy_files_space *own, const struct msy_content_root *root);
/* True if the queue waits for room that uploads to the cold tier will make. */
bool msy_fetch_queue_awaits_tier(const struct msy_files_space *own);

/* Gets the next window of a content that is too large to be stored whole, or else an empty range.
 * Returns E_END while a window awaits its upload to the cold tier. */
meshsync_status msy_fetch_queue_window(const struct msy_files_space *own,
                                       const struct msy_cstore_info *info,
                                       struct msy_cstore_range *window);
/* Lists a fetched window for its upload. */
meshsync_status msy_fetch_queue_offer_window(const struct msy_files_space *own,
                                             const struct msy_content_root *root);

#endif
