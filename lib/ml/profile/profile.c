/* SPDX-License-Identifier: Apache-2.0 */
/* Creates profiles, and adds rows and other profiles to them. Each update first allocates all that
 * it needs, so that a failure changes nothing. */
#include "ml/profile/profile.h"

#include <stdlib.h>

/* The columns share 32 MiB of sampled values, which leaves each enough for the usual threshold. */
enum { PROFILE_SAMPLE_VALUES_MAX = 1 << 22, PROFILE_SAMPLE_SHARES_MIN = 16 };

static size_t profile_sample_most(const meshsync_profile *profile)
{
    return profile->columns_count > PROFILE_SAMPLE_SHARES_MIN
               ? PROFILE_SAMPLE_VALUES_MAX / profile->columns_count
               : PROFILE_SAMPLE_VALUES_MAX / PROFILE_SAMPLE_SHARES_MIN;
}

meshsync_status msy_profile_null(const char *function, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_INVALID, "%s() was given NULL for a required argument",
                    function);
}

static meshsync_status profile_too_wide(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_LIMIT,
                    "a profile has at most %d columns; select fewer columns",
                    MESHSYNC_PROFILE_COLUMNS_MAX);
}

static meshsync_status profile_too_long(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_LIMIT,
                    "a profile counts at most 2^53 rows; merge each profile only once");
}

static int profile_compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void profile_names_clear(struct msy_profile_names *set)
{
    while (set->count > 0) {
        free(set->items[--set->count]);
    }
    free(set->items);
    set->items = NULL;
}

meshsync_status msy_profile_names_set(struct msy_profile_names *set, const char *const *names,
                                      size_t count, meshsync_error *error)
{
    if (count == 0 || count > MESHSYNC_PROFILE_COLUMNS_MAX) {
        return count == 0 ? MESHSYNC_OK : profile_too_wide(error);
    }
    if ((set->items = calloc(count, sizeof *set->items)) == NULL) {
        return msy_ml_no_memory(error);
    }
    set->count = count;
    for (size_t i = 0; i < count; i++) {
        const bool given = names != NULL && names[i] != NULL;
        if (!given || (set->items[i] = strdup(names[i])) == NULL) {
            profile_names_clear(set);
            return given ? msy_ml_no_memory(error)
                         : msy_fail(error, MESHSYNC_E_INVALID,
                                    "options.embeddings or options.columns lacks name %zu", i);
        }
    }
    qsort(set->items, count, sizeof *set->items, profile_compare_names);
    return MESHSYNC_OK;
}

bool msy_profile_names_have(const struct msy_profile_names *set, const char *name)
{
    return set->count > 0 &&
           bsearch(&name, set->items, set->count, sizeof name, profile_compare_names) != NULL;
}

static meshsync_status profile_select(meshsync_profile *profile,
                                      const meshsync_profile_options *options,
                                      meshsync_error *error)
{
    const meshsync_status status =
        msy_profile_names_set(&profile->selected, options->columns, options->columns_count, error);
    return status != MESHSYNC_OK ? status
                                 : msy_profile_names_set(&profile->embeddings, options->embeddings,
                                                         options->embeddings_count, error);
}

