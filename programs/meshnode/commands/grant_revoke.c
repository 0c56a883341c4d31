/* SPDX-License-Identifier: Apache-2.0 */
/* The 'access grant', 'revoke', 'replace', 'recover' and 'log' commands, which make and list access
 * decisions in a version 2 space. */
#include <stdlib.h>
#include <string.h>

#include "alarms.h"
#include "commands.h"
#include "commands/access.h"
#include "commands/open_tickets.h"
#include "commands/space_storage.h"
#include "input.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

enum {
    GRANT_LEVEL_DEFAULT = 2,      /* Default administrator level. */
    GRANT_KEY_BYTES_MAX = 4096,   /* Size limit of the input that holds a recovery key. */
    GRANT_LOG_LINES_MAX = 1000000 /* Maximum number of decisions that 'access log' lists. */
};

static const struct {
    const char *name;
    uint64_t rights;
} grant_roles[] = {{"reader", MESHSYNC_ROLE_READER},
                   {"writer", MESHSYNC_ROLE_WRITER},
                   {"pusher", ROLE_PUSHER},
                   {"member", MESHSYNC_ROLE_MEMBER},
                   /* The spelling of API tokens. Output uses the first name of a role. */
                   {"read", MESHSYNC_ROLE_READER},
                   {"write", MESHSYNC_ROLE_WRITER}};
enum { GRANT_ROLES_COUNT = sizeof grant_roles / sizeof grant_roles[0] };

uint64_t role_by_name(const char *name)
{
    for (size_t i = 0; i < GRANT_ROLES_COUNT; i++) {
        if (strcmp(grant_roles[i].name, name) == 0) {
            return grant_roles[i].rights;
        }
    }
    return 0;
}

const char *role_name(uint64_t rights)
{
    for (size_t i = 0; i < GRANT_ROLES_COUNT; i++) {
        if (grant_roles[i].rights == (rights & MESHSYNC_ROLE_MEMBER)) {
            return grant_roles[i].name;
        }
    }
    return "some rights";
}

static const char *grant_role_phrase(uint64_t rights)
{
    return (rights & MESHSYNC_ACTION_SIGN) != 0 ? "a signer"
           : rights == MESHSYNC_ROLE_READER     ? "a reader"
           : rights == MESHSYNC_ROLE_WRITER     ? "a writer"
           : rights == ROLE_PUSHER              ? "a pusher"
                                                : "a member";
}

uint64_t decision_flags(const struct cli_context *ctx)
{
    const struct cli_args *args = &ctx->args;
    return (ctx->running ? 0u : MESHSYNC_REVOKE_START) |
           (cli_given(args, CLI_OPT_OFFLINE) ? MESHSYNC_REVOKE_OFFLINE : 0u) |
           (cli_given(args, CLI_OPT_STOLEN) ? MESHSYNC_REVOKE_STOLEN : 0u) |
           (cli_given(args, CLI_OPT_WITH_INVITED) ? MESHSYNC_REVOKE_INVITED : 0u) |
           (cli_given(args, CLI_OPT_KEEP_TICKETS) ? MESHSYNC_REVOKE_KEEP_TICKETS : 0u) |
           (cli_given(args, CLI_OPT_WITHDRAW_TICKETS) ? MESHSYNC_REVOKE_ALL_TICKETS : 0u);
}

/* Looks up the space and the device given as the first two arguments. */
static int grant_find(struct cli_context *ctx, char **argv, meshsync_space **space,
                      uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    int code = find_space(ctx, argv[0], space);
    return code == CLI_EXIT_DONE ? access_find_device(ctx, *space, argv[1], device) : code;
}

static meshsync_status grant_explain(meshsync_space *space, const uint8_t *device,
                                     meshsync_access *access, meshsync_error *error)
{
    const meshsync_access_question question = {
        .size = sizeof question, .device = device, .action = MESHSYNC_ACTION_READ};
    *access = (meshsync_access){.size = sizeof *access};
    return meshsync_access_explain(space, &question, access, error);
}

/* ---- access grant ---- */

