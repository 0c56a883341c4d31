/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about columns that may not have the type that the user expects. Their values are kept as
 * written: a load that would alter one fails instead. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "reader/file_state.h"

enum { NOTES_PLACE_BYTES = 320 };

static const char *notes_place(const struct load *load, const struct column_sample *sample,
                               char text[NOTES_PLACE_BYTES])
{
    const char *name = load->parts[sample->line >> MSY_LOAD_LINE_BITS].name;
    (void)snprintf(text, NOTES_PLACE_BYTES, "%s %" PRIu64 "%s%s",
                   load->file->input.sheet ? "row" : "line", file_place_line(sample->line),
                   name != NULL ? " of " : "", name != NULL ? name : "");
    return text;
}

/* numpy prints only the ends of a long array, and pandas writes that text to CSV files. */
void file_note_field(struct load *load, const struct column *column, const struct field *field)
{
    char *warning = load->file->warnings[FILE_WARNING_SHORTENED];
    char shown[CELL_SHOWN_BYTES];
    if (!column->declared && warning[0] == '\0' && field_is_shortened(field)) {
        (void)snprintf(warning, FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as text because of the array in line %" PRIu64
                       ": " FIELD_SHORTENED_ADVICE,
                       cell_show(column->name, strlen(column->name), shown), load->rows.line);
    }
}

static void load_note_stray(struct load *load, const struct column *column)
{
    const struct column_sample *stray = column_stray(column);
    char place[NOTES_PLACE_BYTES];
    char shown[CELL_SHOWN_BYTES];
    if (stray != NULL && column_amount(column) == NULL &&
        load->file->warnings[FILE_WARNING_STRAY][0] == '\0') {
        (void)snprintf(
            load->file->warnings[FILE_WARNING_STRAY], FILE_MESSAGE_BYTES,
            "column '%s' has mostly numbers, but was loaded as text because of '%s' in %s; " OPTION(
                "missing TEXT") " reads such a value as missing",
            cell_show(column->name, strlen(column->name), shown), stray->text,
            notes_place(load, stray, place));
    }
}

static void load_note_notation(struct load *load, const struct column *column)
{
    const struct column_sample *amount = column_amount(column);
    char place[NOTES_PLACE_BYTES];
    char(*warnings)[FILE_MESSAGE_BYTES] = load->file->warnings;
    char shown[CELL_SHOWN_BYTES];
    (void)cell_show(column->name, strlen(column->name), shown);
    if (amount != NULL && warnings[FILE_WARNING_AMOUNT][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_AMOUNT], FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as text because of '%s' in %s"
                       ": to get numbers, write them without quotes, units or currency signs, and "
                       "with a leading minus; to keep text, declare the column as str",
                       shown, amount->text, notes_place(load, amount, place));
    }
    if (column_has_serials(column) && warnings[FILE_WARNING_SERIAL][0] == '\0') {
        (void)snprintf(warnings[FILE_WARNING_SERIAL], FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as numbers, but they may be a spreadsheet's serial "
                       "numbers of dates: format the column as dates and save the file again, or "
                       "declare it with a numeric type",
                       shown);
    }
}

static void load_note_empty(struct load *load, const struct column *column)
{
    char *warning = load->file->warnings[FILE_WARNING_EMPTY];
    char shown[CELL_SHOWN_BYTES];
    if (!column->declared && column->values == 0 && column->has_text && warning[0] == '\0') {
        (void)snprintf(
            warning, FILE_MESSAGE_BYTES,
            "column '%s' has only blanks or words such as NA, so its type is now str; " OPTION(
                "missing TEXT") " reads such a value as missing",
            cell_show(column->name, strlen(column->name), shown));
    }
}

static void load_note_doubts(struct load *load, const struct column *column)
{
    char(*warnings)[FILE_MESSAGE_BYTES] = load->file->warnings;
    char shown[CELL_SHOWN_BYTES];
    char place[NOTES_PLACE_BYTES];
    if (column->doubt.line != 0 && !column->key && column->others == 0 &&
        warnings[FILE_WARNING_DOUBT][0] == '\0') {
        const bool comma = strchr(column->doubt.text, ',') != NULL;
        (void)snprintf(warnings[FILE_WARNING_DOUBT], FILE_MESSAGE_BYTES,
                       "column '%s' was loaded as text, because '%s' in %s may be a %s: if it is a "
                       "number, load it with %s",
                       cell_show(column->name, strlen(column->name), shown), column->doubt.text,
                       notes_place(load, &column->doubt, place), comma ? "list" : "version",
                       comma ? OPTION("decimal ,") : OPTION("decimal ."));
    }
}

void file_note_column(struct load *load, const struct column *column)
{
    if (!column->key) { /* A key has no markers of missing values. */
        load_note_stray(load, column);
    }
    load_note_notation(load, column);
    load_note_empty(load, column);
    load_note_doubts(load, column);
}
