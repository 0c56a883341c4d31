/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the parts of a table's form from its layouts, and merges them. */
#include "table/form.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "table/retype.h"
#include "table/row_encoding.h"

/* ---- Columns ---- */

void msy_form_free(struct msy_form *form)
{
    if (form == NULL) {
        return;
    }
    struct msy_alloc *alloc = form->arena.alloc;
    for (struct msy_categories *list = form->categories; list != NULL; list = list->next) {
        msy_categories_fini(list);
    }
    msy_name_index_fini(&form->index, alloc);
    msy_free(alloc, form->columns, form->cap * sizeof *form->columns);
    msy_buf_fini(&form->extended);
    msy_arena_fini(&form->added);
    msy_arena_fini(&form->arena);
    msy_free(alloc, form, sizeof *form);
}

struct msy_form_column *msy_form_find(const struct msy_form *form, const char *name,
                                      const meshsync_type *type)
{
    const uint32_t at =
        form != NULL ? msy_name_index_find(&form->index, msy_key_name(name)) : MSY_NAME_ABSENT;
    struct msy_form_column *column = at != MSY_NAME_ABSENT ? &form->columns[at] : NULL;
    return column != NULL && column->applies && !column->disputed &&
                   (type == NULL || msy_type_equal(&column->field->own, type))
               ? column
               : NULL;
}

struct msy_form_column *msy_form_set(struct msy_form *form, const char *name,
                                     struct msy_arrow_field *field)
{
    struct msy_alloc *alloc = form->arena.alloc;
    uint32_t at = msy_name_index_find(&form->index, msy_key_name(name));
    name = msy_arena_text(&form->arena, msy_key_name(name));
    if (name == NULL || !msy_form_attach(form, field)) {
        return NULL;
    }
    if (at == MSY_NAME_ABSENT) {
        at = form->count;
        if (!msy_array_grow(alloc, &form->columns, &form->cap, at + 1, sizeof *form->columns) ||
            msy_name_index_add(&form->index, alloc, msy_key_name(name), at) != MESHSYNC_OK) {
            return NULL;
        }
        form->count += 1;
    }
    form->columns[at] = (struct msy_form_column){.name = name, .field = field};
    return &form->columns[at];
}

meshsync_status msy_form_revert(struct msy_form *form)
{
    meshsync_status status = MESHSYNC_OK;
    if (form != NULL) {
        for (struct msy_categories *list = form->categories; list != NULL; list = list->next) {
            status = status == MESHSYNC_OK ? msy_categories_revert(list) : status;
        }
        msy_arena_reset(&form->added);
    }
    return status;
}

void msy_form_settle(struct msy_form *form)
{
    for (struct msy_categories *list = form->categories; list != NULL; list = list->next) {
        for (uint32_t i = 0; form->took && i < list->count; i++) {
            list->items[i].taken = false;
        }
        list->recorded = list->count;
        list->stored = 0;
        list->replaces = false;
        list->arena = &form->added;
    }
    for (uint32_t i = 0; i < form->count; i++) {
        form->columns[i].changed = false;
    }
    form->parts += form->changed;
    form->changed = form->took = false;
    form->input_metadata = NULL;
}

/* ---- Decoding ---- */

/* A stored field. */
struct form_node {
    struct ArrowSchema schema; /* Must be the first member. */
    meshsync_bytes run;        /* The name of the categories that it adds. */
    uint64_t run_count;
    uint8_t flags;
};

struct form_decoder {
    struct msy_cursor cursor;
    struct msy_arena *arena;
    uint64_t fields;
};

