/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes unreferenced contents without a lock. It retires packs, reads the log again, copies what
 * is still referenced, and only then deletes them. A pusher looks for markers after its envelope,
 * so at least one of the two sees the other. */
#include <stdlib.h>

#include "files/all_references.h"
#include "storage/marker.h"
#include "storage/merge_rule.h"
#include "storage/pack_bases.h"
#include "storage/pack_damage.h"
#include "storage/packs.h"
#include "storage/state.h"
#include "storage/storage_time.h"

enum {
    /* More than twice the time for which a mount caches a listing: a minute by default with NFS,
     * and five with rclone. */
    PACK_SETTLE_MS = 15 * 60 * 1000,
    PACK_GARBAGE_SHARE = 10, /* Pruning rewrites a pack to free at least this part of it. */
    PACK_SEARCHES_MAX = 16,  /* Of an erasure. All running members rewrite packs at that time. */
    PACK_ATTEMPTS_MAX = 4    /* While other members keep deleting or adding packs. */
};

struct pack_pruner {
    struct msy_packs *packs;
    struct msy_packs_pruning pruning; /* Zeros for an erasure or a merge. */
    uint64_t wait_ms;
    uint64_t erasures; /* Of the session, before the references were found. */
    bool is_erasure;
    bool is_merge;      /* Every content counts as referenced. */
    bool only_finishes; /* It retires no further packs, which would restart the wait. */
    /* Once compaction has discarded history, replaced files look like erased ones. No pack is then
     * deleted until all writers have acknowledged the erasure. */
    bool needs_history, lacks_history;
    bool lacks_tag; /* A tag is unreadable, so the references are unknown. */
    struct msy_packs_pruned result;
    struct msy_pack_bases bases;
    struct msy_buf wants;
};

static bool pack_awaits_writers(const struct pack_pruner *pruner)
{
    return pruner->needs_history && pruner->lacks_history;
}

static bool pack_defers_deletion(const struct pack_pruner *pruner)
{
    return pruner->wait_ms > 0 || pack_awaits_writers(pruner);
}

static meshsync_status pack_find_references(struct pack_pruner *pruner)
{
    struct msy_packs *packs = pruner->packs;
    for (uint32_t i = 1; i < packs->extents_end; i++) {
        packs->extents[i].is_referenced = packs->extents[i].is_needed = pruner->is_merge;
    }
    pruner->erasures = packs->storage->erasures;
    msy_pack_bases_reset(&pruner->bases);
    if (packs->extents_end <= 1 || pruner->is_merge) {
        return MESHSYNC_OK;
    }
    meshsync_space *space = packs->storage->space;
    meshsync_status status = pruner->pruning.protect != NULL
                                 ? pruner->pruning.protect(pruner->pruning.user)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = msy_references_visit_all(space, msy_pack_bases_note, &pruner->bases, packs->error);
    }
    pruner->lacks_tag = status == MESHSYNC_E_BUSY;
    /* An offline member can still rename or tag a replaced file, without having its bytes. */
    if (status == MESHSYNC_OK && pruner->is_erasure) {
        status = msy_references_visit_past(space, msy_pack_bases_note, &pruner->bases,
                                           &pruner->lacks_history, packs->error);
    }
    return status == MESHSYNC_OK ? msy_pack_bases_choose(&pruner->bases, pruner->is_erasure)
                                 : status;
}

static bool pack_is_wasteful(struct pack_pruner *pruner, const struct msy_pack *pack)
{
    const uint64_t now_ms = msy_storage_now_ms(pruner->packs->storage);
    const struct msy_pack_extent *extents = &pruner->packs->extents[pack->first];
    uint64_t bytes = 0;
    bool has_garbage = false;
    for (const struct msy_pack_extent *extent = extents; extent < extents + pack->count; extent++) {
        if (pruner->is_erasure ? !extent->is_referenced : !extent->is_needed) {
            has_garbage = true;
            bytes += extent->is_hole ? 0 : extent->range.end - extent->range.first;
        }
    }
    if (pruner->is_erasure || !has_garbage) {
        /* A pack that was already checked for these erasures stays. Its unreferenced contents
         * belong to a running push, or were replaced later. */
        return has_garbage &&
               (pack->erasures == 0 || pack->erasures != pruner->packs->storage->erasures);
    }
    /* No erasure waits for a job, so a killed one may have left an erased file in such a pack. */
    if (bytes < pack->data_bytes / PACK_GARBAGE_SHARE && pack->erasures >= pruner->erasures) {
        return false;
    }
    const bool is_young =
        now_ms - msy_files_min(now_ms, pack->created_ms) < pruner->pruning.grace_ms;
    pruner->result.spared_bytes += is_young ? bytes : 0;
    return !is_young;
}

