/* SPDX-License-Identifier: Apache-2.0 */
/* Merges rows cell by cell. The members of objects are copied as stored. See cells.h. */
#include "ml/branch/cells.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"

/* These digests differ only in a table without columns. */
enum { CELL_MISSING = 0, CELL_NULL = 1 };
enum { CELL_UNKNOWN = 2 }; /* In a base. It differs from every value. */

/* ---- Objects ---- */

static bool packed_take(meshsync_bytes *rest, uint64_t len, meshsync_bytes *taken)
{
    if (len > rest->len) {
        return false;
    }
    *taken = msy_bytes(rest->data, (size_t)len);
    *rest = msy_bytes(rest->data + len, rest->len - (size_t)len);
    return true;
}

/* Reads a msgpack header with its data, and adds the number of nested values to `pending`. */
static bool packed_head(meshsync_bytes *rest, meshsync_bytes *data, uint64_t *pending)
{
    /* For the formats 0xc0 to 0xdf: the bytes of the length, and the bytes that it omits. */
    static const uint8_t widths[32] = {[4] = 1, 2, 4, 1, 2, 4, [25] = 1, 2, 4, 2, 4, 2, 4};
    static const uint8_t fixed[32] = {[7] = 1, 1, 1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17};
    if (!packed_take(rest, 1, data)) {
        return false;
    }
    const uint8_t first = data->data[0];
    const size_t format = (first & 0xe0) == 0xc0 ? first & 0x1fU : 0;
    const bool is_map = (first & 0xf0) == 0x80 || format >= 30;
    const bool nests = (first & 0xe0) == 0x80 || format >= 28;
    uint64_t number = (first & 0xc0) == 0x80 ? first & (nests ? 0x0fU : 0x1fU) : 0;
    if (!packed_take(rest, widths[format], data)) {
        return false;
    }
    for (size_t i = 0; i < data->len; i++) {
        number = number << 8 | data->data[i];
    }
    *pending += nests ? number << is_map : 0;
    return packed_take(rest, nests ? 0 : number + fixed[format], data);
}

static bool packed_value(meshsync_bytes *rest, meshsync_bytes *value, meshsync_bytes *data)
{
    *value = *rest;
    for (uint64_t pending = 1; pending > 0; pending--) {
        if (!packed_head(rest, data, &pending)) {
            return false;
        }
    }
    value->len -= rest->len;
    return true;
}

bool msy_cells_is_map(const meshsync_value *value)
{
    return value->type == MESHSYNC_VALUE_MSGPACK && value->bytes.len > 0 &&
           ((value->bytes.data[0] & 0xf0) == 0x80 || (value->bytes.data[0] & 0xfe) == 0xde);
}

/* Counts the members, and fills row->cells unless it is NULL. Returns false for no object. */
static bool object_members(struct msy_cells_row *row)
{
    meshsync_bytes rest = row->item.entry.value.bytes, data;
    struct msy_json_span text = {(const char *)rest.data, rest.len}, key, value;
    const bool is_json = row->item.entry.value.type == MESHSYNC_VALUE_JSON;
    uint64_t halves = 0;
    row->count = 0;
    if (rest.len == 0 || (is_json ? !msy_json_valid(&text, MSY_JSON_DEPTH_MAX) || text.at[0] != '{'
                                  : !msy_cells_is_map(&row->item.entry.value) ||
                                        !packed_head(&rest, &data, &halves))) {
        return false;
    }
    for (; is_json ? msy_json_next(&text, &key, &value) : row->count < halves / 2; row->count++) {
        struct msy_cells_cell cell = {.id = 0};
        if (is_json) {
            cell.key = msy_bytes(key.at, key.len);
            cell.value = msy_bytes(value.at, value.len);
        } else if (!packed_value(&rest, &cell.key, &cell.name) ||
                   !packed_value(&rest, &cell.value, &data)) {
            return false;
        }
        if (row->cells != NULL) {
            row->cells[row->count] = cell;
        }
    }
    return true;
}

