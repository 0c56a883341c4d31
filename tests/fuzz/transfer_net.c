/* SPDX-License-Identifier: Apache-2.0 */
/* A deterministic network of transfer state machines. */
#include "fuzz/transfer_net.h"

#include <stdio.h>
#include <stdlib.h>

#define MUST(condition) must(condition, #condition, __LINE__)
enum { FRAME_BYTES = 32 };

struct packet {
    struct xfer_link link;
    uint64_t unsent, arrival_ms;
    size_t len;
    struct msy_buf taken; /* Returns to the sender, as it does from the mesh. */
    uint8_t message;
    uint8_t body[];
};

struct tnet tnet;
static struct xfer_queue buffers;

static void must(bool holds, const char *text, int line)
{
    if (!holds) {
        (void)fprintf(stderr, "%s:%d: %s\n", __FILE__, line, text);
        abort();
    }
}

static struct packet *packet_new(struct xfer_queue *queue, size_t len)
{
    struct packet *packet = malloc(sizeof *packet + len);
    MUST(packet != NULL);
    *packet = (struct packet){.len = len, .unsent = len + FRAME_BYTES};
    msy_xfer_append(queue, &packet->link, packet);
    return packet;
}

static void packets_free(struct xfer_queue *queue)
{
    XFER_EACH (packet, packet, queue, link) {
        msy_xfer_unlink(&packet->link);
        msy_buf_fini(&packet->taken);
        free(packet);
    }
}

static meshsync_status on_send(void *user, const struct msy_content_link *link)
{
    struct tnet_node *node = user;
    struct tnet_wire *wire = &node->to[link->link];
    MUST(wire->is_up);
    if (link->type == MSY_CONTENT_BUSY) {
        wire->is_busy = link->count != 0;
    } else if (link->type == MSY_CONTENT_CLOSE) {
        wire->is_closing = true;
        node->closes++;
    } else {
        bool is_paced = link->message == MSY_CONTENT_PIECE || link->message == MSY_CONTENT_HAVE;
        struct packet *packet =
            packet_new(is_paced ? &wire->paced : &wire->control, link->bytes.len);
        packet->message = link->message;
        memcpy(packet->body, link->bytes.data, packet->len);
        if (is_paced) {
            (void)msy_content_take(link->buffer, packet->len, &packet->taken);
        }
        wire->messages[link->message - MSY_CONTENT_GET]++;
        wire->queued_bytes += is_paced ? packet->len : 0;
        MUST(packet->len <= MSY_CONTENT_MESSAGE_BYTES_MAX);
        MUST(wire->queued_bytes <= MSY_CONTENT_QUEUE_BYTES_MAX);
        if (node->tamper != NULL) {
            node->tamper(packet->message, packet->body, packet->len);
        }
    }
    return MESHSYNC_OK;
}

static bool on_policy(void *user, uint32_t space, const struct msy_content_root *root,
                      enum msy_transfer_question question)
{
    const struct tnet_node *node = user;
    const bool answers[] = {node->forwards, node->retains, node->takes_over, node->retains, false};
    MUST(space == TNET_SPACE && (root->size > 0 || question == MSY_TRANSFER_HAS_CHANGE));
    return answers[question];
}

static void on_readable(void *user, uint32_t space, const struct msy_content_root *root)
{
    MUST(user != NULL && space == TNET_SPACE && root->size > 0);
}

static void on_finished(void *user, uint32_t space, const struct msy_content_root *root,
                        meshsync_status status)
{
    struct tnet_node *node = user;
    struct msy_cstore_info info;
    struct msy_cstore_totals totals;
    (void)space;
    if (status == MESHSYNC_OK) {
        MUST(msy_cstore_info(node->store, root, &info) == MESHSYNC_OK && info.is_complete);
        MUST(msy_cstore_totals(node->store, &totals) == MESHSYNC_OK && !totals.has_unsynced);
        node->completed++;
    } else if (status == MESHSYNC_E_END) {
        node->ended++;
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        node->evicted++;
    } else {
        node->failed++;
        node->error = status;
    }
}

static void on_retry(void *user, uint32_t space)
{
    (void)space;
    ((struct tnet_node *)user)->retries++;
}

static void on_damaged(void *user, uint32_t space, const struct msy_content_root *root)
{
    (void)space;
    (void)root;
    ((struct tnet_node *)user)->damaged++;
}

static void on_holders(void *user, uint32_t space, const struct msy_transfer_holders *holders)
{
    struct tnet_node *node = user;
    (void)space;
    node->holders = *holders;
    node->answers++;
}

static uint32_t on_family(void *user, uint32_t space, const struct msy_content_root *root)
{
    (void)user, (void)space, (void)root;
    return 0;
}

