/* SPDX-License-Identifier: Apache-2.0 */
/* All access to the directory of a folder. Paths are relative to it, have no ".." component, and
 * never lead through a symbolic link or a mount point. Functions return 0 or an errno value. */
#ifndef MSY_FOLDER_DISK_H
#define MSY_FOLDER_DISK_H

#include <dirent.h>
#include <sys/stat.h>

#include "confined/confined.h"
#include "folder/names.h"

#define MSY_DISK_DEFAULT_ACL "system.posix_acl_default"
#define MSY_FOLDER_NEW MSY_FOLDER_META "/new"
#define MSY_FOLDER_OLD MSY_FOLDER_META "/old"
#define MSY_FOLDER_STAGED_SUFFIX ".dir" /* Of a slot that is a directory of staged files. */

struct msy_disk_stamp {
    uint64_t size, inode;
    int64_t mtime_ns, ctime_ns;
    uint32_t mode; /* With the file type. */
};
/* True for the same file with the same data. Renaming changes the ctime, so that is not compared.
 * All directories are the same. */
bool msy_disk_same(const struct msy_disk_stamp *a, const struct msy_disk_stamp *b);
/* True if a write at `unix_ms` might leave the file's mtime as it is. */
bool msy_disk_is_racy(const struct msy_disk_stamp *stamp, uint64_t unix_ms);
/* True if the error only says that nothing is at the path. */
bool msy_disk_is_absent(int errno_value);

enum { MSY_DISK_LISTINGS = 8 };
enum { MSY_DISK_STAGED_PATH_BYTES = 400 }; /* Limits the paths inside a staged directory. */

struct msy_disk {
    struct msy_alloc *alloc;
    int root;               /* -1 between steps, so that the disk can be unmounted. */
    uint64_t device, inode; /* Of the root. */
    uint32_t default_mode;  /* The permissions that the umask leaves. */
    uint32_t uid, gid;      /* Of the process, when the root was opened. */
    /* See folder/work.h. The descriptors are valid or -1 while has_marker_file is set. */
    int work, temporary;
    bool has_marker_file, is_split;
    bool wants_marker_file; /* Decides the layout while .meshsync is missing. Stored. */
    bool is_sealed; /* The working directory is an encrypted node's, and gets no plaintext. */
    char work_path[MESHSYNC_FILE_PATH_BYTES_MAX];
    bool is_remote;    /* See msy_fs_is_remote(). */
    bool copies_links; /* Reading makes the exception of outside.h. */
    bool folds;        /* Different names can stand for one file. */
    bool alters;       /* A file can get a name other than the one it was created with. */
    /* For each depth, the sorted hashes of the names in the directory that was read last. */
    struct msy_disk_listing {
        uint64_t inode;
        uint64_t *hashes;
        uint32_t count, cap;
    } listings[MSY_DISK_LISTINGS];
    /* One cursor for the user's paths, and one for .meshsync. In bulk work, a directory serves for
     * at most a millisecond, which a thread can also lose between opening and using it. */
    struct msy_confined cursors[2];
    uint64_t opened_ms;
    uint64_t lookups; /* Since the disk was attached. */
    char link_target[MESHSYNC_FILE_PATH_BYTES_MAX];
    char scratch[MESHSYNC_FILE_PATH_BYTES_MAX];
};

int msy_disk_attach(struct msy_disk *disk, const char *directory);
void msy_disk_detach(struct msy_disk *disk);
/* Call this on learning that directories may have been moved or removed. */
void msy_disk_close_parents(struct msy_disk *disk);
/* Creates the directories in .meshsync, and finds out how the file system treats names. */
int msy_disk_prepare(struct msy_disk *disk);
/* Keeps other users out of .meshsync. */
void msy_disk_protect(struct msy_disk *disk);

/* With O_RDONLY, *fd may be a handle of fs/fs.h. Close it with msy_fs_close(). */
int msy_disk_open(struct msy_disk *disk, const char *path, int flags, int *fd);
/* Creates a file for writing. The umask applies to `mode`. */
int msy_disk_create(struct msy_disk *disk, const char *path, uint32_t mode, int *fd);
/* The path "" is the folder itself. */
int msy_disk_list(struct msy_disk *disk, const char *path, DIR **listing);
/* Returns the next name other than "." and "..", or NULL with *result set to 0 or an error. */
const char *msy_disk_next(DIR *listing, int *result);
/* With an empty name, this describes `fd` itself. */
int msy_disk_stat_at(int fd, const char *name, struct msy_disk_stamp *stamp);
int msy_disk_stat(struct msy_disk *disk, const char *path, struct msy_disk_stamp *stamp);
int msy_disk_is_empty(struct msy_disk *disk, const char *path, bool *is_empty);
/* Finds out whether a program has the file open for writing. Returns `guess` if the kernel does not
 * tell, as for another user's file. */
bool msy_disk_is_open(struct msy_disk *disk, const char *path, bool guess);
/* Reads at most `size` bytes of a regular file, or of the target of a link. */
int msy_disk_read(struct msy_disk *disk, const char *path, char *out, size_t size, size_t *len);
int msy_disk_read_link(struct msy_disk *disk, const char *path, char *out, size_t size,
                       size_t *len);
/* Reads the line that identifies the folder, in either layout. `out` is "" after a failure. */
int msy_disk_read_marker(struct msy_disk *disk, char *out, size_t size);
/* Spells the existing components of a path as their directories do. `out` holds
 * MESHSYNC_FILE_PATH_BYTES_MAX bytes. Only a disk that folds needs this. */
int msy_disk_spell(struct msy_disk *disk, const char *path, char *out);

/* Creates or overwrites a file of .meshsync, durably. */
int msy_disk_write(struct msy_disk *disk, const char *path, const char *text);
int msy_disk_make_link(struct msy_disk *disk, const char *path, const char *target);
int msy_disk_hard_link(struct msy_disk *disk, const char *from, const char *to);
/* Creates a directory and its parents, unless they exist. */
int msy_disk_make_directory(struct msy_disk *disk, const char *path);
/* The same with mode 0700, but fails with EEXIST. */
int msy_disk_make_private_directory(struct msy_disk *disk, const char *path);
/* Creates the parents of `to`, and never replaces a file. */
int msy_disk_rename(struct msy_disk *disk, const char *from, const char *to);
/* Like msy_disk_rename(), for a directory. */
int msy_disk_move_directory(struct msy_disk *disk, const char *from, const char *to);
/* Returns ENOTSUP if the file system cannot exchange files. */
int msy_disk_exchange(struct msy_disk *disk, const char *a, const char *b);
int msy_disk_remove(struct msy_disk *disk, const char *path, bool is_directory);
/* Removes the files and staged directories of a directory in .meshsync. */
int msy_disk_clear(struct msy_disk *disk, const char *path);
/* Syncs the directories above a path, as far as they exist. */
int msy_disk_sync_parents(struct msy_disk *disk, const char *path);
int msy_disk_sync_file(struct msy_disk *disk, const char *path);
int msy_disk_sync_all(struct msy_disk *disk);
/* Returns UINT64_MAX if the free space is unknown. */
uint64_t msy_disk_free_bytes(struct msy_disk *disk);

#endif
