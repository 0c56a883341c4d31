/* SPDX-License-Identifier: Apache-2.0 */
/* The service that compares each share of a running node with its source. Each share has a thread,
 * so that reading a large file delays no other. A failed commit is repeated in the next round. */
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "files/copies.h"
#include "folder/conclude.h"
#include "share/confirmation.h"
#include "share/project.h"
#include "share/source.h"
#include "system/file_writers.h"
#include "system/thread.h"
#include "values/values.h"
#include "versions/versions.h"

enum {
    WATCHER_SEARCH_MS = 4000,   /* For new shares, if no peer connects earlier. */
    WATCHER_TAKEOVER_MS = 4000, /* Then the node finishes the scan of a 'share' that may be gone. */
    WATCHER_SLICE_MS = 500,     /* A shorter scan commits no heartbeat. */
    WATCHER_WAITS_MAX = 16,     /* Slices for a folder that is not reading, but never rests. */
    WATCHER_RESCAN_MS = 1100,   /* Until then, a sync after a timeout would not scan again. */
    WATCHER_RETRY_MS = 60000    /* For a file that could not be stored, as on a full disk. */
};

/* It names no path, because a file may be held for being private. */
static const char watcher_problems[] =
    "some files are still open or cannot be synced; 'meshnode folder status' lists them there";

struct watcher {
    struct watcher *next;
    struct cli_context ctx;
    struct sharing sharing;
    struct confirmation_writer confirmation;
    pthread_t thread;
    atomic_bool has_ended;
    unsigned sessions; /* The count at the last scan. */
    uint64_t ready_ms; /* When the manifest was last seen ready. */
    uint64_t retry_ms; /* Until then, the file is not read again with the stamp `tried`. */
    char tried[MSY_SHARED_FILE_STAMP_BYTES];
    unsigned waits; /* The slices of this scan that ended in waiting. */
    bool is_whole;  /* This scan has committed everything, also of open logs and databases. */
    const char *notice;
    json_t *omitted; /* The manifest's omitted paths that still have a problem. */
};

static struct {
    struct watcher *first;
    pthread_t thread;
    atomic_uint sessions;
    int wake_fd, stop_fd;
} watchers;

/* Returns false once the node stops. */
static bool watcher_pause(int wait_ms)
{
    return poll(&(struct pollfd){.fd = watchers.stop_fd, .events = POLLIN}, 1, wait_ms) <= 0;
}

static void watcher_say_busy(meshsync_space *space)
{
    char notice[32];
    (void)snprintf(notice, sizeof notice, SOURCE_BUSY "%" PRIu64,
                   monotonic_ms() / SOURCE_HEARTBEAT_MS);
    (void)source_notice_write(space, notice, NULL);
}

static void watcher_say(struct watcher *watcher, const char *problem)
{
    (void)source_notice_write(watcher->ctx.space, problem, NULL);
    if (watcher->sharing.manifest.ready) {
        confirmation_write(&watcher->confirmation, watcher->ctx.space, problem, false);
    }
}

/* ---- Files ---- */

static int32_t watcher_on_progress(void *user, const meshsync_content_progress *now)
{
    (void)now;
    watcher_say_busy(user);
    return !watcher_pause(0);
}

static bool watcher_is_closed(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool is_closed = fd >= 0 && !msy_file_has_writers(fd, false);
    if (fd >= 0) {
        (void)close(fd);
    }
    return is_closed;
}

/* An erased file must not return by itself. The bytes of an unchanged one are missing after a
 * restore from a backup without contents. */
static bool watcher_must_read(struct watcher *watcher, bool has_changed)
{
    struct owned_value value = {.memory = NULL};
    meshsync_content_info info = {.size = sizeof info};
    if (!manifest_is_file(&watcher->sharing.manifest) ||
        !(has_changed || watcher->confirmation.is_due)) {
        return has_changed;
    }
    const bool must =
        source_get_value(&watcher->sharing, &value) == MESHSYNC_OK &&
        (has_changed || (meshsync_content_get_info(watcher->ctx.space, &value.value, NULL, &info,
                                                   NULL) == MESHSYNC_OK &&
                         info.complete == 0));
    owned_value_fini(&value);
    return must;
}

