/* SPDX-License-Identifier: Apache-2.0 */
/* Stores API tokens in the local space "_local". One collection maps the hash of a secret to its
 * token, and two others map a name and the hash of an S3 key id to that hash. Secrets are
 * random, so a fast hash suffices. */
#include "audit/tokens.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/backup.h"
#include "audit/local.h"
#include "daemon/daemon.h"

#define TOKENS_SPACE "_local"
#define TOKENS_BY_HASH "tokens"
#define TOKENS_BY_NAME "token_names"
#define TOKENS_BY_S3 "token_s3"
#define TOKENS_PREFIX "msk_" /* Lets secret scanners recognize a token. */
#define TOKENS_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

enum {
    TOKEN_HEAD_BYTES = 17, /* Role, creation time and expiry. The name and the space follow. */
    /* Release 0.3 stores and reads this much. The id of the space follows. */
    TOKEN_NAMED_BYTES = TOKEN_HEAD_BYTES + 2 * (MESHSYNC_NAME_BYTES_MAX + 1),
    TOKEN_BYTES = TOKEN_NAMED_BYTES + MESHSYNC_SPACE_ID_BYTES,
    TOKEN_WITH_S3_BYTES = TOKEN_BYTES + TOKEN_HASH_BYTES,
    /* A restored node adds the id of that restore, and leaves the hash zero without S3. A backup
     * cannot know of later revocations, so the tokens of any other restore are suspended. */
    TOKEN_WITH_RESTORE_BYTES = TOKEN_WITH_S3_BYTES + MSY_RESTORE_ID_BYTES,
    TOKEN_FILE_BYTES_MIN = 16,  /* A shorter secret could be guessed. */
    TOKEN_FILE_BYTES_MAX = 512, /* A longer text is probably the wrong file. */
    TOKENS_COUNT_MAX = 4096,    /* Creating a token reads all others. */
    /* The number of changes between compactions, each of which scans the whole space. */
    TOKENS_COMPACT_CHANGES = 1024
};

static struct {
    pthread_mutex_t lock;
    meshsync_node *node;
    meshsync_space *space;          /* The local space of `node`, once it is known. */
    uint8_t hash[TOKEN_HASH_BYTES]; /* Of the secret in token_file. */
    struct token provisioned;       /* Its role is 0 without token_file. */
} shared = {.lock = PTHREAD_MUTEX_INITIALIZER};

static const char *const role_names[] = {"", "read", "write", "admin"};

const char *token_role_name(enum token_role role)
{
    return role_names[role];
}

bool token_role_parse(const char *name, enum token_role *role)
{
    static const char *const device_names[] = {"", "reader", "writer", "admin"};
    for (int i = TOKEN_READ; i <= TOKEN_ADMIN; i++) {
        if (strcmp(name, role_names[i]) == 0 || strcmp(name, device_names[i]) == 0) {
            *role = (enum token_role)i;
            return true;
        }
    }
    return false;
}

bool token_expired(const struct token *token)
{
    return token->expires_ms != 0 && token->expires_ms <= local_now_us() / 1000;
}

void token_hash(const char *secret, uint8_t hash[TOKEN_HASH_BYTES])
{
    (void)crypto_generichash(hash, TOKEN_HASH_BYTES, (const uint8_t *)secret, strlen(secret), NULL,
                             0);
}

/* Writes the first `size - 1` hexadecimal digits of a keyed hash. */
static void token_derive(const uint8_t key[TOKEN_HASH_BYTES], const char *text, char *out,
                         size_t size)
{
    uint8_t hash[TOKEN_HASH_BYTES];
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)text, strlen(text), key,
                             TOKEN_HASH_BYTES);
    (void)sodium_bin2hex(out, size, hash, size / 2);
}

