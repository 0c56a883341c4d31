/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the keys of a space's erasures, and compares them with a version. */
#include "workcopy/erased.h"

#include "api/read.h"
#include "base/path_encoding.h"
#include "folder/names.h"
#include "state/erasure_list.h"
#include "workcopy/versions.h"

static meshsync_status erased_add_change(struct msy_wc_call *call, const char *collection,
                                         struct msy_erased *erased, struct msy_wc_listing *keys)
{
    const struct msy_pathlog_change *change = erased->change;
    struct msy_change_header *header = &erased->pathlog.parsed->header;
    const uint8_t *signature = NULL;
    meshsync_bytes head, body, key;
    meshsync_status status =
        msy_change_parse_header(change->bytes, header, &head, &signature, &body);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        uint8_t text[MESHSYNC_PATH_BYTES_MAX + 1];
        struct msy_pathlog_decoded op;
        msy_pathlog_read(change, &change->ops[i], &op);
        if (msy_bytes_equal(change->collections[change->ops[i].collection],
                            msy_key_name(collection)) &&
            op.path.len < sizeof text && msy_path_next(&op.path, text, &key)) {
            text[key.len] = '\0';
            status = msy_wc_listing_add(call, keys,
                                        &(struct msy_wc_entry){.path = (const char *)text,
                                                               .kind = MSY_CONTENT_FILE,
                                                               .stamp = header->hlc});
        }
    }
    return status;
}

static meshsync_status erased_read(struct msy_wc_call *call, const char *collection,
                                   struct msy_wc_listing *keys)
{
    meshsync_snapshot *handle = NULL, *snapshot = NULL;
    struct msy_erased erased;
    meshsync_status status = meshsync_snapshot_open(call->space, &handle, NULL);
    status = status == MESHSYNC_OK ? msy_read_acquire(handle, &snapshot, NULL) : status;
    if (status == MESHSYNC_OK) {
        status = msy_erased_init(&erased, call->alloc, snapshot->txn, snapshot->view.space);
        while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
            if (erased.change->authorized && !erased.change->discarded) {
                status = erased_add_change(call, collection, &erased, keys);
            }
        }
        msy_erased_fini(&erased);
        status = msy_read_release(snapshot, status);
    }
    meshsync_snapshot_close(handle);
    return status == MESHSYNC_E_END
               ? msy_wc_listing_finish(call, keys)
               : msy_fail(call->error, status, "cannot read the erasures of '%s': %s", call->shown,
                          meshsync_strerror(status));
}

meshsync_status msy_wc_erased_keys(struct msy_wc_call *call, const char *collection,
                                   struct msy_wc_listing *keys)
{
    struct msy_wc_listing all = {0};
    struct msy_wc_entry last, next;
    meshsync_status status = erased_read(call, collection, &all);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < all.count;) {
        msy_wc_listing_at(&all, i, &last);
        while (++i < all.count) {
            msy_wc_listing_at(&all, i, &next);
            if (strcmp(next.path, last.path) != 0) {
                break;
            }
            last.stamp = next.stamp > last.stamp ? next.stamp : last.stamp;
        }
        status = msy_wc_listing_add(call, keys, &last);
    }
    msy_wc_listing_fini(&all);
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, keys) : status;
}

/* A key may have been written again since its erasure. The version's tag shows that exactly. */
static meshsync_status erased_select(struct msy_wc_call *call, const char *collection,
                                     const char *id, const struct msy_wc_listing *saved,
                                     const struct msy_wc_listing *keys,
                                     struct msy_wc_listing *erased)
{
    struct msy_wc_version *version = msy_new(call->alloc, sizeof *version);
    meshsync_snapshot *tag = NULL;
    if (version == NULL) {
        return msy_wc_no_memory(call);
    }
    const uint64_t hlc = msy_wc_version_get(call, id, version) == MESHSYNC_OK ? version->hlc : 0;
    msy_free(call->alloc, version, sizeof *version);
    meshsync_status status = meshsync_snapshot_open_at(call->space, id, &tag, call->error);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < saved->count; i++) {
        struct msy_wc_entry entry, erasure;
        struct msy_file_key buffer;
        meshsync_entry found;
        msy_wc_listing_at(saved, i, &entry);
        const meshsync_bytes key = msy_file_key_of(msy_key_name(entry.path), &buffer);
        buffer.data[key.len] = '\0';
        if (!msy_wc_listing_find(keys, (const char *)buffer.data, &erasure) ||
            (tag == NULL && erasure.stamp < hlc)) {
            continue;
        }
        status = tag == NULL ? MESHSYNC_E_NOT_FOUND
                             : meshsync_get(tag, collection, &(meshsync_path){&key, 1}, &found,
                                            call->error);
        status = status == MESHSYNC_E_NOT_FOUND ? msy_wc_listing_add(call, erased, &entry) : status;
    }
    meshsync_snapshot_close(tag);
    return status;
}

meshsync_status msy_wc_erased_files(struct msy_wc_call *call, const char *collection,
                                    const char *id, const struct msy_wc_listing *saved,
                                    struct msy_wc_listing *erased)
{
    struct msy_wc_listing keys = {0};
    meshsync_status status =
        saved->count > 0 ? msy_wc_erased_keys(call, collection, &keys) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && keys.count > 0) {
        status = erased_select(call, collection, id, saved, &keys, erased);
    }
    msy_wc_listing_fini(&keys);
    erased->is_file = saved->is_file;
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, erased) : status;
}
