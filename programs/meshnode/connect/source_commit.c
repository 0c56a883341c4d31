/* SPDX-License-Identifier: Apache-2.0 */
/* Builds transactions from a source's queue, and commits each together with the position. The next
 * transaction is built while the store writes the previous one. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/record_repeats.h"
#include "connect/source.h"

enum {
    OVERLAP_BYTES_MIN = 64 * 1024, /* A smaller part of the queue is not worth a thread switch. */
    DELAY_MS_MIN = 10,
    DELAY_MS_MAX = 2000, /* The store does not announce that it has room again. */
    LINEAGE_POSITION_BYTES_MAX = MESHSYNC_LINEAGE_BYTES_MAX / 2
};

#define OVERSIZE_MESSAGE                                                                           \
    "a transaction is too large to be atomic: remove 'oversize = fail' to commit it in parts"

enum outcome {
    BUILD_GOOD,
    BUILD_FULL,  /* The item at batch->at, or the record after it, does not fit. */
    BUILD_AGAIN, /* Start again from source->submitted. */
    BUILD_ENDED
};

struct batch {
    meshsync_txn *txn;
    size_t end, at;
    const struct source_item *last;
    const struct source_line *keep; /* The last commit line with that member. */
    uint64_t applied;               /* For the record, if `last` is NULL. */
    uint64_t operations;
    uint64_t mark; /* See struct record_count. */
    bool reads;    /* The transaction has a view of the store. */
};

struct source_item *source_item_at(const struct source *source, size_t offset)
{
    struct source_item *item = (struct source_item *)(void *)(source->queue + offset);
    item->line.text = (const char *)(item + 1);
    return item;
}

bool source_recover(struct source *source, const struct row_error *error)
{
    struct connector *connector = source->connector;
    switch (error->status) {
    case MESHSYNC_E_BUSY:
    case MESHSYNC_E_STORE_FULL:
    case MESHSYNC_E_DISK_FULL:
    case MESHSYNC_E_RESOURCE:
    case MESHSYNC_E_CLOCK: break;
    case MESHSYNC_E_REFUSED:
        if (source_is_refusal(error)) { /* The rules changed. The retry makes a dead letter. */
            return connector_retry(connector, "%s", error->message);
        }
        return source_refused(source, error);
    default:
        return source_is_refusal(error) ? connector_fail(connector, "%s", error->message)
                                        : connector_retry(connector, "%s", error->message);
    }
    if (error->status != MESHSYNC_E_BUSY) {
        connector_blocked(connector, error->message);
    }
    source->delay_ms = source->delay_ms == 0                 ? DELAY_MS_MIN
                       : source->delay_ms < DELAY_MS_MAX / 2 ? 2 * source->delay_ms
                                                             : DELAY_MS_MAX;
    const uint64_t until_ms = monotonic_ms() + (uint64_t)source->delay_ms;
    for (uint64_t now_ms = monotonic_ms(); now_ms < until_ms; now_ms = monotonic_ms()) {
        if (!record_wait(source->record, false, NULL, 0, (int)(until_ms - now_ms))) {
            return false;
        }
    }
    return true;
}

static void commit_finished(void *user, meshsync_status status, const meshsync_token *token,
                            const meshsync_error *error)
{
    struct source *source = user;
    source->result.status = status;
    if (row_check(&source->result, status, error)) {
        source->token = *token;
    }
    source->finishing = true;
    if (!source->serial) {
        connector_wake(source->connector);
    }
    (void)sem_post(&source->finished);
}

