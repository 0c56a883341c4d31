/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the JSON rows of 'import' and the JSON lines of 'txn' into writes in a transaction. */
#include "import_export/rows.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ROW_DUE_MS_MIN INT64_C(100000000000) /* March 1973 in Unix milliseconds. */

bool row_fail(struct row_error *error, const char *member, const char *message)
{
    error->status = message == value_too_large ? MESHSYNC_E_LIMIT : MESHSYNC_E_INVALID;
    error->reason =
        message == value_too_large ? MESHSYNC_REASON_VALUE_TOO_LARGE : MESHSYNC_REASON_NONE;
    (void)snprintf(error->message, sizeof error->message, "\"%.64s\" %s", member, message);
    return false;
}

bool row_check(struct row_error *error, meshsync_status status, const meshsync_error *from)
{
    if (status == MESHSYNC_OK) {
        return true;
    }
    error->status = status;
    error->reason = from->status == status ? meshsync_error_reason(from) : MESHSYNC_REASON_NONE;
    (void)snprintf(error->message, sizeof error->message, "%s",
                   from->status == status && from->message[0] != '\0' ? from->message
                                                                      : meshsync_strerror(status));
    return false;
}

static bool row_is_object(const json_t *json, const char *name, struct row_error *error)
{
    return json_is_object(json) ||
           row_fail(error, name,
                    json_is_deferred(json, '{') ? "has more than 65,536 members: split it"
                                                : "is not a JSON object");
}

static bool row_put(struct row_target *target, const struct field_path *fields,
                    const meshsync_value *value, struct row_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    const meshsync_path path = field_path_get(fields);
    bool before = false;
    if (target->tables != NULL &&
        !row_check(error, row_value_check(target->tables, target->collection, &path, value),
                   &target->tables->error)) {
        return false;
    }
    target->ops_count++;
    target->has_files = target->has_files || value->type == MESHSYNC_VALUE_CONTENT;
    meshsync_status status = meshsync_txn_put(target->txn, target->collection, &path, value,
                                              &target->condition, &failure);
    if (status == MESHSYNC_OK && target->seen != NULL) {
        status = duplicates_add(target->seen, &path, &before);
    }
    target->repeated = target->repeated || before;
    return row_check(error, status, &failure);
}

static bool row_touch(struct row_target *target, const struct field_path *fields,
                      struct row_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    const meshsync_path path = field_path_get(fields);
    target->ops_count++;
    return row_check(error, meshsync_txn_touch(target->txn, target->collection, &path, &failure),
                     &failure);
}

static bool row_delta(const json_t *json, const char *member, int64_t *delta,
                      struct row_error *error)
{
    struct owned_value value;
    const char *problem = value_from_json(json, "int", &value);
    *delta = value.value.integer;
    owned_value_fini(&value);
    return problem == NULL || row_fail(error, member, problem);
}

bool row_set_expiry(const struct row_target *target, const json_t *due, struct row_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    if (due == NULL || json_is_null(due)) {
        return row_check(error, meshsync_txn_set_ttl(target->txn, target->ttl_ms, &failure),
                         &failure);
    }
    /* Reject a time given in Unix seconds. Read as milliseconds, it would fall in 1970, and the row
     * would expire immediately. */
    if (json_integer_value(due) < ROW_DUE_MS_MIN) {
        return row_fail(error, "due_ms", "must be a whole number of milliseconds since 1970");
    }
    meshsync_status status =
        meshsync_txn_set_due(target->txn, (uint64_t)json_integer_value(due), &failure);
    return row_check(error, status, &failure);
}

static bool row_add(struct row_target *target, const struct field_path *fields, int64_t delta,
                    struct row_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    const meshsync_path path = field_path_get(fields);
    target->ops_count++;
    return row_check(
        error, meshsync_txn_add(target->txn, target->collection, &path, delta, &failure), &failure);
}

