/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that written values fit the form of their table, and records what they add to it. */
#include <stdio.h>

#include "table/cell_convert.h"
#include "table/cell_text.h"
#include "table/form.h"
#include "table/key_encoding.h"
#include "table/records_write.h"
#include "table/row_write.h"
#include "table/time_text.h"

enum {
    FORM_CATEGORY_BYTES_MAX = 3 << 20, /* Each batch of a read has all of them. */
    FORM_PARTS_MAX = 128 /* Each reader merges all parts, so new categories add no more. */
};

static const char form_not_nullable[] =
    "the field is not nullable: give it a value, or make the column nullable";

/* ---- Checking values ---- */

bool msy_form_uuid(meshsync_bytes text, uint8_t out[16])
{
    static const char pattern[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    static const char digits[] = "0123456789abcdef";
    bool valid = text.len == sizeof pattern - 1;
    for (size_t i = 0, half = 0; valid && i < text.len; i++) {
        const char *digit = memchr(digits, text.data[i], sizeof digits - 1);
        valid = pattern[i] == '-' ? text.data[i] == '-' : digit != NULL;
        if (valid && digit != NULL) {
            out[half / 2] = (uint8_t)((half % 2 != 0 ? out[half / 2] << 4 : 0) | (digit - digits));
            half += 1;
        }
    }
    return valid;
}

struct form_checker {
    struct msy_form *form;
    struct msy_form_column *column;
    meshsync_error *error;
    bool of_row; /* False for the values of a dictionary. */
};

static meshsync_status form_misfit(const struct form_checker *checker,
                                   const struct msy_arrow_field *field, const meshsync_cell *cell,
                                   const char *reason)
{
    char value[MSY_CELL_DESCRIPTION_BYTES];
    char name[32];
    msy_text_escape(field == checker->column->field ? "" : field->name, name, sizeof name);
    return msy_fail_because(checker->error, MESHSYNC_E_TYPE, MESHSYNC_REASON_MISFIT,
                            "%s does not fit%s%s: %s", msy_cell_describe(cell, value),
                            name[0] != '\0' ? " " : "", name, reason);
}

static meshsync_status form_lacks_offset(const struct form_checker *checker,
                                         const struct msy_arrow_field *field,
                                         const meshsync_cell *cell)
{
    meshsync_cell written = *cell;
    char zone[40], reason[112];
    written.type.kind = cell->type.kind == MESHSYNC_KIND_TIME ? MESHSYNC_KIND_LOCAL_TIME
                                                              : MESHSYNC_KIND_LOCAL_TIME_NS;
    msy_text_escape(field->schema->format + strlen("tsu:"), zone, sizeof zone);
    (void)snprintf(reason, sizeof reason,
                   "the column has the time zone %s; give the time an offset", zone);
    return form_misfit(checker, field, &written, reason);
}

/* A stream announces the type of its indices before it reads a row, so the categories of a narrow
 * index are recorded. */
static meshsync_status form_category(const struct form_checker *checker,
                                     const struct msy_arrow_field *field, const meshsync_cell *cell)
{
    struct msy_form *form = checker->form;
    struct msy_categories *list = field->categories;
    const bool ordered = list->ordered;
    uint32_t at = 0;
    if (!list->defined && !ordered && (list->open || field->width >= (int64_t)sizeof(int32_t))) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_categories_find(list, cell, false, &at);
    if (status == MESHSYNC_OK && at != MSY_NAME_ABSENT && list->items[at].spare &&
        checker->of_row) {
        form->took = list->items[at].taken = true;
    }
    if (status != MESHSYNC_OK || at != MSY_NAME_ABSENT) {
        return status;
    }
    if (ordered && !list->defined) {
        return form_misfit(checker, field, cell,
                           "use one of the column's ordered categories, or load a frame that has "
                           "them and the new one in order");
    }
    form->category_bytes += 1 + list->scratch.len;
    form->changed = checker->column->changed = true;
    const bool full = form->category_bytes > FORM_CATEGORY_BYTES_MAX;
    if (full && list->defined) {
        return msy_fail(checker->error, MESHSYNC_E_LIMIT,
                        "the table's categories exceed %d bytes: cast the column to their type",
                        FORM_CATEGORY_BYTES_MAX);
    }
    list->open = full || (!list->defined && form->parts >= FORM_PARTS_MAX);
    status = list->open ? MESHSYNC_OK : msy_categories_find(list, cell, true, &at);
    if (status == MESHSYNC_OK && !list->open && checker->of_row) {
        list->items[at].spare = false;
    }
    return status;
}

static meshsync_status form_check(const struct form_checker *checker,
                                  const struct msy_arrow_field *field, const meshsync_cell *cell)
{
    const enum msy_arrow_form form = field->form;
    meshsync_status status = MESHSYNC_OK;
    char reason[48];
    uint8_t uuid[16];
    if (msy_cell_is_null(cell)) {
        return field->required ? form_misfit(checker, field, cell, form_not_nullable) : status;
    }
    if (!field->narrow) {
        return status;
    }
    if (form == MSY_ARROW_DICTIONARY) {
        status = form_check(checker, field->children, cell);
        return status == MESHSYNC_OK ? form_category(checker, field, cell) : status;
    }
    if (form == MSY_ARROW_NULL) {
        return form_misfit(checker, field, cell,
                           "it has the null type; first give it a value with a load");
    }
    if (field->zoned && msy_time_lacks_offset(cell)) {
        return form_lacks_offset(checker, field, cell);
    }
    if (form == MSY_ARROW_TICKS && cell->integer % field->factor != 0) {
        return form_misfit(checker, field, cell,
                           field->factor == 1000 ? "round it to milliseconds"
                                                 : "round it to seconds");
    }
    if (form == MSY_ARROW_UUID && !msy_form_uuid(cell->bytes, uuid)) {
        return form_misfit(checker, field, cell, "expected a UUID in lower case, with hyphens");
    }
    if ((form == MSY_ARROW_FIXED_BINARY && cell->bytes.len != (size_t)field->width) ||
        (form == MSY_ARROW_FIXED_LIST && cell->items_count != (size_t)field->width)) {
        (void)snprintf(reason, sizeof reason, "expected a length of %lld", (long long)field->width);
        return form_misfit(checker, field, cell, reason);
    }
    const struct msy_arrow_field *parent = form == MSY_ARROW_MAP ? field->children : field;
    for (size_t i = 0; parent->children_count > 0 && i < cell->items_count && status == MESHSYNC_OK;
         i++) {
        status =
            form_check(checker, &parent->children[i % parent->children_count], &cell->items[i]);
    }
    return status;
}

meshsync_status msy_form_check(struct msy_form *form, struct msy_form_column *column,
                               const meshsync_cell *cell, meshsync_error *error)
{
    return form_check(&(struct form_checker){form, column, error, true}, column->field, cell);
}

meshsync_status msy_form_check_key(struct msy_form *form, struct msy_columns columns,
                                   meshsync_bytes key, const meshsync_cell *given,
                                   struct msy_arena *arena, meshsync_error *error)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    meshsync_status status =
        form->has_narrow_key ? msy_key_decode(key, arena, cells, &count) : MESHSYNC_OK;
    if (status == MESHSYNC_E_TYPE) {
        return MESHSYNC_OK; /* The write decides whether a row may have another key. */
    }
    for (size_t i = 0; i < count && i < columns.count && status == MESHSYNC_OK; i++) {
        const meshsync_column *part = &columns.items[i];
        struct msy_form_column *column = msy_form_find(form, part->name, &part->type);
        if (column != NULL) {
            status = msy_cell_convert(given != NULL ? &given[i] : &cells[i], &part->type, arena,
                                      &cells[i], error);
            status =
                status == MESHSYNC_OK ? msy_form_check(form, column, &cells[i], error) : status;
        }
    }
    return status;
}

