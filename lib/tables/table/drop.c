/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements meshsync_table_drop().
 *
 * A drop deletes the rows, and removes no control record. It marks the schema as dropped and starts
 * a new generation of layouts. History, undo and compaction therefore work as for any deleted rows,
 * also on nodes of earlier releases.
 */
#include "base/branch_records.h"
#include "base/callback_wrappers.h"
#include "base/path_encoding.h"
#include "table/handle.h"
#include "table/records_write.h"

/* Maximum number of keys per commit. Deleting a key that has fields writes a version vector. */
enum { DROP_VALUES_MAX = MESHSYNC_TXN_OPS_MAX - 8, DROP_MAPS_MAX = 8192 };
/* Bytes of a transaction that are reserved for the drop's records. A schema has up to 400 KiB. */
enum { DROP_RECORDS_BYTES = 1 << 20 };

struct drop {
    meshsync_table *table;
    const meshsync_drop_options *options;
    uint8_t last[MESHSYNC_PATH_BYTES_MAX]; /* The last key that was deleted. */
    size_t last_len;
    bool started, finished;
    uint64_t first_generation; /* The first generation whose columns the table had at the start. */
    uint64_t dots;             /* Number of values at the start. */
    uint32_t permille;
};

static meshsync_status drop_add_records(struct drop *drop, meshsync_txn *txn,
                                        const struct msy_schema *stored, meshsync_error *error)
{
    meshsync_table *table = drop->table;
    const meshsync_bytes name = msy_key_name(table->name);
    const struct msy_drop_record record = {table->catalog.generation + 1, drop->first_generation};
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_schema schema = *stored;
    schema.born = MSY_BORN_DROPPED;
    schema.views = 0;
    schema.flags |= MSY_SCHEMA_DROPPED | MSY_SCHEMA_AFTER_DROP | MSY_SCHEMA_IMPLICIT;
    meshsync_status status = msy_records_add_drop(txn, table->name, &record, &schema, error);
    if (status == MESHSYNC_OK && !table->catalog.python_removed) {
        struct msy_intent remove = {.type = MSY_INTENT_DELETE,
                                    .collection = msy_key_name(MSY_OLD_SCHEMAS_TABLE),
                                    .path = {path, 0}};
        (void)msy_path_append(path, &remove.path.len, sizeof path, name);
        status = msy_txn_add(txn, &remove, error);
    }
    return status;
}

/* Removes the marks of a branch's copy, so that no merge takes the drop for deleted rows. */
static meshsync_status drop_unmark_branch(const struct drop *drop, meshsync_txn *txn,
                                          struct msy_view *view, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    meshsync_entry entry;
    struct msy_intent remove = {
        .type = MSY_INTENT_DELETE, .collection = msy_key_name(MSY_BRANCHES), .path = {path, 0}};
    (void)msy_path_append(path, &remove.path.len, sizeof path, msy_key_name(drop->table->name));
    (void)msy_path_append(path, &remove.path.len, sizeof path, msy_key_name(MSY_BRANCHES_COPY));
    const meshsync_status status =
        msy_view_get(view, remove.collection, remove.path, &entry, error);
    return status == MESHSYNC_OK            ? msy_txn_add(txn, &remove, error)
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                            : status;
}

