/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the fields of a form grow: a struct gains members, and a nested null type is replaced. */
#include <stdio.h>

#include "table/catalog.h"
#include "table/form.h"
#include "table/retype.h"
#include "table/type_members.h"

enum growth_shape { GROWTH_NONE, GROWTH_LIST, GROWTH_MAP, GROWTH_STRUCT };

static enum growth_shape growth_of_type(const meshsync_type *type)
{
    return type->lists > 0                      ? GROWTH_LIST
           : type->kind == MESHSYNC_KIND_MAP    ? GROWTH_MAP
           : type->kind == MESHSYNC_KIND_STRUCT ? GROWTH_STRUCT
                                                : GROWTH_NONE;
}

/* Dictionaries and extension types depend on the exact type of their values. */
static enum growth_shape growth_of(const struct msy_arrow_field *field)
{
    const char *metadata = field->schema->metadata;
    const bool fixed =
        field->form > MSY_ARROW_STRUCT ||
        (metadata != NULL &&
         memmem(metadata, msy_arrow_metadata_bytes(metadata, SIZE_MAX), MSY_ARROW_EXTENSION_KEY,
                sizeof MSY_ARROW_EXTENSION_KEY - 1) != NULL);
    return fixed ? GROWTH_NONE : growth_of_type(&field->own);
}

/* Returns the items of a list, or the values of a map. */
static struct msy_arrow_field *growth_inner(const struct msy_arrow_field *field)
{
    return field->form == MSY_ARROW_MAP ? &field->children->children[1] : field->children;
}

static meshsync_type growth_inner_type(meshsync_type type)
{
    if (type.lists == 0) {
        const struct msy_members *members = msy_members_of(&type);
        return members != NULL ? members->items[1].type : msy_type_of(MESHSYNC_KIND_NULL);
    }
    type.lists -= 1;
    return type;
}

struct msy_arrow_field *msy_form_member(const struct msy_arrow_field *field, const char *name,
                                        uint32_t hint)
{
    for (uint32_t i = 0; field != NULL && i < field->children_count; i++) {
        struct msy_arrow_field *child = &field->children[(i + hint) % field->children_count];
        if (strcmp(child->name, name) == 0) {
            return child;
        }
    }
    return NULL;
}

/* Returns the zone of a field's times, or of those in its dictionary. */
static const char *growth_zone(const struct msy_arrow_field *field)
{
    while (field->children_count == 1) {
        field = field->children;
    }
    const char *format = field->schema->format;
    return strncmp(format, "ts", 2) == 0 && format[4] != '\0' ? format + 4 : "UTC";
}

/* Describes a type without members, under the name of the field that it replaces. Returns NULL
 * without memory. */
static struct ArrowSchema *growth_plain(struct msy_arena *arena, meshsync_type type,
                                        const struct msy_arrow_field *old)
{
    static const char formats[][5] = {
        "n", "b", "c", "s", "i", "l",    "C",    "S",   "I",   "L",   "e",   "f", "g",    "",
        "",  "",  "u", "z", "u", "tsu:", "tsn:", "tdD", "ttu", "tDu", "tDn", "",  "tsu:", "tsn:"};
    const char *zone = type.kind == MESHSYNC_KIND_TIME || type.kind == MESHSYNC_KIND_TIME_NS
                           ? growth_zone(old)
                           : "";
    const size_t size = sizeof "+w:4294967295" + strlen(zone);
    struct growth_node {
        struct ArrowSchema schema, *child;
        char format[];
    } *node = msy_arena_take(arena, sizeof *node + size);
    if (node == NULL) {
        return NULL;
    }
    node->schema = (struct ArrowSchema){.format = node->format,
                                        .name = old->name,
                                        .flags = old->schema->flags & ARROW_FLAG_NULLABLE,
                                        .n_children = !msy_type_is_scalar(&type),
                                        .children = &node->child};
    if (type.lists > 0) {
        (void)snprintf(node->format, size, "+l");
        type.lists -= 1;
    } else if (type.dims_count > 0) {
        (void)snprintf(node->format, size, "+w:%u", (unsigned)type.shape[0]);
        memmove(type.shape, type.shape + 1, sizeof type.shape - sizeof *type.shape);
        type.shape[MESHSYNC_VECTOR_DIMS_MAX - 1] = 0;
        type.dims_count -= 1;
    } else {
        (void)(type.kind == MESHSYNC_KIND_DECIMAL
                   ? snprintf(node->format, size, "d:%u,%u", type.precision, type.scale)
                   : snprintf(node->format, size, "%s%s", formats[type.kind], zone));
        return &node->schema;
    }
    node->child = growth_plain(arena, type, old);
    if (node->child != NULL) {
        node->child->name = "item";
        node->child->flags = ARROW_FLAG_NULLABLE;
    }
    return node->child != NULL ? &node->schema : NULL;
}

