/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the collection of a path equal to a listing, and turns that state into a version. */
#include "api/tag_publish.h"
#include "base/internal_collections.h"
#include "files/patch_wait.h"
#include "folder/names.h"
#include "secure/crypto.h"
#include "storage/packs.h"
#include "workcopy/key_push.h"
#include "workcopy/manifest.h"
#include "workcopy/push.h"

enum {
    COMMIT_BATCH_BYTES_MAX = 1 << 19,
    COMMIT_OP_BYTES = 32,  /* The overhead of a write, which also limits their number. */
    COMMIT_PASSES_MAX = 12 /* Each further pass answers a simultaneous push. */
};

struct commit_pass {
    struct msy_wc_call *call;
    const struct msy_wc_listing *files;
    struct msy_wc_listing current;
    struct msy_buf value;
    meshsync_txn *txn;
    size_t batch_bytes;
    bool writes, differs;
    bool needs_change; /* Compaction has made the present token unreadable. */
};

static meshsync_status commit_flush(struct commit_pass *pass)
{
    /* The delete guard is bypassed, because the tags of earlier versions keep the deleted files. */
    const meshsync_commit_options options = {.size = sizeof options, .mass = 1};
    meshsync_txn *txn = pass->txn;
    pass->txn = NULL;
    pass->batch_bytes = 0;
    return txn != NULL ? meshsync_txn_commit(txn, &options, NULL, pass->call->error) : MESHSYNC_OK;
}

/* Deletes the key if `entry` is NULL. */
static meshsync_status commit_write(struct commit_pass *pass, meshsync_bytes key,
                                    const struct msy_wc_entry *entry)
{
    meshsync_error *error = pass->call->error;
    const meshsync_path path = {&key, 1};
    const char *collection = msy_wc_files_of(pass->call->collection);
    struct msy_reference reference;
    meshsync_status status = MESHSYNC_OK;
    pass->differs = true;
    if (!pass->writes) {
        return status;
    }
    msy_buf_reset(&pass->value);
    if (pass->txn == NULL &&
        (status = meshsync_txn_begin(pass->call->space, &pass->txn, error)) == MESHSYNC_OK) {
        status = meshsync_txn_set_ttl(pass->txn, MESHSYNC_TTL_NONE, error);
        status = status == MESHSYNC_OK ? msy_wc_job_annotate(pass->call, pass->txn) : status;
    }
    if (status == MESHSYNC_OK && entry != NULL) {
        msy_wc_entry_reference(entry, &reference);
        status = msy_reference_encode(&reference, &pass->value);
    }
    const meshsync_value value = {msy_buf_bytes(&pass->value), .type = MESHSYNC_VALUE_CONTENT};
    if (status == MESHSYNC_OK) {
        status = entry != NULL ? meshsync_txn_put(pass->txn, collection, &path, &value, NULL, error)
                               : meshsync_txn_delete(pass->txn, collection, &path, NULL, error);
    }
    pass->batch_bytes += key.len + value.bytes.len + COMMIT_OP_BYTES;
    return status == MESHSYNC_OK && pass->batch_bytes >= COMMIT_BATCH_BYTES_MAX ? commit_flush(pass)
                                                                                : status;
}

static meshsync_status commit_read(void *user, meshsync_bytes key, const meshsync_entry *found)
{
    struct commit_pass *pass = user;
    struct msy_wc_entry entry;
    char *path = pass->call->scratch;
    if (!msy_wc_entry_decode(key, &found->value, path, &entry)) {
        return commit_write(pass, key, NULL);
    }
    entry.stamp = found->siblings_count;
    return msy_wc_listing_add(pass->call, &pass->current, &entry);
}

/* Compares the files with the state at a token, or corrects the present one if `at` is NULL. */
static meshsync_status commit_compare(struct commit_pass *pass, const char *at)
{
    struct msy_wc_call *call = pass->call;
    struct msy_wc_join join = {.listings = {pass->files, &pass->current}};
    struct msy_file_key key;
    pass->writes = at == NULL;
    pass->differs = false;
    meshsync_status status =
        msy_wc_each_value(call, msy_wc_files_of(call->collection), at, commit_read, pass);
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &pass->current) : status;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        /* Here `stamp` is the number of siblings. A key with several is written again, because a
         * tag would also retain the bytes of the hidden ones. */
        if (!msy_wc_entry_equal(join.at[0], join.at[1]) || join.entries[1].stamp != 1 ||
            join.entries[0].root.levels != join.entries[1].root.levels || pass->needs_change) {
            pass->needs_change = false;
            call->progress.done_files = join.next[0];
            status = commit_write(pass, msy_file_key_of(msy_key_name(join.path), &key), join.at[0]);
            status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
        }
    }
    msy_wc_listing_fini(&pass->current);
    return status == MESHSYNC_OK ? commit_flush(pass) : status;
}