/* An unsound pack stays while a file has no other copy, so that restoring it brings that back. */
static bool pack_awaits_restore(const struct pack_pruner *pruner, const struct msy_pack *pack)
{
    for (uint32_t i = 0; !pruner->is_erasure && !msy_pack_is_sound(pack) && i < pack->count; i++) {
        const struct msy_pack_extent *extent = &pruner->packs->extents[pack->first + i];
        if (extent->is_referenced && msy_packs_lack(pruner->packs, &extent->root)) {
            return true;
        }
    }
    return false;
}

/* Also chooses the packs of other prunes, which may have been killed. Returns false for none. */
static bool pack_choose(struct pack_pruner *pruner)
{
    const struct msy_pack_table *table = &pruner->packs->packs;
    bool has_chosen = false;
    pruner->result.spared_bytes = 0;
    for (uint32_t i = 1; i < table->end; i++) {
        struct msy_pack *pack = &table->items[i];
        pack->is_chosen = pack->is_listed
                              ? pack->is_known && !pack_awaits_restore(pruner, pack) &&
                                    (pack->is_retired ||
                                     (!pruner->only_finishes && pack_is_wasteful(pruner, pack)))
                              : pack->is_retired;
        pack->is_retired = pack->is_retired || pack->is_chosen;
        has_chosen = has_chosen || pack->is_chosen;
    }
    return has_chosen;
}

/* Reads all that is referenced in the chosen packs. Reading prefers an unretired duplicate,
 * which is thus verified before it becomes the only copy. */
static meshsync_status pack_rescue(struct pack_pruner *pruner)
{
    struct msy_packs *packs = pruner->packs;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&pruner->wants);
    for (uint32_t i = 1; i < packs->extents_end && status == MESHSYNC_OK; i++) {
        const struct msy_pack_extent *extent = &packs->extents[i];
        const struct msy_pack *pack = &packs->packs.items[extent->pack];
        const struct msy_pack_want want = {
            .root = extent->root, .range = extent->range, .resumed_fd = -1};
        if (!extent->is_referenced || !pack->is_chosen || !pack->is_listed) {
            continue;
        }
        if (extent->is_link) {
            const struct msy_pack_link link = packs->links[extent->offset]; /* The array moves. */
            status = msy_packs_put_link(packs, &link, true);
        } else if (!pack_defers_deletion(pruner) ||
                   !msy_packs_cover_all(packs, &extent->root, MSY_PACK_LASTING)) {
            status = msy_buf_append(&pruner->wants, &want, sizeof want);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_packs_copy(packs, (void *)pruner->wants.data,
                                pruner->wants.len / sizeof(struct msy_pack_want));
    }
    status = status == MESHSYNC_OK ? msy_pack_bases_rescue(&pruner->bases) : status;
    return status == MESHSYNC_OK ? msy_packs_drain(packs) : status;
}

/* After a merge has failed to read a pack, this spares the unreadable packs and copies the rest. */
static meshsync_status pack_rescue_singly(struct pack_pruner *pruner, meshsync_status status)
{
    struct msy_packs *packs = pruner->packs;
    if (status == MESHSYNC_OK || msy_packs_is_outage(status) || packs->failed != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        for (uint32_t k = 1; packs->packs.items[i].is_chosen && k < packs->extents_end; k++) {
            packs->extents[k].is_referenced = packs->extents[k].pack == i;
        }
        status = packs->packs.items[i].is_chosen ? pack_rescue(pruner) : MESHSYNC_OK;
        if (msy_packs_is_outage(status) || packs->failed != MESHSYNC_OK) {
            return status;
        }
        packs->packs.items[i].is_chosen = packs->packs.items[i].is_chosen && status == MESHSYNC_OK;
    }
    msy_error_clear(packs->error);
    return msy_packs_drain(packs);
}

/* With cached listings, a pusher can miss the markers while this node misses its envelope. Sets
 * wait_ms until the markers are too old for that. */
