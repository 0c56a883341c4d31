/* SPDX-License-Identifier: Apache-2.0 */
/* Calls the application's object storage, and keeps track of its failures. */
#include <stdlib.h>

#include "base/callback_wrappers.h"
#include "bucket/bucket.h"
#include "cold/tier.h"

enum { STORAGE_RETRY_FIRST_MS = 250, STORAGE_RETRY_LAST_MS = 15000 };
enum { STORAGE_SETBACKS_MAX = 1000 }; /* Bounds the requests of a retry if all objects fail. */

/* Gives a failure a message, and a status that this module does not use for anything else. */
static meshsync_status storage_result(meshsync_status status, const char *verb, bool may_lack,
                                      meshsync_error *error)
{
    char cause[sizeof error->message];
    if (status == MESHSYNC_OK) {
        return status;
    }
    error->message[sizeof cause - 1] = '\0';
    msy_text_escape(error->message[0] != '\0' ? error->message : meshsync_strerror(status), cause,
                    sizeof cause);
    return msy_fail(error,
                    status == MESHSYNC_E_NOT_FOUND && may_lack ? status : MESHSYNC_E_UNREACHABLE,
                    "cannot %s the cold tier: %s", verb, cause);
}

static bool storage_is_archived(const struct msy_cold *cold, meshsync_status status)
{
    return msy_bucket_is_backend(&cold->tier) && status == MESHSYNC_E_STATE;
}

/* True if the server itself has rejected the request, which may be the fault of the object. */
static bool storage_is_rejected(const struct msy_cold *cold, meshsync_status status)
{
    return msy_bucket_is_backend(&cold->tier) &&
           (status == MESHSYNC_E_REFUSED || status == MESHSYNC_E_IO);
}

/* The last part of a name identifies the object, and leaves space for the cause. */
static meshsync_status storage_withheld(const char *verb, const char *name, meshsync_error *error)
{
    char cause[sizeof error->message];
    msy_text_escape(error->message, cause, sizeof cause);
    return msy_fail(error, MSY_COLD_E_WITHHELD, "cannot %s the cold tier's object %s: %s", verb,
                    strrchr(name, '/') + 1, cause);
}

meshsync_status msy_cold_go_on(struct msy_cold_setbacks *setbacks, meshsync_status status,
                               meshsync_error *error)
{
    if (status != MSY_COLD_E_WITHHELD) {
        return status;
    }
    setbacks->first = setbacks->count++ == 0 ? *error : setbacks->first;
    return setbacks->count < STORAGE_SETBACKS_MAX ? MESHSYNC_OK
                                                  : msy_cold_conclude(setbacks, MESHSYNC_OK, error);
}

meshsync_status msy_cold_conclude(const struct msy_cold_setbacks *setbacks, meshsync_status status,
                                  meshsync_error *error)
{
    return status == MESHSYNC_OK && setbacks->count > 0
               ? msy_fail(error, MESHSYNC_E_UNREACHABLE, "%s", setbacks->first.message)
               : status;
}

static void storage_count(struct msy_cold_space *space, uint64_t *total, uint64_t bytes)
{
    msy_cold_lock(space->cold);
    *total += bytes;
    msy_cold_unlock(space->cold);
}

meshsync_status msy_cold_put(struct msy_cold_space *space, const char *name, meshsync_bytes bytes,
                             meshsync_error *error)
{
    msy_error_clear(error);
    const meshsync_status status = msy_call_cold_put(&space->cold->tier, name, bytes, error);
    storage_count(space, &space->state.uploaded_bytes, status == MESHSYNC_OK ? bytes.len : 0);
    return storage_result(status, "write to", false, error);
}

/* Returns the status of the storage itself. */
static meshsync_status storage_get(struct msy_cold_space *space, const char *name, uint64_t offset,
                                   void *buffer, size_t *len, meshsync_error *error)
{
    const size_t wanted = *len;
    msy_error_clear(error);
    const meshsync_status status =
        msy_call_cold_get(&space->cold->tier, name, offset, buffer, len, error);
    *len = status == MESHSYNC_OK ? msy_cold_min(*len, wanted) : 0;
    storage_count(space, &space->state.downloaded_bytes, *len);
    return status;
}

