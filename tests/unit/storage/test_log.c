/* SPDX-License-Identifier: Apache-2.0 */
/* Shows who can read a storage, what a visit costs, and that erasures and tags pass through it. */
#include "unit/storage/log_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <meshsync/ticket.h>

#include "base/entropy.h"
#include "base/error.h"
#include "system/clock.h"

static meshsync_error error;
static char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];

#define SPACE(member) (team.at[member].space)
#define SYNC(member) API_OK(team_sync(member, 0, &error))
#define JOIN(member, text) (team_join(member, text), SYNC(member))
#define PUBLISH(member, key) (api_put(SPACE(member), key, "a secret value"), SYNC(member))

static bool has(int member, const char *key)
{
    char text[64];
    api_get(SPACE(member), key, text);
    return text[0] != '\0';
}

static void invite(int member, meshsync_invite wish)
{
    wish.size = sizeof wish;
    wish.rights = MESHSYNC_ROLE_MEMBER;
    API_OK(meshsync_invite_create(SPACE(member), &wish, ticket, &error));
}

static void revoke_device(int member, meshsync_revoke how)
{
    /* Later members join with the team's ticket too. */
    API_OK(meshsync_access_revoke(SPACE(0), team.at[member].id,
                                  (meshsync_revoke)(how | MESHSYNC_REVOKE_KEEP_TICKETS), &error));
}

static void members_never_meet(void **state)
{
    meshsync_sync_report report = {.size = sizeof report};
    (void)state;
    PUBLISH(0, "a secret key");
    JOIN(1, team.ticket);
    API_OK(meshsync_space_wait_synced(SPACE(1), 0, &error));
    invite(1, (meshsync_invite){.uses = 0});
    JOIN(2, ticket);
    PUBLISH(2, "reply");
    SYNC(0);
    assert_true(has(2, "a secret key") && has(0, "reply"));
    for (size_t i = 0; i < team.count; i++) {
        assert_null(memmem(team.objects[i].data, team.objects[i].len, "secret", 6));
    }
    team_open(0);
    team.requests = 0;
    SYNC(0);
    assert_in_range(team.requests, 1, 4);
    invite(0, (meshsync_invite){.uses = 1});
    team_join(3, ticket);
    API_FAILS(MESHSYNC_E_REFUSED, team_sync(3, 0, &error));
    assert_non_null(strstr(team_info(3).problem, "limit"));
    API_OK(meshsync_node_meter(team.at[1].node, MESHSYNC_METERED_CRITICAL, &error));
    API_OK(meshsync_node_start(team.at[1].node, &error));
    API_OK(meshsync_node_sync(team.at[1].node, 0, API_WAIT_MS, &report, &error));
    assert_true(has(1, "reply") && report.peers == 1 && report.more == 0);
}

static void each_revocation_replaces_the_key(void **state)
{
    const meshsync_grant grant = {
        .size = sizeof grant, .device = team.at[1].id, .rights = MESHSYNC_ROLE_WRITER};
    (void)state;
    JOIN(1, team.ticket);
    JOIN(2, team.ticket);
    for (char key[] = "0"; key[0] < '2'; key[0]++) {
        PUBLISH(1, "before");
        revoke_device(1, MESHSYNC_REVOKE_DEVICE);
        assert_true(has(0, "before") && shelf_count("log/") == 1);
        PUBLISH(2, key);
        API_FAILS(MESHSYNC_E_REFUSED, team_sync(1, 0, &error));
        assert_false(has(1, key));
        API_OK(meshsync_access_grant(SPACE(0), &grant, &error));
        SYNC(1);
        assert_true(has(1, key));
    }
    PUBLISH(1, "by the thief");
    revoke_device(1, MESHSYNC_REVOKE_STOLEN);
    JOIN(3, team.ticket);
    assert_true(has(3, "1") && !has(3, "by the thief") && !has(0, "by the thief"));
}

static void a_hidden_revocation_discloses_no_key(void **state)
{
    (void)state;
    JOIN(1, team.ticket);
    JOIN(2, team.ticket);
    api_put(SPACE(0), "after", "v");
    revoke_device(1, MESHSYNC_REVOKE_DEVICE);
    struct shelf_object *revocation = shelf_last("log/");
    revocation->is_present = false;
    SYNC(2); /* It sees the new key, and a member that lacks it. */
    revocation->is_present = true;
    API_FAILS(MESHSYNC_E_REFUSED, team_sync(1, 0, &error));
    assert_false(has(1, "after"));
}

