/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the letters of examples/meshnode/connect/letters.c: a time in microseconds, followed by a
 * JSON object. The feed also has the letters that were retried. */
#include "files/dead_letters.h"

#include <meshsync/meshsync.h>
#include <meshsync/table.h>

#include "base/json_scan.h"

#define DEAD_SPACES "_connectors."
#define DEAD_COLLECTION "state"
enum {
    DEAD_TEXT_BYTES = 12 * MESHSYNC_PATH_BYTES_MAX + 3, /* The text of a key, fully escaped. */
    DEAD_BATCH_KEYS = 32
};

struct dead_search {
    meshsync_space *space, *local; /* Handles. `space` is NULL once it was left. */
    meshsync_error error;
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char collection[DEAD_TEXT_BYTES], text[DEAD_TEXT_BYTES];
    uint8_t key[DEAD_TEXT_BYTES];
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t digits[MESHSYNC_KEY_COLUMNS_MAX][16];
    uint8_t names[DEAD_BATCH_KEYS][MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[DEAD_BATCH_KEYS];
    meshsync_path paths[DEAD_BATCH_KEYS];
    size_t count;
};

static struct msy_json_span dead_member(struct msy_json_span object, const char *wanted)
{
    struct msy_json_span name, value;
    const bool is_object = object.at[0] == '{';
    while (is_object && msy_json_next(&object, &name, &value)) {
        if (msy_bytes_equal(msy_bytes(name.at + 1, name.len - 2), msy_key_name(wanted))) {
            return value;
        }
    }
    return (struct msy_json_span){"null", 4};
}

static bool dead_string(struct msy_json_span value, char out[DEAD_TEXT_BYTES], size_t *len)
{
    const bool good =
        value.at[0] == '"' && value.len < DEAD_TEXT_BYTES && msy_json_decode(value, out, len);
    out[good ? *len : 0] = '\0';
    return good;
}

/* Replaces the text of a typed key, which has '/' between its columns, by the stored key. */
static meshsync_status dead_pack(struct dead_search *at, meshsync_table *table, meshsync_bytes *key)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = meshsync_snapshot_open(at->space, &snapshot, &at->error);
    status = status == MESHSYNC_OK ? meshsync_table_get_info(table, snapshot, &info, &at->error)
                                   : status;
    meshsync_snapshot_close(snapshot);
    const bool is_composite = info.key_count > 1;
    for (size_t i = 0, in = 0, out = 0; i < info.key_count && status == MESHSYNC_OK; i++, in++) {
        const size_t start = out;
        for (; in < key->len && !(is_composite && key->data[in] == '/'); in++) {
            in += is_composite && key->data[in] == '\\' && in + 1 < key->len;
            at->text[out++] = (char)key->data[in];
        }
        status = meshsync_cell_parse(msy_bytes(at->text + start, out - start), &info.key[i].type,
                                     at->digits[i], &at->cells[i], &at->error);
    }
    return status == MESHSYNC_OK && info.key_count > 0
               ? meshsync_table_key_pack(table, at->cells, info.key_count, key, &at->error)
               : status;
}

