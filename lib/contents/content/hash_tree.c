/* SPDX-License-Identifier: Apache-2.0 */
/* Builds, verifies and searches the hash tree of a content. */
#include "content/hash_tree.h"

#include "secure/crypto.h"

enum { LIST_BOUNDARY_MASK = 0x7f };

void msy_list_hash(uint8_t level, meshsync_bytes node, uint8_t hash[MSY_CONTENT_ID_BYTES])
{
    /* The key separates nodes from chunks: no file has the hash of a node. */
    const meshsync_bytes parts[] = {{&level, 1}, node};
    msy_hash_keyed(hash, MSY_CONTENT_ID_BYTES, msy_key_name("meshsync list v1"), parts, 2);
}

bool msy_list_next(struct msy_cursor *node, struct msy_list_entry *entry)
{
    return msy_cursor_left(node) > 0 && msy_cursor_copy(node, entry->hash, sizeof entry->hash) &&
           msy_cursor_varint(node, &entry->length) && msy_cursor_varint(node, &entry->repeats);
}

static bool list_entry_fits(const struct msy_list_entry *entry, uint8_t level, uint64_t left)
{
    if (entry->length == 0 || entry->repeats == 0 || entry->repeats > left / entry->length) {
        return false;
    }
    if (level == 1 ? entry->length > MSY_CHUNK_BYTES_MAX : entry->repeats != 1) {
        return false;
    }
    /* Only the last entry may be short, which bounds the number of chunks by the size. */
    return entry->length > MSY_CHUNK_BYTES_MIN || entry->length == left;
}

bool msy_list_verify(const struct msy_content_root *expected, meshsync_bytes node)
{
    struct msy_cursor in;
    struct msy_list_entry entry;
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    uint64_t left = expected->size;
    uint32_t count = 0;
    msy_cursor_init(&in, node);
    while (msy_list_next(&in, &entry)) {
        if (++count > MSY_LIST_ENTRIES_MAX || !list_entry_fits(&entry, expected->levels, left)) {
            return false;
        }
        left -= entry.length * entry.repeats;
    }
    if (in.failed || count == 0 || left != 0 || expected->levels == 0 ||
        expected->levels > MSY_CONTENT_LEVELS_MAX) {
        return false;
    }
    msy_list_hash(expected->levels, node, hash);
    return memcmp(hash, expected->id, sizeof hash) == 0;
}

void msy_tree_builder_init(struct msy_tree_builder *builder, struct msy_alloc *alloc)
{
    memset(builder, 0, sizeof *builder);
    for (size_t i = 0; i <= MSY_CONTENT_LEVELS_MAX; i++) {
        msy_buf_init(&builder->levels[i].node, alloc, MSY_LIST_NODE_BYTES_MAX);
    }
}

void msy_tree_builder_fini(struct msy_tree_builder *builder)
{
    for (size_t i = 0; i <= MSY_CONTENT_LEVELS_MAX; i++) {
        msy_buf_fini(&builder->levels[i].node);
    }
}

