/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that the content store returns the bytes that it was given or says that they are absent,
 * whatever happens to its files, and that it stays within its budget. */
#include "unit/content_store/store_kit.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/entropy.h"
#include "content_store/index.h"
#include "content_store/read.h"
#include "content_store/region.h"
#include "store/lmdb_map_size.h"
#include "tries.h"

#define ABSENT(call) assert_int_equal(call, MESHSYNC_E_NOT_FOUND)
#define SAME(a, b) assert_true((a).size == (b).size && memcmp((a).id, (b).id, sizeof(a).id) == 0)
#define ALL 0, UINT64_MAX

static struct msy_content_root sequential_root(meshsync_bytes rest)
{
    struct msy_tree_builder builder;
    struct msy_content_root root;
    msy_tree_builder_init(&builder, &store_alloc);
    while (rest.len > 0) {
        const size_t len = msy_chunk_length(rest);
        const meshsync_bytes chunk = {rest.data, len > 0 ? len : rest.len};
        struct msy_list_entry entry = {.length = chunk.len, .repeats = 1};
        msy_chunks_hash(&chunk, 1, &entry.hash);
        OK(msy_tree_builder_add(&builder, &entry));
        rest = msy_bytes(rest.data + chunk.len, rest.len - chunk.len);
    }
    OK(msy_tree_builder_finish(&builder, &root));
    msy_tree_builder_fini(&builder);
    return root;
}

static struct msy_cstore_added add_file(struct msy_cstore *store, const char *name, bool in_place)
{
    const char *path = store_path(name);
    const struct msy_cstore_source source = {.fd = open(path, O_RDONLY),
                                             .in_place = in_place ? path : NULL};
    struct msy_cstore_added added;
    OK(msy_cstore_add_file(store, &source, &added, NULL));
    OK(close(source.fd));
    return added;
}

static void save(struct msy_cstore *store, struct msy_content_root root, const char *name)
{
    const int fd = open(store_path(name), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    OK(msy_cstore_save(store, &root, fd, NULL, NULL));
    OK(close(fd));
}

static void parallel_equals_sequential(void **state)
{
    static const size_t sizes[] = {129, 32769, MIB, MIB + 1, 2 << 20, (2 << 20) + 1, 11 << 20};
    struct msy_cstore *store = store_open("a//b/s/", 0);
    struct msy_cstore_added added;
    (void)state;
    OK(msy_cstore_add_bytes(store, store_sample(0, 128), &added, NULL));
    assert_memory_equal(added.data, store_sample(0, 128).data, 128);
    assert_int_equal(store_add(store, store_sample(0, 0)).size + store_totals(store).disk_bytes, 0);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        const meshsync_bytes bytes = store_sample(i, sizes[i]);
        const struct msy_content_root root = sequential_root(bytes);
        struct msy_cstore_writer *writer;
        OK(msy_cstore_writer_new(store, &writer));
        for (size_t at = 0, len = 1; at < bytes.len; at += len, len *= 3) {
            OK(msy_cstore_writer_append(
                writer, msy_bytes(bytes.data + at, len < bytes.len - at ? len : bytes.len - at),
                NULL));
        }
        OK(msy_cstore_writer_finish(writer, &added, NULL));
        msy_cstore_writer_free(writer);
        SAME(added.root, root);
        OK(store_read(store, root, bytes));
        const uint64_t before = store_tree_bytes(store_path("a/b/s/data"));
        save(store, root, "f");
        added = add_file(store, "f", false);
        SAME(added.root, root);
        assert_int_equal(store_tree_bytes(store_path("a/b/s/data")), before);
    }
    msy_cstore_close(store);
}

static void holes_equal_zeros_and_a_terabyte_costs_nothing(void **state)
{
    struct msy_cstore *store = store_open("s", 8 << 20);
    struct msy_cstore *other = store_open("t", 8 << 20);
    struct msy_cstore *peer = store_peer;
    const meshsync_bytes part = store_sample(0, 100001);
    const size_t len = 14 << 20;
    uint8_t *dense = calloc(1, len);
    (void)state;
    memcpy(dense + 7000003, part.data, part.len);
    store_write_file(store_path("f"), 7000003, part);
    OK(truncate(store_path("f"), (off_t)len));
    const struct msy_content_root expected = sequential_root(msy_bytes(dense, len));
    struct msy_content_root root = add_file(store, "f", false).root;
    SAME(root, expected);
    OK(store_read(store, root, msy_bytes(dense, len)));
    free(dense);

    store_write_file(store_path("f"), UINT64_C(1) << 39, part);
    OK(truncate(store_path("f"), INT64_C(1) << 40));
    root = add_file(store, "f", false).root;
    store_peer = store;
    OK(store_fetch(other, root, ALL));
    store_peer = peer;
    msy_cstore_close(other);
    store_convert("t", "u", store_key);
    other = store_open("u", 8 << 20);
    store_check(other);
    save(other, root, "g");
    const struct msy_content_root saved = add_file(other, "g", true).root;
    SAME(saved, root);
    OK(msy_cstore_drop_duplicate(other, &root));
    store_check(other);
    msy_cstore_close(store);
    msy_cstore_close(other);
}

static meshsync_status append_meanwhile(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    store_write_file(store_path("f"), total_bytes + done_bytes, store_sample(0, 1));
    return *(meshsync_status *)user;
}

