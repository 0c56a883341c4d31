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
#include "folder/origin.h"
#include "folder/outside.h"
#include "folder/stage.h"
#include "fs/fs.h"
#include "secure/crypto.h"

#define PERMS_ACL "system.posix_acl_access"

enum {
    PERMS_DAYS = 365, /* For how long a row outlasts its last use. */
    /* The kernel's format of an ACL: a version, then entries of le16 tag, le16 rights, le32 ID. */
    PERMS_ACL_HEAD_BYTES = 4,
    PERMS_ACL_ENTRY_BYTES = 8,
    PERMS_TAG_OWNER = 1,
    PERMS_TAG_GROUP = 4,
    PERMS_TAG_NAMED_GROUP = 8,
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
        const char *path = msy_folder_absolute(folder, local);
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
    struct perms child = {.uid = folder->disk.uid,
                          .gid = (parent.mode & S_ISGID) != 0 ? parent.gid : folder->disk.gid};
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

/* Reads the permissions of a regular file that has no ACL. Returns -1 for any other. */
static int perms_read_plain(int fd, void *found)
{
    struct stat file;
    if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode) || fgetxattr(fd, PERMS_ACL, NULL, 0) >= 0 ||
        errno != ENODATA) {
        return -1;
    }
    *(struct perms *)found =
        (struct perms){.mode = file.st_mode, .uid = file.st_uid, .gid = file.st_gid};
    return 0;
}

