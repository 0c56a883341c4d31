/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the doubtful contents, reads them if asked to, and only then searches each version for
 * the names of those that are lost. An intact storage thus costs one pass over the references. */
#include "storage/pack_audit.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "files/all_references.h"
#include "files/references.h"
#include "files/spaces.h"
#include "storage/log_verify.h"
#include "storage/pack_damage.h"
#include "storage/pack_decode.h"
#include "storage/pack_index.h"
#include "storage/pack_marks.h"
#include "storage/pack_send.h"
#include "storage/pack_write.h"
#include "storage/state.h"

enum {
    AUDIT_LINES_MAX = 100, /* Of the log. The error counts all files. */
    AUDIT_FILE_BYTES = 80,
    AUDIT_VERSIONS_BYTES = 120
};

/* A content that is lost, under the first name that it was found by. */
struct audit_file {
    char name[AUDIT_FILE_BYTES], versions[AUDIT_VERSIONS_BYTES];
    uint32_t last_version, more_versions;
};

struct audit {
    struct msy_packs *packs;
    const char *tag;             /* NULL for the current state and all tags. */
    struct msy_files_space *own; /* Set while this node has changes that await their upload. */
    struct msy_buf wants;        /* A want's `tag` is 1 + its position among the lost files. */
    uint64_t lost, lost_tagged;
    const char *version; /* The one that is being searched, and its number. */
    uint32_t version_number;
    struct audit_file files[AUDIT_LINES_MAX];
    struct msy_reference_scan scan;
    meshsync_status (*visit)(struct audit *audit, const struct msy_cstore_place *place,
                             const struct msy_content_root *root);
};

/* ---- Scanning versions ---- */

static meshsync_status audit_visit_entry(void *user, struct msy_view *view,
                                         const struct msy_cstore_place *place,
                                         const meshsync_entry *entry)
{
    struct audit *audit = user;
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        status = audit->visit(audit, place, &reference.root);
    }
    return msy_files_ended(status);
}

static meshsync_status audit_scan(struct audit *audit, const char *tag)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status =
        msy_references_start(audit->packs->storage->space, tag, &audit->scan, &snapshot);
    if (status != MESHSYNC_OK) {
        return status;
    }
    audit->version = tag != NULL ? tag : "the current state";
    audit->version_number += 1;
    while (status == MESHSYNC_OK && (status = msy_packs_tick(audit->packs)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, 0);
        status = msy_references_scan(&audit->scan, &snapshot->view, audit_visit_entry, audit);
    }
    msy_snapshot_free(snapshot);
    return msy_files_ended(status);
}

/* ---- The doubtful contents ---- */

static meshsync_status audit_doubt(void *user, const struct msy_content_root *root)
{
    struct audit *audit = user;
    struct msy_packs *packs = audit->packs;
    struct msy_cstore_info info;
    struct msy_pack_want want = {.root = *root, .range = {0, root->size}, .resumed_fd = -1};
    const bool awaits_upload = audit->own != NULL && msy_packs_next_extent(packs, root, 0) == 0 &&
                               msy_cstore_info(audit->own->store, root, &info) == MESHSYNC_OK &&
                               info.is_complete;
    return awaits_upload || (audit->tag == NULL && !msy_packs_lack(packs, root))
               ? MESHSYNC_OK
               : msy_buf_append(&audit->wants, &want, sizeof want);
}

static meshsync_status audit_doubt_tagged(struct audit *audit, const struct msy_cstore_place *place,
                                          const struct msy_content_root *root)
{
    (void)place;
    return audit_doubt(audit, root);
}

static int audit_want_order(const void *a, const void *b)
{
    return msy_root_compare(&((const struct msy_pack_want *)a)->root,
                            &((const struct msy_pack_want *)b)->root);
}

/* Sorts the wants, and removes those that repeat or have been read. */
static void audit_sift(struct audit *audit)
{
    struct msy_pack_want *wants = (void *)audit->wants.data;
    const size_t count = audit->wants.len / sizeof *wants;
    size_t kept = 0;
    if (count > 1) {
        qsort(wants, count, sizeof *wants, audit_want_order);
    }
    for (size_t i = 0; i < count; i++) {
        if (wants[i].done_bytes < wants[i].root.size &&
            (kept == 0 || audit_want_order(&wants[kept - 1], &wants[i]) != 0)) {
            wants[kept++] = wants[i];
        }
    }
    audit->wants.len = kept * sizeof *wants;
}

