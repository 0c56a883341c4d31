/* SPDX-License-Identifier: Apache-2.0 */
/* Validates every B-tree in the data file, reading pages with pread(). Optionally passes the
 * validated pages to callbacks that copy them, or their unused bytes to ones that zero them. */
#include "store/lmdb_check_file.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/interrupt.h"
#include "fs/fs.h"
#include "store/lmdb_page_check.h"
#include "store/lmdb_small_tables.h"

enum { CHECK_TABLES_MAX = 64, CHECK_CHUNK_WORDS = 128, CHECK_NAME_SHOWN = 16 };

enum check_kind { CHECK_FREE = 0, CHECK_ROOTS = 1, CHECK_TABLE = 2 };

struct check_table {
    char name[CHECK_NAME_SHOWN + 1];
    struct msy_page_tree tree;
};

/* One level of the descent through a B-tree: a page and the index of its next entry. */
struct check_level {
    uint64_t page;
    uint32_t next;
};

struct check {
    struct msy_alloc *alloc;
    int fd;
    meshsync_error *error;
    struct msy_lmdb_file file;
    uint64_t file_pages; /* Actual length of the file, in pages. */
    uint8_t *used;       /* Owned. One bit per page of the file. */
    size_t used_size;
    uint8_t *pages; /* Owned. One page buffer per tree level. */
    size_t pages_size;
    uint8_t *covered; /* Owned. Scratch memory for msy_page_check(). */
    struct check_level levels[MSY_PAGE_DEPTH_MAX];
    const char *name; /* Name of the current tree. */
    enum check_kind kind;
    struct msy_page_tree found;
    uint8_t last[MSY_PAGE_KEY_MAX]; /* The last key seen. If it came from a branch page, the next
                                       key may be equal to it. */
    size_t last_len;
    bool has_last;
    bool last_is_separator;
    bool free_words; /* True while checking page numbers that are listed as free. */
    struct check_table tables[CHECK_TABLES_MAX];
    uint32_t tables_count;
    const struct msy_lmdb_sink *sink; /* NULL if the pages are not being copied. */
    uint64_t value_pages;             /* Page count of the last overflow value checked. */
    uint64_t copied;                  /* New page number of the page that was copied last. */
    uint64_t copied_roots[CHECK_TABLES_MAX];
    struct msy_lmdb_unused unused;
    uint64_t freed_by; /* The commit whose free list is being checked. */
};

static meshsync_status check_bad(struct check *at, uint64_t page, const char *what)
{
    return msy_fail(at->error, MESHSYNC_E_STORE_CORRUPT, "page %llu (%s): %s",
                    (unsigned long long)page, at->name, what);
}

static meshsync_status check_read(int fd, void *bytes, size_t len, uint64_t from,
                                  meshsync_error *error)
{
    size_t got = 0;
    if (msy_fs_read_at(fd, bytes, len, from, &got) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot read the data");
    }
    const unsigned long long end = from + got;
    return got == len ? MESHSYNC_OK
                      : msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                                 "the file is truncated at byte %llu", end);
}

/* ---- Meta (root) pages ---- */

static meshsync_status check_root_page(int fd, unsigned number, uint64_t at,
                                       struct msy_page_root *root, meshsync_error *error)
{
    uint8_t bytes[MSY_PAGE_ROOT_BYTES];
    meshsync_status status = check_read(fd, bytes, sizeof bytes, at, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const char *wrong = msy_page_root_read(bytes, number, root);
    return wrong == NULL
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "root page %u: %s", number, wrong);
}

/* Reads both of LMDB's meta pages into `roots`, newest first. The last commit, n, must be on page n
 * modulo 2, and commit n - 1 on the other page. Any other combination means that a meta page is
 * stale or corrupt. */
