/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored access log. Each kind of record has its own series of segments, so that a flood of one
 * kind cannot displace another. A segment is a local space that holds batches of records. Old
 * segments are erased whole, which unlike compaction leaves the store's format as it is.
 */
#ifndef MESHNODE_AUDIT_SEGMENTS_H
#define MESHNODE_AUDIT_SEGMENTS_H

#include "audit/audit.h"

#define AUDIT_RETENTION_MS (UINT64_C(90) * 24 * 3600 * 1000)

/* A batch has one line per record: a JSON array of these fields, with 0 for an absent one. */
enum audit_field {
    AUDIT_AT_TIME_US,
    AUDIT_AT_TOKEN,
    AUDIT_AT_USER,
    AUDIT_AT_ADDRESS,
    AUDIT_AT_COMMAND,
    AUDIT_AT_SPACE,
    AUDIT_AT_COLLECTION,
    AUDIT_AT_KEY,
    AUDIT_AT_DETAIL,
    AUDIT_AT_STATUS,
    AUDIT_AT_HTTP_STATUS,
    AUDIT_AT_VERSION,
    AUDIT_AT_COUNT,
    AUDIT_FIELDS
};

enum { AUDIT_KINDS = AUDIT_DENIED + 1, SEGMENT_KEY_BYTES = 24 };

extern const char *const audit_kind_names[AUDIT_KINDS];

/* Returns the size limit of one segment. `total_bytes` limits the log; 0 is the default. */
uint64_t segments_size(meshsync_node *node, enum audit_kind kind, uint64_t total_bytes);
/* Returns the bytes that count against the log's limit, apart from those of damaged segments. */
uint64_t segments_used(meshsync_node *node);
/* Stores a batch. `segment_bytes` applies if this begins a segment. */
meshsync_status segments_append(meshsync_node *node, enum audit_kind kind, meshsync_bytes batch,
                                uint64_t segment_bytes, meshsync_error *error);
/* Erases the segments that are too old or too many. Sets *early if any had not expired. */
meshsync_status segments_trim(meshsync_node *node, enum audit_kind kind, bool *early,
                              meshsync_error *error);

/* Reads the batches of one kind, newest first. It holds no snapshot between calls. Set `kind`, zero
 * the rest, and free `batch` at the end. */
struct segments_reader {
    enum audit_kind kind;
    meshsync_space *space;
    uint64_t number;
    uint8_t key[SEGMENT_KEY_BYTES];
    uint64_t stored_ms; /* When the batch was stored, which is after all its records. */
    char *batch;
    size_t len;
};
/* Returns E_END after the oldest batch. */
meshsync_status segments_read(meshsync_node *node, struct segments_reader *reader,
                              meshsync_error *error);

#endif
