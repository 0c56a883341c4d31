/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes objects: those that the durable index no longer needs, and all of an erased space. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "cold/tier.h"
#include "fs/fs.h"

struct sweep {
    struct msy_cold_space *space;
    bool purges, erases;
    uint64_t synced_changes;
    struct msy_cold_setbacks setbacks;
    meshsync_error *error;
    uint64_t alone_until_ms;
};

static meshsync_status sweep_check_alone(struct sweep *sweep)
{
    return msy_cold_check_alone(sweep->space->cold, sweep->space->keys->names,
                                &sweep->alone_until_ms, sweep->error);
}

/* After a crash, the index must not name a deleted object. */
static meshsync_status sweep_delete(struct sweep *sweep, uint64_t number)
{
    struct msy_cold_space *space = sweep->space;
    struct msy_cstore_totals totals;
    char name[MSY_COLD_NAME_BYTES];
    meshsync_status status = msy_cstore_totals(space->store, &totals);
    if (status == MESHSYNC_OK && totals.cold.waste_changes != sweep->synced_changes) {
        sweep->synced_changes = totals.cold.waste_changes;
        status = msy_cstore_sync(space->store, sweep->error);
    }
    msy_cold_name(space->keys->names, number, name);
    status = status == MESHSYNC_OK ? sweep_check_alone(sweep) : status;
    status = status == MESHSYNC_OK ? msy_cold_remove(space->cold, name, sweep->error) : status;
    msy_cold_lock(space->cold);
    msy_cold_slots_drop(space, number);
    space->state.jobs += status == MESHSYNC_OK;
    msy_cold_unlock(space->cold);
    return status == MESHSYNC_OK ? msy_cstore_object_forget(space->store, number) : status;
}

/* A damaged object may hold erased bytes too. Its bad extents are given up if they fail again. */
static meshsync_status sweep_give_up(struct sweep *sweep, uint64_t number)
{
    struct msy_cstore *store = sweep->space->store;
    struct msy_cstore_extent extent = {.object = number};
    struct msy_cstore_object object = {.flags = 0};
    struct msy_cold_checked checked;
    meshsync_status status = msy_cold_check(sweep->space, number, &checked, sweep->error);
    status = status == MESHSYNC_OK ? msy_cstore_object_get(store, number, &object) : status;
    while (status == MESHSYNC_OK && object.flags == MSY_CSTORE_OBJECT_DAMAGED &&
           (status = msy_cstore_extent_next(store, &extent)) == MESHSYNC_OK) {
        status = extent.is_bad ? msy_cstore_extent_drop(store, &extent) : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* The store's reader reports such an object as an outage. If true, this sets the error. */
static bool sweep_is_withheld(struct sweep *sweep, uint64_t number)
{
    struct msy_cold_space *space = sweep->space;
    msy_cold_lock(space->cold);
    const bool is_withheld = space->withheld_number == number;
    if (is_withheld) {
        *sweep->error = space->state.withheld;
    }
    msy_cold_unlock(space->cold);
    return is_withheld;
}

static meshsync_status sweep_object(struct sweep *sweep, uint64_t number,
                                    struct msy_cstore_object object)
{
    struct msy_cstore *store = sweep->space->store;
    const bool must_go = sweep->purges && object.garbage_bytes > 0;
    const bool is_due = must_go || object.flags != 0 || 2 * object.garbage_bytes >= object.bytes;
    meshsync_status status = is_due ? sweep_check_alone(sweep) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && object.extents > 0 && must_go && object.flags != 0) {
        status = sweep_give_up(sweep, number);
    }
    if (status == MESHSYNC_OK && object.extents > 0 && is_due) {
        status = msy_cold_rewrite(sweep->space, number, sweep->error);
    }
    if (status == MSY_COLD_E_WITHHELD ||
        (status == MESHSYNC_E_UNREACHABLE && sweep_is_withheld(sweep, number))) {
        return must_go && sweep->erases ? MSY_COLD_E_WITHHELD : MESHSYNC_OK; /* Garbage can wait. */
    }
    status = status == MESHSYNC_OK ? msy_cstore_object_get(store, number, &object) : status;
    if (status != MESHSYNC_OK || object.extents == 0) {
        return status == MESHSYNC_OK ? sweep_delete(sweep, number) : status;
    }
    return must_go && object.flags != MSY_CSTORE_OBJECT_MISSING
               ? msy_fail(sweep->error, MESHSYNC_E_STORE_CORRUPT,
                          "cannot rewrite a damaged object of the cold tier: verify the files")
               : MESHSYNC_OK;
}

/* Somebody else may have deleted an object, and left its versions. Those without any unused bytes
 * stay, because the operator can recover files from them. */
static meshsync_status sweep_versions(struct sweep *sweep)
{
    struct msy_cold_space *space = sweep->space;
    char name[MSY_COLD_NAME_BYTES];
    struct msy_buf listing;
    msy_buf_init(&listing, space->alloc, SIZE_MAX / 2);
    meshsync_status status =
        msy_cold_list_deleted(space->cold, space->keys->names, &listing, sweep->error);
    const struct msy_cold_item *items = (const struct msy_cold_item *)(void *)listing.data;
    for (size_t i = 0; status == MESHSYNC_OK && i < listing.len / sizeof *items; i++) {
        struct msy_cstore_object object;
        status = space->is_stopped ? MESHSYNC_E_CANCELLED
                                   : msy_cstore_object_get(space->store, items[i].number, &object);
        if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && object.garbage_bytes > 0)) {
            msy_cold_name(space->keys->names, items[i].number, name);
            status = sweep_check_alone(sweep);
            status =
                status == MESHSYNC_OK ? msy_cold_remove(space->cold, name, sweep->error) : status;
            status = msy_cold_go_on(&sweep->setbacks, status, sweep->error);
        }
    }
    msy_buf_fini(&listing);
    return status;
}