void token_derive_s3(const char *secret, struct token_s3 *s3)
{
    char labelled[sizeof "s3" + TOKEN_FILE_BYTES_MAX];
    uint8_t key[TOKEN_HASH_BYTES];
    (void)snprintf(labelled, sizeof labelled, "s3%s", secret);
    token_hash(labelled, key);
    explicit_bzero(labelled, sizeof labelled);
    token_derive(key, "s3-id", s3->id, sizeof s3->id);
    token_hash(secret, key);
    token_derive(key, s3->id, s3->secret, sizeof s3->secret);
}

static void token_enable_s3(struct token *token, const char *secret)
{
    struct token_s3 s3;
    token_derive_s3(secret, &s3);
    token_hash(s3.id, token->s3_hash);
    token->has_s3 = true;
}

/* Finds the space of a token of release 0.3, which stored only a name. The space with that name is
 * the right one if it precedes the token in the node's log. Otherwise the id stays zero. */
static meshsync_status token_infer_space(meshsync_node *node, meshsync_snapshot *snapshot,
                                         struct token *token)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *space = NULL;
    meshsync_sibling stored;
    meshsync_status status = meshsync_sibling_at(snapshot, 0, &stored, NULL);
    status = status == MESHSYNC_OK ? meshsync_space_find(node, token->space, &space, NULL) : status;
    status = status == MESHSYNC_OK ? meshsync_space_get_info(space, &info, NULL) : status;
    if (status == MESHSYNC_OK && info.first_lsn <= stored.lsn) {
        memcpy(token->space_id, info.id, sizeof info.id);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static bool token_is_for(const struct token *token, const meshsync_space *space)
{
    const uint8_t *id = meshsync_space_id(space);
    return id != NULL && memcmp(id, token->space_id, sizeof token->space_id) == 0;
}

/* Sets token->space to the name that the token's space has now, or marks the token as orphaned. */
static meshsync_status token_locate_space(meshsync_node *node, struct token *token)
{
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_space_find(node, token->space, &space, NULL);
    if (status == MESHSYNC_OK && token_is_for(token, space)) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; (status = meshsync_space_at(node, i, &space)) == MESHSYNC_OK; i++) {
        const char *name = meshsync_space_name(space);
        if (name != NULL && token_is_for(token, space)) {
            (void)snprintf(token->space, sizeof token->space, "%s", name);
            return MESHSYNC_OK;
        }
    }
    token->orphaned = status == MESHSYNC_E_END;
    return token->orphaned ? MESHSYNC_OK : status;
}

/* Decodes `bytes`, which are the value that the snapshot has read last. */
static meshsync_status token_decode(meshsync_node *node, meshsync_snapshot *snapshot,
                                    meshsync_bytes bytes, struct token *token)
{
    uint8_t restore[MSY_RESTORE_ID_BYTES];
    meshsync_status status = msy_node_restore_id(node, restore);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (bytes.len < TOKEN_NAMED_BYTES || bytes.data[0] < TOKEN_READ ||
        bytes.data[0] > TOKEN_ADMIN) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *token = (struct token){.role = (enum token_role)bytes.data[0],
                            .created_ms = local_get_u64(bytes.data + 1),
                            .expires_ms = local_get_u64(bytes.data + 9)};
    memcpy(token->name, bytes.data + TOKEN_HEAD_BYTES, MESHSYNC_NAME_BYTES_MAX);
    memcpy(token->space, bytes.data + TOKEN_HEAD_BYTES + sizeof token->name,
           MESHSYNC_NAME_BYTES_MAX);
    token->suspended = bytes.len >= TOKEN_WITH_RESTORE_BYTES
                           ? memcmp(bytes.data + TOKEN_WITH_S3_BYTES, restore, sizeof restore) != 0
                           : !sodium_is_zero(restore, sizeof restore);
    token->has_s3 = bytes.len >= TOKEN_WITH_S3_BYTES &&
                    !sodium_is_zero(bytes.data + TOKEN_BYTES, sizeof token->s3_hash);
    if (token->has_s3) {
        memcpy(token->s3_hash, bytes.data + TOKEN_BYTES, sizeof token->s3_hash);
    }
    if (token->space[0] == '\0') {
        return MESHSYNC_OK;
    }
    if (bytes.len >= TOKEN_BYTES) {
        memcpy(token->space_id, bytes.data + TOKEN_NAMED_BYTES, sizeof token->space_id);
    } else {
        status = token_infer_space(node, snapshot, token);
    }
    return status == MESHSYNC_OK ? token_locate_space(node, token) : status;
}

