/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Module header of lib/data/undo. An undo disables a set of changes. It recomputes the state from
 * the remaining changes, and commits the difference from the current state as an ordinary
 * transaction. Undoing an undo re-enables the changes that it disabled.
 *
 * The work is divided into steps, each with its own transaction. This keeps read transactions short
 * and changes small. Repeating an undo has no further effect. Each step writes only the difference
 * from the current state, and its ops list the exact dots to remove.
 */
#ifndef MSY_UNDO_UNDO_H
#define MSY_UNDO_UNDO_H

#include "leaf/commit_request.h"
#include "log/log.h"
#include "state/cut.h"
#include "state/undo_note.h"
#include "undo/rows.h"

/* Selects the changes to undo. A change must match every filter that is set. */
struct msy_undo_filter {
    const struct msy_tip *commits; /* Only these commits; NULL for any. */
    uint32_t commits_count;
    const struct msy_cut *cut; /* Only changes outside this cut; NULL for any. */
    const uint8_t *device;     /* Only changes by this device; NULL for any. */
    meshsync_bytes keys;       /* Other keys of that device, 32 bytes each. */
    meshsync_bytes load;       /* Only changes of the load with this id; empty for any. */
    uint64_t since_ms;         /* Only changes with a timestamp at or after this time. */
    uint64_t until_ms;         /* Only changes with a timestamp before this time; UINT64_MAX for
                                  any. */
    meshsync_bytes collection; /* Only ops in this collection; empty for all. */
    meshsync_bytes prefix;     /* Only ops whose key has this prefix. */
};

/* The result of an undo. The first field is a number of changes; all other fields are numbers of
 * paths. */
struct msy_undo_report {
    uint64_t changes;  /* Selected changes that wrote data matching the collection and prefix
                          filters. */
    uint64_t changed;  /* Paths where data was removed or restored. */
    uint64_t restored; /* Changed paths where data was restored. */
    uint64_t left;     /* Paths left unchanged because of newer writes. */
    uint64_t lost;     /* Paths whose old value is erased, expired or of an unknown kind. */
    uint64_t added;    /* Counters to which the undo added back an amount that a reset had
                          cancelled. */
};

/* Per-change flags of an undo. The last three are recomputed for each path. */
enum msy_undo_flag {
    MSY_UNDO_SELECTED = 1,
    MSY_UNDO_AFFECTED = 2, /* The change is selected, or is reverted by an earlier undo that is
                              itself MSY_UNDO_AFFECTED. */
    MSY_UNDO_RECORDED = 4, /* The change is an earlier undo, and the changes that it reverted are
                              known. Its own ops are not replayed. */
    MSY_UNDO_ERASURE = 8,  /* An erasure, which is never disabled. */
    MSY_UNDO_WAS_OFF = 16, /* Disabled before this undo. */
    MSY_UNDO_OFF = 32,     /* Disabled after this undo. */
    MSY_UNDO_KEPT = 64     /* The change reset a counter that a later write replaced. It is replayed
                              even if it is disabled. */
};

/* An earlier undo and the changes that it reverts. */
struct msy_undo_record {
    uint64_t lsn;
    uint32_t first, count; /* Range in msy_undo.targets of the changes that this undo reverts. */
    uint32_t scope_at;     /* Offset in msy_undo.scopes of this undo's encoded collection and prefix
                              filters. */
    uint16_t collection_len, prefix_len;
    bool spares_branches; /* True if it reverted a commit without the records of branches. */
    bool applies; /* True if the current path matches this undo's collection and prefix filters. */
};

struct msy_undo_dot {
    uint64_t lsn;
    uint32_t index;
};

struct msy_undo_dots {
    struct msy_undo_dot *items; /* Owned. */
    uint32_t count, cap;
};

/* A path to process, or all paths with a prefix if `below` is set. */
struct msy_undo_place {
    uint32_t at; /* Offset of the state key in msy_undo.keys. */
    uint16_t len;
    bool below;
};

enum { MSY_UNDO_PAGE_LSNS = 256 };

/* Locates the flags of MSY_UNDO_PAGE_LSNS consecutive LSNs. */
struct msy_undo_page {
    uint64_t first_lsn;
    size_t at; /* Offset in msy_undo.flags. */
};

