/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for tests of the content store. */
#include "unit/content_store/store_kit.h"

#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/entropy.h"
#include "secure/crypto.h"
#include "system/clock.h"

struct msy_alloc store_alloc;
struct msy_cstore *store_peer;
const uint8_t *store_key;
uint64_t store_now_ms;
_Atomic int store_damage_count;
static struct msy_cstore_disk *peer_disk;
static char directory[256];

int store_setup(void **state)
{
    const char *temporary = getenv("TMPDIR");
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s/contents-XXXXXX",
                   temporary != NULL ? temporary : "/tmp");
    assert_non_null(mkdtemp(directory));
    msy_alloc_init(&store_alloc, NULL, NULL, 0);
    store_now_ms = 1700000000000;
    store_damage_count = 0;
    store_key = NULL;
    OK(msy_crypto_init());
    OK(msy_cstore_disk_new(&store_alloc, &peer_disk));
    const struct msy_cstore_options options = {.alloc = &store_alloc, .disk = peer_disk};
    return msy_cstore_open(&options, &store_peer, NULL);
}

int store_setup_encrypted(void **state)
{
    const int result = store_setup(state);
    store_key = (const uint8_t *)"the key of the kept test stores.";
    return result;
}

int store_teardown(void **state)
{
    (void)state;
    msy_cstore_close(store_peer);
    msy_cstore_disk_free(peer_disk);
    OK(msy_cstore_destroy(directory, NULL));
    assert_int_equal(store_alloc.bytes_used, 0);
    return 0;
}

const char *store_path(const char *name)
{
    static char paths[16][400];
    static size_t next;
    char *path = paths[next++ % 16];
    (void)snprintf(path, sizeof paths[0], "%s/%s", directory, name);
    return path;
}

static uint64_t now(void *user)
{
    (void)user;
    return store_now_ms;
}

static void on_damage(void *user, const struct msy_content_root *root)
{
    (void)user;
    (void)root;
    store_damage_count++;
}

struct msy_cstore_options store_options(const char *name, uint64_t bytes_max)
{
    static const struct msy_clock clock = {now, now, NULL};
    return (struct msy_cstore_options){.alloc = &store_alloc,
                                       .path = store_path(name),
                                       .clock = &clock,
                                       .bytes_max = bytes_max,
                                       .key = store_key,
                                       .space = msy_key_name("0123456789abcdef"),
                                       .on_damage = on_damage};
}

