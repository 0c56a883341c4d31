/* SPDX-License-Identifier: Apache-2.0 */
/* The format of connectors' records and of their standbys' receipts. */
#include "connect/record_store.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "base/utf8.h"

/* Changes searched for an owner's last write. A running owner repairs each foreign write. */
enum { RECORD_HISTORY_MAX = 64 };
/* Changes searched for a lineage, which a sink with a backlog does once per attempt. */
enum { RECORD_LINEAGE_STEPS_MAX = 4096 };

static const json_int_t number_max = INT64_C(1) << 53;

bool record_id_at(const struct connector *connector, const char *id, uint32_t index,
                  char earlier[RECORD_ID_BYTES])
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    size_t len = 0;
    if (sodium_hex2bin(device, sizeof device, id, strlen(id), NULL, &len, NULL) != 0 ||
        len != sizeof device ||
        (index > 0 && meshsync_access_previous_at(connector->space, device, index - 1, device,
                                                  NULL) != MESHSYNC_OK)) {
        return false;
    }
    meshsync_hex_format(device, sizeof device, earlier);
    return true;
}

bool record_same_node(const struct connector *connector, const char *id, const char *earlier)
{
    char found[RECORD_ID_BYTES];
    for (uint32_t age = 0; record_id_at(connector, id, age, found); age++) {
        if (strcmp(found, earlier) == 0) {
            return true;
        }
    }
    return false;
}

bool record_same_origin(const struct connector *connector, const char *id, const char *other)
{
    char first[RECORD_ID_BYTES] = "";
    uint32_t age = 0;
    while (record_id_at(connector, id, age, first)) {
        age++;
    }
    return record_same_node(connector, other, first);
}

size_t record_rank(const struct connector *connector, const char *id)
{
    const struct connector_settings *settings = connector->settings;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    uint8_t key[sizeof device];
    char found[RECORD_ID_BYTES];
    meshsync_status status = meshsync_hex_parse(id, device, sizeof device, NULL);
    for (uint32_t age = 0; settings->nodes.count > 0 && status == MESHSYNC_OK; age++) {
        meshsync_hex_format(age == 0 ? device : key, sizeof key, found);
        for (size_t i = 0; i < settings->nodes.count; i++) {
            if (strncmp(found, settings->nodes.items[i], strlen(settings->nodes.items[i])) == 0) {
                return i;
            }
        }
        status = meshsync_access_inherited_at(connector->space, device, age, key, NULL);
    }
    return CONNECTOR_NODES_MAX;
}

void record_value_fini(struct record_value *value)
{
    free(value->position);
    json_decref(value->cursors);
    *value = (struct record_value){.serial = 0};
}

void record_view_fini(struct record_view *view)
{
    record_value_fini(&view->value);
    record_value_fini(&view->other);
    free(view->context);
    *view = (struct record_view){.hlc = 0};
}

uint64_t record_serial_next(uint64_t serial)
{
    return serial < (uint64_t)number_max ? serial + 1 : serial;
}

