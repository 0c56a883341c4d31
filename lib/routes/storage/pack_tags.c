/* SPDX-License-Identifier: Apache-2.0 */
/* The tagger's half of the protocol with a prune: after its envelope, it looks for the markers and
 * the snapshot of a prune that has not seen that envelope. */
#include "storage/pack_tags.h"

#include <stdio.h>

#include "base/internal_collections.h"
#include "files/references.h"
#include "storage/pack_damage.h"
#include "storage/packs.h"
#include "storage/state.h"

enum { PROMISE_FILE_BYTES = 64 }; /* Of a path in a message. */

struct promise {
    uint8_t id[MSY_TAG_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Of a tag or an alias. */
    struct msy_tag_scope scope;
};
struct promise_file {
    struct msy_content_root root;
    char shown[PROMISE_FILE_BYTES];
};
struct promise_check {
    struct msy_packs *packs;
    const struct msy_tag_sources *sources;
    meshsync_error *lack;
    bool lacks_name;  /* `lack` is about a name that a user has given. */
    bool lacks_other; /* A tag of another path lacks files, so it stays unconfirmed. */
    struct msy_buf promises, absent;
    struct msy_tip last; /* The change of this device's newest tag, without its hash. */
    uint64_t last_lsn, confirmed_lsn;
    const char *whole; /* The last tag that had all its files. Only differences are read. */
    struct msy_reference_difference scan;
};

/* ---- The last confirmation ---- */

/* The marks name a change by its actor and sequence number, because installing a snapshot gives
 * every change a new LSN. */
static meshsync_status promise_save_last(const struct promise_check *check)
{
    struct msy_packs *packs = check->packs;
    uint64_t marks[MSY_PACKS_MARKS];
    const meshsync_status status = msy_packs_marks_get(packs->storage, marks, packs->error);
    marks[MSY_PACKS_TAGS_SEQ] = check->last.seq;
    marks[MSY_PACKS_TAGS_ACTOR] = msy_get_be64(check->last.actor.id);
    marks[MSY_PACKS_TAGS_ACTOR_END] = msy_get_be64(check->last.actor.id + sizeof *marks);
    return status == MESHSYNC_OK ? msy_packs_marks_put(packs->storage, marks, packs->error)
                                 : status;
}

/* Gets the LSN of the marked change or, if that was discarded, of the device's last stored change
 * before it. Yields 0 if there is none. */
static meshsync_status promise_find_confirmed(struct msy_store_txn *txn, uint32_t space,
                                              const uint64_t marks[MSY_PACKS_MARKS], uint64_t *lsn)
{
    struct msy_epoch epoch = {.has_predecessor = true,
                              .predecessor.seq = marks[MSY_PACKS_TAGS_SEQ]};
    meshsync_status status = MESHSYNC_OK;
    msy_put_be64(epoch.predecessor.actor.id, marks[MSY_PACKS_TAGS_ACTOR]);
    msy_put_be64(epoch.predecessor.actor.id + sizeof *marks, marks[MSY_PACKS_TAGS_ACTOR_END]);
    while (status == MESHSYNC_OK && epoch.has_predecessor) {
        struct msy_tip tip = epoch.predecessor;
        status = msy_history_stored_until(txn, space, &tip.actor, &tip.seq, lsn);
        if (status != MESHSYNC_E_END) {
            return status;
        }
        status = msy_history_epoch(txn, space, &tip.actor, &epoch);
    }
    *lsn = 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

__attribute__((noinline)) static meshsync_status
promise_note_last(struct promise_check *check, struct msy_store_txn *txn, uint64_t lsn)
{
    struct msy_record record;
    struct msy_change_header header;
    meshsync_bytes header_bytes, body;
    const uint8_t *signature = NULL;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse_header(record.change, &header, &header_bytes, &signature, &body);
    }
    if (status == MESHSYNC_OK) {
        check->last = (struct msy_tip){.actor = header.actor, .seq = header.seq};
        check->last_lsn = lsn;
    }
    return status;
}

/* ---- The unconfirmed tags ---- */

static meshsync_status promise_add(struct promise_check *check, struct msy_store_txn *txn,
                                   const struct msy_tag *tag)
{
    const meshsync_space *space = check->packs->storage->space;
    const uint32_t number = msy_space_in(txn, space->number);
    struct promise promise;
    struct msy_tag target;
    uint8_t device[32];
    uint64_t at_ms = 0;
    meshsync_status status = msy_access_author(txn, number, tag->lsn, device, &at_ms);
    if (status != MESHSYNC_OK || memcmp(device, space->node->id, sizeof device) != 0) {
        return status;
    }
    struct msy_record record;
    /* Other jobs with the same key answer for their own tags. */
    if (space->node->is_read_key &&
        ((status = msy_history_record_head(txn, tag->lsn, &record)) != MESHSYNC_OK ||
         (record.flags & MSY_RECORD_LOCAL) == 0)) {
        return status;
    }
    if (tag->lsn > check->last_lsn &&
        (status = promise_note_last(check, txn, tag->lsn)) != MESHSYNC_OK) {
        return status;
    }
    status = msy_tag_resolve(txn, number, tag->name, &target, NULL);
    if (status != MESHSYNC_OK) { /* Nobody can read such a name, whatever the storage has. */
        return status == MESHSYNC_E_STATE || msy_references_unreadable(status) ? MESHSYNC_OK
                                                                               : status;
    }
    msy_tag_id(&target, promise.id);
    memcpy(promise.name, tag->name, sizeof promise.name);
    status = msy_tag_scope_get(txn, number, &target, &promise.scope);
    return status == MESHSYNC_OK ? msy_buf_append(&check->promises, &promise, sizeof promise)
                                 : status;
}

static meshsync_status promise_collect(struct promise_check *check)
{
    const meshsync_space *space = check->packs->storage->space;
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag;
    char after[sizeof tag.name] = "";
    uint64_t marks[MSY_PACKS_MARKS];
    meshsync_status status = msy_packs_marks_get(check->packs->storage, marks, check->packs->error);
    status = status == MESHSYNC_OK
                 ? msy_node_begin_long_read(space->node, &txn, check->packs->error)
                 : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number), mark = msy_store_mark(txn);
    status = promise_find_confirmed(txn, number, marks, &check->confirmed_lsn);
    while (status == MESHSYNC_OK &&
           (status = msy_tag_next(txn, number, msy_key_name(after), &tag)) == MESHSYNC_OK) {
        memcpy(after, tag.name, sizeof after);
        status = tag.lsn > check->confirmed_lsn ? promise_add(check, txn, &tag) : status;
        msy_store_release(txn, mark);
    }
    msy_node_end_read(txn);
    return msy_files_ended(status);
}

