/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the JSON scanner on text that has no terminator. Its validating and skipping functions
 * must agree with each other, and with Jansson. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "fuzz/kit.h"

/* Compares a value with its tree, and returns its depth. */
static size_t compare(struct msy_json_span text, json_t *tree)
{
    kit_must(tree != NULL && msy_json_is_number(text.at, text.len) == json_is_number(tree));
    if (json_is_string(tree)) {
        char *out = malloc(text.len);
        size_t len = 0;
        kit_must(out != NULL && msy_json_decode(text, out, &len) &&
                 len == json_string_length(tree) && memcmp(out, json_string_value(tree), len) == 0);
        free(out);
    }
    const bool object = json_is_object(tree);
    void *member = json_object_iter(tree);
    size_t count = 0;
    size_t deepest = 0;
    for (struct msy_json_span name, item; msy_json_next(&text, object ? &name : NULL, &item);
         count++) {
        const size_t depth =
            compare(item, object ? json_object_iter_value(member) : json_array_get(tree, count));
        deepest = depth > deepest ? depth : deepest;
        member = json_object_iter_next(tree, member);
    }
    kit_must(count == json_object_size(tree) + json_array_size(tree));
    return deepest + (object || json_is_array(tree));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct msy_json_span text = {(const char *)data, size};
    struct msy_json_span rest = text;
    struct msy_json_scan scan = {.at = text.at, .end = text.at + size};
    const bool valid = msy_json_valid(&text, MSY_JSON_DEPTH_MAX);
    for (struct msy_json_span name, value, same; msy_json_member(&scan, &name, &value);) {
        kit_must(msy_json_next(&rest, &name, &same) && same.at == value.at &&
                 (!valid || same.len == value.len));
    }
    kit_must((scan.at == scan.end && !scan.too_deep) == (valid && text.at[0] == '{'));

    json_error_t error;
    json_t *tree = json_loadb((const char *)data, size,
                              JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
    if (tree == NULL) { /* Jansson has limits of its own, and refuses unpaired surrogates. */
        const enum json_error_code code = json_error_code(&error);
        kit_must(!valid || code == json_error_duplicate_key ||
                 code == json_error_numeric_overflow || code == json_error_stack_overflow ||
                 code == json_error_null_byte_in_key ||
                 strstr(error.text, "invalid Unicode") != NULL);
    } else if (memchr(data, 0, size) == NULL) { /* Jansson skips a zero byte after a number. */
        kit_must(valid);
        const size_t depth = compare(text, tree);
        kit_must(msy_json_valid(&text, depth) && (depth == 0 || !msy_json_valid(&text, depth - 1)));
    }
    json_decref(tree);
    return 0;
}
