/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the stamps of edited rows, and the value that wraps them. The first byte is the number of
 * columns. Accepted stamps must be written as they were read. */
#include <stdlib.h>

#include "table/object.h"
#include "table/row_encoding.h"
#include "table/row_stamps.h"
#include "wire/value.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void take_stamps(meshsync_bytes bytes, uint32_t columns, struct msy_arena *arena,
                        struct msy_buf *again)
{
    struct msy_stamps stamps;
    if (bytes.len == 0 || msy_stamps_parse(bytes, columns, arena, &stamps) != MESHSYNC_OK) {
        return;
    }
    must(msy_stamps_write(&stamps, again) == MESHSYNC_OK);
    must(msy_bytes_equal(msy_buf_bytes(again), bytes));
    for (uint32_t i = 0; i < stamps.hidden_count; i++) {
        meshsync_cell cell;
        must(stamps.hidden[i].entry < stamps.count && stamps.hidden[i].position <= columns);
        (void)msy_field_decode(stamps.hidden[i].bytes, arena, &cell);
    }
}

static void take_object(const meshsync_value *value, meshsync_bytes stamps, struct msy_arena *arena,
                        struct msy_buf *again)
{
    struct msy_object object;
    meshsync_value written;
    must(msy_object_decode(value, stamps, arena, &object));
    for (uint32_t i = 0; i < object.count; i++) {
        must(msy_object_find(&object, object.cells[i].name) == i);
    }
    must(msy_object_encode(&object, again, &written) == MESHSYNC_OK);
    must(msy_bytes_equal(written.bytes, value->bytes));
    take_stamps(object.stamps, object.count, arena, again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_arena arena;
    struct msy_buf again;
    meshsync_value value;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    meshsync_bytes layout;
    if (size < 2) {
        return 0;
    }
    const meshsync_bytes input = {data + 1, size - 1};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_arena_init(&arena, &alloc);
    msy_buf_init(&again, &alloc, MESHSYNC_VALUE_BYTES_MAX);
    take_stamps(input, data[0], &arena, &again);
    if (msy_msgpack_check(input) == input.len) {
        (void)msy_value_decode_timed(input, &value);
        const meshsync_bytes stamps = msy_value_stamps(input, &value);
        must(stamps.len < input.len);
        take_stamps(stamps, data[0], &arena, &again);
        if (msy_object_is(&value)) {
            take_object(&value, stamps, &arena, &again);
        }
        if (msy_row_open(&value, id, &body) && msy_row_open_inline(id, &body, &layout)) {
            must(layout.len + body.len < value.bytes.len);
        }
    }
    msy_buf_fini(&again);
    msy_arena_fini(&arena);
    return 0;
}
