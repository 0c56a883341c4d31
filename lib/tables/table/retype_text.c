/* SPDX-License-Identifier: Apache-2.0 */
/* Widens the numbers, times and booleans in types and in cells to text. See retype.h. */
#include "base/error.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/cell_text.h"
#include "table/number.h"
#include "table/retype.h"
#include "table/time_text.h"
#include "table/type_members.h"

static bool textual_has_text(int32_t kind)
{
    return msy_kind_is_integer(kind) || msy_kind_is_float(kind) || kind == MESHSYNC_KIND_DECIMAL ||
           kind == MESHSYNC_KIND_BOOL || msy_kind_is_temporal(kind);
}

/* ---- Types ---- */

meshsync_type msy_retype_text(const meshsync_type *from, const meshsync_type *to, bool only)
{
    const struct msy_members *own = msy_members_of(from), *more = msy_members_of(to);
    meshsync_type result = *from;
    struct msy_members_draft draft;
    meshsync_status status = MESHSYNC_E_END; /* Until a member differs. */
    if (own == NULL || more == NULL || from->kind != to->kind || from->lists != to->lists) {
        const bool widens = to->kind == MESHSYNC_KIND_STR && textual_has_text(from->kind) &&
                            from->lists + from->dims_count == to->lists;
        return widens ? *to : *from;
    }
    msy_members_begin(&draft, from->kind);
    for (uint32_t i = 0; i < own->count; i++) {
        const meshsync_column *member = &own->items[i];
        const bool key = from->kind == MESHSYNC_KIND_MAP && i == 0;
        const meshsync_type *other = key ? NULL : msy_member_type(more, member->name);
        const meshsync_type type =
            other != NULL ? msy_retype_text(&member->type, other, only) : member->type;
        const bool differs = !msy_type_equal(&type, &member->type);
        if (differs || !only || key) {
            msy_members_add(&draft, msy_key_name(member->name), &type);
        }
        status = differs ? MESHSYNC_OK : status;
    }
    return msy_members_end(&draft, status, &result) == MESHSYNC_OK ? result : *from;
}

/* ---- Cells ---- */

