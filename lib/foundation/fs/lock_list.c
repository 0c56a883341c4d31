/* SPDX-License-Identifier: Apache-2.0 */
/* Reads /proc/locks, which lists the open file description locks of all containers. Each line ends
 * with "MAJOR:MINOR:INODE FIRST LAST". */
#include "fs/lock_list.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* The kernel lists one page at a time, and skips a line if an earlier one goes meanwhile. */
enum { LOCK_LIST_PASSES = 2 };

bool msy_fs_locks_start_at(int fd, int64_t first, int64_t last)
{
    char line[256];
    char inode[24];
    char start[24];
    char end[24];
    struct stat file;
    FILE *list = fstat(fd, &file) == 0 ? fopen("/proc/locks", "re") : NULL;
    if (list == NULL) {
        return false;
    }
    /* The device is not compared, because btrfs and overlayfs give stat() another one. */
    (void)snprintf(inode, sizeof inode, ":%llu ", (unsigned long long)file.st_ino);
    (void)snprintf(start, sizeof start, " %lld ", (long long)first);
    (void)snprintf(end, sizeof end, " %lld\n", (long long)last);
    bool has_any = false;
    bool all_match = true;
    for (int pass = 0; pass < LOCK_LIST_PASSES && all_match; pass++) {
        while (fgets(line, sizeof line, list) != NULL) {
            if (strstr(line, inode) != NULL && strstr(line, end) != NULL) {
                has_any = true;
                all_match &= strstr(line, start) != NULL;
            }
        }
        all_match &= ferror(list) == 0 && fseek(list, 0, SEEK_SET) == 0;
    }
    (void)fclose(list);
    return has_any && all_match;
}
