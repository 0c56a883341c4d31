/* SPDX-License-Identifier: Apache-2.0 */
/* Records access to the node (docs/guides/access.md). Records are queued in memory, so recording
 * never waits for the disk. All functions may be called from any thread. */
#ifndef MESHNODE_AUDIT_AUDIT_H
#define MESHNODE_AUDIT_AUDIT_H

#include <jansson.h>

#include "cli.h"

enum { AUDIT_USER_BYTES = 1024 };

enum audit_kind { AUDIT_READ, AUDIT_WRITE, AUDIT_ADMIN, AUDIT_DENIED };

/* One access. Any member may be NULL or 0. Long texts are shortened. */
struct audit_access {
    enum audit_kind kind;
    const char *token;   /* The token's name, never its secret. */
    const char *user;    /* The Unix user. */
    const char *address; /* The client's IP address, without a port. */
    const char *command; /* A command's name, or else the HTTP method. */
    const char *space;
    const char *collection;
    meshsync_bytes key;
    const char *detail; /* What an administrative command applied to, or why access was denied. */
    meshsync_status status;
    unsigned http_status;
    const meshsync_token *version;
};

/* Turns this process's recording on or off, by --audit or MESHNODE_AUDIT, and queues a record of a
 * switch. After an error, recording is on. */
meshsync_status audit_begin(meshsync_node *node, const struct cli_args *args,
                            meshsync_error *error);
/* Adds "audit" to the line of 'status', or prints text if that is NULL. False means no memory. */
bool audit_report(struct cli_context *ctx, json_t *line);
const char *audit_user_name(uid_t uid, char text[AUDIT_USER_BYTES]);
/* Queues a record. Reads that created no version are skipped unless audit_reads is set. */
void audit_record(const struct audit_access *access);
/* Records a command that has ended with exit code `code`. `who` has the token or user, the address
 * and the HTTP status. Its other members, unless set, are derived from ctx and its arguments. */
void audit_command(const struct cli_context *ctx, int code, const struct audit_access *who);
/* Records a command of a Unix user, or a refused connection if ctx is NULL. */
void audit_user(const struct cli_context *ctx, int code, uid_t uid);
/* Records and stores a command that has opened the node itself. */
void audit_direct(struct cli_context *ctx, int code);
/* Returns false if records of this kind are skipped. */
bool audit_wants(enum audit_kind kind);
/* Stores the queued records, and waits for the disk. After a failure they stay queued. */
meshsync_status audit_flush(meshsync_node *node, meshsync_error *error);
/* Returns the number of records that this process could not store. */
uint64_t audit_lost(void);

extern const struct daemon_service audit_service;

#endif
