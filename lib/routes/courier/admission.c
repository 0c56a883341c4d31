/* SPDX-License-Identifier: Apache-2.0 */
/* Claims a mailbox, keeps its allow list current, and posts and answers join requests. */
#include "courier/admission.h"

#include "courier/compression.h"
#include "courier/recipients.h"
#include "node/courier_hooks.h"
#include "secure/aead.h"
#include "secure/join_proof.h"
#include "secure/keyring.h"
#include "wire/msgpack_check.h"

enum { JOIN_FIRST = 1, JOIN_TOLD = 2, JOIN_RETURNS = 3 }; /* The first byte of a request. */
enum { JOIN_RETURN_BYTES = 1 + 8 };                       /* JOIN_RETURNS and `read`. */
enum { JOIN_REPORT_BYTES = 1 + 32 }; /* The reason for a refusal, and the member's key. */
_Static_assert(JOIN_REPORT_BYTES + MSY_AEAD_EXTRA_BYTES == MSY_MAILBOX_ANSWER_BYTES, "it fits");

/* In place of a `read` of 0, it says that the device accepts compression. Earlier releases treat
 * both numbers alike, and would reject another field. */
#define JOIN_DECOMPRESSES UINT64_MAX

/* The memory for one request. */
struct join {
    struct msy_courier *courier;
    struct msy_space_row_descriptor row; /* Holds secrets. */
    struct msy_change_header header;
    struct msy_buf plain;
    uint8_t key[MSY_AEAD_KEY_BYTES]; /* Every ticket of the space yields it. The relay has none. */
    uint8_t bytes[MSY_MAILBOX_JOIN_BYTES_MAX];
    const struct msy_mailbox_item *item;
};

static void join_derive_key(struct join *join, const uint8_t *mailbox)
{
    const meshsync_bytes parts[] = {msy_key_name("meshsync join request 1"),
                                    msy_bytes(mailbox, MSY_MAILBOX_ID_BYTES)};
    msy_hash_keyed(join->key, sizeof join->key,
                   msy_bytes(join->row.discovery, sizeof join->row.discovery), parts, 2);
}

