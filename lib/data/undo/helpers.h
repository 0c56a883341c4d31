/* SPDX-License-Identifier: Apache-2.0 */
/* State and helpers that are internal to lib/data/undo. An undo runs in steps, with one transaction
 * each. struct msy_undo_path holds the state of the current step and of the current path. */
#ifndef MSY_UNDO_HELPERS_H
#define MSY_UNDO_HELPERS_H

#include "state/collection_schema.h"
#include "state/rewind.h"
#include "undo/causality.h"
#include "undo/undo.h"

enum { MSY_UNDO_REF_SLOTS = 4096 };

/* The effect of the undo on the current path. */
struct msy_undo_effect {
    bool changed, restored, lost, added;
    bool superseded;      /* True if a newer write prevented a value from being restored. */
    bool existed, exists; /* Whether the path has data before and after the undo. */
    bool scalar;          /* True if a scalar value was restored. */
};

struct msy_undo_path {
    struct msy_undo *undo;
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    struct msy_request *request;
    uint64_t read_lsn; /* Last LSN of the log when the step began. */
    struct msy_rewind rewind;
    struct msy_causality causality; /* Built on first use. */
    bool has_causality;
    uint64_t causality_from;
    uint32_t collection;       /* Number of the current collection. */
    struct msy_schema schema;  /* Schema of the current collection. */
    meshsync_bytes key, path;  /* The current key in the STATE table, and the part of that key that
                                  encodes the path. */
    struct msy_leaf now, then; /* The current leaf, and the leaf without the undone changes. */
    struct msy_undo_effect effect;
    struct msy_undo_row row;
    uint32_t request_begun;              /* Number of intents written for earlier paths. */
    uint8_t full_key[MSY_KEY_BYTES_MAX]; /* STATE table key at which the request became full. Valid
                                            only if full_len > 0. */
    size_t full_len;
    uint8_t scalar[MSY_KEY_BYTES_MAX]; /* Last state key at which a scalar was restored. */
    size_t scalar_len;

    struct msy_undo_dots dots;    /* Dots that the next op will reference. */
    uint64_t ttl_origin;          /* That of the next op. */
    struct msy_ref discarded;     /* The change of the item of `dots` that has LSN 0, if any. */
    struct msy_undo_dots killers; /* Scratch list of changes; index is unused. */
    struct msy_undo_dots later;
    struct msy_buf context, payload;
    uint64_t refs[MSY_UNDO_REF_SLOTS]; /* Hash table of the LSNs that the request references. */
    uint32_t refs_count, dots_count;
    uint32_t collections_count, collection_written; /* Number of collections in the request, and the
                                                       last one written. */
    struct msy_change_header *header;               /* Owned; too large for a stack frame. */
    uint64_t header_releases; /* msy_store_releases() when the header was read. */
    uint64_t header_lsn;      /* LSN of the change in `header`, or 0. */
    uint64_t header_hash;     /* Hash prefix of the change whose header is
                                                       cached. */
};

/* Counts units of work, and regularly polls undo->cancelled. Returns E_CANCELLED or OK. */
meshsync_status msy_undo_poll(struct msy_undo *undo, uint64_t work);
/* Returns the flags of a marked change for update. The pointer is valid until the next mark. */
uint8_t *msy_undo_flags_at(const struct msy_undo *undo, uint64_t lsn);
/* Sets flags on a change, and lowers undo->from to its LSN if necessary. */
meshsync_status msy_undo_mark(struct msy_undo *undo, uint64_t lsn, uint8_t flags);
/* Returns true if the change at an LSN is left out when the undo recomputes the current path. */
bool msy_undo_omits(const struct msy_undo *undo, uint64_t lsn);
/* Returns true if this undo disables the change at an LSN, or re-enables it. */
bool msy_undo_switches(const struct msy_undo *undo, uint64_t lsn);
meshsync_status msy_undo_dots_add(struct msy_alloc *alloc, struct msy_undo_dots *dots, uint64_t lsn,
                                  uint32_t index);

/* Loads the earlier undos that were committed at or after undo->from. Then lowers undo->from to the
 * oldest change that any loaded undo reverts (record.c). */
