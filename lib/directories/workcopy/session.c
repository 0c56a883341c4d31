/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a call: checks its options, opens its path and its node on request, and closes them. */
#include "workcopy/session.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "base/close_on_fork.h"
#include "base/hide_keys.h"
#include "base/sized.h"
#include "folder/names.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/range_lock.h"
#include "secure/crypto.h"
#include "system/clock.h"
#include "workcopy/erased_copies.h"
#include "workcopy/manifest.h"
#include "workcopy/project.h"
#include "workcopy/project_file.h"
#include "workcopy/report.h"
#include "workcopy/storage.h"

#define SESSION_LOCK_NAME "workcopy.lock"
enum { SESSION_TIMEOUT_MS = 30000, SESSION_RETRY_MS = 20 };

meshsync_status msy_wc_open_record(struct msy_wc_call *call, bool writes)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_wc_record_open(&call->record, &call->place, writes, call->error)) ==
               MESHSYNC_E_BUSY &&
           !call->owns_node) {
        msy_wc_record_close(&call->record);
        status = msy_wc_pause(call, SESSION_RETRY_MS);
    }
    return status;
}

meshsync_status msy_wc_open_path(struct msy_wc_call *call, const char *path, bool writes)
{
    char *name = call->scratch;
    if (path == NULL) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "path is NULL");
    }
    size_t len = strlen(path);
    const size_t suffix = strlen(MSY_WC_PIN_SUFFIX);
    len -= len > suffix && strcmp(path + len - suffix, MSY_WC_PIN_SUFFIX) == 0 ? suffix : 0;
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    (void)snprintf(name, sizeof call->scratch, "%.*s", (int)len, path);
    msy_hide_keys(name);
    call->progress.path = call->report->path = msy_wc_report_text(call, name);
    meshsync_status status = msy_wc_place_open(&call->place, call->alloc, path, call->error);
    call->shown = call->place.shown;
    if (status == MESHSYNC_OK) {
        msy_wc_follow_move(&call->place);
        status = msy_wc_open_record(call, writes);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = call->pin_error.status = msy_wc_pin_read(&call->place, &call->pin, &call->pin_error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_CONFLICT) {
        if (status == MESHSYNC_E_NOT_FOUND) {
            MSY_WC_COPY_DATA(&call->pin, &call->record.state);
        }
        memcpy(call->collection, call->pin.collection, sizeof call->collection);
        return MESHSYNC_OK;
    }
    *call->error = call->pin_error;
    return status;
}

meshsync_status msy_wc_refuse_synced(struct msy_wc_call *call)
{
    char *path = call->scratch;
    char shown[MSY_WC_SHOWN_BYTES];
    struct stat about;
    if (msy_fs_realpath(call->place.path, path) == NULL) {
        memcpy(path, call->place.path, sizeof call->place.path);
    }
    for (char *end = path + strlen(path); end != NULL && end > path; end = strrchr(path, '/')) {
        memcpy(end, "/" MSY_FOLDER_META, sizeof MSY_FOLDER_META + 1);
        const bool is_synced = lstat(path, &about) == 0 && !msy_wc_is_node(AT_FDCWD, path);
        *end = '\0';
        if (is_synced) {
            return msy_fail(call->error, MESHSYNC_E_STATE,
                            "%s is a live share or synced folder, which publishes every change "
                            "itself; push and pull a path outside it, or stop syncing it and "
                            "delete its " MSY_FOLDER_META,
                            msy_wc_show(path, shown));
        }
    }
    return MESHSYNC_OK;
}

/* ---- The node ---- */

static int session_open_lock(const char *directory, int flags)
{
    const int dir_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return -1;
    }
    const int fd = openat(dir_fd, SESSION_LOCK_NAME, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
    msy_inherit_register(fd);
    if (fd >= 0 && (flags & O_CREAT) != 0) {
        msy_fs_match_owner(dir_fd, SESSION_LOCK_NAME);
    }
    (void)close(dir_fd);
    return fd;
}

