/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a folder's ignore files from the space, because they reach its directory only after the
 * fetches would have begun. The folder has the last word, so a match here only delays a fetch. */
#include "files/ignore_gate.h"

#include "base/path_encoding.h"
#include "files/follower.h"
#include "files/ignore.h"
#include "files/ignored.h"
#include "files/references.h"
#include "files/relayed.h"
#include "node/catch_up.h"

/* A paused folder never adopts the patterns. This is less than the default stall time of a wait. */
enum { IGNORE_GATE_MS = 20000 };

struct ignore_search {
    struct msy_files_space *own;
    struct msy_view *view;
    meshsync_bytes collection;
    struct msy_buf incoming, awaited, compiled;
    uint8_t target[MSY_CONTENT_INLINE_BYTES_MAX]; /* Of a link. */
    size_t target_len;
    bool was_closed, has_data;
};

void msy_ignore_gate_init(struct msy_ignore_gate *gate, struct msy_alloc *alloc)
{
    msy_buf_init(&gate->incoming, alloc, MSY_IGNORE_SETS_BYTES_MAX);
    msy_buf_init(&gate->awaited, alloc, MSY_IGNORE_BYTES_MAX);
}

void msy_ignore_gate_fini(struct msy_ignore_gate *gate)
{
    msy_buf_fini(&gate->incoming);
    msy_buf_fini(&gate->awaited);
}

static void ignore_search_text(struct ignore_search *search, meshsync_bytes text)
{
    struct msy_buf *compiled = &search->compiled;
    const meshsync_bytes adopted =
        msy_ignored_find(msy_buf_bytes(&search->own->ignored), search->collection);
    msy_buf_reset(compiled);
    if (msy_ignore_parse(text, compiled) == MESHSYNC_OK && compiled->len > 0 &&
        (adopted.len == 0 || !memmem(adopted.data, adopted.len, compiled->data, compiled->len)) &&
        msy_ignore_begin_set(&search->incoming) == MESHSYNC_OK) {
        (void)msy_buf_append(&search->incoming, compiled->data, compiled->len);
    }
}

static void ignore_search_content(struct ignore_search *search, const struct msy_content_root *root)
{
    struct msy_files_space *own = search->own;
    struct msy_transfer_progress progress;
    struct msy_cstore_info info;
    uint8_t encoded[MSY_ROOT_BYTES];
    if (root->size > MSY_IGNORE_BYTES_MAX ||
        msy_cstore_info(own->store, root, &info) != MESHSYNC_OK) {
        return;
    }
    if (!info.is_complete) {
        (void)msy_transfer_progress(own->files->transfer, own->space->number, root->id, &progress);
        if ((info.is_queued || !info.is_used) && progress.reason != MSY_TRANSFER_NO_SOURCE &&
            progress.reason != MSY_TRANSFER_DAMAGED) {
            (void)msy_buf_append(&search->awaited, msy_root_write(root, encoded).data,
                                 sizeof encoded);
        }
    } else if (info.is_stored || search->was_closed) { /* Or else the folder has long had it. */
        const size_t size = (size_t)root->size;
        uint8_t *text = msy_new(own->alloc, size);
        if (text != NULL && msy_cstore_read_raw(own->store, root, 0, text, size) == MESHSYNC_OK) {
            ignore_search_text(search, msy_bytes(text, size));
        }
        msy_free(own->alloc, text, size);
    }
}

static void ignore_search_key(struct ignore_search *search, meshsync_bytes key)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_entry entry;
    if (!msy_path_append(path, &len, sizeof path, key) ||
        msy_view_get(search->view, search->collection, msy_bytes(path, len), &entry, NULL) !=
            MESHSYNC_OK) {
        return;
    }
    for (uint32_t i = 0; entry.kind == 0 && i < entry.siblings_count; i++) {
        meshsync_sibling sibling = {.value = entry.value};
        const meshsync_value *value = &sibling.value;
        if (entry.siblings_count > 1 &&
            msy_view_sibling(search->view, i, &sibling, NULL) != MESHSYNC_OK) {
            return;
        }
        struct msy_reference file = {.data = value->bytes};
        if (value->type == MESHSYNC_VALUE_CONTENT
                ? !msy_reference_decode(value->bytes, &file)
                : value->type != MESHSYNC_VALUE_BYTES && value->type != MESHSYNC_VALUE_STRING) {
            continue;
        }
        if (!msy_reference_is_inline(&file)) {
            ignore_search_content(search, &file.root);
        } else if (file.kind != MSY_CONTENT_SYMLINK) {
            ignore_search_text(search, file.data);
        } else if (file.data.len > 0 && file.data.len <= sizeof search->target) {
            const size_t first = file.data.len > 2 && memcmp(file.data.data, "./", 2) == 0 ? 2 : 0;
            search->target_len = file.data.len - first;
            memcpy(search->target, file.data.data + first, search->target_len);
        }
    }
}

