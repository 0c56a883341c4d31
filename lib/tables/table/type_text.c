/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and writes the names of column types. */
#include <stdio.h>

#include "base/error.h"
#include "table/json_reader.h"
#include "table/type_members.h"

static const char type_names[][14] = {"null",
                                      "bool",
                                      "i1",
                                      "i2",
                                      "i4",
                                      "i8",
                                      "u1",
                                      "u2",
                                      "u4",
                                      "u8",
                                      "f2",
                                      "f4",
                                      "f8",
                                      "",
                                      "",
                                      "",
                                      "str",
                                      "bytes",
                                      "json",
                                      "time",
                                      "time_ns",
                                      "date",
                                      "time_of_day",
                                      "duration",
                                      "duration_ns",
                                      "decimal",
                                      "local_time",
                                      "local_time_ns",
                                      "struct",
                                      "map"};

/* A member's name needs no quotes if it has only these characters. */
static const char type_letters[] =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";

/* Consumes `word` and the spaces around it, if it is next. */
static bool type_word(const char **at, const char *word)
{
    const char *start = *at + strspn(*at, " ");
    size_t len = strlen(word);
    if (strncmp(start, word, len) != 0) {
        return false;
    }
    *at = start + len + strspn(start + len, " ");
    return true;
}

static bool type_number(const char **at, uint32_t max, uint32_t *number)
{
    const char *start = *at;
    for (*number = 0; **at >= '0' && **at <= '9' && *number <= max; *at += 1) {
        *number = *number * 10 + (uint32_t)(**at - '0');
    }
    return *at != start && *number <= max;
}

static bool type_parse_item(const char **at, meshsync_type *type)
{
    size_t len = strspn(*at, type_letters);
    for (int32_t kind = 1; kind < MESHSYNC_KIND_STRUCT && len > 0; kind++) {
        if (strlen(type_names[kind]) == len && memcmp(type_names[kind], *at, len) == 0) {
            type->kind = kind;
        }
    }
    *at += len;
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        uint32_t precision = 0;
        uint32_t scale = 0;
        bool parsed = type_word(at, "(") && type_number(at, UINT8_MAX, &precision) &&
                      type_word(at, ",") && type_number(at, UINT8_MAX, &scale);
        type->precision = (uint8_t)precision;
        type->scale = (uint8_t)scale;
        return parsed && type_word(at, ")");
    }
    if (!type_word(at, "[")) {
        return true;
    }
    do {
        if (type->dims_count == MESHSYNC_VECTOR_DIMS_MAX ||
            !type_number(at, MESHSYNC_VALUE_BYTES_MAX, &type->shape[type->dims_count++])) {
            return false;
        }
    } while (type_word(at, ","));
    return type_word(at, "]");
}

/* Reads a member's name and the colon. A name with escapes is decoded into `scratch`. */
static meshsync_status type_parse_name(const char **at, struct msy_buf *scratch,
                                       meshsync_bytes *name)
{
    const char *text = *at;
    size_t len = strspn(text, type_letters);
    *name = msy_bytes(text, len);
    if (text[0] == '"') {
        for (len = 1; text[len] != '"' && text[len] != '\0'; len++) {
            len += text[len] == '\\' && text[len + 1] != '\0';
        }
        len += text[len] == '"';
        if (msy_buf_reserve(scratch, len) != MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
        if (!msy_json_check(msy_bytes(text, len), name) ||
            !msy_json_unescape(*name, scratch->data, name)) {
            return MESHSYNC_E_INVALID;
        }
    }
    *at += len;
    return len > 0 && type_word(at, ":") ? MESHSYNC_OK : MESHSYNC_E_INVALID;
}

static meshsync_status type_parse(const char **at, uint32_t depth, meshsync_type *type);

static meshsync_status type_parse_members(const char **at, uint32_t depth, int32_t kind,
                                          meshsync_type *type)
{
    struct msy_members_draft draft;
    struct msy_buf scratch;
    meshsync_status status = MESHSYNC_OK;
    msy_members_begin(&draft, kind);
    msy_buf_init(&scratch, &draft.alloc, SIZE_MAX / 2);
    for (bool first = true; status == MESHSYNC_OK && !type_word(at, "]"); first = false) {
        meshsync_bytes name = {NULL, 0};
        meshsync_type member;
        status = !first && !type_word(at, ",")  ? MESHSYNC_E_INVALID
                 : kind == MESHSYNC_KIND_STRUCT ? type_parse_name(at, &scratch, &name)
                                                : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? type_parse(at, depth + 1, &member) : status;
        if (status == MESHSYNC_OK) {
            msy_members_add(&draft, name, &member);
        }
    }
    msy_buf_fini(&scratch);
    return msy_members_end(&draft, status, type);
}

static meshsync_status type_parse(const char **at, uint32_t depth, meshsync_type *type)
{
    *type = (meshsync_type){0};
    if (depth > MESHSYNC_DEPTH_MAX) {
        return MESHSYNC_E_INVALID;
    }
    if (type_word(at, "list[")) {
        const meshsync_status status = type_parse(at, depth + 1, type);
        type->lists += 1;
        return status != MESHSYNC_OK || type_word(at, "]") ? status : MESHSYNC_E_INVALID;
    }
    return type_word(at, "struct[")    ? type_parse_members(at, depth, MESHSYNC_KIND_STRUCT, type)
           : type_word(at, "map[")     ? type_parse_members(at, depth, MESHSYNC_KIND_MAP, type)
           : type_parse_item(at, type) ? MESHSYNC_OK
                                       : MESHSYNC_E_INVALID;
}

meshsync_status meshsync_type_parse(const char *text, meshsync_type *type, meshsync_error *error)
{
    if (text == NULL || type == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text and type must not be NULL");
    }
    meshsync_type parsed;
    const char *at = text;
    const meshsync_status status = type_parse(&at, 0, &parsed);
    if (status == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(error, status, "out of memory for struct and map types");
    }
    if (status != MESHSYNC_OK || *at != '\0' || !msy_type_valid(&parsed)) {
        char shown[24];
        msy_text_escape(text, shown, sizeof shown);
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "'%s' is not a column type; use bool, i1-i8, u1-u8, f2-f8, str, bytes, "
                        "json, time[_ns], local_time[_ns], date, time_of_day, duration[_ns], "
                        "decimal(P,S), a vector such as f4[384], struct[NAME:TYPE], map[K,V], or "
                        "list[TYPE]",
                        shown);
    }
    *type = parsed;
    return MESHSYNC_OK;
}

