/* SPDX-License-Identifier: Apache-2.0 */
/* The rules and pins of a space are its settings. Unlike the rest of the index they cannot be
 * recomputed, so they are copied to a file beside it and into backups. */
#ifndef MSY_FILES_SETTINGS_H
#define MSY_FILES_SETTINGS_H

#include "files/common.h"
#include "files/frames.h"

/* These two use only own->store, alloc and row. With a private `own`, they need no turn. */
meshsync_status msy_settings_write(struct msy_files_space *own, struct msy_frames *frames);
/* Stores the frame that was read last, which must hold settings. */
meshsync_status msy_settings_read(struct msy_files_space *own, struct msy_frames *frames,
                                  uint8_t type);
/* Loads the file if the index is new. */
meshsync_status msy_settings_open(struct msy_files_space *own, meshsync_error *error);
/* Replaces the file if it is out of date. */
meshsync_status msy_settings_save(struct msy_files_space *own);
/* Copies the file from one closed store to another, with its key. This needs no turn. */
meshsync_status msy_settings_convert(const struct msy_cstore_options *from,
                                     const struct msy_cstore_options *to, meshsync_error *error);

/* content_bytes_max is kept in the node's folder, for all spaces. These two need no turn. */
meshsync_status msy_settings_save_budget(const meshsync_node *node, meshsync_error *error);
/* `contents` is the path of the directory "content". Leaves *bytes unchanged if none is stored. */
meshsync_status msy_settings_load_budget(const char *contents, uint64_t *bytes,
                                         meshsync_error *error);

#endif
