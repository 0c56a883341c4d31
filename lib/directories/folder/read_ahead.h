/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes new small files together, because one has too few chunks to fill the lanes of the hash. */
#ifndef MSY_FOLDER_READ_AHEAD_H
#define MSY_FOLDER_READ_AHEAD_H

#include "folder/common.h"

/* Gives `source` the chunks of a new file, unless the content store has to read it. This may also
 * hash the files that follow it in the queue. The chunks are valid until the next call. */
void msy_read_ahead_take(struct msy_folder *folder, const struct msy_folder_copy *file,
                         struct msy_cstore_source *source);
/* Forgets the files that were hashed and not taken. */
void msy_read_ahead_close(struct msy_folder *folder);

#endif
