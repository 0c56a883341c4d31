/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each node the default validator, or a port that keeps the node from ignoring rules. */
#include "node/rules_port.h"

#include "node/txn.h"

static _Atomic(msy_rules_port_fn) rules_port_make;

static meshsync_status rules_port_refuse(const struct msy_view *view, meshsync_bytes rules,
                                         struct msy_checker **checker)
{
    (void)view;
    *checker = NULL;
    return msy_bytes_equal(rules, msy_key_name("{}")) ? MESHSYNC_OK : MESHSYNC_E_STATE;
}

static meshsync_status rules_port_load(meshsync_txn *txn, struct msy_store_txn *read,
                                       meshsync_bytes collection, meshsync_error *error)
{
    meshsync_node *node = txn->work.node;
    struct msy_view *view = txn->rules_view;
    meshsync_status status = MESHSYNC_OK;
    if (view == NULL) {
        view = txn->rules_view = (struct msy_view *)msy_new(&node->alloc, sizeof *view);
        status = view == NULL ? MESHSYNC_E_NO_MEMORY
                              : msy_view_init(view, &node->alloc, read, NULL, 0, NULL);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "reading the rules: %s", meshsync_strerror(status));
    }
    view->rules = node->default_rules;
    view->txn = read;
    view->space = msy_space_in(read, txn->space->number);
    view->schema_known = false;
    view->schema = (struct msy_schema){.type = MESHSYNC_REGISTER};
    memcpy(view->schema.name, collection.data, collection.len);
    status = msy_filter_load(view);
    view->txn = NULL;
    return status == MESHSYNC_OK ? status : msy_filter_fail(view, status, error);
}

static meshsync_status rules_port_check_put(meshsync_txn *txn, const struct msy_intent *put,
                                            meshsync_error *error)
{
    const struct msy_view *view = txn->rules_view;
    struct msy_store_txn *read = NULL;
    if (view != NULL && view->checker_known &&
        msy_bytes_equal(put->collection, msy_key_name(view->schema.name))) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_read(txn->work.node, &read, error);
    if (status == MESHSYNC_OK) {
        status = rules_port_load(txn, read, put->collection, error);
        msy_node_end_read(read);
    }
    return status;
}

void msy_rules_port_set_default(msy_rules_port_fn make)
{
    atomic_store(&rules_port_make, make);
}

meshsync_status msy_rules_port_init(meshsync_node *node)
{
    static struct msy_rules_port none = {.acquire = rules_port_refuse,
                                         .check_put = rules_port_check_put};
    const msy_rules_port_fn make = atomic_load(&rules_port_make);
    node->default_rules = make != NULL ? make(node) : &none;
    atomic_store(&node->rules, node->default_rules);
    return node->default_rules != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

void msy_rules_port_fini(meshsync_node *node)
{
    struct msy_rules_port *own = atomic_load(&node->rules);
    if (own != node->default_rules) {
        own->free(own);
    }
    if (node->default_rules != NULL && node->default_rules->free != NULL) {
        node->default_rules->free(node->default_rules);
    }
}