/* Returns E_NOT_FOUND if the node has never had a token. */
static meshsync_status tokens_space(meshsync_node *node, meshsync_space **space)
{
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&shared.lock);
    *space = shared.node == node ? shared.space : NULL;
    if (*space == NULL) {
        status = local_find(node, TOKENS_SPACE, space);
    }
    shared.node = node;
    shared.space = *space;
    (void)pthread_mutex_unlock(&shared.lock);
    return status;
}

static meshsync_status token_find(meshsync_node *node, meshsync_bytes hash, struct token *token)
{
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = tokens_space(node, &space);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, NULL) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, TOKENS_BY_HASH, &(meshsync_path){&hash, 1}, &entry, NULL);
        status =
            status == MESHSYNC_OK ? token_decode(node, snapshot, entry.value.bytes, token) : status;
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

meshsync_status token_find_s3(meshsync_node *node, const char *id, uint8_t hash[TOKEN_HASH_BYTES],
                              char secret[TOKEN_S3_SECRET_BYTES])
{
    uint8_t wanted[TOKEN_HASH_BYTES];
    const meshsync_bytes key = {wanted, sizeof wanted};
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = MESHSYNC_OK;
    token_hash(id, wanted);
    (void)pthread_mutex_lock(&shared.lock);
    const bool provisioned = shared.provisioned.has_s3 &&
                             sodium_memcmp(wanted, shared.provisioned.s3_hash, sizeof wanted) == 0;
    if (provisioned) {
        memcpy(hash, shared.hash, TOKEN_HASH_BYTES);
    }
    (void)pthread_mutex_unlock(&shared.lock);
    if (!provisioned) {
        status = tokens_space(node, &space);
        status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, NULL) : status;
        if (status == MESHSYNC_OK) {
            status = meshsync_get(snapshot, TOKENS_BY_S3, &(meshsync_path){&key, 1}, &entry, NULL);
        }
        if (status == MESHSYNC_OK && entry.value.bytes.len != TOKEN_HASH_BYTES) {
            status = MESHSYNC_E_STORE_CORRUPT;
        } else if (status == MESHSYNC_OK) {
            memcpy(hash, entry.value.bytes.data, TOKEN_HASH_BYTES);
        }
        meshsync_snapshot_close(snapshot);
    }
    if (status == MESHSYNC_OK) {
        token_derive(hash, id, secret, TOKEN_S3_SECRET_BYTES);
    }
    return status;
}

meshsync_status token_check(meshsync_node *node, const uint8_t hash[TOKEN_HASH_BYTES],
                            struct token *token)
{
    (void)pthread_mutex_lock(&shared.lock);
    const bool provisioned =
        shared.provisioned.role != 0 && sodium_memcmp(hash, shared.hash, TOKEN_HASH_BYTES) == 0;
    *token = provisioned ? shared.provisioned : (struct token){.name = ""};
    (void)pthread_mutex_unlock(&shared.lock);
    const meshsync_status status =
        provisioned ? MESHSYNC_OK
                    : token_find(node, (meshsync_bytes){hash, TOKEN_HASH_BYTES}, token);
    return status == MESHSYNC_E_NOT_FOUND || token_expired(token) || token->orphaned ||
                   token->suspended
               ? MESHSYNC_E_AUTH
               : status;
}

static int token_compare(const void *a, const void *b)
{
    return strcmp(((const struct token *)a)->name, ((const struct token *)b)->name);
}

