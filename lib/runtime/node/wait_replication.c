/* SPDX-License-Identifier: Apache-2.0 */
/* Implements blocking and asynchronous waits: for a version to arrive, and for k peers to hold it
 * and its files. */
#include "node/wait_replication.h"

#include <time.h>

#include <meshsync/content.h>

#include "ipc/client.h"
#include "node/common.h"
#include "node/device_keys.h"
#include "node/files_hooks.h"
#include "node/node_stats.h"
#include "node/space_info.h"
#include "system/clock.h"

/* Maximum number of asynchronous commits and waits that are waiting for peers. */
#define MSY_WAITS_MAX 65536u
/* Interval at which a wait looks for progress, because its peers may come and go. */
#define MSY_WAIT_LOOK_MS 1000u
/* Interval at which a late wait checks whether the answer about its files is still due. */
#define MSY_WAIT_ANSWER_MS 20u

#define WAIT_FILES_MESSAGE                                                                         \
    "too few connected peers have the files: check their rules and disk space; caches, relays "    \
    "and bundles do not count"

/* ---- Wait conditions ---- */

enum wait_state {
    WAIT_LACKS_CHANGES,
    WAIT_LACKS_FILES,
    WAIT_ASKING, /* The peers' answer about the files is worth a moment after the deadline. */
    WAIT_MET
};

/* Checks whether this node's log contains all the changes in wait->tips. */
static meshsync_status wait_here(meshsync_node *node, uint32_t space, const struct msy_wait *wait,
                                 bool *here)
{
    struct msy_store_txn *txn = NULL;
    struct msy_vector own;
    /* A wait for mere acknowledgements promises nothing about reads. */
    const uint8_t *id = wait->k == 0 || wait->agreed ? msy_node_space_id(node, space) : NULL;
    *here = false;
    meshsync_status status = msy_node_begin_read(node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_vector_init(&own, &node->alloc);
    space = msy_space_in(txn, space);
    status = msy_history_vector(txn, space, &own);
    *here = status == MESHSYNC_OK;
    for (uint32_t i = 0; i < wait->count && status == MESHSYNC_OK && *here; i++) {
        const struct msy_tip *tip = &wait->tips[i];
        status = msy_history_covers(txn, space, &own, &tip->actor, tip->seq, here);
        if (status == MESHSYNC_OK && *here && wait->k == 0) {
            status = msy_tag_arrived(txn, space, tip, here);
        }
    }
    if (status == MESHSYNC_OK && *here && id != NULL) {
        struct msy_unproven unproven;
        status = msy_unproven_read(txn, id, &unproven);
        *here = unproven.first == 0;
    }
    msy_vector_fini(&own);
    msy_node_end_read(txn);
    return status;
}

/* Gets an LSN by which this node had a change that it has since discarded. */
static meshsync_status wait_discarded_lsn(meshsync_node *node, struct msy_store_txn *txn,
                                          uint32_t space, uint64_t *lsn)
{
    struct msy_watermark watermark;
    struct msy_vector tips;
    msy_vector_init(&tips, &node->alloc);
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status == MESHSYNC_OK) {
        status = msy_history_tips(txn, MSY_TABLE_CLOCK, space, &tips);
    }
    for (uint32_t i = 0; i < tips.count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &tips.tips[i];
        uint64_t at = 0;
        status = msy_history_indexed(txn, space, &tip->actor, tip->seq, tip->hash, &at);
        *lsn = at > *lsn ? at : *lsn;
    }
    *lsn = status == MESHSYNC_OK && watermark.past > 0 && *lsn >= watermark.past
               ? watermark.past - 1
               : *lsn;
    msy_vector_fini(&tips);
    return status;
}

meshsync_status msy_wait_locate(meshsync_node *node, uint32_t space, const struct msy_wait *wait,
                                struct msy_wait_position *position)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *position = (struct msy_wait_position){
        .lsn = 1, .copy = msy_space_in(txn, space), .is_one_change = wait->count == 1};
    for (uint32_t i = 0; i < wait->count && status == MESHSYNC_OK; i++) {
        uint64_t lsn = 0;
        status = msy_history_find(txn, position->copy, &wait->tips[i].actor, wait->tips[i].seq,
                                  NULL, &lsn);
        if (status == MESHSYNC_E_FORGOTTEN) {
            position->is_one_change = false;
            status = wait_discarded_lsn(node, txn, position->copy, &lsn);
        }
        position->lsn = lsn > position->lsn ? lsn : position->lsn;
    }
    msy_node_end_read(txn);
    return status;
}

