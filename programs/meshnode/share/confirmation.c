/* SPDX-License-Identifier: Apache-2.0 */
/* Requests and checks the confirmations of a share. */
#include "share/confirmation.h"

#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/deadline.h"

#define CONFIRMATION_LACKING "'%s' is as the sharer last published it, and may be outdated; "
#define CONFIRMATION_SILENT                                                                        \
    CONFIRMATION_LACKING                                                                           \
    "for later edits, 'meshnode share' or 'meshnode run --shares' must run there"
#define CONFIRMATION_REMEDY "; then repeat this command, or pass --anyway to accept the copy"

enum {
    CONFIRMATION_BYTES_MAX = 16 * 1024, /* Holds all requests and a problem. */
    CONFIRMATION_ASK_MS = 2 * MSY_SOURCE_HEARTBEAT_MS
};

static int64_t confirmation_unix_ms(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static const char *confirmation_device(const uint8_t *id, char out[MSY_SOURCE_DEVICE_BYTES])
{
    return sodium_bin2hex(out, MSY_SOURCE_DEVICE_BYTES, id, MSY_SOURCE_DEVICE_BYTES / 2);
}

/* Returns NULL on failure. */
static meshsync_feed *confirmation_open_feed(meshsync_space *space)
{
    const meshsync_feed_options options = {.size = sizeof options, .from_now = 1, .control = 1};
    meshsync_feed *feed = NULL;
    return meshsync_feed_open(space, &options, &feed, NULL) == MESHSYNC_OK ? feed : NULL;
}

/* ---- The clone ---- */

/* Returns NULL if there is no valid confirmation. */
static json_t *confirmation_read(meshsync_space *space)
{
    const meshsync_bytes key = meshsync_bytes_of(MSY_SOURCE_CONFIRMATION_KEY);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    json_t *json = NULL;
    if (meshsync_snapshot_open(space, &snapshot, NULL) == MESHSYNC_OK &&
        meshsync_get(snapshot, SHARING_MANIFEST, &(meshsync_path){&key, 1}, &entry, NULL) ==
            MESHSYNC_OK &&
        entry.value.bytes.len <= CONFIRMATION_BYTES_MAX) {
        json = json_loadb((const char *)entry.value.bytes.data, entry.value.bytes.len, 0, NULL);
    }
    meshsync_snapshot_close(snapshot);
    return json;
}

void confirmation_prepare(struct confirmation_wait *wait, meshsync_space *space)
{
    json_t *json = confirmation_read(space);
    wait->known_ms = json_integer_value(json_object_get(json, "began_ms"));
    json_decref(json);
}

/* Asks the sharer for a comparison, by writing this device's name again. That is the only record
 * that a reader may write, and the sharer takes any control record as a request. */
static void confirmation_request(struct confirmation_wait *wait, meshsync_space *space,
                                 const uint8_t *self)
{
    const meshsync_access_question question = {
        .size = sizeof question, .device = self, .action = MESHSYNC_ACTION_READ};
    meshsync_access access = {.size = sizeof access};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = confirmation_open_feed(space);
    const bool sent = feed != NULL &&
                      meshsync_access_explain(space, &question, &access, NULL) == MESHSYNC_OK &&
                      meshsync_access_set_name(space, access.name, NULL) == MESHSYNC_OK;
    while (sent && wait->request == 0 &&
           meshsync_feed_next(feed, MSY_SOURCE_HEARTBEAT_MS, &event, NULL) == MESHSYNC_OK) {
        wait->request =
            memcmp(event.device, self, sizeof event.device) == 0 ? (int64_t)event.hlc : 0;
    }
    meshsync_feed_close(feed);
    wait->ask_ms = monotonic_ms() + CONFIRMATION_ASK_MS;
}

/* Returns true if the sharer is connected, and estimates the command's start by the sharer's clock.
 * Network delay makes an estimate too early, so the latest one counts. */
static bool confirmation_find_sharer(struct confirmation_wait *wait, struct sharing *sharing)
{
    meshsync_space *space = sharing->ctx->space;
    meshsync_space_peer peer = {.size = sizeof peer};
    for (uint32_t i = 0; meshsync_space_peer_at(space, i, &peer, NULL) == MESHSYNC_OK; i++) {
        if (msy_source_is_sharer(space, peer.id, sizeof peer.id)) {
            const int64_t start_ms =
                (int64_t)((uint64_t)confirmation_unix_ms() + (uint64_t)peer.clock_offset_ms -
                          (monotonic_ms() - sharing->progress.begin_ms));
            if (peer.has_clock != 0 && !wait->was_online && start_ms > wait->start_ms) {
                wait->start_ms = start_ms;
            }
            return true;
        }
    }
    return false;
}

/* Accepts the confirmation if it is recent enough. Returns false if the share has none at all. */
static bool confirmation_check(struct confirmation_wait *wait, meshsync_space *space,
                               const uint8_t *self)
{
    char device[MSY_SOURCE_DEVICE_BYTES];
    json_t *json = confirmation_read(space);
    const char *problem = json_string_value(json_object_get(json, "problem"));
    const int64_t began_ms = json_integer_value(json_object_get(json, "began_ms"));
    const int64_t answered = json_integer_value(
        json_object_get(json_object_get(json, "requests"), confirmation_device(self, device)));
    const bool exists = problem != NULL;
    if (exists &&
        ((wait->request != 0 && answered >= wait->request) ||
         (wait->start_ms != 0 && began_ms >= wait->start_ms && began_ms != wait->known_ms))) {
        (void)snprintf(wait->problem, sizeof wait->problem, "%s", problem);
        wait->fails = json_is_true(json_object_get(json, "fails"));
        wait->state = CONFIRMATION_ARRIVED;
    }
    json_decref(json);
    return exists;
}

bool confirmation_is_awaited(struct confirmation_wait *wait, struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    struct progress *progress = &sharing->progress;
    char notice[MSY_SOURCE_NOTICE_BYTES];
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    /* Release 0.4 publishes neither notices nor confirmations. */
    if (wait->state != CONFIRMATION_AWAITED || !msy_source_notice_read(ctx->space, notice) ||
        meshsync_node_id(ctx->node, self) != MESHSYNC_OK) {
        return false;
    }
    const bool is_direct = confirmation_find_sharer(wait, sharing);
    const bool will_answer = confirmation_check(wait, ctx->space, self) && is_direct;
    const uint64_t now_ms = monotonic_ms();
    if (wait->state == CONFIRMATION_ARRIVED) {
        return false;
    }
    if (wait->heard_ms == 0 || strcmp(notice, wait->notice) != 0) {
        /* The sharer takes a new session as a request. A written request is then put off, because
         * it would add a change and an epoch to the space for every clone. */
        const bool must_ask = wait->heard_ms == 0 && (wait->was_online || !is_direct);
        wait->ask_ms = must_ask ? now_ms : now_ms + CONFIRMATION_ASK_MS;
        wait->heard_ms = now_ms;
        memcpy(wait->notice, notice, sizeof notice);
    }
    if (now_ms >= wait->ask_ms) {
        confirmation_request(wait, ctx->space, self);
    }
    /* A sharer that may be offline leaves half of --timeout to the download. */
    const uint64_t silent_ms = now_ms - wait->heard_ms;
    if (!progress_was_suspended(progress) &&
        (will_answer
             ? silent_ms >= MSY_SOURCE_SILENCE_MS && !progress_is_moving(ctx)
             : silent_ms >= SHARING_CONNECT_MS || now_ms + silent_ms >= progress->deadline_ms)) {
        wait->state = CONFIRMATION_MISSING;
    }
    return wait->state == CONFIRMATION_AWAITED;
}

int confirmation_report(const struct confirmation_wait *wait, struct cli_context *ctx)
{
    MSY_ASSERT(wait->state == CONFIRMATION_ARRIVED || (!wait->fails && wait->problem[0] == '\0'));
    const char *name = meshsync_space_name(ctx->space);
    char notice[MSY_SOURCE_NOTICE_BYTES] = "";
    if (wait->fails) {
        return cli_fail(ctx, MESHSYNC_E_STATE,
                        "the copy differs from the shared folder: on the sharer's machine %s",
                        wait->problem);
    }
    if (wait->state == CONFIRMATION_MISSING && msy_source_notice_read(ctx->space, notice) &&
        msy_source_is_busy(notice)) {
        notice[0] = '\0';
    }
    const char *problem = wait->state == CONFIRMATION_MISSING ? notice : wait->problem;
    /* A follower goes on, and gets the rest when the sharer publishes it. */
    const bool accepts =
        cli_given(&ctx->args, CLI_OPT_CLONE_ANYWAY) || cli_given(&ctx->args, CLI_OPT_FOLLOW);
    if (problem[0] != '\0' && !accepts) {
        (void)cli_fail(ctx, MESHSYNC_E_STATE, SOURCE_WARNING CONFIRMATION_REMEDY, name, problem);
        return CLI_EXIT_NEGATIVE;
    }
    if (wait->state == CONFIRMATION_MISSING && !accepts) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE, CONFIRMATION_SILENT CONFIRMATION_REMEDY, name);
    }
    if (problem[0] != '\0') {
        cli_warn(ctx, SOURCE_WARNING, name, problem);
    } else if (wait->state == CONFIRMATION_MISSING) {
        cli_warn(ctx, CONFIRMATION_SILENT, name);
    }
    return CLI_EXIT_DONE;
}

