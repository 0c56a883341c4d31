/* SPDX-License-Identifier: Apache-2.0 */
/* Finds versions by name, the heads, and common ancestors. */
#include "workcopy/versions.h"

#include <stdio.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"
#include "state/state.h"
#include "state/tag_scope.h"
#include "workcopy/manifest.h"

enum {
    VERSIONS_DIGITS_MIN = 4,
    VERSIONS_AUTHOR_ID_BYTES = 4,
    VERSIONS_HEAD_READS_MAX = 8,
    VERSIONS_FRONTIER_MAX = 256 /* Lines of versions that a search for an ancestor can follow. */
};
_Static_assert(MSY_TAG_ID_BYTES <= MESHSYNC_DIGEST_BYTES, "a tag's id must fit");

static meshsync_status versions_begin(struct msy_wc_call *call, struct msy_store_txn **txn,
                                      uint32_t *number)
{
    meshsync_space *space = NULL;
    meshsync_status status = msy_check_space(call->space, &space, call->error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, txn, call->error) : status;
    *number = status == MESHSYNC_OK ? msy_space_in(*txn, space->number) : 0;
    return status;
}

static meshsync_status versions_identify_tag(struct msy_store_txn *txn, uint32_t space,
                                             const struct msy_tag *tag, struct msy_wc_tag *out)
{
    struct msy_tag_scope scope;
    const meshsync_status status = msy_tag_scope_get(txn, space, tag, &scope);
    if (msy_wc_is_collection(scope.collection)) {
        memcpy(out->scope, scope.collection, sizeof out->scope);
    }
    return status == MESHSYNC_OK ? msy_tag_scoped_id(txn, space, tag, out->digest) : status;
}

/* Takes and returns stored names. */
static meshsync_status versions_read_tag(struct msy_wc_call *call, const char *name,
                                         enum msy_wc_seek seek, struct msy_wc_tag *out)
{
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag;
    uint32_t space = 0;
    meshsync_status status = versions_begin(call, &txn, &space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = seek == MSY_WC_NEXT    ? msy_tag_next(txn, space, msy_key_name(name), &tag)
             : seek == MSY_WC_EXACT ? msy_tag_find(txn, space, msy_key_name(name), &tag)
                                    : msy_tag_resolve(txn, space, name, &tag, call->error);
    memset(out, 0, sizeof *out);
    if (status == MESHSYNC_OK) {
        memcpy(out->name, tag.name, sizeof out->name);
        out->is_ambiguous = tag.clash;
        if (tag.of[0] == '\0') {
            status = versions_identify_tag(txn, space, &tag, out);
        }
    }
    msy_node_end_read(txn);
    return status;
}

static meshsync_status versions_unknown(struct msy_wc_call *call, const char *name)
{
    char shown[MSY_WC_SHOWN_BYTES];
    return msy_fail(call->error, MESHSYNC_E_NOT_FOUND, "%s has no version \"%s\"%s", call->shown,
                    msy_wc_show(name, shown),
                    call->has_synced ? "; its log lists the versions"
                                     : " on this machine; its log lists the versions");
}

static meshsync_status versions_author(struct msy_wc_call *call, const uint8_t *device, char *name)
{
    struct msy_store_txn *txn = NULL;
    uint32_t space = 0;
    meshsync_status status = versions_begin(call, &txn, &space);
    if (status == MESHSYNC_OK) {
        status = msy_device_name(txn, space, device, name);
        msy_node_end_read(txn);
    }
    if (name[0] == '\0') {
        msy_hex_encode(name, device, VERSIONS_AUTHOR_ID_BYTES);
    }
    return status;
}

static meshsync_status versions_lookup(struct msy_wc_call *call, const char *collection,
                                       const char *name, meshsync_snapshot **snapshot,
                                       meshsync_entry *entry)
{
    char stored[MSY_WC_NAME_BYTES];
    (void)msy_wc_qualify(collection, name, stored); /* Keys are short. */
    const meshsync_bytes key = msy_key_name(stored);
    const meshsync_status status = meshsync_snapshot_open(call->space, snapshot, call->error);
    memset(entry, 0, sizeof *entry);
    return status == MESHSYNC_OK ? meshsync_get(*snapshot, MSY_VERSIONS_COLLECTION,
                                                &(meshsync_path){&key, 1}, entry, call->error)
                                 : status;
}

meshsync_status msy_wc_setting_get(struct msy_wc_call *call, const char *collection,
                                   const char *name, char *text, size_t size)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const meshsync_status status = versions_lookup(call, collection, name, &snapshot, &entry);
    const size_t len =
        status == MESHSYNC_OK && entry.value.bytes.len < size ? entry.value.bytes.len : 0;
    if (len > 0) {
        memcpy(text, entry.value.bytes.data, len);
    }
    text[len] = '\0';
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status versions_read(struct msy_wc_call *call, const char *id,
                                     struct msy_wc_version *version)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_sibling writer;
    meshsync_entry entry;
    meshsync_status status = versions_lookup(call, "", id, &snapshot, &entry);
    if (status == MESHSYNC_OK) {
        status = meshsync_sibling_at(snapshot, entry.siblings_count - 1, &writer, call->error);
    }
    status = status == MESHSYNC_OK ? msy_wc_version_decode(writer.value.bytes, version) : status;
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_UNSUPPORTED) {
        return msy_fail(call->error, status, "version %s of %s %s", id, call->shown,
                        status == MESHSYNC_E_PROTOCOL ? "has an invalid record; use another version"
                                                      : "needs a later release; update meshsync");
    }
    if (status == MESHSYNC_OK && call->collection[0] != '\0' &&
        strcmp(call->collection, version->collection) != 0) {
        memset(version, 0, sizeof *version);
        return MESHSYNC_E_NOT_FOUND;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(version->ref.name, id, MSY_WC_ID_BYTES);
    version->hlc = writer.hlc;
    return versions_author(call, writer.device, version->author);
}