static int grant_read_options(struct cli_context *ctx, const char *role, meshsync_grant *grant)
{
    const char *level = cli_text(&ctx->args, CLI_OPT_LEVEL);
    const bool admin = strcmp(role, "admin") == 0;
    grant->rights = admin                         ? MESHSYNC_ROLE_MEMBER
                    : strcmp(role, "signer") == 0 ? MESHSYNC_ACTION_SIGN
                                                  : role_by_name(role);
    grant->level = admin ? GRANT_LEVEL_DEFAULT : 0;
    if (grant->rights == 0) {
        return cli_usage(
            ctx, "unknown role '%.80s': expected reader, writer, pusher, member, admin or signer",
            role);
    }
    if (level != NULL && !admin) {
        return cli_usage(ctx, "--level applies only to the admin role");
    }
    if (level != NULL && (!parse_u64(level, MESHSYNC_LEVEL_MAX, &grant->level) ||
                          grant->level < GRANT_LEVEL_DEFAULT)) {
        return cli_usage(ctx, "--level takes 2 to %d, not '%.80s'", MESHSYNC_LEVEL_MAX, level);
    }
    return CLI_EXIT_DONE;
}

/* True if `key` came from `old` by rotations. */
static bool grant_succeeds(meshsync_space *space, const uint8_t *key, const uint8_t *old)
{
    uint8_t earlier[MESHSYNC_NODE_ID_BYTES];
    for (uint32_t age = 0;
         meshsync_access_previous_at(space, key, age, earlier, NULL) == MESHSYNC_OK; age++) {
        if (memcmp(earlier, old, sizeof earlier) == 0) {
            return true;
        }
    }
    return false;
}

/* A decision spares a later key that an administrator has confirmed, and gives rights only to one
 * key. This names the valid keys that it did not cover, apart from `kept`, which may be NULL. */
static void grant_warn_of_keys(struct cli_context *ctx, meshsync_space *space, const uint8_t *key,
                               const uint8_t *kept)
{
    uint8_t other[MESHSYNC_NODE_ID_BYTES] = {0};
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    while (meshsync_access_next_key(space, key, other, NULL) == MESHSYNC_OK) {
        if (kept == NULL || memcmp(other, kept, sizeof other) != 0) {
            const bool later = grant_succeeds(space, other, key);
            meshsync_hex_format(other, sizeof other, id);
            cli_warn(ctx,
                     "the device has rotated its key, and its %s key %.16s keeps its rights; use "
                     "'access revoke' or 'access grant' on that key to decide about it",
                     later ? "later" : "earlier", id);
        }
    }
}

/* The space's id fixes its recovery key, so no revocation ends the power of a copy. The founder has
 * seen that key, and so has a device that it has given the founder's rank. */
static void grant_warn_of_recovery_key(struct cli_context *ctx, meshsync_space *space,
                                       const uint8_t *revoked, bool used_key)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_access other = {.size = sizeof other};
    bool has_key = used_key;
    if (!used_key && (meshsync_space_get_info(space, &info, NULL) != MESHSYNC_OK ||
                      (memcmp(info.founder, revoked, sizeof info.founder) != 0 &&
                       !grant_succeeds(space, revoked, info.founder)))) {
        return;
    }
    while (!has_key && meshsync_access_next(space, &other, NULL) == MESHSYNC_OK) {
        has_key = other.reason == MESHSYNC_ACCESS_RECOVERY;
    }
    if (has_key) {
        cli_warn(ctx,
                 "the recovery key cannot be revoked: anyone who has kept a copy can return, and "
                 "can read all that a storage gets later; to end that, move the data to a new "
                 "space, as in docs/runbooks/recovery-key.md");
    }
}

