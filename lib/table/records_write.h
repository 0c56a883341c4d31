/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the control records of a table that belong to no row to a transaction. */
#ifndef MSY_TABLE_RECORDS_WRITE_H
#define MSY_TABLE_RECORDS_WRITE_H

#include "api/check_arguments.h"
#include "table/catalog.h"

/* Starts a new generation of layouts, and replaces the collection's schema unless that is NULL. */
meshsync_status msy_records_add_drop(meshsync_txn *txn, const char *table,
                                     const struct msy_drop_record *record,
                                     const struct msy_schema *schema, meshsync_error *error);
/* Lists a layout, with its rank, in a generation. */
meshsync_status msy_records_add_layout(meshsync_txn *txn, const char *table,
                                       const struct msy_cached_layout *cached, uint64_t generation,
                                       meshsync_error *error);
/* Gives an untyped column its type. */
meshsync_status msy_records_add_column(meshsync_txn *txn, const struct msy_catalog *catalog,
                                       const meshsync_column *column, meshsync_error *error);

#endif
