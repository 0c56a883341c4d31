/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the compiled ignore patterns of each folder where the worker finds them before the folder
 * runs. In memory, each collection has its name and its patterns, both after a varint length. */
#include "files/ignored.h"

#include "files/ignore.h"

meshsync_status msy_ignored_append(struct msy_buf *ignored, meshsync_bytes collection,
                                   const struct msy_buf *patterns)
{
    if (patterns->len == 0) {
        return MESHSYNC_OK;
    }
    const size_t start = msy_buf_begin(ignored);
    (void)msy_buf_append_varint(ignored, collection.len);
    (void)msy_buf_append(ignored, collection.data, collection.len);
    (void)msy_buf_append_varint(ignored, patterns->len);
    (void)msy_buf_append(ignored, patterns->data, patterns->len);
    return msy_buf_end(ignored, start);
}

bool msy_ignored_next(struct msy_cursor *in, meshsync_bytes *collection, meshsync_bytes *patterns)
{
    uint64_t len = 0;
    return msy_cursor_varint(in, &len) && msy_cursor_bytes(in, len, collection) &&
           msy_cursor_varint(in, &len) && msy_cursor_bytes(in, len, patterns);
}

meshsync_status msy_ignored_read(struct msy_cstore *store, struct msy_buf *ignored)
{
    const meshsync_bytes prefix = msy_key_name(MSY_IGNORED_ROWS);
    meshsync_status status = MESHSYNC_OK;
    struct msy_buf key;
    struct msy_buf patterns;
    msy_buf_init(&key, ignored->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    msy_buf_init(&patterns, ignored->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_row_next(store, prefix, &key, &patterns)) == MESHSYNC_OK) {
        status = msy_ignored_append(ignored, msy_bytes(key.data + prefix.len, key.len - prefix.len),
                                    &patterns);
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

meshsync_bytes msy_ignored_find(meshsync_bytes ignored, meshsync_bytes collection)
{
    struct msy_cursor in;
    meshsync_bytes name;
    meshsync_bytes patterns;
    msy_cursor_init(&in, ignored);
    while (msy_ignored_next(&in, &name, &patterns)) {
        if (msy_bytes_equal(name, collection)) {
            return patterns;
        }
    }
    return msy_bytes(NULL, 0);
}

bool msy_ignored_has(meshsync_bytes ignored, meshsync_bytes collection, meshsync_bytes key)
{
    return ignored.len > 0 && key.len > 0 && !msy_bytes_equal(key, msy_key_name(".meshignore")) &&
           msy_ignore_match(msy_ignored_find(ignored, collection), key, false);
}
