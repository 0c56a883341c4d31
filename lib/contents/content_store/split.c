/* SPDX-License-Identifier: Apache-2.0 */
/* Splits old versions into shared pieces where that saves space. A content keeps its file until
 * its last segment is indexed, so the work can stop anywhere. */
#include "content_store/split.h"

#include "content_store/budget.h"
#include "content_store/pieces.h"
#include "content_store/uses.h"
#include "system/thread.h"

enum {
    /* Each append changes the last chunk, which is therefore cut into pieces of this size. */
    SPLIT_TAIL_BYTES = 8 << 10,
    SPLIT_SAMPLES = 32,
    SPLIT_SHARED_MIN = SPLIT_SAMPLES / 4, /* Less is not worth a copy. */
    SPLIT_LOOKS_MAX = 64                  /* Candidates that one call examines. */
};

struct split_job {
    struct msy_cstore *store;
    struct msy_content_root root;
    struct msy_cstore_tree tree;
    struct msy_cstore_reader *reader;
    struct msy_cs_piece samples[SPLIT_SAMPLES];
    struct msy_cs_segment segment;
    struct msy_cs_piece last; /* The latest one in the new file. */
    uint8_t chunk[MSY_CHUNK_BYTES_MAX], stored[MSY_CHUNK_BYTES_MAX];
};

/* ---- Choosing, by hashes alone ---- */

static size_t split_relatives(struct msy_cstore *store, const struct msy_content_root *root,
                              struct msy_content_root relatives[MSY_CS_RELATIVES_MAX])
{
    size_t count = 0;
    for (size_t i = 0, all = msy_cs_relatives(store, root, relatives); i < all; i++) {
        struct msy_cs_record record;
        msy_cs_load(store, &relatives[i], &record);
        if (msy_cs_may_split(&record.is, record.root.size)) {
            relatives[count++] = record.root;
        }
    }
    return count;
}

static bool split_resembles(struct split_job *job, const struct msy_content_root *other)
{
    struct msy_cstore_tree tree;
    struct msy_tree_item item;
    bool is_shared[SPLIT_SAMPLES] = {false};
    size_t count = 0;
    msy_cstore_tree_init(&tree, job->store, other);
    for (uint64_t at = 0;
         count < SPLIT_SHARED_MIN && msy_tree_find(&tree.cursor, at, 0, &item) == MESHSYNC_OK;
         at = item.offset + item.root.size * item.repeats) {
        for (size_t i = 0; i < SPLIT_SAMPLES; i++) {
            if (!is_shared[i] &&
                memcmp(job->samples[i].hash, item.root.id, sizeof item.root.id) == 0) {
                is_shared[i] = true;
                count++;
            }
        }
    }
    msy_tree_cursor_fini(&tree.cursor);
    return count >= SPLIT_SHARED_MIN;
}

/* Returns E_NOT_FOUND unless the content resembles the stored pieces, or a version that can be
 * split too. */
static meshsync_status split_choose(struct split_job *job)
{
    struct msy_cstore *store = job->store;
    struct msy_content_root relatives[MSY_CS_RELATIVES_MAX];
    size_t shared = 0;
    for (size_t i = 0; i < SPLIT_SAMPLES; i++) {
        struct msy_tree_item item;
        const meshsync_status status =
            msy_tree_find(&job->tree.cursor, job->root.size / SPLIT_SAMPLES * i, 0, &item);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memcpy(job->samples[i].hash, item.root.id, sizeof item.root.id);
    }
    msy_cs_begin(store);
    for (size_t i = 0; i < SPLIT_SAMPLES; i++) {
        shared += msy_cs_piece_find(store, &job->samples[i]);
    }
    const size_t count = split_relatives(store, &job->root, relatives);
    const meshsync_status status = msy_cs_end(store);
    for (size_t i = 0; i < count && status == MESHSYNC_OK && shared < SPLIT_SHARED_MIN; i++) {
        shared = split_resembles(job, &relatives[i]) ? SPLIT_SAMPLES : shared;
    }
    return status == MESHSYNC_OK && shared < SPLIT_SHARED_MIN ? MESHSYNC_E_NOT_FOUND : status;
}

/* ---- Writing a segment ---- */

