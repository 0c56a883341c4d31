/* SPDX-License-Identifier: Apache-2.0 */
/* Marks the types that the values of a CSV file do not show. See csv_marks.h. */
#include "import_export/csv_marks.h"

#include <stdlib.h>
#include <string.h>

#include "reader/column.h"

/* Returns true if a new column would not take this decimal for a float. `is_altered` is set if it
 * would, although that float is exported as another number. */
static bool marks_read_decimal(const char *text, size_t len, bool *is_altered)
{
    char number[CELL_NUMBER_BYTES_MAX + 1];
    struct msy_number parsed;
    *is_altered = false;
    if (len <= NUMBER_EXACT_DIGITS ||
        !number_to_json(text, len, memchr(text, ',', len) != NULL ? ',' : '.', number)) {
        return false;
    }
    const bool is_float = number_fit(number) == MSY_FIT_EXACT;
    *is_altered = is_float && msy_number_parse(meshsync_bytes_of(number), &parsed) &&
                  msy_number_fit(&parsed) != MSY_FIT_EXACT;
    return !is_float;
}

void csv_marks_note(struct csv_marks *column, const struct export_run *run, enum csv_form form,
                    const char *text, size_t len)
{
    bool is_altered = false;
    column->forms |= 1U << form;
    if (form == CSV_DECIMAL && !column->digits_shown) {
        column->digits_shown = marks_read_decimal(text, len, &is_altered);
    }
    if (form != CSV_TEXT || len == 0) {
        return;
    }
    const struct field field = {text, len, FIELD_TEXT, .quoted = true};
    const struct notation notation = {.separator = run->style.separator};
    column->text_marked |= field_hides_type(&field);
    if (column->text_shown || field_is_missing(&field, &notation, true)) {
        return;
    }
    const bool hidden = !field_has_optional_quotes(&field, &notation) &&
                        text_resembles_value(text, len, FIELD_TEXT);
    column->text_hidden |= hidden;
    column->text_shown = !hidden;
}

static bool marks_are_mixed(const struct csv_marks *column)
{
    return (column->forms & (column->forms - 1)) != 0;
}

static bool marks_need_text(const struct csv_marks *column)
{
    return column->text_marked ||
           (column->text_hidden && !column->text_shown && !marks_are_mixed(column));
}

const struct csv_marks *csv_marks_choose(struct csv_marks *columns, size_t count,
                                         const struct export_run *run)
{
    const char separator = run->style.separator;
    struct csv_marks *spare = NULL;
    const struct csv_marks *text = NULL;
    bool contrast = false;
    for (size_t i = 0; i < count && !run->sheet && !run->bare; i++) {
        struct csv_marks *column = &columns[i];
        const bool plain = name_is_plain(column->name, column->name_len, separator);
        const bool bare = column->name_len > 0 && name_shows_contrast(column->name) &&
                          !csv_needs_quotes(column->name, column->name_len, separator);
        if (marks_need_text(column) && (!plain || marks_are_mixed(column))) {
            return column;
        }
        const bool key = column->name_len == 3 && memcmp(column->name, "key", 3) == 0;
        const bool decimal = column->forms == 1U << CSV_DECIMAL && run->style.decimal != separator;
        column->quoted = marks_need_text(column) || (plain && decimal && !key);
        text = marks_need_text(column) ? column : text;
        spare = bare && column->quoted && text != column ? column : spare;
        contrast |= bare && !column->quoted;
    }
    /* Quotes say nothing if every name has them. */
    if (!contrast && spare != NULL) {
        spare->quoted = false;
        contrast = true;
    }
    for (size_t i = 0; i < count && !contrast; i++) {
        columns[i].quoted = false;
    }
    for (size_t i = 0; i < count && (contrast || count == 1) && !run->sheet && !run->bare; i++) {
        columns[i].hinted =
            columns[i].forms == 1U << CSV_DECIMAL && !columns[i].key &&
            (count == 1 || !name_is_plain(columns[i].name, columns[i].name_len, separator));
    }
    return contrast ? NULL : text;
}

bool csv_marks_write_name(const struct csv_marks *column, struct export_run *run)
{
    if (!column->quoted && !column->hinted) {
        return export_text(run, column->name, column->name_len);
    }
    export_separate(run);
    csv_write_quoted(&run->reading.ctx->io, column->name, column->name_len);
    return true;
}