/* ---- Their data ---- */

static meshsync_status promise_offer(struct msy_storage *storage, const void *promises,
                                     meshsync_error *error)
{
    const struct msy_buf *list = promises;
    struct msy_buf *wanted = &storage->state->ledger.wanted;
    meshsync_status status = MESHSYNC_OK;
    (void)error;
    for (size_t at = 0; at < list->len && wanted->len < wanted->max && status == MESHSYNC_OK;
         at += sizeof(struct promise)) {
        /* A difference would need a base that every reader has pinned. */
        uint8_t entry[MSY_NOTE_TAG_BYTES] = {[MSY_TAG_ID_BYTES] = MSY_BASE_NONE};
        memcpy(entry, list->data + at, MSY_TAG_ID_BYTES);
        if (msy_list_find(wanted, sizeof entry, msy_bytes(entry, MSY_TAG_ID_BYTES)) == NULL) {
            status = msy_buf_append(wanted, entry, sizeof entry);
        }
    }
    return status;
}

/* A new snapshot may have replaced the history from which others would compute the tags. A job
 * cannot ask for their data, so the next envelope carries it unasked. */
static meshsync_status promise_offer_data(const struct promise_check *check)
{
    struct msy_packs *packs = check->packs;
    const uint64_t seals = packs->storage->state->view.seals;
    uint64_t known = 0;
    meshsync_status status = msy_packs_mark_get(packs, MSY_PACKS_TAGS_SEALS, &known);
    if (status != MESHSYNC_OK || known == seals) {
        return status;
    }
    /* A push on this node may have chosen an earlier state, which it has yet to tag. */
    if (check->promises.len == 0 && !packs->storage->state->is_workcopy) {
        return status;
    }
    if (check->promises.len > 0) {
        status = msy_storage_step(packs->storage, promise_offer, &check->promises, packs->error);
    }
    return status == MESHSYNC_OK
               ? msy_storage_unless_full(msy_packs_mark_put(packs, MSY_PACKS_TAGS_SEALS, seals))
               : status;
}

/* ---- Their files ---- */

static meshsync_status promise_visit(void *user, struct msy_view *view,
                                     const struct msy_cstore_place *place,
                                     const meshsync_entry *entry)
{
    struct promise_check *check = user;
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        if (msy_packs_have(check->packs, &reference.root)) {
            continue;
        }
        struct promise_file file = {.root = reference.root};
        msy_references_show(place, file.shown, sizeof file.shown);
        status = msy_buf_append(&check->absent, &file, sizeof file);
    }
    return msy_files_ended(status);
}