/* Calls `use` with an open view and the space's secrets. */
static meshsync_status join_with(struct msy_courier *courier, const struct msy_mailbox_item *item,
                                 meshsync_status (*use)(struct join *join, meshsync_error *error),
                                 meshsync_error *error)
{
    struct msy_alloc *alloc = &courier->node->alloc;
    struct join *join = msy_new(alloc, sizeof *join);
    if (join == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    join->courier = courier;
    join->item = item;
    msy_buf_init(&join->plain, alloc, MSY_MAILBOX_JOIN_BYTES_MAX - MSY_AEAD_EXTRA_BYTES);
    meshsync_status status = msy_courier_look(courier, error);
    if (status == MESHSYNC_OK) {
        status = msy_access_row(courier->view.log.txn, courier->view.log.space, &join->row);
    }
    join_derive_key(join, courier->ledger.place.id);
    status = status == MESHSYNC_OK ? use(join, error) : status;
    msy_relay_view_close(&courier->view);
    msy_wipe(&join->row, sizeof join->row);
    msy_buf_fini(&join->plain);
    msy_wipe(join->key, sizeof join->key);
    msy_free(alloc, join, sizeof *join);
    return status;
}

/* True for a whole change that has only control records. */
static bool join_is_control(meshsync_bytes change, struct msy_change_header *header)
{
    struct msy_cursor names;
    meshsync_bytes header_bytes, body, name = {NULL, 0};
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    return msy_change_parse_header(change, header, &header_bytes, &signature, &body) ==
               MESHSYNC_OK &&
           msy_change_form_of(body) == MSY_FORM_FULL &&
           msy_change_collections(body, &names, &count) && count == 1 &&
           msy_mp_str(&names, &name) && name.len == 0;
}

/* True for the refusals that waiting does not end. */
static bool join_is_final(int32_t reason)
{
    return reason >= MESHSYNC_REFUSAL_TICKET_USED_UP && reason <= MESHSYNC_REFUSAL_REMOVED;
}

/* An answer is valid for one device and one ticket. */
static meshsync_bytes join_answer_context(uint8_t out[64], const uint8_t *device,
                                          const uint8_t *invite)
{
    memcpy(out, device, 32);
    memcpy(out + 32, invite, 32);
    return msy_bytes(out, 64);
}

/* ---- The joining device ---- */

/* Appends this device's changes up to its member record for `invite`. That is the first one, unless
 * an earlier ticket was refused. Returns E_LIMIT if data comes before it, because every holder of a
 * ticket can read a request. */
static meshsync_status join_put_changes(struct join *join, const uint8_t invite[32])
{
    const struct msy_relay_view *view = &join->courier->view;
    const struct msy_ledger_log log = view->log;
    const struct msy_vector none = {.count = 0};
    struct msy_stream stream;
    meshsync_status status = MESHSYNC_OK;
    msy_stream_init(&stream, join->plain.alloc);
    for (uint32_t i = 0; i < view->tips.count && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch;
        status = msy_history_epoch(log.txn, log.space, &view->tips.tips[i].actor, &epoch);
        if (status == MESHSYNC_OK && memcmp(epoch.device, join->courier->node->id, 32) == 0) {
            status = msy_stream_plan(&stream, log.txn, log.space, &none, &view->tips.tips[i], 1);
        }
    }
    for (bool found = false; status == MESHSYNC_OK && !found;) {
        struct msy_record record;
        uint64_t lsn = 0;
        status = msy_stream_peek(&stream, log.txn, &lsn, &record);
        if (status != MESHSYNC_OK || !join_is_control(record.change, &join->header)) {
            status = status == MESHSYNC_OK || status == MESHSYNC_E_END ? MESHSYNC_E_LIMIT : status;
            break;
        }
        for (size_t at = 0; !found && at + 32 <= record.change.len; at++) {
            found = memcmp(record.change.data + at, invite, 32) == 0;
        }
        (void)msy_buf_append_be32(&join->plain, (uint32_t)record.change.len);
        (void)msy_buf_append(&join->plain, record.change.data, record.change.len);
        status = msy_stream_advance(&stream, log.txn);
    }
    msy_stream_fini(&stream);
    return status;
}

/* Sets courier->refusal, and stores a new one as a session does. */
static meshsync_status join_learn(struct join *join, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    struct msy_refusal_note note;
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES], context[64];
    uint8_t event[1 + JOIN_REPORT_BYTES] = {MSY_RELAY_REFUSAL};
    msy_sign_public(invite, join->row.invite_seed);
    const bool noted =
        msy_refusal_read(courier->view.log.txn, courier->view.log.space, &note) == MESHSYNC_OK &&
        note.basis == msy_get_be64(invite) && join_is_final(note.reason);
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    courier->refusal =
        noted && state->role == MSY_MAILBOX_GUEST ? note.reason : MESHSYNC_REFUSAL_NONE;
    msy_relay_view_close(&courier->view);
    if (!join->row.joining || state->has_request != MSY_MAILBOX_ANSWERED) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_mailbox_read_answer(courier->client, join->bytes, error);
    if (status != MESHSYNC_OK ||
        !msy_aead_open(event + 1, msy_bytes(join->bytes, MSY_MAILBOX_ANSWER_BYTES),
                       join_answer_context(context, courier->node->id, invite), join->key) ||
        !join_is_final(event[1]) || event[1] == courier->refusal) {
        return status;
    }
    courier->refusal = event[1];
    return msy_relay_submit(courier->view.space, MSY_REPLICA_RELAY, msy_bytes(event, sizeof event),
                            error);
}