meshsync_status msy_undo_load(struct msy_undo *undo, struct msy_pathlog *back, uint64_t watermark);
/* Computes the MSY_UNDO_OFF and MSY_UNDO_WAS_OFF flags for the current path. */
void msy_undo_resolve(struct msy_undo_path *at);
/* Inserts this undo's record at the front of the request. If `complete` is true, the record lists
 * the undone changes; pass true only in the undo's last step. Returns E_LIMIT if the record does
 * not fit. */
meshsync_status msy_undo_write_record(struct msy_undo_path *at, bool complete);

meshsync_status msy_undo_dot_add(struct msy_undo_path *at, struct msy_undo_dots *dots, uint64_t lsn,
                                 uint32_t index);
/* Appends an op for the current path to the request. The op references the dots in at->dots.
 * Empties at->dots afterwards. Returns E_LIMIT if the request is full. */
meshsync_status msy_undo_write(struct msy_undo_path *at, uint32_t kind, meshsync_bytes payload);
/* Reads the header of a change into at->header. */
meshsync_status msy_undo_header(struct msy_undo_path *at, uint64_t lsn);
/* Gets the key by which a value is sorted among its siblings. */
meshsync_status msy_undo_order(struct msy_undo_path *at, struct msy_undo_dot dot,
                               struct msy_sibling_order *order);
/* Sets *follows if the change at `earlier` happened before the change at `later`. It is slow if
 * `earlier` precedes undo->from. */
meshsync_status msy_undo_follows(struct msy_undo_path *at, uint64_t later, uint64_t earlier,
                                 bool *follows);
/* Sets *wrote to true if the change at an LSN was written by an undo. */
meshsync_status msy_undo_wrote(struct msy_undo_path *at, uint64_t lsn, bool *wrote);

/* An op in the history of a path. */
struct msy_undo_op {
    const struct msy_pathlog_change *change;
    const struct msy_pathlog_op *op;
    struct msy_pathlog_decoded decoded;
    bool omitted; /* True if the op is left out when the undo recomputes the path. */
};
/* Callback for each op of a path. It can set *stop to end the iteration. The callback must not load
 * other changes through at->rewind.pathlog, which could evict the current change from the cache. */
typedef meshsync_status (*msy_undo_visit)(void *user, struct msy_undo_op *op, bool *stop);
/* Visits the ops of a path, newest first, from lsn back to down_to. Excluded changes are
 * skipped. */
meshsync_status msy_undo_ops(struct msy_undo_path *at, meshsync_bytes path, uint64_t lsn,
                             uint64_t down_to, msy_undo_visit visit, void *user);
/* Visits the ops at a state key, newest first, back to undo->from. */
meshsync_status msy_undo_ops_at(struct msy_undo_path *at, meshsync_bytes key, msy_undo_visit visit,
                                void *user);
/* Calls msy_undo_ops_at() for each ancestor of the current path. */
meshsync_status msy_undo_ops_above(struct msy_undo_path *at, msy_undo_visit visit, void *user);

/* Reads the versions of the current path into at->row (row_history.c). */
meshsync_status msy_undo_row_read(struct msy_undo_path *at);
/* Finds the position of a dot among those versions. */
bool msy_undo_row_find(const struct msy_undo_path *at, struct msy_undo_dot dot, uint32_t *version);

/* Writes the ops that undo values, set elements and markers at the current path
 * (restore_values.c). */
meshsync_status msy_undo_values(struct msy_undo_path *at);
/* Writes the ops that turn at->now into at->then, the leaf of a pinned tag (restore_tag.c). */
meshsync_status msy_undo_restore_tag(struct msy_undo_path *at);
/* Returns true if the leaf has a counter that is visible to reads. */
bool msy_undo_has_counter(const struct msy_leaf *leaf);
/* Writes the ops that undo the counter at the current path (counter_v1.c). */
meshsync_status msy_undo_counter(struct msy_undo_path *at);
/* Implements msy_undo_counter() for version 2 spaces (counter_v2.c). Pass differs = true if the
 * undo changes what a read of the counter returns. */
meshsync_status msy_undo_counter_v2(struct msy_undo_path *at, bool differs);
/* The same for version 3 spaces (counter_v3.c). */
meshsync_status msy_undo_counter_v3(struct msy_undo_path *at, bool differs);

#endif
