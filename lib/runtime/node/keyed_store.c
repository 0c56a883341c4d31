/* SPDX-License-Identifier: Apache-2.0 */
/* Unlocks or creates a node's keys, and opens its store with the right one. */
#include "node/keyed_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "base/interrupt.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/common.h"
#include "node/files_conversion.h"
#include "node/git_ignore.h"
#include "node/outlook_file.h"
#include "node/private_files.h"
#include "store/background_flush.h"
#include "store/reader_watch.h"
#include "system/clock.h"
#include "system/thread.h"

enum {
    /* Number of small commits that the store makes before it creates its journal file. A
     * short-lived command makes fewer commits, so it never creates the journal. */
    NODE_DIRECT_COUNT = 4,
    KEYED_FLUSH_WAIT_MS = 10000, /* An idle owner flushes within a few ticks. */
    KEYED_ATTEMPTS_MAX = 8       /* A creation or conversion changes the key file at most twice. */
};

meshsync_status msy_keyed_check_demands(const meshsync_options *options, uint8_t flags,
                                        meshsync_error *error)
{
    if (options->encrypt != 0 && (flags & (MSY_KEY_ENCRYPTED | MSY_KEY_CONVERTING)) == 0) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "this node is not encrypted: convert it with meshsync_encrypt()");
    }
    if (options->protect != 0 && flags == 0) {
        return msy_fail(
            error, MESHSYNC_E_STATE,
            "this node's key is not protected: set a secret with meshsync_key_protect()");
    }
    return MESHSYNC_OK;
}

meshsync_status msy_keyed_try_save(struct msy_keyring *ring, const char *folder,
                                   meshsync_error *error)
{
    meshsync_error why = {0};
    const meshsync_status status = msy_keyring_save(ring, folder, &why);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK;
    }
    if (error != NULL) {
        *error = why;
    }
    return status;
}

static meshsync_status keyed_missing(meshsync_error *error)
{
    return msy_fail_because(
        error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_KEY_FILE_DAMAGED,
        "the store has data but identity.key is missing: restore that file from a backup");
}

/* Makes keys in memory. They are saved once the store has proved to be empty. */
static meshsync_status keyed_generate(struct msy_keyed_store *at, meshsync_error *error)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    struct msy_keys *keys = &at->ring->keys;
    memset(keys, 0, sizeof *keys);
    entropy.fill(entropy.user, keys->seed, sizeof keys->seed);
    if (at->options->encrypt != 0) {
        entropy.fill(entropy.user, keys->store_key, sizeof keys->store_key);
        at->ring->head.flags = MSY_KEY_ENCRYPTED;
    }
    return at->options->encrypt != 0 || at->options->protect != 0
               ? msy_keyring_protect(at->ring, at->options, error)
               : MESHSYNC_OK;
}

/* Returns true if it has withdrawn the access of other users. */
static bool keyed_make_private(const char *folder)
{
    struct stat file;
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    const int folder_fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int fd = folder_fd >= 0 ? openat(folder_fd, MSY_KEY_FILE_NAME, flags) : -1;
    const bool is_done = fd >= 0 && fstat(fd, &file) == 0 && fchmod(fd, file.st_mode & 0700) == 0;
    msy_fs_close(fd);
    msy_fs_close(folder_fd);
    return is_done;
}

meshsync_status msy_keyed_read(struct msy_keyring *ring, const meshsync_options *options,
                               const struct msy_log *log, meshsync_error *error)
{
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    meshsync_status status = msy_keyring_read(ring, options->path, MSY_KEY_WRITE, error);
    const unsigned mode = ring->file.mode;
    if (status != MESHSYNC_E_PERMISSION || (mode & 077) == 0 ||
        !keyed_make_private(options->path)) {
        return status;
    }
    msy_error_clear(error);
    status = msy_keyring_read(ring, options->path, MSY_KEY_WRITE, error);
    if (status == MESHSYNC_E_PERMISSION) {
        return status; /* The file system ignores modes. */
    }
    msy_keyring_tidy(ring, options->path); /* Leftover copies were opened up too. */
    (void)snprintf(text, sizeof text,
                   "%.120s/" MSY_KEY_FILE_NAME " had mode %04o, and is private again (%04o); "
                   "rotate the key if another user may have read it",
                   options->path, mode & 07777, mode & 0700);
    if (log != NULL) {
        msy_log_write(log, MSY_LOG_WARN, "identity", "%s", text);
    } else if (options->log != NULL && options->log_level >= MESHSYNC_LOG_WARN) {
        msy_call_log(options->log, options->log_user, MSY_LOG_WARN, "identity", text);
    }
    return status;
}

