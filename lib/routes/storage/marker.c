/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and checks the objects "id" and "mounted". */
#include "storage/marker.h"

#include <stdio.h>

#include "patch/patch.h"
#include "storage/backend.h"
#include "storage/key_objects.h"

enum { MARKER_BYTES = 64, MARKER_HASH_BYTES = 16 };
#define MARKER_WORDS "meshsync storage "

/* Release 0.5 would miss the keys of a sealed manifest, and supply others in an open one. It
 * refuses format 2 instead, and cannot read a space of version 4 in any case. */
static char marker_format(const struct msy_storage *storage)
{
    return storage->state->audience.has_outsider && storage->state->view.version < 4 ? '2' : '1';
}

static meshsync_bytes marker_id(const struct msy_storage *storage, char format,
                                char text[MARKER_BYTES])
{
    const meshsync_bytes parts[] = {msy_key_name("meshsync storage id 1"),
                                    msy_bytes(storage->space->id, sizeof storage->space->id)};
    uint8_t hash[MARKER_HASH_BYTES];
    char hex[2 * sizeof hash + 1] = "";
    msy_hash(hash, sizeof hash, parts, 2);
    msy_hex_encode(hex, hash, sizeof hash);
    (void)snprintf(text, MARKER_BYTES, MARKER_WORDS "%c %s\n", format, hex);
    return msy_key_name(text);
}

static meshsync_status marker_put(struct msy_storage *storage, char format, meshsync_error *error)
{
    char text[MARKER_BYTES];
    return msy_storage_put(storage, "id", marker_id(storage, format, text), error);
}

/* The marker of another space differs in nearly all digits, and a damaged one in few. */
static bool marker_is_foreign(meshsync_bytes found, meshsync_bytes own)
{
    size_t different = 0;
    if (found.len != own.len || memcmp(found.data, own.data, strlen(MARKER_WORDS)) != 0) {
        return false;
    }
    for (size_t i = 0; i < own.len; i++) {
        different += found.data[i] != own.data[i] ? 1 : 0;
    }
    return different > MARKER_HASH_BYTES;
}

static meshsync_status marker_judge(struct msy_storage *storage, meshsync_bytes found,
                                    bool is_absent, meshsync_error *error)
{
    const size_t words = strlen(MARKER_WORDS);
    char text[MARKER_BYTES];
    const meshsync_bytes own =
        marker_id(storage, found.len > words && found.data[words] == '2' ? '2' : '1', text);
    bool is_own = msy_bytes_equal(found, own);
    storage->state->lacks_marker = false;
    if (is_own) {
        return MESHSYNC_OK;
    }
    if (found.len > words + 2 && memcmp(found.data, text, words) == 0 &&
        memcmp(found.data, text, words + 2) != 0) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "the storage has the format of a later release; update meshsync");
    }
    const meshsync_status status =
        marker_is_foreign(found, own) ? MESHSYNC_OK : msy_keys_find_own(storage, &is_own, error);
    if (status != MESHSYNC_OK || is_own) {
        storage->state->lacks_marker = is_own;
        return status;
    }
    return is_absent ? msy_fail(error, MESHSYNC_E_UNREACHABLE,
                                "there is no storage at '%.120s'; check the %s, or have an "
                                "administrator add it again",
                                storage->url, storage->url[0] == '/' ? "mount" : "endpoint")
                     : msy_fail(error, MESHSYNC_E_EXISTS,
                                "'%.120s' is the storage of other data; give each space or path "
                                "its own prefix or directory",
                                storage->url);
}

meshsync_status msy_storage_check_id(struct msy_storage *storage, bool *is_absent,
                                     meshsync_error *error)
{
    struct msy_buf found;
    msy_buf_init(&found, storage->alloc, MARKER_BYTES);
    meshsync_status status = msy_storage_get(storage, "id", 0, MARKER_BYTES, &found, error);
    if (status == MESHSYNC_E_NOT_FOUND && is_absent != NULL) {
        *is_absent = true;
        status = MESHSYNC_OK;
    } else if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ||
               msy_backend_is_archived(&storage->backend, status)) {
        status = marker_judge(storage, msy_buf_bytes(&found), status != MESHSYNC_OK, error);
    }
    msy_buf_fini(&found);
    return status;
}

