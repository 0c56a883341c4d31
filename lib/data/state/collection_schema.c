/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the properties of collections from their schema records. */
#include "state/collection_schema.h"

#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/digest_sums.h"
#include "leaf/lww_order.h"
#include "log/log.h"
#include "state/rewind.h"
#include "wire/change.h"
#include "wire/msgpack_check.h"

bool msy_schema_field(meshsync_bytes *left, meshsync_bytes *name, meshsync_bytes *type)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, *left);
    if (left->len == 0 || !msy_mp_str(&cursor, name) || !msy_mp_str(&cursor, type)) {
        return false;
    }
    *left = msy_bytes(cursor.at, msy_cursor_left(&cursor));
    return true;
}

/* Parses the columns: [name, type, name, type, ...]. If this release cannot represent one of the
 * columns, all columns are ignored. */
static void schema_fields(struct msy_cursor *cursor, struct msy_schema *schema)
{
    meshsync_bytes name;
    meshsync_bytes type;
    meshsync_bytes raw;
    uint32_t count = 0;
    if (!msy_mp_raw(cursor, &raw)) {
        return;
    }
    struct msy_cursor array;
    msy_cursor_init(&array, raw);
    if (!msy_mp_array(&array, &count) || count % 2 != 0 || count / 2 > MESHSYNC_FIELDS_MAX) {
        return;
    }
    const meshsync_bytes fields = msy_bytes(array.at, msy_cursor_left(&array));
    meshsync_bytes left = fields;
    uint32_t found = 0;
    while (msy_schema_field(&left, &name, &type)) {
        if (name.len == 0 || name.len > MESHSYNC_NAME_BYTES_MAX ||
            type.len > MESHSYNC_FIELD_TYPE_BYTES_MAX || memchr(name.data, 0, name.len) != NULL) {
            return;
        }
        found += 1;
    }
    if (found == count / 2) {
        schema->fields = fields;
        schema->fields_count = found;
    }
}

static uint32_t schema_implied_flags(const struct msy_schema *schema)
{
    return (schema->type == MESHSYNC_MAP ? MSY_SCHEMA_WAS_MAP : 0U) |
           (schema->fields_count > 0 ? MSY_SCHEMA_HAD_FIELDS : 0U);
}

meshsync_status msy_schema_write(const struct msy_schema *schema, struct msy_buf *array)
{
    const uint32_t flags = schema->flags & ~schema_implied_flags(schema);
    const uint32_t count = flags != 0                 ? 10
                           : schema->fields_count > 0 ? 9
                           : schema->born != 0        ? 8
                                                      : 6;
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, count);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, (uint64_t)schema->type);
    (void)msy_mp_put_uint(array, (uint64_t)schema->view);
    (void)msy_mp_put_str(array, msy_key_name(schema->merge_name));
    (void)msy_mp_put_uint(array, schema->merge_version);
    (void)msy_mp_put_uint(array, (uint64_t)schema->priority);
    if (count >= 8) {
        (void)msy_mp_put_uint(array, schema->born);
        (void)msy_mp_put_uint(array, schema->views);
    }
    if (count >= 9) {
        (void)msy_mp_put_array(array, 2 * schema->fields_count);
        (void)msy_buf_append(array, schema->fields.data, schema->fields.len);
    }
    if (count >= 10) {
        (void)msy_mp_put_uint(array, flags);
    }
    return msy_buf_end(array, start);
}

/* The record is [1, type, view, merge name, merge version, priority, born, views, fields, flags].
 * The last four elements are optional. */
