/* SPDX-License-Identifier: Apache-2.0 */
/* Implements node/storage_hooks.h: the visits that a node makes by itself. */
#include "api/check_arguments.h"
#include "base/interrupt.h"
#include "files/all_references.h"
#include "node/services.h"
#include "node/storage_hooks.h"
#include "storage/backend.h"
#include "storage/evacuate.h"
#include "storage/pack_audit.h"
#include "storage/pack_marks.h"
#include "storage/packs.h"
#include "storage/session.h"

/* Providers charge for each request, so the pause doubles while there is no news. */
enum { VISITOR_PAUSE_MS_MIN = 1000, VISITOR_PAUSE_MS_MAX = 30000 };

/* The thread of one space. It ends when the node closes. */
struct storage_visitor {
    struct msy_route_thread base;
    _Atomic uint64_t successes; /* Number of visits without a failure. */
};

/* Returns E_END if this node has nothing to upload. */
static meshsync_status visitor_find_unsent(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    uint64_t count = 0;
    if (!storage->may_write) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = msy_relay_view_open(&state->view, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_relay_view_unsent(&state->view, &state->ledger.held.news, &count);
    }
    msy_relay_view_close(&state->view);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot read the space: %s", meshsync_strerror(status));
    }
    return count > 0 ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Returns E_END if there was no reason for a visit. */
static meshsync_status visitor_visit(const struct storage_visitor *visitor, bool is_due,
                                     bool *has_news, meshsync_error *error)
{
    meshsync_space *space = NULL;
    struct msy_storage *storage = NULL;
    if (msy_network_metered(visitor->base.node->network) != MESHSYNC_METERED_NOT) {
        return MESHSYNC_E_END;
    }
    meshsync_status status =
        msy_spaces_by_number(visitor->base.node, visitor->base.space, &space, error);
    status = status == MESHSYNC_OK ? msy_storage_open(space, NULL, &storage, error) : status;
    if (storage == NULL) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    storage->state->is_background = true;
    status = is_due ? MESHSYNC_OK : visitor_find_unsent(storage, error);
    status = status == MESHSYNC_OK ? msy_storage_visit(storage, error) : status;
    *has_news = storage->received + storage->sent > 0;
    msy_storage_close(storage);
    return status;
}

static meshsync_status visitor_serve(struct msy_route_thread *thread)
{
    struct storage_visitor *visitor = (struct storage_visitor *)thread;
    meshsync_node *node = visitor->base.node;
    meshsync_status last = MESHSYNC_OK;
    uint64_t pause_ms = VISITOR_PAUSE_MS_MIN, due_ms = 0;
    do {
        meshsync_error error = {.status = MESHSYNC_OK};
        bool has_news = false;
        const bool is_due = !msy_route_wait(thread, due_ms) || msy_clock_mono_ms() >= due_ms;
        const meshsync_status status =
            atomic_load(&node->storages->scheduler.started) && (is_due || last == MESHSYNC_OK)
                ? visitor_visit(visitor, is_due, &has_news, &error)
                : MESHSYNC_E_END;
        atomic_fetch_add(&visitor->successes, status == MESHSYNC_OK ? 1 : 0);
        if (is_due || status != MESHSYNC_E_END) {
            pause_ms = has_news                              ? VISITOR_PAUSE_MS_MIN
                       : pause_ms < VISITOR_PAUSE_MS_MAX / 2 ? 2 * pause_ms
                                                             : VISITOR_PAUSE_MS_MAX;
            due_ms = msy_clock_mono_ms() + pause_ms;
        }
        if (status != MESHSYNC_E_END && status != last && !msy_progress_closing(&node->progress)) {
            const struct msy_log_ids ids = {.space = msy_node_space_id(node, visitor->base.space)};
            msy_log_about(&node->log, status == MESHSYNC_OK ? MSY_LOG_INFO : MSY_LOG_WARN,
                          "storage", &ids, "%s",
                          status == MESHSYNC_OK ? "syncing through the storage" : error.message);
            last = status;
        }
    } while (atomic_load(&node->storages->scheduler.started) &&
             msy_progress_sleep(&node->progress, VISITOR_PAUSE_MS_MIN));
    return MESHSYNC_OK;
}

