/* SPDX-License-Identifier: Apache-2.0 */
/* Installing a signed snapshot gives a complete, verified copy that keeps what the node had. An
 * image that was altered in any way is refused, and does not keep a good one out. */
#include "install_pair.h"
#include "state/erasure_list.h"
#include "wire/change_merge.h"
#include "wire/change_trim.h"
#include "wire/value_ttl.h"

static void test_newcomer_installs_serves_and_adopts(void **state)
{
    (void)state;
    for (int32_t version = 1; version <= 3; version++) {
        struct pair pair;
        struct kit third;
        struct download load;
        struct msy_space_row_descriptor row;
        uint32_t number = 0;
        pair_open(&pair, version);
        install(&pair.node, &pair.hub, &pair.reports);
        assert_int_equal(pair.reports.alarms, 0);
        assert_converges(&pair.node, &pair.hub);
        assert_no_leftovers(&pair.node);
        kit_reopen(&pair.node);
        struct msy_store_txn *txn = begin_read(&pair.node, &number);
        assert_int_not_equal(number, pair.node.space);
        OK(msy_space_descriptor(txn, number, &row));
        assert_false(row.joining);
        assert_string_equal(row.name, "theirs");
        msy_store_abort(txn);
        put_keys(&pair.node, 3, 2, 10);
        assert_converges(&pair.node, &pair.hub);

        kit_open(&third, 3, NULL);
        join_space(&third, &pair.ticket);
        install(&third, &pair.node, &pair.reports);
        assert_converges(&third, &pair.node);
        kit_close(&third);

        assert_converges(&pair.hub, &pair.node);
        compact(&pair.hub);
        send_changes(&pair.node, &pair.hub, 0);
        assert_true(download_open(&load, &pair.hub, 0));
        struct msy_replica_event offer = {
            .type = MSY_REPLICA_OFFER, .space = pair.node.space, .bytes = load.cert.bytes};
        assert_int_equal(kit_step(&pair.node, &offer).offer, MSY_OFFER_ADOPTING);
        finish_work(&pair.node, &pair.reports);
        assert_int_equal(kit_step(&pair.node, &offer).offer, MSY_OFFER_HELD);
        download_all(&load, &pair.node, 100, &pair.reports);
        assert_int_equal(pair.reports.staged, MSY_STAGED_HELD);
        download_close(&load);
        compact(&pair.node);
        assert_converges(&pair.node, &pair.hub);
        assert_int_equal(pair.reports.alarms, 0);
        pair_close(&pair);
    }
}

static void test_download_resumes_after_a_restart_from_another_peer(void **state)
{
    struct pair pair;
    struct download load;
    uint64_t bytes = 0;
    (void)state;
    pair_open(&pair, 2);
    assert_true(download_open(&load, &pair.hub, 0));
    do {
        download_read(&load, &pair.node, 1);
        OK(download_submit(&load, &pair.node, &pair.reports));
        const enum msy_staged_result result = pair.reports.staged;
        bytes += load.rows.len;
        OK(download_submit(&load, &pair.node, &pair.reports)); /* A duplicate is ignored. */
        assert_int_equal(pair.reports.staged,
                         result == MSY_STAGED_MORE ? MSY_STAGED_RESUME : result);
        assert_int_equal(staging_of(&pair.node, &load).bytes, bytes);
        kit_reopen(&pair.node);
        load.sender[0] += 1;
    } while (pair.reports.staged != MSY_STAGED_COMPLETE);
    finish_work(&pair.node, &pair.reports);
    assert_int_equal(pair.reports.swaps, 1);
    assert_converges(&pair.node, &pair.hub);
    download_close(&load);
    pair_close(&pair);
}

/* ---- Images that are not valid ---- */

/* Submits load->rows, and checks that they are refused without a trace. */
static void assert_refused(struct pair *pair, struct download *load, const char *reason)
{
    struct reports reports = {0};
    const meshsync_digest before = digest_of(&pair->node);
    OK(download_submit(load, &pair->node, &reports));
    finish_work(&pair->node, &reports);
    if (reports.staged == MSY_STAGED_COMPLETE) {
        tick(&pair->node, 30000, &reports);
        finish_work(&pair->node, &reports);
    }
    assert_int_equal(reports.swaps, 0);
    assert_int_equal(reports.staged, MSY_STAGED_REFUSED);
    assert_int_equal(reports.alarms, 1);
    if (reason != NULL && strstr(reports.alarm, reason) == NULL) {
        fail_msg("%s", reports.alarm);
    }
    const meshsync_digest after = digest_of(&pair->node);
    assert_memory_equal(before.digest, after.digest, sizeof after.digest);
    assert_no_leftovers(&pair->node);
}

enum edit { EDIT_OMIT, EDIT_REPEAT, EDIT_VALUE, EDIT_BODY, EDIT_DROP_OPS, EDIT_REDACT, EDITS };

/* Drops or redacts the first live op of a change with data. */
static bool edit_ops(struct msy_alloc *alloc, struct msy_image_row *row, enum msy_op_form form,
                     struct msy_buf *out)
{
    struct msy_change change;
    uint8_t forms[64];
    bool edited = false;
    msy_change_init(&change, alloc);
    OK(msy_change_parse(&change, row->body, NULL));
    for (uint32_t i = 0; i < change.ops_count; i++) {
        const bool edits = !edited && msy_image_live(row->change.live, i) &&
                           change.collections[change.ops[i].collection].len > 0;
        forms[i] = (uint8_t)(edits ? form : change.ops[i].form);
        edited = edited || edits;
    }
    if (edited) {
        OK(msy_change_trim(&msy_hasher_default, &change, forms, out));
        row->body = msy_buf_bytes(out);
    }
    msy_change_fini(&change);
    return edited;
}