bool msy_schema_parse(meshsync_bytes payload, struct msy_schema *schema)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t type = 0;
    uint64_t view = 0;
    uint64_t merge_version = 0;
    uint64_t priority = 0;
    uint64_t views = 0;
    uint64_t flags = 0;
    meshsync_bytes array;
    meshsync_bytes merge = {NULL, 0};
    memset(schema, 0, sizeof *schema);
    if (!msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(&cursor, array);
    if (!msy_mp_array(&cursor, &count) || count < 6 || !msy_mp_uint(&cursor, &version) ||
        version != 1 || !msy_mp_uint(&cursor, &type) || !msy_mp_uint(&cursor, &view) ||
        !msy_mp_str(&cursor, &merge) || merge.len > MESHSYNC_NAME_BYTES_MAX ||
        !msy_mp_uint(&cursor, &merge_version) || merge_version > UINT32_MAX || type > INT16_MAX ||
        view > INT16_MAX) {
        return false;
    }
    schema->type = (int32_t)type;
    schema->view = (int32_t)view;
    schema->merge_version = (uint32_t)merge_version;
    bool known = msy_mp_uint(&cursor, &priority) && priority <= MESHSYNC_PRIORITY_BULK;
    schema->priority = known ? (int32_t)priority : MESHSYNC_PRIORITY_NORMAL;
    if (count >= 8 && (!msy_mp_uint(&cursor, &schema->born) || !msy_mp_uint(&cursor, &views))) {
        schema->born = 0; /* Ignore the element, because a later release may use it differently. */
    } else if (count >= 9) {
        schema_fields(&cursor, schema);
    }
    if (count >= 10 && msy_mp_uint(&cursor, &flags)) {
        schema->flags = (uint32_t)flags;
    }
    schema->flags |= schema_implied_flags(schema);
    schema->views = (uint32_t)views;
    if (merge.len > 0) {
        memcpy(schema->merge_name, merge.data, merge.len);
    }
    return true;
}

/* Reads one of a collection's concurrent schema records. Returns E_NOT_FOUND if the entry is not a
 * schema record. */
