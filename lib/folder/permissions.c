/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, derives, remembers and applies permissions. Only a path whose permissions differ from the
 * inherited ones has a row. Its key is a hash, so that no erased name remains. */
#include "folder/permissions.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/date.h"
#include "folder/stage.h"
#include "fs/fs.h"
#include "secure/crypto.h"

#define PERMS_ACL "system.posix_acl_access"

enum {
    PERMS_DAYS = 365,           /* For how long a row outlasts its last use. */
    PERMS_DEPARTED_MS = 600000, /* The new file of a rename may have to be downloaded first. */
    PERMS_ORIGINS = 16,         /* Of many deleted files with equal bytes, these are considered. */
    PERMS_SEARCH_FILES = 256,   /* Larger batches are searched only for unusual permissions. */
    PERMS_FILTER_BYTES = 16384,
    /* The kernel's format of an ACL: a version, then entries of le16 tag, le16 rights, le32 ID. */
    PERMS_ACL_HEAD_BYTES = 4,
    PERMS_ACL_ENTRY_BYTES = 8,
    PERMS_TAG_OWNER = 1,
    PERMS_TAG_GROUP = 4,
    PERMS_TAG_MASK = 16,
    PERMS_TAG_OTHER = 32
};

struct perms {
    uint32_t mode, uid, gid;
    meshsync_bytes acl; /* The rights that `mode` also holds are zero here. */
    meshsync_bytes default_acl;
};

/* ---- Reading and deriving ---- */

/* Sets to->acl, and returns the ACL's nine permission bits. */
static uint32_t perms_split_acl(struct msy_folder *folder, meshsync_bytes acl, struct perms *to)
{
    const bool has_mask = acl.len > PERMS_ACL_HEAD_BYTES + 3 * PERMS_ACL_ENTRY_BYTES;
    uint8_t *copy = acl.len > 0 ? msy_rows_take(&folder->rows, acl.len) : NULL;
    uint32_t mode = 0;
    if (copy == NULL) {
        return 0;
    }
    memcpy(copy, acl.data, acl.len);
    for (size_t at = PERMS_ACL_HEAD_BYTES; at + 2 < acl.len; at += PERMS_ACL_ENTRY_BYTES) {
        if (copy[at] == PERMS_TAG_OWNER || copy[at] == PERMS_TAG_OTHER ||
            copy[at] == (has_mask ? PERMS_TAG_MASK : PERMS_TAG_GROUP)) {
            mode = mode << 3 | (copy[at + 2] & 7u);
            copy[at + 2] = 0;
        }
    }
    to->acl = msy_bytes(copy, has_mask ? acl.len : 0);
    return mode;
}

static int perms_read_acl(struct msy_folder *folder, const char *path, const char *name,
                          meshsync_bytes *acl)
{
    ssize_t len = getxattr(path, name, NULL, 0);
    if (len > 0) {
        void *data = msy_rows_take(&folder->rows, (size_t)len);
        if (data == NULL) {
            return ENOMEM;
        }
        len = getxattr(path, name, data, (size_t)len);
        *acl = msy_bytes(data, len > 0 ? (size_t)len : 0);
    }
    return len >= 0 || errno == ENODATA || errno == ENOTSUP || errno == ENOSYS ? 0 : errno;
}

/* Returns false if the path has no file of this type. A `type` of 0 accepts any. */
static bool perms_read(struct msy_folder *folder, const char *local, uint32_t type,
                       struct perms *found)
{
    struct stat file;
    int fd = -1;
    const bool exists =
        msy_disk_open(&folder->disk, local[0] != 0 ? local : ".", O_PATH, &fd) == 0 &&
        fstat(fd, &file) == 0 && !S_ISLNK(file.st_mode) &&
        (type == 0 || (file.st_mode & S_IFMT) == type);
    if (exists) {
        const char *path = msy_rows_join(&folder->rows, folder->directory, local);
        char by_descriptor[32];
        meshsync_bytes acl = {0};
        if (strlen(path) >= MESHSYNC_FILE_PATH_BYTES_MAX) {
            (void)snprintf(by_descriptor, sizeof by_descriptor, "/proc/self/fd/%d", fd);
            path = by_descriptor;
        }
        *found = (struct perms){.mode = file.st_mode, .uid = file.st_uid, .gid = file.st_gid};
        if (perms_read_acl(folder, path, PERMS_ACL, &acl) != 0 ||
            (S_ISDIR(file.st_mode) &&
             perms_read_acl(folder, path, MSY_DISK_DEFAULT_ACL, &found->default_acl) != 0)) {
            /* An unreadable ACL may exclude anybody, but a file that has just gone has none. */
            found->mode &= errno == ENOENT ? ~0u : ~077u;
        }
        (void)perms_split_acl(folder, acl, found);
    }
    msy_fs_close(fd);
    return exists;
}

