/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the text of CSV cells into booleans and numbers, and formats cells for error messages. */
#ifndef READER_CELLS_H
#define READER_CELLS_H

#include <stdbool.h>
#include <stddef.h>

/* How numbers are written in a CSV file. */
struct cell_style {
    char decimal;   /* Decimal separator from --decimal ('.' or ','), or 0 to detect it for each
                       number. */
    char separator; /* Field separator. */
};

enum { CELL_MESSAGE_BYTES = 224, CELL_NUMBER_BYTES_MAX = 64, CELL_SHOWN_BYTES = 48 };

/* Trims surrounding spaces, including no-break spaces. Advances *text and returns the new
 * length. */
size_t cell_trim(const char **text, size_t len);
/* Returns true if the text equals the zero-terminated word, ignoring surrounding spaces and ASCII
 * case. */
bool cell_is(const char *text, size_t len, const char *word);

/* Copies the start of a text to `shown` for use in a message, replacing control characters. Returns
 * `shown`. */
const char *cell_show(const char *text, size_t len, char shown[CELL_SHOWN_BYTES]);
/* Appends a quoted text to a comma-separated list, or "..." if the list is full. */
void cell_list(char *list, size_t list_size, const char *text, size_t len);

/* Parses a boolean cell. Like the two number parsers below, it returns false and sets `message` if
 * the cell is invalid. */
bool cell_bool(const char *text, size_t len, bool *value, char message[CELL_MESSAGE_BYTES]);
/* Normalizes a number to C syntax, or to nan, inf or -inf. */
bool cell_float(const char *text, size_t len, const struct cell_style *style,
                char number[CELL_NUMBER_BYTES_MAX], char message[CELL_MESSAGE_BYTES]);
bool cell_int(const char *text, size_t len, const struct cell_style *style,
              char number[CELL_NUMBER_BYTES_MAX], char message[CELL_MESSAGE_BYTES]);

#endif