static meshsync_status audit_collect(struct audit *audit)
{
    struct msy_packs *packs = audit->packs;
    meshsync_space *space = packs->storage->space;
    struct msy_storage_state *state = packs->storage->state;
    uint64_t unsent = 0;
    meshsync_status status = msy_relay_view_open(&state->view, packs->error);
    status = status == MESHSYNC_OK
                 ? msy_relay_view_unsent(&state->view, &state->ledger.held.news, &unsent)
                 : status;
    msy_relay_view_close(&state->view);
    if (status == MESHSYNC_OK && unsent > 0 && msy_files_space_exists(space)) {
        status = msy_files_acquire(space, false, &audit->own, packs->error);
    }
    audit->visit = audit_doubt_tagged;
    if (status == MESHSYNC_OK) {
        status = audit->tag != NULL
                     ? audit_scan(audit, audit->tag)
                     : msy_references_visit_all(space, audit_doubt, audit, packs->error);
    }
    msy_files_release(audit->own);
    audit->own = NULL;
    audit_sift(audit);
    return status;
}

static meshsync_status audit_take(void *packs, struct msy_pack_want *want,
                                  const struct msy_pack_chunks *chunks)
{
    (void)want;
    ((struct msy_packs *)packs)->reported_bytes += chunks->range.end - chunks->range.first;
    return msy_packs_tick(packs);
}

static meshsync_status audit_read(struct audit *audit)
{
    const struct msy_pack_read read = {
        (void *)audit->wants.data, audit->wants.len / sizeof *read.wants, audit_take, audit->packs};
    const meshsync_status status = msy_packs_read(audit->packs, &read);
    audit_sift(audit);
    return msy_packs_unless_lost(audit->packs, status);
}

/* ---- Repairing ---- */

/* Removes the wants that the storage has now, and returns the fingerprint of the others. */
static uint64_t audit_drop_supplied(struct audit *audit)
{
    struct msy_pack_want *wants = (void *)audit->wants.data;
    uint64_t fingerprint = 0;
    for (size_t i = 0; i < audit->wants.len / sizeof *wants; i++) {
        const bool has = msy_packs_have(audit->packs, &wants[i].root);
        wants[i].done_bytes = has ? wants[i].root.size : 0;
        fingerprint += has ? 0 : msy_get_be64(wants[i].root.id);
    }
    audit_sift(audit);
    return fingerprint;
}

/* Another working copy on this machine may still be at an earlier version. */
static meshsync_status audit_add_working(struct audit *audit)
{
    struct msy_buf roots;
    (void)audit_drop_supplied(audit);
    const struct msy_pack_want *wants = (const void *)audit->wants.data;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&roots, audit->packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    for (size_t i = 0; i < audit->wants.len / sizeof *wants && status == MESHSYNC_OK; i++) {
        status = msy_buf_append(&roots, &wants[i].root, sizeof wants[i].root);
    }
    status = status == MESHSYNC_OK ? msy_packs_add_working(audit->packs, &roots) : status;
    msy_buf_fini(&roots);
    return status;
}

/* Each push would otherwise repeat the failed reads. A sync does, in case a pack was restored. */
static meshsync_status audit_salvage(struct audit *audit)
{
    struct msy_packs *packs = audit->packs;
    struct msy_buf gaps;
    if (audit_drop_supplied(audit) == msy_packs_mark_peek(packs->storage, MSY_PACKS_UNSALVAGED)) {
        return MESHSYNC_OK;
    }
    const struct msy_pack_want *wants = (const void *)audit->wants.data;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&gaps, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    for (size_t i = 0; i < audit->wants.len / sizeof *wants && status == MESHSYNC_OK; i++) {
        status = msy_packs_want_gaps(packs, &wants[i].root, &gaps);
    }
    status = status == MESHSYNC_OK ? msy_packs_salvage(packs, &gaps) : status;
    msy_buf_fini(&gaps);
    return status;
}

