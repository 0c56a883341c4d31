/* SPDX-License-Identifier: Apache-2.0 */
/* Records access to the node (docs/guides/audit.md). Records are queued in memory, so recording
 * never waits for the disk. All functions may be called from any thread. */
#ifndef MESHNODE_AUDIT_AUDIT_H
#define MESHNODE_AUDIT_AUDIT_H

#include "cli.h"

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

/* Queues a record. Reads are skipped unless audit_set_reads() has enabled them. */
void audit_record(const struct audit_access *access);
/* Records a command that has ended with exit code `code`. `who` has the token or user, the address
 * and the HTTP status. Its other members, unless set, are derived from ctx and its arguments. */
void audit_command(const struct cli_context *ctx, int code, const struct audit_access *who);
void audit_set_reads(bool enabled);
/* Returns the number of records that this process could not store. */
uint64_t audit_lost(void);

#endif