/* Writes a row with an edit. Returns false if the edit does not apply to it. */
static bool edit_row(struct msy_image_row row, enum edit edit, struct msy_buf *out)
{
    struct msy_buf part;
    meshsync_bytes *bytes = edit == EDIT_VALUE ? &row.value : &row.body;
    bool edited = edit <= EDIT_REPEAT || bytes->len > 0;
    msy_buf_init(&part, out->alloc, INSTALL_BYTES_MAX);
    if (edited && edit >= EDIT_DROP_OPS) {
        edited = edit_ops(out->alloc, &row, edit == EDIT_REDACT ? MSY_OP_REDACTED : MSY_OP_DROPPED,
                          &part);
    } else if (edited && edit >= EDIT_VALUE) {
        OK(msy_buf_append(&part, bytes->data, bytes->len));
        part.data[part.len - (edit == EDIT_VALUE ? 1 : 2)] ^= 1;
        *bytes = msy_buf_bytes(&part);
    }
    for (int i = 0; i < (edit == EDIT_OMIT ? 0 : edit == EDIT_REPEAT ? 2 : 1); i++) {
        OK(msy_image_row_write(&row, out));
    }
    msy_buf_fini(&part);
    return edited;
}

static void test_every_altered_row_is_refused(void **state)
{
    struct pair pair;
    struct download load;
    struct msy_buf good;
    uint32_t refused[EDITS] = {0};
    (void)state;
    pair_open(&pair, 1);
    assert_true(download_open(&load, &pair.hub, 0));
    download_read(&load, &pair.node, INSTALL_BYTES_MAX);
    good = load.rows;
    msy_buf_init(&load.rows, good.alloc, INSTALL_BYTES_MAX);
    for (uint32_t n = 0, rows = 1; n < rows * EDITS; n++) {
        struct msy_cursor cursor;
        struct msy_image_row row;
        bool edited = false;
        msy_cursor_init(&cursor, msy_buf_bytes(&good));
        msy_buf_reset(&load.rows);
        for (rows = 0; msy_cursor_left(&cursor) > 0; rows++) {
            OK(msy_image_row_read(&cursor, &row));
            if (rows == n / EDITS && row.type < MSY_IMAGE_EXTRA) {
                edited = edit_row(row, (enum edit)(n % EDITS), &load.rows);
            } else {
                OK(msy_image_row_write(&row, &load.rows));
            }
        }
        if (edited) {
            assert_refused(&pair, &load, NULL);
            refused[n % EDITS] += 1;
        }
    }
    for (uint32_t i = 0; i < EDITS; i++) {
        assert_true(refused[i] >= 5);
    }
    install(&pair.node, &pair.hub, &pair.reports);
    assert_converges(&pair.node, &pair.hub);
    msy_buf_fini(&good);
    download_close(&load);
    pair_close(&pair);
}

static void test_bad_certificates_are_refused(void **state)
{
    (void)state;
    for (int32_t version = 1; version <= 2; version++) {
        struct pair pair;
        struct download load;
        struct kit stranger;
        pair_open(&pair, version);
        kit_open(&stranger, 7, NULL);
        assert_true(download_open(&load, &pair.hub, 0));
        download_read(&load, &pair.node, INSTALL_BYTES_MAX);
        load.bytes.data[load.bytes.len - 1] ^= 1;
        assert_refused(&pair, &load, "its signature is invalid");
        sign_again(&load, &stranger);
        assert_refused(&pair, &load, "no right to sign");
        sign_again(&load, &pair.node); /* It is not a member within the cut. */
        assert_refused(&pair, &load, "no right to sign");
        load.cert.image_bytes = 100;
        sign_again(&load, &pair.hub);
        assert_refused(&pair, &load, "larger than its certificate says");
        load.cert.space[0] ^= 1;
        sign_again(&load, &pair.hub);
        assert_refused(&pair, &load, "certificate is malformed");
        download_close(&load);
        kit_close(&stranger);
        pair_close(&pair);
    }
}

