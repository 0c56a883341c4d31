/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a member reads, sends and drops, and when. */
#include "courier/step.h"

#include "archive/bundle_install.h"
#include "courier/admission.h"
#include "courier/blobs.h"
#include "courier/download.h"
#include "courier/full_disk.h"
#include "courier/receive.h"
#include "courier/recipients.h"
#include "courier/send.h"
#include "courier/upload.h"
#include "node/catch_up.h"
#include "node/erasure_driver.h"
#include "wire/msgpack_check.h"

enum {
    STEP_SAVE_MS = 1000, /* A crash makes the node read the items of this period again. */
    /* The random delay gives each member a slot in which its upload can arrive. */
    STEP_SLOT_MS = 100,
    STEP_SLOT_BYTES_PER_MS = 10000,
    STEP_DELAY_MS_MAX = 60000,
    /* A relay shows an upload as soon as it is sealed, so a newcomer waits only this share. */
    STEP_EARLY_SHARE = 8,
    STEP_EARLY_SPAN_MS_MIN = 1000,
    STEP_SENDS_MAX = 6 /* Other members' envelopes can supersede this node's, but rarely twice. */
};

/* What to send next. */
struct step_plan {
    bool sends;
    bool full;     /* An envelope without a base. */
    bool own;      /* No other member can be expected to send it. */
    bool stored;   /* The mailbox holds the last upload, or all that this node has. */
    bool squeezes; /* The mailbox has no room unless it is rewritten. */
    bool prepared; /* The last upload was the prelude to a full envelope. */
    uint32_t sent; /* Number of uploads in this step. */
    struct msy_vector goal, lacking;
};

/* Rules 3 and 4. Leaves the view open. */
static meshsync_status step_plan(struct msy_courier *courier, struct step_plan *plan,
                                 meshsync_error *error)
{
    const struct msy_relay_view *view = &courier->view;
    const struct msy_ledger *ledger = &courier->ledger;
    meshsync_status status = msy_courier_look(courier, error);
    if (status == MESHSYNC_OK) {
        const struct msy_vector *goal = plan->goal.count > 0 ? &plan->goal : &view->tips;
        status = msy_ledger_lacks(&ledger->held, view->log, goal, &plan->lacking);
    }
    if (status == MESHSYNC_OK) {
        status = msy_relay_view_revoked(
            view, ledger->at.root != 0 ? &ledger->held : &ledger->former, &courier->revoked);
    }
    plan->own = false;
    for (uint32_t i = 0; i < plan->lacking.count && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch;
        status =
            msy_history_epoch(view->log.txn, view->log.space, &plan->lacking.tips[i].actor, &epoch);
        plan->own = plan->own || memcmp(epoch.device, courier->node->id, sizeof epoch.device) == 0;
    }
    plan->full = ledger->at.root == 0 || plan->squeezes ||
                 (view->admin && msy_ledger_outgrown(ledger, view->erasures, view->seals));
    plan->stored = plan->lacking.count == 0;
    plan->sends = !plan->stored || plan->full || msy_courier_has_extras(courier);
    if (courier->node->is_read_key) { /* It only asks for tags whose history is compacted. */
        plan->sends = !plan->full && view->tags.len > 0 &&
                      msy_note_requests(msy_buf_bytes(&view->tags)) != ledger->at.tags;
    }
    return status;
}

