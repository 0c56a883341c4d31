/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that register a validator and list the values that it hides. */
#include "api/read.h"
#include "node/rules_port.h"
#include "table/checker.h"

static _Atomic(const meshsync_validator *) validator_default;

static meshsync_status validator_read(const meshsync_validator *given, meshsync_validator *full,
                                      meshsync_error *error)
{
    *full = (meshsync_validator){.size = sizeof *full};
    meshsync_status status = msy_check_given(given, "validator", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(given, full, sizeof *full, "validator", error);
    }
    return status == MESHSYNC_OK &&
                   (full->open == NULL || full->check == NULL || full->close == NULL)
               ? msy_fail(error, MESHSYNC_E_INVALID, "validator: open, check or close is NULL")
               : status;
}

static struct msy_rules_port *validator_make_default(meshsync_node *node)
{
    meshsync_validator full;
    return validator_read(atomic_load(&validator_default), &full, NULL) == MESHSYNC_OK
               ? msy_checker_port_new(node, &full)
               : NULL;
}

meshsync_status meshsync_validator_set_default(const meshsync_validator *validator,
                                               meshsync_error *error)
{
    meshsync_validator full;
    const meshsync_status status = validator_read(validator, &full, error);
    if (status == MESHSYNC_OK) {
        atomic_store(&validator_default, validator);
        msy_rules_port_set_default(validator_make_default);
    }
    return status;
}

meshsync_status meshsync_validator_register(meshsync_node *node,
                                            const meshsync_validator *validator,
                                            meshsync_error *error)
{
    meshsync_validator full;
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? validator_read(validator, &full, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The default port lives as long as the node, because open snapshots may have borrowed it. */
    struct msy_rules_port *none = node->default_rules;
    struct msy_rules_port *port = msy_checker_port_new(node, &full);
    if (port == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (!atomic_compare_exchange_strong(&node->rules, &none, port)) {
        port->free(port);
        return msy_fail(error, MESHSYNC_E_EXISTS, "the node already has a validator");
    }
    return MESHSYNC_OK;
}

static meshsync_status quarantine_begin(struct msy_scanner *walk, const char *proposed,
                                        meshsync_error *error)
{
    const struct msy_view *view = walk->view;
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
