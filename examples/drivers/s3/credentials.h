/* SPDX-License-Identifier: Apache-2.0 */
/* Obtains credentials from variables, the shared files or a command, and keeps them current. */
#ifndef DRIVERS_S3_CREDENTIALS_H
#define DRIVERS_S3_CREDENTIALS_H

#include "drivers/s3/profile.h"

struct s3_credentials {
    struct text id, secret, token;
    const char *source;  /* For messages. */
    struct text command; /* The credential_process that printed them, or empty. */
    int64_t renew_ms;    /* When to run it again, in Unix time. */
    int64_t expires_ms;
};

/* Brings the credentials up to date with a profile that was just loaded. A profile that the URL
 * names takes precedence over the variables. Fails with E_REFUSED or E_CANCELLED. */
meshsync_status s3_credentials_update(struct s3_credentials *credentials,
                                      struct s3_profile *profile, const struct bucket_url *url,
                                      int64_t now_ms, meshsync_error *error);
/* Takes the output of a credential_process. A failure changes nothing. */
meshsync_status s3_credentials_parse(struct s3_credentials *credentials, struct span output,
                                     int64_t now_ms, meshsync_error *error);

#endif
