/* SPDX-License-Identifier: Apache-2.0 */
/* Calls the application's callbacks. This file is compiled with CALL_CFLAGS (mk/flags.mk), which
 * omits unwind tables; callback_wrappers.h explains why. */
#include "base/callback_wrappers.h"

void *msy_call_realloc(meshsync_realloc_fn fn, void *user, void *ptr, size_t old_size,
                       size_t new_size)
{
    return fn(user, ptr, old_size, new_size);
}

void msy_call_log(meshsync_log_fn fn, void *user, int32_t level, const char *component,
                  const char *message)
{
    fn(user, level, component, message);
}

int32_t msy_call_merge(meshsync_merge_fn fn, void *user, const meshsync_sibling *siblings,
                       uint32_t count, meshsync_merge_out *out)
{
    return fn(user, siblings, count, out);
}

void msy_call_event(meshsync_event_fn fn, void *user, meshsync_node *node,
                    const meshsync_event *event)
{
    fn(user, node, event);
}

void msy_call_commit(meshsync_commit_fn fn, void *user, meshsync_status status,
                     const meshsync_token *token, const meshsync_error *error)
{
    fn(user, status, token, error);
}

int32_t msy_call_progress(meshsync_progress_fn fn, void *user, uint32_t permille)
{
    return fn(user, permille);
}

int32_t msy_call_content_progress(meshsync_content_progress_fn fn, void *user,
                                  const meshsync_content_progress *progress)
{
    return fn(user, progress);
}

int32_t msy_call_folder_item(meshsync_folder_item_fn fn, void *user,
                             const meshsync_folder_item *item)
{
    return fn(user, item);
}

int32_t msy_call_rows(meshsync_rows_fn fn, void *user, uint64_t rows)
{
    return fn(user, rows);
}

int32_t msy_call_base(meshsync_base_fn fn, void *user, meshsync_bytes base)
{
    return fn(user, base);
}

meshsync_status msy_call_row(meshsync_row_fn fn, void *user, meshsync_table_row *row)
{
    return fn(user, row);
}

meshsync_status msy_call_cache_key(meshsync_cache_key_fn fn, void *user, meshsync_bytes key,
                                   uint64_t due_ms)
{
    return fn(user, key, due_ms);
}

void msy_call_close(meshsync_close_fn fn, void *user)
{
    fn(user);
}

meshsync_status msy_call_secret(const meshsync_options *options, int32_t purpose, uint8_t *secret,
                                size_t *len, meshsync_error *error)
{
    return options->secret(options->secret_user, purpose, secret, len, error);
}

meshsync_status msy_call_rules_open(const meshsync_validator *validator, meshsync_bytes rules,
                                    void **checker)
{
    return validator->open(validator->user, rules, checker);
}

meshsync_status msy_call_rules_check(const meshsync_validator *validator, void *checker,
                                     const meshsync_candidate *value, meshsync_error *reason)
{
    return validator->check(checker, value, reason);
}

int32_t msy_call_rules_compare(const meshsync_validator *validator, void *checker,
                               const meshsync_candidate *a, const meshsync_candidate *b)
{
    return validator->compare(checker, a, b);
}

int32_t msy_call_rules_unlisted(const meshsync_validator *validator, void *checker,
                                const uint8_t *device)
{
    return validator->unlisted != NULL ? validator->unlisted(checker, device) : 0;
}

void msy_call_rules_follow(const meshsync_validator *validator, void *checker,
                           const meshsync_column_name *names, size_t count)
{
    validator->follow(checker, names, count);
}

meshsync_status msy_call_cold_put(const meshsync_cold_tier *tier, const char *name,
                                  meshsync_bytes bytes, meshsync_error *error)
{
    return tier->put(tier->user, name, bytes, error);
}

meshsync_status msy_call_cold_get(const meshsync_cold_tier *tier, const char *name, uint64_t offset,
                                  void *buffer, size_t *len, meshsync_error *error)
{
    return tier->get(tier->user, name, offset, buffer, len, error);
}

meshsync_status msy_call_cold_remove(const meshsync_cold_tier *tier, const char *name,
                                     meshsync_error *error)
{
    return tier->remove(tier->user, name, error);
}

meshsync_status msy_call_cold_list(const meshsync_cold_tier *tier, const char *prefix,
                                   meshsync_cold_listed_fn listed, void *listing,
                                   meshsync_error *error)
{
    return tier->list(tier->user, prefix, listed, listing, error);
}
