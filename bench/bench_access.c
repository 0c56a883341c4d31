/* SPDX-License-Identifier: Apache-2.0 */
/* What administering a space of version 2 costs, with as many members as --single says: a decision,
 * the list of those that a device invited, and a removal that takes as many changes out. --puts
 * says how many decisions are on record before. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "own.h"

static meshsync_error error;
#define OK(call) kit_ok((call), &error, #call)

static struct own_store founder;
static char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];

/* Milliseconds that a node takes to apply what it lacks of another. */
static double access_bring(struct own_store *to, struct own_store *from)
{
    char request[KIT_PATH_BYTES_MAX + 16];
    char bundle[KIT_PATH_BYTES_MAX + 16];
    (void)snprintf(request, sizeof request, "%s/request", from->folder);
    (void)snprintf(bundle, sizeof bundle, "%s/bundle", from->folder);
    OK(meshsync_bundle_request(to->space, request, &error));
    OK(meshsync_bundle_create(from->space, bundle, request, NULL, &error));
    const double start_s = kit_now_s();
    OK(meshsync_bundle_apply(to->node, bundle, NULL, &error));
    const double ms = (kit_now_s() - start_s) * 1000;
    (void)unlink(request);
    (void)unlink(bundle);
    return ms;
}

static void access_join(struct own_store *member, uint8_t id[MESHSYNC_NODE_ID_BYTES])
{
    own_open(member);
    OK(meshsync_node_id(member->node, id));
    OK(meshsync_space_join(member->node, ticket, NULL, &member->space, &error));
    (void)access_bring(&founder, member);
}

/* All devices; with an inviter, those that would go with it. */
static double access_list(const uint8_t *inviter, uint64_t at_least)
{
    meshsync_access at = {.size = sizeof at};
    uint64_t count = 0;
    const double start_s = kit_now_s();
    while ((inviter != NULL ? meshsync_access_invited(founder.space, inviter, &at, &error)
                            : meshsync_access_next(founder.space, &at, &error)) == MESHSYNC_OK) {
        count++;
    }
    if (count < at_least) {
        kit_fail("a list", "lacks devices");
    }
    return (kit_now_s() - start_s) * 1000;
}

enum {
    ACCESS_DECISION,
    ACCESS_INVITED,
    ACCESS_REMOVAL,
    ACCESS_FOLD,
    ACCESS_GUESTS,
    ACCESS_LABEL,
    ACCESS_ROWS
};
static struct kit_figures bare[ACCESS_ROWS];
static struct kit_figures measured[ACCESS_ROWS];

/* Decides about a device that never joins. */
static void access_grant(uint64_t number)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    const meshsync_grant grant = {
        .size = sizeof grant, .device = id, .rights = MESHSYNC_ROLE_READER};
    const uint64_t spread = (number + 1) * UINT64_C(0x9e3779b97f4a7c15);
    memcpy(id, &spread, sizeof spread);
    OK(meshsync_access_grant(founder.space, &grant, &error));
}

/* A witness has the changes of a device that the founder removes without having seen them. */
static void access_round(struct own_store *witness, uint64_t round, uint64_t count)
{
    struct own_store removed;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    access_join(&removed, id);
    (void)access_bring(&removed, &founder);
    (void)access_bring(witness, &founder);
    for (uint64_t i = 0; i < count; i++) {
        own_commit(removed.space, round, i, 1, NULL);
    }
    kit_add(&bare[ACCESS_REMOVAL], access_bring(witness, &removed));
    own_close(&removed);
    const double start_s = kit_now_s();
    own_commit(founder.space, OWN_SORTED, 0, 1, NULL);
    const double put_s = kit_now_s();
    OK(meshsync_access_revoke(founder.space, id, MESHSYNC_REVOKE_DEVICE, &error));
    kit_add(&measured[ACCESS_DECISION], (kit_now_s() - put_s) * 1000);
    kit_add(&bare[ACCESS_DECISION], (put_s - start_s) * 1000);
    kit_add(&measured[ACCESS_REMOVAL], access_bring(witness, &founder));
    if (own_scan(witness) != 1) {
        kit_fail("a removal", "left values of the removed device");
    }
    own_commit(founder.space, OWN_SORTED, 0, 1, NULL);
    kit_add(&bare[ACCESS_FOLD], access_bring(witness, &founder));
    access_grant(round);
    kit_add(&measured[ACCESS_FOLD], access_bring(witness, &founder));
    OK(meshsync_node_id(founder.node, id));
    kit_add(&bare[ACCESS_INVITED], access_list(NULL, count));
    kit_add(&measured[ACCESS_INVITED], access_list(id, count));
}

