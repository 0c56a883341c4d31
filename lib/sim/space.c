/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the spaces, tickets and collections of a simulation, and makes nodes join, leave and
 * compact. */
#include <string.h>

#include "base/error.h"
#include "base/path_encoding.h"
#include "log/log.h"
#include "sim/cluster.h"
#include "wire/msgpack_check.h"

enum {
    SPACE_BEGIN_MS_MAX = 60000,
    SPACE_ARRIVALS_MS = 1000, /* Time over which the nodes start to dial their seeds. */
    SPACE_SEED_GAP_MS = 300,  /* Lets a seed find neighbours before it serves other nodes. */
    SPACE_RECORD_BYTES_MAX = 1024,
    SPACE_COMPACT_STEPS_MAX = 100000
};

static const char space_names[MESHSYNC_SIM_SPACES_MAX][8] = {"sim",  "sim1", "sim2", "sim3",
                                                             "sim4", "sim5", "sim6", "sim7"};

/* Commits one control record (docs/internals/format.md, section 7) immediately. */
static meshsync_status space_put_record(struct msy_sim_node *node, const char *word,
                                        meshsync_bytes name, const struct msy_buf *record,
                                        meshsync_error *error)
{
    struct msy_alloc *alloc = &node->sim->alloc;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len = 0;
    struct msy_request request;
    struct msy_buf payload;
    msy_request_init(&request, alloc);
    msy_buf_init(&payload, alloc, 2 * SPACE_RECORD_BYTES_MAX);
    meshsync_status status = msy_mp_put_ext(&payload, 2, msy_buf_bytes(record));
    if (status == MESHSYNC_OK &&
        (!msy_path_append(path, &path_len, sizeof path, msy_key_name(word)) ||
         !msy_path_append(path, &path_len, sizeof path, name))) {
        status = MESHSYNC_E_LIMIT;
    }
    if (status == MESHSYNC_OK) {
        struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                    .path = msy_bytes(path, path_len),
                                    .payload = msy_buf_bytes(&payload)};
        status = msy_request_add(&request, &intent);
    }
    if (status == MESHSYNC_OK) {
        struct msy_replica_event event = {
            .type = MSY_REPLICA_COMMIT, .space = node->space, .request = &request};
        status = msy_sim_writer_now(node, &event, NULL, error);
    }
    msy_request_fini(&request);
    msy_buf_fini(&payload);
    return status;
}

static meshsync_status space_record_numbers(struct msy_buf *record, const uint64_t *numbers,
                                            uint32_t count, uint32_t more)
{
    meshsync_status status = msy_mp_put_array(record, count + more);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_uint(record, numbers[i]);
    }
    return status;
}

/* Creates the ticket with which all nodes join, and commits its invitation record. */
static meshsync_status space_invite(struct msy_sim_node *node, meshsync_error *error)
{
    static const uint64_t numbers[4] = {1, 0, 0, 0}; /* Version, role, expiry, uses. */
    struct meshsync_sim *sim = node->sim;
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    struct msy_buf record;
    uint32_t space = node->space - 1;
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_history_next_space(txn, &space, &row);
        msy_store_abort(txn);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the space is not in the store");
    }
    struct msy_ticket *ticket = &sim->tickets[sim->selected];
    memset(ticket, 0, sizeof *ticket);
    ticket->version = row.version;
    memcpy(ticket->space, row.id, sizeof ticket->space);
    memcpy(ticket->label, row.label, sizeof ticket->label);
    memcpy(ticket->founder, row.founder, sizeof ticket->founder);
    memcpy(ticket->nonce, row.nonce, sizeof ticket->nonce);
    memcpy(ticket->discovery, row.discovery, sizeof ticket->discovery);
    msy_prng_fill(&sim->prng, ticket->invite_seed, sizeof ticket->invite_seed);
    memcpy(ticket->name, space_names[sim->selected], sizeof space_names[0]);
    msy_sign_public(invite, ticket->invite_seed);
    msy_buf_init(&record, &sim->alloc, SPACE_RECORD_BYTES_MAX);
    status = space_record_numbers(&record, numbers, 4, 0);
    if (status == MESHSYNC_OK) {
        status = space_put_record(node, "invite", msy_bytes(invite, sizeof invite), &record, error);
    }
    msy_buf_fini(&record);
    return status;
}

static meshsync_status space_node(struct meshsync_sim *sim, uint32_t node,
                                  struct msy_sim_node **found, meshsync_error *error)
{
    msy_sim_read_end(sim);
    *found = msy_sim_node(sim, node);
    if (*found == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "there is no node %u", node);
    }
    return (*found)->up ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_STATE, "node %u is down", node);
}

