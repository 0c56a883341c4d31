/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the shares of a started node with their sources. Each share has a thread, so that
 * reading a large file delays no other. A failed commit is repeated in the next round. */
#include "sharer/watch.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"
#include "folder/conclude.h"
#include "node/services.h"
#include "node/sharer_hooks.h"
#include "sharer/answer.h"
#include "sharer/clones.h"
#include "sharer/manifest.h"
#include "system/clock.h"
#include "system/file_writers.h"
#include "system/thread.h"

enum {
    WATCHER_POLL_MS = 150,
    WATCHER_BURST_MS = 50,      /* A burst of sessions causes one search. */
    WATCHER_SEARCH_MS = 4000,   /* For new shares, if no peer connects earlier. */
    WATCHER_TAKEOVER_MS = 4000, /* Then the node finishes the scan of a 'share' that may be gone. */
    WATCHER_SLICE_MS = 500,     /* A shorter scan commits no heartbeat. */
    WATCHER_WAITS_MAX = 16,     /* Slices for a folder that is not reading, but never rests. */
    WATCHER_RESCAN_MS = 1100,   /* Until then, a sync after a timeout would not scan again. */
    WATCHER_RETRY_MS = 60000    /* For a file that could not be stored, as on a full disk. */
};

struct watcher {
    struct watcher *next;
    struct msy_sharer *sharer;
    meshsync_space *space; /* A public handle. */
    struct msy_answer_writer answer;
    pthread_t thread;
    atomic_bool has_ended;
    unsigned sessions; /* The count at the last scan. */
    uint64_t ready_ms; /* When the manifest was last seen ready. */
    uint64_t retry_ms; /* Until then, the file is not read again with the stamp `tried`. */
    char tried[MSY_SHARED_FILE_STAMP_BYTES];
    unsigned waits; /* The slices of this scan that ended in waiting. */
    bool is_whole;  /* This scan has committed everything, also of open logs and databases. */
    const char *notice;
    struct msy_share_manifest manifest;
    /* These are too large for the stack. */
    meshsync_folder_info folder;
    meshsync_content_info content;
    struct msy_shared_file file, now;
    meshsync_error error;
};

struct msy_sharer {
    meshsync_node *node;
    struct watcher *first;       /* Only the searching thread uses the list. */
    struct msy_sharer_host host; /* Changes only while no thread runs. */
    pthread_t thread;
    atomic_uint sessions;
    pthread_mutex_t lock; /* Guards the members below. */
    int wake_fd, stop_fd; /* Open while the thread runs. */
    bool runs, is_off;
};

/* Returns false once the service stops. */
static bool watcher_pause(struct msy_sharer *sharer, int wait_ms)
{
    return poll(&(struct pollfd){.fd = sharer->stop_fd, .events = POLLIN}, 1, wait_ms) <= 0;
}

static void watcher_say(struct watcher *watcher, const char *problem)
{
    (void)msy_source_notice_write(watcher->space, problem, NULL);
    if (watcher->manifest.is_ready) {
        msy_answer_write(&watcher->answer, watcher->space, problem, false);
    }
}

/* ---- The manifest ---- */

/* Returns false if the space has no manifest that names its data. */
static bool watcher_read_manifest(struct watcher *watcher)
{
    const meshsync_bytes key = meshsync_bytes_of("manifest");
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const bool found = meshsync_snapshot_open(watcher->space, &snapshot, NULL) == MESHSYNC_OK &&
                       meshsync_get(snapshot, MSY_SHARE_MANIFEST, &(meshsync_path){&key, 1}, &entry,
                                    NULL) == MESHSYNC_OK;
    const bool is_valid = msy_share_manifest_parse(found ? entry.value.bytes : msy_bytes(NULL, 0),
                                                   &watcher->manifest);
    meshsync_snapshot_close(snapshot);
    return is_valid;
}

/* ---- Files ---- */

static int32_t watcher_on_progress(void *user, const meshsync_content_progress *now)
{
    struct watcher *watcher = user;
    (void)now;
    msy_source_say_busy(watcher->space);
    return !watcher_pause(watcher->sharer, 0);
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
    const meshsync_bytes key = meshsync_bytes_of(watcher->manifest.name);
    meshsync_content_info *info = &watcher->content;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    if (strcmp(watcher->manifest.format, "file") != 0 || !(has_changed || watcher->answer.is_due)) {
        return has_changed;
    }
    const bool must = meshsync_snapshot_open(watcher->space, &snapshot, NULL) == MESHSYNC_OK &&
                      meshsync_get(snapshot, watcher->manifest.collection,
                                   &(meshsync_path){&key, 1}, &entry, NULL) == MESHSYNC_OK &&
                      (has_changed || (meshsync_content_get_info(watcher->space, &entry.value, NULL,
                                                                 info, NULL) == MESHSYNC_OK &&
                                       info->complete == 0));
    meshsync_snapshot_close(snapshot);
    return must;
}

