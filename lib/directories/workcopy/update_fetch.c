/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the cache with a version, so that a later pull needs no other machine. An unedited working
 * file will move there when a pull replaces it, so the cache takes a copy only if it has room. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/dynamic_array.h"
#include "files/bulk.h"
#include "fs/fs.h"
#include "workcopy/update.h"

enum { PREFETCH_LOCAL, PREFETCH_BASE, PREFETCH_TARGET };

/* The listings have ids in hexadecimal as paths, and the update's positions as stamps. */
struct prefetch {
    struct msy_wc_update *update;
    struct msy_wc_listing held;   /* The unedited working files. */
    struct msy_wc_listing wanted; /* The upper half of a stamp is the local file at that path. */
};

static meshsync_status prefetch_add(struct msy_wc_call *call, struct msy_wc_listing *listing,
                                    const struct msy_wc_entry *entry, uint64_t stamp)
{
    char id[2 * MSY_CONTENT_ID_BYTES + 1];
    if (entry->root.size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    msy_hex_encode(id, entry->root.id, sizeof entry->root.id);
    return msy_wc_listing_add(
        call, listing, &(struct msy_wc_entry){.path = id, .root = entry->root, .stamp = stamp});
}

static meshsync_status prefetch_list(struct prefetch *fetch)
{
    struct msy_wc_update *update = fetch->update;
    struct msy_wc_call *call = update->call;
    struct msy_wc_join join = {.listings = {&update->scan.files, &update->base, &update->target}};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        const struct msy_wc_entry *local = join.at[PREFETCH_LOCAL];
        const uint64_t index = local != NULL ? join.next[PREFETCH_LOCAL] - 1 : MSY_WC_NONE;
        if (local != NULL && local->kind == MSY_CONTENT_FILE &&
            msy_wc_entry_equal(local, join.at[PREFETCH_BASE])) {
            status = prefetch_add(call, &fetch->held, local, index);
        }
        if (status == MESHSYNC_OK && join.at[PREFETCH_TARGET] != NULL &&
            (join.path[0] == '\0' || msy_wc_is_selected(update->only, join.path))) {
            status = prefetch_add(call, &fetch->wanted, join.at[PREFETCH_TARGET],
                                  index << 32 | (join.next[PREFETCH_TARGET] - 1));
        }
    }
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &fetch->held) : status;
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, &fetch->wanted) : status;
}

/* Gets the next distinct content. */
static bool prefetch_next(const struct prefetch *fetch, uint32_t *at, struct msy_wc_entry *entry)
{
    const char *last = *at > 0 ? entry->path : "";
    while (*at < fetch->wanted.count) {
        msy_wc_listing_at(&fetch->wanted, (*at)++, entry);
        if (strcmp(entry->path, last) != 0) {
            return true;
        }
    }
    return false;
}

static bool prefetch_is_stored(const struct prefetch *fetch, const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    return msy_bulk_info(fetch->update->call->space, root, &info, NULL) == MESHSYNC_OK &&
           info.is_stored;
}

/* Damage must show now, while the file can still be downloaded. */
static bool prefetch_is_cached(const struct prefetch *fetch, const struct msy_content_root *root)
{
    struct msy_ucache *cache = &fetch->update->reuse.cache;
    const char *path = msy_ucache_find(cache, root);
    struct msy_cstore_added found;
    if (path == NULL) {
        return false;
    }
    const int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const meshsync_status status =
        fd >= 0 ? msy_bulk_hash(cache->alloc, fd, &cache->progress, &found, NULL) : MESHSYNC_E_IO;
    const bool is_intact =
        status == MESHSYNC_OK && memcmp(found.root.id, root->id, sizeof root->id) == 0;
    msy_fs_close(fd);
    if (is_intact) {
        msy_ucache_touch(cache, root, false);
    } else if (status != MESHSYNC_E_CANCELLED) {
        msy_ucache_drop(cache, root);
    }
    return is_intact;
}

static int prefetch_order(const void *left, const void *right)
{
    const struct msy_wc_step *a = left, *b = right;
    return (a->wanted > b->wanted) - (a->wanted < b->wanted);
}

