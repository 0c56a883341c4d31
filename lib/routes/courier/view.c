/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the members, the mailbox, the snapshots and the erasures of a space in one transaction. */
#include "courier/view.h"

#include "access/recipients.h"
#include "archive/bundle.h"
#include "archive/bundle_install.h"
#include "base/dynamic_array.h"
#include "node/erasure_driver.h"
#include "secure/aead.h"

void msy_relay_view_init(struct msy_relay_view *view, meshsync_space *space)
{
    *view = (struct msy_relay_view){.space = space};
    msy_buf_init(&view->members, &space->node->alloc, UINT32_MAX);
    msy_buf_init(&view->recipients, &space->node->alloc, UINT32_MAX);
    msy_buf_init(&view->rights, &space->node->alloc, UINT32_MAX);
    msy_buf_init(&view->tags, &space->node->alloc, (size_t)MSY_NOTE_TAGS_MAX * MSY_NOTE_TAG_BYTES);
    msy_vector_init(&view->tips, &space->node->alloc);
}

void msy_relay_view_close(struct msy_relay_view *view)
{
    if (view->log.txn != NULL) {
        msy_node_end_read(view->log.txn);
        view->log.txn = NULL;
    }
}

void msy_relay_view_fini(struct msy_relay_view *view)
{
    msy_relay_view_close(view);
    msy_buf_fini(&view->members);
    msy_buf_fini(&view->recipients);
    msy_buf_fini(&view->rights);
    msy_buf_fini(&view->tags);
    msy_vector_fini(&view->tips);
}

static int view_order(const void *member, const void *prefix)
{
    const meshsync_bytes *bytes = prefix;
    return memcmp(member, bytes->data, bytes->len);
}

const uint8_t *msy_relay_view_find(const struct msy_relay_view *view, meshsync_bytes prefix)
{
    uint32_t at = 0;
    return msy_array_find(view->members.data, (uint32_t)view->rights.len, 32, &prefix, view_order,
                          &at)
               ? view->members.data + (size_t)32 * at
               : NULL;
}

bool msy_relay_view_may(const struct msy_relay_view *view, const uint8_t device[32], uint8_t rights)
{
    const uint8_t *key = msy_relay_view_find(view, msy_bytes(device, 32));
    return key != NULL && (view->rights.data[(key - view->members.data) / 32] & rights) == rights;
}

meshsync_status msy_relay_view_check_size(const struct msy_relay_view *view, meshsync_error *error)
{
    size_t count = 0;
    for (size_t i = 0; i < view->rights.len; i++) {
        count += (view->rights.data[i] & MSY_RELAY_ADMINISTERS) != 0 ? 1 : 0;
    }
    return view->rights.len <= MSY_LEDGER_MEMBERS_MAX || count < MSY_RECIPIENTS_REQUIRED_MAX
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_LIMIT,
                          "the space has %zu administrators, and a relay serves at most %d "
                          "members: revoke unused "
                          "devices, or use a member as the hub",
                          count, MSY_LEDGER_MEMBERS_MAX);
}

/* The devices are sorted, so nodes with the same changes get the same digest. */
static void view_digest_revoked(struct msy_relay_view *view, struct msy_perms *perms)
{
    memset(view->revoked, 0, sizeof view->revoked);
    for (uint32_t i = 0; perms != NULL && msy_perms_device(perms, i) != NULL; i++) {
        const uint8_t *device = msy_perms_device(perms, i);
        struct msy_access access = {.why = MSY_ACCESS_STRANGER};
        if (!msy_perms_now(perms, device).member) {
            msy_perms_why(perms, device, &access);
        }
        /* The ledger notices the loss of a recipient, but not that of an omitted member. */
        if (access.why == MSY_ACCESS_REMOVED ||
            (view->rights.len > MSY_LEDGER_MEMBERS_MAX && msy_recipient_is_former(perms, device))) {
            uint8_t next[sizeof view->revoked];
            msy_derive_key(next, view->revoked, "meshsync revoked 1", msy_bytes(device, 32));
            memcpy(view->revoked, next, sizeof next);
        }
    }
}

