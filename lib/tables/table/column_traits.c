/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the traits of a column from its table's form. See column_traits.h. */
#include "table/column_traits.h"

#include "api/read.h"
#include "table/form.h"
#include "table/handle.h"

meshsync_status msy_table_column_traits(meshsync_table *table, meshsync_snapshot *snapshot,
                                        const char *column, struct msy_column_traits *traits,
                                        meshsync_error *error)
{
    meshsync_table_info info;
    struct msy_form *form = NULL;
    meshsync_status status = msy_table_enter(&table, &snapshot, error);
    *traits = (struct msy_column_traits){.ordered = false};
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_catalog *catalog = &table->catalog;
    status = msy_table_info(table, snapshot, &info, error);
    if (status == MESHSYNC_OK && info.exact != 0 &&
        (msy_form_read(catalog, catalog->alloc, &form) != MESHSYNC_OK ||
         msy_form_show(form, catalog, catalog->alloc) != MESHSYNC_OK)) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const struct msy_form_column *found =
        status == MESHSYNC_OK ? msy_form_find(form, column, NULL) : NULL;
    traits->ordered =
        found != NULL && found->field->categories != NULL && found->field->categories->ordered;
    traits->zoned = found != NULL && found->field->zoned;
    msy_form_free(form);
    return msy_table_release(table, msy_read_release(snapshot, status));
}

meshsync_status meshsync_table_column_ordered(meshsync_table *table, meshsync_snapshot *snapshot,
                                              const char *column, int32_t *ordered,
                                              meshsync_error *error)
{
    struct msy_column_traits traits;
    meshsync_status status = msy_check_given(column, "column", error);
    status = status == MESHSYNC_OK ? msy_check_given(ordered, "ordered", error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_table_column_traits(table, snapshot, column, &traits, error);
        *ordered = traits.ordered;
    }
    return status;
}