static meshsync_status schema_record(struct msy_store_txn *txn, const struct msy_leaf *leaf,
                                     uint32_t index, struct msy_schema *schema,
                                     struct msy_sibling_order *order)
{
    const struct msy_leaf_entry *entry = &leaf->entries[index];
    meshsync_bytes payload;
    memset(order, 0, sizeof *order);
    meshsync_status status = msy_control_payload(txn, entry, &payload);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (entry->kind != MSY_CONTROL_KIND_VALUE || !msy_schema_parse(payload, schema)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    schema->lsn = entry->lsn;
    if (leaf->entries_count > 1) {
        status = msy_control_order(txn, entry, order);
        schema->born = schema->born != 0 ? schema->born : order->hlc;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Ranks a record by how deliberately its settings were chosen. */
static int schema_rank(const struct msy_schema *schema)
{
    if ((schema->flags & MSY_SCHEMA_DROPPED) != 0) {
        return 0;
    }
    if ((schema->flags & MSY_SCHEMA_IMPLICIT) != 0) {
        return schema->view == MESHSYNC_VIEW_LWW ? 1 : 2;
    }
    return 3;
}

/* Chooses among concurrent schema records of a collection. The earliest creation determines the
 * type, so that a later record cannot make the existing data unreadable. All other properties come
 * from the latest of the highest-ranking records that have this type. */
static meshsync_status schema_choose(struct msy_store_txn *txn, const struct msy_leaf *leaf,
                                     struct msy_schema *schema)
{
    struct msy_schema one;
    struct msy_sibling_order order;
    struct msy_sibling_order best;
    bool found = false;
    uint32_t others = 0;
    uint32_t inherited = 0;
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        meshsync_status status = schema_record(txn, leaf, i, &one, &order);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        if (status == MESHSYNC_OK &&
            (!found || one.born < schema->born ||
             (one.born == schema->born && msy_sibling_compare(&order, &best) < 0))) {
            *schema = one;
            best = order;
            found = true;
        }
    }
    for (uint32_t i = 0; i < leaf->entries_count && found && leaf->entries_count > 1; i++) {
        meshsync_status status = schema_record(txn, leaf, i, &one, &order);
        if (status != MESHSYNC_OK) {
            continue;
        }
        const int higher = schema_rank(&one) - schema_rank(schema);
        inherited |= one.flags & MSY_SCHEMA_INHERITED;
        if (one.type != schema->type) {
            const uint32_t bit = one.type <= MESHSYNC_MAP ? 1u << one.type : 1u;
            others |= msy_schema_is_provisional(&one) ? 0 : bit;
        } else if (higher > 0 || (higher == 0 && msy_sibling_compare(&order, &best) > 0)) {
            one.born = schema->born;
            *schema = one;
            best = order;
        }
    }
    schema->others = others;
    schema->records = leaf->entries_count;
    schema->flags |= inherited;
    schema->last_lsn = leaf->last_lsn;
    return found ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* Reads a schema from its stored leaf. If `rewind` is not NULL, the leaf is first rewound to an
 * earlier version. */
static meshsync_status schema_from_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                        meshsync_bytes value, struct msy_rewind *rewind,
                                        struct msy_schema *schema)
{
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    meshsync_status status = msy_leaf_read(&leaf, key, value);
    if (status == MESHSYNC_OK && rewind != NULL) {
        status = msy_rewind(rewind, key, &leaf);
    }
    if (status == MESHSYNC_OK) {
        status = schema_choose(txn, &leaf, schema);
    }
    msy_leaf_fini(&leaf);
    return status;
}

meshsync_bytes msy_schema_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes name)
{
    size_t len = 0;
    (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name("schema"));
    (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, name);
    return msy_bytes(path, len);
}

meshsync_status msy_schema_has_data(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_schema *schema, bool *has)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint64_t dots = 0;
    uint32_t deltas = 0;
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    *has = false;
    meshsync_status status = schema->collection == 0
                                 ? MESHSYNC_OK
                                 : msy_sums_count(txn, space, schema->collection, &dots, &deltas);
    if (status != MESHSYNC_OK || dots == 0) {
        return status;
    }
    /* The count includes counters that were reset, so look for a leaf that is not empty. A drop
     * leaves many empty leaves, so trust the count if the first ones show no counter. */
    enum { EMPTY_LEAVES_MAX = 256 };
    bool counters = false;
    uint64_t empty = 0;
    struct msy_store_each row = {
        .txn = txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_key_state(prefix, space, schema->collection, msy_bytes(NULL, 0)),
        .releases = true};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    while (msy_store_each(&row)) {
        row.status = msy_leaf_read(&leaf, row.key, row.value);
        counters = counters || leaf.has_counter;
        *has = row.status == MESHSYNC_OK &&
               (!msy_leaf_empty(&leaf) || (!counters && ++empty > EMPTY_LEAVES_MAX));
        row.status = *has ? MESHSYNC_E_END : row.status;
    }
    msy_leaf_fini(&leaf);
    return row.status;
}

meshsync_status msy_schema_check_exists(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_schema *schema)
{
    bool has = true;
    const meshsync_status status = (schema->flags & MSY_SCHEMA_DROPPED) != 0
                                       ? msy_schema_has_data(txn, space, schema, &has)
                                       : MESHSYNC_OK;
    return status == MESHSYNC_OK && !has ? MESHSYNC_E_NOT_FOUND : status;
}

/* Fills in the collection's name, and its local number if one has been assigned. */
static meshsync_status schema_name(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                   struct msy_schema *schema)
{
    memset(schema->name, 0, sizeof schema->name);
    memcpy(schema->name, name.data, name.len);
    meshsync_status status = msy_control_number(txn, space, name, &schema->collection);
    if (status == MESHSYNC_E_NOT_FOUND) {
        schema->collection = 0; /* No data was written to the collection yet. */
        status = MESHSYNC_OK;
    }
    return status;
}

const char *msy_schema_type_name(int32_t type)
{
    static const char *const names[] = {"", "register", "counter", "set", "map"};
    return type >= MESHSYNC_REGISTER && type <= MESHSYNC_MAP ? names[type]
                                                             : "collection of another type";
}

