/* SPDX-License-Identifier: Apache-2.0 */
/* Stores, reads, counts and frees the pieces of split contents. */
#include "content_store/pieces.h"

/* Stored as varints. A piece counts as evictable while no firm content refers to it. */
struct pieces_counts {
    uint64_t length, references, firm;
};

struct msy_cs_piece msy_cs_segment_piece(const struct msy_cs_segment *segment, size_t index)
{
    const uint8_t *at = segment->pieces[index] + MSY_CONTENT_ID_BYTES;
    struct msy_cs_piece piece = {.file = msy_get_be64(at),
                                 .offset = msy_get_be32(at + 8),
                                 .length = msy_get_be32(at + 12),
                                 .repeats = msy_get_be64(at + 16)};
    memcpy(piece.hash, segment->pieces[index], sizeof piece.hash);
    return piece;
}

void msy_cs_segment_append(struct msy_cs_segment *segment, const struct msy_cs_piece *piece)
{
    uint8_t *at = segment->pieces[segment->count++];
    memcpy(at, piece->hash, sizeof piece->hash);
    at += sizeof piece->hash;
    msy_put_be64(at, piece->file);
    msy_put_be32(at + 8, piece->offset);
    msy_put_be32(at + 12, piece->length);
    msy_put_be64(at + 16, piece->repeats);
}

uint64_t msy_cs_segment_end(const struct msy_cs_segment *segment)
{
    uint64_t end = msy_get_be64(segment->first);
    for (size_t i = 0; i < segment->count; i++) {
        const struct msy_cs_piece piece = msy_cs_segment_piece(segment, i);
        end += piece.length * piece.repeats;
    }
    return end;
}

uint32_t msy_cs_segment_crc(const struct msy_cs_segment *segment)
{
    return msy_crc32c(0, (const uint8_t *)segment + sizeof segment->crc,
                      sizeof *segment - sizeof segment->crc);
}

struct msy_cs_piece msy_cs_segment_head(uint64_t file)
{
    return (struct msy_cs_piece){.file = file, .length = sizeof(struct msy_cs_segment)};
}

uint32_t msy_cs_piece_end(const struct msy_cs_piece *piece)
{
    const uint8_t any_key = 0;
    return piece->offset + (uint32_t)msy_cs_region_bytes(&any_key, piece->length);
}

/* ---- Bytes ---- */

static struct msy_cs_region pieces_region(const struct msy_cstore *store,
                                          const struct msy_cs_piece *piece,
                                          const struct msy_cs_file *file)
{
    return (struct msy_cs_region){.file = file,
                                  .base = piece->offset,
                                  .size = piece->length,
                                  .key = store->key,
                                  .alloc = store->options.alloc,
                                  .is_new = true};
}

int msy_cs_piece_read(const struct msy_cstore *store, const struct msy_cs_piece *piece,
                      uint64_t skip, void *buffer, size_t len)
{
    struct msy_cs_file file;
    if (piece->file == 0) {
        memset(buffer, 0, len);
        return 0;
    }
    int result = msy_cs_file_open(&store->disk, piece->file, MSY_CS_READ, &file);
    const struct msy_cs_region region = pieces_region(store, piece, &file);
    result = result == 0 ? msy_cs_region_read(&region, skip, buffer, len) : result;
    msy_cs_file_close(&file);
    return result == ENOENT || result == MSY_CS_EFORGED ? ENODATA : result;
}

int msy_cs_piece_write(const struct msy_cstore *store, const struct msy_cs_piece *piece,
                       const void *data)
{
    struct msy_cs_file file;
    int result = msy_cs_file_open(&store->disk, piece->file, MSY_CS_WRITE, &file);
    if (result == ENOENT) {
        result = msy_cs_file_open(&store->disk, piece->file, MSY_CS_CREATE, &file);
    }
    const struct msy_cs_region region = pieces_region(store, piece, &file);
    result = result == 0 ? msy_cs_region_write(&region, 0, msy_bytes(data, piece->length)) : result;
    msy_cs_file_close(&file);
    return result;
}

meshsync_bytes msy_cs_key_rooted(struct msy_cs_key *key, enum msy_cs_table table,
                                 const struct msy_content_root *root)
{
    msy_cs_key_init(key, table);
    msy_cs_key_add_root(key, root);
    return msy_cs_bytes(key);
}

