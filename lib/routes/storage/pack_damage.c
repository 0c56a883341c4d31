/* SPDX-License-Identifier: Apache-2.0 */
/* A reader that fails on a pack puts a report beside it, and writers then treat its contents as
 * missing. A report is not signed, because a job with a read key must be able to make one. It
 * deletes nothing, and readers still try the pack, so a false one only costs a copy. */
#include "storage/pack_damage.h"

#include <stdio.h>

#include "storage/backend.h"
#include "storage/pack_marks.h"
#include "storage/pack_path.h"

enum { PACK_REPORT_NAME_BYTES = sizeof MSY_PACK_REPORTS + (size_t)2 * MSY_PACK_ID_BYTES };

enum msy_packs_health msy_packs_health_get(struct msy_packs *packs)
{
    return (enum msy_packs_health)msy_packs_mark_peek(packs->storage, MSY_PACKS_HEALTH);
}

void msy_packs_health_set(struct msy_packs *packs, enum msy_packs_health health)
{
    const enum msy_packs_health old = msy_packs_health_get(packs);
    if (old != health && old != MSY_PACKS_UNREPORTED) {
        msy_packs_health_reset(packs, health);
    }
}

void msy_packs_health_reset(struct msy_packs *packs, enum msy_packs_health health)
{
    const meshsync_error kept = *packs->error; /* The caller reports the damage itself. */
    if (msy_node_may_write(packs->storage->space->node, NULL) == MESHSYNC_OK) {
        (void)msy_packs_mark_put(packs, MSY_PACKS_HEALTH, health);
    }
    *packs->error = kept;
}

meshsync_status msy_packs_check_reported(struct msy_packs *packs)
{
    return msy_packs_health_get(packs) != MSY_PACKS_UNREPORTED
               ? MESHSYNC_OK
               : msy_fail(packs->error, MESHSYNC_E_STORE_CORRUPT,
                          "this device has read a damaged object, but could not report that to the "
                          "storage; verify the space's contents here, and on a writer");
}

void msy_packs_describe_health(struct msy_storage *storage, meshsync_storage_info *info)
{
    if (info->status == MESHSYNC_OK && msy_packs_mark_peek(storage, MSY_PACKS_HEALTH) != 0) {
        info->status = MESHSYNC_E_STORE_CORRUPT;
        (void)snprintf(info->problem, sizeof info->problem,
                       "files in the storage are damaged, archived or lost; verifying the contents "
                       "names them, and a sync or push on a device that has them uploads "
                       "them again; if none has, delete the tags that it names");
    }
}

bool msy_packs_is_damage(const struct msy_packs *packs, meshsync_status status)
{
    return status == MESHSYNC_E_STORE_CORRUPT ||
           msy_backend_is_archived(&packs->storage->backend, status);
}

static const char *pack_report_name(const struct msy_pack *pack, char name[PACK_REPORT_NAME_BYTES])
{
    memcpy(name, MSY_PACK_REPORTS, sizeof MSY_PACK_REPORTS);
    msy_hex_encode(name + strlen(MSY_PACK_REPORTS), pack->id, sizeof pack->id);
    return name;
}

void msy_packs_report(struct msy_packs *packs, uint32_t number)
{
    const meshsync_cold_tier *backend = &packs->storage->backend;
    struct msy_pack *pack = &packs->packs.items[number];
    meshsync_error ignored = {.status = MESHSYNC_OK};
    char name[PACK_REPORT_NAME_BYTES];
    if (pack->has_failed) {
        return;
    }
    pack->has_failed = true;
    if (!pack->is_reported && !pack->is_archived) {
        pack->is_reported = backend->put(backend->user, pack_report_name(pack, name),
                                         msy_key_name("damaged\n"), &ignored) == MESHSYNC_OK;
    }
    msy_packs_health_set(packs, pack->is_reported || pack->is_archived ? MSY_PACKS_LACKING
                                                                       : MSY_PACKS_UNREPORTED);
}

void msy_packs_withdraw(struct msy_packs *packs, uint32_t number)
{
    const meshsync_cold_tier *backend = &packs->storage->backend;
    struct msy_pack *pack = &packs->packs.items[number];
    meshsync_error ignored = {.status = MESHSYNC_OK};
    char name[PACK_REPORT_NAME_BYTES];
    if (pack->is_reported && packs->storage->may_delete) {
        pack->is_reported =
            backend->remove(backend->user, pack_report_name(pack, name), &ignored) != MESHSYNC_OK;
    }
}

bool msy_packs_is_suspect(struct msy_packs *packs, const struct msy_content_root *root)
{
    for (uint32_t i = 0; (i = msy_packs_next_extent(packs, root, i)) != 0;) {
        const struct msy_pack *pack = &packs->packs.items[packs->extents[i].pack];
        if (pack->is_listed && !msy_pack_is_sound(pack)) {
            return true;
        }
    }
    return packs->has_links && msy_packs_lack(packs, root) &&
           msy_pack_path_exists(packs, root, MSY_PACK_LISTED);
}

meshsync_status msy_packs_want_gaps(struct msy_packs *packs, const struct msy_content_root *root,
                                    struct msy_buf *wants)
{
    struct msy_buf list;
    if (!msy_packs_is_suspect(packs, root) || msy_packs_have(packs, root)) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&list, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status =
        msy_packs_cover(packs, root, (struct msy_cstore_range){0, root->size}, false, &list);
    const struct msy_pack_part *parts = (const void *)list.data;
    for (size_t i = 0; i < list.len / sizeof *parts && status == MESHSYNC_OK; i++) {
        const struct msy_pack_want want = {
            .root = *root, .range = parts[i].range, .resumed_fd = -1};
        status = parts[i].extent == 0 ? msy_buf_append(wants, &want, sizeof want) : status;
    }
    msy_buf_fini(&list);
    return status;
}

meshsync_status msy_packs_unless_lost(struct msy_packs *packs, meshsync_status status)
{
    if (status != MESHSYNC_E_NOT_FOUND && !msy_packs_is_damage(packs, status)) {
        return status;
    }
    msy_error_clear(packs->error);
    return packs->failed;
}
