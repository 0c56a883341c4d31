/* SPDX-License-Identifier: Apache-2.0 */
/* The 'status' and 'peers' commands, which report the state of this node and its peers. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "audit/audit.h"
#include "commands.h"
#include "commands/catch_up.h"
#include "commands/compact_blocker.h"
#include "commands/mailbox.h"
#include "commands/outlook.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "connect/service.h"
#include "files/summary.h"
#include "lookup.h"
#include "ml/rules.h"
#include "print.h"
#include "secret/unlock.h"
#include "values/values.h"

static const char *const peer_states[] = {
    [MESHSYNC_PEER_IDLE] = "idle",         [MESHSYNC_PEER_DIALING] = "dialing",
    [MESHSYNC_PEER_GREETING] = "greeting", [MESHSYNC_PEER_SYNCING] = "syncing",
    [MESHSYNC_PEER_LIVE] = "live",         [MESHSYNC_PEER_REFUSED] = "refused",
};

static const char *peer_state_name(int32_t state)
{
    return state >= MESHSYNC_PEER_IDLE && state <= MESHSYNC_PEER_REFUSED ? peer_states[state]
                                                                         : "unknown";
}

struct stat_row {
    const char *name;
    size_t offset; /* Offset in meshsync_stats. */
};

#define STAT_ROW(name, kind, message) {#name, offsetof(meshsync_stats, name)},

static const struct stat_row stat_rows[] = {MESHSYNC_STATS_MAP(STAT_ROW)};

static uint64_t stat_value(const meshsync_stats *stats, const struct stat_row *row)
{
    uint64_t value = 0;
    memcpy(&value, (const char *)stats + row->offset, sizeof value);
    return value;
}

