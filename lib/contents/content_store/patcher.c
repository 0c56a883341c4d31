/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the files of new versions by patches, oldest first. A content keeps its file until its
 * patch is synced, so the work can stop anywhere. */
#include "content_store/patcher.h"

#include <sys/stat.h>

#include "content_store/budget.h"
#include "content_store/patch_base.h"
#include "content_store/patch_candidates.h"
#include "system/thread.h"

enum {
    PATCHER_LIVE_DEPTH_MAX =
        3,                 /* After more patches, a live content needs a file to be read from. */
    PATCHER_LOOKS_MAX = 64 /* Candidates that one step examines. */
};

struct msy_cs_patcher {
    struct msy_cs_key candidate; /* The key of its row. */
    struct msy_cs_link link;
    struct msy_cstore_link_job *job;
    bool builds; /* Otherwise the job copies a content. */
};

void msy_cs_patcher_close(struct msy_cstore *store)
{
    if (store->patcher != NULL) {
        msy_cstore_link_job_free(store->patcher->job);
        msy_free(store->options.alloc, store->patcher, sizeof *store->patcher);
        store->patcher = NULL;
    }
}

/* ---- Finishing a candidate ---- */

static bool patcher_may_link(const struct msy_cs_record *record)
{
    const enum msy_cs_stage stage = msy_cs_stage_of(&record->is, record->root.size);
    /* The codec would read the holes of a sparse file, which take no space. */
    const bool is_sparse = record->is.file != 0 && record->is.disk_bytes < record->root.size / 2;
    return (stage == MSY_CS_STAGE_LIVE || stage == MSY_CS_STAGE_REPLACED) && !is_sparse &&
           (record->is.flags & (MSY_CS_PATCHED | MSY_CS_LINKED | MSY_CS_JUDGED)) == 0;
}

static bool patcher_is_stored(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_load(store, root, &record);
    return msy_cs_is_stored(&record);
}

/* The contents may have changed in any way since the link was built. */
static meshsync_status patcher_link(struct msy_cstore *store, const struct msy_cs_link *link)
{
    struct msy_cs_record record;
    /* If a sync of the patch or the base fails, the content must not depend on it yet. */
    const meshsync_status synced = msy_cs_sync_data(store);
    msy_cs_begin_update(store);
    (void)msy_cs_check(store, synced);
    msy_cs_load(store, &link->is.target, &record);
    if (patcher_may_link(&record) && patcher_is_stored(store, &link->is.base) &&
        patcher_is_stored(store, &link->is.patch) && msy_cs_base_is_cheap(store, &link->is) &&
        (record.is.file == 0 ||
         link->is.patch.size <= msy_cs_worthwhile_bytes(record.is.disk_bytes))) {
        msy_cs_link_record(store, &link->is);
        msy_cs_link_own(store, link);
        store->splits += msy_cs_ok(store);
    }
    return msy_cs_end(store);
}

/* True if a program has been given the path of the file. */
static bool patcher_is_mapped(const struct msy_cstore *store, const struct msy_cs_record *record)
{
    char name[MSY_CS_NAME_BYTES];
    struct stat found;
    msy_cs_file_name(&store->disk, record->is.file, name);
    return store->disk.fd >= 0 && fstatat(store->disk.fd, name, &found, 0) == 0 &&
           (found.st_mode & 0777) == MSY_CS_WATCHED;
}

static bool patcher_may_shed(struct msy_cstore *store, const struct msy_cs_record *record)
{
    const enum msy_cs_stage stage = msy_cs_stage_of(&record->is, record->root.size);
    struct msy_cs_lineage lineage;
    if ((record->is.flags & MSY_CS_PATCHED) == 0 ||
        !msy_cs_has_file(&record->is, record->root.size)) {
        return false;
    }
    msy_cs_lineage_of(store, &record->root, true, &lineage);
    return stage == MSY_CS_STAGE_REPLACED ||
           (stage == MSY_CS_STAGE_LIVE &&
            (lineage.count <= PATCHER_LIVE_DEPTH_MAX || record->is.copies > 0) &&
            !patcher_is_mapped(store, record));
}

/* Lets a linked content give up its file, and ends its candidacy. Returns E_BUSY if it is open. */
static meshsync_status patcher_finish(struct msy_cstore *store, const struct msy_cs_key *candidate,
                                      bool is_judged, struct msy_content_root *finished)
{
    struct msy_content_root root;
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_tail_root(store, msy_cs_bytes(candidate), &root);
    msy_cs_load(store, &root, &record);
    if (patcher_may_shed(store, &record) &&
        msy_cs_check(store, msy_cs_is_held(store, &root) ? MESHSYNC_E_BUSY : MESHSYNC_OK)) {
        store->has_split_packed |= msy_cs_is_pack(record.is.file);
        msy_cs_detach(store, &record);
        store->splits++;
    }
    record.is.flags |= is_judged && record.is.uses > 0 ? MSY_CS_JUDGED : 0;
    msy_cs_save(store, &record);
    msy_cs_delete(store, msy_cs_bytes(candidate));
    const meshsync_status status = msy_cs_end(store);
    if (status == MESHSYNC_OK && msy_cs_is_patched(&record.is)) {
        *finished = root;
    }
    return status;
}