static void a_withdrawn_ticket_opens_nothing_new(void **state)
{
    uint8_t id[32];
    (void)state;
    JOIN(1, team.ticket);
    SYNC(0);
    API_OK(meshsync_ticket_id(team.ticket, id, &error));
    API_OK(meshsync_invite_withdraw(SPACE(0), id, &error));
    PUBLISH(1, "after");
    team_join(2, team.ticket);
    for (int i = 0; i < 2; i++) {
        API_FAILS(MESHSYNC_E_REFUSED, team_sync(2, 0, &error));
        SYNC(0);
        SYNC(1);
    }
    assert_true(!has(2, "after") && team_info(0).open_tickets == 0);
}

static void a_revoked_device_cannot_return_by_its_own_ticket(void **state)
{
    (void)state;
    JOIN(1, team.ticket);
    invite(1, (meshsync_invite){.uses = 0});
    JOIN(2, ticket);
    team_join(3, ticket);
    API_OK(team_sync(3, MESHSYNC_STORAGE_RECEIVE, &error));
    api_put(SPACE(0), "after", "v");
    revoke_device(1, MESHSYNC_REVOKE_DEVICE);
    for (int i = 0; i < 2; i++) {
        API_FAILS(MESHSYNC_E_REFUSED, team_sync(3, 0, &error));
        SYNC(0);
        SYNC(2);
    }
    assert_true(has(2, "after") && !has(3, "after"));
}

static void compact_within_the_listing(void)
{
    if (team.requests == 1) {
        team.meanwhile = NULL;
        API_OK(team_sync(0, MESHSYNC_STORAGE_COMPACT, &error));
    }
}

static void a_listing_can_miss_an_envelope_and_its_replacement(void **state)
{
    (void)state;
    JOIN(1, team.ticket);
    PUBLISH(0, "k");
    team.requests = 0;
    team.meanwhile = compact_within_the_listing;
    SYNC(1);
    assert_true(team.meanwhile == NULL && has(1, "k"));
}

/* Moves the clock of every node. */
static _Atomic uint64_t ahead_ms;
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    const int result = __real_clock_gettime(clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? (time_t)(ahead_ms / 1000) : 0;
    return result;
}

static void late_guests_need_confirmation(void **state)
{
    enum { HOUR_MS = 3600000 };
    uint8_t device[32];
    (void)state;
    invite(0, (meshsync_invite){.expires_ms = msy_clock_unix_ms() + HOUR_MS});
    JOIN(1, ticket);
    SYNC(0);
    JOIN(2, ticket);
    JOIN(3, ticket);
    SYNC(2); /* These two have seen only each other. */
    api_put(SPACE(0), "after", "v");
    ahead_ms = (uint64_t)2 * HOUR_MS;
    SYNC(0);
    ahead_ms = 0;
    SYNC(1); /* By its clock, the ticket is still open. */
    assert_true(has(1, "after") && team_info(1).unconfirmed == 2 && team_info(1).open_tickets == 1);
    API_FAILS(MESHSYNC_E_REFUSED, team_sync(2, 0, &error));
    API_OK(meshsync_storage_unconfirmed_at(SPACE(0), 1, device, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_storage_confirm(SPACE(1), device, &error));
    assert_false(has(2, "after"));
    API_OK(meshsync_storage_confirm(SPACE(0), team.at[2].id, &error));
    SYNC(2);
    assert_true(has(2, "after"));
}

static void erasure_waits_for_every_writer(void **state)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "person", NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL, 0};
    (void)state;
    PUBLISH(0, "person");
    struct shelf_object *holder = shelf_last("log/");
    for (int i = 1; i <= 3; i++) {
        JOIN(i, team.ticket);
    }
    PUBLISH(0, "other");
    team.at[0].cannot_delete = true;
    API_FAILS(MESHSYNC_E_UNREACHABLE, meshsync_erase(SPACE(0), &erasure, NULL, &error));
    team.at[0].cannot_delete = false;
    API_FAILS(MESHSYNC_E_BUSY, meshsync_erase(SPACE(0), NULL, NULL, &error));
    assert_false(holder->is_present);
    SYNC(1);
    API_OK(meshsync_space_leave(SPACE(2), MESHSYNC_LEAVE_KEEP, &error));
    SYNC(0);
    const meshsync_storage_info info = team_info(0);
    assert_true(info.erasure_pending == 1 && memcmp(info.erasure_awaits, team.at[3].id, 32) == 0);
    revoke_device(3, MESHSYNC_REVOKE_DEVICE);
    holder->is_present = true;
    SYNC(0);
    assert_true(team_info(0).erasure_pending == 0 && !holder->is_present);
    JOIN(4, team.ticket);
    assert_true(has(4, "other") && !has(4, "person") && !has(1, "person"));
}