meshsync_status msy_keyed_load(struct msy_keyed_store *at, meshsync_error *error)
{
    struct msy_keyring *ring = at->ring;
    meshsync_error why = {0};
    meshsync_status status = at->use == MSY_KEY_READ
                                 ? msy_keyring_read(ring, at->options->path, at->use, &why)
                                 : msy_keyed_read(ring, at->options, at->log, &why);
    const uint8_t flags = status == MESHSYNC_OK ? ring->head.flags : 0;
    const bool demands = at->options->encrypt != 0 || at->options->protect != 0;
    at->found_flags = flags;
    at->unread = why;
    if (status == MESHSYNC_E_NOT_FOUND && at->use != MSY_KEY_READ) {
        return at->may_create ? keyed_generate(at, error) : keyed_missing(error);
    }
    /* The reader of a plain store needs no access to the key file. */
    if (status != MESHSYNC_OK && (at->use != MSY_KEY_READ || demands)) {
        if (error != NULL) {
            *error = why;
        }
        return status;
    }
    status = msy_keyed_check_demands(at->options, flags, error);
    if (at->use == MSY_KEY_READ && flags <= MSY_KEY_PROTECTED) {
        ring->head.flags = 0;
        return status;
    }
    return status == MESHSYNC_OK ? msy_keyring_unlock(ring, at->options, at->use, error) : status;
}

static void keyed_pause(void)
{
    const struct timespec pause = {.tv_nsec = 10 * 1000000};
    (void)nanosleep(&pause, NULL); /* A signal only shortens the pause. */
}

/* Opens the store. If another writer has it open, retries for up to busy_wait_ms. A reader
 * whose memory is too small for the journal retries until the owner has flushed. */
static meshsync_status keyed_open_with(struct msy_keyed_store *at, const uint8_t *key,
                                       meshsync_error *error)
{
    uint64_t deadline_ms = msy_clock_after(msy_clock_mono_ms(), at->options->busy_wait_ms);
    const uint64_t flushed_ms = msy_clock_mono_ms() + KEYED_FLUSH_WAIT_MS;
    const struct msy_store_options options = {
        .alloc = at->alloc,
        .path = at->options->path,
        .map_bytes = at->options->store_map_bytes,
        .bytes_max = at->options->store_bytes_max,
        .readers_max = at->options->readers_max,
        .direct_count = NODE_DIRECT_COUNT,
        .read_only = at->use == MSY_KEY_READ,
        .key = key,
        .pinned_bytes_max = at->options->pinned_bytes_max,
        .loss = at->salvages ? MSY_LOSS_SALVAGE : MSY_LOSS_AT_END,
        .pause = keyed_pause,
        .has_leaves = true,
    };
    at->key = key;
    meshsync_status status = msy_store_open_lmdb(&options, &at->store, error);
    while ((status == MESHSYNC_E_STORE_LOCKED && msy_clock_mono_ms() < deadline_ms) ||
           (status == MESHSYNC_E_BUSY && msy_clock_mono_ms() < flushed_ms)) {
        keyed_pause();
        status = msy_interrupt_poll(error);
        status = status == MESHSYNC_OK ? msy_store_open_lmdb(&options, &at->store, error) : status;
    }
    if (status == MESHSYNC_OK) {
        msy_store_flush_in_background(at->store, at->options->memtable_bytes_max, msy_thread_start);
    }
    if (status == MESHSYNC_OK && options.read_only) {
        msy_store_watch_reader(at->store, MSY_META_STORE_ID, msy_clock_coarse_ms);
    }
    return status;
}

static bool keyed_lacks_store(const char *folder)
{
    const int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool lacks = fd >= 0 && msy_fs_access(fd, "data.mdb", F_OK) != 0 && errno == ENOENT;
    if (fd >= 0) {
        (void)close(fd);
    }
    return lacks;
}

static meshsync_status keyed_open(struct msy_keyed_store *at, meshsync_error *error)
{
    const struct msy_keyring *ring = at->ring;
    if ((ring->head.flags & MSY_KEY_CONVERTING) == 0) {
        /* A store must not get a key that is not yet on the disk. */
        return keyed_open_with(at, ring->file.len > 0 ? msy_keyring_store_key(ring) : NULL, error);
    }
    /* If the store was set aside meanwhile, its replacement must not be plain. */
    const meshsync_status status = keyed_lacks_store(at->options->path)
                                       ? MESHSYNC_E_SECRET
                                       : keyed_open_with(at, msy_keyring_store_key(ring), error);
    return status == MESHSYNC_E_SECRET ? keyed_open_with(at, ring->keys.next_key, error) : status;
}

meshsync_status msy_keyed_explain(const struct msy_keyed_store *at, meshsync_error *error)
{
    if (at->ring->is_unchecked) {
        return msy_fail(error, MESHSYNC_E_SECRET, MSY_KEY_STALE_TEXT);
    }
    if (at->unread.status == MESHSYNC_OK) {
        return MESHSYNC_E_SECRET;
    }
    if (error != NULL) {
        *error = at->unread;
    }
    return at->unread.status == MESHSYNC_E_NOT_FOUND ? keyed_missing(error) : at->unread.status;
}

