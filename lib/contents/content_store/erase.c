/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a content. A patch reveals its base, so the dependants first get files of their own. */
#include "content_store/extents.h"
#include "content_store/patched.h"
#include "content_store/placement.h"

enum {
    ERASE_ATTEMPTS_MAX = 4
}; /* Another thread may link a content to the erased one meanwhile. */

/* Gives a content with a damaged link an empty file, and the chunks that the link still yields. */
static meshsync_status erase_rescue(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    struct msy_cs_file file = {.fd = -1};
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (msy_cs_is_patched(&record.is)) {
        msy_cs_forget_link_ranges(store, &record);
        (void)msy_cs_open_for_writing(store, &record, &file);
        msy_cs_save(store, &record);
    }
    msy_cs_file_close(&file);
    const meshsync_status status = msy_cs_end(store);
    return status == MESHSYNC_OK ? msy_cs_patched_salvage(store, root) : status;
}

/* Takes the status of copying a content into a file. Without room, only one that could have been
 * evicted is given up. */
static meshsync_status erase_unlink(struct msy_cstore *store, const struct msy_content_root *root,
                                    meshsync_status copied)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    memset(&store->freed, 0, sizeof store->freed);
    msy_cs_load(store, root, &record);
    if (copied == MESHSYNC_E_STORE_FULL && !msy_cs_must_stay(&record.is)) {
        msy_cs_drop_bytes(store, &record);
    } else if (msy_cs_check(store, copied) &&
               msy_cs_check(store, msy_cs_is_patched(&record.is) ? MESHSYNC_E_BUSY : MESHSYNC_OK)) {
        record.is.flags &= ~(uint64_t)MSY_CS_PATCHED;
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

static meshsync_status erase_free(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cstore_link_job *job = NULL;
    msy_cs_begin(store);
    store->freed = *root;
    (void)msy_cs_end(store);
    meshsync_status status = msy_cs_link_copy_new(store, root, &job);
    status = status == MESHSYNC_OK ? msy_cstore_link_run(job, NULL, NULL) : status;
    status = status == MESHSYNC_E_NOT_FOUND ? erase_rescue(store, root) : status;
    /* If the sync fails, the link must still be there. */
    status = status == MESHSYNC_OK ? msy_cs_sync_data(store) : status;
    status = erase_unlink(store, root, status);
    msy_cstore_link_job_free(job); /* Its hold has kept the file from being given up again. */
    return status;
}

meshsync_status msy_cstore_free_dependants(struct msy_cstore *store,
                                           const struct msy_content_root *root)
{
    struct msy_cstore_link link = {.is_verified = false};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_dependant_next(store, root, &link)) == MESHSYNC_OK) {
        status = erase_free(store, &link.target);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns E_EXISTS if the content has dependants. */
static meshsync_status erase_now(struct msy_cstore *store, const struct msy_content_root *root,
                                 uint64_t replaced_ms)
{
    struct msy_cs_record record;
    struct msy_cs_key copies;
    msy_cs_key_content(&copies, root, MSY_CS_COPY);
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (!msy_cs_is_new(store, &record) || record.is.added_ms <= replaced_ms) {
        (void)msy_cs_check(store, (record.is.flags & MSY_CS_LINKED) != 0 ? MESHSYNC_E_EXISTS
                                                                         : MESHSYNC_OK);
        const bool may_return =
            !msy_cs_is_stored(&record) || msy_cs_is_held(store, root) || record.is.copies > 0;
        msy_cs_drop_bytes(store, &record);
        msy_cs_drop_extents(store, &record);
        msy_cs_drop_lists(store, &record);
        msy_cs_dequeue(store, &record);
        msy_cs_delete_all(store, msy_cs_bytes(&copies));
        record.is.copies = 0;
        record.is.stale_copies = 0;
        record.is.flags = (may_return ? MSY_CS_ERASED : 0u) |
                          (msy_cs_is_new(store, &record) ? MSY_CS_LOST_ADD : 0u);
        record.is.adds = 0;
        msy_cs_refresh(store, &record);
        msy_cs_save(store, &record);
        msy_cs_links_erase(store, root);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_erase(struct msy_cstore *store, const struct msy_content_root *root,
                                 uint64_t replaced_ms)
{
    meshsync_status status = erase_now(store, root, replaced_ms);
    for (int i = 0; i < ERASE_ATTEMPTS_MAX && status == MESHSYNC_E_EXISTS; i++) {
        status = msy_cstore_free_dependants(store, root);
        status = status == MESHSYNC_OK ? erase_now(store, root, replaced_ms) : status;
    }
    msy_cs_decoders_release(store);
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_E_BUSY : status;
}