/* Shortens the name of a stored tag. Returns E_NOT_FOUND if it is not the path's. */
static meshsync_status versions_own_tag(struct msy_wc_call *call, struct msy_wc_tag *tag)
{
    struct msy_wc_version version;
    const char *name = msy_wc_unqualify(call->collection, tag->name);
    if (name == NULL) {
        return MESHSYNC_E_NOT_FOUND;
    }
    if (name != tag->name) {
        memmove(tag->name, name, strlen(name) + 1);
        return MESHSYNC_OK;
    }
    const meshsync_status status = versions_read(call, name, &version);
    return status == MESHSYNC_E_PROTOCOL      ? MESHSYNC_E_NOT_FOUND
           : status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK
                                              : status;
}

/* `after` is a stored name. */
static meshsync_status versions_next_tag(struct msy_wc_call *call, const char *after,
                                         struct msy_wc_tag *out)
{
    meshsync_status status = versions_read_tag(call, after, MSY_WC_NEXT, out);
    while (status == MESHSYNC_OK && call->collection[0] != '\0' &&
           (status = versions_own_tag(call, out)) == MESHSYNC_E_NOT_FOUND) {
        status = versions_read_tag(call, out->name, MSY_WC_NEXT, out);
    }
    return status;
}

meshsync_status msy_wc_tag_get(struct msy_wc_call *call, const char *name, enum msy_wc_seek seek,
                               struct msy_wc_tag *out)
{
    char stored[MSY_WC_NAME_BYTES] = "", wanted[MSY_WC_NAME_BYTES];
    if (call->collection[0] == '\0') {
        return versions_read_tag(call, name, seek, out);
    }
    const bool fits = name[0] == '\0' || msy_wc_qualify(call->collection, name, stored);
    if (seek == MSY_WC_NEXT) {
        return versions_next_tag(call, stored, out);
    }
    (void)snprintf(wanted, sizeof wanted, "%s", name);
    meshsync_status status =
        fits ? versions_read_tag(call, stored, seek, out) : MESHSYNC_E_NOT_FOUND;
    status = status == MESHSYNC_OK ? versions_own_tag(call, out) : status;
    if (status == MESHSYNC_E_NOT_FOUND) {
        (void)versions_unknown(call, wanted);
        memset(out, 0, sizeof *out);
    }
    return status;
}

