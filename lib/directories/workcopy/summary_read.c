/* SPDX-License-Identifier: Apache-2.0 */
/* Gets a job's version from the summary of a storage. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "secure/crypto.h"
#include "storage/session.h"
#include "workcopy/summary.h"

struct summary_reader {
    struct msy_wc_call *call;
    struct msy_wc_summarized *found;
    struct msy_wc_chapter chapter;
    struct msy_buf bytes; /* Of the chapter. */
    uint32_t user;
};

/* The log explains any other failure, or does not meet it. */
static meshsync_status summary_read_outcome(meshsync_status status)
{
    return status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_E_END;
}

/* ---- The root ---- */

static int32_t summary_read_progress(void *call, const meshsync_content_progress *progress)
{
    (void)progress;
    return msy_wc_tick(call) != MESHSYNC_OK;
}

static meshsync_status summary_read_connect(struct msy_wc_call *call, const char *given,
                                            struct msy_wc_summarized *found)
{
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
    return status == MESHSYNC_OK ? msy_summary_open(found->packs, &found->objects) : status;
}

static meshsync_status summary_read_root(struct msy_wc_call *call, struct msy_wc_summarized *found)
{
    const struct msy_summary_frame *frame = &found->root.frame;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = msy_summary_read_keys(found->session, call->error);
    if (status == MESHSYNC_OK) {
        status =
            msy_summary_root_open(found->objects, found->objects->current, false, &found->root);
    }
    /* A revocation brings a key that the revoked device lacks. */
    status = status == MESHSYNC_OK && !found->root.proves_keys ? MESHSYNC_E_REFUSED : status;
    status = status == MESHSYNC_OK
                 ? msy_wc_summary_decode(frame->head, frame->body, &found->summary)
                 : status;
    status =
        status == MESHSYNC_OK ? meshsync_space_get_info(call->space, &info, call->error) : status;
    if (status == MESHSYNC_OK) {
        /* Only the log shows the rights of the other members. */
        found->is_vouched = memcmp(frame->signer, info.founder, sizeof info.founder) == 0;
        msy_wc_manifest_make(found->summary.name, &found->manifest);
        found->manifest.is_project = found->summary.is_project;
    }
    return status;
}

meshsync_status msy_wc_summarized_open(struct msy_wc_call *call, const char *url,
                                       struct msy_wc_summarized *found)
{
    meshsync_status status = summary_read_connect(call, url, found);
    if (status != MESHSYNC_OK) {
        return summary_read_outcome(status);
    }
    status = msy_summary_list(found->objects, &found->objects->roots);
    /* The log starts with the same request, so a bucket that is down is awaited only once. */
    if (found->session->url[0] != '/' &&
        (status == MESHSYNC_E_UNREACHABLE || status == MESHSYNC_E_TIMEOUT)) {
        return status;
    }
    if (status == MESHSYNC_OK) {
        status = found->objects->current != 0 ? summary_read_root(call, found) : MESHSYNC_E_END;
    }
    return summary_read_outcome(status);
}

/* The keys are hashes, so each is close to the position that its value predicts. Returns
 * E_NOT_FOUND for an unknown name, and E_END for an omitted one. */
static meshsync_status summary_read_name(struct msy_wc_summarized *found, const char *text,
                                         struct msy_wc_summary_name *name)
{
    const struct msy_wc_summary_name *names = found->summary.names;
    const uint32_t count = found->summary.names_count;
    *name = msy_wc_summary_name_of(text);
    uint32_t at = (uint32_t)((uint64_t)msy_get_be32(name->key) * count >> 32);
    for (int last = 0; at < count; at = last < 0 ? at - 1 : at + 1) {
        const meshsync_status status =
            msy_summary_root_load(&found->root, &names[at], sizeof *name);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const int order = memcmp(name->key, names[at].key, sizeof name->key);
        if (order == 0) {
            *name = names[at];
            return (name->slot & MSY_WC_SUMMARY_OMITTED) != 0 ? MESHSYNC_E_END : MESHSYNC_OK;
        }
        if (last != 0 && (last < 0) != (order < 0)) {
            break;
        }
        last = order;
    }
    return MESHSYNC_E_NOT_FOUND;
}

/* The same for a name of the call's path. */
static meshsync_status summary_read_own(const struct summary_reader *reader, const char *text,
                                        struct msy_wc_summary_name *name)
{
    char stored[MSY_WC_NAME_BYTES];
    memset(name, 0, sizeof *name);
    return msy_wc_qualify(reader->call->collection, text, stored)
               ? summary_read_name(reader->found, stored, name)
               : MESHSYNC_E_NOT_FOUND;
}

