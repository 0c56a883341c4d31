/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the warnings of a connector as one JSON object. */
#include "connect/warnings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "connect/state.h"
#include "doctor/findings.h"
#include "values/values.h"

enum {
    WARNINGS_MAX = 64, /* More would not be read. Further ones share the id WARNINGS_REST. */
    WARNING_LINE_BYTES_MAX = 16 << 10 /* Each change stores all warnings again. */
};
#define WARNINGS_REST "more"

static pthread_mutex_t warnings_lock = PTHREAD_MUTEX_INITIALIZER;

static const char *warnings_key(const char *label, char key[STATE_KEY_BYTES])
{
    (void)snprintf(key, STATE_KEY_BYTES, "warnings/%s", label);
    return key;
}

static meshsync_status warnings_read(meshsync_node *node, const char *label, json_t **all,
                                     meshsync_error *error)
{
    char key[STATE_KEY_BYTES];
    char *text = NULL;
    const meshsync_status status = state_get(node, warnings_key(label, key), &text, error);
    *all = json_loads(text != NULL ? text : "{}", 0, NULL);
    free(text);
    return *all != NULL ? status : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

json_t *warnings_list(meshsync_node *node, const char *label)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    json_t *all = NULL;
    json_t *list = warnings_read(node, label, &all, &error) == MESHSYNC_OK
                       ? json_array()
                       : json_pack("[{s:s,s:o,s:s,s:i}]", "id", "unreadable", "text",
                                   json_of_text(error.message), "remedy", "run 'meshnode doctor'",
                                   "time_ms", 0);
    for (void *at = json_object_iter(all); at != NULL; at = json_object_iter_next(all, at)) {
        if (!json_put(json_object_iter_value(at), "id", json_string(json_object_iter_key(at))) ||
            json_array_append(list, json_object_iter_value(at)) != 0) {
            json_decref(list);
            list = NULL;
        }
    }
    json_decref(all);
    return list;
}

static meshsync_status warnings_write(meshsync_node *node, const char *label, const json_t *all,
                                      meshsync_error *error)
{
    char key[STATE_KEY_BYTES];
    char *text = json_dumps(all, JSON_COMPACT);
    const meshsync_status status = text != NULL
                                       ? state_put(node, warnings_key(label, key), text, error)
                                       : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    free(text);
    return status;
}

meshsync_status warnings_discard(meshsync_node *node, const char *label, size_t *count,
                                 meshsync_error *error)
{
    json_t *all = NULL;
    (void)pthread_mutex_lock(&warnings_lock);
    meshsync_status status = warnings_read(node, label, &all, error);
    *count = 0;
    for (void *at = json_object_iter(all); at != NULL;) {
        const char *id = json_object_iter_key(at);
        at = json_object_iter_next(all, at);
        *count += strncmp(id, WARNINGS_PAUSED, strlen(WARNINGS_PAUSED)) != 0 &&
                  json_object_del(all, id) == 0;
    }
    if (status == MESHSYNC_OK && *count > 0) {
        status = warnings_write(node, label, all, error);
    }
    (void)pthread_mutex_unlock(&warnings_lock);
    json_decref(all);
    return status;
}

static meshsync_status warnings_change(const struct connector *connector, json_t *all,
                                       const char *id, const char *text, const char *remedy,
                                       meshsync_error *error)
{
    const json_t *old = json_object_get(all, id);
    if (text == NULL ? json_object_del(all, id) != 0
                     : old != NULL && strcmp(json_text_at(old, "text"), text) == 0) {
        return MESHSYNC_OK;
    }
    bool good = true;
    if (text != NULL) {
        connector_log(connector, MESHSYNC_LOG_WARN, "%s%s%s", text, *remedy ? "; " : "", remedy);
        good = json_put(
            all, old != NULL || json_object_size(all) < WARNINGS_MAX ? id : WARNINGS_REST,
            json_pack("{s:o,s:o,s:I}", "text", json_of_text(text), "remedy", json_of_text(remedy),
                      "time_ms", (json_int_t)(local_now_us() / 1000)));
    }
    return warnings_write(connector->node, connector->settings->label, good ? all : NULL, error);
}

bool connector_warn(struct connector *connector, const char *id, const char *text,
                    const char *remedy)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    json_t *all = NULL;
    (void)pthread_mutex_lock(&warnings_lock);
    meshsync_status status =
        warnings_read(connector->node, connector->settings->label, &all, &error);
    if (status == MESHSYNC_OK) {
        status = warnings_change(connector, all, id, text, remedy, &error);
    }
    (void)pthread_mutex_unlock(&warnings_lock);
    json_decref(all);
    return status == MESHSYNC_OK ||
           connector_retry(connector, "cannot store a warning: %s", error.message);
}

bool warnings_take_line(struct connector *connector, const char *line, size_t len)
{
    static const char name[] = "\"warning\"";
    const char *first = line;
    while (*first == '{' || *first == ' ') {
        first++;
    }
    if (strncmp(first, name, sizeof name - 1) != 0) {
        return false;
    }
    const char *id = NULL;
    const char *text = NULL;
    const char *remedy = "";
    json_t *json = len <= WARNING_LINE_BYTES_MAX ? json_loadb(line, len, 0, NULL) : NULL;
    if (json_unpack(json, "{s:s,s?s,s?s!}", "warning", &id, "text", &text, "remedy", &remedy) ==
        0) {
        (void)connector_warn(connector, id, text, remedy);
    } else {
        (void)connector_fail(connector,
                             "malformed output: a warning has only the strings \"warning\", "
                             "\"text\" and \"remedy\", and at most 16 KiB; correct the driver");
    }
    json_decref(json);
    return true;
}
