/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how real nodes exchange contents: rules, hubs, access control, tags, hand-over and
 * limits. */
#include "unit/files/sites.h"

#include <glob.h>

#include <meshsync/folder.h>

static meshsync_error error;
static meshsync_reference a, b, c;

static void files_follow_their_references(void **state)
{
    meshsync_content_peer peer = {.size = sizeof peer};
    meshsync_event event = {.size = sizeof event};
    meshsync_queue *queue = NULL;
    (void)state;
    site_open(0);
    site_put_random(0, "before", 1, 3 * MIB, &a);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_queue_open(sites[0].node, NULL, NULL, &queue, &error));
    site_put_random(1, "after", 2, 3000, &b);
    while (event.type != MESHSYNC_EVENT_CONTENT) {
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    }
    assert_true(event.value.integer == MESHSYNC_OK && site_has(0, &b));
    API_OK(meshsync_content_wait(sites[0].space, NULL, 1, &patient, &error));
    assert_true(site_has(1, &a));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[0].space, NULL, 2, &hasty, &error));
    const meshsync_content_info *info = site_info(0, &a, MESHSYNC_CONTENT_HOLDERS);
    assert_true(info->holders_count == 1 && info->holders[0].holding == MESHSYNC_HOLDING_RETAINED);
    assert_memory_equal(info->holders[0].device, sites[1].id, sizeof sites[1].id);
    EVENTUALLY(meshsync_content_peer_at(sites[0].space, 0, &peer, NULL) == MESHSYNC_OK &&
               peer.reported == 1 && peer.missing_count == 0);
    assert_true(peer.wants_all == 1 && peer.sent_bytes >= 3 * MIB);
    site_close(0);
    site_check(1, &a, 1, 3 * MIB);
}

static bool has_plain_file(int site)
{
    char pattern[2 * API_PATH_BYTES_MAX];
    glob_t found;
    (void)snprintf(pattern, sizeof pattern, "%s/content/*/data/*.bin", sites[site].path);
    const bool has = glob(pattern, 0, NULL, &found) == 0;
    globfree(&found);
    return has;
}

static void files_for_an_expected_folder_bypass_the_pack(void **state)
{
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_join(2, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_folder_expect(sites[1].space, &error));
    site_put_random(0, "image", 1, 20 * KIB, &a);
    for (int i = 1; i <= 2; i++) {
        site_settle(0, i);
        site_check(i, &a, 1, 20 * KIB);
        assert_int_equal(has_plain_file(i), i == 1);
    }
}

static void a_new_version_travels_as_a_delta(void **state)
{
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "f", NULL);
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_join(2, 0, MESHSYNC_WANT_ASK);
    site_put_random(0, "f", 1, 2 * MIB, &a);
    site_settle(0, 1);
    site_bring(0, 2);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_content_ready(sites[2].space, "r", &path, &c, &error));
    API_OK(meshsync_content_fetch(sites[2].space, &a.value, 1, &patient, &error));
    uint8_t *bytes = sites_bytes(1, 2 * MIB);
    bytes[MIB] ^= 1;
    site_put(0, "f", bytes, 2 * MIB, &b);
    site_settle(0, 1);
    site_bring(0, 2);
    API_OK(meshsync_content_ready(sites[2].space, "r", &path, &c, &error));
    assert_memory_equal(c.bytes, a.bytes, a.value.bytes.len);
    API_OK(meshsync_content_fetch(sites[2].space, &b.value, 1, &patient, &error));
    for (int i = 1; i <= 2; i++) {
        API_OK(meshsync_content_ready(sites[i].space, "r", &path, &c, &error));
        assert_memory_equal(c.bytes, b.bytes, b.value.bytes.len);
        assert_in_range(site_status(i)->received_bytes, 2 * MIB, 2 * MIB + 400 * KIB);
    }
}