bool msy_wc_node_is_borrowed(const char *directory)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_len = 1};
    const int fd = session_open_lock(directory, O_RDONLY);
    if (fd < 0) {
        return false;
    }
    const bool is_locked = msy_fs_test_lock(fd, &lock) == 0 && lock.l_type != F_UNLCK;
    msy_fs_close_locked(fd);
    return is_locked;
}

/* Opens the node as its owner, or else as a client of the owner. A call that owns the node accepts
 * no clients, because it closes the node when it returns. Its lock only tells other calls to wait
 * without a time limit, so a failure to take it is harmless. */
static meshsync_status session_own_or_attach(struct msy_wc_call *call, meshsync_options options)
{
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET, .l_len = 1};
    meshsync_error refusal;
    options.mode = MESHSYNC_MODE_WRITE;
    meshsync_status status = meshsync_node_open(&options, &call->node, call->error);
    if (status == MESHSYNC_OK) {
        call->turn_fd = session_open_lock(call->directory, O_RDWR | O_CREAT);
        (void)(call->turn_fd >= 0 && msy_fs_set_lock(call->turn_fd, &lock) == 0);
    } else if (status == MESHSYNC_E_STORE_LOCKED) {
        options.mode = MESHSYNC_MODE_CLIENT;
        const meshsync_status attached = meshsync_node_open(&options, &call->node, &refusal);
        if (attached == MESHSYNC_OK) {
            status = MESHSYNC_OK;
        } else if (attached == MESHSYNC_E_SECRET || attached == MESHSYNC_E_PERMISSION) {
            *call->error = refusal;
            status = attached;
        }
    }
    return status;
}

static meshsync_status session_open_writer(struct msy_wc_call *call,
                                           const meshsync_options *options, bool waits)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t since_ms = msy_clock_mono_ms(); status == MESHSYNC_OK;) {
        const bool is_borrowed = msy_wc_node_is_borrowed(call->directory);
        status = is_borrowed ? MESHSYNC_E_STORE_LOCKED : session_own_or_attach(call, *options);
        const uint64_t now_ms = msy_clock_mono_ms();
        since_ms = is_borrowed ? now_ms : since_ms;
        if (status != MESHSYNC_E_STORE_LOCKED || !waits ||
            now_ms - since_ms >= call->options.timeout_ms) {
            break;
        }
        status = msy_wc_pause(call, SESSION_RETRY_MS);
    }
    return status;
}

static meshsync_status session_choose(struct msy_wc_call *call)
{
    const meshsync_workcopy_options *options = &call->options;
    if (options->node != NULL) {
        meshsync_node *node = NULL;
        const meshsync_status status = msy_check_node(options->node, &node, call->error);
        if (status == MESHSYNC_OK &&
            (node->options.path == NULL ||
             msy_fs_realpath(node->options.path, call->directory) == NULL)) {
            call->directory[0] = '\0';
        }
        return status;
    }
    char *recorded = call->record.state.node;
    if (recorded[0] == '\0' && call->collection[0] != '\0' && call->place.is_in_git) {
        msy_wc_project_node(call->alloc, call->place.parent, call->pin.space, recorded);
    }
    return msy_wc_choose_node(call->place.parent_fd >= 0 ? &call->place : NULL, options->directory,
                              recorded[0] != '\0' ? recorded : NULL, call->directory, call->error);
}

