/* SPDX-License-Identifier: Apache-2.0 */
/* The 'clone' command, which joins a share and waits until its folder or table is complete. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "commands/pasted_ticket.h"
#include "commands/space_storage.h"
#include "commit.h"
#include "files/folder.h"
#include "files/want.h"
#include "home_paths.h"
#include "input.h"
#include "secret/unlock.h"
#include "secure/ticket_flags.h"
#include "secure/ticket_format.h"
#include "share/confirmation.h"
#include "share/destination.h"
#include "share/marker.h"
#include "share/pushed.h"
#include "share/sharing.h"
#include "share/source.h"
#include "values/values.h"
#include "workcopy/new_space.h"

enum { CLONE_FOLLOW_MS = 250, CLONE_REASON_BYTES = 272 };

enum { CLONE_REINSTATED_MS = 2000 }; /* For the sharer to say that a revocation has ended. */

struct clone {
    struct sharing sharing; /* First, so that a callback can cast it. */
    struct {                /* The parts of the ticket that are not secret. */
        uint8_t space[MESHSYNC_SPACE_ID_BYTES];
        char name[MESHSYNC_NAME_BYTES_MAX + 1];
        uint32_t rights;
        uint32_t hints; /* See secure/ticket_flags.h. */
    } ticket;
    meshsync_space_relay relay;
    meshsync_error storage; /* The result of the visit; E_NOT_FOUND without a storage. */
    struct confirmation_wait confirmation;
    meshsync_folder_info folder;
    meshsync_snapshot *snapshot; /* During the check of a folder. */
    uint64_t connected_ms;       /* When a source of the data was last connected. */
    uint64_t moved_ms, moved;    /* When the measure of progress last changed, and its value. */
    uint64_t refusal_ms;         /* Until then, a refusal may be one that the node remembers. */
    int code;
    bool was_connected; /* A source that was reached once gets time to come back. */
    bool has_joined;    /* True if this command has made the node join. */
    bool is_done;       /* True once the copy has been complete. */
};

static bool clone_is_folder(const struct clone *clone)
{
    return strcmp(clone->sharing.manifest.format, "folder") == 0;
}

/* ---- Joining and waiting ---- */

