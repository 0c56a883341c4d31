/* SPDX-License-Identifier: Apache-2.0 */
/* 'connector check': asks drivers what they would do, and adds what only the node knows. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/internal_collections.h"
#include "commands.h"
#include "connect/child.h"
#include "connect/record_store.h"
#include "connect/sink.h"
#include "connect/source.h"
#include "connect/supervisor.h"
#include "doctor/findings.h"
#include "print.h"
#include "remedies.h"

enum {
    INSPECT_MS_MAX = 60000,      /* Longer than the drivers' own timeouts for a connection. */
    INSPECT_BYTES_MAX = 16 << 20 /* Of one driver's findings. */
};

struct inspection {
    struct cli_context *ctx;
    struct connector connector; /* `space` is NULL if the node cannot use it. */
    struct claims claims;
    struct row_error error;
    struct record_view view;
    json_t *findings;
    json_t *planned; /* Maps SPACE/COLLECTION to the first source that would create it. */
    bool failed, no_memory;
};

static void inspect_add(struct inspection *own, const char *kind, const char *subject,
                        const char *text, const char *remedy)
{
    json_t *finding = json_pack("{s:s,s:o,s:o,s:o}", "finding", kind, "subject",
                                json_of_text(subject), "text", json_of_text(text), "remedy",
                                remedy != NULL ? json_of_text(remedy) : json_null());
    own->failed = own->failed || strcmp(kind, "problem") == 0 || strcmp(kind, "unknown") == 0;
    own->no_memory = json_array_append_new(own->findings, finding) != 0 || own->no_memory;
}

static void inspect_unreadable(struct inspection *own, const char *subject, const char *message)
{
    inspect_add(own, "unknown", subject, message, "run 'meshnode doctor'");
}

static void inspect_space(struct inspection *own)
{
    struct connector *connector = &own->connector;
    const char *name =
        connector->node != NULL ? connector_space_name(connector) : connector->settings->space;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_space_info info = {.size = sizeof info};
    if (connector->node == NULL) {
        inspect_add(own, "unknown", name, "there is no node, so the space cannot be examined",
                    "create or join the space, or select its node with -d DIR");
    } else if ((connector->space = supervisor_space(connector, &info, &error)) == NULL) {
        inspect_add(own, "problem", name, error.message, NULL);
    } else if ((info.rights & MESHSYNC_ACTION_WRITE) == 0 &&
               (connector->settings->role == CONNECTOR_SOURCE ||
                connector->settings->nodes.count > 0)) {
        inspect_add(own, "problem", name, "this device may not write to the space",
                    "ask an administrator for the right");
    } else if (meshsync_space_catch_up_get(connector->space, &state, &error) != MESHSYNC_OK) {
        inspect_unreadable(own, name, error.message);
    } else if (state.caught_up == 0) {
        inspect_add(own, "unknown", name, RESTATED(state.message),
                    "sync the node, and check again");
    }
    meshsync_hex_format(info.id, sizeof info.id, connector->space_id);
}

/* Reads the position, under the shared key or that of any id that this node has had. */
static void inspect_source(struct inspection *own)
{
    const struct connector *connector = &own->connector;
    const char *label = connector->settings->label;
    meshsync_error error = {.status = MESHSYNC_OK};
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char self[RECORD_ID_BYTES];
    char earlier[RECORD_ID_BYTES];
    char key[RECORD_KEY_BYTES];
    (void)meshsync_node_id(connector->node, id);
    meshsync_hex_format(id, sizeof id, self);
    meshsync_status status = connector->settings->nodes.count > 0
                                 ? record_read(connector, label, true, &own->view, &error)
                                 : MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && own->view.value.serial == 0 &&
                         record_id_at(connector, self, i, earlier);
         i++) {
        (void)snprintf(key, sizeof key, "%s/%.16s", label, earlier);
        status = record_read(connector, key, true, &own->view, &error);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        inspect_unreadable(own, "position", error.message);
    } else if (!claims_load(&own->claims,
                            own->view.value.position != NULL || own->view.value.partial)) {
        inspect_unreadable(own, CLAIMS_COLLECTION, own->error.message);
    }
}