static meshsync_bytes pieces_segment_key(struct msy_cs_key *key,
                                         const struct msy_content_root *root, uint64_t end)
{
    (void)msy_cs_key_rooted(key, MSY_CS_SEGMENTS, root);
    msy_cs_key_add_number(key, end);
    return msy_cs_bytes(key);
}

const struct msy_cs_segment *msy_cs_segment_at(struct msy_cstore *store,
                                               const struct msy_content_root *root, uint64_t offset)
{
    struct msy_cs_key key;
    struct msy_store_row row = {.key = pieces_segment_key(&key, root, offset)};
    if (!msy_cs_next(store, msy_bytes(key.data, key.len - 8), &row)) {
        return NULL;
    }
    const struct msy_cs_segment *segment = (const struct msy_cs_segment *)row.value.data;
    const bool is_valid = row.value.len == sizeof *segment &&
                          segment->count <= MSY_CS_SEGMENT_PIECES &&
                          msy_cs_segment_end(segment) > offset;
    return msy_cs_check(store, is_valid ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT) ? segment : NULL;
}

/* Gets the piece at `offset`, and how many of its bytes precede that. */
static bool pieces_locate(struct msy_cstore *store, const struct msy_content_root *root,
                          uint64_t offset, struct msy_cs_piece *piece, uint64_t *skip)
{
    const struct msy_cs_segment *segment = msy_cs_segment_at(store, root, offset);
    *skip = segment != NULL ? offset - msy_get_be64(segment->first) : 0;
    for (size_t i = 0; segment != NULL && i < segment->count; i++) {
        *piece = msy_cs_segment_piece(segment, i);
        if (piece->length > 0 && *skip < piece->length * piece->repeats) {
            *skip %= piece->length;
            return true;
        }
        *skip -= piece->length * piece->repeats;
    }
    return false;
}

int msy_cs_pieces_read(struct msy_cstore *store, const struct msy_content_root *root,
                       uint64_t offset, uint8_t *buffer, size_t len)
{
    int result = 0;
    for (size_t done = 0; done < len && result == 0;) {
        struct msy_cs_piece piece = {.length = 0};
        uint64_t skip = 0;
        msy_cs_begin(store);
        const bool is_found = pieces_locate(store, root, offset + done, &piece, &skip);
        const meshsync_status status = msy_cs_end(store);
        if (!is_found) {
            return status == MESHSYNC_OK ? ESTALE : status == MESHSYNC_E_NO_MEMORY ? ENOMEM : EIO;
        }
        const size_t count = msy_cs_min(len - done, piece.length - skip);
        result = msy_cs_piece_read(store, &piece, skip, buffer + done, count);
        done += count;
    }
    return result;
}

static void pieces_overwrite(struct msy_cstore *store, const struct msy_cs_piece *piece,
                             const uint8_t *data)
{
    msy_cs_mark_dirty(store, piece->file);
    msy_cs_mark_dirty(store, 0);
    (void)msy_cs_check_errno(store, msy_cs_piece_write(store, piece, data));
}

void msy_cs_pieces_repair(struct msy_cstore *store, const struct msy_content_root *root,
                          struct msy_cstore_range range, meshsync_bytes chunks)
{
    struct msy_cs_piece piece = {.length = 0};
    uint8_t *buffer = msy_new(store->options.alloc, MSY_CHUNK_BYTES_MAX);
    for (uint64_t at = 0, skip = 0; at < chunks.len && buffer != NULL; at += piece.length) {
        if (!pieces_locate(store, root, range.first + at, &piece, &skip) || skip != 0 ||
            piece.length > msy_cs_min(chunks.len - at, MSY_CHUNK_BYTES_MAX)) {
            (void)msy_cs_check(store, MESHSYNC_E_STORE_CORRUPT);
            break;
        }
        /* Encrypting an intact piece again could tear it for the other versions. */
        if (msy_cs_piece_read(store, &piece, 0, buffer, piece.length) != 0 ||
            memcmp(buffer, chunks.data + at, piece.length) != 0) {
            pieces_overwrite(store, &piece, chunks.data + at);
        }
    }
    (void)msy_cs_check(store, buffer != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY);
    msy_free(store->options.alloc, buffer, MSY_CHUNK_BYTES_MAX);
}

/* ---- References ---- */

static meshsync_bytes pieces_key(struct msy_cs_key *key, const struct msy_cs_piece *piece)
{
    msy_cs_key_numbered(key, MSY_CS_PIECES, piece->file);
    msy_cs_key_add_number(key, piece->offset);
    return msy_cs_bytes(key);
}

