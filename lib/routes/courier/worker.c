/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a courier takes a step, and shares the results with other threads. */
#include "courier/worker.h"

#include <stdio.h>

#include "courier/scheduler.h"
#include "courier/step.h"

enum {
    WORKER_LEASE_MS = 2000,  /* A caller that stops asking loses its request after this time. */
    WORKER_REPORT_MS = 1000, /* How often a long step shares its results. */
    /* How long a sync round waits for a member that is online to answer a join request. */
    WORKER_JOIN_MS = 2000
};

struct worker {
    struct msy_route_thread base;
    bool cancelled;             /* The client must be replaced. */
    struct msy_mailbox *client; /* Only the worker's own thread changes it. */
    /* The numbers of the last request, of the last one attempted, and of the last one fulfilled. */
    uint64_t asked, tried, done;
    uint64_t lease_ms;
    uint64_t round; /* The request of the current sync round, or 0. */
    uint64_t round_bytes, round_ms, round_in, round_out;
    meshsync_error outage; /* Why the current step cannot reach the relay, if it cannot. */

    /* The results of the last step. */
    bool described, reached;
    meshsync_space_relay_state state;
    meshsync_error problem;
    uint64_t in_bytes, out_bytes;
    struct msy_relay_place place;
    struct msy_ledger_numbers at;
    struct msy_vector held;
};

struct msy_couriers {
    struct msy_scheduler scheduler;
};

static void couriers_lock(const meshsync_node *node)
{
    (void)pthread_mutex_lock(&node->couriers->scheduler.lock);
}

static void couriers_unlock(const meshsync_node *node)
{
    (void)pthread_mutex_unlock(&node->couriers->scheduler.lock);
}

static struct worker *worker_of(struct msy_route_thread *thread)
{
    return (struct worker *)thread;
}

static void worker_wake(struct msy_route_thread *thread)
{
    if (worker_of(thread)->client != NULL) {
        msy_mailbox_wake(worker_of(thread)->client);
    }
}

static void worker_cancel(struct msy_route_thread *thread)
{
    struct worker *worker = worker_of(thread);
    worker->cancelled = true;
    if (worker->client != NULL) {
        msy_mailbox_cancel(worker->client);
    }
}

/* ---- The thread ---- */

struct shift {
    struct worker *worker;
    struct msy_courier courier;
    struct msy_relay_place place; /* Of the client. */
    struct msy_backoff retry;
    uint64_t serial;                               /* The last request that the thread has seen. */
    uint64_t mode;                                 /* The metered mode of the current step. */
    uint64_t report_ms, reported_in, reported_out; /* Of that step. */
    meshsync_error error;
};

static void shift_drop_client(struct shift *shift)
{
    couriers_lock(shift->worker->base.node);
    shift->worker->client = NULL;
    shift->worker->outage.status = MESHSYNC_OK;
    couriers_unlock(shift->worker->base.node);
    if (shift->courier.client != NULL) {
        msy_mailbox_free(shift->courier.client);
        shift->courier.client = NULL;
    }
}

static void worker_on_connect(void *user, const meshsync_error *outcome)
{
    struct worker *worker = user;
    couriers_lock(worker->base.node);
    worker->outage = outcome->status == MESHSYNC_E_UNREACHABLE
                         ? *outcome
                         : (meshsync_error){.status = MESHSYNC_OK};
    couriers_unlock(worker->base.node);
}

