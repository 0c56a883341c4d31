/* SPDX-License-Identifier: Apache-2.0 */
/* SQLite databases, whose file alone may be torn or outdated while a program uses it. */
#ifndef MSY_FOLDER_DATABASE_H
#define MSY_FOLDER_DATABASE_H

#include "folder/common.h"

/* True for a database. Writes to its write-ahead log then count towards file->stamp.ctime_ns.
 * `fd` is the file if it is open already, or NULL. */
bool msy_database_recognize(struct msy_folder *folder, struct msy_folder_copy *file, const int *fd);
/* Returns the path without "-journal", "-wal" or "-shm", or NULL if it has no such ending. */
const char *msy_database_stem(struct msy_folder *folder, const char *local);
/* The same, but also NULL unless a database is at that path. */
const char *msy_database_of_journal(struct msy_folder *folder, const char *local);
/* True if the database needs its journal or its write-ahead log. */
bool msy_database_has_journal(struct msy_folder *folder, const char *local);
/* True for a database that must be neither replaced nor removed now. */
bool msy_database_is_in_use(struct msy_folder *folder, const struct msy_folder_copy *file);
/* Adds the committed state as one file, and updates file->stamp. Returns E_BUSY if writers have
 * interfered until the monotonic time `until_ms`. */
meshsync_status msy_database_copy(struct msy_folder *folder, struct msy_folder_copy *file,
                                  uint64_t until_ms, struct msy_cstore_added *added,
                                  meshsync_error *error);

#endif
