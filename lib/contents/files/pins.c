/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the list of pins and of their contents beside the pins of the content store. */
#include "files/pins.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path_encoding.h"
#include "files/policy.h"
#include "fs/fs.h"

enum { PINS_ROW_BYTES = 16, PINS_LONG_KEY_BYTES = 440 };

meshsync_status msy_content_pins_check_name(meshsync_bytes name, meshsync_error *error)
{
    if (name.len == 0 || name.len > MESHSYNC_NAME_BYTES_MAX || !msy_utf8_valid(name) ||
        name.data[0] == '.' || memchr(name.data, '/', name.len) != NULL ||
        memchr(name.data, 0, name.len) != NULL) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "a pin's name must have 1 to %d bytes of UTF-8, and no slash or leading dot",
            MESHSYNC_NAME_BYTES_MAX);
    }
    return MESHSYNC_OK;
}

static meshsync_bytes pins_key(meshsync_bytes name, const struct msy_content_root *root,
                               struct msy_files_key *key)
{
    memcpy(key->bytes, name.data, name.len);
    key->bytes[name.len] = 0;
    key->len = name.len + 1 + msy_root_write(root, key->bytes + name.len + 1).len;
    return msy_bytes(key->bytes, key->len);
}

/* Adds to the totals of a pin, which this creates if necessary. */
static meshsync_status pins_count(struct msy_files_space *own, meshsync_bytes name, int64_t count,
                                  int64_t bytes)
{
    uint8_t value[PINS_ROW_BYTES] = {0};
    const meshsync_status status = msy_files_row_get(own, MSY_ROW_PIN, name);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (own->row.len == sizeof value) {
        memcpy(value, own->row.data, sizeof value);
    }
    msy_put_be64(value, msy_get_be64(value) + (uint64_t)count);
    msy_put_be64(value + 8, msy_get_be64(value + 8) + (uint64_t)bytes);
    return msy_files_row_put(own, MSY_ROW_PIN, name, msy_bytes(value, sizeof value));
}

meshsync_status msy_content_pins_record(struct msy_files_space *own, meshsync_bytes name,
                                        const struct msy_content_root *root)
{
    struct msy_files_key bytes;
    const meshsync_bytes key = root != NULL ? pins_key(name, root, &bytes) : name;
    meshsync_status status =
        msy_files_row_get(own, root != NULL ? MSY_ROW_PINNED : MSY_ROW_PIN, key);
    const bool is_new = status == MESHSYNC_E_NOT_FOUND;
    status = is_new ? msy_files_settings_changed(own) : status;
    if (status != MESHSYNC_OK || root == NULL) {
        return status == MESHSYNC_OK && is_new ? pins_count(own, name, 0, 0) : status;
    }
    if (is_new && (status = pins_count(own, name, 1, (int64_t)root->size)) == MESHSYNC_OK) {
        status = msy_files_row_put(own, MSY_ROW_PINNED, key, msy_bytes(NULL, 0));
    }
    return status == MESHSYNC_OK ? msy_cstore_pin(own->store, root, name) : status;
}

meshsync_status msy_content_pins_add(struct msy_files_space *own, meshsync_bytes name,
                                     meshsync_bytes roots)
{
    struct msy_content_root root;
    struct msy_cursor in;
    meshsync_status status = msy_content_pins_record(own, name, NULL);
    for (msy_cursor_init(&in, roots); status == MESHSYNC_OK && msy_root_read(&in, &root);) {
        status = msy_content_pins_record(own, name, &root);
        status = status == MESHSYNC_OK ? msy_policy_apply(own, &root) : status;
    }
    return status;
}

static void pins_path(const struct msy_files_space *own, const char *directory, meshsync_bytes name,
                      char path[MSY_FILES_PATH_BYTES_MAX])
{
    char suffix[sizeof "/checkouts/" + MESHSYNC_NAME_BYTES_MAX];
    (void)snprintf(suffix, sizeof suffix, "/%s/%.*s", directory, (int)name.len,
                   (const char *)name.data);
    msy_files_path(own->space, suffix, path);
}