static void a_failed_add_leaves_nothing(void **state)
{
    struct msy_cstore *store = store_open("s", 8 << 20);
    struct msy_cstore_added added;
    meshsync_status answer = MESHSYNC_OK;
    meshsync_error error;
    (void)state;
    store_write_file(store_path("f"), 0, store_sample(0, 3 << 20));
    const struct msy_cstore_source source = {.fd = open(store_path("f"), O_RDONLY),
                                             .progress = {append_meanwhile, &answer}};
    assert_int_equal(msy_cstore_add_file(store, &source, &added, NULL), MESHSYNC_E_BUSY);
    answer = MESHSYNC_E_CANCELLED;
    assert_int_equal(msy_cstore_add_file(store, &source, &added, NULL), answer);
    assert_int_equal(msy_cstore_add_bytes(store, store_sample(0, 9 << 20), &added, &error),
                     MESHSYNC_E_STORE_FULL);
    assert_non_null(strstr(error.message, "content_bytes_max"));
    assert_int_equal(store_tree_bytes(store_path("s/data")), 0);
    assert_int_equal(store_totals(store).free_bytes, 8 << 20);
    OK(close(source.fd));
    msy_cstore_close(store);
}

static void chunks_arrive_in_any_order_across_crashes(void **state)
{
    struct msy_prng prng;
    (void)state;
    msy_prng_init(&prng, number_of("MESHSYNC_SEED", 1));
    struct msy_cstore *store = store_open("s", 0);
    for (size_t round = 0; round < number_of("MESHSYNC_SCHEDULES", 2) && round < 8; round++) {
        const meshsync_bytes bytes = store_sample(round, round % 2 == 0 ? 900000 : 1500000);
        const struct msy_content_root root = store_add(store_peer, bytes);
        uint64_t durable = 0;
        OK(msy_cstore_enqueue(store, &root, 2, NULL, MSY_CSTORE_KEEP));
        OK(msy_cstore_sync(store, NULL));
        for (int step = 1; store_info(store, root).is_queued; step++) {
            const uint64_t at = msy_prng_below(&prng, root.size);
            ABSENT(store_read(store, root, bytes));
            OK(store_fetch(store, root, at, at + 50000));
            if (step % 5 == 0) {
                OK(msy_cstore_sync(store, NULL));
                durable = store_info(store, root).present_bytes;
            } else if (step % 13 == 0) {
                msy_cstore_abandon(store);
                store = store_open("s", 0);
                assert_int_equal(store_info(store, root).present_bytes, durable);
                store_check(store);
            }
        }
        OK(store_read(store, root, bytes));
    }
    msy_cstore_close(store);
}

static void a_crash_loses_at_most_64_mib(void **state)
{
    const struct msy_content_root root = {.size = 1 << 30};
    struct msy_cstore *store = store_open("s", 0);
    (void)state;
    OK(msy_cstore_write(store, &root, 0, store_sample(0, MIB / 8), 512, NULL));
    msy_cstore_abandon(store);
    store = store_open("s", 0);
    assert_true(store_info(store, root).present_bytes > 0);
    msy_cstore_close(store);
}

static atomic_bool fails_next_sync;
static sem_t sync_failed;

int fdatasync(int fd)
{
    if (!atomic_exchange(&fails_next_sync, false)) {
        return (int)syscall(SYS_fdatasync, fd);
    }
    (void)sem_post(&sync_failed);
    errno = EIO;
    return -1;
}

/* The kernel reports a lost write only once, so a later sync would succeed. */
static void a_failed_background_sync_is_not_forgotten(void **state)
{
    const struct msy_content_root root = {.size = 1 << 30};
    struct msy_cstore *store = store_open("s", 0);
    (void)state;
    OK(sem_init(&sync_failed, 0, 0));
    fails_next_sync = true;
    OK(msy_cstore_write(store, &root, 0, store_sample(0, MIB / 8), 32, NULL));
    OK(sem_timedwait(&sync_failed, &(struct timespec){.tv_sec = time(NULL) + 120}));
    /* Recovery must verify the bytes, which this root makes impossible. */
    assert_int_not_equal(msy_cstore_sync(store, NULL), MESHSYNC_OK);
    msy_cstore_close(store);
    store = store_open("s", 0);
    assert_int_equal(store_info(store, root).present_bytes, 0);
    msy_cstore_close(store);
}

static void a_false_reference_does_not_harm_the_true_one(void **state)
{
    const meshsync_bytes bytes = store_sample(0, 400000);
    const struct msy_content_root root = store_add(store_peer, bytes);
    struct msy_content_root lies[] = {root, root, root};
    struct msy_cstore *store = store_open("s", 0);
    struct msy_cstore_info info;
    (void)state;
    lies[0].size--;
    lies[1].size = MSY_CONTENT_BYTES_MAX;
    lies[2].levels = 0;
    ABSENT(msy_cstore_find(store_peer, root.id, &info)); /* Stored, but not used. */
    for (size_t i = 0; i < 3; i++) {
        (void)store_use(store, &"abc"[i], &lies[i]);
        OK(msy_cstore_enqueue(store, &lies[i], 1, NULL, MSY_CSTORE_KEEP));
    }
    (void)store_use(store, "true", &root);
    OK(store_fetch(store, root, ALL));
    for (size_t i = 0; i < 3; i++) {
        OK(msy_cstore_find(store, root.id, &info));
        assert_true(info.is_complete);
        ABSENT(store_read(store, lies[i], bytes));
        OK(msy_cstore_erase(store, &lies[i], UINT64_MAX));
        OK(store_read(store, root, bytes));
    }
    assert_int_equal(store_damage_count, 0);
    msy_cstore_close(store);
}

