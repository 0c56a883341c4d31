/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the columns that a file's folders name. See partition.h. */
#include "reader/partition.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "reader/utf8.h"

/* Decodes escapes such as %2F in place. Returns false unless the result is text. */
static bool partition_unescape(char *text)
{
    size_t len = 0;
    for (const char *at = text; *at != '\0'; at++) {
        if (at[0] == '%' && isxdigit((uint8_t)at[1]) && isxdigit((uint8_t)at[2])) {
            const char digits[] = {at[1], at[2], '\0'};
            text[len++] = (char)strtol(digits, NULL, 16);
            at += 2;
        } else {
            text[len++] = *at;
        }
    }
    text[len] = '\0';
    return strlen(text) == len && utf8_valid(text, len);
}

static const char *partition_add(json_t *columns, char *name, char *text)
{
    if (!partition_unescape(name) || !partition_unescape(text)) {
        return "the name of a folder has an escape that is not UTF-8: rename it, and write % as "
               "%25";
    }
    json_t *value =
        strcmp(text, "__HIVE_DEFAULT_PARTITION__") == 0 ? json_null() : json_string(text);
    const json_t *earlier = json_object_get(columns, name);
    if (value != NULL && earlier != NULL && !json_equal(earlier, value)) {
        json_decref(value);
        return "the file's folders give one column two values: rename one of them";
    }
    return json_object_set_new(columns, name, value) == 0 ? NULL : "out of memory";
}

const char *partition_read(const char *path, json_t **columns)
{
    char *copy = strdup(path != NULL ? path : "");
    *columns = json_object();
    const char *problem = copy != NULL && *columns != NULL ? NULL : "out of memory";
    for (char *rest = copy; problem == NULL && rest != NULL;) {
        char *folder = strsep(&rest, "/");
        char *equals = strchr(folder, '=');
        if (rest != NULL && equals != NULL && equals != folder) {
            *equals = '\0';
            problem = partition_add(*columns, folder, equals + 1);
        }
    }
    free(copy);
    return problem;
}
