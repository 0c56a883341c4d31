/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the data file without using LMDB. LMDB trusts its pages, so a bad page number or offset
 * makes it abort or read outside its memory map. Either kills the process. Pages that may be
 * corrupt are therefore read with pread() and checked before LMDB maps them. */
#ifndef MSY_STORE_LMDB_CHECK_FILE_H
#define MSY_STORE_LMDB_CHECK_FILE_H

#include <stdbool.h>
#include <sys/stat.h>

#include <meshsync/types.h>

#include "base/alloc.h"
#include "store/lmdb_page_check.h"

/* Properties of the data file, taken from fstat() and from LMDB's two meta pages. */
struct msy_lmdb_file {
    struct stat stat;
    uint64_t page_bytes;
    uint64_t pages_count; /* Number of used and free pages, according to the newer meta page. */
    uint64_t txn_id;      /* Commit number in the newer meta page. */
    uint64_t older_txn_id;
    bool whole; /* True if the file is long enough for pages_count pages. */
};

/* Reads and checks only LMDB's two meta pages. On failure, returns E_STORE_CORRUPT, E_STORE_VERSION
 * or E_IO, with details in `error`. */
meshsync_status msy_lmdb_check_roots(int fd, struct msy_lmdb_file *file, meshsync_error *error);
/* Reads every used page once, and checks page numbers, offsets, sizes, key order and counts. Also
 * checks that no page is used twice, and that no used page is listed as free. If the file passes,
 * LMDB can safely read and write it. Does not modify the file. */
meshsync_status msy_lmdb_check_pages(struct msy_alloc *alloc, int fd, meshsync_error *error);
/* Checks only the main tree, which LMDB itself searches when it opens a table. */
meshsync_status msy_lmdb_check_main(struct msy_alloc *alloc, int fd, meshsync_error *error);

/* Receives the pages of a store as they are checked, in order to copy them. */
struct msy_lmdb_sink {
    void *user;
    /* Called before the first page. pages_count excludes the two meta pages. */
    meshsync_status (*begin)(void *user, uint64_t pages_count);
    /* Receives a B-tree page after all its descendants. References to other pages already use the
     * new page numbers. The last page passed is the root of LMDB's main tree. The callback must set
     * *number to the page's new number. */
    meshsync_status (*page)(void *user, uint8_t *page, uint64_t *number);
    /* Receives an entry whose value occupies `count` overflow pages. */
    meshsync_status (*value)(void *user, const struct msy_page_node *entry, uint64_t count,
                             uint64_t *number);
};
/* Checks the tables of one commit and passes their pages to `sink`. The caller must prevent writers
 * from reusing these pages during the call. */
meshsync_status msy_lmdb_check_copy(struct msy_alloc *alloc, int fd,
                                    const struct msy_page_root *root,
                                    const struct msy_lmdb_sink *sink, meshsync_error *error);

/* Receives the parts of the file that a commit does not use. The callbacks may be NULL. */
struct msy_lmdb_unused {
    void *user;
    /* Receives a range of a used page that belongs to no entry. `bytes` has it, or is NULL. */
    meshsync_status (*slack)(void *user, uint64_t from, uint64_t len, const uint8_t *bytes);
    /* Receives a free page, and the commit under which LMDB lists it. */
    void (*freed)(void *user, uint64_t commit, uint64_t page);
    bool is_free_list_only; /* Skips the tables, and never polls the interrupt handler. */
};
/* Checks the trees of one commit, whose pages writers must not reuse during the call. */
meshsync_status msy_lmdb_check_unused(struct msy_alloc *alloc, int fd,
                                      const struct msy_page_root *root,
                                      const struct msy_lmdb_unused *unused, meshsync_error *error);

/* True if the lock file has a clean-shutdown marker that still matches the data file. The last
 * writer leaves this marker when it closes the store cleanly. */
bool msy_lmdb_mark_read(int lock_fd, const struct msy_lmdb_file *file);
/* True if a writer has used the store in this folder, and has not closed it cleanly. */
bool msy_lmdb_mark_is_absent(int dir_fd);
/* Removes the clean-shutdown marker. Must be called before the first write. */
meshsync_status msy_lmdb_mark_clear(int lock_fd);
/* Writes the clean-shutdown marker. Call this after LMDB has closed the file. If the write fails,
 * the only consequence is a full check at the next open. */
void msy_lmdb_mark_write(int lock_fd, const struct msy_lmdb_file *file);

#endif