/* Replaces a field by a plain one. It keeps its metadata, unless that describes its former type. */
static meshsync_status growth_reset(struct msy_form *form, struct msy_arrow_field *field,
                                    const meshsync_type *type)
{
    const char *metadata = field->schema->metadata;
    struct ArrowSchema *plain = growth_plain(&form->arena, *type, field);
    const struct ArrowSchema parent = {
        .format = "+s", .name = "", .n_children = 1, .children = &plain};
    struct msy_arrow_field root;
    if (plain == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (msy_arrow_metadata_value(metadata, MSY_ARROW_EXTENSION_KEY).len == 0 &&
        msy_arrow_metadata_value(metadata, MSY_ARROW_TYPE_KEY).len == 0) {
        plain->metadata = metadata;
    }
    const meshsync_status status = msy_arrow_parse(&parent, &form->arena, &root, NULL);
    if (status == MESHSYNC_OK) {
        *field = root.children[0];
    }
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

meshsync_status msy_form_widen(struct msy_form *form, struct msy_arrow_field *field,
                               const meshsync_type *type)
{
    const enum growth_shape shape = growth_of(field);
    const struct msy_members *members = msy_members_of(type);
    meshsync_status status = MESHSYNC_OK;
    if (field->form == MSY_ARROW_NULL || msy_type_equal(&field->own, type)) {
        return status;
    }
    if (shape == GROWTH_NONE || shape != growth_of_type(type)) {
        return members == NULL && msy_retype_widens(&field->own, type)
                   ? growth_reset(form, field, type)
                   : status;
    }
    if (shape != GROWTH_STRUCT) {
        const meshsync_type inner = growth_inner_type(*type);
        status = shape == GROWTH_MAP && members != NULL
                     ? msy_form_widen(form, field->children->children, &members->items->type)
                     : status;
        return status == MESHSYNC_OK ? msy_form_widen(form, growth_inner(field), &inner) : status;
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < field->children_count; i++) {
        const meshsync_type *member = msy_member_type(members, field->children[i].name);
        status = member != NULL ? msy_form_widen(form, &field->children[i], member) : status;
    }
    return status;
}

void msy_form_relax(struct msy_arrow_field *field, bool deep)
{
    const enum growth_shape shape = deep ? growth_of(field) : GROWTH_NONE;
    field->required = false;
    ((struct ArrowSchema *)(uintptr_t)field->schema)->flags |= ARROW_FLAG_NULLABLE; /* Ours. */
    for (uint32_t i = 0; shape != GROWTH_NONE && i < field->children_count; i++) {
        msy_form_relax(shape == GROWTH_STRUCT ? &field->children[i] : growth_inner(field), true);
    }
}

bool msy_form_is_within(const struct msy_arrow_field *field, const meshsync_type *type)
{
    const enum growth_shape shape = growth_of(field);
    if (shape == GROWTH_NONE || shape != growth_of_type(type) ||
        msy_type_equal(&field->own, type)) {
        return field->form == MSY_ARROW_NULL || msy_type_equal(&field->own, type);
    }
    const struct msy_members *members = msy_members_of(type);
    if (shape != GROWTH_STRUCT) {
        const meshsync_type inner = growth_inner_type(*type);
        return msy_form_is_within(growth_inner(field), &inner) &&
               (shape == GROWTH_LIST ||
                msy_type_equal(&field->children->children->own, &members->items->type));
    }
    bool within = true;
    for (uint32_t i = 0; within && i < field->children_count; i++) {
        const meshsync_type *member = msy_member_type(members, field->children[i].name);
        within = member != NULL && msy_form_is_within(&field->children[i], member);
    }
    return within;
}

bool msy_form_arrange(struct msy_arrow_field *field, const meshsync_type *type)
{
    const enum growth_shape shape = growth_of(field);
    const meshsync_type text = msy_type_of(MESHSYNC_KIND_STR);
    if (shape == GROWTH_NONE) {
        return msy_type_equal(field->form == MSY_ARROW_NULL ? &text : &field->own, type);
    }
    field->own = *type;
    if (shape != GROWTH_STRUCT) {
        const meshsync_type inner = growth_inner_type(*type);
        return msy_form_arrange(growth_inner(field), &inner);
    }
    const struct msy_members *members = msy_members_of(type);
    if (members == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < members->count; i++) {
        struct msy_arrow_field *found = msy_form_member(field, members->items[i].name, i);
        if (found == NULL || !msy_form_arrange(found, &members->items[i].type)) {
            return false;
        }
        const struct msy_arrow_field moved = *found;
        *found = field->children[i];
        field->children[i] = moved;
    }
    return true;
}

bool msy_form_attach(struct msy_form *form, struct msy_arrow_field *field)
{
    if (field->form == MSY_ARROW_DICTIONARY) {
        field->categories = msy_categories_new(&form->arena);
        if (field->categories == NULL) {
            return false;
        }
        field->categories->ordered = (field->schema->flags & ARROW_FLAG_DICTIONARY_ORDERED) != 0;
        field->categories->next = form->categories;
        form->categories = field->categories;
    }
    bool good = true;
    for (uint32_t i = 0; i < field->children_count && good; i++) {
        good = msy_form_attach(form, &field->children[i]);
    }
    return good;
}

bool msy_form_is_unplaced(const struct msy_arrow_field *field)
{
    const struct msy_categories *list = field != NULL ? field->categories : NULL;
    bool found =
        list != NULL && list->ordered && (list->count > list->recorded || list->disordered);
    for (uint32_t i = 0; field != NULL && i < field->children_count && !found; i++) {
        found = msy_form_is_unplaced(&field->children[i]);
    }
    return found;
}

/* Copies a field, because its members may move. */
static bool growth_copy(struct msy_arena *arena, struct msy_arrow_field *to,
                        const struct msy_arrow_field *from)
{
    *to = *from;
    to->children = msy_arena_take(arena, from->children_count * sizeof *to);
    bool good = to->children != NULL;
    for (uint32_t i = 0; good && i < from->children_count; i++) {
        good = growth_copy(arena, &to->children[i], &from->children[i]);
    }
    return good;
}

static bool growth_take(struct msy_form *form, struct msy_arrow_field *to,
                        const struct msy_arrow_field *from, const char *name)
{
    const bool good = growth_copy(&form->arena, to, from) && msy_form_attach(form, to);
    to->name = name;
    to->required = false; /* Earlier rows have no value. */
    form->grafts += 1;
    return good;
}

bool msy_form_graft(struct msy_form *form, struct msy_arrow_field *to,
                    const struct msy_arrow_field *from, bool adds)
{
    const enum growth_shape shape = growth_of(to);
    if (to->form == MSY_ARROW_NULL && from->form != MSY_ARROW_NULL) {
        return growth_take(form, to, from, to->name);
    }
    if (shape == GROWTH_NONE || shape != growth_of(from)) {
        return true;
    }
    to->narrow |= from->narrow;
    if (shape != GROWTH_STRUCT) {
        to->children->narrow |= shape == GROWTH_MAP && from->narrow;
        return msy_form_graft(form, growth_inner(to), growth_inner(from), adds);
    }
    struct msy_arrow_field *all = NULL;
    bool good = true;
    for (uint32_t i = 0; good && i < from->children_count; i++) {
        const struct msy_arrow_field *child = &from->children[i];
        struct msy_arrow_field *own = msy_form_member(to, child->name, i);
        if (own != NULL || !adds) {
            good = own == NULL || msy_form_graft(form, own, child, adds);
            continue;
        }
        if (all == NULL) {
            all = msy_arena_take(&form->arena,
                                 (to->children_count + from->children_count) * sizeof *all);
            if (all == NULL) {
                return false;
            }
            to->children = memcpy(all, to->children, to->children_count * sizeof *all);
        }
        good = growth_take(form, &all[to->children_count++], child, child->name);
    }
    return good;
}

meshsync_status msy_form_grow_type(meshsync_type *type, const struct msy_arrow_field *kept,
                                   const struct msy_arrow_field *input, bool adds)
{
    const enum growth_shape shape = kept != NULL ? growth_of(kept) : growth_of_type(type);
    const meshsync_type text = msy_type_of(MESHSYNC_KIND_STR);
    meshsync_status status = MESHSYNC_OK;
    if (kept != NULL && kept->form == MSY_ARROW_NULL && input->form != MSY_ARROW_NULL) {
        *type = input->own;
    }
    if (shape == GROWTH_NONE || shape != growth_of(input)) {
        return status;
    }
    const struct msy_members *members = msy_members_of(type);
    meshsync_type inner = text;
    if (shape != GROWTH_STRUCT) {
        inner = growth_inner_type(*type);
        status = msy_form_grow_type(&inner, kept != NULL ? growth_inner(kept) : NULL,
                                    growth_inner(input), adds);
    }
    if (shape == GROWTH_LIST) {
        *type = inner;
        type->lists += 1;
        return status;
    }
    struct msy_members_draft draft;
    msy_members_begin(&draft, type->kind);
    for (uint32_t i = 0; i < members->count && status == MESHSYNC_OK; i++) {
        const char *name = members->items[i].name;
        const struct msy_arrow_field *given =
            shape == GROWTH_STRUCT ? msy_form_member(input, name, i) : NULL;
        meshsync_type member = shape == GROWTH_MAP && i == 1 ? inner : members->items[i].type;
        if (given != NULL) {
            status = msy_form_grow_type(&member, msy_form_member(kept, name, i), given, adds);
        }
        msy_members_add(&draft, msy_key_name(name), &member);
    }
    for (uint32_t i = 0; adds && shape == GROWTH_STRUCT && i < input->children_count; i++) {
        const struct msy_arrow_field *child = &input->children[i];
        if (msy_member_type(members, child->name) == NULL) {
            msy_members_add(&draft, msy_key_name(child->name),
                            child->form == MSY_ARROW_NULL ? &text : &child->own);
        }
    }
    return msy_members_end(&draft, status, type);
}