/* Lists the files of a tag that have no unretired copy. */
static meshsync_status promise_find_absent(struct promise_check *check, const char *name)
{
    meshsync_snapshot *snapshot = NULL;
    struct msy_tag tag, whole;
    msy_buf_reset(&check->absent);
    meshsync_status status = msy_references_open(check->packs->storage->space, name, &snapshot);
    if (status != MESHSYNC_OK) { /* It was deleted meanwhile, or only others can read it. */
        return msy_references_unreadable(status) ? MESHSYNC_OK : status;
    }
    struct msy_view *view = &snapshot->view;
    const bool has_neighbour =
        check->whole != NULL && !msy_store_has_excluded(view->txn) &&
        msy_tag_resolve(view->txn, view->space, check->whole, &whole, NULL) == MESHSYNC_OK;
    status = msy_tag_resolve(view->txn, view->space, name, &tag, check->packs->error);
    if (status == MESHSYNC_OK) {
        status = msy_references_compare(&check->scan, view->txn, view->space, &tag,
                                        has_neighbour ? &whole : NULL);
    }
    const uint32_t mark = msy_store_mark(snapshot->txn);
    while (status == MESHSYNC_OK && (status = msy_packs_tick(check->packs)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, mark);
        status = msy_references_scan_difference(&check->scan, view, promise_visit, check);
    }
    msy_snapshot_free(snapshot);
    return msy_files_ended(status);
}

enum promise_kind {
    PROMISE_NAME,        /* A tag or an alias that a user has given. */
    PROMISE_OWN_VERSION, /* One that this device has pushed, and has yet to deliver. */
    PROMISE_OLD_VERSION  /* This device has only written its tag again, for the sake of a name. */
};

/* A push makes a tag for each version, and writes a record of the same name. */
static enum promise_kind promise_classify(const struct promise_check *check, const char *name)
{
    const meshsync_space *space = check->packs->storage->space;
    const meshsync_bytes key = msy_key_name(name);
    enum promise_kind kind = PROMISE_NAME;
    meshsync_snapshot *snapshot = NULL;
    meshsync_sibling writer;
    meshsync_entry entry;
    if (meshsync_snapshot_open((meshsync_space *)space->handle, &snapshot, NULL) == MESHSYNC_OK &&
        meshsync_get(snapshot, MSY_VERSIONS_COLLECTION, &(meshsync_path){&key, 1}, &entry, NULL) ==
            MESHSYNC_OK &&
        meshsync_sibling_at(snapshot, 0, &writer, NULL) == MESHSYNC_OK) {
        kind = writer.lsn > check->confirmed_lsn &&
                       memcmp(writer.device, space->node->id, sizeof writer.device) == 0
                   ? PROMISE_OWN_VERSION
                   : PROMISE_OLD_VERSION;
    }
    meshsync_snapshot_close(snapshot);
    return kind;
}

/* A name goes first, because a version cannot be deleted while it has one. */
static void promise_complain(struct promise_check *check, const char *name, const char *file,
                             size_t count)
{
    const enum promise_kind kind = promise_classify(check, name);
    char more[32] = "";
    if (kind == PROMISE_OLD_VERSION || check->lacks_name) {
        return;
    }
    if (count > 1) {
        (void)snprintf(more, sizeof more, " and %zu more", count - 1);
    }
    check->lacks_name = kind == PROMISE_NAME;
    if (kind == PROMISE_OWN_VERSION) {
        (void)msy_fail(
            check->lack, MESHSYNC_E_STATE,
            "version %.21s cannot be pulled, because the storage lacks %.50s%s; put the "
            "files back and push, or give it up by deleting the tag %.21s for all its members",
            name, file, more, name);
    } else {
        (void)msy_fail(check->lack, MESHSYNC_E_STATE,
                       "the tag \"%.40s\" cannot be pulled, because the storage lacks %s%s, as "
                       "after a prune; put the files back and push, or delete the tag and prune",
                       name, file, more);
    }
}

static meshsync_status promise_salvage(struct msy_packs *packs, const struct promise_file *files,
                                       size_t count)
{
    struct msy_buf gaps;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&gaps, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_packs_want_gaps(packs, &files[i].root, &gaps);
    }
    status = status == MESHSYNC_OK ? msy_packs_salvage(packs, &gaps) : status;
    msy_buf_fini(&gaps);
    return status;
}

