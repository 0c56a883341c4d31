/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the rows of an image as they arrive, and stores them in a staging area. Each batch is
 * stored together with its position, so a download resumes after a crash and from any peer. */
#include "replica/install_stage.h"

#include "base/error.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/install_job.h"
#include "wire/change_trim.h"

enum {
    /* Free space that installing leaves for commits and for its own bookkeeping. */
    STAGE_MARGIN_BYTES = 256 << 10,
    /* A peer may store more ops of a change than the signer did. Once the changes exceed this
     * multiple of the image's size, the unlisted ops are dropped. At twice that, the image is
     * refused: not even the salts of redacted changes can make it so large. */
    STAGE_SIZE_FACTOR = 8,
    STAGE_SLACK_BYTES = 1 << 20,
    STAGE_EXTRA_SHARE = 4, /* EXTRA rows may fill up to this fraction of the free space. */
    STAGE_RETRY_MS = 2000, /* Doubles with each failure. */
    STAGE_RETRY_DOUBLINGS_MAX = 9,
    STAGE_BUSY_MS = 1000,
    STAGE_REVIEW_MS = 5000,
    STAGE_WAIT_MS = 20000,           /* How long an image waits for another one to make progress. */
    STAGE_IDLE_MS = 24 * 3600 * 1000 /* An interrupted download is kept for this long. */
};

struct stage {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_image_batch batch;
    struct msy_cert cert;
    struct msy_staging stored; /* Before this batch. */
    struct msy_staging next;   /* After it. */
    const char *reason;        /* Why the batch is not valid, or NULL. */
    bool inherited;            /* True if earlier batches may be at fault. */
    enum msy_staged_result result;
    uint64_t delay_ms;
};

meshsync_bytes msy_staged_key(uint8_t key[MSY_STAGED_KEY_BYTES], uint32_t area,
                              const struct msy_tip *tip)
{
    msy_put_be32(key, area);
    key[4] = MSY_NAME_ROW_STAGED_BODY;
    msy_tip_pack(key + 5, tip);
    return msy_bytes(key, MSY_STAGED_KEY_BYTES);
}

uint64_t msy_staged_missing(struct msy_replica *replica, uint64_t bytes)
{
    const uint64_t free_bytes = msy_store_free_bytes(replica->txn);
    bytes += STAGE_MARGIN_BYTES;
    return bytes > free_bytes ? bytes - free_bytes : 0;
}

meshsync_status msy_staged_wake(struct msy_replica *replica, uint32_t space)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    uint32_t count = 0;
    meshsync_status status = msy_staging_list(replica->txn, space, list, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (list[i].waits) {
            list[i].waits = false;
            status = msy_staging_put(replica->txn, space, &list[i]);
        }
    }
    return status;
}

/* ---- Giving up ---- */

meshsync_status msy_staged_drop(struct msy_replica *replica, uint32_t space,
                                struct msy_staging *staging)
{
    if (staging->state == MSY_STAGING_NONE) {
        return MESHSYNC_OK;
    }
    staging->state = MSY_STAGING_NONE;
    const meshsync_status status = msy_install_sweep(replica, staging->area);
    return status == MESHSYNC_OK ? msy_staging_put(replica->txn, space, staging) : status;
}

meshsync_status msy_staged_note_interrupted(struct msy_replica *replica, uint32_t space,
                                            const struct msy_staging *staging, bool interrupted)
{
    struct msy_install_note note;
    const meshsync_status status = msy_install_note_get(replica->txn, space, &note);
    if (status != MESHSYNC_OK ||
        (!interrupted &&
         (note.failures == 0 || memcmp(note.id, staging->id, sizeof note.id) != 0))) {
        return status;
    }
    note = (struct msy_install_note){
        .failures = interrupted ? 1 : 0, .kept = note.kept, .hidden = note.hidden};
    memcpy(note.id, staging->id, sizeof note.id);
    return msy_install_note_put(replica->txn, space, &note);
}

