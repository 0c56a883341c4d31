/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the values of RECORD_COLLECTION, none of which can be trusted. */
#ifndef MESHNODE_CONNECT_RECORD_STORE_H
#define MESHNODE_CONNECT_RECORD_STORE_H

#include "connect/record.h"

enum { RECORD_KEY_BYTES = 128, RECORD_ID_BYTES = 2 * MESHSYNC_NODE_ID_BYTES + 1 };

enum { RECORD_PATIENCE_MS_MAX = 48 * 3600 * 1000 }; /* Suffices for a daily sync. */

/* Where a source went on after the node's last loss of history. */
struct record_resumed {
    uint64_t gap_ms; /* Identifies that loss, or is 0. */
    uint64_t id;     /* Later commits may repeat lost ones. RECORD_MARK_UNKNOWN after a doubt. */
    uint64_t written_ms; /* When the record that the source found had been written. */
    uint64_t serial;     /* Of that record. */
};

/* Links the commits of a source that have increments (connect/record_repeats.h). */
struct record_count {
    uint64_t id;        /* Of the latest such commit, or 0. */
    uint64_t cancelled; /* The id of the latest commit whose increments were subtracted, or 0. */
    uint64_t parent;    /* With `mark`, the previous id. */
    uint64_t mark;      /* Identifies this commit's first increment. 0 if it has none. */
    struct record_resumed resumed;
};

struct record_value {
    char owner[RECORD_ID_BYTES];
    uint64_t serial;      /* Grows with each write of an owner. 0 means that there is no value. */
    bool released;        /* The owner has stopped, and is not a candidate. */
    bool metered;         /* The owner cannot answer probes through the relay. */
    uint64_t patience_ms; /* How much longer than usual the owner may be silent. */
    char *position;
    uint64_t applied;
    uint64_t written_ms; /* Not part of the text. */
    bool partial;
    struct record_count count;
    bool rewound;       /* See record_is_rewound(). */
    json_t *cursors;    /* Sink: maps standbys to the cursors up to which all is delivered. */
    uint64_t unreached; /* Sink: one bit for each entry of `nodes` that the owner sees as dead. */
};

/* What a key holds. Starts as all zeros. */
struct record_view {
    struct record_value value; /* The value that counts. */
    uint64_t hlc;
    uint64_t first_lsn, last_lsn; /* Of the valid siblings. */
    bool overlap;                 /* Several owners wrote concurrently. */
    bool rivals;   /* They are different devices, not one before and after a restore. */
    bool excluded; /* A recent write has lost its authorization, together with its data. */
    bool altered;  /* The key does not hold exactly what its owners wrote last. */
    struct record_value other; /* With `overlap`, a value that does not count. */
    uint32_t others;
    uint8_t *context;
    size_t context_len;
};

/* What a standby holds: the serial of a source's record, or a cursor of its own feed. */
struct record_receipt {
    uint64_t serial;
    meshsync_cursor cursor;
    bool probe;   /* Asks the owner to show that it is alive, by passing `serial`. */
    uint64_t lsn; /* Of the receipt in this node's log, or 0 if there is no valid one. */
};

/* Returns the index of a node in `nodes`, under any id that it has had, or CONNECTOR_NODES_MAX. */
size_t record_rank(const struct connector *connector, const char *id);
/* Gets the id of node `id` before `index` key rotations. Returns false if there were fewer. */
bool record_id_at(const struct connector *connector, const char *id, uint32_t index,
                  char earlier[RECORD_ID_BYTES]);
/* True if `earlier` is, or once was, the id of node `id`. */
bool record_same_node(const struct connector *connector, const char *id, const char *earlier);
/* True if both ids stem from one key, even if a restored backup has rotated it again. */
bool record_same_origin(const struct connector *connector, const char *id, const char *other);
void record_value_fini(struct record_value *value);
void record_view_fini(struct record_view *view);
/* Returns the serial that follows. */
uint64_t record_serial_next(uint64_t serial);

/* Raises the alarm that a source has read the messages of lost commits again. */
void record_report_overlap(const struct connector *connector, const struct record_value *kept,
                           const struct record_value *lost, bool exact);

/* Raises the alarm that it may have, without a trace. */
void record_report_doubt(const struct connector *connector);

/* Replaces *view. With `recover`, the key's history overrides an undo, a delete or damage. */
meshsync_status record_read(const struct connector *connector, const char *key, bool recover,
                            struct record_view *view, meshsync_error *error);
/* Adds a write that fails at commit unless the key is still as in `view`. */
meshsync_status record_stage(meshsync_txn *txn, const char *key, const struct record_value *value,
                             const struct record_view *view, meshsync_error *error);
/* Commits such a write. If `view` is NULL, it adds a sibling instead. */
meshsync_status record_write(const struct connector *connector, const char *key,
                             const struct record_value *value, const struct record_view *view,
                             meshsync_error *error);

/* Gets the value in a change of a record's history. It is empty for a foreign write. */
meshsync_status record_change_value(const struct connector *connector,
                                    const meshsync_history_change *change,
                                    struct record_value *value, meshsync_error *error);
/* Returns the serial that a PUT wrote, or 0 if its writer is not the owner that it names. */
uint64_t record_event_serial(const meshsync_event *event);
/* Whether the history shows that change `lsn` of the key does not come from a source. */
bool record_is_foreign(const struct connector *connector, const char *key, uint64_t lsn);

meshsync_status record_receipt_read(const struct connector *connector, const char *id,
                                    struct record_receipt *receipt, meshsync_error *error);
meshsync_status record_receipt_write(const struct connector *connector, const char *id,
                                     const struct record_receipt *receipt, meshsync_error *error);

#endif