static meshsync_status commit_verify(struct commit_pass *pass, char *at)
{
    meshsync_token token;
    meshsync_status status = meshsync_space_version(pass->call->space, &token, pass->call->error);
    if (status == MESHSYNC_OK) {
        meshsync_token_format(&token, at);
        status = commit_compare(pass, at);
    }
    if (status == MESHSYNC_E_FORGOTTEN) {
        pass->differs = pass->needs_change = true;
        return MESHSYNC_OK;
    }
    return status;
}

/* Lets one of two simultaneous pushes finish first. */
static meshsync_status commit_back_off(struct msy_wc_call *call, uint32_t attempt)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    meshsync_status status = MESHSYNC_OK;
    uint32_t slices = 0;
    entropy.fill(entropy.user, &slices, sizeof slices);
    for (slices %= 2u << attempt; status == MESHSYNC_OK && slices > 0; slices--) {
        status = msy_wc_pause(call, 20);
    }
    return status;
}

meshsync_status msy_wc_push_commit(struct msy_wc_push *push)
{
    const struct msy_packs *packs = push->call->storage.packs;
    MSY_ASSERT(packs == NULL || msy_packs_are_flushed(packs));
    struct msy_wc_call *call = push->call;
    struct commit_pass pass = {.call = call, .files = &push->files, .differs = true};
    meshsync_status status = msy_wc_job_check(call); /* Its epoch then follows the latest job's. */
    msy_buf_init(&pass.value, call->alloc, MSY_REFERENCE_BYTES_MAX);
    msy_wc_phase(call, MESHSYNC_WORKCOPY_RECORDING);
    call->progress.total_files = push->files.count;
    for (uint32_t i = 0; status == MESHSYNC_OK && pass.differs && i < COMMIT_PASSES_MAX; i++) {
        status = i > 0 ? commit_back_off(call, i) : status;
        status = status == MESHSYNC_OK ? commit_compare(&pass, NULL) : status;
        status = status == MESHSYNC_OK ? commit_verify(&pass, push->version.token) : status;
    }
    meshsync_txn_abort(pass.txn);
    msy_buf_fini(&pass.value);
    return status == MESHSYNC_OK && pass.differs
               ? msy_fail(call->error, MESHSYNC_E_BUSY,
                          "another member keeps changing %s; push again later", call->shown)
               : status;
}

meshsync_status msy_wc_push_publish(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_version *version = &push->version;
    const char *id = version->ref.name;
    char head[MSY_WC_NAME_BYTES], alias[MSY_WC_NAME_BYTES], tag[MSY_WC_NAME_BYTES];
    MSY_ASSERT(version->token[0] != '\0');
    meshsync_status status = msy_wc_check_assertions(call);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(version->collection, call->collection, sizeof version->collection);
    (void)msy_wc_qualify(call->collection, MSY_WC_HEAD_KEY, head);
    (void)msy_wc_qualify(call->collection, MSY_WC_MAIN, alias);
    (void)msy_wc_qualify(call->collection, version->tag, tag); /* The push has checked it. */
    struct msy_buf record;
    msy_buf_init(&record, call->alloc, sizeof *version);
    status = msy_wc_version_encode(version, &record);
    /* A head that has arrived during the push stays one. */
    const meshsync_condition seen = {{push->heads.context, push->heads.context_len},
                                     .kind = MESHSYNC_WITH_CONTEXT};
    const struct msy_tag_annotation records[] = {
        {MSY_VERSIONS_COLLECTION, msy_key_name(id), meshsync_value_bytes(record.data, record.len),
         NULL},
        {MSY_VERSIONS_COLLECTION, msy_key_name(head), meshsync_value_string(id),
         seen.context.len > 0 ? &seen : NULL}};
    const bool has_names = !msy_wc_job_names_later(call);
    const bool is_main = has_names && !version->is_detached;
    const struct msy_tag_publication publication = {
        .name = id,
        .version = version->token,
        .note = version->message,
        .scope = call->collection,
        .second_name = has_names && version->tag[0] != '\0' ? tag : NULL,
        .alias = is_main ? alias : NULL,
        .records = records,
        .records_count = is_main ? 2 : 1};
    if (status == MESHSYNC_OK) {
        status = msy_tag_publish(call->space, &publication, NULL, call->error);
    }
    msy_buf_fini(&record);
    /* No node may run until the next push, whose files would otherwise need more room. */
    while (status == MESHSYNC_OK && !call->is_cancelled && !msy_files_are_patched(call->space)) {
        (void)msy_wc_tick(call); /* The version exists, so only the next step is cancelled. */
    }
    return status == MESHSYNC_E_FORGOTTEN
               ? msy_fail(call->error, MESHSYNC_E_BUSY,
                          "a compaction overtook the push of %s; push again", call->shown)
               : status;
}
