/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a local deletion or small edit from being committed ahead of the new files before it. */
#ifndef MSY_FOLDER_SEQUENCE_H
#define MSY_FOLDER_SEQUENCE_H

#include "folder/common.h"

/* What changes may have to wait for. It serves one queue of one batch, and starts as zeros. */
struct msy_sequence {
    bool is_known;
    uint64_t settling_ms; /* The Unix time of the earliest unsettled file, or UINT64_MAX. */
    struct msy_sequence_open {
        uint64_t began_ms, written_ms; /* Unix times, or 0. */
        char path[80];                 /* Its start. */
    } open[8];                         /* The newest open files. */
};
/* True if a queued row must stay in its queue for now. */
bool msy_sequence_waits(struct msy_folder *folder, const struct msy_row *row,
                        struct msy_sequence *sequence);
/* True if a missing file is deleted with its directory, even if a new file has the same bytes. */
bool msy_sequence_stays(struct msy_folder *folder, const struct msy_folder_record *record);

#endif
