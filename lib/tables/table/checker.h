/* SPDX-License-Identifier: Apache-2.0 */
/* Presents values, rows and fields to the node's validator, and keeps compiled rules for reuse. */
#ifndef MSY_TABLE_CHECKER_H
#define MSY_TABLE_CHECKER_H

#include "api/check_arguments.h"
#include "state/rules_filter.h"
#include "table/layout.h"

/* Returns NULL if memory runs out. */
struct msy_rules_port *msy_checker_port_new(meshsync_node *node,
                                            const meshsync_validator *validator);

/* Borrows the checker for a collection's current rules, or gets NULL if it has none. *view owns the
 * checker. It starts as NULL, and the caller frees it with msy_txn_free_rules_view(). A collection
 * that does not exist yet counts as a register. */
meshsync_status msy_checker_current(meshsync_space *space, struct msy_view **view,
                                    meshsync_bytes collection, struct msy_checker **checker,
                                    meshsync_error *error);

/* A row that is about to be written. */
struct msy_checked_row {
    meshsync_bytes key;
    const struct msy_layout *key_layout; /* Names the cells of a typed key. May be NULL. */
    const struct msy_catalog
        *writer; /* Translates the names of the cells. NULL if they are stored. */
    const meshsync_cell *cells;
    uint32_t count;
    bool partial;   /* True if the row may have other cells. */
    bool by_column; /* True if each cell becomes a map field. */
};
/* Returns E_REFUSED with a message that names the column and the rule, but not the key. */
meshsync_status msy_checker_check_row(struct msy_checker *checker,
                                      const struct msy_checked_row *row, meshsync_error *error);
/* Checks a row for a transaction. The message also names the table and the key. */
meshsync_status msy_checker_check_write(meshsync_txn *txn, const char *table,
                                        const struct msy_checked_row *row, meshsync_error *error);

/* Returns the enum meshsync_reason for a refusal by a validator. */
static inline int32_t msy_checker_reason(const meshsync_error *refusal)
{
    return msy_error_reason(refusal) == MESHSYNC_REASON_NOT_A_NUMBER ? MESHSYNC_REASON_NOT_A_NUMBER
                                                                     : MESHSYNC_REASON_RULES_BROKEN;
}

#endif
