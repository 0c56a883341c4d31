/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps LMDB's reader table in memory. LMDB writes the table through a shared map at every
 * transaction. Where overwriting a file needs free space, a full disk makes that write a SIGBUS.
 *
 * LMDB expects the table beside the data file. It is therefore given a temporary folder in memory,
 * with a link to the data file. Readers in other processes do not use the table.
 */
#ifndef MSY_STORE_LMDB_PRIVATE_TABLE_H
#define MSY_STORE_LMDB_PRIVATE_TABLE_H

#include "store/store.h"

#define MSY_PRIVATE_TABLE_PATTERN "/dev/shm/meshsync-XXXXXX"

struct msy_private_table {
    char path[sizeof MSY_PRIVATE_TABLE_PATTERN];
    int fd;
};

/* Creates the folder. Returns false if the store does not need it, or if that fails. */
bool msy_private_table_create(struct msy_private_table *table, int folder_fd, uint32_t readers_max);
/* Call it as soon as LMDB has opened the files. */
void msy_private_table_remove(const struct msy_private_table *table);

#endif
