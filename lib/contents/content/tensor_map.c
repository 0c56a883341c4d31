/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the header of a safetensors file: a little-endian 64-bit length, and a JSON object that
 * maps each tensor's name to its "dtype", "shape" and "data_offsets". */
#include "content/tensor_map.h"

#include <stdlib.h>

#include "secure/crypto.h"

enum { TENSOR_LENGTH_BYTES = 8, TENSOR_DIMENSIONS_MAX = 32, TENSOR_DIGITS_MAX = 18 };

size_t msy_tensor_header_bytes(meshsync_bytes prefix, uint64_t file_bytes)
{
    uint64_t len = 0;
    if (prefix.len < MSY_TENSOR_PREFIX_BYTES || prefix.data[TENSOR_LENGTH_BYTES] != '{') {
        return 0;
    }
    for (size_t i = TENSOR_LENGTH_BYTES; i > 0; i--) {
        len = len << 8 | prefix.data[i - 1];
    }
    const bool fits = len >= 2 && len <= MSY_TENSOR_HEADER_BYTES_MAX - TENSOR_LENGTH_BYTES &&
                      len + TENSOR_LENGTH_BYTES <= file_bytes;
    return fits ? (size_t)len + TENSOR_LENGTH_BYTES : 0;
}

/* Skips white space, and returns the next byte, or 0 at the end. */
static uint8_t tensor_peek(struct msy_cursor *in)
{
    while (msy_cursor_left(in) > 0 && *in->at <= ' ') {
        in->at++;
    }
    return msy_cursor_left(in) > 0 ? *in->at : 0;
}

static bool tensor_accept(struct msy_cursor *in, uint8_t symbol)
{
    return tensor_peek(in) == symbol && msy_cursor_take(in, 1) != NULL;
}

static void tensor_expect(struct msy_cursor *in, uint8_t symbol)
{
    in->failed = !tensor_accept(in, symbol);
}

/* Escapes are kept, because names are only compared. */
static meshsync_bytes tensor_string(struct msy_cursor *in)
{
    uint8_t byte = 0;
    tensor_expect(in, '"');
    const uint8_t *start = in->at;
    while (msy_cursor_u8(in, &byte) && byte != '"') {
        if (byte == '\\') {
            (void)msy_cursor_take(in, 1);
        }
    }
    return msy_bytes(start, in->failed ? 0 : (size_t)(in->at - start) - 1);
}

/* Starts the next element of an object or array, or consumes `close` and returns false. */
static bool tensor_more(struct msy_cursor *in, uint8_t close)
{
    (void)tensor_accept(in, ',');
    return !in->failed && !tensor_accept(in, close);
}

static size_t tensor_numbers(struct msy_cursor *in, uint64_t *numbers, size_t count_max)
{
    size_t count = 0;
    tensor_expect(in, '[');
    while (tensor_more(in, ']')) {
        uint64_t number = 0;
        size_t digits = 0;
        for (; digits <= TENSOR_DIGITS_MAX && tensor_peek(in) >= '0' && *in->at <= '9'; digits++) {
            number = 10 * number + (uint64_t)(*in->at++ - '0');
        }
        in->failed = digits == 0 || digits > TENSOR_DIGITS_MAX || count == count_max;
        if (!in->failed) {
            numbers[count++] = number;
        }
    }
    return count;
}

/* Types are named like F32, BF16 and I64. C64 is a pair of 32-bit floats. */
static uint8_t tensor_word_bytes(meshsync_bytes dtype)
{
    if (dtype.len < 3) {
        return 0;
    }
    const uint8_t *bits = dtype.data + dtype.len - 2;
    if (memcmp(bits, "64", 2) == 0) {
        return dtype.data[0] == 'C' ? 4 : 8;
    }
    return memcmp(bits, "32", 2) == 0 ? 4 : memcmp(bits, "16", 2) == 0 ? 2 : 0;
}

