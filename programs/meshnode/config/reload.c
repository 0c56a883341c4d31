/* SPDX-License-Identifier: Apache-2.0 */
/* The 'reload' command, which SIGHUP also runs. */
#include "config/reload.h"

#include <string.h>

#include "commands.h"
#include "config/folders.h"
#include "connect/section.h"
#include "daemon/log.h"
#include "daemon/services.h"
#include "values/values.h"

/* The names of the settings that differ, as JSON arrays. */
struct reload_plan {
    json_t *applied;
    json_t *restart;
    json_t *overridden; /* Set in the file, but also on the command line. */
    bool no_memory;
};

static void reload_note(struct reload_plan *plan, json_t *names, bool differs, const char *name)
{
    if (differs && json_array_append_new(names, json_string(name)) != 0) {
        plan->no_memory = true;
    }
}

static bool reload_differs(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a != b : strcmp(a, b) != 0;
}

static bool reload_lists_differ(const struct settings_list *a, const struct settings_list *b)
{
    bool differ = a->count != b->count;
    for (size_t i = 0; !differ && i < a->count; i++) {
        differ = !settings_list_has(b, a->items[i]);
    }
    return differ;
}

static bool reload_http_differs(const struct settings_http *a, const struct settings_http *b)
{
    return reload_differs(a->listen, b->listen) || reload_differs(a->cert.text, b->cert.text) ||
           reload_differs(a->key.text, b->key.text) ||
           reload_differs(a->token.text, b->token.text) ||
           reload_differs(a->token_role, b->token_role) ||
           reload_lists_differ(&a->hosts, &b->hosts) ||
           reload_lists_differ(&a->origins, &b->origins) || a->plaintext != b->plaintext ||
           a->audit_reads != b->audit_reads;
}

static bool reload_option_differs(const struct cli_args *a, const struct cli_args *b,
                                  enum cli_option option)
{
    for (int i = 0;; i++) {
        const char *old = cli_text_at(a, option, i);
        const char *new = cli_text_at(b, option, i);
        if (old == NULL || new == NULL || !cli_same_value(option, old, new)) {
            return old != new;
        }
    }
}

static bool reload_spaces_differ(const struct settings *a, const struct settings *b)
{
    size_t common = 0;
    for (size_t i = 0; i < a->spaces_count; i++) {
        for (size_t k = 0; k < b->spaces_count; k++) {
            common +=
                !reload_differs(a->spaces[i].name, b->spaces[k].name) &&
                !reload_differs(a->spaces[i].relay_label, b->spaces[k].relay_label) &&
                !reload_differs(a->spaces[i].relay_ticket_path, b->spaces[k].relay_ticket_path) &&
                !reload_differs(a->spaces[i].storage, b->spaces[k].storage) &&
                !reload_differs(a->spaces[i].storage_location, b->spaces[k].storage_location) &&
                !reload_differs(a->spaces[i].storage_label, b->spaces[k].storage_label) &&
                !reload_differs(a->spaces[i].label, b->spaces[k].label) &&
                !reload_differs(a->spaces[i].ticket_path, b->spaces[k].ticket_path);
        }
    }
    return common != a->spaces_count || common != b->spaces_count;
}

/* Notes the connectors that are new, changed or removed. */
static void reload_connectors(const struct settings *now, const struct settings *next,
                              struct reload_plan *plan)
{
    for (size_t i = 0; i < next->connectors_count; i++) {
        const struct connector_settings *own = &next->connectors[i];
        reload_note(plan, plan->applied, !connector_sections_have(now, own), own->label);
    }
    for (size_t i = 0; i < now->connectors_count; i++) {
        bool removed = true;
        for (size_t k = 0; removed && k < next->connectors_count; k++) {
            removed = reload_differs(now->connectors[i].label, next->connectors[k].label);
        }
        reload_note(plan, plan->applied, removed, now->connectors[i].label);
    }
}

/* Fills in the plan. Settings that need a restart get their current values back in `next`, so that
 * it describes the running node. Those point into the first settings, which outlive the node. */
static void reload_compare(const struct settings *now, struct settings *next,
                           struct reload_plan *plan)
{
    reload_note(plan, plan->applied, reload_lists_differ(&now->peers, &next->peers), "peer");
    reload_note(plan, plan->applied, now->log_level != next->log_level, "log_level");
    reload_note(plan, plan->applied, reload_http_differs(&now->http, &next->http), "[http]");
    reload_note(plan, plan->applied, folder_sections_differ(now, next), "[folder]");
    reload_connectors(now, next, plan);
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const enum cli_option option = (enum cli_option)i;
        const bool reloads =
            option == CLI_OPT_VERBOSE || option == CLI_OPT_LOG_LEVEL || option == CLI_OPT_HTTP;
        char key[SETTINGS_KEY_BYTES];
        (void)settings_key(option, key);
        reload_note(plan, plan->restart,
                    !reloads && reload_option_differs(&now->args, &next->args, option), key);
        reload_note(plan, plan->overridden, next->overridden[option], key);
    }
    reload_note(plan, plan->restart, reload_spaces_differ(now, next), "[space]");
    next->args = now->args;
    next->metrics = now->metrics;
    next->spaces = now->spaces;
    next->spaces_count = now->spaces_count;
}

