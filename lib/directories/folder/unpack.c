/* SPDX-License-Identifier: Apache-2.0 */
/* Reads nested archives in one pass, through a stack of layers that each read the one below. */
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

/* A zip entry takes two layers, and so does a .tar.gz. Only a bomb nests more deeply. */
enum { UNPACK_LAYERS_MAX = 32 };
/* The bytes that all layers may produce. One zstd frame expands by less than this ratio, so only
 * data that was compressed twice, or bzip2 of little but one byte, can reach the limit. */
enum { UNPACK_RATIO_MAX = 1 << 16, UNPACK_FREE_BYTES = 256 << 20 };
enum { UNPACK_LAYER_COST_BYTES = 4096, UNPACK_TICK_BYTES = 1 << 20 };
/* A layer's steps double, so that a glance at a file costs little. No peek is longer. */
enum { UNPACK_STEP_BYTES_MIN = 4096 };
enum {
    UNPACK_BUFFER_BYTES =
        UNPACK_STEP_BYTES_MIN + MSY_INFLATE_STEP_BYTES_MAX + MSY_INFLATE_MATCH_BYTES_MAX
};

enum { TAR_BLOCK_BYTES = 512, TAR_SIZE_AT = 124, TAR_SIZE_BYTES = 12, TAR_MAGIC_AT = 257 };
enum {
    ZIP_HEADER_BYTES = 30,
    ZIP_FLAGS_AT = 6,
    ZIP_METHOD_AT = 8,
    ZIP_SIZE_AT = 18,
    ZIP_NAME_LEN_AT = 26,
    ZIP_EXTRA_LEN_AT = 28,
    ZIP_IS_ENCRYPTED = 1,
    ZIP_HAS_DESCRIPTOR = 8,
    ZIP_DEFLATED = 8,
    ZIP_EXTRA_SIZES = 1,
    ZIP_DESCRIPTOR_BYTES = 12 /* Its signature, a checksum, and the low half of the size. */
};

enum unpack_format {
    UNPACK_NEW,
    UNPACK_TAR,
    UNPACK_ZIP,
    UNPACK_DEFLATED,
    UNPACK_JOINED, /* Files without boundaries. */
    UNPACK_DONE
};