static meshsync_status clone_dial(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_status status = MESHSYNC_OK;
    const bool relayed =
        meshsync_space_relay_get(sharing->ctx->space, &clone->relay, NULL) == MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_ticket_address_at(sharing->ticket, i, address, &sharing->error);
        if (status == MESHSYNC_OK && !(relayed && strcmp(address, clone->relay.address) == 0)) {
            status = meshsync_peer_add(sharing->ctx->node, address, &sharing->error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* An earlier 'clone --at' fetches only on request, so a live copy would never be complete. */
static meshsync_status clone_want_files(struct clone *clone)
{
    meshsync_space *space = clone->sharing.ctx->space;
    meshsync_content_rule rule = {.size = sizeof rule};
    const bool asks = meshsync_folder_at(space, 0, &clone->folder, NULL) == MESHSYNC_E_END &&
                      meshsync_content_rule_at(space, 1, &rule, NULL) == MESHSYNC_E_END &&
                      meshsync_content_rule_at(space, 0, &rule, NULL) == MESHSYNC_OK &&
                      rule.want == MESHSYNC_WANT_ASK && rule.pattern[0] == '\0' &&
                      rule.collection[0] == '\0' && rule.bytes_min == 0 && rule.bytes_max == 0;
    return asks ? meshsync_content_set_rules(space, &rule, 0, &clone->sharing.error) : MESHSYNC_OK;
}

static int clone_join(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    struct cli_context *ctx = sharing->ctx;
    meshsync_space *known = sharing_space(ctx->node, clone->ticket.space);
    meshsync_space_info info = {.size = sizeof info};
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    sharing_space_name(sharing, sharing->path[0] != '\0' ? sharing->path : clone->ticket.name,
                       name);
    if (known != NULL && meshsync_space_get_info(known, &info, NULL) == MESHSYNC_OK &&
        meshsync_node_id(ctx->node, self) == MESHSYNC_OK &&
        msy_source_is_sharer(known, self, sizeof self)) {
        return cli_fail(ctx, MESHSYNC_E_EXISTS,
                        "the node in '%s' is the one that shares this data; to clone on the same "
                        "machine, add -d DIR for a second node",
                        ctx->dir);
    }
    meshsync_status status = meshsync_space_join(
        ctx->node, sharing->ticket, known != NULL ? NULL : name, &ctx->space, &sharing->error);
    clone->has_joined = clone->has_joined || (known == NULL && status == MESHSYNC_OK);
    /* A device that has joined needs only the addresses, so the ticket may have expired. */
    if (known != NULL && info.left == 0 &&
        (status == MESHSYNC_E_EXISTS || status == MESHSYNC_E_INVALID)) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        if (meshsync_space_refusal(known, &refusal, NULL) == MESHSYNC_OK &&
            refusal.reason == MESHSYNC_REFUSAL_REMOVED) {
            clone->refusal_ms = monotonic_ms() + CLONE_REINSTATED_MS;
        }
        ctx->space = known;
        status = clone_want_files(clone);
        status = status == MESHSYNC_OK ? clone_dial(clone) : status;
        if (clone->refusal_ms == 0 &&
            (clone->ticket.rights & ~info.rights & MESHSYNC_ACTION_WRITE) != 0) {
            cli_warn(ctx, "this device stays a reader; the sharer can change that with 'meshnode "
                          "access grant'");
        }
    }
    /* Files arrive while the sharer is still confirming its source. */
    status = status == MESHSYNC_OK ? meshsync_folder_expect(ctx->space, &sharing->error) : status;
    if (status == MESHSYNC_OK && cli_given(&ctx->args, CLI_OPT_STORAGE)) {
        struct home_buffer expanded;
        status = meshsync_storage_locate(
            ctx->space, home_path(cli_text(&ctx->args, CLI_OPT_STORAGE), &expanded),
            &sharing->error);
    }
    return status == MESHSYNC_OK && cli_given(&ctx->args, CLI_OPT_CURRENT)
               ? want_only_current(ctx)
               : sharing_check(sharing, status);
}

static int clone_unreachable(struct clone *clone)
{
    struct cli_context *ctx = clone->sharing.ctx;
    meshsync_peer_info peer = {.size = sizeof peer};
    char *tried = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&tried, &len);
    if (out == NULL) {
        return no_memory(ctx);
    }
    for (uint32_t i = 0; meshsync_peer_at(ctx->node, i, &peer) == MESHSYNC_OK; i++) {
        (void)fprintf(out, "tried %s (%s); ", peer.address,
                      peer.last_error_text[0] != '\0'       ? peer.last_error_text
                      : peer.state >= MESHSYNC_PEER_SYNCING ? "it does not offer this share"
                                                            : "no answer");
    }
    if (clone->relay.address[0] != '\0') {
        (void)fprintf(out, "tried the relay %s (%s); ", clone->relay.address,
                      clone->relay.problem[0] != '\0' ? clone->relay.problem : "no answer");
    }
    if (clone->storage.status != MESHSYNC_E_NOT_FOUND) {
        (void)fprintf(out, "tried the storage (%s); ", clone->storage.message);
    }
    const int code =
        fclose(out) != 0 ? no_memory(ctx)
        : clone->was_connected
            ? cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                       "cannot reach the sharer any more: %scheck the network and that 'meshnode "
                       "share' is running, and repeat this command to resume",
                       tried)
            : cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                       "cannot reach the sharer: %scheck that 'meshnode share' is running and that "
                       "no firewall blocks its port, and repeat this command. If the sharer has "
                       "another address, add --peer ADDR:PORT. If it is behind NAT, share with "
                       "--advertise or --relay",
                       len > 0 ? tried : "the ticket has no address; ");
    free(tried);
    return code;
}

/* Fails if this device has lost its access, or will not get any. */
static int clone_check_access(struct sharing *sharing)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    const meshsync_status status =
        meshsync_space_refusal(sharing->ctx->space, &refusal, &sharing->error);
    if (status == MESHSYNC_OK && refusal.reason >= MESHSYNC_REFUSAL_TICKET_USED_UP) {
        progress_clear(&sharing->progress);
        return cli_fail(sharing->ctx, MESHSYNC_E_REFUSED, "%s", refusal.message);
    }
    return sharing_check(sharing, status);
}

static bool clone_is_dead_end(int32_t reason)
{
    return reason == MESHSYNC_REASON_CONNECTION_REFUSED || reason == MESHSYNC_REASON_PROXY ||
           reason == MESHSYNC_REASON_PEER_TOO_OLD;
}