/* Creates a client for the courier's place, unless there is one. */
static meshsync_status shift_prepare(struct shift *shift, bool cancelled)
{
    struct msy_courier *courier = &shift->courier;
    struct worker *worker = shift->worker;
    if (cancelled || memcmp(&shift->place, msy_courier_place(courier), sizeof shift->place) != 0) {
        shift_drop_client(shift);
        shift->place = *msy_courier_place(courier);
    }
    if (courier->client != NULL || shift->place.address[0] == '\0') {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_courier_new_client(courier, worker->base.node->identity,
                                                          &courier->client, &shift->error);
    if (status == MESHSYNC_OK) {
        msy_mailbox_on_connect(courier->client, worker_on_connect, worker);
    }
    couriers_lock(worker->base.node);
    worker->client = courier->client;
    if (worker->cancelled) {
        worker_cancel(&worker->base);
    } else if (worker->base.woken && status == MESHSYNC_OK) {
        msy_mailbox_wake(worker->client);
    }
    couriers_unlock(worker->base.node);
    return status;
}

static meshsync_space_relay_state shift_state(const struct shift *shift, meshsync_status status)
{
    switch (status) {
    case MESHSYNC_OK: return MESHSYNC_SPACE_RELAY_LIVE;
    case MESHSYNC_E_REFUSED: return MESHSYNC_SPACE_RELAY_WAITING;
    case MESHSYNC_E_TIMEOUT:
    case MESHSYNC_E_UNREACHABLE: return MESHSYNC_SPACE_RELAY_UNREACHABLE;
    default:
        return shift->courier.has_read && status == MESHSYNC_E_STORE_FULL
                   ? MESHSYNC_SPACE_RELAY_FULL
                   : MESHSYNC_SPACE_RELAY_FAILED;
    }
}

/* Stores a refusal, for a stopped node to report. A newcomer's is stored with its reason. */
static void shift_note_refusal(struct msy_courier *courier, meshsync_status status)
{
    if (!courier->has_read || courier->client == NULL || courier->entering || courier->staying) {
        return;
    }
    const bool refused = status == MESHSYNC_E_REFUSED && !courier->view.joining &&
                         msy_mailbox_state(courier->client)->role == MSY_MAILBOX_GUEST;
    if (refused != courier->ledger.refused) {
        courier->ledger.refused = refused;
        (void)msy_courier_save(courier, NULL); /* If this fails, the next save includes it. */
    }
}

static void shift_publish(struct shift *shift, meshsync_status status, bool hurried)
{
    struct msy_courier *courier = &shift->courier;
    struct worker *worker = shift->worker;
    meshsync_node *node = worker->base.node;
    const struct msy_log_ids ids = {.space = courier->view.space->id};
    const bool waits =
        status == MESHSYNC_E_REFUSED && courier->view.joining && courier->refusal == 0;
    shift_note_refusal(courier, status);
    couriers_lock(node);
    const bool changed = worker->problem.status != status;
    if (hurried && waits && msy_clock_mono_ms() < worker->round_ms + WORKER_JOIN_MS) {
        msy_courier_due(courier, worker->round_ms + WORKER_JOIN_MS);
    } else if (hurried && !courier->continues) {
        worker->tried = shift->serial;
        worker->done = status == MESHSYNC_OK && courier->complete ? shift->serial : worker->done;
    }
    worker->reached = status == MESHSYNC_OK || waits;
    worker->outage.status = MESHSYNC_OK;
    worker->state = shift_state(shift, status);
    worker->problem = status == MESHSYNC_OK ? (meshsync_error){.status = status} : shift->error;
    worker->in_bytes += courier->in_bytes - shift->reported_in;
    worker->out_bytes += courier->out_bytes - shift->reported_out;
    shift->reported_in = courier->in_bytes;
    shift->reported_out = courier->out_bytes;
    worker->place = courier->staying ? courier->next : *msy_courier_place(courier);
    worker->at = courier->entering ? (struct msy_ledger_numbers){.cursor = 0} : courier->ledger.at;
    worker->described = msy_vector_copy(&worker->held, &courier->ledger.held) == MESHSYNC_OK;
    couriers_unlock(node);
    /* A peer that has admitted this device needs a moment to list it at the relay. */
    const bool is_new = status == MESHSYNC_E_REFUSED && courier->view.member &&
                        courier->was_guest && courier->ledger.at.synced_ms == 0;
    if (changed) {
        msy_log_about(&node->log,
                      status == MESHSYNC_OK || waits || is_new ? MSY_LOG_INFO : MSY_LOG_WARN,
                      "relay", &ids, "%s",
                      status == MESHSYNC_OK ? "syncing through the relay" : shift->error.message);
    }
    if (hurried) {
        msy_progress_signal(&node->progress, MSY_PROGRESS_PEERS);
    }
}

static bool worker_is_awaited(const struct worker *worker)
{
    return worker->done < worker->asked && msy_clock_mono_ms() < worker->lease_ms;
}

/* Ending a step empties the link, so a step goes on with its files until there is a reason. */
static bool shift_check_in(void *user)
{
    struct shift *shift = user;
    struct worker *worker = shift->worker;
    struct msy_courier *courier = &shift->courier;
    if (msy_clock_mono_ms() >= shift->report_ms) {
        shift->report_ms = msy_clock_mono_ms() + WORKER_REPORT_MS;
        if (courier->ledger.at.cursor != courier->saved.cursor) {
            (void)msy_courier_save(courier, NULL); /* The end of the step reports a failure. */
        }
        shift_publish(shift, MESHSYNC_OK, false);
    }
    couriers_lock(worker->base.node);
    const bool hurry = worker_is_awaited(worker) || worker->round > worker->tried;
    const bool has_news = worker->base.has_commits || worker->cancelled ||
                          shift->serial != worker->asked || hurry != courier->order.hurry;
    couriers_unlock(worker->base.node);
    return has_news || shift->mode != msy_network_metered(worker->base.node->network);
}

static void shift_explain(void *user, const char *reason)
{
    const struct shift *shift = user;
    struct worker *worker = shift->worker;
    couriers_lock(worker->base.node);
    worker->state = MESHSYNC_SPACE_RELAY_WAITING;
    (void)msy_fail(&worker->problem, MESHSYNC_E_REFUSED, "%s", reason);
    worker->place = shift->place;
    worker->at = shift->courier.ledger.at;
    worker->described = true;
    couriers_unlock(worker->base.node);
}

/* Reads what other threads want. Returns true if they have cancelled the client. */
static bool shift_take_order(struct shift *shift, struct msy_courier_order *order)
{
    struct worker *worker = shift->worker;
    couriers_lock(worker->base.node);
    const bool cancelled = worker->cancelled;
    const bool waited = worker_is_awaited(worker);
    const bool in_round = worker->round > worker->tried;
    *order = (struct msy_courier_order){.hurry = waited || in_round,
                                        .retry = shift->serial != worker->asked,
                                        .local = worker->base.woken,
                                        .bytes_max = in_round && !waited ? worker->round_bytes : 0};
    shift->serial = worker->asked;
    worker->base.woken = worker->base.has_commits = false;
    worker->cancelled = !atomic_load(&worker->base.node->couriers->scheduler.started);
    couriers_unlock(worker->base.node);
    return cancelled;
}

static uint64_t shift_left_ms(uint64_t at_ms)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    return at_ms == UINT64_MAX ? at_ms : at_ms > now_ms ? at_ms - now_ms : 0;
}

