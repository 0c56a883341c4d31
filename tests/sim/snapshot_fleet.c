/* SPDX-License-Identifier: Apache-2.0 */
/* Runs and syncs the simulated nodes of a snapshot schedule. */
#include "sim/snapshot_fleet.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "replica/common.h"
#include "state/image_read.h"

enum { BYTES_MAX = 1 << 20, WORK_STEPS_MAX = 10000, ROUNDS_MAX = 40 };
enum { BREAKS_PERCENT = 12, DOWNLOAD_BREAKS_PERCENT = 30 }; /* At each chance. */
/* A network counts as healed after this time without progress. It exceeds every backoff. */
enum { QUIET_MS = 2 * MINUTE_MS };

struct fleet fleet;

void fleet_fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)printf("FAILED: %sseed %" PRIu64 ": ", fleet.networked ? "networked " : "", fleet.seed);
    (void)vprintf(format, arguments);
    (void)puts("");
    (void)fflush(stdout);
    va_end(arguments);
    longjmp(fleet.failed, 1);
}

void fleet_note(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (fleet.verbose) {
        (void)vprintf(format, arguments);
        (void)puts("");
    }
    va_end(arguments);
}

void fleet_must(meshsync_status status, const char *call)
{
    if (status != MESHSYNC_OK) {
        fleet_fail("%s: %s %s", call, meshsync_status_name(status),
                   fleet.error.status == status ? fleet.error.message : "");
    }
}

uint32_t fleet_draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(club, bound);
}

struct msy_store_txn *fleet_read(uint32_t node)
{
    struct msy_store_txn *txn = NULL;
    MUST(msy_store_begin(club->nodes[node]->store, MSY_TXN_READ, &txn));
    return txn;
}

static void on_commit(void *user, uint32_t node, uint64_t lsn, uint64_t last)
{
    struct msy_store_txn *txn = fleet_read(node);
    struct msy_record record;
    (void)user;
    for (; lsn <= last && msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        if (model_find_hash(&fold_history, record.hash) < 0) {
            fold_add(record.change);
            const struct msy_change *made = &fold_history.changes[fold_history.count - 1].parsed;
            fleet_note("  change %u by node %u: seq %" PRIu64 ", kind %u at %s",
                       fold_history.count - 1, node, made->header.seq, made->ops[0].kind,
                       made->ops[0].path.data);
        }
    }
    msy_store_abort(txn);
}

static void on_alarm(void *user, uint32_t node, const char *text)
{
    /* These report what a schedule does on purpose. */
    static const char *const expected[] = {"its writes are excluded", "has been revoked since",
                                           "that an access decision excludes",
                                           "this device is not in"};
    bool known = fleet.altered && strstr(text, "do not match its digest") != NULL;
    known = known || (strstr(text, "was removed") != NULL && fold_was_revoked(club_key_of(node)));
    (void)user;
    fleet_note("  alarm at node %u: %s", node, text);
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        known = known || strstr(text, expected[i]) != NULL;
    }
    if (!known) {
        fleet_fail("alarm at node %u: %s", node, text);
    }
}

static void on_log(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    (void)level;
    fleet_note("    %s: %s", component, message);
}

void fleet_begin(uint32_t nodes)
{
    const struct msy_sim_hooks hooks = {.committed = on_commit, .alarm = on_alarm};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = nodes;
    options.seed = fleet.seed;
    options.log = fleet.verbose ? on_log : NULL;
    fleet.nobody_signs = false;
    fleet.altered = false;
    fold_reset();
    MUST(meshsync_sim_new(&options, &club, &fleet.error));
    msy_sim_hook(club, &hooks);
    club_link_groups((1U << nodes) - 1, (1U << nodes) - 1, false);
}

