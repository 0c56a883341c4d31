/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the files that outlast their deletion, and watches whether peers still read them. */
#include "folder/linger.h"

#include "files/series.h"
#include "folder/order.h"

enum {
    LINGER_FILES = 256,
    LINGER_PATH_BYTES = 256,
    LINGER_LARGE_BYTES = 256 << 10, /* Only a series of files of this size can congest a link. */
    LINGER_QUIET_MS = 5000,         /* Without a read for this long, a transfer has ended. */
    LINGER_MS = 6 * 3600 * 1000     /* A peer cannot delay a deletion for longer. */
};

/* A counter of the content store, and when it was last seen to change. */
struct linger_reads {
    uint32_t count;
    uint64_t changed_ms;
};

struct msy_folder_linger {
    uint32_t series[MSY_FOLDER_SERIES]; /* Of the large files of earlier batches. */
    struct linger_reads all, own;
    uint64_t began_ms;
    uint32_t count;
    struct linger_file {
        char path[LINGER_PATH_BYTES];
        struct msy_folder_copy copy;
        uint64_t slot; /* Of its link, or 0 if its reference holds its bytes. */
        uint32_t series, reads;
    } files[LINGER_FILES];
};

static bool linger_is_read(struct linger_reads *reads, uint32_t count)
{
    reads->changed_ms = count != reads->count ? msy_clock_mono_ms() : reads->changed_ms;
    reads->count = count;
    return reads->changed_ms != 0 && msy_clock_mono_ms() < reads->changed_ms + LINGER_QUIET_MS;
}

/* Creates or removes a link. That changes the file's ctime, which must not cause another
 * hashing. */
static void linger_link(struct msy_folder *folder, struct linger_file *file, bool exists)
{
    const char *slot = msy_folder_slot(folder, MSY_FOLDER_NEW, file->slot);
    struct msy_folder_record record;
    struct msy_disk_stamp stamp;
    struct msy_folder_copy *known = msy_folder_record_at(&folder->rows, file->path, &record);
    const bool is_unchanged = msy_disk_stat(&folder->disk, file->path, &stamp) == 0 &&
                              msy_folder_is_unchanged(folder, known, &stamp);
    folder->has_leftovers = true;
    if (!exists) {
        msy_folder_unshare(folder, &file->copy, slot);
        (void)msy_disk_remove(&folder->disk, slot, false); /* The cleaning reports a failure. */
    } else if (is_unchanged && msy_disk_hard_link(&folder->disk, file->path, slot) == 0) {
        (void)msy_folder_share(folder, &file->copy, slot);
    }
    if (is_unchanged && msy_disk_stat(&folder->disk, file->path, &stamp) == 0) {
        known->stamp.ctime_ns = stamp.ctime_ns;
        msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
    }
}

static bool linger_is_numbered(const struct msy_folder_action *action)
{
    return action->type == MSY_DO_PUT && action->is_done && !action->has_previous &&
           msy_series_has(action->path, MSY_SERIES_ANY) && strlen(action->path) < LINGER_PATH_BYTES;
}

/* A checkpoint may come in several batches. A file of a series that it has belongs to the next. */
static void linger_add(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    struct msy_folder_linger *linger = folder->linger;
    const uint32_t before = linger->count;
    linger->began_ms = before == 0 ? msy_clock_mono_ms() : linger->began_ms;
    for (uint32_t i = 0;
         i < batch->count && linger->count < LINGER_FILES && msy_folder_yield(folder); i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        const uint32_t series = msy_order_series(action->path, false);
        bool belongs = linger_is_numbered(action) &&
                       (before == 0 || linger->series[series % MSY_FOLDER_SERIES] == series);
        for (uint32_t k = 0; k < before; k++) {
            belongs &= linger->files[k].series != series;
        }
        if (belongs) {
            struct linger_file *file = &linger->files[linger->count++];
            *file = (struct linger_file){
                .copy = action->copy,
                .slot = msy_folder_is_shared(&action->copy) ? action->slot : 0,
                .series = series,
                .reads = msy_cstore_raw_reads(folder->contents, &action->copy.content.root)};
            file->copy.local = memcpy(file->path, action->path, strlen(action->path) + 1);
            if (file->slot != 0) {
                linger_link(folder, file, true);
            }
        }
    }
}

