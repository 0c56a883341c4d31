/* SPDX-License-Identifier: Apache-2.0 */
/* Drives the adoption and installation of a bundle's snapshots, as sync does for a peer's. */
#include "archive/bundle_install.h"

#include "secure/crypto.h"
#include "state/state.h"

enum {
    INSTALL_POLL_MS = 5,
    INSTALL_PROBE_POLLS = 200, /* About once a second, check that the writer still works. */
    /* An offer waits for another snapshot's build, for its own, and then gets its answer. */
    INSTALL_OFFERS_MAX = 4,
    INSTALL_RESUMES_MAX = 8 /* How often a concurrent download may overtake one batch. */
};

/* What the store says about one snapshot. */
struct install_view {
    bool held;
    bool building; /* True if any image of the space is being computed. */
    struct msy_staging staging;
    struct msy_install_note note;
};

static meshsync_status install_look(const meshsync_space *space, meshsync_bytes certificate,
                                    struct install_view *view, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_cert cert;
    uint8_t id[MSY_CERT_ID_BYTES];
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    status = msy_cert_parse(certificate, &cert);
    if (status == MESHSYNC_OK) {
        msy_cert_id(&msy_hasher_default, &cert, id);
        status = msy_staging_get(txn, number, id, &view->staging);
    }
    if (status == MESHSYNC_OK) {
        status = msy_seal_contained(txn, number, &cert, 0, &view->held);
    }
    if (status == MESHSYNC_OK) {
        status = msy_pins_building(txn, number, &view->building);
    }
    if (status == MESHSYNC_OK) {
        status = msy_install_note_get(txn, number, &view->note);
    }
    if (status == MESHSYNC_OK && memcmp(view->note.id, id, sizeof id) != 0) {
        view->note = (struct msy_install_note){.failures = 0};
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "cannot read the snapshots of \"%s\": %s", space->name,
                          meshsync_strerror(status));
}

/* Runs an event with the encoded `batch` if that is given, and with `bytes` otherwise. */
static meshsync_status install_call(const meshsync_space *space, enum msy_replica_event_type type,
                                    meshsync_bytes bytes, const struct msy_image_batch *batch,
                                    uint32_t *result, meshsync_error *error)
{
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(space->node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = batch != NULL ? msy_image_batch_write(batch, &work->bytes)
                                           : msy_buf_append(&work->bytes, bytes.data, bytes.len);
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "out of memory");
    }
    work->event.type = type;
    work->event.space = space->number;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    status = msy_writer_call(&space->node->writer, work, &answer);
    *result = answer.received.result;
    if (status == MESHSYNC_E_PROTOCOL) {
        return msy_fail(error, status,
                        "a snapshot in the bundle is forged: create the bundle again");
    }
    if (status == MESHSYNC_OK && type != MSY_REPLICA_CHANGES && *result == 0) {
        return msy_fail(error, MESHSYNC_E_STATE, "this node has left space \"%s\"", space->name);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail_from(error, status, &answer.error, "%s", answer.error.message);
}

/* A simulated writer runs only during a call, and a call also reveals a writer that has stopped, so
 * this function sometimes submits an empty batch. */
meshsync_status msy_bundle_pause(const meshsync_space *space, uint64_t polls, meshsync_error *error)
{
    meshsync_node *node = space->node;
    uint32_t result = 0;
    if (node->simulation != NULL || polls % INSTALL_PROBE_POLLS == INSTALL_PROBE_POLLS - 1) {
        return install_call(space, MSY_REPLICA_CHANGES, msy_bytes(NULL, 0), NULL, &result, error);
    }
    return msy_progress_sleep(&node->progress, INSTALL_POLL_MS)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_CANCELLED,
                          "the node is closing: apply the bundle again to continue");
}

meshsync_status msy_bundle_offer(const meshsync_space *space, meshsync_bytes certificate,
                                 enum msy_offer_result *result, meshsync_error *error)
{
    uint32_t answer = MSY_OFFER_ADOPTING;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < INSTALL_OFFERS_MAX && answer == MSY_OFFER_ADOPTING && status == MESHSYNC_OK;
         i++) {
        status = install_call(space, MSY_REPLICA_OFFER, certificate, NULL, &answer, error);
        struct install_view view = {.building = answer == MSY_OFFER_ADOPTING};
        for (uint64_t polls = 0; status == MESHSYNC_OK && view.building; polls++) {
            status = msy_bundle_pause(space, polls, error);
            status =
                status == MESHSYNC_OK ? install_look(space, certificate, &view, error) : status;
        }
    }
    *result = (enum msy_offer_result)answer;
    return status;
}

