/* SPDX-License-Identifier: Apache-2.0 */
/* Turns feed events into updates of places. An event only says where to look: the place is read
 * from the current state, so events may be repeated, and may overlap with a rescan. */
#include "files/follower.h"

#include "access/relay_record.h"
#include <meshsync/sync.h>

#include "api/feed.h"
#include "files/excluded_uses.h"
#include "files/places.h"
#include "files/policy.h"
#include "files/references.h"
#include "files/tag_scan.h"

enum {
    FOLLOWER_VERSION = 1, /* Of all rows of the worker. */
    /* An event of a collection without references takes this much less time than the others. */
    FOLLOWER_UPDATE_COST = 32,
    /* Such events do not justify a disk sync, until a restart would have to read this many. */
    FOLLOWER_UNSAVED_EVENTS = 100000
};

/* A rescan goes through these phases from the highest to none. */
enum follower_rescan { RESCAN_NONE, RESCAN_CONTENTS, RESCAN_PLACES, RESCAN_STATE };

struct msy_follower {
    struct msy_feed_reader feed;
    bool has_feed, has_events;
    meshsync_cursor cursor; /* After the last event that was handled. */
    meshsync_token version; /* Of that event. */
    meshsync_cursor end;    /* Of the log, when the feed last had no more events. */
    uint32_t unsaved;
    enum follower_rescan rescan, next_rescan;
    struct msy_reference_scan scan;
    struct msy_excluded_scan excluded;
    struct msy_files_key place;
    struct msy_cstore_info content;
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* The last one that was looked up. */
    bool has_references;
};

/* ---- The saved position ---- */

/* Repeats what was read from the log, whose changes may have moved, or taken or lost effect. */
static meshsync_status follower_distrust_log(struct msy_files_space *own)
{
    const meshsync_status status = msy_excluded_uses_repeat(own);
    return status == MESHSYNC_OK ? msy_files_row_delete(own, MSY_ROW_ERASURE, msy_bytes(NULL, 0))
                                 : status;
}

static meshsync_status follower_save(struct msy_files_space *own)
{
    struct msy_follower *follower = own->follower;
    const meshsync_cursor *cursor = &follower->cursor;
    uint8_t value[3 + MESHSYNC_CURSOR_BYTES_MAX + MESHSYNC_TOKEN_BYTES_MAX] = {
        FOLLOWER_VERSION, follower->rescan != RESCAN_NONE || follower->next_rescan != RESCAN_NONE,
        (uint8_t)cursor->len};
    memcpy(value + 3, cursor->bytes, cursor->len);
    memcpy(value + 3 + cursor->len, follower->version.bytes, follower->version.len);
    follower->unsaved = 0;
    /* An outdated feed has yet to report that tags may have taken or lost effect. */
    const meshsync_status status =
        msy_tag_scan_remember(own, follower->feed.outdated ? NULL : cursor);
    return status == MESHSYNC_OK
               ? msy_files_row_put(own, MSY_ROW_STATE, msy_bytes(NULL, 0),
                                   msy_bytes(value, 3 + cursor->len + follower->version.len))
               : status;
}

static meshsync_status follower_start(struct msy_files_space *own)
{
    struct msy_follower *follower = own->follower;
    const meshsync_feed_options options = {
        .size = sizeof options, .from = follower->cursor, .control = 1};
    const meshsync_status status = msy_feed_start(&follower->feed, own->space, &options, NULL);
    follower->has_feed = status == MESHSYNC_OK;
    follower->feed.shows_erased = true; /* Their contents must be found to be erased. */
    return status;
}

/* Resumes at the position in own->row. The version reveals a store that was replaced by an earlier
 * copy of itself, in which the cursor would mean something else. */
static bool follower_resume(struct msy_files_space *own)
{
    struct msy_follower *follower = own->follower;
    struct msy_cursor in;
    uint8_t head[3];
    msy_cursor_init(&in, msy_buf_bytes(&own->row));
    if (!msy_cursor_copy(&in, head, sizeof head) || head[2] > MESHSYNC_CURSOR_BYTES_MAX ||
        !msy_cursor_copy(&in, follower->cursor.bytes, head[2]) ||
        msy_cursor_left(&in) > MESHSYNC_TOKEN_BYTES_MAX) {
        return false;
    }
    follower->next_rescan = head[1] != 0 ? RESCAN_STATE : RESCAN_NONE;
    follower->cursor.len = head[2];
    follower->version.len = (uint32_t)msy_cursor_left(&in);
    return msy_cursor_copy(&in, follower->version.bytes, follower->version.len) &&
           meshsync_wait((meshsync_space *)own->space->handle, &follower->version, 0, 0, NULL) ==
               MESHSYNC_OK &&
           follower_start(own) == MESHSYNC_OK;
}