meshsync_status token_list(meshsync_node *node, struct token **tokens, size_t *count,
                           meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    uint64_t stored = 0;
    meshsync_status status = tokens_space(node, &space);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_count(snapshot, TOKENS_BY_HASH, &stored, error)
                 : status;
    *count = 0;
    *tokens = calloc(stored + 1, sizeof **tokens);
    if (*tokens == NULL) {
        meshsync_snapshot_close(snapshot);
        return MESHSYNC_E_NO_MEMORY;
    }
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(snapshot, TOKENS_BY_HASH, NULL, &scan, error)
                 : status;
    while (status == MESHSYNC_OK && *count < stored &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        status = token_decode(node, snapshot, entry.value.bytes, &(*tokens)[(*count)++]);
        meshsync_snapshot_release(snapshot);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    (void)pthread_mutex_lock(&shared.lock);
    if (shared.provisioned.role != 0) {
        (*tokens)[(*count)++] = shared.provisioned;
    }
    (void)pthread_mutex_unlock(&shared.lock);
    qsort(*tokens, *count, sizeof **tokens, token_compare);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Commits the transaction if `status` is OK, and aborts it otherwise. */
static meshsync_status tokens_commit(meshsync_space *space, meshsync_txn *txn,
                                     meshsync_status status, meshsync_error *error)
{
    meshsync_digest digest = {.size = sizeof digest};
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    status = meshsync_txn_commit(txn, NULL, NULL, error);
    if (status == MESHSYNC_OK && meshsync_space_digest(space, &digest, NULL) == MESHSYNC_OK &&
        digest.changes % TOKENS_COMPACT_CHANGES == 0) {
        const meshsync_status compacted = meshsync_space_compact(space, NULL, NULL, NULL);
        (void)compacted; /* The next compaction makes up for a failure. */
    }
    return status;
}

/* Adds to *txn, which it begins if necessary, a token of release 0.3 with the id of its space. */
static meshsync_status token_migrate(meshsync_space *local, meshsync_snapshot *snapshot,
                                     const meshsync_entry *entry, meshsync_txn **txn)
{
    uint8_t bytes[TOKEN_BYTES];
    uint8_t hash[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key = {hash, 0};
    struct token token;
    meshsync_status status =
        token_decode(meshsync_space_node(local), snapshot, entry->value.bytes, &token);
    if (status != MESHSYNC_OK || token.space[0] == '\0') {
        return status;
    }
    memcpy(bytes, entry->value.bytes.data, TOKEN_NAMED_BYTES);
    memcpy(bytes + TOKEN_NAMED_BYTES, token.space_id, sizeof token.space_id);
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    const meshsync_condition unchanged = {.context = entry->context, .kind = MESHSYNC_IF_CONTEXT};
    status = meshsync_entry_part(entry->key, 0, hash, &key.len);
    status = status == MESHSYNC_OK && *txn == NULL ? meshsync_txn_begin(local, txn, NULL) : status;
    return status == MESHSYNC_OK ? meshsync_txn_put(*txn, TOKENS_BY_HASH, &(meshsync_path){&key, 1},
                                                    &value, &unchanged, NULL)
                                 : status;
}

void tokens_migrate(meshsync_node *node)
{
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry;
    meshsync_status status = tokens_space(node, &space);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, NULL) : status;
    status = status == MESHSYNC_OK ? meshsync_scan_open(snapshot, TOKENS_BY_HASH, NULL, &scan, NULL)
                                   : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, NULL)) == MESHSYNC_OK) {
        status = entry.value.bytes.len < TOKEN_BYTES ? token_migrate(space, snapshot, &entry, &txn)
                                                     : status;
        meshsync_snapshot_release(snapshot);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    if (txn != NULL) {
        (void)tokens_commit(space, txn, status == MESHSYNC_E_END ? MESHSYNC_OK : status, NULL);
    }
}

