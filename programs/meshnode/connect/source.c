/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a source: queues the driver's lines, decides when to commit, and sends acknowledgements. */
#include "connect/source.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "connect/record_repeats.h"
#include "connect/warnings.h"

enum {
    /* A transaction with more text is oversize, even if escapes make up most of it. */
    OPEN_BYTES_MAX = CONNECTOR_LINE_BYTES_MAX + MESHSYNC_TXN_BYTES_MAX,
    KEEP_BYTES_MAX = 1 << 20,                   /* Two copies of it leave room in a transaction. */
    IDLE_BYTES_MAX = 8 * SOURCE_BATCH_BYTES_MAX /* A larger queue is freed when it is empty. */
};

static bool source_acknowledge(struct source *source)
{
    /* Holding it back bounds the queue of a driver that does not read. */
    struct connector *connector = source->connector;
    const char *position =
        connector_unsent(connector) == 0 ? record_take_ack(source->record) : NULL;
    return position == NULL || (connector_send(connector, "{\"ack\":", 7) &&
                                connector_send(connector, position, strlen(position)) &&
                                connector_send(connector, "}\n", 2));
}

static bool source_step(struct source *source)
{
    return source_submit(source) && source_acknowledge(source) &&
           record_wait(source->record, false, NULL, 0, 0);
}

/* Commits all complete transactions. */
static bool source_drain(struct source *source)
{
    bool good = true;
    while (good && (source->committing || source->submitted < source->complete)) {
        good = source->submitted < source->complete ? source_step(source) : source_settle(source);
    }
    return good;
}

/* Returns true if a full batch of lines is waiting, and the first can be committed. */
static bool source_has_batch(const struct source *source)
{
    const bool in_parts = source->snapshot != NULL || source->skip > 0 ||
                          source->open_count > MESHSYNC_TXN_OPS_MAX ||
                          source->open_bytes > OPEN_BYTES_MAX;
    return source->submitted < (in_parts ? source->end : source->complete) &&
           source->queued_bytes - source_item_at(source, source->submitted)->before >=
               SOURCE_BATCH_BYTES_MAX;
}

static void source_set_behind(struct source *source, bool behind)
{
    if (behind != source->behind) {
        source->behind = behind;
        connector_behind(source->connector, behind ? local_now_us() / 1000 : 0);
    }
}

static bool queue_add(struct source *source, const struct source_line *line, uint64_t applied)
{
    const size_t align = _Alignof(struct source_item);
    const size_t size = sizeof(struct source_item) + (line->len / align + 1) * align;
    const size_t unused = source->durable;
    if (unused > 0 && unused >= 2 * (source->end - unused)) {
        memmove(source->queue, source->queue + unused, source->end - unused);
        source->durable = 0;
        source->submitted -= unused;
        source->complete -= source->complete > unused ? unused : source->complete;
        source->end -= unused;
    }
    if (source->end + size > source->cap) {
        char *grown = realloc(source->queue, 2 * source->end + size);
        if (grown == NULL) {
            return connector_retry(source->connector, "out of memory");
        }
        source->queue = grown;
        source->cap = 2 * source->end + size;
    }
    struct source_item *item = source_item_at(source, source->end);
    *item = (struct source_item){.line = *line,
                                 .next = size,
                                 .before = source->queued_bytes,
                                 .applied = applied,
                                 .skipped = source->connector->skip.isolated};
    memcpy(item + 1, line->text, line->len + 1);
    source->end += size;
    source->queued_bytes += line->len;
    source_set_behind(source, true);
    return true;
}

/* ---- The driver's lines ---- */

static bool take_malformed(struct source *source, const char *problem)
{
    return source_drain(source) &&
           connector_fail(source->connector, "malformed output: %s; correct the driver", problem);
}

static bool take_operation(struct source *source, const struct source_line *line)
{
    if (source->snapshot != NULL && line->kind != SOURCE_REJECT &&
        (line->kind != SOURCE_PUT || source_has(line, MEMBER_FIELD) ||
         source_has(line, MEMBER_UPDATE))) {
        return take_malformed(source, "a snapshot can only put whole values");
    }
    if (line->kind == SOURCE_INCR && record_has_standbys(source->record) &&
        !source->connector->skip.isolated) {
        return source_drain(source) &&
               connector_fail(source->connector,
                              "a failover could repeat an incr: put the total, or remove 'nodes'");
    }
    source->open_bytes += line->len;
    return ++source->open_count <= source->skip ||
           queue_add(source, line, source->snapshot != NULL ? 0 : source->open_count);
}