static meshsync_status pack_settle(struct pack_pruner *pruner)
{
    struct msy_packs *packs = pruner->packs;
    const uint64_t now_ms = msy_node_unix_ms(packs->storage->space->node);
    uint64_t chosen = 0, retired = 0, since_ms = 0;
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        const struct msy_pack *pack = &packs->packs.items[i];
        chosen += pack->is_chosen ? msy_get_be64(pack->id + MSY_STORAGE_KEY_ID_BYTES) : 0;
    }
    meshsync_status status = msy_packs_mark_get(packs, MSY_PACKS_RETIRED, &retired);
    status =
        status == MESHSYNC_OK ? msy_packs_mark_get(packs, MSY_PACKS_RETIRED_MS, &since_ms) : status;
    if (status == MESHSYNC_OK && (retired != chosen || since_ms > now_ms)) {
        since_ms = now_ms;
        status = msy_packs_mark_put(packs, MSY_PACKS_RETIRED_MS, since_ms);
        status =
            status == MESHSYNC_OK ? msy_packs_mark_put(packs, MSY_PACKS_RETIRED, chosen) : status;
    }
    pruner->wait_ms = PACK_SETTLE_MS - msy_files_min(PACK_SETTLE_MS, now_ms - since_ms);
    return status;
}

static meshsync_status pack_delete_chosen(struct pack_pruner *pruner)
{
    struct msy_packs *packs = pruner->packs;
    const struct msy_pack_table *table = &packs->packs;
    uint32_t attempts = 0;
    meshsync_status status = msy_packs_apply_chosen(packs, table, MSY_PACK_MARKERS, false);
    status = status == MESHSYNC_OK ? msy_storage_find_mounts(packs->storage, packs->error) : status;
    if (status == MESHSYNC_OK && packs->storage->has_weak_listings) {
        status = pack_settle(pruner);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    do { /* Another prune may have deleted a pack, because it knew of fewer references. */
        msy_error_clear(packs->error);
        status = msy_storage_read(packs->storage, packs->error);
        status = status == MESHSYNC_OK ? msy_packs_refresh(packs) : status;
        status = status == MESHSYNC_OK ? pack_find_references(pruner) : status;
        /* A listing can miss a link that is being moved, and an erasure spares no possible base. */
        if (status == MESHSYNC_OK && pruner->is_erasure && pruner->bases.lacks_path) {
            status = msy_packs_refresh(packs);
            status = status == MESHSYNC_OK ? pack_find_references(pruner) : status;
        }
        if (status == MESHSYNC_OK) {
            status = pack_rescue(pruner);
            status = pruner->is_merge ? pack_rescue_singly(pruner, status) : status;
        }
    } while (status == MESHSYNC_E_NOT_FOUND && ++attempts < PACK_ATTEMPTS_MAX);
    /* While the deletion waits, pushes already rely on the copies. */
    if (status != MESHSYNC_OK || pack_defers_deletion(pruner)) {
        return status;
    }
    for (uint32_t i = 1; i < table->end; i++) {
        struct msy_pack *pack = &table->items[i];
        pack->is_chosen = pack->is_chosen && (pack->is_known || !pack->is_listed);
        MSY_ASSERT(!pack->is_chosen || pack->is_retired);
    }
    MSY_ASSERT(packs->storage->state->has_read && msy_packs_are_flushed(packs));
    status = msy_storage_poll(packs->storage, packs->error); /* It reports a failed assertion. */
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_packs_apply_chosen(packs, table, MSY_PACK_PACKS, true);
    status = status == MESHSYNC_OK ? msy_packs_apply_chosen(packs, table, MSY_PACK_MARKERS, true)
                                   : status;
    for (uint32_t i = 1; i < table->end && status == MESHSYNC_OK; i++) {
        struct msy_pack *pack = &table->items[i];
        if (pack->is_chosen) {
            pruner->result.freed_bytes += pack->is_listed ? pack->bytes : 0;
            pack->is_listed = pack->is_retired = pack->is_chosen = false;
            msy_packs_withdraw(packs, i);
        }
    }
    return status;
}

/* Notes for the next index which packs hold no erased file. Once a member has acknowledged the
 * erasure, nobody waits for its tags, and the files that it sees may be replaced and compacted. */
static void pack_note_checked(const struct pack_pruner *pruner)
{
    const struct msy_packs *packs = pruner->packs;
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        struct msy_pack *pack = &packs->packs.items[i];
        bool is_clean = pack->is_listed && pack->is_known && pack->erasures < pruner->erasures;
        for (uint32_t k = 0; is_clean && k < pack->count; k++) {
            is_clean = packs->extents[pack->first + k].is_referenced;
        }
        if (is_clean) {
            pack->erasures = pruner->erasures;
            pack->index = 0;
        }
    }
}

