/* SPDX-License-Identifier: Apache-2.0 */
/* Reads vectors from cells, and runs a permutation test of the energy distance. */
#include "ml/profile/embedding.h"

#include <stdlib.h>

#include "ml/profile/numeral.h"

enum {
    EMBEDDING_VECTORS_MAX = 1024, /* The test takes quadratic time and memory. */
    /* Large samples get fewer permutations, since their margin is far below usual thresholds. */
    EMBEDDING_ADDITIONS_MAX = 100000000,
    EMBEDDING_PERMUTATIONS_MIN = 200
};

static double embedding_element(int32_t kind, const uint8_t *bytes, size_t size)
{
    uint64_t bits = 0;
    for (size_t i = size; i > 0; i--) {
        bits = bits << 8 | bytes[i - 1];
    }
    const bool negative = bytes[size - 1] >= 0x80;
    if (kind == MESHSYNC_KIND_F8) {
        double number;
        memcpy(&number, &bits, sizeof number);
        return number;
    }
    if (kind == MESHSYNC_KIND_F4) {
        const uint32_t word = (uint32_t)bits;
        float number;
        memcpy(&number, &word, sizeof number);
        return (double)number;
    }
    if (kind == MESHSYNC_KIND_F2) {
        const int exponent = (int)(bits >> 10 & 31);
        const double fraction = (double)(bits & 1023);
        const double number = ldexp(exponent == 0 ? 2 * fraction : 1024 + fraction, exponent - 25);
        return exponent == 31 ? (double)NAN : negative ? -number : number;
    }
    return negative && kind <= MESHSYNC_KIND_I8
               ? (double)(int64_t)(bits | UINT64_MAX << (8 * size - 1))
               : (double)bits;
}

static double embedding_scalar(const meshsync_cell *cell)
{
    const int32_t kind = cell->type.kind;
    if (cell->type.lists + cell->type.dims_count > 0 || kind < MESHSYNC_KIND_BOOL ||
        kind > MESHSYNC_KIND_F8) {
        return (double)NAN;
    }
    return kind >= MESHSYNC_KIND_F2   ? cell->real
           : kind == MESHSYNC_KIND_U8 ? (double)(uint64_t)cell->integer
                                      : (double)cell->integer;
}

/* Reads text such as "[1, 2.5]". */
static size_t embedding_parse(meshsync_bytes text, double *out)
{
    size_t length = 0;
    if (text.len < 2 || text.data[0] != '[' || text.data[text.len - 1] != ']') {
        return 0;
    }
    for (size_t start = 1, i = 1; i < text.len; i++) {
        meshsync_cell cell;
        if (text.data[i] != ',' && i + 1 < text.len) {
            continue;
        }
        if (length == MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX ||
            !msy_numeral_read(msy_bytes(text.data + start, i - start), &cell)) {
            return 0;
        }
        out[length++] = embedding_scalar(&cell);
        start = i + 1;
    }
    return length;
}

/* Returns the length of the vector, or 0 if the cell holds none. */
static size_t embedding_read(const meshsync_cell *cell, double *out)
{
    const int32_t kind = cell->type.kind;
    if (cell->type.lists > 0) {
        if (cell->items == NULL || cell->items_count > MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX) {
            return 0;
        }
        for (size_t i = 0; i < cell->items_count; i++) {
            out[i] = embedding_scalar(&cell->items[i]);
        }
        return cell->items_count;
    }
    if (cell->bytes.data == NULL) {
        return 0;
    }
    if (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_JSON) {
        return embedding_parse(cell->bytes, out);
    }
    const size_t size = cell->type.dims_count > 0 ? meshsync_dtype_bytes(kind) : 0;
    if (size == 0 || cell->bytes.len / size > MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX) {
        return 0;
    }
    for (size_t i = 0; i < cell->bytes.len / size; i++) {
        out[i] = embedding_element(kind, cell->bytes.data + i * size, size);
    }
    return cell->bytes.len / size;
}

void msy_embedding_add(struct msy_embedding *embedding, const meshsync_cell *cell, double *scratch)
{
    const size_t length = embedding_read(cell, scratch);
    bool fit = length > 0;
    for (size_t i = 0; fit && i < length; i++) {
        fit = fabs(scratch[i]) < 1e150; /* The sum of squares must be finite too. */
    }
    if (!fit) {
        /* Unless the column was named, another kind of value shows that it is no embedding. */
        embedding->unfit += length > 0 || embedding->wanted;
    } else if (embedding->sample.seen > 0 && embedding->sample.width != length) {
        embedding->ragged = true;
    } else {
        msy_sample_add(&embedding->sample, scratch, length, 1, EMBEDDING_VECTORS_MAX);
    }
}

