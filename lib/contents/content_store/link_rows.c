/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes links by target, base and patch, and keeps linked contents in step with each other. */
#include "content_store/link_rows.h"

#include "content_store/format.h"
#include "content_store/patch_candidates.h"
#include "content_store/placement.h"

/* Only the row of the patch has a value: target, base, `is_verified` and `position`. */
enum { LINK_VALUE_BYTES = 2 * MSY_CS_ROOT_BYTES + 2 };

static meshsync_bytes link_key(const struct msy_content_root *root, enum msy_cs_role role,
                               const struct msy_content_root *patch, struct msy_cs_key *key)
{
    msy_cs_key_init(key, MSY_CS_LINKS);
    msy_cs_key_add_root(key, root);
    key->data[key->len++] = (uint8_t)role;
    if (role != MSY_CS_AS_PATCH) {
        msy_cs_key_add_root(key, patch);
    }
    return msy_cs_bytes(key);
}

bool msy_cs_link_get(struct msy_cstore *store, const struct msy_content_root *patch,
                     struct msy_cs_link *link)
{
    struct msy_cs_key key;
    meshsync_bytes value;
    if (!msy_cs_get(store, link_key(patch, MSY_CS_AS_PATCH, NULL, &key), &value)) {
        return false;
    }
    const uint8_t *data = msy_cs_tail(store, value, LINK_VALUE_BYTES);
    link->is.patch = *patch;
    msy_cs_root_decode(data, &link->is.target);
    msy_cs_root_decode(data + MSY_CS_ROOT_BYTES, &link->is.base);
    link->is.is_verified = data[LINK_VALUE_BYTES - 2] != 0;
    link->position = data[LINK_VALUE_BYTES - 1];
    return msy_cs_ok(store);
}

static void link_put(struct msy_cstore *store, const struct msy_cs_link *link)
{
    const struct msy_cstore_link *is = &link->is;
    const meshsync_bytes none = {NULL, 0};
    uint8_t value[LINK_VALUE_BYTES];
    struct msy_cs_key key;
    msy_cs_root_encode(&is->target, value);
    msy_cs_root_encode(&is->base, value + MSY_CS_ROOT_BYTES);
    value[LINK_VALUE_BYTES - 2] = is->is_verified;
    value[LINK_VALUE_BYTES - 1] = link->position;
    msy_cs_put(store, link_key(&is->patch, MSY_CS_AS_PATCH, NULL, &key),
               msy_bytes(value, sizeof value));
    msy_cs_put(store, link_key(&is->target, MSY_CS_AS_TARGET, &is->patch, &key), none);
    if (is->base.size > 0) {
        msy_cs_put(store, link_key(&is->base, MSY_CS_AS_BASE, &is->patch, &key), none);
    }
}

static void link_delete(struct msy_cstore *store, const struct msy_cstore_link *link)
{
    struct msy_cs_key key;
    msy_cs_delete(store, link_key(&link->patch, MSY_CS_AS_PATCH, NULL, &key));
    msy_cs_delete(store, link_key(&link->target, MSY_CS_AS_TARGET, &link->patch, &key));
    msy_cs_delete(store, link_key(&link->base, MSY_CS_AS_BASE, &link->patch, &key));
}

bool msy_cs_link_next(struct msy_cstore *store, const struct msy_content_root *root,
                      enum msy_cs_role role, struct msy_cs_link *link)
{
    struct msy_cs_key key;
    struct msy_content_root patch;
    struct msy_store_row row = {.key = link_key(root, role, &link->is.patch, &key)};
    if (!msy_cs_next(store, msy_bytes(key.data, 2 + MSY_CS_ROOT_BYTES), &row)) {
        return false;
    }
    msy_cs_tail_root(store, row.key, &patch);
    return msy_cs_check(store, msy_cs_link_get(store, &patch, link) ? MESHSYNC_OK
                                                                    : MESHSYNC_E_STORE_CORRUPT);
}

bool msy_cs_dependant_next(struct msy_cstore *store, const struct msy_content_root *root,
                           struct msy_cs_link *link)
{
    /* No patch is its own base, so the link of the root itself can come last. */
    if (msy_cs_root_equal(&link->is.patch, root)) {
        return false;
    }
    while (msy_cs_link_next(store, root, MSY_CS_AS_BASE, link)) {
        if (link->position != 0) {
            return true;
        }
    }
    return msy_cs_link_get(store, root, link) && link->position != 0;
}

