/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a courier takes a step, and shares the results with other threads. */
#include "courier/worker.h"

#include <stdio.h>

#include "courier/step.h"

enum {
    WORKER_LEASE_MS = 2000,  /* A caller that stops asking loses its request after this time. */
    WORKER_REPORT_MS = 1000, /* How often a long step shares its results. */
    /* How long a sync round waits for a member that is online to answer a join request. */
    WORKER_JOIN_MS = 2000
};

struct worker {
    struct worker *next;
    meshsync_node *node;
    uint32_t space;
    pthread_t thread;
    bool joinable, running;
    bool woken;
    bool has_commits;           /* Since the current step began. Files wake the thread too. */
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
    pthread_mutex_t lock; /* Guards all workers. */
    _Atomic bool started;
    _Atomic uint32_t running;
    struct worker *workers;
};

static void couriers_lock(const meshsync_node *node)
{
    (void)pthread_mutex_lock(&node->couriers->lock);
}

static void couriers_unlock(const meshsync_node *node)
{
    (void)pthread_mutex_unlock(&node->couriers->lock);
}

static void worker_wake(struct worker *worker)
{
    if (!worker->woken && worker->client != NULL) {
        msy_mailbox_wake(worker->client);
    }
    worker->woken = true;
}

static void worker_cancel(struct worker *worker)
{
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
    couriers_lock(shift->worker->node);
    shift->worker->client = NULL;
    shift->worker->outage.status = MESHSYNC_OK;
    couriers_unlock(shift->worker->node);
    if (shift->courier.client != NULL) {
        msy_mailbox_free(shift->courier.client);
        shift->courier.client = NULL;
    }
}

static void worker_on_connect(void *user, const meshsync_error *outcome)
{
    struct worker *worker = user;
    couriers_lock(worker->node);
    worker->outage = outcome->status == MESHSYNC_E_UNREACHABLE
                         ? *outcome
                         : (meshsync_error){.status = MESHSYNC_OK};
    couriers_unlock(worker->node);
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
    const meshsync_status status =
        msy_courier_new_client(courier, worker->node->identity, &courier->client, &shift->error);
    if (status == MESHSYNC_OK) {
        msy_mailbox_on_connect(courier->client, worker_on_connect, worker);
    }
    couriers_lock(worker->node);
    worker->client = courier->client;
    if (worker->cancelled) {
        worker_cancel(worker);
    } else if (worker->woken && status == MESHSYNC_OK) {
        msy_mailbox_wake(worker->client);
    }
    couriers_unlock(worker->node);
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
    meshsync_node *node = worker->node;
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
    couriers_lock(worker->node);
    const bool hurry = worker_is_awaited(worker) || worker->round > worker->tried;
    const bool has_news = worker->has_commits || worker->cancelled ||
                          shift->serial != worker->asked || hurry != courier->order.hurry;
    couriers_unlock(worker->node);
    return has_news || shift->mode != msy_network_metered(worker->node->network);
}

static void shift_explain(void *user, const char *reason)
{
    const struct shift *shift = user;
    struct worker *worker = shift->worker;
    couriers_lock(worker->node);
    worker->state = MESHSYNC_SPACE_RELAY_WAITING;
    (void)msy_fail(&worker->problem, MESHSYNC_E_REFUSED, "%s", reason);
    worker->place = shift->place;
    worker->at = shift->courier.ledger.at;
    worker->described = true;
    couriers_unlock(worker->node);
}

