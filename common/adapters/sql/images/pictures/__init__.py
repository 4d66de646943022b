"""Adds, remakes and frees an image's renditions, and keeps its placeholder."""
