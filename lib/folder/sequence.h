/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a local deletion or small edit from being committed ahead of the new files before it. */
#ifndef MSY_FOLDER_SEQUENCE_H
#define MSY_FOLDER_SEQUENCE_H

#include "folder/common.h"

/* What changes may have to wait for. It serves one queue of one batch, and starts as zeros. */
struct msy_sequence {
    bool is_known;
    uint64_t settling_ms, open_ms; /* The Unix times of the earliest such files, or UINT64_MAX. */
    char open[80];                 /* The start of the path of the open one. */
};
/* True if a queued row must stay in its queue for now. */
bool msy_sequence_waits(struct msy_folder *folder, const struct msy_row *row,
                        struct msy_sequence *sequence);
/* True if a missing file is deleted with its directory, even if a new file has the same bytes. */
bool msy_sequence_stays(struct msy_folder *folder, const struct msy_folder_record *record);

#endif
