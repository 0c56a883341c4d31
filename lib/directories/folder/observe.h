/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what a path holds now, and hashes the file if its record does not tell. */
#ifndef MSY_FOLDER_OBSERVE_H
#define MSY_FOLDER_OBSERVE_H

#include "folder/common.h"

enum msy_observed {
    MSY_SEEN_ABSENT,
    MSY_SEEN_PRESENT,
    MSY_SEEN_UNSETTLED,
    MSY_SEEN_OPEN,
    MSY_SEEN_CAPTURED, /* It was committed for the tag that is being made. */
    MSY_SEEN_PROBLEM
};

struct msy_observation {
    const struct msy_folder_copy *known; /* In: the file as last synced, or NULL. */
    uint32_t flags;                      /* In: enum msy_queued_flag. */
    uint64_t open_ms;    /* In: the Unix time since which it has waited for its writer, or 0. */
    uint64_t open_bytes; /* In: its smallest size since then. */
    bool is_idle;        /* In and out: it is synced only because its writer has paused. */
    bool is_comparison;  /* In: nothing is committed, so it need not settle. */
    struct msy_folder_copy found; /* In: `local`. Out: the rest, if the file is present. */
    const char *data;             /* The bytes of an inline content that was read. */
    const char *problem;
    const int *fd;     /* Set internally: the file if it is open already, or NULL. */
    bool is_growing;   /* Set internally: the file is read although it is being written. */
    bool is_database;  /* Set internally. */
    bool needs_search; /* Set internally: the file may be published, and may hold a key. */
    bool has_entries;  /* True for a directory that is not empty. */
};
enum msy_observed msy_folder_observe(struct msy_folder *folder, struct msy_observation *seen);
/* Reads the file that seen->found describes, whether or not it has settled. */
enum msy_observed msy_folder_ingest(struct msy_folder *folder, struct msy_observation *seen);
/* Fails if the open file of an observation must not be published. Searching an archive is costly,
 * so this is done only when the file is read. */
meshsync_status msy_folder_search_keys(struct msy_folder *folder,
                                       const struct msy_observation *seen, int fd,
                                       meshsync_error *error);
/* Completes an observation with an errno value. */
enum msy_observed msy_folder_unreadable(struct msy_folder *folder, struct msy_observation *seen,
                                        int result);
/* Completes an observation with the result of adding the file to the content store. */
enum msy_observed msy_folder_added(struct msy_folder *folder, struct msy_observation *seen,
                                   meshsync_status status, const struct msy_cstore_added *added,
                                   const meshsync_error *error);

#endif
