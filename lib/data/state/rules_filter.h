/* SPDX-License-Identifier: Apache-2.0 */
/* Hides the values that break their collection's rules, and ranks the remaining siblings
 * (meshsync/validator.h). Neither the stored state nor the digests depend on the rules. */
#ifndef MSY_STATE_RULES_FILTER_H
#define MSY_STATE_RULES_FILTER_H

#include <meshsync/validator.h>

#include "state/state.h"

struct msy_row_reader;

/* One version of one collection's rules, compiled, for use by one thread. */
struct msy_checker {
    struct msy_rules_port *port;
    const struct msy_row_reader *row; /* For lib/tables/table: the row that was checked last. */
    meshsync_error reason;            /* Why the last value of a quarantine scan is bad. */
};

/* The node's validator. lib/tables/table implements it, because values are checked as rows. A node
 * without one has a port whose `check` is NULL, and whose `acquire` fails (node/rules_port.h). */
struct msy_rules_port {
    /* Gets a checker for view->schema, or NULL if the rules demand nothing. */
    meshsync_status (*acquire)(const struct msy_view *view, meshsync_bytes rules,
                               struct msy_checker **checker);
    void (*release)(struct msy_checker *checker);
    /* Returns E_REFUSED for a bad value. Uses only its `value` and `lsn`. `reason` may be NULL. */
    meshsync_status (*check)(struct msy_checker *checker, struct msy_view *view,
                             meshsync_bytes path, const meshsync_sibling *value,
                             meshsync_error *reason);
    /* Sets *order as meshsync_validator.compare does. */
    meshsync_status (*compare)(struct msy_checker *checker, struct msy_view *view,
                               meshsync_bytes path, const meshsync_sibling pair[2], int32_t *order);
    /* Checks a put before it is added to its transaction. */
    meshsync_status (*check_put)(meshsync_txn *txn, const struct msy_intent *put,
                                 meshsync_error *error);
    void (*free)(struct msy_rules_port *port);
};

/* Accepts NULL. */
void msy_checker_release(struct msy_checker *checker);
/* Gets the JSON of the rules that view->schema has in the view's version, or a NIL value. */
meshsync_status msy_filter_rules_text(const struct msy_view *view, meshsync_value *rules);
/* Gets a checker for the rules that view->schema has in the view's version, or NULL. */
meshsync_status msy_filter_find_rules(const struct msy_view *view, struct msy_checker **checker);
/* Makes view->checker match view->schema, and clears view->filters if there are no rules. */
meshsync_status msy_filter_load(struct msy_view *view);
/* Explains a failure of the functions in this header. */
meshsync_status msy_filter_fail(const struct msy_view *view, meshsync_status status,
                                meshsync_error *error);

meshsync_status msy_filter_drop_invalid(struct msy_view *view, meshsync_bytes key,
                                        struct msy_leaf *leaf);
/* Removes the bad values from the leaf of a state key in view->schema's collection. */
static inline meshsync_status msy_filter_leaf(struct msy_view *view, meshsync_bytes key,
                                              struct msy_leaf *leaf)
{
    return view->filters && !view->unfiltered ? msy_filter_drop_invalid(view, key, leaf)
                                              : MESHSYNC_OK;
}
/* Leaves only the values in view->leaf that a quarantine scan lists. */
meshsync_status msy_filter_keep_invalid(struct msy_scanner *walk);

#endif
