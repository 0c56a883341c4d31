/* SPDX-License-Identifier: Apache-2.0 */
/* Tests loading hand-built Arrow arrays into tables, and reading tables as Arrow arrays. */
#include "unit/table/arrow_kit.h"

/* ---- Loading ---- */

static struct column *sliced(struct column *values, int64_t offset)
{
    values->array.offset = offset;
    return values;
}

static void test_reads_sliced_arrays_of_each_layout(void **state)
{
    static const int32_t ends[] = {0, 1, 3, 6};
    static const int32_t sizes[] = {9, 9, 2};
    static const int64_t numbers[] = {5, 6, -7, 8, 9, 10, 11};
    static const int32_t views[] = {1, 'a', 0, 0, 13, 0, 0, 2};
    static const int64_t view_sizes[] = {15};
    static const uint8_t bits[] = {0x00, 0x02};
    (void)state;
    expect_loaded(sliced(column("x", "b", 2, bits, NULL), 8), "x:bool=true");
    expect_loaded(sliced(column("x", "u", 2, ends, "abcdef"), 1), "x:str=\"def\"");
    expect_loaded(sliced(column("x", "d:5,2,64", 2, numbers, NULL), 1), "x:decimal(5,2)=\"-0.07\"");
    expect_loaded(column("x", "d:5,-2,64", 2, numbers, NULL), "x:decimal(38,0)=\"600\"");
    expect_loaded(column("x", "tdD", 2, ends, NULL), "x:date=\"1970-01-02\"");
    expect_loaded(with(sliced(column("x", "+l", 2, ends, NULL), 1),
                       sliced(column("", "l", 6, numbers, NULL), 1)),
                  "x:list[i8]=[9,10,11]");
    expect_loaded(
        with(sliced(column("x", "+vl", 2, ends, sizes), 1), column("", "l", 7, numbers, NULL)),
        "x:list[i8]=[8,9]");
    expect_loaded(with(sliced(column("x", "+w:2", 2, NULL, NULL), 1),
                       sliced(column("", "l", 6, numbers, NULL), 1)),
                  "x:i8[2]=[10,11]");
    expect_loaded(with(sliced(column("x", "+s", 2, NULL, NULL), 1),
                       sliced(column("a", "l", 3, numbers, NULL), 2)),
                  "x:struct[a:i8]={\"a\":9}");

    struct column *values = column("x", "vu", 2, views, "..thirteen char");
    values->buffers[3] = view_sizes;
    values->array.n_buffers = 4;
    expect_loaded(values, "x:str=\"thirteen char\"");
    values = column("x", "i", 2, ends, NULL);
    struct column *words = sliced(column("", "u", 2, ends, "abcdef"), 1);
    values->schema.dictionary = &words->schema;
    values->array.dictionary = &words->array;
    expect_loaded(values, "x:str=\"def\"");
    values = sliced(column("x", "+r", 2, NULL, NULL), 2);
    values->array.n_buffers = 0;
    with(with(values, sliced(column("ends", "i", 3, ends, NULL), 1)),
         column("values", "l", 3, numbers, NULL));
    expect_loaded(values, "x:i8=-7");
}

