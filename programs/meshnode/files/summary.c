/* SPDX-License-Identifier: Apache-2.0 */
/* Reports which files this node and its peers have and lack. */
#include "files/summary.h"

#include <string.h>

#include "files/folder.h"
#include "remedies.h"
#include "tier/status.h"
#include "values/values.h"

static void summary_print_missing(struct io *io, uint64_t count, uint64_t bytes)
{
    char text[2][32];
    if (count == 0) {
        io_text(io, "none missing");
    } else {
        io_printf(io, "%s missing (%s)", group_digits(count, text[0]), show_bytes(bytes, text[1]));
    }
}

bool summary_of_contents(struct cli_context *ctx, const meshsync_content_status *status,
                         json_t *object)
{
    char text[2][32];
    if (ctx->json) {
        return json_put(object, "count", json_of_u64(status->count)) &&
               json_put(object, "stored_bytes", json_of_u64(status->stored_bytes)) &&
               json_put(object, "bytes_max", json_of_u64(status->bytes_max)) &&
               json_put(object, "missing", json_of_u64(status->missing_count)) &&
               json_put(object, "missing_bytes", json_of_u64(status->missing_bytes)) &&
               json_put(object, "handover", json_of_u64(status->handover_count)) &&
               json_put(object, "received_bytes", json_of_u64(status->received_bytes)) &&
               json_put(object, "sent_bytes", json_of_u64(status->sent_bytes)) &&
               json_put(object, "bytes_per_s", json_of_u64(status->bytes_per_s)) &&
               json_put(object, "sources", json_of_u64(status->sources)) &&
               json_put(object, "reason", json_string(RESTATED(status->reason)));
    }
    io_printf(&ctx->io, "contents: %s complete, %s in the store, ",
              group_digits(status->count, text[0]), show_bytes(status->stored_bytes, text[1]));
    summary_print_missing(&ctx->io, status->missing_count, status->missing_bytes);
    if (status->reason[0] != '\0') {
        io_printf(&ctx->io, "; %s", RESTATED(status->reason));
    } else if (status->missing_count > 0 && status->bytes_per_s > 0) {
        io_printf(&ctx->io, "; fetching at %s/s", show_bytes(status->bytes_per_s, text[0]));
    }
    if (status->handover_count > 0) {
        io_printf(&ctx->io, "; %s to hand over", group_digits(status->handover_count, text[0]));
    }
    io_text(&ctx->io, "\n");
    return true;
}

/* Appends to an array member, which is created if needed. Takes the reference to `item`. */
static bool summary_append(json_t *object, const char *name, json_t *item)
{
    if (json_object_get(object, name) == NULL) {
        (void)json_put(object, name, json_array()); /* If this fails, so does the append. */
    }
    return json_array_append_new(json_object_get(object, name), item) == 0;
}

bool summary_of_space(struct cli_context *ctx, meshsync_space *space, json_t *object)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_content_status status = {.size = sizeof status};
    meshsync_folder_info folder = {.size = sizeof folder};
    bool good = true;
    if (meshsync_content_get_status(space, &status, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "cannot read the files of '%s': %s", meshsync_space_name(space),
                 error.message);
    } else if (status.bytes_max > 0 || status.count > 0 || status.missing_count > 0) {
        json_t *contents = json_object();
        io_text(&ctx->io, ctx->json ? "" : "  ");
        good = json_put(object, "contents", contents) &&
               summary_of_contents(ctx, &status, contents) &&
               cold_summary(ctx, space, "  ", contents);
    }
    for (uint32_t i = 0; good && meshsync_folder_at(space, i, &folder, NULL) == MESHSYNC_OK; i++) {
        if (ctx->json) {
            good = summary_append(object, "folders", json_of_folder(ctx, &folder));
        } else {
            io_text(&ctx->io, "  folder ");
            folder_print_summary(ctx, &folder);
        }
    }
    return good;
}

static bool summary_of_link(struct cli_context *ctx, const char *space,
                            const meshsync_content_peer *peer, json_t *object)
{
    char text[2][32];
    if (ctx->json) {
        return summary_append(object, "contents",
                              json_pack("{s:s,s:o,s:o,s:b,s:b,s:b,s:o,s:o}", "space", space,
                                        "missing", json_of_u64(peer->missing_count),
                                        "missing_bytes", json_of_u64(peer->missing_bytes),
                                        "wants_all", peer->wants_all, "no_room", peer->lacks_room,
                                        "folder_blocked", peer->folder_blocked, "received_bytes",
                                        json_of_u64(peer->received_bytes), "sent_bytes",
                                        json_of_u64(peer->sent_bytes)));
    }
    io_printf(&ctx->io, "  contents of %s: wants %s, ", space,
              peer->wants_all != 0 ? "all" : "only some");
    summary_print_missing(&ctx->io, peer->missing_count, peer->missing_bytes);
    io_printf(&ctx->io, "%s%s; %s sent to it, %s received\n",
              peer->lacks_room != 0 ? ", and it has no room" : "",
              peer->folder_blocked != 0 ? ", but a folder is blocked" : "",
              show_bytes(peer->sent_bytes, text[0]), show_bytes(peer->received_bytes, text[1]));
    return true;
}

bool summary_of_peer(struct cli_context *ctx, const meshsync_peer_info *info, json_t *object)
{
    meshsync_content_peer peer = {.size = sizeof peer};
    meshsync_space *space = NULL;
    bool good = true;
    for (uint32_t s = 0; good && meshsync_space_at(ctx->node, s, &space) == MESHSYNC_OK; s++) {
        for (uint32_t i = 0; meshsync_content_peer_at(space, i, &peer, NULL) == MESHSYNC_OK; i++) {
            if (peer.reported != 0 && memcmp(peer.device, info->id, sizeof peer.device) == 0) {
                good = summary_of_link(ctx, meshsync_space_name(space), &peer, object);
                break;
            }
        }
    }
    return good;
}
