/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that work on a tag depends on neither the number of tags nor the number of files, if the
 * node is opened for each tag. Work is counted in point reads of the stores, by all threads. */
#include <meshsync/table.h>
#include <stdatomic.h>

#include "api/tag_publish.h"
#include "node/common.h"
#include "state/kept_lineage.h"
#include "unit/files/sites.h"

enum { FEW = 40, MANY = 160, FILE_BYTES = 300, NAME_BYTES = 16 };

static meshsync_error error;
static _Atomic uint64_t reads;
static _Thread_local uint64_t own_reads;
static meshsync_reference files[MANY];
static char names[MANY][NAME_BYTES];

/* NOLINTBEGIN: the linker prescribes these names. */
__typeof__(msy_store_get) __real_msy_store_get, __wrap_msy_store_get;

meshsync_status __wrap_msy_store_get(struct msy_store_txn *txn, enum msy_table table,
                                     meshsync_bytes key, meshsync_bytes *value)
{
    reads += 1;
    own_reads += 1;
    return __real_msy_store_get(txn, table, key, value);
}
/* NOLINTEND */

static void reopen(void)
{
    site_close(0);
    API_OK(meshsync_node_open(&sites[0].options, &sites[0].node, &error));
    API_OK(meshsync_space_find(sites[0].node, "s", &sites[0].space, &error));
}

static void settle(void)
{
    API_OK(meshsync_content_wait(sites[0].space, NULL, 0, &patient, &error));
}

/* Adds one file, replaces another, and tags. The names do not follow the order of the tags. */
static void publish(unsigned n, const meshsync_lineage *lineage)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token token;
    meshsync_txn *txn = NULL;
    const struct msy_tag_annotation record = {"r", msy_key_name("log"), meshsync_value_string("x"),
                                              NULL};
    const struct msy_tag_publication what = {names[n], version, NULL,    NULL, NULL,
                                             "main",   NULL,    &record, 1};
    (void)snprintf(names[n], NAME_BYTES, "t%u", n * 61 % MANY);
    reopen();
    site_put_random(0, names[n], 1000 + n, FILE_BYTES, &files[n]);
    site_put_random(0, "file", 1 + n, FILE_BYTES, &files[n]);
    API_OK(meshsync_txn_begin(sites[0].space, &txn, &error));
    api_put_in(txn, "row", names[n]);
    API_OK(lineage != NULL ? meshsync_txn_explain(txn, lineage, &error) : MESHSYNC_OK);
    API_OK(meshsync_txn_commit(txn, NULL, &token, &error));
    meshsync_token_format(&token, version);
    API_OK(msy_tag_publish(sites[0].space, &what, NULL, &error));
}

/* Returns the reads for finding each tag by its id and then its cut, as serving a peer does. */
static uint64_t find_each(unsigned count)
{
    meshsync_node *node = api_own(sites[0].node);
    const meshsync_space *space = msy_handle_object(sites[0].space, MSY_HANDLE_SPACE);
    struct msy_store_txn *txn = NULL;
    struct msy_cut cut;
    msy_cut_init(&cut, &node->alloc);
    API_OK(msy_node_begin_read(node, &txn, &error));
    own_reads = 0;
    for (unsigned n = 0; n < count; n++) {
        struct msy_tag tag;
        uint8_t id[MSY_TAG_ID_BYTES];
        API_OK(msy_tag_find(txn, space->number, msy_key_name(names[n]), &tag));
        msy_tag_id(&tag, id);
        tag.name[0] = '\0';
        API_OK(msy_tag_by_id(txn, space->number, id, &tag));
        assert_string_equal(tag.name, names[n]);
        API_OK(msy_tag_log_cut(txn, space->number, &tag, &cut));
        assert_int_equal(cut.from, tag.lsn);
    }
    msy_node_end_read(txn);
    msy_cut_fini(&cut);
    return own_reads / count;
}

