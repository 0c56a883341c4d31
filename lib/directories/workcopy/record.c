/* SPDX-License-Identifier: Apache-2.0 */
/* Opens, locks and stores the record of a working copy. */
#include "workcopy/record.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_ignore.h"
#include "node/git_run.h"

#define RECORD_MAGIC "meshwork"
enum { RECORD_FORMAT = 1, RECORD_BYTES_MAX = 2 * sizeof(struct msy_wc_state) };

/* The file has the magic, the format, these fields with lengths, the collection and a CRC32C. */
#define RECORD_FIELD(member, is_text, count)                                                       \
    {                                                                                              \
        offsetof(struct msy_wc_state, member), sizeof((struct msy_wc_state *)0)->member, count,    \
            is_text                                                                                \
    }
static const struct record_field {
    size_t offset, size, count;
    bool is_text;
} record_fields[] = {
    RECORD_FIELD(space, false, 1),        RECORD_FIELD(base.name, true, 1),
    RECORD_FIELD(base.hash, false, 1),    RECORD_FIELD(pulling.name, true, 1),
    RECORD_FIELD(pulling.hash, false, 1), RECORD_FIELD(pushing.name, true, 1),
    RECORD_FIELD(pushing.hash, false, 1), RECORD_FIELD(merged[0], true, MSY_WC_MERGED_MAX),
    RECORD_FIELD(link, false, 1),         RECORD_FIELD(only, true, 1),
    RECORD_FIELD(node, true, 1),          {0}};