/* Returns E_END if no pack had to go. */
static meshsync_status pack_prune_once(struct pack_pruner *pruner)
{
    struct msy_packs *packs = pruner->packs;
    if (!packs->storage->may_delete) {
        return msy_fail(packs->error, MESHSYNC_E_REFUSED,
                        "this device may not delete from the storage; ask an administrator");
    }
    msy_buf_init(&pruner->wants, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    msy_pack_bases_init(&pruner->bases, packs);
    meshsync_status status = msy_packs_refresh(packs);
    status = status == MESHSYNC_OK ? pack_find_references(pruner) : status;
    const bool has_chosen = status == MESHSYNC_OK && pack_choose(pruner);
    packs->is_pruning = true;
    status = has_chosen ? pack_delete_chosen(pruner) : status;
    packs->is_pruning = false;
    if (status == MESHSYNC_OK && pruner->is_erasure && !msy_packs_is_pushed(packs)) {
        status = has_chosen ? pack_find_references(pruner) : status; /* For the copies. */
        pack_note_checked(pruner);
    }
    status = status == MESHSYNC_OK ? msy_packs_write_index(packs, true) : status;
    pruner->result.base_bytes = pruner->bases.base_bytes;
    pruner->result.lacks_path = pruner->bases.lacks_path;
    msy_pack_bases_fini(&pruner->bases);
    msy_buf_fini(&pruner->wants);
    return status == MESHSYNC_OK && !has_chosen ? MESHSYNC_E_END : status;
}

meshsync_status msy_packs_prune(struct msy_packs *packs, const struct msy_packs_pruning *how,
                                struct msy_packs_pruned *pruned)
{
    struct pack_pruner pruner = {.packs = packs, .pruning = *how};
    const uint64_t uploaded_bytes = packs->uploaded_bytes;
    meshsync_status status = msy_storage_find_mounts(packs->storage, packs->error);
    if (status == MESHSYNC_OK && packs->storage->has_weak_listings) {
        pruner.only_finishes = true;
        status = msy_files_ended(pack_prune_once(&pruner));
        pruner.only_finishes = false;
    }
    status = status == MESHSYNC_OK ? msy_files_ended(pack_prune_once(&pruner)) : status;
    *pruned = pruner.result;
    pruned->wait_ms = pruner.wait_ms;
    pruned->freed_bytes -=
        msy_files_min(pruned->freed_bytes, packs->uploaded_bytes - uploaded_bytes);
    return status;
}

/* ---- Merging small packs ---- */

enum {
    PACK_SMALL_BYTES = 256 << 10,     /* Reading more than this outweighs the cost of a request. */
    PACK_MERGE_BYTES_MAX = 512 << 10, /* Limits what a small push downloads. */
    PACK_MERGE_PACKS_MAX = 256        /* The next pushes merge the rest of a backlog. */
};

struct pack_small {
    uint32_t bytes, number;
};

static int pack_smallest_first(const void *a, const void *b)
{
    const struct pack_small *left = a;
    const struct pack_small *right = b;
    return (left->bytes > right->bytes) - (left->bytes < right->bytes);
}

/* Clears `list` unless a merge is due, and otherwise leaves the struct pack_small to merge. */
static meshsync_status pack_find_merge(const struct msy_packs *packs, struct msy_buf *list)
{
    struct msy_merge_search search = {.count = 0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 1; i < packs->packs.end && status == MESHSYNC_OK; i++) {
        const struct msy_pack *pack = &packs->packs.items[i];
        const struct pack_small small = {pack->bytes, i};
        if (pack->is_listed && pack->is_known && msy_pack_is_sound(pack) &&
            pack->bytes < PACK_SMALL_BYTES) {
            status = msy_buf_append(list, &small, sizeof small);
        }
    }
    struct pack_small *all = (void *)list->data;
    const size_t count = list->len / sizeof *all;
    if (status == MESHSYNC_OK && count >= MSY_MERGE_DUE_OBJECTS) {
        qsort(all, count, sizeof *all, pack_smallest_first);
        for (size_t i = 0; i < msy_files_min(count, PACK_MERGE_PACKS_MAX); i++) {
            msy_merge_search_add(&search, all[i].bytes,
                                 search.count == 0 ||
                                     search.added_bytes + all[i].bytes <= PACK_MERGE_BYTES_MAX);
        }
    }
    list->len = search.count * sizeof *all;
    return status;
}

meshsync_status msy_packs_merge(struct msy_packs *packs)
{
    struct pack_pruner pruner = {.packs = packs, .is_merge = true};
    struct msy_buf list;
    msy_buf_init(&list, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    pruner.wants = list;
    msy_pack_bases_init(&pruner.bases, packs);
    meshsync_status status = pack_find_merge(packs, &list);
    bool merges = status == MESHSYNC_OK && list.len > 0 && !packs->storage->has_weak_listings &&
                  msy_packs_can_delete(packs);
    status = merges ? msy_storage_find_mounts(packs->storage, packs->error) : status;
    /* With weak listings, a merge could not delete its packs before the push has ended. */
    merges = merges && status == MESHSYNC_OK && !packs->storage->has_weak_listings;
    for (uint32_t i = 1; merges && i < packs->packs.end; i++) {
        struct msy_pack *pack = &packs->packs.items[i];
        pack->is_chosen = pack->is_retired && !pack->is_listed; /* A killed merge's marker. */
    }
    const struct pack_small *small = (const void *)list.data;
    for (size_t i = 0; merges && i < list.len / sizeof *small; i++) {
        struct msy_pack *pack = &packs->packs.items[small[i].number];
        pack->is_chosen = pack->is_retired = true;
    }
    status = merges ? pack_delete_chosen(&pruner) : status;
    status = merges && status == MESHSYNC_OK ? msy_packs_write_index(packs, false) : status;
    msy_pack_bases_fini(&pruner.bases);
    msy_buf_fini(&pruner.wants);
    msy_buf_fini(&list);
    return status;
}

/* ---- Erasing ---- */

/* Gets the fingerprint of the objects that were examined, unless a pack could not be. */
static meshsync_status pack_vouch(const struct msy_packs *packs, const struct msy_pack_table *table,
                                  uint64_t *fingerprint)
{
    char name[MSY_PACK_NAME_BYTES];
    for (uint32_t i = 1; i < table->end; i++) {
        const struct msy_pack *pack = &table->items[i];
        if (pack->is_listed && !pack->is_known) {
            msy_pack_name(table->prefix, pack->id, name);
            return msy_fail(packs->error, MESHSYNC_E_STORE_CORRUPT,
                            "the storage's object %s cannot be read, and may hold erased data; %s, "
                            "or delete it",
                            name,
                            msy_packs_key(packs, pack) != NULL ? "restore it"
                                                               : "sync again to get its key");
        }
        *fingerprint += pack->is_listed ? msy_get_be64(pack->id + MSY_STORAGE_KEY_ID_BYTES) : 0;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_packs_erase(struct msy_packs *packs, bool is_acknowledged,
                                meshsync_error *delay)
{
    struct pack_pruner pruner = {.packs = packs,
                                 .is_erasure = true,
                                 .needs_history = !is_acknowledged && !msy_packs_is_pushed(packs)};
    uint64_t examined = packs->storage->erasures;
    uint64_t listed = 0;
    uint64_t mark = 0;
    meshsync_status status = msy_packs_mark_get(packs, MSY_PACKS_ERASED, &mark);
    status = status == MESHSYNC_OK ? msy_packs_fingerprint(packs, &listed) : status;
    if (status != MESHSYNC_OK || mark == examined + listed ||
        (pruner.needs_history && mark == ~(examined + listed))) {
        return status;
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < PACK_SEARCHES_MAX; i++) {
        status = pack_prune_once(&pruner);
        if (msy_files_ended(status) == MESHSYNC_OK && pack_awaits_writers(&pruner)) {
            return msy_packs_mark_put(packs, MSY_PACKS_ERASED, ~(examined + listed));
        }
        if (pruner.lacks_tag) { /* Its data comes only when another member has synced. */
            (void)msy_fail_from(delay, status, packs->error, "%s", packs->error->message);
            msy_error_clear(packs->error);
            return MESHSYNC_OK;
        }
        if (pruner.wait_ms > 0) {
            (void)msy_fail(delay, MESHSYNC_E_BUSY,
                           "a network file system may not list other members' uploads yet; sync "
                           "again in %u min",
                           (unsigned)((pruner.wait_ms + 59999) / 60000));
            return msy_files_ended(status);
        }
    }
    if (status == MESHSYNC_OK) {
        return msy_fail(
            packs->error, MESHSYNC_E_BUSY,
            "another member is uploading files, so the erasure is not finished; sync again later");
    }
    status = status == MESHSYNC_E_END ? pack_vouch(packs, &packs->packs, &examined) : status;
    status = status == MESHSYNC_OK ? pack_vouch(packs, &packs->indexes, &examined) : status;
    status = status == MESHSYNC_OK ? msy_packs_delete_hidden(packs, &packs->packs) : status;
    status = status == MESHSYNC_OK ? msy_packs_delete_hidden(packs, &packs->indexes) : status;
    return status == MESHSYNC_OK ? msy_packs_mark_put(packs, MSY_PACKS_ERASED, examined) : status;
}
