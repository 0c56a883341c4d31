/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares the objects with their spares. A spare is put first and deleted first, so a lost
 * original looks like a killed put, and a lost spare like a killed deletion. Copying the other
 * object is right in each case: an envelope that comes back only repeats changes, and is replaced
 * like any other, at once if it lacks an erasure.
 */
#include "storage/spare.h"

#include <stdio.h>
#include <stdlib.h>

#include "bucket/bucket.h"
#include "secure/crypto.h"
#include "storage/marker.h"

enum { SPARE_OBJECTS_MAX = 500000 }; /* Both copies of all that a read of a storage accepts. */

#define SPARE_LOG_COMPONENT "packs" /* Commands show its warnings. */

enum spare_copy { SPARE_ORIGINAL, SPARE_SECOND, SPARE_COPIES };

struct spare_pair {
    char name[MSY_LOG_NAME_BYTES]; /* Of the original. */
    bool exists[SPARE_COPIES], is_archived[SPARE_COPIES];
    uint32_t bytes[SPARE_COPIES];
};

struct spare_walk {
    struct msy_storage *storage;
    struct msy_buf pairs, data[SPARE_COPIES];
    bool has_restored;
    bool expects_gaps; /* A missing spare is no reason for a warning. */
    meshsync_error *error;
};

/* ---- Pairs ---- */

static meshsync_status spare_listed(void *pairs, const char *name, uint64_t bytes)
{
    struct spare_pair pair = {.name = ""};
    const enum spare_copy copy =
        msy_spare_original(name, pair.name) ? SPARE_SECOND : SPARE_ORIGINAL;
    if (copy == SPARE_ORIGINAL) {
        if (!msy_spare_may_exist(name)) {
            return MESHSYNC_OK;
        }
        (void)snprintf(pair.name, sizeof pair.name, "%s", name);
    }
    pair.exists[copy] = true;
    pair.is_archived[copy] = (bytes & MSY_BUCKET_ARCHIVED) != 0;
    bytes &= ~MSY_BUCKET_ARCHIVED;
    pair.bytes[copy] = (uint32_t)(bytes <= MSY_LOG_PART_BYTES ? bytes : MSY_LOG_PART_BYTES + 1);
    return msy_buf_append(pairs, &pair, sizeof pair);
}

static int spare_order(const void *a, const void *b)
{
    const struct spare_pair *left = a;
    const struct spare_pair *right = b;
    const int order = strcmp(left->name, right->name);
    return order != 0 ? order : left->exists[SPARE_SECOND] - right->exists[SPARE_SECOND];
}

typedef meshsync_status (*spare_visit_fn)(struct spare_walk *walk, const struct spare_pair *pair);

/* Key objects come first, like in an upload. An object that vanishes meanwhile was replaced. */
static meshsync_status spare_visit_all(struct spare_walk *walk, spare_visit_fn visit)
{
    static const char *const prefixes[] = {MSY_SPARES, "log/", "keys/"};
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&walk->pairs, walk->storage->alloc, SPARE_OBJECTS_MAX * sizeof(struct spare_pair));
    msy_buf_init(&walk->data[SPARE_ORIGINAL], walk->storage->alloc, (size_t)2 * MSY_LOG_PART_BYTES);
    walk->data[SPARE_SECOND] = walk->data[SPARE_ORIGINAL];
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes && status == MESHSYNC_OK; i++) {
        status = msy_bucket_list_marked(&walk->storage->backend, prefixes[i], spare_listed,
                                        &walk->pairs, walk->error);
    }
    struct spare_pair *all = (void *)walk->pairs.data;
    const size_t count = walk->pairs.len / sizeof *all;
    if (count > 0) {
        qsort(all, count, sizeof *all, spare_order);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (i + 1 < count && strcmp(all[i].name, all[i + 1].name) == 0) {
            all[i + 1].exists[SPARE_ORIGINAL] = all[i].exists[SPARE_ORIGINAL];
            all[i + 1].is_archived[SPARE_ORIGINAL] = all[i].is_archived[SPARE_ORIGINAL];
            all[i + 1].bytes[SPARE_ORIGINAL] = all[i].bytes[SPARE_ORIGINAL];
        } else if ((status = visit(walk, &all[i])) == MESHSYNC_E_NOT_FOUND) {
            msy_error_clear(walk->error);
            status = MESHSYNC_OK;
        }
    }
    msy_buf_fini(&walk->data[SPARE_SECOND]);
    msy_buf_fini(&walk->data[SPARE_ORIGINAL]);
    msy_buf_fini(&walk->pairs);
    return status;
}

