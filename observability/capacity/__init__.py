"""Capacity planning from usage history: sizes, forecasts and costs."""
