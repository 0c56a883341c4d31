/* SPDX-License-Identifier: Apache-2.0 */
/* Opens, starts and closes a node. Also checks which threads may block. */
#include "node/node.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "ipc/client.h"
#include "node/folder_check.h"
#include "node/keyed_store.h"
#include "node/net_callbacks.h"
#include "node/private_files.h"
#include "node/rules_port.h"
#include "node/salvage.h"
#include "node/sampler.h"
#include "node/services.h"
#include "node/succession_copy.h"
#include "node/trim_thread.h"
#include "store/background_flush.h"
#include "system/clock.h"

/* ---- Opening: the folder, the store, the identity ---- */

static meshsync_status node_copy_path(meshsync_node *node, const char *path, meshsync_error *error)
{
    node->path_size = strlen(path) + 1;
    char *copy = (char *)msy_new(&node->alloc, node->path_size);
    if (copy == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    memcpy(copy, path, node->path_size);
    node->options.path = copy;
    return MESHSYNC_OK;
}

/* Checks that the folder holds a node, or that a new node may be created there. */
static meshsync_status node_check_folder(meshsync_node *node, meshsync_error *error)
{
    const char *path = node->options.path;
    struct stat found;
    int folder = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int result = folder < 0 ? -1 : fstatat(folder, "data.mdb", &found, 0);
    int errno_value = errno;
    if (node->read_only) {
        msy_inherit_register(folder);
        node->folder_fd = folder;
    } else if (folder >= 0) {
        (void)close(folder); /* No data was written through this descriptor. */
    }
    if (result == 0) {
        msy_folder_warn_remote(path, &node->log);
        return msy_folder_check_host(path, error);
    }
    if (node->options.create != 0 && !node->read_only) {
        return node->options.create == 1 ? msy_folder_check_new(&node->alloc, path, error)
                                         : MESHSYNC_OK;
    }
    return errno_value == ENOENT || errno_value == ENOTDIR
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no node in %.160s", path)
               : msy_fail_errno(error, MESHSYNC_E_IO, errno_value, "node: %.160s", path);
}

static meshsync_status node_open_store(meshsync_node *node, meshsync_error *error)
{
    struct msy_keyed_store keyed = {.alloc = &node->alloc,
                                    .options = &node->options,
                                    .log = &node->log,
                                    .use = node->read_only ? MSY_KEY_READ : MSY_KEY_WRITE,
                                    .may_create = true};
    const meshsync_status status = msy_keyed_store_open(&keyed, error);
    node->store = keyed.store;
    node->store_key = keyed.key;
    if (node->read_only && keyed.found_flags <= MSY_KEY_PROTECTED) {
        msy_keyring_free(keyed.ring);
    } else {
        node->keyring = keyed.ring;
    }
    struct msy_store_stats stats;
    if (status == MESHSYNC_OK && msy_store_get_stats(node->store, &stats) == MESHSYNC_OK &&
        stats.map_bytes < node->options.store_map_bytes) {
        msy_log_write(&node->log, MSY_LOG_WARN, "node",
                      "the address space is limited (ulimit -v, LimitAS=): the store can grow to "
                      "%llu MiB, not %llu",
                      (unsigned long long)(stats.map_bytes >> 20),
                      (unsigned long long)(node->options.store_map_bytes >> 20));
    }
    return status == MESHSYNC_OK ? msy_salvage_notice(node, error) : status;
}

/* Reads the node's id from the store, and checks that this release supports the store's format.
 * Sets *known to false for a new store, which has no id yet. Sets *is_earlier if only releases
 * before 0.6 have written to the store. */
static meshsync_status node_read_id(meshsync_node *node, bool *known, bool *is_earlier,
                                    meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value;
    *known = false;
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_log_check_format(txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_IDENTITY), &value);
        if (status == MESHSYNC_OK && value.len == sizeof node->id) {
            memcpy(node->id, value.data, sizeof node->id);
            *known = true;
            *is_earlier = !msy_log_has_need(txn, MSY_NEED_RELEASE_0_6);
            status = msy_history_last_lsn(txn, &node->spaces.lsn_opened);
        } else {
            status =
                msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the store's first records are damaged");
        }
    } else if (status == MESHSYNC_E_NOT_FOUND && node->read_only) {
        status = msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no node in %.160s yet",
                          node->options.path);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = MESHSYNC_OK; /* A new store. */
    }
    msy_node_end_read(txn);
    return status;
}

