/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a table from Arrow arrays and reads it back, compared with puts and a scan of plain
 * values. */
#include <stdio.h>
#include <stdlib.h>

#include <meshsync/arrow.h>

#include "own.h"

enum { ARROW_COLUMNS = 5, ARROW_TXN_PUTS = 32768 };

/* One batch with a column of shuffled ids and four more columns of the same numbers. */
struct arrow_input {
    struct ArrowSchema fields[ARROW_COLUMNS], *field_list[ARROW_COLUMNS];
    struct ArrowArray arrays[ARROW_COLUMNS], *array_list[ARROW_COLUMNS];
    const void *buffers[2];
    int64_t rows;
    bool taken;
};

static void arrow_release_schema(struct ArrowSchema *schema)
{
    schema->release = NULL;
}

static void arrow_release_array(struct ArrowArray *array)
{
    array->release = NULL;
}

static void arrow_release_stream(struct ArrowArrayStream *stream)
{
    stream->release = NULL;
}

static int arrow_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    static const char *const names[ARROW_COLUMNS] = {"id", "a", "b", "c", "d"};
    struct arrow_input *input = stream->private_data;
    for (size_t i = 0; i < ARROW_COLUMNS; i++) {
        input->fields[i] = (struct ArrowSchema){.format = i < 3 ? "l" : "g", .name = names[i]};
        input->field_list[i] = &input->fields[i];
    }
    *out = (struct ArrowSchema){.format = "+s",
                                .n_children = ARROW_COLUMNS,
                                .children = input->field_list,
                                .release = arrow_release_schema};
    return 0;
}

static int arrow_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    struct arrow_input *input = stream->private_data;
    for (size_t i = 0; i < ARROW_COLUMNS; i++) {
        input->arrays[i] =
            (struct ArrowArray){.length = input->rows, .n_buffers = 2, .buffers = input->buffers};
        input->array_list[i] = &input->arrays[i];
    }
    *out = (struct ArrowArray){.length = input->rows,
                               .n_buffers = 1,
                               .buffers = input->buffers,
                               .n_children = ARROW_COLUMNS,
                               .children = input->array_list,
                               .release = input->taken ? NULL : arrow_release_array};
    input->taken = true;
    return 0;
}

/* Adds the rows per second of a load and of a read to figures[0] and figures[1]. */
static void arrow_measure(const int64_t *ids, uint64_t rows, struct kit_figures figures[2])
{
    static const char *const key[] = {"id"};
    struct arrow_input input = {.buffers = {NULL, ids}, .rows = (int64_t)rows};
    struct ArrowArrayStream stream = {arrow_schema, arrow_next, NULL, arrow_release_stream, &input};
    const meshsync_table_options create = {.size = sizeof create, .create = 1};
    const meshsync_load_options options = {.size = sizeof options, .key = key, .key_count = 1};
    meshsync_error error = {0};
    meshsync_table *table = NULL;
    meshsync_snapshot *snapshot = NULL;
    struct ArrowSchema schema;
    struct ArrowArray array;
    struct own_store own;
    own_open(&own);
    kit_ok(meshsync_table_open(own.space, "rows", &create, &table, &error), &error, "open");
    double start_s = kit_now_s();
    kit_ok(meshsync_table_load(table, &stream, &options, NULL, &error), &error, "load");
    kit_add(&figures[0], (double)rows / (kit_now_s() - start_s));
    kit_ok(meshsync_snapshot_open(own.space, &snapshot, &error), &error, "snapshot");
    start_s = kit_now_s();
    kit_ok(meshsync_table_to_arrow(table, snapshot, NULL, &schema, &array, &error), &error, "read");
    kit_add(&figures[1], (double)rows / (kit_now_s() - start_s));
    if (array.length != input.rows) {
        kit_fail("a read", "found another number of rows");
    }
    schema.release(&schema);
    array.release(&array);
    meshsync_snapshot_close(snapshot);
    own_close(&own);
}

static void arrow_measure_plain(uint64_t rows, struct kit_figures figures[2])
{
    struct own_store own;
    own_open(&own);
    double start_s = kit_now_s();
    for (uint64_t first = 0; first < rows; first += ARROW_TXN_PUTS) {
        own_commit(own.space, OWN_SORTED, first,
                   rows - first < ARROW_TXN_PUTS ? rows - first : ARROW_TXN_PUTS, NULL);
    }
    kit_add(&figures[0], (double)rows / (kit_now_s() - start_s));
    start_s = kit_now_s();
    const uint64_t found = own_scan(&own);
    kit_add(&figures[1], (double)found / (kit_now_s() - start_s));
    own_close(&own);
}

int main(int argc, char **argv)
{
    static const char *const what[] = {"load of shuffled rows", "read as Arrow arrays"};
    static const char *const against[] = {"puts of sorted keys", "a scan of plain values"};
    struct kit_options options = {.puts = 100000, .batch = 1, .single = 1, .rounds = 3};
    struct kit_figures plain[2] = {{.count = 0}, {.count = 0}};
    struct kit_figures arrow[2] = {{.count = 0}, {.count = 0}};
    kit_options(argc, argv, &options);
    int64_t *ids = calloc(options.puts, sizeof *ids);
    if (ids == NULL) {
        kit_fail("the input", "does not fit in memory");
    }
    for (uint64_t i = 0; i < options.puts; i++) {
        const uint64_t other = kit_pick(i, i + 1);
        ids[i] = ids[other];
        ids[other] = (int64_t)i;
    }
    for (uint64_t round = 0; round < options.rounds; round++) {
        arrow_measure_plain(options.puts, plain);
        arrow_measure(ids, options.puts, arrow);
    }
    for (size_t i = 0; i < 2; i++) {
        kit_print(&(struct kit_report){.bench = "arrow",
                                       .what = what[i],
                                       .unit = "rows/s",
                                       .against = against[i],
                                       .n = options.puts,
                                       .larger_is_better = true,
                                       .bare = &plain[i],
                                       .meshsync = &arrow[i]});
    }
    free(ids);
    return 0;
}
