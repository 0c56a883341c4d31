/* SPDX-License-Identifier: Apache-2.0 */
/* Compares cells by value. The depth of valid cells bounds the recursion. */
#include "table/cell_same.h"

#include <float.h>
#include <stdlib.h>

#include "table/cell_convert.h"
#include "table/json_reader.h"
#include "table/number.h"

struct same_run {
    struct msy_arena *arena;
    meshsync_status status;
};

struct same_member {
    meshsync_bytes name, value;
};

static void *same_take(struct same_run *run, size_t bytes)
{
    void *memory = msy_arena_take(run->arena, bytes);
    run->status = memory == NULL ? MESHSYNC_E_NO_MEMORY : run->status;
    return memory;
}

static bool same_unescape(struct same_run *run, meshsync_bytes string, meshsync_bytes *text)
{
    uint8_t *out = same_take(run, msy_json_has_escapes(string) ? string.len : 0);
    return out != NULL && msy_json_unescape(string, out, text);
}

/* Programs print one double with different digits. Integers and longer numbers are exact. */
__attribute__((noinline)) static bool same_double(meshsync_bytes text, meshsync_cell *cell)
{
    struct msy_number number;
    uint8_t unused[MSY_DECIMAL_BYTES];
    *cell = (meshsync_cell){.type.kind = MESHSYNC_KIND_F8};
    return msy_number_parse(text, &number) && number.approximate &&
           number.count <= DBL_DECIMAL_DIG && msy_number_to_cell(&number, unused, cell) == NULL &&
           (cell->real != 0 || number.count == 0);
}

__attribute__((noinline)) static bool same_json_scalar(struct same_run *run, meshsync_bytes a,
                                                       meshsync_bytes b)
{
    meshsync_cell left;
    meshsync_cell right;
    return a.data[0] == '"' && b.data[0] == '"'
               ? same_unescape(run, a, &a) && same_unescape(run, b, &b) && msy_bytes_equal(a, b)
               : same_double(a, &left) && same_double(b, &right) && msy_cell_equal(&left, &right);
}

static int same_member_order(const void *a, const void *b)
{
    const struct same_member *left = a;
    const struct same_member *right = b;
    const int order = msy_bytes_compare(left->name, right->name);
    return order != 0
               ? order
               : (left->value.data > right->value.data) - (left->value.data < right->value.data);
}

/* Lists the items of an array, or the members of an object by name. Returns NULL on failure. */
static const struct same_member *same_members(struct same_run *run, meshsync_bytes json,
                                              size_t count)
{
    const bool object = json.data[0] == '{';
    struct msy_json_span rest = msy_json_span_of(json);
    struct same_member *members = same_take(run, count * sizeof *members);
    for (size_t i = 0; members != NULL && i < count; i++) {
        struct msy_json_span name = {"\"\"", 2};
        struct msy_json_span value;
        if (!msy_json_next(&rest, object ? &name : NULL, &value) ||
            !same_unescape(run, msy_bytes(name.at, name.len), &members[i].name)) {
            return NULL;
        }
        members[i].value = msy_bytes(value.at, value.len);
    }
    if (members != NULL && object) {
        qsort(members, count, sizeof *members, same_member_order);
    }
    return members;
}

static bool same_json(struct same_run *run, meshsync_bytes a, meshsync_bytes b)
{
    if (msy_bytes_equal(a, b)) {
        return true;
    }
    if (a.data[0] != '{' && a.data[0] != '[') {
        return same_json_scalar(run, a, b);
    }
    const size_t count = msy_json_count(a);
    if (a.data[0] != b.data[0] || msy_json_count(b) != count) {
        return false;
    }
    const struct same_member *left = same_members(run, a, count);
    const struct same_member *right = same_members(run, b, count);
    bool same = left != NULL && right != NULL;
    for (size_t i = 0; same && i < count; i++) {
        same = msy_bytes_equal(left[i].name, right[i].name) &&
               same_json(run, left[i].value, right[i].value);
    }
    return same;
}

static bool same_elements(const meshsync_cell *a, const meshsync_cell *b)
{
    const int32_t kind = a->type.kind;
    bool same = msy_kind_is_float(kind);
    for (size_t at = 0; same && at < a->bytes.len; at += msy_kind_bytes(kind)) {
        meshsync_cell left;
        meshsync_cell right;
        msy_element_read(kind, a->bytes.data + at, &left);
        msy_element_read(kind, b->bytes.data + at, &right);
        same = msy_cell_equal(&left, &right);
    }
    return same;
}

static bool same_cell(struct same_run *run, const meshsync_cell *stored, const meshsync_cell *given)
{
    meshsync_bytes left;
    meshsync_bytes right = msy_key_name("null");
    if (msy_cell_equal(stored, given)) {
        return true;
    }
    bool same = msy_type_equal(&stored->type, &given->type);
    if (msy_type_has_items(&stored->type)) {
        same = same && stored->items_count == given->items_count;
        for (size_t i = 0; same && i < stored->items_count; i++) {
            /* A list that is loaded as a JSON array has null for a missing item. */
            const bool gap = msy_cell_is_null(&stored->items[i]);
            same = same_cell(run, &(gap ? given : stored)->items[i],
                             &(gap ? stored : given)->items[i]);
        }
        return same;
    }
    if (stored->type.kind == MESHSYNC_KIND_JSON) {
        return (msy_cell_is_null(given) || (same && msy_json_check(given->bytes, &right))) &&
               msy_json_check(stored->bytes, &left) && same_json(run, left, right);
    }
    return same && stored->type.dims_count > 0 && same_elements(stored, given);
}

meshsync_status msy_cell_same(const meshsync_cell *stored, const meshsync_cell *given,
                              struct msy_arena *arena, bool *same)
{
    struct same_run run = {arena, MESHSYNC_OK};
    *same = same_cell(&run, stored, given);
    return run.status;
}
