/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, joins and leaves spaces, writes control records such as collection schemas, and gathers
 * information about a space. */
#include "node/space_admin.h"

#include <stdio.h>

#include "base/path.h"
#include "node/throttle.h"
#include "secure/recovery_key.h"
#include "state/state.h"
#include "wire/value.h"

enum { CONTROL_RECORD_BYTES_MAX = 512, CONTROL_TRIES_MAX = 8 };
/* Maximum encoded size of a collection's columns: a name and a type for each column, plus the
 * msgpack headers. */
enum {
    CONTROL_FIELDS_BYTES_MAX =
        5 + MESHSYNC_FIELDS_MAX * (4 + MESHSYNC_NAME_BYTES_MAX + MESHSYNC_FIELD_TYPE_BYTES_MAX)
};

/* ---- Spaces ---- */

/* Submits a space event to the writer and waits for the result. name becomes the event's bytes. */
static meshsync_status admin_call(meshsync_node *node, const struct msy_replica_event *event,
                                  const char *name, struct msy_answer *answer,
                                  meshsync_error *error)
{
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event = *event;
    meshsync_status status = msy_buf_append(&work->bytes, name, strlen(name));
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "out of memory");
    }
    work->event.bytes = msy_buf_bytes(&work->bytes);
    status = msy_writer_call(&node->writer, work, answer);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = answer->error;
    }
    return status;
}

meshsync_status msy_admin_create(meshsync_node *node, const char *name,
                                 const meshsync_space_plan *plan, char *key, meshsync_space **space,
                                 meshsync_error *error)
{
    /* A default space leaves members all the rights that they had in space version 1. */
    const bool is_default = plan == NULL || plan->version == 0;
    const bool version2 = is_default || plan->version == 2;
    const bool keyed = version2 && key != NULL;
    struct msy_terms terms = {.has_recovery = keyed,
                              .compactable = is_default || plan->compactable != 0,
                              .totals = true,
                              .lenient = is_default};
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CREATE, .version = version2 ? 2 : 1, .terms = &terms};
    struct msy_answer answer = {.space = 0};
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    if (keyed) {
        node->entropy.fill(node->entropy.user, seed, sizeof seed);
        msy_sign_public(terms.recovery, seed);
    }
    meshsync_status status = admin_call(node, &event, name, &answer, error);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_by_number(node, answer.space, space, error);
    }
    if (key != NULL) {
        key[0] = '\0';
    }
    if (keyed) {
        if (status == MESHSYNC_OK) {
            msy_recovery_write(seed, key);
        }
        msy_wipe(seed, sizeof seed);
    }
    return status;
}

static void admin_dial_ticket(meshsync_node *node, const struct msy_ticket *ticket)
{
    for (uint32_t i = 0; i < ticket->addresses_count; i++) {
        meshsync_error error;
        /* An address that cannot be dialled is ignored. */
        (void)msy_network_dial(node->network, ticket->addresses[i], &error);
    }
}

static bool admin_knows_peer(struct msy_addrfile *remember, const char *address)
{
    char known[MESHSYNC_ADDRESS_BYTES_MAX];
    for (uint32_t i = 0; msy_addrfile_peer_at(remember, i, known); i++) {
        if (strcmp(known, address) == 0) {
            return true;
        }
    }
    return false;
}

/* Saves the ticket's addresses before joining, so that a node that crashes after the join still
 * knows its peers. If the join fails, the addresses are removed again. */
static meshsync_status admin_join_ticket(meshsync_node *node, const struct msy_ticket *ticket,
                                         const char *name, struct msy_answer *answer,
                                         meshsync_error *error)
{
    const struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = ticket};
    const uint32_t count = node->remember != NULL ? ticket->addresses_count : 0;
    bool added[MSY_TICKET_ADDRESSES_MAX];
    for (uint32_t i = 0; i < count; i++) {
        added[i] = !admin_knows_peer(node->remember, ticket->addresses[i]);
        msy_addrfile_add_peer(node->remember, ticket->addresses[i]);
    }
    meshsync_status status =
        node->remember != NULL ? msy_addrfile_save(node->remember, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = admin_call(node, &event, name, answer, error);
    }
    if (status != MESHSYNC_OK && count > 0) {
        meshsync_error logged;
        for (uint32_t i = 0; i < count; i++) {
            if (added[i]) {
                msy_addrfile_remove_peer(node->remember, ticket->addresses[i]);
            }
        }
        (void)msy_addrfile_save(node->remember, &logged); /* If saving fails, it is retried when the
                                                             node closes. */
    }
    return status;
}