/* Returns what the kernel gives to a new entry of a directory. */
static struct perms perms_inherit(struct msy_folder *folder, struct perms parent, uint32_t type)
{
    struct perms child = {.uid = geteuid(),
                          .gid = (parent.mode & S_ISGID) != 0 ? parent.gid : getegid()};
    child.mode =
        type | (parent.default_acl.len > 0 ? perms_split_acl(folder, parent.default_acl, &child)
                                           : folder->disk.default_mode);
    if (type == S_IFDIR) {
        child.mode |= parent.mode & S_ISGID;
        child.default_acl = parent.default_acl;
    }
    return child;
}

/* Compares all but the mode. */
static bool perms_same_users(const struct perms *a, const struct perms *b)
{
    return a->uid == b->uid && a->gid == b->gid && msy_bytes_equal(a->acl, b->acl) &&
           msy_bytes_equal(a->default_acl, b->default_acl);
}

static bool perms_group_matters(const struct perms *of)
{
    return ((of->mode >> 3 ^ of->mode) & 7) != 0 || of->acl.len > 0;
}

/* Takes from a file the rights that `limit` does not give to the same users. */
static void perms_limit(struct perms *file, const struct perms *limit)
{
    const uint32_t rights = limit->mode | (S_ISREG(limit->mode) ? (limit->mode & 044) >> 2 : 0);
    file->mode &= ~077u | (perms_same_users(file, limit) ? rights
                           : limit->acl.len == 0         ? (rights >> 3 & rights & 7) * 011
                                                         : 0);
}

static bool perms_are_public(const struct perms *of)
{
    return (of->mode & S_IROTH) != 0 && of->acl.len == 0 && of->gid == getegid();
}

/* ---- Remembering ---- */

static uint64_t perms_hash(const char *local)
{
    const uint8_t key[16] = {0};
    return msy_hash_short(key, msy_key_name(local));
}

static meshsync_bytes perms_key(const char *local, uint8_t key[8])
{
    msy_put_be64(key, perms_hash(local));
    return msy_bytes(key, 8);
}

static void perms_code_acl(struct msy_row_codec *codec, meshsync_bytes *acl)
{
    const size_t len = (uint16_t)msy_row_number(codec, acl->len);
    void *data = len > 0 ? msy_rows_take(codec->rows, len) : NULL;
    if (data != NULL) {
        if (acl->len == len) {
            memcpy(data, acl->data, len);
        }
        msy_row_bytes(codec, data, len);
        *acl = msy_bytes(data, len);
    }
}

static struct perms perms_code(struct msy_row_codec codec, struct perms row)
{
    (void)msy_row_number(&codec, msy_clock_unix_ms() / MSY_DAY_MS);
    row.mode = (uint32_t)msy_row_number(&codec, row.mode);
    row.uid = (uint32_t)msy_row_number(&codec, row.uid);
    row.gid = (uint32_t)msy_row_number(&codec, row.gid);
    perms_code_acl(&codec, &row.acl);
    perms_code_acl(&codec, &row.default_acl);
    return row;
}

static bool perms_recall(struct msy_folder *folder, const char *local, uint32_t type,
                         struct perms *found)
{
    uint8_t key[8];
    meshsync_bytes value;
    if (!msy_rows_get(&folder->rows, MSY_ROW_PERMISSIONS, perms_key(local, key), &value)) {
        return false;
    }
    const struct perms row = perms_code(msy_row_decoder(&folder->rows, value), (struct perms){0});
    if ((row.mode & S_IFMT) == type) {
        *found = row;
    }
    return (row.mode & S_IFMT) == type;
}

/* NULL deletes the row. A scan that finds nothing new writes nothing. */
static void perms_store(struct msy_folder *folder, const char *local, const struct perms *row)
{
    struct msy_rows *rows = &folder->rows;
    uint8_t bytes[8];
    meshsync_bytes stored;
    const meshsync_bytes key = perms_key(local, bytes);
    const bool exists = msy_rows_get(rows, MSY_ROW_PERMISSIONS, key, &stored);
    if (row != NULL) {
        (void)perms_code(msy_row_encoder(rows), *row);
        if (!exists || !msy_bytes_equal(stored, msy_buf_bytes(&rows->value))) {
            msy_rows_put(rows, MSY_ROW_PERMISSIONS, key, msy_buf_bytes(&rows->value));
        }
    } else if (exists) {
        msy_rows_delete(rows, MSY_ROW_PERMISSIONS, key);
    }
}

