/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that rotations, revocations and reused keys do not get around the rules of a storage. */
#include "unit/storage/log_kit.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <meshsync/rotation.h>
#include <meshsync/ticket.h>

#include "base/erase_pending.h"
#include "secure/aead.h"
#include "secure/crypto.h"
#include "secure/ticket_format.h"
#include "storage/formats.h"
#include "wire/change_trim.h"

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
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL, 0};
    API_OK(msy_erase_allow_pending(meshsync_erase(SPACE(member), &erasure, NULL, &error), &error));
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
    API_OK(meshsync_access_revoke(
        SPACE(0), team.at[1].id,
        (meshsync_revoke)(MESHSYNC_REVOKE_STOLEN | MESHSYNC_REVOKE_KEEP_TICKETS), &error));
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

static void a_reader_awaits_the_last_search_of_the_packs(void **state)
{
    const meshsync_invite wish = {.size = sizeof wish, .rights = MESHSYNC_ROLE_READER};
    meshsync_erase_report report = {.size = sizeof report};
    (void)state;
    API_OK(meshsync_invite_create(SPACE(0), &wish, ticket, &error));
    JOIN(1, team.ticket);
    JOIN(2, ticket);
    PUBLISH(0, "person");
    erase(0, "person");
    SYNC(2);
    team.at[0].requests_left = 0;
    API_FAILS(MESHSYNC_E_UNREACHABLE,
              meshsync_access_revoke(SPACE(0), team.at[1].id, MESHSYNC_REVOKE_DEVICE, &error));
    API_OK(meshsync_access_revoke(
        SPACE(0), team.at[1].id,
        (meshsync_revoke)(MESHSYNC_REVOKE_OFFLINE | MESHSYNC_REVOKE_KEEP_TICKETS), &error));
    team.at[0].requests_left = -1;
    API_OK(team_sync(0, MESHSYNC_STORAGE_NO_FILES, &error));
    API_FAILS(MESHSYNC_E_BUSY, meshsync_erase(SPACE(2), NULL, &report, &error));
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_STORAGE);
    assert_memory_equal(report.device, team.at[0].id, 32);
    SYNC(0);
    API_OK(team_sync(0, MESHSYNC_STORAGE_COMPACT, &error));
    API_OK(meshsync_erase(SPACE(2), NULL, &report, &error));
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
}

/* While this is set, outgoing changes lose the value "withheld". */
static bool withholds;
meshsync_status __real_msy_message_put_change(struct msy_buf *out, size_t start,
                                              meshsync_bytes bytes);
meshsync_status __wrap_msy_message_put_change(struct msy_buf *out, size_t start,
                                              meshsync_bytes bytes);
meshsync_status __wrap_msy_message_put_change(struct msy_buf *out, size_t start,
                                              meshsync_bytes bytes)
{
    static const uint8_t forms[] = {MSY_OP_REDACTED};
    static struct msy_change change;
    struct msy_buf redacted;
    if (!withholds || memmem(bytes.data, bytes.len, "withheld", 8) == NULL) {
        return __real_msy_message_put_change(out, start, bytes);
    }
    msy_change_init(&change, out->alloc);
    msy_buf_init(&redacted, out->alloc, UINT32_MAX);
    assert_true(msy_change_parse(&change, bytes, NULL) == MESHSYNC_OK && change.ops_count == 1);
    assert_int_equal(msy_change_trim(&msy_hasher_default, &change, forms, &redacted), MESHSYNC_OK);
    const meshsync_status status =
        __real_msy_message_put_change(out, start, msy_buf_bytes(&redacted));
    msy_buf_fini(&redacted);
    msy_change_fini(&change);
    return status;
}

/* Returns a full envelope of member 1, which is then revoked. Newcomers read it first. */
static struct shelf_object *withhold_a_value(bool overwrites)
{
    JOIN(1, team.ticket);
    api_put(SPACE(0), "k", "withheld");
    SYNC(0);
    SYNC(1);
    if (overwrites) {
        api_put(SPACE(1), "k", "");
    }
    withholds = true;
    API_OK(team_sync(1, MESHSYNC_STORAGE_COMPACT, &error));
    withholds = false;
    struct shelf_object *forged = shelf_last("log/");
    API_OK(meshsync_access_revoke(
        SPACE(0), team.at[1].id,
        (meshsync_revoke)(MESHSYNC_REVOKE_STOLEN | MESHSYNC_REVOKE_KEEP_TICKETS), &error));
    forged->is_present = true;
    return forged;
}

static void a_false_redaction_fails_the_visit(void **state)
{
    (void)state;
    const struct shelf_object *forged = withhold_a_value(false);
    while (shelf_last("log/") != forged) {
        shelf_last("log/")->is_present = false;
    }
    team_join(2, team.ticket);
    for (int i = 0; i < 2; i++) {
        API_FAILS(MESHSYNC_E_STORE_CORRUPT, team_sync(2, 0, &error));
    }
    API_OK(team_sync(0, MESHSYNC_STORAGE_REPAIR, &error));
    SYNC(2);
    assert_true(has(2, "k"));
}

static void an_excluded_change_proves_no_redaction(void **state)
{
    (void)state;
    (void)withhold_a_value(true);
    JOIN(2, team.ticket);
    assert_true(has(0, "k") && has(2, "k"));
}

