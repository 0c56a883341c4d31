/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes DEFLATE blocks with one table lookup for each common symbol.
 *
 *   MEMBER (gzip only) -> BLOCK -> STORED or CODED -> BLOCK, or after the last block MEMBER or END
 *
 * Damage leads from every state to END.
 */
#include "folder/inflate.h"

enum { INFLATE_MEMBER, INFLATE_BLOCK, INFLATE_STORED, INFLATE_CODED, INFLATE_END };
enum inflate_alphabet { INFLATE_LITERALS, INFLATE_DISTANCES, INFLATE_CODE_LENGTHS };

/* An entry has the code's length in bits 0 to 7, the number of extra bits in 8 to 11, a kind, and
 * a value from bit 16. An entry without a kind is invalid. */
enum { INFLATE_IS_VALUE = 1 << 12, INFLATE_IS_BASE = 1 << 13, INFLATE_IS_END = 1 << 14 };
enum { INFLATE_REFILL_BITS = 56 }; /* A length and a distance need at most 48. */
enum { INFLATE_DISTANCES_MAX = 32, INFLATE_CODE_LENGTHS_MAX = 19 };
enum { INFLATE_HAS_CRC = 2, INFLATE_HAS_EXTRA = 4, INFLATE_HAS_NAME = 8, INFLATE_HAS_COMMENT = 16 };

/* ---- Bits ---- */

static void inflate_refill(struct msy_inflate *inflate)
{
    struct msy_inflate_bits *in = &inflate->in;
    while (in->count >= 0 && in->count < INFLATE_REFILL_BITS) {
        if (in->at == in->end) {
            const meshsync_bytes more = inflate->input(inflate->user);
            if (more.len == 0) {
                return;
            }
            in->at = more.data;
            in->end = more.data + more.len;
        }
        in->bits |= (uint64_t)*in->at++ << in->count;
        in->count += 8;
    }
}

static inline uint32_t inflate_take(struct msy_inflate_bits *in, uint32_t count)
{
    const uint32_t value = (uint32_t)in->bits & ((1u << count) - 1);
    in->bits >>= count;
    in->count -= (int32_t)count;
    return value;
}

/* Reads up to 16 bits. Past the end of the input, they are 0. */
static uint32_t inflate_read(struct msy_inflate *inflate, uint32_t count)
{
    inflate_refill(inflate);
    return inflate->in.count >= 0 ? inflate_take(&inflate->in, count) : 0;
}

static void inflate_skip_bytes(struct msy_inflate *inflate, uint32_t count)
{
    (void)inflate_read(inflate, (uint32_t)inflate->in.count % 8);
    for (uint32_t i = 0; i < count; i++) {
        (void)inflate_read(inflate, 8);
    }
}

/* ---- Codes ---- */

static uint32_t inflate_entry(enum inflate_alphabet alphabet, uint32_t symbol)
{
    if (alphabet == INFLATE_DISTANCES) {
        const uint32_t extra = symbol < 4 ? 0 : symbol / 2 - 1;
        const uint32_t base = 1 + (symbol < 4 ? symbol : (2 + symbol % 2) << extra);
        return symbol < 30 ? base << 16 | INFLATE_IS_BASE | extra << 8 : 0;
    }
    if (symbol <= 256) {
        return symbol < 256 ? symbol << 16 | INFLATE_IS_VALUE : INFLATE_IS_END;
    }
    const uint32_t index = symbol - 257;
    const uint32_t extra = index < 8 || index == 28 ? 0 : index / 4 - 1;
    const uint32_t base = 3 + (index < 8 ? index : index == 28 ? 255 : (4 + index % 4) << extra);
    return index <= 28 ? base << 16 | INFLATE_IS_BASE | extra << 8 : 0;
}