/* True if at every address nothing listens, the sharer is too old, or the proxy has given up.
 * Silence may be an outage. */
static bool clone_is_turned_away(struct clone *clone)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; meshsync_peer_at(clone->sharing.ctx->node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.state != MESHSYNC_PEER_IDLE || !clone_is_dead_end(peer.last_error_reason)) {
            return false;
        }
    }
    return clone->relay.address[0] == '\0' || clone_is_dead_end(clone->relay.problem_reason);
}

/* Shows progress, and fails if waiting longer is futile. `moved` changes with any progress. */
static int clone_keep_waiting(struct clone *clone, uint64_t moved, meshsync_content_progress now)
{
    struct sharing *sharing = &clone->sharing;
    struct cli_context *ctx = sharing->ctx;
    meshsync_space_peer peer = {.size = sizeof peer};
    const uint64_t now_ms = monotonic_ms();
    const bool relayed = meshsync_space_relay_get(ctx->space, &clone->relay, NULL) == MESHSYNC_OK &&
                         (clone->relay.state == MESHSYNC_SPACE_RELAY_LIVE ||
                          clone->relay.state == MESHSYNC_SPACE_RELAY_WAITING);
    const bool connected = relayed || clone->storage.status == MESHSYNC_OK ||
                           meshsync_space_peer_at(ctx->space, 0, &peer, NULL) == MESHSYNC_OK;
    clone->was_connected = clone->was_connected || connected;
    clone->moved_ms = moved != clone->moved ? now_ms : clone->moved_ms;
    clone->connected_ms = connected || moved != clone->moved ? now_ms : clone->connected_ms;
    clone->moved = moved;
    if (clone->relay.state == MESHSYNC_SPACE_RELAY_WAITING && now.reason[0] == '\0') {
        /* Only a device that is admitted learns the quota. */
        now.reason =
            clone->relay.quota_bytes != 0
                ? clone->relay.problem
                : "the relay is reachable, but 'meshnode share' must run to admit this device";
    }
    int code = sharing_report(sharing, connected ? "cloning" : "connecting", now);
    code =
        code == CLI_EXIT_DONE && now_ms >= clone->refusal_ms ? clone_check_access(sharing) : code;
    const bool patient = cli_given(&ctx->args, CLI_OPT_TIMEOUT) || clone->was_connected;
    if (code != CLI_EXIT_DONE ||
        !(progress_is_late(&sharing->progress, clone->moved_ms) ||
          (!patient && now_ms - clone->connected_ms >= SHARING_CONNECT_MS &&
           clone_is_turned_away(clone)))) {
        return code;
    }
    progress_clear(&sharing->progress);
    return !connected ? clone_unreachable(clone)
                      : cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                                 "the copy is not complete: %s; repeat the command to resume",
                                 now.reason[0] != '\0' ? now.reason : "the time ran out");
}

/* True if the node has all the changes of a source that it can reach now. */
static bool clone_is_current(struct clone *clone)
{
    struct cli_context *ctx = clone->sharing.ctx;
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_space_peer peer = {.size = sizeof peer};
    uint32_t peers = 0;
    if (meshsync_space_catch_up_get(ctx->space, &state, NULL) != MESHSYNC_OK ||
        state.has_data == 0 || (state.heard == 0 && !ctx->beside)) {
        return false;
    }
    for (; meshsync_space_peer_at(ctx->space, peers, &peer, NULL) == MESHSYNC_OK; peers++) {
        if (peer.behind_changes > 0 || peer.lag_changes == UINT64_MAX) {
            return false;
        }
    }
    return peers > 0 || clone->storage.status == MESHSYNC_OK ||
           (clone->relay.state == MESHSYNC_SPACE_RELAY_LIVE &&
            (!ctx->beside ||
             meshsync_space_relay_wait(ctx->space, SHARING_CONNECT_MS, NULL) == MESHSYNC_OK));
}

