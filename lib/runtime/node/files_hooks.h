/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/contents/files, which lies above it. */
#ifndef MSY_NODE_FILES_HOOKS_H
#define MSY_NODE_FILES_HOOKS_H

#include "ipc/protocol.h"
#include "store/health.h"
#include "wire/content_link.h"

struct msy_migration;
struct msy_wait;

struct msy_files_usage {
    uint64_t kept_bytes, evictable_bytes; /* Sums over the spaces. */
    uint64_t free_bytes;                  /* The least that fits in any space after eviction. */
};

/* A tag that is to be created. */
struct msy_new_tag {
    const char *name;
    const char *version; /* NULL is the current state. */
    bool must_be_whole;  /* Its files are secured before the write. */
    bool is_current;     /* It names the current state, so the folders are committed first. */
    meshsync_status (*write)(meshsync_space *space, const void *user, meshsync_error *error);
    const void *user;
    /* With `must_be_whole`: may get the last LSN of the current state whose files were secured. */
    uint64_t *secured_lsn;
    struct meshsync_tag_result *result; /* NULL skips the search for files at risk. */
};

struct msy_files_hooks {
    /* Returns the worst state of the open content stores. */
    enum msy_health (*health)(meshsync_node *node);
    /* True if the node exchanges patches with its peers. */
    bool (*has_links)(void);
    /* These two never block. */
    void (*committed)(meshsync_node *node);
    meshsync_status (*link)(meshsync_node *node, const struct msy_content_link *event);
    /* True if a sync round that ended with these budgets has left contents for the next one. */
    bool (*remain)(meshsync_node *node, uint64_t in_bytes, uint64_t out_bytes);
    /* Adds a space to `usage`, if it has contents. */
    meshsync_status (*add_usage)(meshsync_space *space, struct msy_files_usage *usage);
    /* Called before an attempt to erase a space, which it may refuse, and after its success. */
    meshsync_status (*leaving)(meshsync_space *space, meshsync_error *error);
    meshsync_status (*left)(meshsync_space *space, meshsync_error *error);
    /* Waits until the cold tier has deleted the objects of an erased space. */
    meshsync_status (*await_left)(meshsync_space *space, meshsync_error *error);
    /* Indexes all references so far, and removes the bytes of the values that were erased. */
    meshsync_status (*erase)(meshsync_space *space, meshsync_error *error);
    /* Commits what was saved in the space's folders so far, if this process and thread can. */
    meshsync_status (*commit_folders)(meshsync_space *space, meshsync_error *error);
    /* Writes a tag, secures its files, and reports those that remain at risk. */
    meshsync_status (*tag)(meshsync_space *space, const struct msy_new_tag *tag,
                           meshsync_error *error);
    /* In the owner, returns OK if peers keep the files of a wait whose changes they have, E_TIMEOUT
     * if that is not known, and E_BUSY if their answer is due in a moment. Never blocks, and later
     * calls msy_waits_wake(). */
    meshsync_status (*delivered)(meshsync_node *node, uint32_t space, const struct msy_wait *wait);
    /* True if an op's payload is a reference whose bytes are not all on this node. */
    bool (*lacks)(meshsync_space *space, meshsync_bytes payload);
    /* Refuses a reference that belongs to another space of this node, or whose add was erased. */
    meshsync_status (*check_put)(meshsync_space *space, const meshsync_value *value,
                                 meshsync_error *error);
    /* Protects the contents of a commit from erasures, or fails if one was destroyed. In both
     * cases, `commit_end` must follow before the request changes. It accepts any item. */
    meshsync_status (*commit_begin)(struct msy_work *work, uint32_t space, meshsync_error *error);
    void (*commit_end)(struct msy_work *work);
    /* Counts a tag's files without an intact copy. Returns E_NOT_FOUND if the rules want one. */
    meshsync_status (*check_tag)(meshsync_space *space, const char *tag, uint64_t *missing,
                                 meshsync_error *error);
    /* Lets the old versions of a space's files share pieces. The node is stopped. */
    meshsync_status (*migrate)(const struct msy_migration *migration, const uint8_t *space_id);
    /* Executes a client's MSY_SHARE_FILES request. `fd` arrived with it, or is -1. */
    meshsync_status (*request)(meshsync_space *space, const struct msy_share_message *message,
                               int fd, struct msy_buf *reply, meshsync_error *error);
};
extern const struct msy_files_hooks msy_files_hooks;

#endif