static const char *spare_name_of(const struct spare_pair *pair, enum spare_copy copy,
                                 char name[MSY_SPARE_NAME_BYTES])
{
    return copy == SPARE_SECOND ? msy_spare_name(pair->name, name) : pair->name;
}

static meshsync_status spare_get(struct spare_walk *walk, const struct spare_pair *pair,
                                 enum spare_copy copy)
{
    char name[MSY_SPARE_NAME_BYTES];
    return msy_storage_get(walk->storage, spare_name_of(pair, copy, name), 0, pair->bytes[copy],
                           &walk->data[copy], walk->error);
}

/* Only a key object can be checked here, since its name is its hash. */
static bool spare_is_damaged(const struct spare_walk *walk, const struct spare_pair *pair,
                             enum spare_copy copy)
{
    const meshsync_bytes bytes = msy_buf_bytes(&walk->data[copy]);
    uint8_t id[MSY_STORAGE_KEY_ID_BYTES], hash[sizeof id];
    if (!msy_spare_key_id(pair->name, id)) {
        return false;
    }
    msy_hash(hash, sizeof hash, &bytes, 1);
    return memcmp(hash, id, sizeof id) != 0;
}

/* Uploads the other copy, which was downloaded, as this one. */
static meshsync_status spare_put(struct spare_walk *walk, const struct spare_pair *pair,
                                 enum spare_copy copy)
{
    char buffer[MSY_SPARE_NAME_BYTES];
    const char *name = spare_name_of(pair, copy, buffer);
    const meshsync_bytes bytes =
        msy_buf_bytes(&walk->data[copy == SPARE_SECOND ? SPARE_ORIGINAL : SPARE_SECOND]);
    const meshsync_status status = msy_storage_put_single(walk->storage, name, bytes, walk->error);
    if (walk->expects_gaps && copy == SPARE_SECOND && !pair->exists[copy]) {
        return status;
    }
    msy_log_write(&walk->storage->space->node->log, MSY_LOG_WARN, SPARE_LOG_COMPONENT,
                  "the storage's object %s was %s, and %s written from its other copy", name,
                  !pair->exists[copy]       ? "missing"
                  : pair->is_archived[copy] ? "archived"
                                            : "damaged",
                  status == MESHSYNC_OK ? "has been" : "could not be");
    return status;
}

/* ---- Restoring ---- */

static meshsync_status spare_restore(struct spare_walk *walk, const struct spare_pair *pair)
{
    if (pair->exists[SPARE_ORIGINAL]) {
        return MESHSYNC_OK;
    }
    meshsync_status status = spare_get(walk, pair, SPARE_SECOND);
    if (status == MESHSYNC_OK && !walk->has_restored) { /* The log may not have been read yet. */
        status = msy_storage_check_id(walk->storage, NULL, walk->error);
    }
    /* A damaged spare is copied too, so that the read reports the loss. */
    status = status == MESHSYNC_OK ? spare_put(walk, pair, SPARE_ORIGINAL) : status;
    walk->has_restored = walk->has_restored || status == MESHSYNC_OK;
    return status;
}

meshsync_status msy_spares_restore(struct msy_storage *storage, bool *has_restored,
                                   meshsync_error *error)
{
    struct spare_walk walk = {.storage = storage, .error = error};
    /* The space may have been upgraded by a change that only a spare still has. */
    const meshsync_status status = spare_visit_all(&walk, spare_restore);
    *has_restored = walk.has_restored;
    return status;
}

/* ---- Renewing and verifying ---- */

