/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a load deletes, and compares the rows of a mirror with its base and with the table. */
#include "table/load_mirror.h"

#include <meshsync/version.h>
#include <stdio.h>

#include "base/dynamic_array.h"
#include "state/erasure_list.h"
#include "table/cell_same.h"
#include "table/cell_text.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/records_write.h"
#include "table/retype.h"

/* The survey calls the progress callback after this many rows, so that it can be cancelled. */
enum { MIRROR_PROGRESS_ROWS = 16384 };

/* Only the load has this handle, so it need not be acquired. */
static meshsync_table *mirror_table(const struct msy_load *load)
{
    return msy_handle_object(load->table, MSY_HANDLE_TABLE);
}

/* Reads a row, even a quarantined one, through `txn`, or if that is NULL through load->snapshot. */
static meshsync_status mirror_read(struct msy_load *load, meshsync_txn *txn, meshsync_bytes key,
                                   meshsync_table_row *row)
{
    meshsync_snapshot *handle = load->snapshot;
    meshsync_status status =
        txn != NULL ? meshsync_txn_snapshot(txn, &handle, &load->error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_snapshot *snapshot = msy_handle_object(handle, MSY_HANDLE_SNAPSHOT);
    const bool unfiltered = snapshot->view.unfiltered;
    if (load->options.txn == NULL) { /* The caller may still use what it has read. */
        meshsync_snapshot_release(handle);
    }
    status = msy_snapshot_check(snapshot, &load->error);
    snapshot->view.unfiltered = true;
    status = status == MESHSYNC_OK
                 ? msy_table_get(mirror_table(load), snapshot, key, row, &load->error)
                 : status;
    snapshot->view.unfiltered = unfiltered;
    return status;
}

const meshsync_cell *msy_mirror_cell(const meshsync_table *table, const meshsync_table_row *row,
                                     const char *stored)
{
    static const meshsync_cell missing = {.name = NULL};
    const struct msy_catalog *catalog = &table->catalog;
    const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(stored));
    const uint32_t place = slot != MSY_NAME_ABSENT ? msy_catalog_shown_place(catalog, slot) : slot;
    return place < row->cells_count ? &row->cells[place] : &missing;
}

static const char *mirror_stored_name(const struct msy_load *load, uint32_t column)
{
    return msy_names_stored(&mirror_table(load)->catalog, load->columns[column].name);
}

/* Sets *edited if a stored cell differs from the one in `was`, which is a row of the base. */
static meshsync_status mirror_is_edited(struct msy_load *load, const meshsync_cell *cell,
                                        const uint8_t *was, const char *stored, bool *edited)
{
    struct msy_load_mirror *mirror = load->mirror;
    const uint32_t column = msy_name_index_find(&mirror->base.names, msy_key_name(stored));
    uint64_t print = 0;
    meshsync_status status = msy_base_fingerprint(cell, &mirror->text, &print);
    *edited = print != msy_base_cell(&mirror->base, was, column);
    /* The base may be older than a widening, and these kinds have another fingerprint as text. */
    static const int32_t kinds[] = {MESHSYNC_KIND_BOOL,       MESHSYNC_KIND_TIME_OF_DAY,
                                    MESHSYNC_KIND_TIME,       MESHSYNC_KIND_TIME_NS,
                                    MESHSYNC_KIND_LOCAL_TIME, MESHSYNC_KIND_LOCAL_TIME_NS,
                                    MESHSYNC_KIND_DURATION,   MESHSYNC_KIND_DURATION_NS};
    const bool is_text = *edited && msy_retype_is_text(&mirror_table(load)->catalog, stored);
    for (size_t i = 0;
         is_text && *edited && status == MESHSYNC_OK && i < sizeof kinds / sizeof *kinds; i++) {
        const meshsync_type type = msy_type_of(kinds[i]);
        meshsync_cell former;
        if (msy_retype_write(true, cell, &type, &load->reader.arena, &former, NULL) ==
            MESHSYNC_OK) {
            status = msy_base_fingerprint(&former, &mirror->text, &print);
            *edited = print != msy_base_cell(&mirror->base, was, column);
        }
    }
    return status;
}

/* ---- Outdated bases ---- */