/* A revocation that searches all members for the device's guests. */
static void access_revoke_with_guests(void)
{
    struct own_store removed;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    access_join(&removed, id);
    own_close(&removed);
    const double start_s = kit_now_s();
    own_commit(founder.space, OWN_SORTED, 0, 1, NULL);
    const double put_s = kit_now_s();
    OK(meshsync_access_revoke(founder.space, id, MESHSYNC_REVOKE_INVITED, &error));
    kit_add(&measured[ACCESS_GUESTS], (kit_now_s() - put_s) * 1000);
    kit_add(&bare[ACCESS_GUESTS], (put_s - start_s) * 1000);
}

/* Milliseconds for `count` commits to a new space. `label` may be NULL. */
static double access_commits(const char *label, uint64_t count)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .label = label};
    struct own_store store;
    own_open(&store);
    OK(meshsync_space_create_with(store.node, "region", &plan, NULL, &store.space, &error));
    OK(meshsync_collection_create(store.space, "data", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL,
                                  0, &error));
    const double start_s = kit_now_s();
    for (uint64_t i = 0; i < count; i++) {
        own_commit(store.space, OWN_SORTED, i, 1, NULL);
    }
    const double ms = (kit_now_s() - start_s) * 1000;
    own_close(&store);
    return ms;
}

int main(int argc, char **argv)
{
    static const char *const rows[ACCESS_ROWS][2] = {
        {"a decision", "a put"},
        {"listing whom a device invited", "listing all devices"},
        {"taking out unseen changes", "applying them"},
        {"a decision arrives", "a put arrives"},
        {"a revocation with guests", "a put"},
        {"commits under a required label", "without one"}};
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
    struct kit_options options = {.puts = 1, .batch = 1, .single = 1000, .rounds = 5};
    struct own_store member;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    kit_options(argc, argv, &options);
    own_open(&founder);
    OK(meshsync_space_create_with(founder.node, "fleet", &plan, NULL, &founder.space, &error));
    OK(meshsync_collection_create(founder.space, "data", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL,
                                  0, &error));
    OK(meshsync_space_invite(founder.space, 0, ticket, &error));
    for (uint64_t i = 1; i < options.single; i++) {
        access_join(&member, id);
        own_close(&member);
    }
    access_join(&member, id);
    for (uint64_t i = 0; i < options.puts; i++) {
        access_grant(i);
    }
    for (uint64_t i = 0; i < options.rounds; i++) {
        access_round(&member, i, options.single);
        access_revoke_with_guests();
        kit_add(&bare[ACCESS_LABEL], access_commits(NULL, options.single));
        kit_add(&measured[ACCESS_LABEL], access_commits("eu", options.single));
    }
    own_close(&member);
    own_close(&founder);
    for (size_t i = 0; i < ACCESS_ROWS; i++) {
        const struct kit_report report = {.bench = "access",
                                          .what = rows[i][0],
                                          .unit = "ms",
                                          .against = rows[i][1],
                                          .n = options.single,
                                          .bare = &bare[i],
                                          .meshsync = &measured[i]};
        kit_print(&report);
    }
    return 0;
}
