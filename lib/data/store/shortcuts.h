/* SPDX-License-Identifier: Apache-2.0 */
/* What an open store remembers so that reads need not walk through its history again. Losing any
 * of it costs only time. */
#ifndef MSY_STORE_SHORTCUTS_H
#define MSY_STORE_SHORTCUTS_H

#include <stdatomic.h>

#include "clock/dot.h"
#include "store/store.h"

/* The keys [low, high) of STATE, whose rows a scan may skip. See leaf/skip.h. */
struct msy_key_span {
    meshsync_bytes low, high;
    uint64_t rows;         /* An estimate. Both parts of a cut span keep it. */
    uint64_t since, until; /* The span holds for snapshots whose last LSN is in this range. */
    uint64_t generation;
};

/* Disjoint spans in ascending order. Each owns its keys. */
struct msy_key_spans {
    struct msy_alloc *alloc;
    struct msy_key_span **items;
    uint32_t count, cap;
};

/* Returns the span that contains `key`, or NULL. It is valid until `spans` changes. */
struct msy_key_span *msy_key_spans_find(const struct msy_key_spans *spans, meshsync_bytes key);
/* Adds a copy of `span`, if memory allows. The spans that overlap it are removed, and added to
 * `replaced` unless that is NULL. */
void msy_key_spans_add(struct msy_key_spans *spans, const struct msy_key_span *span,
                       struct msy_key_spans *replaced);
/* Takes `key` out of its span, unless the span is known to hold at `lsn`. */
void msy_key_spans_cut(struct msy_key_spans *spans, meshsync_bytes key, uint64_t lsn);

enum msy_key_span_kind { MSY_SPAN_EMPTY, MSY_SPAN_DROPPED, MSY_SPAN_KINDS };

/* A link from an epoch to a much earlier one. See log/history.c. */
struct msy_epoch_jump {
    struct msy_actor from;
    struct msy_tip to;
};
enum { MSY_EPOCH_JUMPS_MAX = 8192 }; /* Every eighth epoch needs one. */

enum { MSY_TAG_HINTS_MAX = 32768 }; /* Twice the number of tags that a space can pin. */

struct msy_shortcuts {
    struct msy_alloc alloc;
    /* For the write transaction. Each put cuts them, and each rollback outdates them all. */
    struct msy_key_spans written;
    _Atomic uint64_t rollbacks;
    _Atomic uint64_t unsaved_steps; /* See leaf/stored_spans.h. */
    atomic_bool busy;               /* Guards the members below. */
    /* For snapshots. `earlier` serves those that are older than a span of `latest`. */
    struct msy_key_spans latest[MSY_SPAN_KINDS], earlier[MSY_SPAN_KINDS];
    struct msy_epoch_jump *jumps;    /* Owned. A hash table, or NULL. */
    uint64_t *tag_hints;             /* Likewise. See log/tag_hints.c. */
    struct msy_tag_index *tag_index; /* Owned, or NULL. See state/tag_index.h. */
    void (*free_tag_index)(struct msy_shortcuts *shortcuts);
};

/* Gets the shortcuts of a transaction's store. Returns NULL if memory runs out. */
struct msy_shortcuts *msy_store_shortcuts(struct msy_store_txn *txn);
bool msy_store_is_writing(const struct msy_store_txn *txn);
/* True if each read outside LOG and STATE verifies a checksum of the value. */
bool msy_store_verifies_values(const struct msy_store_txn *txn);
/* Never waits: a thread that does not get the lock takes the long way. Accepts NULL. */
bool msy_shortcuts_try_lock(struct msy_shortcuts *shortcuts);
void msy_shortcuts_unlock(struct msy_shortcuts *shortcuts);

/* For the store's implementations. */
void msy_shortcuts_roll_back(struct msy_store *store);
void msy_shortcuts_free(struct msy_store *store);

#endif
