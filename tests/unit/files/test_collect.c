/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that garbage collection keeps exactly the contents that something retains, and that an
 * erasure leaves their bytes on no disk. */
#include "unit/api/api_kit.h"

#include <fcntl.h>
#include <unistd.h>

#include "content_store/index.h"
#include "files/common.h"
#include "unit/content_store/store_kit.h"

#define DAY_MS (UINT64_C(24) * 3600 * 1000)
#define DROP_ALL (MESHSYNC_CONTENT_DROP_CACHE | MESHSYNC_CONTENT_DROP_REPLACED)
enum { LARGE = 9 }; /* The one sample that has a plain file. */

struct site {
    meshsync_node *node;
    meshsync_space *space;
};
static struct site a, b;
static meshsync_error error;
static meshsync_reference references[LARGE + 1];
static _Atomic uint64_t ago_ms;
static const meshsync_content_options patient = {.size = sizeof patient, .timeout_ms = API_WAIT_MS};

static int setup(void **state)
{
    (void)store_setup(state);
    a.node = api_open(store_path("a"));
    a.space = api_space(a.node);
    b.node = NULL;
    return 0;
}

static int teardown(void **state)
{
    OK(meshsync_node_close(a.node));
    OK(b.node != NULL ? meshsync_node_close(b.node) : MESHSYNC_OK);
    return store_teardown(state);
}

static meshsync_bytes sample(size_t i)
{
    return store_sample(i * 5000, i == LARGE ? MIB + 1 : 5000);
}

static void add(struct site site, size_t i)
{
    meshsync_content_writer *writer;
    API_OK(meshsync_content_create(site.space, NULL, &writer, &error));
    API_OK(meshsync_content_write(writer, sample(i), &error));
    API_OK(meshsync_content_finish(writer, &references[i], &error));
}

static void refer(struct site site, const char *key, size_t i)
{
    API_OK(
        meshsync_put(site.space, "r", meshsync_bytes_of(key), &references[i].value, NULL, &error));
}

static void put(struct site site, const char *key, size_t i)
{
    add(site, i);
    refer(site, key, i);
}

