/* SPDX-License-Identifier: Apache-2.0 */
/* The 'access', 'access name' and 'access explain' commands, which list devices, name this device
 * and explain permissions. */
#include <string.h>
#include <strings.h>
#include <time.h>

#include "commands.h"
#include "commands/access.h"
#include "commands/space_storage.h"
#include "lookup.h"
#include "print.h"
#include "tables/tables.h"

/* A shorter name, such as "db", can begin another device's ID by chance. */
enum { ACCESS_CHANCE_DIGITS = 8 };

static const struct {
    uint64_t action;
    const char *name;
} access_actions[] = {
    {MESHSYNC_ACTION_READ, "read"},     {MESHSYNC_ACTION_WRITE, "write"},
    {MESHSYNC_ACTION_DELETE, "delete"}, {MESHSYNC_ACTION_TAG, "tag"},
    {MESHSYNC_ACTION_INVITE, "invite"}, {MESHSYNC_ACTION_SIGN, "sign"},
};
enum { ACCESS_ACTIONS_COUNT = sizeof access_actions / sizeof access_actions[0] };

static const char *access_reason_name(const meshsync_access *access)
{
    const int32_t reason = access->reason;
    static const char *const names[] = {[MESHSYNC_ACCESS_STRANGER] = "stranger",
                                        [MESHSYNC_ACCESS_UNINVITED] = "uninvited",
                                        [MESHSYNC_ACCESS_LATE] = "late",
                                        [MESHSYNC_ACCESS_UNPROVEN] = "unproven",
                                        [MESHSYNC_ACCESS_INVITED] = "invited",
                                        [MESHSYNC_ACCESS_FOUNDER] = "founder",
                                        [MESHSYNC_ACCESS_RECOVERY] = "recovery",
                                        [MESHSYNC_ACCESS_DECIDED] = "decided",
                                        [MESHSYNC_ACCESS_REMOVED] = "removed",
                                        [MESHSYNC_ACCESS_LET_IN] = "let in",
                                        [MESHSYNC_ACCESS_UNLABELLED] = "unlabelled",
                                        [MESHSYNC_ACCESS_READ_KEY] = "read key",
                                        [MESHSYNC_ACCESS_CLOSED] = "closed"};
    if (reason == MESHSYNC_ACCESS_READ_KEY && (access->rights & MESHSYNC_ACTION_WRITE) != 0) {
        return "write key";
    }
    return reason >= MESHSYNC_ACCESS_STRANGER && reason <= MESHSYNC_ACCESS_READ_KEY ? names[reason]
                                                                                    : "unknown";
}

json_t *json_of_rights(uint64_t rights)
{
    json_t *array = json_array();
    for (size_t i = 0; i < ACCESS_ACTIONS_COUNT && array != NULL; i++) {
        if ((rights & access_actions[i].action) != 0 &&
            json_array_append_new(array, json_string(access_actions[i].name)) != 0) {
            json_decref(array);
            array = NULL;
        }
    }
    return array;
}

static bool access_is_self(const struct cli_context *ctx, const meshsync_access *access)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    return meshsync_node_id(ctx->node, id) == MESHSYNC_OK &&
           memcmp(id, access->device, sizeof id) == 0;
}

/* Converts a device's access record to JSON. `allowed` points to the result of 'access explain', or
 * is NULL when listing devices. */