meshsync_status msy_storage_restore_id(struct msy_storage *storage, meshsync_error *error)
{
    const meshsync_status status = storage->state->lacks_marker
                                       ? marker_put(storage, marker_format(storage), error)
                                       : MESHSYNC_OK;
    storage->state->lacks_marker = status != MESHSYNC_OK;
    return status;
}

bool msy_storage_has_format_2(struct msy_storage *storage)
{
    char text[MARKER_BYTES];
    meshsync_error ignored = {.status = MESHSYNC_OK};
    struct msy_buf found;
    msy_buf_init(&found, storage->alloc, MARKER_BYTES);
    const bool has =
        msy_storage_get(storage, "id", 0, MARKER_BYTES, &found, &ignored) == MESHSYNC_OK &&
        msy_bytes_equal(msy_buf_bytes(&found), marker_id(storage, '2', text));
    msy_buf_fini(&found);
    return has;
}

meshsync_status msy_storage_raise_id(struct msy_storage *storage, meshsync_error *error)
{
    if (marker_format(storage) == '1' || msy_storage_has_format_2(storage)) {
        return MESHSYNC_OK;
    }
    /* The check reports any failure, and keeps the marker of a later release from being lowered. */
    const meshsync_status status = msy_storage_check_id(storage, NULL, error);
    return status == MESHSYNC_OK ? marker_put(storage, '2', error) : status;
}

static meshsync_status marker_find_foreign(void *listing, const char *name, uint64_t bytes)
{
    /* Web consoles create an empty object for a folder. */
    *(bool *)listing = bytes > 0 || (name[0] != '\0' && name[strlen(name) - 1] != '/');
    return *(bool *)listing ? MESHSYNC_E_EXISTS : MESHSYNC_OK;
}

meshsync_status msy_storage_claim(struct msy_storage *storage, meshsync_error *error)
{
    bool is_used = false, is_own = false;
    meshsync_status status =
        storage->backend.list(storage->backend.user, "", marker_find_foreign, &is_used, error);
    if (is_used) { /* A key object of this space shows that only the marker was lost. */
        status = msy_keys_find_own(storage, &is_own, error);
        if (status != MESHSYNC_OK || !is_own) {
            return msy_fail(
                error, MESHSYNC_E_EXISTS,
                "'%.150s' is not empty; choose a new prefix or directory for the storage",
                storage->url);
        }
    }
    if (status == MESHSYNC_OK && !is_used && msy_patch_is_enabled()) {
        return marker_put(storage, '2', error); /* Release 0.5 would prune the bases of patches. */
    }
    return status == MESHSYNC_OK ? marker_put(storage, marker_format(storage), error) : status;
}

static meshsync_status marker_get_mounted(const struct msy_storage *storage, bool *exists,
                                          meshsync_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    uint8_t byte = 0;
    size_t len = sizeof byte;
    const meshsync_status status =
        storage->backend.get(storage->backend.user, "mounted", 0, &byte, &len, &failure);
    *exists = status == MESHSYNC_OK;
    return *exists || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &failure, "%s", failure.message);
}

meshsync_status msy_storage_announce_mount(struct msy_storage *storage, meshsync_error *error)
{
    bool exists = true;
    const meshsync_status status =
        storage->has_weak_listings ? marker_get_mounted(storage, &exists, error) : MESHSYNC_OK;
    return status != MESHSYNC_OK || exists
               ? status
               : msy_storage_put(storage, "mounted",
                                 msy_key_name("A member writes through a network file system.\n"),
                                 error);
}

meshsync_status msy_storage_find_mounts(struct msy_storage *storage, meshsync_error *error)
{
    return storage->has_weak_listings || !msy_backend_is_directory(storage)
               ? MESHSYNC_OK
               : marker_get_mounted(storage, &storage->has_weak_listings, error);
}
