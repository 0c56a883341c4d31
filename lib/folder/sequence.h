/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a local deletion or pointer from being committed ahead of the new files before it. */
#ifndef MSY_FOLDER_SEQUENCE_H
#define MSY_FOLDER_SEQUENCE_H

#include "folder/common.h"

/* True if a queued row must stay in its queue for now. *earliest_ms caches a result for one queue
 * of one batch, and starts as 0. */
bool msy_sequence_waits(struct msy_folder *folder, const struct msy_row *row,
                        uint64_t *earliest_ms);
/* True if a missing file is deleted with its directory, even if a new file has the same bytes. */
bool msy_sequence_stays(struct msy_folder *folder, const struct msy_folder_record *record);

#endif