/* Returns true while another member should get the chance to send the same data. */
static bool step_delays(struct msy_courier *courier, struct step_plan *plan)
{
    const struct msy_ledger *ledger = &courier->ledger;
    const uint64_t now_ms = msy_node_mono_ms(courier->node);
    if (courier->order.hurry || plan->prepared || plan->squeezes || (plan->own && !plan->full)) {
        return false;
    }
    if (courier->send_ms == 0) {
        const uint64_t bytes = plan->full ? ledger->at.root_bytes + ledger->at.tail_bytes : 0;
        const uint64_t span_ms =
            (STEP_SLOT_MS + bytes / STEP_SLOT_BYTES_PER_MS) * (ledger->members_count + 1);
        courier->send_ms =
            now_ms + STEP_SLOT_MS +
            msy_courier_random(courier, span_ms < STEP_DELAY_MS_MAX ? span_ms : STEP_DELAY_MS_MAX);
        const uint64_t share_ms =
            ledger->members_count > 2 ? (courier->send_ms - now_ms) / STEP_EARLY_SHARE : 0;
        const bool is_long =
            span_ms - (uint64_t)STEP_SLOT_MS * (ledger->members_count + 1) > STEP_EARLY_SPAN_MS_MIN;
        courier->early_ms = ledger->at.root == 0 && is_long ? now_ms + share_ms : 0;
    }
    if (courier->early_ms != 0 && now_ms >= courier->early_ms) {
        courier->early_ms = 0;
        courier->send_ms = msy_upload_has_no_rival(courier) ? now_ms : courier->send_ms;
    }
    if (now_ms >= courier->send_ms) {
        courier->send_ms = 0;
        return false;
    }
    msy_courier_due(courier, courier->early_ms != 0 ? courier->early_ms : courier->send_ms);
    plan->full = ledger->at.root == 0; /* Own changes need not wait for a rewrite. */
    return plan->full || !plan->own;
}

/* A full envelope makes every member send what it lacks, so it repairs any loss. */
static meshsync_status step_repair(struct msy_courier *courier, meshsync_error *error)
{
    struct msy_ledger_numbers *at = &courier->ledger.at;
    if (at->broken != MSY_FAULT_NONE) {
        if (at->root != 0 && msy_courier_may(courier, &courier->repair)) {
            if (at->broken == MSY_FAULT_OMITTED) {
                msy_courier_fault(courier, MSY_FAULT_OMITTED);
            }
            msy_courier_back_off(courier, &courier->repair, MSY_COURIER_REPAIR_MS_MAX);
            msy_ledger_clear(&courier->ledger);
        }
        return MESHSYNC_OK;
    }
    if (at->stuck == 0 || !msy_courier_may(courier, &courier->reread)) {
        return MESHSYNC_OK;
    }
    msy_courier_back_off(courier, &courier->reread, MSY_COURIER_REPAIR_MS_MAX);
    msy_courier_due(courier, courier->reread.at_ms);
    return msy_courier_reread(courier, error);
}

/* Reports that this node has all that the mailbox holds. This precedes any upload, which would make
 * an empty mailbox look intact. */
static meshsync_status step_caught_up(struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    struct msy_gap_report report = {.route = MESHSYNC_ROUTE_RELAY, .source = MSY_SOURCE_UNDATED};
    if (at->root_bytes + at->tail_bytes == 0 || at->broken != MSY_FAULT_NONE) {
        report.source = MSY_SOURCE_INCOMPLETE;
        courier->heard_other = false;
    } else if (courier->heard_other) {
        report.source = MSY_SOURCE_COMPLETE;
    }
    return at->stuck == 0 ? msy_catch_up_report(courier->view.space, &report, error) : MESHSYNC_OK;
}

static meshsync_status step_receive(struct msy_courier *courier, meshsync_error *error)
{
    meshsync_status status = msy_courier_receive(courier, error);
    for (bool has_news = true; has_news && status == MESHSYNC_OK && courier->view.joining;) {
        const uint64_t cursor = courier->ledger.at.cursor;
        status = msy_download_follow(courier, &has_news, error);
        status = has_news ? msy_courier_receive(courier, error) : status;
        has_news = courier->ledger.at.cursor > cursor;
    }
    return status;
}

/* Any route may have closed the gap for which join requests were deferred. */
static meshsync_status step_judge_deferred(struct msy_courier *courier, meshsync_error *error)
{
    if (!courier->ledger.requests.deferred) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_courier_look(courier, error);
    if (status != MESHSYNC_OK || courier->view.incomplete) {
        return status;
    }
    courier->ledger.requests.deferred = false;
    return step_receive(courier, error);
}