meshsync_status msy_wc_open_node(struct msy_wc_call *call, uint32_t access)
{
    meshsync_options options;
    if (call->node != NULL) {
        return MESHSYNC_OK;
    }
    meshsync_options_init(&options, sizeof options);
    meshsync_status status = session_choose(call);
    if (status == MESHSYNC_OK && call->options.node_options != NULL) {
        status = msy_check_read_sized(call->options.node_options, &options, sizeof options,
                                      "node_options", call->error);
    }
    if (status != MESHSYNC_OK || call->options.node != NULL) {
        call->node = status == MESHSYNC_OK ? call->options.node : NULL;
        return status;
    }
    options.path = call->directory;
    options.busy_wait_ms = 0;
    options.create = (access & MSY_WC_CREATES) == 0 ? 0 : options.create == 2 ? 2 : 1;
    bool reads = (access & MSY_WC_WRITES) == 0;
    if (!reads) {
        const bool may_read = (access & MSY_WC_OR_READS) != 0;
        status = session_open_writer(call, &options, !may_read);
        reads = may_read && status != MESHSYNC_OK && status != MESHSYNC_E_SECRET &&
                status != MESHSYNC_E_CANCELLED;
    }
    if (reads) {
        options.mode = MESHSYNC_MODE_READ;
        status = meshsync_node_open(&options, &call->node, call->error);
    }
    call->owns_node = status == MESHSYNC_OK;
    return status;
}

meshsync_status msy_wc_find_space(struct msy_wc_call *call,
                                  const uint8_t id[MESHSYNC_SPACE_ID_BYTES], meshsync_space **space)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; (status = meshsync_space_at(call->node, i, space)) == MESHSYNC_OK; i++) {
        const uint8_t *other = meshsync_space_id(*space);
        if (other != NULL && memcmp(other, id, MESHSYNC_SPACE_ID_BYTES) == 0) {
            return MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_E_END
               ? MESHSYNC_OK
               : msy_fail(call->error, status, "cannot list the node's spaces: %s",
                          meshsync_strerror(status));
}

static meshsync_status session_tick(void *call)
{
    return msy_wc_tick(call);
}

meshsync_status msy_wc_open_key(struct msy_wc_call *call, const char *keys, const uint8_t *id)
{
    char *parent = call->scratch;
    const size_t given = call->options.peers_count;
    const size_t count = given + call->pin.addresses_count;
    const char **peers = msy_new_array(call->alloc, count + 1, sizeof *peers);
    if (peers == NULL) {
        return msy_wc_no_memory(call);
    }
    for (size_t i = 0; i < count; i++) {
        peers[i] = i < given ? call->options.peers[i] : call->pin.addresses[i - given];
    }
    (void)snprintf(parent, sizeof call->scratch, "%s/" MSY_WC_WORK_NAME, call->place.parent);
    const struct msy_key_request request = {.keys = keys,
                                            .space_id = id,
                                            .path = id != NULL ? call->shown : NULL,
                                            .parent = call->record.lock_fd >= 0 ? parent : NULL,
                                            .options = call->options.node_options,
                                            .storage = call->options.storage,
                                            .pinned_storage = call->pin.storage,
                                            .peers = peers,
                                            .peers_count = count,
                                            .timeout_ms = call->options.timeout_ms,
                                            .tick = session_tick,
                                            .shortcut = call->shortcut,
                                            .user = call,
                                            .writes = call->key.writes};
    msy_wc_phase(call, MESHSYNC_WORKCOPY_CONNECTING);
    const meshsync_status status = msy_key_node_open(&request, &call->key, call->error);
    msy_free(call->alloc, peers, (count + 1) * sizeof *peers);
    if (status == MESHSYNC_OK) {
        call->node = call->key.node;
        call->space = call->key.space;
        call->has_synced = true;
        call->is_online = call->key.is_started;
        call->storage.is_read = call->key.has_read_storage;
        call->storage.problem = call->key.storage_problem;
    }
    return status;
}

meshsync_status msy_wc_open_space(struct msy_wc_call *call, uint32_t access)
{
    char node[MSY_WC_SHOWN_BYTES];
    const bool has_pin = call->pin_error.status != MESHSYNC_E_NOT_FOUND;
    const uint8_t *id = call->pin.space;
    if (!has_pin && !call->record.exists && call->collection[0] == '\0') {
        return msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                        "%s has no pin: push it first, or clone it with a ticket", call->shown);
    }
    const bool may_write = msy_key_may_write(msy_key_text(call->options.key), id);
    const bool pushes = (access & MSY_WC_PUSHES) != 0 && may_write;
    const bool uses_key = ((access & MSY_WC_USES_KEY) != 0 || pushes) && call->node == NULL &&
                          (call->options.node == NULL || call->options.key != NULL) &&
                          !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE);
    const char *keys = uses_key ? msy_key_text(call->options.key) : NULL;
    call->key.writes = uses_key && pushes;
    meshsync_status status = keys != NULL ? msy_wc_open_key(call, keys, id) : MESHSYNC_E_NOT_FOUND;
    if (status != MESHSYNC_E_NOT_FOUND || (uses_key && pushes)) {
        return status;
    }
    const meshsync_error key_error = *call->error;
    status = msy_wc_open_node(call, access);
    call->space = NULL;
    status = status == MESHSYNC_OK ? msy_wc_find_space(call, id, &call->space) : status;
    const bool has_no_home = call->directory[0] == '\0' && status == MESHSYNC_E_INVALID &&
                             msy_key_text(call->options.key) != NULL;
    if (call->space != NULL ||
        (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND && !has_no_home)) {
        return status;
    }
    if ((access & MSY_WC_USES_KEY) == 0 && (access & MSY_WC_WRITES) != 0 &&
        msy_key_text(call->options.key) != NULL) {
        return msy_fail(call->error, MESHSYNC_E_REFUSED,
                        may_write ? "a write key can only pull %s, and push it while online: clone "
                                    "it with a ticket that allows writing"
                                  : "a read key cannot change %s: use a write key for it, or clone "
                                    "it with a ticket that allows writing",
                        call->shown);
    }
    if (keys != NULL) {
        *call->error = key_error;
        return MESHSYNC_E_NOT_FOUND;
    }
    return msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                    "the versions of %s are not in %s: clone it with a ticket, pull with a read "
                    "key in MESHNODE_KEY, or select another node",
                    call->shown, msy_wc_show(call->directory, node));
}

