/* SPDX-License-Identifier: Apache-2.0 */
/* The turn, the worker's rows in the index, and small helpers of lib/contents/files. */
#include "files/common.h"

#include <errno.h>
#include <stdio.h>

#include "secure/aead.h"
/* ---- Threads ---- */

void msy_files_take_turn(struct msy_files *files)
{
    (void)pthread_mutex_lock(&files->lock);
    const uint64_t ticket = files->tickets++;
    while (files->serving != ticket) {
        (void)pthread_cond_wait(&files->turn, &files->lock);
    }
    (void)pthread_mutex_unlock(&files->lock);
    files->now_ms = msy_node_mono_ms(files->node);
}

static void common_pass_turn(struct msy_files *files)
{
    if (files->has_news) {
        files->has_news = false;
        files->news_count += 1;
        (void)pthread_cond_broadcast(&files->news);
    }
    files->serving += 1;
    (void)pthread_cond_broadcast(&files->turn);
}

void msy_files_end_turn(struct msy_files *files)
{
    (void)pthread_mutex_lock(&files->lock);
    common_pass_turn(files);
    (void)pthread_mutex_unlock(&files->lock);
}

meshsync_status msy_files_await(struct msy_files_space *own, uint64_t deadline_ms)
{
    struct msy_files *files = own->files;
    if (files->node->simulation != NULL || files->now_ms >= deadline_ms) {
        return MESHSYNC_E_TIMEOUT;
    }
    const struct timespec until = msy_clock_timespec(deadline_ms);
    (void)pthread_mutex_lock(&files->lock);
    common_pass_turn(files);
    const uint64_t seen = files->news_count;
    for (int result = 0; result == 0 && files->news_count == seen;) {
        result = pthread_cond_timedwait(&files->news, &files->lock, &until);
    }
    (void)pthread_mutex_unlock(&files->lock);
    msy_files_take_turn(files);
    return own->is_attached && !msy_progress_closing(&files->node->progress) ? MESHSYNC_OK
                                                                             : MESHSYNC_E_CANCELLED;
}

void msy_files_wake(struct msy_files *files)
{
    atomic_store(&files->wakes_all, true);
    msy_files_wake_worker(files);
}

void msy_files_wake_space(struct msy_files_space *own)
{
    atomic_store(&own->is_woken, true);
    msy_files_wake_worker(own->files);
}

void msy_files_wake_worker(struct msy_files *files)
{
    const struct msy_simulation *simulation = files->node->simulation;
    if (simulation != NULL) {
        simulation->content_wake(simulation->user);
        return;
    }
    (void)pthread_mutex_lock(&files->lock);
    files->is_woken = true;
    (void)pthread_mutex_unlock(&files->lock);
    (void)pthread_cond_signal(&files->wake);
}

/* ---- Helpers ---- */

meshsync_status msy_files_report(const struct msy_cstore_progress *progress, uint64_t done_bytes,
                                 uint64_t total_bytes)
{
    return progress->report != NULL ? progress->report(progress->user, done_bytes, total_bytes)
                                    : MESHSYNC_OK;
}

meshsync_status msy_files_send(struct msy_files *files, const struct msy_content_link *link)
{
    const struct msy_simulation *simulation = files->node->simulation;
    if (simulation != NULL) {
        return simulation->content_send(simulation->user, link);
    }
    msy_network_content(files->node->network, link);
    return MESHSYNC_OK;
}

uint64_t msy_files_now_us(const struct msy_files *files)
{
    return files->node->simulation != NULL ? files->now_ms * 1000 : msy_clock_mono_us();
}

struct msy_files_space *msy_files_find(const struct msy_files *files, uint32_t number)
{
    struct msy_files_space *own = files->slots[number % MSY_FILES_SLOTS];
    while (own != NULL && own->space->number != number) {
        own = own->next_in_slot;
    }
    return own;
}

void msy_files_space_name(const uint8_t *key, const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                          char name[MSY_FILES_NAME_BYTES])
{
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    if (key != NULL) {
        msy_derive_key(hash, key, "meshsync content name", msy_bytes(id, MESHSYNC_SPACE_ID_BYTES));
    }
    msy_hex_encode(name, key != NULL ? hash : id, MESHSYNC_SPACE_ID_BYTES);
}

