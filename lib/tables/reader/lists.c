/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites a list as JSON. See lists.h. */
#include "reader/lists.h"

#include <string.h>

struct list_in {
    const char *at, *end;
    struct text *json;
    struct list_shape *shape;
};

static bool list_space(char byte)
{
    return byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t';
}

bool word_is_nonfinite(const char *text, size_t len)
{
    return (len == strlen("NaN") && memcmp(text, "NaN", len) == 0) ||
           (len == strlen("Infinity") && memcmp(text, "Infinity", len) == 0) ||
           (len == strlen("-Infinity") && memcmp(text, "-Infinity", len) == 0);
}

static bool list_string(struct list_in *in)
{
    const char quote = *in->at++;
    const char *start = in->at;
    bool good = text_push(in->json, '"');
    for (; good && in->at < in->end && *in->at != quote; in->at++) {
        const bool escaped = *in->at == '\\' && in->at + 1 < in->end;
        in->at += escaped ? 1 : 0;
        if (*in->at == '"' || (escaped && *in->at != '\'')) {
            good = text_push(in->json, '\\');
        }
        good = good && text_push(in->json, *in->at);
    }
    if (!good || in->at == in->end) {
        return false;
    }
    const bool real = quote == '"' && word_is_nonfinite(start, (size_t)(in->at - start));
    in->shape->items |= real ? LIST_FLOATS : LIST_STRINGS;
    in->at++;
    return text_push(in->json, '"');
}

static size_t list_digits(const char *text, size_t at, size_t len)
{
    while (at < len && text[at] >= '0' && text[at] <= '9') {
        at++;
    }
    return at;
}

static bool list_number(struct list_in *in, const char *word, size_t len)
{
    const size_t sign = word[0] == '-' ? 1 : 0;
    const size_t whole = list_digits(word, sign, len);
    const size_t digits = whole - sign;
    const size_t fraction =
        whole < len && word[whole] == '.' ? list_digits(word, whole + 1, len) : whole;
    size_t end = fraction;
    if (end + 1 < len && (word[end] == 'e' || word[end] == 'E')) {
        const size_t from = end + (word[end + 1] == '-' || word[end + 1] == '+' ? 2 : 1);
        end = from < len ? list_digits(word, from, len) : end;
    }
    if (digits == 0 || (digits > 1 && word[sign] == '0') || end != len) {
        return false;
    }
    in->shape->items |= whole < len ? LIST_FLOATS : LIST_INTEGERS;
    /* numpy writes 2.0 as "2.". */
    return text_append(in->json, word, fraction) &&
           (fraction != whole + 1 || text_push(in->json, '0')) &&
           text_append(in->json, word + fraction, len - fraction);
}

static bool list_word(struct list_in *in)
{
    static const struct {
        const char *text, *json;
        unsigned item;
    } words[] = {{"true", "true", LIST_BOOLS},
                 {"false", "false", LIST_BOOLS},
                 {"null", "null", LIST_NULLS},
                 {"none", "null", LIST_NULLS},
                 {"nan", "\"NaN\"", LIST_FLOATS},
                 {"inf", "\"Infinity\"", LIST_FLOATS},
                 {"-inf", "\"-Infinity\"", LIST_FLOATS},
                 {"infinity", "\"Infinity\"", LIST_FLOATS},
                 {"-infinity", "\"-Infinity\"", LIST_FLOATS}};
    const char *word = in->at;
    while (in->at < in->end && *in->at != ',' && *in->at != ']' && !list_space(*in->at)) {
        in->at++;
    }
    size_t len = (size_t)(in->at - word);
    /* A list of numpy's numbers is printed as [np.float32(0.5), np.float32(1.0)]. */
    const char *bracket = word[len - 1] == ')' ? memchr(word, '(', len) : NULL;
    if (bracket != NULL && bracket + 2 < in->at &&
        (strncmp(word, "np.float", 8) == 0 || strncmp(word, "np.int", 6) == 0 ||
         strncmp(word, "np.uint", 7) == 0)) {
        word = bracket + 1;
        len = (size_t)(in->at - 1 - word);
    }
    for (size_t i = 0; word[len - 1] >= 'A' && i < sizeof words / sizeof words[0]; i++) {
        if (cell_is(word, len, words[i].text)) {
            in->shape->items |= words[i].item;
            return text_append(in->json, words[i].json, strlen(words[i].json));
        }
    }
    return list_number(in, word, len);
}

bool list_read(const char *text, size_t len, struct text *json, struct list_shape *shape)
{
    struct list_in in = {.at = text, .end = text + len, .json = json, .shape = shape};
    size_t depth = 0;
    bool item = false;   /* True after an item. */
    bool comma = false;  /* True after the comma that follows an item. */
    bool commas = false; /* A list must not mix both separators, as [0,1 0,2] does. */
    bool spaces = false;
    bool good = len > 0 && text[0] == '[';
    *shape = (struct list_shape){.count = 0};
    json->len = 0;
    while (good && in.at < in.end && (depth > 0 || in.at == text)) {
        const char byte = *in.at;
        if (list_space(byte)) {
            in.at++;
        } else if (byte == ',' || byte == ']') {
            good = !comma && (byte == ',' ? item : text_push(json, ']'));
            comma = byte == ',';
            depth -= comma ? 0 : 1;
            item = true;
            in.at++;
        } else {
            commas = commas || comma;
            spaces = spaces || (item && !comma);
            good = !item || text_push(json, ',');
            comma = false;
            item = byte != '[';
            if (item) {
                good = good && (byte == '"' || byte == '\'' ? list_string(&in) : list_word(&in));
                shape->count++;
            } else {
                shape->items |= depth++ > 0 ? LIST_NESTED : 0;
                good = good && text_push(json, *in.at++);
            }
        }
    }
    return good && depth == 0 && in.at == in.end && !(commas && spaces);
}
