/* SPDX-License-Identifier: Apache-2.0 */
/* Lets an update take files from the user's cache and from other working copies, and gives the
 * cache the files that it replaces. An encrypted node uses the cache of its content store instead.
 * Only a fetch fails if the cache does. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "base/dynamic_array.h"
#include "files/bulk.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "secure/crypto.h"
#include "workcopy/erased_copies.h"
#include "workcopy/summary.h"
#include "workcopy/update.h"

/* A job's node does not outlast it, so the cache lists the latest working copies of jobs. */
#define REUSE_PATHS_NAME "paths"
enum { REUSE_PATHS_MAX = 16, REUSE_PATHS_BYTES_MAX = REUSE_PATHS_MAX * PATH_MAX };
enum { REUSE_ID_CHARS = 2 * MSY_CONTENT_ID_BYTES };
/* The values of a cursor. Larger ones are positions in `others`. */
enum { REUSE_AT_START, REUSE_AFTER_CACHE, REUSE_IN_OTHERS };

static meshsync_status reuse_tick(void *call, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_wc_tick(call);
}

static int32_t reuse_progress(void *call, const meshsync_content_progress *progress)
{
    (void)progress;
    return msy_wc_tick(call) != MESHSYNC_OK;
}

/* A push would publish a cache in the path. Its nearest existing directory shows where it lies. */
static bool reuse_is_inside(struct msy_wc_update *update)
{
    char *top = update->reuse.cache.path, *real = update->scratch, *own = update->call->scratch;
    const char *path = update->call->place.path;
    const size_t len = strlen(path);
    memcpy(top, update->reuse.cache.top, sizeof update->reuse.cache.top);
    char *end = strchr(top, '\0');
    for (; end != top && msy_fs_realpath(top, real) == NULL; *end = '\0') {
        end = strrchr(top, '/');
    }
    (void)snprintf(own, PATH_MAX + NAME_MAX, "%s%.200s", end != top ? real : "",
                   update->reuse.cache.top + (end - top));
    return strncmp(own, path, len) == 0 && own[len] == '/';
}

meshsync_status msy_wc_reuse_open(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_reuse *reuse = &update->reuse;
    struct msy_ucache *cache = &reuse->cache;
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    meshsync_space *own = NULL;
    meshsync_status status = msy_ucache_init(cache, call->alloc, call->error);
    status = status == MESHSYNC_OK ? msy_check_space(call->space, &own, call->error) : status;
    if (status == MESHSYNC_OK && update->summarized != NULL) {
        reuse->erasures = update->summarized->summary.erasures;
    } else if (status == MESHSYNC_OK) {
        status = msy_ucache_count_erasures(own, &reuse->erasures);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    cache->progress = (struct msy_cstore_progress){.report = reuse_tick, .user = call};
    msy_hex_encode(id, own->id, sizeof own->id);
    msy_ucache_sweep(&(struct msy_ucache_sweep){.space = id, .erasures = reuse->erasures},
                     cache->top, -1);
    reuse->uses_store = msy_node_store_key(own->node) != NULL;
    reuse->is_on = cache->bytes_max > 0;
    if (!reuse->is_on || reuse->uses_store) {
        return MESHSYNC_OK;
    }
    if (reuse_is_inside(update)) {
        cache->top[0] = '\0';
        if (cache->is_chosen) {
            return msy_fail(call->error, MESHSYNC_E_INVALID,
                            "the cache would be inside '%s'; set MESHNODE_CACHE to a directory "
                            "outside it",
                            call->shown);
        }
    }
    (void)msy_ucache_open(cache, own->id, reuse->erasures, false);
    reuse->keeps_downloads = call->key.node != NULL && cache->is_chosen &&
                             !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FETCH);
    /* The files that the job finds are then safe from those that it adds. */
    (void)(reuse->keeps_downloads && msy_wc_reuse_begin(update) == 0);
    return MESHSYNC_OK;
}

void msy_wc_reuse_close(struct msy_wc_update *update)
{
    msy_ucache_close(&update->reuse.cache);
    msy_wc_listing_fini(&update->reuse.others);
}

/* ---- Finding ---- */

struct reuse_search {
    struct msy_wc_update *update;
    uint64_t *wanted; /* The start of each id, sorted. */
    uint32_t count;
};

static int reuse_order(const void *left, const void *right)
{
    const uint64_t *a = left, *b = right;
    return (*a > *b) - (*a < *b);
}

static meshsync_status reuse_add_other(void *user, const struct msy_content_root *root,
                                       const char *path)
{
    const struct reuse_search *search = user;
    struct msy_wc_call *call = search->update->call;
    const uint64_t start = msy_get_be64(root->id);
    uint32_t at = 0;
    if (!msy_array_find(search->wanted, search->count, sizeof start, &start, reuse_order, &at) ||
        strlen(path) >= PATH_MAX) {
        return MESHSYNC_OK;
    }
    msy_hex_encode(call->scratch, root->id, sizeof root->id);
    memcpy(call->scratch + REUSE_ID_CHARS, path, strlen(path) + 1);
    return msy_wc_listing_add(call, &search->update->reuse.others,
                              &(struct msy_wc_entry){.path = call->scratch});
}