static void damage_is_dropped_queued_and_repaired(void **state)
{
    static uint8_t data[1500000];
    (void)state;
    memcpy(data, store_sample(0, 200000).data, 200000);
    for (int round = 0; round < 8; round++) {
        const meshsync_bytes bytes = {data, round < 4 ? MIB : sizeof data};
        struct msy_cstore *store = store_open("s", 0);
        const struct msy_content_root root = store_add(store, bytes);
        const char *path = store_first_match("s/data/*");
        uint64_t damaged;
        uint8_t byte;
        (void)store_add(store_peer, bytes);
        (void)store_use(store, "k", &root);
        store_write_file(path, round % 4 == 0 ? 1000 : 800000, msy_key_name("damage"));
        if (round % 4 >= 2) {
            OK(round % 4 == 2 ? truncate(path, 100000) : unlink(path));
            ABSENT(msy_cstore_read_raw(store, &root, 700000, &byte, 1));
        }
        OK(msy_cstore_verify(store, &root, NULL, &damaged));
        assert_true(round % 4 >= 2 || (damaged > 0 && damaged <= MSY_CHUNK_BYTES_MAX));
        assert_true(store_info(store, root).is_queued && store_damage_count > round);
        /* A reader takes a repeated chunk from its first occurrence. */
        assert_int_equal(store_read(store, root, bytes),
                         round % 4 == 1 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
        OK(store_fetch(store, root, ALL));
        OK(store_read(store, root, bytes));
        store_check(store);
        /* Adding the same bytes also repairs them. */
        store_write_file(store_first_match("s/data/*"), 1000, msy_key_name("damage"));
        OK(store_read(store, store_add(store, bytes), bytes));
        msy_cstore_close(store);
        OK(msy_cstore_destroy(store_path("s"), NULL));
    }
}

/* Returns the offset at which reading in parts ends. */
static size_t read_in_parts(struct msy_cstore *store, struct msy_content_root root,
                            meshsync_bytes bytes, size_t at, size_t len)
{
    struct msy_cstore_reader *reader;
    uint8_t *part = malloc(len + 1);
    size_t got = 0;
    part[len] = 'x';
    OK(msy_cstore_reader_new(store, &root, &reader));
    while (msy_cstore_read_part(reader, at, part, len, &got) == MESHSYNC_OK && got > 0) {
        assert_true(got <= len && at + got <= bytes.len && memcmp(part, bytes.data + at, got) == 0);
        at += got;
    }
    assert_true(got == 0 && part[len] == 'x');
    msy_cstore_reader_free(reader);
    free(part);
    return at;
}

static void parts_are_right_and_end_before_damage(void **state)
{
    static uint8_t data[3 * MIB];
    static const size_t lengths[] = {1000, 50001, MSY_CHUNK_BYTES_MAX, 768 << 10, 4 * MIB};
    const meshsync_bytes bytes = {data, sizeof data};
    const size_t damage = sizeof data - 400000;
    (void)state;
    memcpy(data, store_sample(0, MIB).data, MIB); /* Repeated chunks of zeros follow. */
    memcpy(data + sizeof data - MIB, store_sample(1, MIB).data, MIB);
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        struct msy_cstore *store = store_open("s", 0);
        const struct msy_content_root root = store_add(store, bytes);
        for (size_t at = 0; at < sizeof data; at += 700001) {
            assert_int_equal(read_in_parts(store, root, bytes, at, lengths[i]), sizeof data);
        }
        store_write_file(store_first_match("s/data/*"), damage, msy_key_name("damage"));
        assert_in_range(read_in_parts(store, root, bytes, 0, lengths[i]),
                        damage - MSY_CHUNK_BYTES_MAX - MSY_CHUNK_BYTES_MIN, damage);
        msy_cstore_close(store);
        OK(msy_cstore_destroy(store_path("s"), NULL));
    }
}

static void users_files_count_only_while_unchanged(void **state)
{
    const meshsync_bytes bytes = store_sample(0, 300000);
    struct msy_cstore *store = store_open("s", 0);
    struct stat before;
    (void)state;
    store_write_file(store_path("f"), 0, bytes);
    store_write_file(store_path("g"), 0, bytes);
    const struct msy_content_root root = add_file(store, "f", true).root;
    (void)add_file(store, "g", true);
    (void)store_use(store, "k", &root);
    assert_int_equal(store_tree_bytes(store_path("s/data")), 0);
    OK(stat(store_path("f"), &before));
    store_write_file(store_path("f"), 5, msy_key_name("same size and time"));
    OK(utimensat(AT_FDCWD, store_path("f"), (struct timespec[]){before.st_atim, before.st_mtim},
                 0));
    OK(store_read(store, root, bytes));

    OK(rename(store_path("g"), store_path("unmounted")));
    OK(mkfifo(store_path("g"), 0600));
    ABSENT(store_read(store, root, bytes));
    assert_true(store_info(store, root).is_queued);
    OK(rename(store_path("unmounted"), store_path("g")));
    OK(msy_cstore_check_copies(store, &root));
    assert_true(store_info(store, root).is_complete && !store_info(store, root).is_queued);

    OK(msy_cstore_copy_in(store, &root, NULL, NULL));
    OK(msy_cstore_drop_duplicate(store, &root));
    OK(truncate(store_path("g"), 0));
    OK(store_read(store, root, bytes));
    msy_cstore_close(store);
}

