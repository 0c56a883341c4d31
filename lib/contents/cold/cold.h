/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The module header of lib/contents/cold, which moves the bytes of content stores to and from
 * object storage on threads of its own (docs/internals/cold-tier.md). Any thread may call these
 * functions. Only those that say so wait for the storage.
 */
#ifndef MSY_COLD_COLD_H
#define MSY_COLD_COLD_H

#include <meshsync/cold.h>

#include "content_store/cold_index.h"
#include "secure/tier_secrets.h"

/* This file in a store's directory names its objects. It outlives the directory of an erased space,
 * under the directory's name and this suffix, until they are deleted. */
#define MSY_COLD_NAMES_FILE "cold"
#define MSY_COLD_DISCARD_SUFFIX ".cold"

struct msy_cold;
struct msy_cold_space;

struct msy_cold_owner {
    const char *folder;       /* Of the node. */
    void (*wake)(void *user); /* Asks for msy_cold_step(), and is called without a lock. */
    void *user;
};
meshsync_status msy_cold_new(struct msy_alloc *alloc, const meshsync_cold_tier *tier,
                             const struct msy_cold_owner *owner, struct msy_cold **cold,
                             meshsync_error *error);
/* Cancels all calls of the storage, and joins the threads. Both accept NULL. */
void msy_cold_stop(struct msy_cold *cold);
void msy_cold_free(struct msy_cold *cold);

struct msy_cold_options {
    struct msy_cstore *store;
    const char *directory; /* Of the store. */
    meshsync_bytes id;     /* Of the space. */
    const struct msy_tier_secrets *secrets;
    /* Gets the current version of the space, on a thread of this module. */
    meshsync_status (*version)(void *user, meshsync_token *version);
    /* False for a single command, whose reads are rarely repeated. */
    bool (*is_started)(void *user);
    /* True while a restored node has yet to find its tier. `found` ends that. Neither locks. */
    bool (*is_expected)(void *user);
    meshsync_status (*found)(void *user, meshsync_error *error);
    void *user;
};
/* Borrows the store. Cancels the discarding of the space's earlier objects. */
meshsync_status msy_cold_space_new(struct msy_cold *cold, const struct msy_cold_options *options,
                                   struct msy_cold_space **space);
/* Writes the file with the names of the objects if they can be known. Waits for the storage if
 * that has yet to tell the key. */
void msy_cold_space_name_objects(struct msy_cold_space *space);
/* Waits for the space's running jobs. Later reads fail. Both accept NULL. */
void msy_cold_space_stop(struct msy_cold_space *space);
void msy_cold_space_free(struct msy_cold_space *space);

/* What has happened since the last step. */
struct msy_cold_news {
    bool has_progress;      /* A job has ended. */
    bool has_loads;         /* A read that did not wait may succeed now. */
    bool has_uploads;       /* More contents are cold, and their room can be used. */
    bool has_recovered;     /* Reads that failed may succeed now. */
    meshsync_error failure; /* Its status is OK unless the tier has begun to fail. */
};
/* Starts the jobs that are due, and returns the monotonic time of the next step. `is_tight` says
 * that something waits for room in the store. */
uint64_t msy_cold_step(struct msy_cold_space *space, const struct msy_cstore_totals *totals,
                       bool is_tight, struct msy_cold_news *news);
/* Gets a content that a fetch, or the upload of its last window, has finished. */
bool msy_cold_take_finished(struct msy_cold_space *space, struct msy_content_root *root,
                            meshsync_status *status);

/* Implements `read_cold` of the store. If `waits`, it waits for up to a tenth of a second. */
meshsync_status msy_cold_read(struct msy_cold_space *space, const struct msy_content_root *root,
                              struct msy_cstore_range range, void *buffer, bool waits);
/* Returns OK if the index is up to date about the objects of a content. After E_TIMEOUT, call it
 * again at `has_loads`. Any other result means that the storage has not answered in time. */
meshsync_status msy_cold_vouch(struct msy_cold_space *space, const struct msy_content_root *root);
/* Copies a cold content into the store in the background. Returns E_LIMIT if too many wait. */
meshsync_status msy_cold_fetch(struct msy_cold_space *space, const struct msy_content_root *root);
/* Uploads what there is without waiting for more, and retries what has failed. */
void msy_cold_hurry(struct msy_cold_space *space);
/* Compares the objects with the index again. With `writes_off`, objects then count as missing even
 * if all are. */
void msy_cold_rescan(struct msy_cold_space *space, bool writes_off);

struct msy_cold_state {
    meshsync_error error;    /* Of an operation that is failing, or OK. */
    meshsync_error withheld; /* Of one object that cannot be read while others can, or OK. */
    uint64_t failing_ms, failures;
    uint64_t uploaded_bytes, downloaded_bytes;
    uint64_t jobs;       /* Counts the steps that have succeeded. */
    uint64_t throttled;  /* Counts the answers of a bucket that asked for a pause. */
    uint64_t unreadable; /* Objects that the last scan found, and could not adopt. */
    bool is_scanned;     /* The index has been compared with the objects since the start. */
    bool is_scanning, has_scan_failed, is_fetching;
};
void msy_cold_describe(struct msy_cold_space *space, struct msy_cold_state *state);

struct msy_cold_checked {
    uint64_t bytes, damaged; /* `damaged` counts contents. */
};
/* Downloads an object, and records which of its extents are good. Waits for the storage. */
meshsync_status msy_cold_check(struct msy_cold_space *space, uint64_t number,
                               struct msy_cold_checked *checked, meshsync_error *error);

/* Deletes the objects that a file names in the background, and then the file. */
meshsync_status msy_cold_discard(struct msy_cold *cold, const char *path);
/* Waits for up to a tenth of a second for that. Returns E_TIMEOUT, or a failed attempt's error. */
meshsync_status msy_cold_await_discard(struct msy_cold *cold, const char *path,
                                       meshsync_error *error);

#endif