static int clone_await_manifest(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_content_options visit = *progress_options(&sharing->progress);
    visit.flags = MESHSYNC_STORAGE_NO_FILES;
    clone->storage.status = meshsync_storage_sync(sharing->ctx->space, &visit, &clone->storage);
    for (;;) {
        const bool current = clone_is_current(clone);
        meshsync_status status =
            meshsync_space_get_info(sharing->ctx->space, &info, &sharing->error);
        status = status == MESHSYNC_OK && current ? manifest_read(sharing) : status;
        if (status == MESHSYNC_E_NOT_FOUND) {
            progress_clear(&sharing->progress);
            return cli_fail(
                sharing->ctx, status,
                "the ticket is not from 'meshnode share'; this node has joined its space as '%s', "
                "so continue with 'meshnode folder add' or 'meshnode export'",
                info.name);
        }
        const bool ready = current && sharing->manifest.ready;
        if (status != MESHSYNC_OK ||
            (ready && !confirmation_is_awaited(&clone->confirmation, sharing) &&
             io_alive(&sharing->ctx->io))) {
            progress_clear(&sharing->progress);
            return status == MESHSYNC_OK ? clone_check_access(sharing)
                                         : sharing_check(sharing, status);
        }
        char digits[32];
        char reason[64] = "";
        if (info.joined != 0) {
            (void)snprintf(reason, sizeof reason, "%s entries have arrived",
                           group_digits(info.entries, digits));
        }
        const int code = clone_keep_waiting(
            clone, info.changes + info.install_bytes,
            (meshsync_content_progress){
                .reason = current ? "'meshnode share' has not finished reading the data" : reason});
        if (code != CLI_EXIT_DONE) {
            return code;
        }
        (void)poll(NULL, 0, SHARING_POLL_MS);
    }
}

/* ---- Folders ---- */

/* Lists the copy before the node can change it. Joins while a node that the command starts is still
 * offline, so that it fetches no file before it has the rules of --current. */
static int clone_prepare(struct sharing *sharing)
{
    struct clone *clone = (struct clone *)sharing;
    const uint8_t *id = clone->ticket.space;
    meshsync_space *known = sharing_space(sharing->ctx->node, id);
    clone->confirmation.was_online = sharing->ctx->beside;
    if (known != NULL) {
        confirmation_prepare(&clone->confirmation, known);
    }
    if (known != NULL && meshsync_folder_at(known, 0, &clone->folder, NULL) == MESHSYNC_OK &&
        marker_read(clone->folder.directory, id, NULL)) {
        update_begin(&sharing->update, clone->folder.directory);
    }
    const bool has_path = sharing->path[0] != '\0';
    const uint32_t needed = MSY_TICKET_FOLDER | (has_path ? 0 : MSY_TICKET_NAMES_PATH);
    const int code =
        known == NULL && (clone->ticket.hints & needed) == needed
            ? destination_check(sharing->ctx, has_path ? sharing->path : clone->ticket.name, id)
            : CLI_EXIT_DONE;
    return code == CLI_EXIT_DONE ? clone_join(clone) : code;
}

static int clone_add_folder(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    struct cli_context *ctx = sharing->ctx;
    const char *name = sharing->manifest.collection;
    const char *links = cli_text(&ctx->args, CLI_OPT_LINKS);
    bool resumes = false;
    const int code = destination_claim(sharing, &resumes);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    update_begin(&sharing->update, sharing->path);
    if (!resumes) {
        folder_hide_marker(ctx, sharing->path);
    }
    const meshsync_folder_options options = {
        .size = sizeof options,
        .ignore = resumes ? NULL : SHARING_IGNORE_LINE,
        .work_dir = cli_text(&ctx->args, CLI_OPT_WORK_DIR),
        .marker_file = 1,
        .all_links = links != NULL && strcmp(links, "all") == 0,
        .reset = links != NULL ? MESHSYNC_FOLDER_RESET_ALL_LINKS : 0};
    return sharing_check(
        sharing, meshsync_folder_add(ctx->space, name, sharing->path, &options, &sharing->error));
}

static bool clone_lacks_key(struct clone *clone, meshsync_bytes key)
{
    meshsync_entry entry;
    return meshsync_get(clone->snapshot, clone->sharing.manifest.collection,
                        &(meshsync_path){&key, 1}, &entry, NULL) == MESHSYNC_E_NOT_FOUND;
}

/* A file that the user has added does not make the copy incomplete. One that is held because
 * it may be deleted or erased data does. */