/* ---- 'sync' ---- */

static meshsync_status confirmation_sync(struct confirmation_wait *wait, struct sharing *sharing,
                                         meshsync_sync_report *report, meshsync_error *error)
{
    const uint64_t deadline_ms = sharing->progress.deadline_ms;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && confirmation_is_awaited(wait, sharing) &&
           io_alive(&sharing->ctx->io)) {
        const meshsync_sync_report before = *report;
        /* Rounds become rarer during a long scan, since the link may be metered. */
        const uint64_t pause_ms =
            SHARING_POLL_MS + (monotonic_ms() - sharing->progress.begin_ms) / 8;
        (void)poll(NULL, 0,
                   pause_ms < MSY_SOURCE_HEARTBEAT_MS ? (int)pause_ms : MSY_SOURCE_HEARTBEAT_MS);
        const uint64_t now_ms = monotonic_ms();
        if (now_ms >= deadline_ms) {
            break;
        }
        status = meshsync_node_sync(
            sharing->ctx->node, 0,
            deadline_ms == UINT64_MAX ? MSY_DEFAULT_TIMEOUT : deadline_ms - now_ms, report, error);
        report->in_bytes += before.in_bytes;
        report->out_bytes += before.out_bytes;
    }
    return status;
}

/* True if this node still follows the share of another device. */
static bool confirmation_is_foreign(struct cli_context *ctx)
{
    meshsync_space_info info = {.size = sizeof info};
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    return meshsync_space_get_info(ctx->space, &info, NULL) == MESHSYNC_OK && info.left == 0 &&
           meshsync_node_id(ctx->node, self) == MESHSYNC_OK &&
           !msy_source_is_sharer(ctx->space, self, sizeof self);
}