struct fleet_view fleet_view(uint32_t node)
{
    struct fleet_view view = {.snapshots = 0};
    struct msy_pins pins = {fleet_read(node), club->nodes[node]->space, 0};
    struct msy_slot slot;
    struct msy_vector vector;
    msy_vector_init(&vector, &club->alloc);
    MUST(msy_history_vector(pins.txn, pins.space, &vector));
    for (uint32_t i = 0; i < vector.count; i++) {
        fold_cover(&view.changes, &vector.tips[i]);
    }
    msy_vector_fini(&vector);
    while (msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        if (!msy_slot_seals(&slot)) {
            continue;
        }
        fold_seal(&view.sealed, &slot.cert);
        view.snapshots += 1;
        for (uint32_t i = 0; i < msy_cert_tips_count(&slot.cert); i++) {
            const struct msy_tip tip = msy_cert_tip(&slot.cert, i);
            fold_put(&view.tips, fold_index(&tip.actor, tip.seq));
        }
    }
    msy_store_abort(pins.txn);
    return view;
}

/* A signer never signs the same part of its log twice, so this keeps it from signing. */
static void restrain_signer(const struct msy_sim_node *node)
{
    struct msy_seal_state *seal = &msy_replica_space(node->replica, node->space)->seal;
    if (fleet.nobody_signs || seal->signed_lsn == UINT64_MAX) {
        seal->signed_lsn = fleet.nobody_signs ? UINT64_MAX : 0;
    }
}

struct msy_replica_effect fleet_event(uint32_t node, struct msy_replica_event event)
{
    struct msy_sim_node *at = club->nodes[node];
    event.space = at->space;
    restrain_signer(at);
    MUST(msy_sim_writer_now(at, &event, NULL, &fleet.error));
    for (uint32_t i = 0; i < at->replica_effects.count; i++) {
        if (at->replica_effects.items[i].id == event.id) {
            MUST(at->replica_effects.items[i].status);
            return at->replica_effects.items[i];
        }
    }
    return (struct msy_replica_effect){.id = 0};
}

void fleet_work(uint32_t node, uint32_t steps)
{
    struct msy_sim_node *at = club->nodes[node];
    for (uint32_t i = 0; i < steps && at->work_first != NULL; i++) {
        if (i == WORK_STEPS_MAX) {
            fleet_fail("the work of node %u never ends", node);
        }
        restrain_signer(at);
        at->writer_token += 1; /* Cancels the event that the simulator has scheduled for it. */
        msy_sim_writer_run(at);
        MUST(club->failed);
    }
}

void fleet_wait(uint64_t ms)
{
    const uint64_t until_us = club->now_us + ms * 1000;
    club->now_us = fleet.networked ? club->now_us : until_us;
    while (club->now_us < until_us) {
        for (uint32_t i = 0; i < club->nodes_count; i++) {
            restrain_signer(club->nodes[i]);
        }
        MUST(meshsync_sim_step(club));
    }
}

/* ---- Direct syncing ---- */

struct pull {
    uint32_t to, from;
    bool faulty, broken;
    bool moved;
    struct msy_store_txn *txn; /* Reads the sender. */
    uint32_t space;
    struct msy_buf rows, bytes;
};

static bool pull_breaks(struct pull *pull, uint32_t percent)
{
    pull->broken = pull->broken || (pull->faulty && fleet_draw(100) < percent);
    return pull->broken;
}

static struct msy_replica_effect pull_submit(struct pull *pull, enum msy_replica_event_type type)
{
    const struct msy_replica_effect answer = fleet_event(
        pull->to, (struct msy_replica_event){.type = type, .bytes = msy_buf_bytes(&pull->bytes)});
    msy_buf_reset(&pull->bytes);
    return answer;
}

