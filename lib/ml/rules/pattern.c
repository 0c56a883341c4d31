/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles regular expressions, and describes string formats with them. */
#include "ml/rules/pattern.h"

#include <stdlib.h>
#include <string.h>

/* Returns a copy in which \w includes combining marks, without which Hindi has few words. */
static char *pattern_widen(const char *text)
{
    static const char word[] = "[\\p{M}\\p{Pc}\\w]";
    char *wide = calloc(strlen(text) / 2 + 1, sizeof word);
    size_t in_class = 0;
    for (char *to = wide; wide != NULL && *text != '\0';) {
        const size_t step = text[0] == '\\' && text[1] != '\0' ? 2 : 1;
        const bool is_word = step == 2 && text[1] == 'w';
        const size_t len = is_word ? sizeof word - 1 - 2 * in_class : step;
        memcpy(to, is_word ? word + in_class : text, len);
        to += len;
        in_class =
            *text == '[' ||
            (in_class != 0 && (*text != ']' || (text[-1] == ':' && strstr(wide, "[:") != NULL)));
        text += step;
    }
    return wide;
}

pcre2_code *msy_pattern_compile(const char *text, bool model, int *code, PCRE2_SIZE *offset)
{
    char *wide = model ? pattern_widen(text) : NULL;
    if (model && wide == NULL) {
        *code = PCRE2_ERROR_HEAP_FAILED;
        return NULL;
    }
    /* No JIT: it counts steps differently, so nodes could disagree about the match limit. */
    pcre2_code *compiled =
        pcre2_compile((PCRE2_SPTR)(model ? wide : text), PCRE2_ZERO_TERMINATED,
                      PCRE2_UTF | PCRE2_UCP | PCRE2_ALT_BSUX | PCRE2_NEVER_BACKSLASH_C |
                          (model ? PCRE2_DOLLAR_ENDONLY : 0),
                      code, offset, NULL);
    free(wide);
    return compiled;
}

#define PATTERN_UUID(version)                                                                      \
    "(?i)^(?:urn:uuid:|\\{)?[0-9a-f]{8}(-?)[0-9a-f]{4}\\1" version                                 \
    "[0-9a-f]{3}\\1[0-9a-f]{4}\\1[0-9a-f]{12}\\}?$"

/* An IPv4 address, which may also end an IPv6 address in place of two groups. */
#define PATTERN_IPV4 "(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])(?:\\.(?-1)){3}"
/* Eight groups, or fewer around one "::", and then an optional zone. */
#define PATTERN_IPV6                                                                               \
    "(?:((?<h>[0-9a-fA-F]{1,4}):){6}(?:(?&h):(?&h)|(?<v4>" PATTERN_IPV4 "))|"                      \
    "(?!(?::*+[^:%.]++){7}(?:\\.|:++[^%]))(?:(?&h)(?::(?&h))*)?::"                                 \
    "(?:(?:(?&h):)*(?:(?&v4)|(?&h)))?)(?:%[^%/]++)?"

const char *msy_pattern_of_format(const char *name)
{
    static const char *const formats[][2] = {
        {"uuid", PATTERN_UUID("[0-9a-f]")},
        {"uuid1", PATTERN_UUID("1")},
        {"uuid3", PATTERN_UUID("3")},
        {"uuid4", PATTERN_UUID("4")},
        {"uuid5", PATTERN_UUID("5")},
        {"uuid7", PATTERN_UUID("7")},
        {"email", "^([^\\s@.,;<>()]++)(?:\\.(?1))*@[-\\w]++(?:\\.[-\\w]++)+$"},
        {"uri", "(?i)^(?:https?:/*+[^\\s/?#]++(?:[/?#]|$)|(?!https?:)[a-z][-a-z0-9+.]*:)"},
        {"ipv4", "^" PATTERN_IPV4 "$"},
        {"ipv6", "^" PATTERN_IPV6 "$"},
        {"ipvanyaddress", "^(?:" PATTERN_IPV4 "|" PATTERN_IPV6 ")$"},
        {"time",
         "^([01][0-9]|2[0-3])(:[0-5][0-9])((?2)(\\.[0-9]+)?)?([Zz]|[-+](?1):?[0-5][0-9])?$"},
        {"duration", "^[-+]?P(?=.)([0-9.]+[YMWD])*(T([0-9.]+[HMS])+)?$"}};
    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        if (strcmp(name, formats[i][0]) == 0) {
            return formats[i][1];
        }
    }
    return NULL;
}