/* Deletes a token. If `if_expired`, one that is valid is kept. */
static meshsync_status token_delete(meshsync_node *node, const char *name, bool if_expired,
                                    meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of(name);
    const meshsync_path path = {&key, 1};
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry = {.kind = 0};
    struct token token = {.name = ""};
    meshsync_status status = tokens_space(node, &space);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status = status == MESHSYNC_OK ? meshsync_get(snapshot, TOKENS_BY_NAME, &path, &entry, error)
                                   : status;
    /* Even a token that cannot be read can be revoked. */
    const meshsync_status found =
        status == MESHSYNC_OK ? token_find(node, entry.value.bytes, &token) : status;
    if (if_expired) {
        status = found == MESHSYNC_OK && !token_expired(&token) ? MESHSYNC_E_NOT_FOUND : found;
    }
    const meshsync_condition unchanged = {.context = entry.context, .kind = MESHSYNC_IF_CONTEXT};
    const meshsync_path hash = {&entry.value.bytes, 1};
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_txn_delete(txn, TOKENS_BY_NAME, &path, &unchanged, error)
                 : status;
    status = status == MESHSYNC_OK ? meshsync_txn_delete(txn, TOKENS_BY_HASH, &hash, NULL, error)
                                   : status;
    if (status == MESHSYNC_OK && token.has_s3) {
        const meshsync_bytes id = {token.s3_hash, sizeof token.s3_hash};
        status = meshsync_txn_delete(txn, TOKENS_BY_S3, &(meshsync_path){&id, 1}, NULL, error);
    }
    meshsync_snapshot_close(snapshot);
    status = tokens_commit(space, txn, status, error);
    return status == MESHSYNC_E_CONFLICT ? MESHSYNC_E_NOT_FOUND : status;
}

/* The message omits the name, which may be a secret that was given by mistake. */
static meshsync_status token_explain(meshsync_status status, meshsync_error *error)
{
    return status == MESHSYNC_E_NOT_FOUND
               ? daemon_fail(error, status,
                             "no token has this name; 'meshnode token list' shows the names")
               : status;
}

meshsync_status token_revoke(meshsync_node *node, const char *name, meshsync_error *error)
{
    if (strcmp(name, TOKENS_PROVISIONED) == 0) {
        return daemon_fail(error, MESHSYNC_E_STATE,
                           "this token comes from the configuration; change or remove token_file, "
                           "and run 'meshnode reload'");
    }
    const meshsync_status status = token_delete(node, name, false, error);
    return token_explain(status, error);
}

/* Returns the length of the record. */
static size_t token_encode(const struct token *token, const uint8_t restore[MSY_RESTORE_ID_BYTES],
                           uint8_t bytes[TOKEN_WITH_RESTORE_BYTES])
{
    memset(bytes, 0, TOKEN_WITH_RESTORE_BYTES);
    bytes[0] = (uint8_t)token->role;
    local_put_u64(bytes + 1, token->created_ms);
    local_put_u64(bytes + 9, token->expires_ms);
    memcpy(bytes + TOKEN_HEAD_BYTES, token->name, strlen(token->name) + 1);
    memcpy(bytes + TOKEN_HEAD_BYTES + sizeof token->name, token->space, strlen(token->space) + 1);
    memcpy(bytes + TOKEN_NAMED_BYTES, token->space_id, sizeof token->space_id);
    memcpy(bytes + TOKEN_BYTES, token->s3_hash, sizeof token->s3_hash);
    memcpy(bytes + TOKEN_WITH_S3_BYTES, restore, MSY_RESTORE_ID_BYTES);
    return !sodium_is_zero(restore, MSY_RESTORE_ID_BYTES) ? TOKEN_WITH_RESTORE_BYTES
           : token->has_s3                                ? TOKEN_WITH_S3_BYTES
                                                          : TOKEN_BYTES;
}

