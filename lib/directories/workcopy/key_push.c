/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the push of a job either hold or fail, whatever the members do meanwhile. */
#include "workcopy/key_push.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/check_arguments.h"
#include "api/tag_publish.h"
#include "files/wait_tag.h"
#include "node/write_key.h"
#include "storage/packs.h"
#include "workcopy/erased.h"
#include "workcopy/manifest.h"
#include "workcopy/storage.h"

enum { JOB_POLL_MS = 10 };

static meshsync_status job_read_erasures(struct msy_wc_call *call, uint64_t *last_hlc,
                                         uint32_t *count)
{
    struct msy_wc_listing keys = {.count = 0};
    struct msy_wc_entry key;
    const meshsync_status status =
        msy_wc_erased_keys(call, msy_wc_files_of(call->collection), &keys);
    *last_hlc = 0;
    *count = keys.count;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < keys.count; i++) {
        msy_wc_listing_at(&keys, i, &key);
        *last_hlc = key.stamp > *last_hlc ? key.stamp : *last_hlc;
    }
    msy_wc_listing_fini(&keys);
    return status;
}

static meshsync_status job_check_erasures(struct msy_wc_call *call)
{
    uint64_t last_hlc = 0;
    uint32_t count = 0;
    const meshsync_status status = job_read_erasures(call, &last_hlc, &count);
    if (status != MESHSYNC_OK ||
        (last_hlc == call->key.erased_hlc && count == call->key.erased_keys)) {
        return status;
    }
    /* The erasure has not waited for this job, and may have searched the packs before its uploads.
     * If this search fails, the next prune removes them. */
    if (call->storage.packs != NULL && msy_packs_uploaded_bytes(call->storage.packs) > 0 &&
        msy_storage_prepare(call->storage.session, call->error) == MESHSYNC_OK) {
        meshsync_error delay = {.status = MESHSYNC_OK};
        (void)msy_packs_erase(call->storage.packs, true, &delay);
    }
    return msy_fail(call->error, MESHSYNC_E_BUSY,
                    "a file of %s was erased during the push; push again", call->shown);
}

static meshsync_status job_check_key(struct msy_wc_call *call)
{
    enum msy_write_key state = MSY_WRITE_KEY_NONE;
    meshsync_space *space = NULL;
    meshsync_status status = msy_check_space(call->space, &space, call->error);
    if (status == MESHSYNC_OK) {
        status = msy_write_key_get(space, space->node->id, &state, call->error);
    }
    if (status != MESHSYNC_OK || state == MSY_WRITE_KEY_VALID) {
        return status;
    }
    return msy_fail(call->error, MESHSYNC_E_REFUSED,
                    "the write key for %s %s; ask the path's owner for a new one", call->shown,
                    state == MSY_WRITE_KEY_NONE ? "may only read" : "was revoked");
}

/* True if a member is connected. Sets *is_synced if this node has all changes of each one. */
static bool job_has_peer(const struct msy_wc_call *call, bool *is_synced)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    uint32_t count = 0;
    *is_synced = true;
    for (; meshsync_space_peer_at(call->space, count, &peer, NULL) == MESHSYNC_OK; count++) {
        *is_synced = *is_synced && peer.lag_changes != UINT64_MAX && peer.behind_changes == 0;
    }
    return count > 0;
}

static meshsync_status job_await_peers(struct msy_wc_call *call)
{
    struct msy_deadline deadline = msy_wc_deadline(call);
    meshsync_status status = MESHSYNC_OK;
    bool is_synced = false;
    while (status == MESHSYNC_OK && (!job_has_peer(call, &is_synced) || !is_synced)) {
        status = msy_wc_is_late(call, &deadline)
                     ? msy_fail(call->error, MESHSYNC_E_TIMEOUT,
                                "the machine that shares %s has stopped answering; push again",
                                call->shown)
                     : msy_key_node_check(&call->key, call->error);
        status = status == MESHSYNC_OK ? msy_wc_pause(call, JOB_POLL_MS) : status;
    }
    return status;
}

/* The author of a pin must not choose where the version goes. */
static meshsync_status job_open_storage(struct msy_wc_call *call)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK;
    call->storage.is_read = false;
    if (call->options.storage == NULL &&
        meshsync_storage_get(call->space, &info, NULL) == MESHSYNC_OK &&
        strcmp(info.url, info.local_url) != 0) {
        status = meshsync_storage_locate(call->space, info.url, call->error);
    }
    return status == MESHSYNC_OK ? msy_wc_storage_read(call) : status;
}

meshsync_status msy_wc_job_refuse_creation(struct msy_wc_call *call)
{
    const bool uses_key = call->options.node == NULL || call->options.key != NULL;
    return uses_key && msy_key_may_write(msy_key_text(call->options.key), NULL)
               ? msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "%s is new and in no project, and a write key cannot start a data set; "
                          "push it once without the key",
                          call->shown)
               : MESHSYNC_OK;
}

static bool job_has_storage(const struct msy_wc_call *call, const char *given)
{
    meshsync_storage_info info = {.size = sizeof info};
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    return msy_storage_url(given, url, NULL) == MESHSYNC_OK &&
           meshsync_storage_get(call->space, &info, NULL) == MESHSYNC_OK &&
           strcmp(url, info.url) == 0;
}

