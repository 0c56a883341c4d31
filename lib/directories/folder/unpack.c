/* SPDX-License-Identifier: Apache-2.0 */
/* Searches nested data in one pass, through a stack of layers that each decode the one below. */
#include "folder/unpack.h"

#include <stdlib.h>
#include <sys/stat.h>
#define ZSTD_STATIC_LINKING_ONLY /* For the node's allocator. */
#include <zstd.h>
#include <zstd_errors.h>

#include "folder/decoder.h"
#include "folder/inflate.h"
#include "fs/fs.h"
#include "secure/crypto.h"

enum { UNPACK_LAYERS_MAX = 16 }; /* Only a bomb is compressed more often. */
/* The bytes that all layers may produce. One zstd frame expands by less than this ratio, so only
 * data that was compressed twice, or bzip2 of little but one byte, can reach the limit. */
enum { UNPACK_RATIO_MAX = 1 << 16, UNPACK_FREE_BYTES = 256 << 20 };
enum { UNPACK_LAYER_COST_BYTES = 4096, UNPACK_TICK_BYTES = 1 << 20 };
/* In data that is no archive. Opening each page of a Parquet file would decompress most of it. */
enum { UNPACK_STREAMS_MAX = 8 };
/* A decoder reads past the end of a stream that is cut off or was matched by chance, so the search
 * resumes this far before the last byte that it borrowed. */
enum { UNPACK_REWIND_BYTES = 128 << 10, UNPACK_PIECE_BYTES_MAX = 4096 };
enum { UNPACK_STEP_BYTES_MAX = MSY_INFLATE_STEP_BYTES_MAX, UNPACK_LANES = 16 };
/* The most that one step adds to a buffer, with the zeros that the last vectors cover. */
enum { UNPACK_ROOM_BYTES = UNPACK_STEP_BYTES_MAX + MSY_INFLATE_MATCH_BYTES_MAX + 2 * UNPACK_LANES };
enum { UNPACK_BUFFER_BYTES = UNPACK_REWIND_BYTES + 4 * UNPACK_ROOM_BYTES };

enum { TAR_BLOCK_BYTES = 512, TAR_CHECKSUM_AT = 148, TAR_CHECKSUM_BYTES = 8 };
enum {
    ZIP_HEADER_BYTES = 30,
    ZIP_FLAGS_AT = 6,
    ZIP_METHOD_AT = 8,
    ZIP_NAME_LEN_AT = 26,
    ZIP_EXTRA_LEN_AT = 28,
    ZIP_IS_ENCRYPTED = 1,
    ZIP_DEFLATE = 8,
    ZIP_DEFLATE64 = 9, /* The same up to the first very long or distant match. */
    ZIP_LZMA = 14,
    ZIP_METHOD_MAX = 99
};

enum { UNPACK_FORMATS = 6, UNPACK_MAGICS = UNPACK_FORMATS + MSY_UNPACK_MAGICS };
typedef uint8_t unpack_lanes __attribute__((vector_size(UNPACK_LANES)));

/* The file, or a decoded stream. Offsets count from its first byte. */
struct unpack_layer {
    struct unpack_search *search;
    size_t (*produce)(struct unpack_layer *layer, uint8_t *out);
    uint8_t *buffer;
    uint64_t base, at, end; /* Of the buffer, of the search, and of the buffer's last byte + 1. */
    uint64_t limit;         /* Where the search ends, unless the layer is an archive. */
    size_t step;
    uint32_t streams;
    bool is_archive, has_ended;
    uint64_t input_at; /* The next byte of the layer below that the decoder gets. */
    struct msy_inflate *inflate;
    struct msy_decoder *decoder;
    ZSTD_DStream *zstd;
    ZSTD_inBuffer zstd_input;
};

struct unpack_search {
    const struct msy_unpack *unpack;
    int file;
    meshsync_status status;
    uint64_t done_bytes, done_bytes_max;
    uint32_t count;
    struct unpack_layer layers[UNPACK_LAYERS_MAX];
};

static uint64_t unpack_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint32_t unpack_le16(const uint8_t *in)
{
    return in[0] | (uint32_t)in[1] << 8;
}

static void unpack_fail(struct unpack_search *search, meshsync_status status)
{
    search->status = search->status == MESHSYNC_OK ? status : search->status;
}

static void unpack_charge(struct unpack_search *search, uint64_t bytes)
{
    const uint64_t before = search->done_bytes;
    search->done_bytes += bytes;
    if (search->done_bytes > search->done_bytes_max) {
        unpack_fail(search, MESHSYNC_E_LIMIT);
    } else if (search->done_bytes / UNPACK_TICK_BYTES != before / UNPACK_TICK_BYTES) {
        unpack_fail(search, search->unpack->tick(search->unpack->user));
    }
}