/* Rules 1 and 2. Returns E_END if the budget is used up. */
static meshsync_status step_read(struct msy_courier *courier, bool first, meshsync_error *error)
{
    const uint32_t space = courier->view.space->number;
    meshsync_status status = step_receive(courier, error);
    courier->has_read = status == MESHSYNC_OK || status == MESHSYNC_E_END;
    if (status == MESHSYNC_OK && msy_courier_is_omitted(courier)) {
        return msy_courier_request(courier, error);
    }
    status = status == MESHSYNC_OK && first ? step_repair(courier, error) : status;
    if (status != MESHSYNC_OK || !courier->view.member) {
        return status == MESHSYNC_OK ? msy_courier_request(courier, error) : status;
    }
    status = step_caught_up(courier, error);
    status = status == MESHSYNC_OK ? step_judge_deferred(courier, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!courier->announced && courier->ledger.at.stuck == 0) {
        courier->announced = true;
        msy_node_notice(courier->node, MESHSYNC_EVENT_SYNCED, space,
                        courier->ledger.place.relay_key, NULL);
    }
    /* No event would tell an administrator that an erasure has ended in the background. */
    const bool erases = courier->view.admin && courier->view.erasing;
    return first && (courier->order.hurry || erases)
               ? msy_relay_hurry(&courier->view, courier->order.hurry, error)
               : status;
}

/* Before a large full envelope, sends its new changes by themselves. Members that are up to date
 * can then skip it. */
static meshsync_status step_upload(struct msy_courier *courier, struct step_plan *plan,
                                   meshsync_error *error)
{
    static const struct msy_vector none;
    struct msy_ledger *ledger = &courier->ledger;
    const struct msy_vector *base = ledger->at.root != 0 ? &ledger->held : &ledger->former;
    meshsync_status status = msy_courier_resume(courier, error);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    status = MESHSYNC_OK;
    plan->prepared = plan->full && plan->sent == 1 && base->count > 0 &&
                     ledger->at.root_bytes + ledger->at.tail_bytes > MSY_MAILBOX_PIECE_BYTES_MAX;
    if (plan->prepared) {
        status = msy_ledger_lacks(base, courier->view.log, &courier->view.tips, &plan->lacking);
        plan->prepared = plan->lacking.count > 0;
        plan->full = !plan->prepared;
    }
    status = status == MESHSYNC_OK ? msy_courier_send(courier, plan->full ? &none : base, error)
                                   : status;
    msy_vector_reset(&ledger->former);
    return status;
}

static meshsync_status step_send(struct msy_courier *courier, struct step_plan *plan,
                                 meshsync_error *error)
{
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    const uint64_t pause_ms = msy_quota_wait_ms(&courier->quota, msy_node_unix_ms(courier->node));
    meshsync_status status = MESHSYNC_OK;
    if (pause_ms > 0 ||
        (courier->order.bytes_max > 0 && courier->out_bytes >= courier->order.bytes_max)) {
        msy_courier_due(courier, msy_node_mono_ms(courier->node) + pause_ms);
        return MESHSYNC_E_END;
    }
    if (!msy_courier_may(courier, &courier->send)) {
        *error = courier->send_error;
        return error->status;
    }
    if (++plan->sent > STEP_SENDS_MAX + courier->slices) {
        status = msy_fail(error, MESHSYNC_E_BUSY,
                          "this node's envelopes do not stay in the mailbox: replace the relay if "
                          "this lasts");
    }
    status = status == MESHSYNC_OK ? msy_vector_copy(&plan->goal, &courier->view.tips) : status;
    status = status == MESHSYNC_OK ? step_upload(courier, plan, error) : status;
    plan->squeezes =
        status == MESHSYNC_E_STORE_FULL && courier->view.admin && !plan->full && at->tail_bytes > 0;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CONFLICT || plan->squeezes) {
        return MESHSYNC_OK;
    }
    (void)msy_fail_from(&courier->send_error, status, error->status == status ? error : NULL, "%s",
                        error->status == status ? error->message : meshsync_strerror(status));
    msy_courier_back_off(courier, &courier->send,
                         status == MESHSYNC_E_STORE_FULL || status == MESHSYNC_E_BUSY
                             ? MSY_COURIER_REPAIR_MS_MAX
                             : MSY_COURIER_RETRY_MS_MAX);
    msy_courier_due(courier, courier->send.at_ms);
    return status;
}