/* Adds a piece to the segment, and writes it unless an intact one is stored. */
static meshsync_status split_piece(struct split_job *job, struct msy_cs_piece piece,
                                   const uint8_t *data)
{
    struct msy_cstore *store = job->store;
    if (msy_cs_is_zero(msy_bytes(data, piece.length))) {
        msy_cs_segment_append(&job->segment, &piece);
        return MESHSYNC_OK;
    }
    msy_cs_begin(store);
    const bool is_found = msy_cs_piece_find(store, &piece);
    meshsync_status status = msy_cs_end(store);
    if (status == MESHSYNC_OK &&
        (!is_found || msy_cs_piece_read(store, &piece, 0, job->stored, piece.length) != 0 ||
         memcmp(job->stored, data, piece.length) != 0)) {
        piece.file = job->last.file;
        piece.offset = msy_cs_piece_end(&job->last);
        job->last = piece;
        msy_cs_begin(store);
        const bool fits = msy_cs_has_room(store, piece.length, msy_cs_piece_end(&piece));
        (void)msy_cs_end(store);
        status = msy_cs_status(fits ? msy_cs_piece_write(store, &piece, data) : ENOSPC);
    }
    msy_cs_segment_append(&job->segment, &piece);
    return status;
}

/* Adds the chunk at *offset and advances, or returns E_END if the segment is finished. */
static meshsync_status split_chunk(struct split_job *job, uint64_t *offset)
{
    struct msy_cs_segment *segment = &job->segment;
    struct msy_tree_item item;
    size_t len = 0;
    meshsync_status status = msy_tree_find(&job->tree.cursor, *offset, 0, &item);
    if (status != MESHSYNC_OK || item.root.size > sizeof job->chunk) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_NOT_FOUND;
    }
    const bool is_tail = *offset + item.root.size == job->root.size;
    const size_t step = is_tail ? SPLIT_TAIL_BYTES : MSY_CHUNK_BYTES_MAX;
    if (segment->count + (item.root.size + step - 1) / step > MSY_CS_SEGMENT_PIECES) {
        return MESHSYNC_E_END;
    }
    status = msy_cstore_read(job->reader, *offset, job->chunk, item.root.size, &len);
    for (size_t at = 0; at < len && status == MESHSYNC_OK; at += step) {
        const meshsync_bytes bytes = {job->chunk + at, msy_cs_min(step, len - at)};
        struct msy_cs_piece piece = {.length = (uint32_t)bytes.len, .repeats = item.repeats};
        memcpy(is_tail ? segment->tail : piece.hash, item.root.id, sizeof item.root.id);
        if (is_tail) {
            msy_chunks_hash(&bytes, 1, &piece.hash);
            segment->tail_count++;
        }
        status = split_piece(job, piece, bytes.data);
    }
    *offset += item.root.size * item.repeats;
    return status;
}

static meshsync_status split_publish(struct split_job *job)
{
    struct msy_cstore *store = job->store;
    const struct msy_cs_segment *segment = &job->segment;
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, &job->root, &record);
    bool is_current = msy_cs_may_split(&record.is, job->root.size) &&
                      msy_cs_split_get(store, &job->root).bytes == msy_get_be64(segment->first);
    for (size_t i = 0; i < segment->count; i++) {
        const struct msy_cs_piece piece = msy_cs_segment_piece(segment, i);
        is_current &=
            piece.file == 0 || piece.file == job->last.file || msy_cs_piece_exists(store, &piece);
    }
    (void)msy_cs_check(store, is_current ? MESHSYNC_OK : MESHSYNC_E_BUSY);
    msy_cs_segment_add(store, segment);
    msy_cs_mark_dirty(store, job->last.file);
    msy_cs_mark_dirty(store, 0);
    store->unsynced_bytes += job->last.offset;
    record.is.flags |= MSY_CS_HAS_PIECES;
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