/* Lists the collections that a sink would send. */
static void inspect_sink(struct inspection *own, json_t *names)
{
    const struct connector_settings *settings = own->connector.settings;
    meshsync_space *space = own->connector.space;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    meshsync_status status = MESHSYNC_OK;
    char text[CONNECTOR_ERROR_BYTES];
    (void)snprintf(text, sizeof text, "%s%s%s",
                   settings->start_now ? "new changes" : "all data and new changes",
                   settings->prefix != NULL ? " of the keys that start with " : "",
                   settings->prefix != NULL ? settings->prefix : "");
    for (uint32_t i = 0; (status = meshsync_collection_at(space, i, &info, &error)) == MESHSYNC_OK;
         i++) {
        if (msy_collection_is_reserved(info.name)) {
            continue;
        }
        if (settings->all_collections || settings_list_has(&settings->collections, info.name)) {
            inspect_add(own, "copy", info.name, text, NULL);
            own->no_memory =
                json_array_append_new(names, json_of_text(info.name)) != 0 || own->no_memory;
        } else {
            inspect_add(own, "exclude", info.name, "'collections' does not list it", NULL);
        }
    }
    if (status != MESHSYNC_E_END) {
        inspect_unreadable(own, settings->space, error.message);
    }
    for (size_t i = 0; i < settings->collections.count; i++) {
        const char *name = settings->collections.items[i];
        if (meshsync_collection_find(space, name, &info, NULL) == MESHSYNC_E_NOT_FOUND) {
            inspect_add(own, "warning", name, "there is no such collection yet",
                        "check the name in 'collections'");
            own->no_memory =
                json_array_append_new(names, json_of_text(name)) != 0 || own->no_memory;
        }
    }
}

/* An inspection cannot tell whether two sources will keep to their own keys. */
static void inspect_plan(struct inspection *own, const char *name)
{
    const struct connector_settings *settings = own->connector.settings;
    char text[CONNECTOR_ERROR_BYTES];
    (void)snprintf(text, sizeof text, "%s/%s", own->connector.space_id, name);
    const char *first = json_string_value(json_object_get(own->planned, text));
    if (first == NULL) {
        own->no_memory =
            !json_put(own->planned, text, json_string(settings->label)) || own->no_memory;
    } else if (strcmp(first, settings->label) != 0) {
        const bool given =
            settings_list_has(&settings->owns, name) || settings_list_has(&settings->owns, "*");
        (void)snprintf(
            text, sizeof text, "%s would write to it too%s", first,
            given ? "" : ", which fails if either sends a snapshot or replaces the other's keys");
        inspect_add(own, given ? "note" : "problem", name, text,
                    given ? NULL : "give each source a collection of its own");
    }
}

/* Adds what a source would do to a collection. Returns false if it would not write to it. */
static bool inspect_target(struct inspection *own, const char *name)
{
    struct claims *claims = &own->claims;
    const json_t *pause = json_object_get(claims->paused, name);
    const char *paused = json_text_at(pause, "reason");
    meshsync_collection_info info = {.size = sizeof info};
    char text[CONNECTOR_ERROR_BYTES];
    if (!claims_admit(claims, name, claims->refills ? CLAIMS_REPLACE : CLAIMS_WRITE)) {
        const bool refused = own->error.status == MESHSYNC_E_REFUSED;
        inspect_add(own, refused ? "problem" : "unknown", name, own->error.message,
                    refused ? source_remedy(own->error.reason) : NULL);
        return false;
    }
    if (paused[0] != '\0') {
        (void)snprintf(text, sizeof text, "is paused: %s", paused);
        inspect_add(own, "warning", name, text, source_remedy(source_pause_reason(pause)));
    }
    if (meshsync_collection_find(own->connector.space, name, &info, NULL) == MESHSYNC_OK &&
        info.entries > 0) {
        (void)snprintf(text, sizeof text,
                       "holds %" PRIu64 " value%s, which the source may replace or delete",
                       info.entries, plural_s(info.entries));
        inspect_add(own, "overwrite", name, text, NULL);
    } else if (info.type == 0) {
        inspect_plan(own, name);
    }
    return true;
}

/* For a source whose messages may name any collection. */
static void inspect_all_targets(struct inspection *own)
{
    meshsync_space *space = own->connector.space;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; (status = meshsync_collection_at(space, i, &info, &error)) == MESHSYNC_OK;
         i++) {
        if (msy_collection_is_reserved(info.name)) {
            continue;
        }
        if (claims_admit(&own->claims, info.name, CLAIMS_WRITE) ||
            own->error.status != MESHSYNC_E_REFUSED) {
            (void)inspect_target(own, info.name);
        } else {
            inspect_add(own, "warning", info.name,
                        "is not the source's, so a message for it would fail the source",
                        "add it to 'owns', or name the wanted collections in 'collections'");
        }
    }
    if (status != MESHSYNC_E_END) {
        inspect_unreadable(own, own->connector.settings->space, error.message);
    }
}