static void tags_outlast_compaction(void **state)
{
    const meshsync_compact_options all = {.size = sizeof all};
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    JOIN(1, team.ticket);
    for (char name[] = "v0"; name[1] < '4'; name[1]++) {
        api_put(SPACE(0), "k", "untagged");
        api_put(SPACE(0), "k", name);
        API_OK(meshsync_tag_create(SPACE(0), name, NULL, NULL, NULL, &error));
    }
    PUBLISH(0, "k");
    API_OK(meshsync_space_compact(SPACE(0), &all, &report, &error));
    assert_true(report.changes > 0);
    API_OK(team_sync(0, MESHSYNC_STORAGE_COMPACT, &error));
    API_OK(team_sync(1, MESHSYNC_STORAGE_COMPACT, &error));
    JOIN(2, team.ticket);
    for (char name[] = "v0"; name[1] < '4'; name[1]++) {
        meshsync_snapshot *snapshot = NULL;
        meshsync_entry entry;
        meshsync_bytes part;
        const meshsync_path path = api_path(&part, "k", NULL);
        API_OK(meshsync_snapshot_open_at(SPACE(2), name, &snapshot, &error));
        API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
        assert_memory_equal(entry.value.bytes.data, name, 2);
        meshsync_snapshot_close(snapshot);
    }
}

static void a_large_envelope_has_parts(void **state)
{
    static uint8_t noise[512 << 10];
    const meshsync_value value = meshsync_value_bytes(noise, sizeof noise);
    struct msy_prng prng;
    (void)state;
    msy_prng_init(&prng, 1);
    for (char key[] = "A"; key[0] < 'A' + 17; key[0]++) {
        msy_prng_fill(&prng, noise, sizeof noise);
        API_OK(meshsync_put(SPACE(0), "r", meshsync_bytes_of(key), &value, NULL, &error));
    }
    for (int n = 0; shelf_last("log/")->len < sizeof noise; n++) {
        team.at[0].requests_left = n;
        API_FAILS(MESHSYNC_E_UNREACHABLE, team_sync(0, 0, &error));
    }
    team.at[0].requests_left = -1;
    JOIN(1, team.ticket);
    PUBLISH(0, "last");
    SYNC(1);
    API_OK(team_sync(0, MESHSYNC_STORAGE_COMPACT, &error));
    assert_true(has(1, "last") && shelf_count("log/") == 2);
    team.downloaded = 0;
    SYNC(1);
    assert_in_range(team.downloaded, 1, sizeof noise);
    shelf_last("log/")->data[1000] ^= 1;
    team_join(2, team.ticket);
    API_FAILS(MESHSYNC_E_STORE_CORRUPT, team_sync(2, 0, &error));
    API_OK(team_sync(1, MESHSYNC_STORAGE_REPAIR, &error));
    SYNC(2);
    assert_true(has(2, "last"));
}

static void objects_stay_few_with_many_recipients(void **state)
{
    (void)state;
    team.at[0].cannot_delete = true; /* Otherwise a merge would replace some objects earlier. */
    for (int i = 0; i < 270; i++) {
        team.at[0].requests_left = i < 245 ? 0 : -1;
        invite(0, (meshsync_invite){.uses = 0});
    }
    team.at[0].cannot_delete = false;
    API_OK(team_sync(0, MESHSYNC_STORAGE_COMPACT, &error));
    assert_int_equal(shelf_count("keys/"), 2);
    JOIN(1, ticket);
    JOIN(2, team.ticket);
}

static void the_log_compacts_itself(void **state)
{
    (void)state;
    team.at[0].cannot_delete = true;
    for (int i = 0; i < 30; i++) {
        PUBLISH(0, "k");
    }
    const size_t count = team.count;
    team.at[0].cannot_delete = false;
    SYNC(0);
    assert_true(team.count == count && shelf_count("log/") < 16);
    for (size_t i = 0; i < count; i++) {
        team.objects[i].is_present = false;
    }
    API_FAILS(MESHSYNC_E_UNREACHABLE, team_sync(0, 0, &error));
    API_OK(meshsync_storage_add(SPACE(0), SHELF_URL, NULL, NULL, &error));
    JOIN(1, team.ticket);
    assert_true(has(1, "k"));
}

