/* SPDX-License-Identifier: Apache-2.0 */
/* Applies writes that are given as JSON objects: the lines of 'txn' and the rows of 'import'. */
#ifndef MESHNODE_IMPORT_EXPORT_ROWS_H
#define MESHNODE_IMPORT_EXPORT_ROWS_H

#include "import_export/duplicates.h"
#include "tables/tables.h"

/* The reason why a row could not be written. */
struct row_error {
    meshsync_status status;
    char message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX + 64];
    int32_t reason; /* enum meshsync_reason, or one of a connector (connect/claims.h). */
};

/* The transaction and collection to which rows are written. All pointers are borrowed. */
struct row_target {
    struct tables *tables; /* Borrowed, or NULL. Checks the rows that are stored as given. */
    meshsync_txn *txn;
    const char *collection;
    int32_t type;          /* enum meshsync_collection_type. */
    uint64_t ttl_ms;       /* Value of --ttl, for rows without an expiry time. */
    uint64_t ops_count;    /* Incremented for every write. */
    struct hash_set *seen; /* Paths written so far, or NULL to skip the duplicate check. */
    bool repeated;         /* True if a put has overwritten an earlier put to the same path. */
    meshsync_condition condition; /* For puts and deletes. */
    bool has_files;               /* A reference to a file was written. */
};

/* Sets *error to a message that starts with the member's name, and returns false. */
bool row_fail(struct row_error *error, const char *member, const char *message);
bool row_check(struct row_error *error, meshsync_status status, const meshsync_error *from);

/* Sets the expiry time for the next row's values. `due` is the row's "due_ms" member, or NULL. */
bool row_set_expiry(const struct row_target *target, const json_t *due, struct row_error *error);
/* Applies a line of 'meshnode txn'. */
bool row_apply_op(struct tables *tables, meshsync_txn *txn, uint64_t ttl_ms, const json_t *line,
                  struct row_error *error);
/* Applies a row in the format of 'export': {"key","value","type","field","due_ms"}. */
bool row_apply_exported(struct row_target *target, const json_t *row, struct row_error *error);

#endif
