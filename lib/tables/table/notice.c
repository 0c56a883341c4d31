/* SPDX-License-Identifier: Apache-2.0 */
/* Records the notices for older releases (docs/internals/table-format.md). */
#include "table/notice.h"

/* Python shows these names if it gets another number of values. The digits give the layout so low
 * an id that its key precedes the table's own. */
static const meshsync_column notice_keys[][3] = {
    {{"(upgrade to meshsync 0.5)", {.kind = MESHSYNC_KIND_DURATION_NS}},
     {"to use", {.kind = MESHSYNC_KIND_DECIMAL, .precision = 33, .scale = 29}},
     {"this table", {.kind = MESHSYNC_KIND_DECIMAL, .precision = 37, .scale = 12}}},
    {{"(upgrade to meshsync 0.6)", {.kind = MESHSYNC_KIND_DURATION_NS}},
     {"to use", {.kind = MESHSYNC_KIND_DECIMAL, .precision = 33, .scale = 2}},
     {"this table", {.kind = MESHSYNC_KIND_DECIMAL, .precision = 11, .scale = 2}}}};

bool msy_notice_is(const struct msy_layout *layout)
{
    return layout->key_count > 0 && layout->key[0].type.kind == MESHSYNC_KIND_DURATION_NS &&
           (strcmp(layout->key[0].name, notice_keys[0][0].name) == 0 ||
            strcmp(layout->key[0].name, notice_keys[1][0].name) == 0);
}

meshsync_status msy_notice_add(meshsync_txn *txn, const char *table,
                               const struct msy_layout *layout, struct msy_listing listing,
                               meshsync_error *error)
{
    const bool names_key = msy_layout_find(layout, msy_key_name("key")) != MSY_NAME_ABSENT;
    const meshsync_column *notice_key = notice_keys[names_key];
    bool needed = names_key;
    for (uint32_t i = 0; i < layout->columns_count + layout->key_count; i++) {
        needed = needed || msy_type_is_extended(&layout->columns[i].type);
    }
    if (!needed || listing.rank >= MSY_RANK_UNDONE || layout->form.len > 0) {
        return MESHSYNC_OK;
    }
    /* A program that declares its key, or passes it as bytes, gets past the first notice. But it
     * must set every column to replace an unreadable row, and never sets one named like its key. */
    const meshsync_column unset = {layout->key_count > 0 ? layout->key[0].name : notice_key[1].name,
                                   notice_key[0].type};
    const struct msy_columns columns[] = {{NULL, 0}, {&unset, 1}};
    const struct msy_columns keys[] = {{notice_key, 3}, {notice_key, 1}};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        struct msy_layout *notice = NULL;
        listing.rank = i;
        status = msy_layout_new(layout->alloc, columns[i], keys[i], &notice, error);
        if (status == MESHSYNC_OK) {
            status = msy_records_add_layout(txn, table, notice, listing, error);
            msy_layout_free(notice);
        }
    }
    return status;
}
