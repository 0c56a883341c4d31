/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a version that has failed, even without libmeshsync-ml. It reads the records of
 * docs/internals/rollout-format.md. The caller can override the result, so it checks no authors. */
#include "api/tag_warn.h"

#include <meshsync/fleet.h>
#include <meshsync/meshsync.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"
#include "base/json_scan.h"
#include "base/same_data.h"

struct promotion {
    meshsync_space *handle, *space;
    meshsync_snapshot *snapshot;
    meshsync_error *error;
    struct msy_tag tag;
    struct msy_data_hint hint;
    char alias[MESHSYNC_PATH_BYTES_MAX + 1];
    char other[MESHSYNC_NAME_BYTES_MAX + 32]; /* Names the failed tag, if it is another one. */
};

/* Gets a member of an object, without the quotes of a string, or an empty text. */
static struct msy_json_span promotion_member(struct msy_json_span object, const char *wanted)
{
    struct msy_json_span name;
    struct msy_json_span value;
    while (object.len > 0 && msy_json_next(&object, &name, &value)) {
        if (name.len == strlen(wanted) + 2 && memcmp(name.at + 1, wanted, name.len - 2) == 0) {
            return value.len >= 2 && value.at[0] == '"'
                       ? (struct msy_json_span){value.at + 1, value.len - 2}
                       : value;
        }
    }
    return (struct msy_json_span){"", 0};
}

static bool promotion_equals(struct msy_json_span span, const char *text)
{
    return msy_bytes_equal(msy_bytes(span.at, span.len), msy_key_name(text));
}

static struct msy_json_span promotion_json(const meshsync_value *value)
{
    struct msy_json_span text = {(const char *)value->bytes.data, value->bytes.len};
    return (value->type == MESHSYNC_VALUE_JSON || value->type == MESHSYNC_VALUE_STRING) &&
                   text.len > 0 && msy_json_valid(&text, MSY_JSON_DEPTH_MAX)
               ? text
               : (struct msy_json_span){"", 0};
}

static meshsync_status promotion_resolve(const struct promotion *at, const char *name,
                                         struct msy_tag *tag)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(at->space->node, &txn, at->error);
    if (status == MESHSYNC_OK) {
        status = msy_tag_resolve(txn, msy_space_in(txn, at->space->number), name, tag, at->error);
        msy_node_end_read(txn);
    }
    return status;
}

static bool promotion_has_digest(const struct msy_tag *tag, struct msy_json_span digest)
{
    char own[2 * MESHSYNC_DIGEST_BYTES + 1];
    msy_hex_encode(own, tag->digest, MESHSYNC_DIGEST_BYTES);
    return promotion_equals(digest, own);
}

/* Recognizes a failed version, or a later tag of its data. A plan of release 0.3 has no digest. */
static bool promotion_matches(struct promotion *at, struct msy_json_span tag,
                              struct msy_json_span digest)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    struct msy_tag failed;
    at->other[0] = '\0';
    if (promotion_has_digest(&at->tag, digest)) {
        return true;
    }
    memcpy(name, tag.at, tag.len < sizeof name ? tag.len : 0);
    if (msy_check_name(name, "tag", NULL) != MESHSYNC_OK ||
        promotion_resolve(at, name, &failed) != MESHSYNC_OK || failed.lsn > at->tag.lsn ||
        (digest.len > 0 && !promotion_has_digest(&failed, digest))) {
        return false;
    }
    if (strcmp(name, at->tag.name) != 0) {
        (void)snprintf(at->other, sizeof at->other, " has the data of \"%s\", which", name);
    }
    return msy_data_compare(&at->hint, at->handle, name, at->tag.name, NULL) == MESHSYNC_E_END;
}

static meshsync_status promotion_refuse(const struct promotion *at, struct msy_json_span failure)
{
    const struct msy_json_span why = promotion_member(failure, "why");
    return msy_fail(at->error, MESHSYNC_E_REFUSED,
                    "the version \"%s\"%s failed in a roll-out of \"%.64s\": use another "
                    "version, unless the cause is fixed (%.*s)",
                    at->tag.name, at->other, at->alias, (int)why.len, why.at);
}

