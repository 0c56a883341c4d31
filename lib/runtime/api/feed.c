/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for the change feed. The application can pull events from a feed, or have a
 * watch deliver them to a callback on the network thread. */
#include "api/feed.h"

#include <string.h>

#include "api/check_arguments.h"
#include "api/read.h"
#include "node/table_hooks.h"
#include "state/feed_resume.h"
#include "state/feed_row.h"
#include "system/clock.h"

/* ---- Opening a reader ---- */

meshsync_status msy_feed_options(const meshsync_feed_options *given, meshsync_feed_options *full,
                                 meshsync_error *error)
{
    memset(full, 0, sizeof *full);
    full->size = sizeof *full;
    if (given == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_check_read_sized(given, full, sizeof *full, "feed options", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full->from.len > MESHSYNC_CURSOR_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: invalid cursor length %u",
                        (unsigned)full->from.len);
    }
    if (full->collection != NULL) {
        status = msy_check_name(full->collection, "collection name", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full->from_now < 0 || full->from_now > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: from_now is %d, not 0 or 1",
                        (int)full->from_now);
    }
    if (full->control < 0 || full->control > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: control is %d, not 0 or 1",
                        (int)full->control);
    }
    if (full->log < 0 || full->log > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: log is %d, not 0 or 1",
                        (int)full->log);
    }
    if (full->must_exist < 0 || full->must_exist > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: must_exist is %d, not 0 or 1",
                        (int)full->must_exist);
    }
    if (full->excluded > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: excluded is not 0 or 1");
    }
    if (full->rules > MESHSYNC_RULES_UNMERGED) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: rules is no meshsync_rules_use");
    }
    if (full->must_exist == 1 && full->collection == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "feed options: must_exist needs a collection");
    }
    return msy_check_bytes(full->prefix, "feed options: prefix", error);
}

static meshsync_status feed_use_rules(struct msy_feed_reader *reader, meshsync_node *node,
                                      struct msy_store_txn *txn,
                                      const meshsync_feed_options *options, bool resumed)
{
    const struct msy_feed_rows_params params = {.merge = msy_node_merges(node),
                                                .extreme = msy_table_hooks.extreme,
                                                .rules = atomic_load(&node->rules),
                                                .unmerged =
                                                    options->rules == MESHSYNC_RULES_UNMERGED,
                                                .resumed = resumed};
    const bool audits = options->control != 0 && options->rules == MESHSYNC_RULES_APPLY;
    return audits || options->excluded != 0 || options->rules == MESHSYNC_RULES_IGNORE
               ? MESHSYNC_OK
               : msy_feed_rows_new(reader, txn, &params);
}

meshsync_status msy_feed_start(struct msy_feed_reader *reader, meshsync_space *space,
                               const meshsync_feed_options *options, meshsync_error *error)
{
    meshsync_feed_options full;
    struct msy_store_txn *txn = NULL;
    meshsync_error inner;
    meshsync_status status = msy_feed_options(options, &full, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full.from_now != 0 && full.from.len > 0) {
        msy_check_warn(space->node, MSY_WARN_FROM_NOW);
    }
    struct msy_tip seen;
    const bool from_version = msy_feed_resume_read(&full.from, &seen);
    full.from.len = from_version ? 0 : full.from.len;
    status = msy_feed_init(reader, &space->node->alloc, txn, msy_space_in(txn, space->number),
                           &full, msy_check_inner(&inner));
    if (status == MESHSYNC_OK && from_version) {
        status = msy_feed_resume(reader, txn, &seen);
    }
    if (status == MESHSYNC_OK) {
        status = feed_use_rules(reader, space->node, txn, &full, from_version || full.from.len > 0);
    }
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        msy_feed_fini(reader); /* Also frees a partly opened reader. */
    }
    return msy_check_forward(status, &inner, "opening the feed", error);
}

/* Starts the reader of a feed or a watch. Warns if the `log` option is set, because only queues
 * deliver log messages. */