void msy_permissions_expire(struct msy_folder *folder)
{
    for (struct msy_row row = {.kind = MSY_ROW_PERMISSIONS}; msy_folder_next(folder, &row);) {
        struct msy_row_codec codec = msy_row_decoder(&folder->rows, row.value);
        if (msy_row_number(&codec, 0) + PERMS_DAYS < msy_clock_unix_ms() / MSY_DAY_MS) {
            msy_rows_delete(&folder->rows, row.kind, row.key);
        }
    }
}

/* Returns the permissions that a directory has, or will have once it is created. */
static struct perms perms_of_directory(struct msy_folder *folder, const char *local)
{
    struct msy_folder_last_directory *last = folder->last_directories;
    const uint64_t hash = perms_hash(local);
    const uint64_t now_ms = msy_clock_mono_ms();
    for (size_t i = 0; i < sizeof folder->last_directories / sizeof *last; i++) {
        if (last[i].hash == hash && last[i].read_ms == now_ms) {
            return (struct perms){.mode = last[i].mode, .uid = last[i].uid, .gid = last[i].gid};
        }
    }
    struct perms found = {0};
    const char *path = local;
    while (!perms_read(folder, path, S_IFDIR, &found) && path[0] != 0 &&
           !perms_recall(folder, path, S_IFDIR, &found)) {
        path = msy_folder_parent(folder, path);
    }
    found = path == local ? found : perms_inherit(folder, found, S_IFDIR);
    if (found.acl.len + found.default_acl.len == 0) {
        memmove(last + 1, last, sizeof folder->last_directories - sizeof *last);
        *last = (struct msy_folder_last_directory){hash, now_ms, found.mode, found.uid, found.gid};
    }
    return found;
}

static struct perms perms_of_new(struct msy_folder *folder, const char *local, uint32_t type)
{
    return perms_inherit(folder, perms_of_directory(folder, msy_folder_parent(folder, local)),
                         type);
}

static bool perms_are_inherited(struct msy_folder *folder, const char *local,
                                const struct perms *of)
{
    const struct perms usual = perms_of_new(folder, local, of->mode & S_IFMT);
    return perms_same_users(of, &usual) &&
           ((of->mode ^ usual.mode) & (S_ISDIR(of->mode) ? 03077u : 066u)) == 0;
}

static void perms_remember(struct msy_folder *folder, const char *local, const struct perms *of)
{
    perms_store(folder, local, perms_are_inherited(folder, local, of) ? NULL : of);
}

void msy_permissions_note(struct msy_folder *folder, const char *local)
{
    struct perms found;
    if (local[0] == 0 || !perms_read(folder, local, 0, &found)) {
        return;
    }
    if (S_ISDIR(found.mode) || found.acl.len > 0 ||
        (perms_group_matters(&found) && found.gid != getegid())) {
        perms_remember(folder, local, &found);
    } else {
        perms_store(folder, local, NULL); /* The record has the mode. */
    }
}

void msy_permissions_note_missing(struct msy_folder *folder, const struct msy_folder_copy *copy)
{
    if (S_ISREG(copy->stamp.mode)) {
        struct perms found = perms_of_new(folder, copy->local, S_IFREG);
        found.mode &= copy->stamp.mode;
        (void)perms_recall(folder, copy->local, S_IFREG, &found);
        perms_remember(folder, copy->local, &found);
    }
}

/* ---- Applying ---- */

static int perms_write_acl(int fd, const char *name, meshsync_bytes acl)
{
    const bool is_done = acl.len > 0
                             ? fsetxattr(fd, name, acl.data, acl.len, 0) == 0
                             : fgetxattr(fd, name, NULL, 0) < 0 || fremovexattr(fd, name) == 0;
    return is_done ? 0 : errno;
}

/* If this user may not give the group, fails with EPERM if `needs_group`, and otherwise leaves the
 * actual group no more rights than everybody has. */
