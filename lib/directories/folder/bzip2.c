/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes bzip2. A block is undone in the reverse order of its making: prefix codes, runs of zeros,
 * move-to-front, the Burrows-Wheeler transform, and runs of bytes. */
#include "folder/decoder.h"
#include "secure/crypto.h"

enum { BZIP2_BLOCK_BYTES_MAX = 900000, BZIP2_CODES_MAX = 6, BZIP2_SYMBOLS_MAX = 258 };
enum { BZIP2_CODE_BITS_MAX = 20, BZIP2_GROUP_SYMBOLS = 50, BZIP2_GROUPS_MAX = 1 << 15 };
enum { BZIP2_RUN_SYMBOL_MAX = 1, BZIP2_RUN_BYTES = 4 };
enum { BZIP2_STREAM_MAGIC = 0x425a68 /* "BZh" */ };
#define BZIP2_BLOCK_MAGIC UINT64_C(0x314159265359)
#define BZIP2_END_MAGIC UINT64_C(0x177245385090)

struct bzip2_code {
    /* By length: the first code that is longer, padded to CODE_BITS_MAX, and its rank. */
    uint32_t limits[BZIP2_CODE_BITS_MAX + 1], ranks[BZIP2_CODE_BITS_MAX + 1];
    uint32_t shortest;
    uint16_t symbols[BZIP2_SYMBOLS_MAX]; /* By rank. */
};

struct bzip2 {
    struct msy_decoder base;
    uint64_t bits;
    uint32_t bits_count;
    bool is_in_stream;
    uint32_t next, left;   /* The place of the block's next byte, and the number from there on. */
    uint32_t same, copies; /* How often `last` was just read, and is still to be repeated. */
    uint8_t last;
    uint32_t bytes_count, groups_count, used;
    uint8_t bytes[256]; /* Those that occur in the block, the most recent first. */
    struct bzip2_code codes[BZIP2_CODES_MAX];
    uint8_t groups[BZIP2_GROUPS_MAX]; /* The code of each group of symbols. */
    /* A byte, and above it the place of the following one. */
    uint32_t block[BZIP2_BLOCK_BYTES_MAX];
};

/* Looks at up to 24 bits. A stream ends with more than that, so a shorter input is damaged. */
static inline uint32_t bzip2_peek(struct bzip2 *bz, uint32_t count)
{
    if (bz->bits_count < count) {
        uint8_t more[4];
        const size_t got = msy_decoder_take(&bz->base, more, sizeof more);
        for (size_t i = 0; i < got; i++, bz->bits_count += 8) {
            bz->bits = bz->bits << 8 | more[i];
        }
        if (!msy_decoder_expect(&bz->base, bz->bits_count >= count)) {
            bz->bits = 0;
            bz->bits_count = count;
        }
    }
    return (uint32_t)(bz->bits >> (bz->bits_count - count)) & ((1u << count) - 1);
}

static uint32_t bzip2_take(struct bzip2 *bz, uint32_t count)
{
    const uint32_t value = bzip2_peek(bz, count);
    bz->bits_count -= count;
    return value;
}

static inline uint8_t bzip2_to_front(uint8_t *list, uint32_t index)
{
    const uint8_t value = list[index];
    memmove(list + 1, list, index);
    return list[0] = value;
}

static bool bzip2_read_code(struct bzip2 *bz, struct bzip2_code *code)
{
    const uint32_t count = bz->bytes_count + 2;
    uint8_t lengths[BZIP2_SYMBOLS_MAX];
    uint32_t len = bzip2_take(bz, 5);
    for (uint32_t symbol = 0; symbol < count; symbol++) {
        while (msy_decoder_expect(&bz->base, len >= 1 && len <= BZIP2_CODE_BITS_MAX) &&
               bzip2_take(bz, 1) != 0) {
            len = bzip2_take(bz, 1) != 0 ? len - 1 : len + 1;
        }
        lengths[symbol] = (uint8_t)len;
    }
    code->limits[0] = code->ranks[0] = 0;
    code->shortest = 1;
    for (len = 1; len <= BZIP2_CODE_BITS_MAX; len++) {
        code->limits[len] = code->limits[len - 1];
        code->ranks[len] = code->ranks[len - 1];
        for (uint32_t symbol = 0; symbol < count; symbol++) {
            if (lengths[symbol] == len) {
                code->symbols[code->ranks[len]++] = (uint16_t)symbol;
                code->limits[len] += 1u << (BZIP2_CODE_BITS_MAX - len);
            }
        }
        code->shortest += code->limits[len] == 0;
    }
    return bz->base.status == MESHSYNC_OK;
}

static bool bzip2_read_tables(struct bzip2 *bz)
{
    uint8_t order[BZIP2_CODES_MAX] = {0, 1, 2, 3, 4, 5};
    const uint32_t rows = bzip2_take(bz, 16);
    bz->bytes_count = 0;
    for (uint32_t byte = 0; byte < 256; byte++) {
        if ((rows << byte / 16 & 0x8000) != 0 && bzip2_take(bz, 1) != 0) {
            bz->bytes[bz->bytes_count++] = (uint8_t)byte;
        }
    }
    const uint32_t codes_count = bzip2_take(bz, 3);
    bz->groups_count = bzip2_take(bz, 15);
    bool good = msy_decoder_expect(&bz->base, bz->bytes_count > 0 && codes_count >= 2 &&
                                                  codes_count <= BZIP2_CODES_MAX);
    for (uint32_t i = 0; i < bz->groups_count && good; i++) {
        uint32_t index = 0;
        while (good && bzip2_take(bz, 1) != 0) {
            good = msy_decoder_expect(&bz->base, ++index < codes_count);
        }
        bz->groups[i] = good ? bzip2_to_front(order, index) : 0;
    }
    for (uint32_t i = 0; i < codes_count && good; i++) {
        good = bzip2_read_code(bz, &bz->codes[i]);
    }
    return good;
}

