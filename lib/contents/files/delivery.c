/* SPDX-License-Identifier: Apache-2.0 */
/* A delivery passes over the files of a commit or a version in the order of their roots, and stays
 * at the first that lacks copies. It asks about that one again only after another poll, so it rests
 * once its waits have ended. */
#include "files/delivery.h"

#include <stdlib.h>

#include "files/excluded_uses.h"
#include "files/follower.h"
#include "files/holders.h"
#include "files/policy.h"
#include "files/receipts.h"
#include "files/spaces.h"
#include "files/tag_scan.h"

enum {
    DELIVERIES_MAX = 256,       /* Of one space. Further waits get their turn when some end. */
    DELIVERIES_KEPT = 32,       /* Deliveries that stay for later polls without a wait. */
    DELIVERY_ABANDON_MS = 2000, /* A wait that still runs polls long before this. */
    DELIVERY_ANSWER_MS = 250,   /* The time in which peers are expected to answer a query. */
    DELIVERY_PAUSE_MS = 4,      /* The first pause after a shortfall, for each running delivery. */
    DELIVERY_FIRST_BATCH = 64
};

enum delivery_phase { DELIVERY_NEW, DELIVERY_INDEXING, DELIVERY_SETTLING, DELIVERY_ASKING };

struct msy_delivery {
    /* Constant. */
    struct msy_wait_scope scope;
    uint64_t serial;
    uint32_t k;
    bool is_commit;
    bool is_lenient; /* It asks only whether the peers have what they want. */
    /* Guarded by files->lock. Only the holder of the turn unlinks a delivery, or ends it. */
    struct msy_delivery *next;
    uint64_t polled_ms, wanted_ms, short_until_ms;
    bool is_wanted, is_done, is_seen;
    /* Guarded by the turn. */
    enum delivery_phase phase;
    uint64_t covered_serial; /* The deliveries up to this one were polled before it was indexed. */
    struct msy_buf roots;    /* Those of the commit, sorted. Empty in a pass over the version. */
    size_t passed;           /* The number of `roots` up to `position`. */
    struct survey *survey;
    struct msy_content_root position, end; /* The last one confirmed, and the last one surveyed. */
    uint64_t ask_at_ms, pause_ms, missing_bytes, distant_news;
    uint32_t batch;
    bool is_last, has_asked;
    bool has_replaced; /* A file of the commit is no longer current, so peers will not fetch it. */
    bool has_skipped;  /* A file of a later version lacked copies. */
};

/* ---- Polling ---- */

static meshsync_status delivery_found(void *user, const struct msy_cstore_place *place,
                                      const struct msy_content_root *root)
{
    (void)place;
    return user != NULL ? msy_buf_append(user, root, sizeof *root) : MESHSYNC_E_END;
}

/* Appends the roots of the change at `lsn`. Without a buffer, returns E_END if it has any. */
static meshsync_status delivery_read(struct msy_files_space *own, uint64_t lsn,
                                     struct msy_buf *roots)
{
    struct msy_store_txn *txn = NULL;
    uint32_t work = 0;
    meshsync_status status = msy_node_begin_read(own->files->node, &txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_excluded_visit_change(own->space, txn, lsn, delivery_found, roots, &work);
        msy_node_end_read(txn);
    }
    return status;
}

