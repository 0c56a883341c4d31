/* SPDX-License-Identifier: Apache-2.0 */
/* Moves the bytes of many files into a space or out of it, for working copies. The user may edit
 * those files, so they never count as copies. These functions take the public handle of a space,
 * and work in its owner and in a client. Call them without the turn. */
#ifndef MSY_FILES_BULK_H
#define MSY_FILES_BULK_H

#include <meshsync/content.h>

#include "content_store/content_store.h"

/* ---- Adding. `fd` comes from msy_fs_open_user(). E_BUSY means that the file is changing. ---- */

/* Computes the root, or the inline bytes, of a regular file. `progress` may be NULL. */
meshsync_status msy_bulk_hash(struct msy_alloc *alloc, int fd,
                              const struct msy_cstore_progress *progress,
                              struct msy_cstore_added *added, meshsync_error *error);
/* The same, and copies the bytes into the store in that one pass. `options` may be NULL. Call
 * meshsync_content_sync() before committing the references. */
meshsync_status msy_bulk_add(meshsync_space *space, int fd, const meshsync_content_options *options,
                             struct msy_cstore_added *added, meshsync_error *error);
/* Copies a file into the store's cache, if there is room. It is not synced. */
meshsync_status msy_bulk_add_cached(meshsync_space *space, int fd,
                                    const meshsync_content_options *options, meshsync_error *error);
/* Like msy_cstore_info(), also for a space without a store. */
meshsync_status msy_bulk_info(meshsync_space *space, const struct msy_content_root *root,
                              struct msy_cstore_info *info, meshsync_error *error);
/* Finds out whether a content is inline, or is retained in this node's store or cold tier. Cache
 * and users' files do not count. A client sees only what has been synced. */
meshsync_status msy_bulk_is_kept(meshsync_space *space, const struct msy_content_root *root,
                                 bool *is_kept, meshsync_error *error);

/* ---- Fetching ---- */

enum { MSY_BULK_NAME_BYTES = 96 };

/* A regular file to stage. */
struct msy_bulk_file {
    struct msy_content_root root;
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX]; /* The bytes of an inline content. */
    /* Unique, and without a slash. An interrupted fetch resumes if the names stay the same. */
    char name[MSY_BULK_NAME_BYTES];
    bool is_executable;
    /* Optional: the absolute path of a local file that probably holds `old_root`. That is the same
     * content under another name, or else the file's previous version. It is only read, and its
     * bytes are verified. The path must stay valid until the next call of `get`. */
    const char *old_path;
    struct msy_content_root old_root;
};

struct msy_packs; /* See storage/packs.h. */
struct msy_bulk_fetch {
    int dir_fd; /* The staging directory, opened with O_RDONLY. */
    uint64_t count;
    /* Describes a file in the zeroed `file`. It is called several times for an index, mostly in
     * ascending order, which should be the order of the paths. */
    meshsync_status (*get)(void *user, uint64_t index, struct msy_bulk_file *file);
    /* Optional. Returns the absolute path of a local file that may hold a content which the store
     * lacks, or NULL. If its bytes are wrong, this is called again. *cursor starts at 0. */
    const char *(*find)(void *user, const struct msy_content_root *root, uint64_t *cursor);
    void *user;
    struct msy_packs *packs; /* Unless NULL, the only source, in place of the space's storage. */
    uint64_t failed_index;   /* Output: the file that a failure concerns, or `count`. */
};

/* Gives each name a verified, durable file of its own, with the permissions of a new file in that
 * directory. A file that is already there is kept if it has the right bytes. Fetched bytes stay in
 * the store only if a rule or pin retains them. Progress and errors are those of
 * meshsync_content_fetch(). */
meshsync_status msy_bulk_fetch(meshsync_space *space, struct msy_bulk_fetch *fetch,
                               const meshsync_content_options *options, meshsync_error *error);

#endif
