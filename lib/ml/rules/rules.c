/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that enable, store and read the rules of collections. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/internal_collections.h"
#include "ml/rules/check.h"
#include "ml/rules/renames.h"

/* Removing rules stores this text. A delete would need another permission, and would let compaction
 * make an earlier version look as if it had no rules. */
static const char rules_none[] = "{}";
/* These replace the opening brace. */
static const char rules_dialect_1[] = "{\"x-dialect\":1,";
static const char rules_dialect_2[] = "{\"x-dialect\":2,";

static meshsync_status rules_open(void *user, meshsync_bytes rules, void **checker)
{
    struct msy_ruleset *set = NULL;
    (void)user;
    const meshsync_status status = msy_ruleset_new(rules, MSY_RULESET_STORED, &set, NULL);
    *checker = set;
    return status;
}

static meshsync_status rules_check(void *checker, const meshsync_candidate *value,
                                   meshsync_error *reason)
{
    return msy_ruleset_check(checker, value, reason);
}

static int32_t rules_compare(void *checker, const meshsync_candidate *a,
                             const meshsync_candidate *b)
{
    return msy_ruleset_compare(checker, a, b);
}

static int32_t rules_unlisted(void *checker, const uint8_t *device)
{
    return msy_ruleset_unlisted(checker, device) ? 1 : 0;
}

static void rules_close(void *checker)
{
    msy_ruleset_free(checker);
}

static const meshsync_validator rules_validator = {.size = sizeof rules_validator,
                                                   .open = rules_open,
                                                   .check = rules_check,
                                                   .compare = rules_compare,
                                                   .close = rules_close,
                                                   .unlisted = rules_unlisted,
                                                   .follow = msy_ruleset_follow,
                                                   .nan_as = MSY_DATUM_NAN};

/* The priority puts this before a program's own constructors, which may open nodes. */
__attribute__((constructor(101))) static void rules_load(void)
{
    (void)!meshsync_validator_set_default(&rules_validator, NULL);
}

meshsync_status meshsync_rules_enable(meshsync_node *node, meshsync_error *error)
{
    return meshsync_validator_register(node, &rules_validator, error);
}

/* Fails if the rules would hide values that are visible now. */
static meshsync_status rules_try(meshsync_space *space, const char *collection, const char *json,
                                 meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_error inner;
    char first[112] = "";
    uint64_t count = 0;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, &inner);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(snapshot, &inner) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_quarantine_open(snapshot, collection, json, &scan, &inner);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &inner)) == MESHSYNC_OK) {
        if (count++ == 0) {
            msy_text_escape(meshsync_scan_reason(scan), first, sizeof first);
        }
        meshsync_snapshot_release(snapshot);
    }
    meshsync_snapshot_close(snapshot);
    if (status != MESHSYNC_E_END) {
        return msy_fail_from(error, status, &inner, "%s", inner.message);
    }
    return count == 0
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          "the rules would hide %" PRIu64
                          " existing value%s (%s%s): correct the data, or set force",
                          count, count == 1 ? "" : "s", count == 1 ? "" : "the first: ", first);
}

/* An earlier version is read with its own rules, so they must outlast the collection's history. A
 * device that may not set policies leaves that to an administrator. */
static meshsync_status rules_retain(meshsync_space *space, const char *collection,
                                    meshsync_error *error)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_error inner;
    meshsync_status status = meshsync_collection_get_policy(space, collection, &policy, &inner);
    if (status == MESHSYNC_OK && policy.history_ms > MESHSYNC_HISTORY_LIVE) {
        policy = (meshsync_policy){.size = sizeof policy, .history_ms = MESHSYNC_HISTORY_ALL};
        status = meshsync_collection_set_policy(space, MESHSYNC_RULES_COLLECTION, &policy, &inner);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_REFUSED
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &inner, "%s", inner.message);
}

static bool rules_are_stored(meshsync_space *space, const meshsync_bytes *key, meshsync_bytes json)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const bool stored = meshsync_snapshot_open(space, &snapshot, NULL) == MESHSYNC_OK &&
                        meshsync_get(snapshot, MESHSYNC_RULES_COLLECTION, &(meshsync_path){key, 1},
                                     &entry, NULL) == MESHSYNC_OK &&
                        entry.siblings_count == 1 && entry.value.type == MESHSYNC_VALUE_JSON &&
                        msy_bytes_equal(entry.value.bytes, json);
    meshsync_snapshot_close(snapshot);
    return stored;
}

