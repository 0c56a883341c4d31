/* SPDX-License-Identifier: Apache-2.0 */
/* Reads every leaf page of a data file. It uses no memory map, so a bad sector costs one page. */
#include "store/lmdb_carve.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "fs/fs.h"
#include "secure/aead.h"
#include "secure/crypto.h"
#include "store/encrypted.h"
#include "store/lmdb_page_check.h"

enum {
    CARVE_PAGE_BYTES_MIN = 4096,
    CARVE_PAGE_SIZES = 4,
    CARVE_PAGE_BYTES_MAX = 32768,      /* LMDB uses the system's page size, up to this limit. */
    CARVE_VALUE_BYTES_MAX = 128 << 10, /* Twice what a relay stores in a row. */
    CARVE_PLACES_BYTES_MAX = 1 << 30,  /* Enough for 170 GiB of encrypted pages. */
    CARVE_CHECKSUM_BYTES = 4,
    CARVE_META_PREFIX_BYTES = 5, /* Before the key of a row in LMDB's main database. */
    CARVE_SEALED_BYTES = MSY_BNODE_BYTES + MSY_AEAD_EXTRA_BYTES
};

/* Where the file has, or once had, a version of an encrypted page. */
struct carve_place {
    uint64_t number, offset;
    uint64_t walked; /* The version that was found here and visited, or 0. */
};

struct carve {
    int fd;
    size_t page_bytes;
    uint64_t pages;
    msy_carve_fn visit;
    void *user;
    const uint8_t *key;
    bool has_keys;
    struct msy_encrypted_keys keys;
    struct msy_buf places;
    uint8_t page[CARVE_PAGE_BYTES_MAX], sealed[CARVE_SEALED_BYTES];
    uint8_t value[CARVE_VALUE_BYTES_MAX + MSY_BNODE_BYTES];
    uint8_t path[MSY_PAGE_DEPTH_MAX][MSY_BNODE_BYTES];
};
typedef void (*carve_entry_fn)(struct carve *carve, meshsync_bytes key, uint64_t offset,
                               size_t len);

static bool carve_read(const struct carve *carve, uint64_t offset, void *out, size_t len)
{
    size_t got = 0;
    return msy_fs_read_at(carve->fd, out, len, offset, &got) == 0 && got == len;
}

/* Passes each entry of each leaf, with the place of its value in the file. */
static void carve_scan(struct carve *carve, carve_entry_fn use)
{
    const size_t size = carve->page_bytes;
    for (uint64_t at = 0; at < carve->pages * size; at += size) {
        const bool is_leaf = carve_read(carve, at, carve->page, size) &&
                             msy_page_is(carve->page, msy_page_u64(carve->page), true);
        for (uint32_t i = 0; is_leaf && i < msy_page_count_within(carve->page, size); i++) {
            struct msy_page_node node;
            if (msy_page_node_within(carve->page, size, i, &node) && node.overflow < carve->pages &&
                node.data_len <= CARVE_VALUE_BYTES_MAX) {
                use(carve, node.key,
                    node.overflow != 0 ? node.overflow * size + MSY_PAGE_HEAD_BYTES
                                       : at + msy_page_key_at(carve->page, i) + node.key.len,
                    (size_t)node.data_len);
            }
        }
    }
}

static void carve_row(const struct carve *carve, meshsync_bytes key, meshsync_bytes value)
{
    if (key.len == 0 || value.len < CARVE_CHECKSUM_BYTES) {
        return;
    }
    value.len -= CARVE_CHECKSUM_BYTES;
    if (msy_crc32c(msy_crc32c(0, key.data, key.len), value.data, value.len) ==
        msy_get_be32(value.data + value.len)) {
        carve->visit(carve->user, key, value);
    }
}

static void carve_plain(struct carve *carve, meshsync_bytes key, uint64_t offset, size_t len)
{
    if (carve_read(carve, offset, carve->value, len)) {
        carve_row(carve, key, msy_bytes(carve->value, len));
    }
}

