/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wrappers through which the library calls the application's callbacks. A C++ exception must not
 * unwind through C code, because it would leave locks held and corrupt the event loop. These
 * wrappers are therefore compiled without unwind tables. If an exception reaches a wrapper, the C++
 * runtime calls std::terminate(), as for a noexcept function.
 */
#ifndef MSY_BASE_CALLBACK_WRAPPERS_H
#define MSY_BASE_CALLBACK_WRAPPERS_H

#include <meshsync/arrow.h>
#include <meshsync/cache.h>
#include <meshsync/cold.h>
#include <meshsync/content.h>
#include <meshsync/folder.h>
#include <meshsync/merge.h>
#include <meshsync/node.h>
#include <meshsync/space.h>
#include <meshsync/validator.h>
#include <meshsync/watch.h>

void *msy_call_realloc(meshsync_realloc_fn fn, void *user, void *ptr, size_t old_size,
                       size_t new_size);
void msy_call_log(meshsync_log_fn fn, void *user, int32_t level, const char *component,
                  const char *message);
int32_t msy_call_merge(meshsync_merge_fn fn, void *user, const meshsync_sibling *siblings,
                       uint32_t count, meshsync_merge_out *out);
void msy_call_event(meshsync_event_fn fn, void *user, meshsync_node *node,
                    const meshsync_event *event);
void msy_call_commit(meshsync_commit_fn fn, void *user, meshsync_status status,
                     const meshsync_token *token, const meshsync_error *error);
int32_t msy_call_progress(meshsync_progress_fn fn, void *user, uint32_t permille);
int32_t msy_call_content_progress(meshsync_content_progress_fn fn, void *user,
                                  const meshsync_content_progress *progress);
int32_t msy_call_folder_item(meshsync_folder_item_fn fn, void *user,
                             const meshsync_folder_item *item);
int32_t msy_call_rows(meshsync_rows_fn fn, void *user, uint64_t rows);
int32_t msy_call_base(meshsync_base_fn fn, void *user, meshsync_bytes base);
meshsync_status msy_call_row(meshsync_row_fn fn, void *user, meshsync_table_row *row);
meshsync_status msy_call_cache_key(meshsync_cache_key_fn fn, void *user, meshsync_bytes key,
                                   uint64_t due_ms);
meshsync_status msy_call_secret(const meshsync_options *options, int32_t purpose, uint8_t *secret,
                                size_t *len, meshsync_error *error);
void msy_call_close(meshsync_close_fn fn, void *user);
meshsync_status msy_call_rules_open(const meshsync_validator *validator, meshsync_bytes rules,
                                    void **checker);
meshsync_status msy_call_rules_check(const meshsync_validator *validator, void *checker,
                                     const meshsync_candidate *value, meshsync_error *reason);
int32_t msy_call_rules_compare(const meshsync_validator *validator, void *checker,
                               const meshsync_candidate *a, const meshsync_candidate *b);
int32_t msy_call_rules_unlisted(const meshsync_validator *validator, void *checker,
                                const uint8_t *device);
void msy_call_rules_follow(const meshsync_validator *validator, void *checker,
                           const meshsync_column_name *names, size_t count);
meshsync_status msy_call_cold_put(const meshsync_cold_tier *tier, const char *name,
                                  meshsync_bytes bytes, meshsync_error *error);
meshsync_status msy_call_cold_get(const meshsync_cold_tier *tier, const char *name, uint64_t offset,
                                  void *buffer, size_t *len, meshsync_error *error);
meshsync_status msy_call_cold_remove(const meshsync_cold_tier *tier, const char *name,
                                     meshsync_error *error);
meshsync_status msy_call_cold_list(const meshsync_cold_tier *tier, const char *prefix,
                                   meshsync_cold_listed_fn listed, void *listing,
                                   meshsync_error *error);

#endif
