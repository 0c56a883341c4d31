/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, fetches and checks tags in the replicas of a test. */
#ifndef TESTS_UNIT_TAG_KIT_H
#define TESTS_UNIT_TAG_KIT_H

#include "install_pair.h"
#include "state/state.h"

static const char *const collections[] = {"values", "maps", "counts"};

struct expected {
    char name[16];
    uint8_t hash[32];
};

/* Hashes all that scans show of a view, in both directions, with the order of siblings. */
static inline void hash_view(struct msy_view *view, uint8_t hash[32])
{
    memset(hash, 0, 32);
    for (size_t i = 0; i < 9; i++) {
        const meshsync_scan_options options = {.size = sizeof options,
                                               .deep = i % 3 != 2,
                                               .direction = i % 3 == 1 ? MESHSYNC_DESCENDING : 0};
        struct msy_scanner scanner;
        meshsync_entry entry;
        meshsync_status status;
        OK(msy_scanner_open(&scanner, view, msy_key_name(collections[i / 3]), &options, NULL));
        while ((status = msy_scanner_next(&scanner, &entry, NULL)) == MESHSYNC_OK) {
            uint8_t before[32];
            meshsync_sibling first = {.hlc = 0};
            if (entry.siblings_count > 0) {
                OK(msy_view_sibling(view, 0, &first, NULL));
            }
            const uint64_t numbers[] = {(uint64_t)entry.kind, entry.siblings_count, first.hlc,
                                        (uint64_t)entry.value.integer};
            const meshsync_bytes parts[] = {{before, sizeof before},
                                            {(const uint8_t *)numbers, sizeof numbers},
                                            {first.device, sizeof first.device},
                                            entry.key,
                                            entry.value.bytes};
            memcpy(before, hash, sizeof before);
            msy_hash(hash, 32, parts, sizeof parts / sizeof *parts);
        }
        assert_int_equal(status, MESHSYNC_E_END);
        msy_scanner_close(&scanner);
    }
}

static inline void write_tag(struct kit *kit, uint32_t number, bool lists_excluded,
                             struct expected *tag)
{
    static struct msy_view view;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t digest[MESHSYNC_DIGEST_BYTES] = {0};
    struct msy_request request;
    struct msy_buf array;
    struct msy_buf payload;
    uint64_t entries = 0;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    (void)snprintf(tag->name, sizeof tag->name, "v%u", number);
    OK(msy_view_init(&view, &kit->alloc, txn, NULL, copy, NULL));
    hash_view(&view, tag->hash);
    msy_view_fini(&view);
    msy_buf_init(&array, &kit->alloc, INSTALL_BYTES_MAX);
    msy_buf_init(&payload, &kit->alloc, INSTALL_BYTES_MAX);
    OK(msy_mp_put_array(&array, lists_excluded ? 5 : 4));
    OK(msy_mp_put_uint(&array, 1));
    OK(msy_cut_write(txn, copy, UINT64_MAX, &array));
    OK(msy_collections_digest(txn, copy, digest, &entries));
    OK(msy_mp_put_bin(&array, msy_bytes(digest, sizeof digest)));
    OK(msy_mp_put_str(&array, msy_key_name("")));
    if (lists_excluded) {
        OK(msy_tag_excluded_list(txn, copy, UINT64_MAX, &payload));
        OK(msy_mp_put_bin(&array, msy_buf_bytes(&payload)));
        msy_buf_reset(&payload);
    }
    msy_store_abort(txn);
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = msy_buf_bytes(&array)};
    OK(msy_value_encode(&value, &payload, NULL));
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .path = {path, msy_tag_path(path, msy_key_name(tag->name))},
                                      .payload = msy_buf_bytes(&payload)};
    msy_request_init(&request, &kit->alloc);
    OK(msy_request_add(&request, &intent));
    commit_request(kit, &request);
    msy_buf_fini(&array);
    msy_buf_fini(&payload);
}

static inline void create_tag(struct kit *kit, uint32_t number, struct expected *tag)
{
    write_tag(kit, number, false, tag);
}

static inline void delete_tag(struct kit *kit, const struct expected *tag)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_request request;
    const struct msy_intent intent = {.type = MSY_INTENT_DELETE,
                                      .path = {path, msy_tag_path(path, msy_key_name(tag->name))}};
    msy_request_init(&request, &kit->alloc);
    OK(msy_request_add(&request, &intent));
    commit_request(kit, &request);
}

/* Returns the status of opening a tag. If it opens, it must match its author's data and digest. */
static inline meshsync_status check_tag(struct kit *kit, const struct expected *expected)
{
    static struct msy_view view;
    static struct msy_rewind rewind;
    struct msy_tag tag;
    struct msy_cut cut;
    uint8_t hash[32];
    uint64_t entries = 0;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    msy_cut_init(&cut, &kit->alloc);
    meshsync_status status = msy_tag_resolve(txn, copy, expected->name, &tag, NULL);
    status = status == MESHSYNC_OK ? msy_tag_cut(txn, copy, &tag, &cut, NULL) : status;
    if (status == MESHSYNC_OK) {
        OK(msy_view_init(&view, &kit->alloc, txn, NULL, copy, NULL));
        OK(msy_rewind_init(&rewind, &kit->alloc, txn, copy));
        OK(msy_cut_open(&cut, &rewind));
        view.rewind = &rewind;
        view.cut = &cut;
        view.past_schema = true;
        hash_view(&view, hash);
        assert_memory_equal(hash, expected->hash, sizeof hash);
        OK(msy_tag_digest(txn, copy, &tag, &cut, hash, &entries));
        assert_memory_equal(hash, tag.digest, sizeof hash);
        msy_rewind_fini(&rewind);
        msy_view_fini(&view);
    }
    msy_cut_fini(&cut);
    msy_store_abort(txn);
    return status;
}

