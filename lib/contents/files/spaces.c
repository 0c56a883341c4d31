/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the content store of a space, and connects it to the follower and the transfer. */
#include "files/spaces.h"

#include <errno.h>
#include <sys/stat.h>

#include "files/cold_space.h"
#include "files/collect.h"
#include "files/collect_erasure.h"
#include "files/delivery.h"
#include "files/fetch_queue.h"
#include "files/follower.h"
#include "files/holders.h"
#include "files/ignored.h"
#include "files/leases.h"
#include "files/relayed.h"
#include "files/rules.h"
#include "files/settings.h"
#include "files/tag_scan.h"

static struct msy_cstore_disk *spaces_disk(const meshsync_space *space, bool create)
{
    const struct msy_simulation *simulation = space->node->simulation;
    return simulation->content_disk != NULL
               ? simulation->content_disk(simulation->user, space->id, create)
               : NULL;
}

bool msy_files_space_exists(const meshsync_space *space)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    struct stat found;
    if (space->node->simulation != NULL) {
        return spaces_disk(space, false) != NULL;
    }
    msy_files_path(space, "", path);
    /* Opening reports any other error. */
    return stat(path, &found) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

static void spaces_on_damage(void *user, const struct msy_content_root *root)
{
    struct msy_files_space *own = (struct msy_files_space *)user;
    uint8_t key[MSY_ROOT_BYTES];
    /* The store does not know whether a tag needs it. If this fails, the hourly pass finds out. */
    (void)msy_files_row_put(own, MSY_ROW_REVIEW, msy_root_write(root, key), msy_bytes(NULL, 0));
    atomic_store(&own->has_damage, true);
    msy_files_wake_space(own);
}

static meshsync_status spaces_open_store(struct msy_files_space *own, meshsync_error *error)
{
    const meshsync_node *node = own->files->node;
    char path[MSY_FILES_PATH_BYTES_MAX];
    struct msy_cstore_options options = {.alloc = own->alloc,
                                         .path = path,
                                         .bytes_max = node->options.content_bytes_max,
                                         .read_only = node->read_only,
                                         .key = msy_node_store_key(node),
                                         .space = {own->space->id, sizeof own->space->id},
                                         .on_damage = spaces_on_damage,
                                         .read_cold = own->files->read_cold,
                                         .user = own};
    msy_files_path(own->space, "", path);
    if (node->simulation != NULL) {
        options.clock = &node->simulation->clock;
        options.disk = spaces_disk(own->space, true);
        if (options.disk == NULL) {
            return msy_fail(error, MESHSYNC_E_RESOURCE,
                            "the simulated node has no disk for contents");
        }
    } else if (path[0] == '\0') {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "the node's path is too long for files: move its folder");
    } else if (msy_node_check_path(node, error) != MESHSYNC_OK) {
        return MESHSYNC_E_IO;
    }
    const meshsync_status status =
        options.bytes_max == 0 && node->simulation == NULL
            ? msy_settings_load_budget((const char *)node->files->path.data, &options.bytes_max,
                                       error)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_cstore_open(&options, &own->store, error) : status;
}

meshsync_status msy_files_load_rules(struct msy_files_space *own)
{
    const meshsync_status status = msy_files_row_get(own, MSY_ROW_RULES, msy_bytes(NULL, 0));
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (!msy_rules_valid(msy_buf_bytes(&own->row))) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const struct msy_buf old = own->rules;
    (void)pthread_mutex_lock(&own->files->lock);
    own->rules = own->row;
    (void)pthread_mutex_unlock(&own->files->lock);
    own->row = old;
    return MESHSYNC_OK;
}

static meshsync_status spaces_attach(struct msy_files_space *own, meshsync_error *error)
{
    static meshsync_status (*const parts[])(struct msy_files_space *) = {
        msy_follower_open,    msy_files_load_rules, msy_ignored_load, msy_tag_scan_open,
        msy_fetch_queue_open, msy_leases_open,      msy_holders_open, msy_collect_open,
        msy_eraser_open,      msy_relayed_open};
    meshsync_error cause = {.status = MESHSYNC_OK};
    meshsync_status status = msy_settings_open(own, &cause);
    if (cause.status != MESHSYNC_OK) {
        return msy_fail_from(error, cause.status, &cause, "%s", cause.message);
    }
    for (size_t i = 0; i < sizeof parts / sizeof *parts && status == MESHSYNC_OK; i++) {
        status = parts[i](own);
    }
    if (status == MESHSYNC_OK) {
        status = msy_transfer_space_add(own->files->transfer, own->space->number, own->store);
    }
    if (status == MESHSYNC_OK) {
        (void)msy_cold_space_open(own); /* The worker tries again, and reports a failure. */
    }
    own->opening = msy_prng_next(&own->files->prng) | 1;
    own->is_attached = status == MESHSYNC_OK;
    return own->is_attached ? status
                            : msy_fail(error, status, "cannot open the index of files: %s",
                                       meshsync_strerror(status));
}

