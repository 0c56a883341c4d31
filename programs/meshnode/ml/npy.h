/* SPDX-License-Identifier: Apache-2.0 */
/* Reads vectors and matrices of real numbers from NumPy's .npy files, and writes vectors. */
#ifndef MESHNODE_ML_NPY_H
#define MESHNODE_ML_NPY_H

#include "cli.h"

struct npy {
    const uint8_t *data;  /* Borrowed from the file. */
    size_t rows, columns; /* A vector is one row. */
    size_t item_bytes;
    char kind; /* 'f', 'i', 'u' or 'b'. */
    bool big_endian, by_column;
};

/* Returns NULL, or the problem as the rest of a sentence about the file. */
const char *npy_parse(meshsync_bytes file, struct npy *npy);
void npy_get_row(const struct npy *npy, size_t row, double *values);
void npy_write(struct io *io, const double *values, size_t count);

#endif
