/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps erased values out of the dictionaries that reads return. An erasure cannot change a layout,
 * and leaves no trace of which categories its rows had. */
#include "state/erasure_list.h"
#include "state/state.h"
#include "table/form.h"

static void form_hide_categories(const struct msy_arrow_field *field)
{
    struct msy_categories *list = field->categories;
    /* Batches with different parts of an ordered dictionary would not agree on its order. */
    if (list != NULL && (field->schema->flags & ARROW_FLAG_DICTIONARY_ORDERED) == 0) {
        list->open |= list->recorded > msy_form_indices(field);
        list->recorded = 0;
    }
    for (uint32_t i = 0; i < field->children_count; i++) {
        form_hide_categories(&field->children[i]);
    }
}

meshsync_status msy_form_hide_erased(struct msy_form *form, const struct msy_view *view,
                                     const char *table)
{
    struct msy_erased erased = {.done = false};
    bool found = false;
    if (form->categories == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_erased_init(&erased, view->alloc, view->txn, view->space);
    while (status == MESHSYNC_OK && !found && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        for (uint32_t i = 0; erased.change->authorized && i < erased.change->collections_count;
             i++) {
            found = found || msy_bytes_equal(erased.change->collections[i], msy_key_name(table));
        }
    }
    msy_erased_fini(&erased);
    for (uint32_t i = 0; found && i < form->count; i++) {
        form_hide_categories(form->columns[i].field);
    }
    return found ? msy_form_revert(form) : status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