meshsync_status msy_admin_join(meshsync_node *node, const char *text, const char *name,
                               meshsync_space **space, meshsync_error *error)
{
    struct msy_answer answer = {.space = 0};
    struct msy_ticket ticket;
    meshsync_status status = msy_ticket_decode(text, strlen(text), &ticket, error);
    if (status == MESHSYNC_OK) {
        status = admin_join_ticket(node, &ticket, name, &answer, error);
    }
    if (status == MESHSYNC_OK) {
        admin_dial_ticket(node, &ticket);
        status = msy_spaces_by_number(node, answer.space, space, error);
    }
    msy_ticket_wipe(&ticket);
    return status;
}

/* Deletes the remaining data of erased spaces. */
static meshsync_status admin_sweep(meshsync_node *node, struct msy_answer *answer,
                                   meshsync_error *error)
{
    struct msy_throttle steps;
    msy_throttle_init(&steps, node);
    const struct msy_replica_event event = {.type = MSY_REPLICA_SWEEP, .limiter = &steps.brake};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && answer->space != 0) {
        msy_throttle_begin(&steps);
        status = admin_call(node, &event, "", answer, error);
        msy_throttle_end(&steps, 0);
    }
    return status;
}

meshsync_status msy_admin_leave(meshsync_space *space, bool erase, meshsync_error *error)
{
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_LEAVE, .space = space->number, .erase = erase ? 1 : 0};
    struct msy_answer answer = {.space = 0};
    meshsync_status status = admin_call(space->node, &event, "", &answer, error);
    if (status != MESHSYNC_OK || !erase) {
        return status;
    }
    atomic_store(&space->erased, true);
    return admin_sweep(space->node, &answer, error);
}

/* ---- Control records ---- */

static meshsync_status admin_add(struct msy_request *request, const struct msy_intent *record,
                                 meshsync_error *error)
{
    const meshsync_value value = {.bytes = record->payload, .type = MESHSYNC_VALUE_MSGPACK};
    struct msy_intent intent = *record;
    struct msy_buf payload;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&payload, request->bytes.alloc, CONTROL_RECORD_BYTES_MAX + record->payload.len);
    if (record->payload.len > 0) {
        status = msy_value_encode(&value, &payload, error);
        intent.payload = msy_buf_bytes(&payload);
    }
    if (status == MESHSYNC_OK) {
        status = msy_request_add(request, &intent);
    }
    msy_buf_fini(&payload);
    return status;
}

meshsync_status msy_admin_write(meshsync_space *space, const struct msy_intent *record,
                                meshsync_token *token, meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = admin_add(&work->request, record, error);
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "control record: %s", meshsync_strerror(status));
    }
    work->request.explicit_txn = true;
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = space->number;
    work->event.request = &work->request;
    status = msy_writer_call(&node->writer, work, &answer);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = answer.error;
    }
    if (status == MESHSYNC_OK && token != NULL) {
        (void)msy_token_make(&answer.tip, answer.tip.seq > 0 ? 1 : 0, token); /* One tip always
                                                                                 fits. */
    }
    return status;
}

/* Commits one control record. parts form its path, and array is its MSGPACK value. */
static meshsync_status admin_record(meshsync_space *space, const meshsync_bytes *parts,
                                    size_t parts_count, enum meshsync_condition_kind condition,
                                    meshsync_bytes array, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len = 0;
    for (size_t i = 0; i < parts_count; i++) {
        /* Always fits: names and keys of control records are much shorter than the longest path. */
        (void)msy_path_append(path, &path_len, sizeof path, parts[i]);
    }
    const struct msy_intent intent = {
        .type = MSY_INTENT_PUT, .condition = condition, .path = {path, path_len}, .payload = array};
    return msy_admin_write(space, &intent, NULL, error);
}

meshsync_status msy_admin_name(meshsync_space *space, const char *name, meshsync_error *error)
{
    const meshsync_bytes parts[] = {msy_key_name("name"),
                                    msy_bytes(space->node->id, sizeof space->node->id)};
    struct msy_buf array;
    msy_buf_init(&array, &space->node->alloc, CONTROL_RECORD_BYTES_MAX);
    const size_t start = msy_buf_begin(&array);
    (void)msy_mp_put_array(&array, 2);
    (void)msy_mp_put_uint(&array, 1);
    (void)msy_mp_put_str(&array, msy_key_name(name));
    meshsync_status status = msy_buf_end(&array, start);
    status = status == MESHSYNC_OK
                 ? admin_record(space, parts, 2, MESHSYNC_IF_ANY, msy_buf_bytes(&array), error)
                 : msy_fail(error, status, "device name: %s", meshsync_strerror(status));
    msy_buf_fini(&array);
    return status;
}

