/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the blocker in a compaction report into text and JSON. */
#include "commands/compact_blocker.h"

#include <stdio.h>
#include <string.h>

#include "print.h"
#include "values/values.h"

enum { BLOCKER_ID_BYTES = 8, BLOCKER_GRANT_BYTES = 320 };

/* The text before and after the device. */
static const struct {
    const char *name, *before, *after;
} blocker_texts[] = {
    [MESHSYNC_HELD_BY_HISTORY] = {"history", NULL, NULL},
    [MESHSYNC_HELD_BY_TAG] = {"tag", NULL, NULL},
    [MESHSYNC_HELD_BY_PEER] = {"peer", "changes that device ", " lacks"},
    [MESHSYNC_HELD_BY_ADMINISTRATOR] = {"administrator", "changes that administrator ",
                                        " has not confirmed"},
    [MESHSYNC_HELD_BY_SIGNER] = {"signer", "changes that signer ", " has not signed"},
    [MESHSYNC_HELD_BY_OLD_RELEASE] = {"old_release", "changes that administrator ",
                                      " cannot sign, because its release is older than 0.3"},
    [MESHSYNC_HELD_BY_UNRECONCILED] = {"unreconciled",
                                       "changes without a snapshot, because device ",
                                       " is unreconciled"},
    [MESHSYNC_HELD_BY_STUBS] = {"stubs", "changes that signer ",
                                " cannot sign, because it lacks what release 0.2 compacted here"},
    [MESHSYNC_HELD_BY_STOLEN] = {"stolen", "a void snapshot by the stolen device ",
                                 ", so this node has stopped syncing"},
};

static bool blocker_is_known(int32_t held_by)
{
    return held_by > 0 && (size_t)held_by < sizeof blocker_texts / sizeof blocker_texts[0];
}

/* Writes the commands with which an administrator names `device` as a signer. */
static void blocker_grant(const meshsync_space_info *info, const char *device,
                          char text[BLOCKER_GRANT_BYTES])
{
    char upgrade[BLOCKER_GRANT_BYTES / 2] = "";
    if (info->space_version < 3) {
        (void)snprintf(upgrade, sizeof upgrade, "'meshnode space upgrade %s --version 3' and ",
                       info->name);
    }
    (void)snprintf(text, BLOCKER_GRANT_BYTES, "%s'meshnode access grant %s %s signer'", upgrade,
                   info->name, device);
}

static void blocker_write_remedy(struct blocker *blocker, const meshsync_space_info *info,
                                 const char *self)
{
    char *out = blocker->remedy;
    const size_t size = sizeof blocker->remedy;
    const char *space = info->name;
    char grant[BLOCKER_GRANT_BYTES];
    blocker_grant(info, blocker->report.held_by == MESHSYNC_HELD_BY_STUBS ? self : "DEVICE", grant);
    switch (blocker->report.held_by) {
    case MESHSYNC_HELD_BY_PEER:
        (void)snprintf(out, size,
                       "sync that device, or wait until the snapshot is the smaller download");
        return;
    case MESHSYNC_HELD_BY_ADMINISTRATOR:
    case MESHSYNC_HELD_BY_SIGNER:
        (void)snprintf(out, size,
                       "run 'meshnode space compact %s' again after that device has synced, or "
                       "have an administrator name an always-on signer with %s",
                       space, grant);
        return;
    case MESHSYNC_HELD_BY_OLD_RELEASE:
        (void)snprintf(out, size,
                       "update meshsync on that device, and run 'meshnode space compact %s' again",
                       space);
        return;
    case MESHSYNC_HELD_BY_UNRECONCILED:
        (void)snprintf(out, size,
                       "run 'meshnode space compact %s' on a reconciled signer, or name one with "
                       "%s; failing that, run 'meshnode space compact %s --force' on a signer",
                       space, grant, space);
        return;
    case MESHSYNC_HELD_BY_STUBS:
        (void)snprintf(out, size, "have an administrator name this node as a signer with %s",
                       grant);
        return;
    case MESHSYNC_HELD_BY_STOLEN:
        (void)snprintf(out, size, "run 'meshnode space resync %s MEMBER'", space);
        return;
    default: return;
    }
}

bool blocker_is_void(meshsync_space *space)
{
    const meshsync_compact_options options = {
        .size = sizeof options, .dry_run = 1, .flags = MESHSYNC_COMPACT_STATUS};
    meshsync_compact_report report = {.size = sizeof report};
    return meshsync_space_compact(space, &options, &report, NULL) == MESHSYNC_OK &&
           report.held_by == MESHSYNC_HELD_BY_STOLEN;
}

meshsync_status blocker_compact(struct cli_context *ctx, meshsync_space *space,
                                const meshsync_compact_options *options, struct blocker *blocker,
                                meshsync_error *error)
{
    meshsync_space_info info = {.size = sizeof info};
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char self[2 * BLOCKER_ID_BYTES + 1];
    *blocker = (struct blocker){.report = {.size = sizeof blocker->report}};
    meshsync_status status = meshsync_space_compact(space, options, &blocker->report, error);
    if (status != MESHSYNC_OK || blocker->report.held_by < MESHSYNC_HELD_BY_PEER) {
        return status;
    }
    status = meshsync_space_get_info(space, &info, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_id(ctx->node, id);
    }
    if (status == MESHSYNC_OK) {
        meshsync_hex_format(id, BLOCKER_ID_BYTES, self);
        blocker->self = memcmp(id, blocker->report.device, sizeof id) == 0;
        blocker_write_remedy(blocker, &info, self);
    }
    return status;
}

bool blocker_put(json_t *object, const struct blocker *blocker)
{
    const meshsync_compact_report *report = &blocker->report;
    const bool held = report->held_by != MESHSYNC_HELD_BY_NOTHING;
    const char *name =
        blocker_is_known(report->held_by) ? blocker_texts[report->held_by].name : "other";
    return json_put(object, "held_by", held ? json_string(name) : json_null()) &&
           json_put(object, "held_ms", held ? json_of_u64(report->held_ms) : json_null()) &&
           (report->name[0] == '\0' ||
            json_put(object, "name", json_of_bytes(meshsync_bytes_of(report->name)))) &&
           (report->held_by < MESHSYNC_HELD_BY_PEER ||
            json_put(object, "device", json_of_hex(report->device, sizeof report->device))) &&
           (blocker->remedy[0] == '\0' ||
            json_put(object, "remedy", json_of_bytes(meshsync_bytes_of(blocker->remedy))));
}

void blocker_print(struct cli_context *ctx, const struct blocker *blocker)
{
    const meshsync_compact_report *report = &blocker->report;
    if (!blocker_is_known(report->held_by) || blocker_texts[report->held_by].before == NULL) {
        io_text(&ctx->io, "the remaining changes, for a reason unknown to this release\n");
        return;
    }
    io_text(&ctx->io, blocker_texts[report->held_by].before);
    print_hex(ctx, report->device, 4);
    if (report->name[0] != '\0') {
        io_text(&ctx->io, " ");
        print_bytes(ctx, meshsync_bytes_of(report->name));
    }
    io_text(&ctx->io, blocker->self ? " (this node)" : "");
    io_text(&ctx->io, blocker_texts[report->held_by].after);
    if (report->held_ms != 0) {
        io_text(&ctx->io, ", written since ");
        print_timestamp(ctx, report->held_ms << 16);
    }
    io_text(&ctx->io, "; ");
    print_bytes(ctx, meshsync_bytes_of(blocker->remedy));
    io_text(&ctx->io, "\n");
}
