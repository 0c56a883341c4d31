/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Uncommitted transactions. A transaction collects intents (requested writes) for the writer
 * thread. If the application reads within the transaction, the transaction also gets a snapshot and
 * an in-memory overlay of its uncommitted writes. Transaction objects are pooled, so that frequent
 * writes allocate no memory.
 */
#ifndef MSY_NODE_TXN_H
#define MSY_NODE_TXN_H

#include "node/snapshot.h"

/* Maximum number of collections in a transaction's cache of collection types. */
#define MSY_TXN_TYPES_MAX 8u

/* Cache entry: the type of a collection at one schema generation. */
struct msy_txn_type {
    uint64_t generation; /* 0 if the entry is empty. */
    uint32_t space;
    int32_t type;
    bool has_rules;   /* False if no collection of the space has rules. */
    bool has_layouts; /* False if the collection has never had columns. */
    uint64_t ttl_ms;  /* TTL from the collection's policy. */
    size_t name_len;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* The state that lib/tables/table attaches to a transaction in which it writes rows. */
struct msy_txn_hooks {
    /* Takes over meshsync_txn_commit() for the acquired transaction. */
    meshsync_status (*commit)(meshsync_txn *txn, const meshsync_commit_options *options,
                              meshsync_token *token, meshsync_error *error);
    /* Frees the state and sets txn->hooks to NULL. */
    void (*release)(meshsync_txn *txn);
    /* Reports that `len` bytes of the request were removed at an offset. */
    void (*removed)(meshsync_txn *txn, size_t offset, size_t len);
};

struct meshsync_txn {
    struct msy_work work;   /* The work item for the writer. Must be the first member. */
    struct msy_owned owned; /* Valid from the creation of the object until the node closes. */
    struct meshsync_txn *idle_next;
    meshsync_space *space; /* Borrowed. */
    void *handle;          /* The application's handle; a new one each time the object is reused. */
    struct msy_exclusive
        exclusive;        /* Detects concurrent use. Remains locked from the end of the transaction
                             until the object is reused. */
    struct msy_buf value; /* The value being encoded. */
    struct msy_buf meta;  /* The commit's encoded metadata, which records why the change was
                             made. */
    struct msy_txn_type types[MSY_TXN_TYPES_MAX];
    uint32_t type_next;
    uint64_t policy_ttl_ms;     /* The default TTL of the collection that was last passed to
                                   msy_txn_type(). */
    uint64_t ttl_ms;            /* Set by meshsync_txn_set_ttl(), or 0. */
    uint64_t due_ms;            /* Expiry time set by meshsync_txn_set_due(), or 0. */
    uint64_t committed_ms;      /* The time of the last commit, or 0 until a TTL needs it. */
    uint64_t latest_origin;     /* No value that it has put has a later msy_intent.ttl_origin. */
    bool ttl_applied;           /* True if a value was written while `ttl_ms` or `due_ms` was
                                   set. */
    bool ttl_missed;            /* True if a counter or set was updated while `ttl_ms` or `due_ms`
                                   was set. Counters and sets cannot expire. */
    meshsync_snapshot snapshot; /* Open after meshsync_txn_snapshot(). */
    bool has_snapshot;
    bool has_references;          /* It may have written a reference to a content. */
    struct msy_store *over_store; /* In-memory store for the transaction's uncommitted writes. */
    struct msy_store_txn *over;
    uint32_t over_index;
    struct msy_txn_hooks *hooks; /* Owned, or NULL. */
    bool has_rules;              /* From the cache entry that msy_txn_type() used last. */
    bool unchecked;              /* Set by meshsync_txn_use_rules(). */
    bool has_layouts;            /* From the same entry as `has_rules`. */
    struct msy_view *rules_view; /* Owned, or NULL. Holds the rules that writes are checked with. */
    uint32_t reads_paused;       /* The depth of meshsync_txn_pause_reads(). */
    uint64_t attempt;  /* From meshsync_txn_begin_checked(). 0 unless the caller retries. */
    uint64_t begun_ms; /* Set only with `attempt`. */
    struct msy_read_set *reads;  /* Owned. NULL until the caller gets the snapshot. */
    struct msy_buf checks;       /* Filled by msy_txn_end_reads(). */
    meshsync_transact_fn finish; /* See meshsync_txn_attach(). */
    void *attached;
};

meshsync_status msy_txn_begin(meshsync_space *space, meshsync_txn **txn, meshsync_error *error);
/* Ends a transaction and keeps its object for reuse. */
void msy_txn_end(meshsync_txn *txn);
/* Gets the type of a collection. Returns E_NOT_FOUND if the collection does not exist. */
meshsync_status msy_txn_type(meshsync_txn *txn, meshsync_bytes collection, int32_t *type,
                             meshsync_error *error);
/* Adds a write to the transaction. If the transaction has a snapshot, also makes the write visible
 * there. On failure nothing is added. */
meshsync_status msy_txn_add(meshsync_txn *txn, const struct msy_intent *intent,
                            meshsync_error *error);
/* Drops the writes at or below a path of the collection that the open snapshot has selected. */
meshsync_status msy_txn_discard(meshsync_txn *txn, meshsync_bytes collection, meshsync_bytes path);
meshsync_status msy_txn_pin(meshsync_txn *txn, meshsync_error *error);
/* Starts to record the reads through the open snapshot, unless that has been done. */
meshsync_status msy_txn_record_reads(meshsync_txn *txn, meshsync_error *error);
/* Applies txn->reads_paused to the snapshot. */
void msy_txn_route_reads(meshsync_txn *txn);
/* Encodes value as msgpack. The payload is valid until the next call. */
meshsync_status msy_txn_encode(meshsync_txn *txn, const meshsync_value *value,
                               meshsync_bytes *payload, meshsync_error *error);
/* Adds an expiry time to the most recently encoded value, if the transaction or the collection's
 * policy sets one. */
meshsync_status msy_txn_add_expiry(meshsync_txn *txn, meshsync_bytes *payload,
                                   meshsync_error *error);
/* Returns the ttl_origin of a new value in the collection last passed to msy_txn_type(). */
static inline uint64_t msy_txn_new_origin(const meshsync_txn *txn)
{
    return (txn->policy_ttl_ms | txn->ttl_ms | txn->due_ms) == 0 ? MSY_ORIGIN_NOW
                                                                 : MSY_ORIGIN_NEVER;
}
/* Sets the commit's metadata, which records why the change was made. Fails with E_INVALID or
 * E_LIMIT. */
meshsync_status msy_txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage,
                                meshsync_error *error);
/* Appends the canonical form of a msgpack value to out. Fails with E_INVALID if it is malformed. */
meshsync_status msy_txn_pack(meshsync_bytes msgpack, struct msy_buf *out, meshsync_error *error);
/* Closes the snapshot of a transaction, and turns its reads into checks for the commit. */
meshsync_status msy_txn_end_reads(meshsync_txn *txn, meshsync_error *error);
/* Prepares the transaction for commit: invalidates its handle and fills in the event for the writer
 * thread. If the transaction has more than one write, the change is flagged as an explicit
 * transaction. */
void msy_txn_prepare(meshsync_txn *txn);
/* Frees a view that holds the rules for writes, and sets *view to NULL. It may be NULL already. */
void msy_txn_free_rules_view(struct msy_view **view);

#endif
