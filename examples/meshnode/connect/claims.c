/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a source out of the collections of others. A claim names the source that created a
 * collection. Where that does not decide, the lineage of the live values does, which compaction
 * keeps. */
#include "connect/claims.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "doctor/findings.h"
#include "ml/rules.h"

enum {
    CLAIMS_KEY_BYTES = MESHSYNC_NAME_BYTES_MAX + 16,
    CLAIMS_CHANGES_MAX = 1 << 16 /* The cache then starts again. */
};

/* Keeps two sources of this node from claiming one name. */
static pthread_mutex_t claims_lock = PTHREAD_MUTEX_INITIALIZER;

static bool claims_have(struct claims *claims, bool memory)
{
    if (!memory) {
        *claims->error = (struct row_error){MESHSYNC_E_NO_MEMORY, "out of memory"};
    }
    return memory;
}

/* Treats an absence as success. */
static bool claims_check(struct claims *claims, meshsync_status status, const meshsync_error *error)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END ||
           row_check(claims->error, status, error);
}

static meshsync_status claims_snapshot(const struct claims *claims, meshsync_snapshot **snapshot,
                                       meshsync_error *error)
{
    const meshsync_status status =
        meshsync_snapshot_open(claims->connector->space, snapshot, error);
    return status == MESHSYNC_OK
               ? meshsync_snapshot_use_rules(*snapshot, MESHSYNC_RULES_IGNORE, error)
               : status;
}

bool claims_get(struct claims *claims, const char *key, json_t **json)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    meshsync_snapshot *snapshot = NULL;
    meshsync_error error;
    meshsync_entry entry;
    meshsync_status status = claims_snapshot(claims, &snapshot, &error);
    if (status == MESHSYNC_OK) {
        status =
            meshsync_get(snapshot, CLAIMS_COLLECTION, &(meshsync_path){&part, 1}, &entry, &error);
    }
    *json = status == MESHSYNC_OK
                ? json_loadb((const char *)entry.value.bytes.data, entry.value.bytes.len, 0, NULL)
                : NULL;
    meshsync_snapshot_close(snapshot);
    return claims_check(claims, status, &error);
}

