/* SPDX-License-Identifier: Apache-2.0 */
/* The stored formats of federated tasks, which docs/internals/federated.md specifies. The structs
 * that consist only of bytes have the stored layout. */
#ifndef MSY_ML_FEDERATED_FORMAT_H
#define MSY_ML_FEDERATED_FORMAT_H

#include <sodium.h>

#include <meshsync/federated.h>

#include "ml/common/common.h"
#include "ml/federated/mechanism.h"

enum {
    MSY_FED_FORMAT = 1,
    MSY_FED_HASH_BYTES = 32,
    MSY_FED_PART_WORDS = 1 << 18,
    MSY_FED_PARTS_MAX = MESHSYNC_TASK_PARAMETERS_MAX / MSY_FED_PART_WORDS + 1
};

/* ---- definition.c ---- */

struct msy_fed_definition {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    double clip;
    uint64_t wait_ms;
    uint64_t sigma; /* 0 without noise. */
    uint32_t size, rounds, minimum, contributors_count, aggregators_count;
    uint8_t aggregators[MESHSYNC_TASK_AGGREGATORS_MAX][MESHSYNC_NODE_ID_BYTES];
    uint8_t contributors[MESHSYNC_TASK_CONTRIBUTORS_MAX][MESHSYNC_NODE_ID_BYTES];
};

/* A present or earlier key of a member. */
struct msy_fed_member {
    uint8_t key[MESHSYNC_NODE_ID_BYTES];
    meshsync_access now;
};

/* Turns a user's JSON into a stored definition, which the caller frees. */
meshsync_status msy_fed_definition_make(meshsync_bytes json, const uint8_t *space,
                                        const struct msy_fed_member *members, size_t members_count,
                                        char **text, meshsync_error *error);
meshsync_status msy_fed_definition_parse(meshsync_bytes text, struct msy_fed_definition *out,
                                         meshsync_error *error);

/* ---- format.c ---- */

enum msy_fed_step { MSY_FED_KEY, MSY_FED_INPUT, MSY_FED_LIST, MSY_FED_SHARE, MSY_FED_RESULT };

/* Why a round is void. The last three blame a contributor, and the others an aggregator. */
enum msy_fed_void {
    MSY_FED_VALID,
    MSY_FED_NO_KEY,
    MSY_FED_BAD_LIST,
    MSY_FED_BAD_SHARE,
    MSY_FED_BAD_INPUT,
    MSY_FED_BAD_SEED,
    MSY_FED_BAD_NAMES
};

struct msy_fed_verdict {
    uint8_t reason;   /* enum msy_fed_void. */
    uint8_t blame[2]; /* The index of a device. */
};

/* The contents of a sealed box. */
struct msy_fed_seed {
    uint8_t task[MSY_FED_HASH_BYTES], round[4], device[MESHSYNC_NODE_ID_BYTES];
    uint8_t seed[MSY_FED_SEED_BYTES];
};
enum { MSY_FED_BOX_BYTES = sizeof(struct msy_fed_seed) + crypto_box_SEALBYTES };

struct msy_fed_listed {
    uint8_t contributor[2], hash[MSY_FED_HASH_BYTES];
};

/* A decoded record. Its header has the format, the verdict, the body and the hashes of parts. */
struct msy_fed_record {
    struct msy_fed_verdict verdict;
    meshsync_bytes body;
    uint8_t parts[MSY_FED_PARTS_MAX][MSY_FED_HASH_BYTES];
    uint8_t hash[MSY_FED_HASH_BYTES]; /* Of the whole header. */
    uint64_t written_ms;
};

/* The private file of an aggregator. A valid answer's vector follows it. */
struct msy_fed_vault {
    uint8_t format, answered, round[4];
    struct msy_fed_verdict verdict;
    uint8_t padding[7];
    uint8_t public_key[crypto_box_PUBLICKEYBYTES];
    uint8_t secret_key[crypto_box_SECRETKEYBYTES]; /* Zeros once it has answered. */
    uint8_t list[MSY_FED_HASH_BYTES];              /* The list that it answered. */
};

/* The private file of a contributor: its latest round, and a hash of that round's keys. */
struct msy_fed_pin {
    uint8_t format, round[4], keys[MSY_FED_HASH_BYTES];
};

static inline size_t msy_fed_words(const struct msy_fed_definition *definition)
{
    return (size_t)definition->size + 1;
}

void msy_fed_hash(meshsync_bytes bytes, uint8_t hash[MSY_FED_HASH_BYTES]);
struct msy_fed_verdict msy_fed_blame(enum msy_fed_void reason, uint32_t index);
/* The number of parts of a record's vector, which is 0 if it has none. */
size_t msy_fed_parts(const struct msy_fed_definition *definition, enum msy_fed_step step,
                     struct msy_fed_verdict verdict);
/* Borrows the body. A list is valid only with `minimum` or more distinct contributors. */
bool msy_fed_record_parse(const struct msy_fed_definition *definition, enum msy_fed_step step,
                          meshsync_bytes header, struct msy_fed_record *record);
size_t msy_fed_vault_bytes(const struct msy_fed_definition *definition,
                           const struct msy_fed_vault *vault);
bool msy_fed_vault_valid(const struct msy_fed_definition *definition, meshsync_bytes file);

/* ---- account.c ---- */

enum {
    MSY_FED_LIVES_MAX = 256, /* How often a budget can be set again after its file was lost. */
    MSY_FED_ACCOUNT_BYTES_MAX = 17 + 16 * MSY_FED_LIVES_MAX
};

/* A budget, as its file and the ledger store it. Each file that the budget ever had counts its own
 * costs, so costs from before a restore are added whenever they become known. */
struct msy_fed_account {
    double epsilon, delta;
    uint32_t lives_count;
    struct {
        uint64_t id, cost;
    } lives[MSY_FED_LIVES_MAX]; /* The first is that of the file. */
};

bool msy_fed_account_parse(meshsync_bytes bytes, struct msy_fed_account *account);
/* Writes at most MSY_FED_ACCOUNT_BYTES_MAX bytes, and returns them. */
meshsync_bytes msy_fed_account_encode(const struct msy_fed_account *account, uint8_t *out);
/* Keeps the higher cost of each life. Returns false if there are too many. */
bool msy_fed_account_merge(struct msy_fed_account *account, const struct msy_fed_account *other);
uint64_t msy_fed_account_spent(const struct msy_fed_account *account);
uint64_t msy_fed_account_left(const struct msy_fed_account *account);

#endif
