/* SPDX-License-Identifier: Apache-2.0 */
/* Expands "~" in paths and addresses. */
#include "home_paths.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/kernel.h"

static const char *home_expand(const char *prefix, const char *text, struct home_buffer *buffer)
{
    const size_t at = strlen(prefix);
    const char *home = getenv("HOME");
    if (strncmp(text, prefix, at) != 0 || text[at] != '~' ||
        (text[at + 1] != '/' && text[at + 1] != '\0') || home == NULL || home[0] == '\0') {
        return text;
    }
    if (access("~", F_OK) == 0) { /* Earlier releases may have stored a node in such a folder. */
        return text;
    }
    const int len =
        snprintf(buffer->text, sizeof buffer->text, "%s%s%s", prefix, home, text + at + 1);
    return len > 0 && (size_t)len < sizeof buffer->text ? buffer->text : text;
}

const char *home_path(const char *path, struct home_buffer *buffer)
{
    return home_expand("", path, buffer);
}

const char *home_address(const char *address, struct home_buffer *buffer)
{
    return home_expand("unix:", address, buffer);
}

const char *path_file_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

char *path_resolve(const char *path)
{
    char resolved[PATH_MAX];
    return msy_fs_realpath(path, resolved) != NULL ? strdup(resolved) : NULL;
}