/* Fills mirror->recalled. `now` is the stored row, or NULL. An equal row needs no history. */
static meshsync_status mirror_recall(struct msy_load *load, meshsync_bytes key, const uint8_t *was,
                                     const meshsync_table_row *now, bool is_given)
{
    struct msy_load_mirror *mirror = load->mirror;
    meshsync_status status = MESHSYNC_OK;
    bool differs = now == NULL || !is_given;
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        struct msy_recalled *cell = &mirror->recalled[i];
        *cell = (struct msy_recalled){.stored = mirror_stored_name(load, i)};
        if (now != NULL) {
            status = msy_base_fingerprint(msy_mirror_cell(mirror_table(load), now, cell->stored),
                                          &mirror->text, &cell->now);
        }
        differs = differs || cell->now != mirror->prints[i];
    }
    mirror->recalled[load->columns_count] =
        (struct msy_recalled){.now = now != NULL, .is_given = is_given};
    return status == MESHSYNC_OK && differs ? msy_recall_row(load, key, was) : status;
}

/* The input may have undone its edit, or may itself be from a backup. */
static meshsync_status mirror_check_reversal(struct msy_load *load, const char *subject)
{
    return load->options.overwrite != 0
               ? MESHSYNC_OK
               : msy_fail(&load->error, MESHSYNC_E_CONFLICT,
                          "the input lacks its own earlier edit of %s, so it may be an older copy: "
                          "take the table's version, or set overwrite",
                          subject);
}

static meshsync_status mirror_refuse_revert(struct msy_load *load, const char *subject)
{
    return msy_fail(&load->error, MESHSYNC_E_CONFLICT,
                    "after a restore, it is unknown whether the input has missed a change of %s or "
                    "reverts it: keep the table's version, and then repeat any revert",
                    subject);
}

/* Corrects mirror->same. A value that the table has had since the base is no new edit. */
static meshsync_status mirror_apply_recall(struct msy_load *load, bool *is_edited)
{
    struct msy_load_mirror *mirror = load->mirror;
    const struct msy_recalled *row = &mirror->recalled[load->columns_count];
    meshsync_status status = MESHSYNC_OK;
    bool is_new = false;
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        const struct msy_recalled *cell = &mirror->recalled[i];
        const bool is_old = mirror->same[i] || cell->was_held;
        is_new = is_new || !is_old;
        mirror->same[i] = cell->now == mirror->prints[i] || (is_old && !cell->is_own);
        if (row->now != 0 && is_old && cell->now != mirror->prints[i] &&
            (cell->is_own || cell->may_revert)) {
            char shown[48];
            char subject[64];
            msy_text_escape(load->columns[i].name, shown, sizeof shown);
            (void)snprintf(subject, sizeof subject, "column \"%s\"", shown);
            status = (cell->is_own ? mirror_check_reversal : mirror_refuse_revert)(load, subject);
        }
    }
    *is_edited = *is_edited && (is_new || !row->was_held);
    if (row->now == 0 && row->is_own && !*is_edited) {
        *is_edited = true;
        status = mirror_check_reversal(load, "this row");
    } else if (row->now == 0 && row->may_revert && !*is_edited) {
        status = mirror_refuse_revert(load, "this row");
    }
    return status;
}

/* ---- The rows of the input ---- */

static meshsync_status mirror_print_row(struct msy_load *load)
{
    struct msy_load_mirror *mirror = load->mirror;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        status = msy_base_fingerprint(&load->cells[i], &mirror->text, &mirror->prints[i]);
    }
    return status;
}

/* Fails if the table has given a cell that the input changes a third value. */
static meshsync_status mirror_check_cell(struct msy_load *load, const meshsync_table_row *now,
                                         const uint8_t *was, uint32_t column)
{
    const char *name = mirror_stored_name(load, column);
    const meshsync_cell *cell = msy_mirror_cell(mirror_table(load), now, name);
    char texts[2][MSY_CELL_DESCRIPTION_BYTES];
    char shown[48];
    bool edited = false;
    bool same = false;
    meshsync_status status = mirror_is_edited(load, cell, was, name, &edited);
    if (status == MESHSYNC_OK && edited) {
        status = msy_cell_same(cell, &load->cells[column], &load->reader.arena, &same);
    }
    if (status != MESHSYNC_OK || !edited || same) {
        return status;
    }
    msy_text_escape(load->columns[column].name, shown, sizeof shown);
    return msy_fail(&load->error, MESHSYNC_E_CONFLICT,
                    "column \"%s\" was changed to %s in the input, but to %s in the table: take "
                    "the table's value, or set overwrite",
                    shown, msy_cell_describe(&load->cells[column], texts[0]),
                    msy_cell_describe(cell, texts[1]));
}

