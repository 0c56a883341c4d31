/* SPDX-License-Identifier: Apache-2.0 */
/* Orders the requests of a push, pull or prune to the storage of its path. */
#include "workcopy/storage.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "bucket/bucket.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "secure/crypto.h"
#include "storage/key_rules.h"
#include "storage/pack_audit.h"
#include "storage/pack_damage.h"
#include "storage/pack_format.h"
#include "storage/pack_tags.h"
#include "storage/packs.h"
#include "storage/spare.h"
#include "storage/state.h"
#include "storage/storage_time.h"
#include "workcopy/key_push.h"
#include "workcopy/manifest.h"
#include "workcopy/report.h"
#include "workcopy/revive.h"
#include "workcopy/scan.h"
#include "workcopy/summary.h"

#define STORAGE_STAMP_NAME "stored"
enum { STORAGE_STAMP_BYTES = 16 };

static int32_t storage_progress(void *user, const meshsync_content_progress *progress)
{
    struct msy_wc_call *call = user;
    return call->progress.phase == MESHSYNC_WORKCOPY_READING /* The push counts its own files. */
               ? msy_wc_tick(call) != MESHSYNC_OK
               : msy_wc_forward_progress(call, progress);
}

static meshsync_content_options storage_options(struct msy_wc_call *call)
{
    return (meshsync_content_options){.size = sizeof(meshsync_content_options),
                                      .progress = storage_progress,
                                      .user = call,
                                      .stall_ms = call->options.timeout_ms};
}

static void storage_end(struct msy_wc_storage *storage)
{
    msy_packs_free(storage->packs);
    msy_storage_close(storage->session);
    *storage = (struct msy_wc_storage){.session = NULL};
}