/* Only 'share' imports a table, since that may need options or overwrite the rows of others. */
static void watcher_read_file(struct watcher *watcher)
{
    const struct msy_source source = {watcher->space, watcher->manifest.collection,
                                      watcher->manifest.name, &watcher->error};
    const meshsync_content_options options = {
        .size = sizeof options, .progress = watcher_on_progress, .user = watcher};
    struct msy_shared_file *now = &watcher->now;
    const bool is_table = strcmp(watcher->manifest.format, "file") != 0;
    msy_source_say_busy(watcher->space);
    const bool agrees = is_table ? msy_source_describe(&source, now) &&
                                       memcmp(now->hash, watcher->file.hash, sizeof now->hash) == 0
                                 : msy_source_store(&source, now, &options) == MESHSYNC_OK;
    if (agrees) {
        (void)msy_source_remember(&source, now);
    }
    memcpy(watcher->tried, now->stamp, sizeof watcher->tried);
    watcher->retry_ms = agrees ? 0 : is_table ? UINT64_MAX : msy_clock_mono_ms() + WATCHER_RETRY_MS;
}

static void watcher_check_file(struct watcher *watcher)
{
    const struct msy_sharer_host *host = &watcher->sharer->host;
    meshsync_node *node = watcher->sharer->node->handle;
    struct msy_shared_file *file = &watcher->file, *now = &watcher->now;
    if (msy_shared_file_get(node, watcher->space, file) != MESHSYNC_OK) {
        watcher_say(watcher, "the file is not watched; repeat 'meshnode share'");
        return;
    }
    if (host->file_missing != NULL && access(file->path, F_OK) != 0) {
        host->file_missing(host->user, watcher->space);
        (void)msy_shared_file_get(node, watcher->space, file);
    }
    *now = *file;
    msy_shared_file_stamp(now->path, now->stamp);
    if (now->stamp[0] != '\0' && watcher_must_read(watcher, strcmp(now->stamp, file->stamp) != 0) &&
        (strcmp(now->stamp, watcher->tried) != 0 || msy_clock_mono_ms() >= watcher->retry_ms) &&
        watcher_is_closed(now->path)) {
        watcher_read_file(watcher);
        (void)msy_shared_file_get(node, watcher->space, file);
    }
    const char *problem = msy_shared_file_problem(file);
    if (watcher_pause(watcher->sharer, 0)) {
        watcher_say(watcher, problem != NULL ? problem : "");
    }
}

/* A node that is not started has no watchers, and a watcher may be late. */
static meshsync_status sharer_commit_file(meshsync_space *space, meshsync_error *error)
{
    meshsync_node *handle = meshsync_space_node(space), *node = NULL;
    if (msy_check_node(handle, &node, NULL) != MESHSYNC_OK ||
        msy_shared_file_get(handle, space, NULL) != MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    struct watcher *watcher = msy_new(&node->alloc, sizeof *watcher);
    if (watcher == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    struct msy_shared_file *file = &watcher->file;
    watcher->space = space;
    meshsync_status status = MESHSYNC_OK;
    if (watcher_read_manifest(watcher) && strcmp(watcher->manifest.format, "file") == 0 &&
        msy_shared_file_get(handle, space, file) == MESHSYNC_OK &&
        msy_shared_file_problem(file) != NULL && watcher_must_read(watcher, true) &&
        watcher_is_closed(file->path)) {
        const struct msy_source source = {space, watcher->manifest.collection,
                                          watcher->manifest.name, error};
        msy_shared_file_stamp(file->path, file->stamp);
        status =
            node->read_only
                ? msy_fail(error, MESHSYNC_E_STATE,
                           "the shared file has changed since it was read; repeat 'meshnode share'")
                : msy_source_store(&source, file, NULL);
        status = status == MESHSYNC_OK ? msy_source_remember(&source, file) : status;
    }
    msy_free(&node->alloc, watcher, sizeof *watcher);
    return status;
}

/* ---- Folders ---- */

static bool watcher_has_marker(const char *directory)
{
    struct stat marker;
    const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool has = fd >= 0 && fstatat(fd, ".meshsync", &marker, AT_SYMLINK_NOFOLLOW) == 0;
    if (fd >= 0) {
        (void)close(fd);
    }
    return has;
}

/* Returns true if the local changes are committed. Another writer's files need not have arrived. */
static bool watcher_scan(struct watcher *watcher, meshsync_folder_info *info)
{
    meshsync_space *space = watcher->space;
    const char *name = watcher->manifest.collection;
    int rounds = 0;
    /* A sync would resume a directory without a marker, which may be only half rebuilt. */
    while (watcher_pause(watcher->sharer, 0) &&
           meshsync_folder_get_info(space, name, info, NULL) == MESHSYNC_OK &&
           watcher_has_marker(info->directory)) {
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
                    msy_folder_conclude(space, name, &watcher->error) == MESHSYNC_OK;
                return true;
            }
            msy_source_say_busy(space);
        } else if (--rounds == 0) {
            return info->state <= MESHSYNC_FOLDER_SYNCING;
        } else if (status == MESHSYNC_E_TIMEOUT) {
            (void)watcher_pause(watcher->sharer, WATCHER_RESCAN_MS);
        }
    }
    return false;
}