/* Only the signer can alter a change's signature, because the digest covers the change's hash. */
static void test_signer_cannot_forge_a_change(void **state)
{
    struct pair pair;
    struct download load;
    struct msy_cursor cursor;
    struct msy_image_row row;
    struct msy_buf good;
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    bool forged = false;
    (void)state;
    pair_open(&pair, 1);
    assert_true(download_open(&load, &pair.hub, 0));
    download_read(&load, &pair.node, INSTALL_BYTES_MAX);
    good = load.rows;
    msy_buf_init(&load.rows, good.alloc, INSTALL_BYTES_MAX);
    memset(load.cert.digest, 0, sizeof load.cert.digest);
    for (msy_cursor_init(&cursor, msy_buf_bytes(&good)); msy_cursor_left(&cursor) > 0;) {
        struct msy_buf value;
        msy_buf_init(&value, good.alloc, INSTALL_BYTES_MAX);
        OK(msy_image_row_read(&cursor, &row));
        if (!forged && row.type == MSY_IMAGE_CHANGE && msy_change_has_data(row.body)) {
            struct msy_change_header header;
            meshsync_bytes header_bytes;
            meshsync_bytes body;
            const uint8_t *signature = NULL;
            OK(msy_change_parse_header(row.body, &header, &header_bytes, &signature, &body));
            good.data[signature - good.data] ^= 1;
            msy_change_hash(&msy_hasher_default, header_bytes, signature, row.change.tip.hash);
            OK(msy_image_change_value(&row.change, &value));
            row.key = msy_image_change_key(key, MSY_IMAGE_CHANGE, &row.change.tip);
            row.value = msy_buf_bytes(&value);
            forged = true;
        }
        msy_image_digest_add(&msy_hasher_default, load.cert.digest, &row);
        OK(msy_image_row_write(&row, &load.rows));
        msy_buf_fini(&value);
    }
    sign_again(&load, &pair.hub);
    assert_refused(&pair, &load, "the signature of a change is invalid");
    msy_buf_fini(&good);
    download_close(&load);
    pair_close(&pair);
}

static void test_resync_replaces_a_false_snapshot(void **state)
{
    (void)state;
    for (int32_t version = 1; version <= 3; version++) {
        struct pair pair;
        struct download load;
        struct msy_cursor cursor;
        struct msy_image_row row;
        bool omitted = false;
        pair_open(&pair, version);
        assert_true(download_open(&load, &pair.hub, 0));
        download_read(&load, &pair.node, INSTALL_BYTES_MAX);
        struct msy_buf good = load.rows;
        msy_buf_init(&load.rows, good.alloc, INSTALL_BYTES_MAX);
        memset(load.cert.digest, 0, sizeof load.cert.digest);
        for (msy_cursor_init(&cursor, msy_buf_bytes(&good)); msy_cursor_left(&cursor) > 0;) {
            OK(msy_image_row_read(&cursor, &row));
            if (!omitted && row.type == MSY_IMAGE_CHANGE && msy_change_has_data(row.body)) {
                omitted = true;
                continue;
            }
            msy_image_digest_add(&msy_hasher_default, load.cert.digest, &row);
            OK(msy_image_row_write(&row, &load.rows));
        }
        sign_again(&load, &pair.hub);
        OK(download_submit(&load, &pair.node, &pair.reports));
        finish_work(&pair.node, &pair.reports);
        msy_buf_fini(&good);
        download_close(&load);
        put_keys(&pair.node, 90, 2, 10);
        send_changes(&pair.hub, &pair.node, 0);
        const meshsync_digest wrong = digest_of(&pair.node), right = digest_of(&pair.hub);
        assert_memory_not_equal(wrong.digest, right.digest, sizeof right.digest);

        assert_true(download_open(&load, &pair.hub, 0));
        struct msy_replica_event offer = {
            .type = MSY_REPLICA_OFFER, .space = pair.node.space, .bytes = load.cert.bytes};
        struct msy_replica_event resync = {.type = MSY_REPLICA_COMPACT,
                                           .space = pair.node.space,
                                           .erase = MSY_COPY_REBUILD,
                                           .bytes = {load.sender, sizeof load.sender}};
        assert_int_equal(kit_step(&pair.node, &offer).offer, MSY_OFFER_HELD);
        OK(kit_step(&pair.node, &resync).status);
        assert_int_equal(kit_step(&pair.node, &offer).offer, MSY_OFFER_NEEDS_IMAGE);
        download_all(&load, &pair.node, 100, &pair.reports);
        finish_work(&pair.node, &pair.reports);
        assert_int_equal(pair.reports.swaps, 2);
        assert_converges(&pair.node, &pair.hub);
        download_close(&load);
        pair_close(&pair);
    }
}

static void test_bad_peer_does_not_block_a_good_one(void **state)
{
    struct pair pair;
    struct download good;
    struct download bad;
    (void)state;
    pair_open(&pair, 1);
    assert_true(download_open(&good, &pair.hub, 0));
    assert_true(download_open(&bad, &pair.hub, 0));
    bad.sender[0] ^= 1;
    /* It omits a row, which shows only at the end. Nobody is blamed, and the download restarts. */
    download_read(&bad, &pair.node, 1);
    OK(download_submit(&bad, &pair.node, &pair.reports));
    const struct msy_image_position first = bad.after;
    download_read(&bad, &pair.node, 1);
    struct msy_image_position position = bad.after;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(&pair.hub, &copy);
    for (int i = 0; i < 2; i++) {
        msy_buf_reset(&bad.rows);
        OK(msy_image_read(txn, copy, bad.digest, &position, 1, &bad.rows));
    }
    msy_store_abort(txn);
    assert_int_equal(first.len, 0);
    OK(download_submit(&bad, &pair.node, &pair.reports));
    download_all(&good, &pair.node, 500, &pair.reports);
    assert_int_equal(pair.reports.staged, MSY_STAGED_RESUME);
    assert_int_equal(staging_of(&pair.node, &good).state, MSY_STAGING_NONE);
    /* Its garbage does not destroy the progress of another peer. */
    download_read(&good, &pair.node, 500);
    OK(download_submit(&good, &pair.node, &pair.reports));
    download_read(&bad, &pair.node, 500);
    bad.rows.len -= 1;
    OK(download_submit(&bad, &pair.node, &pair.reports));
    assert_int_equal(pair.reports.staged, MSY_STAGED_REFUSED);
    assert_int_equal(staging_of(&pair.node, &good).bytes, good.rows.len);
    /* Neither do many unfinished images, nor a complete one of a stranger. */
    for (uint32_t i = 0; i <= 2 * MSY_STAGING_IMAGES_MAX; i++) {
        bad.cert.hlc += 1;
        sign_again(&bad, &pair.node);
        download_read(&bad, &pair.node, i < 2 * MSY_STAGING_IMAGES_MAX ? 1 : INSTALL_BYTES_MAX);
        OK(download_submit(&bad, &pair.node, &pair.reports));
    }
    install(&pair.node, &pair.hub, &pair.reports);
    assert_converges(&pair.node, &pair.hub);
    tick(&pair.node, 10000, NULL);
    finish_work(&pair.node, NULL);
    assert_no_leftovers(&pair.node);
    download_close(&good);
    download_close(&bad);
    pair_close(&pair);
}