/* Takes the result of the current candidate. After a failure the version stays whole. */
static meshsync_status patcher_end(struct msy_cstore *store, meshsync_status result,
                                   struct msy_content_root *finished)
{
    const struct msy_cs_key candidate = store->patcher->candidate;
    const bool is_judged = result == MESHSYNC_OK || result == MESHSYNC_E_UNSUPPORTED;
    msy_cs_patcher_close(store);
    const meshsync_status status = patcher_finish(store, &candidate, is_judged, finished);
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status; /* The next step finds it again. */
}

/* ---- Working on a candidate ---- */

/* A user may delete a folder's old file, so a base needs a copy. The folder then gives up the
 * file. Returns E_END if the base is stored already. */
static meshsync_status patcher_copy_base(struct msy_cstore *store, struct msy_cs_patcher *patcher)
{
    const struct msy_content_root *base = &patcher->link.is.base;
    msy_cs_begin(store);
    const bool is_stored = patcher_is_stored(store, base);
    const bool fits = is_stored || msy_cs_has_room(store, base->size, base->size);
    const meshsync_status status = msy_cs_end(store);
    if (status != MESHSYNC_OK || is_stored) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
    msy_cstore_link_job_free(patcher->job);
    patcher->job = NULL;
    patcher->builds = false;
    return fits ? msy_cs_link_copy_new(store, base, &patcher->job) : MESHSYNC_E_STORE_FULL;
}

static meshsync_status patcher_continue(struct msy_cstore *store, struct msy_content_root *finished)
{
    struct msy_cs_patcher *patcher = store->patcher;
    meshsync_status status =
        msy_cstore_link_step(patcher->job, patcher->builds ? &patcher->link.is : NULL);
    if (status == MESHSYNC_E_END && patcher->builds) {
        status = patcher_copy_base(store, patcher);
    }
    if (status == MESHSYNC_OK) {
        return status;
    }
    if (status == MESHSYNC_E_END) {
        status = patcher->link.is.is_verified ? patcher_link(store, &patcher->link) : MESHSYNC_OK;
    }
    return patcher_end(store, status, finished);
}

static meshsync_status patcher_start(struct msy_cstore *store, const struct msy_cs_key *candidate,
                                     const struct msy_cs_record *record,
                                     struct msy_content_root *finished)
{
    struct msy_cs_patcher *patcher = msy_new(store->options.alloc, sizeof *patcher);
    meshsync_status status;
    if (patcher == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    store->patcher = patcher;
    patcher->candidate = *candidate;
    patcher->link.is.target = record->root;
    patcher->builds = record->is.pins == 0;
    if (patcher->builds) {
        status = msy_cs_base_choose(store, &patcher->link);
        status = status == MESHSYNC_OK
                     ? msy_cs_link_build_own_new(store, &patcher->link.is, &patcher->job)
                     : status;
    } else { /* Programs map the files of a checkout. */
        status = msy_cs_link_copy_new(store, &record->root, &patcher->job);
    }
    return status == MESHSYNC_OK ? status : patcher_end(store, status, finished);
}

/* Loads the candidate after `key`, and advances. */
static meshsync_status patcher_next(struct msy_cstore *store, struct msy_cs_key *key,
                                    struct msy_cs_record *record)
{
    enum { TAIL_BYTES = 8 + MSY_CS_ROOT_BYTES };
    struct msy_store_row row = {.key = msy_cs_bytes(key)};
    struct msy_content_root root;
    msy_cs_begin(store);
    if (msy_cs_check(store, msy_cs_next(store, msy_bytes(key->data, 1), &row) ? MESHSYNC_OK
                                                                              : MESHSYNC_E_END)) {
        msy_cs_key_init(key, MSY_CS_UNPATCHED);
        msy_cs_key_add(key, msy_cs_tail(store, row.key, TAIL_BYTES), TAIL_BYTES);
        msy_cs_tail_root(store, row.key, &root);
        msy_cs_load(store, &root, record);
    }
    return msy_cs_end(store);
}

static meshsync_status patcher_look(struct msy_cstore *store, struct msy_content_root *finished)
{
    struct msy_cs_record record = {.root = {.size = 0}};
    struct msy_cs_key key;
    bool is_busy = false;
    msy_cs_key_init(&key, MSY_CS_UNPATCHED);
    for (int looks = 0; looks < PATCHER_LOOKS_MAX;) {
        meshsync_status status = patcher_next(store, &key, &record);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END && is_busy ? MESHSYNC_E_BUSY : status;
        }
        const enum msy_cs_stage stage = msy_cs_stage_of(&record.is, record.root.size);
        if (patcher_may_link(&record) || stage == MSY_CS_STAGE_PINNED) {
            return patcher_start(store, &key, &record, finished);
        }
        status = patcher_finish(store, &key, stage != MSY_CS_STAGE_NONE, finished);
        if (finished->size > 0 || (status != MESHSYNC_OK && status != MESHSYNC_E_BUSY)) {
            return status;
        }
        is_busy |= status == MESHSYNC_E_BUSY;
        looks += status == MESHSYNC_OK;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_patch_step(struct msy_cstore *store, struct msy_content_root *finished)
{
    struct msy_thread_guard guard;
    memset(finished, 0, sizeof *finished);
    if (!store->writes_patches) {
        return MESHSYNC_E_END;
    }
    msy_thread_guard_files(&guard);
    const meshsync_status status =
        store->patcher != NULL ? patcher_continue(store, finished) : patcher_look(store, finished);
    msy_thread_unguard(&guard);
    return status;
}