/* Returns false if the line does not belong in an inspection. */
static bool inspect_line(struct inspection *own, json_t *json, bool *complete)
{
    const struct settings_list kinds = {
        (const char *[]){"copy", "exclude", "overwrite", "note", "warning", "problem", "unknown"},
        7};
    const char *remedy = json_string_value(json_object_get(json, "remedy"));
    const char *text = json_text_at(json, "text");
    const char *kind = json_text_at(json, "finding");
    const char *subject = json_text_at(json, "subject");
    if (settings_list_has(&kinds, kind)) {
        if (strcmp(kind, "copy") != 0 || own->claims.admitted == NULL ||
            inspect_target(own, subject)) {
            inspect_add(own, kind, subject, text, remedy);
        }
        if (strcmp(kind, "note") == 0 && strcmp(subject, "*") == 0 &&
            own->claims.admitted != NULL) {
            inspect_all_targets(own);
        }
    } else if (json_is_string(json_object_get(json, "warning"))) {
        if (text[0] != '\0') {
            inspect_add(own, "warning", json_text_at(json, "warning"), text, remedy);
        }
    } else if (json_is_true(json_object_get(json, "refills"))) {
        own->claims.refills = true;
    } else if (json_is_true(json_object_get(json, "inspected"))) {
        *complete = true;
    } else {
        return json_is_true(json_object_get(json, "ready"));
    }
    return true;
}

/* Reads the driver's output to its end. Returns NULL, or the reason for giving up. */
static const char *inspect_read(struct inspection *own, struct child *child, bool *complete)
{
    const uint64_t end_ms = monotonic_ms() + INSPECT_MS_MAX;
    for (size_t bytes = 0; !child_finished(child);) {
        struct pollfd fds[CHILD_FDS];
        size_t len = 0;
        const char *line = child_line(child, &len);
        if (child->failure != 0 || (bytes += len) > INSPECT_BYTES_MAX) {
            return "the driver reported more than 16 MiB";
        }
        if (monotonic_ms() >= end_ms || !io_alive(&own->ctx->io)) {
            return "the driver did not finish within a minute";
        }
        if (line == NULL) {
            child_poll(child, true, fds, CHILD_FDS, child_finished(child) ? 0 : 250);
        } else if (len > 0) {
            json_t *json = json_loadb(line, len, 0, NULL);
            const bool known = inspect_line(own, json, complete);
            json_decref(json);
            if (!known) {
                return "the driver wrote a line that is not a finding";
            }
        }
    }
    return child_await(child, INSPECT_MS_MAX) ? NULL : "the driver did not exit";
}

/* Examines each matching space, and lists each collection once. */
static void inspect_spaces(struct inspection *own, json_t *names)
{
    struct connector *connector = &own->connector;
    const struct connector_settings *settings = connector->settings;
    meshsync_collection_info info = {.size = sizeof info};
    json_t *listed = json_object();
    size_t count = 0;
    char text[48];
    for (uint32_t i = 0; sink_spaces_next(connector, &i); count++) {
        inspect_space(own);
        for (uint32_t k = 0;
             connector->space != NULL &&
             meshsync_collection_at(connector->space, k, &info, NULL) == MESHSYNC_OK;
             k++) {
            if (!msy_collection_is_reserved(info.name) &&
                json_object_get(listed, info.name) == NULL &&
                (settings->all_collections ||
                 settings_list_has(&settings->collections, info.name))) {
                inspect_add(own, "copy", info.name,
                            settings->start_now ? "new changes" : "all data and new changes", NULL);
                own->no_memory |= !json_put(listed, info.name, json_true()) ||
                                  json_array_append_new(names, json_of_text(info.name)) != 0;
            }
        }
    }
    for (size_t i = 0; i < settings->collections.count; i++) {
        if (json_object_get(listed, settings->collections.items[i]) == NULL) {
            inspect_add(own, "warning", settings->collections.items[i],
                        "there is no such collection yet", "check the name in 'collections'");
        }
    }
    (void)snprintf(text, sizeof text, "matches %zu space%s", count, count == 1 ? "" : "s");
    inspect_add(own, count > 0 ? "note" : "warning", settings->space, text, NULL);
    json_decref(listed);
}