static int perms_apply(struct msy_folder *folder, const char *path, struct perms wanted,
                       bool needs_group)
{
    struct stat file = {0};
    int fd = -1;
    const int flags = S_ISDIR(wanted.mode) ? O_RDONLY | O_DIRECTORY : O_RDONLY;
    int result = msy_disk_open(&folder->disk, path, flags, &fd);
    result = result == 0 && fstat(fd, &file) != 0 ? errno : result;
    if (result == 0 && file.st_gid != wanted.gid && fchown(fd, (uid_t)-1, wanted.gid) != 0) {
        result = needs_group && perms_group_matters(&wanted) ? EPERM : 0;
        wanted.mode &= ~077u | (wanted.mode >> 3 & wanted.mode & 7) * 011;
    }
    result = result == 0 ? perms_write_acl(fd, PERMS_ACL, wanted.acl) : result;
    if (result == 0 && S_ISDIR(wanted.mode)) {
        result = perms_write_acl(fd, MSY_DISK_DEFAULT_ACL, wanted.default_acl);
        wanted.mode |= 0700; /* The node has yet to fill it. */
    }
    if (result == 0) {
        (void)fchmod(fd, wanted.mode & 03777); /* Some file systems have no modes. */
    }
    if (result == 0 && file.st_uid != wanted.uid) {
        (void)!fchown(fd, wanted.uid, (gid_t)-1); /* Only root can. */
    }
    msy_fs_close(fd);
    return result;
}

int msy_permissions_make_directory(struct msy_folder *folder, const char *local)
{
    struct msy_disk_stamp stamp;
    int result = 0;
    if (local[0] == 0 || msy_disk_stat(&folder->disk, local, &stamp) != ENOENT) {
        return msy_disk_make_directory(&folder->disk, local);
    }
    for (size_t len = 0; local[len] != 0 && result == 0;) {
        struct perms wanted;
        len += 1 + strcspn(local + len + 1, "/");
        const char *path = msy_rows_text(&folder->rows, msy_bytes(local, len));
        if (perms_recall(folder, path, S_IFDIR, &wanted)) {
            result = msy_disk_make_private_directory(&folder->disk, path);
            result = result == 0        ? perms_apply(folder, path, wanted, false)
                     : result == EEXIST ? 0
                                        : result;
        }
    }
    result = msy_folder_ok(folder) ? result : ENOMEM;
    return result == 0 ? msy_disk_make_directory(&folder->disk, local) : result;
}

/* ---- Renames ---- */

struct perms_origin {
    const char *local;
    size_t score;
};

/* True for names in one directory that have the same extension or beginning. */
static bool perms_are_similar(const char *a, const char *b, size_t common_end)
{
    const size_t len = (size_t)(msy_file_name(a) - a);
    return strncmp(a, b, len) == 0 && strchr(b + len, '/') == NULL &&
           (strncmp(a + len, b + len, 3) == 0 || strchr(a + strlen(a) - common_end, '.') != NULL);
}

/* Equal bytes count most, and then the length of the common end of the paths. */
static void perms_consider(struct perms_origin *best, const struct msy_folder_copy *copy,
                           const struct msy_folder_copy *deleted)
{
    const size_t a = strlen(copy->local), b = strlen(deleted->local);
    size_t score = 0;
    while (score < a && score < b && copy->local[a - score - 1] == deleted->local[b - score - 1]) {
        score++;
    }
    if (msy_folder_content_equal(&copy->content, &deleted->content)) {
        score += MESHSYNC_FILE_PATH_BYTES_MAX;
    } else if (strcmp(msy_file_name(copy->local), msy_file_name(deleted->local)) != 0) {
        score = perms_are_similar(copy->local, deleted->local, score);
    }
    if (score > best->score) {
        *best = (struct perms_origin){deleted->local, score};
    }
}