static void put_field(const char *key, size_t i, uint64_t ttl_ms)
{
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, "field");
    meshsync_txn *txn;
    add(a, i);
    API_OK(meshsync_txn_begin(a.space, &txn, &error));
    API_OK(meshsync_txn_set_ttl(txn, ttl_ms, &error));
    API_OK(meshsync_txn_put(txn, "m", &path, &references[i].value, NULL, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static uint64_t clean(struct site site, uint64_t flags)
{
    const meshsync_content_options options = {.size = sizeof options, .flags = flags};
    meshsync_content_report report = {.size = sizeof report};
    API_OK(meshsync_content_clean(site.space, &options, &report, &error));
    return report.count;
}

static void erase(const char *collection, const char *key)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    const meshsync_erasure erasure = {sizeof erasure, collection, &path, 1, NULL, 0};
    API_OK(meshsync_erase(a.space, &erasure, NULL, &error));
}

/* The digits of the samples whose bytes are anywhere in a directory. */
static const char *on_disk(const char *name)
{
    static char digits[LARGE + 2];
    size_t len = 0;
    for (size_t i = 0; i <= LARGE; i++) {
        digits[len] = (char)('0' + i);
        len += store_tree_has(store_path(name), sample(i));
    }
    digits[len] = '\0';
    return digits;
}
#define HAS(digits) assert_string_equal(on_disk("a/content"), digits)

static struct msy_cstore *store_of(struct site site)
{
    struct msy_cstore *store;
    API_OK(msy_files_store(msy_handle_object(site.space, MSY_HANDLE_SPACE), true, &store, &error));
    return store;
}

static uint64_t past_ms(void *user)
{
    (void)user;
    return msy_clock_unix_ms() - ago_ms;
}

/* What follows is recorded as having happened this long ago. */
static void backdate(uint64_t days)
{
    static const struct msy_clock past = {past_ms, past_ms, NULL};
    struct msy_cstore *store = store_of(a);
    API_OK(meshsync_content_wait(a.space, NULL, 0, &patient, &error));
    msy_cs_begin(store);
    store->options.clock = &past;
    ago_ms = days * DAY_MS;
    OK(msy_cs_end(store));
}

static void set_history(uint64_t history_ms)
{
    const meshsync_policy policy = {.size = sizeof policy, .history_ms = history_ms};
    API_OK(meshsync_collection_set_policy(a.space, "r", &policy, &error));
}

static void compact(void)
{
    meshsync_compact_report report = {.size = sizeof report};
    for (int i = 0; i < 20; i++) {
        api_put(a.space, "filler", "obsolete");
    }
    API_OK(meshsync_space_compact(a.space, NULL, &report, &error));
    assert_true(report.changes > 0);
}

static void reopen(struct site *site, const char *name, uint64_t bytes_max)
{
    meshsync_options options = api_options(store_path(name));
    options.content_bytes_max = bytes_max;
    OK(site->node != NULL ? meshsync_node_close(site->node) : MESHSYNC_OK);
    API_OK(meshsync_node_open(&options, &site->node, &error));
    OK(meshsync_space_at(site->node, 0, &site->space));
}

static void follow(struct site site, struct site other)
{
    meshsync_token version;
    API_OK(meshsync_space_version(other.space, &version, &error));
    API_OK(meshsync_content_wait(site.space, &version, 0, &patient, &error));
}

static void join(void)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    b.node = api_open(store_path("b"));
    API_OK(meshsync_node_start(a.node, &error));
    API_OK(meshsync_node_start(b.node, &error));
    API_OK(meshsync_node_listen(a.node, "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(a.space, 0, ticket, &error));
    API_OK(meshsync_space_join(b.node, ticket, NULL, &b.space, &error));
    follow(b, a);
}

/* Each step hands the content to something else that retains it. */
static void collection_at_every_point_of_a_life(void **state)
{
    enum { STEPS = 8 };
    meshsync_content *content = NULL;
    (void)state;
    for (int point = 0; point <= STEPS; point++) {
        const char tag[] = {'v', (char)('0' + point), 0};
        for (int step = 0; step < STEPS; step++) {
            switch (step) {
            case 0: add(a, 0); break;
            case 1: refer(a, "k", 0); break;
            case 2: API_OK(meshsync_tag_create(a.space, tag, NULL, NULL, NULL, &error)); break;
            case 3: api_put(a.space, "k", "replaced"); break;
            case 4:
                API_OK(meshsync_content_pin(a.space, "p", &references[0].value, 1, &error));
                break;
            case 5: API_OK(meshsync_tag_delete(a.space, tag, NULL, &error)); break;
            case 6:
                API_OK(
                    meshsync_content_open(a.space, &references[0].value, NULL, &content, &error));
                break;
            default: API_OK(meshsync_content_unpin(a.space, "p", &error)); break;
            }
            assert_int_equal(step == point || point == STEPS ? clean(a, DROP_ALL) : 0, 0);
        }
        meshsync_content_close(content);
        assert_int_equal(clean(a, 0), 0);
        HAS("0");
        assert_int_equal(clean(a, DROP_ALL), 1);
        HAS("");
    }
}

static void age_and_history_policy_decide(void **state)
{
    (void)state;
    set_history(MESHSYNC_HISTORY_ALL);
    backdate(40);
    add(a, 0);
    put(a, "k", 1);
    put(a, "k", 2);
    backdate(20);
    put(a, "k", 3);
    backdate(5);
    put(a, "k", 4);
    backdate(0);
    put(a, "k", 5);
    add(a, 6);
    (void)clean(a, DROP_ALL);
    HAS("123456");
    set_history(0);
    (void)clean(a, 0);
    HAS("23456");
    set_history(10 * DAY_MS);
    (void)clean(a, DROP_ALL);
    HAS("3456");
    set_history(MESHSYNC_HISTORY_LIVE);
    (void)clean(a, 0);
    HAS("456"); /* The base of the latest version stays for a while. */
}

static void undo_revives_and_ttl_releases(void **state)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = "before"};
    meshsync_undo_report report = {.size = sizeof report};
    (void)state;
    put(a, "k", 0);
    API_OK(meshsync_tag_create(a.space, "before", NULL, NULL, NULL, &error));
    put(a, "k", 1);
    (void)clean(a, 0);
    API_OK(meshsync_undo(a.space, &selection, &report, &error));
    API_OK(meshsync_tag_delete(a.space, "before", NULL, &error));
    put_field("stays", 2, DAY_MS);
    assert_int_equal(clean(a, DROP_ALL), 1);
    put_field("expires", 3, 1);
    API_OK(meshsync_node_start(a.node, &error));
    for (uint64_t end = msy_clock_mono_ms() + API_WAIT_MS;
         clean(a, DROP_ALL) == 0 && msy_clock_mono_ms() < end;) {
        api_let_on();
    }
    HAS("02");
}