/* Gets the results of comparing digests with peers. Ignores comparisons that were made before this
 * node had the changes in wait->tips. The node must have those changes by now. */
static meshsync_status wait_agreement(meshsync_node *node, uint32_t space,
                                      const struct msy_wait *wait, struct msy_agreement *agreement)
{
    struct msy_wait_position position;
    *agreement = (struct msy_agreement){.agree = 0};
    const meshsync_status status = msy_wait_locate(node, space, wait, &position);
    if (status == MESHSYNC_OK) {
        msy_network_agreement(node->network, space, position.lsn, agreement);
    }
    return status;
}

/*
 * Checks whether this device has been admitted to the space. Peers store the changes of an
 * unadmitted device but do not apply them, so the peers' acknowledgements must not count. If the
 * local records show that this device is a member, a peer's unproven claim to the contrary is
 * ignored.
 */
static meshsync_status wait_admitted(meshsync_node *node, uint32_t space, bool *admitted)
{
    meshsync_refusal own = {.size = sizeof own};
    const meshsync_status status = msy_wait_refusal(node, space, &own);
    *admitted = own.reason <= MESHSYNC_REFUSAL_NOT_SYNCED ||
                own.reason > MESHSYNC_REFUSAL_INVITER ||
                (own.reason == MESHSYNC_REFUSAL_INVITER && own.direction != MESHSYNC_REFUSED_HERE);
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* Lets the folder's owner do a client's wait, because only the owner hears from peers. */
static meshsync_status wait_in_owner(meshsync_node *node, uint32_t space,
                                     const struct msy_wait *wait, meshsync_error *error)
{
    const struct msy_share_message request = {
        .code = MSY_SHARE_WAIT,
        .space = space,
        .b = (uint64_t)wait->files << MSY_SHARE_WAIT_FILES_AT |
             (uint64_t)wait->is_hasty << MSY_SHARE_WAIT_HASTY_AT | (uint64_t)wait->k << 1 |
             (wait->agreed ? 1u : 0u),
        .text = msy_bytes(wait->peer, wait->peer != NULL ? sizeof node->id : 0),
        .data = msy_bytes(wait->tips, wait->count * sizeof *wait->tips)};
    return msy_client_wait(node, request, wait->deadline_ms, error);
}

/* Checks whether each change in wait->tips is stored on at least wait->k peers. This node must
 * already have these changes. Sets *asks_files if the files remain to be checked. */
static meshsync_status wait_held(meshsync_node *node, uint32_t space, const struct msy_wait *wait,
                                 bool *held, bool *asks_files)
{
    meshsync_status status = MESHSYNC_OK;
    bool ours = wait->peer != NULL && memcmp(wait->peer, node->id, sizeof node->id) == 0;
    uint32_t k = ours ? 0 : wait->k;
    *held = true;
    if (node->client != NULL) {
        *held = k == 0 || wait_in_owner(node, space, wait, NULL) == MESHSYNC_OK;
        return MESHSYNC_OK;
    }
    if (wait->agreed) {
        struct msy_agreement agreement;
        status = wait_agreement(node, space, wait, &agreement);
        *held = k == 0 || (agreement.agree >= k && !agreement.differs);
        *asks_files = k > 0;
        return status;
    }
    struct msy_key_chain peer = {.count = 0};
    if (wait->peer != NULL && k > 0) {
        status = msy_device_keys(node, space, wait->peer, MSY_KEYS_FROM_CURRENT, &peer, NULL);
        k = memcmp(peer.keys[0], node->id, sizeof node->id) == 0 ? 0 : k;
    }
    for (uint32_t i = 0; i < wait->count && k > 0 && *held && status == MESHSYNC_OK; i++) {
        uint32_t holders = 0;
        status = msy_network_holders(node->network, space, &wait->tips[i], wait->peer, &holders);
        if (status == MESHSYNC_OK && holders < k && peer.count > 1) {
            status =
                msy_network_holders(node->network, space, &wait->tips[i], peer.keys[0], &holders);
        }
        *held = holders >= k;
    }
    if (status == MESHSYNC_OK && *held && k > 0) {
        status = wait_admitted(node, space, held);
        *asks_files = true;
    }
    /* E_UNREACHABLE means that the mesh state machine is restarting. That is not an error: for now,
     * no peer counts as having the changes. */
    return status == MESHSYNC_E_UNREACHABLE ? MESHSYNC_OK : status;
}

/* The one condition of all waits and acknowledgements, once this node has their changes. */
static meshsync_status wait_confirmed(meshsync_node *node, uint32_t space,
                                      const struct msy_wait *wait, enum wait_state *state)
{
    bool held = false;
    bool asks_files = false;
    meshsync_status status = wait_held(node, space, wait, &held, &asks_files);
    *state = status == MESHSYNC_OK && held ? WAIT_MET : WAIT_LACKS_CHANGES;
    if (*state != WAIT_MET || !asks_files || wait->files == MSY_WAIT_NO_FILES) {
        return status;
    }
    status = msy_files_hooks.delivered(node, space, wait);
    *state = status == MESHSYNC_OK                          ? WAIT_MET
             : status == MESHSYNC_E_BUSY && !wait->is_hasty ? WAIT_ASKING
                                                            : WAIT_LACKS_FILES;
    return status == MESHSYNC_E_BUSY || status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

/* Returns when to look for progress next. */
static uint64_t wait_look_ms(struct msy_deadline deadline, uint64_t now_ms)
{
    return deadline.stall_ms != 0 && now_ms + MSY_WAIT_LOOK_MS < deadline.at_ms
               ? now_ms + MSY_WAIT_LOOK_MS
               : deadline.at_ms;
}

/* ---- Why a wait fails ---- */

meshsync_status msy_wait_refusal(meshsync_node *node, uint32_t space, meshsync_refusal *refusal)
{
    const struct msy_join_claim self = {.device = node->id,
                                        .at_ms = msy_clock_unix_of(node->notices.clock)};
    struct msy_spaces *spaces = &node->spaces;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)pthread_mutex_lock(&spaces->perms_lock);
    spaces->perms_cache.alloc = &node->alloc;
    status = msy_refusal_own(&spaces->perms_cache, txn, msy_space_in(txn, space), &self, refusal);
    (void)pthread_mutex_unlock(&spaces->perms_lock);
    msy_node_end_read(txn);
    return status;
}

meshsync_status msy_wait_check_member(meshsync_space *space, meshsync_error *error)
{
    meshsync_refusal own = {.size = sizeof own};
    meshsync_space_info info = {.size = sizeof info};
    /* A local or adopted space has the same refusal, but never had other members. */
    return msy_wait_refusal(space->node, space->number, &own) == MESHSYNC_OK &&
                   own.reason == MESHSYNC_REFUSAL_LEFT &&
                   msy_admin_info(space, &info, NULL) == MESHSYNC_OK && info.left != 0
               ? msy_fail(error, MESHSYNC_E_STATE, "%s", own.message)
               : MESHSYNC_OK;
}

meshsync_status msy_wait_check_proven(meshsync_space *space, meshsync_status failure,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_unproven_check(txn, space->id, UINT64_MAX);
    msy_node_end_read(txn);
    if (status == MESHSYNC_E_BUSY) {
        return msy_fail(error, failure, "space \"%s\": " MSY_UNPROVEN_MESSAGE, space->name);
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

bool msy_wait_lacks_tag(meshsync_space *space)
{
    struct msy_store_txn *txn = NULL;
    if (msy_node_begin_read(space->node, &txn, NULL) != MESHSYNC_OK) {
        return false;
    }
    const bool lacks = msy_tag_any_awaited(txn, msy_space_in(txn, space->number));
    msy_node_end_read(txn);
    return lacks;
}

static bool wait_explain_outdated(meshsync_node *node, uint32_t space, meshsync_error *error)
{
    struct msy_outdated outdated = {.count = 0};
    if (node->network != NULL) {
        msy_network_outdated(node->network, space, &outdated);
    }
    if (outdated.count == 0) {
        return false;
    }
    const uint8_t *id = outdated.device;
    (void)msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_PEER_TOO_OLD,
                           "timed out, and cannot sync with %02x%02x%02x%02x at %.100s: %s", id[0],
                           id[1], id[2], id[3], outdated.address, MSY_OUTDATED_MESSAGE);
    return true;
}

static bool wait_explain_refusal(meshsync_node *node, uint32_t space, meshsync_error *error)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    if (error == NULL || msy_wait_refusal(node, space, &refusal) != MESHSYNC_OK ||
        refusal.reason <= MESHSYNC_REFUSAL_NOT_SYNCED) {
        return false;
    }
    (void)msy_fail(error, MESHSYNC_E_TIMEOUT, "%s", refusal.message);
    return true;
}

bool msy_wait_explain(meshsync_node *node, uint32_t space, meshsync_error *error)
{
    return wait_explain_refusal(node, space, error) || wait_explain_outdated(node, space, error);
}

/* ---- Asynchronous commits ---- */

meshsync_status msy_waits_init(struct msy_waits *waits)
{
    waits->at_ms = UINT64_MAX;
    return pthread_mutex_init(&waits->lock, NULL) == 0 ? MESHSYNC_OK : MESHSYNC_E_RESOURCE;
}

void msy_waits_fini(struct msy_waits *waits)
{
    (void)pthread_mutex_destroy(&waits->lock);
}

static void waits_set_open(struct msy_waits *waits, bool open)
{
    (void)pthread_mutex_lock(&waits->lock);
    waits->open = open;
    (void)pthread_mutex_unlock(&waits->lock);
}

void msy_waits_open(struct msy_waits *waits)
{
    waits_set_open(waits, true);
}

bool msy_waits_add(meshsync_node *node, struct msy_work *work)
{
    struct msy_waits *waits = &node->waits;
    (void)pthread_mutex_lock(&waits->lock);
    bool taken = waits->open && waits->count < MSY_WAITS_MAX;
    if (taken) {
        work->next = waits->added;
        waits->added = work;
        waits->count += 1;
    }
    (void)pthread_mutex_unlock(&waits->lock);
    if (taken) {
        msy_network_wake(node->network);
    }
    return taken;
}

void msy_waits_wake(meshsync_node *node)
{
    msy_progress_signal(&node->progress, MSY_PROGRESS_PEERS);
    (void)pthread_mutex_lock(&node->waits.lock);
    const bool has_waits = node->waits.count > 0;
    (void)pthread_mutex_unlock(&node->waits.lock);
    if (has_waits) {
        atomic_store(&node->waits.due, true);
        msy_network_wake(node->network);
    }
}

/* Moves the waits that other threads have added from waits->added to waits->works. */
static void waits_adopt(struct msy_waits *waits)
{
    (void)pthread_mutex_lock(&waits->lock);
    struct msy_work *work = waits->added;
    waits->added = NULL;
    (void)pthread_mutex_unlock(&waits->lock);
    while (work != NULL) {
        struct msy_work *next = work->next;
        work->next = waits->works;
        waits->works = work;
        atomic_store(&waits->due, true);
        work = next;
    }
}

static void wait_end(meshsync_node *node, struct msy_work *work, meshsync_status status,
                     enum wait_state state)
{
    struct msy_waits *waits = &node->waits;
    (void)pthread_mutex_lock(&waits->lock);
    waits->count -= 1;
    (void)pthread_mutex_unlock(&waits->lock);
    meshsync_error error;
    if (state == WAIT_LACKS_FILES) {
        (void)msy_fail(&error, status, "%s" WAIT_FILES_MESSAGE,
                       work->bytes.len == 0 ? "committed, but " : "");
    }
    const bool explained =
        state == WAIT_LACKS_FILES ||
        (status == MESHSYNC_E_TIMEOUT && msy_wait_explain(node, work->event.space, &error));
    node->in_callback = true;
    msy_work_answer(work, status, &work->tip, work->event.space, explained ? &error : NULL);
    node->in_callback = false;
    work->release(work);
}

/* Checks the condition that `work` waits for. A commit waits for peers to confirm
 * the change work->tip. Any other item waits for the changes listed in work->bytes. A peer id may
 * follow that list. */
static enum wait_state wait_reached(meshsync_node *node, const struct msy_work *work)
{
    struct msy_wait wait = {
        .tips = &work->tip,
        .count = 1,
        .k = (uint32_t)work->ack,
        .peer = work->peer,
        .files = work->has_files ? MSY_WAIT_COMMIT_FILES : MSY_WAIT_NO_FILES,
        .is_hasty = node->client != NULL /* Its other waits and its watches share this thread. */};
    bool here = true;
    enum wait_state state = WAIT_LACKS_CHANGES;
    meshsync_status status = MESHSYNC_OK;
    if (work->bytes.len > 0) {
        wait.tips = (const struct msy_tip *)(const void *)work->bytes.data;
        /* A peer id may follow the array. It is shorter than one element, so the integer division
         * ignores it. */
        wait.count = (uint32_t)(work->bytes.len / sizeof *wait.tips);
        wait.files = MSY_WAIT_VERSION_FILES;
        status = wait_here(node, work->event.space, &wait, &here);
    }
    if (status == MESHSYNC_OK && here) {
        (void)wait_confirmed(node, work->event.space, &wait, &state); /* It is checked again. */
    }
    return state;
}

static void waits_check(meshsync_node *node, uint64_t now_ms)
{
    struct msy_waits *waits = &node->waits;
    struct msy_work *work = waits->works;
    const bool looks = waits->at_ms <= now_ms;
    const uint64_t look_ms = looks || work == NULL ? UINT64_MAX : waits->at_ms;
    /* Detach the list, so that callbacks cannot modify it during the loop. If a callback starts a
     * commit, the writer thread adds that commit to the list later. */
    waits->works = NULL;
    waits->at_ms = look_ms;
    waits->version = false;
    while (work != NULL) {
        struct msy_work *next = work->next;
        struct msy_deadline deadline = {work->deadline_ms, work->stall_ms};
        if (looks && deadline.stall_ms != 0) {
            msy_deadline_renew(
                &deadline, now_ms,
                msy_node_transfer_idle_ms(node, work->event.space, (uint32_t)work->ack));
        }
        work->deadline_ms = deadline.at_ms;
        const enum wait_state state = wait_reached(node, work);
        const bool is_late = now_ms >= work->deadline_ms;
        if (state == WAIT_MET || (is_late && state != WAIT_ASKING)) {
            wait_end(node, work, state == WAIT_MET ? MESHSYNC_OK : MESHSYNC_E_TIMEOUT, state);
        } else {
            const uint64_t at_ms =
                is_late ? now_ms + MSY_WAIT_ANSWER_MS : wait_look_ms(deadline, now_ms);
            waits->at_ms = at_ms < waits->at_ms ? at_ms : waits->at_ms;
            waits->version = waits->version || work->bytes.len > 0;
            work->next = waits->works;
            waits->works = work;
        }
        work = next;
    }
}

uint64_t msy_waits_run(meshsync_node *node, bool committed)
{
    struct msy_waits *waits = &node->waits;
    uint64_t now_ms = msy_clock_mono_ms();
    waits_adopt(waits);
    if (atomic_exchange(&waits->due, false) || (committed && waits->version) ||
        waits->at_ms <= now_ms) {
        waits_check(node, now_ms);
    }
    return waits->at_ms;
}

void msy_waits_end(meshsync_node *node)
{
    waits_set_open(&node->waits, false);
    waits_adopt(&node->waits);
    struct msy_work *work = node->waits.works;
    node->waits.works = NULL;
    while (work != NULL) {
        struct msy_work *next = work->next;
        wait_end(node, work, MESHSYNC_E_CANCELLED, WAIT_LACKS_CHANGES);
        work = next;
    }
}

/* ---- Blocking waits ---- */

meshsync_status msy_wait_progress(meshsync_node *node, enum msy_progress_kind kind,
                                  uint64_t version, uint64_t deadline_ms)
{
    if (!node->read_only) {
        return msy_progress_wait(&node->progress, kind, version, deadline_ms);
    }
    uint64_t now_ms = msy_clock_mono_ms();
    uint64_t left_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 0;
    uint64_t pause_ms = left_ms < MSY_READER_POLL_MS ? left_ms : MSY_READER_POLL_MS;
    const struct timespec pause = {.tv_nsec = (long)pause_ms * 1000000};
    if (left_ms == 0) {
        return MESHSYNC_E_TIMEOUT;
    }
    (void)nanosleep(&pause, NULL); /* A signal only shortens the pause. */
    return msy_progress_closing(&node->progress) ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

meshsync_status msy_wait_default_to_heads(meshsync_space *space, struct msy_wait *wait,
                                          struct msy_vector *heads, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    if (wait->count > 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_heads(txn, msy_space_in(txn, space->number), heads);
    msy_node_end_read(txn);
    wait->tips = heads->tips;
    wait->count = heads->count;
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "cannot read the heads of \"%s\": %s",
                                            space->name, meshsync_strerror(status));
}

static meshsync_status wait_not_agreed(meshsync_space *space, const struct msy_wait *wait,
                                       meshsync_error *error)
{
    struct msy_agreement agreement;
    /* Ignore errors, because the caller has just made the same read successfully. */
    (void)wait_agreement(space->node, space->number, wait, &agreement);
    if (agreement.differs) {
        return msy_fail(
            error, MESHSYNC_E_TIMEOUT,
            "peer %016llx has the same changes but different content (agreeing peers: %u): erase "
            "the space on the faulty node and join it again",
            (unsigned long long)msy_get_be64(agreement.device), (unsigned)agreement.agree);
    }
    if (wait_explain_outdated(space->node, space->number, error)) {
        return MESHSYNC_E_TIMEOUT;
    }
    return msy_fail(error, MESHSYNC_E_TIMEOUT,
                    "%u of %u peers have shown the same content in time: connected peers compare "
                    "after 2 seconds without writes",
                    (unsigned)agreement.agree, (unsigned)wait->k);
}

static meshsync_status wait_timed_out(meshsync_space *space, const struct msy_wait *wait, bool here,
                                      meshsync_error *error)
{
    if (wait_explain_outdated(space->node, space->number, error)) {
        return MESHSYNC_E_TIMEOUT;
    }
    if (here && wait->peer != NULL) {
        return msy_fail(error, MESHSYNC_E_TIMEOUT, "the peer did not confirm the version in time");
    }
    if (here && wait->k > 1) {
        return msy_fail(error, MESHSYNC_E_TIMEOUT,
                        "fewer than %u peers confirmed the version in time", (unsigned)wait->k);
    }
    return msy_fail(error, MESHSYNC_E_TIMEOUT,
                    here ? "no peer confirmed the version in time"
                         : "the version did not arrive in time");
}

static meshsync_status wait_loop(meshsync_space *space, const struct msy_wait *wait,
                                 meshsync_error *error)
{
    meshsync_node *node = space->node;
    bool here = false;
    enum wait_state state = WAIT_LACKS_CHANGES;
    for (;;) {
        uint64_t version = msy_progress_version(&node->progress);
        meshsync_status status = MESHSYNC_OK;
        if (!here) {
            status = wait_here(node, space->number, wait, &here);
        }
        if (status == MESHSYNC_OK && here) {
            status = wait_confirmed(node, space->number, wait, &state);
        }
        if (status == MESHSYNC_E_LIMIT && state == WAIT_LACKS_FILES) {
            return msy_fail(error, status, "at most %d peers can confirm a file: ask for fewer",
                            MESHSYNC_CONTENT_HOLDERS_MAX);
        }
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "cannot read the version of \"%s\": %s", space->name,
                            meshsync_strerror(status));
        }
        if (state == WAIT_MET) {
            return MESHSYNC_OK;
        }
        if (state == WAIT_ASKING &&
            msy_wait_progress(node, MSY_PROGRESS_PEERS, version,
                              msy_clock_mono_ms() + MSY_WAIT_ANSWER_MS) != MESHSYNC_E_CANCELLED) {
            continue;
        }
        /* Check the deadline first, so that unrelated progress cannot prolong the wait. */
        status = msy_clock_mono_ms() >= wait->deadline_ms
                     ? MESHSYNC_E_TIMEOUT
                     : msy_wait_progress(node, here ? MSY_PROGRESS_PEERS : MSY_PROGRESS_COMMITS,
                                         version, wait->deadline_ms);
        if (status == MESHSYNC_E_TIMEOUT && state == WAIT_LACKS_FILES) {
            return msy_fail(error, status, "space \"%s\": " WAIT_FILES_MESSAGE, space->name);
        }
        if (status == MESHSYNC_E_TIMEOUT &&
            (wait_explain_refusal(node, space->number, error) ||
             (!here && msy_wait_check_proven(space, status, error) == status))) {
            return status;
        }
        if (status == MESHSYNC_E_TIMEOUT && !here && wait->k == 0 && msy_wait_lacks_tag(space)) {
            return msy_fail(error, status,
                            "space \"%s\": the data of a tag is not here yet; a member that has it "
                            "must connect, or sync with the relay once more",
                            space->name);
        }
        if (status == MESHSYNC_E_TIMEOUT) {
            return here && wait->agreed ? wait_not_agreed(space, wait, error)
                                        : wait_timed_out(space, wait, here, error);
        }
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "the node is closing");
        }
    }
}

