/* SPDX-License-Identifier: Apache-2.0 */
/* Writes cells as key text and as JSON. */
#include "table/cell_text.h"

#include <math.h>
#include <stdio.h>

#include "table/cell_items.h"
#include "table/json_reader.h"
#include "table/number.h"
#include "table/time_text.h"

/* The deepest type has this many levels. The limit also stops a list that contains itself. */
enum { TEXT_DEPTH_MAX = MESHSYNC_DEPTH_MAX + MESHSYNC_VECTOR_DIMS_MAX };

static meshsync_status text_word(const char *word, struct msy_buf *out)
{
    return msy_buf_append(out, word, strlen(word));
}

static meshsync_status text_integer(const meshsync_cell *cell, struct msy_buf *out)
{
    char text[24];
    size_t at = sizeof text;
    bool minus = cell->integer < 0 && cell->type.kind != MESHSYNC_KIND_U8;
    uint64_t rest = minus ? 0 - (uint64_t)cell->integer : (uint64_t)cell->integer;
    do {
        text[--at] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (minus) {
        text[--at] = '-';
    }
    return msy_buf_append(out, text + at, sizeof text - at);
}

/* Appends a decimal, a finite float or a JSON number. A key has no ".0" and no "-0". */
static meshsync_status text_number(const meshsync_cell *cell, bool key, struct msy_buf *out)
{
    struct msy_number number;
    char text[MSY_NUMBER_TEXT_BYTES];
    if (cell->type.kind != MESHSYNC_KIND_JSON) {
        msy_number_from_cell(cell, key, &number);
    } else if (!msy_number_parse(cell->bytes, &number) || number.count == MSY_NUMBER_DIGITS_MAX) {
        return MESHSYNC_E_TYPE;
    }
    bool decimal = cell->type.kind == MESHSYNC_KIND_DECIMAL;
    number.negative = number.negative && !(key && number.count == 0);
    size_t len = msy_number_format(&number, decimal ? cell->type.scale : !key,
                                   !decimal && (!key || number.exponent < 0), text);
    return msy_buf_append(out, text, len);
}

static meshsync_status text_time(const meshsync_cell *cell, bool iso, struct msy_buf *out)
{
    char text[MSY_TIME_TEXT_BYTES];
    return msy_buf_append(out, text, msy_time_format(cell, iso, text));
}

static meshsync_status text_of_json(meshsync_bytes json, struct msy_buf *out)
{
    meshsync_cell value = {.type.kind = MESHSYNC_KIND_JSON};
    meshsync_bytes text;
    (void)msy_json_check(json, &value.bytes);
    uint8_t first = value.bytes.data[0];
    if (first == 't' || first == 'f') {
        return text_word(first == 't' ? "True" : "False", out);
    }
    if (first != '"') {
        return text_number(&value, true, out);
    }
    meshsync_status status = msy_buf_reserve(out, value.bytes.len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_json_unescape(value.bytes, out->data + out->len, &text)) {
        return MESHSYNC_E_TYPE;
    }
    memmove(out->data + out->len, text.data, text.len);
    out->len += text.len;
    return MESHSYNC_OK;
}

meshsync_status msy_cell_text(const meshsync_cell *cell, struct msy_buf *out)
{
    int32_t kind = cell->type.kind;
    if (msy_cell_check(cell) != NULL) {
        return MESHSYNC_E_INVALID;
    }
    if (!msy_type_is_scalar(&cell->type) || kind == MESHSYNC_KIND_NULL) {
        return MESHSYNC_E_TYPE;
    }
    if (msy_kind_is_integer(kind)) {
        return text_integer(cell, out);
    }
    if (msy_kind_is_temporal(kind)) {
        return text_time(cell, false, out);
    }
    if (msy_kind_is_float(kind) && !isfinite(msy_float_round(kind, cell->real))) {
        return isnan(cell->real) ? MESHSYNC_E_TYPE
                                 : text_word(cell->real < 0 ? "-inf" : "inf", out);
    }
    switch (kind) {
    case MESHSYNC_KIND_BOOL: return text_word(cell->integer != 0 ? "True" : "False", out);
    case MESHSYNC_KIND_STR:
    case MESHSYNC_KIND_BYTES: return msy_buf_append(out, cell->bytes.data, cell->bytes.len);
    case MESHSYNC_KIND_JSON: return text_of_json(cell->bytes, out);
    default: return text_number(cell, true, out);
    }
}

/* The following functions leave the errors of appends in out->failed. */

static void json_escaped(meshsync_bytes text, struct msy_buf *out)
{
    size_t start = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.data[i];
        if (byte >= 0x20 && byte != '"' && byte != '\\') {
            continue;
        }
        char escape[8];
        int letter = byte == '\n' ? 'n' : byte == '\r' ? 'r' : byte == '\t' ? 't' : byte;
        (void)(letter >= 0x20 ? snprintf(escape, sizeof escape, "\\%c", letter)
                              : snprintf(escape, sizeof escape, "\\u%04x", (unsigned)byte));
        (void)msy_buf_append(out, text.data + start, i - start);
        (void)text_word(escape, out);
        start = i + 1;
    }
    if (start < text.len) {
        (void)msy_buf_append(out, text.data + start, text.len - start);
    }
}