static int32_t watcher_note_problem(void *user, const meshsync_folder_item *item)
{
    struct watcher *watcher = user;
    const bool counts = msy_source_problem_has_data(watcher->folder.directory, item);
    watcher->notice = counts ? MSY_SHARER_PROBLEMS : watcher->notice;
    return counts;
}

static void watcher_check_folder(struct watcher *watcher)
{
    const struct msy_sharer_host *host = &watcher->sharer->host;
    meshsync_space *space = watcher->space;
    meshsync_folder_info *info = &watcher->folder;
    const bool answers = watcher->answer.is_due && watcher->manifest.is_ready;
    watcher->ready_ms = watcher->manifest.is_ready ? msy_clock_mono_ms() : watcher->ready_ms;
    const bool takes_over = host->folder_checked != NULL &&
                            msy_clock_mono_ms() - watcher->ready_ms >= WATCHER_TAKEOVER_MS;
    watcher->waits = 0;
    watcher->is_whole = false;
    const bool scanned = (takes_over || answers) && watcher_scan(watcher, info);
    if (!watcher_pause(watcher->sharer, 0) || !watcher_read_manifest(watcher)) {
        return;
    }
    if (meshsync_folder_get_info(space, watcher->manifest.collection, info, NULL) != MESHSYNC_OK ||
        info->state == MESHSYNC_FOLDER_WAITING) {
        watcher_say(watcher, "the folder is not syncing; repeat 'meshnode share'");
        return;
    }
    if (answers && (!scanned || info->held_deletions > 0)) {
        msy_answer_write(&watcher->answer, space,
                         scanned ? "it holds deletions; run 'meshnode folder approve' or 'meshnode "
                                   "folder restore' there"
                                 : "it is paused; run 'meshnode folder status' there",
                         true);
    }
    if (!scanned && info->work_done_bytes < info->work_total_bytes && info->pending_files == 0) {
        msy_source_say_busy(space);
        return;
    }
    watcher->notice = watcher->waits < WATCHER_WAITS_MAX ? "" : "files are still changing";
    if (meshsync_folder_list(space, watcher->manifest.collection, MESHSYNC_FOLDER_PROBLEM,
                             watcher_note_problem, watcher, NULL) != MESHSYNC_OK) {
        return;
    }
    if (host->folder_checked != NULL) {
        host->folder_checked(host->user, space, info->directory, takes_over && scanned);
    }
    (void)msy_source_notice_write(space, watcher->notice, NULL);
    if (answers) { /* A log is a problem again as soon as it grows. */
        msy_answer_write(&watcher->answer, space, watcher->is_whole ? "" : watcher->notice, false);
    }
}

/* ---- The threads ---- */

