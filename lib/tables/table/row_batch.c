/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the selected cells of regular rows to the tuples of a batch. */
#include "table/row_batch.h"

#include "api/read.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/number.h"
#include "table/retype.h"
#include "table/row_encoding.h"

enum { BATCH_PLANS_MAX = 32 /* Bounds the search for a layout. Further ones are irregular. */ };

_Static_assert(sizeof(struct msy_tuple_head) == MSY_TUPLE_HEAD_BYTES, "the head has no padding");

/* What to do with one column of a layout. */
struct batch_step {
    enum {
        BATCH_SKIP_VARINT,
        BATCH_SKIP_FIXED,
        BATCH_SKIP_SIZED,
        BATCH_INTEGER,
        BATCH_BYTES, /* Any other scalar, or a vector. */
        BATCH_CELL   /* The column has items, or was widened. */
    } action;
    int cell;
    size_t width;
    meshsync_type stored, type;
    bool text; /* As in struct msy_field. */
};

struct batch_plan {
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    struct batch_step *steps; /* NULL if the rows of the layout are irregular. */
    uint32_t columns, count;  /* `count` ends with the last step that is not a skip. */
};

/* The plans for one build of one handle's catalog. */
struct msy_batch_plans {
    struct msy_alloc *alloc;
    struct msy_arena arena;
    const void *handle;
    uint64_t build;
    uint32_t count, last;
    struct batch_plan items[BATCH_PLANS_MAX];
};

/* The tuple that is being written. */
struct batch_tuple {
    uint8_t *start, *cells;
    size_t size;
};

void msy_picker_fini(struct msy_picker *picker)
{
    if (picker->plans != NULL) {
        msy_arena_fini(&picker->plans->arena);
        msy_free(picker->plans->alloc, picker->plans, sizeof *picker->plans);
        picker->plans = NULL;
    }
}

/* ---- Plans ---- */

static bool batch_plan_step(const struct msy_catalog *catalog, const struct msy_picker *picker,
                            const struct msy_field *slot, struct batch_step *step)
{
    const meshsync_type *type = &step->stored;
    const meshsync_column shown = {catalog->translates ? slot->shown : slot->name,
                                   *msy_row_shown_type(catalog, slot, type)};
    step->type = shown.type;
    step->text = slot->text;
    step->cell = shown.name != NULL ? picker->pick(picker->user, &shown) : MSY_PICK_SKIP;
    step->width = msy_row_fixed_bytes(type);
    const bool skips = step->cell == MSY_PICK_SKIP;
    if (msy_type_has_items(type) || !msy_type_equal(type, &step->type)) {
        step->action = BATCH_CELL;
    } else if (step->width > 0) {
        step->action = skips ? BATCH_SKIP_FIXED : BATCH_BYTES;
    } else if (msy_kind_has_length(type->kind)) {
        step->action = skips ? BATCH_SKIP_SIZED : BATCH_BYTES;
    } else {
        step->action = skips ? BATCH_SKIP_VARINT : BATCH_INTEGER;
    }
    return skips || (step->cell >= 0 && !msy_type_has_items(&step->type));
}

static void batch_plan(const struct msy_catalog *catalog, struct msy_picker *picker,
                       struct msy_cached_layout *cached, struct batch_plan *plan)
{
    const struct msy_layout *layout = cached->layout;
    struct batch_step *steps =
        msy_arena_take(&picker->plans->arena, (layout->columns_count + 1) * sizeof *steps);
    *plan = (struct batch_plan){.columns = layout->columns_count};
    memcpy(plan->id, layout->id, sizeof plan->id);
    msy_row_map_layout(catalog, cached);
    bool regular = steps != NULL && cached->extras == 0 &&
                   !(layout->key_count > 0 ? cached->moves_key : catalog->has_moved_key);
    for (uint32_t i = 0; regular && i < layout->columns_count; i++) {
        steps[i].stored = layout->columns[i].type;
        regular = batch_plan_step(catalog, picker, &catalog->slots[cached->places[i]], &steps[i]);
        plan->count = steps[i].action > BATCH_SKIP_SIZED ? i + 1 : plan->count;
    }
    plan->steps = regular ? steps : NULL;
}

