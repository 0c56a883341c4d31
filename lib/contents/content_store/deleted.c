/* SPDX-License-Identifier: Apache-2.0 */
/* Stores deletions by content, and their timers by time. Earlier releases ignore both. */
#include "content_store/deleted.h"

#include "content_store/index.h"

static meshsync_bytes deleted_key(const struct msy_content_root *root, struct msy_cs_key *key)
{
    msy_cs_key_init(key, MSY_CS_DELETIONS);
    msy_cs_key_add_root(key, root);
    return msy_cs_bytes(key);
}

static void deleted_set_timer(struct msy_cstore *store, const struct msy_content_root *root,
                              uint64_t at_ms)
{
    struct msy_cs_key key;
    msy_cs_key_numbered(&key, MSY_CS_TIMERS, at_ms);
    msy_cs_key_add_root(&key, root);
    msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(NULL, 0));
}

struct msy_cstore_deletion msy_cs_deletion(struct msy_cstore *store,
                                           const struct msy_content_root *root)
{
    struct msy_cs_key key;
    struct msy_cstore_deletion found;
    return msy_cs_get_numbers(store, deleted_key(root, &key), &found, sizeof found)
               ? found
               : (struct msy_cstore_deletion){0, 0};
}

meshsync_status msy_cstore_deletion_add(struct msy_cstore *store,
                                        const struct msy_content_root *root, uint64_t born_ms)
{
    struct msy_cs_key key;
    msy_cs_begin_update(store);
    const uint64_t now_ms = msy_cs_now(store);
    /* Deleting a young copy must not shorten the stay of the original. */
    const uint64_t lived_ms =
        msy_cs_max(now_ms - msy_cs_min(now_ms, born_ms), msy_cs_deletion(store, root).stay_ms);
    const struct msy_cstore_deletion deletion = {now_ms, msy_cs_min(lived_ms, MSY_CSTORE_OLD_MS)};
    msy_cs_put_numbers(store, deleted_key(root, &key), &deletion, sizeof deletion);
    deleted_set_timer(store, root, now_ms + deletion.stay_ms);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_deletion_get(struct msy_cstore *store,
                                        const struct msy_content_root *root,
                                        struct msy_cstore_deletion *deletion)
{
    msy_cs_begin(store);
    *deletion = msy_cs_deletion(store, root);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_deletion_take(struct msy_cstore *store, struct msy_content_root *root,
                                         uint64_t *wait_ms)
{
    struct msy_cs_key key;
    struct msy_store_row row = {0};
    msy_cs_key_init(&key, MSY_CS_TIMERS);
    msy_cs_begin_update(store);
    const uint64_t now_ms = msy_cs_now(store);
    *wait_ms = MSY_CSTORE_OLD_MS;
    if (msy_cs_next(store, msy_cs_bytes(&key), &row)) {
        const uint64_t at_ms = msy_get_be64(msy_cs_tail(store, row.key, 8 + MSY_CS_ROOT_BYTES));
        *wait_ms = msy_cs_min(*wait_ms, at_ms - msy_cs_min(at_ms, now_ms));
    }
    if (*wait_ms == 0) {
        msy_cs_tail_root(store, row.key, root);
        msy_cs_delete(store, row.key);
        const uint64_t end_ms = msy_cs_deletion(store, root).deleted_ms + MSY_CSTORE_OLD_MS;
        if (now_ms < end_ms) {
            deleted_set_timer(store, root, end_ms);
        } else {
            msy_cs_delete(store, deleted_key(root, &key));
        }
    }
    return msy_cs_end(store);
}