meshsync_status msy_wc_version_get(struct msy_wc_call *call, const char *id,
                                   struct msy_wc_version *version)
{
    char own_id[MSY_WC_ID_BYTES]; /* `id` may point into `version`. */
    struct msy_wc_tag tag = {.name = ""};
    if (!msy_wc_is_id(msy_key_name(id))) {
        return versions_unknown(call, id);
    }
    memcpy(own_id, id, sizeof own_id);
    meshsync_status status = versions_read(call, own_id, version);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? versions_unknown(call, own_id) : status;
    }
    status = msy_wc_tag_get(call, own_id, MSY_WC_EXACT, &tag);
    version->is_pruned = status == MESHSYNC_E_NOT_FOUND;
    memcpy(version->digest, tag.digest, sizeof tag.digest);
    if (status == MESHSYNC_OK && version->tag[0] != '\0') {
        char stored[MSY_WC_NAME_BYTES];
        status = msy_wc_qualify(version->collection, version->tag, stored)
                     ? versions_read_tag(call, stored, MSY_WC_EXACT, &tag)
                     : MESHSYNC_E_NOT_FOUND;
    }
    if (status != MESHSYNC_OK || (!tag.is_ambiguous && !msy_wc_tag_names(&tag, version))) {
        version->tag[0] = '\0';
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Finds the id that has a prefix or, if `same` is given, tags the same data. */
static meshsync_status versions_search(struct msy_wc_call *call, const char *prefix,
                                       const struct msy_wc_tag *same, char id[MSY_WC_ID_BYTES])
{
    struct msy_wc_tag tag = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    id[0] = '\0';
    for (const char *after = prefix;
         (status = versions_read_tag(call, after, MSY_WC_NEXT, &tag)) == MESHSYNC_OK &&
         strncmp(tag.name, prefix, strlen(prefix)) == 0;
         after = tag.name) {
        if (!msy_wc_is_id(msy_key_name(tag.name)) ||
            (same != NULL && memcmp(tag.digest, same->digest, sizeof tag.digest) != 0)) {
            continue;
        }
        status = call->collection[0] != '\0' ? versions_own_tag(call, &tag) : MESHSYNC_OK;
        if (status == MESHSYNC_E_NOT_FOUND) {
            continue;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (id[0] != '\0') {
            return msy_fail(call->error, MESHSYNC_E_INVALID,
                            "%s could be %s or %s; give more digits", prefix, id, tag.name);
        }
        memcpy(id, tag.name, MSY_WC_ID_BYTES);
        if (same != NULL) {
            break;
        }
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    return id[0] != '\0' ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* Gets the id for which a tag, an alias or the start of an id stands. */
static meshsync_status versions_find_id(struct msy_wc_call *call, const char *name,
                                        char id[MSY_WC_ID_BYTES])
{
    struct msy_wc_tag tag = {.name = ""};
    const size_t skip = strlen(MSY_WC_ID_PREFIX);
    if (msy_check_name(name, "version", NULL) != MESHSYNC_OK) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const meshsync_status status = msy_wc_tag_get(call, name, MSY_WC_TARGET, &tag);
    if (status == MESHSYNC_E_NOT_FOUND) {
        const char *digits = strncmp(name, MSY_WC_ID_PREFIX, skip) == 0 ? name + skip : name;
        if (strlen(digits) < VERSIONS_DIGITS_MIN) {
            return status;
        }
        (void)snprintf(tag.name, sizeof tag.name, MSY_WC_ID_PREFIX "%.32s", digits);
    } else if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_wc_is_id(msy_key_name(tag.name))) {
        memcpy(id, tag.name, MSY_WC_ID_BYTES);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? versions_search(call, MSY_WC_ID_PREFIX, &tag, id)
                                 : versions_search(call, tag.name, NULL, id);
}

meshsync_status msy_wc_version_resolve(struct msy_wc_call *call, const char *name,
                                       struct msy_wc_version *version)
{
    struct msy_wc_heads heads = {.count = 0};
    char *id = heads.main;
    meshsync_status status = strcmp(name, MSY_WC_MAIN) == 0 ? msy_wc_heads_get(call, &heads)
                                                            : versions_find_id(call, name, id);
    if (status == MESHSYNC_OK && heads.count > 1) {
        return msy_wc_heads_fail(call, &heads);
    }
    status = status == MESHSYNC_OK ? msy_wc_version_get(call, id, version) : status;
    if (status == MESHSYNC_OK && version->is_pruned) {
        return msy_fail(call->error, MESHSYNC_E_FORGOTTEN,
                        "version %s of %s was pruned; its log lists the remaining versions", id,
                        call->shown);
    }
    struct msy_wc_tag tag;
    if (status == MESHSYNC_E_NOT_FOUND && id[0] == '\0' && strcmp(name, MSY_WC_MAIN) != 0 &&
        msy_wc_tag_get(call, name, MSY_WC_EXACT, &tag) == MESHSYNC_OK) {
        return msy_fail(call->error, status,
                        "the tag \"%.64s\" of %s names no version; if a prune has overtaken it, "
                        "push on the machine that made it, with this release or a later one",
                        tag.name, call->shown);
    }
    return status == MESHSYNC_E_NOT_FOUND ? versions_unknown(call, name) : status;
}

meshsync_status msy_wc_version_files(struct msy_wc_call *call, const struct msy_wc_version *version,
                                     struct msy_wc_listing *listing, bool *is_exact)
{
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    listing->is_file = version->is_file;
    const meshsync_status status =
        msy_wc_listing_read(call, msy_wc_files_of(version->collection), version->ref.name, listing);
    if (status == MESHSYNC_OK) {
        msy_wc_listing_hash(listing, hash);
    } else {
        msy_wc_listing_fini(listing);
    }
    *is_exact = status == MESHSYNC_OK && memcmp(hash, version->ref.hash, sizeof hash) == 0;
    return status;
}

/* ---- Heads ---- */

bool msy_wc_is_head(const struct msy_wc_heads *heads, const char *id)
{
    for (uint32_t i = 0; i < heads->count; i++) {
        if (strcmp(heads->ids[i], id) == 0) {
            return true;
        }
    }
    return false;
}

/* The heads are the siblings of one key, so their cost does not depend on the past. */
static meshsync_status versions_read_heads(struct msy_wc_call *call, struct msy_wc_heads *heads)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_sibling sibling;
    meshsync_entry entry;
    memset(heads, 0, sizeof *heads);
    meshsync_status status =
        versions_lookup(call, call->collection, MSY_WC_HEAD_KEY, &snapshot, &entry);
    if (entry.context.len > 0 && entry.context.len <= sizeof heads->context) {
        memcpy(heads->context, entry.context.data, entry.context.len);
        heads->context_len = entry.context.len;
    }
    for (uint32_t i = entry.siblings_count;
         status == MESHSYNC_OK && i > 0 && heads->count < MSY_WC_HEADS_MAX; i--) {
        status = meshsync_sibling_at(snapshot, i - 1, &sibling, call->error);
        if (status == MESHSYNC_OK && msy_wc_is_id(sibling.value.bytes)) {
            memcpy(heads->ids[heads->count], sibling.value.bytes.data, MSY_WC_ID_BYTES - 1);
            heads->count += !msy_wc_is_head(heads, heads->ids[heads->count]);
        }
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* A user may move the alias back to an earlier version. It counts only if the head was the same
 * before and after it was read. */
meshsync_status msy_wc_heads_get(struct msy_wc_call *call, struct msy_wc_heads *heads)
{
    char head[MSY_WC_ID_BYTES];
    char aliased[MSY_WC_ID_BYTES];
    meshsync_status status = versions_read_heads(call, heads);
    for (int i = 0; status == MESHSYNC_OK && heads->count == 1; i++) {
        memcpy(head, heads->ids[0], sizeof head);
        if (i == VERSIONS_HEAD_READS_MAX ||
            versions_find_id(call, MSY_WC_MAIN, aliased) != MESHSYNC_OK ||
            strcmp(aliased, head) == 0) {
            memcpy(heads->main, head, sizeof head);
            break;
        }
        status = versions_read_heads(call, heads);
        if (heads->count == 1 && msy_wc_is_head(heads, head)) {
            memcpy(heads->main, aliased, sizeof aliased);
            break;
        }
    }
    return status;
}

meshsync_status msy_wc_heads_fail(struct msy_wc_call *call, const struct msy_wc_heads *heads)
{
    return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                    "%s has %u latest versions, %s%s and %s: pull with `at` main `merge` and then "
                    "push, or push with `force` to replace them",
                    call->shown, heads->count, heads->count > 2 ? "such as " : "", heads->ids[0],
                    heads->ids[1]);
}

/* ---- Ancestors ---- */

enum { VERSIONS_OURS = 1, VERSIONS_THEIRS = 2, VERSIONS_BOTH = 3 };

struct versions_frontier {
    struct msy_wc_version child, parent;
    uint32_t count;
    struct versions_line {
        uint64_t depth;
        uint8_t sides;
        char id[MSY_WC_ID_BYTES];
    } lines[VERSIONS_FRONTIER_MAX];
};

/* Follows only parents of a smaller depth, so that forged records cannot form a cycle. */
static meshsync_status versions_reach(struct msy_wc_call *call, struct versions_frontier *frontier,
                                      const char *id, const struct versions_line *child)
{
    struct msy_wc_version *version = &frontier->parent;
    const meshsync_status status = msy_wc_version_get(call, id, version);
    if (status != MESHSYNC_OK || version->depth >= child->depth) {
        return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    }
    uint32_t at = 0;
    while (at < frontier->count && strcmp(frontier->lines[at].id, id) != 0) {
        at++;
    }
    if (at == VERSIONS_FRONTIER_MAX) {
        return msy_fail(call->error, MESHSYNC_E_LIMIT,
                        "%s has too many parallel versions to merge; use `force`", call->shown);
    }
    frontier->count += at == frontier->count;
    frontier->lines[at].depth = version->depth;
    frontier->lines[at].sides |= child->sides;
    memcpy(frontier->lines[at].id, id, MSY_WC_ID_BYTES);
    return MESHSYNC_OK;
}

/* Takes the deepest version. Returns false once one side has no versions left. */
static bool versions_take(struct versions_frontier *frontier, struct versions_line *line)
{
    uint32_t deepest = 0;
    uint32_t sides = 0;
    for (uint32_t i = 0; i < frontier->count; i++) {
        deepest = frontier->lines[i].depth > frontier->lines[deepest].depth ? i : deepest;
        sides |= frontier->lines[i].sides;
    }
    if (sides == VERSIONS_BOTH) {
        *line = frontier->lines[deepest];
        frontier->lines[deepest] = frontier->lines[--frontier->count];
        frontier->lines[frontier->count].sides = 0;
    }
    return sides == VERSIONS_BOTH;
}

meshsync_status msy_wc_ancestor(struct msy_wc_call *call, const char *const *ours, size_t count,
                                const char *theirs, char ancestor[MSY_WC_ID_BYTES])
{
    struct versions_frontier *frontier = msy_new(call->alloc, sizeof *frontier);
    ancestor[0] = '\0';
    if (frontier == NULL) {
        return msy_wc_no_memory(call);
    }
    struct versions_line line = {.depth = UINT64_MAX, .sides = VERSIONS_THEIRS};
    struct msy_wc_version *version = &frontier->child;
    meshsync_status status = versions_reach(call, frontier, theirs, &line);
    line.sides = VERSIONS_OURS;
    for (size_t i = 0; status == MESHSYNC_OK && i < count; i++) {
        status = versions_reach(call, frontier, ours[i], &line);
    }
    while (status == MESHSYNC_OK && versions_take(frontier, &line)) {
        if (line.sides == VERSIONS_BOTH) {
            memcpy(ancestor, line.id, sizeof line.id);
            break;
        }
        status = msy_wc_version_get(call, line.id, version);
        for (uint32_t i = 0; status == MESHSYNC_OK && i < version->parents_count; i++) {
            status = versions_reach(call, frontier, version->parents[i], &line);
        }
        status = status == MESHSYNC_OK ? msy_wc_tick(call) : status;
    }
    msy_free(call->alloc, frontier, sizeof *frontier);
    return status;
}
