/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that list the differences between two versions of a space. */
#include <meshsync/diff.h>

#include <string.h>

#include "api/check_arguments.h"
#include "base/path_encoding.h"
#include "node/table_hooks.h"

struct meshsync_diff {
    struct msy_owned owned; /* Must be the first member. */
    void *handle;           /* The application's handle. */
    meshsync_space *space;
    struct msy_exclusive exclusive;
    struct msy_store_txn *txn; /* The open read transaction, or NULL. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t prefix[MESHSYNC_PATH_BYTES_MAX];
    struct msy_cut before, after; /* Owned. */
    struct msy_diff diff;
};

/* Ends the diff's read transaction. The diff keeps its position, so the next read continues from
 * there. */
static void diff_unpin(meshsync_diff *diff)
{
    if (diff->txn != NULL) {
        msy_diff_end(&diff->diff);
        msy_node_end_read(diff->txn);
        diff->txn = NULL;
        atomic_store(&diff->owned.pinned_ms, 0);
    }
}

static meshsync_status diff_pin(meshsync_diff *diff, meshsync_error *error)
{
    meshsync_node *node = diff->space->node;
    const uint64_t now_ms = msy_node_mono_ms(node);
    if (diff->txn != NULL && now_ms - diff->owned.pinned_ms > node->options.snapshot_ms_max) {
        diff_unpin(diff); /* Renew the read transaction, so that a long diff does not prevent the
                             store from reusing freed pages. */
    }
    if (diff->txn != NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_long_read(node, &diff->txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    atomic_store(&diff->owned.pinned_ms, now_ms);
    status = msy_diff_begin(&diff->diff, diff->txn);
    if (status != MESHSYNC_OK) {
        diff_unpin(diff);
        return msy_fail(error, status, "diff: %s", meshsync_strerror(status));
    }
    return MESHSYNC_OK;
}

static void diff_free(meshsync_diff *diff)
{
    msy_cut_fini(&diff->before);
    msy_cut_fini(&diff->after);
    msy_free(&diff->space->node->alloc, diff, sizeof *diff);
}

static void diff_release(struct msy_owned *owned)
{
    meshsync_diff *diff = (meshsync_diff *)(void *)owned;
    diff_unpin(diff);
    msy_handle_end(diff->handle, diff->space->node->finishing);
    diff_free(diff);
}

/* ---- Opening ---- */

/* Finds the set of changes that make up `version`, and stores it in *cut. If `version` is NULL,
 * uses the current version. */
static meshsync_status diff_resolve(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    const char *version, struct msy_cut *cut, meshsync_error *error)
{
    uint64_t last = 0;
    if (version != NULL) {
        meshsync_status status = msy_resolve_version(txn, space, version, cut, error);
        return status == MESHSYNC_OK ? msy_horizon_check_cut(txn, space, collection, cut, error)
                                     : status;
    }
    meshsync_status status = msy_history_last_lsn(txn, &last);
    msy_cut_until(cut, last);
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

static meshsync_status diff_collection(struct msy_store_txn *txn, uint32_t space,
                                       meshsync_bytes name, uint32_t *collection,
                                       meshsync_error *error)
{
    struct msy_schema schema = {.collection = MSY_WATERMARKS_HIGHEST};
    meshsync_status status =
        name.len > 0 ? msy_schema_find(txn, space, name, &schema) : MESHSYNC_OK;
    *collection = schema.collection != 0 ? schema.collection : MSY_WATERMARKS_LOWEST;
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail_because(error, status, MESHSYNC_REASON_NO_TABLE,
                                  "there is no collection \"%.*s\"", (int)name.len,
                                  (const char *)name.data)
               : status;
}

static meshsync_status diff_start(meshsync_diff *diff, const char *before, const char *after,
                                  const meshsync_diff_options *options, meshsync_error *error)
{
    const meshsync_space *space = diff->space;
    struct msy_store_txn *txn = NULL;
    size_t prefix_len = 0;
    uint32_t collection = 0;
    if (options->collection != NULL) {
        memcpy(diff->collection, options->collection, strlen(options->collection));
    }
    if (!msy_path_append_prefix(diff->prefix, &prefix_len, sizeof diff->prefix, options->prefix)) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the prefix is longer than any key");
    }
    struct msy_diff_params of = {.collection = msy_key_name(diff->collection),
                                 .prefix = msy_bytes(diff->prefix, prefix_len),
                                 .before = &diff->before,
                                 .after = &diff->after,
                                 .merge = msy_node_merges(space->node)};
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    of.space = msy_space_in(txn, space->number);
    status = diff_collection(txn, of.space, of.collection, &collection, error);
    if (status == MESHSYNC_OK) {
        status = diff_resolve(txn, of.space, collection, before, &diff->before, error);
    }
    if (status == MESHSYNC_OK) {
        status = diff_resolve(txn, of.space, collection, after, &diff->after, error);
    }
    msy_node_end_read(txn);
    msy_diff_init(&diff->diff, &space->node->alloc, &of);
    diff->diff.expiry = options->expiry != 0;
    diff->diff.extreme = options->rules != MESHSYNC_RULES_IGNORE ? msy_table_hooks.extreme : NULL;
    diff->diff.unmerged = options->rules == MESHSYNC_RULES_UNMERGED;
    diff->diff.rules =
        options->rules != MESHSYNC_RULES_IGNORE ? atomic_load(&space->node->rules) : NULL;
    return status;
}

static meshsync_status diff_options(const meshsync_diff_options *given, meshsync_diff_options *full,
                                    meshsync_error *error)
{
    *full = (meshsync_diff_options){.size = sizeof *full};
    if (given == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_check_read_sized(given, full, sizeof *full, "diff options", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full->rules > MESHSYNC_RULES_UNMERGED) {
        return msy_fail(error, MESHSYNC_E_INVALID, "diff options: rules is no meshsync_rules_use");
    }
    if (full->collection != NULL) {
        status = msy_check_name(full->collection, "collection name", error);
    }
    return status == MESHSYNC_OK ? msy_check_bytes(full->prefix, "diff options: prefix", error)
                                 : status;
}

meshsync_status meshsync_diff_open(meshsync_space *space, const char *before, const char *after,
                                   const meshsync_diff_options *options, meshsync_diff **diff,
                                   meshsync_error *error)
{
    meshsync_diff_options full;
    meshsync_error inner;
    meshsync_status status = msy_check_given(diff, "diff", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *diff = NULL;
    status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = diff_options(options, &full, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_diff *made = (meshsync_diff *)msy_new(&space->node->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    made->space = space;
    msy_cut_init(&made->before, &space->node->alloc);
    msy_cut_init(&made->after, &space->node->alloc);
    made->owned.release = diff_release;
    made->handle = msy_handle_new(MSY_HANDLE_DIFF, made);
    status = made->handle != NULL
                 ? diff_start(made, before, after, &full, msy_check_inner(&inner))
                 : msy_fail(msy_check_inner(&inner), MESHSYNC_E_NO_MEMORY, "out of memory");
    if (status != MESHSYNC_OK) {
        msy_handle_end(made->handle, false);
        diff_free(made);
        return msy_check_forward(status, &inner, "opening the diff", error);
    }
    msy_node_own(space->node, &made->owned);
    *diff = (meshsync_diff *)made->handle;
    return MESHSYNC_OK;
}

/* ---- Reading ---- */

static meshsync_status diff_step(meshsync_diff *diff, meshsync_difference *difference,
                                 meshsync_error *error)
{
    meshsync_difference full;
    meshsync_error inner;
    meshsync_status status = diff_pin(diff, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_release(diff->txn, 0);
    status = msy_diff_next(&diff->diff, &full, msy_check_inner(&inner));
    if (status == MESHSYNC_OK) {
        return msy_check_write_sized(difference, &full, sizeof full, "difference", error);
    }
    /* End the read transaction when the diff is complete or has failed. A retry then reads the
     * current store, in which a damaged record may have been repaired. */
    diff_unpin(diff);
    return msy_check_forward(status, &inner, "diff", error);
}

meshsync_status meshsync_diff_next(meshsync_diff *diff, meshsync_difference *difference,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    diff = (meshsync_diff *)msy_handle_get(diff, MSY_HANDLE_DIFF, &status, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_space_here(diff->space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(difference, "difference", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_result(difference, "difference", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_exclusive_acquire(&diff->exclusive, "diff", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = diff_step(diff, difference, error);
    msy_exclusive_release(&diff->exclusive);
    return status;
}

void meshsync_diff_close(meshsync_diff *diff)
{
    meshsync_status status = MESHSYNC_OK;
    diff = (meshsync_diff *)msy_handle_get(diff, MSY_HANDLE_DIFF, &status, NULL);
    /* If another call is using the diff, do nothing. The diff is then freed when the node
     * closes. */
    if (diff != NULL && msy_node_check(diff->space->node, NULL) == MESHSYNC_OK &&
        msy_exclusive_acquire(&diff->exclusive, "diff", NULL) == MESHSYNC_OK) {
        msy_node_disown(diff->space->node, &diff->owned);
        diff_release(&diff->owned);
    }
}
