/* SPDX-License-Identifier: Apache-2.0 */
/* Pauses a collection that a source may not change, so that its other collections go on. */
#include <stdio.h>
#include <string.h>

#include "connect/source.h"
#include "connect/warnings.h"
#include "doctor/findings.h"
#include "reader/remedies.h"

enum { PAUSE_TEXT_BYTES = 1024 };

int32_t source_pause_reason(const json_t *pause)
{
    const json_t *code = json_object_get(pause, "code");
    if (code != NULL) {
        return (int32_t)json_integer_value(code);
    }
    /* Releases before 0.6 stored only the message, so these beginnings are part of their format. */
    static const char foreign[] = "the source is not the owner of ";
    static const char dropped[] = "someone has dropped ";
    const char *stored = json_text_at(pause, "reason");
    return strncmp(stored, foreign, sizeof foreign - 1) == 0   ? CLAIMS_FOREIGN
           : strncmp(stored, dropped, sizeof dropped - 1) == 0 ? CLAIMS_DROPPED
                                                               : MESHSYNC_REASON_DELETE_GUARD;
}

const char *source_remedy(int32_t reason)
{
    if (reason == CLAIMS_DROPPED) {
        return "run 'meshnode connector resync' to fill it again; exclude the table first if it "
               "should stay dropped";
    }
    return reason == CLAIMS_FOREIGN
               ? "exclude the collection and resync, or let the source overwrite it: add its name "
                 "to 'owns' "
                 "in the source's section, and reload"
               : "lift the guard or grant the right, and restart the connector";
}

/* A NULL pause withdraws the warning. */
static bool pause_warn(struct source *source, const char *name, const json_t *pause)
{
    char id[MESHSYNC_NAME_BYTES_MAX + sizeof WARNINGS_PAUSED];
    char text[PAUSE_TEXT_BYTES];
    (void)snprintf(id, sizeof id, WARNINGS_PAUSED "%s", name);
    if (pause == NULL) {
        return connector_warn(source->connector, id, NULL, NULL);
    }
    (void)snprintf(text, sizeof text, "\"%s\" is paused and receives no changes: %s", name,
                   json_text_at(pause, "reason"));
    return connector_warn(source->connector, id, text, source_remedy(source_pause_reason(pause)));
}

/* Returns a number that changes with the collection's delete guard, or -1. */
static json_int_t pause_guard(const struct source *source, const char *name)
{
    meshsync_policy policy = {.size = sizeof policy};
    return meshsync_collection_get_policy(source->writer.space, name, &policy, NULL) == MESHSYNC_OK
               ? (json_int_t)(policy.guard_keys % INT32_MAX * 100 + policy.guard_percent)
               : -1;
}

/* A commit can delete from several collections, and an error has no member for the one whose guard
 * refused. Whatever its wording, the message quotes that name and no other. */
static void pause_find_guarded(const struct source *source, const char *message,
                               char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    meshsync_collection_info info = {.size = sizeof info};
    char quoted[sizeof info.name + 2];
    for (uint32_t i = 0;
         meshsync_collection_at(source->writer.space, i, &info, NULL) == MESHSYNC_OK; i++) {
        (void)snprintf(quoted, sizeof quoted, "\"%s\"", info.name);
        if (strstr(message, quoted) != NULL) {
            memcpy(name, info.name, MESHSYNC_NAME_BYTES_MAX + 1);
            return;
        }
    }
}

bool source_refused(struct source *source, const struct row_error *error)
{
    struct claims *claims = &source->writer.claims;
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    char reason[sizeof error->message];
    const int32_t code = error->reason;
    (void)spell_remedies(error->message, SPELLING_FLAGS, "connector", reason, sizeof reason);
    if (code == CLAIMS_FOREIGN || code == CLAIMS_DROPPED) {
        memcpy(name, claims->refused, sizeof name);
    } else if (code == MESHSYNC_REASON_DELETE_GUARD) {
        pause_find_guarded(source, error->message, name);
    }
    /* A guard forgets, so retries would get past it bit by bit. */
    if (!claims->refills || name[0] == '\0' || source_is_paused(&source->writer, name)) {
        return connector_fail(source->connector, "%s; %s", reason, source_remedy(code));
    }
    if (!json_put(claims->paused, name,
                  json_pack("{s:o,s:i,s:I}", "reason", json_of_text(reason), "code", code, "guard",
                            pause_guard(source, name)))) {
        return connector_retry(source->connector, "out of memory");
    }
    return (claims_save(claims) ||
            connector_retry(source->connector, "%s", claims->error->message)) &&
           pause_warn(source, name, json_object_get(claims->paused, name));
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
        const int32_t reason = source_pause_reason(pause);
        claims->dry = true; /* The driver may no longer send the collection. */
        const bool ended =
            reason == CLAIMS_FOREIGN
                ? claims_admit(claims, name, CLAIMS_REPLACE)
                : pause_guard(source, name) != json_integer_value(json_object_get(pause, "guard"));
        claims->dry = false;
        good = ended && reason != CLAIMS_DROPPED
                   ? connector_resync(source->connector, "a paused collection can be filled again")
                   : pause_warn(source, name, pause);
    }
    return good && pause_withdraw_ended(source);
}