static meshsync_status object_decode(const struct msy_cells_row *row, struct msy_side *reader,
                                     const struct msy_cells_cell *member, meshsync_cell *cell)
{
    const meshsync_bytes parts[] = {row->item.path->parts[0], member->name};
    const meshsync_sibling field = {
        .value = {.type = row->item.entry.value.type, .bytes = member->value}};
    meshsync_table_row read = {.size = sizeof read};
    const meshsync_status status =
        meshsync_table_decode(reader->table, reader->snapshot, &(meshsync_path){parts, 2}, &field,
                              &read, reader->call->error);
    *cell = meshsync_cell_null(NULL);
    for (size_t i = 0; status == MESHSYNC_OK && i < read.cells_count; i++) {
        *cell = msy_side_is_null(&read.cells[i]) ? *cell : read.cells[i];
    }
    return status == MESHSYNC_E_INVALID || status == MESHSYNC_E_LIMIT ? MESHSYNC_E_TYPE : status;
}

/* The recursion is limited by MESHSYNC_DEPTH_MAX. */
static bool cell_fits_json(const meshsync_cell *cell)
{
    bool fits = cell->type.dims_count == 0 && isfinite(cell->real) &&
                (cell->type.kind <= MESHSYNC_KIND_STR || cell->type.kind == MESHSYNC_KIND_JSON);
    for (size_t i = 0; fits && cell->type.lists > 0 && i < cell->items_count; i++) {
        fits = cell_fits_json(&cell->items[i]);
    }
    return fits;
}

/* ---- Splitting ---- */

static uint64_t cell_digest(const struct msy_cells_row *row, const meshsync_cell *cell)
{
    return !msy_side_is_null(cell) ? msy_side_hash_cell(msy_side_hash_path(row->item.path), cell)
           : row->is_object        ? CELL_NULL
                                   : CELL_MISSING;
}

