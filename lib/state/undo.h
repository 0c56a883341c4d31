/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Taking changes back: works out what the paths that they touched would hold without them, and
 * writes the difference as intents of an ordinary transaction. Newer writes of others stay.
 *
 * The work is done in steps, each in a transaction of its own, so that no reader holds the store
 * for long and no change becomes too large. Doing it again does nothing twice: a step looks at what
 * is there, and an undo names what it took away.
 */
#ifndef MSY_STATE_UNDO_H
#define MSY_STATE_UNDO_H

#include "log/log.h"
#include "state/cut.h"
#include "state/request.h"

/* The note in the lineage of an undo's changes, which says what they undid. */
#define MSY_UNDO_NOTE "undo"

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

/* What was done, or would be. Paths are counted, but for the changes. */
struct msy_undo_told {
    uint64_t changes;  /* That were chosen. */
    uint64_t changed;  /* Something was taken away or brought back. */
    uint64_t restored; /* Of these: something came back. */
    uint64_t left;     /* Nothing was done, because newer writes stand. */
    uint64_t lost;     /* Something cannot come back. */
    uint64_t added;    /* Of those changed: counters that got back what a reset took away. */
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
    struct msy_buf chosen; /* A bit for each LSN. */
    uint64_t from, last;   /* The first and the last that were chosen. */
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

#endif