/* Completes a rotation that has switched the store to the pending key. */
static meshsync_status node_finish_rotation(meshsync_node *node, meshsync_error *error)
{
    uint8_t pending[MSY_SIGN_PUBLIC_BYTES];
    if (node->keyring->keys.has_pending == 0) {
        return MESHSYNC_OK;
    }
    msy_sign_public(pending, node->keyring->keys.pending);
    if (memcmp(pending, node->id, sizeof pending) != 0) {
        return MESHSYNC_OK;
    }
    msy_keyring_promote(node->keyring);
    return msy_keyed_try_save(node->keyring, node->options.path, error);
}

static meshsync_status node_open_identity(meshsync_node *node, bool known, meshsync_error *error)
{
    if (node->read_only) {
        return MESHSYNC_OK; /* A read-only node does not need the secret key. */
    }
    node->folder_fd = open(node->options.path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (node->folder_fd < 0) {
        return msy_fail_errno(
            error, errno == EMFILE || errno == ENFILE ? MESHSYNC_E_RESOURCE : MESHSYNC_E_IO, errno,
            "cannot open %.160s", node->options.path);
    }
    msy_inherit_register(node->folder_fd);
    meshsync_status status = known ? node_finish_rotation(node, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = msy_identity_new(node->keyring->keys.seed, &node->identity, error);
    }
    if (status == MESHSYNC_OK) {
        memcpy(node->id, msy_identity_public(node->identity), sizeof node->id);
        if (!msy_identity_locked(node->identity)) {
            msy_log_write(&node->log, MSY_LOG_WARN, "node", "cannot lock the secret key in memory");
        }
    }
    return status;
}

static meshsync_status node_open_writer(meshsync_node *node, meshsync_error *error)
{
    if (node->options.mode == MESHSYNC_MODE_CLIENT) {
        const meshsync_status status = msy_client_open(node, error);
        return status == MESHSYNC_OK ? msy_writer_init(&node->writer, node, error) : status;
    }
    node->remember =
        msy_addrfile_new(&node->alloc, node->options.path, node->store_key, &node->log);
    if (node->remember == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const meshsync_status status = msy_writer_init(&node->writer, node, error);
    if (status == MESHSYNC_OK && node->options.advertise != NULL) {
        msy_addrfile_set_publics(node->remember, node->options.advertise);
    }
    if (status == MESHSYNC_OK && node->options.remember == 0) {
        msy_addrfile_no_peers(node->remember);
    }
    return status == MESHSYNC_OK ? msy_succession_keep(node, error) : status;
}

static meshsync_status node_open_parts(meshsync_node *node, const char *path, const uint8_t *seed,
                                       meshsync_error *error)
{
    bool known = false;
    bool is_earlier = false;
    meshsync_status status = node_copy_path(node, path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no source of random numbers");
    }
    node->entropy = msy_crypto_entropy();
    status = node_check_folder(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = node_open_store(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = node_read_id(node, &known, &is_earlier, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (seed != NULL) {
        node->is_read_key = true;
        memcpy(node->keyring->keys.seed, seed, sizeof node->keyring->keys.seed);
    }
    status = node_open_identity(node, known, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (node->options.mode != MESHSYNC_MODE_READ) {
        status = node_open_writer(node, error);
    }
    if (status == MESHSYNC_OK && is_earlier && !node->read_only) {
        msy_log_write(&node->log, MSY_LOG_WARN, "node",
                      "upgraded %.160s; releases before 0.6 can no longer open it",
                      node->options.path);
    }
    return status == MESHSYNC_OK ? msy_node_open_network(node, error) : status;
}

/* Called after the network has shut down. The event loop makes no further callbacks. */
static void node_ended(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    if (node->close_async) {
        msy_node_finish(node); /* The close is asynchronous, so no other thread will free the
                                  node. */
    }
}

meshsync_status msy_node_open_network(meshsync_node *node, meshsync_error *error)
{
    struct msy_net_port port = msy_node_net_port(node);
    port.ended = node_ended;
    meshsync_status status = msy_services_open(node, MSY_SERVICE_INIT, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_network_new(&port, &node->network);
    /* These were only borrowed. */
    node->options.advertise = node->options.no_proxy = NULL;
    node->options.proxy = node->options.fallback_proxy = NULL;
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "cannot set up the network");
}

/* Destroys the first count locks that node_init_locks() created. */
static void node_fini_locks(meshsync_node *node, int count)
{
    if (count > 5) {
        msy_watches_fini(&node->watches);
    }
    if (count > 4) {
        msy_waits_fini(&node->waits);
    }
    if (count > 3) {
        msy_spaces_fini(&node->spaces, &node->alloc);
    }
    if (count > 2) {
        msy_notices_fini(&node->notices);
    }
    if (count > 1) {
        msy_progress_fini(&node->progress);
    }
    if (count > 0) {
        (void)pthread_mutex_destroy(&node->lock);
    }
}

static meshsync_status node_init_locks(meshsync_node *node)
{
    int count = 0;
    meshsync_status status =
        pthread_mutex_init(&node->lock, NULL) == 0 ? MESHSYNC_OK : MESHSYNC_E_RESOURCE;
    if (status == MESHSYNC_OK) {
        count = 1;
        status = msy_progress_init(&node->progress);
    }
    if (status == MESHSYNC_OK) {
        count = 2;
        status = msy_notices_init(&node->notices);
    }
    if (status == MESHSYNC_OK) {
        count = 3;
        status = msy_spaces_init(&node->spaces);
    }
    if (status == MESHSYNC_OK) {
        count = 4;
        status = msy_waits_init(&node->waits);
    }
    if (status == MESHSYNC_OK) {
        count = 5;
        status = msy_watches_init(&node->watches);
    }
    if (status != MESHSYNC_OK) {
        node_fini_locks(node, count);
    }
    return status;
}

/* Passes each log message to the application's log function and to the event queues. */
static void node_log(void *user, int32_t level, const char *component, const char *message)
{
    meshsync_node *node = (meshsync_node *)user;
    const struct msy_notice notice = {
        .type = MESHSYNC_EVENT_LOG, .code = level, .component = component, .message = message};
    if (node->options.log != NULL) {
        msy_call_log(node->options.log, node->options.log_user, level, component, message);
    }
    msy_notices_post(&node->notices, &notice);
}

static void node_lock(void *user)
{
    (void)pthread_mutex_lock(user);
}

static void node_unlock(void *user)
{
    (void)pthread_mutex_unlock(user);
}

meshsync_status msy_node_new(const meshsync_options *options, meshsync_node **out,
                             meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, options->allocate, options->allocate_user,
                   (size_t)options->memory_bytes_max);
    *out = NULL;
    meshsync_node *node = (meshsync_node *)msy_new(&alloc, sizeof *node);
    if (node == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    node->alloc = alloc;
    node->options = *options;
    node->options.path = NULL;
    node->read_only = options->mode != MESHSYNC_MODE_WRITE;
    node->folder_fd = -1;
    node->opened_ms = msy_clock_mono_ms();
    node->log.fn = node_log;
    node->log.user = node;
    node->log.level_max = options->log_level;
    node->change_indexes = (struct msy_change_indexes){
        .alloc = &node->alloc, .lock = node_lock, .unlock = node_unlock, .user = &node->lock};
    atomic_store(&node->schema_generation, 1);
    node->handle = msy_handle_new(MSY_HANDLE_NODE, node);
    meshsync_status status =
        node->handle != NULL ? msy_rules_port_init(node) : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? node_init_locks(node) : status;
    if (status != MESHSYNC_OK) {
        msy_rules_port_fini(node);
        msy_handle_end(node->handle, true);
        msy_free(&alloc, node, sizeof *node);
        return msy_fail(error, status, "cannot create a lock");
    }
    msy_process_mark_init(&node->mark);
    *out = node;
    return MESHSYNC_OK;
}

meshsync_status msy_node_open(const meshsync_options *options, meshsync_node **out,
                              meshsync_error *error)
{
    return msy_node_open_as(options, NULL, out, error);
}

meshsync_status msy_node_open_as(const meshsync_options *options, const uint8_t *seed,
                                 meshsync_node **out, meshsync_error *error)
{
    meshsync_node *node = NULL;
    *out = NULL;
    meshsync_status status = msy_node_new(options, &node, error);
    if (node == NULL) {
        return status;
    }
    msy_reserve_std_fds();
    status = node_open_parts(node, options->path, seed, error);
    if (status == MESHSYNC_OK) {
        status = node->read_only ? msy_trim_open(node, error) : msy_sampler_open(node, error);
    }
    if (status == MESHSYNC_OK && options->mode != MESHSYNC_MODE_READ) {
        status = msy_writer_start(&node->writer, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_services_open(node, MSY_SERVICE_OPEN, error);
    }
    if (status != MESHSYNC_OK) {
        msy_folder_explain_denied(options->path, error);
        msy_node_finish(node);
        return status;
    }
    if (!node->read_only) {
        msy_folder_mark(options->path);
    }
    msy_store_share_journal(node->store);
    *out = node;
    return MESHSYNC_OK;
}

/* ---- Starting and closing ---- */

/* Does for a client what the network thread does for an owner: runs watches and asynchronous waits.
 * The client is not told of the owner's commits, so it polls. */
static void *node_poll(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    bool more = false;
    atomic_store(&node->poller_self, pthread_self());
    while (msy_progress_sleep(&node->progress, more ? 0 : MSY_READER_POLL_MS)) {
        msy_client_relay_notices(node);
        atomic_store(&node->waits.due, true);
        (void)msy_waits_run(node, true);
        more = msy_watches_run(node, true);
    }
    return NULL;
}

static meshsync_status node_start_client(meshsync_node *node, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&node->lock);
    if (node->closing || atomic_load(&node->polls)) {
        status = msy_fail(error, MESHSYNC_E_STATE,
                          node->closing ? "the node is closing" : "the node is already started");
    } else {
        msy_waits_open(&node->waits);
        status = msy_thread_start(&node->poller, "meshsync-poll", false, node_poll, node, error);
        atomic_store(&node->polls, status == MESHSYNC_OK);
    }
    (void)pthread_mutex_unlock(&node->lock);
    return status;
}

meshsync_status msy_node_start(meshsync_node *node, enum msy_net_mode mode, struct uv_loop_s *loop,
                               meshsync_error *error)
{
    if (node->client != NULL) {
        return mode == MSY_NET_THREAD ? node_start_client(node, error)
                                      : msy_node_not_client(node, "run the network", error);
    }
    if (node->read_only) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "a read-only node cannot be started: reopen it for writing");
    }
    meshsync_status status = msy_node_not_simulated(node, "meshsync_sim_run_for()", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A daemon may have closed its standard descriptors after opening the node. */
    msy_reserve_std_fds();
    (void)pthread_mutex_lock(&node->lock);
    if (node->closing) {
        status = msy_fail(error, MESHSYNC_E_STATE, "the node is closing");
    } else if (msy_network_started(node->network)) {
        status = msy_fail(error, MESHSYNC_E_STATE, "the node is already started");
    } else {
        msy_waits_open(&node->waits);
        status = msy_network_start(node->network, mode, loop, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_compact_start(node, error);
    }
    status = status == MESHSYNC_OK ? msy_sampler_start(node, error) : status;
    (void)pthread_mutex_unlock(&node->lock);
    if (status == MESHSYNC_OK) {
        msy_services_run(node, MSY_SERVICE_START);
    }
    return status;
}

static void node_free_owned(meshsync_node *node)
{
    while (node->owned != NULL) {
        struct msy_owned *owned = node->owned;
        msy_node_disown(node, owned);
        owned->release(owned);
    }
}

/* The last scrub follows the end of the writer and of every handle. Until then an erasure can still
 * finish, and a snapshot can keep its pages. It would stall an event loop of the application, so
 * there it stays due until the next opening. */
static void node_scrub_last(meshsync_node *node)
{
    const bool is_on_callers_loop = node->close_async && msy_network_started(node->network) &&
                                    msy_network_mode(node->network) != MSY_NET_THREAD;
    if (node->closing && !is_on_callers_loop) {
        msy_scrub_try(node, true);
    }
}

void msy_node_finish(meshsync_node *node)
{
    meshsync_close_fn callback = node->close_async ? node->close_fn : NULL;
    void *user = node->close_user;
    struct msy_alloc alloc;
    if (node->simulation != NULL) {
        node->simulation->closing(node->simulation->user);
    }
    msy_progress_close(&node->progress);
    msy_sampler_stop(node);
    msy_writer_stop(&node->writer);
    msy_writer_join(&node->writer);
    msy_share_end(node);
    if (atomic_load(&node->polls)) {
        (void)pthread_join(node->poller, NULL);
    }
    msy_compact_join(node);
    msy_services_run(node, MSY_SERVICE_STOP);
    msy_progress_drain(&node->progress);
    msy_services_run(node, MSY_SERVICE_CLOSE);
    msy_waits_end(node);
    msy_watches_end(node); /* Also ends the watches of a node that was never started. */
    node->finishing = true;
    node_free_owned(node);
    msy_services_run(node, MSY_SERVICE_FINI);
    node_scrub_last(node);
    msy_fs_stop_idle_threads();
    msy_sampler_free(node);
    msy_rules_port_fini(node);
    struct msy_merge_entry *merge = atomic_load(&node->merges);
    while (merge != NULL) {
        struct msy_merge_entry *next = merge->next;
        msy_free(&node->alloc, merge, sizeof *merge);
        merge = next;
    }
    msy_writer_fini(&node->writer);
    msy_client_close(node);
    msy_private_close(node);
    msy_inherit_close(node->folder_fd);
    msy_network_free(node->network);
    if (node->remember != NULL && msy_node_check_folder(node, NULL) != MESHSYNC_OK) {
        msy_addrfile_abandon(node->remember);
    }
    msy_store_close(node->simulation == NULL ? node->store : NULL);
    msy_identity_free(node->identity);
    msy_addrfile_free(node->remember, &node->alloc);
    msy_keyring_free(node->keyring);
    msy_change_indexes_fini(&node->change_indexes);
    node_fini_locks(node, 6);
    if (node->options.path != NULL) {
        msy_free(&node->alloc, (char *)(uintptr_t)node->options.path, node->path_size);
    }
    msy_process_mark_fini(&node->mark);
    msy_handle_end(node->handle, true);
    alloc = node->alloc;
    msy_free(&alloc, node, sizeof *node);
    if (callback != NULL) {
        msy_call_close(callback, user);
    }
}

/* Marks the node as closing. Returns E_STATE if it already is. */
static meshsync_status node_begin_close(meshsync_node *node, bool async, meshsync_close_fn callback,
                                        void *user)
{
    (void)pthread_mutex_lock(&node->lock);
    bool first = !node->closing;
    if (first) {
        node->closing = true;
        node->close_async = async;
        node->close_fn = callback;
        node->close_user = user;
    }
    (void)pthread_mutex_unlock(&node->lock);
    if (first) {
        msy_share_stop(node);
        msy_progress_close(&node->progress);
    }
    return first ? MESHSYNC_OK : MESHSYNC_E_STATE;
}

meshsync_status msy_node_close(meshsync_node *node)
{
    meshsync_status status = msy_node_may_block(node, false, NULL);
    if (status == MESHSYNC_OK) {
        msy_erasure_settle(node);
        msy_services_run(node, MSY_SERVICE_DRAIN);
        status = node_begin_close(node, false, NULL, NULL);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_sampler_stop(node);
    msy_share_end(node); /* Let the commits of clients finish while the writer still runs. */
    msy_services_run(node, MSY_SERVICE_STOP); /* They also need it, to store their positions. */
    if (msy_network_started(node->network)) {
        msy_network_close(node->network);
    }
    msy_node_finish(node);
    return MESHSYNC_OK;
}

static void *node_closer(void *user)
{
    msy_node_finish((meshsync_node *)user);
    return NULL;
}

meshsync_status msy_node_close_async(meshsync_node *node, meshsync_close_fn callback, void *user)
{
    pthread_t closer;
    if (node->simulation != NULL) {
        return MESHSYNC_E_UNSUPPORTED; /* A simulated node has no threads. Use
                                          meshsync_node_close(). */
    }
    meshsync_status status = node_begin_close(node, true, callback, user);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_network_started(node->network)) {
        msy_network_close_async(node->network); /* node_ended() frees the node. */
        return MESHSYNC_OK;
    }
    status = msy_thread_start(&closer, "meshsync-close", true, node_closer, node, NULL);
    if (status != MESHSYNC_OK && !msy_writer_is_current(&node->writer)) {
        /* No thread could be started. Blocking for a moment is better than not closing. */
        msy_node_finish(node);
        status = MESHSYNC_OK;
    }
    return status;
}

/* ---- Which threads may block ---- */

meshsync_status msy_node_may_block(const meshsync_node *node, bool peers, meshsync_error *error)
{
    const struct msy_network *net = node->network;
    if (msy_writer_is_current(&node->writer)) {
        return msy_fail(error, MESHSYNC_E_IN_CALLBACK,
                        "this call would deadlock on the writer thread: make it on another thread");
    }
    if (pthread_equal(pthread_self(), atomic_load(&node->poller_self)) ||
        (msy_network_on_loop_thread(net) &&
         (msy_network_mode(net) == MSY_NET_THREAD || node->in_callback || peers))) {
        return msy_fail(error, MESHSYNC_E_IN_CALLBACK,
                        "this call would block the network thread: make it on another thread");
    }
    return MESHSYNC_OK;
}

meshsync_status msy_node_may_wait(const meshsync_node *node, bool peers, meshsync_error *error)
{
    meshsync_status status = msy_node_not_simulated(
        node, "meshsync_sim_run_for(), then a call that does not wait", error);
    return status == MESHSYNC_OK ? msy_node_may_block(node, peers, error) : status;
}