/* Only 'share' imports a table, since that may need options or overwrite the rows of others. */
static void watcher_check_file(struct watcher *watcher, struct msy_shared_file *file)
{
    struct sharing *sharing = &watcher->sharing;
    meshsync_space *space = watcher->ctx.space;
    const meshsync_content_options options = {
        .size = sizeof options, .progress = watcher_on_progress, .user = space};
    struct msy_shared_file now = *file;
    msy_shared_file_stamp(now.path, now.stamp);
    if (now.stamp[0] != '\0' && watcher_must_read(watcher, strcmp(now.stamp, file->stamp) != 0) &&
        (strcmp(now.stamp, watcher->tried) != 0 || monotonic_ms() >= watcher->retry_ms) &&
        watcher_is_closed(now.path)) {
        const bool is_table = !manifest_is_file(&sharing->manifest);
        watcher_say_busy(space);
        const bool agrees =
            is_table ? source_describe(&now) && memcmp(now.hash, file->hash, sizeof now.hash) == 0
                     : source_store(sharing, &now, &options) == MESHSYNC_OK;
        if (agrees) {
            (void)source_remember(sharing, &now);
        }
        memcpy(watcher->tried, now.stamp, sizeof watcher->tried);
        watcher->retry_ms = agrees ? 0 : is_table ? UINT64_MAX : monotonic_ms() + WATCHER_RETRY_MS;
        (void)msy_shared_file_get(watcher->ctx.node, space, file);
    }
    const char *problem = msy_shared_file_problem(file);
    if (watcher_pause(0)) {
        watcher_say(watcher, problem != NULL ? problem : "");
    }
}

/* ---- Folders ---- */

/* Returns true if the local changes are committed. Another writer's files need not have arrived. */
static bool watcher_scan(struct watcher *watcher, meshsync_folder_info *info)
{
    meshsync_space *space = watcher->ctx.space;
    const char *name = watcher->sharing.manifest.collection;
    int rounds = 0;
    /* A sync would resume a directory without a marker, which may be only half rebuilt. */
    while (watcher_pause(0) && meshsync_folder_get_info(space, name, info, NULL) == MESHSYNC_OK &&
           sharing_has(info->directory, ".meshsync")) {
        /* A sync joins a scan that is under way, which may have passed a file before its edit. */
        rounds = rounds > 0 ? rounds : info->state == MESHSYNC_FOLDER_IDLE ? 1 : 2;
        const meshsync_status status = meshsync_folder_sync(space, name, WATCHER_SLICE_MS, NULL);
        watcher->is_whole = status == MESHSYNC_OK;
        if (meshsync_folder_get_info(space, name, info, NULL) != MESHSYNC_OK ||
            info->state == MESHSYNC_FOLDER_WAITING) {
            return false;
        }
        if (status == MESHSYNC_E_TIMEOUT && (info->pending_files == 0 || info->reason[0] == '\0')) {
            if (info->reason[0] != '\0' && ++watcher->waits >= WATCHER_WAITS_MAX) {
                watcher->is_whole =
                    msy_folder_conclude(space, name, &watcher->sharing.error) == MESHSYNC_OK;
                return true;
            }
            watcher_say_busy(space);
        } else if (--rounds == 0) {
            return info->state <= MESHSYNC_FOLDER_SYNCING;
        } else if (status == MESHSYNC_E_TIMEOUT) {
            (void)watcher_pause(WATCHER_RESCAN_MS);
        }
    }
    return false;
}

static int32_t watcher_note_problem(void *user, const meshsync_folder_item *item)
{
    struct watcher *watcher = user;
    const json_t *listed = watcher->sharing.manifest.omitted;
    if (!copies_problem_has_data(watcher->sharing.path, item)) {
        return 0;
    }
    watcher->notice = watcher_problems;
    json_t *path = json_of_bytes(meshsync_bytes_of(item->path));
    for (size_t i = 0; i < json_array_size(listed); i++) {
        if (json_equal(json_array_get(listed, i), path)) {
            (void)json_array_append(watcher->omitted, path);
        }
    }
    json_decref(path);
    return json_array_size(watcher->omitted) == json_array_size(listed);
}