int cmd_access_grant(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_grant grant = {.size = sizeof grant,
                            .device = device,
                            .label = cli_text(&ctx->args, CLI_OPT_LABEL),
                            .flags = decision_flags(ctx)};
    (void)argc;
    int code = grant_read_options(ctx, argv[2], &grant);
    if (code == CLI_EXIT_DONE) {
        code = grant_find(ctx, argv, &space, device);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_access_grant(space, &grant, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    grant_warn_of_keys(ctx, space, device, NULL);
    space_storage_warn_of_failure(ctx, space);
    if (!ctx->json) {
        print_hex(ctx, device, 8);
        io_printf(&ctx->io, " is now %s of '%s'\n",
                  grant.level != 0 ? "an administrator" : grant_role_phrase(grant.rights), argv[0]);
        return CLI_EXIT_DONE;
    }
    if (grant.rights == MESHSYNC_ACTION_SIGN) { /* Report the rights that the device has kept. */
        meshsync_access access;
        status = grant_explain(space, device, &access, &error);
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        grant.rights = access.rights;
        grant.level = access.level;
    }
    json_t *line = json_object();
    if (!json_put(line, "id", json_of_hex(device, sizeof device)) ||
        !json_put(line, "rights", json_of_rights(grant.rights)) ||
        !json_put(line, "level", grant.level != 0 ? json_of_u64(grant.level) : json_null())) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* ---- access revoke ---- */

static bool grant_add(struct removed_devices *removed, const meshsync_access *access)
{
    void *grown = realloc(removed->items, (removed->count + 1) * sizeof *removed->items);
    if (grown == NULL) {
        return false;
    }
    removed->items = grown;
    removed->items[removed->count++] = *access;
    return true;
}

/* Collects the devices to revoke. With --with-invited, the list also includes the devices that were
 * invited or admitted by the given device. */
static int grant_collect_revoked(struct cli_context *ctx, meshsync_space *space,
                                 const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                                 struct removed_devices *removed)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access;
    meshsync_status status = grant_explain(space, device, &access, &error);
    while (status == MESHSYNC_OK) {
        if (!grant_add(removed, &access)) {
            return no_memory(ctx);
        }
        if (removed->count == 1) {
            memset(access.device, 0, sizeof access.device);
        }
        status = cli_given(&ctx->args, CLI_OPT_WITH_INVITED)
                     ? meshsync_access_invited(space, device, &access, &error)
                     : MESHSYNC_E_END;
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* True if the options revoke nothing that a device without rights has not lost already. */
static bool grant_is_needless(struct cli_context *ctx, const meshsync_access *access)
{
    return access->rights == 0 && access->reason != MESHSYNC_ACCESS_STRANGER &&
           !cli_given(&ctx->args, CLI_OPT_WITH_INVITED) && !cli_given(&ctx->args, CLI_OPT_STOLEN);
}

/* Checks that this device is allowed to revoke the given devices. A dry run must not announce a
 * revocation that would be refused. */
static int grant_check_dry(struct cli_context *ctx, meshsync_space *space, const char *name,
                           const struct removed_devices *removed)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char text[17];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access self = {.size = sizeof self};
    meshsync_access *first = &removed->items[0];
    /* This call fails for a version 1 space. */
    meshsync_status status = meshsync_access_invited(space, first->device, &self, &error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = meshsync_node_id(ctx->node, id);
    }
    if (status == MESHSYNC_OK) {
        status = grant_explain(space, id, &self, &error);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (first->reason == MESHSYNC_ACCESS_STRANGER || grant_is_needless(ctx, first)) {
        meshsync_hex_format(first->device, 8, text);
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "%s is not a member of \"%s\"; 'meshnode access SPACE' lists the devices",
                        text, name);
    }
    for (size_t i = 0; i < removed->count; i++) {
        const meshsync_access *other = &removed->items[i];
        if (self.level == 0 || other->reason == MESHSYNC_ACCESS_RECOVERY ||
            (other->level != 0 && other->level <= self.level)) {
            meshsync_hex_format(other->device, 8, text);
            return cli_fail(ctx, MESHSYNC_E_REFUSED,
                            "only an administrator of \"%s\" who outranks %s can revoke it", name,
                            text);
        }
    }
    return CLI_EXIT_DONE;
}

static int grant_print_revoked(struct cli_context *ctx, const char *space, bool done,
                               const struct removed_devices *removed)
{
    for (size_t i = 0; i < removed->count; i++) {
        const meshsync_access *access = &removed->items[i];
        const bool invited = access->decided_ms == 0 || removed_has(removed, access->inviter);
        const uint8_t *by = invited ? access->inviter : access->author;
        if (!ctx->json) {
            print_hex(ctx, access->device, 8);
            io_printf(&ctx->io, done ? " is removed from '%s'" : " would be removed from '%s'",
                      space);
            if (i > 0) {
                io_text(&ctx->io, invited ? ": invited by " : ": admitted by ");
                print_hex(ctx, by, 8);
            }
            io_text(&ctx->io, "\n");
            continue;
        }
        json_t *line = json_object();
        if (!json_put(line, "id", json_of_hex(access->device, sizeof access->device)) ||
            !json_put(line, "removed", json_boolean(done)) ||
            (i > 0 && !json_put(line, invited ? "invited_by" : "admitted_by",
                                json_of_hex(by, MESHSYNC_NODE_ID_BYTES)))) {
            json_decref(line);
            return no_memory(ctx);
        }
        if (!json_line(ctx, line)) {
            return no_memory(ctx);
        }
    }
    return CLI_EXIT_DONE;
}

/* True if this device has made the decision, which it may still have to deliver. */
static bool grant_is_own(struct cli_context *ctx, const meshsync_access *access)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    return meshsync_node_id(ctx->node, id) == MESHSYNC_OK &&
           memcmp(id, access->author, sizeof id) == 0;
}

/* Looks up and checks all devices first, so that a mistake in the list revokes none. */
static int grant_find_revoked(struct cli_context *ctx, meshsync_space *space, int argc, char **argv,
                              struct removed_devices *given)
{
    int code = CLI_EXIT_DONE;
    for (int i = 1; i < argc && code == CLI_EXIT_DONE; i++) {
        uint8_t device[MESHSYNC_NODE_ID_BYTES];
        struct removed_devices group = {.count = 0};
        code = access_find_named(ctx, space, argv[i], device);
        code = code == CLI_EXIT_DONE ? grant_collect_revoked(ctx, space, device, &group) : code;
        if (code == CLI_EXIT_DONE && group.count > 0 && argc > 2 &&
            group.items[0].reason == MESHSYNC_ACCESS_REMOVED &&
            grant_is_needless(ctx, &group.items[0])) {
            cli_warn(ctx, "'%.80s' is revoked already", argv[i]); /* A list may be repeated. */
            code = !grant_is_own(ctx, &group.items[0]) || grant_add(given, &group.items[0])
                       ? code
                       : no_memory(ctx);
        } else if (code == CLI_EXIT_DONE && group.count > 0) {
            code = !grant_add(given, &group.items[0]) ? no_memory(ctx)
                   : argc > 2 || cli_given(&ctx->args, CLI_OPT_DRY_RUN)
                       ? grant_check_dry(ctx, space, argv[0], &group)
                       : code;
        }
        free(group.items);
    }
    return code;
}

/* True if the decision stands here, even if it is not delivered. */
static bool grant_is_made(meshsync_status status, meshsync_error *error)
{
    error->status = status;
    return status == MESHSYNC_OK || meshsync_error_reason(error) == MESHSYNC_REASON_SYNC_INCOMPLETE;
}

/* Revokes one of the given devices, and adds the devices that this covers to `removed`. A failed
 * delivery stays in `error`, because it must not spare the next device. */
static int grant_revoke_one(struct cli_context *ctx, meshsync_space *space, const char *name,
                            const uint8_t *device, struct removed_devices *removed,
                            meshsync_error *error)
{
    const meshsync_revoke what = (meshsync_revoke)decision_flags(ctx);
    struct removed_devices group = {.count = 0};
    meshsync_queue *alarms = NULL;
    const bool dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    int code = grant_collect_revoked(ctx, space, device, &group);
    if (code == CLI_EXIT_DONE && !dry) {
        code = alarms_begin(ctx, &alarms);
    }
    if (code == CLI_EXIT_DONE && !dry) {
        meshsync_status status = meshsync_access_revoke(space, device, what, error);
        code = grant_is_made(status, error) ? CLI_EXIT_DONE : cli_error(ctx, status, error);
    }
    code = alarms_end(ctx, alarms, code);
    if (code == CLI_EXIT_DONE && error->status == MESHSYNC_OK) {
        code = grant_print_revoked(ctx, name, !dry, &group);
    }
    for (size_t i = 0; i < group.count && code == CLI_EXIT_DONE; i++) {
        code = grant_add(removed, &group.items[i]) ? code : no_memory(ctx);
    }
    free(group.items);
    return code;
}

int cmd_access_revoke(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_space *space = NULL;
    struct removed_devices given = {.count = 0}, removed = {.count = 0};
    const bool dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    const bool stolen = cli_given(&ctx->args, CLI_OPT_STOLEN);
    meshsync_error error = {.status = MESHSYNC_OK};
    struct open_tickets tickets = {.count = 0};
    int code = find_space(ctx, argv[0], &space);
    code = code == CLI_EXIT_DONE ? grant_find_revoked(ctx, space, argc, argv, &given) : code;
    code = code == CLI_EXIT_DONE ? open_tickets_list(ctx, space, &tickets) : code;
    for (size_t i = 0; i < given.count && code == CLI_EXIT_DONE; i++) {
        if (stolen || !removed_has(&removed, given.items[i].device)) {
            code = grant_revoke_one(ctx, space, argv[0], given.items[i].device, &removed, &error);
        }
        if (code == CLI_EXIT_DONE && dry) {
            code = open_tickets_preview(ctx, space, given.items[i].device, &tickets);
        }
    }
    for (size_t i = 0; i < given.count && code == CLI_EXIT_DONE && !dry; i++) {
        grant_warn_of_keys(ctx, space, given.items[i].device, NULL);
        grant_warn_of_recovery_key(ctx, space, given.items[i].device, false);
    }
    if (code == CLI_EXIT_DONE) {
        code = open_tickets_report(ctx, space, &tickets, &removed);
        space_storage_warn_of_revoked(ctx, space);
    }
    if (code == CLI_EXIT_DONE && error.status != MESHSYNC_OK) {
        code = cli_error(ctx, error.status, &error);
    }
    free(tickets.items);
    free(given.items);
    free(removed.items);
    return code;
}

/* ---- access replace, access recover ---- */

/* Prints the result of replacing a device. `old` is the replaced device, or NULL. */
static int grant_print_replacement(struct cli_context *ctx, const char *space,
                                   const uint8_t *device, const uint8_t *old)
{
    if (!ctx->json) {
        print_hex(ctx, device, 8);
        if (old != NULL) {
            io_text(&ctx->io, " replaces ");
            print_hex(ctx, old, 8);
            io_printf(&ctx->io, " in '%s'\n", space);
        } else {
            io_printf(&ctx->io, " is now an administrator of '%s'\n", space);
        }
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "id", json_of_hex(device, MESHSYNC_NODE_ID_BYTES)) ||
        !json_put(line, "removed",
                  old != NULL ? json_of_hex(old, MESHSYNC_NODE_ID_BYTES) : json_null())) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Reports a device replacement and the tickets that it withdrew. `old` is the replaced device, or
 * NULL. */
static int grant_report_replacement(struct cli_context *ctx, meshsync_space *space,
                                    const char *name, const uint8_t *device, const uint8_t *old,
                                    const struct open_tickets *tickets)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access;
    const struct removed_devices removed = {.items = &access, .count = 1};
    int code = grant_print_replacement(ctx, name, device, old);
    if (code != CLI_EXIT_DONE || old == NULL) {
        return code;
    }
    grant_warn_of_keys(ctx, space, old, device);
    grant_warn_of_recovery_key(ctx, space, old, ctx->command->handler == cmd_access_recover);
    meshsync_status status = grant_explain(space, old, &access, &error);
    code = status == MESHSYNC_OK ? open_tickets_report(ctx, space, tickets, &removed)
                                 : cli_error(ctx, status, &error);
    space_storage_warn_of_revoked(ctx, space);
    return code;
}

int cmd_access_replace(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t old_device[MESHSYNC_NODE_ID_BYTES];
    uint8_t new_device[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    (void)argc;
    int code = grant_find(ctx, argv, &space, old_device);
    if (code == CLI_EXIT_DONE) {
        code = access_find_device(ctx, space, argv[2], new_device);
    }
    meshsync_queue *alarms = NULL;
    struct open_tickets tickets = {.count = 0};
    code = code == CLI_EXIT_DONE ? open_tickets_list(ctx, space, &tickets) : code;
    code = code == CLI_EXIT_DONE ? alarms_begin(ctx, &alarms) : code;
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = meshsync_access_replace_flags(
            space, old_device, new_device, cli_text(&ctx->args, CLI_OPT_LABEL), decision_flags(ctx),
            &error);
        (void)alarms_end(ctx, alarms, code);
        code = status == MESHSYNC_OK
                   ? grant_report_replacement(ctx, space, argv[0], new_device, old_device, &tickets)
                   : cli_error(ctx, status, &error);
    }
    free(tickets.items);
    return code;
}

int cmd_access_recover(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t own[MESHSYNC_NODE_ID_BYTES];
    uint8_t old_device[MESHSYNC_NODE_ID_BYTES];
    const uint8_t *instead = argc > 1 ? old_device : NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    struct open_tickets tickets = {.count = 0};
    char *key = NULL;
    size_t len = 0;
    int code =
        argc > 1 ? grant_find(ctx, argv, &space, old_device) : find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE) {
        code = read_text(ctx, GRANT_KEY_BYTES_MAX, &key, &len);
    }
    code = code == CLI_EXIT_DONE ? open_tickets_list(ctx, space, &tickets) : code;
    if (code == CLI_EXIT_DONE) {
        meshsync_status status = meshsync_access_recover_flags(
            space, key, instead, cli_text(&ctx->args, CLI_OPT_LABEL), decision_flags(ctx), &error);
        if (status == MESHSYNC_OK) {
            status = meshsync_node_id(ctx->node, own);
        }
        code = status == MESHSYNC_OK
                   ? grant_report_replacement(ctx, space, argv[0], own, instead, &tickets)
                   : cli_error(ctx, status, &error);
    }
    if (key != NULL) {
        explicit_bzero(key, len); /* The key is secret. */
    }
    free(key);
    free(tickets.items);
    return code;
}

