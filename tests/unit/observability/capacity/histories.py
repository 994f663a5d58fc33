"""Build series for the tests."""

import numpy as np

from observability.capacity.series import DAY_S, Series

MONDAY_S = 1_767_571_200  # 2026-01-05T00:00:00Z
GIB = 1 << 30


def series(name, resource, values, step_s=3600, start_s=MONDAY_S):
    """Return a regular series without its NaN values."""
    values = np.asarray(values, float)
    times_s, known = start_s + step_s * np.arange(len(values), dtype=float), ~np.isnan(values)
    return Series(name, resource, times_s[known], values[known])


def daily(name, resource, peaks):
    """Return hourly samples that reach each day's peak at noon."""
    shape = np.where(np.arange(24) == 12, 1, 0.5)
    return series(name, resource, np.outer(peaks, shape).ravel(), DAY_S // 24)