static void watcher_check_folder(struct watcher *watcher)
{
    struct sharing *sharing = &watcher->sharing;
    struct manifest *manifest = &sharing->manifest;
    meshsync_space *space = watcher->ctx.space;
    meshsync_folder_info info = {.size = sizeof info};
    const bool answers = watcher->confirmation.is_due && manifest->ready;
    watcher->ready_ms = manifest->ready ? monotonic_ms() : watcher->ready_ms;
    const bool takes_over = monotonic_ms() - watcher->ready_ms >= WATCHER_TAKEOVER_MS;
    watcher->waits = 0;
    watcher->is_whole = false;
    const bool scanned = (takes_over || answers) && watcher_scan(watcher, &info);
    if (!watcher_pause(0) || manifest_read(sharing) != MESHSYNC_OK) {
        return;
    }
    if (meshsync_folder_get_info(space, manifest->collection, &info, NULL) != MESHSYNC_OK ||
        info.state == MESHSYNC_FOLDER_WAITING) {
        watcher_say(watcher, "the folder is not syncing; repeat 'meshnode share'");
        return;
    }
    if (answers && (!scanned || info.held_deletions > 0)) {
        confirmation_write(&watcher->confirmation, space,
                           scanned
                               ? "it holds deletions; run 'meshnode folder approve' or 'meshnode "
                                 "folder restore' there"
                               : "it is paused; run 'meshnode folder status' there",
                           true);
    }
    if (!scanned && info.work_done_bytes < info.work_total_bytes && info.pending_files == 0) {
        watcher_say_busy(space);
        return;
    }
    (void)snprintf(sharing->path, sizeof sharing->path, "%s", info.directory);
    watcher->notice = watcher->waits < WATCHER_WAITS_MAX ? "" : "files are still changing";
    watcher->omitted = json_array();
    if (meshsync_folder_list(space, manifest->collection, MESHSYNC_FOLDER_PROBLEM,
                             watcher_note_problem, watcher, NULL) == MESHSYNC_OK) {
        if (manifest->ready ? json_array_size(watcher->omitted) < json_array_size(manifest->omitted)
                            : takes_over && scanned) {
            json_decref(manifest->omitted);
            manifest->omitted = json_incref(watcher->omitted);
            (void)manifest_write(sharing, true);
        }
        (void)source_notice_write(space, watcher->notice, NULL);
        if (answers) { /* A log is a problem again as soon as it grows. */
            confirmation_write(&watcher->confirmation, space,
                               watcher->is_whole ? "" : watcher->notice, false);
        }
    }
    json_decref(watcher->omitted);
}

/* ---- The threads ---- */

/* Only one node may write a share's notice. A pushed path has none. */
static bool watcher_is_needed(meshsync_node *node, meshsync_space *space)
{
    meshsync_collection_info manifest = {.size = sizeof manifest};
    meshsync_space_info info = {.size = sizeof info};
    struct msy_shared_file file;
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    return meshsync_collection_find(space, SHARING_MANIFEST, &manifest, NULL) == MESHSYNC_OK &&
           !versions_are_in(space) && meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK &&
           info.left == 0 && meshsync_node_id(node, self) == MESHSYNC_OK &&
           (sharing_is_sharer(space, self, sizeof self) ||
            msy_shared_file_get(node, space, &file) == MESHSYNC_OK);
}

/* A new session asks for a confirmation, but only of the shares that have a peer. */
static void watcher_note_requests(struct watcher *watcher)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    const unsigned sessions = atomic_load(&watchers.sessions);
    if (sessions != watcher->sessions &&
        meshsync_space_peer_at(watcher->ctx.space, 0, &peer, NULL) == MESHSYNC_OK) {
        watcher->sessions = sessions;
        watcher->confirmation.is_due = true;
    }
    confirmation_begin(&watcher->confirmation, watcher->ctx.space);
}

static void *watcher_run(void *user)
{
    struct watcher *watcher = user;
    struct cli_context *ctx = &watcher->ctx;
    struct msy_shared_file file;
    watcher->ready_ms = monotonic_ms();
    watcher->confirmation.is_due = true;
    for (int wait_ms = 0; watcher_pause(wait_ms) && watcher_is_needed(ctx->node, ctx->space) &&
                          manifest_read(&watcher->sharing) == MESHSYNC_OK;
         wait_ms = SOURCE_POLL_MS) {
        watcher_note_requests(watcher);
        if (strcmp(watcher->sharing.manifest.format, "folder") == 0) {
            watcher_check_folder(watcher);
        } else if (msy_shared_file_get(ctx->node, ctx->space, &file) == MESHSYNC_OK) {
            if (access(file.path, F_OK) != 0 &&
                project_follow_file(&watcher->sharing) == MESHSYNC_OK) {
                (void)msy_shared_file_get(ctx->node, ctx->space, &file);
            }
            watcher_check_file(watcher, &file);
        } else {
            watcher_say(watcher, "the file is not watched; repeat 'meshnode share'");
        }
    }
    json_decref(watcher->sharing.manifest.omitted);
    confirmation_writer_fini(&watcher->confirmation);
    atomic_store(&watcher->has_ended, true);
    return NULL;
}

