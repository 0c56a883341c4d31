/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the ML library that a drop or an undo has left categories in the store. An exact Arrow read
 * of no keys, by stored names, then gives its root field this name. */
#ifndef MSY_BASE_FORMER_CATEGORIES_H
#define MSY_BASE_FORMER_CATEGORIES_H

#define MSY_FORMER_CATEGORIES "former categories"

#endif