bool msy_cs_own_link(struct msy_cstore *store, const struct msy_content_root *target,
                     struct msy_cs_link *link)
{
    memset(link, 0, sizeof *link);
    while (msy_cs_link_next(store, target, MSY_CS_AS_TARGET, link)) {
        if (link->position != 0) {
            return true;
        }
    }
    memset(link, 0, sizeof *link);
    return false;
}

void msy_cs_lineage_of(struct msy_cstore *store, const struct msy_content_root *root, bool is_whole,
                       struct msy_cs_lineage *lineage)
{
    struct msy_cs_link link;
    memset(lineage, 0, sizeof *lineage);
    lineage->first = *root;
    while (msy_cs_own_link(store, &lineage->first, &link) &&
           msy_cs_check(store, lineage->count < MSY_PATCH_CHAIN_MAX ? MESHSYNC_OK
                                                                    : MESHSYNC_E_STORE_CORRUPT)) {
        struct msy_cs_record base;
        memmove(lineage->patches + 1, lineage->patches, lineage->count++ * sizeof link.is.patch);
        lineage->patches[0] = link.is.patch;
        lineage->first = link.is.base;
        msy_cs_load(store, &link.is.base, &base);
        if (!is_whole && msy_cs_has_file(&base.is, base.root.size)) {
            return;
        }
    }
}

/* ---- Following the changes of records ---- */

static bool link_depends(const struct msy_cs_fields *fields, uint64_t size)
{
    return (fields->flags & MSY_CS_PATCHED) != 0 && !msy_cs_has_file(fields, size);
}

/* The flags that a target gives to the base and the patch of its own link. */
static uint64_t link_demand(const struct msy_cs_fields *fields, uint64_t size)
{
    if (!link_depends(fields, size)) {
        return (fields->flags & MSY_CS_PATCHED) != 0 ? MSY_CS_LINKED : 0;
    }
    return MSY_CS_LINKED | MSY_CS_NEEDED | (msy_cs_must_stay(fields) ? MSY_CS_FIRM : 0);
}

static void link_review_demand(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_link link = {.position = 0};
    struct msy_cs_record record;
    uint64_t flags = 0;
    while ((flags & MSY_CS_FIRM) == 0 && msy_cs_dependant_next(store, root, &link)) {
        msy_cs_load(store, &link.is.target, &record);
        flags |= link_demand(&record.is, record.root.size);
    }
    msy_cs_load(store, root, &record);
    record.is.flags = (record.is.flags & ~(MSY_CS_LINKED | MSY_CS_NEEDED | MSY_CS_FIRM)) | flags;
    msy_cs_save(store, &record);
}

void msy_cs_link_discard(struct msy_cstore *store, const struct msy_content_root *root,
                         uint64_t flags_if_held)
{
    struct msy_cs_record patch;
    msy_cs_load(store, root, &patch);
    patch.is.flags &= ~(uint64_t)MSY_CS_IS_PATCH;
    if (!msy_cs_is_users_file(&patch.is) && (patch.is.flags & MSY_CS_NEEDED) == 0) {
        msy_cs_drop_bytes(store, &patch);
        msy_cs_drop_lists(store, &patch);
        msy_cs_dequeue(store, &patch);
        patch.is.flags = msy_cs_is_held(store, root) ? flags_if_held : 0;
    }
    msy_cs_save(store, &patch);
}

static void link_follow_target(struct msy_cstore *store, const struct msy_cs_record *target)
{
    struct msy_cs_link link;
    struct msy_cs_record patch;
    if (!msy_cs_own_link(store, &target->root, &link)) {
        (void)msy_cs_check(store, MESHSYNC_E_STORE_CORRUPT);
        return;
    }
    if ((target->is.flags & MSY_CS_PATCHED) == 0) {
        link.position = 0;
        link_put(store, &link);
    }
    link_review_demand(store, &link.is.base);
    link_review_demand(store, &link.is.patch);
    msy_cs_load(store, &link.is.patch, &patch);
    /* A rebuilt index keeps every content until it has learnt the uses. */
    if (link.position == 0 && msy_cs_is_cache(&patch.is) && !msy_cs_is_held(store, &patch.root)) {
        msy_cs_link_discard(store, &patch.root, 0);
    }
}

/* No hash tells which bytes of a dependant the lost ones affect, so all count as absent. Its link
 * stays, and a read reinstates the chunks that pass verification. */