static void watchers_add(struct daemon *daemon, meshsync_space *space)
{
    for (const struct watcher *at = watchers.first; at != NULL; at = at->next) {
        if (at->ctx.space == space) {
            return;
        }
    }
    struct watcher *watcher =
        watcher_is_needed(daemon->node, space) ? calloc(1, sizeof *watcher) : NULL;
    if (watcher == NULL) {
        return;
    }
    daemon_context(daemon, &watcher->ctx);
    watcher->ctx.space = space;
    watcher->sharing.ctx = &watcher->ctx;
    watcher->next = watchers.first;
    if (msy_thread_start(&watcher->thread, "meshnode-share", false, watcher_run, watcher, NULL) ==
        MESHSYNC_OK) {
        watchers.first = watcher;
    } else {
        free(watcher);
    }
}

static void watchers_reap(bool all)
{
    for (struct watcher **link = &watchers.first; *link != NULL;) {
        struct watcher *watcher = *link;
        if (all || atomic_load(&watcher->has_ended)) {
            (void)pthread_join(watcher->thread, NULL);
            *link = watcher->next;
            free(watcher);
        } else {
            link = &watcher->next;
        }
    }
}

static void *watchers_run(void *user)
{
    struct daemon *daemon = user;
    struct pollfd fds[] = {{.fd = watchers.wake_fd, .events = POLLIN},
                           {.fd = watchers.stop_fd, .events = POLLIN}};
    while (watcher_pause(0)) {
        meshsync_space *space = NULL;
        eventfd_t count = 0;
        (void)eventfd_read(watchers.wake_fd, &count);
        watchers_reap(false);
        for (uint32_t i = 0; meshsync_space_at(daemon->node, i, &space) == MESHSYNC_OK; i++) {
            watchers_add(daemon, space);
        }
        if (watcher_pause(SHARING_POLL_MS)) { /* A burst of sessions causes one search. */
            (void)poll(fds, 2, WATCHER_SEARCH_MS);
        }
    }
    watchers_reap(true);
    return NULL;
}

void sources_search(void)
{
    (void)eventfd_write(watchers.wake_fd, 1);
}

void sources_prepare(struct daemon *daemon)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(daemon->node, i, &space) == MESHSYNC_OK; i++) {
        if (watcher_is_needed(daemon->node, space)) {
            watcher_say_busy(space);
        }
    }
}

void sources_publish(meshsync_node *node)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_folder_info info = {.size = sizeof info};
        struct msy_shared_file file;
        if (msy_shared_file_get(node, space, &file) == MESHSYNC_OK) {
            const char *problem = msy_shared_file_problem(&file);
            (void)source_notice_write(space, problem != NULL ? problem : "", NULL);
        } else if (watcher_is_needed(node, space) &&
                   meshsync_folder_at(space, 0, &info, NULL) == MESHSYNC_OK &&
                   info.state == MESHSYNC_FOLDER_IDLE) {
            (void)source_notice_write(space, info.problems > 0 ? watcher_problems : "", NULL);
        }
    }
}

static meshsync_status sources_start(struct daemon *daemon, const struct settings *settings,
                                     meshsync_error *error)
{
    (void)settings;
    watchers.wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    watchers.stop_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    return watchers.wake_fd < 0 || watchers.stop_fd < 0
               ? daemon_fail(error, MESHSYNC_E_RESOURCE,
                             "cannot create a descriptor; raise 'ulimit -n'")
               : msy_thread_start(&watchers.thread, "meshnode-shares", false, watchers_run, daemon,
                                  error);
}

static void sources_event(struct daemon *daemon, const meshsync_event *event)
{
    (void)daemon;
    if (event->type == MESHSYNC_EVENT_PEER_UP) {
        atomic_fetch_add(&watchers.sessions, 1);
    }
    if (event->type == MESHSYNC_EVENT_PEER_UP || event->type == MESHSYNC_EVENT_SYNCED) {
        sources_search();
    }
}

static void sources_stop(struct daemon *daemon)
{
    (void)daemon;
    (void)eventfd_write(watchers.stop_fd, 1);
    (void)pthread_join(watchers.thread, NULL);
    (void)close(watchers.wake_fd);
    (void)close(watchers.stop_fd);
}

const struct daemon_service sources_service = {
    .start = sources_start, .event = sources_event, .stop = sources_stop};