meshsync_status meshsync_sim_space_create(meshsync_sim *sim, uint32_t node, meshsync_error *error)
{
    struct msy_sim_node *found = NULL;
    meshsync_status status = space_node(sim, node, &found, error);
    if (status == MESHSYNC_OK && sim->has_space[sim->selected]) {
        status = msy_fail(error, MESHSYNC_E_STATE, "the space already exists");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_replica_event event = {.type = MSY_REPLICA_CREATE,
                                      .bytes = msy_key_name(space_names[sim->selected]),
                                      .version = sim->space_version,
                                      .terms = &sim->space_terms};
    uint32_t number = 0;
    status = msy_sim_writer_now(found, &event, &number, error);
    if (status == MESHSYNC_OK) {
        msy_sim_node_set_space(found, number);
        status = space_invite(found, error);
    }
    sim->has_space[sim->selected] = status == MESHSYNC_OK;
    return status;
}

meshsync_status meshsync_sim_space_join(meshsync_sim *sim, uint32_t node, meshsync_error *error)
{
    struct msy_sim_node *found = NULL;
    meshsync_status status = space_node(sim, node, &found, error);
    if (status == MESHSYNC_OK && !sim->has_space[sim->selected]) {
        status = msy_fail(error, MESHSYNC_E_STATE, "there is no space");
    }
    if (status == MESHSYNC_OK && found->space != 0) {
        status = msy_fail(error, MESHSYNC_E_EXISTS, "node %u already has the space", node);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN,
                                      .ticket = &sim->tickets[sim->selected]};
    uint32_t number = 0;
    status = msy_sim_writer_now(found, &event, &number, error);
    if (status == MESHSYNC_OK) {
        msy_sim_node_set_space(found, number);
    }
    return status;
}

meshsync_status meshsync_sim_space_leave(meshsync_sim *sim, uint32_t node, meshsync_error *error)
{
    struct msy_sim_node *found = NULL;
    meshsync_status status = space_node(sim, node, &found, error);
    if (status == MESHSYNC_OK && found->space == 0) {
        status = msy_fail(error, MESHSYNC_E_STATE, "node %u is not in the space", node);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_replica_event event = {.type = MSY_REPLICA_LEAVE, .space = found->space, .erase = 1};
    status = msy_sim_writer_now(found, &event, NULL, error);
    if (status == MESHSYNC_OK) {
        msy_sim_node_set_space(found, 0);
        sim->stats.spaces_left += 1;
    }
    return status;
}

static bool space_never_enough(struct msy_replica_limiter *brake)
{
    (void)brake;
    return false; /* Never pause: each compaction step is already bounded. */
}

meshsync_status msy_sim_compact(struct meshsync_sim *sim, uint32_t node, uint64_t lsn,
                                meshsync_error *error)
{
    struct msy_sim_node *found = NULL;
    struct msy_replica_limiter brake = {.enough = space_never_enough};
    meshsync_status status = space_node(sim, node, &found, error);
    if (status == MESHSYNC_OK && found->space == 0) {
        status = msy_fail(error, MESHSYNC_E_STATE, "node %u is not in the space", node);
    }
    uint32_t left = status == MESHSYNC_OK ? found->space : 0;
    for (uint32_t i = 0; status == MESHSYNC_OK && left != 0; i++) {
        struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                          .space = found->space,
                                          .lsn = lsn,
                                          .ask_bytes = 1,
                                          .limiter = &brake};
        status = i < SPACE_COMPACT_STEPS_MAX ? msy_sim_writer_now(found, &event, &left, error)
                                             : msy_fail(error, MESHSYNC_E_LIMIT,
                                                        "compaction on node %u does not end", node);
    }
    return status;
}

meshsync_status meshsync_sim_space_select(meshsync_sim *sim, uint32_t space)
{
    msy_sim_read_end(sim);
    if (space >= MESHSYNC_SIM_SPACES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    sim->selected = space;
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        sim->nodes[i]->space = sim->nodes[i]->spaces[space];
    }
    return MESHSYNC_OK;
}

int32_t meshsync_sim_space_has(const meshsync_sim *sim, uint32_t node)
{
    const struct msy_sim_node *found = msy_sim_node(sim, node);
    return found != NULL && found->space != 0 ? 1 : 0;
}

meshsync_status meshsync_sim_collection_create(meshsync_sim *sim, uint32_t node,
                                               const meshsync_sim_collection *collection,
                                               meshsync_error *error)
{
    return meshsync_sim_collection_prioritize(sim, node, collection, MESHSYNC_PRIORITY_NORMAL,
                                              error);
}

meshsync_status meshsync_sim_collection_prioritize(meshsync_sim *sim, uint32_t node,
                                                   const meshsync_sim_collection *collection,
                                                   meshsync_priority priority,
                                                   meshsync_error *error)
{
    struct msy_sim_node *found = NULL;
    struct msy_buf record;
    meshsync_status status = space_node(sim, node, &found, error);
    if (status == MESHSYNC_OK && found->space == 0) {
        status = msy_fail(error, MESHSYNC_E_STATE, "node %u is not in the space", node);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (collection->type < MESHSYNC_REGISTER || collection->type > MESHSYNC_MAP ||
        collection->view < MESHSYNC_VIEW_LWW || collection->view > MESHSYNC_VIEW_MIN ||
        (unsigned)priority > MESHSYNC_PRIORITY_BULK) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "type %d, view %d or priority %d is not a value of its enum",
                        (int)collection->type, (int)collection->view, (int)priority);
    }
    uint64_t numbers[3] = {1, (uint64_t)collection->type, (uint64_t)collection->view};
    msy_buf_init(&record, &sim->alloc, SPACE_RECORD_BYTES_MAX);
    status = space_record_numbers(&record, numbers, 3, 3);
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_str(&record, msy_bytes("", 0)); /* No merge function, version 0. */
    }
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_uint(&record, 0);
    }
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_uint(&record, (uint64_t)priority);
    }
    if (status == MESHSYNC_OK) {
        status = space_put_record(found, "schema", msy_key_name(collection->name), &record, error);
    }
    msy_buf_fini(&record);
    return status;
}