static void on_guess(void *user, uint32_t space, const struct msy_content_root *root,
                     struct msy_transfer_guess *guess)
{
    (void)user, (void)space, (void)root, (void)guess;
}

static uint32_t on_load(void *user)
{
    (void)user;
    return 1 + tnet.rivals;
}

static bool on_is_member(void *user, uint32_t space, const uint8_t *device)
{
    (void)space;
    return device[0] < tnet.count && (((struct tnet_node *)user)->revoked >> device[0] & 1) == 0;
}

static void node_open(struct tnet_node *node, uint64_t bytes_max)
{
    struct msy_cstore_options options = {
        .alloc = &tnet.alloc, .disk = node->disk, .bytes_max = bytes_max};
    struct msy_transfer_port port = {
        node,       on_send,    on_policy, NULL,      on_readable,  on_finished,    on_retry,
        on_damaged, on_holders, on_guess,  on_family, on_is_member, {node->device}, on_load};
    msy_alloc_init(&node->alloc, NULL, NULL, 0);
    MUST(msy_cstore_open(&options, &node->store, NULL) == MESHSYNC_OK);
    MUST(msy_transfer_new(&node->alloc, &port, msy_prng_next(&tnet.prng), &node->transfer) ==
         MESHSYNC_OK);
    MUST(msy_transfer_space_add(node->transfer, TNET_SPACE, node->store) == MESHSYNC_OK);
}

static void node_close(unsigned index)
{
    struct tnet_node *node = &tnet.nodes[index];
    msy_transfer_free(node->transfer);
    node->transfer = NULL;
    for (unsigned to = 0; to < tnet.count; to++) {
        XFER_EACH (packet, packet, &node->to[to].paced, link) {
            msy_buf_fini(&packet->taken);
        }
    }
    MUST(node->alloc.bytes_used == 0);
    msy_cstore_abandon(node->store);
    for (unsigned other = 0; other < tnet.count; other++) {
        tnet_disconnect(index, other);
    }
}

static void node_event(unsigned index, unsigned peer, struct msy_content_link event)
{
    struct tnet_node *node = &tnet.nodes[index];
    event.link = peer;
    event.has_links = node->has_links && tnet.nodes[peer].has_links;
    event.space = TNET_SPACE;
    event.rtt_us = 2000 * tnet.latency_ms;
    event.device[0] = tnet.nodes[peer].device;
    if (node->transfer != NULL) {
        msy_transfer_handle(node->transfer, &event, tnet.now_ms * 1000);
        node->due_us = 0;
    }
}

void tnet_start(unsigned count, uint64_t seed)
{
    memset(&tnet, 0, sizeof tnet);
    msy_alloc_init(&tnet.alloc, NULL, NULL, 0);
    msy_prng_init(&tnet.prng, seed);
    tnet.count = count;
    tnet.now_ms = 1000000;
    tnet.latency_ms = 5;
    for (unsigned i = 0; i < count; i++) {
        struct tnet_node *node = &tnet.nodes[i];
        node->bytes_per_ms = TNET_BYTES_PER_MS;
        node->device = (uint8_t)i;
        node->forwards = true;
        MUST(msy_cstore_disk_new(&tnet.alloc, &node->disk) == MESHSYNC_OK);
        node_open(node, 0);
    }
}

void tnet_stop(void)
{
    for (unsigned i = 0; i < tnet.count; i++) {
        node_close(i);
        msy_cstore_disk_free(tnet.nodes[i].disk);
    }
    packets_free(&buffers);
    MUST(tnet.alloc.bytes_used == 0);
}

void tnet_connect(unsigned a, unsigned b)
{
    if (a != b && !tnet.nodes[a].to[b].is_up) {
        tnet.nodes[a].to[b].is_up = tnet.nodes[b].to[a].is_up = true;
        node_event(a, b, (struct msy_content_link){.type = MSY_CONTENT_PEER_UP});
        node_event(b, a, (struct msy_content_link){.type = MSY_CONTENT_PEER_UP});
    }
}

void tnet_connect_all(void)
{
    for (unsigned i = 0; i < tnet.count * tnet.count; i++) {
        tnet_connect(i / tnet.count, i % tnet.count);
    }
}

static void wire_down(unsigned from, unsigned to)
{
    struct tnet_wire *wire = &tnet.nodes[from].to[to];
    packets_free(&wire->control);
    packets_free(&wire->paced);
    packets_free(&wire->flying);
    wire->is_up = wire->is_busy = wire->is_closing = false;
    wire->queued_bytes = 0;
    node_event(from, to, (struct msy_content_link){.type = MSY_CONTENT_PEER_DOWN});
}