/* Needs the lock. Adds a missing delivery if `adds` is set, or else returns E_NOT_FOUND. */
static meshsync_status delivery_poll_locked(struct msy_files_space *own,
                                            const struct msy_delivery *key, bool adds, bool *wakes)
{
    const uint64_t now_ms = msy_node_mono_ms(own->files->node);
    struct msy_delivery **link = &own->deliveries;
    uint32_t count = 0;
    for (; *link != NULL &&
           ((*link)->scope.lsn != key->scope.lsn || (*link)->k != key->k ||
            (*link)->scope.copy != key->scope.copy || (*link)->is_commit != key->is_commit ||
            (*link)->is_lenient != key->is_lenient);
         link = &(*link)->next) {
        count += 1;
    }
    if (*link == NULL && (!adds || count >= DELIVERIES_MAX)) {
        return adds ? MESHSYNC_E_TIMEOUT : MESHSYNC_E_NOT_FOUND;
    }
    if (*link == NULL) {
        if ((*link = msy_new(own->alloc, sizeof **link)) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        **link = *key;
        (*link)->serial = ++own->delivery_serial;
        msy_buf_init(&(*link)->roots, own->alloc, SIZE_MAX / 2); /* The change limits it. */
    }
    struct msy_delivery *delivery = *link;
    delivery->polled_ms = now_ms;
    if (delivery->is_done) {
        *wakes = !delivery->is_seen && own->is_crowded;
        delivery->is_seen = true;
        return MESHSYNC_OK;
    }
    if (!delivery->is_wanted) {
        *wakes = delivery->is_wanted = true;
        delivery->wanted_ms = now_ms;
    }
    return now_ms >= delivery->short_until_ms && now_ms < delivery->wanted_ms + DELIVERY_ANSWER_MS
               ? MESHSYNC_E_BUSY
               : MESHSYNC_E_TIMEOUT;
}

static meshsync_status delivery_poll(struct msy_files_space *own, const struct msy_delivery *key,
                                     bool adds)
{
    bool wakes = false;
    (void)pthread_mutex_lock(&own->files->lock);
    const meshsync_status status = delivery_poll_locked(own, key, adds, &wakes);
    (void)pthread_mutex_unlock(&own->files->lock);
    if (wakes) {
        msy_files_wake_space(own);
    }
    return status;
}

static meshsync_status delivery_check(struct msy_files_space *own, const struct msy_wait *wait)
{
    struct msy_delivery key = {.k = (uint32_t)msy_files_min(wait->k, MESHSYNC_CONTENT_HOLDERS_MAX),
                               .is_lenient = wait->files == MSY_WAIT_WANTED_FILES,
                               .batch = DELIVERY_FIRST_BATCH};
    struct msy_wait_position position;
    meshsync_status status = msy_wait_locate(own->files->node, own->space->number, wait, &position);
    if (status != MESHSYNC_OK) {
        return status;
    }
    key.scope = (struct msy_wait_scope){.lsn = position.lsn, .copy = position.copy};
    key.is_commit = wait->files == MSY_WAIT_COMMIT_FILES && position.is_one_change;
    status = delivery_poll(own, &key, !key.is_commit);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = delivery_read(own, key.scope.lsn, NULL);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY) {
        return status;
    }
    return wait->k == key.k ? delivery_poll(own, &key, true) : MESHSYNC_E_LIMIT;
}

meshsync_status msy_deliveries_poll(meshsync_node *node, uint32_t space,
                                    const struct msy_wait *wait)
{
    meshsync_space *found = NULL;
    (void)pthread_mutex_lock(&node->files->lock);
    struct msy_files_space *own = msy_files_find(node->files, space);
    if (own != NULL) {
        (void)atomic_fetch_add(&own->users, 1);
    }
    (void)pthread_mutex_unlock(&node->files->lock);
    if (own == NULL) { /* Files that are being opened, or cannot be, are not known to be safe. */
        const meshsync_status status = msy_spaces_by_number(node, space, &found, NULL);
        return status == MESHSYNC_OK && msy_files_space_exists(found) ? MESHSYNC_E_TIMEOUT : status;
    }
    const meshsync_status status = delivery_check(own, wait);
    msy_files_release(own);
    return status;
}

/* ---- One delivery ---- */

static int delivery_compare(const void *a, const void *b)
{
    return msy_root_compare(a, b);
}

/* Brings the index up to date with the commits before the first poll. */
static meshsync_status delivery_prepare(struct msy_files_space *own, struct msy_delivery *delivery)
{
    struct msy_buf *roots = &delivery->roots;
    if (delivery->phase == DELIVERY_NEW) {
        const meshsync_status status =
            delivery->is_commit ? delivery_read(own, delivery->scope.lsn, roots) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) { /* The version stands in for a change that was compacted. */
            msy_buf_reset(roots);
        }
        if (roots->len > 0) {
            qsort(roots->data, roots->len / sizeof delivery->end, sizeof delivery->end,
                  delivery_compare);
        }
        (void)pthread_mutex_lock(&own->files->lock);
        delivery->covered_serial = own->delivery_serial;
        (void)pthread_mutex_unlock(&own->files->lock);
        msy_follower_committed(own);
    } else if (!msy_follower_is_idle(own)) {
        return MESHSYNC_E_BUSY;
    } else if (delivery->phase == DELIVERY_INDEXING) {
        msy_tag_scan_settle(own);
    }
    delivery->phase = (enum delivery_phase)(delivery->phase + 1);
    return MESHSYNC_OK;
}

