/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/private.h. docs/internals/federated.md specifies the format. */
#ifndef MSY_NODE_PRIVATE_FILES_H
#define MSY_NODE_PRIVATE_FILES_H

#include <meshsync/private.h>

/* A restore adds a key to the META table, and an empty file that outlasts the store. */
#define MSY_META_RESTORED "restored"
#define MSY_RESTORED_FILE "restored"
/* This empty file outlasts a store that was set aside. */
#define MSY_REPAIRED_FILE "repaired"

enum { MSY_PRIVATE_NAME_BYTES_MAX = 128 };

meshsync_status msy_private_read(meshsync_node *node, const char *name, uint8_t *buffer,
                                 size_t capacity, size_t *len, meshsync_error *error);
meshsync_status msy_private_write(meshsync_node *node, const char *name, meshsync_bytes bytes,
                                  meshsync_error *error);
meshsync_status msy_private_locked(meshsync_node *node, const char *name,
                                   meshsync_private_fn callback, void *user, meshsync_error *error);
/* Returns E_BUSY after `wait_ms`. */
meshsync_status msy_private_locked_within(meshsync_node *node, const char *name, uint64_t wait_ms,
                                          meshsync_private_fn callback, void *user,
                                          meshsync_error *error);
meshsync_status msy_private_copy_id(meshsync_node *node, uint64_t *id, meshsync_error *error);
meshsync_status msy_private_lost(meshsync_node *node, int32_t *lost, meshsync_error *error);
meshsync_status msy_private_update(meshsync_node *node, const char *name,
                                   meshsync_private_update_fn callback, void *user,
                                   meshsync_error *error);
/* Like msy_private_read(), but prefers an update that could not be stored. */
meshsync_status msy_private_recall(meshsync_node *node, const char *name, uint8_t *buffer,
                                   size_t capacity, size_t *len, meshsync_error *error);
meshsync_status msy_private_is_open(meshsync_node *node, uint64_t opening, int32_t *is_open,
                                    meshsync_error *error);
void msy_private_close(meshsync_node *node);
/* Re-encrypts the files of a stopped node. `from` is NULL if it was plain. It may be repeated. */
meshsync_status msy_private_convert(const char *path, const uint8_t *from, const uint8_t *to,
                                    meshsync_error *error);

#endif