static void test_refuses_bad_input_and_writes_nothing(void **state)
{
    static const int64_t ticks[] = {1000, 1001};
    static const int32_t backwards[] = {0, 2, 1};
    static const int32_t ends[] = {0, 1, 2};
    static const char *const other[] = {"other"};
    (void)state;
    refused(LOAD(frame(ids, 2, column("x", "ttn", 2, ticks, NULL)), 0), MESHSYNC_E_TYPE,
            "row 1, key \"1\", column \"x\": ");
    assert_non_null(strstr(error.message, "; nothing was written"));
    refused(LOAD(frame(ids, 2, column("x", "+ud:0", 2, ticks, NULL)), 0), MESHSYNC_E_TYPE,
            "column \"x\"");
    refused(LOAD(frame(ids, 2, column("x", "u", 2, backwards, "ab")), 0), MESHSYNC_E_INVALID,
            "out of range");
    refused(LOAD(frame(ids, 2, column("x", "u", 2, ends, "a\xff")), 0), MESHSYNC_E_INVALID,
            "UTF-8");
    refused(LOAD(frame(ids, 2, column("x", "l", 1, ticks, NULL)), 0), MESHSYNC_E_INVALID,
            "does not match its schema");
    refused(LOAD(frame(ids, 2, column("id", "l", 2, ticks, NULL)), 0), MESHSYNC_E_INVALID,
            "repeated");
    refused(LOAD(frame(ids, 2, column("x", "l", 2, ticks, NULL)), .key = other, .key_count = 1),
            MESHSYNC_E_INVALID, "no column \"other\"; it has \"id\", \"x\"");
    source = (struct source){.batch_rows = 1, .fail_at = 1};
    refused(LOAD(frame(ids, 2, column("x", "l", 2, ticks, NULL)), 0), MESHSYNC_E_INVALID,
            "the cable was cut");
    API_OK(LOAD(frame(ids, 2, column("x", "l", 2, ticks, NULL)), .check_only = 1));
    assert_int_equal(report.rows, 2);
    assert_int_equal(count_rows(), 0);

    /* Neither the failures nor a column of the null type have fixed the type of x. */
    API_OK(LOAD(frame(ids, 2, column("x", "n", 2, NULL, NULL)), 0));
    API_OK(LOAD(frame(ids, 2, column("x", "u", 2, ends, "ab")), 0));
    expect_row("1", "x:str=\"b\"");
}

static void test_missing_and_repeated_keys(void **state)
{
    static const int32_t ends[] = {0, 3, 4, 4};
    static const int32_t other_ends[] = {0, 1, 4, 5};
    static const int64_t lines[] = {2, 5, 9};
    static const char *const both[] = {"a", "b"};
    static const double reals[] = {7.0, NAN};
    (void)state;
    keep_text_keys();
    struct column *input = frame(ids, 3, column("a", "u", 3, ends, "p/qp"));
    with(with(input, column("b", "u", 3, other_ends, "rq/rs")),
         column("line", "l", 3, lines, NULL));
    meshsync_load_options options = {.key = both, .key_count = 2, .line_column = "line"};
    refused(load(input, options), MESHSYNC_E_INVALID, "line 2, column \"b\": an earlier part");

    input = frame(ids, 3, column("a", "u", 3, (const int32_t[]){0, 1, 2, 2}, "pp"));
    with(with(input, column("b", "u", 3, (const int32_t[]){0, 3, 6, 7}, "q/rq/rs")),
         column("line", "l", 3, lines, NULL));
    refused(load(input, options), MESHSYNC_E_INVALID, "line 9, column \"a\": the key is missing");
    options.skip_missing_keys = 1;
    refused(load(input, options), MESHSYNC_E_INVALID,
            "line 5, key \"p/q/r\": the key is repeated from line 2");
    options.duplicates = MESHSYNC_DUPLICATES_FIRST;
    API_OK(load(input, options));
    assert_true(report.rows == 1 && report.skipped == 2);
    expect_row("p/q/r", "id:i8=0");
    options.duplicates = MESHSYNC_DUPLICATES_LAST;
    API_OK(load(input, options));
    expect_row("p/q/r", "id:i8=1");

    input = frame(ids, 2, column("a", "g", 2, reals, NULL));
    API_OK(LOAD(input, .key = both, .key_count = 1, .skip_missing_keys = 1));
    assert_true(report.rows == 1 && report.skipped == 1);
    expect_row("7", "id:i8=0");
}

