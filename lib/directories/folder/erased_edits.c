/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the commits of a content with the key's last erasure by causality. Clocks cannot tell,
 * because an offline device may edit the file long after it was erased. */
#include "folder/erased_edits.h"

#include <meshsync/version.h>

#include "base/path_encoding.h"
#include "folder/unsent.h"

enum edits_relation {
    EDITS_CLEAN,   /* The key was not erased, or got the content afterwards. */
    EDITS_UNAWARE, /* It got the content only by commits that did not know of the erasure. */
    EDITS_ABSENT   /* It was erased, and its history lacks the content. */
};

struct edits_commit {
    uint64_t lsn, hlc;
};

struct edits_history {
    struct edits_commit erasure, put; /* The last of each, or zeros. */
    struct edits_commit first;        /* The first commit of that put's device after the erasure. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
};

static size_t edits_bit(const struct msy_folder *folder, meshsync_bytes key)
{
    uint32_t hash = 2166136261u; /* FNV-1a. A collision costs only a look at the history. */
    for (size_t i = 0; i < key.len; i++) {
        hash = (hash ^ key.data[i]) * 16777619u;
    }
    return hash % (8 * sizeof folder->erased_keys);
}

void msy_erased_edits_note(struct msy_folder *folder, const struct msy_pathlog_change *erasure)
{
    for (uint32_t i = 0; i < erasure->ops_count; i++) {
        struct msy_pathlog_decoded op;
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes key;
        if (!msy_bytes_equal(erasure->collections[erasure->ops[i].collection],
                             msy_key_name(folder->collection))) {
            continue;
        }
        msy_pathlog_read(erasure, &erasure->ops[i], &op);
        if (op.path.len <= sizeof bytes && msy_path_next(&op.path, bytes, &key)) {
            const size_t bit = edits_bit(folder, key);
            folder->erased_keys[bit / 8] |= (uint8_t)(1u << bit % 8);
        } else {
            memset(folder->erased_keys, 0xFF, sizeof folder->erased_keys);
        }
    }
}

bool msy_erased_edits_may_apply(const struct msy_folder *folder, meshsync_bytes key)
{
    const size_t bit = edits_bit(folder, key);
    return (folder->erased_keys[bit / 8] >> bit % 8 & 1) != 0;
}

static bool edits_puts(struct msy_folder *folder, const meshsync_history_change *change,
                       const struct msy_folder_content *content)
{
    struct msy_folder_version version;
    meshsync_bytes data;
    for (size_t i = 0; i < change->ops_count; i++) {
        if (change->ops[i].type == MESHSYNC_EVENT_PUT &&
            msy_folder_decode(folder, &change->ops[i].value, 0, &version, &data) &&
            msy_folder_content_equal(&version.content, content)) {
            return true;
        }
    }
    return false;
}