static void reuse_read_paths(const struct msy_wc_update *update, struct msy_buf *paths)
{
    const int dir_fd = update->reuse.cache.dir_fd;
    msy_buf_init(paths, update->call->alloc, REUSE_PATHS_BYTES_MAX);
    if (dir_fd < 0 || msy_wc_read_file(dir_fd, REUSE_PATHS_NAME, paths) != 0) {
        msy_buf_reset(paths);
    }
}

/* A failure only costs downloads. */
static void reuse_list_others(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct reuse_search search = {
        .update = update,
        .wanted = msy_new_array(call->alloc, update->steps_count, sizeof *search.wanted)};
    struct msy_wc_sides sides;
    struct msy_buf paths;
    if (search.wanted == NULL) {
        return;
    }
    for (uint32_t i = 0; i < update->steps_count; i++) {
        msy_wc_step_get(update, i, &sides);
        if (sides.wanted != NULL) {
            search.wanted[search.count++] = msy_get_be64(sides.wanted->root.id);
        }
    }
    qsort(search.wanted, search.count, sizeof *search.wanted, reuse_order);
    reuse_read_paths(update, &paths);
    if (msy_wc_other_files(call, msy_buf_bytes(&paths), reuse_add_other, &search) != MESHSYNC_OK ||
        msy_wc_listing_finish(call, &update->reuse.others) != MESHSYNC_OK) {
        msy_wc_listing_fini(&update->reuse.others);
    }
    msy_buf_fini(&paths);
    msy_free(call->alloc, search.wanted, update->steps_count * sizeof *search.wanted);
}

static int reuse_order_others(const void *slot, const void *id)
{
    return strncmp(((const union msy_wc_slot *)slot)->path, id, REUSE_ID_CHARS);
}

const char *msy_wc_reuse_find(struct msy_wc_update *update, const struct msy_content_root *root,
                              uint64_t *cursor)
{
    struct msy_wc_reuse *reuse = &update->reuse;
    const struct msy_wc_listing *others = &reuse->others;
    const char *path = *cursor == REUSE_AT_START ? msy_ucache_find(&reuse->cache, root) : NULL;
    char id[REUSE_ID_CHARS + 1];
    struct stat found;
    if (path != NULL) {
        msy_ucache_touch(&reuse->cache, root, !reuse->keeps_downloads);
        *cursor = REUSE_AFTER_CACHE;
        return path;
    }
    if (*cursor == REUSE_AFTER_CACHE) {
        msy_ucache_drop(&reuse->cache, root);
    }
    if (!reuse->has_listed && reuse->is_on) {
        reuse->has_listed = true;
        reuse_list_others(update);
    }
    uint32_t at = (uint32_t)(*cursor - REUSE_IN_OTHERS);
    msy_hex_encode(id, root->id, sizeof root->id);
    if (*cursor < REUSE_IN_OTHERS) {
        (void)msy_array_find(others->slots, others->count, sizeof *others->slots, id,
                             reuse_order_others, &at);
    }
    for (; at < others->count && reuse_order_others(&others->slots[at], id) == 0; at++) {
        path = others->slots[at].path + REUSE_ID_CHARS;
        if (lstat(path, &found) == 0 && S_ISREG(found.st_mode) &&
            (uint64_t)found.st_size == root->size) {
            *cursor = REUSE_IN_OTHERS + (uint64_t)at + 1;
            return path;
        }
    }
    return NULL;
}

/* ---- Adding ---- */

/* An edit may be the user's secret, and only the base shows which files were erased. A narrower
 * selection must free the disk. */
bool msy_wc_reuse_wants(const struct msy_wc_update *update, const struct msy_wc_entry *local)
{
    const struct msy_wc_call *call = update->call;
    struct msy_wc_entry base;
    return update->reuse.is_on && !update->stores_base &&
           local->root.size > MSY_CONTENT_INLINE_BYTES_MAX &&
           MSY_WC_SAME_DATA(&call->record.state, &call->pin) &&
           msy_wc_listing_find(&update->base, local->path, &base) &&
           msy_wc_entry_equal(local, &base) &&
           !msy_wc_listing_find(&update->erased, local->path, NULL) &&
           (local->path[0] == '\0' || msy_wc_is_selected(update->only, local->path));
}

static int reuse_note_failure(struct msy_wc_reuse *reuse, int failure)
{
    reuse->failure = reuse->failure == 0 ? failure : reuse->failure;
    return failure;
}

int msy_wc_reuse_begin(struct msy_wc_update *update)
{
    struct msy_wc_reuse *reuse = &update->reuse;
    meshsync_space *own = NULL;
    if (reuse->has_opened || reuse->uses_store) {
        return reuse->open_failure;
    }
    int failure = msy_check_space(update->call->space, &own, NULL) == MESHSYNC_OK
                      ? msy_ucache_open(&reuse->cache, own->id, reuse->erasures, true)
                      : EINVAL;
    if (failure == 0 && update->call->key.node == NULL) {
        failure = msy_ucache_register(&reuse->cache, own->node->folder_fd);
    }
    reuse->has_opened = true;
    reuse->open_failure = failure;
    return reuse_note_failure(reuse, failure);
}