static meshsync_status store_no_memory(meshsync_error *error)
{
    return daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

/* Moves the position out of `text`. It is kept as text, because its numbers may have any size. */
static meshsync_status value_take_position(char *text, struct record_value *value)
{
    static const char wanted[] = "\"position\"";
    struct msy_json_scan scan = {.at = text, .end = text + strlen(text)};
    struct msy_json_span name;
    struct msy_json_span member;
    while (msy_json_member(&scan, &name, &member)) {
        if (name.len != strlen(wanted) || memcmp(name.at, wanted, name.len) != 0) {
            continue;
        }
        if (member.len > CONNECTOR_POSITION_BYTES_MAX ||
            memchr(member.at, '\n', member.len) != NULL) {
            break;
        }
        if (member.at[0] != 'n') {
            value->position = strndup(member.at, member.len);
            if (value->position == NULL) {
                return MESHSYNC_E_NO_MEMORY;
            }
        }
        char *at = text + (member.at - text);
        memset(at, ' ', member.len);
        at[0] = '0';
        return MESHSYNC_OK;
    }
    return MESHSYNC_E_INVALID;
}

static struct record_count value_take_count(const json_t *json)
{
    uint64_t numbers[8];
    for (size_t i = 0; i < 8; i++) {
        const json_int_t number = json_integer_value(json_array_get(json, i));
        numbers[i] = number > 0 ? (uint64_t)number : 0;
    }
    return (struct record_count){numbers[0],
                                 numbers[1],
                                 numbers[2],
                                 numbers[3],
                                 {numbers[4], numbers[5], numbers[6], numbers[7]}};
}

static meshsync_status value_take_members(const char *text, size_t len, struct record_value *value)
{
    const char *owner = "";
    json_int_t serial = 0;
    json_int_t applied = 0;
    json_int_t unreached = 0;
    int partial = 0;
    int released = 0;
    json_t *cursors = NULL;
    json_t *json = json_loadb(text, len, JSON_REJECT_DUPLICATES, NULL);
    const bool good = json_unpack(json, "{s:s,s:I,s?I,s?b,s?b,s?I,s?o}", "owner", &owner, "serial",
                                  &serial, "applied", &applied, "partial", &partial, "released",
                                  &released, "unreached", &unreached, "cursors", &cursors) == 0 &&
                      strcmp(owner, value->owner) == 0 && serial > 0 && serial <= number_max &&
                      applied >= 0 && unreached >= 0 &&
                      (cursors == NULL || json_is_object(cursors));
    value->serial = (uint64_t)serial;
    value->applied = (uint64_t)applied;
    value->unreached = (uint64_t)unreached;
    value->partial = partial != 0;
    value->released = released != 0;
    value->rewound = json_is_true(json_object_get(json, "rewound"));
    value->metered = json_is_true(json_object_get(json, "metered"));
    const json_int_t patience_ms = json_integer_value(json_object_get(json, "patience_ms"));
    value->patience_ms =
        patience_ms > 0 && patience_ms <= RECORD_PATIENCE_MS_MAX ? (uint64_t)patience_ms : 0;
    value->count = value_take_count(json_object_get(json, "counted"));
    value->cursors = json_incref(cursors);
    json_decref(json);
    return good ? MESHSYNC_OK : MESHSYNC_E_INVALID;
}

/* Leaves *value empty unless `stored` is a record that names its own writer as the owner. */
static meshsync_status value_parse(const meshsync_value *stored, const uint8_t *device,
                                   struct record_value *value, meshsync_error *error)
{
    const size_t len = stored->bytes.len;
    *value = (struct record_value){.serial = 0};
    if (stored->type != MESHSYNC_VALUE_JSON || len == 0 || len > RECORD_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    char *text = calloc(1, len + 1);
    if (text == NULL) {
        return store_no_memory(error);
    }
    memcpy(text, stored->bytes.data, len);
    meshsync_hex_format(device, MESHSYNC_NODE_ID_BYTES, value->owner);
    meshsync_status status = value_take_position(text, value);
    status = status == MESHSYNC_OK ? value_take_members(text, len, value) : status;
    free(text);
    if (status != MESHSYNC_OK) {
        record_value_fini(value);
    }
    return status == MESHSYNC_E_NO_MEMORY ? store_no_memory(error) : MESHSYNC_OK;
}

/* Returns a string that the caller frees, or NULL. */
static char *value_format(const struct record_value *value)
{
    const char *position = value->position != NULL ? value->position : "null";
    char *cursors = value->cursors != NULL ? json_dumps(value->cursors, JSON_COMPACT) : NULL;
    char applied[48] = "";
    char unreached[48] = "";
    char resumed[88] = "";
    char counted[112 + sizeof resumed] = "";
    const struct record_count *count = &value->count;
    if (count->resumed.gap_ms != 0) {
        (void)snprintf(resumed, sizeof resumed, ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64,
                       count->resumed.gap_ms, count->resumed.id, count->resumed.written_ms,
                       count->resumed.serial);
    }
    if (count->id != 0) {
        (void)snprintf(counted, sizeof counted,
                       ",\"counted\":[%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 "%s]",
                       count->id, count->cancelled, count->parent, count->mark, resumed);
    }
    char patience[48] = "";
    if (value->patience_ms != 0) {
        (void)snprintf(patience, sizeof patience, ",\"patience_ms\":%" PRIu64, value->patience_ms);
    }
    if (value->applied != 0) {
        (void)snprintf(applied, sizeof applied, ",\"applied\":%" PRIu64, value->applied);
    }
    if (value->unreached != 0) {
        (void)snprintf(unreached, sizeof unreached, ",\"unreached\":%" PRIu64, value->unreached);
    }
    const size_t size =
        368 + sizeof counted + strlen(position) + (cursors != NULL ? strlen(cursors) : 0);
    char *text = value->cursors == NULL || cursors != NULL ? malloc(size) : NULL;
    if (text != NULL) {
        (void)snprintf(
            text, size,
            "{\"owner\":\"%s\",\"serial\":%" PRIu64 ",\"position\":%s%s%s%s%s%s%s%s%s%s%s}",
            value->owner, value->serial, position, applied, counted, patience,
            value->partial ? ",\"partial\":true" : "", value->released ? ",\"released\":true" : "",
            value->rewound ? ",\"rewound\":true" : "", value->metered ? ",\"metered\":true" : "",
            unreached, cursors != NULL ? ",\"cursors\":" : "", cursors != NULL ? cursors : "");
    }
    free(cursors);
    return text;
}

/* Leaves *entry without siblings if the key is absent. The caller closes *snapshot. */
static meshsync_status store_get(const struct connector *connector, const char *key,
                                 meshsync_snapshot **snapshot, meshsync_entry *entry,
                                 meshsync_error *error)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {&part, 1};
    *entry = (meshsync_entry){.kind = 0};
    meshsync_status status = meshsync_snapshot_open(connector->space, snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_get(*snapshot, RECORD_COLLECTION, &path, entry, error);
    if (status != MESHSYNC_OK || entry->kind != 0) {
        entry->siblings_count = 0;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Lower is better. */
static size_t value_order(const struct connector *connector, const struct record_value *value)
{
    return value->released ? SIZE_MAX : record_rank(connector, value->owner);
}

static void value_abridge(const struct record_value *value, char *text, size_t size)
{
    (void)snprintf(text, size, "%s", value->position != NULL ? value->position : "null");
    text[msy_utf8_prefix(text, strlen(text))] = '\0';
}

static void store_alarm(const struct connector *connector, const char *text)
{
    if (meshsync_node_alarm(connector->node, text, NULL) != MESHSYNC_OK) {
        connector_log(connector, MESHSYNC_LOG_WARN, "%s", text);
    }
}

void record_report_overlap(const struct connector *connector, const struct record_value *kept,
                           const struct record_value *lost, bool exact)
{
    char position[33];
    char other[sizeof position];
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    value_abridge(kept, position, sizeof position);
    value_abridge(lost, other, sizeof other);
    (void)snprintf(text, sizeof text,
                   "%.64s: lost commits up to position %s have arrived, so their messages are read "
                   "twice; %s; continuing at %s",
                   connector->settings->label, other,
                   exact ? "increments count once" : "check its counters", position);
    store_alarm(connector, text);
    if (!exact && kept->count.id != 0) {
        (void)snprintf(
            text, sizeof text,
            "%.64s: correct its counters with 'meshnode incr'; or, if the upstream system is idle "
            "and has all messages, delete them and run 'meshnode connector resync'",
            connector->settings->label);
        store_alarm(connector, text);
    }
}

void record_report_doubt(const struct connector *connector)
{
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    (void)snprintf(
        text, sizeof text,
        "%.64s: compaction may have hidden lost commits; if its record in " RECORD_COLLECTION
        " was ever deleted or erased, check its counters",
        connector->settings->label);
    store_alarm(connector, text);
}

/* Takes ownership of a sibling. Every node with the same `nodes` chooses the same one. */
static void view_merge(const struct connector *connector, struct record_view *view,
                       struct record_value *value)
{
    const uint64_t before = view->value.serial;
    const uint64_t highest = value->serial > before ? value->serial : before;
    view->overlap = before != 0;
    view->others += before != 0 ? 1 : 0;
    record_value_fini(&view->other);
    view->rivals = view->rivals ||
                   (before != 0 && !record_same_origin(connector, value->owner, view->value.owner));
    if (before == 0 || value_order(connector, value) <= value_order(connector, &view->value)) {
        view->other = view->value;
        view->value = *value;
    } else {
        view->other = *value;
    }
    view->value.serial = highest;
}

/* Takes ownership of a further sibling from one change. Only an undo writes several, so they are
 * no new overlap. The later one serves if the history has nothing better. */
static void view_merge_undone(struct record_view *view, struct record_value *value)
{
    const uint64_t gap_ms = view->value.count.resumed.gap_ms;
    view->altered = true;
    if (value->count.resumed.gap_ms != gap_ms ? value->count.resumed.gap_ms > gap_ms
                                              : value->serial > view->value.serial) {
        record_value_fini(&view->value);
        view->value = *value;
    } else {
        record_value_fini(value);
    }
}

/* Like value_parse(), and also ignores other nodes' writes to the key of a single node. */
static meshsync_status view_parse(const char *key, const meshsync_value *stored,
                                  const uint8_t *device, struct record_value *value,
                                  meshsync_error *error)
{
    const char *last = strrchr(key, '/') + 1;
    const meshsync_status status = value_parse(stored, device, value, error);
    if (last != strchr(key, '/') + 1 && strncmp(last, value->owner, strlen(last)) != 0) {
        record_value_fini(value);
    }
    return status;
}

/* Finds the highest serial, which neither an undo nor an import can produce. */
static meshsync_status view_recover(meshsync_history *history, const char *key,
                                    struct record_view *view, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    uint64_t later = 0;
    size_t steps = 0; /* Serials in sequence show that an owner wrote them. */
    for (size_t i = 0; status == MESHSYNC_OK && steps < 2 && i < RECORD_HISTORY_MAX; i++) {
        meshsync_history_change change = {.size = sizeof change};
        struct record_value value = {.serial = 0};
        status = meshsync_history_next(history, &change, error);
        if (status == MESHSYNC_OK && change.excluded == 0 && change.ops_count > 0) {
            status = view_parse(key, &change.ops[change.ops_count - 1].value, change.device, &value,
                                error);
            view->altered = view->altered || view->value.serial == 0; /* It may be erased. */
        }
        view->excluded = view->excluded || change.excluded != 0;
        steps = value.serial != 0 && value.serial + 1 == later ? steps + 1 : 0;
        later = value.serial;
        if (value.serial > view->value.serial) {
            record_value_fini(&view->value);
            view->value = value;
            view->value.written_ms = change.hlc >> 16;
            view->hlc = change.hlc;
            view->altered = true;
        } else {
            record_value_fini(&value);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status view_fill(const struct connector *connector, const char *key,
                                 struct record_view *view, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = store_get(connector, key, &snapshot, &entry, error);
    if (status == MESHSYNC_OK && entry.context.len > 0) {
        view->context = malloc(entry.context.len);
        if (view->context != NULL) {
            memcpy(view->context, entry.context.data, entry.context.len);
            view->context_len = entry.context.len;
        } else {
            status = store_no_memory(error);
        }
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        meshsync_sibling sibling;
        struct record_value value = {.serial = 0};
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        if (status == MESHSYNC_OK) {
            status = view_parse(key, &sibling.value, sibling.device, &value, error);
        }
        if (value.serial != 0 && !view->overlap && sibling.hlc == view->hlc &&
            sibling.lsn == view->last_lsn && strcmp(value.owner, view->value.owner) == 0) {
            value.written_ms = view->value.written_ms;
            view_merge_undone(view, &value);
        } else if (value.serial != 0) {
            view->hlc = sibling.hlc;
            value.written_ms = sibling.hlc >> 16;
            if (view->first_lsn == 0 || sibling.lsn < view->first_lsn) {
                view->first_lsn = sibling.lsn;
            }
            view->last_lsn = sibling.lsn > view->last_lsn ? sibling.lsn : view->last_lsn;
            view_merge(connector, view, &value);
        } else {
            view->altered = true;
        }
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

/* An undo of lost commits also replaces their sibling. If the source's last change in the log is no
 * sibling, but an earlier one still is, the two overlap. */
static meshsync_status view_find_undone(const struct connector *connector,
                                        meshsync_history *history, struct record_view *view,
                                        meshsync_error *error)
{
    struct record_value lost = {.serial = 0}, kept = {.serial = 0};
    meshsync_history_change change = {.size = sizeof change, .lsn = UINT64_MAX};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && kept.serial == 0 && change.lsn > view->first_lsn &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK) {
        const bool sibling = change.lsn == view->first_lsn || change.lsn == view->last_lsn;
        if (sibling || lost.serial == 0) {
            status = record_change_value(connector, &change, sibling ? &kept : &lost, error);
        }
    }
    if (status == MESHSYNC_OK && kept.serial != 0 && lost.count.id != 0 &&
        strcmp(kept.owner, lost.owner) == 0) {
        record_value_fini(&view->value);
        view->others = 0;
        view_merge(connector, view, &lost);
        view_merge(connector, view, &kept);
    } else {
        record_value_fini(&lost);
        record_value_fini(&kept);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status record_read(const struct connector *connector, const char *key, bool recover,
                            struct record_view *view, meshsync_error *error)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {&part, 1};
    meshsync_history *history = NULL, *second = NULL;
    record_view_fini(view);
    /* The history is opened first, so that it has no write that is newer than the siblings. */
    meshsync_status status =
        recover ? meshsync_history_open(connector->space, RECORD_COLLECTION, &path, &history, error)
                : MESHSYNC_OK;
    if (history != NULL && connector->settings->role == CONNECTOR_SOURCE &&
        connector->settings->nodes.count <= 1) {
        status = meshsync_history_open(connector->space, RECORD_COLLECTION, &path, &second, error);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = view_fill(connector, key, view, error);
    }
    if (status == MESHSYNC_OK && second != NULL && view->first_lsn != 0 && view->others <= 1 &&
        !view->rivals) {
        status = view_find_undone(connector, second, view, error);
    }
    meshsync_history_close(second);
    if (status == MESHSYNC_OK && history != NULL && !view->overlap) {
        status = view_recover(history, key, view, error);
    }
    meshsync_history_close(history);
    return status;
}

static meshsync_status store_put(meshsync_txn *txn, const char *key, const char *text,
                                 const meshsync_condition *condition, meshsync_error *error)
{
    if (text == NULL) {
        return store_no_memory(error);
    }
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {&part, 1};
    const meshsync_value value = meshsync_value_json(text);
    const meshsync_status status = meshsync_txn_set_ttl(txn, MESHSYNC_TTL_NONE, error);
    return status == MESHSYNC_OK
               ? meshsync_txn_put(txn, RECORD_COLLECTION, &path, &value, condition, error)
               : status;
}

static meshsync_status store_commit(const struct connector *connector, const char *key,
                                    const char *text, const meshsync_condition *condition,
                                    meshsync_error *error)
{
    /* A lineage keeps the write out of other threads' changes, which sinks would skip as echoes. */
    const meshsync_lineage lineage = {.size = sizeof lineage, .job = connector->settings->label};
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(connector->space, &txn, error);
    status = status == MESHSYNC_OK ? meshsync_txn_explain(txn, &lineage, error) : status;
    status = status == MESHSYNC_OK ? store_put(txn, key, text, condition, error) : status;
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

meshsync_status record_stage(meshsync_txn *txn, const char *key, const struct record_value *value,
                             const struct record_view *view, meshsync_error *error)
{
    const meshsync_condition condition = {
        {view->context, view->context_len}, MESHSYNC_IF_CONTEXT, 0};
    char *text = value_format(value);
    const meshsync_status status = store_put(txn, key, text, &condition, error);
    free(text);
    return status;
}

meshsync_status record_write(const struct connector *connector, const char *key,
                             const struct record_value *value, const struct record_view *view,
                             meshsync_error *error)
{
    /* The context of an unused key supersedes nothing. */
    struct record_view unused = {.hlc = 0};
    meshsync_status status =
        view == NULL ? view_fill(connector, "unused", &unused, error) : MESHSYNC_OK;
    const struct record_view *seen = view != NULL ? view : &unused;
    const meshsync_condition condition = {{seen->context, seen->context_len},
                                          view != NULL ? MESHSYNC_IF_CONTEXT
                                                       : MESHSYNC_WITH_CONTEXT,
                                          0};
    struct record_value alone = *value;
    alone.count.parent = alone.count.mark = 0; /* This commit has no increments. */
    char *text = value_format(&alone);
    status = status == MESHSYNC_OK ? store_commit(connector, key, text, &condition, error) : status;
    free(text);
    record_view_fini(&unused);
    return status;
}

meshsync_status record_change_value(const struct connector *connector,
                                    const meshsync_history_change *change,
                                    struct record_value *value, meshsync_error *error)
{
    *value = (struct record_value){.serial = 0};
    meshsync_status status = MESHSYNC_OK;
    if (change->excluded == 0 && change->ops_count > 0 && change->lineage != NULL &&
        change->lineage->job != NULL &&
        strcmp(change->lineage->job, connector->settings->label) == 0) {
        status =
            value_parse(&change->ops[change->ops_count - 1].value, change->device, value, error);
    }
    value->written_ms = change->hlc >> 16;
    return status;
}

uint64_t record_event_serial(const meshsync_event *event)
{
    struct record_value value;
    meshsync_error error;
    const uint64_t serial =
        value_parse(&event->value, event->device, &value, &error) == MESHSYNC_OK ? value.serial : 0;
    record_value_fini(&value);
    return serial;
}

bool record_is_foreign(const struct connector *connector, const char *key, uint64_t lsn)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {&part, 1};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change, .lsn = UINT64_MAX};
    meshsync_status status =
        meshsync_history_open(connector->space, RECORD_COLLECTION, &path, &history, NULL);
    for (size_t i = 0; status == MESHSYNC_OK && change.lsn > lsn && i < RECORD_LINEAGE_STEPS_MAX;
         i++) {
        status = meshsync_history_next(history, &change, NULL);
    }
    const bool foreign = status == MESHSYNC_OK && change.lsn == lsn &&
                         (change.lineage == NULL || change.lineage->job == NULL ||
                          strncmp(change.lineage->job, "source/", strlen("source/")) != 0);
    meshsync_history_close(history);
    return foreign;
}

static const char *receipt_key(const struct connector *connector, const char *id, char *key)
{
    (void)snprintf(key, RECORD_KEY_BYTES, "standby/%s/%.16s", connector->settings->label, id);
    return key;
}

static void receipt_parse(const meshsync_sibling *sibling, const char *id,
                          struct record_receipt *receipt)
{
    const meshsync_bytes text = sibling->value.bytes;
    char writer[RECORD_ID_BYTES];
    const char *cursor = "";
    json_int_t serial = 0;
    struct record_receipt found = {.lsn = sibling->lsn};
    meshsync_hex_format(sibling->device, sizeof sibling->device, writer);
    if (strcmp(writer, id) != 0 || sibling->value.type != MESHSYNC_VALUE_JSON ||
        text.len > RECORD_BYTES_MAX) {
        return;
    }
    json_t *json = json_loadb((const char *)text.data, text.len, 0, NULL);
    if (json_unpack(json, "{s:I,s:s}", "serial", &serial, "cursor", &cursor) == 0 && serial >= 0 &&
        meshsync_cursor_parse(cursor, &found.cursor, NULL) == MESHSYNC_OK) {
        found.serial = (uint64_t)serial;
        found.probe = json_is_true(json_object_get(json, "probe"));
        *receipt = found;
    }
    json_decref(json);
}

meshsync_status record_receipt_read(const struct connector *connector, const char *id,
                                    struct record_receipt *receipt, meshsync_error *error)
{
    char key[RECORD_KEY_BYTES];
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    *receipt = (struct record_receipt){.lsn = 0};
    meshsync_status status =
        store_get(connector, receipt_key(connector, id, key), &snapshot, &entry, error);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        meshsync_sibling sibling;
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        if (status == MESHSYNC_OK) {
            receipt_parse(&sibling, id, receipt);
        }
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

meshsync_status record_receipt_write(const struct connector *connector, const char *id,
                                     const struct record_receipt *receipt, meshsync_error *error)
{
    char key[RECORD_KEY_BYTES];
    char cursor[2 * MESHSYNC_CURSOR_BYTES_MAX];
    char text[sizeof cursor + 64];
    meshsync_cursor_format(&receipt->cursor, cursor);
    (void)snprintf(text, sizeof text, "{\"serial\":%" PRIu64 ",\"cursor\":\"%s\"%s}",
                   receipt->serial, cursor, receipt->probe ? ",\"probe\":true" : "");
    return store_commit(connector, receipt_key(connector, id, key), text, NULL, error);
}
