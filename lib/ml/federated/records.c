/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the replicated records of a task. Any writer can put anything at their paths, so
 * a header counts only if its device signed it, and a part only if the header has its hash. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "ml/federated/task.h"

enum {
    RECORDS_PARTS_PER_COMMIT = 3, /* Within MESHSYNC_TXN_BYTES_MAX. */
    RECORDS_ROUND_DIGITS = 6,
    RECORDS_HEAD = -1
};
static const char *const records_steps[] = {"key", "input", "list", "share", "result"};

/* ID/round/step/device/part */
struct records_path {
    meshsync_path path;
    meshsync_bytes parts[5];
    char round[12], device[2 * MESHSYNC_NODE_ID_BYTES + 1], part[12];
};

meshsync_status msy_fed_init(meshsync_error *error)
{
    return sodium_init() >= 0 ? MESHSYNC_OK
                              : msy_fail(error, MESHSYNC_E_RESOURCE, "no source of random numbers");
}

meshsync_status msy_fed_report(meshsync_status status, const meshsync_error *why,
                               meshsync_error *error)
{
    if (status != MESHSYNC_OK && status != why->status) {
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    if (status != MESHSYNC_OK && error != NULL) {
        *error = *why;
    }
    return status;
}

void msy_fed_warn(meshsync_task *task, const char *format, ...)
{
    va_list arguments;
    size_t len = strlen(task->warning);
    if (len > 0 && len + 2 < sizeof task->warning) {
        task->warning[len++] = ';';
        task->warning[len++] = ' ';
    }
    va_start(arguments, format);
    (void)vsnprintf(task->warning + len, sizeof task->warning - len, format, arguments);
    va_end(arguments);
}

const char *msy_fed_name(meshsync_space *space, const uint8_t *device, meshsync_access *access)
{
    const meshsync_access_question question = {
        .size = sizeof question, .device = device, .action = MESHSYNC_ACTION_READ};
    access->size = sizeof *access;
    if (meshsync_access_explain(space, &question, access, NULL) != MESHSYNC_OK ||
        access->name[0] == '\0') {
        meshsync_hex_format(device, 4, access->name);
    }
    return access->name;
}

meshsync_status msy_fed_find(meshsync_space *space, const uint8_t *device, meshsync_bytes ids,
                             uint32_t *index, meshsync_error *error)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    memcpy(id, device, sizeof id);
    for (uint32_t age = 0; status == MESHSYNC_OK; age++) {
        for (*index = 0; *index < ids.len / sizeof id; ++*index) {
            if (memcmp(ids.data + *index * sizeof id, id, sizeof id) == 0) {
                return MESHSYNC_OK;
            }
        }
        status = meshsync_access_inherited_at(space, device, age, id, error);
    }
    *index = MSY_FED_NOBODY;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_fed_signed(meshsync_space *space, meshsync_snapshot *snapshot,
                               const uint8_t *device, uint32_t *next, meshsync_sibling *sibling,
                               meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t found = MSY_FED_NOBODY;
    while (status == MESHSYNC_OK && found == MSY_FED_NOBODY) {
        status = meshsync_sibling_at(snapshot, (*next)++, sibling, error);
        if (status == MESHSYNC_OK) {
            status = msy_fed_find(space, sibling->device, msy_bytes(device, MESHSYNC_NODE_ID_BYTES),
                                  &found, error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

const uint8_t *msy_fed_device(const meshsync_task *task, enum msy_fed_step step, uint32_t index)
{
    return step == MSY_FED_INPUT ? task->definition.contributors[index]
                                 : task->definition.aggregators[index];
}

static const meshsync_path *records_path(const struct msy_fed_view *view, enum msy_fed_step step,
                                         uint32_t index, int part, struct records_path *out)
{
    (void)snprintf(out->round, sizeof out->round, "%0*u", RECORDS_ROUND_DIGITS, view->round);
    (void)snprintf(out->part, sizeof out->part, "%d", part);
    meshsync_hex_format(msy_fed_device(view->task, step, index), MESHSYNC_NODE_ID_BYTES,
                        out->device);
    out->parts[0] = meshsync_bytes_of(view->task->id);
    out->parts[1] = meshsync_bytes_of(out->round);
    out->parts[2] = meshsync_bytes_of(records_steps[step]);
    out->parts[3] = meshsync_bytes_of(out->device);
    out->parts[4] = meshsync_bytes_of(part == RECORDS_HEAD ? "head" : out->part);
    out->path = (meshsync_path){out->parts, 5};
    return &out->path;
}

static meshsync_status records_malformed(const struct msy_fed_view *view, enum msy_fed_step step,
                                         uint32_t index)
{
    meshsync_access access;
    (void)msy_fail(
        view->error, MESHSYNC_E_PROTOCOL,
        "the %s of %s in round %u is malformed or incomplete; check who changed " MSY_FED_TASKS,
        records_steps[step],
        msy_fed_name(view->task->space, msy_fed_device(view->task, step, index), &access),
        view->round);
    return MESHSYNC_E_PROTOCOL;
}

meshsync_status msy_fed_get(const struct msy_fed_view *view, enum msy_fed_step step, uint32_t index,
                            struct msy_fed_record *record)
{
    const meshsync_task *task = view->task;
    struct records_path path;
    meshsync_entry entry;
    meshsync_sibling sibling = {0};
    uint32_t next = 0;
    meshsync_status status =
        meshsync_get(view->snapshot, MSY_FED_TASKS,
                     records_path(view, step, index, RECORDS_HEAD, &path), &entry, view->error);
    if (status == MESHSYNC_OK) {
        status = msy_fed_signed(task->space, view->snapshot, msy_fed_device(task, step, index),
                                &next, &sibling, view->error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    record->written_ms = sibling.hlc >> 16;
    return sibling.value.type == MESHSYNC_VALUE_BYTES &&
                   msy_fed_record_parse(&task->definition, step, sibling.value.bytes, record)
               ? MESHSYNC_OK
               : records_malformed(view, step, index);
}

/* Returns the round that a scan has reached, or 0 for any other field. */
static uint32_t records_round(meshsync_bytes key)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX + 1] = {0};
    size_t len = 0;
    const bool valid =
        meshsync_entry_part(key, 1, part, &len) == MESHSYNC_OK && len == RECORDS_ROUND_DIGITS;
    part[RECORDS_ROUND_DIGITS] = 0;
    return valid && strspn((char *)part, "0123456789") == len
               ? (uint32_t)strtoul((char *)part, NULL, 10)
               : 0;
}

meshsync_status msy_fed_view_open(struct msy_fed_view *view)
{
    const meshsync_bytes id = meshsync_bytes_of(view->task->id);
    const meshsync_scan_options options = {
        .size = sizeof options, .below = {&id, 1}, .direction = MESHSYNC_DESCENDING};
    struct msy_fed_record record;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    bool found = false;
    view->snapshot = NULL;
    meshsync_status status =
        meshsync_snapshot_open(view->task->space, &view->snapshot, view->error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(view->snapshot, view->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(view->snapshot, MSY_FED_TASKS, &options, &scan, view->error);
    }
    while (status == MESHSYNC_OK && !found) {
        meshsync_snapshot_release(view->snapshot);
        status = meshsync_scan_next(scan, &entry, view->error);
        view->round = status == MESHSYNC_OK ? records_round(entry.key) : 0;
        if (view->round > 0 && view->round <= view->task->definition.rounds) {
            status = msy_fed_get(view, MSY_FED_RESULT, 0, &record);
            found = msy_fed_exists(status);
            status = msy_fed_unusable(status) ? MESHSYNC_OK : status;
        }
    }
    meshsync_scan_close(scan);
    view->round += 1;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static size_t records_part_words(const struct msy_fed_view *view, size_t part)
{
    const size_t left = msy_fed_words(&view->task->definition) - part * MSY_FED_PART_WORDS;
    return left < MSY_FED_PART_WORDS ? left : MSY_FED_PART_WORDS;
}

static meshsync_status records_get_part(const struct msy_fed_view *view, const meshsync_path *path,
                                        const uint8_t *expected, meshsync_array *array)
{
    meshsync_entry entry;
    meshsync_sibling sibling;
    uint8_t hash[MSY_FED_HASH_BYTES];
    meshsync_snapshot_release(view->snapshot);
    meshsync_status status = meshsync_get(view->snapshot, MSY_FED_TASKS, path, &entry, view->error);
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_sibling_at(view->snapshot, i, &sibling, view->error);
        if (status == MESHSYNC_OK &&
            meshsync_array_read(&sibling.value, array, NULL) == MESHSYNC_OK) {
            msy_fed_hash(array->data, hash);
            if (memcmp(hash, expected, sizeof hash) == 0) {
                return MESHSYNC_OK;
            }
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_fed_combine(const struct msy_fed_view *view, enum msy_fed_step step,
                                uint32_t index, const struct msy_fed_record *record, uint64_t *sum)
{
    const size_t parts = msy_fed_parts(&view->task->definition, step, record->verdict);
    for (size_t part = 0; part < parts; part++) {
        struct records_path path;
        meshsync_array array = {.size = sizeof array};
        const size_t words = records_part_words(view, part);
        const meshsync_status status = records_get_part(
            view, records_path(view, step, index, (int)part, &path), record->parts[part], &array);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        if (status != MESHSYNC_OK || array.data.len != words * 8) {
            return records_malformed(view, step, index);
        }
        for (size_t i = 0; i < words; i++, sum++) {
            uint64_t word = 0;
            memcpy(&word, array.data.data + i * 8, sizeof word);
            msy_fed_add(sum, step == MSY_FED_SHARE ? 0 - le64toh(word) : le64toh(word));
        }
    }
    return MESHSYNC_OK;
}

/* ID/round/step/device has the hash of the text at ID/layouts/device/hash, which rounds share. */
struct records_layout_paths {
    meshsync_bytes pointer[4], text[4];
    char round[12], device[2 * MESHSYNC_NODE_ID_BYTES + 1], hash[2 * MSY_FED_HASH_BYTES + 1];
};

static void records_layout_paths(const struct msy_fed_view *view, enum msy_fed_step step,
                                 uint32_t index, struct records_layout_paths *out)
{
    (void)snprintf(out->round, sizeof out->round, "%06u", view->round);
    meshsync_hex_format(msy_fed_device(view->task, step, index), MESHSYNC_NODE_ID_BYTES,
                        out->device);
    out->pointer[0] = out->text[0] = meshsync_bytes_of(view->task->id);
    out->pointer[1] = meshsync_bytes_of(out->round);
    out->pointer[2] = meshsync_bytes_of(step == MSY_FED_INPUT ? "layout" : "order");
    out->pointer[3] = out->text[2] = meshsync_bytes_of(out->device);
    out->text[1] = meshsync_bytes_of("layouts");
    out->text[3] = msy_bytes(out->hash, sizeof out->hash - 1);
}

static meshsync_status records_put_layout(const struct msy_fed_view *view,
                                          const struct msy_fed_draft *draft, meshsync_txn *txn)
{
    struct records_layout_paths paths = {0};
    uint8_t hash[MSY_FED_HASH_BYTES];
    meshsync_value value = meshsync_value_string(draft->layout);
    records_layout_paths(view, draft->step, draft->index, &paths);
    msy_fed_hash(value.bytes, hash);
    meshsync_hex_format(hash, sizeof hash, paths.hash);
    meshsync_status status = meshsync_txn_put(txn, MSY_FED_TASKS, &(meshsync_path){paths.text, 4},
                                              &value, NULL, view->error);
    value = meshsync_value_bytes(hash, sizeof hash);
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = meshsync_txn_put(txn, MSY_FED_TASKS, &(meshsync_path){paths.pointer, 4}, &value,
                                  NULL, view->error);
        paths.pointer[1] = meshsync_bytes_of("000000"); /* Round 0 stands for the latest. */
    }
    return status;
}

static meshsync_status records_read_signed(const struct msy_fed_view *view,
                                           const meshsync_bytes *parts, const uint8_t *device,
                                           meshsync_sibling *sibling)
{
    meshsync_entry entry;
    uint32_t next = 0;
    meshsync_snapshot_release(view->snapshot);
    const meshsync_status status = meshsync_get(view->snapshot, MSY_FED_TASKS,
                                                &(meshsync_path){parts, 4}, &entry, view->error);
    return status == MESHSYNC_OK ? msy_fed_signed(view->task->space, view->snapshot, device, &next,
                                                  sibling, view->error)
                                 : status;
}

meshsync_status msy_fed_get_layout(const struct msy_fed_view *view, enum msy_fed_step step,
                                   uint32_t index, struct msy_fed_layout *layout)
{
    const uint8_t *device = msy_fed_device(view->task, step, index);
    struct records_layout_paths paths = {0};
    meshsync_sibling sibling = {0};
    meshsync_access access;
    msy_fed_layout_fini(layout);
    if (view->task->declared.text != NULL) {
        return MESHSYNC_OK;
    }
    records_layout_paths(view, step, index, &paths);
    meshsync_status status = records_read_signed(view, paths.pointer, device, &sibling);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (sibling.value.type == MESHSYNC_VALUE_BYTES &&
        sibling.value.bytes.len == MSY_FED_HASH_BYTES) {
        meshsync_hex_format(sibling.value.bytes.data, MSY_FED_HASH_BYTES, paths.hash);
        status = records_read_signed(view, paths.text, device, &sibling);
        if (status == MESHSYNC_OK && sibling.value.type == MESHSYNC_VALUE_STRING) {
            status = msy_fed_layout_parse(sibling.value.bytes, layout, view->error);
        }
    }
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID ||
        (status == MESHSYNC_OK && layout->size != view->task->definition.size)) {
        msy_fed_layout_fini(layout);
        return msy_fail(
            view->error, MESHSYNC_E_INVALID,
            "the names of %s are missing or malformed; check who changed " MSY_FED_TASKS,
            msy_fed_name(view->task->space, device, &access));
    }
    return status;
}

/* Commits *txn, if there is one, and begins the next. */
static meshsync_status records_next_txn(const struct msy_fed_view *view, meshsync_txn **txn)
{
    meshsync_status status =
        *txn != NULL ? meshsync_txn_commit(*txn, NULL, NULL, view->error) : MESHSYNC_OK;
    *txn = NULL;
    status =
        status == MESHSYNC_OK ? meshsync_txn_begin(view->task->space, txn, view->error) : status;
    return status == MESHSYNC_OK ? meshsync_txn_set_ttl(*txn, MESHSYNC_TTL_NONE, view->error)
                                 : status;
}

static meshsync_status records_put_part(const struct msy_fed_view *view,
                                        const struct msy_fed_draft *draft, size_t part,
                                        meshsync_txn *txn, uint8_t *hash)
{
    struct records_path path;
    meshsync_value value;
    const size_t words = records_part_words(view, part);
    const meshsync_array array = {
        .size = sizeof array,
        .data = msy_bytes(draft->vector + part * MSY_FED_PART_WORDS, words * 8),
        .shape = {words},
        .dims_count = 1,
        .dtype = MESHSYNC_DTYPE_I8};
    uint8_t *packed = malloc(MESHSYNC_ARRAY_HEAD_BYTES_MAX + array.data.len);
    meshsync_status status = packed != NULL
                                 ? meshsync_array_pack(&array, packed, &value, view->error)
                                 : msy_ml_no_memory(view->error);
    if (status == MESHSYNC_OK) {
        msy_fed_hash(array.data, hash);
        status = meshsync_txn_put(txn, MSY_FED_TASKS,
                                  records_path(view, draft->step, draft->index, (int)part, &path),
                                  &value, NULL, view->error);
    }
    free(packed);
    return status;
}

static meshsync_status records_put_head(const struct msy_fed_view *view,
                                        const struct msy_fed_draft *draft, meshsync_bytes header,
                                        meshsync_txn *txn)
{
    struct records_path path;
    meshsync_value value = meshsync_value_bytes(header.data, header.len);
    const meshsync_status status = meshsync_txn_put(
        txn, MSY_FED_TASKS, records_path(view, draft->step, draft->index, RECORDS_HEAD, &path),
        &value, NULL, view->error);
    if (status != MESHSYNC_OK || draft->account.len == 0) {
        return status;
    }
    const meshsync_bytes parts[] = {meshsync_bytes_of(path.device),
                                    meshsync_bytes_of(view->task->budget)};
    value = meshsync_value_bytes(draft->account.data, draft->account.len);
    return meshsync_txn_put(txn, MSY_FED_LEDGER, &(meshsync_path){parts, 2}, &value, NULL,
                            view->error);
}

meshsync_status msy_fed_put(const struct msy_fed_view *view, const struct msy_fed_draft *draft)
{
    const size_t parts = msy_fed_parts(&view->task->definition, draft->step, draft->verdict);
    size_t len = 1 + sizeof draft->verdict;
    meshsync_txn *txn = NULL;
    uint8_t *header = malloc(len + draft->body.len + parts * MSY_FED_HASH_BYTES);
    if (header == NULL) {
        return msy_ml_no_memory(view->error);
    }
    header[0] = MSY_FED_FORMAT;
    memcpy(header + 1, &draft->verdict, sizeof draft->verdict);
    if (draft->verdict.reason == MSY_FED_VALID) {
        memcpy(header + len, draft->body.data, draft->body.len);
        len += draft->body.len;
    }
    meshsync_status status = records_next_txn(view, &txn);
    for (size_t part = 0; part < parts && status == MESHSYNC_OK; part++) {
        status = records_put_part(view, draft, part, txn, header + len);
        len += MSY_FED_HASH_BYTES;
        if (status == MESHSYNC_OK && (part + 1) % RECORDS_PARTS_PER_COMMIT == 0) {
            status = records_next_txn(view, &txn);
        }
    }
    status =
        status == MESHSYNC_OK ? records_put_head(view, draft, msy_bytes(header, len), txn) : status;
    free(header);
    if (status == MESHSYNC_OK && draft->layout != NULL) {
        status = records_put_layout(view, draft, txn);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, view->error);
}

static meshsync_status records_sweep_round(const struct msy_fed_view *view)
{
    const meshsync_commit_options options = {.size = sizeof options, .mass = 1};
    meshsync_status status = MESHSYNC_OK;
    meshsync_txn *txn = NULL;
    for (int step = MSY_FED_KEY; step < MSY_FED_RESULT && status == MESHSYNC_OK; step++) {
        struct records_path whole;
        meshsync_entry entry;
        const meshsync_path path = {
            records_path(view, (enum msy_fed_step)step, 0, 0, &whole)->parts, 3};
        meshsync_snapshot_release(view->snapshot);
        status = meshsync_get(view->snapshot, MSY_FED_TASKS, &path, &entry, view->error);
        status = status == MESHSYNC_OK && txn == NULL
                     ? meshsync_txn_begin(view->task->space, &txn, view->error)
                     : status;
        status = status == MESHSYNC_OK
                     ? meshsync_txn_delete(txn, MSY_FED_TASKS, &path, NULL, view->error)
                     : status;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK || txn == NULL) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, &options, NULL, view->error);
}

meshsync_status msy_fed_sweep(const struct msy_fed_view *view)
{
    struct msy_fed_view old = *view;
    meshsync_status status = MESHSYNC_OK;
    /* A late input can arrive in any old round. Every 2^k rounds, look 2^k rounds further back. */
    const uint32_t reach = view->round > view->task->definition.rounds
                               ? view->round
                               : 1 + (view->round & (0 - view->round));
    while (status == MESHSYNC_OK && --old.round > 0 && view->round - old.round <= reach) {
        status = records_sweep_round(&old);
    }
    /* A leader without the delete right leaves the records, which only costs space. */
    return status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
}
