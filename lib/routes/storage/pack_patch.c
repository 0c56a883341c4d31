/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts the patches of a file, and uploads those that keep every version cheap to read. A draft is
 * applied and its base is hashed before it leaves, because nobody uploads a present content again.
 * Functions return E_END if they have made no usable patch. */
#include "storage/pack_patch.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "storage/marker.h"
#include "storage/pack_damage.h"
#include "storage/pack_matches.h"

enum {
    PATCH_SHORTCUT_STEPS = 16, /* With a whole copy at step 256, a path has 15 + 15 patches. */
    PATCH_SAVING_SHARE = 10    /* A patch must be smaller than its alternative by this part. */
};
#define PATCH_DRAFT_NAME "patch.new"

struct patch_draft {
    struct msy_pack_link link;
    struct msy_pack_shared_file file; /* Its `fd` is -1 unless the draft is usable. */
    struct msy_pack_path path;        /* By which a newcomer gets the base. */
};

struct patcher {
    struct msy_packs *packs;
    struct msy_pack_file *file;
    struct msy_pack_patching *patching;
    struct msy_pack_shared_file target_file, base_file;
    struct msy_patch_chain target, base;
    struct msy_pack_matches matches; /* Unless empty, they stand in for the base's bytes. */
    uint64_t whole_bytes;            /* The estimated size of a whole copy. */
    struct patch_draft patch, shortcut, whole;
};

bool msy_packs_accept_links(struct msy_packs *packs)
{
    return msy_patch_is_enabled() && (packs->has_links || msy_storage_has_format_2(packs->storage));
}

static uint64_t patch_worthwhile_bytes(uint64_t alternative_bytes)
{
    return alternative_bytes - alternative_bytes / PATCH_SAVING_SHARE;
}

