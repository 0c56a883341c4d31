/* SPDX-License-Identifier: Apache-2.0 */
/* Pauses a collection that a source may not change, so that its other collections go on. */
#include <stdio.h>
#include <string.h>

#include "connect/source.h"
#include "connect/warnings.h"
#include "doctor/findings.h"

enum { PAUSE_TEXT_BYTES = 1024 };

static bool pause_is_foreign(const char *reason)
{
    return strncmp(reason, CLAIMS_REFUSAL, strlen(CLAIMS_REFUSAL)) == 0;
}

static bool pause_is_dropped(const char *reason)
{
    return strncmp(reason, CLAIMS_DROPPED, strlen(CLAIMS_DROPPED)) == 0;
}

const char *source_remedy(const char *reason)
{
    if (pause_is_dropped(reason)) {
        return "run 'meshnode connector resync' to fill it again; exclude the table first if it "
               "should stay dropped";
    }
    return pause_is_foreign(reason)
               ? "exclude the collection and resync, or let the source overwrite it: add its name "
                 "to 'owns' "
                 "in the source's section, and reload"
               : "lift the guard or grant the right, and restart the connector";
}

/* A NULL reason withdraws the warning. */
static bool pause_warn(struct source *source, const char *name, const char *reason)
{
    char id[MESHSYNC_NAME_BYTES_MAX + sizeof WARNINGS_PAUSED];
    char text[PAUSE_TEXT_BYTES];
    (void)snprintf(id, sizeof id, WARNINGS_PAUSED "%s", name);
    if (reason == NULL) {
        return connector_warn(source->connector, id, NULL, NULL);
    }
    (void)snprintf(text, sizeof text, "\"%s\" is paused and receives no changes: %s", name, reason);
    return connector_warn(source->connector, id, text, source_remedy(reason));
}

/* Returns a number that changes with the collection's delete guard, or -1. */
static json_int_t pause_guard(const struct source *source, const char *name)
{
    meshsync_policy policy = {.size = sizeof policy};
    return meshsync_collection_get_policy(source->writer.space, name, &policy, NULL) == MESHSYNC_OK
               ? (json_int_t)(policy.guard_keys % INT32_MAX * 100 + policy.guard_percent)
               : -1;
}

bool source_refused(struct source *source, const struct row_error *error)
{
    struct claims *claims = &source->writer.claims;
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    char reason[sizeof error->message];
    memcpy(reason, error->message, sizeof reason);
    char *advice = strstr(reason, ": commit with the option mass");
    if (advice != NULL) {
        *advice = '\0';
    }
    /* Only its message tells which collection has made the store refuse a commit. */
    const char *first = strchr(reason, '"');
    const char *last = strrchr(reason, '"');
    if (first != NULL && last > first &&
        (pause_is_foreign(reason) || pause_is_dropped(reason) ||
         strstr(last, "delete guard") != NULL)) {
        (void)snprintf(name, sizeof name, "%.*s", (int)(last - first - 1), first + 1);
    }
    /* A guard forgets, so retries would get past it bit by bit. */
    if (!claims->refills || name[0] == '\0' || source_is_paused(&source->writer, name)) {
        return connector_fail(source->connector, "%s; %s", reason, source_remedy(reason));
    }
    if (!json_put(claims->paused, name,
                  json_pack("{s:o,s:I}", "reason", json_of_text(reason), "guard",
                            pause_guard(source, name)))) {
        return connector_retry(source->connector, "out of memory");
    }
    return (claims_save(claims) ||
            connector_retry(source->connector, "%s", claims->error->message)) &&
           pause_warn(source, name, reason);
}

/* Another node may have ended a pause. */
static bool pause_withdraw_ended(struct source *source)
{
    struct connector *connector = source->connector;
    json_t *list = warnings_list(connector->node, connector->settings->label);
    const size_t len = strlen(WARNINGS_PAUSED);
    bool good = list != NULL || connector_retry(connector, "out of memory");
    for (size_t i = 0; good && i < json_array_size(list); i++) {
        const char *id = json_text_at(json_array_get(list, i), "id");
        good = strncmp(id, WARNINGS_PAUSED, len) != 0 ||
               source_is_paused(&source->writer, id + len) || pause_warn(source, id + len, NULL);
    }
    json_decref(list);
    return good;
}

bool source_review_pauses(struct source *source)
{
    struct claims *claims = &source->writer.claims;
    bool good = true;
    if (source->position == NULL && json_object_size(claims->paused) > 0) {
        (void)json_object_clear(claims->paused);
        good =
            claims_save(claims) || connector_retry(source->connector, "%s", claims->error->message);
    }
    for (void *at = json_object_iter(claims->paused); good && at != NULL;
         at = json_object_iter_next(claims->paused, at)) {
        const char *name = json_object_iter_key(at);
        const json_t *pause = json_object_iter_value(at);
        const char *reason = json_text_at(pause, "reason");
        claims->dry = true; /* The driver may no longer send the collection. */
        const bool ended =
            pause_is_foreign(reason)
                ? claims_admit(claims, name, CLAIMS_REPLACE)
                : pause_guard(source, name) != json_integer_value(json_object_get(pause, "guard"));
        claims->dry = false;
        good = ended && !pause_is_dropped(reason)
                   ? connector_resync(source->connector, "a paused collection can be filled again")
                   : pause_warn(source, name, reason);
    }
    return good && pause_withdraw_ended(source);
}
