/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that an access decision has no side effects. Through the public API, members invite, write
 * and compact, while administrators grant, revoke, replace and recover. All nodes sync after each
 * step. Only the named devices may have different rights then, and no value may be lost.
 * MESHSYNC_SEEDS sets the number of meshes, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>
#include <meshsync/sim.h>

#include "tries.h"

enum { MESHES_DEFAULT = 10, MESHES_SEED = 1200, DEVICES = 7, STEPS = 40, SYNC_MS = 45000 };

#define MUST(call) must(call, #call)

static meshsync_sim *sim;
static meshsync_error error;
static uint64_t seed;
static char recovery[MESHSYNC_RECOVERY_KEY_BYTES];
static uint32_t keys_count; /* Keys from 0 on have been written. */
static struct {
    meshsync_node *node;
    meshsync_space *space; /* NULL: it has not joined. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    uint64_t rights; /* That it should have; 0: it is out. */
    uint64_t level;  /* 0: it is no administrator. */
    /* Since it was in last: */
    uint32_t deleters; /* Bit d: device d could delete all the time. */
    bool passed;       /* Changes were forgotten. */
} devices[DEVICES];
static struct {
    uint64_t joined, decided, forgotten;
} reached;

static void must(meshsync_status status, const char *call)
{
    if (status != MESHSYNC_OK) {
        fail_msg("MESHSYNC_SEED=%llu: %s: %s", (unsigned long long)seed, call, error.message);
    }
}

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(sim, bound);
}

static uint64_t draw_role(void)
{
    static const uint64_t roles[] = {MESHSYNC_ROLE_READER, MESHSYNC_ROLE_WRITER,
                                     MESHSYNC_ROLE_MEMBER, MESHSYNC_ROLE_MEMBER};
    return roles[draw(sizeof roles / sizeof *roles)];
}

static bool may(uint32_t device, uint64_t action)
{
    return (devices[device].rights & action) != 0;
}

static void set(uint32_t device, uint64_t rights, uint64_t level)
{
    devices[device].rights = rights;
    devices[device].level = level;
}

/* Who comes back takes names only from a device that it knows may delete. That none is left is a
 * known limit (docs/guides/compaction.md). */
static bool can_catch_up(uint32_t device, uint32_t without)
{
    return devices[device].rights != 0 || !devices[device].passed ||
           (devices[device].deleters & ~(1u << without)) != 0;
}

static void note_deleters(bool forgot)
{
    uint32_t deleters = 0;
    for (uint32_t i = 0; i < DEVICES; i++) {
        deleters |= may(i, MESHSYNC_ACTION_DELETE) ? 1u << i : 0;
    }
    for (uint32_t i = 0; i < DEVICES; i++) {
        const bool in = devices[i].rights != 0;
        devices[i].deleters = in ? deleters : devices[i].deleters & deleters;
        devices[i].passed = !in && (devices[i].passed || forgot);
    }
}

/* ---- Steps ---- */

static void invite(uint32_t by)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    const bool own = !may(by, MESHSYNC_ACTION_INVITE) || draw(5) == 0;
    const meshsync_invite wish = {.size = sizeof wish,
                                  .uses = own ? 1 : draw(2),
                                  .rights = own ? MESHSYNC_ROLE_MEMBER : draw_role(),
                                  .own = own ? 1 : 0};
    for (uint32_t i = 0; i < DEVICES; i++) {
        if (devices[i].space == NULL) {
            MUST(meshsync_invite_create(devices[by].space, &wish, ticket, &error));
            MUST(meshsync_space_join(devices[i].node, ticket, NULL, &devices[i].space, &error));
            set(i, wish.rights & devices[by].rights, 0);
            reached.joined += 1;
            return;
        }
    }
}

static void withdraw_all(uint32_t by)
{
    meshsync_invite one = {.size = sizeof one};
    while (meshsync_invite_next(devices[by].space, &one, &error) == MESHSYNC_OK) {
        if (one.open != 0 && memcmp(one.inviter, devices[by].id, sizeof one.inviter) == 0) {
            MUST(meshsync_invite_withdraw(devices[by].space, one.id, &error));
        }
    }
}

static meshsync_bytes key_of(uint32_t number, char text[16])
{
    (void)snprintf(text, 16, "%u", number);
    return meshsync_bytes_of(text);
}

/* Twice, so that there is something to forget. */
static void write_new(uint32_t by)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = by};
    char text[16];
    for (uint32_t i = 0; i < 2; i++) {
        MUST(
            meshsync_put(devices[by].space, "reg", key_of(keys_count, text), &value, NULL, &error));
    }
    keys_count += 1;
}

static void put_out(uint32_t by, uint32_t device, bool with_invited)
{
    meshsync_access guest = {.size = sizeof guest};
    bool goes[DEVICES] = {false};
    goes[device] = true;
    while (with_invited && meshsync_access_invited(devices[by].space, devices[device].id, &guest,
                                                   &error) == MESHSYNC_OK) {
        for (uint32_t i = 0; i < DEVICES; i++) {
            goes[i] = goes[i] || memcmp(guest.device, devices[i].id, sizeof guest.device) == 0;
        }
    }
    const meshsync_status status = meshsync_access_revoke(
        devices[by].space, devices[device].id,
        with_invited ? MESHSYNC_REVOKE_INVITED : MESHSYNC_REVOKE_DEVICE, &error);
    if (with_invited && status == MESHSYNC_E_REFUSED) {
        return; /* One of the guests is an administrator, and not below. */
    }
    MUST(status);
    for (uint32_t i = 0; i < DEVICES; i++) {
        if (goes[i]) {
            set(i, 0, 0);
        }
    }
}

