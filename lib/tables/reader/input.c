/* SPDX-License-Identifier: Apache-2.0 */
/* Spells the options in a message as command-line flags or as Python keyword arguments. */
#include "reader/input.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* Writes an option such as "skip-lines 2" as a keyword argument. Returns what snprintf() does. */
static int spell_keyword(const char *option, int len, char *out, size_t size)
{
    char name[32];
    const int name_len = (int)strcspn(option, " \002");
    const char *value = option + name_len + (name_len < len ? 1 : 0);
    int value_len = len - (int)(value - option);
    (void)snprintf(name, sizeof name, "%.*s", name_len, option);
    for (char *dash = strchr(name, '-'); dash != NULL; dash = strchr(dash, '-')) {
        *dash = '_';
    }
    if (value_len == 0) {
        return snprintf(out, size, "%s=True", name);
    }
    if (value[0] >= 'A' && value[0] <= 'Z') {
        return snprintf(out, size, "%s=...", name);
    }
    const bool bare = (value[0] >= '0' && value[0] <= '9') || value[0] == '\'';
    return snprintf(out, size, bare ? "%s=%.*s" : "%s='%.*s'", name, value_len, value);
}

const char *spell_options(const char *message, enum spelling spelling, char *out, size_t size)
{
    size_t at = 0;
    while (*message != '\0' && at + 1 < size) {
        const char *end = *message == '\001' ? strchr(message, '\002') : NULL;
        if (end == NULL) {
            out[at++] = *message++;
            continue;
        }
        const int len = (int)(end - message - 1);
        const int wrote = spelling == SPELLING_FLAGS
                              ? snprintf(out + at, size - at, "--%.*s", len, message + 1)
                              : spell_keyword(message + 1, len, out + at, size - at);
        at = at + (size_t)wrote < size ? at + (size_t)wrote : size - 1;
        message = end + 1;
    }
    out[at] = '\0';
    return out;
}
