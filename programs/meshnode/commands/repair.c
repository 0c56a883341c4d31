/* SPDX-License-Identifier: Apache-2.0 */
/* The 'repair' command, which salvages a damaged journal, or moves a damaged store aside. */
#include <limits.h>
#include <stdio.h>

#include "audit/local.h"
#include "commands.h"
#include "print.h"
#include "remedies.h"
#include "secret/unlock.h"
#include "values/values.h"

/* Verifies all spaces. Only E_STORE_CORRUPT shows damage, and only MESHSYNC_OK its absence. */
static meshsync_status repair_verify(meshsync_node *node, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        meshsync_space *space = NULL;
        meshsync_verify_report report = {.size = sizeof report};
        status = meshsync_space_at(node, i, &space);
        if (status == MESHSYNC_OK) {
            status = meshsync_space_verify(space, &report, error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* The content stores still have the settings of the folders. */
static meshsync_status repair_folders(struct cli_context *ctx, meshsync_error *error)
{
    char path[PATH_MAX + sizeof "/folders"];
    (void)snprintf(path, sizeof path, "%s/folders", ctx->dir);
    const meshsync_status status = meshsync_set_aside(path, error);
    if (status == MESHSYNC_OK) {
        cli_warn(ctx, "the damaged index of synced folders was moved aside; resume each folder "
                      "that 'meshnode folder status' lists with 'meshnode folder add'");
    }
    return status;
}

static meshsync_status repair_mailboxes(struct cli_context *ctx, meshsync_node *node,
                                        uint32_t *repaired, meshsync_error *error)
{
    int32_t rebuilt = 0;
    const meshsync_status status = meshsync_mailbox_repair(node, &rebuilt, error);
    if (rebuilt != 0) {
        *repaired += 1;
        cli_warn(ctx, "the damaged index of the mailboxes was rebuilt, and the members upload what "
                      "is missing; check the names and quotas with 'meshnode relay list', create "
                      "any lost mailbox again, and have an administrator add its ticket");
    }
    return status;
}

/* Opens the node. Salvages its journal first if that is, or has been, damaged. */
static meshsync_status repair_open(const meshsync_options *options, meshsync_node **node,
                                   meshsync_journal_damage *damage, meshsync_error *error)
{
    meshsync_error why = {.status = MESHSYNC_OK};
    meshsync_status status = cli_node_open(options, node, error);
    status = status == MESHSYNC_OK ? meshsync_node_journal_damage(*node, damage, error) : status;
    if (status != MESHSYNC_E_STORE_CORRUPT && damage->message[0] == '\0') {
        return status;
    }
    if (*node != NULL) {
        (void)meshsync_node_close(*node); /* Any write is already durable. */
        *node = NULL;
    }
    const meshsync_status salvaged = meshsync_salvage(options, damage, &why);
    if (salvaged != MESHSYNC_OK && salvaged != status) {
        *error = why;
    }
    return salvaged == MESHSYNC_OK ? cli_node_open(options, node, error) : salvaged;
}

static int repair_print_salvage(struct cli_context *ctx, const meshsync_journal_damage *damage)
{
    if (!ctx->json) {
        io_printf(&ctx->io, "salvaged %s: %s\n", ctx->dir, damage->message);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_pack(
        "{s:o,s:I,s:I}", "salvaged", json_of_bytes(meshsync_bytes_of(ctx->dir)), "lost_commits",
        (json_int_t)damage->lost_count, "corrected_commits", (json_int_t)damage->corrected_count);
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_repair(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    meshsync_node *node = NULL;
    cli_node_options(ctx, &options);
    options.create = 0;
    meshsync_journal_damage damage = {.size = sizeof damage};
    meshsync_status status = repair_open(&options, &node, &damage, &error);
    status = status == MESHSYNC_OK ? repair_verify(node, &error) : status;
    bool sound = status == MESHSYNC_OK;
    uint32_t discarded = 0;
    if (sound) {
        status = local_repair(ctx, node, &discarded, &error);
        sound = status == MESHSYNC_OK;
    }
    if (node != NULL) {
        meshsync_error why = {.status = MESHSYNC_OK};
        meshsync_error cause = {.status = MESHSYNC_OK};
        const meshsync_status mailboxes = repair_mailboxes(ctx, node, &discarded, &cause);
        meshsync_status folders = meshsync_folder_verify(node, &why);
        (void)meshsync_node_close(node); /* Any write is already durable. */
        if (folders == MESHSYNC_E_STORE_CORRUPT) {
            folders = repair_folders(ctx, &why);
            discarded += 1;
        }
        if (mailboxes != MESHSYNC_OK && sound) {
            return cli_error(ctx, mailboxes, &cause);
        }
        if (folders != MESHSYNC_OK && sound) {
            return cli_error(ctx, folders, &why);
        }
    }
    if (sound && damage.message[0] != '\0') {
        return repair_print_salvage(ctx, &damage);
    }
    if (sound) {
        return print_result(ctx, "sound", ctx->dir,
                            discarded > 0 ? "the replicated data is intact in"
                                          : "nothing to repair in");
    }
    /* Do not repair if the key file is damaged or missing. That error has the same status as a
     * damaged store, but moving the store aside would not fix it. */
    if (status != MESHSYNC_OK &&
        (status != MESHSYNC_E_STORE_CORRUPT ||
         meshsync_error_reason(&error) == MESHSYNC_REASON_KEY_FILE_DAMAGED)) {
        return cli_error(ctx, status, &error);
    }
    status = meshsync_set_aside(ctx->dir, &error);
    return status == MESHSYNC_OK
               ? print_result(
                     ctx, "aside", ctx->dir,
                     "rejoin each space with 'space join'; the damaged store was moved aside in")
               : cli_error(ctx, status, &error);
}