/* Reads what other threads want. Returns true if they have cancelled the client. */
static bool shift_take_order(struct shift *shift, struct msy_courier_order *order)
{
    struct worker *worker = shift->worker;
    couriers_lock(worker->node);
    const bool cancelled = worker->cancelled;
    const bool waited = worker_is_awaited(worker);
    const bool in_round = worker->round > worker->tried;
    *order = (struct msy_courier_order){.hurry = waited || in_round,
                                        .retry = shift->serial != worker->asked,
                                        .local = worker->woken,
                                        .bytes_max = in_round && !waited ? worker->round_bytes : 0};
    shift->serial = worker->asked;
    worker->woken = worker->has_commits = false;
    worker->cancelled = !atomic_load(&worker->node->couriers->started);
    couriers_unlock(worker->node);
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
    meshsync_node *node = shift->worker->node;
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

static meshsync_status worker_serve(struct worker *worker)
{
    meshsync_node *node = worker->node;
    meshsync_space *space = NULL;
    const meshsync_status status = msy_spaces_by_number(node, worker->space, &space, NULL);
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
    msy_courier_fini(&shift->courier);
    msy_free(&node->alloc, shift, sizeof *shift);
    return MESHSYNC_OK;
}

static void *worker_run(void *user)
{
    struct worker *worker = user;
    meshsync_node *node = worker->node;
    for (bool again = true; again;) {
        again = worker_serve(worker) != MESHSYNC_OK &&
                msy_progress_sleep(&node->progress, WORKER_LEASE_MS);
        couriers_lock(node);
        again = again || worker->woken; /* The space may have got a relay meanwhile. */
        worker->woken = false;
        worker->running = again;
        worker->described = false;
        (void)atomic_fetch_sub(&node->couriers->running, again ? 0 : 1);
        couriers_unlock(node);
    }
    msy_progress_signal(&node->progress, MSY_PROGRESS_PEERS);
    return NULL;
}

/* ---- Other threads ---- */

static struct worker *couriers_find(const meshsync_node *node, uint32_t space)
{
    struct worker *worker = node->couriers->workers;
    while (worker != NULL && worker->space != space) {
        worker = worker->next;
    }
    return worker;
}

/* Wakes or starts the thread of a space. The caller holds the lock. */
static meshsync_status couriers_hire(meshsync_node *node, uint32_t space, meshsync_error *error)
{
    struct worker *worker = couriers_find(node, space);
    if (!atomic_load(&node->couriers->started)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "cannot reach the relay: the node is not started");
    }
    if (worker == NULL) {
        worker = msy_new(&node->alloc, sizeof *worker);
        if (worker == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        *worker = (struct worker){.next = node->couriers->workers, .node = node, .space = space};
        msy_vector_init(&worker->held, &node->alloc);
        node->couriers->workers = worker;
    }
    if (worker->running) {
        worker_wake(worker);
        return MESHSYNC_OK;
    }
    if (worker->joinable) {
        (void)pthread_join(worker->thread, NULL); /* It no longer needs the lock. */
    }
    const meshsync_status status =
        msy_thread_start(&worker->thread, "meshsync-relay", false, worker_run, worker, error);
    worker->joinable = worker->running = status == MESHSYNC_OK;
    (void)atomic_fetch_add(&node->couriers->running, worker->running ? 1 : 0);
    return status;
}

static void couriers_consider(meshsync_node *node, struct msy_store_txn *txn, uint32_t space)
{
    meshsync_error error;
    if (txn == NULL || (msy_space_first(txn, space, &space) == MESHSYNC_OK &&
                        msy_relay_mentioned(&node->alloc, txn, space))) {
        couriers_lock(node);
        const meshsync_status status = couriers_hire(node, space, &error);
        couriers_unlock(node);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_UNREACHABLE) {
            msy_log_write(&node->log, MSY_LOG_ERROR, "relay", "%s", error.message);
        }
    }
}

/* Starts a thread for the space, or for each space if it is 0, that may have a relay. */
static void couriers_scan(meshsync_node *node, uint32_t space)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    const bool reads = msy_node_begin_read(node, &txn, NULL) == MESHSYNC_OK;
    if (space != 0) {
        couriers_consider(node, reads ? txn : NULL, space);
    }
    for (uint32_t at = 0;
         space == 0 && reads && msy_history_next_space(txn, &at, &row) == MESHSYNC_OK;) {
        couriers_consider(node, txn, at);
    }
    msy_wipe(&row, sizeof row);
    if (reads) {
        msy_node_end_read(txn);
    }
}

