/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the files of a pull into its staging directory. Only this file knows their source. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <meshsync/stats.h>

#include "api/check_arguments.h"
#include "files/bulk.h"
#include "folder/names.h"
#include "fs/fs.h"
#include "secure/crypto.h"
#include "storage/pack_map.h"
#include "workcopy/report.h"
#include "workcopy/summary.h"
#include "workcopy/update.h"

struct stage {
    struct msy_wc_update *update;
    uint32_t *steps; /* The indices of the steps that need a file or a link. */
    meshsync_error revoked;
};

/* A link is fetched as a file that holds its target. */
static void stage_name(const struct msy_wc_entry *entry, bool is_link, char *name)
{
    uint8_t hash[MSY_WC_STAGED_NAME_BYTES / 2 - 1];
    const meshsync_bytes parts[] = {{entry->root.id, sizeof entry->root.id},
                                    msy_key_name(entry->path)};
    msy_hash(hash, sizeof hash, parts, 2);
    name[0] = (char)(is_link ? 'l' : entry->is_executable ? 'x' : 'f');
    msy_hex_encode(name + 1, hash, sizeof hash);
}

void msy_wc_staged_name(const struct msy_wc_entry *entry, char name[MSY_WC_STAGED_NAME_BYTES])
{
    stage_name(entry, entry->kind == MSY_CONTENT_SYMLINK, name);
}

void msy_wc_fetched_name(const struct msy_wc_entry *entry, char name[MSY_WC_STAGED_NAME_BYTES])
{
    stage_name(entry, false, name);
}

static const char *stage_find(void *user, const struct msy_content_root *root, uint64_t *cursor)
{
    const struct stage *stage = user;
    return msy_wc_reuse_find(stage->update, root, cursor);
}

/* Writes the absolute path of a working file to update->scratch. */
static bool stage_locate(struct msy_wc_update *update, const char *path)
{
    return snprintf(update->scratch, PATH_MAX, "%s%s%s", update->call->place.path,
                    path[0] != '\0' ? "/" : "", path) < PATH_MAX;
}

static const char *stage_lend(void *user, const struct msy_content_root *root)
{
    struct msy_wc_update *update = user;
    struct msy_wc_entry local;
    if (msy_wc_find_copy(update, &(struct msy_wc_entry){.root = *root}, &local) &&
        stage_locate(update, local.path)) {
        return update->scratch;
    }
    return msy_ucache_find(&update->reuse.cache, root);
}

static meshsync_status stage_describe(void *user, uint64_t index, struct msy_bulk_file *file)
{
    const struct stage *stage = user;
    struct msy_wc_update *update = stage->update;
    struct msy_wc_sides sides;
    struct msy_wc_entry old;
    msy_wc_step_get(update, stage->steps[index], &sides);
    const struct msy_wc_entry *wanted = sides.wanted;
    file->root = wanted->root;
    file->is_executable = wanted->is_executable;
    stage_name(wanted, false, file->name);
    if (wanted->root.size <= sizeof file->data) {
        if (wanted->data.len > 0) {
            memcpy(file->data, wanted->data.data, wanted->data.len);
        }
        return MESHSYNC_OK;
    }
    if (msy_wc_find_copy(update, wanted, &old)) {
        old.root = wanted->root;
    } else if (sides.local != NULL && sides.local->kind == MSY_CONTENT_FILE &&
               (update->steps[stage->steps[index]].levels > 0 ||
                sides.local->root.size <= MSY_CHUNK_BYTES_MAX)) {
        old = *sides.local;
        old.root.levels = update->steps[stage->steps[index]].levels;
    } else {
        return MESHSYNC_OK;
    }
    if (stage_locate(update, old.path)) {
        file->old_path = update->scratch;
        file->old_root = old.root;
    }
    return MESHSYNC_OK;
}

/* Returns the height of a local file's hash tree, without which the new version is fetched whole
 * and not as a delta. The hash cache does not store it, but the base has it if the file is
 * unedited. Any failure only costs the delta. Opens *base at the first use. */
