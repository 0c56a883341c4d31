/* SPDX-License-Identifier: Apache-2.0 */
/* The hash indexes of plans that are used repeatedly. An index holds the used columns of its rows
 * while memory is plentiful. It holds only the keys of the other rows, which a cursor looks up. */
#include <string.h>

#include "sql/sql.h"

enum {
    INDEX_MEMORY_SHARE = 4, /* Columns are held until the query uses 1/4 of its memory limit. */
    /* Bounds the work for long rows, which cost as much to hold as to look up. */
    INDEX_BYTES_PER_LOOKUP = 2048,
    INDEX_STEPS_PER_CHECK = 1 << 16
};

/* Precedes each tuple in sql_index.rows. A row is named by the position of its tuple. */
struct __attribute__((packed)) index_slot {
    uint64_t hash;
    uint32_t next; /* The following row with this hash, or 0. While adding, the previous row. */
    uint32_t part;
};

static struct index_slot *index_slot(const struct sql_index *index, uint32_t row)
{
    return (struct index_slot *)(index->rows.data + row) - 1;
}

static bool index_may_hold(const struct sql_query *query)
{
    return query->bytes < query->bytes_max / INDEX_MEMORY_SHARE;
}

static bool index_add(struct sql_index *index, uint64_t hash, struct sql_place place)
{
    const struct index_slot slot = {hash, index->last, place.part};
    index->last = (uint32_t)(index->rows.len + sizeof slot);
    index->count++;
    return sql_append(&index->rows, &slot, sizeof slot) &&
           sql_append(&index->rows, place.tuple, msy_tuple_head(place.tuple).size);
}

static bool index_add_key(struct sql_index *index, uint64_t hash, uint32_t part, meshsync_bytes key)
{
    uint8_t tuple[MSY_TUPLE_HEAD_BYTES + sizeof(struct sql_path)];
    const struct msy_tuple_head head = {.size = (uint16_t)(MSY_TUPLE_HEAD_BYTES + key.len),
                                        .key_len = (uint16_t)key.len & 0x7fffu};
    memcpy(tuple, &head, sizeof head);
    memcpy(tuple + sizeof head, key.data, key.len);
    return index_add(index, hash, (struct sql_place){tuple, part});
}