static void a_hub_forwards_a_range_on_demand(void **state)
{
    const meshsync_content_options local = {.size = sizeof local, .flags = MESHSYNC_CONTENT_LOCAL};
    meshsync_content *content = NULL;
    size_t got = 0;
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_join(2, 1, MESHSYNC_WANT_ASK);
    site_put_random(0, "f", 1, 4 * MIB, &a);
    site_put_random(0, "g", 2, 2000, &b);
    site_settle(0, 2);
    assert_int_equal(site_status(1)->stored_bytes + site_status(2)->stored_bytes, 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_content_save(sites[2].space, &a.value, sites_scratch("f"), &local, &error));
    API_OK(meshsync_content_open(sites[2].space, &a.value, &patient, &content, &error));
    API_OK(meshsync_content_read(content, 3 * MIB, c.bytes, 100, &got, &error));
    assert_memory_equal(c.bytes, sites_bytes(1, 4 * MIB) + 3 * MIB, 100);
    assert_in_range(site_info(2, &a, 0)->local_bytes, 100, 400 * KIB);
    site_check(2, &a, 1, 4 * MIB);
    site_want(1, MESHSYNC_WANT_NONE, 0);
    site_stalls(2, &b, MESHSYNC_STALL_NO_SOURCE);
    site_want(1, MESHSYNC_WANT_ASK, 0);
    API_OK(meshsync_content_save(sites[2].space, &b.value, sites_scratch("g"), &patient, &error));
    sites_check_file(sites_scratch("g"), 2, 2000);
}

static void rules_and_pins_select_files(void **state)
{
    const meshsync_content_rule rules[] = {
        {sizeof *rules, 0, 0, MESHSYNC_WANT_ALL, 0, "m", ""},
        {sizeof *rules, 0, 5000, MESHSYNC_WANT_ALL, 0, "r", "labels/**"},
        {sizeof *rules, 0, 0, MESHSYNC_WANT_NONE, 0, "", ""}};
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    API_OK(meshsync_content_set_rules(sites[1].space, rules, 3, &error));
    site_put_random(0, "labels/a/b", 1, 5000, &a);
    site_put_random(0, "labels/large", 2, 5001, &b);
    site_put_random(0, "images/a", 3, 5000, &c);
    site_settle(0, 1);
    assert_true(site_has(1, &a) && !site_has(1, &b) && !site_has(1, &c));
    SAYS(MESHSYNC_E_REFUSED, "rule",
         meshsync_content_fetch(sites[1].space, &b.value, 1, &patient, &error));
    API_OK(meshsync_content_pin(sites[1].space, "mine", &b.value, 1, &error));
    site_settle(0, 1);
    assert_true(site_has(1, &b) && !site_has(1, &c));
    API_OK(meshsync_content_set_rules(sites[1].space, NULL, 0, &error));
    site_settle(0, 1);
    assert_true(site_has(1, &c));
}