static void a_file_moves_out_unless_retention_needs_it(void **state)
{
    const meshsync_bytes bytes = store_sample(0, MIB + 1);
    const struct msy_content_root root = store_add(store_peer, bytes);
    const struct msy_cstore_place other = {msy_key_name("other"), msy_key_name("k")};
    struct msy_cstore *store = store_open("s", 0);
    char path[6000] = "";
    (void)state;
    size_t len = (size_t)snprintf(path, sizeof path, "%s", store_path(""));
    for (; len < 5000; len += 2) {
        memcpy(path + len, "./f", 4);
    }
    OK(store_fetch(store, root, ALL));
    OK(msy_cstore_pin(store, &root, msy_key_name("pin")));
    assert_int_equal(msy_cstore_move_out(store, &root, path), MESHSYNC_E_UNSUPPORTED);
    OK(msy_cstore_unpin(store, NULL, msy_key_name("pin")));
    OK(link(store_first_match("s/data/*"), store_path("link")));
    assert_int_equal(msy_cstore_move_out(store, &root, path), MESHSYNC_E_UNSUPPORTED);
    OK(unlink(store_path("link")));
    (void)store_use(store, "k", &root);
    OK(msy_cstore_use_add(store, &other, &root));
    assert_int_equal(msy_cstore_move_out(store, &root, path), MESHSYNC_E_UNSUPPORTED);
    OK(msy_cstore_set_flags(store, &root, 0, MSY_CSTORE_OWN_COPY));
    OK(msy_cstore_move_out(store, &root, path));
    assert_int_equal(store_tree_bytes(store_path("s/data")), 0);
    OK(store_read(store, root, bytes));
    msy_cstore_close(store);
}

static void uses_bases_and_the_queue(void **state)
{
    struct msy_cstore *store = store_peer;
    const struct msy_content_root old = store_add(store, store_sample(0, 500));
    const struct msy_content_root absent[] = {{{1}, 500, 0}, {{2}, 500, 0}};
    struct msy_cstore_queued queued = {0};
    struct msy_cstore_use use = {0};
    (void)state;
    assert_int_equal(store_use(store, "k", &old).size, 0);
    for (size_t i = 0; i < 2; i++) {
        const struct msy_content_root base = store_use(store, "k", &absent[i]);
        SAME(base, old);
        OK(msy_cstore_enqueue(store, &absent[i], 3, &base, MSY_CSTORE_KEEP));
        OK(msy_cstore_sync(store, NULL));
    }
    OK(msy_cstore_enqueue(store, &absent[1], 1, NULL, 0));
    OK(msy_cstore_enqueue(store, &absent[1], 3, NULL, 0));
    assert_int_equal(msy_cstore_queue_next(store, 3, false, &queued), MESHSYNC_E_END);
    OK(msy_cstore_queue_next(store, 1, false, &queued));
    SAME(queued.root, absent[1]);
    SAME(queued.base, old);
    assert_int_equal(store_totals(store).missing_bytes, 500);
    for (int i = 0; i < 3; i++) {
        OK(msy_cstore_use_next(store, NULL, &use));
        assert_int_equal(use.replaced_ms == 0, store_info(store, use.root).is_live);
        OK(msy_cstore_use_drop(store, &use.place, &use.root));
        assert_false(store_info(store, use.root).is_used);
    }
    assert_int_equal(msy_cstore_use_next(store, NULL, &use), MESHSYNC_E_END);
}

enum { CLUSTERED_ROOTS = 600 };

/* In ascending order. Three at a time share the start of their ids, and many a cache slot. */
static struct msy_content_root clustered_root(uint32_t i)
{
    struct msy_content_root root = {.size = 500};
    msy_put_be32(root.id, i / 3 << 10);
    root.id[9] = (uint8_t)(i % 3);
    return root;
}

static void clustered_check(struct msy_cstore *store, const bool *is_used)
{
    struct msy_cstore_info info = {0};
    struct msy_cstore_use use = {0};
    for (uint32_t i = 0; i < CLUSTERED_ROOTS; i++) {
        const struct msy_content_root root = clustered_root(i);
        assert_int_equal(store_info(store, root).is_used, is_used[i]);
        if (is_used[i]) {
            OK(msy_cstore_next(store, &info));
            SAME(info.root, root);
            OK(msy_cstore_use_next(store, NULL, &use));
            SAME(use.root, root);
            OK(msy_cstore_find(store, root.id, &info));
        }
    }
    assert_int_equal(msy_cstore_next(store, &info), MESHSYNC_E_END);
    assert_int_equal(msy_cstore_use_next(store, NULL, &use), MESHSYNC_E_END);
}

/* Large batches form clusters, and small ones do not. Some syncs fail. */
static void clustered_contents_match_a_model(void **state)
{
    const struct msy_cstore_place place = {msy_key_name("c"), msy_key_name("k")};
    struct msy_cstore_options options = store_options("s", 0);
    struct msy_cstore *store = NULL;
    bool is_used[CLUSTERED_ROOTS] = {false};
    struct msy_prng prng;
    (void)state;
    msy_prng_init(&prng, 1);
    OK(msy_cstore_disk_new(&store_alloc, &options.disk));
    OK(msy_cstore_open(&options, &store, NULL));
    for (int round = 0; round < 30; round++) {
        for (int left = round % 2 == 0 ? 400 : 40; left > 0; left--) {
            const uint32_t i = (uint32_t)(msy_prng_next(&prng) % CLUSTERED_ROOTS);
            const struct msy_content_root root = clustered_root(i);
            is_used[i] = msy_prng_next(&prng) % 3 == 0;
            OK((is_used[i] ? msy_cstore_use_add : msy_cstore_use_drop)(store, &place, &root));
        }
        if (round % 3 == 0) {
            msy_cstore_disk_freeze(options.disk, true);
            assert_int_equal(msy_cstore_sync(store, NULL), MESHSYNC_E_IO);
            msy_cstore_disk_freeze(options.disk, false);
        }
        clustered_check(store, is_used);
        OK(msy_cstore_sync(store, NULL));
        if (round % 5 == 0) {
            msy_cstore_close(store);
            OK(msy_cstore_open(&options, &store, NULL));
        }
        clustered_check(store, is_used);
    }
    msy_cstore_close(store);
    msy_cstore_disk_free(options.disk);
}

