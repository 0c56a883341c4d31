/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the versions that have failed, and recognizes them under any name. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/same_data.h"
#include "ml/common/tags.h"
#include "ml/rollout/evaluate.h"

/* The field is rewritten as a whole, so it holds only the latest failures of an alias. */
enum { FAILURES_MAX = 64 };
static const char failures_field[] = "failures";

/* Adds the stored failures, including concurrent ones, to an object with digests as keys. */
static meshsync_status failures_read(const struct msy_rollout *rollout, json_t *all)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(rollout->alias),
                                    meshsync_bytes_of(failures_field)};
    meshsync_entry entry;
    meshsync_status status = meshsync_get(rollout->snapshot, MSY_ROLLOUTS,
                                          &(meshsync_path){parts, 2}, &entry, rollout->error);
    for (uint32_t i = 0; status == MESHSYNC_OK && entry.kind == 0 && i < entry.siblings_count;
         i++) {
        meshsync_sibling sibling;
        json_t *root = NULL;
        status = meshsync_sibling_at(rollout->snapshot, i, &sibling, rollout->error);
        const meshsync_status parsed =
            status == MESHSYNC_OK
                ? msy_rollout_parse(&sibling.value, MESHSYNC_VALUE_BYTES_MAX, &root)
                : status;
        json_t *versions = parsed == MESHSYNC_OK ? json_object_get(root, "versions") : NULL;
        if (parsed == MESHSYNC_E_NO_MEMORY ||
            (json_is_object(versions) && json_object_update(all, versions) != 0)) {
            status = msy_ml_no_memory(rollout->error);
        }
        json_decref(root);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Gets the failures of earlier plans and of the present one. The caller frees *all. */
static meshsync_status failures_list(const struct msy_rollout *rollout, json_t **all)
{
    const uint64_t failed = rollout->info.counts[MESHSYNC_TRIAL_FAILED];
    char digest[2 * MESHSYNC_DIGEST_BYTES + 1];
    *all = json_object();
    const meshsync_status status =
        *all != NULL ? failures_read(rollout, *all) : msy_ml_no_memory(rollout->error);
    if (status != MESHSYNC_OK || failed == 0) {
        return status;
    }
    meshsync_hex_format(rollout->plan.digest, sizeof rollout->plan.digest, digest);
    json_t *failure =
        json_pack("{ss sI sb ss}", "tag", rollout->plan.tag, "failed", (json_int_t)failed,
                  "rolled_back", failed >= rollout->plan.max_failures, "why", rollout->failure);
    return json_object_set_new(*all, digest, failure) == 0 ? MESHSYNC_OK
                                                           : msy_ml_no_memory(rollout->error);
}

meshsync_status msy_rollout_remember(const struct msy_rollout *rollout)
{
    json_t *all = NULL;
    if (rollout->info.counts[MESHSYNC_TRIAL_FAILED] == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = failures_list(rollout, &all);
    while (json_object_size(all) > FAILURES_MAX) {
        (void)json_object_del(all, json_object_iter_key(json_object_iter(all)));
    }
    json_t *root = json_pack("{si so}", "format", 1, "versions", all);
    status = status == MESHSYNC_OK
                 ? msy_rollout_store(rollout, failures_field, json_dumps(root, JSON_COMPACT))
                 : status;
    json_decref(root);
    return status;
}

struct failures_search {
    meshsync_space *space;
    meshsync_error *error;
    meshsync_tag tag;
    struct msy_data_hint hint;
    meshsync_rollout_warning warning;
};

static bool failures_has_digest(const meshsync_tag *tag, const char *digest)
{
    char own[2 * sizeof tag->digest + 1];
    meshsync_hex_format(tag->digest, sizeof tag->digest, own);
    return strcmp(own, digest) == 0;
}

/* A later tag of unchanged data has another digest, because plans and tags are part of it. */
static meshsync_status failures_compare(struct failures_search *search, const char *name,
                                        const char *digest, bool *is_same)
{
    meshsync_tag failed;
    *is_same = failures_has_digest(&search->tag, digest);
    meshsync_status status = msy_ml_tag_find(search->space, name, &failed, search->error);
    if (status == MESHSYNC_OK && !*is_same && failures_has_digest(&failed, digest) &&
        failed.hlc < search->tag.hlc) {
        status =
            msy_data_compare(&search->hint, search->space, name, search->tag.name, search->error);
        *is_same = status == MESHSYNC_E_END;
    }
    /* A version that cannot be read here is known by its digest alone. */
    return status == MESHSYNC_E_NO_MEMORY || status == MESHSYNC_E_CANCELLED ||
                   status == MESHSYNC_E_IO
               ? status
               : MESHSYNC_OK;
}

static meshsync_status failures_match(struct failures_search *search, const char *alias,
                                      const char *digest, const json_t *failure)
{
    const char *name = json_string_value(json_object_get(failure, "tag"));
    const char *why = json_string_value(json_object_get(failure, "why"));
    const int64_t failed = json_integer_value(json_object_get(failure, "failed"));
    char other[MESHSYNC_NAME_BYTES_MAX + 32] = "";
    char reason[MESHSYNC_ROLLOUT_WHY_BYTES_MAX + 256];
    bool is_same = false;
    if (why == NULL || name == NULL || msy_ml_check_name(name, "tag", NULL) != MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = failures_compare(search, name, digest, &is_same);
    if (!is_same) {
        return status;
    }
    if (strcmp(name, search->tag.name) != 0) {
        (void)snprintf(other, sizeof other, " has the data of \"%s\", which", name);
    }
    msy_text_escape(why, reason, sizeof reason);
    (void)snprintf(
        search->warning.text, sizeof search->warning.text,
        "\"%s\"%s %sfailed on %" PRId64 " device%s in a roll-out of \"%.64s\" (%s): use "
        "another version, unless the cause is fixed",
        search->tag.name, other,
        json_is_true(json_object_get(failure, "rolled_back")) ? "was rolled back after it " : "",
        failed, failed == 1 ? "" : "s", alias, reason);
    return status;
}

static meshsync_status failures_of_alias(struct failures_search *search, const char *alias)
{
    struct msy_rollout rollout = {
        .space = search->space, .alias = alias, .error = search->error, .may_lack_alias = true};
    json_t *all = NULL;
    meshsync_status status = msy_rollout_open(&rollout);
    status = status == MESHSYNC_OK ? failures_list(&rollout, &all) : status;
    msy_rollout_close(&rollout);
    for (void *at = json_object_iter(all); at != NULL && status == MESHSYNC_OK;
         at = json_object_iter_next(all, at)) {
        status =
            failures_match(search, alias, json_object_iter_key(at), json_object_iter_value(at));
    }
    json_decref(all);
    return status;
}

static meshsync_status failures_find(struct failures_search *search)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    char last[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    meshsync_status status = meshsync_snapshot_open(search->space, &snapshot, search->error);
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(snapshot, MSY_ROLLOUTS, NULL, &scan, search->error)
                 : status;
    while (status == MESHSYNC_OK && search->warning.text[0] == '\0') {
        char alias[MESHSYNC_PATH_BYTES_MAX + 1] = "";
        meshsync_entry entry;
        size_t len = 0;
        status = meshsync_scan_next(scan, &entry, search->error);
        status = status == MESHSYNC_OK ? meshsync_entry_part(entry.key, 0, (uint8_t *)alias, &len)
                                       : status;
        alias[len] = '\0';
        if (status == MESHSYNC_OK && strcmp(alias, last) != 0 &&
            msy_ml_check_name(alias, "alias", NULL) == MESHSYNC_OK) {
            memcpy(last, alias, sizeof last);
            status = failures_of_alias(search, last);
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status meshsync_rollout_check(meshsync_space *space, const char *tag,
                                       meshsync_rollout_warning *warning, meshsync_error *error)
{
    meshsync_status status = msy_ml_given(warning, "warning", error);
    status = status == MESHSYNC_OK ? msy_ml_check_name(tag, "tag", error) : status;
    struct failures_search *search = status == MESHSYNC_OK ? calloc(1, sizeof *search) : NULL;
    if (search == NULL) {
        return status == MESHSYNC_OK ? msy_ml_no_memory(error) : status;
    }
    search->space = space;
    search->error = error;
    status = msy_ml_tag_find(space, tag, &search->tag, error);
    status = status == MESHSYNC_OK ? msy_ml_tag_follow(space, &search->tag, error) : status;
    status = status == MESHSYNC_OK ? failures_find(search) : status;
    status = status == MESHSYNC_OK ? msy_check_write_sized(warning, &search->warning,
                                                           sizeof *warning, "warning", error)
                                   : status;
    free(search);
    return status;
}