static meshsync_status promise_supply(struct promise_check *check, const struct promise *promise)
{
    struct msy_packs *packs = check->packs;
    const char *name = promise->name, *collection = check->sources->collection;
    const bool is_own = collection == NULL || msy_tag_scope_has(&promise->scope, collection);
    meshsync_status status = promise_find_absent(check, name);
    const struct promise_file *files = (const void *)check->absent.data;
    const size_t count = check->absent.len / sizeof *files;
    bool lacks = false;
    if (status == MESHSYNC_OK && count > 0) {
        status = msy_storage_prepare(packs->storage, packs->error);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_packs_add_stored(packs, &files[i].root);
        if (status == MESHSYNC_E_NOT_FOUND) {
            msy_error_clear(packs->error);
            status = MESHSYNC_OK;
            lacks = true;
        }
    }
    if (status == MESHSYNC_OK && lacks && is_own && check->sources->restock != NULL) {
        status = check->sources->restock(check->sources->user, name);
    }
    status = status == MESHSYNC_OK && lacks ? promise_salvage(packs, files, count) : status;
    size_t lost = 0, first = 0;
    for (size_t i = count; i-- > 0;) {
        if (!msy_packs_have(packs, &files[i].root)) {
            first = i;
            lost += 1;
        }
    }
    if (status == MESHSYNC_OK && lost > 0) {
        msy_packs_health_set(packs, MSY_PACKS_LACKING);
        check->lacks_other |= !is_own;
    }
    if (status == MESHSYNC_OK && lost > 0 && is_own) {
        promise_complain(check, name, files[first].shown, lost);
    }
    check->whole = lost == 0 ? name : check->whole;
    return status;
}

static meshsync_status promise_supply_all(struct promise_check *check)
{
    const struct promise *all = (const void *)check->promises.data;
    const size_t count = check->promises.len / sizeof *all;
    const struct promise *confirmed = NULL;
    bool has_listed = false;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && check->sources->confirmed != NULL; i++) {
        confirmed = strcmp(all[i].name, check->sources->confirmed) == 0 ? &all[i] : confirmed;
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (confirmed == NULL || memcmp(all[i].id, confirmed->id, sizeof all->id) != 0 ||
            !msy_tag_scope_has(&confirmed->scope, all[i].scope.collection)) {
            status = has_listed ? status : msy_packs_refresh(check->packs);
            has_listed = true;
            status = status == MESHSYNC_OK ? promise_supply(check, &all[i]) : status;
        }
    }
    return status == MESHSYNC_OK && !msy_packs_are_flushed(check->packs)
               ? msy_packs_flush(check->packs)
               : status;
}

/* ---- Both ---- */

static meshsync_status promise_confirm(struct promise_check *check)
{
    struct msy_packs *packs = check->packs;
    struct msy_storage *storage = packs->storage;
    meshsync_status status = promise_collect(check);
    const bool has_tags = check->promises.len > 0;
    /* A tag may be newer than the caller's envelope. Writing reads the log again. */
    status = status == MESHSYNC_OK && has_tags ? msy_storage_write(storage, packs->error) : status;
    status = status == MESHSYNC_OK ? promise_offer_data(check) : status;
    if (status == MESHSYNC_OK && has_tags && storage->state->ledger.wanted.len > 0) {
        status = msy_storage_write(storage, packs->error);
    }
    status = status == MESHSYNC_OK ? promise_supply_all(check) : status;
    return status == MESHSYNC_OK && check->lack->status == MESHSYNC_OK && !check->lacks_other &&
                   has_tags
               ? msy_storage_unless_full(promise_save_last(check))
               : status;
}

static meshsync_status promise_expect(struct promise_check *check)
{
    const meshsync_status status = promise_collect(check);
    return status == MESHSYNC_OK ? promise_offer_data(check) : status;
}

static meshsync_status promise_run(meshsync_status (*run)(struct promise_check *check),
                                   struct msy_packs *packs, const struct msy_tag_sources *sources,
                                   meshsync_error *lack)
{
    if (!packs->storage->may_write || !msy_packs_is_pushed(packs)) {
        return MESHSYNC_OK;
    }
    struct promise_check *check = msy_new(packs->alloc, sizeof *check);
    if (check == NULL) {
        return msy_fail(packs->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    check->packs = packs;
    check->sources = sources;
    check->lack = lack;
    msy_buf_init(&check->promises, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    check->absent = check->promises;
    msy_paths_init(&check->scan.paths, packs->alloc);
    const meshsync_status status = run(check);
    msy_paths_fini(&check->scan.paths);
    msy_buf_fini(&check->absent);
    msy_buf_fini(&check->promises);
    msy_free(packs->alloc, check, sizeof *check);
    return status;
}

meshsync_status msy_packs_confirm_tags(struct msy_packs *packs,
                                       const struct msy_tag_sources *sources, meshsync_error *lack)
{
    *lack = (meshsync_error){.status = MESHSYNC_OK};
    return promise_run(promise_confirm, packs, sources, lack);
}

meshsync_status msy_packs_offer_tags(struct msy_packs *packs)
{
    uint64_t known = 0;
    const meshsync_status status = msy_packs_mark_get(packs, MSY_PACKS_TAGS_SEALS, &known);
    return status == MESHSYNC_OK && known != packs->storage->state->view.seals
               ? promise_run(promise_expect, packs, NULL, NULL)
               : status;
}
