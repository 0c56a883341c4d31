/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that each chunk of a job shared with the hash thread is processed exactly once, and that
 * both threads leave a finished job. A store filled with large changes must verify, which shows
 * that the hashes and sums equal the single-threaded results.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/hash_thread.h"
#include "secure/crypto.h"
#include "wire/change_ahead.h"

enum { CHUNKS_MAX = 300, JOBS = 3000 };

struct job {
    uint32_t done[CHUNKS_MAX]; /* Each is written by whoever does the chunk. */
};

static void job_run(void *user, uint32_t chunk)
{
    struct job *job = user;
    assert_true(chunk < CHUNKS_MAX);
    job->done[chunk] += 1;
}

/* A patient job grows, is withdrawn and continues, while another one starts and ends. */
static void job_check(const struct msy_helper *port, uint32_t chunks)
{
    static struct job counts[2];
    struct msy_job patient = {.run = job_run, .user = &counts[0], .patient = true};
    struct msy_job other = {.run = job_run, .user = &counts[1]};
    memset(counts, 0, sizeof counts);
    msy_job_offer(port, &patient, chunks / 3);
    msy_job_offer(port, &other, chunks);
    msy_job_offer(port, &patient, chunks / 2);
    msy_job_finish(port, &other, chunks);
    msy_job_finish(port, &patient, 0);
    assert_true(patient.taken <= chunks / 2);
    for (uint32_t i = 0; i < CHUNKS_MAX; i++) {
        assert_int_equal(counts[0].done[i], i < patient.taken ? 1 : 0);
        assert_int_equal(counts[1].done[i], i < chunks ? 1 : 0);
    }
    msy_job_offer(port, &patient, chunks);
    msy_job_finish(port, &patient, chunks);
    assert_memory_equal(&counts[0], &counts[1], sizeof counts[0]);
}

static void test_once(void **state)
{
    (void)state;
    struct msy_helper_thread helper;
    meshsync_error error = {0};
    API_OK(msy_helper_init(&helper, &error));
    for (uint32_t i = 0; i < JOBS; i++) {
        job_check(&helper.port, i % (CHUNKS_MAX + 1));
        job_check(NULL, i % (CHUNKS_MAX + 1));
    }
    (void)printf("%u jobs, the helper %s\n", JOBS, helper.running ? "ran" : "was not to be had");
    msy_helper_fini(&helper);
    msy_helper_fini(&helper); /* Harmless. */
}

/* A change, and what the builder is told to expect. */
struct shape {
    uint32_t seq, expected_ops, expected_bytes;
    uint32_t collection_ops; /* Ops until the next collection begins. */
    uint32_t kills_every;    /* Distance between the ops that supersede others. */
    bool ends;               /* True if the draft cannot hold all ops. */
};

enum { SHAPE_OPS = 1000, SHAPE_BYTES = 200 * SHAPE_OPS };

static void sign_zeros(void *user, meshsync_bytes message,
                       uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    (void)user, (void)message;
    memset(signature, 0, MSY_CHANGE_SIGNATURE_BYTES);
}

static void shape_op(struct msy_change_builder *builder, const struct shape *shape, uint32_t i)
{
    const uint8_t path[] = {(uint8_t)(1 + i % 255), 0, 1};
    const char name[] = {(char)('a' + i / shape->collection_ops), 0};
    uint8_t payload[2 + UINT8_MAX] = {0xc4, (uint8_t)(i * 37)};
    uint32_t index = 0;
    memset(payload + 2, (int)i, UINT8_MAX);
    for (uint32_t k = 0; i % shape->kills_every == 0 && k < i % 7; k++) {
        if (k == 1) {
            msy_builder_kill_own(builder, i - 1);
        } else {
            msy_builder_kill(builder, &(struct msy_ref){.seq = 1 + i / 2, .hash_prefix = k}, i);
        }
    }
    assert_int_equal(msy_builder_op(builder, msy_key_name(name), MSY_OP_VALUE,
                                    msy_bytes(path, sizeof path),
                                    msy_bytes(payload, 2U + payload[1]), &index),
                     MESHSYNC_OK);
}

/* Builds a change with a draft, and checks it on one thread with libsodium's hash alone. */
static void shape_check(const struct msy_helper *port, const struct shape *shape)
{
    static struct msy_change_header header;
    static struct msy_change change;
    struct msy_hasher hasher = msy_hasher_default;
    const struct msy_hasher plain = {.hash = msy_hash, .stream = msy_stream};
    uint8_t secret[MSY_CHANGE_SECRET_BYTES] = {1};
    const struct msy_change_seal seal = {.secret = secret, .hasher = &hasher, .sign = sign_zeros};
    struct msy_alloc alloc;
    struct msy_change_builder builder;
    struct msy_buf hashes, expected;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    meshsync_error error = {0};
    hasher.helper = port;
    header = (struct msy_change_header){.seq = shape->seq, .actor = {{7}}};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_change_init(&change, &alloc);
    msy_builder_init(&builder, &alloc);
    msy_buf_init(&hashes, &alloc, SHAPE_BYTES);
    msy_buf_init(&expected, &alloc, SHAPE_BYTES);
    for (uint32_t attempt = 0; attempt < 3; attempt++) { /* The first two are abandoned. */
        msy_builder_fini(&builder);
        msy_builder_init(&builder, &alloc);
        alloc.fail_at = attempt == 0 ? 1 + shape->seq % 2 : 0;
        msy_ahead_begin(&builder, &header, &seal, shape->expected_ops, shape->expected_bytes);
        for (uint32_t i = 0; i < SHAPE_OPS; i++) {
            shape_op(&builder, shape, i);
        }
        assert_true(builder.ahead != NULL ? builder.ahead->ended == shape->ends : attempt == 0);
    }
    secret[0] = 2;
    API_OK(msy_builder_finish(&builder, &header, &seal, &(struct msy_built){&change, &hashes, hash},
                              &error));
    API_OK(msy_change_check(&plain, &change, hash, &expected));
    assert_memory_equal(hashes.data, expected.data, hashes.len);
    msy_buf_fini(&expected);
    msy_buf_fini(&hashes);
    msy_builder_fini(&builder);
    msy_change_fini(&change);
    assert_int_equal(alloc.bytes_used, 0);
}

