/* SPDX-License-Identifier: Apache-2.0 */
/* Puts the steps for the log, the files and erasures in order. */
#include <limits.h>

#include "bucket/bucket.h"
#include "files/files.h"
#include "fs/kernel.h"
#include "storage/backend.h"
#include "storage/directory.h"
#include "storage/log_read.h"
#include "storage/log_summary.h"
#include "storage/pack_tags.h"
#include "storage/packs.h"
#include "storage/session.h"
#include "storage/spare.h"

static meshsync_status visit_listed(void *listing, const char *text, uint64_t bytes)
{
    struct msy_log_name name;
    char original[MSY_LOG_NAME_BYTES];
    (void)bytes;
    return msy_log_name_read(msy_spare_original(text, original) ? original : text, &name)
               ? msy_buf_append(listing, text, strlen(text) + 1)
               : MESHSYNC_OK;
}

/* Deletes what no listing shows: temporary files, and the old versions of deleted envelopes. */
static meshsync_status visit_delete_hidden(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_buf list;
    if (msy_backend_is_directory(storage)) {
        return msy_directory_sweep(storage->url, error);
    }
    msy_buf_init(&list, storage->alloc, UINT32_MAX);
    meshsync_status status =
        msy_bucket_list_deleted(&storage->backend, "log/", visit_listed, &list, error);
    if (status == MESHSYNC_OK && msy_storage_is_pushed(storage)) {
        status =
            msy_bucket_list_deleted(&storage->backend, MSY_SPARE_LOG, visit_listed, &list, error);
    }
    for (size_t at = 0; at < list.len && status == MESHSYNC_OK;) {
        const char *name = (const char *)list.data + at;
        status = msy_storage_delete_single(storage, name, error);
        at += strlen(name) + 1;
    }
    msy_buf_fini(&list);
    return status;
}

static meshsync_status visit_note_erased(struct msy_storage *storage, const void *erasures,
                                         meshsync_error *error)
{
    const meshsync_status status =
        storage->may_delete ? visit_delete_hidden(storage, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        msy_put_be64(storage->state->ledger.at.erased, *(const uint64_t *)erasures);
    }
    return status;
}

meshsync_status msy_storage_note_erased(struct msy_storage *storage, uint64_t erasures,
                                        meshsync_error *error)
{
    return msy_storage_step(storage, visit_note_erased, &erasures, error);
}

static meshsync_status visit_note_swept(struct msy_storage *storage, const void *erasures,
                                        meshsync_error *error)
{
    const meshsync_status status = visit_delete_hidden(storage, error);
    if (status == MESHSYNC_OK) {
        msy_put_be64(storage->state->ledger.at.swept, *(const uint64_t *)erasures);
    }
    return status;
}

static meshsync_status visit_erase_summary(struct msy_packs *packs)
{
    return packs->storage->may_delete && msy_packs_is_pushed(packs) ? msy_summary_erase(packs)
                                                                    : MESHSYNC_OK;
}

/* A writer may upload erased data until it acknowledges, so the packs are searched at each visit,
 * and once more after the last acknowledgement. This visit began to upload when it knew
 * `known_erasures`. */
