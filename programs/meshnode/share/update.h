/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what 'clone' has changed in a copy that existed before. */
#ifndef MESHNODE_SHARE_UPDATE_H
#define MESHNODE_SHARE_UPDATE_H

#include <jansson.h>

#include "cli.h"

enum update_kind { UPDATE_ADDED, UPDATE_CHANGED, UPDATE_REMOVED, UPDATE_KINDS };
enum { UPDATE_NAMES_MAX = 5 }; /* Of each kind, so that the summary fits a screen. */

/* Zero it before use. */
struct update {
    const char *unit; /* "file" or "row", or NULL for a first copy. */
    uint64_t counts[UPDATE_KINDS];
    char *names[UPDATE_KINDS][UPDATE_NAMES_MAX];
    struct update_file *files; /* The directory before the update, sorted by path. */
    size_t files_count, files_capacity;
    bool has_begun, no_memory;
};

/* Lists the directory, unless an earlier call has done so. */
void update_begin(struct update *update, const char *directory);
/* Compares the directory with that list. */
void update_end(struct update *update, const char *directory);
/* Counts the rows that differ between two versions. Changes nothing if the history is gone. */
void update_count_rows(struct update *update, meshsync_space *space, const char *table,
                       const char *before, const char *after);
void update_print(const struct update *update, struct cli_context *ctx);
/* Returns NULL for a first copy. */
json_t *update_json(const struct update *update);
void update_fini(struct update *update);

#endif