/* Site 1 wants everything but has no source, so its status shows what it wants. */
static void wanted_files_follow_maps_siblings_and_tags(void **state)
{
    meshsync_bytes parts[2];
    meshsync_txn *txn = NULL;
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_open(2); /* Of another space. */
    site_put_random(2, NULL, 1, 1000, &a);
    site_put_random(2, NULL, 2, 2000, &b);
    site_put_random(2, NULL, 3, 4000, &c);
    site_close(1);
    API_OK(meshsync_put(sites[0].space, "r", meshsync_bytes_of("k"), &a.value, NULL, &error));
    site_open(1);
    meshsync_space *space = sites[1].space;
    API_OK(meshsync_put(space, "r", meshsync_bytes_of("k"), &b.value, NULL, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(space, NULL, 0, &hasty, &error));
    EVENTUALLY(site_status(1)->stall == MESHSYNC_STALL_NO_PEER);
    site_connect(1, 0);
    site_bring(0, 1);
    EVENTUALLY(site_status(1)->missing_bytes == 3000 &&
               site_status(1)->stall == MESHSYNC_STALL_NO_SOURCE);
    meshsync_tag_result tag = {.size = sizeof tag};
    API_OK(meshsync_tag_create_anyway(space, "v1", NULL, NULL, &tag, &error));
    API_OK(meshsync_tag_create_anyway(space, "v2", NULL, NULL, &tag, &error));
    api_put(space, "k", "text");
    for (int i = 0; i < 2; i++) {
        const meshsync_path path = api_path(parts, "row", i == 0 ? "image" : NULL);
        API_OK(meshsync_txn_begin(space, &txn, &error));
        API_OK(i == 0 ? meshsync_txn_put(txn, "m", &path, &c.value, NULL, &error)
                      : meshsync_txn_delete(txn, "m", &path, NULL, &error));
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
        EVENTUALLY(site_status(1)->missing_bytes == (i == 0 ? 7000 : 3000));
    }
    API_OK(meshsync_tag_delete(space, "v1", NULL, &error));
    site_bring(1, 0);
    site_put_random(0, NULL, 1, 1000, &a); /* The bytes turn up without a new reference. */
    EVENTUALLY(site_has(1, &a));
    assert_int_equal(site_status(1)->missing_bytes, 2000);
    API_OK(meshsync_tag_delete(space, "v2", NULL, &error));
    site_settle(0, 1);
}

static void a_reader_fetches_and_a_revoked_device_does_not(void **state)
{
    const meshsync_grant grant = {
        .size = sizeof grant, .device = sites[1].id, .rights = MESHSYNC_ROLE_READER};
    meshsync_content_peer peer = {.size = sizeof peer};
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    API_OK(meshsync_access_grant(sites[0].space, &grant, &error));
    site_put_random(0, "f", 1, 5000, &a);
    site_put_random(0, "g", 2, 5000, &b);
    site_put_random(0, NULL, 3, 5000, &c);
    site_bring(0, 1);
    site_check(1, &a, 1, 5000);
    API_FAILS(MESHSYNC_E_REFUSED,
              meshsync_put(sites[1].space, "r", meshsync_bytes_of("x"), &a.value, NULL, &error));
    site_stalls(1, &c, MESHSYNC_STALL_NO_SOURCE); /* It was never committed. */
    API_OK(meshsync_access_revoke(sites[0].space, sites[1].id, MESHSYNC_REVOKE_DEVICE, &error));
    EVENTUALLY(meshsync_content_peer_at(sites[0].space, 0, &peer, NULL) == MESHSYNC_E_END);
    site_stalls(1, &b, MESHSYNC_STALL_NO_PEER);
    SAYS(MESHSYNC_E_TIMEOUT, "no peer",
         meshsync_content_fetch(sites[1].space, &b.value, 1, &hasty, &error));
    assert_int_equal(site_info(1, &b, 0)->local_bytes, 0);
}

static void a_revocation_brings_back_the_overwritten_file(void **state)
{
    (void)state;
    site_open(0);
    site_put_random(0, "f", 1, 5000, &a);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_join(2, 1, MESHSYNC_WANT_ASK);
    site_bring(2, 0);
    site_close(0);
    site_put_random(1, "f", 2, 5000, &b);
    site_settle(1, 2);
    site_want(2, MESHSYNC_WANT_ALL, 0);
    site_settle(1, 2);
    site_close(1);
    site_close(2);
    site_open(0);
    API_OK(meshsync_access_revoke(sites[0].space, sites[1].id, MESHSYNC_REVOKE_DEVICE, &error));
    site_open(2);
    assert_true(site_has(2, &b) && !site_has(2, &a));
    site_connect(2, 0);
    EVENTUALLY(site_has(2, &a));
}

static void a_newcomer_gets_a_tagged_file_after_compaction(void **state)
{
    const meshsync_compact_options all = {.size = sizeof all};
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    site_open(0);
    site_put_random(0, "f", 1, LARGE, &a);
    API_OK(meshsync_tag_create(sites[0].space, "v1", NULL, NULL, NULL, &error));
    site_put_random(0, "f", 2, 5000, &b);
    site_put_random(0, "f", 3, 5000, &c);
    sites_pause();
    API_OK(meshsync_space_compact(sites[0].space, &all, &report, &error));
    assert_true(report.changes > 0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_settle(0, 1);
    site_close(0);
    assert_true(site_has(1, &a) && !site_has(1, &b) && site_has(1, &c));
    site_join(2, 1, MESHSYNC_WANT_ASK);
    site_check(2, &a, 1, LARGE);
}

static void undo_fetches_the_restored_file(void **state)
{
    char commit[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_undo_selection selection = {.size = sizeof selection, .commit = commit};
    meshsync_token token;
    (void)state;
    site_open(0);
    site_put_random(0, "f", 1, 5000, &a);
    API_OK(meshsync_delete(sites[0].space, "r", meshsync_bytes_of("f"), &token, &error));
    meshsync_token_format(&token, commit);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_settle(0, 1);
    site_want(1, MESHSYNC_WANT_ALL, 0);
    site_settle(0, 1);
    assert_false(site_has(1, &a));
    API_OK(meshsync_undo(sites[0].space, &selection, NULL, &error));
    site_settle(0, 1);
    assert_true(site_has(1, &a));
}

static void an_edge_device_frees_a_file_once_two_peers_retain_it(void **state)
{
    (void)state;
    site_open(0);
    site_want(0, MESHSYNC_WANT_ASK, 2);
    site_put_random(0, "f", 1, LARGE, &a);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_join(2, 0, MESHSYNC_WANT_ASK);
    site_check(2, &a, 1, LARGE); /* A cached copy does not count. */
    API_OK(meshsync_content_wait(sites[0].space, NULL, 1, &patient, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[0].space, NULL, 2, &hasty, &error));
    for (int i = 0; i < 50; i++) {
        assert_true(site_has(0, &a) && site_status(0)->handover_count == 1);
        sites_pause();
    }
    site_want(2, MESHSYNC_WANT_ALL, 0);
    EVENTUALLY(site_status(0)->stored_bytes == 0);
    assert_int_equal(site_status(0)->handover_count, 0);
    site_check(0, &a, 1, LARGE);
}

static int copies(const meshsync_reference *reference)
{
    int count = 0;
    for (int i = 0; i < 5; i++) {
        count += site_has(i, reference);
    }
    return count;
}

static void hand_over_at_once(bool is_star)
{
    meshsync_content_peer peer = {.size = sizeof peer};
    site_open(0);
    for (int i = 1; i < 5; i++) {
        site_join(i, 0, MESHSYNC_WANT_ALL);
        for (int other = 1; other < i && !is_star; other++) {
            site_connect(i, other);
        }
    }
    /* Each site adds the bytes itself, so one commit starts all five hand-overs. */
    for (int i = 0; i < 5; i++) {
        site_want(i, MESHSYNC_WANT_NONE, 2);
        EVENTUALLY(meshsync_content_peer_at(sites[i].space, is_star ? 0 : 3, &peer, NULL) ==
                   MESHSYNC_OK);
    }
    for (uint64_t round = 0; round < 4; round++) {
        for (int i = 0; i < 5; i++) {
            site_put_random(i, i == 4 ? "f" : NULL, round, 5000, &a);
        }
        EVENTUALLY(copies(&a) <= 2);
        for (int i = 0; i < 20; i++) {
            assert_int_equal(copies(&a), 2);
            sites_pause();
        }
    }
}

static void five_simultaneous_handovers_leave_two_copies(void **state)
{
    (void)state;
    hand_over_at_once(false);
}

static void simultaneous_handovers_through_a_hub_leave_two_copies(void **state)
{
    (void)state;
    hand_over_at_once(true);
}

static int32_t cancel_midway(void *user, const meshsync_content_progress *progress)
{
    *(meshsync_content_progress *)user = *progress;
    return progress->done_bytes > 300 * KIB && progress->bytes_per_s > 0;
}

static void a_limited_transfer_reports_progress_and_resumes(void **state)
{
    meshsync_content_progress last = {.size = 0};
    const meshsync_content_options options = {
        .size = sizeof options, .progress = cancel_midway, .user = &last};
    (void)state;
    sites[0].options.send_bytes_per_s = 200 * KIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "f", 1, 6 * MIB, &a);
    site_bring(0, 1);
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_content_fetch(sites[1].space, &a.value, 1, &options, &error));
    assert_true(last.total_bytes == 6 * MIB && last.sources == 1 && last.stall == 0);
    assert_in_range(last.left_ms, 1, UINT64_MAX - 1);
    api_put(sites[0].space, "small", "overtakes the file");
    site_bring(0, 1);
    assert_false(site_has(1, &a));
    site_close(0);
    site_close(1);
    sites[0].options.send_bytes_per_s = 0;
    site_open(0);
    site_open(1);
    site_connect(1, 0);
    site_settle(0, 1);
    assert_in_range(site_status(1)->received_bytes, 1, 6 * MIB - 250 * KIB);
    site_check(1, &a, 1, 6 * MIB);
}

static void a_metered_node_fetches_in_rounds(void **state)
{
    meshsync_sync_report report = {.size = sizeof report, .more = 1};
    int rounds = 0;
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_close(1);
    site_put_random(0, "large", 1, 3 * MIB, &a);
    site_put_random(0, "small", 2, 5000, &b);
    sites[1].options.metered = MESHSYNC_METERED_NOTES;
    site_open(1);
    site_connect(1, 0);
    for (; report.more != 0; rounds++) {
        API_OK(meshsync_node_sync(sites[1].node, MIB, API_WAIT_MS, &report, &error));
        assert_true(site_has(1, &b) && rounds < 6);
        assert_in_range(site_status(1)->received_bytes, 1,
                        (uint64_t)(rounds + 1) * (MIB + 200 * KIB));
        EVENTUALLY(site_has(1, &a) || site_status(1)->stall == MESHSYNC_STALL_METERED);
    }
    assert_true(site_has(1, &a) && rounds >= 3);
    site_put_random(1, "upload", 3, 300 * KIB, &c);
    API_OK(meshsync_node_sync(sites[1].node, MIB, API_WAIT_MS, &report, &error));
    EVENTUALLY(site_has(0, &c));
    site_put_random(0, "asked for", 4, 5000, &c);
    site_check(1, &c, 4, 5000);
}

static void a_dataset_twice_the_cache_can_be_read(void **state)
{
    enum { FILES = 1300, BYTES = 3200 };
    static meshsync_reference references[FILES];
    static meshsync_value values[FILES];
    meshsync_bytes parts[2];
    meshsync_txn *txn = NULL;
    (void)state;
    sites[1].options.content_bytes_max = 2 * MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    API_OK(meshsync_txn_begin(sites[0].space, &txn, &error));
    for (uint32_t i = 0; i < FILES; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%u", i);
        const meshsync_path path = api_path(parts, key, NULL);
        site_put_random(0, NULL, i, BYTES, &references[i]);
        values[i] = references[i].value;
        API_OK(meshsync_txn_put(txn, "r", &path, &values[i], NULL, &error));
    }
    API_OK(meshsync_content_sync(sites[0].space, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    API_OK(meshsync_tag_create(sites[0].space, "v1", NULL, NULL, NULL, &error));
    site_settle(0, 0);
    site_settle(0, 1);
    API_OK(meshsync_content_prefetch(sites[1].space, values, FILES, &error));
    for (uint32_t i = 0; i < FILES; i++) {
        EVENTUALLY(site_has(1, &references[i])); /* Prefetching keeps ahead, but not too far. */
        assert_false(i + 400 < FILES && site_has(1, &references[i + 400]));
        site_check(1, &references[i], i, BYTES);
    }
    assert_in_range(site_status(1)->stored_bytes, MIB, 2 * MIB);
    API_FAILS(MESHSYNC_E_LIMIT,
              meshsync_content_fetch(sites[1].space, values, FILES, &patient, &error));
    API_OK(meshsync_content_fetch(sites[1].space, values, FILES / 4, &patient, &error));
    site_join(2, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_content_wait(sites[0].space, NULL, 1, &patient, &error));
    site_settle(0, 2);
    assert_int_equal(site_status(2)->count, FILES);
}

static void files_that_nobody_reads_do_not_block_prefetching(void **state)
{
    (void)state;
    sites[1].options.content_bytes_max = 2 * MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_put_random(0, "unread", 1, 800 * KIB, &a);
    site_put_random(0, "first", 2, 5000, &b);
    site_put_random(0, "second", 3, 5000, &c);
    site_settle(0, 1);
    API_OK(meshsync_content_fetch(sites[1].space, &a.value, 1, &patient, &error));
    site_settle(0, 1);
    API_OK(
        meshsync_content_prefetch(sites[1].space, (meshsync_value[]){b.value, c.value}, 2, &error));
    sites_pause();
    site_check(1, &b, 2, 5000);
    EVENTUALLY(site_has(1, &c));
}

static void a_node_that_lost_its_files_fetches_them_again(void **state)
{
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "f", 1, 5000, &a);
    API_OK(meshsync_tag_create(sites[0].space, "v1", NULL, NULL, NULL, &error));
    site_put_random(0, "f", 2, 5000, &b);
    site_settle(0, 1);
    site_close(1);
    api_remove(sites_scratch("1/content"));
    site_open(1);
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[1].space, NULL, 0, &hasty, &error));
    site_connect(1, 0);
    site_settle(0, 1);
    assert_true(site_has(1, &a) && site_has(1, &b));
}

