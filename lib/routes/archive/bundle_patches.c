/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the bases that a node holds, and chooses among those of the reader. */
#include "archive/bundle_patches.h"

#include <stdlib.h>

#include "archive/bundle_file.h"
#include "wire/message.h"

enum {
    HELD_BYTES_MIN = 1 << 20, /* Listing smaller files would cost more than their patches save. */
    HELD_COUNT_MAX = 16384,   /* They fit in one message. */
    HELD_USES_MAX = 8,        /* Of one content. Further copies of a file add little. */
    HELD_ANCESTORS_MAX = 256  /* How far a reader may be behind in a series of new paths. */
};

struct held_place {
    uint8_t hash[16];
    struct msy_content_root root;
};

meshsync_status msy_bundle_put_held(struct msy_cstore *store, struct msy_buf *out)
{
    static const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {BUNDLE_MESSAGE_HELD};
    struct msy_cstore_info info = {.flags = 0};
    uint8_t bytes[MSY_ROOT_BYTES];
    if (store == NULL || !msy_patch_is_enabled()) {
        return MESHSYNC_OK;
    }
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, head, sizeof head);
    for (size_t count = 0; count < HELD_COUNT_MAX;) {
        const meshsync_status status = msy_cstore_next(store, &info);
        if (status == MESHSYNC_E_END) {
            break;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (info.is_live && info.is_local && info.root.size >= HELD_BYTES_MIN) {
            (void)msy_buf_append(out, msy_root_write(&info.root, bytes).data, sizeof bytes);
            count++;
        }
    }
    return msy_message_finish(out, start);
}

void msy_bundle_bases_init(struct msy_bundle_bases *bases, struct msy_alloc *alloc)
{
    msy_buf_init(&bases->roots, alloc, HELD_COUNT_MAX * sizeof(struct msy_content_root));
    msy_buf_init(&bases->places, alloc, sizeof(struct held_place) * HELD_COUNT_MAX * HELD_USES_MAX);
}

void msy_bundle_bases_fini(struct msy_bundle_bases *bases)
{
    msy_buf_fini(&bases->roots);
    msy_buf_fini(&bases->places);
}

static int held_by_root(const void *left, const void *right)
{
    return msy_root_compare(left, right);
}

static int held_by_place(const void *left, const void *right)
{
    return memcmp(left, right, sizeof((struct held_place *)NULL)->hash);
}

/* A patch reveals its base, so only a content that the space uses may be one. */
static meshsync_status held_add(struct msy_bundle_bases *bases, struct msy_cstore *store,
                                const struct msy_content_root *root)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    struct msy_cstore_info info;
    meshsync_status status = msy_cstore_info(store, root, &info);
    if (status != MESHSYNC_OK || !info.is_local || !info.is_used) {
        return status;
    }
    status = msy_buf_append(&bases->roots, root, sizeof *root);
    for (size_t i = 0; i < HELD_USES_MAX && status == MESHSYNC_OK; i++) {
        struct held_place place = {.root = *root};
        status = msy_cstore_use_next(store, root, &use);
        if (status == MESHSYNC_OK) {
            memcpy(place.hash, use.place_hash, sizeof place.hash);
            status = msy_buf_append(&bases->places, &place, sizeof place);
        }
    }
    return msy_files_ended(status);
}

static void held_sort(struct msy_buf *items, size_t size,
                      int (*compare)(const void *, const void *))
{
    if (items->len > 0) {
        qsort(items->data, items->len / size, size, compare);
    }
}