int msy_wc_reuse_copy(struct msy_wc_update *update, const struct msy_content_root *root, int file,
                      bool is_spare)
{
    struct msy_wc_reuse *reuse = &update->reuse;
    const meshsync_content_options options = {
        .size = sizeof options, .progress = reuse_progress, .user = update->call};
    int failure = msy_wc_reuse_begin(update);
    if (reuse->uses_store) {
        const meshsync_status status =
            msy_bulk_add_cached(update->call->space, file, &options, NULL);
        failure = status == MESHSYNC_OK ? 0 : status == MESHSYNC_E_STORE_FULL ? EDQUOT : EIO;
    } else if (failure == 0) {
        failure = msy_ucache_copy(&reuse->cache, root, file, is_spare);
    }
    return reuse_note_failure(reuse, failure);
}

int msy_wc_reuse_move(struct msy_wc_update *update, const struct msy_content_root *root,
                      const char *name)
{
    int failure = msy_wc_reuse_begin(update);
    if (update->reuse.uses_store) {
        const int file = msy_fs_open_user(update->staged_fd, name, O_RDONLY | O_NOFOLLOW);
        failure = file >= 0 ? msy_wc_reuse_copy(update, root, file, false) : errno;
        msy_fs_close(file);
    } else if (failure == 0) {
        failure = msy_ucache_move(&update->reuse.cache, root, update->staged_fd, name);
    }
    (void)unlinkat(update->staged_fd, name, 0);
    return reuse_note_failure(&update->reuse, failure);
}

/* ---- Ending ---- */

/* Puts the path first. Of two jobs that do so at once, one is forgotten until its next pull. */
static void reuse_list_path(struct msy_wc_update *update)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    const char *own = update->call->place.path;
    char temporary[MSY_UCACHE_NAME_BYTES];
    struct msy_fs_replacement file = {.dir_fd = update->reuse.cache.dir_fd,
                                      .name = REUSE_PATHS_NAME,
                                      .temporary = temporary,
                                      .skips_syncs = true};
    struct msy_buf paths;
    uint64_t unique = 0;
    entropy.fill(entropy.user, &unique, sizeof unique);
    (void)snprintf(temporary, sizeof temporary, "new-%" PRIx64, unique);
    reuse_read_paths(update, &paths);
    if (msy_fs_replace_begin(&file) == 0) {
        int failure = msy_fs_write(file.fd, msy_bytes(own, strlen(own) + 1));
        for (size_t at = 0, len = 0, count = 1;
             failure == 0 && at < paths.len && count < REUSE_PATHS_MAX; at += len + 1) {
            const char *path = (const char *)paths.data + at;
            len = strnlen(path, paths.len - at);
            if (at + len < paths.len && path[0] == '/' && strcmp(path, own) != 0) {
                failure = msy_fs_write(file.fd, msy_bytes(path, len + 1));
                count++;
            }
        }
        (void)msy_fs_replace_end(&file, failure);
    }
    msy_buf_fini(&paths);
}

static meshsync_status reuse_explain(const struct msy_wc_update *update, meshsync_error *error)
{
    const struct msy_wc_reuse *reuse = &update->reuse;
    char shown[MSY_WC_SHOWN_BYTES];
    if (reuse->failure == EDQUOT) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "the cache has no room for all files of '%s'; raise %s, or free disk space",
                        update->call->shown,
                        reuse->uses_store ? "content_bytes_max" : "MESHNODE_CACHE_SIZE");
    }
    if (reuse->uses_store) {
        return msy_fail(error, MESHSYNC_E_IO,
                        "cannot add files of '%s' to the node's cache; check the node's disk",
                        update->call->shown);
    }
    if (reuse->cache.top[0] == '\0') {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "there is no place for a cache; set MESHNODE_CACHE to a short path");
    }
    return msy_fail_errno(error, msy_fs_status(reuse->failure), reuse->failure,
                          "cannot use the cache %s; set MESHNODE_CACHE to a directory of your own",
                          msy_wc_show(reuse->cache.top, shown));
}

meshsync_status msy_wc_reuse_fail(struct msy_wc_update *update)
{
    const meshsync_status status = msy_wc_tick(update->call);
    return status == MESHSYNC_OK ? reuse_explain(update, update->call->error) : status;
}

void msy_wc_reuse_finish(struct msy_wc_update *update)
{
    struct msy_wc_reuse *reuse = &update->reuse;
    meshsync_error why;
    if (reuse->is_on && update->call->key.node != NULL && msy_wc_reuse_begin(update) == 0) {
        reuse_list_path(update);
    }
    /* A job without a home needs no cache, but a cache that the user has named should work. */
    if (reuse->failure != 0 && reuse->cache.is_chosen) {
        (void)reuse_explain(update, &why);
        msy_wc_note(update->call, "%s", why.message);
    }
}