meshsync_status msy_wc_state_encode(const struct msy_wc_state *state, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, RECORD_MAGIC, strlen(RECORD_MAGIC));
    (void)msy_buf_append_u8(out, RECORD_FORMAT);
    for (const struct record_field *field = record_fields; field->size > 0; field++) {
        for (size_t i = 0; i < field->count; i++) {
            const char *at = (const char *)state + field->offset + i * field->size;
            const size_t len = field->is_text ? strnlen(at, field->size - 1) : field->size;
            (void)msy_buf_append_varint(out, len);
            (void)msy_buf_append(out, at, len);
        }
    }
    /* Only the path of a project has this field, so release 0.5 still reads the others. */
    (void)msy_buf_append(out, state->collection, strlen(state->collection));
    if (out->failed == MESHSYNC_OK) {
        (void)msy_buf_append_be32(out, msy_crc32c(0, out->data + start, out->len - start));
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_wc_state_decode(meshsync_bytes bytes, struct msy_wc_state *state)
{
    const size_t head = strlen(RECORD_MAGIC) + 1;
    struct msy_cursor in;
    memset(state, 0, sizeof *state);
    if (bytes.len < head + 4 || memcmp(bytes.data, RECORD_MAGIC, head - 1) != 0 ||
        msy_get_be32(bytes.data + bytes.len - 4) != msy_crc32c(0, bytes.data, bytes.len - 4)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (bytes.data[head - 1] != RECORD_FORMAT) {
        return MESHSYNC_E_STORE_VERSION;
    }
    msy_cursor_init(&in, msy_bytes(bytes.data + head, bytes.len - head - 4));
    for (const struct record_field *field = record_fields; field->size > 0; field++) {
        for (size_t i = 0; i < field->count; i++) {
            char *at = (char *)state + field->offset + i * field->size;
            uint64_t len = 0;
            if (!msy_cursor_varint(&in, &len) ||
                (field->is_text ? len >= field->size : len != field->size) ||
                !msy_cursor_copy(&in, at, len) || (field->is_text && strlen(at) != len)) {
                return MESHSYNC_E_STORE_CORRUPT;
            }
        }
    }
    const size_t len = msy_cursor_left(&in);
    return len == 0 || (len < sizeof state->collection &&
                        msy_cursor_copy(&in, state->collection, len) &&
                        strlen(state->collection) == len && msy_wc_is_collection(state->collection))
               ? MESHSYNC_OK
               : MESHSYNC_E_STORE_CORRUPT;
}

int msy_wc_read_file(int dir_fd, const char *name, struct msy_buf *out)
{
    struct stat found;
    size_t got = 0;
    const int fd = openat(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &found) != 0) {
        msy_fs_close(fd);
        return errno;
    }
    const bool fits = (uint64_t)found.st_size <= out->max - out->len;
    const size_t len = fits ? (size_t)found.st_size : out->max - out->len;
    int failure = S_ISREG(found.st_mode) ? 0 : EINVAL;
    if (failure == 0 && len > 0) {
        failure = msy_buf_reserve(out, len) == MESHSYNC_OK
                      ? msy_fs_read(fd, out->data + out->len, len, &got)
                      : ENOMEM;
    }
    out->len += got;
    msy_fs_close(fd);
    return failure == 0 && !fits ? EFBIG : failure;
}

static int record_write(int dir_fd, const char *name, const char *temporary, meshsync_bytes bytes,
                        mode_t mode)
{
    struct msy_fs_replacement file = {.dir_fd = dir_fd, .name = name, .temporary = temporary};
    (void)unlinkat(dir_fd, temporary, 0);
    file.fd = openat(dir_fd, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    return file.fd < 0 ? errno : msy_fs_replace_end(&file, msy_fs_write(file.fd, bytes));
}

int msy_wc_write_file(int dir_fd, const char *name, const char *temporary, meshsync_bytes bytes)
{
    return record_write(dir_fd, name, temporary, bytes, 0666);
}

/* In a Git work tree, a record is read-only. Git cannot check out such a file, but the copies and
 * archives of a CI cache keep the mode. */
static bool record_may_be_from_git(const struct msy_wc_record *record)
{
    struct stat file;
    return fstatat(record->dir_fd, MSY_WC_RECORD_NAME, &file, AT_SYMLINK_NOFOLLOW) == 0 &&
           (file.st_mode & S_IWUSR) != 0;
}

/* Opens a directory, which it creates unless `mode` is 0. Returns an errno value. */
static int record_enter(int dir_fd, const char *name, mode_t mode, int *fd)
{
    if (mode != 0 &&
        (mkdirat(dir_fd, name, mode) == 0 ? msy_fs_sync_dir(dir_fd) != 0 : errno != EEXIST)) {
        return errno;
    }
    *fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return *fd >= 0 ? 0 : errno;
}

static int record_hide(int work_fd)
{
    struct stat found;
    if (fstatat(work_fd, MSY_GIT_IGNORE_NAME, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
        found.st_size > 0) {
        return 0;
    }
    const int fd = openat(work_fd, MSY_GIT_IGNORE_NAME,
                          O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0666);
    const int failure = fd >= 0 ? msy_fs_write(fd, msy_key_name("*\n")) : errno;
    msy_fs_close(fd);
    return failure;
}

static bool record_stays_executable(int fd)
{
    struct stat file;
    if (fstat(fd, &file) != 0 || (file.st_mode & S_IXUSR) == 0) {
        return false;
    }
    (void)fchmod(fd, file.st_mode & 0666); /* The cause may be 'chmod -R'. */
    return fstat(fd, &file) == 0 && (file.st_mode & S_IXUSR) != 0;
}

static int record_lock(struct msy_wc_record *record, bool writes)
{
    const int fd = openat(record->dir_fd, "lock",
                          O_RDWR | O_NOFOLLOW | O_CLOEXEC | (writes ? O_CREAT : 0), 0666);
    record->lacks_modes = fd >= 0 && record_stays_executable(fd);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        msy_fs_close(fd);
        return writes ? errno : 0;
    }
    msy_inherit_register(fd);
    record->lock_fd = fd;
    return 0;
}

static int record_open_directory(struct msy_wc_record *record, bool writes)
{
    const struct msy_wc_place *place = record->place;
    struct stat path;
    int work_fd = -1;
    /* The listings of a private directory are private too. */
    const mode_t mode = fstatat(place->parent_fd, place->name, &path, 0) != 0 ? 0777
                        : (path.st_mode & 004) != 0                           ? 0777
                        : (path.st_mode & 040) != 0                           ? 0770
                                                                              : 0700;
    int failure = record_enter(place->parent_fd, MSY_WC_WORK_NAME, writes ? 0777 : 0, &work_fd);
    failure = failure == 0 && writes ? record_hide(work_fd) : failure;
    if (failure == 0) {
        failure = record_enter(work_fd, place->name, writes ? mode : 0, &record->dir_fd);
    }
    msy_fs_close(work_fd);
    return failure == 0 ? record_lock(record, writes) : failure;
}

static meshsync_status record_load(struct msy_wc_record *record, meshsync_error *error)
{
    const struct msy_wc_place *place = record->place;
    struct msy_buf bytes;
    msy_buf_init(&bytes, place->alloc, RECORD_BYTES_MAX);
    const int failure = msy_wc_read_file(record->dir_fd, MSY_WC_RECORD_NAME, &bytes);
    const meshsync_status status = msy_wc_state_decode(msy_buf_bytes(&bytes), &record->state);
    msy_buf_fini(&bytes);
    record->exists = status == MESHSYNC_OK;
    if (failure == ENOENT || record->exists) {
        return MESHSYNC_OK;
    }
    if (failure == ENOMEM) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (failure != 0) {
        return msy_fs_fail(place->shown, failure, "cannot read its record in .meshwork", error);
    }
    return msy_fail(error, status, "the record of '%s' %s", place->shown,
                    status == MESHSYNC_E_STORE_VERSION
                        ? "is from a later release; update meshsync"
                        : "is damaged; delete the directory of that name in .meshwork, and pull "
                          "again");
}

meshsync_status msy_wc_record_open(struct msy_wc_record *record, const struct msy_wc_place *place,
                                   bool writes, meshsync_error *error)
{
    memset(record, 0, sizeof *record);
    record->place = place;
    record->dir_fd = record->lock_fd = -1;
    const bool exists = msy_fs_access(place->parent_fd, MSY_WC_WORK_NAME, F_OK) == 0;
    const int failure = record_open_directory(record, writes);
    bool is_tracked = false;
    const bool is_unchecked =
        exists && failure != EWOULDBLOCK && place->is_in_git &&
        msy_git_tracks(place->parent, MSY_WC_WORK_NAME, &is_tracked, NULL) != MESHSYNC_OK;
    if (is_tracked) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "Git tracks the .meshwork beside '%s', which must describe only this "
                        "machine; remove it with 'git rm -rf .meshwork', and pull again",
                        place->shown);
    }
    if (failure == ENOTDIR || failure == ELOOP) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the .meshwork beside '%s' has a link or a file in place of a directory; "
                        "remove it",
                        place->shown);
    }
    if (failure == EWOULDBLOCK) {
        return msy_fail(error, MESHSYNC_E_BUSY,
                        "another command is working on '%s'; repeat this one when it has ended",
                        place->shown);
    }
    if (failure != 0 && (writes || failure != ENOENT)) {
        return msy_fs_fail(place->shown, failure, "cannot open the .meshwork beside it", error);
    }
    return failure != 0 || (is_unchecked && record_may_be_from_git(record))
               ? MESHSYNC_OK
               : record_load(record, error);
}

