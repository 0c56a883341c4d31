/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the erasures of all spaces, and deletes derived files. The file `erasures` lists the
 * handled ones. */
#include "node/derived_copies.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "ipc/client.h"
#include "node/envelope_file.h"
#include "store/journal_wipe.h"

#define DERIVED_LIST MSY_ERASURES_FILE
#define DERIVED_HEX "0123456789abcdef"
enum { DERIVED_ID_BYTES = 8, DERIVED_PATH_BYTES = 400, DERIVED_DIGEST_CHARS = 32 };

/* ---- The files ---- */

struct derived_frozen {
    char space[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char prefix[3 * MESHSYNC_NAME_BYTES_MAX + 2]; /* "TABLE-", or "" for all tables. */
};

/* A running freeze locks its scratch folder, and looks for erasures when it ends. */
static bool derived_is_abandoned(int dir_fd, const char *meta)
{
    const int fd = openat(dir_fd, meta, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    const bool is_locked = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    if (fd >= 0) {
        (void)close(fd);
    }
    return !is_locked;
}

static bool derived_matches(const struct derived_frozen *frozen, int dir_fd, const char *name)
{
    char path[DERIVED_PATH_BYTES];
    const char *dash = strchr(name, '-');
    while (dash != NULL && strspn(dash + 1, DERIVED_HEX) != DERIVED_DIGEST_CHARS) {
        dash = strchr(dash + 1, '-');
    }
    const size_t len = strlen(frozen->prefix);
    if (dash == NULL || strncmp(name, frozen->prefix, len) != 0 ||
        (len > 0 && strspn(name + len, DERIVED_HEX) != DERIVED_DIGEST_CHARS)) {
        return false;
    }
    /* Release 0.3 did not record the spaces, so its tables may belong to any. */
    (void)snprintf(path, sizeof path, "%.255s/sources/spaces", name);
    const bool has_spaces = msy_fs_access(dir_fd, path, F_OK) == 0;
    (void)snprintf(path, sizeof path, "%.255s/sources/spaces/%s", name, frozen->space);
    return !has_spaces || msy_fs_access(dir_fd, path, F_OK) == 0 || errno != ENOENT;
}

static int derived_visit_frozen(void *user, int dir_fd, const char *name)
{
    char path[DERIVED_PATH_BYTES];
    if (strncmp(name, ".meshsync-", strlen(".meshsync-")) == 0) {
        (void)snprintf(path, sizeof path, "%.255s/meta.json", name);
        return derived_is_abandoned(dir_fd, path) ? msy_fs_remove_tree(dir_fd, name) : 0;
    }
    if (!derived_matches(user, dir_fd, name)) {
        return 0;
    }
    (void)snprintf(path, sizeof path, ".meshsync-%016llx", (unsigned long long)msy_clock_mono_us());
    return msy_fs_discard_tree(dir_fd, name, path);
}

/* An empty name selects all tables. Folder names are percent-encoded (_frozen_folders.py). */
static int derived_remove_frozen(const meshsync_space *space, meshsync_bytes table)
{
    struct derived_frozen frozen = {.prefix = ""};
    size_t len = 0;
    for (size_t i = 0; i < sizeof space->id; i++) {
        (void)snprintf(frozen.space + 2 * i, 3, "%02x", space->id[i]);
    }
    for (size_t i = 0; i < table.len && i < MESHSYNC_NAME_BYTES_MAX; i++) {
        const uint8_t c = table.data[i];
        if (((c | 0x20) >= 'a' && (c | 0x20) <= 'z') ||
            (c != 0 && strchr("0123456789_.-~", c) != NULL)) {
            frozen.prefix[len++] = (char)c;
        } else {
            len += (size_t)snprintf(frozen.prefix + len, 4, "%%%02X", c);
        }
    }
    frozen.prefix[len] = len > 0 ? '-' : '\0';
    return msy_fs_each(space->node->folder_fd, "frozen", derived_visit_frozen, &frozen);
}

/* Unlike a damaged store, an old index of the synced folders holds nothing of its own. */
static int derived_visit_index(void *user, int dir_fd, const char *name)
{
    (void)user;
    return strstr(name, ".damaged-") != NULL ? msy_fs_remove_tree(dir_fd, name) : 0;
}

static meshsync_status derived_status(int result)
{
    return result == 0 ? MESHSYNC_OK : msy_fs_status(result);
}

static meshsync_status derived_clean_stores(const meshsync_space *space, bool scrubs)
{
    meshsync_node *node = space->node;
    int result = 0;
    if (!space->local) { /* Programs erase local spaces routinely, to discard their history. */
        result = msy_envelope_files_remove(space);
        result = result == 0 ? msy_fs_each(node->folder_fd, "folders", derived_visit_index, NULL)
                             : result;
    }
    const meshsync_status status = msy_store_wipe_journal(node->store);
    const int requested = scrubs ? msy_scrub_request(node) : 0;
    result = result != 0 ? result : requested;
    return result != 0 ? derived_status(result) : status;
}

static meshsync_status derived_explain(meshsync_status status, meshsync_error *error)
{
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status,
                          "copies of erased values remain in the node's folder (%s): check the "
                          "disk, delete frozen/ there, and erase again",
                          meshsync_strerror(status));
}

meshsync_status msy_derived_remove_space(meshsync_space *space, bool is_final,
                                         meshsync_error *error)
{
    if (space->node->read_only || space->node->simulation != NULL) {
        return MESHSYNC_OK;
    }
    const int result = space->local ? 0 : derived_remove_frozen(space, msy_bytes(NULL, 0));
    const meshsync_status status =
        is_final ? derived_clean_stores(space, !space->local) : MESHSYNC_OK;
    return derived_explain(result != 0 ? derived_status(result) : status, error);
}

/* ---- Following the erasures ---- */

struct derived_round {
    struct msy_buf ids; /* The content of DERIVED_LIST, followed by the new ids. */
    size_t known_bytes;
    uint64_t lsns[2];
    bool has_new, has_finished;
    int failure;
};

static meshsync_status derived_load(const meshsync_node *node, struct derived_round *round)
{
    uint8_t block[256 * DERIVED_ID_BYTES];
    const int fd = openat(node->folder_fd, DERIVED_LIST, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) {
        return derived_status(errno == ENOENT ? 0 : errno);
    }
    meshsync_status status = MESHSYNC_OK;
    for (size_t got = sizeof block; got == sizeof block && status == MESHSYNC_OK;) {
        status = derived_status(msy_fs_read(fd, block, sizeof block, &got));
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(&round->ids, block, got - got % DERIVED_ID_BYTES);
        }
    }
    (void)close(fd);
    round->known_bytes = round->ids.len;
    return status;
}