/* Tells the transfer of the peers that connected before the space was open, and asks for others. */
static void spaces_announce(struct msy_files_space *own)
{
    struct msy_files *files = own->files;
    const struct msy_content_link enable = {.type = MSY_CONTENT_ENABLE,
                                            .space = own->space->number};
    for (uint32_t i = 0; i < files->peers_count; i++) {
        if (files->peers[i].space == enable.space) {
            msy_transfer_handle(files->transfer, &files->peers[i], msy_files_now_us(files));
        }
    }
    (void)msy_files_send(files, &enable); /* A failure resets the mesh, which repeats this. */
    msy_files_wake_space(own);
    msy_waits_wake(files->node);
}

static void spaces_warn_of_links(const struct msy_files_space *own)
{
    const int cause = msy_cstore_unshare_errno(own->store);
    meshsync_error warning;
    if (cause != 0) {
        (void)msy_fail_errno(&warning, MESHSYNC_E_IO, cause,
                             "writing to a checkout of release 0.3 can damage stored files: unpin "
                             "it, or free disk space and restart; cannot replace its hard links");
        msy_files_notice(own->files->node, own->space->number, warning.status, warning.message);
    }
}

meshsync_status msy_files_space_open(meshsync_space *space, struct msy_files_space **out,
                                     meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_files *files = node->files;
    *out = msy_files_find(files, space->number);
    if (*out != NULL) {
        return MESHSYNC_OK;
    }
    if (atomic_load(&space->erased)) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "the space was erased");
    }
    struct msy_files_space *own = (struct msy_files_space *)msy_new(&node->alloc, sizeof *own);
    if (own == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    own->files = files;
    own->space = space;
    own->alloc = &node->alloc;
    own->users = 1;
    msy_buf_init(&own->ignored, own->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&own->rules, own->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&own->relayed.wants, &node->alloc,
                 MSY_RELAYED_WANTS_MAX * sizeof(struct msy_relayed_want));
    msy_buf_init(&own->row, own->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = spaces_open_store(own, error);
    status = status == MESHSYNC_OK && !node->read_only ? spaces_attach(own, error) : status;
    if (status != MESHSYNC_OK) {
        msy_files_release(own);
        return status;
    }
    (void)pthread_mutex_lock(&files->lock);
    own->next = files->spaces;
    own->next_in_slot = files->slots[own->space->number % MSY_FILES_SLOTS];
    files->spaces = files->slots[own->space->number % MSY_FILES_SLOTS] = own;
    (void)pthread_mutex_unlock(&files->lock);
    if (own->is_attached) {
        spaces_announce(own);
        spaces_warn_of_links(own);
    }
    *out = own;
    return MESHSYNC_OK;
}

void msy_files_space_detach(struct msy_files_space *own)
{
    struct msy_files *files = own->files;
    struct msy_files_space **link = &files->spaces;
    struct msy_files_space **slot = &files->slots[own->space->number % MSY_FILES_SLOTS];
    if (own->is_attached) {
        msy_transfer_space_remove(files->transfer, own->space->number);
    }
    own->is_attached = false;
    files->has_news = true;
    while (*link != own) {
        link = &(*link)->next;
    }
    while (*slot != own) {
        slot = &(*slot)->next_in_slot;
    }
    (void)pthread_mutex_lock(&files->lock);
    *link = own->next;
    *slot = own->next_in_slot;
    (void)pthread_mutex_unlock(&files->lock);
}

void msy_files_release(struct msy_files_space *own)
{
    if (own == NULL || atomic_fetch_sub(&own->users, 1) > 1) {
        return;
    }
    msy_cold_space_free(own->cold);
    msy_eraser_close(own);
    msy_collect_close(own);
    msy_deliveries_close(own);
    msy_holders_close(own);
    msy_leases_close(own);
    msy_fetch_queue_close(own);
    msy_tag_scan_close(own);
    msy_follower_close(own);
    if (own->store != NULL && atomic_load(&own->space->erased)) {
        msy_cstore_abandon(own->store);
    } else {
        msy_cstore_close(own->store);
    }
    msy_buf_fini(&own->ignored);
    msy_buf_fini(&own->rules);
    msy_buf_fini(&own->relayed.wants);
    msy_buf_fini(&own->row);
    msy_free(own->alloc, own->barred, MSY_BARRED_MAX * sizeof *own->barred);
    msy_free(own->alloc, own, sizeof *own);
}
