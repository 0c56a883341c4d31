/* SPDX-License-Identifier: Apache-2.0 */
/* Converts cells to terms. */
#include "ml/query/term.h"

#include <float.h>
#include <math.h>
#include <sodium.h>
#include <stdlib.h>

enum { TERM_MALLOC_BYTES = 16 }; /* The allocator's typical overhead. */
enum { TERM_ITEM_HEAD_BYTES = 5 };
#define TERM_SIGN (UINT64_C(1) << 63)

enum msy_family msy_family_of(const meshsync_type *type)
{
    if (type->lists > 0 || type->dims_count > 0) {
        return MSY_FAMILY_COMPOSITE;
    }
    switch (type->kind) {
    case MESHSYNC_KIND_NULL: return MSY_FAMILY_MISSING;
    case MESHSYNC_KIND_BOOL: return MSY_FAMILY_BOOL;
    case MESHSYNC_KIND_STR: return MSY_FAMILY_TEXT;
    case MESHSYNC_KIND_BYTES: return MSY_FAMILY_BYTES;
    case MESHSYNC_KIND_TIME:
    case MESHSYNC_KIND_TIME_NS: return MSY_FAMILY_TIME;
    case MESHSYNC_KIND_LOCAL_TIME:
    case MESHSYNC_KIND_LOCAL_TIME_NS: return MSY_FAMILY_LOCAL_TIME;
    case MESHSYNC_KIND_DATE: return MSY_FAMILY_DATE;
    case MESHSYNC_KIND_TIME_OF_DAY: return MSY_FAMILY_TIME_OF_DAY;
    case MESHSYNC_KIND_DURATION:
    case MESHSYNC_KIND_DURATION_NS: return MSY_FAMILY_DURATION;
    case MESHSYNC_KIND_DECIMAL: return MSY_FAMILY_DECIMAL;
    default: return type->kind <= MESHSYNC_KIND_F8 ? MSY_FAMILY_NUMBER : MSY_FAMILY_COMPOSITE;
    }
}

struct msy_term msy_term_of_bytes(enum msy_family family, meshsync_bytes bytes)
{
    struct msy_term term = {.len = (uint32_t)bytes.len, .family = (uint8_t)family};
    if (bytes.len > MSY_TERM_INLINE_BYTES) {
        memcpy(term.head, bytes.data, 8);
        memcpy(term.head + 8, &bytes.data, sizeof bytes.data);
    } else if (bytes.len > 0) {
        memcpy(term.head, bytes.data, bytes.len);
    }
    return term;
}

static struct msy_term term_pair(enum msy_family family, uint64_t major, int64_t minor)
{
    struct msy_term term = {.len = MSY_TERM_INLINE_BYTES, .family = (uint8_t)family};
    msy_put_be64(term.head, major);
    msy_put_be64(term.head + 8, (uint64_t)minor ^ TERM_SIGN);
    return term;
}

/* Rounds as a write to the column would. A value that a write would refuse stays as it is. */
static double term_round(double real, int32_t kind)
{
    if (kind == MESHSYNC_KIND_F2 && fabs(real) < 65520) {
        const int step = fabs(real) < 0x1p-14 ? -24 : ilogb(real) - 10;
        return ldexp(rint(ldexp(real, -step)), step);
    }
    return kind == MESHSYNC_KIND_F4 && fabs(real) < (double)FLT_MAX + 0x1p103 ? (double)(float)real
                                                                              : real;
}

/* The nearest double and the remainder order integers and floats exactly. */
static struct msy_term term_number(const meshsync_cell *cell, int32_t column)
{
    double real = 0;
    int64_t rest = 0;
    uint64_t bits = (uint64_t)cell->integer;
    if (cell->type.kind >= MESHSYNC_KIND_F2) {
        real = term_round(cell->real, column);
    } else if (cell->type.kind == MESHSYNC_KIND_U8 || cell->integer >= 0) {
        real = (double)bits;
        rest = (int64_t)(bits - (real < 0x1p64 ? (uint64_t)real : 0));
    } else {
        real = (double)cell->integer;
        rest = cell->integer - (int64_t)real;
    }
    if (isnan(real)) {
        return (struct msy_term){.family = MSY_FAMILY_NAN};
    }
    memcpy(&bits, &real, sizeof bits);
    return term_pair(MSY_FAMILY_NUMBER, real < 0 ? ~bits : bits | TERM_SIGN, rest);
}