static const struct msy_route_kind visitors_kind = {.name = "storage",
                                                    .thread_name = "meshsync-visit",
                                                    .thread_bytes = sizeof(struct storage_visitor),
                                                    .is_mentioned = msy_storage_mentioned,
                                                    .serve = visitor_serve};

static void visitors_changed(meshsync_node *node, const struct msy_replica_effects *effects)
{
    struct msy_storages *all = node->storages;
    if (all == NULL) {
        return;
    }
    msy_scheduler_changed(&all->scheduler, effects);
    for (uint32_t i = 0; atomic_load(&all->is_abandoned) && i < effects->count; i++) {
        if (effects->items[i].type == MSY_REPLICA_COMMITTED &&
            atomic_load(&all->scheduler.running) > 0) {
            atomic_store(&all->is_abandoned, false);
        }
    }
}

static meshsync_status visitors_init(meshsync_node *node, meshsync_error *error)
{
    struct msy_storages *all = msy_new(&node->alloc, sizeof *all);
    if (all != NULL) {
        *all = (struct msy_storages){.lock = PTHREAD_MUTEX_INITIALIZER};
    }
    if (all == NULL || msy_scheduler_init(&all->scheduler, node, &visitors_kind) != MESHSYNC_OK) {
        msy_free(&node->alloc, all, sizeof *all);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    node->storages = all;
    return MESHSYNC_OK;
}

static void visitors_start(meshsync_node *node)
{
    if (node->client == NULL && node->simulation == NULL) {
        msy_scheduler_start(&node->storages->scheduler);
    }
}

static void visitors_stop(meshsync_node *node)
{
    if (node->storages != NULL) {
        msy_scheduler_cancel(&node->storages->scheduler);
        msy_backends_cancel(node);
        msy_scheduler_join(&node->storages->scheduler);
    }
}

static void visitors_fini(meshsync_node *node)
{
    if (node->storages != NULL) {
        msy_backends_free(node);
        msy_scheduler_fini(&node->storages->scheduler);
        (void)pthread_mutex_destroy(&node->storages->lock);
        msy_free(&node->alloc, node->storages, sizeof *node->storages);
    }
}

/* ---- Waiting for uploads ---- */

/* Closing must end before a service manager's usual 30 seconds. */
enum { VISITOR_CLOSE_MS = 20000, VISITOR_POLL_MS = 50 };

static uint64_t visitors_successes(const meshsync_space *space)
{
    struct msy_scheduler *scheduler = &space->node->storages->scheduler;
    (void)pthread_mutex_lock(&scheduler->lock);
    struct storage_visitor *visitor =
        (struct storage_visitor *)msy_scheduler_find(scheduler, space->number);
    const uint64_t count = visitor != NULL ? atomic_load(&visitor->successes) : 0;
    (void)pthread_mutex_unlock(&scheduler->lock);
    return count;
}

/* Returns E_TIMEOUT if the storage lacks changes that a visit may still upload. */
static meshsync_status visitors_check_sent(meshsync_space *space, meshsync_error *why)
{
    struct msy_storage *storage = NULL;
    struct msy_storage_outcome outcome;
    meshsync_status status = msy_storage_new(space, NULL, &storage, why);
    if (storage != NULL && (status = visitor_find_unsent(storage, why)) == MESHSYNC_OK) {
        msy_storage_get_outcome(storage, &outcome);
        status = !atomic_load(&space->node->storages->scheduler.started) ||
                         msy_network_metered(space->node->network) != MESHSYNC_METERED_NOT
                     ? msy_fail(why, MESHSYNC_E_STATE,
                                "only a started, unmetered owner uploads by itself")
                 : outcome.problem[0] != '\0'
                     ? msy_fail(why, MESHSYNC_E_UNREACHABLE, "%s", outcome.problem)
                     : msy_fail(why, MESHSYNC_E_TIMEOUT, "the upload needs more time");
    }
    msy_storage_close(storage);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status visitors_await_space(meshsync_space *space, uint64_t until_ms,
                                            meshsync_error *why)
{
    /* Changes may keep coming, but the second visit from now has all the present ones. */
    for (const uint64_t enough = visitors_successes(space) + 2;
         visitors_successes(space) < enough;) {
        const meshsync_status status = visitors_check_sent(space, why);
        if (status != MESHSYNC_E_TIMEOUT || msy_clock_mono_ms() >= until_ms) {
            return status;
        }
        if (msy_interrupt_poll(NULL) != MESHSYNC_OK ||
            !msy_progress_sleep(&space->node->progress, VISITOR_POLL_MS)) {
            return msy_fail(why, MESHSYNC_E_CANCELLED, "the wait was interrupted");
        }
    }
    return MESHSYNC_OK;
}

/* One failed storage does not end the wait for the others. */
static meshsync_status visitors_await(meshsync_node *node, uint64_t timeout_ms,
                                      meshsync_error *error)
{
    const uint64_t until_ms =
        timeout_ms < UINT32_MAX ? msy_clock_mono_ms() + timeout_ms : UINT64_MAX;
    meshsync_space *space = NULL;
    meshsync_status result = msy_check_enter(node, error);
    if (result != MESHSYNC_OK) {
        return result;
    }
    for (uint32_t i = 0; result != MESHSYNC_E_CANCELLED; i++) {
        meshsync_error why = {.status = MESHSYNC_OK};
        meshsync_status status = msy_spaces_at(node, i, &space, &why);
        if (status != MESHSYNC_OK) {
            result = status == MESHSYNC_E_END
                         ? result
                         : msy_fail_from(error, status, &why, "%s", why.message);
            break;
        }
        status = visitors_await_space(space, until_ms, &why);
        if (status != MESHSYNC_OK) {
            result = msy_fail_from(
                error, status, &why,
                "the storage of \"%s\" lacks changes until this node syncs with it: %s",
                space->name, why.message);
        }
    }
    atomic_store(&node->storages->is_abandoned,
                 result == MESHSYNC_E_CANCELLED ||
                     (result == MESHSYNC_E_TIMEOUT && timeout_ms >= VISITOR_CLOSE_MS));
    msy_progress_leave(&node->progress);
    return result;
}

meshsync_status meshsync_storage_wait(meshsync_node *node, uint64_t timeout_ms,
                                      meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_node_may_block(node, false, error) : status;
    return status == MESHSYNC_OK && node->storages != NULL ? visitors_await(node, timeout_ms, error)
                                                           : status;
}

static meshsync_status visitors_finish(meshsync_node *node, meshsync_error *error)
{
    struct msy_storages *all = node->storages;
    return all != NULL && atomic_load(&all->scheduler.running) > 0
               ? visitors_await(node, atomic_load(&all->is_abandoned) ? 0 : VISITOR_CLOSE_MS, error)
               : MESHSYNC_OK;
}

meshsync_status meshsync_storage_drain(meshsync_node *node, meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_node_may_block(node, false, error) : status;
    return status == MESHSYNC_OK ? visitors_finish(node, error) : status;
}

static void visitors_drain(meshsync_node *node)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (visitors_finish(node, &error) != MESHSYNC_OK) {
        msy_log_write(&node->log, MSY_LOG_WARN, "storage", "%s", error.message);
    }
}

/* ---- Visits on the caller's thread ---- */

/* A sync is the remedy for known damage, so it is incomplete while files remain lost. */
static meshsync_status visitors_sync(struct msy_storage *storage, meshsync_error *error)
{
    storage->state->is_sync = true;
    const meshsync_status status = msy_storage_visit(storage, error);
    return status == MESHSYNC_OK && storage->may_write &&
                   msy_packs_mark_peek(storage, MSY_PACKS_HEALTH) != 0
               ? msy_packs_audit_sync(storage, error)
               : status;
}

static void visitors_round(meshsync_node *node, const struct msy_deadline *deadline,
                           uint64_t bytes_max, struct msy_relay_round *round)
{
    meshsync_space *space = NULL;
    round->relays = 0;
    round->report.peers = 0;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        struct msy_storage *storage = NULL;
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_status status = msy_storage_open(space, NULL, &storage, &error);
        if (status == MESHSYNC_E_NOT_FOUND) {
            continue;
        }
        if (storage != NULL) {
            storage->state->deadline_ms = deadline->stall_ms == 0 ? deadline->at_ms : 0;
            status = bytes_max == 0
                         ? visitors_sync(storage, &error)
                         : msy_fail(&error, MESHSYNC_E_UNSUPPORTED,
                                    "a storage cannot keep a budget of bytes: sync without one");
            round->report.in_bytes += storage->state->in_bytes;
            round->report.out_bytes += storage->state->out_bytes;
            msy_storage_close(storage);
        }
        round->relays += 1;
        round->report.peers +=
            status == MESHSYNC_OK || msy_error_reason(&error) == MESHSYNC_REASON_SYNC_INCOMPLETE
                ? 1
                : 0;
        round->error = status == MESHSYNC_OK ? round->error : error;
    }
}