static meshsync_status wait_while_moving(meshsync_space *space, struct msy_wait wait,
                                         meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_deadline deadline = {wait.deadline_ms, wait.stall_ms};
    meshsync_error why = {.status = MESHSYNC_OK};
    meshsync_error *slice_error = error != NULL ? &why : NULL;
    meshsync_status status = MESHSYNC_OK;
    do {
        wait.deadline_ms = wait_look_ms(deadline, msy_clock_mono_ms());
        status = node->client != NULL && wait.k > 0
                     ? wait_in_owner(node, space->number, &wait, slice_error)
                     : wait_loop(space, &wait, slice_error);
        if (status != MESHSYNC_E_TIMEOUT || deadline.stall_ms == 0) {
            break;
        }
        msy_deadline_renew(&deadline, msy_clock_mono_ms(),
                           msy_node_transfer_idle_ms(node, space->number, wait.k));
    } while (msy_clock_mono_ms() < deadline.at_ms);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = why;
    }
    return status;
}

meshsync_status msy_wait_for(meshsync_space *space, const struct msy_wait *wait,
                             meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_wait full = *wait;
    struct msy_vector heads;
    meshsync_status status = MESHSYNC_OK;
    /* Waiting for peers requires a started network, except in a simulation, where the simulator
     * connects the nodes. */
    if (wait->k > 0 && node->simulation == NULL && node->client == NULL &&
        !msy_network_started(node->network)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "cannot wait for peers: the node is not started");
    }
    status = msy_progress_enter(&node->progress);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the node is closing");
    }
    msy_vector_init(&heads, &node->alloc);
    status = msy_wait_default_to_heads(space, &full, &heads, error);
    if (status == MESHSYNC_OK) {
        status = wait_while_moving(space, full, error);
    }
    msy_vector_fini(&heads);
    msy_progress_leave(&node->progress);
    return status;
}