/* Copies valid JSON without the spaces between its tokens, so that it fits on one line. */
static void json_compact(meshsync_bytes json, struct msy_buf *out)
{
    bool quoted = false;
    bool escaped = false;
    if (msy_buf_reserve(out, json.len) != MESHSYNC_OK) {
        return;
    }
    for (size_t i = 0; i < json.len; i++) {
        uint8_t byte = json.data[i];
        if (quoted || byte > ' ') {
            out->data[out->len++] = byte;
        }
        quoted = quoted != (byte == '"' && !escaped);
        escaped = byte == '\\' && !escaped;
    }
}

/* Appends a scalar that JSON can only hold as a string. */
static void json_string(const meshsync_cell *cell, struct msy_buf *out)
{
    int32_t kind = cell->type.kind;
    (void)text_word("\"", out);
    if (kind == MESHSYNC_KIND_STR) {
        json_escaped(cell->bytes, out);
    } else if (kind == MESHSYNC_KIND_BYTES) {
        if (msy_buf_reserve(out, (cell->bytes.len + 2) / 3 * 4 + 1) == MESHSYNC_OK) {
            out->len += msy_base64url_encode((char *)out->data + out->len, cell->bytes.data,
                                             cell->bytes.len);
        }
    } else if (kind == MESHSYNC_KIND_DECIMAL) {
        (void)text_number(cell, false, out);
    } else if (msy_kind_is_float(kind)) {
        (void)text_word(isnan(cell->real) ? "NaN" : cell->real < 0 ? "-Infinity" : "Infinity", out);
    } else {
        (void)text_time(cell, true, out);
    }
    (void)text_word("\"", out);
}

static meshsync_status json_cell(const meshsync_cell *cell, bool exact, int depth,
                                 struct msy_buf *out);

/* Turns the JSON from `start` on into a string, unless it is one. It has no control characters. */
static meshsync_status json_quote(size_t start, struct msy_buf *out)
{
    size_t more = 2;
    if (out->data[start] == '"') {
        return MESHSYNC_OK;
    }
    for (size_t i = start; i < out->len; i++) {
        more += out->data[i] == '"' || out->data[i] == '\\';
    }
    const meshsync_status status = msy_buf_reserve(out, more);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint8_t *to = out->data + out->len + more;
    *--to = '"';
    for (size_t i = out->len; i > start; i--) {
        *--to = out->data[i - 1];
        if (*to == '"' || *to == '\\') {
            *--to = '\\';
        }
    }
    *--to = '"';
    out->len += more;
    return MESHSYNC_OK;
}

static meshsync_status json_members(const meshsync_cell *cell, bool exact, int depth,
                                    struct msy_buf *out)
{
    const bool map = cell->type.kind == MESHSYNC_KIND_MAP;
    meshsync_status status = text_word("{", out);
    for (size_t i = 0; i < cell->items_count && status == MESHSYNC_OK; i += map ? 2 : 1) {
        const meshsync_cell key =
            map ? cell->items[i] : meshsync_cell_string(NULL, cell->items[i].name);
        if (exact && (key.type.kind != MESHSYNC_KIND_STR || key.type.lists > 0)) {
            return MESHSYNC_E_TYPE;
        }
        (void)text_word(i > 0 ? "," : "", out);
        const size_t start = out->len;
        status = json_cell(&key, exact, depth + 1, out);
        status = status == MESHSYNC_OK ? json_quote(start, out) : status;
        status = status == MESHSYNC_OK ? text_word(":", out) : status;
        if (status == MESHSYNC_OK) {
            status = json_cell(&cell->items[i + map], exact, depth + 1, out);
        }
    }
    return status == MESHSYNC_OK ? text_word("}", out) : status;
}