static meshsync_bytes pieces_hash_key(struct msy_cs_key *key, const struct msy_cs_piece *piece)
{
    msy_cs_key_init(key, MSY_CS_PIECE_HASHES);
    msy_cs_key_add(key, piece->hash, sizeof piece->hash);
    return msy_cs_bytes(key);
}

static struct msy_cs_piece pieces_of_key(struct msy_cstore *store, meshsync_bytes key)
{
    struct pieces_counts counts;
    const uint8_t *place = msy_cs_tail(store, key, 16);
    if (!msy_cs_get_numbers(store, key, &counts, sizeof counts) ||
        counts.length > MSY_CHUNK_BYTES_MAX) {
        (void)msy_cs_check(store, MESHSYNC_E_STORE_CORRUPT);
    }
    return (struct msy_cs_piece){.file = msy_get_be64(place),
                                 .offset = (uint32_t)msy_get_be64(place + 8),
                                 .length = (uint32_t)counts.length};
}

bool msy_cs_piece_find(struct msy_cstore *store, struct msy_cs_piece *piece)
{
    struct msy_cs_key key;
    meshsync_bytes value;
    if (!msy_cs_get(store, pieces_hash_key(&key, piece), &value)) {
        return false;
    }
    const struct msy_cs_piece found = pieces_of_key(store, value);
    piece->file = found.file;
    piece->offset = found.offset;
    return msy_cs_ok(store);
}

bool msy_cs_piece_exists(struct msy_cstore *store, const struct msy_cs_piece *piece)
{
    struct msy_cs_key key;
    return msy_cs_get(store, pieces_key(&key, piece), NULL);
}

static void pieces_total(struct msy_cs_meta *meta, const struct pieces_counts *counts, int sign)
{
    const uint64_t bytes = counts->references > 0 ? (uint64_t)sign * counts->length : 0;
    meta->used_bytes += bytes;
    meta->evictable_bytes += counts->firm == 0 ? bytes : 0;
}

static void pieces_count(struct msy_cstore *store, const struct msy_cs_piece *piece, int references,
                         int firm)
{
    struct msy_cs_key place;
    struct msy_cs_key other;
    struct pieces_counts counts;
    meshsync_bytes found;
    const meshsync_bytes key = pieces_key(&place, piece);
    if (!msy_cs_get_numbers(store, key, &counts, sizeof counts) && piece->offset > 0) {
        msy_cs_put(store, pieces_hash_key(&other, piece), key);
    }
    pieces_total(&store->meta, &counts, -1);
    counts = (struct pieces_counts){piece->length, counts.references + (uint64_t)references,
                                    counts.firm + (uint64_t)firm};
    pieces_total(&store->meta, &counts, 1);
    if (counts.references > 0) {
        msy_cs_put_numbers(store, key, &counts, sizeof counts);
        return;
    }
    msy_cs_delete(store, key);
    if (msy_cs_get(store, pieces_hash_key(&other, piece), &found) && msy_bytes_equal(found, key)) {
        msy_cs_delete(store, msy_cs_bytes(&other));
    }
    msy_cs_key_numbered(&other, MSY_CS_UNSWEPT, piece->file);
    if (!msy_cs_get(store, msy_cs_bytes(&other), NULL)) {
        msy_cs_put(store, msy_cs_bytes(&other), msy_bytes(NULL, 0));
    }
    store->has_unswept = true;
}

static void pieces_count_segment(struct msy_cstore *store, const struct msy_cs_segment *segment,
                                 int references, int firm)
{
    const struct msy_cs_piece head = msy_cs_segment_head(msy_get_be64(segment->file));
    pieces_count(store, &head, references, firm);
    for (size_t i = 0; i < segment->count; i++) {
        const struct msy_cs_piece piece = msy_cs_segment_piece(segment, i);
        if (piece.file != 0) {
            pieces_count(store, &piece, references, firm);
        }
    }
}

struct msy_cs_split msy_cs_split_get(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_key key;
    struct msy_cs_split split;
    (void)msy_cs_get_numbers(store, msy_cs_key_rooted(&key, MSY_CS_SPLITS, root), &split,
                             sizeof split);
    return split;
}