meshsync_status msy_cold_get(struct msy_cold_space *space, const char *name, uint64_t offset,
                             void *buffer, size_t *len, meshsync_error *error)
{
    struct msy_cstore_totals totals;
    const meshsync_status status = storage_get(space, name, offset, buffer, len, error);
    /* A node with an index has the store's key, and writes an archived one again. */
    const bool is_replaceable = storage_is_archived(space->cold, status) &&
                                msy_cstore_totals(space->store, &totals) == MESHSYNC_OK &&
                                totals.cold.object_count > 0;
    return storage_result(is_replaceable ? MESHSYNC_E_NOT_FOUND : status, "read", true, error);
}

meshsync_status msy_cold_get_blocks(struct msy_cold_space *space,
                                    const struct msy_cold_blocks *blocks, size_t *len,
                                    meshsync_error *error)
{
    char name[MSY_COLD_NAME_BYTES];
    msy_cold_name(space->keys->names, blocks->number, name);
    const uint64_t offset = blocks->first * MSY_COLD_STORED_BLOCK_BYTES;
    const size_t wanted = *len;
    meshsync_status status = storage_get(space, name, offset, blocks->data, len, error);
    bool is_withheld = storage_is_archived(space->cold, status);
    /* The object is at fault if it fails both before and after another one is read. */
    if (storage_is_rejected(space->cold, status) &&
        msy_cold_keys_probe(space, &(meshsync_error){0}) == MESHSYNC_OK) {
        *len = wanted;
        status = storage_get(space, name, offset, blocks->data, len, error);
        is_withheld = storage_is_rejected(space->cold, status);
    }
    status = is_withheld ? storage_withheld("read", name, error)
                         : storage_result(status, "read", true, error);
    msy_cold_lock(space->cold);
    if (is_withheld) {
        space->news.failure = space->withheld_number == 0 ? *error : space->news.failure;
        space->withheld_number = blocks->number;
        space->state.withheld = *error;
        space->probe_at_ms =
            msy_cold_min(space->probe_at_ms, msy_clock_mono_ms() + STORAGE_RETRY_LAST_MS);
    } else if (space->withheld_number == blocks->number && status != MESHSYNC_E_UNREACHABLE) {
        space->withheld_number = 0;
        msy_error_clear(&space->state.withheld);
        space->news.has_recovered = true;
        space->wants_scan = space->wants_scan || space->skipped.status != MESHSYNC_OK;
    }
    msy_cold_unlock(space->cold);
    return status;
}

void msy_cold_probe_withheld(struct msy_cold_space *space)
{
    uint8_t byte;
    size_t len = sizeof byte;
    msy_cold_lock(space->cold);
    const struct msy_cold_blocks blocks = {.number = space->withheld_number, .data = &byte};
    msy_cold_unlock(space->cold);
    if (blocks.number != 0) {
        (void)msy_cold_get_blocks(space, &blocks, &len, &(meshsync_error){0});
    }
}

meshsync_status msy_cold_has_byte(struct msy_cold *cold, const char *name, uint64_t offset,
                                  meshsync_error *error)
{
    uint8_t byte;
    size_t len = sizeof byte;
    msy_error_clear(error);
    const meshsync_status status = msy_call_cold_get(&cold->tier, name, offset, &byte, &len, error);
    if (storage_is_archived(cold, status)) {
        return storage_withheld("read", name, error);
    }
    return storage_result(status == MESHSYNC_OK && len == 0 ? MESHSYNC_E_NOT_FOUND : status, "read",
                          true, error);
}

meshsync_status msy_cold_remove(struct msy_cold *cold, const char *name, meshsync_error *error)
{
    msy_error_clear(error);
    const meshsync_status status = msy_call_cold_remove(&cold->tier, name, error);
    return storage_is_rejected(cold, status) ? storage_withheld("delete", name, error)
                                             : storage_result(status, "delete from", false, error);
}

meshsync_status msy_cold_list_names(struct msy_cold *cold, const char *prefix,
                                    meshsync_cold_listed_fn listed, void *user,
                                    meshsync_error *error)
{
    msy_error_clear(error);
    return storage_result(msy_call_cold_list(&cold->tier, prefix, listed, user, error), "list",
                          false, error);
}

struct storage_listing {
    const uint8_t *name_key;
    struct msy_buf *items;
};