static void a_full_store_says_so_and_recovers(void **state)
{
    (void)state;
    sites[1].options.content_bytes_max = 2 * MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "too large", 1, 3 * MIB, &a);
    site_bring(0, 1);
    SAYS(MESHSYNC_E_DISK_FULL, "content_bytes_max",
         meshsync_content_wait(sites[1].space, NULL, 0, &patient, &error));
    assert_int_equal(site_status(1)->stall, MESHSYNC_STALL_NO_SPACE);
    assert_in_range(site_status(1)->received_bytes, 0, 6 * MIB);
    site_put_random(0, "fits", 2, 500 * KIB, &b);
    EVENTUALLY(site_has(1, &b));
    site_check(1, &a, 1, 3 * MIB);
    API_OK(meshsync_delete(sites[0].space, "r", meshsync_bytes_of("too large"), NULL, &error));
    site_settle(0, 1);
    for (uint64_t version = 3; version < 5; version++) { /* Only one version fits. */
        site_put_random(0, "model", version, LARGE, &a);
        site_settle(0, 1);
    }
    site_put(0, "sparse", memset(sites_bytes(0, 0), 0, 8 * MIB), 8 * MIB, &a);
    site_settle(0, 1);
}

static void a_file_larger_than_the_cache_can_be_streamed(void **state)
{
    (void)state;
    sites[1].options.content_bytes_max = 2 * MIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_put_random(0, "f", 1, 6 * MIB, &a);
    site_bring(0, 1);
    site_check(1, &a, 1, 6 * MIB);
    assert_in_range(site_status(1)->received_bytes, 6 * MIB, 12 * MIB);
    site_join(2, 1, MESHSYNC_WANT_ALL); /* Site 1 forwards it. */
    site_settle(0, 2);
}

