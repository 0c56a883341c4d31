/* SPDX-License-Identifier: Apache-2.0 */
/* Obtains and renews credentials from variables, files, a command, a container or a role. */
#ifndef DRIVERS_S3_CREDENTIALS_H
#define DRIVERS_S3_CREDENTIALS_H

#include "drivers/s3/profile.h"

struct s3_credentials {
    struct text id, secret, token;
    const char *source; /* For messages. */
    struct text origin; /* The command, URL or role that renews them, or empty. */
    int64_t renew_ms;   /* When to renew them, in Unix time. */
    int64_t expires_ms;
};

void s3_credentials_fini(struct s3_credentials *credentials);
/* Takes a key id, a secret, a token and an expiry time. A failure changes nothing. */
meshsync_status s3_credentials_take(struct s3_credentials *credentials, struct text fields[4],
                                    const char *source, int64_t now_ms, meshsync_error *error);
enum s3_json_source { S3_FROM_COMMAND, S3_FROM_CONTAINER };
/* Takes the output of a credential_process or a container's agent. A failure changes nothing. */
meshsync_status s3_credentials_parse(struct s3_credentials *credentials, struct span output,
                                     enum s3_json_source from, int64_t now_ms,
                                     meshsync_error *error);

#endif