static bool keep_is_valid(const struct source_line *line)
{
    const struct msy_json_span given = source_member(line, MEMBER_KEEP);
    json_t *json = given.len <= KEEP_BYTES_MAX ? json_loadb(given.at, given.len, 0, NULL) : NULL;
    const bool valid = json_is_object(json);
    json_decref(json);
    return valid;
}

static bool take_commit(struct source *source, const struct source_line *line)
{
    if (source_has(line, MEMBER_KEEP) && !keep_is_valid(line)) {
        return take_malformed(source,
                              "\"keep\" must be an object of at most 1 MiB, with 64-bit numbers");
    }
    if ((source->open_count > 0 || source_member_is_true(line, MEMBER_PARTIAL)) &&
        source->open_count < source->skip) {
        return connector_resync(source->connector,
                                "the driver did not repeat a partly committed transaction");
    }
    const char *repeatable = source_member(line, MEMBER_REPEATABLE).at;
    for (size_t at = source->complete; *repeatable == 'f' && at < source->end;) {
        struct source_item *item = source_item_at(source, at);
        item->applied = 0;
        at += item->next;
    }
    /* An empty transaction may come before the one that was interrupted. */
    source->skip = source->open_count > 0 ? 0 : source->skip;
    source->open_count = source->open_bytes = 0;
    if (!queue_add(source, line, source->skip)) {
        return false;
    }
    source->complete = source->end;
    if (source->snapshot == NULL) {
        return true;
    }
    const bool good = source_drain(source);
    if (source_member_is_true(line, MEMBER_MORE)) {
        source->aside = source->snapshot;
    } else {
        source_snapshot_free(source->snapshot);
    }
    source->snapshot = NULL;
    return good;
}

static bool take_snapshot(struct source *source, const struct source_line *line)
{
    if (source->snapshot != NULL || source->open_count > 0) {
        return take_malformed(source, "\"snapshot\" must be the first line of a transaction");
    }
    bool good = source_drain(source);
    source->skip = 0;
    if (source_member_is_true(line, MEMBER_MORE)) {
        source->snapshot = source->aside;
        source->aside = NULL;
        return good && (source->snapshot != NULL ||
                        take_malformed(source, "there is no snapshot to continue"));
    }
    source_snapshot_free(source->aside);
    source->aside = NULL;
    while (good && (source->snapshot = source_snapshot_new(&source->writer, line)) == NULL) {
        good = source_recover(source, &source->writer.error);
    }
    json_t *names = good ? source_member_json(line, MEMBER_MAIN) : NULL;
    good = good && (names != NULL || connector_retry(source->connector, "out of memory"));
    for (size_t i = 0; good && i < json_array_size(names); i++) {
        good = connector_outdate_letters(source->connector,
                                         json_string_value(json_array_get(names, i)), NULL);
    }
    json_decref(names);
    return good;
}

/* Drops a table that a snapshot replaces, once readers can see that the snapshot is partial. */
static bool declare_drop(struct source *source, const char *name, bool *dropped)
{
    const meshsync_lineage lineage = {
        .size = sizeof lineage, .why = "snapshot", .job = source->connector->settings->label};
    const meshsync_drop_options options = {.size = sizeof options, .lineage = &lineage};
    struct source_writer *writer = &source->writer;
    meshsync_error error;
    /* The remedy after the semicolon is what happens here. */
    connector_log(source->connector, MESHSYNC_LOG_WARN, "dropping and refilling \"%s\": %.*s", name,
                  (int)strcspn(writer->error.message, ";"), writer->error.message);
    for (source->result.status = MESHSYNC_E_BUSY; source->result.status != MESHSYNC_OK;) {
        if (!source_submit(source) || !source_settle(source)) {
            return false;
        }
    }
    *dropped = row_check(&writer->error,
                         meshsync_table_drop(writer->space, name, &options, NULL, &error), &error);
    if (!*dropped) {
        return source_recover(source, &writer->error);
    }
    /* The drop has ended the claim. A new attempt would repeat the snapshot, which also claims. */
    return claims_admit(&writer->claims, name, CLAIMS_REPLACE) ||
           connector_retry(source->connector, "%s", writer->error.message);
}

static bool take_declare(struct source *source, const struct source_line *line)
{
    struct source_writer *writer = &source->writer;
    json_t *json = source_member_json(line, MEMBER_MAIN);
    const char *name = json_string_value(json);
    bool dropped = false;
    bool good =
        source_drain(source) && (source_check_name(writer, name, json_string_length(json)) ||
                                 source_recover(source, &writer->error));
    while (good && !source_is_paused(writer, name) && !source_declare(writer, name, line)) {
        if (writer->error.status == MESHSYNC_E_TYPE && !dropped && source->open_count == 0 &&
            source->snapshot != NULL && source_snapshot_lists(source->snapshot, name)) {
            good = declare_drop(source, name, &dropped);
        } else {
            good = source_is_refusal(&writer->error)
                       ? connector_fail(source->connector, "cannot declare \"%s\": %s", name,
                                        writer->error.message)
                       : source_recover(source, &writer->error);
        }
    }
    connector_blocked(source->connector, NULL);
    json_decref(json);
    return good;
}

