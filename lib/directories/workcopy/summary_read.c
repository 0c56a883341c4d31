/* SPDX-License-Identifier: Apache-2.0 */
/* Gets a job's pinned version from the summary of a storage. */
#include "api/check_arguments.h"
#include "storage/session.h"
#include "workcopy/summary.h"

struct summary_reader {
    struct msy_wc_call *call;
    struct msy_wc_summarized *found;
    struct msy_summary_objects *objects;
    struct msy_wc_summary summary;
    struct msy_buf root;
};

static int32_t summary_read_progress(void *call, const meshsync_content_progress *progress)
{
    (void)progress;
    return msy_wc_tick(call) != MESHSYNC_OK;
}

static meshsync_status summary_read_open(struct summary_reader *reader, const char *given)
{
    struct msy_wc_call *call = reader->call;
    struct msy_wc_summarized *found = reader->found;
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = summary_read_progress,
                                              .user = call,
                                              .stall_ms = call->options.timeout_ms};
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    meshsync_space *space = NULL;
    meshsync_status status = msy_check_space(call->space, &space, call->error);
    status =
        status == MESHSYNC_OK && given != NULL ? msy_storage_url(given, url, call->error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_storage_open_at(space, given != NULL ? url : NULL, &options, &found->session,
                                     call->error);
    }
    status =
        status == MESHSYNC_OK ? msy_packs_new(found->session, &found->packs, call->error) : status;
    return status == MESHSYNC_OK ? msy_summary_open(found->packs, &reader->objects) : status;
}

static meshsync_status summary_read_download(struct msy_pack_job *job)
{
    return msy_pack_get(&job->object, (struct msy_cstore_range){0, job->object.bytes}, &job->data,
                        &job->error);
}

static meshsync_status summary_read_piece(struct msy_pack_job *job)
{
    const struct summary_reader *reader = job->user;
    const meshsync_bytes piece = msy_buf_bytes(&job->data);
    if (job->status != MESHSYNC_OK) {
        return msy_packs_explain(reader->found->packs, job, reader->call->error);
    }
    return job->piece == MSY_WC_SUMMARY_PLACES
               ? msy_summary_places_learn(reader->found->packs, piece)
               : msy_wc_summary_entries_decode(reader->call, piece, &reader->found->files);
}

/* Starts the downloads of the pieces with a bit. */
static meshsync_status summary_read_start(struct summary_reader *reader, uint32_t user)
{
    struct msy_packs *packs = reader->found->packs;
    struct msy_pack_table *table = &reader->objects->pieces;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < reader->summary.pieces_count && status == MESHSYNC_OK; i++) {
        const struct msy_wc_summary_piece *piece = &reader->summary.pieces[i];
        const uint32_t bytes = msy_get_be32(piece->bytes);
        struct msy_pack_job *job = NULL;
        uint32_t number = 0;
        if (!msy_wc_summary_uses(piece, user)) {
            continue;
        }
        status = msy_packs_enter(packs, table, piece->id, &number);
        if (status == MESHSYNC_OK && (bytes == 0 || bytes > MSY_SUMMARY_OBJECT_BYTES_MAX ||
                                      msy_packs_key(packs, &table->items[number]) == NULL)) {
            status = MESHSYNC_E_PROTOCOL;
        }
        status = status == MESHSYNC_OK ? msy_pack_jobs_next(&packs->requests, &job) : status;
        if (status == MESHSYNC_OK) {
            table->items[number].bytes = bytes;
            msy_packs_aim(packs, table, number, job);
            job->run = summary_read_download;
            job->end = summary_read_piece;
            job->user = reader;
            job->piece = user;
            status = msy_pack_jobs_start(job, packs->error);
        }
    }
    return status;
}

static meshsync_status summary_read_files(struct summary_reader *reader, uint32_t index)
{
    struct msy_wc_call *call = reader->call;
    struct msy_wc_summarized *found = reader->found;
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    found->files.is_file = found->version.is_file;
    meshsync_status status = summary_read_start(reader, index);
    if (status == MESHSYNC_OK && index == 0) {
        status = summary_read_start(reader, MSY_WC_SUMMARY_PLACES);
    }
    status = msy_pack_jobs_finish(&found->packs->requests, status);
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &found->files) : status;
    status = status == MESHSYNC_OK ? msy_wc_listing_check(call, &found->files) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_listing_hash(&found->files, hash);
    return memcmp(hash, call->pin.version.hash, sizeof hash) == 0 ? status : MESHSYNC_E_PROTOCOL;
}

static meshsync_status summary_read_version(struct summary_reader *reader)
{
    struct msy_wc_call *call = reader->call;
    struct msy_wc_summarized *found = reader->found;
    struct msy_summary_objects *objects = reader->objects;
    const struct msy_wc_summary *summary = &reader->summary;
    const struct msy_wc_ref *base = &call->record.state.base;
    uint32_t index = 0;
    meshsync_status status = msy_summary_read_keys(found->session, call->error);
    if (status == MESHSYNC_OK) {
        status = msy_summary_get(objects, &objects->roots, objects->current, &reader->root);
    }
    if (status == MESHSYNC_OK) {
        status = msy_wc_summary_decode(msy_buf_bytes(&reader->root), &reader->summary);
    }
    if (status == MESHSYNC_OK && base->name[0] != '\0') {
        status = msy_wc_summary_find(summary, base, &index, &found->version, &found->is_behind);
    }
    if (status == MESHSYNC_OK) {
        status = msy_wc_summary_find(summary, &call->pin.version, &index, &found->version,
                                     &found->is_behind);
    }
    found->heads = summary->heads;
    return status == MESHSYNC_OK ? summary_read_files(reader, index) : status;
}

meshsync_status msy_wc_summarized_read(struct msy_wc_call *call, const char *url,
                                       struct msy_wc_summarized *found)
{
    struct summary_reader *reader = msy_new(call->alloc, sizeof *reader);
    if (reader == NULL) {
        return msy_wc_no_memory(call);
    }
    reader->call = call;
    reader->found = found;
    msy_buf_init(&reader->root, call->alloc, (size_t)2 * MSY_SUMMARY_OBJECT_BYTES_MAX);
    meshsync_status status = summary_read_open(reader, url);
    bool is_down = false;
    if (reader->objects != NULL) {
        status = msy_summary_list(reader->objects, &reader->objects->roots);
        /* The log starts with the same request, so a bucket that is down is awaited only once. */
        is_down = reader->objects->packs->storage->url[0] != '/' &&
                  (status == MESHSYNC_E_UNREACHABLE || status == MESHSYNC_E_TIMEOUT);
        if (status == MESHSYNC_OK) {
            status = reader->objects->current != 0 ? summary_read_version(reader) : MESHSYNC_E_END;
        }
    }
    msy_summary_close(reader->objects);
    msy_buf_fini(&reader->root);
    msy_free(call->alloc, reader, sizeof *reader);
    return status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED || is_down ? status
                                                                              : MESHSYNC_E_END;
}

void msy_wc_summarized_fini(struct msy_wc_summarized *found)
{
    msy_wc_listing_fini(&found->files);
    msy_packs_free(found->packs);
    msy_storage_close(found->session);
}