/* Returns false if the lengths ask for more codes than exist. */
static bool inflate_build(struct msy_inflate_code *code, enum inflate_alphabet alphabet,
                          const uint8_t *lengths, uint32_t count)
{
    uint32_t places[MSY_INFLATE_CODE_BITS_MAX + 1], next[MSY_INFLATE_CODE_BITS_MAX + 1];
    memset(code->counts, 0, sizeof code->counts);
    memset(code->table, 0, sizeof code->table);
    for (uint32_t symbol = 0; symbol < count; symbol++) {
        code->counts[lengths[symbol]] += 1;
    }
    for (uint32_t len = 1, place = 0, first = 0; len <= MSY_INFLATE_CODE_BITS_MAX; len++) {
        places[len] = place;
        next[len] = first;
        if (first + code->counts[len] > 1u << len) {
            return false;
        }
        place += code->counts[len];
        first = (first + code->counts[len]) << 1;
    }
    for (uint32_t symbol = 0; symbol < count; symbol++) {
        const uint32_t len = lengths[symbol];
        if (len == 0) {
            continue;
        }
        const uint32_t entry = inflate_entry(alphabet, symbol) | len;
        uint32_t reversed = 0;
        for (uint32_t bit = 0; bit < len; bit++) {
            reversed = reversed << 1 | (next[len] >> bit & 1);
        }
        next[len] += 1;
        code->sorted[places[len]++] = entry;
        for (; len <= MSY_INFLATE_TABLE_BITS && reversed < 1u << MSY_INFLATE_TABLE_BITS;
             reversed += 1u << len) {
            code->table[reversed] = entry;
        }
    }
    return true;
}

static uint32_t inflate_find_long(const struct msy_inflate_code *code, uint64_t bits)
{
    uint32_t value = 0, first = 0, place = 0;
    for (uint32_t len = 1; len <= MSY_INFLATE_CODE_BITS_MAX; len++, bits >>= 1) {
        value = value << 1 | (uint32_t)(bits & 1);
        if (value - first < code->counts[len]) {
            return code->sorted[place + value - first];
        }
        place += code->counts[len];
        first = (first + code->counts[len]) << 1;
    }
    return 0;
}

static inline uint32_t inflate_decode(const struct msy_inflate_code *code,
                                      struct msy_inflate_bits *in)
{
    uint32_t entry = code->table[in->bits & ((1u << MSY_INFLATE_TABLE_BITS) - 1)];
    entry = entry != 0 ? entry : inflate_find_long(code, in->bits);
    in->bits >>= entry & 63;
    in->count -= (int32_t)(entry & 63);
    return entry;
}

/* ---- Headers. Each function returns the next state. ---- */

static uint8_t inflate_begin_member(struct msy_inflate *inflate)
{
    if (inflate_read(inflate, 16) != 0x8b1f || inflate_read(inflate, 8) != 8) {
        return INFLATE_END;
    }
    const uint32_t flags = inflate_read(inflate, 8);
    inflate_skip_bytes(inflate, 6);
    inflate_skip_bytes(inflate, (flags & INFLATE_HAS_EXTRA) != 0 ? inflate_read(inflate, 16) : 0);
    for (uint32_t text = INFLATE_HAS_NAME; text <= INFLATE_HAS_COMMENT; text <<= 1) {
        while ((flags & text) != 0 && inflate_read(inflate, 8) != 0) {
        }
    }
    inflate_skip_bytes(inflate, (flags & INFLATE_HAS_CRC) != 0 ? 2 : 0);
    return INFLATE_BLOCK;
}

static uint8_t inflate_use_lengths(struct msy_inflate *inflate, const uint8_t *lengths,
                                   uint32_t literals, uint32_t distances)
{
    return inflate_build(&inflate->literals, INFLATE_LITERALS, lengths, literals) &&
                   inflate_build(&inflate->distances, INFLATE_DISTANCES, lengths + literals,
                                 distances)
               ? INFLATE_CODED
               : INFLATE_END;
}

