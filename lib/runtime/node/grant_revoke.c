/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and commits access decisions: grants, revocations, device replacement, and recovery with
 * the recovery key. */
#include "node/grant_revoke.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "node/decision_exchange.h"
#include "node/decision_text.h"
#include "node/invite_create_withdraw.h"
#include "node/recovery_key_commit.h"
#include "node/storage_hooks.h"
#include "node/wait_replication.h"
#include "secure/recovery_key.h"

enum { DECIDE_TRIES_MAX = 100, DECIDE_LABEL_BYTES = MSY_DEVICE_LABEL_BYTES };

/* A device that appears in the space's control records. */
struct decide_device {
    uint8_t id[32];
    bool loses_invite; /* True if the change being built revokes the device or removes its right to
                          invite. */
    bool decided;      /* True if the change being built already grants or revokes this device's
                          access. */
};

/* State for building one change that grants or revokes the access of one or more devices. */
struct decide {
    meshsync_space *space;
    struct msy_store_txn *txn;
    struct msy_perms *perms;       /* This struct owns devices, query and work. */
    bool borrows;                  /* True if `perms` belongs to the node's cache. */
    struct decide_device *devices; /* Sorted by id. */
    uint32_t devices_count, devices_cap;
    struct msy_query query;
    struct msy_work *work;
    uint8_t author[32];     /* The signer: this node or the recovery key. */
    uint32_t level;         /* The author's administrator level. */
    uint32_t version;       /* The space version. */
    struct msy_buf revoked; /* Ids of the devices that it revokes, without read keys. Owned. */
    bool restricts;         /* True if the change being built may take rights from a member. */
    bool takes;             /* True if it does, or repeats a decision that may have. */
    bool excludes;          /* True if those rights allow changes. */
    bool is_made;           /* True if the decision exists, and may only need to be delivered. */
    bool strands;           /* True if a device that may have guests loses the right to invite. */
    meshsync_error *error;
};

/* The rights that a grant or revocation gives to a device. */
struct decide_spec {
    uint32_t actions;
    uint32_t level;
    bool out;
    bool signer;
    bool stolen;
    const char *label;    /* The label that the caller grants, or NULL. */
    const char *key_name; /* The name of the read key that the grant creates, or NULL. */
    bool always; /* True if the rights also apply retroactively to the device's earlier changes. */
};

/* A call that makes a decision. Its change is built again after each sync and each conflict. */
struct decide_call {
    meshsync_space *space;
    meshsync_status (*build)(struct decide *decide, const struct decide_call *call);
    uint32_t flags;
    const uint8_t *granted, *revoked; /* Devices, or NULL. */
    struct decide_spec spec;          /* For `granted`. */
    const uint8_t *seed, *author;     /* Of the recovery key, or NULL if this node signs. */
    bool has_storage;
    bool takes; /* Result: as in struct msy_stakes. */
};

/* ---- Checks and error messages ---- */

static const char *decide_name(const struct decide *decide, const uint8_t device[32],
                               char name[DECIDE_LABEL_BYTES])
{
    return msy_device_label(decide->txn, msy_space_in(decide->txn, decide->space->number), device,
                            name);
}

/* Checks that a grant names the required label, unless the device already has it. */
static meshsync_status decide_check_label(struct decide *decide, const uint8_t device[32],
                                          const struct decide_spec *spec)
{
    char name[DECIDE_LABEL_BYTES];
    const char *required = msy_perms_label(decide->perms);
    if (spec->label != NULL && strcmp(spec->label, required) != 0) {
        return msy_fail(decide->error, MESHSYNC_E_INVALID,
                        "cannot grant the label %s: \"%s\" requires %s%s", spec->label,
                        decide->space->name, required[0] != 0 ? "the label " : "no label",
                        required);
    }
    if (required[0] != 0 && spec->label == NULL && !spec->out &&
        !msy_perms_now(decide->perms, device).member) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "\"%s\" requires the label %s, which %s lacks: if the device qualifies, "
                        "grant the label too",
                        decide->space->name, required, decide_name(decide, device, name));
    }
    return MESHSYNC_OK;
}

static meshsync_status decide_refuse_key(struct decide *decide, const uint8_t device[32])
{
    char name[DECIDE_LABEL_BYTES];
    return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                    "%s is a key for jobs, which can only be revoked: create a new key or a ticket",
                    decide_name(decide, device, name));
}

