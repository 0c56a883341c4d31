/* SPDX-License-Identifier: Apache-2.0 */
/* Removes shared pieces and the traces of a cold tier for a rollback, and resumes sharing. */
#include "content_store/migrate.h"

#include <errno.h>
#include <fcntl.h>

#include "base/interrupt.h"
#include "content_store/budget.h"
#include "content_store/format.h"
#include "content_store/pieces.h"
#include "fs/fs.h"
#include "fs/tree.h"

static int migrate_note_part(void *user, int dir_fd, const char *name)
{
    const char *suffix = strrchr(name, '.');
    (void)dir_fd;
    *(bool *)user |= suffix != NULL && strcmp(suffix, ".part") == 0;
    return 0;
}

int msy_cstore_peek(const char *path, struct msy_cstore_features *features)
{
    *features = (struct msy_cstore_features){.has_pieces = false};
    const int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int result = fd >= 0 ? msy_cs_format_peek_cold(fd, &features->has_cold_index) : errno;
    result =
        result == 0 ? msy_fs_each(fd, "data", migrate_note_part, &features->has_pieces) : result;
    msy_fs_close(fd);
    return result;
}

static meshsync_status migrate_next_split(struct msy_cstore *store, struct msy_cstore_info *info)
{
    meshsync_status status = msy_interrupt_poll(NULL);
    while (status == MESHSYNC_OK && (status = msy_cstore_next(store, info)) == MESHSYNC_OK &&
           !info->is_split) {
    }
    return status;
}

/* A folder's file can stand in for damaged pieces in a read. */
static meshsync_status migrate_check_stored(struct msy_cstore *store,
                                            const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    const meshsync_status status = msy_cstore_info(store, root, &info);
    return status == MESHSYNC_OK && info.is_split && !info.is_stored ? MESHSYNC_E_NOT_FOUND
                                                                     : status;
}

meshsync_status msy_cstore_measure_join(struct msy_cstore *store, struct msy_cstore_join_cost *cost)
{
    struct msy_cs_record record = {.root = {.size = 0}};
    meshsync_status status = MESHSYNC_OK;
    *cost = (struct msy_cstore_join_cost){.reserve_bytes = msy_cs_disk_reserve(&store->disk)};
    while (status == MESHSYNC_OK && (status = msy_interrupt_poll(NULL)) == MESHSYNC_OK) {
        msy_cs_begin(store);
        const bool is_found = msy_cs_record_next(store, 0, &record);
        status = msy_cs_end(store);
        if (status != MESHSYNC_OK || !is_found) {
            break;
        }
        uint64_t bytes = record.is.disk_bytes;
        if (msy_cs_is_split(&record.is)) {
            bytes = msy_cs_entry_bytes(store, record.root.size);
            cost->disk_bytes += bytes;
            status = msy_cstore_check(store, &record.root, NULL);
            status = status == MESHSYNC_OK ? migrate_check_stored(store, &record.root) : status;
        }
        const bool is_kept = (record.is.flags & MSY_CSTORE_KEEP) != 0 || record.is.pins > 0;
        if (is_kept && !msy_cs_is_passing(&record.is)) {
            cost->budget_bytes += bytes + record.is.list_bytes;
        }
    }
    return status;
}

static meshsync_status migrate_join(struct msy_cstore *store)
{
    struct msy_cstore_info info = {.is_split = false};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = migrate_next_split(store, &info)) == MESHSYNC_OK) {
        const uint64_t bytes = msy_cs_entry_bytes(store, info.root.size);
        msy_cs_begin(store);
        const bool fits = store->is_unlimited || msy_cs_has_room(store, bytes, bytes);
        (void)msy_cs_check(store, fits ? MESHSYNC_OK : MESHSYNC_E_STORE_FULL);
        status = msy_cs_end(store);
        status = status == MESHSYNC_OK ? msy_cstore_join(store, &info.root) : status;
    }
    return status == MESHSYNC_E_END ? msy_cstore_sync(store, NULL) : status;
}

meshsync_status msy_cstore_join_all(struct msy_cstore *store)
{
    store->is_unlimited = true; /* The pieces stay until their last version is whole. */
    const meshsync_status status = migrate_join(store);
    store->is_unlimited = false;
    return status;
}

meshsync_status msy_cstore_join_for_now(struct msy_cstore *store)
{
    const meshsync_status status = migrate_join(store);
    const meshsync_status proposed = msy_cstore_propose_all(store);
    return status == MESHSYNC_OK ? proposed : status;
}

/* Calls `update` for each record, inside an operation. */
static meshsync_status migrate_records(struct msy_cstore *store,
                                       void (*update)(struct msy_cstore *, struct msy_cs_record *))
{
    struct msy_cs_record record = {.root = {.size = 0}};
    meshsync_status status = MESHSYNC_OK;
    for (bool is_found = true; is_found && status == MESHSYNC_OK;) {
        msy_cs_begin_update(store);
        is_found = msy_cs_record_next(store, 0, &record);
        if (is_found) {
            update(store, &record);
        }
        status = msy_cs_end(store);
    }
    return status == MESHSYNC_OK ? msy_cstore_sync(store, NULL) : status;
}

static void migrate_propose(struct msy_cstore *store, struct msy_cs_record *record)
{
    /* On a folder's old version, the flag also protects the store's copy. */
    if ((record->is.flags & MSY_CS_OLD) == 0) {
        record->is.flags &= ~(uint64_t)MSY_CS_JOINED;
        msy_cs_save(store, record);
    }
    if (msy_cs_may_split(&record->is, record->root.size)) {
        msy_cs_propose_split(store, &record->root);
    }
}

meshsync_status msy_cstore_propose_all(struct msy_cstore *store)
{
    return migrate_records(store, migrate_propose);
}

static void migrate_unlist(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_key key;
    if ((record->is.flags & MSY_CS_UNSENT) != 0) {
        msy_cs_delete(store, msy_cs_unsent_key(record->is.recency, &record->root, &key));
    }
    record->is.flags &= ~(uint64_t)(MSY_CS_UNSENT | MSY_CS_WINDOW | MSY_CS_RENEWED | MSY_CS_FOUND |
                                    MSY_CS_HAS_BAD_EXTENTS);
    store->meta.cold.state = MSY_CSTORE_COLD_OFF; /* Saving would list the content again, */
    msy_cs_save(store, record);
    store->meta.cold.state = MSY_CSTORE_COLD_LISTING; /* as a tier must after an interruption. */
}

meshsync_status msy_cstore_cold_disable(struct msy_cstore *store)
{
    const uint8_t totals = MSY_CS_COLD_META;
    meshsync_status status = migrate_records(store, migrate_unlist);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_cs_begin_update(store);
    msy_cs_delete(store, msy_bytes(&totals, 1));
    store->meta.cold = (struct msy_cstore_cold){.state = MSY_CSTORE_COLD_OFF};
    status = msy_cs_end(store);
    status = status == MESHSYNC_OK ? msy_cstore_sync(store, NULL) : status;
    return status == MESHSYNC_OK ? msy_cs_status(msy_cs_format_mark_cold(store, false)) : status;
}
