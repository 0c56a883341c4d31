/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the listings of three versions, and publishes the result as a push would. */
#include "workcopy/pin_merge.h"

#include <stdio.h>

#include "secure/crypto.h"
#include "workcopy/merge.h"
#include "workcopy/push.h"
#include "workcopy/report.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"

enum { JOINING_BASE, JOINING_OURS, JOINING_THEIRS, JOINING_SIDES };

struct joining {
    struct msy_wc_call *call;
    struct msy_wc_pin pins[JOINING_SIDES];
    struct msy_wc_listing sides[JOINING_SIDES];
    struct msy_wc_push push;
};

static bool joining_is_pinned(const struct joining *joining, size_t side, const uint8_t *hash)
{
    const struct msy_wc_pin *pin = &joining->pins[side];
    /* The base of a criss-cross merge may have a conflict, and then equals no version. */
    return pin->other[0] == '\0' && memcmp(pin->version.hash, hash, MESHSYNC_DIGEST_BYTES) == 0;
}

/* Sets call->pin, whose version is still ours. */
static meshsync_status joining_parse(struct joining *joining,
                                     const struct msy_wc_pin_merge *request)
{
    struct msy_wc_call *call = joining->call;
    const meshsync_bytes texts[] = {request->base, request->ours, request->theirs};
    const struct msy_wc_pin *pins = joining->pins, *theirs = &pins[JOINING_THEIRS];
    for (size_t i = texts[JOINING_BASE].len == 0; i < JOINING_SIDES; i++) {
        const meshsync_status status =
            msy_wc_pin_parse(texts[i], call->shown, &joining->pins[i], call->error);
        if (status != MESHSYNC_OK && (status != MESHSYNC_E_CONFLICT || i != JOINING_BASE)) {
            return status;
        }
        if (i > (texts[JOINING_BASE].len == 0) && !MSY_WC_SAME_DATA(&pins[i], &pins[i - 1])) {
            return msy_fail(call->error, MESHSYNC_E_INVALID,
                            "the sides of '%s.mesh' pin different data sets; keep one of them",
                            call->shown);
        }
    }
    call->pin = pins[JOINING_OURS];
    memcpy(call->collection, call->pin.collection, sizeof call->collection);
    msy_error_clear(&call->pin_error);
    if (strcmp(call->pin.storage, pins[JOINING_BASE].storage) == 0) {
        memcpy(call->pin.storage, theirs->storage, sizeof theirs->storage);
    }
    for (uint32_t i = 0; i < theirs->addresses_count; i++) {
        (void)msy_wc_pin_add_address(&call->pin, theirs->addresses[i]);
    }
    return MESHSYNC_OK;
}

static meshsync_status joining_read(struct joining *joining, size_t side)
{
    struct msy_wc_call *call = joining->call;
    struct msy_wc_version *read = &joining->push.parent, *made = &joining->push.version;
    bool is_exact = false;
    meshsync_status status = msy_wc_version_resolve(call, joining->pins[side].version.name, read);
    if (status == MESHSYNC_OK) {
        status = msy_wc_version_files(call, read, &joining->sides[side], &is_exact);
    }
    if (status == MESHSYNC_OK && (!is_exact || !joining_is_pinned(joining, side, read->ref.hash))) {
        return msy_fail(call->error, MESHSYNC_E_REFUSED,
                        "version %s of %s lacks the pinned files, as after an erasure",
                        read->ref.name, call->shown);
    }
    if (status == MESHSYNC_OK && read->depth < MSY_WC_DEPTH_MAX) {
        memcpy(made->parents[made->parents_count++], read->ref.name, MSY_WC_ID_BYTES);
        made->depth = read->depth < made->depth ? made->depth : read->depth + 1;
    }
    return status;
}

static meshsync_status joining_list(struct joining *joining)
{
    struct msy_wc_call *call = joining->call;
    struct msy_wc_listing *sides = joining->sides, *files = &joining->push.files;
    const struct msy_wc_merge merge = {&sides[JOINING_BASE], &sides[JOINING_OURS],
                                       &sides[JOINING_THEIRS], NULL, MSY_WC_REFUSE};
    meshsync_status status = joining_read(joining, JOINING_OURS);
    status = status == MESHSYNC_OK ? joining_read(joining, JOINING_THEIRS) : status;
    if (status == MESHSYNC_OK) {
        status = msy_wc_conflict_base(call, &joining->pins[JOINING_BASE], &sides[JOINING_BASE]);
    }
    status = status == MESHSYNC_OK ? msy_wc_merge_listings(call, &merge, files) : status;
    if (status == MESHSYNC_OK && (files->count == 0 || (files->is_file && files->count > 1) ||
                                  files->is_file != sides[JOINING_THEIRS].is_file)) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "merging %s gives nothing that could be pushed; choose one side with `at`",
                        call->shown);
    }
    return status;
}