meshsync_status confirmations_sync(const struct progress *progress, uint64_t begin_ms,
                                   meshsync_sync_report *report, bool *differs,
                                   meshsync_error *error)
{
    struct cli_context *ctx = progress->ctx;
    struct sharing sharing = {.ctx = ctx, .progress = *progress};
    meshsync_status status = MESHSYNC_OK;
    sharing.progress.begin_ms = begin_ms;
    sharing.progress.awake_ms = monotonic_ms();
    for (uint32_t i = 0;
         status == MESHSYNC_OK && meshsync_space_at(ctx->node, i, &ctx->space) == MESHSYNC_OK;
         i++) {
        struct confirmation_wait wait = {.was_online = ctx->running};
        json_t *last = confirmation_read(ctx->space);
        if (last != NULL && begin_ms != 0 && confirmation_find_sharer(&wait, &sharing)) {
            status = confirmation_sync(&wait, &sharing, report, error);
            (void)msy_source_notice_read(ctx->space, wait.notice); /* 'sync' reports that itself. */
            const bool has_news = wait.problem[0] != '\0' && strcmp(wait.problem, wait.notice) != 0;
            if (status == MESHSYNC_OK && (has_news || wait.state != CONFIRMATION_ARRIVED)) {
                cli_warn(ctx, SOURCE_WARNING, meshsync_space_name(ctx->space),
                         has_news
                             ? wait.problem
                             : "the comparison with the disk has not finished; repeat the command");
                *differs = true;
            }
        } else if (last != NULL && confirmation_is_foreign(ctx)) {
            cli_warn(ctx, CONFIRMATION_LACKING "'meshnode clone' asks the sharer for later edits",
                     meshsync_space_name(ctx->space));
        }
        json_decref(last);
    }
    ctx->space = NULL;
    return status;
}
