/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes LZMA and LZMA2, and the framing that xz, 7z and zip put around them. */
#include "folder/decoder.h"
#include "secure/crypto.h"

/* The window grows with the output, up to the dictionary's size. xz allows no larger one. */
enum { LZMA_WINDOW_BYTES_MIN = 4096, LZMA_WINDOW_BYTES_MAX = 1536 << 20 };
/* 7z states the size only at its end. This is the size of its highest level. */
enum { LZMA_7Z_WINDOW_BYTES = 256 << 20 };
/* A symbol reads at most 48 bits of the range coder, each of which takes at most one byte. */
enum { LZMA_CHUNK_BYTES_MAX = 1 << 16, LZMA_SYMBOL_BYTES_MAX = 48 };
enum { LZMA_STATES = 12, LZMA_LITERAL_STATES = 7, LZMA_PHASES_MAX = 16, LZMA_CONTEXT_BITS_MAX = 4 };
enum { LZMA_ODDS_BITS = 11, LZMA_MODELLED_SLOTS = 14, LZMA_LOW_BITS = 4 };
/* The first byte of a chunk. Each higher value also resets what the lower ones do. */
enum {
    LZMA_END = 0,
    LZMA_STORED_FIRST = 1,
    LZMA_STORED = 2,
    LZMA_CODED = 0x80,
    LZMA_RESETS_STATE = 0xa0,
    LZMA_HAS_PROPERTIES = 0xc0,
    LZMA_CODED_FIRST = 0xe0
};
enum { XZ_FILTER_LZMA2 = 0x21, XZ_HEADER_BYTES_MAX = 1024, XZ_CHECK_BYTES_MAX = 64 };
enum { XZ_TRAILER_BYTES = 4 + 12 }; /* The index's checksum, and the footer. */
/* Plain LZMA has no chunks, and is read in pieces. The range coder starts with 5 bytes. */
enum { LZMA_PIECE_BYTES = 4096, LZMA_CODER_BYTES = 5, LZMA_DEFAULT_PROPERTIES = 0x5d };
enum lzma_framing { LZMA_XZ, LZMA_7Z, LZMA_ZIP };

struct lzma_lengths {
    uint16_t choices[2], low[LZMA_PHASES_MAX][8], middle[LZMA_PHASES_MAX][8], high[256];
};

/* The probability that each bit is 0. */
struct lzma_odds {
    uint16_t is_match[LZMA_STATES][LZMA_PHASES_MAX], is_long[LZMA_STATES][LZMA_PHASES_MAX];
    uint16_t is_repeat[LZMA_STATES], is_older[3][LZMA_STATES];
    uint16_t slots[4][64], middle_bits[128], low_bits[1 << LZMA_LOW_BITS];
    struct lzma_lengths match, repeat;
    uint16_t literals[1 << LZMA_CONTEXT_BITS_MAX][0x300];
};

struct lzma_coder {
    const uint8_t *at;
    uint32_t range, code;
};

struct lzma {
    struct msy_decoder base;
    enum lzma_framing framing;
    bool is_plain, is_in_block, is_stored, has_properties;
    bool has_next_piece;  /* SYMBOL_BYTES_MAX of it already follow chunk_end. */
    uint32_t check_bytes; /* After each block of xz. */
    uint8_t *window;
    size_t capacity, capacity_max, at;
    uint64_t total; /* The output since the dictionary was reset. */
    uint32_t chunk_left, match_left, state;
    uint32_t distances[4]; /* The latest ones, less 1. */
    uint32_t context_bits, literal_phase_bits, phase_bits;
    struct lzma_coder coder;
    const uint8_t *chunk_end;
    struct lzma_odds odds;
    uint8_t chunk[LZMA_CHUNK_BYTES_MAX + LZMA_SYMBOL_BYTES_MAX];
};

/* ---- The range coder ---- */

static inline void lzma_normalize(struct lzma_coder *coder)
{
    if (coder->range < 1u << 24) {
        coder->range <<= 8;
        coder->code = coder->code << 8 | *coder->at++;
    }
}