/* Sends the missing changes whose causes arrive too. Returns true if that is all of them. */
static bool pull_changes(struct pull *pull)
{
    const struct fold_set offered = fleet_view(pull->from).changes;
    struct fold_set has = fleet_view(pull->to).changes;
    for (uint32_t i = 0; i < fold_history.count; i++) {
        const struct model_change *change = &fold_history.changes[i];
        const struct msy_change_header *header = &change->parsed.header;
        struct msy_record record;
        uint64_t lsn = 0;
        bool ready = fold_has(&offered, i) && !fold_has(&has, i);
        for (uint32_t k = 0; ready && k < change->causes_count; k++) {
            ready = fold_has(&has, (uint32_t)change->causes[k]);
        }
        const meshsync_status status =
            ready ? msy_history_find(pull->txn, pull->space, &header->actor, header->seq,
                                     change->hash, &lsn)
                  : MESHSYNC_E_FORGOTTEN;
        if (status == MESHSYNC_E_FORGOTTEN) {
            continue;
        }
        fleet_must(status, "finding a covered change");
        MUST(msy_history_record(pull->txn, lsn, &record));
        if (!msy_record_lacks_ops(&record)) {
            MUST(msy_buf_append_be32(&pull->bytes, (uint32_t)record.change.len));
            MUST(msy_buf_append(&pull->bytes, record.change.data, record.change.len));
            fold_put(&has, i);
        }
    }
    if (pull->bytes.len > 0) {
        const struct msy_replica_effect answer = pull_submit(pull, MSY_REPLICA_CHANGES);
        fleet_note("  %u changes accepted, %u pending", answer.accepted, answer.pending);
        pull->moved = pull->moved || answer.accepted > 0;
    }
    return fold_includes(&has, &offered);
}

/* Removes a random row, if the digest covers it. */
static void pull_lose_row(struct pull *pull)
{
    struct msy_cursor cursor;
    struct msy_image_row row;
    const size_t place = fleet_draw((uint32_t)pull->rows.len);
    size_t start = 0;
    size_t end = 0;
    msy_cursor_init(&cursor, msy_buf_bytes(&pull->rows));
    do {
        start = end;
        MUST(msy_image_row_read(&cursor, &row));
        end = pull->rows.len - msy_cursor_left(&cursor);
    } while (end <= place);
    if (row.type < MSY_IMAGE_EXTRA && end < pull->rows.len) {
        memmove(pull->rows.data + start, pull->rows.data + end, pull->rows.len - end);
        pull->rows.len -= end - start;
        fleet.altered = true;
    }
}

/* Sends the rows after the position that the receiver has stored. */
static enum msy_staged_result pull_rows(struct pull *pull, const struct msy_cert *cert, bool first)
{
    uint8_t id[MSY_CERT_ID_BYTES];
    struct msy_staging staging;
    struct msy_store_txn *txn = fleet_read(pull->to);
    msy_cert_id(&msy_hasher_default, cert, id);
    MUST(msy_staging_get(txn, club->nodes[pull->to]->space, id, &staging));
    msy_store_abort(txn);
    fleet.counts[FLEET_RESUMED] += first && staging.state == MSY_STAGING_RECEIVING ? 1 : 0;
    struct msy_image_position position = {.len = (uint8_t)staging.position_len};
    memcpy(position.key, staging.position, position.len);
    msy_buf_reset(&pull->rows);
    MUST(msy_image_read(pull->txn, pull->space, cert->digest, &position, 1 + fleet_draw(9000),
                        &pull->rows));
    if (pull->faulty && pull->rows.len > 0 && fleet_draw(40) == 0) {
        pull_lose_row(pull);
    }
    const struct msy_image_batch batch = {club_key_of(pull->from), cert->bytes,
                                          msy_bytes(staging.position, staging.position_len),
                                          msy_buf_bytes(&pull->rows)};
    MUST(msy_image_batch_write(&batch, &pull->bytes));
    return pull_submit(pull, MSY_REPLICA_IMAGE).staged;
}

static void pull_image(struct pull *pull, const struct msy_cert *cert)
{
    enum msy_staged_result result = pull_rows(pull, cert, true);
    while (result == MSY_STAGED_MORE && !pull_breaks(pull, DOWNLOAD_BREAKS_PERCENT)) {
        result = pull_rows(pull, cert, false);
    }
    fleet_note("  download: result %d", (int)result);
    if (result != MSY_STAGED_MORE && result != MSY_STAGED_COMPLETE && result != MSY_STAGED_HELD) {
        fleet.counts[FLEET_REJECTED] += 1;
        if (!fleet.altered) {
            fleet_fail("node %u answers an intact image with %d", pull->to, (int)result);
        }
    }
}

