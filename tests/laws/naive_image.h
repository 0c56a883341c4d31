/* SPDX-License-Identifier: Apache-2.0 */
/* The oracle for images: docs/internals/signed-snapshots.md, applied to the original changes
 * without regard for cost. It shares only the change parser and the hash with the library. */
#ifndef TESTS_LAWS_NAIVE_IMAGE_H
#define TESTS_LAWS_NAIVE_IMAGE_H

#include "laws/model.h"

struct naive_cut {
    const struct model *model;
    struct model_set changes;
    struct model_set excluded;
};

/* The change that precedes this one in its device's history, or -1. */
int32_t naive_before(const struct model *model, uint32_t index);
bool naive_is_tip(const struct naive_cut *cut, uint32_t index);
/* True if the change is, or follows, a fork sibling of its actor within the cut. */
bool naive_on_branch(const struct naive_cut *cut, uint32_t index);
bool naive_is_signed(const struct model *model, uint32_t index);
bool naive_refers_outside(const struct naive_cut *cut, uint32_t index);
/* True if a kill reference of the change `killer` supersedes op `op` of the change `target`. */
bool naive_kills(const struct naive_cut *cut, uint32_t killer, uint32_t target, uint32_t op);
/* Appends the rows of the image, each as u8 key length, key, be32 value length, value. */
void naive_image(const struct naive_cut *cut, struct msy_buf *rows, uint8_t digest[32]);

#endif
