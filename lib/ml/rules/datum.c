/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, compares and walks the values that rules describe. */
#include "ml/rules/datum.h"

#include <float.h>
#include <math.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/calendar.h"

enum { DATUM_DEPTH_MAX = 64 }; /* Of the items of a set. This bounds the stack. */
enum { DATUM_MOMENT_BYTES = 80 };

/* ---- Values ---- */

static inline void datum_set_real(struct msy_datum *datum, double real)
{
    const bool is_number = real > MSY_DATUM_NAN || real < MSY_DATUM_NAN;
    datum->type = is_number ? MSY_JSON_NUMBER : MSY_JSON_NULL;
    datum->real = is_number ? real : (double)NAN;
}

void msy_datum_of_json(const json_t *json, struct msy_datum *datum)
{
    struct msy_unparsed large;
    *datum = (struct msy_datum){.type = MSY_JSON_NULL, .json = json};
    if (json_is_boolean(json)) {
        datum->type = MSY_JSON_BOOLEAN;
        datum->integer = json_is_true(json);
    } else if (json_is_real(json)) {
        datum_set_real(datum, json_real_value(json));
    } else if (json_is_integer(json)) {
        datum->type = MSY_JSON_INTEGER;
        datum->integer = json_integer_value(json);
        datum->real = json_number_value(json);
    } else if (msy_large_json_unparsed(json, &large)) {
        datum->type = MSY_JSON_ARRAY;
    } else if (json_is_string(json)) {
        datum->type = MSY_JSON_STRING;
        datum->text = msy_bytes(json_string_value(json), json_string_length(json));
    } else if (json_is_array(json) || json_is_object(json)) {
        datum->type = json_is_array(json) ? MSY_JSON_ARRAY : MSY_JSON_OBJECT;
    }
}

/* Returns by how much a number exceeds its nearest double. */
static int64_t datum_excess(const struct msy_datum *number)
{
    if (number->type != MSY_JSON_INTEGER) {
        return 0;
    }
    const uint64_t rounded = number->real < 0        ? (uint64_t)(int64_t)number->real
                             : number->real < 0x1p64 ? (uint64_t)number->real
                                                     : 0;
    return (int64_t)((uint64_t)number->integer - rounded);
}

/* Rounds a number as storing it in a narrow float column would. */
static double datum_narrow(double real, int32_t kind)
{
    int exponent = 0;
    (void)frexp(real, &exponent);
    const int unit = kind == MESHSYNC_KIND_F4 ? (exponent > -125 ? exponent : -125) - 24
                                              : (exponent > -13 ? exponent : -13) - 11;
    return ldexp(nearbyint(ldexp(real, -unit)), unit);
}

int msy_datum_compare(const struct msy_datum *a, const struct msy_datum *b)
{
    const uint32_t numbers = MSY_JSON_INTEGER | MSY_JSON_NUMBER;
    if ((a->type & numbers) != 0 && (b->type & numbers) != 0) {
        /* 0.1 in an f4 column is slightly more than 0.1, but must satisfy "maximum": 0.1. */
        const bool narrow =
            b->kind == 0 && (a->kind == MESHSYNC_KIND_F4 || a->kind == MESHSYNC_KIND_F2);
        const double other = narrow ? datum_narrow(b->real, a->kind) : b->real;
        const int order = isnan(a->real) ? 1 : (a->real > other) - (a->real < other);
        return order != 0 || narrow ? order : (int)(datum_excess(a) - datum_excess(b));
    }
    if (a->type != b->type) {
        return a->type < b->type ? -1 : 1;
    }
    return a->type == MSY_JSON_STRING    ? msy_bytes_compare(a->text, b->text)
           : a->type == MSY_JSON_BOOLEAN ? (int)(a->integer - b->integer)
                                         : 0;
}

bool msy_datum_is_multiple(const struct msy_datum *number, const struct msy_datum *unit)
{
    if (number->type == MSY_JSON_INTEGER && unit->type == MSY_JSON_INTEGER) {
        const uint64_t bits = (uint64_t)number->integer;
        return (number->real < 0 ? 0 - bits : bits) % (uint64_t)unit->integer == 0;
    }
    /* 0.3 is a multiple of 0.1, although their floats are not. */
    const double rest = remainder(number->real, unit->real);
    if (isfinite(rest) && (number->kind == MESHSYNC_KIND_F4 || number->kind == MESHSYNC_KIND_F2)) {
        return fabs(datum_narrow(number->real - rest, number->kind) - number->real) <= 0;
    }
    const double noise = floor(unit->real) < unit->real ? fabs(number->real) * DBL_EPSILON : 0;
    return fabs(rest) <= fmax(noise, fmin(unit->real, 1) * 1e-9);
}