meshsync_status msy_wc_job_begin(struct msy_wc_call *call)
{
    bool is_synced = false;
    if (!call->key.writes) {
        return MESHSYNC_OK;
    }
    if (call->options.to != NULL && !job_has_storage(call, call->options.to)) {
        return msy_fail(call->error, MESHSYNC_E_REFUSED,
                        "a write key cannot choose the storage of %s; omit `to`", call->shown);
    }
    meshsync_status status = job_check_key(call);
    status = status == MESHSYNC_OK ? job_open_storage(call) : status;
    if (status == MESHSYNC_OK && call->storage.packs == NULL) {
        /* The files of an interrupted push went with its node. */
        memset(&call->record.state.pushing, 0, sizeof call->record.state.pushing);
        status = job_has_peer(call, &is_synced) ? status
                 : call->storage.problem.status != MESHSYNC_OK
                     ? msy_wc_storage_fail(call)
                     : msy_fail(call->error, MESHSYNC_E_UNREACHABLE,
                                "a write key cannot push through a relay; give %s a storage, or "
                                "name a machine that shares it with `peers`",
                                call->shown);
    }
    return status == MESHSYNC_OK
               ? job_read_erasures(call, &call->key.erased_hlc, &call->key.erased_keys)
               : status;
}

meshsync_status msy_wc_job_check(struct msy_wc_call *call)
{
    if (!call->key.writes) {
        return MESHSYNC_OK;
    }
    meshsync_status status = call->storage.packs != NULL
                                 ? msy_storage_read(call->storage.session, call->error)
                                 : job_await_peers(call);
    status = status == MESHSYNC_OK ? job_check_key(call) : status;
    return status == MESHSYNC_OK ? job_check_erasures(call) : status;
}

meshsync_status msy_wc_job_annotate(struct msy_wc_call *call, meshsync_txn *txn)
{
    char text[2 * sizeof call->key.erased_hlc + 1];
    (void)snprintf(text, sizeof text, "%016" PRIx64, call->key.erased_hlc);
    const meshsync_note note = {MSY_WRITE_KEY_NOTE, text};
    const meshsync_lineage lineage = {.size = sizeof lineage, .notes = &note, .notes_count = 1};
    return call->key.writes ? meshsync_txn_explain(txn, &lineage, call->error) : MESHSYNC_OK;
}

/* A storage gets the files before the changes, but a peer fetches them afterwards. A job that is
 * killed in between must not leave a "main" that nobody can pull. */
bool msy_wc_job_names_later(const struct msy_wc_call *call)
{
    return call->key.writes && call->storage.packs == NULL;
}

static meshsync_status job_name(struct msy_wc_push *push, const struct msy_wc_delivery *delivery)
{
    struct msy_wc_call *call = push->call;
    const size_t notes_count = call->report->notes_count;
    char name[MSY_WC_NAME_BYTES];
    (void)msy_wc_qualify(call->collection, push->version.tag, name);
    const struct msy_tag_publication tag = {
        .name = name, .version = push->base.ref.name, .note = push->base.message};
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = msy_wc_forward_progress,
                                              .user = call,
                                              .stall_ms = call->options.timeout_ms};
    meshsync_status status = msy_files_wait_tag(call->space, tag.version, &options, call->error);
    status = status == MESHSYNC_OK ? msy_wc_job_check(call) : status;
    if (status == MESHSYNC_OK && push->version.tag[0] != '\0') {
        status = msy_tag_publish(call->space, &tag, NULL, call->error);
    }
    status = status == MESHSYNC_OK ? msy_wc_push_move_main(push) : status;
    status = status == MESHSYNC_OK ? msy_wc_deliver(call, delivery) : status;
    call->report->notes_count = notes_count; /* They repeat those of the first delivery. */
    return status;
}

meshsync_status msy_wc_job_deliver(struct msy_wc_push *push, struct msy_wc_delivery delivery)
{
    struct msy_wc_call *call = push->call;
    if (!call->key.writes) {
        return msy_wc_deliver(call, &delivery);
    }
    const size_t notes_count = call->report->notes_count;
    delivery.is_required = true;
    delivery.has_backlog = delivery.has_backlog && call->storage.packs != NULL;
    meshsync_status status = msy_wc_deliver(call, &delivery);
    if (status == MESHSYNC_OK && call->report->created != 0 && msy_wc_job_names_later(call)) {
        status = job_name(push, &delivery);
    }
    status = status == MESHSYNC_OK ? msy_wc_job_check(call) : status;
    if (status == MESHSYNC_OK) {
        return status;
    }
    call->report->notes_count = notes_count; /* They say where the version is held. */
    call->report->copies = 0;
    if (status == MESHSYNC_E_TIMEOUT && call->storage.packs == NULL) {
        status = msy_key_node_check(&call->key, call->error);
        return status != MESHSYNC_OK
                   ? status
                   : msy_fail(call->error, MESHSYNC_E_TIMEOUT,
                              "no machine has taken the files of %s, so the pin is unchanged; push "
                              "again when one that keeps its versions is reachable",
                              call->shown);
    }
    return status;
}
