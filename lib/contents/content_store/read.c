/* SPDX-License-Identifier: Apache-2.0 */
/* Reads contents from the store's files, in-place copies or the cold tier, and drops what proves
 * damaged. No lock is held while bytes are read or hashed. */
#include "content_store/read.h"

#include <errno.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "content_store/cold_index.h"
#include "content_store/copies.h"
#include "content_store/patched.h"
#include "content_store/pieces.h"
#include "fs/fs.h"
#include "system/clock.h"
#include "system/thread.h"

enum {
    /* About 16 average chunks. It bounds the memory of each reader. */
    READ_SPAN_BYTES_MAX = 1 << 20,
    READ_CHUNKS_MAX = 16,  /* Hashed together, and still within the processor's cache. */
    READ_LOOKUPS_MAX = 16, /* Another process repeats a lookup if compaction has moved the bytes. */
    READ_WRITE_BACK_BYTES = 8 << 20,
    READ_COLD_MS = 30000 /* The longest wait for one span, unless the caller decides. */
};

/* Adjacent bytes to read, with the chunks that they must consist of. */
struct read_span {
    uint64_t offset;
    uint8_t *data;
    size_t len;
    size_t count; /* 0 to skip verification. */
    size_t lengths[READ_CHUNKS_MAX];
    uint8_t hashes[READ_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    bool is_damaged[READ_CHUNKS_MAX];
    uint64_t damaged_bytes;         /* Accumulates over reads. */
    struct msy_cs_decoder *decoder; /* Only a reader keeps one. */
    bool prefers_copies; /* A folder's file is faster than patches, but tests none of them. */
    bool has_extents;    /* The cold tier may have what the last read lacked. */
};

struct msy_cstore_reader {
    struct msy_cstore *store;
    struct msy_content_root root;
    struct msy_cstore_tree tree;
    struct read_span span;
    struct msy_buf verified; /* The bytes of `span`, or empty. */
    uint64_t repeats;        /* How often the span occurs in a row. */
    struct msy_cstore_progress progress;
    bool stays_local;
};

/* Takes the result of reading the span. Returns EBADMSG if a hash differs. */
static int read_check(struct read_span *span, int result)
{
    meshsync_bytes chunks[READ_CHUNKS_MAX];
    uint8_t hashes[READ_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    if (result == MSY_CS_EFORGED) { /* The hashes tell which chunks are affected. */
        result = span->count > 0 ? 0 : EIO;
    }
    if (result != 0 || span->count == 0) {
        return result == EBADMSG ? EIO : result;
    }
    for (size_t i = 0, at = 0; i < span->count; at += span->lengths[i++]) {
        chunks[i] = msy_bytes(span->data + at, span->lengths[i]);
    }
    msy_chunks_hash(chunks, span->count, hashes);
    for (size_t i = 0; i < span->count; i++) {
        span->is_damaged[i] = memcmp(hashes[i], span->hashes[i], sizeof hashes[i]) != 0;
        result = span->is_damaged[i] ? EBADMSG : result;
    }
    return result;
}

static int read_from(struct msy_cs_region region, struct read_span *span)
{
    return read_check(span, msy_cs_region_read(&region, span->offset, span->data, span->len));
}

static int read_open_own(struct msy_cstore *store, const struct msy_cs_record *record,
                         struct msy_cs_file *file)
{
    *file = (struct msy_cs_file){.fd = -1};
    return msy_cs_is_split(&record->is) || msy_cs_is_patched(&record->is)
               ? 0
               : msy_cs_file_open(&store->disk, record->is.file, MSY_CS_READ, file);
}

static int read_patched(struct msy_cstore *store, const struct msy_content_root *root,
                        struct read_span *span)
{
    const struct msy_cstore_range range = {span->offset, span->offset + span->len};
    const int result =
        read_check(span, msy_cs_patched_read(store, root, span->count > 0 ? &span->decoder : NULL,
                                             range, span->data));
    return result == EBADMSG ? msy_cs_patched_failed(root, &span->decoder, result) : result;
}

/* Returns ESTALE if links have changed meanwhile, or pieces were released, whose places may have
 * read as zeros. */
static int read_own(struct msy_cstore *store, const struct msy_cs_record *record,
                    const struct msy_cs_file *file, struct read_span *span)
{
    struct msy_cstore_info info;
    if (msy_cs_is_patched(&record->is)) {
        return read_patched(store, &record->root, span);
    }
    if (!msy_cs_is_split(&record->is)) {
        return read_from(msy_cs_region_of(store, record, file), span);
    }
    const int result =
        msy_cs_pieces_read(store, &record->root, span->offset, span->data, span->len);
    return msy_cstore_info(store, &record->root, &info) == MESHSYNC_OK && !info.is_split
               ? ESTALE
               : read_check(span, result);
}

static void read_drop_chunks(struct msy_cstore *store, struct msy_cs_record *record,
                             const struct read_span *span, int result)
{
    struct msy_cstore_range range = {.end = span->offset};
    for (size_t i = 0; i < span->count; i++) {
        range = (struct msy_cstore_range){range.end, range.end + span->lengths[i]};
        if (result != EBADMSG || span->is_damaged[i]) {
            const uint64_t lost = msy_cs_range_set(store, record, range, false);
            const bool is_plain = !msy_cs_is_pack(record->is.file);
            record->is.disk_bytes -= is_plain ? msy_cs_min(lost, record->is.disk_bytes) : 0;
        }
    }
    record->is.flags |= MSY_CS_DAMAGED;
}

/* Drops what could not be read from the place that `seen` names. */
static meshsync_status read_drop(struct msy_cstore *store, const struct msy_cs_record *seen,
                                 struct read_span *span, int result)
{
    struct msy_cs_record record;
    msy_cs_begin(store); /* This update is also needed to recover from a failed sync. */
    (void)msy_cs_check(store, store->options.read_only ? MESHSYNC_E_READ_ONLY : MESHSYNC_OK);
    msy_cs_load(store, &seen->root, &record);
    if (record.is.file == seen->is.file && record.is.offset == seen->is.offset) {
        if (store->sync_errno != 0 && msy_cs_is_new(store, &record)) {
            store->sync_errno = ENOTRECOVERABLE; /* Its reference must not be committed. */
        }
        if (result == ENOENT) {
            msy_cs_drop_bytes(store, &record);
        } else {
            read_drop_chunks(store, &record, span, result);
        }
        span->damaged_bytes += record.was.stored_bytes - record.is.stored_bytes;
        msy_cs_requeue(store, &record);
        msy_cs_save(store, &record);
    }
    const meshsync_status status = msy_cs_end(store);
    span->damaged_bytes += store->options.read_only ? span->len : 0;
    if (msy_cs_is_patched(&seen->is)) {
        msy_cs_patched_diagnose(store, &seen->root,
                                (struct msy_cstore_range){span->offset, span->offset + span->len});
    }
    msy_cs_report_damage(store, &seen->root);
    return status == MESHSYNC_OK || store->options.read_only ? MESHSYNC_E_NOT_FOUND : status;
}

/* Opens the store's file if it has the whole range, and sets *result to the errno value. */
static meshsync_status read_open(struct msy_cstore *store, struct msy_cs_record *record,
                                 struct msy_cstore_range wanted, struct msy_cs_file *file,
                                 int *result)
{
    const struct msy_content_root root = record->root;
    struct msy_cstore_range range;
    meshsync_status status = MESHSYNC_OK;
    *file = (struct msy_cs_file){.fd = -1};
    *result = ENOENT;
    for (int i = 0; i < READ_LOOKUPS_MAX && status == MESHSYNC_OK && *result == ENOENT; i++) {
        msy_cs_begin(store);
        msy_cs_load(store, &root, record);
        if (msy_cs_range_find(store, record, wanted.first, &range) && range.first <= wanted.first &&
            range.end >= wanted.end) {
            *result = read_open_own(store, record, file);
        } else {
            (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
        }
        status = msy_cs_end(store);
    }
    return status;
}

static meshsync_status read_copies(struct msy_cstore *store, const struct msy_content_root *root,
                                   struct read_span *span)
{
    struct msy_cs_copy copy;
    msy_cs_copy_init(&copy, store, root);
    meshsync_status status = msy_cs_copy_open_next(&copy);
    while (status == MESHSYNC_OK) {
        const struct msy_cs_file file = {.fd = copy.fd};
        const int result = read_from((struct msy_cs_region){.file = &file}, span);
        const bool matches = msy_cs_copy_matches(&copy);
        if (result == 0 && matches) {
            break;
        }
        const bool is_damaged = matches && result == EBADMSG;
        span->damaged_bytes += is_damaged ? span->len : 0;
        status = msy_cs_copy_mark(&copy, is_damaged ? MSY_CS_COPY_FORGOTTEN : MSY_CS_COPY_STALE);
        status = status == MESHSYNC_OK ? msy_cs_copy_open_next(&copy) : status;
    }
    msy_cs_copy_fini(&copy);
    return status;
}

/* Takes dropped chunks back if they now pass verification. A read error may have been temporary,
 * and this may be the only copy. */
static meshsync_status read_salvage(struct msy_cstore *store, const struct msy_cs_record *seen,
                                    struct read_span *span)
{
    const struct msy_cstore_range range = {span->offset, span->offset + span->len};
    struct msy_cs_record record;
    struct msy_cs_file file;
    const bool is_intact =
        read_open_own(store, seen, &file) == 0 && read_own(store, seen, &file, span) == 0;
    msy_cs_file_close(&file);
    if (!is_intact && seen->is.file != 0 && (seen->is.flags & MSY_CS_PATCHED) != 0 &&
        read_patched(store, &seen->root, span) == 0) {
        return store->options.read_only
                   ? MESHSYNC_OK
                   : msy_cstore_write(store, &seen->root, span->offset,
                                      msy_bytes(span->data, span->len), 1, NULL);
    }
    if (!is_intact) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, &seen->root, &record);
    if (record.is.file == seen->is.file && record.is.offset == seen->is.offset &&
        msy_cs_has_bytes(&record.is)) {
        const uint64_t gained = msy_cs_range_set(store, &record, range, true);
        const bool is_counted = record.is.file == 0 || msy_cs_is_pack(record.is.file) ||
                                msy_cs_is_zero(msy_bytes(span->data, span->len));
        record.is.disk_bytes += is_counted ? 0 : gained;
        msy_cs_mark_dirty(store, record.is.file);
        msy_cs_save(store, &record);
    }
    const meshsync_status status = msy_cs_end(store);
    return store->options.read_only ? MESHSYNC_OK : status;
}

/* Reads a span from the first source that has it intact. */
static meshsync_status read_span(struct msy_cstore *store, const struct msy_content_root *root,
                                 struct read_span *span)
{
    const struct msy_cstore_range range = {span->offset, span->offset + span->len};
    struct msy_cs_record record = {.root = *root};
    struct msy_cs_file file;
    int result;
    meshsync_status status;
    int lookups = 0;
    do {
        status = read_open(store, &record, range, &file, &result);
        if (span->prefers_copies && msy_cs_is_patched(&record.is) && record.is.copies > 0 &&
            read_copies(store, root, span) == MESHSYNC_OK) {
            return MESHSYNC_OK;
        }
        result =
            status == MESHSYNC_OK && result == 0 ? read_own(store, &record, &file, span) : result;
    } while (result == ESTALE && record.is.file == 0 && ++lookups < READ_LOOKUPS_MAX);
    if (status == MESHSYNC_OK) {
        const bool is_damage = result == EBADMSG || result == ENODATA || result == EIO;
        status = result == ENOENT || (is_damage && span->count > 0)
                     ? read_drop(store, &record, span, result)
                     : msy_cs_status(result);
    } else if (status == MESHSYNC_E_NOT_FOUND && span->count > 0 &&
               (record.is.flags & MSY_CS_DAMAGED) != 0) {
        status = read_salvage(store, &record, span);
    }
    msy_cs_file_close(&file);
    span->has_extents = (record.is.flags & MSY_CS_HAS_EXTENTS) != 0;
    return status == MESHSYNC_E_NOT_FOUND && record.is.copies + record.is.stale_copies > 0
               ? read_copies(store, root, span)
               : status;
}

static meshsync_status read_cold(const struct msy_cstore *store,
                                 const struct msy_content_root *root, struct read_span *span,
                                 bool waits)
{
    const struct msy_cstore_options *options = &store->options;
    const struct msy_cstore_range range = {span->offset, span->offset + span->len};
    const meshsync_status status =
        options->read_cold != NULL
            ? options->read_cold(options->user, root, range, span->data, waits)
            : MESHSYNC_E_UNREACHABLE;
    return status == MESHSYNC_OK && read_check(span, 0) != 0 ? MESHSYNC_E_STORE_CORRUPT : status;
}

static meshsync_status read_present(struct msy_cstore *store, const struct msy_content_root *root,
                                    uint64_t offset, bool is_local, struct msy_cstore_range *range)
{
    struct msy_cs_record record;
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    if ((is_local ? msy_cs_is_local(&record) : msy_cs_is_complete(&record)) &&
        offset < root->size) {
        *range = (struct msy_cstore_range){0, root->size};
    } else if (!msy_cs_range_find(store, &record, offset, range)) {
        (void)msy_cs_check(store, MESHSYNC_E_END);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_present(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint64_t offset, struct msy_cstore_range *range)
{
    return read_present(store, root, offset, false, range);
}

uint32_t msy_cstore_raw_reads(struct msy_cstore *store, const struct msy_content_root *root)
{
    return root != NULL ? store->raw_reads[root->id[0]] : store->all_raw_reads;
}

static meshsync_status read_unverified(struct msy_cstore *store,
                                       const struct msy_content_root *root, struct read_span *span)
{
    if (span->offset > root->size || span->len > root->size - span->offset) {
        return MESHSYNC_E_INVALID;
    }
    meshsync_status status = span->len > 0 ? read_span(store, root, span) : MESHSYNC_OK;
    if (status == MESHSYNC_E_IO) { /* Only verification knows which chunks to drop. */
        const struct msy_cstore_range range = {span->offset, span->offset + span->len};
        status = msy_cstore_verify(store, root, &range, NULL);
        status = status == MESHSYNC_OK ? read_span(store, root, span) : status;
    }
    return status;
}

meshsync_status msy_cs_read_local(struct msy_cstore *store, const struct msy_content_root *root,
                                  uint64_t offset, void *buffer, size_t len)
{
    return read_unverified(store, root,
                           &(struct read_span){.offset = offset, .data = buffer, .len = len});
}

meshsync_status msy_cstore_read_raw(struct msy_cstore *store, const struct msy_content_root *root,
                                    uint64_t offset, void *buffer, size_t len)
{
    struct read_span span = {.offset = offset, .data = buffer, .len = len, .prefers_copies = true};
    store->raw_reads[root->id[0]]++;
    store->all_raw_reads++;
    const meshsync_status status = read_unverified(store, root, &span);
    return status == MESHSYNC_E_NOT_FOUND && span.has_extents ? read_cold(store, root, &span, false)
                                                              : status;
}

/* ---- Verified reading ---- */

meshsync_status msy_cstore_reader_new(struct msy_cstore *store, const struct msy_content_root *root,
                                      struct msy_cstore_reader **out)
{
    struct msy_cstore_reader *reader = msy_new(store->options.alloc, sizeof *reader);
    *out = NULL;
    if (reader == NULL || msy_cstore_hold(store, root) != MESHSYNC_OK) {
        msy_free(store->options.alloc, reader, sizeof *reader);
        return MESHSYNC_E_NO_MEMORY;
    }
    reader->store = store;
    reader->root = *root;
    msy_cstore_tree_init(&reader->tree, store, root);
    msy_buf_init(&reader->verified, store->options.alloc, READ_SPAN_BYTES_MAX);
    *out = reader;
    return MESHSYNC_OK;
}

void msy_cstore_reader_free(struct msy_cstore_reader *reader)
{
    if (reader != NULL) {
        msy_cstore_release(reader->store, &reader->root);
        msy_tree_cursor_fini(&reader->tree.cursor);
        msy_buf_fini(&reader->verified);
        msy_cs_decoder_free(reader->span.decoder);
        msy_free(reader->store->options.alloc, reader, sizeof *reader);
    }
}

void msy_cs_reader_forget(struct msy_cstore_reader *reader)
{
    msy_buf_reset(&reader->verified);
}

void msy_cstore_reader_await(struct msy_cstore_reader *reader,
                             const struct msy_cstore_progress *progress)
{
    reader->stays_local = progress == NULL;
    reader->progress = progress != NULL ? *progress : (struct msy_cstore_progress){.user = NULL};
}

/* Returns OK if the reader should ask the cold tier again. The cause E_REFUSED means that the tier
 * withholds only this object. */
static meshsync_status read_stall(const struct msy_cstore_reader *reader, meshsync_status cause,
                                  uint64_t since_ms)
{
    const struct msy_cstore_progress *progress = &reader->progress;
    if (progress->stalled != NULL) {
        return progress->stalled(progress->user, cause);
    }
    if (cause != MESHSYNC_E_TIMEOUT || msy_clock_mono_ms() - since_ms >= READ_COLD_MS) {
        return MESHSYNC_E_UNREACHABLE;
    }
    return progress->report != NULL
               ? progress->report(progress->user, reader->span.offset, reader->root.size)
               : msy_interrupt_poll(NULL);
}

/* Reads the planned span from any source. */
static meshsync_status read_planned(struct msy_cstore_reader *reader)
{
    meshsync_status status = read_span(reader->store, &reader->root, &reader->span);
    if (status != MESHSYNC_E_NOT_FOUND || !reader->span.has_extents || reader->stays_local) {
        return status;
    }
    const uint64_t since_ms = msy_clock_mono_ms();
    do {
        status = read_cold(reader->store, &reader->root, &reader->span, true);
    } while ((status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_UNREACHABLE ||
              status == MESHSYNC_E_REFUSED) &&
             (status = read_stall(reader, status, since_ms)) == MESHSYNC_OK);
    return status;
}

/* Chooses the first chunks that overlap a range. A repeated chunk is a span of its own. */
static meshsync_status read_plan(struct msy_cstore_reader *reader, uint64_t offset, uint64_t end)
{
    struct read_span *span = &reader->span;
    msy_buf_reset(&reader->verified);
    span->count = 0;
    span->len = 0;
    reader->repeats = 1;
    while (offset < end && span->count < READ_CHUNKS_MAX && reader->repeats == 1) {
        struct msy_tree_item item;
        meshsync_status status = msy_tree_find(&reader->tree.cursor, offset, 0, &item);
        if (status == MESHSYNC_OK && item.root.size > MSY_CHUNK_BYTES_MAX) {
            status = MESHSYNC_E_NOT_FOUND; /* The reference is false. */
        }
        if (status != MESHSYNC_OK || (span->count > 0 && item.repeats > 1) ||
            span->len + item.root.size > READ_SPAN_BYTES_MAX) {
            return span->count > 0 ? MESHSYNC_OK : status;
        }
        span->offset = span->count == 0 ? item.offset : span->offset;
        memcpy(span->hashes[span->count], item.root.id, sizeof item.root.id);
        span->lengths[span->count++] = item.root.size;
        span->len += item.root.size;
        reader->repeats = item.repeats;
        offset = span->offset + span->len;
    }
    return MESHSYNC_OK;
}

/* Reads the planned span, or else only its first chunk, which may be here without the others. */
static meshsync_status read_into(struct msy_cstore_reader *reader, uint8_t *data)
{
    struct read_span *span = &reader->span;
    span->data = data;
    const meshsync_status status = read_planned(reader);
    if (status != MESHSYNC_E_NOT_FOUND || span->count == 1) {
        return status;
    }
    span->count = 1;
    span->len = span->lengths[0];
    return read_planned(reader);
}

/* Fills reader->verified with the first chunks that overlap a range. */
static meshsync_status read_load(struct msy_cstore_reader *reader, uint64_t offset, uint64_t end)
{
    struct read_span *span = &reader->span;
    meshsync_status status = read_plan(reader, offset, end);
    status = status == MESHSYNC_OK ? msy_buf_reserve(&reader->verified, span->len) : status;
    status = status == MESHSYNC_OK ? read_into(reader, reader->verified.data) : status;
    reader->verified.len = status == MESHSYNC_OK ? span->len : 0;
    return status;
}

meshsync_status msy_cstore_read(struct msy_cstore_reader *reader, uint64_t offset, void *buffer,
                                size_t len, size_t *got)
{
    const uint64_t size = reader->root.size;
    const uint64_t end = offset < size ? offset + msy_cs_min(len, size - offset) : 0;
    const struct msy_buf *verified = &reader->verified;
    *got = 0;
    while (offset < end) {
        const uint64_t distance = offset - reader->span.offset; /* Wraps if before the span. */
        if (verified->len == 0 || distance >= verified->len * reader->repeats) {
            /* A sequential reader gets enough chunks for vectorized hashing. */
            const bool follows = verified->len > 0 && distance == verified->len;
            const uint64_t ahead = follows ? offset + 2 * verified->len : 0;
            const meshsync_status status = read_load(reader, offset, msy_cs_max(end, ahead));
            if (status != MESHSYNC_OK) {
                return status;
            }
            continue;
        }
        const size_t skip = distance % verified->len;
        const size_t count = msy_cs_min(verified->len - skip, end - offset);
        memcpy((uint8_t *)buffer + *got, verified->data + skip, count);
        *got += count;
        offset += count;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_read_part(struct msy_cstore_reader *reader, uint64_t offset,
                                     void *buffer, size_t len, size_t *got)
{
    struct read_span *span = &reader->span;
    *got = 0;
    if (offset >= reader->root.size || len == 0) {
        return MESHSYNC_OK;
    }
    len = msy_cs_min(len, reader->root.size - offset);
    meshsync_status status = MESHSYNC_OK;
    if (offset - span->offset >= reader->verified.len * reader->repeats) {
        status = read_plan(reader, offset, offset + len);
        if (span->count > 1 && span->len > len) {
            span->len -= span->lengths[--span->count];
        }
        if (status == MESHSYNC_OK && span->offset == offset && span->len <= len &&
            reader->repeats == 1) {
            status = read_into(reader, buffer);
            *got = status == MESHSYNC_OK ? span->len : 0;
            return status;
        }
        status = status == MESHSYNC_OK ? read_load(reader, offset, offset + 1) : status;
    }
    const uint64_t left = span->offset + reader->verified.len * reader->repeats - offset;
    return status == MESHSYNC_OK
               ? msy_cstore_read(reader, offset, buffer, msy_cs_min(len, left), got)
               : status;
}

/* Opens a file that holds `range` and no other content, and returns its descriptor or -1. Sets *key
 * if the file is encrypted. */
static int read_open_whole(struct msy_cstore_reader *reader, struct msy_cstore_range range,
                           const uint8_t **key)
{
    struct msy_cs_record record = {.root = reader->root};
    struct msy_cs_file file;
    struct msy_cs_copy copy;
    int result;
    if (reader->root.size <= MSY_CSTORE_PACKED_BYTES_MAX) {
        return -1;
    }
    if (read_open(reader->store, &record, range, &file, &result) == MESHSYNC_E_NOT_FOUND) {
        msy_cs_copy_init(&copy, reader->store, &reader->root);
        if (msy_cs_copy_open_next(&copy) == MESHSYNC_OK) {
            file.fd = copy.fd;
            copy.fd = -1;
        }
        msy_cs_copy_fini(&copy);
    } else {
        *key = reader->store->key;
    }
    return file.fd;
}

/* Returns how many repetitions of the loaded span need no further check: itself, and those that are
 * holes in the file. */
static uint64_t read_checked_repeats(struct msy_cstore_reader *reader)
{
    const struct read_span *span = &reader->span;
    if (reader->repeats == 1 || !msy_cs_is_zero(msy_buf_bytes(&reader->verified))) {
        return 1;
    }
    const uint64_t end = span->offset + span->len;
    struct msy_cs_file file = {.fd = -1};
    struct msy_cstore_extent extent;
    if (span->has_extents && !reader->stays_local &&
        msy_cstore_extent_at(reader->store, &reader->root, end, &extent) == MESHSYNC_OK &&
        extent.offset == MSY_CSTORE_HOLE) {
        return msy_cs_min(reader->repeats, (extent.range.end - span->offset) / span->len);
    }
    struct msy_cs_region region = {.file = &file};
    file.fd = read_open_whole(reader, (struct msy_cstore_range){span->offset, end}, &region.key);
    const uint64_t data = msy_cs_region_hole_end(&region, end);
    msy_cs_file_close(&file);
    return msy_cs_min(reader->repeats, (data - span->offset) / span->len);
}

static meshsync_status read_verify(struct msy_cstore_reader *reader, struct msy_cstore_range range)
{
    struct read_span *span = &reader->span;
    reader->stays_local = true;
    while (range.first < range.end) {
        struct msy_cstore_range present;
        meshsync_status status =
            read_present(reader->store, &reader->root, range.first, true, &present);
        if (status != MESHSYNC_OK || present.first >= range.end) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        const uint64_t damaged = span->damaged_bytes;
        status = read_load(reader, msy_cs_max(range.first, present.first),
                           msy_cs_min(range.end, present.end));
        if (status != MESHSYNC_OK && (status != MESHSYNC_E_NOT_FOUND || span->count == 0)) {
            return status;
        }
        /* A user's file has changed, which loses nothing that a cold tier has. */
        if (status != MESHSYNC_OK && damaged == span->damaged_bytes && !span->has_extents) {
            span->damaged_bytes += span->len;
        }
        range.first =
            span->offset + span->len * (status == MESHSYNC_OK ? read_checked_repeats(reader) : 1);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_verify(struct msy_cstore *store, const struct msy_content_root *root,
                                  const struct msy_cstore_range *range, uint64_t *damaged_bytes)
{
    struct msy_cstore_reader *reader;
    const struct msy_cstore_range all = {0, root->size};
    meshsync_status status = msy_cstore_reader_new(store, root, &reader);
    status = status == MESHSYNC_OK ? read_verify(reader, range != NULL ? *range : all) : status;
    if (damaged_bytes != NULL) {
        *damaged_bytes = reader != NULL ? msy_cs_min(reader->span.damaged_bytes, root->size) : 0;
    }
    msy_cstore_reader_free(reader);
    return status;
}

/* ---- Saving ---- */

struct read_saving {
    struct msy_cstore_reader *reader;
    struct msy_cs_file out;
    bool has_holes; /* The output is an empty regular file. */
    bool is_clone;  /* It shares the blocks of the source, which only needs verifying. */
    bool is_fetch;  /* The output is the store. */
    int result;     /* The errno value of a failed write. */
};

/* Saves the span at *offset, and advances. */
static meshsync_status save_step(struct read_saving *saving, uint64_t *offset)
{
    struct msy_cstore_reader *reader = saving->reader;
    const meshsync_status status = read_load(reader, *offset, reader->root.size);
    const meshsync_bytes bytes = msy_buf_bytes(&reader->verified);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (saving->is_fetch) {
        *offset += bytes.len * reader->repeats;
        return msy_cstore_write(reader->store, &reader->root, reader->span.offset, bytes,
                                reader->repeats, NULL);
    }
    if (saving->is_clone) {
        *offset += bytes.len * read_checked_repeats(reader);
    } else if (saving->has_holes && msy_cs_is_zero(bytes)) {
        *offset += bytes.len * reader->repeats;
        if (lseek(saving->out.fd, (off_t)*offset, SEEK_SET) < 0) {
            saving->result = EFBIG;
        } else {
            saving->result = msy_cs_file_resize(&saving->out, *offset);
        }
    } else {
        saving->result = msy_fs_write_interruptible(saving->out.fd, bytes);
        *offset += bytes.len;
        if (saving->has_holes && *offset % READ_WRITE_BACK_BYTES < bytes.len) {
            msy_cs_file_write_back(&saving->out);
        }
    }
    return msy_cs_status(saving->result);
}

static meshsync_status save_all(struct read_saving *saving,
                                const struct msy_cstore_progress *progress)
{
    const uint64_t size = saving->reader->root.size;
    meshsync_status status = MESHSYNC_OK;
    if (progress != NULL) {
        saving->reader->progress = *progress;
    }
    for (uint64_t offset = 0; offset < size && status == MESHSYNC_OK;) {
        status = save_step(saving, &offset);
        if (status == MESHSYNC_OK && progress != NULL && progress->report != NULL) {
            status = progress->report(progress->user, offset, size);
        }
    }
    return status;
}

static meshsync_status save_nowhere(struct msy_cstore *store, const struct msy_content_root *root,
                                    struct read_saving saving, bool stays_local,
                                    const struct msy_cstore_progress *progress)
{
    meshsync_status status = msy_cstore_reader_new(store, root, &saving.reader);
    if (status == MESHSYNC_OK) {
        saving.reader->stays_local = stays_local;
        status = save_all(&saving, progress);
    }
    msy_cstore_reader_free(saving.reader);
    return status;
}

meshsync_status msy_cstore_check(struct msy_cstore *store, const struct msy_content_root *root,
                                 const struct msy_cstore_progress *progress)
{
    return save_nowhere(store, root, (struct read_saving){.is_clone = true}, false, progress);
}

meshsync_status msy_cs_check_local(struct msy_cstore *store, const struct msy_content_root *root,
                                   const struct msy_cstore_progress *progress)
{
    return save_nowhere(store, root, (struct read_saving){.is_clone = true}, true, progress);
}

meshsync_status msy_cstore_cold_fetch(struct msy_cstore *store, const struct msy_content_root *root,
                                      const struct msy_cstore_progress *progress)
{
    return save_nowhere(store, root, (struct read_saving){.is_fetch = true}, false, progress);
}

static meshsync_status save_run(struct read_saving *saving,
                                const struct msy_cstore_progress *progress)
{
    struct msy_cstore_reader *reader = saving->reader;
    const struct msy_cstore_range all = {0, reader->root.size};
    const int fd = saving->out.fd;
    struct msy_cstore_stamp before = {0};
    struct msy_cstore_stamp after = {0};
    saving->has_holes =
        all.end > MSY_CHUNK_BYTES_MAX && msy_cs_stamp(fd, &before) && before.size == 0;
    const uint8_t *key = NULL;
    struct msy_cs_file source = {.fd = saving->has_holes ? read_open_whole(reader, all, &key) : -1};
    saving->is_clone = source.fd >= 0 && key == NULL && msy_cs_stamp(source.fd, &before) &&
                       before.size == all.end && msy_cs_reflink(source.fd, fd);
    meshsync_status status = save_all(saving, progress);
    if (status == MESHSYNC_OK && saving->is_clone) {
        if (reader->span.damaged_bytes == 0 && msy_cs_stamp(source.fd, &after) &&
            memcmp(&before, &after, sizeof after) == 0) {
            (void)lseek(fd, 0, SEEK_END); /* As after writing. */
        } else { /* Another copy than the cloned one passed verification. */
            saving->is_clone = false;
            saving->result = msy_cs_file_resize(&saving->out, 0);
            status = saving->result == 0 ? save_all(saving, progress) : MESHSYNC_E_IO;
        }
    }
    msy_cs_file_close(&source);
    return status;
}

meshsync_status msy_cstore_save(struct msy_cstore *store, const struct msy_content_root *root,
                                int fd, const struct msy_cstore_progress *progress,
                                meshsync_error *error)
{
    struct read_saving saving = {.out = {.fd = fd}};
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    meshsync_status status = msy_cstore_reader_new(store, root, &saving.reader);
    status = status == MESHSYNC_OK ? save_run(&saving, progress) : status;
    msy_cstore_reader_free(saving.reader);
    msy_thread_unguard(&guard);
    if (saving.result != 0) {
        return msy_fail_errno(error,
                              status == MESHSYNC_E_STORE_FULL ? MESHSYNC_E_DISK_FULL : status,
                              saving.result, "cannot write the file");
    }
    /* A caller that has ended a wait for the cold tier has its own message. */
    return error != NULL && error->status == status && progress != NULL && progress->stalled != NULL
               ? status
               : msy_cs_explain(store, status, error);
}