static void new_versions_evict_replaced_ones_but_not_tagged_ones(void **state)
{
    (void)state;
    reopen(&a, "a", MIB + 3 * 5000 + 2000);
    put(a, "other", LARGE);
    put(a, "k", 0);
    API_OK(meshsync_tag_create(a.space, "v", NULL, NULL, NULL, &error));
    for (size_t i = 1; i < LARGE; i++) {
        put(a, "k", i);
    }
    HAS("0789");
}

static void a_tagged_file_survives_an_overwrite_in_place(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        const char *path = store_path("f");
        struct msy_cstore_added added;
        struct msy_buf encoded;
        store_write_file(path, i * 20 * MIB, sample(i)); /* The second is copied by a thread. */
        const struct msy_cstore_source source = {.fd = open(path, O_RDONLY), .in_place = path};
        OK(msy_cstore_add_file(store_of(a), &source, &added, NULL));
        OK(close(source.fd));
        msy_buf_init(&encoded, &store_alloc, 1000);
        OK(msy_reference_encode(&(struct msy_reference){.root = added.root}, &encoded));
        references[0].value =
            (meshsync_value){.type = MESHSYNC_VALUE_CONTENT, .bytes = msy_buf_bytes(&encoded)};
        refer(a, "k", 0);
        msy_buf_fini(&encoded);
        follow(a, a);
        assert_false(store_info(store_of(a), added.root).is_stored);
        /* The call waits for copies only in a space with a folder. */
        meshsync_tag_result tag = {.size = sizeof tag};
        API_OK(meshsync_tag_create_anyway(a.space, i == 0 ? "v" : "w", NULL, NULL, &tag, &error));
        follow(a, a);
        OK(truncate(path, 0));
        assert_true(store_info(store_of(a), added.root).is_stored);
    }
    store_check(store_of(a));
}

static void siblings_and_tags_survive_compaction_and_reach_a_newcomer(void **state)
{
    (void)state;
    put(a, "k", 0);
    API_OK(meshsync_tag_create(a.space, "v", NULL, NULL, NULL, &error));
    put(a, "k", 1);
    put(a, "k", 2);
    follow(a, a);
    compact();
    assert_int_equal(clean(a, DROP_ALL), 1);
    join();
    reopen(&b, "b", 0);
    put(a, "both", 3);
    put(b, "both", 4);
    API_OK(meshsync_node_start(b.node, &error));
    follow(a, b);
    follow(b, a);
    assert_int_equal(clean(a, DROP_ALL) + clean(b, DROP_ALL), 0);
    HAS("0234");
    assert_string_equal(on_disk("b/content"), "0234");
}

static void a_damaged_tagged_version_is_fetched_again(void **state)
{
    meshsync_content_info info = {.size = sizeof info};
    meshsync_content_report report = {.size = sizeof report};
    (void)state;
    put(a, "k", LARGE);
    API_OK(meshsync_tag_create(a.space, "v", NULL, NULL, NULL, &error));
    put(a, "k", 0);
    join();
    API_OK(meshsync_content_get_info(b.space, &references[LARGE].value, NULL, &info, &error));
    store_write_file(info.path, 0, msy_key_name("damage"));
    API_OK(meshsync_content_verify(b.space, NULL, &report, &error));
    assert_int_equal(report.damaged, 1);
    follow(b, a);
    assert_string_equal(on_disk("b/content"), "09");
}