/* Drops the items that the root replaces, once all that they brought is stored after it. */
static meshsync_status step_drop(struct msy_courier *courier, struct step_plan *plan, uint64_t read,
                                 meshsync_error *error)
{
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    if (!courier->view.admin || state->role != MSY_MAILBOX_ADMIN || !plan->stored ||
        at->root == 0 || at->stuck != 0 || at->keep <= state->first) {
        return MESHSYNC_OK;
    }
    if (at->keep > read + 1) {
        msy_courier_due(courier, 0);
        return MESHSYNC_OK;
    }
    return msy_mailbox_drop(courier->client, at->keep, error);
}

static meshsync_status step_exchange(struct msy_courier *courier, struct step_plan *plan,
                                     meshsync_error *error)
{
    const struct msy_relay_view *view = &courier->view;
    const struct msy_relay_place *expected =
        courier->staying ? &courier->next : &courier->ledger.place;
    uint64_t read = 0; /* The cursor when the plan's goal was set. */
    meshsync_status status = msy_courier_enter(courier, error);
    while (status == MESHSYNC_OK) {
        status = step_read(courier, plan->sent == 0, error);
        if (status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_STORE_FULL) {
            meshsync_error second = {.status =
                                         MESHSYNC_OK}; /* The caller gets the first failure. */
            courier->has_read = false;
            (void)msy_courier_send_unread(courier, &second);
            return status;
        }
        courier->unstored.is_on = false;
        status = status == MESHSYNC_OK ? step_plan(courier, plan, error) : status;
        status = status == MESHSYNC_OK ? msy_relay_view_check_size(view, error) : status;
        if (status == MESHSYNC_OK && !courier->moved &&
            (!view->member || !msy_relay_place_same(&view->place, expected))) {
            courier->moved = true;
            return MESHSYNC_OK;
        }
        status = status == MESHSYNC_OK ? msy_courier_allow(courier, error) : status;
        read = plan->sent == 0 ? courier->ledger.at.cursor : read;
        if (status != MESHSYNC_OK || !plan->sends || step_delays(courier, plan)) {
            break;
        }
        read = courier->ledger.at.cursor;
        status = step_send(courier, plan, error);
    }
    msy_relay_view_close(&courier->view);
    status = status == MESHSYNC_OK ? step_drop(courier, plan, read, error) : status;
    status = status == MESHSYNC_OK ? msy_courier_forward(courier, error) : status;
    if (status == MESHSYNC_OK && !plan->sends) {
        courier->has_no_files =
            courier->has_no_files || msy_envelope_files_remove(view->space) == 0;
        courier->send_ms = 0;
        courier->send = (struct msy_backoff){.at_ms = 0};
        courier->complete = courier->ledger.at.broken == MSY_FAULT_NONE;
        courier->ledger.at.synced_ms = msy_node_unix_ms(courier->node);
    }
    if (status == MESHSYNC_OK && courier->ledger.at.stuck != 0 && courier->complete) {
        return msy_fail(error, MESHSYNC_E_PROTOCOL,
                        "some changes in the mailbox cannot be applied yet: check the members' "
                        "clocks, and let an administrator's node sync");
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns to the old mailbox after a failure to enter the next. The node that added the next one
 * does not, because it would spread a record that it knows not to work. */
static meshsync_status step_stay(struct msy_courier *courier, meshsync_status failure,
                                 const meshsync_error *error)
{
    const uint8_t *secret = NULL;
    meshsync_status status = msy_courier_look(courier, NULL);
    status = status == MESHSYNC_OK ? msy_courier_ticket(courier, &courier->next, &secret) : status;
    msy_relay_view_close(&courier->view);
    if (status != MESHSYNC_OK || secret != NULL) {
        return failure;
    }
    (void)msy_fail(&courier->move_error, failure,
                   "staying with the previous relay until the new one works: %s",
                   error->status == failure ? error->message : meshsync_strerror(failure));
    msy_courier_back_off(courier, &courier->move, MSY_COURIER_RETRY_MS_MAX);
    courier->staying = courier->returned = true;
    return MESHSYNC_OK;
}

/* Gets into the next mailbox. Members that followed to an unusable one could not be called back. */
static meshsync_status step_enter_next(struct msy_courier *courier, meshsync_error *error)
{
    const bool wanted = memcmp(&courier->view.place, &courier->next, sizeof courier->next) == 0;
    meshsync_status status = wanted ? msy_courier_enter(courier, error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) {
        status = step_stay(courier, status, error);
    }
    if (!wanted) {
        memset(&courier->next, 0, sizeof courier->next);
    }
    courier->has_read = false;
    courier->moved = status == MESHSYNC_OK;
    courier->entering = !courier->moved;
    return status;
}

/* Remembers the mailbox that is left, if its relay also has the next one and can thus forward. */
static bool step_keep_predecessor(struct msy_ledger *ledger, const struct msy_relay_place *next)
{
    const bool stays =
        ledger->place.address[0] != '\0' &&
        (memcmp(ledger->place.relay_key, next->relay_key, sizeof next->relay_key) == 0 ||
         strcmp(ledger->place.address, next->address) == 0);
    if (!stays) {
        ledger->predecessors_count = 0;
        return false;
    }
    memmove(ledger->predecessors + 1, ledger->predecessors,
            sizeof ledger->predecessors - sizeof *ledger->predecessors);
    memcpy(ledger->predecessors, ledger->place.id, sizeof *ledger->predecessors);
    if (ledger->predecessors_count < MSY_LEDGER_PREDECESSORS_MAX) {
        ledger->predecessors_count++;
    }
    return true;
}

/* Follows a change of the space's relay. A member first enters the new mailbox, and an
 * administrator then tells the old one. */
static meshsync_status step_move(struct msy_courier *courier, struct step_plan *plan,
                                 meshsync_error *error)
{
    struct msy_ledger *ledger = &courier->ledger;
    const struct msy_relay_view *view = &courier->view;
    courier->moved = true;
    const bool follows = view->member && view->recorded && ledger->at.cursor > 0;
    if (follows && view->place.address[0] != '\0' &&
        memcmp(&view->place, &courier->next, sizeof view->place) != 0) {
        courier->next = view->place;
        courier->entering = true;
        return MESHSYNC_OK;
    }
    if (!msy_relay_place_same(&view->place, &ledger->place)) {
        const bool announces = follows && view->admin;
        courier->order = (struct msy_courier_order){.hurry = true, .retry = true};
        const meshsync_status status =
            announces ? step_exchange(courier, plan, error) : MESHSYNC_OK;
        if (status == MESHSYNC_E_CANCELLED) {
            return status;
        }
        const bool forwards = step_keep_predecessor(ledger, &view->place);
        if (status != MESHSYNC_OK && !(forwards && status == MESHSYNC_E_NOT_FOUND)) {
            (void)msy_fail(error, status,
                           "cannot announce the change of relay in the old mailbox (%s): let the "
                           "other members sync directly once, or send them a bundle",
                           meshsync_strerror(status));
            msy_node_alarm(courier->node, view->space->number, error);
        }
        msy_blobs_leave(courier);
        (void)msy_envelope_files_remove(view->space);
        courier->forwarded = courier->unstored.is_on = false;
        msy_ledger_rewind(ledger);
        ledger->at = (struct msy_ledger_numbers){.cursor = 0};
    }
    ledger->place = view->place;
    memset(&courier->next, 0, sizeof courier->next);
    courier->send = (struct msy_backoff){.at_ms = 0};
    return msy_courier_save(courier, error);
}

/* True if a commit has left nothing to do, as one in another space does. */
static bool step_is_idle(const struct msy_courier *courier, const struct step_plan *plan)
{
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    return courier->order.local && !courier->order.hurry && !plan->sends &&
           (!courier->ledger.requests.deferred || courier->view.incomplete) &&
           !courier->view.erasing && msy_mailbox_connected(courier->client) &&
           state->run == courier->run && state->version == courier->version &&
           state->last == courier->ledger.at.cursor;
}

static meshsync_status step_run(struct msy_courier *courier, struct step_plan *plan, bool rests,
                                meshsync_error *error)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_ledger *ledger = &courier->ledger;
    meshsync_status status = step_plan(courier, plan, error);
    if (status == MESHSYNC_OK && !courier->loaded) {
        status = msy_relay_view_ledger(view, ledger);
        courier->saved = ledger->at;
        courier->ranking = 0;
        courier->loaded = status == MESHSYNC_OK;
        courier->moved = ledger->place.address[0] != '\0';
    }
    msy_relay_view_close(&courier->view);
    if (status != MESHSYNC_OK || courier->moved) {
        return status;
    }
    if (courier->entering) {
        return step_enter_next(courier, error);
    }
    if (courier->staying && (memcmp(&view->place, &courier->next, sizeof view->place) != 0 ||
                             (!courier->returned && msy_courier_may(courier, &courier->move)))) {
        courier->staying = false;
        memset(&courier->next, 0, sizeof courier->next);
    }
    courier->returned = false;
    if (!courier->staying && memcmp(&view->place, &ledger->place, sizeof view->place) != 0) {
        return step_move(courier, plan, error);
    }
    if (courier->client == NULL || (rests && step_is_idle(courier, plan))) {
        courier->has_read = courier->complete = courier->client != NULL;
        return MESHSYNC_OK;
    }
    status = step_exchange(courier, plan, error);
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    if (state->role != MSY_MAILBOX_GUEST) {
        ledger->at.stored_bytes = state->envelope_bytes + state->blob_bytes;
    }
    return status;
}

/* Files can be fetched and dropped even if sending changes has failed. */
static meshsync_status step_files(struct msy_courier *courier, meshsync_status status,
                                  meshsync_error *error)
{
    meshsync_error cause = {.status = MESHSYNC_OK};
    if (!courier->has_read || courier->moved || !courier->view.member ||
        (status != MESHSYNC_OK && !msy_mailbox_connected(courier->client)) ||
        msy_mailbox_state(courier->client)->role == MSY_MAILBOX_GUEST ||
        msy_courier_is_omitted(courier)) {
        return status;
    }
    const meshsync_status result = msy_blobs_step(courier, status == MESHSYNC_OK ? error : &cause);
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    courier->ledger.at.stored_bytes = state->envelope_bytes + state->blob_bytes;
    return status == MESHSYNC_OK ? result : status;
}

meshsync_status msy_courier_step(struct msy_courier *courier, const struct msy_courier_order *order,
                                 meshsync_error *error)
{
    const uint64_t now_ms = msy_node_mono_ms(courier->node);
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    const bool rests = courier->complete && at->stuck == 0 &&
                       courier->due_ms == (courier->save_ms != 0 ? courier->save_ms : UINT64_MAX);
    struct step_plan plan = {.sent = 0};
    courier->order = *order;
    courier->in_bytes = courier->out_bytes = 0;
    courier->slices = 0;
    courier->due_ms = UINT64_MAX;
    courier->moved = courier->has_read = courier->complete = courier->continues = false;
    error->status = MESHSYNC_OK;
    msy_vector_init(&plan.goal, &courier->node->alloc);
    msy_vector_init(&plan.lacking, &courier->node->alloc);
    meshsync_status status = step_run(courier, &plan, rests, error);
    status = step_files(courier, status, error);
    if (courier->staying && !courier->moved && status != MESHSYNC_E_CANCELLED) {
        msy_courier_due(courier, courier->move.at_ms);
        *error = courier->move_error;
        status = error->status;
    }
    msy_vector_fini(&plan.goal);
    msy_vector_fini(&plan.lacking);
    const bool dirty = at->cursor != courier->saved.cursor || at->faults != courier->saved.faults ||
                       (order->hurry && at->synced_ms != courier->saved.synced_ms);
    courier->save_ms = dirty && courier->save_ms == 0 ? now_ms + STEP_SAVE_MS : courier->save_ms;
    if (courier->save_ms != 0 && (order->hurry || now_ms >= courier->save_ms)) {
        const meshsync_status saved = msy_courier_save(courier, NULL);
        status = status == MESHSYNC_OK ? saved : status;
    }
    msy_courier_due(courier, courier->save_ms != 0 ? courier->save_ms : UINT64_MAX);
    courier->complete = courier->complete && status == MESHSYNC_OK;
    if (status != MESHSYNC_OK && error->status == status && courier->view.admin && at->cursor > 0 &&
        courier->revoked.len > 0) {
        const meshsync_error cause = *error;
        return msy_fail_from(error, status, &cause, "a revocation is undelivered: %s",
                             cause.message);
    }
    return status == MESHSYNC_OK || error->status == status
               ? status
               : msy_fail(error, status, "cannot sync through the relay: %s",
                          meshsync_strerror(status));
}

static bool step_is_critical(struct msy_ledger_log log, const struct msy_record *record,
                             struct msy_change_header *header)
{
    struct msy_schema schema;
    struct msy_cursor names;
    meshsync_bytes header_bytes, body, name;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    bool critical = false;
    if (msy_change_parse_header(record->change, header, &header_bytes, &signature, &body) !=
            MESHSYNC_OK ||
        !msy_change_collections(body, &names, &count)) {
        return false;
    }
    for (uint32_t i = 0; i < count && !critical && msy_mp_str(&names, &name); i++) {
        critical = name.len > 0 &&
                   msy_schema_find(log.txn, log.space, name, &schema) == MESHSYNC_OK &&
                   schema.priority == MESHSYNC_PRIORITY_CRITICAL;
    }
    return critical;
}

bool msy_courier_has_critical(struct msy_courier *courier)
{
    const struct msy_relay_view *view = &courier->view;
    const struct msy_vector *held = &courier->ledger.held;
    struct msy_change_header *header = msy_new(&courier->node->alloc, sizeof *header);
    struct msy_stream stream;
    struct msy_record record;
    uint64_t lsn = 0;
    bool found = false;
    msy_stream_init(&stream, &courier->node->alloc);
    stream.gaps = MSY_GAPS_SKIP;
    meshsync_status status =
        header != NULL ? msy_relay_view_open(&courier->view, NULL) : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < held->count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(&courier->scanned, &held->tips[i]);
    }
    if (status == MESHSYNC_OK) {
        status = msy_stream_plan(&stream, view->log.txn, view->log.space, &courier->scanned,
                                 view->tips.tips, view->tips.count);
    }
    while (status == MESHSYNC_OK && !found && stream.count > 0) {
        msy_store_release(view->log.txn, 0);
        status = msy_stream_peek(&stream, view->log.txn, &lsn, &record);
        found = status == MESHSYNC_OK && (record.flags & MSY_RECORD_LOCAL) != 0 &&
                step_is_critical(view->log, &record, header);
        status = status == MESHSYNC_OK ? msy_stream_advance(&stream, view->log.txn) : status;
    }
    if (status == MESHSYNC_OK && !found) {
        (void)msy_vector_copy(&courier->scanned, &view->tips); /* It only saves time. */
    }
    msy_stream_fini(&stream);
    msy_free(&courier->node->alloc, header, sizeof *header);
    msy_relay_view_close(&courier->view);
    return found;
}