static inline uint32_t lzma_bit(struct lzma_coder *coder, uint16_t *odds)
{
    const uint32_t old = *odds, bound = (coder->range >> LZMA_ODDS_BITS) * old;
    const uint32_t bit = coder->code >= bound;
    /* Masks, because a branch on compressed data is mispredicted half of the time. */
    const uint32_t mask = 0u - bit;
    coder->code -= bound & mask;
    coder->range = ((coder->range - bound) & mask) | (bound & ~mask);
    *odds = (uint16_t)(old + ((((1u << LZMA_ODDS_BITS) - old) >> 5) & ~mask) - ((old >> 5) & mask));
    lzma_normalize(coder);
    return bit;
}

static inline uint32_t lzma_tree(struct lzma_coder *coder, uint16_t *odds, uint32_t bits)
{
    uint32_t node = 1;
    while (node < 1u << bits) {
        node = node << 1 | lzma_bit(coder, &odds[node]);
    }
    return node - (1u << bits);
}

static inline uint32_t lzma_reversed_tree(struct lzma_coder *coder, uint16_t *odds, uint32_t bits)
{
    uint32_t value = 0;
    for (uint32_t i = 0, node = 1; i < bits; i++) {
        node = node << 1 | lzma_bit(coder, &odds[node]);
        value |= (node & 1) << i;
    }
    return value;
}

/* ---- Symbols ---- */

static inline uint32_t lzma_length(struct lzma_coder *coder, struct lzma_lengths *odds,
                                   uint32_t phase)
{
    return lzma_bit(coder, &odds->choices[0]) == 0   ? 2 + lzma_tree(coder, odds->low[phase], 3)
           : lzma_bit(coder, &odds->choices[1]) == 0 ? 10 + lzma_tree(coder, odds->middle[phase], 3)
                                                     : 18 + lzma_tree(coder, odds->high, 8);
}

static inline uint32_t lzma_distance(struct lzma_coder *coder, struct lzma_odds *odds, uint32_t len)
{
    const uint32_t slot = lzma_tree(coder, odds->slots[len < 5 ? len - 2 : 3], 6);
    if (slot < 4) {
        return slot;
    }
    const uint32_t bits = slot / 2 - 1;
    uint32_t distance = (2 | (slot & 1)) << bits;
    if (slot < LZMA_MODELLED_SLOTS) {
        return distance + lzma_reversed_tree(coder, odds->middle_bits + distance - slot, bits);
    }
    for (uint32_t i = bits; i > LZMA_LOW_BITS; i--) {
        coder->range >>= 1;
        const uint32_t bit = coder->code >= coder->range;
        coder->code -= coder->range & (0u - bit);
        distance |= bit << (i - 1);
        lzma_normalize(coder);
    }
    return distance + lzma_reversed_tree(coder, odds->low_bits, LZMA_LOW_BITS);
}

static inline size_t lzma_behind(const struct lzma *lz, uint32_t distance)
{
    return (lz->at > distance ? lz->at : lz->at + lz->capacity) - distance - 1;
}

static inline uint8_t lzma_literal(struct lzma *lz, struct lzma_coder *coder)
{
    const uint32_t before = lz->total > 0 ? lz->window[lzma_behind(lz, 0)] : 0;
    const uint32_t phase = (uint32_t)lz->total & ((1u << lz->literal_phase_bits) - 1);
    uint16_t *odds =
        lz->odds.literals[phase << lz->context_bits | before >> (8 - lz->context_bits)];
    const uint32_t state = lz->state;
    lz->state = state < 4 ? 0 : state < 10 ? state - 3 : state - 6;
    if (state < LZMA_LITERAL_STATES) {
        return (uint8_t)lzma_tree(coder, odds, 8);
    }
    /* After a match, the byte that would have continued it selects the odds until a bit differs. */
    uint32_t expected = lz->window[lzma_behind(lz, lz->distances[0])], agrees = 0x100, node = 1;
    while (node < 0x100) {
        expected <<= 1;
        const uint32_t bit = lzma_bit(coder, &odds[agrees + (expected & agrees) + node]);
        node = node << 1 | bit;
        agrees &= ~(expected ^ bit << 8);
    }
    return (uint8_t)node;
}