/* Returns the path from which a peer has probably moved a new file, if any. */
static struct perms_origin perms_find_origin(struct msy_folder_batch *batch,
                                             const struct msy_folder_action *action,
                                             uint32_t first_removal)
{
    struct msy_rows *rows = &batch->folder->rows;
    struct perms_origin best = {0};
    uint8_t prefix[MSY_FOLDER_HINT_BYTES];
    if (action->from[0] != 0) {
        return (struct perms_origin){action->from, SIZE_MAX};
    }
    for (uint32_t i = first_removal; i < batch->count; i++) {
        if (batch->actions[i].type == MSY_DO_REMOVE) {
            perms_consider(&best, &action->copy, &batch->actions[i].previous);
        }
    }
    struct msy_row hint = {.kind = MSY_ROW_HINT,
                           .prefix = msy_folder_hint(&action->copy.content, prefix)};
    for (int i = 0; i < PERMS_ORIGINS && msy_rows_next(rows, &hint); i++) {
        struct msy_folder_record record;
        msy_folder_record_get(
            rows, msy_bytes(hint.bytes + sizeof prefix, hint.key.len - sizeof prefix), &record);
        if (record.copies_count > 0) {
            struct msy_folder_copy deleted = record.copies[0];
            deleted.local = msy_rows_text(rows, msy_key_name(deleted.local));
            perms_consider(&best, &action->copy, &deleted);
        }
    }
    const struct msy_folder *folder = batch->folder;
    for (size_t i = 0; i < sizeof folder->departed / sizeof *folder->departed; i++) {
        const struct msy_folder_departed *gone = &folder->departed[i];
        const struct msy_folder_copy deleted = {.local = gone->local, .content = gone->content};
        struct perms_origin found = {0};
        if (gone->until_ms > msy_clock_mono_ms() && strcmp(gone->local, action->copy.local) != 0) {
            perms_consider(&found, &action->copy, &deleted);
        }
        /* Across batches, similar names prove too little, and equal bytes remain a guess. */
        found.score -= found.score >= MESHSYNC_FILE_PATH_BYTES_MAX
                           ? MESHSYNC_FILE_PATH_BYTES_MAX -
                                 (gone->content.root.size > 0 ? sizeof gone->local : 0)
                           : 0;
        found.score = found.score > strlen(msy_file_name(gone->local)) ? found.score : 0;
        best = found.score > best.score ? found : best;
    }
    return best;
}

/* Filters for a batch, which spare most of its files a search of it. */
struct perms_filters {
    uint8_t leaving[PERMS_FILTER_BYTES];  /* The contents and paths that are replaced or removed. */
    uint8_t arriving[PERMS_FILTER_BYTES]; /* The contents that are installed. */
    bool removes_private;
};

/* Returns true if the filter may have the hash, after adding it if `adds`. */
static bool perms_filter(uint8_t *filter, uint64_t hash, bool adds)
{
    uint8_t *byte = &filter[hash / 8 % PERMS_FILTER_BYTES];
    *byte |= (uint8_t)((adds ? 1u : 0u) << hash % 8);
    return (*byte >> hash % 8 & 1) != 0;
}

static uint64_t perms_content_hash(const struct msy_folder_copy *copy)
{
    return msy_get_be64(copy->content.root.id);
}

static bool perms_is_leaving(const struct msy_folder_action *action)
{
    return !msy_action_is_commit(action) && action->has_previous && !action->is_release &&
           action->previous.content.kind == MSY_CONTENT_FILE &&
           action->previous.content.root.size > 0 &&
           (action->type == MSY_DO_REMOVE ||
            !msy_folder_content_equal(&action->previous.content, &action->copy.content));
}

static bool perms_removes_private(const struct msy_folder *folder,
                                  const struct msy_folder_action *action)
{
    return action->type == MSY_DO_REMOVE &&
           (~action->previous.stamp.mode & folder->disk.default_mode & 044) != 0;
}

static void perms_fill_filters(const struct msy_folder_batch *batch, struct perms_filters *filters)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        (void)perms_filter(filters->arriving, perms_content_hash(&action->copy),
                           action->type == MSY_DO_INSTALL);
        if (perms_is_leaving(action)) {
            (void)perms_filter(filters->leaving, perms_content_hash(&action->previous), true);
            (void)perms_filter(filters->leaving, perms_hash(action->previous.local), true);
            filters->removes_private |= perms_removes_private(batch->folder, action);
        }
    }
}

/* Improves on `origin` for the renames that it cannot show: the old path has a new file, the new
 * path had one, or both the name and the bytes have changed. The result is only a guess. */