/* An erasure also removes a row from a base's version, so a stale copy of it can look new. */
static meshsync_status mirror_check_not_erased(struct msy_load *load, meshsync_bytes key)
{
    const meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    uint64_t newest = 0;
    meshsync_status status =
        msy_erased_newest(snapshot->txn, load->alloc, snapshot->view.space, &newest);
    if (status != MESHSYNC_OK || newest == 0) {
        return status;
    }
    status = meshsync_history_open((meshsync_space *)load->space->handle, mirror_table(load)->name,
                                   &(meshsync_path){&key, 1}, &history, &load->error);
    while (status == MESHSYNC_OK && (change.erasure == 0 || change.excluded != 0)) {
        status = meshsync_history_next(history, &change, &load->error);
    }
    meshsync_history_close(history);
    if (status == MESHSYNC_OK) {
        return msy_fail(&load->error, MESHSYNC_E_CONFLICT,
                        "the row was erased from the table: remove it from the input, or set "
                        "overwrite to write it again");
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : status;
}

/* An input may still have a column that others have dropped, unless it edits that column. */
static meshsync_status mirror_skip_dropped(struct msy_load *load)
{
    struct msy_load_mirror *mirror = load->mirror;
    const struct msy_catalog *catalog = &mirror_table(load)->catalog;
    for (uint32_t i = 0; catalog->translates && i < load->columns_count; i++) {
        char shown[48];
        if (!msy_names_is_dropped(catalog, mirror_stored_name(load, i))) {
            continue;
        }
        if (!mirror->same[i] && mirror->prints[i] != 0) {
            msy_text_escape(load->columns[i].name, shown, sizeof shown);
            return msy_fail(&load->error, MESHSYNC_E_CONFLICT,
                            "column \"%s\" was changed in the input, but dropped from the table: "
                            "leave it out, or give it a new name",
                            shown);
        }
        mirror->same[i] = true;
        load->cells[i] = (meshsync_cell){.name = load->cells[i].name};
    }
    return MESHSYNC_OK;
}

meshsync_status msy_mirror_select(struct msy_load *load, meshsync_txn *txn,
                                  const struct msy_load_row *row, struct msy_typed_cells *typed)
{
    struct msy_load_mirror *mirror = load->mirror;
    const uint8_t *was = msy_base_row(&mirror->base, msy_load_key(row));
    const bool renews =
        (load->options.rewrite | load->options.ttl_ms) != 0 || load->due_field != NULL;
    bool differs = was == NULL;
    bool is_edited = was == NULL; /* A new column is no edit of the row. */
    meshsync_table_row now;
    meshsync_status status = mirror_print_row(load);
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        mirror->same[i] =
            mirror->prints[i] == msy_base_cell(&mirror->base, was, mirror->in_base[i]);
        differs = differs || !mirror->same[i];
        is_edited = is_edited || (!mirror->same[i] && mirror->in_base[i] != MSY_NAME_ABSENT);
    }
    typed->absent = NULL;
    typed->unchanged = !differs && !renews;
    status = status == MESHSYNC_OK ? mirror_skip_dropped(load) : status;
    if (status != MESHSYNC_OK || (typed->unchanged && mirror->recall == NULL)) {
        return status;
    }
    status = mirror_read(load, txn, msy_load_key(row), &now);
    const bool exists = status != MESHSYNC_E_NOT_FOUND;
    status = exists ? status : MESHSYNC_OK;
    if (status == MESHSYNC_OK && mirror->recall != NULL) {
        status = mirror_recall(load, msy_load_key(row), was, exists ? &now : NULL, true);
        status = status == MESHSYNC_OK ? mirror_apply_recall(load, &is_edited) : status;
        typed->unchanged = !renews && memchr(mirror->same, false, load->columns_count) == NULL;
    }
    if (status == MESHSYNC_OK && !exists) { /* An edit brings a deleted row back whole. */
        typed->unchanged = !is_edited;
        return is_edited && txn == NULL && load->options.overwrite == 0
                   ? mirror_check_not_erased(load, msy_load_key(row))
                   : MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        if (!mirror->same[i] && load->options.overwrite == 0 && !mirror->recalled[i].is_own) {
            status = mirror_check_cell(load, &now, was, i);
        }
    }
    typed->absent = mirror->same;
    return status;
}

