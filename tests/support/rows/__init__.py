"""Databases in memory, and the values and rows that tests put into them."""
