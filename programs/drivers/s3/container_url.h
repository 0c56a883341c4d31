/* SPDX-License-Identifier: Apache-2.0 */
/* Decides where a container gets its credentials, without any connection. */
#ifndef DRIVERS_S3_CONTAINER_URL_H
#define DRIVERS_S3_CONTAINER_URL_H

#include "drivers/s3/profile.h"

#define S3_CONTAINER_RELATIVE "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
#define S3_CONTAINER_FULL "AWS_CONTAINER_CREDENTIALS_FULL_URI"

/* Appends the URL for the values of these two variables, of which one may be NULL. Fails with
 * E_REFUSED unless AWS's SDKs would send the container's token there. */
meshsync_status s3_container_url(const char *relative, const char *full, struct text *url,
                                 meshsync_error *error);

#endif