static meshsync_status audit_repair(struct audit *audit)
{
    struct msy_packs *packs = audit->packs;
    /* The missing packs may belong to versions that another member has just pruned. */
    meshsync_status status = msy_storage_read(packs->storage, packs->error);
    status = status == MESHSYNC_OK ? msy_storage_prepare(packs->storage, packs->error) : status;
    status = status == MESHSYNC_OK ? msy_packs_refresh(packs) : status;
    msy_buf_reset(&audit->wants);
    status = status == MESHSYNC_OK ? audit_collect(audit) : status;
    const struct msy_pack_want *wants = (const void *)audit->wants.data;
    for (size_t i = 0; i < audit->wants.len / sizeof *wants && status == MESHSYNC_OK; i++) {
        status = msy_packs_unless_lost(packs, msy_packs_add_stored(packs, &wants[i].root));
    }
    status = status == MESHSYNC_OK ? audit_add_working(audit) : status;
    status = status == MESHSYNC_OK ? audit_salvage(audit) : status;
    if (status == MESHSYNC_OK && !msy_packs_are_flushed(packs)) {
        status = msy_packs_flush(packs);
    }
    return status == MESHSYNC_OK ? msy_storage_unless_full(msy_packs_mark_put(
                                       packs, MSY_PACKS_UNSALVAGED, audit_drop_supplied(audit)))
                                 : status;
}

/* ---- Naming ---- */

static meshsync_status audit_name(struct audit *audit, const struct msy_cstore_place *place,
                                  const struct msy_content_root *root)
{
    const struct msy_pack_want key = {.root = *root};
    struct msy_pack_want *want = bsearch(&key, audit->wants.data, audit->wants.len / sizeof key,
                                         sizeof key, audit_want_order);
    if (want != NULL && want->tag == 0) {
        want->tag = ++audit->lost;
    }
    if (want == NULL || want->tag > AUDIT_LINES_MAX) {
        return MESHSYNC_OK;
    }
    struct audit_file *file = &audit->files[want->tag - 1];
    const size_t len = strlen(file->versions);
    if (file->last_version == 0) {
        msy_references_show(place, file->name, sizeof file->name);
    }
    if (file->last_version == audit->version_number) {
        return MESHSYNC_OK;
    }
    file->last_version = audit->version_number;
    if (len > 0 && len + strlen(", ") + strlen(audit->version) >= sizeof file->versions) {
        file->more_versions += 1;
    } else {
        (void)snprintf(file->versions + len, sizeof file->versions - len, "%s%s",
                       len > 0 ? ", " : "", audit->version);
    }
    return MESHSYNC_OK;
}

/* The contents of excluded changes get no name, and do not count: no job can ask for them. */
static meshsync_status audit_name_all(struct audit *audit)
{
    meshsync_space *space = audit->packs->storage->space;
    meshsync_tag *tag = msy_new(audit->packs->alloc, sizeof *tag);
    if (tag == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    tag->size = sizeof *tag;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_tag_next(space->handle, tag->name, tag, NULL)) == MESHSYNC_OK) {
        status = tag->of[0] == '\0' ? audit_scan(audit, tag->name) : status;
        status = msy_references_unreadable(status) ? MESHSYNC_OK : status;
    }
    msy_free(audit->packs->alloc, tag, sizeof *tag);
    audit->lost_tagged = audit->lost;
    return status == MESHSYNC_E_END ? audit_scan(audit, NULL) : status;
}

static meshsync_status audit_fail(const struct audit *audit)
{
    const struct msy_packs *packs = audit->packs;
    for (size_t i = 0; i < msy_files_min(audit->lost, AUDIT_LINES_MAX); i++) {
        const struct audit_file *file = &audit->files[i];
        char more[32] = "";
        if (file->more_versions > 0) {
            (void)snprintf(more, sizeof more, " and %" PRIu32 " more", file->more_versions);
        }
        msy_log_write(&packs->storage->space->node->log, MSY_LOG_WARN, "packs",
                      "the storage has no readable copy of %s, in %s%s", file->name, file->versions,
                      more);
    }
    return msy_fail(packs->error, MESHSYNC_E_STORE_CORRUPT,
                    "the storage has no readable copy of %" PRIu64 " file%s, such as %.60s in "
                    "%.44s; sync or push on a device that has %s, or restore the storage's objects",
                    audit->lost, audit->lost == 1 ? "" : "s", audit->files->name,
                    audit->files->versions, audit->lost == 1 ? "it" : "them");
}

/* A push names one version, which the user can give up, and leaves the list to a verification. */
static meshsync_status audit_fail_push(const struct audit *audit)
{
    const struct audit_file *file = audit->files;
    const int len = (int)strcspn(file->versions, ",");
    return msy_fail(audit->packs->error, MESHSYNC_E_STORE_CORRUPT,
                    "version %.*s cannot be pulled, because the storage lacks %.32s%s; push or "
                    "sync from a copy that has it, or else prune it or delete its tags; verifying "
                    "its contents lists all",
                    len < 32 ? len : 32, file->versions, file->name,
                    audit->lost_tagged > 1 ? " and more" : "");
}

