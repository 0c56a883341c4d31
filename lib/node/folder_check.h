/* SPDX-License-Identifier: Apache-2.0 */
/* Checks on a node's folder and process before the node is opened: whether a new node may be
 * created in the folder, why access to it is denied, and whether the standard descriptors are
 * open. */
#ifndef MSY_NODE_FOLDER_CHECK_H
#define MSY_NODE_FOLDER_CHECK_H

#include <stdbool.h>

#include <meshsync/status.h>

#include "base/alloc.h"
#include "base/log.h"

/* Opens /dev/null on any closed standard descriptor (0 to 2). Otherwise the store's files could get
 * these numbers, and the host program's output would overwrite the store. */
void msy_reserve_std_fds(void);

/* Checks whether a new node may be created in a folder, which need not exist. Returns E_STATE if
 * the folder held a node whose store and identity are lost, if its disk is not mounted, or if its
 * file system is remote. */
meshsync_status msy_folder_check_new(struct msy_alloc *alloc, const char *folder,
                                     meshsync_error *error);

/* Marks the folder as holding a complete node, so that msy_folder_check_new() can detect the loss
 * of its store and key. */
void msy_folder_mark(const char *folder);

/* Logs a warning if an existing store is on a remote file system. */
void msy_folder_warn_remote(const char *folder, const struct msy_log *log);

/* If opening a node failed with E_PERMISSION because another user owns its files, rewrites the
 * message to name the owner and the remedy. */
void msy_folder_explain_denied(const char *folder, meshsync_error *error);

#endif
