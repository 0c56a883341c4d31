/* SPDX-License-Identifier: Apache-2.0 */
/* Validates, widens and encodes column types. */
#include "table/cell_type.h"

#include "table/type_members.h"

_Static_assert(sizeof(meshsync_type) == 24, "msy_type_equal() requires a struct without padding");

uint32_t msy_type_depth(const meshsync_type *type)
{
    const struct msy_members *members = msy_members_of(type);
    return type->lists + (members != NULL ? members->depth : 0);
}

bool msy_type_valid(const meshsync_type *type)
{
    if (!msy_kind_is_known(type->kind) || type->kind == MESHSYNC_KIND_NULL ||
        type->lists > MESHSYNC_DEPTH_MAX || type->dims_count > MESHSYNC_VECTOR_DIMS_MAX) {
        return false;
    }
    if (msy_kind_has_members(type->kind)) {
        const meshsync_type bare = {
            .shape = {type->shape[0]}, .kind = type->kind, .lists = type->lists};
        return msy_type_equal(type, &bare) && msy_members_of(type) != NULL &&
               msy_type_depth(type) <= MESHSYNC_DEPTH_MAX;
    }
    uint64_t bytes = msy_kind_bytes(type->kind);
    for (uint8_t i = 0; i < MESHSYNC_VECTOR_DIMS_MAX; i++) {
        bytes *= i < type->dims_count ? type->shape[i] : 1;
        if (i < type->dims_count ? bytes == 0 || bytes > MESHSYNC_VALUE_BYTES_MAX
                                 : type->shape[i] != 0) {
            return false;
        }
    }
    if (type->kind != MESHSYNC_KIND_DECIMAL) {
        return type->precision == 0 && type->scale == 0;
    }
    return type->precision >= 1 && type->precision <= MSY_DECIMAL_DIGITS_MAX &&
           type->scale <= type->precision;
}

/* Returns the common kind of two different kinds, of which a < b, or NULL if there is none. */
static int32_t kind_widen(int32_t a, int32_t b)
{
    if (a == MESHSYNC_KIND_NULL) {
        return b;
    }
    if (msy_kind_is_integer(a) && msy_kind_is_integer(b)) {
        return b == MESHSYNC_KIND_U8 ? MESHSYNC_KIND_U8 : MESHSYNC_KIND_I8;
    }
    if (a != MESHSYNC_KIND_BOOL && msy_kind_is_float(b)) {
        return MESHSYNC_KIND_F8;
    }
    if ((b == MESHSYNC_KIND_JSON && a != MESHSYNC_KIND_BYTES) ||
        (a == MESHSYNC_KIND_TIME && b == MESHSYNC_KIND_TIME_NS) ||
        (msy_kind_is_local(b) && (a == MESHSYNC_KIND_DATE || msy_kind_is_local(a))) ||
        (a == MESHSYNC_KIND_DURATION && b == MESHSYNC_KIND_DURATION_NS) ||
        (msy_kind_is_integer(a) && b == MESHSYNC_KIND_DECIMAL)) {
        return b;
    }
    bool time = a == MESHSYNC_KIND_TIME || a == MESHSYNC_KIND_TIME_NS;
    return time && b == MESHSYNC_KIND_DATE ? a : MESHSYNC_KIND_NULL;
}

static void type_widen_decimal(const meshsync_type *a, const meshsync_type *b, meshsync_type *out)
{
    enum { INTEGER_DIGITS_MAX = 20 };
    int whole_a = msy_kind_is_integer(a->kind) ? INTEGER_DIGITS_MAX : a->precision - a->scale;
    int whole_b = msy_kind_is_integer(b->kind) ? INTEGER_DIGITS_MAX : b->precision - b->scale;
    out->scale = a->scale > b->scale ? a->scale : b->scale;
    int digits = (whole_a > whole_b ? whole_a : whole_b) + out->scale;
    out->precision = (uint8_t)(digits < MSY_DECIMAL_DIGITS_MAX ? digits : MSY_DECIMAL_DIGITS_MAX);
}

/* Widens the members of equal names, and appends those that only `more` has. */
static bool type_unite(meshsync_type *type, const struct msy_members *own,
                       const struct msy_members *more)
{
    struct msy_members_draft draft;
    meshsync_type united = *type;
    bool holds = true;
    msy_members_begin(&draft, type->kind);
    for (uint32_t i = 0; i < own->count && holds; i++) {
        meshsync_type member = own->items[i].type;
        const meshsync_type *other = msy_member_type(more, own->items[i].name);
        holds = other == NULL || msy_type_equal(&member, other) ||
                (msy_type_widen(&member, other) && member.kind != MESHSYNC_KIND_JSON);
        msy_members_add(&draft, msy_key_name(own->items[i].name), &member);
    }
    for (uint32_t i = 0; i < more->count; i++) {
        if (msy_member_type(own, more->items[i].name) == NULL) {
            msy_members_add(&draft, msy_key_name(more->items[i].name), &more->items[i].type);
        }
    }
    holds =
        msy_members_end(&draft, holds ? MESHSYNC_OK : MESHSYNC_E_TYPE, &united) == MESHSYNC_OK &&
        msy_type_valid(&united);
    *type = holds ? united : *type;
    return holds;
}