static bool holds(uint32_t node, const struct msy_cert *cert)
{
    struct msy_pins pins = {fleet_read(node), club->nodes[node]->space, 0};
    struct msy_slot slot;
    bool found = false;
    while (!found && msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        found = msy_slot_seals(&slot) && msy_bytes_equal(slot.cert.bytes, cert->bytes);
    }
    msy_store_abort(pins.txn);
    return found;
}

/* Offers the sender's snapshots. Returns true if the receiver needs none of them. */
static bool pull_snapshots(struct pull *pull)
{
    struct msy_pins pins = {pull->txn, pull->space, 0};
    struct msy_slot slot;
    bool done = true;
    while (msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        if (!msy_slot_seals(&slot) || holds(pull->to, &slot.cert) ||
            pull_breaks(pull, BREAKS_PERCENT)) {
            continue;
        }
        const struct msy_replica_event event = {.type = MSY_REPLICA_OFFER,
                                                .bytes = slot.cert.bytes};
        const enum msy_offer_result offer = fleet_event(pull->to, event).offer;
        fleet_note("  offer of %08x: result %d", msy_get_be32(slot.cert.digest), (int)offer);
        if (offer == MSY_OFFER_REFUSED) {
            fleet_fail("node %u refuses a snapshot that node %u holds", pull->to, pull->from);
        }
        if (offer == MSY_OFFER_NEEDS_IMAGE || offer == MSY_OFFER_NEEDS_CHANGES) {
            pull_image(pull, &slot.cert);
        }
        fleet.counts[FLEET_ADOPTIONS] += offer == MSY_OFFER_ADOPTING ? 1 : 0;
        done = done && (offer == MSY_OFFER_HELD || offer == MSY_OFFER_SKIPPED);
    }
    return done;
}

/* Sends a tag from its start. Returns true if the last page was sent. */
static bool pull_tag(struct pull *pull, const struct msy_pinned_tag *wanted)
{
    uint8_t after[MSY_TAG_POSITION_BYTES_MAX];
    struct msy_tag_page page = {.type = MSY_PAGE_MORE, .after = {after, 0}};
    page.base = wanted->failures < MSY_TAG_DIFFERENCES_MAX ? MSY_BASE_NOW : MSY_BASE_NONE;
    memcpy(page.tag, wanted->id, sizeof page.tag);
    while (page.type == MSY_PAGE_MORE) {
        page.rows.len = 0;
        MUST(msy_tag_serve(pull->txn, pull->space, &page, 1 + fleet_draw(2000), &pull->rows));
        fleet_note("  page of tag %08x: type %d", msy_get_be32(page.tag), (int)page.type);
        if (page.type > MSY_PAGE_LAST) {
            return false;
        }
        MUST(msy_tag_page_write(&page, &pull->bytes));
        (void)pull_submit(pull, MSY_REPLICA_TAG);
        page.after.len = page.next.len;
        if (page.next.len > 0) {
            memcpy(after, page.next.data, page.next.len);
        }
    }
    fleet.counts[FLEET_TAGS_FETCHED] += 1;
    return true;
}

/* Sends one tag that the receiver wants. Returns true if the sender has none of them. */
static bool pull_tags(struct pull *pull)
{
    struct msy_store_txn *txn = fleet_read(pull->to);
    meshsync_bytes table;
    bool sent = false;
    MUST(msy_tag_table_get(txn, club->nodes[pull->to]->space, &table));
    for (uint32_t i = 0; i < msy_tag_table_count(table) && !sent; i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        sent = msy_pin_is_fetched(entry.state) && pull_tag(pull, &entry);
    }
    msy_store_abort(txn);
    return !sent;
}

