/* SPDX-License-Identifier: Apache-2.0 */
/* Finds meshnode-s3 and the other programs that are installed with meshnode. */
#include "bucket/program.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

/* `dir` may be `path`. */
static bool program_is_in(const char *dir, size_t len, const char *name, char path[PATH_MAX])
{
    if (dir[0] != '/' || len >= PATH_MAX) {
        return false;
    }
    memmove(path, dir, len);
    return (size_t)snprintf(path + len, PATH_MAX - len, "/%s", name) < PATH_MAX - len &&
           access(path, X_OK) == 0;
}

static bool program_is_beside(const char *file, const char *name, char path[PATH_MAX])
{
    const char *slash = strrchr(file, '/');
    return slash != NULL && program_is_in(file, (size_t)(slash - file), name, path);
}

bool msy_program_search(const char *file, char path[PATH_MAX])
{
    const bool is_setuid = getauxval(AT_SECURE) != 0; /* Its caller must not choose the program. */
    bool found = false;
    for (const char *at = is_setuid ? NULL : getenv("PATH"); !found && at != NULL && *at != '\0';) {
        const size_t len = strcspn(at, ":");
        found = program_is_in(at, len, file, path);
        at += len + (at[len] == ':');
    }
    return found;
}

bool msy_program_locate(const char *name, char path[PATH_MAX])
{
    static const char self[] = "/proc/self/exe";
    char file[NAME_MAX + 1];
    Dl_info library;
    if (name[0] == '/') {
        return snprintf(path, PATH_MAX, "%s", name) < PATH_MAX;
    }
    if (snprintf(file, sizeof file, "meshnode-%s", name) > NAME_MAX) {
        return false;
    }
    /* After static linking, the name is merely argv[0]. */
    if (getauxval(AT_SECURE) == 0 && dladdr(self, &library) != 0 && library.dli_fname != NULL &&
        strstr(library.dli_fname, ".so") != NULL &&
        program_is_beside(library.dli_fname, file, path)) {
        return true;
    }
    memset(path, 0, PATH_MAX);
    return (readlink(self, path, PATH_MAX - 1) > 0 && program_is_beside(path, file, path)) ||
           msy_program_search(file, path);
}