/* Zeroing the blocks would cost more than looking at a small file. */
static void *unpack_allocate(struct unpack_search *search, size_t size)
{
    void *block = msy_resize(search->unpack->alloc, NULL, 0, size);
    unpack_fail(search, block != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY);
    return block;
}

static void unpack_release(const struct unpack_search *search, void *block, size_t size)
{
    if (block != NULL && search->status == MESHSYNC_E_EXISTS) {
        msy_wipe(block, size);
    }
    msy_free(search->unpack->alloc, block, size);
}

/* ---- Buffers ---- */

/* Appends one step of bytes. Those before `at` may be dropped. */
static void unpack_fill(struct unpack_layer *layer)
{
    const size_t kept = (size_t)(layer->end - layer->at);
    if (kept <= MSY_UNPACK_START_BYTES ||
        layer->end - layer->base > UNPACK_BUFFER_BYTES - UNPACK_ROOM_BYTES) {
        memmove(layer->buffer, layer->buffer + (layer->at - layer->base), kept);
        layer->base = layer->at;
    }
    uint8_t *out = layer->buffer + (layer->end - layer->base);
    const size_t got = layer->produce(layer, out);
    memset(out + got, 0, 2 * (size_t)UNPACK_LANES);
    unpack_charge(layer->search, got);
    layer->end += got;
    layer->has_ended = layer->has_ended || got == 0 || layer->search->status != MESHSYNC_OK;
    layer->step = (size_t)unpack_min(2 * layer->step, UNPACK_STEP_BYTES_MAX);
}

/* Borrows up to `len` bytes from an offset on, until the next fill. */
static meshsync_bytes unpack_bytes(const struct unpack_layer *layer, uint64_t at, size_t len)
{
    at = unpack_min(at, layer->end);
    return msy_bytes(layer->buffer + (at - layer->base), (size_t)unpack_min(layer->end - at, len));
}

static meshsync_bytes unpack_feed(void *user)
{
    struct unpack_layer *layer = user, *below = layer - 1;
    while (layer->input_at >= below->end && !below->has_ended) {
        below->at = below->end - unpack_min(below->end - below->at, UNPACK_REWIND_BYTES);
        unpack_fill(below);
    }
    const meshsync_bytes piece = unpack_bytes(below, layer->input_at, UNPACK_PIECE_BYTES_MAX);
    layer->input_at += piece.len;
    unpack_charge(layer->search, piece.len); /* False headers could make it read again and again. */
    return piece;
}

/* ---- Producers ---- */

static size_t unpack_read_file(struct unpack_layer *layer, uint8_t *out)
{
    size_t len = 0;
    /* A file that cannot be read cannot be published either. */
    if (msy_fs_read_at(layer->search->file, out, layer->step, layer->end, &len) != 0) {
        return 0;
    }
    layer->has_ended = len < layer->step;
    return len;
}

static size_t unpack_inflate(struct unpack_layer *layer, uint8_t *out)
{
    const meshsync_bytes piece = msy_inflate_next(layer->inflate, layer->step);
    memcpy(out, piece.data, piece.len);
    return piece.len;
}

static size_t unpack_decode(struct unpack_layer *layer, uint8_t *out)
{
    const size_t len = layer->decoder->read(layer->decoder, out, layer->step);
    if (layer->decoder->status == MESHSYNC_E_LIMIT) {
        unpack_fail(layer->search, MESHSYNC_E_LIMIT);
    }
    return len;
}

/* zstd frees a block without giving its size, which therefore precedes it. */
static void *unpack_zstd_allocate(void *user, size_t size)
{
    const struct unpack_search *search = user;
    size += sizeof(max_align_t);
    uint8_t *block = msy_resize(search->unpack->alloc, NULL, 0, size);
    return block != NULL ? (uint8_t *)memcpy(block, &size, sizeof size) + sizeof(max_align_t)
                         : NULL;
}

static void unpack_zstd_release(void *search, void *address)
{
    size_t size = 0;
    if (address != NULL) {
        uint8_t *block = (uint8_t *)address - sizeof(max_align_t);
        memcpy(&size, block, sizeof size);
        unpack_release(search, block, size);
    }
}

