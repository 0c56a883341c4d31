/* SPDX-License-Identifier: Apache-2.0 */
/* The module header of lib/contents/content: how a content is divided, hashed and compared with
 * others. */
#ifndef MSY_CONTENT_CONTENT_H
#define MSY_CONTENT_CONTENT_H

#include "content/chunker.h"
#include "content/hash_tree.h"
#include "content/tensor_map.h"

#endif