/* Returns true if the receiver got anything. */
static bool pull_directly(uint32_t to, uint32_t from, bool faulty)
{
    struct pull pull = {.to = to,
                        .from = from,
                        .faulty = faulty,
                        .txn = fleet_read(from),
                        .space = club->nodes[from]->space};
    fleet_note("node %u pulls from node %u", to, from);
    msy_buf_init(&pull.rows, &club->alloc, BYTES_MAX);
    msy_buf_init(&pull.bytes, &club->alloc, BYTES_MAX);
    for (uint32_t round = 0; !pull.broken; round++) {
        const bool complete = pull_changes(&pull);
        const bool settled = pull_snapshots(&pull);
        fleet_work(to, pull_breaks(&pull, BREAKS_PERCENT) ? fleet_draw(8) : UINT32_MAX);
        if (pull.broken || (complete && settled && pull_tags(&pull))) {
            break;
        }
        if (round == ROUNDS_MAX) {
            fleet_fail("node %u never catches up with node %u", to, from);
        }
        pull.moved = true;
        fleet_wait(500); /* An unfinished compaction delays adopting. */
    }
    msy_buf_fini(&pull.rows);
    msy_buf_fini(&pull.bytes);
    msy_store_abort(pull.txn);
    return pull.moved;
}

static bool heal_directly(const uint32_t *line, uint32_t count)
{
    bool moved = false;
    for (uint32_t i = 1; i < count; i++) {
        moved = pull_directly(line[i], line[i - 1], false) || moved;
    }
    for (uint32_t i = count - 1; i > 0; i--) {
        moved = pull_directly(line[i - 1], line[i], false) || moved;
    }
    return moved;
}

/* ---- Syncing over the network ---- */

static void link_up(uint32_t from, uint32_t to)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_mesh_event event = {.type = MSY_MESH_PEER_REMOVE, .text = address};
    fleet_note("node %u dials node %u", from, to);
    MUST(meshsync_sim_heal(club, (meshsync_sim_pair){from, to}));
    msy_sim_address(to, MSY_SIM_PORT, address, sizeof address);
    msy_sim_node_mesh(club->nodes[from], &event); /* Ends the backoff. */
    event.type = MSY_MESH_PEER_ADD;
    msy_sim_node_mesh(club->nodes[from], &event);
}

static void link_down(uint32_t from, uint32_t to)
{
    MUST(meshsync_sim_reset(club, (meshsync_sim_pair){from, to}));
    MUST(meshsync_sim_cut(club, (meshsync_sim_pair){from, to}));
}

static bool heal_over_network(const uint32_t *line, uint32_t count)
{
    struct fleet_view before[NODES];
    bool moved = false;
    fleet_wait(5000);
    for (uint32_t i = 0; i < count; i++) {
        before[i] = fleet_view(line[i]);
    }
    fleet_wait(QUIET_MS);
    for (uint32_t i = 0; i < count; i++) {
        const struct fleet_view view = fleet_view(line[i]);
        moved = moved || !fold_includes(&before[i].changes, &view.changes) ||
                !fold_includes(&before[i].sealed, &view.sealed);
    }
    return moved;
}

void fleet_pull(uint32_t to, uint32_t from)
{
    if (fleet.networked) {
        link_up(to, from);
        fleet_wait(fleet_draw(2) == 0 ? fleet_draw(400) : 1500);
        link_down(to, from);
    } else {
        (void)pull_directly(to, from, true);
    }
}

void fleet_heal(const uint32_t *line, uint32_t count)
{
    for (uint32_t i = 1; i < count && fleet.networked; i++) {
        link_up(line[i], line[i - 1]);
    }
    for (uint32_t round = 0; (fleet.networked ? heal_over_network : heal_directly)(line, count);
         round++) {
        if (round == ROUNDS_MAX) {
            fleet_fail("the nodes never stop syncing");
        }
    }
    for (uint32_t i = 1; i < count && fleet.networked; i++) {
        link_down(line[i], line[i - 1]);
    }
}