meshsync_status msy_wc_storage_read(struct msy_wc_call *call)
{
    struct msy_wc_storage *storage = &call->storage;
    const meshsync_content_options options = storage_options(call);
    meshsync_space *space = NULL;
    if (call->node == NULL || (call->key.node != NULL && !call->key.writes) || storage->is_read ||
        storage->problem.status != MESHSYNC_OK ||
        msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_check_space(call->space, &space, call->error);
    if (status != MESHSYNC_OK || space->node->options.mode == MESHSYNC_MODE_READ) {
        return status;
    }
    if (call->options.storage != NULL &&
        (status = meshsync_storage_locate(call->space, call->options.storage, call->error)) !=
            MESHSYNC_OK) {
        storage->problem = *call->error; /* A pull would take E_NOT_FOUND for a silent sharer. */
        return status;
    }
    status = MESHSYNC_E_BUSY; /* The log says so if the storage has moved. */
    for (int i = 0; status == MESHSYNC_E_BUSY && i < MSY_WC_MOVES_MAX; i++) {
        storage_end(storage);
        status = msy_storage_open(space, &options, &storage->session, call->error);
        if (status == MESHSYNC_OK) {
            storage->session->state->is_workcopy = true;
            status = msy_storage_read(storage->session, call->error);
        }
    }
    meshsync_error warning;
    if (storage->session != NULL && msy_storage_time_warns(storage->session, &warning)) {
        /* The report comes too late to stop a long push, or one that is killed. */
        msy_log_write(&space->node->log, MSY_LOG_WARN, MSY_WC_LOG_COMPONENT, "%s", warning.message);
        msy_wc_note(call, "%s", warning.message);
    }
    /* A visit may repair a damaged log, by uploading the changes that it has lost. */
    if (status == MESHSYNC_E_STORE_CORRUPT && storage->session != NULL) {
        status = msy_storage_visit(storage->session, call->error);
    }
    meshsync_storage_info info = {.size = sizeof info};
    if (status == MESHSYNC_E_NOT_FOUND &&
        meshsync_storage_get(call->space, &info, NULL) == status) {
        storage_end(storage);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        call->has_synced = storage->is_read = true;
        status = msy_packs_new(storage->session, &storage->packs, call->error);
        if (status == MESHSYNC_OK) {
            storage->packs->cache_fd = &call->record.dir_fd;
        }
        return status;
    }
    storage->problem = *call->error;
    storage->problem.status = status;
    return status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

meshsync_status msy_wc_storage_fail(struct msy_wc_call *call)
{
    if (call->storage.problem.status != MESHSYNC_OK) {
        *call->error = call->storage.problem;
    }
    return call->storage.problem.status;
}

meshsync_status msy_wc_storage_check_latest(struct msy_wc_call *call)
{
    return call->has_synced && call->storage.problem.status != MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : msy_wc_storage_fail(call);
}

/* A whole visit uploads files before the changes that name them, and carries out erasures. A job
 * has no files but those that it has uploaded. */
static meshsync_status storage_publish(struct msy_wc_call *call)
{
    MSY_ASSERT(msy_packs_are_flushed(call->storage.packs));
    meshsync_storage_info info = {.size = sizeof info};
    const meshsync_status status = meshsync_storage_get(call->space, &info, call->error);
    return status != MESHSYNC_OK ? status
           : !call->key.writes && (info.unsent_changes > 0 || info.erasure_pending != 0 ||
                                   msy_wc_has_backlog(call))
               ? msy_storage_visit(call->storage.session, call->error)
               : msy_storage_write(call->storage.session, call->error);
}

static meshsync_status storage_confirm_tags(struct msy_wc_call *call, const char *confirmed,
                                            meshsync_error *lack);

meshsync_status msy_wc_storage_announce(struct msy_wc_call *call)
{
    meshsync_error lack = {.status = MESHSYNC_OK};
    if (call->storage.packs == NULL || !call->storage.session->may_write) {
        return MESHSYNC_OK;
    }
    /* The pull may be about to replace the last copy of a tagged file. */
    meshsync_status status = msy_wc_revive(call);
    status = status == MESHSYNC_OK ? storage_publish(call) : status;
    status = status == MESHSYNC_OK ? storage_confirm_tags(call, NULL, &lack) : status;
    if (lack.status != MESHSYNC_OK) {
        msy_wc_note(call, "%s", lack.message);
    }
    if (status == MESHSYNC_OK && call->storage.session->sent > 0) {
        status = msy_wc_summary_renew(call, NULL, false);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    msy_wc_note(call, "this machine could read the storage, but not update it: %s",
                call->error->message);
    if (msy_storage_needs_ticket(call->storage.session)) {
        msy_wc_note(call,
                    "unless it can write there once, this clone stops getting versions when its "
                    "ticket closes; a read key needs no writes");
    }
    return MESHSYNC_OK;
}

void msy_wc_storage_close(struct msy_wc_call *call, meshsync_status outcome)
{
    const meshsync_error *problem = &call->storage.problem;
    meshsync_storage_info info = {.size = sizeof info};
    if (problem->status != MESHSYNC_OK && problem->status != outcome) {
        msy_wc_note(call, "the storage was not used: %s", problem->message);
    }
    /* The author of a pin must not choose where a member's next push goes. */
    if ((outcome == MESHSYNC_E_TIMEOUT || outcome == MESHSYNC_E_UNREACHABLE ||
         outcome == MESHSYNC_E_NOT_FOUND) &&
        call->space != NULL && call->pin.storage[0] != '\0' && call->options.storage == NULL &&
        (meshsync_storage_get(call->space, &info, NULL) != MESHSYNC_OK ||
         strcmp(info.url, call->pin.storage) != 0)) {
        msy_wc_note(call,
                    "the pin names a storage that this machine does not know; if you trust it, "
                    "give it with `storage`: %s",
                    call->pin.storage);
    }
    storage_end(&call->storage);
}

void msy_wc_storage_pin(struct msy_wc_call *call)
{
    meshsync_storage_info info = {.size = sizeof info};
    if (meshsync_storage_get(call->space, &info, NULL) != MESHSYNC_OK ||
        !msy_wc_pin_set_storage(&call->pin, info.url)) {
        call->pin.storage[0] = '\0';
    }
}

/* ---- Attaching ---- */

static meshsync_status storage_check_outside(struct msy_wc_call *call, const char *given)
{
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    char *real = call->scratch;
    struct stat pushed, above;
    const meshsync_status status = msy_storage_url(given, url, call->error);
    if (status != MESHSYNC_OK || url[0] != '/' || stat(call->place.path, &pushed) != 0) {
        return status;
    }
    while (url[0] != '\0' && msy_fs_realpath(url, real) == NULL) {
        *strrchr(url, '/') = '\0';
    }
    for (; url[0] != '\0' && real[0] != '\0'; *strrchr(real, '/') = '\0') {
        if (stat(real, &above) == 0 && above.st_dev == pushed.st_dev &&
            above.st_ino == pushed.st_ino) {
            return msy_fail(call->error, MESHSYNC_E_INVALID,
                            "the storage would be inside %s; give `to` a directory outside it",
                            call->place.shown);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_wc_storage_check_target(struct msy_wc_call *call)
{
    return call->options.to != NULL ? storage_check_outside(call, call->options.to) : MESHSYNC_OK;
}

/* The storage replaces this node as the holder of all versions, unless the user has set rules. */
static meshsync_status storage_hand_over(struct msy_wc_call *call)
{
    meshsync_content_rule rule = {.size = sizeof rule};
    if (meshsync_content_rule_at(call->space, 0, &rule, NULL) != MESHSYNC_E_END) {
        return MESHSYNC_OK;
    }
    rule = (meshsync_content_rule){.size = sizeof rule, .want = MESHSYNC_WANT_ASK};
    msy_wc_phase(call, MESHSYNC_WORKCOPY_SENDING);
    meshsync_status status = msy_storage_prepare(call->storage.session, call->error);
    status = status == MESHSYNC_OK ? msy_packs_send(call->storage.packs, true) : status;
    return status == MESHSYNC_OK ? meshsync_content_set_rules(call->space, &rule, 1, call->error)
                                 : status;
}

/* Once the storage is removed, the machine that first pushed the path keeps its versions again. */
static meshsync_status storage_resume_keeping(struct msy_wc_call *call)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_space_info about = {.size = sizeof about};
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_node *node = NULL;
    const bool resumes = call->pin.storage[0] != '\0' &&
                         meshsync_storage_get(call->space, &info, NULL) == MESHSYNC_E_NOT_FOUND &&
                         meshsync_space_get_info(call->space, &about, NULL) == MESHSYNC_OK &&
                         msy_check_node(call->node, &node, NULL) == MESHSYNC_OK &&
                         memcmp(about.founder, node->id, sizeof about.founder) == 0 &&
                         meshsync_content_rule_at(call->space, 1, &rule, NULL) == MESHSYNC_E_END &&
                         !msy_wc_is_keeper(call);
    if (!resumes) {
        return MESHSYNC_OK;
    }
    msy_wc_note(call, "%s has no storage now, so this machine keeps its new versions", call->shown);
    return meshsync_content_set_rules(call->space, NULL, 0, call->error);
}

meshsync_status msy_wc_storage_attach(struct msy_wc_call *call)
{
    const meshsync_content_options options = storage_options(call);
    meshsync_storage_info info = {.size = sizeof info};
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    if (call->options.to == NULL) {
        const struct msy_storage *session = call->storage.session;
        return session != NULL && call->storage.is_read ? storage_check_outside(call, session->url)
                                                        : storage_resume_keeping(call);
    }
    meshsync_status status = msy_storage_url(call->options.to, url, call->error);
    const bool is_current = status == MESHSYNC_OK &&
                            meshsync_storage_get(call->space, &info, NULL) == MESHSYNC_OK &&
                            (strcmp(url, info.url) == 0 || strcmp(url, info.local_url) == 0);
    /* A script that always passes the URL must not start again on an unmounted disk. */
    if (status == MESHSYNC_OK &&
        (!is_current || (!call->storage.is_read && call->pin.storage[0] == '\0'))) {
        storage_end(&call->storage);
        status = meshsync_storage_add(call->space, call->options.to, NULL, &options, call->error);
        status = status == MESHSYNC_OK ? msy_wc_storage_read(call) : status;
    }
    status = status == MESHSYNC_OK ? msy_wc_storage_fail(call) : status;
    return status == MESHSYNC_OK && call->storage.packs != NULL ? storage_hand_over(call) : status;
}

/* ---- Pushing ---- */

meshsync_status msy_wc_storage_prepare(struct msy_wc_call *call)
{
    if (call->storage.is_prepared) {
        return MESHSYNC_OK;
    }
    call->storage.is_prepared = true;
    meshsync_status status = msy_storage_prepare(call->storage.session, call->error);
    status = status == MESHSYNC_OK ? msy_packs_refresh(call->storage.packs) : status;
    if (status != MESHSYNC_OK || !call->key.writes) {
        return status;
    }
    /* An erasure reaches the log before it deletes a pack, so a job never replaces such a file. */
    status = msy_wc_job_check(call);
    return status == MESHSYNC_OK ? msy_storage_prepare(call->storage.session, call->error) : status;
}

static meshsync_status storage_stamp_add(void *stamp, const char *name, uint64_t bytes)
{
    uint8_t size[sizeof bytes], hash[STORAGE_STAMP_BYTES];
    const meshsync_bytes parts[] = {{size, sizeof size}, msy_key_name(name)};
    msy_put_be64(size, bytes);
    msy_hash(hash, sizeof hash, parts, 2);
    for (size_t i = 0; i < sizeof hash; i++) {
        ((uint8_t *)stamp)[i] += hash[i];
    }
    return MESHSYNC_OK;
}

/* Hashes the id of a version, and the listing of the packs in any order. Later markers do not
 * matter, because their prune sees the version. */
static meshsync_status storage_stamp(struct msy_wc_call *call, const char *id, uint8_t *stamp)
{
    const meshsync_cold_tier *backend = &call->storage.session->backend;
    memset(stamp, 0, STORAGE_STAMP_BYTES);
    (void)storage_stamp_add(stamp, id, 0);
    return msy_bucket_list_marked(backend, MSY_PACK_PACKS, storage_stamp_add, stamp, call->error);
}

meshsync_status msy_wc_storage_begin_push(struct msy_wc_call *call, const char *base)
{
    uint8_t stamp[STORAGE_STAMP_BYTES];
    struct msy_buf saved;
    msy_buf_init(&saved, call->alloc, 2 * sizeof stamp);
    const bool has_saved = !msy_wc_is_keeper(call) &&
                           msy_wc_read_file(call->record.dir_fd, STORAGE_STAMP_NAME, &saved) == 0;
    meshsync_status status = msy_packs_check_reported(call->storage.packs);
    status = status == MESHSYNC_OK ? msy_packs_offer_tags(call->storage.packs) : status;
    status = status == MESHSYNC_OK && has_saved ? storage_stamp(call, base, stamp) : status;
    const bool is_same = status == MESHSYNC_OK && has_saved &&
                         msy_packs_health_get(call->storage.packs) == MSY_PACKS_WHOLE &&
                         msy_bytes_equal(msy_buf_bytes(&saved), msy_bytes(stamp, sizeof stamp));
    msy_buf_fini(&saved);
    return status != MESHSYNC_OK || is_same ? status : msy_wc_storage_prepare(call);
}

/* The file is hashed first, so that no edit is uploaded that the user has not pushed. */
static meshsync_status storage_supply_file(struct msy_wc_call *call, bool is_file,
                                           const struct msy_wc_entry *entry)
{
    struct msy_cstore_added added;
    (void)snprintf(call->scratch, sizeof call->scratch, "%s%s%s", call->place.name,
                   is_file ? "" : "/", is_file ? "" : entry->path);
    const int file = msy_fs_open_user(call->place.parent_fd, call->scratch,
                                      O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    const bool is_same = file >= 0 &&
                         msy_wc_hash_file(call, file, entry->path, &added.root) == MESHSYNC_OK &&
                         memcmp(added.root.id, entry->root.id, sizeof added.root.id) == 0;
    const meshsync_status status =
        is_same ? msy_packs_add_file(call->storage.packs, file, NULL, &added) : msy_wc_tick(call);
    msy_fs_close(file);
    return status;
}

/* Uploads what this machine has, and lists the rest in `gaps`. Sets *lacks if there is any. */
static meshsync_status storage_supply_own(struct msy_wc_call *call,
                                          const struct msy_wc_listing *files, struct msy_buf *gaps,
                                          bool *lacks)
{
    struct msy_packs *packs = call->storage.packs;
    struct msy_wc_entry entry;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < files->count; i++) {
        msy_wc_listing_at(files, i, &entry);
        if (msy_packs_have(packs, &entry.root)) {
            continue;
        }
        status = msy_packs_add_stored(packs, &entry.root);
        if (status == MESHSYNC_E_NOT_FOUND || msy_packs_is_damage(packs, status)) {
            status = storage_supply_file(call, files->is_file, &entry);
        }
        if (status == MESHSYNC_OK && !msy_packs_have(packs, &entry.root)) {
            *lacks = true;
            status = msy_packs_want_gaps(packs, &entry.root, gaps);
        }
        status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
    }
    return status;
}

static meshsync_status storage_check_supplied(struct msy_wc_call *call,
                                              const struct msy_wc_listing *files)
{
    enum { NAMED_MAX = 10 }; /* 'content verify' names more. */
    char first[MSY_WC_SHOWN_BYTES], shown[MSY_WC_SHOWN_BYTES];
    struct msy_wc_entry entry;
    uint32_t count = 0;
    for (uint32_t i = 0; i < files->count; i++) {
        msy_wc_listing_at(files, i, &entry);
        if (msy_packs_have(call->storage.packs, &entry.root)) {
            continue;
        }
        if (count++ == 0) {
            (void)msy_wc_show(entry.path, first);
        } else if (count <= NAMED_MAX) {
            msy_wc_note(call, "%s is missing too", msy_wc_show(entry.path, shown));
        }
    }
    if (count == 0) {
        return MESHSYNC_OK;
    }
    if (count > NAMED_MAX) {
        msy_wc_note(call, "so are %" PRIu32 " more files", count - NAMED_MAX);
    }
    msy_packs_health_set(call->storage.packs, MSY_PACKS_LACKING);
    return msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                    "neither the storage nor this machine has %s of %s; push from a copy "
                    "that has the file, and then push here again",
                    first, call->shown);
}

meshsync_status msy_wc_storage_supply(struct msy_wc_call *call, const struct msy_wc_listing *files)
{
    struct msy_packs *packs = call->storage.packs;
    struct msy_buf gaps;
    bool lacks = false;
    msy_buf_init(&gaps, call->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status = storage_supply_own(call, files, &gaps, &lacks);
    status = status == MESHSYNC_OK ? msy_packs_salvage(packs, &gaps) : status;
    msy_buf_fini(&gaps);
    /* The uploads are kept even if files remain, so that two partial copies can complete it. */
    status = status == MESHSYNC_OK ? msy_packs_flush(packs) : status;
    return status == MESHSYNC_OK && lacks ? storage_check_supplied(call, files) : status;
}

/* The version is whole now, but damage may also concern versions that were delivered earlier. One
 * that is beyond repair fails the checks, but no push: a lost object must not stop a whole team. */
static meshsync_status storage_repair_others(struct msy_wc_call *call, meshsync_error *others)
{
    const meshsync_status status = /* Only a prepared session has listed the packs. */
        call->storage.is_prepared ? msy_packs_repair(call->storage.packs) : MESHSYNC_OK;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    (void)unlinkat(call->record.dir_fd, STORAGE_STAMP_NAME, 0); /* The next push checks again. */
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        msy_wc_note(call, "other versions cannot be pulled: %s", call->error->message);
    } else if (others->status == MESHSYNC_OK) {
        (void)msy_fail(others, status, "other versions may be incomplete, so push again: %s",
                       call->error->message);
    }
    msy_error_clear(call->error);
    return MESHSYNC_OK;
}

struct storage_restock {
    struct msy_wc_call *call;
    bool is_file;
    char path[PATH_MAX];
};

static meshsync_status storage_restock_value(void *user, meshsync_bytes key,
                                             const meshsync_entry *found)
{
    struct storage_restock *restock = user;
    struct msy_wc_entry entry;
    return msy_wc_entry_decode(key, &found->value, restock->path, &entry) &&
                   !msy_packs_have(restock->call->storage.packs, &entry.root)
               ? storage_supply_file(restock->call, restock->is_file, &entry)
               : MESHSYNC_OK;
}

static meshsync_status storage_restock(void *user, const char *tag)
{
    struct msy_wc_call *call = user;
    struct stat about;
    if (fstatat(call->place.parent_fd, call->place.name, &about, 0) != 0) {
        return MESHSYNC_OK;
    }
    struct storage_restock *restock = msy_new(call->alloc, sizeof *restock);
    if (restock == NULL) {
        return msy_wc_no_memory(call);
    }
    restock->call = call;
    restock->is_file = !S_ISDIR(about.st_mode);
    const meshsync_status status = msy_wc_each_value(call, msy_wc_files_of(call->collection), tag,
                                                     storage_restock_value, restock);
    msy_free(call->alloc, restock, sizeof *restock);
    return status;
}

static meshsync_status storage_confirm_tags(struct msy_wc_call *call, const char *confirmed,
                                            meshsync_error *lack)
{
    const struct msy_tag_sources sources = {confirmed, storage_restock, call,
                                            msy_wc_files_of(call->collection)};
    return msy_packs_confirm_tags(call->storage.packs, &sources, lack);
}

/* Runs after the envelope, and uploads again the files whose packs were retired meanwhile. A prune
 * that read the log before the envelope does not know that this version needs them. */
static meshsync_status storage_confirm(struct msy_wc_call *call, const char *id,
                                       const struct msy_wc_listing *files)
{
    const uint64_t uploaded_bytes = msy_packs_uploaded_bytes(call->storage.packs);
    uint8_t stamp[STORAGE_STAMP_BYTES];
    call->storage.is_prepared = false;
    meshsync_status status = storage_stamp(call, id, stamp);
    status = status == MESHSYNC_OK ? msy_wc_storage_prepare(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_storage_supply(call, files) : status;
    if (status == MESHSYNC_OK && uploaded_bytes == msy_packs_uploaded_bytes(call->storage.packs)) {
        /* Without the stamp, the next push only takes longer. */
        (void)msy_wc_write_file(call->record.dir_fd, STORAGE_STAMP_NAME, STORAGE_STAMP_NAME ".new",
                                msy_bytes(stamp, sizeof stamp));
    }
    return status;
}

/* Each small push adds a pack, which would cost every later job a request. The version is complete
 * without this step, so its failure does not fail the push. */
static meshsync_status storage_merge(struct msy_wc_call *call)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_status status = meshsync_storage_get(call->space, &info, call->error);
    if (status == MESHSYNC_OK && info.erasure_pending == 0) {
        status = msy_packs_merge(call->storage.packs);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) {
        msy_wc_note(call, "a later push will merge the storage's small objects: %s",
                    call->error->message);
        msy_error_clear(call->error);
        return MESHSYNC_OK;
    }
    return status;
}

/* The session has judged the tickets by the storage's clock. */
static void storage_note_guests(struct msy_wc_call *call)
{
    const struct msy_buf *list = &call->storage.session->state->audience.parties;
    const struct msy_party *parties = (const void *)list->data;
    char hex[2 * sizeof parties->key + 1];
    for (size_t i = 0; i < list->len / sizeof *parties; i++) {
        if (msy_party_is_unconfirmed(&parties[i])) {
            msy_hex_encode(hex, parties[i].key, sizeof parties[i].key);
            msy_wc_note(call,
                        "a device was first seen after its ticket had closed; it gets new versions "
                        "once the path's owner confirms it for the storage as '%.16s'",
                        hex);
        }
    }
}

meshsync_status msy_wc_storage_deliver(struct msy_wc_call *call,
                                       const struct msy_wc_delivery *delivery)
{
    struct msy_wc_storage *storage = &call->storage;
    struct msy_wc_listing recorded = {.count = 0};
    const struct msy_wc_listing *files = delivery->files;
    const char *confirmed = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (files->count == 0) {
        bool is_exact = false;
        files = &recorded;
        status = msy_wc_version_files(call, delivery->version, &recorded, &is_exact);
        status = status == MESHSYNC_OK ? msy_wc_storage_prepare(call) : status;
        status = status == MESHSYNC_OK ? msy_wc_storage_supply(call, files) : status;
    }
    status = status == MESHSYNC_OK ? storage_publish(call) : status;
    /* A first push adds the storage before anything shows that the space is a pushed path. */
    if (status == MESHSYNC_OK && call->pin.storage[0] == '\0') {
        status = msy_spares_renew(storage->session, call->error);
    }
    if (status == MESHSYNC_OK &&
        (call->report->created != 0 || delivery->has_backlog || storage->is_prepared)) {
        confirmed = delivery->version->ref.name;
        status = storage_confirm(call, confirmed, files);
    }
    status =
        status == MESHSYNC_OK ? storage_confirm_tags(call, confirmed, delivery->others) : status;
    if (status == MESHSYNC_OK && delivery->others->status != MESHSYNC_OK && confirmed == NULL) {
        status =
            storage_confirm(call, delivery->version->ref.name, files); /* It may be this one. */
    }
    msy_wc_listing_fini(&recorded);
    status = status == MESHSYNC_OK ? storage_repair_others(call, delivery->others) : status;
    if (status == MESHSYNC_OK && msy_packs_uploaded_bytes(storage->packs) > 0) {
        status = storage_merge(call);
    }
    if (status == MESHSYNC_OK) {
        storage_note_guests(call);
        status = msy_wc_summary_renew(call, delivery->version->ref.name, false);
    }
    return status;
}

/* ---- Pruning ---- */

/* Replaces the storage's log with a snapshot and the kept versions, because new nodes download it.
 * The log is also replaced if an interrupted prune has compacted only this node. */
static meshsync_status storage_compact(struct msy_wc_call *call)
{
    struct msy_storage *session = call->storage.session;
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_status status = meshsync_space_compact(call->space, NULL, &report, call->error);
    if (status == MESHSYNC_E_UNSUPPORTED) {
        return msy_storage_write(session, call->error); /* A version may have been revived. */
    }
    if (status == MESHSYNC_OK && (report.held_by == MESHSYNC_HELD_BY_ADMINISTRATOR ||
                                  report.held_by == MESHSYNC_HELD_BY_SIGNER)) {
        msy_wc_note(call,
                    "the storage's log keeps the pruned versions' lists of files until each owner "
                    "of %s has pushed or pulled; prune again after that",
                    call->shown);
    }
    const bool replaces = report.readable_ms != 0 && (report.changes + report.trimmed > 0 ||
                                                      session->state->ledger.envelopes.len >
                                                          sizeof(struct msy_known_envelope));
    session->state->wants_compaction = status == MESHSYNC_OK && replaces;
    status = status == MESHSYNC_OK ? storage_publish(call) : status;
    status =
        status == MESHSYNC_OK ? msy_wc_revive(call) : status; /* Publishing has read the log. */
    return status == MESHSYNC_OK ? msy_storage_write(session, call->error) : status;
}

static meshsync_status storage_revive(void *call)
{
    return msy_wc_revive(call);
}

meshsync_status msy_wc_storage_prune(struct msy_wc_call *call)
{
    const uint64_t grace_ms = call->options.grace_ms;
    struct msy_packs_pruned pruned = {.freed_bytes = 0};
    msy_wc_phase(call, MESHSYNC_WORKCOPY_SENDING);
    const struct msy_packs_pruning pruning = {grace_ms == 0 ? MSY_PACKS_GRACE_MS : grace_ms - 1,
                                              storage_revive, call};
    meshsync_status status = storage_publish(call);
    status =
        status == MESHSYNC_OK ? msy_storage_recall(call->storage.session, call->error) : status;
    status = status == MESHSYNC_OK ? msy_wc_summary_check_log(call, call->storage.packs) : status;
    status =
        status == MESHSYNC_OK ? msy_packs_prune(call->storage.packs, &pruning, &pruned) : status;
    call->report->bytes += pruned.freed_bytes;
    status = status == MESHSYNC_OK ? storage_compact(call) : status;
    status = status == MESHSYNC_OK ? msy_spares_renew(call->storage.session, call->error) : status;
    /* The visits of the compaction may have replaced packs for an erasure. */
    status = status == MESHSYNC_OK ? msy_packs_refresh(call->storage.packs) : status;
    status = status == MESHSYNC_OK ? msy_wc_summary_renew(call, NULL, true) : status;
    if (status == MESHSYNC_OK && pruned.wait_ms > 0) {
        msy_wc_note(call,
                    "unused files stay in the storage, because a network file system may not list "
                    "a running push yet; prune again in %u min",
                    (unsigned)((pruned.wait_ms + 59999) / 60000));
    }
    if (pruned.base_bytes > 0) {
        msy_wc_note(call,
                    pruned.lacks_path
                        ? "%" PRIu64
                          " unused bytes stay in the storage, because a missing file may "
                          "be a patch on them; verify the contents to find that file"
                        : "%" PRIu64 " bytes of pruned versions stay in the storage, because later "
                          "versions are patches on them",
                    pruned.base_bytes);
    }
    if (pruned.spared_bytes > 0) {
        msy_wc_note(call,
                    "%" PRIu64 " unused bytes stay in the storage, because a running push may need "
                    "recent uploads; prune again %s, or with a shorter `grace`",
                    pruned.spared_bytes, grace_ms == 0 ? "in a week" : "later");
    }
    return status;
}