bool msy_files_is_mark(const char *name)
{
    const size_t len = strspn(name, "0123456789abcdef");
    return len == MSY_FILES_NAME_BYTES - 1 && strcmp(name + len, MSY_FILES_LEAVING) == 0;
}

void msy_files_path(const meshsync_space *space, const char *suffix,
                    char path[MSY_FILES_PATH_BYTES_MAX])
{
    const struct msy_buf *parent = &space->node->files->path;
    char name[MSY_FILES_NAME_BYTES];
    msy_files_space_name(msy_node_store_key(space->node), space->id, name);
    /* A truncated path could name another directory, while an empty one names none. */
    if (parent->len == 0 ||
        snprintf(path, MSY_FILES_PATH_BYTES_MAX, "%s/%s%s", (const char *)parent->data, name,
                 suffix) >= MSY_FILES_PATH_BYTES_MAX) {
        path[0] = '\0';
    }
}

meshsync_status msy_files_fail_errno(meshsync_error *error, const char *verb, const char *path)
{
    meshsync_status status = MESHSYNC_E_IO;
    switch (errno) {
    case ENOENT:
    case ENOTDIR: status = MESHSYNC_E_NOT_FOUND; break;
    case EACCES:
    case EPERM:
    case EROFS: status = MESHSYNC_E_PERMISSION; break;
    case ENOSPC:
    case EDQUOT:
    case EFBIG: status = MESHSYNC_E_DISK_FULL; break;
    case EMFILE:
    case ENFILE: status = MESHSYNC_E_RESOURCE; break;
    case ENAMETOOLONG: status = MESHSYNC_E_LIMIT; break;
    default: break;
    }
    return msy_fail_errno(error, status, errno, "cannot %s %.160s", verb, path);
}

void msy_files_notice(meshsync_node *node, uint32_t space, meshsync_status status,
                      const char *message)
{
    const struct msy_notice notice = {
        .type = MESHSYNC_EVENT_CONTENT, .code = status, .space = space, .message = message};
    msy_notices_post(&node->notices, &notice);
    meshsync_space *found = NULL;
    if (status != MESHSYNC_OK && space != 0 &&
        msy_spaces_by_number(node, space, &found, NULL) == MESHSYNC_OK) {
        const struct msy_log_ids ids = {.space = found->id};
        msy_log_about(&node->log, MSY_LOG_WARN, "files", &ids, "space \"%s\": %s", found->name,
                      message);
    } else if (status != MESHSYNC_OK) {
        msy_log_write(&node->log, MSY_LOG_WARN, "files", "%s", message);
    }
}

meshsync_bytes msy_root_write(const struct msy_content_root *root, uint8_t out[MSY_ROOT_BYTES])
{
    memcpy(out, root->id, sizeof root->id);
    msy_put_be64(out + sizeof root->id, root->size);
    out[MSY_ROOT_BYTES - 1] = root->levels;
    return msy_bytes(out, MSY_ROOT_BYTES);
}

bool msy_root_read(struct msy_cursor *in, struct msy_content_root *root)
{
    return msy_cursor_copy(in, root->id, sizeof root->id) && msy_cursor_be64(in, &root->size) &&
           msy_cursor_u8(in, &root->levels) && root->size > MSY_CONTENT_INLINE_BYTES_MAX &&
           root->size <= MSY_CONTENT_BYTES_MAX && root->levels <= MSY_CONTENT_LEVELS_MAX;
}

bool msy_root_list_read(meshsync_bytes list, struct msy_content_root *first)
{
    struct msy_content_root root;
    struct msy_cursor in;
    msy_cursor_init(&in, list);
    for (uint32_t count = 0; msy_cursor_left(&in) > 0; count++) {
        if (count == MSY_FILES_SLICE_ITEMS || !msy_root_read(&in, count == 0 ? first : &root)) {
            return false;
        }
    }
    return true;
}