static meshsync_status rules_store(meshsync_space *space, const char *collection, const char *json,
                                   meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of(collection);
    const meshsync_value value = {.type = MESHSYNC_VALUE_JSON, .bytes = meshsync_bytes_of(json)};
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_collection_ensure(
        space, MESHSYNC_RULES_COLLECTION, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0, error);
    status = status == MESHSYNC_OK ? rules_retain(space, collection, error) : status;
    /* Each write of rules makes watches and sinks read the collection again. */
    if (status == MESHSYNC_OK && rules_are_stored(space, &key, value.bytes)) {
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, error) : status;
    status = status == MESHSYNC_OK ? meshsync_txn_set_ttl(txn, MESHSYNC_TTL_NONE, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, MESHSYNC_RULES_COLLECTION, &(meshsync_path){&key, 1}, &value,
                                  NULL, error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

/* Copies a schema, which has at most MESHSYNC_RULES_BYTES_MAX bytes, and adds `dialect` if the
 * meaning depends on it. */
static meshsync_status rules_label(meshsync_bytes text, const char *dialect, char *out,
                                   meshsync_error *error)
{
    struct msy_ruleset *old = NULL, *new = NULL;
    const bool enough_memory =
        msy_ruleset_new(text, MSY_RULESET_LEGACY, &old, NULL) != MESHSYNC_E_NO_MEMORY &&
        msy_ruleset_new(text, MSY_RULESET_REGISTER, &new, NULL) != MESHSYNC_E_NO_MEMORY;
    const struct msy_ruleset *either = new != NULL ? new : old;
    const bool needed = either != NULL && json_object_get(either->json, "x-dialect") == NULL &&
                        (old == NULL || new == NULL || new->ambiguous);
    const uint8_t *brace = needed ? memchr(text.data, '{', text.len) : NULL;
    const size_t skip = brace != NULL ? (size_t)(brace - text.data) + 1 : 0;
    msy_ruleset_free(old);
    msy_ruleset_free(new);
    (void)snprintf(out, MESHSYNC_RULES_COPY_BYTES_MAX, "%s%.*s", needed ? dialect : "",
                   (int)(text.len - skip), (const char *)text.data + skip);
    return enough_memory ? MESHSYNC_OK : msy_ml_no_memory(error);
}

static meshsync_status rules_too_large(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_LIMIT,
                    "rules are limited to %d bytes, including their dialect: set shorter ones",
                    MESHSYNC_RULES_BYTES_MAX);
}

/* If `given` is the stored schema, in any layout and apart from its dialect, sets *legacy to
 * whether that has dialect 1. */
static meshsync_status rules_keep_dialect(meshsync_space *space, const char *collection,
                                          const json_t *given, bool *legacy, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    struct msy_ruleset *stored = NULL;
    meshsync_bytes text = {NULL, 0};
    meshsync_error inner;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, &inner);
    status =
        status == MESHSYNC_OK ? meshsync_rules_get(snapshot, collection, &text, &inner) : status;
    status =
        status == MESHSYNC_OK ? msy_ruleset_new(text, MSY_RULESET_STORED, &stored, &inner) : status;
    if (stored != NULL) {
        (void)json_object_del(stored->json, "x-dialect");
        *legacy = json_equal(stored->json, given) != 0 ? stored->legacy : *legacy;
    }
    msy_ruleset_free(stored);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &inner, "%s", inner.message);
}

/* Changes *mode to its legacy form if the text repeats stored rules of dialect 1, so that a program
 * that sets its rules at every start does not change their meaning. */
static meshsync_status rules_choose_dialect(meshsync_space *space, const char *collection,
                                            const char *json, enum msy_ruleset_mode *mode,
                                            meshsync_error *error)
{
    const enum msy_ruleset_mode old_mode =
        *mode == MSY_RULESET_MAP ? MSY_RULESET_LEGACY_MAP : MSY_RULESET_LEGACY;
    struct msy_ruleset *old = NULL;
    if (msy_ruleset_new(meshsync_bytes_of(json), old_mode, &old, NULL) == MESHSYNC_E_NO_MEMORY) {
        return msy_ml_no_memory(error);
    }
    meshsync_status status = MESHSYNC_OK;
    bool legacy = false;
    if (old != NULL && old->legacy) {
        (void)json_object_del(old->json, "x-dialect");
        status = rules_keep_dialect(space, collection, old->json, &legacy, error);
    }
    *mode = legacy ? old_mode : *mode;
    msy_ruleset_free(old);
    return status;
}