static meshsync_status check_roots(int fd, struct msy_lmdb_file *file,
                                   struct msy_page_root roots[2], meshsync_error *error)
{
    struct msy_page_root read[2];
    memset(file, 0, sizeof *file);
    if (fstat(fd, &file->stat) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "the data file");
    }
    meshsync_status status = check_root_page(fd, 0, 0, &read[0], error);
    if (status == MESHSYNC_OK) {
        status = check_root_page(fd, 1, read[0].page_bytes, &read[1], error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    unsigned newest = read[1].txn_id > read[0].txn_id ? 1 : 0;
    roots[0] = read[newest];
    roots[1] = read[1 - newest];
    bool in_turn = roots[0].txn_id == 0
                       ? roots[1].txn_id == 0
                       : (roots[0].txn_id & 1) == newest && roots[1].txn_id == roots[0].txn_id - 1;
    if (!in_turn || read[0].page_bytes != read[1].page_bytes ||
        roots[1].last_page > roots[0].last_page) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                        "the two root pages contradict each other");
    }
    file->page_bytes = read[0].page_bytes;
    file->pages_count = roots[0].last_page + 1;
    file->txn_id = roots[0].txn_id;
    file->older_txn_id = roots[1].txn_id;
    file->whole = (uint64_t)file->stat.st_size >= file->pages_count * file->page_bytes;
    return MESHSYNC_OK;
}

meshsync_status msy_lmdb_check_roots(int fd, struct msy_lmdb_file *file, meshsync_error *error)
{
    struct msy_page_root roots[2];
    return check_roots(fd, file, roots, error);
}

/* ---- Pages and keys ---- */

static meshsync_status check_take(struct check *at, uint64_t page, uint64_t count)
{
    if (page < 2 || page >= at->file.pages_count || count > at->file.pages_count - page) {
        return check_bad(at, page, "no such page");
    }
    if (page + count > at->file_pages) {
        /* A free page at the end of the file may never have been written. */
        return at->kind == CHECK_FREE && count == 1 && page >= at->file_pages && at->free_words
                   ? MESHSYNC_OK
                   : check_bad(at, page, "past the end of the file");
    }
    for (uint64_t i = page; i < page + count; i++) {
        uint8_t bit = (uint8_t)(1u << (i % 8));
        if ((at->used[i / 8] & bit) != 0) {
            return check_bad(at, i, "it is used twice");
        }
        at->used[i / 8] |= bit;
    }
    return MESHSYNC_OK;
}

static meshsync_status check_slack(struct check *at, uint64_t from, uint64_t end,
                                   const uint8_t *bytes)
{
    return at->unused.slack != NULL && from < end
               ? at->unused.slack(at->unused.user, from, end - from, bytes)
               : MESHSYNC_OK;
}

static meshsync_status check_key(struct check *at, uint64_t page, meshsync_bytes key,
                                 bool separator)
{
    if (key.len == 0 || key.len > MSY_PAGE_KEY_MAX || (at->kind == CHECK_FREE && key.len != 8)) {
        return check_bad(at, page, "invalid key length");
    }
    if (at->has_last) {
        int order = 0;
        if (at->kind == CHECK_FREE) {
            uint64_t before = msy_page_u64(at->last);
            uint64_t now = msy_page_u64(key.data);
            order = before < now ? -1 : before > now;
        } else {
            size_t len = key.len < at->last_len ? key.len : at->last_len;
            order = memcmp(at->last, key.data, len);
            order = order != 0 ? order : at->last_len < key.len ? -1 : at->last_len > key.len;
        }
        if (order > 0 || (order == 0 && !at->last_is_separator)) {
            return check_bad(at, page, "keys are out of order");
        }
    }
    memcpy(at->last, key.data, key.len);
    at->last_len = key.len;
    at->has_last = true;
    at->last_is_separator = separator;
    return MESHSYNC_OK;
}

/* ---- Leaf entries ---- */

/* Checks the list of pages that one commit freed: a count, then page numbers in descending
 * order. The list has `len` bytes at the file offset `from`. */
static meshsync_status check_free_words(struct check *at, uint64_t page, const uint8_t *inline_data,
                                        uint64_t from, uint64_t len)
{
    uint8_t chunk[CHECK_CHUNK_WORDS * 8];
    uint64_t count = 0;
    uint64_t before = UINT64_MAX;
    meshsync_status status = MESHSYNC_OK;
    if (len < 8 || len % 8 != 0) {
        return check_bad(at, page, "invalid free list length");
    }
    for (uint64_t i = 0; i <= count && status == MESHSYNC_OK; i++) {
        uint64_t in_chunk = i % CHECK_CHUNK_WORDS;
        if (in_chunk == 0) {
            uint64_t left = len - i * 8;
            size_t some = left < sizeof chunk ? (size_t)left : sizeof chunk;
            if (inline_data != NULL) {
                memcpy(chunk, inline_data + i * 8, some);
            } else {
                status = check_read(at->fd, chunk, some, from + i * 8, at->error);
            }
        }
        uint64_t word = msy_page_u64(chunk + in_chunk * 8);
        if (status == MESHSYNC_OK && i == 0) {
            count = word;
            if (count > len / 8 - 1) {
                status = check_bad(at, page, "a free list overflows its entry");
            }
        } else if (status == MESHSYNC_OK) {
            at->free_words = true;
            status = word < before ? check_take(at, word, 1)
                                   : check_bad(at, page, "a free list is out of order");
            at->free_words = false;
            before = word;
            if (status == MESHSYNC_OK && at->unused.freed != NULL) {
                at->unused.freed(at->unused.user, at->freed_by, word);
            }
        }
    }
    return status == MESHSYNC_OK ? check_slack(at, from + (count + 1) * 8, from + len, NULL)
                                 : status;
}

