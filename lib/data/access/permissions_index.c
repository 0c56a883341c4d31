/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, stores and loads the index of a space's access records. */
#include "access/permissions_index.h"

#include <stddef.h>

#include "access/permissions_data.h"
#include "base/dynamic_array.h"

enum {
    INDEX_VERSION = 1,
    INDEX_RECORDS_MIN = 24, /* Fewer records take about a millisecond to read from the log. */
    /* The row may lack records of this cost, and one unit more for every INDEX_LAG_SHARE records.
     * Reading those from the log takes less time than loading the row. */
    INDEX_LAG_COST = 256,
    INDEX_LAG_SHARE = 16,
    INDEX_BYTES_MAX = 15 << 20, /* Fits in a value of the store, and holds 100,000 records. */
    INDEX_ITEM_BYTES_MIN = 16,  /* Every item has an actor. */
    INDEX_FREE_FACTOR = 16      /* The row never takes the last free space. */
};

/* The stored fields of a record, by type. */
#define INDEX_AT(field) offsetof(struct msy_records_entry, field)
static const size_t index_flags[] = {INDEX_AT(revokes),       INDEX_AT(own),      INDEX_AT(signer),
                                     INDEX_AT(stolen),        INDEX_AT(labelled), INDEX_AT(retries),
                                     INDEX_AT(kills_earlier), INDEX_AT(read_key)};
static const size_t index_longs[] = {INDEX_AT(lsn), INDEX_AT(uses), INDEX_AT(time_ms),
                                     INDEX_AT(open_ms)};
static const size_t index_words[] = {
    INDEX_AT(actions),     INDEX_AT(level),       INDEX_AT(from_first),
    INDEX_AT(from_count),  INDEX_AT(seen_first),  INDEX_AT(seen_count),
    INDEX_AT(valid_count), INDEX_AT(kills_first), INDEX_AT(kills_count)};

/* Only a decision has lists. */
static size_t index_words_count(const struct msy_records_entry *record)
{
    return record->type == MSY_RULES_DECISION ? sizeof index_words / sizeof *index_words : 2;
}

static meshsync_bytes index_key(uint8_t key[5], uint32_t space)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_ACCESS_INDEX;
    return msy_bytes(key, 5);
}

/* ---- Writing ---- */

static void index_put_dot(const struct msy_records_dot *dot, struct msy_buf *out)
{
    (void)msy_buf_append(out, &dot->ref.actor, sizeof dot->ref.actor);
    (void)msy_buf_append_varint(out, dot->ref.seq);
    (void)msy_buf_append_be64(out, dot->ref.hash_prefix);
    (void)msy_buf_append_be32(out, dot->index);
}

static void index_put_record(const struct msy_records_entry *record, struct msy_buf *out)
{
    const uint8_t *fields = (const uint8_t *)record;
    uint8_t head[] = {(uint8_t)record->type, record->stated, 0};
    for (size_t i = 0; i < sizeof index_flags / sizeof *index_flags; i++) {
        head[2] |= (uint8_t)(*(const bool *)(fields + index_flags[i]) ? 1u << i : 0u);
    }
    (void)msy_buf_append(out, head, sizeof head);
    index_put_dot(&record->dot, out);
    (void)msy_buf_append(out, record->author, sizeof record->author);
    (void)msy_buf_append(out, record->subject, sizeof record->subject);
    if (record->type == MSY_RULES_DECISION) {
        (void)msy_buf_append(out, record->invite, sizeof record->invite);
    }
    for (size_t i = 0; i < sizeof index_longs / sizeof *index_longs; i++) {
        uint64_t value = 0;
        memcpy(&value, fields + index_longs[i], sizeof value);
        (void)msy_buf_append_varint(out, value);
    }
    for (size_t i = 0; i < index_words_count(record); i++) {
        uint32_t value = 0;
        memcpy(&value, fields + index_words[i], sizeof value);
        (void)msy_buf_append_be32(out, value);
    }
}

