/* SPDX-License-Identifier: Apache-2.0 */
/* Runs each input as a script for three nodes that transfer contents. It starts and cancels
 * fetches, injects messages and changes those in flight. No wrong byte may ever be stored. */
#include "fuzz/kit.h"
#include "fuzz/transfer_net.h"

enum { NODES = 3, CONTENTS = 4, STEPS_MAX = 64 };
static const size_t sizes[CONTENTS] = {300, 9000, 200000, 1100000};
static struct msy_content_root roots[CONTENTS];
static struct {
    uint8_t message, mask;
    size_t at;
} flip;

static void tamper(uint8_t message, uint8_t *body, size_t len)
{
    if (message == flip.message) {
        body[flip.at % len] ^= flip.mask;
        flip.message = 0;
    }
}

static void run_step(struct kit_input *input)
{
    const uint8_t action = kit_u8(input), whom = kit_u8(input), value = kit_u8(input);
    const unsigned node = whom % NODES, other = (node + 1 + whom / 128u) % NODES;
    const uint8_t message = (uint8_t)(MSY_CONTENT_GET + value % 7);
    struct msy_transfer *transfer = tnet.nodes[node].transfer;
    struct msy_transfer_fetch fetch = {.root = roots[value % CONTENTS],
                                       .count = action / 128u,
                                       .priority = (enum msy_transfer_priority)(value / 4 % 4),
                                       .has_base = value >= 128};
    memcpy(fetch.base, roots[value / 16 % CONTENTS].id, sizeof fetch.base);
    switch (action % 10) {
    case 0: tnet_request(node, fetch); break;
    case 1: tnet_run(value < 250 ? value : 40000); break;
    case 2: tnet_inject(other, node, message, kit_take(input, kit_u8(input))); break;
    case 3:
        flip.message = message;
        flip.mask = whom;
        flip.at = kit_u8(input);
        break;
    case 4: tnet_disconnect(node, other); break;
    case 5: /* A new session, in which patches are exchanged or not. */
        tnet.nodes[node].has_links = tnet.nodes[other].has_links = value % 2 == 1;
        tnet_connect(node, other);
        break;
    case 6: msy_transfer_cancel(transfer, TNET_SPACE, fetch.root.id); break;
    case 7: msy_transfer_cancel_waited(transfer, TNET_SPACE, fetch.root.id); break;
    case 8: tnet_budget(node, value % 16 * (64 * KIB), value / 16 * (64 * KIB)); break;
    default:
        tnet_query(node, &fetch.root, (enum msy_transfer_question)(1 + value / 64), value / 4u % 4);
        break;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, size > 0 ? data + size : data};
    tnet_start(NODES, 1);
    /* Each content extends the previous one, and the last ends in repeated chunks. */
    uint8_t *bytes = tnet_random(sizes[CONTENTS - 1]);
    memset(bytes + 300000, 0, sizes[CONTENTS - 1] - 300000);
    for (unsigned i = 0; i < CONTENTS; i++) {
        roots[i] = tnet_add(0, bytes, sizes[i]);
        tnet.nodes[i % NODES].tamper = tamper;
    }
    flip.message = 0;
    tnet_connect(0, 1);
    tnet_connect(1, 2);
    for (unsigned steps = 0; input.at != input.end && steps < STEPS_MAX; steps++) {
        run_step(&input);
    }
    tnet_run(300);
    for (unsigned i = CONTENTS; i < NODES * CONTENTS; i++) {
        (void)tnet_present(i / CONTENTS, &roots[i % CONTENTS], bytes);
    }
    tnet_stop();
    return 0;
}