/* Advances `info` to the next content, and finds out whether it needs copies. */
static meshsync_status delivery_next(struct msy_files_space *own, struct msy_delivery *delivery,
                                     size_t index, struct msy_cstore_info *info, bool *is_needed)
{
    const struct msy_content_root *roots = (const void *)delivery->roots.data;
    const size_t count = delivery->roots.len / sizeof *roots;
    meshsync_status status = count == 0      ? msy_cstore_next(own->store, info)
                             : index < count ? msy_cstore_info(own->store, &roots[index], info)
                                             : MESHSYNC_E_END;
    *is_needed = info->is_live;
    if (status == MESHSYNC_OK && !info->is_live) {
        status = msy_policy_is_tagged(own, &info->root, is_needed);
    }
    if (status == MESHSYNC_OK && count > 0) {
        delivery->has_replaced = delivery->has_replaced || !*is_needed;
    } else {
        *is_needed = *is_needed && info->is_used && info->is_complete;
    }
    return status;
}

static meshsync_status delivery_ask(struct msy_files_space *own, struct msy_delivery *delivery)
{
    const struct msy_content_root *roots = (const void *)delivery->roots.data;
    struct msy_cstore_info info = {.root = delivery->position};
    while (delivery->passed < delivery->roots.len / sizeof *roots && info.root.size != 0 &&
           msy_root_compare(&roots[delivery->passed], &info.root) <= 0) {
        delivery->passed += 1;
    }
    delivery->end = delivery->position;
    delivery->survey = msy_holders_begin(own, delivery->k);
    meshsync_status status = delivery->survey != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0, asked = 0;
         status == MESHSYNC_OK && i < MSY_FILES_SLICE_ITEMS && asked < delivery->batch; i++) {
        bool is_needed = false;
        status = delivery_next(own, delivery, delivery->passed + i, &info, &is_needed);
        if (status == MESHSYNC_OK && is_needed) {
            status = msy_holders_ask(own, delivery->survey, &info.root);
            asked += 1;
        }
        delivery->end = status == MESHSYNC_OK ? info.root : delivery->end;
    }
    delivery->is_last = status == MESHSYNC_E_END;
    if (status == MESHSYNC_E_LIMIT && msy_root_compare(&delivery->end, &delivery->position) == 0) {
        delivery->ask_at_ms = own->files->now_ms + MSY_FILES_SLICE_MS; /* The transfer is full. */
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : msy_files_ended(status);
}

/* Peers may get the bytes from others, which the links of this node do not show. */
static void delivery_note_progress(struct msy_files_space *own, struct msy_delivery *delivery)
{
    struct msy_transfer_peer peer;
    uint64_t missing_bytes = 0, distant_news = 0;
    for (uint32_t i = 0; msy_transfer_peer(own->files->transfer, own->space->number, i, &peer);
         i++) {
        missing_bytes += peer.summary.missing_bytes;
        distant_news += peer.distant_news;
    }
    if (missing_bytes < delivery->missing_bytes || distant_news > delivery->distant_news) {
        msy_progress_moved(&own->files->node->progress);
    }
    delivery->missing_bytes = missing_bytes;
    delivery->distant_news = distant_news;
}