/* Puts a match's distance first among the latest ones, and returns its length. */
static inline uint32_t lzma_match(struct lzma *lz, struct lzma_coder *coder, uint32_t phase)
{
    struct lzma_odds *odds = &lz->odds;
    const uint32_t state = lz->state;
    const bool follows_literal = state < LZMA_LITERAL_STATES;
    const bool is_repeat = lzma_bit(coder, &odds->is_repeat[state]) != 0;
    uint32_t age = is_repeat ? 0 : 3;
    while (age < 3 && lzma_bit(coder, &odds->is_older[age][state]) != 0) {
        age++;
    }
    if (age == 0 && lzma_bit(coder, &odds->is_long[state][phase]) == 0) {
        lz->state = follows_literal ? 9 : 11;
        return 1;
    }
    const uint32_t len = lzma_length(coder, is_repeat ? &odds->repeat : &odds->match, phase);
    const uint32_t distance = is_repeat ? lz->distances[age] : lzma_distance(coder, odds, len);
    for (; age > 0; age--) {
        lz->distances[age] = lz->distances[age - 1];
    }
    lz->distances[0] = distance;
    lz->state = (follows_literal ? 7u : 10u) + is_repeat;
    return len;
}

/* Reads the next piece of plain LZMA behind the first `kept` bytes of the chunk. */
static void lzma_read_piece(struct lzma *lz, size_t kept)
{
    const size_t wanted = LZMA_PIECE_BYTES + LZMA_SYMBOL_BYTES_MAX;
    const size_t len = kept + msy_decoder_take(&lz->base, lz->chunk + kept, wanted - kept);
    memset(lz->chunk + len, 0, LZMA_SYMBOL_BYTES_MAX);
    lz->has_next_piece = len == wanted;
    lz->chunk_end = lz->chunk + (lz->has_next_piece ? LZMA_PIECE_BYTES : len);
}

static void lzma_decode_until(struct lzma *lz, size_t end)
{
    struct lzma_coder coder = lz->coder;
    while (lz->at < end && lz->base.status == MESHSYNC_OK) {
        const uint32_t phase = (uint32_t)lz->total & ((1u << lz->phase_bits) - 1);
        if (lz->match_left > 0) {
            const size_t len = end - lz->at < lz->match_left ? end - lz->at : lz->match_left;
            uint8_t *window = lz->window, *to = window + lz->at;
            const size_t capacity = lz->capacity;
            for (size_t i = 0, from = lzma_behind(lz, lz->distances[0]); i < len; i++) {
                to[i] = window[from];
                from = from + 1 < capacity ? from + 1 : 0;
            }
            lz->match_left -= (uint32_t)len;
            lz->at += len;
            lz->total += len;
        } else if (coder.at > lz->chunk_end && lz->has_next_piece) {
            const size_t kept = (size_t)(lz->chunk_end + LZMA_SYMBOL_BYTES_MAX - coder.at);
            coder.at = memmove(lz->chunk, coder.at, kept);
            lzma_read_piece(lz, kept);
        } else if (coder.at > lz->chunk_end) {
            lz->base.status = MESHSYNC_E_END;
        } else if (lzma_bit(&coder, &lz->odds.is_match[lz->state][phase]) == 0) {
            const uint8_t byte = lzma_literal(lz, &coder);
            lz->window[lz->at++] = byte;
            lz->total += 1;
        } else {
            lz->match_left = lzma_match(lz, &coder, phase);
            if (msy_decoder_expect(&lz->base, lz->distances[0] < lz->total) &&
                lz->distances[0] >= lz->capacity) {
                /* Plain LZMA need not mark its end, so this may be what follows it. */
                lz->base.status =
                    lz->framing == LZMA_XZ || lz->is_plain ? MESHSYNC_E_END : MESHSYNC_E_LIMIT;
            }
        }
    }
    lz->coder = coder;
}