static meshsync_status cells_of_member(struct msy_cells_row *row, struct msy_side *reader,
                                       struct msy_cells_cell *member)
{
    const bool is_json = row->item.entry.value.type == MESHSYNC_VALUE_JSON;
    meshsync_cell cell;
    if (is_json) {
        char *name = msy_ml_arena_alloc(&row->arena, member->key.len + 1);
        if (name == NULL) {
            return msy_ml_no_memory(reader->call->error);
        }
        member->name.data = (const uint8_t *)name;
        if (!msy_json_decode(
                (struct msy_json_span){(const char *)member->key.data, member->key.len}, name,
                &member->name.len)) {
            return MESHSYNC_E_TYPE;
        }
    }
    const meshsync_status status = object_decode(row, reader, member, &cell);
    member->id = msy_side_hash(0, member->name);
    member->digest = status == MESHSYNC_OK
                         ? cell_digest(row, &cell)
                         : msy_side_hash(msy_side_hash_path(row->item.path), member->value);
    row->is_beyond_json |= !is_json && (status != MESHSYNC_OK || !cell_fits_json(&cell));
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

static int cells_order(const void *a, const void *b)
{
    const struct msy_cells_cell *left = a, *right = b;
    return (left->id > right->id) - (left->id < right->id);
}

meshsync_status msy_cells_split(struct msy_cells_row *row, struct msy_side *reader, bool own)
{
    const meshsync_entry *entry = &row->item.entry;
    meshsync_table_row typed = {.cells_count = 0};
    meshsync_status status = MESHSYNC_OK;
    if (reader->type != MESHSYNC_REGISTER || entry->kind != MSY_SIDE_VALUE ||
        (entry->siblings_count > 1 && entry->value.reserved == MESHSYNC_MERGE_MISSING)) {
        return MESHSYNC_OK;
    }
    row->is_object = object_members(row);
    if (!row->is_object) {
        status = msy_side_row(reader, &row->item, own, &typed);
        row->count = typed.cells_count;
    }
    row->cells = msy_ml_arena_alloc(&row->arena, (row->count + 1) * sizeof *row->cells);
    if (row->cells == NULL) {
        return msy_ml_no_memory(reader->call->error);
    }
    row->is_row = row->is_object ? object_members(row) : typed.is_row != 0;
    for (size_t i = 0; i < typed.cells_count; i++) {
        const meshsync_bytes name = meshsync_bytes_of(typed.cells[i].name);
        uint8_t *copy = msy_ml_arena_alloc(&row->arena, name.len + 1);
        if (copy == NULL) {
            return msy_ml_no_memory(reader->call->error);
        }
        row->cells[i].name = msy_bytes(memcpy(copy, name.data, name.len), name.len);
        row->cells[i].id = msy_side_hash(0, name);
        row->cells[i].digest = cell_digest(row, &typed.cells[i]);
    }
    for (size_t i = 0; row->is_object && i < row->count && status == MESHSYNC_OK; i++) {
        status = cells_of_member(row, reader, &row->cells[i]);
    }
    qsort(row->cells, row->count, sizeof *row->cells, cells_order);
    for (size_t i = 1; i < row->count; i++) {
        row->is_row = row->is_row && row->cells[i - 1].id != row->cells[i].id;
    }
    row->is_row = row->is_row && status == MESHSYNC_OK;
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

/* ---- Choosing ---- */

static const struct msy_cells_cell *cells_find(const struct msy_cells_row *row, uint64_t id)
{
    const struct msy_cells_cell wanted = {.id = id};
    return row->count > 0 ? bsearch(&wanted, row->cells, row->count, sizeof wanted, cells_order)
                          : NULL;
}

uint64_t msy_cells_get(const struct msy_cells_merge *merge, const struct msy_cells_row *row,
                       uint64_t id)
{
    const struct msy_cells_cell *cell = cells_find(row, id);
    return cell == NULL || (cell->digest == CELL_NULL && merge->target->has_columns) ? CELL_MISSING
                                                                                     : cell->digest;
}

static bool cells_are_mixed(const struct msy_cells_merge *merge)
{
    return merge->ours.item.entry.value.type != merge->theirs.item.entry.value.type;
}

bool msy_cells_choose(struct msy_cells_merge *merge)
{
    const bool objects = merge->ours.is_object && merge->theirs.is_object;
    if (!merge->base.is_row || !merge->ours.is_row || !merge->theirs.is_row ||
        (objects && cells_are_mixed(merge) &&
         (merge->ours.is_beyond_json || merge->theirs.is_beyond_json))) {
        return false;
    }
    for (size_t i = 0; i < merge->ours.count + merge->theirs.count; i++) {
        struct msy_cells_cell *cell = i < merge->ours.count
                                          ? &merge->ours.cells[i]
                                          : &merge->theirs.cells[i - merge->ours.count];
        const uint64_t base = msy_cells_get(merge, &merge->base, cell->id),
                       ours = msy_cells_get(merge, &merge->ours, cell->id),
                       theirs = msy_cells_get(merge, &merge->theirs, cell->id);
        if (ours != base && ours != theirs) {
            cell->from_branch = theirs == base || merge->prefers_branch;
            cell->conflicts |= theirs != base && !msy_side_has_dropped(merge->target, cell->id) &&
                               !msy_side_has_dropped(merge->branch, cell->id);
            merge->conflicts |= cell->conflicts;
            merge->takes |= cell->from_branch;
        }
    }
    return true;
}

/* Replaces the cells of `into`. `pick` gets both cells of each id. */
static bool cells_combine(struct msy_cells_row *into, const struct msy_cells_row *other,
                          struct msy_cells_cell (*pick)(struct msy_cells_cell own,
                                                        struct msy_cells_cell other))
{
    struct msy_cells_cell *cells =
        msy_ml_arena_alloc(&into->arena, (into->count + other->count + 1) * sizeof *cells);
    size_t count = 0;
    for (size_t i = 0, k = 0; cells != NULL && (i < into->count || k < other->count);) {
        const int order = i == into->count    ? 1
                          : k == other->count ? -1
                                              : cells_order(&into->cells[i], &other->cells[k]);
        const struct msy_cells_cell missing = {.id = order <= 0 ? into->cells[i].id
                                                                : other->cells[k].id};
        cells[count++] =
            pick(order <= 0 ? into->cells[i++] : missing, order >= 0 ? other->cells[k++] : missing);
    }
    into->cells = cells;
    into->count = count;
    return cells != NULL;
}

static struct msy_cells_cell cells_pick_agreed(struct msy_cells_cell own,
                                               struct msy_cells_cell other)
{
    own.digest = own.digest == other.digest ? own.digest : CELL_UNKNOWN;
    return own;
}

bool msy_cells_intersect(struct msy_cells_row *base, const struct msy_cells_row *other)
{
    base->is_row = base->is_row && other->is_row;
    return cells_combine(base, other, cells_pick_agreed);
}

static struct msy_cells_cell cells_pick_chosen(struct msy_cells_cell own,
                                               struct msy_cells_cell other)
{
    const meshsync_bytes name = own.name.len > 0 ? own.name : other.name;
    const bool conflicts = own.conflicts || other.conflicts;
    own = own.from_branch || other.from_branch ? other : own;
    own.from_branch = false;
    own.conflicts = conflicts;
    own.name = name;
    return own;
}

bool msy_cells_absorb(struct msy_cells_merge *merge)
{
    merge->theirs.is_object = false;
    return cells_combine(&merge->theirs, &merge->ours, cells_pick_chosen);
}

/* ---- Writing ---- */

static meshsync_status cells_to_json(struct msy_cells_row *row, const meshsync_cell *cell,
                                     meshsync_bytes *json, meshsync_error *error)
{
    size_t len = 0;
    meshsync_status status = meshsync_cell_json(cell, NULL, &len, error);
    if (status != MESHSYNC_E_LIMIT) {
        return status;
    }
    char *text = msy_ml_arena_alloc(&row->arena, len);
    status = text != NULL ? meshsync_cell_json(cell, text, &len, error) : msy_ml_no_memory(error);
    *json = msy_bytes(text, len);
    return status;
}

static meshsync_status object_to_json(struct msy_cells_row *row, struct msy_side *reader)
{
    meshsync_error *error = reader->call->error;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < row->count && status == MESHSYNC_OK; i++) {
        struct msy_cells_cell *member = &row->cells[i];
        const meshsync_cell name = {.type.kind = MESHSYNC_KIND_STR, .bytes = member->name};
        meshsync_cell cell;
        status = object_decode(row, reader, member, &cell);
        status = status == MESHSYNC_OK ? cells_to_json(row, &cell, &member->value, error) : status;
        status = status == MESHSYNC_OK ? cells_to_json(row, &name, &member->key, error) : status;
    }
    return status;
}

static int object_order(const void *a, const void *b)
{
    const struct msy_cells_cell *left = a, *right = b;
    return msy_bytes_compare(left->name, right->name);
}

static size_t object_encode(const struct msy_cells_cell *members, size_t count, bool is_json,
                            uint8_t *out)
{
    const size_t width = is_json || count < 16 ? 0 : count <= UINT16_MAX ? 2 : 4;
    size_t len = 1;
    out[0] = (uint8_t)(is_json ? '{' : width == 0 ? 0x80 | count : 0xdd + width / 2);
    for (size_t i = width; i-- > 0;) {
        out[len++] = (uint8_t)(count >> 8 * i);
    }
    for (size_t i = 0; i < 2 * count; i++) {
        const meshsync_bytes half = i % 2 == 0 ? members[i / 2].key : members[i / 2].value;
        if (is_json && i > 0) {
            out[len++] = i % 2 == 0 ? ',' : ':';
        }
        memcpy(out + len, half.data, half.len);
        len += half.len;
    }
    out[len] = '}';
    return len + is_json;
}

meshsync_status msy_cells_join(struct msy_cells_merge *merge, meshsync_value *value)
{
    struct msy_cells_row *ours = &merge->ours, *theirs = &merge->theirs;
    size_t count = 0, bytes = 8;
    if (cells_are_mixed(merge)) {
        const meshsync_status status =
            object_to_json(value->type == MESHSYNC_VALUE_JSON ? ours : theirs, merge->target);
        if (status != MESHSYNC_OK) {
            return status;
        }
        value->type = MESHSYNC_VALUE_JSON;
    }
    struct msy_cells_cell *members =
        msy_ml_arena_alloc(&ours->arena, (ours->count + theirs->count + 1) * sizeof *members);
    for (size_t i = 0; members != NULL && i < ours->count + theirs->count; i++) {
        members[count] = i < ours->count ? ours->cells[i] : theirs->cells[i - ours->count];
        bytes += members[count].key.len + members[count].value.len + 2;
        count += members[count].from_branch == (i < ours->count);
    }
    uint8_t *out = members != NULL ? msy_ml_arena_alloc(&ours->arena, bytes) : NULL;
    if (out == NULL) {
        return msy_ml_no_memory(merge->target->call->error);
    }
    qsort(members, count, sizeof *members, object_order);
    value->bytes =
        msy_bytes(out, object_encode(members, count, value->type == MESHSYNC_VALUE_JSON, out));
    return MESHSYNC_OK;
}

/* Adds the branch's chosen cells from its own row, or the removed ones from the target's row. */
static meshsync_status cells_collect(struct msy_cells_merge *merge, bool removed,
                                     meshsync_cell *cells, size_t *count)
{
    struct msy_cells_row *row = removed ? &merge->theirs : &merge->ours;
    struct msy_side reader = removed ? *merge->target : *merge->branch;
    meshsync_table_row typed;
    reader.has_columns = true; /* Perhaps only the target has some. */
    const meshsync_status status = msy_side_row(&reader, &row->item, true, &typed);
    for (size_t i = 0; i < typed.cells_count; i++) {
        const meshsync_bytes name = meshsync_bytes_of(typed.cells[i].name);
        const struct msy_cells_cell *cell = cells_find(row, msy_side_hash(0, name));
        if (cell == NULL || !cell->from_branch ||
            removed != (msy_cells_get(merge, &merge->ours, cell->id) == CELL_MISSING)) {
            continue;
        }
        char *copy = msy_ml_arena_alloc(&row->arena, name.len + 1);
        if (copy == NULL) {
            return msy_ml_no_memory(reader.call->error);
        }
        cells[*count] = removed ? meshsync_cell_null(NULL) : typed.cells[i];
        cells[(*count)++].name = memcpy(copy, name.data, name.len);
    }
    return status;
}

/* Writes only the members that come from the branch, so that concurrent edits of the others merge
 * and their conflicts stay. `joined` has the resulting map. Returns E_UNSUPPORTED if the target's
 * map does not merge by member. */
static meshsync_status cells_write_members(struct msy_cells_merge *merge,
                                           struct msy_branch_batch *batch,
                                           struct msy_side_item joined, meshsync_table_write row)
{
    struct msy_cells_row *ours = &merge->ours;
    meshsync_error *error = batch->call->error;
    struct msy_cells_cell *members =
        msy_ml_arena_alloc(&ours->arena, (ours->count + 1) * sizeof *members);
    uint8_t *out = msy_ml_arena_alloc(&ours->arena, joined.entry.value.bytes.len + 1);
    size_t count = 0;
    bool removes = false;
    if (members == NULL || out == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t i = 0; i < ours->count; i++) {
        members[count] = ours->cells[i];
        count += ours->cells[i].from_branch;
    }
    for (size_t i = 0; i < merge->theirs.count; i++) {
        const struct msy_cells_cell *cell = &merge->theirs.cells[i];
        removes = removes || (cell->from_branch && cells_find(ours, cell->id) == NULL);
    }
    qsort(members, count, sizeof *members, object_order);
    row.object = msy_bytes(out, object_encode(members, count, false, out));
    meshsync_status status = msy_branch_batch_prepare(batch, &joined);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_put(merge->target->table, batch->txn, &row, error);
    }
    if (status != MESHSYNC_OK || !removes) {
        return status;
    }
    /* Only a replacement removes members. With a context it would also settle every conflict, so
     * it relies on the condition of the update. */
    row = (meshsync_table_write){
        .size = sizeof row, .key = row.key, .object = joined.entry.value.bytes};
    joined.keeps_due = false;
    status = msy_branch_batch_prepare(batch, &joined);
    return status == MESHSYNC_OK ? meshsync_table_put(merge->target->table, batch->txn, &row, error)
                                 : status;
}

