"""Cloudinary's API over HTTP: its routes, its bodies and its responses."""
