/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, joins and leaves spaces. Creating or joining a space writes this device's first control
 * record. */
#include "replica/space_create_join_leave.h"

#include "access/storage_record.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/access_update.h"
#include "replica/catch_up.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "replica/drop_space.h"
#include "replica/refusal_note.h"
#include "secure/ticket_format.h"
#include "state/state.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

enum { RECORD_BYTES_MAX = 512 };

static meshsync_status spaces_refuse(struct msy_replica *replica, uint64_t id,
                                     meshsync_status status, const char *message)
{
    meshsync_error error;
    (void)msy_fail(&error, status, "%s", message);
    return msy_replica_answer(replica, MSY_REPLICA_DONE, id, 0, NULL, &error);
}

static bool spaces_name_valid(meshsync_bytes name)
{
    return name.len >= 1 && name.len <= MESHSYNC_NAME_BYTES_MAX && msy_utf8_valid(name) &&
           memchr(name.data, 0, name.len) == NULL;
}

static struct msy_space_state *spaces_by_name(struct msy_replica *replica,
                                              const struct msy_space_row_descriptor *row)
{
    for (uint32_t i = 0; i < replica->spaces_count; i++) {
        if (!replica->spaces[i].erased && replica->spaces[i].row.local == row->local &&
            strcmp(replica->spaces[i].row.name, row->name) == 0) {
            return &replica->spaces[i];
        }
    }
    return NULL;
}

/* Commits one control record, wrapped in a MSGPACK value, as a separate change. */
static meshsync_status spaces_record(struct msy_replica *replica, struct msy_space_state *space,
                                     const meshsync_bytes *parts, size_t parts_count,
                                     meshsync_bytes array, struct msy_tip *tip)
{
    struct msy_request request;
    struct msy_buf payload;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len = 0;
    meshsync_value value = {.bytes = array, .type = MESHSYNC_VALUE_MSGPACK};
    for (size_t i = 0; i < parts_count; i++) {
        (void)msy_path_append(path, &path_len, sizeof path, parts[i]);
    }
    msy_request_init(&request, replica->alloc);
    msy_buf_init(&payload, replica->alloc, RECORD_BYTES_MAX);
    meshsync_status status = msy_value_encode(&value, &payload, NULL);
    if (status == MESHSYNC_OK) {
        struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                    .condition = MESHSYNC_IF_ANY,
                                    .path = msy_bytes(path, path_len),
                                    .payload = msy_buf_bytes(&payload)};
        status = msy_request_add(&request, &intent);
    }
    if (status == MESHSYNC_OK) {
        status = msy_commit_own(replica, space, &request, tip);
    }
    msy_buf_fini(&payload);
    msy_request_fini(&request);
    return status;
}

