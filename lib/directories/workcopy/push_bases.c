/* SPDX-License-Identifier: Apache-2.0 */
/* A base is a file of the parent version. Its bytes are in the user's cache, where that version's
 * push put them before a program could overwrite the file, or in an unchanged working file. */
#include "workcopy/push_bases.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/dynamic_array.h"
#include "storage/pack_patch.h"
#include "workcopy/update.h"

enum {
    BASES_NEIGHBOURS_MAX = 64, /* Of the files that are nearest in size to a new one. */
    BASES_SIZE_FACTOR = 2      /* Files that differ by more are not similar. */
};

struct bases_file {
    struct msy_content_root root;
    uint32_t index; /* In `held`. */
};

struct msy_wc_bases {
    const struct msy_wc_push *push;
    const struct msy_wc_listing *held;
    struct msy_wc_update update; /* Only for its cache. */
    bool is_on;
    struct msy_buf files; /* The parent's struct bases_file that may be bases, by size. */
    struct msy_buf spent; /* Roots. */
    struct msy_pack_encoder encoder;
    const char *path; /* Of the current file. */
    uint64_t missed;  /* The number of changed files whose base was not available. */
    char first_missed[MSY_WC_SHOWN_BYTES];
};

/* ---- Finding ---- */

static int bases_file_order(const void *a, const void *b)
{
    const struct msy_content_root *left = a, *right = b;
    return left->size != right->size ? (left->size < right->size ? -1 : 1)
                                     : memcmp(left->id, right->id, sizeof left->id);
}

static const char *bases_lend(void *user, const struct msy_content_root *root)
{
    struct msy_wc_bases *bases = user;
    const struct msy_wc_listing *scanned = &bases->push->edits.files;
    const struct bases_file *files = (const void *)bases->files.data;
    const char *cached = msy_ucache_find(&bases->update.reuse.cache, root);
    struct msy_wc_entry old, now;
    uint32_t at = 0;
    if (cached != NULL || scanned->is_file ||
        !msy_array_find(files, (uint32_t)(bases->files.len / sizeof *files), sizeof *files, root,
                        bases_file_order, &at)) {
        return cached;
    }
    msy_wc_listing_at(bases->held, files[at].index, &old);
    const bool is_unchanged = msy_wc_listing_find(scanned, old.path, &now) && now.stamp != 0 &&
                              msy_wc_entry_equal(&old, &now);
    return is_unchanged && snprintf(bases->update.scratch, PATH_MAX, "%s/%s",
                                    bases->push->call->place.path, old.path) < PATH_MAX
               ? bases->update.scratch
               : NULL;
}

struct bases_candidate {
    struct msy_content_root root;
    uint64_t distance; /* Between the sizes. */
    struct timespec written;
};

/* Checkpoints have the same size, and the latest is the most like the next. */
static int bases_likeliest_first(const void *a, const void *b)
{
    const struct bases_candidate *left = a, *right = b;
    if (left->distance != right->distance) {
        return left->distance < right->distance ? -1 : 1;
    }
    if (left->written.tv_sec != right->written.tv_sec) {
        return left->written.tv_sec > right->written.tv_sec ? -1 : 1;
    }
    return (left->written.tv_nsec < right->written.tv_nsec) -
           (left->written.tv_nsec > right->written.tv_nsec);
}

static void bases_find_similar(struct msy_wc_bases *bases, const struct msy_content_root *root,
                               struct msy_pack_patching *patching)
{
    const struct bases_file *files = (const void *)bases->files.data;
    const uint32_t count = (uint32_t)(bases->files.len / sizeof *files);
    struct bases_candidate best[MSY_PACK_BASES_MAX + 1];
    uint32_t at = 0;
    (void)msy_array_find(files, count, sizeof *files, root, bases_file_order, &at);
    const uint32_t end = (uint32_t)msy_files_min(
        count, (uint64_t)(at > BASES_NEIGHBOURS_MAX / 2 ? at : BASES_NEIGHBOURS_MAX / 2) +
                   BASES_NEIGHBOURS_MAX / 2);
    for (at = end > BASES_NEIGHBOURS_MAX ? end - BASES_NEIGHBOURS_MAX : 0; at < end; at++) {
        const uint64_t size = files[at].root.size, smaller = msy_files_min(size, root->size);
        const uint64_t larger = size + root->size - smaller;
        const char *path =
            larger <= smaller * BASES_SIZE_FACTOR ? bases_lend(bases, &files[at].root) : NULL;
        struct stat found;
        if (path != NULL && stat(path, &found) == 0) {
            best[patching->count++] =
                (struct bases_candidate){files[at].root, larger - smaller, found.st_mtim};
            qsort(best, patching->count, sizeof *best, bases_likeliest_first);
            patching->count = (uint32_t)msy_files_min(patching->count, MSY_PACK_BASES_MAX);
        }
    }
    for (uint32_t i = 0; i < patching->count; i++) {
        patching->bases[i] = best[i].root;
    }
}

/* ---- Uploading ---- */

static void bases_note_miss(struct msy_wc_bases *bases)
{
    if (bases->missed++ == 0) {
        (void)msy_wc_show(bases->path, bases->first_missed);
    }
}

