/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the tags that a bundle's receiver cannot compute, and passes them to the replica. */
#include "archive/bundle_tags.h"

#include <stdlib.h>

#include "archive/bundle_install.h"
#include "state/state.h"

/* The receiver stores a page of this size in a few milliseconds. */
enum { TAGS_PAGE_BYTES = 32768 };
/* An entry of msy_bundle.wanted is the id of a tag and an msy_page_base, with its flag. */
enum { TAGS_WANTED_BYTES = MSY_TAG_ID_BYTES + 1 };

/* ---- Writing ---- */

static meshsync_status tags_fail(const struct msy_bundle *bundle, meshsync_status status)
{
    return msy_fail(bundle->error, status, "cannot read the tags: %s", meshsync_strerror(status));
}

static meshsync_status tags_put_page(struct msy_bundle *bundle, const struct msy_tag_page *page)
{
    const meshsync_status status = msy_message_put_tag(&bundle->buf, BUNDLE_CHANNEL, page);
    return status == MESHSYNC_OK ? msy_bundle_flush(bundle) : tags_fail(bundle, status);
}

meshsync_status msy_bundle_put_tag_requests(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                            uint32_t space)
{
    meshsync_bytes table;
    meshsync_status status = msy_tag_table_get(txn, space, &table);
    if (status != MESHSYNC_OK) {
        return tags_fail(bundle, status);
    }
    for (uint32_t i = 0; i < msy_tag_table_count(table) && status == MESHSYNC_OK; i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        /* A difference fails if this node has overwritten a value that the creator still has. */
        struct msy_tag_page page = {.base = entry.failures == 0 ? MSY_BASE_NOW : MSY_BASE_NONE};
        page.serial = entry.failures < MSY_TAG_DIFFERENCES_MAX ? MSY_REQUEST_CHAINS : 0;
        memcpy(page.tag, entry.id, sizeof page.tag);
        status = msy_pin_is_fetched(entry.state) ? tags_put_page(bundle, &page) : MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_bundle_note_tag_request(struct msy_bundle *base, meshsync_bytes content)
{
    struct msy_tag_page page;
    uint8_t entry[TAGS_WANTED_BYTES];
    uint32_t channel = 0;
    if (!msy_message_get_tag(content, &channel, &page)) {
        return msy_bundle_malformed(base);
    }
    if (page.type != MSY_PAGE_REQUEST || base->wanted.len >= MSY_PINNED_TAGS_MAX * sizeof entry) {
        return MESHSYNC_E_END;
    }
    memcpy(entry, page.tag, sizeof page.tag);
    entry[MSY_TAG_ID_BYTES] = page.base == MSY_BASE_NONE ? MSY_BASE_NONE : MSY_BASE_NOW;
    entry[MSY_TAG_ID_BYTES] |= (uint8_t)(page.serial & MSY_REQUEST_CHAINS);
    return msy_buf_append(&base->wanted, entry, sizeof entry) == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(base->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

static const uint8_t *tags_find(const struct msy_buf *list, const uint8_t id[MSY_TAG_ID_BYTES])
{
    for (size_t at = 0; at < list->len; at += TAGS_WANTED_BYTES) {
        if (memcmp(list->data + at, id, MSY_TAG_ID_BYTES) == 0) {
            return list->data + at;
        }
    }
    return NULL;
}

/* A tag to write. */
struct tags_choice {
    uint64_t lsn;
    uint8_t id[MSY_TAG_ID_BYTES];
    enum msy_page_base base;
    bool is_requested, chains;
    bool is_base; /* True if the receiver pins this tag, or will with the bundle's snapshot. */
};

/* Writes all pages of a tag, or none if this node cannot read it. `newer` may be NULL. */
static meshsync_status tags_put_one(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                    uint32_t space, struct tags_choice *tag,
                                    const struct tags_choice *newer)
{
    uint8_t after[MSY_TAG_POSITION_BYTES_MAX];
    struct msy_tag_page page = {.type = MSY_PAGE_MORE, .base = tag->base};
    struct msy_buf rows;
    meshsync_status status = MESHSYNC_OK;
    memcpy(page.tag, tag->id, sizeof page.tag);
    if (newer != NULL && tag->chains) {
        page.base = MSY_BASE_TAG;
        memcpy(page.base_tag, newer->id, sizeof page.base_tag);
    }
    msy_buf_init(&rows, bundle->alloc, MSY_ITEM_BYTES_MAX + 2 * TAGS_PAGE_BYTES);
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && page.type == MSY_PAGE_MORE) {
        msy_store_release(txn, mark);
        status = msy_tag_serve(txn, space, &page, TAGS_PAGE_BYTES, &rows);
        if (status != MESHSYNC_OK || (page.type > MSY_PAGE_LAST && page.after.len > 0)) {
            status = tags_fail(bundle, status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status);
        } else if (page.type <= MSY_PAGE_LAST) {
            status = tags_put_page(bundle, &page);
        }
        if (status == MESHSYNC_OK && page.next.len > 0) {
            page.after = msy_bytes(memcpy(after, page.next.data, page.next.len), page.next.len);
        }
    }
    tag->is_base = tag->is_base && page.type == MSY_PAGE_LAST;
    msy_buf_fini(&rows);
    return status;
}

meshsync_status msy_bundle_lacks_tag(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_tag *tag, const struct msy_vector *theirs,
                                     bool *lacks)
{
    struct msy_decision_list left = tag->tips;
    struct msy_tip tip;
    bool covers = true;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && covers && msy_decision_next_tip(&left, &tip)) {
        status = msy_history_resolve_tip(txn, space, &tip);
        if (status == MESHSYNC_OK) {
            status = msy_history_covers(txn, space, theirs, &tip.actor, tip.seq, &covers);
        }
    }
    *lacks = !covers;
    return status;
}

/* Appends a struct tags_choice for each tag that the receiver needs. */
static meshsync_status tags_choose(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                   uint32_t space, const struct msy_bundle *base,
                                   struct msy_buf *chosen)
{
    struct msy_tag tag = {.name = ""};
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    while (status == MESHSYNC_OK && (bundle->info.snapshots > 0 || base->wanted.len > 0)) {
        char after[sizeof tag.name];
        uint8_t entry[TAGS_WANTED_BYTES] = {0};
        bool sends = false;
        memcpy(after, tag.name, sizeof after);
        status = msy_tag_next(txn, space, msy_key_name(after), &tag);
        if (status == MESHSYNC_OK && tag.of[0] != '\0') {
            continue; /* An alias. */
        }
        if (status == MESHSYNC_OK && bundle->info.snapshots > 0) {
            status = msy_bundle_lacks_tag(txn, space, &tag, &base->vector, &sends);
        }
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        msy_tag_id(&tag, entry);
        const uint8_t *wanted = tags_find(&base->wanted, entry);
        /* Tags of one data version share an id. bundle->wanted lists the ids already written. */
        if ((sends || wanted != NULL) && tags_find(&bundle->wanted, entry) == NULL) {
            const int kind =
                wanted != NULL ? wanted[MSY_TAG_ID_BYTES] : MSY_BASE_NOW | MSY_REQUEST_CHAINS;
            status = msy_buf_append(&bundle->wanted, entry, sizeof entry);
            struct tags_choice choice = {
                .lsn = tag.lsn,
                .base = (enum msy_page_base)(kind & ~MSY_REQUEST_CHAINS),
                .chains = (kind & MSY_REQUEST_CHAINS) != 0,
                .is_requested = wanted != NULL,
                .is_base = wanted != NULL ||
                           (tag.lists_excluded && !tag.clash && tag.lsn < watermark.lsn)};
            memcpy(choice.id, entry, sizeof choice.id);
            status =
                status == MESHSYNC_OK ? msy_buf_append(chosen, &choice, sizeof choice) : status;
        }
    }
    return status;
}

static int tags_newest_first(const void *a, const void *b)
{
    const struct tags_choice *left = (const struct tags_choice *)a;
    const struct tags_choice *right = (const struct tags_choice *)b;
    if (left->lsn != right->lsn) {
        return left->lsn > right->lsn ? -1 : 1;
    }
    return memcmp(left->id, right->id, sizeof left->id);
}

meshsync_status msy_bundle_put_tags(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                    uint32_t space, const struct msy_bundle *base)
{
    /* A request must not depend on the snapshot, nor one for all rows on the current state. */
    const struct tags_choice *newest[2][2] = {{NULL}};
    struct msy_buf chosen;
    msy_buf_init(&chosen, bundle->alloc, SIZE_MAX / 2); /* bundle->wanted limits their number. */
    meshsync_status status = tags_choose(bundle, txn, space, base, &chosen);
    struct tags_choice *tags = (struct tags_choice *)(void *)chosen.data;
    const size_t count = chosen.len / sizeof *tags;
    status = status == MESHSYNC_OK ? status : tags_fail(bundle, status);
    if (count > 1) {
        qsort(tags, count, sizeof *tags, tags_newest_first);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct tags_choice **newer =
            &newest[tags[i].is_requested][tags[i].base == MSY_BASE_NONE];
        status = tags_put_one(bundle, txn, space, &tags[i], *newer);
        *newer = tags[i].is_base ? &tags[i] : *newer;
    }
    msy_buf_fini(&chosen);
    return status;
}

/* ---- Applying ---- */

/* Waits until the replica has checked all staged rows, and has tried to compute the tag itself. */
static meshsync_status tags_settle(const struct msy_bundle *bundle, const meshsync_space *space,
                                   const uint8_t *id, bool *wanted, bool *receiving)
{
    for (uint64_t polls = 0;; polls++) {
        struct msy_store_txn *txn = NULL;
        struct msy_pinned_tag entry;
        struct msy_tag_fetch fetch;
        meshsync_status status = msy_node_begin_read(space->node, &txn, bundle->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const uint32_t number = msy_space_in(txn, space->number);
        status = msy_tag_table_lookup(txn, number, id, &entry);
        status = status == MESHSYNC_OK ? msy_tag_fetch_get(txn, number, &fetch) : status;
        msy_node_end_read(txn);
        if (status != MESHSYNC_OK) {
            return tags_fail(bundle, status);
        }
        *wanted = msy_pin_is_fetched(entry.state);
        *receiving = fetch.phase == MSY_TAG_FETCH_RECEIVING;
        if (entry.state != MSY_PIN_PROVING && fetch.phase < MSY_TAG_FETCH_CHECKING) {
            return MESHSYNC_OK;
        }
        status = msy_bundle_pause(space, polls, bundle->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

static meshsync_status tags_submit(const struct msy_bundle *bundle, const meshsync_space *space,
                                   struct msy_tag_page page)
{
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(space->node);
    page.serial = MSY_PAGE_SERIAL_ANSWERED;
    if (work == NULL || msy_tag_page_write(&page, &work->bytes) != MESHSYNC_OK) {
        if (work != NULL) {
            work->release(work);
        }
        return msy_fail(bundle->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event.type = MSY_REPLICA_TAG;
    work->event.space = space->number;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    const meshsync_status status = msy_writer_call(&space->node->writer, work, &answer);
    return status == MESHSYNC_OK
               ? status
               : msy_fail_from(bundle->error, status, &answer.error, "%s", answer.error.message);
}

static meshsync_status tags_apply_page(const struct msy_bundle *bundle, const meshsync_space *space,
                                       struct msy_tag_page page)
{
    bool wanted = false;
    bool receiving = false;
    meshsync_status status = tags_settle(bundle, space, page.tag, &wanted, &receiving);
    if (status == MESHSYNC_OK && wanted && receiving && page.after.len == 0) {
        /* A page of another download makes the replica drop the unfinished one. */
        struct msy_tag_page other = page;
        other.base = MSY_BASE_TAG;
        memcpy(other.base_tag, page.tag, sizeof other.base_tag);
        status = tags_submit(bundle, space, other);
        status = status == MESHSYNC_OK ? tags_settle(bundle, space, page.tag, &wanted, &receiving)
                                       : status;
    }
    status = status == MESHSYNC_OK && wanted ? tags_submit(bundle, space, page) : status;
    return status == MESHSYNC_OK && wanted && page.type == MSY_PAGE_LAST
               ? tags_settle(bundle, space, page.tag, &wanted, &receiving)
               : status;
}

meshsync_status msy_bundle_apply_tag(struct msy_bundle *bundle, const meshsync_space *space,
                                     meshsync_bytes content)
{
    struct msy_tag_page page;
    uint32_t channel = 0;
    if (!msy_message_get_tag(content, &channel, &page) || page.type > MSY_PAGE_LAST ||
        page.base == MSY_BASE_OWN) {
        return msy_bundle_malformed(bundle);
    }
    return space == NULL || page.type == MSY_PAGE_REQUEST ? MESHSYNC_OK
                                                          : tags_apply_page(bundle, space, page);
}

meshsync_status msy_bundle_copy_tag(struct msy_bundle *bundle, const meshsync_space *from,
                                    const meshsync_space *to, const uint8_t *id)
{
    uint8_t after[MSY_TAG_POSITION_BYTES_MAX];
    struct msy_tag_page page = {.type = MSY_PAGE_MORE, .base = MSY_BASE_NONE};
    struct msy_buf rows;
    bool wanted = false;
    bool receiving = false;
    memcpy(page.tag, id, sizeof page.tag);
    msy_buf_init(&rows, bundle->alloc, MSY_ITEM_BYTES_MAX + 2 * TAGS_PAGE_BYTES);
    meshsync_status status = tags_settle(bundle, from, id, &wanted, &receiving);
    while (status == MESHSYNC_OK && page.type == MSY_PAGE_MORE) {
        struct msy_store_txn *txn = NULL;
        if ((status = msy_node_begin_read(from->node, &txn, bundle->error)) != MESHSYNC_OK) {
            break;
        }
        status = msy_tag_serve(txn, msy_space_in(txn, from->number), &page, TAGS_PAGE_BYTES, &rows);
        msy_node_end_read(txn);
        if (status != MESHSYNC_OK) {
            status = tags_fail(bundle, status);
        } else if (page.type <= MSY_PAGE_LAST) {
            status = tags_apply_page(bundle, to, page);
        }
        if (status == MESHSYNC_OK && page.next.len > 0) {
            page.after = msy_bytes(memcpy(after, page.next.data, page.next.len), page.next.len);
        }
    }
    msy_buf_fini(&rows);
    return status;
}
