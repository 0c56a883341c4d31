/* SPDX-License-Identifier: Apache-2.0 */
/* Control records travel by every route, and are no part of the data. A space whose folders never
 * stall has none of these. */
#include "folder/stall.h"

#include <stdio.h>

#include "api/check_arguments.h"
#include "folder/versions.h"
#include "node/catch_up.h"
#include "node/control_write.h"
#include "node/node_status.h"

enum { STALL_CHECK_MS = 1000, STALL_RESUME_MS = 10000 };
enum stall_state { STALL_NONE = 0, STALL_PAUSED = 1, STALL_HOLDING = 2 }; /* These are stored. */

#define STALL_REPORT "folder"
#define STALL_ANSWER "name" /* The only kind of record that every release lets a reader write. */

/* Release 0.5 stored an empty row for an older peer, which keeps no deleted files. */
#define STALL_CURRENT "1"
#define STALL_KEEPER "2"

/* Iterates over the records of one collection. */
struct stall_record {
    meshsync_space *space;
    const char *word;
    uint8_t name[1 + MESHSYNC_NAME_BYTES_MAX + MESHSYNC_NODE_ID_BYTES];
    size_t prefix_len; /* The device follows. */
    uint64_t state, held, since_ms;
    bool is_own;
};

static struct stall_record stall_begin(meshsync_space *space, const char *word,
                                       const char *collection)
{
    struct stall_record record = {space, word, .prefix_len = 1 + strlen(collection)};
    record.name[0] = (uint8_t)strlen(collection);
    memcpy(record.name + 1, collection, record.name[0]);
    return record;
}

static meshsync_bytes stall_name(const struct stall_record *record)
{
    return msy_bytes(record->name, record->prefix_len + MESHSYNC_NODE_ID_BYTES);
}

bool msy_stall_decode(meshsync_bytes array, uint64_t *state, uint64_t *held)
{
    struct msy_cursor cursor;
    uint64_t version = 0;
    uint32_t count = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 3 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_uint(&cursor, state) && msy_mp_uint(&cursor, held);
}

/* Only the device's own values count. Of concurrent ones, a stall wins. */
static meshsync_status stall_read_entry(const struct msy_control_row *row,
                                        const struct msy_leaf_entry *entry,
                                        struct stall_record *record)
{
    uint8_t author[MESHSYNC_NODE_ID_BYTES];
    uint64_t at_ms = 0, state = 0, held = 0;
    meshsync_bytes payload, array;
    meshsync_status status = msy_control_payload(row->txn, entry, &payload);
    if (status == MESHSYNC_OK) {
        status = msy_access_author(row->txn, row->space, entry->lsn, author, &at_ms);
    }
    if (status != MESHSYNC_OK || !msy_control_array(payload, &array) ||
        memcmp(author, record->name + record->prefix_len, sizeof author) != 0) {
        return status;
    }
    if (msy_stall_decode(array, &state, &held) && state > record->state) {
        record->state = state;
        record->held = held;
        record->since_ms = at_ms;
    }
    return MESHSYNC_OK;
}

