/* SPDX-License-Identifier: Apache-2.0 */
/* Validates large JSON without a tree, and parses its parts on demand. */
#include "ml/rules/large_json.h"

#include <string.h>

#define LARGE_MARK '\xff'

enum { LARGE_SAFE_DIGITS_MAX = 18 }; /* No number of this length overflows without an exponent. */

/* Checks a string or number inside a container. */
static meshsync_status large_check_token(const char *at, const char *end, size_t *flags)
{
    json_error_t problem = {.line = 0};
    json_t *json = json_loadb(at, (size_t)(end - at), *flags, &problem);
    if (json == NULL && json_error_code(&problem) == json_error_numeric_overflow) {
        *flags |= JSON_DECODE_INT_AS_REAL;
        json = json_loadb(at, (size_t)(end - at), *flags, &problem);
    }
    if (json == NULL) {
        return problem.text[0] == '\0' || json_error_code(&problem) == json_error_out_of_memory
                   ? MESHSYNC_E_NO_MEMORY
                   : MESHSYNC_E_REFUSED;
    }
    while (*end <= ' ') {
        end++;
    }
    const bool zero = *end == ':' && strlen(json_string_value(json)) != json_string_length(json);
    json_decref(json);
    return zero ? MESHSYNC_E_REFUSED : MESHSYNC_OK;
}

meshsync_status msy_large_json_check(struct msy_unparsed *value)
{
    meshsync_status status = MESHSYNC_OK;
    const char *end = value->text.at + value->text.len;
    size_t depth = 0;
    for (const char *at = value->text.at; status == MESHSYNC_OK && at < end;) {
        const char *token = at++;
        bool doubtful = false;
        if (*token == ']' || *token == '}') {
            depth--;
        } else if (*token > ' ' && depth == JSON_PARSER_MAX_DEPTH) {
            return MESHSYNC_E_REFUSED; /* Jansson counts a scalar as a level. */
        } else if (*token == '[' || *token == '{') {
            depth++;
        } else if (*token == '"') {
            for (; *at != '"'; at += *at == '\\' ? 2 : 1) {
                doubtful = doubtful || (*at == '\\' && at[1] == 'u');
            }
            at++;
        } else if (*token == '-' || (*token >= '0' && *token <= '9')) {
            for (; strchr("0123456789+-.eE", *at) != NULL; at++) {
                doubtful = doubtful || *at > '9' || at - token >= LARGE_SAFE_DIGITS_MAX;
            }
        }
        status = doubtful ? large_check_token(token, at, &value->flags) : status;
    }
    return status;
}

static json_t *large_wrap(struct msy_unparsed value)
{
    char bytes[1 + sizeof value] = {LARGE_MARK};
    memcpy(bytes + 1, &value, sizeof value);
    return json_stringn_nocheck(bytes, sizeof bytes);
}

bool msy_large_json_unparsed(const json_t *json, struct msy_unparsed *value)
{
    const bool marked = json_is_string(json) && json_string_value(json)[0] == LARGE_MARK;
    if (marked) {
        memcpy(value, json_string_value(json) + 1, sizeof *value);
    }
    return marked;
}

json_t *msy_large_json_parse(struct msy_unparsed value)
{
    struct msy_json_span rest = value.text, quoted;
    struct msy_unparsed part = {.flags = value.flags};
    if (rest.len < MSY_LARGE_JSON_BYTES_MIN || strchr("[{", rest.at[0]) == NULL) {
        return json_loadb(rest.at, rest.len, value.flags, NULL);
    }
    if (rest.at[0] == '[') {
        for (value.count = 0; msy_json_next(&rest, NULL, &part.text);) {
            value.count++;
        }
        return large_wrap(value);
    }
    json_t *object = json_object();
    while (object != NULL && msy_json_next(&rest, &quoted, &part.text)) {
        json_t *name = json_loadb(quoted.at, quoted.len, value.flags, NULL);
        json_t *member = strchr("[{", part.text.at[0]) != NULL
                             ? large_wrap(part)
                             : json_loadb(part.text.at, part.text.len, value.flags, NULL);
        if (json_object_set_new(object, json_string_value(name), member) != 0) {
            json_decref(object);
            object = NULL;
        }
        json_decref(name);
    }
    return object;
}