static meshsync_status spaces_new(struct msy_replica *replica,
                                  const struct msy_space_row_descriptor *row,
                                  struct msy_space_state **space)
{
    uint32_t count = replica->spaces_count; /* The spaces are sorted by number. */
    uint32_t number = count == 0 ? 1 : replica->spaces[count - 1].number + 1;
    if (number < replica->space_next) {
        number = replica->space_next; /* Never reuse the number of an erased space. */
    }
    replica->space_next = number + 1;
    /* Logs rotate through local spaces, and every tick visits every entry of the table. */
    while (count-- > 0) {
        struct msy_space_state *old = &replica->spaces[count];
        if (old->erased && old->row.local) {
            msy_vector_fini(&old->heads);
            msy_vector_fini(&old->heads_stored);
            msy_authz_fini(replica, old);
            msy_array_close_gap(replica->spaces, replica->spaces_count--, count, sizeof *old);
        }
    }
    meshsync_status status = msy_replica_add_space(replica, row, number, space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_replica_space_changed(replica, *space);
    return msy_replica_put_row(replica, *space);
}

/* Encodes the genesis record. `terms` holds the fixed settings of a version 2 space, and is empty
 * for version 1. */
static meshsync_status spaces_genesis_array(const struct msy_space_row_descriptor *row,
                                            meshsync_bytes terms, struct msy_buf *array)
{
    meshsync_status status = msy_mp_put_array(array, terms.len == 0 ? 3 : 4);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_uint(array, 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_bin(array, msy_bytes(row->founder, sizeof row->founder));
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_bin(array, msy_bytes(row->nonce, sizeof row->nonce));
    return status == MESHSYNC_OK && terms.len > 0 ? msy_mp_put_bin(array, terms) : status;
}

/* Commits the first change of a space. */
static meshsync_status spaces_commit_genesis(struct msy_replica *replica,
                                             struct msy_space_state *space, meshsync_bytes terms,
                                             struct msy_tip *tip)
{
    const meshsync_bytes parts[] = {msy_key_name("genesis")};
    struct msy_buf array;
    msy_buf_init(&array, replica->alloc, RECORD_BYTES_MAX);
    meshsync_status status = spaces_genesis_array(&space->row, terms, &array);
    if (status == MESHSYNC_OK) {
        status = spaces_record(replica, space, parts, 1, msy_buf_bytes(&array), tip);
    }
    msy_buf_fini(&array);
    return status;
}

/* Chooses the nonce of a new space. In version 1 the nonce is random. In version 2 it is the hash
 * of the space's fixed settings (access/terms.h), which include random bytes. */
static meshsync_status spaces_choose_nonce(struct msy_replica *replica,
                                           const struct msy_replica_event *event,
                                           struct msy_space_row_descriptor *row,
                                           struct msy_buf *terms)
{
    replica->entropy.fill(replica->entropy.user, row->nonce, sizeof row->nonce);
    row->version = event->version >= 2 && event->version <= MSY_SPACE_VERSION_MAX
                       ? (uint32_t)event->version
                       : 1;
    if (row->version == 1) {
        return MESHSYNC_OK;
    }
    struct msy_terms chosen =
        event->terms != NULL ? *event->terms : (struct msy_terms){.totals = true};
    memcpy(row->label, chosen.label, sizeof row->label);
    chosen.version3 = row->version >= 3;
    chosen.version4 = row->version >= 4;
    meshsync_status status = msy_terms_write(&chosen, row->nonce, terms);
    if (status == MESHSYNC_OK) {
        msy_terms_nonce(msy_buf_bytes(terms), row->nonce);
    }
    return status;
}

meshsync_status msy_spaces_create(struct msy_replica *replica,
                                  const struct msy_replica_event *event)
{
    struct msy_space_row_descriptor row;
    struct msy_space_state *space = NULL;
    struct msy_buf terms;
    struct msy_tip tip;
    if (!spaces_name_valid(event->bytes)) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_INVALID,
                             "a space's name must be 1 to 64 bytes of UTF-8 without zero bytes");
    }
    memset(&row, 0, sizeof row);
    memset(&tip, 0, sizeof tip);
    memcpy(row.name, event->bytes.data, event->bytes.len);
    row.local = event->detached;
    row.detached = event->detached;
    space = spaces_by_name(replica, &row);
    if (space != NULL && row.local) {
        return msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, space->number, NULL, NULL);
    }
    if (space != NULL) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_EXISTS,
                             "a space of that name already exists");
    }
    memcpy(row.founder, msy_identity_public(replica->identity), sizeof row.founder);
    msy_buf_init(&terms, replica->alloc, RECORD_BYTES_MAX);
    meshsync_status status = spaces_choose_nonce(replica, event, &row, &terms);
    replica->entropy.fill(replica->entropy.user, row.discovery, sizeof row.discovery);
    msy_space_id(row.id, row.founder, row.nonce);
    row.created_lsn = replica->lsn_last + 1;
    if (status == MESHSYNC_OK) {
        status = spaces_new(replica, &row, &space);
    }
    if (status == MESHSYNC_OK) {
        status = spaces_commit_genesis(replica, space, msy_buf_bytes(&terms), &tip);
    }
    msy_buf_fini(&terms);
    return status == MESHSYNC_OK
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, space->number, &tip, NULL)
               : status;
}

