/* SPDX-License-Identifier: Apache-2.0 */
/* The only way in which lib/contents/files reaches the packs of a storage, which lie above it. */
#ifndef MSY_FILES_PACK_HOOKS_H
#define MSY_FILES_PACK_HOOKS_H

#include "files/common.h"

/* Maximum size of a list of files, parts or list nodes in a call for a storage. */
#define MSY_PACK_LIST_BYTES_MAX UINT32_MAX

struct msy_packs; /* See storage/packs.h. */

struct msy_pack_want {
    struct msy_content_root root;
    struct msy_cstore_range range;
    uint64_t done_bytes; /* Output: how much of the range has been, or is being, taken. */
    uint64_t tag;        /* For the caller. */
    int resumed_fd;      /* A file that may already have parts of the content, or -1. */
};

/* Verified, whole chunks, which may reach beyond the wanted range. */
struct msy_pack_chunks {
    struct msy_cstore_range range;
    const uint8_t *data;          /* NULL for zeros. */
    struct msy_tree_cursor *tree; /* Has the list nodes above them. */
};

struct msy_pack_read {
    struct msy_pack_want *wants;
    size_t count;
    /* Called on the calling thread, in any order. A failure ends the read. */
    meshsync_status (*take)(void *user, struct msy_pack_want *want,
                            const struct msy_pack_chunks *chunks);
    void *user;
};

struct msy_pack_hooks {
    bool (*has_storage)(meshsync_space *space);

    /* ---- In any process, without the turn ---- */

    /* Makes no request. The other calls report to `progress`, and fail into `error`. */
    meshsync_status (*open)(meshsync_space *space, const struct msy_cstore_progress *progress,
                            struct msy_packs **packs, meshsync_error *error);
    void (*close)(struct msy_packs *packs); /* Accepts NULL. */
    meshsync_status (*refresh)(struct msy_packs *packs);
    bool (*have)(struct msy_packs *packs, const struct msy_content_root *root);
    meshsync_status (*release)(struct msy_packs *packs); /* See msy_packs_release(). */
    /* Fails unless all wants are done. A missing or damaged one does not stop the others. */
    meshsync_status (*read)(struct msy_packs *packs, const struct msy_pack_read *read);
    /* The same for packs that the caller has not opened, and that report elsewhere. */
    meshsync_status (*read_for)(struct msy_packs *packs, const struct msy_pack_read *read,
                                const struct msy_cstore_progress *progress, meshsync_error *error);
    /* Reads the files of a tag or, with NULL, all objects, which it adds to `report`. Returns
     * E_STORE_CORRUPT, and names the files, unless a new node could get them all. */
    meshsync_status (*verify)(struct msy_packs *packs, const char *tag,
                              meshsync_content_report *report);
    void (*stop)(struct msy_files *files);

    /* ---- In the owner, with the turn. They do nothing in a space without a storage. ---- */

    /* Fetches bytes into the store. NULL reports news in the fetch queue. */
    void (*ask)(struct msy_files_space *own, const struct msy_transfer_fetch *fetch);
    /* A caller waits for the queue, which is then fetched even if the node is not started. */
    void (*await)(struct msy_files_space *own);
    /* Clears the stall while the storage may deliver a content or, with NULL, the queue. */
    void (*explain)(struct msy_files_space *own, const uint8_t *id, struct msy_files_state *state);
    /* Gets the latest failure, if any, for a caller that gives up. */
    void (*problem)(meshsync_space *space, meshsync_error *problem);
};
extern const struct msy_pack_hooks msy_pack_hooks;

#endif