bool source_settle(struct source *source)
{
    if (!source->committing) {
        return true;
    }
    while (sem_wait(&source->finished) != 0) {
        /* Only a signal interrupts the wait. */
    }
    source->committing = false;
    if (source->result.status == MESHSYNC_OK) {
        if (source->next_position != NULL) {
            free(source->position);
            source->position = source->next_position;
            source->next_position = NULL;
        }
        source->stored = source->next;
        source->durable = source->submitted;
        source->serial = false;
        source->delay_ms = 0;
        connector_blocked(source->connector, NULL);
        connector_progress(source->connector, source->operations);
        return record_committed(source->record, &source->token);
    }
    source->submitted = source->durable;
    if (source->snapshot != NULL) {
        source_snapshot_rewind(source->snapshot);
    }
    if (source->result.status != MESHSYNC_E_CONFLICT) {
        return source_recover(source, &source->result);
    }
    /* A serial commit resolves the conflicts of rows by itself, so the record has then changed,
     * unless another writer has changed a value that the batch read. */
    const bool again = !source->serial || source->result.reason == MESHSYNC_REASON_STALE_READ;
    source->serial = true;
    return again;
}

/* ---- Building ---- */

static enum outcome build_settle(struct source *source)
{
    const bool committing = source->committing;
    return !source_settle(source)                               ? BUILD_ENDED
           : committing && source->result.status != MESHSYNC_OK ? BUILD_AGAIN
                                                                : BUILD_GOOD;
}

static enum outcome build_error(struct source *source)
{
    const struct row_error error = source->writer.error; /* Settling may replace it. */
    return source_is_full(&error)                                    ? BUILD_FULL
           : source_settle(source) && source_recover(source, &error) ? BUILD_AGAIN
                                                                     : BUILD_ENDED;
}

static enum outcome build_reject(struct source *source, struct source_item *item)
{
    item->rejected = item->rejected || source_reject(source, &item->line);
    return item->rejected ? BUILD_GOOD : BUILD_ENDED;
}

/* Handles an operation that is a dead letter. */
static enum outcome build_refused(struct source *source, const struct batch *batch,
                                  const struct source_item *item)
{
    return !source_has(&item->line, MEMBER_IF_REFUSED) || source_delete(&source->writer, batch->txn)
               ? BUILD_GOOD
               : build_error(source);
}

/* Whether the last change to the key that a patch starts from is an undo or an erasure. Once
 * compaction may have discarded that change, any table row that the driver has sent before counts
 * as undone. */
static bool build_base_was_undone(const struct source_writer *writer,
                                  const struct source_line *line)
{
    const meshsync_path path = {&writer->from.bytes, 1};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_space_info info = {.size = sizeof info};
    bool undone = source_member_is_true(line, MEMBER_EXISTED) && writer->target->table->typed &&
                  meshsync_space_get_info(writer->space, &info, NULL) == MESHSYNC_OK &&
                  info.readable_ms != 0;
    if (meshsync_history_open(writer->space, writer->target->name, &path, &history, NULL) ==
            MESHSYNC_OK &&
        meshsync_history_next(history, &change, NULL) == MESHSYNC_OK) {
        undone = undone || change.erasure != 0;
        for (size_t i = 0; change.lineage != NULL && i < change.lineage->notes_count; i++) {
            undone = undone || strcmp(change.lineage->notes[i].name, "undo") == 0;
        }
    }
    meshsync_history_close(history);
    return undone;
}

/* Handles an operation that could not be written. */
static enum outcome build_failed(struct source *source, struct batch *batch,
                                 struct source_item *item)
{
    struct source_writer *writer = &source->writer;
    if (writer->no_base && !connector_flush_letters(source->connector)) {
        return BUILD_ENDED;
    }
    if (writer->no_base && build_base_was_undone(writer, &item->line)) {
        /* A resync would revert the undo, or restore every erased row. */
        (void)source_error(writer, MESHSYNC_E_INVALID,
                           "an undo, an erasure or a delete has removed the value to patch: "
                           "resync to read it again");
    } else if (writer->no_base && source_base_was_refused(source)) {
        /* A resync would refuse it again. */
        (void)source_error(writer, MESHSYNC_E_INVALID,
                           "the value to patch is a dead letter: correct it upstream, and resync");
    } else if (writer->no_base) {
        (void)row_fail(&writer->error, writer->target->name,
                       "lacks the value that a patch changes");
        (void)connector_resync(source->connector, writer->error.message);
        return BUILD_ENDED;
    }
    if (!source_is_refusal(&writer->error) ||
        (source_is_full(&writer->error) && batch->at > source->submitted)) {
        return build_error(source);
    }
    return build_reject(source, item) != BUILD_GOOD ? BUILD_ENDED
           : writer->torn                           ? BUILD_AGAIN
                                                    : build_refused(source, batch, item);
}