static bool take_resync(struct source *source, const struct source_line *line)
{
    json_t *reason = source_member_json(line, MEMBER_MAIN);
    if (source_drain(source)) {
        (void)connector_resync(source->connector,
                               reason != NULL ? json_string_value(reason) : "the position is lost");
    }
    json_decref(reason);
    return false;
}

static bool take_waiting(struct source *source, const struct source_line *line)
{
    if (!source_drain(source)) { /* A later commit would end the state. */
        return false;
    }
    json_t *reason = source_member_json(line, MEMBER_MAIN);
    connector_blocked(source->connector, NULL); /* Replaces an earlier reason. */
    connector_blocked(source->connector, json_string_value(reason));
    json_decref(reason);
    return true;
}

/* ---- 'connector skip'. The refused commit may have merged several transactions, so one attempt
 * commits them one by one, and the next skips the one that is refused again. ---- */

static bool skip_line(struct source *source, const char *text, size_t len, const char *reason)
{
    char id[32];
    (void)snprintf(id, sizeof id, "line-%016" PRIx64, record_mark(text, len));
    const struct dead_letter letter = {
        .id = id, .reason = reason, .message = {(const uint8_t *)text, len}};
    source->omitted = true;
    return connector_reject(source->connector, &letter);
}

static bool skip_declare(struct source *source, const struct source_line *line)
{
    struct source_writer *writer = &source->writer;
    json_t *json = source_member_json(line, MEMBER_MAIN);
    const char *name = json_string_value(json);
    const bool declared = source_check_name(writer, name, json_string_length(json)) &&
                          (source_is_paused(writer, name) || source_declare(writer, name, line));
    json_decref(json);
    return declared || skip_line(source, line->text, line->len, writer->error.message);
}

static bool skip_commit(struct source *source, const struct source_line *line)
{
    struct connector *connector = source->connector;
    struct connector_obstacle *skip = &connector->skip;
    const bool counts = source->open_count > 0 || source->snapshot != NULL || source->omitted;
    source->omitted = source->omits_snapshot = false;
    if ((skip->isolated && counts &&
         !connector_warn(
             connector, "skipped", "an operator has skipped a transaction",
             "retry its dead letters or resync, and then run 'meshnode connector discard'")) ||
        !take_commit(source, line) || !source_drain(source)) {
        return false;
    }
    if (counts) {
        skip->transactions = skip->isolated ? 0 : skip->transactions - 1;
        skip->isolated = false;
    }
    return true;
}

static void skip_prepare(struct source *source)
{
    struct connector *connector = source->connector;
    struct connector_obstacle obstacle = {.transactions = 1};
    const bool isolating = connector->skip.transactions > 0 && !connector->skip.isolated;
    if (!connector_refused(connector, isolating)) {
        return;
    }
    if (isolating) {
        connector->skip.isolated = true;
        return;
    }
    for (size_t at = source->durable; at < source->end; at += source_item_at(source, at)->next) {
        obstacle.transactions += source_item_at(source, at)->line.kind == SOURCE_COMMIT;
    }
    connector_held_by(connector, &obstacle);
}

static bool source_take(struct source *source, const char *text, size_t len)
{
    struct source_line line;
    char problem[JSON_MESSAGE_BYTES];
    const struct connector_obstacle *skip = &source->connector->skip;
    if (!source_line_parse(text, len, &line, problem)) {
        return skip->isolated ? skip_line(source, text, len, problem)
                              : take_malformed(source, problem);
    }
    if (skip->isolated && line.kind == SOURCE_SNAPSHOT) {
        source->omits_snapshot = true;
        return skip_line(source, text, len, "skipped by an operator");
    }
    if (source->omits_snapshot && (line.kind < SOURCE_COMMIT || line.kind == SOURCE_DECLARE)) {
        return true; /* A resync repeats a snapshot, so its rows need no letters. */
    }
    if (skip->isolated && line.kind == SOURCE_DECLARE) { /* Later transactions may need it. */
        return skip_declare(source, &line);
    }
    switch ((int)line.kind) {
    case SOURCE_COMMIT: return (skip->transactions > 0 ? skip_commit : take_commit)(source, &line);
    case SOURCE_REFILLS: source->writer.claims.refills = true; return true;
    case SOURCE_CONSUMES: source->consumes = true; return true;
    case SOURCE_SNAPSHOT: return take_snapshot(source, &line);
    case SOURCE_DECLARE: return take_declare(source, &line);
    case SOURCE_RESYNC: return take_resync(source, &line);
    case SOURCE_WAITING: return take_waiting(source, &line);
    case SOURCE_LAG: source->backlog = source_member(&line, MEMBER_MAIN).at[0] != '0'; return true;
    default: return take_operation(source, &line);
    }
}

