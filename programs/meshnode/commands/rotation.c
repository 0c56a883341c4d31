/* SPDX-License-Identifier: Apache-2.0 */
/* The 'key rotate' and 'key discard' commands. */
#include "commands/rotation.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "audit/audit.h"
#include "commands.h"
#include "daemon/daemon.h"
#include "doctor/findings.h"
#include "print.h"
#include "secret/unlock.h"
#include "values/values.h"

enum { ROTATION_DIGITS_MIN = 8, ROTATION_DIGITS_MAX = 2 * MESHSYNC_NODE_ID_BYTES };

const char *rotation_advice(const meshsync_rotation_step *step)
{
    switch (step->action) {
    case MESHSYNC_ROTATION_RECOVER: return "run this here, with the recovery key as its input";
    case MESHSYNC_ROTATION_UPGRADE:
        return "the founder must upgrade the space before a key can be revoked";
    case MESHSYNC_ROTATION_IMPOSSIBLE:
        return "the space has no recovery key, so the founder's old key stays valid";
    default: return "after this node has synced, an administrator who outranks it must run";
    }
}

/* The new id is shortened on purpose. A prefix matches only once the administrator has the old
 * key's last change, so the command cannot exclude unsent writes. */
char *rotation_command(const meshsync_space_info *info, const meshsync_rotation_step *step,
                       const uint8_t id[MESHSYNC_NODE_ID_BYTES])
{
    static const char *const names[] = {[MESHSYNC_ROTATION_REPLACE] = "access replace",
                                        [MESHSYNC_ROTATION_REVOKE] = "access revoke",
                                        [MESHSYNC_ROTATION_RECOVER] = "access recover",
                                        [MESHSYNC_ROTATION_UPGRADE] = "space upgrade"};
    char hex[ROTATION_DIGITS_MAX + 1];
    char *text = NULL;
    size_t len = 0;
    if (step->action == MESHSYNC_ROTATION_IMPOSSIBLE) {
        return strdup("");
    }
    FILE *out = open_memstream(&text, &len);
    if (out == NULL) {
        return NULL;
    }
    (void)fprintf(out, "meshnode %s ", names[step->action]);
    finding_quote(out, info->name);
    if (step->action != MESHSYNC_ROTATION_UPGRADE) {
        meshsync_hex_format(step->old_device, 8, hex);
        (void)fprintf(out, " %s", hex);
    }
    if (step->action == MESHSYNC_ROTATION_REPLACE) {
        meshsync_hex_format(id, 8, hex);
        (void)fprintf(out, " %s%s%s", hex, info->label[0] != '\0' ? " --label " : "", info->label);
    }
    if (fclose(out) != 0) {
        free(text);
        return NULL;
    }
    return text;
}

static int rotation_fail(struct cli_context *ctx, meshsync_status status,
                         const meshsync_error *error)
{
    return status == MESHSYNC_E_STORE_LOCKED
               ? cli_fail(ctx, status, "the node in '%s' is in use; stop it first", ctx->dir)
               : cli_error(ctx, status, error);
}

static meshsync_status rotation_open(struct cli_context *ctx, int32_t mode, meshsync_error *error)
{
    meshsync_options options;
    cli_node_options(ctx, &options);
    options.create = 0;
    options.mode = mode;
    return cli_node_open(&options, &ctx->node, error);
}

static void rotation_close(struct cli_context *ctx)
{
    (void)meshsync_node_close(ctx->node); /* Everything is durable already. */
    ctx->node = NULL;
}

static meshsync_status rotation_read_id(struct cli_context *ctx, char hex[ROTATION_DIGITS_MAX + 1],
                                        meshsync_error *error)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    meshsync_status status = rotation_open(ctx, MESHSYNC_MODE_READ, error);
    status = status == MESHSYNC_OK ? meshsync_node_id(ctx->node, id) : status;
    rotation_close(ctx);
    meshsync_hex_format(id, sizeof id, hex);
    return status;
}

static meshsync_rotate rotation_when(const struct cli_context *ctx)
{
    return cli_given(&ctx->args, CLI_OPT_ANYWAY) ? MESHSYNC_ROTATE_ANYWAY : MESHSYNC_ROTATE_IF_SAFE;
}

