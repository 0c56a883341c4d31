# SPDX-License-Identifier: Apache-2.0
"""The features of the whole-product test, one in each file."""