/* Returns NULL if the general reader has yet to load the layout, or there are too many. */
static const struct batch_plan *batch_find_plan(struct msy_catalog *catalog,
                                                struct msy_picker *picker, const uint8_t *id)
{
    struct msy_batch_plans *plans = picker->plans;
    for (uint32_t i = 0; i < plans->count; i++) {
        if (memcmp(plans->items[plans->last].id, id, MSY_LAYOUT_ID_BYTES) == 0) {
            return &plans->items[plans->last];
        }
        plans->last = (plans->last + 1) % plans->count;
    }
    struct msy_cached_layout *cached = msy_layout_cache_find(&catalog->layouts, id);
    if (cached == NULL || plans->count == BATCH_PLANS_MAX) {
        return NULL;
    }
    plans->last = plans->count++;
    batch_plan(catalog, picker, cached, &plans->items[plans->last]);
    return &plans->items[plans->last];
}

/* Discards the plans for another handle or build. Returns false without memory. */
static bool batch_prepare(meshsync_table *table, struct msy_picker *picker)
{
    struct msy_batch_plans *plans = picker->plans;
    if (plans != NULL && plans->handle == table->handle && plans->build == table->catalog.builds) {
        return true;
    }
    msy_picker_fini(picker);
    plans = picker->plans = msy_new(table->catalog.alloc, sizeof *plans);
    if (plans != NULL) {
        plans->alloc = table->catalog.alloc;
        plans->handle = table->handle;
        plans->build = table->catalog.builds;
        msy_arena_init(&plans->arena, plans->alloc);
    }
    return plans != NULL;
}

/* ---- Tuples. A function that returns false or NULL has found the row to be irregular. ---- */

static inline void batch_put(struct batch_tuple *tuple, int cell, union msy_tuple_value value)
{
    uint8_t *out = tuple->cells + (size_t)cell * MSY_TUPLE_CELL_BYTES;
    out[0] = 1;
    memcpy(out + 1, &value, sizeof value);
}

static inline bool batch_put_bytes(struct batch_tuple *tuple, int cell, meshsync_bytes bytes)
{
    if (bytes.len >= MSY_TUPLE_BYTES_MAX - tuple->size) {
        return false;
    }
    batch_put(tuple, cell,
              (union msy_tuple_value){.bytes = {(uint32_t)tuple->size, (uint32_t)bytes.len}});
    if (bytes.len > 0) {
        memcpy(tuple->start + tuple->size, bytes.data, bytes.len);
    }
    tuple->size += bytes.len;
    tuple->start[tuple->size++] = 0;
    return true;
}

static bool batch_put_cell(struct batch_tuple *tuple, int place, const meshsync_cell *cell)
{
    if (place == MSY_PICK_SKIP || msy_cell_is_null(cell)) {
        return true;
    }
    if (msy_tuple_has_bytes(&cell->type)) {
        return batch_put_bytes(tuple, place, cell->bytes);
    }
    union msy_tuple_value value = {.integer = cell->integer};
    if (msy_kind_is_float(cell->type.kind)) {
        value.real = cell->real;
    }
    batch_put(tuple, place, value);
    return true;
}

static __attribute__((noinline)) const uint8_t *batch_cell(struct batch_tuple *tuple,
                                                           const struct batch_step *step,
                                                           const uint8_t *at, const uint8_t *end,
                                                           struct msy_arena *arena)
{
    struct msy_cursor cursor = {.at = at, .end = end};
    meshsync_cell cell;
    meshsync_cell converted;
    meshsync_error unused;
    msy_arena_reset(arena);
    return msy_cell_decode(&cursor, &step->stored, arena, &cell) == MESHSYNC_OK &&
                   (msy_type_equal(&step->stored, &step->type) ||
                    (msy_retype_read(step->text, &cell, &step->type, arena, &converted, &unused) ==
                         MESHSYNC_OK &&
                     batch_put_cell(tuple, step->cell, &converted)))
               ? cursor.at
               : NULL;
}

