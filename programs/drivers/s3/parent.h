/* SPDX-License-Identifier: Apache-2.0 */
/* Watches meshnode, and shows it that this process is alive. Every wait goes through here. */
#ifndef DRIVERS_S3_PARENT_H
#define DRIVERS_S3_PARENT_H

#include <stdbool.h>

enum s3_wait { S3_ELAPSED, S3_READABLE, S3_ORPHANED };

/* Waits until `fd` is readable or meshnode has gone. `fd` may be -1, and `ms` may be 0. */
enum s3_wait s3_wait(int fd, int ms);
/* Stops watching meshnode, and ends the process after a few seconds at the latest. */
void s3_outlive_parent(void);

#endif