static void test_ahead(void **state)
{
    static const struct shape shapes[] = {
        {1, SHAPE_OPS, SHAPE_BYTES, SHAPE_OPS, 100, false},
        {2, 2 * SHAPE_OPS, SHAPE_BYTES, 700, 5, false},
        {2, SHAPE_OPS / 2, SHAPE_BYTES, SHAPE_OPS, 100, true},
        {2, SHAPE_OPS, SHAPE_BYTES / 2, SHAPE_OPS, 100, true},
        {2, SHAPE_OPS, SHAPE_BYTES, 300, 100, true},
        {1, SHAPE_OPS, SHAPE_BYTES, SHAPE_OPS, 1, true},
    };
    struct msy_helper_thread helper;
    meshsync_error error = {0};
    (void)state;
    API_OK(msy_crypto_init());
    API_OK(msy_helper_init(&helper, &error));
    for (size_t i = 0; i < sizeof shapes / sizeof *shapes; i++) {
        shape_check(&helper.port, &shapes[i]);
        shape_check(NULL, &shapes[i]);
    }
    msy_helper_fini(&helper);
}

/* Sizes around the chunks' own, one and two collections, and values that are overwritten. */
static meshsync_txn *fill(meshsync_space *space, uint32_t ops, bool both, uint32_t from)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (uint32_t i = 0; i < ops; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "key %u", from + i);
        api_put_in(txn, key, key);
        if (both && i % 3 == 0) {
            meshsync_bytes parts[2];
            meshsync_path path = api_path(parts, key, NULL);
            API_OK(meshsync_txn_add(txn, "c", &path, 1, &error));
        }
    }
    return txn;
}

static void test_verifies(void **state)
{
    static const uint32_t sizes[] = {1, 63, 64, 65, 127, 128, 129, 1000, 9000};
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        API_OK(meshsync_txn_commit(fill(space, sizes[i], false, 0), NULL, NULL, &error));
        API_OK(meshsync_txn_commit(fill(space, sizes[i], true, 40), NULL, NULL, &error));
    }
    API_OK(meshsync_space_verify(space, &report, &error));
    assert_int_equal(report.damaged_changes + report.damaged_leaves + report.damaged_indexes, 0);
    (void)printf("%llu ops in %llu changes verified\n", (unsigned long long)report.ops,
                 (unsigned long long)report.changes);
    assert_true(report.ops > 13000);
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

/* Fails one large allocation, when the countdown in `user` ends. Memory always moves, and the old
 * bytes are destroyed, so a thread that still reads them computes wrong hashes. */
static void *moving_realloc(void *user, void *old, size_t old_size, size_t size)
{
    const bool fails = size >= 16384 && __atomic_sub_fetch((int *)user, 1, __ATOMIC_RELAXED) == 0;
    void *moved = size == 0 || fails ? NULL : malloc(size);
    if (old != NULL && moved != NULL) {
        memcpy(moved, old, size < old_size ? size : old_size);
    }
    if (old != NULL && (moved != NULL || size == 0)) {
        msy_wipe(old, old_size);
        free(old);
    }
    return moved;
}

/* A batch may fail at any point while the helper works on its ops and sums. */
static void test_failed_batches(void **state)
{
    uint32_t failures = 0;
    (void)state;
    for (int at = 1, left = 0; left <= 0; at++) {
        char folder[API_PATH_BYTES_MAX];
        int countdown = 0;
        meshsync_error error = {0};
        meshsync_verify_report report = {.size = sizeof report};
        meshsync_node *node = NULL;
        api_folder(folder);
        meshsync_options options = api_options(folder);
        options.allocate = moving_realloc;
        options.allocate_user = &countdown;
        API_OK(meshsync_node_open(&options, &node, &error));
        meshsync_space *space = api_space(node);
        API_OK(meshsync_txn_commit(fill(space, 300, false, 0), NULL, NULL, &error));
        meshsync_txn *txn = fill(space, 1100, false, 0);
        __atomic_store_n(&countdown, at, __ATOMIC_RELAXED);
        const meshsync_status status = meshsync_txn_commit(txn, NULL, NULL, &error);
        left = __atomic_exchange_n(&countdown, 0, __ATOMIC_RELAXED);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY);
        failures += status != MESHSYNC_OK;
        API_OK(meshsync_txn_commit(fill(space, 400, false, 0), NULL, NULL, &error));
        API_OK(meshsync_space_verify(space, &report, &error));
        assert_int_equal(report.ops > 1100, status == MESHSYNC_OK);
        API_OK(meshsync_node_close(node));
        api_remove(folder);
    }
    assert_true(failures >= 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_once),
        cmocka_unit_test(test_ahead),
        cmocka_unit_test(test_verifies),
        cmocka_unit_test(test_failed_batches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