static void a_lost_index_loses_no_content(void **state)
{
    char path[MESHSYNC_FILE_PATH_BYTES_MAX];
    (void)state;
    put(a, "gone", 3);
    erase("r", "gone");
    put(a, "k", 0);
    API_OK(meshsync_tag_create(a.space, "v", NULL, NULL, NULL, &error));
    put(a, "k", 1);
    put(a, "k", LARGE);
    msy_files_path(msy_handle_object(a.space, MSY_HANDLE_SPACE), "/index", path);
    OK(meshsync_node_close(a.node));
    a.node = NULL;
    OK(msy_cstore_destroy(path, NULL));
    reopen(&a, "a", 0);
    API_OK(meshsync_erase(a.space, NULL, NULL, &error));
    (void)clean(a, 0);
    HAS("019");
    (void)clean(a, DROP_ALL);
    HAS("09");
}

static void erase_returns_when_the_bytes_are_gone(void **state)
{
    meshsync_content *content;
    uint8_t byte;
    size_t got;
    const meshsync_content_options local = {.size = sizeof local, .flags = MESHSYNC_CONTENT_LOCAL};
    (void)state;
    put(a, "pinned", 0); /* Compaction takes this reference, but nobody erases it. */
    API_OK(meshsync_content_pin(a.space, "p", &references[0].value, 1, &error));
    api_put(a.space, "pinned", "");
    put(a, "k", 1);
    put(a, "k", 2);
    API_OK(meshsync_tag_create(a.space, "v", NULL, NULL, NULL, &error));
    put(a, "k", 3);
    API_OK(meshsync_content_pin(a.space, "q", &references[3].value, 1, &error));
    follow(a, a);
    compact();
    put(a, "k", 4);
    refer(a, "live", 4);
    put(a, "k", 5);
    refer(a, "history", 5);
    api_put(a.space, "history", "");
    put_field("k", 6, MESHSYNC_TTL_NONE);
    add(a, 7);
    put(a, "k", LARGE);
    put(a, "k", LARGE);
    API_OK(meshsync_content_open(a.space, &references[LARGE].value, &local, &content, &error));
    put(a, "k", 8);
    erase("r", "k");
    HAS("04567");
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_content_read(content, 0, &byte, 1, &got, &error));
    meshsync_content_close(content);
    erase("r", "history");
    erase("m", "k");
    put(a, "k", 8);
    HAS("0478");
}

static void a_peer_erases_by_itself_even_after_a_snapshot(void **state)
{
    (void)state;
    put(a, "k", 0);
    put(a, "later", LARGE);
    put(a, "stays", 1);
    API_OK(meshsync_tag_create(a.space, "v", NULL, NULL, NULL, &error));
    join();
    assert_string_equal(on_disk("b/content"), "019");
    erase("r", "k");
    for (int round = 0; round < 2; round++) {
        const uint64_t end = msy_clock_mono_ms() + API_WAIT_MS;
        if (round == 1) {
            reopen(&b, "b", 0);
            erase("r", "later");
            compact();
            API_OK(meshsync_node_start(b.node, &error));
        }
        while (store_tree_has(store_path("b/content"), sample(round == 0 ? 0 : LARGE))) {
            assert_true(msy_clock_mono_ms() < end);
            api_let_on();
        }
    }
    follow(b, a);
    assert_string_equal(on_disk("b/content"), "1");
}

#define COLLECT_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        COLLECT_TEST(collection_at_every_point_of_a_life),
        COLLECT_TEST(age_and_history_policy_decide),
        COLLECT_TEST(undo_revives_and_ttl_releases),
        COLLECT_TEST(new_versions_evict_replaced_ones_but_not_tagged_ones),
        COLLECT_TEST(a_tagged_file_survives_an_overwrite_in_place),
        COLLECT_TEST(siblings_and_tags_survive_compaction_and_reach_a_newcomer),
        COLLECT_TEST(a_damaged_tagged_version_is_fetched_again),
        COLLECT_TEST(a_lost_index_loses_no_content),
        COLLECT_TEST(erase_returns_when_the_bytes_are_gone),
        COLLECT_TEST(a_peer_erases_by_itself_even_after_a_snapshot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
