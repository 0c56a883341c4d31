/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds own links from the footers of patches. A footer is only a claim, so each target is
 * decoded and hashed, which also gives its lists. */
#include "content_store/link_rebuild.h"

#include "content_store/patched.h"
#include "content_store/placement.h"
#include "content_store/read.h"

struct relink {
    struct msy_cstore *store;
    struct msy_cs_link link;
};

/* Anything else is a verdict on the bytes, not a failure of this machine. */
static meshsync_status relink_failure(meshsync_status status)
{
    return status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_STORE_VERSION ||
                   status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_LIMIT
               ? MESHSYNC_OK
               : status;
}

/* Appends a struct msy_cstore_link for each content that ends like a patch with a base. */
static meshsync_status relink_list(struct msy_cstore *store, struct msy_buf *links)
{
    struct msy_cstore_info info = {.is_stored = false};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_cstore_next(store, &info)) == MESHSYNC_OK) {
        uint8_t tail[MSY_PATCH_FOOTER_BYTES];
        struct msy_patch_footer footer;
        status =
            msy_cs_read_local(store, &info.root, info.root.size - sizeof tail, tail, sizeof tail);
        if (status == MESHSYNC_OK &&
            msy_patch_footer_decode(msy_bytes(tail, sizeof tail), &footer, NULL) == MESHSYNC_OK &&
            footer.base.size > 0) {
            const struct msy_cstore_link link = {footer.target, footer.base, info.root, true};
            status = msy_buf_append(links, &link, sizeof link);
        }
        status = relink_failure(status);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status relink_ignore(void *user, uint64_t offset, meshsync_bytes chunks)
{
    (void)user;
    (void)offset;
    (void)chunks;
    return MESHSYNC_OK;
}

static meshsync_status relink_put_node(void *user, const struct msy_content_root *root,
                                       meshsync_bytes node)
{
    const struct relink *relink = user;
    struct msy_cs_record record;
    msy_cs_begin_update(relink->store);
    msy_cs_load(relink->store, &relink->link.is.target, &record);
    msy_cs_put_list(relink->store, &record, root->id, node);
    msy_cs_save(relink->store, &record);
    return msy_cs_end(relink->store);
}

static meshsync_status relink_publish(const struct relink *relink, bool is_verified)
{
    struct msy_cstore *store = relink->store;
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    if (is_verified) {
        msy_cs_link_record(store, &relink->link.is);
        msy_cs_link_own(store, &relink->link);
    }
    msy_cs_load(store, &relink->link.is.target, &record);
    if (is_verified) {
        record.is.flags |= MSY_CSTORE_KEEP | MSY_CSTORE_OWN_COPY;
        msy_cs_refresh(store, &record);
    } else {
        msy_cs_drop_lists(store, &record);
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

/* Links an absent target whose base is reached by exactly `depth` patches. */
static meshsync_status relink_one(struct relink *relink, uint32_t depth, bool *has_linked)
{
    struct msy_cstore *store = relink->store;
    const struct msy_cstore_link *link = &relink->link.is;
    struct msy_cs_lineage lineage;
    struct msy_cs_record target;
    struct msy_cs_record base;
    struct msy_cs_decoder *decoder = NULL;
    msy_cs_begin(store);
    msy_cs_load(store, &link->target, &target);
    msy_cs_load(store, &link->base, &base);
    msy_cs_lineage_of(store, &link->base, true, &lineage);
    meshsync_status status = msy_cs_end(store);
    if (status != MESHSYNC_OK || msy_cs_has_bytes(&target.is) || !msy_cs_is_stored(&base) ||
        lineage.count != depth) {
        return status;
    }
    const struct msy_patch_sink sink = {relink_ignore, relink_put_node, relink};
    lineage.patches[lineage.count++] = link->patch;
    relink->link.position = (uint8_t)lineage.count;
    status = msy_cs_decoder_new(store, &lineage, &decoder);
    status = status == MESHSYNC_OK
                 ? msy_patch_apply(store->options.alloc, &decoder->chain, 0, &sink, NULL)
                 : status;
    msy_cs_decoder_free(decoder);
    *has_linked = *has_linked || status == MESHSYNC_OK;
    return relink_failure(status) == MESHSYNC_OK ? relink_publish(relink, status == MESHSYNC_OK)
                                                 : status;
}

meshsync_status msy_cs_rebuild_links(struct msy_cstore *store)
{
    struct relink relink = {.store = store};
    struct msy_buf links;
    bool has_linked = true;
    msy_buf_init(&links, store->options.alloc, SIZE_MAX / 2);
    meshsync_status status = relink_list(store, &links);
    /* A target may have several patches. Only the shortest lineage is sure to be within bounds. */
    for (uint32_t depth = 0; depth < MSY_CS_LINEAGE_MAX && has_linked; depth++) {
        has_linked = false;
        for (size_t at = 0; at < links.len && status == MESHSYNC_OK; at += sizeof relink.link.is) {
            memcpy(&relink.link.is, links.data + at, sizeof relink.link.is);
            status = relink_one(&relink, depth, &has_linked);
        }
    }
    msy_buf_fini(&links);
    return status;
}
