/* SPDX-License-Identifier: Apache-2.0 */
/* The retention rules. Siblings, undo and TTL need none of their own: they only make uses live or
 * replaced. */
#include "files/collect_retention.h"

#include <meshsync/catch_up.h>

#include "content_store/cold_index.h"
#include "content_store/deleted.h"
#include "files/excluded_uses.h"
#include "files/files.h"
#include "files/policy.h"

/* How long replaced contents without a history policy, and unread cache, stay if there is room. */
#define RETENTION_DEFAULT_MS (UINT64_C(30) * 24 * 3600 * 1000)
/* Under any policy a replaced content stays this long if there is room, as a base for deltas. */
enum { RETENTION_BASE_MS = 3600 * 1000 };

uint64_t msy_retention_now(const struct msy_files_space *own)
{
    const struct msy_simulation *simulation = own->files->node->simulation;
    return msy_clock_unix_of(simulation != NULL ? &simulation->clock : NULL);
}

/* A clock that was set back makes nothing older. */
static uint64_t retention_age(const struct msy_files_space *own, uint64_t then_ms)
{
    const uint64_t now_ms = msy_retention_now(own);
    return now_ms - msy_files_min(now_ms, then_ms);
}

meshsync_status msy_retention_is_folder(struct msy_files_space *own, struct msy_store_txn *txn,
                                        meshsync_bytes collection, bool *is_folder)
{
    struct msy_policy policy;
    meshsync_status status =
        msy_policy_find(txn, msy_space_in(txn, own->space->number), collection, &policy);
    *is_folder = status == MESHSYNC_OK && policy.guard.keys != 0 && policy.ttl_ms == 0;
    if (!*is_folder && (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND)) {
        status = msy_files_find_folder(own, collection);
        *is_folder = status == MESHSYNC_OK;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Whatever the history policy says, a folder's deleted file stays for a week if there is room, and
 * cannot be evicted during its minimum stay. */
static meshsync_status retention_of_deletion(struct msy_files_space *own,
                                             const struct msy_cstore_info *info,
                                             enum msy_retention *retention)
{
    struct msy_cstore_deletion deletion;
    const meshsync_status status = msy_cstore_deletion_get(own->store, &info->root, &deletion);
    if (deletion.deleted_ms != 0 && info->is_complete) {
        *retention = retention_age(own, deletion.deleted_ms) < deletion.stay_ms
                         ? MSY_RETAIN_ANYWHERE
                         : MSY_RETAIN_IF_ROOM;
    }
    return status;
}

/* The use that is retained longest decides. */
static meshsync_status retention_of_history(struct msy_files_space *own, struct msy_store_txn *txn,
                                            const struct msy_content_root *root, bool drops_old,
                                            enum msy_retention *retention)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    meshsync_status status;
    *retention = MSY_RETAIN_NOT;
    while ((status = msy_cstore_use_next(own->store, root, &use)) == MESHSYNC_OK) {
        struct msy_policy policy;
        uint64_t history_ms = own->files->node->options.history_ms;
        const uint64_t age_ms = retention_age(own, use.replaced_ms);
        status = msy_policy_find(txn, msy_space_in(txn, own->space->number), use.place.collection,
                                 &policy);
        if (status == MESHSYNC_OK && policy.history_ms > history_ms) {
            history_ms = policy.history_ms;
        } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        if (history_ms > MESHSYNC_HISTORY_LIVE && age_ms < history_ms) {
            *retention = MSY_RETAIN_COPY;
            return MESHSYNC_OK;
        }
        bool is_dropped = false;
        if (drops_old && (status = msy_retention_is_folder(own, txn, use.place.collection,
                                                           &is_dropped)) != MESHSYNC_OK) {
            return status;
        }
        if (!is_dropped && age_ms < (history_ms == 0 ? RETENTION_DEFAULT_MS : RETENTION_BASE_MS)) {
            *retention = MSY_RETAIN_IF_ROOM;
        }
    }
    return msy_files_ended(status);
}

meshsync_status msy_retention_decide(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_cstore_info *info, uint64_t flags,
                                     enum msy_retention *retention)
{
    const bool is_kept = (info->flags & MSY_CSTORE_KEEP) != 0;
    const uint64_t idle_ms = retention_age(own, info->touched_ms);
    bool is_tagged = false;
    bool is_excluded = false;
    meshsync_status status = msy_policy_is_tagged(own, &info->root, &is_tagged);
    if (status == MESHSYNC_OK && is_kept && !info->is_live) {
        status = msy_excluded_uses_has(own, txn, &info->root, &is_excluded);
    }
    *retention = MSY_RETAIN_ANYWHERE;
    if (status != MESHSYNC_OK || info->is_pinned ||
        (is_kept && is_tagged && msy_rules_want_tagged(msy_buf_bytes(&own->rules))) ||
        is_excluded) {
        *retention = MSY_RETAIN_COPY;
    } else if (info->is_found) { /* Its reference may be in a change that this node has lost. */
        *retention = (flags & MESHSYNC_CONTENT_DROP_REPLACED) != 0 ? MSY_RETAIN_NOT : *retention;
    } else if (is_kept && (info->is_live || is_tagged)) {
        *retention = (info->flags & MSY_CSTORE_OWN_COPY) != 0 ? MSY_RETAIN_COPY : *retention;
    } else if (!is_kept &&
               (info->disk_bytes > 0 || info->is_live || is_tagged || info->is_queued)) {
        if (!info->is_queued &&
            (idle_ms >= RETENTION_DEFAULT_MS || (flags & MESHSYNC_CONTENT_DROP_CACHE) != 0)) {
            *retention = MSY_RETAIN_NOT;
        }
    } else if (!info->is_used) {
        *retention =
            idle_ms >= MSY_CSTORE_ADDED_SAFE_MS || ((info->flags & MSY_CSTORE_EXPENDABLE) != 0 &&
                                                    (flags & MESHSYNC_CONTENT_DROP_REPLACED) != 0)
                ? MSY_RETAIN_NOT
                : *retention;
    } else {
        status = retention_of_history(
            own, txn, &info->root, is_kept && (flags & MESHSYNC_CONTENT_DROP_OLD) != 0, retention);
        if (status == MESHSYNC_OK && *retention != MSY_RETAIN_COPY &&
            (flags & (MESHSYNC_CONTENT_DROP_OLD | MESHSYNC_CONTENT_DROP_REPLACED)) == 0) {
            status = retention_of_deletion(own, info, retention);
        }
        if (!is_kept && *retention != MSY_RETAIN_NOT) {
            *retention = MSY_RETAIN_ANYWHERE; /* Its uses let it be forwarded and erased. */
        } else if (*retention == MSY_RETAIN_IF_ROOM &&
                   (flags & MESHSYNC_CONTENT_DROP_REPLACED) != 0) {
            *retention = MSY_RETAIN_NOT;
        }
    }
    return status;
}

meshsync_status msy_retention_drop_uses(struct msy_files_space *own,
                                        const struct msy_content_root *root)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_use_next(own->store, root, &use)) == MESHSYNC_OK) {
        status = msy_cstore_use_drop(own->store, &use.place, root);
    }
    return msy_files_ended(status);
}

enum msy_catch_up_stage msy_retention_catch_up(const struct msy_files_space *own)
{
    meshsync_catch_up state = {.size = sizeof state};
    if (meshsync_space_catch_up_get((meshsync_space *)own->space->handle, &state, NULL) !=
            MESHSYNC_OK ||
        state.caught_up == 0) {
        return MSY_STAGE_BEHIND;
    }
    return state.unheard[0] == '\0' ? MSY_STAGE_HEARD_ALL : MSY_STAGE_HEARD_SOME;
}

bool msy_retention_has_upload_version(const struct msy_files_space *own,
                                      const struct msy_content_root *root)
{
    meshsync_token version;
    return msy_cstore_cold_version(own->store, root, &version) == MESHSYNC_OK &&
           meshsync_wait((meshsync_space *)own->space->handle, &version, 0, 0, NULL) == MESHSYNC_OK;
}