static void test_abandoned_download_expires(void **state)
{
    struct pair pair;
    struct download load;
    (void)state;
    pair_open(&pair, 1);
    assert_true(download_open(&load, &pair.hub, 0));
    download_read(&load, &pair.node, 500);
    OK(download_submit(&load, &pair.node, &pair.reports));
    kit_reopen(&pair.node);
    tick(&pair.node, 3600000, NULL);
    assert_int_equal(staging_of(&pair.node, &load).state, MSY_STAGING_RECEIVING);
    assert_false(msy_replica_has_work(pair.node.machine));
    tick(&pair.node, 24 * 3600000, NULL);
    finish_work(&pair.node, NULL);
    assert_no_leftovers(&pair.node);
    download_close(&load);
    pair_close(&pair);
}

/* ---- What is carried over ---- */

static void test_large_change_is_applied_in_slices(void **state)
{
    struct pair pair;
    uint32_t steps = 0;
    (void)state;
    pair_open(&pair, 1);
    install(&pair.node, &pair.hub, &pair.reports);
    assert_converges(&pair.node, &pair.hub);
    put_keys(&pair.hub, 100, 3000, 4);
    put_keys(&pair.hub, 1000, 1200, 4);
    put_keys(&pair.hub, 0, 1, 4);
    put_keys(&pair.hub, 0, 1, 4);
    compact(&pair.hub);
    stage_images(&pair.node, &pair.hub, &pair.reports);
    while (pair.reports.swaps < 2) {
        OK(try_work(&pair.node, 1, &pair.reports));
        if (++steps % 5 == 0) { /* These commits get LSNs after that of the unfinished change. */
            put_keys(&pair.node, 100 + steps, 1, 4);
        }
    }
    assert_converges(&pair.node, &pair.hub);
    pair_close(&pair);
}

/* Each commit gives the job more work than one step of this size does. */
static void test_constant_commits_do_not_prevent_the_swap(void **state)
{
    struct pair pair;
    (void)state;
    pair_open(&pair, 1);
    install(&pair.node, &pair.hub, &pair.reports);
    write_history(&pair.hub);
    compact(&pair.hub);
    stage_images(&pair.node, &pair.hub, &pair.reports);
    for (uint32_t steps = 0; pair.reports.swaps < 2; steps++) {
        assert_true(steps < 2000);
        put_keys(&pair.node, steps % 20, 1, 4);
        OK(try_work(&pair.node, 2, &pair.reports));
    }
    assert_converges(&pair.node, &pair.hub);
    pair_close(&pair);
}

static void test_waiting_changes_and_expiry_survive(void **state)
{
    struct pair pair;
    struct msy_buf value;
    (void)state;
    pair_open(&pair, 1);
    msy_buf_init(&value, &pair.hub.alloc, INSTALL_BYTES_MAX);
    OK(msy_mp_put_uint(&value, 1));
    OK(msy_timed_wrap(&value, pair.hub.now_ms + 5000));
    OK(kit_put(&pair.hub, "values", msy_key_name("timed"), msy_bytes(NULL, 0),
               msy_buf_bytes(&value))
           .status);
    msy_buf_fini(&value);
    compact(&pair.hub);
    const uint64_t before = pair.hub.machine->lsn_last;
    put_keys(&pair.hub, 50, 1, 4);
    send_changes(&pair.node, &pair.hub, before);
    assert_int_equal(pair.node.machine->pending.count, 1);
    stage_images(&pair.node, &pair.hub, &pair.reports);
    while (pair.reports.swaps == 0) { /* The value is due while the copy is hidden. */
        OK(try_work(&pair.node, 1, &pair.reports));
        tick(&pair.node, 1000, NULL);
    }
    assert_int_equal(pair.node.machine->pending.count, 0);
    for (uint32_t i = 0; i < 200; i++) {
        tick(&pair.node, 1000, NULL);
    }
    /* It has gained its member record and the waiting change, and lost the value. */
    assert_int_equal(digest_of(&pair.node).entries, digest_of(&pair.hub).entries);
    assert_int_equal(digest_of(&pair.node).changes, digest_of(&pair.hub).changes + 2);
    assert_converges(&pair.node, &pair.hub);
    pair_close(&pair);
}