static uint8_t inflate_begin_fixed(struct msy_inflate *inflate)
{
    uint8_t lengths[MSY_INFLATE_SYMBOLS_MAX + INFLATE_DISTANCES_MAX];
    memset(lengths, 8, MSY_INFLATE_SYMBOLS_MAX);
    memset(lengths + 144, 9, 256 - 144);
    memset(lengths + 256, 7, 280 - 256);
    memset(lengths + MSY_INFLATE_SYMBOLS_MAX, 5, INFLATE_DISTANCES_MAX);
    return inflate_use_lengths(inflate, lengths, MSY_INFLATE_SYMBOLS_MAX, INFLATE_DISTANCES_MAX);
}

static uint8_t inflate_begin_dynamic(struct msy_inflate *inflate)
{
    static const uint8_t order[INFLATE_CODE_LENGTHS_MAX] = {16, 17, 18, 0, 8,  7, 9,  6, 10, 5,
                                                            11, 4,  12, 3, 13, 2, 14, 1, 15};
    uint8_t lengths[MSY_INFLATE_SYMBOLS_MAX + INFLATE_DISTANCES_MAX] = {0};
    const uint32_t literals = 257 + inflate_read(inflate, 5);
    const uint32_t total = literals + 1 + inflate_read(inflate, 5);
    const uint32_t count = 4 + inflate_read(inflate, 4);
    for (uint32_t i = 0; i < count; i++) {
        lengths[order[i]] = (uint8_t)inflate_read(inflate, 3);
    }
    if (!inflate_build(&inflate->literals, INFLATE_CODE_LENGTHS, lengths, sizeof order)) {
        return INFLATE_END;
    }
    for (uint32_t at = 0; at < total;) {
        inflate_refill(inflate);
        const uint32_t entry = inflate_decode(&inflate->literals, &inflate->in);
        const uint32_t symbol = entry >> 16;
        const uint32_t repeats = symbol < 16    ? 1
                                 : symbol == 16 ? 3 + inflate_take(&inflate->in, 2)
                                 : symbol == 17 ? 3 + inflate_take(&inflate->in, 3)
                                                : 11 + inflate_take(&inflate->in, 7);
        if (entry == 0 || repeats > total - at || (symbol == 16 && at == 0)) {
            return INFLATE_END;
        }
        memset(lengths + at,
               symbol < 16    ? (int)symbol
               : symbol == 16 ? lengths[at - 1]
                              : 0,
               repeats);
        at += repeats;
    }
    return inflate_use_lengths(inflate, lengths, literals, total - literals);
}

static uint8_t inflate_begin_block(struct msy_inflate *inflate)
{
    if (inflate->is_last_block) {
        inflate->is_last_block = false;
        inflate_skip_bytes(inflate, 8); /* A gzip member ends with its checksum and size. */
        return inflate->is_gzip ? INFLATE_MEMBER : INFLATE_END;
    }
    inflate->is_last_block = inflate_read(inflate, 1) != 0;
    switch (inflate_read(inflate, 2)) {
    case 0:
        inflate_skip_bytes(inflate, 0);
        inflate->stored_left = inflate_read(inflate, 16);
        return (inflate_read(inflate, 16) ^ inflate->stored_left) == 0xffff ? INFLATE_STORED
                                                                            : INFLATE_END;
    case 1: return inflate_begin_fixed(inflate);
    case 2: return inflate_begin_dynamic(inflate);
    default: return INFLATE_END;
    }
}

/* ---- Data. Each function returns the next state. ---- */

static uint8_t inflate_copy_stored(struct msy_inflate *inflate, size_t limit)
{
    struct msy_inflate_bits *in = &inflate->in;
    while (inflate->stored_left > 0 && inflate->len < limit) {
        size_t len = 1;
        if (in->count == 0 && in->at != in->end) {
            len = (size_t)(in->end - in->at);
            len = len < inflate->stored_left ? len : inflate->stored_left;
            len = len < limit - inflate->len ? len : limit - inflate->len;
            memcpy(inflate->window + inflate->len, in->at, len);
            in->at += len;
            in->bits = 0;
        } else {
            inflate->window[inflate->len] =
                (uint8_t)(in->count > 0 ? inflate_take(in, 8) : inflate_read(inflate, 8));
        }
        if (in->count < 0) {
            return INFLATE_END;
        }
        inflate->len += len;
        inflate->stored_left -= (uint32_t)len;
    }
    return inflate->stored_left > 0 ? INFLATE_STORED : INFLATE_BLOCK;
}