static meshsync_status visit_erase(struct msy_storage *storage, struct msy_packs *packs,
                                   uint64_t known_erasures, meshsync_error *error)
{
    static const uint8_t nobody[32];
    const struct msy_storage_ledger *ledger = &storage->state->ledger;
    const uint64_t erasures = storage->erasures;
    meshsync_status status = MESHSYNC_OK;
    uint8_t device[32];
    bool pending = false;
    meshsync_error *delay = &storage->state->erasure_delay;
    msy_error_clear(delay);
    if (storage->space->node->is_read_key) { /* Each job would take every erasure for a new one. */
        return status;
    }
    /* After the last search, another would only take later replaced files for erased ones. */
    const bool searches = storage->may_delete && erasures > 0 &&
                          (msy_storage_log_swept(ledger) < erasures || msy_packs_is_pushed(packs) ||
                           (known_erasures < erasures && packs->uploaded_bytes > 0));
    if (msy_get_be64(ledger->at.erased) < erasures) {
        status = searches ? msy_packs_erase(packs, false, delay) : status;
        if (delay->status != MESHSYNC_OK) {
            return status;
        }
        status = status == MESHSYNC_OK ? visit_erase_summary(packs) : status;
        status = status == MESHSYNC_OK ? msy_storage_note_erased(storage, erasures, error) : status;
        status = status == MESHSYNC_OK ? msy_storage_write(storage, error) : status;
    }
    if (status != MESHSYNC_OK || !storage->may_delete ||
        msy_get_be64(ledger->at.swept) >= erasures) {
        return status;
    }
    status = msy_storage_erasure_state(storage, &pending, device, error);
    const bool is_acknowledged = memcmp(device, nobody, sizeof device) == 0;
    status =
        status == MESHSYNC_OK && searches ? msy_packs_erase(packs, is_acknowledged, delay) : status;
    if (status != MESHSYNC_OK || delay->status != MESHSYNC_OK || !is_acknowledged) {
        return status;
    }
    /* A put that was killed just before its writer's acknowledgement may have left a spare. */
    status = msy_storage_recall(storage, error);
    status = status == MESHSYNC_OK ? visit_erase_summary(packs) : status;
    status = status == MESHSYNC_OK ? msy_storage_step(storage, visit_note_swept, &erasures, error)
                                   : status;
    return status == MESHSYNC_OK ? msy_storage_write(storage, error) : status;
}

meshsync_status msy_storage_check_folders(const struct msy_storage *storage, meshsync_error *error)
{
    if (!msy_backend_is_directory(storage)) {
        return MESHSYNC_OK;
    }
    char *real = msy_new(storage->alloc, PATH_MAX);
    if (real == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const bool exists = msy_fs_realpath(storage->url, real) != NULL;
    const meshsync_status status =
        exists ? msy_folder_hooks.check_storage(storage->space, real, error) : MESHSYNC_OK;
    msy_free(storage->alloc, real, PATH_MAX);
    return status;
}

/* A visit that no caller awaits leaves the report of a broken tag to the next sync or push. */
static meshsync_status visit_confirm_tags(const struct msy_storage *storage,
                                          struct msy_packs *packs, meshsync_error *error)
{
    static const struct msy_tag_sources none = {.confirmed = NULL};
    meshsync_error lack;
    const meshsync_status status = msy_packs_confirm_tags(packs, &none, &lack);
    return status == MESHSYNC_OK && lack.status == MESHSYNC_E_STATE &&
                   !storage->state->is_background
               ? msy_fail_because(error, lack.status, MESHSYNC_REASON_TAG_INCOMPLETE, "%s",
                                  lack.message)
               : status;
}

/* `packs` is NULL for a visit without files. */
static meshsync_status visit_run(struct msy_storage *storage, struct msy_packs *packs,
                                 meshsync_error *error)
{
    meshsync_status status = msy_storage_read(storage, error);
    const bool writes = storage->state->has_read && storage->may_write &&
                        !msy_storage_has_flag(storage, MESHSYNC_STORAGE_RECEIVE);
    if (writes && packs != NULL && msy_storage_is_full(status)) {
        status = MESHSYNC_OK; /* Files precede the changes. Writing those reports it again. */
    } else if (writes && (packs == NULL || storage->state->unusable.status != MESHSYNC_OK)) {
        /* This node may have the changes or keys whose absence makes the log unusable. */
        status = msy_storage_write(storage, error);
    }
    if (status != MESHSYNC_OK || packs == NULL) {
        return status;
    }
    if (writes) {
        const uint64_t known_erasures = storage->erasures;
        status = msy_storage_check_folders(storage, error);
        status = status == MESHSYNC_OK ? msy_storage_prepare(storage, error) : status;
        status =
            status == MESHSYNC_OK
                ? msy_packs_send(packs, msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR) ||
                                            storage->state->ledger.envelopes.len == 0)
                : status;
        status = status == MESHSYNC_OK ? msy_packs_offer_tags(packs) : status;
        status = status == MESHSYNC_OK ? msy_storage_write(storage, error) : status;
        status = status == MESHSYNC_OK ? msy_packs_confirm(packs) : status;
        if (status == MESHSYNC_OK && storage->may_delete &&
            msy_get_be64(storage->state->ledger.at.swept) < storage->erasures) {
            status = msy_storage_recall(storage, error);
        }
        status =
            status == MESHSYNC_OK ? visit_erase(storage, packs, known_erasures, error) : status;
    }
    status =
        status == MESHSYNC_OK ? msy_packs_receive(packs, !storage->state->is_background) : status;
    return status == MESHSYNC_OK && writes && !storage->state->is_workcopy
               ? visit_confirm_tags(storage, packs, error)
               : status;
}

