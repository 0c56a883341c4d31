/* SPDX-License-Identifier: Apache-2.0 */
/* A deterministic network of transfer state machines on in-memory content stores, for their tests
 * and their fuzzer. Time is virtual. The busy links of a node share its uplink equally. */
#ifndef TESTS_FUZZ_TRANSFER_NET_H
#define TESTS_FUZZ_TRANSFER_NET_H

#include "base/entropy.h"
#include "content_store/content_store.h"
#include "transfer/containers.h"
#include "transfer/transfer.h"

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)
enum { TNET_NODES_MAX = 21, TNET_SPACE = 1, TNET_BYTES_PER_MS = 10000 };

struct tnet_wire {
    struct xfer_queue control, paced, flying;
    uint64_t bytes, queued_bytes;
    uint32_t messages[8]; /* By type, from GET on. */
    bool is_up, is_busy, is_closing;
};

struct tnet_node {
    struct msy_alloc alloc; /* Of the state machine alone. */
    struct msy_cstore_disk *disk;
    struct msy_cstore *store;
    struct msy_transfer *transfer;
    struct tnet_wire to[TNET_NODES_MAX];
    uint64_t due_us, bytes_per_ms;
    uint64_t link_bytes_per_s; /* What TCP reports. */
    uint32_t completed, ended, evicted, failed, retries, damaged, closes, answers;
    meshsync_status error;
    struct msy_transfer_holders holders;
    uint32_t revoked; /* A bit for each device that it knows to be revoked. */
    uint8_t device;
    bool forwards, retains, takes_over;
    bool has_links; /* It offers LINKS in its next sessions. */
    bool is_deaf;   /* Its state machine gets no messages, so that a test can answer them. */
    /* May change each message that this node sends. */
    void (*tamper)(uint8_t message, uint8_t *body, size_t len);
};

struct tnet {
    struct msy_alloc alloc;
    struct msy_prng prng;
    struct tnet_node nodes[TNET_NODES_MAX];
    unsigned count;
    uint32_t rivals; /* Other threads for each processor. */
    uint64_t now_ms, latency_ms;
};
extern struct tnet tnet;

/* Starts unconnected nodes with 10 MB/s and a latency of 5 ms each way. */
void tnet_start(unsigned count, uint64_t seed);
/* Also checks that no memory has leaked. */
void tnet_stop(void);
void tnet_connect(unsigned a, unsigned b);
void tnet_connect_all(void);
void tnet_disconnect(unsigned a, unsigned b);
/* Loses the node's links, its fetches and what it has not synced. 0 is the default budget. */
void tnet_crash(unsigned node, uint64_t store_bytes_max);
void tnet_budget(unsigned node, uint64_t fetch_bytes, uint64_t serve_bytes);
/* Delivers a message at once. */
void tnet_inject(unsigned from, unsigned to, uint8_t message, meshsync_bytes body);

void tnet_run(uint64_t ms);
/* Runs until a counter reaches `count` or `ms_max` have passed. Returns the time taken. */
uint64_t tnet_until(const uint32_t *counter, uint32_t count, uint64_t ms_max);
/* The bytes that all nodes have sent, with 32 for the framing of each message. */
uint64_t tnet_bytes(void);
bool tnet_is_idle(void);

/* Returns random bytes, which live until tnet_stop(). */
uint8_t *tnet_random(size_t len);
/* Stores a content that no node references yet. */
struct msy_content_root tnet_store(unsigned node, const uint8_t *data, size_t len);
void tnet_use(unsigned node, const struct msy_content_root *root);
/* Stores a content on one node, and references it on all. */
struct msy_content_root tnet_add(unsigned node, const uint8_t *data, size_t len);
void tnet_request(unsigned node, struct msy_transfer_fetch fetch);
/* Fetches a whole content at normal priority. `base` may be NULL. */
void tnet_fetch(unsigned node, const struct msy_content_root *root,
                const struct msy_content_root *base);
/* Starts a holder query with the token 7. */
void tnet_query(unsigned node, const struct msy_content_root *root,
                enum msy_transfer_question question, uint32_t wanted);
/* Returns how many bytes a node has, after checking that all of them equal `data`. */
uint64_t tnet_present(unsigned node, const struct msy_content_root *root, const uint8_t *data);
enum msy_transfer_reason tnet_reason(unsigned node, const struct msy_content_root *root);

#endif