static meshsync_status feed_start(struct msy_feed_reader *reader, meshsync_space *space,
                                  const meshsync_feed_options *options, meshsync_error *error)
{
    meshsync_feed_options full;
    if (msy_feed_options(options, &full, NULL) == MESHSYNC_OK && full.log != 0) {
        msy_check_warn(space->node, MSY_WARN_FEED_LOG);
    }
    return msy_feed_start(reader, space, options, error);
}

meshsync_status msy_feed_step(struct msy_feed_reader *reader, meshsync_space *space,
                              meshsync_event *event, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_error inner;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        memset(event, 0, sizeof *event);
        event->size = sizeof *event;
        status = msy_feed_read(reader, txn, event, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "reading the feed", error);
        /* The transaction can end now, because the event points into the reader's buffer and not
         * into the store. */
        msy_node_end_read(txn);
        event->space = (meshsync_space *)space->handle;
    }
    return status;
}

/* ---- Cursors ---- */

meshsync_status meshsync_space_cursor(meshsync_space *space, meshsync_cursor *cursor,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(cursor, "cursor", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_feed_end(txn, msy_space_in(txn, space->number), cursor);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

meshsync_status meshsync_snapshot_cursor(meshsync_snapshot *snapshot, meshsync_cursor *cursor,
                                         meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_snapshot_check(snapshot, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(cursor, "cursor", error);
    }
    if (status == MESHSYNC_OK) {
        status = snapshot->past
                     ? msy_feed_after(snapshot->txn,
                                      msy_space_in(snapshot->txn, snapshot->space->number),
                                      snapshot->cut.from - 1, cursor)
                     : msy_feed_end(snapshot->txn,
                                    msy_space_in(snapshot->txn, snapshot->space->number), cursor);
        status = status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
    }
    return msy_read_release(snapshot, status);
}

/* ---- Feeds ---- */

struct meshsync_feed {
    struct msy_owned owned; /* Must be the first member. */
    void *handle;           /* The application's handle. */
    meshsync_space *space;
    struct msy_exclusive exclusive;
    struct msy_feed_reader reader;
};

static void feed_release(struct msy_owned *owned)
{
    meshsync_feed *feed = (meshsync_feed *)(void *)owned;
    struct msy_alloc *alloc = &feed->space->node->alloc;
    msy_handle_end(feed->handle, feed->space->node->finishing);
    msy_feed_fini(&feed->reader);
    msy_free(alloc, feed, sizeof *feed);
}

meshsync_status meshsync_feed_open(meshsync_space *space, const meshsync_feed_options *options,
                                   meshsync_feed **feed, meshsync_error *error)
{
    meshsync_status status = msy_check_given(feed, "feed", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *feed = NULL;
    status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_feed *made = (meshsync_feed *)msy_new(&space->node->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    made->space = space;
    made->owned.release = feed_release;
    made->handle = msy_handle_new(MSY_HANDLE_FEED, made);
    status = made->handle != NULL ? feed_start(&made->reader, space, options, error)
                                  : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    if (status != MESHSYNC_OK) {
        msy_handle_end(made->handle, false);
        msy_free(&space->node->alloc, made, sizeof *made);
        return status;
    }
    msy_node_own(space->node, &made->owned);
    *feed = (meshsync_feed *)made->handle;
    return MESHSYNC_OK;
}

/* Gets the next event, waiting for one until the deadline. */
static meshsync_status feed_wait(meshsync_feed *feed, uint64_t deadline_ms, meshsync_event *event,
                                 meshsync_error *error)
{
    meshsync_node *node = feed->space->node;
    for (;;) {
        uint64_t version = msy_progress_version(&node->progress);
        meshsync_status status = msy_feed_step(&feed->reader, feed->space, event, error);
        if (status != MESHSYNC_E_END) {
            return status;
        }
        status = msy_wait_progress(node, MSY_PROGRESS_COMMITS, version, deadline_ms);
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status,
                            status == MESHSYNC_E_TIMEOUT ? "no event before the timeout"
                                                         : "the node is closing");
        }
    }
}

static meshsync_status feed_now(meshsync_feed *feed, meshsync_event *event, meshsync_error *error)
{
    meshsync_status status = msy_exclusive_acquire(&feed->exclusive, "feed", error);
    if (status == MESHSYNC_OK) {
        status = msy_feed_step(&feed->reader, feed->space, event, error);
        msy_exclusive_release(&feed->exclusive);
    }
    return status == MESHSYNC_E_END ? msy_fail(error, MESHSYNC_E_TIMEOUT, "no event is pending")
                                    : status;
}

/* Waits up to `timeout_ms` for an event. Clears the feed's in-use flag before calling
 * msy_progress_leave(), because a closing node may free the feed right after that call. */
static meshsync_status feed_within(meshsync_feed *feed, uint64_t timeout_ms, meshsync_event *event,
                                   meshsync_error *error)
{
    meshsync_node *node = feed->space->node;
    meshsync_status status = msy_node_may_wait(node, false, error);
    if (status == MESHSYNC_OK && msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_exclusive_acquire(&feed->exclusive, "feed", error);
    if (status == MESHSYNC_OK) {
        uint64_t deadline_ms = msy_clock_after(msy_clock_mono_ms(), timeout_ms);
        status = feed_wait(feed, deadline_ms, event, error);
        msy_exclusive_release(&feed->exclusive);
    }
    msy_progress_leave(&node->progress);
    return status;
}

meshsync_status meshsync_feed_next(meshsync_feed *feed, uint64_t timeout_ms, meshsync_event *event,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    feed = (meshsync_feed *)msy_handle_get(feed, MSY_HANDLE_FEED, &status, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_space_here(feed->space, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(event, "event", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return timeout_ms == 0 ? feed_now(feed, event, error)
                           : feed_within(feed, timeout_ms, event, error);
}

void meshsync_feed_close(meshsync_feed *feed)
{
    meshsync_status status = MESHSYNC_OK;
    feed = (meshsync_feed *)msy_handle_get(feed, MSY_HANDLE_FEED, &status, NULL);
    /* If another call is using the feed, do nothing. The feed is then freed when the node
     * closes. */
    if (feed != NULL && msy_node_check(feed->space->node, NULL) == MESHSYNC_OK &&
        msy_exclusive_acquire(&feed->exclusive, "feed", NULL) == MESHSYNC_OK) {
        msy_node_disown(feed->space->node, &feed->owned);
        feed_release(&feed->owned);
    }
}

/* ---- Watches ---- */

meshsync_status meshsync_watch_start(meshsync_space *space, const meshsync_feed_options *options,
                                     meshsync_event_fn callback, void *user, meshsync_watch **watch,
                                     meshsync_error *error)
{
    meshsync_status status = msy_check_given(watch, "watch", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *watch = NULL;
    status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK && callback == NULL) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(space->node, "meshsync_queue_open()", error);
    }
    if (status == MESHSYNC_OK && space->node->read_only && space->node->client == NULL) {
        status = msy_fail(error, MESHSYNC_E_READ_ONLY,
                          "a read-only node has no thread for callbacks: use a feed");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_watch *made = (meshsync_watch *)msy_new(&space->node->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    made->space = space;
    made->callback = callback;
    made->user = user;
    made->handle = msy_handle_new(MSY_HANDLE_WATCH, made);
    status = made->handle != NULL ? feed_start(&made->reader, space, options, error)
                                  : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    if (status != MESHSYNC_OK) {
        msy_handle_end(made->handle, false);
        msy_free(&space->node->alloc, made, sizeof *made);
        return status;
    }
    /* Read the handle before starting the watch, because the network thread may then free the watch
     * at any time. */
    *watch = (meshsync_watch *)made->handle;
    msy_watch_start(space->node, made);
    return MESHSYNC_OK;
}

void meshsync_watch_stop(meshsync_watch *watch)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_watch *own = (meshsync_watch *)msy_handle_get(watch, MSY_HANDLE_WATCH, &status, NULL);
    if (own != NULL && msy_node_check(own->space->node, NULL) == MESHSYNC_OK) {
        msy_handle_end(own->handle, false);
        msy_watch_stop(own);
    }
}
