/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the entries of a Git index, and the extension of a split index. */
#include "node/git_index.h"

#include <string.h>

enum {
    INDEX_HEADER_BYTES = 12,
    INDEX_STAT_BYTES = 40,
    INDEX_SHA1_BYTES = 20,
    INDEX_SHA256_BYTES = 32,
    INDEX_EXTENDED = 0x4000,
    INDEX_LENGTH_MASK = 0xfff
};

struct index_reader {
    meshsync_bytes rest;
    size_t hash_bytes;
    uint32_t version;
    const char *path;
    size_t name_len; /* Of the last entry. */
    size_t matched;  /* The length of the prefix that its name shares with `path`. */
};

/* Returns NULL if too few bytes are left. */
static const uint8_t *index_take(meshsync_bytes *rest, size_t len)
{
    const uint8_t *start = rest->data;
    if (len > rest->len) {
        return NULL;
    }
    *rest = msy_bytes(start + len, rest->len - len);
    return start;
}

/* Version 4 stores how much of the previous name to drop. The others drop all of it. */
static bool index_shorten_name(struct index_reader *in)
{
    size_t dropped = in->version == 4 ? 0 : in->name_len;
    for (bool more = in->version == 4; more;) {
        const uint8_t *byte = index_take(&in->rest, 1);
        if (byte == NULL) {
            return false;
        }
        more = (*byte & 0x80) != 0;
        dropped = (dropped << 7) + (*byte & 0x7fu) + more;
        if (dropped > in->name_len) {
            return false;
        }
    }
    in->name_len -= dropped;
    in->matched = in->matched < in->name_len ? in->matched : in->name_len;
    return true;
}

static bool index_read_entry(struct index_reader *in)
{
    const size_t flags_at = INDEX_STAT_BYTES + in->hash_bytes, before = in->rest.len;
    const uint8_t *entry = index_take(&in->rest, flags_at + 2);
    if (entry == NULL) {
        return false;
    }
    const size_t flags = (size_t)entry[flags_at] << 8 | entry[flags_at + 1];
    if (((flags & INDEX_EXTENDED) != 0 && index_take(&in->rest, 2) == NULL) ||
        !index_shorten_name(in)) {
        return false;
    }
    const uint8_t *byte = NULL;
    for (; (byte = index_take(&in->rest, 1)) != NULL && *byte != 0; in->name_len++) {
        in->matched += in->matched == in->name_len && *byte == (uint8_t)in->path[in->matched];
    }
    const size_t padding = in->version == 4 ? 0 : (8 - (before - in->rest.len) % 8) % 8;
    const size_t stated = in->name_len < INDEX_LENGTH_MASK ? in->name_len : INDEX_LENGTH_MASK;
    return byte != NULL && index_take(&in->rest, padding) != NULL &&
           (flags & INDEX_LENGTH_MASK) == stated;
}

static bool index_read_extensions(struct index_reader *in, struct msy_git_lookup *found)
{
    static const uint8_t no_hash[INDEX_SHA256_BYTES] = {0};
    while (in->rest.len > in->hash_bytes) {
        const uint8_t *head = index_take(&in->rest, 8);
        const size_t len = head != NULL ? msy_get_be32(head + 4) : 0;
        const uint8_t *body = index_take(&in->rest, len);
        if (head == NULL || body == NULL) {
            return false;
        }
        if (memcmp(head, "link", 4) == 0 && len >= in->hash_bytes &&
            memcmp(body, no_hash, in->hash_bytes) != 0) {
            found->shared = msy_bytes(body, in->hash_bytes);
            found->deleted = msy_bytes(body + in->hash_bytes, len - in->hash_bytes);
        }
    }
    return in->rest.len == in->hash_bytes;
}

static bool index_read(meshsync_bytes index, size_t hash_bytes, const char *path,
                       struct msy_git_lookup *found)
{
    struct index_reader in = {.rest = index, .hash_bytes = hash_bytes, .path = path};
    const uint8_t *header = index_take(&in.rest, INDEX_HEADER_BYTES);
    *found = (struct msy_git_lookup){0};
    in.version = header != NULL && memcmp(header, "DIRC", 4) == 0 ? msy_get_be32(header + 4) : 0;
    if (in.version < 2 || in.version > 4) {
        return false;
    }
    for (uint32_t i = 0; i < msy_get_be32(header + 8); i++) {
        if (!index_read_entry(&in)) {
            return false;
        }
        if (in.matched == 0 ||
            (in.matched != in.name_len && strcmp(path + in.matched - 1, "/") != 0)) {
            continue;
        }
        found->is_in_sparse =
            found->is_in_sparse || (in.matched == in.name_len && path[in.matched - 1] == '/');
        if (path[in.matched] == '\0') {
            found->is_listed = true;
            found->position = i;
        }
    }
    return index_read_extensions(&in, found);
}

bool msy_git_index_find(meshsync_bytes index, const char *path, struct msy_git_lookup *found)
{
    /* The index does not name its hash function, but its lengths fit only one. */
    return index_read(index, INDEX_SHA1_BYTES, path, found) ||
           index_read(index, INDEX_SHA256_BYTES, path, found);
}

/* In EWAH, a marker word describes a run of equal words and counts the literal words after it. */
bool msy_git_bitmap_has(meshsync_bytes bitmap, uint32_t position)
{
    const uint8_t *header = index_take(&bitmap, 8);
    const size_t len = header != NULL ? (size_t)msy_get_be32(header + 4) * 8 : 0;
    uint64_t word = position / 64;
    bitmap.len = len <= bitmap.len ? len : 0;
    for (const uint8_t *at; (at = index_take(&bitmap, 8)) != NULL;) {
        const uint64_t marker = msy_get_be64(at);
        const uint64_t run = marker >> 1 & UINT32_MAX, count = marker >> 33;
        if (word < run) {
            return (marker & 1) != 0;
        }
        const uint8_t *literals = index_take(&bitmap, count * 8);
        if (literals == NULL) {
            return false;
        }
        if (word - run < count) {
            return (msy_get_be64(literals + (word - run) * 8) >> position % 64 & 1) != 0;
        }
        word -= run + count;
    }
    return false;
}