static meshsync_status form_decode(struct form_decoder *decoder, uint32_t depth,
                                   struct ArrowSchema **out)
{
    struct msy_cursor *cursor = &decoder->cursor;
    const meshsync_bytes format = msy_prefixed_read(cursor);
    const meshsync_bytes name = msy_prefixed_read(cursor);
    const meshsync_bytes metadata = msy_prefixed_read(cursor);
    uint8_t flags = 0;
    uint64_t count = 0;
    if (!msy_cursor_u8(cursor, &flags) || !msy_cursor_varint(cursor, &count) ||
        count > msy_cursor_left(cursor) || (decoder->fields += count) > MSY_ARROW_FIELDS_MAX ||
        depth > MSY_ARROW_EXACT_DEPTH_MAX || !msy_utf8_valid(format) || !msy_utf8_valid(name) ||
        msy_arrow_metadata_bytes((const char *)metadata.data, metadata.len) != metadata.len) {
        return MESHSYNC_E_INVALID;
    }
    struct form_node *node =
        msy_arena_take(decoder->arena, sizeof *node + (size_t)count * sizeof(void *));
    if (node == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *node = (struct form_node){.schema = {.format = msy_arena_text(decoder->arena, format),
                                          .name = msy_arena_text(decoder->arena, name),
                                          .metadata = msy_arena_text(decoder->arena, metadata),
                                          .flags = flags & MSY_FORM_ARROW_FLAGS,
                                          .n_children = (int64_t)count,
                                          .children = (struct ArrowSchema **)(void *)(node + 1)},
                               .flags = flags};
    struct ArrowSchema *schema = *out = &node->schema;
    meshsync_status status =
        schema->format != NULL && schema->name != NULL && schema->metadata != NULL
            ? MESHSYNC_OK
            : MESHSYNC_E_NO_MEMORY;
    schema->metadata = metadata.len > 0 ? schema->metadata : NULL;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = form_decode(decoder, depth + 1, &schema->children[i]);
    }
    if (status == MESHSYNC_OK && (flags & MSY_FORM_DICTIONARY) != 0) {
        node->run = msy_prefixed_read(cursor);
        decoder->fields += 1;
        status = msy_cursor_varint(cursor, &node->run_count) && node->run.len <= MSY_RUN_BYTES_MAX
                     ? form_decode(decoder, depth + 1, &schema->dictionary)
                     : MESHSYNC_E_INVALID;
    }
    return status;
}

/* ---- Merging ---- */

/* Returns the child of `other` that corresponds to child i of a field of its form, or NULL. */
static const struct msy_arrow_field *form_peer(const struct msy_arrow_field *field, uint32_t i,
                                               const struct msy_arrow_field *other, bool entries)
{
    return field->form == MSY_ARROW_STRUCT && !entries
               ? msy_form_member(other, field->children[i].name, i)
               : &other->children[i];
}

/* Returns true if two fields agree on their common parts, and `a` requires no others. */
static bool form_agree(const struct msy_arrow_field *a, const struct msy_arrow_field *b,
                       bool entries)
{
    if (b == NULL || a->form == MSY_ARROW_NULL || b->form == MSY_ARROW_NULL) {
        return !a->required;
    }
    bool agree = a->form == b->form && a->schema->flags == b->schema->flags &&
                 (a->form == MSY_ARROW_DICTIONARY || a->form == MSY_ARROW_BINARY ||
                  a->form == MSY_ARROW_LIST || strcmp(a->schema->format, b->schema->format) == 0);
    for (uint32_t i = 0; agree && i < a->children_count; i++) {
        agree = form_agree(&a->children[i], form_peer(a, i, b, entries), a->form == MSY_ARROW_MAP);
    }
    return agree;
}

