/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a source out of the collections of others. A claim names the source that created a
 * collection. Where that does not decide, the lineage of the live values does, which compaction
 * keeps. A source that sends no snapshot may be a guest in the collection of another such one. */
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
        *claims->error =
            (struct row_error){.status = MESHSYNC_E_NO_MEMORY, .message = "out of memory"};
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
    json_decref(claims->joined);
    free(claims->changes.slots);
}

/* ---- Who wrote the data ---- */

static bool claims_made(const struct claims *claims, const meshsync_history_change *change)
{
    return change->lineage != NULL && change->lineage->job != NULL &&
           strcmp(change->lineage->job, claims->connector->settings->label) == 0;
}

/* The kinds of other writers, as bits. This source is 0. */
enum { CLAIMS_BY_SOURCE = 1, CLAIMS_BY_OTHER = 2 };
enum { CLAIMS_FIRST_KEY = 4 }; /* Makes claims_search() stop after one key. */
#define CLAIMS_LAST_CHANGE 0
#define CLAIMS_ALL_CHANGES UINT64_MAX

static unsigned claims_writer(const struct claims *claims, const meshsync_history_change *change)
{
    const char *job = change->lineage != NULL ? change->lineage->job : NULL;
    if (claims_made(claims, change)) {
        return 0;
    }
    return job != NULL && strncmp(job, "source/", strlen("source/")) == 0 ? CLAIMS_BY_SOURCE
                                                                          : CLAIMS_BY_OTHER;
}