/* Only one node may write a share's notice. A pushed path has none. */
bool msy_sharer_is_needed(meshsync_space *space)
{
    meshsync_node *node = meshsync_space_node(space);
    meshsync_collection_info found = {.size = sizeof found};
    meshsync_space_info info = {.size = sizeof info};
    const meshsync_bytes id = {meshsync_space_id(space), MESHSYNC_SPACE_ID_BYTES};
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    return id.data != NULL &&
           meshsync_collection_find(space, MSY_SHARE_MANIFEST, &found, NULL) == MESHSYNC_OK &&
           meshsync_collection_find(space, MSY_VERSIONS_COLLECTION, &found, NULL) != MESHSYNC_OK &&
           meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.left == 0 &&
           meshsync_node_id(node, self) == MESHSYNC_OK &&
           (msy_source_is_sharer(space, self, sizeof self) ||
            msy_shared_file_get(node, space, NULL) == MESHSYNC_OK);
}

/* Returns true if the share is to be compared now. A new session asks for a confirmation, but only
 * of the shares that have a peer. */
static bool watcher_is_asked(struct watcher *watcher)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    char notice[MSY_SOURCE_NOTICE_BYTES];
    const unsigned sessions = atomic_load(&watcher->sharer->sessions);
    if (sessions != watcher->sessions &&
        meshsync_space_peer_at(watcher->space, 0, &peer, NULL) == MESHSYNC_OK) {
        watcher->sessions = sessions;
        watcher->answer.is_due = true;
    }
    msy_answer_begin(&watcher->answer, watcher->space);
    return watcher->answer.is_due || watcher->sharer->host.folder_checked != NULL ||
           (msy_source_notice_read(watcher->space, notice) && notice[0] != '\0');
}

static void *watcher_run(void *user)
{
    struct watcher *watcher = user;
    watcher->ready_ms = msy_clock_mono_ms();
    watcher->answer.is_due = watcher->sharer->host.folder_checked != NULL;
    for (int wait_ms = 0; watcher_pause(watcher->sharer, wait_ms) &&
                          msy_sharer_is_needed(watcher->space) && watcher_read_manifest(watcher);
         wait_ms = WATCHER_POLL_MS) {
        if (!watcher_is_asked(watcher)) {
            continue;
        }
        if (strcmp(watcher->manifest.format, "folder") == 0) {
            watcher_check_folder(watcher);
        } else {
            watcher_check_file(watcher);
        }
    }
    meshsync_feed_close(watcher->answer.feed);
    atomic_store(&watcher->has_ended, true);
    return NULL;
}

static void sharer_add(struct msy_sharer *sharer, meshsync_space *space)
{
    struct msy_alloc *alloc = &sharer->node->alloc;
    for (const struct watcher *at = sharer->first; at != NULL; at = at->next) {
        if (at->space == space) {
            return;
        }
    }
    struct watcher *watcher = msy_sharer_is_needed(space) ? msy_new(alloc, sizeof *watcher) : NULL;
    if (watcher == NULL) {
        return;
    }
    watcher->sharer = sharer;
    watcher->space = space;
    watcher->content.size = sizeof watcher->content;
    watcher->folder.size = sizeof watcher->folder;
    watcher->next = sharer->first;
    if (msy_thread_start(&watcher->thread, "meshsync-share", false, watcher_run, watcher, NULL) ==
        MESHSYNC_OK) {
        sharer->first = watcher;
    } else {
        msy_free(alloc, watcher, sizeof *watcher);
    }
}

static void sharer_reap(struct msy_sharer *sharer, bool all)
{
    for (struct watcher **link = &sharer->first; *link != NULL;) {
        struct watcher *watcher = *link;
        if (all || atomic_load(&watcher->has_ended)) {
            (void)pthread_join(watcher->thread, NULL);
            *link = watcher->next;
            msy_free(&sharer->node->alloc, watcher, sizeof *watcher);
        } else {
            link = &watcher->next;
        }
    }
}

static void *sharer_run(void *user)
{
    struct msy_sharer *sharer = user;
    struct pollfd fds[] = {{.fd = sharer->wake_fd, .events = POLLIN},
                           {.fd = sharer->stop_fd, .events = POLLIN}};
    while (watcher_pause(sharer, 0)) {
        meshsync_space *space = NULL;
        eventfd_t count = 0;
        (void)eventfd_read(sharer->wake_fd, &count);
        sharer_reap(sharer, false);
        for (uint32_t i = 0; meshsync_space_at(sharer->node->handle, i, &space) == MESHSYNC_OK;
             i++) {
            sharer_add(sharer, space);
        }
        if (watcher_pause(sharer, WATCHER_BURST_MS)) {
            (void)poll(fds, 2, WATCHER_SEARCH_MS);
        }
    }
    sharer_reap(sharer, true);
    return NULL;
}