static int32_t clone_note_problem(void *user, const meshsync_folder_item *item)
{
    struct clone *clone = user;
    struct cli_context *ctx = clone->sharing.ctx;
    const int32_t reason = item->reason == MESHSYNC_REASON_ERASURE_PENDING
                               ? MESHSYNC_REASON_HELD_OUTDATED
                               : item->reason;
    if (!sharing_has(clone->sharing.path, item->path) || reason == MESHSYNC_REASON_HELD_OUTDATED ||
        !clone_lacks_key(clone, meshsync_bytes_of(item->path))) {
        clone->code = cli_fail_because(
            ctx, MESHSYNC_E_CONFLICT, reason,
            "the copy differs at '%s': %s%s; 'meshnode folder status %s' lists all such paths",
            item->path, item->detail[0] != '\0' ? item->detail : "it is missing here",
            item->reason == MESHSYNC_REASON_LINK_OUTSIDE
                ? " (--links all), or ask the sharer to add --copy-links"
                : "",
            meshsync_space_name(ctx->space));
    }
    return clone->code;
}

static int clone_check_folder(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    const json_t *omitted = sharing->manifest.omitted;
    meshsync_status status =
        meshsync_snapshot_open(sharing->ctx->space, &clone->snapshot, &sharing->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_folder_list(sharing->ctx->space, sharing->manifest.collection,
                                      MESHSYNC_FOLDER_PROBLEM | MESHSYNC_FOLDER_ABSENT |
                                          MESHSYNC_FOLDER_HELD,
                                      clone_note_problem, clone, &sharing->error);
    }
    for (size_t i = 0;
         status == MESHSYNC_OK && clone->code == CLI_EXIT_DONE && i < json_array_size(omitted);
         i++) {
        struct owned_bytes path = {.memory = NULL};
        if (bytes_from_json(json_array_get(omitted, i), &path) == NULL &&
            clone_lacks_key(clone, path.bytes)) {
            clone->code = cli_fail(sharing->ctx, MESHSYNC_E_NOT_FOUND,
                                   "the copy lacks '%.*s', which the sharer withheld as a secret "
                                   "or could not read; its 'share' has named the cause: correct "
                                   "or ignore the file there, and repeat both commands",
                                   (int)path.bytes.len, (const char *)path.bytes.data);
        }
        owned_bytes_fini(&path);
    }
    meshsync_snapshot_close(clone->snapshot);
    return status == MESHSYNC_OK ? clone->code : sharing_check(sharing, status);
}

/* Skips the files that have their bytes, and wait only for others. */
static int32_t clone_name_lacking(void *reason, const meshsync_folder_item *item)
{
    if (item->detail[0] == '\0') {
        (void)snprintf(reason, CLONE_REASON_BYTES,
                       "no connected peer has '%.200s', so start a device that has it", item->path);
    }
    return item->detail[0] == '\0';
}

static int clone_folder(struct clone *clone, bool *complete)
{
    struct sharing *sharing = &clone->sharing;
    meshsync_space *space = sharing->ctx->space;
    meshsync_folder_info *info = &clone->folder;
    meshsync_content_status content = {.size = sizeof content};
    int code = clone_add_folder(clone);
    while (code == CLI_EXIT_DONE) {
        const char *name = sharing->manifest.collection;
        const meshsync_status synced = folder_sync_slice(space, name, &sharing->error);
        meshsync_status status = synced == MESHSYNC_OK || synced == MESHSYNC_E_TIMEOUT
                                     ? meshsync_folder_get_info(space, name, info, &sharing->error)
                                     : synced;
        if (status == MESHSYNC_OK) {
            status = synced == MESHSYNC_OK
                         ? manifest_read(sharing)
                         : meshsync_content_get_status(space, &content, &sharing->error);
        }
        if (status != MESHSYNC_OK || synced == MESHSYNC_OK) {
            progress_clear(&sharing->progress);
            *complete = status == MESHSYNC_OK && sharing->manifest.ready;
            return *complete ? clone_check_folder(clone) : sharing_check(sharing, status);
        }
        meshsync_content_progress now = folder_progress(info, &content);
        char lacking[CLONE_REASON_BYTES] = "";
        if (content.stall == MESHSYNC_STALL_NO_SOURCE &&
            meshsync_folder_list(space, name, MESHSYNC_FOLDER_PENDING, clone_name_lacking, lacking,
                                 NULL) == MESHSYNC_OK &&
            lacking[0] != '\0') {
            now.reason = lacking;
        }
        code = clone_keep_waiting(
            clone, now.done_bytes + info->files + info->pending_files * 2 + info->work_done_bytes,
            now);
    }
    return code;
}

