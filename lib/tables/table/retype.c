/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves changes of a column's type. See retype.h. */
#include "table/retype.h"

#include "table/type_members.h"

static bool retype_grows(const meshsync_type *from, const meshsync_type *to)
{
    const bool named = msy_kind_has_members(to->kind); /* The members may have any order. */
    meshsync_type common = named ? *to : *from;
    return to->kind != MESHSYNC_KIND_JSON && !msy_type_equal(from, to) &&
           msy_type_widen(&common, named ? from : to) && msy_type_equal(&common, to);
}

bool msy_retype_widens(const meshsync_type *from, const meshsync_type *to)
{
    const meshsync_type text = msy_retype_text(from, to, false);
    return retype_grows(&text, to) || (msy_type_equal(&text, to) && !msy_type_equal(from, to));
}

/* An exact table stores a nested null type as text. Gives such parts the types that `to` has. */
static meshsync_type retype_fill(const meshsync_type *from, const meshsync_type *to)
{
    const struct msy_members *own = msy_members_of(from), *more = msy_members_of(to);
    meshsync_type filled = *from;
    struct msy_members_draft draft;
    if (own == NULL || more == NULL || from->kind != to->kind || from->lists != to->lists) {
        return from->kind == MESHSYNC_KIND_STR && from->lists <= to->lists ? *to : *from;
    }
    msy_members_begin(&draft, from->kind);
    for (uint32_t i = 0; i < own->count; i++) {
        const meshsync_column *member = &own->items[i];
        const meshsync_type *other = msy_member_type(more, member->name);
        const meshsync_type type = other != NULL ? retype_fill(&member->type, other) : member->type;
        msy_members_add(&draft, msy_key_name(member->name), &type);
    }
    return msy_members_end(&draft, MESHSYNC_OK, &filled) == MESHSYNC_OK ? filled : *from;
}

/* Returns what a widening to `to` makes of a type. */
static meshsync_type retype_apply(const struct msy_catalog *catalog, meshsync_type type,
                                  const meshsync_type *to)
{
    if (msy_type_has_items(&type) && !msy_type_equal(&type, to) && catalog->has_form) {
        type = retype_fill(&type, to);
    }
    return retype_grows(&type, to) ? *to : type;
}

/* Returns the type of a name in a layout, or NULL. The layout may be NULL. */
static const meshsync_type *retype_find(const struct msy_layout *layout, const char *name)
{
    const uint32_t at =
        layout != NULL ? msy_layout_find(layout, msy_key_name(name)) : MSY_NAME_ABSENT;
    return at != MSY_NAME_ABSENT ? &layout->columns[at].type : NULL;
}

/* Empty lists are stored, so only a list can replace their type. */
static bool retype_replaces(const meshsync_type *tentative, const meshsync_type *type)
{
    return !msy_type_equal(tentative, type) && (tentative->lists == 0 || type->lists > 0);
}

/* A tentative type yields to any other, unless a value has confirmed it. */
static void retype_resolve_tentative(const struct msy_catalog *catalog, struct msy_field *field)
{
    const meshsync_type *other = NULL;
    bool marked = false;
    for (uint32_t i = 0; i < catalog->layouts.count; i++) {
        const struct msy_cached_layout *cached = catalog->layouts.items[i];
        const meshsync_type *type = retype_find(cached->layout, field->name);
        if (type == NULL || cached->listed != catalog->builds) {
            continue;
        }
        const bool same = msy_type_equal(type, &field->type);
        if (same && cached->retyped) {
            return;
        }
        marked = marked || (same && cached->untyped && type->kind != MESHSYNC_KIND_STR);
        /* Only a declaration narrows it, because a third node may have written floats. */
        if (cached->rank < MSY_RANK_UNDONE && retype_replaces(&field->type, type) &&
            (cached->retyped || !retype_grows(type, &field->type))) {
            other = type;
        }
    }
    field->tentative = marked && other == NULL;
    field->type = marked && other != NULL ? *other : field->type;
}

/* Applies the recorded widenings to text. They come last, because no other leads back. */
static meshsync_type retype_apply_text(const struct msy_catalog *catalog, const char *name,
                                       meshsync_type type)
{
    for (uint32_t i = 0; catalog->has_marks && i < catalog->layouts.count; i++) {
        const struct msy_cached_layout *cached = catalog->layouts.items[i];
        const bool applies = cached->listed == catalog->builds && cached->text;
        const meshsync_type *text = applies ? retype_find(cached->layout, name) : NULL;
        type = text != NULL ? msy_retype_text(&type, text, false) : type;
    }
    return type;
}

bool msy_retype_replaced(const struct msy_catalog *catalog, const struct msy_field *slot,
                         const meshsync_type *type)
{
    const meshsync_type text = retype_apply_text(catalog, slot->name, *type);
    return slot->retyped &&
           (msy_type_equal(&text, &slot->type) || retype_grows(&text, &slot->type));
}

struct msy_field msy_retype_resolve(const struct msy_catalog *catalog,
                                    const meshsync_column *column, bool settled)
{
    struct msy_field field = {.name = column->name, .type = column->type};
    if (catalog->has_marks && !settled) {
        retype_resolve_tentative(catalog, &field);
    }
    for (uint32_t i = 0; catalog->has_marks && i < catalog->layouts.count; i++) {
        const struct msy_cached_layout *cached = catalog->layouts.items[i];
        const bool applies = cached->listed == catalog->builds && cached->retyped;
        const meshsync_type *type = applies ? retype_find(cached->layout, field.name) : NULL;
        field.type = type != NULL ? retype_apply(catalog, field.type, type) : field.type;
    }
    const meshsync_type numbers = field.type;
    field.type = retype_apply_text(catalog, field.name, field.type);
    field.text = !msy_type_equal(&field.type, &numbers);
    const meshsync_type *declared = retype_find(catalog->declared, field.name);
    meshsync_type wide = field.type;
    if (declared != NULL && catalog->widens) {
        wide = retype_apply(catalog, msy_retype_text(&wide, declared, false), declared);
        wide = retype_apply_text(catalog, field.name, wide);
    }
    if (declared != NULL &&
        ((field.tentative && retype_replaces(&field.type, declared)) ||
         (msy_type_equal(&wide, declared) && !msy_type_equal(&wide, &field.type)))) {
        const meshsync_type text = msy_retype_text(&field.type, declared, true);
        if (catalog->widens && !field.tentative && !msy_type_equal(&text, &field.type)) {
            field.new_text = text;
            field.text = true;
        }
        field.type = *declared;
        field.retyping = true;
        field.tentative = false;
    }
    field.retyped = !msy_type_equal(&field.type, &column->type);
    return field;
}