void tnet_disconnect(unsigned a, unsigned b)
{
    wire_down(a, b);
    wire_down(b, a);
}

void tnet_crash(unsigned node, uint64_t store_bytes_max)
{
    node_close(node);
    node_open(&tnet.nodes[node], store_bytes_max);
}

void tnet_budget(unsigned node, uint64_t fetch_bytes, uint64_t serve_bytes)
{
    node_event(node, 0,
               (struct msy_content_link){.type = MSY_CONTENT_BUDGET,
                                         .count = fetch_bytes,
                                         .serve_bytes = serve_bytes,
                                         .paused = serve_bytes == 0});
}

void tnet_inject(unsigned from, unsigned to, uint8_t message, meshsync_bytes body)
{
    node_event(
        to, from,
        (struct msy_content_link){.type = MSY_CONTENT_RECEIVED, .message = message, .bytes = body});
}

/* Sends up to `bytes` of the next packet, and returns how many it sent. */
static uint64_t wire_transmit(unsigned from, unsigned to, uint64_t bytes)
{
    struct tnet_wire *wire = &tnet.nodes[from].to[to];
    struct packet *packet = msy_xfer_first(&wire->paced);
    bool is_paced =
        packet != NULL && (wire->control.count == 0 || packet->unsent < packet->len + FRAME_BYTES);
    packet = is_paced ? packet : msy_xfer_first(&wire->control);
    if (packet == NULL) {
        return 0;
    }
    bytes = xfer_min(bytes, packet->unsent);
    wire->bytes += bytes;
    packet->unsent -= bytes;
    if (packet->unsent == 0) {
        packet->arrival_ms = tnet.now_ms + tnet.latency_ms;
        msy_xfer_append(&wire->flying, &packet->link, packet);
        if (is_paced) {
            wire->queued_bytes -= packet->len;
            node_event(
                from, to,
                (struct msy_content_link){.type = MSY_CONTENT_SENT,
                                          .count = packet->len,
                                          .bytes = msy_buf_bytes(&packet->taken),
                                          .buffer = &packet->taken,
                                          .link_bytes_per_s = tnet.nodes[from].link_bytes_per_s});
            msy_buf_fini(&packet->taken);
        }
    }
    return bytes;
}

/* Runs one millisecond of a node, and returns true if it has messages under way. */
static bool node_tick(unsigned index)
{
    struct tnet_node *node = &tnet.nodes[index];
    bool is_active = false;
    for (unsigned steps = 0; node->due_us <= tnet.now_ms * 1000; steps++) {
        MUST(steps < 10000);
        node->due_us = msy_transfer_step(node->transfer, tnet.now_ms * 1000);
    }
    for (uint64_t left = node->bytes_per_ms, busy = 1; left > 0 && busy > 0;) {
        busy = 0;
        for (unsigned to = 0; to < tnet.count; to++) {
            busy += node->to[to].control.count + node->to[to].paced.count > 0;
        }
        uint64_t share = left / xfer_max(busy, 1) + 1;
        for (unsigned to = 0; busy > 0 && to < tnet.count; to++) {
            left -= wire_transmit(index, to, xfer_min(share, left));
            is_active = true;
        }
    }
    for (unsigned to = 0; to < tnet.count; to++) {
        XFER_EACH (packet, packet, &node->to[to].flying, link) {
            is_active = true;
            if (packet->arrival_ms > tnet.now_ms) {
                break;
            }
            if (!tnet.nodes[to].is_deaf) {
                tnet_inject(index, to, packet->message, msy_bytes(packet->body, packet->len));
            }
            msy_xfer_unlink(&packet->link);
            free(packet);
        }
        if (node->to[to].is_closing) {
            tnet_disconnect(index, to);
            is_active = true;
        }
    }
    return is_active;
}

uint64_t tnet_until(const uint32_t *counter, uint32_t count, uint64_t ms_max)
{
    const uint64_t start_ms = tnet.now_ms;
    for (unsigned i = 0; i < tnet.count; i++) {
        tnet.nodes[i].due_us = 0;
    }
    while (*counter < count && tnet.now_ms < start_ms + ms_max) {
        uint64_t next_ms = start_ms + ms_max;
        for (unsigned i = 0; i < tnet.count; i++) {
            next_ms = node_tick(i) ? 0 : xfer_min(next_ms, tnet.nodes[i].due_us / 1000);
        }
        tnet.now_ms = xfer_max(tnet.now_ms + 1, *counter < count ? next_ms : 0);
    }
    return tnet.now_ms - start_ms;
}