/* In a table that is stored by column, the guard counts each cell that a null clears. */
static meshsync_status mirror_count_cleared(struct msy_load *load, meshsync_bytes key,
                                            const bool *absent)
{
    meshsync_table_row now = {.size = 0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        if (msy_cell_is_null(&load->cells[i]) && (absent == NULL || !absent[i])) {
            status = now.size == 0 ? mirror_read(load, NULL, key, &now) : status;
            load->deletions += status == MESHSYNC_OK &&
                               !msy_cell_is_null(msy_mirror_cell(mirror_table(load), &now,
                                                                 mirror_stored_name(load, i)));
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status mirror_survey_row(struct msy_load *load, const struct msy_load_row *row)
{
    struct msy_load_mirror *mirror = load->mirror;
    const struct msy_load_place at = msy_load_place_of(load, row);
    struct msy_typed_cells typed = {.unchanged = false};
    meshsync_status status = msy_load_cells(load, at);
    status = status == MESHSYNC_OK ? msy_load_absent(load, at, &typed.absent) : status;
    if (status == MESHSYNC_OK && mirror != NULL) {
        status =
            mirror->has_base ? msy_mirror_select(load, NULL, row, &typed) : mirror_print_row(load);
    }
    if (status == MESHSYNC_OK && mirror != NULL && load->options.save_base != NULL &&
        load->options.check_only == 0) {
        msy_base_add_row(&mirror->saved, msy_load_key(row), mirror->prints, load->columns_count);
    }
    if (status == MESHSYNC_OK && load->guarded && load->by_column && !typed.unchanged) {
        status = mirror_count_cleared(load, msy_load_key(row), typed.absent);
    }
    return status == MESHSYNC_OK ? status
                                 : msy_load_fail(load, status, at, msy_load_key(row), NULL);
}

/* ---- The rows of the table ---- */

/* Sets *edited if a stored row differs from the base in any column. */
static meshsync_status mirror_row_is_edited(struct msy_load *load, const meshsync_table_row *now,
                                            const uint8_t *was, bool *edited)
{
    const struct msy_catalog *catalog = &mirror_table(load)->catalog;
    meshsync_status status = MESHSYNC_OK;
    *edited = false;
    for (uint32_t i = 0; i < catalog->slots_count && load->options.overwrite == 0 && !*edited &&
                         status == MESHSYNC_OK;
         i++) {
        const char *name = catalog->slots[i].name;
        if (!msy_names_is_dropped(catalog, name)) {
            status = mirror_is_edited(load, msy_mirror_cell(mirror_table(load), now, name), was,
                                      name, edited);
        }
    }
    return status;
}

/* Dropping a column would hide what others have written in it. */
static meshsync_status mirror_check_drops(struct msy_load *load, const meshsync_table_row *now,
                                          const uint8_t *was)
{
    const struct msy_load_mirror *mirror = load->mirror;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < mirror->drops_count && status == MESHSYNC_OK; i++) {
        const meshsync_cell *cell = msy_mirror_cell(mirror_table(load), now, mirror->drops[i]);
        char key[MSY_KEY_DESCRIPTION_BYTES];
        char shown[48];
        bool edited = false;
        status = mirror_is_edited(load, cell, was, mirror->drops[i], &edited);
        if (status == MESHSYNC_OK && edited && !msy_cell_is_null(cell)) {
            msy_text_escape(cell->name, shown, sizeof shown);
            status = msy_fail(&load->error, MESHSYNC_E_CONFLICT,
                              "key \"%s\": column \"%s\" was removed from the input, but changed "
                              "in the table: keep the column, or set overwrite",
                              msy_key_describe(now->key, key), shown);
        }
    }
    return status;
}

static meshsync_status mirror_add_removal(struct msy_load *load, meshsync_bytes key)
{
    const char *copy = msy_arena_text(&load->keys, key);
    if (copy == NULL || !msy_array_grow(load->alloc, &load->rows, &load->rows_cap,
                                        load->rows_count + 1, sizeof *load->rows)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    load->rows[load->rows_count++] = (struct msy_load_row){
        .key = (const uint8_t *)copy, .key_len = key.len & 0x3FFFu, .removes = 1};
    load->removals_count += 1;
    return MESHSYNC_OK;
}

static meshsync_status mirror_survey_stored(struct msy_load *load, meshsync_bytes key)
{
    const struct msy_load_mirror *mirror = load->mirror;
    const bool checks = mirror->has_base && mirror->drops_count > 0 && load->options.overwrite == 0;
    meshsync_table_row now = {.cells_count = 0};
    uint64_t position = 0;
    const bool is_missing = !msy_key_set_find(&load->earlier, key, &position);
    bool edited = false;
    if (!is_missing && !checks) {
        return MESHSYNC_OK;
    }
    const uint8_t *was = mirror->has_base ? msy_base_row(&mirror->base, key) : NULL;
    bool removes = is_missing && (was != NULL || !mirror->has_base);
    meshsync_status status = mirror->has_base || (load->by_column && load->guarded)
                                 ? mirror_read(load, NULL, key, &now)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && is_missing && !removes && mirror->recall != NULL) {
        char text[MSY_KEY_DESCRIPTION_BYTES];
        char subject[MSY_KEY_DESCRIPTION_BYTES + 8];
        (void)snprintf(subject, sizeof subject, "key \"%s\"", msy_key_describe(key, text));
        status = mirror_recall(load, key, NULL, &now, false);
        removes = status == MESHSYNC_OK && mirror->recalled[load->columns_count].is_own;
        status = removes ? mirror_check_reversal(load, subject) : status;
        if (status == MESHSYNC_OK && !removes && mirror->recalled[load->columns_count].may_revert) {
            status = mirror_refuse_revert(load, subject);
        }
    }
    if (status == MESHSYNC_OK && removes && mirror->has_base) {
        status = mirror_row_is_edited(load, &now, was, &edited);
    }
    load->report.kept += edited ? 1 : 0;
    if (status != MESHSYNC_OK || !removes || edited) {
        return status == MESHSYNC_OK && checks ? mirror_check_drops(load, &now, was) : status;
    }
    uint64_t fields = 0;
    for (size_t i = 0; load->by_column && i < now.cells_count; i++) {
        fields += msy_cell_is_null(&now.cells[i]) ? 0 : 1;
    }
    load->deletions += fields > 0 ? fields : 1;
    return mirror_add_removal(load, key);
}

static meshsync_status mirror_scan(struct msy_load *load)
{
    meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
    const bool unfiltered = snapshot->view.unfiltered;
    meshsync_scan *scan = NULL;
    snapshot->view.unfiltered = true;
    meshsync_status status =
        meshsync_scan_open(load->snapshot, mirror_table(load)->name, NULL, &scan, &load->error);
    for (uint64_t i = 1; status == MESHSYNC_OK; i++) {
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes key = {bytes, sizeof bytes};
        meshsync_entry entry = {.kind = 0};
        if (load->options.txn == NULL) {
            meshsync_snapshot_release(load->snapshot);
        }
        status = meshsync_scan_next(scan, &entry, &load->error);
        if (status == MESHSYNC_OK || entry.value.reserved == MESHSYNC_MERGE_MISSING) {
            status = meshsync_entry_part(entry.key, 0, bytes, &key.len);
        }
        status = status == MESHSYNC_OK ? mirror_survey_stored(load, key) : status;
        if (status == MESHSYNC_OK && load->options.txn == NULL && i % MIRROR_PROGRESS_ROWS == 0) {
            status = msy_load_progress(load);
        }
    }
    meshsync_scan_close(scan);
    snapshot->view.unfiltered = unfiltered;
    return status == MESHSYNC_E_END || (status == MESHSYNC_E_NOT_FOUND && scan == NULL)
               ? MESHSYNC_OK
               : status;
}

/* Finds the rows and columns that the whole input lacks. */
static meshsync_status mirror_survey_table(struct msy_load *load)
{
    struct msy_load_mirror *mirror = load->mirror;
    const bool empty = load->earlier.count == 0;
    mirror->drops_count = empty ? 0 : mirror->drops_count;
    if (mirror->drops_count > 0 && load->columns_count == 0 &&
        mirror->drops_count >= mirror_table(load)->catalog.names.info.columns_count) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID,
                        "the input has only a key, but the table must keep a column: add one to "
                        "the input, or drop the table");
    }
    meshsync_status status = mirror_scan(load);
    if (status == MESHSYNC_OK && empty && load->removals_count > 0 && load->options.mass == 0) {
        return msy_fail_because(&load->error, MESHSYNC_E_REFUSED, MESHSYNC_REASON_DELETE_GUARD,
                                "the input has no rows, so %u row%s of \"%s\" would be deleted: "
                                "commit with the option mass to override",
                                (unsigned)load->removals_count,
                                load->removals_count == 1 ? "" : "s", mirror_table(load)->name);
    }
    return status == MESHSYNC_OK ? msy_base_end(&mirror->saved) : status;
}

