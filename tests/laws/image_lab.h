/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Helpers for the tests of images. They write changes for devices of the lab, including those that
 * only a faulty device would write, and run the builder on a copy of a replica's store.
 */
#ifndef TESTS_LAWS_IMAGE_LAB_H
#define TESTS_LAWS_IMAGE_LAB_H

#include "laws/lab.h"
#include "laws/naive_image.h"
#include "replica/image_build.h"

extern struct lab image_lab;
/* Open and close the lab; for cmocka. */
int image_setup(void **state);
int image_teardown(void **state);
void image_must(meshsync_status status);
uint32_t image_draw(uint32_t bound);

/* ---- Writing changes ---- */

enum { IMAGE_FIRST_AUTHOR = 2 }; /* The replicas before it only receive. */

struct image_author {
    struct msy_change_builder builder; /* Holds the change after image_finish(). */
    struct msy_change_header header;
    struct msy_change change;
    struct msy_buf hashes;
    struct msy_tip tip; /* Of the finished change. */
};
extern struct image_author image_author;

/* Begins a change that follows `before`, or an epoch that does. `before` may be NULL for an
 * epoch. */
void image_begin(uint32_t device, const struct msy_tip *before, bool new_epoch);
/* Adds an op, whose path has one part, or two if `field` is not NULL. */
void image_op(const char *collection, uint32_t kind, const char *key, const char *field,
              meshsync_bytes payload);
void image_kill(const struct msy_tip *tip, uint32_t index);
void image_finish(uint32_t device, bool valid_signature);
/* Adds the finished change to the model, and returns its index. */
uint32_t image_add(void);
struct msy_tip image_tip(uint32_t index);

/* Adds random changes to the model. */
void image_random_history(uint32_t count, bool forks);
/* Gives a replica all changes that it lacks, in a random causal order. */
void image_deliver(uint32_t replica);
/* The changes that every replica starts with, and the ancestors of `tips` random changes. */
struct naive_cut image_random_cut(uint32_t tips);

/* ---- Building ---- */

/* A copy of a replica's store, with an open write transaction. */
struct image_store {
    struct msy_store *store;
    struct msy_store_txn *txn;
    uint32_t space;
};
struct image_store image_open(uint32_t replica);
void image_close(struct image_store *store);
/* The LSN of a change, or 0 if it is not stored. */
uint64_t image_lsn(const struct image_store *store, uint32_t index);
/* Marks exactly the excluded changes of the cut as such, and creates a slot to build it in. */
struct msy_pins image_slot(const struct image_store *store, const struct naive_cut *cut,
                           uint32_t flags);
/* Creates a slot for a cut that is given as a vector. */
struct msy_pins image_slot_at(const struct image_store *store, const struct msy_vector *cut,
                              uint32_t flags);
struct msy_image_job *image_job(const struct msy_pins *pins);
/* Runs one step with the given amount of work. */
struct msy_image_result image_step(struct msy_image_job *job, struct msy_store_txn *txn,
                                   uint32_t pieces);
/* Builds a slot in steps of random length, sometimes after an abandoned attempt. */
struct msy_image_result image_build(const struct msy_pins *pins);
/* Signs a built slot with the founder's key and holds it. */
void image_hold(struct msy_pins *pins, const struct msy_image_result *result);
/* Fails the test unless the slot has exactly the rows, and `result` the digest, of the oracle. */
void image_expect(const struct msy_pins *pins, const struct msy_image_result *result,
                  const struct naive_cut *cut);
/* Appends the whole download of an image to `out`, read in pieces of about `budget_bytes`. */
void image_download(const struct msy_pins *pins, const uint8_t *digest, size_t budget_bytes,
                    struct msy_buf *out);

/* ---- Altering the log as compaction and erasure do ---- */

/* Drops or redacts ops. `forms` has one enum msy_op_form per op. */
void image_trim(const struct image_store *store, uint32_t index, const uint8_t *forms);
/* Removes a change from the log. It leaves a stub, as release 0.2 did, or nothing. */
void image_discard(const struct image_store *store, uint32_t index, bool stub);

#endif