meshsync_status token_enable(meshsync_node *node, const char *name, meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of(name);
    uint8_t restore[MSY_RESTORE_ID_BYTES];
    uint8_t bytes[TOKEN_WITH_RESTORE_BYTES];
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry named, stored;
    const meshsync_path hash = {&named.value.bytes, 1};
    struct token token = {.name = ""};
    meshsync_status status = msy_node_restore_id(node, restore);
    status = status == MESHSYNC_OK ? tokens_space(node, &space) : status;
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_get(snapshot, TOKENS_BY_NAME, &(meshsync_path){&key, 1}, &named, error)
                 : status;
    status = status == MESHSYNC_OK ? meshsync_get(snapshot, TOKENS_BY_HASH, &hash, &stored, error)
                                   : status;
    status =
        status == MESHSYNC_OK ? token_decode(node, snapshot, stored.value.bytes, &token) : status;
    if (status == MESHSYNC_OK && token.suspended) {
        /* The condition keeps this from undoing a revocation at the same moment. */
        const meshsync_condition unchanged = {.context = stored.context,
                                              .kind = MESHSYNC_IF_CONTEXT};
        const meshsync_value value =
            meshsync_value_bytes(bytes, token_encode(&token, restore, bytes));
        status = meshsync_txn_begin(space, &txn, error);
        status = status == MESHSYNC_OK
                     ? meshsync_txn_put(txn, TOKENS_BY_HASH, &hash, &value, &unchanged, error)
                     : status;
    }
    meshsync_snapshot_close(snapshot);
    return token_explain(txn != NULL ? tokens_commit(space, txn, status, error) : status, error);
}

/* Deletes the expired tokens, and checks that another one fits. */
static meshsync_status tokens_prune(meshsync_node *node, meshsync_error *error)
{
    struct token *tokens = NULL;
    size_t count = 0;
    size_t valid = 0;
    meshsync_status status = token_list(node, &tokens, &count, error);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (token_expired(&tokens[i])) {
            status = token_delete(node, tokens[i].name, true, error);
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        } else {
            valid++;
        }
    }
    free(tokens);
    return status == MESHSYNC_OK && valid >= TOKENS_COUNT_MAX
               ? daemon_fail(error, MESHSYNC_E_LIMIT,
                             "the node already has %zu tokens; revoke some", valid)
               : status;
}

static meshsync_status token_store(meshsync_space *space, const struct token *token,
                                   const char *secret, meshsync_error *error)
{
    uint8_t hash[TOKEN_HASH_BYTES];
    uint8_t restore[MSY_RESTORE_ID_BYTES];
    uint8_t bytes[TOKEN_WITH_RESTORE_BYTES];
    meshsync_status status = msy_node_restore_id(meshsync_space_node(space), restore);
    if (status != MESHSYNC_OK) {
        return status;
    }
    token_hash(secret, hash);
    const char *const collections[] = {TOKENS_BY_NAME, TOKENS_BY_HASH, TOKENS_BY_S3};
    const meshsync_bytes keys[] = {meshsync_bytes_of(token->name),
                                   {hash, sizeof hash},
                                   {token->s3_hash, sizeof token->s3_hash}};
    const meshsync_value values[] = {
        meshsync_value_bytes(hash, sizeof hash),
        meshsync_value_bytes(bytes, token_encode(token, restore, bytes)),
        meshsync_value_bytes(hash, sizeof hash)};
    const meshsync_condition absent = {.kind = MESHSYNC_IF_ABSENT};
    meshsync_txn *txn = NULL;
    status = meshsync_txn_begin(space, &txn, error);
    for (int i = 0; i < (token->has_s3 ? 3 : 2) && status == MESHSYNC_OK; i++) {
        status = meshsync_txn_put(txn, collections[i], &(meshsync_path){&keys[i], 1}, &values[i],
                                  &absent, error);
    }
    status = tokens_commit(space, txn, status, error);
    return status == MESHSYNC_E_CONFLICT
               ? daemon_fail(error, MESHSYNC_E_EXISTS,
                             "the token '%s' already exists; revoke it, or choose another name",
                             token->name)
               : status;
}

