/* SPDX-License-Identifier: Apache-2.0 */
/* Reads inotify events, and holds each changed path back until its writer has finished. */
#ifndef MSY_FOLDER_WATCH_H
#define MSY_FOLDER_WATCH_H

#include "folder/common.h"

void msy_folder_watch_open(struct msy_folder *folder);
void msy_folder_watch_close(struct msy_folder *folder);
/* Reads the events, scans if that is due, and queues the paths that have settled. Returns the
 * monotonic time at which more will have settled, or UINT64_MAX if none is waiting. */
uint64_t msy_folder_watch_step(struct msy_folder *folder);
bool msy_folder_is_unsettled(const struct msy_folder *folder, const char *local);
/* Lists the paths that have yet to settle, with the time since their first event. Returns NULL
 * after the last. */
const char *msy_folder_unsettled_at(const struct msy_folder *folder, uint32_t index,
                                    uint64_t *age_ms);
/* True if there are more of them, which only the next scan will find. */
bool msy_folder_has_lost_events(const struct msy_folder *folder);

#endif