/* Reads all rows, and returns the size of the files that the process then has resident. */
static long mapped_after_reading(struct msy_cstore *store)
{
    struct msy_buf key;
    char text[96];
    msy_buf_init(&key, &store_alloc, MSY_CSTORE_KEY_BYTES_MAX);
    while (msy_cstore_row_next(store, msy_key_name("t"), &key, NULL) == MESHSYNC_OK) {
    }
    msy_buf_fini(&key);
    FILE *file = fopen("/proc/self/statm", "re");
    assert_non_null(fgets(text, sizeof text, file));
    assert_int_equal(fclose(file), 0);
    return strtol(strchr(strchr(text, ' ') + 1, ' '), NULL, 10) * sysconf(_SC_PAGESIZE);
}

static void a_limited_index_does_not_stay_resident(void **state)
{
    struct msy_cstore *store = store_open("s", 0);
    uint8_t key[5] = {'t'};
    (void)state;
    for (uint32_t i = 0; i < 8192; i++) {
        msy_put_be32(key + 1, i);
        OK(msy_cstore_row_put(store, msy_bytes(key, sizeof key), store_sample(0, 4000)));
    }
    OK(msy_cstore_sync(store, NULL));
    const long unlimited = mapped_after_reading(store);
    msy_cstore_limit_resident(store);
    assert_true(mapped_after_reading(store) < unlimited - 16L * MIB);
    msy_cstore_close(store);
}

static void rows_match_a_model_across_syncs(void **state)
{
    uint8_t model[16] = {0};
    struct msy_prng prng;
    struct msy_buf key, value;
    (void)state;
    msy_prng_init(&prng, number_of("MESHSYNC_SEED", 1));
    msy_buf_init(&key, &store_alloc, 100);
    msy_buf_init(&value, &store_alloc, 100);
    for (int step = 0; step < 1000; step++) {
        const uint8_t name[] = {'w', (uint8_t)msy_prng_below(&prng, sizeof model)};
        uint8_t *slot = &model[name[1]];
        *slot = (uint8_t)msy_prng_below(&prng, 3);
        OK(*slot != 0 ? msy_cstore_row_put(store_peer, msy_bytes(name, 2), msy_bytes(slot, 1))
                      : msy_cstore_row_delete(store_peer, msy_bytes(name, 2)));
        OK(step % 11 == 0 ? msy_cstore_sync(store_peer, NULL) : MESHSYNC_OK);
        uint8_t seen[sizeof model] = {0};
        for (key.len = 0;
             msy_cstore_row_next(store_peer, msy_bytes(name, 1), &key, &value) == MESHSYNC_OK;) {
            seen[key.data[1]] += value.data[0];
        }
        assert_memory_equal(seen, model, sizeof model);
    }
    msy_buf_fini(&key);
    msy_buf_fini(&value);
}

static void a_cache_of_half_the_data_hits_in_a_scan(void **state)
{
    enum { COUNT = 2000, BYTES = 2000, BUDGET = COUNT * BYTES / 2 };
    static struct msy_content_root roots[COUNT];
    struct msy_cstore_options options = store_options("", BUDGET);
    struct msy_cstore *store;
    int hits = 0;
    (void)state;
    OK(msy_cstore_disk_new(&store_alloc, &options.disk));
    OK(msy_cstore_open(&options, &store, NULL));
    for (size_t step = 0; step < (size_t)4 * COUNT; step++) {
        const meshsync_bytes bytes = store_sample(step % COUNT, BYTES);
        struct msy_content_root *root = &roots[step % COUNT];
        *root = step < COUNT ? sequential_root(bytes) : *root;
        hits += store_info(store, *root).is_complete;
        OK(msy_cstore_write(store, root, 0, bytes, 1, NULL));
        OK(msy_cstore_touch(store, root));
        assert_true(store_totals(store).disk_bytes <= BUDGET);
    }
    print_message("hit rate %d%%\n", hits * 100 / (3 * COUNT));
    assert_true(hits > 3 * COUNT * 30 / 100); /* Plain LRU has none. */
    store_check(store);
    msy_cstore_close(store);
    msy_cstore_disk_free(options.disk);
}

static void eviction_takes_cache_then_replaced_and_nothing_else(void **state)
{
    enum { REPLACED, CACHED, LIVE, PINNED, HELD, KINDS };
    (void)state;
    for (size_t len = 11000; len <= 1100000; len *= 100) {
        const uint64_t budget = KINDS * len + len / 2;
        struct msy_cstore *store = store_open("s", budget);
        struct msy_content_root roots[KINDS];
        struct msy_cstore_added added;
        for (size_t i = 0; i < KINDS; i++) {
            roots[i] = store_add(store, store_sample(i, len));
            (void)store_use(store, "k", i <= LIVE ? &roots[i] : &roots[LIVE]);
            OK(msy_cstore_set_flags(store, &roots[i], 0,
                                    i == REPLACED || i == LIVE ? 0 : MSY_CSTORE_KEEP));
        }
        OK(msy_cstore_pin(store, &roots[PINNED], msy_key_name("pin")));
        OK(msy_cstore_hold(store, &roots[HELD]));
        for (size_t i = 0; i < KINDS; i++) {
            OK(msy_cstore_demote(store, &roots[i]));
        }
        for (size_t i = 0; i < 3; i++) {
            assert_int_equal(msy_cstore_add_bytes(store, store_sample(10 + i, len), &added, NULL),
                             i < 2 ? MESHSYNC_OK : MESHSYNC_E_STORE_FULL);
            OK(msy_cstore_demote(store, &added.root));
            assert_false(store_info(store, roots[CACHED]).is_complete);
            assert_int_equal(store_info(store, roots[REPLACED]).is_complete, i == 0);
            assert_true(store_tree_bytes(store_path("s/data")) <= budget);
        }
        for (size_t i = LIVE; i < KINDS; i++) {
            OK(msy_cstore_remove(store, &roots[i]));
            OK(store_read(store, roots[i], store_sample(i, len)));
        }
        msy_cstore_close(store);
        OK(msy_cstore_destroy(store_path("s"), NULL));
    }
}