meshsync_status msy_staged_refuse(struct msy_replica *replica, const struct msy_space_state *space,
                                  struct msy_staging *staging, const char *reason,
                                  enum msy_staged_result *result)
{
    meshsync_error *error = msy_install_alarm(replica, space->number);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_PROTOCOL,
                   "refused a snapshot of \"%s\" from %016llx%s, because %s: trying again with "
                   "another peer",
                   space->row.name, (unsigned long long)msy_get_be64(staging->sender),
                   staging->mixed ? " and others" : "", reason);
    *result = staging->mixed ? MSY_STAGED_RESUME : MSY_STAGED_REFUSED;
    const meshsync_status status = msy_staged_drop(replica, space->number, staging);
    return status == MESHSYNC_OK
               ? msy_staged_note_interrupted(replica, space->number, staging, false)
               : status;
}

meshsync_status msy_staged_postpone(struct msy_replica *replica,
                                    const struct msy_space_state *space,
                                    struct msy_staging *staging, uint64_t missing_bytes,
                                    uint64_t *delay_ms)
{
    struct msy_install_note note;
    msy_store_use_reserve(replica->txn);
    replica->worked = true;
    meshsync_status status = msy_staged_drop(replica, space->number, staging);
    status = status == MESHSYNC_OK ? msy_install_state(replica) : status;
    if (status == MESHSYNC_OK) {
        replica->install->postponed = true;
        status = msy_install_note_get(replica->txn, space->number, &note);
    }
    meshsync_error *error =
        status == MESHSYNC_OK ? msy_install_alarm(replica, space->number) : NULL;
    if (error == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    if (missing_bytes > 0) {
        (void)msy_fail(error, MESHSYNC_E_DISK_FULL,
                       "installing a snapshot of \"%s\" needs %llu more bytes: free disk space or "
                       "raise the store's size limit",
                       space->row.name, (unsigned long long)missing_bytes);
    } else {
        (void)msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                       "cannot install a snapshot of \"%s\", because the store is damaged: repair "
                       "the store or restore a backup",
                       space->row.name);
    }
    *delay_ms = (uint64_t)STAGE_RETRY_MS
                << (note.failures < STAGE_RETRY_DOUBLINGS_MAX ? note.failures
                                                              : STAGE_RETRY_DOUBLINGS_MAX);
    note.failures += 1;
    note.missing_bytes = missing_bytes;
    note.retry_ms = replica->now_ms + *delay_ms;
    memcpy(note.id, staging->id, sizeof note.id);
    return msy_install_note_put(replica->txn, space->number, &note);
}

meshsync_status msy_staged_report(struct msy_replica *replica, uint32_t space,
                                  const struct msy_staging *staging, enum msy_staged_result result,
                                  uint64_t delay_ms)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_STAGED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space;
    effect->staged = result;
    effect->lsn_last = delay_ms;
    memcpy(effect->tip.hash, staging->id, sizeof effect->tip.hash);
    memcpy(effect->device, staging->sender, sizeof effect->device);
    return MESHSYNC_OK;
}

/* ---- Checking a batch ---- */

/* Returns true if the body of a row is the change that the row names. Its ops are checked when it
 * is applied. */