static bool type_widen_members(meshsync_type *type, const meshsync_type *other)
{
    const struct msy_members *own = msy_members_of(type), *more = msy_members_of(other);
    if (own != NULL && more != NULL) {
        return own->kind == more->kind && type->lists == other->lists &&
               type_unite(type, own, more);
    }
    const meshsync_type *full = type->kind == MESHSYNC_KIND_NULL ? other : type;
    const meshsync_type *empty = full == type ? other : type;
    const bool holds =
        empty->kind == MESHSYNC_KIND_NULL && empty->lists <= full->lists && msy_type_valid(full);
    *type = holds ? *full : *type;
    return holds;
}

bool msy_type_widen(meshsync_type *type, const meshsync_type *other)
{
    if (msy_type_equal(type, other)) {
        return true;
    }
    if (msy_kind_has_members(type->kind) || msy_kind_has_members(other->kind)) {
        return type_widen_members(type, other);
    }
    /* Order the two so that `deep` has at least as many levels. */
    bool swap = type->lists + type->dims_count < other->lists + other->dims_count;
    const meshsync_type *deep = swap ? other : type;
    const meshsync_type *flat = swap ? type : other;
    int depth = deep->lists + deep->dims_count;
    bool level = depth == flat->lists + flat->dims_count;
    meshsync_type wide = *deep;
    if (deep->kind != flat->kind) {
        wide.kind = deep->kind < flat->kind ? kind_widen(deep->kind, flat->kind)
                                            : kind_widen(flat->kind, deep->kind);
        if (wide.kind == MESHSYNC_KIND_NULL) {
            return false;
        }
    }
    if (flat->kind == MESHSYNC_KIND_JSON) {
        wide = *flat;
    } else if (!level && flat->kind != MESHSYNC_KIND_NULL) {
        return false;
    } else if (flat->lists > deep->lists ||
               (level && memcmp(deep->shape, flat->shape, sizeof deep->shape) != 0)) {
        wide = (meshsync_type){.kind = wide.kind, .lists = (uint8_t)depth};
    }
    if (wide.kind == MESHSYNC_KIND_DECIMAL) {
        type_widen_decimal(deep, flat, &wide);
    }
    if (wide.lists > MESHSYNC_LISTS_MAX && wide.lists > deep->lists) {
        return false;
    }
    *type = wide;
    return true;
}

void msy_type_write(const meshsync_type *type, struct msy_buf *out)
{
    (void)msy_buf_append_u8(out, (uint8_t)type->kind);
    (void)msy_buf_append_u8(out, (uint8_t)(type->lists << 4 | type->dims_count));
    for (uint8_t i = 0; i < type->dims_count; i++) {
        (void)msy_buf_append_varint(out, type->shape[i]);
    }
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        (void)msy_buf_append_u8(out, type->precision);
        (void)msy_buf_append_u8(out, type->scale);
    }
    const struct msy_members *members = msy_members_of(type);
    if (members != NULL) {
        (void)msy_buf_append_varint(out, members->count);
        (void)msy_buf_append(out, members->encoding.data, members->encoding.len);
    }
}

static meshsync_status type_read(struct msy_cursor *cursor, uint32_t depth, meshsync_type *type);

static meshsync_status type_read_members(struct msy_cursor *cursor, uint32_t depth,
                                         meshsync_type *type)
{
    struct msy_members_draft draft;
    uint64_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_cursor_varint(cursor, &count) || count > MESHSYNC_FIELDS_MAX ||
        depth == MESHSYNC_DEPTH_MAX) {
        return MESHSYNC_E_INVALID;
    }
    msy_members_begin(&draft, type->kind);
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        meshsync_type member;
        const meshsync_bytes name =
            type->kind == MESHSYNC_KIND_STRUCT ? msy_prefixed_read(cursor) : msy_bytes(NULL, 0);
        status = type_read(cursor, depth + 1, &member);
        msy_members_add(&draft, name, &member);
    }
    return msy_members_end(&draft, status, type);
}

static meshsync_status type_read(struct msy_cursor *cursor, uint32_t depth, meshsync_type *type)
{
    uint8_t kind = 0;
    uint8_t levels = 0;
    (void)msy_cursor_u8(cursor, &kind);
    (void)msy_cursor_u8(cursor, &levels);
    *type = (meshsync_type){.kind = kind, .lists = levels >> 4, .dims_count = levels & 15};
    for (uint8_t i = 0; i < type->dims_count && i < MESHSYNC_VECTOR_DIMS_MAX; i++) {
        uint64_t length = 0;
        (void)msy_cursor_varint(cursor, &length);
        type->shape[i] = length <= UINT32_MAX ? (uint32_t)length : 0;
    }
    if (kind == MESHSYNC_KIND_DECIMAL) {
        (void)msy_cursor_u8(cursor, &type->precision);
        (void)msy_cursor_u8(cursor, &type->scale);
    }
    const meshsync_status status =
        msy_kind_has_members(kind) ? type_read_members(cursor, depth, type) : MESHSYNC_OK;
    return status != MESHSYNC_OK || (!cursor->failed && msy_type_valid(type)) ? status
                                                                              : MESHSYNC_E_INVALID;
}

meshsync_status msy_type_read(struct msy_cursor *cursor, meshsync_type *type)
{
    return type_read(cursor, 0, type);
}