static meshsync_status stall_read(const struct msy_control_row *row, void *out)
{
    struct stall_record *record = out;
    meshsync_node *node = record->space->node;
    const uint8_t *device = record->name + record->prefix_len;
    struct msy_access access = {.member = false};
    struct msy_leaf leaf;
    if (row->name.len < record->prefix_len ||
        memcmp(row->name.data, record->name, record->prefix_len) != 0) {
        return MESHSYNC_E_END;
    }
    if (row->name.len != stall_name(record).len) {
        return MESHSYNC_E_NOT_FOUND;
    }
    memcpy(record->name, row->name.data, row->name.len);
    record->state = record->held = 0;
    record->is_own = memcmp(device, node->id, MESHSYNC_NODE_ID_BYTES) == 0;
    msy_leaf_init(&leaf, &node->alloc);
    meshsync_status status = msy_spaces_may(node, row->txn, row->space, device, &access);
    if (status == MESHSYNC_OK && (access.actions & MESHSYNC_ACTION_WRITE) != 0) {
        status = msy_leaf_read(&leaf, row->key, row->value);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf.entries_count; i++) {
        status = stall_read_entry(row, &leaf.entries[i], record);
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_OK && !access.member ? MESHSYNC_E_NOT_FOUND : status;
}

static meshsync_status stall_next(const struct msy_view *view, struct stall_record *record)
{
    return msy_control_next(view->txn, view->space, record->word, stall_name(record), stall_read,
                            record);
}

static const struct msy_view *stall_view(meshsync_snapshot *handle)
{
    return &((meshsync_snapshot *)msy_handle_object(handle, MSY_HANDLE_SNAPSHOT))->view;
}

/* ---- Reporting ---- */

/* After a failure, the next check finds the record outdated, and writes it again. */
static void stall_write(struct msy_folder *folder, const char *word, uint64_t state, uint64_t held)
{
    struct stall_record record = stall_begin(folder->space, word, folder->collection);
    const meshsync_bytes parts[] = {msy_key_name(word), stall_name(&record)};
    meshsync_catch_up catch_up = {.size = sizeof catch_up};
    struct msy_buf array;
    memcpy(record.name + record.prefix_len, folder->space->node->id, MESHSYNC_NODE_ID_BYTES);
    msy_buf_init(&array, folder->alloc, MSY_ADMIN_RECORD_BYTES);
    const size_t start = msy_buf_begin(&array);
    (void)msy_mp_put_array(&array, 3);
    (void)msy_mp_put_uint(&array, 1);
    (void)msy_mp_put_uint(&array, state);
    (void)msy_mp_put_uint(&array, held);
    if (msy_buf_end(&array, start) == MESHSYNC_OK &&
        msy_catch_up_get(folder->space, &catch_up, NULL) == MESHSYNC_OK && catch_up.has_data &&
        (catch_up.caught_up || catch_up.cause == MESHSYNC_GAP_JOINED)) {
        (void)msy_admin_record(folder->space, parts, 2, MESHSYNC_IF_ANY, msy_buf_bytes(&array),
                               NULL);
    }
    msy_buf_fini(&array);
}

/* Also answers another device's hold, which may last only because it does not know this release. */
static void stall_update(struct msy_folder *folder, uint64_t state, uint64_t held)
{
    struct stall_record record = stall_begin(folder->space, STALL_REPORT, folder->collection);
    struct stall_record own = record;
    meshsync_snapshot *snapshot = NULL;
    bool answers = false;
    if (meshsync_snapshot_open(folder->space->handle, &snapshot, NULL) != MESHSYNC_OK) {
        return;
    }
    while (stall_next(stall_view(snapshot), &record) == MESHSYNC_OK) {
        own = record.is_own ? record : own;
        answers |= !record.is_own && record.state == STALL_HOLDING;
    }
    record = stall_begin(folder->space, STALL_ANSWER, folder->collection);
    /* Two answers give every device one that is not its own. */
    for (int i = 0; answers && stall_next(stall_view(snapshot), &record) == MESHSYNC_OK; i++) {
        answers = i == 0 && !record.is_own;
    }
    meshsync_snapshot_close(snapshot);
    if (own.state != state || (own.held != held && folder->state == MESHSYNC_FOLDER_IDLE)) {
        stall_write(folder, STALL_REPORT, state, held);
    }
    if (answers && folder->saved.totals.absent == 0) { /* It keeps the files. */
        stall_write(folder, STALL_ANSWER, STALL_NONE, 0);
    }
}

void msy_stall_report(struct msy_folder *folder, int32_t before)
{
    struct msy_folder_stall *last = &folder->stall;
    const uint64_t now_ms = msy_clock_mono_ms();
    const uint64_t held = folder->saved.totals.held;
    const uint32_t state = folder->receive_only || !folder->may_write   ? STALL_NONE
                           : folder->state >= MESHSYNC_FOLDER_UNMOUNTED ? STALL_PAUSED
                           : held > 0 && folder->may_delete             ? STALL_HOLDING
                                                                        : STALL_NONE;
    last->stalled_ms = state != STALL_NONE || last->stalled_ms == 0 ? now_ms : last->stalled_ms;
    /* A stall ends after the changes that waited for it, and a single failure begins none. */
    if ((state == STALL_NONE && folder->state == MESHSYNC_FOLDER_SYNCING &&
         (folder->has_queued || now_ms < last->stalled_ms + STALL_RESUME_MS)) ||
        (folder->state == MESHSYNC_FOLDER_FAILED && before != folder->state) ||
        (folder->is_restored && before != folder->state) ||
        folder->state == MESHSYNC_FOLDER_WAITING || atomic_load(folder->is_stopping)) {
        return;
    }
    if (state != last->state || held > 0 || folder->is_hurried || now_ms >= last->check_ms) {
        last->state = state;
        last->check_ms = now_ms + STALL_CHECK_MS;
        stall_update(folder, state, state == STALL_HOLDING ? held : 0);
    }
}

void msy_stall_withdraw(struct msy_folder *folder)
{
    stall_update(folder, STALL_NONE, 0);
}

static void stall_describe(const struct msy_view *view, const struct stall_record *record,
                           meshsync_folder_stall *stall)
{
    char label[MSY_DEVICE_LABEL_BYTES];
    memcpy(stall->device, record->name + record->prefix_len, sizeof stall->device);
    stall->held_deletions = record->held;
    stall->since_ms = record->since_ms;
    (void)snprintf(
        stall->message, sizeof stall->message, "the folder on device %s %s there",
        msy_device_label(view->txn, view->space, stall->device, label),
        record->state == STALL_HOLDING
            ? "holds deletions, so its files differ: approve the deletions or restore the files"
            : "is paused, so its files may differ: check the folder's status");
}

meshsync_status meshsync_folder_stall_at(meshsync_space *space, const char *collection,
                                         uint32_t index, meshsync_folder_stall *stall,
                                         meshsync_error *error)
{
    meshsync_folder_stall full = {.size = sizeof full};
    meshsync_snapshot *snapshot = NULL;
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error);
    status = status == MESHSYNC_OK ? msy_check_name(collection, "collection name", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(stall, "stall", error) : status;
    status = status == MESHSYNC_OK ? msy_check_result(stall, "stall", error) : status;
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct stall_record record = stall_begin(own, STALL_REPORT, collection);
    while ((status = stall_next(stall_view(snapshot), &record)) == MESHSYNC_OK) {
        if (!record.is_own && record.state != STALL_NONE && index-- == 0) {
            stall_describe(stall_view(snapshot), &record, &full);
            break;
        }
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK ? msy_check_write_sized(stall, &full, sizeof full, "stall", error)
                                 : msy_fail(error, status, "cannot get a stalled folder: %s",
                                            meshsync_strerror(status));
}

/* ---- The releases of peers ---- */

void msy_stall_note_peers(struct msy_folder *folder)
{
    meshsync_space *space = folder->space;
    meshsync_space_peer peer = {.size = sizeof peer};
    uint8_t bytes[1 + sizeof peer.id] = {'p'};
    const meshsync_bytes key = msy_bytes(bytes, sizeof bytes);
    for (uint32_t i = 0;
         msy_node_space_peer_at(space->node, space->number, i, &peer) == MESHSYNC_OK; i++) {
        meshsync_bytes known;
        memcpy(bytes + 1, peer.id, sizeof peer.id);
        if (!msy_rows_get(&folder->rows, MSY_ROW_GUARD, key, &known) || known.len == 0) {
            msy_rows_put(&folder->rows, MSY_ROW_GUARD, key, msy_key_name(STALL_CURRENT));
        }
        folder->stall.peers_ms = msy_clock_mono_ms() + STALL_CHECK_MS;
    }
}

void msy_stall_find_keeper(struct msy_folder *folder, const struct msy_content_root *root)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_CONTENT_HOLDERS};
    meshsync_content_info *info = msy_rows_take(&folder->rows, sizeof *info);
    uint8_t bytes[1 + MESHSYNC_NODE_ID_BYTES] = {'p'};
    const meshsync_bytes key = msy_bytes(bytes, sizeof bytes);
    if (info == NULL || root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return;
    }
    memset(info, 0, sizeof *info);
    info->size = sizeof *info;
    const meshsync_content_holder *holders = info->holders;
    const meshsync_value value = msy_folder_value_of(folder, root);
    msy_folder_close_snapshot(folder);
    const meshsync_status status =
        meshsync_content_get_info(folder->space->handle, &value, &options, info, NULL);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < info->holders_count; i++) {
        meshsync_bytes known;
        memcpy(bytes + 1, holders[i].device, sizeof holders->device);
        if (holders[i].holding == MESHSYNC_HOLDING_RETAINED &&
            msy_rows_get(&folder->rows, MSY_ROW_GUARD, key, &known) && known.len > 0) {
            msy_rows_put(&folder->rows, MSY_ROW_GUARD, key, msy_key_name(STALL_KEEPER));
        }
    }
}