/* `words` is true if the JSON may have a float as a string, with no number beside it. */
static bool marks_type_is_shown(const meshsync_type *type, bool words)
{
    const meshsync_column *members = NULL;
    const size_t count = meshsync_type_members(type, &members);
    const int32_t kind = type->kind;
    bool shown = kind == MESHSYNC_KIND_STRUCT || kind == MESHSYNC_KIND_STR ||
                 kind == MESHSYNC_KIND_BOOL || kind <= MESHSYNC_KIND_U8 ||
                 (kind <= MESHSYNC_KIND_F8 && !words);
    for (size_t i = 0; shown && i < count; i++) {
        shown = strcmp(members[i].name, "b64") != 0 && marks_type_is_shown(&members[i].type, words);
    }
    return shown;
}

static bool marks_has_any(meshsync_bytes text, const char *characters)
{
    while (*characters != '\0' && memchr(text.data, *characters, text.len) == NULL) {
        characters++;
    }
    return *characters != '\0';
}

bool json_shows_nested(const meshsync_type *type, meshsync_bytes json)
{
    const bool words = memmem(json.data, json.len, "NaN\"", strlen("NaN\"")) != NULL ||
                       memmem(json.data, json.len, "Infinity\"", strlen("Infinity\"")) != NULL;
    return marks_type_is_shown(type,
                               words && (marks_has_any(json, "{") || !marks_has_any(json, ".")));
}

/* A new table takes long whole numbers, and fractions in a key, for ids, which are text. */
static bool marks_hides_decimal(const struct csv_marks *column, meshsync_bytes value)
{
    const size_t i8_digits = 18;
    bool is_altered = false;
    if (!marks_has_any(value, ".,")) {
        return value.len > i8_digits;
    }
    if (!column->digits_shown) {
        (void)marks_read_decimal((const char *)value.data, value.len, &is_altered);
    }
    return column->key || is_altered;
}

static bool marks_is_hidden(const struct csv_marks *column, enum csv_form form,
                            const meshsync_type *type, meshsync_bytes value)
{
    if (marks_are_mixed(column)) {
        return true;
    }
    switch ((int)form) {
    case CSV_JSON: return true;
    case CSV_NESTED: return !json_shows_nested(type, value);
    case CSV_TIME: return value.data[0] < '0' || (value.len > 4 && !memcmp(value.data, "0000", 4));
    case CSV_DECIMAL: return !column->quoted && marks_hides_decimal(column, value);
    default: return false;
    }
}

bool csv_marks_write(struct csv_marks *column, struct export_run *run, enum csv_form form,
                     const meshsync_type *type, meshsync_bytes value)
{
    const char *mark = "";
    if (!run->bare && !column->marked && marks_is_hidden(column, form, type, value)) {
        column->marked = true;
        mark = FIELD_HIDDEN_MARK;
    } else if (!run->bare && !column->marked && form == CSV_NESTED &&
               (value.data[0] != '[' ||
                marks_has_any((meshsync_bytes){value.data + 1, value.len - 1}, "[{\"tf"))) {
        mark = FIELD_NESTED_MARK; /* A list of numbers needs none. */
    } else if (!run->bare && !column->marked && form == CSV_NUMBER && column->key &&
               marks_has_any(value, ".,e")) {
        /* An exponent tells floats from ids. Blanks would make other readers take them for text. */
        column->marked = true;
        mark = marks_has_any(value, "e") ? "" : "e+0";
    }
    if (*mark == '\0' && form != CSV_BYTES) {
        export_field(run, (const char *)value.data, value.len);
        return true;
    }
    char *encoded = form == CSV_BYTES ? base64_text(value.data, value.len) : NULL;
    char *text = NULL;
    const int len = form != CSV_BYTES
                        ? asprintf(&text, "%.*s%s", (int)value.len, (const char *)value.data, mark)
                    : encoded != NULL ? asprintf(&text, "b64:%s%s", encoded, mark)
                                      : -1;
    free(encoded);
    if (len >= 0) {
        export_field(run, text, (size_t)len);
        free(text);
    }
    return len >= 0;
}
