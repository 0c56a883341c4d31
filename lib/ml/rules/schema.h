/* SPDX-License-Identifier: Apache-2.0 */
/* A compiled JSON Schema. One thread at a time may use it, because checks update its caches. */
#ifndef MSY_ML_RULES_SCHEMA_H
#define MSY_ML_RULES_SCHEMA_H

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "ml/rules/datum.h"

enum { MSY_JSON_TYPES = 7 };
extern const char *const msy_ruleset_type_names[MSY_JSON_TYPES];

/* minimum, exclusiveMinimum, maximum and exclusiveMaximum, in this order. */
enum { MSY_RULESET_BOUNDS = 4 };
extern const char *const msy_ruleset_bound_names[MSY_RULESET_BOUNDS];

/* Codes and categories repeat, so each pattern remembers this many short strings that matched. */
enum { MSY_RULESET_MATCHES = 256 };

struct msy_member_rule {
    const char *name;
    struct msy_value_rule *rule; /* May be NULL. */
    size_t place;                /* Where the last row had this column. */
    bool required;
    const char *column; /* If the set has `renames`: the current name, or NULL after a drop. */
};

struct msy_rule_list {
    struct msy_value_rule **rules; /* A NULL item allows everything. */
    size_t count;
};

/* The keywords whose schemas apply to the same value. $ref and the last four have one schema. */
enum msy_applicator {
    MSY_APPLY_REF,
    MSY_APPLY_ALL_OF,
    MSY_APPLY_ANY_OF,
    MSY_APPLY_ONE_OF,
    MSY_APPLY_THEN,
    MSY_APPLY_ELSE,
    MSY_APPLY_IF,
    MSY_APPLY_NOT,
    MSY_APPLICATORS
};

enum msy_string_format { MSY_FORMAT_OTHER, MSY_FORMAT_DATE, MSY_FORMAT_TIME, MSY_FORMAT_DECIMAL };

struct msy_value_rule {
    uint32_t types;      /* Mask of enum msy_json_type. */
    uint32_t bounds_set; /* Bit i is set if bounds[i] applies. */
    struct msy_datum bounds[MSY_RULESET_BOUNDS];
    double above,
        below; /* A number of an allowed type strictly between them needs no other check. */
    uint64_t length_min, length_max;
    uint64_t items_min, items_max;
    struct msy_datum *choices; /* Sorted. NULL if there is no enum. */
    size_t choices_count;
    struct msy_datum constant; /* Its type is 0 if there is no const. */
    pcre2_code *pattern;
    const char *pattern_text;
    uint64_t *matches;
    struct msy_member_rule *members;
    size_t members_count, members_cap;
    struct msy_value_rule *items;
    struct msy_rule_list applied[MSY_APPLICATORS];
    struct msy_rule_list prefix;    /* From prefixItems. */
    struct msy_rule_list patterned; /* Pairs of a rule for a name and a rule for its value. */
    struct msy_value_rule *additional, *names;
    uint64_t members_min, members_max;
    struct msy_datum multiple; /* Its type is 0 if there is no multipleOf. */
    struct msy_moment moments[MSY_RULESET_BOUNDS];
    const json_t *moment_texts[MSY_RULESET_BOUNDS]; /* NULL for a bound that is not set. */
    const char *format_name;                        /* NULL unless the format is checked. */
    struct msy_value_rule *format_pattern;
    enum msy_string_format format;
    uint32_t height; /* Of the tree of `applied`, or 0 until it is known. */
    bool combines, has_moments, unique, finite;
    bool constrains;               /* It has a keyword that is no annotation. */
    bool names_null, names_finite; /* It does, or one of its alternatives. */
    const json_t *source;
    struct msy_value_rule *next; /* Links all rules of the set, for freeing them. */
};

struct msy_ruleset {
    json_t *json; /* Owns the names and strings. */
    struct msy_value_rule *root, *all;
    pcre2_match_data *match;
    pcre2_match_context *limits;
    uint8_t (*devices)[MESHSYNC_NODE_ID_BYTES]; /* From x-prefer, the best first. */
    size_t devices_count;
    const char *column;  /* From x-prefer, or NULL. */
    const char *unknown; /* A keyword of a model that is not checked, or NULL. */
    bool legacy;         /* Dialect 1, which release 0.3 stored. */
    bool model;          /* It describes an object with a title, as generators do. */
    const meshsync_column_name *renames; /* Borrowed. NULL if no column was renamed or dropped. */
    size_t renames_count;
    bool nan_is_number;
    bool ambiguous; /* Dialect 1 would give its keywords another meaning. */
};

enum msy_ruleset_mode {
    MSY_RULESET_STORED,     /* Ignore unusable parts, and fail only for lack of memory. */
    MSY_RULESET_LEGACY,     /* Accept only dialect 1. */
    MSY_RULESET_LEGACY_MAP, /* Likewise, with the limits of MSY_RULESET_MAP. */
    MSY_RULESET_REGISTER,
    MSY_RULESET_MAP
};
/* Sets *set to NULL if the schema is empty or was ignored as a whole. Without "x-dialect", a
 * stored schema has dialect 1, and a new one has dialect 2. */
meshsync_status msy_ruleset_new(meshsync_bytes text, enum msy_ruleset_mode mode,
                                struct msy_ruleset **set, meshsync_error *error);
/* Accepts NULL. */
void msy_ruleset_free(struct msy_ruleset *set);
/* Returns E_REFUSED if a table has columns, and the rules name one that it lacks. */
meshsync_status msy_rules_check_columns(meshsync_space *space, const char *collection,
                                        const char *json, meshsync_error *error);

#endif
