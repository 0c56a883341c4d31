/* SPDX-License-Identifier: Apache-2.0 */
/* Turns conditions into ranges of keys. SQLite checks every condition again, so a range may hold
 * too many rows, but never too few. */
#include <ctype.h>
#include <math.h>
#include <string.h>

#include "sql/sql.h"

enum {
    PLAN_ROWS_MIN = 1000, /* Keeps a lookup cheaper than a scan, even in a small table. */
    PLAN_JOIN_ROWS = 20,  /* The matches that SQLite also assumes for an automatic index. */
    PLAN_BOUND_BYTES_MAX = MESHSYNC_PATH_BYTES_MAX / 2 - 4 /* Fits a path even if all is escaped. */
};

bool sql_is_equality(int op)
{
    return op == SQLITE_INDEX_CONSTRAINT_EQ || op == SQLITE_INDEX_CONSTRAINT_IS;
}

static bool plan_is_low(int op)
{
    return op == SQLITE_INDEX_CONSTRAINT_GT || op == SQLITE_INDEX_CONSTRAINT_GE;
}

static bool plan_is_high(int op)
{
    return op == SQLITE_INDEX_CONSTRAINT_LT || op == SQLITE_INDEX_CONSTRAINT_LE;
}

/* Returns the position of a condition that follows the stored order of a key column, or -1. */
static int plan_find(const struct sql_table *table, const struct sql_plan *plan, int column,
                     bool (*wanted)(int op))
{
    for (int i = 0; i < plan->terms_count && column < table->key_count && !table->mixed_keys; i++) {
        const struct sql_term *term = &plan->terms[i];
        if (term->column == column && wanted(term->op) &&
            (table->columns[column].class < SQL_TEXT ||
             term->collation == table->columns[column].class)) {
            return i;
        }
    }
    return -1;
}

