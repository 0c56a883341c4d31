/* SPDX-License-Identifier: Apache-2.0 */
/* A batch of actions: commits of local changes, and updates of the disk. */
#ifndef MSY_FOLDER_ACTION_H
#define MSY_FOLDER_ACTION_H

#include "folder/common.h"

enum { MSY_FOLDER_BATCH_FILES_MAX = 4096 }; /* Files that share one commit or disk sync. */
enum { MSY_BATCH_ARENA_BYTES = 2 << 20 };   /* Keeps long paths within a transaction. */

/* These numbers are stored in the journal. */
enum msy_action_type {
    MSY_DO_PUT = 0,
    MSY_DO_DELETE = 1,
    MSY_DO_INSTALL = 2,
    MSY_DO_REMOVE = 3,
    MSY_DO_RESTORE = 4 /* Like a put, but of a file that is not at its path. */
};

struct msy_folder_action {
    /* The journal has these. */
    enum msy_action_type type;
    const char *path;
    const char *from;                /* The file that an install moves, or "" for its slot. */
    struct msy_folder_copy copy;     /* The file afterwards. `local` is set for every type. */
    struct msy_folder_copy previous; /* The file before, if `has_previous`. */
    uint64_t slot;
    uint64_t directory_slot; /* If not 0, the file moves with a directory (folder/whole.h), */
    uint32_t directory_len;  /* which is this much of its path. */
    bool has_previous;
    bool is_release;

    meshsync_bytes context; /* Empty if another action of the key makes the write. */
    const char *data;       /* The bytes of an inline content that is committed. */
    const char *problem;    /* Why the action failed, or NULL. */
    uint32_t flags;         /* enum msy_queued_flag */
    uint32_t together; /* For the first file of such a directory, the actions up to its last. */
    bool keeps_content;
    bool has_synced_mode; /* No local permissions have shaped the installed file's. */
    bool depends;         /* On the action before it. */
    bool is_late;         /* Runs after all installs. */
    bool is_pointer;      /* A link, a small edit or a directory. Runs after the other installs. */
    bool is_erased, lacks_space;
    bool is_in_directory; /* It has come with its directory, which leaves its ctime as it was. */
    bool is_staged, is_moved_out, is_done;
};

struct msy_folder_batch {
    struct msy_folder *folder;
    struct msy_folder_action *actions;
    uint32_t count, cap;
    bool has_missed;   /* A queued file without a record could not be read. */
    uint32_t keys_max; /* Keys to examine, or 0 until the batch is full. */
    bool holds_ignore; /* A deletion of .meshignore is part of one that will be held. */
    struct msy_arena arena;
    uint64_t arena_bytes, file_bytes;
};

void msy_batch_init(struct msy_folder_batch *batch, struct msy_folder *folder);
void msy_batch_fini(struct msy_folder_batch *batch);
bool msy_batch_is_full(const struct msy_folder_batch *batch);
/* Adds a copy of the action and its strings, and gives it a slot if it has none. The result is
 * valid until the next addition, and is NULL on failure. */
struct msy_folder_action *msy_batch_add(struct msy_folder_batch *batch,
                                        const struct msy_folder_action *action);
/* Returns the path at which the action's file is staged. */
const char *msy_batch_slot(struct msy_folder_batch *batch, const struct msy_folder_action *action);
/* Marks an action as failed. */
void msy_batch_fail(struct msy_folder_batch *batch, struct msy_folder_action *action,
                    const char *problem);
void msy_batch_put_journal(struct msy_folder_batch *batch);
void msy_batch_get_journal(struct msy_folder_batch *batch);
/* Reads the record of the action's key. */
void msy_batch_record(struct msy_folder_batch *batch, const struct msy_folder_action *action,
                      struct msy_folder_record *record);

static inline bool msy_action_is_commit(const struct msy_folder_action *action)
{
    return action->type != MSY_DO_INSTALL && action->type != MSY_DO_REMOVE;
}

#endif
