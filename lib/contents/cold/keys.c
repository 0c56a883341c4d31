/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the key of a store's objects. The storage holds it, encrypted for each key that the device
 * has had, so any backup of the node leads to it. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "cold/tier.h"
#include "fs/fs.h"
#include "secure/crypto.h"

#define KEYS_ROW "k"
enum { KEYS_WRAPPED_BYTES = MSY_AEAD_KEY_BYTES + MSY_AEAD_EXTRA_BYTES };

static void keys_use(struct msy_cold_keys *keys, const uint8_t *key)
{
    memcpy(keys->store, key, sizeof keys->store);
    msy_derive_key(keys->data, key, "meshsync cold data", msy_bytes(NULL, 0));
    msy_derive_key(keys->names, key, "meshsync cold names", msy_bytes(NULL, 0));
}

meshsync_status msy_cold_keys_new(struct msy_cold_space *space,
                                  const struct msy_cold_options *options)
{
    const struct msy_tier_secrets *secrets = options->secrets;
    struct msy_cold_keys *keys = space->keys = msy_guarded_new(sizeof *keys);
    struct msy_buf row;
    if (keys == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    keys->wraps_count = secrets->count;
    for (uint32_t i = 0; i < keys->wraps_count; i++) {
        const uint8_t *secret = secrets->newest_first[i];
        msy_derive_key(keys->wraps[i].id, secret, "meshsync cold key name", options->id);
        msy_derive_key(keys->wraps[i].key, secret, "meshsync cold key wrap", options->id);
    }
    msy_derive_key(keys->initial, secrets->newest_first[0], "meshsync cold key", options->id);
    msy_buf_init(&row, space->alloc, MSY_AEAD_KEY_BYTES);
    const meshsync_status status = msy_cstore_row_get(space->store, msy_key_name(KEYS_ROW), &row);
    keys_use(keys, row.len == MSY_AEAD_KEY_BYTES ? row.data : keys->initial);
    if (row.len > 0) {
        msy_wipe(row.data, row.len);
    }
    msy_buf_fini(&row);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status keys_get(struct msy_cold_space *space, uint32_t index, uint8_t *key,
                                meshsync_error *error)
{
    const struct msy_cold_wrap *wrap = &space->keys->wraps[index];
    uint8_t wrapped[KEYS_WRAPPED_BYTES];
    char name[MSY_COLD_NAME_BYTES];
    size_t len = sizeof wrapped;
    msy_cold_key_name(wrap->id, name);
    const meshsync_status status = msy_cold_get(space, name, 0, wrapped, &len, error);
    return status != MESHSYNC_OK ||
                   (len == sizeof wrapped &&
                    msy_aead_open(key, msy_bytes(wrapped, len), msy_bytes(NULL, 0), wrap->key))
               ? status
               : msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                          "the cold tier's object %s is damaged: restore it, or delete it", name);
}

meshsync_status msy_cold_keys_find(struct msy_cold_space *space, bool *is_wrapped, bool *is_known,
                                   meshsync_error *error)
{
    struct msy_cold_keys *keys = space->keys;
    struct msy_cstore_totals totals;
    uint8_t key[MSY_AEAD_KEY_BYTES];
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    for (uint32_t i = 0; i < keys->wraps_count && status == MESHSYNC_E_NOT_FOUND; i++) {
        status = keys_get(space, i, key, error);
        *is_wrapped = status == MESHSYNC_OK && i == 0;
    }
    *is_known = status == MESHSYNC_OK;
    if (*is_known && !msy_secret_equal(key, keys->store, sizeof key) &&
        (status = msy_cstore_totals(space->store, &totals)) == MESHSYNC_OK) {
        if (totals.cold.object_count == 0) {
            keys_use(keys, key);
        } else {
            status = msy_fail(error, MESHSYNC_E_STATE,
                              "the cold tier has other objects of this node than those that it has "
                              "written since its restore: use the earlier location, or restore the "
                              "backup again");
        }
    }
    msy_wipe(key, sizeof key);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* The file cannot decrypt anything. */
static meshsync_status keys_save_names(const struct msy_cold_space *space, meshsync_error *error)
{
    const struct msy_cold_keys *keys = space->keys;
    const char *directory = (const char *)space->directory.data;
    uint8_t bytes[MSY_AEAD_KEY_BYTES + MSY_TIER_SECRETS_MAX * MSY_COLD_ID_BYTES];
    size_t len = sizeof keys->names;
    memcpy(bytes, keys->names, len);
    for (uint32_t i = 0; i < keys->wraps_count; i++, len += MSY_COLD_ID_BYTES) {
        memcpy(bytes + len, keys->wraps[i].id, MSY_COLD_ID_BYTES);
    }
    uint8_t saved[sizeof bytes];
    size_t saved_len = 0;
    struct msy_fs_replacement file = {.dir_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                                      .name = MSY_COLD_NAMES_FILE,
                                      .temporary = MSY_COLD_NAMES_FILE ".new"};
    int result = file.dir_fd >= 0 ? 0 : errno;
    const int fd = result == 0 ? openat(file.dir_fd, file.name, O_RDONLY | O_CLOEXEC) : -1;
    if (result == 0 && (fd < 0 || msy_fs_read(fd, saved, sizeof saved, &saved_len) != 0 ||
                        !msy_bytes_equal(msy_bytes(saved, saved_len), msy_bytes(bytes, len)))) {
        result = msy_fs_replace(&file, msy_bytes(bytes, len));
    }
    msy_fs_close(fd);
    msy_fs_close(file.dir_fd);
    return result == 0 ? MESHSYNC_OK
                       : msy_fs_fail(directory, result, "cannot set up the cold tier", error);
}

void msy_cold_space_name_objects(struct msy_cold_space *space)
{
    struct msy_cold *cold = space->cold;
    char path[MSY_COLD_PATH_BYTES + sizeof MSY_COLD_NAMES_FILE];
    (void)snprintf(path, sizeof path, "%s/" MSY_COLD_NAMES_FILE, (char *)space->directory.data);
    if (access(path, F_OK) == 0) {
        return;
    }
    msy_cold_lock(cold);
    while (!space->is_named && !space->is_stopped &&
           (space->is_scanning || !space->has_scan_failed)) {
        const struct timespec until = msy_clock_timespec(msy_clock_mono_ms() + MSY_COLD_WAIT_MS);
        (void)pthread_cond_timedwait(&cold->has_ended, &cold->lock, &until);
    }
    /* The presumed key is right unless the device key was rotated. The lock holds scans back. */
    if (!space->is_named && !space->is_scanning && space->keys->wraps_count == 1 &&
        !space->is_expected(space->user)) {
        (void)keys_save_names(space, NULL);
    }
    msy_cold_unlock(cold);
}

meshsync_status msy_cold_keys_save(struct msy_cold_space *space, bool is_wrapped,
                                   meshsync_error *error)
{
    const struct msy_cold_keys *keys = space->keys;
    const meshsync_bytes key = {keys->store, sizeof keys->store};
    uint8_t wrapped[KEYS_WRAPPED_BYTES];
    char name[MSY_COLD_NAME_BYTES];
    meshsync_status status = keys_save_names(space, error);
    space->is_named = status == MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_cstore_row_put(space->store, msy_key_name(KEYS_ROW), key)
                                   : status;
    if (status != MESHSYNC_OK || is_wrapped) {
        return status;
    }
    msy_aead_seal(wrapped, key, msy_bytes(NULL, 0), keys->wraps[0].key);
    msy_cold_key_name(keys->wraps[0].id, name);
    return msy_cold_put(space, name, msy_bytes(wrapped, sizeof wrapped), error);
}

meshsync_status msy_cold_keys_probe(struct msy_cold_space *space, meshsync_error *error)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    const meshsync_status status = keys_get(space, 0, key, error);
    msy_wipe(key, sizeof key);
    return status;
}