bool sql_may_have_row_in(const char *text)
{
    while ((text = strchr(text, ')')) != NULL) {
        const char *word = sql_token(++text).start;
        if (sqlite3_strnicmp(word, "in", 2) == 0 && !isalpha((uint8_t)word[2])) {
            const char *list = sql_token(word + 2).start;
            if (list[0] != '(' || strspn(sql_token(list + 1).start, "'?:0123456789") == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Returns false if the condition cannot narrow a scan. */
static bool plan_term(struct sql_table *table, sqlite3_index_info *info, int i,
                      struct sql_term *term)
{
    const struct sqlite3_index_constraint *given = &info->aConstraint[i];
    sqlite3_value *literal = NULL;
    if (!given->usable || given->iColumn < 0 || given->iColumn >= table->count ||
        !(sql_is_equality(given->op) || plan_is_low(given->op) || plan_is_high(given->op))) {
        return false;
    }
    *term = (struct sql_term){.column = given->iColumn,
                              .op = given->op,
                              .list = sqlite3_vtab_in(info, i, -1) != 0,
                              .constant = sqlite3_vtab_rhs_value(info, i, &literal) == SQLITE_OK};
    const char *collation = sqlite3_vtab_collation(info, i);
    for (enum sql_class known = SQL_TEXT; known <= SQL_DIGITS; known++) {
        if (sqlite3_stricmp(collation, sql_classes[known].collation) == 0) {
            term->collation = known;
        }
    }
    const bool key = term->column < table->key_count && !table->mixed_keys;
    /* SQLite checks an IN that a table takes over without its conversions, and does not say which
     * equalities are parts of (a, b) IN (...). */
    term->single = term->list || (table->query->row_in && !term->constant &&
                                  term->op == SQLITE_INDEX_CONSTRAINT_EQ);
    return (term->collation != SQL_ANY || sqlite3_stricmp(collation, "NOCASE") == 0) &&
           !(term->single && table->query->cautious) &&
           (key ||
            (sql_is_equality(term->op) && (!term->list || term->column == table->space_column)));
}

static bool plan_order(const struct sql_table *table, const sqlite3_index_info *info,
                       struct sql_plan *plan, int fixed)
{
    const int first = info->nOrderBy > 0 ? info->aOrderBy[0].iColumn : -1;
    if (table->mixed_keys || table->parts_count > 1 || first < 0 ||
        first > (table->query->cautious ? 0 : fixed) || first + info->nOrderBy > table->key_count) {
        return false;
    }
    for (int i = 0; i < info->nOrderBy; i++) {
        if (info->aOrderBy[i].iColumn != first + i ||
            info->aOrderBy[i].desc != info->aOrderBy[0].desc) {
            return false;
        }
    }
    for (int i = 0; i < plan->terms_count; i++) {
        plan->terms[i].single |= plan->terms[i].column < first;
    }
    plan->descending = info->aOrderBy[0].desc != 0;
    return true;
}

static void plan_estimate(const struct sql_table *table, const struct sql_plan *plan, int fixed,
                          sqlite3_index_info *info)
{
    double read = pow(table->rows + PLAN_ROWS_MIN, 1 - (double)fixed / table->key_count);
    double share = 1;
    read = fmax(read, table->parts_count);
    read /= plan_find(table, plan, fixed, plan_is_low) >= 0 ? 4 : 1;
    read /= plan_find(table, plan, fixed, plan_is_high) >= 0 ? 4 : 1;
    for (int i = 0; i < plan->terms_count; i++) {
        const struct sql_term *term = &plan->terms[i];
        if (term->column < fixed || !sql_is_equality(term->op)) {
            continue;
        }
        if (term->column == table->space_column && term->collation == SQL_TEXT) {
            read /= table->parts_count;
        } else if (term->constant || term->list) {
            share /= 4;
        } else {
            read = fmin(read * 0.75, PLAN_JOIN_ROWS);
        }
    }
    info->estimatedCost = 10 * (1 + read);
    info->estimatedRows = (sqlite3_int64)ceil(read * share);
}

int sql_plan(struct sql_table *table, sqlite3_index_info *info)
{
    struct sql_buffer *plans = &table->query->plans;
    struct sql_plan plan = {.used = info->colUsed};
    int fixed = 0;
    for (int i = 0; i < info->nConstraint && plan.terms_count < SQL_TERMS_MAX; i++) {
        if (plan_term(table, info, i, &plan.terms[plan.terms_count])) {
            info->aConstraintUsage[i].argvIndex = ++plan.terms_count;
        }
    }
    while (plan_find(table, &plan, fixed, sql_is_equality) >= 0) {
        fixed++;
    }
    info->orderByConsumed = plan_order(table, info, &plan, fixed);
    plan_estimate(table, &plan, fixed, info);
    info->idxNum = (int)(plans->len / sizeof plan);
    return sql_alive(table->query) && sql_append(plans, &plan, sizeof plan) ? SQLITE_OK
                                                                            : SQLITE_ERROR;
}

struct sql_plan *sql_plan_at(const struct sql_query *query, size_t index)
{
    return (struct sql_plan *)(void *)query->plans.data + index;
}

void sql_plans_free(struct sql_query *query)
{
    for (size_t i = 0; i < query->plans.len / sizeof(struct sql_plan); i++) {
        struct sql_plan *plan = sql_plan_at(query, i);
        sql_index_free(&plan->by_values);
        sql_index_free(&plan->by_key);
        if (plan->picks != NULL) {
            msy_picker_fini(&plan->picks->picker);
            sqlite3_free(plan->picks);
        }
    }
    sqlite3_free(query->plans.data);
    query->plans = (struct sql_buffer){.data = NULL};
}

/* The leading columns of a key. */
struct plan_key {
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t digits[MESHSYNC_KEY_COLUMNS_MAX][16];
};

/* Sets a column, and encodes the key up to it. Leaves `bound` alone and returns false unless the
 * value has the column's type. */
static bool plan_bound(struct sql_table *table, struct plan_key *key, int place,
                       sqlite3_value *given, struct sql_path *bound)
{
    const struct sql_column *column = &table->columns[place];
    const struct sql_value value = sql_of_sqlite(given);
    meshsync_cell *cell = &key->cells[place];
    meshsync_bytes packed = value.bytes;
    char room[REAL_TEXT_BYTES];
    bool good = column->class >= SQL_TEXT    ? value.type == SQLITE_TEXT
                : column->class == SQL_BLOB  ? value.type == SQLITE_BLOB
                : value.type == SQLITE_FLOAT ? fabs(value.real) < (double)VALUES_EXACT_MAX
                                             : value.type == SQLITE_INTEGER;
    if (column->class == SQL_TEXT || column->class == SQL_BLOB) {
        *cell = (meshsync_cell){.type = column->type, .bytes = value.bytes};
    } else if (value.type == SQLITE_INTEGER) {
        *cell = meshsync_cell_int(NULL, value.integer);
    } else {
        good = good && meshsync_cell_parse(sql_text(&value, room), &column->type,
                                           key->digits[place], cell, NULL) == MESHSYNC_OK;
    }
    if (!good ||
        (table->typed_key && meshsync_table_key_pack(table->handle, key->cells, (size_t)place + 1,
                                                     &packed, NULL) != MESHSYNC_OK) ||
        packed.len == 0 || packed.len > PLAN_BOUND_BYTES_MAX) {
        return false;
    }
    memcpy(bound->data, packed.data, packed.len);
    bound->len = packed.len;
    return true;
}

void sql_plan_range(struct sql_table *table, const struct sql_plan *plan, sqlite3_value **values,
                    struct sql_range *range)
{
    struct plan_key key;
    int fixed = 0;
    int at = 0;
    range->low.len = 0;
    while ((at = plan_find(table, plan, fixed, sql_is_equality)) >= 0 &&
           plan_bound(table, &key, fixed, values[at], &range->low)) {
        fixed++;
    }
    range->equalities = fixed;
    range->high.len = range->low.len;
    memcpy(range->high.data, range->low.data, range->low.len);
    if ((at = plan_find(table, plan, fixed, plan_is_low)) >= 0) {
        (void)plan_bound(table, &key, fixed, values[at], &range->low);
    }
    if ((at = plan_find(table, plan, fixed, plan_is_high)) >= 0) {
        (void)plan_bound(table, &key, fixed, values[at], &range->high);
    }
    if (range->high.len > 0) { /* No further column of a typed key starts with 0xff. */
        range->high.data[range->high.len++] = table->typed_key ? 0xff : 0;
    }
}