static meshsync_status join_send(struct join *join, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    const size_t len = join->plain.len + MSY_AEAD_EXTRA_BYTES;
    msy_aead_seal(join->bytes, msy_buf_bytes(&join->plain), msy_bytes(courier->node->id, 32),
                  join->key);
    courier->out_bytes += len;
    return msy_mailbox_join(courier->client, msy_bytes(join->bytes, len), error);
}

/* Asks to be a recipient again. An unlisted device cannot tell omission from revocation. */
static meshsync_status join_return(struct join *join, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    const bool is_listed = msy_mailbox_state(courier->client)->role != MSY_MAILBOX_GUEST;
    uint8_t request[JOIN_RETURN_BYTES] = {JOIN_RETURNS};
    if (courier->entering || !msy_courier_may(courier, &courier->recall)) {
        return MESHSYNC_OK;
    }
    msy_courier_back_off(courier, &courier->recall, MSY_COURIER_REPAIR_MS_MAX);
    msy_courier_due(courier, courier->recall.at_ms);
    msy_put_be64(request + 1, is_listed ? courier->ledger.at.cursor : 0);
    const meshsync_status status = msy_buf_append(&join->plain, request, sizeof request);
    return status == MESHSYNC_OK ? join_send(join, error) : status;
}

static meshsync_status join_post(struct join *join, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    uint8_t proof[MSY_SIGN_BYTES];
    msy_join_proof_make(join->row.id, join->row.invite_seed, courier->node->id, invite, proof);
    /* A listed device that has found nothing for itself asks again, ever more rarely. */
    if (!join->row.joining || (courier->requested == msy_get_be64(invite) &&
                               ((state->role == MSY_MAILBOX_GUEST && state->has_request != 0) ||
                                !msy_courier_may(courier, &courier->repair)))) {
        return MESHSYNC_OK;
    }
    const size_t start = msy_buf_begin(&join->plain);
    (void)msy_buf_append_u8(&join->plain, courier->refusal != 0 ? JOIN_TOLD : JOIN_FIRST);
    const uint64_t read = courier->ledger.at.cursor;
    (void)msy_buf_append_be64(
        &join->plain, read == 0 && msy_compression_accepts(courier) ? JOIN_DECOMPRESSES : read);
    (void)msy_buf_append(&join->plain, invite, sizeof invite);
    (void)msy_buf_append(&join->plain, proof, sizeof proof);
    meshsync_status status = join_put_changes(join, invite);
    status = status == MESHSYNC_OK ? msy_buf_end(&join->plain, start) : status;
    if (status == MESHSYNC_E_LIMIT) {
        return msy_fail(error, status,
                        "this device wrote data under an earlier ticket, so it cannot join through "
                        "the relay: connect to a member, or erase the space and join again");
    }
    status = status == MESHSYNC_OK ? join_send(join, error) : status;
    courier->requested = status == MESHSYNC_OK ? msy_get_be64(invite) : 0;
    msy_courier_back_off(courier, &courier->repair, MSY_COURIER_REPAIR_MS_MAX);
    return status;
}

meshsync_status msy_courier_request(struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_relay_view *view = &courier->view;
    if (courier->node->is_read_key) {
        courier->has_read = true;
        if (msy_mailbox_state(courier->client)->role == MSY_MAILBOX_GUEST) {
            return msy_fail_because(error, MESHSYNC_E_REFUSED, MESHSYNC_REASON_READ_KEY_UNLISTED,
                                    "the relay does not list this read key");
        }
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the relay has nothing for this read key yet; let the key's creator sync");
    }
    meshsync_status status = join_with(courier, NULL, join_learn, error);
    /* A refused device still asks: the refusal is unsigned and may come from a wrong clock. */
    status = status == MESHSYNC_OK
                 ? join_with(courier, NULL, view->member ? join_return : join_post, error)
                 : status;
    courier->has_read = status == MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (view->joining && courier->refusal != MESHSYNC_REFUSAL_NONE) {
        return msy_fail(error, MESHSYNC_E_REFUSED, "a member has refused this device: %s",
                        msy_refusal_text(courier->refusal));
    }
    courier->was_guest = msy_mailbox_state(courier->client)->role == MSY_MAILBOX_GUEST;
    if (view->joining && !courier->was_guest) {
        return msy_fail(error, MESHSYNC_E_REFUSED, MSY_COURIER_ADMITTED);
    }
    if (view->member && !courier->was_guest) {
        return msy_fail(error, MESHSYNC_E_REFUSED, MSY_COURIER_OMITTED);
    }
    if (view->joining && view->label[0] != '\0') {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "waiting for an administrator to grant the label %s", view->label);
    }
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    view->joining
                        ? "waiting for a member to sync and answer the join request; if one has, "
                          "the device that made the ticket must sync too"
                    : view->member ? "the relay does not list this device: either it was revoked, "
                                     "or another member must sync with the relay first"
                                   : "this device is no longer a member: ask an administrator");
}