static meshsync_status form_take_values(const struct form_checker *checker,
                                        const struct msy_arrow_field *field,
                                        const struct msy_arrow_field *input,
                                        const struct ArrowArray *values,
                                        struct msy_arrow_reader *reader)
{
    meshsync_status status = MESHSYNC_OK;
    for (int64_t i = 0; i < values->length && status == MESHSYNC_OK; i++) {
        meshsync_cell cell;
        msy_arrow_reader_reset(reader);
        status = msy_arrow_read(reader, input->children, values, i, &cell);
        if (status == MESHSYNC_OK) {
            status = msy_cell_convert(&cell, &field->own, &reader->arena, &cell, checker->error);
        }
        if (status == MESHSYNC_OK && !msy_cell_is_null(&cell)) {
            status = form_check(checker, field, &cell);
        }
    }
    return status;
}

/* Returns true if `all` has the values of `some`, and their order unless that is unknown. */
static bool form_contains(const struct msy_categories *all, const struct msy_categories *some)
{
    bool contains = true;
    for (uint32_t i = 0, last = 0; i < some->count && contains; i++) {
        const uint32_t at = msy_name_index_find(&all->index, some->items[i].value);
        contains = at != MSY_NAME_ABSENT && (at >= last || some->disordered);
        last = at;
    }
    return contains;
}

