/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the records of the content protocol. */
#include "wire/message_content.h"

enum {
    GET_KIND_MASK = 7,
    GET_PRIORITY_SHIFT = 3,
    GET_NEW_ROOT = 0x20,
    GET_HAS_BASE = 0x40,
    GET_NEW_BASE = 0x80
};

/* Reads a varint. If it exceeds `max`, fails the cursor and returns 0. */
static uint64_t record_number(struct msy_cursor *in, uint64_t max)
{
    uint64_t value = 0;
    if (!msy_cursor_varint(in, &value) || value > max) {
        in->failed = true;
        return 0;
    }
    return value;
}

static void record_put_bytes(meshsync_bytes bytes, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, bytes.len);
    (void)msy_buf_append(out, bytes.data, bytes.len);
}

bool msy_root_same(const struct msy_content_root *a, const struct msy_content_root *b)
{
    return a->size == b->size && a->levels == b->levels && memcmp(a->id, b->id, sizeof a->id) == 0;
}

void msy_root_encode(const struct msy_content_root *root, struct msy_buf *out)
{
    (void)msy_buf_append(out, root->id, sizeof root->id);
    (void)msy_buf_append_varint(out, root->size);
    (void)msy_buf_append_u8(out, root->levels);
}

bool msy_root_decode(struct msy_cursor *in, struct msy_content_root *root)
{
    (void)msy_cursor_copy(in, root->id, sizeof root->id);
    root->size = record_number(in, MSY_CONTENT_BYTES_MAX);
    root->levels = (uint8_t)record_number(in, MSY_CONTENT_LEVELS_MAX);
    return !in->failed;
}

void msy_span_encode(struct msy_byte_span span, uint64_t previous_end, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, span.first - previous_end);
    (void)msy_buf_append_varint(out, span.end - span.first);
}

bool msy_span_decode(struct msy_cursor *in, struct msy_byte_span *span)
{
    if (msy_cursor_left(in) == 0) {
        return false;
    }
    span->first = span->end + record_number(in, MSY_CONTENT_BYTES_MAX - span->end);
    span->end = span->first + record_number(in, MSY_CONTENT_BYTES_MAX - span->first);
    in->failed |= span->first == span->end;
    return !in->failed;
}

static bool record_spans(struct msy_cursor *in, uint32_t count_max, meshsync_bytes *spans,
                         struct msy_byte_span *hull)
{
    if (!msy_cursor_bytes(in, (size_t)record_number(in, UINT32_MAX), spans)) {
        return false;
    }
    struct msy_cursor list;
    struct msy_byte_span span = {0, 0};
    uint32_t count = 0;
    msy_cursor_init(&list, *spans);
    for (*hull = span; msy_span_decode(&list, &span); count++) {
        hull->first = count == 0 ? span.first : hull->first;
        hull->end = span.end;
    }
    return !in->failed && !list.failed && count <= count_max;
}

static bool record_has_spans(enum msy_get_kind kind)
{
    return kind == MSY_GET_BYTES || kind == MSY_GET_FINE || kind == MSY_GET_FORWARD;
}

void msy_get_record_encode(const struct msy_get_record *get, struct msy_get_context *context,
                           struct msy_buf *out)
{
    bool new_root = get->kind != MSY_GET_RAISE && !msy_root_same(&get->root, &context->root);
    bool new_base = get->has_base && !msy_root_same(&get->base, &context->base);
    const enum msy_get_kind kind = get->lists > 0               ? MSY_GET_FINE
                                   : get->kind == MSY_GET_LINKS ? MSY_GET_LIST
                                                                : get->kind;
    int flags = (int)kind | get->priority << GET_PRIORITY_SHIFT | (new_root ? GET_NEW_ROOT : 0) |
                (get->has_base ? GET_HAS_BASE : 0) | (new_base ? GET_NEW_BASE : 0);
    (void)msy_buf_append_varint(out, get->number);
    (void)msy_buf_append_u8(out, (uint8_t)flags);
    if (new_root) {
        context->root = get->root;
        msy_root_encode(&get->root, out);
    }
    if (new_base) {
        context->base = get->base;
        msy_root_encode(&get->base, out);
    }
    if (get->has_base) {
        (void)msy_buf_append_varint(
            out, (uint64_t)(get->shift < 0 ? -2 * get->shift - 1 : 2 * get->shift));
    }
    if (get->kind == MSY_GET_LIST) {
        (void)msy_buf_append(out, get->node, sizeof get->node);
    } else if (get->kind == MSY_GET_FORWARD || get->kind == MSY_GET_LINKS) {
        (void)msy_buf_append_u8(out, get->hops);
    } else if (kind == MSY_GET_FINE) {
        (void)msy_buf_append_u8(out, (uint8_t)(get->lists > 0 ? 1 + get->lists : get->is_edges));
    }
    if (record_has_spans(get->kind)) {
        record_put_bytes(get->spans, out);
    }
}

