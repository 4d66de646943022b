"""Signed links: making them, and finding the pictures that they show."""