/* Adds the writers of the key's changes that `lsn` selects to *writers. */
static meshsync_status claims_wrote(struct claims *claims, const char *name, meshsync_bytes key,
                                    uint64_t lsn, unsigned *writers, meshsync_error *error)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    const bool cached = lsn != CLAIMS_LAST_CHANGE && lsn != CLAIMS_ALL_CHANGES;
    bool found = false, before = false;
    unsigned writer = 0;
    for (unsigned kind = 0; cached && kind <= CLAIMS_BY_OTHER; kind++) {
        if (hash_set_has(&claims->changes, 4 * lsn + kind)) {
            *writers |= kind;
            return MESHSYNC_OK;
        }
    }
    meshsync_status status = meshsync_history_open(claims->connector->space, name,
                                                   &(meshsync_path){&key, 1}, &history, error);
    while (status == MESHSYNC_OK && (!found || lsn == CLAIMS_ALL_CHANGES)) {
        status = meshsync_history_next(history, &change, error);
        if (status == MESHSYNC_OK && (!cached || change.lsn == lsn)) {
            writer |= claims_writer(claims, &change);
            found = true;
        }
    }
    meshsync_history_close(history);
    *writers |= found ? writer : CLAIMS_BY_SOURCE | CLAIMS_BY_OTHER;
    if (claims->changes.count >= CLAIMS_CHANGES_MAX) {
        free(claims->changes.slots);
        claims->changes = (struct hash_set){.count = 0};
    }
    if (found && cached) {
        (void)hash_set_add(&claims->changes, 4 * lsn + writer, &before); /* Only a cache. */
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

struct claims_key {
    const char *name;
    meshsync_bytes key;
    bool all_parts;   /* Judge by all changes, because the last may have set only a part. */
    unsigned writers; /* The result. It is 0 if the key is this source's, or has no value. */
};

static meshsync_status claims_find_writers(struct claims *claims, meshsync_snapshot *snapshot,
                                           struct claims_key *at, meshsync_error *error)
{
    meshsync_entry entry;
    meshsync_sibling sibling;
    meshsync_status status =
        meshsync_get(snapshot, at->name, &(meshsync_path){&at->key, 1}, &entry, error);
    if (status == MESHSYNC_OK && (entry.kind != 0 || at->all_parts)) {
        return claims_wrote(claims, at->name, at->key,
                            at->all_parts ? CLAIMS_ALL_CHANGES : CLAIMS_LAST_CHANGE, &at->writers,
                            error);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        status = status == MESHSYNC_OK
                     ? claims_wrote(claims, at->name, at->key, sibling.lsn, &at->writers, error)
                     : status;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

struct claims_writers {
    bool own;
    unsigned others;
};

/* Reads the keys up to the first that one of `writers` wrote, or this source if that is 0. */
static bool claims_search(struct claims *claims, const char *name, unsigned writers,
                          struct claims_writers *found)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_error error;
    meshsync_status status = claims_snapshot(claims, &snapshot, &error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(snapshot, &error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_scan_open(snapshot, name, NULL, &scan, &error) : status;
    *found = (struct claims_writers){false, 0};
    while (status == MESHSYNC_OK && (writers != 0 ? (found->others & writers) == 0 : !found->own)) {
        meshsync_entry entry;
        size_t count = 0;
        meshsync_snapshot_release(snapshot);
        status = meshsync_scan_take(scan, &entry, 1, &count, &error);
        if (status == MESHSYNC_OK) {
            struct claims_key at = {.name = name, .key = entry.key};
            status = claims_find_writers(claims, snapshot, &at, &error);
            found->own = found->own || at.writers == 0;
            found->others |= at.writers | (writers & CLAIMS_FIRST_KEY);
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
                                       info.entries > 0 ? CLAIMS_BY_OTHER : 0};
        good = !found.own || info.drops == 0 || claims_search(claims, info.name, 0, &found);
        if (good && (found.own || found.others == 0)) {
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
    claims->joined = json_object();
    return claims_have(claims, claims->admitted != NULL && claims->joined != NULL);
}

static void claims_note_refusal(struct claims *claims, int32_t reason, const char *name)
{
    claims->error->status = MESHSYNC_E_REFUSED;
    claims->error->reason = reason;
    (void)snprintf(claims->refused, sizeof claims->refused, "%s", name);
}

static bool claims_refuse(struct claims *claims, const char *name, const char *why, const char *who)
{
    claims_note_refusal(claims, CLAIMS_FOREIGN, name);
    (void)snprintf(claims->error->message, sizeof claims->error->message,
                   "the source is not the owner of \"%s\", %s%.*s", name, why,
                   (int)strcspn(who, "\""), who);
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

/* Whether another node has created the collection too. */
static bool claims_is_contested(const struct claims *claims, const char *name)
{
    return json_object_get(json_object_get(claims->record, "contested"), name) != NULL &&
           !claims_is_given(claims, name, CLAIMS_WRITE);
}

/* Marks have keys of their own, so that a concurrent claim cannot hide them. */
static const char claims_guests[] = "guests";
static const char claims_replaced[] = "replaced";

/* Sets *mark to NULL unless the collection has the mark. */
static bool claims_get_mark(struct claims *claims, const char *kind,
                            const meshsync_collection_info *info, json_t **mark)
{
    char key[CLAIMS_KEY_BYTES];
    (void)snprintf(key, sizeof key, "%s/%s", kind, info->name);
    const bool good = claims_get(claims, key, mark);
    if (!claim_applies(*mark, info)) {
        json_decref(*mark);
        *mark = NULL;
    }
    return good;
}

static bool claims_has_mark(struct claims *claims, const char *kind,
                            const meshsync_collection_info *info, bool *has)
{
    json_t *mark = NULL;
    const bool good = claims_get_mark(claims, kind, info, &mark);
    *has = mark != NULL;
    json_decref(mark);
    return good;
}

static bool claims_set_mark(struct claims *claims, const char *kind,
                            const meshsync_collection_info *info)
{
    char key[CLAIMS_KEY_BYTES];
    json_t *mark = NULL;
    bool good = claims_get_mark(claims, kind, info, &mark);
    if (good && mark == NULL) {
        (void)snprintf(key, sizeof key, "%s/%s", kind, info->name);
        mark = claim_new(claims, info, kind == claims_guests);
        good = claims_put(claims, key, mark);
    }
    json_decref(mark);
    return good;
}

static bool claims_refuse_marked(struct claims *claims, const char *kind,
                                 const meshsync_collection_info *info, const char *why)
{
    json_t *mark = NULL;
    const bool good =
        claims_get_mark(claims, kind, info, &mark) &&
        (mark == NULL || claims_refuse(claims, info->name, why, json_text_at(mark, "source")));
    json_decref(mark);
    return good;
}

/* Makes the source a guest, unless the next snapshot of another source would delete its keys. */
static bool claims_join(struct claims *claims, const meshsync_collection_info *info)
{
    return claims_refuse_marked(claims, claims_replaced, info,
                                "which is replaced as a whole by ") &&
           claims_set_mark(claims, claims_guests, info) &&
           claims_have(claims, json_put(claims->joined, info->name, json_true()));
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

/* Decides about an existing collection without a claim. Sets *adopt if the source gets one. */
static bool claims_decide_unclaimed(struct claims *claims, const meshsync_collection_info *info,
                                    bool replaces, bool *adopt)
{
    struct claims_writers found = {false, 0};
    bool guests = false;
    if (!replaces && !claims_has_mark(claims, claims_guests, info, &guests)) {
        return false;
    }
    if (guests) {
        return claims_join(claims, info);
    }
    if (!claims_search(claims, info->name, CLAIMS_BY_OTHER | (replaces ? CLAIMS_BY_SOURCE : 0),
                       &found)) {
        return false;
    }
    if (found.others == 0) { /* Users prepare empty collections for the messages of a source. */
        *adopt = found.own || !replaces;
        return *adopt || claims_refuse(claims, info->name, "which someone else has created", "");
    }
    return !replaces && found.others == CLAIMS_BY_SOURCE
               ? claims_join(claims, info)
               : claims_refuse(claims, info->name, "which holds data from other writers", "");
}

static bool claim_is_own(const struct claims *claims, const json_t *claim)
{
    return strcmp(json_text_at(claim, "source"), claims->connector->settings->label) == 0;
}

/* Decides about an existing collection that was not given. Sets *adopt if it needs a claim. */
static bool claims_decide(struct claims *claims, const meshsync_collection_info *info,
                          const json_t *claim, enum claims_use use, bool *adopt)
{
    const char *name = info->name;
    const json_t *kept = json_object_get(json_object_get(claims->record, "kept"), name);
    const bool replaces = use == CLAIMS_REPLACE || claims->refills;
    struct claims_writers found = {false, 0};
    if (claim_applies(kept, info) &&
        (!claim_applies(claim, info) || json_is_false(json_object_get(kept, "shared")))) {
        claim = kept;
    }
    if (!claim_applies(claim, info)) {
        return claims_decide_unclaimed(claims, info, replaces, adopt);
    }
    if (!claim_is_own(claims, claim)) {
        return replaces
                   ? claims_refuse(claims, name, "which belongs to ", json_text_at(claim, "source"))
                   : claims_join(claims, info);
    }
    const bool shared = !json_is_false(json_object_get(claim, "shared"));
    if (!shared && claim != kept && info->definitions > 1 && !claims_contest(claims, name)) {
        return false;
    }
    const bool doubtful = shared || info->definitions > 1 || claims_is_contested(claims, name);
    if (doubtful && use == CLAIMS_REPLACE &&
        !claims_search(claims, name, CLAIMS_BY_SOURCE | CLAIMS_BY_OTHER, &found)) {
        return false;
    }
    return found.others == 0 ||
           claims_refuse(claims, name, "which holds data from other writers", "");
}

/* After a drop, single changes would create a table with only some rows, and without its types. */
static bool claims_refuse_dropped(struct claims *claims, const meshsync_collection_info *info,
                                  const json_t *claim)
{
    char key[CLAIMS_KEY_BYTES];
    json_t *mark = NULL;
    (void)snprintf(key, sizeof key, "%s/%s", claims_replaced, info->name);
    if (!claims_get(claims, key, &mark)) {
        return false;
    }
    const bool dropped = claim_is_own(claims, mark != NULL ? mark : claim) &&
                         !claim_applies(mark, info) && !claim_applies(claim, info);
    json_decref(mark);
    if (dropped) {
        claims_note_refusal(claims, CLAIMS_DROPPED, info->name);
        (void)snprintf(claims->error->message, sizeof claims->error->message,
                       "someone has dropped \"%s\"", info->name);
    }
    return !dropped;
}

static bool claims_examine(struct claims *claims, const char *name,
                           const meshsync_collection_info *info, enum claims_use use)
{
    const bool exists = info->type != 0;
    const bool given = claims_is_given(claims, name, use);
    const bool replaces = use == CLAIMS_REPLACE || claims->refills;
    char key[CLAIMS_KEY_BYTES];
    json_t *claim = NULL;
    bool stake = !exists, replaced = false;
    (void)snprintf(key, sizeof key, "collection/%s", name);
    (void)json_object_del(claims->joined, name);
    bool good = claims_get(claims, key, &claim) &&
                (!exists || given || claims_decide(claims, info, claim, use, &stake));
    if (good && claims->refills && !claims->dry && use != CLAIMS_REPLACE && (!exists || given)) {
        good = claims_refuse_dropped(claims, info, claim);
    }
    if (good && !given && use == CLAIMS_REPLACE) {
        good = claims_refuse_marked(claims, claims_guests, info, "which it shares with ");
    }
    /* A source that was given a collection, or can share it, must not take it from one that is
     * creating it. */
    if (good && !exists && claim_applies(claim, info)) {
        good = claims_has_mark(claims, claims_replaced, info, &replaced);
        const bool joins = !given && !replaces && !replaced && !claim_is_own(claims, claim);
        good = good && (!joins || claims_join(claims, info));
        stake = !given && !joins;
    }
    if (good && stake) {
        json_t *own = claim_new(claims, info, exists);
        good = json_equal(own, claim) != 0 || claims_put(claims, key, own);
        json_decref(own);
    }
    json_decref(claim);
    return good && (!replaces || claims_set_mark(claims, claims_replaced, info));
}

static bool claims_find(struct claims *claims, const char *name, meshsync_collection_info *info)
{
    meshsync_error error;
    *info = (meshsync_collection_info){.size = sizeof *info};
    const meshsync_status status =
        meshsync_collection_find(claims->connector->space, name, info, &error);
    (void)snprintf(info->name, sizeof info->name, "%s", name); /* Even if it does not exist. */
    return claims_check(claims, status, &error);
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
    /* A guest is examined each time, because another source may begin to replace the collection. */
    const bool lasts = json_object_get(claims->joined, name) == NULL;
    return good &&
           claims_have(claims, json_put(claims->admitted, name,
                                        json_integer(lasts ? claims_definition(&info) : 0)));
}

bool claims_list_owned(struct claims *claims, const meshsync_collection_info *info, json_t *owned)
{
    const json_t *kept = json_object_get(json_object_get(claims->record, "kept"), info->name);
    json_t *claim = NULL, *replaced = NULL;
    struct claims_writers found = {false, 0};
    bool good = claims_get_mark(claims, "collection", info, &claim) &&
                claims_get_mark(claims, claims_replaced, info, &replaced);
    const bool inherited = claim_applies(kept, info);
    const bool own = claim_is_own(claims, claim) || claim_is_own(claims, replaced) ||
                     (inherited && json_is_false(json_object_get(kept, "shared")));
    const bool listed = own || inherited || claims_is_given(claims, info->name, CLAIMS_REPLACE);
    json_decref(claim);
    json_decref(replaced);
    /* Release 0.4 left no mark on an existing collection that the source was given. */
    good = good && (own || !listed || claims_search(claims, info->name, CLAIMS_FIRST_KEY, &found));
    return good &&
           (!listed || msy_collection_is_reserved(info->name) ||
            claims_have(claims, json_put(owned, info->name, json_boolean(own || found.own))));
}

/* ---- Single keys ---- */

bool claims_get_limits(struct claims *claims, const char *name, struct claims_limits *limits)
{
    meshsync_collection_info info;
    const bool guest = json_object_get(claims->joined, name) != NULL;
    limits->guests = guest;
    const bool good = guest || claims_is_given(claims, name, CLAIMS_WRITE) ||
                      (claims_find(claims, name, &info) &&
                       claims_has_mark(claims, claims_guests, &info, &limits->guests));
    limits->others = guest || claims_is_contested(claims, name);
    limits->sources = limits->others || limits->guests;
    return good;
}

bool claims_admit_key(struct claims *claims, const char *name, meshsync_bytes key,
                      struct claims_limits limits, enum claims_effect effect)
{
    struct claims_key at = {name, key, limits.guests && effect == CLAIMS_REMOVES, 0};
    unsigned barred =
        (limits.sources ? CLAIMS_BY_SOURCE : 0U) | (limits.others ? CLAIMS_BY_OTHER : 0U);
    if (limits.guests && effect <= CLAIMS_MERGES) {
        barred &= CLAIMS_BY_OTHER;
    }
    if (barred == 0 || effect == CLAIMS_ADDS) {
        return true;
    }
    meshsync_snapshot *snapshot = NULL;
    meshsync_error error;
    meshsync_status status = claims_snapshot(claims, &snapshot, &error);
    status = status == MESHSYNC_OK ? claims_find_writers(claims, snapshot, &at, &error) : status;
    meshsync_snapshot_close(snapshot);
    return claims_check(claims, status, &error) &&
           ((at.writers & barred) == 0 ||
            claims_refuse(claims, name,
                          limits.guests ? "and would replace or delete the value of another writer"
                                        : "which another node has created and written too",
                          ""));
}