/* ---- Framing ---- */

static bool lzma_take(struct lzma *lz, uint8_t *out, size_t len)
{
    return msy_decoder_expect(&lz->base, msy_decoder_take(&lz->base, out, len) == len);
}

/* Reads a number of one or two bytes, which is 0 past the end. */
static uint32_t lzma_number(struct lzma *lz, size_t len)
{
    uint8_t bytes[2] = {0, 0};
    return lzma_take(lz, bytes + 2 - len, len) ? (uint32_t)bytes[0] << 8 | bytes[1] : 0;
}

static uint64_t lzma_varint(struct lzma *lz)
{
    uint64_t value = 0;
    for (uint32_t shift = 0, byte = 0x80; byte >= 0x80 && shift < 64; shift += 7) {
        byte = lzma_number(lz, 1);
        value |= (uint64_t)(byte & 0x7f) << shift;
    }
    return value;
}

/* Passes the previous stream's index, footer and padding, and then a header. */
static void lzma_begin_xz_stream(struct lzma *lz)
{
    uint8_t bytes[3 + XZ_TRAILER_BYTES];
    if (lz->base.taken > 0) {
        for (uint64_t i = 2 * lzma_varint(lz); i > 0 && lz->base.status == MESHSYNC_OK; i--) {
            (void)lzma_varint(lz);
        }
        (void)lzma_take(lz, bytes, (0 - lz->base.taken) % 4 + XZ_TRAILER_BYTES);
    }
    while (lzma_take(lz, bytes, 4) && msy_get_be32(bytes) == 0) {
    }
    if (lzma_take(lz, bytes + 4, 8) &&
        msy_decoder_expect(&lz->base, memcmp(bytes, MSY_XZ_MAGIC, sizeof MSY_XZ_MAGIC) == 0)) {
        const uint32_t check = bytes[7] & 15u;
        lz->check_bytes = check == 0 ? 0 : 4u << (check - 1) / 3;
    }
}

static void lzma_begin_xz_block(struct lzma *lz)
{
    uint8_t header[XZ_HEADER_BYTES_MAX];
    const size_t len = lz->base.taken > 0 ? 4 * (size_t)lzma_number(lz, 1) : 0;
    if (len == 0) {
        lzma_begin_xz_stream(lz);
    } else if (lzma_take(lz, header, len + 3)) {
        /* LZMA2 is the last filter, and padding follows its one property. That is 0 for 4 KiB. */
        size_t end = len - 1;
        while (end > 0 && header[end - 1] == 0) {
            end--;
        }
        end += end >= 2 && header[end - 2] == XZ_FILTER_LZMA2 && header[end - 1] == 1;
        if (msy_decoder_expect(&lz->base, end >= 3 && header[end - 3] == XZ_FILTER_LZMA2)) {
            const uint32_t size = header[end - 1] & 63u;
            const uint64_t bytes = (uint64_t)(2 | (size & 1)) << (size / 2 + 11);
            lz->capacity_max = bytes < LZMA_WINDOW_BYTES_MAX ? bytes : LZMA_WINDOW_BYTES_MAX;
            lz->is_in_block = true;
        }
    }
}

static void lzma_end_block(struct lzma *lz)
{
    uint8_t skipped[3 + XZ_CHECK_BYTES_MAX];
    lz->is_in_block = false;
    if (lz->framing == LZMA_XZ) {
        (void)lzma_take(lz, skipped, (0 - lz->base.taken) % 4 + lz->check_bytes);
    }
}

