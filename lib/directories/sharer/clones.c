/* SPDX-License-Identifier: Apache-2.0 */
/* Compares each cloned file of a space with the hashes that the last clone has recorded. */
#include "sharer/clones.h"

#include "api/check_arguments.h"
#include "sharer/source.h"

struct clones_search {
    struct msy_source source;
    meshsync_space *local;
    struct msy_share_copy copy;
    struct msy_shared_file file;
};

/* The record is read after the file, because a follower writes it before it replaces the file. */
static meshsync_status clones_compare(struct clones_search *search, bool *is_edited)
{
    struct msy_shared_file *file = &search->file;
    struct msy_clone_record record;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    uint8_t hash[32];
    const meshsync_bytes key = {hash, sizeof hash};
    memcpy(file->path, search->copy.path, sizeof file->path);
    if (!msy_source_describe(&search->source, file)) {
        *is_edited = file->stamp[0] != '\0'; /* An unreadable file may have edits. */
        return MESHSYNC_OK;
    }
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)file->path, strlen(file->path),
                             NULL, 0);
    meshsync_status status = meshsync_snapshot_open(search->local, &snapshot, search->source.error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, MSY_CLONE_RECORD_COLLECTION, &(meshsync_path){&key, 1},
                              &entry, search->source.error);
    }
    if (status == MESHSYNC_OK && entry.value.bytes.len >= sizeof record) {
        memcpy(&record, entry.value.bytes.data, sizeof record);
        *is_edited = memcmp(record.space, search->copy.space, sizeof record.space) == 0 &&
                     memcmp(record.file, file->hash, sizeof record.file) != 0 &&
                     memcmp(record.other, file->hash, sizeof record.other) != 0 &&
                     msy_shared_file_problem(file) == NULL;
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status clones_scan(struct clones_search *search, msy_sharer_clone_fn visit,
                                   void *user)
{
    struct msy_share_copy *copy = &search->copy;
    const uint8_t *id = meshsync_space_id(search->source.space);
    meshsync_error *error = search->source.error;
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(search->local, &snapshot, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, MSY_SHARE_COPY_COLLECTION, NULL, &scan, error);
    }
    while (status == MESHSYNC_OK && id != NULL &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        bool is_edited = false;
        if (entry.value.bytes.len < sizeof *copy) {
            continue;
        }
        memcpy(copy, entry.value.bytes.data, sizeof *copy);
        copy->collection[sizeof copy->collection - 1] = copy->path[sizeof copy->path - 1] = '\0';
        if (copy->is_source == 0 && memcmp(copy->space, id, sizeof copy->space) == 0) {
            status = clones_compare(search, &is_edited);
        }
        if (is_edited) {
            visit(user, copy->collection, copy->path);
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_clones_list_edited(meshsync_space *space, msy_sharer_clone_fn visit, void *user,
                                       meshsync_error *error)
{
    meshsync_space *own = NULL, *local = NULL;
    const char *name = NULL;
    meshsync_status status = msy_check_space(space, &own, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; name == NULL || strcmp(name, MSY_SHARE_COPY_SPACE) != 0; i++) {
        if (meshsync_local_at(meshsync_space_node(space), i, &local) != MESHSYNC_OK) {
            return MESHSYNC_OK;
        }
        name = meshsync_space_name(local);
    }
    struct clones_search *search = msy_new(&own->node->alloc, sizeof *search);
    if (search == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    search->source = (struct msy_source){.space = space, .error = error};
    search->local = local;
    status = clones_scan(search, visit, user);
    msy_free(&own->node->alloc, search, sizeof *search);
    return status;
}