meshsync_status msy_cold_sweep(struct msy_cold_space *space, bool purges, meshsync_error *error)
{
    struct sweep sweep = {.space = space, .synced_changes = UINT64_MAX, .error = error};
    struct msy_cstore_totals totals;
    struct msy_cstore_object object;
    uint64_t number = 0;
    meshsync_status status = msy_cstore_totals(space->store, &totals);
    msy_cold_lock(space->cold);
    /* An upload that began before the request may still bring erased bytes. */
    sweep.purges = status == MESHSYNC_OK && purges && space->uploads == 0;
    sweep.erases = sweep.purges && totals.cold.erasing_purge > totals.cold.purged;
    /* An object whose catalog is unknown may hold erased bytes. */
    (void)msy_cold_go_on(&sweep.setbacks, sweep.erases ? space->skipped.status : MESHSYNC_OK,
                         &space->skipped);
    space->wants_purge = false;
    const uint64_t requested = space->purges;
    space->swept_changes = status == MESHSYNC_OK ? totals.cold.waste_changes : 0;
    msy_cold_unlock(space->cold);
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_object_next(space->store, true, &number, &object)) == MESHSYNC_OK) {
        status = space->is_stopped ? MESHSYNC_E_CANCELLED : sweep_object(&sweep, number, object);
        status = msy_cold_go_on(&sweep.setbacks, status, error);
    }
    status = status != MESHSYNC_E_END ? status
             : sweep.erases           ? sweep_versions(&sweep)
                                      : MESHSYNC_OK;
    status = msy_cold_conclude(&sweep.setbacks, status, error);
    if (status != MESHSYNC_OK || !sweep.purges) {
        return status;
    }
    return msy_cstore_purge_finish(space->store, requested);
}

/* ---- Erased spaces ---- */

/* An empty listing proves nothing unless the storage has one of the space's keys. */
static meshsync_status discard_check_location(struct msy_cold *cold, const char *path,
                                              meshsync_bytes ids, meshsync_error *error)
{
    char name[MSY_COLD_NAME_BYTES];
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    for (size_t at = 0; status == MESHSYNC_E_NOT_FOUND && at + MSY_COLD_ID_BYTES <= ids.len;
         at += MSY_COLD_ID_BYTES) {
        msy_cold_key_name(ids.data + at, name);
        status = msy_cold_has_byte(cold, name, 0, error);
        status = status == MSY_COLD_E_WITHHELD ? MESHSYNC_OK : status;
    }
    return status != MESHSYNC_E_NOT_FOUND
               ? status
               : msy_fail(error, MESHSYNC_E_STATE,
                          "the cold tier has none: correct its location, or delete content/%s",
                          strrchr(path, '/') + 1);
}