meshsync_status meshsync_profile_new(const meshsync_profile_options *options,
                                     meshsync_profile **profile, meshsync_error *error)
{
    meshsync_profile_options given = {0};
    if (profile == NULL) {
        return msy_profile_null(__func__, error);
    }
    *profile = NULL;
    meshsync_status status =
        options == NULL ? MESHSYNC_OK
                        : msy_check_read_sized(options, &given, sizeof given, "options", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_profile *made = calloc(1, sizeof *made);
    if (made == NULL) {
        return msy_ml_no_memory(error);
    }
    if ((status = profile_select(made, &given, error)) != MESHSYNC_OK) {
        meshsync_profile_free(made);
        return status;
    }
    *profile = made;
    return MESHSYNC_OK;
}

void msy_profile_remove(meshsync_profile *profile, size_t index)
{
    struct msy_profile_column *column = &profile->columns[index];
    for (int32_t type = 0; type < MSY_PROFILE_TYPES; type++) {
        msy_summary_free(column->summaries[type]);
    }
    msy_sample_clear(&column->embedding.sample);
    free(column->name);
    memmove(column, column + 1, (--profile->columns_count - index) * sizeof *column);
}

static void profile_truncate(meshsync_profile *profile, size_t count)
{
    while (profile->columns_count > count) {
        msy_profile_remove(profile, profile->columns_count - 1);
    }
}

void meshsync_profile_free(meshsync_profile *profile)
{
    if (profile == NULL) {
        return;
    }
    profile_truncate(profile, 0);
    profile_names_clear(&profile->selected);
    profile_names_clear(&profile->embeddings);
    profile_names_clear(&profile->keys);
    free(profile->vector);
    free(profile->columns);
    free(profile->places);
    free(profile);
}

/* ---- Columns ---- */

struct msy_profile_column *msy_profile_find(const meshsync_profile *profile, const char *name,
                                            size_t hint)
{
    for (size_t i = 0; i < profile->columns_count; i++, hint++) {
        hint = hint < profile->columns_count ? hint : 0;
        if (strcmp(profile->columns[hint].name, name) == 0) {
            return &profile->columns[hint];
        }
    }
    return NULL;
}

meshsync_status msy_profile_ensure(meshsync_profile *profile, const char *name, int32_t *index,
                                   meshsync_error *error)
{
    const bool embedding = msy_profile_names_have(&profile->embeddings, name);
    if (profile->selected.count > 0 && !embedding &&
        !msy_profile_names_have(&profile->selected, name)) {
        *index = -1;
        return MESHSYNC_OK;
    }
    const struct msy_profile_column *found = msy_profile_find(profile, name, (size_t)*index);
    if (found != NULL) {
        *index = (int32_t)(found - profile->columns);
        return MESHSYNC_OK;
    }
    if (profile->columns_count == MESHSYNC_PROFILE_COLUMNS_MAX) {
        return profile_too_wide(error);
    }
    if (strlen(name) > MESHSYNC_COLUMN_NAME_BYTES_MAX || !msy_utf8_valid(msy_key_name(name))) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a column's name must be at most %d bytes of UTF-8",
                        MESHSYNC_COLUMN_NAME_BYTES_MAX);
    }
    char *copy = strdup(name);
    if (copy == NULL ||
        msy_ml_reserve(&profile->columns, &profile->columns_capacity, profile->columns_count + 1,
                       sizeof *profile->columns, error) != MESHSYNC_OK) {
        free(copy);
        return msy_ml_no_memory(error);
    }
    *index = (int32_t)profile->columns_count;
    profile->columns[profile->columns_count++] =
        (struct msy_profile_column){.name = copy, .embedding.wanted = embedding};
    return MESHSYNC_OK;
}

uint64_t msy_profile_count(const struct msy_profile_column *column, int32_t type)
{
    return column == NULL || column->summaries[type] == NULL ? 0 : column->summaries[type]->count;
}

uint64_t msy_profile_values(const struct msy_profile_column *column)
{
    uint64_t values = 0;
    for (int32_t type = 0; type < MSY_PROFILE_TYPES; type++) {
        values += msy_profile_count(column, type);
    }
    return values;
}

int32_t msy_profile_commonest_type(const struct msy_profile_column *column)
{
    int32_t best = MESHSYNC_PROFILE_NULL;
    for (int32_t type = 0; type < MSY_PROFILE_TYPES; type++) {
        best = msy_profile_count(column, type) > msy_profile_count(column, best) ? type : best;
    }
    return best;
}

/* ---- Rows ---- */

static meshsync_status profile_place(meshsync_profile *profile, const meshsync_cell *cells,
                                     size_t count, meshsync_error *error)
{
    meshsync_status status = msy_ml_reserve(&profile->places, &profile->places_capacity, count,
                                            sizeof *profile->places, error);
    int32_t at = -1;
    profile->placements++;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        at++;
        status = msy_profile_ensure(profile, cells[i].name, &at, error);
        profile->places[i].column = at;
        if (status == MESHSYNC_OK && at >= 0) {
            if (profile->columns[at].placed == profile->placements) {
                return msy_fail(error, MESHSYNC_E_INVALID, "the row has column \"%s\" twice",
                                cells[i].name);
            }
            profile->columns[at].placed = profile->placements;
        }
    }
    return status;
}

/* A column is sampled as an embedding if it was named, or while all its values are vectors. */
static bool profile_is_embedding(const struct msy_profile_column *column, int32_t type)
{
    return column->embedding.wanted ||
           (type == MESHSYNC_PROFILE_OTHER &&
            msy_embedding_covers(&column->embedding, msy_profile_count(column, type)));
}

/* Allocates the memory that a value needs. Returns false if there is none. */
static bool profile_reserve(meshsync_profile *profile, struct msy_profile_place place)
{
    struct msy_profile_column *column = &profile->columns[place.column];
    if (profile->vector == NULL && profile_is_embedding(column, place.type) &&
        (profile->vector = calloc(MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX, sizeof(double))) == NULL) {
        return false;
    }
    return msy_summary_reserve(&column->summaries[place.type], place.type, 1);
}