enum audit_mode { AUDIT_JUDGES, AUDIT_READS, AUDIT_REPAIRS };

static meshsync_status audit_run(struct msy_packs *packs, const char *tag, enum audit_mode mode)
{
    struct audit *audit = msy_new(packs->alloc, sizeof *audit);
    if (audit == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    audit->packs = packs;
    audit->tag = tag;
    msy_buf_init(&audit->wants, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status = audit_collect(audit);
    if (status == MESHSYNC_OK && audit->wants.len > 0 && mode != AUDIT_JUDGES) {
        status = mode == AUDIT_READS ? audit_read(audit) : audit_repair(audit);
    }
    audit->visit = audit_name;
    if (status == MESHSYNC_OK && audit->wants.len > 0) {
        status = tag != NULL ? audit_scan(audit, tag) : audit_name_all(audit);
    }
    if (status == MESHSYNC_OK && (audit->lost > 0 || tag == NULL)) {
        msy_packs_health_set(packs, audit->lost > 0 ? MSY_PACKS_LACKING : MSY_PACKS_WHOLE);
    }
    /* The current state of a pushed path is no version, and the next new one replaces it. */
    if (status == MESHSYNC_OK && (mode == AUDIT_REPAIRS ? audit->lost_tagged : audit->lost) > 0) {
        status = mode == AUDIT_REPAIRS ? audit_fail_push(audit) : audit_fail(audit);
    }
    msy_buf_fini(&audit->wants);
    msy_free(packs->alloc, audit, sizeof *audit);
    return status;
}

meshsync_status msy_packs_repair(struct msy_packs *packs)
{
    const struct msy_content_root *vanished = (const void *)packs->vanished.data;
    bool has_doubt = packs->has_unknown_loss || packs->unreadable.status != MESHSYNC_OK ||
                     msy_packs_health_get(packs) != MSY_PACKS_WHOLE;
    for (size_t i = 0; i < packs->vanished.len / sizeof *vanished && !has_doubt; i++) {
        has_doubt = msy_packs_lack(packs, &vanished[i]);
    }
    for (uint32_t i = 1; i < packs->packs.end && !has_doubt; i++) {
        has_doubt = packs->packs.items[i].is_listed && !msy_pack_is_sound(&packs->packs.items[i]);
    }
    const meshsync_status status = msy_packs_check_reported(packs);
    return status == MESHSYNC_OK && has_doubt ? audit_run(packs, NULL, AUDIT_REPAIRS) : status;
}

meshsync_status msy_packs_audit_sync(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_packs *packs = NULL;
    meshsync_error why = {.status = MESHSYNC_OK};
    if (!storage->state->lacks_files && msy_packs_mark_peek(storage, MSY_PACKS_HEALTH) == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_packs_new(storage, &packs, &why);
    status = status == MESHSYNC_OK ? msy_packs_refresh(packs) : status;
    status = status == MESHSYNC_OK ? msy_packs_check_reported(packs) : status;
    status = status == MESHSYNC_OK ? audit_run(packs, NULL, AUDIT_JUDGES) : status;
    msy_packs_free(packs);
    /* All else was exchanged, and a peer may only have sent a change before its file. */
    return status == MESHSYNC_E_STORE_CORRUPT
               ? msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_SYNC_INCOMPLETE, "%s",
                                  why.message)
           : status != MESHSYNC_OK && why.status == status
               ? msy_fail_from(error, status, &why, "%s", why.message)
               : status;
}

/* ---- Reading every pack ---- */

static meshsync_status audit_get_pack(struct msy_pack_job *job)
{
    struct msy_cstore_catalog catalog;
    const uint64_t bytes = job->object.bytes;
    meshsync_status status =
        msy_pack_get(&job->object, (struct msy_cstore_range){0, bytes}, &job->data, &job->error);
    if (status != MESHSYNC_OK || bytes < (uint64_t)job->data_bytes + MSY_COLD_TRAILER_BYTES) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    status =
        msy_pack_catalog_decode(msy_bytes(job->data.data + job->data_bytes,
                                          (size_t)bytes - job->data_bytes - MSY_COLD_TRAILER_BYTES),
                                job->data_bytes, &job->entries, &catalog);
    return status == MESHSYNC_OK ? msy_pack_verify(job->data.alloc, catalog.entries, catalog.count,
                                                   msy_bytes(job->data.data, job->data_bytes), 0)
                                 : status;
}

static meshsync_status audit_end_pack(struct msy_pack_job *job)
{
    struct msy_packs *packs = job->user;
    struct msy_pack *pack = &packs->packs.items[job->number];
    packs->reported_bytes += pack->data_bytes;
    if (job->status == MESHSYNC_OK) {
        msy_packs_withdraw(packs, job->number);
    } else if (job->status == MESHSYNC_E_NOT_FOUND) {
        pack->is_listed = false; /* If a prune has moved its contents, reading them finds out. */
    } else if (msy_packs_is_damage(packs, job->status)) {
        msy_packs_report(packs, job->number);
        msy_log_write(&packs->storage->space->node->log, MSY_LOG_WARN, "packs",
                      "the storage's object %s is %s", job->object.name,
                      job->status == MESHSYNC_E_STATE ? "archived" : "damaged");
    } else {
        return msy_packs_explain(packs, job, packs->error);
    }
    return MESHSYNC_OK;
}

static meshsync_status audit_packs(struct msy_packs *packs, meshsync_content_report *report)
{
    struct msy_pack_job *job = NULL;
    meshsync_status status = MESHSYNC_OK;
    bool is_unreported = false;
    if (packs->unreadable.status != MESHSYNC_OK) { /* Its files count as missing. */
        msy_log_write(&packs->storage->space->node->log, MSY_LOG_WARN, "packs", "%s",
                      packs->unreadable.message);
    }
    for (uint32_t i = 1; i < packs->packs.end && status == MESHSYNC_OK; i++) {
        const struct msy_pack *pack = &packs->packs.items[i];
        if (pack->is_listed && pack->is_known &&
            (status = msy_pack_jobs_next(&packs->requests, &job)) == MESHSYNC_OK) {
            for (uint32_t k = 0; k < pack->count; k++) {
                const struct msy_pack_extent *extent = &packs->extents[pack->first + k];
                report->count += extent->range.first == 0 && !extent->is_link ? 1 : 0;
                report->bytes += extent->is_link ? 0 : extent->range.end - extent->range.first;
            }
            msy_packs_aim(packs, &packs->packs, i, job);
            job->run = audit_get_pack;
            job->end = audit_end_pack;
            status = msy_pack_jobs_start(job, packs->error);
        }
    }
    status = msy_pack_jobs_finish(&packs->requests, status);
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        const struct msy_pack *pack = &packs->packs.items[i];
        is_unreported |= pack->has_failed && !pack->is_reported && !pack->is_archived;
    }
    if (status == MESHSYNC_OK && !is_unreported &&
        msy_packs_health_get(packs) == MSY_PACKS_UNREPORTED) {
        msy_packs_health_reset(packs, MSY_PACKS_LACKING); /* Until the files are judged. */
    }
    return status;
}

static bool audit_has_met_damage(const struct msy_packs *packs)
{
    bool has = packs->unreadable.status != MESHSYNC_OK;
    for (uint32_t i = 1; i < packs->packs.end && !has; i++) {
        has = packs->packs.items[i].has_failed;
    }
    return has;
}

meshsync_status msy_packs_verify(struct msy_packs *packs, const char *tag,
                                 meshsync_content_report *report)
{
    meshsync_error log = {.status = MESHSYNC_OK};
    if (tag == NULL && (log.status = msy_storage_log_verify(packs->storage, &log)) != MESHSYNC_OK &&
        log.status != MESHSYNC_E_STORE_CORRUPT) {
        return msy_fail_from(packs->error, log.status, &log, "%s", log.message);
    }
    meshsync_status status = msy_packs_refresh(packs);
    status = status == MESHSYNC_OK && tag == NULL ? audit_packs(packs, report) : status;
    status = status == MESHSYNC_OK ? audit_run(packs, tag, AUDIT_READS) : status;
    if (status == MESHSYNC_OK && tag == NULL && audit_has_met_damage(packs)) {
        msy_log_write(
            &packs->storage->space->node->log, MSY_LOG_WARN, "packs",
            "despite that damage, every needed file is readable, and none needs a repair");
    }
    if (log.status != MESHSYNC_OK && status != MESHSYNC_OK) {
        msy_log_write(&packs->storage->space->node->log, MSY_LOG_WARN, "storage", "%s",
                      log.message);
    }
    return status != MESHSYNC_OK || log.status == MESHSYNC_OK
               ? status
               : msy_fail_from(packs->error, log.status, &log, "%s", log.message);
}
