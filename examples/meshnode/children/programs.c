/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the programs that meshnode starts, and prepares their environment. */
#include "children/programs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool program_is_in(const char *dir, size_t len, const char *name, char path[PATH_MAX])
{
    return dir[0] == '/' &&
           snprintf(path, PATH_MAX, "%.*s/meshnode-%s", (int)len, dir, name) < PATH_MAX &&
           access(path, X_OK) == 0;
}

bool program_locate(const char *name, char path[PATH_MAX])
{
    char self[PATH_MAX] = "";
    if (name[0] == '/') {
        return snprintf(path, PATH_MAX, "%s", name) < PATH_MAX;
    }
    const char *slash =
        readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? strrchr(self, '/') : NULL;
    bool found = slash != NULL && program_is_in(self, (size_t)(slash - self), name, path);
    for (const char *at = getenv("PATH"); !found && at != NULL && *at != '\0';) {
        const size_t len = strcspn(at, ":");
        found = program_is_in(at, len, name, path);
        at += len + (at[len] == ':');
    }
    return found;
}

char **program_environment(char *node)
{
    size_t count = 0;
    while (environ[count] != NULL) {
        count++;
    }
    char **copy = calloc(count + 2, sizeof *copy);
    size_t kept = 0;
    if (copy != NULL && node != NULL) {
        copy[kept++] = node;
    }
    for (size_t i = 0; copy != NULL && i < count; i++) {
        if (strncmp(environ[i], "NOTIFY_SOCKET=", strlen("NOTIFY_SOCKET=")) != 0 &&
            strncmp(environ[i], PROGRAM_NODE, strlen(PROGRAM_NODE)) != 0) {
            copy[kept++] = environ[i];
        }
    }
    return copy;
}