static inline void inflate_copy_match(uint8_t *out, size_t distance, size_t len)
{
    const uint8_t *from = out - distance;
    if (distance >= 8) {
        memcpy(out, from, 8);
        memcpy(out + 8, from + 8, 8);
        for (size_t at = 16; at < len; at += 8) {
            memcpy(out + at, from + at, 8);
        }
    } else if (distance == 1) {
        memset(out, *from, len);
    } else {
        for (size_t at = 0; at < len; at++) {
            out[at] = from[at];
        }
    }
}

static uint8_t inflate_copy_coded(struct msy_inflate *inflate, size_t limit)
{
    struct msy_inflate_bits in = inflate->in; /* A copy can stay in registers. */
    size_t at = inflate->len;
    uint8_t state = INFLATE_CODED;
    while (at < limit) {
        if (in.end - in.at >= 8) { /* Bits above the count are loaded again, with the same value. */
            in.bits |= __builtin_bswap64(msy_get_be64(in.at)) << in.count;
            in.at += (63 - in.count) / 8;
            in.count |= INFLATE_REFILL_BITS;
        } else {
            inflate->in = in;
            inflate_refill(inflate);
            in = inflate->in;
        }
        const uint32_t entry = inflate_decode(&inflate->literals, &in);
        if ((entry & INFLATE_IS_VALUE) != 0 && in.count >= 0) {
            inflate->window[at++] = (uint8_t)(entry >> 16);
            continue;
        }
        if ((entry & INFLATE_IS_BASE) == 0) {
            state = (entry & INFLATE_IS_END) != 0 ? INFLATE_BLOCK : INFLATE_END;
            break;
        }
        const size_t len = (entry >> 16) + inflate_take(&in, entry >> 8 & 15);
        const uint32_t other = inflate_decode(&inflate->distances, &in);
        const size_t distance = (other >> 16) + inflate_take(&in, other >> 8 & 15);
        if ((other & INFLATE_IS_BASE) == 0 || distance > at || in.count < 0) {
            state = INFLATE_END;
            break;
        }
        inflate_copy_match(inflate->window + at, distance, len);
        at += len;
    }
    inflate->in = in;
    inflate->len = at;
    return state;
}

void msy_inflate_init(struct msy_inflate *inflate, bool is_gzip, msy_inflate_input_fn input,
                      void *user)
{
    static const uint8_t nothing[1];
    memset(inflate, 0, offsetof(struct msy_inflate, literals));
    inflate->input = input;
    inflate->user = user;
    inflate->in.at = inflate->in.end = nothing;
    inflate->is_gzip = is_gzip;
    inflate->state = is_gzip ? INFLATE_MEMBER : INFLATE_BLOCK;
}

meshsync_bytes msy_inflate_next(struct msy_inflate *inflate, size_t len)
{
    if (inflate->len > MSY_INFLATE_HISTORY_BYTES + MSY_INFLATE_STEP_BYTES_MAX) {
        memcpy(inflate->window, inflate->window + inflate->len - MSY_INFLATE_HISTORY_BYTES,
               MSY_INFLATE_HISTORY_BYTES);
        inflate->len = MSY_INFLATE_HISTORY_BYTES;
    }
    const size_t start = inflate->len;
    while (inflate->len < start + len && inflate->state != INFLATE_END) {
        const uint8_t state = inflate->state;
        const uint8_t next = state == INFLATE_CODED    ? inflate_copy_coded(inflate, start + len)
                             : state == INFLATE_STORED ? inflate_copy_stored(inflate, start + len)
                             : state == INFLATE_BLOCK  ? inflate_begin_block(inflate)
                                                       : inflate_begin_member(inflate);
        inflate->state = inflate->in.count >= 0 ? next : INFLATE_END;
    }
    return msy_bytes(inflate->window + start, inflate->len - start);
}
