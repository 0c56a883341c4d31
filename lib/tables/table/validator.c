/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that register a validator and list the values that it hides. */
#include "api/read.h"
#include "table/checker.h"

meshsync_status meshsync_validator_register(meshsync_node *node,
                                            const meshsync_validator *validator,
                                            meshsync_error *error)
{
    meshsync_validator full = {.size = sizeof full};
    struct msy_rules_port *none = NULL;
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(validator, "validator", error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(validator, &full, sizeof full, "validator", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full.open == NULL || full.check == NULL || full.close == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "validator: open, check or close is NULL");
    }
    struct msy_rules_port *port = msy_checker_port_new(node, &full);
    if (port == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (!atomic_compare_exchange_strong(&node->rules, &none, port)) {
        port->free(port);
        return msy_fail(error, MESHSYNC_E_EXISTS, "the node already has a validator");
    }
    (void)atomic_fetch_add(&node->schema_generation, 1); /* Transactions cache `has_rules`. */
    return MESHSYNC_OK;
}

static meshsync_status quarantine_begin(struct msy_scanner *walk, const char *proposed,
                                        meshsync_error *error)
{
    const struct msy_view *view = walk->view;
    if (view->rules == NULL) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "the node has no validator: call meshsync_rules_enable() after opening it");
    }
    walk->trial = proposed != NULL;
    const meshsync_status status =
        walk->trial ? view->rules->acquire(view, msy_key_name(proposed), &walk->quarantine)
                    : msy_filter_find_rules(view, &walk->quarantine);
    walk->done = walk->done || walk->quarantine == NULL;
    return status == MESHSYNC_OK ? status : msy_filter_fail(view, status, error);
}

meshsync_status meshsync_quarantine_open(meshsync_snapshot *snapshot, const char *collection,
                                         const char *proposed, meshsync_scan **scan,
                                         meshsync_error *error)
{
    const meshsync_scan_options options = {.size = sizeof options, .deep = 1};
    meshsync_status status = meshsync_scan_open(snapshot, collection, &options, scan, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_acquire(snapshot, &snapshot, error);
    if (status == MESHSYNC_OK) {
        meshsync_scan *own = (meshsync_scan *)msy_handle_object(*scan, MSY_HANDLE_SCAN);
        status = msy_read_release(snapshot, quarantine_begin(&own->walk, proposed, error));
    }
    if (status != MESHSYNC_OK) {
        meshsync_scan_close(*scan);
        *scan = NULL;
    }
    return status;
}

const char *meshsync_scan_reason(const meshsync_scan *scan)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_scan *own =
        (meshsync_scan *)msy_handle_get(scan, MSY_HANDLE_SCAN, &status, NULL);
    return own == NULL || own->walk.quarantine == NULL ? "" : own->walk.quarantine->reason.message;
}