bool msy_stall_peers_retain(struct msy_folder *folder)
{
    struct stall_record answer = stall_begin(folder->space, STALL_ANSWER, folder->collection);
    meshsync_space_info info = {.size = sizeof info};
    struct msy_row row = {.kind = MSY_ROW_GUARD, .prefix = msy_key_name("p")};
    const struct msy_view *view = msy_folder_view(folder);
    uint64_t current = 1;
    bool has_keeper = false;
    msy_stall_note_peers(folder);
    while (view != NULL && msy_rows_next(&folder->rows, &row)) {
        struct msy_access access = {.member = false};
        if (!has_keeper || row.value.len == 0) {
            (void)msy_rows_check(
                &folder->rows,
                msy_spaces_may(folder->space->node, view->txn, view->space, row.bytes + 1, &access),
                NULL);
        }
        if (access.member && row.value.len == 0) {
            return false;
        }
        current += access.member;
        has_keeper |= access.member && msy_bytes_equal(row.value, msy_key_name(STALL_KEEPER));
    }
    while (!has_keeper && view != NULL && stall_next(view, &answer) == MESHSYNC_OK) {
        has_keeper = !answer.is_own;
    }
    return has_keeper ||
           (meshsync_space_get_info(folder->space->handle, &info, NULL) == MESHSYNC_OK &&
            info.members <= current);
}
