/* SPDX-License-Identifier: Apache-2.0 */
/* A file of rows on its way into a table, for 'import', 'share' and 'clone'. Functions that return
 * int report a failure, and return the exit code. */
#ifndef MESHNODE_IMPORT_EXPORT_IMPORT_TABLE_H
#define MESHNODE_IMPORT_EXPORT_IMPORT_TABLE_H

#include <meshsync/spool.h>

#include "import_export/import.h"
#include "reader/file_load.h"

/* Start with zeros, except for `import` and a load.input.fd of -1. */
struct table_file {
    struct import *import;
    struct file_load load;
    meshsync_load_options options;
    meshsync_load_report report;
    const char *missing[CLI_GIVEN_MAX + 1];
    const char *key[MESHSYNC_KEY_COLUMNS_MAX + 1];
    bool widens;                 /* True if load.chosen has wider types than the table. */
    char *key_text;              /* Owned. */
    meshsync_table *description; /* Owns load.table, which a write would invalidate. */
    meshsync_snapshot *snapshot;
    uint8_t spool_key[MESHSYNC_SPOOL_KEY_BYTES];
};

/* Sets load.table and load.creates from the present state of the table, which may be missing. */
int table_file_describe(struct table_file *file);
/* Sets `options` from the command's, and copies the input. */
int table_file_open(struct table_file *file);
/* Loads the file. A failure is described in load.message. */
meshsync_status table_file_load(struct table_file *file);
/* Reports the failure of a load. `remedy` is appended. */
int table_file_fail(struct table_file *file, meshsync_status status, const char *remedy);
void table_file_close(struct table_file *file);

#endif