static bool row_element(struct row_target *target, meshsync_bytes key, const json_t *json, bool add,
                        struct row_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    struct owned_bytes element;
    const char *problem = json == NULL ? "is missing" : bytes_from_json(json, &element);
    if (problem != NULL) {
        if (json != NULL) {
            owned_bytes_fini(&element);
        }
        return row_fail(error, "value", problem);
    }
    target->ops_count++;
    meshsync_status status =
        add ? meshsync_txn_set_add(target->txn, target->collection, key, element.bytes, &failure)
            : meshsync_txn_set_remove(target->txn, target->collection, key, element.bytes,
                                      &failure);
    owned_bytes_fini(&element);
    return row_check(error, status, &failure);
}

static bool row_value(struct row_target *target, const struct field_path *fields, const json_t *row,
                      struct row_error *error)
{
    struct owned_value value;
    const json_t *type = json_object_get(row, "type");
    if (type != NULL && !json_is_text(type)) {
        return row_fail(error, "type", "must be a string");
    }
    const char *problem =
        value_from_json(json_object_get(row, "value"), json_string_value(type), &value);
    bool good = problem == NULL ? row_put(target, fields, &value.value, error)
                                : row_fail(error, "value", problem);
    owned_value_fini(&value);
    return good;
}

static bool row_delete(struct row_target *target, const struct field_path *fields,
                       struct row_error *error)
{
    meshsync_error failure = {.status = MESHSYNC_OK};
    const meshsync_path path = field_path_get(fields);
    target->ops_count++;
    return row_check(
        error,
        meshsync_txn_delete(target->txn, target->collection, &path, &target->condition, &failure),
        &failure);
}

/* Writes the members of an object as map fields, recursing into nested objects. */
static bool row_members(struct row_target *target, struct field_path *path, json_t *object,
                        struct row_error *error)
{
    const char *name = NULL;
    json_t *member = NULL;
    if (json_is_deferred(object, '{')) {
        json_t *tree = json_expand(object);
        const bool good = tree == NULL ? row_fail(error, "value", "does not fit in memory")
                                       : row_is_object(tree, "value", error) &&
                                             row_members(target, path, tree, error);
        json_decref(tree);
        return good;
    }
    if (json_object_size(object) == 0) {
        return row_touch(target, path, error);
    }
    json_object_foreach(object, name, member)
    {
        json_t *part = json_string(name);
        const char *problem = part != NULL ? field_path_add_json(path, part) : "out of memory";
        json_decref(part);
        if (problem != NULL) {
            return row_fail(error, name, problem);
        }
        bool good = true;
        if (json_is_object(member) || json_is_deferred(member, '{')) {
            good = row_members(target, path, member, error); /* The recursion is bounded by the
                                                                maximum length of a path. */
        } else {
            struct owned_value value;
            problem = value_from_json(member, NULL, &value);
            good = problem == NULL ? row_put(target, path, &value.value, error)
                                   : row_fail(error, name, problem);
            owned_value_fini(&value);
        }
        path->count--;
        free(path->memory[path->count]);
        if (!good) {
            return false;
        }
    }
    return true;
}

static bool row_exported(struct row_target *target, struct field_path *path, const json_t *row,
                         struct row_error *error)
{
    json_t *value = json_object_get(row, "value");
    const json_t *due = json_object_get(row, "due_ms");
    int64_t delta = 0;
    if ((target->type == MESHSYNC_COUNTER || target->type == MESHSYNC_SET) && due != NULL &&
        !json_is_null(due)) {
        return row_fail(error, "due_ms", "cannot apply: counters and sets do not expire");
    }
    if (target->type == MESHSYNC_SET && path->count > 1) {
        return row_fail(error, "field", "cannot apply: a set has no fields");
    }
    switch ((meshsync_collection_type)target->type) {
    case MESHSYNC_REGISTER: return row_value(target, path, row, error);
    case MESHSYNC_COUNTER:
        return row_delta(value, "value", &delta, error) && row_add(target, path, delta, error);
    case MESHSYNC_SET:
        return value == NULL ? row_touch(target, path, error)
                             : row_element(target, path->parts[0], value, true, error);
    case MESHSYNC_MAP:
        if (value == NULL) {
            return row_touch(target, path, error);
        }
        if ((json_is_object(value) || json_is_deferred(value, '{')) &&
            json_object_get(row, "field") == NULL) {
            return row_members(target, path, value, error);
        }
        return row_value(target, path, row, error);
    }
    return row_fail(error, "collection",
                    "has a type that this release does not support; upgrade meshnode");
}