static enum outcome build_skipped(struct source *source, struct source_item *item)
{
    source->writer.looking = true;
    (void)source_locate(&source->writer, &item->line); /* A letter need not have a key. */
    source->writer.looking = false;
    (void)source_error(&source->writer, MESHSYNC_E_REFUSED, "skipped by an operator");
    return build_reject(source, item);
}

static enum outcome build_clear(struct source *source, struct batch *batch,
                                struct source_item *item)
{
    struct source_writer *writer = &source->writer;
    const char *name = writer->target->name;
    bool done = true;
    if (writer->target->type != 0 &&
        ((!item->written && !claims_admit(&writer->claims, name, CLAIMS_REPLACE)) ||
         !source_clear(writer, batch->txn, &done))) {
        return build_error(source);
    }
    if (!item->written && !connector_outdate_letters(source->connector, name, NULL)) {
        return BUILD_ENDED;
    }
    item->written = true;
    if (done) {
        batch->operations++;
        return BUILD_GOOD;
    }
    if (batch->at > source->submitted) {
        return BUILD_FULL;
    }
    if (source->connector->settings->oversize_fails) {
        (void)connector_fail(source->connector, OVERSIZE_MESSAGE);
        return BUILD_ENDED;
    }
    batch->end = batch->at; /* The line stays in the queue. */
    batch->last = NULL;
    batch->applied = item->applied > 0 ? item->applied - 1 : 0;
    return BUILD_GOOD;
}

static enum outcome build_operation(struct source *source, struct batch *batch,
                                    struct source_item *item)
{
    struct source_writer *writer = &source->writer;
    const struct source_line *line = &item->line;
    writer->created = false;
    const bool located = source_locate(writer, line);
    if (writer->created && batch->reads) {
        return BUILD_AGAIN; /* The view lacks the new collection. */
    }
    if (writer->collections > SOURCE_TXN_COLLECTIONS_MAX) {
        return BUILD_FULL;
    }
    if (!located || (line->kind != SOURCE_CLEAR && !source_may_change(writer, line))) {
        return writer->error.status == MESHSYNC_E_CANCELLED ? BUILD_GOOD
                                                            : build_failed(source, batch, item);
    }
    if (item->rejected) {
        return build_refused(source, batch, item);
    }
    if (source_reads(writer, line)) {
        const enum outcome outcome = build_settle(source);
        if (outcome != BUILD_GOOD) {
            return outcome;
        }
        batch->reads = true;
    }
    if (line->kind == SOURCE_CLEAR) {
        return build_clear(source, batch, item);
    }
    if (source->snapshot != NULL && !item->compared) {
        if (!source_snapshot_lists(source->snapshot, writer->target->name)) {
            (void)row_fail(&writer->error, writer->target->name,
                           "is not listed in the snapshot: correct the driver");
            return build_error(source);
        }
        item->compared = source_snapshot_see(source->snapshot, line, &item->unchanged);
        if (!item->compared) {
            return build_error(source);
        }
    }
    if (!item->unchanged && !source_write(writer, batch->txn, line)) {
        return build_failed(source, batch, item);
    }
    if (!item->written && !source_note_delete(source, line)) {
        return BUILD_ENDED;
    }
    item->written = true;
    batch->operations++;
    if (line->kind == SOURCE_INCR && batch->mark == 0) {
        batch->mark = RECORD_MARK_UNKNOWN;
    }
    connector_accepted(source->connector);
    return BUILD_GOOD;
}