static void lzma_set_properties(struct lzma *lz, uint32_t properties)
{
    lz->context_bits = properties % 9;
    lz->literal_phase_bits = properties / 9 % 5;
    lz->phase_bits = properties / 45;
    lz->has_properties = lz->context_bits + lz->literal_phase_bits <= LZMA_CONTEXT_BITS_MAX &&
                         1u << lz->phase_bits <= LZMA_PHASES_MAX;
}

static void lzma_reset_state(struct lzma *lz)
{
    const uint16_t even = 1 << (LZMA_ODDS_BITS - 1);
    for (size_t i = 0; i < sizeof lz->odds; i += sizeof even) {
        memcpy((uint8_t *)&lz->odds + i, &even, sizeof even);
    }
    memset(lz->distances, 0, sizeof lz->distances);
    lz->state = 0;
}

static void lzma_start_coder(struct lzma *lz)
{
    lz->coder =
        (struct lzma_coder){lz->chunk + LZMA_CODER_BYTES, UINT32_MAX, msy_get_be32(lz->chunk + 1)};
    (void)msy_decoder_expect(&lz->base, lz->has_properties);
}

/* Starts after the range coder's first byte, which is 0. */
static void lzma_begin_plain(struct lzma *lz, uint32_t properties)
{
    lz->is_plain = true;
    lzma_set_properties(lz, properties);
    lzma_reset_state(lz);
    lzma_read_piece(lz, 1);
    lzma_start_coder(lz);
    /* No encoder starts so, but a stored disk image does, and its zeros would decode endlessly. */
    (void)msy_decoder_expect(&lz->base, lz->coder.code != 0);
}

/* The header has a version, a length, the properties and the size of the dictionary. */
static void lzma_begin_zip(struct lzma *lz)
{
    uint8_t header[2 + 2 + 1 + 4 + 1];
    if (lzma_take(lz, header, sizeof header)) {
        const uint32_t bytes = __builtin_bswap32(msy_get_be32(header + 5));
        lz->capacity_max = bytes < LZMA_WINDOW_BYTES_MIN   ? LZMA_WINDOW_BYTES_MIN
                           : bytes < LZMA_WINDOW_BYTES_MAX ? bytes
                                                           : LZMA_WINDOW_BYTES_MAX;
        lzma_begin_plain(lz, header[4]);
    }
}

static void lzma_begin_coded_chunk(struct lzma *lz, uint32_t control)
{
    const size_t len = lzma_number(lz, 2) + 1;
    if (control >= LZMA_HAS_PROPERTIES) {
        lzma_set_properties(lz, lzma_number(lz, 1));
    }
    if (control >= LZMA_RESETS_STATE) {
        lzma_reset_state(lz);
    }
    /* Of a chunk that is cut off, the start is still readable. */
    lz->chunk_end = lz->chunk + msy_decoder_take(&lz->base, lz->chunk, len);
    memset(lz->chunk + (lz->chunk_end - lz->chunk), 0, LZMA_SYMBOL_BYTES_MAX);
    lzma_start_coder(lz);
}

static void lzma_begin_chunk(struct lzma *lz)
{
    const uint32_t control = lzma_number(lz, 1);
    const bool is_first = control == LZMA_STORED_FIRST || control >= LZMA_CODED_FIRST;
    if (control == 0 && lz->framing == LZMA_7Z && lz->base.taken == MSY_7Z_HEADER_BYTES + 1) {
        lzma_begin_plain(lz, LZMA_DEFAULT_PROPERTIES);
        return;
    }
    lz->is_stored = control < LZMA_CODED;
    if (!msy_decoder_expect(&lz->base, lz->match_left == 0 && (lz->is_in_block || is_first) &&
                                           (control <= LZMA_STORED || !lz->is_stored))) {
        return;
    }
    if (control == LZMA_END) {
        lzma_end_block(lz);
        return;
    }
    if (is_first) {
        lz->total = lz->at = 0;
        lz->has_properties = false;
        lz->is_in_block = true;
    }
    lz->chunk_left = lzma_number(lz, 2) + 1 + (lz->is_stored ? 0 : (control & 31) << 16);
    if (!lz->is_stored) {
        lzma_begin_coded_chunk(lz, control);
    }
}

