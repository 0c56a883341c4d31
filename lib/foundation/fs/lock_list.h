/* SPDX-License-Identifier: Apache-2.0 */
/* Examines all locks on a file, of which fcntl() reports only one. */
#ifndef MSY_FS_LOCK_LIST_H
#define MSY_FS_LOCK_LIST_H

#include <stdbool.h>
#include <stdint.h>

/* True if some locks on the file end with the byte `last`, and all of those start at `first`.
 * False also if the kernel does not list them. */
bool msy_fs_locks_start_at(int fd, int64_t first, int64_t last);

#endif
