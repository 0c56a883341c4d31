/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds and applies patches in bounded steps. The results pass through a writer, so nothing is
 * visible before the last step.
 *
 *     building: ENCODE -> CHECK -> PROVE -> DONE
 *     applying: DECODE -> DONE
 *     copying:  COPY -> DONE
 *
 * The encoder trusts its sources, and a patch against damaged bytes would become wrong as soon as
 * they are repaired. So the base is verified, and then the stored patch is decoded and hashed.
 */
#include "content_store/ingest.h"
#include "content_store/patched.h"
#include "content_store/read.h"

enum { JOB_BUFFER_BYTES = MSY_PATCH_BLOCK_BYTES, JOB_STEP_BYTES = 8 << 20, JOB_CHUNKS_MAX = 16 };
enum job_phase { JOB_ENCODE, JOB_CHECK, JOB_PROVE, JOB_DECODE, JOB_COPY, JOB_DONE };

struct msy_cstore_link_job {
    struct msy_cstore *store;
    enum job_phase phase;
    struct msy_cstore_link link; /* When applying: the first base, and the last target and patch. */
    struct msy_content_root held[MSY_PATCH_CHAIN_MAX + 2];
    size_t held_count;
    struct msy_cstore_writer *writer; /* NULL if an existing patch is only checked. */
    struct msy_cs_decoder *decoder;   /* The links to apply or prove, or the lineage of a base. */

    struct msy_cstore_patch_source sources[2]; /* Target and base, like `chains`. */
    struct msy_patch_chain chains[2];
    struct msy_patch_writer *encoder;
    uint64_t patch_bytes;

    struct msy_cstore_reader *reader;
    uint64_t offset;
    uint8_t *buffer; /* NULL until it is needed. */
};

void msy_cstore_link_job_free(struct msy_cstore_link_job *job)
{
    if (job == NULL) {
        return;
    }
    struct msy_alloc *alloc = job->store->options.alloc;
    msy_patch_writer_free(job->encoder);
    msy_cs_decoder_free(job->decoder);
    msy_cstore_reader_free(job->reader);
    msy_cstore_writer_free(job->writer);
    for (size_t i = 0; i < job->held_count; i++) {
        msy_cstore_release(job->store, &job->held[i]);
    }
    msy_free(alloc, job->buffer, JOB_BUFFER_BYTES);
    msy_free(alloc, job, sizeof *job);
}

/* ---- Starting ---- */

static meshsync_status job_hold(struct msy_cstore_link_job *job,
                                const struct msy_content_root *root)
{
    const meshsync_status status = root->size > 0 ? msy_cstore_hold(job->store, root) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && root->size > 0) {
        job->held[job->held_count++] = *root;
    }
    return status;
}

