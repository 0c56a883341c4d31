/* SPDX-License-Identifier: Apache-2.0 */
/* The members of struct and map types. A meshsync_type is a small value without an owner, so each
 * distinct list of members is stored once per process, and a type holds its number. */
#ifndef MSY_TABLE_TYPE_MEMBERS_H
#define MSY_TABLE_TYPE_MEMBERS_H

#include <meshsync/table.h>

#include "table/cell_type.h"
#include "table/name_index.h"

struct msy_members {
    meshsync_bytes encoding; /* The members, as in the encoding of the type. */
    struct msy_name_index index;
    size_t bytes; /* The size of the allocation. */
    int32_t kind;
    uint32_t depth; /* Levels of lists, structs and maps, including this one. */
    uint32_t count;
    meshsync_column items[];
};

/* Returns NULL unless the type is a struct or a map with known members, or a list of them. */
const struct msy_members *msy_members_of(const meshsync_type *type);

/* Returns the member that describes item i of a struct or a map. */
static inline const meshsync_column *msy_member_at(const struct msy_members *members, size_t i)
{
    return &members->items[members->kind == MESHSYNC_KIND_MAP ? i % 2 : i];
}

/* Returns NULL if there is no such member. */
static inline const meshsync_type *msy_member_type(const struct msy_members *members,
                                                   const char *name)
{
    const uint32_t at = msy_name_index_find(&members->index, msy_bytes(name, strlen(name)));
    return at != MSY_NAME_ABSENT ? &members->items[at].type : NULL;
}

/* Collects the members of a type. The names of a map's two members are ignored. */
struct msy_members_draft {
    struct msy_alloc alloc;
    struct msy_buf encoding, types;
    int32_t kind;
    bool invalid;
};
void msy_members_begin(struct msy_members_draft *draft, int32_t kind);
void msy_members_add(struct msy_members_draft *draft, meshsync_bytes name,
                     const meshsync_type *type);
/* Frees the draft. Unless `status` is an error, sets the kind and the number of *type. Returns
 * E_INVALID for members that no type can have, or E_NO_MEMORY. */
meshsync_status msy_members_end(struct msy_members_draft *draft, meshsync_status status,
                                meshsync_type *type);

#endif