void msy_linger_note(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    bool continues = false;
    for (int records = 0; records <= 1 && batch->count <= 2 * LINGER_FILES; records++) {
        for (uint32_t i = 0; i < batch->count; i++) {
            const struct msy_folder_action *action = &batch->actions[i];
            if (!linger_is_numbered(action) || action->copy.stamp.size < LINGER_LARGE_BYTES) {
                continue;
            }
            if (folder->linger == NULL &&
                (folder->linger = msy_new(folder->alloc, sizeof *folder->linger)) == NULL) {
                (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
                return;
            }
            const uint32_t series = msy_order_series(action->path, false);
            uint32_t *known = &folder->linger->series[series % MSY_FOLDER_SERIES];
            continues |= !records && *known == series;
            *known = records ? series : *known;
        }
    }
    if (continues && !folder->is_hurried &&
        linger_is_read(&folder->linger->all, msy_cstore_raw_reads(folder->contents, NULL))) {
        linger_add(batch);
    }
}

void msy_linger_step(struct msy_folder *folder)
{
    struct msy_folder_linger *linger = folder->linger;
    uint32_t reads = 0;
    bool is_deleted = false;
    bool is_unread = false;
    bool is_synced = true;
    if (linger == NULL) {
        return;
    }
    for (uint32_t i = 0; i < linger->count && msy_folder_yield(folder); i++) {
        const struct linger_file *file = &linger->files[i];
        if (file->copy.stamp.size >= LINGER_LARGE_BYTES) {
            const uint32_t count = msy_cstore_raw_reads(folder->contents, &file->copy.content.root);
            reads += count - file->reads;
            is_unread |= count == file->reads;
            is_synced &= msy_folder_is_live(folder, file->path, &file->copy.content);
        }
        is_deleted |= msy_rows_get(&folder->rows, MSY_ROW_REMOVED, msy_key_name(file->path), NULL);
    }
    const bool is_busy = linger_is_read(&linger->all, msy_cstore_raw_reads(folder->contents, NULL));
    /* Peers may be busy with earlier files. A caller that waits expects every change. */
    if ((linger_is_read(&linger->own, reads) || (is_busy && is_unread && !is_deleted)) &&
        is_synced && !folder->is_erasing && !(folder->is_hurried && is_deleted) &&
        msy_clock_mono_ms() < linger->began_ms + LINGER_MS) {
        return;
    }
    for (; linger->count > 0 && msy_folder_yield(folder); linger->count--) {
        if (linger->files[linger->count - 1].slot != 0) {
            linger_link(folder, &linger->files[linger->count - 1], false);
        }
    }
    linger->own = (struct linger_reads){0, 0};
}

bool msy_linger_keeps(struct msy_folder *folder, const char *path)
{
    for (uint32_t i = 0; folder->linger != NULL && !folder->is_hurried && i < folder->linger->count;
         i++) {
        const char *kept = folder->linger->files[i].path;
        struct msy_disk_stamp stamp;
        size_t shared = 0;
        size_t len = 0;
        for (; path[len] != 0 && path[len] == kept[len]; len++) {
            shared = path[len] == '/' ? len : shared;
        }
        /* The other files of a deleted directory stay too. */
        if (path[len] == kept[len] ||
            (i == 0 && shared > 0 &&
             msy_disk_is_absent(msy_disk_stat(
                 &folder->disk, msy_rows_text(&folder->rows, msy_bytes(path, shared)), &stamp)))) {
            return true;
        }
    }
    return false;
}

bool msy_linger_is_active(const struct msy_folder *folder)
{
    return folder->linger != NULL && folder->linger->count > 0;
}

void msy_linger_close(struct msy_folder *folder)
{
    msy_free(folder->alloc, folder->linger, sizeof *folder->linger);
    folder->linger = NULL;
}