static void test_keeps_the_columns_that_the_input_lacks(void **state)
{
    (void)state;
    for (int by_column = 0; by_column < 2; by_column++) {
        reopen(by_column ? "fields" : "rows", NULL, 0, by_column);
        API_OK(LOAD(frame(ids, 2, column("x", "l", 2, ids + 1, NULL)), 0));
        struct column *input = frame(ids, 2, column("y", "l", 2, ids + 2, NULL));
        refused(LOAD(input, 0), MESHSYNC_E_INVALID, "has no columns for \"y\"");
        refused(LOAD(input, .add_columns = 1), MESHSYNC_E_INVALID, "key \"0\", column \"x\"");
        API_OK(LOAD(input, .add_columns = 1, .mode = MESHSYNC_ROW_UPDATE));
        expect_row("1", "x:i8=2 y:i8=3");
        const meshsync_undo_selection selection = {.size = sizeof selection, .load = report.id};
        API_OK(meshsync_undo(space, &selection, NULL, &error));
        expect_row("1", "x:i8=2 y:null=null");
    }
}

static void test_writes_in_the_callers_transaction(void **state)
{
    meshsync_txn *txn = NULL;
    (void)state;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(LOAD(frame(ids, 3, column("x", "l", 3, ids, NULL)), .txn = txn));
    assert_true(report.rows == 3 && report.commits == 0);
    assert_int_equal(count_rows(), 0);
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    assert_int_equal(count_rows(), 3);
    const meshsync_undo_selection selection = {.size = sizeof selection, .load = report.id};
    API_OK(meshsync_undo(space, &selection, NULL, &error));
    assert_int_equal(count_rows(), 0);
}

enum { MANY = 4100 }; /* In batches of one row, this is more than one group. */
static int64_t many[MANY];

static void test_finds_a_repeated_key_in_a_later_group(void **state)
{
    static int64_t positions[MANY];
    (void)state;
    for (int64_t i = 0; i < MANY; i++) {
        many[i] = INT64_MAX - (i < MANY - 1 ? i : 5); /* Long enough to be hashed. */
        positions[i] = i;
    }
    struct column *input = frame(many, MANY, column("x", "l", MANY, positions, NULL));
    source.batch_rows = 1;
    refused(LOAD(input, 0), MESHSYNC_E_INVALID, "repeated from row 5");
    assert_non_null(strstr(error.message, "4096 rows were written: undo load"));
    assert_non_null(strstr(error.message, report.id));
    const meshsync_undo_selection selection = {.size = sizeof selection, .load = report.id};
    API_OK(meshsync_undo(space, &selection, NULL, &error));
    assert_int_equal(count_rows(), 0);
    for (int32_t keep = MESHSYNC_DUPLICATES_FIRST; keep <= MESHSYNC_DUPLICATES_LAST; keep++) {
        source.batch_rows = 1;
        API_OK(LOAD(input, .duplicates = keep));
        assert_true(report.rows == MANY - 1 && report.skipped == 1);
        expect_row("9223372036854775802", keep == 1 ? "x:i8=5" : "x:i8=4099");
    }
}

/* Rows of a megabyte each, so that a load of them takes several commits. */
enum { LARGE_ROWS = 20, LARGE_BYTES = 1 << 20 };

static struct column *large_frame(void)
{
    static uint8_t bytes[LARGE_ROWS * LARGE_BYTES];
    for (int64_t i = 0; i < LARGE_ROWS; i++) {
        many[i] = 10 + i;
    }
    return frame(many, LARGE_ROWS, column("x", "w:1048576", LARGE_ROWS, bytes, NULL));
}

static int32_t cancel_midway(void *user, uint64_t rows)
{
    (void)user;
    return rows > 4;
}

static void test_a_cancelled_load_reports_what_it_wrote(void **state)
{
    (void)state;
    refused(LOAD(large_frame(), .progress = cancel_midway), MESHSYNC_E_CANCELLED, report.id);
    assert_in_range(report.rows, 5, LARGE_ROWS - 1);
    assert_int_equal(count_rows(), report.rows);
}

/* Gives each row another column, while the next transaction of the load is already filled. */
static int32_t write_meanwhile(void *user, uint64_t rows)
{
    if (rows == 8 && (*(int *)user)++ == 0) {
        put_json("18", "{\"other\": 1}");
    }
    return 0;
}