/* Prints the steps that remain in a space, or appends them to `steps`. */
static int rotation_report_space(struct cli_context *ctx, meshsync_space *space, const uint8_t *id,
                                 json_t *steps)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_rotation_step step = {.size = sizeof step};
    meshsync_status status = meshsync_space_get_info(space, &info, &error);
    for (uint32_t i = 0;
         status == MESHSYNC_OK &&
         (status = meshsync_rotation_step_at(space, i, &step, &error)) == MESHSYNC_OK;
         i++) {
        char *command = rotation_command(&info, &step, id);
        bool good = command != NULL;
        if (good && ctx->json) {
            good = json_array_append_new(
                       steps, json_pack("{s:s,s:o,s:s,s:s?}", "space", info.name, "old",
                                        json_of_hex(step.old_device, sizeof step.old_device),
                                        "advice", rotation_advice(&step), "command",
                                        command[0] != '\0' ? command : NULL)) == 0;
        } else if (good) {
            print_bytes(ctx, meshsync_bytes_of(info.name));
            io_printf(&ctx->io, command[0] != '\0' ? ": %s:\n    %s\n" : ": %s%s\n",
                      rotation_advice(&step), command);
        }
        free(command);
        if (!good) {
            return no_memory(ctx);
        }
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int rotation_report(struct cli_context *ctx, const char *old)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char hex[ROTATION_DIGITS_MAX + 1];
    meshsync_space *space = NULL;
    json_t *steps = json_array();
    int code = CLI_EXIT_DONE;
    (void)meshsync_node_id(ctx->node, id); /* Cannot fail on an open node. */
    meshsync_hex_format(id, sizeof id, hex);
    if (!ctx->json) {
        io_printf(&ctx->io, "old id  %s\nnew id  %s\n", old, hex);
    }
    for (uint32_t i = 0;
         code == CLI_EXIT_DONE && meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        code = rotation_report_space(ctx, space, id, steps);
    }
    if (code == CLI_EXIT_DONE && ctx->json &&
        !json_line(ctx, json_pack("{s:s,s:s,s:O}", "id", hex, "previous", old, "steps", steps))) {
        code = no_memory(ctx);
    }
    json_decref(steps);
    return code;
}

int cmd_key_rotate(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    char old[ROTATION_DIGITS_MAX + 1];
    (void)argc;
    (void)argv;
    cli_node_options(ctx, &options);
    meshsync_status status = rotation_read_id(ctx, old, &error);
    status =
        status == MESHSYNC_OK ? meshsync_key_rotate(&options, rotation_when(ctx), &error) : status;
    if (status != MESHSYNC_OK) {
        return rotation_fail(ctx, status, &error);
    }
    status = rotation_open(ctx, MESHSYNC_MODE_WRITE, &error);
    if (status != MESHSYNC_OK) {
        return cli_fail(ctx, status,
                        "the key was rotated, and 'meshnode doctor' lists the remaining steps; "
                        "cannot list them now: %s",
                        error.message);
    }
    audit_direct(ctx, CLI_EXIT_DONE);
    const int code = rotation_report(ctx, old);
    rotation_close(ctx);
    return code;
}

int cmd_key_discard(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    uint32_t count = 0;
    (void)argc;
    (void)argv;
    cli_node_options(ctx, &options);
    const meshsync_status status =
        meshsync_key_discard(&options, rotation_when(ctx), &count, &error);
    if (status != MESHSYNC_OK) {
        return rotation_fail(ctx, status, &error);
    }
    if (rotation_open(ctx, MESHSYNC_MODE_WRITE, &error) == MESHSYNC_OK) {
        audit_direct(ctx, CLI_EXIT_DONE);
    } else {
        cli_warn(ctx, "cannot write the audit log: %s", error.message);
    }
    rotation_close(ctx);
    if (!ctx->json) {
        io_printf(&ctx->io, "discarded %u old key%s\n", (unsigned)count, plural_s(count));
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, json_pack("{s:i}", "discarded", (int)count)) ? CLI_EXIT_DONE
                                                                       : no_memory(ctx);
}

/* Returns the number of items in the list that are a prefix of `id`, or -1 if it is malformed. */
static int rotation_matches(const char *ids, const char *id)
{
    int count = 0;
    do {
        const size_t len = strspn(ids, "0123456789abcdefABCDEF");
        if (len < ROTATION_DIGITS_MIN || len > ROTATION_DIGITS_MAX) {
            return -1;
        }
        count += strncasecmp(ids, id, len) == 0 ? 1 : 0;
        ids += len + strspn(ids + len, ", ");
    } while (*ids != '\0');
    return count;
}

bool rotation_ids_valid(const char *ids)
{
    return rotation_matches(ids, "") == 0;
}

int rotation_at_start(struct cli_context *ctx, const char *ids)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    char old[ROTATION_DIGITS_MAX + 1];
    meshsync_status status = rotation_read_id(ctx, old, &error);
    if (status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_OK && rotation_matches(ids, old) <= 0)) {
        return CLI_EXIT_DONE;
    }
    cli_node_options(ctx, &options);
    status = status == MESHSYNC_OK ? meshsync_key_rotate(&options, MESHSYNC_ROTATE_IF_SAFE, &error)
                                   : status;
    if (status == MESHSYNC_E_STATE) {
        return cli_fail(ctx, status, "%s with 'meshnode key rotate --anyway'", error.message);
    }
    if (status != MESHSYNC_OK) {
        return rotation_fail(ctx, status, &error);
    }
    audit_record(
        &(struct audit_access){.kind = AUDIT_ADMIN, .command = "key rotate", .detail = old});
    daemon_log(MESHSYNC_LOG_WARN, "config",
               "rotated the key %.16s; 'meshnode doctor' lists the remaining steps", old);
    return CLI_EXIT_DONE;
}