/* An envelope that lacks an erasure gets no spare, which could outlast its deletion. */
static bool spare_is_wanted(const struct msy_storage *storage, const struct spare_pair *pair)
{
    struct msy_log_name name;
    if (!pair->exists[SPARE_ORIGINAL] || pair->is_archived[SPARE_ORIGINAL] ||
        !msy_spare_is_kept(storage, pair->name)) {
        return false;
    }
    if (!msy_log_name_read(pair->name, &name)) {
        return true;
    }
    const struct msy_known_envelope *known = msy_list_find(
        &storage->state->ledger.envelopes, sizeof *known, msy_bytes(name.id, sizeof name.id));
    return known != NULL && known->name.is_head != 0 &&
           (known->flags & (MSY_KNOWN_APPLIED | MSY_KNOWN_REPLACED | MSY_KNOWN_DAMAGED)) ==
               MSY_KNOWN_APPLIED &&
           msy_get_be64(known->erasures) >= storage->erasures;
}

static bool spare_is_readable(const struct spare_pair *pair)
{
    return pair->exists[SPARE_SECOND] && !pair->is_archived[SPARE_SECOND];
}

static meshsync_status spare_renew(struct spare_walk *walk, const struct spare_pair *pair)
{
    const bool has_spare = spare_is_readable(pair);
    uint8_t id[MSY_STORAGE_KEY_ID_BYTES];
    if (!spare_is_wanted(walk->storage, pair) || (has_spare && !msy_spare_key_id(pair->name, id))) {
        return MESHSYNC_OK;
    }
    meshsync_status status = spare_get(walk, pair, SPARE_ORIGINAL);
    status = status == MESHSYNC_OK && has_spare ? spare_get(walk, pair, SPARE_SECOND) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool is_original_good = !spare_is_damaged(walk, pair, SPARE_ORIGINAL);
    const bool is_spare_good = has_spare && !spare_is_damaged(walk, pair, SPARE_SECOND);
    return is_original_good == is_spare_good
               ? MESHSYNC_OK
               : spare_put(walk, pair, is_spare_good ? SPARE_ORIGINAL : SPARE_SECOND);
}

meshsync_status msy_spares_renew(struct msy_storage *storage, meshsync_error *error)
{
    struct spare_walk walk = {.storage = storage, .expects_gaps = true, .error = error};
    return msy_spares_are_kept(storage) ? spare_visit_all(&walk, spare_renew) : MESHSYNC_OK;
}

static meshsync_status spare_verify(struct spare_walk *walk, const struct spare_pair *pair)
{
    char name[MSY_SPARE_NAME_BYTES];
    const bool may_write = walk->storage->may_write;
    if (!pair->exists[SPARE_ORIGINAL] && !may_write) { /* A writer has just restored the others. */
        const meshsync_status status = spare_get(walk, pair, SPARE_SECOND);
        return status != MESHSYNC_OK
                   ? status
                   : msy_fail(walk->error, MESHSYNC_E_STORE_CORRUPT,
                              "the storage has only the spare of its object %s; verify or repair "
                              "it on a member that may write",
                              pair->name);
    }
    if (!spare_is_wanted(walk->storage, pair)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = spare_get(walk, pair, SPARE_ORIGINAL);
    if (status == MESHSYNC_OK && !spare_is_readable(pair)) {
        /* Nothing is lost, and a deletion may have been killed, so a warning is enough. */
        if (!may_write) {
            msy_log_write(&walk->storage->space->node->log, MSY_LOG_WARN, SPARE_LOG_COMPONENT,
                          "the storage's object %s has no spare; verify it on a member",
                          pair->name);
        } else if (spare_put(walk, pair, SPARE_SECOND) != MESHSYNC_OK) {
            msy_error_clear(walk->error);
        }
        return msy_storage_poll(walk->storage, walk->error);
    }
    status = status == MESHSYNC_OK ? spare_get(walk, pair, SPARE_SECOND) : status;
    return status != MESHSYNC_OK || msy_bytes_equal(msy_buf_bytes(&walk->data[SPARE_ORIGINAL]),
                                                    msy_buf_bytes(&walk->data[SPARE_SECOND]))
               ? status
               : msy_fail(walk->error, MESHSYNC_E_STORE_CORRUPT,
                          "the storage's object %s is damaged; start a repair of the storage on an "
                          "up-to-date member",
                          msy_spare_name(pair->name, name));
}

meshsync_status msy_spares_verify(struct msy_storage *storage, meshsync_error *error)
{
    struct spare_walk walk = {.storage = storage, .error = error};
    return msy_spares_are_kept(storage) ? spare_visit_all(&walk, spare_verify) : MESHSYNC_OK;
}