/* Returns the bucket that has the first row with a hash, or else an empty one. */
static uint32_t *index_bucket(const struct sql_index *index, uint64_t hash, uint64_t *steps)
{
    const uint64_t mixed = (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    uint32_t at = (uint32_t)((mixed >> 32) * index->buckets_count >> 32);
    while (index->buckets[at] != 0 && index_slot(index, index->buckets[at])->hash != hash) {
        at = at + 1 < index->buckets_count ? at + 1 : 0;
        ++*steps;
    }
    return &index->buckets[at];
}

/* Rows with one hash stay in the order of the scan, which the plan may have promised. */
static bool index_link(struct sql_query *query, struct sql_index *index)
{
    uint64_t steps = 0;
    index->buckets_count = index->count + index->count / 2 + 1;
    index->buckets = sqlite3_malloc64(index->buckets_count * sizeof *index->buckets);
    if (index->buckets == NULL) {
        return false;
    }
    memset(index->buckets, 0, index->buckets_count * sizeof *index->buckets);
    for (uint32_t row = index->last; row != 0;) {
        struct index_slot *slot = index_slot(index, row);
        uint32_t *bucket = index_bucket(index, slot->hash, &steps);
        const uint32_t previous = slot->next;
        slot->next = *bucket;
        *bucket = row;
        row = previous;
        if (++steps > INDEX_STEPS_PER_CHECK) {
            steps = 0;
            if (!sql_alive(query)) {
                return false;
            }
        }
    }
    return true;
}

uint32_t sql_index_find(const struct sql_index *index, uint64_t hash)
{
    uint64_t unused = 0;
    return *index_bucket(index, hash, &unused);
}

struct sql_place sql_index_take(const struct sql_index *index, uint32_t *row)
{
    const struct index_slot *slot = index_slot(index, *row);
    const struct sql_place place = {(const uint8_t *)(slot + 1), slot->part};
    *row = slot->next;
    if (*row != 0) { /* The matches are scattered, and SQLite has work for the meantime. */
        __builtin_prefetch(index_slot(index, *row));
        __builtin_prefetch(index->rows.data + *row + sizeof *slot);
    }
    return place;
}

void sql_index_free(struct sql_index *index)
{
    sqlite3_free(index->rows.data);
    sqlite3_free(index->buckets);
}

/* ---- By the values of equalities ---- */

static uint64_t index_combine(struct sql_query *query, uint64_t hash, const struct sql_term *term,
                              struct sql_value value)
{
    return hash * UINT64_C(0x9e3779b97f4a7c15) + sql_hash(query, value, term->collation);
}

uint64_t sql_index_hash(struct sql_query *query, const struct sql_plan *plan,
                        sqlite3_value **values)
{
    uint64_t hash = 0;
    for (int i = 0; i < plan->terms_count; i++) {
        if (sql_is_equality(plan->terms[i].op)) {
            hash = index_combine(query, hash, &plan->terms[i], sql_of_sqlite(values[i]));
        }
    }
    return hash;
}

/* Adds a regular row, or else the row that was just read. */
static bool index_add_row(struct sql_table *table, struct sql_plan *plan, struct sql_place place,
                          struct sql_buffer *room)
{
    struct sql_query *query = table->query;
    uint64_t hash = 0;
    for (int i = 0; i < plan->terms_count; i++) {
        const struct sql_term *term = &plan->terms[i];
        struct sql_value value;
        if (!sql_is_equality(term->op)) {
            continue;
        }
        if (!(place.tuple != NULL ? sql_tuple_value(plan->picks, &place, term->column, room, &value)
                                  : sql_row_value(table, term->column, room, &value))) {
            return false;
        }
        hash = index_combine(query, hash, term, value);
    }
    if (place.tuple == NULL) {
        return index_add_key(&plan->by_values, hash, place.part, sql_path_bytes(&query->row.path));
    }
    return index_may_hold(query)
               ? index_add(&plan->by_values, hash, place)
               : index_add_key(&plan->by_values, hash, place.part, msy_tuple_key(place.tuple));
}

bool sql_index_values(struct sql_table *table, struct sql_plan *plan)
{
    struct sql_query *query = table->query;
    struct sql_reader reader = {.scan = NULL};
    struct sql_buffer room = {.data = NULL};
    bool good = true;
    for (struct sql_place place = {.part = 0}; good && place.part < table->parts_count;
         place.part++) {
        sql_select_part(table, place.part);
        good = sql_reader_open(&reader, table, plan, NULL);
        while (good && sql_reader_next(&reader, table, &place.tuple)) {
            good = index_add_row(table, plan, place, &room);
        }
        good = good && query->status == MESHSYNC_OK && !query->again;
    }
    sql_reader_free(&reader);
    sqlite3_free(room.data);
    return good && index_link(query, &plan->by_values);
}

/* ---- By key ---- */

/* Returns true if it has added all rows. A failure is left to the lookup that meets it. */
static bool index_add_keys(struct sql_reader *reader, struct sql_plan *plan, uint32_t part)
{
    struct sql_index *index = &plan->by_key;
    const struct sql_query *query = reader->picks->table->query;
    bool good = true;
    while (good && reader->batch->status == MESHSYNC_OK) {
        good = index_may_hold(query) && index->rows.len / INDEX_BYTES_PER_LOOKUP < plan->lookups &&
               sql_reader_fill(reader, NULL);
        for (; good && reader->next != reader->end;
             reader->next += msy_tuple_head(reader->next).size) {
            good = index_add(index, sql_hash_bytes(msy_tuple_key(reader->next)) + part,
                             (struct sql_place){reader->next, part});
        }
    }
    return good && reader->batch->status == MESHSYNC_E_END;
}

bool sql_index_keys(struct sql_table *table, struct sql_plan *plan)
{
    struct sql_query *query = table->query;
    struct sql_reader reader = {.scan = NULL};
    plan->has_all_keys = true;
    for (uint32_t part = 0; plan->has_all_keys && part < table->parts_count; part++) {
        sql_select_part(table, part);
        plan->has_all_keys =
            sql_reader_open(&reader, table, plan, NULL) && index_add_keys(&reader, plan, part);
    }
    sql_reader_free(&reader);
    return sql_alive(query) && index_link(query, &plan->by_key);
}

const uint8_t *sql_index_get(const struct sql_index *index, uint32_t part, meshsync_bytes key)
{
    for (uint32_t row = sql_index_find(index, sql_hash_bytes(key) + part); row != 0;) {
        const struct sql_place place = sql_index_take(index, &row);
        const meshsync_bytes found = msy_tuple_key(place.tuple);
        if (place.part == part && found.len == key.len &&
            memcmp(found.data, key.data, key.len) == 0) {
            return place.tuple;
        }
    }
    return NULL;
}