/* Returns E_NOT_FOUND for a new store. */
static meshsync_status keyed_check_format(const struct msy_keyed_store *at, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(at->store, MSY_TXN_READ, &txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot read the store: %s", meshsync_strerror(status));
    }
    status = msy_log_check_format(txn, error);
    msy_store_abort(txn);
    return status;
}

/* Ends a conversion in favour of the key that the store has. */
static meshsync_status keyed_settle(struct msy_keyed_store *at, meshsync_error *error)
{
    struct msy_keyring *ring = at->ring;
    const bool is_done = at->key == ring->keys.next_key;
    const struct msy_files_conversion files = {.alloc = at->alloc,
                                               .folder = at->options->path,
                                               .store = at->store,
                                               .key = at->key,
                                               .other = is_done ? msy_keyring_store_key(ring)
                                                                : ring->keys.next_key};
    /* A killed conversion may have renamed the store without making that durable. */
    meshsync_status status = msy_keyring_sync_folder(files.folder, error);
    status = status == MESHSYNC_OK ? msy_conversion_hooks.settle(&files, error) : status;
    if (status == MESHSYNC_OK && is_done) {
        status = msy_addrfile_convert(at->alloc, files.folder, files.other, files.key, error);
    }
    if (status == MESHSYNC_OK && is_done) {
        status = msy_private_convert(files.folder, files.other, files.key, error);
    }
    if (status == MESHSYNC_OK && is_done) {
        status = msy_outlook_file_convert(at->alloc, files.folder, files.other, files.key, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (is_done) {
        memcpy(ring->keys.store_key, ring->keys.next_key, sizeof ring->keys.store_key);
        ring->head.flags |= MSY_KEY_ENCRYPTED;
    }
    msy_wipe(ring->keys.next_key, sizeof ring->keys.next_key);
    ring->head.flags &= (uint8_t)~MSY_KEY_CONVERTING;
    at->key = msy_keyring_store_key(ring);
    return at->may_create ? msy_keyed_try_save(ring, files.folder, error)
                          : msy_keyring_save(ring, files.folder, error);
}

/* Brings the key file up to date, under the writer's lock. */
static meshsync_status keyed_update(struct msy_keyed_store *at, meshsync_error *error)
{
    struct msy_keyring *ring = at->ring;
    const meshsync_status status = keyed_check_format(at, error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (ring->file.len == 0) {
        return status == MESHSYNC_OK ? keyed_missing(error)
                                     : msy_keyring_save(ring, at->options->path, error);
    }
    if (at->found_flags != 0) {
        msy_keyring_tidy(ring, at->options->path);
    }
    return (ring->head.flags & MSY_KEY_CONVERTING) != 0 ? keyed_settle(at, error) : MESHSYNC_OK;
}

static meshsync_status keyed_attempt(struct msy_keyed_store *at, bool *again, meshsync_error *error)
{
    const bool writes = at->use != MSY_KEY_READ;
    meshsync_status status = msy_keyed_load(at, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = keyed_open(at, error);
    if (status == MESHSYNC_E_SECRET || (status == MESHSYNC_OK && writes)) {
        const meshsync_status current =
            msy_keyring_check_current(at->ring, at->options->path, error);
        *again = current == MESHSYNC_E_BUSY;
        status = current == MESHSYNC_OK ? status : current;
    }
    if (status == MESHSYNC_E_SECRET) {
        return msy_keyed_explain(at, error);
    }
    if (status == MESHSYNC_OK && !writes) {
        msy_git_hide_own(at->options->path);
    }
    if (status == MESHSYNC_OK && writes) {
        msy_git_hide(at->options->path); /* This must precede the saving of a new key. */
        status = keyed_update(at, error);
        /* A new store gets its key now that the key is saved. */
        *again = status == MESHSYNC_OK && at->key != msy_keyring_store_key(at->ring);
    }
    return status;
}

meshsync_status msy_keyed_store_open(struct msy_keyed_store *at, meshsync_error *error)
{
    meshsync_status status = at->ring == NULL ? msy_keyring_new(&at->ring, error) : MESHSYNC_OK;
    bool again = status == MESHSYNC_OK;
    for (int i = 0; i < KEYED_ATTEMPTS_MAX && again; i++) {
        msy_store_close(at->store);
        at->store = NULL;
        again = false;
        status = keyed_attempt(at, &again, error);
    }
    if (again) {
        return msy_fail(error, MESHSYNC_E_BUSY, "the node's keys keep changing: try again");
    }
    /* An interrupted conversion may have left the store plain. */
    return status == MESHSYNC_OK && at->key == NULL
               ? msy_keyed_check_demands(at->options, MSY_KEY_PROTECTED, error)
               : status;
}

void msy_keyed_store_close(struct msy_keyed_store *at)
{
    msy_store_close(at->store);
    msy_keyring_free(at->ring);
}
