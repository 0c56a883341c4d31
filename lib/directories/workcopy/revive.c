/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the names without a version from the tags alone, and only then reads records and files. */
#include "workcopy/revive.h"

#include <stdlib.h>

#include "api/check_arguments.h"
#include "api/tag_publish.h"
#include "base/internal_collections.h"
#include "state/state.h"
#include "workcopy/manifest.h"
#include "workcopy/versions.h"

enum { REVIVE_LIST_BYTES_MAX = 1 << 28 }; /* About a million names. */

struct revive {
    struct msy_wc_call *call;
    struct msy_buf digests; /* Of the versions that have their own tag. */
    struct msy_buf names;   /* Each is a struct msy_wc_tag. */
    struct msy_buf tips;    /* Of the tag whose version is sought. */
    struct msy_buf ids;     /* Its candidates. */
    uint32_t tips_count;
    const char *scope; /* Of that tag. */
    struct msy_wc_version version;
};

static int revive_order(const void *a, const void *b)
{
    return memcmp(a, b, MESHSYNC_DIGEST_BYTES);
}

static meshsync_status revive_list(struct revive *revive)
{
    struct msy_wc_tag tag = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_wc_tag_get(revive->call, tag.name, MSY_WC_NEXT, &tag)) == MESHSYNC_OK) {
        status = msy_wc_is_id(msy_key_name(tag.name))
                     ? msy_buf_append(&revive->digests, tag.digest, sizeof tag.digest)
                     : msy_buf_append(&revive->names, &tag, tag.is_ambiguous ? 0 : sizeof tag);
    }
    if (revive->digests.len > 0) {
        qsort(revive->digests.data, revive->digests.len / sizeof tag.digest, sizeof tag.digest,
              revive_order);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Gets the target of an alias, or else the tips of a tag. */
static meshsync_status revive_read_name(struct revive *revive, const char *name,
                                        char of[MSY_WC_NAME_BYTES])
{
    struct msy_wc_call *call = revive->call;
    meshsync_space *space = NULL;
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag;
    msy_buf_reset(&revive->tips);
    meshsync_status status = msy_check_space(call->space, &space, call->error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, call->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_tag_find(txn, msy_space_in(txn, space->number), msy_key_name(name), &tag);
    if (status == MESHSYNC_OK) {
        memcpy(of, tag.of, MSY_WC_NAME_BYTES);
        revive->tips_count = tag.tips.count;
        status = msy_buf_append(&revive->tips, tag.tips.items.data, tag.tips.items.len);
    }
    msy_node_end_read(txn);
    return status;
}

/* True if the tag has each tip of the version's token. */
static bool revive_has_tips(const struct revive *revive)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    meshsync_token token;
    uint32_t count = 0, found = 0;
    if (meshsync_token_parse(revive->version.token, &token, NULL) != MESHSYNC_OK ||
        msy_token_read(&token, tips, &count) != MESHSYNC_OK) {
        return false;
    }
    struct msy_decision_list list = {msy_buf_bytes(&revive->tips), revive->tips_count};
    for (struct msy_tip tip; msy_decision_next_tip(&list, &tip);) {
        for (uint32_t i = 0; i < count; i++) {
            found += tips[i].seq == tip.seq && msy_actor_compare(&tips[i].actor, &tip.actor) == 0;
        }
    }
    return found >= count;
}

static meshsync_status revive_visit_record(void *user, meshsync_bytes key,
                                           const meshsync_entry *found)
{
    struct revive *revive = user;
    char id[MSY_WC_ID_BYTES] = "";
    if (!msy_wc_is_id(key) ||
        msy_wc_version_decode(found->value.bytes, &revive->version) != MESHSYNC_OK ||
        strcmp(revive->version.collection, revive->scope) != 0 || !revive_has_tips(revive)) {
        return MESHSYNC_OK;
    }
    memcpy(id, key.data, key.len);
    return msy_buf_append(&revive->ids, id, sizeof id);
}

/* Tags a pruned version again, if the tag `name`, or for NULL its own token, has its files. */
static meshsync_status revive_version(struct revive *revive, const char *id, const char *name)
{
    struct msy_wc_call *call = revive->call;
    struct msy_wc_version *version = &revive->version;
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    meshsync_status status = msy_wc_version_get(call, id, version);
    if (status != MESHSYNC_OK || !version->is_pruned) {
        return status;
    }
    const struct msy_tag_publication tag = {.name = id,
                                            .version = name != NULL ? name : version->token,
                                            .note = version->message,
                                            .scope = version->collection};
    struct msy_wc_listing files = {.is_file = version->is_file};
    status = msy_wc_listing_read(call, msy_wc_files_of(version->collection), tag.version, &files);
    if (status == MESHSYNC_OK) {
        msy_wc_listing_hash(&files, hash);
    }
    msy_wc_listing_fini(&files);
    return status == MESHSYNC_OK && memcmp(hash, version->ref.hash, sizeof hash) == 0
               ? msy_tag_publish(call->space, &tag, NULL, call->error)
               : status;
}

static meshsync_status revive_name(struct revive *revive, const struct msy_wc_tag *tag)
{
    char of[MSY_WC_NAME_BYTES] = "";
    if (revive->digests.len > 0 &&
        bsearch(tag->digest, revive->digests.data, revive->digests.len / sizeof tag->digest,
                sizeof tag->digest, revive_order) != NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = revive_read_name(revive, tag->name, of);
    if (status != MESHSYNC_OK || of[0] != '\0') {
        return status == MESHSYNC_OK && msy_wc_is_id(msy_key_name(of))
                   ? revive_version(revive, of, NULL)
                   : status;
    }
    msy_buf_reset(&revive->ids);
    revive->scope = tag->scope;
    status =
        msy_wc_each_value(revive->call, MSY_VERSIONS_COLLECTION, NULL, revive_visit_record, revive);
    for (size_t at = 0; at < revive->ids.len && status == MESHSYNC_OK; at += MSY_WC_ID_BYTES) {
        status = revive_version(revive, (const char *)revive->ids.data + at, tag->name);
    }
    return status;
}

/* True if a failure leaves only one name as it is: its data is elsewhere or gone, or another
 * process has restored its version. */
static bool revive_can_skip(meshsync_status status)
{
    return msy_wc_is_unusable(status) || status == MESHSYNC_E_BUSY || status == MESHSYNC_E_EXISTS ||
           status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_INVALID;
}

meshsync_status msy_wc_revive(struct msy_wc_call *call)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = meshsync_space_get_info(call->space, &info, call->error);
    if (status != MESHSYNC_OK || (info.rights & MESHSYNC_ACTION_TAG) == 0) {
        return status;
    }
    struct revive *revive = msy_new(call->alloc, sizeof *revive);
    if (revive == NULL) {
        return msy_wc_no_memory(call);
    }
    /* A prune of one path frees the files of all, so the names of all count. */
    char selected[sizeof call->collection];
    memcpy(selected, call->collection, sizeof selected);
    call->collection[0] = '\0';
    revive->call = call;
    msy_buf_init(&revive->digests, call->alloc, REVIVE_LIST_BYTES_MAX);
    revive->names = revive->tips = revive->ids = revive->digests;
    status = revive_list(revive);
    const struct msy_wc_tag *names = (const void *)revive->names.data;
    for (size_t i = 0; i < revive->names.len / sizeof *names && status == MESHSYNC_OK; i++) {
        status = revive_name(revive, &names[i]);
        if (revive_can_skip(status)) {
            msy_error_clear(call->error);
            status = MESHSYNC_OK;
        }
    }
    memcpy(call->collection, selected, sizeof selected);
    msy_buf_fini(&revive->ids);
    msy_buf_fini(&revive->tips);
    msy_buf_fini(&revive->names);
    msy_buf_fini(&revive->digests);
    msy_free(call->alloc, revive, sizeof *revive);
    return status == MESHSYNC_E_NO_MEMORY ? msy_wc_no_memory(call) : status;
}
