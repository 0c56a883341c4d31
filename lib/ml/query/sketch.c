/* SPDX-License-Identifier: Apache-2.0 */
/* Makes sketches of vectors, and computes bounds and exact distances. */
#include "ml/query/sketch.h"

#include <math.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

enum {
    SKETCH_LANES = 8, /* Of the widest kernel. */
    SKETCH_STEPS = 32767,
    SKETCH_AHEAD_BYTES = 2048 /* Hardware prefetching stops at the end of each page. */
};

static size_t sketch_pairs(size_t length)
{
    return ((length + 1) / 2 + SKETCH_LANES - 1) / SKETCH_LANES * SKETCH_LANES;
}

size_t msy_sketch_bytes(size_t length)
{
    return sizeof(struct msy_sketch) + sketch_pairs(length) * sizeof(uint32_t);
}

static double sketch_float(const uint8_t *in)
{
    const uint32_t bits =
        in[0] | (uint32_t)in[1] << 8 | (uint32_t)in[2] << 16 | (uint32_t)in[3] << 24;
    float real = 0;
    memcpy(&real, &bits, sizeof real);
    return real;
}

static double sketch_element(int32_t kind, const uint8_t *in, size_t size)
{
    uint64_t bits = kind <= MESHSYNC_KIND_I8 && in[size - 1] >= 0x80 ? UINT64_MAX : 0;
    double real = 0;
    for (size_t i = size; i > 0; i--) {
        bits = bits << 8 | in[i - 1];
    }
    if (kind == MESHSYNC_KIND_F2) {
        const uint64_t exponent = bits >> 10 & 31, fraction = bits & 1023;
        real = exponent == 31
                   ? (double)NAN
                   : (double)(exponent == 0 ? fraction : (fraction + 1024) << (exponent - 1)) *
                         0x1p-24;
        return bits >> 15 != 0 ? -real : real;
    }
    memcpy(&real, &bits, sizeof real);
    return kind == MESHSYNC_KIND_F8   ? real
           : kind <= MESHSYNC_KIND_I8 ? (double)(int64_t)bits
                                      : (double)bits;
}

/* Appends the numbers in a cell at *at. Returns false if it holds others, or too many. */
static bool sketch_flatten(const meshsync_cell *cell, double **at, const double *end)
{
    const int32_t kind = cell->type.kind;
    if (cell->type.lists > 0) {
        bool fits = true;
        for (size_t i = 0; fits && i < cell->items_count; i++) {
            fits = sketch_flatten(&cell->items[i], at, end);
        }
        return fits;
    }
    const size_t size = cell->type.dims_count > 0 ? meshsync_dtype_bytes(kind) : 0;
    const size_t count = size > 0 ? cell->bytes.len / size : 1;
    double *out = *at;
    if (kind > MESHSYNC_KIND_F8 || count > (size_t)(end - out)) {
        return false;
    }
    *at += count;
    if (size == 0) {
        *out = kind == MESHSYNC_KIND_NULL ? (double)NAN
               : kind >= MESHSYNC_KIND_F2 ? cell->real
               : kind == MESHSYNC_KIND_U8 ? (double)(uint64_t)cell->integer
                                          : (double)cell->integer;
        return true;
    }
    for (size_t i = 0; i < count; i++) {
        const uint8_t *in = cell->bytes.data + i * size;
        out[i] = kind == MESHSYNC_KIND_F4 ? sketch_float(in) : sketch_element(kind, in, size);
    }
    return true;
}

static double sketch_dot(const double *a, const double *b, size_t length)
{
    double even = 0, odd = length % 2 != 0 ? a[length - 1] * b[length - 1] : 0;
    for (size_t i = 0; i + 1 < length; i += 2) {
        even += a[i] * b[i];
        odd += a[i + 1] * b[i + 1];
    }
    return even + odd;
}

static double sketch_largest(const double *elements, size_t length)
{
    double largest = 0;
    for (size_t i = 0; i < length; i++) {
        largest = fabs(elements[i]) > largest ? fabs(elements[i]) : largest;
    }
    return largest;
}

enum msy_vector_state msy_vector_read(const meshsync_cell *cell, size_t length, double *elements,
                                      double *squares)
{
    double *end = elements;
    if (cell == NULL) {
        return MSY_VECTOR_ABSENT;
    }
    if (cell->type.lists > 0 ? cell->items_count == 0 : cell->type.kind == MESHSYNC_KIND_NULL) {
        return MSY_VECTOR_SKIPPED;
    }
    if (!sketch_flatten(cell, &end, elements + length) || end != elements + length) {
        return MSY_VECTOR_UNFIT;
    }
    *squares = sketch_dot(elements, elements, length);
    if (*squares <= MSY_NORM_MAX * MSY_NORM_MAX) {
        return MSY_VECTOR_VALID;
    }
    for (size_t i = 0; i < length; i++) {
        if (!isfinite(elements[i])) {
            return MSY_VECTOR_SKIPPED;
        }
    }
    return MSY_VECTOR_UNFIT;
}