/* ---- The window ---- */

static void lzma_make_room(struct lzma *lz)
{
    /* Once the window has wrapped, its bytes would be out of order in a larger one. */
    if (lz->capacity >= lz->capacity_max || lz->total > lz->capacity) {
        lz->at = 0;
        return;
    }
    const size_t doubled = lz->capacity > 0 ? 2 * lz->capacity : LZMA_WINDOW_BYTES_MIN;
    const size_t capacity = doubled < lz->capacity_max ? doubled : lz->capacity_max;
    uint8_t *window = msy_resize(lz->base.alloc, lz->window, lz->capacity, capacity);
    if (window == NULL) { /* The file chooses the size, so the failure is the file's problem. */
        lz->base.status = MESHSYNC_E_LIMIT;
        return;
    }
    lz->window = window;
    lz->capacity = capacity;
}

static size_t lzma_read_chunk(struct lzma *lz, uint8_t *out, size_t len)
{
    const size_t start = lz->at;
    len = len < lz->chunk_left ? len : lz->chunk_left;
    len = len < lz->capacity - start ? len : lz->capacity - start;
    if (lz->is_stored) {
        const size_t got = msy_decoder_take(&lz->base, lz->window + start, len);
        (void)msy_decoder_expect(&lz->base, got == len);
        lz->at += got;
        lz->total += got;
    } else {
        lzma_decode_until(lz, start + len);
    }
    len = lz->at - start;
    lz->chunk_left -= (uint32_t)len;
    memcpy(out, lz->window + start, len);
    return len;
}

static size_t lzma_read(struct msy_decoder *decoder, uint8_t *out, size_t len)
{
    struct lzma *lz = (struct lzma *)decoder;
    size_t done = 0;
    if (lz->framing == LZMA_7Z && decoder->taken == 0) {
        (void)lzma_take(lz, lz->chunk, MSY_7Z_HEADER_BYTES);
    } else if (lz->framing == LZMA_ZIP && decoder->taken == 0) {
        lzma_begin_zip(lz);
    }
    while (done < len && decoder->status == MESHSYNC_OK) {
        if (lz->framing == LZMA_XZ && !lz->is_in_block) {
            lzma_begin_xz_block(lz);
        } else if (lz->chunk_left == 0 && lz->is_plain) {
            lz->chunk_left = UINT32_MAX;
        } else if (lz->chunk_left == 0) {
            lzma_begin_chunk(lz);
        } else if (lz->at == lz->capacity) {
            lzma_make_room(lz);
        } else {
            done += lzma_read_chunk(lz, out + done, len - done);
        }
    }
    return done;
}

static void lzma_close(struct msy_decoder *decoder)
{
    struct lzma *lz = (struct lzma *)decoder;
    if (lz->window != NULL) {
        msy_wipe(lz->window, lz->capacity);
    }
    msy_free(decoder->alloc, lz->window, lz->capacity);
    msy_free(decoder->alloc, lz, sizeof *lz);
}

static struct msy_decoder *lzma_open(struct msy_alloc *alloc, enum lzma_framing framing)
{
    struct lzma *lz = msy_new(alloc, sizeof *lz);
    if (lz == NULL) {
        return NULL;
    }
    lz->base = (struct msy_decoder){.alloc = alloc, .read = lzma_read, .close = lzma_close};
    lz->framing = framing;
    lz->capacity_max = LZMA_7Z_WINDOW_BYTES;
    return &lz->base;
}

struct msy_decoder *msy_xz_open(struct msy_alloc *alloc)
{
    return lzma_open(alloc, LZMA_XZ);
}

struct msy_decoder *msy_7z_open(struct msy_alloc *alloc)
{
    return lzma_open(alloc, LZMA_7Z);
}

struct msy_decoder *msy_zip_lzma_open(struct msy_alloc *alloc)
{
    return lzma_open(alloc, LZMA_ZIP);
}
