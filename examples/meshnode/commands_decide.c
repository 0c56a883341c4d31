/* SPDX-License-Identifier: Apache-2.0 */
/* What administrators of a space of version 2 decide about devices. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "helpers.h"

enum {
    DECIDE_LEVEL_DEFAULT = 2,      /* Of an administrator, when no other is given. */
    DECIDE_KEY_BYTES_MAX = 4096,   /* A recovery key, and what may stand around it. */
    DECIDE_LOG_LINES_MAX = 1000000 /* A space has some for each device. */
};

static const struct {
    const char *name;
    uint64_t rights;
} decide_roles[] = {{"reader", MESHSYNC_ROLE_READER},
                    {"writer", MESHSYNC_ROLE_WRITER},
                    {"member", MESHSYNC_ROLE_MEMBER}};
enum { DECIDE_ROLES_COUNT = sizeof decide_roles / sizeof decide_roles[0] };

uint64_t role_by_name(const char *name)
{
    for (size_t i = 0; i < DECIDE_ROLES_COUNT; i++) {
        if (strcmp(decide_roles[i].name, name) == 0) {
            return decide_roles[i].rights;
        }
    }
    return 0;
}

const char *role_name(uint64_t rights)
{
    for (size_t i = 0; i < DECIDE_ROLES_COUNT; i++) {
        if (decide_roles[i].rights == rights) {
            return decide_roles[i].name;
        }
    }
    return "some rights";
}

static const char *decide_a_role(uint64_t rights)
{
    return rights == MESHSYNC_ROLE_READER   ? "a reader"
           : rights == MESHSYNC_ROLE_WRITER ? "a writer"
                                            : "a member";
}

/* The space and the device that a command names first. */
static int decide_find(struct cli_context *ctx, char **argv, meshsync_space **space,
                       uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    int code = find_space(ctx, argv[0], space);
    return code == CLI_EXIT_DONE ? access_who(ctx, *space, argv[1], device) : code;
}

/* ---- access grant ---- */

static int decide_read_grant(struct cli_context *ctx, const char *role, meshsync_grant *grant)
{
    const char *level = cli_text(&ctx->args, CLI_OPT_LEVEL);
    const bool admin = strcmp(role, "admin") == 0;
    grant->rights = admin ? MESHSYNC_ROLE_MEMBER : role_by_name(role);
    grant->level = admin ? DECIDE_LEVEL_DEFAULT : 0;
    if (grant->rights == 0) {
        return cli_usage(ctx, "'%.80s' is not reader, writer, member or admin", role);
    }
    if (level != NULL && !admin) {
        return cli_usage(ctx, "--level is for an admin only");
    }
    if (level != NULL && (!parse_u64(level, MESHSYNC_LEVEL_MAX, &grant->level) ||
                          grant->level < DECIDE_LEVEL_DEFAULT)) {
        return cli_usage(ctx, "--level takes 2 to %d, not '%.80s'", MESHSYNC_LEVEL_MAX, level);
    }
    return CLI_EXIT_DONE;
}

