/* SPDX-License-Identifier: Apache-2.0 */
/* The 'content want' command, which edits and lists this node's rules for files. */
#include "files/want.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/byte_size.h"
#include "commands.h"
#include "files/copies.h"
#include "lookup.h"
#include "values/values.h"

static const char *const want_names[] = {
    [MESHSYNC_WANT_ALL] = "all", [MESHSYNC_WANT_ASK] = "ask", [MESHSYNC_WANT_NONE] = "none"};

struct want_list {
    meshsync_content_rule rules[MESHSYNC_CONTENT_RULES_MAX + 1];
    uint32_t count;
};

static int want_read_size(struct cli_context *ctx, enum cli_option option, uint64_t *bytes)
{
    const char *text = cli_text(&ctx->args, option);
    return text == NULL || (msy_byte_size_parse(text, bytes) && *bytes > 0)
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "--%s takes a positive size such as 100MB, not '%s'",
                           cli_option_name(option), text);
}

static bool want_copy(char *to, size_t size, const char *text)
{
    return text == NULL || (text[0] != '\0' && (size_t)snprintf(to, size, "%s", text) < size);
}

/* Parses the options and the arguments after SPACE. */
static int want_parse(struct cli_context *ctx, int argc, char **argv, meshsync_content_rule *rule)
{
    const bool deletes = cli_given(&ctx->args, CLI_OPT_DELETE);
    const char *until = cli_text(&ctx->args, CLI_OPT_UNTIL);
    const char *word = deletes ? "all" : argc > 0 ? argv[--argc] : "";
    uint64_t peers = 0;
    while (rule->want <= MESHSYNC_WANT_NONE && strcmp(word, want_names[rule->want]) != 0) {
        rule->want++;
    }
    if (rule->want > MESHSYNC_WANT_NONE) {
        return cli_usage(ctx, "the last argument must be all, ask or none");
    }
    if (argc > 1) {
        return cli_usage(ctx, "--delete takes no all, ask or none: omit '%s'", argv[1]);
    }
    if (!want_copy(rule->collection, sizeof rule->collection, argc > 0 ? argv[0] : NULL)) {
        return cli_usage(ctx, "COLLECTION must have 1 to %d bytes", MESHSYNC_NAME_BYTES_MAX);
    }
    if (!want_copy(rule->pattern, sizeof rule->pattern, cli_text(&ctx->args, CLI_OPT_MATCH))) {
        return cli_usage(ctx, "--match takes 1 to %d bytes", MESHSYNC_CONTENT_PATTERN_BYTES_MAX);
    }
    if (until != NULL && (!parse_u64(until, UINT32_MAX, &peers) || peers == 0)) {
        return cli_usage(ctx, "--until takes a number of peers, not '%s'", until);
    }
    if (until != NULL && rule->want == MESHSYNC_WANT_ALL) {
        return cli_usage(ctx, "--until applies only to the rules ask and none");
    }
    rule->until = (uint32_t)peers;
    const int code = want_read_size(ctx, CLI_OPT_MIN_SIZE, &rule->bytes_min);
    return code == CLI_EXIT_DONE ? want_read_size(ctx, CLI_OPT_MAX_SIZE, &rule->bytes_max) : code;
}

static bool want_same_files(const meshsync_content_rule *a, const meshsync_content_rule *b)
{
    return strcmp(a->collection, b->collection) == 0 && strcmp(a->pattern, b->pattern) == 0 &&
           a->bytes_min == b->bytes_min && a->bytes_max == b->bytes_max;
}

static const char *want_skip_root(const char *pattern)
{
    return pattern + (strncmp(pattern, "./", 2) == 0 ? 2 : pattern[0] == '/');
}

static bool want_is_anchored(const char *pattern)
{
    const char *slash = strchr(pattern, '/');
    return slash != NULL && slash[1] != '\0';
}

/* Compares patterns as if the narrower one were a key. */
static bool want_pattern_covers(const char *wide, const char *narrow)
{
    char glob[MESHSYNC_CONTENT_PATTERN_BYTES_MAX + 2];
    const int flags = FNM_LEADING_DIR | (strstr(wide, "**") != NULL ? 0 : FNM_PATHNAME);
    (void)snprintf(glob, sizeof glob, "%s%s", want_skip_root(wide),
                   wide[strlen(wide) - 1] == '/' ? "*" : "");
    if (want_is_anchored(wide)) {
        return want_is_anchored(narrow) && fnmatch(glob, want_skip_root(narrow), flags) == 0;
    }
    for (; fnmatch(glob, narrow, flags) != 0; narrow++) {
        narrow = strchr(narrow, '/');
        if (narrow == NULL) {
            return false;
        }
    }
    return true;
}

/* Returns true if `narrow` would never apply after `wide`. */
static bool want_covers(const meshsync_content_rule *wide, const meshsync_content_rule *narrow)
{
    return (wide->collection[0] == '\0' || strcmp(wide->collection, narrow->collection) == 0) &&
           (wide->pattern[0] == '\0' || strcmp(wide->pattern, narrow->pattern) == 0 ||
            want_pattern_covers(wide->pattern, narrow->pattern)) &&
           wide->bytes_min <= narrow->bytes_min &&
           (wide->bytes_max == 0 ||
            (narrow->bytes_max != 0 && narrow->bytes_max <= wide->bytes_max));
}