static inline bool batch_bytes(struct batch_tuple *tuple, const struct batch_step *step,
                               meshsync_bytes bytes)
{
    const int32_t kind = step->type.kind;
    if (!msy_tuple_has_bytes(&step->type)) {
        meshsync_cell cell;
        if (kind == MESHSYNC_KIND_F8) {
            memcpy(&cell.real, bytes.data, sizeof cell.real);
        } else {
            msy_element_read(kind, bytes.data, &cell);
        }
        batch_put(tuple, step->cell, (union msy_tuple_value){.real = cell.real});
        return true;
    }
    return batch_put_bytes(tuple, step->cell, bytes) &&
           (kind == MESHSYNC_KIND_STR ? msy_utf8_valid(bytes)
            : kind == MESHSYNC_KIND_DECIMAL
                ? msy_decimal_fits(bytes.data, step->type.precision)
                : msy_cell_check(&(meshsync_cell){.type = step->type, .bytes = bytes}) == NULL);
}

/* Returns the position after a cell that is present. */
static inline const uint8_t *batch_step(struct batch_tuple *tuple, const struct batch_step *step,
                                        const uint8_t *at, const uint8_t *end,
                                        struct msy_arena *arena)
{
    uint64_t number = step->width;
    if (step->action == BATCH_SKIP_VARINT) {
        while (at != end && *at >= 0x80) {
            at++;
        }
        return at != end ? at + 1 : NULL;
    }
    if (step->action == BATCH_SKIP_FIXED) {
        return number <= (size_t)(end - at) ? at + number : NULL;
    }
    if (step->action == BATCH_CELL) {
        return batch_cell(tuple, step, at, end, arena);
    }
    if (number == 0 && (at = msy_row_varint(at, end, &number)) == NULL) {
        return NULL;
    }
    if (step->action == BATCH_INTEGER) {
        const int64_t integer = msy_row_integer(step->type.kind, number);
        batch_put(tuple, step->cell, (union msy_tuple_value){.integer = integer});
        return msy_integer_fits(step->type.kind, integer) ? at : NULL;
    }
    return number <= (size_t)(end - at) &&
                   (step->cell < 0 || batch_bytes(tuple, step, msy_bytes(at, (size_t)number)))
               ? at + number
               : NULL;
}

static inline bool batch_cells(meshsync_table *table, struct msy_picker *picker,
                               const meshsync_value *value, struct batch_tuple *tuple)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    const struct batch_plan *plan =
        msy_row_open(value, id, &body) ? batch_find_plan(&table->catalog, picker, id) : NULL;
    if (plan == NULL || plan->steps == NULL || !msy_row_has_bitmap(body, plan->columns)) {
        return false;
    }
    const uint8_t *at = body.data + (plan->columns + 7) / 8, *end = body.data + body.len;
    const uint32_t count = plan->count;
    for (uint32_t first = 0; first < count; first += 8) {
        const struct batch_step *steps = plan->steps + first;
        unsigned present =
            body.data[first / 8] & (count - first < 8 ? (1u << (count - first)) - 1 : 0xff);
        for (; present != 0; present &= present - 1) {
            at = batch_step(tuple, &steps[__builtin_ctz(present)], at, end, &table->reader.arena);
            if (at == NULL) {
                return false;
            }
        }
    }
    return count < plan->columns || at == end;
}

