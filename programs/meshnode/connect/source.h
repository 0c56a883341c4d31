/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of a running source. Parsed lines stay in a queue until they are durable, so that a
 * transaction that the store does not take can be built again. The queue has four sections:
 *
 *     0 .. durable .. submitted .. complete .. end
 *       free     being      waiting      the open
 *              committed  transactions  transaction
 *
 * `submitted` passes `complete` when the open transaction is committed in parts. As in
 * connector.h, false means that the attempt has ended.
 */
#ifndef MESHNODE_CONNECT_SOURCE_H
#define MESHNODE_CONNECT_SOURCE_H

#include <semaphore.h>

#include "connect/record.h"
#include "connect/source_write.h"

/* Bytes of lines that are merged into a commit. More would delay the node's other writers. */
enum { SOURCE_BATCH_BYTES_MAX = 1 << 20 };

/* An operation, a reject or a commit. Its text follows it in the queue. */
struct source_item {
    struct source_line line;
    size_t next;              /* Distance to the next item. */
    uint64_t before;          /* Bytes of all earlier items' lines. */
    uint64_t applied;         /* The record's count if a commit ends with this item. */
    bool rejected;            /* Its dead letter is queued. */
    bool skipped;             /* By an operator. */
    bool written;             /* Into a transaction, which may have been discarded. */
    bool compared, unchanged; /* In a snapshot. */
};

struct source {
    struct connector *connector;
    struct record *record;
    struct source_writer writer;
    struct source_snapshot *snapshot; /* If set, the queue holds nothing else. */
    struct source_snapshot *aside;    /* A snapshot between two of its pieces. */
    char *position;                   /* Of the last durable transaction, or NULL. */
    struct record_progress stored;    /* Refers to `position`. */

    char *queue;
    size_t durable, submitted, complete, end, cap;
    uint64_t queued_bytes; /* Of all lines so far. */

    /* The open transaction. */
    uint64_t open_count, open_bytes;
    uint64_t skip; /* Its first items were committed in an earlier attempt. */
    bool omitted;  /* An operator has skipped some of its lines. */
    bool omits_snapshot;

    /* The commit in progress. Its callback sets `result` and `token`, and posts `finished`. */
    bool committing;
    atomic_bool finishing; /* The wait for `finished` is short. */
    sem_t finished;
    struct row_error result;
    meshsync_token token;
    char *next_position; /* NULL for a part. */
    struct record_progress next;
    uint64_t operations;

    bool serial;   /* The next commit must not overlap another. */
    int delay_ms;  /* The last wait for the store, or 0 if it takes commits. */
    bool behind;   /* Reported to connector_behind(). */
    bool backlog;  /* The driver's last lag was not 0. */
    bool consumes; /* An acknowledgement deletes the message upstream. */
    bool full;     /* The dead letters are, so no line is read. */
};

/* ---- source_commit.c ---- */
struct source_item *source_item_at(const struct source *source, size_t offset);
/* Starts to commit the next items, or waits if the store cannot take them yet. Without items, it
 * only marks the record as partial. */
bool source_submit(struct source *source);
/* Waits for the commit in progress. If that must be repeated, `submitted` moves back. */
bool source_settle(struct source *source);
/* Handles an error of the store. If it may pass, waits a while and returns true. */
bool source_recover(struct source *source, const struct row_error *error);

/* ---- source_pause.c ---- */
/* Handles MESHSYNC_E_REFUSED: pauses the collection if a resync can refill it, or else fails. */
bool source_refused(struct source *source, const struct row_error *error);
/* Returns the advice for a refusal, given the reason of its row_error. */
const char *source_remedy(int32_t reason);
/* Returns the reason of the refusal that a member of claims->paused records. */
int32_t source_pause_reason(const json_t *pause);
/* At the start: resyncs if the cause of a pause is gone, and warns of the others. */
bool source_review_pauses(struct source *source);

/* ---- source_letters.c ---- */
/* Queues the dead letter of a reject line, or of an operation that failed with writer.error. */
bool source_reject(struct source *source, const struct source_line *line);
/* Keeps a retry from reviving what the located operation deletes. The history cannot: it omits
 * deletes of absent keys, and is compacted. */
bool source_note_delete(struct source *source, const struct source_line *line);
/* Returns true if there is a dead letter for the key that the located patch starts from. */
bool source_base_was_refused(const struct source *source);
/* Applies a letter's operation if that is safe. No commit may be in progress. */
bool source_retry(struct source *source, const struct dead_letter *letter);

#endif