static meshsync_status spaces_member_array(struct msy_replica *replica,
                                           const struct msy_ticket *ticket, struct msy_buf *array)
{
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    uint8_t proof[MSY_SIGN_BYTES];
    const uint8_t *device = msy_identity_public(replica->identity);
    msy_sign_public(invite, ticket->invite_seed);
    msy_ticket_prove(ticket, device, proof);
    meshsync_status status = msy_mp_put_array(array, 5);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_uint(array, 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_uint(array, ticket->role);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_bin(array, msy_bytes(invite, sizeof invite));
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_bin(array, msy_bytes(proof, sizeof proof));
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_mp_put_str(array, msy_bytes(NULL, 0));
}

static const char *spaces_join_refusal(struct msy_replica *replica,
                                       const struct msy_replica_event *event,
                                       const struct msy_space_row_descriptor *row)
{
    const struct msy_ticket *ticket = event->ticket;
    /* The founder needs no admission. After a restore, nobody else may be able to invite it. */
    if (ticket->expires_ms != 0 && ticket->expires_ms < replica->now_ms &&
        memcmp(ticket->founder, msy_identity_public(replica->identity), sizeof row->founder) != 0) {
        return "the ticket has expired by this machine's clock: check the clock, or ask for a new "
               "one";
    }
    if (!spaces_name_valid(msy_key_name(row->name))) {
        return "a space's name must be 1 to 64 bytes of UTF-8 without zero bytes";
    }
    return NULL;
}

/* Commits this device's member record, which proves that it has the ticket. */
static meshsync_status spaces_apply(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_ticket *ticket, struct msy_tip *tip)
{
    const uint8_t *device = msy_identity_public(replica->identity);
    const meshsync_bytes parts[] = {msy_key_name("member"), msy_bytes(device, 32)};
    struct msy_buf array;
    msy_buf_init(&array, replica->alloc, RECORD_BYTES_MAX);
    meshsync_status status = spaces_member_array(replica, ticket, &array);
    if (status == MESHSYNC_OK) {
        status = msy_relay_remember(replica->alloc, replica->txn, space->first, ticket);
    }
    status =
        status == MESHSYNC_OK ? msy_storage_remember(replica->txn, space->first, ticket) : status;
    if (status == MESHSYNC_OK && !ticket->is_read_key) { /* A grant has admitted a read key. */
        status = spaces_record(replica, space, parts, 2, msy_buf_bytes(&array), tip);
    }
    msy_buf_fini(&array);
    return status;
}

static bool spaces_ticket_limits(const struct msy_ticket *ticket)
{
    return ticket->role != 0 && ticket->role != MSY_ACTIONS_ALL;
}

/* Gets the reason why peers refuse this device. If the device has already joined with `ticket`,
 * *reason is MESHSYNC_REFUSAL_NONE. */
static meshsync_status spaces_refused(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_ticket *ticket, int32_t *reason)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    struct msy_query query;
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    msy_sign_public(invite, ticket->invite_seed);
    msy_query_init(&query, replica->alloc);
    meshsync_status status =
        msy_query_read(&query, replica->txn, space->number, msy_identity_public(replica->identity));
    if (status == MESHSYNC_OK && memcmp(query.invite, invite, sizeof invite) != 0) {
        status = msy_refusal_now(replica, space, &refusal);
    }
    msy_query_fini(&query);
    /* A refusal does not come back through a relay or a bundle. A new ticket therefore replaces the
     * old if it names a mailbox, or if the old one could give rights that it withholds. */
    const bool limits = spaces_ticket_limits(ticket);
    *reason = refusal.reason == MESHSYNC_REFUSAL_NOT_SYNCED &&
                      (ticket->has_mailbox || ticket->storage[0] != '\0' || limits)
                  ? MESHSYNC_REFUSAL_UNSPECIFIED
                  : refusal.reason;
    return status;
}

/* Joins a space whose data is already stored. This happens if the device left the space, or if its
 * earlier ticket was refused. A device that was never admitted writes a member record for the new
 * ticket. */