static json_t *access_json(const struct cli_context *ctx, const meshsync_access *access,
                           const bool *allowed)
{
    json_t *line = json_object();
    bool good =
        json_put(line, "id", json_of_hex(access->device, sizeof access->device)) &&
        (access->name[0] == '\0' || json_put(line, "name", json_string(access->name))) &&
        json_put(line, "self", json_boolean(access_is_self(ctx, access))) &&
        (allowed == NULL || json_put(line, "allowed", json_boolean(*allowed))) &&
        json_put(line, "rights", json_of_rights(access->rights)) &&
        json_put(line, "reason", json_string(access_reason_name(access))) &&
        json_put(line, "joined_ms",
                 access->joined_ms != 0 ? json_of_u64(access->joined_ms) : json_null()) &&
        json_put(line, "invited_by",
                 access->invited_ms != 0 ? json_of_hex(access->inviter, sizeof access->inviter)
                                         : json_null()) &&
        json_put(line, "invited_ms",
                 access->invited_ms != 0 ? json_of_u64(access->invited_ms) : json_null()) &&
        json_put(line, "words", json_string(access->words)) &&
        (access->withdrawn == 0 || json_put(line, "withdrawn_ticket", json_true())) &&
        (access->level <= 1 || json_put(line, "level", json_of_u64(access->level))) &&
        (access->decided_ms == 0 ||
         (json_put(line, "decided_by", json_of_hex(access->author, sizeof access->author)) &&
          json_put(line, "decided_ms", json_of_u64(access->decided_ms))));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

/* Prints the device's role, the reason for it, and its administrator level if it has one. */
static void access_print_rights(struct cli_context *ctx, const meshsync_access *access)
{
    const char *role = access->rights == 0 ? "nothing"
                       : (access->rights & MESHSYNC_ROLE_MEMBER) == MESHSYNC_ROLE_MEMBER
                           ? "everything"
                           : role_name(access->rights);
    io_printf(&ctx->io, "  %-10s  %s", role, access_reason_name(access));
    /* The founder always has level 1, but omit the level in a version 1 space, which has no
     * administrators. */
    if (access->level > 1) {
        io_printf(&ctx->io, ", administrator of level %u,", (unsigned)access->level);
    }
    if ((access->rights & MESHSYNC_ACTION_SIGN) != 0) {
        io_text(&ctx->io, access->level > 1 ? " signer," : ", signer,");
    }
}

/* Adds the JSON keys that describe a contact to `user`, an object with a member for each id. */
static meshsync_status access_add_contact(const meshsync_contact *contact, void *user)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    const uint64_t ms =
        contact->session_ms > contact->changed_ms ? contact->session_ms : contact->changed_ms;
    meshsync_hex_format(contact->device, sizeof contact->device, id);
    return json_object_set_new(user, id,
                               json_pack("{s:o,s:b}", "last_contact_ms",
                                         ms != 0 ? json_of_u64(ms) : json_null(), "departed",
                                         contact->departed)) == 0
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status access_read_contacts(meshsync_space *space, json_t *contacts,
                                            meshsync_error *error)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_contact now = {.session_ms = (uint64_t)time(NULL) * 1000};
    meshsync_status status = meshsync_contact_list(space, access_add_contact, contacts, error);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && meshsync_space_peer_at(space, i, &peer, NULL) == MESHSYNC_OK;
         i++) {
        memcpy(now.device, peer.id, sizeof now.device);
        status = access_add_contact(&now, contacts);
    }
    return status;
}

static void access_print(struct cli_context *ctx, const meshsync_access *access,
                         const json_t *contact)
{
    const uint64_t at_ms = access->decided_ms != 0 ? access->decided_ms : access->joined_ms;
    print_hex(ctx, access->device, 8);
    access_print_rights(ctx, access);
    if (at_ms != 0) {
        io_text(&ctx->io, " on ");
        print_timestamp(ctx, at_ms << 16);
    }
    if (access->decided_ms != 0 || access->invited_ms != 0) {
        io_text(&ctx->io, " by ");
        print_hex(ctx, access->decided_ms != 0 ? access->author : access->inviter, 8);
    }
    if (access->name[0] != '\0') {
        io_printf(&ctx->io, "  (%s)", access->name);
    }
    const char *why = strrchr(access->words, '"'); /* The explanation follows the quoted space
                                                      name. */
    if (access->reason >= MESHSYNC_ACCESS_CLOSED && access->reason != MESHSYNC_ACCESS_READ_KEY &&
        why != NULL && strncmp(why, "\": ", 3) == 0) {
        io_printf(&ctx->io, "  [%s]", why + 3);
    }
    if (access->withdrawn != 0) {
        io_text(&ctx->io, "  [withdrawn ticket: revoke it or grant it a role]");
    }
    const json_int_t contact_ms = json_integer_value(json_object_get(contact, "last_contact_ms"));
    if (contact_ms != 0 && !access_is_self(ctx, access)) {
        io_text(&ctx->io,
                json_is_true(json_object_get(contact, "departed")) ? "  left " : "  last contact ");
        print_timestamp(ctx, (uint64_t)contact_ms << 16);
    }
    io_text(&ctx->io, access_is_self(ctx, access) ? "  this node\n" : "\n");
}