static meshsync_status reload_peers(meshsync_node *node, const struct settings_list *from,
                                    const struct settings_list *to, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && i < from->count; i++) {
        if (!settings_list_has(to, from->items[i])) {
            status = meshsync_peer_remove(node, from->items[i], error);
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        }
    }
    /* Adding every peer also restores those that 'peer remove' has removed. */
    for (size_t i = 0; status == MESHSYNC_OK && i < to->count; i++) {
        status = meshsync_peer_add(node, to->items[i], error);
    }
    return status;
}

/* Services come first: they fail more often, and removing a peer closes its session. */
static meshsync_status reload_apply(struct daemon *daemon, struct settings *next,
                                    meshsync_error *error)
{
    struct settings *now = daemon->settings;
    meshsync_error undo = {.status = MESHSYNC_OK};
    meshsync_status status = services_reload(daemon, now, next, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = reload_peers(daemon->node, &now->peers, &next->peers, error);
    if (status != MESHSYNC_OK) {
        if (services_reload(daemon, next, now, &undo) != MESHSYNC_OK ||
            reload_peers(daemon->node, &next->peers, &now->peers, &undo) != MESHSYNC_OK) {
            daemon_log(MESHSYNC_LOG_ERROR, "config",
                       "cannot return to the previous settings: %s; restart the node",
                       undo.message);
        }
        return status;
    }
    if (meshsync_node_set_log_level(daemon->node, next->log_level, NULL) == MESHSYNC_OK) {
        log_set_level(next->log_level);
    }
    atomic_fetch_add(&next->holders, 1);
    (void)pthread_mutex_lock(&daemon->settings_lock);
    daemon->settings = next;
    (void)pthread_mutex_unlock(&daemon->settings_lock);
    daemon_settings_release(now);
    return MESHSYNC_OK;
}

/* Appends "; LABEL: NAME, NAME" to text. Returns NULL if text is NULL or memory runs out. */
static const char *reload_describe(struct config_file *file, const char *text, const char *label,
                                   const json_t *names)
{
    for (size_t i = 0; text != NULL && i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        text = i == 0 ? config_format(file, "%s; %s: %s", text, label, name)
                      : config_format(file, "%s, %s", text, name);
    }
    return text;
}

static int reload_refuse(struct config_file *file, struct cli_context *ctx)
{
    for (size_t i = 0; i < file->problems_count; i++) {
        daemon_log(MESHSYNC_LOG_ERROR, "config", "%s", file->problems[i].message);
    }
    daemon_log(MESHSYNC_LOG_ERROR, "config", "the reload failed%s; the node keeps its settings",
               file->no_memory ? " for lack of memory" : "");
    const int code = ctx != NULL ? config_report(file, ctx) : CLI_EXIT_USAGE;
    if (ctx != NULL && !ctx->json) {
        io_err(&ctx->io, "meshnode: reload: the node keeps its settings\n");
    }
    return code;
}

static int reload_to(struct daemon *daemon, struct settings *next, struct reload_plan *plan,
                     struct cli_context *ctx)
{
    struct config_file *file = &next->file;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!config_is_valid(file)) {
        return reload_refuse(file, ctx);
    }
    reload_compare(daemon->settings, next, plan);
    const bool restart = json_array_size(plan->restart) > 0;
    const char *summary =
        config_format(file, "reloaded %s%s", file->path,
                      restart || json_array_size(plan->applied) > 0 ? "" : "; nothing changed");
    summary = reload_describe(file, summary, "applied", plan->applied);
    summary = reload_describe(file, summary, "needs a restart", plan->restart);
    summary = reload_describe(file, summary, "overridden by the command line", plan->overridden);
    if (summary == NULL || plan->no_memory) {
        file->no_memory = true;
        return reload_refuse(file, ctx);
    }
    if (reload_apply(daemon, next, &error) != MESHSYNC_OK) {
        config_problem(file, 0, "%s", error.message);
        return reload_refuse(file, ctx);
    }
    /* The sender of a signal has only the log, so this line appears at every level. */
    log_write(restart ? MESHSYNC_LOG_WARN : MESHSYNC_LOG_INFO, "config", summary);
    if (ctx != NULL && ctx->json) {
        json_t *line = json_pack("{s:O,s:O,s:O}", "applied", plan->applied, "needs_restart",
                                 plan->restart, "overridden", plan->overridden);
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    if (ctx != NULL) {
        io_printf(&ctx->io, "%s\n", summary);
    }
    return CLI_EXIT_DONE;
}

int config_reload(struct daemon *daemon, struct cli_context *ctx)
{
    struct reload_plan plan = {json_array(), json_array(), json_array(), false};
    (void)pthread_mutex_lock(&daemon->services_lock);
    struct settings *next =
        settings_load(cli_text(daemon->flags, CLI_OPT_CONFIG), daemon->flags, daemon->settings);
    const int code = next != NULL ? reload_to(daemon, next, &plan, ctx)
                                  : reload_refuse(&(struct config_file){.no_memory = true}, ctx);
    (void)pthread_mutex_unlock(&daemon->services_lock);
    daemon_settings_release(next);
    json_decref(plan.applied);
    json_decref(plan.restart);
    json_decref(plan.overridden);
    return code;
}

int cmd_reload(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    if (ctx->daemon == NULL || !cli_given(ctx->daemon->flags, CLI_OPT_CONFIG)) {
        return cli_fail(
            ctx, MESHSYNC_E_STATE,
            "the node has no configuration file; start it with 'meshnode run --config FILE'");
    }
    return config_reload(ctx->daemon, ctx);
}