/* Ends the node that lists items of `level`, and gets its entry for the level above. */
static meshsync_status tree_end_node(struct msy_tree_builder *builder, uint8_t level,
                                     struct msy_list_entry *entry)
{
    struct msy_tree_level *open = &builder->levels[level];
    struct msy_content_root root = {.size = open->size, .levels = (uint8_t)(level + 1)};
    const meshsync_bytes node = msy_buf_bytes(&open->node);
    if (level == MSY_CONTENT_LEVELS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    msy_list_hash(root.levels, node, root.id);
    *entry = (struct msy_list_entry){.length = root.size, .repeats = 1};
    memcpy(entry->hash, root.id, sizeof entry->hash);
    msy_buf_reset(&open->node);
    open->size = 0;
    open->count = 0;
    return builder->emit == NULL ? MESHSYNC_OK : builder->emit(builder->user, &root, node);
}

static meshsync_status tree_append(struct msy_tree_builder *builder, uint8_t level,
                                   struct msy_list_entry entry)
{
    meshsync_status status = MESHSYNC_OK;
    for (; status == MESHSYNC_OK; level++) {
        struct msy_tree_level *open = &builder->levels[level];
        const size_t start = msy_buf_begin(&open->node);
        (void)msy_buf_append(&open->node, entry.hash, sizeof entry.hash);
        (void)msy_buf_append_varint(&open->node, entry.length);
        (void)msy_buf_append_varint(&open->node, entry.repeats);
        status = msy_buf_end(&open->node, start);
        open->size += entry.length * entry.repeats;
        open->count++;
        const bool boundary = (entry.hash[sizeof entry.hash - 1] & LIST_BOUNDARY_MASK) == 0;
        if (status != MESHSYNC_OK ||
            open->count < (boundary ? MSY_LIST_ENTRIES_MIN : MSY_LIST_ENTRIES_MAX)) {
            break;
        }
        status = tree_end_node(builder, level, &entry);
    }
    return status;
}

meshsync_status msy_tree_builder_add(struct msy_tree_builder *builder,
                                     const struct msy_list_entry *chunk)
{
    const struct msy_list_entry run = builder->run;
    if (chunk->length == 0 || chunk->repeats == 0) {
        return MESHSYNC_E_INVALID;
    }
    if (chunk->repeats > (MSY_CONTENT_BYTES_MAX - builder->size) / chunk->length) {
        return MESHSYNC_E_LIMIT;
    }
    builder->size += chunk->length * chunk->repeats;
    if (run.repeats > 0 && memcmp(run.hash, chunk->hash, sizeof run.hash) == 0) {
        builder->run.repeats += chunk->repeats;
        return MESHSYNC_OK;
    }
    builder->run = *chunk;
    return run.repeats == 0 ? MESHSYNC_OK : tree_append(builder, 0, run);
}

meshsync_status msy_tree_builder_finish(struct msy_tree_builder *builder,
                                        struct msy_content_root *root)
{
    struct msy_list_entry entry = builder->run;
    *root = (struct msy_content_root){.size = builder->size};
    if (entry.length == builder->size) {
        memcpy(root->id, entry.hash, sizeof root->id);
        return MESHSYNC_OK;
    }
    meshsync_status status = tree_append(builder, 0, entry);
    for (uint8_t level = 0; status == MESHSYNC_OK && level <= MSY_CONTENT_LEVELS_MAX; level++) {
        const struct msy_tree_level *open = &builder->levels[level];
        if (level > 0 && open->count == 1 && open->size == builder->size) {
            memcpy(root->id, open->node.data, sizeof root->id);
            root->levels = level;
            break;
        }
        if (open->count > 0) {
            status = tree_end_node(builder, level, &entry);
            status =
                status == MESHSYNC_OK ? tree_append(builder, (uint8_t)(level + 1), entry) : status;
        }
    }
    return status;
}

void msy_tree_cursor_init(struct msy_tree_cursor *cursor, struct msy_alloc *alloc,
                          const struct msy_content_root *root)
{
    *cursor = (struct msy_tree_cursor){.root = *root};
    for (size_t i = 0; i < MSY_CONTENT_LEVELS_MAX; i++) {
        msy_buf_init(&cursor->levels[i].node, alloc, MSY_LIST_NODE_BYTES_MAX);
    }
}

void msy_tree_cursor_fini(struct msy_tree_cursor *cursor)
{
    for (size_t i = 0; i < MSY_CONTENT_LEVELS_MAX; i++) {
        msy_buf_fini(&cursor->levels[i].node);
    }
}

static meshsync_status tree_load(struct msy_tree_cursor *cursor, const struct msy_tree_item *item,
                                 struct msy_tree_position *at)
{
    if (at->node.len > 0 && at->first == item->offset) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(&at->node);
    meshsync_status status = cursor->load(cursor->user, item->root.id, &at->node);
    if (status == MESHSYNC_OK && !msy_list_verify(&item->root, msy_buf_bytes(&at->node))) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status != MESHSYNC_OK) {
        msy_buf_reset(&at->node);
    }
    at->first = at->entry_first = item->offset;
    at->entry_at = 0;
    return status;
}

/* Replaces a node by its child at `offset`. The search resumes at the previous result. */
static void tree_descend(struct msy_tree_position *at, uint64_t offset, struct msy_tree_item *item)
{
    struct msy_cursor in;
    struct msy_list_entry entry = {.length = 1};
    if (offset < at->entry_first) {
        at->entry_first = at->first;
        at->entry_at = 0;
    }
    msy_cursor_init(&in, msy_bytes(at->node.data + at->entry_at, at->node.len - at->entry_at));
    while (msy_list_next(&in, &entry) && offset - at->entry_first >= entry.length * entry.repeats) {
        at->entry_first += entry.length * entry.repeats;
        at->entry_at = (size_t)(in.at - at->node.data);
    }
    const uint64_t skipped = (offset - at->entry_first) / entry.length;
    memcpy(item->root.id, entry.hash, sizeof entry.hash);
    item->root.size = entry.length;
    item->root.levels--;
    item->offset = at->entry_first + skipped * entry.length;
    item->repeats = entry.repeats - skipped;
}

meshsync_status msy_tree_find(struct msy_tree_cursor *cursor, uint64_t offset, uint8_t level,
                              struct msy_tree_item *item)
{
    *item = (struct msy_tree_item){.root = cursor->root, .repeats = 1};
    if (level > item->root.levels || item->root.levels > MSY_CONTENT_LEVELS_MAX) {
        return MESHSYNC_E_INVALID;
    }
    if (offset >= item->root.size) {
        return MESHSYNC_E_END;
    }
    while (item->root.levels > level) {
        struct msy_tree_position *at = &cursor->levels[item->root.levels - 1];
        const meshsync_status status = tree_load(cursor, item, at);
        if (status != MESHSYNC_OK) {
            return status;
        }
        tree_descend(at, offset, item);
    }
    return MESHSYNC_OK;
}
