/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the siblings of a key into versions of a file, and searches the history for one. */
#include "folder/versions.h"

#include <meshsync/version.h>

#include "base/path_encoding.h"
#include "folder/patterns.h"
#include "secure/crypto.h"

struct msy_view *msy_folder_view(struct msy_folder *folder)
{
    meshsync_error error;
    error.status = MESHSYNC_OK;
    const meshsync_status status =
        folder->snapshot != NULL
            ? meshsync_snapshot_renew(folder->snapshot, &error)
            : meshsync_snapshot_open(folder->space->handle, &folder->snapshot, &error);
    if (!msy_rows_check(&folder->rows, status, &error)) {
        return NULL;
    }
    meshsync_snapshot *snapshot = msy_handle_object(folder->snapshot, MSY_HANDLE_SNAPSHOT);
    /* A file expires when its deletion is committed, whatever the clock of this node says. */
    snapshot->view.now_ms = 0;
    snapshot->view.unfiltered = true; /* A hidden file would count as deleted. */
    return &snapshot->view;
}

void msy_folder_identify(struct msy_folder *folder, meshsync_bytes bytes,
                         struct msy_content_root *root)
{
    struct msy_tree_builder builder;
    *root = (struct msy_content_root){.size = bytes.len};
    if (bytes.len <= MSY_CHUNK_BYTES_MIN) {
        msy_hash(root->id, sizeof root->id, &bytes, 1);
        return;
    }
    meshsync_status status = MESHSYNC_OK;
    msy_tree_builder_init(&builder, folder->alloc);
    while (bytes.len > 0 && status == MESHSYNC_OK) {
        const size_t len = msy_chunk_length(bytes);
        const meshsync_bytes chunk = msy_bytes(bytes.data, len > 0 ? len : bytes.len);
        struct msy_list_entry entry = {.length = chunk.len, .repeats = 1};
        msy_chunks_hash(&chunk, 1, &entry.hash);
        status = msy_tree_builder_add(&builder, &entry);
        bytes = msy_bytes(bytes.data + chunk.len, bytes.len - chunk.len);
    }
    status = status == MESHSYNC_OK ? msy_tree_builder_finish(&builder, root) : status;
    msy_tree_builder_fini(&builder);
    (void)msy_rows_check(&folder->rows, status, NULL);
}

bool msy_folder_decode(struct msy_folder *folder, const meshsync_value *value, uint64_t hlc,
                       struct msy_folder_version *version, meshsync_bytes *data)
{
    struct msy_reference reference = {.data = value->bytes};
    if (value->type == MESHSYNC_VALUE_CONTENT
            ? !msy_reference_decode(value->bytes, &reference)
            : value->type != MESHSYNC_VALUE_BYTES && value->type != MESHSYNC_VALUE_STRING &&
                  value->type != MESHSYNC_VALUE_JSON) {
        return false;
    }
    *version = (struct msy_folder_version){
        .content = {reference.root,
                    reference.kind == MSY_CONTENT_BYTES ? MSY_CONTENT_FILE : reference.kind},
        .mode = reference.has_mode ? reference.mode & 0777 : 0644,
        .mtime_ns = reference.has_mtime ? reference.mtime_ns : (int64_t)((hlc >> 16) * 1000000),
        .hlc = hlc};
    *data = msy_bytes(NULL, 0);
    if (msy_reference_is_inline(&reference)) {
        *data = reference.data.len > 0 ? reference.data : msy_key_name("");
        msy_folder_identify(folder, *data, &version->content.root);
    }
    return true;
}

/* Returns the view, positioned at the key, or NULL if it has no value. */
static struct msy_view *versions_get(struct msy_folder *folder, meshsync_bytes key,
                                     meshsync_entry *found, uint8_t *store_id)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_view *view = msy_folder_view(folder);
    if (view == NULL || !msy_path_append(path, &len, sizeof path, key)) {
        return NULL;
    }
    memcpy(store_id, view->store_id, MSY_CONTEXT_STORE_BYTES);
    const meshsync_status status =
        msy_view_get(view, msy_key_name(folder->collection), msy_bytes(path, len), found, NULL);
    /* A missing collection must not look like deleted files. */
    return (status != MESHSYNC_E_NOT_FOUND || !view->schema_known) &&
                   msy_rows_check(&folder->rows, status, NULL)
               ? view
               : NULL;
}