meshsync_status msy_records_encode(const struct msy_records *list, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, INDEX_VERSION);
    (void)msy_buf_append_u8(out, (uint8_t)strlen(list->label));
    (void)msy_buf_append(out, list->label, strlen(list->label));
    (void)msy_buf_append_be64(out, list->lsn);
    (void)msy_buf_append_be64(out, list->paths_sum);
    (void)msy_buf_append_be32(out, list->tips_count);
    for (uint32_t i = 0; i < list->tips_count; i++) {
        (void)msy_buf_append(out, &list->tips[i].actor, sizeof list->tips[i].actor);
        (void)msy_buf_append_varint(out, list->tips[i].seq);
        (void)msy_buf_append(out, list->tips[i].hash, sizeof list->tips[i].hash);
    }
    (void)msy_buf_append_be32(out, list->kills_count);
    for (uint32_t i = 0; i < list->kills_count; i++) {
        index_put_dot(&list->kills[i], out);
    }
    (void)msy_buf_append_be32(out, list->records_count);
    for (uint32_t i = 0; i < list->records_count; i++) {
        index_put_record(&list->records[i], out);
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_perms_save(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                               bool *wrote)
{
    struct msy_records *list = &perms->source;
    struct msy_buf row;
    uint8_t key[5];
    if (list->records_count < INDEX_RECORDS_MIN ||
        list->cost <= list->saved_cost + INDEX_LAG_COST + list->records_count / INDEX_LAG_SHARE) {
        return MESHSYNC_OK;
    }
    list->saved_cost = list->cost;
    msy_buf_init(&row, list->alloc, INDEX_BYTES_MAX);
    meshsync_status status = msy_records_encode(list, &row);
    if (status == MESHSYNC_OK && msy_store_free_bytes(txn) / INDEX_FREE_FACTOR > row.len) {
        status = msy_store_put(txn, MSY_TABLE_NAMES, index_key(key, space), msy_buf_bytes(&row),
                               MSY_PUT_ANY);
        *wrote = *wrote || status == MESHSYNC_OK;
    }
    msy_buf_fini(&row);
    return status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_STORE_FULL ? MESHSYNC_OK : status;
}

void msy_perms_share_saved(struct msy_perms *perms, const struct msy_perms *other)
{
    if (other->source.saved_cost <= perms->source.cost) {
        perms->source.saved_cost = other->source.saved_cost;
    }
}

/* ---- Reading ---- */

static bool index_get_dot(struct msy_cursor *in, struct msy_records_dot *dot)
{
    return msy_cursor_copy(in, &dot->ref.actor, sizeof dot->ref.actor) &&
           msy_cursor_varint(in, &dot->ref.seq) && msy_cursor_be64(in, &dot->ref.hash_prefix) &&
           msy_cursor_be32(in, &dot->index);
}

static bool index_get_record(struct msy_cursor *in, const struct msy_records *list,
                             struct msy_records_entry *record)
{
    uint8_t *fields = (uint8_t *)record;
    const uint8_t *head = msy_cursor_take(in, 3);
    if (head == NULL || head[0] < MSY_RULES_DECISION || head[0] > MSY_RULES_MEMBER) {
        return false;
    }
    *record = (struct msy_records_entry){.type = (enum msy_rules_type)head[0], .stated = head[1]};
    for (size_t i = 0; i < sizeof index_flags / sizeof *index_flags && head[2] != 0; i++) {
        *(bool *)(fields + index_flags[i]) = (head[2] >> i & 1) != 0;
    }
    bool good = index_get_dot(in, &record->dot) &&
                msy_cursor_copy(in, record->author, sizeof record->author) &&
                msy_cursor_copy(in, record->subject, sizeof record->subject) &&
                (record->type != MSY_RULES_DECISION ||
                 msy_cursor_copy(in, record->invite, sizeof record->invite));
    for (size_t i = 0; i < sizeof index_longs / sizeof *index_longs && good; i++) {
        uint64_t value = 0;
        good = msy_cursor_varint(in, &value);
        memcpy(fields + index_longs[i], &value, sizeof value);
    }
    for (size_t i = 0; i < index_words_count(record) && good; i++) {
        uint32_t value = 0;
        good = msy_cursor_be32(in, &value);
        memcpy(fields + index_words[i], &value, sizeof value);
    }
    return good && (uint64_t)record->from_first + record->from_count <= list->tips_count &&
           (uint64_t)record->seen_first + record->seen_count + record->valid_count <=
               list->tips_count &&
           (uint64_t)record->kills_first + record->kills_count <= list->kills_count;
}

/* Reads the length of an array, and allocates the array. */
static meshsync_status index_get_array(struct msy_cursor *in, struct msy_alloc *alloc, void *array,
                                       uint32_t *count, uint32_t *cap, size_t item_bytes)
{
    if (!msy_cursor_be32(in, count) || *count > msy_cursor_left(in) / INDEX_ITEM_BYTES_MIN) {
        return MESHSYNC_E_PROTOCOL;
    }
    return msy_array_grow(alloc, array, cap, *count + 1, item_bytes) ? MESHSYNC_OK
                                                                     : MESHSYNC_E_NO_MEMORY;
}

meshsync_status msy_records_decode(meshsync_bytes bytes, struct msy_records *list)
{
    struct msy_cursor in;
    uint8_t version = 0, len = 0;
    msy_cursor_init(&in, bytes);
    if (!msy_cursor_u8(&in, &version) || version != INDEX_VERSION || !msy_cursor_u8(&in, &len) ||
        len >= sizeof list->label || !msy_cursor_copy(&in, list->label, len) ||
        !msy_cursor_be64(&in, &list->lsn) || !msy_cursor_be64(&in, &list->paths_sum)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = index_get_array(&in, list->alloc, &list->tips, &list->tips_count,
                                             &list->tips_cap, sizeof *list->tips);
    for (uint32_t i = 0; i < list->tips_count && status == MESHSYNC_OK; i++) {
        struct msy_tip *tip = &list->tips[i];
        if (!msy_cursor_copy(&in, &tip->actor, sizeof tip->actor) ||
            !msy_cursor_varint(&in, &tip->seq) ||
            !msy_cursor_copy(&in, tip->hash, sizeof tip->hash)) {
            status = MESHSYNC_E_PROTOCOL;
        }
    }
    if (status == MESHSYNC_OK) {
        status = index_get_array(&in, list->alloc, &list->kills, &list->kills_count,
                                 &list->kills_cap, sizeof *list->kills);
    }
    for (uint32_t i = 0; i < list->kills_count && status == MESHSYNC_OK; i++) {
        status = index_get_dot(&in, &list->kills[i]) ? status : MESHSYNC_E_PROTOCOL;
    }
    if (status == MESHSYNC_OK) {
        status = index_get_array(&in, list->alloc, &list->records, &list->records_count,
                                 &list->records_cap, sizeof *list->records);
    }
    for (uint32_t i = 0; i < list->records_count && status == MESHSYNC_OK; i++) {
        status = index_get_record(&in, list, &list->records[i]) ? status : MESHSYNC_E_PROTOCOL;
    }
    return status;
}

/* A repair may have cut the log, whose positions other changes have taken since. */
static meshsync_status index_check_log(const struct msy_records *list, struct msy_store_txn *txn)
{
    const struct msy_records_entry *last = NULL;
    struct msy_record record;
    for (uint32_t i = 0; i < list->records_count; i++) {
        last = last == NULL || list->records[i].lsn > last->lsn ? &list->records[i] : last;
    }
    if (last == NULL) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const meshsync_status status = msy_history_record_raw(txn, last->lsn, &record);
    return status == MESHSYNC_OK && msy_get_be64(record.hash) != last->dot.ref.hash_prefix
               ? MESHSYNC_E_NOT_FOUND
               : status;
}

meshsync_status msy_records_load(struct msy_records *list, struct msy_store_txn *txn,
                                 uint32_t space)
{
    uint8_t key[5];
    meshsync_bytes row;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, index_key(key, space), &row);
    status = status == MESHSYNC_OK ? msy_records_decode(row, list) : status;
    status = status == MESHSYNC_OK ? index_check_log(list, txn) : status;
    if (status != MESHSYNC_OK) {
        list->records_count = list->tips_count = list->kills_count = 0;
        list->lsn = list->paths_sum = 0;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : status;
}