/* Makes a step of each content that must be downloaded. */
static meshsync_status prefetch_plan(struct prefetch *fetch)
{
    struct msy_wc_update *update = fetch->update;
    struct msy_wc_call *call = update->call;
    struct msy_wc_entry entry;
    meshsync_status status = MESHSYNC_OK;
    uint64_t bytes = 0;
    for (uint32_t at = 0; status == MESHSYNC_OK && prefetch_next(fetch, &at, &entry);) {
        const bool is_held = msy_wc_listing_find(&fetch->held, entry.path, NULL);
        status = msy_wc_tick(call);
        if (prefetch_is_stored(fetch, &entry.root)) {
            continue;
        }
        bytes += is_held ? 0 : entry.root.size;
        if (prefetch_is_cached(fetch, &entry.root) || is_held) {
            continue;
        }
        if (!msy_array_grow(call->alloc, &update->steps, &update->steps_cap,
                            update->steps_count + 1, sizeof *update->steps)) {
            return msy_wc_no_memory(call);
        }
        update->steps[update->steps_count++] = (struct msy_wc_step){
            .local = (uint32_t)(entry.stamp >> 32), .wanted = (uint32_t)entry.stamp};
    }
    if (update->steps_count > 0) {
        qsort(update->steps, update->steps_count, sizeof *update->steps, prefetch_order);
    }
    if (status == MESHSYNC_OK && !update->reuse.uses_store &&
        bytes > update->reuse.cache.bytes_max) {
        update->reuse.failure = EDQUOT;
        return msy_wc_reuse_fail(update);
    }
    return status;
}

static meshsync_status prefetch_download(struct prefetch *fetch)
{
    struct msy_wc_update *update = fetch->update;
    struct msy_wc_call *call = update->call;
    char name[MSY_WC_STAGED_NAME_BYTES];
    struct msy_wc_sides sides;
    meshsync_status status = msy_wc_stage(update);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < update->steps_count; i++) {
        msy_wc_step_get(update, i, &sides);
        msy_wc_fetched_name(sides.wanted, name);
        (void)msy_wc_reuse_move(update, &sides.wanted->root, name);
        msy_wc_staged_name(sides.wanted, name);
        (void)unlinkat(update->staged_fd, name, 0);
        msy_wc_report_change(call, NULL, sides.wanted, false);
        status = msy_wc_tick(call);
    }
    (void)unlinkat(call->record.dir_fd, MSY_WC_STAGED, AT_REMOVEDIR);
    return status == MESHSYNC_OK && update->reuse.failure != 0 ? msy_wc_reuse_fail(update) : status;
}

/* These let the user return to the version after editing a working file. */
static meshsync_status prefetch_copy_spares(struct prefetch *fetch)
{
    struct msy_wc_update *update = fetch->update;
    struct msy_wc_call *call = update->call;
    struct msy_wc_entry entry, local;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t at = 0; status == MESHSYNC_OK && prefetch_next(fetch, &at, &entry);) {
        if (!msy_wc_listing_find(&fetch->held, entry.path, &local) ||
            prefetch_is_stored(fetch, &entry.root)) {
            continue;
        }
        msy_wc_listing_at(&update->scan.files, (uint32_t)local.stamp, &local);
        (void)snprintf(call->scratch, sizeof call->scratch, "%s%s%s", call->place.path,
                       local.path[0] != '\0' ? "/" : "", local.path);
        const int file = msy_fs_open_user(AT_FDCWD, call->scratch, O_RDONLY);
        (void)(file >= 0 && msy_wc_reuse_copy(update, &entry.root, file, true) == 0);
        msy_fs_close(file);
        status = msy_wc_tick(call);
    }
    return status;
}

/* The store, or another process, may have evicted a file meanwhile. */
static meshsync_status prefetch_confirm(struct prefetch *fetch)
{
    struct msy_wc_update *update = fetch->update;
    struct msy_wc_entry entry;
    const meshsync_status status =
        update->reuse.uses_store ? meshsync_content_sync(update->call->space, update->call->error)
                                 : MESHSYNC_OK;
    for (uint32_t at = 0; status == MESHSYNC_OK && prefetch_next(fetch, &at, &entry);) {
        if (!msy_wc_listing_find(&fetch->held, entry.path, NULL) &&
            msy_ucache_find(&update->reuse.cache, &entry.root) == NULL &&
            !prefetch_is_stored(fetch, &entry.root)) {
            update->reuse.failure = EDQUOT;
            return msy_wc_reuse_fail(update);
        }
    }
    if (status == MESHSYNC_OK && update->reuse.failure != 0) {
        msy_wc_note(update->call,
                    "the cache could not take copies of all the files that '%s' has now; if you "
                    "edit one, returning to this version may need a download",
                    update->call->shown);
    }
    return status;
}

meshsync_status msy_wc_fetch(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct prefetch fetch = {.update = update};
    if (!update->reuse.is_on) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "there is no cache to fill, because MESHNODE_CACHE_SIZE is 0");
    }
    meshsync_status status =
        msy_wc_reuse_begin(update) == 0 ? prefetch_list(&fetch) : msy_wc_reuse_fail(update);
    status = status == MESHSYNC_OK ? prefetch_plan(&fetch) : status;
    status = status == MESHSYNC_OK && update->steps_count > 0 ? prefetch_download(&fetch) : status;
    status = status == MESHSYNC_OK ? prefetch_copy_spares(&fetch) : status;
    status = status == MESHSYNC_OK ? prefetch_confirm(&fetch) : status;
    msy_wc_listing_fini(&fetch.held);
    msy_wc_listing_fini(&fetch.wanted);
    return status;
}