static void link_follow_loss(struct msy_cstore *store, const struct msy_content_root *root)
{
    for (struct msy_cs_link link = {.position = 0}; msy_cs_dependant_next(store, root, &link);) {
        struct msy_cs_record target;
        msy_cs_load(store, &link.is.target, &target);
        if (!link_depends(&target.is, target.root.size)) {
            target.is.flags &= ~(uint64_t)MSY_CS_PATCHED;
        } else if (target.is.file == 0) {
            msy_cs_forget_link_ranges(store, &target);
            msy_cs_requeue(store, &target);
        }
        msy_cs_save(store, &target);
    }
}

void msy_cs_links_prepare(struct msy_cs_record *record)
{
    struct msy_cs_fields *is = &record->is;
    /* It was repaired, perhaps because its link is damaged. */
    if ((is->flags & MSY_CS_DAMAGED) != 0 && msy_cs_has_file(is, record->root.size)) {
        is->flags &= ~(uint64_t)MSY_CS_PATCHED;
    }
    if (msy_cs_has_bytes(&record->was) && !msy_cs_has_bytes(is) &&
        (is->flags & MSY_CS_LINKED) == 0) {
        is->flags &= ~(uint64_t)MSY_CS_IS_PATCH;
    }
    if (!msy_cs_is_local(record)) {
        is->flags &= ~MSY_CS_JUDGED;
    }
}

void msy_cs_links_follow(struct msy_cstore *store, struct msy_cs_record *record,
                         const struct msy_cs_fields *was)
{
    const struct msy_content_root root = record->root;
    const struct msy_cs_fields *is = &record->is;
    struct msy_cs_link link;
    msy_cs_sizes_follow(store, record, was);
    if (link_demand(is, root.size) != link_demand(was, root.size)) {
        link_follow_target(store, record);
    }
    if ((was->flags & MSY_CS_LINKED) != 0 && is->stored_bytes < was->stored_bytes) {
        link_follow_loss(store, &root);
    }
    if ((was->flags & ~is->flags & MSY_CS_IS_PATCH) != 0 && msy_cs_link_get(store, &root, &link)) {
        link_delete(store, &link.is);
    }
    msy_cs_load(store, &root, record);
}

/* ---- Adding and deleting ---- */

static bool link_is_erased(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_load(store, root, &record);
    return (record.is.flags & MSY_CS_ERASED) != 0;
}

void msy_cs_link_record(struct msy_cstore *store, const struct msy_cstore_link *link)
{
    struct msy_cs_link old;
    struct msy_cs_record patch;
    if (link_is_erased(store, &link->target) || link_is_erased(store, &link->base)) {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
    if (msy_cs_link_get(store, &link->patch, &old)) {
        if (old.is.is_verified) {
            (void)msy_cs_check(store, msy_cs_link_agrees(&old.is, link) ? MESHSYNC_OK
                                                                        : MESHSYNC_E_INVALID);
            return;
        }
        link_delete(store, &old.is);
    }
    (void)msy_cs_check_errno(store, msy_cs_ok(store) ? msy_cs_format_mark_patches(store) : 0);
    link_put(store, &(struct msy_cs_link){.is = *link});
    msy_cs_load(store, &link->patch, &patch);
    patch.is.flags = (patch.is.flags & ~(uint64_t)MSY_CS_ERASED) | MSY_CS_IS_PATCH;
    msy_cs_refresh(store, &patch);
    msy_cs_save(store, &patch);
}

void msy_cs_link_own(struct msy_cstore *store, const struct msy_cs_link *link)
{
    struct msy_cs_record target;
    msy_cs_load(store, &link->is.target, &target);
    if (!msy_cs_has_file(&target.is, target.root.size)) {
        msy_cs_drop_bytes(store, &target);
        target.is.stored_bytes = target.root.size;
    }
    link_put(store, link);
    target.is.flags = (target.is.flags & ~(uint64_t)MSY_CS_DAMAGED) | MSY_CS_PATCHED;
    msy_cs_save(store, &target);
}

void msy_cs_links_erase(struct msy_cstore *store, const struct msy_content_root *root)
{
    static const enum msy_cs_role roles[] = {MSY_CS_AS_TARGET, MSY_CS_AS_BASE};
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        struct msy_cs_link link = {.position = 0};
        while (msy_cs_link_next(store, root, roles[i], &link)) {
            msy_cs_link_discard(store, &link.is.patch, MSY_CS_ERASED);
        }
    }
}