/* Appends a node's changes of the selected space to `list`. */
static meshsync_status space_copy_log(const struct msy_sim_node *node, struct msy_buf *list,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_READ, &txn);
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn++) {
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK && record.space == node->space) {
            status = msy_buf_append_be32(list, (uint32_t)record.change.len);
            if (status == MESHSYNC_OK) {
                status = msy_buf_append(list, record.change.data, record.change.len);
            }
        }
    }
    msy_store_abort(txn);
    return status == MESHSYNC_E_END
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot copy the log of node %u", node->index);
}

/* Makes all nodes join, and gives each the others' changes in one commit, as a bundle would. Over
 * the network, every node would need a commit for nearly every other node. */
static meshsync_status space_enrol_all(meshsync_sim *sim, meshsync_error *error)
{
    struct msy_buf list;
    msy_buf_init(&list, &sim->alloc, MSY_SIM_FLOW_BYTES_MAX);
    meshsync_status status = space_copy_log(sim->nodes[0], &list, error);
    for (uint32_t i = 1; i < sim->nodes_count && status == MESHSYNC_OK; i++) {
        status = meshsync_sim_space_join(sim, i, error);
        status = status == MESHSYNC_OK ? space_copy_log(sim->nodes[i], &list, error) : status;
    }
    for (uint32_t i = 0; i < sim->nodes_count && status == MESHSYNC_OK; i++) {
        struct msy_replica_event event = {.type = MSY_REPLICA_CHANGES,
                                          .space = sim->nodes[i]->space,
                                          .bytes = msy_buf_bytes(&list)};
        status = msy_sim_writer_now(sim->nodes[i], &event, NULL, error);
    }
    msy_buf_fini(&list);
    return status;
}

meshsync_status msy_sim_join_by_seeds(meshsync_sim *sim, meshsync_error *error)
{
    const uint32_t seeds = msy_sim_seeds_count(sim->nodes_count);
    meshsync_status status = space_enrol_all(sim, error);
    for (uint32_t i = 1; i < sim->nodes_count && status == MESHSYNC_OK; i++) {
        const uint64_t gap_ms =
            i < seeds ? SPACE_SEED_GAP_MS : 1 + SPACE_ARRIVALS_MS / sim->nodes_count;
        status = meshsync_sim_dial(sim, (meshsync_sim_pair){i, i < seeds ? 0 : i % seeds});
        status = status == MESHSYNC_OK ? meshsync_sim_run_for(sim, gap_ms) : status;
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "cannot connect node %u to its seed", i);
        }
    }
    return status;
}

static meshsync_status space_join_all(meshsync_sim *sim, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 1; i < sim->nodes_count && status == MESHSYNC_OK; i++) {
        status = meshsync_sim_space_join(sim, i, error);
        for (uint32_t k = 0; k < i && status == MESHSYNC_OK; k++) {
            meshsync_sim_pair pair = {i, k};
            status = meshsync_sim_dial(sim, pair);
        }
    }
    return status;
}

meshsync_status meshsync_sim_begin(meshsync_sim *sim, const meshsync_sim_collection *collections,
                                   size_t collections_count, meshsync_error *error)
{
    meshsync_status status = meshsync_sim_space_create(sim, 0, error);
    for (size_t i = 0; i < collections_count && status == MESHSYNC_OK; i++) {
        status = meshsync_sim_collection_create(sim, 0, &collections[i], error);
    }
    if (status == MESHSYNC_OK) {
        status = sim->nodes_count - 1 <= MSY_SIM_DIALS_MAX ? space_join_all(sim, error)
                                                           : msy_sim_join_by_seeds(sim, error);
    }
    return status == MESHSYNC_OK ? meshsync_sim_settle(sim, SPACE_BEGIN_MS_MAX, error) : status;
}