static meshsync_status visitors_url(meshsync_space *space, char url[MSY_TICKET_ADDRESS_BYTES_MAX],
                                    meshsync_error *error)
{
    struct msy_storage_place place;
    const meshsync_status status = msy_storage_find(space, &place, error);
    memcpy(url, place.url, sizeof place.url);
    return status;
}

static meshsync_status visitors_fetch(meshsync_space *space, meshsync_error *error)
{
    struct msy_storage *storage = NULL;
    meshsync_status status = msy_storage_open(space, NULL, &storage, error);
    if (storage == NULL) {
        char url[MSY_TICKET_ADDRESS_BYTES_MAX];
        return visitors_url(space, url, NULL) == MESHSYNC_OK && url[0] == '\0' ? MESHSYNC_E_END
                                                                               : status;
    }
    storage->state->is_background = true;
    storage->options.flags = MESHSYNC_STORAGE_NO_FILES | MESHSYNC_STORAGE_RECEIVE;
    status = msy_storage_visit(storage, error);
    if (status == MESHSYNC_OK) {
        /* This confirms a revoked device's guests so far. The next visit reports a failure. */
        (void)msy_storage_prepare(storage, NULL);
    }
    msy_storage_close(storage);
    return status;
}

#define VISITORS_UNERASED_TEXT "the storage keeps the erased data until the next sync"