/* An ordered dictionary that contains the earlier categories takes their place. That adds new ones,
 * and restores erased ones. Another one is ignored, unless this load defines the order. */
static meshsync_status form_reorder(const struct form_checker *checker,
                                    const struct msy_arrow_field *field,
                                    const struct msy_arrow_field *input,
                                    const struct ArrowArray *values,
                                    struct msy_arrow_reader *reader)
{
    struct msy_form *form = checker->form;
    struct msy_categories *list = field->categories;
    struct msy_categories old = *list;
    const size_t bytes = form->category_bytes;
    const bool changed[] = {form->changed, checker->column->changed};
    *list = (struct msy_categories){
        .next = old.next, .arena = old.arena, .ordered = true, .replaces = true, .defined = true};
    msy_buf_init(&list->scratch, old.arena->alloc, old.scratch.max);
    for (uint32_t i = 0; i < old.count; i++) {
        form->category_bytes -= 1 + old.items[i].value.len;
    }
    meshsync_status status = form_take_values(checker, field, input, values, reader);
    const bool extends = status == MESHSYNC_OK && (list->count > old.count || old.disordered) &&
                         form_contains(list, &old);
    if (status == MESHSYNC_OK && old.defined && !extends && !form_contains(&old, list)) {
        status =
            msy_fail(checker->error, MESHSYNC_E_TYPE,
                     "parts of the input order its categories differently: give them one list");
    }
    for (uint32_t i = 0; extends && i < list->count; i++) {
        const uint32_t at = msy_name_index_find(&old.index, list->items[i].value);
        list->items[i].spare =
            at != MSY_NAME_ABSENT ? old.items[at].spare && !old.items[at].taken : old.lost == 0;
    }
    list->defined = old.defined;
    msy_categories_fini(extends ? &old : list);
    if (!extends) {
        *list = old;
        form->category_bytes = bytes;
        form->changed = changed[0];
        checker->column->changed = changed[1];
    }
    return status;
}

static meshsync_status form_define(const struct form_checker *checker,
                                   const struct msy_arrow_field *field,
                                   const struct msy_arrow_field *input,
                                   const struct ArrowArray *array, struct msy_arrow_reader *reader)
{
    struct msy_categories *list = field->categories;
    meshsync_status status = MESHSYNC_OK;
    if (!field->narrow || field->form != input->form) {
        return status;
    }
    for (uint32_t i = 0; i < field->children_count && status == MESHSYNC_OK; i++) {
        status = form_define(checker, &field->children[i], &input->children[i],
                             list != NULL ? array->dictionary : array->children[i], reader);
    }
    if (list == NULL || status != MESHSYNC_OK) {
        return status;
    }
    const struct ArrowArray *values = array->dictionary;
    if (list->ordered && list->count + list->lost > 0) {
        return (input->schema->flags & ARROW_FLAG_DICTIONARY_ORDERED) != 0 &&
                       (list->defined || list->disordered || values->length > list->count)
                   ? form_reorder(checker, field, input, values, reader)
                   : status;
    }
    list->defined |= list->count + list->lost == 0 && !list->open;
    return list->defined ? form_take_values(checker, field, input, values, reader) : status;
}