static meshsync_status admin_row(meshsync_space *space, struct msy_store_txn *txn,
                                 struct msy_space_row_descriptor *row, meshsync_error *error)
{
    uint32_t number = space->number - 1;
    meshsync_status status = msy_history_next_space(txn, &number, row);
    if (status == MESHSYNC_E_END || (status == MESHSYNC_OK && number != space->number)) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

/* ---- Collections ---- */

/* Encodes a schema record: [1, type, view, merge name, merge version, priority, born, views,
 * fields]. */
static meshsync_status admin_schema_array(const struct msy_collection_spec *spec,
                                          struct msy_buf *array)
{
    uint64_t priority = spec->priority < 0 ? MESHSYNC_PRIORITY_NORMAL : (uint64_t)spec->priority;
    size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, spec->born == 0 ? 6 : (spec->fields.len == 0 ? 8 : 9));
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, (uint64_t)spec->type);
    (void)msy_mp_put_uint(array, (uint64_t)spec->view);
    (void)msy_mp_put_str(array, msy_key_name(spec->merge_name));
    (void)msy_mp_put_uint(array, spec->merge_version);
    (void)msy_mp_put_uint(array, priority);
    if (spec->born != 0) {
        (void)msy_mp_put_uint(array, spec->born);
        (void)msy_mp_put_uint(array, spec->views);
        (void)msy_buf_append(array, spec->fields.data, spec->fields.len);
    }
    return msy_buf_end(array, start);
}

/* Carries the creation timestamp and the set of former views of an existing collection over into
 * its new schema record. */
static void admin_inherit(const struct msy_schema *schema, uint64_t born,
                          struct msy_collection_spec *spec)
{
    bool older = schema->view == spec->view && schema->merge_version > spec->merge_version &&
                 strcmp(schema->merge_name, spec->merge_name) == 0;
    spec->born = born;
    spec->views = schema->views;
    if (schema->view != spec->view || older) {
        spec->views |= schema->view < 32 ? 1u << schema->view : 0;
    }
}

/* Copies the columns of an existing collection into old. If spec has no columns, it gets these.
 * Sets *same if the columns do not change. */
static meshsync_status admin_fields(const struct msy_schema *schema, struct msy_buf *old,
                                    struct msy_collection_spec *spec, bool *same)
{
    size_t start = msy_buf_begin(old);
    if (schema->fields_count > 0) {
        (void)msy_mp_put_array(old, 2 * schema->fields_count);
        (void)msy_buf_append(old, schema->fields.data, schema->fields.len);
    }
    meshsync_status status = msy_buf_end(old, start);
    if (status == MESHSYNC_OK && spec->fields.len == 0) {
        spec->fields = msy_buf_bytes(old);
    }
    *same = status == MESHSYNC_OK && msy_bytes_equal(spec->fields, msy_buf_bytes(old));
    return status;
}

/* Compares spec with the existing collection, if there is one, and sets *same if nothing needs to
 * change. Fills in the properties that spec inherits; inherited columns point into old. Returns
 * E_TYPE if the types differ. */
static meshsync_status admin_compare(meshsync_space *space, struct msy_collection_spec *spec,
                                     struct msy_buf *old, bool *same, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    bool same_fields = false;
    *same = false;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(txn, space->number, msy_key_name(spec->name), &schema);
    uint64_t born = status == MESHSYNC_OK ? schema.born : 0;
    if (status == MESHSYNC_OK && born == 0) {
        status = msy_control_timestamp(txn, schema.lsn, &born);
    }
    if (status == MESHSYNC_OK) {
        status = admin_fields(&schema, old, spec, &same_fields);
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the schema of \"%s\" cannot be read", spec->name);
    }
    if (schema.type != spec->type && (schema.others >> spec->type & 1) != 0) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" was created as a %s on some node, but first as a %s: its data can "
                        "be read; use another name for the %s",
                        spec->name, msy_schema_type_name(spec->type),
                        msy_schema_type_name(schema.type), msy_schema_type_name(spec->type));
    }
    if (schema.type != spec->type) {
        return msy_fail(error, MESHSYNC_E_TYPE, "\"%s\" exists and is a %s, not a %s", spec->name,
                        msy_schema_type_name(schema.type), msy_schema_type_name(spec->type));
    }
    spec->priority = spec->priority < 0 ? schema.priority : spec->priority;
    admin_inherit(&schema, born, spec);
    *same =
        spec->keep ||
        (same_fields && schema.view == spec->view && schema.merge_version == spec->merge_version &&
         schema.priority == spec->priority && strcmp(schema.merge_name, spec->merge_name) == 0);
    return MESHSYNC_OK;
}

/* Writes the schema record. Sets *again if another writer created the collection in the
 * meantime. */