/* Returns the index of the sibling's version, or -1. */
static int32_t versions_add(struct msy_folder *folder, struct msy_folder_entry *entry,
                            const meshsync_sibling *sibling)
{
    struct msy_folder_facts *facts = &entry->facts;
    struct msy_folder_version version;
    meshsync_bytes data;
    meshsync_bytes path;
    if (!msy_folder_decode(folder, &sibling->value, sibling->hlc, &version, &data)) {
        entry->problem = "the key has a value that is not a file, bytes or text";
        return -1;
    }
    if (!msy_file_path_of(entry->record.key, &sibling->value, &path) ||
        !msy_file_path_is_safe(msy_rows_text(&folder->rows, path))) {
        entry->problem = "the key is not a path inside the folder";
        return -1;
    }
    const int32_t same = msy_folder_version_find(facts, &version.content);
    if (same >= 0) {
        return same;
    }
    if (facts->versions_count == MSY_FOLDER_VERSIONS_MAX) {
        entry->problem = "the key has too many conflicting values: overwrite or delete it";
        entry->is_incomplete = true;
        return -1;
    }
    entry->record.path = msy_rows_text(&folder->rows, path);
    version.data = data.data != NULL ? msy_rows_text(&folder->rows, data) : NULL;
    memcpy(version.device, sibling->device, sizeof version.device);
    facts->versions[facts->versions_count] = version;
    return facts->versions_count++;
}

static bool versions_sibling(struct msy_folder *folder, struct msy_view *view, uint32_t index,
                             meshsync_sibling *sibling)
{
    return msy_rows_check(&folder->rows, msy_view_sibling(view, index, sibling, NULL), NULL);
}

/* Reads the only value of a key. Adjacent keys mostly come from one change, and finding its time
 * and device in the log takes longer than finding the key. */
static void versions_read_single(struct msy_folder *folder, struct msy_folder_entry *entry,
                                 struct msy_view *view, const meshsync_value *value)
{
    struct msy_folder_last_change *last = &folder->last_change;
    const struct msy_leaf_entry *op = &view->leaf.entries[0];
    meshsync_sibling sibling = {.value = *value, .hlc = last->hlc};
    if (last->lsn != 0 && last->lsn == op->lsn &&
        memcmp(last->store_id, entry->store_id, sizeof last->store_id) == 0) {
        memcpy(sibling.device, last->device, sizeof last->device);
    } else if (versions_sibling(folder, view, 0, &sibling)) {
        *last = (struct msy_folder_last_change){.lsn = op->lsn, .hlc = sibling.hlc};
        memcpy(last->store_id, entry->store_id, sizeof last->store_id);
        memcpy(last->device, sibling.device, sizeof last->device);
    }
    if (msy_folder_ok(folder)) {
        entry->dots[entry->dots_count++] =
            (struct msy_folder_dot){op->lsn, op->index, versions_add(folder, entry, &sibling)};
    }
}