static void a_lost_or_corrupt_index_is_rebuilt(void **state)
{
    static const size_t sizes[] = {500, MIB, 700, MIB, 300000, MIB + 1};
    struct msy_content_root roots[6];
    struct msy_cstore *store = store_open("s", 0);
    (void)state;
    for (size_t i = 0; i < 6; i++) {
        roots[i] = store_add(store, store_sample(i, sizes[i]));
    }
    store_write_file(store_first_match("s/data/*.pack"), 3, msy_key_name("the first header"));
    for (int round = 0; round < 3; round++) {
        msy_cstore_close(store);
        if (round == 0) {
            OK(msy_cstore_destroy(store_path("s/index"), NULL));
        } else {
            store_write_file(store_path("s/index/data.mdb"), round == 1 ? 0 : 8192,
                             store_sample(0, 65536));
        }
        store = store_open("s", 0);
        assert_false(store_info(store, roots[0]).is_complete);
        (void)store_add(store, store_sample((size_t)round, MIB + 2));
        for (size_t i = 1; i < 6; i++) {
            OK(store_read(store, roots[i], store_sample(i, sizes[i])));
        }
    }
    OK(msy_cstore_compact(store, true));
    store_check(store);
    msy_cstore_close(store);
    const struct msy_cstore_options options = store_options("s", 0);
    store_write_file(store_path("s/format"), 0, msy_key_name("meshsync contents 9\n"));
    assert_int_equal(msy_cstore_open(&options, &store, NULL), MESHSYNC_E_STORE_VERSION);
}

static void an_erased_content_takes_no_copy_until_it_is_used(void **state)
{
    struct msy_cstore *store = store_open("s", 0);
    const struct msy_content_root root = store_add(store, store_sample(0, 500));
    const struct msy_cstore_stamp stamp = {.size = root.size};
    (void)state;
    OK(msy_cstore_copy_add(store, &root, store_path("file"), &stamp));
    OK(msy_cstore_erase(store, &root, UINT64_MAX));
    ABSENT(msy_cstore_copy_add(store, &root, store_path("old"), &stamp));
    (void)store_use(store, "again", &root);
    OK(msy_cstore_copy_add(store, &root, store_path("file"), &stamp));
    msy_cstore_close(store);
}

static void erasure_leaves_no_bytes(void **state)
{
    const meshsync_bytes secret = store_sample(MIB, 300000);
    struct msy_cstore *store = store_open("s", 0);
    const struct msy_content_root kept = store_add(store, store_sample(0, 5000));
    const struct msy_content_root root = store_add(store, secret);
    (void)state;
    OK(msy_cstore_erase(store, &kept, store_now_ms - 1)); /* Added again since. */
    save(store, root, "own");
    (void)add_file(store, "own", true);
    OK(msy_cstore_hold(store, &root));
    OK(msy_cstore_erase(store, &root, UINT64_MAX));
    ABSENT(store_read(store, root, secret));
    OK(unlink(store_path("own"))); /* Only its folder may delete a visible file. */
    uint8_t stored[64];            /* Part of the secret, or of its ciphertext. */
    const int fd = open(store_first_match("s/data/*"), O_RDONLY);
    assert_int_equal(pread(fd, stored, sizeof stored, 100000), sizeof stored);
    OK(close(fd));
    assert_int_equal(store_tree_has(store_path(""), secret), store_key == NULL);
    OK(msy_cstore_compact(store, true));
    ABSENT(store_fetch(store, store_add(store_peer, secret), ALL));
    assert_false(store_tree_has(store_path(""), secret));
    assert_false(store_tree_has(store_path(""), msy_bytes(stored, sizeof stored)));
    OK(store_read(store, kept, store_sample(0, 5000)));
    OK(store_read(store, store_add(store, secret), secret));
    msy_cstore_close(store);
}