struct msy_undo {
    struct msy_alloc *alloc;
    uint32_t space;
    uint64_t now_ms; /* Current time, set by the caller. Values that have expired by this time
                             are not restored. */
    /* Borrowed. If not NULL, the cut of a pinned tag whose values are restored directly. No change
     * is then selected, and `last` is the end of the tag. */
    const struct msy_cut *pinned;
    const struct msy_undo_row_hooks *rows; /* If NULL, rows are undone as whole values. */
    void *rows_user;
    bool marks_only; /* True if the undo is limited by path, and so spares the bases of branches. */
    struct msy_buf flags; /* One byte of msy_undo_flag per LSN, in pages. */
    struct msy_undo_page
        *pages; /* Owned; descending. Only ranges with a marked change have a page, so holes in the
                  log cost nothing. */
    uint32_t pages_count, pages_cap;
    uint64_t from, last; /* `from` is the first LSN to replay. `last` was the end of the log when
                             the changes were selected. */
    struct msy_undo_record *records; /* Owned; newest first. */
    uint32_t records_count, records_cap;
    struct msy_undo_dots targets; /* The changes that the earlier undos revert. Only the LSN of each
                                     item is used. */
    struct msy_buf scopes;
    bool resolved;             /* True if the MSY_UNDO_OFF and MSY_UNDO_WAS_OFF flags need not be
                                  recomputed. They depend on each record's `applies` field. */
    struct msy_undo_dots runs; /* The selected changes, as ranges of one actor's consecutive
                                  changes. Each range is stored as its first and last change. */
    uint8_t path[MESHSYNC_PATH_BYTES_MAX]; /* Path of this undo's record. */
    size_t path_len;                       /* 0 if no record is written. */
    bool switches; /* True if the undo enables or disables a change. The undo record must then list
                      the selected changes. */
    bool finished, was_finished;
    struct msy_buf removals; /* Array of struct msy_removal, over all steps so far. */
    struct msy_buf keys;
    struct msy_undo_place *places; /* Owned; ascending. */
    uint32_t places_count, places_cap;
    uint32_t place; /* Index of the next item of `places`. */
    uint8_t next[MSY_KEY_BYTES_MAX + 1];
    size_t next_len;       /* Length of `next`, the key at which to resume; 0 starts at the
                              beginning. */
    uint32_t place_before; /* Value of `place` before the last step, saved for a retry. The `before`
                              field saves `next` in the same way. */
    uint8_t before[MSY_KEY_BYTES_MAX + 1];
    size_t before_len;
    uint32_t ops_max; /* Maximum number of ops in one step. */
    struct msy_undo_report report, step;
    bool (*cancelled)(
        void *user); /* Set by the caller, and polled during long loops. May be NULL. */
    void *user;
    uint64_t work;    /* Counts ops, changes and paths, to decide when to poll. */
    uint64_t ops;     /* Number of ops in the affected changes. */
    uint64_t visited; /* Number of paths processed so far. With `ops`, it estimates the progress. */
};

void msy_undo_init(struct msy_undo *undo, struct msy_alloc *alloc, uint32_t space);
void msy_undo_fini(struct msy_undo *undo);
/* Selects the changes and lists the paths that they touched. Returns E_NOT_FOUND if this node lacks
 * one of the commits or the collection does not exist. */
meshsync_status msy_undo_select(struct msy_undo *undo, struct msy_store_txn *txn,
                                const struct msy_undo_filter *choice, meshsync_error *error);
/* Returns the flags (enum msy_undo_flag) of the change at an LSN. */
uint8_t msy_undo_flags(const struct msy_undo *undo, uint64_t lsn);
/* Appends the intents of the next step to an empty request. The request stays empty when the undo
 * is complete. */
meshsync_status msy_undo_step(struct msy_undo *undo, struct msy_store_txn *txn,
                              struct msy_request *request);
/* Adds the last step's counts to the report. Call this after the step was committed, or in a dry
 * run. */
void msy_undo_done(struct msy_undo *undo);
/* Prepares to retry a step that failed with E_CONFLICT because of a concurrent write. The next step
 * starts at the same position, but writes fewer ops. */
void msy_undo_retry(struct msy_undo *undo);
/* Restarts at the first step. Call this after a pass that counted the paths without committing. */
void msy_undo_restart(struct msy_undo *undo);

#endif