static bool rules(uint32_t by, uint32_t device)
{
    return devices[by].level != 0 && devices[device].space != NULL &&
           (devices[device].level == 0 || devices[device].level > devices[by].level);
}

static void decide(uint32_t by, uint32_t device)
{
    const uint32_t what = draw(10);
    const uint32_t heir = draw(DEVICES);
    const uint64_t role = draw_role();
    if (!can_catch_up(device, device)) {
        return;
    }
    reached.decided += 1;
    if (what < 5 || devices[device].rights == 0) {
        const bool appoints = role == MESHSYNC_ROLE_MEMBER && draw(2) == 0;
        const meshsync_grant grant = {.size = sizeof grant,
                                      .device = devices[device].id,
                                      .rights = role,
                                      .level = appoints ? devices[by].level + 1 : 0};
        MUST(meshsync_access_grant(devices[by].space, &grant, &error));
        set(device, grant.rights, grant.level);
    } else if (what == 5 && heir != device && rules(by, heir) && can_catch_up(heir, device)) {
        MUST(meshsync_access_replace(devices[by].space, devices[device].id, devices[heir].id,
                                     &error));
        set(heir, devices[device].rights, devices[device].level);
        set(device, 0, 0);
    } else {
        put_out(by, device, what >= 8);
    }
}

static void step(void)
{
    const uint32_t other = draw(DEVICES);
    const uint32_t what = draw(20);
    meshsync_compact_report report = {.size = sizeof report};
    uint32_t by = draw(DEVICES);
    while (devices[by].rights == 0) { /* Who decides stays, so there is one. */
        by = draw(DEVICES);
    }
    if (devices[other].space == NULL) {
        invite(by);
    } else if (rules(by, other) && what < 16) {
        decide(by, other);
    } else if (what == 0 && other != by && devices[other].rights != 0) {
        MUST(meshsync_access_recover(devices[by].space, recovery, devices[other].id, &error));
        set(by, MESHSYNC_ROLE_MEMBER, 1);
        set(other, 0, 0);
    } else if (what < 3) {
        withdraw_all(by);
    } else if (what < 7 || !may(by, MESHSYNC_ACTION_WRITE)) {
        MUST(meshsync_space_compact(devices[by].space, NULL, &report, &error));
        reached.forgotten += report.changes;
    } else {
        write_new(by);
    }
    note_deleters(report.changes > 0);
}

/* ---- What must hold ---- */

static void check(uint32_t at)
{
    meshsync_snapshot *snapshot = NULL;
    char text[16];
    for (uint32_t i = 0; i < DEVICES; i++) {
        meshsync_access access = {.size = sizeof access};
        const meshsync_access_question question = {
            .size = sizeof question, .device = devices[i].id, .action = MESHSYNC_ACTION_READ};
        MUST(meshsync_access_explain(devices[at].space, &question, &access, &error));
        if (access.rights != devices[i].rights || access.level != devices[i].level) {
            fail_msg(
                "MESHSYNC_SEED=%llu: node %u says: %s; device %u should have rights %u, level %u",
                (unsigned long long)seed, at, access.words, i, (unsigned)devices[i].rights,
                (unsigned)devices[i].level);
        }
    }
    MUST(meshsync_snapshot_open(devices[at].space, &snapshot, &error));
    for (uint32_t i = 0; i < keys_count; i++) {
        meshsync_entry entry;
        const meshsync_bytes key = key_of(i, text);
        const meshsync_path path = {&key, 1};
        MUST(meshsync_get(snapshot, "reg", &path, &entry, &error));
    }
    meshsync_snapshot_close(snapshot);
}

static void begin(void)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2, .compactable = 1};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = DEVICES;
    options.seed = seed;
    MUST(meshsync_sim_new(&options, &sim, &error));
    memset(devices, 0, sizeof devices);
    keys_count = 0;
    for (uint32_t i = 0; i < DEVICES; i++) {
        MUST(meshsync_sim_node(sim, i, &devices[i].node, &error));
        MUST(meshsync_node_id(devices[i].node, devices[i].id));
        for (uint32_t k = 0; k < i; k++) {
            MUST(meshsync_sim_dial(sim, (meshsync_sim_pair){i, k}));
        }
    }
    MUST(meshsync_space_create_with(devices[0].node, "s", &plan, recovery, &devices[0].space,
                                    &error));
    MUST(meshsync_collection_create(devices[0].space, "reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                    NULL, 0, &error));
    set(0, MESHSYNC_ROLE_MEMBER, 1);
}

static void test_drawn_meshes(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", MESHES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", MESHES_SEED);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        seed = base + i;
        begin();
        for (uint32_t k = 0; k < STEPS; k++) {
            step();
            MUST(meshsync_sim_run_for(sim, SYNC_MS));
            for (uint32_t at = 0; at < DEVICES; at++) {
                if (devices[at].rights != 0) {
                    check(at);
                }
            }
        }
        meshsync_sim_free(sim);
    }
    print_message("%llu meshes: %llu devices joined, %llu decisions, %llu changes forgotten\n",
                  (unsigned long long)count, (unsigned long long)reached.joined,
                  (unsigned long long)reached.decided, (unsigned long long)reached.forgotten);
    assert_true(count < MESHES_DEFAULT || (reached.decided > 0 && reached.forgotten > 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_drawn_meshes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