/* Encodes the canonical text of a number as a sign, an exponent and zero-padded digits. */
static struct msy_term term_decimal(const char *text, uint8_t *out)
{
    enum { DIGITS_AT = 5, BIAS = 1000 };
    const bool negative = *text == '-';
    bool fraction = false;
    long exponent = BIAS;
    size_t len = DIGITS_AT;
    memset(out, 0, MSY_TERM_SCRATCH_BYTES);
    for (text += negative; *text == '.' || (*text >= '0' && *text <= '9'); text++) {
        if (*text == '.') {
            fraction = true;
        } else if (*text == '0' && len == DIGITS_AT) {
            exponent -= fraction;
        } else {
            exponent += !fraction;
            if (len < MSY_TERM_SCRATCH_BYTES) { /* Further digits exceed every decimal. */
                out[len++] = (uint8_t)(*text - '0');
            }
        }
    }
    const bool infinite = *text == 'i' || *text == 'I';
    exponent += infinite ? BIAS : *text == 'e' ? strtol(text + 1, NULL, 10) : 0;
    out[0] = 0x80;
    if (len > DIGITS_AT || infinite) {
        msy_put_be32(out + 1, (uint32_t)exponent);
        for (size_t i = 0; negative && i < MSY_TERM_SCRATCH_BYTES; i++) {
            out[i] = (uint8_t)~out[i];
        }
    }
    return msy_term_of_bytes(MSY_FAMILY_DECIMAL, msy_bytes(out, MSY_TERM_SCRATCH_BYTES));
}

/* Converts a decimal, or a number for a column of decimals. */
static struct msy_term term_by_text(const meshsync_cell *cell, const meshsync_type *column,
                                    uint8_t *scratch)
{
    char text[DBL_MAX_10_EXP + 8] = "";
    size_t len = sizeof text - 1;
    meshsync_cell number;
    if (meshsync_cell_text(cell, text, &len, NULL) != MESHSYNC_OK) {
        return (struct msy_term){.family = MSY_FAMILY_UNFIT};
    }
    if (msy_family_of(column) == MSY_FAMILY_DECIMAL) {
        return term_decimal(text, scratch);
    }
    static const meshsync_type types[] = {
        {.kind = MESHSYNC_KIND_I8}, {.kind = MESHSYNC_KIND_U8}, {.kind = MESHSYNC_KIND_F8}};
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if (meshsync_cell_parse(msy_bytes(text, len), &types[i], scratch, &number, NULL) ==
            MESHSYNC_OK) {
            return term_number(&number, column->kind);
        }
    }
    return (struct msy_term){.family = MSY_FAMILY_UNFIT};
}

struct msy_term msy_term_of_cell(const meshsync_cell *cell, const meshsync_type *column,
                                 uint8_t scratch[MSY_TERM_SCRATCH_BYTES])
{
    const enum msy_family family = msy_family_of(&cell->type), wanted = msy_family_of(column);
    const bool numeric = (family == MSY_FAMILY_NUMBER || family == MSY_FAMILY_DECIMAL) &&
                         (wanted == MSY_FAMILY_NUMBER || wanted == MSY_FAMILY_DECIMAL);
    if (family != wanted && family != MSY_FAMILY_MISSING && wanted != MSY_FAMILY_MISSING &&
        !numeric) {
        return (struct msy_term){.family = MSY_FAMILY_UNFIT};
    }
    if (family == MSY_FAMILY_MISSING || family == MSY_FAMILY_COMPOSITE) {
        return (struct msy_term){.family = (uint8_t)family};
    }
    if (family == MSY_FAMILY_DECIMAL || wanted == MSY_FAMILY_DECIMAL) {
        return term_by_text(cell, column, scratch);
    }
    if (family == MSY_FAMILY_NUMBER) {
        return term_number(cell, column->kind);
    }
    if (family == MSY_FAMILY_TEXT || family == MSY_FAMILY_BYTES) {
        return msy_term_of_bytes(family, cell->bytes);
    }
    return msy_kind_counts_ns(cell->type.kind)
               ? term_pair(family, (uint64_t)(cell->integer / 1000) ^ TERM_SIGN,
                           cell->integer % 1000)
               : term_pair(family, (uint64_t)cell->integer ^ TERM_SIGN, 0);
}

