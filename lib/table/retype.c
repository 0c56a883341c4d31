/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves changes of a column's type. See retype.h. */
#include "table/retype.h"

bool msy_retype_widens(const meshsync_type *from, const meshsync_type *to)
{
    meshsync_type common = *from;
    return to->kind != MESHSYNC_KIND_JSON && !msy_type_equal(from, to) &&
           msy_type_widen(&common, to) && msy_type_equal(&common, to);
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
            (cached->retyped || !msy_retype_widens(type, &field->type))) {
            other = type;
        }
    }
    field->tentative = marked && other == NULL;
    field->type = marked && other != NULL ? *other : field->type;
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
        field.type = type != NULL && msy_retype_widens(&field.type, type) ? *type : field.type;
    }
    const meshsync_type *declared = retype_find(catalog->declared, field.name);
    if (declared != NULL && ((field.tentative && retype_replaces(&field.type, declared)) ||
                             (catalog->widens && msy_retype_widens(&field.type, declared)))) {
        field.type = *declared;
        field.retyping = true;
        field.tentative = false;
    }
    field.retyped = !msy_type_equal(&field.type, &column->type);
    return field;
}