static meshsync_status admin_write_schema(meshsync_space *space,
                                          const struct msy_collection_spec *spec, bool *again,
                                          meshsync_error *error)
{
    const meshsync_bytes parts[] = {msy_key_name("schema"), msy_key_name(spec->name)};
    enum meshsync_condition_kind condition = spec->born == 0 ? MESHSYNC_IF_ABSENT : MESHSYNC_IF_ANY;
    struct msy_buf array;
    msy_buf_init(&array, &space->node->alloc, CONTROL_RECORD_BYTES_MAX + spec->fields.len);
    meshsync_status status = admin_schema_array(spec, &array);
    if (status == MESHSYNC_OK) {
        status = admin_record(space, parts, 2, condition, msy_buf_bytes(&array), error);
    } else {
        (void)msy_fail(error, status, "schema: %s", meshsync_strerror(status));
    }
    msy_buf_fini(&array);
    *again = status == MESHSYNC_E_CONFLICT;
    return status;
}

meshsync_status msy_admin_collection(meshsync_space *space,
                                     const struct msy_collection_spec *requested,
                                     meshsync_error *error)
{
    struct msy_collection_spec spec = *requested;
    struct msy_buf old;
    bool same = false;
    bool again = true;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&old, &space->node->alloc, CONTROL_FIELDS_BYTES_MAX);
    for (uint32_t i = 0; i < CONTROL_TRIES_MAX && again; i++) {
        spec = *requested;
        msy_buf_reset(&old);
        status = admin_compare(space, &spec, &old, &same, error);
        again = false;
        if (status == MESHSYNC_OK && !same) {
            status = admin_write_schema(space, &spec, &again, error);
        }
    }
    msy_buf_fini(&old);
    if (status == MESHSYNC_OK && !same && spec.view < 32 && (spec.views >> spec.view & 1) != 0) {
        char message[160];
        (void)snprintf(message, sizeof message,
                       "the view of \"%s\" was changed back: an older program may have started",
                       spec.name);
        msy_node_report_clash(space->node, space->number, message);
    }
    return status;
}

meshsync_status msy_admin_priority(meshsync_space *space, const char *name, int32_t priority,
                                   meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(txn, space->number, msy_key_name(name), &schema);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_node_collection_failed(status, name, error);
    }
    const struct msy_collection_spec spec = {.name = name,
                                             .merge_name = schema.merge_name,
                                             .type = schema.type,
                                             .view = schema.view,
                                             .merge_version = schema.merge_version,
                                             .priority = priority};
    return msy_admin_collection(space, &spec, error);
}

/* ---- Space information ---- */

/* Counts the devices that are members of the space. */
static meshsync_status admin_members(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                     uint64_t *members)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    struct msy_access access;
    *members = 0;
    for (;;) {
        meshsync_status status = msy_access_next(txn, space, device);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        status = msy_spaces_may(node, txn, space, device, &access);
        if (status != MESHSYNC_OK) {
            return status;
        }
        /* The recovery key is not a device. */
        *members += access.member && access.why != MSY_ACCESS_RECOVERY ? 1 : 0;
    }
}

static meshsync_status admin_clashes(struct msy_store_txn *txn, uint32_t space, uint64_t *clashes)
{
    struct msy_schema schema = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        char after[sizeof schema.name];
        memcpy(after, schema.name, sizeof after);
        status = msy_schema_next(txn, space, msy_key_name(after), &schema);
        *clashes += status == MESHSYNC_OK && msy_schema_clash(&schema) != 0 ? 1 : 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status admin_info_read(meshsync_space *space, struct msy_store_txn *txn,
                                       struct msy_vector *vector, meshsync_space_info *info,
                                       meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_status status = admin_row(space, txn, &row, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(info->id, row.id, sizeof info->id);
    memcpy(info->founder, row.founder, sizeof info->founder);
    memcpy(info->name, row.name, sizeof info->name);
    info->joined = row.joining ? 0 : 1;
    info->left = row.left ? 1 : 0;
    info->space_version = row.version;
    msy_wipe(&row, sizeof row);
    status = msy_space_digest(txn, space->number, &digest);
    if (status != MESHSYNC_OK) {
        return status;
    }
    info->changes = digest.changes;
    info->entries = digest.entries;
    status = msy_history_vector(txn, space->number, vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    info->tips = vector->count;
    status = msy_history_heads(txn, space->number, vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    info->heads = vector->count;
    status = admin_members(space->node, txn, space->number, &info->members);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = admin_clashes(txn, space->number, &info->clashes);
    return status == MESHSYNC_OK ? msy_limit_horizon_ms(txn, space->number, &info->readable_ms)
                                 : status;
}

meshsync_status msy_admin_info(meshsync_space *space, meshsync_space_info *info,
                               meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_vector vector;
    msy_vector_init(&vector, &space->node->alloc);
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = admin_info_read(space, txn, &vector, info, error);
    msy_node_end_read(txn);
    msy_vector_fini(&vector);
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}