meshsync_status msy_cells_write(struct msy_cells_merge *merge, struct msy_branch_batch *batch,
                                uint64_t due_ms)
{
    meshsync_error *error = batch->call->error;
    struct msy_side_item item = merge->theirs.item;
    meshsync_table_write row = {
        .size = sizeof row,
        .key = item.path->parts[0],
        .condition = {.context = item.entry.context, .kind = MESHSYNC_IF_CONTEXT},
        .mode = MESHSYNC_ROW_UPDATE};
    item.due_ms = due_ms;
    item.keeps_due = due_ms == merge->theirs.item.due_ms && (due_ms != 0 || !batch->default_ttl);
    if (merge->ours.is_object && merge->theirs.is_object) {
        meshsync_table_row typed;
        meshsync_status status = msy_cells_join(merge, &item.entry.value);
        status = status == MESHSYNC_OK ? msy_side_row(merge->target, &item, false, &typed) : status;
        if (status == MESHSYNC_OK && merge->target->has_stamps &&
            msy_cells_is_map(&item.entry.value)) {
            status = cells_write_members(merge, batch, item, row);
            /* A whole write must not destroy the conflicts that the merge has left standing. */
            if (status != MESHSYNC_E_UNSUPPORTED ||
                (item.entry.siblings_count > 1 && !msy_side_lacks_stamps(merge->target, row.key))) {
                return status;
            }
            status = MESHSYNC_OK;
        }
        item.keeps_due = false;
        return status == MESHSYNC_OK ? msy_branch_batch_put(batch, &item, &row.condition) : status;
    }
    meshsync_cell *cells = msy_ml_arena_alloc(
        &merge->ours.arena, (merge->ours.count + merge->theirs.count + 1) * sizeof *cells);
    if (cells == NULL) {
        return msy_ml_no_memory(error);
    }
    row.cells = cells;
    item.entry.value.bytes.len += merge->ours.item.entry.value.bytes.len; /* An upper bound. */
    meshsync_status status = cells_collect(merge, true, cells, &row.cells_count);
    status = status == MESHSYNC_OK ? cells_collect(merge, false, cells, &row.cells_count) : status;
    /* The target gets the branch's tentative columns only after the rehearsal. */
    for (size_t i = row.cells_count; batch->rehearses && !merge->ours.is_object && i-- > 0;) {
        if (cells_find(&merge->theirs, msy_side_hash(0, meshsync_bytes_of(cells[i].name))) ==
            NULL) {
            cells[i] = cells[--row.cells_count];
            batch->discarded = true;
        }
    }
    status = status == MESHSYNC_OK ? msy_branch_batch_prepare(batch, &item) : status;
    return status == MESHSYNC_OK ? meshsync_table_put(merge->target->table, batch->txn, &row, error)
                                 : status;
}
