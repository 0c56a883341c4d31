/* SPDX-License-Identifier: Apache-2.0 */
/* The 'space create', 'list', 'info', 'join' and 'leave' commands. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "alarms.h"
#include "audit/tokens.h"
#include "commands.h"
#include "commands/access.h"
#include "commands/pasted_ticket.h"
#include "commands/space_storage.h"
#include "connect/letters_erase.h"
#include "connect/service.h"
#include "init_rollback.h"
#include "input.h"
#include "lookup.h"
#include "print.h"
#include "share/base.h"
#include "values/values.h"

static json_t *space_json(const meshsync_space_info *info)
{
    json_t *line = json_object();
    bool good = json_put(line, "name", json_string(info->name)) &&
                json_put(line, "id", json_of_hex(info->id, sizeof info->id)) &&
                json_put(line, "founder", json_of_hex(info->founder, sizeof info->founder)) &&
                json_put(line, "changes", json_of_u64(info->changes)) &&
                json_put(line, "entries", json_of_u64(info->entries)) &&
                json_put(line, "tips", json_of_u64(info->tips)) &&
                json_put(line, "heads", json_of_u64(info->heads)) &&
                json_put(line, "members", json_of_u64(info->members)) &&
                json_put(line, "joined", json_boolean(info->joined != 0)) &&
                json_put(line, "left", json_boolean(info->left != 0)) &&
                (info->label[0] == '\0' || json_put(line, "label", json_string(info->label))) &&
                json_put(line, "space_version", json_of_u64(info->space_version));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static int space_get_info(struct cli_context *ctx, meshsync_space *space, meshsync_space_info *info)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    *info = (meshsync_space_info){.size = sizeof *info};
    meshsync_status status = meshsync_space_get_info(space, info, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* Prints the result of 'space create' or 'space join', including whether a new node was created. A
 * new node may be a surprise, for example if the disk with the existing node is not mounted. `key`
 * is the recovery key, or "" if there is none. */
