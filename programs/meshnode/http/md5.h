/* SPDX-License-Identifier: Apache-2.0 */
/* The MD5 checksum of RFC 1321, by which S3 clients compare files. Nothing here trusts it. */
#ifndef MESHNODE_HTTP_MD5_H
#define MESHNODE_HTTP_MD5_H

#include <stddef.h>
#include <stdint.h>

enum { MD5_BYTES = 16, MD5_BLOCK_BYTES = 64 };

struct md5 {
    uint32_t words[4];
    uint64_t bytes;
    uint8_t block[MD5_BLOCK_BYTES];
};

void md5_init(struct md5 *md5);
void md5_add(struct md5 *md5, const uint8_t *data, size_t len);
void md5_finish(struct md5 *md5, uint8_t digest[MD5_BYTES]);

#endif