/* The founder revokes `member`, whose changes up to `seen` stay authorized. */
/* The revoked member overwrote values. Some of those changes are in the image as excluded, and
 * later ones are known only to the installing node, which still takes them for authorized. */
static void test_excluded_changes_stay_excluded(void **state)
{
    (void)state;
    for (int32_t version = 2; version <= 3; version++) {
        struct kit hub;
        struct kit node;
        struct kit thief;
        struct msy_ticket ticket;
        struct reports reports = {0};
        found_space(&hub, version, &ticket);
        add_member(&node, 2, &hub, &ticket);
        add_member(&thief, 3, &hub, &ticket);
        put_keys(&hub, 20, 6, 4);
        send_changes(&thief, &hub, 0);
        struct msy_tip seen = thief.machine->spaces[0].own.last;
        put_keys(&thief, 20, 2, 4);
        decide(&hub, &thief, &seen, true);
        send_changes(&hub, &thief, 0);
        put_keys(&thief, 21, 8, 4); /* Its new keys show in the number of entries. */
        send_changes(&node, &thief, 0);
        write_history(&hub);
        compact(&hub);
        const uint64_t entries = digest_of(&hub).entries;
        stage_images(&node, &hub, &reports);
        for (uint32_t i = 0; reports.swaps == 0; i++) {
            assert_true(i < 2000);
            OK(try_work(&node, 3, &reports));
            if (node.machine->hidden != NULL && node.machine->hidden->perms != NULL && i % 4 == 0) {
                put_keys(&thief, 25, 1, 4); /* It arrives after permissions were evaluated. */
                send_changes(&node, &thief, 0);
            }
        }
        assert_int_equal(digest_of(&node).entries, entries);
        assert_converges(&node, &hub);
        kit_close(&thief);
        kit_close(&node);
        kit_close(&hub);
    }
}

/* A peer that retains history sends much more than the signer's image holds. */
static void test_oversized_changes_are_trimmed(void **state)
{
    struct pair pair = {0};
    struct kit keeper;
    struct download load;
    (void)state;
    found_space(&pair.hub, 1, &pair.ticket);
    add_member(&keeper, 3, &pair.hub, &pair.ticket);
    for (uint32_t i = 0; i < 8; i++) { /* Only the first key of each change stays live. */
        put_keys(&pair.hub, i, 100 - i, 4000);
    }
    put_keys(&pair.hub, 8, 92, 1);
    send_changes(&keeper, &pair.hub, 0);
    compact(&pair.hub);
    put_keys(&pair.hub, 200, 1, 1);
    compact(&pair.hub);
    send_changes(&keeper, &pair.hub, 0);
    assert_true(download_open(&load, &pair.hub, 0));
    struct msy_replica_event offer = {
        .type = MSY_REPLICA_OFFER, .space = keeper.space, .bytes = load.cert.bytes};
    assert_int_equal(kit_step(&keeper, &offer).offer, MSY_OFFER_ADOPTING);
    finish_work(&keeper, NULL);
    load.from = &keeper;
    kit_open(&pair.node, 2, NULL);
    join_space(&pair.node, &pair.ticket);
    download_all(&load, &pair.node, 65536, &pair.reports);
    const struct msy_staging staging = staging_of(&pair.node, &load);
    assert_true(staging.bytes > 2500000 && staging.stored < 1600000);
    finish_work(&pair.node, NULL);
    assert_converges(&pair.node, &pair.hub);
    download_close(&load);
    kit_close(&keeper);
    pair_close(&pair);
}

static bool store_has(struct kit *kit, meshsync_bytes text)
{
    uint32_t copy = 0;
    bool has = false;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    for (int table = 0; table <= MSY_TABLE_PEERS; table++) {
        struct msy_store_each row = {.txn = txn, .table = (enum msy_table)table};
        while (msy_store_each(&row)) {
            for (size_t i = 0; i + text.len <= row.value.len; i++) {
                has = has || memcmp(row.value.data + i, text.data, text.len) == 0;
            }
        }
    }
    msy_store_abort(txn);
    return has;
}

static void test_erased_value_comes_with_its_erasure_and_stays_erased(void **state)
{
    const meshsync_bytes secret = msy_key_name("\xa9"
                                               "my secret");
    (void)state;
    for (uint32_t by_node = 0; by_node < 2; by_node++) {
        struct pair pair;
        pair_open(&pair, 1);
        OK(kit_put(&pair.hub, "values", msy_key_name("k77"), msy_bytes(NULL, 0), secret).status);
        if (by_node == 1) {
            install(&pair.node, &pair.hub, &pair.reports);
            assert_converges(&pair.node, &pair.hub);
        }
        write_history(&pair.hub);
        compact(&pair.hub);
        put_keys(&pair.hub, 50, 1, 4); /* A cause of the hub's erasure, outside the cut. */
        erase_key(by_node == 1 ? &pair.node : &pair.hub, 77);
        assert_int_equal(store_has(&pair.hub, secret), by_node == 1);
        install(&pair.node, &pair.hub, &pair.reports);
        assert_verifies(&pair.node);
        assert_false(store_has(&pair.node, secret));
        assert_int_equal(pair.reports.alarms, 0);
        assert_converges(&pair.node, &pair.hub);
        pair_close(&pair);
    }
}