static int space_print_result(struct cli_context *ctx, meshsync_space *space, const char *verb,
                              const char *key, const char *warning)
{
    meshsync_space_info info;
    int code = space_get_info(ctx, space, &info);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const bool has_role =
        ctx->command->handler == cmd_space_join && info.rights != 0 && info.space_version >= 2;
    if (!ctx->json) {
        if (ctx->created) {
            const bool kept = creation_kept_key(ctx);
            io_errf(&ctx->io, "meshnode: there was no %s in '%s': a new one was created%s\n",
                    kept ? "store" : "node", ctx->dir, kept ? " for the existing identity" : "");
        }
        io_printf(&ctx->io, "%s space '", verb);
        print_bytes(ctx, meshsync_bytes_of(info.name));
        io_text(&ctx->io, "', id ");
        print_hex(ctx, info.id, sizeof info.id);
        io_text(&ctx->io, "\n");
        if (has_role) {
            io_printf(&ctx->io, "%s the role %s\n",
                      info.joined != 0 ? "this device keeps" : "the ticket gives",
                      role_name(info.rights));
        }
        meshsync_refusal refusal = {.size = sizeof refusal};
        if (info.label[0] != '\0' && meshsync_space_refusal(space, &refusal, NULL) == MESHSYNC_OK &&
            refusal.reason != MESHSYNC_REFUSAL_NONE) {
            io_printf(&ctx->io, "%s\n", refusal.message);
        }
        if (key[0] != '\0') {
            io_printf(&ctx->io,
                      "\nrecovery key, shown only now:\n\n    %s\n\nWrite it down and keep it off "
                      "your devices. If this device is lost or stolen, the\nkey lets 'meshnode "
                      "access recover' make another device the founder.\nAnyone who has the key "
                      "has full control of the space.\n",
                      key);
        }
        if (warning != NULL) {
            cli_warn(ctx, "%s", warning);
        }
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "name", json_string(info.name)) ||
        !json_put(line, "id", json_of_hex(info.id, sizeof info.id)) ||
        (info.label[0] != '\0' && !json_put(line, "label", json_string(info.label))) ||
        (has_role && !json_put(line, "role", json_string(role_name(info.rights)))) ||
        (ctx->created && !json_put(line, "new_node", json_true())) ||
        (warning != NULL && !json_put(line, "warning", json_string(warning))) ||
        (key[0] != '\0' && !json_put(line, "recovery_key", json_string(key)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Removes a new space whose recovery key could not be printed. `changes` is its number of changes
 * right after creation. */
static int space_roll_back(struct cli_context *ctx, meshsync_space *space, const char *name,
                           uint64_t changes)
{
    meshsync_space_info info = {.size = sizeof info};
    /* Keep the space if another client of the running node has written to it since. */
    if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.changes == changes &&
        meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, NULL) == MESHSYNC_OK) {
        return cli_fail(ctx, MESHSYNC_E_IO,
                        "the recovery key could not be printed, so space '%s' was not created",
                        name);
    }
    return cli_fail(ctx, MESHSYNC_E_IO,
                    "space '%s' was created and is kept, but its recovery key could not be printed "
                    "and is lost; 'meshnode space leave %s --erase' removes the space",
                    name, name);
}

int cmd_space_create(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *version = cli_text(&ctx->args, CLI_OPT_SPACE_VERSION);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_space_plan plan = {.size = sizeof plan,
                                .label = cli_text(&ctx->args, CLI_OPT_REQUIRE_LABEL),
                                .compactable = cli_given(&ctx->args, CLI_OPT_COMPACTABLE) ? 1 : 0};
    char key[MESHSYNC_RECOVERY_KEY_BYTES] = "";
    if (version != NULL && (!parse_u64(version, UINT8_MAX, &plan.version) || plan.version == 0)) {
        return cli_usage(ctx, "--version takes 2, 3 or 4, not '%.80s'", version);
    }
    meshsync_status status =
        meshsync_space_create_with(ctx->node, argv[0], &plan, key, &space, &error);
    if (status == MESHSYNC_E_EXISTS) {
        return cli_fail(ctx, status, "a space named '%s' already exists here; choose another name",
                        argv[0]);
    }
    meshsync_space_info info = {.size = sizeof info};
    int code =
        status == MESHSYNC_OK ? space_get_info(ctx, space, &info) : cli_error(ctx, status, &error);
    if (code == CLI_EXIT_DONE) {
        code = space_print_result(ctx, space, "created", key, NULL);
    }
    if (code == CLI_EXIT_DONE && !ctx->json && plan.version == 2 && plan.compactable == 0) {
        io_text(&ctx->io, "\nThe space keeps all history forever. To allow compaction, create it "
                          "with --compactable.\n");
    }
    if (code == CLI_EXIT_DONE && key[0] != '\0' && !io_deliver(&ctx->io)) {
        code = space_roll_back(ctx, space, argv[0], info.changes);
    }
    explicit_bzero(key, sizeof key); /* The key is secret. */
    return code;
}

int cmd_space_list(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    for (uint32_t i = 0;; i++) {
        meshsync_space *space = NULL;
        meshsync_status status = meshsync_space_at(ctx->node, i, &space);
        if (status == MESHSYNC_E_END) {
            return CLI_EXIT_DONE;
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, NULL);
        }
        meshsync_space_info info;
        int code = space_get_info(ctx, space, &info);
        if (code != CLI_EXIT_DONE) {
            return code;
        }
        if (ctx->json && !json_line(ctx, space_json(&info))) {
            return no_memory(ctx);
        }
        if (!ctx->json) {
            print_bytes(ctx, meshsync_bytes_of(info.name));
            io_printf(&ctx->io,
                      ": %" PRIu64 " change%s, %" PRIu64 " %s, %" PRIu64 " member%s%s%s%s%s\n",
                      info.changes, plural_s(info.changes), info.entries,
                      entries_noun(info.entries), info.members, plural_s(info.members),
                      info.label[0] != '\0' ? ", requires the label " : "", info.label,
                      info.joined ? "" : ", not admitted yet", info.left ? ", left" : "");
        }
    }
}

