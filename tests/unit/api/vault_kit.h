/* SPDX-License-Identifier: Apache-2.0 */
/* A small node with values, a content and a saved address, for the tests of secrets. */
#ifndef VAULT_KIT_H
#define VAULT_KIT_H

#include "secure/keyring.h"
#include "unit/api/api_kit.h"

#define VAULT_FIRST "the first secret, which is long enough"
#define VAULT_SECOND "the second secret, which is long enough"
#define VAULT_MARKER "vault-marker" /* Occurs in all three. */

enum vault_kind { VAULT_PLAIN, VAULT_PROTECTED, VAULT_ENCRYPTED };

struct vault_secrets {
    const char *existing, *next; /* NULL if there is none. */
    int asked;
};
meshsync_options vault_options(const char *folder, struct vault_secrets *secrets);
meshsync_status vault_open(const char *folder, const char *secret, int32_t mode,
                           meshsync_node **node, meshsync_error *error);
/* Creates the node, with VAULT_FIRST unless it is plain, and leaves it open. */
meshsync_node *vault_new(const char *folder, enum vault_kind kind);
/* Asserts that the node opens in this mode and has everything. */
void vault_check(const char *folder, const char *secret, int32_t mode);
meshsync_key_info vault_info(const char *folder);
struct msy_keys vault_keys(const char *folder, const char *secret);
/* Counts the files at or below `path` that contain the bytes. */
int vault_search(const char *path, const void *bytes, size_t len);
/* Hashes their names and bytes. */
uint64_t vault_hash(const char *path);

#endif