static meshsync_status spaces_rejoin(struct msy_replica *replica,
                                     const struct msy_replica_event *event,
                                     struct msy_space_state *space)
{
    struct msy_tip tip;
    memset(&tip, 0, sizeof tip);
    int32_t reason = MESHSYNC_REFUSAL_NONE;
    if (event->detached || space->row.detached) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_EXISTS,
                             event->detached
                                 ? "this space already exists here: apply the bundle instead"
                                 : "this space was adopted from a bundle: erase that copy first");
    }
    meshsync_status status =
        space->row.left ? MESHSYNC_OK : spaces_refused(replica, space, event->ticket, &reason);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (reason >= (space->row.joining ? MESHSYNC_REFUSAL_REMOVED : MESHSYNC_REFUSAL_INVITER)) {
        return spaces_refuse(
            replica, event->id, MESHSYNC_E_REFUSED,
            "this device or its inviter has lost access, and a new ticket does not "
            "restore it: ask an administrator to grant it a role");
    }
    if (!space->row.left && (!space->row.joining || reason <= MESHSYNC_REFUSAL_NOT_SYNCED)) {
        return spaces_refuse(
            replica, event->id, MESHSYNC_E_EXISTS,
            "this space already exists here: check its status instead of joining again");
    }
    if (event->bytes.len > 0 && !msy_bytes_equal(event->bytes, msy_key_name(space->row.name))) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_EXISTS,
                             "this space is already here under another name: join without a name, "
                             "or erase the local copy first");
    }
    if (event->erase != 0 && space->row.joining && space->row.version >= 2 &&
        space->row.label[0] == '\0' && spaces_ticket_limits(event->ticket)) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_CONFLICT,
                             "the new role may forbid this device's earlier writes");
    }
    const bool returns = space->row.left && event->gap != MESHSYNC_GAP_NONE;
    space->row.left = false;
    space->departs_until_ms = 0;
    space->checkpoint_controls = 0; /* The end of the batch then cancels a departure. */
    msy_replica_space_changed(replica, space);
    if (space->row.joining) {
        memcpy(space->row.invite_seed, event->ticket->invite_seed, sizeof space->row.invite_seed);
    }
    status = msy_replica_put_row(replica, space);
    if (status == MESHSYNC_OK && returns) {
        status = msy_replica_open_gap(replica, space, MESHSYNC_GAP_REJOINED, true);
    }
    if (status == MESHSYNC_OK && space->row.joining) {
        status = spaces_apply(replica, space, event->ticket, &tip);
    }
    return status == MESHSYNC_OK
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, space->number, &tip, NULL)
               : status;
}

meshsync_status msy_spaces_join(struct msy_replica *replica, const struct msy_replica_event *event)
{
    const struct msy_ticket *ticket = event->ticket;
    const uint8_t *device = msy_identity_public(replica->identity);
    struct msy_space_row_descriptor row;
    struct msy_space_state *space = NULL;
    struct msy_tip tip;
    memset(&row, 0, sizeof row);
    memset(&tip, 0, sizeof tip);
    if (event->bytes.len > 0 && event->bytes.len <= MESHSYNC_NAME_BYTES_MAX) {
        memcpy(row.name, event->bytes.data, event->bytes.len);
    } else if (event->bytes.len == 0) {
        memcpy(row.name, ticket->name, sizeof row.name);
    }
    const char *refusal = spaces_join_refusal(replica, event, &row);
    if (refusal != NULL) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_INVALID, refusal);
    }
    for (uint32_t i = 0; i < replica->spaces_count; i++) {
        struct msy_space_state *other = &replica->spaces[i];
        if (!other->erased && memcmp(other->row.id, ticket->space, sizeof row.id) == 0) {
            return spaces_rejoin(replica, event, other);
        }
    }
    if (spaces_by_name(replica, &row) != NULL) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_EXISTS,
                             "a space of that name already exists: give another name");
    }
    row.version = ticket->version >= 2 ? ticket->version : 1;
    memcpy(row.id, ticket->space, sizeof row.id);
    memcpy(row.founder, ticket->founder, sizeof row.founder);
    memcpy(row.label, ticket->label, sizeof row.label);
    memcpy(row.nonce, ticket->nonce, sizeof row.nonce);
    memcpy(row.discovery, ticket->discovery, sizeof row.discovery);
    memcpy(row.invite_seed, ticket->invite_seed, sizeof row.invite_seed);
    row.created_lsn = replica->lsn_last + 1;
    row.joining = memcmp(row.founder, device, sizeof row.founder) != 0;
    row.detached = event->detached;
    meshsync_status status = spaces_new(replica, &row, &space);
    if (status == MESHSYNC_OK) { /* A founder can only join a space that it once had. */
        const bool returns = event->gap == MESHSYNC_GAP_JOINED && !row.joining;
        status = msy_replica_open_gap(replica, space, returns ? MESHSYNC_GAP_REJOINED : event->gap,
                                      false);
    }
    if (status == MESHSYNC_OK && !row.detached) {
        status = spaces_apply(replica, space, ticket, &tip);
    }
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_OK
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, space->number, &tip, NULL)
               : status;
}

/* Corrects the space version from the founder's records, because the ticket may state the wrong
 * version. The version is lowered only if `complete` is true. Pass true once the ticket's
 * invitation record has arrived, because any earlier upgrade has arrived by then. */
