/* SPDX-License-Identifier: Apache-2.0 */
/* The process-wide set of member lists, which only grows. Like the handle table, it is lock-free so
 * that it survives fork(). */
#include "table/type_members.h"

#include <stdatomic.h>

enum {
    /* Programs have hundreds of nested types. The limits bound what stored data can add. */
    MEMBERS_TYPES_MAX = 1 << 16,
    MEMBERS_BYTES_MAX = 128 << 20,
    MEMBERS_SLOTS = 2 * MEMBERS_TYPES_MAX,
    MEMBERS_ENCODING_BYTES_MAX = 1 << 20 /* Several such types fit in a layout. */
};

static _Atomic(struct msy_members *) members_slots[MEMBERS_SLOTS]; /* Never freed. */
static _Atomic size_t members_bytes;

const struct msy_members *msy_members_of(const meshsync_type *type)
{
    const uint32_t number = type->shape[0];
    const struct msy_members *members =
        number > 0 && number <= MEMBERS_SLOTS
            ? atomic_load_explicit(&members_slots[number - 1], memory_order_acquire)
            : NULL;
    return members != NULL && members->kind == type->kind ? members : NULL;
}

size_t meshsync_type_members(const meshsync_type *type, const meshsync_column **members)
{
    const struct msy_members *found = type != NULL ? msy_members_of(type) : NULL;
    if (members != NULL) {
        *members = found != NULL ? found->items : NULL;
    }
    return found != NULL ? found->count : 0;
}

/* A member of a draft. Its name is a part of the encoding. */
struct members_entry {
    meshsync_type type;
    size_t name_at, name_len;
};

void msy_members_begin(struct msy_members_draft *draft, int32_t kind)
{
    *draft = (struct msy_members_draft){.kind = kind};
    msy_alloc_init(&draft->alloc, NULL, NULL, 0); /* Types outlive all nodes. */
    msy_buf_init(&draft->encoding, &draft->alloc, MEMBERS_ENCODING_BYTES_MAX);
    msy_buf_init(&draft->types, &draft->alloc, MESHSYNC_FIELDS_MAX * sizeof(struct members_entry));
}

void msy_members_add(struct msy_members_draft *draft, meshsync_bytes name,
                     const meshsync_type *type)
{
    struct members_entry entry = {.type = *type};
    if (draft->kind == MESHSYNC_KIND_STRUCT) {
        draft->invalid |= name.len > MESHSYNC_COLUMN_NAME_BYTES_MAX || !msy_utf8_valid(name) ||
                          (name.len > 0 && memchr(name.data, 0, name.len) != NULL);
        (void)msy_buf_append_varint(&draft->encoding, name.len);
        entry.name_at = draft->encoding.len;
        entry.name_len = name.len;
        (void)msy_buf_append(&draft->encoding, name.data, name.len);
    } else if (draft->types.len == 0) { /* The JSON form could not tell the keys 1 and "1" apart. */
        draft->invalid |= type->kind == MESHSYNC_KIND_JSON && type->lists == 0;
    }
    draft->invalid |= !msy_type_valid(type) || msy_type_depth(type) >= MESHSYNC_DEPTH_MAX;
    if (!draft->invalid) {
        msy_type_write(type, &draft->encoding);
        (void)msy_buf_append(&draft->types, &entry, sizeof entry);
    }
}

/* Makes one block of the members, the encoding and the names. The caller frees it on failure. */
static meshsync_status members_make(struct msy_members_draft *draft, struct msy_members **out)
{
    const size_t count = draft->types.len / sizeof(struct members_entry);
    const size_t len = draft->encoding.len;
    const size_t bytes = sizeof **out + count * sizeof(meshsync_column) + 2 * len;
    struct msy_members *made = *out =
        atomic_load(&members_bytes) < MEMBERS_BYTES_MAX ? msy_new(&draft->alloc, bytes) : NULL;
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    char *encoding = (char *)(made->items + count);
    char *names = encoding + len;
    made->encoding = msy_bytes(len > 0 ? memcpy(encoding, draft->encoding.data, len) : "", len);
    made->bytes = bytes;
    made->kind = draft->kind;
    made->depth = 1;
    meshsync_status status = MESHSYNC_OK;
    for (; made->count < count && status == MESHSYNC_OK; made->count++) {
        struct members_entry entry;
        memcpy(&entry, draft->types.data + made->count * sizeof entry, sizeof entry);
        memcpy(names, encoding + entry.name_at, entry.name_len);
        const char *name = made->kind == MESHSYNC_KIND_STRUCT ? names
                           : made->count == 0                 ? "key"
                                                              : "value";
        const uint32_t depth = msy_type_depth(&entry.type) + 1;
        made->items[made->count] = (meshsync_column){name, entry.type};
        made->depth = depth > made->depth ? depth : made->depth;
        names += entry.name_len + 1;
        status = msy_name_index_add(&made->index, &draft->alloc, msy_key_name(name), made->count);
    }
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_E_INVALID : status;
}

/* Finds or adds the members. *spare is a block that was made but not added, or NULL. */
static meshsync_status members_intern(struct msy_members_draft *draft, struct msy_members **spare,
                                      uint32_t *number)
{
    const meshsync_bytes encoding = msy_buf_bytes(&draft->encoding);
    uint32_t at = encoding.len > 0 ? msy_crc32c(0, encoding.data, encoding.len) : 0;
    for (;; at++) { /* Each type is charged enough to keep half of the slots free. */
        at %= MEMBERS_SLOTS;
        *number = at + 1;
        struct msy_members *found = atomic_load(&members_slots[at]);
        if (found == NULL) {
            const size_t least = MEMBERS_BYTES_MAX / MEMBERS_TYPES_MAX;
            const meshsync_status status =
                *spare == NULL ? members_make(draft, spare) : MESHSYNC_OK;
            if (status != MESHSYNC_OK) {
                return status;
            }
            if (atomic_compare_exchange_strong(&members_slots[at], &found, *spare)) {
                const size_t used =
                    draft->alloc.bytes_used - draft->encoding.cap - draft->types.cap;
                (void)atomic_fetch_add(&members_bytes, used > least ? used : least);
                *spare = NULL;
                return MESHSYNC_OK;
            }
        }
        if (found != NULL && found->kind == draft->kind &&
            msy_bytes_equal(found->encoding, encoding)) {
            return MESHSYNC_OK;
        }
    }
}

meshsync_status msy_members_end(struct msy_members_draft *draft, meshsync_status status,
                                meshsync_type *type)
{
    struct msy_members *spare = NULL;
    status = status == MESHSYNC_OK ? draft->encoding.failed : status;
    status = status == MESHSYNC_OK ? draft->types.failed : status;
    draft->invalid |=
        draft->kind == MESHSYNC_KIND_MAP && draft->types.len != 2 * sizeof(struct members_entry);
    if (status == MESHSYNC_OK) {
        type->kind = draft->kind;
        status = draft->invalid ? MESHSYNC_E_INVALID : members_intern(draft, &spare, type->shape);
    }
    if (spare != NULL) {
        msy_name_index_fini(&spare->index, &draft->alloc);
        msy_free(&draft->alloc, spare, spare->bytes);
    }
    msy_buf_fini(&draft->encoding);
    msy_buf_fini(&draft->types);
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_E_INVALID : status;
}