/* The value is in a pinned change, and in a staged image, a hidden copy or a replaced copy. */
static void test_erasure_reaches_every_copy(void **state)
{
    const meshsync_bytes secret = msy_key_name("\251my secret");
    struct pair pair;
    (void)state;
    pair_open(&pair, 1);
    OK(kit_put(&pair.hub, "values", msy_key_name("k77"), msy_bytes(NULL, 0), secret).status);
    compact(&pair.hub);
    install(&pair.node, &pair.hub, &pair.reports);
    assert_converges(&pair.node, &pair.hub);
    write_history(&pair.hub);
    compact(&pair.hub);
    for (uint32_t steps = 0, idle = 0; idle == 0; steps++) {
        struct reports reports = {0};
        struct download load;
        struct kit node;
        kit_clone(&node, &pair.node);
        assert_true(download_open(&load, &pair.hub, 0));
        load.cert.flags = steps % 2 == 0 ? MSY_CERT_FORCED : 0; /* The old copy is kept. */
        sign_again(&load, &pair.hub);
        download_all(&load, &node, 4096, &reports);
        for (uint32_t i = 0; i < steps; i++) {
            OK(try_work(&node, 12, &reports));
        }
        idle = steps % 2 == 0 && !msy_replica_has_work(node.machine);
        erase_key(&node, 88); /* It has no value anywhere, so nothing is deleted. */
        assert_true(reports.swaps > 0 ? (note_of(&node).kept != 0) == (steps % 2 == 0)
                                      : staging_of(&node, &load).state == MSY_STAGING_COMPLETE);
        erase_key(&node, 77);
        assert_false(store_has(&node, secret));
        download_all(&load, &node, 4096, &reports);
        finish_work(&node, &reports);
        assert_int_equal(reports.swaps, 1);
        assert_false(store_has(&node, secret));
        assert_verifies(&node);
        download_close(&load);
        assert_true(download_open(&load, &node, 0)); /* Nor is it served. */
        download_read(&load, &pair.hub, INSTALL_BYTES_MAX);
        assert_null(memmem(load.rows.data, load.rows.len, secret.data, secret.len));
        download_close(&load);
        kit_close(&node);
    }
    pair_close(&pair);
}

/* The end of a step reads the control records of the hidden copy. */
static void test_step_may_end_at_every_unit(void **state)
{
    (void)state;
    for (int32_t version = 1; version <= 3; version++) {
        struct pair pair;
        pair_open(&pair, version);
        stage_images(&pair.node, &pair.hub, &pair.reports);
        while (msy_replica_has_work(pair.node.machine)) {
            OK(try_work(&pair.node, 1, &pair.reports));
        }
        assert_converges(&pair.node, &pair.hub);
        pair_close(&pair);
    }
}

static void test_leaving_at_any_step_deletes_everything(void **state)
{
    struct pair pair;
    (void)state;
    pair_open(&pair, 2);
    for (uint32_t steps = 0; pair.reports.swaps < 4; steps++) {
        struct kit node;
        struct msy_replica_event leave = {.type = MSY_REPLICA_LEAVE, .erase = (int32_t)(steps % 2)};
        kit_clone(&node, &pair.node);
        leave.space = node.space;
        stage_images(&node, &pair.hub, &pair.reports);
        for (uint32_t i = 0; i < steps / 2; i++) {
            OK(try_work(&node, 9, &pair.reports));
        }
        const uint32_t swaps = pair.reports.swaps;
        OK(kit_step(&node, &leave).status);
        if (steps % 3 == 0) {
            kit_reopen(&node);
        }
        finish_work(&node, &pair.reports);
        tick(&node, 1000, NULL);
        assert_int_equal(pair.reports.swaps, swaps);
        if (leave.erase == 0) {
            assert_verifies(&node);
        } else {
            node.space = UINT32_MAX; /* No row may remain. */
        }
        assert_no_leftovers(&node);
        kit_close(&node);
    }
    pair_close(&pair);
}

static void trim_randomly(struct kit *kit, const struct msy_change *whole, struct msy_buf *bytes,
                          struct msy_change *trimmed)
{
    uint8_t forms[40];
    const uint64_t kept = 1 + msy_prng_below(&kit->prng, 7);
    const bool redacts = msy_prng_below(&kit->prng, 3) == 0;
    for (uint32_t i = 0; i < whole->ops_count; i++) {
        const uint64_t draw = msy_prng_below(&kit->prng, 8);
        forms[i] = draw >= kept           ? MSY_OP_DROPPED
                   : draw == 0 && redacts ? MSY_OP_REDACTED
                                          : MSY_OP_INTACT;
    }
    forms[msy_prng_below(&kit->prng, whole->ops_count)] = MSY_OP_DROPPED;
    msy_buf_reset(bytes);
    OK(msy_change_trim(&msy_hasher_default, whole, forms, bytes));
    OK(msy_change_parse(trimmed, msy_buf_bytes(bytes), NULL));
}