static meshsync_status spaces_learn_version(struct msy_replica *replica,
                                            struct msy_space_state *space, bool complete)
{
    struct msy_access_terms found;
    uint32_t upgraded = 0;
    meshsync_status status = msy_access_terms(replica->txn, space->number, &found);
    if (status == MESHSYNC_OK) {
        status = msy_access_upgraded(replica->txn, space->number, space->row.founder, NULL, NULL,
                                     &upgraded);
    }
    const uint32_t version = upgraded > found.version ? upgraded : found.version;
    if (status != MESHSYNC_OK || version == 0 || version == space->row.version ||
        (version < space->row.version && !complete)) {
        return status;
    }
    if ((version >= 3) != (space->row.version >= 3)) { /* The counters have the wrong form. */
        msy_store_flag_space(replica->store, space->number);
    }
    space->row.version = version;
    space->controls += 1;
    msy_replica_space_changed(replica, space);
    status = version == 1 ? msy_authz_drop(replica, space) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_replica_put_row(replica, space) : status;
}

/* Takes the required label from the terms once they arrive, because a ticket can be edited. */
static meshsync_status spaces_learn_label(struct msy_replica *replica,
                                          struct msy_space_state *space)
{
    struct msy_access_terms found;
    const meshsync_status status = msy_access_terms(replica->txn, space->number, &found);
    if (status != MESHSYNC_OK || found.version < 2 ||
        strcmp(found.terms.label, space->row.label) == 0) {
        return status;
    }
    memcpy(space->row.label, found.terms.label, sizeof space->row.label);
    msy_replica_space_changed(replica, space);
    return msy_replica_put_row(replica, space);
}

meshsync_status msy_spaces_settle(struct msy_replica *replica, struct msy_space_state *space)
{
    bool member = false;
    if (!space->row.joining) {
        return MESHSYNC_OK;
    }
    meshsync_status status = spaces_learn_label(replica, space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = spaces_learn_version(replica, space, false);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint8_t *device = msy_identity_public(replica->identity);
    if (space->row.version >= 2) { /* In version 2, check permissions, because changes of
                                      non-members may also be stored. */
        struct msy_access access;
        status = msy_authz_now(replica, space, device, &access);
        member = status == MESHSYNC_OK && access.member;
        status = status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    } else {
        status = msy_replica_is_member(replica, space, device, &member);
    }
    if (status == MESHSYNC_OK && member) {
        status = spaces_learn_version(replica, space, true);
    }
    if (status != MESHSYNC_OK || !member) {
        return status;
    }
    space->row.joining = false;
    space->admitted = true;
    msy_wipe(space->row.invite_seed, sizeof space->row.invite_seed);
    msy_replica_space_changed(replica, space);
    return msy_replica_put_row(replica, space);
}

static meshsync_status spaces_erase(struct msy_replica *replica, struct msy_space_state *space)
{
    meshsync_status status = msy_writeset_flush(&replica->set);
    msy_writeset_begin(&replica->set, replica->txn);
    msy_pending_drop_space(&replica->pending, space->number);
    space->erased = true;
    space->dirty = false;
    for (int row = MSY_RELAY_ROW_TICKET; row <= MSY_STORAGE_ROW_FILES && status == MESHSYNC_OK;
         row++) {
        status = msy_relay_row_put(replica->txn, space->first, (enum msy_relay_row)row,
                                   msy_bytes(NULL, 0));
    }
    if (status == MESHSYNC_OK) {
        status = msy_sweep_add(replica, space->number);
    }
    return status == MESHSYNC_OK ? msy_sweep_rows(replica, MSY_SWEEP_ROWS) : status;
}

meshsync_status msy_spaces_leave(struct msy_replica *replica, const struct msy_replica_event *event)
{
    struct msy_space_state *space = msy_replica_space(replica, event->space);
    if (space == NULL || space->erased) {
        return spaces_refuse(replica, event->id, MESHSYNC_E_NOT_FOUND, "there is no such space");
    }
    msy_replica_space_changed(replica, space);
    space->row.left = !space->row.detached;
    msy_wipe(space->row.invite_seed, sizeof space->row.invite_seed);
    meshsync_status status =
        event->erase != 0 ? spaces_erase(replica, space) : msy_replica_put_row(replica, space);
    if (status == MESHSYNC_OK && event->erase != 0 && !space->row.joining) {
        status = msy_replica_open_gap(replica, space, event->gap, false);
    }
    uint32_t left = event->erase != 0 ? replica->sweep.space : space->number;
    return status == MESHSYNC_OK
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, left, NULL, NULL)
               : status;
}