void msy_folder_read_versions(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    meshsync_entry found;
    meshsync_sibling sibling;
    entry->facts.versions_count = 0;
    entry->facts.files_count = 0;
    entry->facts.mode_mask = folder->all_modes ? 0777 : 0100;
    entry->problem = NULL;
    entry->is_incomplete = false;
    entry->dots_count = 0;
    struct msy_view *view = versions_get(folder, entry->record.key, &found, entry->store_id);
    if (view == NULL) {
        return;
    }
    if (found.kind != 0 || found.siblings_count == 0) {
        entry->problem = "the key holds a counter, set or map";
        return;
    }
    const uint32_t count = found.siblings_count;
    /* The sibling that the collection's view selects comes first, and then the newest. */
    for (uint32_t i = count; count > 1 && i-- > 0 && versions_sibling(folder, view, i, &sibling);) {
        if (sibling.value.type == found.value.type &&
            msy_bytes_equal(sibling.value.bytes, found.value.bytes)) {
            (void)versions_add(folder, entry, &sibling);
        }
    }
    entry->dots = msy_rows_take(&folder->rows, count * sizeof *entry->dots);
    if (view->leaf.entries_count == 1 && view->schema.view == MESHSYNC_VIEW_LWW) {
        versions_read_single(folder, entry, view, &found.value);
        return;
    }
    for (uint32_t i = count; i-- > 0 && versions_sibling(folder, view, i, &sibling);) {
        const struct msy_leaf_entry *op = &view->leaf.entries[view->order[i].entry];
        entry->dots[entry->dots_count++] =
            (struct msy_folder_dot){op->lsn, op->index, versions_add(folder, entry, &sibling)};
    }
}

bool msy_folder_has_all_versions(struct msy_folder *folder, const struct msy_folder_record *record)
{
    uint8_t store_id[MSY_CONTEXT_STORE_BYTES];
    meshsync_entry found;
    meshsync_sibling sibling;
    struct msy_view *view = versions_get(folder, record->key, &found, store_id);
    bool has = true;
    for (uint32_t i = 0; has && view != NULL && found.kind == 0 && i < found.siblings_count &&
                         versions_sibling(folder, view, i, &sibling);
         i++) {
        struct msy_folder_version version;
        meshsync_bytes data;
        has = !msy_folder_decode(folder, &sibling.value, sibling.hlc, &version, &data);
        for (uint32_t k = 0; k < record->copies_count && !has; k++) {
            has = msy_folder_content_equal(&record->copies[k].content, &version.content);
        }
    }
    return has;
}

meshsync_bytes msy_folder_context(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    size_t len = MSY_CONTEXT_HEAD_BYTES;
    uint8_t *context =
        msy_rows_take(&folder->rows, len + (size_t)entry->dots_count * 2 * MSY_VARINT_BYTES_MAX);
    if (context == NULL) {
        return msy_key_name("");
    }
    context[0] = 1;
    memcpy(context + 1, entry->store_id, sizeof entry->store_id);
    for (uint32_t i = 0; i < entry->dots_count; i++) {
        const struct msy_folder_dot *dot = &entry->dots[i];
        if (dot->version >= 0 && entry->facts.versions[dot->version].is_superseded) {
            len += msy_put_varint(context + len, dot->lsn);
            len += msy_put_varint(context + len, dot->index);
        }
    }
    return msy_bytes(context, len);
}

enum msy_handover msy_folder_handover(struct msy_folder *folder,
                                      const struct msy_folder_record *record)
{
    const struct msy_folder_copy *copy = record->copies;
    if (record->choice != MSY_CHOICE_RULES || record->copies_count != 1 ||
        !msy_folder_is_shared(copy) || msy_patterns_is_source(folder, record->path) ||
        msy_files_rule(folder->space, folder->collection, record->key, copy->content.root.size) ==
            MESHSYNC_WANT_ALL) {
        return MSY_HANDOVER_NONE;
    }
    const uint32_t flags = msy_folder_content_info(folder, &copy->content.root).flags;
    if ((flags & (MSY_CSTORE_KEEP | MSY_CSTORE_HANDED_OVER)) == 0) {
        return MSY_HANDOVER_NONE;
    }
    /* What a program writes to a released file would be lost. */
    return (flags & MSY_CSTORE_KEEP) != 0 || msy_disk_is_open(&folder->disk, copy->local, false)
               ? MSY_HANDOVER_AWAITED
               : MSY_HANDOVER_DONE;
}

bool msy_folder_is_wanted(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const struct msy_folder_record *record = &entry->record;
    if (entry->facts.versions_count == 0 || msy_patterns_is_source(folder, record->path)) {
        return true;
    }
    return record->choice != MSY_CHOICE_RELEASE &&
           msy_folder_handover(folder, record) != MSY_HANDOVER_DONE &&
           (record->choice == MSY_CHOICE_GET || record->copies_count > 0 ||
            msy_files_rule(folder->space, folder->collection, record->key,
                           entry->facts.versions[0].content.root.size) == MESHSYNC_WANT_ALL);
}

