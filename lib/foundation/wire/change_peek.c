/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a change's collections and its enum msy_change_form without parsing the whole change. The
 * functions are declared in wire/change.h. */
#include "wire/change.h"
#include "wire/msgpack_check.h"

void msy_change_prefix(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                       uint8_t start[MSY_CHANGE_PREFIX_BYTES])
{
    static const uint8_t heads[] = {0x9c, MSY_CHANGE_VERSION, 0xc4, MESHSYNC_SPACE_ID_BYTES};
    memcpy(start, heads, sizeof heads); /* Array of 12, version, header of a 16-byte bin. */
    memcpy(start + sizeof heads, space, MESHSYNC_SPACE_ID_BYTES);
}

bool msy_change_has_prefix(meshsync_bytes change)
{
    return change.len > MSY_CHANGE_PREFIX_BYTES && change.data[1] == MSY_CHANGE_VERSION;
}

bool msy_change_collections(meshsync_bytes body, struct msy_cursor *names, uint32_t *count)
{
    struct msy_body_head head;
    meshsync_bytes bounds;
    msy_cursor_init(names, body);
    return msy_change_read_head(names, &head) && msy_mp_raw(names, &bounds) &&
           msy_mp_array(names, count) && *count <= MSY_CHANGE_COLLECTIONS_MAX;
}

enum msy_change_form msy_change_form_of(meshsync_bytes body)
{
    struct msy_body_head head;
    struct msy_cursor cursor;
    if (body.len < 2 || body.data[1] == 0) {
        return MSY_FORM_FULL;
    }
    msy_cursor_init(&cursor, body);
    return msy_change_read_head(&cursor, &head) ? head.form : MSY_FORM_FULL;
}

bool msy_change_read_head(struct msy_cursor *cursor, struct msy_body_head *head)
{
    uint32_t count = 0;
    uint64_t number = 0;
    *head = (struct msy_body_head){.form = MSY_FORM_FULL};
    if (!msy_mp_array(cursor, &count) || !msy_mp_uint(cursor, &number) || number > 1 ||
        count != MSY_BODY_ELEMENTS + number) {
        return false;
    }
    if (number == 1) {
        if (!msy_mp_bin(cursor, &head->subtrees) ||
            head->subtrees.len % MSY_CHANGE_HASH_BYTES != 0) {
            return false;
        }
        head->form = head->subtrees.len > 0 ? MSY_FORM_PARTIAL : MSY_FORM_REDACTED;
    }
    return msy_mp_bin(cursor, &head->secret) &&
           (head->secret.len == MSY_CHANGE_SECRET_BYTES || (number == 1 && head->secret.len == 0));
}

bool msy_change_has_data(meshsync_bytes change)
{
    struct msy_change_header header;
    struct msy_cursor cursor;
    meshsync_bytes bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    return msy_change_parse_header(change, &header, &bytes, &signature, &body) == MESHSYNC_OK &&
           msy_change_collections(body, &cursor, &count) && msy_mp_str(&cursor, &bytes) &&
           (count > 1 || bytes.len > 0);
}

/* Returns true if a change of control records supersedes one that compaction can discard.
 * Checkpoints do not count, or each snapshot would be the reason for another. */
static bool peek_replaces_record(meshsync_bytes change)
{
    static const char records[][7] = {"tag",  "policy", "schema", "layout",
                                      "load", "name",   "folder"};
    struct msy_change_header header;
    struct msy_cursor cursor;
    meshsync_bytes part;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    uint32_t refs = 0;
    uint64_t collection = 0;
    uint64_t kind = 0;
    bool good = msy_change_parse_header(change, &header, &part, &signature, &body) == MESHSYNC_OK &&
                msy_change_collections(body, &cursor, &count) && msy_mp_str(&cursor, &part) &&
                msy_mp_array(&cursor, &refs) && refs > 0;
    for (uint32_t i = 0; i < refs && good; i++) {
        good = msy_mp_raw(&cursor, &part);
    }
    good = good && msy_mp_array(&cursor, &count); /* The first op tells what the change is for. */
    good = good && msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &collection) &&
           msy_mp_uint(&cursor, &kind) && msy_mp_bin(&cursor, &part);
    for (size_t i = 0; i < sizeof records / sizeof *records && good; i++) {
        const size_t len = strlen(records[i]) + 1;
        if (part.len > len && memcmp(part.data, records[i], len) == 0) {
            return true;
        }
    }
    return false;
}

bool msy_change_is_worth_sealing(meshsync_bytes change)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    msy_cursor_init(&cursor, change);
    return (msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &version) && version >= 3) ||
           msy_change_has_data(change) || peek_replaces_record(change);
}
