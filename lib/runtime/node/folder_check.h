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
 * the folder held a node earlier, but that node's store and key file are now missing. Also returns
 * E_STATE if the folder's disk is not mounted or its file system is remote. */
meshsync_status msy_folder_check_new(struct msy_alloc *alloc, const char *folder,
                                     meshsync_error *error);

/* Records in the folder that a node has been created there. msy_folder_check_new() uses this record
 * to detect that the store and key file were lost. */
void msy_folder_mark(const char *folder);

/* Returns E_STORE_LOCKED in a gVisor sandbox if the node may be running on the host. */
meshsync_status msy_folder_check_host(const char *folder, meshsync_error *error);

/* Logs a warning if an existing store is on a remote file system. */
void msy_folder_warn_remote(const char *folder, const struct msy_log *log);

/* Improves the message of an E_PERMISSION error if another user owns the node's files. The new
 * message names that user and the remedy. */
void msy_folder_explain_denied(const char *folder, meshsync_error *error);

#endif