static uint8_t stage_find_levels(struct msy_wc_update *update, meshsync_snapshot **base,
                                 const struct msy_wc_entry *local)
{
    const struct msy_wc_call *call = update->call;
    const char *id = call->record.state.base.name;
    if (local->root.levels > 0 || local->root.size <= MSY_CHUNK_BYTES_MIN || id[0] == '\0') {
        return local->root.levels;
    }
    meshsync_status status = MESHSYNC_OK;
    if (*base == NULL) {
        status = meshsync_snapshot_open_at(call->space, id, base, NULL);
    }
    if (status != MESHSYNC_OK) {
        return 0;
    }
    struct msy_file_key buffer;
    const meshsync_bytes key =
        msy_file_key_of(msy_key_name(msy_wc_name_of(update, local->path)), &buffer);
    meshsync_entry found;
    status =
        meshsync_get(*base, update->manifest->collection, &(meshsync_path){&key, 1}, &found, NULL);
    if (status != MESHSYNC_OK) {
        return 0;
    }
    struct msy_reference reference;
    const bool is_reference = msy_reference_decode(found.value.bytes, &reference);
    if (!is_reference || memcmp(reference.root.id, local->root.id, sizeof local->root.id) != 0) {
        return 0;
    }
    return reference.root.levels;
}

static int32_t stage_progress(void *user, const meshsync_content_progress *progress)
{
    struct stage *stage = user;
    struct msy_wc_call *call = stage->update->call;
    return (progress->stall != MESHSYNC_STALL_NONE &&
            msy_key_node_check(&call->key, &stage->revoked) != MESHSYNC_OK) ||
           msy_wc_forward_progress(call, progress) != 0;
}

/* A node drops the bytes that it finds damaged, so the failure itself only says that they lack. */
static void stage_note_damage(struct msy_wc_call *call)
{
    meshsync_stats stats = {.size = sizeof stats};
    if (meshsync_node_stats(meshsync_space_node(call->space), &stats) == MESHSYNC_OK &&
        stats.damage > 0) {
        msy_wc_note(call, "this machine's node has found damaged data on its disk; verifying its "
                          "contents checks the rest, and a push from an intact copy replaces it");
    }
}

/* Fetches from packs alone, whose patches can then start from local files. */
static meshsync_status stage_fetch_from(struct stage *stage, struct msy_packs *packs,
                                        struct msy_bulk_fetch *fetch,
                                        const meshsync_content_options *options,
                                        meshsync_error *cause)
{
    fetch->packs = packs;
    packs->lender = (struct msy_pack_lender){stage_lend, stage->update};
    const meshsync_status status =
        msy_bulk_fetch(stage->update->call->space, fetch, options, cause);
    packs->lender = (struct msy_pack_lender){.find = NULL};
    fetch->packs = NULL;
    return status;
}

/* Returns E_END if the storage has failed to supply a file, which peers may then do. */
static meshsync_status stage_fetch_stored(struct stage *stage, struct msy_bulk_fetch *fetch,
                                          const meshsync_content_options *options,
                                          meshsync_error *cause)
{
    struct msy_wc_call *call = stage->update->call;
    struct msy_packs *opened = NULL; /* The call of a job has no session. */
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(call->space, &own, cause);
    if (status == MESHSYNC_OK && call->storage.packs == NULL) {
        status =
            msy_pack_hooks.open(own, &(struct msy_cstore_progress){.report = NULL}, &opened, cause);
    }
    if (status == MESHSYNC_OK) {
        status = stage_fetch_from(stage, opened != NULL ? opened : call->storage.packs, fetch,
                                  options, cause);
    }
    msy_pack_hooks.close(opened);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    msy_error_clear(cause);
    return MESHSYNC_E_END;
}

static meshsync_status stage_fetch_all(struct stage *stage, struct msy_bulk_fetch *fetch,
                                       const meshsync_content_options *options,
                                       meshsync_error *cause)
{
    struct msy_wc_update *update = stage->update;
    if (update->summarized != NULL) {
        return stage_fetch_from(stage, update->summarized->packs, fetch, options, cause);
    }
    const meshsync_status status = update->call->storage.is_read && msy_patch_is_enabled()
                                       ? stage_fetch_stored(stage, fetch, options, cause)
                                       : MESHSYNC_E_END;
    return status == MESHSYNC_E_END ? msy_bulk_fetch(update->call->space, fetch, options, cause)
                                    : status;
}