static meshsync_status form_add_run(struct msy_form *form, const struct form_node *node,
                                    const struct msy_arrow_field *to)
{
    if (node->run_count > MSY_FORM_RECORDS_MAX - form->records) {
        return MESHSYNC_E_INVALID;
    }
    struct msy_category_run *run = msy_arena_take(&form->arena, sizeof *run);
    const char *name = msy_arena_text(&form->arena, node->run);
    if (run == NULL || name == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *run = (struct msy_category_run){.list = to->categories,
                                     .type = to->own,
                                     .name = name,
                                     .count = (uint32_t)node->run_count,
                                     .replaces = (node->flags & MSY_FORM_REPLACES) != 0};
    *(form->runs == NULL ? &form->runs : &form->last_run->next) = run;
    form->last_run = run;
    form->records += run->count;
    return MESHSYNC_OK;
}

/* Appends the stored categories of a field to those of one that agrees with it. */
static meshsync_status form_merge_categories(struct msy_form *form,
                                             const struct msy_arrow_field *from,
                                             const struct msy_arrow_field *to, bool entries)
{
    if (from == NULL || from->form != to->form) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    if (to->categories != NULL) {
        const struct form_node *node = (const struct form_node *)(const void *)from->schema;
        to->categories->open |= (node->flags & MSY_FORM_OPEN) != 0;
        status = node->run_count > 0 ? form_add_run(form, node, to) : status;
    }
    for (uint32_t i = 0; i < to->children_count && status == MESHSYNC_OK; i++) {
        status = form_merge_categories(form, form_peer(to, i, from, entries), &to->children[i],
                                       to->form == MSY_ARROW_MAP);
    }
    return status;
}

/* Gets the type of a column, which is all zeros if it is untyped. Returns false if the table
 * has no such column. */
static bool form_column_type(const struct msy_catalog *catalog, const char *name,
                             meshsync_type *type, bool *in_key)
{
    const struct msy_layout *key = msy_catalog_key(catalog);
    for (uint32_t i = 0; key != NULL && i < key->key_count; i++) {
        if (strcmp(key->key[i].name, name) == 0) {
            *type = key->key[i].type;
            *in_key = true;
            return true;
        }
    }
    const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(name));
    if (slot != MSY_NAME_ABSENT && !msy_catalog_is_untyped(catalog, slot)) {
        *type = catalog->slots[slot].type;
    }
    return slot != MSY_NAME_ABSENT;
}

/* Applies the changes that a column has had since its field was stored. */
static meshsync_status form_follow(struct msy_form *form, const struct msy_catalog *catalog,
                                   const char *name, struct msy_arrow_field *field,
                                   const meshsync_type *type)
{
    const uint8_t flags = ((const struct form_node *)(const void *)field->schema)->flags;
    const bool nullable = msy_names_ever(catalog, MSY_ALTER_NULLABLE, name);
    const bool widened = !msy_kind_has_members(type->kind) && msy_retype_widens(&field->own, type);
    if (nullable || msy_names_ever(catalog, MSY_ALTER_DROP, name) ||
        (widened && (flags & MSY_FORM_STAYS_REQUIRED) == 0)) {
        msy_form_relax(field, nullable);
    }
    const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(name));
    return catalog->slots[slot].retyped ? msy_form_widen(form, field, type) : MESHSYNC_OK;
}