struct unpack_layer {
    struct unpack_search *search;
    /* Borrows at least `len` bytes, unless the layer ends before. */
    meshsync_bytes (*peek)(struct unpack_layer *layer, size_t len);
    void (*skip)(struct unpack_layer *layer, uint64_t len);
    enum unpack_format format; /* Of its bytes. */
    uint64_t at;
    /* A member of an archive: */
    uint64_t size, padding;
    bool is_open_ended; /* `size` is only as far as no descriptor was found. */
    /* The file or a decoder: */
    size_t (*produce)(struct unpack_layer *layer, uint8_t *out);
    uint8_t *buffer;
    size_t begin, end, step;
    bool has_ended;
    struct msy_inflate *inflate;
    struct msy_decoder *decoder;
    size_t lent; /* The bytes of the layer below that `inflate` or `decoder` reads. */
    ZSTD_DStream *zstd;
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

static uint64_t unpack_little_endian(const uint8_t *in, size_t len)
{
    uint64_t value = 0;
    while (len > 0) {
        value = value << 8 | in[--len];
    }
    return value;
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

/* ---- Layers with a buffer ---- */

static meshsync_bytes unpack_peek_buffer(struct unpack_layer *layer, size_t len)
{
    while (layer->end - layer->begin < len && !layer->has_ended) {
        layer->end -= layer->begin;
        memmove(layer->buffer, layer->buffer + layer->begin, layer->end);
        layer->begin = 0;
        const size_t got = layer->produce(layer, layer->buffer + layer->end);
        unpack_charge(layer->search, got);
        layer->end += got;
        layer->has_ended = got == 0 || layer->search->status != MESHSYNC_OK;
        layer->step = (size_t)unpack_min(2 * layer->step, MSY_INFLATE_STEP_BYTES_MAX);
    }
    return msy_bytes(layer->buffer + layer->begin, layer->end - layer->begin);
}

static void unpack_skip_decoded(struct unpack_layer *layer, uint64_t len)
{
    for (size_t got = 1; len > 0 && got > 0; len -= got) {
        got = (size_t)unpack_min(unpack_peek_buffer(layer, 1).len, len);
        layer->begin += got;
    }
}

static void unpack_skip_file(struct unpack_layer *layer, uint64_t len)
{
    const size_t buffered = (size_t)unpack_min(layer->end - layer->begin, len);
    layer->begin += buffered;
    if (len > buffered) {
        layer->at = unpack_min(layer->at + unpack_min(len - buffered, INT64_MAX), INT64_MAX / 2);
        layer->step = UNPACK_STEP_BYTES_MIN;
    }
}

static size_t unpack_read_file(struct unpack_layer *layer, uint8_t *out)
{
    size_t len = 0;
    /* A file that cannot be read cannot be published either. */
    if (msy_fs_read_at(layer->search->file, out, layer->step, layer->at, &len) != 0) {
        return 0;
    }
    layer->at += len;
    return len;
}

static meshsync_bytes unpack_feed(void *user)
{
    struct unpack_layer *layer = user, *below = layer - 1;
    below->skip(below, layer->lent);
    const meshsync_bytes more = below->peek(below, 1);
    layer->lent = more.len;
    return more;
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
    struct unpack_layer *below = layer - 1;
    ZSTD_outBuffer to = {.size = layer->step};
    to.dst = out;
    for (bool has_input = true; has_input && to.pos == 0;) {
        const meshsync_bytes more = below->peek(below, 1);
        ZSTD_inBuffer from = {more.data, more.len, 0};
        const size_t result = ZSTD_decompressStream(layer->zstd, &to, &from);
        const ZSTD_ErrorCode code = ZSTD_getErrorCode(result);
        /* The frame chooses the size of its window, so a failure is the file's problem. */
        if (code == ZSTD_error_memory_allocation) {
            unpack_fail(layer->search, MESHSYNC_E_LIMIT);
        }
        below->skip(below, from.pos);
        has_input = more.len > 0 && code == ZSTD_error_no_error;
    }
    return to.pos;
}

/* ---- Members of archives ---- */

/* Extends a zip entry of unknown size over `ahead`, up to a descriptor that states that size. */
static void unpack_find_descriptor(struct unpack_layer *layer, meshsync_bytes ahead)
{
    size_t at = (size_t)(layer->size - layer->at);
    while (at + ZIP_DESCRIPTOR_BYTES <= ahead.len) {
        const size_t last = ahead.len - ZIP_DESCRIPTOR_BYTES;
        const uint8_t *found = memchr(ahead.data + at, 'P', last + 1 - at);
        at = found != NULL ? (size_t)(found - ahead.data) : last;
        if (memcmp(ahead.data + at, "PK\7\10", 4) == 0 &&
            unpack_little_endian(ahead.data + at + 8, 4) == (uint32_t)(layer->at + at)) {
            layer->is_open_ended = false;
            break;
        }
        at++;
    }
    layer->size = layer->at + at;
}

static meshsync_bytes unpack_peek_member(struct unpack_layer *layer, size_t len)
{
    struct unpack_layer *below = layer - 1;
    const meshsync_bytes ahead = below->peek(below, len + ZIP_DESCRIPTOR_BYTES);
    if (layer->is_open_ended) {
        unpack_find_descriptor(layer, ahead);
    }
    return msy_bytes(ahead.data, (size_t)unpack_min(ahead.len, layer->size - layer->at));
}

static void unpack_skip_member(struct unpack_layer *layer, uint64_t len)
{
    struct unpack_layer *below = layer - 1;
    for (uint64_t got = 1; len > 0 && got > 0; len -= got) {
        got = unpack_min(len, layer->is_open_ended ? unpack_peek_member(layer, 1).len
                                                   : layer->size - layer->at);
        below->skip(below, got);
        layer->at += got;
    }
}

/* ---- The stack. Each function that pushes returns NULL after a failure. ---- */

static struct unpack_layer *unpack_push(struct unpack_search *search)
{
    unpack_charge(search, UNPACK_LAYER_COST_BYTES);
    unpack_fail(search, search->count < UNPACK_LAYERS_MAX ? MESHSYNC_OK : MESHSYNC_E_LIMIT);
    if (search->status != MESHSYNC_OK) {
        return NULL;
    }
    struct unpack_layer *layer = &search->layers[search->count++];
    *layer = (struct unpack_layer){
        .search = search, .peek = unpack_peek_member, .skip = unpack_skip_member};
    return layer;
}

static struct unpack_layer *unpack_push_buffer(struct unpack_search *search,
                                               size_t (*produce)(struct unpack_layer *, uint8_t *))
{
    struct unpack_layer *layer = unpack_push(search);
    if (layer != NULL) {
        layer->peek = unpack_peek_buffer;
        layer->skip = search->count == 1 ? unpack_skip_file : unpack_skip_decoded;
        layer->produce = produce;
        layer->step = UNPACK_STEP_BYTES_MIN;
        layer->buffer = unpack_allocate(search, UNPACK_BUFFER_BYTES);
    }
    return search->status == MESHSYNC_OK ? layer : NULL;
}

static void unpack_push_inflate(struct unpack_search *search, bool is_gzip)
{
    struct unpack_layer *layer = unpack_push_buffer(search, unpack_inflate);
    if (layer != NULL &&
        (layer->inflate = unpack_allocate(search, sizeof *layer->inflate)) != NULL) {
        msy_inflate_init(layer->inflate, is_gzip, unpack_feed, layer);
    }
}

static void unpack_push_zstd(struct unpack_search *search)
{
    struct unpack_layer *layer = unpack_push_buffer(search, unpack_zstd);
    if (layer == NULL) {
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

static void unpack_push_decoder(struct unpack_search *search,
                                struct msy_decoder *(*open)(struct msy_alloc *alloc),
                                enum unpack_format format)
{
    struct unpack_layer *layer = unpack_push_buffer(search, unpack_decode);
    if (layer != NULL && (layer->decoder = open(search->unpack->alloc)) != NULL) {
        layer->decoder->input = unpack_feed;
        layer->decoder->user = layer;
        layer->format = format;
    } else {
        unpack_fail(search, MESHSYNC_E_NO_MEMORY);
    }
}

static void unpack_pop(struct unpack_search *search)
{
    struct unpack_layer *layer = &search->layers[--search->count];
    if (layer->produce == NULL && search->status == MESHSYNC_OK) {
        unpack_skip_member(layer, UINT64_MAX);
        layer[-1].skip(layer - 1, layer->padding);
    }
    if (layer->decoder != NULL) {
        layer->decoder->close(layer->decoder);
    }
    (void)ZSTD_freeDStream(layer->zstd);
    unpack_release(search, layer->inflate, sizeof *layer->inflate);
    unpack_release(search, layer->buffer, UNPACK_BUFFER_BYTES);
}

/* ---- Formats ---- */

static meshsync_bytes unpack_peek_start(struct unpack_layer *layer)
{
    const meshsync_bytes ahead = layer->peek(layer, MSY_UNPACK_START_BYTES);
    return msy_bytes(ahead.data, (size_t)unpack_min(ahead.len, MSY_UNPACK_START_BYTES));
}

static bool unpack_begins(meshsync_bytes bytes, const char *magic)
{
    return bytes.len >= strlen(magic) && memcmp(bytes.data, magic, strlen(magic)) == 0;
}

static bool unpack_is_tar(meshsync_bytes start)
{
    return start.len >= TAR_BLOCK_BYTES && memcmp(start.data + TAR_MAGIC_AT, "ustar", 5) == 0;
}

static bool unpack_is_zip(meshsync_bytes start)
{
    return start.len >= ZIP_HEADER_BYTES && unpack_begins(start, "PK\3\4");
}

static bool unpack_is_gzip(meshsync_bytes start)
{
    return unpack_begins(start, "\x1f\x8b\x08");
}

static bool unpack_is_zstd(meshsync_bytes start)
{
    const uint64_t magic = start.len >= 4 ? unpack_little_endian(start.data, 4) : 0;
    return magic == ZSTD_MAGICNUMBER ||
           (magic & ZSTD_MAGIC_SKIPPABLE_MASK) == ZSTD_MAGIC_SKIPPABLE_START;
}

static bool unpack_is_xz(meshsync_bytes start)
{
    return unpack_begins(start, MSY_XZ_MAGIC);
}

static bool unpack_is_bzip2(meshsync_bytes start)
{
    return unpack_begins(start, "BZh");
}

static bool unpack_is_7z(meshsync_bytes start)
{
    return unpack_begins(start, "7z\xbc\xaf\x27\x1c");
}

/* Each piece overlaps the next, so that the start of every file lies whole in one of them. */
static void unpack_next_of_joined(struct unpack_layer *layer)
{
    const meshsync_bytes piece = layer->peek(layer, UNPACK_STEP_BYTES_MIN - ZIP_DESCRIPTOR_BYTES);
    if (layer->search->unpack->has_wanted(piece)) {
        unpack_fail(layer->search, MESHSYNC_E_EXISTS);
    } else if (piece.len > MSY_UNPACK_START_BYTES) {
        layer->skip(layer, piece.len - MSY_UNPACK_START_BYTES);
    } else {
        layer->format = UNPACK_DONE;
    }
}

/* Any block that is no header may begin a file. That covers sparse files, files whose size is in a
 * pax record, and appended archives. */
static void unpack_next_of_tar(struct unpack_layer *layer)
{
    const meshsync_bytes header = unpack_peek_start(layer);
    char octal[TAR_SIZE_BYTES + 1] = "";
    if (header.len < TAR_BLOCK_BYTES) {
        layer->format = UNPACK_DONE;
        return;
    }
    struct unpack_layer *member = unpack_is_tar(header) ? unpack_push(layer->search) : NULL;
    if (member != NULL) {
        const uint8_t *field = header.data + TAR_SIZE_AT;
        memcpy(octal, field, TAR_SIZE_BYTES);
        member->size = field[0] == 0x80 ? msy_get_be64(field + 4) : strtoull(octal, NULL, 8);
        member->padding = (TAR_BLOCK_BYTES - member->size % TAR_BLOCK_BYTES) % TAR_BLOCK_BYTES;
    } else if (layer->search->unpack->is_wanted(header)) {
        unpack_fail(layer->search, MESHSYNC_E_EXISTS);
    }
    layer->skip(layer, TAR_BLOCK_BYTES);
}

/* Passes an entry's extra fields, and returns the compressed size that they state, or `size`. */
static uint64_t unpack_read_zip_extra(struct unpack_layer *layer, uint64_t len, uint64_t size)
{
    meshsync_bytes field;
    while (len >= 4 && (field = layer->peek(layer, 20)).len >= 20) {
        const uint64_t field_len = unpack_min(4 + unpack_little_endian(field.data + 2, 2), len);
        if (size == UINT32_MAX && field_len >= 20 &&
            unpack_little_endian(field.data, 2) == ZIP_EXTRA_SIZES) {
            size = unpack_little_endian(field.data + 12, 8);
        }
        layer->skip(layer, field_len);
        len -= field_len;
    }
    layer->skip(layer, len);
    return size;
}

/* Follows the local headers, since a zip file inside a stream cannot be read from its end. */
static void unpack_next_of_zip(struct unpack_layer *layer)
{
    const meshsync_bytes header = layer->peek(layer, ZIP_HEADER_BYTES);
    if (!unpack_is_zip(header)) { /* A descriptor, or the directory. */
        const uint8_t *next = header.len > 1 ? memchr(header.data + 1, 'P', header.len - 1) : NULL;
        if (header.len < ZIP_HEADER_BYTES || unpack_begins(header, "PK\1\2")) {
            layer->format = UNPACK_DONE;
        } else {
            layer->skip(layer, next != NULL ? (size_t)(next - header.data) : header.len);
        }
        return;
    }
    const uint8_t flags = header.data[ZIP_FLAGS_AT];
    const uint64_t method = unpack_little_endian(header.data + ZIP_METHOD_AT, 2);
    const uint64_t extra_len = unpack_little_endian(header.data + ZIP_EXTRA_LEN_AT, 2);
    uint64_t size = unpack_little_endian(header.data + ZIP_SIZE_AT, 4);
    layer->skip(layer, ZIP_HEADER_BYTES + unpack_little_endian(header.data + ZIP_NAME_LEN_AT, 2));
    size = unpack_read_zip_extra(layer, extra_len, size);
    struct unpack_layer *member = unpack_push(layer->search);
    if (member != NULL) {
        member->is_open_ended = (flags & ZIP_HAS_DESCRIPTOR) != 0;
        member->size = member->is_open_ended ? 0 : size;
        member->format = (flags & ZIP_IS_ENCRYPTED) != 0 ? UNPACK_DONE
                         : method == ZIP_DEFLATED        ? UNPACK_DEFLATED
                                                         : UNPACK_NEW;
    }
}

static void unpack_recognize(struct unpack_layer *layer)
{
    struct unpack_search *search = layer->search;
    const meshsync_bytes start = unpack_peek_start(layer);
    layer->format = unpack_is_tar(start)   ? UNPACK_TAR
                    : unpack_is_zip(start) ? UNPACK_ZIP
                                           : UNPACK_DONE;
    if (search->unpack->is_wanted(start)) {
        unpack_fail(search, MESHSYNC_E_EXISTS);
    } else if (unpack_is_gzip(start)) {
        unpack_push_inflate(search, true);
    } else if (unpack_is_zstd(start)) {
        unpack_push_zstd(search);
    } else if (unpack_is_xz(start)) {
        unpack_push_decoder(search, msy_xz_open, UNPACK_NEW);
    } else if (unpack_is_bzip2(start)) {
        unpack_push_decoder(search, msy_bzip2_open, UNPACK_NEW);
    } else if (unpack_is_7z(start)) {
        layer->format = UNPACK_JOINED; /* Files that are not compressed follow the others. */
        unpack_push_decoder(search, msy_7z_open, UNPACK_JOINED);
    }
}

static void unpack_run(struct unpack_search *search)
{
    (void)unpack_push_buffer(search, unpack_read_file);
    while (search->count > 0) {
        struct unpack_layer *layer = &search->layers[search->count - 1];
        switch (search->status == MESHSYNC_OK ? layer->format : UNPACK_DONE) {
        case UNPACK_NEW: unpack_recognize(layer); break;
        case UNPACK_TAR: unpack_next_of_tar(layer); break;
        case UNPACK_ZIP: unpack_next_of_zip(layer); break;
        case UNPACK_JOINED: unpack_next_of_joined(layer); break;
        case UNPACK_DEFLATED:
            layer->format = UNPACK_DONE;
            unpack_push_inflate(search, false);
            break;
        case UNPACK_DONE: unpack_pop(search); break;
        }
    }
}

meshsync_status msy_unpack_search(const struct msy_unpack *unpack, int file)
{
    uint8_t bytes[MSY_UNPACK_START_BYTES];
    meshsync_bytes start = {bytes, 0};
    struct stat about = {.st_size = 0};
    /* Most files are no archives, and cost one read. */
    (void)msy_fs_read_at(file, bytes, sizeof bytes, 0, &start.len);
    const bool is_wanted = unpack->is_wanted(start);
    const bool is_archive = unpack_is_tar(start) || unpack_is_zip(start) || unpack_is_gzip(start) ||
                            unpack_is_zstd(start) || unpack_is_xz(start) ||
                            unpack_is_bzip2(start) || unpack_is_7z(start);
    msy_wipe(bytes, start.len);
    if (is_wanted || !is_archive) {
        return is_wanted ? MESHSYNC_E_EXISTS : MESHSYNC_OK;
    }
    struct unpack_search *search = msy_new(unpack->alloc, sizeof *search);
    if (search == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fs_stat(file, &about);
    search->unpack = unpack;
    search->file = file;
    search->done_bytes_max =
        UNPACK_FREE_BYTES +
        unpack_min((uint64_t)about.st_size, INT64_MAX / UNPACK_RATIO_MAX) * UNPACK_RATIO_MAX;
    unpack_run(search);
    const meshsync_status status = search->status;
    msy_free(unpack->alloc, search, sizeof *search);
    return status;
}
