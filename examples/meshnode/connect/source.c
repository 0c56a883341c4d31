/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a source: queues the driver's lines, decides when to commit, and sends acknowledgements. */
#include "connect/source.h"

#include <stdlib.h>
#include <string.h>

#include "audit/local.h"

enum {
    /* A transaction with more text is oversize, even if escapes make up most of it. */
    OPEN_BYTES_MAX = CONNECTOR_LINE_BYTES_MAX + MESHSYNC_TXN_BYTES_MAX,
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
    *item = (struct source_item){
        .line = *line, .next = size, .before = source->queued_bytes, .applied = applied};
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
    if (line->kind == SOURCE_INCR && record_has_standbys(source->record)) {
        return source_drain(source) &&
               connector_fail(source->connector,
                              "a failover could repeat an incr: put the total, or remove 'nodes'");
    }
    source->open_bytes += line->len;
    return ++source->open_count <= source->skip ||
           queue_add(source, line, source->snapshot != NULL ? 0 : source->open_count);
}

static bool take_commit(struct source *source, const struct source_line *line)
{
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
    source_snapshot_free(source->snapshot);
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
    return *dropped || source_recover(source, &writer->error);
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
    while (good && !source_declare(writer, name, line)) {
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

static bool source_take(struct source *source, const char *text, size_t len)
{
    struct source_line line;
    char problem[JSON_MESSAGE_BYTES];
    if (!source_line_parse(text, len, &line, problem)) {
        return take_malformed(source, problem);
    }
    switch ((int)line.kind) {
    case SOURCE_COMMIT: return take_commit(source, &line);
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
        return record_wait(source->record, false, &output, 1, -1);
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
    source_set_behind(source,
                      source->backlog || source->snapshot != NULL || source->open_count > 0);
    return source_acknowledge(source) && record_wait(source->record, true, NULL, 0, -1);
}

static void source_loop(struct source *source)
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
    for (bool good = connector_spawn(connector, start.position);
         good && connector_active(connector);) {
        size_t len = 0;
        const char *text = NULL;
        if (source_has_batch(source)) {
            good = source_step(source);
        } else {
            text = connector_line(connector, &len);
            good = text != NULL ? source_take(source, text, len) : source_idle(source);
        }
    }
    (void)source_settle(source);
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
    source->record = record_open(connector, NULL);
    if (source->record != NULL) {
        (void)sem_init(&source->finished, 0, 0); /* Cannot fail with these arguments. */
        source_loop(source);
        (void)sem_destroy(&source->finished);
        record_close(source->record);
    }
    source_snapshot_free(source->snapshot);
    source_writer_fini(&source->writer);
    free(source->position);
    free(source->next_position);
    free(source->queue);
    free(source);
}