int cmd_access_grant(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_grant grant = {.size = sizeof grant, .device = device};
    (void)argc;
    int code = decide_read_grant(ctx, argv[2], &grant);
    if (code == CLI_EXIT_DONE) {
        code = decide_find(ctx, argv, &space, device);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_access_grant(space, &grant, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        print_hex(ctx, device, 8);
        io_printf(&ctx->io, " is %s of '%s' now\n",
                  grant.level != 0 ? "an administrator" : decide_a_role(grant.rights), argv[0]);
        return CLI_EXIT_DONE;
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

struct decide_list {
    uint8_t (*devices)[MESHSYNC_NODE_ID_BYTES]; /* Owned. */
    size_t count;
};

static bool decide_add(struct decide_list *list, const uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    void *grown = realloc(list->devices, (list->count + 1) * sizeof *list->devices);
    if (grown == NULL) {
        return false;
    }
    list->devices = grown;
    memcpy(list->devices[list->count], device, sizeof list->devices[0]);
    list->count += 1;
    return true;
}

/* The device, and with --with-invited those that go with it. */
static int decide_who_goes(struct cli_context *ctx, meshsync_space *space,
                           const uint8_t device[MESHSYNC_NODE_ID_BYTES], struct decide_list *list)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_E_END;
    if (!decide_add(list, device)) {
        return no_memory(ctx);
    }
    if (cli_given(&ctx->args, CLI_OPT_WITH_INVITED)) {
        while ((status = meshsync_access_invited(space, device, &access, &error)) == MESHSYNC_OK) {
            if (!decide_add(list, access.device)) {
                return no_memory(ctx);
            }
        }
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int decide_print_gone(struct cli_context *ctx, const char *space, bool removed,
                             const struct decide_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (!ctx->json) {
            print_hex(ctx, list->devices[i], 8);
            io_printf(&ctx->io,
                      removed ? " is removed from '%s'\n" : " would be removed from '%s'\n", space);
            continue;
        }
        json_t *line = json_object();
        if (!json_put(line, "id", json_of_hex(list->devices[i], sizeof list->devices[i])) ||
            !json_put(line, "removed", json_boolean(removed))) {
            json_decref(line);
            return no_memory(ctx);
        }
        if (!json_line(ctx, line)) {
            return no_memory(ctx);
        }
    }
    return CLI_EXIT_DONE;
}

int cmd_access_revoke(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    struct decide_list list = {.count = 0};
    const bool dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    const meshsync_revoke what = cli_given(&ctx->args, CLI_OPT_WITH_INVITED)
                                     ? MESHSYNC_REVOKE_INVITED
                                     : MESHSYNC_REVOKE_DEVICE;
    (void)argc;
    int code = decide_find(ctx, argv, &space, device);
    if (code == CLI_EXIT_DONE) {
        code = decide_who_goes(ctx, space, device, &list);
    }
    if (code == CLI_EXIT_DONE && !dry) {
        meshsync_status status = meshsync_access_revoke(space, device, what, &error);
        code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    }
    if (code == CLI_EXIT_DONE) {
        code = decide_print_gone(ctx, argv[0], !dry, &list);
    }
    free(list.devices);
    return code;
}

/* ---- access replace, access recover ---- */

/* old: NULL for none. */
static int decide_print_new(struct cli_context *ctx, const char *space, const uint8_t *device,
                            const uint8_t *old)
{
    if (!ctx->json) {
        print_hex(ctx, device, 8);
        if (old != NULL) {
            io_text(&ctx->io, " takes the place of ");
            print_hex(ctx, old, 8);
            io_printf(&ctx->io, " in '%s'\n", space);
        } else {
            io_printf(&ctx->io, " is an administrator of '%s' now\n", space);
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

int cmd_access_replace(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t old_device[MESHSYNC_NODE_ID_BYTES];
    uint8_t new_device[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    (void)argc;
    int code = decide_find(ctx, argv, &space, old_device);
    if (code == CLI_EXIT_DONE) {
        code = access_who(ctx, space, argv[2], new_device);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_access_replace(space, old_device, new_device, &error);
    return status == MESHSYNC_OK ? decide_print_new(ctx, argv[0], new_device, old_device)
                                 : cli_error(ctx, status, &error);
}

int cmd_access_recover(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t own[MESHSYNC_NODE_ID_BYTES];
    uint8_t old_device[MESHSYNC_NODE_ID_BYTES];
    const uint8_t *instead = argc > 1 ? old_device : NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    char *key = NULL;
    size_t len = 0;
    int code =
        argc > 1 ? decide_find(ctx, argv, &space, old_device) : find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE) {
        code = read_text(ctx, DECIDE_KEY_BYTES_MAX, &key, &len);
    }
    if (code == CLI_EXIT_DONE) {
        meshsync_status status = meshsync_access_recover(space, key, instead, &error);
        if (status == MESHSYNC_OK) {
            status = meshsync_node_id(ctx->node, own);
        }
        code = status == MESHSYNC_OK ? decide_print_new(ctx, argv[0], own, instead)
                                     : cli_error(ctx, status, &error);
    }
    if (key != NULL) {
        explicit_bzero(key, len); /* A secret. */
    }
    free(key);
    return code;
}

/* ---- access log ---- */

static int decide_order(const void *a, const void *b)
{
    const meshsync_decision *left = a;
    const meshsync_decision *right = b;
    if (left->decided_ms != right->decided_ms) {
        return left->decided_ms < right->decided_ms ? -1 : 1;
    }
    return left->place < right->place ? -1 : left->place > right->place;
}

static int decide_print_past(struct cli_context *ctx, const meshsync_decision *decision)
{
    const bool removed = decision->rights == 0;
    if (!ctx->json) {
        print_stamp(ctx, decision->decided_ms << 16);
        io_text(&ctx->io, "  ");
        print_hex(ctx, decision->author, 8);
        io_text(&ctx->io, removed ? " removed " : " granted ");
        print_hex(ctx, decision->device, 8);
        if (!removed) {
            io_printf(&ctx->io, ": %s", role_name(decision->rights));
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
    while (code == CLI_EXIT_DONE && count < DECIDE_LOG_LINES_MAX &&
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
        qsort(found, count, sizeof *found, decide_order);
    }
    for (size_t i = 0; i < count && code == CLI_EXIT_DONE; i++) {
        code = decide_print_past(ctx, &found[i]);
    }
    free(found);
    return code;
}