/* Waits for news from the relay or the node. The next step reports a lost connection. */
static void shift_wait(struct shift *shift, bool metered)
{
    struct msy_courier *courier = &shift->courier;
    const struct msy_mailbox_position after = {courier->ledger.at.cursor, courier->ledger.at.mark};
    const bool guest = msy_mailbox_state(courier->client)->role == MSY_MAILBOX_GUEST;
    /* A wait that ends at once would only make the relay send the next page twice. */
    if ((metered && courier->complete) ||
        (courier->continues && courier->due_ms == 0 && msy_mailbox_connected(courier->client))) {
        return;
    }
    if (metered) { /* Disconnect soon if nobody asks any more. */
        msy_courier_due(courier, msy_clock_mono_ms() + WORKER_LEASE_MS);
    }
    (void)msy_mailbox_wait(courier->client, guest ? NULL : &after, shift_left_ms(courier->due_ms),
                           &shift->error);
}

/* Takes one step, or sleeps if none is allowed. Returns false if the space has no relay. */
static bool shift_turn(struct shift *shift)
{
    struct msy_courier *courier = &shift->courier;
    meshsync_node *node = shift->worker->base.node;
    struct msy_courier_order order;
    meshsync_status status = shift_prepare(shift, shift_take_order(shift, &order));
    const uint64_t mode = msy_network_metered(node->network);
    const bool metered = mode != MESHSYNC_METERED_NOT;
    const uint64_t pause_ms = order.retry ? 0 : shift_left_ms(shift->retry.at_ms);
    order.hurry = order.hurry || (mode == MESHSYNC_METERED_CRITICAL && courier->client != NULL &&
                                  pause_ms == 0 && msy_courier_has_critical(courier));
    if (courier->client != NULL && (pause_ms > 0 || (metered && !order.hurry))) {
        msy_mailbox_disconnect(courier->client);
        (void)msy_mailbox_sleep(courier->client, pause_ms > 0 ? pause_ms : UINT64_MAX);
        return true;
    }
    if (courier->client != NULL) {
        msy_mailbox_set_budget(courier->client, order.bytes_max);
    }
    shift->mode = mode;
    shift->report_ms = msy_clock_mono_ms() + WORKER_REPORT_MS;
    shift->reported_in = shift->reported_out = 0;
    status = status == MESHSYNC_OK ? msy_courier_step(courier, &order, &shift->error) : status;
    const bool ends = status == MESHSYNC_OK && courier->ledger.place.address[0] == '\0';
    if (!ends && (status == MESHSYNC_E_CANCELLED || (status == MESHSYNC_OK && courier->moved))) {
        if (status == MESHSYNC_OK && courier->has_read && courier->view.place.address[0] == '\0') {
            courier->complete = true; /* The mailbox has announced its own removal. */
            shift_publish(shift, status, order.hurry);
        }
        shift->retry = (struct msy_backoff){.at_ms = 0};
        return true;
    }
    if (!ends || courier->has_read) {
        shift_publish(shift, status, order.hurry);
    }
    if (courier->client == NULL || ends) {
        return !ends && msy_progress_sleep(&node->progress, WORKER_LEASE_MS);
    }
    if (courier->has_read) {
        shift->retry = (struct msy_backoff){.at_ms = 0};
        shift_wait(shift, metered);
    } else if (!courier->continues) {
        msy_courier_back_off(courier, &shift->retry, MSY_COURIER_RETRY_MS_MAX);
    }
    return true;
}

