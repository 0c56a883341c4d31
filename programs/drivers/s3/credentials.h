/* SPDX-License-Identifier: Apache-2.0 */
/* Obtains credentials from variables, files, a command or a role, and keeps them current. */
#ifndef DRIVERS_S3_CREDENTIALS_H
#define DRIVERS_S3_CREDENTIALS_H

#include "drivers/s3/profile.h"

struct s3_credentials {
    struct text id, secret, token;
    const char *source; /* For messages. */
    struct text origin; /* The command or the role that renews them, or empty. */
    int64_t renew_ms;   /* When to renew them, in Unix time. */
    int64_t expires_ms;
};

void s3_credentials_fini(struct s3_credentials *credentials);
/* Takes a key id, a secret, a token and an expiry time. A failure changes nothing. */
meshsync_status s3_credentials_take(struct s3_credentials *credentials, struct text fields[4],
                                    const char *source, int64_t now_ms, meshsync_error *error);
/* Takes the output of a credential_process. A failure changes nothing. */
meshsync_status s3_credentials_parse(struct s3_credentials *credentials, struct span output,
                                     int64_t now_ms, meshsync_error *error);

#endif
