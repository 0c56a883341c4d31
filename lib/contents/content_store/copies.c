/* SPDX-License-Identifier: Apache-2.0 */
/* Registers and checks in-place copies, and gives up the store's own. */
#include "content_store/copies.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "content_store/extents.h"
#include "fs/fs.h"

enum {
    COPIES_HEAD_BYTES = 17,               /* Of a row: the inode, mtime and state. */
    COPIES_PATH_BYTES_MAX = 3 * PATH_MAX, /* A folder's path and a path inside it. */
    COPIES_PATH_STEP_BYTES = 1024,
    COPIES_FRESH_MS = 600000, /* An older small file is copied, which verifies it. */
    /* A file this large is indexed at its new path before it moves, so a crash cannot cost it. */
    COPIES_SYNCED_MOVE_BYTES = 16 << 20
};

bool msy_cs_stamp(int fd, struct msy_cstore_stamp *stamp)
{
    struct stat file;
    if (msy_fs_stat(fd, &file) != 0 || !S_ISREG(file.st_mode)) {
        return false;
    }
    stamp->size = (uint64_t)file.st_size;
    stamp->inode = file.st_ino;
    stamp->mtime_ns =
        (int64_t)((uint64_t)file.st_mtim.tv_sec * 1000000000 + (uint64_t)file.st_mtim.tv_nsec);
    return true;
}

void msy_cs_report_damage(struct msy_cstore *store, const struct msy_content_root *root)
{
    if (store->options.on_damage != NULL) {
        store->options.on_damage(store->options.user, root);
    }
}

/* Opens directories until the rest of *path is short enough for a system call. Returns the last
 * one, AT_FDCWD, or -1 with errno set. */
static int copies_approach(const char **path)
{
    int dir_fd = AT_FDCWD;
    while (dir_fd != -1 && strlen(*path) >= PATH_MAX) {
        char step[COPIES_PATH_STEP_BYTES + 1] = "";
        const char *slash = memrchr(*path, '/', COPIES_PATH_STEP_BYTES);
        const size_t len = slash != NULL ? (size_t)(slash - *path) + 1 : 0;
        memcpy(step, *path, len);
        const int next = openat(dir_fd, step, O_PATH | O_DIRECTORY | O_CLOEXEC);
        msy_fs_close(dir_fd);
        dir_fd = next;
        *path += len;
    }
    return dir_fd;
}

static void copies_encode(const struct msy_cstore_stamp *stamp, enum msy_cs_copy_state state,
                          uint8_t head[COPIES_HEAD_BYTES])
{
    msy_put_be64(head, stamp->inode);
    msy_put_be64(head + 8, (uint64_t)stamp->mtime_ns);
    head[COPIES_HEAD_BYTES - 1] = (uint8_t)state;
}