static void ignore_search_folder(struct ignore_search *search, struct msy_ignore_gate *gate)
{
    static const uint8_t unknown[MSY_ROOT_BYTES] = {0};
    msy_buf_init(&search->incoming, search->own->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    msy_buf_init(&search->compiled, search->own->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    msy_buf_init(&search->awaited, search->own->alloc, MSY_IGNORE_BYTES_MAX);
    search->target_len = 0;
    ignore_search_key(search, msy_key_name(".meshignore"));
    if (search->target_len > 0) {
        ignore_search_key(search, msy_bytes(search->target, search->target_len));
    }
    if (!search->has_data) { /* The ignore file is usually younger than the files that it names. */
        (void)msy_buf_append(&search->awaited, unknown, sizeof unknown);
    }
    (void)msy_ignored_append(&gate->incoming, search->collection, &search->incoming);
    (void)msy_ignored_append(&gate->awaited, search->collection, &search->awaited);
    msy_buf_fini(&search->incoming);
    msy_buf_fini(&search->compiled);
    msy_buf_fini(&search->awaited);
}

static void ignore_search_all(struct ignore_search *search, struct msy_ignore_gate *gate)
{
    struct msy_files_space *own = search->own;
    const meshsync_bytes prefix = msy_key_name(MSY_FILES_FOLDER_ROWS "/");
    meshsync_snapshot *snapshot = NULL;
    meshsync_catch_up state = {.size = sizeof state};
    struct msy_buf key;
    msy_buf_init(&key, own->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    while (
        msy_cstore_row_next(own->store, prefix, &key, NULL) == MESHSYNC_OK &&
        (snapshot != NULL || (msy_catch_up_get(own->space, &state, NULL) == MESHSYNC_OK &&
                              msy_references_open(own->space, NULL, &snapshot) == MESHSYNC_OK))) {
        search->view = &snapshot->view;
        search->has_data = state.has_data != 0;
        search->collection = msy_bytes(key.data + prefix.len, key.len - prefix.len);
        ignore_search_folder(search, gate);
    }
    if (snapshot != NULL) {
        msy_snapshot_free(snapshot);
    }
    msy_buf_fini(&key);
}

/* A relay serves requests before the queue. */
static void ignore_gate_ask(const struct msy_ignore_gate *gate, struct msy_files_space *own)
{
    struct msy_transfer_fetch fetch = {.count = 0};
    struct msy_cursor in, roots;
    meshsync_bytes name, value;
    for (msy_cursor_init(&in, msy_buf_bytes(&gate->awaited));
         msy_ignored_next(&in, &name, &value);) {
        for (msy_cursor_init(&roots, value); msy_root_read(&roots, &fetch.root);) {
            msy_relayed_ask(own, &fetch);
        }
    }
}

void msy_ignore_gate_update(struct msy_ignore_gate *gate, struct msy_files_space *own)
{
    struct ignore_search search = {.own = own, .was_closed = gate->crc != 0};
    struct msy_transfer_peer peer;
    msy_buf_reset(&gate->incoming);
    msy_buf_reset(&gate->awaited);
    ignore_search_all(&search, gate);
    uint32_t crc = gate->awaited.len > 0 ? msy_crc32c(0, gate->awaited.data, gate->awaited.len) : 0;
    crc = gate->incoming.len > 0 ? msy_crc32c(crc, gate->incoming.data, gate->incoming.len) : crc;
    if (crc != gate->crc) {
        ignore_gate_ask(gate, own);
    }
    if (crc != gate->crc || !search.has_data ||
        (gate->awaited.len > 0 &&
         !msy_transfer_peer(own->files->transfer, own->space->number, 0, &peer))) {
        gate->until_ms = own->files->now_ms + IGNORE_GATE_MS;
    }
    gate->crc = crc;
    if (own->files->now_ms >= gate->until_ms) {
        msy_buf_reset(&gate->incoming);
        msy_buf_reset(&gate->awaited);
        crc = 0;
    }
    gate->is_judging = own->ignored.len > 0 && !msy_follower_is_idle(own);
    gate->state = crc ^ (gate->is_judging ? 1u : 0u);
}

enum msy_ignore_outlook msy_ignore_gate_judge(const struct msy_ignore_gate *gate,
                                              struct msy_files_space *own,
                                              const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    const struct msy_buf *awaited = &gate->awaited;
    if (gate->state == 0 || msy_cstore_info(own->store, root, &info) != MESHSYNC_OK ||
        info.is_pinned || !info.is_used ||
        (awaited->len > 0 && memmem(awaited->data, awaited->len, root->id, sizeof root->id))) {
        return MSY_IGNORE_UNLIKELY;
    }
    enum msy_ignore_outlook outlook = MSY_IGNORE_LIKELY;
    struct msy_cstore_use use = {.replaced_ms = 0};
    for (uint32_t i = 0;
         i < MSY_FILES_SLICE_ITEMS && msy_cstore_use_next(own->store, root, &use) == MESHSYNC_OK;
         i++) {
        uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
        const meshsync_bytes collection = use.place.collection;
        meshsync_bytes path = use.place.path;
        meshsync_bytes key;
        if ((use.replaced_ms != 0 && info.is_live && gate->incoming.len > 0) ||
            (path.len <= sizeof scratch && msy_path_next(&path, scratch, &key) &&
             (msy_ignored_has(msy_buf_bytes(&gate->incoming), collection, key) ||
              msy_ignored_has(msy_buf_bytes(&own->ignored), collection, key)))) {
            continue;
        }
        if (msy_ignored_find(msy_buf_bytes(awaited), collection).len == 0) {
            return MSY_IGNORE_UNLIKELY;
        }
        outlook = MSY_IGNORE_UNKNOWN;
    }
    return outlook;
}