static void test_keeps_a_concurrent_write_to_another_column(void **state)
{
    static const char *const other[] = {"other"};
    const meshsync_bytes key = meshsync_bytes_of("18");
    int calls = 0;
    (void)state;
    keep_text_keys();
    API_OK(LOAD(large_frame(), .progress = write_meanwhile, .user = &calls));
    assert_true(calls > 0 && report.rows == LARGE_ROWS);
    API_OK(EXPORT(.keys = &key, .keys_count = 1, .columns = other, .columns_count = 1));
    assert_int_equal(array.children[1]->null_count, 0);
    msy_arrow_release(&schema, &array);
    API_OK(EXPORT(0));
    assert_true(array.length == LARGE_ROWS + 1 && array.children[1]->null_count == 1);
    msy_arrow_release(&schema, &array);
}

/* ---- Reading ---- */

static void test_children_outlive_their_parent_and_the_node(void **state)
{
    static const float elements[] = {1, 2, 3, 4};
    const meshsync_bytes keys[] = {meshsync_bytes_of("1"), meshsync_bytes_of("\xff")};
    keep_text_keys();
    API_OK(LOAD(
        frame(ids, 2, with(column("x", "+w:2", 2, NULL, NULL), column("", "f", 4, elements, NULL))),
        0));
    API_OK(EXPORT(.keys = keys, .keys_count = 2));
    assert_string_equal(schema.children[0]->format, "Z");
    assert_string_equal(schema.children[1]->format, "+w:2");
    assert_int_equal(array.children[1]->null_count, 1);
    struct ArrowArray moved = *array.children[1]->children[0];
    array.children[1]->children[0]->release = NULL;
    msy_arrow_release(&schema, &array);
    (void)teardown(state);
    const float *values = moved.buffers[1];
    assert_int_equal((uintptr_t)values % 64, 0);
    assert_true(moved.length == 4 && values[0] == 3 && values[1] == 4 && isnan(values[3]));
    moved.release(&moved);
    assert_null(moved.release);
}

static void test_discovers_and_widens_columns(void **state)
{
    static const char *const names[] = {"none", "typo"};
    (void)state;
    put_json("a", "{\"key\": \"a\", \"n\": 1, \"none\": null, \"list\": []}");
    put_json("b", "{\"list\": [2], \"n\": 1.5, \"late\": true}");
    API_OK(EXPORT(0));
    char found[128] = "";
    for (int64_t i = 0, at = 0; i < schema.n_children; i++) {
        at += snprintf(found + at, sizeof found - (size_t)at, "%s:%s ", schema.children[i]->name,
                       schema.children[i]->format);
        assert_int_equal(array.children[i]->length, 2);
    }
    assert_string_equal(found, "key:U n:g none:U list:+L late:b ");
    assert_memory_equal(array.children[1]->buffers[1], ((double[]){1, 1.5}), 2 * sizeof(double));
    msy_arrow_release(&schema, &array);

    put_json("c", "{\"key\": \"other\"}");
    API_OK(EXPORT(0));
    assert_string_equal(schema.children[1]->name, "key_");
    msy_arrow_release(&schema, &array);
    put_json("d", "{\"n\": 9007199254740993}");
    refused(EXPORT(0), MESHSYNC_E_TYPE, "key \"d\", column \"n\"");
    put_json("d", "{\"n\": \"text\"}");
    refused(EXPORT(0), MESHSYNC_E_TYPE, "key \"d\", column \"n\"");
    refused(EXPORT(.columns = names, .columns_count = 2), MESHSYNC_E_INVALID, "\"typo\"");
    API_OK(EXPORT(.columns = names, .columns_count = 1));
    assert_true(array.n_children == 2 && array.children[1]->null_count == 4);
    msy_arrow_release(&schema, &array);
    put_json("d", "5");
    refused(EXPORT(0), MESHSYNC_E_TYPE, "key \"d\"");
}

/* ---- Lack of memory ---- */