static void delivery_fall_short(struct msy_files_space *own, struct msy_delivery *delivery,
                                uint32_t running)
{
    const uint64_t now_ms = own->files->now_ms;
    delivery_note_progress(own, delivery);
    delivery->batch = 1; /* Queries after the first shortfall are wasted. */
    delivery->pause_ms = msy_files_min(2 * delivery->pause_ms, MSY_FILES_SLICE_MS);
    if (delivery->pause_ms < (uint64_t)running * DELIVERY_PAUSE_MS) {
        delivery->pause_ms = (uint64_t)running * DELIVERY_PAUSE_MS;
    }
    delivery->ask_at_ms = now_ms + delivery->pause_ms;
    (void)pthread_mutex_lock(&own->files->lock);
    delivery->is_wanted = false;
    delivery->short_until_ms = now_ms + DELIVERY_ANSWER_MS;
    (void)pthread_mutex_unlock(&own->files->lock);
}

/* A pass over a version also ends the others that it has covered, so that they cost nothing. */
static void delivery_finish(struct msy_files_space *own, struct msy_delivery *delivery)
{
    if (delivery->roots.len > 0 && delivery->has_replaced) {
        msy_buf_reset(&delivery->roots); /* The replacements are among the version's files. */
        delivery->position = (struct msy_content_root){.size = 0};
        return;
    }
    if (!delivery->is_commit) {
        msy_receipts_add(own, &delivery->scope);
    }
    (void)pthread_mutex_lock(&own->files->lock);
    for (struct msy_delivery *other = own->deliveries; other != NULL; other = other->next) {
        if (other == delivery ||
            (!delivery->is_commit && !delivery->has_skipped && !other->is_commit &&
             (other->is_lenient || !delivery->is_lenient) && other->k <= delivery->k &&
             other->serial <= delivery->covered_serial)) {
            other->is_done = true;
            other->is_wanted = false;
        }
    }
    (void)pthread_mutex_unlock(&own->files->lock);
}

/* A file that this node may evict at any time is the responsibility of others. */
static bool delivery_is_cached(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    return msy_cstore_info(own->store, root, &info) == MESHSYNC_OK &&
           (info.flags & MSY_CSTORE_KEEP) == 0 && !info.is_pinned && !info.has_copies;
}

/* Reads the answers of the survey. Returns true if the waits have news. */
static bool delivery_conclude(struct msy_files_space *own, struct msy_delivery *delivery,
                              uint32_t running)
{
    const bool is_version = delivery->roots.len == 0;
    const bool has_asked = delivery->has_asked;
    struct msy_holders_answer answer;
    for (uint32_t i = 0; msy_holders_answer_at(delivery->survey, i, &answer); i++) {
        delivery->has_asked = true;
        if (answer.keeping < delivery->k) {
            if (is_version && answer.keeping + answer.declining >= delivery->k &&
                (delivery->is_lenient || delivery_is_cached(own, &answer.root))) {
                if (!has_asked) { /* A peer may have answered before it indexed the change. */
                    return false;
                }
            } else if (is_version &&
                       !msy_wait_scope_needs(own, &delivery->scope, &answer.root, false)) {
                delivery->has_skipped = true;
            } else {
                delivery_fall_short(own, delivery, running);
                return true;
            }
        }
        delivery->position = answer.root;
        delivery->pause_ms = 0;
        msy_progress_moved(&own->files->node->progress);
    }
    delivery->position = delivery->end;
    delivery->batch = (uint32_t)msy_files_min(4 * (uint64_t)delivery->batch, MSY_FILES_SLICE_ITEMS);
    if (delivery->is_last) {
        delivery_finish(own, delivery);
    }
    return delivery->is_last;
}

static void delivery_end_survey(struct msy_files_space *own, struct msy_delivery *delivery)
{
    if (delivery->survey != NULL) {
        msy_holders_end(own, delivery->survey);
        delivery->survey = NULL;
    }
}

/* ---- All deliveries of a space ---- */

struct delivery_step {
    uint64_t due_ms;
    uint32_t running;
    bool has_news;
};

