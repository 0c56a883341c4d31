/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that run before a node is opened. They test whether a new node may be created in a folder,
 * explain permission errors, and make sure that the standard file descriptors are open. */
#ifndef MSY_NODE_FOLDER_CHECK_H
#define MSY_NODE_FOLDER_CHECK_H

#include <stdbool.h>

#include <meshsync/status.h>

#include "base/alloc.h"
#include "base/logging.h"

/* Opens /dev/null on any closed standard descriptor (0 to 2). Otherwise the store's files could get
 * these numbers, and the host program's output would overwrite the store. */
void msy_reserve_std_fds(void);

/* Checks whether a new node may be created in a folder, which need not exist. Returns E_STATE if
 * the folder once held a node and has lost that node's store and identity. Also returns E_STATE if
 * the folder's disk is not mounted or its file system is remote. */
meshsync_status msy_folder_check_new(struct msy_alloc *alloc, const char *folder,
                                     meshsync_error *error);

/* Marks the folder as holding a complete node, so that msy_folder_check_new() can detect the loss
 * of its store and key. */
void msy_folder_mark(const char *folder);

/* Logs a warning if an existing store is on a remote file system. */
void msy_folder_warn_remote(const char *folder, const struct msy_log *log);

/* Rewrites an E_PERMISSION error from opening a node, if the cause is that another user owns the
 * node's files. The new message names that user and the remedy. */
void msy_folder_explain_denied(const char *folder, meshsync_error *error);

#endif