static meshsync_status view_members(struct msy_relay_view *view, struct msy_perms *perms)
{
    meshsync_node *node = view->space->node;
    meshsync_status status = msy_relay_place_of(view->log.txn, view->space->number, perms,
                                                &view->place, &view->recorded);
    msy_buf_reset(&view->members);
    msy_buf_reset(&view->rights);
    if (status == MESHSYNC_OK && perms != NULL) {
        status = msy_access_recipients(view->log.txn, view->log.space, perms, &view->members);
    }
    for (size_t at = 0; at < view->members.len && status == MESHSYNC_OK; at += 32) {
        const struct msy_rules_answer now = msy_perms_now(perms, view->members.data + at);
        status = msy_buf_append_u8(
            &view->rights,
            (now.level < MSY_RULES_LEVELS ? MSY_RELAY_ADMINISTERS : 0) |
                (msy_perms_read_key(perms, view->members.data + at) != 0 ? MSY_RELAY_READ_KEY : 0) |
                ((now.actions & MSY_ACTION_DELETE) != 0 ? MSY_RELAY_REDACTS : 0));
    }
    if (status == MESHSYNC_OK) {
        status = msy_relay_founder_joins(view->log.txn, view->log.space, perms, &view->joining);
    }
    if (status == MESHSYNC_OK && view->rights.len > MSY_LEDGER_MEMBERS_MAX) {
        const struct msy_ranking in = {view->log.txn, view->log.space, .perms = perms};
        status = msy_recipients_version(&in, &view->ranking);
    }
    struct msy_history_gap gap;
    status = status == MESHSYNC_OK ? msy_gap_read(view->log.txn, view->space->id, &gap) : status;
    view->incomplete = status == MESHSYNC_OK && msy_gap_is_open(&gap);
    view_digest_revoked(view, perms);
    memcpy(view->self, node->id, sizeof view->self);
    if (status == MESHSYNC_OK && perms != NULL && !msy_relay_view_may(view, node->id, 0)) {
        struct msy_access own;
        msy_perms_why(perms, node->id, &own);
        /* The administrator needs the old key's last changes before it grants the label. */
        if (msy_perms_label(perms)[0] != 0 && own.why != MSY_ACCESS_REMOVED) {
            status = msy_access_previous(view->log.txn, view->log.space, view->self);
            status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
    }
    view->member = !view->joining && msy_relay_view_may(view, view->self, 0);
    view->admin = view->member && msy_relay_view_may(view, node->id, MSY_RELAY_ADMINISTERS);
    return status;
}

static meshsync_status view_seals(struct msy_relay_view *view)
{
    struct msy_pins pins = {.txn = view->log.txn, .space = view->log.space};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    view->seals = 0;
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        bool replaced = true;
        if (msy_slot_seals(&slot)) {
            status = msy_seal_contained(pins.txn, pins.space, &slot.cert, pins.slot, &replaced);
        }
        view->seals += replaced ? 0 : msy_get_be64(slot.cert.digest);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status view_tags(struct msy_relay_view *view)
{
    meshsync_bytes table;
    meshsync_status status = msy_tag_table_get(view->log.txn, view->log.space, &table);
    int failures = -1;
    msy_buf_reset(&view->tags);
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag tag = msy_tag_table_at(table, i);
        failures =
            msy_pin_is_fetched(tag.state) && tag.failures > failures ? tag.failures : failures;
    }
    if (failures >= 0 && failures < MSY_TAG_DIFFERENCES_MAX) {
        /* The flag has its own entry, because earlier releases ignore an unknown base. */
        static const uint8_t chains[] = {[MSY_TAG_ID_BYTES] = MSY_REQUEST_CHAINS};
        status = msy_buf_append(&view->tags, chains, sizeof chains);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag tag = msy_tag_table_at(table, i);
        uint8_t entry[MSY_NOTE_TAG_BYTES];
        memcpy(entry, tag.id, sizeof tag.id);
        entry[MSY_TAG_ID_BYTES] = tag.failures == 0 ? MSY_BASE_NOW : MSY_BASE_NONE;
        status = msy_pin_is_fetched(tag.state) ? msy_buf_append(&view->tags, entry, sizeof entry)
                                               : status;
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

/* Erasures finish in log order, so only those after the last counted one need to be read. The
 * exception is one that was excluded and then reinstated. */
static meshsync_status view_erasures(struct msy_relay_view *view)
{
    struct msy_erased erased;
    uint64_t count = 0;
    uint64_t last = 0;
    meshsync_status status =
        msy_erased_init(&erased, &view->space->node->alloc, view->log.txn, view->log.space);
    view->erasing = false;
    view->erasures_lsn = msy_store_has_excluded(view->log.txn) ? 0 : view->erasures_lsn;
    while (status == MESHSYNC_OK && erased.next != 0 && erased.next != view->erasures_lsn) {
        const uint64_t lsn = erased.next;
        status = msy_erased_next(&erased);
        if (status == MESHSYNC_OK && erased.change->authorized) {
            view->erasing = view->erasing || !erased.done;
            last = last == 0 && erased.done ? lsn : last;
            count += erased.done ? 1 : 0;
        }
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    if (status == MESHSYNC_OK) {
        view->erasures = count + (erased.next != 0 ? view->erasures : 0);
        view->erasures_lsn = last != 0 ? last : erased.next;
    }
    msy_erased_fini(&erased);
    return status;
}

meshsync_status msy_relay_view_open(struct msy_relay_view *view, meshsync_error *error)
{
    meshsync_node *node = view->space->node;
    struct msy_ledger_log *log = &view->log;
    struct msy_space_row_descriptor row = {.version = 0};
    struct msy_perms *perms = NULL;
    msy_relay_view_close(view);
    meshsync_status status = msy_node_begin_read(node, &log->txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    log->space = msy_space_in(log->txn, view->space->number);
    status = msy_access_row(log->txn, log->space, &row);
    view->joining = row.joining;
    view->version = row.version;
    memcpy(view->label, row.label, sizeof view->label);
    msy_wipe(&row, sizeof row);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_borrow_perms(node, log->txn, log->space, &perms);
        status = status == MESHSYNC_OK ? view_members(view, perms) : status;
        msy_spaces_return_perms(node);
    }
    status = status == MESHSYNC_OK ? msy_history_vector(log->txn, log->space, &view->tips) : status;
    status = status == MESHSYNC_OK ? view_seals(view) : status;
    status = status == MESHSYNC_OK ? view_tags(view) : status;
    status = status == MESHSYNC_OK ? view_erasures(view) : status;
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "cannot read the space: %s", meshsync_strerror(status));
}

meshsync_status msy_relay_view_ledger(const struct msy_relay_view *view, struct msy_ledger *ledger)
{
    meshsync_bytes row;
    bool has = false;
    meshsync_status status =
        msy_relay_row_get(view->log.txn, view->space->number, MSY_RELAY_ROW_LEDGER, &row);
    status = status == MESHSYNC_OK ? msy_ledger_read(row, ledger) : status;
    /* A repair of the store may have dropped changes. */
    status = status == MESHSYNC_OK ? msy_ledger_log_has(view->log, &ledger->held, &has) : status;
    if (!has) {
        msy_ledger_rewind(ledger);
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

meshsync_status msy_relay_view_unsent(const struct msy_relay_view *view,
                                      const struct msy_vector *held, uint64_t *count)
{
    struct msy_stream stream;
    msy_stream_init(&stream, &view->space->node->alloc);
    stream.gaps = MSY_GAPS_CUT;
    const meshsync_status status = msy_stream_plan(&stream, view->log.txn, view->log.space, held,
                                                   view->tips.tips, view->tips.count);
    *count = stream.changes_left + stream.changes_lost;
    msy_stream_fini(&stream);
    return status;
}

meshsync_status msy_relay_view_revoked(const struct msy_relay_view *view,
                                       const struct msy_vector *held, struct msy_buf *devices)
{
    const struct msy_ledger_log log = view->log;
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_spaces_borrow_perms(view->space->node, log.txn, log.space, &perms);
    msy_buf_reset(devices);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && perms != NULL && msy_perms_device(perms, i) != NULL; i++) {
        const uint8_t *device = msy_perms_device(perms, i);
        struct msy_access access = {.why = MSY_ACCESS_STRANGER};
        struct msy_sibling_order order;
        bool covers = false;
        if (!msy_perms_now(perms, device).member) {
            msy_perms_why(perms, device, &access);
        }
        if (access.why != MSY_ACCESS_REMOVED) {
            continue;
        }
        const struct msy_leaf_entry decision = {.lsn = access.decision_lsn};
        status = msy_control_order(log.txn, &decision, &order);
        if (status == MESHSYNC_OK) {
            status = msy_history_covers(log.txn, log.space, held, &order.actor, order.seq, &covers);
        }
        if (status == MESHSYNC_OK && !covers && devices->len < devices->max) {
            status = msy_buf_append(devices, device, 32);
        }
    }
    msy_spaces_return_perms(view->space->node);
    return status;
}

meshsync_status msy_relay_submit(meshsync_space *space, enum msy_replica_event_type type,
                                 meshsync_bytes bytes, meshsync_error *error)
{
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(space->node);
    if (work != NULL && msy_buf_append(&work->bytes, bytes.data, bytes.len) != MESHSYNC_OK) {
        work->release(work);
        work = NULL;
    }
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event.type = type;
    work->event.space = space->number;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    const meshsync_status status = msy_writer_call(&space->node->writer, work, &answer);
    return status == MESHSYNC_OK
               ? status
               : msy_fail_from(error, status, &answer.error, "%s", answer.error.message);
}

meshsync_status msy_relay_hurry(const struct msy_relay_view *view, bool signs,
                                meshsync_error *error)
{
    enum { SIGN_POLLS_MAX = 2000 }; /* About 10 seconds. A later step sends a slower signature. */
    meshsync_space *space = view->space;
    struct msy_answer answer;
    meshsync_status status = signs ? MESHSYNC_E_BUSY : MESHSYNC_OK;
    for (uint64_t polls = 0; status == MESHSYNC_E_BUSY && polls < SIGN_POLLS_MAX; polls++) {
        status = polls > 0 ? msy_bundle_pause(space, polls, error) : MESHSYNC_OK;
        if (status == MESHSYNC_OK) {
            status = msy_relay_submit(space, MSY_REPLICA_RELAY, msy_bytes(NULL, 0), error);
        }
    }
    status = status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    return status == MESHSYNC_OK && view->erasing ? msy_erasure_steps(space, &answer, error)
                                                  : status;
}

meshsync_status msy_relay_view_check_label(const struct msy_relay_view *view, meshsync_bytes label,
                                           const char *route, meshsync_error *error)
{
    if (view->label[0] == '\0' && label.len > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "\"%s\" requires no label: omit the label",
                        view->space->name);
    }
    if (!msy_bytes_equal(label, msy_key_name(view->label))) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%s\" requires the label %s: if the %s meets it, give it that label",
                        view->space->name, view->label, route);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_relay_view_is_unrevoked(const struct msy_relay_view *view,
                                            const uint8_t device[32], bool *is_unrevoked)
{
    struct msy_access access = {.why = MSY_ACCESS_STRANGER};
    struct msy_perms *perms = NULL;
    const meshsync_status status =
        msy_spaces_borrow_perms(view->space->node, view->log.txn, view->log.space, &perms);
    if (status == MESHSYNC_OK && perms != NULL) {
        msy_perms_why(perms, device, &access);
    }
    msy_spaces_return_perms(view->space->node);
    *is_unrevoked = status == MESHSYNC_OK && access.why != MSY_ACCESS_REMOVED;
    return status;
}

void msy_sender_proof(const uint8_t discovery[32], const uint8_t sender[32],
                      uint8_t proof[MSY_NOTE_PROOF_BYTES])
{
    msy_derive_key(proof, discovery, "meshsync sender proof 1", msy_bytes(sender, 32));
}