static size_t unpack_zstd(struct unpack_layer *layer, uint8_t *out)
{
    ZSTD_outBuffer to = {.size = layer->step};
    to.dst = out;
    while (to.pos == 0 && !layer->has_ended) {
        if (layer->zstd_input.pos == layer->zstd_input.size) {
            const meshsync_bytes more = unpack_feed(layer);
            layer->zstd_input = (ZSTD_inBuffer){more.data, more.len, 0};
        }
        const size_t result = ZSTD_decompressStream(layer->zstd, &to, &layer->zstd_input);
        /* The frame chooses the size of its window, so a failure is the file's problem. */
        if (ZSTD_getErrorCode(result) == ZSTD_error_memory_allocation) {
            unpack_fail(layer->search, MESHSYNC_E_LIMIT);
        }
        layer->has_ended = ZSTD_isError(result) || (to.pos == 0 && layer->zstd_input.size == 0);
    }
    return to.pos;
}

/* ---- The stack ---- */

/* The new layer decodes the top one from the search's place on. Returns NULL after a failure. */
static struct unpack_layer *unpack_push(struct unpack_search *search,
                                        size_t (*produce)(struct unpack_layer *, uint8_t *))
{
    unpack_charge(search, UNPACK_LAYER_COST_BYTES);
    unpack_fail(search, search->count < UNPACK_LAYERS_MAX ? MESHSYNC_OK : MESHSYNC_E_LIMIT);
    if (search->status != MESHSYNC_OK) {
        return NULL;
    }
    const bool is_file = search->count == 0;
    struct unpack_layer *layer = &search->layers[search->count++];
    *layer = (struct unpack_layer){
        .search = search,
        .produce = produce,
        .buffer = unpack_allocate(search, UNPACK_BUFFER_BYTES),
        .limit = is_file ? MSY_UNPACK_FILE_BYTES : MSY_UNPACK_STREAM_BYTES,
        .step = is_file ? UNPACK_STEP_BYTES_MAX : MSY_UNPACK_STREAM_BYTES + MSY_UNPACK_START_BYTES,
        .input_at = is_file ? 0 : layer[-1].at};
    return search->status == MESHSYNC_OK ? layer : NULL;
}

static struct unpack_layer *unpack_push_inflate(struct unpack_search *search, bool is_gzip)
{
    struct unpack_layer *layer = unpack_push(search, unpack_inflate);
    if (layer != NULL &&
        (layer->inflate = unpack_allocate(search, sizeof *layer->inflate)) != NULL) {
        msy_inflate_init(layer->inflate, is_gzip, unpack_feed, layer);
    }
    return layer;
}

static struct unpack_layer *unpack_push_decoder(struct unpack_search *search,
                                                struct msy_decoder *(*open)(struct msy_alloc *))
{
    struct unpack_layer *layer = unpack_push(search, unpack_decode);
    if (layer != NULL && (layer->decoder = open(search->unpack->alloc)) != NULL) {
        layer->decoder->input = unpack_feed;
        layer->decoder->user = layer;
    } else {
        unpack_fail(search, MESHSYNC_E_NO_MEMORY);
    }
    return layer;
}

static void unpack_pop(struct unpack_search *search)
{
    struct unpack_layer *layer = &search->layers[--search->count];
    if (layer->decoder != NULL) {
        layer->decoder->close(layer->decoder);
    }
    (void)ZSTD_freeDStream(layer->zstd);
    unpack_release(search, layer->inflate, sizeof *layer->inflate);
    unpack_release(search, layer->buffer, UNPACK_BUFFER_BYTES);
}

/* ---- Formats. Each function gets bytes that begin with its magic, and may push a layer. ---- */

static bool unpack_has(meshsync_bytes bytes, size_t at, const char *magic)
{
    return bytes.len >= at + strlen(magic) && memcmp(bytes.data + at, magic, strlen(magic)) == 0;
}

static void unpack_open_gzip(struct unpack_layer *layer, meshsync_bytes start)
{
    if (start.len > 3 && start.data[3] < 32) { /* The other flags are reserved. */
        (void)unpack_push_inflate(layer->search, true);
    }
}

static void unpack_open_bzip2(struct unpack_layer *layer, meshsync_bytes start)
{
    if (unpack_has(start, 4, "1AY&SY")) { /* The magic of a block. */
        (void)unpack_push_decoder(layer->search, msy_bzip2_open);
    }
}

static void unpack_open_xz(struct unpack_layer *layer, meshsync_bytes start)
{
    if (start.len > 7 && msy_get_be32(start.data + 4) >> 4 == (uint32_t)'Z' << 20) { /* Flags. */
        (void)unpack_push_decoder(layer->search, msy_xz_open);
    }
}