static bool datum_names_nonfinite(meshsync_bytes text)
{
    return msy_bytes_equal(text, meshsync_bytes_of("NaN")) ||
           msy_bytes_equal(text, meshsync_bytes_of("Infinity")) ||
           msy_bytes_equal(text, meshsync_bytes_of("-Infinity"));
}

static bool datum_large_is_finite(struct msy_json_span rest)
{
    bool finite = true;
    char text[64]; /* Holds "-Infinity" with every letter escaped. */
    size_t len = 0;
    for (struct msy_json_span item; msy_json_next(&rest, NULL, &item);) {
        if (item.at[0] == '"' && item.len <= sizeof text && msy_json_decode(item, text, &len) &&
            datum_names_nonfinite(msy_bytes(text, len))) {
            finite = false;
        } else if (!msy_json_is_number(item.at, item.len)) {
            return true;
        }
    }
    return finite;
}

bool msy_datum_is_finite(const struct msy_datum *datum)
{
    /* Inside a dict, an infinity arrives as the largest float, or as a string in a vector. */
    bool finite = datum->type != MSY_JSON_NUMBER || fabs(datum->real) < DBL_MAX;
    if (datum->type != MSY_JSON_ARRAY ||
        (datum->list != NULL && datum->kind != MESHSYNC_KIND_STR)) {
        return finite;
    }
    struct msy_unparsed large;
    if (msy_large_json_unparsed(datum->json, &large)) {
        return datum_large_is_finite(large.text);
    }
    for (size_t i = 0; i < msy_datum_length(datum); i++) {
        const json_t *item = json_array_get(datum->json, i);
        const meshsync_bytes text =
            datum->list != NULL ? datum->list->items[i].bytes
                                : msy_bytes(json_string_value(item), json_string_length(item));
        if (datum_names_nonfinite(text)) {
            finite = false;
        } else if (!json_is_number(item)) {
            return true;
        }
    }
    return finite;
}

bool msy_datum_is_finite_vector(const struct msy_datum *datum)
{
    if (datum->list == NULL || datum->list->type.lists > 0) {
        return false;
    }
    const meshsync_bytes bytes = datum->list->bytes;
    const size_t width = datum->kind == MESHSYNC_KIND_F8   ? 8
                         : datum->kind == MESHSYNC_KIND_F4 ? 4
                                                           : 2;
    for (size_t i = width - 1; datum->kind >= MESHSYNC_KIND_F2 && i < bytes.len; i += width) {
        if ((bytes.data[i] & 0x7c) == 0x7c) { /* The top five bits of the exponent. */
            return false;
        }
    }
    return true;
}

bool msy_datum_is_partial(const struct msy_datum *datum)
{
    return datum->row != NULL && datum->row->form != MESHSYNC_CANDIDATE_ROW;
}

size_t msy_datum_length(const struct msy_datum *array)
{
    const meshsync_cell *list = array->list;
    struct msy_unparsed large;
    if (msy_large_json_unparsed(array->json, &large)) {
        return large.count;
    }
    return list == NULL           ? json_array_size(array->json)
           : list->type.lists > 0 ? list->items_count
                                  : list->type.shape[0];
}

/* pydantic writes 400 days as P1Y35D. Returns such a duration in days, and other text unchanged. */
static meshsync_bytes moment_without_years(meshsync_bytes text, char out[DATUM_MOMENT_BYTES])
{
    char given[DATUM_MOMENT_BYTES / 2] = "";
    if (text.len == 0 || text.len >= sizeof given || memchr(text.data, 'Y', text.len) == NULL) {
        return text;
    }
    memcpy(given, text.data, text.len);
    const int start = given[0] == '-' ? 2 : 1;
    char *rest = NULL, *end = NULL;
    const unsigned long years = strtoul(given + start, &rest, 10);
    const unsigned long days = strtoul(rest + (*rest == 'Y'), &end, 10);
    if (given[start - 1] != 'P' || *rest != 'Y' || years > UINT16_MAX || days > UINT16_MAX) {
        return text;
    }
    (void)snprintf(out, DATUM_MOMENT_BYTES, "%.*s%luD%.40s", start, given, years * 365 + days,
                   *end == 'D' ? end + 1 : rest + 1);
    return meshsync_bytes_of(out);
}