meshsync_status msy_courier_prove(const struct msy_courier *courier, const uint8_t sender[32],
                                  uint8_t proof[MSY_NOTE_PROOF_BYTES])
{
    struct msy_space_row_descriptor row;
    const meshsync_status status =
        msy_access_row(courier->view.log.txn, courier->view.log.space, &row);
    if (status == MESHSYNC_OK) {
        msy_sender_proof(row.discovery, sender, proof);
    }
    msy_wipe(&row, sizeof row);
    return status;
}

meshsync_status msy_courier_newcomer_trusts(const struct msy_courier *courier,
                                            const uint8_t sender[32], meshsync_bytes note_bytes,
                                            bool *trusts)
{
    struct msy_note note;
    uint8_t proof[MSY_NOTE_PROOF_BYTES];
    meshsync_status status = msy_relay_view_is_unrevoked(&courier->view, sender, trusts);
    msy_note_init(&note, &courier->node->alloc);
    status = status == MESHSYNC_OK ? msy_courier_prove(courier, sender, proof) : status;
    status = status == MESHSYNC_OK ? msy_note_read(note_bytes, &note) : status;
    *trusts = status == MESHSYNC_OK && *trusts && note.proof != NULL &&
              msy_secret_equal(note.proof, proof, sizeof proof);
    msy_note_fini(&note);
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

/* ---- The members ---- */

bool msy_join_request_parse(meshsync_bytes bytes, const uint8_t device[32],
                            struct msy_change_header *scratch, struct msy_join_request *request)
{
    struct msy_cursor in;
    struct msy_actor actor = {{0}};
    uint8_t version = 0;
    msy_cursor_init(&in, bytes);
    bool good = msy_cursor_u8(&in, &version) && (version == JOIN_FIRST || version == JOIN_TOLD) &&
                msy_cursor_be64(&in, &request->read);
    request->told = version == JOIN_TOLD;
    request->invite = msy_cursor_take(&in, MSY_SIGN_PUBLIC_BYTES);
    request->proof = msy_cursor_take(&in, MSY_SIGN_BYTES);
    request->changes = msy_bytes(in.at, msy_cursor_left(&in));
    while (good && msy_cursor_left(&in) > 0) {
        meshsync_bytes change;
        uint32_t len = 0;
        good = msy_cursor_be32(&in, &len) && msy_cursor_bytes(&in, len, &change) &&
               join_is_control(change, scratch) &&
               (scratch->seq == 1 ? memcmp(scratch->device, device, 32) == 0
                                  : msy_actor_equal(&scratch->actor, &actor));
        actor = scratch->actor;
    }
    return good && request->changes.len > 0;
}

/* Judges a ticket by this node's clock, as a session does. */
static meshsync_status join_judge(const struct join *join, const struct msy_join_request *request,
                                  int32_t *reason)
{
    meshsync_node *node = join->courier->node;
    const struct msy_ledger_log log = join->courier->view.log;
    const struct msy_join_claim claim = {join->item->sender, request->invite, request->proof,
                                         msy_node_unix_ms(node)};
    struct msy_query_invite invite = {.uses = 0};
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_spaces_borrow_perms(node, log.txn, log.space, &perms);
    if (status == MESHSYNC_OK) {
        status =
            msy_refusal_of(&node->spaces.perms_cache, log.txn, log.space, &claim, &invite, reason);
    }
    msy_spaces_return_perms(node);
    return status;
}

static meshsync_status join_refuse(struct join *join, const struct msy_join_request *request,
                                   int32_t reason, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    const meshsync_space *space = courier->view.space;
    const uint8_t *device = join->item->sender;
    const struct msy_log_ids ids = {.space = space->id, .peer = device};
    const bool alarms = join_is_final(reason) && !request->told;
    uint8_t report[JOIN_REPORT_BYTES] = {(uint8_t)reason};
    uint8_t answer[MSY_MAILBOX_ANSWER_BYTES], context[64];
    meshsync_error text;
    (void)msy_fail(&text, MESHSYNC_E_REFUSED, "%016llx cannot join through the relay: %s",
                   (unsigned long long)msy_get_be64(device), msy_refusal_text(reason));
    if (alarms) {
        msy_node_notice(courier->node, MESHSYNC_EVENT_ALARM, space->number, device, text.message);
    }
    msy_log_about(&courier->node->log, alarms ? MSY_LOG_WARN : MSY_LOG_INFO, "relay", &ids, "%s",
                  text.message);
    if (!join_is_final(reason)) {
        return MESHSYNC_OK;
    }
    memcpy(report + 1, courier->node->id, 32);
    msy_aead_seal(answer, msy_bytes(report, sizeof report),
                  join_answer_context(context, device, request->invite), join->key);
    /* A relay that cannot store the answer must not stop this node from reading. */
    const meshsync_status status = msy_mailbox_answer(courier->client, device, answer, error);
    return msy_mailbox_connected(courier->client) ? MESHSYNC_OK : status;
}

/* Decrypts the item, and leaves the key for the answer. A request that the relay has forwarded
 * starts with the id of the lost mailbox, which this member may never have known. */
static bool join_open(struct join *join, bool forwarded, struct msy_join_request *request)
{
    const struct msy_mailbox_item *item = join->item;
    const size_t start = forwarded ? MSY_MAILBOX_ID_BYTES : 0;
    if (item->bytes.len <= start + MSY_AEAD_EXTRA_BYTES || item->bytes.len > sizeof join->bytes) {
        return false;
    }
    if (forwarded) {
        join_derive_key(join, item->bytes.data);
    }
    const meshsync_bytes sealed = msy_bytes(item->bytes.data + start, item->bytes.len - start);
    const meshsync_bytes plain = msy_bytes(join->bytes, sealed.len - MSY_AEAD_EXTRA_BYTES);
    if (!msy_aead_open(join->bytes, sealed, msy_bytes(item->sender, 32), join->key)) {
        return false;
    }
    if (plain.len == JOIN_RETURN_BYTES && plain.data[0] == JOIN_RETURNS) {
        *request = (struct msy_join_request){.read = msy_get_be64(plain.data + 1)};
        return true;
    }
    return msy_join_request_parse(plain, item->sender, &join->header, request);
}

static meshsync_status join_answer(struct join *join, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    meshsync_space *space = courier->view.space;
    const uint8_t *device = join->item->sender;
    struct msy_join_request request;
    int32_t reason = MESHSYNC_REFUSAL_NONE;
    if (!courier->view.member || courier->node->is_read_key || msy_courier_is_omitted(courier) ||
        !(join_open(join, false, &request) || join_open(join, true, &request))) {
        return MESHSYNC_OK; /* Anybody can post a request. */
    }
    const uint64_t root = courier->ledger.at.root;
    const bool returns = request.invite == NULL;
    if (!returns && (request.read == JOIN_DECOMPRESSES || (root != 0 && request.read >= root))) {
        /* A device that could not use the root may have returned to an earlier release. */
        msy_compression_set(courier, device, request.read == JOIN_DECOMPRESSES);
    }
    if (msy_ids_have(&courier->view.recipients, device)) {
        courier->allowed = 0;
        if (request.read >= root && request.read < join->item->at.seq) {
            msy_ledger_clear(&courier->ledger); /* It has read past the root, in vain. */
        }
        return MESHSYNC_OK;
    }
    if (msy_relay_view_may(&courier->view, device, 0)) {
        /* The request with which a member joined long ago may still be in the mailbox. */
        const uint64_t seq = join->item->at.seq;
        return returns || (seq > root && seq >= courier->ledger.at.keep)
                   ? msy_recipients_recall(courier, device, error)
                   : MESHSYNC_OK;
    }
    if (returns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = join_judge(join, &request, &reason);
    msy_relay_view_close(&courier->view);
    if (status != MESHSYNC_OK || reason == MESHSYNC_REFUSAL_NONE ||
        reason == MESHSYNC_REFUSAL_PENDING) {
        status = status == MESHSYNC_OK
                     ? msy_relay_submit(space, MSY_REPLICA_CHANGES, request.changes, error)
                     : status;
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
    }
    if (reason == MESHSYNC_REFUSAL_TICKET_UNKNOWN && courier->view.incomplete) {
        courier->ledger.requests.deferred = true;
    }
    return join_refuse(join, &request, reason, error);
}

meshsync_status msy_courier_admit(struct msy_courier *courier, const struct msy_mailbox_item *item,
                                  meshsync_error *error)
{
    return join_with(courier, item, join_answer, error);
}

meshsync_status msy_courier_allow(struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_relay_view *view = &courier->view;
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    /* A node that lacks changes may not know all members, so it removes nobody. */
    const uint8_t replaces = view->admin && at->broken == MSY_FAULT_NONE &&
                             msy_mailbox_state(courier->client)->role == MSY_MAILBOX_ADMIN;
    /* Members that cannot know of a revocation yet would otherwise list the device again. */
    const meshsync_bytes barred =
        msy_bytes(courier->revoked.data, replaces != 0 ? courier->revoked.len : 0);
    const meshsync_bytes parts[] = {msy_buf_bytes(&view->recipients), msy_buf_bytes(&view->rights),
                                    msy_bytes(&replaces, 1), barred};
    const size_t members = view->recipients.len / 32;
    const size_t count = members + barred.len / 32;
    uint8_t hash[16];
    msy_hash(hash, sizeof hash, parts, 4);
    if (courier->allowed == msy_get_be64(hash) || courier->node->is_read_key) {
        return MESHSYNC_OK;
    }
    struct msy_mailbox_device *list = msy_new_array(&courier->node->alloc, count, sizeof *list);
    if (list == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = members; i < count; i++) {
        memcpy(list[i].key, barred.data + 32 * (i - members), sizeof list[i].key);
        list[i].role = MSY_MAILBOX_GUEST;
    }
    for (size_t i = 0; i < members; i++) {
        memcpy(list[i].key, view->recipients.data + 32 * i, sizeof list[i].key);
        list[i].role = msy_relay_view_may(view, list[i].key, MSY_RELAY_ADMINISTERS)
                           ? MSY_MAILBOX_ADMIN
                           : MSY_MAILBOX_LISTED;
    }
    const meshsync_status status =
        msy_mailbox_allow(courier->client, list, (uint32_t)count, replaces != 0, error);
    msy_free(&courier->node->alloc, list, count * sizeof *list);
    courier->allowed = status == MESHSYNC_OK ? msy_get_be64(hash) : 0;
    courier->has_read = status == MESHSYNC_OK;
    return status;
}

meshsync_status msy_courier_forward(struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_ledger *ledger = &courier->ledger;
    if (courier->forwarded || ledger->predecessors_count == 0 || ledger->at.root == 0 ||
        msy_mailbox_state(courier->client)->role != MSY_MAILBOX_ADMIN) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_mailbox_forward(
        courier->client,
        msy_bytes(ledger->predecessors, ledger->predecessors_count * sizeof *ledger->predecessors),
        error);
    if (status == MESHSYNC_E_UNSUPPORTED) {
        msy_log_write(
            &courier->node->log, MSY_LOG_WARN, "relay",
            "the relay cannot lead members from a lost mailbox to the new one: upgrade the relay");
    }
    courier->forwarded = status == MESHSYNC_OK || status == MESHSYNC_E_UNSUPPORTED;
    return courier->forwarded ? MESHSYNC_OK : status;
}

/* ---- Getting on the list ---- */

meshsync_status msy_courier_ticket(const struct msy_courier *courier,
                                   const struct msy_relay_place *place, const uint8_t **secret)
{
    struct msy_relay_place named;
    struct msy_cursor in;
    meshsync_bytes row;
    const meshsync_status status = msy_relay_row_get(
        courier->view.log.txn, courier->view.space->number, MSY_RELAY_ROW_TICKET, &row);
    msy_cursor_init(&in, row);
    const bool has = status == MESHSYNC_OK && msy_relay_place_read(&in, &named) &&
                     msy_relay_place_same(&named, place) &&
                     msy_cursor_left(&in) == MSY_MAILBOX_SECRET_BYTES;
    *secret = has ? in.at : NULL;
    return status;
}

/* Presents the mailbox ticket, if this device was given it. */
static meshsync_status join_claim(struct join *join, meshsync_error *error)
{
    struct msy_courier *courier = join->courier;
    const uint8_t *secret = NULL;
    meshsync_status status = msy_courier_ticket(courier, msy_courier_place(courier), &secret);
    if (secret != NULL) {
        status =
            msy_mailbox_claim(courier->client, secret,
                              msy_bytes(join->row.discovery, sizeof join->row.discovery), error);
    }
    /* A device that has had access learns nothing from the refusal of its used ticket. */
    const bool had_access = (courier->ledger.at.cursor > 0 && !courier->entering) ||
                            msy_mailbox_state(courier->client)->role != MSY_MAILBOX_GUEST;
    return status == MESHSYNC_E_REFUSED && had_access ? MESHSYNC_OK : status;
}

/* Lists a rotated key with the help of an earlier one. */
static meshsync_status join_succeed(struct msy_courier *courier, const uint8_t *seed,
                                    meshsync_error *error)
{
    struct msy_identity *earlier = NULL;
    meshsync_status status = msy_identity_new(seed, &earlier, error);
    status = status == MESHSYNC_OK ? msy_mailbox_succeed(courier->client, earlier, error) : status;
    msy_identity_free(earlier);
    return status == MESHSYNC_OK || status == MESHSYNC_E_REFUSED
               ? msy_mailbox_refresh(courier->client, error)
               : status;
}

meshsync_status msy_courier_enter(struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    const struct msy_keyring *ring = courier->node->keyring;
    if (msy_mailbox_connected(courier->client) && state->role != MSY_MAILBOX_GUEST &&
        (state->role == MSY_MAILBOX_ADMIN || !courier->view.admin || !courier->order.retry)) {
        return MESHSYNC_OK;
    }
    courier->forwarded = false;
    courier->allowed = 0;
    meshsync_status status = msy_mailbox_refresh(courier->client, error);
    if (status == MESHSYNC_OK && state->role != MSY_MAILBOX_ADMIN && courier->view.admin) {
        status = join_with(courier, NULL, join_claim, error);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && state->role == MSY_MAILBOX_GUEST &&
                         ring != NULL && i < ring->keys.previous_count;
         i++) {
        status = join_succeed(courier, ring->keys.previous[i], error);
    }
    return status == MESHSYNC_OK && state->role == MSY_MAILBOX_GUEST
               ? msy_courier_request(courier, error)
               : status;
}
