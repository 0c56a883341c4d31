/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a revocation also removes exactly the members that depend on the device, that a
 * withdrawn ticket admits no device unnoticed, and how the tickets of a still joining device
 * behave. Nodes sync by bundles, so that each test controls what every node knows.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "base/path_encoding.h"
#include "encrypted.h"
#include "secure/ticket_format.h"

/* F is the founder. A and B are members, and the others join in the tests. */
enum { F, A, B, X, Y, Z, NODES };
enum { ALL = MESHSYNC_ROLE_MEMBER };

static meshsync_error error;
static struct {
    char folders[NODES][API_PATH_BYTES_MAX];
    meshsync_node *nodes[NODES];
    meshsync_space *spaces[NODES];
    uint8_t ids[NODES][MESHSYNC_NODE_ID_BYTES];
} world;

struct ticket {
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
};

static meshsync_status try_carry(int from, int to)
{
    char file[API_PATH_BYTES_MAX];
    api_join(file, world.folders[from], "bundle");
    (void)remove(file);
    API_OK(test_bundle_create(world.spaces[from], file, NULL, NULL, &error));
    return meshsync_bundle_apply(world.nodes[to], file, NULL, &error);
}

static void carry(int from, int to)
{
    API_OK(try_carry(from, to));
}

static void invite(int by, uint64_t uses, uint64_t rights, struct ticket *ticket)
{
    const meshsync_invite wish = {.size = sizeof wish, .uses = uses, .rights = rights};
    struct msy_ticket decoded;
    API_OK(meshsync_invite_create(world.spaces[by], &wish, ticket->text, &error));
    API_OK(msy_ticket_decode(ticket->text, strlen(ticket->text), &decoded, &error));
    assert_true(msy_ticket_issued_by(decoded.invite_seed, world.ids[by]));
    assert_false(msy_ticket_issued_by(decoded.invite_seed, world.ids[(by + 1) % NODES]));
    msy_sign_public(ticket->id, decoded.invite_seed);
}

static void join(int node, const struct ticket *ticket)
{
    API_OK(meshsync_space_join(world.nodes[node], ticket->text, NULL, &world.spaces[node], &error));
}

/* The guest joins with a new ticket of the host, and both learn the result. */
static void enter(int guest, int host, uint64_t uses, struct ticket *ticket)
{
    invite(host, uses, ALL, ticket);
    join(guest, ticket);
    carry(guest, host);
    carry(host, guest);
}

static meshsync_access access_of(int at, int device)
{
    const meshsync_access_question question = {
        .size = sizeof question, .device = world.ids[device], .action = MESHSYNC_ACTION_READ};
    meshsync_access access = {.size = sizeof access};
    API_OK(meshsync_access_explain(world.spaces[at], &question, &access, &error));
    return access;
}

static unsigned members(int at)
{
    unsigned bits = 0;
    for (int i = 0; i < NODES; i++) {
        bits |= access_of(at, i).rights != 0 ? 1u << i : 0;
    }
    return bits;
}

static unsigned marked(int at)
{
    unsigned bits = 0;
    for (int i = 0; i < NODES; i++) {
        bits |= access_of(at, i).withdrawn != 0 ? 1u << i : 0;
    }
    return bits;
}

static uint64_t alarms(int at)
{
    meshsync_stats stats = {.size = sizeof stats};
    assert_int_equal(meshsync_node_stats(world.nodes[at], &stats), MESHSYNC_OK);
    return stats.alarms;
}

static void grant(int by, int device, uint64_t rights, uint64_t level)
{
    const meshsync_grant given = {
        .size = sizeof given, .device = world.ids[device], .rights = rights, .level = level};
    API_OK(meshsync_access_grant(world.spaces[by], &given, &error));
}

/* Writes a control record as a modified client would, and frees the array. */
static void forge(int by, const char *word, const uint8_t key[32], struct msy_buf *array)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_space *space = NULL;
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(word)) &&
                msy_path_append(path, &len, sizeof path, msy_bytes(key, 32)));
    const struct msy_intent intent = {
        .type = MSY_INTENT_PUT, .path = {path, len}, .payload = msy_buf_bytes(array)};
    API_OK(msy_check_space(world.spaces[by], &space, &error));
    API_OK(msy_admin_write(space, &intent, NULL, &error));
    msy_buf_fini(array);
}