meshsync_status token_create(meshsync_node *node, struct token *token,
                             char secret[TOKEN_SECRET_BYTES], meshsync_error *error)
{
    meshsync_space *space = NULL;
    const size_t len = strlen(token->name);
    if (len == 0 || strspn(token->name, TOKENS_LETTERS "._@-") != len ||
        strcmp(token->name, TOKENS_PROVISIONED) == 0) {
        return daemon_fail(error, MESHSYNC_E_INVALID,
                           "invalid token name: use 1 to %d ASCII letters, digits or the "
                           "characters ._@- (the name " TOKENS_PROVISIONED " is reserved)",
                           MESHSYNC_NAME_BYTES_MAX);
    }
    if (token->name[len - 1] == '-') {
        (void)snprintf(token->name + len, sizeof token->name - len, "%08x", randombytes_random());
    }
    memcpy(secret, TOKENS_PREFIX, sizeof TOKENS_PREFIX);
    for (size_t i = strlen(TOKENS_PREFIX); i < TOKEN_SECRET_BYTES - 1; i++) { /* 256 bits. */
        secret[i] = TOKENS_LETTERS[randombytes_uniform(sizeof TOKENS_LETTERS - 1)];
    }
    secret[TOKEN_SECRET_BYTES - 1] = '\0';
    token->created_ms = local_now_us() / 1000;
    meshsync_status status = local_ensure(node, TOKENS_SPACE, TOKENS_BY_HASH, &space, error);
    status = status == MESHSYNC_OK ? local_ensure(node, TOKENS_SPACE, TOKENS_BY_NAME, &space, error)
                                   : status;
    if (status == MESHSYNC_OK && token->has_s3) {
        token_enable_s3(token, secret);
        status = local_ensure(node, TOKENS_SPACE, TOKENS_BY_S3, &space, error);
    }
    status = status == MESHSYNC_OK ? tokens_prune(node, error) : status;
    return status == MESHSYNC_OK ? token_store(space, token, secret, error) : status;
}

/* ---- The token in [http] token_file, which is never stored ---- */

static meshsync_status tokens_check_settings(const struct settings *settings, meshsync_error *error)
{
    const char *text = settings->http.token.text;
    const size_t len = text != NULL ? strlen(text) : 0;
    return text == NULL || (len >= TOKEN_FILE_BYTES_MIN && len <= TOKEN_FILE_BYTES_MAX &&
                            strspn(text, TOKENS_LETTERS "-._~+/=") == len)
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_INVALID,
                             "token_file must hold one line of %d to %d ASCII letters, digits or "
                             "the characters -._~+/=; create it with 'openssl rand -hex 32'",
                             TOKEN_FILE_BYTES_MIN, TOKEN_FILE_BYTES_MAX);
}

static meshsync_status tokens_apply_settings(struct daemon *daemon, const struct settings *settings,
                                             meshsync_error *error)
{
    const char *text = settings->http.token.text;
    struct token token = {.name = TOKENS_PROVISIONED, .created_ms = daemon->started_unix_ms};
    if (text != NULL && !token_role_parse(settings->http.token_role, &token.role)) {
        return daemon_fail(error, MESHSYNC_E_INVALID, "token_role must be read, write or admin");
    }
    if (text != NULL) {
        token_enable_s3(&token, text);
    }
    tokens_migrate(daemon->node);
    (void)pthread_mutex_lock(&shared.lock);
    token_hash(text != NULL ? text : "", shared.hash);
    shared.provisioned = token;
    (void)pthread_mutex_unlock(&shared.lock);
    return MESHSYNC_OK;
}

const struct daemon_service tokens_service = {.check = tokens_check_settings,
                                              .start = tokens_apply_settings,
                                              .reload = tokens_apply_settings};