/* ---- The command ---- */

static int clone_print(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    struct cli_context *ctx = sharing->ctx;
    const char *space = meshsync_space_name(ctx->space);
    char text[2][32];
    update_end(&sharing->update, sharing->path);
    if (ctx->json) {
        if (!json_line(ctx, json_pack("{s:s,s:s,s:s,s:o,s:o*}", "space", space, "collection",
                                      sharing->manifest.collection, "kind",
                                      clone_is_folder(clone)                 ? "folder"
                                      : manifest_is_file(&sharing->manifest) ? "file"
                                                                             : "table",
                                      "path", json_of_bytes(meshsync_bytes_of(sharing->path)),
                                      "update", update_json(&sharing->update)))) {
            return no_memory(ctx);
        }
    } else if (manifest_is_file(&sharing->manifest)) {
        io_printf(&ctx->io, "cloned the file to %s\n", sharing->path);
    } else if (clone_is_folder(clone)) {
        io_printf(&ctx->io, "cloned %s file%s (%s) to %s\n",
                  group_digits(clone->folder.files, text[0]), plural_s(clone->folder.files),
                  show_bytes(clone->folder.bytes, text[1]), sharing->path);
    } else {
        io_printf(&ctx->io, "cloned the table '%s' of the space '%s' to %s\n",
                  sharing->manifest.collection, space, sharing->path);
    }
    if (!ctx->json) {
        update_print(&sharing->update, ctx);
    }
    update_fini(&sharing->update);
    cli_warn_end(ctx, CLI_EXIT_DONE);
    return io_deliver(&ctx->io) ? CLI_EXIT_DONE : CLI_EXIT_STORE;
}

/* The node syncs a folder by itself, but a table's file must be written again. */
static int clone_follow(struct clone *clone)
{
    struct sharing *sharing = &clone->sharing;
    uint8_t saved[SHARING_HASH_BYTES] = {0};
    uint8_t now[SHARING_HASH_BYTES];
    int code = CLI_EXIT_DONE;
    while (code == CLI_EXIT_DONE && io_alive(&sharing->ctx->io)) {
        bool written = false;
        code = sharing_check(sharing, sharing_digest(sharing, sharing->manifest.collection, now));
        if (code == CLI_EXIT_DONE && !clone_is_folder(clone) &&
            memcmp(saved, now, sizeof now) != 0) {
            code = clone_table(sharing, &written);
        }
        if (written) {
            memcpy(saved, now, sizeof saved);
        }
        code = code == CLI_EXIT_DONE ? sharing_report(sharing, NULL, (meshsync_content_progress){0})
                                     : code;
        code = code == CLI_EXIT_DONE ? clone_check_access(sharing) : code;
        (void)poll(NULL, 0, CLONE_FOLLOW_MS);
    }
    return code;
}

/* Only the data can show that a path is unfit, so the join comes first and is undone. */
static void clone_undo_join(struct clone *clone, int code)
{
    meshsync_space *space = clone->sharing.ctx->space;
    if (clone->has_joined && (code == CLI_EXIT_USAGE || code == CLI_EXIT_REFUSED) &&
        meshsync_folder_at(space, 0, &clone->folder, NULL) == MESHSYNC_E_END &&
        msy_wc_undo_join(space)) {
        clone->sharing.ctx->space = NULL;
    }
}

static int clone_work(struct sharing *sharing)
{
    struct clone *clone = (struct clone *)sharing;
    int code = CLI_EXIT_DONE;
    clone->connected_ms = clone->moved_ms = monotonic_ms();
    while (code == CLI_EXIT_DONE && !clone->is_done) {
        bool complete = false;
        code = clone_await_manifest(clone);
        if (code == CLI_EXIT_DONE) {
            code = destination_choose(sharing);
            code = code != CLI_EXIT_DONE    ? code
                   : clone_is_folder(clone) ? clone_folder(clone, &complete)
                                            : clone_table(sharing, &complete);
            clone_undo_join(clone, code);
        }
        if (code == CLI_EXIT_DONE && complete) {
            code = clone_conclude(sharing, clone_is_folder(clone) ? &clone->folder : NULL);
            code = code == CLI_EXIT_DONE ? confirmation_report(&clone->confirmation, sharing->ctx)
                                         : code;
        }
        clone->is_done = code == CLI_EXIT_DONE && complete;
        code = clone->is_done ? clone_print(clone) : code;
    }
    return code == CLI_EXIT_DONE && cli_given(&sharing->ctx->args, CLI_OPT_FOLLOW)
               ? clone_follow(clone)
               : code;
}