static void space_print(struct cli_context *ctx, const meshsync_space_info *info)
{
    io_printf(&ctx->io, "name     %s%s%s\nid       ", info->name,
              info->joined ? "" : " (not admitted yet)", info->left ? " (left)" : "");
    print_hex(ctx, info->id, sizeof info->id);
    io_text(&ctx->io, "\nfounder  ");
    print_hex(ctx, info->founder, sizeof info->founder);
    io_printf(&ctx->io,
              "\nchanges  %" PRIu64 "\nentries  %" PRIu64 "\nmembers  %" PRIu64
              "\ntips     %" PRIu64 "\nheads    %" PRIu64 "\nkind     version %" PRIu64 "\n",
              info->changes, info->entries, info->members, info->tips, info->heads,
              info->space_version);
    if (info->rights != 0) {
        io_printf(&ctx->io, "role     %s\n", role_name(info->rights));
    }
    if (info->label[0] != '\0') {
        io_printf(&ctx->io, "label    %s\n", info->label);
    }
}

int cmd_space_info(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    meshsync_space_info info;
    int code = find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE) {
        code = space_get_info(ctx, space, &info);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!ctx->json) {
        space_print(ctx, &info);
        return CLI_EXIT_DONE;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_token token = {.len = 0};
    meshsync_status status = meshsync_space_version(space, &token, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    json_t *line = space_json(&info);
    if (line == NULL || !json_put(line, "version", json_of_token(&token))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_space_join(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    char *text = NULL;
    size_t len = 0;
    int code = CLI_EXIT_DONE;
    if (strcmp(argv[0], "-") == 0) {
        code = read_text(ctx, PASTED_TICKET_BYTES_MAX, &text, &len);
    }
    meshsync_queue *alarms = NULL;
    code = code == CLI_EXIT_DONE ? alarms_begin(ctx, &alarms) : code;
    if (code == CLI_EXIT_DONE) {
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_space *space = NULL;
        const meshsync_status status =
            space_join_pasted(ctx->node, text != NULL ? text : argv[0],
                              cli_text(&ctx->args, CLI_OPT_AS), &space, &error);
        const char *warning =
            status == MESHSYNC_OK && !space_storage_exists(space) &&
                    pasted_ticket_lacks_address(text != NULL ? text : argv[0])
                ? "the ticket has no address: unless this node already reaches a member, "
                  "use 'meshnode peer add ADDR:PORT', or run it with --peer or --lan"
                : NULL;
        code = status == MESHSYNC_OK ? space_print_result(ctx, space, "joined", "", warning)
                                     : cli_error(ctx, status, &error);
    }
    free(text);
    return alarms_end(ctx, alarms, code);
}

static meshsync_status space_note_session(const meshsync_contact *contact, void *user)
{
    *(bool *)user |= contact->session_ms != 0;
    return MESHSYNC_OK;
}

/* True if going online would sync nothing but the space's own values. */
static bool space_stands_alone(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_folder_info folder = {.size = sizeof folder};
    meshsync_space *other = NULL;
    return meshsync_space_at(ctx->node, 1, &other) == MESHSYNC_E_END &&
           meshsync_folder_at(space, 0, &folder, NULL) == MESHSYNC_E_END;
}

/* Starts a stopped node so that it can announce its departure, without publishing the writes that
 * the user is discarding. */
static void space_connect_to_depart(struct cli_context *ctx, meshsync_space *space)
{
    enum { CONNECT_MS = 3000 };
    meshsync_space_relay relay = {.size = sizeof relay};
    bool met = false;
    if (meshsync_space_relay_get(space, &relay, NULL) == MESHSYNC_OK && relay.unsent_changes == 0 &&
        relay.unsent_files == 0) {
        (void)!meshsync_node_start(ctx->node, NULL); /* Leaving needs no network. */
    } else if (meshsync_contact_list(space, space_note_session, &met, NULL) == MESHSYNC_OK && met &&
               meshsync_node_meter(ctx->node, MESHSYNC_METERED_NOTES, NULL) == MESHSYNC_OK &&
               meshsync_node_start(ctx->node, NULL) == MESHSYNC_OK &&
               meshsync_wait_changes(space, NULL, 1, NULL, CONNECT_MS, NULL) == MESHSYNC_OK) {
        /* The metered node has sent no change, so the peer already had them all. */
        (void)!meshsync_node_meter(ctx->node, MESHSYNC_METERED_NOT, NULL);
    }
}

/* A stopped node goes online to deliver data. To announce its departure, it does so only if it
 * erases the space, and if that syncs nothing else. */
static meshsync_status space_leave(struct cli_context *ctx, meshsync_space *space, bool erase,
                                   meshsync_error *error)
{
    meshsync_space_info info = {.size = sizeof info};
    const meshsync_leave what = erase ? MESHSYNC_LEAVE_ERASE : MESHSYNC_LEAVE_KEEP;
    const bool may_start = !ctx->running && !ctx->beside &&
                           meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK &&
                           info.left == 0;
    const bool departs =
        erase && may_start && info.space_version >= 2 && space_stands_alone(ctx, space);
    if (cli_given(&ctx->args, CLI_OPT_FORCE_DISCARD)) {
        if (departs) {
            space_connect_to_depart(ctx, space);
        }
        return meshsync_space_leave(space, erase ? MESHSYNC_LEAVE_DISCARD : MESHSYNC_LEAVE_DETACH,
                                    error);
    }
    if (!departs) {
        const meshsync_status status = meshsync_space_leave(space, what, error);
        if (status == MESHSYNC_OK || !may_start ||
            meshsync_error_reason(error) != MESHSYNC_REASON_ONLY_COPY) {
            return status;
        }
    }
    if (info.members > 1 || info.joined == 0) {
        (void)!meshsync_node_start(ctx->node, NULL); /* The library refuses if that matters. */
    }
    return meshsync_space_leave(space, what, error);
}

int cmd_space_leave(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    const bool erase = cli_given(&ctx->args, CLI_OPT_ERASE);
    uint32_t erased = 0;
    /* After an interrupted attempt, a missing space does not mean that its files are gone. */
    if (erase && meshsync_space_find(ctx->node, argv[0], &space, NULL) == MESHSYNC_E_NOT_FOUND &&
        meshsync_cold_count_erased_spaces(ctx->node, &erased, NULL) == MESHSYNC_OK && erased > 0) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "there is no space '%s' on this node, but the cold tier still has objects "
                        "of an erased space; run this node until 'meshnode doctor' no longer "
                        "reports them",
                        argv[0]);
    }
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    tokens_migrate(ctx->node);
    meshsync_error error = {.status = MESHSYNC_OK};
    uint8_t id[MESHSYNC_SPACE_ID_BYTES] = {0};
    if (meshsync_space_id(space) != NULL) {
        memcpy(id, meshsync_space_id(space), sizeof id);
    }
    meshsync_status status = space_leave(ctx, space, erase, &error);
    if (status != MESHSYNC_OK && !erase &&
        meshsync_error_reason(&error) == MESHSYNC_REASON_ONLY_COPY) {
        return cli_fail_because(ctx, status, MESHSYNC_REASON_ONLY_COPY,
                                "%s; to leave anyway, add --force", error.message);
    }
    if (status != MESHSYNC_OK) {
        return only_copy_error(ctx, status, &error);
    }
    connectors_check_spaces();
    status = base_discard(ctx->node, id, &error);
    code = status == MESHSYNC_OK ? letters_erase(ctx) : cli_error(ctx, status, &error);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "left space '%s'; its data %s\n", argv[0],
                  erase ? "is erased here" : "stays readable here");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "name", json_string(argv[0])) ||
        !json_put(line, "erased", json_boolean(erase))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}