static bool follower_may_have_relay(const struct msy_files_space *own)
{
    struct msy_store_txn *txn = NULL;
    if (msy_node_begin_read(own->files->node, &txn, NULL) != MESHSYNC_OK) {
        return true;
    }
    const bool may = msy_relay_mentioned(own->alloc, txn, own->space->number);
    msy_node_end_read(txn);
    return may;
}

meshsync_status msy_follower_open(struct msy_files_space *own)
{
    struct msy_follower *follower = (struct msy_follower *)msy_new(own->alloc, sizeof *follower);
    struct msy_cstore_totals totals = {0};
    if (follower == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    own->follower = follower;
    own->has_deferred = true;
    follower->has_events = true;
    meshsync_status status = msy_files_row_get(own, MSY_ROW_STATE, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK && own->row.len > 0 && own->row.data[0] > FOLLOWER_VERSION) {
        return MESHSYNC_E_STORE_VERSION;
    }
    if (status != MESHSYNC_E_NOT_FOUND && (status != MESHSYNC_OK || follower_resume(own))) {
        return status;
    }
    follower->next_rescan = RESCAN_STATE;
    follower->cursor.len = 0;
    follower->version.len = 0;
    /* A replaced store can get erased files again from a stale peer, so erasures are repeated. */
    status = status == MESHSYNC_OK ? follower_distrust_log(own) : MESHSYNC_OK;
    /* Contents here or at a relay may belong to earlier versions, whose references only the log
     * has. */
    status = status == MESHSYNC_OK ? msy_cstore_totals(own->store, &totals) : status;
    if (status == MESHSYNC_OK && totals.complete_count == 0 && !follower_may_have_relay(own)) {
        status =
            meshsync_space_cursor((meshsync_space *)own->space->handle, &follower->cursor, NULL);
    }
    return status == MESHSYNC_OK ? follower_save(own) : status;
}

void msy_follower_close(struct msy_files_space *own)
{
    if (own->follower != NULL && own->follower->has_feed) {
        msy_feed_fini(&own->follower->feed);
    }
    msy_free(own->alloc, own->follower, sizeof *own->follower);
}

/* ---- Events ---- */

/* Sets follower->has_references for a collection, and records it if `has_reference` is true. */
static meshsync_status follower_enter(struct msy_files_space *own, meshsync_bytes name,
                                      bool has_reference)
{
    struct msy_follower *follower = own->follower;
    if (!msy_bytes_equal(name, msy_key_name(follower->collection))) {
        const meshsync_status status = msy_files_row_get(own, MSY_ROW_COLLECTION, name);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        follower->has_references = status == MESHSYNC_OK;
        memcpy(follower->collection, name.data, name.len);
        follower->collection[name.len] = '\0';
    }
    if (!has_reference || follower->has_references) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_files_row_put(own, MSY_ROW_COLLECTION, name, msy_bytes(NULL, 0));
    follower->has_references = status == MESHSYNC_OK;
    return status;
}

/* A new schema can change the priority of a collection, or which of its values are visible. */
static meshsync_status follower_control(struct msy_files_space *own, const meshsync_event *event)
{
    uint8_t name[MESHSYNC_PATH_BYTES_MAX];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    msy_tag_scan_note(own, event);
    own->policies_due = true;
    own->erasure_at_ms = 0;
    if (meshsync_entry_part(event->key, 1, name, &len) != MESHSYNC_OK || len == 0 ||
        len > MESHSYNC_NAME_BYTES_MAX ||
        !msy_bytes_equal(event->key, msy_schema_path(path, msy_bytes(name, len)))) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = follower_enter(own, msy_bytes(name, len), false);
    if (status == MESHSYNC_OK && own->follower->has_references) {
        own->follower->next_rescan = RESCAN_STATE;
    }
    return status;
}

static meshsync_status follower_handle(struct msy_files_space *own, struct msy_view *view,
                                       const meshsync_event *event, uint32_t *work)
{
    struct msy_follower *follower = own->follower;
    const struct msy_cstore_place place = {msy_key_name(event->collection), event->key};
    struct msy_reference reference;
    if (event->type == MESHSYNC_EVENT_OVERFLOW) {
        follower->next_rescan = RESCAN_STATE;
        msy_tag_scan_changed(own);
        own->policies_due = true;
        own->erasure_at_ms = 0;
        return follower_distrust_log(own);
    }
    if (place.collection.len == 0) {
        return follower_control(own, event);
    }
    const bool is_reference =
        event->type == MESHSYNC_EVENT_PUT && msy_references_decode(&event->value, &reference);
    meshsync_status status = follower_enter(own, place.collection, is_reference);
    if (status != MESHSYNC_OK || !follower->has_references) {
        return status;
    }
    *work += FOLLOWER_UPDATE_COST;
    if (!is_reference) {
        return msy_places_recheck(own, view, &place, event->type == MESHSYNC_EVENT_CLEAR);
    }
    follower->unsaved = FOLLOWER_UNSAVED_EVENTS;
    if (event->local == 0) {
        own->has_sender = true;
        memcpy(own->sender, event->device, sizeof own->sender);
    }
    status = msy_places_read(own, view, &place);
    /* The value may already have been replaced. */
    status =
        status == MESHSYNC_OK ? msy_cstore_use_add(own->store, &place, &reference.root) : status;
    return status == MESHSYNC_OK ? msy_policy_note(own, &reference.root) : status;
}

static meshsync_status follower_read(struct msy_files_space *own, struct msy_view *view)
{
    struct msy_follower *follower = own->follower;
    meshsync_event event;
    meshsync_status status = follower->has_feed ? MESHSYNC_OK : follower_start(own);
    const uint32_t mark = msy_store_mark(view->txn);
    for (uint32_t work = 0;
         status == MESHSYNC_OK && work < MSY_FILES_SLICE_ITEMS * FOLLOWER_UPDATE_COST; work++) {
        msy_store_release(view->txn, mark);
        status = msy_feed_read(&follower->feed, view->txn, &event, NULL);
        status = status == MESHSYNC_OK ? follower_handle(own, view, &event, &work) : status;
        if (status == MESHSYNC_OK) {
            follower->cursor = event.cursor;
            follower->version = event.version;
            follower->unsaved += 1;
        }
    }
    status = status == MESHSYNC_E_END ? msy_excluded_uses_scan(own, view->txn, &follower->excluded)
                                      : status;
    follower->has_events = status != MESHSYNC_E_END;
    status =
        status == MESHSYNC_E_END ? msy_feed_end(view->txn, view->space, &follower->end) : status;
    if (status != MESHSYNC_OK && follower->has_feed) {
        msy_feed_fini(&follower->feed); /* The next step repeats the event. */
        follower->has_feed = false;
    }
    return status == MESHSYNC_OK && follower->unsaved >= FOLLOWER_UNSAVED_EVENTS
               ? follower_save(own)
               : status;
}

/* ---- Rescans ---- */

static meshsync_status follower_visit(void *user, struct msy_view *view,
                                      const struct msy_cstore_place *place,
                                      const meshsync_entry *entry)
{
    struct msy_files_space *own = (struct msy_files_space *)user;
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = msy_references_next(view, entry, &index, &reference);
    status = status == MESHSYNC_OK ? follower_enter(own, place->collection, true) : status;
    return status == MESHSYNC_OK ? msy_places_set(own, view, place, entry)
                                 : msy_files_ended(status);
}

static meshsync_status follower_judge_next(struct msy_files_space *own)
{
    struct msy_cstore_info info = own->follower->content;
    meshsync_status status = msy_cstore_next(own->store, &info);
    status = status == MESHSYNC_OK ? msy_policy_apply(own, &info.root) : status;
    if (status == MESHSYNC_OK) {
        own->follower->content = info;
    }
    return status;
}

static meshsync_status follower_rescan(struct msy_files_space *own, struct msy_view *view)
{
    struct msy_follower *follower = own->follower;
    meshsync_status status = MESHSYNC_OK;
    if (follower->rescan == RESCAN_NONE) {
        follower->rescan = follower->next_rescan;
        follower->next_rescan = RESCAN_NONE;
        memset(&follower->scan, 0, sizeof follower->scan);
        memset(&follower->content, 0, sizeof follower->content);
        follower->place.len = 0;
    }
    if (follower->rescan == RESCAN_STATE) {
        status = msy_references_scan(&follower->scan, view, follower_visit, own);
    } else {
        for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK; i++) {
            status = follower->rescan == RESCAN_PLACES
                         ? msy_places_recheck_next(own, view, &follower->place)
                         : follower_judge_next(own);
        }
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    follower->rescan = (enum follower_rescan)(follower->rescan - 1);
    return follower_save(own);
}

/* ---- Steps ---- */

static bool follower_rescans(const struct msy_follower *follower)
{
    return follower->rescan != RESCAN_NONE || follower->next_rescan != RESCAN_NONE;
}

meshsync_status msy_follower_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_follower *follower = own->follower;
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = MESHSYNC_OK;
    if ((follower->has_events || follower_rescans(follower)) &&
        (status = msy_references_open(own->space, NULL, &snapshot)) == MESHSYNC_OK) {
        status = follower_read(own, &snapshot->view);
        if (status == MESHSYNC_OK && follower_rescans(follower)) {
            status = follower_rescan(own, &snapshot->view);
        }
        msy_snapshot_free(snapshot);
        own->files->has_news = true;
    }
    if (status != MESHSYNC_OK || follower->has_events || follower_rescans(follower)) {
        *due_ms = 0;
        return status;
    }
    status = msy_tag_scan_step(own, due_ms);
    if (status == MESHSYNC_OK && msy_tag_scan_has_progress(own)) {
        (void)follower_save(own); /* After a failure, the next opening repeats the round. */
    }
    if (status == MESHSYNC_OK && own->has_deferred && msy_tag_scan_is_idle(own)) {
        status = msy_policy_apply_deferred(own);
        own->files->has_news = true;
        *due_ms = 0;
    }
    return status;
}

