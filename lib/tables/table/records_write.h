/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the control records of a table that belong to no row to a transaction. */
#ifndef MSY_TABLE_RECORDS_WRITE_H
#define MSY_TABLE_RECORDS_WRITE_H

#include "api/check_arguments.h"
#include "table/catalog.h"

struct msy_listing {
    uint64_t generation, rank;
    const uint8_t *device; /* Whose record to write, or NULL for the one that devices share. */
};

/* Starts a new generation of layouts, and replaces the collection's schema unless that is NULL. */
meshsync_status msy_records_add_drop(meshsync_txn *txn, const char *table,
                                     const struct msy_drop_record *record,
                                     const struct msy_schema *schema, meshsync_error *error);
/* Lists a layout, with its rank, in a generation. */
meshsync_status msy_records_add_layout(meshsync_txn *txn, const char *table,
                                       const struct msy_layout *layout, struct msy_listing listing,
                                       meshsync_error *error);
/* Lists a layout of one column. */
meshsync_status msy_records_add_column(meshsync_txn *txn, const struct msy_catalog *catalog,
                                       const meshsync_column *column, uint64_t rank,
                                       meshsync_error *error);
/* Records the declared types that replace others, and the tentative types of which the cells have
 * values. */
meshsync_status msy_records_add_types(const struct msy_catalog *catalog, meshsync_txn *txn,
                                      const meshsync_cell *cells, size_t count,
                                      meshsync_error *error);
/* Adds the record of an alteration to a generation. `deletes` makes it need that right. */
meshsync_status msy_records_copy_alteration(meshsync_txn *txn, const char *table,
                                            struct msy_alteration record, uint64_t generation,
                                            bool deletes, meshsync_error *error);
/* Adds an alteration, of which the kind, subject and name are set, after those of the catalog. */
meshsync_status msy_records_add_alteration(meshsync_txn *txn, const struct msy_catalog *catalog,
                                           struct msy_alteration record, meshsync_error *error);
/* Adds this device's record of a load that changed no row, so that the commit is not empty. */
meshsync_status msy_records_add_load(meshsync_txn *txn, const char *table, meshsync_error *error);

#endif
