/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the records of categories. They are data and not part of a layout, because an
 * erasure cannot destroy a control record (docs/internals/table-format.md). */
#include <stdio.h>

#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "table/form.h"
#include "table/handle.h"
#include "table/row_encoding.h"

meshsync_bytes msy_category_path(const char *run, uint32_t index,
                                 uint8_t path[MESHSYNC_PATH_BYTES_MAX])
{
    char key[MSY_RUN_BYTES_MAX + sizeof "/12345678"];
    size_t len = 0;
    (void)snprintf(key, sizeof key, "%s/%06x", run, (unsigned)index);
    (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name(key)); /* It fits. */
    return msy_bytes(path, len);
}

/* ---- Reading ---- */

/* Only an erasure removes a record, so the current state also serves earlier versions. */
struct category_source {
    struct msy_view view;
    meshsync_txn *txn; /* Its uncommitted records count too. May be NULL. */
};

/* Call category_close() in either case. */
static meshsync_status category_open(const meshsync_table *table, struct msy_store_txn *store,
                                     meshsync_txn *txn, struct category_source **out)
{
    struct category_source *from = *out = msy_new(table->catalog.alloc, sizeof *from);
    if (from == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    from->txn = txn != NULL && txn->hooks != NULL ? txn : NULL;
    const meshsync_status status = msy_view_init(&from->view, table->catalog.alloc, store, NULL,
                                                 msy_space_in(store, table->space->number), NULL);
    from->view.brief = true;
    return status;
}

static void category_close(struct category_source *from)
{
    if (from != NULL) {
        msy_view_fini(&from->view);
        msy_free(from->view.alloc, from, sizeof *from);
    }
}

/* Returns E_NOT_FOUND if the record was erased or is malformed. */
static meshsync_status category_get(struct category_source *from, meshsync_bytes path,
                                    meshsync_bytes *record, bool *pending)
{
    const meshsync_bytes collection = msy_key_name(MSY_CATEGORIES);
    struct msy_intent intent;
    meshsync_entry entry = {.kind = 0};
    meshsync_status status = from->txn != NULL
                                 ? msy_txn_rows_find(from->txn, collection, path, &intent)
                                 : MESHSYNC_E_NOT_FOUND;
    *pending = status == MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        msy_value_decode(intent.payload, &entry.value);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_view_exact(&from->view, collection, path, &entry, NULL);
    }
    *record = entry.value.bytes;
    return status == MESHSYNC_OK && (entry.value.type != MESHSYNC_VALUE_BYTES || record->len == 0)
               ? MESHSYNC_E_NOT_FOUND
               : status;
}

/* Adds a record to its dictionary. Returns E_NOT_FOUND if it is malformed. */
static meshsync_status category_take(struct msy_form *form, const struct msy_category_run *run,
                                     uint32_t index, meshsync_bytes record, uint32_t *at)
{
    struct msy_categories *list = run->list;
    const uint32_t count = list->count;
    const bool spare = record.data[0] == MSY_RECORD_SPARE;
    struct msy_cursor cursor;
    meshsync_cell cell;
    msy_cursor_init(&cursor, msy_bytes(record.data + 1, record.len - 1));
    list->arena = &form->arena;
    meshsync_status status = msy_cell_decode(&cursor, &run->type, &form->added, &cell);
    status = status == MESHSYNC_OK ? msy_categories_find(list, &cell, true, at) : status;
    msy_arena_reset(&form->added);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_TYPE ? MESHSYNC_E_NOT_FOUND : status;
    }
    struct msy_category *item = &list->items[*at];
    item->spare = spare && (*at == count || item->spare);
    item->run = run->name;
    item->index = index;
    form->category_bytes += *at == count ? 1 + item->value.len : 0;
    return MESHSYNC_OK;
}

