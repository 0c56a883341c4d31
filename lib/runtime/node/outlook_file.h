/* SPDX-License-Identifier: Apache-2.0 */
/* The file DIR/outlook, which keeps a node's samples and sync tokens across restarts. */
#ifndef MSY_NODE_OUTLOOK_FILE_H
#define MSY_NODE_OUTLOOK_FILE_H

#include "node/common.h"
#include "outlook/outlook.h"

/* A file that is missing, unreadable or invalid gives an empty state. The last two also set
 * *damaged. Fails only if out of memory. */
meshsync_status msy_outlook_file_load(meshsync_node *node, struct msy_outlook_state *state,
                                      bool *damaged);
/* Replaces the file durably. */
meshsync_status msy_outlook_file_save(meshsync_node *node, const struct msy_outlook_state *state,
                                      meshsync_error *error);
/* Encrypts the file with the store key `to`, unless it has that key already. `from` may be NULL. */
meshsync_status msy_outlook_file_convert(struct msy_alloc *alloc, const char *folder,
                                         const uint8_t *from, const uint8_t *to,
                                         meshsync_error *error);

#endif
