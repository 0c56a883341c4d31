/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the directory that two paths have in common. */
#include "base/moved_path.h"

#include <string.h>

bool msy_moved_path(const char *path, const char *then, const char *now, char *out, size_t size)
{
    size_t common = 0;
    for (size_t i = 0; path[i] != 0 && path[i] == then[i]; i++) {
        common = path[i] == '/' ? i : common;
    }
    const size_t below = strlen(then + common);
    if (common == 0 || strlen(now) < below || strcmp(then, now) == 0) {
        return false;
    }
    const size_t above = strlen(now) - below;
    const size_t rest = strlen(path + common) + 1;
    if (strcmp(now + above, then + common) != 0 || above + rest > size) {
        return false;
    }
    for (size_t i = 0; i < above; i++) {
        out[i] = now[i];
    }
    memcpy(out + above, path + common, rest);
    return true;
}