static struct perms_origin perms_guess_origin(struct msy_folder_batch *batch,
                                              struct perms_filters *filters,
                                              const struct msy_folder_action *action,
                                              struct perms_origin origin)
{
    const struct msy_folder_copy *copy = &action->copy;
    const char *dot = strrchr(msy_file_name(copy->local), '.');
    const char *stem = dot != NULL
                           ? msy_rows_text(&batch->folder->rows,
                                           msy_bytes(copy->local, (size_t)(dot - copy->local)))
                           : "";
    const bool is_unexplained = !action->has_previous && origin.score <= 1;
    const bool may_be_rotated =
        is_unexplained && perms_filter(filters->leaving, perms_hash(stem), false);
    const bool searches = origin.score < MESHSYNC_FILE_PATH_BYTES_MAX &&
                          (may_be_rotated || (is_unexplained && filters->removes_private) ||
                           perms_filter(filters->leaving, perms_content_hash(copy), false));
    for (uint32_t i = 0; searches && i < batch->count; i++) {
        const struct msy_folder_action *other = &batch->actions[i];
        const struct msy_folder_copy *gone = &other->previous;
        if (!perms_is_leaving(other)) {
            continue;
        }
        if (msy_folder_content_equal(&gone->content, &copy->content) ||
            (may_be_rotated && strcmp(gone->local, stem) == 0)) {
            return (struct perms_origin){gone->local, 1};
        }
        if (is_unexplained && perms_removes_private(batch->folder, other) &&
            gone->content.root.size / 2 <= copy->content.root.size &&
            copy->content.root.size / 2 <= gone->content.root.size &&
            !perms_filter(filters->arriving, perms_content_hash(gone), false)) {
            origin = (struct perms_origin){gone->local, 0};
        }
    }
    return origin;
}

static bool perms_is_inside(const char *path, const char *directory)
{
    const size_t len = strlen(directory);
    return len == 0 || (strncmp(path, directory, len) == 0 && (path[len] == '/' || path[len] == 0));
}

/* Lets each directory that is yet to be created take after its counterpart in the old path. */
static void perms_move_directories(struct msy_folder *folder, const char *from, const char *to,
                                   bool is_guess)
{
    struct msy_disk_stamp stamp;
    while (!perms_is_inside(to, from) && to[0] != 0 &&
           msy_disk_stat(&folder->disk, to, &stamp) == ENOENT) {
        struct perms model = perms_of_directory(folder, from);
        struct perms earlier = perms_of_new(folder, to, S_IFDIR);
        if ((model.mode & S_ISGID) != 0 || model.acl.len + model.default_acl.len > 0 ||
            !perms_are_inherited(folder, from, &model)) {
            const bool is_known = perms_recall(folder, to, S_IFDIR, &earlier);
            if (is_known && is_guess) {
                return;
            }
            if (is_known || (is_guess && !perms_are_public(&earlier))) {
                perms_limit(&earlier, &model);
                model = earlier;
            } else if (is_guess) {
                perms_limit(&model, &earlier);
                model.default_acl.len = 0;
            }
            /* The peer may have moved only one file out of a directory that is open to all. */
            model.mode &= folder->disk.default_mode | ~(uint32_t)S_IWOTH;
            perms_store(folder, to, &model);
            memset(folder->last_directories, 0, sizeof folder->last_directories);
        }
        from = msy_folder_parent(folder, from);
        to = msy_folder_parent(folder, to);
    }
}

/* True if directory `a` admits nobody whom directory `b` keeps out. */
static bool perms_is_as_strict(const struct perms *a, const struct perms *b)
{
    return (a->mode & 011) == 0 ||
           ((a->mode & ~b->mode & 011) == 0 && a->gid == b->gid && msy_bytes_equal(a->acl, b->acl));
}

/* A file that leaves a protecting directory must itself keep out the same users. */
static void perms_confine(struct msy_folder *folder, const char *from, const char *to,
                          struct perms *file)
{
    while (!perms_is_inside(to, from = msy_folder_parent(folder, from))) {
        const struct perms left = perms_of_directory(folder, from);
        bool is_covered = (left.mode & 011) == 011 && left.acl.len == 0;
        for (const char *path = to;
             !is_covered && (path = msy_folder_parent(folder, path))[0] != 0;) {
            const struct perms entered = perms_of_directory(folder, path);
            is_covered = perms_is_as_strict(&entered, &left);
        }
        if (!is_covered) {
            const bool admits_group = (left.mode & S_IXGRP) != 0 && left.gid == file->gid &&
                                      msy_bytes_equal(left.acl, file->acl);
            file->mode &= admits_group ? ~07u : ~077u;
        }
    }
}

/* ---- Batches ---- */

static bool perms_of_file(struct msy_folder *folder, const char *local, struct perms *found)
{
    return perms_read(folder, local, S_IFREG, found) || perms_recall(folder, local, S_IFREG, found);
}