void msy_sketch_make(const meshsync_cell *cell, size_t length, double *scratch,
                     struct msy_sketch *sketch)
{
    double squares = 0;
    sketch->state = msy_vector_read(cell, length, scratch, &squares);
    if (sketch->state != MSY_VECTOR_VALID) {
        return;
    }
    const double largest = sketch_largest(scratch, length);
    if (sqrt(squares) < 1 / MSY_NORM_MAX) {
        sketch->norm = largest > 0 ? 1 : 0;
        return;
    }
    const double scale = SKETCH_STEPS / largest;
    sketch->step = largest / SKETCH_STEPS;
    sketch->norm = (float)(sqrt(squares) * scale);
    for (size_t i = 0; i < length; i += 2) {
        /* The offset makes the cast round to nearest, and leaves the two's complement. */
        const uint32_t even = (uint32_t)(scratch[i] * scale + 65536.5);
        const uint32_t odd = i + 1 < length ? (uint32_t)(scratch[i + 1] * scale + 65536.5) : 0;
        sketch->pairs[i / 2] = (even & 0xffff) | odd << 16;
    }
}

/* The body of a kernel for registers of `size` bytes. It adds to `sum` the dot product with the
 * integers, or else the squared distance to the integers times `step`. */
#define SKETCH_SUM(size)                                                                           \
    do {                                                                                           \
        typedef float floats __attribute__((vector_size(size)));                                   \
        typedef int32_t ints __attribute__((vector_size(size)));                                   \
        typedef uint32_t words __attribute__((vector_size(size)));                                 \
        const bool dot = probe->search->metric == MESHSYNC_DISTANCE_DOT;                           \
        floats first = {0}, second = {0}, even, odd;                                               \
        words both;                                                                                \
        for (size_t i = 0; i < probe->pairs; i += (size) / sizeof *pairs) {                        \
            __builtin_prefetch((const void *)((uintptr_t)(pairs + i) + SKETCH_AHEAD_BYTES));       \
            memcpy(&both, pairs + i, size);                                                        \
            memcpy(&even, probe->elements + i, size);                                              \
            memcpy(&odd, probe->elements + probe->pairs + i, size);                                \
            floats x = __builtin_convertvector((ints)(both << 16) >> 16, floats);                  \
            floats y = __builtin_convertvector((ints)both >> 16, floats);                          \
            if (!dot) {                                                                            \
                x = even -= x * step;                                                              \
                y = odd -= y * step;                                                               \
            }                                                                                      \
            first += even * x;                                                                     \
            second += odd * y;                                                                     \
        }                                                                                          \
        first += second;                                                                           \
        for (size_t i = 0; i < (size) / sizeof sum; i += 4) {                                      \
            sum += (first[i] + first[i + 1]) + (first[i + 2] + first[i + 3]);                      \
        }                                                                                          \
    } while (0)

/* Compiles to SSE2 or NEON. */
static float sketch_portable(const struct msy_probe *probe, const uint32_t *pairs, float step)
{
    float sum = 0;
    SKETCH_SUM(16); /* NOLINT(performance-no-int-to-ptr): it prefetches past the block. */
    return sum;
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static float sketch_avx2(const struct msy_probe *probe,
                                                         const uint32_t *pairs, float step)
{
    float sum = 0;
    SKETCH_SUM(32); /* NOLINT(performance-no-int-to-ptr): it prefetches past the block. */
    return sum;
}
#endif

meshsync_status msy_probe_init(struct msy_probe *probe, const meshsync_search *search,
                               bool portable, meshsync_error *error)
{
    const double squares = sketch_dot(search->vector, search->vector, search->length);
    const double norm = sqrt(squares);
    const bool tiny = norm < 1 / MSY_NORM_MAX;
    if (!(norm <= MSY_NORM_MAX)) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "the vector has NaN, an infinity or a norm above 1e140: pass finite numbers");
    }
    if (search->metric == MESHSYNC_DISTANCE_COSINE &&
        sketch_largest(search->vector, search->length) == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a zero vector has no cosine distance: pass another vector or metric");
    }
    /* Each element is off by at most half a step, and each float operation by 2^-24. */
    *probe = (struct msy_probe){.search = search,
                                .squares = squares,
                                .tiny = tiny,
                                .inverse = tiny ? 1 : 1 / norm,
                                .rounding = 0.51 * sqrt((double)search->length),
                                .slack = (double)(search->length + 64) * 0x1p-26,
                                .pairs = sketch_pairs(search->length),
                                .kernel = sketch_portable};