meshsync_status msy_wc_record_save(struct msy_wc_record *record, meshsync_error *error)
{
    MSY_ASSERT(record->lock_fd >= 0);
    struct msy_buf bytes;
    msy_buf_init(&bytes, record->place->alloc, RECORD_BYTES_MAX);
    const int failure =
        msy_wc_state_encode(&record->state, &bytes) == MESHSYNC_OK
            ? record_write(record->dir_fd, MSY_WC_RECORD_NAME, "record.new", msy_buf_bytes(&bytes),
                           record->place->is_in_git ? 0444 : 0666)
            : ENOMEM;
    msy_buf_fini(&bytes);
    record->exists = record->exists || failure == 0;
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(record->place->shown, failure,
                                      "cannot write its record in .meshwork", error);
}

void msy_wc_record_close(struct msy_wc_record *record)
{
    if (record->place == NULL) {
        return;
    }
    if (record->lock_fd >= 0) {
        (void)flock(record->lock_fd, LOCK_UN); /* A forked child may have the descriptor. */
        msy_inherit_close(record->lock_fd);
    }
    msy_fs_close(record->dir_fd);
    record->dir_fd = record->lock_fd = -1;
}

void msy_wc_record_trust_link(struct msy_wc_record *record)
{
    struct stat found;
    if (fstatat(record->place->parent_fd, record->place->name, &found, 0) == 0) {
        msy_put_be64(record->state.link, found.st_ino);
    }
}
