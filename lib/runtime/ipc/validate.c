/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the intents and metadata of a commit request that came from another process. */
#include "ipc/validate.h"

#include "access/relay_record.h"
#include "access/storage_record.h"
#include "base/path_encoding.h"
#include "node/common.h"
#include "wire/change.h"
#include "wire/discarded_dot.h"
#include "wire/msgpack_check.h"

struct validation {
    const struct msy_work *work;
    struct msy_store_txn *txn; /* Begun by the first intent that needs it. */
    uint64_t dots_count;
};

static bool validate_payload(uint32_t kind, meshsync_bytes payload)
{
    return payload.len > 0 && msy_msgpack_check(payload) == payload.len &&
           msy_change_payload_fits(kind, payload);
}

static bool validate_name(meshsync_bytes name)
{
    return name.len == 0 || (name.len <= MESHSYNC_NAME_BYTES_MAX && msy_utf8_valid(name) &&
                             memchr(name.data, 0, name.len) == NULL);
}

/* Checks that the dots of an exact intent belong to changes of this space. */
static meshsync_status validate_exact(struct validation *check, const struct msy_intent *intent)
{
    struct msy_exact exact;
    struct msy_record record;
    uint64_t lsn = 0;
    uint32_t index = 0;
    if (!msy_exact_read(intent->context, &exact) || exact.kind > MSY_OP_MARKER ||
        !validate_payload(exact.kind, intent->payload)) {
        return MESHSYNC_E_INVALID;
    }
    meshsync_status status = check->txn == NULL
                                 ? msy_node_begin_read(check->work->node, &check->txn, NULL)
                                 : MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_exact_dot(&exact, &lsn, &index)) {
        check->dots_count += 1;
        const bool fits = index < MSY_CHANGE_OPS_MAX && check->dots_count <= MSY_CHANGE_KILLS_MAX;
        struct msy_ref ref;
        if (lsn == 0) {
            status = fits && msy_discarded_dot_read(&exact.dots, &ref) ? MESHSYNC_OK
                                                                       : MESHSYNC_E_INVALID;
            continue;
        }
        status = fits ? msy_history_record_head(check->txn, lsn, &record) : MESHSYNC_E_INVALID;
        if (status == MESHSYNC_OK && record.space != check->work->event.space) {
            status = MESHSYNC_E_INVALID;
        }
    }
    if (status == MESHSYNC_OK && exact.dots.failed) {
        return MESHSYNC_E_INVALID;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_CONFLICT : status;
}

static meshsync_status validate_intent(struct validation *check, const struct msy_intent *intent)
{
    if (intent->type < MSY_INTENT_PUT || intent->type > MSY_INTENT_CLEAR ||
        intent->condition > MSY_IF_UNCHANGED || !validate_name(intent->collection) ||
        !msy_path_valid(intent->path) ||
        (intent->type == MSY_INTENT_PUT && !validate_payload(MSY_OP_VALUE, intent->payload)) ||
        (intent->type == MSY_INTENT_ADD && !validate_payload(MSY_OP_ADD, intent->payload))) {
        return MESHSYNC_E_INVALID;
    }
    return intent->type == MSY_INTENT_EXACT ? validate_exact(check, intent) : MESHSYNC_OK;
}

static bool validate_meta(meshsync_bytes meta)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    msy_cursor_init(&cursor, meta);
    return meta.len == 0 ||
           (meta.len <= MSY_CHANGE_META_BYTES_MAX && msy_msgpack_check(meta) == meta.len &&
            msy_mp_read(&cursor, &head) && head.type == MSY_MP_MAP);
}

static bool validate_removals(meshsync_bytes removals)
{
    struct msy_removal removal;
    bool good = removals.len % sizeof removal == 0;
    for (size_t at = 0; good && at < removals.len; at += sizeof removal) {
        memcpy(&removal, removals.data + at, sizeof removal);
        good = memchr(removal.collection, 0, sizeof removal.collection) != NULL;
    }
    return good;
}

meshsync_status msy_share_validate(struct msy_work *work, meshsync_error *error)
{
    struct msy_request *request = &work->request;
    struct validation check = {.work = work};
    struct msy_intent intent;
    struct msy_image_batch batch;
    struct msy_tag_page page;
    size_t at = 0;
    if (work->event.type == MSY_REPLICA_TAG &&
        (!msy_tag_page_parse(work->event.bytes, &page) || page.base == MSY_BASE_OWN ||
         page.serial != MSY_PAGE_SERIAL_ANSWERED)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the owner refused a malformed page of a tag");
    }
    if (work->event.type == MSY_REPLICA_RELAY && work->event.bytes.len > 0 &&
        work->event.bytes.data[0] != MSY_RELAY_DOUBT &&
        (work->event.bytes.data[0] != MSY_STORAGE_TIME ||
         work->event.bytes.len != MSY_STORAGE_TIME_BYTES) &&
        (work->event.bytes.data[0] < MSY_STORAGE_ROW_TICKET ||
         work->event.bytes.data[0] > MSY_STORAGE_ROW_FILES)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the owner refused an unknown local row");
    }
    if (work->event.type == MSY_REPLICA_IMAGE && !msy_image_batch_read(work->event.bytes, &batch)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the owner refused malformed rows of a snapshot");
    }
    meshsync_status status = validate_meta(request->meta) && validate_removals(request->removals)
                                 ? MESHSYNC_OK
                                 : MESHSYNC_E_INVALID;
    while (status == MESHSYNC_OK && at < request->bytes.len) {
        status =
            request->intents_count < MESHSYNC_TXN_OPS_MAX && msy_request_next(request, &at, &intent)
                ? validate_intent(&check, &intent)
                : MESHSYNC_E_INVALID;
        request->intents_count += 1;
    }
    if (check.txn != NULL) {
        msy_node_end_read(check.txn);
    }
    if (status == MESHSYNC_E_INVALID) {
        return msy_fail(error, status, "the owner refused a malformed commit; nothing was written");
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "the commit refers to a change that cannot be read: %s",
                          meshsync_strerror(status));
}