static void test_survives_every_failed_allocation(void **state)
{
    static const int32_t ends[] = {0, 1, 2};
    struct msy_alloc *alloc = &api_own(node)->alloc;
    struct column *item = with(column("", "+s", 2, NULL, NULL), column("a", "u", 2, ends, "ab"));
    struct column *input = frame(ids, 2, with(column("x", "+l", 2, ends, NULL), item));
    (void)state;
    for (int step = 0; step < 2; step++) {
        bool failed = true;
        for (uint64_t n = 1; failed; n++) {
            __atomic_store_n(&alloc->fail_at, n, __ATOMIC_RELAXED);
            const meshsync_status status = step == 0 ? LOAD(input, 0) : EXPORT(0);
            failed = __atomic_exchange_n(&alloc->fail_at, 0, __ATOMIC_RELAXED) == 0;
            if (status != MESHSYNC_OK) {
                assert_true(failed);
                refused(status, MESHSYNC_E_NO_MEMORY, "memory");
            }
            msy_arrow_release(&schema, &array);
        }
    }
    expect_row("1", "x:list[struct[a:str]]=[{\"a\":\"b\"}]");
}

static void test_an_exact_table_survives_every_failed_allocation(void **state)
{
    static const int32_t ends[] = {0, 1, 2, 3};
    static const int8_t codes[] = {2, 0};
    struct msy_alloc *alloc = &api_own(node)->alloc;
    struct column *values = column("", "u", 3, ends, "zyx");
    struct column *role = column("role", "c", 2, codes, NULL);
    struct column *item =
        with(with(column("", "+s", 2, NULL, NULL), role), column("at", "tss:", 2, ids, NULL));
    struct column *input = frame(ids, 2, with(column("x", "+l", 2, ends, NULL), item));
    role->schema.dictionary = &values->schema;
    role->array.dictionary = &values->array;
    (void)state;
    for (int step = 0; step < 2; step++) {
        bool failed = true;
        for (uint64_t n = 1; failed; n++) {
            msy_arrow_release(&schema, &array);
            __atomic_store_n(&alloc->fail_at, n, __ATOMIC_RELAXED);
            const meshsync_status status = step == 0 ? LOAD(input, .exact = 1) : EXPORT(.exact = 1);
            failed = __atomic_exchange_n(&alloc->fail_at, 0, __ATOMIC_RELAXED) == 0;
            if (status != MESHSYNC_OK) {
                assert_true(failed);
                refused(status, MESHSYNC_E_NO_MEMORY, "memory");
            }
        }
    }
    struct ArrowArray **members = array.children[1]->children[0]->children;
    assert_string_equal(schema.children[0]->format, "l");
    assert_string_equal(schema.children[1]->children[0]->children[1]->format, "tss:");
    assert_memory_equal(array.children[1]->buffers[1], ends, 3 * sizeof *ends);
    assert_memory_equal(members[0]->buffers[1], codes, sizeof codes);
    assert_memory_equal(members[0]->dictionary->buffers[2], "zyx", 3);
    assert_memory_equal(members[1]->buffers[1], ids, 2 * sizeof *ids);
    msy_arrow_release(&schema, &array);
    API_OK(EXPORT(0)); /* Programs that do not ask for the form get the layout that they know. */
    assert_string_equal(schema.children[1]->format, "+L");
    assert_string_equal(schema.children[1]->children[0]->children[0]->format, "U");
    msy_arrow_release(&schema, &array);
}