static meshsync_status job_new(struct msy_cstore *store, const struct msy_cstore_link *link,
                               struct msy_cstore_link_job **job)
{
    *job = msy_new(store->options.alloc, sizeof **job);
    if (*job == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (*job)->store = store;
    (*job)->link = *link;
    (*job)->phase = JOB_DONE;
    const meshsync_status status = job_hold(*job, &link->target);
    return status == MESHSYNC_OK ? job_hold(*job, &link->base) : status;
}

static meshsync_status job_started(meshsync_status status, struct msy_cstore_link_job **job)
{
    if (status != MESHSYNC_OK) {
        msy_cstore_link_job_free(*job);
        *job = NULL;
    }
    return status;
}

/* Looks for a verified link with a complete patch, and gets the base's lineage. */
static meshsync_status job_look(struct msy_cstore_link_job *job, struct msy_cs_lineage *lineage)
{
    struct msy_cstore *store = job->store;
    struct msy_cs_link link = {.position = 0};
    msy_cs_begin(store);
    while (!job->link.is_verified &&
           msy_cs_link_next(store, &job->link.target, MSY_CS_AS_TARGET, &link)) {
        struct msy_cs_record patch;
        msy_cs_load(store, &link.is.patch, &patch);
        if (link.is.is_verified && msy_cs_is_stored(&patch) &&
            msy_cs_root_equal(&link.is.base, &job->link.base)) {
            job->link = link.is;
        }
    }
    msy_cs_lineage_of(store, &job->link.base, true, lineage);
    return msy_cs_end(store);
}

static meshsync_status job_start_encoding(struct msy_cstore_link_job *job,
                                          const struct msy_cs_lineage *lineage, uint32_t threads)
{
    struct msy_cstore *store = job->store;
    const struct msy_content_root *roots[] = {&job->link.target, &job->link.base};
    if (roots[0]->size < MSY_PATCH_TARGET_BYTES_MIN ||
        roots[0]->size > MSY_PATCH_TARGET_BYTES_MAX || msy_cs_root_equal(roots[0], roots[1]) ||
        (roots[1]->size > 0 && roots[1]->size <= MSY_CONTENT_INLINE_BYTES_MAX)) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    job->phase = JOB_ENCODE;
    for (size_t i = 0; i < 2; i++) {
        msy_cstore_patch_source_init(&job->sources[i], store, roots[i]);
        job->chains[i].plain = job->sources[i].source;
    }
    meshsync_status status =
        lineage->count > 0 ? msy_cs_decoder_new(store, lineage, &job->decoder) : MESHSYNC_OK;
    const struct msy_patch_job patch = {.target_root = *roots[0],
                                        .base_root = *roots[1],
                                        .target = &job->chains[0],
                                        .base = roots[1]->size > 0 ? &job->chains[1] : NULL,
                                        .lineage =
                                            job->decoder != NULL ? &job->decoder->chain : NULL,
                                        .threads = threads};
    status = status == MESHSYNC_OK ? msy_cstore_patch_writer_new(store, &job->writer) : status;
    return status == MESHSYNC_OK
               ? msy_patch_writer_new(store->options.alloc, &patch, &job->encoder, NULL)
               : status;
}

meshsync_status msy_cstore_link_build_new(struct msy_cstore *store,
                                          const struct msy_content_root *target,
                                          const struct msy_content_root *base, uint32_t threads,
                                          struct msy_cstore_link_job **job)
{
    struct msy_cstore_link link = {.target = *target};
    struct msy_cs_lineage lineage;
    if (base != NULL) {
        link.base = *base;
    }
    meshsync_status status = job_new(store, &link, job);
    status = status == MESHSYNC_OK ? job_look(*job, &lineage) : status;
    if (status == MESHSYNC_OK) {
        status = (*job)->link.is_verified ? job_hold(*job, &(*job)->link.patch)
                                          : job_start_encoding(*job, &lineage, threads);
    }
    return job_started(status, job);
}

meshsync_status msy_cs_link_build_own_new(struct msy_cstore *store,
                                          const struct msy_cstore_link *link,
                                          struct msy_cstore_link_job **out)
{
    struct msy_cs_lineage lineage;
    meshsync_status status = job_new(store, link, out);
    status = status == MESHSYNC_OK ? job_look(*out, &lineage) : status;
    if (status != MESHSYNC_OK) {
        return job_started(status, out);
    }
    struct msy_cstore_link_job *job = *out;
    /* A peer's patch may be too costly to read through a lineage that its writer did not know. */
    if (!job->link.is_verified || lineage.count > 0) {
        return job_started(job_start_encoding(job, &lineage, store->disk.memory != NULL), out);
    }
    job->phase = JOB_CHECK;
    return job_started(job_hold(job, &job->link.patch), out);
}

/* Records the links that the footers confirm. */
static meshsync_status job_record_claims(struct msy_cstore_link_job *job,
                                         const struct msy_cstore_link *links)
{
    struct msy_cstore *store = job->store;
    msy_cs_begin_update(store);
    for (size_t i = 0; i < job->decoder->chain.count; i++) {
        const struct msy_patch_footer *footer = msy_patch_footer(job->decoder->patches[i]);
        struct msy_cstore_link claim = links[i];
        claim.is_verified = false;
        if (!msy_cs_root_equal(&footer->target, &claim.target) ||
            !msy_cs_root_equal(&footer->base, &claim.base)) {
            (void)msy_cs_check(store, MESHSYNC_E_INVALID);
        }
        msy_cs_link_record(store, &claim);
    }
    /* Within an operation, E_STORE_CORRUPT would blame the index. */
    const meshsync_status status = msy_cs_end(store);
    return status == MESHSYNC_E_INVALID ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_cstore_link_apply_new(struct msy_cstore *store,
                                          const struct msy_cstore_link *links, size_t count,
                                          struct msy_cstore_link_job **job)
{
    *job = NULL;
    if (count == 0 || count > MSY_PATCH_CHAIN_MAX) {
        return MESHSYNC_E_INVALID;
    }
    const struct msy_cstore_link *last = &links[count - 1];
    struct msy_cs_lineage lineage = {.first = links[0].base, .count = (uint32_t)count};
    meshsync_status status = job_new(
        store, &(struct msy_cstore_link){last->target, lineage.first, last->patch, false}, job);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        lineage.patches[i] = links[i].patch;
        status = job_hold(*job, &links[i].patch);
    }
    status = status == MESHSYNC_OK ? msy_cs_decoder_new(store, &lineage, &(*job)->decoder) : status;
    status = status == MESHSYNC_OK ? job_record_claims(*job, links) : status;
    if (status == MESHSYNC_OK) {
        (*job)->phase = JOB_DECODE;
        status = msy_cs_receiver_new(store, &(*job)->link.target, &(*job)->writer);
    }
    return job_started(status, job);
}

meshsync_status msy_cs_link_copy_new(struct msy_cstore *store, const struct msy_content_root *root,
                                     struct msy_cstore_link_job **job)
{
    struct msy_cs_record record;
    meshsync_status status = job_new(store, &(struct msy_cstore_link){.target = *root}, job);
    msy_cs_begin(store);
    (void)msy_cs_check(store, status);
    msy_cs_load(store, root, &record);
    status = msy_cs_end(store);
    if (status == MESHSYNC_OK && !msy_cs_has_file(&record.is, root->size)) {
        (*job)->phase = JOB_COPY;
        status = msy_cs_receiver_new(store, &(*job)->link.target, &(*job)->writer);
    }
    return job_started(status, job);
}

/* ---- Steps ---- */

/* Ends the job as soon as a content has gone, because its unfinished file may hold erased bytes. */
static meshsync_status job_check_contents(const struct msy_cstore_link_job *job)
{
    struct msy_cstore *store = job->store;
    struct msy_cs_record target;
    struct msy_cs_record base;
    msy_cs_begin(store);
    msy_cs_load(store, &job->link.target, &target);
    msy_cs_load(store, &job->link.base, &base);
    const bool has_target = job->phase == JOB_DECODE ? (target.is.flags & MSY_CS_ERASED) == 0
                                                     : msy_cs_is_local(&target);
    if (!has_target || (base.root.size > 0 && !msy_cs_is_local(&base))) {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
    return msy_cs_end(store);
}

static meshsync_status job_encode(struct msy_cstore_link_job *job)
{
    meshsync_bytes bytes = {NULL, 0};
    const meshsync_status status = msy_patch_writer_next(job->encoder, &bytes, NULL);
    if (status == MESHSYNC_E_END) {
        msy_patch_writer_free(job->encoder);
        job->encoder = NULL;
        job->phase = JOB_CHECK;
        return job->patch_bytes > MSY_CONTENT_INLINE_BYTES_MAX ? MESHSYNC_OK
                                                               : MESHSYNC_E_UNSUPPORTED;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    job->patch_bytes += bytes.len;
    return job->patch_bytes <= msy_cs_worthwhile_bytes(job->link.target.size)
               ? msy_cstore_writer_append(job->writer, bytes, NULL)
               : MESHSYNC_E_UNSUPPORTED;
}

static meshsync_status job_buffer(struct msy_cstore_link_job *job)
{
    if (job->buffer == NULL) {
        job->buffer = msy_new(job->store->options.alloc, JOB_BUFFER_BYTES);
    }
    return job->buffer != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

/* Reads the next bytes of a content into the buffer, and verifies them unless they are decoded. */
static meshsync_status job_read(struct msy_cstore_link_job *job,
                                const struct msy_content_root *root, size_t *len)
{
    *len = msy_cs_min(JOB_BUFFER_BYTES, root->size - job->offset);
    meshsync_status status = job_buffer(job);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (job->phase == JOB_DECODE) {
        return msy_cs_decoder_read(job->decoder, job->offset, job->buffer, *len);
    }
    status =
        job->reader == NULL ? msy_cstore_reader_new(job->store, root, &job->reader) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_cstore_reader_await(job->reader, NULL);
    return msy_cstore_read_part(job->reader, job->offset, job->buffer, *len, len);
}

/* Reads one step's share of a content. Returns E_END after its last bytes. */
static meshsync_status job_pass(struct msy_cstore_link_job *job,
                                const struct msy_content_root *root)
{
    meshsync_status status = MESHSYNC_OK;
    const uint64_t end = msy_cs_min(job->offset + JOB_STEP_BYTES, root->size);
    while (job->offset < end && status == MESHSYNC_OK) {
        size_t len = 0;
        status = job_read(job, root, &len);
        if (status == MESHSYNC_OK && job->phase != JOB_CHECK) {
            status = msy_cstore_writer_append(job->writer, msy_bytes(job->buffer, len), NULL);
        }
        job->offset += len;
    }
    return status == MESHSYNC_OK && job->offset == root->size ? MESHSYNC_E_END : status;
}

static meshsync_status job_record(struct msy_cstore_link_job *job, bool is_verified)
{
    struct msy_cstore *store = job->store;
    struct msy_cs_record patch;
    job->link.is_verified = is_verified;
    msy_cs_begin_update(store);
    msy_cs_load(store, &job->link.patch, &patch);
    (void)msy_cs_check(store, msy_cs_is_stored(&patch) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    msy_cs_link_record(store, &job->link);
    return msy_cs_end(store);
}

static meshsync_status job_publish_patch(struct msy_cstore_link_job *job)
{
    struct msy_cstore_added added;
    meshsync_status status = msy_cstore_writer_finish(job->writer, &added, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    job->link.patch = added.root;
    status = job_record(job, false);
    if (status != MESHSYNC_OK) {
        (void)msy_cstore_remove(job->store, &added.root); /* Otherwise it expires as cache. */
    }
    return status == MESHSYNC_OK ? job_hold(job, &added.root) : status;
}

static meshsync_status job_check(struct msy_cstore_link_job *job)
{
    meshsync_status status = job_pass(job, &job->link.base);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    msy_cstore_reader_free(job->reader);
    msy_cs_decoder_free(job->decoder);
    job->reader = NULL;
    job->decoder = NULL;
    job->offset = 0;
    job->phase = JOB_PROVE;
    status = job->writer != NULL ? job_publish_patch(job) : MESHSYNC_OK;
    const struct msy_cs_lineage lineage = {job->link.base, {job->link.patch}, 1};
    return status == MESHSYNC_OK ? msy_cs_decoder_new(job->store, &lineage, &job->decoder) : status;
}

/* Decodes the next chunks, and compares them with the target's list. */
static meshsync_status job_prove_chunks(struct msy_cstore_link_job *job,
                                        struct msy_tree_cursor *cursor)
{
    uint8_t expected[JOB_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    uint8_t hashes[JOB_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    meshsync_bytes chunks[JOB_CHUNKS_MAX];
    size_t count = 0;
    size_t len = 0;
    meshsync_status status = job_buffer(job);
    while (status == MESHSYNC_OK && count < JOB_CHUNKS_MAX &&
           job->offset + len < cursor->root.size && len + MSY_CHUNK_BYTES_MAX <= JOB_BUFFER_BYTES) {
        struct msy_tree_item chunk = {.offset = 0};
        status = msy_tree_find(cursor, job->offset + len, 0, &chunk);
        if (status == MESHSYNC_OK && chunk.root.size > MSY_CHUNK_BYTES_MAX) {
            return MESHSYNC_E_NOT_FOUND; /* The reference is false. */
        }
        memcpy(expected[count], chunk.root.id, sizeof chunk.root.id);
        chunks[count++] = msy_bytes(job->buffer + len, chunk.root.size);
        len += chunk.root.size;
    }
    status = status == MESHSYNC_OK
                 ? msy_cs_decoder_read(job->decoder, job->offset, job->buffer, len)
                 : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_chunks_hash(chunks, count, hashes);
    job->offset += len;
    return memcmp(hashes, expected, count * sizeof hashes[0]) == 0 ? MESHSYNC_OK
                                                                   : MESHSYNC_E_STORE_CORRUPT;
}

static meshsync_status job_prove(struct msy_cstore_link_job *job)
{
    const struct msy_content_root *target = &job->link.target;
    struct msy_cstore_range range = {job->offset,
                                     msy_cs_min(job->offset + JOB_STEP_BYTES, target->size)};
    struct msy_cstore_tree tree;
    meshsync_status status = MESHSYNC_OK;
    msy_cstore_tree_init(&tree, job->store, target);
    while (job->offset < range.end && status == MESHSYNC_OK) {
        status = job_prove_chunks(job, &tree.cursor);
    }
    msy_tree_cursor_fini(&tree.cursor);
    if (status == MESHSYNC_E_STORE_CORRUPT) { /* The target's own bytes may be the cause. */
        range.end = job->offset;
        (void)msy_cstore_verify(job->store, target, &range, NULL);
        (void)msy_cstore_link_drop(job->store, &job->link); /* Otherwise it expires as cache. */
        return MESHSYNC_E_NOT_FOUND;
    }
    if (status != MESHSYNC_OK || job->offset < target->size) {
        return status;
    }
    job->phase = JOB_DONE;
    return job_record(job, true);
}

static meshsync_status job_store_target(struct msy_cstore_link_job *job)
{
    struct msy_cstore_added added;
    meshsync_status status = job_pass(job, &job->link.target);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    job->phase = JOB_DONE;
    status = msy_cstore_writer_finish(job->writer, &added, NULL);
    /* The target is stored, even if its link cannot be recorded. */
    if (status == MESHSYNC_OK && job->decoder != NULL && job->decoder->chain.count == 1) {
        job->link.is_verified = job_record(job, true) == MESHSYNC_OK;
    }
    return status == MESHSYNC_E_CONFLICT ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_cstore_link_step(struct msy_cstore_link_job *job, struct msy_cstore_link *link)
{
    meshsync_status status = job->phase != JOB_DONE ? job_check_contents(job) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    switch (job->phase) {
    case JOB_ENCODE: status = job_encode(job); break;
    case JOB_CHECK: status = job_check(job); break;
    case JOB_PROVE: status = job_prove(job); break;
    case JOB_DECODE:
    case JOB_COPY: status = job_store_target(job); break;
    case JOB_DONE: break;
    }
    if (status != MESHSYNC_OK || job->phase != JOB_DONE) {
        return status;
    }
    if (link != NULL) {
        *link = job->link;
    }
    return MESHSYNC_E_END;
}

meshsync_status msy_cstore_link_run(struct msy_cstore_link_job *job,
                                    const struct msy_cstore_progress *progress,
                                    struct msy_cstore_link *link)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_cstore_link_step(job, link);
        if (status == MESHSYNC_OK && progress != NULL && progress->report != NULL) {
            status = progress->report(progress->user, job->phase == JOB_DECODE ? job->offset : 0,
                                      job->link.target.size);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