/* Counts all of a text, and keeps the part that fits. */
struct type_writer {
    char *out;
    size_t size, len;
};

static void type_put(struct type_writer *writer, const char *text)
{
    for (; *text != '\0'; text++, writer->len++) {
        if (writer->len + 1 < writer->size) {
            writer->out[writer->len] = *text;
        }
    }
}

static void type_put_name(struct type_writer *writer, const char *name)
{
    const char *quote = name[0] == '\0' || name[strspn(name, type_letters)] != '\0' ? "\"" : "";
    type_put(writer, quote);
    for (; *name != '\0'; name++) {
        char piece[8] = {*name};
        if ((uint8_t)*name < ' ') {
            (void)snprintf(piece, sizeof piece, "\\u%04x", (unsigned)(uint8_t)*name);
        }
        type_put(writer, *name == '"' || *name == '\\' ? "\\" : "");
        type_put(writer, piece);
    }
    type_put(writer, quote);
    type_put(writer, ":");
}

static void type_put_type(struct type_writer *writer, const meshsync_type *type)
{
    const struct msy_members *members = msy_members_of(type);
    char piece[16];
    for (uint8_t i = 0; i < type->lists; i++) {
        type_put(writer, "list[");
    }
    type_put(writer, type_names[type->kind]);
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        (void)snprintf(piece, sizeof piece, "(%d,%d)", type->precision, type->scale);
        type_put(writer, piece);
    }
    for (uint8_t i = 0; i < type->dims_count; i++) {
        (void)snprintf(piece, sizeof piece, "%c%u", i == 0 ? '[' : ',', (unsigned)type->shape[i]);
        type_put(writer, piece);
    }
    type_put(writer, members != NULL ? "[" : "");
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        type_put(writer, i > 0 ? "," : "");
        if (type->kind == MESHSYNC_KIND_STRUCT) {
            type_put_name(writer, members->items[i].name);
        }
        type_put_type(writer, &members->items[i].type);
    }
    for (int i = type->lists + (type->dims_count > 0 || members != NULL); i > 0; i--) {
        type_put(writer, "]");
    }
}

size_t meshsync_type_text(const meshsync_type *type, char *out, size_t size)
{
    struct type_writer writer = {out, out != NULL ? size : 0, 0};
    if (type == NULL || !msy_kind_is_known(type->kind) || type->lists > MESHSYNC_DEPTH_MAX ||
        type->dims_count > MESHSYNC_VECTOR_DIMS_MAX ||
        (type->dims_count > 0 && msy_kind_bytes(type->kind) == 0)) {
        type_put(&writer, "invalid");
    } else {
        type_put_type(&writer, type);
    }
    if (out != NULL && size > 0) {
        out[writer.len < size ? writer.len : size - 1] = '\0';
    }
    return writer.len;
}

const char *meshsync_type_format(const meshsync_type *type, char *out)
{
    const size_t size = MESHSYNC_TYPE_TEXT_BYTES_MAX;
    if (out == NULL) {
        return "";
    }
    if (meshsync_type_text(type, out, size) >= size) {
        size_t end = size - sizeof "...";
        while (((uint8_t)out[end] & 0xC0) == 0x80) { /* Do not split a character. */
            end--;
        }
        memcpy(out + end, "...", sizeof "...");
    }
    return out;
}