bool msy_moment_parse(meshsync_bytes text, struct msy_moment *moment)
{
    static const int32_t kinds[][2] = {{MESHSYNC_KIND_TIME, MESHSYNC_KIND_TIME},
                                       {MESHSYNC_KIND_TIME_NS, MESHSYNC_KIND_TIME},
                                       {MESHSYNC_KIND_TIME_OF_DAY, MESHSYNC_KIND_TIME_OF_DAY},
                                       {MESHSYNC_KIND_DURATION, MESHSYNC_KIND_DURATION},
                                       {MESHSYNC_KIND_DURATION_NS, MESHSYNC_KIND_DURATION}};
    meshsync_cell cell;
    uint8_t digits[16];
    char in_days[DATUM_MOMENT_BYTES];
    text = moment_without_years(text, in_days);
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (meshsync_cell_parse(text, &(meshsync_type){.kind = kinds[i][0]}, digits, &cell, NULL) ==
            MESHSYNC_OK) {
            const int64_t unit = kinds[i][0] == kinds[i][1] ? 1 : 1000;
            *moment =
                (struct msy_moment){msy_floor_div(cell.integer, unit),
                                    (int32_t)((cell.integer % unit + unit) % unit), kinds[i][1]};
            return true;
        }
    }
    return false;
}

int msy_moment_compare(const struct msy_moment *a, const struct msy_moment *b)
{
    return a->us != b->us ? (a->us > b->us) - (a->us < b->us) : a->ns - b->ns;
}

/* ---- Cells ---- */