static meshsync_status visitors_try(meshsync_space *space, enum msy_storage_errand errand,
                                    meshsync_error *out)
{
    static const char *const effects[] = {
        [MSY_STORAGE_AFTER_REVOKING] = "the storage may lack the revocation until the next sync",
        [MSY_STORAGE_AFTER_INVITING] =
            "the ticket or key opens the storage only after the next sync",
        [MSY_STORAGE_AFTER_DECIDING] = "the storage lacks this change until the next sync",
        [MSY_STORAGE_AFTER_ERASING] = VISITORS_UNERASED_TEXT};
    struct msy_storage *storage = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = msy_storage_open(space, NULL, &storage, &error);
    if (storage != NULL) {
        storage->state->is_background = true;
        storage->options.flags = errand == MSY_STORAGE_AFTER_REVOKING && storage->may_delete
                                     ? MESHSYNC_STORAGE_COMPACT
                                     : 0;
        status = msy_storage_visit(storage, &error);
        if (status == MESHSYNC_OK && errand == MSY_STORAGE_AFTER_ERASING) {
            error = storage->state->erasure_delay;
            status = error.status;
        }
        msy_storage_close(storage);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail_from(out,
                               status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_E_UNREACHABLE,
                               &error, "%s: %s", effects[errand], error.message);
}

static bool visitors_has_all(meshsync_space *space)
{
    meshsync_storage_info info = {.size = sizeof info};
    return meshsync_storage_get(space->handle, &info, NULL) == MESHSYNC_OK &&
           info.unsent_changes == 0;
}

static meshsync_status visitors_deliver(meshsync_space *space, meshsync_error *error)
{
    struct msy_storage *storage = NULL;
    meshsync_error why = {.status = MESHSYNC_OK};
    meshsync_status status = msy_storage_open(space, NULL, &storage, &why);
    if (storage != NULL) {
        storage->state->is_background = true; /* No file is downloaded. */
        status = msy_storage_visit(storage, &why);
        msy_storage_close(storage);
    }
    if (status == MESHSYNC_OK && !visitors_has_all(space)) {
        return msy_fail(error, MESHSYNC_E_REFUSED, "the storage has not taken all changes");
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? status
               : msy_fail_from(error, status, &why, "%s", why.message);
}

static meshsync_status visitors_skip(void *user, const struct msy_content_root *root)
{
    (void)user;
    (void)root;
    return MESHSYNC_OK;
}

/* Names a tag whose missing data keeps this node from replacing the storage's log. */
static meshsync_status visitors_check_tags(meshsync_space *space, meshsync_error *error)
{
    meshsync_error cause = {.status = MESHSYNC_OK};
    return msy_references_visit_all(space, visitors_skip, NULL, &cause) != MESHSYNC_E_BUSY
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_UNREACHABLE, VISITORS_UNERASED_TEXT ": %s",
                          cause.message);
}

/* A backup of the storage may have brought erased data back since the erasure was finished. If the
 * storage does not answer, the last result stands. */
static meshsync_status visitors_erase_again(meshsync_space *space, meshsync_error *error)
{
    struct msy_storage *storage = NULL;
    meshsync_error why = {.status = MESHSYNC_OK};
    if (msy_storage_open(space, NULL, &storage, &why) != MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    storage->state->is_background = true;
    meshsync_status status = MESHSYNC_OK;
    if (storage->erasures > 0 && msy_storage_read(storage, &why) == MESHSYNC_OK &&
        storage->may_delete && (status = msy_storage_erase_again(storage, &why)) == MESHSYNC_OK) {
        why = storage->state->erasure_delay;
        status = why.status;
    }
    msy_storage_close(storage);
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail_from(error,
                               status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_E_UNREACHABLE,
                               &why, "the storage may hold erased data again: %s", why.message);
}

static meshsync_status visitors_erase(meshsync_space *space, meshsync_erase_report *report,
                                      meshsync_error *error)
{
    static const uint8_t nobody[MESHSYNC_NODE_ID_BYTES];
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_status status = meshsync_storage_get(space->handle, &info, NULL);
    if (status == MESHSYNC_OK && info.erasure_pending == 0) {
        if ((status = visitors_erase_again(space, error)) != MESHSYNC_OK) {
            return status;
        }
        status = meshsync_storage_get(space->handle, &info, NULL); /* It may be pending again. */
    }
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && info.erasure_pending == 0)) {
        return MESHSYNC_OK;
    }
    status = visitors_try(space, MSY_STORAGE_AFTER_ERASING, error);
    if (status == MESHSYNC_OK && report->held_by != MESHSYNC_HELD_BY_NOTHING) {
        return status;
    }
    status = status == MESHSYNC_OK ? meshsync_storage_get(space->handle, &info, error) : status;
    if (status == MESHSYNC_OK && info.erasure_pending != 0) {
        const bool has_writer = memcmp(info.erasure_awaits, nobody, sizeof nobody) != 0;
        report->held_by = MESHSYNC_HELD_BY_STORAGE;
        memcpy(report->device, has_writer ? info.erasure_awaits : space->node->id, sizeof nobody);
        return has_writer ? status : visitors_check_tags(space, error);
    }
    return status == MESHSYNC_OK ? visitors_erase_again(space, error) : status;
}

static void visitors_errand(meshsync_space *space, enum msy_storage_errand errand)
{
    meshsync_error alarm;
    if (visitors_try(space, errand, &alarm) != MESHSYNC_OK) {
        msy_node_alarm(space->node, space->number, &alarm);
    }
}

const struct msy_service msy_storage_service = {.opening = {[MSY_SERVICE_INIT] = visitors_init},
                                                .phase = {[MSY_SERVICE_START] = visitors_start,
                                                          [MSY_SERVICE_DRAIN] = visitors_drain,
                                                          [MSY_SERVICE_STOP] = visitors_stop,
                                                          [MSY_SERVICE_FINI] = visitors_fini}};

const struct msy_storage_hooks msy_storage_hooks = {.changed = visitors_changed,
                                                    .round = visitors_round,
                                                    .erase = visitors_erase,
                                                    .has_all = visitors_has_all,
                                                    .deliver = visitors_deliver,
                                                    .evacuate = msy_storage_evacuate,
                                                    .url = visitors_url,
                                                    .fetch = visitors_fetch,
                                                    .publish = visitors_try,
                                                    .errand = visitors_errand};