static meshsync_status dead_read_history(struct dead_search *at, meshsync_bytes key,
                                         uint64_t time_ms, bool *is_erased)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_table *table = NULL;
    meshsync_status status =
        meshsync_table_open(at->space, at->collection, &options, &table, &at->error);
    status = status == MESHSYNC_OK ? dead_pack(at, table, &key) : status;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_TYPE) {
        status = meshsync_history_open(at->space, at->collection, &(meshsync_path){&key, 1},
                                       &history, &at->error);
    }
    while (status == MESHSYNC_OK && !*is_erased &&
           (status = meshsync_history_next(history, &change, &at->error)) == MESHSYNC_OK) {
        *is_erased = change.erasure != 0 && change.excluded == 0 && change.hlc >> 16 >= time_ms;
    }
    meshsync_history_close(history);
    meshsync_table_close(table);
    /* The message may have been rejected for its collection or key. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID ||
                   status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_FORGOTTEN
               ? MESHSYNC_OK
               : msy_files_ended(status);
}

static meshsync_status dead_check(struct dead_search *at, meshsync_bytes stored, bool *is_erased)
{
    struct msy_json_span letter = {(const char *)stored.data, stored.len};
    uint64_t time_us = 0;
    size_t len = 0;
    for (; letter.len > 0 && letter.at[0] >= '0' && letter.at[0] <= '9'; letter.len--) {
        time_us = 10 * time_us + (uint64_t)(*letter.at++ - '0');
    }
    const bool is_own = letter.len > 0 && msy_json_valid(&letter, 4) &&
                        dead_string(dead_member(letter, "space_id"), at->text, &len) &&
                        strcmp(at->text, at->id) == 0;
    *is_erased = is_own && at->space == NULL;
    if (!is_own || *is_erased ||
        !dead_string(dead_member(letter, "collection"), at->collection, &len)) {
        return MESHSYNC_OK;
    }
    const struct msy_json_span key = dead_member(letter, "key");
    const bool has_key = dead_string(key, (char *)at->key, &len) ||
                         (dead_string(dead_member(key, "b64"), at->text, &len) &&
                          msy_base64url_decode(at->text, len, at->key, sizeof at->key, &len));
    return has_key ? dead_read_history(at, msy_bytes(at->key, len), time_us / 1000, is_erased)
                   : MESHSYNC_OK;
}

static meshsync_status dead_flush(struct dead_search *at)
{
    const meshsync_erasure erasure = {sizeof erasure, DEAD_COLLECTION, at->paths, at->count, NULL};
    at->count = 0;
    return erasure.paths_count > 0 ? meshsync_erase(at->local, &erasure, NULL, &at->error)
                                   : MESHSYNC_OK;
}

static meshsync_status dead_visit(struct dead_search *at, const meshsync_event *event)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry now;
    bool is_erased = false;
    const size_t i = at->count;
    meshsync_status status = dead_check(at, event->value.bytes, &is_erased);
    if (status != MESHSYNC_OK || !is_erased) {
        return status;
    }
    at->parts[i].data = at->names[i];
    at->paths[i] = (meshsync_path){&at->parts[i], 1};
    status = meshsync_entry_part(event->key, 0, at->names[i], &at->parts[i].len);
    status =
        status == MESHSYNC_OK ? meshsync_snapshot_open(at->local, &snapshot, &at->error) : status;
    if (status == MESHSYNC_OK) { /* A letter from after the erasure may have taken its name. */
        status = meshsync_get(snapshot, DEAD_COLLECTION, &at->paths[i], &now, &at->error);
        status = status == MESHSYNC_OK ? dead_check(at, now.value.bytes, &is_erased) : status;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    meshsync_snapshot_close(snapshot);
    at->count += is_erased ? 1 : 0;
    return status == MESHSYNC_OK && at->count == DEAD_BATCH_KEYS ? dead_flush(at) : status;
}

/* The flag is set only after the store has dropped the space. */
static bool dead_is_replaced(meshsync_space *local)
{
    struct msy_store_txn *txn = NULL;
    struct msy_space_row_descriptor row;
    bool is_gone = atomic_load(&local->erased);
    if (!is_gone && msy_node_begin_read(local->node, &txn, NULL) == MESHSYNC_OK) {
        is_gone = msy_space_descriptor(txn, msy_space_in(txn, local->number), &row) ==
                  MESHSYNC_E_NOT_FOUND;
        msy_node_end_read(txn);
    }
    return is_gone;
}

static meshsync_status dead_sweep(meshsync_space *space, bool has_left, meshsync_space *local,
                                  meshsync_error *error)
{
    const meshsync_feed_options options = {.size = sizeof options,
                                           .collection = DEAD_COLLECTION,
                                           .prefix = msy_key_name("letter/source/")};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    struct dead_search *at = msy_new(&space->node->alloc, sizeof *at);
    if (at == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    at->space = has_left ? NULL : space->handle;
    at->local = local->handle;
    meshsync_hex_format(space->id, sizeof space->id, at->id);
    meshsync_status status = meshsync_feed_open(at->local, &options, &feed, &at->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, &at->error)) == MESHSYNC_OK) {
        status = event.type == MESHSYNC_EVENT_PUT ? dead_visit(at, &event) : status;
    }
    meshsync_feed_close(feed);
    status = status == MESHSYNC_E_TIMEOUT ? dead_flush(at) : status;
    /* A running meshnode replaces the local space, and then removes the letters itself. */
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STATE ||
        (status != MESHSYNC_OK && dead_is_replaced(local))) {
        status = MESHSYNC_OK;
    } else if (status != MESHSYNC_OK) {
        (void)msy_fail(error, status, "dead letters may still hold erased values: %.200s",
                       at->error.message);
    }
    msy_free(&space->node->alloc, at, sizeof *at);
    return status;
}

meshsync_status msy_dead_letters_erase(meshsync_space *space, bool has_left, meshsync_error *error)
{
    meshsync_space *local = NULL;
    meshsync_status status = space->local ? MESHSYNC_E_END : MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = msy_spaces_local_at(space->node, i, &local, NULL);
        if (status == MESHSYNC_OK && strncmp(local->name, DEAD_SPACES, strlen(DEAD_SPACES)) == 0) {
            status = dead_sweep(space, has_left, local, error);
        }
    }
    return msy_files_ended(status);
}