void access_print_device(struct cli_context *ctx, const meshsync_access *access)
{
    print_hex(ctx, access->device, 8);
    if (access->name[0] != '\0') {
        io_printf(&ctx->io, " (%s)", access->name);
    }
}

int cmd_access(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access = {.size = sizeof access};
    meshsync_space *space = NULL;
    (void)argc;
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    json_t *contacts = json_object();
    meshsync_status status = access_read_contacts(space, contacts, &error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_access_next(space, &access, &error)) == MESHSYNC_OK) {
        char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
        meshsync_hex_format(access.device, sizeof access.device, id);
        json_t *contact = json_object_get(contacts, id); /* NULL if it has only just joined. */
        if (!ctx->json) {
            access_print(ctx, &access, contact);
            continue;
        }
        json_t *line = access_json(ctx, &access, NULL);
        if (contact != NULL && json_object_update(line, contact) != 0) {
            json_decref(line);
            line = NULL;
        }
        status = json_line(ctx, line) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    json_decref(contacts);
    return status == MESHSYNC_E_END         ? CLI_EXIT_DONE
           : status == MESHSYNC_E_NO_MEMORY ? no_memory(ctx)
                                            : cli_error(ctx, status, &error);
}

/* ---- access name ---- */

int cmd_access_name(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t own[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    (void)argc;
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_access_set_name(space, argv[1], &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_id(ctx->node, own);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if ((code = space_storage_publish(ctx, space)) != CLI_EXIT_DONE) {
        return code;
    }
    if (!ctx->json) {
        print_hex(ctx, own, 8);
        io_printf(&ctx->io, " %s%s in '%s' now\n", argv[1][0] != '\0' ? "is named " : "has no name",
                  argv[1], argv[0]);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "id", json_of_hex(own, sizeof own)) ||
        !json_put(line, "name", json_string(argv[1]))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* ---- access explain ---- */

int access_find_device(struct cli_context *ctx, meshsync_space *space, const char *who,
                       uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    char text[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    int found = 0;
    bool is_name = false;
    size_t len = strlen(who);
    if (len == 0 || len >= sizeof text || strspn(who, "0123456789abcdefABCDEF") != len) {
        return cli_fail(
            ctx, MESHSYNC_E_INVALID,
            "'%.80s' is not a device ID or ID prefix; 'meshnode access SPACE' lists the devices",
            who);
    }
    if (len == sizeof text - 1) {
        status = meshsync_hex_parse(who, device, MESHSYNC_NODE_ID_BYTES, &error);
        return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    }
    while ((status = meshsync_access_next(space, &access, &error)) == MESHSYNC_OK) {
        meshsync_hex_format(access.device, sizeof access.device, text);
        if (strncasecmp(text, who, len) == 0) {
            memcpy(device, access.device, sizeof access.device);
            found++;
        } else if (len < ACCESS_CHANCE_DIGITS && strcasecmp(access.name, who) == 0) {
            is_name = true;
        }
    }
    if (status != MESHSYNC_E_END) {
        return cli_error(ctx, status, &error);
    }
    if (is_name && found > 0) {
        return cli_fail(ctx, MESHSYNC_E_INVALID,
                        "'%s' is the name of one device and begins the ID of another; give an ID "
                        "from 'meshnode access SPACE'",
                        who);
    }
    if (found == 0) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "no device in this space has an ID that begins with %s; give the full ID "
                        "of a device that is not listed",
                        who);
    }
    return found == 1 ? CLI_EXIT_DONE
                      : cli_fail(ctx, MESHSYNC_E_INVALID,
                                 "%d devices have an ID that begins with %s; give a longer prefix",
                                 found, who);
}

int access_find_named(struct cli_context *ctx, meshsync_space *space, const char *who,
                      uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    char text[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    int named = 0, former = 0, prefixed = 0;
    /* With these options, the user may just as well mean a device that is revoked already. */
    const bool again =
        cli_given(&ctx->args, CLI_OPT_STOLEN) || cli_given(&ctx->args, CLI_OPT_WITH_INVITED);
    const size_t len = strlen(who);
    const bool hex = strspn(who, "0123456789abcdefABCDEF") == len;
    if (len == 0 || (hex && len == sizeof text - 1)) { /* No name can shadow a full ID. */
        return access_find_device(ctx, space, who, device);
    }
    while ((status = meshsync_access_next(space, &access, &error)) == MESHSYNC_OK) {
        meshsync_hex_format(access.device, sizeof access.device, text);
        if (strcmp(access.name, who) == 0) {
            if (named == 0) {
                memcpy(device, access.device, sizeof access.device);
            }
            *(access.rights != 0 || again ? &named : &former) += 1;
        } else if (strncasecmp(text, who, len) == 0) {
            prefixed++;
        }
    }
    if (status != MESHSYNC_E_END) {
        return cli_error(ctx, status, &error);
    }
    named = named > 0 ? named : former;
    if (named == 0) {
        return hex ? access_find_device(ctx, space, who, device)
                   : cli_fail(ctx, MESHSYNC_E_INVALID,
                              "'%.80s' is not a device ID or ID prefix, and no member has that "
                              "name; 'meshnode access SPACE' lists the devices",
                              who);
    }
    return named + prefixed == 1
               ? CLI_EXIT_DONE
               : cli_fail(
                     ctx, MESHSYNC_E_INVALID,
                     "'%.80s' matches %d devices; give an ID from 'meshnode access SPACE --json'",
                     who, named + prefixed);
}

int cmd_access_explain(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access = {.size = sizeof access};
    meshsync_space *space = NULL;
    struct table_key key;
    const meshsync_path path = {&key.bytes, 1};
    meshsync_access_question question = {.size = sizeof question,
                                         .device = device,
                                         .collection = argc > 3 ? argv[3] : NULL,
                                         .path = argc > 4 ? &path : NULL};
    int code = find_space(ctx, argv[0], &space);
    for (size_t i = 0; i < ACCESS_ACTIONS_COUNT; i++) {
        question.action = strcmp(access_actions[i].name, argv[2]) == 0 ? access_actions[i].action
                                                                       : question.action;
    }
    if (code == CLI_EXIT_DONE && question.action == 0) {
        return cli_fail(ctx, MESHSYNC_E_INVALID,
                        "unknown action '%.80s': expected read, write, delete, tag, invite or sign",
                        argv[2]);
    }
    if (code == CLI_EXIT_DONE) {
        code = access_find_device(ctx, space, argv[1], device);
    }
    if (code == CLI_EXIT_DONE && argc > 4) {
        code = key_argument(ctx, argv[3], argv[4], KEY_WHOLE, &key);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_access_explain(space, &question, &access, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (argc > 3 && (question.action & (MESHSYNC_ACTION_TAG | MESHSYNC_ACTION_INVITE)) != 0) {
        cli_warn(ctx, "COLLECTION has no effect: the %s permission applies to the whole space",
                 argv[2]);
    }
    const bool allowed = access.allowed != 0;
    if (!ctx->json) {
        print_bytes(ctx, meshsync_bytes_of(access.words));
        io_text(&ctx->io, "\n");
    } else if (!json_line(ctx, access_json(ctx, &access, &allowed))) {
        return no_memory(ctx);
    }
    return allowed ? CLI_EXIT_DONE : CLI_EXIT_NEGATIVE;
}