static meshsync_status promotion_get(const struct promotion *at, const char *field,
                                     meshsync_entry *entry)
{
    const meshsync_bytes parts[] = {msy_key_name(at->alias), msy_key_name(field)};
    const meshsync_status status =
        meshsync_get(at->snapshot, MSY_ROLLOUTS, &(meshsync_path){parts, 2}, entry, at->error);
    if (status != MESHSYNC_OK || entry->kind != 0) {
        *entry = (meshsync_entry){.siblings_count = 0};
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status promotion_check_failures(struct promotion *at)
{
    meshsync_entry entry;
    meshsync_status status = promotion_get(at, "failures", &entry);
    for (uint32_t i = 0; i < entry.siblings_count && status == MESHSYNC_OK; i++) {
        meshsync_sibling sibling = {.lsn = 0};
        struct msy_json_span digest;
        struct msy_json_span failure;
        status = meshsync_sibling_at(at->snapshot, i, &sibling, at->error);
        struct msy_json_span rest = promotion_member(promotion_json(&sibling.value), "versions");
        while (rest.len > 0 && msy_json_next(&rest, &digest, &failure) && digest.len > 2) {
            if (promotion_matches(at, promotion_member(failure, "tag"),
                                  (struct msy_json_span){digest.at + 1, digest.len - 2})) {
                return promotion_refuse(at, failure);
            }
        }
    }
    return status;
}

/* A device of release 0.3 leaves only its report. Gets the id of the plan if it has the version. */
static meshsync_status promotion_find_plan(struct promotion *at, char *id, size_t size)
{
    meshsync_entry entry;
    const meshsync_status status = promotion_get(at, "plan", &entry);
    const struct msy_json_span plan = promotion_json(&entry.value);
    const struct msy_json_span found = promotion_member(plan, "id");
    memset(id, 0, size);
    if (found.len < size &&
        promotion_matches(at, promotion_member(plan, "tag"), promotion_member(plan, "digest"))) {
        memcpy(id, found.at, found.len);
    }
    return status;
}

static meshsync_status promotion_check_report(const struct promotion *at, const char *plan,
                                              const meshsync_value *value)
{
    const struct msy_json_span report = promotion_json(value);
    return promotion_equals(promotion_member(report, "plan"), plan) &&
                   promotion_equals(promotion_member(report, "state"), "failed")
               ? promotion_refuse(at, report)
               : MESHSYNC_OK;
}

static meshsync_status promotion_scan_readers(const struct promotion *at, const char *plan,
                                              char *text)
{
    char topic[MESHSYNC_TOPIC_BYTES_MAX];
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    (void)snprintf(topic, sizeof topic, MSY_ROLLOUTS "/%.64s", at->alias);
    while ((status = meshsync_access_next(at->handle, &access, at->error)) == MESHSYNC_OK) {
        status = meshsync_report_at(at->handle, access.device, topic, 0, text, at->error);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return status;
        }
        const meshsync_value value = meshsync_value_json(text);
        if (promotion_check_report(at, plan, &value) != MESHSYNC_OK) {
            return MESHSYNC_E_REFUSED;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status promotion_check_readers(const struct promotion *at, const char *plan)
{
    struct msy_alloc *alloc = &at->space->node->alloc;
    char *text = msy_new(alloc, MESHSYNC_REPORT_BYTES_MAX);
    if (text == NULL) {
        return msy_fail(at->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const meshsync_status status = promotion_scan_readers(at, plan, text);
    msy_free(alloc, text, MESHSYNC_REPORT_BYTES_MAX);
    return status;
}

/* Inlining would exceed the limit for a stack frame. */
__attribute__((noinline)) static meshsync_status promotion_scan(struct promotion *at,
                                                                meshsync_scan *scan)
{
    char plan[64] = "";
    meshsync_entry entry;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, at->error)) == MESHSYNC_OK) {
        char alias[sizeof at->alias] = "";
        size_t len = 0;
        status = meshsync_entry_part(entry.key, 0, (uint8_t *)alias, &len);
        alias[len] = '\0';
        if (status == MESHSYNC_OK && strcmp(alias, at->alias) != 0 &&
            msy_check_name(alias, "alias", NULL) == MESHSYNC_OK) {
            memcpy(at->alias, alias, sizeof alias);
            status = promotion_check_failures(at);
            status = status == MESHSYNC_OK ? promotion_find_plan(at, plan, sizeof plan) : status;
            status = status == MESHSYNC_OK && plan[0] != '\0' ? promotion_check_readers(at, plan)
                                                              : status;
        }
        if (status == MESHSYNC_OK && plan[0] != '\0') {
            status = promotion_check_report(at, plan, &entry.value);
        }
    }
    return status;
}

meshsync_status msy_tag_check_failures(meshsync_space *space, const char *tag,
                                       meshsync_error *error)
{
    const meshsync_scan_options all = {.size = sizeof all, .deep = 1};
    struct promotion at = {.handle = space->handle, .space = space, .error = error};
    meshsync_snapshot *scanned = NULL; /* Its values outlast the reads of at.snapshot. */
    meshsync_scan *scan = NULL;
    meshsync_status status = msy_check_name(tag, "tag name", error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(at.handle, &scanned, error) : status;
    status = status == MESHSYNC_OK ? meshsync_scan_open(scanned, MSY_ROLLOUTS, &all, &scan, error)
                                   : status;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    status = status == MESHSYNC_OK ? promotion_resolve(&at, tag, &at.tag) : status;
    status =
        status == MESHSYNC_OK ? meshsync_snapshot_open(at.handle, &at.snapshot, error) : status;
    status = status == MESHSYNC_OK ? promotion_scan(&at, scan) : status;
    meshsync_scan_close(scan);
    meshsync_snapshot_close(at.snapshot);
    meshsync_snapshot_close(scanned);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

void meshsync_tag_warn(meshsync_space *space, const char *tag)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (msy_check_space(space, &space, NULL) != MESHSYNC_OK ||
        !msy_log_enabled(&space->node->log, MSY_LOG_WARN)) {
        return;
    }
    const struct msy_log_ids ids = {.space = space->id};
    const meshsync_status status = msy_tag_check_failures(space, tag, &error);
    if (status == MESHSYNC_E_REFUSED) {
        msy_log_about(&space->node->log, MSY_LOG_WARN, "rollout", &ids, "%s", error.message);
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) {
        msy_log_write(&space->node->log, MSY_LOG_WARN, "rollout",
                      "cannot tell whether the version has failed in a roll-out: %s",
                      error.message);
    }
}