static meshsync_status claims_commit(meshsync_space *space, const char *key, const char *text,
                                     meshsync_error *error)
{
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_value value = meshsync_value_json(text);
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_collection_ensure(space, CLAIMS_COLLECTION, MESHSYNC_REGISTER,
                                                        MESHSYNC_VIEW_LWW, NULL, 0, error);
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, error) : status;
    status = status == MESHSYNC_OK ? meshsync_txn_set_ttl(txn, MESHSYNC_TTL_NONE, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, CLAIMS_COLLECTION, &(meshsync_path){&part, 1}, &value, NULL,
                                  error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

static bool claims_put(struct claims *claims, const char *key, const json_t *json)
{
    meshsync_error error;
    char *text = json_dumps(json, JSON_COMPACT);
    const bool good =
        claims_have(claims, text != NULL) &&
        (claims->dry ||
         row_check(claims->error, claims_commit(claims->connector->space, key, text, &error),
                   &error));
    free(text);
    return good;
}

bool claims_save(struct claims *claims)
{
    return claims_put(claims, claims->connector->settings->label, claims->record);
}

void claims_fini(struct claims *claims)
{
    json_decref(claims->record);
    json_decref(claims->admitted);
    free(claims->changes.slots);
}

/* ---- Who wrote the data ---- */

static bool claims_made(const struct claims *claims, const meshsync_history_change *change)
{
    return change->lineage != NULL && change->lineage->job != NULL &&
           strcmp(change->lineage->job, claims->connector->settings->label) == 0;
}

/* Finds out whether this source made a change of the key: the last one if `lsn` is 0. */
static meshsync_status claims_wrote(struct claims *claims, const char *name, meshsync_bytes key,
                                    uint64_t lsn, bool *own, meshsync_error *error)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    bool before = false;
    *own = lsn != 0 && hash_set_has(&claims->changes, 2 * lsn + 1);
    if (*own || (lsn != 0 && hash_set_has(&claims->changes, 2 * lsn))) {
        return MESHSYNC_OK;
    }
    meshsync_status status = meshsync_history_open(claims->connector->space, name,
                                                   &(meshsync_path){&key, 1}, &history, error);
    while (status == MESHSYNC_OK && (change.lsn == 0 || (lsn != 0 && change.lsn != lsn))) {
        status = meshsync_history_next(history, &change, error);
    }
    *own = status == MESHSYNC_OK && claims_made(claims, &change);
    meshsync_history_close(history);
    if (claims->changes.count >= CLAIMS_CHANGES_MAX) {
        free(claims->changes.slots);
        claims->changes = (struct hash_set){.count = 0};
    }
    if (status == MESHSYNC_OK && lsn != 0) {
        (void)hash_set_add(&claims->changes, 2 * lsn + *own, &before); /* Only a cache. */
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Sets *own unless the key has a value from another writer. */
static meshsync_status claims_key_is_own(struct claims *claims, meshsync_snapshot *snapshot,
                                         const char *name, meshsync_bytes key, bool *own,
                                         meshsync_error *error)
{
    meshsync_entry entry;
    meshsync_sibling sibling;
    meshsync_status status = meshsync_get(snapshot, name, &(meshsync_path){&key, 1}, &entry, error);
    *own = true;
    if (status == MESHSYNC_OK && entry.kind != 0) {
        return claims_wrote(claims, name, key, 0, own, error);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && *own && i < entry.siblings_count; i++) {
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        status = status == MESHSYNC_OK ? claims_wrote(claims, name, key, sibling.lsn, own, error)
                                       : status;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

struct claims_writers {
    bool own, others;
};

/* Reads the keys up to the first that is this source's, if `own`, or else another writer's. */
static bool claims_search(struct claims *claims, const char *name, bool own,
                          struct claims_writers *found)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_error error;
    meshsync_status status = claims_snapshot(claims, &snapshot, &error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(snapshot, &error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_scan_open(snapshot, name, NULL, &scan, &error) : status;
    *found = (struct claims_writers){false, false};
    for (bool is_own = !own; status == MESHSYNC_OK && is_own != own;) {
        meshsync_entry entry;
        size_t count = 0;
        meshsync_snapshot_release(snapshot);
        status = meshsync_scan_take(scan, &entry, 1, &count, &error);
        if (status == MESHSYNC_OK) {
            status = claims_key_is_own(claims, snapshot, name, entry.key, &is_own, &error);
            *(is_own ? &found->own : &found->others) = true;
        }
    }
    meshsync_snapshot_close(snapshot);
    return claims_check(claims, status, &error);
}

/* ---- Claims ---- */

/* In a `shared` collection, the source may write, but not replace the data of others. */
static json_t *claim_new(const struct claims *claims, const meshsync_collection_info *info,
                         bool shared)
{
    return json_pack("{s:s,s:I,s:b}", "source", claims->connector->settings->label, "drops",
                     (json_int_t)info->drops, "shared", shared);
}

/* A drop ends a claim. */
static bool claim_applies(const json_t *claim, const meshsync_collection_info *info)
{
    const json_t *drops = json_object_get(claim, "drops");
    return json_is_integer(drops) && (uint64_t)json_integer_value(drops) == info->drops;
}

static bool claims_list_written(struct claims *claims, json_t *written)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_error error;
    bool good = true;
    meshsync_status status =
        meshsync_history_open(claims->connector->space, NULL, NULL, &history, &error);
    while (good && status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, &error)) == MESHSYNC_OK) {
        for (size_t i = 0; good && i < change.collections_count && claims_made(claims, &change);
             i++) {
            good = json_put(written, change.collections[i], json_true());
        }
    }
    meshsync_history_close(history);
    return claims_have(claims, good) && claims_check(claims, status, &error);
}

/* An empty collection leaves no trace of the source that declared it, so it counts as shared. */
static bool claims_inherit(struct claims *claims, json_t *kept)
{
    json_t *written = json_object();
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    meshsync_status status = MESHSYNC_OK;
    bool good = claims_list_written(claims, written);
    for (uint32_t i = 0; good && (status = meshsync_collection_at(claims->connector->space, i,
                                                                  &info, &error)) == MESHSYNC_OK;
         i++) {
        struct claims_writers found = {json_object_get(written, info.name) != NULL,
                                       info.entries > 0};
        good = !found.own || info.drops == 0 || claims_search(claims, info.name, true, &found);
        if (good && (found.own || !found.others)) {
            good = claims_have(claims,
                               json_put(kept, info.name, claim_new(claims, &info, !found.own)));
        }
    }
    json_decref(written);
    return good && claims_check(claims, status, &error);
}

bool claims_load(struct claims *claims, bool has_run)
{
    json_decref(claims->record);
    if (!claims_get(claims, claims->connector->settings->label, &claims->record)) {
        return false;
    }
    if (json_unpack(claims->record, "{s:{},s:{},s:{}}", "kept", "contested", "paused") != 0) {
        json_decref(claims->record);
        claims->record = json_pack("{s:{},s:{},s:{}}", "kept", "contested", "paused");
        if ((has_run && !claims_inherit(claims, json_object_get(claims->record, "kept"))) ||
            !claims_save(claims)) {
            return false;
        }
    }
    claims->paused = json_object_get(claims->record, "paused");
    claims->admitted = json_object();
    return claims_have(claims, claims->admitted != NULL);
}

static bool claims_refuse(struct claims *claims, const char *name, const char *why, const char *who)
{
    claims->error->status = MESHSYNC_E_REFUSED;
    (void)snprintf(claims->error->message, sizeof claims->error->message,
                   CLAIMS_REFUSAL "\"%s\", %s%.*s", name, why, (int)strcspn(who, "\""), who);
    return false;
}

static bool claims_is_given(const struct claims *claims, const char *name, enum claims_use use)
{
    const struct connector_settings *settings = claims->connector->settings;
    const struct connector_settings *sink = settings->twin;
    return settings_list_has(&settings->owns, name) || settings_list_has(&settings->owns, "*") ||
           (sink != NULL && use != CLAIMS_REPLACE && !claims->refills &&
            (sink->all_collections || settings_list_has(&sink->collections, name)));
}

bool claims_is_contested(const struct claims *claims, const char *name)
{
    return json_object_get(json_object_get(claims->record, "contested"), name) != NULL &&
           !claims_is_given(claims, name, CLAIMS_WRITE);
}

bool claims_admit_key(struct claims *claims, const char *name, meshsync_bytes key)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_error error;
    bool own = true;
    meshsync_status status = claims_snapshot(claims, &snapshot, &error);
    status = status == MESHSYNC_OK ? claims_key_is_own(claims, snapshot, name, key, &own, &error)
                                   : status;
    meshsync_snapshot_close(snapshot);
    return claims_check(claims, status, &error) &&
           (own ||
            claims_refuse(claims, name, "which another node has created and written too", ""));
}

/* The next change of the definition hides that it was concurrent, so the record remembers that. */
static bool claims_contest(struct claims *claims, const char *name)
{
    json_t *contested = json_object_get(claims->record, "contested");
    const bool good =
        json_object_get(contested, name) != NULL ||
        (claims_have(claims, json_put(contested, name, json_true())) && claims_save(claims));
    if (!good) {
        (void)json_object_del(contested, name);
    }
    return good;
}

/* Decides about an existing collection that was not given. Sets *adopt if it needs a claim. */
static bool claims_decide(struct claims *claims, const meshsync_collection_info *info,
                          const json_t *claim, enum claims_use use, bool *adopt)
{
    const char *name = info->name;
    const json_t *kept = json_object_get(json_object_get(claims->record, "kept"), name);
    struct claims_writers found = {false, false};
    if (claim_applies(kept, info) &&
        (!claim_applies(claim, info) || json_is_false(json_object_get(kept, "shared")))) {
        claim = kept;
    }
    *adopt = !claim_applies(claim, info);
    if (!*adopt && strcmp(json_text_at(claim, "source"), claims->connector->settings->label) != 0) {
        return claims_refuse(claims, name, "which belongs to ", json_text_at(claim, "source"));
    }
    const bool shared = *adopt || !json_is_false(json_object_get(claim, "shared"));
    if (!shared && claim != kept && info->definitions > 1 && !claims_contest(claims, name)) {
        return false;
    }
    const bool doubtful = shared || info->definitions > 1 || claims_is_contested(claims, name);
    const bool replaces = use == CLAIMS_REPLACE || claims->refills;
    if ((*adopt || (doubtful && use == CLAIMS_REPLACE)) &&
        !claims_search(claims, name, false, &found)) {
        return false;
    }
    /* Users prepare empty collections for the messages of a source. */
    return found.others ? claims_refuse(claims, name, "which holds data from other writers", "")
                        : !*adopt || found.own || !replaces ||
                              claims_refuse(claims, name, "which someone else has created", "");
}

static bool claims_examine(struct claims *claims, const char *name,
                           const meshsync_collection_info *info, enum claims_use use)
{
    const bool exists = info->type != 0;
    char key[CLAIMS_KEY_BYTES];
    json_t *claim = NULL;
    bool stake = !exists;
    (void)snprintf(key, sizeof key, "collection/%s", name);
    bool good =
        claims_get(claims, key, &claim) && (!exists || claims_is_given(claims, name, use) ||
                                            claims_decide(claims, info, claim, use, &stake));
    /* A source that was only given a collection must not take it from one that is creating it. */
    if (good && stake && !(claim_applies(claim, info) && claims_is_given(claims, name, use))) {
        json_t *own = claim_new(claims, info, exists);
        good = json_equal(own, claim) != 0 || claims_put(claims, key, own);
        json_decref(own);
    }
    json_decref(claim);
    return good;
}

static bool claims_find(struct claims *claims, const char *name, meshsync_collection_info *info)
{
    meshsync_error error;
    *info = (meshsync_collection_info){.size = sizeof *info};
    return claims_check(
        claims, meshsync_collection_find(claims->connector->space, name, info, &error), &error);
}

/* Returns a number that changes when the collection is created again, here or on another node. */
static json_int_t claims_definition(const meshsync_collection_info *info)
{
    return info->type == 0
               ? -1
               : (json_int_t)(info->drops % INT32_MAX) * 2 + (info->definitions > 1) + 1;
}

bool claims_admit(struct claims *claims, const char *name, enum claims_use use)
{
    meshsync_collection_info info;
    if (!claims_find(claims, name, &info)) {
        return false;
    }
    if (info.type == 0 ? use == CLAIMS_DELETE
                       : use != CLAIMS_REPLACE &&
                             json_integer_value(json_object_get(claims->admitted, name)) ==
                                 claims_definition(&info)) {
        return true;
    }
    (void)pthread_mutex_lock(&claims_lock);
    const bool good = claims_find(claims, name, &info) && claims_examine(claims, name, &info, use);
    (void)pthread_mutex_unlock(&claims_lock);
    return good && claims_have(claims, json_put(claims->admitted, name,
                                                json_integer(claims_definition(&info))));
}