void tnet_run(uint64_t ms)
{
    const uint32_t never = 0;
    (void)tnet_until(&never, 1, ms);
}

uint64_t tnet_bytes(void)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < tnet.count * tnet.count; i++) {
        bytes += tnet.nodes[i / tnet.count].to[i % tnet.count].bytes;
    }
    return bytes;
}

bool tnet_is_idle(void)
{
    const uint64_t before = tnet_bytes();
    tnet_run(10000);
    bool is_idle = tnet_bytes() == before;
    for (unsigned i = 0; i < tnet.count * tnet.count; i++) {
        is_idle &= !tnet.nodes[i / tnet.count].to[i % tnet.count].is_busy;
    }
    return is_idle;
}

uint8_t *tnet_random(size_t len)
{
    uint8_t *data = packet_new(&buffers, len + 8)->body;
    for (size_t at = 0; at < len; at += 8) {
        const uint64_t word = msy_prng_next(&tnet.prng);
        memcpy(data + at, &word, 8);
    }
    return data;
}

struct msy_content_root tnet_store(unsigned node, const uint8_t *data, size_t len)
{
    struct msy_cstore_added added;
    MUST(msy_cstore_add_bytes(tnet.nodes[node].store, msy_bytes(data, len), &added, NULL) ==
         MESHSYNC_OK);
    return added.root;
}

void tnet_use(unsigned node, const struct msy_content_root *root)
{
    struct msy_cstore_place place = {msy_key_name("files"),
                                     msy_bytes(root, sizeof root->id + sizeof root->size)};
    MUST(msy_cstore_uses_set(tnet.nodes[node].store, &place, root, 1, NULL) == MESHSYNC_OK);
    MUST(root->size < 4 * KIB || msy_cstore_sync(tnet.nodes[node].store, NULL) == MESHSYNC_OK);
    msy_transfer_gained(tnet.nodes[node].transfer, TNET_SPACE);
}

struct msy_content_root tnet_add(unsigned node, const uint8_t *data, size_t len)
{
    struct msy_content_root root = tnet_store(node, data, len);
    for (unsigned i = 0; i < tnet.count; i++) {
        tnet_use(i, &root);
    }
    return root;
}

void tnet_request(unsigned node, struct msy_transfer_fetch fetch)
{
    meshsync_status status = msy_transfer_fetch(tnet.nodes[node].transfer, TNET_SPACE, &fetch);
    MUST(status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY);
    tnet.nodes[node].failed += status != MESHSYNC_OK;
}

void tnet_fetch(unsigned node, const struct msy_content_root *root,
                const struct msy_content_root *base)
{
    struct msy_transfer_fetch fetch = {
        .root = *root, .priority = MSY_TRANSFER_NORMAL, .has_base = base != NULL};
    if (base != NULL) {
        memcpy(fetch.base, base->id, sizeof fetch.base);
    }
    tnet_request(node, fetch);
}

void tnet_query(unsigned node, const struct msy_content_root *root,
                enum msy_transfer_question question, uint32_t wanted)
{
    struct msy_transfer_query query = {.token = 7, .question = question, .wanted = wanted};
    memcpy(query.id, root->id, sizeof query.id);
    MUST(msy_transfer_query(tnet.nodes[node].transfer, TNET_SPACE, &query) == MESHSYNC_OK);
}

uint64_t tnet_present(unsigned node, const struct msy_content_root *root, const uint8_t *data)
{
    static uint8_t block[64 * KIB];
    struct msy_cstore *store = tnet.nodes[node].store;
    struct msy_cstore_range range = {0, 0};
    struct msy_cstore_tree tree;
    struct msy_tree_item item;
    uint64_t bytes = 0;
    msy_cstore_tree_init(&tree, store, root);
    while (msy_cstore_present(store, root, range.end, &range) == MESHSYNC_OK) {
        for (uint64_t at = range.first; at < range.end; at += sizeof block) {
            size_t len = (size_t)xfer_min(sizeof block, range.end - at);
            MUST(msy_tree_find(&tree.cursor, at, 0, &item) == MESHSYNC_OK);
            MUST(msy_cstore_read_raw(store, root, at, block, len) == MESHSYNC_OK);
            MUST(memcmp(block, data + at, len) == 0);
        }
        bytes += range.end - range.first;
    }
    msy_tree_cursor_fini(&tree.cursor);
    return bytes;
}

enum msy_transfer_reason tnet_reason(unsigned node, const struct msy_content_root *root)
{
    struct msy_transfer_progress progress;
    MUST(msy_transfer_progress(tnet.nodes[node].transfer, TNET_SPACE,
                               root != NULL ? root->id : NULL, &progress));
    return progress.reason;
}