static void unpack_open_zstd(struct unpack_layer *layer, meshsync_bytes start)
{
    struct unpack_search *search = layer->search;
    ZSTD_frameHeader frame;
    /* A chance match must not claim a large window, so the first block's header must be valid. */
    if (ZSTD_getFrameHeader(&frame, start.data, start.len) != 0 || frame.dictID != 0 ||
        start.len < frame.headerSize + 3 ||
        unpack_le16(start.data + frame.headerSize + 1) > ZSTD_BLOCKSIZE_MAX >> 5 ||
        (layer = unpack_push(search, unpack_zstd)) == NULL) {
        return;
    }
    layer->zstd = ZSTD_createDStream_advanced(
        (ZSTD_customMem){unpack_zstd_allocate, unpack_zstd_release, search});
    if (layer->zstd == NULL) {
        unpack_fail(search, MESHSYNC_E_NO_MEMORY);
    } else { /* 'zstd --long' exceeds the default. The value is always valid. */
        (void)ZSTD_DCtx_setParameter(layer->zstd, ZSTD_d_windowLogMax, ZSTD_WINDOWLOG_MAX);
    }
}

static void unpack_open_7z(struct unpack_layer *layer, meshsync_bytes start)
{
    if (start.len > MSY_7Z_HEADER_BYTES && start.data[6] == 0) { /* The major version. */
        layer->is_archive = true;
        if ((layer = unpack_push_decoder(layer->search, msy_7z_open)) != NULL) {
            layer->is_archive = true;
        }
    }
}

/* An entry with another method is stored as it is, or begins with a magic of its own. */
static void unpack_open_zip_entry(struct unpack_layer *layer, meshsync_bytes start)
{
    if (start.len < ZIP_HEADER_BYTES || unpack_le16(start.data + ZIP_METHOD_AT) > ZIP_METHOD_MAX) {
        return;
    }
    const uint8_t method = start.data[ZIP_METHOD_AT];
    layer->is_archive = true;
    layer = (start.data[ZIP_FLAGS_AT] & ZIP_IS_ENCRYPTED) != 0 ? NULL
            : method == ZIP_DEFLATE || method == ZIP_DEFLATE64
                ? unpack_push_inflate(layer->search, false)
            : method == ZIP_LZMA ? unpack_push_decoder(layer->search, msy_zip_lzma_open)
                                 : NULL;
    if (layer != NULL) {
        layer->input_at += ZIP_HEADER_BYTES + unpack_le16(start.data + ZIP_NAME_LEN_AT) +
                           unpack_le16(start.data + ZIP_EXTRA_LEN_AT);
    }
}

static const struct {
    const char *magic;
    void (*open)(struct unpack_layer *layer, meshsync_bytes start);
} unpack_formats[UNPACK_FORMATS] = {
    {"\x1f\x8b\x08", unpack_open_gzip},     {"BZh", unpack_open_bzip2},
    {MSY_XZ_MAGIC, unpack_open_xz},         {"\x28\xb5\x2f\xfd", unpack_open_zstd},
    {"7z\xbc\xaf\x27\x1c", unpack_open_7z}, {"PK\3\4", unpack_open_zip_entry}};

/* A tar archive may follow a short file, as when two compressed streams were concatenated. */
static bool unpack_has_tar_magic(meshsync_bytes start)
{
    const size_t len = (size_t)unpack_min(start.len, MSY_UNPACK_STREAM_BYTES + TAR_BLOCK_BYTES);
    const uint8_t *found = len > 0 ? memmem(start.data, len - 1, "ustar", 5) : NULL;
    return found != NULL && (found[5] == '\0' || found[5] == ' ');
}

/* The oldest dialect of tar has no magic. */
static bool unpack_has_tar_checksum(meshsync_bytes start)
{
    char octal[TAR_CHECKSUM_BYTES + 1] = "";
    unsigned long sum = 0;
    if (start.len < TAR_BLOCK_BYTES) {
        return false;
    }
    memcpy(octal, start.data + TAR_CHECKSUM_AT, TAR_CHECKSUM_BYTES);
    for (size_t i = 0; i < TAR_BLOCK_BYTES; i++) {
        sum += i - TAR_CHECKSUM_AT < TAR_CHECKSUM_BYTES ? ' ' : start.data[i];
    }
    return sum == strtoul(octal, NULL, 8);
}

