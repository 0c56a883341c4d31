/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The user's cache: whole contents as plain files, which any number of processes and nodes share
 * (docs/internals/versions.md). A content store cannot serve for this, because it has one writer
 * and ends with its node. Nothing here is trusted or durable, so readers verify what they read.
 *
 * The files of a space lie in a directory that is named after the number of its erasures. An erased
 * content can no longer be named, so each erasure makes the whole directory obsolete.
 *
 * An int result is 0 or an errno value. EDQUOT means that the cache has no room.
 */
#ifndef MSY_FILES_USER_CACHE_H
#define MSY_FILES_USER_CACHE_H

#include <limits.h>
#include <time.h>

#include "content_store/content_store.h"
#include "node/common.h"

enum { MSY_UCACHE_TOP_BYTES = 1024, MSY_UCACHE_NAME_BYTES = 128 };

/* Too large for a stack. One thread at a time may use it. */
struct msy_ucache {
    char top[MSY_UCACHE_TOP_BYTES]; /* An absolute path, or "" for no cache. */
    bool is_chosen;                 /* The user has named the directory. */
    uint64_t bytes_max;

    struct msy_alloc *alloc;
    struct msy_cstore_progress progress; /* It can cancel a copy, or the wait for the lock. */
    char name[MSY_UCACHE_NAME_BYTES];    /* Of the space's directory. */
    int top_fd, dir_fd, usage_fd;
    struct timespec opened; /* Files that were used since are not evicted. */
    bool is_full;           /* An eviction has found nothing more to remove. */
    bool has_seen_disk;     /* `bytes_max` allows for the free space. */
    char path[PATH_MAX];
};

/* Reads the environment into a zeroed cache. Returns E_INVALID for a malformed size. Always call
 * msy_ucache_close(). A size of 0 leaves `top` set, because old files may be there. */
meshsync_status msy_ucache_init(struct msy_ucache *cache, struct msy_alloc *alloc,
                                meshsync_error *error);
/* Opens the directory of a space. It may be repeated, in order to add files after all. Returns
 * EPERM if the cache belongs to another user. */
int msy_ucache_open(struct msy_ucache *cache, const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                    uint64_t erasures, bool adds);
/* Accepts a zeroed cache. */
void msy_ucache_close(struct msy_ucache *cache);

/* Returns the path of a file with the content's name and size, or NULL. The path lasts until the
 * next call. */
const char *msy_ucache_find(struct msy_ucache *cache, const struct msy_content_root *root);
/* Marks a file as used. A spare one duplicates a working file, and is evicted first. */
void msy_ucache_touch(const struct msy_ucache *cache, const struct msy_content_root *root,
                      bool is_spare);
/* For a file that has failed its verification. */
void msy_ucache_drop(struct msy_ucache *cache, const struct msy_content_root *root);

/* ---- These need `adds` ---- */

/* Reflinks or copies a file or handle. A spare copy evicts nothing. */
int msy_ucache_copy(struct msy_ucache *cache, const struct msy_content_root *root, int file,
                    bool is_spare);
/* Renames a file that nobody else uses. It is copied, and so keeps its name, if it has another hard
 * link or owner, or lies on another file system. */
int msy_ucache_move(struct msy_ucache *cache, const struct msy_content_root *root, int dir_fd,
                    const char *name);

/* ---- Erasing ---- */

#define MSY_UCACHE_LIST "caches.list" /* In a node's folder. */

/* Counts the erasures in the log, including excluded ones, so that the number never falls. */
meshsync_status msy_ucache_count_erasures(meshsync_space *space, uint64_t *count);
/* Durably lists the cache in a node's folder. Call this before the node adds a file. */
int msy_ucache_register(struct msy_ucache *cache, int node_fd);

struct msy_ucache_sweep {
    const char *space; /* Its id in hexadecimal. */
    uint64_t erasures; /* The directories for fewer go. */
    /* Optional. Gets the absolute path of each directory that stays, and of each listed cache that
     * could not be searched. */
    void (*on_failure)(void *user, const char *path);
    void *user;
};
/* Deletes a space's obsolete files in the cache at `top`, and in those that a node's folder lists.
 * `top` may be NULL, and `node_fd` may be -1. */
void msy_ucache_sweep(const struct msy_ucache_sweep *sweep, const char *top, int node_fd);

/* Shared by user_cache.c and user_cache_erase.c. */
#define MSY_UCACHE_USAGE "usage"

#endif