/* The linker redirects these two functions; see mk/build.mk. */
#define WRAP(name)                                                                                 \
    __typeof__(msy_cs_##name) real_##name __asm__("__real_msy_cs_" #name),                         \
        wrap_##name __asm__("__wrap_msy_cs_" #name)
WRAP(file_read);
WRAP(disk_sync);
static size_t unreadable_len = SIZE_MAX;
static bool syncs_fail;

int wrap_file_read(const struct msy_cs_file *file, uint64_t offset, void *buffer, size_t len)
{
    return len == unreadable_len ? EIO : real_file_read(file, offset, buffer, len);
}

int wrap_disk_sync(const struct msy_cs_disk *disk, uint64_t number)
{
    return syncs_fail && number != 0 ? EIO : real_disk_sync(disk, number);
}

static void compaction_keeps_an_unreadable_entry_and_still_erases(void **state)
{
    (void)state;
    for (int round = 0; round < 3; round++) {
        struct msy_cstore *store = store_open("s", 0);
        struct msy_content_root roots[4];
        for (size_t i = 0; i < 4; i++) {
            roots[i] = store_add(store, store_sample(i * MIB, 5000 + i));
            OK(i % 2 == 0 ? msy_cstore_erase(store, &roots[i], UINT64_MAX) : MESHSYNC_OK);
        }
        unreadable_len = msy_cs_region_bytes(store_key, 5001);
        OK(round > 0 ? msy_cstore_verify(store, &roots[1], NULL, NULL) : MESHSYNC_OK);
        unreadable_len = round == 2 ? SIZE_MAX : unreadable_len;
        OK(msy_cstore_compact(store, true));
        assert_int_equal(msy_cstore_compact(store, true), MESHSYNC_E_END);
        unreadable_len = SIZE_MAX;
        for (size_t i = 0; i < 4; i++) {
            const meshsync_bytes bytes = store_sample(i * MIB, 5000 + i);
            assert_int_equal(store_tree_has(store_path("s"), bytes), i % 2 && store_key == NULL);
            assert_int_equal(store_read(store, roots[i], bytes) == MESHSYNC_OK, i % 2);
        }
        store_check(store);
        OK(msy_cstore_erase(store, &roots[1], UINT64_MAX));
        OK(msy_cstore_compact(store, true));
        assert_int_equal(store_tree_bytes(store_path("s/data")), store_totals(store).disk_bytes);
        msy_cstore_close(store);
        OK(msy_cstore_destroy(store_path("s"), NULL));
    }
}

static void updates_resume_after_a_failed_sync_unless_an_add_was_lost(void **state)
{
    enum { INTACT, LOST_FETCH, LOST_ADD, KINDS };
    (void)state;
    for (int round = 0; round < 2 * KINDS; round++) {
        const int kind = round % KINDS;
        const meshsync_bytes bytes = store_sample(0, round < KINDS ? 5000 : MIB + 1);
        struct msy_cstore *store = store_open("s", 0);
        const struct msy_content_root root =
            store_add(kind == LOST_FETCH ? store_peer : store, bytes);
        OK(kind == LOST_FETCH ? store_fetch(store, root, ALL) : MESHSYNC_OK);
        syncs_fail = true;
        for (int i = 0; i < 2; i++) {
            assert_int_equal(msy_cstore_resume(store), MESHSYNC_E_IO);
        }
        syncs_fail = false;
        assert_int_equal(msy_cstore_sync(store, NULL), MESHSYNC_E_IO);
        if (kind != INTACT) {
            store_write_file(store_first_match("s/data/*"), 1000, msy_key_name("dropped page"));
        }
        for (int i = 0; i < 2; i++) {
            assert_int_equal(msy_cstore_resume(store),
                             kind == LOST_ADD ? MESHSYNC_E_IO : MESHSYNC_OK);
        }
        msy_cstore_abandon(store);
        store = store_open("s", 0);
        assert_int_equal(store_info(store, root).is_complete, kind == INTACT);
        store_check(store);
        msy_cstore_close(store);
        OK(msy_cstore_destroy(store_path("s"), NULL));
    }
}

struct churn {
    struct msy_cstore *store;
    size_t first;
    pthread_t thread;
    _Atomic bool is_done;
};

static void *churn(void *user)
{
    struct churn *own = user;
    for (size_t i = own->first; i < own->first + 30; i++) {
        const meshsync_bytes bytes = store_sample(i, i % 15 == 0 ? 2200000 : 3000);
        const struct msy_content_root root = store_add(own->store, bytes);
        OK(store_read(own->store, root, bytes));
        OK(msy_cstore_erase(own->store, &root, UINT64_MAX));
        const meshsync_status status = msy_cstore_compact(own->store, true);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_END);
    }
    own->is_done = true;
    return NULL;
}

static void readers_follow_compaction_by_other_threads(void **state)
{
    const meshsync_bytes bytes = store_sample(0, 999);
    struct msy_cstore_options options = store_options("s", 0);
    struct msy_cstore *reader;
    (void)state;
    options.read_only = true;
    ABSENT(msy_cstore_open(&options, &reader, NULL));
    struct msy_cstore *store = store_open("s", 0);
    OK(msy_cstore_open(&options, &reader, NULL));
    const struct msy_content_root root = store_add(store, bytes);
    ABSENT(store_read(reader, root, bytes));
    OK(msy_cstore_sync(store, NULL));
    assert_int_equal(msy_cstore_remove(reader, &root), MESHSYNC_E_READ_ONLY);
    struct churn threads[] = {{.store = store}, {.store = store, .first = 100}};
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_create(&threads[i].thread, NULL, churn, &threads[i]));
    }
    for (int i = 0; i < 10000 && !threads[0].is_done; i++) {
        OK(store_read(i % 8 == 0 ? store : reader, root, bytes));
    }
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_join(threads[i].thread, NULL));
    }
    assert_int_equal(store_damage_count, 0);
    store_check(reader);
    msy_cstore_close(reader);
    msy_cstore_close(store);
}

static void unpack_kept_store(const char *name)
{
    char command[1000];
    (void)snprintf(command, sizeof command, "tar -xzf tests/vectors/%s.tar.gz -C '%s'", name,
                   store_path(""));
    OK(system(command)); /* NOLINT(cert-env33-c): the test's own paths. */
}

