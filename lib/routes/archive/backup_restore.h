/* SPDX-License-Identifier: Apache-2.0 */
/* Backups, which store a whole node in one file (docs/internals/backup-format.md). The file has
 * three parts: a 4,096-byte header, a consistent copy of the store, and a chained hash over both.
 * The header contains the secret seed of the node's key pair. */
#ifndef MSY_ARCHIVE_BACKUP_RESTORE_H
#define MSY_ARCHIVE_BACKUP_RESTORE_H

#include "node/common.h"

struct msy_file;

/* The callbacks that copy the contents in a backup or restore. */
struct msy_backup_job {
    bool has_tail; /* When writing: contents follow the checksum. */
    /* These write or read at *at, and advance it. The settings follow the copy of the store. */
    meshsync_status (*settings)(void *user, const struct msy_file *file, uint64_t *at);
    meshsync_status (*tail)(void *user, const struct msy_file *file, uint64_t *at);
    /* When restoring: called once the empty folder exists, and after a later failure. */
    meshsync_status (*prepare)(void *user);
    void (*undo)(void *user);
    void *user;
    /* When restoring: supplies the secret, or is NULL. */
    const meshsync_options *options;
    /* When restoring: unless NULL, receives the store key of an encrypted node before `prepare`. */
    const uint8_t **key;
};

meshsync_status msy_backup_write(meshsync_node *node, const char *file,
                                 const struct msy_backup_job *job, meshsync_error *error);
/* Restores a backup into folder, which must be empty or not exist. */
meshsync_status msy_backup_restore(const char *file, const char *folder,
                                   const struct msy_backup_job *job, meshsync_error *error);

#endif
