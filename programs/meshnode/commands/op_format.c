/* SPDX-License-Identifier: Apache-2.0 */
/* Converts log operations to the operation names and JSON members that 'txn' accepts. */
#include "commands/op_format.h"

#include <string.h>

struct shown_op op_of_event(const meshsync_event *event, struct tables *tables)
{
    struct shown_op op = {.key = event->key,
                          .written = {.value = event->value, .hlc = event->hlc, .lsn = event->lsn},
                          .tables = tables,
                          .collection = event->collection != NULL ? event->collection : "",
                          .event = event->type};
    memcpy(op.written.actor, event->actor, sizeof event->actor);
    memcpy(op.written.device, event->device, sizeof event->device);
    return op;
}

const char *op_name(const struct shown_op *op)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    const bool fields = meshsync_entry_part(op->key, 1, part, &len) == MESHSYNC_OK;
    switch (op->event) {
    case MESHSYNC_EVENT_PUT: return op->type == MESHSYNC_MAP ? "mset" : "put";
    case MESHSYNC_EVENT_ADD: return "incr";
    case MESHSYNC_EVENT_SET_ADD: return "add";
    case MESHSYNC_EVENT_TOUCH: return "touch";
    case MESHSYNC_EVENT_ERASED: return "erased";
    case MESHSYNC_EVENT_DELETE:
    case MESHSYNC_EVENT_CLEAR:
        if (!fields) {
            return "del";
        }
        return op->type == MESHSYNC_SET ? "remove" : "mdel";
    case MESHSYNC_EVENT_RESET: return "del";
    }
    return "other";
}

bool op_set_operands(json_t *line, const struct shown_op *op)
{
    bool element = op->event == MESHSYNC_EVENT_SET_ADD || op->type == MESHSYNC_SET;
    json_t *parts = json_of_parts(op->key, 1);
    bool good = parts != NULL;
    if (good && json_array_size(parts) > 0) {
        good = element ? json_object_set(line, "value", json_array_get(parts, 0)) == 0
                       : json_object_set(line, "field", parts) == 0;
    }
    json_decref(parts);
    if (op->event == MESHSYNC_EVENT_ADD) {
        return good && json_put(line, "delta", json_of_i64(op->written.value.integer));
    }
    return good;
}

bool op_set(json_t *line, const struct shown_op *op)
{
    bool good = json_put(line, "op", json_string(op_name(op))) &&
                json_put(line, "key", key_json(op->tables, op->collection, op->key)) &&
                op_set_operands(line, op);
    if (op->event == MESHSYNC_EVENT_PUT) {
        struct shown_row shown;
        good = good && json_set_value(line, &op->written.value);
        show_written(op->tables, op->collection, op->key, &op->written, &shown);
        return shown_set(line, &shown) && good;
    }
    return good;
}

static bool op_set_text(json_t *line, const char *name, const char *text)
{
    return text == NULL || json_put(line, name, json_of_bytes(meshsync_bytes_of(text)));
}

bool op_set_lineage(json_t *line, const meshsync_lineage *lineage)
{
    bool good = op_set_text(line, "why", lineage->why) && op_set_text(line, "job", lineage->job) &&
                op_set_text(line, "run", lineage->run);
    if (good && lineage->inputs_count > 0) {
        json_t *inputs = json_array();
        for (size_t i = 0; i < lineage->inputs_count; i++) {
            good = json_array_append_new(
                       inputs, json_of_bytes(meshsync_bytes_of(lineage->inputs[i]))) == 0 &&
                   good;
        }
        good = json_put(line, "inputs", inputs) && good;
    }
    if (good && lineage->notes_count > 0) {
        json_t *notes = json_object();
        for (size_t i = 0; i < lineage->notes_count; i++) {
            good = op_set_text(notes, lineage->notes[i].name, lineage->notes[i].text) && good;
        }
        good = json_put(line, "notes", notes) && good;
    }
    return good;
}
