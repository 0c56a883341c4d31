/* SPDX-License-Identifier: Apache-2.0 */
/* Extends an import so that the table ends up with exactly the rows and columns of the file. */
#ifndef MESHNODE_IMPORT_EXPORT_MIRROR_H
#define MESHNODE_IMPORT_EXPORT_MIRROR_H

#include "cli.h"
#include "import_export/hash_set.h"
#include "reader/file_load.h"

struct mirror {
    /* Called once the file is known to be valid, before the first write. Returns an exit code. */
    int (*begin)(void *user);
    void *user;
    const meshsync_lineage *lineage; /* Of all commits that write rows. */

    struct hash_set keys;     /* Of the file. */
    meshsync_column *columns; /* Of the file, without its key. NULL if it has no rows. */
    size_t count;
    bool replaces; /* True if the table cannot take the file's key or types. */

    /* Borrowed by mirror_check(). */
    const meshsync_table_info *stored;
    const meshsync_table_options *shape;
    meshsync_table *packer;
};

/* Checks the file as if for a new table with the key of `shape`, and compares it with file->table.
 * Writes nothing. A failure is described in file->message. */
meshsync_status mirror_check(struct mirror *mirror, meshsync_space *space, struct file_load *file,
                             const meshsync_table_options *shape, meshsync_load_options options);
/* Deletes the rows that the checked file lacks. */
meshsync_status mirror_prune(const struct mirror *mirror, meshsync_space *space, const char *name,
                             meshsync_error *error);
void mirror_fini(struct mirror *mirror);

/* ---- mirror_columns.c. These functions follow mirror_check(), and return an exit code. ---- */
/* Sets mirror->replaces. Without --overwrite, fails if that could discard the edits of others. */
int mirror_plan(struct mirror *mirror, struct cli_context *ctx, const char *name);
/* Adds, widens and drops columns so that the table has those of the file. */
int mirror_reshape(const struct mirror *mirror, struct cli_context *ctx, const char *name);

#endif
