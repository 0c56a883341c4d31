/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses the rows of a load that fit their columns, but are probably damaged copies of stored
 * ones: another spelling of a key, a rounded value, or JSON that has become text. `rewrite` allows
 * them. */
#include "table/cell_convert.h"
#include "table/cell_text.h"
#include "table/handle.h"
#include "table/json_reader.h"
#include "table/key_encoding.h"
#include "table/load.h"
#include "table/row_write.h"
#include "table/time_text.h"
#include "table/type_members.h"

/* ---- Text keys ---- */

/* Splits off the text before the next "/". */
static meshsync_bytes doubt_next_part(meshsync_bytes *rest)
{
    const uint8_t *end = rest->len > 0 ? memchr(rest->data, '/', rest->len) : NULL;
    const meshsync_bytes part =
        msy_bytes(rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len);
    *rest = end != NULL ? msy_bytes(end + 1, rest->len - part.len - 1) : msy_bytes(NULL, 0);
    return part;
}

/* Returns the length of the integer that starts a text. */
static size_t doubt_integer_len(meshsync_bytes text)
{
    const size_t sign = text.len > 1 && text.data[0] == '-';
    size_t len = sign;
    while (len < text.len && text.data[len] >= '0' && text.data[len] <= '9') {
        len++;
    }
    return len > sign ? len : 0;
}

/* Parses a truth value, or a float that tools write with or without an exponent. Codes such as 12e3
 * lack the exponent's sign. */
static bool doubt_parse(meshsync_bytes part, meshsync_cell *cell)
{
    uint8_t decimal[MSY_DECIMAL_BYTES];
    meshsync_error ignored;
    if (part.len < 4) {
        return false;
    }
    const bool is_float = memmem(part.data, part.len, "0.0000", 6) != NULL ||
                          memmem(part.data, part.len, "e-", 2) != NULL ||
                          memmem(part.data, part.len, "e+", 2) != NULL;
    const meshsync_type type = msy_type_of(is_float ? MESHSYNC_KIND_F8 : MESHSYNC_KIND_BOOL);
    return (is_float || (part.len <= 5 && part.data[0] > '9')) &&
           msy_cell_parse(part, &type, decimal, cell, &ignored) == MESHSYNC_OK;
}

/* Appends a part of a key as a load spells its value, or as a file does if `model` shows that.
 * Other differences, as between 007 and 7 or 1.10 and 1.1, usually tell ids apart. */
static void doubt_respell(meshsync_bytes part, meshsync_bytes model, struct msy_buf *out)
{
    enum { DATE_BYTES = 10 };
    const size_t whole = doubt_integer_len(part), model_whole = doubt_integer_len(model);
    meshsync_cell value;
    meshsync_cell time = {.type.kind = MESHSYNC_KIND_TIME};
    size_t end = whole + (whole + 1 < part.len && part.data[whole] == '.');
    while (end > whole && end < part.len && part.data[end] == '0') {
        end++;
    }
    if (whole > 0 && end == part.len) {
        const bool point =
            model_whole > 0 && model_whole < model.len && model.data[model_whole] == '.';
        (void)msy_buf_append(out, part.data, whole);
        (void)msy_buf_append(out, ".0", point ? 2 : 0);
    } else if (whole > 0 && part.len >= DATE_BYTES && msy_time_parse(part, &time) == NULL) {
        char text[MSY_TIME_TEXT_BYTES];
        const bool clock = model_whole > 0 && model.len > DATE_BYTES;
        const size_t len = msy_time_format(&time, clock, text);
        if (clock) {
            text[DATE_BYTES] = (char)model.data[DATE_BYTES];
        }
        (void)msy_buf_append(out, text, len - (clock && model.data[model.len - 1] != 'Z'));
    } else if (!doubt_parse(part, &value) || msy_cell_text(&value, out) != MESHSYNC_OK) {
        (void)msy_buf_append(out, part.data, part.len);
    }
}