static void inspect_driver(struct inspection *own, json_t *names)
{
    const struct connector_settings *settings = own->connector.settings;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct child child;
    bool complete = false;
    json_t *more = json_pack("{s:b,s:s,s:O*}", "inspect", 1, "space", own->connector.space_id,
                             "collections", settings->role == CONNECTOR_SINK ? names : NULL);
    if (own->claims.admitted != NULL && !source_greeting(&own->claims, more)) {
        inspect_unreadable(own, settings->space, own->error.message);
    }
    if (settings->role == CONNECTOR_SINK && !sink_replica_introduce(&own->connector, more)) {
        inspect_unreadable(own, settings->space, "out of memory");
    }
    const bool started =
        child_start(&child, settings, NULL, own->view.value.position, more, &error);
    json_decref(more);
    if (!started) {
        inspect_add(own, "problem", "driver", error.message, NULL);
        return;
    }
    const char *trouble = inspect_read(own, &child, &complete);
    const struct child_end end = child_stop(&child);
    if (trouble != NULL) {
        inspect_add(own, "unknown", "driver", trouble,
                    "check the driver and the route to its system");
    } else if (end.code != 0) {
        inspect_add(own, "problem", "driver", end.reason, NULL);
    } else if (!complete) {
        inspect_add(own, "unknown", "driver",
                    "the settings are valid, but the driver did not inspect its system",
                    "add \"inspect\" of the driver protocol to the driver");
    }
}

static bool inspect_print(const struct inspection *own)
{
    struct cli_context *ctx = own->ctx;
    const char *label = own->connector.settings->label;
    if (ctx->json) {
        return json_line(ctx, json_pack("{s:s,s:b,s:O}", "connector", label, "ok", !own->failed,
                                        "findings", own->findings));
    }
    io_printf(&ctx->io, "%s: %s\n", label, own->failed ? "does not pass" : "passes");
    for (size_t i = 0; i < json_array_size(own->findings); i++) {
        const json_t *finding = json_array_get(own->findings, i);
        io_printf(&ctx->io, "  %-9s %s: %s\n", json_text_at(finding, "finding"),
                  json_text_at(finding, "subject"), json_text_at(finding, "text"));
        if (json_text_at(finding, "remedy")[0] != '\0') {
            io_printf(&ctx->io, "            remedy: %s\n", json_text_at(finding, "remedy"));
        }
    }
    io_flush(&ctx->io);
    return true;
}

static int inspect_connector(struct cli_context *ctx, const struct connector_settings *settings,
                             json_t *planned)
{
    struct inspection own = {
        .ctx = ctx,
        .connector = {.node = ctx->node, .settings = settings},
        .claims = {.connector = &own.connector, .error = &own.error, .dry = true},
        .planned = planned,
        .findings = json_array()};
    json_t *names = json_array();
    if (settings->many_spaces && ctx->node != NULL) {
        inspect_spaces(&own, names);
    } else {
        inspect_space(&own);
    }
    if (own.connector.space != NULL && settings->role == CONNECTOR_SOURCE) {
        inspect_source(&own);
    } else if (own.connector.space != NULL) {
        inspect_sink(&own, names);
    }
    inspect_driver(&own, names);
    const bool good = !own.no_memory && inspect_print(&own);
    claims_fini(&own.claims);
    record_view_fini(&own.view);
    json_decref(own.findings);
    json_decref(names);
    return !good ? no_memory(ctx) : own.failed ? CLI_EXIT_NEGATIVE : CLI_EXIT_DONE;
}

static int inspect_all(struct cli_context *ctx, const struct settings *settings, const char *name)
{
    json_t *planned = json_object();
    int worst = -1;
    for (size_t i = 0; i < settings->connectors_count; i++) {
        const struct connector_settings *one = &settings->connectors[i];
        if (name == NULL || strcmp(name, one->name) == 0 || strcmp(name, one->label) == 0) {
            const int code = inspect_connector(ctx, one, planned);
            worst = code > worst ? code : worst;
        }
    }
    json_decref(planned);
    return worst >= 0
               ? worst
               : cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                          "the configuration has no connector%s%s; name its file with --config",
                          name != NULL ? " named " : "", name != NULL ? name : "");
}

int cmd_connector_check(struct cli_context *ctx, int argc, char **argv)
{
    const char *name = argc > 0 ? argv[0] : NULL;
    const char *path = cli_text(&ctx->args, CLI_OPT_CONFIG);
    const struct cli_args no_flags = {.given_count = 0};
    if (ctx->daemon != NULL) { /* With --config, the command stays in the user's process. */
        const struct settings *held = daemon_settings_hold(ctx->daemon);
        const int code = inspect_all(ctx, held, name);
        daemon_settings_release(held);
        return code;
    }
    if (path == NULL) {
        return cli_usage(
            ctx, "'meshnode run' is not running; name its configuration with --config FILE");
    }
    struct settings *settings = settings_load(path, &no_flags, NULL);
    if (settings == NULL) {
        return no_memory(ctx);
    }
    int code = config_report(&settings->file, ctx);
    code = code == CLI_EXIT_DONE ? inspect_all(ctx, settings, name) : code;
    daemon_settings_release(settings);
    return code;
}