static meshsync_status bases_add(void *user, struct msy_pack_file *file)
{
    struct msy_wc_bases *bases = user;
    struct msy_packs *packs = bases->push->call->storage.packs;
    struct msy_wc_reuse *reuse = &bases->update.reuse;
    struct msy_pack_patching patching = {.count = 0};
    struct msy_wc_entry old;
    if (!msy_pack_may_link(file->root.size)) { /* It has changed since the scan. */
        return msy_packs_add_hashed(packs, file);
    }
    patching.is_related = msy_wc_listing_find(bases->held, bases->path, &old) &&
                          old.kind == MSY_CONTENT_FILE && msy_pack_may_link(old.root.size);
    if (patching.is_related) {
        patching.bases[patching.count++] = old.root;
    } else {
        bases_find_similar(bases, &file->root, &patching);
    }
    const bool misses = patching.is_related && msy_root_compare(&old.root, &file->root) != 0 &&
                        bases_lend(bases, &old.root) == NULL && !msy_packs_have(packs, &file->root);
    packs->lender = (struct msy_pack_lender){bases_lend, bases};
    meshsync_status status = msy_packs_add_patched(packs, file, &patching);
    packs->lender = (struct msy_pack_lender){.find = NULL};
    if (patching.damaged.size > 0) {
        msy_ucache_drop(&reuse->cache, &patching.damaged);
    }
    if (misses || (patching.is_related && msy_root_compare(&patching.damaged, &old.root) == 0)) {
        bases_note_miss(bases);
    }
    /* An encrypted node keeps no plain copies. */
    if (status == MESHSYNC_OK && reuse->is_on && !reuse->uses_store) {
        (void)msy_wc_reuse_copy(&bases->update, &file->root, file->fd, false);
    }
    if (status == MESHSYNC_OK && patching.spent[0].size + patching.spent[1].size > 0) {
        status = msy_buf_append(&bases->spent, patching.spent, sizeof patching.spent);
    }
    return status;
}

static meshsync_status bases_open(struct msy_wc_bases *bases)
{
    struct msy_wc_call *call = bases->push->call;
    struct msy_wc_entry entry;
    bases->update.call = call;
    bases->encoder = (struct msy_pack_encoder){bases_add, bases};
    msy_buf_init(&bases->files, call->alloc, MSY_PACK_LIST_BYTES_MAX);
    bases->spent = bases->files;
    bases->is_on = msy_packs_accept_links(call->storage.packs);
    meshsync_status status = bases->is_on ? msy_wc_reuse_open(&bases->update) : MESHSYNC_OK;
    for (uint32_t i = 0; bases->is_on && i < bases->held->count && status == MESHSYNC_OK; i++) {
        msy_wc_listing_at(bases->held, i, &entry);
        const struct bases_file file = {entry.root, i};
        if (entry.kind == MSY_CONTENT_FILE && msy_pack_may_link(entry.root.size)) {
            status = msy_buf_append(&bases->files, &file, sizeof file);
        }
    }
    if (bases->files.len > 0) {
        qsort(bases->files.data, bases->files.len / sizeof(struct bases_file),
              sizeof(struct bases_file), bases_file_order);
    }
    return status;
}

meshsync_status msy_wc_bases_offer(const struct msy_wc_push *push,
                                   const struct msy_wc_listing *held,
                                   const struct msy_wc_entry *entry, struct msy_wc_bases **bases)
{
    struct msy_wc_call *call = push->call;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_pack_may_link(entry->root.size) || !msy_patch_is_enabled()) {
        return MESHSYNC_OK;
    }
    if (*bases == NULL) {
        *bases = msy_new(call->alloc, sizeof **bases);
        if (*bases == NULL) {
            return msy_wc_no_memory(call);
        }
        (*bases)->push = push;
        (*bases)->held = held;
        status = bases_open(*bases);
    }
    (*bases)->path = entry->path;
    call->storage.encoder = (*bases)->is_on ? &(*bases)->encoder : NULL;
    return status;
}

/* Another path of the new version may still have the content, and need it as its base. */
static void bases_drop_spent(struct msy_wc_bases *bases)
{
    struct msy_content_root *spent = (void *)bases->spent.data;
    const size_t count = bases->spent.len / sizeof *spent;
    const struct msy_wc_listing *files = &bases->push->files;
    struct msy_wc_entry entry;
    if (count == 0) {
        return;
    }
    qsort(spent, count, sizeof *spent, bases_file_order);
    for (uint32_t i = 0; i < files->count; i++) {
        uint32_t at = 0;
        msy_wc_listing_at(files, i, &entry);
        (void)msy_array_find(spent, (uint32_t)count, sizeof *spent, &entry.root, bases_file_order,
                             &at);
        for (; at < count && bases_file_order(&spent[at], &entry.root) == 0; at++) {
            spent[at].levels = 0; /* No content of this size has that, and the order ignores it. */
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (spent[i].levels > 0) {
            msy_ucache_drop(&bases->update.reuse.cache, &spent[i]);
        }
    }
}

void msy_wc_bases_end(struct msy_wc_bases *bases, meshsync_status outcome)
{
    if (bases == NULL) {
        return;
    }
    struct msy_wc_call *call = bases->push->call;
    if (outcome == MESHSYNC_OK) {
        bases_drop_spent(bases);
    }
    if (outcome == MESHSYNC_OK && bases->missed > 0) {
        msy_wc_note(call,
                    "the upload of %s%s may be larger than what changed, because the cache lacks "
                    "the previous version",
                    bases->first_missed, bases->missed > 1 ? " and other files" : "");
    }
    msy_wc_reuse_close(&bases->update);
    msy_buf_fini(&bases->files);
    msy_buf_fini(&bases->spent);
    msy_free(call->alloc, bases, sizeof *bases);
}