static meshsync_status split_write(struct split_job *job, uint64_t offset)
{
    struct msy_cstore *store = job->store;
    struct msy_cs_segment *segment = &job->segment;
    msy_cs_begin(store);
    const struct msy_cs_piece head = msy_cs_segment_head(MSY_CS_PART | 2 * ++store->meta.counter);
    (void)msy_cs_end(store);
    job->last = head;
    msy_cs_root_encode(&job->root, segment->root);
    msy_put_be64(segment->file, head.file);
    msy_put_be64(segment->first, offset);
    meshsync_status status = msy_cstore_reader_new(store, &job->root, &job->reader);
    if (status == MESHSYNC_OK) {
        msy_cstore_reader_await(job->reader, NULL);
    }
    while (status == MESHSYNC_OK) {
        status = split_chunk(job, &offset);
    }
    msy_cstore_reader_free(job->reader);
    msy_put_be32(segment->crc, msy_cs_segment_crc(segment));
    if (status == MESHSYNC_E_END) {
        status = msy_cs_status(msy_cs_piece_write(store, &head, segment));
    }
    status = status == MESHSYNC_OK ? split_publish(job) : status;
    if (status != MESHSYNC_OK) {
        (void)msy_cs_disk_unlink(&store->disk, head.file); /* Otherwise at the next opening. */
    }
    return status;
}

