/* SPDX-License-Identifier: Apache-2.0 */
/* The cold tier's part of 'status' and 'content info', and the command 'content flush'. */
#include "tier/status.h"

#include "commands.h"
#include "files/progress.h"
#include "lookup.h"
#include "print.h"
#include "tier/location.h"
#include "values/values.h"

bool cold_is_in_use(const meshsync_cold_status *cold, const char *dir)
{
    return cold->state != MESHSYNC_COLD_NONE || cold_location_exists(dir);
}

static const char *cold_state_name(int32_t state)
{
    switch (state) {
    case MESHSYNC_COLD_STARTING: return "starting";
    case MESHSYNC_COLD_READY: return "ready";
    case MESHSYNC_COLD_FAILING: return "failing";
    default: return "detached";
    }
}

static json_t *cold_json(const meshsync_cold_status *cold, const char *url, const char *cause)
{
    json_t *object = json_object();
    const bool good = json_put(object, "url", json_of_bytes(meshsync_bytes_of(url))) &&
                      json_put(object, "state", json_string(cold_state_name(cold->state))) &&
                      json_put(object, "reason", json_of_bytes(meshsync_bytes_of(cause))) &&
                      json_put(object, "count", json_of_u64(cold->count)) &&
                      json_put(object, "bytes", json_of_u64(cold->bytes)) &&
                      json_put(object, "pending", json_of_u64(cold->pending_count)) &&
                      json_put(object, "pending_bytes", json_of_u64(cold->pending_bytes)) &&
                      json_put(object, "damaged", json_of_u64(cold->damaged_count)) &&
                      json_put(object, "unreferenced", json_of_u64(cold->unreferenced_count)) &&
                      json_put(object, "objects", json_of_u64(cold->object_count)) &&
                      json_put(object, "object_bytes", json_of_u64(cold->object_bytes)) &&
                      json_put(object, "erasure_pending", json_boolean(cold->erasure_pending));
    if (!good) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static void cold_print_count(struct cli_context *ctx, uint64_t count, const char *label)
{
    char text[32];
    if (count > 0) {
        io_printf(&ctx->io, ", %s %s", group_digits(count, text), label);
    }
}

static void cold_print(struct cli_context *ctx, const meshsync_cold_status *cold, const char *url,
                       const char *cause)
{
    char text[3][32];
    io_printf(&ctx->io, "cold tier: %s, %s content%s (%s) in %s object%s",
              cold_state_name(cold->state), group_digits(cold->count, text[0]),
              plural_s(cold->count), show_bytes(cold->bytes, text[1]),
              group_digits(cold->object_count, text[2]), plural_s(cold->object_count));
    io_text(&ctx->io, url[0] != '\0' ? " at " : "");
    print_bytes(ctx, meshsync_bytes_of(url));
    cold_print_count(ctx, cold->pending_count, "to upload");
    cold_print_count(ctx, cold->damaged_count, "damaged");
    cold_print_count(ctx, cold->unreferenced_count, "unreferenced");
    io_text(&ctx->io, cold->erasure_pending != 0 ? ", an erasure is pending" : "");
    io_text(&ctx->io, cause[0] != '\0' ? "; " : "");
    print_bytes(ctx, meshsync_bytes_of(cause));
    io_text(&ctx->io, "\n");
}

bool cold_summary(struct cli_context *ctx, meshsync_space *space, const char *indent,
                  json_t *object)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_cold_status cold = {.size = sizeof cold};
    char url[COLD_URL_BYTES];
    if (meshsync_cold_get_status(space, &cold, &error) != MESHSYNC_OK ||
        cold_location_read(ctx->dir, url, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "cannot read the cold tier of '%s': %s", meshsync_space_name(space),
                 error.message);
        return true;
    }
    if (!cold_is_in_use(&cold, ctx->dir)) {
        return true;
    }
    const char *cause = cold.state > MESHSYNC_COLD_DETACHED ? cold.error.message
                        : url[0] == '\0' ? "set its URL with 'meshnode init --cold-tier URL'"
                                         : "'meshnode run' is not running";
    if (ctx->json) {
        return json_put(object, "cold", cold_json(&cold, url, cause));
    }
    io_text(&ctx->io, indent);
    cold_print(ctx, &cold, url, cause);
    return true;
}

int cmd_content_flush(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    struct progress progress;
    int code = progress_begin(&progress, ctx, "uploading");
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_cold_flush(space, progress_options(&progress), &error);
    progress_clear(&progress);
    if (status == MESHSYNC_E_STATE && !cold_location_exists(ctx->dir)) {
        return cli_fail(ctx, status,
                        "this node has no cold tier; set one with 'meshnode run --cold-tier URL'");
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    json_t *line = json_object();
    const bool good =
        cold_summary(ctx, space, "", line) && (!ctx->json || json_line(ctx, json_incref(line)));
    json_decref(line);
    return good ? CLI_EXIT_DONE : no_memory(ctx);
}