void msy_embedding_merge(struct msy_embedding *embedding, const struct msy_embedding *other)
{
    embedding->wanted = embedding->wanted || other->wanted;
    embedding->unfit += other->unfit;
    embedding->ragged = embedding->ragged || other->ragged ||
                        (embedding->sample.seen > 0 && other->sample.seen > 0 &&
                         embedding->sample.width != other->sample.width);
    if (!embedding->ragged) {
        msy_sample_merge(&embedding->sample, &other->sample, EMBEDDING_VECTORS_MAX);
    }
}

/* ---- The test ---- */

/* The vectors of both sides, starting with those of the smaller side. */
struct energy {
    size_t count;
    size_t smaller;
    double total;                           /* Of the distances of all pairs. */
    double sums[2 * EMBEDDING_VECTORS_MAX]; /* Of each vector's distances. */
    size_t members[EMBEDDING_VECTORS_MAX];  /* The vectors that count as the smaller side. */
    double pairs[];                         /* The lower triangle of the distance matrix. */
};

static void energy_fill(struct energy *energy, const struct msy_sample *a,
                        const struct msy_sample *b)
{
    const size_t width = a->width;
    double *pair = energy->pairs;
    for (size_t i = 0; i < energy->count; i++) {
        const void *x = i < a->count ? a->words + i * width : b->words + (i - a->count) * width;
        for (size_t j = 0; j < i; j++, pair++) {
            const void *y = j < a->count ? a->words + j * width : b->words + (j - a->count) * width;
            double squares = 0;
            for (size_t k = 0; k < width; k++) {
                const double difference = ((const double *)x)[k] - ((const double *)y)[k];
                squares += difference * difference;
            }
            *pair = sqrt(squares);
            energy->sums[i] += *pair;
            energy->sums[j] += *pair;
            energy->total += *pair;
        }
    }
}

/* Returns the root of the unbiased energy distance, as a share of its greatest possible value. */
static double energy_distance(const struct energy *energy)
{
    const double n = (double)energy->smaller;
    const double m = (double)energy->count - n;
    double within = 0;
    double between = 0;
    for (size_t i = 0; i < energy->smaller; i++) {
        const size_t member = energy->members[i];
        const double *row = energy->pairs + (member * member - member) / 2;
        between += energy->sums[member];
        for (size_t j = 0; j < i; j++) {
            within += row[energy->members[j]];
        }
    }
    between -= 2 * within;
    const double rest = fmax(0, energy->total - within - between);
    const double spread = within / (n * (n - 1)) + rest / (m * (m - 1));
    return between > 0 ? sqrt(fmax(0, 1 - spread * n * m / between)) : 0;
}

bool msy_embedding_measure(const struct msy_sample *a, const struct msy_sample *b,
                           const struct msy_tolerance *tolerance, struct msy_distance *distance)
{
    const struct msy_sample *smaller = a->count <= b->count ? a : b;
    const size_t count = a->count + b->count;
    struct energy *energy = calloc(1, sizeof *energy + count * count / 2 * sizeof(double));
    uint64_t random = 0;
    if (energy == NULL) {
        return false;
    }
    energy->count = count;
    energy->smaller = smaller->count;
    energy_fill(energy, smaller, smaller == a ? b : a);
    for (size_t i = 0; i < smaller->count; i++) {
        energy->members[i] = i;
    }
    const double found = energy_distance(energy);
    const double additions = (double)(smaller->count * smaller->count) / 2 + (double)count;
    const size_t rounds = (size_t)fmax(
        EMBEDDING_PERMUTATIONS_MIN, fmin(1 / tolerance->rate, EMBEDDING_ADDITIONS_MAX / additions));
    /* A few vectors can miss a whole cluster, which no permutation of them would reveal. */
    double margin = sqrt((1 / (double)a->count + 1 / (double)b->count) / 2);
    for (size_t done = 0; done < rounds; done++) {
        for (size_t i = 0, chosen = 0; i < count; i++) {
            if (msy_sample_random(&random) % (count - i) < smaller->count - chosen) {
                energy->members[chosen++] = i;
            }
        }
        margin = fmax(margin, energy_distance(energy) + 1e-9); /* Rounding must not break ties. */
    }
    *distance = (struct msy_distance){.low = found, .high = found, .margin = margin};
    free(energy);
    return true;
}
