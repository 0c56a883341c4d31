/* SPDX-License-Identifier: Apache-2.0 */
/* Guards against mass deletion: --guard of a collection. */
#include <inttypes.h>
#include <string.h>

#include "helpers.h"

enum { GUARD_PERCENT_DEFAULT = 50, GUARD_PERCENT_MAX = 99 };

int guard_read(struct cli_context *ctx, const char *percent, meshsync_policy *policy)
{
    const char *keys = cli_text(&ctx->args, CLI_OPT_GUARD);
    *policy = (meshsync_policy){.size = sizeof *policy};
    if (keys == NULL) {
        return percent == NULL ? CLI_EXIT_DONE
                               : cli_usage(ctx, "'%s' is one word too many", percent);
    }
    if (strcmp(keys, "off") == 0 && percent == NULL) {
        return CLI_EXIT_DONE;
    }
    policy->guard_percent = GUARD_PERCENT_DEFAULT;
    if (!parse_u64(keys, UINT64_MAX, &policy->guard_keys) || policy->guard_keys == 0) {
        return cli_usage(ctx, "--guard takes a number of keys from 1, or 'off', not '%s'", keys);
    }
    return percent == NULL || (parse_u64(percent, GUARD_PERCENT_MAX, &policy->guard_percent) &&
                               policy->guard_percent > 0)
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "--guard takes 1 to %d percent, not '%s'", GUARD_PERCENT_MAX,
                           percent);
}

int guard_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
              const meshsync_policy *policy)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!cli_given(&ctx->args, CLI_OPT_GUARD)) {
        return CLI_EXIT_DONE;
    }
    meshsync_status status = meshsync_collection_set_policy(space, collection, policy, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* All zeros when it has none, or was deleted meanwhile. */
static meshsync_policy guard_of(meshsync_space *space, const char *collection)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_status status = meshsync_collection_get_policy(space, collection, &policy, NULL);
    return status == MESHSYNC_OK ? policy : (meshsync_policy){.size = sizeof policy};
}

bool guard_put(json_t *line, meshsync_space *space, const char *collection)
{
    const meshsync_policy policy = guard_of(space, collection);
    json_t *guard = policy.guard_keys > 0 ? json_object() : NULL;
    return policy.guard_keys == 0 ||
           (json_put(guard, "keys", json_of_u64(policy.guard_keys)) &&
            json_put(guard, "percent", json_of_u64(policy.guard_percent)) &&
            json_put(line, "guard", guard));
}

void guard_print(struct cli_context *ctx, meshsync_space *space, const char *collection)
{
    const meshsync_policy policy = guard_of(space, collection);
    if (policy.guard_keys > 0) {
        io_printf(&ctx->io, "; guard %" PRIu64 " keys, %" PRIu64 " %%", policy.guard_keys,
                  policy.guard_percent);
    }
}