static struct edits_history edits_read(struct msy_folder *folder, meshsync_bytes key,
                                       const struct msy_folder_content *content)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    struct edits_history found = {.put.lsn = 0};
    meshsync_status status = meshsync_history_open(folder->space->handle, folder->collection,
                                                   &(meshsync_path){&key, 1}, &history, NULL);
    while (status == MESHSYNC_OK && (found.erasure.lsn == 0 || found.put.lsn == 0) &&
           (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        const struct edits_commit commit = {change.lsn, change.hlc};
        if (change.excluded) {
            continue;
        }
        if (change.erasure != 0) {
            found.erasure = found.erasure.lsn == 0 ? commit : found.erasure;
        } else if (found.put.lsn == 0 && edits_puts(folder, &change, content)) {
            found.put = found.first = commit;
            memcpy(found.device, change.device, sizeof found.device);
        } else if (found.put.lsn != 0 &&
                   memcmp(found.device, change.device, sizeof found.device) == 0) {
            found.first = commit;
        }
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return found;
}

static bool edits_follows(struct msy_folder *folder, struct edits_commit commit,
                          struct edits_commit erasure)
{
    struct msy_store_txn *txn = NULL;
    bool follows = false;
    if (commit.hlc < erasure.hlc) {
        return false;
    }
    meshsync_status status = msy_node_begin_long_read(folder->space->node, &txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_clear_follows(txn, folder->alloc, msy_space_in(txn, folder->space->number),
                                   commit.lsn, erasure.lsn, &follows);
        msy_node_end_read(txn);
    }
    return !msy_rows_check(&folder->rows, status, NULL) || follows;
}

static enum edits_relation edits_relate(struct msy_folder *folder, meshsync_bytes key,
                                        const struct msy_folder_content *content)
{
    if (content->kind == MSY_CONTENT_DIRECTORY || !msy_erased_edits_may_apply(folder, key)) {
        return EDITS_CLEAN;
    }
    const struct edits_history found = edits_read(folder, key, content);
    if (found.erasure.lsn == 0 || found.put.lsn == 0) {
        return found.erasure.lsn == 0 ? EDITS_CLEAN : EDITS_ABSENT;
    }
    /* The first commit is near the erasure in the log, so it usually gives a quick answer. */
    return edits_follows(folder, found.first, found.erasure) ||
                   (found.put.lsn != found.first.lsn &&
                    edits_follows(folder, found.put, found.erasure))
               ? EDITS_CLEAN
               : EDITS_UNAWARE;
}

bool msy_erased_edits_is_version(struct msy_folder *folder, meshsync_bytes key,
                                 const struct msy_folder_content *content)
{
    return edits_relate(folder, key, content) == EDITS_UNAWARE;
}

bool msy_erased_edits_was_erased(struct msy_folder *folder, meshsync_bytes key,
                                 const struct msy_folder_content *content)
{
    return edits_relate(folder, key, content) != EDITS_CLEAN;
}

static bool edits_has_base(const struct msy_folder_file *file)
{
    return file->has_base && !msy_folder_content_equal(&file->base, &MSY_UNSENT_NO_VERSION);
}

bool msy_erased_edits_is_file(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const struct msy_folder_file *file = &entry->facts.files[0];
    if (!edits_has_base(file) || file->now.kind == MSY_CONTENT_DIRECTORY) {
        return msy_erased_edits_is_version(folder, entry->record.key, &file->now);
    }
    const enum edits_relation base = edits_relate(folder, entry->record.key, &file->base);
    return base == EDITS_UNAWARE ||
           (base == EDITS_ABSENT && msy_folder_version_find(&entry->facts, &file->base) < 0);
}

bool msy_erased_edits_withholds(struct msy_folder *folder, const struct msy_folder_entry *entry,
                                const struct msy_folder_version *version)
{
    for (int32_t i = 0; i < entry->facts.files_count; i++) {
        const struct msy_folder_file *file = &entry->facts.files[i];
        if (file->is_present && msy_folder_content_equal(&file->now, &version->content)) {
            return false; /* It may be the only copy. */
        }
    }
    return msy_erased_edits_is_version(folder, entry->record.key, &version->content);
}

/* ---- Renames ---- */

struct edits_name {
    struct edits_commit erasure, put, removal; /* The last of each. The removal is this node's. */
    bool is_unsent;                            /* A removal by this node was excluded. */
    struct edits_commit creation;              /* The first put after the last deletion. */
};

static struct edits_name edits_read_name(struct msy_folder *folder, meshsync_bytes key)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    struct edits_name found = {.put.lsn = 0};
    bool is_live = true;
    meshsync_status status = meshsync_history_open(folder->space->handle, folder->collection,
                                                   &(meshsync_path){&key, 1}, &history, NULL);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, NULL)) == MESHSYNC_OK) {
        const struct edits_commit commit = {change.lsn, change.hlc};
        const int32_t type = change.ops_count > 0 ? change.ops[change.ops_count - 1].type : 0;
        found.is_unsent |= change.excluded && change.local && type == MESHSYNC_EVENT_DELETE;
        if (change.excluded || change.ops_count == 0) {
            continue;
        }
        is_live &= type == MESHSYNC_EVENT_PUT;
        found.creation = is_live ? commit : found.creation;
        if (change.erasure != 0) {
            found.erasure = found.erasure.lsn == 0 ? commit : found.erasure;
        } else if (type == MESHSYNC_EVENT_PUT) {
            found.put = found.put.lsn == 0 ? commit : found.put;
        } else if (type == MESHSYNC_EVENT_DELETE && change.local) {
            found.removal = found.removal.lsn == 0 ? commit : found.removal;
        }
    }
    meshsync_history_close(history);
    (void)msy_rows_check(&folder->rows, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    return found;
}

static bool edits_races(struct msy_folder *folder, struct edits_commit commit,
                        struct edits_commit erasure)
{
    return commit.lsn != 0 && !edits_follows(folder, commit, erasure) &&
           !edits_follows(folder, erasure, commit);
}

/* A rename that the erasing node had received is a copy, which the user may have chosen to keep. */
static bool edits_has_left(struct msy_folder *folder, const struct msy_folder_entry *entry,
                           meshsync_bytes key, bool is_last)
{
    if (!msy_erased_edits_may_apply(folder, key)) {
        return false;
    }
    const struct edits_name name = edits_read_name(folder, key);
    if (name.erasure.lsn == 0 || edits_races(folder, name.removal, name.erasure)) {
        return name.erasure.lsn != 0;
    }
    /* The halves of the last rename, or of an excluded one, need not both have taken effect. */
    if (!(is_last || name.is_unsent) ||
        (name.put.lsn != 0 && edits_follows(folder, name.put, name.erasure))) {
        return false;
    }
    return !edits_has_base(&entry->facts.files[0]) ||
           edits_races(folder, edits_read_name(folder, entry->record.key).creation, name.erasure);
}

bool msy_erased_edits_is_renamed(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const char *origin = entry->record.origin;
    for (const char *key = origin; key != NULL;) {
        const char *end = strstr(key, MSY_ORIGIN_SEPARATOR);
        const size_t len = end != NULL ? (size_t)(end - key) : strlen(key);
        if (edits_has_left(folder, entry, msy_bytes(key, len), key == origin)) {
            return true;
        }
        key = end != NULL ? end + strlen(MSY_ORIGIN_SEPARATOR) : NULL;
    }
    return false;
}