static void compare_costs(const meshsync_lineage *lineage)
{
    enum { SAMPLES = 6 }; /* The worker takes a varying number of steps. */
    uint64_t few = 0;
    uint64_t many = UINT64_MAX;
    uint64_t finding = 0;
    site_open(0);
    for (unsigned n = 0; n < MANY; n++) {
        reads = 0;
        publish(n, lineage);
        settle();
        const uint64_t cost = reads;
        few = n >= FEW - SAMPLES && n < FEW && cost > few ? cost : few;
        many = n >= MANY - SAMPLES && cost < many ? cost : many;
        finding = n + 1 == FEW ? find_each(FEW) : finding;
    }
    assert_in_range(many, 1, few + (MANY - FEW) - 1);
    assert_in_range(find_each(MANY), 1, 2 * finding);
    reopen();
}

static void test_without_lineage(void **state)
{
    (void)state;
    compare_costs(NULL);

    /* Only the first deletion passes over the tags. */
    uint64_t least = UINT64_MAX;
    for (unsigned n = 0; n < 4; n++) {
        reads = 0;
        API_OK(meshsync_tag_delete(sites[0].space, names[n], NULL, &error));
        settle();
        least = reads < least ? reads : least;
    }
    assert_in_range(least, 1, MANY);
    API_OK(meshsync_tag_alias(sites[0].space, "t55x", names[9], NULL, &error));
    assert_int_equal(meshsync_tag_delete(sites[0].space, names[9], NULL, &error), MESHSYNC_E_STATE);

    const meshsync_content_options drop = {.size = sizeof drop,
                                           .flags = MESHSYNC_CONTENT_DROP_REPLACED};
    meshsync_content_report report = {.size = sizeof report};
    settle();
    reopen();
    API_OK(meshsync_content_clean(sites[0].space, &drop, &report, &error));
    for (unsigned n = 0; n < MANY; n++) {
        assert_int_equal(site_has(0, &files[n]), n >= 4);
    }
}

static void test_with_lineage(void **state)
{
    (void)state;
    compare_costs(&(meshsync_lineage){.size = sizeof(meshsync_lineage), .job = "train"});
}

static void commit_row(int site, const char *job)
{
    const meshsync_lineage lineage = {.size = sizeof lineage, .job = job};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(sites[site].space, &txn, &error));
    api_put_in(txn, "row", "value");
    API_OK(job != NULL ? meshsync_txn_explain(txn, &lineage, &error) : MESHSYNC_OK);
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static uint64_t tag_reads(int site, const char *name)
{
    own_reads = 0;
    API_OK(meshsync_tag_create(sites[site].space, name, NULL, NULL, NULL, &error));
    return own_reads;
}

static bool keeps_lineage(int site, const char *name)
{
    meshsync_node *node = api_own(sites[site].node);
    const meshsync_space *space = msy_handle_object(sites[site].space, MSY_HANDLE_SPACE);
    struct msy_store_txn *txn = NULL;
    struct msy_location location = {.count = 0};
    struct msy_kept kept;
    msy_kept_init(&kept, &node->alloc);
    API_OK(msy_node_begin_read(node, &txn, &error));
    API_OK(msy_kept_load(&kept, txn, msy_space_in(txn, space->number)));
    API_OK(msy_kept_locate(&kept, name, &location, &error));
    msy_node_end_read(txn);
    msy_kept_fini(&kept);
    return location.at.kept != 0;
}

static void test_nodes_that_take_turns_read_few_lineage_records(void **state)
{
    enum { SAMPLES = 8 }; /* A count includes the commit only if this thread runs it. */
    uint64_t few = 0;
    uint64_t many = UINT64_MAX;
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_bring(0, 1);
    for (int n = 0; n < 2 * FEW; n++) {
        (void)snprintf(names[n], NAME_BYTES, "t%d", n);
        commit_row(n % 2, "train");
        const uint64_t cost = tag_reads(n % 2, names[n]);
        few = n >= FEW / 2 - SAMPLES && n < FEW / 2 && cost > few ? cost : few;
        many = n >= 2 * FEW - SAMPLES && cost < many ? cost : many;
        assert_true(keeps_lineage(n % 2, names[n]));
        site_bring(n % 2, 1 - n % 2);
    }
    assert_in_range(many, 1, few + FEW / 2);
}