static meshsync_status storage_listed(void *user, const char *name, uint64_t bytes)
{
    const struct storage_listing *listing = user;
    const struct msy_cold_item item = {msy_cold_number(listing->name_key, name), bytes};
    return item.number != 0 ? msy_buf_append(listing->items, &item, sizeof item) : MESHSYNC_OK;
}

static int storage_order(const void *left, const void *right)
{
    const struct msy_cold_item *a = left;
    const struct msy_cold_item *b = right;
    return (a->number > b->number) - (a->number < b->number);
}

meshsync_status msy_cold_list(struct msy_cold *cold, const uint8_t *name_key, struct msy_buf *items,
                              meshsync_error *error)
{
    struct storage_listing listing = {name_key, items};
    char prefix[MSY_COLD_NAME_BYTES];
    msy_cold_directory(name_key, prefix);
    msy_error_clear(error);
    const size_t start = msy_buf_begin(items);
    meshsync_status status =
        msy_call_cold_list(&cold->tier, prefix, storage_listed, &listing, error);
    status = status == MESHSYNC_OK ? msy_buf_end(items, start) : status;
    if (items->len > 0) {
        qsort(items->data, items->len / sizeof(struct msy_cold_item), sizeof(struct msy_cold_item),
              storage_order);
    }
    return storage_result(status, "list", false, error);
}

meshsync_status msy_cold_list_deleted(struct msy_cold *cold, const uint8_t *name_key,
                                      struct msy_buf *items, meshsync_error *error)
{
    struct storage_listing listing = {name_key, items};
    char prefix[MSY_COLD_NAME_BYTES];
    msy_cold_directory(name_key, prefix);
    msy_error_clear(error);
    return storage_result(
        msy_bucket_list_deleted(&cold->tier, prefix, storage_listed, &listing, error),
        "delete from", false, error);
}

static meshsync_status storage_poll(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    const struct msy_cold_space *space = user;
    (void)done_bytes;
    (void)total_bytes;
    return space->is_stopped ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

struct msy_cstore_progress msy_cold_progress(struct msy_cold_space *space)
{
    return (struct msy_cstore_progress){.report = storage_poll, .user = space};
}

/* ---- Outcomes ---- */

void msy_cold_back_off(struct msy_cold_failure *failure, meshsync_status status,
                       const meshsync_error *error)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    failure->since_ms = failure->error.status == MESHSYNC_OK ? now_ms : failure->since_ms;
    if (now_ms >= failure->retry_ms) { /* Attempts that ran together count as one. */
        failure->delay_ms = msy_cold_max(msy_cold_min(2 * failure->delay_ms, STORAGE_RETRY_LAST_MS),
                                         STORAGE_RETRY_FIRST_MS);
        failure->retry_ms = now_ms + failure->delay_ms;
    }
    if (error->status == status) {
        failure->error = *error;
    } else {
        (void)msy_fail(&failure->error, status, "cannot update the cold tier: %s",
                       meshsync_strerror(status));
    }
}

void msy_cold_note(struct msy_cold_space *space, enum msy_cold_work work, meshsync_status status,
                   const meshsync_error *error)
{
    struct msy_cold_failure *failure = &space->failures[work];
    bool was_failing = false;
    for (size_t i = 0; i < MSY_COLD_WORKS; i++) {
        was_failing = was_failing || space->failures[i].error.status != MESHSYNC_OK;
    }
    space->news.has_progress = true;
    if (status == MSY_COLD_E_WITHHELD && work == MSY_COLD_LOAD) {
        return;
    }
    if (status == MESHSYNC_OK) {
        space->state.jobs++;
        space->news.has_recovered |= work == MSY_COLD_LOAD && failure->error.status != MESHSYNC_OK;
        *failure = (struct msy_cold_failure){.since_ms = 0};
    } else if (!space->is_stopped) {
        space->state.failures++;
        msy_cold_back_off(failure, status, error);
        space->news.failure = was_failing ? space->news.failure : failure->error;
    }
}

void msy_cold_finish(struct msy_cold_space *space, const struct msy_content_root *root,
                     meshsync_status status)
{
    const struct msy_cold_finished finished = {*root, status};
    /* Without this, waiting callers notice a little later. */
    (void)msy_buf_append(&space->finished, &finished, sizeof finished);
}
