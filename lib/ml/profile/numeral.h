/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the numbers and times that are stored as text, as after the import of a CSV file. */
#ifndef MSY_ML_PROFILE_NUMERAL_H
#define MSY_ML_PROFILE_NUMERAL_H

#include <meshsync/cell.h>

#include "ml/common/common.h"

/* Sets *cell to an "i8", an "f8", a time, or a missing value for text such as "" and "NA".
 * Returns false for any other text. */
bool msy_numeral_read(meshsync_bytes text, meshsync_cell *cell);

#endif