meshsync_status msy_mirror_survey(struct msy_load *load, bool last)
{
    const bool reads = msy_mirror_has_base(load) || (load->guarded && load->by_column) ||
                       (load->options.save_base != NULL && load->options.check_only == 0);
    if (load->mirror == NULL && !reads) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_load_open_snapshot(load);
    if (status == MESHSYNC_OK && load->options.txn == NULL) {
        status = meshsync_snapshot_hold(load->snapshot, &load->error);
    }
    for (uint32_t i = 0; reads && i < load->rows_count && status == MESHSYNC_OK; i++) {
        status = mirror_survey_row(load, &load->rows[i]);
        if (status == MESHSYNC_OK && (i + 1) % MIRROR_PROGRESS_ROWS == 0) {
            status = msy_load_progress(load);
        }
    }
    if (status == MESHSYNC_OK && last && load->mirror != NULL) {
        status = mirror_survey_table(load);
    }
    msy_load_close_snapshot(load);
    if (status == MESHSYNC_OK && last && load->guarded && load->deletions > 0) {
        status = msy_table_check_guard(mirror_table(load), load->deletions, &load->error);
    }
    /* Once they are written, the guard counts them itself. */
    load->deletions = load->options.check_only != 0 ? load->deletions : 0;
    return status;
}