/* A failure on this machine only costs the patch. The plain upload reports what it meets itself. */
static meshsync_status patch_unless_stopped(struct patcher *patcher, meshsync_status status)
{
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    msy_error_clear(patcher->packs->error);
    status = msy_packs_tick(patcher->packs);
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

/* ---- Drafting ---- */

static struct msy_patch_job patch_job(const struct patcher *patcher,
                                      const struct msy_content_root *base)
{
    const struct msy_buf *matches = &patcher->matches.list;
    return (struct msy_patch_job){.target_root = patcher->file->root,
                                  .base_root = *base,
                                  .target = &patcher->target,
                                  .base =
                                      base->size > 0 && matches->len == 0 ? &patcher->base : NULL,
                                  .matches = (const void *)matches->data,
                                  .matches_count = matches->len / sizeof(struct msy_patch_match)};
}

static bool patch_borrow(struct patcher *patcher, const struct msy_content_root *base)
{
    msy_fs_close(patcher->base_file.fd);
    patcher->base.plain = msy_pack_shared_file_init(
        &patcher->base_file, msy_packs_borrow(patcher->packs, base), base->size);
    return patcher->base_file.fd >= 0;
}

static meshsync_status patch_write(struct patcher *patcher, const struct msy_patch_job *job,
                                   uint64_t bytes_max, struct patch_draft *draft)
{
    struct msy_patch_writer *writer = NULL;
    meshsync_status status = msy_patch_writer_new(patcher->packs->alloc, job, &writer, NULL);
    while (status == MESHSYNC_OK) {
        meshsync_bytes bytes = {NULL, 0};
        status = msy_patch_writer_next(writer, &bytes, NULL);
        if (status != MESHSYNC_OK) {
            break;
        }
        draft->link.patch_bytes += bytes.len;
        status = draft->link.patch_bytes > bytes_max        ? MESHSYNC_E_LIMIT
                 : msy_fs_write(draft->file.fd, bytes) != 0 ? MESHSYNC_E_IO
                                                            : msy_packs_tick(patcher->packs);
    }
    msy_patch_writer_free(writer);
    return msy_files_ended(status);
}

static meshsync_status patch_tick_applying(void *packs, uint64_t offset, meshsync_bytes chunks)
{
    (void)offset;
    (void)chunks;
    return msy_packs_tick(packs);
}

static meshsync_status patch_tick_hashing(void *packs, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_packs_tick(packs);
}

/* Shows that the draft yields the target from patcher->base. */
static meshsync_status patch_apply(struct patcher *patcher, struct patch_draft *draft)
{
    struct msy_packs *packs = patcher->packs;
    const struct msy_patch_source source =
        msy_pack_shared_file_init(&draft->file, draft->file.fd, draft->link.patch_bytes);
    const struct msy_patch_sink sink = {.write = patch_tick_applying, .user = packs};
    struct msy_patch *patch = NULL;
    meshsync_status status = msy_patch_open(packs->alloc, &source, &patch, NULL);
    if (status == MESHSYNC_OK) {
        const struct msy_patch_chain chain = {patcher->base.plain, {patch}, 1};
        status = msy_patch_apply(packs->alloc, &chain, 0, &sink, NULL);
    }
    msy_patch_close(patch);
    return status;
}

/* Shows that the lender's file is the base, and has not been written since `before`. */
static meshsync_status patch_check_base(struct patcher *patcher,
                                        const struct msy_content_root *base,
                                        const struct stat *before)
{
    const struct msy_cstore_progress hashing = {.report = patch_tick_hashing,
                                                .user = patcher->packs};
    struct msy_cstore_added found;
    struct stat after;
    const meshsync_status status =
        msy_cstore_hash_file(patcher->packs->alloc, patcher->base_file.fd, &hashing, &found, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_root_compare(&found.root, base) != 0) {
        patcher->patching->damaged = *base;
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return msy_fs_stat(patcher->base_file.fd, &after) == 0 &&
                   after.st_ctim.tv_sec == before->st_ctim.tv_sec &&
                   after.st_ctim.tv_nsec == before->st_ctim.tv_nsec
               ? MESHSYNC_OK
               : MESHSYNC_E_BUSY;
}

/* `lineage` is NULL for a whole copy. */
static meshsync_status patch_make(struct patcher *patcher, const struct msy_patch_chain *lineage,
                                  uint64_t bytes_max, struct patch_draft *draft)
{
    const int dir_fd = *patcher->packs->cache_fd;
    const struct msy_content_root *base = &draft->link.base;
    struct msy_patch_job job = patch_job(patcher, base);
    struct stat before = {.st_size = 0};
    job.lineage = lineage;
    draft->link.target = patcher->file->root;
    (void)unlinkat(dir_fd, PATCH_DRAFT_NAME, 0);
    draft->file.fd = openat(dir_fd, PATCH_DRAFT_NAME, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const bool is_ready = draft->file.fd >= 0 && unlinkat(dir_fd, PATCH_DRAFT_NAME, 0) == 0 &&
                          (job.base == NULL || msy_fs_stat(patcher->base_file.fd, &before) == 0);
    meshsync_status status =
        is_ready ? patch_write(patcher, &job, bytes_max, draft) : MESHSYNC_E_IO;
    status = status == MESHSYNC_OK ? patch_apply(patcher, draft) : status;
    if (status == MESHSYNC_OK && job.base != NULL) {
        status = patch_check_base(patcher, base, &before);
    }
    if (status == MESHSYNC_OK &&
        msy_fs_write(draft->file.fd, msy_buf_bytes(&patcher->file->nodes.bytes)) != 0) {
        status = MESHSYNC_E_IO;
    }
    if (status != MESHSYNC_OK) {
        msy_fs_close(draft->file.fd);
        draft->file.fd = -1;
    }
    return patch_unless_stopped(patcher, status);
}

/* Makes the chunks that the file shares with the target of `lineage` stand in for that base. */
static meshsync_status patch_match(struct patcher *patcher, struct msy_pack_chain *lineage,
                                   uint64_t base_bytes)
{
    struct msy_pack_matches *matches = &patcher->matches;
    struct msy_tree_cursor tree;
    msy_pack_nodes_cursor(&patcher->file->nodes, &patcher->file->root, &tree);
    const meshsync_status status = msy_pack_matches_find(matches, lineage, &tree);
    msy_tree_cursor_fini(&tree);
    patcher->base.plain = (struct msy_patch_source){msy_pack_matches_read, matches, base_bytes};
    return status == MESHSYNC_OK && matches->list.len == 0 ? MESHSYNC_E_END : status;
}

/* Without the base's bytes, the patch copies only identical chunks. */
static meshsync_status patch_make_from(struct patcher *patcher, const struct msy_content_root *base,
                                       struct patch_draft *draft)
{
    struct msy_packs *packs = patcher->packs;
    const struct msy_pack_search search = {.standard = MSY_PACK_LASTING};
    const bool has_bytes =
        msy_root_compare(base, &patcher->patching->damaged) != 0 && patch_borrow(patcher, base);
    draft->link = (struct msy_pack_link){.base = *base, .step = draft->link.step};
    meshsync_status status = msy_pack_path_find(packs, base, &search, &draft->path);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_pack_chain *lineage = msy_pack_chain_new(packs, &draft->path);
    if (lineage == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (draft->path.count > 0) {
        status =
            msy_pack_chain_open(lineage, has_bytes ? MSY_PACK_CHAIN_TABLES : MSY_PACK_CHAIN_RANGES);
    }
    msy_pack_matches_init(&patcher->matches, packs->alloc, &patcher->target.plain);
    status =
        status == MESHSYNC_OK && !has_bytes ? patch_match(patcher, lineage, base->size) : status;
    if (status == MESHSYNC_OK) {
        status = patch_make(patcher, &lineage->patches,
                            patch_worthwhile_bytes(patcher->whole_bytes), draft);
    } else if (msy_packs_unless_lost(packs, status) == MESHSYNC_OK) {
        status = MESHSYNC_E_END;
    }
    msy_pack_matches_fini(&patcher->matches);
    patcher->matches = (struct msy_pack_matches){.list.len = 0};
    msy_pack_chain_free(lineage);
    return status;
}

/* ---- Choosing ---- */

static meshsync_status patch_estimate(struct patcher *patcher, const struct msy_content_root *base,
                                      uint64_t *bytes)
{
    const struct msy_patch_job job = patch_job(patcher, base);
    return patch_unless_stopped(patcher,
                                msy_patch_estimate(patcher->packs->alloc, &job, bytes, NULL));
}

static meshsync_status patch_choose_base(struct patcher *patcher, struct msy_content_root *base)
{
    const struct msy_pack_patching *patching = patcher->patching;
    uint64_t least = patch_worthwhile_bytes(patcher->whole_bytes);
    if (patching->is_related) {
        *base = patching->bases[0];
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < patching->count; i++) {
        const struct msy_content_root *candidate = &patching->bases[i];
        uint64_t bytes = 0;
        if (!msy_packs_have(patcher->packs, candidate) || !patch_borrow(patcher, candidate)) {
            continue;
        }
        const meshsync_status status = patch_estimate(patcher, candidate, &bytes);
        if (msy_files_ended(status) != MESHSYNC_OK) {
            return status;
        }
        if (status == MESHSYNC_OK && bytes < least) {
            least = bytes;
            *base = *candidate;
        }
    }
    return base->size > 0 ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Returns the step of the content that the first `count` links of a path yield. */
static uint8_t patch_step_at(const struct msy_packs *packs, const struct msy_pack_path *path,
                             uint32_t count)
{
    return count > 0 ? msy_pack_link_of(packs, path->extents[count - 1])->step : 0;
}

/* Gets the latest content on a path from which a shortcut may start. */
static struct msy_content_root patch_find_anchor(const struct msy_packs *packs,
                                                 const struct msy_pack_path *path)
{
    uint32_t count = path->count;
    while (patch_step_at(packs, path, count) % PATCH_SHORTCUT_STEPS != 0) {
        count--;
    }
    return count > 0 ? msy_pack_link_of(packs, path->extents[count - 1])->target : path->plain;
}

/* True if a newcomer can get the target through a draft within the bounds. */
static bool patch_is_enough(const struct patcher *patcher, const struct patch_draft *draft)
{
    const struct msy_pack_path *path = &draft->path;
    if (draft->file.fd < 0 || draft->link.step == 0) {
        return false;
    }
    const uint32_t patches = path->plain.size > 0 ? path->count + 1 : path->count;
    return patches <= MSY_PACK_PATCHES_MAX &&
           path->bytes + draft->link.patch_bytes <= 2 * patcher->whole_bytes;
}

static meshsync_status patch_draft_all(struct patcher *patcher)
{
    struct msy_pack_patching *patching = patcher->patching;
    struct patch_draft *patch = &patcher->patch;
    struct msy_content_root base = {.size = 0};
    meshsync_status status = patch_choose_base(patcher, &base);
    status = status == MESHSYNC_OK ? patch_make_from(patcher, &base, patch) : status;
    if (status == MESHSYNC_E_END && patching->damaged.size > 0) {
        status = patch_make_from(patcher, &base, patch);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint8_t base_step = patch_step_at(patcher->packs, &patch->path, patch->path.count);
    const struct msy_content_root anchor = patch_find_anchor(patcher->packs, &patch->path);
    patch->link.step = patcher->shortcut.link.step = (uint8_t)(base_step + 1);
    if (patching->is_related && base_step % PATCH_SHORTCUT_STEPS == 0) {
        patching->spent[0] = (struct msy_content_root){.size = 0}; /* The next shortcut needs it. */
    }
    const bool has_shortcut = patch->link.step % PATCH_SHORTCUT_STEPS == 0;
    if (has_shortcut && patch->link.step != 0) {
        status = msy_files_ended(patch_make_from(patcher, &anchor, &patcher->shortcut));
    }
    const bool is_enough =
        patch_is_enough(patcher, patch) || patch_is_enough(patcher, &patcher->shortcut);
    if (patching->is_related && (has_shortcut || !is_enough)) {
        patching->spent[1] = anchor;
    }
    return status == MESHSYNC_OK && !is_enough ? MESHSYNC_E_END : status;
}

/* ---- Uploading ---- */

static meshsync_status patch_upload(struct patcher *patcher, struct patch_draft *draft)
{
    struct msy_cstore_added added;
    if (draft->file.fd < 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_packs_add_carrier(patcher->packs, draft->file.fd, &added);
    if (status != MESHSYNC_OK) {
        return status;
    }
    draft->link.carrier = added.root;
    return msy_packs_put_link(patcher->packs, &draft->link, false);
}

static meshsync_status patch_upload_whole(struct patcher *patcher)
{
    const uint64_t bytes_max = patch_worthwhile_bytes(patcher->file->root.size);
    meshsync_status status = patcher->whole_bytes <= bytes_max
                                 ? patch_make(patcher, NULL, bytes_max, &patcher->whole)
                                 : MESHSYNC_E_END;
    status = status == MESHSYNC_OK      ? patch_upload(patcher, &patcher->whole)
             : status == MESHSYNC_E_END ? msy_packs_add_hashed(patcher->packs, patcher->file)
                                        : status;
    /* Followers still get a patch, unless it spares them little. */
    patcher->patch.link.step = 0;
    return status == MESHSYNC_OK && patcher->patch.link.patch_bytes <= patcher->whole_bytes / 2
               ? patch_upload(patcher, &patcher->patch)
               : status;
}

static meshsync_status patch_run(struct patcher *patcher)
{
    const uint64_t size = patcher->file->root.size;
    meshsync_status status =
        patch_estimate(patcher, &(struct msy_content_root){.size = 0}, &patcher->whole_bytes);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? msy_packs_add_hashed(patcher->packs, patcher->file)
                                        : status;
    }
    if (patcher->whole_bytes > patch_worthwhile_bytes(size)) {
        patcher->whole_bytes = size;
    }
    status = patch_draft_all(patcher);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? patch_upload_whole(patcher) : status;
    }
    status = patch_upload(patcher, &patcher->patch);
    return status == MESHSYNC_OK && patch_is_enough(patcher, &patcher->shortcut)
               ? patch_upload(patcher, &patcher->shortcut)
               : status;
}

meshsync_status msy_packs_add_patched(struct msy_packs *packs, struct msy_pack_file *file,
                                      struct msy_pack_patching *patching)
{
    if (msy_packs_have(packs, &file->root)) {
        return packs->failed;
    }
    struct patcher *patcher = msy_new(packs->alloc, sizeof *patcher);
    if (patcher == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *patcher = (struct patcher){.packs = packs, .file = file, .patching = patching};
    patcher->target.plain =
        msy_pack_shared_file_init(&patcher->target_file, file->fd, file->root.size);
    patcher->base_file.fd = patcher->patch.file.fd = patcher->shortcut.file.fd =
        patcher->whole.file.fd = -1;
    if (patching->is_related && msy_root_compare(patching->bases, &file->root) != 0) {
        patching->spent[0] = patching->bases[0];
    }
    const meshsync_status status = patch_run(patcher);
    msy_fs_close(patcher->base_file.fd);
    msy_fs_close(patcher->patch.file.fd);
    msy_fs_close(patcher->shortcut.file.fd);
    msy_fs_close(patcher->whole.file.fd);
    msy_free(packs->alloc, patcher, sizeof *patcher);
    return status;
}