static bool stage_body_matches(struct stage *at, const struct msy_image_row *row)
{
    struct msy_change_header *header = &at->replica->scratch_header;
    const struct msy_tip *tip = &row->change.tip;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    if (msy_change_parse_header(row->body, header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return false;
    }
    msy_change_hash(&at->replica->hasher, header_bytes, signature, hash);
    return memcmp(header->space, at->cert.space, sizeof header->space) == 0 &&
           msy_actor_equal(&header->actor, &tip->actor) && header->seq == tip->seq &&
           memcmp(hash, tip->hash,
                  row->type == MSY_IMAGE_CHANGE ? sizeof hash : MSY_TIP_PREFIX_BYTES) == 0;
}

/* Advances at->next past a row. Returns why the row is not valid, or NULL. */
static const char *stage_check_row(struct stage *at, const struct msy_image_row *row)
{
    struct msy_staging *next = &at->next;
    if (next->state == MSY_STAGING_COMPLETE ||
        msy_bytes_compare(row->key, msy_bytes(next->position, next->position_len)) <= 0) {
        return "its rows are out of order";
    }
    if ((row->type == MSY_IMAGE_CHANGE || row->body.len > 0) && !stage_body_matches(at, row)) {
        return "a change does not match its hash";
    }
    memcpy(next->position, row->key.data, row->key.len);
    next->position_len = (uint32_t)row->key.len;
    next->state = row->type == MSY_IMAGE_END ? MSY_STAGING_COMPLETE : MSY_STAGING_RECEIVING;
    if (row->type >= MSY_IMAGE_EXTRA) {
        at->inherited = memcmp(next->digest, at->cert.digest, sizeof next->digest) != 0;
        return at->inherited ? "its rows do not match its digest" : NULL;
    }
    msy_image_digest_add(&at->replica->hasher, next->digest, row);
    next->hashed += row->key.len + row->value.len;
    at->inherited = next->hashed > at->cert.image_bytes;
    return at->inherited ? "it is larger than its certificate says" : NULL;
}

static void stage_check_rows(struct stage *at)
{
    struct msy_cursor cursor;
    struct msy_image_row row;
    msy_cursor_init(&cursor, at->batch.rows);
    while (at->reason == NULL && msy_cursor_left(&cursor) > 0) {
        at->reason = msy_image_row_read(&cursor, &row) == MESHSYNC_OK ? stage_check_row(at, &row)
                                                                      : "a row is malformed";
    }
}

/* ---- Storing a batch ---- */

/* Replaces *body with a form that has only the ops that the image needs, if that is smaller. The
 * result is in `out`. */
static meshsync_status stage_trim(struct stage *at, const struct msy_image_change *pin,
                                  meshsync_bytes *body, struct msy_buf *out)
{
    struct msy_replica *replica = at->replica;
    const struct msy_change *change = &replica->change;
    struct msy_buf *forms = &replica->hashes;
    meshsync_status status = msy_change_parse(&replica->change, *body, NULL);
    msy_buf_reset(forms);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const meshsync_bytes name = change->collections[op->collection];
        const bool kept = msy_image_live(pin->live, i) || name.len == 0 ||
                          msy_image_op_is_permanent(name, op->path, op->payload);
        status = msy_buf_append_u8(forms, (uint8_t)(kept ? op->form : MSY_OP_DROPPED));
    }
    msy_buf_reset(out);
    if (status == MESHSYNC_OK && memchr(forms->data, MSY_OP_DROPPED, forms->len) != NULL) {
        status = msy_change_trim(&replica->hasher, change, forms->data, out);
        *body = status == MESHSYNC_OK && out->len < body->len ? msy_buf_bytes(out) : *body;
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NO_MEMORY) {
        at->reason = "the ops of a change do not match its hash";
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status stage_put_body(struct stage *at, const struct msy_image_row *row,
                                      uint64_t extra_bytes_max)
{
    uint8_t key[MSY_STAGED_KEY_BYTES];
    meshsync_bytes body = row->body;
    const uint64_t bytes_max = at->cert.image_bytes * STAGE_SIZE_FACTOR + STAGE_SLACK_BYTES;
    meshsync_status status = MESHSYNC_OK;
    if (row->type == MSY_IMAGE_EXTRA && at->next.stored + body.len > extra_bytes_max) {
        return MESHSYNC_OK;
    }
    if (row->type == MSY_IMAGE_CHANGE && at->next.stored + body.len > bytes_max) {
        if ((row->change.flags & MSY_IMAGE_WHOLE) == 0) {
            status = stage_trim(at, &row->change, &body, &at->replica->record);
        }
        if (at->reason == NULL && at->next.stored + body.len > 2 * bytes_max) {
            at->reason = "it is larger than its certificate says";
        }
    }
    if (status != MESHSYNC_OK || at->reason != NULL) {
        at->inherited = true; /* Some rows of this batch are already stored. */
        return status;
    }
    at->next.stored += body.len;
    return msy_store_put(at->replica->txn, MSY_TABLE_NAMES,
                         msy_staged_key(key, at->next.area, &row->change.tip), body, MSY_PUT_ANY);
}

static meshsync_status stage_put_rows(struct stage *at)
{
    const struct msy_pins pins = {at->replica->txn, at->next.area, 1};
    const uint64_t extra_bytes_max = msy_store_free_bytes(pins.txn) / STAGE_EXTRA_SHARE;
    struct msy_cursor cursor;
    struct msy_image_row row;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, at->batch.rows);
    while (status == MESHSYNC_OK && at->reason == NULL && msy_cursor_left(&cursor) > 0) {
        status = msy_image_row_read(&cursor, &row);
        if (status == MESHSYNC_OK && row.type < MSY_IMAGE_EXTRA) {
            status = msy_pins_put(&pins, row.key, row.value);
        }
        if (status == MESHSYNC_OK && row.body.len > 0) {
            status = stage_put_body(at, &row, extra_bytes_max);
        }
    }
    return status;
}

/* Creates the staging area. If the space stages too many images, deletes the incomplete one that
 * has waited longest. Sets at->result if all are complete. */
static meshsync_status stage_open(struct stage *at)
{
    struct msy_replica *replica = at->replica;
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    struct msy_staging *oldest = NULL;
    uint32_t count = 0;
    meshsync_status status = msy_staging_list(replica->txn, at->space->number, list, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (list[i].state == MSY_STAGING_RECEIVING &&
            (oldest == NULL || list[i].active_ms < oldest->active_ms)) {
            oldest = &list[i];
        }
    }
    if (status == MESHSYNC_OK && count == MSY_STAGING_IMAGES_MAX) {
        if (oldest == NULL) {
            at->result = MSY_STAGED_LATER;
            at->delay_ms = STAGE_BUSY_MS;
            return MESHSYNC_OK;
        }
        status = msy_staged_drop(replica, at->space->number, oldest);
    }
    at->next.area = msy_install_number(replica);
    struct msy_pins pins = {replica->txn, at->next.area, 1};
    return status == MESHSYNC_OK ? msy_pins_put_slot(&pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_STAGED,
                                                     at->cert.bytes, replica->alloc)
                                 : status;
}

static meshsync_status stage_store(struct stage *at)
{
    struct msy_replica *replica = at->replica;
    meshsync_status status = msy_install_state(replica);
    if (status == MESHSYNC_OK && at->stored.state == MSY_STAGING_NONE) {
        status = stage_open(at);
    }
    if (status != MESHSYNC_OK || at->result != 0) {
        return status;
    }
    replica->worked = true;
    at->next.bytes += at->batch.rows.len;
    at->next.active_ms = replica->now_ms;
    status = stage_put_rows(at);
    if (status != MESHSYNC_OK || at->reason != NULL) {
        return status;
    }
    replica->install->review_ms = replica->now_ms + STAGE_REVIEW_MS;
    at->result = at->next.state == MSY_STAGING_COMPLETE ? MSY_STAGED_COMPLETE : MSY_STAGED_MORE;
    if (at->result == MSY_STAGED_COMPLETE) {
        msy_background_request(replica, MSY_JOB_INSTALL);
        status = msy_staged_wake(replica, at->space->number);
    }
    return status == MESHSYNC_OK ? msy_staging_put(replica->txn, at->space->number, &at->next)
                                 : status;
}

/* ---- The event ---- */

/* Sets *held if a snapshot that the space holds contains `cert`. */
static meshsync_status stage_is_held(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_cert *cert, bool *held)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    *held = false;
    while (status == MESHSYNC_OK && !*held) {
        status = msy_pins_next_slot(&pins, &slot);
        if (status == MESHSYNC_OK && msy_slot_seals(&slot)) {
            status = msy_pins_contains(&pins, cert, held);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Postpones the image unless the rest of it, and then the hidden copy, can fit. */
static meshsync_status stage_check_room(struct stage *at)
{
    struct msy_replica *replica = at->replica;
    struct msy_install_note note;
    const uint64_t size = at->cert.image_bytes;
    const uint64_t rest = size > at->stored.bytes ? size - at->stored.bytes : 0;
    const uint64_t batch = 2 * (uint64_t)at->batch.rows.len;
    const meshsync_status status = msy_install_note_get(replica->txn, at->space->number, &note);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A reopened node tries at once, because reopening is how the size limit is raised. */
    if (replica->install != NULL && replica->install->postponed &&
        memcmp(note.id, at->stored.id, sizeof note.id) == 0 && note.retry_ms > replica->now_ms &&
        note.retry_ms - replica->now_ms <= (uint64_t)STAGE_RETRY_MS << STAGE_RETRY_DOUBLINGS_MAX) {
        at->result = MSY_STAGED_LATER;
        at->delay_ms = note.retry_ms - replica->now_ms;
        return MESHSYNC_OK;
    }
    const uint64_t missing = msy_staged_missing(replica, size + (rest > batch ? rest : batch));
    at->result = missing > 0 ? MSY_STAGED_LATER : at->result;
    return missing > 0
               ? msy_staged_postpone(replica, at->space, &at->stored, missing, &at->delay_ms)
               : MESHSYNC_OK;
}

/* Reads the certificate and the stored progress. Sets at->reason or at->result if the rows are of
 * no use. */
static meshsync_status stage_prepare(struct stage *at)
{
    struct msy_replica *replica = at->replica;
    uint8_t id[MSY_CERT_ID_BYTES];
    bool held = false;
    if (msy_cert_parse(at->batch.certificate, &at->cert) != MESHSYNC_OK ||
        memcmp(at->cert.space, at->space->row.id, sizeof at->cert.space) != 0 ||
        at->cert.image_bytes > UINT64_MAX / (4 * STAGE_SIZE_FACTOR)) {
        at->reason = "its certificate is malformed";
        return MESHSYNC_OK;
    }
    msy_cert_id(&replica->hasher, &at->cert, id);
    meshsync_status status = msy_staging_get(replica->txn, at->space->number, id, &at->stored);
    if (status == MESHSYNC_OK && at->stored.state == MSY_STAGING_NONE) {
        status = msy_cert_verify(&at->cert, msy_verify, replica->alloc);
        at->reason = status == MESHSYNC_E_PROTOCOL ? "its signature is invalid" : NULL;
    }
    if (status != MESHSYNC_OK) {
        return at->reason != NULL ? MESHSYNC_OK : status;
    }
    if (at->stored.state == MSY_STAGING_COMPLETE) {
        at->result = MSY_STAGED_COMPLETE;
        return MESHSYNC_OK;
    }
    if (!msy_install_adopts(replica, at->space)) {
        status = stage_is_held(replica->txn, at->space->number, &at->cert, &held);
    }
    if (status != MESHSYNC_OK || held) {
        at->result = MSY_STAGED_HELD;
        return status == MESHSYNC_OK ? msy_staged_drop(replica, at->space->number, &at->stored)
                                     : status;
    }
    if (at->batch.rows.len == 0 ||
        !msy_bytes_equal(at->batch.after,
                         msy_bytes(at->stored.position, at->stored.position_len))) {
        at->result = MSY_STAGED_RESUME;
        return MESHSYNC_OK;
    }
    return stage_check_room(at);
}

static meshsync_status stage_run(struct stage *at)
{
    meshsync_status status = stage_prepare(at);
    if (status != MESHSYNC_OK || at->result != 0) {
        return status;
    }
    const bool others = at->stored.state != MSY_STAGING_NONE &&
                        memcmp(at->stored.sender, at->batch.sender, sizeof at->stored.sender) != 0;
    at->next = at->stored;
    at->next.mixed = at->stored.mixed || others;
    memcpy(at->next.sender, at->batch.sender, sizeof at->next.sender);
    stage_check_rows(at);
    status = at->reason == NULL ? stage_store(at) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || at->reason == NULL) {
        return status;
    }
    /* A bad batch does not destroy the rows that another peer has sent. */
    const bool keeps = at->next.area == 0 || (others && !at->inherited);
    at->next.state = keeps ? MSY_STAGING_NONE : MSY_STAGING_RECEIVING;
    at->next.mixed = at->next.mixed && at->inherited;
    return msy_staged_refuse(at->replica, at->space, &at->next, at->reason, &at->result);
}

meshsync_status msy_install_stage(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event)
{
    struct stage at = {.replica = replica, .space = space};
    if (!msy_image_batch_read(event->bytes, &at.batch)) {
        return MESHSYNC_E_INVALID;
    }
    const meshsync_status status = stage_run(&at);
    struct msy_replica_effect *effect =
        status == MESHSYNC_OK ? msy_replica_effect(replica, MSY_REPLICA_RECEIVED) : NULL;
    if (effect == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    effect->id = event->id;
    effect->space = space->number;
    effect->staged = at.result;
    effect->lsn_last = at.delay_ms;
    memcpy(effect->tip.hash, at.stored.id, sizeof effect->tip.hash);
    memcpy(effect->device, at.batch.sender, sizeof effect->device);
    return MESHSYNC_OK;
}

/* ---- Reviewing staged images ---- */

/* `idle_ms` is the time since any image of the space made progress. */
static meshsync_status stage_review_one(struct msy_replica *replica, struct msy_space_state *space,
                                        struct msy_staging *staging, uint64_t idle_ms)
{
    const struct msy_pins pins = {replica->txn, staging->area, 1};
    struct msy_slot slot;
    enum msy_staged_result result = MSY_STAGED_HELD;
    bool held = false;
    meshsync_status status = msy_pins_get_slot(&pins, &slot);
    if (status == MESHSYNC_OK && !msy_install_adopts(replica, space)) {
        status = stage_is_held(replica->txn, space->number, &slot.cert, &held);
    }
    const bool damaged = status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND;
    if (held || damaged || idle_ms > STAGE_IDLE_MS) {
        result = held ? MSY_STAGED_HELD : MSY_STAGED_RESUME;
        status = msy_staged_drop(replica, space->number, staging);
    } else if (status == MESHSYNC_OK && staging->waits && idle_ms > STAGE_WAIT_MS) {
        status = msy_staged_refuse(replica, space, staging,
                                   "a live value is missing, and no erasure explains it", &result);
    }
    return status == MESHSYNC_OK && staging->state == MSY_STAGING_NONE
               ? msy_staged_report(replica, space->number, staging, result, 0)
               : status;
}

static meshsync_status stage_review(struct msy_replica *replica, struct msy_space_state *space,
                                    bool *any)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    uint32_t count = 0;
    uint64_t idle_ms = UINT64_MAX;
    meshsync_status status = msy_staging_list(replica->txn, space->number, list, &count);
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t then = list[i].active_ms; /* The clock may have been set back. */
        const uint64_t age =
            replica->now_ms > then ? replica->now_ms - then : then - replica->now_ms;
        idle_ms = age < idle_ms ? age : idle_ms;
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = stage_review_one(replica, space, &list[i], idle_ms);
        *any = *any || list[i].state != MSY_STAGING_NONE;
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

meshsync_status msy_install_tick(struct msy_replica *replica)
{
    struct msy_install *install = replica->install;
    meshsync_status status = MESHSYNC_OK;
    bool any = false;
    if (install == NULL || install->review_ms == 0 || install->job != NULL ||
        install->review_ms - replica->now_ms - 1 < STAGE_REVIEW_MS) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        status = replica->spaces[i].erased ? MESHSYNC_OK
                                           : stage_review(replica, &replica->spaces[i], &any);
    }
    install->review_ms = any ? replica->now_ms + STAGE_REVIEW_MS : 0;
    return status;
}