meshsync_status msy_schema_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_schema *schema)
{
    return msy_schema_find_past(txn, space, name, NULL, schema);
}

meshsync_status msy_schema_find_past(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                     struct msy_rewind *rewind, struct msy_schema *schema)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint32_t control = 0;
    meshsync_bytes value;
    if (name.len == 0 || name.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_bytes state = msy_key_state(key, space, control, msy_schema_path(path, name));
    status = msy_store_get(txn, MSY_TABLE_STATE, state, &value);
    if (status == MESHSYNC_OK) {
        status = schema_from_leaf(txn, state, value, rewind, schema);
    }
    if (status == MESHSYNC_E_NOT_FOUND && rewind != NULL) {
        /* The collection did not exist at that version, so use its current schema. */
        return msy_schema_find_past(txn, space, name, NULL, schema);
    }
    return status == MESHSYNC_OK ? schema_name(txn, space, name, schema) : status;
}

static uint64_t schema_generation(meshsync_bytes payload)
{
    struct msy_cursor cursor;
    meshsync_bytes array;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t generation = 0;
    if (!msy_control_array(payload, &array)) {
        return 0;
    }
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &version) && version == 1 &&
                   msy_mp_uint(&cursor, &generation)
               ? generation
               : 0;
}

meshsync_status msy_schema_drops(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_schema *schema, uint64_t *drops)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t control = 0;
    meshsync_bytes value;
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    *drops = 0;
    if ((schema->flags & MSY_SCHEMA_AFTER_DROP) == 0) {
        return MESHSYNC_OK;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("layout"));
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(schema->name));
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    const meshsync_bytes state = msy_key_state(key, space, control, msy_bytes(path, len));
    status = status == MESHSYNC_OK ? msy_store_get(txn, MSY_TABLE_STATE, state, &value) : status;
    status = status == MESHSYNC_OK ? msy_leaf_read(&leaf, state, value) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf.entries_count; i++) {
        status = msy_control_payload(txn, &leaf.entries[i], &value);
        const uint64_t generation = status == MESHSYNC_OK ? schema_generation(value) : 0;
        *drops = generation > *drops ? generation : *drops;
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status schema_read_row(const struct msy_control_row *row, void *out)
{
    struct msy_schema *schema = (struct msy_schema *)out;

    if (row->name.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = schema_from_leaf(row->txn, row->key, row->value, NULL, schema);
    return status == MESHSYNC_OK ? schema_name(row->txn, row->space, row->name, schema) : status;
}

bool msy_collection_matches(meshsync_bytes name, meshsync_bytes only)
{
    return only.len > 0 ? msy_bytes_equal(name, only) : !msy_collection_traits(name)->hidden;
}

meshsync_status msy_schema_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_schema *schema)
{
    return msy_control_next(txn, space, "schema", after, schema_read_row, schema);
}

static bool schema_is_dropped(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes value)
{
    uint8_t name[MSY_KEY_BYTES_MAX];
    struct msy_schema schema;
    struct msy_control_row row = {
        .txn = txn, .space = msy_get_be32(key.data), .key = key, .value = value};
    meshsync_bytes rest = {key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES};
    meshsync_bytes word;
    return msy_path_next(&rest, name, &word) && msy_path_next(&rest, name, &row.name) &&
           schema_read_row(&row, &schema) == MESHSYNC_OK && msy_schema_clash(&schema) == 0 &&
           msy_schema_check_exists(txn, row.space, &schema) == MESHSYNC_E_NOT_FOUND;
}

meshsync_status msy_schema_next_live(struct msy_store_txn *txn, uint32_t space,
                                     meshsync_bytes after, struct msy_schema *schema)
{
    static const struct msy_control_kind kind = {"schema", schema_read_row, schema_is_dropped};
    return msy_control_next_of(txn, space, &kind, after, schema);
}