#if defined(__x86_64__)
    probe->kernel = !portable && __builtin_cpu_supports("avx2") ? sketch_avx2 : probe->kernel;
#else
    (void)portable;
#endif
    probe->elements = calloc(2 * probe->pairs, sizeof *probe->elements);
    if (probe->elements == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t i = 0; i < search->length; i++) {
        probe->elements[i % 2 * probe->pairs + i / 2] = (float)(search->vector[i] * probe->inverse);
    }
    return MESHSYNC_OK;
}

void msy_probe_fini(struct msy_probe *probe)
{
    if (probe->elements != NULL) {
        sodium_memzero(probe->elements, 2 * probe->pairs * sizeof *probe->elements);
    }
    free(probe->elements);
}

bool msy_probe_bound(const struct msy_probe *probe, const struct msy_sketch *sketch, double *low,
                     double *high)
{
    const int32_t metric = probe->search->metric;
    double estimate = 0, margin = 0;
    if (sketch->state != MSY_VECTOR_VALID ||
        (metric == MESHSYNC_DISTANCE_COSINE && sketch->norm == 0)) {
        return false;
    }
    if (metric == MESHSYNC_DISTANCE_DOT) {
        estimate = -sketch->step * probe->kernel(probe, sketch->pairs, 0);
        margin = sketch->step * (probe->rounding + probe->slack * sketch->norm) + 2 / MSY_NORM_MAX;
    } else if (metric == MESHSYNC_DISTANCE_COSINE && (sketch->step == 0 || probe->tiny)) {
        margin = INFINITY;
    } else {
        /* The cosine distance grows with the Euclidean distance of the normalized vectors. The
         * triangle inequality bounds the error of that. */
        const double step =
            metric == MESHSYNC_DISTANCE_L2 ? sketch->step * probe->inverse : 1 / sketch->norm;
        if (step > 1e10) { /* The floats could overflow. */
            margin = INFINITY;
        } else {
            estimate = sqrtf(probe->kernel(probe, sketch->pairs, (float)step));
            margin = step * probe->rounding + probe->slack * (1 + estimate) +
                     probe->inverse * (2 / MSY_NORM_MAX);
        }
    }
    *low = estimate - margin;
    *high = estimate + margin;
    return true;
}

/* `scale` is a power of two, and so does not round. */
static double sketch_euclidean(const double *a, const double *b, size_t length, double scale)
{
    double sum = 0;
    for (size_t i = 0; i < length; i++) {
        const double apart = (a[i] - b[i]) * scale;
        sum += apart * apart;
    }
    return sqrt(sum) / scale;
}

/* Half the squared distance of the normalized vectors. Unlike 1 minus the cosine, it neither
 * cancels nor underflows. Dividing by the largest elements first gives parallel vectors 0. */
static double sketch_careful_cosine(const double *a, const double *b, size_t length)
{
    const double a_max = sketch_largest(a, length), b_max = sketch_largest(b, length);
    double a_squares = 0, b_squares = 0, sum = 0;
    for (size_t i = 0; i < length; i++) {
        const double x = a[i] / a_max, y = b[i] / b_max;
        a_squares += x * x;
        b_squares += y * y;
    }
    const double ratio = sqrt(a_squares / b_squares);
    for (size_t i = 0; i < length; i++) {
        const double apart = a[i] / a_max - b[i] / b_max * ratio;
        sum += apart * apart;
    }
    return sum / (2 * a_squares);
}

double msy_probe_distance(const struct msy_probe *probe, const double *elements, double squares)
{
    const meshsync_search *search = probe->search;
    if (search->metric == MESHSYNC_DISTANCE_L2) {
        const double plain = sketch_euclidean(elements, search->vector, search->length, 1);
        return plain >= 1 / MSY_NORM_MAX
                   ? plain
                   : sketch_euclidean(elements, search->vector, search->length, 0x1p600);
    }
    const double dot = sketch_dot(elements, search->vector, search->length);
    if (search->metric == MESHSYNC_DISTANCE_DOT) {
        return 0 - dot;
    }
    const double product = squares * probe->squares;
    const double norms = isnormal(product) ? sqrt(product) : sqrt(squares) * sqrt(probe->squares);
    const double plain = probe->tiny || sqrt(squares) < 1 / MSY_NORM_MAX ? 0 : 1 - dot / norms;
    return fmin(
        plain > 1e-6 ? plain : sketch_careful_cosine(elements, search->vector, search->length), 2);
}
