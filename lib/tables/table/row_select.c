/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the columns that a cache needs, and finds them in the layouts of stored rows. */
#include "table/row_select.h"

#include <meshsync/cache.h>

#include "base/error.h"
#include "table/row_encoding.h"

void msy_selection_clear(struct msy_selection *selection, struct msy_alloc *alloc)
{
    msy_name_index_fini(&selection->names, alloc);
    msy_arena_fini(&selection->arena);
    *selection = (struct msy_selection){.cells = NULL};
    msy_arena_init(&selection->arena, alloc);
}

static const char *selection_name(const struct msy_catalog *catalog, const char *stored)
{
    return catalog->translates ? msy_names_current(catalog, stored) : stored;
}

void msy_selection_plan(struct msy_selection *selection, const struct msy_row_reader *reader)
{
    const struct msy_layout *layout = reader->layout;
    if (layout == NULL || reader->last->converts ||
        (reader->catalog->translates && reader->last->extras > 0)) {
        return;
    }
    selection->layout = layout;
    selection->build = reader->catalog->builds;
    selection->count = 0;
    for (uint32_t i = 0; i < layout->columns_count && selection->count < selection->names.count;
         i++) {
        const char *name = selection_name(reader->catalog, layout->columns[i].name);
        if (name != NULL &&
            msy_name_index_find(&selection->names, msy_key_name(name)) != MSY_NAME_ABSENT) {
            selection->picks[selection->count++] = i;
        }
    }
}

bool msy_selection_read(const struct msy_selection *selection, struct msy_row_reader *reader,
                        const meshsync_value *value)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    if (selection->layout == NULL || selection->build != reader->catalog->builds ||
        !msy_row_open(value, id, &body) || memcmp(id, selection->layout->id, sizeof id) != 0) {
        return false;
    }
    msy_arena_reset(&reader->arena);
    const bool good = msy_row_decode_some(selection->layout, body, selection->picks,
                                          selection->count, &reader->arena, selection->cells);
    for (uint32_t i = 0; good && reader->catalog->translates && i < selection->count; i++) {
        selection->cells[i].name = selection_name(reader->catalog, selection->cells[i].name);
    }
    return good;
}

meshsync_status msy_selection_fill(struct msy_selection *selection, struct msy_alloc *alloc,
                                   const char *const *columns, size_t count, meshsync_error *error)
{
    if (count > MESHSYNC_CACHE_COLUMNS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "more than %d columns are selected: select all",
                        MESHSYNC_CACHE_COLUMNS_MAX);
    }
    selection->cells = msy_arena_take(&selection->arena, (count + 1) * sizeof *selection->cells);
    selection->picks = msy_arena_take(&selection->arena, (count + 1) * sizeof *selection->picks);
    bool kept = selection->cells != NULL && selection->picks != NULL;
    for (size_t i = 0; kept && i < count; i++) {
        if (columns[i] == NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID, "columns[%zu] is NULL", i);
        }
        const char *name = msy_arena_text(&selection->arena, msy_key_name(columns[i]));
        kept = name != NULL && msy_name_index_add(&selection->names, alloc, msy_key_name(name),
                                                  0) != MESHSYNC_E_NO_MEMORY;
    }
    return kept ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}