const meshsync_cursor *msy_follower_end(const struct msy_files_space *own)
{
    return &own->follower->end;
}

const meshsync_cursor *msy_follower_position(const struct msy_files_space *own)
{
    return &own->follower->cursor;
}

void msy_follower_committed(struct msy_files_space *own)
{
    own->follower->has_events = true;
}

meshsync_status msy_follower_rejudge(struct msy_files_space *own)
{
    if (own->follower->next_rescan == RESCAN_NONE) {
        own->follower->next_rescan = RESCAN_CONTENTS;
    }
    return follower_save(own);
}

bool msy_follower_is_idle(const struct msy_files_space *own)
{
    return !own->follower->has_events && !follower_rescans(own->follower) &&
           msy_tag_scan_is_idle(own) && !own->has_deferred;
}

meshsync_status msy_follower_await(struct msy_files_space *own, uint64_t deadline_ms)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_cursor end;
    uint64_t due_ms = 0;
    struct msy_files_outcome *last = &own->outcomes[MSY_FILES_FOLLOW];
    last->resume_at_ms = 0; /* Only a failure that happens again is reported. */
    /* A commit can be read before it is reported, so only the log can tell whether there is one. */
    if (last->status != MESHSYNC_OK ||
        meshsync_space_cursor((meshsync_space *)own->space->handle, &end, NULL) != MESHSYNC_OK ||
        memcmp(&end, &own->follower->end, sizeof end) != 0) {
        own->follower->has_events = true;
        msy_files_wake_space(own);
    }
    while (status == MESHSYNC_OK && !msy_follower_is_idle(own)) {
        /* Only the worker reads the state, because a scan would call this thread's interrupt
         * handler during the turn. */
        status = own->files->node->simulation != NULL ? msy_follower_step(own, &due_ms)
                                                      : msy_files_await(own, deadline_ms);
    }
    return status == MESHSYNC_E_TIMEOUT && last->resume_at_ms != 0 ? last->status : status;
}

meshsync_status msy_follower_catch_up(struct msy_files_space *own, uint64_t deadline_ms)
{
    meshsync_status status = msy_follower_await(own, deadline_ms);
    if (status == MESHSYNC_OK) {
        msy_tag_scan_settle(own);
        status = msy_follower_is_idle(own) ? status : msy_follower_await(own, deadline_ms);
    }
    return status;
}
