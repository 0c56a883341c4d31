/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes how meshnode writes the values for which CSV and JSON have no form, and the quotes and
 * blanks by which it tells a text from the value that it resembles. */
#include <string.h>

#include "base/json_scan.h"
#include "reader/column.h"

static bool own_is_base64(const char *text, size_t len)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    /* The last letter has no bits left over. */
    const char *last = len % 4 == 2 ? "AQgw" : len % 4 == 3 ? "AEIMQUYcgkosw048" : letters;
    return len % 4 != 1 && strspn(text, letters) == len &&
           (len == 0 || strchr(last, text[len - 1]) != NULL);
}

unsigned field_own_reading(const struct field *field)
{
    static const char object[] = "{\"b64\":\"";
    const size_t start = sizeof object - 1;
    const char *text = field->text;
    const size_t len = field->len;
    meshsync_cell cell;
    if (field->form == FIELD_OBJECT) {
        return len >= start + 2 && strncmp(text, object, start) == 0 &&
                       strcmp(text + len - 2, "\"}") == 0 &&
                       own_is_base64(text + start, len - start - 2)
                   ? READ_BYTES
                   : 0;
    }
    if (field->form == FIELD_TEXT && strncmp(text, "b64:", 4) == 0) {
        return own_is_base64(text + 4, len - 4) ? READ_BYTES : 0;
    }
    if (field->form > FIELD_STRING || len < strlen("PT0S") || len >= DATE_TEXT_BYTES) {
        return 0;
    }
    if (len >= strlen("12:30:00") && text[2] == ':' && strspn(text, "0123456789:.") == len) {
        return scalar_parse(text, MESHSYNC_KIND_TIME_OF_DAY, &cell) ? READ_CLOCK : 0;
    }
    const size_t sign = text[0] == '-';
    return strncmp(text + sign, "PT", 2) == 0 && text[len - 1] == 'S' &&
                   sign + 3 + strspn(text + sign + 2, "0123456789.") == len &&
                   (scalar_parse(text, MESHSYNC_KIND_DURATION, &cell) ||
                    scalar_parse(text, MESHSYNC_KIND_DURATION_NS, &cell))
               ? READ_DURATION
               : 0;
}

/* Returns the length of a CSV field before a mark at its end, or 0 if it has none. */
static size_t own_before(const struct field *field, const char *mark)
{
    const size_t len = strlen(mark);
    return field->form == FIELD_TEXT && !field->stated && field->len > len &&
                   memcmp(field->text + field->len - len, mark, len) == 0 &&
                   (uint8_t)field->text[field->len - len - 1] > ' '
               ? field->len - len
               : 0;
}

bool field_is_nested(const struct field *field)
{
    struct msy_json_span json = {field->text, own_before(field, FIELD_NESTED_MARK)};
    return json.len > 0 && field->quoted && (json.at[0] == '[' || json.at[0] == '{') &&
           msy_json_valid(&json, MSY_JSON_DEPTH_MAX);
}

bool field_hides_type(const struct field *field)
{
    struct msy_json_span json = {field->text, own_before(field, FIELD_HIDDEN_MARK)};
    size_t len = 0;
    while (len < json.len && strchr("0123456789+-.,:PTSZ", json.at[len]) != NULL) {
        len++;
    }
    return json.len > 0 && (len == json.len || (json.len >= 4 && memcmp(json.at, "b64:", 4) == 0) ||
                            msy_json_valid(&json, MSY_JSON_DEPTH_MAX));
}

bool name_is_plain(const char *name, size_t len, char separator)
{
    bool plain = len > 0;
    for (size_t i = 0; plain && i < len; i++) {
        plain = name[i] > ' ' && name[i] <= '~' && name[i] != separator &&
                strchr("\"'\\,;|#", name[i]) == NULL;
    }
    return plain;
}

bool name_shows_contrast(const char *name)
{
    return (uint8_t)name[0] > '9';
}

bool text_resembles_value(const char *text, size_t len, enum field_form form)
{
    const struct notation notation = {.separator = ','};
    char copy[2 * CELL_NUMBER_BYTES_MAX];
    struct column column;
    if (field_is_nested(&(struct field){text, len, form, .quoted = true})) {
        return true;
    }
    /* Only bytes and lists can be longer than the copy. */
    if (len == 0 || len >= sizeof copy) {
        return len > 0 && form == FIELD_TEXT && (text[0] == '[' || strncmp(text, "b64:", 4) == 0);
    }
    *(char *)mempcpy(copy, text, len) = '\0';
    if (strpbrk(copy, "0123456789") == NULL && len > sizeof " -Infinity ") {
        return false;
    }
    column_init(&column, "", NULL);
    column_observe(&column, &notation, &(struct field){copy, len, form, .point = false}, 1);
    const bool resembles = column.values > 0 && column.readings != 0;
    column_fini(&column);
    return resembles;
}

bool field_has_optional_quotes(const struct field *field, const struct notation *notation)
{
    for (size_t i = 0; field->quoted && i < field->len; i++) {
        const char byte = field->text[i];
        if (byte == '"' || byte == '\r' || byte == '\n' || byte == notation->separator) {
            return false;
        }
    }
    return field->quoted && !cell_is(field->text, field->len, "") && !field_is_nested(field);
}

bool json_states_types(json_t *types)
{
    const char *name = NULL;
    json_t *text = NULL;
    meshsync_type type;
    bool good = json_object_size(types) > 0;
    json_object_foreach(types, name, text)
    {
        good = good && json_is_text(text) &&
               meshsync_type_parse(json_string_value(text), &type, NULL) == MESHSYNC_OK;
    }
    return good;
}

static bool field_is_padded(const struct field *field)
{
    return field->text[0] == ' ' || field->text[field->len - 1] == ' ';
}

void column_observe_quotes(struct column *column, struct notation *notation,
                           const struct field *field)
{
    if (field->stated && field->len > 0 && !column->declared) {
        column->has_stated = true;
        /* An export calls untyped keys "key", and does not quote them. */
        column->readings = field->quoted || strcmp(column->name, "key") == 0 ? 0 : column->readings;
    }
    if (notation->idle_quotes || !field_has_optional_quotes(field, notation)) {
        return;
    }
    if (text_resembles_value(field->text, field->len, FIELD_TEXT)) {
        column->has_marked = true;
    } else if (!field_is_padded(field)) {
        notation->idle_quotes = true;
    }
}

int field_quoting(const struct field *field, const struct notation *notation)
{
    const bool shows = field->quoted
                           ? field_has_optional_quotes(field, notation) && !field_is_padded(field)
                           : field->form == FIELD_TEXT && !field->folder &&
                                 (uint8_t)field->text[0] >= 'A' &&
                                 !field_is_bare_marker(field, notation);
    if (!shows || text_resembles_value(field->text, field->len, FIELD_TEXT)) {
        return 0;
    }
    return field->quoted ? 1 : -1;
}
