/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the rules to all uses of a content, and records the outcome in the index. */
#include "files/policy.h"

#include "base/path_encoding.h"
#include "files/ignored.h"
#include "files/relayed.h"

/* Reading more uses than this for each changed one would take quadratic time. */
enum { POLICY_PROMPT_USES = 8 };

struct msy_rule msy_policy_rule(const struct msy_files_space *own,
                                const struct msy_cstore_place *place, uint64_t size)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path = place->path;
    meshsync_bytes key = {NULL, 0};
    if (own->rules.len + own->ignored.len > 0 && path.len <= sizeof scratch) {
        (void)msy_path_next(&path, scratch, &key);
    }
    struct msy_rule rule =
        msy_rules_match(msy_buf_bytes(&own->rules), place->collection, key, size);
    if (rule.want == MESHSYNC_WANT_ALL &&
        msy_ignored_has(msy_buf_bytes(&own->ignored), place->collection, key)) {
        rule.want = MESHSYNC_WANT_ASK;
        rule.is_ignored = true;
    }
    return rule;
}

uint8_t msy_policy_priority(int32_t collection_priority)
{
    switch (collection_priority) {
    case MESHSYNC_PRIORITY_CRITICAL: return MSY_TRANSFER_CRITICAL;
    case MESHSYNC_PRIORITY_BULK: return MSY_TRANSFER_BULK;
    default: return MSY_TRANSFER_NORMAL;
    }
}

/* A failed lookup affects only the order of fetching. */
static uint8_t policy_priority_of(const struct msy_files_space *own, meshsync_bytes collection)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    meshsync_status status = msy_node_begin_read(own->files->node, &txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_schema_find(txn, msy_space_in(txn, own->space->number), collection, &schema);
        msy_node_end_read(txn);
    }
    return msy_policy_priority(status == MESHSYNC_OK ? schema.priority : MESHSYNC_PRIORITY_NORMAL);
}