/* Adds the next keys to a transaction, and sets drop->finished after the last. */
static meshsync_status drop_add_keys(struct drop *drop, meshsync_txn *txn, struct msy_view *view,
                                     meshsync_error *error)
{
    const meshsync_scan_options range = {.size = sizeof range,
                                         .from = {drop->last, drop->last_len}};
    const struct msy_request *request = &txn->work.request;
    struct msy_intent intent = {.type = MSY_INTENT_DELETE,
                                .collection = msy_key_name(drop->table->name)};
    struct msy_scanner walk;
    meshsync_entry entry;
    meshsync_status status = msy_scanner_open(&walk, view, intent.collection, &range, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool flat = view->schema.type == MESHSYNC_REGISTER && !msy_schema_is_mixed(&view->schema);
    const uint32_t mark = msy_store_mark(view->txn);
    while (status == MESHSYNC_OK &&
           request->intents_count < (flat ? DROP_VALUES_MAX : DROP_MAPS_MAX) &&
           request->bytes.len < MESHSYNC_TXN_BYTES_MAX / 2 - DROP_RECORDS_BYTES) {
        msy_store_release(view->txn, mark);
        status = msy_scanner_next(&walk, &entry, error);
        if (status == MESHSYNC_OK) {
            meshsync_bytes key;
            intent.path = entry.key;
            (void)msy_path_next(&entry.key, drop->last, &key);
            drop->last_len = key.len;
            status = msy_txn_add(txn, &intent, error);
        }
    }
    msy_scanner_close(&walk);
    drop->finished = status == MESHSYNC_E_END;
    return drop->finished ? MESHSYNC_OK : status;
}

static meshsync_status drop_report(struct drop *drop, uint32_t permille, meshsync_error *error)
{
    const meshsync_drop_options *options = drop->options;
    const bool changed = permille > drop->permille || !drop->started;
    drop->permille = changed ? permille : drop->permille;
    return changed && options->progress != NULL &&
                   msy_call_progress(options->progress, options->user, permille) != 0
               ? msy_fail(error, MESHSYNC_E_CANCELLED,
                          "the drop of \"%s\" was cancelled: call it again to finish it",
                          drop->table->name)
               : MESHSYNC_OK;
}

meshsync_status msy_table_check_guard(const meshsync_table *table, uint64_t count,
                                      meshsync_error *error)
{
    meshsync_space *space = table->space;
    struct msy_removal removal = {.count = count};
    struct msy_answer answer;
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_txn_begin(space, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(removal.collection, table->name, sizeof removal.collection);
    txn->work.ack = MESHSYNC_ACK_DURABLE;
    txn->work.request.dry_run = true;
    txn->work.request.removals = msy_bytes(&removal, sizeof removal);
    msy_txn_prepare(txn);
    status = msy_writer_call(&space->node->writer, &txn->work, &answer);
    return msy_check_forward(status, &answer.error, "the delete guard", error);
}

/* Fills the transaction for one commit. */
static meshsync_status drop_fill(struct drop *drop, meshsync_txn *txn, struct msy_view *view,
                                 meshsync_error *error)
{
    const struct msy_catalog *catalog = &drop->table->catalog;
    uint64_t dots = 0;
    uint32_t deltas = 0;
    view->now_ms = 0; /* Expired and quarantined values are deleted too. */
    view->unfiltered = true;
    meshsync_status status =
        msy_catalog_refresh(&drop->table->catalog, (struct msy_table_view){view, NULL}, error);
    if (status == MESHSYNC_OK && !drop->started && !catalog->exists) {
        return msy_fail_because(error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_TABLE,
                                "there is no collection \"%s\"", catalog->name);
    }
    status = status == MESHSYNC_OK ? drop_add_keys(drop, txn, view, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* An unreadable count only makes the progress less exact. */
    (void)msy_sums_count(view->txn, view->space, view->schema.collection, &dots, &deltas);
    if (!drop->started) {
        drop->dots = dots;
        drop->first_generation = catalog->first_generation;
        status = drop->finished || drop->options->mass != 0
                     ? status
                     : msy_table_check_guard(drop->table, dots, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = drop_report(
        drop, dots < drop->dots ? (uint32_t)(1000 - 1 - dots * 999 / drop->dots) : 0, error);
    drop->started = true;
    return status == MESHSYNC_OK && drop->finished
               ? drop_add_records(drop, txn, &view->schema, error)
               : status;
}

static meshsync_status drop_step(struct drop *drop, meshsync_token *token, meshsync_error *error)
{
    meshsync_space *space = drop->table->space;
    const meshsync_commit_options commit = {.size = sizeof commit, .mass = drop->options->mass};
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_txn_begin(space, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_txn_explain((meshsync_txn *)txn->handle, drop->options->lineage, error);
    status = status == MESHSYNC_OK ? msy_snapshot_new(space, NULL, &snapshot, error) : status;
    if (status == MESHSYNC_OK) {
        status = drop_fill(drop, txn, &snapshot->view, error);
        status =
            status == MESHSYNC_OK ? drop_unmark_branch(drop, txn, &snapshot->view, error) : status;
        msy_snapshot_free(snapshot);
    }
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    return meshsync_txn_commit((meshsync_txn *)txn->handle, &commit, token, error);
}

meshsync_status meshsync_table_drop(meshsync_space *space, const char *name,
                                    const meshsync_drop_options *options, meshsync_token *token,
                                    meshsync_error *error)
{
    meshsync_drop_options full = {.size = sizeof full};
    struct drop drop = {.options = &full};
    if (token != NULL) {
        token->len = 0;
    }
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_name(name, "table name", error) : status;
    if (status == MESHSYNC_OK && options != NULL) {
        status = msy_check_read_sized(options, &full, sizeof full, "drop options", error);
    }
    status = status == MESHSYNC_OK ? msy_check_enter(space->node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    drop.table = msy_table_new(space, msy_key_name(name));
    status =
        drop.table != NULL ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    while (status == MESHSYNC_OK && !drop.finished) {
        status = drop_step(&drop, token, error);
    }
    if (status == MESHSYNC_OK) {
        (void)drop_report(&drop, 1000, NULL); /* It is too late to cancel. */
    }
    if (drop.table != NULL) {
        msy_table_free(drop.table);
    }
    msy_progress_leave(&space->node->progress);
    return status;
}