static struct perms perms_choose(struct msy_folder *folder, const struct msy_folder_action *action,
                                 struct perms_origin origin)
{
    const char *local = action->copy.local;
    struct perms model;
    struct msy_folder_copy previous = {0};
    const bool is_in_place =
        (action->has_previous && perms_read(folder, local, S_IFREG, &model)) ||
        (strcmp(local, action->path) != 0 && perms_of_file(folder, action->path, &model));
    const bool is_guess = origin.score < MESHSYNC_FILE_PATH_BYTES_MAX;
    if (!is_in_place && origin.local != NULL && perms_of_file(folder, origin.local, &model) &&
        !(is_guess && (perms_are_inherited(folder, origin.local, &model) ||
                       perms_recall(folder, local, S_IFREG, &model)))) {
        perms_confine(folder, origin.local, local, &model);
        struct perms own = perms_of_new(folder, local, S_IFREG);
        const bool is_known = perms_recall(folder, local, S_IFREG, &own);
        /* A file that only has a similar name can restrict this one, but never open it up. */
        if (is_guess && !perms_are_public(&own)) {
            perms_limit(&own, &model);
            model = own;
        } else if (is_guess || is_known) {
            perms_limit(&model, &own);
        }
    } else if (!is_in_place && !perms_recall(folder, local, S_IFREG, &model)) {
        const struct perms parent = perms_of_directory(folder, msy_folder_parent(folder, local));
        model = perms_inherit(folder, parent, S_IFREG);
        model.mode |= folder->all_modes && parent.default_acl.len == 0 ? 0777 : 0;
    }
    if (origin.local != NULL && origin.score > 0 && is_guess) {
        struct perms source;
        if (is_in_place && perms_of_file(folder, origin.local, &source) &&
            (source.mode & S_IROTH) == 0 && !perms_are_inherited(folder, origin.local, &source)) {
            perms_limit(&model, &source);
        }
        perms_confine(folder, origin.local, local, &model);
    }
    previous.stamp.mode = model.mode;
    model.mode = S_IFREG | 0400 | msy_folder_local_mode(folder, action->copy.mode, &previous);
    return model;
}

/* A renamed file keeps its group and ACL by itself. */
static int perms_narrow(struct msy_folder *folder, struct msy_folder_action *action, uint32_t mode)
{
    struct msy_disk_stamp *stamp = &action->copy.stamp;
    int fd = -1;
    if ((stamp->mode & ~mode & 066) == 0) {
        return 0;
    }
    int result = msy_disk_open(&folder->disk, action->from, O_RDONLY, &fd);
    stamp->mode &= mode | ~077u;
    result = result == 0 && msy_fs_chmod(fd, stamp->mode & 07777) != 0 ? errno : result;
    msy_fs_close(fd);
    return result;
}

static void perms_prepare_file(struct msy_folder_batch *batch, struct msy_folder_action *action,
                               struct perms_origin origin, const struct perms *staged)
{
    struct msy_folder *folder = batch->folder;
    const struct perms wanted = perms_choose(folder, action, origin);
    int result = 0;
    if (action->from[0] != 0) {
        result = perms_narrow(folder, action, wanted.mode);
    } else if (action->is_moved_out || wanted.mode != action->copy.stamp.mode ||
               !perms_same_users(&wanted, staged)) {
        const char *slot = msy_batch_slot(batch, action);
        result = perms_apply(folder, slot, wanted, action->has_previous);
        result = result == 0 ? msy_disk_stat(&folder->disk, slot, &action->copy.stamp) : result;
    }
    if (result != 0) {
        msy_batch_fail(
            batch, action,
            result == EPERM
                ? "the node's user cannot keep the file's group and permissions: add that "
                  "user to the group, or change the file's owner and group"
                : msy_folder_errno_text(folder, "set the permissions", result));
    } else if (origin.local != NULL && perms_group_matters(&wanted)) {
        perms_remember(folder, action->copy.local, &wanted);
    }
}

/* Covers the staged directories of an action, except those that it shares with `previous`. */
static void perms_prepare_directories(struct msy_folder_batch *batch,
                                      struct msy_folder_action *action,
                                      const struct msy_folder_action *previous)
{
    struct msy_folder *folder = batch->folder;
    const char *before = previous != NULL && previous->problem == NULL &&
                                 previous->directory_slot == action->directory_slot
                             ? previous->copy.local
                             : "";
    const char *slot = msy_batch_slot(batch, action);
    const char *local = action->copy.local;
    bool is_directory = action->copy.content.kind == MSY_CONTENT_DIRECTORY;
    int result = 0;
    for (; result == 0 && strlen(slot) > strlen(MSY_FOLDER_NEW) && !perms_is_inside(before, local);
         is_directory = true) {
        result =
            is_directory ? perms_apply(folder, slot, perms_of_directory(folder, local), false) : 0;
        slot = msy_folder_parent(folder, slot);
        local = msy_folder_parent(folder, local);
    }
    if (result != 0) {
        msy_batch_fail(batch, action, msy_folder_errno_text(folder, "set the permissions", result));
    }
}

