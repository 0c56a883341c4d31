/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches contents into the cache, and moves their files to the directory of a caller. */
#include "files/bulk_owner.h"

#include <fcntl.h>

#include "files/leases.h"
#include "fs/fs.h"

meshsync_status msy_bulk_gather(struct msy_files_space *own, meshsync_bytes data,
                                uint64_t deadline_ms, struct msy_files_state *state,
                                meshsync_error *error)
{
    struct msy_cstore_totals totals;
    struct msy_content_root root;
    struct msy_cursor in;
    if (data.len == 0 || data.len / 2 > (size_t)MSY_FILES_SLICE_ITEMS * MSY_ROOT_BYTES) {
        return MESHSYNC_E_PROTOCOL;
    }
    const struct msy_demand demand = {.roots = {data.data, data.len / 2},
                                      .bases = data.data + data.len / 2};
    meshsync_status status = msy_cstore_totals(own->store, &totals);
    for (msy_cursor_init(&in, demand.roots); status == MESHSYNC_OK && msy_cursor_left(&in) > 0;) {
        struct msy_cstore_info info;
        status = msy_root_read(&in, &root) ? msy_cstore_info(own->store, &root, &info)
                                           : MESHSYNC_E_PROTOCOL;
        if (status == MESHSYNC_OK && !info.is_complete && !info.is_pinned &&
            (info.flags & (MSY_CSTORE_KEEP | MSY_CSTORE_OUTBOUND)) == 0) {
            const uint32_t passing = root.size > totals.free_bytes / 2 ? MSY_CSTORE_PASSING : 0;
            status = msy_cstore_set_flags(own->store, &root, MSY_CSTORE_OUTBOUND | passing, 0);
        }
    }
    status =
        status == MESHSYNC_OK ? msy_leases_demand(own, &demand, deadline_ms, state, error) : status;
    /* If a relay was faster, the transfer must not miss a content once it is given away. */
    msy_cursor_init(&in, demand.roots);
    for (uint64_t i = 0; i < state->done_count && msy_root_read(&in, &root); i++) {
        msy_transfer_cancel_waited(own->files->transfer, own->space->number, root.id);
    }
    return status;
}

/* Returns NULL if the text has no end. */
static const char *bulk_read_text(struct msy_cursor *in)
{
    meshsync_bytes text;
    const size_t len = strnlen((const char *)in->at, msy_cursor_left(in));
    return msy_cursor_bytes(in, len + 1, &text) ? (const char *)text.data : NULL;
}

meshsync_status msy_bulk_take(struct msy_files_space *own, const struct msy_files_request *request,
                              struct msy_buf *reply)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_cursor in;
    for (msy_cursor_init(&in, request->data); status == MESHSYNC_OK && msy_cursor_left(&in) > 0;) {
        struct msy_content_root root;
        uint64_t mode = 0;
        const char *name =
            msy_root_read(&in, &root) && msy_cursor_varint(&in, &mode) ? bulk_read_text(&in) : NULL;
        if (name == NULL || strchr(name, '/') != NULL || mode > 0777 || request->fd < 0) {
            return MESHSYNC_E_PROTOCOL;
        }
        status = msy_cstore_give_away(own->store, &root, request->fd, name[0] != '\0' ? name : NULL,
                                      (uint32_t)mode);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_UNSUPPORTED) {
            status =
                name[0] != '\0' ? msy_buf_append_u8(reply, status == MESHSYNC_OK) : MESHSYNC_OK;
        }
    }
    /* Otherwise garbage collection does this. */
    (void)msy_cstore_release_packs(own->store, (request->flags & MSY_FILES_DURABLE) != 0);
    return status;
}

meshsync_status msy_bulk_lend(struct msy_files_space *own, const struct msy_files_request *request)
{
    struct msy_content_root root;
    struct msy_cstore_added added;
    struct msy_cstore_info info;
    struct msy_cursor in;
    msy_cursor_init(&in, request->data);
    const char *path = msy_root_read(&in, &root) ? bulk_read_text(&in) : NULL;
    if (path == NULL || path[0] != '/') {
        return MESHSYNC_E_PROTOCOL;
    }
    if (request->number == 0) {
        return msy_cstore_end_loan(own->store, &root);
    }
    meshsync_status status = msy_cstore_check_copies(own->store, &root);
    status = status == MESHSYNC_OK ? msy_cstore_info(own->store, &root, &info) : status;
    if (status != MESHSYNC_OK || info.is_local) {
        return status;
    }
    const struct msy_cstore_source source = {
        .fd = msy_fs_open_user(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW),
        .in_place = path,
        .borrowed = &root,
        .progress = request->progress};
    status = source.fd >= 0 ? msy_cstore_add_file(own->store, &source, &added, NULL)
                            : MESHSYNC_E_NOT_FOUND;
    msy_fs_close(source.fd);
    return status;
}