static meshsync_status worker_serve(struct msy_route_thread *thread)
{
    struct worker *worker = worker_of(thread);
    meshsync_node *node = worker->base.node;
    meshsync_space *space = NULL;
    const meshsync_status status = msy_spaces_by_number(node, worker->base.space, &space, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    struct shift *shift = msy_new(&node->alloc, sizeof *shift);
    if (shift == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    shift->worker = worker;
    msy_courier_init(&shift->courier, space);
    shift->courier.check_in = shift_check_in;
    shift->courier.user = shift;
    shift->courier.explain = shift_explain;
    for (bool more = true; more;) {
        more = !msy_progress_closing(&node->progress) && !atomic_load(&space->erased) &&
               shift_turn(shift);
    }
    if (shift->courier.save_ms != 0 && !atomic_load(&space->erased)) {
        /* Otherwise the next start would download the latest items again. */
        (void)msy_courier_save(&shift->courier, NULL);
    }
    shift_drop_client(shift);
    couriers_lock(node);
    worker->described = false;
    couriers_unlock(node);
    msy_courier_fini(&shift->courier);
    msy_free(&node->alloc, shift, sizeof *shift);
    return MESHSYNC_OK;
}

/* ---- Other threads ---- */

static void worker_init(struct msy_route_thread *thread)
{
    msy_vector_init(&worker_of(thread)->held, &thread->node->alloc);
}

static void worker_fini(struct msy_route_thread *thread)
{
    msy_vector_fini(&worker_of(thread)->held);
}

static const struct msy_route_kind couriers_kind = {.name = "relay",
                                                    .thread_name = "meshsync-relay",
                                                    .thread_bytes = sizeof(struct worker),
                                                    .is_mentioned = msy_relay_mentioned,
                                                    .serve = worker_serve,
                                                    .init = worker_init,
                                                    .fini = worker_fini,
                                                    .wake = worker_wake,
                                                    .cancel = worker_cancel};

static struct worker *couriers_find(const meshsync_node *node, uint32_t space)
{
    return worker_of(msy_scheduler_find(&node->couriers->scheduler, space));
}

meshsync_status msy_couriers_init(meshsync_node *node, meshsync_error *error)
{
    struct msy_couriers *all = msy_new(&node->alloc, sizeof *all);
    if (all == NULL || msy_scheduler_init(&all->scheduler, node, &couriers_kind) != MESHSYNC_OK) {
        msy_free(&node->alloc, all, sizeof *all);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    node->couriers = all;
    return MESHSYNC_OK;
}

void msy_couriers_start(meshsync_node *node)
{
    msy_scheduler_start(&node->couriers->scheduler);
}

void msy_couriers_stop(meshsync_node *node)
{
    if (node->couriers != NULL) {
        msy_scheduler_cancel(&node->couriers->scheduler);
        msy_scheduler_join(&node->couriers->scheduler);
    }
}

void msy_couriers_fini(meshsync_node *node)
{
    if (node->couriers != NULL) {
        msy_scheduler_fini(&node->couriers->scheduler);
        msy_free(&node->alloc, node->couriers, sizeof *node->couriers);
    }
}

void msy_couriers_changed(meshsync_node *node, const struct msy_replica_effects *effects)
{
    if (node->couriers != NULL) {
        msy_scheduler_changed(&node->couriers->scheduler, effects);
    }
}

void msy_couriers_round_begin(meshsync_node *node, uint64_t bytes_max)
{
    couriers_lock(node);
    const uint32_t count = atomic_load(&node->couriers->scheduler.running);
    for (struct worker *at = worker_of(node->couriers->scheduler.threads); at != NULL && count > 0;
         at = worker_of(at->base.next)) {
        at->round = at->base.running ? ++at->asked : 0;
        at->round_bytes = bytes_max > 0 ? (bytes_max - 1) / count + 1 : 0;
        at->round_ms = msy_clock_mono_ms();
        at->round_in = at->in_bytes;
        at->round_out = at->out_bytes;
        at->reached = false;
        msy_route_wake(&at->base);
    }
    couriers_unlock(node);
}

void msy_couriers_round_get(meshsync_node *node, bool ends, struct msy_relay_round *round)
{
    *round = (struct msy_relay_round){.relays = 0};
    couriers_lock(node);
    for (struct worker *at = worker_of(node->couriers->scheduler.threads); at != NULL;
         at = worker_of(at->base.next)) {
        const bool busy = at->base.running && at->tried < at->round;
        if (at->round != 0 && (at->base.running || at->tried >= at->round)) {
            round->relays += 1;
            round->busy += busy ? 1 : 0;
            round->report.peers += at->reached ? 1 : 0;
            round->report.in_bytes += at->in_bytes - at->round_in;
            round->report.out_bytes += at->out_bytes - at->round_out;
            round->report.more = round->report.more != 0 || at->done < at->round;
            round->error = !busy && !at->reached ? at->problem : round->error;
            round->error = busy && at->outage.status != MESHSYNC_OK ? at->outage : round->error;
        }
        if (ends && busy) {
            worker_cancel(&at->base);
        }
        at->round = ends ? 0 : at->round;
    }
    couriers_unlock(node);
}

meshsync_status msy_couriers_describe(meshsync_space *space, struct msy_ledger *ledger,
                                      meshsync_space_relay *relay)
{
    meshsync_node *node = space->node;
    meshsync_status status = MESHSYNC_OK;
    const bool metered = msy_network_metered(node->network) != MESHSYNC_METERED_NOT;
    couriers_lock(node);
    const struct worker *worker = couriers_find(node, space->number);
    if (worker != NULL && worker->base.running) {
        relay->state = metered ? MESHSYNC_SPACE_RELAY_PAUSED : MESHSYNC_SPACE_RELAY_CONNECTING;
        relay->in_bytes = worker->in_bytes;
        relay->out_bytes = worker->out_bytes;
    }
    if (worker != NULL && worker->described &&
        msy_relay_place_same(&worker->place, &ledger->place)) {
        if (!metered || worker->state != MESHSYNC_SPACE_RELAY_LIVE) {
            relay->state = (int32_t)worker->state;
        }
        (void)snprintf(relay->problem, sizeof relay->problem, "%s", worker->problem.message);
        relay->problem_reason = msy_error_reason(&worker->problem);
        ledger->at = worker->at;
        status = msy_vector_copy(&ledger->held, &worker->held);
    }
    if (worker != NULL && worker->outage.status != MESHSYNC_OK) {
        relay->state = MESHSYNC_SPACE_RELAY_UNREACHABLE;
        (void)snprintf(relay->problem, sizeof relay->problem, "%s", worker->outage.message);
        relay->problem_reason = msy_error_reason(&worker->outage);
    }
    couriers_unlock(node);
    return status;
}

meshsync_status msy_couriers_ask(meshsync_space *space, uint64_t *serial, bool *done,
                                 meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_status status = MESHSYNC_OK;
    couriers_lock(node);
    const uint64_t now_ms = msy_clock_mono_ms();
    struct worker *worker = couriers_find(node, space->number);
    /* A client's number may come from an earlier owner of the folder. */
    const bool known = worker != NULL && *serial != 0 && *serial <= worker->asked;
    *done = known && worker->done >= *serial;
    if (!*done && (!known || now_ms >= worker->lease_ms)) {
        status = msy_scheduler_hire(&node->couriers->scheduler, space->number, error);
        worker = status == MESHSYNC_OK ? couriers_find(node, space->number) : NULL;
        *serial = worker != NULL ? ++worker->asked : 0;
    }
    if (worker != NULL) {
        worker->lease_ms = *done ? 0 : now_ms + WORKER_LEASE_MS;
    }
    couriers_unlock(node);
    return status;
}