static enum outcome build_commit(struct source *source, struct batch *batch)
{
    bool done = true;
    const struct source_line *line = &batch->last->line;
    if (batch->mark == RECORD_MARK_UNKNOWN &&
        (!source_has(line, MEMBER_REPEATABLE) || source_member_is_true(line, MEMBER_REPEATABLE))) {
        const struct msy_json_span position = source_member(line, MEMBER_MAIN);
        batch->mark = record_mark(position.at, position.len);
    }
    if (source_has(line, MEMBER_KEEP) &&
        ++source->writer.collections > SOURCE_TXN_COLLECTIONS_MAX) {
        return BUILD_FULL;
    }
    if (source->snapshot != NULL && !source_member_is_true(line, MEMBER_MORE) &&
        !source_snapshot_sweep(source->snapshot, batch->txn, &done)) {
        return build_error(source);
    }
    if (!done) { /* The commit line stays in the queue. */
        batch->end = batch->at;
        batch->last = NULL;
    } else if (source_has(line, MEMBER_KEEP)) {
        batch->keep = line;
    }
    return BUILD_GOOD;
}

/* Returns a commit's position in the compact form, in which commands show the record as JSON. */
static char *position_text(const struct source_line *line)
{
    const struct msy_json_span given = source_member(line, MEMBER_MAIN);
    json_t *json =
        strpbrk(given.at, " \t\r\\") != NULL ? source_member_json(line, MEMBER_MAIN) : NULL;
    char *text = json != NULL ? json_text(json, JSON_ONE_LINE) : strndup(given.at, given.len);
    json_decref(json);
    return text;
}

/* Adds the record and the lineage. */
static enum outcome build_record(struct source *source, const struct batch *batch)
{
    const struct source_item *last = batch->last;
    struct record_progress progress = {.position = source->position,
                                       .applied = last != NULL ? last->applied : batch->applied,
                                       .partial = true};
    free(source->next_position);
    source->next_position = NULL;
    if (last != NULL && last->line.kind == SOURCE_COMMIT) {
        progress.position = source->next_position = position_text(&last->line);
        progress.partial =
            progress.applied > 0 || source_member_is_true(&last->line, MEMBER_PARTIAL);
        if (progress.position == NULL) {
            (void)connector_retry(source->connector, "out of memory");
            return BUILD_ENDED;
        }
    }
    if (batch->keep != NULL && !source_keep(&source->writer.claims, batch->txn, batch->keep)) {
        return build_error(source);
    }
    progress.mark = batch->mark;
    source->next = progress;
    const char *run = source->next_position;
    const struct source_times *times = &source->writer.times;
    char range[48];
    (void)snprintf(range, sizeof range, "%" PRIu64 "-%" PRIu64, times->first, times->last);
    const meshsync_lineage lineage = {
        .size = sizeof lineage,
        .notes = &(meshsync_note){SOURCE_TIMES_NOTE, range},
        .notes_count = times->last > 0,
        .why = source->snapshot != NULL ? "snapshot"
               : run == NULL            ? "part of a transaction"
                                        : NULL,
        .job = source->connector->settings->label,
        .run = run != NULL && strlen(run) <= LINEAGE_POSITION_BYTES_MAX ? run : NULL};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_txn_explain(batch->txn, &lineage, &error);
    if (status == MESHSYNC_OK) {
        status = record_put(source->record, batch->txn, &progress, &error);
    }
    return row_check(&source->writer.error, status, &error) ? BUILD_GOOD : build_error(source);
}