/* Explains why a snapshot is neither staged nor held. */
static meshsync_status install_failed(const meshsync_space *space, const struct install_view *view,
                                      bool postponed, meshsync_error *error)
{
    const uint64_t now_ms = msy_node_unix_ms(space->node);
    const uint64_t wait_s =
        view->note.retry_ms > now_ms ? (view->note.retry_ms - now_ms) / 1000 + 1 : 0;
    if (wait_s > 0 && view->note.missing_bytes > 0) {
        return msy_fail(
            error, MESHSYNC_E_DISK_FULL,
            "installing the bundle's snapshot needs %llu more bytes: free disk space or "
            "raise the store's size limit, and apply it again after %llu s",
            (unsigned long long)view->note.missing_bytes, (unsigned long long)wait_s);
    }
    if (wait_s > 0) {
        return msy_fail(
            error, MESHSYNC_E_STORE_CORRUPT,
            "cannot install the bundle's snapshot, because the store is damaged: repair "
            "the store or restore a backup");
    }
    return postponed ? msy_fail(error, MESHSYNC_E_BUSY,
                                "this node is busy with other snapshots: apply the bundle again")
                     : msy_fail(error, MESHSYNC_E_PROTOCOL,
                                "a snapshot in the bundle failed verification: create the bundle "
                                "again, or use another node");
}

/* Removes the rows up to `position` from the start of *rows. */
static void install_skip(meshsync_bytes *rows, meshsync_bytes position)
{
    struct msy_image_row row;
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, *rows);
    while (rows->len > 0 && msy_image_row_read(&cursor, &row) == MESHSYNC_OK &&
           msy_bytes_compare(row.key, position) <= 0) {
        *rows = msy_bytes(cursor.at, msy_cursor_left(&cursor));
    }
}

meshsync_status msy_bundle_stage(const meshsync_space *space, meshsync_bytes certificate,
                                 meshsync_bytes after, meshsync_bytes rows, bool *complete,
                                 meshsync_error *error)
{
    static const uint8_t no_sender[MESHSYNC_NODE_ID_BYTES];
    struct msy_image_batch batch = {no_sender, certificate, after, rows};
    struct install_view view;
    uint32_t result = MSY_STAGED_RESUME;
    *complete = false;
    for (int i = 0; i < INSTALL_RESUMES_MAX && result == MSY_STAGED_RESUME; i++) {
        meshsync_status status =
            install_call(space, MSY_REPLICA_IMAGE, msy_bytes(NULL, 0), &batch, &result, error);
        *complete = result == MSY_STAGED_COMPLETE || result == MSY_STAGED_HELD;
        if (status != MESHSYNC_OK || *complete || result == MSY_STAGED_MORE) {
            return status;
        }
        status = install_look(space, certificate, &view, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        batch.after = msy_bytes(view.staging.position, view.staging.position_len);
        if (result != MSY_STAGED_RESUME || msy_bytes_compare(batch.after, after) < 0) {
            break;
        }
        batch.rows = rows;
        install_skip(&batch.rows, batch.after);
        if (batch.rows.len == 0) {
            return MESHSYNC_OK;
        }
    }
    return install_failed(space, &view, result != MSY_STAGED_REFUSED, error);
}

meshsync_status msy_bundle_await(const meshsync_space *space, meshsync_bytes certificate,
                                 bool *waits, meshsync_error *error)
{
    struct install_view view;
    meshsync_status status = install_look(space, certificate, &view, error);
    for (uint64_t polls = 0;
         status == MESHSYNC_OK && view.staging.state == MSY_STAGING_COMPLETE && !view.staging.waits;
         polls++) {
        status = msy_bundle_pause(space, polls, error);
        status = status == MESHSYNC_OK ? install_look(space, certificate, &view, error) : status;
    }
    *waits = status == MESHSYNC_OK && !view.held && view.staging.state == MSY_STAGING_COMPLETE;
    return status != MESHSYNC_OK || view.held || *waits
               ? status
               : install_failed(space, &view,
                                view.staging.state != MSY_STAGING_NONE || view.note.failures > 0,
                                error);
}