static meshsync_status session_select(struct msy_wc_call *call, const char *collection)
{
    meshsync_collection_info info = {.size = sizeof info};
    char shown[MSY_WC_SHOWN_BYTES];
    if (collection == NULL || collection[0] == '\0' || strcmp(collection, MSY_WC_FILES) == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_wc_is_collection(collection)
            ? meshsync_collection_find(call->space, collection, &info, call->error)
            : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK) {
        memcpy(call->collection, collection, strlen(collection) + 1);
        call->shown = msy_wc_show(collection, call->place.shown);
    }
    return status != MESHSYNC_E_NOT_FOUND
               ? status
               : msy_fail(call->error, status, "%s has no path with the collection '%s'",
                          call->shown, msy_wc_show(collection, shown));
}

meshsync_status msy_wc_open_subject(struct msy_wc_call *call, const struct msy_wc_subject *subject,
                                    uint32_t access)
{
    struct msy_wc_manifest manifest;
    meshsync_space *space = NULL;
    meshsync_status status = subject->is_space
                                 ? msy_check_space(subject->space, &space, call->error)
                                 : msy_wc_open_path(call, subject->path, false);
    if (status == MESHSYNC_OK && subject->is_space) {
        call->space = subject->space;
        call->shown = msy_wc_show(space->name, call->place.shown);
        status = session_select(call, subject->collection);
    } else if (status == MESHSYNC_OK) {
        status = msy_wc_open_space(call, access);
    }
    status = status == MESHSYNC_OK ? msy_wc_manifest_read(call, &manifest) : status;
    if (status == MESHSYNC_OK && strcmp(manifest.format, MSY_WC_FORMAT) != 0) {
        return msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                        "%s comes from a live share, which has tags instead of pushed versions",
                        call->shown);
    }
    status = status == MESHSYNC_OK ? msy_wc_manifest_need_path(call, &manifest) : status;
    if (status == MESHSYNC_OK && subject->is_space) {
        status = manifest.is_project ? msy_wc_project_path(call, call->scratch) : status;
        call->report->path =
            msy_wc_report_text(call, manifest.is_project ? call->scratch : manifest.name);
    }
    return status;
}