static enum outcome build(struct source *source, struct batch *batch)
{
    struct source_writer *writer = &source->writer;
    meshsync_error error;
    enum outcome outcome =
        row_check(&writer->error, meshsync_txn_begin(writer->space, &batch->txn, &error), &error)
            ? BUILD_GOOD
            : build_error(source);
    writer->round++;
    writer->collections = 0;
    writer->times = (struct source_times){.last = 0};
    for (size_t at = source->submitted; outcome == BUILD_GOOD && at < batch->end;) {
        struct source_item *item = source_item_at(source, at);
        batch->at = at;
        batch->last = item;
        outcome = item->line.kind == SOURCE_COMMIT   ? build_commit(source, batch)
                  : item->line.kind == SOURCE_REJECT ? build_reject(source, item)
                  : item->skipped                    ? build_skipped(source, item)
                                                     : build_operation(source, batch, item);
        at += item->next;
    }
    if (source->snapshot != NULL) {
        source_snapshot_pause(source->snapshot);
    }
    outcome = connector_flush_letters(source->connector) ? outcome : BUILD_ENDED;
    outcome = outcome == BUILD_GOOD ? build_settle(source) : outcome;
    return outcome == BUILD_GOOD ? build_record(source, batch) : outcome;
}

/* Returns the end of the next batch, whose items begin before `limit`. A batch is whole
 * transactions if one fits, and otherwise a part of one. */
static size_t batch_end(const struct source *source, size_t limit, bool *whole)
{
    const uint64_t commits_max = source->connector->settings->batch;
    uint64_t commits = 0;
    size_t boundary = 0;
    bool counts = false;
    size_t at = source->submitted;
    const bool in_parts = source->snapshot != NULL || at >= source->complete ||
                          source_item_at(source, at)->applied > 1;
    for (size_t bytes = 0; at < limit && (commits_max == 0 || commits < commits_max);) {
        const struct source_item *item = source_item_at(source, at);
        bytes += item->line.len;
        if (bytes > SOURCE_BATCH_BYTES_MAX && at > source->submitted && (in_parts || commits > 0)) {
            break;
        }
        at += item->next;
        counts = counts || item->line.kind == SOURCE_INCR;
        if (item->line.kind == SOURCE_COMMIT) {
            boundary = at;
            commits++;
            if (record_needs_each_position(source->record, counts)) {
                break;
            }
        }
    }
    *whole = commits > 0;
    return commits > 0 ? boundary : at;
}

static void batch_commit(struct source *source, const struct batch *batch)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_token token = {.len = 0};
    source->serial = source->serial || batch->end - source->submitted < OVERLAP_BYTES_MIN;
    source->submitted = batch->end;
    source->operations = batch->operations;
    source->committing = true;
    source->finishing = false;
    const meshsync_status status =
        source->serial
            ? meshsync_txn_commit(batch->txn, NULL, &token, &error)
            : meshsync_txn_commit_async(batch->txn, NULL, commit_finished, source, &error);
    if (source->serial || status != MESHSYNC_OK) {
        commit_finished(source, status, &token, &error);
    }
}

bool source_submit(struct source *source)
{
    struct connector *connector = source->connector;
    /* Only the store knows the encoded size, so a batch shrinks until it fits. */
    for (size_t limit = source->end;;) {
        bool whole = false;
        struct batch batch = {.end = batch_end(source, limit, &whole), .at = source->submitted};
        if (!whole && source->snapshot == NULL && connector->settings->oversize_fails &&
            !connector->skip.isolated) {
            const enum outcome earlier = build_settle(source);
            return earlier != BUILD_GOOD ? earlier == BUILD_AGAIN
                                         : connector_fail(connector, OVERSIZE_MESSAGE);
        }
        const enum outcome outcome = build(source, &batch);
        if (outcome == BUILD_GOOD) {
            batch_commit(source, &batch);
            return !source->serial || source_settle(source);
        }
        meshsync_txn_abort(batch.txn);
        if (source->snapshot != NULL) {
            source_snapshot_rewind(source->snapshot);
        }
        if (outcome != BUILD_FULL) {
            return outcome == BUILD_AGAIN;
        }
        if (batch.at == source->submitted) {
            return connector_fail(connector,
                                  "an operation leaves no room for the position: make it smaller");
        }
        /* A part takes only half of what fits, which leaves room for the record. */
        (void)batch_end(source, batch.at, &whole);
        limit = whole ? batch.at : source->submitted + (batch.at - source->submitted) / 2;
    }
}