/* Any change to the log outdates its summary. Without one, jobs only download more. */
static meshsync_status visit_renew_summary(struct msy_storage *storage, struct msy_packs *packs,
                                           meshsync_error *error)
{
    struct msy_packs *own = NULL;
    meshsync_status status = packs == NULL ? msy_packs_new(storage, &own, error) : MESHSYNC_OK;
    packs = packs != NULL ? packs : own;
    if (status == MESHSYNC_OK && msy_packs_is_pushed(packs)) {
        status = msy_summary_hooks.renew(packs);
    }
    msy_packs_free(own);
    if (status != MESHSYNC_E_CANCELLED) {
        msy_error_clear(error);
    }
    return status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_OK;
}

meshsync_status msy_storage_visit(struct msy_storage *storage, meshsync_error *error)
{
    meshsync_error result = {.status = MESHSYNC_OK};
    struct msy_packs *packs = NULL;
    storage->state->defers_outcome = true;
    meshsync_status status = msy_storage_has_flag(storage, MESHSYNC_STORAGE_NO_FILES)
                                 ? MESHSYNC_OK
                                 : msy_packs_new(storage, &packs, &result);
    status = status == MESHSYNC_OK ? visit_run(storage, packs, &result) : status;
    if (status == MESHSYNC_OK && storage->may_write &&
        msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR)) {
        status = msy_spares_renew(storage, &result);
    }
    if (status == MESHSYNC_OK && storage->sent > 0 && !storage->state->is_workcopy) {
        status = visit_renew_summary(storage, packs, &result);
    }
    msy_packs_free(packs);
    if (status != MESHSYNC_OK && result.status != status) {
        (void)msy_fail(&result, status, "cannot sync with the storage: %s",
                       meshsync_strerror(status));
    }
    result.status = status;
    storage->state->defers_outcome = false;
    msy_storage_set_outcome(storage, &result);
    return status == MESHSYNC_OK ? status
                                 : msy_fail_from(error, status, &result, "%s", result.message);
}

meshsync_status msy_storage_erase_again(struct msy_storage *storage, meshsync_error *error)
{
    static const uint8_t nobody[32];
    struct msy_packs *packs = NULL;
    uint8_t device[32];
    bool pending = false;
    meshsync_status status = msy_storage_visit(storage, error);
    status = status == MESHSYNC_OK ? msy_storage_recall(storage, error) : status;
    /* A log that was rolled back lacks the acknowledgements, and perhaps the writers' tags. */
    status = status == MESHSYNC_OK ? msy_storage_erasure_state(storage, &pending, device, error)
                                   : status;
    status = status == MESHSYNC_OK ? msy_packs_new(storage, &packs, error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_packs_erase(packs, memcmp(device, nobody, sizeof device) == 0,
                                 &storage->state->erasure_delay);
    }
    status = status == MESHSYNC_OK ? visit_erase_summary(packs) : status;
    status = status == MESHSYNC_OK ? visit_renew_summary(storage, packs, error) : status;
    msy_packs_free(packs);
    return status;
}