static meshsync_status discard_objects(struct msy_cold *cold, struct msy_cold_discard *discard,
                                       const uint8_t *name_key, meshsync_bytes ids,
                                       meshsync_error *error)
{
    char name[MSY_COLD_NAME_BYTES];
    struct msy_buf listing;
    msy_buf_init(&listing, cold->alloc, SIZE_MAX / 2);
    meshsync_status status = msy_cold_list(cold, name_key, &listing, error);
    struct msy_cold_setbacks setbacks = {.count = 0};
    status =
        status == MESHSYNC_OK ? msy_cold_list_deleted(cold, name_key, &listing, error) : status;
    if (status == MESHSYNC_OK && listing.len == 0) {
        status = discard_check_location(cold, discard->path, ids, error);
    }
    const struct msy_cold_item *items = (const struct msy_cold_item *)(void *)listing.data;
    for (size_t i = 0; status == MESHSYNC_OK && i < listing.len / sizeof *items; i++) {
        msy_cold_name(name_key, items[i].number, name);
        status = discard->is_cancelled || cold->is_stopped ? MESHSYNC_E_CANCELLED
                                                           : msy_cold_remove(cold, name, error);
        status = msy_cold_go_on(&setbacks, status, error);
    }
    msy_buf_fini(&listing);
    return msy_cold_conclude(&setbacks, status, error);
}

meshsync_status msy_cold_discard_run(struct msy_cold *cold, struct msy_cold_discard *discard,
                                     meshsync_error *error)
{
    static const uint8_t no_data[MSY_AEAD_KEY_BYTES]; /* Replaces the name key in the file. */
    uint8_t bytes[MSY_AEAD_KEY_BYTES + MSY_TIER_SECRETS_MAX * MSY_COLD_ID_BYTES];
    char name[MSY_COLD_NAME_BYTES];
    size_t len = 0;
    const int fd = open(discard->path, O_RDWR | O_CLOEXEC | O_NONBLOCK);
    const int result = fd >= 0 ? msy_fs_read(fd, bytes, sizeof bytes, &len) : errno;
    if (result != 0 || len < MSY_AEAD_KEY_BYTES) {
        msy_fs_close(fd);
        return result == ENOENT ? MESHSYNC_OK
                                : msy_fs_fail(discard->path, result != 0 ? result : ENODATA,
                                              "cannot read the file", error);
    }
    const meshsync_bytes ids = {bytes + MSY_AEAD_KEY_BYTES, len - MSY_AEAD_KEY_BYTES};
    meshsync_status status = MESHSYNC_OK;
    if (memcmp(bytes, no_data, sizeof no_data) != 0) {
        status = msy_cold_check_alone(cold, bytes, &(uint64_t){0}, error);
        status = status == MESHSYNC_OK ? discard_objects(cold, discard, bytes, ids, error) : status;
        status = status == MESHSYNC_OK ? msy_cold_remove_markers(cold, bytes, error) : status;
    }
    if (status == MESHSYNC_OK) { /* Otherwise a repeat might take the location for a wrong one. */
        (void)msy_fs_write_at(fd, msy_bytes(no_data, sizeof no_data), 0);
    }
    msy_fs_close(fd);
    for (size_t at = 0; status == MESHSYNC_OK && at + MSY_COLD_ID_BYTES <= ids.len;
         at += MSY_COLD_ID_BYTES) {
        msy_cold_key_name(ids.data + at, name);
        status = msy_cold_remove(cold, name, error);
    }
    if (status == MESHSYNC_OK && !discard->is_cancelled) {
        (void)unlink(discard->path); /* Otherwise the next start repeats this. */
    }
    return status;
}