void msy_cs_copy_set(struct msy_cstore *store, struct msy_cs_record *record, const char *path,
                     const struct msy_cstore_stamp *stamp, enum msy_cs_copy_state state)
{
    const meshsync_bytes name = msy_key_name(path);
    struct msy_cs_key key;
    meshsync_bytes old;
    (void)msy_cs_check(store, name.len < COPIES_PATH_BYTES_MAX ? MESHSYNC_OK : MESHSYNC_E_LIMIT);
    msy_cs_key_content(&key, &record->root, MSY_CS_COPY);
    msy_cs_key_add_hash(&key, name);
    const bool exists = msy_cs_get(store, msy_cs_bytes(&key), &old) && old.len > COPIES_HEAD_BYTES;
    if (exists) {
        record->is.copies -= old.data[COPIES_HEAD_BYTES - 1] == MSY_CS_COPY_FRESH;
        record->is.stale_copies -= old.data[COPIES_HEAD_BYTES - 1] == MSY_CS_COPY_STALE;
    }
    if (state != MSY_CS_COPY_FORGOTTEN) {
        uint8_t *value = msy_cs_reserve(store, msy_cs_bytes(&key), COPIES_HEAD_BYTES + name.len);
        if (value != NULL) {
            copies_encode(stamp, state, value);
            memcpy(value + COPIES_HEAD_BYTES, name.data, name.len);
        }
        record->is.copies += state == MSY_CS_COPY_FRESH;
        record->is.stale_copies += state == MSY_CS_COPY_STALE;
    } else if (exists) {
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
    if (record->is.copies < record->was.copies) {
        msy_cs_requeue(store, record);
    }
}

static meshsync_status copies_update(struct msy_cstore *store, const struct msy_content_root *root,
                                     const char *path, const struct msy_cstore_stamp *stamp,
                                     enum msy_cs_copy_state state)
{
    struct msy_cs_record record;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    const bool may_lack_lists =
        root->levels > 0 && !msy_cs_is_complete(&record) && record.is.stale_copies == 0;
    /* A folder still moves an erased file on its way out, and a crash would leave it registered. */
    if (state == MSY_CS_COPY_FRESH && (may_lack_lists || (record.is.flags & MSY_CS_ERASED) != 0)) {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
    msy_cs_end_loan(store, &record);
    msy_cs_copy_set(store, &record, path, stamp, state);
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_copy_add(struct msy_cstore *store, const struct msy_content_root *root,
                                    const char *path, const struct msy_cstore_stamp *stamp)
{
    return copies_update(store, root, path, stamp, MSY_CS_COPY_FRESH);
}

meshsync_status msy_cstore_copy_forget(struct msy_cstore *store,
                                       const struct msy_content_root *root, const char *path)
{
    const struct msy_cstore_stamp none = {0};
    return copies_update(store, root, path, &none, MSY_CS_COPY_FORGOTTEN);
}

/* ---- Iterating ---- */

void msy_cs_copy_init(struct msy_cs_copy *copy, struct msy_cstore *store,
                      const struct msy_content_root *root)
{
    *copy = (struct msy_cs_copy){.store = store, .root = *root, .fd = -1};
    msy_cs_key_content(&copy->key, root, MSY_CS_COPY);
    msy_buf_init(&copy->path, store->options.alloc, COPIES_PATH_BYTES_MAX);
}

void msy_cs_copy_fini(struct msy_cs_copy *copy)
{
    msy_fs_close(copy->fd);
    msy_buf_fini(&copy->path);
}

static void copies_set_text(struct msy_cstore *store, meshsync_bytes text, struct msy_buf *out)
{
    msy_buf_reset(out);
    (void)msy_cs_check(store, msy_buf_append(out, text.data, text.len));
    (void)msy_cs_check(store, msy_buf_append_u8(out, 0));
}

static meshsync_status copies_next(struct msy_cs_copy *copy)
{
    struct msy_cstore *store = copy->store;
    const meshsync_bytes prefix = {copy->key.data, 2 + MSY_CS_ROOT_BYTES};
    struct msy_store_row row = {.key = msy_cs_bytes(&copy->key)};
    msy_fs_close(copy->fd);
    copy->fd = -1;
    msy_cs_begin(store);
    if (msy_cs_next(store, prefix, &row) && row.value.len > COPIES_HEAD_BYTES) {
        const uint8_t *head = row.value.data;
        copy->key.len = prefix.len;
        msy_cs_key_add(&copy->key, msy_cs_tail(store, row.key, MSY_CS_HASH_BYTES),
                       MSY_CS_HASH_BYTES);
        copy->stamp = (struct msy_cstore_stamp){copy->root.size, msy_get_be64(head),
                                                (int64_t)msy_get_be64(head + 8)};
        copy->state = (enum msy_cs_copy_state)head[COPIES_HEAD_BYTES - 1];
        copies_set_text(store,
                        msy_bytes(head + COPIES_HEAD_BYTES, row.value.len - COPIES_HEAD_BYTES),
                        &copy->path);
    } else {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
    return msy_cs_end(store);
}

bool msy_cs_copy_matches(const struct msy_cs_copy *copy)
{
    struct msy_cstore_stamp now;
    return copy->fd >= 0 && msy_cs_stamp(copy->fd, &now) &&
           memcmp(&now, &copy->stamp, sizeof now) == 0;
}

meshsync_status msy_cs_copy_mark(const struct msy_cs_copy *copy, enum msy_cs_copy_state state)
{
    struct msy_cstore *store = copy->store;
    struct msy_cs_record record;
    uint8_t head[COPIES_HEAD_BYTES];
    meshsync_bytes row;
    copies_encode(&copy->stamp, copy->state, head);
    msy_cs_begin_update(store);
    msy_cs_load(store, &copy->root, &record);
    if (msy_cs_get(store, msy_cs_bytes(&copy->key), &row) && row.len > sizeof head &&
        memcmp(row.data, head, sizeof head) == 0) {
        msy_cs_copy_set(store, &record, (const char *)copy->path.data, &copy->stamp, state);
        msy_cs_save(store, &record);
    }
    const meshsync_status status = msy_cs_end(store);
    /* Users edit their files, so a stale copy is no damage. Only the writer can record it. */
    if (store->options.read_only ? state != MSY_CS_COPY_FRESH : state == MSY_CS_COPY_FORGOTTEN) {
        msy_cs_report_damage(store, &copy->root);
    }
    return store->options.read_only ? MESHSYNC_OK : status;
}

static meshsync_status copies_open(struct msy_cs_copy *copy)
{
    const char *path = (const char *)copy->path.data;
    const int dir_fd = copies_approach(&path);
    copy->fd = dir_fd == -1 ? -1 : msy_fs_open_user(dir_fd, path, O_RDONLY);
    msy_fs_close(dir_fd);
    return copy->fd < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM)
               ? MESHSYNC_E_RESOURCE
               : MESHSYNC_OK;
}

meshsync_status msy_cs_copy_open_next(struct msy_cs_copy *copy)
{
    meshsync_status status;
    do {
        status = copies_next(copy);
        status = status == MESHSYNC_OK ? copies_open(copy) : status;
        const enum msy_cs_copy_state state =
            msy_cs_copy_matches(copy) ? MSY_CS_COPY_FRESH : MSY_CS_COPY_STALE;
        if (status == MESHSYNC_OK && state != copy->state) {
            status = msy_cs_copy_mark(copy, state);
        }
        copy->state = state;
    } while (status == MESHSYNC_OK && copy->state != MSY_CS_COPY_FRESH);
    return status;
}

meshsync_status msy_cstore_check_copies(struct msy_cstore *store,
                                        const struct msy_content_root *root)
{
    struct msy_cs_copy copy;
    msy_cs_copy_init(&copy, store, root);
    const meshsync_status status = msy_cs_copy_open_next(&copy);
    msy_cs_copy_fini(&copy);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- Giving up the store's own copy ---- */

static bool copies_suffice(struct msy_cstore *store, const struct msy_cs_record *record)
{
    return msy_cs_may_leave(&record->is) && msy_cs_ok(store);
}

meshsync_status msy_cstore_drop_duplicate(struct msy_cstore *store,
                                          const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    /* A tag or pin must not keep what has entered beside the budget, and does not fit. */
    const bool is_excess =
        msy_cs_is_passing(&record.is) &&
        store->meta.used_bytes - store->meta.evictable_bytes + record.is.disk_bytes >
            store->options.bytes_max;
    /* These bytes have replaced a file in .meshsync/old. */
    const bool is_old = (record.is.flags & MSY_CS_OLD) != 0 &&
                        (record.is.flags & (MSY_CS_SPLIT | MSY_CS_JOINED | MSY_CS_PATCHED)) != 0;
    if (record.is.copies > 0 && !is_old && (record.is.flags & MSY_CS_NEEDED) == 0 &&
        (is_excess || copies_suffice(store, &record))) {
        msy_cs_drop_bytes(store, &record);
    }
    record.is.flags &= ~(uint64_t)(MSY_CSTORE_PASSING | MSY_CSTORE_OUTBOUND);
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

/* Registers `path` as a stale copy with the plain file's stamp, or moves the file there. */
static meshsync_status copies_move(struct msy_cstore *store, const struct msy_content_root *root,
                                   const char *path, bool moves, uint64_t *number)
{
    struct msy_cs_record record;
    struct msy_cstore_stamp stamp = {0};
    struct msy_cs_file file = {.fd = -1};
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (!msy_cs_is_stored(&record) || !copies_suffice(store, &record) ||
        (moves && record.is.file != *number) ||
        msy_cs_file_open(&store->disk, record.is.file, MSY_CS_READ, &file) != 0 ||
        !msy_cs_stamp(file.fd, &stamp) || stamp.size != root->size) {
        (void)msy_cs_check(store, MESHSYNC_E_UNSUPPORTED);
    }
    msy_cs_file_close(&file);
    *number = record.is.file;
    msy_cs_end_loan(store, &record);
    msy_cs_copy_set(store, &record, path, &stamp, moves ? MSY_CS_COPY_FRESH : MSY_CS_COPY_STALE);
    if (moves) {
        msy_cs_drop_bytes(store, &record);
        store->unsynced_bytes +=
            root->size < COPIES_SYNCED_MOVE_BYTES && root->size > MSY_CSTORE_PACKED_BYTES_MAX
                ? root->size
                : 0;
    }
    msy_cs_save(store, &record);
    if (moves && msy_cs_ok(store)) {
        const int dir_fd = copies_approach(&path);
        if (dir_fd == -1 || msy_cs_disk_move(&store->disk, *number, dir_fd, path, 0600) != 0) {
            (void)msy_cs_check(store, MESHSYNC_E_UNSUPPORTED);
        }
        msy_fs_close(dir_fd);
    }
    return msy_cs_end(store);
}

static meshsync_status copies_move_small(struct msy_cstore *store,
                                         const struct msy_content_root *root, const char *path)
{
    struct msy_cs_record record;
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    const bool is_plain = record.is.file != 0 && !msy_cs_is_pack(record.is.file);
    const bool is_dirty = is_plain && msy_cs_is_dirty(store, record.is.file);
    meshsync_status status = msy_cs_end(store);
    if (!is_plain || msy_cs_now(store) > record.is.touched_ms + COPIES_FRESH_MS) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    status = status == MESHSYNC_OK && is_dirty ? msy_cs_sync_data(store) : status;
    return status == MESHSYNC_OK ? copies_move(store, root, path, true, &record.is.file) : status;
}

bool msy_cstore_is_on(const struct msy_cstore *store, uint64_t device)
{
    struct stat data;
    return store->disk.fd >= 0 && fstat(store->disk.fd, &data) == 0 && data.st_dev == device;
}

meshsync_status msy_cstore_move_out(struct msy_cstore *store, const struct msy_content_root *root,
                                    const char *path)
{
    uint64_t number = 0;
    if (root->size < MSY_CSTORE_MOVED_BYTES_MIN || store->disk.memory != NULL ||
        store->key != NULL) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    if (root->size <= MSY_CSTORE_PACKED_BYTES_MAX) {
        return copies_move_small(store, root, path);
    }
    meshsync_status status = copies_move(store, root, path, false, &number);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = root->size >= COPIES_SYNCED_MOVE_BYTES ? msy_cstore_sync(store, NULL)
                                                    : msy_cs_sync_data(store);
    status = status == MESHSYNC_OK ? copies_move(store, root, path, true, &number) : status;
    if (status != MESHSYNC_OK) {
        (void)msy_cstore_copy_forget(store, root, path); /* A stale row is harmless. */
    }
    return status;
}

static void copies_drop_unneeded_lists(struct msy_cstore *store, struct msy_cs_record *record)
{
    if (!msy_cs_has_bytes(&record->is) && record->is.copies + record->is.stale_copies == 0 &&
        (record->is.flags & MSY_CS_HAS_EXTENTS) == 0) {
        msy_cs_drop_lists(store, record);
    }
}

meshsync_status msy_cstore_give_away(struct msy_cstore *store, const struct msy_content_root *root,
                                     int dir_fd, const char *name, uint32_t mode)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    const uint64_t number = record.is.file;
    const bool is_movable = msy_cs_is_stored(&record) && number != 0 && !msy_cs_is_pack(number) &&
                            store->key == NULL && store->disk.memory == NULL;
    if (!msy_cs_is_cache(&record.is) ||
        (record.is.flags & (MSY_CSTORE_OUTBOUND | MSY_CS_NEEDED)) != MSY_CSTORE_OUTBOUND ||
        (name != NULL && !is_movable)) {
        const meshsync_status status = msy_cs_end(store);
        return status != MESHSYNC_OK ? status : MESHSYNC_E_UNSUPPORTED;
    }
    msy_cs_drop_bytes(store, &record);
    copies_drop_unneeded_lists(store, &record);
    record.is.flags |= MSY_CS_GIVEN;
    record.is.flags &= ~(uint64_t)(MSY_CSTORE_PASSING | MSY_CSTORE_OUTBOUND);
    msy_cs_save(store, &record);
    if (name != NULL && msy_cs_ok(store) &&
        msy_cs_disk_move(&store->disk, number, dir_fd, name, mode) != 0) {
        (void)msy_cs_check(store, MESHSYNC_E_UNSUPPORTED);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_end_loan(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if ((record.is.flags & MSY_CS_BORROWED) != 0) {
        msy_cs_end_loan(store, &record);
        copies_drop_unneeded_lists(store, &record);
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}