/* The merge has brought no new bytes that a member could lack. */
static meshsync_status joining_restock(void *user)
{
    (void)user;
    return MESHSYNC_OK;
}

static meshsync_status joining_publish(struct joining *joining)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    struct msy_wc_call *call = joining->call;
    struct msy_wc_push *push = &joining->push;
    struct msy_wc_version *version = &push->version;
    uint8_t unique[MSY_WC_ID_RANDOM_BYTES];
    entropy.fill(entropy.user, unique, sizeof unique);
    memcpy(version->ref.name, MSY_WC_ID_PREFIX, sizeof MSY_WC_ID_PREFIX);
    msy_hex_encode(version->ref.name + strlen(MSY_WC_ID_PREFIX), unique, sizeof unique);
    (void)snprintf(version->message, sizeof version->message, "merged by Git");
    version->is_detached = version->is_on_branch = true;
    version->is_file = push->files.is_file;
    version->files = push->files.count;
    version->bytes = push->files.bytes;
    meshsync_status status = msy_wc_storage_check_latest(call);
    if (status == MESHSYNC_OK && call->storage.packs != NULL) {
        status = msy_wc_storage_prepare(call);
        status = status == MESHSYNC_OK ? msy_wc_storage_supply(call, &push->files) : status;
    }
    status = status == MESHSYNC_OK ? msy_wc_push_commit(push) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_publish(push) : status;
    call->report->created = status == MESHSYNC_OK;
    status =
        status == MESHSYNC_OK ? msy_wc_version_get(call, version->ref.name, &push->base) : status;
    const struct msy_wc_delivery delivery = {.version = &push->base,
                                             .files = &push->files,
                                             .is_required = !msy_wc_is_keeper(call),
                                             .has_backlog = msy_wc_has_backlog(call),
                                             .restock = joining_restock,
                                             .others = &push->others};
    call->pin.version = version->ref;
    return status == MESHSYNC_OK ? msy_wc_deliver(call, &delivery) : status;
}

static meshsync_status joining_merge(struct joining *joining)
{
    struct msy_wc_call *call = joining->call;
    const struct msy_wc_ref *theirs = &joining->pins[JOINING_THEIRS].version;
    uint8_t *hash = joining->push.version.ref.hash;
    /* Different versions can have the same files. */
    if (joining_is_pinned(joining, JOINING_OURS, theirs->hash) ||
        joining_is_pinned(joining, JOINING_BASE, theirs->hash)) {
        return MESHSYNC_OK;
    }
    if (joining_is_pinned(joining, JOINING_BASE, call->pin.version.hash)) {
        call->pin.version = *theirs;
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_wc_open_space(call, MSY_WC_WRITES);
    status = status == MESHSYNC_OK ? msy_wc_sync(call) : status;
    status = status == MESHSYNC_OK ? joining_list(joining) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_listing_hash(&joining->push.files, hash);
    if (joining_is_pinned(joining, JOINING_THEIRS, hash)) {
        call->pin.version = *theirs;
        return MESHSYNC_OK;
    }
    return joining_is_pinned(joining, JOINING_OURS, hash) ? MESHSYNC_OK : joining_publish(joining);
}

static meshsync_status joining_run(struct msy_wc_call *call, const void *arguments)
{
    const struct msy_wc_pin_merge *request = arguments;
    struct joining *joining = msy_new(call->alloc, sizeof *joining);
    if (joining == NULL) {
        return msy_wc_no_memory(call);
    }
    joining->call = joining->push.call = call;
    /* Another kind of file must not get a record. */
    meshsync_status status = msy_wc_pin_parse(request->ours, "", &call->pin, call->error);
    status = status != MESHSYNC_E_TYPE ? msy_wc_open_path(call, request->path, true) : status;
    status = status == MESHSYNC_OK ? joining_parse(joining, request) : status;
    status = status == MESHSYNC_OK ? joining_merge(joining) : status;
    status = status == MESHSYNC_OK ? msy_wc_pin_format(&call->pin, request->merged) : status;
    for (size_t i = 0; i < JOINING_SIDES; i++) {
        msy_wc_listing_fini(&joining->sides[i]);
    }
    msy_wc_listing_fini(&joining->push.files);
    msy_free(call->alloc, joining, sizeof *joining);
    return status;
}

meshsync_status msy_wc_merge_pins(const struct msy_wc_pin_merge *request,
                                  const meshsync_workcopy_options *options,
                                  meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {"merge", 0, joining_run};
    return msy_wc_run(&command, request, options, report, error);
}
