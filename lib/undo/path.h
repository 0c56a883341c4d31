/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of an undo share: one step in one transaction, and the path at hand. */
#ifndef MSY_UNDO_PATH_H
#define MSY_UNDO_PATH_H

#include "state/rewind.h"
#include "state/schemas.h"
#include "undo/causality.h"
#include "undo/undo.h"

enum { MSY_UNDO_REF_SLOTS = 4096 };

/* What happened at the path at hand. */
struct msy_undo_effect {
    bool changed, restored, lost, added;
    bool superseded;      /* A newer write kept a value from coming back. */
    bool existed, exists; /* The path has data before the undo, and after it. */
    bool scalar;          /* A value came back. */
};

struct msy_undo_path {
    struct msy_undo *undo;
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    struct msy_request *request;
    uint64_t looked_lsn; /* The last of the log. */
    struct msy_without without;
    struct msy_seen seen; /* Made when it is needed first. */
    bool has_seen;
    uint32_t collection;       /* Number of the collection at hand, */
    struct msy_schema schema;  /* and its schema. */
    meshsync_bytes key, path;  /* State key, and the path in it. */
    struct msy_leaf now, then; /* As it is, and without the chosen changes. */
    struct msy_undo_effect effect;
    uint32_t request_begun;              /* Intents of the paths before. */
    uint8_t full_key[MSY_KEY_BYTES_MAX]; /* Where the request was full; 0 bytes: it was not. */
    size_t full_len;
    uint8_t scalar[MSY_KEY_BYTES_MAX]; /* The last state key where a value came back. */
    size_t scalar_len;

    struct msy_undo_dots dots;    /* For the op at hand. */
    struct msy_undo_dots killers; /* Scratch of undo_values.c: changes, index unused. */
    struct msy_undo_dots later;
    struct msy_buf context, payload;
    uint64_t refs[MSY_UNDO_REF_SLOTS]; /* LSNs that the request names, at most as many as count. */
    uint32_t refs_count, names_count;
    uint32_t collections_count, collection_written; /* Those of the request, and its last. */
    struct msy_change_header *header;               /* Owned: too large for a stack frame. */
    uint64_t header_lsn;                            /* Of the change in header; 0: none. */
    uint64_t header_hash;                           /* The first bytes of its hash. */
};

/* The flags of the change at an LSN. */
uint8_t msy_undo_flags(const struct msy_undo *undo, uint64_t lsn);
/* Adds flags to a change, and moves `from` back to it. */
meshsync_status msy_undo_mark(struct msy_undo *undo, uint64_t lsn, uint8_t flags);
/* Does the replay of the path at hand leave out the change at an LSN? */
bool msy_undo_has(const struct msy_undo *undo, uint64_t lsn);
/* Does this undo switch the write at an LSN on or off? */
bool msy_undo_switches(const struct msy_undo *undo, uint64_t lsn);
meshsync_status msy_undo_dots_add(struct msy_alloc *alloc, struct msy_undo_dots *dots, uint64_t lsn,
                                  uint32_t index);

/* Reads the undos from `from` on, and moves `from` back to the oldest of their targets
 * (undo_record.c). */
meshsync_status msy_undo_load(struct msy_undo *undo, struct msy_back *back, uint64_t floor);
/* Sets the OFF flags for the path at hand. */
void msy_undo_resolve(struct msy_undo_path *at);
/* Prepends this undo's record. complete: it is the last step. E_LIMIT. */
meshsync_status msy_undo_write_record(struct msy_undo_path *at, bool complete);

meshsync_status msy_undo_dot_add(struct msy_undo_path *at, struct msy_undo_dots *dots, uint64_t lsn,
                                 uint32_t index);
/* Appends one op at the path, which names at->dots and empties them. E_LIMIT: the request is
 * full. */
meshsync_status msy_undo_write(struct msy_undo_path *at, uint32_t kind, meshsync_bytes payload);
/* Reads the header of a change into at->header. */
meshsync_status msy_undo_header(struct msy_undo_path *at, uint64_t lsn);
/* Had the author of one change seen another? Both are not older than the first chosen one. */
meshsync_status msy_undo_follows(struct msy_undo_path *at, uint64_t later, uint64_t earlier,
                                 bool *follows);
/* Was the change at an LSN written by an undo? */
meshsync_status msy_undo_wrote(struct msy_undo_path *at, uint64_t lsn, bool *wrote);

/* An op in the history of a path. */
struct msy_undo_op {
    const struct msy_back_change *change;
    const struct msy_back_op *op;
    struct msy_back_said said;
    bool chosen; /* The replay leaves it out. */
};
/* *stop ends the walk. Must not read other changes by way of at->without.back. */
typedef meshsync_status (*msy_undo_visit)(void *user, struct msy_undo_op *op, bool *stop);
/* Visits the ops of a path, newest first, from one LSN of its history back to another. */
meshsync_status msy_undo_ops(struct msy_undo_path *at, meshsync_bytes path, uint64_t lsn,
                             uint64_t down_to, msy_undo_visit visit, void *user);
/* The same for the path of a state key, down to `from`. */
meshsync_status msy_undo_ops_at(struct msy_undo_path *at, meshsync_bytes key, msy_undo_visit visit,
                                void *user);
/* The same for each path above the one at hand. */
meshsync_status msy_undo_ops_above(struct msy_undo_path *at, msy_undo_visit visit, void *user);

/* Values, elements and marks (undo_values.c). */
meshsync_status msy_undo_values(struct msy_undo_path *at);
/* Does a leaf have a counter that reads show? */
bool msy_undo_counts(const struct msy_leaf *leaf);
/* Counters (undo_counter.c). */
meshsync_status msy_undo_counter(struct msy_undo_path *at);
/* The same in a space of version 2 (undo_names.c). differs: the replay reads differently. */
meshsync_status msy_undo_names(struct msy_undo_path *at, bool differs);

#endif
