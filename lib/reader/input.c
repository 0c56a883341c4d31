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

const char *spell_remedies(const char *message, enum spelling spelling, char *out, size_t size)
{
    /* The library's words, and then one entry for each enum spelling. */
    static const char *const remedies[][3] = {
        {"commit with the option mass", "pass --mass", "load inside space.txn(mass=True)"},
        {"set add_columns", "add --add-columns", "pass add_columns=True"},
        {"and set widen", "with meshnode collection SPACE TABLE --columns NAME:TYPE --widen",
         "with space.table(name, {column: type}, widen=True)"},
        {"set skip_missing_keys", "add --skip-missing-keys", "pass missing_keys='skip'"},
        {"set duplicates", "add --duplicates first or --duplicates last",
         "pass duplicates='first' or duplicates='last'"},
        {"set mode to update", "add --update", "pass mode='update'"},
        {"undo load ", "revert them with meshnode undo SPACE --load ",
         "revert them with space.undo(load=error.load), whose id is "},
    };
    size_t at = 0;
    while (*message != '\0' && at + 1 < size) {
        size_t i = 0;
        while (i < sizeof remedies / sizeof remedies[0] &&
               strncmp(message, remedies[i][0], strlen(remedies[i][0])) != 0) {
            i++;
        }
        if (i == sizeof remedies / sizeof remedies[0]) {
            out[at++] = *message++;
            continue;
        }
        (void)snprintf(out + at, size - at, "%s", remedies[i][1 + spelling]);
        at += strlen(out + at);
        message += strlen(remedies[i][0]);
    }
    out[at] = '\0';
    return out;
}