static meshsync_status json_cell(const meshsync_cell *cell, bool exact, int depth,
                                 struct msy_buf *out)
{
    int32_t kind = cell->type.kind;
    if (depth > TEXT_DEPTH_MAX || msy_cell_check(cell) != NULL) {
        return MESHSYNC_E_INVALID;
    }
    if (cell->type.lists == 0 && msy_kind_has_members(kind)) {
        return json_members(cell, exact, depth, out);
    }
    if (!msy_type_is_scalar(&cell->type)) {
        struct msy_items items;
        meshsync_cell item;
        (void)msy_items_open(&items, cell);
        meshsync_status status = text_word("[", out);
        while (status == MESHSYNC_OK && msy_items_next(&items, &item)) {
            (void)text_word(items.at > 1 ? "," : "", out);
            status = json_cell(&item, exact, depth + 1, out);
        }
        return status == MESHSYNC_OK ? text_word("]", out) : status;
    }
    if (kind == MESHSYNC_KIND_NULL || kind == MESHSYNC_KIND_BOOL) {
        const char *truth = cell->integer != 0 ? "true" : "false";
        (void)text_word(kind == MESHSYNC_KIND_NULL ? "null" : truth, out);
    } else if (msy_kind_is_integer(kind)) {
        (void)text_integer(cell, out);
    } else if (msy_kind_is_float(kind) && isfinite(msy_float_round(kind, cell->real))) {
        /* A reader of a "json" cell does not know the kind, so it needs the digits of a double. */
        meshsync_cell number = {.type.kind = exact ? MESHSYNC_KIND_F8 : kind,
                                .real = msy_float_round(kind, cell->real)};
        (void)text_number(&number, false, out);
    } else if (kind == MESHSYNC_KIND_JSON) {
        json_compact(cell->bytes, out);
    } else if (exact && kind != MESHSYNC_KIND_STR) {
        return MESHSYNC_E_TYPE;
    } else {
        json_string(cell, out);
    }
    return out->failed;
}

meshsync_status msy_cell_json(const meshsync_cell *cell, struct msy_buf *out)
{
    (void)msy_buf_begin(out);
    return json_cell(cell, false, 0, out);
}

meshsync_status msy_cell_json_exact(const meshsync_cell *cell, struct msy_buf *out)
{
    (void)msy_buf_begin(out);
    return json_cell(cell, true, 0, out);
}

const char *msy_cell_describe(const meshsync_cell *cell, char out[MSY_CELL_DESCRIPTION_BYTES])
{
    enum { SHOWN = MSY_CELL_DESCRIPTION_BYTES - sizeof "..." };
    /* A buffer that never grows. Its end is beyond what is shown, so it may split a character. */
    char text[2 * MSY_CELL_DESCRIPTION_BYTES] = "";
    struct msy_buf buf = {.data = (uint8_t *)text, .cap = sizeof text - 1, .max = sizeof text - 1};
    meshsync_cell head = *cell;
    bool scalar = msy_type_is_scalar(&cell->type);
    bool textual = cell->type.kind == MESHSYNC_KIND_STR || cell->type.kind == MESHSYNC_KIND_JSON;
    head.bytes.len = scalar && head.bytes.len > SHOWN + 4 ? SHOWN + 4 : head.bytes.len;
    if (scalar && textual && head.bytes.data != NULL) {
        const char *quote = cell->type.kind == MESHSYNC_KIND_STR ? "\"" : "";
        (void)snprintf(text, sizeof text, "%s%.*s%s", quote, (int)head.bytes.len,
                       (const char *)head.bytes.data, quote);
    } else {
        (void)msy_cell_json(&head, &buf);
    }
    char escaped[MSY_CELL_DESCRIPTION_BYTES + 8];
    msy_text_escape(text, escaped, sizeof escaped);
    msy_text_escape(text, out, SHOWN + 1);
    size_t len = strlen(out);
    if (len < strlen(escaped) || len == 0) {
        memcpy(out + len, "...", sizeof "...");
    }
    return out;
}