/* ---- An encrypted store: the trees of all surviving roots, current and earlier ---- */

/* Returns the entry's value if it is the meta row `name`, and otherwise nothing. */
static meshsync_bytes carve_meta(struct carve *carve, const char *name, meshsync_bytes key,
                                 uint64_t offset, size_t len)
{
    const bool found = key.len == CARVE_META_PREFIX_BYTES + strlen(name) &&
                       memcmp(key.data + CARVE_META_PREFIX_BYTES, name, strlen(name)) == 0 &&
                       len > CARVE_CHECKSUM_BYTES && carve_read(carve, offset, carve->value, len);
    return msy_bytes(carve->value, found ? len - CARVE_CHECKSUM_BYTES : 0);
}

static void carve_locate(struct carve *carve, meshsync_bytes key, uint64_t offset, size_t len)
{
    if (key.len == sizeof(uint64_t) && len == CARVE_SEALED_BYTES) {
        const struct carve_place place = {msy_get_be64(key.data), offset, 0};
        (void)msy_buf_append(&carve->places, &place, sizeof place);
    } else if (!carve->has_keys) {
        carve->has_keys = msy_encrypted_keys_of(
            carve_meta(carve, MSY_ENCRYPTED_META_SALT, key, offset, len), carve->key, &carve->keys);
    }
}

static int carve_compare(const void *left, const void *right)
{
    const struct carve_place *a = left, *b = right;
    return (a->number > b->number) - (a->number < b->number);
}

/* Returns NULL if no place has that version of the page. */
static struct carve_place *carve_decrypt(struct carve *carve, struct msy_page_id id, uint8_t *out)
{
    struct carve_place *places = (void *)carve->places.data;
    const size_t count = carve->places.len / sizeof *places;
    const struct carve_place wanted = {.number = id.number};
    struct carve_place *at = bsearch(&wanted, places, count, sizeof *places, carve_compare);
    uint8_t link[MSY_BNODE_LINK_BYTES];
    msy_put_be64(link, id.number);
    msy_put_be64(link + 8, id.version);
    while (at != NULL && at > places && at[-1].number == id.number) {
        at--;
    }
    for (; at != NULL && at < places + count && at->number == id.number; at++) {
        if (carve_read(carve, at->offset, carve->sealed, sizeof carve->sealed) &&
            msy_aead_open(out, msy_bytes(carve->sealed, sizeof carve->sealed),
                          msy_bytes(link, sizeof link), carve->keys.pages)) {
            return at;
        }
    }
    return NULL;
}

/* Returns nothing for a value that has lost a page. */
static meshsync_bytes carve_large(struct carve *carve, const struct msy_bnode_cell *cell)
{
    struct msy_page_id id = msy_encrypted_large_id(cell);
    bool good = id.len <= CARVE_VALUE_BYTES_MAX;
    for (size_t at = 0; good && at < id.len; at += MSY_BNODE_BYTES, id.number++) {
        good = carve_decrypt(carve, id, carve->value + at) != NULL;
    }
    return msy_bytes(carve->value, good ? id.len : 0);
}

/* Loads a node, unless it is lost or was visited under another root. */
static bool carve_enter(struct carve *carve, const uint8_t *link, uint8_t *node)
{
    const struct msy_page_id id = msy_encrypted_id(link, MSY_BNODE_BYTES);
    struct carve_place *place = carve_decrypt(carve, id, node);
    if (place == NULL || place->walked == id.version) {
        return false;
    }
    place->walked = id.version;
    return msy_bnode_valid(node);
}

static void carve_walk(struct carve *carve, const uint8_t *root)
{
    uint32_t next[MSY_PAGE_DEPTH_MAX] = {0};
    for (uint32_t depth = carve_enter(carve, root, carve->path[0]) ? 1 : 0; depth > 0;) {
        uint8_t *node = carve->path[depth - 1];
        const uint32_t i = next[depth - 1]++;
        if (i == msy_bnode_count(node)) {
            next[--depth] = 0;
        } else if (msy_bnode_level(node) == 0) {
            const struct msy_bnode_cell cell = msy_bnode_cell(node, i);
            carve_row(carve, cell.key, cell.large ? carve_large(carve, &cell) : cell.value);
        } else if (depth < MSY_PAGE_DEPTH_MAX &&
                   carve_enter(carve, msy_bnode_link(node, i), carve->path[depth])) {
            depth += 1;
        }
    }
}