static void test_trimmed_forms_merge(void **state)
{
    static const uint8_t one[1] = {1};
    struct pair pair;
    struct msy_change changes[4]; /* Two trimmed forms, their union and the whole change. */
    struct msy_buf bufs[4];
    struct msy_request request;
    struct msy_record record;
    uint32_t copy = 0;
    uint32_t restored = 0;
    (void)state;
    pair_open(&pair, 1);
    msy_request_init(&request, &pair.hub.alloc);
    for (uint32_t i = 0; i < 21; i++) {
        add_intent(&request, MSY_INTENT_PUT, i % 3 == 0 ? "maps" : "values", i, i % 3 == 0,
                   msy_bytes(one, 1));
    }
    commit_request(&pair.hub, &request);
    for (size_t i = 0; i < 4; i++) {
        msy_change_init(&changes[i], &pair.hub.alloc);
        msy_buf_init(&bufs[i], &pair.hub.alloc, INSTALL_BYTES_MAX);
    }
    struct msy_store_txn *txn = begin_read(&pair.hub, &copy);
    OK(msy_history_record(txn, pair.hub.machine->lsn_last, &record));
    OK(msy_change_parse(&changes[3], record.change, NULL));
    for (uint32_t round = 0; round < 1000; round++) {
        trim_randomly(&pair.hub, &changes[3], &bufs[0], &changes[0]);
        trim_randomly(&pair.hub, &changes[3], &bufs[1], &changes[1]);
        msy_buf_reset(&bufs[2]);
        OK(msy_change_merge(&msy_hasher_default, &changes[0], &changes[1], &bufs[2]));
        OK(msy_change_parse(&changes[2], msy_buf_bytes(&bufs[2]), NULL));
        OK(msy_change_check(&msy_hasher_default, &changes[2], record.hash, &bufs[3]));
        for (uint32_t i = 0; i < changes[3].ops_count; i++) {
            const enum msy_op_form first = changes[0].ops[i].form;
            assert_int_equal(changes[2].ops[i].form,
                             first != MSY_OP_DROPPED ? first : changes[1].ops[i].form);
        }
        restored += changes[2].form == MSY_FORM_FULL ? 1 : 0;
    }
    assert_true(restored > 0);
    msy_store_abort(txn);
    for (size_t i = 0; i < 4; i++) {
        msy_change_fini(&changes[i]);
        msy_buf_fini(&bufs[i]);
    }
    pair_close(&pair);
}

/* ---- Copies that are kept ---- */

static void assert_kept(struct kit *node, const meshsync_digest *before)
{
    meshsync_digest kept = {.size = sizeof kept};
    struct msy_space_row_descriptor row;
    struct msy_replica_event leave = {.type = MSY_REPLICA_LEAVE, .space = node->space, .erase = 1};
    uint32_t copy = 0;
    uint32_t listed = 0;
    kit_reopen(node);
    const uint32_t number = note_of(node).kept;
    struct msy_store_txn *txn = begin_read(node, &copy);
    OK(msy_space_digest(txn, number, &kept));
    assert_memory_equal(kept.digest, before->digest, sizeof kept.digest);
    OK(msy_history_next_space(txn, &listed, &row));
    assert_int_equal(listed, copy);
    msy_store_abort(txn);
    OK(kit_step(node, &leave).status);
    finish_work(node, NULL);
    tick(node, 1000, NULL);
    node->space = UINT32_MAX;
    assert_no_leftovers(node);
}

static void test_forced_snapshot_keeps_the_old_copy(void **state)
{
    struct pair pair;
    struct download load;
    (void)state;
    pair_open(&pair, 1);
    install(&pair.node, &pair.hub, &pair.reports);
    assert_converges(&pair.node, &pair.hub);
    write_history(&pair.hub);
    compact(&pair.hub);
    assert_true(download_open(&load, &pair.hub, 0));
    load.cert.flags = MSY_CERT_FORCED;
    sign_again(&load, &pair.hub);
    const meshsync_digest before = digest_of(&pair.node);
    download_all(&load, &pair.node, 4096, &pair.reports);
    finish_work(&pair.node, &pair.reports);
    assert_int_equal(pair.reports.alarms, 1);
    assert_non_null(strstr(pair.reports.alarm, "signed by force"));
    assert_converges(&pair.node, &pair.hub);
    assert_kept(&pair.node, &before);
    download_close(&load);
    pair_close(&pair);
}

/* A clone of the running node has continued its epoch, and a snapshot has sealed that. */
static void test_contradicted_epoch_keeps_the_old_copy(void **state)
{
    (void)state;
    for (uint32_t own = 0; own <= 8; own += 2) {
        struct pair pair;
        struct kit clone;
        pair_open(&pair, 1);
        install(&pair.node, &pair.hub, &pair.reports);
        put_keys(&pair.node, 20, 1, 4);
        kit_clone(&clone, &pair.node);
        clone.machine->spaces[0].has_epoch = true;
        for (uint32_t i = 0; i < 6; i++) {
            put_keys(&clone, 21 + i / 4, 1, 4);
        }
        for (uint32_t i = 0; i < own; i++) {
            put_keys(&pair.node, 30 + i, 1, 4);
        }
        send_changes(&pair.hub, &clone, 0);
        compact(&pair.hub);
        kit_close(&clone);
        const meshsync_digest before = digest_of(&pair.node);
        install(&pair.node, &pair.hub, &pair.reports);
        assert_non_null(strstr(pair.reports.alarm, "contradicts changes stored here"));
        assert_verifies(&pair.node);
        put_keys(&pair.node, 40, 1, 4);
        assert_converges(&pair.node, &pair.hub);
        assert_kept(&pair.node, &before);
        pair_close(&pair);
    }
}

/* ---- Stores of release 0.2 ---- */

/* Compacts as release 0.2 did: the changes in (after, last] become stubs, and the first op of the
 * change at `after`, which they superseded, gets a dead mark. */