/* Reads one member of the header. "__metadata__" has only strings, and gives an empty tensor. */
static struct msy_tensor tensor_read(struct msy_cursor *in)
{
    uint64_t shape[TENSOR_DIMENSIONS_MAX] = {0}, offsets[2] = {0};
    uint8_t hash[16];
    meshsync_bytes identity[] = {tensor_string(in), {NULL, 0}, msy_bytes(shape, 0)};
    tensor_expect(in, ':');
    tensor_expect(in, '{');
    while (tensor_more(in, '}')) {
        const meshsync_bytes key = tensor_string(in);
        tensor_expect(in, ':');
        if (msy_bytes_equal(key, msy_key_name("dtype"))) {
            identity[1] = tensor_string(in);
        } else if (tensor_peek(in) == '"') {
            (void)tensor_string(in);
        } else if (msy_bytes_equal(key, msy_key_name("data_offsets"))) {
            (void)tensor_numbers(in, offsets, 2);
        } else {
            identity[2].len = sizeof *shape * tensor_numbers(in, shape, TENSOR_DIMENSIONS_MAX);
        }
    }
    msy_hash(hash, sizeof hash, identity, 3);
    return (struct msy_tensor){.first = offsets[0],
                               .end = offsets[1],
                               .identity = msy_get_be64(hash),
                               .word_bytes = tensor_word_bytes(identity[1])};
}

static struct msy_tensor *tensor_items(const struct msy_tensor_map *map, size_t *count)
{
    *count = map->tensors.len / sizeof(struct msy_tensor);
    return (void *)map->tensors.data;
}

static int tensor_by_offset(const void *left, const void *right)
{
    const struct msy_tensor *a = left, *b = right;
    return (a->first > b->first) - (a->first < b->first);
}

static int tensor_by_identity(const void *left, const void *right)
{
    const struct msy_tensor *a = left, *b = right;
    return (a->identity > b->identity) - (a->identity < b->identity);
}

static bool tensor_parse(struct msy_tensor_map *map, meshsync_bytes header, uint64_t file_bytes)
{
    struct msy_cursor in;
    size_t count = 0;
    const size_t start = msy_tensor_header_bytes(header, file_bytes);
    if (start == 0 || start > header.len) {
        return false;
    }
    msy_cursor_init(
        &in, msy_bytes(header.data + MSY_TENSOR_PREFIX_BYTES, start - MSY_TENSOR_PREFIX_BYTES));
    while (tensor_more(&in, '}')) {
        struct msy_tensor tensor = tensor_read(&in);
        tensor.first += start;
        tensor.end += start;
        if (tensor.first < tensor.end &&
            msy_buf_append(&map->tensors, &tensor, sizeof tensor) != MESHSYNC_OK) {
            return false;
        }
    }
    struct msy_tensor *tensors = tensor_items(map, &count);
    if (in.failed || count == 0) {
        return false;
    }
    qsort(tensors, count, sizeof *tensors, tensor_by_offset);
    for (size_t i = 0; i < count; i++) {
        if (tensors[i].end > (i + 1 < count ? tensors[i + 1].first : file_bytes)) {
            return false;
        }
    }
    return true;
}

void msy_tensor_map_init(struct msy_tensor_map *map, struct msy_alloc *alloc, meshsync_bytes header,
                         uint64_t file_bytes)
{
    msy_buf_init(&map->tensors, alloc, MSY_TENSOR_HEADER_BYTES_MAX);
    if (!tensor_parse(map, header, file_bytes)) {
        msy_buf_reset(&map->tensors);
    }
}

void msy_tensor_map_fini(struct msy_tensor_map *map)
{
    msy_buf_fini(&map->tensors);
}

void msy_tensor_map_match(struct msy_tensor_map *map, struct msy_tensor_map *base)
{
    size_t count = 0, base_count = 0;
    struct msy_tensor *tensors = tensor_items(map, &count);
    struct msy_tensor *earlier = tensor_items(base, &base_count);
    if (base_count == 0) {
        return;
    }
    qsort(earlier, base_count, sizeof *earlier, tensor_by_identity);
    for (size_t i = 0; i < count; i++) {
        const struct msy_tensor *same =
            bsearch(&tensors[i], earlier, base_count, sizeof *earlier, tensor_by_identity);
        if (same != NULL && same->end - same->first == tensors[i].end - tensors[i].first) {
            tensors[i].base_first = same->first;
        }
    }
}

const struct msy_tensor *msy_tensor_map_find(const struct msy_tensor_map *map, uint64_t offset)
{
    size_t count = 0, low = 0;
    const struct msy_tensor *tensors = tensor_items(map, &count);
    for (size_t high = count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (tensors[middle].end <= offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < count ? &tensors[low] : NULL;
}