int msy_root_compare(const struct msy_content_root *a, const struct msy_content_root *b)
{
    const int order = memcmp(a->id, b->id, sizeof a->id);
    if (order != 0) {
        return order;
    }
    return a->size == b->size ? a->levels - b->levels : a->size < b->size ? -1 : 1;
}

/* ---- Rows ---- */

enum { COMMON_PREFIX_BYTES = 2 };

static meshsync_bytes common_key(enum msy_files_row kind, meshsync_bytes key, uint8_t *out)
{
    out[0] = 'w';
    out[1] = (uint8_t)kind;
    if (key.len > 0) {
        memcpy(out + COMMON_PREFIX_BYTES, key.data, key.len);
    }
    return msy_bytes(out, COMMON_PREFIX_BYTES + key.len);
}

meshsync_status msy_files_row_get(struct msy_files_space *own, enum msy_files_row kind,
                                  meshsync_bytes key)
{
    uint8_t full[MSY_CSTORE_KEY_BYTES_MAX];
    msy_buf_reset(&own->row);
    return msy_cstore_row_get(own->store, common_key(kind, key, full), &own->row);
}

meshsync_status msy_files_find_folder(struct msy_files_space *own, meshsync_bytes collection)
{
    uint8_t key[sizeof MSY_FILES_FOLDER_ROWS + MESHSYNC_NAME_BYTES_MAX] = MSY_FILES_FOLDER_ROWS "/";
    const size_t start = sizeof MSY_FILES_FOLDER_ROWS;
    if (collection.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    memcpy(key + start, collection.data, collection.len);
    msy_buf_reset(&own->row);
    return msy_cstore_row_get(own->store, msy_bytes(key, start + collection.len), &own->row);
}

meshsync_status msy_files_row_put(struct msy_files_space *own, enum msy_files_row kind,
                                  meshsync_bytes key, meshsync_bytes value)
{
    uint8_t full[MSY_CSTORE_KEY_BYTES_MAX];
    return msy_cstore_row_put(own->store, common_key(kind, key, full), value);
}

meshsync_status msy_files_row_delete(struct msy_files_space *own, enum msy_files_row kind,
                                     meshsync_bytes key)
{
    uint8_t full[MSY_CSTORE_KEY_BYTES_MAX];
    return msy_cstore_row_delete(own->store, common_key(kind, key, full));
}

meshsync_status msy_files_settings_changed(struct msy_files_space *own)
{
    const meshsync_status status =
        own->settings_due
            ? MESHSYNC_OK
            : msy_files_row_put(own, MSY_ROW_SETTINGS, msy_bytes(NULL, 0), msy_bytes("\1", 1));
    own->settings_due = status == MESHSYNC_OK;
    own->settings_at_ms = 0;
    return status;
}

meshsync_status msy_files_row_next(struct msy_files_space *own, enum msy_files_row kind,
                                   struct msy_files_key *key)
{
    uint8_t full[MSY_CSTORE_KEY_BYTES_MAX];
    struct msy_buf found;
    const meshsync_bytes after = common_key(kind, msy_bytes(key->bytes, key->len), full);
    msy_buf_init(&found, own->alloc, sizeof full);
    meshsync_status status = msy_buf_append(&found, after.data, after.len);
    if (status == MESHSYNC_OK) {
        status = msy_cstore_row_next(own->store, msy_bytes(full, COMMON_PREFIX_BYTES), &found,
                                     &own->row);
    }
    if (status == MESHSYNC_OK) {
        key->len = found.len - COMMON_PREFIX_BYTES;
        memcpy(key->bytes, found.data + COMMON_PREFIX_BYTES, key->len);
    }
    msy_buf_fini(&found);
    return status;
}

meshsync_status msy_files_root_next(struct msy_files_space *own, enum msy_files_row kind,
                                    struct msy_content_root *root)
{
    struct msy_files_key key;
    struct msy_cursor in;
    key.len = msy_root_write(root, key.bytes).len;
    const meshsync_status status = msy_files_row_next(own, kind, &key);
    msy_cursor_init(&in, msy_bytes(key.bytes, key.len));
    return status != MESHSYNC_OK || msy_root_read(&in, root) ? status : MESHSYNC_E_STORE_CORRUPT;
}