static meshsync_status cell_parse_part(struct msy_unparsed part, struct msy_cell_memory *memory,
                                       struct msy_datum *datum)
{
    memory->json = msy_large_json_parse(part);
    msy_datum_of_json(memory->json, datum);
    return memory->json != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

/* Returns E_REFUSED for JSON that Jansson cannot represent, such as 1e999. */
static meshsync_status cell_parse(meshsync_bytes text, struct msy_cell_memory *memory,
                                  struct msy_datum *datum)
{
    const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    struct msy_unparsed large = {{(const char *)text.data, text.len}, flags, 0};
    /* Jansson skips a zero byte after a number, so only it can decide about such text. */
    if (text.len >= MSY_LARGE_JSON_BYTES_MIN && memchr(text.data, 0, text.len) == NULL) {
        if (!msy_json_valid(&large.text, MSY_JSON_DEPTH_MAX)) {
            return MESHSYNC_E_REFUSED;
        }
        if (large.text.at[0] == '[' || large.text.at[0] == '{') {
            const meshsync_status status = msy_large_json_check(&large);
            return status == MESHSYNC_OK ? cell_parse_part(large, memory, datum) : status;
        }
    }
    json_error_t problem = {.line = 0};
    memory->json = json_loadb((const char *)text.data, text.len, flags, &problem);
    if (memory->json == NULL && json_error_code(&problem) == json_error_numeric_overflow) {
        memory->json = json_loadb((const char *)text.data, text.len,
                                  flags | JSON_DECODE_INT_AS_REAL, &problem);
    }
    msy_datum_of_json(memory->json, datum);
    return memory->json != NULL ? MESHSYNC_OK
           : problem.text[0] == '\0' || json_error_code(&problem) == json_error_out_of_memory
               ? MESHSYNC_E_NO_MEMORY
               : MESHSYNC_E_REFUSED;
}

/* Reads JSON, a decimal as a number, or a time as its ISO 8601 string. */
static meshsync_status cell_read_text(const meshsync_cell *cell, struct msy_cell_memory *memory,
                                      struct msy_datum *datum)
{
    size_t len = sizeof memory->text;
    if (cell->type.kind == MESHSYNC_KIND_JSON) {
        return cell_parse(cell->bytes, memory, datum);
    }
    const meshsync_status status = meshsync_cell_text(cell, memory->text, &len, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_REFUSED;
    }
    datum->type = MSY_JSON_STRING;
    datum->text = msy_bytes(memory->text, len);
    return cell->type.kind == MESHSYNC_KIND_DECIMAL ? cell_parse(datum->text, memory, datum)
                                                    : status;
}

/* Returns the name that a key other than a string has in JSON, or NULL if out of memory. */
static json_t *cell_key_name(const meshsync_cell *key)
{
    size_t len = 0;
    char *text = meshsync_cell_json(key, NULL, &len, NULL) == MESHSYNC_E_LIMIT ? malloc(len) : NULL;
    json_t *name = NULL;
    if (text != NULL && meshsync_cell_json(key, text, &len, NULL) == MESHSYNC_OK) {
        const size_t quotes = text[0] == '"';
        name = json_stringn_nocheck(text + quotes, len - 2 * quotes);
    }
    free(text);
    return name;
}

static meshsync_status cell_read_members(const meshsync_cell *cell, struct msy_cell_memory *memory,
                                         struct msy_datum *datum)
{
    datum->type = MSY_JSON_OBJECT;
    datum->members = cell;
    if (cell->type.kind == MESHSYNC_KIND_STRUCT || cell->items_count == 0 ||
        (cell->items->type.kind == MESHSYNC_KIND_STR && cell->items->type.lists == 0)) {
        return MESHSYNC_OK;
    }
    datum->json = memory->json = json_array();
    for (size_t i = 0; i < cell->items_count; i += 2) {
        if (json_array_append_new(memory->json, cell_key_name(&cell->items[i])) != 0) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    return MESHSYNC_OK;
}

/* The caller releases memory->json. */
static inline meshsync_status cell_read(const meshsync_cell *cell, struct msy_cell_memory *memory,
                                        struct msy_datum *datum)
{
    const int32_t kind = cell->type.kind;
    memory->json = NULL;
    *datum = (struct msy_datum){
        .type = MSY_JSON_NULL, .kind = kind, .integer = cell->integer, .text = cell->bytes};
    if (cell->type.lists > 0 || cell->type.dims_count > 0) {
        datum->type = MSY_JSON_ARRAY;
        datum->list = cell;
    } else if (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES) {
        datum->type = MSY_JSON_STRING;
    } else if (msy_kind_has_members(kind)) {
        return cell_read_members(cell, memory, datum);
    } else if (kind > MESHSYNC_KIND_F8) {
        return cell_read_text(cell, memory, datum);
    } else if (kind >= MESHSYNC_KIND_F2) {
        datum_set_real(datum, cell->real);
    } else if (kind >= MESHSYNC_KIND_I1) {
        datum->type = MSY_JSON_INTEGER;
        datum->real =
            kind == MESHSYNC_KIND_U8 ? (double)(uint64_t)cell->integer : (double)cell->integer;
    } else if (kind == MESHSYNC_KIND_BOOL) {
        datum->type = MSY_JSON_BOOLEAN;
    }
    return MESHSYNC_OK;
}

static double cell_half(uint64_t bits)
{
    const int exponent = (int)(bits >> 10 & 31);
    const double fraction = (double)(bits & 1023);
    const double size = exponent == 31  ? (fraction > 0 ? (double)NAN : (double)INFINITY)
                        : exponent == 0 ? ldexp(fraction, -24)
                                        : ldexp(1024 + fraction, exponent - 25);
    return bits >> 15 != 0 ? -size : size;
}

/* Returns an item of a list, or a slice or an element of a vector. */
static meshsync_cell cell_item(const meshsync_cell *cell, size_t index)
{
    if (cell->type.lists > 0) {
        return cell->items[index];
    }
    const size_t width = cell->bytes.len / cell->type.shape[0];
    const int32_t kind = cell->type.kind;
    meshsync_cell item = {
        .type = {.kind = kind, .dims_count = (uint8_t)(cell->type.dims_count - 1)},
        .bytes = {cell->bytes.data + index * width, width}};
    memcpy(item.type.shape, cell->type.shape + 1, item.type.dims_count * sizeof *item.type.shape);
    if (item.type.dims_count > 0 || width == 0) {
        return item;
    }
    uint64_t bits = kind <= MESHSYNC_KIND_I8 && item.bytes.data[width - 1] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = width; i > 0; i--) {
        bits = bits << 8 | item.bytes.data[i - 1];
    }
    const uint32_t low = (uint32_t)bits;
    float single = 0;
    memcpy(&single, &low, sizeof single);
    memcpy(&item.real, &bits, sizeof item.real);
    item.real = kind == MESHSYNC_KIND_F4   ? (double)single
                : kind == MESHSYNC_KIND_F2 ? cell_half(bits)
                                           : item.real;
    item.integer = (int64_t)bits;
    return item;
}

/* ---- Children ---- */

static struct msy_child child_field(const struct msy_datum *map)
{
    const bool last = map->level + 1 == map->row->fields.parts_count;
    return (struct msy_child){.cell = last ? map->row->cells : NULL,
                              .map = map->row,
                              .level = map->level + 1,
                              .typed = map->row->reserved == 0};
}

/* Advances to the next member of a struct or a map, even a missing one. */
static bool walk_member(struct msy_walk *walk)
{
    const meshsync_cell *cell = walk->parent->members;
    const bool map = cell->type.kind == MESHSYNC_KIND_MAP;
    const size_t at = map ? 2 * walk->next + 1 : walk->next;
    if (at >= cell->items_count) {
        return false;
    }
    const json_t *name = json_array_get(walk->parent->json, walk->next++);
    walk->child = (struct msy_child){.cell = &cell->items[at], .typed = !map};
    walk->name = !map           ? meshsync_bytes_of(cell->items[at].name)
                 : name != NULL ? msy_bytes(json_string_value(name), json_string_length(name))
                 : cell->items[at - 1].bytes.len > 0 ? cell->items[at - 1].bytes
                                                     : msy_bytes("", 0);
    return true;
}

static struct msy_child child_member(const struct msy_datum *object, meshsync_bytes name)
{
    for (struct msy_walk walk = {.parent = object}; walk_member(&walk);) {
        if (msy_bytes_equal(walk.name, name)) {
            return walk.child;
        }
    }
    return (struct msy_child){.cell = NULL};
}

struct msy_child msy_child_find(const struct msy_datum *object, const char *name, size_t *place)
{
    const meshsync_candidate *row = object->row;
    if (object->members != NULL) {
        return child_member(object, meshsync_bytes_of(name));
    }
    if (row == NULL) {
        return (struct msy_child){.json = json_object_get(object->json, name)};
    }
    const meshsync_cell *cell = object->level == 0 ? msy_datum_column(row, name, place) : NULL;
    return cell == NULL && object->level < row->fields.parts_count &&
                   msy_bytes_equal(row->fields.parts[object->level], meshsync_bytes_of(name))
               ? child_field(object)
               : (struct msy_child){.cell = cell, .typed = row->reserved == 0};
}

bool msy_child_is_given(const struct msy_child *child)
{
    const meshsync_cell *cell = child->cell;
    return cell == NULL
               ? child->json != NULL || child->unparsed != NULL || child->map != NULL
               : cell->type.kind != MESHSYNC_KIND_NULL || cell->type.lists > 0 || !child->typed;
}

meshsync_status msy_child_read(const struct msy_child *child, struct msy_cell_memory *memory,
                               struct msy_datum *datum)
{
    if (child->cell != NULL) {
        return cell_read(child->cell, memory, datum);
    }
    struct msy_unparsed member;
    if (child->unparsed != NULL || msy_large_json_unparsed(child->json, &member)) {
        return cell_parse_part(child->unparsed != NULL ? *child->unparsed : member, memory, datum);
    }
    memory->json = NULL;
    if (child->map != NULL) {
        *datum =
            (struct msy_datum){.type = MSY_JSON_OBJECT, .row = child->map, .level = child->level};
    } else {
        msy_datum_of_json(child->json, datum);
    }
    return MESHSYNC_OK;
}

static bool walk_row(struct msy_walk *walk, const meshsync_candidate *row)
{
    while (walk->next < row->cells_count) {
        const meshsync_cell *cell = &row->cells[walk->next++];
        const bool field = row->form == MESHSYNC_CANDIDATE_VALUE;
        walk->child = field ? child_field(walk->parent)
                            : (struct msy_child){.cell = cell, .typed = row->reserved == 0};
        walk->name = field ? row->fields.parts[walk->parent->level] : meshsync_bytes_of(cell->name);
        if (msy_child_is_given(&walk->child)) {
            return true;
        }
    }
    return false;
}

bool msy_walk_next(struct msy_walk *walk)
{
    const struct msy_datum *parent = walk->parent;
    if (parent->row != NULL) {
        return walk_row(walk, parent->row);
    }
    if (parent->members != NULL) {
        while (walk_member(walk)) {
            if (msy_child_is_given(&walk->child)) {
                return true;
            }
        }
        return false;
    }
    if (parent->type == MSY_JSON_OBJECT) {
        const union {
            const json_t *given;
            json_t *iterable;
        } object = {parent->json};
        walk->iterator = walk->next++ == 0 ? json_object_iter(object.iterable)
                                           : json_object_iter_next(object.iterable, walk->iterator);
        walk->name = msy_bytes(json_object_iter_key(walk->iterator),
                               json_object_iter_key_len(walk->iterator));
        walk->child.json = json_object_iter_value(walk->iterator);
        return walk->iterator != NULL;
    }
    if (walk->next >= msy_datum_length(parent)) {
        return false;
    }
    if (parent->list != NULL) {
        walk->item = cell_item(parent->list, walk->next++);
        walk->child.cell = &walk->item;
    } else if (msy_large_json_unparsed(parent->json, &walk->unparsed)) {
        walk->rest = walk->next++ == 0 ? walk->unparsed.text : walk->rest;
        walk->child.unparsed = &walk->unparsed;
        return msy_json_next(&walk->rest, NULL, &walk->unparsed.text);
    } else {
        walk->child.json = json_array_get(parent->json, walk->next++);
    }
    return true;
}

/* ---- Sets. Sorting 128-bit hashes avoids comparing all pairs of items. ---- */

struct datum_hash {
    uint64_t words[2];
};

static struct datum_hash datum_mix(struct datum_hash key, const void *data, size_t len)
{
    struct datum_hash hash;
    (void)crypto_shorthash_siphashx24((uint8_t *)hash.words, len > 0 ? data : "", len,
                                      (const uint8_t *)key.words);
    return hash;
}

static meshsync_status datum_hash(const struct msy_child *child, int depth, int64_t *steps,
                                  struct datum_hash *hash)
{
    struct msy_cell_memory memory;
    struct msy_datum datum;
    meshsync_status status = msy_child_read(child, &memory, &datum);
    *hash = (struct datum_hash){{datum.type, datum.type == MSY_JSON_BOOLEAN && datum.integer != 0}};
    *steps -= 1;
    if (datum.type == MSY_JSON_STRING) {
        *hash = datum_mix(*hash, datum.text.data, datum.text.len);
        *steps -= (int64_t)(datum.text.len / 8);
    } else if (datum.type == MSY_JSON_INTEGER || datum.type == MSY_JSON_NUMBER) {
        const double parts[2] = {datum.real + 0.0, (double)datum_excess(&datum)}; /* -0 is 0. */
        *hash = datum_mix((struct datum_hash){{0, 0}}, parts, sizeof parts);
    }
    status = depth > DATUM_DEPTH_MAX ? MESHSYNC_E_REFUSED : status;
    for (struct msy_walk walk = {.parent = &datum};
         status == MESHSYNC_OK && msy_walk_next(&walk);) {
        struct datum_hash part;
        status = datum_hash(&walk.child, depth + 1, steps, &part);
        part = walk.name.data != NULL ? datum_mix(part, walk.name.data, walk.name.len)
                                      : datum_mix(part, &walk.next, sizeof walk.next);
        hash->words[0] ^= part.words[0];
        hash->words[1] ^= part.words[1];
    }
    json_decref(memory.json);
    return status;
}

static int datum_hash_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct datum_hash));
}

meshsync_status msy_datum_check_unique(const struct msy_datum *array, int64_t *steps)
{
    const size_t count = msy_datum_length(array);
    struct datum_hash *hashes = calloc(count + 1, sizeof *hashes);
    meshsync_status status = hashes != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (struct msy_walk walk = {.parent = array}; status == MESHSYNC_OK && msy_walk_next(&walk);) {
        status = datum_hash(&walk.child, 0, steps, &hashes[walk.next - 1]);
    }
    if (status == MESHSYNC_OK) {
        qsort(hashes, count, sizeof *hashes, datum_hash_order);
    }
    for (size_t i = 1; i < count && status == MESHSYNC_OK; i++) {
        status = datum_hash_order(&hashes[i - 1], &hashes[i]) == 0 ? MESHSYNC_E_EXISTS : status;
    }
    free(hashes);
    return status;
}