static meshsync_status split_segment(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint64_t offset)
{
    struct split_job *job = msy_new(store->options.alloc, sizeof *job);
    struct msy_thread_guard guard;
    if (job == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    job->store = store;
    job->root = *root;
    msy_cstore_tree_init(&job->tree, store, root);
    msy_thread_guard_files(&guard);
    meshsync_status status = offset == 0 ? split_choose(job) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? split_write(job, offset) : status;
    msy_thread_unguard(&guard);
    msy_tree_cursor_fini(&job->tree.cursor);
    msy_free(store->options.alloc, job, sizeof *job);
    return status;
}

/* ---- The candidates ---- */

/* Ends the work on a candidate: it gives up either its file or its unfinished pieces. */
static meshsync_status split_finish(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    struct msy_cs_key key;
    /* If a sync of the pieces fails, the file must still be there. */
    msy_cs_begin(store);
    const bool has_all = msy_cs_split_get(store, root).bytes == root->size;
    (void)msy_cs_end(store);
    const meshsync_status synced = has_all ? msy_cs_sync_data(store) : MESHSYNC_OK;
    msy_cs_begin_update(store);
    (void)msy_cs_check(store, synced);
    msy_cs_load(store, root, &record);
    if (msy_cs_may_split(&record.is, root->size) &&
        msy_cs_split_get(store, root).bytes == root->size) {
        /* A program may have been given the path of the file. */
        if (record.is.file != 0 &&
            msy_cs_check(store, msy_cs_is_held(store, root) ? MESHSYNC_E_BUSY : MESHSYNC_OK)) {
            msy_cs_detach(store, &record);
        }
        store->has_split_packed |= root->size <= MSY_CSTORE_PACKED_BYTES_MAX;
        (void)msy_cs_range_set(store, &record, (struct msy_cstore_range){0, root->size}, true);
        record.is.flags = (record.is.flags | MSY_CS_SPLIT) & ~(uint64_t)MSY_CS_DAMAGED;
        struct msy_content_root relatives[MSY_CS_RELATIVES_MAX];
        for (size_t i = split_relatives(store, root, relatives); i-- > 0;) {
            msy_cs_propose_split(store, &relatives[i]);
        }
        store->splits += msy_cs_ok(store);
    } else if (!msy_cs_is_split(&record.is)) {
        msy_cs_drop_pieces(store, &record);
    }
    msy_cs_save(store, &record);
    msy_cs_delete(store, msy_cs_key_rooted(&key, MSY_CS_CANDIDATES, root));
    return msy_cs_end(store);
}

/* Loads the content after record->root in a table that is keyed by roots. */
static bool split_next(struct msy_cstore *store, enum msy_cs_table table,
                       struct msy_cs_record *record)
{
    struct msy_cs_key key;
    struct msy_content_root root;
    struct msy_store_row row = {.key = msy_cs_key_rooted(&key, table, &record->root)};
    if (!msy_cs_next(store, msy_bytes(key.data, 1), &row)) {
        return false;
    }
    msy_cs_tail_root(store, row.key, &root);
    msy_cs_load(store, &root, record);
    return msy_cs_ok(store);
}

/* Small versions have passed through packs, where they would still take their whole size. */
static meshsync_status split_compact(struct msy_cstore *store)
{
    const meshsync_status status =
        store->has_split_packed ? msy_cstore_compact(store, false) : MESHSYNC_E_END;
    store->has_split_packed = status == MESHSYNC_OK;
    return status == MESHSYNC_E_STORE_FULL ? MESHSYNC_E_END : status;
}

meshsync_status msy_cstore_split(struct msy_cstore *store, struct msy_content_root *finished)
{
    struct msy_cs_record record = {.root = {.size = 0}};
    bool is_busy = false;
    memset(finished, 0, sizeof *finished);
    for (int looks = 0; looks < SPLIT_LOOKS_MAX;) {
        const struct msy_content_root *root = &record.root;
        msy_cs_begin(store);
        (void)msy_cs_check(store, split_next(store, MSY_CS_CANDIDATES, &record) ? MESHSYNC_OK
                                                                                : MESHSYNC_E_END);
        const bool may = !store->writes_patches && msy_cs_may_split(&record.is, root->size);
        const uint64_t offset = msy_cs_split_get(store, root).bytes;
        meshsync_status status = msy_cs_end(store);
        if (status != MESHSYNC_OK) {
            status = status == MESHSYNC_E_END ? split_compact(store) : status;
            return status == MESHSYNC_E_END && is_busy ? MESHSYNC_E_BUSY : status;
        }
        if (may && offset < root->size) {
            status = split_segment(store, root, offset);
            if (status == MESHSYNC_OK || status == MESHSYNC_E_BUSY) {
                return status;
            }
        }
        /* After a failure the version stays whole, until a similar one proposes it again. */
        status = split_finish(store, root);
        if (status == MESHSYNC_OK && may && offset == root->size) {
            *finished = *root;
        }
        if (finished->size > 0 || (status != MESHSYNC_OK && status != MESHSYNC_E_BUSY)) {
            return status;
        }
        is_busy |= status == MESHSYNC_E_BUSY;
        looks += status == MESHSYNC_OK;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_mark(struct msy_cstore *store, const struct msy_content_root *root,
                                enum msy_cstore_mark mark)
{
    struct msy_cs_record record;
    if (root->size < MSY_CSTORE_SPLIT_BYTES_MIN) {
        return MESHSYNC_OK;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (mark == MSY_CSTORE_NOT_OLD) {
        record.is.flags &= ~(uint64_t)MSY_CS_OLD;
    } else if (msy_cs_is_complete(&record)) {
        record.is.flags |= mark == MSY_CSTORE_OLD ? MSY_CS_OLD : MSY_CS_SNAPSHOT;
        msy_cs_refresh(store, &record);
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

/* ---- Recovery ---- */

/* A sweep resizes the files that pieces name, so a checksum is not enough. */
static bool split_is_sound(const struct msy_cs_segment *segment, uint64_t size)
{
    struct msy_cs_piece last = msy_cs_segment_head(msy_get_be64(segment->file));
    uint64_t at = msy_get_be64(segment->first);
    if (segment->count == 0 || segment->count > MSY_CS_SEGMENT_PIECES ||
        segment->tail_count > segment->count || size > MSY_CONTENT_BYTES_MAX || at > size) {
        return false;
    }
    for (size_t i = 0; i < segment->count; i++) {
        const struct msy_cs_piece piece = msy_cs_segment_piece(segment, i);
        if (piece.length == 0 || piece.length > MSY_CHUNK_BYTES_MAX || piece.repeats == 0 ||
            piece.repeats > (size - at) / piece.length ||
            (piece.file != 0 && (piece.file & MSY_CS_PART) == 0) ||
            (piece.file == last.file && piece.offset != msy_cs_piece_end(&last))) {
            return false;
        }
        last = piece.file == last.file ? piece : last;
        at += piece.length * piece.repeats;
    }
    return true;
}

meshsync_status msy_cs_adopt_part(struct msy_cstore *store, uint64_t number)
{
    const struct msy_cs_piece head = msy_cs_segment_head(number);
    struct msy_cs_segment *segment = msy_new(store->options.alloc, sizeof *segment);
    struct msy_content_root root;
    struct msy_cs_key key;
    if (segment == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const int result = msy_cs_piece_read(store, &head, 0, segment, sizeof *segment);
    msy_cs_root_decode(segment->root, &root);
    msy_cs_begin_update(store);
    store->meta.counter = msy_cs_max(store->meta.counter, (number & ~MSY_CS_PART) / 2);
    if (result != ENODATA && msy_cs_check_errno(store, result) &&
        msy_get_be32(segment->crc) == msy_cs_segment_crc(segment) &&
        msy_get_be64(segment->file) == number && split_is_sound(segment, root.size) &&
        msy_cs_split_get(store, &root).bytes == msy_get_be64(segment->first)) {
        msy_cs_segment_add(store, segment);
    }
    /* Later segments may refer to this file, so nothing is swept before all are adopted. */
    msy_cs_key_numbered(&key, MSY_CS_UNSWEPT, number);
    msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(NULL, 0));
    msy_free(store->options.alloc, segment, sizeof *segment);
    return msy_cs_end(store);
}

struct split_lists {
    struct msy_cstore *store;
    struct msy_cs_record *record;
};

static meshsync_status split_put_node(void *user, const struct msy_content_root *root,
                                      meshsync_bytes node)
{
    const struct split_lists *lists = user;
    struct msy_cs_key key;
    msy_cs_key_numbered(&key, MSY_CS_LISTS, lists->record->is.lists);
    msy_cs_key_add(&key, root->id, sizeof root->id);
    msy_cs_put(lists->store, msy_cs_bytes(&key), node);
    lists->record->is.list_bytes += node.len;
    return lists->store->status;
}

/* Builds a content's lists from its segments, and makes it readable if they match its root. */
static void split_adopt(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct split_lists lists = {store, record};
    struct msy_tree_builder builder;
    struct msy_content_root root = {.size = 0};
    const struct msy_cs_segment *segment;
    uint64_t at = 0;
    msy_tree_builder_init(&builder, store->options.alloc);
    builder.emit = split_put_node;
    builder.user = &lists;
    record->is.lists = ++store->meta.counter;
    while ((segment = msy_cs_segment_at(store, &record->root, at)) != NULL) {
        for (size_t i = 0; i < segment->count && at < record->root.size && msy_cs_ok(store); i++) {
            const struct msy_cs_piece piece = msy_cs_segment_piece(segment, i);
            const bool is_tail = i + segment->tail_count == segment->count;
            struct msy_list_entry chunk = {.length =
                                               is_tail ? record->root.size - at : piece.length,
                                           .repeats = piece.repeats};
            memcpy(chunk.hash, is_tail ? segment->tail : piece.hash, sizeof chunk.hash);
            (void)msy_cs_check(store, msy_tree_builder_add(&builder, &chunk));
            at += chunk.length * chunk.repeats;
        }
    }
    if (msy_cs_ok(store) && msy_cs_check(store, msy_tree_builder_finish(&builder, &root)) &&
        msy_cs_root_equal(&root, &record->root)) {
        record->is.flags |=
            (uint64_t)(MSY_CS_SPLIT | MSY_CS_HAS_PIECES) | MSY_CSTORE_KEEP | MSY_CSTORE_OWN_COPY;
        record->is.stored_bytes = root.size;
        msy_cs_refresh(store, record);
    } else {
        msy_cs_drop_lists(store, record);
    }
    msy_tree_builder_fini(&builder);
}

meshsync_status msy_cs_recover_splits(struct msy_cstore *store, bool is_rebuilt)
{
    const uint8_t unswept = MSY_CS_UNSWEPT;
    struct msy_cs_record record = {.root = {.size = 0}};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        struct msy_store_row row = {0};
        msy_cs_begin_update(store);
        store->has_unswept |= msy_cs_next(store, msy_bytes(&unswept, 1), &row);
        if (msy_cs_check(store, split_next(store, MSY_CS_SPLITS, &record) ? MESHSYNC_OK
                                                                          : MESHSYNC_E_END)) {
            if (is_rebuilt && record.is.file == 0 &&
                msy_cs_split_get(store, &record.root).bytes == record.root.size) {
                split_adopt(store, &record);
            }
            /* It is unfinished, or release 0.3 has dropped, erased or fetched it. */
            if (!msy_cs_is_split(&record.is)) {
                record.is.flags |= MSY_CS_HAS_PIECES;
                msy_cs_drop_pieces(store, &record);
            }
            msy_cs_save(store, &record);
        }
        status = msy_cs_end(store);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

void msy_cs_abandon_splits(struct msy_cstore *store)
{
    struct msy_cs_record record = {.root = {.size = 0}};
    while (split_next(store, MSY_CS_CANDIDATES, &record)) {
        if (!msy_cs_is_split(&record.is)) {
            msy_cs_drop_pieces(store, &record);
            msy_cs_save(store, &record);
        }
    }
}
