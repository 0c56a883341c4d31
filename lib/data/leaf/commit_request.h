/* SPDX-License-Identifier: Apache-2.0 */
/* A commit request holds all intents (requested writes) of a transaction in one buffer. The
 * caller's thread fills the buffer and the writer thread reads it. The writer decides which dots
 * each intent supersedes. */
#ifndef MSY_LEAF_COMMIT_REQUEST_H
#define MSY_LEAF_COMMIT_REQUEST_H

#include <meshsync/write.h>

#include "base/buf.h"

enum msy_intent_type {
    MSY_INTENT_PUT = 1,        /* payload is a msgpack-encoded value. */
    MSY_INTENT_DELETE = 2,     /* Removes the data at the path and its descendants. With a context,
                                  removes only the dots in that context. */
    MSY_INTENT_ADD = 3,        /* payload is a msgpack integer. */
    MSY_INTENT_SET_ADD = 4,    /* path is the key and the element. */
    MSY_INTENT_SET_REMOVE = 5, /* path is the key and the element. */
    MSY_INTENT_TOUCH = 6,
    MSY_INTENT_EXACT = 7, /* Writes exactly one op. The intent's `context` field (struct msy_exact)
                             gives the op's kind, its precondition, and the dots to supersede. */
    MSY_INTENT_CLEAR = 8  /* Like MSY_INTENT_DELETE, but always writes a CLEAR op, even if the path
                             has no live data. An erasure needs the CLEAR op so that it also covers
                             the path's old values. */
};

/*
 * An internal write condition: the path was not written since it was read. The context is the
 * leaf's last LSN at that time (be64) and an enum msy_unchanged (u8). The writer ignores further
 * bytes. If the condition fails, the request fails with E_CONFLICT and REASON_ROW_CHANGED.
 */
#define MSY_IF_UNCHANGED ((enum meshsync_condition_kind)4)
enum { MSY_UNCHANGED_BYTES = 9 };
enum msy_unchanged {
    MSY_UNCHANGED_EXACTLY = 0,
    MSY_UNCHANGED_LAYOUT =
        1, /* Newer values pass unless they may have columns that the row lacks. */
    MSY_UNCHANGED_ALWAYS = 2 /* The row builds on an earlier write of the same request. */
};

/* Special values of msy_intent.ttl_origin. */
#define MSY_ORIGIN_NEVER UINT64_C(0)
#define MSY_ORIGIN_NOW UINT64_MAX

struct msy_intent {
    enum msy_intent_type type;
    enum meshsync_condition_kind condition;
    /* True if the op must list only the dots that it removes, as undo requires. Otherwise, the op
     * also lists the path's dots that other devices have already superseded. */
    bool exact;
    meshsync_bytes collection; /* Collection name; "" for control records. */
    meshsync_bytes path;       /* Encoded path. */
    meshsync_bytes payload;
    meshsync_bytes context;
    /* For a value without an expiry time, the timestamp from which a TTL counts that this node has
     * not received yet (leaf/ttl_origin.h). */
    uint64_t ttl_origin;
};

/* The number of keys, elements or fields that an undo removes from a collection, over all its
 * commits. */
struct msy_removal {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t count;
};

struct msy_request {
    struct msy_buf bytes;
    uint32_t intents_count;
    bool explicit_txn;       /* True if the transaction must not share a change with other
                                transactions. */
    bool mass;               /* True if the caller intends a mass deletion, so that the deletion
                                guard allows it. */
    bool bulk;               /* True if the request writes many adjacent keys in order. */
    bool dry_run;            /* True if the deletion guard should check the removals without
                                recording them. */
    meshsync_bytes removals; /* Array of struct msy_removal for the guard; owned by the caller. */
    meshsync_bytes meta;     /* Raw msgpack map or empty; owned by the caller. */
    meshsync_bytes checks;   /* See leaf/read_checks.h. May be empty; owned by the caller. */
};

void msy_request_init(struct msy_request *request, struct msy_alloc *alloc);
void msy_request_fini(struct msy_request *request);
void msy_request_reset(struct msy_request *request);
/* Appends an intent, or leaves the request unchanged on failure. Returns E_LIMIT if the request
 * would exceed MESHSYNC_TXN_OPS_MAX or MESHSYNC_TXN_BYTES_MAX. */
meshsync_status msy_request_add(struct msy_request *request, const struct msy_intent *intent);
/* Reads the next intent. Start with *at = 0. Returns false at the end. */
bool msy_request_next(const struct msy_request *request, size_t *at, struct msy_intent *intent);
/* Advances *at past the intents that have the same type, kind of condition and collection as
 * `intent`, which was read last. It may stop earlier. */
void msy_request_skip_alike(const struct msy_request *request, size_t *at,
                            const struct msy_intent *intent);
/* Format of a causal context: u8 1, the first bytes of the store id, then a varint LSN and a varint
 * index for each dot. */
enum { MSY_CONTEXT_STORE_BYTES = 8, MSY_CONTEXT_HEAD_BYTES = 1 + MSY_CONTEXT_STORE_BYTES };
/* The decoded `context` field of an MSY_INTENT_EXACT intent. The field is encoded as varints: the
 * op kind, read_lsn, and then an LSN and an index for each dot. The intent fails with E_CONFLICT if
 * its path or an ancestor path was written after read_lsn. */
struct msy_exact {
    uint32_t kind; /* enum msy_op_kind. */
    uint64_t read_lsn;
    struct msy_cursor dots; /* For msy_exact_dot(). */
};
bool msy_exact_read(meshsync_bytes context, struct msy_exact *exact);
/* Reads the next dot. Returns false at the end. */
bool msy_exact_dot(struct msy_exact *exact, uint64_t *lsn, uint32_t *index);
/* Returns true if the context of a meshsync_entry contains the dot with this LSN and index. */
bool msy_context_has(meshsync_bytes context, uint64_t lsn, uint32_t index);

#endif
