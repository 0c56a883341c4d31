/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the formulas with which a CSV file protects text from a spreadsheet, such as ="007". */
#include <string.h>

#include "reader/records.h"

/* Decodes a concatenation of string literals, and returns false for any other input. `text` may
 * alias `formula`, or be NULL to compute only the length. */
static bool sheet_text(const char *formula, size_t len, char *text, size_t *text_len)
{
    *text_len = 0;
    if (len < 3 || memcmp(formula, "=\"", 2) != 0) {
        return false;
    }
    for (size_t i = 2; i < len; i++) {
        if (formula[i] == '"') {
            i++;
            if (i == len) {
                return true;
            }
            if (formula[i] == '&' && i + 1 < len && formula[i + 1] == '"') {
                i++;
                continue; /* Concatenation with the next string. */
            }
            if (formula[i] != '"') {
                return false;
            }
        }
        if (text != NULL) {
            text[*text_len] = formula[i];
        }
        ++*text_len;
    }
    return false;
}

void sheet_read_field(struct text *field)
{
    size_t len = 0;
    if (sheet_text(field->data, field->len, NULL, &len)) {
        (void)sheet_text(field->data, field->len, field->data, &len);
        field->len = len;
        field->data[len] = '\0';
    }
}