/* Takes the heads of the call's path. Returns E_NOT_FOUND if the summary has no such path. */
__attribute__((noinline)) static meshsync_status
summary_read_select(const struct msy_wc_call *call, struct msy_wc_summarized *found)
{
    struct msy_wc_summary_path path;
    struct msy_cursor in;
    msy_cursor_init(&in, found->summary.paths);
    while (msy_wc_summary_path_next(&found->summary, &in, &path)) {
        if (strcmp(path.collection, call->collection) == 0) {
            found->summary.heads = path.heads;
            (void)snprintf(found->manifest.collection, sizeof found->manifest.collection, "%s",
                           msy_wc_files_of(path.collection));
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_NOT_FOUND;
}

/* ---- Chapters and pieces ---- */

static meshsync_status summary_read_enter(struct msy_summary_objects *objects,
                                          const struct msy_wc_summary_piece *piece,
                                          uint32_t *number)
{
    const uint32_t bytes = msy_get_be32(piece->bytes);
    const meshsync_status status =
        msy_packs_enter(objects->packs, &objects->pieces, piece->id, number);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_pack *object = &objects->pieces.items[*number];
    object->bytes = object->is_listed ? object->bytes : bytes;
    return bytes == 0 || bytes > MSY_SUMMARY_OBJECT_BYTES_MAX ||
                   msy_packs_key(objects->packs, object) == NULL
               ? MESHSYNC_E_PROTOCOL
               : MESHSYNC_OK;
}

meshsync_status msy_wc_chapter_get(struct msy_summary_objects *objects,
                                   const struct msy_wc_summary_piece *piece, struct msy_buf *bytes,
                                   struct msy_wc_chapter *chapter)
{
    const struct msy_cstore_range all = {0, msy_get_be32(piece->bytes)};
    uint8_t hash[sizeof piece->hash];
    uint32_t number = 0;
    meshsync_status status = summary_read_enter(objects, piece, &number);
    status = status == MESHSYNC_OK ? msy_summary_get(objects, &objects->pieces, number, all, bytes)
                                   : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes plain = msy_buf_bytes(bytes);
    msy_hash(hash, sizeof hash, &plain, 1);
    return memcmp(hash, piece->hash, sizeof hash) == 0 ? msy_wc_chapter_decode(plain, chapter)
                                                       : MESHSYNC_E_PROTOCOL;
}

static meshsync_status summary_read_download(struct msy_pack_job *job)
{
    return msy_pack_get(&job->object, (struct msy_cstore_range){0, job->object.bytes}, &job->data,
                        &job->error);
}

static meshsync_status summary_read_piece(struct msy_pack_job *job)
{
    const struct summary_reader *reader = job->user;
    return job->status == MESHSYNC_OK
               ? msy_wc_summary_entries_decode(reader->call, msy_buf_bytes(&job->data),
                                               &reader->found->files)
               : job->status;
}

static meshsync_status summary_read_start(struct summary_reader *reader,
                                          const struct msy_wc_summary_piece *piece)
{
    struct msy_summary_objects *objects = reader->found->objects;
    struct msy_pack_job *job = NULL;
    uint32_t number = 0;
    meshsync_status status = summary_read_enter(objects, piece, &number);
    status = status == MESHSYNC_OK ? msy_pack_jobs_next(&objects->packs->requests, &job) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_packs_aim(objects->packs, &objects->pieces, number, job);
    job->run = summary_read_download;
    job->end = summary_read_piece;
    job->user = reader;
    return msy_pack_jobs_start(job, objects->packs->error);
}

/* Indexes take fewer requests than catalogs, so they serve while they describe little else. */
static meshsync_status summary_read_places(struct summary_reader *reader)
{
    const struct msy_wc_chapter *chapter = &reader->chapter;
    struct msy_wc_summarized *found = reader->found;
    bool has_catalogs = false;
    for (uint32_t i = 0; i < chapter->catalogs_count; i++) {
        has_catalogs |= msy_wc_summary_uses(chapter->catalogs[i].users, reader->user);
    }
    if (has_catalogs && found->summary.extents / 2 <= found->version.files) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_summary_places_learn(found->packs, chapter->places);
    for (uint32_t i = 0; i < chapter->catalogs_count && status == MESHSYNC_OK; i++) {
        if (msy_wc_summary_uses(chapter->catalogs[i].users, reader->user)) {
            status = msy_summary_catalog_learn(found->packs, &chapter->catalogs[i]);
        }
    }
    return status;
}

static meshsync_status summary_read_files(struct summary_reader *reader)
{
    struct msy_wc_call *call = reader->call;
    struct msy_wc_summarized *found = reader->found;
    const struct msy_wc_chapter *chapter = &reader->chapter;
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    found->files.is_file = found->version.is_file;
    meshsync_status status = summary_read_places(reader);
    for (uint32_t i = 0; i < chapter->pieces_count && status == MESHSYNC_OK; i++) {
        if (msy_wc_summary_uses(chapter->pieces[i].users, reader->user)) {
            status = summary_read_start(reader, &chapter->pieces[i]);
        }
    }
    status = msy_pack_jobs_finish(&found->packs->requests, status);
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &found->files) : status;
    status = status == MESHSYNC_OK ? msy_wc_listing_check(call, &found->files) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_listing_hash(&found->files, hash);
    return memcmp(hash, found->version.ref.hash, sizeof hash) == 0 ? status : MESHSYNC_E_PROTOCOL;
}

/* The tag that a push gave its version may have been deleted since the chapter was written. */
static meshsync_status summary_read_tag(const struct summary_reader *reader,
                                        const struct msy_wc_summary_name *own)
{
    struct msy_wc_summary_name name;
    struct msy_wc_summarized *found = reader->found;
    const meshsync_status status = summary_read_own(reader, found->version.tag, &name);
    if (status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_OK && (name.slot != own->slot ||
                                   memcmp(name.chapter, own->chapter, sizeof name.chapter) != 0))) {
        found->version.tag[0] = '\0';
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status summary_read_version(struct summary_reader *reader, const char *text)
{
    struct msy_wc_summarized *found = reader->found;
    struct msy_wc_summary_name name;
    meshsync_status status = summary_read_own(reader, text, &name);
    const uint32_t number = msy_get_be32(name.chapter);
    if (status != MESHSYNC_OK || number >= found->summary.chapters_count) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_PROTOCOL;
    }
    const struct msy_wc_summary_piece *piece = &found->summary.chapters[number];
    reader->user = name.slot % MSY_WC_CHAPTER_VERSIONS_MAX;
    found->is_behind = (name.slot & MSY_WC_SUMMARY_BEHIND) != 0;
    status = msy_summary_root_load(&found->root, piece, sizeof *piece);
    if (status == MESHSYNC_OK) {
        status = msy_wc_chapter_get(found->objects, piece, &reader->bytes, &reader->chapter);
    }
    if (status == MESHSYNC_OK) {
        status = reader->user < reader->chapter.count
                     ? msy_wc_summary_version_decode(reader->chapter.versions[reader->user],
                                                     &found->version)
                     : MESHSYNC_E_PROTOCOL;
    }
    uint8_t check[sizeof name.check];
    msy_wc_summary_check_of(&found->version.ref, check);
    if (status == MESHSYNC_OK &&
        (memcmp(check, name.check, sizeof check) != 0 ||
         strcmp(found->version.collection, reader->call->collection) != 0)) {
        return MESHSYNC_E_PROTOCOL;
    }
    return status == MESHSYNC_OK && found->version.tag[0] != '\0' ? summary_read_tag(reader, &name)
                                                                  : status;
}

meshsync_status msy_wc_summarized_read(struct msy_wc_call *call, const char *at,
                                       struct msy_wc_summarized *found)
{
    const struct msy_wc_ref *pinned = &call->pin.version, *ref = &found->version.ref;
    const char *base = call->record.state.base.name;
    struct summary_reader reader = {.call = call, .found = found};
    struct msy_wc_summary_name name;
    if (at != NULL && !found->is_vouched) {
        return MESHSYNC_E_END;
    }
    msy_buf_init(&reader.bytes, call->alloc, (size_t)2 * MSY_SUMMARY_OBJECT_BYTES_MAX);
    meshsync_status status = summary_read_select(call, found);
    status =
        status == MESHSYNC_OK && base[0] != '\0' ? summary_read_name(found, base, &name) : status;
    status = status == MESHSYNC_OK ? summary_read_version(&reader, at != NULL ? at : pinned->name)
                                   : status;
    if (status == MESHSYNC_OK && at == NULL &&
        (strcmp(ref->name, pinned->name) != 0 ||
         memcmp(ref->hash, pinned->hash, sizeof ref->hash) != 0)) {
        status = MESHSYNC_E_END;
    }
    status = status == MESHSYNC_OK ? summary_read_files(&reader) : status;
    msy_buf_fini(&reader.bytes);
    return summary_read_outcome(status);
}

void msy_wc_summarized_fini(struct msy_wc_summarized *found)
{
    msy_wc_listing_fini(&found->files);
    msy_summary_root_fini(&found->root);
    msy_summary_close(found->objects);
    msy_packs_free(found->packs);
    msy_storage_close(found->session);
}
