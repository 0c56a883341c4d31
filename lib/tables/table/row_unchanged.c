/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which rows and cells a load can leave out. Writing them would override the concurrent
 * edits of other nodes. */
#include <float.h>
#include <math.h>

#include "base/path_encoding.h"
#include "table/cell_convert.h"
#include "table/cell_same.h"
#include "table/retype.h"
#include "table/row_write.h"
#include "table/time_text.h"

bool msy_row_write_expires(const struct msy_row_write *write)
{
    const meshsync_txn *txn = write->txn;
    return txn->due_ms != 0 ||
           (txn->ttl_ms != MESHSYNC_TTL_NONE && (txn->ttl_ms | txn->policy_ttl_ms) != 0);
}

bool msy_row_write_is_whole(const struct msy_row_write *write)
{
    const struct msy_catalog *catalog = &write->table->catalog;
    return write->complete && write->count >= catalog->slots_count - catalog->untyped_count -
                                                  catalog->names.dropped_count;
}

static meshsync_status unchanged_cell(const struct msy_row_write *write, uint32_t place,
                                      const meshsync_cell *cell, bool *same)
{
    meshsync_table *table = write->table;
    const struct msy_catalog *catalog = &table->catalog;
    const struct msy_field *slot = place < catalog->slots_count ? &catalog->slots[place] : NULL;
    const meshsync_cell *stored = &table->stored.cells[place];
    meshsync_cell wide;
    /* A program may still declare the type from before a widening. Any other difference of types
     * is a clash, which the write ends. */
    if (slot != NULL && slot->retyped && slot->types_count == 1) {
        const meshsync_status status =
            msy_retype_read(slot->text, cell, &catalog->columns[slot->first].type,
                            &table->write_arena, &wide, NULL);
        if (status == MESHSYNC_E_NO_MEMORY) {
            return status;
        }
        cell = status == MESHSYNC_OK && msy_type_equal(&wide.type, &stored->type) ? &wide : cell;
    }
    return msy_cell_same(stored, cell, &table->write_arena, same);
}

bool msy_cell_has_bytes_of(const meshsync_cell *a, const meshsync_cell *b)
{
    bool same = msy_cell_is_null(a) == msy_cell_is_null(b) && a->items_count == b->items_count &&
                msy_bytes_equal(a->bytes, b->bytes);
    for (size_t i = 0; same && i < a->items_count; i++) {
        same = msy_cell_has_bytes_of(&a->items[i], &b->items[i]);
    }
    return same;
}

static double unchanged_digits(meshsync_bytes decimal)
{
    double value = decimal.data[decimal.len - 1] < 0x80 ? 0 : -1;
    for (size_t i = decimal.len; i-- > 0;) {
        value = value * 256 + decimal.data[i];
    }
    return value;
}

/* Returns true if a decimal has no more significant digits than the text of a float. */
static bool unchanged_is_short(meshsync_bytes decimal)
{
    const meshsync_cell cell = {
        .type = {.kind = MESHSYNC_KIND_DECIMAL, .precision = MSY_DECIMAL_DIGITS_MAX},
        .bytes = decimal};
    char text[MSY_DECIMAL_DIGITS_MAX + 8];
    size_t len = sizeof text;
    if (meshsync_cell_text(&cell, text, &len, NULL) != MESHSYNC_OK) {
        return false;
    }
    while (len > 1 && text[len - 1] == '0') {
        len--;
    }
    return len - (text[0] == '-') <= DBL_DECIMAL_DIG;
}

static bool unchanged_is_nan(const meshsync_cell *cell)
{
    return msy_kind_is_float(cell->type.kind) && msy_type_is_scalar(&cell->type) &&
           isnan(cell->real);
}

/* Returns true if the cells are equal once pandas has made NaN of the missing items. */
static bool unchanged_but_for_gaps(const meshsync_cell *stored, const meshsync_cell *given)
{
    if (!msy_type_has_items(&stored->type)) {
        return msy_cell_equal(stored, given) ||
               (msy_cell_is_null(stored) && unchanged_is_nan(given));
    }
    bool same =
        msy_type_equal(&stored->type, &given->type) && stored->items_count == given->items_count;
    for (size_t i = 0; same && i < given->items_count; i++) {
        same = unchanged_but_for_gaps(&stored->items[i], &given->items[i]);
    }
    return same;
}

/* Returns true if some part of `given` is what a less exact tool makes of the stored one. */
static bool unchanged_is_rounded(const meshsync_cell *stored, const meshsync_cell *given,
                                 bool floats)
{
    const int32_t kind = given->type.kind;
    bool rounded = false;
    if (!msy_type_equal(&stored->type, &given->type)) {
        return false;
    }
    if (!msy_type_is_scalar(&given->type)) {
        for (size_t i = 0;
             stored->items_count == given->items_count && i < given->items_count && !rounded; i++) {
            const meshsync_cell *item = &given->items[i];
            rounded = msy_cell_is_null(&stored->items[i])
                          ? unchanged_is_nan(item)
                          : unchanged_is_rounded(&stored->items[i], item, floats);
        }
    } else if (kind == MESHSYNC_KIND_DECIMAL && !msy_bytes_equal(stored->bytes, given->bytes)) {
        const double digits = unchanged_digits(stored->bytes);
        rounded = fabs(digits - unchanged_digits(given->bytes)) <= 4 * DBL_EPSILON * fabs(digits) &&
                  (floats || unchanged_is_short(given->bytes));
    } else if (msy_kind_has_nanoseconds(kind)) {
        const int64_t rest = stored->integer % 1000;
        const int64_t step = given->integer / 1000 - stored->integer / 1000;
        rounded =
            rest != 0 && given->integer % 1000 == 0 && (step == 0 || step == (rest < 0 ? -1 : 1));
    }
    return rounded;
}

