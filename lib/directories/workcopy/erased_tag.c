/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a tag with the keys of its space's erasures, and with its own digest. */
#include "workcopy/erased_tag.h"

#include "api/check_arguments.h"
#include "state/state.h"
#include "workcopy/erased.h"

enum { ERASED_TYPED_KEY = 0xf8 /* The first byte of a table's keys. */ };

meshsync_status msy_erased_tag_count(meshsync_space *space, meshsync_snapshot *snapshot,
                                     const char *collection, uint32_t *count, meshsync_error *error)
{
    meshsync_space *own = NULL;
    struct msy_wc_listing keys = {0};
    meshsync_status status = msy_check_space(space, &own, error);
    struct msy_wc_call *call =
        status == MESHSYNC_OK ? msy_new(&own->node->alloc, sizeof *call) : NULL;
    *count = 0;
    if (call == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    call->alloc = &own->node->alloc;
    call->error = error;
    call->space = space;
    call->shown = msy_wc_show(own->name, call->place.shown);
    call->record.dir_fd = -1;
    status = msy_wc_erased_keys(call, collection, &keys);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < keys.count; i++) {
        struct msy_wc_entry erased;
        meshsync_entry found;
        msy_wc_listing_at(&keys, i, &erased);
        const meshsync_bytes key = msy_key_name(erased.path);
        if (key.len > 0 && key.data[0] != ERASED_TYPED_KEY) {
            status = meshsync_get(snapshot, collection, &(meshsync_path){&key, 1}, &found, error);
            *count += status == MESHSYNC_E_NOT_FOUND;
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            meshsync_snapshot_release(snapshot);
        }
    }
    msy_wc_listing_fini(&keys);
    msy_free(call->alloc, call, sizeof *call);
    return status;
}

meshsync_status msy_erased_tag_verify(meshsync_space *space, const char *name, bool *is_intact,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag;
    struct msy_cut cut;
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    uint64_t entries = 0;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_node_begin_long_read(space->node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    msy_cut_init(&cut, &space->node->alloc);
    status = msy_tag_resolve(txn, number, name, &tag, error);
    status = status == MESHSYNC_OK ? msy_tag_cut(txn, number, &tag, &cut, error) : status;
    status =
        status == MESHSYNC_OK ? msy_tag_digest(txn, number, &tag, &cut, digest, &entries) : status;
    *is_intact = status == MESHSYNC_OK && memcmp(digest, tag.digest, sizeof digest) == 0;
    msy_cut_fini(&cut);
    msy_node_end_read(txn);
    return status;
}
