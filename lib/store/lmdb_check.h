/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks the data file without LMDB. LMDB trusts its pages: a wrong page number or offset makes it
 * abort or read outside its map, which ends the whole process. So pages that may be damaged are
 * read with pread and checked before LMDB maps them.
 */
#ifndef MSY_STORE_LMDB_CHECK_H
#define MSY_STORE_LMDB_CHECK_H

#include <stdbool.h>
#include <sys/stat.h>

#include <meshsync/types.h>

#include "base/alloc.h"
#include "store/lmdb_page.h"

/* Facts about the data file, from its two root pages and the file itself. */
struct msy_lmdb_file {
    struct stat stat;
    uint64_t page_bytes;
    uint64_t pages_count; /* Used and free pages, as the newest root says. */
    uint64_t txn_id;      /* Of the newest root. */
    uint64_t older_txn_id;
    bool whole; /* The file is as long as its pages. */
};

/* Reads and checks only the root pages. E_STORE_CORRUPT, E_STORE_VERSION, E_IO; error says what is
 * wrong. */
meshsync_status msy_lmdb_check_roots(int fd, struct msy_lmdb_file *file, meshsync_error *error);
/* Reads every used page once. Checks page numbers, offsets, sizes, the order of keys and the
 * counts, and that no page is used twice, or both used and free. LMDB can safely read and write a
 * file that passes. Does not change the file. */
meshsync_status msy_lmdb_check_pages(struct msy_alloc *alloc, int fd, meshsync_error *error);

/* Receives the pages of a store while they are checked, to copy them. */
struct msy_lmdb_sink {
    void *user;
    /* Called before the first page, with the number of pages without root pages. */
    meshsync_status (*begin)(void *user, uint64_t pages_count);
    /* Receives a page of a tree, after all pages below it. The page refers to these by their
     * numbers in the copy. The last page is the root of the tables. *number: the page's own number
     * in the copy. */
    meshsync_status (*page)(void *user, uint8_t *page, uint64_t *number);
    /* Receives count pages that hold the large value of an entry. */
    meshsync_status (*value)(void *user, const struct msy_page_node *entry, uint64_t count,
                             uint64_t *number);
};
/* Checks the tables of one commit and gives their pages to the sink. No writer may reuse these
 * pages meanwhile. */
meshsync_status msy_lmdb_check_copy(struct msy_alloc *alloc, int fd,
                                    const struct msy_page_root *root,
                                    const struct msy_lmdb_sink *sink, meshsync_error *error);

/* The lock file has a note when the last writer closed the store properly. It names the file and
 * its state. True if the note still matches the file. */
bool msy_lmdb_mark_read(int lock_fd, const struct msy_lmdb_file *file);
/* Removes the note. Must happen before the first write. */
meshsync_status msy_lmdb_mark_clear(int lock_fd);
/* Writes the note, after LMDB has closed the file. If this fails, the next opening only checks
 * more. */
void msy_lmdb_mark_write(int lock_fd, const struct msy_lmdb_file *file);

#endif
