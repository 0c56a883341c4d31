/* SPDX-License-Identifier: Apache-2.0 */
/* A fixture of two nodes, of which one installs the snapshots of the other. */
#ifndef TESTS_UNIT_INSTALL_PAIR_H
#define TESTS_UNIT_INSTALL_PAIR_H

#include "install_kit.h"
#include "state/erasure_list.h"

/* A founder that has compacted, and a node that has only joined. */
struct pair {
    struct kit hub, node;
    struct msy_ticket ticket;
    struct reports reports;
};

static inline void pair_open(struct pair *pair, int32_t version)
{
    pair->reports = (struct reports){0};
    found_space(&pair->hub, version, &pair->ticket);
    write_history(&pair->hub);
    compact(&pair->hub);
    kit_open(&pair->node, 2, NULL);
    join_space(&pair->node, &pair->ticket);
}

static inline void pair_close(struct pair *pair)
{
    kit_close(&pair->node);
    kit_close(&pair->hub);
}

static inline void assert_converges(struct kit *node, struct kit *hub)
{
    send_changes(hub, node, 0);
    send_changes(node, hub, 0);
    finish_work(node, NULL);
    assert_same(node, hub);
    assert_verifies(node);
}

static inline void install(struct kit *node, struct kit *hub, struct reports *reports)
{
    const uint32_t swaps = reports->swaps;
    stage_images(node, hub, reports);
    finish_work(node, reports);
    assert_int_equal(reports->swaps, swaps + 1);
}

static inline void erase_key(struct kit *kit, uint32_t key)
{
    struct msy_request request;
    struct msy_replica_event event = {.type = MSY_REPLICA_ERASURE, .space = kit->space};
    msy_request_init(&request, &kit->alloc);
    add_intent(&request, MSY_INTENT_CLEAR, "values", key, 0, msy_bytes(NULL, 0));
    OK(msy_erased_add(&request));
    commit_request(kit, &request);
    while (kit_step(kit, &event).space != 0) {
    }
}

/* Revokes a member, or lets it write, from after its change `seen`. */
static inline void decide(struct kit *founder, const struct kit *member, struct msy_tip *seen,
                          bool revokes)
{
    struct msy_decision decision = {.revokes = revokes,
                                    .actions = revokes ? 0 : MSY_ACTIONS_ALL,
                                    .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_buf bufs[3]; /* The tips, the record and the value. */
    for (size_t i = 0; i < 3; i++) {
        msy_buf_init(&bufs[i], &founder->alloc, 4096);
    }
    OK(msy_decision_tips(seen, 1, &bufs[0], &decision.from));
    OK(msy_decision_write(&decision, &bufs[1]));
    OK(msy_mp_put_ext(&bufs[2], 2, msy_buf_bytes(&bufs[1])));
    OK(kit_put(founder, "", msy_key_name("access"),
               msy_bytes(msy_identity_public(member->identity), 32), msy_buf_bytes(&bufs[2]))
           .status);
    for (size_t i = 0; i < 3; i++) {
        msy_buf_fini(&bufs[i]);
    }
}

#endif