static void a_directory_serves_clients_and_started_nodes(void **state)
{
    char folder[API_PATH_BYTES_MAX], disk[API_PATH_BYTES_MAX], moved[API_PATH_BYTES_MAX];
    meshsync_options options = api_options(team.at[1].folder);
    meshsync_node *client = NULL;
    meshsync_space *space = NULL;
    (void)state;
    api_folder(folder);
    api_join(disk, folder, "disk");
    api_join(moved, folder, "moved");
    JOIN(1, team.ticket);
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_storage_remove(SPACE(1), &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_storage_add(SPACE(0), disk, NULL, NULL, &error));
    API_OK(meshsync_storage_remove(SPACE(0), &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, team_sync(1, 0, &error));
    API_FAILS(MESHSYNC_E_EXISTS,
              meshsync_storage_add(SPACE(0), team.at[1].folder, NULL, NULL, &error));
    API_OK(meshsync_storage_add(SPACE(0), disk, NULL, NULL, &error));
    API_OK(meshsync_space_create(team.at[0].node, "other", &space, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_storage_add(space, disk, NULL, NULL, &error));
    assert_true(rename(disk, moved) == 0 && mkdir(disk, 0700) == 0);
    API_FAILS(MESHSYNC_E_UNREACHABLE, team_sync(0, 0, &error));
    API_OK(meshsync_storage_locate(SPACE(0), moved, &error));
    PUBLISH(0, "down");

    API_OK(meshsync_node_share(team.at[1].node, 0, &error));
    options.mode = MESHSYNC_MODE_CLIENT;
    API_OK(meshsync_node_open(&options, &client, &error));
    API_OK(meshsync_space_find(client, "s", &space, &error));
    API_OK(meshsync_storage_locate(space, moved, &error));
    api_put(space, "up", "v");
    API_OK(meshsync_storage_sync(space, NULL, &error));
    assert_int_equal(meshsync_node_close(client), MESHSYNC_OK);
    assert_true(has(1, "down") && team_info(1).unsent_changes == 0);

    API_OK(meshsync_node_start(team.at[0].node, &error));
    api_put(SPACE(0), "later", "v");
    API_OK(meshsync_storage_wait(team.at[0].node, API_WAIT_MS, &error));
    assert_true(has(0, "up") && team_info(0).unsent_changes == 0);
    api_put(SPACE(0), "while closing", "v");
    team_discard(0);
    SYNC(1);
    assert_true(has(1, "later") && has(1, "while closing"));

    api_put(SPACE(1), "stranded", "v");
    API_FAILS(MESHSYNC_E_STATE, meshsync_storage_wait(team.at[1].node, API_WAIT_MS, &error));
    assert_int_equal(rename(moved, disk), 0);
    API_OK(meshsync_node_start(team.at[1].node, &error));
    API_FAILS(MESHSYNC_E_UNREACHABLE, meshsync_storage_wait(team.at[1].node, API_WAIT_MS, &error));
    api_remove(folder);
}

/* The frozen node cannot stop requests to the storage, so the session has to. */
static void a_failed_assertion_stops_a_visit(void **state)
{
    (void)state;
    PUBLISH(0, "key");
    api_put(SPACE(0), "later", "v");
    const size_t count = team.count, envelopes = shelf_count("log/");
    team.meanwhile = msy_assert_count;
    API_FAILS(MESHSYNC_E_INTERNAL,
              team_sync(0, MESHSYNC_STORAGE_COMPACT | MESHSYNC_STORAGE_NO_FILES, &error));
    team.meanwhile = NULL;
    assert_int_equal(team.count, count);
    assert_int_equal(shelf_count("log/"), envelopes);
}

#define TEAM_TEST(name) cmocka_unit_test_setup_teardown(name, team_setup, team_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEAM_TEST(members_never_meet),
        TEAM_TEST(each_revocation_replaces_the_key),
        TEAM_TEST(a_hidden_revocation_discloses_no_key),
        TEAM_TEST(a_withdrawn_ticket_opens_nothing_new),
        TEAM_TEST(a_revoked_device_cannot_return_by_its_own_ticket),
        TEAM_TEST(a_listing_can_miss_an_envelope_and_its_replacement),
        TEAM_TEST(late_guests_need_confirmation),
        TEAM_TEST(erasure_waits_for_every_writer),
        TEAM_TEST(tags_outlast_compaction),
        TEAM_TEST(a_large_envelope_has_parts),
        TEAM_TEST(objects_stay_few_with_many_recipients),
        TEAM_TEST(the_log_compacts_itself),
        TEAM_TEST(a_directory_serves_clients_and_started_nodes),
        TEAM_TEST(a_failed_assertion_stops_a_visit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
