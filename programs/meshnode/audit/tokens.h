/* SPDX-License-Identifier: Apache-2.0 */
/* Bearer tokens of the HTTP API. The node stores only their hashes, in its local space. All
 * functions may be called from any thread. */
#ifndef MESHNODE_AUDIT_TOKENS_H
#define MESHNODE_AUDIT_TOKENS_H

#include "cli.h"

/* Each role includes the lower ones. */
enum token_role { TOKEN_READ = 1, TOKEN_WRITE = 2, TOKEN_ADMIN = 3 };

#define TOKENS_PROVISIONED "token_file"
enum { TOKEN_SECRET_BYTES = 48 /* Including the terminating zero. */ };

enum { TOKEN_HASH_BYTES = 32, TOKEN_S3_ID_BYTES = 33, TOKEN_S3_SECRET_BYTES = 41 };

/* S3 credentials, which derive from a token's secret (docs/reference/behaviour/security.md). */
struct token_s3 {
    char id[TOKEN_S3_ID_BYTES];
    char secret[TOKEN_S3_SECRET_BYTES];
};

struct token {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char space[MESHSYNC_NAME_BYTES_MAX + 1]; /* Name of the only permitted space, or "" for all. */
    uint8_t space_id[MESHSYNC_SPACE_ID_BYTES]; /* Identifies that space, whatever its name. */
    bool orphaned;                             /* True if the node no longer has that space. */
    bool suspended; /* The node was restored since the token was created or enabled. */
    bool has_s3;    /* The node accepts its credentials for S3. */
    uint8_t s3_hash[TOKEN_HASH_BYTES]; /* Of their key id. */
    enum token_role role;
    uint64_t created_ms;
    uint64_t expires_ms; /* Unix time, or 0 for never. */
};

void token_hash(const char *secret, uint8_t hash[TOKEN_HASH_BYTES]);
/* Looks up the hash of a secret with one read, so a revocation applies at once. Returns E_AUTH if
 * the secret is unknown (token->name is then ""), has expired, or is orphaned or suspended. Other
 * errors are the store's. */
meshsync_status token_check(meshsync_node *node, const uint8_t hash[TOKEN_HASH_BYTES],
                            struct token *token);

void token_derive_s3(const char *secret, struct token_s3 *s3);
/* Gets the hash of the token with this key id, and its secret key, or returns E_NOT_FOUND. The
 * token must still be checked. */
meshsync_status token_find_s3(meshsync_node *node, const char *id, uint8_t hash[TOKEN_HASH_BYTES],
                              char secret[TOKEN_S3_SECRET_BYTES]);

/* Stores a new token, and sets its created_ms. Returns E_EXISTS if a token that has not expired has
 * the name. A name that ends in '-' gets a random suffix. */
meshsync_status token_create(meshsync_node *node, struct token *token,
                             char secret[TOKEN_SECRET_BYTES], meshsync_error *error);
/* Returns E_NOT_FOUND if no stored token has the name. */
meshsync_status token_revoke(meshsync_node *node, const char *name, meshsync_error *error);
/* Ends the suspension of a token. Returns E_NOT_FOUND if no stored token has the name. */
meshsync_status token_enable(meshsync_node *node, const char *name, meshsync_error *error);
/* Gets all tokens in order of name. The caller frees *tokens, even on failure. */
meshsync_status token_list(meshsync_node *node, struct token **tokens, size_t *count,
                           meshsync_error *error);
/* Stores the id of the space in the tokens of release 0.3. A failure is harmless, because reading
 * such a token infers the id. */
void tokens_migrate(meshsync_node *node);
const char *token_role_name(enum token_role role);
bool token_role_parse(const char *name, enum token_role *role);
bool token_expired(const struct token *token);

/* Makes a running node accept the secret in [http] token_file. */
extern const struct daemon_service tokens_service;

#endif
