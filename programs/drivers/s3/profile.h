/* SPDX-License-Identifier: Apache-2.0 */
/* AWS's shared files, "config" and "credentials", and the profile that is selected in them. */
#ifndef DRIVERS_S3_PROFILE_H
#define DRIVERS_S3_PROFILE_H

#include "bucket/url.h"
#include "drivers/common/text.h"

struct s3_profile {
    const char *name;
    struct text config, credentials; /* The files' contents; empty if they do not exist. */
};

/* Returns NULL for a variable that is unset or empty. */
const char *s3_variable(const char *name);
/* Appends a file of up to 4 MiB. Returns 0 or an errno. */
int s3_file_read(const char *path, struct text *contents);
/* Reads the files again. Fails if one is unreadable, or if neither has a profile that was named. */
meshsync_status s3_profile_load(struct s3_profile *profile, const struct bucket_url *url,
                                meshsync_error *error);
/* Returns the profile's setting from either file, or an absent span. */
struct span s3_profile_get(struct s3_profile *profile, const char *key);

/* Returns a value of the section [KIND NAME], or of [NAME] if `kind` is NULL. The key of a value
 * that is indented below another key is "OUTER.INNER". An empty value is absent. With a NULL `key`,
 * the result is present if the section is. */
struct span s3_ini_get(struct span file, const char *kind, struct span name, const char *key);

#endif
