/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the dead letters of a source, and retries those that hold an operation. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/letters.h"
#include "connect/source.h"
#include "doctor/findings.h"

#define RETRY_WHY "retry of a dead letter"

/* Appends a member as text, and returns the end. Only a valid string differs from its JSON. */
static char *letter_append(char *out, const struct source_line *line, enum source_member member)
{
    const struct msy_json_span span = source_member(line, member);
    size_t len = 0;
    if (span.at[0] != '"' || !msy_json_decode(span, out, &len) || strlen(out) != len) {
        len = span.len;
        memcpy(out, span.at, len);
        out[len] = '\0';
    }
    return out + len;
}

bool source_reject(struct source *source, const struct source_line *line)
{
    const struct source_writer *writer = &source->writer;
    struct table_key key;
    struct owned_bytes raw = {.memory = NULL};
    char *text = malloc(line->len);
    if (text == NULL) {
        return connector_retry(source->connector, "out of memory");
    }
    struct dead_letter letter = {.id = text,
                                 .reason = writer->error.message,
                                 .whole = source->consumes && !source->connector->skip.isolated,
                                 .message = {(const uint8_t *)line->text, line->len}};
    if (line->kind == SOURCE_REJECT) {
        const struct msy_json_span given = source_member(line, MEMBER_RAW);
        json_t *json = source_member_json(line, MEMBER_RAW);
        char *reason = letter_append(text, line, MEMBER_MAIN) + 1;
        (void)letter_append(reason, line, MEMBER_REASON);
        letter.reason = reason;
        letter.message = bytes_from_json(json, &raw) == NULL
                             ? raw.bytes
                             : (meshsync_bytes){(const uint8_t *)given.at, given.len};
        json_decref(json);
    } else if (source_has(line, MEMBER_ID)) {
        (void)letter_append(text, line, MEMBER_ID);
    } else {
        char *slash = letter_append(text, line, MEMBER_COLLECTION);
        *slash = '/';
        (void)letter_append(slash + 1, line, MEMBER_KEY);
    }
    if (line->kind != SOURCE_REJECT && writer->key.bytes.data != NULL &&
        writer->key.bytes.len <= MESHSYNC_PATH_BYTES_MAX) {
        letter.collection = writer->target->name;
        letter.key =
            key_to_text(&writer->target->tables, letter.collection, writer->key.bytes, &key);
    }
    const bool good = connector_reject(source->connector, &letter);
    owned_bytes_fini(&raw);
    free(text);
    return good;
}

bool source_note_delete(struct source *source, const struct source_line *line)
{
    struct source_target *target = source->writer.target;
    struct table_key text;
    if (line->kind != SOURCE_DEL && line->kind != SOURCE_MDEL && line->kind != SOURCE_REMOVE &&
        !source_has(line, MEMBER_FROM)) {
        return true;
    }
    const meshsync_bytes key =
        key_to_text(&target->tables, target->name, source->writer.from.bytes, &text);
    return connector_outdate_letters(source->connector, target->name, &key);
}

bool source_base_was_refused(const struct source *source)
{
    const struct connector *connector = source->connector;
    struct source_target *target = source->writer.target;
    struct table_key text;
    json_t *key =
        json_of_bytes(key_to_text(&target->tables, target->name, source->writer.from.bytes, &text));
    meshsync_error error;
    struct letters list;
    bool found = false;
    /* After an error the source resyncs, which is always correct. */
    meshsync_status status =
        letters_list(connector->node, connector->settings->label, &list, &error);
    for (size_t i = list.count; i > 0 && status == MESHSYNC_OK && !found; i--) {
        json_t *letter = NULL;
        status = letters_read(connector->node, &list.items[i - 1], &letter, &error);
        found = json_equal(json_object_get(letter, "key"), key) != 0 &&
                strcmp(json_text_at(letter, "collection"), target->name) == 0;
        json_decref(letter);
    }
    letters_fini(&list);
    json_decref(key);
    return found;
}

/* Raises *time_us to the time of a key's last change. A retry counts as made at the time of its
 * letter, so that the letters of one key apply in their order, and only once. */
static bool retry_last_change(struct source_writer *writer, meshsync_bytes key, uint64_t *time_us)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_history_open(writer->space, writer->target->name,
                                                   &(meshsync_path){&key, 1}, &history, &error);
    status = status == MESHSYNC_OK ? meshsync_history_next(history, &change, &error) : status;
    if (status == MESHSYNC_OK) {
        const meshsync_lineage *lineage = change.lineage;
        uint64_t found_us = 0;
        if (change.local == 0 || lineage->why == NULL || strcmp(lineage->why, RETRY_WHY) != 0 ||
            lineage->run == NULL || !parse_u64(lineage->run, UINT64_MAX, &found_us)) {
            found_us = ((change.hlc >> 16) + 1) * 1000;
        }
        *time_us = found_us > *time_us ? found_us : *time_us;
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ||
           row_check(&writer->error, status, &error);
}

/* Returns true if the letter's operation is now in the store. Otherwise sets writer.error. */
static bool retry_apply(struct source *source, const struct dead_letter *letter,
                        meshsync_token *token)
{
    struct source_writer *writer = &source->writer;
    struct source_line line;
    char text[JSON_MESSAGE_BYTES];
    uint64_t changed_us = 0;
    /* Without a collection, the message may be anyone's text that looks like an operation. */
    if (letter->collection == NULL ||
        !source_line_parse((const char *)letter->message.data, letter->message.len, &line, text) ||
        line.kind >= SOURCE_COMMIT) {
        return source_error(writer, MESHSYNC_E_INVALID, "it holds no valid operation");
    }
    if (letter->outdated) {
        return source_error(writer, MESHSYNC_E_CONFLICT, "its key may have been deleted since");
    }
    writer->round++;
    if (!source_locate(writer, &line) || !source_may_change(writer, &line) ||
        !retry_last_change(writer, writer->key.bytes, &changed_us) ||
        !retry_last_change(writer, writer->from.bytes, &changed_us)) {
        return false;
    }
    if (changed_us >= letter->time_us) {
        return changed_us == letter->time_us ||
               source_error(writer, MESHSYNC_E_CONFLICT, "its key has changed since");
    }
    (void)snprintf(text, sizeof text, "%" PRIu64, letter->time_us);
    const meshsync_lineage lineage = {.size = sizeof lineage,
                                      .why = RETRY_WHY,
                                      .job = source->connector->settings->label,
                                      .run = text};
    meshsync_txn *txn = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    /* The record is unchanged, but fences a replaced owner and marks the change for a bridge. */
    if (!row_check(&writer->error, meshsync_txn_begin(writer->space, &txn, &error), &error) ||
        !row_check(&writer->error, meshsync_txn_explain(txn, &lineage, &error), &error) ||
        !source_write(writer, txn, &line) ||
        !row_check(&writer->error, record_put(source->record, txn, &source->stored, &error),
                   &error)) {
        meshsync_txn_abort(txn);
        return false;
    }
    return row_check(&writer->error, meshsync_txn_commit(txn, NULL, token, &error), &error);
}

bool source_retry(struct source *source, const struct dead_letter *letter)
{
    struct connector *connector = source->connector;
    meshsync_token token = {.len = 0};
    if (!retry_apply(source, letter, &token)) {
        connector_log(connector, MESHSYNC_LOG_WARN,
                      "dead letter %.200s stays: %s; send the message again upstream, or resync",
                      letter->id, source->writer.error.message);
        return true;
    }
    return (token.len == 0 || record_committed(source->record, &token)) &&
           connector_delivered(connector, letter);
}