static void test_the_builder_survives_every_failed_allocation(void **state)
{
    static const uint8_t bits[200] = {1};
    const meshsync_cell item = meshsync_cell_vector(NULL, MESHSYNC_KIND_BOOL, bits, sizeof bits);
    meshsync_cell list = {.type = item.type, .items = &item, .items_count = 1};
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    list.type.lists = 1;
    (void)state;
    for (uint64_t n = 1; status != MESHSYNC_OK; n++) {
        struct msy_alloc alloc;
        assert_int_equal(status, MESHSYNC_E_NO_MEMORY);
        msy_alloc_init(&alloc, NULL, NULL, 0);
        alloc.fail_at = n;
        struct msy_arrow_builder *builder = msy_arrow_builder_new(&alloc, &list.type, NULL);
        status = builder != NULL ? msy_arrow_builder_pad(builder, 20) : status;
        status = status == MESHSYNC_OK ? msy_arrow_builder_add(builder, &list) : status;
        if (status == MESHSYNC_OK) {
            status = msy_arrow_export_struct(&alloc, 21, 1, NULL, &schema, &array);
        }
        if (status == MESHSYNC_OK) {
            status =
                msy_arrow_export_column(builder, "x", false, schema.children[0], array.children[0]);
        }
        assert_true((status == MESHSYNC_OK) == (alloc.fail_at > 0));
        msy_arrow_builder_free(builder);
        msy_arrow_release(&schema, &array);
    }
}

/* ---- Streams ---- */

static meshsync_status open_stream(meshsync_scan_options range, struct ArrowArrayStream *stream)
{
    const meshsync_arrow_options options = {.size = sizeof options, .range = &range};
    meshsync_snapshot *snapshot = NULL;
    range.size = sizeof range;
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    const meshsync_status status =
        meshsync_table_stream(table, snapshot, &options, 1, stream, &error);
    meshsync_snapshot_close(snapshot);
    return status;
}

static void test_a_stream_outlives_its_arguments_and_the_node(void **state)
{
    struct ArrowArrayStream stream, unread;
    char until[] = "d";
    put_json("a", "{\"x\":1}");
    put_json("b", "{\"x\":2}");
    put_json("c", "{\"x\":2.5}");
    put_json("d", "{\"y\":0}");
    assert_int_equal(
        open_stream((meshsync_scan_options){.direction = MESHSYNC_DESCENDING}, &stream),
        MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_table_stream_check(&stream, &error), MESHSYNC_E_INVALID);
    API_OK(open_stream((meshsync_scan_options){.until = meshsync_bytes_of(until)}, &stream));
    API_OK(open_stream((meshsync_scan_options){.limit = 2}, &unread));
    until[0] = 'a';
    reopen("other", NULL, 0, 0);
    put_json("b", "{\"x\":9}");
    for (int i = 1; i <= 2; i++) {
        assert_int_equal(stream.get_next(&stream, &array), 0);
        assert_true(array.length == 1 && array.n_children == 2);
        assert_memory_equal(array.children[1]->buffers[1], &(double){i}, sizeof(double));
        array.release(&array);
    }
    API_OK(meshsync_table_stream_check(&stream, &error));
    assert_int_equal(teardown(state), 0);
    for (int i = 0; i < 2; i++) { /* A failure never turns into the end of the stream. */
        assert_int_equal(stream.get_next(&stream, &array), EIO);
    }
    assert_non_null(strstr(stream.get_last_error(&stream), "closed"));
    assert_int_equal(meshsync_table_stream_check(&stream, &error), MESHSYNC_E_CANCELLED);
    assert_int_equal(stream.get_schema(&stream, &schema), 0);
    stream.release(&stream);
    unread.release(&unread);
    assert_string_equal(schema.children[1]->format, "g");
    schema.release(&schema);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_reads_sliced_arrays_of_each_layout),
        TEST(test_refuses_bad_input_and_writes_nothing),
        TEST(test_missing_and_repeated_keys),
        TEST(test_keeps_the_columns_that_the_input_lacks),
        TEST(test_writes_in_the_callers_transaction),
        TEST(test_finds_a_repeated_key_in_a_later_group),
        TEST(test_a_cancelled_load_reports_what_it_wrote),
        TEST(test_keeps_a_concurrent_write_to_another_column),
        cmocka_unit_test_setup(test_children_outlive_their_parent_and_the_node, setup),
        cmocka_unit_test_setup(test_a_stream_outlives_its_arguments_and_the_node, setup),
        TEST(test_discovers_and_widens_columns),
        TEST(test_survives_every_failed_allocation),
        TEST(test_an_exact_table_survives_every_failed_allocation),
        cmocka_unit_test(test_the_builder_survives_every_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
