/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that rotations, revocations and reused keys do not get around the rules of a storage. */
#include "unit/storage/log_kit.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <meshsync/rotation.h>
#include <meshsync/ticket.h>

#include "secure/crypto.h"
#include "secure/ticket_format.h"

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

/* Its issuer is no administrator, so the guests that it still admits are members. */
static void close_a_ticket(void)
{
    uint8_t id[32];
    JOIN(1, team.ticket);
    API_OK(meshsync_space_invite(SPACE(1), 0, ticket, &error));
    API_OK(meshsync_ticket_id(ticket, id, &error));
    API_OK(meshsync_invite_withdraw(SPACE(1), id, &error));
}

static void assert_locked_out(int member)
{
    for (int i = 0; i < 2; i++) {
        PUBLISH(0, "after");
        API_FAILS(MESHSYNC_E_REFUSED, team_sync(member, 0, &error));
    }
    assert_false(has(member, "after"));
}

static void rotate(int member)
{
    struct team_member *own = &team.at[member];
    const meshsync_options options = api_options(own->folder);
    assert_int_equal(meshsync_node_close(own->node), MESHSYNC_OK);
    API_OK(meshsync_key_rotate(&options, MESHSYNC_ROTATE_ANYWAY, &error));
    own->node = api_open(own->folder);
    team_open(member);
}

static void a_closed_ticket_cannot_become_a_device(void **state)
{
    static struct msy_ticket decoded;
    struct team_member *own = &team.at[2];
    uint8_t file[56] = "MSYKEY\1"; /* See docs/internals/identity.md. */
    const meshsync_bytes summed = {file, 40};
    char path[API_PATH_BYTES_MAX];
    (void)state;
    close_a_ticket();
    API_OK(msy_ticket_decode(ticket, strlen(ticket), &decoded, &error));
    memcpy(file + 8, decoded.invite_seed, 32);
    msy_hash(file + 40, 16, &summed, 1);
    api_folder(own->folder);
    api_join(path, own->folder, "identity.key");
    FILE *out = fopen(path, "wb");
    assert_true(out != NULL && fwrite(file, 48, 1, out) == 1 && fclose(out) == 0);
    assert_int_equal(chmod(path, 0600), 0);
    own->node = api_open(own->folder);
    team_open(2);
    API_OK(meshsync_space_join(own->node, ticket, "s", &own->space, &error));
    assert_locked_out(2);
    assert_int_equal(team_info(0).unconfirmed, 1);
}

static void revoking_a_late_guest_confirms_none_of_its_keys(void **state)
{
    uint8_t second[32];
    (void)state;
    close_a_ticket();
    team_join(2, ticket);
    API_FAILS(MESHSYNC_E_REFUSED, team_sync(2, 0, &error));
    rotate(2);
    memcpy(second, team.at[2].id, sizeof second);
    rotate(2);
    assert_locked_out(2);
    API_OK(meshsync_access_revoke(SPACE(0), second, MESHSYNC_REVOKE_DEVICE, &error));
    assert_locked_out(2);
}

static void members_keep_their_access_across_rotations(void **state)
{
    uint8_t id[32];
    (void)state;
    JOIN(1, team.ticket);
    SYNC(0);
    API_OK(meshsync_ticket_id(team.ticket, id, &error));
    API_OK(meshsync_invite_withdraw(SPACE(0), id, &error));
    memcpy(id, team.at[1].id, sizeof id);
    rotate(1);
    PUBLISH(1, "rotated");
    API_OK(meshsync_access_replace(SPACE(0), id, team.at[1].id, &error));
    rotate(0);
    PUBLISH(0, "after");
    SYNC(1);
    assert_true(has(0, "rotated") && has(1, "after") && team_info(0).unconfirmed == 0);
}

static void erase(int member, const char *key)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL};
    API_OK(meshsync_erase(SPACE(member), &erasure, NULL, &error));
}

static void an_excluded_erasure_does_not_stand_in_for_the_next(void **state)
{
    const meshsync_compact_options all = {.size = sizeof all};
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    PUBLISH(0, "person");
    JOIN(1, team.ticket);
    JOIN(2, team.ticket);
    PUBLISH(0, "other");
    SYNC(1);
    erase(1, "other");
    SYNC(2);
    API_OK(meshsync_access_revoke(SPACE(0), team.at[1].id, MESHSYNC_REVOKE_STOLEN, &error));
    SYNC(2);
    erase(2, "person");
    SYNC(0);
    const meshsync_storage_info info = team_info(0);
    assert_true(info.erasure_pending == 1 && memcmp(info.erasure_awaits, team.at[2].id, 32) == 0);
    SYNC(2);
    API_OK(meshsync_space_compact(SPACE(0), &all, &report, &error));
    API_OK(team_sync(0, MESHSYNC_STORAGE_COMPACT, &error));
    JOIN(3, team.ticket);
    SYNC(0);
    assert_true(team_info(0).erasure_pending == 0 && !has(3, "person"));
}

#define TEAM_TEST(name) cmocka_unit_test_setup_teardown(name, team_setup, team_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEAM_TEST(a_closed_ticket_cannot_become_a_device),
        TEAM_TEST(revoking_a_late_guest_confirms_none_of_its_keys),
        TEAM_TEST(members_keep_their_access_across_rotations),
        TEAM_TEST(an_excluded_erasure_does_not_stand_in_for_the_next),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