meshsync_status msy_policy_is_tagged(struct msy_files_space *own,
                                     const struct msy_content_root *root, bool *is_tagged)
{
    uint8_t key[MSY_ROOT_BYTES];
    const meshsync_status status =
        msy_files_row_get(own, MSY_ROW_TAGGED, msy_root_write(root, key));
    *is_tagged = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Returns E_LIMIT if the verdict depends on more than `uses_max` uses. */
static meshsync_status policy_judge(struct msy_files_space *own,
                                    const struct msy_content_root *root, uint64_t uses_max,
                                    struct msy_policy_verdict *verdict)
{
    const struct msy_cstore_info *info = &verdict->info;
    struct msy_cstore_use use = {.replaced_ms = 0};
    bool is_tagged = false;
    *verdict = (struct msy_policy_verdict){.want = MESHSYNC_WANT_ASK,
                                           .priority = MSY_FILES_TAGGED_PRIORITY};
    meshsync_status status = msy_cstore_info(own->store, root, &verdict->info);
    if (status != MESHSYNC_OK || !info->is_used) {
        return status;
    }
    status = msy_policy_is_tagged(own, root, &is_tagged);
    verdict->is_current = info->is_live || is_tagged;
    verdict->want = own->rules.len + own->ignored.len == 0 && info->is_complete
                        ? MESHSYNC_WANT_ALL
                        : MESHSYNC_WANT_NONE;
    while (status == MESHSYNC_OK && verdict->want != MESHSYNC_WANT_ALL &&
           (status = msy_cstore_use_next(own->store, root, &use)) == MESHSYNC_OK) {
        if (uses_max-- == 0) {
            return MESHSYNC_E_LIMIT;
        }
        if (use.replaced_ms != 0 && info->is_live && !is_tagged) {
            continue;
        }
        struct msy_rule rule = msy_policy_rule(own, &use.place, root->size);
        if (rule.want == MESHSYNC_WANT_ALL && use.replaced_ms != 0 &&
            !msy_rules_want_tagged(msy_buf_bytes(&own->rules))) {
            rule.want = MESHSYNC_WANT_ASK;
        }
        status = rule.is_ignored && verdict->is_current ? msy_ignored_note(own) : status;
        verdict->want = rule.want < verdict->want ? rule.want : verdict->want;
        verdict->until = rule.until > verdict->until ? rule.until : verdict->until;
        if (rule.want == MESHSYNC_WANT_ALL && info->is_live && !info->is_complete) {
            verdict->priority = policy_priority_of(own, use.place.collection);
        }
    }
    return msy_files_ended(status);
}

meshsync_status msy_policy_judge(struct msy_files_space *own, const struct msy_content_root *root,
                                 struct msy_policy_verdict *verdict)
{
    return policy_judge(own, root, UINT64_MAX, verdict);
}

bool msy_policy_hands_over(const struct msy_policy_verdict *verdict)
{
    return verdict->is_current && verdict->want != MESHSYNC_WANT_ALL && verdict->info.is_complete &&
           (verdict->info.flags & MSY_CSTORE_KEEP) != 0;
}

static meshsync_status policy_list_handover(struct msy_files_space *own,
                                            const struct msy_content_root *root, bool is_listed)
{
    uint8_t bytes[MSY_ROOT_BYTES];
    const meshsync_bytes key = msy_root_write(root, bytes);
    meshsync_status status = own->handover_count > 0 ? msy_files_row_get(own, MSY_ROW_HANDOVER, key)
                                                     : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK && !is_listed) {
        status = msy_files_row_delete(own, MSY_ROW_HANDOVER, key);
        own->handover_count -= status == MESHSYNC_OK ? 1 : 0;
    } else if (status == MESHSYNC_E_NOT_FOUND && is_listed) {
        status = msy_files_row_put(own, MSY_ROW_HANDOVER, key, msy_bytes(NULL, 0));
        own->handover_count += status == MESHSYNC_OK ? 1 : 0;
        own->handover_due = true;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* For an incomplete content. Adding needs no turn, so it may be completed at this very moment, and
 * may then be the only copy. */
static meshsync_status policy_stop_keeping(struct msy_cstore *store,
                                           const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    const meshsync_status status =
        msy_cstore_set_flags(store, root, 0, MSY_CSTORE_KEEP | MSY_CSTORE_HANDED_OVER);
    return msy_cstore_info(store, root, &info) == MESHSYNC_OK && !info.is_complete
               ? status
               : msy_cstore_set_flags(store, root, MSY_CSTORE_KEEP, 0);
}

static meshsync_status policy_update(struct msy_files_space *own,
                                     const struct msy_content_root *root, uint64_t uses_max)
{
    struct msy_policy_verdict verdict;
    const struct msy_cstore_info *info = &verdict.info;
    meshsync_status status = policy_judge(own, root, uses_max, &verdict);
    if (status == MESHSYNC_OK && !info->is_live) {
        status =
            verdict.is_current ? msy_relayed_offer(own, root) : msy_relayed_withdraw(own, root);
    }
    if (status == MESHSYNC_OK) {
        status = policy_list_handover(own, root, msy_policy_hands_over(&verdict));
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (verdict.is_current && verdict.want == MESHSYNC_WANT_ALL) {
        return msy_cstore_enqueue(own->store, root, verdict.priority, NULL, MSY_CSTORE_KEEP);
    }
    if (info->is_complete) {
        return info->is_pinned && !info->is_local
                   ? msy_cstore_enqueue(own->store, root, MSY_TRANSFER_NORMAL, NULL, 0)
                   : MESHSYNC_OK;
    }
    if ((info->flags & MSY_CSTORE_KEEP) != 0) {
        status = policy_stop_keeping(own->store, root);
    } else if (!info->is_queued && !info->is_pinned) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (info->is_pinned) {
        return msy_cstore_enqueue(own->store, root, MSY_TRANSFER_NORMAL, NULL, 0);
    }
    msy_transfer_cancel(own->files->transfer, own->space->number, root->id);
    return msy_cstore_dequeue(own->store, root);
}

meshsync_status msy_policy_list_review(struct msy_files_space *own,
                                       const struct msy_content_root *root)
{
    uint8_t key[MSY_ROOT_BYTES];
    own->review_due = true;
    own->due_ms = 0;
    return msy_files_row_put(own, MSY_ROW_REVIEW, msy_root_write(root, key), msy_bytes(NULL, 0));
}

/* A tag may have been scanned just before the rule for tags was set. A copy that was promised to a
 * peer, or that several collections use, must stay. */
static meshsync_status policy_cancel_copy(struct msy_files_space *own,
                                          const struct msy_cstore_info *info)
{
    const uint32_t flags = MSY_CSTORE_OWN_COPY | MSY_CSTORE_VERIFY | MSY_CSTORE_VERIFIED;
    struct msy_cstore_use use = {.replaced_ms = 0};
    uint8_t bytes[sizeof use.bytes];
    meshsync_bytes name = {bytes, 0};
    meshsync_status status = MESHSYNC_OK;
    while ((info->flags & flags) == MSY_CSTORE_OWN_COPY && !info->has_copies &&
           (status = msy_cstore_use_next(own->store, &info->root, &use)) == MESHSYNC_OK &&
           (name.len == 0 || msy_bytes_equal(name, use.place.collection))) {
        name.len = use.place.collection.len;
        memcpy(bytes, use.place.collection.data, name.len);
    }
    return status == MESHSYNC_E_END
               ? msy_cstore_set_flags(own->store, &info->root, 0, MSY_CSTORE_OWN_COPY)
               : status;
}

meshsync_status msy_policy_note(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    bool is_tagged = false;
    meshsync_status status = msy_cstore_info(own->store, root, &info);
    if (status != MESHSYNC_OK || ((info.flags & MSY_CSTORE_KEEP) == 0 && !info.is_pinned)) {
        return status;
    }
    status = msy_policy_is_tagged(own, root, &is_tagged);
    const bool copies_tagged = is_tagged && msy_rules_want_tagged(msy_buf_bytes(&own->rules));
    if (status == MESHSYNC_OK && is_tagged) { /* Before eviction or a folder can take the copy. */
        status = msy_cstore_set_flags(own->store, root, copies_tagged ? MSY_CSTORE_OWN_COPY : 0,
                                      MSY_CSTORE_EXPENDABLE);
    }
    if (status == MESHSYNC_OK && is_tagged && !copies_tagged) {
        status = policy_cancel_copy(own, &info);
    }
    const bool needs_copy =
        (copies_tagged || info.is_pinned || (info.flags & MSY_CSTORE_OWN_COPY) != 0) &&
        info.has_copies && !info.is_secured;
    return status == MESHSYNC_OK && (needs_copy || (!info.is_live && !is_tagged))
               ? msy_policy_list_review(own, root)
               : status;
}

meshsync_status msy_policy_apply(struct msy_files_space *own, const struct msy_content_root *root)
{
    const meshsync_status status = policy_update(own, root, UINT64_MAX);
    return status == MESHSYNC_OK ? msy_policy_note(own, root) : status;
}

meshsync_status msy_policy_apply_soon(struct msy_files_space *own,
                                      const struct msy_content_root *root)
{
    uint8_t key[MSY_ROOT_BYTES];
    meshsync_status status = policy_update(own, root, POLICY_PROMPT_USES);
    if (status == MESHSYNC_E_LIMIT) {
        own->has_deferred = true;
        status =
            msy_files_row_put(own, MSY_ROW_DEFERRED, msy_root_write(root, key), msy_bytes(NULL, 0));
    }
    return status == MESHSYNC_OK ? msy_policy_note(own, root) : status;
}

meshsync_status msy_policy_apply_deferred(struct msy_files_space *own)
{
    struct msy_content_root root = {.size = 0};
    uint8_t key[MSY_ROOT_BYTES];
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK; i++) {
        status = msy_files_root_next(own, MSY_ROW_DEFERRED, &root);
        status = status == MESHSYNC_OK ? msy_policy_apply(own, &root) : status;
        status = status == MESHSYNC_OK
                     ? msy_files_row_delete(own, MSY_ROW_DEFERRED, msy_root_write(&root, key))
                     : status;
    }
    own->has_deferred = status != MESHSYNC_E_END;
    return msy_files_ended(status);
}
