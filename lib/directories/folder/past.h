/* SPDX-License-Identifier: Apache-2.0 */
/* Summarizes the last changes of a key, cheaply enough for every key of a large transaction. */
#ifndef MSY_FOLDER_PAST_H
#define MSY_FOLDER_PAST_H

#include "folder/common.h"

struct msy_past {
    uint32_t puts;         /* Since the key was last deleted. */
    uint64_t deletion_hlc; /* Of the last change if that is a deletion, or 0. */
    uint64_t deleter;      /* The start of the id of its device. */
    bool exists, has_erasure;
};
struct msy_past msy_past_read(struct msy_folder *folder, meshsync_bytes key, uint64_t changes_max);

#endif