static void make_stubs(struct kit *kit, uint64_t after, uint64_t last, bool unreconciled)
{
    const struct msy_watermark watermark = {
        .lsn = last + 1, .past = last + 1, .hlc = kit->machine->hlc.last};
    struct msy_store_txn *txn = NULL;
    struct msy_change_header header = {0};
    OK(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn));
    OK(msy_log_need(txn, MSY_NEED_COMPACTED));
    for (uint64_t lsn = after + 1; lsn <= last; lsn++) {
        struct msy_record record;
        uint8_t key[8];
        OK(msy_history_record(txn, lsn, &record));
        OK(msy_control_header(&record, &header));
        struct msy_tip tip = {.actor = header.actor, .seq = header.seq};
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        OK(msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn)));
        OK(msy_stubs_put(txn, kit->space, lsn, &tip, 0));
    }
    OK(msy_watermark_write(txn, kit->space, &watermark));
    OK(msy_watermark_mark_dead(txn, kit->space, after, 0));
    if (unreconciled) {
        uint8_t key[MSY_FORK_LINE_KEY_BYTES];
        uint8_t seq[8];
        (void)msy_key_fork_line(key, kit->space, &header.actor);
        key[4] = MSY_NAME_ROW_PENDING;
        msy_put_be64(seq, header.seq);
        OK(msy_store_put(txn, MSY_TABLE_NAMES, msy_bytes(key, sizeof key), msy_bytes(seq, 8),
                         MSY_PUT_ANY));
    }
    OK(msy_store_commit(txn));
    kit_reopen(kit);
}

static void test_stubs_are_joined_or_deleted(void **state)
{
    (void)state;
    for (uint32_t variant = 0; variant < 4; variant++) {
        const bool covered = variant % 2 == 1;
        struct kit hub;
        struct kit node;
        struct kit archive;
        struct msy_ticket ticket;
        struct reports reports = {0};
        bool unreconciled = false;
        uint32_t copy = 0;
        uint64_t stub = 1;
        found_space(&hub, 1, &ticket);
        add_member(&archive, 9, &hub, &ticket);
        add_member(&node, 2, &hub, &ticket);
        put_keys(&hub, 60, 2, 4);
        send_changes(&node, &hub, 0);
        const uint64_t after = node.machine->lsn_last;
        for (uint32_t i = 0; i < 4; i++) {
            put_keys(&node, 60, 1, 4);
        }
        send_changes(&archive, &node, 0);
        if (covered) {
            send_changes(&hub, &node, 0);
        }
        make_stubs(&node, after, after + 3, variant >= 2);
        if (variant >= 2) { /* A rebuild from this log would vouch for a wrong state. */
            struct msy_replica_event rebuild = {
                .type = MSY_REPLICA_COMPACT, .space = node.space, .erase = MSY_COPY_REBUILD};
            assert_int_equal(kit_step(&node, &rebuild).status, MESHSYNC_E_STATE);
        }
        assert_verifies(&node);
        write_history(&hub);
        send_changes(&archive, &hub, 0);
        compact(&hub);
        install(&node, &hub, &reports);
        assert_same(&node, &archive);
        assert_verifies(&node);
        struct msy_store_txn *txn = begin_read(&node, &copy);
        assert_int_equal(msy_stubs_next(txn, &stub, UINT64_MAX),
                         covered ? MESHSYNC_E_END : MESHSYNC_OK);
        OK(msy_history_unreconciled(txn, copy, &unreconciled));
        assert_int_equal(unreconciled, variant == 2);
        msy_store_abort(txn);
        if (variant == 0) { /* Only this node knows what its stubs superseded, so it must sign. */
            compact(&node);
            install(&hub, &node, &reports);
            assert_same(&hub, &archive);
        }
        kit_close(&archive);
        kit_close(&node);
        kit_close(&hub);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_newcomer_installs_serves_and_adopts),
        cmocka_unit_test(test_download_resumes_after_a_restart_from_another_peer),
        cmocka_unit_test(test_every_altered_row_is_refused),
        cmocka_unit_test(test_bad_certificates_are_refused),
        cmocka_unit_test(test_signer_cannot_forge_a_change),
        cmocka_unit_test(test_resync_replaces_a_false_snapshot),
        cmocka_unit_test(test_bad_peer_does_not_block_a_good_one),
        cmocka_unit_test(test_abandoned_download_expires),
        cmocka_unit_test(test_large_change_is_applied_in_slices),
        cmocka_unit_test(test_constant_commits_do_not_prevent_the_swap),
        cmocka_unit_test(test_waiting_changes_and_expiry_survive),
        cmocka_unit_test(test_excluded_changes_stay_excluded),
        cmocka_unit_test(test_oversized_changes_are_trimmed),
        cmocka_unit_test(test_trimmed_forms_merge),
        cmocka_unit_test(test_erased_value_comes_with_its_erasure_and_stays_erased),
        cmocka_unit_test(test_erasure_reaches_every_copy),
        cmocka_unit_test(test_step_may_end_at_every_unit),
        cmocka_unit_test(test_leaving_at_any_step_deletes_everything),
        cmocka_unit_test(test_forced_snapshot_keeps_the_old_copy),
        cmocka_unit_test(test_contradicted_epoch_keeps_the_old_copy),
        cmocka_unit_test(test_stubs_are_joined_or_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