static meshsync_status form_merge_field(struct msy_form *form, const struct msy_catalog *catalog,
                                        const char *name, struct msy_arrow_field *field)
{
    meshsync_type type = {0};
    bool in_key = false;
    if (!form_column_type(catalog, name, &type, &in_key)) {
        return MESHSYNC_OK;
    }
    if (!in_key && form_follow(form, catalog, name, field, &type) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const bool applies =
        !field->inexact && (msy_type_has_items(&field->own) ? msy_form_is_within(field, &type)
                                                            : msy_type_equal(&field->own, &type));
    const uint32_t at = msy_name_index_find(&form->index, msy_key_name(name));
    struct msy_form_column *column = at != MSY_NAME_ABSENT ? &form->columns[at] : NULL;
    if (column == NULL || !column->applies) {
        const bool mislabelled = column != NULL && column->mislabelled;
        column = msy_form_set(form, name, field);
        if (column == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        column->applies = applies;
        column->mislabelled = mislabelled;
        column->in_key = in_key;
        form->has_required |= field->required && !in_key;
        form->has_narrow_key |= field->narrow && in_key;
    }
    column->disputed |= applies && !(form_agree(column->field, field, false) &&
                                     form_agree(field, column->field, false));
    if (applies && !column->disputed && !msy_form_graft(form, column->field, field, true)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return applies && !column->disputed ? form_merge_categories(form, field, column->field, false)
                                        : MESHSYNC_OK;
}

/* A malformed part adds only what precedes the fault. No value depends on it. */
static meshsync_status form_merge(struct msy_form *form, const struct msy_catalog *catalog,
                                  const struct msy_cached_layout *part)
{
    const struct msy_layout *layout = part->layout;
    struct form_decoder decoder = {.arena = &form->arena};
    struct ArrowSchema *schema = NULL;
    struct msy_arrow_field root;
    uint32_t number = 0;
    msy_cursor_init(&decoder.cursor, layout->form);
    (void)msy_cursor_be32(&decoder.cursor, &number);
    meshsync_status status = form_decode(&decoder, 0, &schema);
    status = status == MESHSYNC_OK ? msy_arrow_parse(schema, &form->arena, &root, NULL) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < root.children_count; i++) {
        const uint32_t grafts = form->grafts;
        status = form_merge_field(form, catalog, root.children[i].name, &root.children[i]);
        if (status == MESHSYNC_OK && form->parts > 0) {
            status = msy_form_merge_feature(form, schema->metadata, root.children[i].name,
                                            form->grafts > grafts);
        }
    }
    if (status == MESHSYNC_OK && form->parts == 0) {
        form->metadata = schema->metadata;
        form->leading = part->rank == 0 ? form->count : 0;
    }
    form->parts += 1;
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

bool msy_form_is_part(const struct msy_catalog *catalog, const struct msy_cached_layout *cached)
{
    return cached->layout->form.len > 0 && cached->listed == catalog->builds &&
           cached->rank < MSY_RANK_UNDONE;
}

bool msy_form_exists(const struct msy_catalog *catalog)
{
    bool exists = false;
    for (uint32_t i = 0; i < catalog->layouts.count && !exists; i++) {
        exists = msy_form_is_part(catalog, catalog->layouts.items[i]);
    }
    return exists;
}

/* A part starts with its number, so the bytes give the order of the writes. */
static int form_order(const void *a, const void *b)
{
    const struct msy_layout *left = (*(struct msy_cached_layout *const *)a)->layout;
    const struct msy_layout *right = (*(struct msy_cached_layout *const *)b)->layout;
    const int order = msy_bytes_compare(left->form, right->form);
    return order != 0 ? order : memcmp(left->id, right->id, sizeof left->id);
}

meshsync_status msy_form_read(const struct msy_catalog *catalog, struct msy_alloc *alloc,
                              struct msy_form **out)
{
    struct msy_form *form = *out = msy_new(alloc, sizeof *form);
    if (form == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_arena_init(&form->arena, alloc);
    msy_arena_init(&form->added, alloc);
    msy_buf_init(&form->extended, alloc, INT32_MAX);
    form->rank = catalog->recorded_count;
    struct msy_cached_layout **parts = (struct msy_cached_layout **)msy_arena_take(
        &form->arena, catalog->layouts.count * sizeof *parts);
    uint32_t count = 0;
    if (parts == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < catalog->layouts.count; i++) {
        parts[count] = catalog->layouts.items[i];
        count += msy_form_is_part(catalog, parts[count]);
    }
    qsort((void *)parts, count, sizeof *parts, form_order);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = form_merge(form, catalog, parts[i]);
    }
    for (uint32_t i = 0; i < form->count && status == MESHSYNC_OK; i++) {
        struct msy_form_column *column = &form->columns[i];
        meshsync_type type = {0};
        if (column->applies && msy_type_has_items(&column->field->own)) {
            column->applies = form_column_type(catalog, column->name, &type, &column->in_key) &&
                              msy_form_arrange(column->field, &type);
        }
    }
    msy_form_settle(form);
    return status;
}
