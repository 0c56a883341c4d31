/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses and adopts the recipients of a mailbox, and recalls omitted members. */
#include "courier/recipients.h"

#include <stdlib.h>

#include "access/recipients.h"
#include "node/control_write.h"

/* Each recall costs a full envelope. Too many active members would displace each other forever. */
enum { RECIPIENTS_RECALL_MS = 24 * 60 * 60 * 1000 };

static int recipients_order(const void *a, const void *b)
{
    return memcmp(a, b, 32);
}

/* Replaces `ranked` with all members, by rank. */
static meshsync_status recipients_rank(const struct msy_courier *courier, struct msy_buf *ranked,
                                       size_t *required)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_ranking in = {view->log.txn, view->log.space, .preferred = {view->self}};
    meshsync_status status = msy_spaces_borrow_perms(courier->node, in.txn, in.space, &in.perms);
    msy_buf_reset(ranked);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(ranked, view->members.data, view->members.len);
    }
    status = status == MESHSYNC_OK ? msy_recipients_rank(&in, ranked, required) : status;
    msy_spaces_return_perms(courier->node);
    return status;
}

/* True if a list of members fills an envelope, and has the required ones. */
static bool recipients_suffice(const struct msy_buf *list, const struct msy_buf *ranked,
                               size_t required)
{
    bool suffices = list->len / 32 == MSY_LEDGER_MEMBERS_MAX;
    for (size_t i = 0; i < required && suffices; i++) {
        suffices = msy_ids_have(list, ranked->data + 32 * i);
    }
    return suffices;
}

static meshsync_status recipients_set(struct msy_courier *courier, const uint8_t *keys,
                                      size_t count)
{
    msy_ledger_set_members(&courier->ledger, keys, (uint32_t)count);
    msy_buf_reset(&courier->view.recipients);
    return msy_buf_append(&courier->view.recipients, keys, 32 * count);
}

/* Changes whenever the recipients need a review. */
static uint64_t recipients_basis(const struct msy_courier *courier)
{
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    return courier->view.ranking + (at->root == 0 ? (at->cursor + 1) << 32 : 0);
}

/* Keeps the recipients of the root if they suffice, because any new one needs a full envelope. */
static meshsync_status recipients_review(struct msy_courier *courier)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_buf ranked;
    size_t required = 0;
    msy_buf_init(&ranked, &courier->node->alloc, UINT32_MAX);
    meshsync_status status = recipients_rank(courier, &ranked, &required);
    if (status == MESHSYNC_OK && (courier->ledger.at.root == 0 ||
                                  !recipients_suffice(&view->recipients, &ranked, required) ||
                                  (view->member && !msy_ids_have(&view->recipients, view->self)))) {
        qsort(ranked.data, MSY_LEDGER_MEMBERS_MAX, 32, recipients_order);
        status = recipients_set(courier, ranked.data, MSY_LEDGER_MEMBERS_MAX);
    }
    courier->ranking = status == MESHSYNC_OK ? recipients_basis(courier) : 0;
    msy_buf_fini(&ranked);
    return status;
}

meshsync_status msy_recipients_choose(struct msy_courier *courier)
{
    struct msy_relay_view *view = &courier->view;
    struct msy_ledger *ledger = &courier->ledger;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&view->recipients);
    for (uint32_t i = 0; i < ledger->members_count && status == MESHSYNC_OK; i++) {
        if (msy_relay_view_may(view, ledger->members[i].device, 0)) {
            status = msy_buf_append(&view->recipients, ledger->members[i].device, 32);
        } else {
            msy_ledger_retire_secret(ledger);
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (view->rights.len <= MSY_LEDGER_MEMBERS_MAX) {
        return recipients_set(courier, view->members.data, view->rights.len);
    }
    const bool is_current = courier->ranking == recipients_basis(courier) &&
                            view->recipients.len / 32 == MSY_LEDGER_MEMBERS_MAX;
    return is_current ? MESHSYNC_OK : recipients_review(courier);
}

meshsync_status msy_recipients_adopt(struct msy_courier *courier, const struct msy_receipt *receipt,
                                     const struct msy_note *note)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_buf list, ranked;
    size_t required = 0;
    bool usable = false;
    if (view->rights.len <= MSY_LEDGER_MEMBERS_MAX || note->base.count > 0 ||
        !msy_relay_view_may(view, receipt->sender, 0)) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&list, &courier->node->alloc, UINT32_MAX);
    msy_buf_init(&ranked, &courier->node->alloc, UINT32_MAX);
    meshsync_status status = msy_ledger_log_has(view->log, &note->news, &usable);
    for (size_t i = 0; i < receipt->recipients_count && usable && status == MESHSYNC_OK; i++) {
        const uint8_t *key = msy_relay_view_find(view, msy_receipt_recipient(receipt, i));
        usable = key != NULL && (i == 0 || memcmp(list.data + list.len - 32, key, 32) < 0);
        status = usable ? msy_buf_append(&list, key, 32) : status;
    }
    if (status == MESHSYNC_OK && usable && msy_ids_have(&list, view->self) &&
        !msy_bytes_equal(msy_buf_bytes(&list), msy_buf_bytes(&view->recipients))) {
        status = recipients_rank(courier, &ranked, &required);
        if (status == MESHSYNC_OK && recipients_suffice(&list, &ranked, required)) {
            status = recipients_set(courier, list.data, MSY_LEDGER_MEMBERS_MAX);
        }
    }
    msy_buf_fini(&ranked);
    msy_buf_fini(&list);
    return status;
}

meshsync_status msy_recipients_recall(struct msy_courier *courier, const uint8_t device[32],
                                      meshsync_error *error)
{
    static const uint8_t array[] = {0x91, 1}; /* [1] */
    struct msy_relay_view *view = &courier->view;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint64_t at_ms = 0;
    const meshsync_status status =
        msy_recall_time(&courier->node->alloc, view->log.txn, view->log.space, device, &at_ms);
    msy_relay_view_close(view);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (at_ms != 0 && msy_node_unix_ms(courier->node) < at_ms + RECIPIENTS_RECALL_MS) {
        const struct msy_log_ids ids = {.space = view->space->id, .peer = device};
        meshsync_error alarm;
        (void)msy_fail(&alarm, MESHSYNC_E_LIMIT,
                       "%016llx must wait up to a day, because more than %d members are active "
                       "and a relay serves no more: use a member as the hub",
                       (unsigned long long)msy_get_be64(device), MSY_LEDGER_MEMBERS_MAX);
        msy_node_notice(courier->node, MESHSYNC_EVENT_ALARM, view->space->number, device,
                        alarm.message);
        msy_log_about(&courier->node->log, MSY_LOG_WARN, "relay", &ids, "%s", alarm.message);
        return MESHSYNC_OK;
    }
    const struct msy_intent record = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = msy_recall_path(path, device),
                                      .payload = {array, sizeof array}};
    const meshsync_status written = msy_admin_write(view->space, &record, NULL, error);
    return written == MESHSYNC_E_REFUSED ? MESHSYNC_OK : written; /* Another member may. */
}

bool msy_courier_is_omitted(const struct msy_courier *courier)
{
    /* A new administrator may be the only device left that can rewrite the mailbox. */
    return courier->ledger.omitted && courier->view.member &&
           !(courier->view.admin && msy_mailbox_state(courier->client)->role == MSY_MAILBOX_ADMIN);
}