static void forge_admission(int by, int device, const struct ticket *ticket)
{
    struct msy_decision decision = {
        .has_invite = true, .actions = ALL, .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_buf array;
    memcpy(decision.invite, ticket->id, sizeof decision.invite);
    msy_buf_init(&array, &api_own(world.nodes[by])->alloc, 1024);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    forge(by, "access", world.ids[device], &array);
}

/* The founder revokes a device with its guests. Exactly those in `along` are listed and removed. */
static void check_revoke(int device, unsigned along)
{
    meshsync_access access = {.size = sizeof access};
    const unsigned before = members(F);
    unsigned listed = 0;
    assert_int_equal(before & along, along);
    while (meshsync_access_invited(world.spaces[F], world.ids[device], &access, &error) ==
           MESHSYNC_OK) {
        for (int i = 0; i < NODES; i++) {
            listed |= memcmp(access.device, world.ids[i], sizeof access.device) == 0 ? 1u << i : 0;
        }
    }
    assert_int_equal(error.status, MESHSYNC_E_END);
    assert_int_equal(listed, along);
    API_OK(meshsync_access_revoke(world.spaces[F], world.ids[device], MESHSYNC_REVOKE_INVITED,
                                  &error));
    assert_int_equal(members(F), before & ~along & ~(1u << device));
    carry(F, A);
    assert_int_equal(members(A), members(F));
}

static void put_before_sync(int node, const char *key)
{
    API_OK(meshsync_collection_create(world.spaces[node], "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                      NULL, 0, &error));
    api_put(world.spaces[node], key, "1");
}

static bool has(int at, const char *key)
{
    char text[64];
    api_get(world.spaces[at], key, text);
    return text[0] != '\0';
}

static int world_open(void **state)
{
    struct ticket ticket;
    (void)state;
    for (int i = 0; i < NODES; i++) {
        api_folder(world.folders[i]);
        world.nodes[i] = api_open(world.folders[i]);
        assert_int_equal(meshsync_node_id(world.nodes[i], world.ids[i]), MESHSYNC_OK);
    }
    world.spaces[F] = api_space(world.nodes[F]);
    enter(A, F, 1, &ticket);
    enter(B, F, 1, &ticket);
    return 0;
}

static int world_close(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++) {
        assert_int_equal(meshsync_node_close(world.nodes[i]), MESHSYNC_OK);
        api_remove(world.folders[i]);
    }
    return 0;
}

/* ---- Revoking with guests ---- */

/* Y uses up a ticket of the founder. The thief B admits X with it all the same. */
static void admit_on_used_ticket(struct ticket *used)
{
    enter(Y, F, 1, used);
    carry(F, B);
    join(X, used);
    carry(X, B);
    forge_admission(B, X, used);
    carry(B, X);
    carry(B, F);
}

static void test_a_guest_on_a_used_ticket_is_revoked(void **state)
{
    struct ticket used;
    (void)state;
    admit_on_used_ticket(&used);
    assert_memory_equal(access_of(F, X).author, world.ids[B], 32);
    assert_memory_equal(access_of(F, X).ticket, used.id, 32);
    check_revoke(B, 1u << X);
}

static void test_a_grant_keeps_an_admitted_guest(void **state)
{
    struct ticket used;
    (void)state;
    admit_on_used_ticket(&used);
    grant(F, X, MESHSYNC_ROLE_WRITER, 0);
    check_revoke(B, 0);
}

static void test_guests_are_found_after_a_plain_revocation(void **state)
{
    struct ticket used;
    (void)state;
    admit_on_used_ticket(&used);
    API_OK(meshsync_access_revoke(world.spaces[F], world.ids[B], MESHSYNC_REVOKE_DEVICE, &error));
    check_revoke(B, 1u << X);
}

/* B admits X. X invites Y, whom the founder grants a role. Y admits Z on the founder's ticket. Each
 * link needs the other rule than the one before. */
static void test_a_chain_of_guests_is_revoked(void **state)
{
    struct ticket founders;
    struct ticket other;
    (void)state;
    invite(F, 1, ALL, &founders);
    carry(F, B);
    join(X, &founders);
    carry(X, B);
    forge_admission(B, X, &founders);
    carry(B, X);
    enter(Y, X, 0, &other);
    join(Z, &founders);
    carry(Z, Y);
    forge_admission(Y, Z, &founders);
    carry(Y, F);
    grant(F, Y, ALL, 0);
    check_revoke(B, 1u << X | 1u << Y | 1u << Z);
}

/* The thief grants X a role without a ticket, reinstates Y, and promotes the honest A. */
static void test_a_stolen_administrator(void **state)
{
    struct ticket ticket;
    (void)state;
    enter(Y, F, 1, &ticket);
    grant(F, A, ALL, 4);
    carry(F, A);
    API_OK(meshsync_access_revoke(world.spaces[A], world.ids[Y], MESHSYNC_REVOKE_DEVICE, &error));
    carry(A, F);
    grant(F, B, ALL, 2);
    carry(F, B);
    grant(B, Y, ALL, 0);
    grant(B, X, ALL, 3);
    grant(B, A, ALL, 3);
    carry(B, F);
    check_revoke(B, 1u << X | 1u << Y);
}

static void test_a_second_admission_removes_no_honest_member(void **state)
{
    struct ticket limited;
    struct ticket unlimited;
    struct ticket thiefs;
    (void)state;
    enter(X, F, 1, &limited);
    enter(Y, F, 0, &unlimited);
    enter(Z, X, 1, &limited);
    carry(X, F);
    carry(F, B);
    invite(B, 3, ALL, &thiefs);
    for (int honest = X; honest <= Z; honest++) {
        forge_admission(B, honest, &thiefs);
    }
    carry(B, F);
    check_revoke(B, 0);
    assert_int_equal(members(F), 1u << F | 1u << A | 1u << X | 1u << Y | 1u << Z);
}

/* The thief signs an unlimited invitation of its own for the key of a used ticket. */
static void test_a_forged_invitation_keeps_no_guest(void **state)
{
    const struct msy_decision_invite unlimited = {.actions = ALL};
    struct ticket used;
    struct msy_buf array;
    (void)state;
    enter(Y, F, 1, &used);
    carry(F, B);
    msy_buf_init(&array, &api_own(world.nodes[B])->alloc, 1024);
    assert_int_equal(msy_decision_write_invite(&unlimited, &array), MESHSYNC_OK);
    forge(B, "invite", used.id, &array);
    join(X, &used);
    carry(X, B);
    carry(B, F);
    check_revoke(B, 1u << X);
}

/* ---- Withdrawn tickets ---- */

/* Y enters in time. X joins before the withdrawal, but only B hears of that. */
static void withdraw_unaware(int maker, struct ticket *ticket)
{
    carry(F, maker);
    invite(maker, 0, ALL, ticket);
    join(X, ticket);
    put_before_sync(X, "late");
    join(Y, ticket);
    put_before_sync(Y, "timely");
    carry(Y, maker);
    carry(maker, B);
    carry(X, B);
    API_OK(meshsync_invite_withdraw(world.spaces[maker], ticket->id, &error));
}

static void test_an_administrator_revokes_a_late_guest(void **state)
{
    struct ticket ticket;
    struct ticket second;
    (void)state;
    withdraw_unaware(F, &ticket);
    carry(B, X);
    enter(Z, X, 1, &second);
    carry(X, B);
    carry(F, B); /* Here X came before the withdrawal, so its causes must be traced. */
    assert_int_equal(marked(B), 1u << X | 1u << Z);
    assert_int_equal(alarms(B), 2);
    assert_int_equal(alarms(F), 0);
    carry(B, F);
    carry(F, B);
    assert_int_equal(alarms(F), 2);
    for (int at = F; at <= B; at += B) {
        assert_int_equal(members(at), 1u << F | 1u << A | 1u << B | 1u << Y);
        assert_int_equal(marked(at), 0);
        assert_int_equal(access_of(at, X).reason, MESHSYNC_ACCESS_REMOVED);
        assert_true(has(at, "timely") && !has(at, "late"));
    }
    grant(F, X, ALL, 0);
    carry(B, F);
    assert_true(access_of(F, X).rights == ALL && has(F, "late"));
}

/* The unaware B admits Z with a ticket of the late X. The founder has revoked X by then. */
static void test_a_late_guest_brings_nobody_in(void **state)
{
    struct ticket ticket;
    (void)state;
    withdraw_unaware(F, &ticket);
    assert_int_equal(try_carry(X, F), MESHSYNC_E_PERMISSION); /* Its write is excluded. */
    invite(X, 1, ALL, &ticket);
    join(Z, &ticket);
    carry(X, B);
    carry(Z, B);
    forge_admission(B, Z, &ticket);
    assert_int_equal(access_of(B, Z).rights, ALL);
    carry(B, F);
    assert_int_equal(members(F), 1u << F | 1u << A | 1u << B | 1u << Y);
}

static void test_a_late_guest_with_a_role_stays(void **state)
{
    struct ticket ticket;
    (void)state;
    grant(F, B, ALL, 2);
    withdraw_unaware(F, &ticket);
    grant(B, X, MESHSYNC_ROLE_WRITER, 0);
    carry(B, F);
    assert_int_equal(access_of(F, X).rights, MESHSYNC_ROLE_WRITER);
    assert_int_equal(marked(F), 0);
    assert_int_equal(alarms(F), 0);
}

/* A is no administrator, so its node can only mark the guest. */
static void test_a_member_marks_a_late_guest(void **state)
{
    struct ticket ticket;
    (void)state;
    withdraw_unaware(A, &ticket);
    carry(B, F);
    carry(A, F);
    carry(F, A);
    carry(F, Y);
    for (int at = F; at <= A; at++) {
        assert_int_equal(marked(at), 1u << X);
        assert_int_equal(access_of(at, X).rights, ALL);
    }
    assert_int_equal(marked(Y), 1u << X);
    invite(F, 1, ALL, &ticket); /* Further records do not repeat the alarm. */
    assert_int_equal(alarms(F), 1);
    assert_int_equal(alarms(A), 1);
    assert_int_equal(meshsync_node_alarm(world.nodes[A], "of the program", NULL), MESHSYNC_OK);
    assert_int_equal(alarms(A), 2);
    grant(F, X, ALL, 0);
    assert_int_equal(marked(F), 0);
}

/* ---- Tickets of a joining device ---- */

/* X joins with the given rights and invites Y, who writes. Neither has met a member. */
static void invite_while_joining(uint64_t uses, uint64_t rights)
{
    struct ticket ticket;
    meshsync_invite listed = {.size = sizeof listed};
    invite(F, uses, rights, &ticket);
    join(X, &ticket);
    invite(X, 0, ALL, &ticket);
    join(Y, &ticket);
    put_before_sync(Y, "guest");
    carry(Y, X);
    assert_true(has(X, "guest"));
    API_OK(meshsync_invite_next(world.spaces[X], &listed, &error));
    assert_true(listed.open == 1 && listed.used == 1);
    carry(X, F);
    carry(F, X);
}

static void test_a_joining_device_invites(void **state)
{
    (void)state;
    invite_while_joining(1, ALL);
    assert_int_equal(access_of(F, Y).rights, ALL);
    assert_true(has(F, "guest") && has(X, "guest"));
}

static void test_a_joining_writer_admits_nobody(void **state)
{
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    (void)state;
    invite_while_joining(0, MESHSYNC_ROLE_WRITER);
    assert_int_equal(access_of(F, Y).rights | access_of(X, Y).rights, 0);
    assert_false(has(F, "guest") || has(X, "guest"));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_space_invite(world.spaces[X], 0, text, &error));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_guest_on_a_used_ticket_is_revoked),
        TEST(test_a_grant_keeps_an_admitted_guest),
        TEST(test_guests_are_found_after_a_plain_revocation),
        TEST(test_a_chain_of_guests_is_revoked),
        TEST(test_a_stolen_administrator),
        TEST(test_a_second_admission_removes_no_honest_member),
        TEST(test_a_forged_invitation_keeps_no_guest),
        TEST(test_an_administrator_revokes_a_late_guest),
        TEST(test_a_late_guest_brings_nobody_in),
        TEST(test_a_late_guest_with_a_role_stays),
        TEST(test_a_member_marks_a_late_guest),
        TEST(test_a_joining_device_invites),
        TEST(test_a_joining_writer_admits_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