bool row_apply_exported(struct row_target *target, const json_t *row, struct row_error *error)
{
    if (!row_is_object(row, "row", error)) {
        return false;
    }
    if (!row_set_expiry(target, json_object_get(row, "due_ms"), error)) {
        return false;
    }
    struct owned_bytes key;
    const json_t *key_json = json_object_get(row, "key");
    if (key_json == NULL) {
        return row_fail(error, "key", "is missing; choose the key member with --key FIELD");
    }
    const char *problem = bytes_from_json(key_json, &key);
    if (problem != NULL) {
        owned_bytes_fini(&key);
        return row_fail(error, "key", problem);
    }
    struct field_path path;
    field_path_init(&path, key.bytes);
    const json_t *field = json_object_get(row, "field");
    problem = field != NULL ? field_path_add_json(&path, field) : NULL;
    bool good = problem == NULL ? row_exported(target, &path, row, error)
                                : row_fail(error, "field", problem);
    field_path_fini(&path);
    owned_bytes_fini(&key);
    return good;
}

enum row_op { ROW_PUT, ROW_DEL, ROW_INCR, ROW_ADD, ROW_REMOVE, ROW_MSET, ROW_MDEL, ROW_OPS };

static const char *const row_op_names[ROW_OPS] = {"put",    "del",  "incr", "add",
                                                  "remove", "mset", "mdel"};

static bool row_run_op(struct row_target *target, enum row_op op, struct field_path *path,
                       const json_t *line, struct row_error *error)
{
    int64_t delta = 1;
    const json_t *delta_json = json_object_get(line, "delta");
    switch (op) {
    case ROW_MSET:
    case ROW_MDEL:
        if (path->count < 2) {
            return row_fail(error, "field", "must be a non-empty array");
        }
        return op == ROW_MSET ? row_value(target, path, line, error)
                              : row_delete(target, path, error);
    case ROW_PUT: return row_value(target, path, line, error);
    case ROW_DEL: return row_delete(target, path, error);
    case ROW_INCR:
        return (delta_json == NULL || row_delta(delta_json, "delta", &delta, error)) &&
               row_add(target, path, delta, error);
    case ROW_ADD:
    case ROW_REMOVE:
        return row_element(target, path->parts[0], json_object_get(line, "value"), op == ROW_ADD,
                           error);
    case ROW_OPS: break;
    }
    return row_fail(error, "op", "must be put, del, incr, add, remove, mset or mdel");
}

/* Reads the key of a line of 'txn'. A typed key is its text, or a number if it has one column. */
static bool row_op_key(struct tables *tables, const char *collection, const json_t *json,
                       struct owned_bytes *given, struct table_key *key, struct row_error *error)
{
    const struct open_table *table = tables_find(tables, collection);
    const char *problem = NULL;
    if (table != NULL && table->key_count > 0 && json_is_numeric(json)) {
        char *text = json_text(json, JSON_ONE_LINE);
        *given = (struct owned_bytes){meshsync_bytes_of(text != NULL ? text : ""), (uint8_t *)text};
    } else {
        problem = bytes_from_json(json, given);
    }
    return problem != NULL
               ? row_fail(error, "key", problem)
               : row_check(error, key_from_text(tables, collection, given->bytes, KEY_WHOLE, key),
                           &tables->error);
}

