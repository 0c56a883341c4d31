/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for file paths: which are valid, their keys, and the names of conflict copies. */
#ifndef MSY_FOLDER_NAMES_H
#define MSY_FOLDER_NAMES_H

#include <meshsync/folder.h>

#include "base/buf.h"

#define MSY_FOLDER_META ".meshsync"
#define MSY_FOLDER_TEMPORARY MSY_FOLDER_META ".tmp" /* See folder/work.h. */
#define MSY_FOLDER_IGNORE_FILE ".meshignore"

enum {
    MSY_FILE_NAME_BYTES = 255,      /* NAME_MAX of the usual file systems. */
    MSY_FILE_KEY_PREFIX_BYTES = 440 /* How much of a long path its key shows. */
};

struct msy_file_key {
    size_t len;
    uint8_t data[MESHSYNC_PATH_BYTES_MAX];
};
static inline meshsync_bytes msy_file_key_bytes(const struct msy_file_key *key)
{
    return msy_bytes(key->data, key->len);
}
/* Computes the key of any path, valid or not, and returns its bytes. */
meshsync_bytes msy_file_key_of(meshsync_bytes path, struct msy_file_key *key);
/* Gets the path for which a key and its value stand. Returns false if there is no valid one. */
bool msy_file_path_of(meshsync_bytes key, const meshsync_value *value, meshsync_bytes *path);
bool msy_file_path_is_valid(meshsync_bytes path);
/* True if a path of any length stays inside a folder and outside every .meshsync directory. */
bool msy_file_path_is_safe(const char *path);
/* Returns the last component. */
const char *msy_file_name(const char *path);
/* True if a symbolic link at `path` cannot lead out of the folder, even through others like it. */
bool msy_file_link_is_inside(const char *path, const char *target);
/* Writes the path with " (label)" before its extension, and shortens the name if necessary. The
 * label has at most 128 bytes. `out` must hold strlen(path) + MSY_FILE_NAME_BYTES + 1 bytes. */
void msy_file_path_label(const char *path, const char *label, char *out);
/* True if the pattern, which may be NULL, matches the path or one of its directories. */
bool msy_file_path_is_selected(const char *pattern, const char *path);

#endif
