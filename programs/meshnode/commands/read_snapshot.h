/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshot access and output formatting shared by the read commands and 'export'. */
#ifndef MESHNODE_COMMANDS_READ_SNAPSHOT_H
#define MESHNODE_COMMANDS_READ_SNAPSHOT_H

#include "tables/tables.h"

/* Values of meshsync_entry.kind. */
enum entry_kind { ENTRY_VALUE = 0, ENTRY_COUNTER = 1, ENTRY_ELEMENT = 2, ENTRY_CONTAINER = 3 };

/* An open snapshot of a space. */
struct reading {
    struct cli_context *ctx;
    meshsync_space *space;
    meshsync_snapshot *snapshot; /* Owned. */
    struct tables tables;
    meshsync_error error;
    struct owned_value file; /* A value whose bytes 'get' writes after closing the snapshot. */
    /* Converts the values of reading_nested() in place of json_of_value(), unless NULL. */
    json_t *(*convert)(const meshsync_value *value);
};
/* Looks up the space and opens a snapshot of its current state, or of the version given by --at.
 * Call reading_close() even after a failure. */
int reading_open(struct reading *reading, struct cli_context *ctx, const char *space);
/* The second step of reading_open(). It leaves a failure to the caller. */
meshsync_status reading_snapshot(struct reading *reading);
void reading_close(struct reading *reading);
/* Reports a failed library call and returns the exit code. */
int reading_fail(struct reading *reading, meshsync_status status);
/* Like find_collection(), but also finds a table that was dropped after the snapshot's version.
 * Only info->type is then set. */
int reading_collection(struct reading *reading, const char *name, meshsync_collection_info *info);
/* Converts an argument, which may be NULL, to a key of a collection. Returns an exit code. */
int reading_key(struct reading *reading, const char *collection, const char *text, enum key_use use,
                struct table_key *key);

/* Returns the expiry time of the last value read in Unix milliseconds, or 0 if it does not
 * expire. */
uint64_t reading_expiry(struct reading *reading);
/* Adds "due_ms" to line if the last value read expires. Returns false if out of memory. */
bool reading_set_expiry(struct reading *reading, json_t *line);
/* Returns the siblings of the last entry read as an array. On failure, returns NULL and sets
 * *status. */
json_t *reading_siblings(struct reading *reading, const char *collection,
                         const meshsync_entry *entry, meshsync_status *status);
/* Adds "value", "conflict", "siblings" and "context" to line. On failure, returns false and sets
 * *status. */
bool reading_set_entry(struct reading *reading, const char *collection, json_t *line,
                       const meshsync_entry *entry, meshsync_status *status);
/* Prints the siblings of the last entry read as text, one per line. */
meshsync_status reading_print_siblings(struct reading *reading, const char *collection,
                                       const meshsync_entry *entry);

/*
 * Returns all map fields under a path as nested JSON objects. After concurrent writes, a field can
 * have both a value and nested fields; the value then appears under the member name "". Sets
 * *conflicts to the number of fields with several values. On failure, returns NULL and sets
 * *status.
 */
json_t *reading_nested(struct reading *reading, const char *collection, const meshsync_path *path,
                       uint64_t *conflicts, meshsync_status *status);

#endif
