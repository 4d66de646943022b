"""Finds the subject of a picture, for `fill:auto`."""