bool msy_get_record_decode(struct msy_cursor *in, struct msy_get_context *context,
                           struct msy_get_record *get)
{
    uint8_t flags = 0;
    *get = (struct msy_get_record){0};
    get->number = (uint32_t)record_number(in, MSY_CONTENT_REQUESTS_MAX - 1);
    if (!msy_cursor_u8(in, &flags) ||
        ((flags & GET_NEW_ROOT) != 0 && !msy_root_decode(in, &context->root)) ||
        ((flags & GET_NEW_BASE) != 0 && !msy_root_decode(in, &context->base))) {
        return false;
    }
    get->kind = (enum msy_get_kind)(flags & GET_KIND_MASK);
    get->priority = (flags >> GET_PRIORITY_SHIFT) & 3;
    get->has_base = (flags & GET_HAS_BASE) != 0;
    get->root = context->root;
    if (get->has_base) {
        int64_t zigzag = (int64_t)record_number(in, 2 * MSY_CONTENT_BYTES_MAX);
        get->shift = zigzag % 2 == 0 ? zigzag / 2 : -(zigzag + 1) / 2;
        get->base = context->base;
        get->kind = get->kind == MSY_GET_LIST ? MSY_GET_LINKS : get->kind;
    }
    if (get->kind == MSY_GET_LIST) {
        (void)msy_cursor_copy(in, get->node, sizeof get->node);
    } else if (get->kind == MSY_GET_FORWARD || get->kind == MSY_GET_LINKS) {
        get->hops = (uint8_t)record_number(in, MSY_CONTENT_HOPS_MAX - 1);
    } else if (get->kind == MSY_GET_FINE) {
        const uint64_t mode = record_number(in, 1u + get->root.levels);
        get->is_edges = mode == 1;
        get->lists = (uint8_t)(mode > 1 ? mode - 1 : 0);
    }
    if (!record_has_spans(get->kind)) {
        return !in->failed;
    }
    uint32_t count_max = get->kind == MSY_GET_BYTES || get->is_edges ? MSY_CONTENT_SPANS_MAX : 1;
    get->kind = get->lists > 0 ? MSY_GET_BYTES : get->kind;
    return record_spans(in, count_max, &get->spans, &get->hull) && get->hull.end > 0 &&
           get->hull.end <= get->root.size &&
           (get->kind == MSY_GET_FORWARD ||
            get->hull.end - get->hull.first <=
                (get->lists > 0 ? MSY_CONTENT_DESCENT_BYTES_MAX : MSY_CONTENT_PART_BYTES_MAX));
}

void msy_piece_record_encode(const struct msy_piece_record *piece, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, piece->number);
    (void)msy_buf_append_u8(out, piece->coding.kind);
    if (piece->coding.kind != MSY_CODEC_RAW) {
        (void)msy_buf_append_u8(out, piece->coding.width);
        (void)msy_buf_append_varint(out, piece->length);
    }
    if (piece->coding.kind == MSY_CODEC_DELTA) {
        (void)msy_buf_append_varint(out, piece->base_offset);
    }
    record_put_bytes(piece->encoded, out);
}

bool msy_piece_record_decode(struct msy_cursor *in, struct msy_piece_record *piece)
{
    *piece = (struct msy_piece_record){.length = MSY_CODEC_PLAIN_BYTES_MAX};
    piece->number = (uint32_t)record_number(in, MSY_CONTENT_REQUESTS_MAX - 1);
    piece->coding.kind = (uint8_t)record_number(in, MSY_CODEC_DELTA);
    if (piece->coding.kind != MSY_CODEC_RAW) {
        (void)msy_cursor_u8(in, &piece->coding.width);
        piece->length = (uint32_t)record_number(in, MSY_CODEC_PLAIN_BYTES_MAX);
    }
    if (piece->coding.kind == MSY_CODEC_DELTA) {
        piece->base_offset = record_number(in, MSY_CONTENT_BYTES_MAX);
    }
    uint32_t encoded_bytes = (uint32_t)record_number(in, piece->length);
    if (piece->coding.kind == MSY_CODEC_RAW) {
        piece->length = encoded_bytes;
    }
    return encoded_bytes > 0 && msy_cursor_bytes(in, encoded_bytes, &piece->encoded);
}

void msy_have_record_encode(const struct msy_have_record *have, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, have->number);
    (void)msy_buf_append_u8(out, (uint8_t)have->state);
    if (have->state == MSY_HAVE_SPANS) {
        record_put_bytes(have->spans, out);
    } else {
        (void)msy_buf_append_u8(out, have->value);
    }
    if (have->state == MSY_HAVE_HOLDER) {
        (void)msy_buf_append(out, have->device, sizeof have->device);
    } else if (have->state == MSY_HAVE_PATH) {
        (void)msy_buf_append(out, have->path.data, have->path.len);
    }
}

static bool record_path(struct msy_cursor *in, struct msy_have_record *have)
{
    have->value = (uint8_t)record_number(in, MSY_CONTENT_PATH_MAX);
    const uint8_t *start = in->at;
    bool is_valid = have->value > 0;
    for (unsigned i = 0; is_valid && i < 2u * have->value; i++) {
        struct msy_content_root root;
        is_valid = msy_root_decode(in, &root) && root.size > MSY_CONTENT_INLINE_BYTES_MAX;
    }
    have->path = msy_bytes(start, (size_t)(in->at - start));
    return is_valid;
}

bool msy_have_record_decode(struct msy_cursor *in, struct msy_have_record *have)
{
    struct msy_byte_span hull;
    *have = (struct msy_have_record){0};
    have->number = (uint32_t)record_number(in, MSY_CONTENT_REQUESTS_MAX - 1);
    uint64_t state = record_number(in, MSY_HAVE_PATH);
    have->state = (enum msy_have_state)state;
    if (have->state == MSY_HAVE_PATH) {
        return record_path(in, have);
    }
    return have->state == MSY_HAVE_SPANS
               ? record_spans(in, MSY_CONTENT_SPANS_MAX, &have->spans, &hull)
               : msy_cursor_u8(in, &have->value) &&
                     (have->state != MSY_HAVE_HOLDER ||
                      msy_cursor_copy(in, have->device, sizeof have->device));
}
