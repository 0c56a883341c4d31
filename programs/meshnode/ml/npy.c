/* SPDX-License-Identifier: Apache-2.0 */
/* The .npy format, versions 1 to 3: a Python dictionary that describes the bytes that follow it. */
#include "ml/npy.h"

#include <endian.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NPY_HEADER_CHARS_MAX = 256 }; /* Without spaces. Only structured types need more. */
static const char npy_malformed[] = "has a malformed header; save it again with numpy.save()";
static const char npy_not_real[] =
    "must hold real numbers of at most 64 bits; convert it with .astype(float)";

static bool npy_skip(const char **at, const char *text)
{
    const bool found = strncmp(*at, text, strlen(text)) == 0;
    *at += found ? strlen(text) : 0;
    return found;
}

static const char *npy_read_type(const char **at, struct npy *npy)
{
    const char *text = *at;
    if (strlen(text) < 5 || text[0] != '\'' || text[4] != '\'' || strchr("<>|", text[1]) == NULL ||
        strchr("fiub", text[2]) == NULL) {
        return npy_not_real;
    }
    const char *sizes = text[2] == 'f' ? "248" : text[2] == 'b' ? "1" : "1248";
    npy->big_endian = text[1] == '>';
    npy->kind = text[2];
    npy->item_bytes = (size_t)(text[3] - '0');
    *at += 5;
    return strchr(sizes, text[3]) != NULL && (text[1] != '|' || text[3] == '1') ? NULL
                                                                                : npy_not_real;
}

static const char *npy_read_shape(const char **at, struct npy *npy)
{
    npy->rows = npy->columns = 1;
    for (int dims = 0; !npy_skip(at, ")"); dims++) {
        const size_t digits = strspn(*at, "0123456789");
        if (digits == 0 || digits > 18) {
            return npy_malformed;
        }
        if (dims == 2) {
            return "has more than two dimensions; flatten each row";
        }
        npy->rows = npy->columns;
        npy->columns = (size_t)strtoull(*at, NULL, 10);
        *at += digits;
        (void)npy_skip(at, "L"); /* Python 2 wrote it. */
        (void)npy_skip(at, ",");
    }
    return NULL;
}

static const char *npy_read_header(meshsync_bytes header, struct npy *npy)
{
    char text[NPY_HEADER_CHARS_MAX + 1] = "";
    const char *at = text;
    unsigned seen = 0;
    for (size_t i = 0, len = 0; i < header.len && len < NPY_HEADER_CHARS_MAX; i++) {
        if (header.data[i] != ' ' && header.data[i] != '\n') {
            text[len++] = (char)(header.data[i] == '"' ? '\'' : header.data[i]);
        }
    }
    const char *problem = npy_skip(&at, "{") ? NULL : npy_malformed;
    while (problem == NULL && strcmp(at, "}") != 0) {
        if (npy_skip(&at, "'descr':")) {
            seen |= 1;
            problem = npy_read_type(&at, npy);
        } else if (npy_skip(&at, "'shape':(")) {
            seen |= 2;
            problem = npy_read_shape(&at, npy);
        } else if (npy_skip(&at, "'fortran_order':")) {
            seen |= 4;
            npy->by_column = npy_skip(&at, "True");
            problem = npy->by_column || npy_skip(&at, "False") ? NULL : npy_malformed;
        } else {
            problem = npy_malformed;
        }
        (void)npy_skip(&at, ",");
    }
    return problem != NULL || seen == 7 ? problem : npy_malformed;
}

static uint64_t npy_bits(const uint8_t *bytes, size_t len, bool big_endian)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < len; i++) {
        bits = bits << 8 | bytes[big_endian ? i : len - 1 - i];
    }
    return bits;
}

const char *npy_parse(meshsync_bytes file, struct npy *npy)
{
    *npy = (struct npy){0};
    if (file.len < 12 || memcmp(file.data, "\x93NUMPY", 6) != 0) {
        return "is not a .npy file; write one array with numpy.save(), not as .npz, text or a "
               "pickle";
    }
    if (file.data[6] < 1 || file.data[6] > 3) {
        return "has an unknown version of the .npy format";
    }
    const size_t start = file.data[6] == 1 ? 10 : 12;
    const size_t len = (size_t)npy_bits(file.data + 8, start - 8, false);
    const char *problem = len > file.len - start
                              ? "is truncated"
                              : npy_read_header((meshsync_bytes){file.data + start, len}, npy);
    if (problem != NULL) {
        return problem;
    }
    size_t bytes = 0;
    if (__builtin_mul_overflow(npy->rows, npy->columns * npy->item_bytes, &bytes) ||
        bytes > file.len - start - len) {
        return "is truncated";
    }
    npy->data = file.data + start + len;
    return bytes == file.len - start - len ? NULL
                                           : "has bytes after its array; save one array per file";
}

static double npy_half(uint64_t bits)
{
    const int exponent = (int)(bits >> 10 & 31);
    const double fraction = (double)(bits & 1023);
    const double value = exponent == 31  ? (double)NAN
                         : exponent == 0 ? ldexp(fraction, -24)
                                         : ldexp(fraction + 1024, exponent - 25);
    return bits >> 15 != 0 ? -value : value;
}

static double npy_value(const struct npy *npy, const uint8_t *item)
{
    const uint64_t bits = npy_bits(item, npy->item_bytes, npy->big_endian);
    const uint64_t sign = UINT64_C(1) << ((8 * npy->item_bytes - 1) & 63);
    const uint32_t low = (uint32_t)bits;
    double wide = 0;
    float single = 0;
    if (npy->kind != 'f') {
        return npy->kind == 'i'   ? (double)(int64_t)((bits ^ sign) - sign)
               : npy->kind == 'b' ? (double)(bits != 0)
                                  : (double)bits;
    }
    memcpy(&wide, &bits, sizeof wide);
    memcpy(&single, &low, sizeof single);
    return npy->item_bytes == 8 ? wide : npy->item_bytes == 4 ? (double)single : npy_half(bits);
}

void npy_get_row(const struct npy *npy, size_t row, double *values)
{
    for (size_t i = 0; i < npy->columns; i++) {
        const size_t at = npy->by_column ? i * npy->rows + row : row * npy->columns + i;
        values[i] = npy_value(npy, npy->data + at * npy->item_bytes);
    }
}

void npy_write(struct io *io, const double *values, size_t count)
{
    char header[118]; /* With the 10 bytes before it, this aligns the values. */
    const int len = snprintf(header, sizeof header,
                             "{'descr': '%cf8', 'fortran_order': False, 'shape': (%zu,), }",
                             htole16(1) == 1 ? '<' : '>', count);
    memset(header + len, ' ', sizeof header - (size_t)len);
    header[sizeof header - 1] = '\n';
    io_out(io, "\x93NUMPY\x01\x00\x76\x00", 10);
    io_out(io, header, sizeof header);
    io_out(io, values, count * sizeof *values);
}