static meshsync_status category_read_run(struct msy_form *form, struct category_source *from,
                                         const struct msy_category_run *run, bool replaces)
{
    struct msy_categories *list = run->list;
    meshsync_status status = MESHSYNC_OK;
    if (replaces) {
        for (uint32_t i = 0; i < list->count; i++) {
            form->category_bytes -= 1 + list->items[i].value.len;
        }
        list->recorded = list->lost = 0;
        list->disordered = false;
        status = msy_categories_revert(list);
    }
    const uint32_t earlier = list->count;
    uint32_t known = 0, last = 0; /* Of the earlier categories that the run has too. */
    bool agrees = true;
    for (uint32_t i = 0; i < run->count && status == MESHSYNC_OK; i++) {
        uint8_t path[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes record;
        bool pending = false;
        uint32_t at = MSY_NAME_ABSENT;
        status = category_get(from, msy_category_path(run->name, i, path), &record, &pending);
        status = status == MESHSYNC_OK ? category_take(form, run, i, record, &at) : status;
        list->lost += status == MESHSYNC_E_NOT_FOUND;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        if (at < earlier) {
            agrees = agrees && (known++ == 0 || at > last);
            last = at;
        }
    }
    /* Of two concurrent orders, one must contain the other. */
    if (status != MESHSYNC_OK || !list->ordered || earlier == 0 ||
        (agrees && list->count == earlier)) {
        return status;
    }
    list->disordered |= !agrees || known < earlier;
    return list->disordered ? status : category_read_run(form, from, run, true);
}

meshsync_status msy_form_fill(struct msy_form *form, const meshsync_table *table,
                              struct msy_store_txn *store, meshsync_txn *txn, meshsync_error *error)
{
    struct category_source *from = NULL;
    if (form->runs == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = category_open(table, store, txn, &from);
    for (const struct msy_category_run *run = form->runs; run != NULL && status == MESHSYNC_OK;
         run = run->next) {
        status = category_read_run(form, from, run, run->replaces);
    }
    category_close(from);
    msy_form_settle(form);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "reading categories: %s", meshsync_strerror(status));
}

/* ---- Writing ---- */

static meshsync_status category_put(struct msy_categories *list, const struct msy_category *item,
                                    meshsync_txn *txn, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                .collection = msy_key_name(MSY_CATEGORIES),
                                .path = msy_category_path(item->run, item->index, path)};
    struct msy_buf *out = &list->scratch;
    msy_buf_reset(out);
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, !list->ordered                ? MSY_RECORD_UNORDERED
                                 : item->spare && !item->taken ? MSY_RECORD_SPARE
                                                               : MSY_RECORD_ORDERED);
    (void)msy_buf_append(out, item->value.data, item->value.len);
    if (msy_buf_end(out, start) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = msy_buf_bytes(out)};
    const meshsync_status status = msy_txn_encode(txn, &value, &intent.payload, error);
    return status == MESHSYNC_OK ? msy_txn_add(txn, &intent, error) : status;
}

/* Names the run of a list's new categories. The name is random, because an undo lets the numbers of
 * parts repeat, and a hash would let a reader confirm a guess of an erased value. */
static meshsync_status category_name_run(struct msy_form *form, struct msy_categories *list,
                                         const meshsync_table *table, meshsync_error *error)
{
    const struct msy_entropy *entropy = &table->space->node->entropy;
    uint8_t random[MSY_RUN_RANDOM_BYTES];
    char hex[2 * sizeof random + 1], name[MSY_RUN_BYTES_MAX + 1];
    entropy->fill(entropy->user, random, sizeof random);
    msy_hex_encode(hex, random, sizeof random);
    (void)snprintf(name, sizeof name, "%s/%s", table->name, hex);
    const char *run = msy_arena_text(&form->arena, msy_key_name(name));
    if (run == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    for (uint32_t i = list->recorded; i < list->count; i++) {
        list->items[i].run = run;
        list->items[i].index = i - list->recorded;
    }
    return meshsync_collection_ensure((meshsync_space *)table->space->handle, MSY_CATEGORIES,
                                      MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0, error);
}

uint32_t msy_form_unstored(const struct msy_form *form)
{
    uint32_t count = 0;
    for (const struct msy_categories *list = form->categories; list != NULL; list = list->next) {
        count += list->count - list->recorded - list->stored;
    }
    return count;
}

meshsync_status msy_form_store_new(struct msy_form *form, const meshsync_table *table,
                                   meshsync_txn *txn, uint32_t ahead, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t left = ahead > 0 ? ahead : UINT32_MAX;
    for (struct msy_categories *list = form->categories; list != NULL; list = list->next) {
        uint32_t at = list->recorded + list->stored;
        if (status == MESHSYNC_OK && at < list->count && list->items[at].run == NULL) {
            status = category_name_run(form, list, table, error);
        }
        for (; at < list->count && left > 0 && status == MESHSYNC_OK; at++, left--) {
            status = category_put(list, &list->items[at], txn, error);
            list->stored += ahead > 0;
        }
    }
    return status;
}

meshsync_status msy_form_store_taken(struct msy_form *form, const meshsync_table *table,
                                     meshsync_txn *txn, meshsync_error *error)
{
    struct category_source *from = NULL;
    struct msy_store_txn *store = NULL;
    meshsync_status status = msy_node_begin_read(table->space->node, &store, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = category_open(table, store, txn, &from);
    for (struct msy_categories *list = form->categories; list != NULL; list = list->next) {
        for (uint32_t i = 0; list->ordered && i < list->recorded && status == MESHSYNC_OK; i++) {
            struct msy_category *item = &list->items[i];
            uint8_t path[MESHSYNC_PATH_BYTES_MAX];
            meshsync_bytes record;
            bool pending = false;
            if (!item->taken) {
                continue;
            }
            status = category_get(from, msy_category_path(item->run, item->index, path), &record,
                                  &pending);
            if (status == MESHSYNC_OK && record.data[0] == MSY_RECORD_SPARE) {
                status = category_put(list, item, txn, error);
            } else if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
                item->spare = item->taken = pending; /* The transaction may still be aborted. */
                status = MESHSYNC_OK;
            } else {
                (void)msy_fail(error, status, "reading categories: %s", meshsync_strerror(status));
            }
        }
    }
    category_close(from);
    msy_node_end_read(store);
    return status;
}