bool msy_term_own(struct msy_term *term, uint64_t *bytes)
{
    if (term->len <= MSY_TERM_INLINE_BYTES) {
        return true;
    }
    void *copy = malloc(term->len);
    if (copy == NULL) {
        term->len = 0;
        return false;
    }
    memcpy(copy, msy_term_bytes(term).data, term->len);
    memcpy(term->head + 8, &copy, sizeof copy);
    *bytes += (uint64_t)term->len + TERM_MALLOC_BYTES;
    /* cppcheck-suppress memleak ; the term holds the pointer. */
    return true;
}

bool msy_list_item_type(const meshsync_type *list, meshsync_type *item)
{
    *item = *list;
    item->lists = 0;
    return msy_family_of(list) == MSY_FAMILY_MISSING ||
           (list->lists == 1 && msy_family_of(item) != MSY_FAMILY_COMPOSITE);
}

/* Writes each item's family, length and bytes, unless `out` is NULL. Returns their size, or
 * SIZE_MAX if an item is unfit. */
static size_t term_pack_items(const meshsync_cell *list, const meshsync_type *type, uint8_t *out)
{
    uint8_t scratch[MSY_TERM_SCRATCH_BYTES];
    size_t len = 0;
    for (size_t i = 0; i < list->items_count; i++) {
        const struct msy_term item = msy_term_of_cell(&list->items[i], type, scratch);
        if (item.family == MSY_FAMILY_UNFIT) {
            return SIZE_MAX;
        }
        if (out != NULL) {
            out[len] = item.family;
            msy_put_be32(out + len + 1, item.len);
            memcpy(out + len + TERM_ITEM_HEAD_BYTES, msy_term_bytes(&item).data, item.len);
        }
        len += TERM_ITEM_HEAD_BYTES + item.len;
    }
    return len;
}

bool msy_term_of_items(const meshsync_cell *cell, const meshsync_type *column,
                       struct msy_term *term, uint64_t *bytes)
{
    meshsync_type type;
    *term = (struct msy_term){.family = MSY_FAMILY_MISSING};
    if (msy_family_of(&cell->type) == MSY_FAMILY_MISSING) {
        return true;
    }
    const size_t len = cell->type.lists > 0 && msy_list_item_type(column, &type)
                           ? term_pack_items(cell, &type, NULL)
                           : SIZE_MAX;
    if (len >= UINT32_MAX) {
        term->family = MSY_FAMILY_UNFIT;
        return true;
    }
    uint8_t *packed = malloc(len + 1);
    if (packed == NULL) {
        return false;
    }
    (void)term_pack_items(cell, &type, packed);
    *term = msy_term_of_bytes(MSY_FAMILY_ITEMS, msy_bytes(packed, len));
    const bool owned = msy_term_own(term, bytes);
    sodium_memzero(packed, len);
    free(packed);
    return owned;
}

struct msy_term msy_term_next_item(meshsync_bytes *items)
{
    const uint8_t *head = items->data;
    const meshsync_bytes item = {head + TERM_ITEM_HEAD_BYTES, msy_get_be32(head + 1)};
    *items = msy_bytes(item.data + item.len, items->len - TERM_ITEM_HEAD_BYTES - item.len);
    return msy_term_of_bytes(head[0], item);
}

void msy_term_free(const struct msy_term *term, uint64_t *bytes)
{
    if (term->len > MSY_TERM_INLINE_BYTES) {
        void *owned = NULL;
        memcpy(&owned, term->head + 8, sizeof owned);
        sodium_memzero(owned, term->len);
        free(owned);
        *bytes -= (uint64_t)term->len + TERM_MALLOC_BYTES;
    }
}

static int term_order(const void *a, const void *b)
{
    return msy_term_compare(a, b);
}

size_t msy_terms_distinct(struct msy_term *terms, size_t count)
{
    size_t kept = 0;
    if (count > 1) {
        qsort(terms, count, sizeof *terms, term_order);
    }
    for (size_t i = 0; i < count; i++) {
        const struct msy_term term = terms[i];
        if (kept == 0 || msy_term_compare(&terms[kept - 1], &term) != 0) {
            terms[i] = terms[kept];
            terms[kept++] = term;
        }
    }
    return kept;
}
