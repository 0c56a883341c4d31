/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the space that a key object describes, and reads its log with the recovery key. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"
#include "node/grant_revoke.h"
#include "node/space_create_join_leave.h"
#include "secure/recovery_key.h"
#include "storage/backend.h"
#include "storage/key_objects.h"
#include "storage/key_rules.h"
#include "storage/session.h"
#include "storage/spare.h"

struct recovery {
    const char *name, *url, *key, *label;
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    struct msy_ticket ticket;
    struct msy_storage_place place;
};

static meshsync_status recovery_join(meshsync_node *node, struct recovery *own,
                                     meshsync_space **space, meshsync_error *error)
{
    char *url = own->place.local_url;
    meshsync_cold_tier backend = {.size = sizeof backend};
    meshsync_status status = msy_recovery_read(own->key, own->seed, error);
    status = status == MESHSYNC_OK ? msy_storage_url(own->url, url, error) : status;
    status = status == MESHSYNC_OK ? msy_backend_get(node, url, &backend, error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_keys_find_space(&node->alloc, &backend, own->seed, &own->ticket, error);
    }
    if (status != MESHSYNC_OK ||
        (msy_spaces_by_name(node, own->name, space, NULL) == MESHSYNC_OK &&
         memcmp((*space)->id, own->ticket.space, sizeof own->ticket.space) == 0)) {
        return status;
    }
    (void)snprintf(own->ticket.name, sizeof own->ticket.name, "%s", own->name);
    own->ticket.is_read_key = true; /* Others would refuse a member record without an invitation. */
    return msy_admin_join_key(node, &own->ticket, space, error);
}

/* Without a rule, the node would count as the holder of all versions of a pushed path. */
static meshsync_status recovery_leave_files(meshsync_space *handle, meshsync_error *error)
{
    static const meshsync_content_rule ask = {.size = sizeof ask, .want = MESHSYNC_WANT_ASK};
    meshsync_collection_info versions = {.size = sizeof versions};
    meshsync_content_rule rule = {.size = sizeof rule};
    return meshsync_collection_find(handle, MSY_VERSIONS_COLLECTION, &versions, NULL) ==
                       MESHSYNC_OK &&
                   meshsync_content_rule_at(handle, 0, &rule, NULL) == MESHSYNC_E_END
               ? meshsync_content_set_rules(handle, &ask, 1, error)
               : MESHSYNC_OK;
}

/* The space has refused a key that opens a key object. Restates that error if the log lacks changes
 * which the object's writer had, since the record of the key is then among them. */
static meshsync_status recovery_explain(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    bool has = true;
    meshsync_status status = msy_relay_view_open(&state->view, error);
    for (struct msy_grant_cursor at = {0};
         status == MESHSYNC_OK && has && msy_grant_next(&state->ledger.grants, &at);) {
        status =
            at.known->is_opened != 0 ? msy_keys_has_causes(storage, &at.manifest, &has) : status;
    }
    msy_relay_view_close(&state->view);
    if (status != MESHSYNC_OK || has) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_REFUSED;
    }
    return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                    "the key fits, but the storage has lost its log; restore the objects of log/ "
                    "from a backup, or let a member push or sync");
}

/* The node has joined the space, which would otherwise look empty and sound. */
static void recovery_keep_url(const struct msy_storage *storage)
{
    struct {
        uint8_t no_ticket[32];
        char url[sizeof storage->url];
    } row = {.no_ticket = {0}};
    const size_t len = msy_backend_shared_len(storage->url);
    memcpy(row.url, storage->url, len);
    (void)msy_storage_put_row(storage->space, MSY_STORAGE_ROW_TICKET,
                              msy_bytes(&row, sizeof row.no_ticket + len), NULL);
}

static meshsync_status recovery_take_over(struct msy_storage *storage, struct recovery *own,
                                          meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    state->recovery_seed = own->seed;
    bool has_restored = false;
    meshsync_status status = msy_spares_restore(storage, &has_restored, error);
    status = status == MESHSYNC_OK ? msy_storage_read(storage, error) : status;
    /* The log is complete, but does not admit this device yet. */
    if (status == MESHSYNC_E_REFUSED && state->has_read && state->unusable.status == MESHSYNC_OK) {
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_decide_recover(storage->space, own->key, NULL, own->label, 0, error);
        status = status == MESHSYNC_E_REFUSED ? recovery_explain(storage, error) : status;
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        recovery_keep_url(storage);
    }
    if (status == MESHSYNC_OK) {
        status = recovery_leave_files((meshsync_space *)storage->space->handle, error);
    }
    status = status == MESHSYNC_OK ? msy_storage_find(storage->space, &own->place, error) : status;
    if (status == MESHSYNC_OK) { /* The disk may have another mount point here. */
        memcpy(own->place.local_url, storage->url, sizeof storage->url);
        status = msy_storage_put_row(storage->space, MSY_STORAGE_ROW_LOCATION,
                                     msy_bytes(&own->place, sizeof own->place), error);
    }
    status = status == MESHSYNC_OK ? msy_storage_read(storage, error) : status;
    status = status == MESHSYNC_OK ? msy_storage_write(storage, error) : status;
    return status == MESHSYNC_OK ? msy_spares_renew(storage, error) : status;
}

meshsync_status meshsync_storage_recover(meshsync_node *node, const char *name, const char *url,
                                         const char *key, const char *label, meshsync_error *error)
{
    struct msy_storage *storage = NULL;
    meshsync_space *space = NULL;
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_name(name, "space name", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(url, "url", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(key, "key", error) : status;
    status =
        status == MESHSYNC_OK && label != NULL ? msy_check_name(label, "label", error) : status;
    status = status == MESHSYNC_OK ? msy_node_may_write(node, error) : status;
    status = status == MESHSYNC_OK ? msy_node_may_wait(node, false, error) : status;
    if (status == MESHSYNC_OK && node->client != NULL) {
        status =
            msy_fail(error, MESHSYNC_E_BUSY, "another program has the node open; stop it first");
    }
    status = status == MESHSYNC_OK ? msy_check_enter(node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct recovery *own = msy_new(&node->alloc, sizeof *own);
    if (own == NULL) {
        msy_progress_leave(&node->progress);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    struct msy_thread_guard guard;
    meshsync_error inner = {.status = MESHSYNC_OK};
    own->name = name;
    own->url = url;
    own->key = key;
    own->label = label;
    msy_thread_guard_files(&guard);
    status = recovery_join(node, own, &space, &inner);
    if (status == MESHSYNC_OK) {
        status = msy_storage_open_at(space, own->place.local_url, NULL, &storage, &inner);
    }
    status = storage != NULL ? recovery_take_over(storage, own, &inner) : status;
    msy_storage_close(storage);
    msy_thread_unguard(&guard);
    msy_wipe(own, sizeof *own);
    msy_free(&node->alloc, own, sizeof *own);
    msy_progress_leave(&node->progress);
    return msy_check_forward(status, &inner, "storage", error);
}