void msy_cs_segment_add(struct msy_cstore *store, const struct msy_cs_segment *segment)
{
    struct msy_content_root root;
    struct msy_cs_key key;
    msy_cs_root_decode(segment->root, &root);
    struct msy_cs_split split = msy_cs_split_get(store, &root);
    split.bytes = msy_cs_segment_end(segment);
    pieces_count_segment(store, segment, 1, (int)split.is_firm);
    msy_cs_put(store, pieces_segment_key(&key, &root, split.bytes),
               msy_bytes(segment, sizeof *segment));
    msy_cs_put_numbers(store, msy_cs_key_rooted(&key, MSY_CS_SPLITS, &root), &split, sizeof split);
}

static void pieces_count_all(struct msy_cstore *store, const struct msy_content_root *root,
                             int references, int firm)
{
    for (const struct msy_cs_segment *segment = msy_cs_segment_at(store, root, 0); segment != NULL;
         segment = msy_cs_segment_at(store, root, msy_cs_segment_end(segment))) {
        pieces_count_segment(store, segment, references, firm);
    }
}

void msy_cs_pieces_set_firm(struct msy_cstore *store, const struct msy_content_root *root,
                            bool is_firm)
{
    struct msy_cs_key key;
    struct msy_cs_split split = msy_cs_split_get(store, root);
    if (split.bytes > 0 && (split.is_firm != 0) != is_firm) {
        split.is_firm = is_firm;
        pieces_count_all(store, root, 0, is_firm ? 1 : -1);
        msy_cs_put_numbers(store, msy_cs_key_rooted(&key, MSY_CS_SPLITS, root), &split,
                           sizeof split);
    }
}

void msy_cs_pieces_release(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_key key;
    pieces_count_all(store, root, -1, -(int)msy_cs_split_get(store, root).is_firm);
    msy_cs_delete_all(store, msy_cs_key_rooted(&key, MSY_CS_SEGMENTS, root));
    msy_cs_delete(store, msy_cs_key_rooted(&key, MSY_CS_SPLITS, root));
}

void msy_cs_piece_convert(const struct msy_cstore *from, struct msy_cstore *to, meshsync_bytes key)
{
    const struct msy_cs_piece piece = pieces_of_key(to, key);
    uint8_t *buffer = msy_new(to->options.alloc, MSY_CHUNK_BYTES_MAX);
    if (msy_cs_check(to, buffer != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY) && buffer != NULL) {
        const int result = msy_cs_piece_read(from, &piece, 0, buffer, piece.length);
        if (result == ENODATA || msy_cs_check_errno(to, result)) { /* Hashes reveal the damage. */
            pieces_overwrite(to, &piece, buffer);
        }
    }
    msy_free(to->options.alloc, buffer, MSY_CHUNK_BYTES_MAX);
}

/* Turns all but the referenced pieces of a file into holes. */
static void pieces_sweep_file(struct msy_cstore *store, uint64_t number)
{
    struct msy_cs_key prefix;
    struct msy_cs_file file;
    struct msy_cstore_range gap = {0};
    int result = msy_cs_file_open(&store->disk, number, MSY_CS_WRITE, &file);
    msy_cs_key_numbered(&prefix, MSY_CS_PIECES, number);
    for (struct msy_store_row row = {0};
         result == 0 && msy_cs_next(store, msy_cs_bytes(&prefix), &row);) {
        const struct msy_cs_piece piece = pieces_of_key(store, row.key);
        gap.end = piece.offset;
        result = gap.first < gap.end && msy_cs_ok(store) ? msy_cs_file_zero(&file, gap) : 0;
        gap.first = msy_cs_piece_end(&piece);
    }
    if (result == 0 && gap.first == 0) {
        (void)msy_cs_check(store, msy_buf_append_be64(&store->obsolete, number));
    } else if (result == 0 && msy_cs_ok(store)) {
        result = msy_cs_file_resize(&file, gap.first);
        msy_cs_mark_dirty(store, number);
    }
    msy_cs_file_close(&file);
    (void)msy_cs_check_errno(store, result == ENOENT ? 0 : result);
}

void msy_cs_pieces_sweep(struct msy_cstore *store)
{
    const uint8_t table = MSY_CS_UNSWEPT;
    for (struct msy_store_row row = {0};
         store->has_unswept && msy_cs_next(store, msy_bytes(&table, 1), &row);) {
        pieces_sweep_file(store, msy_get_be64(msy_cs_tail(store, row.key, 8)));
        msy_cs_delete(store, row.key);
    }
    store->has_unswept = store->has_unswept && !msy_cs_ok(store);
}