/* A lost write only repeats the removal, so a full disk does not fail an erasure. */
static void derived_save(const meshsync_node *node, const struct derived_round *round)
{
    const size_t at = round->known_bytes;
    const int fd =
        openat(node->folder_fd, DERIVED_LIST, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd >= 0) {
        msy_fs_match_owner(node->folder_fd, DERIVED_LIST);
        (void)msy_fs_write_at(fd, msy_bytes(round->ids.data + at, round->ids.len - at), at);
        (void)close(fd);
    }
}

/* Returns E_END at a finished erasure that was handled, because erasures finish in log order. */
static meshsync_status derived_handle(const meshsync_space *space, const struct msy_erased *erased,
                                      struct derived_round *round)
{
    const struct msy_pathlog_change *change = erased->change;
    const uint64_t id = (msy_get_be64(change->hash) & ~UINT64_C(1)) | (erased->done ? 1 : 0);
    uint64_t *last = &round->lsns[id & 1];
    bool is_listed = false;
    for (size_t at = round->known_bytes; at > 0 && !is_listed; at -= DERIVED_ID_BYTES) {
        is_listed = msy_get_be64(round->ids.data + at - DERIVED_ID_BYTES) == id;
    }
    /* After a repair, a listed erasure arrives again, and the values may have new copies. */
    if (is_listed && (change->lsn <= space->node->spaces.lsn_opened ||
                      change->lsn <= space->derived_lsns[id & 1])) {
        return erased->done && !msy_store_has_excluded(erased->pathlog.txn) ? MESHSYNC_E_END
                                                                            : MESHSYNC_OK;
    }
    *last = change->lsn > *last ? change->lsn : *last;
    for (uint32_t i = 0; i < change->collections_count; i++) {
        const meshsync_bytes name = change->collections[i];
        const int result = name.len > 0 ? derived_remove_frozen(space, name) : 0;
        round->failure = result != 0 ? result : round->failure;
    }
    round->has_finished = round->has_finished || erased->done;
    round->has_new = true;
    return is_listed ? MESHSYNC_OK : msy_buf_append_be64(&round->ids, id);
}

