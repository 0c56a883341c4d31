/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encrypts contents in blocks of a fixed size, so that any offset is found without an index. A
 * block is no larger than a chunk, and thus has parts of at most two. Each part is a *piece* with
 * its own nonce, so that storing a chunk never rewrites its durable neighbours:
 *
 *     [length of the front][front piece] ... [back piece][length of the back]
 *
 * The lengths are encrypted too, because chunk boundaries would identify a content.
 */
#include "content_store/region.h"

#include <sys/stat.h>
#include <unistd.h>

#include "content_store/index.h"
#include "fs/fs.h"
#include "secure/aead.h"
#include "secure/crypto.h"

enum {
    REGION_BLOCK_BYTES = MSY_CHUNK_BYTES_MIN,
    REGION_LENGTH_BYTES = MSY_AEAD_EXTRA_BYTES + 4,
    REGION_PIECE_EXTRA_BYTES = REGION_LENGTH_BYTES + MSY_AEAD_EXTRA_BYTES,
    REGION_BLOCK_EXTRA_BYTES = 2 * REGION_PIECE_EXTRA_BYTES,
    REGION_STRIDE_BYTES = REGION_BLOCK_BYTES + REGION_BLOCK_EXTRA_BYTES,
    REGION_CONTEXT_BYTES = 33
};
enum region_part { REGION_FRONT_LENGTH, REGION_BACK_LENGTH, REGION_FRONT, REGION_BACK };

/* Visits the blocks that a range overlaps. */
struct region_block {
    const struct msy_cs_region *region;
    struct msy_cstore_range rest;
    uint8_t *stored, *plain; /* Buffers for one block. */
    uint64_t at;             /* In the file. */
    size_t len;
    size_t first, end;  /* The part of the block that is in the range. */
    size_t front, back; /* Where the front piece ends, and where the back piece starts. */
    uint8_t context[REGION_CONTEXT_BYTES];
};

uint64_t msy_cs_region_bytes(const uint8_t *key, uint64_t size)
{
    const uint64_t blocks = (size + REGION_BLOCK_BYTES - 1) / REGION_BLOCK_BYTES;
    return key != NULL ? size + blocks * REGION_BLOCK_EXTRA_BYTES : size;
}

uint64_t msy_cs_region_size(const uint8_t *key, uint64_t bytes)
{
    const uint64_t rest = bytes % REGION_STRIDE_BYTES;
    return key != NULL ? bytes / REGION_STRIDE_BYTES * REGION_BLOCK_BYTES + rest -
                             msy_cs_min(rest, REGION_BLOCK_EXTRA_BYTES)
                       : bytes;
}

static void region_random(uint8_t *out, size_t len)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    entropy.fill(entropy.user, out, len);
}

static size_t block_buffer_bytes(const struct msy_cs_region *region)
{
    return msy_cs_min(region->size, REGION_BLOCK_BYTES) + REGION_BLOCK_EXTRA_BYTES;
}

static int block_init(struct region_block *block, const struct msy_cs_region *region,
                      uint64_t offset, uint64_t len)
{
    *block = (struct region_block){.region = region, .rest = {offset, offset + len}};
    if (offset > region->size || len > region->size - offset) {
        return EINVAL;
    }
    block->stored = msy_resize(region->alloc, NULL, 0, 2 * block_buffer_bytes(region));
    if (block->stored == NULL) {
        return ENOMEM;
    }
    block->plain = block->stored + block_buffer_bytes(region);
    return 0;
}

static void block_fini(struct region_block *block)
{
    msy_free(block->region->alloc, block->stored, 2 * block_buffer_bytes(block->region));
}

static bool block_next(struct region_block *block)
{
    const struct msy_cs_region *region = block->region;
    block->first = block->rest.first % REGION_BLOCK_BYTES;
    const uint64_t start = block->rest.first - block->first;
    block->at = region->base + msy_cs_region_bytes(region->key, start);
    block->len = msy_cs_min(region->size - start, REGION_BLOCK_BYTES);
    block->end = msy_cs_min(block->rest.end - start, block->len);
    block->rest.first = start + block->end;
    return block->first < block->end;
}

/* Returns where a boundary between two pieces is stored. */
static size_t block_place(const struct region_block *block, size_t offset)
{
    return offset + (offset > 0 ? REGION_PIECE_EXTRA_BYTES : 0) +
           (offset == block->len ? REGION_PIECE_EXTRA_BYTES : 0);
}

static size_t block_length_place(const struct region_block *block, enum region_part part)
{
    return part == REGION_FRONT_LENGTH ? 0 : block_place(block, block->len) - REGION_LENGTH_BYTES;
}