/* Does the next thing when the driver has no line. The driver's exit is noticed last, so that all
 * of its transactions are committed. */
static bool source_idle(struct source *source)
{
    struct pollfd output = {.fd = connector_output_fd(source->connector), .events = POLLIN};
    if (source->committing && !source->finishing) { /* The next batch can grow meanwhile. */
        return record_wait(source->record, false, &output, source->full ? 0 : 1, -1);
    }
    if (source->submitted < source->complete) {
        if (!source->backlog &&
            source->delay_ms == 0) { /* A busy source that keeps up has no lag. */
            connector_behind(source->connector, local_now_us() / 1000);
        }
        return source_step(source);
    }
    if (source->committing) {
        return source_settle(source);
    }
    const struct dead_letter *letter = connector_next_retry(source->connector);
    if (letter != NULL) {
        return source_retry(source, letter);
    }
    if (source->durable == source->end && source->cap > IDLE_BYTES_MAX) {
        free(source->queue);
        source->queue = NULL;
        source->durable = source->submitted = source->complete = source->end = source->cap = 0;
    }
    source_set_behind(source, source->full || source->backlog || source->snapshot != NULL ||
                                  source->open_count > 0);
    if (source->full) {
        connector_blocked(source->connector,
                          "its dead letters are full, so further messages stay upstream; run "
                          "'meshnode connector retry' or 'meshnode connector discard'");
    }
    return source_acknowledge(source) && record_wait(source->record, !source->full, NULL, 0, -1);
}

/* Returns the driver's next line, or NULL. Stopping here, and not at a letter, keeps the place
 * within a transaction that has more rejections than fit. */
static const char *source_read(struct source *source, size_t *len)
{
    const bool was_full = source->full;
    source->full = connector_letters_full(source->connector);
    if (was_full && !source->full) {
        connector_blocked(source->connector, NULL);
    }
    return source->full ? NULL : connector_line(source->connector, len);
}

static bool source_launch(struct source *source, bool has_run)
{
    struct claims *claims = &source->writer.claims;
    json_t *more = json_object();
    bool good = true;
    while (good && !claims_load(claims, has_run)) {
        good = source_recover(source, claims->error);
    }
    good = good && source_review_pauses(source) &&
           (source_greeting(claims, more) ||
            connector_retry(source->connector, "%s", claims->error->message)) &&
           connector_spawn(source->connector, source->position, more);
    json_decref(more);
    return good;
}

static void source_loop(struct source *source, bool resync)
{
    struct connector *connector = source->connector;
    const struct record_progress start = record_progress(source->record);
    source->skip = start.applied;
    if (start.position != NULL && (source->position = strdup(start.position)) == NULL) {
        (void)connector_retry(connector, "out of memory");
        return;
    }
    source->stored = start;
    source->stored.position = source->position;
    for (bool good = source_launch(source, resync || start.position != NULL || start.partial);
         good && connector_active(connector);) {
        size_t len = 0;
        const char *text = NULL;
        if (source_has_batch(source)) {
            good = source_step(source);
        } else {
            text = source_read(source, &len);
            good = text != NULL ? source_take(source, text, len) : source_idle(source);
        }
    }
    (void)source_settle(source);
    skip_prepare(source);
    if (record_is_rewound(source->record) && connector_retract_failure(connector)) {
        (void)connector_resync(connector,
                               "the driver cannot return to the position of the takeover");
    }
}

void source_run(struct connector *connector)
{
    struct source *source = calloc(1, sizeof *source);
    if (source == NULL) {
        (void)connector_retry(connector, "out of memory");
        return;
    }
    source->connector = connector;
    source->writer.space = connector->space;
    source->writer.claims = (struct claims){.connector = connector, .error = &source->writer.error};
    const bool resync = connector->resync;
    source->record = record_open(connector, NULL);
    if (source->record != NULL) {
        (void)sem_init(&source->finished, 0, 0); /* Cannot fail with these arguments. */
        source_loop(source, resync);
        (void)sem_destroy(&source->finished);
        record_close(source->record);
    }
    source_snapshot_free(source->snapshot);
    source_snapshot_free(source->aside);
    source_writer_fini(&source->writer);
    free(source->position);
    free(source->next_position);
    free(source->queue);
    free(source);
}