/* ---- Running ---- */

static bool session_has_texts(const char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (texts == NULL || texts[i] == NULL) {
            return false;
        }
    }
    return true;
}

static meshsync_status session_check(const struct msy_wc_command *command,
                                     meshsync_workcopy_options *options, meshsync_error *error)
{
    static const char *const flags[] = {"force",        "detach",           "copy-links", "merge",
                                        "allow-erased", "dry-run",          "offline",    "approve",
                                        "no-files",     "replace-unpulled", "fetch",      "lines"};
    const uint32_t takes = command->takes | MESHSYNC_WORKCOPY_OFFLINE;
    const size_t flags_count = sizeof flags / sizeof flags[0];
    const char *unwanted = NULL;
    for (size_t i = 0; i < flags_count; i++) {
        unwanted = ((options->flags & ~takes) >> i & 1) != 0 ? flags[i] : unwanted;
    }
    unwanted = options->at != NULL && (takes & MSY_WC_TAKES_AT) == 0 ? "at" : unwanted;
    unwanted = options->only_count > 0 && (takes & MSY_WC_TAKES_ONLY) == 0 ? "only" : unwanted;
    unwanted = options->tag != NULL && (takes & MSY_WC_TAKES_TAG) == 0 ? "tag" : unwanted;
    unwanted = options->message != NULL && (takes & MSY_WC_TAKES_TAG) == 0 ? "message" : unwanted;
    unwanted = options->to != NULL && (takes & MSY_WC_TAKES_TO) == 0 ? "to" : unwanted;
    unwanted = options->grace_ms != 0 && (takes & MSY_WC_TAKES_GRACE) == 0 ? "grace" : unwanted;
    if (unwanted != NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the option %s does not apply to %s", unwanted,
                        command->name);
    }
    if ((options->to != NULL) + (options->storage != NULL) +
            ((options->flags & MESHSYNC_WORKCOPY_OFFLINE) != 0) >
        1) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "give at most one of `to`, `storage` and `offline`");
    }
    if (options->only_count > 0 && (options->flags & MESHSYNC_WORKCOPY_NO_FILES) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "give either `only` or `no_files`");
    }
    if ((options->flags & MESHSYNC_WORKCOPY_FETCH) != 0 &&
        (options->flags &
         (MESHSYNC_WORKCOPY_FORCE | MESHSYNC_WORKCOPY_MERGE | MESHSYNC_WORKCOPY_NO_FILES)) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a fetch changes no files, so omit `force`, `merge` and `no_files`");
    }
    if (options->flags >> flags_count != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "a flag needs a later release");
    }
    if (!session_has_texts(options->only, options->only_count) ||
        !session_has_texts(options->peers, options->peers_count)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the options only and peers must hold no NULL");
    }
    if (options->node != NULL && options->directory != NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "give either a node or its directory, not both");
    }
    options->timeout_ms &= ~MESHSYNC_WHILE_MOVING;
    options->timeout_ms = options->timeout_ms == 0           ? SESSION_TIMEOUT_MS
                          : options->timeout_ms > UINT32_MAX ? UINT32_MAX
                                                             : options->timeout_ms;
    return msy_crypto_init() == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_RESOURCE, "libsodium cannot be initialized");
}

meshsync_status msy_wc_read_options(const struct msy_wc_command *command,
                                    const meshsync_workcopy_options *options,
                                    meshsync_workcopy_options *full, meshsync_error *error)
{
    const meshsync_status status =
        options != NULL ? msy_check_read_sized(options, full, sizeof *full, "options", error)
                        : MESHSYNC_OK;
    return status == MESHSYNC_OK ? session_check(command, full, error) : status;
}

void msy_wc_begin(struct msy_wc_call *call)
{
    call->shown = "the path";
    call->assertions = msy_assert_failures();
    call->pin_error.status = MESHSYNC_E_NOT_FOUND;
    call->place.parent_fd = call->record.dir_fd = call->record.lock_fd = call->turn_fd = -1;
}