struct msy_cstore *store_open(const char *name, uint64_t bytes_max)
{
    const struct msy_cstore_options options = store_options(name, bytes_max);
    struct msy_cstore *store;
    meshsync_error error;
    if (msy_cstore_open(&options, &store, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    return store;
}

meshsync_bytes store_sample(size_t which, size_t len)
{
    static uint8_t bytes[STORE_SAMPLE_BYTES];
    static bool is_filled;
    if (!is_filled) {
        struct msy_prng prng;
        msy_prng_init(&prng, 1);
        msy_prng_fill(&prng, bytes, sizeof bytes);
        is_filled = true;
    }
    assert_true(which + len <= sizeof bytes);
    return msy_bytes(bytes + which, len);
}

struct msy_content_root store_add(struct msy_cstore *store, meshsync_bytes bytes)
{
    struct msy_cstore_added added;
    OK(msy_cstore_add_bytes(store, bytes, &added, NULL));
    return added.root;
}

struct msy_cstore_info store_info(struct msy_cstore *store, struct msy_content_root root)
{
    struct msy_cstore_info info;
    OK(msy_cstore_info(store, &root, &info));
    return info;
}

struct msy_cstore_totals store_totals(struct msy_cstore *store)
{
    struct msy_cstore_totals totals;
    OK(msy_cstore_totals(store, &totals));
    return totals;
}

meshsync_status store_fetch(struct msy_cstore *store, struct msy_content_root root, uint64_t first,
                            uint64_t end)
{
    struct msy_cstore_tree tree;
    struct msy_buf bytes;
    msy_cstore_tree_init(&tree, store, &root);
    msy_buf_init(&bytes, &store_alloc, MSY_CHUNK_BYTES_MAX);
    meshsync_status status = msy_buf_reserve(&bytes, MSY_CHUNK_BYTES_MAX);
    while (status == MESHSYNC_OK && first < end && first < root.size) {
        struct msy_tree_item item;
        status = msy_tree_find(&tree.cursor, first, 0, &item);
        if (status == MESHSYNC_E_NOT_FOUND) {
            bytes.len = 0;
            OK(msy_cstore_list_get(store_peer, &root, item.root.id, &bytes));
            status = msy_cstore_list_put(store, &root, item.root.id, msy_buf_bytes(&bytes));
        } else if (status == MESHSYNC_OK) {
            bytes.len = item.root.size;
            OK(msy_cstore_read_raw(store_peer, &root, item.offset, bytes.data, bytes.len));
            status = msy_cstore_write(store, &root, item.offset, msy_buf_bytes(&bytes),
                                      item.repeats, NULL);
            first = item.offset + item.repeats * bytes.len;
        }
    }
    msy_buf_fini(&bytes);
    msy_tree_cursor_fini(&tree.cursor);
    return status;
}

meshsync_status store_read(struct msy_cstore *store, struct msy_content_root root,
                           meshsync_bytes expected)
{
    struct msy_cstore_reader *reader;
    uint8_t bytes[50001];
    size_t at = 0;
    meshsync_status status = msy_cstore_reader_new(store, &root, &reader);
    for (size_t got = 1; status == MESHSYNC_OK && got > 0; at += got) {
        status = msy_cstore_read(reader, at, bytes, sizeof bytes, &got);
        assert_true(at + got <= expected.len && memcmp(bytes, expected.data + at, got) == 0);
    }
    assert_true(status != MESHSYNC_OK || at == expected.len);
    msy_cstore_reader_free(reader);
    return status;
}

struct msy_content_root store_use(struct msy_cstore *store, const char *key,
                                  const struct msy_content_root *root)
{
    const struct msy_cstore_place place = {msy_key_name("files"), msy_key_name(key)};
    struct msy_content_root base;
    OK(msy_cstore_uses_set(store, &place, root, root != NULL, &base));
    return base;
}

void store_check(struct msy_cstore *store)
{
    const struct msy_cstore_totals totals = store_totals(store);
    struct msy_cstore_totals sum = {0};
    struct msy_cstore_info info = {0};
    meshsync_status status;
    while ((status = msy_cstore_next(store, &info)) == MESHSYNC_OK) {
        struct msy_cstore_range range = {0};
        uint64_t bytes;
        OK(msy_cstore_verify(store, &info.root, NULL, &bytes));
        assert_int_equal(bytes, 0);
        while (msy_cstore_present(store, &info.root, range.end, &range) == MESHSYNC_OK) {
            bytes += range.end - range.first;
        }
        assert_int_equal(bytes, info.present_bytes);
        sum.complete_count += info.is_complete;
        sum.queued_bytes += info.is_queued ? info.root.size - info.present_bytes : 0;
        sum.disk_bytes += info.disk_bytes;
    }
    assert_int_equal(status, MESHSYNC_E_END);
    assert_int_equal(totals.complete_count, sum.complete_count);
    assert_int_equal(totals.queued_bytes, sum.queued_bytes);
    assert_in_range(totals.disk_bytes - totals.garbage_bytes - sum.disk_bytes, 0,
                    20000); /* Lists. */
}

void store_write_file(const char *path, uint64_t offset, meshsync_bytes bytes)
{
    (void)chmod(path, 0600);
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(pwrite(fd, bytes.data, bytes.len, (off_t)offset), bytes.len);
    OK(close(fd));
}

const char *store_first_match(const char *pattern)
{
    static char path[400];
    glob_t found;
    OK(glob(store_path(pattern), 0, NULL, &found));
    (void)snprintf(path, sizeof path, "%s", found.gl_pathv[0]);
    globfree(&found);
    return path;
}

void store_convert(const char *from, const char *to, const uint8_t *key)
{
    struct msy_cstore *source = store_open(from, 0);
    store_key = key;
    struct msy_cstore *target = store_open(to, 0);
    OK(msy_cstore_convert(source, target, NULL));
    msy_cstore_abandon(target);
    msy_cstore_close(source);
}

static uint64_t tree_bytes;
static const uint8_t *tree_needle;

static int tree_visit(const char *path, const struct stat *file, int type)
{
    bool found = false;
    tree_bytes += type == FTW_F ? (uint64_t)file->st_size : 0;
    /* Closing a lock file would release this process's locks. */
    if (type == FTW_F && tree_needle != NULL && strstr(path, "lock.mdb") == NULL) {
        uint8_t *bytes = malloc((size_t)file->st_size + 1);
        const int fd = open(path, O_RDONLY | O_CLOEXEC);
        const ssize_t len = read(fd, bytes, (size_t)file->st_size);
        found = len > 0 && memmem(bytes, (size_t)len, tree_needle, 64) != NULL;
        (void)close(fd);
        free(bytes);
    }
    return found;
}

uint64_t store_tree_bytes(const char *path)
{
    tree_bytes = 0;
    tree_needle = NULL;
    OK(ftw(path, tree_visit, 8));
    return tree_bytes;
}

bool store_tree_has(const char *path, meshsync_bytes bytes)
{
    tree_needle = bytes.data;
    return ftw(path, tree_visit, 8) != 0;
}
