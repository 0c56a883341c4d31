/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a backup that only the owner of the store can make: the copy of the store, and the
 * header (docs/internals/backup-format.md). lib/routes/archive completes the file. */
#ifndef MSY_NODE_BACKUP_COPY_H
#define MSY_NODE_BACKUP_COPY_H

#include "node/common.h"
#include "secure/aead.h"

#define MSY_BACKUP_MAGIC "meshsync backup" /* Stored with its terminating zero. */
#define MSY_BACKUP_LABEL "the backup"

enum {
    MSY_BACKUP_VERSION = 1,
    MSY_BACKUP_VERSION_KEYS = 2, /* A key file takes the place of the seed. */
    MSY_BACKUP_VERSION_TAIL = 3, /* Contents follow the checksum. */
    MSY_BACKUP_HEADER_BYTES = 4096,
    MSY_BACKUP_STORE_ID_BYTES = 16,
    /* Offsets of the header's fields. All other bytes are zero. */
    MSY_BACKUP_AT_VERSION = 16,
    MSY_BACKUP_AT_STORE_VERSION = 20,
    MSY_BACKUP_AT_LENGTH = 24,
    MSY_BACKUP_AT_STORE_ID = 32,
    MSY_BACKUP_AT_NODE_ID = 48,
    MSY_BACKUP_AT_SEED = 80,
    /* Layout 2 has these in place of the ids, the seed and the addresses. */
    MSY_BACKUP_AT_HAS_TAIL = 32,
    MSY_BACKUP_AT_KEYS = 40,
    MSY_BACKUP_AT_NONCE = 768,
    MSY_BACKUP_AT_TEXT = MSY_BACKUP_AT_NONCE + MSY_AEAD_NONCE_BYTES,
    MSY_BACKUP_TEXT_BYTES = 3280,
    MSY_BACKUP_AT_SETTINGS = 4088, /* How many bytes of the length are the settings of files. */
    /* Saved addresses, as zero-terminated text. Releases 0.1 and 0.2 ignore this field. */
    MSY_BACKUP_AT_ADDRESSES = 112
};

/* The value at MSY_BACKUP_AT_STORE_VERSION. It stands for MSY_NEED_RELEASE_0_6, so that earlier
 * releases, which accept up to 6, refuse the file before they restore anything. */
enum { MSY_BACKUP_STORE_VERSION = 7 };

/* Copies the store into a regular file, after the place of the header, and fills in `header`. */
meshsync_status msy_backup_copy(meshsync_node *node, int fd, uint8_t *header,
                                meshsync_error *error);

#endif