/* ---- Writing ---- */

meshsync_status msy_mirror_remove(struct msy_load *load, meshsync_txn *txn,
                                  struct msy_load_row *row)
{
    const meshsync_bytes key = msy_load_key(row);
    meshsync_status status = MESHSYNC_OK;
    bool edited = false;
    if (load->mirror->has_base) {
        meshsync_table_row now;
        status = mirror_read(load, txn, key, &now);
        status =
            status == MESHSYNC_OK
                ? mirror_row_is_edited(load, &now, msy_base_row(&load->mirror->base, key), &edited)
            : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                             : status;
    }
    row->unchanged = edited;
    return status != MESHSYNC_OK || edited
               ? status
               : meshsync_txn_delete(txn, mirror_table(load)->name, &(meshsync_path){&key, 1}, NULL,
                                     &load->error);
}

meshsync_status msy_mirror_alter_columns(struct msy_load *load, meshsync_txn *txn)
{
    const struct msy_load_mirror *mirror = load->mirror;
    const struct msy_catalog *catalog = &mirror_table(load)->catalog;
    meshsync_status status = MESHSYNC_OK;
    if (mirror == NULL) {
        return status;
    }
    for (uint32_t i = 0; i < mirror->drops_count && status == MESHSYNC_OK; i++) {
        const struct msy_alteration record = {
            .kind = MSY_ALTER_DROP,
            .subject = msy_key_name(mirror->drops[i]),
            .name = msy_key_name(msy_names_label(catalog, mirror->drops[i]))};
        status = msy_records_add_alteration(txn, catalog, record, &load->error);
    }
    for (int64_t i = 0;
         mirror->fields != NULL && i < load->schema.n_children && status == MESHSYNC_OK; i++) {
        if (load->schema.children[i] != mirror->fields[i]) {
            const struct msy_alteration record = {.kind = MSY_ALTER_ADD,
                                                  .subject =
                                                      msy_key_name(load->schema.children[i]->name),
                                                  .name = msy_key_name(mirror->fields[i]->name)};
            status = msy_records_add_alteration(txn, catalog, record, &load->error);
        }
    }
    return status;
}
