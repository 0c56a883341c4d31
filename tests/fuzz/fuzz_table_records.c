/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parsers of a table's control records, and of the Python schemas of release 0.2.
 * The input is a msgpack value. An accepted record must survive writing and parsing again. */
#include <stdlib.h>

#include "table/alterations.h"
#include "table/old_schemas.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static bool wrap(meshsync_bytes array, struct msy_buf *payload)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = array};
    msy_buf_reset(payload);
    return msy_value_encode(&value, payload, NULL) == MESHSYNC_OK;
}

static void take(meshsync_bytes payload, struct msy_buf *array, struct msy_buf *again)
{
    struct msy_layout_record layouts[2];
    struct msy_drop_record drops[2];
    struct msy_schema schemas[2];
    if (msy_layout_record_read(payload, &layouts[0])) {
        must(msy_layout_record_write(&layouts[0], array) == MESHSYNC_OK);
        must(wrap(msy_buf_bytes(array), again));
        must(msy_layout_record_read(msy_buf_bytes(again), &layouts[1]));
        must(layouts[0].rank == layouts[1].rank && layouts[0].generation == layouts[1].generation);
        must(msy_bytes_equal(layouts[0].encoding, layouts[1].encoding));
    }
    msy_buf_reset(array);
    if (msy_drop_record_read(payload, &drops[0])) {
        must(msy_drop_record_write(&drops[0], array) == MESHSYNC_OK);
        must(wrap(msy_buf_bytes(array), again));
        must(msy_drop_record_read(msy_buf_bytes(again), &drops[1]));
        must(memcmp(&drops[0], &drops[1], sizeof drops[0]) == 0);
    }
    msy_buf_reset(array);
    if (msy_schema_parse(payload, &schemas[0])) {
        must(msy_schema_write(&schemas[0], array) == MESHSYNC_OK);
        must(wrap(msy_buf_bytes(array), again));
        must(msy_schema_parse(msy_buf_bytes(again), &schemas[1]));
        must(schemas[0].type == schemas[1].type && schemas[0].born == schemas[1].born);
        must(schemas[0].flags == schemas[1].flags);
        must(msy_bytes_equal(schemas[0].fields, schemas[1].fields));
    }
}

static void take_alteration(meshsync_bytes payload, struct msy_buf *array, struct msy_buf *again)
{
    struct msy_alteration records[2] = {{.id = {0}}, {.id = {1}}};
    struct msy_alterations all;
    if (!msy_alteration_read(payload, &records[0])) {
        return;
    }
    msy_buf_reset(array);
    must(msy_alteration_write(&records[0], array) == MESHSYNC_OK);
    must(wrap(msy_buf_bytes(array), again));
    must(msy_alteration_read(msy_buf_bytes(again), &records[1]));
    must(records[0].sequence == records[1].sequence && records[0].kind == records[1].kind);
    msy_alterations_init(&all, array->alloc);
    for (size_t i = 0; i < 3; i++) {
        must(msy_alterations_add(&all, records[i % 2]) == MESHSYNC_OK);
    }
    must(msy_alterations_evaluate(&all) == MESHSYNC_OK && all.count == 2 && all.items[0].active);
    must(all.items[0].subject.data == all.items[1].subject.data);
    must(strlen((const char *)all.items[1].name.data) == records[0].name.len);
    msy_alterations_fini(&all);
}

/* Each column of an old schema must have a name from the input, and a valid type or none. */
static void take_old(struct msy_alloc *alloc, meshsync_bytes payload, bool of_fields)
{
    struct msy_old_schemas old;
    struct msy_old_version version = {.columns_count = 0};
    msy_old_schemas_init(&old, alloc, of_fields);
    must(msy_old_schemas_parse(&old, payload, &version) == MESHSYNC_OK);
    must(version.columns_count <= MESHSYNC_FIELDS_MAX);
    for (uint32_t i = 0; i < version.columns_count; i++) {
        const meshsync_column *column = &version.columns[i];
        must(memmem(payload.data, payload.len, column->name, strlen(column->name)) != NULL);
        must(column->type.kind == MESHSYNC_KIND_NULL || msy_type_valid(&column->type));
    }
    msy_old_schemas_fini(&old);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_buf buffers[3];
    msy_alloc_init(&alloc, NULL, NULL, 0);
    for (size_t i = 0; i < 3; i++) {
        msy_buf_init(&buffers[i], &alloc, 2 * MESHSYNC_VALUE_BYTES_MAX);
    }
    if (wrap(msy_bytes(data, size), &buffers[0])) {
        take(msy_buf_bytes(&buffers[0]), &buffers[1], &buffers[2]);
        take_alteration(msy_buf_bytes(&buffers[0]), &buffers[1], &buffers[2]);
        take_old(&alloc, msy_buf_bytes(&buffers[0]), false);
        take_old(&alloc, msy_buf_bytes(&buffers[0]), true);
    }
    take_old(&alloc, msy_bytes(data, size), false); /* A payload of any type. */
    for (size_t i = 0; i < 3; i++) {
        msy_buf_fini(&buffers[i]);
    }
    return 0;
}