static inline uint32_t bzip2_read_symbol(struct bzip2 *bz, const struct bzip2_code *code)
{
    const uint32_t value = bzip2_peek(bz, BZIP2_CODE_BITS_MAX);
    for (uint32_t len = code->shortest; len <= BZIP2_CODE_BITS_MAX; len++) {
        if (value < code->limits[len]) {
            bz->bits_count -= len;
            return code->symbols[code->ranks[len - 1] +
                                 ((value - code->limits[len - 1]) >> (BZIP2_CODE_BITS_MAX - len))];
        }
    }
    (void)msy_decoder_expect(&bz->base, false);
    return 0;
}

/* Fills the block with its transformed bytes, and returns their number, or 0 after damage. */
static uint32_t bzip2_read_bytes(struct bzip2 *bz)
{
    uint32_t len = 0, weight = 1;
    for (uint32_t i = 0; i < bz->groups_count * BZIP2_GROUP_SYMBOLS; i++) {
        const uint32_t symbol =
            bzip2_read_symbol(bz, &bz->codes[bz->groups[i / BZIP2_GROUP_SYMBOLS]]);
        if (symbol > bz->bytes_count) {
            return len;
        }
        /* The two lowest symbols are the digits of a run's length. */
        const bool is_run = symbol <= BZIP2_RUN_SYMBOL_MAX;
        const uint32_t end = len + (is_run ? weight << symbol : 1);
        const uint8_t byte = is_run ? bz->bytes[0] : bzip2_to_front(bz->bytes, symbol - 1);
        weight = is_run ? weight * 2 : 1;
        if (!msy_decoder_expect(&bz->base, end <= BZIP2_BLOCK_BYTES_MAX)) {
            break;
        }
        while (len < end) {
            bz->block[len++] = byte;
        }
        bz->used = len > bz->used ? len : bz->used;
    }
    return 0;
}

static void bzip2_link_bytes(struct bzip2 *bz, uint32_t len)
{
    uint32_t places[257] = {0};
    for (uint32_t i = 0; i < len; i++) {
        places[bz->block[i] + 1] += 1;
    }
    for (uint32_t byte = 1; byte < 256; byte++) {
        places[byte] += places[byte - 1];
    }
    for (uint32_t i = 0; i < len; i++) {
        bz->block[places[bz->block[i] & 0xff]++] |= i << 8;
    }
}

static void bzip2_read_block(struct bzip2 *bz)
{
    if (!bz->is_in_stream) {
        bz->bits_count -= bz->bits_count % 8;
        bz->is_in_stream = msy_decoder_expect(&bz->base, bzip2_take(bz, 24) == BZIP2_STREAM_MAGIC);
        (void)bzip2_take(bz, 8); /* The size of its blocks. */
    }
    uint64_t magic = (uint64_t)bzip2_take(bz, 24) << 24;
    magic |= bzip2_take(bz, 24);
    (void)bzip2_take(bz, 16); /* The checksum. */
    (void)bzip2_take(bz, 16);
    if (magic == BZIP2_END_MAGIC) {
        bz->is_in_stream = false;
    } else if (msy_decoder_expect(&bz->base,
                                  magic == BZIP2_BLOCK_MAGIC && bzip2_take(bz, 1) == 0)) {
        const uint32_t origin = bzip2_take(bz, 24);
        const uint32_t len = bzip2_read_tables(bz) ? bzip2_read_bytes(bz) : 0;
        if (msy_decoder_expect(&bz->base, origin < len)) {
            bzip2_link_bytes(bz, len);
            bz->next = bz->block[origin] >> 8;
            bz->left = len;
            bz->same = 0;
        }
    }
}

static size_t bzip2_read(struct msy_decoder *decoder, uint8_t *out, size_t len)
{
    struct bzip2 *bz = (struct bzip2 *)decoder;
    size_t done = 0;
    while (done < len && decoder->status == MESHSYNC_OK) {
        if (bz->copies > 0) {
            bz->copies -= 1;
            out[done++] = bz->last;
        } else if (bz->left == 0) {
            bzip2_read_block(bz);
        } else {
            const uint32_t entry = bz->block[bz->next];
            bz->next = entry >> 8;
            bz->left -= 1;
            if (bz->same == BZIP2_RUN_BYTES) {
                bz->copies = entry & 0xff;
                bz->same = 0;
            } else {
                bz->same = (uint8_t)entry == bz->last ? bz->same + 1 : 1;
                out[done++] = bz->last = (uint8_t)entry;
            }
        }
    }
    return done;
}

static void bzip2_close(struct msy_decoder *decoder)
{
    struct bzip2 *bz = (struct bzip2 *)decoder;
    msy_wipe(bz->block, bz->used * sizeof *bz->block);
    msy_free(decoder->alloc, bz, sizeof *bz);
}

struct msy_decoder *msy_bzip2_open(struct msy_alloc *alloc)
{
    /* Zeroing the whole block would cost more than decoding a small file. */
    struct bzip2 *bz = msy_resize(alloc, NULL, 0, sizeof *bz);
    if (bz == NULL) {
        return NULL;
    }
    memset(bz, 0, offsetof(struct bzip2, codes));
    bz->base = (struct msy_decoder){.alloc = alloc, .read = bzip2_read, .close = bzip2_close};
    return &bz->base;
}