static meshsync_status delivery_advance(struct msy_files_space *own, struct msy_delivery *delivery,
                                        struct delivery_step *step)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && delivery->phase != DELIVERY_ASKING) {
        status = delivery_prepare(own, delivery);
    }
    if (status != MESHSYNC_OK) { /* The next step continues to index. */
        const bool rests = own->outcomes[MSY_FILES_FOLLOW].status != MESHSYNC_OK;
        step->due_ms = rests ? step->due_ms : 0;
        return MESHSYNC_OK;
    }
    if (delivery->survey == NULL && own->files->now_ms < delivery->ask_at_ms) {
        step->due_ms = msy_files_min(step->due_ms, delivery->ask_at_ms);
        return MESHSYNC_OK;
    }
    if (delivery->survey == NULL && (status = delivery_ask(own, delivery)) != MESHSYNC_OK) {
        delivery_end_survey(own, delivery);
        return status;
    }
    if (msy_holders_is_answered(delivery->survey)) {
        step->has_news = delivery_conclude(own, delivery, step->running) || step->has_news;
        delivery_end_survey(own, delivery);
        step->due_ms = 0;
    }
    return MESHSYNC_OK;
}

static void delivery_free(struct msy_files_space *own, struct msy_delivery **link)
{
    struct msy_delivery *delivery = *link;
    *link = delivery->next;
    delivery_end_survey(own, delivery);
    msy_buf_fini(&delivery->roots);
    msy_free(own->alloc, delivery, sizeof *delivery);
}

/* Frees the oldest deliveries that no wait needs, and lists those that must advance. */
static void deliveries_select(struct msy_files_space *own, struct msy_delivery **running,
                              struct delivery_step *step)
{
    const uint64_t now_ms = own->files->now_ms;
    uint32_t count = 0;
    (void)pthread_mutex_lock(&own->files->lock);
    for (const struct msy_delivery *each = own->deliveries; each != NULL; each = each->next) {
        count += 1;
    }
    for (struct msy_delivery **link = &own->deliveries; *link != NULL;) {
        struct msy_delivery *each = *link;
        if (count > DELIVERIES_KEPT && !each->is_wanted &&
            (each->is_seen || each->polled_ms + DELIVERY_ABANDON_MS < now_ms)) {
            step->has_news = step->has_news || count == DELIVERIES_MAX;
            delivery_free(own, link);
            count -= 1;
            continue;
        }
        if (each->is_wanted) {
            running[step->running++] = each;
        }
        link = &each->next;
    }
    own->is_crowded = count > DELIVERIES_KEPT;
    step->due_ms = own->is_crowded ? now_ms + DELIVERY_ABANDON_MS : UINT64_MAX;
    (void)pthread_mutex_unlock(&own->files->lock);
}

meshsync_status msy_deliveries_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_delivery *running[DELIVERIES_MAX];
    struct delivery_step step = {.running = 0};
    const struct msy_delivery *leader = NULL;
    meshsync_status status = MESHSYNC_OK;
    deliveries_select(own, running, &step);
    for (uint32_t i = 0; i < step.running && status == MESHSYNC_OK; i++) {
        struct msy_delivery *each = running[i];
        /* A later version cannot be complete before an earlier one, whose pass may cover it. */
        const bool follows = !each->is_commit && leader != NULL && leader->k <= each->k &&
                             (leader->is_lenient || !each->is_lenient) &&
                             leader->scope.lsn <= each->scope.lsn;
        if (!each->is_done && !follows) {
            leader = leader == NULL && !each->is_commit ? each : leader;
            status = delivery_advance(own, each, &step);
        }
    }
    if (step.has_news) {
        msy_waits_wake(own->files->node);
    }
    *due_ms = msy_files_min(*due_ms, step.due_ms);
    return status;
}

void msy_deliveries_review(struct msy_files_space *own, bool is_new_peer)
{
    struct msy_transfer_peer peer;
    (void)pthread_mutex_lock(&own->files->lock);
    bool may_lack = is_new_peer;
    for (uint32_t i = 0; own->deliveries != NULL && !may_lack &&
                         msy_transfer_peer(own->files->transfer, own->space->number, i, &peer);
         i++) {
        may_lack = peer.summary.missing_contents > 0;
    }
    for (struct msy_delivery **link = &own->deliveries; may_lack && *link != NULL;) {
        if ((*link)->is_seen) {
            delivery_free(own, link);
        } else {
            link = &(*link)->next;
        }
    }
    (void)pthread_mutex_unlock(&own->files->lock);
}

void msy_deliveries_close(struct msy_files_space *own)
{
    while (own->deliveries != NULL) {
        delivery_free(own, &own->deliveries);
    }
}