/* Recognizes tar, cpio (as text or binary), ar, rar and ISO 9660. A false match costs only time. */
static bool unpack_starts_archive(meshsync_bytes start)
{
    return unpack_has_tar_magic(start) || unpack_has_tar_checksum(start) ||
           unpack_has(start, 0, "07070") || unpack_has(start, 0, "\xc7\x71") ||
           unpack_has(start, 0, "!<arch>\n") || unpack_has(start, 0, "Rar!\x1a\7") ||
           unpack_has(start, 0x8001, "CD001");
}

/* ---- The search ---- */

static const char *unpack_magic(const struct unpack_search *search, size_t index)
{
    return index < UNPACK_FORMATS ? unpack_formats[index].magic
                                  : search->unpack->magics[index - UNPACK_FORMATS];
}

/* Returns the first offset where a magic may start, or `len`. It compares two bytes of each. */
static size_t unpack_find(const struct unpack_search *search, const uint8_t *bytes, size_t len)
{
    unpack_lanes firsts[UNPACK_MAGICS], thirds[UNPACK_MAGICS];
#pragma GCC unroll 16
    for (size_t i = 0; i < UNPACK_MAGICS; i++) {
        firsts[i] = (unpack_lanes){0} + (uint8_t)unpack_magic(search, i)[0];
        thirds[i] = (unpack_lanes){0} + (uint8_t)unpack_magic(search, i)[2];
    }
    for (size_t at = 0; at < len; at += UNPACK_LANES) {
        unpack_lanes first, third, hits = {0};
        uint64_t halves[2];
        memcpy(&first, bytes + at, sizeof first);
        memcpy(&third, bytes + at + 2, sizeof third);
#pragma GCC unroll 16
        for (size_t i = 0; i < UNPACK_MAGICS; i++) {
            hits |= (unpack_lanes)((first == firsts[i]) & (third == thirds[i]));
        }
        memcpy(halves, &hits, sizeof halves);
        if ((halves[0] | halves[1]) != 0) {
            const uint8_t *hit = memchr(halves, UINT8_MAX, sizeof halves);
            return (size_t)unpack_min(at + (size_t)(hit - (const uint8_t *)halves), len);
        }
    }
    return len;
}

static void unpack_examine(struct unpack_layer *layer)
{
    struct unpack_search *search = layer->search;
    const meshsync_bytes start = unpack_bytes(layer, layer->at, MSY_UNPACK_START_BYTES);
    const uint32_t count = search->count;
    for (size_t i = 0; i < UNPACK_MAGICS; i++) {
        const char *magic = unpack_magic(search, i);
        if (start.data[1] != (uint8_t)magic[1] || !unpack_has(start, 0, magic)) {
            continue;
        }
        if (i >= UNPACK_FORMATS) {
            unpack_fail(search, search->unpack->is_wanted(start) ? MESHSYNC_E_EXISTS : MESHSYNC_OK);
        } else if (layer->is_archive || layer->streams < UNPACK_STREAMS_MAX) {
            unpack_formats[i].open(layer, start);
        }
    }
    layer->streams += search->count - count;
    layer->at += 1;
}

/* Advances to the next magic, or through the buffer. Returns false at the end of the search. */
static bool unpack_advance(struct unpack_layer *layer)
{
    if (layer->at >= layer->limit && !layer->is_archive) {
        return false;
    }
    while (layer->end - layer->at <= MSY_UNPACK_START_BYTES && !layer->has_ended) {
        unpack_fill(layer);
    }
    const meshsync_bytes ahead = unpack_bytes(layer, layer->at, SIZE_MAX);
    layer->is_archive = layer->is_archive || (layer->at == 0 && unpack_starts_archive(ahead));
    const size_t len = ahead.len - (layer->has_ended ? 0 : MSY_UNPACK_START_BYTES);
    const size_t found = unpack_find(layer->search, ahead.data, len);
    layer->at += found;
    if (found < len) {
        unpack_examine(layer);
    }
    return len > 0;
}

meshsync_status msy_unpack_search(const struct msy_unpack *unpack, int file)
{
    struct unpack_search search = {.unpack = unpack, .file = file};
    struct stat about = {.st_size = 0};
    (void)msy_fs_stat(file, &about);
    search.done_bytes_max =
        UNPACK_FREE_BYTES +
        unpack_min((uint64_t)about.st_size, INT64_MAX / UNPACK_RATIO_MAX) * UNPACK_RATIO_MAX;
    (void)unpack_push(&search, unpack_read_file);
    while (search.count > 0) {
        if (search.status != MESHSYNC_OK || !unpack_advance(&search.layers[search.count - 1])) {
            unpack_pop(&search);
        }
    }
    return search.status;
}