/* ---- access log ---- */

static int grant_order(const void *a, const void *b)
{
    const meshsync_decision *left = a;
    const meshsync_decision *right = b;
    if (left->decided_ms != right->decided_ms) {
        return left->decided_ms < right->decided_ms ? -1 : 1;
    }
    return left->place < right->place ? -1 : left->place > right->place;
}

static int grant_print_decision(struct cli_context *ctx, const meshsync_decision *decision)
{
    const bool removed = decision->rights == 0;
    if (!ctx->json) {
        print_timestamp(ctx, decision->decided_ms << 16);
        io_text(&ctx->io, "  ");
        print_hex(ctx, decision->author, 8);
        io_text(&ctx->io, removed ? " removed " : " granted ");
        print_hex(ctx, decision->device, 8);
        if (!removed) {
            io_printf(&ctx->io, ": %s", role_name(decision->rights));
        }
        if ((decision->rights & MESHSYNC_ACTION_SIGN) != 0) {
            io_text(&ctx->io, ", signer");
        }
        if (decision->level != 0) {
            io_printf(&ctx->io, ", administrator of level %u", (unsigned)decision->level);
        }
        io_text(&ctx->io, "\n");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "id", json_of_hex(decision->device, sizeof decision->device)) ||
        !json_put(line, "by", json_of_hex(decision->author, sizeof decision->author)) ||
        !json_put(line, "decided_ms", json_of_u64(decision->decided_ms)) ||
        !json_put(line, "removed", json_boolean(removed)) ||
        !json_put(line, "rights", json_of_rights(decision->rights)) ||
        !json_put(line, "level",
                  decision->level != 0 ? json_of_u64(decision->level) : json_null())) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_access_log(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_decision at = {.size = sizeof at};
    meshsync_decision *found = NULL;
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_E_END;
    size_t count = 0;
    size_t cap = 0;
    (void)argc;
    int code = find_space(ctx, argv[0], &space);
    while (code == CLI_EXIT_DONE && count < GRANT_LOG_LINES_MAX &&
           (status = meshsync_decision_next(space, &at, &error)) == MESHSYNC_OK) {
        if (count == cap) {
            cap = cap == 0 ? 64 : 2 * cap;
            meshsync_decision *grown = realloc(found, cap * sizeof *found);
            if (grown == NULL) {
                code = no_memory(ctx);
                break;
            }
            found = grown;
        }
        found[count++] = at;
    }
    if (code == CLI_EXIT_DONE && status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        code = cli_error(ctx, status, &error);
    }
    if (count > 0) {
        qsort(found, count, sizeof *found, grant_order);
    }
    for (size_t i = 0; i < count && code == CLI_EXIT_DONE; i++) {
        code = grant_print_decision(ctx, &found[i]);
    }
    free(found);
    return code;
}
