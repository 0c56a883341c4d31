/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the members with which 'export', 'scan' and 'get' describe a value from a user's data. A
 * name alone does not decide: the member must also have their form, beside the same members. */
#include "import_export/members.h"

#include <string.h>

#include "reader/column.h"

static bool members_is_object(const json_t *json)
{
    return json_is_object(json) || json_is_deferred(json, '{');
}

static bool members_has_type(const json_t *line, const char *name)
{
    const json_t *type = json_object_get(line, "type");
    return json_is_text(type) && strcmp(json_string_value(type), name) == 0;
}

/* Returns true for a line of 'get' or 'mget'. */
static bool members_is_read(const json_t *line)
{
    const json_t *siblings = json_object_get(line, "siblings");
    bool is_read = json_is_boolean(json_object_get(line, "conflict")) &&
                   json_is_text(json_object_get(line, "context")) &&
                   (json_is_array(siblings) || json_is_deferred(siblings, '['));
    for (size_t i = 0; is_read && i < json_array_size(siblings); i++) {
        const json_t *sibling = json_array_get(siblings, i);
        is_read = json_is_deferred(sibling, '{') || json_object_get(sibling, "hlc") != NULL;
    }
    return is_read;
}

/* Returns true if "row" may be the value again, as the columns of its collection read it. */
static bool members_is_row(const json_t *line, json_t *row)
{
    const json_t *value = json_object_get(line, "value");
    const bool is_encoded = members_has_type(line, "row") || members_has_type(line, "msgpack") ||
                            members_has_type(line, "json");
    /* A scan may show the value's members under the new names of their columns. */
    const bool is_scan = json_is_boolean(json_object_get(line, "conflict"));
    const char *name = NULL;
    json_t *cell = NULL;
    bool repeats = members_is_object(value);
    json_object_foreach(row, name, cell)
    {
        repeats = repeats && (is_scan || json_is_null(cell) || !json_is_object(value) ||
                              json_object_get(value, name) != NULL);
    }
    return members_is_object(row) && (is_encoded || repeats || members_is_read(line));
}

static bool members_is_own(const json_t *line, const char *name, json_t *member)
{
    const bool has_object = members_is_object(json_object_get(line, "value"));
    if (strcmp(name, "key") == 0 || strcmp(name, "value") == 0 || strcmp(name, "field") == 0 ||
        strcmp(name, "due_ms") == 0) {
        return true;
    }
    if (strcmp(name, "type") == 0) {
        return json_is_text(member) && value_type_by_name(json_string_value(member)) >= 0;
    }
    if (strcmp(name, "conflict") == 0) {
        return json_is_boolean(member);
    }
    if (strcmp(name, "conflicts") == 0) {
        return has_object && json_is_integer(member) &&
               json_is_array(json_object_get(line, "field"));
    }
    if (strcmp(name, "types") == 0) {
        return has_object && json_states_types(member);
    }
    if (strcmp(name, "row") == 0) {
        return members_is_row(line, member);
    }
    if (strcmp(name, "unpacked") == 0) {
        return members_is_read(line) &&
               (members_has_type(line, "msgpack") || members_has_type(line, "row"));
    }
    return (strcmp(name, "siblings") == 0 || strcmp(name, "context") == 0) && members_is_read(line);
}

bool members_check(json_t *line, struct row_error *error)
{
    char shown[CELL_SHOWN_BYTES];
    const char *name = NULL;
    json_t *member = NULL;
    if (json_is_text(json_object_get(line, "error"))) {
        return row_fail(error, "error",
                        "may report a row that could not be read: remove the line, or if the "
                        "member is data, import the rows as a table with --key FIELD");
    }
    const json_t *value = json_object_get(line, "value");
    if (members_has_type(line, "nil") && value != NULL && !json_is_null(value)) {
        return row_fail(error, "value", "must be null for the type nil");
    }
    json_object_foreach(line, name, member)
    {
        if (!members_is_own(line, name, member)) {
            return row_fail(error, cell_show(name, strlen(name), shown),
                            strcmp(name, "type") == 0
                                ? "is not a type of values, such as string or int: remove it, or "
                                  "import the rows as a table with --key FIELD"
                                : "is neither the key nor the value: remove it, or import the rows "
                                  "as a table with --key FIELD");
        }
    }
    return true;
}
