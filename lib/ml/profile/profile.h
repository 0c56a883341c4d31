/* SPDX-License-Identifier: Apache-2.0 */
/* The structure of a profile. A column has one summary for each type among its values, so that rows
 * without a schema merge in any order. */
#ifndef MSY_ML_PROFILE_PROFILE_H
#define MSY_ML_PROFILE_PROFILE_H

#include "ml/profile/embedding.h"

/* Maximum number of rows in a profile, up to which counts are exact as doubles. */
#define MSY_PROFILE_ROWS_MAX (UINT64_C(1) << 53)

enum { MSY_PROFILE_TYPES = MESHSYNC_PROFILE_OTHER + 1 };

struct msy_profile_column {
    char *name;      /* Owned. */
    uint64_t cells;  /* Number of rows that had the column, even if it was null. */
    uint64_t placed; /* The last placement that included the column. */
    struct msy_summary *summaries[MSY_PROFILE_TYPES]; /* Owned. Each may be NULL or empty. */
    uint64_t key_cells; /* Equals the number of rows if every cell repeated its row's key. */
    struct msy_embedding embedding;
};

/* Where a cell of the current row goes. */
struct msy_profile_place {
    int32_t column; /* -1 if the cell is not selected. */
    int32_t type;
};

/* A sorted set of owned names. */
struct msy_profile_names {
    char **items;
    size_t count;
};

struct meshsync_profile {
    uint64_t rows;
    struct msy_profile_column *columns;
    size_t columns_count;
    size_t columns_capacity;
    struct msy_profile_names selected;
    struct msy_profile_names embeddings;
    struct msy_profile_names keys; /* The columns of a typed key, which the profile omits. */
    double *vector;                /* Owned. Scratch memory for embeddings. */
    bool keyed;                    /* The rows had keys. */
    bool declared;                 /* Their table had declared columns. */
    struct msy_profile_place *places;
    size_t places_capacity;
    uint64_t placements;
};

/* Copies names into an empty set, which stays empty on failure. */
meshsync_status msy_profile_names_set(struct msy_profile_names *set, const char *const *names,
                                      size_t count, meshsync_error *error);
bool msy_profile_names_have(const struct msy_profile_names *set, const char *name);

/* Returns NULL if there is no such column. The search starts at the index `hint`. */
struct msy_profile_column *msy_profile_find(const meshsync_profile *profile, const char *name,
                                            size_t hint);
/* Finds or adds a column. *index is a hint on input, and becomes -1 if the name is not selected. */
meshsync_status msy_profile_ensure(meshsync_profile *profile, const char *name, int32_t *index,
                                   meshsync_error *error);
void msy_profile_remove(meshsync_profile *profile, size_t index);
/* Adds well-formed cells. `same_names` says that they have the names of the previous row. */
meshsync_status msy_profile_add(meshsync_profile *profile, const meshsync_cell *cells, size_t count,
                                bool same_names, meshsync_error *error);
/* Fails with MESHSYNC_E_INVALID for a NULL argument of a public function. */
meshsync_status msy_profile_null(const char *function, meshsync_error *error);

/* In these functions, `column` may be NULL. */
uint64_t msy_profile_count(const struct msy_profile_column *column, int32_t type);
uint64_t msy_profile_values(const struct msy_profile_column *column);
int32_t msy_profile_commonest_type(const struct msy_profile_column *column);

#endif
