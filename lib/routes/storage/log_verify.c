/* SPDX-License-Identifier: Apache-2.0 */
/* A visit tolerates damage to objects that this node has already applied, because it replaces them.
 * A verification reports that damage, since a new node would fail on it. */
#include "storage/log_verify.h"

#include "bucket/bucket.h"
#include "secure/crypto.h"
#include "storage/key_supply.h"
#include "storage/log_summary.h"
#include "storage/session.h"
#include "storage/spare.h"

#define VERIFY_KEYS "keys/"
enum { VERIFY_KEY_ID_BYTES = 16, VERIFY_KEY_BYTES_MAX = 64 << 20 };

struct verify_key {
    char name[sizeof VERIFY_KEYS + (size_t)2 * VERIFY_KEY_ID_BYTES];
    uint8_t id[VERIFY_KEY_ID_BYTES];
    uint64_t bytes;
};

static meshsync_status verify_fail(const char *name, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                    "the storage's object %s is damaged; start a repair of the storage on an "
                    "up-to-date member",
                    name);
}

static meshsync_status verify_listed_key(void *list, const char *name, uint64_t bytes)
{
    struct verify_key key = {.bytes = bytes < VERIFY_KEY_BYTES_MAX ? bytes : VERIFY_KEY_BYTES_MAX};
    if ((bytes & MSY_BUCKET_ARCHIVED) != 0 || strlen(name) != sizeof key.name - 1 ||
        !msy_name_unhex(name + strlen(VERIFY_KEYS), key.id, sizeof key.id)) {
        return MESHSYNC_OK;
    }
    memcpy(key.name, name, sizeof key.name);
    return msy_buf_append(list, &key, sizeof key);
}

/* The name of a key object is its hash, so even those for other devices can be checked. */
static meshsync_status verify_keys(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_buf list;
    msy_buf_init(&list, storage->alloc, VERIFY_KEY_BYTES_MAX);
    struct msy_buf object = list;
    meshsync_status status =
        msy_bucket_list_marked(&storage->backend, VERIFY_KEYS, verify_listed_key, &list, error);
    const struct verify_key *keys = (const void *)list.data;
    for (size_t i = 0; i < list.len / sizeof *keys && status == MESHSYNC_OK; i++) {
        uint8_t id[VERIFY_KEY_ID_BYTES];
        status = msy_storage_get(storage, keys[i].name, 0, (size_t)keys[i].bytes, &object, error);
        const meshsync_bytes bytes = msy_buf_bytes(&object);
        msy_hash(id, sizeof id, &bytes, 1);
        if (status == MESHSYNC_OK && memcmp(id, keys[i].id, sizeof id) != 0) {
            status = verify_fail(keys[i].name, error);
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It was just replaced. */
    }
    msy_buf_fini(&list);
    msy_buf_fini(&object);
    return status == MESHSYNC_OK ? msy_keys_check_supplied(storage, error) : status;
}

/* `before` is what the log held when this node last read it. */
static meshsync_status verify_envelopes(struct msy_storage *storage,
                                        const struct msy_vector *before, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_known_envelope *known = (const void *)state->ledger.envelopes.data;
    uint64_t lacked = 0, lacks = 0;
    for (size_t i = 0; i < state->ledger.envelopes.len / sizeof *known; i++) {
        if ((known[i].flags & MSY_KNOWN_DAMAGED) != 0) {
            char name[MSY_LOG_NAME_BYTES];
            msy_log_name_write(&known[i].name, name);
            return verify_fail(name, error);
        }
    }
    meshsync_status status = msy_relay_view_open(&state->view, error);
    status = status == MESHSYNC_OK ? msy_relay_view_unsent(&state->view, before, &lacked) : status;
    status = status == MESHSYNC_OK
                 ? msy_relay_view_unsent(&state->view, &state->ledger.held.news, &lacks)
                 : status;
    msy_relay_view_close(&state->view);
    return status != MESHSYNC_OK || lacks <= lacked
               ? status
               : msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                          "the storage's log has lost changes; sync on an up-to-date member");
}

meshsync_status msy_storage_log_verify(struct msy_storage *storage, meshsync_error *error)
{
    const uint64_t flags = storage->options.flags;
    struct msy_vector before;
    msy_vector_init(&before, storage->alloc);
    meshsync_status status = msy_vector_copy(&before, &storage->state->ledger.held.news);
    storage->options.flags |= MESHSYNC_STORAGE_REPAIR; /* Without a write, it deletes nothing. */
    status = status == MESHSYNC_OK ? msy_storage_read(storage, error) : status;
    storage->options.flags = flags;
    if (status == MESHSYNC_OK) {
        status = verify_envelopes(storage, &before, error);
        status = status == MESHSYNC_OK ? verify_keys(storage, error) : status;
        status = status == MESHSYNC_OK ? msy_spares_verify(storage, error) : status;
        if (status == MESHSYNC_OK && storage->state->lacks_marker) {
            status = verify_fail("id", error);
        }
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            msy_storage_set_outcome(storage, error);
        }
        status = status == MESHSYNC_OK ? msy_summary_verify(storage, error) : status;
    }
    msy_vector_fini(&before);
    return status;
}