/* Applies a put or an mset to the columns of a table, and any other operation as it is. */
static bool row_route_op(struct tables *tables, struct row_target *target, enum row_op op,
                         struct field_path *path, const json_t *line, struct row_error *error)
{
    const json_t *update = json_object_get(line, "update");
    const struct row_write write = {.collection = target->collection,
                                    .path = field_path_get(path),
                                    .value = json_object_get(line, "value"),
                                    .condition = target->condition,
                                    .update = json_is_true(update),
                                    .guarded = !json_is_false(update),
                                    .expires = target->ttl_ms != 0 ||
                                               json_is_integer(json_object_get(line, "due_ms"))};
    const char *type = json_string_value(json_object_get(line, "type"));
    const bool puts = op == ROW_PUT || (op == ROW_MSET && path->count > 1);
    /* {"b64":...} is a value of bytes, and a "type" says how to store the value. */
    const bool plain =
        type != NULL
            ? strcmp(type, "json") == 0 &&
                  (!json_is_string(write.value) || json_deferred(write.value).len > 0)
            : json_object_size(write.value) != 1 || json_object_get(write.value, "b64") == NULL;
    if (update != NULL && !json_is_boolean(update) && !json_is_null(update)) {
        return row_fail(error, "update", "must be true or false");
    }
    if (write.update && op != ROW_PUT) {
        return row_fail(error, "update", "applies only to put");
    }
    if (puts && (plain || write.update) && row_write_is_typed(tables, &write)) {
        return row_check(error, row_write_apply(tables, target->txn, &write), &tables->error);
    }
    target->tables = tables;
    return row_run_op(target, op, path, line, error);
}

/* Reads the condition of a line of 'txn'. The caller frees *memory. */
static bool row_condition(const json_t *line, enum row_op op, meshsync_condition *condition,
                          uint8_t **memory, struct row_error *error)
{
    static const char *const names[] = {[MESHSYNC_IF_ABSENT] = "if_absent",
                                        [MESHSYNC_IF_CONTEXT] = "if_context",
                                        [MESHSYNC_WITH_CONTEXT] = "with_context"};
    for (int32_t kind = MESHSYNC_IF_ABSENT; kind <= MESHSYNC_WITH_CONTEXT; kind++) {
        const json_t *json = json_object_get(line, names[kind]);
        const bool absent = kind == MESHSYNC_IF_ABSENT;
        if (json == NULL || json_is_null(json) || (absent && json_is_false(json))) {
            continue;
        }
        if (condition->kind != MESHSYNC_IF_ANY) {
            return row_fail(error, names[kind], "is a second condition: give only one");
        }
        if (op != ROW_PUT && op != ROW_MSET && (absent || (op != ROW_DEL && op != ROW_MDEL))) {
            return row_fail(error, names[kind],
                            absent ? "applies only to put and mset"
                                   : "applies only to put, mset, del and mdel");
        }
        if (absent ? !json_is_true(json)
                   : !json_is_text(json) ||
                         !base64_parse(json_string_value(json), json_string_length(json), memory,
                                       &condition->context.len)) {
            return row_fail(error, names[kind],
                            absent ? "must be true or false" : "must be the context of a read");
        }
        condition->kind = kind;
        condition->context.data = *memory;
    }
    return true;
}

bool row_apply_op(struct tables *tables, meshsync_txn *txn, uint64_t ttl_ms, const json_t *line,
                  struct row_error *error)
{
    if (!row_is_object(line, "line", error)) {
        return false;
    }
    const char *name = json_string_value(json_object_get(line, "op"));
    int op = 0;
    while (op < ROW_OPS && (name == NULL || strcmp(name, row_op_names[op]) != 0)) {
        op++;
    }
    struct row_target target = {.txn = txn, .ttl_ms = ttl_ms};
    const json_t *collection = json_object_get(line, "collection");
    target.collection = json_string_value(collection);
    if (!json_is_text(collection)) {
        return row_fail(error, "collection", collection == NULL ? "is missing" : "is not a string");
    }
    if (!row_set_expiry(&target, json_object_get(line, "due_ms"), error)) {
        return false;
    }
    struct owned_bytes given;
    struct table_key key;
    if (!row_op_key(tables, target.collection, json_object_get(line, "key"), &given, &key, error)) {
        owned_bytes_fini(&given);
        return false;
    }
    struct field_path path;
    field_path_init(&path, key.bytes);
    const json_t *field = json_object_get(line, "field");
    const char *problem = field != NULL ? field_path_add_json(&path, field) : NULL;
    problem = problem != NULL ? problem : tables_field(tables, target.collection, true, &path);
    uint8_t *context = NULL;
    bool good = problem == NULL
                    ? row_condition(line, (enum row_op)op, &target.condition, &context, error) &&
                          row_route_op(tables, &target, (enum row_op)op, &path, line, error)
                    : row_fail(error, "field", problem);
    field_path_fini(&path);
    owned_bytes_fini(&given);
    free(context);
    return good;
}
