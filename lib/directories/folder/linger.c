/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the new files that no peer is known to have, and links those of the current round. */
#include "folder/linger.h"

#include "base/dynamic_array.h"
#include "files/holders_poll.h"
#include "folder/versions.h"

enum {
    LINGER_FILES = 4096,         /* With more unsent files, the older half is not kept. */
    LINGER_FEW_FILES = 32,       /* More are linked only if they are still unsent */
    LINGER_MANY_MS = 1000,       /* after this time, since a link changes a file's ctime. */
    LINGER_BYTES_MIN = 16 << 10, /* Fewer unsent bytes cannot congest a link. */
    LINGER_POLL_MS = 250,
    LINGER_QUIET_MS = 5000,      /* Without a read for this long, a transfer has ended. */
    LINGER_UNWANTED_MS = 30000,  /* The same, while peers read only other files. */
    LINGER_MS = 24 * 3600 * 1000 /* A peer cannot delay a deletion for longer. */
};

/* A counter of the content store, and when it was last seen to change. */
struct linger_reads {
    uint32_t count;
    uint64_t changed_ms;
};

struct msy_folder_linger {
    struct linger_reads all, own;
    uint64_t noted_ms, began_ms, asked_ms, delayed_ms;
    struct linger_file {
        char *path;
        struct msy_folder_copy copy;
        uint64_t slot;
        bool is_linked, is_done; /* Done: a peer has it, or its version is obsolete. */
    } * files;
    uint32_t count, cap;
    uint32_t round; /* The first files, which came before the last deletion or small edit. */
    bool is_active;
    struct msy_holders_poll poll;
};

/* Returns the time since the counter last changed. */
static uint64_t linger_quiet_ms(struct linger_reads *reads, uint32_t count)
{
    reads->changed_ms = count != reads->count ? msy_clock_mono_ms() : reads->changed_ms;
    reads->count = count;
    return reads->changed_ms != 0 ? msy_clock_mono_ms() - reads->changed_ms : UINT64_MAX;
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
        file->is_linked = true;
        (void)msy_folder_share(folder, &file->copy, slot);
    }
    if (is_unchanged && msy_disk_stat(&folder->disk, file->path, &stamp) == 0) {
        known->stamp.ctime_ns = stamp.ctime_ns;
        msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
    }
}

/* Forgets the first files, and ends the round. */
static void linger_drop(struct msy_folder *folder, uint32_t count, bool unlinks)
{
    struct msy_folder_linger *linger = folder->linger;
    for (uint32_t i = 0; i < count; i++) {
        struct linger_file *file = &linger->files[i];
        if (file->is_linked && unlinks && msy_folder_yield(folder)) {
            linger_link(folder, file, false);
        }
        msy_free(folder->alloc, file->path, strlen(file->path) + 1);
    }
    linger->count -= count;
    if (count > 0) {
        memmove(linger->files, linger->files + count, linger->count * sizeof *linger->files);
    }
    linger->round = 0;
    linger->is_active = false;
}