/* The hub could fill its cache many times over before it has passed one part on. */
static void forward_slowly(uint32_t want)
{
    sites[1].options.content_bytes_max = 2 * MIB;
    sites[1].options.send_bytes_per_s = 4 * MIB;
    site_open(0);
    site_join(1, 0, want);
    site_join(2, 1, MESHSYNC_WANT_ALL);
    site_put_random(0, "f", 1, 8 * MIB, &a);
    site_settle(0, 2);
    site_check(2, &a, 1, 8 * MIB);
}

static void a_small_hub_forwards_at_the_pace_of_the_requester(void **state)
{
    (void)state;
    forward_slowly(MESHSYNC_WANT_ASK);
    assert_in_range(site_status(1)->received_bytes, 8 * MIB, 12 * MIB);
}

static void a_hub_forwards_a_file_that_it_wants_but_cannot_store(void **state)
{
    (void)state;
    forward_slowly(MESHSYNC_WANT_ALL);
}

static void damage_is_repaired_from_a_peer(void **state)
{
    meshsync_content_report report = {.size = sizeof report};
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "f", 1, LARGE, &a);
    site_put_random(0, "g", 2, 5000, &b);
    site_settle(0, 1);
    site_damage(1, &a);
    site_check(1, &a, 1, LARGE);
    site_damage(0, &a);
    API_OK(meshsync_content_verify(sites[0].space, NULL, &report, &error));
    assert_int_equal(report.damaged, 1);
    site_settle(1, 0);
    API_OK(meshsync_content_verify(sites[0].space, NULL, &report, &error));
    assert_true(report.count == 2 && report.bytes == LARGE + 5000 && report.damaged == 0);
}