static meshsync_status check_free_entry(struct check *at, uint64_t page,
                                        const struct msy_page_node *node, const uint8_t *bytes)
{
    uint64_t txn_id = msy_page_u64(node->key.data);
    if (txn_id == 0 || txn_id > at->file.txn_id) {
        return check_bad(at, page, "a free list has an invalid commit number");
    }
    const bool is_inline = node->overflow == 0;
    const uint64_t from = is_inline ? page * at->file.page_bytes + (uint64_t)(node->data - bytes)
                                    : node->overflow * at->file.page_bytes + MSY_PAGE_HEAD_BYTES;
    at->freed_by = txn_id;
    return check_free_words(at, page, is_inline ? node->data : NULL, from, node->data_len);
}

static meshsync_status check_roots_entry(struct check *at, uint64_t page,
                                         const struct msy_page_node *node)
{
    bool row = msy_row_table(node->key) != MSY_TABLE_COUNT;
    if (row && !node->is_tree) {
        return MESHSYNC_OK;
    }
    if (row || !node->is_tree || node->data_len != MSY_PAGE_TREE_BYTES) {
        return check_bad(at, page, "malformed table root");
    }
    if (at->tables_count == CHECK_TABLES_MAX) {
        return check_bad(at, page, "there are too many tables");
    }
    struct check_table *table = &at->tables[at->tables_count++];
    size_t len = node->key.len < CHECK_NAME_SHOWN ? node->key.len : CHECK_NAME_SHOWN;
    memcpy(table->name, node->key.data, len);
    for (size_t i = 0; i < len; i++) {
        if (table->name[i] < ' ' || table->name[i] > '~') {
            table->name[i] = '?';
        }
    }
    msy_page_tree_read(node->data, &table->tree);
    return table->tree.flags == 0 ? MESHSYNC_OK : check_bad(at, page, "unexpected table flags");
}

/* Checks the overflow pages of a large value. */
static meshsync_status check_overflow(struct check *at, uint64_t page,
                                      const struct msy_page_node *node)
{
    uint8_t head[MSY_PAGE_HEAD_BYTES];
    uint64_t need = (node->data_len + MSY_PAGE_HEAD_BYTES - 1) / at->file.page_bytes + 1;
    if (node->overflow < 2 || node->overflow >= at->file.pages_count) {
        return check_bad(at, page, "a value refers to a missing page");
    }
    meshsync_status status =
        check_read(at->fd, head, sizeof head, node->overflow * at->file.page_bytes, at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint64_t count = msy_page_overflow_count(head, node->overflow);
    if (count < need) {
        return check_bad(at, node->overflow, "invalid overflow page");
    }
    at->found.overflow_pages += count;
    at->value_pages = count;
    status = check_take(at, node->overflow, count);
    const uint64_t from = node->overflow * at->file.page_bytes;
    return status == MESHSYNC_OK ? check_slack(at, from + MSY_PAGE_HEAD_BYTES + node->data_len,
                                               from + count * at->file.page_bytes, NULL)
                                 : status;
}

/* Copies an entry's overflow pages, if any. If the entry refers to overflow pages or to a table's
 * root, updates it with the new page number. */
static meshsync_status check_copy_entry(struct check *at, uint8_t *bytes, uint32_t index,
                                        const struct msy_page_node *node)
{
    uint64_t number = node->is_tree ? at->copied_roots[at->tables_count - 1] : 0;
    meshsync_status status = MESHSYNC_OK;
    if (node->overflow != 0) {
        status = at->sink->value(at->sink->user, node, at->value_pages, &number);
    }
    if (status == MESHSYNC_OK && (node->is_tree || node->overflow != 0)) {
        msy_page_set_ref(bytes, index, number);
    }
    return status;
}

static meshsync_status check_entry(struct check *at, uint64_t page, uint8_t *bytes, uint32_t index)
{
    struct msy_page_node node;
    msy_page_node_read(bytes, index, &node);
    meshsync_status status = check_key(at, page, node.key, false);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (node.flags_wrong) {
        return check_bad(at, page, "unexpected entry flags");
    }
    if (node.is_tree && at->kind != CHECK_ROOTS) {
        return check_bad(at, page, "unexpected nested table");
    }
    if (node.overflow != 0) {
        status = check_overflow(at, page, &node);
    }
    if (status == MESHSYNC_OK && at->kind == CHECK_FREE) {
        status = check_free_entry(at, page, &node, bytes);
    } else if (status == MESHSYNC_OK && at->kind == CHECK_ROOTS) {
        status = check_roots_entry(at, page, &node);
    }
    if (status != MESHSYNC_OK || at->sink == NULL) {
        return status;
    }
    return check_copy_entry(at, bytes, index, &node);
}

static meshsync_status check_leaf(struct check *at, uint64_t page, uint8_t *bytes)
{
    uint32_t count = msy_page_count(bytes);
    meshsync_status status = MESHSYNC_OK;
    at->found.leaf_pages += 1;
    at->found.entries += count;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = check_entry(at, page, bytes, i);
    }
    return status;
}