/* A whole float has no ".0", so a value keeps its text whichever type it was written with. */
static meshsync_status textual_print(const meshsync_cell *cell, struct msy_arena *arena,
                                     meshsync_cell *out)
{
    struct msy_buf json;
    msy_buf_init(&json, arena->alloc, MSY_NUMBER_TEXT_BYTES);
    meshsync_status status = msy_cell_json(cell, &json);
    if (status == MESHSYNC_OK) {
        const size_t quotes = json.data[0] == '"';
        meshsync_bytes text = msy_bytes(json.data + quotes, json.len - 2 * quotes);
        text.len -=
            !quotes && text.len > 2 && memcmp(text.data + text.len - 2, ".0", 2) == 0 ? 2 : 0;
        text.data = (const uint8_t *)msy_arena_text(arena, text);
        *out = (meshsync_cell){.name = cell->name, .type.kind = MESHSYNC_KIND_STR, .bytes = text};
        status = text.data != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_fini(&json);
    return status;
}

/* Leaves the cell unchanged unless it is the very text of a value of the type. */
static meshsync_status textual_parse(meshsync_cell *cell, const meshsync_type *type,
                                     struct msy_arena *arena)
{
    uint8_t *decimal = msy_arena_take(arena, MSY_DECIMAL_BYTES);
    meshsync_cell number, again;
    if (decimal == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (msy_cell_parse(cell->bytes, type, decimal, &number, NULL) != MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = textual_print(&number, arena, &again);
    if (status == MESHSYNC_OK && msy_bytes_equal(again.bytes, cell->bytes)) {
        number.name = cell->name;
        *cell = number;
    }
    return status;
}

/* Returns the type that item i of a cell is converted to. It is all zeros if there is none. */
static meshsync_type textual_item_type(meshsync_type type, const meshsync_cell *cell, size_t i)
{
    const struct msy_members *members = msy_members_of(&type);
    if (type.lists > 0) {
        type.lists -= 1;
    } else if (members != NULL) {
        const int32_t given = cell->type.lists == 0 ? cell->type.kind : MESHSYNC_KIND_NULL;
        const bool named = given == MESHSYNC_KIND_STRUCT;
        const meshsync_type *member =
            type.kind == MESHSYNC_KIND_STRUCT
                ? (named ? msy_member_type(members, cell->items[i].name) : NULL)
            : named || (given == MESHSYNC_KIND_MAP && i % 2 == 1) ? &members->items[1].type
                                                                  : NULL;
        type = member != NULL ? *member : msy_type_of(MESHSYNC_KIND_NULL);
    } else {
        type = (meshsync_type){.kind = type.kind, .lists = (uint8_t)(type.dims_count - 1)};
    }
    return type;
}

/* Exchanges values and their text where the type has the other. The type bounds the recursion. */
static meshsync_status textual_exchange(meshsync_cell *cell, const meshsync_type *type,
                                        struct msy_arena *arena)
{
    struct msy_items items;
    if (msy_cell_is_null(cell) || cell->type.kind == MESHSYNC_KIND_JSON ||
        msy_type_equal(&cell->type, type) || msy_cell_check(cell) != NULL) {
        return MESHSYNC_OK;
    }
    if (msy_type_is_scalar(type) || msy_type_is_scalar(&cell->type)) {
        const bool both = msy_type_is_scalar(type) && msy_type_is_scalar(&cell->type);
        return both && type->kind == MESHSYNC_KIND_STR && textual_has_text(cell->type.kind)
                   ? textual_print(cell, arena, cell)
               : both && cell->type.kind == MESHSYNC_KIND_STR && textual_has_text(type->kind)
                   ? textual_parse(cell, type, arena)
                   : MESHSYNC_OK;
    }
    const bool listed = msy_items_open(&items, cell);
    const size_t count = listed ? items.count : cell->items_count;
    meshsync_cell *copy = msy_arena_take(arena, count * sizeof *copy);
    meshsync_status status = copy != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (!listed || !msy_items_next(&items, &copy[i])) {
            copy[i] = cell->items[i];
        }
        const meshsync_type inner = textual_item_type(*type, cell, i);
        status = textual_exchange(&copy[i], &inner, arena);
    }
    if (cell->type.lists == 0 && cell->type.dims_count > 0) { /* Its elements are now items. */
        cell->type = (meshsync_type){.kind = cell->type.kind, .lists = cell->type.dims_count};
    }
    cell->items = copy;
    cell->items_count = count;
    return status;
}

meshsync_status msy_retype_write(bool text, const meshsync_cell *cell, const meshsync_type *type,
                                 struct msy_arena *arena, meshsync_cell *out, meshsync_error *error)
{
    if (!text) {
        return msy_cell_convert(cell, type, arena, out, error);
    }
    meshsync_cell exchanged = *cell;
    return textual_exchange(&exchanged, type, arena) == MESHSYNC_OK
               ? msy_cell_convert(&exchanged, type, arena, out, error)
               : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

meshsync_status msy_retype_read(bool text, const meshsync_cell *cell, const meshsync_type *type,
                                struct msy_arena *arena, meshsync_cell *out, meshsync_error *error)
{
    meshsync_cell back = {0};
    if (!text) {
        return msy_cell_convert_exact(cell, type, arena, out, error);
    }
    meshsync_status status = msy_retype_write(text, cell, type, arena, out, error);
    if (status != MESHSYNC_OK || !msy_kind_has_members(type->kind)) {
        return status;
    }
    status = msy_retype_write(text, out, &cell->type, arena, &back, error);
    return status != MESHSYNC_OK || msy_cell_equal(cell, &back)
               ? status
               : msy_fail(error, MESHSYNC_E_TYPE, "another member would be rounded");
}

bool msy_retype_is_text(const struct msy_catalog *catalog, const char *name)
{
    const uint32_t at = catalog->has_text && name != NULL
                            ? msy_name_index_find(&catalog->index, msy_key_name(name))
                            : MSY_NAME_ABSENT;
    return at != MSY_NAME_ABSENT && catalog->slots[at].text;
}
