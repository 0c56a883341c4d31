/* SPDX-License-Identifier: Apache-2.0 */
/* Validates file paths, maps them to keys and back, and derives the names of conflict copies. */
#include "folder/names.h"

#include <stdio.h>

#include "base/error.h"
#include "base/glob.h"
#include "secure/crypto.h"
#include "wire/value_content.h"

enum {
    NAMES_HASH_BYTES = 16,
    NAMES_LONG_KEY_BYTES = MSY_FILE_KEY_PREFIX_BYTES + 1 + 2 * NAMES_HASH_BYTES,
    NAMES_EXTENSION_BYTES = 32 /* A longer suffix counts as part of the name. */
};

meshsync_bytes msy_file_key_of(meshsync_bytes path, struct msy_file_key *key)
{
    if (path.len <= MESHSYNC_FILE_KEY_BYTES_MAX) {
        memcpy(key->data, path.data, path.len);
        key->len = path.len;
    } else {
        uint8_t hash[NAMES_HASH_BYTES];
        msy_hash(hash, sizeof hash, &path, 1);
        memcpy(key->data, path.data, MSY_FILE_KEY_PREFIX_BYTES);
        key->data[MSY_FILE_KEY_PREFIX_BYTES] = 1;
        msy_hex_encode((char *)key->data + MSY_FILE_KEY_PREFIX_BYTES + 1, hash, sizeof hash);
        key->len = NAMES_LONG_KEY_BYTES;
    }
    return msy_file_key_bytes(key);
}

static bool names_is_shortened(meshsync_bytes key)
{
    return key.len == NAMES_LONG_KEY_BYTES && key.data[MSY_FILE_KEY_PREFIX_BYTES] == 1;
}

static bool names_is_meta(const uint8_t *name, size_t len)
{
    bool same = (len == sizeof MSY_FOLDER_META - 1 || len == sizeof MSY_FOLDER_TEMPORARY - 1) &&
                name[0] == '.';
    for (size_t i = 1; same && i < len; i++) {
        same = (name[i] | 0x20) == MSY_FOLDER_TEMPORARY[i];
    }
    return same;
}

static bool names_check_components(meshsync_bytes path, bool allows_meta)
{
    for (size_t first = 0, at = 0; at <= path.len; at++) {
        if (at < path.len && path.data[at] != '/') {
            continue;
        }
        const size_t len = at - first;
        if (len == 0 || (len <= 2 && memcmp(path.data + first, "..", len) == 0) ||
            (!allows_meta && names_is_meta(path.data + first, len))) {
            return false;
        }
        first = at + 1;
    }
    return true;
}

bool msy_file_path_is_valid(meshsync_bytes path)
{
    return path.len > 0 && path.len < MESHSYNC_FILE_PATH_BYTES_MAX &&
           memchr(path.data, 0, path.len) == NULL && !names_is_shortened(path) &&
           names_check_components(path, true);
}

bool msy_file_path_is_safe(const char *path)
{
    return names_check_components(msy_key_name(path), false);
}

bool msy_file_path_of(meshsync_bytes key, const meshsync_value *value, meshsync_bytes *path)
{
    struct msy_reference reference;
    struct msy_file_key expected;
    *path = key;
    if (names_is_shortened(key) && value->type == MESHSYNC_VALUE_CONTENT &&
        msy_reference_decode(value->bytes, &reference)) {
        *path = reference.path;
    }
    return msy_file_path_is_valid(*path) && msy_bytes_equal(msy_file_key_of(*path, &expected), key);
}

const char *msy_file_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

bool msy_file_link_is_inside(const char *path, const char *target)
{
    size_t depth = 0;
    for (const char *at = path; *at != 0; at++) {
        depth += *at == '/';
    }
    for (const char *at = target; *at != 0; at += strspn(at, "/")) {
        const size_t len = strcspn(at, "/");
        if (len == 2 && at[0] == '.' && at[1] == '.') {
            if (depth == 0) {
                return false;
            }
            depth--;
        } else if (len != 1 || at[0] != '.') {
            depth = 0; /* This name may be a link to the top of the folder. */
        }
        at += len;
    }
    return target[0] != '/';
}

void msy_file_path_label(const char *path, const char *label, char *out)
{
    const char *name = msy_file_name(path);
    const char *extension = strrchr(name, '.');
    if (extension == NULL || extension == name || strlen(extension) > NAMES_EXTENSION_BYTES) {
        extension = name + strlen(name);
    }
    const size_t stem_max = MSY_FILE_NAME_BYTES - strlen(extension) - strlen(label) - 3;
    size_t stem = (size_t)(extension - name);
    if (stem > stem_max) {
        stem = stem_max;
        while (stem > 0 && ((uint8_t)name[stem] & 0xC0) == 0x80) {
            stem--;
        }
    }
    (void)snprintf(out, strlen(path) + MSY_FILE_NAME_BYTES + 1, "%.*s (%s)%s",
                   (int)(name + stem - path), path, label, extension);
}

bool msy_file_path_is_selected(const char *pattern, const char *path)
{
    if (pattern == NULL) {
        return true;
    }
    pattern += strncmp(pattern, "./", 2) == 0 ? 2 : pattern[0] == '/';
    meshsync_bytes glob = msy_key_name(pattern);
    glob.len -= glob.len > 0 && pattern[glob.len - 1] == '/';
    for (size_t at = 0, len = strlen(path); at <= len; at++) {
        const meshsync_bytes prefix = msy_bytes(path, at);
        if ((at == len || path[at] == '/') &&
            (msy_bytes_equal(glob, prefix) || msy_glob_match(glob, prefix))) {
            return true;
        }
    }
    return strcmp(pattern, ".") == 0;
}

meshsync_status meshsync_file_key(const char *path, uint8_t *key, size_t *key_len,
                                  meshsync_error *error)
{
    struct msy_file_key found;
    if (path == NULL || key == NULL || key_len == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "path, key or key_len is NULL");
    }
    if (!msy_file_path_is_valid(msy_key_name(path))) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "invalid file path: use a relative path of less than %d bytes, without "
                        "components that are empty, \".\" or \"..\"",
                        MESHSYNC_FILE_PATH_BYTES_MAX);
    }
    *key_len = msy_file_key_of(msy_key_name(path), &found).len;
    memcpy(key, found.data, found.len);
    return MESHSYNC_OK;
}

meshsync_status meshsync_file_path(meshsync_bytes key, const meshsync_value *value, char *path,
                                   meshsync_error *error)
{
    meshsync_bytes found;
    if (key.data == NULL || value == NULL || path == NULL ||
        (value->type == MESHSYNC_VALUE_CONTENT && value->bytes.data == NULL)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "key, value or path is NULL or has no data");
    }
    if (!msy_file_path_of(key, value, &found)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the key is not a valid file path");
    }
    memcpy(path, found.data, found.len);
    path[found.len] = 0;
    return MESHSYNC_OK;
}