/* Remembers a file that will be removed, and the directories that may go with it. `before` is the
 * previous such file. Returns true if any has permissions of its own. */
static bool perms_prepare_removal(struct msy_folder *folder, const struct msy_folder_copy *copy,
                                  const char *before)
{
    struct msy_folder_departed *gone = folder->departed;
    bool has_own = false;
    for (const char *path = copy->local; !perms_is_inside(before, path);
         path = msy_folder_parent(folder, path)) {
        struct perms found;
        if (perms_read(folder, path, 0, &found)) {
            const bool is_own = !perms_are_inherited(folder, path, &found);
            perms_store(folder, path, is_own ? &found : NULL);
            has_own |= is_own;
        }
    }
    if (has_own && strlen(copy->local) < sizeof gone->local) {
        memmove(gone + 1, gone, sizeof folder->departed - sizeof *gone);
        *gone = (struct msy_folder_departed){msy_clock_mono_ms() + PERMS_DEPARTED_MS, copy->content,
                                             ""};
        memcpy(gone->local, copy->local, strlen(copy->local));
    }
    return has_own;
}

void msy_permissions_prepare(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    const char *before = "";
    const struct msy_folder_action *previous = NULL;
    uint32_t first_removal = batch->count;
    bool has_own = false;
    memset(folder->last_directories, 0, sizeof folder->last_directories);
    for (uint32_t i = batch->count; i-- > 0 && msy_folder_yield(folder);) {
        const struct msy_folder_action *action = &batch->actions[i];
        if (!msy_action_is_commit(action) && action->has_previous &&
            (action->type == MSY_DO_REMOVE || action->copy.content.kind != MSY_CONTENT_FILE)) {
            has_own |= perms_prepare_removal(folder, &action->previous, before);
            before = action->previous.local;
            first_removal = i;
        }
    }
    if (first_removal < batch->count) {
        msy_disk_protect(&folder->disk);
    }
    const bool has_moves = first_removal < batch->count ||
                           folder->departed[0].until_ms > msy_clock_mono_ms() ||
                           msy_rows_any(&folder->rows, MSY_ROW_HINT);
    first_removal = has_own || batch->count <= PERMS_SEARCH_FILES ? first_removal : batch->count;
    const struct perms slot = perms_of_new(folder, MSY_FOLDER_NEW "/0", S_IFREG);
    const struct perms staged = {.uid = slot.acl.len == 0 ? slot.uid : UINT32_MAX, .gid = slot.gid};
    struct perms_filters *filters = msy_new(folder->alloc, sizeof *filters);
    if (filters == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    perms_fill_filters(batch, filters);
    /* The directories come first, because the files inherit from them. */
    for (int does_files = !has_moves; does_files <= 1; does_files++) {
        for (uint32_t i = 0; i < batch->count && msy_folder_yield(folder); i++) {
            struct msy_folder_action *action = &batch->actions[i];
            const struct msy_folder_copy *copy = &action->copy;
            if (action->type != MSY_DO_INSTALL || action->problem != NULL) {
                continue;
            }
            struct perms_origin origin = has_moves && !action->has_previous
                                             ? perms_find_origin(batch, action, first_removal)
                                             : (struct perms_origin){0};
            if (does_files && action->directory_slot != 0) {
                perms_prepare_directories(batch, action, previous);
                previous = action;
            }
            if (does_files && copy->content.kind == MSY_CONTENT_FILE) {
                origin = perms_guess_origin(batch, filters, action, origin);
                perms_prepare_file(batch, action, origin, &staged);
            } else if (!does_files && origin.local != NULL) {
                const bool is_directory = copy->content.kind == MSY_CONTENT_DIRECTORY;
                perms_move_directories(
                    folder, is_directory ? origin.local : msy_folder_parent(folder, origin.local),
                    is_directory ? copy->local : msy_folder_parent(folder, copy->local),
                    origin.score < MESHSYNC_FILE_PATH_BYTES_MAX);
            }
        }
    }
    msy_free(folder->alloc, filters, sizeof *filters);
}