static void carve_roots(struct carve *carve, meshsync_bytes key, uint64_t offset, size_t len)
{
    struct msy_encrypted_roots roots;
    const meshsync_bytes row = carve_meta(carve, MSY_ENCRYPTED_META_ROOTS, key, offset, len);
    if (row.len == sizeof roots + MSY_AEAD_EXTRA_BYTES &&
        msy_aead_open((uint8_t *)&roots, row, msy_key_name(MSY_ENCRYPTED_META_ROOTS),
                      carve->keys.roots)) {
        for (int table = 0; table < MSY_TABLE_COUNT; table++) {
            carve_walk(carve, roots.tables[table].link);
        }
    }
}

/* The file may come from another system. Without the first meta page, the right size is that at
 * which most leaves lie where their numbers say. */
static size_t carve_page_bytes(const struct carve *carve, uint64_t file_bytes)
{
    uint8_t head[MSY_PAGE_ROOT_BYTES];
    uint64_t votes[CARVE_PAGE_SIZES] = {0};
    struct msy_page_root root;
    unsigned best = 0;
    if (carve_read(carve, 0, head, sizeof head) && msy_page_root_read(head, 0, &root) == NULL &&
        root.page_bytes <= CARVE_PAGE_BYTES_MAX) {
        return (size_t)root.page_bytes;
    }
    for (uint64_t block = 0; block < file_bytes / CARVE_PAGE_BYTES_MIN; block++) {
        const bool is_read = carve_read(carve, block * CARVE_PAGE_BYTES_MIN, head, sizeof head);
        for (unsigned i = 0; is_read && i < CARVE_PAGE_SIZES && block % (1u << i) == 0; i++) {
            votes[i] += msy_page_is(head, block >> i, true);
            best = votes[i] > votes[best] ? i : best;
        }
    }
    return (size_t)CARVE_PAGE_BYTES_MIN << best;
}

static meshsync_status carve_file(struct carve *carve)
{
    struct stat file;
    if (fstat(carve->fd, &file) != 0) {
        return msy_fs_status(errno);
    }
    carve->page_bytes = carve_page_bytes(carve, (uint64_t)file.st_size);
    carve->pages = (uint64_t)file.st_size / carve->page_bytes;
    const size_t start = msy_buf_begin(&carve->places);
    carve_scan(carve, carve->key != NULL ? carve_locate : carve_plain);
    const meshsync_status status = msy_buf_end(&carve->places, start);
    if (status == MESHSYNC_OK && carve->has_keys && carve->places.len > 0) {
        qsort(carve->places.data, carve->places.len / sizeof(struct carve_place),
              sizeof(struct carve_place), carve_compare);
        carve_scan(carve, carve_roots);
    }
    return status;
}

meshsync_status msy_lmdb_carve(struct msy_alloc *alloc, const char *file, const uint8_t *key,
                               msy_carve_fn visit, void *user)
{
    struct carve *carve = msy_new(alloc, sizeof *carve);
    if (carve == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    carve->key = key;
    carve->visit = visit;
    carve->user = user;
    msy_buf_init(&carve->places, alloc, CARVE_PLACES_BYTES_MAX);
    carve->fd = open(file, O_RDONLY | O_CLOEXEC);
    const meshsync_status status = carve->fd >= 0 ? carve_file(carve) : msy_fs_status(errno);
    if (carve->fd >= 0) {
        (void)close(carve->fd); /* Nothing was written. */
    }
    msy_buf_fini(&carve->places);
    msy_wipe(carve, sizeof *carve);
    msy_free(alloc, carve, sizeof *carve);
    return status;
}