/* ---- The service ---- */

static void sharer_close_fds(struct msy_sharer *sharer)
{
    if (sharer->wake_fd >= 0) {
        (void)close(sharer->wake_fd);
    }
    if (sharer->stop_fd >= 0) {
        (void)close(sharer->stop_fd);
    }
}

static void sharer_begin(struct msy_sharer *sharer)
{
    sharer->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    sharer->stop_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    sharer->runs = sharer->wake_fd >= 0 && sharer->stop_fd >= 0 &&
                   msy_thread_start(&sharer->thread, "meshsync-shares", false, sharer_run, sharer,
                                    NULL) == MESHSYNC_OK;
    if (!sharer->runs) {
        sharer_close_fds(sharer);
    }
}

/* A node that has never shared anything gets no thread. A failed start is tried again with the
 * next session. */
static void sharer_search(meshsync_node *node)
{
    struct msy_sharer *sharer = node->sharer;
    meshsync_space *local = NULL;
    if (sharer == NULL) {
        return;
    }
    const bool may_share =
        msy_spaces_local_by_name(node, MSY_SHARED_FILE_SPACE, &local, NULL) == MESHSYNC_OK;
    (void)pthread_mutex_lock(&sharer->lock);
    if (sharer->runs) {
        (void)eventfd_write(sharer->wake_fd, 1);
    } else if (!sharer->is_off && (may_share || sharer->host.folder_checked != NULL)) {
        sharer_begin(sharer);
    }
    (void)pthread_mutex_unlock(&sharer->lock);
}

static void sharer_connected(meshsync_node *node)
{
    if (node->sharer != NULL) {
        atomic_fetch_add(&node->sharer->sessions, 1);
        sharer_search(node);
    }
}

static void sharer_stop(meshsync_node *node)
{
    struct msy_sharer *sharer = node->sharer;
    if (sharer == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&sharer->lock);
    const bool runs = sharer->runs;
    sharer->is_off = true;
    sharer->runs = false;
    (void)pthread_mutex_unlock(&sharer->lock);
    if (runs) {
        (void)eventfd_write(sharer->stop_fd, 1);
        (void)pthread_join(sharer->thread, NULL);
        sharer_close_fds(sharer);
    }
}

void msy_sharer_search(meshsync_node *node)
{
    if (msy_check_node(node, &node, NULL) == MESHSYNC_OK) {
        sharer_search(node);
    }
}

void msy_sharer_set_host(meshsync_node *node, const struct msy_sharer_host *host)
{
    if (msy_check_node(node, &node, NULL) != MESHSYNC_OK || node->sharer == NULL) {
        return;
    }
    sharer_stop(node);
    if (host != NULL) {
        (void)pthread_mutex_lock(&node->sharer->lock);
        node->sharer->host = *host;
        node->sharer->is_off = false;
        (void)pthread_mutex_unlock(&node->sharer->lock);
        sharer_search(node);
    }
}

static meshsync_status sharer_init(meshsync_node *node, meshsync_error *error)
{
    if (node->read_only || node->simulation != NULL) {
        return MESHSYNC_OK;
    }
    struct msy_sharer *sharer = msy_new(&node->alloc, sizeof *sharer);
    if (sharer == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (pthread_mutex_init(&sharer->lock, NULL) == 0) {
        sharer->node = node;
        node->sharer = sharer;
        return MESHSYNC_OK;
    }
    msy_free(&node->alloc, sharer, sizeof *sharer);
    return msy_fail(error, MESHSYNC_E_RESOURCE, "cannot create a lock");
}

static void sharer_fini(meshsync_node *node)
{
    if (node->sharer != NULL) {
        (void)pthread_mutex_destroy(&node->sharer->lock);
        msy_free(&node->alloc, node->sharer, sizeof *node->sharer);
        node->sharer = NULL;
    }
}

const struct msy_service msy_sharer_service = {.opening = {[MSY_SERVICE_INIT] = sharer_init},
                                               .phase = {[MSY_SERVICE_START] = sharer_search,
                                                         [MSY_SERVICE_STOP] = sharer_stop,
                                                         [MSY_SERVICE_FINI] = sharer_fini}};

const struct msy_sharer_hooks msy_sharer_hooks = {.connected = sharer_connected,
                                                  .commit_file = sharer_commit_file,
                                                  .edited_clones = msy_clones_list_edited};