static meshsync_bytes block_context(struct region_block *block, enum region_part part)
{
    block->context[0] = (uint8_t)part;
    msy_put_be64(block->context + 1, block->region->file->number);
    msy_put_be64(block->context + 9, block->at);
    memcpy(block->context + 17, block->region->id, sizeof block->region->id);
    return msy_bytes(block->context, sizeof block->context);
}

static bool block_open(struct region_block *block, enum region_part part, size_t place,
                       uint8_t *out, size_t len)
{
    return msy_aead_open(out, msy_bytes(block->stored + place, len + MSY_AEAD_EXTRA_BYTES),
                         block_context(block, part), block->region->key);
}

static void block_seal(struct region_block *block, enum region_part part, size_t place,
                       meshsync_bytes bytes)
{
    msy_aead_seal(block->stored + place, bytes, block_context(block, part), block->region->key);
}

/* Returns the length of a piece, or 0 if there is none of at most `max` bytes. */
static size_t block_length(struct region_block *block, enum region_part part, size_t max)
{
    uint8_t len[4];
    const size_t place = block_length_place(block, part);
    return max > 0 && !msy_cs_is_zero(msy_bytes(block->stored + place, REGION_LENGTH_BYTES)) &&
                   block_open(block, part, place, len, sizeof len) && msy_get_be32(len) <= max
               ? msy_get_be32(len)
               : 0;
}

/* Reads stored bytes. On ENODATA, those beyond the end of the file are zeros. */
static int block_fetch(struct region_block *block, size_t place, size_t len)
{
    uint8_t *to = block->stored + place;
    memset(to, 0, len);
    return msy_cs_file_read(block->region->file, block->at + place, to, len);
}

/* Decrypts the pieces that overlap [first, end) to their offsets in `out`. */
static int block_load(struct region_block *block, uint8_t *out, size_t first, size_t end)
{
    const int result = block_fetch(block, 0, block_place(block, block->len));
    if (result != 0 && result != ENODATA) {
        return result;
    }
    block->front = block_length(block, REGION_FRONT_LENGTH, block->len);
    if (block->front > first &&
        !block_open(block, REGION_FRONT, REGION_LENGTH_BYTES, out, block->front)) {
        block->front = 0;
    }
    /* A front piece that was not opened may be the remains of an interrupted write. */
    const size_t taken = block->front > first ? block->front : 1;
    block->back = block->len - block_length(block, REGION_BACK_LENGTH, block->len - taken);
    if (block->back < end && !block_open(block, REGION_BACK, block_place(block, block->back),
                                         out + block->back, block->len - block->back)) {
        block->back = block->len;
    }
    first = msy_cs_max(first, block->front);
    end = msy_cs_min(end, block->back);
    if (first >= end) {
        return 0;
    }
    const size_t place = block_place(block, first);
    if (msy_cs_is_zero(msy_bytes(block->stored + place, block_place(block, end) - place))) {
        memset(out + first, 0, end - first);
        return result;
    }
    region_random(out + first, end - first); /* No chunk's hash can then match. */
    return MSY_CS_EFORGED;
}

int msy_cs_region_read(const struct msy_cs_region *region, uint64_t offset, void *buffer,
                       size_t len)
{
    struct region_block block;
    uint8_t *to = buffer;
    if (region->key == NULL) {
        return msy_cs_file_read(region->file, region->base + offset, buffer, len);
    }
    int result = block_init(&block, region, offset, len);
    while ((result == 0 || result == MSY_CS_EFORGED) && block_next(&block)) {
        const size_t count = block.end - block.first;
        const int loaded =
            block_load(&block, count == block.len ? to : block.plain, block.first, block.end);
        if (count < block.len && (loaded == 0 || loaded == MSY_CS_EFORGED)) {
            memcpy(to, block.plain + block.first, count);
        }
        result = loaded != 0 ? loaded : result;
        to += count;
    }
    block_fini(&block);
    return result;
}

/* Writes a piece that starts or ends its block. */
static int block_put(struct region_block *block, size_t first, meshsync_bytes bytes)
{
    const enum region_part part = first == 0 ? REGION_FRONT_LENGTH : REGION_BACK_LENGTH;
    const size_t place = block_place(block, first);
    const size_t end = block_place(block, first + bytes.len);
    uint8_t len[4];
    msy_put_be32(len, (uint32_t)bytes.len);
    block_seal(block, part, block_length_place(block, part), msy_bytes(len, sizeof len));
    block_seal(block, first == 0 ? REGION_FRONT : REGION_BACK,
               first == 0 ? REGION_LENGTH_BYTES : place, bytes);
    if (bytes.len == block->len) { /* Hides that there is no back piece. */
        region_random(block->stored + end - REGION_PIECE_EXTRA_BYTES, REGION_PIECE_EXTRA_BYTES);
    }
    return msy_cs_file_write(block->region->file, block->at + place,
                             msy_bytes(block->stored + place, end - place));
}

