/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Transactions before their commit. Each collects the intents for the writer. If the application
 * reads its own writes, the transaction also has a snapshot with an overlay of leaves. Objects are
 * reused, so that frequent writes allocate no memory.
 */
#ifndef MSY_NODE_TXN_H
#define MSY_NODE_TXN_H

#include "node/snapshot.h"

/* The type of a collection at one generation of the schemas. */
struct msy_txn_type {
    uint64_t generation; /* 0: the entry is empty. */
    uint32_t space;
    int32_t type;
    uint64_t ttl_ms; /* Of its policy. */
    size_t name_len;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

struct meshsync_txn {
    struct msy_work work;   /* The work that the writer gets. */
    struct msy_owned owned; /* Valid from the creation of the object until the node closes. */
    struct meshsync_txn *idle_next;
    meshsync_space *space; /* Lent. */
    void *handle;          /* The application's handle; a new one each time the object is
                                    reused. */
    struct msy_exclusive
        exclusive;        /* An ended transaction stays taken until its object is reused. */
    struct msy_buf value; /* The value being encoded. */
    struct msy_buf meta;  /* The lineage, as the change will have it. */
    struct msy_txn_type types[MSY_TXN_TYPES_MAX];
    uint32_t type_next;
    uint64_t policy_ttl_ms;     /* Of the collection that msy_txn_type() looked up last. */
    uint64_t ttl_ms;            /* As meshsync_txn_set_ttl() said, */
    uint64_t due_ms;            /* or meshsync_txn_set_due(). */
    bool ttl_applied;           /* A value was put with that time to live. */
    bool ttl_missed;            /* A counter or set was added to instead. */
    meshsync_snapshot snapshot; /* Open after meshsync_txn_snapshot(). */
    bool has_snapshot;
    struct msy_store *over_store; /* The transaction's own writes, in memory. */
    struct msy_store_txn *over;
    uint32_t over_index;
};

meshsync_status msy_txn_begin(meshsync_space *space, meshsync_txn **txn, meshsync_error *error);
/* Ends a transaction and keeps its object for reuse. */
void msy_txn_end(meshsync_txn *txn);
/* Gets the type of a collection. E_NOT_FOUND. */
meshsync_status msy_txn_type(meshsync_txn *txn, meshsync_bytes collection, int32_t *type,
                             meshsync_error *error);
/* Adds an intent, also to the overlay if there is one. On failure nothing is added. */
meshsync_status msy_txn_add(meshsync_txn *txn, const struct msy_intent *intent,
                            meshsync_error *error);
meshsync_status msy_txn_pin(meshsync_txn *txn, meshsync_error *error);
/* Encodes value as msgpack. The payload is valid until the next call. */
meshsync_status msy_txn_encode(meshsync_txn *txn, const meshsync_value *value,
                               meshsync_bytes *payload, meshsync_error *error);
/* Gives the value that was encoded last its due time, if the transaction or the policy says one. */
meshsync_status msy_txn_time(meshsync_txn *txn, meshsync_bytes *payload, meshsync_error *error);
/* Sets what the change will say of why it was made. E_INVALID, E_LIMIT, with words. */
meshsync_status msy_txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage,
                                meshsync_error *error);
/* Appends the canonical form of any msgpack, for values. E_INVALID, with words. */
meshsync_status msy_txn_pack(meshsync_bytes msgpack, struct msy_buf *out, meshsync_error *error);
/* Fills in the event for the writer. It is explicit if there is more than one intent. */
void msy_txn_prepare(meshsync_txn *txn);

#endif
