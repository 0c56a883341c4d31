/* SPDX-License-Identifier: Apache-2.0 */
/* Reads each input as a reference, a list node, a fine list, a safetensors header and a piece. */
#include "content/content.h"
#include "fuzz/kit.h"
#include "wire/content_codec.h"

static struct msy_alloc alloc;

static void read_reference(meshsync_bytes input)
{
    struct msy_reference reference, again;
    struct msy_buf out;
    if (msy_reference_decode(input, &reference)) {
        msy_buf_init(&out, &alloc, MSY_REFERENCE_BYTES_MAX);
        kit_must(msy_reference_encode(&reference, &out) == MESHSYNC_OK);
        kit_must(msy_reference_decode(msy_buf_bytes(&out), &again));
        kit_must(again.root.size == reference.root.size && again.mtime_ns == reference.mtime_ns);
        msy_buf_fini(&out);
    }
}

static meshsync_status load(void *user, const uint8_t hash[32], struct msy_buf *node)
{
    const meshsync_bytes *input = user;
    (void)hash;
    return msy_buf_append(node, input->data, input->len);
}

static void read_lists(meshsync_bytes input)
{
    struct msy_content_root root = {.levels = 1};
    struct msy_cursor in;
    struct msy_list_entry entry;
    struct msy_tree_cursor cursor;
    struct msy_tree_item item;
    uint32_t length = 0;
    uint64_t hash = 0;
    for (msy_cursor_init(&in, input); msy_fine_list_next(&in, &length, &hash);) {
        kit_must(length > 0 && length <= MSY_FINE_BYTES_MAX);
    }
    for (msy_cursor_init(&in, input); msy_list_next(&in, &entry);) {
        root.size += entry.length * entry.repeats;
    }
    msy_list_hash(1, input, root.id);
    msy_tree_cursor_init(&cursor, &alloc, &root);
    cursor.load = load;
    cursor.user = &input;
    if (msy_tree_find(&cursor, root.size - 1, 0, &item) == MESHSYNC_OK) {
        kit_must(item.offset + item.root.size == root.size &&
                 item.root.size <= MSY_CHUNK_BYTES_MAX);
    }
    msy_tree_cursor_fini(&cursor);
}

static void read_tensors(meshsync_bytes input)
{
    struct msy_tensor_map map, base;
    const struct msy_tensor *tensor = NULL;
    msy_tensor_map_init(&map, &alloc, input, UINT32_MAX);
    msy_tensor_map_init(&base, &alloc, input, UINT32_MAX);
    msy_tensor_map_match(&map, &base);
    for (uint64_t at = 0; (tensor = msy_tensor_map_find(&map, at)) != NULL; at = tensor->end) {
        kit_must(at <= tensor->first && tensor->first < tensor->end && tensor->end <= UINT32_MAX);
    }
    msy_tensor_map_fini(&map);
    msy_tensor_map_fini(&base);
}

static void read_piece(struct msy_codec *codec, meshsync_bytes input)
{
    static uint8_t plain[MSY_CODEC_PLAIN_BYTES_MAX], base[MSY_CODEC_PLAIN_BYTES_MAX];
    struct msy_coding coding = {input.data[0], input.data[1]};
    struct msy_codec_choice choice = {0};
    const size_t len = msy_get_be16(input.data + 2);
    const struct msy_codec_piece piece = {.plain = {input.data + 4, input.len - 4},
                                          .base = {input.data, input.len - 4},
                                          .offset = len};
    (void)msy_codec_decode(codec, coding, piece.plain, base, plain + sizeof plain - len, len);
    const meshsync_bytes encoded = msy_codec_encode(codec, &choice, &piece, &coding);
    kit_must(msy_codec_decode(codec, coding, encoded, input.data, plain, piece.plain.len));
    kit_must(memcmp(plain, piece.plain.data, piece.plain.len) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct msy_codec *codec;
    if (codec == NULL) {
        msy_alloc_init(&alloc, NULL, NULL, 0);
        kit_must(msy_codec_new(&alloc, &codec) == MESHSYNC_OK);
    }
    read_reference(msy_bytes(data, size));
    read_lists(msy_bytes(data, size));
    read_tensors(msy_bytes(data, size));
    if (size > 4 && size <= MSY_CODEC_PLAIN_BYTES_MAX) {
        read_piece(codec, msy_bytes(data, size));
    }
    return 0;
}
