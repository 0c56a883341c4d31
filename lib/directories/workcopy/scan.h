/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the files that are in a working copy now. */
#ifndef MSY_WORKCOPY_SCAN_H
#define MSY_WORKCOPY_SCAN_H

#include "workcopy/hash_cache.h"
#include "workcopy/listing.h"

#define MSY_WC_IGNORE_FILE ".meshignore"
#define MSY_WC_WITHHELD_NAME "withheld"

struct msy_wc_scan {
    struct msy_wc_cache *cache; /* Open. The caller saves it. */
    /* The base, or NULL. It names the entry of a single file. A link that leads outside is followed
     * if the base has files in its place, as after MESHSYNC_WORKCOPY_COPY_LINKS. */
    const struct msy_wc_listing *base;
    bool follows_no_links; /* Overrides that. */
    /* Releases before 0.6 pushed the files that the ignore file of a subdirectory names. A pull
     * must be able to update and remove those of its base. */
    bool finds_base;
    bool guards_secrets; /* Applies msy_secrets_check_directory() to each directory. */
    bool defers_hashes;  /* Files that are not in the cache get an id of zeros. */

    /* Results. */
    struct msy_wc_listing files; /* Without ignored files, .git, nodes, sockets, pipes, devices. */
    struct msy_buf ignore;       /* The compiled .meshignore at the top, for files/ignore.h. */
    struct msy_wc_listing ignored;  /* Only the paths of the topmost ignored entries. */
    struct msy_wc_listing withheld; /* See msy_wc_withhold(). `files` lacks these too. */
    int root_fd;
    bool exists;
    bool is_searched;                 /* msy_wc_scan_search() has covered every file. */
    uint64_t nodes;                   /* Number of directories of nodes. */
    char node[MSY_WC_SHOWN_BYTES];    /* The first of them. */
    uint64_t specials;                /* Number of sockets, pipes and devices. */
    char special[MSY_WC_SHOWN_BYTES]; /* The first of them. */
};

/* Scans call->place, whatever the selection. Call msy_wc_scan_fini() after a failure too. */
meshsync_status msy_wc_scan(struct msy_wc_call *call, struct msy_wc_scan *scan);
void msy_wc_scan_fini(struct msy_wc_scan *scan);
/* Returns E_REFUSED if one of the scanned `files` has a secret key. If they are too large to be
 * read twice, it leaves the search to msy_wc_scan_read(). */
meshsync_status msy_wc_scan_search(struct msy_wc_call *call, struct msy_wc_scan *scan,
                                   const struct msy_wc_listing *files);
enum msy_wc_sink { MSY_WC_NOWHERE, MSY_WC_INTO_NODE, MSY_WC_INTO_STORAGE };
/* Completes a scanned file's entry, and puts its bytes into the sink. Returns E_BUSY
 * if the file has changed since the scan, and E_REFUSED if a sink would get a secret key. */
meshsync_status msy_wc_scan_read(struct msy_wc_call *call, const struct msy_wc_scan *scan,
                                 enum msy_wc_sink sink, struct msy_wc_entry *entry,
                                 uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX]);
/* A hash of a file's inode, mode, size and times, which shows whether it has changed. */
uint64_t msy_wc_stamp(const struct stat *file);
/* Computes the root of an open file (a descriptor or handle), and adds to the progress. */
meshsync_status msy_wc_hash_file(struct msy_wc_call *call, int file, const char *path,
                                 struct msy_content_root *root);
/* Keeps the files that a scan has ignored out of later pushes, until the user approves them. Call
 * this before a pull replaces or removes a .meshignore. */
meshsync_status msy_wc_withhold(struct msy_wc_call *call, const struct msy_wc_scan *scan);

#endif
