/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leaf that a path would have if other changes counted. An op kills exactly what it names, if
 * its change counts; what does not count adds nothing and kills nothing. A reset takes away what
 * each actor had added up to a number. So an increment that does not count stays in the sums where
 * a reset that counts has taken it away, too.
 *
 * The leaf of now is changed along the path's own history. What an op that does not count had
 * killed may have been killed by another op, too, so it comes back only after all ops that wrote
 * the path since have been looked at, and every removal of the paths above.
 *
 * A faulty author may have killed a dot that it did not name as a cause, and that came later
 * (docs/internals/storage.md, table kills). Where there is a kill of that sort the whole history of
 * a path is read first. Spaces of version 1 forget such a kill when its dot comes: there the dot
 * comes back when another kill of it does not count.
 *
 * Where changes were forgotten (log/compact_watermark.h) this holds for what was there from the
 * floor on. What they had killed is noted as dead, and where one of them breaks a path's history
 * leaf/path_writers.h says how it goes on.
 */
#ifndef MSY_STATE_REWIND_H
#define MSY_STATE_REWIND_H

#include "clock/vector.h"
#include "leaf/clear.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "leaf/path_writers.h"

/* Whether the change at an LSN counts. holds: it does by msy_history_counts(). */
typedef bool (*msy_counts_fn)(const void *user, uint64_t lsn, bool holds);

/* A dot that some op on the way killed. */
struct msy_without_name {
    struct msy_ref ref;
    uint32_t index;
    bool dead; /* An op that counts killed it. */
};

/* A removal of a path with all below. */
struct msy_without_clear {
    uint64_t lsn;
    meshsync_bytes vector; /* Payload of the op, lent from the transaction. */
};

struct msy_without_clears {
    struct msy_without_clear *items; /* Those that count; descending by LSN at each path. */
    uint32_t count, cap;
    bool undone; /* There is one that does not count any more, */
    bool done;   /* or one that did not count before. */
};

/* An increment that does not count, or did not. */
struct msy_without_add {
    struct msy_tip tip; /* Of its change. */
    uint64_t lsn;
    int64_t delta;
    bool there, counts, counted;
};

/* What a reset takes away of one actor. Only kept where actors forked. */
struct msy_without_reset {
    struct msy_actor actor;
    uint64_t seq;
    uint64_t lsn;
    bool counts, counted;
};

/* The ops on a counter that an undo took back in a space of version 2: those of one actor from a
 * first to a last one. */
struct msy_without_run {
    struct msy_ref low, high;
    uint32_t low_index, high_index;
    bool counts, counted;
};

struct msy_without {
    struct msy_back back;
    msy_counts_fn counts;  /* For the leaf that is wanted, */
    msy_counts_fn counted; /* and for the one at hand. NULL: as the log says. */
    const void *user;
    uint64_t from;  /* The first change for which the two may differ. */
    uint64_t until; /* For the leaf that is wanted there are only changes before this one, */
    bool absent;    /* and of these, with absent, only those that counts() does not deny. */
    uint64_t past;  /* Changes before this one may be forgotten; 0: none. */
    uint64_t floor; /* And before this one they may have been forgotten here, with their leaves. */
    struct msy_remains remains; /* Of what was before. */

    /* Of the path at hand. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint32_t collection_number; /* 0: none was read yet. */
    meshsync_bytes path;
    uint64_t newest; /* The last change that wrote it, whether that counts or not; 0: none. */
    struct msy_without_name *names;
    uint32_t names_count, names_cap, names_open; /* Open: not dead. */
    struct msy_without_clears own;
    struct msy_leaf resets; /* Only those that count. */
    struct msy_without_add *adds;
    uint32_t adds_count, adds_cap;
    struct msy_without_reset *taken;
    uint32_t taken_count, taken_cap;
    bool by_name; /* A space of version 2: undos of counters name what they take back. */
    struct msy_without_run *runs;
    uint32_t runs_count, runs_cap;
    enum { MSY_WITHOUT_UNKNOWN = 0, MSY_WITHOUT_NONE, MSY_WITHOUT_SOME } early;
    /* Set by the caller: kills may have come before their dots, though none is noted. */
    bool early_dropped;
    bool always;      /* All changes count at this path. */
    bool all;         /* Any dot of the past may have to come back. */
    bool killed;      /* Some dots were killed by what did not count before. */
    bool resets_done; /* A reset did not count before. */
    bool resets_undone, resets_found;
    bool counter_undone, counter_found; /* An op on the path's counter that does not count any more,
                                           or does. */

    /* Of the paths above, which neighbours share. */
    uint8_t above[MSY_KEY_BYTES_MAX]; /* State key of the next path above. */
    size_t above_len;
    uint64_t above_down_to; /* The LSN from which on removals are known; UINT64_MAX: none are. */
    struct msy_without_clears removals;

    struct msy_vector vector; /* Of the removal below. */
    const uint8_t *vector_of;
    struct msy_change_header *header, *scratch; /* Owned: too large for a stack frame. */
};

/* txn is lent, and used until msy_without_fini(). */
meshsync_status msy_without_init(struct msy_without *without, struct msy_alloc *alloc,
                                 struct msy_store_txn *txn, uint32_t space);
void msy_without_fini(struct msy_without *without);
/* Call this after a put or del in the transaction: whatever the store had lent has ended. */
void msy_without_forget(struct msy_without *without);
/* Changes the leaf at a state key to the one that is wanted. Payloads of entries that come back
 * point into the log, whatever their size; their op hashes are zero. */
meshsync_status msy_without(struct msy_without *without, meshsync_bytes key, struct msy_leaf *leaf);
/* For without_sum.c: enters the path of a state key. */
meshsync_status msy_without_enter(struct msy_without *without, meshsync_bytes key);
/* Does the change count in the leaf that is wanted, and did it in the one at hand? */
bool msy_without_counts(const struct msy_without *without, const struct msy_back_change *found);
bool msy_without_counted(const struct msy_without *without, const struct msy_back_change *found);
struct msy_tip msy_without_tip(const struct msy_back_change *found);
/* Did an op that counts kill this dot at a state key, whose last change so far is at lsn? For a dot
 * that comes only now. */
meshsync_status msy_without_killed(struct msy_without *without, meshsync_bytes key, uint64_t lsn,
                                   const struct msy_ref *ref, uint32_t index, bool *killed);

#endif
