/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a counter, a set or a map equal to a value. Unlike increments, such a put can be repeated,
 * so a bridge between spaces can apply the `current` of events that arrive at least once. */
#include "connect/source_write.h"

meshsync_collection_type source_type_of(const struct source_line *line)
{
    return source_member_is(line, MEMBER_TYPE, "counter") ? MESHSYNC_COUNTER
           : source_member_is(line, MEMBER_TYPE, "set")   ? MESHSYNC_SET
           : source_member_is(line, MEMBER_TYPE, "map")   ? MESHSYNC_MAP
                                                          : MESHSYNC_REGISTER;
}

static bool whole_counter(struct source_writer *writer, meshsync_txn *txn, const json_t *json)
{
    const char *name = writer->target->name;
    const meshsync_path path = {&writer->key.bytes, 1};
    meshsync_snapshot *view = NULL;
    meshsync_entry entry = {.kind = 0};
    meshsync_error error;
    struct owned_value wanted; /* An integer owns no memory. */
    const char *problem = value_from_json(json, "int", &wanted);
    if (problem != NULL) {
        return row_fail(&writer->error, "value", problem);
    }
    /* An increment that arrives meanwhile simply adds to the new total. */
    meshsync_status status = meshsync_txn_pause_reads(txn, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_snapshot(txn, &view, &error);
        meshsync_snapshot_release(view);
        status = status == MESHSYNC_OK ? meshsync_get(view, name, &path, &entry, &error) : status;
        meshsync_txn_resume_reads(txn);
    }
    const uint64_t delta = (uint64_t)wanted.value.integer -
                           (status == MESHSYNC_OK ? (uint64_t)entry.value.integer : 0);
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && delta != 0)) {
        status = meshsync_txn_add(txn, name, &path, (int64_t)delta, &error);
    }
    return row_check(&writer->error, status, &error);
}

static bool whole_set(struct source_writer *writer, meshsync_txn *txn, const json_t *json)
{
    const char *name = writer->target->name;
    const meshsync_path path = {&writer->key.bytes, 1};
    meshsync_error error;
    bool good = json_array_size(json) > 0 ||
                row_check(&writer->error, meshsync_txn_touch(txn, name, &path, &error), &error);
    for (size_t i = 0; i < json_array_size(json) && good; i++) {
        struct owned_bytes element;
        const char *problem = bytes_from_json(json_array_get(json, i), &element);
        good =
            problem != NULL
                ? row_fail(&writer->error, "value", "has an invalid element")
                : row_check(&writer->error,
                            meshsync_txn_set_add(txn, name, path.parts[0], element.bytes, &error),
                            &error);
        owned_bytes_fini(&element);
    }
    return good;
}

/* Recursion is limited to MESHSYNC_PATH_PARTS_MAX, the size of `parts`. */
static bool whole_map(struct source_writer *writer, meshsync_txn *txn, json_t *json,
                      meshsync_bytes *parts, size_t count)
{
    const char *name = writer->target->name;
    const meshsync_path path = {parts, count};
    meshsync_error error;
    if (!json_is_object(json) ||
        (count > 1 && json_object_size(json) == 1 && json_is_text(json_object_get(json, "b64")))) {
        struct owned_value leaf;
        const char *problem = value_from_json(json, NULL, &leaf);
        const bool good =
            problem != NULL
                ? row_fail(&writer->error, "value", problem)
                : row_check(&writer->error,
                            meshsync_txn_put(txn, name, &path, &leaf.value, NULL, &error), &error);
        owned_value_fini(&leaf);
        return good;
    }
    if (json_object_size(json) == 0) {
        return row_check(&writer->error, meshsync_txn_touch(txn, name, &path, &error), &error);
    }
    if (count == MESHSYNC_PATH_PARTS_MAX) {
        return row_fail(&writer->error, "value", "is nested too deeply for a map");
    }
    bool good = true;
    for (void *at = json_object_iter(json); at != NULL && good;
         at = json_object_iter_next(json, at)) {
        parts[count] = meshsync_bytes_of(json_object_iter_key(at));
        good = whole_map(writer, txn, json_object_iter_value(at), parts, count + 1);
    }
    return good;
}

/* Writes a map from the list in `current.fields`. */
static bool whole_fields(struct source_writer *writer, meshsync_txn *txn, const json_t *fields)
{
    struct row_target target = {
        .txn = txn, .collection = writer->target->name, .type = MESHSYNC_MAP};
    bool good = true;
    for (size_t i = 0; i < json_array_size(fields) && good; i++) {
        json_t *row = json_array_get(fields, i);
        if (!json_is_array(json_object_get(row, "field"))) {
            good = row_fail(&writer->error, "value", "has an entry without a field");
        } else {
            good = json_put(row, "key", json_of_bytes(writer->key.bytes))
                       ? row_apply_exported(&target, row, &writer->error)
                       : source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
    }
    return row_set_expiry(&target, NULL, &writer->error) && good;
}

bool source_write_whole(struct source_writer *writer, meshsync_txn *txn,
                        const struct source_line *line)
{
    const meshsync_collection_type type = source_type_of(line);
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX] = {writer->key.bytes};
    if (writer->target->type != (int32_t)type) {
        return row_fail(&writer->error, writer->target->name, "is a collection of another type");
    }
    if (type != MESHSYNC_MAP && source_has(line, MEMBER_DUE_MS)) {
        return row_fail(&writer->error, "due_ms", "cannot apply: counters and sets do not expire");
    }
    json_t *json = source_member_json(line, MEMBER_VALUE);
    bool good = false;
    if (type == MESHSYNC_COUNTER) {
        good = whole_counter(writer, txn, json);
    } else if (type == MESHSYNC_SET ? !json_is_array(json)
                                    : !json_is_object(json) && json_array_size(json) == 0) {
        good =
            row_fail(&writer->error, "value", "must be an array for a set, or an object for a map");
    } else if (source_delete(writer, txn)) {
        good = type == MESHSYNC_SET  ? whole_set(writer, txn, json)
               : json_is_array(json) ? whole_fields(writer, txn, json)
                                     : whole_map(writer, txn, json, parts, 1);
        writer->torn = !good;
    }
    json_decref(json);
    return good;
}