static int want_edit(struct cli_context *ctx, struct want_list *list,
                     const meshsync_content_rule *rule)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_content_rule *rules = list->rules;
    uint32_t at = 0;
    while (at < list->count && !want_same_files(&rules[at], rule)) {
        at++;
    }
    if (cli_given(&ctx->args, CLI_OPT_DELETE)) {
        if (at == list->count) {
            return cli_fail(
                ctx, MESHSYNC_E_NOT_FOUND,
                "there is no such rule to --delete; 'meshnode content want SPACE' lists the rules");
        }
        memmove(&rules[at], &rules[at + 1], (--list->count - at) * sizeof *rule);
    } else {
        if (at == list->count) {
            at = 0;
            while (at < list->count && !want_covers(&rules[at], rule)) {
                at++;
            }
            memmove(&rules[at + 1], &rules[at], (list->count++ - at) * sizeof *rule);
        }
        rules[at] = *rule;
        if (meshsync_collection_find(ctx->space, rule->collection, &info, NULL) ==
            MESHSYNC_E_NOT_FOUND) {
            cli_warn(ctx, "there is no collection '%s' here yet", rule->collection);
        }
    }
    const meshsync_status status =
        meshsync_content_set_rules(ctx->space, rules, list->count, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static void want_print_rule(struct io *io, const meshsync_content_rule *rule)
{
    char size[32];
    io_printf(io, "%-4s  files in %s", want_names[rule->want],
              rule->collection[0] != '\0' ? rule->collection : "any collection");
    if (rule->pattern[0] != '\0') {
        io_printf(io, " that match '%s'", rule->pattern);
    }
    if (rule->bytes_min > 0) {
        io_printf(io, ", at least %s", show_bytes(rule->bytes_min, size));
    }
    if (rule->bytes_max > 0) {
        io_printf(io, ", at most %s", show_bytes(rule->bytes_max, size));
    }
    if (rule->until > 0) {
        io_printf(io, "; freed after hand-over to %" PRIu32 " peer%s", rule->until,
                  plural_s(rule->until));
    }
    io_text(io, "\n");
}

static int want_print(struct cli_context *ctx, const struct want_list *list)
{
    static const meshsync_content_rule everything = {.want = MESHSYNC_WANT_ALL};
    bool covered = false;
    for (uint32_t i = 0; i < list->count; i++) {
        const meshsync_content_rule *rule = &list->rules[i];
        covered = covered || want_covers(rule, &everything);
        if (!ctx->json) {
            want_print_rule(&ctx->io, rule);
        } else if (!json_line(ctx,
                              json_pack("{s:s,s:s,s:o,s:o,s:o,s:o}", "want", want_names[rule->want],
                                        "collection", rule->collection, "match",
                                        json_of_bytes(meshsync_bytes_of(rule->pattern)), "min_size",
                                        json_of_u64(rule->bytes_min), "max_size",
                                        json_of_u64(rule->bytes_max), "until",
                                        json_of_u64(rule->until)))) {
            return no_memory(ctx);
        }
    }
    if (!ctx->json && !covered) {
        io_printf(&ctx->io, "all   %sfiles (the default)\n", list->count > 0 ? "other " : "");
    }
    return CLI_EXIT_DONE;
}

static int want_load(struct cli_context *ctx, struct want_list *list)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    for (list->count = 0; list->count < MESHSYNC_CONTENT_RULES_MAX; list->count++) {
        meshsync_content_rule *rule = &list->rules[list->count];
        rule->size = sizeof *rule;
        const meshsync_status status =
            meshsync_content_rule_at(ctx->space, list->count, rule, &error);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
        }
    }
    return CLI_EXIT_DONE;
}

/* Loads the rules, and applies `rule` to them unless it is NULL. */
static int want_update(struct cli_context *ctx, struct want_list *list,
                       const meshsync_content_rule *rule)
{
    /* Concurrent commands in a running node must not lose each other's rules. */
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    (void)pthread_mutex_lock(&lock);
    int code = want_load(ctx, list);
    code = code == CLI_EXIT_DONE && rule != NULL ? want_edit(ctx, list, rule) : code;
    (void)pthread_mutex_unlock(&lock);
    return code;
}

int want_only_current(struct cli_context *ctx)
{
    const meshsync_content_rule rule = {
        .size = sizeof rule, .want = MESHSYNC_WANT_ASK, .pattern = "//tagged"};
    struct want_list list;
    return want_update(ctx, &list, &rule);
}

int cmd_content_want(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_space *space = NULL;
    struct want_list list;
    bool edits = argc > 1;
    for (int i = 0; i < ctx->args.given_count; i++) {
        edits = edits || cli_options_have(ctx->command->options, ctx->args.given[i].option);
    }
    int code = edits ? want_parse(ctx, argc - 1, argv + 1, &rule) : CLI_EXIT_DONE;
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    code = want_update(ctx, &list, edits ? &rule : NULL);
    if (code == CLI_EXIT_DONE && rule.until > 0) {
        copies_warn_of_route(ctx, false);
    }
    return code == CLI_EXIT_DONE ? want_print(ctx, &list) : code;
}
