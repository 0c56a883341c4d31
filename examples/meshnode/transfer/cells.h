/* SPDX-License-Identifier: Apache-2.0 */
/* What people and spreadsheets write into the cells of a table, in the forms that JSON has. */
#ifndef MESHNODE_TRANSFER_CELLS_H
#define MESHNODE_TRANSFER_CELLS_H

#include <stdbool.h>
#include <stddef.h>

/* How a table writes numbers. */
struct cell_style {
    char decimal;   /* '.' or ',' as --decimal says; 0: as each number shows. */
    char separator; /* Of the fields. */
};

enum { CELL_WORDS_BYTES = 224, CELL_NUMBER_BYTES_MAX = 64, CELL_SHOWN_BYTES = 48 };

/* Length of the text without the spaces around it, *text being moved; no-break spaces count. */
size_t cell_trim(const char **text, size_t len);
/* The same but for spaces around it and the case of ASCII letters? word is zero-terminated. */
bool cell_is(const char *text, size_t len, const char *word);

/* The beginning of a text for a message, without control characters. */
const char *cell_show(const char *text, size_t len, char shown[CELL_SHOWN_BYTES]);
/* Adds a text in quotes to a list for a message, or "..." where the list is full. */
void cell_list(char *list, size_t list_size, const char *text, size_t len);
/* Is this what people write before the sums below a table? */
bool cell_is_sum(const char *text, size_t len);

/* Each false with words that say what is wrong with the cell. */
bool cell_bool(const char *text, size_t len, bool *value, char words[CELL_WORDS_BYTES]);
/* A number as C writes it: digits, a point, an exponent; or nan, inf, -inf. */
bool cell_float(const char *text, size_t len, const struct cell_style *style,
                char number[CELL_NUMBER_BYTES_MAX], char words[CELL_WORDS_BYTES]);
bool cell_int(const char *text, size_t len, const struct cell_style *style,
              char number[CELL_NUMBER_BYTES_MAX], char words[CELL_WORDS_BYTES]);

#endif
