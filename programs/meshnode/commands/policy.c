/* SPDX-License-Identifier: Apache-2.0 */
/* The policy options of a collection: --guard (against mass deletes), --ttl and --history. */
#include <inttypes.h>
#include <string.h>

#include "commands/policy.h"
#include "durations.h"
#include "values/values.h"

enum { GUARD_PERCENT_DEFAULT = 50, GUARD_PERCENT_MAX = 99 };

int read_ttl(struct cli_context *ctx, uint64_t *ttl_ms)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_TTL);
    *ttl_ms = text != NULL && parse_is_unlimited(text) ? MESHSYNC_TTL_NONE : 0;
    return text == NULL || *ttl_ms != 0 ? CLI_EXIT_DONE : read_span(ctx, "--ttl", text, ttl_ms);
}

static int policy_read_guard(struct cli_context *ctx, const char *percent, meshsync_policy *policy)
{
    const char *keys = cli_text(&ctx->args, CLI_OPT_GUARD);
    if (keys == NULL) {
        return percent == NULL
                   ? CLI_EXIT_DONE
                   : cli_usage(ctx, "too many arguments: '%s' is only valid after --guard KEYS",
                               percent);
    }
    if (parse_is_unlimited(keys) && percent == NULL) {
        return CLI_EXIT_DONE;
    }
    policy->guard_percent = GUARD_PERCENT_DEFAULT;
    if (!parse_u64(keys, UINT64_MAX, &policy->guard_keys) || policy->guard_keys == 0) {
        return cli_usage(ctx, "--guard takes a positive number of keys, or 'off', not '%s'", keys);
    }
    return percent == NULL || (parse_u64(percent, GUARD_PERCENT_MAX, &policy->guard_percent) &&
                               policy->guard_percent > 0)
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "--guard takes 1 to %d percent, not '%s'", GUARD_PERCENT_MAX,
                           percent);
}

bool policy_given(const struct cli_context *ctx)
{
    return cli_given(&ctx->args, CLI_OPT_GUARD) || cli_given(&ctx->args, CLI_OPT_TTL) ||
           cli_given(&ctx->args, CLI_OPT_RETENTION);
}

int policy_read(struct cli_context *ctx, const char *percent, meshsync_policy *requested)
{
    *requested = (meshsync_policy){.size = sizeof *requested};
    int code = read_ttl(ctx, &requested->ttl_ms);
    requested->ttl_ms = requested->ttl_ms == MESHSYNC_TTL_NONE ? 0 : requested->ttl_ms;
    code =
        code == CLI_EXIT_DONE ? read_history(ctx, CLI_OPT_RETENTION, &requested->history_ms) : code;
    return code == CLI_EXIT_DONE ? policy_read_guard(ctx, percent, requested) : code;
}

int policy_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
               const meshsync_policy *requested)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_policy policy = {.size = sizeof policy};
    if (!policy_given(ctx)) {
        return CLI_EXIT_DONE;
    }
    meshsync_status status = meshsync_collection_get_policy(space, collection, &policy, &error);
    if (cli_given(&ctx->args, CLI_OPT_GUARD)) {
        policy.guard_keys = requested->guard_keys;
        policy.guard_percent = requested->guard_percent;
    }
    if (cli_given(&ctx->args, CLI_OPT_TTL)) {
        policy.ttl_ms = requested->ttl_ms;
    }
    if (cli_given(&ctx->args, CLI_OPT_RETENTION)) {
        policy.history_ms = requested->history_ms;
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_set_policy(space, collection, &policy, &error);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* Returns the collection's policy, which is all zeros if none is set or the collection no longer
 * exists. */
static meshsync_policy policy_of(meshsync_space *space, const char *collection)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_status status = meshsync_collection_get_policy(space, collection, &policy, NULL);
    return status == MESHSYNC_OK ? policy : (meshsync_policy){.size = sizeof policy};
}

static json_t *policy_guard_json(const meshsync_policy *policy)
{
    json_t *guard = json_object();
    if (json_put(guard, "keys", json_of_u64(policy->guard_keys)) &&
        json_put(guard, "percent", json_of_u64(policy->guard_percent))) {
        return guard;
    }
    json_decref(guard);
    return NULL;
}

/* Formats a retention period in the syntax of --history. */
static const char *policy_history(uint64_t ms, char span[32])
{
    return ms == MESHSYNC_HISTORY_ALL    ? "all"
           : ms == MESHSYNC_HISTORY_LIVE ? "live"
                                         : format_span(ms, span);
}

bool policy_put(json_t *line, meshsync_space *space, const char *collection)
{
    const meshsync_policy policy = policy_of(space, collection);
    char span[32];
    return (policy.history_ms == 0 ||
            json_put(line, "history", json_string(policy_history(policy.history_ms, span)))) &&
           (policy.guard_keys == 0 || json_put(line, "guard", policy_guard_json(&policy))) &&
           (policy.ttl_ms == 0 || json_put(line, "ttl_ms", json_of_u64(policy.ttl_ms)));
}

void policy_print(struct cli_context *ctx, meshsync_space *space, const char *collection)
{
    const meshsync_policy policy = policy_of(space, collection);
    char span[32];
    if (policy.guard_keys > 0) {
        io_printf(&ctx->io, "; guard %" PRIu64 " key%s, %" PRIu64 " %%", policy.guard_keys,
                  plural_s(policy.guard_keys), policy.guard_percent);
    }
    if (policy.ttl_ms > 0) {
        io_printf(&ctx->io, "; values expire after %s", format_span(policy.ttl_ms, span));
    }
    if (policy.history_ms > 0) {
        io_printf(&ctx->io, "; history %s", policy_history(policy.history_ms, span));
    }
}
