/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up links, and records and forgets those that the store does not depend on. */
#include "content_store/links.h"

#include "content_store/ingest.h"
#include "content_store/patched.h"

static meshsync_status link_end_lookup(struct msy_cstore *store, meshsync_status status,
                                       const struct msy_cs_link *found,
                                       struct msy_cstore_link *link)
{
    if (msy_cs_check(store, status)) {
        *link = found->is;
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_link_next(struct msy_cstore *store,
                                     const struct msy_content_root *target,
                                     struct msy_cstore_link *link)
{
    struct msy_cs_link found = {.is = *link};
    msy_cs_begin(store);
    const bool exists = msy_cs_link_next(store, target, MSY_CS_AS_TARGET, &found);
    return link_end_lookup(store, exists ? MESHSYNC_OK : MESHSYNC_E_END, &found, link);
}

meshsync_status msy_cstore_link_of_patch(struct msy_cstore *store,
                                         const struct msy_content_root *patch,
                                         struct msy_cstore_link *link)
{
    struct msy_cs_link found = {.position = 0};
    msy_cs_begin(store);
    const bool exists = msy_cs_link_get(store, patch, &found);
    return link_end_lookup(store, exists ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND, &found, link);
}

meshsync_status msy_cstore_own_link(struct msy_cstore *store, const struct msy_content_root *target,
                                    struct msy_cstore_link *link)
{
    struct msy_cs_link found;
    msy_cs_begin(store);
    const bool exists = msy_cs_own_link(store, target, &found);
    return link_end_lookup(store, exists ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND, &found, link);
}

meshsync_status msy_cstore_dependant_next(struct msy_cstore *store,
                                          const struct msy_content_root *root,
                                          struct msy_cstore_link *link)
{
    struct msy_cs_link found = {.is = *link};
    msy_cs_begin(store);
    const bool exists = msy_cs_dependant_next(store, root, &found);
    return link_end_lookup(store, exists ? MESHSYNC_OK : MESHSYNC_E_END, &found, link);
}

meshsync_status msy_cstore_link_expect(struct msy_cstore *store, const struct msy_cstore_link *link)
{
    struct msy_cstore_link claim = *link;
    struct msy_cs_link old;
    struct msy_cs_record patch;
    claim.is_verified = false;
    if (link->patch.size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        msy_cs_root_equal(&link->patch, &link->target) ||
        msy_cs_root_equal(&link->patch, &link->base)) {
        return MESHSYNC_E_INVALID;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, &link->patch, &patch);
    if (msy_cs_link_get(store, &link->patch, &old)) {
        (void)msy_cs_check(store,
                           msy_cs_link_agrees(&old.is, link) ? MESHSYNC_OK : MESHSYNC_E_INVALID);
    } else if (msy_cs_is_users_file(&patch.is) || msy_cs_has_bytes(&patch.is) ||
               !msy_cs_is_cache(&patch.is)) {
        (void)msy_cs_check(store, MESHSYNC_E_INVALID);
    }
    msy_cs_link_record(store, &claim);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_link_drop(struct msy_cstore *store, const struct msy_cstore_link *link)
{
    struct msy_cs_link found;
    msy_cs_begin_update(store);
    if (msy_cs_link_get(store, &link->patch, &found) && found.position == 0) {
        msy_cs_link_discard(store, &link->patch, 0);
    }
    return msy_cs_end(store);
}

void msy_cstore_patch_source_init(struct msy_cstore_patch_source *source, struct msy_cstore *store,
                                  const struct msy_content_root *root)
{
    msy_cs_source_init(source, store, root);
}

meshsync_status msy_cstore_patch_writer_new(struct msy_cstore *store,
                                            struct msy_cstore_writer **writer)
{
    return msy_cs_receiver_new(store, NULL, writer);
}
