/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the compiled ignore patterns of each folder where the worker finds them before the folder
 * runs. In memory, each collection has its name and its patterns, both after a varint length. */
#include "files/ignored.h"

#include <stdio.h>

#include "files/follower.h"
#include "files/ignore.h"
#include "files/spaces.h"
#include "files/worker.h"

#define IGNORED_ROWS MSY_FILES_FOLDER_ROWS "i" /* Followed by the collection. */

meshsync_status msy_ignored_read(struct msy_cstore *store, struct msy_buf *ignored)
{
    const meshsync_bytes prefix = msy_key_name(IGNORED_ROWS);
    meshsync_status status = MESHSYNC_OK;
    struct msy_buf key;
    struct msy_buf patterns;
    msy_buf_init(&key, ignored->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    msy_buf_init(&patterns, ignored->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_row_next(store, prefix, &key, &patterns)) == MESHSYNC_OK) {
        const size_t start = msy_buf_begin(ignored);
        (void)msy_buf_append_varint(ignored, key.len - prefix.len);
        (void)msy_buf_append(ignored, key.data + prefix.len, key.len - prefix.len);
        (void)msy_buf_append_varint(ignored, patterns.len);
        (void)msy_buf_append(ignored, patterns.data, patterns.len);
        status = msy_buf_end(ignored, start);
    }
    msy_buf_fini(&key);
    msy_buf_fini(&patterns);
    return msy_files_ended(status);
}

meshsync_status msy_ignored_load(struct msy_files_space *own)
{
    own->has_ignored =
        msy_files_row_get(own, MSY_ROW_IGNORED, msy_bytes(NULL, 0)) != MESHSYNC_E_NOT_FOUND;
    msy_buf_reset(&own->ignored);
    return msy_ignored_read(own->store, &own->ignored);
}

meshsync_status msy_ignored_note(struct msy_files_space *own)
{
    if (own->has_ignored) {
        return MESHSYNC_OK;
    }
    own->has_ignored = true;
    return msy_files_row_put(own, MSY_ROW_IGNORED, msy_bytes(NULL, 0), msy_bytes(NULL, 0));
}

static meshsync_bytes ignored_find(meshsync_bytes ignored, meshsync_bytes collection)
{
    struct msy_cursor in;
    meshsync_bytes name;
    meshsync_bytes patterns;
    uint64_t len = 0;
    msy_cursor_init(&in, ignored);
    while (msy_cursor_varint(&in, &len) && msy_cursor_bytes(&in, len, &name) &&
           msy_cursor_varint(&in, &len) && msy_cursor_bytes(&in, len, &patterns)) {
        if (msy_bytes_equal(name, collection)) {
            return patterns;
        }
    }
    return msy_bytes(NULL, 0);
}

bool msy_ignored_has(meshsync_bytes ignored, meshsync_bytes collection, meshsync_bytes key)
{
    return ignored.len > 0 && key.len > 0 && !msy_bytes_equal(key, msy_key_name(".meshignore")) &&
           msy_ignore_match(ignored_find(ignored, collection), key, false);
}

static meshsync_status ignored_replace(struct msy_files_space *own, const char *collection,
                                       meshsync_bytes patterns)
{
    char key[sizeof IGNORED_ROWS + MESHSYNC_NAME_BYTES_MAX];
    (void)snprintf(key, sizeof key, IGNORED_ROWS "%s", collection);
    meshsync_status status = msy_follower_rejudge(own);
    status = status == MESHSYNC_OK ? msy_files_row_delete(own, MSY_ROW_IGNORED, msy_bytes(NULL, 0))
                                   : status;
    if (status == MESHSYNC_OK) {
        status = patterns.len > 0 ? msy_cstore_row_put(own->store, msy_key_name(key), patterns)
                                  : msy_cstore_row_delete(own->store, msy_key_name(key));
    }
    status = status == MESHSYNC_OK ? msy_ignored_load(own) : status;
    own->handover_due = true;
    msy_transfer_gained(own->files->transfer, own->space->number);
    msy_files_wake(own->files);
    return status == MESHSYNC_OK ? msy_cstore_sync(own->store, NULL) : status;
}

meshsync_status msy_files_ignore(meshsync_space *space, const char *collection,
                                 meshsync_bytes patterns)
{
    struct msy_files_space *own = NULL;
    meshsync_status status = msy_files_acquire(space, true, &own, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_files_take_turn(own->files);
    const meshsync_bytes old = ignored_find(msy_buf_bytes(&own->ignored), msy_key_name(collection));
    if (own->is_attached && !msy_bytes_equal(old, patterns)) {
        status = ignored_replace(own, collection, patterns);
    }
    msy_files_end_turn(own->files);
    msy_files_release(own);
    return status;
}
