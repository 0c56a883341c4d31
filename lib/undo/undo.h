/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undo switches changes off, and writes the difference between the current state and a replay of
 * the changes in effect as an ordinary transaction. Undoing an undo switches its changes on.
 *
 * The work is done in steps, each in a transaction of its own, so that no reader holds the store
 * for long and no change becomes too large. Doing it again does nothing twice: a step looks at what
 * is there, and an undo names what it took away.
 */
#ifndef MSY_UNDO_UNDO_H
#define MSY_UNDO_UNDO_H

#include "leaf/request.h"
#include "log/log.h"
#include "state/cut.h"
#include "state/undo_note.h"

/* Which changes are taken back. All that is set must hold. */
struct msy_undo_choice {
    const struct msy_tip *commits; /* These; NULL: any. */
    uint32_t commits_count;
    const struct msy_cut *cut; /* Only those that are not in it; NULL: any. */
    const uint8_t *device;     /* Only of this device; NULL: any. */
    uint64_t since_ms;         /* Only stamped at or after, */
    uint64_t until_ms;         /* and before; UINT64_MAX: any. */
    meshsync_bytes collection; /* Only what they did here; empty: everywhere. */
    meshsync_bytes prefix;     /* Only at keys that begin with it. */
};

/* `changes` counts changes; the other fields count paths. */
struct msy_undo_told {
    uint64_t changes;  /* Selected, with data in the collection and prefix. */
    uint64_t changed;  /* Something was taken away or brought back. */
    uint64_t restored; /* Of these: something came back. */
    uint64_t left;     /* Nothing was done, because newer writes stand. */
    uint64_t lost;     /* The old value was erased, has expired or is of an unknown kind. */
    uint64_t added;    /* Of those changed: counters that got back what a reset took away. */
};

/* What an undo knows about a change. The last three depend on the path at hand. */
enum msy_undo_flag {
    MSY_UNDO_SELECTED = 1,
    MSY_UNDO_AFFECTED = 2, /* Selected, or a target of an affected undo. */
    MSY_UNDO_RECORDED = 4, /* An undo with known targets. The replay leaves out its own ops. */
    MSY_UNDO_ERASURE = 8,  /* Never switched off. */
    MSY_UNDO_WAS_OFF = 16, /* Before this undo, */
    MSY_UNDO_OFF = 32,     /* and after it. */
    MSY_UNDO_KEPT = 64     /* Replayed regardless: a later write replaced the counter. */
};

/* An earlier undo. */
struct msy_undo_record {
    uint64_t lsn;
    uint32_t first, count; /* Its targets, in msy_undo.targets. */
    uint32_t scope_at;     /* Its encoded collection and prefix, in msy_undo.scopes. */
    uint16_t collection_len, prefix_len;
    bool applies; /* To the path at hand. */
};

struct msy_undo_dot {
    uint64_t lsn;
    uint32_t index;
};

struct msy_undo_dots {
    struct msy_undo_dot *items; /* Owned. */
    uint32_t count, cap;
};

/* A path, or all paths from one on down. */
struct msy_undo_place {
    uint32_t at; /* Of its state key, in keys. */
    uint16_t len;
    bool below;
};

struct msy_undo {
    struct msy_alloc *alloc;
    uint32_t space;
    uint64_t now_ms;      /* Set by the caller: values that expired by then are not restored. */
    struct msy_buf flags; /* A byte of msy_undo_flag for each LSN, backwards from `last`. */
    uint64_t from, last;  /* The replay starts at `from`; `last` ended the log at selection. */
    struct msy_undo_record *records; /* Owned; newest first. */
    uint32_t records_count, records_cap;
    struct msy_undo_dots targets; /* Of the records; index unused. */
    struct msy_buf scopes;
    bool resolved;             /* The OFF flags match the `applies` of the records. */
    struct msy_undo_dots runs; /* The selection: the first and last change of each run. */
    uint8_t path[MESHSYNC_PATH_BYTES_MAX]; /* Of this undo's record. */
    size_t path_len;                       /* 0: it writes none. */
    bool switches; /* It switches a change on or off, so its record must name the selection. */
    bool finished, was_finished;
    struct msy_buf removals; /* Of all steps so far, as in struct msy_request. */
    struct msy_buf keys;
    struct msy_undo_place *places; /* Owned; ascending. */
    uint32_t places_count, places_cap;
    uint32_t place; /* The next one, */
    uint8_t next[MSY_KEY_BYTES_MAX + 1];
    size_t next_len;       /* from this key on; 0: from its beginning. */
    uint32_t place_before; /* The same before the last step. */
    uint8_t before[MSY_KEY_BYTES_MAX + 1];
    size_t before_len;
    uint32_t ops_max; /* Of one step. */
    struct msy_undo_told told, step;
};

void msy_undo_init(struct msy_undo *undo, struct msy_alloc *alloc, uint32_t space);
void msy_undo_fini(struct msy_undo *undo);
/* Finds the changes and the paths that they touched. E_NOT_FOUND: a commit that is not here, or no
 * such collection. */
meshsync_status msy_undo_choose(struct msy_undo *undo, struct msy_store_txn *txn,
                                const struct msy_undo_choice *choice, meshsync_error *error);
/* Appends what is to be written next to an empty request. It stays empty when all is done. */
meshsync_status msy_undo_step(struct msy_undo *undo, struct msy_store_txn *txn,
                              struct msy_request *request);
/* What the last step gave was written, or is only told: it counts in told. */
void msy_undo_done(struct msy_undo *undo);
/* Somebody else wrote first (E_CONFLICT): the next step begins where the last one did, and is
 * smaller. */
void msy_undo_again(struct msy_undo *undo);
/* Starts over at the first step, after a pass that only counted. */
void msy_undo_rewind(struct msy_undo *undo);

#endif