static meshsync_status wait_start(meshsync_space *space, const struct msy_wait *wait,
                                  meshsync_commit_fn callback, void *user, meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_status status = msy_node_not_simulated(
        node, "meshsync_sim_run_for(), then meshsync_wait() with a timeout_ms of 0", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_network_started(node->network) && !atomic_load(&node->polls)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE, "the node is not started");
    }
    struct msy_work *work = msy_work_new(node); /* This item never goes to the writer. */
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event.space = space->number;
    work->ack = (int32_t)wait->k;
    work->deadline_ms = wait->deadline_ms;
    work->stall_ms = wait->stall_ms;
    work->callback = callback;
    work->user = user;
    size_t tips_bytes = wait->count * sizeof *wait->tips;
    status = msy_buf_append(&work->bytes, wait->tips, tips_bytes);
    if (status == MESHSYNC_OK && wait->peer != NULL) {
        status = msy_buf_append(&work->bytes, wait->peer, sizeof node->id);
        work->peer = work->bytes.data + tips_bytes;
    }
    if (status == MESHSYNC_OK && !msy_waits_add(node, work)) {
        status = MESHSYNC_E_BUSY;
    }
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "wait: %s", meshsync_strerror(status));
    }
    return MESHSYNC_OK;
}

meshsync_status msy_wait_async(meshsync_space *space, const struct msy_wait *wait,
                               meshsync_commit_fn callback, void *user, meshsync_error *error)
{
    struct msy_wait full = *wait;
    struct msy_vector heads;
    msy_vector_init(&heads, &space->node->alloc);
    meshsync_status status =
        wait->k > 0 || wait->count == 0 ? msy_wait_check_member(space, error) : MESHSYNC_OK;
    status =
        status == MESHSYNC_OK ? msy_wait_default_to_heads(space, &full, &heads, error) : status;
    if (status == MESHSYNC_OK) {
        status = full.count > 0
                     ? wait_start(space, &full, callback, user, error)
                     : msy_fail(error, MESHSYNC_E_STATE, "\"%s\" has no version yet", space->name);
    }
    msy_vector_fini(&heads);
    return status;
}