bool msy_cell_may_be_less_exact(const meshsync_cell *given)
{
    const int32_t kind = given->type.kind;
    bool may = false;
    if (msy_type_is_scalar(&given->type)) {
        return kind == MESHSYNC_KIND_DECIMAL
                   ? 4 * DBL_EPSILON * fabs(unchanged_digits(given->bytes)) >= 1
                   : msy_kind_has_nanoseconds(kind) && given->integer % 1000 == 0;
    }
    for (size_t i = 0; i < given->items_count && !may; i++) {
        may = unchanged_is_nan(&given->items[i]) || msy_cell_may_be_less_exact(&given->items[i]);
    }
    return may;
}

bool msy_cell_is_less_exact(const meshsync_cell *stored, const meshsync_cell *given, bool restores,
                            bool floats)
{
    return unchanged_is_rounded(stored, given, floats) &&
           !(restores && unchanged_but_for_gaps(stored, given));
}

/* Some sources cannot express every value. If cell i is their version of the stored cell,
 * the write takes the stored cell instead. */
static meshsync_status unchanged_restore(const struct msy_row_write *write, uint32_t i,
                                         const meshsync_cell *stored)
{
    const struct msy_typed_cells *typed = write->typed;
    meshsync_cell *cell = &write->cells[i];
    meshsync_status status = MESHSYNC_OK;
    bool same = false;
    if (i >= typed->columns.count || i >= write->layout->columns_count) {
        return status;
    }
    const meshsync_type *type = &write->layout->columns[i].type;
    if (msy_cell_is_null(cell)) {
        same = typed->keep_nan && !typed->rewrite && msy_kind_is_float(type->kind) &&
               msy_type_is_scalar(type) && unchanged_is_nan(stored);
    } else if (typed->quoted[i] && msy_type_equal(&stored->type, type)) {
        const meshsync_type text = {.kind = MESHSYNC_KIND_STR, .lists = type->lists};
        meshsync_cell given;
        status = msy_cell_convert(cell, &text, &write->table->write_arena, &given, NULL);
        same = status == MESHSYNC_OK && msy_cell_has_bytes_of(stored, &given);
    } else if (typed->keep_nan && !typed->rewrite && write->table->form != NULL) {
        same = stored->items_count > 0 && unchanged_but_for_gaps(stored, cell);
    }
    if (same) {
        const char *name = cell->name;
        *cell = *stored;
        cell->name = name;
        cell->type = *type;
    }
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

meshsync_status msy_row_is_unchanged(const struct msy_row_write *write, const struct msy_view *view,
                                     const meshsync_entry *entry, bool *same, meshsync_error *error)
{
    struct msy_row_reader *stored = &write->table->stored;
    meshsync_status status = MESHSYNC_OK;
    *same = !write->typed->rewrite && stored->is_row && !view->hid &&
            (entry->siblings_count <= 1 || view->cell_siblings > 0) && !stored->conflicts &&
            (write->keeps_expiry ||
             (stored->due_ms == 0 && view->expiry_ms == 0 && !msy_row_write_expires(write) &&
              !msy_row_write_lifts_ttl(write, view)));
    const bool may_defer = *same && write->typed->may_defer;
    for (uint32_t i = 0; i < write->count && status == MESHSYNC_OK; i++) {
        const meshsync_cell *cell = &write->cells[i];
        uint32_t place = i;
        if (i >= stored->count || strcmp(stored->cells[i].name, cell->name) != 0) {
            status = msy_row_place(stored, msy_key_name(cell->name), false, &place);
        }
        *same = *same && place != MSY_NAME_ABSENT;
        if (status == MESHSYNC_OK && place != MSY_NAME_ABSENT && write->roles[i] != MSY_CELL_KEPT) {
            /* The stored cell of a quarantined row may be the one that breaks the rules. */
            status = view->hid ? status : unchanged_restore(write, i, &stored->cells[place]);
            status =
                status == MESHSYNC_OK && *same ? unchanged_cell(write, place, cell, same) : status;
        }
    }
    write->typed->deferred = status == MESHSYNC_OK && may_defer && !*same;
    *same = *same || write->typed->deferred;
    return status == MESHSYNC_OK ? status : msy_row_fail(stored, NULL, status, NULL, error);
}

meshsync_status msy_field_is_unchanged(const struct msy_row_write *write, uint32_t place,
                                       const meshsync_cell *cell, bool *same, meshsync_error *error)
{
    const struct msy_row_reader *stored = &write->table->stored;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = write->path.len;
    meshsync_entry entry;
    if (write->typed == NULL || msy_cell_is_null(&stored->cells[place])) {
        *same = msy_cell_equal(&stored->cells[place], cell);
        return MESHSYNC_OK;
    }
    *same = false;
    meshsync_status status =
        write->typed->rewrite ? MESHSYNC_OK : unchanged_cell(write, place, cell, same);
    memcpy(path, write->path.data, len);
    if (status == MESHSYNC_OK && *same && stored->conflicts &&
        msy_path_append(path, &len, sizeof path, msy_key_name(cell->name))) {
        status = msy_view_get(&write->txn->snapshot.view, msy_key_name(write->table->name),
                              msy_bytes(path, len), &entry, NULL);
        *same = entry.siblings_count <= 1;
    }
    return status == MESHSYNC_OK ? status : msy_row_fail(stored, cell->name, status, NULL, error);
}
