/* SPDX-License-Identifier: Apache-2.0 */
/* Sets, removes and attaches a node's cold tier. */
#include "tier/setup.h"

#include <string.h>

#include "bucket/bucket.h"
#include "commands.h"
#include "tier/location.h"

#define TIER_OFF "off"

int cold_tier_check(struct cli_context *ctx)
{
    const char *url = cli_text(&ctx->args, CLI_OPT_COLD_TIER);
    meshsync_error error = {.status = MESHSYNC_OK};
    struct msy_bucket *bucket = NULL;
    if (url == NULL || strcmp(url, TIER_OFF) == 0) {
        return CLI_EXIT_DONE;
    }
    /* No message quotes the URL, which may hold a secret by mistake. */
    if (!msy_bucket_is_url(url) || strlen(url) >= COLD_URL_BYTES || strchr(url, '\n') != NULL) {
        return cli_usage(ctx, "--cold-tier takes s3://BUCKET/PREFIX, or " TIER_OFF);
    }
    const meshsync_status status = msy_bucket_open(NULL, url, &bucket, &error);
    msy_bucket_close(bucket);
    return status == MESHSYNC_OK          ? CLI_EXIT_DONE
           : status == MESHSYNC_E_INVALID ? cli_usage(ctx, "--cold-tier: %s", error.message)
                                          : cli_error(ctx, status, &error);
}

static int tier_abandon(struct cli_context *ctx, const char *url)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_cold_abandon(ctx->node, &error);
    if (status == MESHSYNC_OK && url[0] != '\0') {
        cli_warn(ctx,
                 "no erasure reaches %s any more; if this node has no index of the objects there, "
                 "as after a restore, set that URL and run the node to find them",
                 url);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int cold_tier_set(struct cli_context *ctx)
{
    const char *url = cli_text(&ctx->args, CLI_OPT_COLD_TIER);
    meshsync_error error = {.status = MESHSYNC_OK};
    char old[COLD_URL_BYTES];
    if (url == NULL) {
        return CLI_EXIT_DONE;
    }
    (void)cold_location_read(ctx->dir, old, &(meshsync_error){0}); /* The option replaces it. */
    if (old[0] == '\0') {
        (void)cold_location_recall(ctx->node, old, &(meshsync_error){0}); /* After a restore. */
    }
    const bool is_off = strcmp(url, TIER_OFF) == 0;
    const int code = is_off ? tier_abandon(ctx, old) : CLI_EXIT_DONE;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status =
        cold_location_write(ctx->node, ctx->dir, is_off ? "" : url, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!is_off && old[0] != '\0' && strcmp(old, url) != 0) {
        cli_warn(ctx, "the cold tier was %s; the new URL must lead to the same objects", old);
    }
    return CLI_EXIT_DONE;
}

bool cold_tier_is_needed(const struct cli_context *ctx)
{
    const uint32_t flags = ctx->command->flags;
    /* With --anyway, a backup must work without the tier's credentials. */
    const bool archives_files =
        ctx->command->handler == cmd_bundle_create ||
        (ctx->command->handler == cmd_backup && !cli_given(&ctx->args, CLI_OPT_ANYWAY));
    return ((flags & CLI_CONTENTS) != 0 || cli_given(&ctx->args, CLI_OPT_STORED) ||
            cli_given(&ctx->args, CLI_OPT_CONTENT) ||
            (archives_files && !cli_given(&ctx->args, CLI_OPT_NO_CONTENT)) ||
            ((flags & CLI_WRITES) != 0 && cli_given(&ctx->args, CLI_OPT_FILE))) &&
           cold_location_exists(ctx->dir);
}

int cold_tier_attach(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char url[COLD_URL_BYTES];
    meshsync_status status = cold_location_read(ctx->dir, url, &error);
    if (status == MESHSYNC_OK && url[0] != '\0') {
        status = msy_bucket_open(NULL, url, &ctx->bucket, &error);
    }
    if (ctx->bucket != NULL) {
        const meshsync_cold_tier tier = msy_bucket_backend(ctx->bucket);
        status = meshsync_cold_attach(ctx->node, &tier, &error);
        /* A repair loses the store's copy of the URL. It is only a hint, so a full disk must not
         * stop the command. */
        (void)cold_location_write(ctx->node, ctx->dir, url, &(meshsync_error){0});
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

bool cold_tier_is_unready(const struct cli_context *ctx, meshsync_error *cause)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0;
         ctx->bucket != NULL && meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_cold_status cold = {.size = sizeof cold};
        if (meshsync_cold_get_status(space, &cold, NULL) == MESHSYNC_OK &&
            (cold.state == MESHSYNC_COLD_FAILING || cold.state == MESHSYNC_COLD_STARTING)) {
            *cause = cold.error;
            return true;
        }
    }
    return false;
}

bool cold_tier_flush(struct cli_context *ctx, uint64_t until_ms, uint64_t *uploaded_bytes)
{
    meshsync_space *space = NULL;
    *uploaded_bytes = 0;
    for (uint32_t i = 0;
         ctx->bucket != NULL && meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        const uint64_t now_ms = monotonic_ms();
        const meshsync_content_options options = {.size = sizeof options,
                                                  .timeout_ms = until_ms == UINT64_MAX ? 0
                                                                : until_ms > now_ms
                                                                    ? until_ms - now_ms
                                                                    : 1};
        meshsync_cold_status cold = {.size = sizeof cold};
        meshsync_error error = {.status = MESHSYNC_OK};
        const meshsync_status flushed = meshsync_cold_flush(space, &options, &error);
        const meshsync_status status = meshsync_cold_get_status(space, &cold, NULL);
        if (flushed != MESHSYNC_OK && (status != MESHSYNC_OK || cold.state != MESHSYNC_COLD_NONE)) {
            cli_warn(ctx, "the files of '%s' are not yet in the cold tier: %s",
                     meshsync_space_name(space), error.message);
            return false;
        }
        *uploaded_bytes += cold.uploaded_bytes;
    }
    return true;
}

void cold_tier_after_backup(struct cli_context *ctx)
{
    uint32_t erased = 0;
    if (meshsync_cold_count_erased_spaces(ctx->node, &erased, NULL) == MESHSYNC_OK && erased > 0) {
        cli_warn(ctx, "the cold tier still has objects of an erased space, and a node that is "
                      "restored from this backup will not delete them; run this node until it has");
    }
}

bool cold_tier_after_restore(struct cli_context *ctx, meshsync_node *node)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char url[COLD_URL_BYTES];
    const meshsync_status status = cold_location_recall(node, url, &error);
    if (url[0] != '\0') {
        cli_warn(ctx,
                 "the node kept its files in a cold tier; once the original node has stopped for "
                 "good, get them back with \"meshnode init --cold-tier '%s'\"",
                 url);
    }
    if (status != MESHSYNC_OK) {
        cli_warn(ctx, "cannot restore the record of the cold tier: %s", error.message);
    }
    return url[0] != '\0';
}