meshsync_status msy_profile_add(meshsync_profile *profile, const meshsync_cell *cells, size_t count,
                                bool same_names, meshsync_error *error)
{
    const size_t before = profile->columns_count;
    if (profile->rows == MSY_PROFILE_ROWS_MAX) {
        return profile_too_long(error);
    }
    meshsync_status status = same_names ? MESHSYNC_OK : profile_place(profile, cells, count, error);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_profile_place *place = &profile->places[i];
        place->type = place->column < 0 ? MESHSYNC_PROFILE_NULL : msy_summary_type(&cells[i]);
        if (place->type != MESHSYNC_PROFILE_NULL && !profile_reserve(profile, *place)) {
            status = msy_ml_no_memory(error);
        }
    }
    if (status != MESHSYNC_OK) {
        profile_truncate(profile, before);
        return status;
    }
    const size_t most = profile_sample_most(profile);
    for (size_t i = 0; i < count; i++) {
        const struct msy_profile_place place = profile->places[i];
        if (place.column >= 0) {
            profile->columns[place.column].cells++;
        }
        if (place.type != MESHSYNC_PROFILE_NULL) {
            struct msy_profile_column *column = &profile->columns[place.column];
            if (profile_is_embedding(column, place.type)) {
                msy_embedding_add(&column->embedding, &cells[i], profile->vector);
            }
            msy_summary_add(column->summaries[place.type], &cells[i], most);
        }
    }
    profile->rows++;
    return MESHSYNC_OK;
}

/* Checks the parts of a cell that a profile reads. */
static bool profile_cell_valid(const meshsync_cell *cell)
{
    const int32_t kind = cell->type.kind;
    if (cell->name == NULL || !msy_kind_is_known(kind)) {
        return false;
    }
    switch (cell->type.lists == 0 && cell->type.dims_count == 0 ? kind : MESHSYNC_KIND_NULL) {
    case MESHSYNC_KIND_BOOL: return cell->integer == 0 || cell->integer == 1;
    case MESHSYNC_KIND_STR:
        return cell->bytes.len == 0 || (cell->bytes.data != NULL && msy_utf8_valid(cell->bytes));
    case MESHSYNC_KIND_DECIMAL:
        return cell->bytes.data != NULL && cell->bytes.len == 16 && cell->type.scale <= 38;
    default: return true;
    }
}

meshsync_status meshsync_profile_add_row(meshsync_profile *profile, const meshsync_cell *cells,
                                         size_t cells_count, meshsync_error *error)
{
    if (profile == NULL || (cells == NULL && cells_count > 0)) {
        return msy_profile_null(__func__, error);
    }
    for (size_t i = 0; i < cells_count; i++) {
        if (!profile_cell_valid(&cells[i])) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "cell %zu needs a name and a valid value of its type", i);
        }
    }
    return msy_profile_add(profile, cells, cells_count, false, error);
}

/* ---- Merging ---- */

static meshsync_status profile_prepare_merge(meshsync_profile *profile,
                                             const meshsync_profile *other, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < other->columns_count && status == MESHSYNC_OK; i++) {
        const struct msy_profile_column *from = &other->columns[i];
        int32_t at = (int32_t)i;
        status = msy_profile_ensure(profile, from->name, &at, error);
        for (int32_t type = 0; type < MSY_PROFILE_TYPES && status == MESHSYNC_OK && at >= 0;
             type++) {
            if (msy_profile_count(from, type) > 0 &&
                !msy_summary_reserve(&profile->columns[at].summaries[type], type,
                                     from->summaries[type]->histogram.used)) {
                status = msy_ml_no_memory(error);
            }
        }
    }
    if (status == MESHSYNC_OK && profile->keys.count == 0 && profile->selected.count == 0) {
        status = msy_profile_names_set(&profile->keys, (const char *const *)other->keys.items,
                                       other->keys.count, error);
    }
    return status;
}

meshsync_status meshsync_profile_merge(meshsync_profile *profile, const meshsync_profile *other,
                                       meshsync_error *error)
{
    if (profile == NULL || other == NULL) {
        return msy_profile_null(__func__, error);
    }
    if (profile == other) {
        return msy_fail(error, MESHSYNC_E_INVALID, "a profile cannot be merged into itself");
    }
    if (other->rows > MSY_PROFILE_ROWS_MAX - profile->rows) {
        return profile_too_long(error);
    }
    const size_t before = profile->columns_count;
    const meshsync_status status = profile_prepare_merge(profile, other, error);
    if (status != MESHSYNC_OK) {
        profile_truncate(profile, before);
        return status;
    }
    for (size_t i = 0; i < other->columns_count; i++) {
        const struct msy_profile_column *from = &other->columns[i];
        struct msy_profile_column *column = msy_profile_find(profile, from->name, i);
        if (column == NULL) {
            continue;
        }
        column->cells += from->cells;
        column->key_cells += profile->selected.count == 0 ? from->key_cells : 0;
        msy_embedding_merge(&column->embedding, &from->embedding);
        for (int32_t type = 0; type < MSY_PROFILE_TYPES; type++) {
            if (msy_profile_count(from, type) > 0) {
                msy_summary_merge(column->summaries[type], from->summaries[type],
                                  profile_sample_most(profile));
            }
        }
    }
    profile->keyed = profile->keyed || other->keyed;
    profile->declared = profile->declared || other->declared;
    profile->rows += other->rows;
    return MESHSYNC_OK;
}