meshsync_status meshsync_rules_set(meshsync_space *space, const char *collection, const char *json,
                                   int32_t force, meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    struct msy_ruleset *set = NULL;
    meshsync_error inner;
    meshsync_status status = meshsync_collection_find(space, collection, &info, &inner);
    const bool exists = status == MESHSYNC_OK;
    if (!exists && status != MESHSYNC_E_NOT_FOUND) {
        return msy_fail_from(error, status, &inner, "%s", inner.message);
    }
    const bool may_keep_dialect = (force & MESHSYNC_RULES_NEW_DIALECT) == 0;
    force &= ~MESHSYNC_RULES_NEW_DIALECT;
    if (json == NULL || (force != 0 && force != 1)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s",
                        json == NULL ? "json is NULL: pass \"{}\" to remove the rules"
                                     : "force is neither 0 nor 1");
    }
    if (msy_collection_is_reserved(collection)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%s\" belongs to meshsync and cannot have rules", collection);
    }
    json += strncmp(json, "\xef\xbb\xbf", 3) == 0 ? 3 : 0; /* A byte order mark. */
    enum msy_ruleset_mode mode =
        exists && info.type == MESHSYNC_MAP ? MSY_RULESET_MAP : MSY_RULESET_REGISTER;
    status = may_keep_dialect ? rules_choose_dialect(space, collection, json, &mode, error)
                              : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool keeps_dialect_1 = mode <= MSY_RULESET_LEGACY_MAP;
    const char *dialect = keeps_dialect_1 ? "{" : rules_dialect_2; /* Dialect 1 needs no label. */
    status = msy_ruleset_new(meshsync_bytes_of(json), mode, &set, error);
    const bool removes = set == NULL;
    const bool creates_dialect_1 = set != NULL && set->legacy && !keeps_dialect_1;
    msy_ruleset_free(set);
    if (creates_dialect_1) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "new rules cannot have dialect 1: remove \"x-dialect\", and allow null in "
                        "the members that may be null");
    }
    if (!removes && exists && info.type != MESHSYNC_REGISTER && info.type != MESHSYNC_MAP) {
        return msy_fail(
            error, MESHSYNC_E_TYPE,
            "\"%s\" holds counters or sets: only tables, registers and maps can have rules",
            collection);
    }
    if (removes) {
        return status == MESHSYNC_OK ? rules_store(space, collection, rules_none, error) : status;
    }
    char *text = malloc(MESHSYNC_RULES_COPY_BYTES_MAX);
    status = text != NULL ? rules_label(meshsync_bytes_of(json), dialect, text, error)
                          : msy_ml_no_memory(error);
    if (status == MESHSYNC_OK && strlen(text) > MESHSYNC_RULES_BYTES_MAX) {
        status = rules_too_large(error);
    }
    const meshsync_bytes key = meshsync_bytes_of(collection);
    if (status == MESHSYNC_OK && exists && force == 0 &&
        !rules_are_stored(space, &key, meshsync_bytes_of(text))) {
        status = msy_rules_check_columns(space, collection, text, error);
        status = status == MESHSYNC_OK ? rules_try(space, collection, text, error) : status;
    }
    status = status == MESHSYNC_OK ? rules_store(space, collection, text, error) : status;
    free(text);
    return status;
}

meshsync_status meshsync_rules_get(meshsync_snapshot *snapshot, const char *collection,
                                   meshsync_bytes *json, meshsync_error *error)
{
    meshsync_entry entry;
    if (collection == NULL || json == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL",
                        json == NULL ? "json" : "collection");
    }
    const meshsync_bytes key = meshsync_bytes_of(collection);
    *json = msy_bytes(NULL, 0);
    const meshsync_status status =
        meshsync_get(snapshot, MESHSYNC_RULES_COLLECTION, &(meshsync_path){&key, 1}, &entry, error);
    if (status == MESHSYNC_OK && entry.value.type == MESHSYNC_VALUE_JSON &&
        !msy_bytes_equal(entry.value.bytes, meshsync_bytes_of(rules_none))) {
        *json = entry.value.bytes;
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "\"%s\" has no rules", collection)
               : status;
}

meshsync_status meshsync_rules_copy(meshsync_snapshot *snapshot, const char *collection, char *out,
                                    meshsync_error *error)
{
    const size_t skip = strlen(rules_dialect_2);
    meshsync_bytes text = meshsync_bytes_of("");
    meshsync_status status = msy_ml_given(out, "out", error);
    status =
        status == MESHSYNC_OK ? meshsync_rules_get(snapshot, collection, &text, error) : status;
    if (status != MESHSYNC_OK || text.len > MESHSYNC_RULES_BYTES_MAX) {
        return status != MESHSYNC_OK ? status : rules_too_large(error);
    }
    if (text.len < skip || memcmp(text.data, rules_dialect_2, skip) != 0) {
        return rules_label(text, rules_dialect_1, out, error);
    }
    (void)snprintf(out, MESHSYNC_RULES_COPY_BYTES_MAX, "{%.*s", (int)(text.len - skip),
                   (const char *)text.data + skip);
    return MESHSYNC_OK;
}