bool msy_folder_has_children(struct msy_folder *folder, const char *path)
{
    const meshsync_scan_options options = {
        .size = sizeof options, .prefix = msy_key_name(msy_rows_join(&folder->rows, path, ""))};
    struct msy_view *view = msy_folder_view(folder);
    struct msy_scanner scanner;
    meshsync_entry found;
    if (view == NULL || options.prefix.len >= MESHSYNC_FILE_KEY_BYTES_MAX) {
        return false;
    }
    meshsync_status status =
        msy_scanner_open(&scanner, view, msy_key_name(folder->collection), &options, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_scanner_next(&scanner, &found, NULL);
        msy_scanner_close(&scanner);
    }
    return status != MESHSYNC_E_END && msy_rows_check(&folder->rows, status, NULL);
}

const char *msy_folder_deleted_parent(struct msy_folder *folder, const char *path)
{
    const char *deleted = "";
    while ((path = msy_folder_parent(folder, path))[0] != 0 &&
           !msy_folder_has_children(folder, path) && !msy_folder_is_live(folder, path, NULL)) {
        deleted = path;
    }
    return deleted;
}

const char *msy_folder_live_data(struct msy_folder *folder, const char *path,
                                 const struct msy_folder_content *content)
{
    uint8_t store_id[MSY_CONTEXT_STORE_BYTES];
    struct msy_file_key key;
    meshsync_entry found;
    struct msy_view *view =
        versions_get(folder, msy_file_key_of(msy_key_name(path), &key), &found, store_id);
    for (uint32_t i = 0; view != NULL && content != NULL && i < found.siblings_count; i++) {
        struct msy_folder_version version;
        meshsync_sibling sibling;
        meshsync_bytes data;
        if (versions_sibling(folder, view, i, &sibling) &&
            msy_folder_decode(folder, &sibling.value, 0, &version, &data) &&
            msy_folder_content_equal(&version.content, content)) {
            return data.data != NULL && data.len <= MSY_CONTENT_INLINE_BYTES_MAX
                       ? msy_rows_text(&folder->rows, data)
                       : "";
        }
    }
    return view != NULL && content == NULL ? "" : NULL;
}

bool msy_folder_is_live(struct msy_folder *folder, const char *path,
                        const struct msy_folder_content *content)
{
    return msy_folder_live_data(folder, path, content) != NULL;
}

bool msy_folder_is_in_history(struct msy_folder *folder, const char *path,
                              const struct msy_folder_copy *copy, uint64_t since_ms)
{
    struct msy_file_key key;
    const meshsync_bytes part = msy_file_key_of(msy_key_name(path), &key);
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    bool is_found = false;
    meshsync_status status = meshsync_history_open(folder->space->handle, folder->collection,
                                                   &(meshsync_path){&part, 1}, &history, NULL);
    while (status == MESHSYNC_OK && !is_found &&
           (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.ops_count; i++) {
            struct msy_folder_version version;
            meshsync_bytes data;
            is_found |= change.ops[i].type == MESHSYNC_EVENT_PUT &&
                        msy_folder_decode(folder, &change.ops[i].value, 0, &version, &data) &&
                        msy_folder_content_equal(&version.content, &copy->content) &&
                        (since_ms == 0 || (change.local && change.hlc >> 16 >= since_ms &&
                                           version.mtime_ns == copy->stamp.mtime_ns));
        }
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return is_found;
}

meshsync_value msy_folder_value_of(struct msy_folder *folder, const struct msy_content_root *root)
{
    const struct msy_reference reference = {.root = *root};
    struct msy_buf *bytes = &folder->rows.value;
    msy_buf_reset(bytes);
    (void)msy_rows_check(&folder->rows, msy_reference_encode(&reference, bytes), NULL);
    return (meshsync_value){.bytes = msy_buf_bytes(bytes), .type = MESHSYNC_VALUE_CONTENT};
}