void msy_wc_describe(struct msy_wc_call *call)
{
    meshsync_workcopy_report *report = call->report;
    const char *space = call->space != NULL ? meshsync_space_name(call->space) : NULL;
    report->space = msy_wc_report_text(call, space != NULL ? space : "");
    report->directory = msy_wc_report_text(call, call->node != NULL ? call->directory : "");
    report->version = msy_wc_report_text(call, call->record.state.base.name);
    report->collection = msy_wc_report_text(call, call->collection);
    report->pinned = msy_wc_report_text(call, call->pin.version.name);
}

void msy_wc_release_node(struct msy_wc_call *call)
{
    if (call->owns_node) {
        (void)meshsync_node_close(call->node);
        call->node = NULL;
        call->space = NULL;
        call->owns_node = call->has_connected = call->has_addresses = call->is_online = false;
    }
    if (call->turn_fd >= 0) {
        msy_fs_close_locked(call->turn_fd);
        call->turn_fd = -1;
    }
}

void msy_wc_end(struct msy_wc_call *call)
{
    msy_key_node_close(&call->key);
    msy_wc_release_node(call);
    msy_wc_record_close(&call->record);
    msy_wc_place_close(&call->place);
}

static meshsync_status session_run(struct msy_wc_call *call, const struct msy_wc_command *command,
                                   const void *arguments)
{
    call->error = &call->report->error;
    msy_wc_begin(call);
    msy_wc_phase(call, MESHSYNC_WORKCOPY_CONNECTING);
    meshsync_status status = command->run(call, arguments);
    if (status == MESHSYNC_OK) {
        status = msy_wc_check_assertions(call);
    }
    if (call->space != NULL && call->node != NULL && call->record.lock_fd >= 0) {
        msy_wc_remember_path(call);
    }
    msy_wc_storage_close(call, status);
    msy_wc_describe(call);
    msy_wc_end(call);
    status = status == MESHSYNC_OK ? msy_wc_report_status(call->report) : status;
    if (status == MESHSYNC_OK) {
        msy_error_clear(call->error);
    } else if (call->error->status != status) {
        (void)msy_fail(call->error, status, "%s of %s failed: %s", command->name, call->shown,
                       meshsync_strerror(status));
    }
    return status;
}

meshsync_status msy_wc_run(const struct msy_wc_command *command, const void *arguments,
                           const meshsync_workcopy_options *options,
                           meshsync_workcopy_report **report, meshsync_error *error)
{
    meshsync_workcopy_options full = {.size = sizeof full};
    struct msy_alloc alloc;
    if (report != NULL) {
        *report = NULL;
    }
    meshsync_status status = msy_wc_read_options(command, options, &full, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_wc_call *call = msy_new(&alloc, sizeof *call);
    if (call == NULL || (call->report = msy_wc_report_new()) == NULL) {
        msy_free(&alloc, call, sizeof *call);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    call->options = full;
    call->alloc = &alloc;
    status = session_run(call, command, arguments);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = call->report->error;
    }
    if (report != NULL) {
        *report = call->report;
    } else {
        meshsync_workcopy_report_free(call->report);
    }
    msy_free(&alloc, call, sizeof *call);
    return status;
}

static meshsync_status session_locate(struct msy_wc_call *call, const void *path)
{
    if (path == NULL) {
        const meshsync_status status = msy_wc_project_open(call, ".", false);
        return status == MESHSYNC_OK ? msy_wc_project_open_space(call, MSY_WC_READS) : status;
    }
    const meshsync_status status = msy_wc_open_path(call, path, false);
    return status == MESHSYNC_OK ? msy_wc_open_space(call, MSY_WC_READS) : status;
}

meshsync_status meshsync_workcopy_locate(const char *path, const meshsync_workcopy_options *options,
                                         meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {"locate", 0, session_locate};
    return msy_wc_run(&command, path, options, report, error);
}
