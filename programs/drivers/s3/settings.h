/* SPDX-License-Identifier: Apache-2.0 */
/* Decides where requests go, from the URL, the environment and the profile, in that order. */
#ifndef DRIVERS_S3_SETTINGS_H
#define DRIVERS_S3_SETTINGS_H

#include "drivers/s3/profile.h"

struct s3_settings {
    struct bucket_url url; /* Every setting has a value, except the endpoint if it is AWS's. */
    struct text ca_file;   /* Empty for the system's certificates. */
    uint32_t attempts;     /* 0 unless the user has set a number. */
};

/* Where one request goes. */
struct s3_address {
    bool tls;
    bool loopback;
    struct text host; /* With the port, unless that is the default. */
    struct text path; /* Escaped. */
};

/* A URL without a bucket stands for the token service, STS. */
meshsync_status s3_settings_resolve(struct s3_settings *settings, const struct bucket_url *url,
                                    struct s3_profile *profile, meshsync_error *error);
/* `url` is that of resolved settings. A NULL `key` addresses the bucket. */
void s3_address_of(const struct bucket_url *url, const char *key, struct s3_address *address);

#endif