static void test_a_tag_after_a_deleted_one_reads_what_changed(void **state)
{
    (void)state;
    site_open(0);
    for (unsigned n = 0; n < 4 * MANY; n++) {
        commit_row(0, NULL);
    }
    for (unsigned n = 0; n < 3; n++) {
        commit_row(0, n == 2 ? "train" : NULL);
        assert_in_range(tag_reads(0, "t"), 1, n == 1 ? MANY : UINT32_MAX);
        assert_int_equal(keeps_lineage(0, "t"), n == 2);
        API_OK(meshsync_tag_delete(sites[0].space, "t", NULL, &error));
    }
}

/* Returns the reads for tagging a version from before the drop of a table. */
static uint64_t tag_before_drop(unsigned n)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_value value = meshsync_value_string("x");
    meshsync_tag_report checked = {.size = sizeof checked};
    meshsync_token token;
    meshsync_space *space = sites[0].space;
    (void)snprintf(names[n], NAME_BYTES, "t%u", n);
    API_OK(meshsync_collection_create(space, names[n], MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL,
                                      0, &error));
    API_OK(meshsync_put(space, names[n], msy_key_name("k"), &value, &token, &error));
    API_OK(meshsync_table_drop(space, names[n], NULL, NULL, &error));
    meshsync_token_format(&token, version);
    own_reads = 0;
    API_OK(meshsync_tag_create(space, names[n], version, NULL, NULL, &error));
    const uint64_t cost = own_reads;
    API_OK(meshsync_tag_check(space, names[n], &checked, &error));
    return cost;
}

static void test_an_earlier_version_skips_dropped_tables(void **state)
{
    enum { SAMPLES = 8 };
    uint64_t few = 0;
    uint64_t many = UINT64_MAX;
    (void)state;
    site_open(0);
    for (unsigned n = 0; n < MANY; n++) {
        const uint64_t cost = tag_before_drop(n);
        few = n >= FEW - SAMPLES && n < FEW && cost > few ? cost : few;
        many = n >= MANY - SAMPLES && cost < many ? cost : many;
    }
    assert_in_range(many, 1, few + (MANY - FEW) / 2);
}

static void test_a_restart_forgets_no_tag(void **state)
{
    const meshsync_content_options drop = {.size = sizeof drop,
                                           .flags = MESHSYNC_CONTENT_DROP_REPLACED};
    meshsync_content_report report = {.size = sizeof report};
    (void)state;
    site_open(0);
    for (unsigned n = 0; n < FEW; n++) {
        publish(n, NULL); /* The node usually closes before it has scanned the tag. */
        if (n % 10 == 4) {
            API_OK(meshsync_tag_delete(sites[0].space, names[n - 2], NULL, &error));
        } else if (n % 5 == 1) {
            API_OK(meshsync_content_clean(sites[0].space, &drop, &report, &error));
        }
    }
    reopen();
    API_OK(meshsync_content_clean(sites[0].space, &drop, &report, &error));
    for (unsigned n = 0; n < FEW; n++) {
        assert_int_equal(site_has(0, &files[n]), n % 10 != 2);
    }

    /* Each of these changes has a tag, and an alias and a value that were superseded. */
    meshsync_compact_report compacted = {.size = sizeof compacted};
    meshsync_tag_report checked = {.size = sizeof checked};
    site_close(0);
    site_open(0);
    API_OK(meshsync_space_compact(sites[0].space, NULL, &compacted, &error));
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_settle(0, 1);
    for (unsigned n = 0; n < FEW; n++) {
        assert_int_equal(meshsync_tag_check(sites[1].space, names[n], &checked, &error),
                         n % 10 != 2 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
        assert_int_equal(checked.files_missing, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(test_without_lineage),
        SITE_TEST(test_with_lineage),
        SITE_TEST(test_nodes_that_take_turns_read_few_lineage_records),
        SITE_TEST(test_a_tag_after_a_deleted_one_reads_what_changed),
        SITE_TEST(test_an_earlier_version_skips_dropped_tables),
        SITE_TEST(test_a_restart_forgets_no_tag)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
