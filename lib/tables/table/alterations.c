/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the records that rename and drop columns, and finds those that are in effect. */
#include "table/alterations.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/path_encoding.h"

/* It differs in length from the id of a layout, so earlier releases ignore the records. */
static const char alteration_part[] = "alter";

meshsync_bytes msy_alteration_path(uint8_t out[MESHSYNC_PATH_BYTES_MAX], const char *table,
                                   const uint8_t *id)
{
    meshsync_bytes path = msy_layout_path(out, table, NULL, NULL); /* All parts fit. */
    (void)msy_path_append(out, &path.len, MESHSYNC_PATH_BYTES_MAX, msy_key_name(alteration_part));
    (void)msy_path_append(out, &path.len, MESHSYNC_PATH_BYTES_MAX,
                          msy_bytes(id, MSY_ALTERATION_ID_BYTES));
    return path;
}

bool msy_alteration_path_id(meshsync_bytes rest, uint8_t id[MSY_ALTERATION_ID_BYTES])
{
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    meshsync_bytes part;
    return rest.len <= sizeof scratch && msy_path_next(&rest, scratch, &part) &&
           msy_bytes_equal(part, msy_key_name(alteration_part)) && msy_layout_path_id(rest, id);
}

static bool alteration_is_name(meshsync_bytes name)
{
    return name.len <= MESHSYNC_COLUMN_NAME_BYTES_MAX && msy_utf8_valid(name) &&
           (name.len == 0 || memchr(name.data, 0, name.len) == NULL);
}

bool msy_alteration_read(meshsync_bytes payload, struct msy_alteration *record)
{
    struct msy_cursor cursor;
    return msy_table_record_open(payload, 6, &cursor) &&
           msy_mp_uint(&cursor, &record->generation) && msy_mp_uint(&cursor, &record->sequence) &&
           msy_mp_uint(&cursor, &record->kind) && msy_mp_bin(&cursor, &record->subject) &&
           msy_mp_bin(&cursor, &record->name) && alteration_is_name(record->name) &&
           (record->kind == MSY_ALTER_CANCEL
                ? record->subject.len % MSY_ALTERATION_ID_BYTES == 0
                : record->kind <= MSY_ALTER_NULLABLE && alteration_is_name(record->subject));
}

meshsync_status msy_alteration_write(const struct msy_alteration *record, struct msy_buf *array)
{
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, 6);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, record->generation);
    (void)msy_mp_put_uint(array, record->sequence);
    (void)msy_mp_put_uint(array, record->kind);
    (void)msy_mp_put_bin(array, record->subject);
    (void)msy_mp_put_bin(array, record->name);
    return msy_buf_end(array, start);
}

void msy_alterations_init(struct msy_alterations *all, struct msy_alloc *alloc)
{
    *all = (struct msy_alterations){.alloc = alloc};
    msy_arena_init(&all->arena, alloc);
}

void msy_alterations_fini(struct msy_alterations *all)
{
    msy_free(all->alloc, all->items, all->cap * sizeof *all->items);
    msy_free(all->alloc, (void *)all->texts, all->texts_cap * sizeof *all->texts);
    msy_name_index_fini(&all->ids, all->alloc);
    msy_name_index_fini(&all->texts_index, all->alloc);
    msy_arena_fini(&all->arena);
}

const char *msy_alterations_intern(struct msy_alterations *all, meshsync_bytes text)
{
    const uint32_t at = msy_name_index_find(&all->texts_index, text);
    const uint32_t next = all->texts_index.count;
    if (at != MSY_NAME_ABSENT) {
        return all->texts[at];
    }
    const char *copy = msy_arena_text(&all->arena, text);
    if (copy == NULL ||
        !msy_array_grow(all->alloc, (void *)&all->texts, &all->texts_cap, next + 1, sizeof copy) ||
        msy_name_index_add(&all->texts_index, all->alloc, msy_bytes(copy, text.len), next) !=
            MESHSYNC_OK) {
        return NULL;
    }
    all->texts[next] = copy;
    return copy;
}

meshsync_status msy_alterations_add(struct msy_alterations *all, struct msy_alteration record)
{
    record.subject.data = (const uint8_t *)msy_alterations_intern(all, record.subject);
    record.name.data = (const uint8_t *)msy_alterations_intern(all, record.name);
    if (record.subject.data == NULL || record.name.data == NULL ||
        !msy_array_grow(all->alloc, &all->items, &all->cap, all->count + 1, sizeof record)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    all->items[all->count++] = record;
    return MESHSYNC_OK;
}

/* The order is total, so that all nodes agree even if a client reuses an id. */
static int alteration_order(const void *a, const void *b)
{
    const struct msy_alteration *left = a, *right = b;
    int order = (left->sequence < right->sequence) - (left->sequence > right->sequence);
    order = order != 0 ? order : memcmp(left->id, right->id, sizeof left->id);
    order = order != 0 ? order : (int)left->kind - (int)right->kind;
    order = order != 0 ? order : msy_bytes_compare(left->subject, right->subject);
    return order != 0 ? order : msy_bytes_compare(left->name, right->name);
}

meshsync_status msy_alterations_evaluate(struct msy_alterations *all)
{
    uint32_t kept = 0;
    msy_name_index_fini(&all->ids, all->alloc);
    if (all->count > 1) {
        qsort(all->items, all->count, sizeof *all->items, alteration_order);
    }
    for (uint32_t i = 0; i < all->count; i++) {
        struct msy_alteration *record = &all->items[kept];
        memmove(record, &all->items[i], sizeof *record);
        record->active = !record->omitted;
        const meshsync_status status = msy_name_index_add(
            &all->ids, all->alloc, msy_bytes(record->id, sizeof record->id), kept);
        if (status == MESHSYNC_E_NO_MEMORY) {
            return status;
        }
        kept += status == MESHSYNC_OK; /* Two nodes may have merged the same branch. */
    }
    all->count = kept;
    for (uint32_t i = 0; i < all->count; i++) {
        const struct msy_alteration *record = &all->items[i];
        const bool cancels = record->active && record->kind == MSY_ALTER_CANCEL;
        for (size_t k = 0; cancels && k < record->subject.len; k += sizeof record->id) {
            const uint32_t at = msy_name_index_find(
                &all->ids, msy_bytes(record->subject.data + k, sizeof record->id));
            if (at != MSY_NAME_ABSENT && at > i) {
                all->items[at].active = false;
            }
        }
    }
    return MESHSYNC_OK;
}

bool msy_alterations_has(const struct msy_alterations *all, const uint8_t *id)
{
    return msy_name_index_find(&all->ids, msy_bytes(id, MSY_ALTERATION_ID_BYTES)) !=
           MSY_NAME_ABSENT;
}