void msy_permissions_note(struct msy_folder *folder, const char *local, const int *fd)
{
    struct perms found;
    const bool is_plain = fd != NULL && msy_fs_with(*fd, perms_read_plain, &found) == 0;
    if (!is_plain && (local[0] == 0 || !perms_read(folder, local, 0, &found))) {
        return;
    }
    if (S_ISDIR(found.mode) || found.acl.len > 0 ||
        (perms_group_matters(&found) && found.gid != folder->disk.gid)) {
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

/* True if another group would give nobody more rights, and take none from the old group. With an
 * ACL, the mode has the mask in place of the group's rights. */
static bool perms_fit_any_group(const struct perms *of)
{
    const uint32_t mask = of->mode >> 3 & 7, others = of->mode & 7;
    bool fits = of->acl.len > 0 || mask == others;
    for (size_t at = PERMS_ACL_HEAD_BYTES; at + 2 < of->acl.len; at += PERMS_ACL_ENTRY_BYTES) {
        const uint32_t tag = of->acl.data[at], rights = of->acl.data[at + 2] & mask;
        fits = fits && (tag != PERMS_TAG_GROUP || rights == others) &&
               (tag != PERMS_TAG_NAMED_GROUP || (others & ~rights) == 0);
    }
    return fits;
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
    if (result == 0 && file.st_gid != wanted.gid && fchown(fd, (uid_t)-1, wanted.gid) != 0 &&
        !perms_fit_any_group(&wanted)) {
        result = needs_group ? EPERM : 0;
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

/* Implements msy_origin_restriction_fn. */
static uint32_t perms_restriction(struct msy_folder *folder, const char *local, bool is_removed)
{
    struct perms found;
    if (!perms_read(folder, local, 0, &found)) {
        return 0;
    }
    if (is_removed) {
        perms_remember(folder, local, &found);
    }
    const struct perms usual = perms_of_new(folder, local, found.mode & S_IFMT);
    const uint32_t fields[] = {found.mode, found.uid, found.gid};
    if (perms_same_users(&found, &usual) &&
        (usual.mode & ~found.mode & (S_ISDIR(found.mode) ? 077u : 066u)) == 0) {
        return 0;
    }
    const uint32_t hash = msy_crc32c(0, fields, sizeof fields);
    return (found.acl.len > 0 ? msy_crc32c(hash, found.acl.data, found.acl.len) : hash) | 1;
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

void msy_permissions_report(struct msy_folder *folder, const char *local, uint32_t refused)
{
    meshsync_error note;
    if (folder->all_modes && (refused & 077) != 0) {
        (void)msy_fail(&note, MESHSYNC_OK,
                       "a peer has widened the permissions of %.120s, which were set here: use "
                       "chmod to follow",
                       local);
        msy_folder_notify(folder, note.message);
    }
}

static struct perms perms_choose(struct msy_folder *folder, struct msy_folder_action *action,
                                 const struct msy_origin *origin)
{
    const char *local = action->copy.local;
    struct perms model;
    struct msy_folder_copy previous = {0};
    const bool is_in_place =
        (action->has_previous && perms_read(folder, local, S_IFREG, &model)) ||
        (strcmp(local, action->path) != 0 && perms_of_file(folder, action->path, &model));
    const bool is_known = is_in_place || perms_recall(folder, local, S_IFREG, &model);
    const bool is_renamed = !is_in_place && origin->evidence == MSY_ORIGIN_RENAMED;
    if (!is_known) {
        const struct perms parent = perms_of_directory(folder, msy_folder_parent(folder, local));
        model = perms_inherit(folder, parent, S_IFREG);
        model.mode |= folder->all_modes && parent.default_acl.len == 0 ? 0777 : 0;
    }
    for (uint32_t i = 0; i < origin->count; i++) {
        struct perms source;
        if (perms_of_file(folder, origin->paths[i], &source) &&
            (is_renamed || !perms_are_inherited(folder, origin->paths[i], &source))) {
            /* A guess can restrict a file, but never open it up. */
            if (is_renamed || (!is_known && perms_are_public(&model))) {
                if (is_known || !is_renamed) {
                    perms_limit(&source, &model);
                }
                model = source;
            } else if (!is_in_place || (source.mode & S_IROTH) == 0) {
                perms_limit(&model, &source);
            }
        }
        perms_confine(folder, origin->paths[i], local, &model);
    }
    model.mode &= origin->has_more ? ~077u : ~0u;
    action->has_synced_mode = folder->all_modes && origin->count == 0 && model.acl.len == 0 &&
                              (is_known ? action->has_synced_mode : (model.mode & 0777) == 0777);
    previous.stamp.mode = action->has_synced_mode ? 0 : model.mode;
    model.mode = S_IFREG | 0400 | msy_folder_local_mode(folder, action->copy.mode, &previous);
    if (action->has_previous) {
        msy_permissions_report(folder, local,
                               action->copy.mode & ~action->previous.mode & ~model.mode);
    }
    return model;
}

/* A renamed file keeps its group and ACL by itself. */
static int perms_narrow(struct msy_folder *folder, struct msy_folder_action *action, uint32_t mode)
{
    struct msy_disk_stamp *stamp = &action->copy.stamp;
    int fd = -1;
    if ((stamp->mode & ~mode & 066) == 0 ||
        msy_outside_find(&folder->disk, action->from) != MSY_OUTSIDE_NO) {
        return 0;
    }
    int result = msy_disk_open(&folder->disk, action->from, O_RDONLY, &fd);
    stamp->mode &= mode | ~077u;
    result = result == 0 && msy_fs_chmod(fd, stamp->mode & 07777) != 0 ? errno : result;
    msy_fs_close(fd);
    return result;
}

static void perms_prepare_file(struct msy_folder_batch *batch, struct msy_folder_action *action,
                               const struct msy_origin *origin, const struct perms *staged)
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
    } else if (origin->count > 0 &&
               (perms_group_matters(&wanted) || (wanted.mode & S_IROTH) == 0)) {
        /* The origin may be gone if the install has to be repeated. */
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

void msy_permissions_prepare(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    const struct msy_folder_action *previous = NULL;
    bool has_updates = false, has_removals = false;
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        has_updates |= !msy_action_is_commit(action);
        has_removals |=
            !msy_action_is_commit(action) && action->has_previous &&
            (action->type == MSY_DO_REMOVE || action->copy.content.kind != MSY_CONTENT_FILE);
    }
    if (!has_updates) {
        return;
    }
    struct msy_origin *origins = msy_new(folder->alloc, batch->count * sizeof *origins);
    if (origins == NULL) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    if (has_removals) {
        msy_disk_protect(&folder->disk);
    }
    memset(folder->last_directories, 0, sizeof folder->last_directories);
    msy_origin_find(batch, perms_restriction, origins);
    /* The directories come first, because the files inherit from them. */
    for (uint32_t i = 0; i < batch->count && msy_folder_yield(folder); i++) {
        const struct msy_folder_copy *copy = &batch->actions[i].copy;
        const bool is_directory = copy->content.kind == MSY_CONTENT_DIRECTORY;
        const char *from = origins[i].paths[0];
        if (origins[i].evidence >= MSY_ORIGIN_LIKELY) {
            perms_move_directories(folder, is_directory ? from : msy_folder_parent(folder, from),
                                   is_directory ? copy->local
                                                : msy_folder_parent(folder, copy->local),
                                   origins[i].evidence != MSY_ORIGIN_RENAMED);
        }
    }
    const struct perms slot = perms_of_new(folder, MSY_FOLDER_NEW "/0", S_IFREG);
    const struct perms staged = {.uid = slot.acl.len == 0 ? slot.uid : UINT32_MAX, .gid = slot.gid};
    for (uint32_t i = 0; i < batch->count && msy_folder_yield(folder); i++) {
        struct msy_folder_action *action = &batch->actions[i];
        if (action->type != MSY_DO_INSTALL || action->problem != NULL) {
            continue;
        }
        if (action->directory_slot != 0) {
            perms_prepare_directories(batch, action, previous);
            previous = action;
        }
        if (action->copy.content.kind == MSY_CONTENT_FILE) {
            perms_prepare_file(batch, action, &origins[i], &staged);
        }
    }
    msy_free(folder->alloc, origins, batch->count * sizeof *origins);
}
