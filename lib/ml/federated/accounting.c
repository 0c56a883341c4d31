/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between noise, costs and (epsilon, delta), by the bound of Canonne, Kamath and Steinke.
 * Costs are integers, so that they add up exactly. */
#include <math.h>

#include "ml/federated/mechanism.h"

enum { ACCOUNTING_UNIT_BITS = 50 };

bool msy_fed_privacy_valid(double epsilon, double delta)
{
    return epsilon >= 0.001 && epsilon <= 1000 && delta >= 1e-30 && delta <= 0.1;
}

uint64_t msy_fed_cost(uint64_t sigma)
{
    const msy_fed_wide squared =
        (msy_fed_wide)MSY_FED_SCALE * MSY_FED_SCALE + (msy_fed_wide)MSY_FED_ONE * MSY_FED_ONE;
    const msy_fed_wide divisor = (msy_fed_wide)2 * sigma * sigma;
    const msy_fed_wide cost = ((squared << ACCOUNTING_UNIT_BITS) + divisor - 1) / divisor;
    return cost < MSY_FED_COST_MAX ? (uint64_t)cost : MSY_FED_COST_MAX;
}

/* Every Renyi order 1 + x gives a valid bound. The search finds the lowest. */
double msy_fed_epsilon(uint64_t cost, double delta)
{
    if (cost == 0) {
        return 0;
    }
    const double rho = ldexp((double)cost, -ACCOUNTING_UNIT_BITS);
    const double tail = -log(delta);
    double low = 0;
    double x = sqrt(tail / rho);
    for (int i = 0; i < 60; i++) {
        const double middle = (low + x) / 2;
        if (rho * middle * middle + log1p(middle) < tail) {
            low = middle;
        } else {
            x = middle;
        }
    }
    return fmax(0, (1 + x) * rho - log1p(1 / x) + (tail - log1p(x)) / x);
}

uint64_t msy_fed_allowance(double epsilon, double delta)
{
    uint64_t cost = 0;
    for (uint64_t bit = MSY_FED_COST_MAX >> 1; bit != 0; bit >>= 1) {
        cost |= msy_fed_epsilon(cost | bit, delta) <= epsilon ? bit : 0;
    }
    return cost;
}

uint64_t msy_fed_sigma(uint64_t cost)
{
    uint64_t too_small = 0;
    for (uint64_t bit = MSY_FED_SIGMA_MAX >> 1; bit != 0; bit >>= 1) {
        too_small |= msy_fed_cost(too_small | bit) > cost ? bit : 0;
    }
    return msy_fed_cost(too_small + 1) <= cost ? too_small + 1 : 0;
}