static inline bool batch_key(meshsync_table *table, const struct msy_layout *layout,
                             const struct msy_picker *picker, meshsync_bytes key,
                             struct batch_tuple *tuple)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    if (layout == NULL) {
        return picker->key_cells[0] < 0 || batch_put_bytes(tuple, picker->key_cells[0], key);
    }
    if (layout->key_count == 1 && layout->key->type.kind == MESHSYNC_KIND_I8 &&
        msy_key_as_i8(key, cells)) {
        if (picker->key_cells[0] >= 0) {
            batch_put(tuple, picker->key_cells[0],
                      (union msy_tuple_value){.integer = cells->integer});
        }
        return true;
    }
    msy_arena_reset(&table->key_arenas[1]);
    bool good = msy_key_decode(key, &table->key_arenas[1], cells, &count) == MESHSYNC_OK &&
                msy_table_key_match(table, layout, cells, count) == MESHSYNC_OK;
    for (size_t i = 0; good && i < count; i++) {
        good = batch_put_cell(tuple, picker->key_cells[i], &cells[i]);
    }
    return good;
}

/* Writes the tuple of a row, and returns its head. */
static inline struct msy_tuple_head batch_tuple(meshsync_table *table, struct msy_picker *picker,
                                                const struct msy_table_step *step, bool plain,
                                                uint8_t *out)
{
    const size_t front = MSY_TUPLE_HEAD_BYTES + step->key.len;
    const size_t cells = (size_t)picker->cells_count * MSY_TUPLE_CELL_BYTES;
    struct batch_tuple tuple = {out, out + front, front + cells};
    bool regular = plain && step->entry.siblings_count == 1 && tuple.size <= MSY_TUPLE_BYTES_MAX;
    memcpy(out + MSY_TUPLE_HEAD_BYTES, step->key.data, step->key.len);
    if (regular) {
        memset(tuple.cells, 0, cells);
        regular = batch_cells(table, picker, &step->entry.value, &tuple) &&
                  batch_key(table, msy_catalog_key(&table->catalog), picker, step->key, &tuple);
    }
    const struct msy_tuple_head head = {(uint16_t)(regular ? tuple.size : front),
                                        (uint16_t)step->key.len & 0x7fffu, regular};
    memcpy(out, &head, sizeof head);
    return head;
}

static meshsync_status batch_fill(meshsync_table *table, meshsync_scan *scan,
                                  struct msy_picker *picker, struct msy_batch *batch,
                                  meshsync_table_row *row)
{
    struct msy_view *view = &scan->snapshot->view;
    const uint32_t mark = msy_store_mark(view->txn);
    bool prepared = false;
    for (uint32_t left = batch->rows_max;
         left > 0 && batch->len <= MSY_BATCH_BYTES - MSY_TUPLE_BYTES_MAX; left--) {
        struct msy_table_step step;
        msy_store_release(view->txn, mark);
        view->brief = true;
        const meshsync_status status = msy_table_step(table, scan, &step, &batch->error);
        view->brief = false;
        if (status != MESHSYNC_OK) {
            return status;
        }
        prepared = prepared || batch_prepare(table, picker);
        const struct msy_tuple_head head =
            batch_tuple(table, picker, &step, prepared && view->schema.type == MESHSYNC_REGISTER,
                        batch->data + batch->len);
        if (!head.regular && batch->len == 0 && row != NULL) {
            return msy_table_read_step(table, scan, &step, row, &batch->error);
        }
        batch->len += head.size;
        if (!head.regular) {
            break;
        }
    }
    return MESHSYNC_OK;
}

void msy_batch_read(meshsync_table *table, meshsync_scan *scan, struct msy_picker *picker,
                    struct msy_batch *batch, meshsync_table_row *row)
{
    batch->len = 0;
    batch->status = msy_table_enter_scan(&table, &scan, &batch->error);
    if (batch->status == MESHSYNC_OK) {
        const meshsync_status status = batch_fill(table, scan, picker, batch, row);
        batch->status = msy_table_release(table, msy_read_release(scan->snapshot, status));
    }
}