meshsync_status msy_form_define(struct msy_form *form, struct msy_form_column *column,
                                const struct msy_arrow_field *input, const struct ArrowArray *array,
                                struct msy_arrow_reader *reader)
{
    return form_define(&(struct form_checker){form, column, reader->error, false}, column->field,
                       input, array, reader);
}

/* ---- Recording ---- */

static void form_put_bytes(meshsync_bytes bytes, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, bytes.len);
    (void)msy_buf_append(out, bytes.data, bytes.len);
}

static void form_put_head(const struct ArrowSchema *schema, struct msy_buf *out)
{
    form_put_bytes(msy_key_name(schema->format), out);
    form_put_bytes(msy_key_name(schema->name), out);
    form_put_bytes(
        msy_bytes(schema->metadata, msy_arrow_metadata_bytes(schema->metadata, SIZE_MAX)), out);
    (void)msy_buf_append_u8(out, (uint8_t)schema->flags);
    (void)msy_buf_append_varint(out, (uint64_t)schema->n_children);
}

static void form_put_field(const struct msy_arrow_field *field, const char *name,
                           struct msy_buf *out)
{
    const struct msy_categories *list = field->categories;
    struct ArrowSchema head = *field->schema;
    head.name = name;
    head.n_children = list != NULL ? 0 : field->children_count;
    head.flags = (head.flags & MSY_FORM_ARROW_FLAGS) | (field->required ? 0 : ARROW_FLAG_NULLABLE);
    head.flags |= field->required ? MSY_FORM_STAYS_REQUIRED : 0;
    if (list != NULL) {
        head.flags |= MSY_FORM_DICTIONARY | (list->open ? MSY_FORM_OPEN : 0) |
                      (list->replaces ? MSY_FORM_REPLACES : 0);
    }
    form_put_head(&head, out);
    if (list != NULL) {
        const uint32_t count = list->count - list->recorded;
        form_put_bytes(msy_key_name(count > 0 ? list->items[list->recorded].run : ""), out);
        (void)msy_buf_append_varint(out, count);
    }
    for (uint32_t i = 0; i < field->children_count; i++) {
        form_put_field(&field->children[i], field->children[i].name, out);
    }
}

static void form_put_part(const struct msy_form *form, struct msy_buf *out)
{
    struct ArrowSchema root = {.format = "+s", .name = "", .metadata = form->input_metadata};
    for (uint32_t i = 0; i < form->count; i++) {
        root.n_children += form->columns[i].changed;
    }
    (void)msy_buf_append_be32(out, form->parts);
    form_put_head(&root, out);
    for (uint32_t i = 0; i < form->count; i++) {
        if (form->columns[i].changed) {
            form_put_field(form->columns[i].field, form->columns[i].name, out);
        }
    }
}

static meshsync_status form_record_part(const struct msy_form *form, const meshsync_table *table,
                                        meshsync_txn *txn, meshsync_error *error)
{
    const struct msy_listing listing = {table->catalog.generation, form->rank,
                                        txn->space->node->id};
    struct msy_layout *layout = NULL;
    struct msy_buf encoding;
    msy_layout_begin_form(table->known, &encoding);
    form_put_part(form, &encoding);
    meshsync_status status = encoding.failed;
    if (status == MESHSYNC_OK) {
        status = msy_layout_parse(table->catalog.alloc, msy_buf_bytes(&encoding), &layout);
    }
    status = status == MESHSYNC_OK
                 ? msy_records_add_layout(txn, table->name, layout, listing, error)
             : status == MESHSYNC_E_NO_MEMORY
                 ? msy_fail(error, status, "out of memory")
                 : msy_fail(error, MESHSYNC_E_INVALID,
                            "the Arrow schema exceeds %zu bytes: remove some of its metadata",
                            encoding.max);
    msy_layout_free(layout);
    msy_buf_fini(&encoding);
    return status;
}