static meshsync_status stage_fetch(struct stage *stage, uint32_t count)
{
    struct msy_wc_call *call = stage->update->call;
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = stage_progress,
                                              .user = stage,
                                              .stall_ms = call->options.timeout_ms};
    struct msy_bulk_fetch fetch = {.dir_fd = stage->update->staged_fd,
                                   .count = count,
                                   .get = stage_describe,
                                   .find = stage_find,
                                   .user = stage};
    meshsync_error cause = {0};
    msy_wc_phase(call, MESHSYNC_WORKCOPY_FETCHING);
    const meshsync_status status = stage_fetch_all(stage, &fetch, &options, &cause);
    if (status == MESHSYNC_OK) {
        return status;
    }
    if (stage->revoked.status != MESHSYNC_OK) {
        *call->error = stage->revoked;
        return stage->revoked.status;
    }
    stage_note_damage(call);
    struct msy_wc_sides sides = {.path = ""};
    char shown[MSY_WC_SHOWN_BYTES];
    if (fetch.failed_index < count) {
        msy_wc_step_get(stage->update, stage->steps[fetch.failed_index], &sides);
    }
    (void)msy_fail(
        call->error, status, "cannot fetch '%s%s%s': %s%s", call->shown,
        sides.path[0] != '\0' ? "/" : "", msy_wc_show(sides.path, shown),
        status == MESHSYNC_E_DISK_FULL
            ? "the disk or the node's store is full; free some space, and repeat to resume"
            : cause.message,
        status == MESHSYNC_E_TIMEOUT && call->storage.session == NULL && !call->storage.is_read
            ? "; share the path where it was pushed, and repeat to resume"
            : "");
    call->error->system_errno = cause.system_errno;
    return status;
}

static meshsync_status stage_link(struct msy_wc_update *update, const struct msy_wc_entry *link)
{
    struct msy_wc_call *call = update->call;
    char name[MSY_WC_STAGED_NAME_BYTES], shown[MSY_WC_SHOWN_BYTES];
    char *target = update->scratch;
    size_t len = 0;
    stage_name(link, false, name);
    const int fd = openat(update->staged_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    int failure = fd >= 0 ? msy_fs_read(fd, target, PATH_MAX - 1, &len) : errno;
    msy_fs_close(fd);
    target[len] = '\0';
    if (failure == 0 && (len == 0 || strlen(target) != link->root.size || link->path[0] == '\0' ||
                         !msy_file_link_is_inside(link->path, target))) {
        return msy_fail(call->error, MESHSYNC_E_REFUSED,
                        "this version has the link '%s', which leads out of '%s'; choose another "
                        "version, or select other files with `only`",
                        msy_wc_blame(update, link, MESHSYNC_WORKCOPY_OUTSIDE, shown), call->shown);
    }
    stage_name(link, true, name);
    (void)unlinkat(update->staged_fd, name, 0);
    if (failure == 0 && symlinkat(target, update->staged_fd, name) != 0) {
        failure = errno;
    }
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(call->shown, failure, "cannot create a link", call->error);
}

static meshsync_status stage_keep(struct msy_wc_update *update, const struct msy_wc_entry *entry)
{
    char name[MSY_WC_STAGED_NAME_BYTES];
    if (!update->reuse.keeps_downloads || entry->root.size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    stage_name(entry, false, name);
    const int fd = openat(update->staged_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    (void)(fd >= 0 && msy_wc_reuse_copy(update, &entry->root, fd, false) == 0);
    msy_fs_close(fd);
    return msy_wc_tick(update->call);
}

meshsync_status msy_wc_stage(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct stage stage = {.update = update};
    struct msy_wc_sides sides;
    meshsync_snapshot *base = NULL;
    uint32_t count = 0;
    if (mkdirat(call->record.dir_fd, MSY_WC_STAGED, 0700) == 0 || errno == EEXIST) {
        update->staged_fd = openat(call->record.dir_fd, MSY_WC_STAGED,
                                   O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    }
    if (update->staged_fd < 0) {
        return msy_fs_fail(call->shown, errno, "cannot stage files in .meshwork", call->error);
    }
    stage.steps = msy_new_array(call->alloc, update->steps_count, sizeof *stage.steps);
    if (stage.steps == NULL) {
        return msy_wc_no_memory(call);
    }
    for (uint32_t i = 0; i < update->steps_count; i++) {
        msy_wc_step_get(update, i, &sides);
        if (msy_wc_has_bytes(sides.wanted) && !update->steps[i].is_done) {
            stage.steps[count++] = i;
            update->steps[i].levels =
                sides.local != NULL ? stage_find_levels(update, &base, sides.local) : 0;
        }
    }
    meshsync_snapshot_close(base);
    meshsync_status status = count > 0 ? stage_fetch(&stage, count) : MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < count; i++) {
        msy_wc_step_get(update, stage.steps[i], &sides);
        if (sides.wanted->kind == MSY_CONTENT_SYMLINK) {
            status = stage_link(update, sides.wanted);
        }
        status = status == MESHSYNC_OK ? stage_keep(update, sides.wanted) : status;
    }
    msy_free(call->alloc, stage.steps, update->steps_count * sizeof *stage.steps);
    return status;
}