static meshsync_status derived_follow(const meshsync_space *space, struct derived_round *round)
{
    struct msy_store_txn *txn = NULL;
    struct msy_erased erased = {.done = false};
    meshsync_status status = msy_node_begin_read(space->node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_erased_init(&erased, &space->node->alloc, txn, msy_space_in(txn, space->number));
    status = status == MESHSYNC_OK && erased.next != 0 ? derived_load(space->node, round) : status;
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        status = erased.change->authorized ? derived_handle(space, &erased, round) : status;
    }
    msy_erased_fini(&erased);
    msy_node_end_read(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static void derived_sweep_space(meshsync_space *space)
{
    struct derived_round round = {.lsns = {space->derived_lsns[0], space->derived_lsns[1]}};
    meshsync_error error;
    msy_buf_init(&round.ids, &space->node->alloc, SIZE_MAX / 2);
    meshsync_status status = derived_follow(space, &round);
    status =
        status == MESHSYNC_OK && round.has_finished ? derived_clean_stores(space, true) : status;
    status = status == MESHSYNC_OK ? derived_status(round.failure) : status;
    if (status == MESHSYNC_OK && round.has_new) {
        memcpy(space->derived_lsns, round.lsns, sizeof round.lsns);
        derived_save(space->node, &round);
        atomic_store(&space->has_new_erasure, true);
    }
    msy_buf_fini(&round.ids);
    if (atomic_exchange(&space->derived_status, status) != status &&
        derived_explain(status, &error) != MESHSYNC_OK) {
        msy_node_alarm(space->node, space->number, &error);
    }
}

void msy_derived_sweep(meshsync_node *node)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        derived_sweep_space(space);
    }
    for (uint32_t i = 0; msy_spaces_local_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        derived_sweep_space(space);
    }
}

static meshsync_status derived_keep_waiting(const void *user)
{
    (void)user;
    return MESHSYNC_OK;
}

meshsync_status msy_derived_check(meshsync_space *space, meshsync_error *error)
{
    if (space->node->client != NULL) {
        struct msy_client_call call = {.request = {.code = MSY_SHARE_CHECK, .space = space->number},
                                       .poll = derived_keep_waiting};
        return msy_client_call(space->node, &call, error);
    }
    const meshsync_status status =
        derived_explain((meshsync_status)atomic_load(&space->derived_status), error);
    /* A local space is erased on behalf of another one, whose check follows. */
    return status == MESHSYNC_OK && !space->local ? msy_scrub_finish(space->node, error) : status;
}

static int derived_visit_aside(void *user, int dir_fd, const char *name)
{
    (void)dir_fd;
    if (strstr(name, ".damaged-") != NULL) {
        (void)snprintf(user, MESHSYNC_NAME_BYTES_MAX + 1, "%s", name);
    }
    return 0;
}

meshsync_status msy_derived_find_damaged(const meshsync_node *node,
                                         char name[MESHSYNC_NAME_BYTES_MAX + 1],
                                         meshsync_error *error)
{
    name[0] = '\0';
    const int result =
        node->simulation == NULL ? msy_fs_each(node->folder_fd, ".", derived_visit_aside, name) : 0;
    return result == 0 ? MESHSYNC_OK : msy_fs_fail("the node's folder", result, "listing", error);
}