static json_t *status_stats(const meshsync_stats *stats)
{
    json_t *object = json_object();
    for (size_t i = 0; i < sizeof stat_rows / sizeof stat_rows[0]; i++) {
        if (!json_put(object, stat_rows[i].name, json_of_u64(stat_value(stats, &stat_rows[i])))) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

/* Returns the peer's last error as JSON, or JSON null if there was none. */
static json_t *peer_error(const meshsync_peer_info *info)
{
    if (info->last_error == MESHSYNC_OK) {
        return json_null();
    }
    const char *message = info->last_error_text[0] != '\0' ? info->last_error_text
                                                           : meshsync_strerror(info->last_error);
    json_t *error = json_object();
    if (!json_put(error, "code", json_integer(info->last_error)) ||
        !json_put(error, "name", json_string(meshsync_status_name(info->last_error))) ||
        (info->last_error_reason != MESHSYNC_REASON_NONE &&
         !json_put(error, "reason", json_string(cli_reason_name(info->last_error_reason)))) ||
        !json_put(error, "message", json_of_bytes(meshsync_bytes_of(message)))) {
        json_decref(error);
        return NULL;
    }
    return error;
}

static json_t *refusal_json(const meshsync_refusal *refusal)
{
    const bool here = refusal->direction == MESHSYNC_REFUSED_HERE;
    json_t *object = json_object();
    if (!json_put(object, "space", json_string(refusal->space)) ||
        !json_put(object, "direction", json_string(here ? "here" : "by-peer")) ||
        !json_put(object, "reason", json_string(meshsync_refusal_name(refusal->reason))) ||
        !json_put(object, "message", json_of_bytes(meshsync_bytes_of(refusal->message)))) {
        json_decref(object);
        return NULL;
    }
    return object;
}

/* Gets entry number `index` from the list of reasons why spaces are not synced with the peer.
 * Returns false past the end of the list. */
static bool peer_refusal(struct cli_context *ctx, const meshsync_peer_info *info, uint32_t index,
                         meshsync_refusal *refusal)
{
    refusal->size = sizeof *refusal;
    return index < info->refusals &&
           meshsync_peer_refusal_at(ctx->node, info->id, index, refusal) == MESHSYNC_OK;
}

static json_t *peer_refusals(struct cli_context *ctx, const meshsync_peer_info *info)
{
    meshsync_refusal refusal;
    json_t *array = json_array();
    for (uint32_t i = 0; peer_refusal(ctx, info, i, &refusal); i++) {
        if (json_array_append_new(array, refusal_json(&refusal)) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

static json_t *peer_json(struct cli_context *ctx, const meshsync_peer_info *info)
{
    json_t *line = json_object();
    bool good =
        json_put(line, "id", info->has_id ? json_of_hex(info->id, sizeof info->id) : json_null()) &&
        json_put(line, "address", json_string(info->address)) &&
        json_put(line, "state", json_string(peer_state_name(info->state))) &&
        json_put(line, "outbound", json_boolean(info->outbound != 0)) &&
        json_put(line, "rtt_us", json_of_u64(info->rtt_us)) &&
        json_put(line, "in_bytes_per_s", json_of_u64(info->in_bytes_per_s)) &&
        json_put(line, "out_bytes_per_s", json_of_u64(info->out_bytes_per_s)) &&
        json_put(line, "lag",
                 info->lag_changes == UINT64_MAX ? json_null() : json_of_u64(info->lag_changes)) &&
        json_put(line, "behind", json_of_u64(info->behind_changes)) &&
        json_put(line, "spaces", json_of_u64(info->spaces)) &&
        json_put(line, "bytes_in", json_of_u64(info->bytes_in)) &&
        json_put(line, "bytes_out", json_of_u64(info->bytes_out)) &&
        json_put(line, "last_heard_ms", json_of_u64(info->last_heard_ms)) &&
        json_put(line, "error", peer_error(info)) && summary_of_peer(ctx, info, line) &&
        (info->refusals == 0 || json_put(line, "refusals", peer_refusals(ctx, info)));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void peer_print(struct cli_context *ctx, const meshsync_peer_info *info)
{
    io_printf(&ctx->io, "%-24s ", info->address);
    if (info->has_id) {
        print_hex(ctx, info->id, 8);
    } else {
        io_text(&ctx->io, "?               ");
    }
    io_printf(&ctx->io, "  %-8s  %s", peer_state_name(info->state),
              info->outbound ? "dialled " : "accepted");
    if (info->rtt_us > 0) {
        io_printf(&ctx->io, "  %.2f ms", (double)info->rtt_us / 1000);
    }
    if (info->lag_changes == UINT64_MAX) {
        io_text(&ctx->io, "  lag unknown");
    } else {
        io_printf(&ctx->io, "  lag %" PRIu64, info->lag_changes);
    }
    io_printf(&ctx->io, "  behind %" PRIu64, info->behind_changes);
    if (info->state == MESHSYNC_PEER_LIVE && info->spaces == 0) {
        io_printf(&ctx->io, "  %s", info->last_error_text);
    } else if (info->state != MESHSYNC_PEER_REFUSED && info->last_error != MESHSYNC_OK) {
        io_printf(&ctx->io, "  last error: %s",
                  info->last_error_text[0] != '\0' ? info->last_error_text
                                                   : meshsync_strerror(info->last_error));
    }
    io_text(&ctx->io, "\n");
    meshsync_refusal refusal;
    for (uint32_t i = 0; peer_refusal(ctx, info, i, &refusal); i++) {
        io_printf(&ctx->io, "  %s\n", refusal.message);
    }
    (void)summary_of_peer(ctx, info, NULL); /* Only JSON can fail. */
}

/* Prints one line per peer or, if array is not NULL, appends the peers to it. */
static int peers_each(struct cli_context *ctx, json_t *array)
{
    meshsync_peer_info info;
    for (uint32_t i = 0;; i++) {
        info = (meshsync_peer_info){.size = sizeof info};
        meshsync_status status = meshsync_peer_at(ctx->node, i, &info);
        if (status == MESHSYNC_E_END) {
            return CLI_EXIT_DONE;
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, NULL);
        }
        bool good = true;
        if (array != NULL) {
            good = json_array_append_new(array, peer_json(ctx, &info)) == 0;
        } else if (ctx->json) {
            good = json_line(ctx, peer_json(ctx, &info));
        } else {
            peer_print(ctx, &info);
        }
        if (!good) {
            return no_memory(ctx);
        }
    }
}

int cmd_peers(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return peers_each(ctx, NULL);
}

/* Reports what blocks compaction, if anything does: as the key "compaction" of `item`, and as text.
 * A space that cannot be compacted, or whose snapshots cannot be read, reports nothing. */
static bool status_compaction(struct cli_context *ctx, meshsync_space *space, json_t *item)
{
    const meshsync_compact_options options = {
        .size = sizeof options, .dry_run = 1, .flags = MESHSYNC_COMPACT_STATUS};
    struct blocker blocker;
    if (blocker_compact(ctx, space, &options, &blocker, NULL) != MESHSYNC_OK ||
        blocker.report.held_by == MESHSYNC_HELD_BY_NOTHING) {
        return true;
    }
    if (!ctx->json) {
        io_text(&ctx->io, "  compaction is blocked, and keeps ");
        blocker_print(ctx, &blocker);
    }
    json_t *object = json_object();
    return json_put(item, "compaction", object) && blocker_put(object, &blocker);
}

/* Reports the progress of installing a signed snapshot, if one is being installed. */
static bool status_install(struct cli_context *ctx, const meshsync_space_info *info, json_t *item)
{
    static const char *const states[] = {"", "downloading", "applying", "no-room"};
    if (info->install_state == MESHSYNC_INSTALL_NONE ||
        info->install_state > MESHSYNC_INSTALL_NO_ROOM) {
        return true;
    }
    if (!ctx->json && info->install_state == MESHSYNC_INSTALL_NO_ROOM) {
        io_printf(&ctx->io,
                  "  cannot install a snapshot; free %" PRIu64
                  " more bytes of disk space, or raise store_bytes_max\n",
                  info->install_missing_bytes);
    } else if (!ctx->json) {
        io_printf(&ctx->io,
                  "  %s a snapshot: %" PRIu64 " of about %" PRIu64 " bytes have arrived\n",
                  states[info->install_state], info->install_bytes, info->install_total_bytes);
    }
    json_t *object = json_object();
    return json_put(item, "install", object) &&
           json_put(object, "state", json_string(states[info->install_state])) &&
           json_put(object, "bytes", json_of_u64(info->install_bytes)) &&
           json_put(object, "total_bytes", json_of_u64(info->install_total_bytes)) &&
           json_put(object, "missing_bytes", json_of_u64(info->install_missing_bytes));
}

/* Reports the copy that an installed snapshot has replaced, if it was kept. */
static bool status_previous(struct cli_context *ctx, const meshsync_space_info *info, json_t *item)
{
    if (info->previous_copy != 0 && !ctx->json) {
        io_text(&ctx->io,
                "  a snapshot replaced data here: save what you need with 'meshnode export "
                "SPACE COLLECTION --at " MESHSYNC_PREVIOUS_COPY
                "', then run 'meshnode space compact SPACE --drop-previous'\n");
    }
    return info->previous_copy == 0 || json_put(item, "previous_copy", json_true());
}

/* Reports the peers that were refused because their release is too old, if there are any. */
static bool status_outdated(struct cli_context *ctx, const meshsync_space_info *info, json_t *item)
{
    if (info->outdated_peers == 0) {
        return true;
    }
    if (!ctx->json) {
        io_text(&ctx->io, "  peer is refused because its release is older than 0.5: ");
        print_hex(ctx, info->outdated_peer, 8);
        if (info->outdated_peers > 1) {
            io_printf(&ctx->io, " and %" PRIu64 " more", info->outdated_peers - 1);
        }
        io_text(&ctx->io, "; upgrade meshsync there\n");
    }
    json_t *object = json_object();
    return json_put(item, "needs_update", object) &&
           json_put(object, "peers", json_of_u64(info->outdated_peers)) &&
           json_put(object, "peer", json_of_hex(info->outdated_peer, sizeof info->outdated_peer));
}

static meshsync_status status_note_behind(const meshsync_contact *contact, void *all)
{
    if (contact->departed != 0 || contact->lag_changes == 0 || contact->lag_changes == UINT64_MAX) {
        return MESHSYNC_OK;
    }
    json_t *one = json_pack("{s:o,s:o}", "id", json_of_hex(contact->device, sizeof contact->device),
                            "lacks", json_of_u64(contact->lag_changes));
    return json_array_append_new(all, one) == 0 ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static bool status_may_read(meshsync_space *space, const char *id)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_access access = {.size = sizeof access};
    const meshsync_access_question question = {
        .size = sizeof question, .device = device, .action = MESHSYNC_ACTION_READ};
    return sodium_hex2bin(device, sizeof device, id, strlen(id), NULL, NULL, NULL) == 0 &&
           meshsync_access_explain(space, &question, &access, NULL) == MESHSYNC_OK &&
           access.allowed != 0;
}

/* Reports the members that lack changes, and that the list of peers does not show. */
static bool status_away(struct cli_context *ctx, meshsync_space *space, json_t *item)
{
    json_t *all = json_array();
    bool good = !ctx->running ||
                meshsync_contact_list(space, status_note_behind, all, NULL) != MESHSYNC_E_NO_MEMORY;
    for (size_t i = 0; i < json_array_size(all);) {
        const json_t *one = json_array_get(all, i);
        const char *id = json_string_value(json_object_get(one, "id"));
        const uint64_t lacks = (uint64_t)json_integer_value(json_object_get(one, "lacks"));
        if (!status_may_read(space, id)) {
            (void)json_array_remove(all, i);
            continue;
        }
        if (!ctx->json) {
            io_printf(&ctx->io, "  %.16s is away and behind by %" PRIu64 " change%s\n", id, lacks,
                      plural_s(lacks));
        }
        i++;
    }
    good = good && (json_array_size(all) == 0 || json_put(item, "away", json_incref(all)));
    json_decref(all);
    return good;
}

static int status_spaces(struct cli_context *ctx, json_t *array)
{
    for (uint32_t i = 0;; i++) {
        meshsync_space *space = NULL;
        meshsync_space_info info = {.size = sizeof info};
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_status status = meshsync_space_at(ctx->node, i, &space);
        if (status == MESHSYNC_E_END) {
            return CLI_EXIT_DONE;
        }
        if (status == MESHSYNC_OK) {
            status = meshsync_space_get_info(space, &info, &error);
        }
        meshsync_refusal refusal = {.size = sizeof refusal};
        if (status == MESHSYNC_OK) {
            status = meshsync_space_refusal(space, &refusal, &error);
        }
        meshsync_catch_up state = {.size = sizeof state};
        status =
            status == MESHSYNC_OK ? meshsync_space_catch_up_get(space, &state, &error) : status;
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        json_t *item = json_object();
        if (!json_put(item, "name", json_string(info.name)) ||
            !json_put(item, "changes", json_of_u64(info.changes)) ||
            !json_put(item, "entries", json_of_u64(info.entries)) ||
            !json_put(item, "joined", json_boolean(info.joined != 0)) ||
            (refusal.reason != MESHSYNC_REFUSAL_NONE &&
             !json_put(item, "refusal", refusal_json(&refusal))) ||
            !json_put(item, "clashes", json_of_u64(info.clashes)) ||
            !json_put(item, "readable_ms",
                      info.readable_ms != 0 ? json_of_u64(info.readable_ms) : json_null()) ||
            json_array_append(array, item) != 0) {
            json_decref(item);
            return no_memory(ctx);
        }
        if (!ctx->json) {
            io_text(&ctx->io, "space ");
            print_bytes(ctx, meshsync_bytes_of(info.name));
            io_printf(&ctx->io, ": %" PRIu64 " change%s, %" PRIu64 " %s%s\n", info.changes,
                      plural_s(info.changes), info.entries, entries_noun(info.entries),
                      info.joined ? "" : ", not admitted yet");
            if (refusal.reason != MESHSYNC_REFUSAL_NONE) {
                io_printf(&ctx->io, "  %s\n", refusal.message);
            }
            if (info.clashes > 0) {
                io_printf(&ctx->io,
                          "  %" PRIu64 " collections have conflicting types or views; see "
                          "'meshnode collection list'\n",
                          info.clashes);
            }
        }
        const bool good = catch_up_report(ctx, &state, item) && status_install(ctx, &info, item) &&
                          status_previous(ctx, &info, item) && status_outdated(ctx, &info, item) &&
                          status_away(ctx, space, item) && space_relay_report(ctx, space, item) &&
                          space_storage_report(ctx, space, item) &&
                          rules_report(ctx, space, info.id, item) &&
                          status_compaction(ctx, space, item) && summary_of_space(ctx, space, item);
        json_decref(item);
        if (!good) {
            return no_memory(ctx);
        }
    }
}

static json_t *status_owner(const meshsync_owner_info *owner)
{
    json_t *object = json_object();
    if (!json_put(object, "pid", owner->pid != 0 ? json_integer(owner->pid) : json_null()) ||
        !json_put(object, "program", json_of_bytes(meshsync_bytes_of(owner->program))) ||
        !json_put(object, "shared", json_boolean(owner->shared != 0))) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static int status_json(struct cli_context *ctx, const uint8_t *id, const meshsync_key_info *key,
                       const meshsync_stats *stats)
{
    json_t *line = json_object();
    json_t *spaces = json_array();
    json_t *peers = json_array();
    int code = status_spaces(ctx, spaces);
    if (code == CLI_EXIT_DONE && ctx->running) {
        code = peers_each(ctx, peers);
    }
    if (code != CLI_EXIT_DONE) {
        json_decref(line);
        json_decref(spaces);
        json_decref(peers);
        return code;
    }
    uint64_t up_ms = ctx->running ? monotonic_ms() - ctx->started_ms : 0;
    bool good = json_put(line, "id", json_of_hex(id, MESHSYNC_NODE_ID_BYTES)) &&
                json_put(line, "running", json_boolean(ctx->running)) &&
                json_put(line, "pid",
                         ctx->running ? json_integer(ctx->beside ? ctx->owner.pid : getpid())
                                      : json_null()) &&
                (!ctx->beside || json_put(line, "owner", status_owner(&ctx->owner))) &&
                (key->is_protected == 0 ||
                 (json_put(line, "protected", json_true()) &&
                  json_put(line, "encrypted", json_boolean(key->is_encrypted)))) &&
                json_put(line, "up_ms", json_of_u64(up_ms)) &&
                json_put(line, "stats", status_stats(stats));
    good = json_put(line, "spaces", spaces) && good;
    good = json_put(line, "peers", peers) && good && connectors_report(ctx, line) &&
           mailboxes_report(ctx, line) && outlook_report(ctx, line) && audit_report(ctx, line);
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int status_print(struct cli_context *ctx, const uint8_t *id, const meshsync_key_info *key,
                        const meshsync_stats *stats)
{
    io_text(&ctx->io, "id     ");
    print_hex(ctx, id, MESHSYNC_NODE_ID_BYTES);
    char owner[64];
    if (ctx->beside && !ctx->running) {
        io_printf(&ctx->io, "\nstate  open in %s, %s\n", cli_owner_name(ctx, owner),
                  ctx->owner.shared ? "with its network off" : "which does not answer commands");
    } else if (ctx->beside) {
        io_printf(&ctx->io, "\nstate  running, %s, for %" PRIu64 " s\n", cli_owner_name(ctx, owner),
                  ctx->owner.up_ms / 1000);
    } else if (ctx->running) {
        io_printf(&ctx->io, "\nstate  running, process %d, for %" PRIu64 " s\n", (int)getpid(),
                  (monotonic_ms() - ctx->started_ms) / 1000);
    } else {
        io_text(&ctx->io, "\nstate  not running\n");
    }
    if (key->is_protected != 0) {
        io_printf(&ctx->io, "key    protected by a secret\ndata   %sencrypted\n",
                  key->is_encrypted != 0 ? "" : "not ");
    }
    (void)outlook_report(ctx, NULL);
    (void)audit_report(ctx, NULL);
    json_t *unused = json_array();
    int code = status_spaces(ctx, unused);
    json_decref(unused);
    (void)connectors_report(ctx, NULL); /* Printing text needs no memory. */
    (void)mailboxes_report(ctx, NULL);
    for (size_t i = 0; i < sizeof stat_rows / sizeof stat_rows[0]; i++) {
        io_printf(&ctx->io, "%-20s %" PRIu64 "\n", stat_rows[i].name,
                  stat_value(stats, &stat_rows[i]));
    }
    if (code == CLI_EXIT_DONE && ctx->running) {
        code = peers_each(ctx, NULL);
    }
    return code;
}

int cmd_status(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_stats stats = {.size = sizeof stats};
    meshsync_status status = meshsync_node_stats(ctx->node, &stats);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, NULL);
    }
    int code = read_node_id(ctx, id);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_key_info key = {.size = sizeof key};
    (void)!meshsync_node_key_info(ctx->node, &key, NULL); /* A reader may not see the key file. */
    return ctx->json ? status_json(ctx, id, &key, &stats) : status_print(ctx, id, &key, &stats);
}
