/* SPDX-License-Identifier: Apache-2.0 */
/* Expands "~" where a shell does not, as in --dir=~/lab, unix:~/lab.sock or a unit file. */
#ifndef MESHNODE_HOME_PATHS_H
#define MESHNODE_HOME_PATHS_H

#include <limits.h>

struct home_buffer {
    char text[PATH_MAX];
};

/* Replaces a first component "~" with $HOME. Returns the buffer's text, or else `path` itself. */
const char *home_path(const char *path, struct home_buffer *buffer);
/* Does the same for the path of a "unix:" address. */
const char *home_address(const char *address, struct home_buffer *buffer);
/* Returns the part after the last slash. Only glibc has a basename() that does this. */
const char *path_file_name(const char *path);
/* Like realpath(path, NULL). */
char *path_resolve(const char *path);

#endif