/* Checks that the signer, decide->author, may change the access of `device`. The signer must be an
 * administrator, and must outrank the device at both its current and its new level. */
static meshsync_status decide_check(struct decide *decide, const uint8_t device[32],
                                    const struct decide_spec *spec)
{
    char name[DECIDE_LABEL_BYTES];
    char why[2 * DECIDE_LABEL_BYTES];
    const struct msy_rules_answer now = msy_perms_now(decide->perms, device);
    if (decide->level >= MSY_RULES_LEVELS) {
        msy_decision_describe(decide->txn, decide->space, decide->perms, decide->author, why,
                              sizeof why);
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "this device has no administrator rights in \"%s\"%s", decide->space->name,
                        why);
    }
    if (memcmp(device, decide->author, sizeof decide->author) == 0) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "a device cannot change its own access: %s",
                        msy_decision_remedy(decide->level));
    }
    if (now.level <= decide->level) {
        msy_decision_describe(decide->txn, decide->space, decide->perms, device, why, sizeof why);
        return msy_fail(
            decide->error, MESHSYNC_E_REFUSED, "%s is an administrator of level %u%s%s; %s",
            decide_name(decide, device, name), (unsigned)now.level,
            now.level == decide->level ? ", like you" : "", why, msy_decision_remedy(now.level));
    }
    if (spec->level <= decide->level) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "an administrator of level %u can grant the levels %u to %d only",
                        (unsigned)decide->level, (unsigned)decide->level + 1, MSY_RULES_LEVELS - 1);
    }
    if (!spec->out && spec->key_name == NULL && msy_perms_read_key(decide->perms, device) != 0) {
        return decide_refuse_key(decide, device);
    }
    return decide_check_label(decide, device, spec);
}

/* ---- Devices in the control records ---- */