static bool clone_has_read_key(const struct clone *clone)
{
    return clone->sharing.ticket != NULL && strncmp(clone->sharing.ticket, "msk", 3) == 0;
}

static meshsync_status clone_decode_ticket(struct clone *clone)
{
    const char *text = clone->sharing.ticket;
    struct msy_ticket *ticket = malloc(sizeof *ticket);
    if (ticket == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status =
        msy_ticket_decode(text, strlen(text), ticket, &clone->sharing.error);
    if (status == MESHSYNC_OK) {
        memcpy(clone->ticket.space, ticket->space, sizeof clone->ticket.space);
        memcpy(clone->ticket.name, ticket->name, sizeof clone->ticket.name);
        clone->ticket.rights = ticket->role;
        clone->ticket.hints = ticket->uses_max;
    }
    msy_ticket_wipe(ticket);
    free(ticket);
    return status;
}

static int clone_read_ticket(struct clone *clone, const char *given)
{
    struct sharing *sharing = &clone->sharing;
    meshsync_status status = MESHSYNC_E_INVALID;
    char *text = NULL;
    size_t len = 0;
    const int code = strcmp(given, "-") == 0
                         ? read_text(sharing->ctx, PASTED_TICKET_BYTES_MAX, &text, &len)
                         : CLI_EXIT_DONE;
    for (int wrapped = 0; code == CLI_EXIT_DONE && wrapped < 2 && status == MESHSYNC_E_INVALID;
         wrapped++) {
        free(sharing->ticket);
        sharing->ticket = pasted_ticket(text != NULL ? text : given, wrapped == 1);
        status = sharing->ticket == NULL     ? MESHSYNC_E_NO_MEMORY
                 : clone_has_read_key(clone) ? MESHSYNC_OK
                                             : clone_decode_ticket(clone);
    }
    free(text);
    return code != CLI_EXIT_DONE || status == MESHSYNC_OK
               ? code
               : cli_error(sharing->ctx, status, &sharing->error);
}

static int clone_live(struct clone *clone, const char *path)
{
    struct cli_context *ctx = clone->sharing.ctx;
    int code = pushed_refuse(ctx, CLI_OPTIONS(CLI_OPT_ONLY, CLI_OPT_NO_FILES, CLI_OPT_ALLOW_ERASED),
                             "needs a version, but this ticket is for a live share; add --at TAG");
    if (path == NULL && marker_read(".", clone->ticket.space, NULL)) {
        path = ".";
    }
    code = code == CLI_EXIT_DONE ? unlock_check(ctx) : code;
    code = code == CLI_EXIT_DONE && path != NULL ? sharing_locate(&clone->sharing, path) : code;
    return code == CLI_EXIT_DONE ? sharing_host(&clone->sharing) : code;
}

int cmd_clone(struct cli_context *ctx, int argc, char **argv)
{
    const char *links = cli_text(&ctx->args, CLI_OPT_LINKS);
    struct clone clone = {
        .sharing = {.prepare = clone_prepare, .work = clone_work, .ctx = ctx, .fd = -1},
        .relay.size = sizeof clone.relay,
        .folder.size = sizeof clone.folder};
    if (links != NULL && strcmp(links, "all") != 0 && strcmp(links, "inside") != 0) {
        return cli_usage(ctx, "--links takes inside or all, not '%s'", links);
    }
    int code = progress_begin(&clone.sharing.progress, ctx, "");
    code = code == CLI_EXIT_DONE ? clone_read_ticket(&clone, argv[0]) : code;
    if (code == CLI_EXIT_DONE) {
        const char *path = argc > 1 ? argv[1] : NULL;
        code = clone_has_read_key(&clone) || cli_given(&ctx->args, CLI_OPT_AT) ||
                       (clone.ticket.hints & MSY_TICKET_PUSHED) != 0
                   ? pushed_clone(ctx, clone.sharing.ticket, path)
                   : clone_live(&clone, path);
    }
    update_fini(&clone.sharing.update);
    free(clone.sharing.ticket);
    return code;
}
