/* SPDX-License-Identifier: Apache-2.0 */
/* The folders of a node, and the thread that does all their work. */
#ifndef MSY_FOLDER_THREAD_H
#define MSY_FOLDER_THREAD_H

#include <poll.h>

#include "folder/versions.h"

enum { MSY_FOLDERS_MAX = 256 }; /* Per node. Each has an inotify descriptor. */

struct msy_folder_slot {
    struct msy_folder *folder; /* Other threads read only its space, collection and number. */
    uint64_t due_ms;           /* Used only by the thread. */
    meshsync_folder_info info;
    char work_path[MESHSYNC_FILE_PATH_BYTES_MAX];
    /* Calls of meshsync_folder_sync() that were made, noticed and completed. */
    uint64_t syncs_wanted, syncs_taken, syncs_done;
    meshsync_error outcome; /* Of the last completed one. */
    uint64_t waited_ms;     /* When a call last waited in vain, or 0. */
    uint64_t step_ms;       /* When the current step began, or 0. */
    bool wants_scan;
    _Atomic bool is_asked;          /* A peer or a trigger waits for `installed_lsn` to grow. */
    _Atomic uint64_t installed_lsn; /* The directory has all changes up to this one. */
    meshsync_error behind;          /* Why it has not come further, if that is known. */
};

/* Runs on the folder thread, between two steps. */
typedef meshsync_status (*msy_folders_job_fn)(struct msy_folders *folders, void *user,
                                              meshsync_error *error);

struct msy_folders {
    meshsync_node *node;
    pthread_t thread;
    struct msy_events *mailbox; /* Readable after commits and when contents arrive. */
    int wake_fd;                /* Readable when a caller waits. */
    _Atomic bool is_stopping;   /* Work is cancelled, but jobs are still answered. */
    _Atomic bool must_load;     /* Loading the stored folders has failed. */
    _Atomic bool must_exit, has_new_contents, has_new_rules;
    struct msy_store *store; /* Set by the thread before the first folder appears. */
    uint32_t last_number;
    _Atomic uint32_t spaces_seen; /* The size of the table of spaces at the last load, plus 1. */
    struct msy_folder_entry entry;
    struct pollfd polled[MSY_FOLDERS_MAX + 2];

    pthread_mutex_t lock; /* Guards the members below. Only the thread adds and removes slots. */
    pthread_cond_t changed;
    struct msy_folders_job *job;
    struct msy_folder_slot *slots[MSY_FOLDERS_MAX];
    uint32_t count;
};

/* Returns NULL if the node has never had a folder. */
static inline struct msy_folders *msy_folders_of(meshsync_node *node)
{
    return __atomic_load_n(&node->folders, __ATOMIC_ACQUIRE);
}
/* Starts the thread, unless it runs. */
meshsync_status msy_folders_start(meshsync_node *node, meshsync_error *error);
void msy_folders_stop(meshsync_node *node);
/* Runs a job, and waits for its result. */
meshsync_status msy_folders_run(struct msy_folders *folders, msy_folders_job_fn run, void *user,
                                meshsync_error *error);
/* Needs the lock, except on the thread. Returns NULL after setting `error`, which is not NULL. */
struct msy_folder_slot *msy_folders_find(struct msy_folders *folders, const meshsync_space *space,
                                         const char *collection, meshsync_error *error);
/* Updates what other threads see of a folder. */
void msy_folders_publish(struct msy_folders *folders, struct msy_folder_slot *slot);
/* Implements meshsync_folder_sync(). `error` is not NULL. */
meshsync_status msy_folders_sync(struct msy_folders *folders, const meshsync_space *space,
                                 const char *collection, uint64_t timeout_ms,
                                 meshsync_error *error);

#endif
