/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the list of a dictionary's values. */
#include "table/categories.h"

#include "base/dynamic_array.h"
#include "table/row_encoding.h"

struct msy_categories *msy_categories_new(struct msy_arena *arena)
{
    struct msy_categories *list = msy_arena_take(arena, sizeof *list);
    if (list != NULL) {
        *list = (struct msy_categories){.arena = arena};
        msy_buf_init(&list->scratch, arena->alloc, SIZE_MAX / 2);
    }
    return list;
}

void msy_categories_fini(struct msy_categories *list)
{
    msy_name_index_fini(&list->index, list->arena->alloc);
    msy_free(list->arena->alloc, list->items, list->cap * sizeof *list->items);
    msy_buf_fini(&list->scratch);
}

meshsync_status msy_categories_find(struct msy_categories *list, const meshsync_cell *cell,
                                    bool add, uint32_t *position)
{
    struct msy_alloc *alloc = list->arena->alloc;
    const meshsync_status status = msy_cell_encode(cell, &list->scratch);
    meshsync_bytes value = msy_buf_bytes(&list->scratch);
    *position = msy_name_index_find(&list->index, value);
    if (status != MESHSYNC_OK || *position != MSY_NAME_ABSENT || !add) {
        return status;
    }
    value.data = (const uint8_t *)msy_arena_text(list->arena, value);
    if (value.data == NULL ||
        !msy_array_grow(alloc, &list->items, &list->cap, list->count + 1, sizeof *list->items) ||
        msy_name_index_add(&list->index, alloc, value, list->count) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *position = list->count++;
    list->items[*position] = (struct msy_category){.value = value, .spare = list->ordered};
    return MESHSYNC_OK;
}

meshsync_status msy_categories_revert(struct msy_categories *list)
{
    meshsync_status status = MESHSYNC_OK;
    if (list->count > list->recorded) {
        list->count = list->recorded;
        msy_name_index_fini(&list->index, list->arena->alloc);
        for (uint32_t i = 0; i < list->count && status == MESHSYNC_OK; i++) {
            status = msy_name_index_add(&list->index, list->arena->alloc, list->items[i].value, i);
        }
    }
    return status;
}
