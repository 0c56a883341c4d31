/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the rules of a collection, and applies them to leaves as they are read. */
#include "state/rules_filter.h"

#include "base/error.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"

void msy_checker_release(struct msy_checker *checker)
{
    if (checker != NULL) {
        checker->port->release(checker);
    }
}

/* Reads the leaf of the rules as of the view's version. */
static meshsync_status rules_leaf(const struct msy_view *view, uint32_t collection,
                                  struct msy_leaf *leaf)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    meshsync_bytes value;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(view->schema.name));
    const meshsync_bytes key = msy_key_state(bytes, view->space, collection, msy_bytes(path, len));
    const bool pinned = view->rewind != NULL && view->rewind->pinned != NULL;
    meshsync_status status = msy_store_get(view->txn, MSY_TABLE_STATE, key, &value);
    if (status == MESHSYNC_OK) {
        status = msy_leaf_read(leaf, key, value);
        status = status == MESHSYNC_OK ? status : msy_store_flag_leaf(view->txn, key, status);
    } else if (status == MESHSYNC_E_NOT_FOUND && pinned) {
        status = MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK || view->cut == NULL) {
        return status;
    }
    /* The rules may have a shorter retention than their collection. That matters only if they have
     * changed since the version. */
    if (leaf->last_lsn >= view->cut->from) {
        status = msy_cut_retained(view->cut, view->txn, view->space, collection);
    }
    msy_cut_enter(view->cut, key, view->rewind);
    return status == MESHSYNC_OK ? msy_rewind(view->rewind, key, leaf) : status;
}

/* Gets the last writer's value. Leaves *value unchanged if there is none. */
static meshsync_status rules_latest(const struct msy_view *view, const struct msy_leaf *leaf,
                                    meshsync_value *value)
{
    const struct msy_leaf_entry *latest = NULL;
    struct msy_sibling_order best = {.hlc = 0};
    meshsync_bytes payload;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < leaf->entries_count && status == MESHSYNC_OK; i++) {
        struct msy_sibling_order order = {.index = leaf->entries[i].index};
        if (leaf->entries_count > 1) {
            status = msy_control_order(view->txn, &leaf->entries[i], &order);
        }
        if (leaf->entries[i].kind == MSY_OP_VALUE &&
            (latest == NULL || msy_sibling_compare(&order, &best) > 0)) {
            latest = &leaf->entries[i];
            best = order;
        }
    }
    if (status == MESHSYNC_OK && latest != NULL &&
        (status = msy_control_payload(view->txn, latest, &payload)) == MESHSYNC_OK) {
        (void)msy_value_decode_timed(payload, value);
    }
    return status;
}

meshsync_status msy_filter_rules_text(const struct msy_view *view, meshsync_value *rules)
{
    struct msy_leaf leaf;
    uint32_t collection = 0;
    *rules = (meshsync_value){.type = MESHSYNC_VALUE_NIL};
    if ((view->schema.type != MESHSYNC_REGISTER && view->schema.type != MESHSYNC_MAP) ||
        msy_collection_is_reserved(view->schema.name)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_control_number(
        view->txn, view->space, msy_key_name(MESHSYNC_RULES_COLLECTION), &collection);
    msy_leaf_init(&leaf, view->alloc);
    status = status == MESHSYNC_OK ? rules_leaf(view, collection, &leaf) : status;
    if (status == MESHSYNC_OK) {
        status = rules_latest(view, &leaf, rules);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = MESHSYNC_OK;
    }
    msy_leaf_fini(&leaf);
    return status;
}

meshsync_status msy_filter_find_rules(const struct msy_view *view, struct msy_checker **checker)
{
    meshsync_value rules;
    const meshsync_status status = msy_filter_rules_text(view, &rules);
    *checker = NULL;
    return status == MESHSYNC_OK && rules.type == MESHSYNC_VALUE_JSON
               ? view->rules->acquire(view, rules.bytes, checker)
               : status;
}

meshsync_status msy_filter_load(struct msy_view *view)
{
    msy_checker_release(view->checker);
    const meshsync_status status = msy_filter_find_rules(view, &view->checker);
    view->checker_known = status == MESHSYNC_OK;
    view->filters = status != MESHSYNC_OK || view->checker != NULL;
    return status;
}

meshsync_status msy_filter_fail(const struct msy_view *view, meshsync_status status,
                                meshsync_error *error)
{
    return msy_fail(error, status, "the rules of \"%s\" cannot be applied: %s", view->schema.name,
                    status == MESHSYNC_E_FORGOTTEN
                        ? "this version of them was compacted; read a later version or a tag"
                    : status == MESHSYNC_E_STATE && view->rules->check == NULL
                        ? "this program lacks libmeshsync-ml; link it with the flags of "
                          "'pkg-config --libs meshsync-ml'"
                        : meshsync_strerror(status));
}

/* Removes the entries whose verdict is `unwanted`, which is MESHSYNC_OK or E_REFUSED. */
static meshsync_status rules_drop(struct msy_checker *checker, struct msy_view *view,
                                  meshsync_bytes key, struct msy_leaf *leaf,
                                  meshsync_status unwanted)
{
    const meshsync_bytes path =
        msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    for (uint32_t i = leaf->entries_count; i > 0; i--) {
        const struct msy_leaf_entry *entry = &leaf->entries[i - 1];
        meshsync_status verdict = MESHSYNC_OK;
        meshsync_bytes payload;
        meshsync_sibling value;
        /* An uncommitted value was checked when it was written. */
        if (entry->kind == MSY_OP_VALUE && entry->lsn != UINT64_MAX &&
            (verdict = msy_control_payload(view->txn, entry, &payload)) == MESHSYNC_OK) {
            (void)msy_value_decode_timed(payload, &value.value);
            value.lsn = entry->lsn;
            verdict = checker->port->check(checker, view, path, &value, NULL);
        }
        if (verdict == unwanted) {
            msy_leaf_remove(leaf, i - 1);
            view->hid = true;
        } else if (verdict != MESHSYNC_OK && verdict != MESHSYNC_E_REFUSED) {
            return verdict;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_filter_drop_invalid(struct msy_view *view, meshsync_bytes key,
                                        struct msy_leaf *leaf)
{
    const meshsync_status status = view->checker_known ? MESHSYNC_OK : msy_filter_load(view);
    return status == MESHSYNC_OK && view->checker != NULL
               ? rules_drop(view->checker, view, key, leaf, MESHSYNC_E_REFUSED)
               : status;
}

meshsync_status msy_filter_keep_invalid(struct msy_scanner *walk)
{
    struct msy_view *view = walk->view;
    const meshsync_bytes key = msy_bytes(view->key, view->key_len);
    const meshsync_status status =
        rules_drop(walk->quarantine, view, key, &view->leaf, MESHSYNC_OK);
    return status == MESHSYNC_OK && walk->trial ? msy_filter_leaf(view, key, &view->leaf) : status;
}
