/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether any program has a file open for writing. */
#ifndef MSY_SYSTEM_FILE_WRITERS_H
#define MSY_SYSTEM_FILE_WRITERS_H

#include <stdbool.h>

/* `fd` is read-only. Returns `guess` if the kernel does not tell. Only for the library's threads,
 * which block signals. */
bool msy_file_has_writers(int fd, bool guess);

#endif