/* Sets *found unless the table lacks the key. A row that cannot be read counts too. */
static meshsync_status doubt_find(struct msy_load *load, meshsync_bytes key,
                                  meshsync_table_row *row, bool *found)
{
    const meshsync_status status = msy_load_stored(load, key, row);
    *found = status != MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_E_TYPE) { /* The write decides whether it may be replaced. */
        *row = (meshsync_table_row){.is_row = 1};
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

static meshsync_status doubt_key(struct msy_load *load, meshsync_bytes model)
{
    const meshsync_bytes key = msy_buf_bytes(&load->key);
    struct msy_buf *other = &load->doubts.key;
    meshsync_table_row row;
    char shown[MSY_KEY_DESCRIPTION_BYTES];
    bool found = false;
    msy_buf_reset(other);
    (void)msy_buf_begin(other);
    for (meshsync_bytes rest = key; rest.data != NULL;) {
        doubt_respell(doubt_next_part(&rest), doubt_next_part(&model), other);
        (void)msy_buf_append(other, "/", rest.data != NULL);
    }
    if (other->failed != MESHSYNC_OK || msy_bytes_equal(key, msy_buf_bytes(other))) {
        return other->failed == MESHSYNC_E_NO_MEMORY ? other->failed : MESHSYNC_OK;
    }
    meshsync_status status = doubt_find(load, key, &row, &found);
    if (status != MESHSYNC_OK || found) {
        return status;
    }
    status = doubt_find(load, msy_buf_bytes(other), &row, &found);
    return status != MESHSYNC_OK || !found
               ? status
               : msy_fail(&load->error, MESHSYNC_E_INVALID,
                          "the table's keys are text, and it spells this one \"%s\": give the key "
                          "as that text, or set rewrite to add a second row",
                          msy_key_describe(msy_buf_bytes(other), shown));
}

/* ---- Values ---- */

bool msy_load_is_doubtful(const meshsync_type *type, bool nested)
{
    const struct msy_members *members = msy_members_of(type);
    const int32_t kind = type->kind;
    bool doubtful =
        kind == MESHSYNC_KIND_JSON || kind == MESHSYNC_KIND_DECIMAL ||
        msy_kind_has_nanoseconds(kind) ||
        (msy_kind_is_float(kind) && type->dims_count == 0 && (nested || type->lists > 0));
    for (uint32_t i = 0; members != NULL && i < members->count && !doubtful; i++) {
        doubtful = msy_load_is_doubtful(&members->items[i].type, true);
    }
    return doubtful;
}

/* Returns a string of an unconverted cell that spells JSON where `type` has JSON, or NULL. Tools
 * without a JSON type, such as DuckDB, return JSON values like this. */
static const meshsync_cell *doubt_json_text(const meshsync_cell *cell, meshsync_type type)
{
    const struct msy_members *members = type.lists == 0 ? msy_members_of(&type) : NULL;
    meshsync_bytes json;
    if (msy_type_is_scalar(&type)) {
        return type.kind == MESHSYNC_KIND_JSON && cell->type.kind == MESHSYNC_KIND_STR &&
                       msy_type_is_scalar(&cell->type) && msy_json_check(cell->bytes, &json)
                   ? cell
                   : NULL;
    }
    type.lists = (uint8_t)(type.lists - (type.lists > 0));
    for (size_t i = 0; i < cell->items_count; i++) {
        const meshsync_cell *item = &cell->items[i];
        meshsync_type inner = type;
        if (members != NULL) {
            const uint32_t at = type.kind == MESHSYNC_KIND_MAP ? 1
                                : item->name != NULL
                                    ? msy_name_index_find(&members->index, msy_key_name(item->name))
                                    : MSY_NAME_ABSENT;
            if (at == MSY_NAME_ABSENT || (cell->type.kind == MESHSYNC_KIND_MAP && i % 2 == 0)) {
                continue;
            }
            inner = members->items[at].type;
        }
        const meshsync_cell *found = doubt_json_text(item, inner);
        if (found != NULL) {
            return found;
        }
    }
    return NULL;
}

/* `stored` is missing if the table has no such cell. */
static meshsync_status doubt_cell(struct msy_load *load, const meshsync_cell *stored,
                                  const meshsync_cell *raw, const meshsync_cell *text, uint32_t i)
{
    char shown[2][MSY_CELL_DESCRIPTION_BYTES];
    if (text != NULL) {
        return msy_cell_equal(stored, &load->cells[i]) ||
                       (load->quoted[i] && msy_type_equal(&stored->type, &load->columns[i].type) &&
                        msy_cell_has_bytes_of(stored, raw))
                   ? MESHSYNC_OK /* The write keeps the stored cell. */
                   : msy_fail(&load->error, MESHSYNC_E_TYPE,
                              "the JSON text %s would become a string: parse it or give it the "
                              "type JSON, or set rewrite to store the string",
                              msy_cell_describe(text, shown[0]));
    }
    const struct msy_arrow_field *field = &load->input.children[load->sources[i].input];
    const bool restores = load->options.keep_nan != 0 && load->form != NULL;
    if (!msy_cell_is_less_exact(stored, &load->cells[i], restores,
                                msy_kind_is_float(field->own.kind))) {
        return MESHSYNC_OK;
    }
    return msy_fail(
        &load->error, MESHSYNC_E_TYPE,
        "%s is a less exact copy of the stored %s: leave the column out, or set rewrite",
        msy_cell_describe(&load->cells[i], shown[0]), msy_cell_describe(stored, shown[1]));
}

/* The stored row, which is read only once a check needs it. */
struct doubt_row {
    meshsync_table_row row;
    bool read, found;
};

static meshsync_status doubt_read(struct msy_load *load, struct doubt_row *stored)
{
    const bool reads = !stored->read && load->doubts.first_key.data != NULL;
    stored->read = true;
    return reads ? doubt_find(load, msy_buf_bytes(&load->key), &stored->row, &stored->found)
                 : MESHSYNC_OK;
}

static meshsync_status doubt_column(struct msy_load *load, struct msy_load_place at, uint32_t i,
                                    struct doubt_row *stored)
{
    const uint32_t input = load->sources[i].input;
    const struct ArrowArray *array = &at.batch->array;
    const meshsync_cell missing = {.name = NULL}, *cell = &missing, *text = NULL;
    meshsync_cell raw = missing;
    meshsync_status status = MESHSYNC_OK;
    if (!load->sources[i].verbatim && load->input.children[input].has_text) {
        load->reader.items = 0; /* They were counted when the cell was checked. */
        status = msy_arrow_read(&load->reader, &load->input.children[input], array->children[input],
                                array->offset + at.index, &raw);
        text = status == MESHSYNC_OK ? doubt_json_text(&raw, load->columns[i].type) : NULL;
    }
    if (status != MESHSYNC_OK || (text == NULL && !msy_cell_may_be_less_exact(&load->cells[i]))) {
        return status;
    }
    status = doubt_read(load, stored);
    for (size_t k = 0; stored->found && k < stored->row.cells_count && cell == &missing; k++) {
        cell = strcmp(stored->row.cells[k].name, load->columns[i].name) == 0 ? &stored->row.cells[k]
                                                                             : cell;
    }
    return status == MESHSYNC_OK ? doubt_cell(load, cell, &raw, text, i) : status;
}

static meshsync_status doubt_row(struct msy_load *load, struct doubt_row *stored)
{
    const struct msy_load_doubts *doubts = &load->doubts;
    meshsync_status status = MESHSYNC_OK;
    if (doubts->first_key.data != NULL && load->typed_key->name == NULL && load->key_count > 0) {
        status = doubt_key(load, msy_bytes(NULL, 0));
        status = status == MESHSYNC_OK ? doubt_key(load, doubts->first_key) : status;
    }
    status = status == MESHSYNC_OK && doubts->values ? doubt_read(load, stored) : status;
    return status == MESHSYNC_OK && doubts->values && stored->found && stored->row.is_row == 0
               ? msy_fail(&load->error, MESHSYNC_E_TYPE,
                          "the key holds a value that is not a row: load into another table, or "
                          "set rewrite to replace the value")
               : status;
}

meshsync_status msy_load_check_doubts(struct msy_load *load, struct msy_load_place at)
{
    const struct msy_load_doubts *doubts = &load->doubts;
    const bool checks = load->options.rewrite == 0;
    struct doubt_row stored = {.read = false};
    const char *column = NULL;
    meshsync_status status = checks ? doubt_row(load, &stored) : MESHSYNC_OK;
    for (uint32_t i = 0; checks && i < load->columns_count && status == MESHSYNC_OK; i++) {
        column = load->columns[i].name;
        status = load->sources[i].doubtful ? doubt_column(load, at, i, &stored) : status;
    }
    if (status == MESHSYNC_OK && doubts->required != NULL) {
        const meshsync_cell missing = {.name = NULL};
        column = doubts->required->name;
        status = doubt_read(load, &stored);
        if (status == MESHSYNC_OK && !stored.found) {
            status = msy_form_check(load->form, doubts->required, &missing, &load->error);
        }
    }
    return status == MESHSYNC_OK
               ? status
               : msy_load_fail(load, status, at, msy_buf_bytes(&load->key), column);
}
