/* SPDX-License-Identifier: Apache-2.0 */
/* meshnode always audits writes. For the baseline of monitored.py, the linker substitutes this
 * function, so that HTTP requests are not recorded. */
#include <stdbool.h>

bool unaudited_wants(int kind) __asm__("__wrap_audit_wants");

bool unaudited_wants(int kind)
{
    (void)kind;
    return false;
}
