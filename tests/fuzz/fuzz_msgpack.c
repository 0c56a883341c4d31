/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the MessagePack validator. msgpack-c must read any accepted input as one value, write it
 * back as the same bytes, and use no more memory than a small multiple of its size.
 */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <msgpack.h>

#include "wire/msgpack_canonicalize.h"
#include "wire/value.h"
#include "wire/value_array.h"

enum {
    /* An element has 24 bytes in memory and at least one in the input; chunks double. */
    BYTES_PER_BYTE = 64,
    BYTES_ONCE = 64 << 10 /* The first chunk and the output buffer. */
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(int good)
{
    if (!good) {
        abort();
    }
}

/* Bytes that the zone of an unpacked value holds, as its objects tell. */
static size_t cost(const msgpack_object *object)
{
    size_t sum = 0;
    if (object->type == MSGPACK_OBJECT_ARRAY) {
        sum += object->via.array.size * sizeof(msgpack_object);
        for (uint32_t i = 0; i < object->via.array.size; i++) {
            sum += cost(&object->via.array.ptr[i]);
        }
    } else if (object->type == MSGPACK_OBJECT_MAP) {
        sum += object->via.map.size * sizeof(msgpack_object_kv);
        for (uint32_t i = 0; i < object->via.map.size; i++) {
            sum += cost(&object->via.map.ptr[i].key) + cost(&object->via.map.ptr[i].val);
        }
    }
    return sum;
}

static void compare(const uint8_t *data, size_t len)
{
    msgpack_unpacked unpacked;
    msgpack_sbuffer again;
    msgpack_packer packer;
    size_t end = 0;
    msgpack_unpacked_init(&unpacked);
    msgpack_sbuffer_init(&again);
    must(msgpack_unpack_next(&unpacked, (const char *)data, len, &end) == MSGPACK_UNPACK_SUCCESS);
    must(end == len && cost(&unpacked.data) <= BYTES_PER_BYTE * len + BYTES_ONCE);
    msgpack_packer_init(&packer, &again, msgpack_sbuffer_write);
    must(msgpack_pack_object(&packer, unpacked.data) == 0);
    must(again.size == len && memcmp(again.data, data, len) == 0);
    msgpack_sbuffer_destroy(&again);
    msgpack_unpacked_destroy(&unpacked);
}

/* The strict reader and the validator are of one mind about heads. */
static void read_heads(const uint8_t *data, size_t size, size_t len)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    meshsync_bytes raw = {NULL, 0};
    msy_cursor_init(&cursor, (meshsync_bytes){data, size});
    bool whole = msy_mp_raw(&cursor, &raw);
    must(whole == (len > 0) && (!whole || raw.len == len));
    msy_cursor_init(&cursor, (meshsync_bytes){data, len > 0 ? len : size});
    while (msy_cursor_left(&cursor) > 0 && msy_mp_read(&cursor, &head)) {
    }
    must(len == 0 || msy_cursor_left(&cursor) == 0);
}

/* Whatever can be packed becomes canonical, at most twice as long; what is canonical stays. */
static void pack(const uint8_t *data, size_t size, size_t len)
{
    struct msy_alloc alloc;
    struct msy_buf packed;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&packed, &alloc, 2 * size);
    meshsync_status status = msy_msgpack_pack((meshsync_bytes){data, size}, &packed, NULL);
    must(status == MESHSYNC_OK || status == MESHSYNC_E_INVALID);
    must(status != MESHSYNC_OK || msy_msgpack_check(msy_buf_bytes(&packed)) == packed.len);
    must(len != size || size == 0 ||
         (status == MESHSYNC_OK && packed.len == size && memcmp(packed.data, data, size) == 0));
    msy_buf_fini(&packed);
}

static void inside(meshsync_bytes part, meshsync_bytes whole)
{
    must(part.len == 0 || (part.data >= whole.data && part.len <= whole.len &&
                           (size_t)(part.data - whole.data) <= whole.len - part.len));
}

/* What is read of a value lies within it, and is written again as the same bytes. */
static void read_value(meshsync_bytes payload)
{
    meshsync_value value;
    meshsync_array array;
    struct msy_cursor columns;
    uint64_t version = 0;
    uint32_t count = 0;
    struct msy_alloc alloc;
    struct msy_buf again;
    msy_value_decode(payload, &value);
    inside(value.bytes, payload);
    if (value.type == MESHSYNC_VALUE_OPAQUE) {
        return;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&again, &alloc, payload.len);
    must(msy_value_encode(&value, &again, NULL) == MESHSYNC_OK);
    must(msy_bytes_equal(msy_buf_bytes(&again), payload));
    msy_buf_fini(&again);
    if (value.type == MESHSYNC_VALUE_ARRAY) {
        must(msy_array_parse(value.bytes, &array));
        inside(array.data, value.bytes);
    }
    if (value.type == MESHSYNC_VALUE_ROW) {
        must(msy_row_parse(value.bytes, &version, &count, &columns));
        for (uint32_t i = 0; i < count; i++) {
            meshsync_bytes raw;
            must(msy_mp_raw(&columns, &raw));
            msy_value_decode(raw, &value);
            inside(value.bytes, payload);
        }
        must(msy_cursor_left(&columns) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t len = msy_msgpack_check((meshsync_bytes){data, size});
    must(len <= size);
    if (len > 0) {
        must(msy_msgpack_check((meshsync_bytes){data, len}) == len);
        must(msy_msgpack_check((meshsync_bytes){data, len - 1}) == 0);
        compare(data, len);
        read_value((meshsync_bytes){data, len});
    }
    read_heads(data, size, len);
    pack(data, size, len);
    return 0;
}