meshsync_status msy_bundle_bases_read(struct msy_bundle_bases *bases, struct msy_cstore *store,
                                      meshsync_bytes held)
{
    struct msy_cursor in;
    if (store == NULL || !msy_patch_is_enabled()) {
        return MESHSYNC_OK;
    }
    if (bases->roots.len > 0 || held.len > (size_t)HELD_COUNT_MAX * MSY_ROOT_BYTES) {
        return MESHSYNC_E_PROTOCOL;
    }
    for (msy_cursor_init(&in, held); msy_cursor_left(&in) > 0;) {
        struct msy_content_root root;
        const meshsync_status status =
            msy_root_read(&in, &root) ? held_add(bases, store, &root) : MESHSYNC_E_PROTOCOL;
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    held_sort(&bases->roots, sizeof(struct msy_content_root), held_by_root);
    held_sort(&bases->places, sizeof(struct held_place), held_by_place);
    return MESHSYNC_OK;
}

static bool held_has(const struct msy_bundle_bases *bases, const struct msy_content_root *root)
{
    return bsearch(root, bases->roots.data, bases->roots.len / sizeof *root, sizeof *root,
                   held_by_root) != NULL;
}

/* Follows this node's own links, which also join the versions that have different paths. */
static bool held_find_ancestor(const struct msy_bundle_bases *bases, struct msy_cstore *store,
                               const struct msy_content_root *target, struct msy_content_root *base)
{
    *base = *target;
    for (size_t depth = 0; depth < HELD_ANCESTORS_MAX && base->size != 0; depth++) {
        const struct msy_content_root version = *base;
        struct msy_cstore_link link = {.is_verified = false};
        base->size = 0;
        while (msy_cstore_link_next(store, &version, &link) == MESHSYNC_OK) {
            *base = link.base.size != 0 ? link.base : *base;
            if (held_has(bases, base)) {
                return true;
            }
        }
    }
    return false;
}

static bool held_find_at_place(const struct msy_bundle_bases *bases, struct msy_cstore *store,
                               const struct msy_content_root *target, struct msy_content_root *base)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    const size_t count = bases->places.len / sizeof(struct held_place);
    for (size_t i = 0; count > 0 && i < HELD_USES_MAX; i++) {
        if (msy_cstore_use_next(store, target, &use) != MESHSYNC_OK) {
            return false;
        }
        const struct held_place *found =
            bsearch(use.place_hash, bases->places.data, count, sizeof *found, held_by_place);
        if (found != NULL) {
            *base = found->root;
            return true;
        }
    }
    return false;
}

static meshsync_status held_tick(void *archive, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_files_archive_tick(archive);
}

/* Without an owner, only a link that exists can serve. */
static meshsync_status held_get_link(struct msy_files_archive *archive, struct msy_cstore *store,
                                     const struct msy_content_root *target,
                                     const struct msy_content_root *base,
                                     struct msy_cstore_link *link)
{
    uint8_t roots[2 * MSY_ROOT_BYTES];
    const struct msy_files_request request = {.op = MSY_FILES_LINK,
                                              .flags =
                                                  archive->node->read_only ? MSY_FILES_DURABLE : 0,
                                              .data = {roots, sizeof roots},
                                              .progress = {.report = held_tick, .user = archive}};
    meshsync_error ignored = {.status = MESHSYNC_OK};
    *link = (struct msy_cstore_link){.is_verified = false};
    while (msy_cstore_link_next(store, target, link) == MESHSYNC_OK) {
        if (link->is_verified && msy_root_compare(&link->base, base) == 0) {
            return MESHSYNC_OK;
        }
    }
    (void)msy_root_write(target, roots);
    (void)msy_root_write(base, roots + MSY_ROOT_BYTES);
    return msy_requests_call(archive->space, &request, link, sizeof *link, &ignored);
}

meshsync_status msy_bundle_put_patch(struct msy_files_archive *archive, struct msy_cstore *store,
                                     const struct msy_bundle_bases *bases,
                                     const struct msy_content_root *target,
                                     const struct msy_content_root *named)
{
    struct msy_content_root base = *named;
    struct msy_cstore_link link;
    if (bases->roots.len == 0 || target->size < MSY_PATCH_TARGET_BYTES_MIN ||
        held_has(bases, target)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const bool has_base = held_has(bases, named) ||
                          held_find_at_place(bases, store, target, &base) ||
                          held_find_ancestor(bases, store, target, &base);
    if (!has_base) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const meshsync_status status = held_get_link(archive, store, target, &base, &link);
    if (status == MESHSYNC_OK) {
        return msy_files_archive_put_patch(archive, store, &link);
    }
    /* Writing the content whole reports whatever is really wrong. */
    return status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_E_NOT_FOUND;
}
