"""Stored images and their renditions: reading, listing, changing and deleting them."""
