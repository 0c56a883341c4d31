/* SPDX-License-Identifier: Apache-2.0 */
/* The mark that meshnode-s3 puts on an archived object, and that the library's listings pass on. */
#ifndef MSY_BUCKET_ARCHIVED_H
#define MSY_BUCKET_ARCHIVED_H

#include <stdint.h>

/* Added to the size of an object whose storage class allows no direct reads. */
#define MSY_BUCKET_ARCHIVED (UINT64_C(1) << 63)

#endif