/* True if the range can be a piece beside the known ones. */
static bool block_has_room(const struct region_block *block)
{
    return (block->first == 0 || block->end == block->len) && block->front <= block->first &&
           block->back >= block->end;
}

/* Gets the bounds of the pieces without reading them. A read error counts as no piece, so that a
 * write can replace a bad sector. */
static void block_peek(struct region_block *block)
{
    block->front = 0;
    block->back = block->len;
    if (!block->region->is_new && block->end - block->first < block->len) {
        (void)block_fetch(block, 0, REGION_LENGTH_BYTES);
        (void)block_fetch(block, block_length_place(block, REGION_BACK_LENGTH),
                          REGION_LENGTH_BYTES);
        block->front = block_length(block, REGION_FRONT_LENGTH, block->len);
        block->back -= block_length(block, REGION_BACK_LENGTH, block->len);
    }
}

static int block_write(struct region_block *block, const uint8_t *data)
{
    const meshsync_bytes bytes = {data, block->end - block->first};
    block_peek(block);
    /* Pieces of the same bounds replace each other without being read. */
    if (block_has_room(block) || (block->front <= block->back &&
                                  ((block->first == 0 && block->front == block->end) ||
                                   (block->end == block->len && block->back == block->first)))) {
        return block_put(block, block->first, bytes);
    }
    const int result = block_load(block, block->plain, 0, block->len);
    if (result != 0 && result != ENODATA && result != MSY_CS_EFORGED) {
        return result;
    }
    if (block_has_room(block)) {
        return block_put(block, block->first, bytes);
    }
    if (result == 0 && memcmp(block->plain + block->first, data, bytes.len) == 0) {
        return 0;
    }
    if (result == MSY_CS_EFORGED && block->region->size == MSY_CS_UNBOUNDED) {
        return result; /* A spool has no hashes that would reveal the damage later. */
    }
    memcpy(block->plain + block->first, data, bytes.len);
    return block_put(block, 0, msy_bytes(block->plain, block->len));
}

int msy_cs_region_write(const struct msy_cs_region *region, uint64_t offset, meshsync_bytes bytes)
{
    struct region_block block;
    if (region->key == NULL || bytes.len == 0) {
        return msy_cs_file_write(region->file, region->base + offset, bytes);
    }
    int result = block_init(&block, region, offset, bytes.len);
    for (size_t done = 0; result == 0 && block_next(&block); done += block.end - block.first) {
        result = block_write(&block, bytes.data + done);
    }
    block_fini(&block);
    return result;
}

int msy_cs_region_zero(const struct msy_cs_region *region, struct msy_cstore_range range)
{
    int result = 0;
    if (region->key != NULL) { /* Only whole blocks become holes. */
        const size_t head = msy_cs_min(-range.first % REGION_BLOCK_BYTES, range.end - range.first);
        const size_t tail =
            msy_cs_min(range.end % REGION_BLOCK_BYTES, range.end - range.first - head);
        uint8_t *zeros = msy_new(region->alloc, REGION_BLOCK_BYTES);
        result = zeros != NULL ? msy_cs_region_write(region, range.first, msy_bytes(zeros, head))
                               : ENOMEM;
        range = (struct msy_cstore_range){range.first + head, range.end - tail};
        result =
            result == 0 ? msy_cs_region_write(region, range.end, msy_bytes(zeros, tail)) : result;
        msy_free(region->alloc, zeros, REGION_BLOCK_BYTES);
    }
    range.first = region->base + msy_cs_region_bytes(region->key, range.first);
    range.end = region->base + msy_cs_region_bytes(region->key, range.end);
    return result == 0 ? msy_cs_file_zero(region->file, range) : result;
}

uint64_t msy_cs_region_hole_end(const struct msy_cs_region *region, uint64_t offset)
{
    const int fd = region->file->fd;
    const uint64_t start = offset - (region->key != NULL ? offset % REGION_BLOCK_BYTES : 0);
    struct stat file;
    if (fd < 0 || msy_fs_stat(fd, &file) != 0) {
        return offset;
    }
    const off_t position = msy_fs_seek(fd, 0, SEEK_CUR); /* It may tell a client the progress. */
    off_t found = msy_fs_seek(fd, (off_t)msy_cs_region_bytes(region->key, start), SEEK_DATA);
    found = found < 0 && errno == ENXIO ? file.st_size : found;
    (void)msy_fs_seek(fd, position, SEEK_SET);
    return msy_cs_max(offset, found > 0 ? msy_cs_region_size(region->key, (uint64_t)found) : 0);
}