static meshsync_status decide_list(struct decide *decide)
{
    const uint8_t *id = NULL;
    for (uint32_t i = 0; (id = msy_perms_device(decide->perms, i)) != NULL; i++) {
        if (!msy_array_grow(&decide->space->node->alloc, &decide->devices, &decide->devices_cap,
                            i + 1, sizeof *decide->devices)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        struct decide_device *device = &decide->devices[i];
        memset(device, 0, sizeof *device);
        memcpy(device->id, id, sizeof device->id);
        decide->devices_count = i + 1;
    }
    return MESHSYNC_OK;
}

static int decide_order(const void *id, const void *device)
{
    return memcmp(id, ((const struct decide_device *)device)->id, 32);
}

static struct decide_device *decide_find(struct decide *decide, const uint8_t id[32])
{
    return decide->devices_count == 0 ? NULL
                                      : bsearch(id, decide->devices, decide->devices_count,
                                                sizeof *decide->devices, decide_order);
}

/* ---- Building the change ---- */

static meshsync_status decide_unreadable(const struct decide *decide, meshsync_status status)
{
    return msy_fail(decide->error, status, "cannot read the rights in \"%s\": %s",
                    decide->space->name, meshsync_strerror(status));
}

/* Other threads wait for a borrowed snapshot, so call this before committing. */
static void decide_release_perms(struct decide *decide)
{
    if (decide->borrows) {
        msy_spaces_return_perms(decide->space->node);
    } else {
        msy_perms_free(decide->perms);
    }
    decide->borrows = false;
    decide->perms = NULL;
}

static void decide_fini(struct decide *decide)
{
    struct msy_alloc *alloc = &decide->space->node->alloc;
    if (decide->work != NULL) {
        decide->work->release(decide->work);
    }
    msy_query_fini(&decide->query);
    msy_buf_fini(&decide->revoked);
    msy_free(alloc, decide->devices, decide->devices_cap * sizeof *decide->devices);
    decide_release_perms(decide);
    if (decide->txn != NULL) {
        msy_node_end_read(decide->txn);
    }
}

/* Begins a read transaction and checks that the space has version 2. Call decide_fini() afterwards,
 * even on failure. */
static meshsync_status decide_open(struct decide *decide, meshsync_space *space,
                                   meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_space_row_descriptor row;
    memset(decide, 0, sizeof *decide);
    decide->space = space;
    decide->error = error;
    msy_query_init(&decide->query, &node->alloc);
    msy_buf_init(&decide->revoked, &node->alloc, SIZE_MAX / 2);
    meshsync_status status = msy_node_begin_read(node, &decide->txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(decide->txn, msy_space_in(decide->txn, space->number), &row);
    decide->version = row.version;
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_OK && decide->version < 2 ? msy_decision_refuse_version(space, error)
                                                        : status;
}

/* Calls decide_open(), then loads the permissions and the list of devices. `author` is the signer's
 * public key, or NULL if this node signs. */
static meshsync_status decide_init(struct decide *decide, meshsync_space *space,
                                   const uint8_t *author, meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_status status = decide_open(decide, space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(decide->author, author != NULL ? author : node->id, sizeof decide->author);
    const uint32_t number = msy_space_in(decide->txn, space->number);
    status = msy_spaces_borrow_perms(node, decide->txn, number, &decide->perms);
    decide->borrows = true;
    if (status == MESHSYNC_OK && decide->perms == NULL) {
        decide_release_perms(decide);
        status = msy_spaces_copy_perms(node, decide->txn, number, &decide->perms);
    }
    if (status == MESHSYNC_OK) {
        decide->level = msy_perms_now(decide->perms, decide->author).level;
        decide->work = msy_work_new(node);
        status = decide->work != NULL ? decide_list(decide) : MESHSYNC_E_NO_MEMORY;
    }
    return status == MESHSYNC_OK ? status : decide_unreadable(decide, status);
}

/* Adds a grant or revocation for `device` to the change being built. */
static meshsync_status decide_put(struct decide *decide, const uint8_t device[32],
                                  const struct decide_spec *spec)
{
    struct msy_decision decision = {.revokes = spec->out,
                                    .signer = spec->signer,
                                    .actions = spec->actions,
                                    .level = spec->level};
    const uint32_t number = msy_space_in(decide->txn, decide->space->number);
    struct msy_theft theft;
    uint8_t label[MSY_DECISION_LABEL_BYTES];
    decision.labels = msy_decision_label(spec->out ? "" : msy_perms_label(decide->perms), label);
    if (spec->key_name != NULL) {
        decision.labels = msy_decision_label(MSY_READ_KEY_LABEL, label);
        decision.name = msy_key_name(spec->key_name);
    }
    msy_theft_init(&theft, &decide->space->node->alloc);
    meshsync_status status =
        msy_query_read_with(&decide->query, decide->perms, decide->txn, number, device);
    if (status == MESHSYNC_OK && spec->stolen) {
        status = msy_theft_describe(&theft, decide->txn, number, device, &decision);
    }
    if (status == MESHSYNC_OK && !spec->always) {
        status = msy_query_cutoff(&decide->query, decide->txn, number, decide->perms, device);
    }
    if (status == MESHSYNC_OK) {
        status = msy_query_put(&decide->query, device, decision, &decide->work->request);
    }
    msy_theft_fini(&theft);
    struct decide_device *found = decide_find(decide, device);
    if (found != NULL) {
        found->decided = true;
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail(decide->error, status, "cannot build the decision: %s",
                                            meshsync_strerror(status));
}

static meshsync_status decide_check_and_put(struct decide *decide, const uint8_t device[32],
                                            const struct decide_spec *spec)
{
    struct decide_device *found = decide_find(decide, device);
    if (found != NULL && (spec->actions & MSY_ACTION_INVITE) == 0) {
        found->loses_invite = true;
        decide->strands = decide->strands || msy_perms_has_issued(decide->perms, device);
    }
    struct msy_access access;
    msy_perms_why(decide->perms, device, &access);
    const uint32_t lost = access.member ? access.actions & ~spec->actions : 0;
    const bool demotes = msy_perms_now(decide->perms, device).level < spec->level;
    decide->restricts = decide->restricts || lost != 0 || demotes;
    decide->takes = decide->takes || lost != 0 || demotes;
    decide->excludes = decide->excludes || (lost & ~(uint32_t)MSY_ACTION_READ) != 0 || demotes;
    meshsync_status status = decide_check(decide, device, spec);
    if (status == MESHSYNC_OK && spec->out && msy_perms_read_key(decide->perms, device) == 0) {
        status = msy_buf_append(&decide->revoked, device, 32);
    }
    return status == MESHSYNC_OK ? decide_put(decide, device, spec) : status;
}

/* Decides about a device with all its keys, or it would continue with another one after a rotation.
 * A grant would confirm a key that may be a thief's, so it refuses instead. */
static meshsync_status decide_for_keys(struct decide *decide, const uint8_t device[32],
                                       const uint8_t *heir, const struct decide_spec *spec)
{
    const struct msy_key_source keys = {
        decide->txn, msy_space_in(decide->txn, decide->space->number), decide->perms};
    char name[DECIDE_LABEL_BYTES];
    uint8_t other[32] = {0};
    meshsync_status status = decide_check_and_put(decide, device, spec);
    while (status == MESHSYNC_OK && (spec->out || decide->takes) &&
           (status = msy_keys_next_shared(&keys, device, heir, other)) == MESHSYNC_OK) {
        const struct msy_rules_answer now = msy_perms_now(decide->perms, other);
        if (spec->out && !decide_find(decide, other)->decided) {
            status = decide_check_and_put(decide, other, spec);
        } else if (!spec->out && ((now.actions & ~spec->actions) != 0 || now.level < spec->level)) {
            status = msy_decision_refuse_rotated(decide_name(decide, other, name), decide->error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Keeps devices in the space when their inviter loses the right to invite. A device that joined
 * with a ticket is a member only while the ticket's issuer has that right. This function therefore
 * grants each affected device its current rights explicitly. */
static meshsync_status decide_keep_guests(struct decide *decide)
{
    const uint32_t space = msy_space_in(decide->txn, decide->space->number);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; decide->strands && i < decide->devices_count && status == MESHSYNC_OK;
         i++) {
        const struct decide_device *device = &decide->devices[i];
        struct msy_access access;
        uint8_t issuer[32];
        uint64_t issued_ms = 0;
        msy_perms_why(decide->perms, device->id, &access);
        if (device->loses_invite || device->decided || !access.member ||
            access.why != MSY_ACCESS_INVITED) {
            continue;
        }
        status = msy_access_author(decide->txn, space, access.invite_lsn, issuer, &issued_ms);
        if (status != MESHSYNC_OK) {
            return decide_unreadable(decide, status);
        }
        const struct decide_device *inviter = decide_find(decide, issuer);
        const struct decide_spec spec = {
            .actions = access.actions, .level = MSY_RULES_LEVEL_OTHERS, .always = true};
        if (inviter != NULL && inviter->loses_invite) {
            status = decide_put(decide, device->id, &spec);
        }
    }
    return status;
}

/* Advances `id` to the next ticket that the revoked devices could use again, or returns E_END. With
 * a storage, that is any unlimited one, which decrypts new data even without a join. */
static meshsync_status decide_next_ticket(struct decide *decide, const struct decide_call *call,
                                          uint8_t id[32], struct msy_request *request)
{
    const struct msy_invites_closing closing = {
        .space = decide->space,
        .txn = decide->txn,
        .perms = decide->perms,
        .author = decide->author,
        .revoked = msy_buf_bytes(&decide->revoked),
        .unlimited = call->has_storage,
        .all = (call->flags & MESHSYNC_REVOKE_ALL_TICKETS) != 0};
    /* All nodes of a simulation join with one ticket, which its caller cannot replace. */
    const bool closes = decide->revoked.len > 0 && decide->space->node->simulation == NULL;
    if ((!closes && !closing.all) || (call->flags & MESHSYNC_REVOKE_KEEP_TICKETS) != 0) {
        return MESHSYNC_E_END;
    }
    const meshsync_status status = msy_invites_close_next(&closing, id, request);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? status
                                                             : decide_unreadable(decide, status);
}

static meshsync_status decide_commit(struct decide *decide)
{
    struct msy_work *work = decide->work;
    struct msy_answer answer;
    decide_release_perms(decide);
    meshsync_status status = msy_history_last_lsn(decide->txn, &work->event.lsn);
    if (status != MESHSYNC_OK) {
        return msy_fail(decide->error, status, "the log cannot be read: %s",
                        meshsync_strerror(status));
    }
    msy_node_end_read(decide->txn);
    decide->txn = NULL;
    decide->work = NULL; /* The writer takes ownership. */
    work->request.explicit_txn = true;
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = decide->space->number;
    work->event.request = &work->request;
    status = msy_writer_call(&decide->space->node->writer, work, &answer);
    if (status != MESHSYNC_OK && decide->error != NULL) {
        *decide->error = answer.error;
    }
    return status;
}

/* The recovery key acts as a separate device, so this node applies its change like a peer's. */
static meshsync_status decide_finish(struct decide *decide, const struct decide_call *call)
{
    uint8_t ticket[32] = {0};
    meshsync_status status = decide_keep_guests(decide);
    while (status == MESHSYNC_OK) {
        status = decide_next_ticket(decide, call, ticket, &decide->work->request);
    }
    if (status != MESHSYNC_E_END || call->seed == NULL) {
        return status == MESHSYNC_E_END ? decide_commit(decide) : status;
    }
    decide_release_perms(decide);
    const struct msy_recovery_change foreign = {.space = decide->space,
                                                .txn = decide->txn,
                                                .seed = call->seed,
                                                .request = &decide->work->request};
    return msy_recovery_commit(&foreign, decide->error);
}

/* Begins the decision and builds it. Call decide_fini() afterwards, even on failure. */
static meshsync_status decide_build(struct decide *decide, struct decide_call *call,
                                    meshsync_error *error)
{
    char url[MSY_TICKET_ADDRESS_BYTES_MAX] = "";
    meshsync_status status =
        call->revoked != NULL ? msy_storage_hooks.url(call->space, url, error) : MESHSYNC_OK;
    call->has_storage = url[0] != '\0';
    *decide = (struct decide){.space = call->space};
    status = status == MESHSYNC_OK ? decide_init(decide, call->space, call->author, error) : status;
    return status == MESHSYNC_OK ? call->build(decide, call) : status;
}

/* Ends a decision that was not committed, and fetches the changes that it would have excluded. */
static meshsync_status decide_sync(struct decide *decide, const struct decide_call *call)
{
    struct msy_buf revoked = decide->revoked; /* It must outlive the read transaction. */
    const struct msy_stakes stakes = {
        .excludes = decide->excludes,
        .subjects = call->revoked != NULL ? msy_buf_bytes(&revoked) : msy_bytes(call->granted, 32)};
    msy_buf_init(&decide->revoked, &call->space->node->alloc, 0);
    decide_fini(decide);
    const meshsync_status status =
        msy_exchange_before(call->space, &stakes, call->flags, decide->error);
    msy_buf_fini(&revoked);
    return status;
}

/* A decision must not invalidate changes that this device has acknowledged in a checkpoint. If the
 * writer thread acknowledges one meanwhile, the commit fails with E_CONFLICT, and is repeated. */
static meshsync_status decide_run(struct decide_call *call, meshsync_error *error)
{
    bool synced = (call->flags & (MESHSYNC_REVOKE_OFFLINE | MESHSYNC_REVOKE_STOLEN)) != 0;
    bool restricts = false;
    meshsync_refusal own = {.size = sizeof own};
    const bool is_cut_off =
        (call->flags & MESHSYNC_REVOKE_OFFLINE) == 0 &&
        msy_wait_refusal(call->space->node, call->space->number, &own) == MESHSYNC_OK &&
        own.reason == MESHSYNC_REFUSAL_LEFT;
    meshsync_status status = MESHSYNC_E_CONFLICT;
    for (uint32_t tries = 0; status == MESHSYNC_E_CONFLICT && tries < DECIDE_TRIES_MAX; tries++) {
        struct decide decide;
        status = decide_build(&decide, call, error);
        restricts = decide.restricts;
        call->takes = decide.takes || call->revoked != NULL;
        if (status == MESHSYNC_OK && call->takes && is_cut_off) {
            status =
                msy_fail(error, MESHSYNC_E_STATE, "no member would learn of that: %s", own.message);
        }
        /* A device that is unknown here may have joined through another node. */
        if (!synced &&
            (status == MESHSYNC_OK ? restricts : status == MESHSYNC_E_NOT_FOUND && tries == 0)) {
            synced = status == MESHSYNC_OK;
            status = decide_sync(&decide, call);
            status = status == MESHSYNC_OK ? MESHSYNC_E_CONFLICT : status;
            continue;
        }
        status = status == MESHSYNC_OK && !decide.is_made ? decide_finish(&decide, call) : status;
        decide_fini(&decide);
    }
    const struct msy_stakes stakes = {
        .takes = call->takes,
        .subjects = msy_bytes(call->revoked != NULL ? call->revoked : call->granted, 32)};
    return status == MESHSYNC_OK && (restricts || call->takes)
               ? msy_exchange_after(call->space, &stakes, call->flags, error)
               : status;
}

/* ---- Entry points ---- */

/* Checks a grant that names a signer. If it gives no other right, fills in the device's current
 * rights and level. */
static meshsync_status decide_signer(struct decide *decide, const uint8_t device[32],
                                     struct decide_spec *spec)
{
    char name[DECIDE_LABEL_BYTES];
    const struct msy_rules_answer now = msy_perms_now(decide->perms, device);
    if (decide->version < 3) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "\"%s\" has space version 2, which has no named signers: its founder must "
                        "first upgrade it to version 3",
                        decide->space->name);
    }
    if (spec->actions != 0) {
        return MESHSYNC_OK;
    }
    spec->actions = now.actions & msy_guests_limit(decide->perms, device);
    spec->level = now.level;
    return now.member ? MESHSYNC_OK
                      : msy_fail(decide->error, MESHSYNC_E_NOT_FOUND,
                                 "there is no member %s in \"%s\": grant it a role first",
                                 decide_name(decide, device, name), decide->space->name);
}

/* True if a device has the given rights by a decision of this author. Nothing records whether that
 * decision was delivered, so its repetition must make sure. */
static bool decide_repeats(struct decide *decide, const uint8_t device[32],
                           const struct decide_spec *spec)
{
    struct msy_access access;
    uint8_t by[32];
    uint64_t at_ms = 0;
    msy_perms_why(decide->perms, device, &access);
    return access.why == (spec->out ? MSY_ACCESS_REMOVED : MSY_ACCESS_DECIDED) &&
           access.actions == spec->actions && access.signer == spec->signer &&
           (spec->out || msy_perms_now(decide->perms, device).level == spec->level) &&
           msy_access_author(decide->txn, msy_space_in(decide->txn, decide->space->number),
                             access.decision_lsn, by, &at_ms) == MESHSYNC_OK &&
           memcmp(by, decide->author, sizeof by) == 0;
}

static meshsync_status decide_grant(struct decide *decide, const struct decide_call *call)
{
    struct decide_spec spec = call->spec;
    const meshsync_status status =
        spec.signer ? decide_signer(decide, call->granted, &spec) : MESHSYNC_OK;
    /* The device may have joined elsewhere with more rights. */
    decide->restricts = decide_find(decide, call->granted) == NULL && spec.key_name == NULL &&
                        spec.actions != MSY_ACTIONS_ALL;
    decide->takes = decide_repeats(decide, call->granted, &spec);
    return status == MESHSYNC_OK ? decide_for_keys(decide, call->granted, NULL, &spec) : status;
}

static meshsync_status decide_revoke(struct decide *decide, const struct decide_call *call)
{
    const uint8_t *device = call->revoked;
    const uint32_t what = call->flags & (MESHSYNC_REVOKE_INVITED | MESHSYNC_REVOKE_STOLEN);
    /* Any reader can admit further devices of its own. */
    const bool with_invited =
        (what & MESHSYNC_REVOKE_INVITED) != 0 || msy_perms_read_key(decide->perms, device) != 0;
    const struct decide_spec out = {.out = true,
                                    .stolen = (what & MESHSYNC_REVOKE_STOLEN) != 0,
                                    .level = MSY_RULES_LEVEL_OTHERS};
    char name[DECIDE_LABEL_BYTES];
    struct decide_device *found = decide_find(decide, device);
    meshsync_status status = MESHSYNC_OK;
    decide->is_made = what == MESHSYNC_REVOKE_DEVICE && decide_repeats(decide, device, &out);
    if (decide->is_made) {
        return MESHSYNC_OK;
    }
    if (found == NULL ||
        (!msy_perms_now(decide->perms, device).member && what == MESHSYNC_REVOKE_DEVICE)) {
        return msy_fail(decide->error, MESHSYNC_E_NOT_FOUND, "there is no member %s in \"%s\"%s",
                        decide_name(decide, device, name), decide->space->name,
                        found == NULL ? ": to keep out a device that this node has not seen, grant "
                                        "it a role and then revoke it"
                                      : "");
    }
    if (with_invited) {
        status = msy_guests_find(decide->perms, decide->txn,
                                 msy_space_in(decide->txn, decide->space->number),
                                 MSY_GUESTS_DEPENDENT, device);
    }
    for (uint32_t i = 0; with_invited && i < decide->devices_count; i++) {
        decide->devices[i].loses_invite =
            msy_guests_has(decide->perms, MSY_GUESTS_DEPENDENT, decide->devices[i].id);
    }
    found->loses_invite = true;
    for (uint32_t i = 0; i < decide->devices_count && status == MESHSYNC_OK; i++) {
        if (decide->devices[i].loses_invite && !decide->devices[i].decided) {
            status = decide_for_keys(decide, decide->devices[i].id, decide->author, &out);
        }
    }
    return status;
}

/* True if one change has given a device its rights, and revoked `old`. */
static bool decide_is_heir(struct decide *decide, const uint8_t device[32], const uint8_t old[32])
{
    struct msy_access granted, revoked;
    msy_perms_why(decide->perms, device, &granted);
    msy_perms_why(decide->perms, old, &revoked);
    return granted.why == MSY_ACCESS_DECIDED && granted.decision_lsn == revoked.decision_lsn;
}

static meshsync_status decide_replace(struct decide *decide, const struct decide_call *call)
{
    const uint8_t *from = call->revoked;
    const struct decide_spec out = {.out = true, .level = MSY_RULES_LEVEL_OTHERS};
    const struct msy_rules_answer now = msy_perms_now(decide->perms, from);
    const struct decide_spec spec = {.actions = now.actions & msy_guests_limit(decide->perms, from),
                                     .signer = now.signer,
                                     .level = now.level,
                                     .label = call->spec.label};
    char name[DECIDE_LABEL_BYTES];
    decide->is_made =
        decide_repeats(decide, from, &out) && decide_is_heir(decide, call->granted, from);
    if (decide->is_made) {
        return MESHSYNC_OK;
    }
    if (!now.member || memcmp(from, call->granted, 32) == 0) {
        return msy_fail(decide->error, now.member ? MESHSYNC_E_INVALID : MESHSYNC_E_NOT_FOUND,
                        now.member ? "%s cannot replace itself" : "there is no member %s in \"%s\"",
                        decide_name(decide, from, name), decide->space->name);
    }
    if (msy_perms_read_key(decide->perms, from) != 0) {
        return decide_refuse_key(decide, from);
    }
    const meshsync_status status = decide_check_and_put(decide, call->granted, &spec);
    return status == MESHSYNC_OK ? decide_for_keys(decide, from, call->granted, &out) : status;
}

meshsync_status msy_decide_grant(meshsync_space *space, const meshsync_grant *grant, bool *takes,
                                 meshsync_error *error)
{
    struct decide_call call = {
        .space = space,
        .build = decide_grant,
        .flags = (uint32_t)grant->flags,
        .granted = grant->device,
        .spec = {.actions = (uint32_t)grant->rights & MSY_ACTIONS_ALL,
                 .label = grant->label,
                 .signer = (grant->rights & MESHSYNC_ACTION_SIGN) != 0,
                 .level = grant->level == 0 ? MSY_RULES_LEVEL_OTHERS : (uint32_t)grant->level}};
    const meshsync_status status = decide_run(&call, error);
    *takes = call.takes;
    return status;
}

meshsync_status msy_decide_key(meshsync_space *space, const uint8_t device[32], const char *name,
                               uint32_t actions, uint32_t flags, meshsync_error *error)
{
    struct decide_call call = {
        .space = space,
        .build = decide_grant,
        .flags = flags,
        .granted = device,
        .spec = {.actions = actions, .level = MSY_RULES_LEVEL_OTHERS, .key_name = name}};
    return decide_run(&call, error);
}

meshsync_status msy_decide_revoke(meshsync_space *space, const uint8_t device[32], uint32_t flags,
                                  meshsync_error *error)
{
    struct decide_call call = {
        .space = space, .build = decide_revoke, .flags = flags, .revoked = device};
    return decide_run(&call, error);
}

meshsync_status msy_decide_next_ticket(meshsync_space *space, const uint8_t device[32],
                                       uint32_t flags, uint8_t id[32], meshsync_error *error)
{
    struct decide_call call = {
        .space = space, .build = decide_revoke, .flags = flags, .revoked = device};
    struct decide decide;
    meshsync_status status = decide_build(&decide, &call, error);
    status = status == MESHSYNC_OK ? decide_next_ticket(&decide, &call, id, NULL) : status;
    decide_fini(&decide);
    return status == MESHSYNC_E_END ? msy_fail(error, status, "no further ticket") : status;
}

meshsync_status msy_decide_replace(meshsync_space *space, const uint8_t from[32],
                                   const uint8_t to[32], const char *label, uint32_t flags,
                                   meshsync_error *error)
{
    struct decide_call call = {.space = space,
                               .build = decide_replace,
                               .flags = flags,
                               .granted = to,
                               .revoked = from,
                               .spec = {.label = label}};
    return decide_run(&call, error);
}

/* Builds a change, to be signed by the recovery key, that makes this node an administrator. */
static meshsync_status decide_recover(struct decide *decide, const struct decide_call *call)
{
    const struct decide_spec out = {.out = true, .level = MSY_RULES_LEVEL_OTHERS};
    if (decide->level != 0 && msy_perms_label(decide->perms)[0] != 0 &&
        !msy_perms_now(decide->perms, decide->space->node->id).member) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "this device cannot confirm the recovery key of \"%s\": use the key on a "
                        "device that has the label %s",
                        decide->space->name, msy_perms_label(decide->perms));
    }
    if (decide->level != 0) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED, "this is not the recovery key of \"%s\"",
                        decide->space->name);
    }
    const meshsync_status status = decide_check_and_put(decide, call->granted, &call->spec);
    return status == MESHSYNC_OK && call->revoked != NULL
               ? decide_for_keys(decide, call->revoked, call->granted, &out)
               : status;
}

meshsync_status msy_decide_recover(meshsync_space *space, const char *key, const uint8_t *instead,
                                   const char *label, uint32_t flags, meshsync_error *error)
{
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    uint8_t author[MSY_SIGN_PUBLIC_BYTES];
    meshsync_status status = msy_recovery_read(key, seed, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_sign_public(author, seed);
    struct decide_call call = {
        .space = space,
        .build = decide_recover,
        .flags = flags,
        .granted = space->node->id,
        .revoked = instead,
        .spec = {.actions = MSY_ACTIONS_ALL, .level = MSY_DECISION_LEVEL_FOUNDER, .label = label},
        .seed = seed,
        .author = author};
    status = decide_run(&call, error);
    msy_wipe(seed, sizeof seed);
    return status;
}

meshsync_status msy_decide_next_key(meshsync_space *space, const uint8_t device[32],
                                    uint8_t other[32], meshsync_error *error)
{
    struct decide decide;
    meshsync_status status = decide_init(&decide, space, NULL, error);
    if (status == MESHSYNC_OK) {
        const struct msy_key_source keys = {decide.txn, msy_space_in(decide.txn, space->number),
                                            decide.perms};
        status = msy_keys_next_other(&keys, device, other);
        if (status != MESHSYNC_OK) {
            status = status == MESHSYNC_E_END
                         ? msy_fail(error, status, "the device has no further key")
                         : decide_unreadable(&decide, status);
        }
    }
    decide_fini(&decide);
    return status;
}

meshsync_status msy_decide_next_dependent(meshsync_space *space, const uint8_t device[32],
                                          uint8_t invited[32], meshsync_error *error)
{
    struct decide decide;
    struct msy_perms *perms = NULL;
    const uint8_t *next = NULL;
    meshsync_status status = decide_open(&decide, space, error);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_borrow_perms(space->node, decide.txn,
                                         msy_space_in(decide.txn, space->number), &perms);
        if (status == MESHSYNC_OK && perms != NULL) {
            status = msy_guests_find(perms, decide.txn, msy_space_in(decide.txn, space->number),
                                     MSY_GUESTS_DEPENDENT, device);
            next = msy_guests_next(perms, MSY_GUESTS_DEPENDENT, invited);
        }
        if (status == MESHSYNC_OK && next != NULL) {
            memcpy(invited, next, 32);
        }
        msy_spaces_return_perms(space->node);
    }
    decide_fini(&decide);
    return status == MESHSYNC_OK && next == NULL ? MESHSYNC_E_END : status;
}
