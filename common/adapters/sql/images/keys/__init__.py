"""Passes image keys from one image to another, and keeps what a key leaves behind."""