static void linger_add(struct msy_folder *folder, const struct msy_folder_action *action)
{
    struct msy_folder_linger *linger = folder->linger;
    const size_t size = strlen(action->path) + 1;
    /* Files that are committed during a long round must not end it. */
    const uint32_t first = linger->is_active ? linger->round : 0;
    if (linger->count - first == LINGER_FILES) {
        struct linger_file *files = linger->files + first;
        for (uint32_t i = 0; i < LINGER_FILES / 2; i++) {
            msy_free(folder->alloc, files[i].path, strlen(files[i].path) + 1);
            files[i] = files[i + LINGER_FILES / 2];
        }
        linger->count -= LINGER_FILES / 2;
        linger->round = first;
    }
    char *path = msy_array_grow(folder->alloc, &linger->files, &linger->cap, linger->count + 1,
                                sizeof *linger->files)
                     ? msy_new(folder->alloc, size)
                     : NULL;
    if (path == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    struct linger_file *file = &linger->files[linger->count++];
    *file = (struct linger_file){.path = path, .copy = action->copy, .slot = action->slot};
    file->copy.local = memcpy(path, action->path, size);
    linger->noted_ms = msy_clock_mono_ms();
}

void msy_linger_note(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    struct msy_folder_linger *linger = folder->linger;
    bool is_round = false;
    for (uint32_t i = 0; i < batch->count && msy_folder_ok(folder); i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        if (!msy_action_is_commit(action) || !action->is_done) {
            continue;
        }
        is_round |=
            action->has_previous && action->copy.content.root.size <= MSY_FOLDER_SMALL_BYTES;
        if (!action->has_previous && msy_folder_is_shared(&action->copy)) {
            linger_add(folder, action);
        }
    }
    if (is_round && !linger->is_active) {
        linger->began_ms = linger->round == 0 ? msy_clock_mono_ms() : linger->began_ms;
        linger->round = linger->count;
    }
}

/* Asks peers for the round's files, without waiting. Returns false if none was left to ask for. A
 * peer thus has one interval to install the last of them. */
static bool linger_ask(struct msy_folder *folder)
{
    struct msy_folder_linger *linger = folder->linger;
    struct msy_holders_poll *poll = &linger->poll;
    poll->count = 0;
    for (uint32_t i = 0;
         i < linger->round && poll->count < MSY_HOLDERS_POLL_MAX && msy_folder_yield(folder); i++) {
        struct linger_file *file = &linger->files[i];
        file->is_done =
            file->is_done || !msy_folder_is_live(folder, file->path, &file->copy.content);
        if (!file->is_done) {
            poll->roots[poll->count++] = file->copy.content.root;
        }
    }
    msy_folder_close_snapshot(folder);
    msy_holders_poll(folder->space, folder->rows.number, poll);
    for (uint32_t i = 0, k = 0; k < poll->count; i++) {
        linger->files[i].is_done = linger->files[i].is_done || poll->is_kept[k++];
    }
    linger->asked_ms = msy_clock_mono_ms();
    return poll->count > 0;
}

/* Links the unsent files of the round, unless that is of no use yet. */
static void linger_begin(struct msy_folder *folder)
{
    struct msy_folder_linger *linger = folder->linger;
    uint64_t bytes = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < linger->round && msy_folder_yield(folder); i++) {
        struct linger_file *file = &linger->files[i];
        struct msy_disk_stamp stamp;
        file->is_done =
            file->is_done || !msy_folder_is_live(folder, file->path, &file->copy.content);
        if (!file->is_done && msy_disk_stat(&folder->disk, file->path, &stamp) != 0) {
            linger->round = 0; /* No peer can finish it. That deletion begins the next round. */
            return;
        }
        bytes += file->is_done ? 0 : file->copy.content.root.size;
        count += !file->is_done;
    }
    linger->is_active = bytes >= LINGER_BYTES_MIN &&
                        (count <= LINGER_FEW_FILES || msy_linger_is_congested(folder) ||
                         msy_clock_mono_ms() >= linger->began_ms + LINGER_MANY_MS);
    linger->own.changed_ms = msy_clock_mono_ms();
    for (uint32_t i = 0; linger->is_active && i < linger->round && msy_folder_yield(folder); i++) {
        if (!linger->files[i].is_done) {
            linger_link(folder, &linger->files[i], true);
        }
    }
}

static bool linger_is_unwanted(struct msy_folder *folder)
{
    struct msy_folder_linger *linger = folder->linger;
    uint32_t reads = 0;
    for (uint32_t i = 0; i < linger->round; i++) {
        const struct linger_file *file = &linger->files[i];
        reads +=
            file->is_done ? 0 : msy_cstore_raw_reads(folder->contents, &file->copy.content.root);
    }
    return linger_quiet_ms(&linger->own, reads) >= LINGER_UNWANTED_MS;
}

uint64_t msy_linger_step(struct msy_folder *folder)
{
    if (folder->linger == NULL &&
        (folder->linger = msy_new(folder->alloc, sizeof *folder->linger)) == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return UINT64_MAX;
    }
    struct msy_folder_linger *linger = folder->linger;
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool is_read =
        linger_quiet_ms(&linger->all, msy_cstore_raw_reads(folder->contents, NULL)) <
        LINGER_QUIET_MS;
    const bool is_forced = folder->is_hurried || folder->is_erasing;
    linger->delayed_ms = folder->unfinished.awaits_peer ? now_ms : linger->delayed_ms;
    if ((linger->is_active && (is_forced || !is_read || linger_is_unwanted(folder) ||
                               now_ms >= linger->began_ms + LINGER_MS)) ||
        (linger->round > 0 && is_read && now_ms >= linger->asked_ms + LINGER_POLL_MS &&
         !linger_ask(folder))) {
        linger_drop(folder, linger->round, true);
    } else if (!is_read && now_ms >= linger->noted_ms + LINGER_QUIET_MS) {
        linger_drop(folder, linger->count, true);
    } else if (linger->round > 0 && !linger->is_active && is_read && !is_forced &&
               !folder->is_bulk &&
               (folder->unfinished.count == 0 || folder->unfinished.path[0] != 0 ||
                now_ms >= linger->began_ms + LINGER_MANY_MS)) {
        linger_begin(folder); /* The last changes of the round have been committed. */
    }
    return linger->round > 0 ? now_ms + LINGER_POLL_MS : UINT64_MAX;
}

bool msy_linger_is_congested(const struct msy_folder *folder)
{
    const struct msy_folder_linger *linger = folder->linger;
    return linger != NULL &&
           (linger->is_active || (linger->delayed_ms != 0 &&
                                  msy_clock_mono_ms() < linger->delayed_ms + LINGER_QUIET_MS));
}

bool msy_linger_is_active(const struct msy_folder *folder)
{
    return folder->linger != NULL && folder->linger->is_active;
}

void msy_linger_close(struct msy_folder *folder)
{
    struct msy_folder_linger *linger = folder->linger;
    if (linger != NULL) {
        linger_drop(folder, linger->count, false);
        msy_free(folder->alloc, linger->files, linger->cap * sizeof *linger->files);
        msy_free(folder->alloc, linger, sizeof *linger);
    }
    folder->linger = NULL;
}