meshsync_status msy_content_pins_remove_checkout(const struct msy_files_space *own,
                                                 meshsync_bytes name, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    pins_path(own, "checkouts", name, path);
    const meshsync_status status = path[0] != '\0' ? msy_cstore_destroy(path, error) : MESHSYNC_OK;
    pins_path(own, "sources", name, path);
    if (status == MESHSYNC_OK && path[0] != '\0') {
        (void)unlink(path); /* It has only hashes of keys. */
    }
    return status;
}

static meshsync_status pins_drop(struct msy_files_space *own, meshsync_bytes name,
                                 const struct msy_content_root *root)
{
    struct msy_files_key key;
    meshsync_status status = msy_files_settings_changed(own);
    status = status == MESHSYNC_OK ? msy_cstore_unpin(own->store, root, name) : status;
    status = status == MESHSYNC_OK ? msy_policy_apply(own, root) : status;
    status = status == MESHSYNC_OK
                 ? msy_files_row_delete(own, MSY_ROW_PINNED, pins_key(name, root, &key))
                 : status;
    return status == MESHSYNC_OK ? pins_count(own, name, -1, -(int64_t)root->size) : status;
}

meshsync_status msy_content_pins_remove(struct msy_files_space *own, meshsync_bytes name)
{
    struct msy_content_root root = {.size = 0};
    struct msy_files_key key;
    struct msy_cursor in;
    meshsync_status status = msy_files_row_get(own, MSY_ROW_PIN, name);
    status = status == MESHSYNC_OK ? msy_files_settings_changed(own) : status;
    const size_t len = pins_key(name, &root, &key).len;
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK; i++) {
        status = msy_files_row_next(own, MSY_ROW_PINNED, &key);
        msy_cursor_init(&in, msy_bytes(key.bytes + name.len + 1, MSY_ROOT_BYTES));
        if (status == MESHSYNC_OK) {
            status = key.len == len && memcmp(key.bytes, name.data, name.len) == 0 &&
                             msy_root_read(&in, &root)
                         ? pins_drop(own, name, &root)
                         : MESHSYNC_E_END;
        }
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    status = msy_files_row_delete(own, MSY_ROW_PIN, name);
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

meshsync_status msy_content_pins_next(struct msy_files_space *own, meshsync_bytes after,
                                      meshsync_content_pin_info *pin)
{
    struct msy_files_key key = {.len = after.len};
    memcpy(key.bytes, after.data, after.len);
    const meshsync_status status = msy_files_row_next(own, MSY_ROW_PIN, &key);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (own->row.len != PINS_ROW_BYTES ||
        msy_content_pins_check_name(msy_bytes(key.bytes, key.len), NULL) != MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *pin = (meshsync_content_pin_info){.size = sizeof *pin,
                                       .count = msy_get_be64(own->row.data),
                                       .bytes = msy_get_be64(own->row.data + 8)};
    memcpy(pin->name, key.bytes, key.len);
    return MESHSYNC_OK;
}

meshsync_status msy_content_pins_erase(struct msy_files_space *own,
                                       const struct msy_content_root *root)
{
    meshsync_content_pin_info pin = {.size = sizeof pin};
    struct msy_files_key key;
    meshsync_status status =
        msy_files_row_delete(own, MSY_ROW_TAGGED, msy_root_write(root, key.bytes));
    while (status == MESHSYNC_OK &&
           (status = msy_content_pins_next(own, msy_key_name(pin.name), &pin)) == MESHSYNC_OK) {
        const meshsync_bytes name = msy_key_name(pin.name);
        status = msy_files_row_get(own, MSY_ROW_PINNED, pins_key(name, root, &key));
        status = status == MESHSYNC_OK ? msy_content_pins_remove_checkout(own, name, NULL) : status;
        status = status == MESHSYNC_OK ? pins_drop(own, name, root) : status;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_E_END ? msy_policy_apply(own, root) : status;
}

/* False if the name of a checkout says that its files come from another collection or directory. */
static bool pins_may_be_of(const char *name, meshsync_bytes collection, meshsync_bytes directory)
{
    const meshsync_bytes origin[] = {collection, msy_bytes("", 1), directory};
    char mark[sizeof ".dir-00000000"];
    uint8_t hash[MSY_HASH_BYTES];
    const char *found = strstr(name, ".dir-");
    if (found == NULL || strspn(found + strlen(".dir-"), "0123456789abcdef") != 8) {
        return true;
    }
    for (size_t parts = 1; parts <= 3; parts += 2) { /* The mark may omit the directory. */
        msy_hash(hash, sizeof hash, origin, parts);
        (void)snprintf(mark, sizeof mark, ".dir-%08x", (unsigned)msy_get_be32(hash));
        if (strncmp(found, mark, sizeof mark - 1) == 0) {
            return true;
        }
    }
    return false;
}

/* True unless the checkout certainly lacks the key, with and without its leading directories. */
static bool pins_may_have(const struct msy_files_space *own, const char *name,
                          meshsync_bytes collection, meshsync_bytes key)
{
    char suffix[sizeof "/checkouts//" + MESHSYNC_NAME_BYTES_MAX + MESHSYNC_PATH_BYTES_MAX];
    char path[MSY_FILES_PATH_BYTES_MAX];
    struct stat found;
    for (size_t at = 0; at < key.len && memchr(key.data, 0, key.len) == NULL; at++) {
        if ((at > 0 && key.data[at - 1] != '/') ||
            !pins_may_be_of(name, collection, msy_bytes(key.data, at))) {
            continue;
        }
        if (key.len > PINS_LONG_KEY_BYTES) {
            return true; /* The key may be a shortened path. */
        }
        (void)snprintf(suffix, sizeof suffix, "/checkouts/%s/%.*s", name, (int)(key.len - at),
                       (const char *)key.data + at);
        msy_files_path(own->space, suffix, path);
        if (path[0] == '\0' || lstat(path, &found) == 0 ||
            (errno != ENOENT && errno != ENOTDIR && errno != ENAMETOOLONG)) {
            return true;
        }
    }
    return false;
}

/* True unless the checkout certainly lacks the key under another name. The file sources/NAME has
 * the sorted hashes of such keys. */
static bool pins_may_have_source(const struct msy_files_space *own, const char *name,
                                 meshsync_bytes collection, meshsync_bytes key)
{
    const meshsync_bytes parts[] = {collection, msy_bytes("", 1), key};
    char path[MSY_FILES_PATH_BYTES_MAX];
    uint8_t wanted[MSY_HASH_BYTES];
    pins_path(own, "sources", msy_key_name(name), path);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno != ENOENT;
    }
    msy_hash(wanted, sizeof wanted, parts, 3);
    const off_t size = lseek(fd, 0, SEEK_END);
    int order = size > 0 && size % MSY_HASH_BYTES == 0 ? 1 : 0;
    for (uint64_t low = 0, high = (uint64_t)size / sizeof wanted; order != 0 && low < high;) {
        const uint64_t middle = low + (high - low) / 2;
        uint8_t hash[MSY_HASH_BYTES];
        size_t got = 0;
        (void)msy_fs_read_at(fd, hash, sizeof hash, middle * sizeof hash, &got);
        order = got == sizeof hash ? memcmp(wanted, hash, sizeof hash) : 0;
        low = order > 0 ? middle + 1 : low;
        high = order < 0 ? middle : high;
    }
    (void)close(fd);
    return order == 0;
}

meshsync_status msy_content_pins_erase_path(struct msy_files_space *own, meshsync_bytes collection,
                                            meshsync_bytes path)
{
    meshsync_content_pin_info pin = {.size = sizeof pin};
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key;
    meshsync_status status = MESHSYNC_OK;
    if (path.len > sizeof scratch || !msy_path_next(&path, scratch, &key)) {
        return MESHSYNC_OK;
    }
    while (status == MESHSYNC_OK &&
           (status = msy_content_pins_next(own, msy_key_name(pin.name), &pin)) == MESHSYNC_OK) {
        if (pins_may_have(own, pin.name, collection, key) ||
            pins_may_have_source(own, pin.name, collection, key)) {
            status = msy_content_pins_remove_checkout(own, msy_key_name(pin.name), NULL);
        }
    }
    return msy_files_ended(status);
}