/* The kept store has every kind of row. Never write it again. */
static void check_kept_store(void)
{
    static uint8_t large[MIB + 1] = {1, [MIB] = 2};
    const meshsync_bytes bytes[] = {
        store_sample(0, 200), {large, 500000}, {large, sizeof large}, {large, MIB}};
    struct msy_content_root roots[4];
    struct msy_cstore_queued queued = {0};
    for (size_t i = 0; i < 4; i++) {
        roots[i] = store_add(store_peer, bytes[i]);
    }
    struct msy_cstore *store = store_open("kept", 0);
    store_check(store);
    assert_true(store_info(store, roots[0]).is_pinned && store_info(store, roots[0]).has_copies);
    assert_int_equal(store_info(store, roots[3]).present_bytes, MSY_CHUNK_BYTES_MAX);
    OK(msy_cstore_queue_next(store, 1, false, &queued));
    SAME(queued.base, roots[2]);
    OK(store_fetch(store, queued.root, MSY_CHUNK_BYTES_MAX, UINT64_MAX));
    const struct msy_content_root base = store_use(store, "k", NULL);
    SAME(base, roots[2]);
    OK(msy_cstore_unpin(store, NULL, msy_key_name("pin")));
    assert_false(store_info(store, roots[0]).is_pinned);
    for (size_t i = 0; i < 8; i++) {
        if (i == 4) { /* The data files must also be readable by themselves. */
            msy_cstore_close(store);
            OK(msy_cstore_destroy(store_path("kept/index"), NULL));
            store = store_open("kept", 0);
        }
        OK(store_read(store, roots[i % 4], bytes[i % 4]));
    }
    msy_cstore_close(store);
}

/* It has a tentative add, an add that an erasure destroyed, and a plain add. */
static void the_kept_pending_adds_open(void **state)
{
    (void)state;
    unpack_kept_store("contents-erased-1");
    struct msy_cstore *store = store_open("adds", 0);
    for (size_t i = 0; i < 3; i++) {
        const struct msy_cstore_info info =
            store_info(store, store_add(store_peer, store_sample(i, 200)));
        assert_int_equal(info.is_tentative, i == 0);
        assert_int_equal(info.has_lost_add, i == 1);
        assert_int_equal(info.is_complete, i != 1);
    }
    store_check(store);
    msy_cstore_close(store);
}

static void the_kept_store_opens(void **state)
{
    (void)state;
    unpack_kept_store("contents-1");
    check_kept_store();
}

static void conversion_keeps_every_kind_of_row(void **state)
{
    (void)state;
    unpack_kept_store("contents-1");
    OK(rename(store_path("kept"), store_path("old")));
    store_convert("old", "encrypted", store_sample(0, 32).data);
    store_convert("encrypted", "kept", store_sample(1, 32).data);
    check_kept_store();
}

static void the_map_grows_with_the_index(void **state)
{
    struct msy_cstore_options options = store_options("s", 0);
    struct msy_cstore *store = store_open("s", 0), *reader;
    struct msy_store_stats stats;
    (void)state;
    options.read_only = true;
    OK(msy_cstore_open(&options, &reader, NULL));
    for (uint8_t i = 0; i < 2; i++) {
        const uint8_t key[] = {'z', i};
        OK(msy_cstore_row_put(store, msy_bytes(key, 2), store_sample(0, 4 << 20)));
        OK(msy_cstore_sync(store, NULL));
        OK(msy_cstore_row_get(reader, msy_bytes(key, 2), NULL));
    }
    OK(msy_store_get_usage(store->index, &stats));
    assert_in_range(stats.bytes_max, msy_store_growing_map_bytes(0) + 1, 256 << 20);
    msy_cstore_close(reader);
    msy_cstore_close(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_TESTS(parallel_equals_sequential),
        STORE_TESTS(holes_equal_zeros_and_a_terabyte_costs_nothing),
        STORE_TESTS(a_failed_add_leaves_nothing),
        STORE_TESTS(chunks_arrive_in_any_order_across_crashes),
        STORE_TEST(a_crash_loses_at_most_64_mib),
        STORE_TESTS(a_failed_background_sync_is_not_forgotten),
        STORE_TESTS(a_false_reference_does_not_harm_the_true_one),
        STORE_TESTS(damage_is_dropped_queued_and_repaired),
        STORE_TESTS(parts_are_right_and_end_before_damage),
        STORE_TESTS(users_files_count_only_while_unchanged),
        STORE_TEST(a_file_moves_out_unless_retention_needs_it),
        STORE_TEST(uses_bases_and_the_queue),
        STORE_TEST(clustered_contents_match_a_model),
        STORE_TESTS(a_limited_index_does_not_stay_resident),
        STORE_TEST(the_map_grows_with_the_index),
        STORE_TEST(rows_match_a_model_across_syncs),
        STORE_TESTS(a_cache_of_half_the_data_hits_in_a_scan),
        STORE_TESTS(eviction_takes_cache_then_replaced_and_nothing_else),
        STORE_TESTS(a_lost_or_corrupt_index_is_rebuilt),
        STORE_TESTS(an_erased_content_takes_no_copy_until_it_is_used),
        STORE_TESTS(erasure_leaves_no_bytes),
        STORE_TESTS(compaction_keeps_an_unreadable_entry_and_still_erases),
        STORE_TESTS(updates_resume_after_a_failed_sync_unless_an_add_was_lost),
        STORE_TESTS(readers_follow_compaction_by_other_threads),
        STORE_TEST(the_kept_store_opens),
        STORE_TEST(the_kept_pending_adds_open),
        STORE_TEST(conversion_keeps_every_kind_of_row),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
