/* SPDX-License-Identifier: Apache-2.0 */
/* Gives up the node's copies of the contents that a storage returns intact. */
#include "storage/pack_release.h"

#include "base/buf.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "storage/pack_decode.h"
#include "storage/pack_index.h"
#include "storage/pack_path.h"
#include "storage/pack_send.h"
#include "storage/state.h"

enum { RELEASE_SLICE_BYTES = MSY_FILES_SLICE_ITEMS * MSY_ROOT_BYTES };

struct release {
    struct msy_packs *packs;
    struct msy_files_space *own;
    meshsync_content_status status;
    struct msy_buf intact; /* The roots that were read back. */
    size_t count;
    struct msy_pack_want wants[MSY_FILES_SLICE_ITEMS];
};

static meshsync_status release_take(void *packs, struct msy_pack_want *want,
                                    const struct msy_pack_chunks *chunks)
{
    (void)want;
    ((struct msy_packs *)packs)->reported_bytes += chunks->range.end - chunks->range.first;
    return msy_packs_tick(packs);
}

static meshsync_status release_read_batch(struct release *release)
{
    const struct msy_pack_read read = {release->wants, release->count, release_take,
                                       release->packs};
    meshsync_status status = msy_packs_read(release->packs, &read);
    for (size_t i = 0; status == MESHSYNC_OK && i < release->count; i++) {
        const struct msy_pack_want *want = &release->wants[i];
        uint8_t root[MSY_ROOT_BYTES];
        if (want->done_bytes == want->root.size) {
            (void)msy_root_write(&want->root, root);
            status = msy_buf_append(&release->intact, root, sizeof root);
        }
    }
    release->count = 0;
    return status;
}

/* The node's copy may be the only intact one. Any damage fails the whole release, because it
 * makes the other contents of that pack count as missing too. */
static meshsync_status release_read_back(struct release *release)
{
    struct msy_cstore_info info = {.is_used = false};
    meshsync_status status = msy_packs_refresh(release->packs);
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_next(release->own->store, &info)) == MESHSYNC_OK) {
        if ((info.flags & MSY_CSTORE_KEEP) != 0 && msy_packs_have(release->packs, &info.root)) {
            release->wants[release->count++] = (struct msy_pack_want){
                .root = info.root, .range = {0, info.root.size}, .resumed_fd = -1};
        }
        status = release->count == MSY_FILES_SLICE_ITEMS ? release_read_batch(release) : status;
    }
    return status == MESHSYNC_E_END ? release_read_batch(release) : status;
}

static meshsync_status release_stored(struct release *release)
{
    struct msy_packs *packs = release->packs;
    meshsync_status status = release_read_back(release);
    const meshsync_bytes roots = msy_buf_bytes(&release->intact);
    for (size_t at = 0; status == MESHSYNC_OK && at < roots.len; at += RELEASE_SLICE_BYTES) {
        const size_t left = roots.len - at;
        const struct msy_files_request request = {
            .op = MSY_FILES_STORED,
            .data = msy_bytes((const uint8_t *)roots.data + at,
                              left < RELEASE_SLICE_BYTES ? left : RELEASE_SLICE_BYTES)};
        status = msy_requests_call(packs->storage->space, &request, NULL, 0, packs->error);
    }
    return status;
}

/* Returns E_END if no content awaits a hand-over. */
static meshsync_status release_count(struct release *release)
{
    static const struct msy_files_request query = {.op = MSY_FILES_STATUS};
    struct msy_packs *packs = release->packs;
    const meshsync_status status = msy_requests_call(
        packs->storage->space, &query, &release->status, sizeof release->status, packs->error);
    return status == MESHSYNC_OK && release->status.handover_count == 0 ? MESHSYNC_E_END : status;
}

/* Counts the changes that the log lacks. While there are any, the node keeps its copies, because a
 * prune deletes the contents that no change in the log refers to. */
static meshsync_status release_count_unsent(struct msy_packs *packs, uint64_t *unsent)
{
    struct msy_storage_state *state = packs->storage->state;
    meshsync_status status = msy_storage_read(packs->storage, packs->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_relay_view_open(&state->view, packs->error);
    status = status == MESHSYNC_OK
                 ? msy_relay_view_unsent(&state->view, &state->ledger.held.news, unsent)
                 : status;
    msy_relay_view_close(&state->view);
    return status;
}

static meshsync_status release_run(struct release *release)
{
    struct msy_packs *packs = release->packs;
    meshsync_space *space = packs->storage->space;
    uint64_t unsent = 0;
    meshsync_status status = msy_files_acquire(space, false, &release->own, packs->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_error_clear(packs->error);
        return MESHSYNC_E_END;
    }
    status = status == MESHSYNC_OK ? msy_packs_await_uses(packs) : status;
    status = status == MESHSYNC_OK ? release_count(release) : status;
    status = status == MESHSYNC_OK ? release_count_unsent(packs, &unsent) : status;
    status = status == MESHSYNC_OK && unsent == 0 ? release_stored(release) : status;
    status = status == MESHSYNC_OK ? release_count(release) : status;
    if (status == MESHSYNC_OK) {
        msy_log_write(&space->node->log, MSY_LOG_WARN, "packs",
                      "files that stay on this node, because the storage may lack them: %llu; "
                      "sync with the storage, and clean again",
                      (unsigned long long)release->status.handover_count);
    }
    return status;
}

meshsync_status msy_packs_release(struct msy_packs *packs)
{
    struct release *release = msy_new(packs->alloc, sizeof *release);
    if (release == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    release->packs = packs;
    msy_buf_init(&release->intact, packs->alloc, SIZE_MAX);
    const meshsync_status status = release_run(release);
    msy_files_release(release->own);
    msy_buf_fini(&release->intact);
    msy_free(packs->alloc, release, sizeof *release);
    return msy_files_ended(status);
}