/* Counts the key objects from `first` on in which the discovery secret reveals a version vector. */
static size_t count_open_manifests(size_t first, size_t *naming_member)
{
    static struct msy_ticket decoded;
    static uint8_t plain[1 << 16];
    uint8_t key[MSY_AEAD_KEY_BYTES];
    size_t count = 0;
    API_OK(msy_ticket_decode(team.ticket, strlen(team.ticket), &decoded, &error));
    msy_derive_key(key, decoded.discovery, "meshsync key manifest 1",
                   msy_bytes(decoded.space, sizeof decoded.space));
    *naming_member = 0;
    for (const struct shelf_object *at = team.objects + first; at < team.objects + team.count;
         at++) {
        struct msy_key_manifest manifest;
        struct msy_cursor in;
        if (strncmp(at->name, "keys/", 5) != 0) {
            continue;
        }
        const size_t front = 4 + (size_t)msy_get_be32(at->data), len = at->len - front;
        assert_true(len <= sizeof plain);
        assert_true(
            msy_aead_open(plain, msy_bytes(at->data + front, len), msy_bytes(NULL, 0), key));
        msy_cursor_init(&in, msy_bytes(plain, len - MSY_AEAD_EXTRA_BYTES));
        assert_true(msy_key_manifest_read(&in, &manifest));
        count += msy_key_manifest_sealed(&manifest) == NULL ? 1 : 0;
        *naming_member += memcmp(manifest.signer, team.at[2].id, 32) != 0 &&
                          memmem(plain, len, team.at[2].id, 32) != NULL;
    }
    return count;
}

static void a_revoked_device_opens_no_later_manifest(void **state)
{
    size_t naming_member = 0;
    (void)state;
    JOIN(1, team.ticket);
    JOIN(2, team.ticket);
    SYNC(0);
    assert_true(count_open_manifests(0, &naming_member) > 0 && naming_member > 0);
    const size_t first = team.count;
    API_OK(meshsync_access_revoke(SPACE(0), team.at[1].id, MESHSYNC_REVOKE_DEVICE, &error));
    assert_locked_out(1);
    API_OK(meshsync_space_invite(SPACE(0), 0, ticket, &error));
    JOIN(3, ticket);
    PUBLISH(2, "reply");
    SYNC(0);
    SYNC(3);
    assert_true(has(3, "after") && has(3, "reply"));
    assert_true(count_open_manifests(first, &naming_member) == 0 && naming_member == 0);
    const size_t settled = team.count; /* The members still see who has which key. */
    SYNC(0);
    SYNC(2);
    SYNC(3);
    assert_int_equal(team.count, settled);
}

static char marker_format(void)
{
    return (char)shelf_last("id")->data[strlen("meshsync storage ")];
}

static void issue_a_limited_ticket(void)
{
    const meshsync_invite wish = {.size = sizeof wish, .uses = 1};
    JOIN(1, team.ticket);
    API_OK(meshsync_invite_create(SPACE(1), &wish, ticket, &error));
}

/* Release 0.5 shares a storage of format 1, and is refused by one of format 2. */
static void assert_seals_after(void (*step)(void), uint64_t space_version)
{
    size_t naming_member = 0;
    (void)team_teardown(NULL);
    api_space_version = space_version;
    (void)team_setup(NULL);
    api_space_version = 0;
    JOIN(2, team.ticket);
    assert_int_equal(marker_format(), '1');
    step();
    const size_t first = team.count;
    API_OK(meshsync_space_invite(SPACE(1), 0, ticket, &error));
    PUBLISH(1, "after");
    SYNC(0);
    SYNC(2);
    JOIN(3, ticket);
    assert_true(has(2, "after") && has(3, "after") && shelf_last("keys/") >= team.objects + first);
    assert_true(count_open_manifests(first, &naming_member) == 0 && naming_member == 0);
    assert_int_equal(marker_format(), space_version < 4 ? '2' : '1');
    shelf_last("id")->is_present = false;
    PUBLISH(1, "again");
    SYNC(0);
    assert_int_equal(marker_format(), space_version < 4 ? '2' : '1');
}

static void a_closed_ticket_opens_no_later_manifest(void **state)
{
    (void)state;
    for (uint64_t version = 2; version <= 4; version++) {
        assert_seals_after(close_a_ticket, version);
    }
}

/* It gets no keys, and so needs no new one when it closes. */
static void a_limited_ticket_opens_no_later_manifest(void **state)
{
    (void)state;
    assert_seals_after(issue_a_limited_ticket, 3);
    assert_seals_after(issue_a_limited_ticket, 4);
}

#define TEAM_TEST(name) cmocka_unit_test_setup_teardown(name, team_setup, team_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEAM_TEST(a_closed_ticket_cannot_become_a_device),
        TEAM_TEST(revoking_a_late_guest_confirms_none_of_its_keys),
        TEAM_TEST(a_revoked_device_opens_no_later_manifest),
        TEAM_TEST(a_closed_ticket_opens_no_later_manifest),
        TEAM_TEST(a_limited_ticket_opens_no_later_manifest),
        TEAM_TEST(members_keep_their_access_across_rotations),
        TEAM_TEST(an_excluded_erasure_does_not_stand_in_for_the_next),
        TEAM_TEST(a_reader_awaits_the_last_search_of_the_packs),
        TEAM_TEST(a_false_redaction_fails_the_visit),
        TEAM_TEST(an_excluded_change_proves_no_redaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