static inline struct msy_pinned_tag entry_of(struct kit *kit, const struct expected *expected)
{
    uint8_t id[MSY_TAG_ID_BYTES];
    struct msy_pinned_tag entry;
    struct msy_tag tag;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    OK(msy_tag_find(txn, copy, msy_key_name(expected->name), &tag));
    msy_tag_id(&tag, id);
    OK(msy_tag_table_lookup(txn, copy, id, &entry));
    msy_store_abort(txn);
    return entry;
}

struct transfer {
    enum msy_page_base base;
    const struct expected *base_tag;
    bool alters;  /* Flip a bit at the end of the last page that has rows. */
    size_t bytes; /* Result: the size of the rows. */
};

/* Has `to` fetch a tag from `from`, in small pages. */
static inline void fetch_tag(struct kit *to, struct kit *from, const struct expected *tag,
                             struct transfer *transfer)
{
    uint8_t after[MSY_TAG_POSITION_BYTES_MAX];
    struct msy_tag_page page = {.type = MSY_PAGE_MORE, .base = transfer->base, .after = {after, 0}};
    struct msy_buf rows;
    struct msy_buf bytes;
    const struct msy_pinned_tag entry = entry_of(to, tag);
    memcpy(page.tag, entry.id, sizeof page.tag);
    if (transfer->base == MSY_BASE_TAG) {
        const struct msy_pinned_tag base = entry_of(to, transfer->base_tag);
        memcpy(page.base_tag, base.id, sizeof page.base_tag);
    }
    msy_buf_init(&rows, &from->alloc, INSTALL_BYTES_MAX);
    msy_buf_init(&bytes, &from->alloc, INSTALL_BYTES_MAX);
    while (page.type == MSY_PAGE_MORE) {
        uint32_t copy = 0;
        struct msy_store_txn *txn = begin_read(from, &copy);
        page.rows.len = 0;
        OK(msy_tag_serve(txn, copy, &page, transfer->alters ? INSTALL_BYTES_MAX : 200, &rows));
        msy_store_abort(txn);
        if (transfer->alters && page.rows.len > 0) {
            rows.data[page.rows.len - 1] ^= 1;
        }
        transfer->bytes += page.rows.len;
        msy_buf_reset(&bytes);
        OK(msy_tag_page_write(&page, &bytes));
        const struct msy_replica_event event = {
            .type = MSY_REPLICA_TAG, .space = to->space, .bytes = msy_buf_bytes(&bytes)};
        OK(try_event(to, &event, NULL));
        page.after.len = page.next.len;
        if (page.next.len > 0) {
            memcpy(after, page.next.data, page.next.len);
        }
    }
    finish_work(to, NULL);
    msy_buf_fini(&rows);
    msy_buf_fini(&bytes);
}

/* Fetches the unreadable tags, newest first, each as a difference from the one before. */
static inline size_t fetch_tags(struct kit *to, struct kit *from, const struct expected *tags,
                                uint32_t count)
{
    struct transfer transfer = {.base = MSY_BASE_NOW};
    for (uint32_t i = count; i > 0; i--) {
        const meshsync_status status = check_tag(to, &tags[i - 1]);
        if (status != MESHSYNC_OK) {
            assert_int_equal(status, MESHSYNC_E_BUSY);
            fetch_tag(to, from, &tags[i - 1], &transfer);
            OK(check_tag(to, &tags[i - 1]));
            transfer.base = MSY_BASE_TAG;
            transfer.base_tag = &tags[i - 1];
        }
    }
    return transfer.bytes;
}

/* Brings `to` up to date, by installing the snapshots of `from`. */
static inline void catch_up(struct kit *to, struct kit *from)
{
    struct reports reports = {0};
    stage_images(to, from, &reports);
    finish_work(to, &reports);
    send_changes(to, from, 0);
    finish_work(to, &reports);
    assert_int_equal(reports.alarms, 0);
}

/* Gets the size of all rows that pinned tags own. */
static inline size_t archive_bytes(struct kit *kit)
{
    size_t bytes = 0;
    uint32_t copy = 0;
    struct msy_store_each row = {.txn = begin_read(kit, &copy), .table = MSY_TABLE_NAMES};
    while (msy_store_each(&row)) {
        const uint8_t type = row.key.data[4];
        if (type >= MSY_NAME_ROW_TAG_TABLE && type <= MSY_NAME_ROW_TAG_STAGED &&
            type != MSY_NAME_ROW_TAG_FETCH) {
            bytes += row.key.len + row.value.len;
        }
    }
    msy_store_abort(row.txn);
    return bytes;
}

static inline void write_something(struct kit *kit, struct msy_prng *prng)
{
    struct msy_request request;
    const uint8_t number = (uint8_t)(1 + msy_prng_below(prng, 100));
    const meshsync_bytes payload = {&number, 1};
    const meshsync_bytes none = {NULL, 0};
    const uint32_t key = (uint32_t)msy_prng_below(prng, 4);
    const uint64_t what = msy_prng_below(prng, 9);
    if (what < 2) {
        put_keys(kit, key, 1 + number % 3, what == 0 ? 10 : 700);
        return;
    }
    msy_request_init(&request, &kit->alloc);
    if (what < 5) {
        add_intent(&request, MSY_INTENT_DELETE, collections[what - 2], key, 0, none);
    } else if (what < 7) {
        add_intent(&request, MSY_INTENT_PUT, "maps", key, 1 + number % 3U, payload);
    } else {
        add_intent(&request, MSY_INTENT_ADD, "counts", key, 0, payload);
    }
    commit_request(kit, &request);
}

#endif
