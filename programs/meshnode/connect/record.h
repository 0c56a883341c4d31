/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A connector's record in the space, which names its owner and holds a source's position. Sources
 * and sinks call these functions whether or not they have `nodes`. As in connector.h, false or NULL
 * means that the attempt has ended. docs/internals/connectors.md describes the format.
 */
#ifndef MESHNODE_CONNECT_RECORD_H
#define MESHNODE_CONNECT_RECORD_H

#include "base/internal_collections.h"
#include "connect/connector.h"

#define RECORD_COLLECTION MSY_CONNECTOR_RECORDS
/* The key under which a sink keeps its cursor with connector_save(). */
#define RECORD_CURSOR_KEY "cursor"

/* The space that a transaction must leave for record_put(), which is one operation. */
enum { RECORD_BYTES_MAX = CONNECTOR_POSITION_BYTES_MAX + 4096 };

struct record;

/* Replaces the stored cursor of a sink durably. `takeover`: another node has run the sink. */
typedef bool (*record_adopt_fn)(struct connector *connector, const meshsync_cursor *cursor,
                                bool takeover);

/* Waits as a standby until this node owns the connector. Call it before loading a cursor or reading
 * connector->resync. A source passes NULL for `adopt`. */
struct record *record_open(struct connector *connector, record_adopt_fn adopt);
void record_close(struct record *record);

/* Replaces connector_wait(), and uses one of its descriptors. Ends the attempt if another node has
 * taken over. A loop that never has to wait calls it with a timeout of 0 after each batch. */
bool record_wait(struct record *record, bool lines, struct pollfd *fds, size_t fds_count,
                 int timeout_ms);

/* ---- Sources ---- */

struct record_progress {
    const char *position; /* JSON text, or NULL for null. */
    uint64_t applied;     /* Operations after `position` that are already committed. */
    bool partial;
    uint64_t mark; /* For record_put(): see struct record_count. */
};

/* Where to start, valid until the first record_committed(). record_open() has already carried out
 * a requested resync, by storing a null position. */
struct record_progress record_progress(const struct record *record);
/* Whether an overlap has moved the position back instead of resyncing, with no commit since. */
bool record_is_rewound(const struct record *record);
/* Whether another node may replay this source's operations, which rules out increments. */
bool record_has_standbys(const struct record *record);
/* Whether lost commits may yet arrive, and end at any position. A correction needs a commit at that
 * position, so transactions are not batched once the source has, or `counts`, increments. */
bool record_needs_each_position(const struct record *record, bool counts);
/* Adds the conditional write of the record, as the last operation before the commit. The previous
 * commit must have been reported to record_committed(). If the commit fails with
 * MESHSYNC_E_CONFLICT, return from source_run(): the next attempt finds out what happened. A
 * failure of this call does not end the attempt. */
meshsync_status record_put(struct record *record, meshsync_txn *txn,
                           const struct record_progress *progress, meshsync_error *error);
/* Reports that the transaction of the last record_put() is durable. */
bool record_committed(struct record *record, const meshsync_token *token);
/* Returns the newest position that the live standbys hold, once, or else NULL. It is valid until
 * the next call on `record`. Call this after record_committed() and record_wait(). */
const char *record_take_ack(struct record *record);

/* ---- Sinks ---- */

/* Whether `event` is the record in a commit of the source with this sink's name, on any node. */
bool record_is_echo(struct record *record, const meshsync_event *event);
/* Reports that every change up to and including `lsn` is settled or filtered out, counting those of
 * RECORD_COLLECTION. Pass UINT64_MAX if everything is settled and the feed has reported its end
 * since the last record_wait(). Do not call this during a reset. It is cheap. */
void record_delivered(struct record *record, uint64_t lsn);

#endif