/* ---- Trees ---- */

static uint8_t *check_page_at(struct check *at, uint32_t level)
{
    return at->pages + (size_t)level * at->file.page_bytes;
}

/* Reads a tree page and checks its layout. Its keys are checked later. */
static meshsync_status check_enter(struct check *at, uint64_t page, uint32_t level, bool leaf)
{
    uint8_t *bytes = check_page_at(at, level);
    meshsync_status status =
        at->unused.is_free_list_only ? MESHSYNC_OK : msy_interrupt_poll(at->error);
    if (status == MESHSYNC_OK) {
        status = check_take(at, page, 1);
    }
    if (status == MESHSYNC_OK) {
        status = check_read(at->fd, bytes, (size_t)at->file.page_bytes, page * at->file.page_bytes,
                            at->error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const char *wrong = msy_page_check(bytes, (size_t)at->file.page_bytes, page, leaf, at->covered);
    if (wrong == NULL && !leaf && at->kind != CHECK_FREE && msy_page_count(bytes) < 2) {
        wrong = "branch with only one child"; /* LMDB asserts that a branch has two or more. */
    }
    at->levels[level].page = page;
    at->levels[level].next = 0;
    if (wrong != NULL) {
        return check_bad(at, page, wrong);
    }
    const uint64_t from = page * at->file.page_bytes;
    const size_t gap = MSY_PAGE_HEAD_BYTES + 2 * (size_t)msy_page_count(bytes);
    return check_slack(at, from + gap, from + msy_page_entries_at(bytes), bytes + gap);
}

/* Copies a page whose descendants are already copied, and stores the new page number in its
 * parent. */
static meshsync_status check_copy_page(struct check *at, uint32_t level)
{
    if (at->sink == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = at->sink->page(at->sink->user, check_page_at(at, level), &at->copied);
    if (status == MESHSYNC_OK && level > 0) {
        msy_page_set_ref(check_page_at(at, level - 1), at->levels[level - 1].next - 1, at->copied);
    }
    return status;
}

static meshsync_status check_tree_pages(struct check *at, const struct msy_page_tree *tree)
{
    uint32_t level = 0;
    meshsync_status status = check_enter(at, tree->root, 0, tree->depth == 1);
    while (status == MESHSYNC_OK) {
        struct check_level *here = &at->levels[level];
        uint8_t *bytes = check_page_at(at, level);
        bool leaf = level + 1 == tree->depth;
        if (leaf) {
            status = check_leaf(at, here->page, bytes);
        } else if (here->next < msy_page_count(bytes)) {
            struct msy_page_node node;
            msy_page_node_read(bytes, here->next, &node);
            at->found.branch_pages += here->next == 0;
            if (here->next > 0) {
                status = check_key(at, here->page, node.key, true);
            }
            here->next += 1;
            level += 1;
            if (status == MESHSYNC_OK) {
                status = check_enter(at, node.child, level, level + 1 == tree->depth);
            }
            continue;
        }
        if (status == MESHSYNC_OK) {
            status = check_copy_page(at, level);
        }
        if (status != MESHSYNC_OK || level == 0) {
            break;
        }
        level -= 1;
    }
    return status;
}

static meshsync_status check_tree(struct check *at, const char *name, enum check_kind kind,
                                  const struct msy_page_tree *tree)
{
    meshsync_status status = MESHSYNC_OK;
    at->name = name;
    at->kind = kind;
    at->has_last = false;
    at->last_is_separator = false;
    memset(&at->found, 0, sizeof at->found);
    if (tree->root == UINT64_MAX) {
        status = tree->depth == 0 ? MESHSYNC_OK : check_bad(at, 0, "the tree has no root");
    } else if (tree->depth == 0 || tree->depth > MSY_PAGE_DEPTH_MAX) {
        status = check_bad(at, tree->root, "invalid tree depth");
    } else {
        status = check_tree_pages(at, tree);
    }
    if (status == MESHSYNC_OK &&
        (tree->branch_pages != at->found.branch_pages || tree->leaf_pages != at->found.leaf_pages ||
         tree->overflow_pages != at->found.overflow_pages || tree->entries != at->found.entries)) {
        return msy_fail(at->error, MESHSYNC_E_STORE_CORRUPT,
                        "table %s: %llu entries on %llu pages, expected %llu on %llu", name,
                        (unsigned long long)at->found.entries,
                        (unsigned long long)at->found.leaf_pages, (unsigned long long)tree->entries,
                        (unsigned long long)tree->leaf_pages);
    }
    return status;
}

/* Checks that the free list of the older meta page mentions no later commit. If it does, the page
 * is really the newer of the two, and its commit number is corrupt. */
static meshsync_status check_older(struct check *at, const struct msy_page_root *older)
{
    uint64_t page = older->free_list.root;
    at->name = "older free list";
    at->kind = CHECK_FREE;
    if (page == UINT64_MAX) {
        return MESHSYNC_OK;
    }
    if (older->free_list.depth == 0 || older->free_list.depth > MSY_PAGE_DEPTH_MAX) {
        return check_bad(at, page, "invalid tree depth");
    }
    memset(at->used, 0, at->used_size);
    for (uint32_t level = 0; level < older->free_list.depth; level++) {
        struct msy_page_node node;
        bool leaf = level + 1 == older->free_list.depth;
        meshsync_status status = check_enter(at, page, level, leaf);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const uint8_t *bytes = check_page_at(at, level);
        msy_page_node_read(bytes, msy_page_count(bytes) - 1, &node);
        if (!leaf) {
            page = node.child;
        } else if (node.key.len != 8 || msy_page_u64(node.key.data) > older->txn_id) {
            return check_bad(at, page, "the older root has a wrong commit number");
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status check_trees(struct check *at, const struct msy_page_root *root)
{
    meshsync_status status = at->unused.is_free_list_only
                                 ? MESHSYNC_OK
                                 : check_tree(at, "tables", CHECK_ROOTS, &root->tables);
    for (uint32_t i = 0; i < at->tables_count && status == MESHSYNC_OK; i++) {
        status = check_tree(at, at->tables[i].name, CHECK_TABLE, &at->tables[i].tree);
    }
    return status == MESHSYNC_OK ? check_tree(at, "free list", CHECK_FREE, &root->free_list)
                                 : status;
}

static meshsync_status check_run(struct check *at, const struct msy_page_root roots[2])
{
    const meshsync_status status = check_older(at, &roots[1]);
    memset(at->used, 0, at->used_size);
    return status == MESHSYNC_OK ? check_trees(at, &roots[0]) : status;
}

/* Frees the checker. Its buffers may be NULL. */
static void check_free(struct check *at)
{
    struct msy_alloc *alloc = at->alloc;
    msy_free(alloc, at->used, at->used_size);
    msy_free(alloc, at->pages, at->pages_size);
    msy_free(alloc, at->covered, (size_t)at->file.page_bytes);
    msy_free(alloc, at, sizeof *at);
}

/* Creates a checker. Returns NULL if out of memory. */
static struct check *check_new(struct msy_alloc *alloc, int fd, const struct msy_lmdb_file *file,
                               meshsync_error *error)
{
    struct check *at = (struct check *)msy_new(alloc, sizeof *at);
    if (at == NULL) {
        return NULL;
    }
    at->alloc = alloc;
    at->fd = fd;
    at->error = error;
    at->file = *file;
    at->file_pages = (uint64_t)file->stat.st_size / file->page_bytes;
    at->used_size = (size_t)(at->file_pages / 8 + 1);
    at->pages_size = (size_t)file->page_bytes * MSY_PAGE_DEPTH_MAX;
    at->used = (uint8_t *)msy_new(alloc, at->used_size);
    at->pages = (uint8_t *)msy_new(alloc, at->pages_size);
    at->covered = (uint8_t *)msy_new(alloc, (size_t)file->page_bytes);
    if (at->used == NULL || at->pages == NULL || at->covered == NULL) {
        check_free(at);
        return NULL;
    }
    return at;
}

static meshsync_status check_stored(struct msy_alloc *alloc, int fd, bool all,
                                    meshsync_error *error)
{
    struct msy_page_root roots[2];
    struct msy_lmdb_file file;
    memset(roots, 0, sizeof roots);
    meshsync_status status = check_roots(fd, &file, roots, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct check *at = check_new(alloc, fd, &file, error);
    if (at == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory to check the data");
    }
    status = all ? check_run(at, roots) : check_tree(at, "tables", CHECK_ROOTS, &roots[0].tables);
    check_free(at);
    return status;
}

meshsync_status msy_lmdb_check_pages(struct msy_alloc *alloc, int fd, meshsync_error *error)
{
    return check_stored(alloc, fd, true, error);
}

meshsync_status msy_lmdb_check_main(struct msy_alloc *alloc, int fd, meshsync_error *error)
{
    return check_stored(alloc, fd, false, error);
}

/* Copies all tables. LMDB's main tree is read first, to find the tables' roots. It is written last,
 * when the new page numbers of those roots are known. */
static meshsync_status check_run_copy(struct check *at, const struct msy_page_root *root,
                                      const struct msy_lmdb_sink *sink)
{
    const struct msy_page_tree *all = &root->tables;
    uint64_t pages_count = all->branch_pages + all->leaf_pages + all->overflow_pages;
    meshsync_status status = check_tree(at, "tables", CHECK_ROOTS, all);
    uint32_t tables_count = at->tables_count;
    for (uint32_t i = 0; i < tables_count; i++) {
        const struct msy_page_tree *tree = &at->tables[i].tree;
        pages_count += tree->branch_pages + tree->leaf_pages + tree->overflow_pages;
    }
    if (status == MESHSYNC_OK) {
        status = sink->begin(sink->user, pages_count);
    }
    at->sink = sink;
    for (uint32_t i = 0; i < tables_count && status == MESHSYNC_OK; i++) {
        at->copied = UINT64_MAX; /* An empty table has no root. */
        status = check_tree(at, at->tables[i].name, CHECK_TABLE, &at->tables[i].tree);
        at->copied_roots[i] = at->copied;
    }
    memset(at->used, 0, at->used_size);
    at->tables_count = 0;
    return status == MESHSYNC_OK ? check_tree(at, "tables", CHECK_ROOTS, all) : status;
}

/* Copies the commit if there is a sink, and otherwise visits its unused bytes. */
static meshsync_status check_commit(struct msy_alloc *alloc, int fd,
                                    const struct msy_page_root *root,
                                    const struct msy_lmdb_sink *sink,
                                    const struct msy_lmdb_unused *unused, meshsync_error *error)
{
    struct msy_lmdb_file file = {
        .page_bytes = root->page_bytes, .pages_count = root->last_page + 1, .txn_id = root->txn_id};
    if (fstat(fd, &file.stat) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "the data file");
    }
    struct check *at = check_new(alloc, fd, &file, error);
    if (at == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory to check the data");
    }
    at->unused = *unused;
    meshsync_status status = sink != NULL ? check_run_copy(at, root, sink) : check_trees(at, root);
    check_free(at);
    return status;
}

meshsync_status msy_lmdb_check_copy(struct msy_alloc *alloc, int fd,
                                    const struct msy_page_root *root,
                                    const struct msy_lmdb_sink *sink, meshsync_error *error)
{
    return check_commit(alloc, fd, root, sink, &(struct msy_lmdb_unused){.user = NULL}, error);
}

meshsync_status msy_lmdb_check_unused(struct msy_alloc *alloc, int fd,
                                      const struct msy_page_root *root,
                                      const struct msy_lmdb_unused *unused, meshsync_error *error)
{
    return check_commit(alloc, fd, root, NULL, unused, error);
}