meshsync_status msy_couriers_init(meshsync_node *node, meshsync_error *error)
{
    node->couriers = msy_new(&node->alloc, sizeof *node->couriers);
    if (node->couriers == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    *node->couriers = (struct msy_couriers){.lock = PTHREAD_MUTEX_INITIALIZER};
    return MESHSYNC_OK;
}

void msy_couriers_start(meshsync_node *node)
{
    atomic_store(&node->couriers->started, true);
    couriers_scan(node, 0);
}

void msy_couriers_stop(meshsync_node *node)
{
    if (node->couriers == NULL) {
        return;
    }
    couriers_lock(node);
    atomic_store(&node->couriers->started, false);
    for (struct worker *at = node->couriers->workers; at != NULL; at = at->next) {
        worker_cancel(at);
    }
    couriers_unlock(node);
    for (struct worker *at = node->couriers->workers; at != NULL; at = at->next) {
        if (at->joinable) {
            (void)pthread_join(at->thread, NULL);
            at->joinable = false;
        }
    }
}

void msy_couriers_fini(meshsync_node *node)
{
    struct msy_couriers *all = node->couriers;
    if (all == NULL) {
        return;
    }
    while (all->workers != NULL) {
        struct worker *worker = all->workers;
        all->workers = worker->next;
        msy_vector_fini(&worker->held);
        msy_free(&node->alloc, worker, sizeof *worker);
    }
    (void)pthread_mutex_destroy(&all->lock);
    msy_free(&node->alloc, all, sizeof *all);
}

void msy_couriers_changed(meshsync_node *node, const struct msy_replica_effects *effects)
{
    bool wakes = effects == NULL;
    if (node->couriers == NULL || !atomic_load(&node->couriers->started)) {
        return;
    }
    for (uint32_t i = 0; effects != NULL && i < effects->count; i++) {
        const struct msy_replica_effect *effect = &effects->items[i];
        if (effect->type == MSY_REPLICA_SPACES) {
            couriers_scan(node, effect->space != 0 ? effect->space : (uint32_t)effect->lsn_first);
        }
        wakes = wakes || effect->type == MSY_REPLICA_COMMITTED ||
                effect->type == MSY_REPLICA_SPACES || effect->type == MSY_REPLICA_SNAPSHOTS;
    }
    if (wakes && atomic_load(&node->couriers->running) > 0) {
        couriers_lock(node);
        for (struct worker *at = node->couriers->workers; at != NULL; at = at->next) {
            at->has_commits = at->has_commits || effects != NULL;
            worker_wake(at);
        }
        couriers_unlock(node);
    }
}

void msy_couriers_round_begin(meshsync_node *node, uint64_t bytes_max)
{
    couriers_lock(node);
    const uint32_t count = atomic_load(&node->couriers->running);
    for (struct worker *at = node->couriers->workers; at != NULL && count > 0; at = at->next) {
        at->round = at->running ? ++at->asked : 0;
        at->round_bytes = bytes_max > 0 ? (bytes_max - 1) / count + 1 : 0;
        at->round_ms = msy_clock_mono_ms();
        at->round_in = at->in_bytes;
        at->round_out = at->out_bytes;
        at->reached = false;
        worker_wake(at);
    }
    couriers_unlock(node);
}

void msy_couriers_round_get(meshsync_node *node, bool ends, struct msy_relay_round *round)
{
    *round = (struct msy_relay_round){.relays = 0};
    couriers_lock(node);
    for (struct worker *at = node->couriers->workers; at != NULL; at = at->next) {
        const bool busy = at->running && at->tried < at->round;
        if (at->round != 0 && (at->running || at->tried >= at->round)) {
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
            worker_cancel(at);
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
    if (worker != NULL && worker->running) {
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
        status = couriers_hire(node, space->number, error);
        worker = status == MESHSYNC_OK ? couriers_find(node, space->number) : NULL;
        *serial = worker != NULL ? ++worker->asked : 0;
    }
    if (worker != NULL) {
        worker->lease_ms = *done ? 0 : now_ms + WORKER_LEASE_MS;
    }
    couriers_unlock(node);
    return status;
}