meshsync_status msy_form_record(struct msy_form *form, const meshsync_table *table,
                                meshsync_txn *txn, meshsync_error *error)
{
    meshsync_status status =
        form->took ? msy_form_store_taken(form, table, txn, error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !form->changed) {
        return status;
    }
    status = msy_form_store_new(form, table, txn, 0, error);
    return status == MESHSYNC_OK ? form_record_part(form, table, txn, error) : status;
}

/* ---- Single rows ---- */

/* A changed form is read again, because its transaction may not have committed. A load has its own
 * categories. */
static meshsync_status form_refresh(const struct msy_row_write *write, meshsync_error *error)
{
    meshsync_table *table = write->table;
    const struct msy_catalog *catalog = &table->catalog;
    const struct msy_view *view = &write->rows->view;
    const bool fills = write->typed == NULL;
    uint64_t erasure = table->form_erasure;
    meshsync_status status = fills && table->form != NULL && table->form->runs != NULL
                                 ? msy_erased_newest(view->txn, view->alloc, view->space, &erasure)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && table->form_build == catalog->builds &&
        erasure == table->form_erasure && (table->form == NULL || !table->form->changed)) {
        return MESHSYNC_OK;
    }
    msy_form_free(table->form);
    table->form = NULL;
    table->form_build = 0;
    if (status == MESHSYNC_OK && msy_form_exists(catalog)) {
        status = msy_form_read(catalog, catalog->alloc, &table->form);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "reading the Arrow schema: %s", meshsync_strerror(status));
    }
    if (fills && table->form != NULL) {
        status = msy_form_fill(table->form, table, view->txn, write->txn, error);
    }
    table->form_build = status == MESHSYNC_OK ? catalog->builds : 0;
    table->form_erasure = erasure;
    return status;
}

meshsync_status msy_form_put(const struct msy_row_write *write, meshsync_error *error)
{
    meshsync_table *table = write->table;
    meshsync_status status = form_refresh(write, error);
    struct msy_form *form = table->form;
    if (status != MESHSYNC_OK || form == NULL || write->typed != NULL) {
        return status; /* A load has checked its rows. */
    }
    const struct msy_columns key = {write->layout->key, write->layout->key_count};
    const char *name = NULL;
    meshsync_error inner;
    status = msy_form_check_key(form, key, write->key, NULL, &table->write_arena, &inner);
    for (uint32_t i = 0; i < write->count && status == MESHSYNC_OK; i++) {
        const meshsync_cell *cell = &write->cells[i];
        struct msy_form_column *column =
            msy_form_find(form, cell->name, msy_cell_is_null(cell) ? NULL : &cell->type);
        if (column != NULL && write->roles[i] == MSY_CELL_SET) {
            name = cell->name;
            status = msy_form_check(form, column, cell, &inner);
        }
    }
    status = status == MESHSYNC_OK ? msy_form_record(form, table, write->txn, error)
                                   : msy_row_fail_from(&table->stored, name, status, &inner, error);
    if (form->took && !form->changed) {
        msy_form_settle(form);
    }
    return status;
}

meshsync_status msy_form_check_new(const struct msy_row_write *write, meshsync_error *error)
{
    meshsync_table *table = write->table;
    const struct msy_form *form = table->form;
    if (form == NULL || !form->has_required ||
        (write->complete && write->layout->columns_count == table->catalog.slots_count)) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < form->count; i++) {
        const struct msy_form_column *column = &form->columns[i];
        bool lacks =
            column->field->required && column->applies && !column->disputed && !column->in_key;
        for (uint32_t k = 0; lacks && k < write->count; k++) {
            lacks = msy_cell_is_null(&write->cells[k]) ||
                    strcmp(write->cells[k].name, column->name) != 0;
        }
        if (lacks) {
            return msy_row_fail(&table->stored, column->name, MESHSYNC_E_TYPE, form_not_nullable,
                                error);
        }
    }
    return MESHSYNC_OK;
}