/* Writes a reference to many keys of a collection, or deletes them if it is NULL. */
static void write_keys(const char *collection, uint32_t first, uint32_t end,
                       const meshsync_reference *reference)
{
    meshsync_bytes parts[2];
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(sites[0].space, &txn, &error));
    for (uint32_t i = first; i < end; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%u", i);
        const meshsync_path path = api_path(parts, key, collection[0] == 'm' ? "field" : NULL);
        API_OK(reference != NULL
                   ? meshsync_txn_put(txn, collection, &path, &reference->value, NULL, &error)
                   : meshsync_txn_delete(txn, collection, &path, NULL, &error));
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* Makes `b` and `c` references to contents that no member has. */
static void make_unavailable(void)
{
    site_open(2);
    site_put_random(2, NULL, 2, 2000, &b);
    site_put_random(2, NULL, 3, 4000, &c);
}

static int32_t supply_and_fall_behind(void *user, const meshsync_content_progress *progress)
{
    if (progress->stall != MESHSYNC_STALL_NONE && (*(int *)user)++ == 0) {
        write_keys("r", 9, 10, &b);
        site_bring(0, 1);
        site_put_random(0, NULL, 3, 4000, &c);
    }
    return 0;
}

static void a_wait_ignores_files_after_its_version(void **state)
{
    meshsync_content_options options = patient;
    meshsync_token early;
    meshsync_token late;
    int calls = 0;
    (void)state;
    make_unavailable();
    site_open(0);
    site_put_random(0, "0", 1, LARGE, &a);
    API_OK(meshsync_space_version(sites[0].space, &early, &error));
    write_keys("r", 1, 2, &b);
    API_OK(meshsync_space_version(sites[0].space, &late, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[0].space, &early, 1, &hasty, &error));
    site_join(1, 0, MESHSYNC_WANT_ALL);
    API_OK(meshsync_content_wait(sites[1].space, &early, 0, &patient, &error));
    assert_true(site_has(1, &a));
    API_OK(meshsync_content_wait(sites[0].space, &early, 1, &patient, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[1].space, &late, 0, &hasty, &error));
    write_keys("r", 0, 2, &c); /* It is needed in place of a file that never arrived. */
    site_bring(0, 1);
    API_OK(meshsync_content_wait(sites[1].space, &early, 0, &patient, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_content_wait(sites[1].space, &late, 0, &hasty, &error));
    options.progress = supply_and_fall_behind;
    options.user = &calls;
    API_OK(meshsync_content_wait(sites[1].space, NULL, 0, &options, &error));
    assert_true(site_has(1, &c) && site_status(1)->missing_count == 1);
}

/* A read-only node sees only what is synced. */
static void a_counted_copy_is_durable(void **state)
{
    (void)state;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_put_random(0, "e", 2, 5000, &b);
    site_settle(0, 1);
    sites[2].options = sites[1].options;
    sites[2].options.mode = MESHSYNC_MODE_READ;
    site_open(2);
    site_put_random(1, NULL, 1, 5000, &a);
    site_put_random(0, "f", 1, 5000, &a);
    API_OK(meshsync_content_wait(sites[0].space, NULL, 1, &patient, &error));
    assert_true(site_has(2, &a));
}

static void status_finds_references_that_no_peer_announced(void **state)
{
    (void)state;
    make_unavailable();
    site_open(0);
    write_keys("r", 0, 1, &b);
    write_keys("m", 0, 1, &c);
    for (int i = 0; i < 2; i++) {
        site_close(0);
        sites[0].options.mode = i == 0 ? MESHSYNC_MODE_READ : MESHSYNC_MODE_WRITE;
        site_open(0);
        EVENTUALLY(site_status(0)->missing_count == 2);
        assert_int_equal(site_status(0)->missing_bytes, 6000);
    }
}

/* The later file is the more urgent one. In order of arrival, it would take two minutes. */
static void files_follow_collection_priorities(void **state)
{
    (void)state;
    sites[0].options.send_bytes_per_s = 100 * KIB;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ALL);
    for (uint32_t i = 0; i < 12; i++) {
        site_put_random(0, NULL, i, MIB, &a);
        write_keys("r", i, i + 1, &a);
    }
    for (uint32_t i = 0; i < 2; i++) { /* The second is queued before its priority rises. */
        API_OK(meshsync_collection_set_priority(
            sites[0].space, "m", i == 0 ? MESHSYNC_PRIORITY_CRITICAL : MESHSYNC_PRIORITY_BULK,
            &error));
        site_put_random(0, NULL, 20 + i, 5000, &b);
        write_keys("m", i, i + 1, &b);
        site_bring(0, 1);
        assert_true(site_status(1)->missing_count > 0 && (i == 0 || !site_has(1, &b)));
        API_OK(meshsync_collection_set_priority(sites[0].space, "m", MESHSYNC_PRIORITY_CRITICAL,
                                                &error));
        EVENTUALLY(site_has(1, &b));
        assert_in_range(site_status(1)->missing_count, 6, 12);
    }
}

static void rules_apply_to_a_file_with_many_names(void **state)
{
    enum { NAMES = 300 };
    (void)state;
    make_unavailable();
    site_open(0);
    site_put_random(0, NULL, 1, 5000, &a);
    write_keys("m", 0, NAMES, &b);
    meshsync_tag_result tag = {.size = sizeof tag};
    API_OK(meshsync_tag_create_anyway(sites[0].space, "v", NULL, NULL, &tag, &error));
    write_keys("m", 0, NAMES, NULL);
    EVENTUALLY(site_status(0)->missing_count == 1);
    site_want(0, MESHSYNC_WANT_ASK, 1);
    site_settle(0, 0);
    for (int i = 0; i < 3; i++) {
        write_keys("r", 0, NAMES, i == 1 ? NULL : &a);
        site_settle(0, 0);
        assert_int_equal(site_status(0)->handover_count, i == 1 ? 0 : 1);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(files_follow_their_references),
        SITE_TEST(files_for_an_expected_folder_bypass_the_pack),
        SITE_TEST(a_new_version_travels_as_a_delta),
        SITE_TEST(a_hub_forwards_a_range_on_demand),
        SITE_TEST(rules_and_pins_select_files),
        SITE_TEST(wanted_files_follow_maps_siblings_and_tags),
        SITE_TEST(a_reader_fetches_and_a_revoked_device_does_not),
        SITE_TEST(a_revocation_brings_back_the_overwritten_file),
        SITE_TEST(a_newcomer_gets_a_tagged_file_after_compaction),
        SITE_TEST(undo_fetches_the_restored_file),
        SITE_TEST(an_edge_device_frees_a_file_once_two_peers_retain_it),
        SITE_TEST(five_simultaneous_handovers_leave_two_copies),
        SITE_TEST(simultaneous_handovers_through_a_hub_leave_two_copies),
        SITE_TEST(a_limited_transfer_reports_progress_and_resumes),
        SITE_TEST(a_metered_node_fetches_in_rounds),
        SITE_TEST(a_dataset_twice_the_cache_can_be_read),
        SITE_TEST(files_that_nobody_reads_do_not_block_prefetching),
        SITE_TEST(a_node_that_lost_its_files_fetches_them_again),
        SITE_TEST(a_full_store_says_so_and_recovers),
        SITE_TEST(a_file_larger_than_the_cache_can_be_streamed),
        SITE_TEST(a_small_hub_forwards_at_the_pace_of_the_requester),
        SITE_TEST(a_hub_forwards_a_file_that_it_wants_but_cannot_store),
        SITE_TEST(damage_is_repaired_from_a_peer),
        SITE_TEST(a_wait_ignores_files_after_its_version),
        SITE_TEST(a_counted_copy_is_durable),
        SITE_TEST(status_finds_references_that_no_peer_announced),
        SITE_TEST(files_follow_collection_priorities),
        SITE_TEST(rules_apply_to_a_file_with_many_names),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
