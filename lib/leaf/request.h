/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A request to commit: all intents of a transaction in one buffer. The caller's thread writes the
 * buffer, the writer reads it. The writer decides which dots each intent kills.
 */
#ifndef MSY_LEAF_REQUEST_H
#define MSY_LEAF_REQUEST_H

#include <meshsync/write.h>

#include "base/buf.h"

enum msy_intent_type {
    MSY_INTENT_PUT = 1,        /* payload: a value's msgpack. */
    MSY_INTENT_DELETE = 2,     /* Removes the path and all below: current data, or that of the
                                  context. */
    MSY_INTENT_ADD = 3,        /* payload: msgpack int. */
    MSY_INTENT_SET_ADD = 4,    /* path: key, element. */
    MSY_INTENT_SET_REMOVE = 5, /* path: key, element. */
    MSY_INTENT_TOUCH = 6,
    MSY_INTENT_EXACT = 7, /* One op as it is, which names just the dots of its context. Its kind and
                            its condition are there, too. */
    MSY_INTENT_CLEAR = 8  /* A DELETE that ends with a CLEAR op, also where nothing lives: so it
                            covers all that was ever seen at the path. For erasures. */
};

struct msy_intent {
    enum msy_intent_type type;
    enum meshsync_condition_kind condition;
    bool exact;                /* Names just what it takes away, as undoing does; a write of a user
                                  also names what others had killed at the path. */
    meshsync_bytes collection; /* Name; "" for control records. */
    meshsync_bytes path;       /* Encoded. */
    meshsync_bytes payload;
    meshsync_bytes context;
};

/* How many keys, elements or fields of a collection an undo removes in all its commits. */
struct msy_removal {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t count;
};

struct msy_request {
    struct msy_buf bytes;
    uint32_t intents_count;
    bool explicit_txn;       /* The transaction gets a change of its own. */
    bool mass;               /* Whatever it removes is meant. */
    bool dry_run;            /* The guard judges the removals without counting them later. */
    meshsync_bytes removals; /* Of struct msy_removal, for the guard; owned by the caller. */
    meshsync_bytes meta;     /* Raw msgpack map or empty; owned by the caller. */
};

void msy_request_init(struct msy_request *request, struct msy_alloc *alloc);
void msy_request_fini(struct msy_request *request);
void msy_request_reset(struct msy_request *request);
/* Appends an intent. On failure nothing is added. E_LIMIT over MESHSYNC_TXN_OPS_MAX or
 * MESHSYNC_TXN_BYTES_MAX. */
meshsync_status msy_request_add(struct msy_request *request, const struct msy_intent *intent);
/* Reads the next intent. Begin with *at = 0. False at the end. */
bool msy_request_next(const struct msy_request *request, size_t *at, struct msy_intent *intent);
/* Contexts: u8 1, the first bytes of the store's id, then per dot varints LSN and index. */
enum { MSY_CONTEXT_STORE_BYTES = 8, MSY_CONTEXT_HEAD_BYTES = 1 + MSY_CONTEXT_STORE_BYTES };
/*
 * The context of an EXACT intent: varint kind of the op, varint LSN, then per dot varints LSN and
 * index. The intent only holds (E_CONFLICT) while no change after that LSN wrote its path or one
 * above.
 */
struct msy_exact {
    uint32_t kind; /* enum msy_op_kind. */
    uint64_t looked_lsn;
    struct msy_cursor dots; /* For msy_exact_dot(). */
};
bool msy_exact_read(meshsync_bytes context, struct msy_exact *exact);
/* Reads the next dot. False at the end. */
bool msy_exact_dot(struct msy_exact *exact, uint64_t *lsn, uint32_t *index);
/* True if a context (of meshsync_entry) names the dot with this LSN and index. */
bool msy_context_has(meshsync_bytes context, uint64_t lsn, uint32_t index);

#endif
